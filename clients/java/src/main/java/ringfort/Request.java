package ringfort;

import java.util.Base64;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import org.apache.hc.core5.http.ClassicHttpRequest;
import org.apache.hc.core5.http.io.entity.ByteArrayEntity;
import org.apache.hc.core5.http.message.BasicClassicHttpRequest;
import ringfort.RingfortException.Outcome;

/** A request, and what its retries and hedges depend on. Only the caller's thread uses it. */
final class Request {
    /** The routes, each with the members of which a node's successful response has one. */
    enum Route {
        ITEM("version", "context", "siblings"), BATCH("results"), LIST("items"), QUERY("items"), FEED("changes"), RING("nodes"), PROBE("node"), TABLE("state");

        final List<String> members;

        Route(String... members) {
            this.members = List.of(members);
        }
    }

    /** Separates requests that take different numbers of round trips, because their latencies differ greatly across regions. */
    record Kind(String table, Route route, String consistency, boolean isWrite, boolean isAgreed, boolean isStamped, boolean isLong) {}

    static final String IDEMPOTENCY_KEY = "Idempotency-Key";
    static final String STAMP = "Ringfort-Stamp";
    /** How long a watch lets a node delay its response. */
    private static final long WATCH_SECONDS = 30;
    /** A larger body may take long to send. */
    private static final int LARGE_BODY = 64 << 10;

    final Scope scope;
    final Route route;
    final String method;
    final Map<String, String> query = new LinkedHashMap<>();
    final Map<String, String> headers = new LinkedHashMap<>();
    private final String path;
    byte[] body;
    String contentType = "application/json";
    /** The name of the operation for tracing, or null for the client's own requests. */
    String operation;
    int batchSize;
    /** The nodes that are tried first. */
    List<Node> preferred = List.of();
    /** If it is set, the request gets a single attempt, at this node. */
    Node only;
    /** The time by which a long poll's response may be delayed. */
    long wait;
    /** It precedes a write, which is not sent if this fails. */
    boolean preparesWrite;
    /** It is safe to send twice in a row, even without an idempotency key. */
    boolean isRepeatable;
    /** An update or a conditional write, which needs Paxos. */
    boolean isAgreed;
    boolean mayStamp;

    Request(Scope scope, Route route, String method, String path) {
        this.scope = scope;
        this.route = route;
        this.method = method;
        this.path = path;
    }

    /** Returns a request whose query names the table and the key. */
    static Request ofItem(Scope scope, String operation, String method, String key) {
        var request = new Request(scope, Route.ITEM, method, "/api/v1/item");
        request.operation = operation;
        request.query.put("table", scope.table());
        if (Keys.isText(key)) {
            request.query.put("key", key);
        } else {
            request.query.put("key_b64", Base64.getEncoder().encodeToString(Keys.toBytes(key)));
        }
        return request;
    }

    static Request ofTable(Scope scope, Route route, String method, String rest) {
        return new Request(scope, route, method, "/api/v1/tables/" + escape(scope.table()) + rest);
    }

    /** Percent-encodes the bytes of a key or name. URLEncoder would replace the bytes of a binary key. */
    static String escape(String text) {
        var escaped = new StringBuilder(text.length());
        for (byte one : Keys.toBytes(text)) {
            if (one > 0 && (Character.isLetterOrDigit(one) || one == '-' || one == '_' || one == '.')) {
                escaped.append((char) one);
            } else {
                escaped.append('%').append(Character.forDigit(one >> 4 & 15, 16)).append(Character.forDigit(one & 15, 16));
            }
        }
        return escaped.toString();
    }

    static boolean isHeaderValue(String text) {
        for (int at = 0; at < text.length(); at++) {
            if (text.charAt(at) < ' ' || text.charAt(at) > '~') {
                return false;
            }
        }
        return true;
    }

    /** Rejects characters that the HTTP library would replace, which would make different idempotency keys equal. */
    void header(String name, String value) {
        if (!isHeaderValue(value)) {
            throw new IllegalArgumentException(name + " may have only visible ASCII characters");
        }
        headers.put(name, value);
    }

    /** Makes it a long poll. */
    void waitFor(long seconds) {
        query.put("wait", seconds + "s");
        wait = seconds * Moment.SECOND;
    }

    /** Makes it a watch for a version other than {@code after}. If that is null, the node responds at once. */
    void watch(String after) {
        waitFor(WATCH_SECONDS);
        if (after == null) {
            wait = 0;
        } else {
            query.put("after", after);
        }
    }

    boolean isWrite() {
        return !method.equals("GET") && route != Route.FEED && route != Route.QUERY;
    }

    /** Returns whether two attempts may run concurrently. Without an idempotency key, a second write would count twice, or fail its condition. */
    boolean isSafe() {
        return !isWrite() || headers.containsKey(IDEMPOTENCY_KEY);
    }

    /** Returns whether it may be slow even on a healthy node. */
    boolean isLong() {
        return wait != 0 || (route != Route.ITEM && route != Route.RING) || (body != null && body.length > LARGE_BODY);
    }

    /** Returns the outcome of a call that ends before any attempt was sent. */
    Outcome unsent() {
        return isWrite() || preparesWrite ? Outcome.NOT_APPLIED : Outcome.NONE;
    }

    Kind kind() {
        return new Kind(scope.table(), route, query.get("consistency"), isWrite(), isAgreed, headers.containsKey(STAMP), isLong());
    }

    /** {@code traceparent} may be null. */
    ClassicHttpRequest toHttp(Origin origin, String token, String traceparent) {
        var target = new StringBuilder(origin.basePath).append(path);
        char separator = '?';
        for (Map.Entry<String, String> parameter : query.entrySet()) {
            target.append(separator).append(parameter.getKey()).append('=').append(escape(parameter.getValue()));
            separator = '&';
        }
        var message = new BasicClassicHttpRequest(method, null, null, target.toString());
        message.addHeader("Host", origin.authority);
        message.addHeader("User-Agent", "ringfort-java");
        if (!token.isEmpty()) {
            message.addHeader("Authorization", "Bearer " + token);
        }
        if (traceparent != null) {
            message.addHeader("traceparent", traceparent);
        }
        headers.forEach(message::addHeader);
        if (body != null) {
            message.addHeader("Content-Type", contentType);
            message.addHeader("Content-Length", Integer.toString(body.length));
            message.setEntity(new ByteArrayEntity(body, null));
        }
        return message;
    }
}
