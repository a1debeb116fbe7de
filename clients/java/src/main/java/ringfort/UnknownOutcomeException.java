package ringfort;

/** A write may have been applied, or may still be. If its deadline has passed, the cause is a {@link DeadlineExceededException}. */
public final class UnknownOutcomeException extends RingfortException {
    private static final long serialVersionUID = 1;

    UnknownOutcomeException(Problem problem, Throwable cause) {
        super(problem, cause);
    }
}
