/* /admin/v1 and the ring: what a node knows, and what it can be asked to do. */
#include <stdio.h>

#include "base/assert.h"
#include "config/storage_config.h"
#include "http/json.h"
#include "io/clock.h"
#include "plugins/call/conflict.h"
#include "server/api/admin/admin.h"
#include "server/api/admin/engines.h"
#include "server/api/admin/plugins.h"
#include "server/api/admin/regions.h"
#include "server/api/admin/verdict_report.h"
#include "server/api/item_request.h"
#include "server/api/query.h"
#include "server/api/table_lookup.h"
#include "server/host/control/stop.h"
#include "server/host/control_host.h"
#include "server/host/control/releases.h"
#include "server/host/control/reload.h"
#include "server/host/shard/stats.h"
#include "server/http/audit_lines.h"
#include "server/http/relay.h"

/* ---- Ring and status ---------------------------------------------------------------------- */

const char *rf_api_member_state(uint8_t state)
{
    static const char *const names[] = {[RF_MEMBER_JOINING] = "joining",
                                        [RF_MEMBER_NORMAL] = "normal",
                                        [RF_MEMBER_LEFT] = "left",
                                        [RF_MEMBER_ARRIVING] = "arriving",
                                        [RF_MEMBER_LEAVING] = "leaving"};
    rf_assert(state != 0 && state < sizeof(names) / sizeof(names[0]));
    return names[state];
}

/* @param figures not in the ring, which every client may read */
static void put_node(struct rf_buf *body, struct rf_shard_host *host, uint16_t m, bool figures)
{
    rf_assert(m < rf_shard_view(host->shard)->ring->n_members);
    const struct rf_member *member = &rf_shard_view(host->shard)->ring->members[m];
    rf_json_open(body, NULL, "{");
    rf_json_text(body, "name", member->name);
    rf_json_hex(body, "id", member->node);
    rf_json_text(body, "state", rf_api_member_state(member->state));
    if (member->tokens_of[0] != 0) { /* it has replaced that node */
        rf_json_text(body, "tokens_of", member->tokens_of);
    }
    rf_json_bool(body, "alive", rf_shard_alive(host->shard, m));
    rf_json_bool(body, "unreachable", rf_shard_is_unreachable(host->shard, m));
    rf_json_bool(body, "circuit_open",
                 rf_shard_circuit_open(host->shard, m, rf_loop_now(&host->base.loop).mono_us));
    rf_json_text(body, "storage", rf_storage_state_name(rf_shard_storage(host->shard, m)));
    rf_api_put_place(body, member->rack);
    rf_json_text(body, "client", member->client_addr);
    rf_json_text(body, "peer", member->peer_addr);
    char release[RF_RELEASE_TEXT];
    if (rf_releases_find(host->releases, member->node, release)) {
        rf_json_text(body, "release", release);
    }
    if (figures) {
        rf_api_put_figures(body, host, m);
    }
    rf_json_close(body, "}");
}

/* @param for_ring the ring names members by their places, so it has former ids too */
static void put_nodes(struct rf_buf *body, struct rf_shard_host *host, bool for_ring)
{
    const struct rf_view *view = rf_shard_view(host->shard);
    rf_json_open(body, "nodes", "[");
    for (uint16_t m = 0; view != NULL && m < view->ring->n_members; m++) {
        if (for_ring || !rf_ring_is_former_id(view->ring, m)) {
            put_node(body, host, m, !for_ring);
        }
    }
    rf_json_close(body, "]");
}

void rf_api_node_list(struct rf_exchange *exchange)
{
    struct rf_buf body = {0};
    rf_json_open(&body, NULL, "{");
    put_nodes(&body, exchange->host, false);
    rf_json_close(&body, "}");
    rf_exchange_json(exchange, 200, &body);
}

void rf_api_node_get(struct rf_exchange *exchange)
{
    const struct rf_view *view = rf_shard_view(exchange->host->shard);
    struct rf_buf         body = {0};
    int32_t member = view == NULL ? -1 : rf_ring_find_name(view->ring, exchange->captured[0]);
    if (member < 0) {
        rf_exchange_problem(exchange, view == NULL ? RF_STARTING : RF_NODE_NOT_FOUND, NULL, NULL);
        return;
    }
    put_node(&body, exchange->host, (uint16_t)member, true);
    rf_exchange_json(exchange, 200, &body);
}

