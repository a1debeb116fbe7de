package ringfort;

import java.util.HashMap;
import java.util.Map;

/** Client timestamps for writes, derived from the nodes' time. A wrong timestamp costs a second request or an error, but never reorders writes. */
final class Stamps {
    /** The time in a slower response is too old to use. */
    private static final long FRESH = Moment.SECOND;
    private static final long KEEP = 60 * Moment.SECOND;
    /** If the two clocks diverge by more than this, the machine may have slept, and a TTL would count from before the sleep. */
    private static final long DRIFT_MAX = 250 * Moment.MILLISECOND;

    private record Time(long nodeMicros, long lastMicros, Moment at) {}

    private final Map<String, Time> times = new HashMap<>();

    /** Returns whether it is certain that no attempt with the timestamp takes effect, so that the write may be sent again without it. */
    static boolean mayFallBack(String code, boolean isInDoubt) {
        return code.equals("RF-STAMP-PASSED") || (code.equals("RF-STAMP-UNSUPPORTED") && !isInDoubt);
    }

    /** Saves the time of a response. If a successful one has none, writes to the table get no more timestamps. */
    synchronized void note(String table, Response response, long took) {
        long micros = response.numberHeader("Ringfort-Time");
        if (micros > 0 && took < FRESH) {
            long last = times.containsKey(table) ? times.get(table).lastMicros() : 0;
            boolean wasSetBack = last >= micros + FRESH / 1000;
            times.put(table, new Time(micros, wasSetBack ? 0 : last, Moment.current()));
        } else if (micros <= 0 && (response.status < 300 || response.code().startsWith("RF-STAMP-"))) {
            times.remove(table);
        }
    }

    /** Returns the timestamp for a write, or 0 if no usable time is known for the table. */
    synchronized long next(String table) {
        Time known = times.get(table);
        if (known == null || known.at().age() >= KEEP || known.at().drift() >= DRIFT_MAX) {
            return 0;
        }
        long stamp = Math.max(known.lastMicros() + 1, known.nodeMicros() + (Moment.now() - known.at().monotonic()) / 1000);
        times.put(table, new Time(known.nodeMicros(), stamp, known.at()));
        return stamp;
    }
}
