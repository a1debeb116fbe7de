/* The commands ls, watch and export, which list a table's items. */
#include <limits.h>
#include <stdlib.h>
#include <string.h>

#include "cli/command/command.h"
#include "cli/command/request.h"
#include "cli/items/cmd_item.h"
#include "cli/items/export.h"
#include "cli/items/pages.h"
#include "cli/items/transfer.h"
#include "cli/term/output.h"

/* A long-poll time below RF_TRANSFER_LATE_MS, so that a missing response reveals a hung node. */
#define WAIT_S 2u

static struct {
    const char        *table, *key_file, *start, *end, *cursor;
    struct rf_cli_list prefixes;
    long               limit;
    bool               reverse, values, count, readable, eventual;
} options;

static const struct rf_cli_option option_table[] = {
    {"table", "NAME", "name of the table; default 'default'", .text = &options.table},
    {"key-file", "FILE",
     "read the key from this file, byte for byte, instead of KEY; '-' is standard input",
     .text = &options.key_file, .is_word = true},
    {"prefix", "TEXT", "only keys that begin with this", .list = &options.prefixes, .max = 64},
    {"start", "KEY", "range query in a key group: lower bound (inclusive)", .text = &options.start},
    {"end", "KEY", "range query in a key group: upper bound (exclusive)", .text = &options.end},
    {"reverse", NULL, "range query in a key group: descending order", .flag = &options.reverse},
    {"limit", "N", "print at most this many items", .count = &options.limit, .max = LONG_MAX},
    {"limit", "N", "exit after this many lines", .count = &options.limit, .max = LONG_MAX,
     .id = "limit/watch"},
    {"values", NULL, "print each value after its key and a tab", .flag = &options.values},
    {"count", NULL, "print only the number of items", .flag = &options.count, .stands_apart = true},
    {"readable", NULL, "print values that are text or JSON as they are, and only others as base64",
     .flag = &options.readable, .stands_apart = true},
    {"eventual", NULL,
     "eventually consistent read: ask one replica of each key instead of a quorum; it may have missed writes",
     .flag = &options.eventual},
    {"cursor", "TEXT", "resume an earlier export at this cursor", .ascii = &options.cursor},
    {0},
};

/* ---- Requests ----------------------------------------------------------------------------- */

static bool has_range(void)
{
    return options.prefixes.n != 0 || options.start != NULL || options.end != NULL ||
           options.reverse;
}

/* Checks the range options, and prints a message if they are invalid. The node checks the rest, because it knows the table. */
static bool check_range(void)
{
    if (options.prefixes.n > 1) {
        rf_notice("this command takes one --prefix");
    }
    return options.prefixes.n <= 1;
}

/* Appends the path of the listing and a query, to which more parameters may be added. */
static void add_range(struct rf_buf *target)
{
    rf_target_add(target, "/api/v1/tables/", options.table == NULL ? "default" : options.table);
    rf_buf_append_str(target, options.values ? "/items?values=true" : "/items?values=false");
    rf_target_add(target, "&prefix=",
                  options.prefixes.n == 0 || options.prefixes.items[0][0] == 0
                      ? NULL
                      : options.prefixes.items[0]);
    rf_target_add(target, "&start=", options.start);
    rf_target_add(target, "&end=", options.end);
    rf_target_add(target, "&reverse=", options.reverse ? "true" : NULL);
    rf_target_add(target, "&consistency=", options.eventual ? "eventual" : NULL);
}

/* Returns as rf_transfer_send does. */
static int send_get(struct rf_transfer *transfer, struct rf_buf *target)
{
    rf_buf_append(target, "", 1);
    return target->failed
               ? RF_EXIT_FAILED
               : rf_transfer_send(transfer, "GET", (const char *)target->data, rf_slice(NULL, 0));
}

/* ---- ls ----------------------------------------------------------------------------------- */

static int ask_page(struct rf_transfer *transfer, struct rf_buf *target, long limit,
                    const char *cursor)
{
    rf_buf_printf(target, "&limit=%ld", limit);
    rf_target_add(target, "&cursor=", cursor);
    return send_get(transfer, target);
}

