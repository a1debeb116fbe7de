package ringfort;

import static java.nio.charset.StandardCharsets.US_ASCII;

import com.google.gson.JsonObject;
import java.util.Iterator;
import java.util.Locale;
import java.util.Objects;
import java.util.Optional;
import java.util.concurrent.ThreadLocalRandom;
import java.util.function.Function;

/** Reads and writes of one item, within one call of the application. */
record Items(Cluster cluster, Scope scope) {
    static final String JSON_PATCH = "application/json-patch+json";
    static final String MERGE_PATCH = "application/merge-patch+json";

    /** {@code consistency} is null for the table's. */
    Optional<Item> get(String key, Consistency consistency) {
        Request request = Request.ofItem(scope, "get", "GET", key);
        if (consistency != null) {
            request.query.put("consistency", consistency.word);
        }
        return itemOf(cluster.send(request, key));
    }

    private static Optional<Item> itemOf(Response response) {
        return response.isMissingItem() ? Optional.empty() : Optional.of(Item.read(response.json()));
    }

    /**
     * Sends a put, or a delete if the value is null. Its idempotency key makes its attempts one write. That needs a majority of the replicas, so a write
     * with its own {@code w} gets no key.
     */
    Item write(String key, byte[] value, WriteOptions options) {
        JsonObject body = Json.item(key, value);
        body.addProperty("table", scope.table());
        if (options.ttl != 0) {
            body.addProperty("ttl", options.ttl);
        }
        if (!options.context.isEmpty()) {
            body.addProperty("context", options.context);
        }
        if (options.w != 0) {
            body.addProperty("w", options.w);
        }
        var request = new Request(scope, Request.Route.ITEM, value == null ? "DELETE" : "POST", "/api/v1/item");
        request.operation = value == null ? "delete" : "put";
        request.body = Json.encode(body);
        request.isAgreed = addCondition(request, options.condition);
        if (options.w == 0 || options.idempotencyKey != null) {
            request.mayStamp = cluster.addIdempotencyKey(request, options.idempotencyKey) && !request.isAgreed;
        }
        Response response = cluster.send(request, key);
        if (request.mayStamp && Stamps.mayFallBack(response.code(), response.isInDoubt)) {
            request.mayStamp = false;
            response = cluster.send(request, key);
        }
        return Item.written(key, value, response.json());
    }

    private static boolean addCondition(Request request, Condition condition) {
        if (condition != null) {
            request.header(condition.header(), condition.value());
        }
        return condition != null;
    }

    Item update(String key, Function<Optional<Item>, byte[]> change, UpdateOptions options) {
        long bound = 4 * Moment.MILLISECOND;
        for (int attempt = 1;; attempt++) {
            Optional<Item> old = get(key, Consistency.STRONG);
            old.ifPresent(Item::value); // it throws if there are siblings, which have no version
            byte[] value = Objects.requireNonNull(change.apply(old), "the new value is null");
            try {
                return write(key, value, old.isPresent() ? options.writeOptions.ifVersion(old.get().version()) : options.writeOptions.ifAbsent());
            } catch (ConflictException e) {
                if (attempt >= options.tries) {
                    throw e;
                }
            }
            scope.sleep(ThreadLocalRandom.current().nextLong(bound));
            bound = Math.min(2 * bound, 250 * Moment.MILLISECOND);
        }
    }

    /** Returns the value that the options ask for. An empty patch changes only the expiry. */
    Optional<byte[]> patch(String key, String contentType, byte[] patch, PatchOptions options) {
        Request request = Request.ofItem(scope, "patch", "PATCH", key);
        if (options.ttl != 0) {
            request.query.put("ttl", Long.toString(options.ttl));
        }
        if (options.newTtl != 0) {
            request.query.put("new_ttl", Long.toString(options.newTtl));
        }
        if (options.returns != null) {
            request.query.put("return", options.returns.name().toLowerCase(Locale.ROOT));
        }
        addCondition(request, options.condition);
        cluster.addIdempotencyKey(request, options.idempotencyKey);
        request.body = patch;
        request.contentType = contentType;
        request.isAgreed = true;
        request.isRepeatable = patch.length == 0;
        Response response = cluster.send(request, key).checked();
        return response.status == 204 ? Optional.empty() : Optional.of(response.body);
    }

    long incr(String key, long by, IncrOptions options) {
        return Long.parseLong(new String(patch(key, JSON_PATCH, options.patch(by), options.patchOptions).orElseThrow(), US_ASCII));
    }

    /** Long-polls for a version other than {@code after}. If that is null, it is a plain read. */
    Response awaitChange(String key, String after) {
        Request request = Request.ofItem(scope, "watch", "GET", key);
        request.query.put("consistency", Consistency.STRONG.word);
        request.watch(after);
        return cluster.send(request, key);
    }

    Iterator<Optional<Item>> watch(String key) {
        return new Watch<>(after -> awaitChange(key, after),
                response -> new Watch.State<>(itemOf(response), response.isMissingItem() ? "none" : response.header("ETag")));
    }
}
