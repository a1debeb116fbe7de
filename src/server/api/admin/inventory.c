/* GET /admin/v1/inventory: the metadata that a backup stores in addition to the rows, and what a restore must know about its target cluster. */
#include "http/json.h"
#include "server/api/admin/admin.h"
#include "server/api/admin/regions.h"
#include "server/api/admin/verdict.h"
#include "server/catalog/tables.h"

static void put_unfilled(struct rf_buf *body, const struct rf_ring *ring,
                         const struct rf_table *table)
{
    uint32_t n = 0;
    rf_json_open(body, "unfilled", "[");
    for (uint32_t m = 0; table != NULL && table->unfilled != NULL && m < ring->n_members; m++) {
        if (rf_table_is_unfilled(table, ring->members[m].node) &&
            ring->members[m].state != RF_MEMBER_LEFT) {
            rf_buf_append_str(body, n++ == 0 ? "" : ",");
            rf_json_string(body, rf_slice_str(ring->members[m].name));
        }
    }
    rf_json_close(body, "]");
}

/* Says which reads of the table fail because of its plugins, if any do. @param unusable struct rf_unusable */
static void put_unreadable(struct rf_buf *body, const struct rf_buf *unusable, uint64_t table)
{
    const struct rf_unusable *list = (const void *)unusable->data;
    for (size_t i = 0; i < unusable->size / sizeof(*list); i++) {
        const double *lost = list[i].availability.lost;
        if (list[i].table == table && lost[RF_OUTAGE_READ] + lost[RF_OUTAGE_STRONG] > 0) {
            rf_json_text(body, "unreadable", lost[RF_OUTAGE_READ] > 0 ? "any" : "quorum");
        }
    }
}

/* While a table's replication changes, a write may have been acknowledged by the quorum of either side. */
static void put_quorum(struct rf_buf *body, const struct rf_table *table)
{
    uint8_t before = table->side[0].write_quorum, after = table->side[1].write_quorum;
    rf_json_u64(body, "write_quorum", after != 0 && after < before ? after : before);
    rf_json_bool(body, "local", rf_table_is_local(table));
}

static void put_tables(struct rf_buf *body, struct rf_shard_host *host)
{
    const struct rf_catalog      *catalog = &host->base.server->catalog;
    const struct rf_view         *view = rf_shard_view(host->shard);
    const struct rf_server_table *table = NULL;
    struct rf_buf                 unusable = {0};
    body->failed = !rf_verdict_find_unusable(host, &unusable) || body->failed;
    rf_json_open(body, "tables", "[");
    for (uint32_t at = 0; (table = rf_table_slots_next(&catalog->tables, &at)) != NULL;) {
        const struct rf_blob *text = table->definition == NULL ? table->file : table->definition;
        rf_json_open(body, NULL, "{");
        rf_json_text(body, "name", table->config.table);
        rf_json_hex(body, "id", table->policy.id);
        rf_json_u64(body, "copies", (uint64_t)table->config.n);
        const struct rf_table *placed = rf_view_table_by_id(view, table->policy.id);
        if (placed != NULL && placed->side[0].n_serving != 0) {
            rf_json_u64(body, "serving", placed->side[0].n_serving);
        }
        if (placed != NULL) {
            put_quorum(body, placed);
        }
        if (placed != NULL && placed->created_ms != 0) {
            rf_json_u64(body, "created_ms", placed->created_ms);
        }
        rf_json_bool(body, "restoring", rf_is_restoring(&table->config.restoring));
        put_unfilled(body, view->ring, placed);
        put_unreadable(body, &unusable, table->policy.id);
        rf_json_name(body, "definition");
        rf_json_string(body, text == NULL ? rf_slice_str("") : rf_slice(text->data, text->size));
        rf_json_close(body, "}");
    }
    rf_json_close(body, "]");
    rf_buf_fini(&unusable);
}

static void put_owners(struct rf_buf *body, const struct rf_shard *shard)
{
    const struct rf_ring *ring = rf_shard_view(shard)->ring;
    rf_json_open(body, "owners", "[");
    for (uint32_t m = 0; m < ring->n_members; m++) {
        const struct rf_member *member = &ring->members[m];
        if (member->state != RF_MEMBER_JOINING && member->state != RF_MEMBER_LEFT) {
            rf_json_open(body, NULL, "{");
            rf_json_text(body, "name", member->name);
            rf_json_hex(body, "id", member->node);
            rf_api_put_place(body, member->rack);
            rf_json_bool(body, "in_first_region", ring->regions[m] == ring->first_region);
            rf_json_bool(body, "alive", rf_shard_alive(shard, (uint16_t)m));
            rf_json_close(body, "}");
        }
    }
    rf_json_close(body, "]");
}

/* The longest time between a write's version and its acknowledgement. A retry keeps the version of the first attempt, and two clocks may be wrong. */
static uint64_t margin_ms(const struct rf_node_config *config)
{
    return rf_idempotency_window_ms(config) + 2 * (uint64_t)config->limits.request_timeout_ms +
           2 * rf_hlc_lead_max_ms((uint64_t)config->clock.max_ahead_ms);
}

void rf_api_inventory(struct rf_exchange *exchange)
{
    struct rf_shard_host *host = exchange->host;
    struct rf_server     *server = host->base.server;
    struct rf_buf         body = {0};
    uint64_t   time_ms = rf_shard_agreed_time(host->shard, rf_loop_now(&host->base.loop)).wall_ms;
    enum rf_rc rc = atomic_load(&server->left) || atomic_load(&server->second_cluster)
                        ? RF_NODE_LEFT
                    : rf_shard_view(host->shard) == NULL ? RF_STARTING
                    : time_ms == 0                       ? RF_CLOCK_OFFSET
                                                         : RF_OK;
    if (rc != RF_OK) {
        rf_exchange_problem(exchange, rc, NULL, NULL);
        return;
    }
    rf_json_open(&body, NULL, "{");
    rf_json_text(&body, "cluster", server->config.cluster.name);
    rf_json_hex(&body, "cluster_id", atomic_load(&server->cluster));
    rf_json_u64(&body, "time_ms", time_ms);
    rf_json_u64(&body, "partitions", rf_db_n_partitions(server->db));
    rf_json_bool(&body, "checks_restores", true);
    rf_json_bool(&body, "takes_restored_from",
                 (atomic_load(&host->base.server->features) & RF_FEATURE_RESTORED_FROM) != 0);
    rf_json_bool(&body, "takes_until",
                 (atomic_load(&server->features) & RF_FEATURE_RESTORE_UNTIL) != 0);
    rf_json_u64(&body, "margin_ms", margin_ms(&server->config));
    rf_json_u64(&body, "max_ahead_ms", (uint64_t)server->config.clock.max_ahead_ms);
    rf_json_u64(&body, "n_departed", rf_shard_view(host->shard)->n_departed);
    put_owners(&body, host->shard);
    put_tables(&body, host);
    rf_api_put_roles(&body, &host->live.auth->tokens);
    rf_api_put_tokens(&body, &host->live.auth->tokens);
    rf_json_close(&body, "}");
    rf_exchange_json(exchange, 200, &body);
}
