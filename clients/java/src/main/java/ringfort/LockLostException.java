package ringfort;

/** A lock could not be renewed in time or was taken away, so somebody else may have had it meanwhile. */
public final class LockLostException extends RingfortException {
    private static final long serialVersionUID = 1;

    LockLostException() {
        super(Problem.local("RF-LOCK-LOST", "the lock is not held any more", Outcome.NONE), null);
    }
}
