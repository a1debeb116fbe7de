package ringfort;

import java.time.Duration;
import java.util.Objects;

/**
 * The options of a put or delete, as in {@code new WriteOptions().ttl(day).ifAbsent()}. They are immutable: each method returns a copy.
 * A write has at most one condition, and throws a {@link ConflictException} if that does not hold.
 */
public final class WriteOptions extends Options<WriteOptions> {
    static final WriteOptions NONE = new WriteOptions();

    long ttl;
    Condition condition;
    String context = "";
    int w;
    String idempotencyKey;

    /** Creates the defaults. */
    public WriteOptions() {}

    /** Sets how long the item lives, in place of the table's default. A delete takes none. */
    public WriteOptions ttl(Duration time) {
        return with(copy -> copy.ttl = seconds(time));
    }

    /** Writes only if the item has this {@link Item#version} (compare-and-set). */
    public WriteOptions ifVersion(String version) {
        return with(copy -> copy.condition = Condition.version(version));
    }

    /** Writes only if the item does not exist. */
    public WriteOptions ifAbsent() {
        return with(copy -> copy.condition = Condition.ABSENT);
    }

    /** Writes only if the item exists. */
    public WriteOptions ifExists() {
        return with(copy -> copy.condition = Condition.EXISTS);
    }

    /** In a table with siblings, replaces the values of the item that had this {@link Item#context}. */
    public WriteOptions context(String itemContext) {
        return with(copy -> copy.context = Objects.requireNonNull(itemContext));
    }

    /** Sets how many replicas must acknowledge, in place of the table's quorum. Such a write is not retried if its outcome is unknown. */
    public WriteOptions w(int replicas) {
        return with(copy -> copy.w = positive(replicas, "w"));
    }

    /** Makes all calls with this key one write, even across processes, for as long as {@code limits.idempotency_window}. */
    public WriteOptions idempotencyKey(String key) {
        return with(copy -> copy.idempotencyKey = Objects.requireNonNull(key));
    }
}
