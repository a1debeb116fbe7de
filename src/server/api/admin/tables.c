/* /admin/v1/tables: definitions that the whole cluster shares. The members agree on them (catalog/defined.h). */
#include <stdio.h>

#include "base/name.h"
#include "base/mem.h"
#include "http/json.h"
#include "server/api/admin/admin.h"
#include "server/api/admin/body.h"
#include "server/api/admin/indexes.h"
#include "server/api/admin/table_stats.h"
#include "server/api/table_lookup.h"
#include "server/catalog/audited.h"
#include "server/http/connection.h"

/* ---- Reading ------------------------------------------------------------------------------ */

static void put_index_names(struct rf_buf *body, const struct rf_table_config *config)
{
    if (config->n_indexes == 0) {
        return;
    }
    rf_json_open(body, "indexes", "[");
    for (uint32_t i = 0; i < config->n_indexes; i++) {
        rf_json_item(body, "");
        rf_json_string(body, rf_slice_str(config->index_list[i].name));
    }
    rf_json_close(body, "]");
}

static void put_table(struct rf_buf *body, const struct rf_server_table *table)
{
    const struct rf_blob *text = table->definition == NULL ? table->file : table->definition;
    rf_json_open(body, NULL, "{");
    rf_json_text(body, "name", table->config.table);
    rf_json_text(body, "source", table->is_applied ? "cluster" : "file");
    rf_json_bool(body, "own_file", table->definition == NULL);
    rf_json_u64(body, "incarnation", table->incarnation);
    if (text != NULL) {
        rf_json_name(body, "definition");
        rf_json_string(body, rf_slice(text->data, text->size));
    }
    rf_api_put_key_groups(body, &table->config.groups);
    put_index_names(body, &table->config);
    rf_json_bool(body, "file_ignored", atomic_load(&table->other_file));
    if (rf_is_restoring(&table->config.restoring)) {
        rf_json_text(body, "restoring", table->config.restoring.backup);
    }
    if (table->problem[0] != 0) {
        rf_json_text(body, "problem", table->problem);
    }
    rf_json_close(body, "}");
}

void rf_api_table_list(struct rf_exchange *exchange)
{
    struct rf_server *server = exchange->host->base.server;
    struct rf_buf     body = {0};
    rf_json_open(&body, NULL, "{");
    rf_json_open(&body, "tables", "[");
    const struct rf_server_table *table = NULL;
    for (uint32_t at = 0; (table = rf_table_slots_next(&server->catalog.tables, &at)) != NULL;) {
        put_table(&body, table);
    }
    rf_json_close(&body, "]");
    rf_json_close(&body, "}");
    rf_exchange_json(exchange, 200, &body);
}

/* The name in the path. False: no table can have it, and the exchange is answered. */
static bool take_name(struct rf_exchange *exchange, char ret_name[RF_NAME_MAX + 1])
{
    struct rf_slice name = exchange->captured[0];
    bool            fits = name.size != 0 && name.size <= RF_NAME_MAX;
    snprintf(ret_name, RF_NAME_MAX + 1, "%.*s", fits ? (int)name.size : 0, (const char *)name.data);
    if (!fits || strlen(ret_name) != name.size || !rf_name_check(ret_name)) {
        rf_exchange_problem(exchange, RF_TABLE_NOT_FOUND,
                            "table names have at most 63 letters, digits and ._-", NULL);
        return false;
    }
    return true;
}

/* The table that the path names. NULL: there is none, and the exchange is answered. */
static const struct rf_server_table *take_table(struct rf_exchange *exchange)
{
    const struct rf_server *server = exchange->host->base.server;
    char                    name[RF_NAME_MAX + 1];
    char                    detail[256];
    if (!take_name(exchange, name)) {
        return NULL;
    }
    const struct rf_server_table *table =
        rf_catalog_find(&exchange->host->base.server->catalog, name);
    if (table == NULL) {
        rf_exchange_problem(exchange, rf_api_no_table(server, name, detail), detail, NULL);
    }
    return table;
}

void rf_api_table_get(struct rf_exchange *exchange)
{
    if (exchange->conn != NULL) {
        snprintf(exchange->conn->last_table, sizeof(exchange->conn->last_table), "%.*s",
                 (int)exchange->captured[0].size, (const char *)exchange->captured[0].data);
    }
    const struct rf_server_table *table = take_table(exchange);
    struct rf_buf                 body = {0};
    if (table != NULL) {
        put_table(&body, table);
        rf_exchange_json(exchange, 200, &body);
    }
}

