#include "server/api/admin/indexes.h"

#include <inttypes.h>
#include <stdio.h>

#include "server/api/admin/gather.h"
#include "server/host/shard/index_states.h"

/* ---- The route ---------------------------------------------------------------------------- */

static const char *const state_names[] = {
    [RF_INDEX_IS_READY] = "ready",
    [RF_INDEX_IS_STARTING] = "building",
    [RF_INDEX_IS_BUILDING] = "building",
    [RF_INDEX_IS_STALLED] = "stalled",
    [RF_INDEX_SKIPS_TOO_MANY] = "too_many_skipped",
    [RF_INDEX_PLUGIN_IS_DISABLED] = "plugin_disabled",
    [RF_INDEX_PLUGIN_IS_MISSING] = "plugin_missing",
};

static json_t *describe(const char *node, const struct rf_server_table *table, uint32_t i,
                        const struct rf_index_report *report)
{
    const struct rf_index_config *config = &table->config.index_list[i];
    const struct rf_index_set    *set = table->policy.indexes;
    const struct rf_index_status *status = &report->status;
    char                          signature[17];
    snprintf(signature, sizeof(signature), "%016" PRIx64, set == NULL ? 0 : set->list[i].signature);
    return json_pack(
        "{ss ss ss ss ss ss sI sI sI sI sI sI sI}", "name", config->name, "node", node, "state",
        state_names[report->state], "plugin", config->policy.plugin, "scope",
        config->by_group ? "group" : "table", "signature", signature, "rows",
        (json_int_t)status->rows, "unindexed_rows", (json_int_t)status->unindexed_rows, "entries",
        (json_int_t)status->entries, "file_bytes", (json_int_t)status->file_bytes, "skipped_items",
        (json_int_t)status->skipped_items, "corrupt_files", (json_int_t)status->corrupt_files,
        "changed_files", (json_int_t)status->changed_files);
}

static int compare_field(const json_t *a, const json_t *b, const char *field)
{
    const char *left = json_string_value(json_object_get(a, field));
    const char *right = json_string_value(json_object_get(b, field));
    return strcmp(left == NULL ? "" : left, right == NULL ? "" : right);
}

/* Keeps the entries sorted by index and then by node. Returns false if out of memory. */
static bool insert(json_t *entries, json_t *entry)
{
    size_t low = 0;
    for (size_t high = json_array_size(entries); low < high;) {
        size_t        middle = (low + high) / 2;
        const json_t *other = json_array_get(entries, middle);
        int           order = compare_field(other, entry, "name");
        if ((order != 0 ? order : compare_field(other, entry, "node")) < 0) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    return json_array_insert(entries, low, entry) == 0;
}

static void merge(json_t *entries, const json_t *more)
{
    for (size_t i = 0; i < json_array_size(more); i++) {
        (void)insert(entries, json_array_get(more, i));
    }
}

void rf_api_answer_indexes(struct rf_exchange *exchange, const struct rf_server_table *table)
{
    struct rf_server       *server = exchange->host->base.server;
    struct rf_gathered_list list = {.field = "indexes", .merge = merge};
    struct rf_index_report  reports[RF_INDEXES_MAX];
    json_t                 *own = json_array();
    snprintf(list.path, sizeof(list.path), "/admin/v1/tables/%s/indexes", table->config.table);
    rf_index_states_find(server, table, reports);
    for (uint32_t i = 0; own != NULL && i < table->config.n_indexes; i++) {
        json_t *entry = describe(server->config.node.name, table, i, &reports[i]);
        if (!insert(own, entry)) {
            json_decref(own);
            own = NULL;
        }
        json_decref(entry);
    }
    rf_api_gather(exchange, &list, own);
}

/* ---- Metrics ------------------------------------------------------------------------------ */

enum { READY, ENTRIES, BYTES, UNINDEXED, SKIPPED, CORRUPT, METRICS };

static const struct {
    const char *name, *help;
} metrics[METRICS] = {
    [READY] = {"ringfort_index_ready",
               "1 when this node can answer queries on the secondary index for all its rows."},
    [ENTRIES] = {"ringfort_index_entries",
                 "Entries of the secondary index, including stale ones that await compaction."},
    [BYTES] = {"ringfort_index_bytes", "Size of the secondary index's files."},
    [UNINDEXED] = {"ringfort_index_unindexed_rows",
                   "Rows that the secondary index still has to be built from."},
    [SKIPPED] = {"ringfort_index_skipped_items",
                 "Items that are not in the secondary index, because they have too many terms or "
                 "its plugin failed on them. Every query reads them."},
    [CORRUPT] =
        {"ringfort_index_corrupt_files_total",
         "Files of the secondary index that were corrupt or missing, and had to be rebuilt."},
};

/* @param families a buffer for the lines of each metric */
static void add_samples(struct rf_buf *families, const char *table, const char *index,
                        const struct rf_index_report *report)
{
    const uint64_t values[METRICS] = {
        [READY] = report->state == RF_INDEX_IS_READY, [ENTRIES] = report->status.entries,
        [BYTES] = report->status.file_bytes,          [UNINDEXED] = report->status.unindexed_rows,
        [SKIPPED] = report->status.skipped_items,     [CORRUPT] = report->status.corrupt_files};
    for (uint32_t m = 0; m < METRICS; m++) {
        rf_buf_printf(&families[m], "%s{table=\"%s\",index=\"%s\"} %" PRIu64 "\n", metrics[m].name,
                      table, index, values[m]);
    }
}

void rf_api_put_index_metrics(struct rf_buf *body, struct rf_server *server)
{
    struct rf_buf                 families[METRICS] = {{0}};
    const struct rf_server_table *table = NULL;
    for (uint32_t at = 0; (table = rf_table_slots_next(&server->catalog.tables, &at)) != NULL;) {
        struct rf_index_report reports[RF_INDEXES_MAX];
        rf_index_states_find(server, table, reports);
        for (uint32_t i = 0; i < table->config.n_indexes; i++) {
            add_samples(families, table->config.table, table->config.index_list[i].name,
                        &reports[i]);
        }
    }
    for (uint32_t m = 0; m < METRICS; m++) {
        if (families[m].size != 0) {
            rf_api_metric_family(body, metrics[m].name, metrics[m].help);
            rf_buf_append_slice(body, rf_buf_slice(&families[m]));
        }
        rf_buf_fini(&families[m]);
    }
}
