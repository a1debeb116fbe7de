package ringfort;

import com.google.gson.JsonObject;
import java.util.Iterator;
import java.util.List;
import java.util.Map;
import ringfort.RingfortException.Outcome;
import ringfort.RingfortException.Problem;

/** Table scans and range queries, within one call of the application. */
record Listing(Cluster cluster, Scope scope) {
    private static final int DELETES_MAX = 250;

    Page page(ListOptions options) {
        return pageOf(send(request(options, Math.min(options.limit, Pages.SIZE_MAX)), options), options, false);
    }

    Iterator<List<Item>> pages(ListOptions options) {
        return new Pages<>(options, this::page);
    }

    Iterator<List<Item>> watch(ListOptions options) {
        return new Watch<>(after -> awaitChange(options, after),
                response -> new Watch.State<>(pageOf(response, options, options.limit != 0).items(), Json.text(response.json(), "version")));
    }

    private Response awaitChange(ListOptions options, String after) {
        Request request = request(options, options.limit);
        request.operation = "watch";
        request.watch(after);
        return send(request, options);
    }

    long deletePrefix(String prefix) {
        if (prefix.isEmpty()) {
            throw new IllegalArgumentException("the prefix is empty, which would delete all items; dropTable does that");
        }
        long count = 0;
        for (Iterator<List<Item>> pages = pages(new ListOptions().prefix(prefix)); pages.hasNext();) {
            List<Item> items = pages.next();
            for (int at = 0; at < items.size(); at += DELETES_MAX) {
                delete(items.subList(at, Math.min(at + DELETES_MAX, items.size())));
            }
            count += items.size();
        }
        return count;
    }

    /** Each delete that fails in the batch is sent again as a request of its own, with full retries. */
    private void delete(List<Item> items) {
        List<Result> results = null;
        try {
            results = new Batch(cluster, scope).run(items.stream().map(item -> Operation.delete(item.key())).toList(), BatchOptions.NONE);
        } catch (RingfortException e) {
            if (e.status() != 413) {
                throw e;
            }
        }
        for (int at = 0; at < items.size(); at++) {
            if (results == null || results.get(at).error().isPresent()) {
                new Items(cluster, scope).write(items.get(at).key(), null, WriteOptions.NONE);
            }
        }
    }

    private Request request(ListOptions options, int limit) {
        Request request = Request.ofTable(scope, Request.Route.LIST, "GET", "/items");
        request.operation = "list";
        request.query.putAll(Map.of("prefix", options.prefix, "start", options.start, "end", options.end, "cursor", options.cursor,
                "values", Boolean.toString(options.hasValues), "reverse", options.isReverse ? "true" : "",
                "consistency", options.consistency == null ? "" : options.consistency.word, "limit", limit == 0 ? "" : Integer.toString(limit)));
        request.query.values().removeIf(String::isEmpty);
        return request;
    }

    private Response send(Request request, ListOptions options) {
        String lowest = options.start.isEmpty() ? options.prefix : options.start; // this key is in the listing's key group, if it has one
        return cluster.send(request, lowest.isEmpty() ? null : lowest);
    }

    private static Page pageOf(Response response, ListOptions options, boolean needsOrder) {
        JsonObject body = response.json();
        if (!Json.flag(body, "ordered") && (needsOrder || options.isReverse || !options.start.isEmpty() || !options.end.isEmpty())) {
            String detail = "the listing is not in order: that needs a table with key_groups, and keys of one group";
            throw new RingfortException(new Problem(400, "RF-BAD-QUERY", detail, Outcome.NONE, false, ""), null);
        }
        return Pages.parse(body);
    }
}
