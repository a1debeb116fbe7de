package ringfort;

import java.time.Duration;
import java.util.function.Consumer;

/** The base of the immutable option classes, whose methods return changed copies. */
abstract class Options<T extends Options<T>> implements Cloneable {
    @SuppressWarnings("unchecked") // T is the class of this object
    final T with(Consumer<T> change) {
        try {
            T copy = (T) clone();
            change.accept(copy);
            return copy;
        } catch (CloneNotSupportedException e) {
            throw new AssertionError(e);
        }
    }

    /** Rounds up to whole seconds, so that an item lives at least as long as requested. */
    static long seconds(Duration ttl) {
        return positive(ttl, "a time to live").plusNanos(999_999_999).getSeconds();
    }

    static Duration positive(Duration time, String what) {
        if (time.isNegative() || time.isZero()) {
            throw new IllegalArgumentException(what + " must be positive");
        }
        return time;
    }

    static int positive(int number, String what) {
        if (number <= 0) {
            throw new IllegalArgumentException(what + " must be positive");
        }
        return number;
    }
}
