package ringfort;

/** The precondition of a write, as a header. */
record Condition(String header, String value) {
    static final Condition ABSENT = new Condition("If-None-Match", "*");
    static final Condition EXISTS = new Condition("If-Match", "*");

    static Condition version(String version) {
        if (version.isEmpty()) {
            throw new IllegalArgumentException("the version is empty; ifAbsent() requires that there is no item");
        }
        return new Condition("If-Match", '"' + version + '"');
    }
}
