#include "cli/import/target.h"

#include "cli/command/request.h"

int rf_import_target_learn(struct rf_import_target *target, struct rf_transfer *transfer,
                           const char *table)
{
    if (table[0] != 0 && strcmp(target->table, table) == 0) {
        return RF_EXIT_OK;
    }
    int code = rf_transfer_ask_ring(transfer, table);
    if (code != RF_EXIT_OK) {
        return code;
    }
    json_t *ring = rf_cli_parse(&transfer->client.result);
    json_t *groups = json_object_get(ring, "key_groups");
    json_t *delimiter = json_object_get(groups, "delimiter");
    bool    is_crdt = rf_cli_is(ring, "conflict_plugin", "conflict-crdt");
    *target = (struct rf_import_target){
        .is_known = transfer->client.result.status == 200,
        .is_crdt = is_crdt,
        .has_counters = rf_cli_is_true(ring, "has_counters"),
        .combines = is_crdt || rf_cli_is(ring, "conflict_plugin", "conflict-siblings") ||
                    rf_cli_is(ring, "conflict_plugin", "conflict-json-merge"),
        .group_parts = (size_t)rf_cli_integer(groups, "parts"),
        .delimiter = "/",
        .delimiter_size = 1};
    snprintf(target->table, sizeof(target->table), "%s", table);
    snprintf(target->source, sizeof(target->source), "%s", rf_cli_text_or_empty(ring, "source"));
    size_t size = json_string_length(delimiter);
    if (size != 0 && size <= sizeof(target->delimiter)) {
        memcpy(target->delimiter, json_string_value(delimiter), size);
        target->delimiter_size = size;
    }
    json_decref(ring);
    return RF_EXIT_OK;
}

int rf_import_target_require(struct rf_import_target *target, struct rf_transfer *transfer,
                             const char *table)
{
    if (!target->is_known) {
        target->table[0] = 0;
    }
    int code = rf_import_target_learn(target, transfer, table);
    if (code == RF_EXIT_OK && !target->is_known) {
        (void)rf_cli_problem(transfer->cli, &transfer->client.result);
        return RF_EXIT_FAILED; /* the same exit code as when the items are rejected */
    }
    return code;
}

bool rf_import_target_has_items(const struct rf_import_target *target, struct rf_transfer *transfer)
{
    struct rf_buf path = {0};
    rf_target_add(&path, "/api/v1/tables/", target->table);
    rf_buf_printf(&path, "/items?limit=1");
    bool    is_answered = !path.failed && rf_transfer_send(transfer, "GET", (const char *)path.data,
                                                           rf_slice(NULL, 0)) == RF_EXIT_OK;
    json_t *page = is_answered ? rf_cli_parse(&transfer->client.result) : NULL;
    bool    has_items = json_array_size(json_object_get(page, "items")) != 0;
    json_decref(page);
    rf_buf_fini(&path);
    return has_items;
}
