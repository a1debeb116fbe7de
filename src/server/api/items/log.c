/* GET /api/v1/tables/{table}/log: returns the keys of a table that one node has written since a position in its change log. server/api/feed builds
 * the change feed from these pages. The log files are read in libuv's thread pool. */
#include "base/mem.h"
#include "http/json.h"
#include "io/clock.h"
#include "server/api/items/explain_json.h"
#include "server/api/items/items.h"
#include "server/api/log_read.h"
#include "server/api/pager.h"
#include "server/api/table_lookup.h"
#include "server/http/audit_lines.h"
#include "server/http/relay.h"

#define USAGE                                                                                        \
    "the parameters are member (a name), position (from an earlier response, or `end`), newer_than " \
    "(milliseconds since 1970) and prefix"

struct key_read {
    struct rf_log_read     base;
    struct rf_relay_caller caller; /* set by rf_api_log_read */
    struct rf_role         role;
    struct rf_list_key     prefix;
    uint64_t               table;
    /* The longest time between a write's version timestamp and its arrival at this node. */
    uint64_t lateness_ms;
    uint64_t lost_ms;
    bool     keeps_siblings;
};

/* ---- In libuv's thread pool ----------------------------------------------------------------- */

/* Returns true if any read that returns the row's version or a higher one includes this row. That does not hold for a sibling set,
 * which may gain an older sibling, or for a client timestamp, which other values may share. It does not hold for a delete either,
 * because a read that finds no item returns no version. */
static bool has_order(const struct key_read *self, const struct rf_row *row)
{
    return !self->keeps_siblings && row->flags == 0 && row->version.writer != 0;
}

/* Returns true if log records older than the consumer's horizon may be skipped as duplicates written by repair. They may not if a
 * data loss or a restore may have brought old rows back since the consumer's last read, because those rows are real changes. The
 * consumer's horizon is at most the one that this node returned, so it gives a lower bound for the time of that read. */
static bool may_skip_copies(const struct key_read *self)
{
    uint64_t until_ms = atomic_load(&self->base.thread->server->old_rows_until_ms);
    return until_ms <= self->base.newer_than_ms ||
           (until_ms != UINT64_MAX && until_ms - self->base.newer_than_ms < self->lateness_ms);
}

static bool add_record(void *argument, const struct rf_wal_record *record)
{
    struct key_read     *self = argument;
    struct rf_buf       *body = &self->base.ask.body;
    const struct rf_row *row = &record->row;
    char                 version[RF_VERSION_TEXT];
    if (record->table != self->table ||
        (rf_hlc_ms(row->version.hlc) <= self->base.newer_than_ms && may_skip_copies(self)) ||
        !rf_slice_starts_with(row->key, rf_list_key(&self->prefix)) ||
        !rf_role_has_key(&self->role, row->key)) {
        return true;
    }
    rf_json_open(body, NULL, "{");
    self->base.n_records++;
    rf_json_key(body, row->key);
    if (has_order(self, row)) {
        rf_version_text(version, &row->version);
        rf_json_text(body, "version", version);
    }
    rf_json_close(body, "}");
    return body->size < RF_LOG_PAGE_BYTES;
}

static void write_page(struct rf_log_read *base)
{
    const struct key_read  *self = (struct key_read *)base;
    struct rf_buf          *body = &base->ask.body;
    const struct rf_server *server = base->thread->server;
    uint64_t                now_ms = rf_clock_now().wall_ms;
    rf_json_open(body, NULL, "{");
    rf_json_open(body, "changes", "[");
    if (!rf_log_read_records(base)) {
        return;
    }
    rf_json_close(body, "]");
    rf_json_name(body, "position");
    rf_buf_append_str(body, "\"");
    rf_log_read_put_position(base, body);
    rf_buf_append_str(body, "\"");
    rf_json_bool(body, "at_end", self->base.read.at_end);
    rf_json_bool(body, "gap", self->base.read.gap);
    rf_json_u64(body, "time", now_ms);
    /* The horizon is the time before which the consumer treats log records as old rows copied by repair. Return one only if this node's clock is known
     * to be right, because a clock that is ahead would make the consumer skip new writes. */
    bool is_known = atomic_load(&server->clock) == RF_CLOCK_RIGHT && now_ms > self->lateness_ms;
    rf_json_u64(body, "horizon", is_known ? now_ms - self->lateness_ms : 0);
    if (self->lost_ms != 0) {
        rf_json_u64(body, "lost_at", self->lost_ms);
    }
    rf_json_hex(body, "member_id", rf_db_node(server->db));
    rf_json_hex(body, "table_id", self->table);
    rf_json_close(body, "}");
}

