package ringfort;

import java.util.Objects;

/**
 * Selects the items of a listing. The options are immutable: each method returns a copy.
 *
 * <p>Within one key group, items are sorted by the bytes of their keys. Any other listing has no particular order, and fails with a start, an end,
 * or in reverse.
 */
public final class ListOptions extends PageOptions<ListOptions> {
    String prefix = "";
    String start = "";
    String end = "";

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
}
