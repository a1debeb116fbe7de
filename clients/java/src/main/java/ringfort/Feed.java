package ringfort;

import com.google.gson.JsonElement;
import com.google.gson.JsonObject;
import java.lang.System.Logger.Level;
import java.time.Instant;
import java.util.ArrayList;
import java.util.Iterator;
import java.util.List;
import java.util.concurrent.ThreadLocalRandom;
import ringfort.RingfortException.Outcome;
import ringfort.RingfortException.Problem;

/** The pages of a change feed. The node assembles the feed, so the client only repeats one long-polling request. */
final class Feed implements Iterator<List<Change>> {
    private static final System.Logger LOG = System.getLogger("ringfort");
    private static final long WAIT_SECONDS = 15;
    /** The longest pause between requests during an outage. */
    private static final long OUTAGE_PAUSE = Moment.SECOND;

    private final Cluster cluster;
    private final Request request;
    private final boolean isOnce;
    private String cursor;
    private String warning = "";
    private boolean hasEnded;

    Feed(Cluster cluster, Scope scope, ChangesOptions options) {
        this.cluster = cluster;
        request = Request.ofTable(scope, Request.Route.FEED, "POST", "/changes");
        request.operation = "changes";
        request.query.put("prefix", options.prefix);
        isOnce = options.isOnce;
        cursor = options.cursor;
    }

    @Override
    public boolean hasNext() {
        return !hasEnded;
    }

    @Override
    public List<Change> next() {
        var body = new JsonObject();
        if (!cursor.isEmpty()) {
            body.addProperty("cursor", cursor);
        }
        request.body = Json.encode(body);
        JsonObject page = fetch();
        String latest = Json.text(page, "warning");
        if (isOnce && Json.flag(page, "stalled")) {
            throw new RingfortException(new Problem(503, "RF-QUORUM-UNAVAILABLE", latest, Outcome.NONE, true, ""), null);
        }
        if (!latest.isEmpty() && !latest.equals(warning)) {
            LOG.log(Level.WARNING, RingfortException.printable(latest));
        }
        warning = latest;
        cursor = Json.text(page, "cursor");
        if (Json.flag(page, "caught_up")) {
            hasEnded = isOnce;
            request.waitFor(WAIT_SECONDS);
        }
        return changesOf(page);
    }

    /** Retries during an outage, and makes later requests prefer the node that has responded. */
    private JsonObject fetch() {
        for (boolean isInOutage = false;; isInOutage = true) {
            try {
                Response response = cluster.send(request, null);
                JsonObject page = response.json();
                request.preferred = List.of(response.node);
                return page;
            } catch (RingfortException e) {
                if (e.code().equals("RF-INVALID-VALUE") && e.getMessage().contains("cursor")) {
                    throw new IllegalArgumentException("the cursor is not one that the change feed has returned", e);
                }
                if (!isOutage(e) || (isOnce && e.status() != 429)) {
                    throw e;
                }
                if (!isInOutage) {
                    LOG.log(Level.WARNING, "the feed of " + RingfortException.printable(request.scope.table()) + " waits: " + e.getMessage());
                }
                request.scope.sleep(ThreadLocalRandom.current().nextLong(OUTAGE_PAUSE));
            }
        }
    }

    /** Until a node has responded once, a failure may mean wrong URLs, so it does not count as an outage. */
    private boolean isOutage(RingfortException error) {
        boolean isOver = error instanceof DeadlineExceededException || Thread.currentThread().isInterrupted() || cluster.isClosed();
        return !isOver && (error.isRetryable() || error.status() == 0) && (!request.preferred.isEmpty() || !error.code().isEmpty());
    }

    private static List<Change> changesOf(JsonObject page) {
        List<Change> changes = new ArrayList<>();
        for (JsonElement element : Json.array(page, "changes")) {
            JsonObject line = element.getAsJsonObject();
            changes.add(switch (Json.text(line, "listing")) {
                case "begin" -> new Change.ListingBegins();
                case "end" -> new Change.ListingEnds();
                default -> Json.flag(line, "deleted") ? new Change.Deleted(Json.key(line)) : new Change.Updated(Item.read(line));
            });
        }
        if (!Json.flag(page, "in_listing")) {
            changes.add(new Change.Cursor(Json.text(page, "cursor"), Instant.ofEpochMilli(Json.number(page, "time"))));
        }
        return changes;
    }
}
