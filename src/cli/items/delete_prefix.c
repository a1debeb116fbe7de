#include "cli/items/delete_prefix.h"

#include <stdlib.h>
#include <unistd.h>

#include "cli/command/request.h"
#include "cli/term/output.h"
#include "http/base64.h"

#define BATCH_OPS 1000u /* the node's limit for one batch, and for one page of a listing */

struct deletion {
    struct rf_transfer *transfer;
    rf_keeps_fn        *keeps; /* decides which keys to spare; NULL: delete all */
    void               *context;
    uint64_t            n_deleted;
    const char         *table;
    long                w;
    size_t at_once; /* operations per batch; reduced if a node rejects a batch as too large */
};

/* Builds the body of a batch that deletes the first n items. The caller frees it. Returns NULL if memory runs out. */
static char *make_batch(const struct deletion *deletion, json_t *items, size_t n)
{
    json_t *operations = json_array();
    for (size_t i = 0; i < n; i++) {
        json_t *item = json_array_get(items, i);
        json_array_append_new(operations,
                              json_pack("{ss,sO*,sO*,so*}", "op", "delete", "key",
                                        json_object_get(item, "key"), "key_b64",
                                        json_object_get(item, "key_b64"), "w",
                                        deletion->w == 0 ? NULL : json_integer(deletion->w)));
    }
    bool    is_whole = json_array_size(operations) == n;
    json_t *batch = json_pack("{ss,so}", "table", deletion->table, "operations", operations);
    char   *text = is_whole ? json_dumps(batch, JSON_COMPACT) : NULL;
    json_decref(batch);
    return text;
}

/* Removes the deleted items from the list, and backs off if the others may be retried. Returns the exit code. */
static int take_results(struct deletion *deletion, json_t *items, size_t n,
                        struct rf_retries *retries)
{
    struct rf_transfer *transfer = deletion->transfer;
    json_t             *answer = rf_cli_parse(&transfer->client.result);
    json_t             *results = json_object_get(answer, "results"), *problem = NULL;
    bool                is_limited = true, is_final = json_array_size(results) != n;
    for (size_t i = json_array_size(results) == n ? n : 0; i-- > 0;) {
        json_t *result = json_array_get(results, i);
        if (rf_cli_integer(result, "status") == 200) {
            json_array_remove(items, i);
            deletion->n_deleted++;
            *retries = (struct rf_retries){0};
        } else if (!is_final) {
            problem = json_object_get(result, "body");
            is_final = !rf_cli_is_true(problem, "retryable");
            is_limited = is_limited && rf_cli_integer(result, "status") == 429;
        }
    }
    bool fails = is_final ||
                 (problem != NULL && !rf_node_client_pause(&transfer->client, retries, is_limited));
    if (fails && problem == NULL) {
        rf_notice("the response is not a batch response");
    } else if (fails && !rf_is_interrupted()) {
        rf_notice("%s (%s)", rf_cli_text(problem, "detail"), rf_cli_text(problem, "code"));
    }
    json_decref(answer);
    return fails ? RF_EXIT_FAILED : RF_EXIT_OK;
}

/* Removes from the list the items that `keeps` wants to keep. On failure, prints a message and returns false. */
static bool spare_items(const struct deletion *deletion, json_t *items)
{
    struct rf_buf bytes = {0};
    bool          good = true;
    for (size_t i = json_array_size(items); good && i-- > 0;) {
        json_t *item = json_array_get(items, i), *key = json_object_get(item, "key");
        rf_buf_set(&bytes, rf_slice(json_string_value(key), json_string_length(key)));
        good = key != NULL ? !bytes.failed
                           : rf_base64_append(rf_slice_str(rf_cli_text(item, "key_b64")), &bytes);
        if (!good) {
            rf_notice("a key of the listing cannot be read");
        } else if (deletion->keeps(deletion->context, rf_buf_slice(&bytes))) {
            json_array_remove(items, i);
        }
    }
    rf_buf_fini(&bytes);
    return good;
}

