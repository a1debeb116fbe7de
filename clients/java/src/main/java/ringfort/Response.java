package ringfort;

import static java.nio.charset.StandardCharsets.UTF_8;

import com.google.gson.JsonElement;
import com.google.gson.JsonObject;
import org.apache.hc.core5.http.Header;
import org.apache.hc.core5.http.HttpResponse;
import ringfort.RingfortException.Outcome;

/** A response. No header identifies that of a node, so it is distinguished from a gateway's by its shape. */
final class Response {
    /** The kinds of failed responses, from the least to the most informative. */
    enum Rank { GATEWAY, OUT_OF_SERVICE, NODE }

    private static final JsonObject NO_PROBLEM = new JsonObject();
    private static final int QUOTED_BYTES = 200;

    final Node node;
    final int status;
    final byte[] body;
    /** Another attempt of the write may have been applied. */
    boolean isInDoubt;
    /** The time since the request was sent. */
    long latency;
    private final HttpResponse head;
    private JsonObject json;
    private boolean isSuccess;
    /** The error. Also that of an operation if a whole batch has failed temporarily, because a partitioned node still returns 200 for it. */
    private JsonObject problem = NO_PROBLEM;

    Response(Node node, HttpResponse head, byte[] body) {
        this.node = node;
        this.head = head;
        this.body = body;
        status = head.getCode();
    }

    /** Parses and classifies the response. A gateway may have forwarded the request, whatever its own response says. */
    void judge(Request asked) {
        if (asked.method.equals("PATCH") && status < 300) {
            isSuccess = status == 204 ? !header("Ringfort-Replicas").isEmpty() : header("Content-Type").equals("application/octet-stream");
        } else {
            json = Json.parse(body);
            isSuccess = status > 300 ? status == 304 && asked.wait != 0 : asked.route.members.stream().anyMatch(json::has);
        }
        if (isSuccess) {
            problem = asked.route == Request.Route.BATCH ? outage() : NO_PROBLEM;
        } else if (status >= 400 && Json.text(json, "code").startsWith("RF-")) {
            problem = json;
        } else {
            problem = new JsonObject();
            problem.addProperty("detail", body.length == 0 ? "an empty response" : new String(body, 0, Math.min(body.length, QUOTED_BYTES), UTF_8));
            problem.addProperty("retryable", status == 429 || (status >= 502 && status <= 504));
            problem.addProperty("write_outcome", asked.isWrite() ? "unknown" : "");
        }
    }

    private JsonObject outage() {
        JsonObject worst = NO_PROBLEM;
        for (JsonElement element : Json.array(json, "results")) {
            JsonObject result = element instanceof JsonObject object ? object : NO_PROBLEM;
            JsonObject error = Json.object(result, "body");
            if (Json.number(result, "status") < 503 || !Json.flag(error, "retryable")) {
                return NO_PROBLEM;
            }
            worst = worst == NO_PROBLEM || Outcome.of(error) == Outcome.UNKNOWN ? error : worst;
        }
        return worst;
    }

    String header(String name) {
        Header found = head.getFirstHeader(name);
        return found == null ? "" : found.getValue();
    }

    /** Returns 0 if the header is missing or no number. */
    long numberHeader(String name) {
        String text = header(name);
        try {
            return text.isEmpty() ? 0 : Long.parseLong(text);
        } catch (NumberFormatException e) {
            return 0;
        }
    }

    boolean isSuccess() {
        return isSuccess;
    }

    /** Returns whether a long poll has ended without a change. */
    boolean isUnchanged() {
        return isSuccess && status == 304;
    }

    String code() {
        return Json.text(problem, "code");
    }

    boolean isMissingItem() {
        return code().equals("RF-ITEM-NOT-FOUND");
    }

    boolean isRetryable() {
        return Json.flag(problem, "retryable");
    }

    Outcome outcome() {
        return Outcome.of(problem);
    }

    Rank rank() {
        return switch (code()) {
            case "" -> isSuccess ? Rank.NODE : Rank.GATEWAY;
            case "RF-STARTING", "RF-DRAINING", "RF-NODE-LEFT" -> Rank.OUT_OF_SERVICE;
            default -> Rank.NODE;
        };
    }

    /** Returns whether the rejection is final for all attempts of the write, including those with an unknown outcome. */
    boolean settles(Request asked) {
        return switch (code()) {
            case "RF-STAMP-PASSED" -> true;
            case "RF-PRECONDITION-FAILED", "RF-UPDATE-REFUSED", "RF-ITEM-NOT-FOUND", "RF-VALUE-REFUSED" -> asked.isAgreed && asked.isSafe();
            default -> outcome() == Outcome.APPLIED;
        };
    }

    /** Throws the error, if there is one. */
    Response checked() {
        if (!isSuccess) {
            throw RingfortException.of(status, problem, isInDoubt);
        }
        return this;
    }

    /** Returns the body, or throws the error. */
    JsonObject json() {
        return checked().json;
    }
}
