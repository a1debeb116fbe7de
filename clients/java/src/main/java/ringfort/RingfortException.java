package ringfort;

import com.google.gson.JsonElement;
import com.google.gson.JsonObject;
import java.util.regex.Matcher;
import java.util.regex.Pattern;

/**
 * A call has failed. The exception describes the most informative response of all attempts, which need not be the last one.
 *
 * <p>A write that may have been applied always throws an {@link UnknownOutcomeException}. If the thread was interrupted, an
 * {@link InterruptedException} is among the causes, and the thread's interrupt status is set.
 */
public class RingfortException extends RuntimeException {
    /** What is known about a failed write. */
    public enum Outcome {
        /** The call was not a write. */
        NONE,
        /** No attempt has been applied, or ever will be. */
        NOT_APPLIED,
        /** The write may have been applied, or may still be. */
        UNKNOWN,
        /** An update has been applied, but the nodes no longer have its result. */
        APPLIED;

        static Outcome of(JsonObject problem) {
            return switch (Json.text(problem, "write_outcome")) {
                case "" -> NONE;
                case "not_applied" -> NOT_APPLIED;
                case "applied" -> APPLIED;
                default -> UNKNOWN;
            };
        }
    }

    /** The contents of an exception. */
    record Problem(int status, String code, String detail, Outcome outcome, boolean isRetryable, String requestId) {
        static Problem of(int status, JsonObject json, boolean isInDoubt) {
            var detail = new StringBuilder(Json.text(json, "detail"));
            for (JsonElement element : Json.array(json, "errors")) {
                JsonObject field = element.getAsJsonObject();
                detail.append("; ").append(Json.text(field, "pointer")).append(": ").append(Json.text(field, "detail"));
            }
            return new Problem(status, Json.text(json, "code"), detail.toString(), isInDoubt ? Outcome.UNKNOWN : Outcome.of(json),
                    Json.flag(json, "retryable"), Json.text(json, "request_id"));
        }

        static Problem local(String code, String detail, Outcome outcome) {
            return new Problem(0, code, detail, outcome, false, "");
        }
    }

    private static final long serialVersionUID = 1;
    private static final Pattern TOKENS = Pattern.compile("rft_[0-9a-f]{8,}");
    private static final Pattern CONTROLS = Pattern.compile("[\\p{Cc}\\u202a-\\u202e\\u2066-\\u2069]");

    private final int status;
    private final String code;
    private final Outcome outcome;
    private final boolean isRetryable;
    private final String requestId;

    RingfortException(Problem problem, Throwable cause) {
        super(printable(problem.detail() + (!problem.code().isEmpty() ? " (" + problem.code() + ")"
                : problem.status() != 0 ? " (" + problem.status() + ")" : "")), cause);
        status = problem.status();
        code = problem.code();
        outcome = problem.outcome();
        isRetryable = problem.isRetryable();
        requestId = problem.requestId();
    }

    /** Returns the exception for an error response. {@code isInDoubt} means that another attempt of the write may have been applied. */
    static RingfortException of(int status, JsonObject json, boolean isInDoubt) {
        Problem problem = Problem.of(status, json, isInDoubt);
        if (problem.outcome() == Outcome.UNKNOWN) {
            return new UnknownOutcomeException(problem, null);
        }
        return switch (problem.code()) {
            case "RF-PRECONDITION-FAILED" -> new ConflictException(problem);
            case "RF-UPDATE-REFUSED" -> new RefusedException(problem, Json.text(json, "reason"));
            case "RF-ITEM-NOT-FOUND" -> new NotFoundException(problem);
            default -> new RingfortException(problem, null);
        };
    }

    /** Masks access tokens, and escapes the characters that control a terminal. */
    static String printable(String text) {
        return CONTROLS.matcher(TOKENS.matcher(text).replaceAll("rft_***"))
                .replaceAll(found -> Matcher.quoteReplacement(String.format("\\u%04x", (int) found.group().charAt(0))));
    }

    /** Returns the HTTP status, or 0 if no node responded. */
    public int status() {
        return status;
    }

    /** Returns the error code, such as {@code RF-QUORUM-UNAVAILABLE}. It is empty if no node responded. */
    public String code() {
        return code;
    }

    /** Returns what is known about the write. */
    public Outcome outcome() {
        return outcome;
    }

    /** Returns whether the node called the error temporary. The client has already retried where that is safe. */
    public boolean isRetryable() {
        return isRetryable;
    }

    /** Returns the id under which the node has logged the request, or an empty string. */
    public String requestId() {
        return requestId;
    }
}