void rf_api_table_stats(struct rf_exchange *exchange)
{
    const struct rf_server_table *table = take_table(exchange);
    if (table != NULL) {
        rf_table_stats_answer(exchange, table);
    }
}

void rf_api_table_indexes(struct rf_exchange *exchange)
{
    const struct rf_server_table *table = take_table(exchange);
    if (table != NULL) {
        rf_api_answer_indexes(exchange, table);
    }
}

/* ---- Changes ------------------------------------------------------------------------------ */

static void change_table(struct rf_exchange *exchange, enum rf_topology_command command,
                         const char *name, struct rf_slice text)
{
    struct rf_buf members = {0};
    rf_json_text(&members, "name", name);
    rf_api_change(exchange, command, name, text, 200, &members);
}

bool rf_api_table_exists(const struct rf_exchange *exchange)
{
    char name[RF_NAME_MAX + 2]; /* a name that is cut is still too long */
    snprintf(name, sizeof(name), "%.*s", (int)exchange->captured[0].size,
             (const char *)exchange->captured[0].data);
    return rf_catalog_find(&exchange->host->base.server->catalog, name) != NULL;
}

/* Before a restore drops a table, it has the new definition checked under a trial name. Whether the copy will be audited depends on its
 * real name, which release 0.4.0 reveals only by looking that table up just before. Without such a look-up, the copy must name its
 * source in `restored_from`. If the copy would not be audited, this answers the exchange and returns true. */
static bool refuse_unaudited_trial(struct rf_exchange *exchange, struct rf_slice text)
{
    struct rf_table_config *config = RF_NEW(struct rf_table_config);
    struct rf_document      document = {0};
    struct rf_problems      problems = {0};
    char                    trial[64], why[320] = "out of memory";
    enum rf_rc              rc = config == NULL ? RF_NO_MEMORY : RF_OK;
    if (config != NULL &&
        rf_ok(rf_table_config_parse("definition", text, config, &document, &problems))) {
        const char *name = exchange->conn == NULL ? "" : exchange->conn->last_table;
        const struct rf_server_table *present =
            rf_catalog_find(&exchange->host->base.server->catalog, name);
        bool resumes = present != NULL &&
                       strcmp(present->config.restoring.source, config->restoring.source) == 0;
        rf_restoring_trial_name(&config->restoring, trial);
        if (strcmp(config->table, trial) == 0 && !resumes &&
            !rf_restoring_is_of_all(&config->restoring)) {
            snprintf(config->table, sizeof(config->table), "%s", name);
            rc = rf_audit_is_evaded(&exchange->host->audit.config, NULL, config, why) ? RF_CONFLICT
                                                                                      : RF_OK;
        }
    }
    if (rc != RF_OK) {
        rf_exchange_problem(exchange, rc, why, NULL);
    }
    rf_problems_fini(&problems);
    rf_document_free(&document);
    rf_mem_free(config);
    return rc != RF_OK;
}

static void take_definition(struct rf_exchange *exchange, bool dry_run)
{
    char name[RF_NAME_MAX + 1];
    if (!take_name(exchange, name)) {
        return;
    }
    if (exchange->body.size == 0 || exchange->body.size > RF_TABLE_TEXT_MAX) {
        rf_exchange_problem(exchange, RF_INVALID_VALUE,
                            "the body must be the table definition, as in "
                            "a table definition file, and at most 16 KiB",
                            NULL);
        return;
    }
    struct rf_buf   space = {0};
    struct rf_slice text = rf_api_body_as_yaml(exchange->body, &space);
    if (!dry_run) {
        change_table(exchange, RF_TOPOLOGY_DEFINE, name, text);
    } else if (!refuse_unaudited_trial(exchange, text)) {
        rf_api_check_definition(exchange, name, text);
    }
    rf_buf_fini(&space);
}

void rf_api_table_put(struct rf_exchange *exchange)
{
    take_definition(exchange, false);
}

void rf_api_table_check(struct rf_exchange *exchange)
{
    take_definition(exchange, true);
}

void rf_api_table_drop(struct rf_exchange *exchange)
{
    const struct rf_server_table *table = take_table(exchange);
    if (table != NULL) {
        change_table(exchange, RF_TOPOLOGY_DROP, table->config.table, rf_slice(NULL, 0));
    }
}
