/* The commands ls and watch. */
#include <limits.h>
#include <stdlib.h>
#include <string.h>

#include "cli/items/key_range.h"
#include "cli/items/transfer.h"
#include "cli/term/output.h"
#include "http/base64.h"

#define PAGE_MAX 1000L
#define WAIT "25s" /* less than a transfer waits for an answer */

/* ---- Items as text ------------------------------------------------------------------------ */

/* An item takes one line, whatever its bytes. Standard output escapes the other control characters. */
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

/* The key, and behind a tab each of the values. */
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

/* Sends a GET, and takes the bytes from `from` on off the target again. Returns the exit code; with RF_EXIT_OK *ret_root is the body, or NULL
 * if there is none. */
static int get(struct rf_transfer *transfer, struct rf_buf *target, size_t from, json_t **ret_root)
{
    rf_buf_append(target, "", 1);
    int code = target->failed ? RF_EXIT_FAILED
                              : rf_transfer_send(transfer, "GET", (const char *)target->data,
                                                 rf_slice(NULL, 0));
    target->size = from;
    if (code == RF_EXIT_OK) {
        *ret_root = rf_cli_parse(&transfer->client.result);
    }
    return code;
}

/* ---- ls ----------------------------------------------------------------------------------- */

/* With -o json all pages become one object, which is written as they come. */
static void print_page(struct rf_transfer *transfer, const json_t *page, bool json)
{
    const json_t *items = json_object_get(page, "items");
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
    long           left = cli->limit == 0 ? LONG_MAX : cli->limit;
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
        if (cli->json) { /* from here on an error must not print an object of its own */
            fputs("{\"items\":[", stdout);
            cli->json = false;
        }
        print_page(transfer, page, json);
        left -= (long)json_array_size(json_object_get(page, "items"));
        cursor = json_string_value(json_object_get(page, "cursor"));
    } while (cursor != NULL && left > 0 && ferror(stdout) == 0);
    if (json && !cli->json) {
        printf("],\"complete\":%s}\n", code == RF_EXIT_OK && cursor == NULL ? "true" : "false");
    }
    json_decref(page);
    return code;
}

int rf_cmd_ls(struct rf_cli *cli)
{
    struct rf_transfer transfer;
    struct rf_buf      target = {0};
    int code = rf_key_range_check(cli) ? rf_transfer_init(&transfer, cli, true) : RF_EXIT_USAGE;
    if (code != RF_EXIT_OK) {
        return code;
    }
    rf_transfer_set_interactive(&transfer);
    rf_key_range_target(cli, &target);
    code = list_pages(&transfer, &target);
    rf_transfer_fini(&transfer);
    rf_buf_fini(&target);
    return code;
}

/* ---- watch -------------------------------------------------------------------------------- */

struct watch {
    struct rf_transfer transfer;
    json_t            *known; /* the items of the last answer, by the JSON text of their keys */
    char               after[128];
};

static bool is_done(const struct watch *watch)
{
    long limit = watch->transfer.cli->limit;
    return (limit != 0 && watch->transfer.items >= (uint64_t)limit) || rf_is_interrupted() ||
           ferror(stdout) != 0;
}

/* An object with the member `key` or `key_b64` of the item. */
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

/* Prints how a list of items differs from the one before. */
static void print_changes(struct watch *watch, const json_t *items)
{
    json_t     *now = json_object();
    json_t     *item = NULL;
    const char *name = NULL;
    for (size_t i = 0; i < json_array_size(items); i++) {
        item = json_array_get(items, i);
        json_t *key = key_of(item);
        char   *text = json_dumps(key, JSON_COMPACT);
        json_object_del(item, "context"); /* it differs from answer to answer */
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

/* Returns the exit code. */
static int take_answer(struct watch *watch, json_t *root)
{
    const struct rf_cli         *cli = watch->transfer.cli;
    const struct rf_http_result *result = &watch->transfer.client.result;
    bool                         absent =
        result->status == 404 && strcmp(rf_cli_text(root, "code"), "RF-ITEM-NOT-FOUND") == 0;
    if (result->status == 304) {
        return RF_EXIT_OK;
    }
    if (result->status != 200 && result->status != 300 && !absent) {
        return rf_cli_problem(cli, result);
    }
    if (rf_key_range_given(cli)) {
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
        /* Once it has begun, a watch outlasts an outage of any length. */
        watch->transfer.client.policy.rounds = RF_ENDLESS;
    }
    return rf_is_interrupted() ? RF_EXIT_OK : code;
}

int rf_cmd_watch(struct rf_cli *cli)
{
    struct watch  watch = {0};
    struct rf_buf target = {0};
    if (cli->n_words + (cli->key_file != NULL) + rf_key_range_given(cli) != 1 ||
        cli->n_prefixes > 1) {
        rf_notice(
            "watch takes either a KEY or one --prefix; --start, --end and --reverse are not for a KEY");
        return RF_EXIT_USAGE;
    }
    cli->values = cli->prints_lines = true;
    if (rf_key_range_given(cli)) {
        rf_key_range_target(cli, &target);
    } else {
        rf_buf_append_str(&target, "/api/v1/item?");
        if (!rf_cli_add_key(cli, &target)) {
            rf_buf_fini(&target);
            return RF_EXIT_FAILED;
        }
        rf_target_add(&target, "&table=", cli->table);
    }
    rf_buf_append_str(&target, "&wait=" WAIT);
    int code = rf_transfer_init(&watch.transfer, cli, true);
    if (code == RF_EXIT_OK) {
        rf_transfer_set_interactive(&watch.transfer);
        code = follow(&watch, &target);
        rf_transfer_fini(&watch.transfer);
    }
    json_decref(watch.known);
    rf_buf_fini(&target);
    return code;
}
