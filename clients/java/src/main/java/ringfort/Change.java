package ringfort;

import java.time.Instant;

/** An event of the change feed. */
public sealed interface Change {
    /**
     * A key now has this item.
     *
     * @param item the latest state, with its value
     */
    record Updated(Item item) implements Change {}

    /**
     * A key no longer has an item.
     *
     * @param key the key
     */
    record Deleted(String key) implements Change {}

    /** A full listing begins. The items up to its end are all that exist, so discard any other keys. */
    record ListingBegins() implements Change {}

    /** The full listing is complete. */
    record ListingEnds() implements Change {}

    /**
     * A position from which the feed can resume. Save it together with the changes before it.
     *
     * @param cursor for {@link ChangesOptions#cursor}
     * @param time all changes up to this time have been delivered
     */
    record Cursor(String cursor, Instant time) implements Change {}
}
