package ringfort;

import com.google.gson.JsonArray;
import com.google.gson.JsonObject;
import java.util.ArrayList;
import java.util.List;
import java.util.stream.IntStream;
import ringfort.RingfortException.Outcome;

/** Sends a batch, within one call of the application. */
record Batch(Cluster cluster, Scope scope) {
    List<Result> run(List<Operation> operations, BatchOptions options) {
        if (operations.isEmpty()) {
            return List.of();
        }
        Request request = request(operations, options.consistency);
        // A batch has one client timestamp, which cannot order two operations on one item.
        request.mayStamp = cluster.addIdempotencyKey(request, options.idempotencyKey)
                && operations.stream().map(operation -> operation.key).distinct().count() == operations.size();
        Response response = cluster.send(request, null);
        List<Result> results = results(operations, response);
        int[] passed = IntStream.range(0, request.mayStamp ? results.size() : 0)
                .filter(at -> results.get(at).error().filter(error -> Stamps.mayFallBack(error.code(), response.isInDoubt)).isPresent()).toArray();
        if (passed.length != 0) {
            List<Result> again = fallBack(IntStream.of(passed).mapToObj(operations::get).toList(), request.headers.get(Request.IDEMPOTENCY_KEY));
            IntStream.range(0, passed.length).forEach(at -> results.set(passed[at], again.get(at)));
        }
        return List.copyOf(results);
    }

    /** Sends operations without a client timestamp. They change their positions, and so their idempotency keys, but none has taken effect. */
    private List<Result> fallBack(List<Operation> operations, String idempotencyKey) {
        Request request = request(operations, null);
        cluster.addIdempotencyKey(request, idempotencyKey);
        try {
            return results(operations, cluster.send(request, null));
        } catch (RingfortException e) { // the other operations of the batch have their results
            return operations.stream().map(operation -> new Result(null, e)).toList();
        }
    }

    private Request request(List<Operation> operations, Consistency consistency) {
        var list = new JsonArray(operations.size());
        operations.forEach(operation -> list.add(operation.toJson()));
        var body = new JsonObject();
        body.add("operations", list);
        body.addProperty("table", scope.table());
        if (consistency != null) {
            body.addProperty("consistency", consistency.word);
        }
        var request = new Request(scope, Request.Route.BATCH, "POST", "/api/v1/batch");
        request.operation = "batch";
        request.batchSize = operations.size();
        request.body = Json.encode(body);
        return request;
    }

    private static List<Result> results(List<Operation> operations, Response response) {
        JsonArray list = Json.array(response.json(), "results");
        if (list.size() != operations.size()) {
            throw new UnknownOutcomeException(RingfortException.Problem.local("", "the response does not match the batch", Outcome.UNKNOWN), null);
        }
        List<Result> results = new ArrayList<>(list.size());
        for (Operation operation : operations) {
            JsonObject result = list.get(results.size()).getAsJsonObject();
            JsonObject body = Json.object(result, "body");
            int status = (int) Json.number(result, "status");
            boolean isRead = operation.kind.equals("get");
            results.add(status >= 400 ? new Result(null, RingfortException.of(status, body, response.isInDoubt && !isRead))
                    : new Result(isRead ? Item.read(body) : Item.written(operation.key, operation.value, body), null));
        }
        return results;
    }
}
