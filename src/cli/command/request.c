#include "cli/command/request.h"

#include <stdlib.h>
#include <string.h>

#include "base/name.h"
#include "cli/term/output.h"
#include "http/json.h"

#define TIMEOUT_MS 10000u
#define TRIES 5u     /* as the clients make */
#define LATE_MS 100u /* as a client waits before it knows its cluster */
#define PROBE_MS 1000u
#define POLL_US 200000u

void rf_target_add(struct rf_buf *target, const char *before, const char *value)
{
    if (value != NULL) {
        rf_buf_append_str(target, before);
        rf_http_encode(target, rf_slice_str(value));
    }
}

struct rf_result rf_cli_client(const struct rf_cli *cli, uint32_t url_at, uint32_t timeout_ms,
                               struct rf_node_client *client)
{
    uint32_t n_urls = cli->n_urls + cli->n_spare_urls;
    *client =
        (struct rf_node_client){.urls = cli->urls, .n_urls = n_urls, .url_at = url_at % n_urls};
    if (cli->token_fault != NULL) {
        return rf_err_set(&client->error, RF_INVALID_VALUE, "%s", cli->token_fault);
    }
    struct rf_http_access access = {cli->ca,
                                    cli->token,
                                    cli->client_cert,
                                    cli->client_key,
                                    cli->is_proxied ? cli->node : NULL,
                                    .token_file = cli->token_file};
    RF_TRY(rf_node_client_init(client, access, timeout_ms));
    client->http.deadline_us = cli->deadline_us;
    return rf_result(RF_OK);
}

/* ---- One request -------------------------------------------------------------------------- */

static int print_no_answer(const struct rf_cli *cli, const struct rf_err *error, bool is_unknown)
{
    rf_notice("%s%s", error->text,
              cli->ca == NULL && strstr(error->text, "certificate") != NULL
                  ? "; give the cluster's CA certificate with --ca or RINGFORT_CA"
                  : "");
    if (cli->json) { /* for programs that parse the output */
        struct rf_buf text = {0};
        rf_json_open(&text, NULL, "{");
        rf_json_text(&text, "title", "No answer");
        rf_json_text(&text, "detail", error->text);
        if (is_unknown) {
            rf_json_text(&text, "write_outcome", "unknown");
        }
        rf_json_close(&text, "}");
        printf("%.*s\n", (int)text.size, (const char *)text.data);
        rf_buf_fini(&text);
    }
    return error->rc == RF_IO_ERROR ? RF_EXIT_UNAVAILABLE : RF_EXIT_USAGE;
}

int rf_cli_no_answer(const struct rf_cli *cli, const struct rf_err *error)
{
    return print_no_answer(cli, error, false);
}

static bool is_of_node(json_t *problem)
{
    return strncmp(rf_cli_text(problem, "code"), "RF-", 3) == 0;
}

/* The "not_applied" of one node does not hold for a write that another node may have performed. */
static void mark_unknown(struct rf_http_result *result)
{
    json_t *root = rf_cli_parse(result);
    if (!json_is_object(root)) { /* a proxy's page */
        json_decref(root);
        root = json_pack("{ss,si}", "title", "No answer", "status", result->status);
    }
    char *text = json_object_set_new(root, "write_outcome", json_string("unknown")) == 0
                     ? json_dumps(root, JSON_COMPACT)
                     : NULL;
    if (text != NULL) {
        rf_buf_clear(&result->body);
        rf_buf_append_str(&result->body, text);
    }
    free(text);
    json_decref(root);
}

static bool is_touch(const struct rf_http_call *call)
{
    return strcmp(call->method, "PATCH") == 0 && call->body.size == 0;
}

static void warn_unknown(const struct rf_http_call *call)
{
    const char *key = call->idempotency_key;
    if (is_touch(call)) {
        rf_notice("the expiry may have changed, or may still do so");
    } else if (key == NULL && strcmp(call->method, "PATCH") == 0) {
        rf_notice(
            "the update may have taken effect, or may still do so although a read does not show it; a repeat may count twice");
    } else if (key == NULL) {
        rf_notice("a node may have performed the request; check the result before you repeat it");
    } else {
        rf_notice("a node may have performed the request; to repeat it safely, use the same "
                  "credential and --idempotency-key %s",
                  key);
    }
}

static bool is_read(const struct rf_http_call *call)
{
    return strcmp(call->method, "GET") == 0;
}

/* Hands the answer over, and frees the client. Returns the exit code. */
static int conclude(struct rf_cli *cli, struct rf_node_client *client,
                    const struct rf_http_call *call, bool is_answered,
                    struct rf_http_result *result)
{
    bool is_unknown = client->is_in_doubt && !is_read(call);
    int  code = is_answered ? RF_EXIT_OK : print_no_answer(cli, &client->error, is_unknown);
    struct rf_http_result former = *result;
    *result = client->result;
    client->result = former;
    if (is_unknown) {
        warn_unknown(call);
        mark_unknown(result);
    }
    cli->url_at = client->url_at;
    rf_node_client_fini(client);
    return code;
}

