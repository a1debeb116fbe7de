package ringfort;

import java.util.Objects;

/**
 * The options that listings and index queries share.
 *
 * @param <T> the class of the options
 */
public abstract sealed class PageOptions<T extends PageOptions<T>> extends Options<T> permits ListOptions, QueryOptions {
    String cursor = "";
    boolean isReverse;
    boolean hasValues;
    int limit;
    Consistency consistency;

    PageOptions() {}

    /** Sorts in descending order. */
    public T reverse() {
        return with(copy -> copy.isReverse = true);
    }

    /** Includes the values of the items. */
    public T values() {
        return with(copy -> copy.hasValues = true);
    }

    /** Sets the maximum number of items. By default, a listing or query has all items, and a page has 100. */
    public T limit(int items) {
        return with(copy -> copy.limit = positive(items, "the limit"));
    }

    /** Continues after the page that had this {@link Page#cursor}. */
    public T cursor(String text) {
        return with(copy -> copy.cursor = Objects.requireNonNull(text));
    }

    /** Sets the consistency level. The default is strong, which a watch always uses. */
    public T consistency(Consistency level) {
        return with(copy -> copy.consistency = Objects.requireNonNull(level));
    }
}
