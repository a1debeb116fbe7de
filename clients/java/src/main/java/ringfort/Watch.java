package ringfort;

import java.util.Iterator;
import java.util.function.Function;

/** The endless sequence of states of an item or a listing. Each is fetched by long polling for a version other than that of the previous one. */
final class Watch<T> implements Iterator<T> {
    /** What the application gets, and the version after which the next long poll waits. */
    record State<T>(T value, String version) {}

    private final Function<String, Response> poll;
    private final Function<Response, State<T>> parse;
    private String version;

    /** {@code poll} gets the previous version, which is null at first. */
    Watch(Function<String, Response> poll, Function<Response, State<T>> parse) {
        this.poll = poll;
        this.parse = parse;
    }

    @Override
    public boolean hasNext() {
        return true;
    }

    @Override
    public T next() {
        Response response;
        do {
            response = poll.apply(version);
        } while (response.isUnchanged());
        State<T> state = parse.apply(response);
        version = state.version();
        return state.value();
    }
}
