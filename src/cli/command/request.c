/* Requests to a node, for all commands. */
#include <ctype.h>
#include <jansson.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/random.h>

#include "base/file.h"
#include "cli/command/cli.h"
#include "cli/term/output.h"
#include "http/json.h"

#define TIMEOUT_MS 10000u
#define POLL_US 200000u

void rf_cli_set_token(struct rf_cli *cli, struct rf_slice text)
{
    size_t from = text.size >= 3 && memcmp(text.data, "\xef\xbb\xbf", 3) == 0 ? 3 : 0;
    size_t end = text.size;
    while (from < end && isspace(text.data[from])) {
        from++;
    }
    while (from < end && isspace(text.data[end - 1])) {
        end--;
    }
    cli->token_fault =
        end - from >= sizeof(cli->token_kept) ? "the token has more than 255 bytes" : NULL;
    for (size_t i = from; i < end; i++) {
        if (iscntrl(text.data[i])) {
            cli->token_fault =
                "the token has a line break or another control character in it, or is saved as UTF-16";
        }
    }
    snprintf(cli->token_kept, sizeof(cli->token_kept), "%.*s", (int)(end - from),
             (const char *)text.data + from);
    cli->token = from == end ? NULL : cli->token_kept;
    rf_output_hide(cli->token_kept);
}

void rf_cli_take_token(struct rf_cli *cli, const char *token)
{
    rf_notice("warning: every local user can read --token in the list of processes; use "
              "--token-file or RINGFORT_TOKEN");
    rf_cli_set_token(cli, rf_slice_str(token));
}

bool rf_cli_take_token_file(struct rf_cli *cli, const char *path)
{
    char    why[RF_FILE_WHY] = "it is empty";
    FILE   *file = rf_file_open(path, RF_FILE_SECRET, why);
    char   *line = NULL;
    size_t  room = 0;
    ssize_t size = 0;
    cli->token = NULL;
    while (file != NULL && cli->token == NULL && (size = getline(&line, &room, file)) > 0) {
        rf_cli_set_token(cli, rf_slice(line, (size_t)size)); /* the first line that is not blank */
    }
    free(line);
    if (file != NULL) {
        fclose(file);
    }
    if (cli->token == NULL) {
        rf_notice("cannot take a token from %s: %s", path, why);
    }
    return cli->token != NULL;
}

bool rf_cli_random(uint64_t *ret_number)
{
    bool got = getrandom(ret_number, sizeof(*ret_number), 0) == sizeof(*ret_number);
    if (!got) {
        rf_notice("the system gives no random numbers");
    }
    return got;
}

struct rf_result rf_cli_client(const struct rf_cli *cli, uint32_t url_at, uint32_t timeout_ms,
                               struct rf_node_client *client)
{
    *client = (struct rf_node_client){
        .urls = cli->urls, .n_urls = cli->n_urls, .url_at = url_at % cli->n_urls};
    if (cli->token_fault != NULL) {
        return rf_err_set(&client->error, RF_INVALID_VALUE, "%s", cli->token_fault);
    }
    struct rf_http_access access = {cli->ca, cli->token, cli->client_cert, cli->client_key};
    return rf_node_client_init(client, access, timeout_ms);
}

/* ---- One request -------------------------------------------------------------------------- */

int rf_cli_no_answer(const struct rf_cli *cli, const struct rf_err *error)
{
    rf_notice("%s%s", error->text,
              cli->ca == NULL && strstr(error->text, "certificate") != NULL
                  ? "; name the cluster's authority with --ca or RINGFORT_CA"
                  : "");
    if (cli->json) { /* for programs that parse the output */
        struct rf_buf text = {0};
        rf_json_open(&text, NULL, "{");
        rf_json_text(&text, "title", "No answer");
        rf_json_text(&text, "detail", error->text);
        rf_json_close(&text, "}");
        printf("%.*s\n", (int)text.size, (const char *)text.data);
        rf_buf_fini(&text);
    }
    return error->rc == RF_IO_ERROR ? RF_EXIT_UNAVAILABLE : RF_EXIT_USAGE;
}

