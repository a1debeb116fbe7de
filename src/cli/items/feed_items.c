#define _GNU_SOURCE /* memmem */
#include "cli/items/feed_items.h"

#include <string.h>

#include "cli/command/request.h"
#include "cli/items/plain.h"
#include "cli/term/output.h"
#include "http/json.h"
#include "http/scan.h"

#define BATCH_MAX 512u
#define KNOWN_BYTES (16u * 1024 * 1024) /* of each of the two generations */
#define ENTRY_BYTES 200u                /* that a remembered key takes besides its text */

/* ---- What was printed ----------------------------------------------------------------------- */

static const json_t *find_known(const struct rf_feed_items *items, const char *key)
{
    const json_t *found = json_object_get(items->known[0], key);
    return found != NULL ? found : json_object_get(items->known[1], key);
}

static void remember(struct rf_feed_items *items, const char *key, json_t *version)
{
    if (items->known[0] == NULL || items->known_bytes > KNOWN_BYTES) {
        json_decref(items->known[1]);
        items->known[1] = items->known[0];
        items->known[0] = json_object();
        items->known_bytes = 0;
    }
    items->known_bytes += strlen(key) + ENTRY_BYTES;
    json_object_set_new(items->known[0], key, version);
}

void rf_feed_items_forget(struct rf_feed_items *items)
{
    json_decref(items->wanted);
    json_decref(items->known[0]);
    json_decref(items->known[1]);
    items->wanted = items->known[0] = items->known[1] = NULL;
}

bool rf_feed_items_want(struct rf_feed_items *items, const json_t *changes)
{
    struct rf_buf key = {0};
    bool          has_memory = true;
    items->wanted = items->wanted != NULL ? items->wanted : json_object();
    for (size_t i = 0; has_memory && i < json_array_size(changes); i++) {
        const json_t *change = json_array_get(changes, i);
        const char   *name = json_object_get(change, "key") != NULL ? "key" : "key_b64";
        const json_t *text = json_object_get(change, name);
        rf_buf_clear(&key);
        rf_json_name(&key, name);
        rf_json_string(&key, rf_slice(json_string_value(text), json_string_length(text)));
        rf_buf_append(&key, "", 1);
        has_memory = !key.failed;
        const char *logged = json_string_value(json_object_get(change, "version"));
        const char *read =
            has_memory ? json_string_value(find_known(items, (const char *)key.data)) : NULL;
        if (has_memory && (logged == NULL || read == NULL || strcmp(read, logged) < 0)) {
            has_memory =
                json_object_set_new(items->wanted, (const char *)key.data, json_true()) == 0;
        }
    }
    rf_buf_fini(&key);
    if (!has_memory) {
        rf_notice("there is not enough memory");
    }
    return has_memory;
}

/* ---- Reading -------------------------------------------------------------------------------- */

/* A row that only one replica has must be found now: its later copies may be too old to be named again. */
static uint32_t make_batch(const struct rf_feed_items *items, struct rf_buf *body)
{
    const char *key = NULL;
    json_t     *asks_all = NULL;
    uint32_t    n = 0;
    rf_json_open(body, NULL, "{");
    rf_json_text(body, "table", items->table);
    rf_json_open(body, "operations", "[");
    json_object_foreach (items->wanted, key, asks_all) {
        rf_json_open(body, NULL, "{");
        rf_json_text(body, "op", "get");
        rf_json_item(body, key);
        if (json_is_true(asks_all)) {
            rf_json_u64(body, "r", (uint64_t)items->n_replicas);
        } else {
            rf_json_text(body, "consistency", "strong");
        }
        rf_json_close(body, "}");
        if (++n == BATCH_MAX >> items->batch_halvings) {
            break;
        }
    }
    rf_json_close(body, "]");
    rf_json_close(body, "}");
    return n;
}

static void print_item(struct rf_feed_items *items, const char *key, struct rf_slice item,
                       struct rf_slice version)
{
    static const char context[] = ",\"context\":"; /* the last member; an export has none */
    const uint8_t    *cut = memmem(item.data, item.size, context, sizeof(context) - 1);
    struct rf_buf     line = {0};
    rf_buf_append(&line, item.data, cut == NULL ? item.size - 1 : (size_t)(cut - item.data));
    rf_buf_append_str(&line, "}");
    rf_plain_print(line.failed ? item : rf_buf_slice(&line), items->readable);
    rf_buf_fini(&line);
    remember(items, key,
             version.size < 2 ? json_string("")
                              : json_stringn((const char *)version.data + 1, version.size - 2));
}

