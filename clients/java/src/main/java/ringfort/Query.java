package ringfort;

import com.google.gson.JsonElement;
import com.google.gson.JsonObject;

/** A query of a secondary index, within one call of the application. */
record Query(Cluster cluster, Scope scope, String index, JsonElement where) {
    /** Rejects conditions that become JSON's null, as an anonymous class does, because a node would take that to match all items. */
    static Query of(Cluster cluster, Scope scope, String index, Object where) {
        JsonElement json = Json.MAPPER.toJsonTree(where);
        if (json.isJsonNull()) {
            throw new IllegalArgumentException("where is null or has no JSON form; Map.of() matches all items");
        }
        return new Query(cluster, scope, index, json);
    }

    Page page(QueryOptions options) {
        Request request = Request.ofTable(scope, Request.Route.QUERY, "POST", "/indexes/" + Request.escape(index) + "/query");
        request.operation = "query";
        request.body = Json.encode(body(options));
        return Pages.parse(cluster.send(request, options.group).json());
    }

    private JsonObject body(QueryOptions options) {
        var body = new JsonObject();
        body.add("where", where);
        body.addProperty("values", options.hasValues);
        body.addProperty("reverse", options.isReverse);
        if (options.group != null) {
            Json.addKey(body, "group", options.group);
        }
        if (options.limit != 0) {
            body.addProperty("limit", Math.min(options.limit, Pages.SIZE_MAX));
        }
        if (!options.cursor.isEmpty()) {
            body.addProperty("cursor", options.cursor);
        }
        if (options.consistency != null) {
            body.addProperty("consistency", options.consistency.word);
        }
        return body;
    }
}
