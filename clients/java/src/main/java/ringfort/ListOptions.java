package ringfort;

import java.util.Objects;

/**
 * Selects the items of a listing. The options are immutable: each method returns a copy.
 *
 * <p>Within one key group, items are sorted by the bytes of their keys. Any other listing has no particular order, and fails with a start, an end,
 * or in reverse.
 */
public final class ListOptions extends Options<ListOptions> {
    String prefix = "";
    String start = "";
    String end = "";
    String cursor = "";
    boolean isReverse;
    boolean hasValues;
    int limit;
    Consistency consistency;

    /** Selects all items, without their values. */
    public ListOptions() {}

    /** Lists only the keys that begin with this text. */
    public ListOptions prefix(String text) {
        return with(copy -> copy.prefix = Objects.requireNonNull(text));
    }

    /** Sets the inclusive lower bound of the keys, also in reverse. */
    public ListOptions start(String key) {
        return with(copy -> copy.start = Objects.requireNonNull(key));
    }

    /** Sets the exclusive upper bound of the keys. */
    public ListOptions end(String key) {
        return with(copy -> copy.end = Objects.requireNonNull(key));
    }

    /** Lists the highest key first. */
    public ListOptions reverse() {
        return with(copy -> copy.isReverse = true);
    }

    /** Includes the values of the items. */
    public ListOptions values() {
        return with(copy -> copy.hasValues = true);
    }

    /** Sets the maximum number of items. By default, a listing has all items, and a page has 100. */
    public ListOptions limit(int items) {
        return with(copy -> copy.limit = positive(items, "the limit"));
    }

    /** Continues after the page that had this {@link Page#cursor}. */
    public ListOptions cursor(String text) {
        return with(copy -> copy.cursor = Objects.requireNonNull(text));
    }

    /** Sets the consistency level. The default is strong, which a watch always uses. */
    public ListOptions consistency(Consistency level) {
        return with(copy -> copy.consistency = Objects.requireNonNull(level));
    }
}