int rf_cli_request(struct rf_cli *cli, const char *method, const char *target, struct rf_slice body,
                   struct rf_http_result *result)
{
    struct rf_node_client  client;
    struct rf_http_call    call = {method, target, .body = body};
    struct rf_node_request request = {.call = call, .is_repeatable = is_read(&call)};
    if (!rf_ok(rf_cli_client(cli, cli->url_at, cli->timeout_ms == 0 ? TIMEOUT_MS : cli->timeout_ms,
                             &client))) {
        return rf_cli_no_answer(cli, &client.error);
    }
    return conclude(cli, &client, &call, rf_node_client_send(&client, &request), result);
}

/* Without a key, a late touch could change the expiry of a later write. So it is not sent twice merely for being late. */
static bool send_for_item(struct rf_node_client *client, const struct rf_http_call *call)
{
    bool                   is_safe = is_read(call) || call->idempotency_key != NULL;
    struct rf_node_request request = {.call = *call,
                                      .is_for_item = true,
                                      .is_serial = !is_safe,
                                      .is_repeatable =
                                          is_safe || (is_touch(call) && call->if_match == NULL)};
    return rf_node_client_send(client, &request);
}

int rf_cli_send_item(struct rf_cli *cli, const char *table, struct rf_http_call call,
                     bool makes_key, struct rf_http_result *result)
{
    struct rf_node_client client;
    char                  key[24];
    uint64_t              random = 0;
    if (makes_key && call.idempotency_key == NULL) {
        if (!rf_cli_random(&random)) {
            return RF_EXIT_FAILED;
        }
        snprintf(key, sizeof(key), "cli-%016llx", (unsigned long long)random);
        call.idempotency_key = key;
    }
    if (!rf_ok(rf_cli_client(cli, cli->url_at, TIMEOUT_MS, &client))) {
        return rf_cli_no_answer(cli, &client.error);
    }
    client.table = table;
    client.policy = (struct rf_retry_policy){.rounds = (uint32_t)cli->tries,
                                             .tries = cli->tries != 0         ? (uint32_t)cli->tries
                                                      : client.n_urls > TRIES ? client.n_urls
                                                                              : TRIES,
                                             .late_ms = cli->late_ms != 0 ? cli->late_ms : LATE_MS};
    return conclude(cli, &client, &call, send_for_item(&client, &call), result);
}

json_t *rf_cli_parse(const struct rf_http_result *result)
{
    return json_loadb((const char *)result->body.data, result->body.size, JSON_ALLOW_NUL, NULL);
}

int rf_cli_poll(struct rf_cli *cli, const char *target, bool (*goes_on)(json_t *answer, unsigned n),
                struct rf_http_result *result)
{
    for (unsigned n = 1;; n++) {
        int     code = rf_cli_request(cli, "GET", target, rf_slice(NULL, 0), result);
        json_t *answer = code == RF_EXIT_OK && result->status == 200 ? rf_cli_parse(result) : NULL;
        bool    again = answer != NULL && goes_on(answer, n);
        json_decref(answer);
        if (!again) {
            return code;
        }
        /* Most jobs take a moment, and a command may wait for thousands of them. */
        if (!rf_pause(n < 6 ? POLL_US >> (6 - n) : POLL_US, NULL)) {
            return RF_EXIT_FAILED;
        }
    }
}

int rf_cli_problem(const struct rf_cli *cli, const struct rf_http_result *result)
{
    if (cli->json) {
        printf("%.*s\n", (int)result->body.size, (const char *)result->body.data);
    }
    json_t     *root = rf_cli_parse(result);
    const char *detail = json_string_value(json_object_get(root, "detail"));
    const char *code = json_string_value(json_object_get(root, "code"));
    json_t     *errors = json_object_get(root, "errors");
    if (detail == NULL) {
        rf_notice("the server failed (HTTP status %u)", result->status);
    } else {
        rf_notice("%s (%s)", detail, code == NULL ? "?" : code);
    }
    for (size_t i = 0; i < json_array_size(errors); i++) {
        json_t *error = json_array_get(errors, i);
        fprintf(stderr, "  %s: %s\n", json_string_value(json_object_get(error, "pointer")),
                json_string_value(json_object_get(error, "detail")));
    }
    if (result->status == 412 && json_is_string(json_object_get(root, "version"))) {
        fprintf(stderr, "  the item has the version %s\n", rf_cli_text(root, "version"));
    }
    if (result->status == 401 && cli->client_cert != NULL && cli->token == NULL) {
        fprintf(stderr, "  the client certificate is %s\n", cli->client_cert);
    } else if (result->status == 401) {
        fputs("  the token comes from --token-file or RINGFORT_TOKEN, or from the profile\n",
              stderr);
    }
    bool is_absent = result->status == 404 && is_of_node(root);
    json_decref(root);
    return is_absent ? RF_EXIT_NOT_FOUND : RF_EXIT_FAILED;
}