static void put_durability(struct rf_buf *body, const struct rf_table_policy *policy)
{
    rf_json_text(body, "durability",
                 policy->sync == RF_SYNC_GROUP      ? "group"
                 : policy->sync == RF_SYNC_INTERVAL ? "interval"
                                                    : "none");
    if (policy->sync == RF_SYNC_INTERVAL) {
        rf_json_u64(body, "sync_interval_ms", policy->sync_interval_ms);
    }
}

/* NULL: the table has its replicas. */
static const char *placement_problem(const struct rf_shard_host *host, const char *name)
{
    const struct rf_view  *view = rf_shard_view(host->shard);
    const struct rf_table *table = view == NULL ? NULL : rf_view_table(view, rf_slice_str(name));
    return table == NULL                  ? NULL
           : rf_table_has_no_owner(table) ? RF_NO_OWNER
           : table->misplaced             ? RF_MISPLACED
                                          : NULL;
}

/* What becomes of concurrent writes, which tells a client how to change an item: by condition, by context, or by operation. */
static const char *concurrent_writes_of(const struct rf_server_table *table)
{
    if (!table->view.keeps_siblings) {
        return "latest";
    }
    return table->policy.conflict != NULL && rf_conflict_merges(table->policy.conflict)
               ? "merged"
               : "siblings";
}

static void put_tables(struct rf_buf *body, struct rf_shard_host *host)
{
    struct rf_server *server = host->base.server;
    char              problem[512];
    rf_json_open(body, "tables", "[");
    const struct rf_server_table *table = NULL;
    for (uint32_t at = 0; (table = rf_table_slots_next(&server->catalog.tables, &at)) != NULL;) {
        const struct rf_table_policy *policy = rf_store_policy(host->store, table->policy.id);
        if (policy == NULL) { /* this thread gets it in a moment */
            continue;
        }
        rf_json_open(body, NULL, "{");
        rf_json_text(body, "name", table->config.table);
        rf_json_u64(body, "n", (uint64_t)table->config.n);
        rf_json_u64(body, "write_quorum", (uint64_t)table->config.write_quorum);
        rf_json_u64(body, "read_quorum", (uint64_t)table->config.read_quorum);
        rf_api_put_table_regions(body, &table->config);
        rf_json_text(body, "conflict", table->config.conflict.plugin);
        rf_json_text(body, "concurrent_writes", concurrent_writes_of(table));
        rf_json_text(body, "placement", table->config.placement.plugin);
        rf_json_text(body, "compaction", table->config.compaction.plugin);
        struct rf_engine_status engine;
        (void)rf_engine_states_find(server, table->policy.id, &engine);
        rf_api_put_engine(body, rf_storage_name(&table->config), &engine);
        put_durability(body, policy);
        if (atomic_load(&table->other_file)) {
            rf_json_bool(body, "file_ignored", true);
        }
        if (table->problem[0] != 0) {
            rf_json_text(body, "problem", table->problem);
        } else if (placement_problem(host, table->config.table) != NULL) {
            rf_json_text(body, "problem", placement_problem(host, table->config.table));
        } else if (rf_api_plugin_problem(table, problem) ||
                   rf_api_engine_problem(rf_storage_name(&table->config), &engine, problem)) {
            rf_json_text(body, "problem", problem);
        }
        rf_json_close(body, "}");
    }
    rf_json_close(body, "]");
}

static void put_disk(struct rf_buf *body, const struct rf_db *db)
{
    struct rf_disk_space disk = rf_db_disk(db);
    rf_json_open(body, "disk", "{");
    rf_json_text(body, "storage", rf_storage_state_name(rf_db_storage_state(db)));
    rf_json_u64(body, "free_bytes", disk.free_bytes);
    rf_json_u64(body, "total_bytes", disk.total_bytes);
    rf_json_u64(body, "needed_bytes", disk.needed_bytes);
    rf_json_bool(body, "low", disk.low);
    rf_json_bool(body, "full", disk.full);
    rf_json_close(body, "}");
}

static void put_scrub(struct rf_buf *body, struct rf_server *server)
{
    rf_json_open(body, "scrub", "{");
    rf_json_u64(body, "ended_ms", rf_shard_host_sum_stats(server).store.scrub_ended_ms);
    rf_json_close(body, "}");
}

