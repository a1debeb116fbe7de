package ringfort;

/** Somebody else has held the lock for the whole wait. */
public final class LockedException extends RingfortException {
    private static final long serialVersionUID = 1;

    LockedException() {
        super(Problem.local("RF-LOCKED", "somebody else has the lock", Outcome.NONE), null);
    }
}