enum outcome { PRINTED, AGAIN, LATER, TOO_LARGE, REFUSED };

static enum outcome take_result(struct rf_feed_items *items, const char *key,
                                struct rf_slice result)
{
    static const char *const outer[] = {"status", "body"};
    static const char *const inner[] = {"version", "code", "retryable", "detail"};
    struct rf_slice          one[2] = {0};
    struct rf_slice          body[4] = {0};
    if (!rf_scan_members(result, outer, 2, one) || !rf_scan_members(one[1], inner, 4, body)) {
        rf_err_set(&items->transfer->client.error, RF_IO_ERROR,
                   "the answer is not that of a batch");
        return REFUSED;
    }
    if (body[1].size == 0) {
        print_item(items, key, one[1], body[0]);
        return PRINTED;
    }
    if (rf_slice_is(body[1], "\"RF-ITEM-NOT-FOUND\"")) {
        if (!json_is_null(find_known(items, key))) {
            printf("{%s,\"deleted\":true}\n", key);
            remember(items, key, json_null());
        }
        return PRINTED;
    }
    rf_err_set(&items->transfer->client.error, RF_IO_ERROR, "cannot read {%.100s}: %.*s", key,
               (int)body[3].size, (const char *)body[3].data);
    if (rf_slice_is(one[0], "413")) {
        return TOO_LARGE;
    }
    if (json_is_true(json_object_get(items->wanted, key)) && !rf_slice_is(one[0], "429")) {
        json_object_set_new(items->wanted, key, json_false());
        return AGAIN;
    }
    return rf_slice_is(body[2], "true") ? LATER : REFUSED;
}

/* The results are those of the first keys that are wanted. Returns the worst outcome. */
static enum outcome take_results(struct rf_feed_items *items)
{
    static const char *const names[] = {"results"};
    struct rf_slice          list = {0};
    struct rf_slice          result;
    enum outcome             worst = PRINTED;
    void                    *at = json_object_iter(items->wanted);
    (void)rf_scan_members(rf_buf_slice(&items->transfer->client.result.body), names, 1, &list);
    if (list.size < 3) {
        return LATER;
    }
    for (struct rf_scan results = rf_scan_of(list);
         at != NULL && worst != REFUSED && rf_scan_element(&results, &result);) {
        const char *key = json_object_iter_key(at);
        at = json_object_iter_next(items->wanted, at);
        enum outcome outcome = take_result(items, key, result);
        if (outcome == PRINTED) {
            json_object_del(items->wanted, key);
            items->transfer->items++;
        }
        worst = outcome > worst ? outcome : worst;
    }
    return worst;
}

static int print_batch(struct rf_feed_items *items, struct rf_retries *retries)
{
    struct rf_node_client *client = &items->transfer->client;
    struct rf_buf          body = {0};
    uint32_t               n = make_batch(items, &body);
    int code = rf_transfer_send(items->transfer, "POST", "/api/v1/batch", rf_buf_slice(&body));
    rf_buf_fini(&body);
    if (code != RF_EXIT_OK) {
        return code;
    }
    if (client->result.status != 200 && (client->result.status != 413 || n == 1)) {
        return rf_cli_problem(items->transfer->cli, &client->result);
    }
    enum outcome outcome = client->result.status == 413 ? TOO_LARGE : take_results(items);
    fflush(stdout);
    if (outcome == REFUSED || (outcome == TOO_LARGE && n == 1)) {
        rf_notice("%s", client->error.text);
        return RF_EXIT_FAILED;
    }
    if (outcome == TOO_LARGE) {
        items->batch_halvings++;
    } else if (outcome == LATER) {
        return rf_node_client_pause(client, retries, false) ? RF_EXIT_OK : RF_EXIT_FAILED;
    }
    *retries = (struct rf_retries){0};
    return RF_EXIT_OK;
}

int rf_feed_items_print(struct rf_feed_items *items)
{
    struct rf_retries retries = {0};
    int               code = RF_EXIT_OK;
    items->batch_halvings = 0;
    while (code == RF_EXIT_OK && json_object_size(items->wanted) != 0) {
        code = ferror(stdout) != 0 ? RF_EXIT_FAILED : print_batch(items, &retries);
    }
    return code;
}