static int run_ls(struct rf_cli *cli)
{
    struct rf_transfer transfer;
    struct rf_buf      target = {0};
    int code = check_range() ? rf_transfer_init(&transfer, cli, true) : RF_EXIT_USAGE;
    if (code != RF_EXIT_OK) {
        return code;
    }
    rf_transfer_set_interactive(&transfer);
    options.values = options.values && !options.count;
    add_range(&target);
    code = rf_pages_print(&transfer, ask_page, &target, options.limit, options.count);
    rf_transfer_fini(&transfer);
    rf_buf_fini(&target);
    return code;
}

RF_COMMAND(ls, .name = "ls", .asks = RF_ANY_NODE, .run = run_ls, .options = option_table,
           .takes = "table prefix start end reverse limit values count eventual deadline",
           .help = "scan a table, and list its keys; they are sorted only within a key group",
           .example = "ls --prefix user: --values");

/* ---- watch -------------------------------------------------------------------------------- */

struct watch {
    struct rf_transfer transfer;
    /* The items of the last response, indexed by the JSON text of their keys. */
    json_t *known;
    char    after[128];
};

static bool is_done(const struct watch *watch)
{
    long limit = options.limit;
    return (limit != 0 && watch->transfer.items >= (uint64_t)limit) || rf_is_interrupted() ||
           ferror(stdout) != 0;
}

/* Returns a new object with only the item's `key` or `key_b64`. */
static json_t *key_of(const json_t *item)
{
    return json_pack("{sO*,sO*}", "key", json_object_get(item, "key"), "key_b64",
                     json_object_get(item, "key_b64"));
}

static void print_change(struct watch *watch, const char *event, json_t *item)
{
    if (is_done(watch)) {
        return;
    }
    watch->transfer.items++;
    if (watch->transfer.cli->json) {
        json_t *line = json_pack("{ss}", "event", event);
        json_object_update(line, item);
        (void)rf_cli_print_json(line);
    } else {
        printf("%s\t", event);
        rf_pages_print_item(item);
    }
}

/* Prints the items that were added, changed or deleted since the previous response, and remembers the new list. */
static void print_changes(struct watch *watch, const json_t *items)
{
    json_t     *now = json_object();
    json_t     *item = NULL;
    const char *name = NULL;
    for (size_t i = 0; i < json_array_size(items); i++) {
        item = json_array_get(items, i);
        json_t *key = key_of(item);
        char   *text = json_dumps(key, JSON_COMPACT);
        /* The context differs in every response, so it is not compared. */
        json_object_del(item, "context");
        if (text != NULL && !json_equal(item, json_object_get(watch->known, text))) {
            print_change(watch, "put", item);
        }
        json_object_set(now, text, item);
        free(text);
        json_decref(key);
    }
    json_object_foreach (watch->known, name, item) {
        if (json_object_get(now, name) == NULL) {
            json_t *key = key_of(item);
            print_change(watch, "del", key);
            json_decref(key);
        }
    }
    json_decref(watch->known);
    watch->known = now;
    fflush(stdout);
}

/* Handles one response of a watch, and prints what changed. Returns the exit code. */
static int take_answer(struct watch *watch, json_t *root)
{
    const struct rf_cli         *cli = watch->transfer.cli;
    const struct rf_http_result *result = &watch->transfer.client.result;
    bool absent = result->status == 404 && rf_cli_is(root, "code", "RF-ITEM-NOT-FOUND");
    if (result->status == 304) {
        return RF_EXIT_OK;
    }
    if (result->status != 200 && result->status != 300 && !absent) {
        return rf_cli_problem(cli, result);
    }
    if (has_range()) {
        print_changes(watch, json_object_get(root, "items"));
        snprintf(watch->after, sizeof(watch->after), "%s", rf_cli_text(root, "version"));
        return RF_EXIT_OK;
    }
    if (absent && watch->after[0] == 0) {
        rf_notice("there is no such item yet");
    }
    json_t *items = absent ? json_array() : json_pack("[O]", root);
    print_changes(watch, items);
    json_decref(items);
    snprintf(watch->after, sizeof(watch->after), "%s", absent ? "none" : result->etag);
    return RF_EXIT_OK;
}

