package ringfort;

import java.util.LinkedHashMap;
import java.util.Map;

/** Creates or drops the table of the scope. */
record Tables(Cluster cluster, Scope scope) {
    boolean create(Map<String, ?> settings) {
        var definition = new LinkedHashMap<String, Object>(Map.of("version", 1, "table", scope.table()));
        definition.putAll(settings);
        Request request = request("create_table", "PUT");
        request.body = Keys.encodeValue(Json.MAPPER.toJson(definition)); // JSON is YAML
        request.header(Condition.ABSENT.header(), Condition.ABSENT.value());
        return change(request, "RF-PRECONDITION-FAILED");
    }

    boolean drop() {
        return change(request("drop_table", "DELETE"), "RF-TABLE-NOT-FOUND");
    }

    private Request request(String operation, String method) {
        var request = new Request(scope, Request.Route.TABLE, method, "/admin/v1/tables/" + Request.escape(scope.table()));
        request.operation = operation;
        request.isRepeatable = true;
        return request;
    }

    /** Returns false if the error has the code {@code unchanged}, unless an earlier attempt of this call may have caused that. */
    private boolean change(Request request, String unchanged) {
        Response response = cluster.send(request, null);
        return response.code().equals(unchanged) ? response.isInDoubt : response.checked().isSuccess();
    }
}
