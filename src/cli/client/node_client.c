#include "cli/client/node_client.h"

#include <jansson.h>
#include <stdio.h>

#include "base/assert.h"
#include "cli/term/output.h"
#include "http/scan.h"
#include "io/clock.h"

#define SECOND_US UINT64_C(1000000)
#define BACKOFF_MAX_US (4 * SECOND_US)
#define BRIEF_S 5u                 /* of patience with what seldom ends by itself */
#define SILENT_US (2 * SECOND_US)  /* of failures before the user hears of them */
#define NOTICE_US (30 * SECOND_US) /* between such notices */

/* How a try has ended. A later one in this list tells the user more. */
enum ending {
    NOT_SENT,
    NO_ANSWER,
    PROXY_FAILED,
    NODE_IS_OUT, /* it says nothing about the cluster */
    NODE_FAILED,
    FINAL,
};

struct attempt {
    struct rf_http_result result;
    enum ending           ending;
    uint32_t              patience_s; /* with this kind of failure */
    struct rf_err         error;
};

struct rf_result rf_node_client_init(struct rf_node_client *client, struct rf_http_access access,
                                     uint32_t timeout_ms)
{
    /* A wrong URL must not stay unnoticed until a node fails. */
    for (uint32_t i = 0; i < client->n_urls; i++) {
        RF_TRY(rf_http_client_point(&client->http, client->urls[i], &client->error));
    }
    RF_TRY(rf_http_client_init(&client->http, client->urls[client->url_at], access, timeout_ms,
                               &client->error));
    client->http.is_cancelled = rf_is_interrupted;
    return rf_result(RF_OK);
}

void rf_node_client_fini(struct rf_node_client *client)
{
    rf_http_client_fini(&client->http);
    rf_buf_fini(&client->result.body);
}

/* ---- One try -------------------------------------------------------------------------------- */

static bool is_json_object(struct rf_slice body)
{
    struct rf_scan scan = rf_scan_of(body), first = scan;
    return rf_scan_take(&first, '{') && rf_scan_value(&scan);
}

static bool has(const json_t *problem, const char *name, const char *text)
{
    const char *found = json_string_value(json_object_get(problem, name));
    return found != NULL && strcmp(found, text) == 0;
}

static bool has_code(const json_t *problem, enum rf_rc rc)
{
    return has(problem, "code", rf_rc_code(rc));
}

static void judge_failure(struct rf_node_client *client, const struct rf_node_request *request,
                          struct attempt *attempt)
{
    const struct rf_buf *body = &attempt->result.body;
    uint16_t             status = attempt->result.status;
    json_t     *problem = json_loadb((const char *)body->data, body->size, JSON_ALLOW_NUL, NULL);
    const char *detail = NULL, *code = NULL;
    bool        is_of_node = json_unpack(problem, "{ssss}", "detail", &detail, "code", &code) == 0;
    bool        is_early = request->needs_new_table && (status == 404 || status == 409);
    bool        is_out = has_code(problem, RF_STARTING) || has_code(problem, RF_DRAINING) ||
                  has_code(problem, RF_NODE_LEFT);
    bool lasts = status == 500 || status == 507 || has_code(problem, RF_PLUGIN_OFF) ||
                 has_code(problem, RF_TABLE_RESTORING);
    if (is_of_node) {
        rf_err_set(&attempt->error, RF_IO_ERROR, "%s (%s)", detail, code);
    } else {
        rf_err_set(&attempt->error, RF_IO_ERROR,
                   "the answer of %s (status %u) is not that of a node", client->http.address,
                   status);
    }
    if (status >= 500 || status == 408 || status == 429 || is_early) {
        attempt->ending = !is_of_node ? PROXY_FAILED : is_out ? NODE_IS_OUT : NODE_FAILED;
    }
    if (is_early || (lasts && attempt->patience_s > BRIEF_S)) {
        attempt->patience_s = BRIEF_S;
    }
    /* A proxy may have passed the request on. */
    client->is_in_doubt |=
        has(problem, "write_outcome", "unknown") ||
        (status >= 500 && !is_of_node && !has(problem, "write_outcome", "not_applied"));
    json_decref(problem);
}

static void try_once(struct rf_node_client *client, const struct rf_node_request *request,
                     struct attempt *attempt)
{
    struct rf_http_result *result = &attempt->result;
    bool (*is_whole)(struct rf_slice body) =
        request->is_whole != NULL ? request->is_whole : is_json_object;
    attempt->error.text[0] = 0;
    if (rf_ok(rf_http_client_do(&client->http, &request->call, result, &attempt->error)) &&
        result->status <= 300 && !request->call.gets_bytes &&
        !is_whole(rf_buf_slice(&result->body))) {
        rf_err_set(&attempt->error, RF_IO_ERROR,
                   "the answer of %s is incomplete, or not that of a node", client->http.address);
        result->status = 0;
    }
    attempt->ending = result->status != 0 ? FINAL : result->sent ? NO_ANSWER : NOT_SENT;
    attempt->patience_s = client->policy.patience_s;
    client->was_answered |= result->status != 0;
    client->is_in_doubt |= attempt->ending == NO_ANSWER;
    if (result->status > 300) {
        judge_failure(client, request, attempt);
    }
}