static int delete_items(struct deletion *deletion, json_t *items)
{
    struct rf_transfer *transfer = deletion->transfer;
    struct rf_retries   retries = {0};
    int                 code =
        deletion->keeps == NULL || spare_items(deletion, items) ? RF_EXIT_OK : RF_EXIT_FAILED;
    while (code == RF_EXIT_OK && json_array_size(items) != 0) {
        size_t n =
            json_array_size(items) < deletion->at_once ? json_array_size(items) : deletion->at_once;
        char *batch = make_batch(deletion, items, n);
        code = batch == NULL
                   ? RF_EXIT_FAILED
                   : rf_transfer_send(transfer, "POST", "/api/v1/batch", rf_slice_str(batch));
        free(batch);
        if (code == RF_EXIT_OK && transfer->client.result.status == 413 && n > 1) {
            deletion->at_once = n / 2;
        } else if (code == RF_EXIT_OK) {
            code = transfer->client.result.status == 200
                       ? take_results(deletion, items, n, &retries)
                       : rf_cli_problem(transfer->cli, &transfer->client.result);
        }
        char count[48];
        snprintf(count, sizeof(count), "%llu items deleted",
                 (unsigned long long)deletion->n_deleted);
        (void)rf_output_status(count);
    }
    return code;
}

static int delete_pages(struct deletion *deletion, const char *prefix)
{
    struct rf_transfer *transfer = deletion->transfer;
    struct rf_buf       target = {0};
    json_t             *page = NULL;
    int                 code = RF_EXIT_OK;
    do {
        rf_buf_clear(&target);
        rf_target_add(&target, "/api/v1/tables/", deletion->table);
        rf_buf_append_str(&target, "/items?limit=1000");
        rf_target_add(&target, "&prefix=", prefix[0] == 0 ? NULL : prefix);
        rf_target_add(&target, "&cursor=", json_string_value(json_object_get(page, "cursor")));
        rf_buf_append(&target, "", 1);
        json_decref(page);
        page = NULL;
        code = target.failed ? RF_EXIT_FAILED
                             : rf_transfer_send(transfer, "GET", (const char *)target.data,
                                                rf_slice(NULL, 0));
        if (code == RF_EXIT_OK && transfer->client.result.status != 200) {
            code = rf_cli_problem(transfer->cli, &transfer->client.result);
        }
        if (code == RF_EXIT_OK) {
            page = rf_transfer_parse_page(transfer);
            code = page == NULL ? RF_EXIT_FAILED
                                : delete_items(deletion, json_object_get(page, "items"));
        }
    } while (code == RF_EXIT_OK && json_object_get(page, "cursor") != NULL);
    json_decref(page);
    rf_buf_fini(&target);
    return code;
}

int rf_cli_sift(struct rf_transfer *transfer, const char *table, const char *prefix,
                rf_keeps_fn *keeps, void *context, uint64_t *n_deleted)
{
    struct deletion deletion = {transfer, keeps, context, .table = table, .at_once = BATCH_OPS};
    int             code = delete_pages(&deletion, prefix);
    *n_deleted += deletion.n_deleted;
    return code;
}

int rf_cli_delete_prefix(struct rf_cli *cli, const char *table, const char *prefix, long w)
{
    struct rf_transfer transfer;
    struct deletion    deletion = {.transfer = &transfer,
                                   .table = table == NULL ? "default" : table,
                                   .w = w,
                                   .at_once = BATCH_OPS};
    /* Rejected even with --yes, because an unset variable in a script gives an empty prefix. */
    if (prefix[0] == 0) {
        rf_notice("an empty prefix would delete all items; for that, use `ringfort table drop`");
        return RF_EXIT_USAGE;
    }
    if (!cli->yes && !isatty(STDIN_FILENO)) {
        rf_notice(
            "there is no terminal to confirm on, so del --prefix needs --yes; `ringfort ls --count` with the "
            "same prefix shows how many items it has");
        return RF_EXIT_USAGE;
    }
    cli->confirm = true;
    if (!rf_cli_confirm(cli, "Delete all items of the table %s whose keys begin with '%.200s'",
                        deletion.table, prefix)) {
        return RF_EXIT_FAILED;
    }
    int code = rf_transfer_init(&transfer, cli, true);
    if (code != RF_EXIT_OK) {
        return code;
    }
    /* Suppress the transfer's own summary line, because the count below replaces it. */
    transfer.interactive = true;
    code = delete_pages(&deletion, prefix);
    rf_transfer_fini(&transfer);
    unsigned long long n = deletion.n_deleted;
    if (code == RF_EXIT_OK) {
        printf(cli->json ? "{\"deleted\":%llu}\n"
               : n == 1  ? "deleted %llu item\n"
                         : "deleted %llu items\n",
               n);
    } else if (n != 0) {
        rf_notice("%llu items were deleted; the same command deletes the rest", n);
    }
    return code;
}