static void put_clock(struct rf_buf *body, struct rf_server *server)
{
    static const char *const   states[] = {"right", "unknown", "off"};
    struct rf_shard_host_stats stats = rf_shard_host_sum_stats(server);
    char                       ahead_ms[24];
    snprintf(ahead_ms, sizeof(ahead_ms), "%lld", (long long)atomic_load(&server->clock_ahead_ms));
    rf_json_open(body, "clock", "{");
    rf_json_text(body, "state", states[atomic_load(&server->clock)]);
    rf_json_name(body, "ahead_ms");
    rf_buf_append_str(body, ahead_ms);
    rf_json_u64(body, "versions_ahead", stats.shard.versions_ahead);
    rf_json_close(body, "}");
}

static void put_certificate(struct rf_buf *body, const struct rf_server *server)
{
    int64_t left_s = rf_tls_left_s(server);
    rf_json_open(body, "certificate", "{");
    rf_json_text(body, "ends_first", atomic_load(&server->tls_end.file));
    rf_json_u64(body, "seconds_left", (uint64_t)left_s);
    rf_json_bool(body, "renew", left_s < RF_TLS_WARN_S);
    rf_json_close(body, "}");
}

static void finish_status(struct rf_exchange *exchange, struct rf_buf *body)
{
    rf_json_close(body, "}");
    rf_exchange_json(exchange, 200, body);
}

static void answer_status(struct rf_exchange *exchange)
{
    struct rf_shard_host *host = exchange->host;
    struct rf_server     *server = host->base.server;
    const struct rf_view *view = rf_shard_view(host->shard);
    struct rf_not_ready   reason = rf_api_not_ready(host);
    struct rf_buf         body = {0};
    rf_json_open(&body, NULL, "{");
    rf_json_text(&body, "node", server->config.node.name);
    rf_json_text(&body, "release", RF_VERSION);
    if (rf_releases_waited_for(host->releases) != NULL) {
        rf_json_text(&body, "upgrade_waits_for", rf_releases_waited_for(host->releases));
    }
    rf_json_text(&body, "cluster", server->config.cluster.name);
    rf_json_hex(&body, "cluster_id", atomic_load(&server->cluster));
    rf_json_hex(&body, "ring_digest", view == NULL ? 0 : view->ring->digest);
    rf_json_text(&body, "state", reason.word == NULL ? "ready" : reason.word);
    rf_verdict_put_json(&body, "health", host);
    rf_json_u64(&body, "generation", rf_db_generation(server->db));
    rf_json_u64(&body, "uptime_ms", rf_clock_now().mono_us / 1000 - server->started_ms);
    put_disk(&body, server->db);
    put_scrub(&body, server);
    put_clock(&body, server);
    put_certificate(&body, server);
    rf_json_text(&body, "compaction", host->background.merges_off ? "off" : "on");
    put_nodes(&body, host, false);
    put_tables(&body, host);
    rf_api_put_plugins(&body, server);
    rf_api_put_plugin_versions(&body, host);
    rf_api_add_repairs(exchange, &body, false, finish_status);
}

void rf_api_status(struct rf_exchange *exchange)
{
    rf_api_with_counters(exchange, answer_status);
}

static void put_tokens(struct rf_buf *body, const struct rf_ring *ring)
{
    rf_json_open(body, "tokens", "[");
    for (uint32_t i = 0; i < ring->n_tokens; i++) {
        char text[40];
        rf_assert(ring->owners[i] < ring->n_members);
        snprintf(text, sizeof(text), "[\"%016llx\",%u]", (unsigned long long)ring->tokens[i],
                 ring->owners[i]);
        rf_json_item(body, text);
    }
    rf_json_close(body, "]");
}

/* The nodes to which a client of this region sends its requests for each token's range, the preferred one first. */
static void put_replicas(struct rf_buf *body, const struct rf_ring *ring,
                         const struct rf_table *table)
{
    rf_json_text(body, "table", table->name);
    rf_json_u64(body, "n", table->side[0].copies);
    rf_json_u64(body, "write_quorum", table->side[0].write_quorum);
    if (rf_table_is_local(table)) {
        rf_json_name(body, "local_to");
        rf_json_string(body, rf_rack_region(ring->members[table->side[0].serving[0]].rack));
    }
    rf_json_open(body, "replicas", "[");
    for (uint32_t i = 0; i < ring->n_tokens; i++) {
        const uint16_t *replicas = table->near + (size_t)i * table->n_near;
        char            text[RF_COPIES_MAX * 6 + 2] = "[";
        size_t          size = 1;
        for (uint32_t r = 0; r < table->n_near; r++) {
            size += (size_t)snprintf(text + size, sizeof(text) - size, "%u%s", replicas[r],
                                     r + 1 == table->n_near ? "]" : ",");
        }
        rf_json_item(body, text);
    }
    rf_json_close(body, "]");
}

