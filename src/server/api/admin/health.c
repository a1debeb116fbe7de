/* /health: may this node get requests, and can the cluster serve them? */
#include <netdb.h>

#include "base/assert.h"
#include "base/hash.h"
#include "http/json.h"
#include "io/resolver.h"
#include "server/api/admin/admin.h"
#include "server/api/admin/availability.h"
#include "server/api/admin/verdict_report.h"
#include "server/api/query.h"
#include "server/catalog/degraded.h"
#include "server/host/control_host.h"
#include "server/host/shard/missing_data.h"
#include "server/host/control/reload.h"
#include "server/http/relay.h"

static struct rf_not_ready bad_clock(const struct rf_server *server)
{
    switch (atomic_load(&server->clock)) {
    case RF_CLOCK_OFF:
        return (struct rf_not_ready){"clock_offset",
                                     "this node's clock differs from the other nodes' "
                                     "clocks by more than clock.max_ahead; correct it"};
    case RF_CLOCK_UNKNOWN:
        return (struct rf_not_ready){"clock_unknown",
                                     "this node's clock has not been compared with another "
                                     "node's since the node started or the clock was set"};
    default:
        return (struct rf_not_ready){NULL, NULL};
    }
}

/* Tables that have replicas; the others have lost a plugin, and every request for them is refused. */
static uint32_t count_usable_tables(const struct rf_view *view)
{
    uint32_t n = 0;
    for (uint32_t t = 0; t < view->n_tables; t++) {
        n += view->tables[t].side[0].serving != NULL;
    }
    return n;
}

/* Do names keep this node from all other owners of its region? It has no address for one that is alive, or that may be, since DNS does not
 * answer. A dead member whose name does not exist is simply down, as a stopped container is. One owner within reach is enough, so that
 * the wrong name of one member takes no other one out of service. */
static bool is_cut_off_by_names(struct rf_shard_host *host, const struct rf_ring *ring)
{
    bool lacks_address = false;
    for (uint16_t m = 0; m < ring->n_members; m++) {
        const struct rf_member *member = &ring->members[m];
        struct rf_resolved      name;
        if (member->node == rf_db_node(host->base.server->db) || !rf_member_has_tokens(member) ||
            ring->regions[m] != ring->own_region) {
            continue;
        }
        rf_resolver_peek(member->peer_addr, &name);
        bool is_alive = rf_shard_alive(host->shard, m) || rf_shard_is_unreachable(host->shard, m);
        if (name.n != 0 && is_alive) {
            return false;
        }
        bool is_unanswered = name.failure == EAI_AGAIN || (name.is_pending && name.n_lookups == 0);
        lacks_address =
            lacks_address || (name.n == 0 && (is_unanswered || (is_alive && name.failure != 0)));
    }
    return lacks_address;
}

/* Is this node streaming its ranges while an owner that gives up ranges is gone? That is the case after a lost disk, whose former id
 * is the leaving owner, and when the node replaces a dead one. Right after a start all members count as alive, so an owner must also
 * have sent a report. Such a node is not a replica yet, so any cluster that can serve has another node that can be ready. */
static bool replaces_lost_owner(struct rf_shard_host *host, const struct rf_ring *ring)
{
    struct rf_server *server = host->base.server;
    uint16_t          self = rf_ring_by_node(ring, rf_db_node(server->db));
    struct rf_figures figures;
    if (self == RF_NO_MEMBER || ring->members[self].state != RF_MEMBER_ARRIVING) {
        /* If its rebuild was cancelled while it was down, it waits to be admitted again. */
        return self != RF_NO_MEMBER && rf_ring_has_namesake(ring, self);
    }
    for (uint16_t m = 0; m < ring->n_members; m++) {
        if (ring->members[m].state == RF_MEMBER_LEAVING &&
            (!rf_shard_alive(host->shard, m) ||
             !rf_reports_find(&server->control->reports, &ring->members[m], &figures))) {
            return true;
        }
    }
    return false;
}

/* Is another owner ready, as far as gossip and its reports tell? One that has not reported yet counts as ready, because this node
 * must not become ready for lack of information. */
static bool is_other_owner_ready(struct rf_shard_host *host, const struct rf_ring *ring)
{
    struct rf_server *server = host->base.server;
    for (uint16_t m = 0; m < ring->n_members; m++) {
        const struct rf_member *member = &ring->members[m];
        struct rf_figures       figures = {0};
        bool is_owner = member->state == RF_MEMBER_NORMAL || member->state == RF_MEMBER_LEAVING;
        bool is_up = rf_shard_alive(host->shard, m) || rf_shard_is_unreachable(host->shard, m);
        if (!is_owner || !is_up || member->node == rf_db_node(server->db) ||
            rf_shard_storage(host->shard, m) == RF_STORAGE_READ_ONLY) {
            continue;
        }
        (void)rf_reports_find(&server->control->reports, member, &figures);
        if ((figures.of[RF_FIGURE_ALARMS] & (RF_FACT_DATA_MISSING | RF_ALARM_ABSTAINS |
                                             RF_ALARM_STOPPING | RF_ALARM_CLOCK)) == 0) {
            return true;
        }
    }
    return false;
}

/* Orchestrators take the next node, and possibly its disk, as soon as this one is ready. So a node that lacks its data is not ready,
 * however long the rebuild takes or stalls. The exception keeps a cluster reachable in which all live owners have lost data. */
