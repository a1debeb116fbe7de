package ringfort;

/** An update cannot be applied to the item's current value, for example because a test failed or a number would exceed its bound. */
public final class RefusedException extends RingfortException {
    private static final long serialVersionUID = 1;

    private final String reason;

    RefusedException(Problem problem, String reason) {
        super(problem, null);
        this.reason = reason;
    }

    /** Returns {@code bound}, {@code test}, {@code missing} or {@code data}. With a custom plugin it may be empty. */
    public String reason() {
        return reason;
    }
}
