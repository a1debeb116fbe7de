package ringfort;

import java.util.Objects;

/**
 * The options of an index query. They are immutable: each method returns a copy.
 *
 * <p>Set a limit if you need only the first few items, because each item of a page costs a read.
 */
public final class QueryOptions extends PageOptions<QueryOptions> {
    String group;

    /** Selects all matching items, without their values. */
    public QueryOptions() {}

    /** Sets the key group to query, for an index with {@code scope: group}. */
    public QueryOptions group(String prefix) {
        return with(copy -> copy.group = Objects.requireNonNull(prefix));
    }
}