/* The two buffers change places, so that no body is copied. */
static void keep(struct rf_node_client *client, struct attempt *attempt)
{
    struct rf_buf spare = client->result.body;
    client->result = attempt->result;
    attempt->result.body = spare;
    client->error = attempt->error;
}

/* ---- Between tries -------------------------------------------------------------------------- */

static void go_to_next_node(struct rf_node_client *client)
{
    struct rf_err error;
    client->url_at = (client->url_at + 1) % client->n_urls;
    struct rf_result pointed =
        rf_http_client_point(&client->http, client->urls[client->url_at], &error);
    rf_assert(rf_ok(pointed)); /* rf_node_client_init has checked it */
}

/* The threads of a command fail for the same reason, so one of them tells it. */
static void tell_of_wait(const char *why, uint64_t left_us)
{
    static _Atomic uint64_t told_us;
    uint64_t                now_us = rf_clock_now().mono_us, last_us = told_us;
    if ((last_us != 0 && now_us < last_us + NOTICE_US) ||
        !atomic_compare_exchange_strong(&told_us, &last_us, now_us)) {
        return;
    }
    if (left_us == 0) {
        rf_notice("%s; trying again", why);
    } else {
        rf_notice("%s; trying again for %llu s", why,
                  (unsigned long long)((left_us + SECOND_US - 1) / SECOND_US));
    }
}

static bool wait_for_limit(struct rf_node_client *client, struct rf_retries *retries)
{
    static atomic_flag is_told = ATOMIC_FLAG_INIT;
    if (!client->policy.waits_for_limits) {
        return false;
    }
    if (!atomic_flag_test_and_set(&is_told)) {
        rf_notice("a limit of requests per second slows the transfer down");
    }
    return rf_pause(rf_backoff_us(++retries->pauses, client->result.retry_after_s, BACKOFF_MAX_US),
                    client->stop);
}

static bool wait_for_round(struct rf_node_client *client, struct rf_retries *retries,
                           uint32_t patience_s)
{
    uint64_t now_us = rf_clock_now().mono_us;
    retries->began_us = retries->began_us == 0 ? now_us : retries->began_us;
    uint64_t end_us = retries->began_us + (client->was_answered ? patience_s * SECOND_US : 0);
    uint64_t left_us = end_us > now_us ? end_us - now_us : 0;
    if (++retries->rounds >= client->policy.rounds && left_us == 0) {
        return false;
    }
    if (client->error.text[0] != 0 && now_us >= retries->began_us + SILENT_US) {
        tell_of_wait(client->error.text, left_us);
    }
    uint64_t pause_us =
        rf_backoff_us(++retries->pauses, client->result.retry_after_s, BACKOFF_MAX_US);
    go_to_next_node(client);
    return rf_pause(left_us != 0 && left_us < pause_us ? left_us : pause_us, client->stop);
}

bool rf_node_client_pause(struct rf_node_client *client, struct rf_retries *retries,
                          bool is_limited)
{
    return is_limited ? wait_for_limit(client, retries)
                      : wait_for_round(client, retries, client->policy.patience_s);
}

/* ---- A request ------------------------------------------------------------------------------ */

bool rf_node_client_send(struct rf_node_client *client, const struct rf_node_request *request)
{
    struct rf_retries retries = {.began_us = rf_clock_now().mono_us};
    struct attempt    attempt = {.result.body = client->result.body};
    enum ending       best = NOT_SENT;
    uint32_t          patience_s = 0, failures = 0;
    client->result = (struct rf_http_result){0};
    client->is_in_doubt = false;
    for (bool goes_on = true; goes_on;) {
        try_once(client, request, &attempt);
        bool is_limited = attempt.result.status == 429;
        if (attempt.ending >= best || is_limited) {
            keep(client, &attempt);
            best =
                is_limited ? NOT_SENT : attempt.ending; /* a limit that is over explains nothing */
            patience_s = attempt.patience_s;
        }
        if (attempt.ending == FINAL || (attempt.ending != NOT_SENT && !request->is_repeatable) ||
            !rf_pause(0, client->stop)) {
            goes_on = false;
        } else if (is_limited) {
            goes_on = wait_for_limit(client, &retries);
        } else if (++failures % client->n_urls == 0) {
            goes_on = wait_for_round(client, &retries, patience_s);
        } else {
            go_to_next_node(client);
            if (!client->policy.is_quiet && retries.rounds == 0) {
                rf_notice("%s; trying %s", attempt.error.text, client->http.address);
            }
        }
    }
    rf_buf_fini(&attempt.result.body);
    return client->result.status != 0;
}
