/* /health: may this node get requests, and can the cluster serve them? */
#include "base/assert.h"
#include "http/json.h"
#include "server/api/admin/admin.h"
#include "server/api/admin/verdict.h"
#include "server/api/query.h"
#include "server/catalog/degraded.h"
#include "server/host/reload.h"
#include "server/http/relay.h"

static struct rf_not_ready bad_clock(const struct rf_server *server)
{
    switch (atomic_load(&server->clock)) {
    case RF_CLOCK_OFF:
        return (struct rf_not_ready){
            "clock_offset", "this node's clock differs from the other members' by more than "
                            "clock.max_ahead; set it right"};
    case RF_CLOCK_UNKNOWN:
        return (struct rf_not_ready){
            "clock_unknown", "this node's clock has not been compared with another member's since "
                             "it was started or set"};
    default:
        return (struct rf_not_ready){NULL, NULL};
    }
}

/* Tables that have replicas; the others have lost a plugin, and every request for them is refused. */
static uint32_t count_usable_tables(const struct rf_view *view)
{
    uint32_t n = 0;
    for (uint32_t t = 0; t < view->n_tables; t++) {
        n += view->tables[t].replicas != NULL;
    }
    return n;
}

/* Why the node should get no requests: a word for programs and what to do for people; NULL when it is
 * ready. A node with a full disk is ready: it reads, deletes, and coordinates for the others. */
struct rf_not_ready rf_api_not_ready(struct rf_shard_host *host)
{
    struct rf_server     *server = host->base.server;
    const struct rf_view *view = rf_shard_view(host->shard);
    bool                  serves = view != NULL && view->ring->n_owners != 0;
    if (atomic_load(&server->draining)) {
        return (struct rf_not_ready){"draining", "the node is about to stop"};
    }
    if (atomic_load(&server->left)) {
        return (struct rf_not_ready){
            "left",
            "the node has left the cluster; stop it. To join again, start it with an empty data "
            "directory and with members among its seeds"};
    }
    if (atomic_load(&server->second_cluster)) {
        return (struct rf_not_ready){"second_cluster", RF_SECOND_CLUSTER};
    }
    if (!serves && atomic_load(&server->refused)) {
        return (struct rf_not_ready){"refused", "the cluster refuses this node; its log says why"};
    }
    if (!serves && atomic_load(&server->state_lost)) {
        return (struct rf_not_ready){
            "cluster_state_lost",
            "the member table of this node's cluster is not in its data directory; a living member "
            "of the cluster must admit it again: name one in cluster.seeds"};
    }
    if (!serves) {
        return (struct rf_not_ready){"starting",
                                     "the node has just started and waits for the other members"};
    }
    if (rf_db_storage_state(server->db) == RF_STORAGE_READ_ONLY) {
        return (struct rf_not_ready){
            "read_only", "the write-ahead log has failed; check the disk, then restart the node"};
    }
    if (rf_catalog_count(&server->catalog) != 0 && count_usable_tables(view) == 0) {
        return (struct rf_not_ready){
            "no_table", "no table can be used; see the problems of the tables in the status"};
    }
    /* A rolling restart must not take the next replica yet. While an owner is down, the rows cannot come. */
    if (bad_clock(server).word == NULL && atomic_load(&server->n_refilling) != 0 &&
        !atomic_load(&server->refill_stalls) && !rf_shard_misses_owner(host->shard)) {
        return (struct rf_not_ready){
            "refilling",
            "a table in memory is getting its rows back from the other replicas; stop no other node yet"};
    }
    return bad_clock(server);
}

/* Owners that cannot serve such requests. @param changing LEAVING: of those before a change; ARRIVING: of those after it. */
static uint32_t count_missing(struct rf_shard_host *host, const struct rf_view *view, bool write,
                              enum rf_member_state changing)
{
    uint32_t missing = 0;
    for (uint32_t m = 0; m < view->ring->n_members; m++) {
        uint8_t state = view->ring->members[m].state;
        bool    takes =
            rf_shard_alive(host->shard, (uint16_t)m) &&
            !rf_shard_circuit_open(host->shard, (uint16_t)m) &&
            (!write || rf_storage_takes_values(rf_shard_storage(host->shard, (uint16_t)m)));
        missing += (state == RF_MEMBER_NORMAL || state == changing) && !takes;
    }
    return missing;
}

/* Replicas that such a request needs. @param group of owners: 0 before a change, 1 after it */
static uint32_t needed_for(const struct rf_table *table, struct rf_slice what, uint32_t group)
{
    return rf_slice_is(what, "read")     ? 1
           : rf_slice_is(what, "strong") ? rf_read_quorum(table, group)
                                         : rf_write_quorum(table, group);
}