static int follow(struct watch *watch, struct rf_buf *target)
{
    size_t fixed = target->size;
    int    code = RF_EXIT_OK;
    while (code == RF_EXIT_OK && !is_done(watch)) {
        rf_target_add(target, "&after=", watch->after[0] == 0 ? NULL : watch->after);
        code = send_get(&watch->transfer, target);
        target->size = fixed;
        json_t *root = code == RF_EXIT_OK ? rf_transfer_parse_page(&watch->transfer) : NULL;
        code = code == RF_EXIT_OK ? take_answer(watch, root) : code;
        json_decref(root);
        /* After the first response, retry without limit, so that the watch survives an outage of any length. */
        watch->transfer.client.policy.rounds = RF_ENDLESS;
    }
    return rf_is_interrupted() ? RF_EXIT_OK : code;
}

static int run_watch(struct rf_cli *cli)
{
    struct watch  watch = {0};
    struct rf_buf target = {0};
    if (cli->n_words + (options.key_file != NULL) + has_range() != 1 || options.prefixes.n > 1) {
        rf_notice(
            "watch takes either a KEY or one --prefix; --start, --end and --reverse are not for a KEY");
        return RF_EXIT_USAGE;
    }
    options.values = cli->prints_lines = true;
    if (has_range()) {
        add_range(&target);
    } else {
        rf_buf_append_str(&target, "/api/v1/item?");
        if (!rf_cli_add_key(cli, options.key_file, &target)) {
            rf_buf_fini(&target);
            return RF_EXIT_FAILED;
        }
        rf_target_add(&target, "&table=", options.table);
    }
    rf_buf_printf(&target, "&wait=%us", WAIT_S);
    int code = rf_transfer_init(&watch.transfer, cli, true);
    if (code == RF_EXIT_OK) {
        rf_transfer_set_interactive(&watch.transfer);
        watch.transfer.client.policy.late_ms = RF_TRANSFER_LATE_MS;
        watch.transfer.client.table = options.table == NULL ? "default" : options.table;
        code = follow(&watch, &target);
        rf_transfer_fini(&watch.transfer);
    }
    json_decref(watch.known);
    rf_buf_fini(&target);
    return code;
}

RF_COMMAND(watch, .name = "watch", .words = {"[KEY]", 0, 1}, .asks = RF_ANY_NODE, .run = run_watch,
           .options = option_table, .takes = "table prefix start end reverse key-file limit/watch",
           .help = "print an item, or those with a prefix, and then each change, until Ctrl-C",
           .example = "watch --prefix config/");

/* ---- export --------------------------------------------------------------------------------- */

static int run_export(struct rf_cli *cli)
{
    struct rf_transfer transfer;
    struct rf_buf      target = {0};
    int code = check_range() ? rf_transfer_init(&transfer, cli, true) : RF_EXIT_USAGE;
    if (code != RF_EXIT_OK) {
        return code;
    }
    char *cursor = options.cursor == NULL ? NULL : strdup(options.cursor);
    options.values = cli->prints_lines = true;
    rf_output_exact(false);
    add_range(&target);
    code = rf_export_items(&transfer, &target, options.readable, &cursor);
    rf_transfer_fini(&transfer);
    if (code != RF_EXIT_OK && cursor != NULL && fflush(stdout) == 0) {
        rf_notice("to resume%s: export --cursor %s",
                  has_range() || options.readable || options.eventual
                      ? ", with the same other options"
                      : "",
                  cursor);
    }
    free(cursor);
    rf_buf_fini(&target);
    return code;
}

RF_COMMAND(export, .name = "export", .asks = RF_ANY_NODE, .run = run_export,
           .options = option_table,
           .takes = "table prefix start end reverse cursor readable eventual",
           .help = "export the items of a table, one JSON object per line",
           .example = "export --table carts > carts.ndjson");
