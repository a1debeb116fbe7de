/* Commands that concern one running node: config show and reload, table stats, hints, events, log level, drain, flush, compaction. */
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "cli/command/command.h"
#include "cli/command/request.h"
#include "cli/term/output.h"
#include "cli/term/progress.h"
#include "http/json.h"

#define COMPACTIONS "/admin/v1/compactions"
#define SILENCE_MS 30000u /* of a stream of events, in which the node sends something every 5 s */
#define FLUSH_MS 600000u

static void print_member(const char *indent, const char *name, json_t *value)
{
    char *text = json_dumps(value, JSON_ENCODE_ANY);
    printf("%s%s: %s\n", indent, name,
           json_is_string(value) ? json_string_value(value)
           : text == NULL        ? "?"
                                 : text);
    free(text);
}

/* Sends one request, and prints each member of the answer, or of its member `part`, in a line. */
static int print_members(struct rf_cli *cli, const char *method, const char *target,
                         struct rf_slice body, const char *part)
{
    json_t     *root = NULL;
    const char *name = NULL;
    json_t     *value = NULL;
    int         code = rf_cli_ask(cli, method, target, body, &root);
    json_t     *members = cli->json ? NULL : part == NULL ? root : json_object_get(root, part);
    json_object_foreach (members, name, value) {
        print_member("", name, value);
    }
    json_decref(root);
    return code;
}

/* Makes the path BEFORE WORD AFTER, with a NUL. Without memory it is empty. */
static const char *make_path(struct rf_buf *path, const char *before, const char *word,
                             const char *after)
{
    rf_target_add(path, before, word);
    rf_buf_append(path, after, strlen(after) + 1);
    return path->failed ? "" : (const char *)path->data;
}

static int run_config_show(struct rf_cli *cli)
{
    return print_members(cli, "GET", "/admin/v1/config", rf_slice(NULL, 0), "settings");
}

RF_COMMAND(config_show, .name = "config show", .asks = RF_ONE_NODE, .run = run_config_show,
           .help = "print the effective settings of a node", .example = "config show --node n1");

static void print_list(const char *title, json_t *list)
{
    size_t  i = 0;
    json_t *item = NULL;
    json_array_foreach (list, i, item) {
        printf("%s %s\n", title, json_string_value(item));
    }
}

static int run_config_reload(struct rf_cli *cli)
{
    struct rf_http_result result = {0};
    int code = rf_cli_request(cli, "POST", "/admin/v1/config/reload", rf_slice(NULL, 0), &result);
    json_t     *root = code != RF_EXIT_OK ? NULL : rf_cli_parse(&result);
    const char *problems = json_string_value(json_object_get(root, "problems"));
    const char *warnings = json_string_value(json_object_get(root, "warnings"));
    if (code == RF_EXIT_OK && (problems == NULL || result.status >= 500)) {
        code = rf_cli_problem(cli, &result);
    } else if (code == RF_EXIT_OK) {
        if (cli->json) {
            printf("%.*s\n", (int)result.body.size, (const char *)result.body.data);
        } else {
            json_t *live = json_object_get(root, "reloaded");
            json_t *restart = json_object_get(root, "restart_needed");
            print_list("changed", live);
            print_list("needs a restart:", restart);
            if (result.status == 200 && json_array_size(live) + json_array_size(restart) == 0) {
                puts("no setting has changed");
            }
        }
        fputs(warnings == NULL ? "" : warnings, stderr);
        fputs(problems, stderr);
        code = result.status == 200 ? RF_EXIT_OK : RF_EXIT_INVALID;
    }
    json_decref(root);
    rf_buf_fini(&result.body);
    return code;
}

RF_COMMAND(config_reload, .name = "config reload", .asks = RF_ONE_NODE, .run = run_config_reload,
           .help = "reload a node's configuration without a restart",
           .example = "config reload --node n1");

static void print_section(const char *title, json_t *members)
{
    const char *name = NULL;
    json_t     *value = NULL;
    printf("%s:\n", title);
    json_object_foreach (members, name, value) {
        print_member("  ", name, value);
    }
}

/* The largest groups, or the hottest keys. The name comes last, as JSON text, because it may have any characters. */
static void print_ranking(const char *title, json_t *entries)
{
    size_t  i = 0;
    json_t *entry = NULL;
    printf("%s:%s\n", title, json_array_size(entries) == 0 ? " none" : "");
    json_array_foreach (entries, i, entry) {
        json_t *key = json_object_get(entry, "key"), *binary = json_object_get(entry, "key_b64");
        json_t *requests = json_object_get(entry, "requests");
        char   *name = json_dumps(key != NULL ? key : binary, JSON_ENCODE_ANY);
        if (requests != NULL) {
            printf("  %lld requests in the last minute", json_integer_value(requests));
        } else {
            printf("  %lld rows, %lld bytes%s", rf_cli_integer(entry, "rows"),
                   rf_cli_integer(entry, "bytes"),
                   rf_cli_is_true(entry, "too_large") ? " (too large)" : "");
        }
        printf(", token %s", rf_cli_text(entry, "token"));
        if (name != NULL) {
            printf(": %s%s%s", binary != NULL ? "base64 " : "", name,
                   rf_cli_is_true(entry, "cut") ? "..." : "");
        }
        printf("\n");
        free(name);
    }
}

