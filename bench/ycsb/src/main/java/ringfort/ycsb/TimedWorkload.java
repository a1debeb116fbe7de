package ringfort.ycsb;

import java.util.Properties;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.concurrent.atomic.LongAdder;
import site.ycsb.DB;
import site.ycsb.WorkloadException;
import site.ycsb.workloads.CoreWorkload;

/**
 * YCSB's core workload, which runs for timed.warmup and then timed.seconds, and prints the count of operations after each. The time starts
 * when a thread has connected. YCSB's maxexecutiontime includes connecting, which takes a new JVM seconds on a busy machine.
 */
public final class TimedWorkload extends CoreWorkload {
    private final AtomicBoolean started = new AtomicBoolean();
    private final LongAdder operations = new LongAdder();

    /**
     * YCSB draws keys among all that operationcount operations might insert, again until it hits one that exists. With the huge count of a
     * timed run that takes thousands of draws, so the keys are planned for as many operations as there are records.
     */
    @Override
    public void init(Properties properties) throws WorkloadException {
        Properties planned = (Properties) properties.clone();
        planned.setProperty("operationcount", properties.getProperty("recordcount"));
        super.init(planned);
    }

    @Override
    public Object initThread(Properties properties, int thread, int threads) throws WorkloadException {
        long[] phases = {Long.parseLong(properties.getProperty("timed.warmup")), Long.parseLong(properties.getProperty("timed.seconds"))};
        if (!started.getAndSet(true)) {
            new Thread(() -> time(phases)).start();
        }
        return super.initThread(properties, thread, threads);
    }

    @Override
    public boolean doTransaction(DB db, Object state) {
        boolean more = super.doTransaction(db, state);
        operations.increment();
        return more;
    }

    private void time(long[] phases) {
        try {
            for (long seconds : phases) {
                TimeUnit.SECONDS.sleep(seconds);
                System.out.println("operations so far: " + operations.sum());
            }
        } catch (InterruptedException e) {
            Thread.currentThread().interrupt();
        } finally {
            requestStop();
        }
    }
}
