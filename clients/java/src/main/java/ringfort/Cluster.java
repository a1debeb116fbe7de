package ringfort;

import java.util.HexFormat;
import java.util.List;
import java.util.UUID;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.Semaphore;
import java.util.concurrent.SynchronousQueue;
import java.util.concurrent.ThreadPoolExecutor;
import java.util.concurrent.TimeUnit;
import ringfort.ClientBuilder.Settings;

/** The state that the clients of all tables share. Its threads are daemons, and end when they are idle. */
final class Cluster {
    private static final long IDLE_SECONDS = 60;

    final Settings settings;
    final Credentials credentials;
    /** For attempts, probes and long calls. */
    final ThreadPoolExecutor executor =
            new ThreadPoolExecutor(0, Integer.MAX_VALUE, IDLE_SECONDS, TimeUnit.SECONDS, new SynchronousQueue<>(), Cluster::newThread);
    /** For the calls of {@link AsyncClient}, which wait in its queue instead of each having a thread. */
    final ThreadPoolExecutor workers;
    final Pace pace = new Pace();
    final Probes probes = new Probes(this);
    final Pool pool;
    final Router router;
    private final Stamps stamps = new Stamps();
    private final Semaphore places;
    private volatile boolean isClosed;

    Cluster(Settings settings, List<String> urls, Credentials credentials) {
        this.settings = settings;
        this.credentials = credentials;
        int size = settings.maxConnections();
        workers = new ThreadPoolExecutor(size, size, IDLE_SECONDS, TimeUnit.SECONDS, new LinkedBlockingQueue<>(), Cluster::newThread);
        workers.allowCoreThreadTimeOut(true);
        places = new Semaphore(size, true);
        pool = new Pool(size, executor);
        router = new Router(this, urls);
    }

    private static Thread newThread(Runnable task) {
        var thread = new Thread(task, "ringfort");
        thread.setDaemon(true);
        return thread;
    }

    /** Returns 32 random hex digits. */
    static String randomId() {
        UUID id = UUID.randomUUID();
        return HexFormat.of().toHexDigits(id.getMostSignificantBits()) + HexFormat.of().toHexDigits(id.getLeastSignificantBits());
    }

    /** Gives a write the application's idempotency key if that is not null, or else a random one. Returns whether it has a random one. */
    boolean addIdempotencyKey(Request request, String ownKey) {
        boolean isRandom = ownKey == null && settings.sendsKeys();
        if (isRandom || ownKey != null) {
            request.header(Request.IDEMPOTENCY_KEY, isRandom ? randomId() : ownKey);
        }
        return isRandom;
    }

    /** Sends a request, preferably to a replica of the key, which may be null. Throws only if there is no response. */
    Response send(Request request, String key) {
        List<Ring.Member> replicas = router.prepare(request, key);
        boolean isQueued = request.wait == 0 && !request.scope.isUrgent();
        if (isQueued) {
            takePlace(request);
        }
        try {
            Response response = sendStamped(request);
            router.compare(request, replicas, response);
            return response;
        } finally {
            if (isQueued) {
                places.release();
            }
        }
    }

    private void takePlace(Request request) {
        try {
            if (!places.tryAcquire(request.scope.left(), TimeUnit.NANOSECONDS)) {
                throw new DeadlineExceededException("the deadline has passed while the call waited for a connection", request.unsent());
            }
        } catch (InterruptedException e) {
            throw Scope.interrupted(e, request.unsent());
        }
    }

    /** All attempts share one timestamp, and the response provides the time for the next one. */
    private Response sendStamped(Request request) {
        long stamp = request.mayStamp && settings.sendsStamps() ? stamps.next(request.scope.table()) : 0;
        if (stamp != 0) {
            request.headers.put(Request.STAMP, Long.toString(stamp));
        } else {
            request.headers.remove(Request.STAMP);
        }
        Moment began = Moment.current();
        Response response = new Call(this, request).run();
        if (request.route == Request.Route.ITEM || request.route == Request.Route.BATCH) {
            stamps.note(request.scope.table(), response, began.age());
        }
        return response;
    }

    boolean isClosed() {
        return isClosed;
    }

    /** The executors are not shut down, because pending and later calls need them to complete their futures. Their idle threads end at once. */
    void close() {
        isClosed = true;
        pool.close();
        executor.setKeepAliveTime(1, TimeUnit.MILLISECONDS);
        workers.setKeepAliveTime(1, TimeUnit.MILLISECONDS);
    }
}
