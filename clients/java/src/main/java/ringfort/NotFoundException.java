package ringfort;

/** The item does not exist. A missing table is a different error. */
public final class NotFoundException extends RingfortException {
    private static final long serialVersionUID = 1;

    NotFoundException(Problem problem) {
        super(problem, null);
    }
}