/* The "not_applied" of one node does not hold for a write that another node may have performed. */
static void mark_unknown(struct rf_http_result *result)
{
    json_t *root = rf_cli_parse(result);
    char   *text = json_object_set_new(root, "write_outcome", json_string("unknown")) == 0
                       ? json_dumps(root, JSON_COMPACT)
                       : NULL;
    if (text != NULL) {
        rf_buf_clear(&result->body);
        rf_buf_append_str(&result->body, text);
    }
    free(text);
    json_decref(root);
}

static void warn_unknown(const char *key)
{
    if (key == NULL) {
        rf_notice("a node may have performed the request; check the result before you repeat it");
    } else {
        rf_notice("a node may have performed the request; to repeat it safely, use the same "
                  "credential and --idempotency-key %s",
                  key);
    }
}

int rf_cli_request(struct rf_cli *cli, const char *method, const char *target, struct rf_slice body,
                   struct rf_http_result *result)
{
    struct rf_node_client  client;
    bool                   read = strcmp(method, "GET") == 0;
    struct rf_node_request request = {
        .call = {method, target, body, .idempotency_key = cli->idempotency_key,
                 .if_match = cli->if_match, .if_none_match = cli->if_none_match},
        .is_repeatable = read || cli->idempotency_key != NULL};
    struct rf_result made = rf_cli_client(
        cli, cli->url_at, cli->timeout_ms == 0 ? TIMEOUT_MS : cli->timeout_ms, &client);
    if (!rf_ok(made)) {
        return rf_cli_no_answer(cli, &client.error);
    }
    int code =
        rf_node_client_send(&client, &request) ? RF_EXIT_OK : rf_cli_no_answer(cli, &client.error);
    struct rf_http_result former = *result;
    *result = client.result;
    client.result = former;
    if (client.is_in_doubt && !read && result->status / 100 != 2) {
        warn_unknown(cli->idempotency_key);
        mark_unknown(result);
    }
    cli->url_at = client.url_at;
    rf_node_client_fini(&client);
    return code;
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
    if (result->status == 401) {
        fputs("  the token comes from --token-file or RINGFORT_TOKEN, or from the profile\n",
              stderr);
    }
    json_decref(root);
    return result->status == 404 ? RF_EXIT_NOT_FOUND : RF_EXIT_FAILED;
}

int rf_cli_ask(struct rf_cli *cli, const char *method, const char *target, struct rf_slice body,
               json_t **ret_root)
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
    if (code == RF_EXIT_OK && cli->json) {
        printf("%.*s\n", (int)result.body.size, (const char *)result.body.data);
    }
    rf_buf_fini(&result.body);
    return code;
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

int rf_cli_find_node(struct rf_cli *cli)
{
    /* The command's conditions and output are not meant for this request. */
    struct rf_cli asking = *cli;
    struct rf_buf target = {0};
    json_t       *node = NULL;
    asking.json = false;
    asking.if_match = asking.if_none_match = asking.idempotency_key = NULL;
    rf_buf_append_str(&target, "/admin/v1/nodes/");
    rf_http_encode(&target, rf_slice_str(cli->node));
    rf_buf_append(&target, "", 1);
    int code = target.failed ? RF_EXIT_FAILED
                             : rf_cli_ask(&asking, "GET", (const char *)target.data,
                                          rf_slice(NULL, 0), &node);
    if (code == RF_EXIT_OK) {
        snprintf(cli->urls[0], RF_URL_SIZE, "https://%s", rf_cli_text(node, "client"));
        cli->n_urls = 1;
    }
    json_decref(node);
    rf_buf_fini(&target);
    return code;
}

int rf_cli_print_json(json_t *value)
{
    bool printed = json_dumpf(value, stdout, JSON_COMPACT) == 0;
    json_decref(value);
    if (!printed) {
        rf_notice("the result cannot be written as JSON");
        return RF_EXIT_FAILED;
    }
    putchar('\n');
    return RF_EXIT_OK;
}

const char *rf_cli_text(json_t *object, const char *name)
{
    const char *text = json_string_value(json_object_get(object, name));
    return text == NULL ? "?" : text;
}
