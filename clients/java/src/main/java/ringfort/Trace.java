package ringfort;

import java.util.HashMap;
import java.util.Map;

/** The spans of one request. Without a tracer, and for the client's own requests, it does nothing. */
final class Trace {
    private final Request request;
    private final Tracer.Span span;
    private long attempts;
    private Node last;

    Trace(Tracer tracer, Request request) {
        this.request = request;
        span = tracer == null || request.operation == null ? null : tracer.start(request.operation + " " + request.scope.table(), describe(request));
    }

    private static Map<String, Object> describe(Request request) {
        var attributes = new HashMap<String, Object>(
                Map.of("db.system.name", "ringfort", "db.operation.name", request.operation, "db.collection.name", request.scope.table()));
        if (request.batchSize > 1) {
            attributes.put("db.operation.batch.size", (long) request.batchSize);
        }
        return attributes;
    }

    private static Map<String, Object> describe(Node node) {
        return new HashMap<>(node == null ? Map.of() : Map.of("server.address", node.origin.host, "server.port", (long) node.origin.port));
    }

    /** Returns the attempt's traceparent header, or null. */
    String begin(Attempt attempt) {
        if (span != null) {
            last = attempt.node;
            Map<String, Object> attributes = describe(last);
            attributes.put("ringfort.attempt", ++attempts);
            attributes.put("ringfort.hedge", attempt.isHedge);
            attempt.span = span.startChild("attempt", attributes);
        }
        return request.scope.traceparent() != null || span == null ? request.scope.traceparent() : attempt.span.traceparent();
    }

    /** Ends the span of an attempt. It was abandoned if it has neither a response nor an error. */
    void end(Attempt attempt, Response response, Exception error) {
        if (span != null) {
            String type = errorType(response, error);
            attempt.span.end(response == null && error == null ? Map.of("ringfort.abandoned", true) : type == null ? Map.of() : Map.of("error.type", type));
        }
    }

    /** Ends the span of the request. One of the two is null. */
    void end(Response response, Exception error) {
        if (span == null) {
            return;
        }
        Map<String, Object> attributes = describe(response == null ? last : response.node);
        String type = errorType(response, error);
        if (type != null) {
            attributes.put("error.type", type);
            if (response != null) {
                attributes.put("db.response.status_code", Integer.toString(response.status));
            }
        }
        span.end(attributes);
    }

    /** Returns null for a success. The read of a missing item is one. */
    private String errorType(Response response, Exception error) {
        if (response == null) {
            return error == null ? null : error.getClass().getName();
        }
        if (response.isSuccess() || (response.isMissingItem() && !request.isWrite())) {
            return null;
        }
        return response.code().isEmpty() ? Integer.toString(response.status) : response.code();
    }
}