static int run_table_stats(struct rf_cli *cli)
{
    struct rf_buf path = {0};
    json_t       *root = NULL, *value = NULL;
    const char   *name = NULL;
    int           code = rf_cli_ask_to_print(
        cli, "GET", make_path(&path, "/admin/v1/tables/", cli->words[0], "/stats"), &root);
    json_object_foreach (root, name, value) {
        if (json_is_object(value)) {
            print_section(name, value);
        } else if (json_is_array(value)) {
            print_ranking(name, value);
        } else {
            print_member("", name, value);
        }
    }
    json_decref(root);
    rf_buf_fini(&path);
    return code;
}

RF_COMMAND(
    table_stats, .name = "table stats", .words = {"TABLE", 1, 1}, .asks = RF_ONE_NODE,
    .run = run_table_stats,
    .help =
        "show a table's size, engine, hot keys and largest key groups on one node (like `nodetool tablestats`)",
    .example = "table stats carts");

static int run_hints(struct rf_cli *cli)
{
    return print_members(cli, "GET", "/admin/v1/hints", rf_slice(NULL, 0), NULL);
}

RF_COMMAND(hints, .name = "hints", .asks = RF_ONE_NODE, .run = run_hints,
           .help = "show the hints that a node stores for unreachable replicas (hinted handoff)",
           .example = "hints");

static int run_log_level(struct rf_cli *cli)
{
    struct rf_buf body = {0};
    rf_json_open(&body, NULL, "{");
    rf_json_text(&body, "level", cli->words[0]);
    rf_json_close(&body, "}");
    int code = print_members(cli, "POST", "/admin/v1/log-level", rf_buf_slice(&body), NULL);
    rf_buf_fini(&body);
    return code;
}

RF_COMMAND(log_level, .name = "log level", .words = {"LEVEL", 1, 1}, .asks = RF_ONE_NODE,
           .run = run_log_level,
           .help = "set a node's log level until its next reload: debug, info, warn or error",
           .example = "log level debug");

static int run_drain(struct rf_cli *cli)
{
    return print_members(cli, "POST", "/admin/v1/drain", rf_slice(NULL, 0), NULL);
}

RF_COMMAND(drain, .name = "drain", .asks = RF_ONE_NODE, .run = run_drain,
           .help = "shut a node down gracefully, without failing requests, as SIGTERM does",
           .example = "drain --node n2");

static int run_flush(struct rf_cli *cli)
{
    cli->timeout_ms = FLUSH_MS;
    return print_members(cli, "POST", "/admin/v1/flush", rf_slice(NULL, 0), NULL);
}

RF_COMMAND(
    flush, .name = "flush", .asks = RF_ONE_NODE, .run = run_flush,
    .help = "flush a node's memtables to SSTables or storage engines (like `nodetool flush`)",
    .example = "flush");

/* ---- Events ------------------------------------------------------------------------------- */

struct printer {
    struct rf_buf kept; /* a line that has not come whole */
    bool          json;
};

static void print_event(struct rf_slice text, bool json)
{
    struct rf_buf line = {0};
    if (json) {
        rf_buf_append_str(&line, "{\"line\":");
        rf_json_string(&line, text);
        rf_buf_append_str(&line, "}");
        text = rf_buf_slice(&line);
    }
    printf("%.*s\n", (int)text.size, (const char *)text.data);
    rf_buf_fini(&line);
}

static bool print_events(struct rf_slice bytes, void *user)
{
    struct printer *printer = user;
    struct rf_buf  *kept = &printer->kept;
    const uint8_t  *end = NULL;
    rf_buf_append_slice(kept, bytes);
    while (kept->size != 0 && (end = memchr(kept->data, '\n', kept->size)) != NULL) {
        size_t size = (size_t)(end - kept->data);
        if (size > 6 && memcmp(kept->data, "data: ", 6) == 0) {
            print_event(rf_slice(kept->data + 6, size - 6), printer->json);
        }
        rf_buf_consume(kept, size + 1);
    }
    return fflush(stdout) == 0 && !kept->failed;
}

