package ringfort;

import java.util.Objects;

/** The options of a batch. They are immutable: each method returns a copy. */
public final class BatchOptions extends Options<BatchOptions> {
    static final BatchOptions NONE = new BatchOptions();

    Consistency consistency;
    String idempotencyKey;

    /** Creates the defaults. */
    public BatchOptions() {}

    /** Sets the consistency level of the reads, in place of the table's. */
    public BatchOptions consistency(Consistency level) {
        return with(copy -> copy.consistency = Objects.requireNonNull(level));
    }

    /** See {@link WriteOptions#idempotencyKey}. Repeat the batch only unchanged, because an operation's position is part of its key. */
    public BatchOptions idempotencyKey(String key) {
        return with(copy -> copy.idempotencyKey = Objects.requireNonNull(key));
    }
}
