package ringfort;

import java.time.Duration;

/** The options of a lock. They are immutable: each method returns a copy. */
public final class LockOptions extends Options<LockOptions> {
    static final LockOptions NONE = new LockOptions();

    Duration ttl = Duration.ofSeconds(30);
    Duration waitLimit;

    /** Creates the defaults. */
    public LockOptions() {}

    /** Sets how long the lock stays taken after this process dies: at least 2 seconds, and by default 30. A table's {@code max_ttl} shortens it. */
    public LockOptions ttl(Duration time) {
        if (seconds(time) < 2) {
            throw new IllegalArgumentException("the time to live of a lock is at least 2 seconds");
        }
        return with(copy -> copy.ttl = Duration.ofSeconds(seconds(time)));
    }

    /** Throws a {@link LockedException} after waiting this long, which may be zero. By default, the wait has no limit. */
    public LockOptions waitAtMost(Duration time) {
        return with(copy -> copy.waitLimit = time.isNegative() ? Duration.ZERO : time);
    }
}
