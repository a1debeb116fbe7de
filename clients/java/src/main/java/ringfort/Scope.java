package ringfort;

import java.util.concurrent.TimeUnit;
import ringfort.RingfortException.Outcome;
import ringfort.RingfortException.Problem;

/**
 * What all requests of one call of the application have in common.
 *
 * @param deadline by {@link Moment#now}
 * @param timeout of each attempt
 * @param isUrgent its requests bypass the queue
 * @param traceparent null if there is none
 */
record Scope(String table, long deadline, long timeout, boolean isUrgent, String traceparent) {
    Scope of(String otherTable) {
        return new Scope(otherTable, deadline, timeout, isUrgent, traceparent);
    }

    Scope until(long time) {
        return new Scope(table, time, timeout, isUrgent, traceparent);
    }

    Scope urgent(long shorterTimeout) {
        return new Scope(table, deadline, Math.min(timeout, shorterTimeout), true, traceparent);
    }

    long left() {
        return deadline - Moment.now();
    }

    /** Pauses between two requests. Throws if the deadline passes or the thread is interrupted. */
    void sleep(long time) {
        try {
            TimeUnit.NANOSECONDS.sleep(Math.min(time, left()));
        } catch (InterruptedException e) {
            throw interrupted(e, Outcome.NONE);
        }
        if (left() <= 0) {
            throw new DeadlineExceededException("the deadline has passed", Outcome.NONE);
        }
    }

    /** Restores the thread's interrupt status, and returns the exception for the caller. */
    static RingfortException interrupted(InterruptedException cause, Outcome outcome) {
        Thread.currentThread().interrupt();
        return new RingfortException(Problem.local("", "the call was interrupted", outcome), cause);
    }
}