/* ---- On the thread of the request ----------------------------------------------------------- */

static void set_table(struct key_read *self, const struct rf_server *server,
                      const struct rf_table *table)
{
    self->base.read.each = add_record;
    self->base.write_page = write_page;
    self->table = table->id;
    uint64_t given_up_ms = table->is_volatile ? atomic_load(&server->rows_given_up_ms) : 0;
    uint64_t accepted_ms = atomic_load(&server->loss_accepted_ms);
    self->lost_ms = given_up_ms > accepted_ms ? given_up_ms : accepted_ms;
    self->keeps_siblings = table->keeps_siblings;
    /* A write from another region is readable here only after it has arrived, and a network partition can delay that without limit. */
    bool is_apart = rf_regions_are_apart(&table->side[0].regions) ||
                    rf_regions_are_apart(&table->side[1].regions);
    self->lateness_ms =
        table->restoring || is_apart || table->tombstone_grace_ms == 0
            ? UINT64_MAX
            : table->tombstone_grace_ms + (uint64_t)server->config.clock.max_ahead_ms;
}

static void on_own_read(struct rf_log_read *base)
{
    struct key_read *self = (struct key_read *)base;
    struct rf_buf   *body = &self->base.ask.body;
    if (self->caller.on_answer != NULL) {
        self->caller.on_answer(self->caller.user, rf_db_node(self->base.thread->server->db),
                               body->failed ? rf_slice(NULL, 0) : rf_buf_slice(body));
    }
    rf_buf_fini(body);
    rf_mem_free(self);
}

struct rf_log_read *rf_api_log_read(struct rf_shard_host *host, const struct rf_log_query *query,
                                    struct rf_relay_caller caller)
{
    struct key_read *self = RF_NEW(struct key_read);
    if (self == NULL) {
        return NULL;
    }
    self->caller = caller;
    self->role = *query->role;
    self->prefix = *query->prefix;
    self->base.read.position = *query->position;
    self->base.newer_than_ms = query->newer_than_ms;
    set_table(self, host->base.server, query->table);
    if (!rf_log_read_queue(&self->base, &host->base, on_own_read)) {
        rf_mem_free(self);
        return NULL;
    }
    return &self->base;
}

void rf_api_log_forget(struct rf_log_read *read)
{
    if (read != NULL) {
        ((struct key_read *)read)->caller = (struct rf_relay_caller){0};
    }
}

/* Looks up the table. Returns RF_OK, or an error code with the detail in `item`. */
static enum rf_rc take_table(struct rf_exchange *exchange, struct rf_item_request *item,
                             struct key_read *self)
{
    const struct rf_server *server = exchange->host->base.server;
    const struct rf_table  *table = rf_api_table(exchange->host, item);
    if (table == NULL) {
        return item->rc;
    }
    self->role = *exchange->role;
    set_table(self, server, table);
    /* No rate limit applies here: an idle consumer must not use up the table's limit. */
    return rf_log_read_check(server, item->detail);
}

void rf_api_log(struct rf_exchange *exchange)
{
    struct rf_item_request item = {.kind = RF_CLIENT_GET};
    char                   member[RF_NAME_MAX + 1] = "";
    struct rf_query        query;
    struct key_read       *self = rf_api_ask_new(exchange, sizeof(*self));
    if (self == NULL) {
        return;
    }
    const char *why =
        rf_ok(rf_query_parse(&query, exchange->route->query, exchange->request->query)) &&
                rf_list_key_set(&self->prefix, rf_query_text(&query, "prefix"))
            ? rf_log_read_parse(&self->base, &query, USAGE, member)
            : USAGE;
    rf_item_take(&item, RF_FIELD_TABLE, exchange->captured[0]);
    enum rf_rc rc = why != NULL             ? RF_BAD_QUERY
                    : item.errors.size != 0 ? RF_TABLE_NOT_FOUND
                                            : rf_audit_access(exchange, RF_AUDIT_LOG, item.table,
                                                              rf_slice(NULL, 0), NULL, item.detail);
    rf_audit_field(exchange, "prefix", rf_list_key(&self->prefix));
    bool is_own = member[0] == 0;
    if (rc == RF_OK) {
        rc = is_own ? take_table(exchange, &item, self)
                    : rf_log_read_relay(exchange, member, item.detail);
    }
    if (rc == RF_OK && is_own) {
        rf_log_read_answer(&self->base);
    } else {
        rf_mem_free(self);
    }
    if (rc != RF_OK) {
        rf_exchange_problem(exchange, rc, why != NULL || item.detail[0] == 0 ? why : item.detail,
                            NULL);
    }
    rf_item_fini(&item);
}