/* Reads ?table=NAME; without it *ret_table is NULL. False: the exchange is answered. */
static bool take_table(struct rf_exchange *exchange, const struct rf_table **ret_table)
{
    struct rf_query        query;
    struct rf_item_request item = {0};
    bool                   valid = false;
    if (exchange->request->query.size == 0) {
        return true;
    }
    bool parsed = rf_ok(rf_query_parse(&query, exchange->route->query, exchange->request->query));
    struct rf_slice name = rf_query_text(&query, "table");
    if (parsed && rf_query_count(&query, "table") == 1 && name.size != 0 &&
        name.size < sizeof(item.table)) {
        memcpy(item.table, name.data, name.size);
        bool may = (exchange->role->may & RF_MAY_MONITOR) != 0 ||
                   rf_role_has_table(exchange->role, item.table);
        *ret_table = may ? rf_api_table(exchange->host, &item) : NULL;
        valid = *ret_table != NULL && (*ret_table)->side[0].serving != NULL;
        if (!may) {
            rf_audit_refusal(exchange);
        }
        item.rc = !may ? RF_FORBIDDEN : item.rc == RF_OK ? RF_QUORUM_UNAVAILABLE : item.rc;
    } else {
        item.rc = RF_BAD_QUERY;
        snprintf(item.detail, sizeof(item.detail), "this route has no parameter but table=NAME");
    }
    bool relays = item.elsewhere && exchange->route->right == RF_RIGHT_ITEMS;
    if (!valid && !(relays && rf_relay(exchange, item.detail))) {
        rf_exchange_problem(exchange, item.rc, item.detail[0] == 0 ? NULL : item.detail, NULL);
    }
    return valid;
}

void rf_api_put_key_groups(struct rf_buf *body, const struct rf_key_groups *groups)
{
    if (rf_has_groups(groups)) {
        rf_json_open(body, "key_groups", "{");
        rf_json_name(body, "delimiter");
        rf_json_string(body, rf_slice(groups->delimiter, groups->delimiter_size));
        rf_json_u64(body, "parts", groups->parts);
        rf_json_close(body, "}");
    }
}

void rf_api_ring(struct rf_exchange *exchange)
{
    const struct rf_view  *view = rf_shard_view(exchange->host->shard);
    const struct rf_table *table = NULL;
    struct rf_buf          body = {0};
    if (view == NULL) {
        rf_exchange_problem(exchange, RF_STARTING, NULL, NULL);
        return;
    }
    if (!take_table(exchange, &table)) {
        return;
    }
    rf_json_open(&body, NULL, "{");
    rf_json_hex(&body, "digest", view->ring->digest);
    rf_json_hex(&body, "hash_seed", view->ring->seed);
    rf_json_text(&body, "hash", "xxh3-64");
    rf_json_text(&body, "region", exchange->host->base.server->config.node.region);
    put_nodes(&body, exchange->host, true);
    put_tokens(&body, view->ring);
    if (table != NULL) {
        put_replicas(&body, view->ring, table);
        rf_api_put_source(&body, exchange->host->base.server, table->id);
        if (table->conflict != NULL && strcmp(table->conflict->plugin, "conflict-crdt") == 0) {
            /* The first choice of its first option. An import must not write a counter twice. */
            rf_json_bool(&body, "has_counters", table->conflict->options[0] == 0);
        }
        rf_api_put_key_groups(&body, &table->groups);
        rf_json_text(&body, "conflict_plugin",
                     table->conflict == NULL ? "" : table->conflict->plugin);
    }
    rf_json_close(&body, "}");
    rf_exchange_json(exchange, 200, &body);
}

/* ---- Locate and hints --------------------------------------------------------------------- */

