package ringfort;

/** A conditional write was not applied, because the item is not in the expected state. */
public final class ConflictException extends RingfortException {
    private static final long serialVersionUID = 1;

    ConflictException(Problem problem) {
        super(problem, null);
    }
}
