package ringfort;

/** The consistency level of a read. */
public enum Consistency {
    /** Sees every acknowledged write. */
    STRONG("strong"),
    /** Asks one replica, which may have missed the latest writes. */
    EVENTUAL("eventual");

    final String word;

    Consistency(String word) {
        this.word = word;
    }
}