/* Parses ?table=&key= or ?key_b64= like an item request. */
void rf_api_locate(struct rf_exchange *exchange)
{
    const struct rf_view  *view = rf_shard_view(exchange->host->shard);
    struct rf_item_request item = {.kind = RF_CLIENT_GET};
    struct rf_buf          body = {0};
    rf_item_parse(&item, exchange->request->query, rf_slice(NULL, 0));
    bool                   valid = item.rc == RF_OK && item.errors.size == 0;
    const struct rf_table *table = valid ? rf_api_table(exchange->host, &item) : NULL;
    if (!valid) {
        rf_exchange_problem(exchange, RF_BAD_QUERY, "use ?key=KEY or ?key_b64=, and table=NAME",
                            NULL);
    } else if (table == NULL) {
        rf_exchange_problem(exchange, item.rc, item.detail, NULL);
    } else if (table->side[0].serving == NULL) {
        rf_exchange_problem(exchange, RF_QUORUM_UNAVAILABLE, NULL, NULL);
    } else {
        uint64_t        token = rf_view_token(view, table, rf_buf_slice(&item.key));
        uint32_t        n = table->side[0].all.n;
        const uint16_t *members =
            table->side[0].all.rows + (size_t)rf_ring_find(view->ring, token) * n;
        rf_json_open(&body, NULL, "{");
        rf_json_text(&body, "table", table->name);
        rf_json_hex(&body, "token", token);
        rf_json_open(&body, "replicas", "[");
        for (uint32_t i = 0; i < n; i++) {
            rf_assert(members[i] < view->ring->n_members);
            const struct rf_member *member = &view->ring->members[members[i]];
            rf_json_open(&body, NULL, "{");
            rf_json_text(&body, "node", member->name);
            rf_api_put_place(&body, member->rack);
            rf_json_text(&body, "client", member->client_addr);
            rf_json_bool(&body, "alive", rf_shard_alive(exchange->host->shard, members[i]));
            rf_json_close(&body, "}");
        }
        rf_json_close(&body, "]");
        rf_json_close(&body, "}");
        rf_exchange_json(exchange, 200, &body);
    }
    rf_item_fini(&item);
}

static void answer_hints(struct rf_exchange *exchange)
{
    struct rf_server             *server = exchange->host->base.server;
    const struct rf_control_host *control = server->control;
    struct rf_shard_host_stats    stats = rf_shard_host_sum_stats(server);
    struct rf_buf                 body = {0};
    rf_json_open(&body, NULL, "{");
    rf_json_u64(&body, "window_ms", (uint64_t)server->config.repair.hint_window_ms);
    rf_json_u64(&body, "bytes", stats.hint_bytes);
    rf_json_u64(&body, "sent", stats.shard.hints_sent);
    rf_json_u64(&body, "stored", stats.shard.hints_stored);
    rf_json_u64(&body, "dropped", stats.shard.hints_dropped);
    rf_json_u64(&body, "replayed", atomic_load(&control->hints_replayed));
    rf_json_u64(&body, "expired", atomic_load(&control->hints_expired) + stats.store.expired_hints);
    rf_json_u64(&body, "failed", atomic_load(&control->hints_failed));
    rf_json_u64(&body, "damaged", atomic_load(&control->hints_damaged));
    rf_json_close(&body, "}");
    rf_exchange_json(exchange, 200, &body);
}

void rf_api_hints(struct rf_exchange *exchange)
{
    rf_api_with_counters(exchange, answer_hints);
}

/* ---- Commands for the control thread ------------------------------------------------------ */

static bool accept_clock(struct rf_task *task, struct rf_thread *thread)
{
    struct rf_api_ask *ask = (struct rf_api_ask *)task;
    (void)rf_control_host_accept_clock(task, thread);
    rf_json_open(&ask->body, NULL, "{");
    put_clock(&ask->body, thread->server);
    rf_json_close(&ask->body, "}");
    return true;
}

void rf_api_clock_accept(struct rf_exchange *exchange)
{
    rf_api_ask_control(exchange, accept_clock);
}

static bool drain(struct rf_task *task, struct rf_thread *thread)
{
    struct rf_api_ask *ask = (struct rf_api_ask *)task;
    rf_control_host_drain(thread->server->control);
    ask->status = 202;
    rf_buf_append_str(&ask->body, "{\"state\":\"draining\"}");
    return true;
}

void rf_api_drain(struct rf_exchange *exchange)
{
    rf_api_ask_control(exchange, drain);
}
