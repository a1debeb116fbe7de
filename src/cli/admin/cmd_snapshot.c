/* The commands snapshot create, ls and rm, for the snapshots of the node that is asked. */
#include <jansson.h>
#include <stdio.h>
#include <string.h>

#include "base/hash.h"
#include "cli/command/command.h"
#include "cli/command/request.h"
#include "cli/term/output.h"
#include "cli/term/progress.h"
#include "config/spelling.h"
#include "http/json.h"

#define PATH "/admin/v1/snapshots"
#define NAME_MAX_BYTES 63

static struct {
    const char *name;
} options;

static const struct rf_cli_option option_table[] = {
    {"name", "NAME",
     "name of the snapshot; default TABLE-TIME. Without TABLE: TABLE-NAME for each one",
     .text = &options.name},
    {0},
};

/* With -o json prints the answer unchanged. */
static void print_json(const struct rf_cli *cli, const struct rf_http_result *result)
{
    if (cli->json) {
        printf("%.*s\n", (int)result->body.size, (const char *)result->body.data);
    }
}

/* Makes the path of a snapshot. False: no snapshot can have this name. */
static bool target_of(const char *name, char ret_target[128])
{
    bool plain = strlen(name) < 64 && strpbrk(name, "/?#% ") == NULL && name[0] != 0;
    snprintf(ret_target, 128, PATH "/%.63s", name);
    return plain;
}

static void print_progress(json_t *root)
{
    json_t *progress = json_object_get(root, "progress");
    fprintf(stderr, "%s: %s, %lld of %lld %s\n", rf_cli_text(root, "id"),
            rf_cli_text(root, "state"), rf_cli_integer(progress, "done"),
            rf_cli_integer(progress, "total"), rf_cli_text(progress, "unit"));
}

static void print_done(json_t *root)
{
    printf(
        "%s: %lld rows, %lld files, %lld bytes, in %s%s\n", rf_cli_text(root, "id"),
        rf_cli_integer(root, "rows"), rf_cli_integer(root, "files"), rf_cli_integer(root, "bytes"),
        rf_cli_text(root, "directory"),
        rf_cli_is_true(root, "complete")
            ? ""
            : "  ! not complete: this replica had already lost rows; take a snapshot on another node");
}

static bool show_job(json_t *job, unsigned n)
{
    const char *state = rf_cli_text(job, "state");
    bool        runs = strcmp(state, "running") == 0 || strcmp(state, "removing") == 0;
    if (runs && !rf_progress_of_job(rf_cli_text(job, "id"), job) && n % RF_POLLS_PER_LINE == 0) {
        print_progress(job);
    }
    return runs;
}

/* Polls a job until it has ended. `result` then holds the last answer. @param gone wait until the answer is 404. */
static int wait_for(struct rf_cli *cli, const char *target, bool gone,
                    struct rf_http_result *result)
{
    int  code = rf_cli_poll(cli, target, show_job, result);
    bool ended = result->status == 200 || (gone && result->status == 404);
    return code == RF_EXIT_OK && !ended ? rf_cli_problem(cli, result) : code;
}

/* Prints the outcome of a job that has ended. */
static int finish(struct rf_cli *cli, const struct rf_http_result *result)
{
    json_t *root = rf_cli_parse(result);
    int     code = RF_EXIT_OK;
    print_json(cli, result);
    if (rf_cli_is(root, "state", "failed")) {
        const char *why = json_string_value(json_array_get(json_object_get(root, "errors"), 0));
        rf_notice("%s failed: %s", rf_cli_text(root, "id"), why == NULL ? "?" : why);
        code = RF_EXIT_FAILED;
    } else if (!cli->json) {
        print_done(root);
    }
    json_decref(root);
    return code;
}

/* @param name of the snapshot; NULL: the server makes one */
static int create(struct rf_cli *cli, const char *table, const char *name)
{
    struct rf_http_result result = {0};
    struct rf_buf         body = {0};
    char                  target[128] = "";
    rf_json_open(&body, NULL, "{");
    rf_json_text(&body, "table", table);
    if (name != NULL) {
        rf_json_text(&body, "name", name);
    }
    rf_json_close(&body, "}");
    int code = rf_cli_request(cli, "POST", PATH, rf_buf_slice(&body), &result);
    rf_buf_fini(&body);
    if (code == RF_EXIT_OK && result.status != 202) {
        code = rf_cli_problem(cli, &result);
    } else if (code == RF_EXIT_OK) {
        json_t *root = rf_cli_parse(&result);
        bool    named = target_of(rf_cli_text(root, "id"), target);
        json_decref(root);
        code = named ? wait_for(cli, target, false, &result) : RF_EXIT_FAILED;
        code = code == RF_EXIT_OK ? finish(cli, &result) : code;
    }
    rf_buf_fini(&result.body);
    return code;
}

