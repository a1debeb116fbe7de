package ringfort;

import java.time.Duration;

/**
 * Measures elapsed time with two clocks, for cases in which it is unsafe to underestimate it. The monotonic clock may stop while the machine sleeps,
 * and the wall clock may be set back. All times in this package are nanoseconds, unless their names say otherwise.
 */
record Moment(long monotonic, long wallMillis) {
    static final long MILLISECOND = 1_000_000;
    static final long SECOND = 1000 * MILLISECOND;
    /** A time that never comes, and to which any duration can still be added. */
    static final long NEVER = Long.MAX_VALUE / 4;
    /** Makes {@link #now} positive and large, so that 0 can stand for "long ago". */
    private static final long ORIGIN = System.nanoTime() - 86_400 * SECOND;

    /** Returns the monotonic time. */
    static long now() {
        return System.nanoTime() - ORIGIN;
    }

    static Moment current() {
        return new Moment(now(), System.currentTimeMillis());
    }

    static long nanos(Duration time) {
        return time.getSeconds() >= NEVER / SECOND ? NEVER : time.toNanos();
    }

    /** Returns the time since this moment, according to whichever clock has advanced more. */
    long age() {
        return Math.max(now() - monotonic, wallAge());
    }

    /** Returns how far the two clocks have diverged since this moment. */
    long drift() {
        return Math.abs(now() - monotonic - wallAge());
    }

    private long wallAge() {
        return (System.currentTimeMillis() - wallMillis) * MILLISECOND;
    }
}
