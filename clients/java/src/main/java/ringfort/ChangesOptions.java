package ringfort;

import java.util.Objects;

/** The options of the change feed. They are immutable: each method returns a copy. */
public final class ChangesOptions extends Options<ChangesOptions> {
    String cursor = "";
    String prefix = "";
    boolean isOnce;

    /** Follows the whole table, starting with a full listing. */
    public ChangesOptions() {}

    /** Resumes after a {@link Change.Cursor}. If the nodes' logs no longer reach back to it, the feed starts with a full listing. */
    public ChangesOptions cursor(String text) {
        return with(copy -> copy.cursor = text.strip());
    }

    /** Restricts the feed to the keys that begin with this text. */
    public ChangesOptions prefix(String text) {
        return with(copy -> copy.prefix = Objects.requireNonNull(text));
    }

    /** Ends the feed with a cursor as soon as it has caught up, or with an exception during an outage. */
    public ChangesOptions once() {
        return with(copy -> copy.isOnce = true);
    }
}