/* Returns why requests of this kind would fail for a table at least, or NULL. Compares the owners that can serve them
 * with the quorum of each table.
 * @param ret_elsewhere this node cannot use a table, and other members serve it: they know more */
static const char *cluster_problem(struct rf_shard_host *host, struct rf_slice what,
                                   bool *ret_elsewhere)
{
    const struct rf_view *view = rf_shard_view(host->shard);
    bool                  write = rf_slice_is(what, "write");
    if (view == NULL || view->ring->n_owners == 0) {
        return "starting";
    }
    if (atomic_load(&host->base.server->second_cluster)) {
        return "second_cluster";
    }
    if (write && bad_clock(host->base.server).word != NULL) {
        return bad_clock(host->base.server).word;
    }
    bool merging;
    (void)rf_catalog_count_degraded(&host->base.server->catalog, &merging);
    *ret_elsewhere =
        count_usable_tables(view) < rf_catalog_count(&host->base.server->catalog) || merging;
    if (*ret_elsewhere) {
        return merging ? "plugin" : "table";
    }
    uint32_t before = count_missing(host, view, write, RF_MEMBER_LEAVING);
    uint32_t after = count_missing(host, view, write, RF_MEMBER_ARRIVING);
    rf_assert(before <= view->ring->n_members && after <= view->ring->n_members);
    for (uint32_t t = 0; t < view->n_tables; t++) {
        const struct rf_table *table = &view->tables[t];
        bool                   both = table->next != NULL && !rf_slice_is(what, "read");
        if (before + needed_for(table, what, 0) > table->n_placed ||
            (both && after + needed_for(table, what, 1) > table->n_next)) {
            return "quorum";
        }
    }
    return NULL;
}

void rf_api_health_cluster(struct rf_exchange *exchange)
{
    struct rf_query query;
    bool parsed = rf_ok(rf_query_parse(&query, exchange->route->query, exchange->request->query));
    struct rf_slice what = rf_query_text(&query, "for");
    if (!parsed || rf_query_count(&query, "for") != 1 ||
        !(rf_slice_is(what, "read") || rf_slice_is(what, "write") || rf_slice_is(what, "strong"))) {
        rf_exchange_problem(exchange, RF_BAD_QUERY, "use ?for=write, ?for=read or ?for=strong",
                            NULL);
        return;
    }
    bool        elsewhere = false;
    const char *problem = cluster_problem(exchange->host, what, &elsewhere);
    if (elsewhere &&
        rf_relay_probe(exchange,
                       "this node cannot use a table, and no other member has answered")) {
        return;
    }
    struct rf_buf body = {0};
    rf_json_open(&body, NULL, "{");
    rf_json_text(&body, "status", problem == NULL ? "ok" : "unavailable");
    if (problem != NULL) {
        rf_json_text(&body, "reason", problem);
    }
    rf_json_close(&body, "}");
    rf_exchange_json(exchange, problem == NULL ? 200 : 503, &body);
}

void rf_api_health_verdict(struct rf_exchange *exchange)
{
    struct rf_buf body = {0};
    rf_verdict_put_json(&body, NULL, exchange->host);
    rf_exchange_json(exchange, 200, &body);
}

void rf_api_health_live(struct rf_exchange *exchange)
{
    struct rf_buf body = {0};
    rf_json_open(&body, NULL, "{");
    rf_json_text(&body, "status", "live");
    rf_json_close(&body, "}");
    rf_exchange_json(exchange, 200, &body);
}

void rf_api_health_ready(struct rf_exchange *exchange)
{
    struct rf_not_ready reason = rf_api_not_ready(exchange->host);
    struct rf_buf       body = {0};
    bool                merging;
    uint32_t degraded = rf_catalog_count_degraded(&exchange->host->base.server->catalog, &merging);
    rf_json_open(&body, NULL, "{");
    rf_json_text(&body, "status", reason.word == NULL ? "ready" : "not_ready");
    if (reason.word != NULL) {
        rf_json_text(&body, "reason", reason.word);
        rf_json_text(&body, "detail", reason.text);
    }
    if (degraded != 0) { /* the status names them */
        rf_json_u64(&body, "degraded_tables", degraded);
    }
    int64_t left_s = rf_tls_left_s(exchange->host->base.server);
    if (left_s < RF_TLS_WARN_S) {
        rf_json_u64(&body, "certificate_days_left", (uint64_t)left_s / 86400);
    }
    rf_json_close(&body, "}");
    rf_exchange_json(exchange, reason.word == NULL ? 200 : 503, &body);
}
