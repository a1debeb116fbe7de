/* GET /admin/v1/log: returns the rows that one node has logged since a position, for `ringfort backup log`. It covers all user tables, including those
 * that were dropped since. */
#include <stdio.h>

#include "base/mem.h"
#include "format/log_page.h"
#include "server/api/admin/admin.h"
#include "server/api/log_read.h"
#include "server/http/audit_lines.h"

#define PAGE_BYTES (512u * 1024)
#define USAGE                                                                                      \
    "the parameters are member (a name), position (from an earlier response) and newer_than "      \
    "(milliseconds since 1970)"

static bool add_record(void *argument, const struct rf_wal_record *record)
{
    struct rf_log_read *self = argument;
    if (record->table >= RF_TABLE_FIRST_USER &&
        (rf_hlc_ms(record->row.version.hlc) > self->newer_than_ms ||
         rf_row_has_client_time(&record->row))) {
        rf_log_page_put(&self->ask.body, record->table, &record->row);
        self->n_records++;
    }
    return self->ask.body.size < PAGE_BYTES;
}

static void write_page(struct rf_log_read *self)
{
    struct rf_buf *body = &self->ask.body;
    struct rf_buf  position = {0};
    if (rf_log_read_records(self)) {
        rf_log_read_put_position(self, &position);
        rf_log_page_end(body,
                        &(struct rf_log_page){.position = rf_buf_slice(&position),
                                              .member = rf_db_node(self->thread->server->db),
                                              .complete_since_ms = self->read.complete_since_ms,
                                              .at_end = self->read.at_end});
        body->failed = body->failed || position.failed;
    }
    rf_buf_fini(&position);
}

/* A directory that may be an old copy could lack records without knowing it. If it is one, the node restarts with a gap in its log. */
static enum rf_rc check_own_log(const struct rf_exchange *exchange, char ret_detail[256])
{
    const struct rf_view *view = rf_shard_view(exchange->host->shard);
    if (view == NULL || view->abstains) {
        snprintf(ret_detail, 256, "%s has not confirmed yet that its data directory is up to date",
                 exchange->host->base.server->config.node.name);
        return RF_STARTING;
    }
    return rf_log_read_check(exchange->host->base.server, ret_detail);
}

void rf_api_log_rows(struct rf_exchange *exchange)
{
    struct rf_query     query;
    char                member[RF_NAME_MAX + 1] = "", detail[256] = "";
    struct rf_log_read *self = rf_api_ask_new(exchange, sizeof(*self));
    if (self == NULL) {
        return;
    }
    const char *why =
        rf_ok(rf_query_parse(&query, exchange->route->query, exchange->request->query))
            ? rf_log_read_parse(self, &query, USAGE, member)
            : USAGE;
    enum rf_rc rc =
        why != NULL ? RF_BAD_QUERY : rf_audit_table(exchange, RF_AUDIT_BACKUP, "*", detail);
    if (rc == RF_OK) {
        rc = member[0] == 0 ? check_own_log(exchange, detail)
                            : rf_log_read_relay(exchange, member, detail);
    }
    if (rc == RF_OK && member[0] == 0) {
        self->ask.type = "application/octet-stream";
        self->read.each = add_record;
        self->write_page = write_page;
        rf_log_read_answer(self);
        return;
    }
    rf_mem_free(self);
    if (rc != RF_OK) {
        rf_exchange_problem(exchange, rc, why != NULL || detail[0] == 0 ? why : detail, NULL);
    }
}