static struct rf_not_ready missing_data(struct rf_shard_host *host, const struct rf_ring *ring)
{
    struct rf_server  *server = host->base.server;
    enum rf_data_state state = rf_missing_data_state(server);
    if (state == RF_DATA_UNCHECKED) {
        return (struct rf_not_ready){"starting", "the node has just started and opens its tables"};
    }
    if (replaces_lost_owner(host, ring)) {
        return (struct rf_not_ready){
            "rebuilding",
            "the node is streaming its data from the other replicas; stop no other node yet. "
            "`ringfort cluster status` shows the progress, or what it waits for"};
    }
    if (state == RF_DATA_MISSING && is_other_owner_ready(host, ring)) {
        return (struct rf_not_ready){
            "rebuilding",
            "the node is streaming missing data from the other replicas; stop no other node yet. "
            "`ringfort repair status` on this node shows the progress, or what it waits for"};
    }
    if (rf_shard_view(host->shard)->abstains && is_other_owner_ready(host, ring)) {
        return (struct rf_not_ready){
            "rebuilding",
            "the node's data may be outdated, so it does not count towards quorums; stop "
            "no other node yet. Its log (`replica_abstains`) says what it waits for"};
    }
    /* An in-memory table may lose rows, so it does not keep the node out of service while an owner is down. */
    if (atomic_load(&server->n_refilling) != 0 && !atomic_load(&server->refill_stalls) &&
        !rf_shard_misses_owner(host->shard)) {
        return (struct rf_not_ready){
            "refilling",
            "an in-memory table is being refilled from the other replicas; stop no other node yet"};
    }
    return (struct rf_not_ready){NULL, NULL};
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
        return (struct rf_not_ready){"refused", "the cluster rejects this node; its log says why"};
    }
    if (!serves && atomic_load(&server->state_lost)) {
        return (struct rf_not_ready){
            "cluster_state_lost", "the data directory lacks the cluster's member table, so a live "
                                  "member must admit this node again: name one in cluster.seeds"};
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
    if (is_cut_off_by_names(host, view->ring)) {
        return (struct rf_not_ready){
            "names_unresolved",
            "this node reaches no other member, because it cannot resolve their "
            "names; check its DNS. It recovers by itself when DNS responds"};
    }
    struct rf_not_ready clock = bad_clock(server);
    return clock.word != NULL ? clock : missing_data(host, view->ring);
}

/* For which requests does some key lack replicas? Anybody may ask, and a large ring takes milliseconds for each table, so the last answer
 * is kept. */
static bool lacks_quorum(struct rf_shard_host *host, enum rf_outage kind, uint64_t now_us)
{
    static _Thread_local struct {
        uint64_t digest;
        bool     fails[RF_OUTAGES];
    } last;
    struct rf_shard      *shard = host->shard;
    const struct rf_view *view = rf_shard_view(shard);
    uint8_t               abilities[RF_MEMBERS_MAX];
    for (uint16_t m = 0; m < view->ring->n_members; m++) {
        abilities[m] = !rf_shard_alive(shard, m) || rf_shard_circuit_open(shard, m, now_us) ? 0
                       : rf_storage_takes_values(rf_shard_storage(shard, m)) ? RF_ABLE
                                                                             : RF_ANSWERS_READS;
        struct rf_figures figures = {0};
        (void)rf_reports_find(&host->base.server->control->reports, &view->ring->members[m],
                              &figures);
        abilities[m] |= (figures.of[RF_FIGURE_ALARMS] & RF_ALARM_ABSTAINS) != 0 ? RF_ABSTAINS : 0;
    }
    uint64_t digest =
        rf_hash64(rf_slice(abilities, view->ring->n_members), view->ring->digest ^ view->map_epoch);
    for (uint32_t t = 0; t < view->n_tables; t++) {
        const struct rf_table *table = &view->tables[t];
        uint64_t               facts[3] = {table->layout, table->side[0].read_quorum,
                                           table->side[0].write_quorum};
        digest = rf_hash64(rf_slice(facts, sizeof(facts)), digest);
    }
    if (digest != last.digest) {
        memset(&last, 0, sizeof(last));
        last.digest = digest;
        for (uint32_t t = 0; t < view->n_tables; t++) {
            struct rf_availability of = rf_availability_of(view, &view->tables[t], abilities);
            for (uint32_t l = 0; l < RF_OUTAGES; l++) {
                last.fails[l] |= of.lost[l] > 0;
            }
        }
    }
    return last.fails[kind];
}

/* Returns why requests of this kind would fail for a table at least, or NULL.
 * @param ret_elsewhere this node cannot use a table, and other members serve it: they know more */
static const char *cluster_problem(struct rf_shard_host *host, struct rf_slice what,
                                   bool *ret_elsewhere)
{
    const struct rf_view *view = rf_shard_view(host->shard);
    bool                  write = rf_slice_is(what, "write");
    if (atomic_load(&host->base.server->left)) {
        return "left";
    }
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
    enum rf_outage kind = write                       ? RF_OUTAGE_WRITE
                          : rf_slice_is(what, "read") ? RF_OUTAGE_READ
                                                      : RF_OUTAGE_STRONG;
    return lacks_quorum(host, kind, rf_loop_now(&host->base.loop).mono_us) ? "quorum" : NULL;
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
                       "this node cannot use a table, and no other member has responded")) {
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
