package ringfort;

import java.time.Duration;

/** The options of {@link Client#update}. They are immutable: each method returns a copy. */
public final class UpdateOptions extends Options<UpdateOptions> {
    static final UpdateOptions NONE = new UpdateOptions();

    WriteOptions writeOptions = WriteOptions.NONE;
    int tries = 100;

    /** Creates the defaults. */
    public UpdateOptions() {}

    /** Sets how long the item lives. The default is the table's, and not the old item's remaining time. */
    public UpdateOptions ttl(Duration time) {
        return with(copy -> copy.writeOptions = writeOptions.ttl(time));
    }

    /** Sets the number of attempts after which a {@link ConflictException} is thrown. The default is 100. */
    public UpdateOptions tries(int number) {
        return with(copy -> copy.tries = positive(number, "tries"));
    }
}
