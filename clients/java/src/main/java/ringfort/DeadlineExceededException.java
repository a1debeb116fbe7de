package ringfort;

/** The {@linkplain Client#withDeadline deadline} of a call has passed. */
public final class DeadlineExceededException extends RingfortException {
    private static final long serialVersionUID = 1;

    DeadlineExceededException(String detail, Outcome outcome) {
        super(Problem.local("", detail, outcome), null);
    }
}
