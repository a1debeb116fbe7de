/* The commands ls, watch and export, which list a table's items. */
#include <limits.h>
#include <stdlib.h>
#include <string.h>

#include "cli/command/command.h"
#include "cli/command/request.h"
#include "cli/items/cmd_item.h"
#include "cli/items/export.h"
#include "cli/items/transfer.h"
#include "cli/term/output.h"
#include "http/base64.h"

#define PAGE_MAX 1000L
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

/* ---- Items as text ------------------------------------------------------------------------ */

/* Prints bytes with line breaks and tabs escaped, so that an item takes one line. Standard output escapes the other control characters itself. */
static void print_bytes(const uint8_t *bytes, size_t size)
{
    for (size_t i = 0; i < size; i++) {
        if (bytes[i] == '\n' || bytes[i] == '\t' || bytes[i] == '\r') {
            printf("\\u%04x", bytes[i]);
        } else {
            putchar(bytes[i]);
        }
    }
}

static struct rf_slice slice_of(const json_t *text)
{
    return rf_slice(json_string_value(text), json_string_length(text));
}

static void print_base64(const json_t *text)
{
    size_t   size = 0;
    uint8_t *bytes = malloc(json_string_length(text) + 4);
    if (bytes != NULL && rf_ok(rf_base64_decode(slice_of(text), bytes, &size))) {
        print_bytes(bytes, size);
    }
    free(bytes);
}

/* Prints the key, and then each value after a tab. */
static void print_item(const json_t *item)
{
    const json_t *key = json_object_get(item, "key");
    const json_t *siblings = json_object_get(item, "siblings");
    if (key != NULL) {
        print_bytes(slice_of(key).data, slice_of(key).size);
    } else {
        print_base64(json_object_get(item, "key_b64"));
    }
    for (size_t i = 0; i < (json_is_array(siblings) ? json_array_size(siblings) : 1); i++) {
        const json_t *value =
            json_object_get(json_is_array(siblings) ? json_array_get(siblings, i) : item, "value");
        if (value != NULL) {
            putchar('\t');
            print_base64(value);
        }
    }
    putchar('\n');
}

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

/* Sends a GET, and then truncates `target` to `from` bytes. Returns the exit code. With
 * RF_EXIT_OK, *ret_root is the body, or NULL if there is none. */
static int get(struct rf_transfer *transfer, struct rf_buf *target, size_t from, json_t **ret_root)
{
    rf_buf_append(target, "", 1);
    int code = target->failed ? RF_EXIT_FAILED
                              : rf_transfer_send(transfer, "GET", (const char *)target->data,
                                                 rf_slice(NULL, 0));
    target->size = from;
    if (code == RF_EXIT_OK) {
        *ret_root = rf_cli_parse(&transfer->client.result);
        rf_transfer_warn(transfer, json_string_value(json_object_get(*ret_root, "warning")));
    }
    return code;
}

/* ---- ls ----------------------------------------------------------------------------------- */

/* Prints one page of a listing. With -o json, all pages form one object, which is streamed as they arrive. */
static void print_page(struct rf_transfer *transfer, const json_t *page, bool json)
{
    const json_t *items = json_object_get(page, "items");
    if (options.count) {
        transfer->items += json_array_size(items);
        rf_transfer_show(transfer);
        return;
    }
    for (size_t i = 0; i < json_array_size(items); i++, transfer->items++) {
        if (json) {
            fputs(transfer->items == 0 ? "" : ",", stdout);
            json_dumpf(json_array_get(items, i), stdout, JSON_COMPACT);
        } else {
            print_item(json_array_get(items, i));
        }
    }
}

static int list_pages(struct rf_transfer *transfer, struct rf_buf *target)
{
    struct rf_cli *cli = transfer->cli;
    size_t         fixed = target->size;
    bool           json = cli->json;
    json_t        *page = NULL;
    const char    *cursor = NULL;
    int            code = RF_EXIT_OK;
    long           left = options.limit == 0 ? LONG_MAX : options.limit;
    do {
        rf_buf_append_str(target, "&limit=");
        rf_buf_append_u64(target, (uint64_t)(left < PAGE_MAX ? left : PAGE_MAX));
        rf_target_add(target, "&cursor=", cursor);
        json_decref(page);
        page = NULL;
        code = get(transfer, target, fixed, &page);
        if (code != RF_EXIT_OK || transfer->client.result.status != 200) {
            code = code != RF_EXIT_OK ? code : rf_cli_problem(cli, &transfer->client.result);
            break;
        }
        /* The JSON object has been opened, so disable JSON output for errors, which would print a second object. */
        if (cli->json && !options.count) {
            fputs("{\"items\":[", stdout);
            cli->json = false;
        }
        print_page(transfer, page, json);
        left -= (long)json_array_size(json_object_get(page, "items"));
        cursor = json_string_value(json_object_get(page, "cursor"));
    } while (cursor != NULL && left > 0 && ferror(stdout) == 0);
    if (options.count && code == RF_EXIT_OK) {
        printf(json ? "{\"count\":%llu}\n" : "%llu\n", (unsigned long long)transfer->items);
    } else if (json && !cli->json) {
        printf("],\"complete\":%s}\n", code == RF_EXIT_OK && cursor == NULL ? "true" : "false");
    }
    json_decref(page);
    return code;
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
    code = list_pages(&transfer, &target);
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
        print_item(item);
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
        json_t *root = NULL;
        rf_target_add(target, "&after=", watch->after[0] == 0 ? NULL : watch->after);
        code = get(&watch->transfer, target, fixed, &root);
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
