package ringfort;

/** An item has several values. Merge its {@link Item#siblings}, and put the result with its {@link Item#context}. */
public final class SiblingsException extends RingfortException {
    private static final long serialVersionUID = 1;

    SiblingsException() {
        super(Problem.local("RF-SIBLINGS", "the item has several values: merge its siblings, and put the result with its context", Outcome.NONE), null);
    }
}
