package ringfort;

import java.util.Map;

/**
 * A hook for distributed tracing. Each request has a span, with a child for each attempt. The attributes follow OpenTelemetry's database
 * conventions, and contain no keys or values. {@link OpenTelemetryTracer} is an implementation.
 */
public interface Tracer {
    /** A span that has started. The client uses it from one thread. */
    interface Span {
        /** Starts a child of this span. */
        Span startChild(String name, Map<String, Object> attributes);

        /** Returns the header of W3C Trace Context that names this span, or null. */
        String traceparent();

        /** Adds attributes and ends the span. It has failed if they include {@code error.type}. */
        void end(Map<String, Object> attributes);
    }

    /** Starts the span of a request, as a child of the thread's current span. The values of attributes are strings, longs and booleans. */
    Span start(String name, Map<String, Object> attributes);

    /** Returns a task that runs {@code task} with the calling thread's current span. {@link AsyncClient} runs it on another thread. */
    default Runnable wrap(Runnable task) {
        return task;
    }
}
