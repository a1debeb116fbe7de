package ringfort;

import java.time.Duration;
import java.util.Objects;

/** The options of an atomic update. They are immutable: each method returns a copy. */
public final class PatchOptions extends Options<PatchOptions> {
    /** The value that an update returns. */
    public enum Returns {
        /** The value after the update. */
        NEW,
        /** The value before the update. */
        OLD,
        /** No value. */
        NONE,
        /** Only the result of the {@code incr} that ends the patch. */
        NUMBER
    }

    static final PatchOptions NONE = new PatchOptions();

    long ttl;
    long newTtl;
    Condition condition;
    Returns returns;
    String idempotencyKey;

    /** Creates the defaults. */
    public PatchOptions() {}

    /** Gives the item a new time to live. By default, its expiry does not change. */
    public PatchOptions ttl(Duration time) {
        return with(copy -> copy.ttl = seconds(time));
    }

    /** Sets the time to live only if this call creates the item. */
    public PatchOptions newTtl(Duration time) {
        return with(copy -> copy.newTtl = seconds(time));
    }

    /** See {@link WriteOptions#ifVersion}. */
    public PatchOptions ifVersion(String version) {
        return with(copy -> copy.condition = Condition.version(version));
    }

    /** See {@link WriteOptions#ifAbsent}. */
    public PatchOptions ifAbsent() {
        return with(copy -> copy.condition = Condition.ABSENT);
    }

    /** See {@link WriteOptions#ifExists}. */
    public PatchOptions ifExists() {
        return with(copy -> copy.condition = Condition.EXISTS);
    }

    /** Selects the value to return. The default is the new one. */
    public PatchOptions returns(Returns which) {
        return with(copy -> copy.returns = Objects.requireNonNull(which));
    }

    /** See {@link WriteOptions#idempotencyKey}. All calls with the key get the result of the first. */
    public PatchOptions idempotencyKey(String key) {
        return with(copy -> copy.idempotencyKey = Objects.requireNonNull(key));
    }
}