/* TABLE-NAME. A table's name that leaves no room for the rest is cut, and ends with its hash. */
static void join_name(const char *table, const char *name, char ret_name[256])
{
    int room = NAME_MAX_BYTES - 1 - (int)strnlen(name, NAME_MAX_BYTES);
    if ((int)strlen(table) <= room || room < 10) {
        snprintf(ret_name, 256, "%s-%s", table, name);
    } else {
        snprintf(ret_name, 256, "%.*s.%08x-%s", room - 9, table,
                 (unsigned)rf_hash64(rf_slice_str(table), 0), name);
    }
}

/* One after the other, as a node takes one at a time. A table that fails does not stop the others. */
static int create_all(struct rf_cli *cli)
{
    size_t  i = 0;
    json_t *root = NULL, *table = NULL;
    int     code = rf_cli_fetch(cli, "GET", "/admin/v1/tables", rf_slice(NULL, 0), &root);
    json_array_foreach (json_object_get(root, "tables"), i, table) {
        char name[256];
        join_name(rf_cli_text(table, "name"), options.name == NULL ? "" : options.name, name);
        int one = create(cli, rf_cli_text(table, "name"), options.name == NULL ? NULL : name);
        code = one == RF_EXIT_OK ? code : one;
    }
    json_decref(root);
    return code;
}

static int run_snapshot_create(struct rf_cli *cli)
{
    return cli->n_words == 0 ? create_all(cli) : create(cli, cli->words[0], options.name);
}

RF_COMMAND(
    snapshot_create, .name = "snapshot create", .words = {"[TABLE]", 0, 1}, .asks = RF_ONE_NODE,
    .run = run_snapshot_create, .options = option_table, .takes = "name",
    .help = "take a snapshot of one table or all tables, on one node (like `nodetool snapshot`)",
    .example = "snapshot create --name monday");

static void print_list(json_t *root)
{
    size_t  i = 0;
    json_t *item = NULL;
    printf("%-40s %-16s %-9s %10s %14s  %s\n", "SNAPSHOT", "TABLE", "STATE", "ROWS", "BYTES",
           "TAKEN");
    json_array_foreach (json_object_get(root, "snapshots"), i, item) {
        char when[32];
        rf_spelling_write_instant(rf_cli_integer(item, "taken_at_ms"), when);
        printf("%-40s %-16s %-9s %10lld %14lld  %s%s\n", rf_cli_text(item, "id"),
               rf_cli_text(item, "table"), rf_cli_text(item, "state"), rf_cli_integer(item, "rows"),
               rf_cli_integer(item, "bytes"), when,
               rf_cli_is_true(item, "complete") ? "" : "  ! not complete");
    }
}

static int run_snapshot_ls(struct rf_cli *cli)
{
    json_t *root = NULL;
    int     code = rf_cli_ask_to_print(cli, "GET", PATH, &root);
    if (root != NULL) {
        print_list(root);
    }
    json_decref(root);
    return code;
}

RF_COMMAND(snapshot_ls, .name = "snapshot ls", .asks = RF_ONE_NODE, .run = run_snapshot_ls,
           .help = "list the snapshots of one node", .example = "snapshot ls");

static int run_snapshot_rm(struct rf_cli *cli)
{
    struct rf_http_result result = {0};
    char                  target[128];
    if (!target_of(cli->words[0], target)) {
        rf_notice("'%s' is not the name of a snapshot", cli->words[0]);
        return RF_EXIT_USAGE;
    }
    if (!rf_cli_confirm(cli, "Remove the snapshot %s", cli->words[0])) {
        return RF_EXIT_FAILED;
    }
    int code = rf_cli_request(cli, "DELETE", target, rf_slice(NULL, 0), &result);
    if (code == RF_EXIT_OK && result.status != 200 && result.status != 202) {
        code = rf_cli_problem(cli, &result);
    } else if (code == RF_EXIT_OK) {
        bool waits = result.status == 202;
        print_json(cli, &result);
        code = waits ? wait_for(cli, target, true, &result) : code;
        if (code == RF_EXIT_OK && waits &&
            result.status != 404) { /* the snapshot could not be removed */
            code = finish(cli, &result);
        }
    }
    rf_buf_fini(&result.body);
    return code;
}

RF_COMMAND(snapshot_rm, .name = "snapshot rm", .words = {"NAME", 1, 1}, .asks = RF_ONE_NODE,
           .run = run_snapshot_rm, .takes = "yes", .help = "remove a snapshot from one node",
           .example = "snapshot rm carts-monday");
