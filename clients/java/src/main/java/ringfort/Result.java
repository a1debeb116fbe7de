package ringfort;

import java.util.Optional;

/** The result of one operation of a batch. */
public final class Result {
    private final Item item;
    private final RingfortException error;

    Result(Item item, RingfortException error) {
        this.item = item;
        this.error = error;
    }

    /**
     * Returns the item that was read or written.
     *
     * @throws RingfortException if the operation has failed, for example a {@link NotFoundException} for the read of a missing item
     */
    public Item item() {
        if (error != null) {
            throw error;
        }
        return item;
    }

    /** Returns why the operation has failed. */
    public Optional<RingfortException> error() {
        return Optional.ofNullable(error);
    }
}