static int run_events(struct rf_cli *cli)
{
    struct rf_node_client client;
    struct printer        printer = {.json = cli->json};
    int                   code = RF_EXIT_USAGE;
    cli->prints_lines = true;
    if (rf_ok(rf_cli_client(cli, cli->url_at, SILENCE_MS, &client))) {
        rf_err_set(&client.error, RF_IO_ERROR,
                   "the node sends no further events: it is stopping, or permissions have changed");
        bool answered = rf_ok(rf_http_client_follow(&client.http, "/admin/v1/events", print_events,
                                                    &printer, &client.result, &client.error));
        code = answered && client.result.status != 200 ? rf_cli_problem(cli, &client.result)
                                                       : RF_EXIT_UNAVAILABLE;
        rf_node_client_fini(&client);
    }
    if (code == RF_EXIT_USAGE || code == RF_EXIT_UNAVAILABLE) {
        rf_notice("%s", client.error.text);
    }
    rf_buf_fini(&printer.kept);
    return code;
}

RF_COMMAND(events, .name = "events", .asks = RF_ONE_NODE, .run = run_events,
           .help = "follow the log events of a node, until Ctrl-C", .example = "events");

/* ---- Compactions -------------------------------------------------------------------------- */

static long long progress_of(json_t *job, const char *name)
{
    return json_integer_value(json_object_get(json_object_get(job, "progress"), name));
}

static void print_compaction(FILE *to, json_t *job)
{
    const char *error = json_string_value(json_array_get(json_object_get(job, "errors"), 0));
    fprintf(to, "compaction %s: %s, %lld of %lld partitions%s%s\n", rf_cli_text(job, "id"),
            rf_cli_text(job, "state"), progress_of(job, "done"), progress_of(job, "total"),
            error == NULL ? "" : "  ! ", error == NULL ? "" : error);
}

static bool show_compaction(json_t *job, unsigned n)
{
    bool runs = rf_cli_is(job, "state", "running");
    if (runs && !rf_progress_of_job("compaction", job) && n % RF_POLLS_PER_LINE == 1) {
        print_compaction(stderr, job);
    }
    return runs;
}

static int run_compaction_start(struct rf_cli *cli)
{
    struct rf_buf         path = {0};
    json_t               *job = NULL;
    struct rf_http_result result = {0};
    bool                  json = cli->json;
    cli->json = false; /* only the last answer is printed */
    int         code = rf_cli_ask(cli, "POST", COMPACTIONS, rf_slice(NULL, 0), &job);
    const char *target = make_path(&path, COMPACTIONS "/", rf_cli_text(job, "id"), "");
    if (code == RF_EXIT_OK) {
        (void)show_compaction(job, 0);
    }
    json_decref(job);
    code = code == RF_EXIT_OK ? rf_cli_poll(cli, target, show_compaction, &result) : code;
    code = code == RF_EXIT_OK && result.status != 200 ? rf_cli_problem(cli, &result) : code;
    job = code == RF_EXIT_OK ? rf_cli_parse(&result) : NULL;
    rf_buf_fini(&result.body);
    cli->json = json;
    if (job != NULL && json) {
        json_dumpf(job, stdout, JSON_COMPACT);
        puts("");
    } else if (job != NULL) {
        print_compaction(stdout, job);
    }
    code = job != NULL && !rf_cli_is(job, "state", "done") ? RF_EXIT_FAILED : code;
    json_decref(job);
    rf_buf_fini(&path);
    return code;
}

RF_COMMAND(
    compaction_start, .name = "compaction start", .asks = RF_ONE_NODE, .run = run_compaction_start,
    .help =
        "run a major compaction of all SSTables on a node, and wait for it (like `nodetool compact`)",
    .example = "compaction start");

static int run_compaction_ls(struct rf_cli *cli)
{
    json_t *root = NULL;
    json_t *job = NULL;
    size_t  i = 0;
    int     code = rf_cli_ask_to_print(cli, "GET", COMPACTIONS, &root);
    json_array_foreach (json_object_get(root, "compactions"), i, job) {
        print_compaction(stdout, job);
    }
    json_decref(root);
    return code;
}

RF_COMMAND(compaction_ls, .name = "compaction ls", .asks = RF_ONE_NODE, .run = run_compaction_ls,
           .help = "list the manual compactions of a node", .example = "compaction ls");

static int run_compaction_cancel(struct rf_cli *cli)
{
    struct rf_buf path = {0};
    json_t       *job = NULL;
    int code = rf_cli_ask_to_print(cli, "DELETE",
                                   make_path(&path, COMPACTIONS "/", cli->words[0], ""), &job);
    if (job != NULL) {
        print_compaction(stdout, job);
    }
    json_decref(job);
    rf_buf_fini(&path);
    return code;
}

RF_COMMAND(compaction_cancel, .name = "compaction cancel", .words = {"ID", 1, 1},
           .asks = RF_ONE_NODE, .run = run_compaction_cancel, .help = "cancel a manual compaction",
           .example = "compaction cancel 3");
