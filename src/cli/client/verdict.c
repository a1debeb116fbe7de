#include "cli/client/verdict.h"

#include <jansson.h>

#include "http/client.h"
#include "http/scan.h"

#define BRIEF_S 5u /* retry time for failures that seldom resolve themselves */

static json_t *parse(const struct rf_http_result *result)
{
    return json_loadb((const char *)result->body.data, result->body.size, JSON_ALLOW_NUL, NULL);
}

static bool has(const json_t *object, const char *name, const char *text)
{
    const char *found = json_string_value(json_object_get(object, name));
    return found != NULL && text != NULL && strcmp(found, text) == 0;
}

static bool has_code(const json_t *problem, enum rf_rc rc)
{
    return has(problem, "code", rf_rc_code(rc));
}

static bool is_json_object(struct rf_slice body)
{
    struct rf_scan scan = rf_scan_of(body), first = scan;
    return rf_scan_take(&first, '{') && rf_scan_value(&scan);
}

static bool is_about_item(struct rf_slice body)
{
    static const char *const names[] = {"key", "key_b64", "deleted"};
    struct rf_slice          found[3] = {0};
    return rf_scan_members(body, names, 3, found) &&
           found[0].size + found[1].size + found[2].size != 0;
}

/* True if a successful response really comes from a node. A proxy may drop headers, so they are checked only when the body may be arbitrary bytes. */
static bool is_success(const struct rf_node_request *request, const struct rf_http_result *result)
{
    struct rf_slice body = rf_buf_slice(&result->body);
    if (request->call.gets_bytes) {
        return !request->is_for_item || result->names_replicas;
    }
    return request->is_whole != NULL ? request->is_whole(body)
           : request->is_for_item    ? is_about_item(body)
                                     : is_json_object(body);
}

/* True if the rejection is final for the idempotency key. The replicas have agreed on it, based on the item's state, and every retry
 * with that key gets the same rejection. */
static bool is_remembered(const struct rf_http_call *call, const json_t *problem)
{
    bool reads_first =
        strcmp(call->method, "PATCH") == 0 || call->if_match != NULL || call->if_none_match != NULL;
    return call->idempotency_key != NULL && reads_first &&
           has(problem, "write_outcome", "not_applied") &&
           (has_code(problem, RF_PRECONDITION_FAILED) || has_code(problem, RF_UPDATE_REFUSED) ||
            has_code(problem, RF_ITEM_NOT_FOUND) || has_code(problem, RF_VALUE_REFUSED));
}

static bool may_pass(uint16_t status)
{
    return status >= 500 || status == 408 || status == 429;
}

static struct rf_try_verdict judge_problem(const struct rf_node_request *request, uint16_t status,
                                           const json_t *problem, uint32_t patience_s)
{
    bool          is_early = request->needs_new_table && (status == 404 || status == 409);
    bool          is_out = has_code(problem, RF_STARTING) || has_code(problem, RF_DRAINING) ||
                           has_code(problem, RF_NODE_LEFT);
    bool          lasts = status == 500 || status == 507 || has_code(problem, RF_PLUGIN_OFF) ||
                          has_code(problem, RF_TABLE_RESTORING);
    const json_t *retryable = request->is_for_item ? json_object_get(problem, "retryable") : NULL;
    struct rf_try_verdict verdict = {
        .ending = RF_TRY_REFUSED,
        .patience_s = is_early || (lasts && patience_s > BRIEF_S) ? BRIEF_S : patience_s,
        .is_in_doubt = has(problem, "write_outcome", "unknown"),
        .is_harmless = has(problem, "write_outcome", "not_applied"),
    };
    if (retryable != NULL ? json_is_true(retryable) : may_pass(status) || is_early) {
        verdict.ending = is_out ? RF_TRY_NODE_IS_OUT : RF_TRY_NODE_FAILED;
    } else if (strcmp(request->call.method, "GET") == 0 || request->is_read_only ||
               is_remembered(&request->call, problem) || has(problem, "write_outcome", "applied")) {
        verdict.ending = RF_TRY_DECIDED;
    }
    return verdict;
}

struct rf_try_verdict rf_try_judge(const struct rf_node_request *request, const char *address,
                                   uint32_t patience_s, struct rf_http_result *result,
                                   struct rf_err *error)
{
    uint16_t status = result->status;
    if (status == 304 ? strcmp(request->call.method, "GET") == 0
                      : status != 0 && status <= 300 && is_success(request, result)) {
        return (struct rf_try_verdict){.ending = RF_TRY_DECIDED};
    }
    if (status != 0 && status <= 300) {
        rf_err_set(error, RF_IO_ERROR,
                   "the response from %s is incomplete, or not from a Ringfort node", address);
        result->status = 0;
    }
    if (result->status == 0) {
        return (struct rf_try_verdict){result->sent ? RF_TRY_NO_ANSWER : RF_TRY_NOT_SENT,
                                       patience_s, .is_in_doubt = result->sent,
                                       .is_harmless = !result->sent,
                                       .is_astray = status != 0 && request->is_for_item};
    }
    json_t     *problem = parse(result);
    const char *detail = NULL, *code = NULL;
    /* The outcome is in doubt, because a proxy may have forwarded the request whatever its response says. */
    struct rf_try_verdict verdict = {may_pass(status) || request->is_for_item ? RF_TRY_PROXY_FAILED
                                                                              : RF_TRY_REFUSED,
                                     status == 500 && patience_s > BRIEF_S ? BRIEF_S : patience_s,
                                     .is_in_doubt = true, .is_astray = !may_pass(status)};
    if (json_unpack(problem, "{ssss}", "detail", &detail, "code", &code) == 0 &&
        strncmp(code, "RF-", 3) == 0) {
        rf_err_set(error, RF_IO_ERROR, "%s (%s)", detail, code);
        verdict = judge_problem(request, status, problem, patience_s);
    } else {
        rf_err_set(error, RF_IO_ERROR,
                   "the response from %s (status %u) is not from a Ringfort node", address, status);
    }
    json_decref(problem);
    return verdict;
}

enum rf_try_region rf_try_judge_region(const struct rf_http_result *ring, const char *home_url)
{
    json_t            *root = ring->status == 200 ? parse(ring) : NULL;
    json_t            *nodes = json_object_get(root, "nodes");
    char               home[272] = "";
    bool               is_local = json_object_get(root, "local_to") != NULL;
    enum rf_try_region found = nodes != NULL && !is_local ? RF_TRY_NEAR : RF_TRY_REGION_UNKNOWN;
    if (is_local && rf_http_url_address(home_url, "https://", home)) {
        for (size_t i = 0; i < json_array_size(nodes); i++) {
            const json_t *node = json_array_get(nodes, i);
            const char   *region = json_string_value(json_object_get(node, "region"));
            if (has(node, "client", home) && !has(node, "state", "left")) {
                found = has(root, "region", region) || has(root, "local_to", region) ? RF_TRY_NEAR
                                                                                     : RF_TRY_FAR;
            }
        }
    }
    json_decref(root);
    return found;
}