static int ask(struct rf_cli *cli, const char *method, const char *target, struct rf_slice body,
               bool prints, json_t **ret_root)
{
    struct rf_http_result result = {0};
    int                   code = rf_cli_request(cli, method, target, body, &result);
    *ret_root = NULL;
    if (code == RF_EXIT_OK && result.status / 100 != 2) {
        code = rf_cli_problem(cli, &result);
    } else if (code == RF_EXIT_OK) {
        *ret_root = rf_cli_parse(&result);
        code = *ret_root == NULL ? RF_EXIT_FAILED : RF_EXIT_OK;
    }
    if (code == RF_EXIT_OK && prints) {
        printf("%.*s\n", (int)result.body.size, (const char *)result.body.data);
    }
    rf_buf_fini(&result.body);
    return code;
}

int rf_cli_fetch(struct rf_cli *cli, const char *method, const char *target, struct rf_slice body,
                 json_t **ret_root)
{
    return ask(cli, method, target, body, false, ret_root);
}

int rf_cli_ask(struct rf_cli *cli, const char *method, const char *target, struct rf_slice body,
               json_t **ret_root)
{
    return ask(cli, method, target, body, cli->json, ret_root);
}

int rf_cli_ask_to_print(struct rf_cli *cli, const char *method, const char *target,
                        json_t **ret_root)
{
    int code = rf_cli_ask(cli, method, target, rf_slice(NULL, 0), ret_root);
    if (cli->json) {
        json_decref(*ret_root);
        *ret_root = NULL;
    }
    return code;
}

/* The name of the node that responds to `route`. "" if none does, or if it does not tell. Prints nothing. */
static void probe(const struct rf_cli *route, char ret_name[RF_NAME_MAX + 1])
{
    struct rf_node_client client;
    struct rf_http_result result = {0};
    struct rf_http_call   call = {.method = "GET", .target = "/admin/v1/status"};
    bool        responds = rf_ok(rf_cli_client(route, route->url_at, PROBE_MS, &client)) &&
                           rf_ok(rf_http_client_do(&client.http, &call, &result, &client.error));
    json_t     *status = responds && result.status == 200 ? rf_cli_parse(&result) : NULL;
    const char *name = json_string_value(json_object_get(status, "node"));
    snprintf(ret_name, RF_NAME_MAX + 1, "%s", name == NULL ? "" : name);
    json_decref(status);
    rf_buf_fini(&result.body);
    rf_node_client_fini(&client);
}

/* Prefers the node's own address, which works while it is cut off from the others. Behind a container's published port, a tunnel or the
 * unix socket, that address may not be usable, or may even lead to another node. Then the node that has responded is the proxy. */
static int choose_route(struct rf_cli *cli, uint32_t responded, const char *address)
{
    struct rf_cli direct = *cli, proxied = *cli;
    char          at_address[RF_NAME_MAX + 1], behind_proxy[RF_NAME_MAX + 1] = "";
    snprintf(direct.urls[0], RF_URL_SIZE, "https://%s", address);
    memmove(proxied.urls[0], proxied.urls[responded], RF_URL_SIZE);
    direct.n_urls = proxied.n_urls = 1;
    direct.n_spare_urls = proxied.n_spare_urls = direct.url_at = proxied.url_at = 0;
    proxied.is_proxied = true;
    probe(&direct, at_address);
    if (strcmp(at_address, cli->node) != 0) {
        probe(&proxied, behind_proxy);
    }
    if (at_address[0] != 0 && strcmp(at_address, cli->node) != 0 && behind_proxy[0] == 0) {
        rf_notice("%s cannot be reached: from here, its address %s leads to %s", cli->node, address,
                  at_address);
        return RF_EXIT_UNAVAILABLE;
    }
    *cli = behind_proxy[0] != 0 ? proxied : direct;
    return RF_EXIT_OK;
}

int rf_cli_find_node(struct rf_cli *cli)
{
    /* The command's output is not meant for this request. */
    struct rf_cli asking = *cli;
    struct rf_buf target = {0};
    json_t       *node = NULL;
    asking.json = false;
    rf_target_add(&target, "/admin/v1/nodes/", cli->node);
    rf_buf_append(&target, "", 1);
    int code = target.failed ? RF_EXIT_FAILED
                             : rf_cli_ask(&asking, "GET", (const char *)target.data,
                                          rf_slice(NULL, 0), &node);
    if (code == RF_EXIT_OK) {
        code = choose_route(cli, asking.url_at, rf_cli_text(node, "client"));
    }
    json_decref(node);
    rf_buf_fini(&target);
    return code;
}
