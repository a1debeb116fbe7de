/* Plugins in the status and the metrics, and /admin/v1/plugins. */
#include "server/api/admin/plugins.h"

#include <stdio.h>

#include "base/mem.h"
#include "http/json.h"
#include "plugins/call/quarantine.h"
#include "server/api/query.h"
#include "server/catalog/indexes.h"
#include "server/host/control/views.h"
#include "server/host/control_host.h"

/* The places in which a table can have a plugin. Each of its indexes has one, from INDEX on. */
enum {
    COMPACTION,
    CONFLICT,
    PLACEMENT,
    INDEX,
    STORAGE = INDEX + RF_INDEXES_MAX,
    FORMER_STORAGE,
    KINDS,
    POLICIES = STORAGE
};

/* A table's policy of each kind. NULL: it was refused, or the table was dropped. */
static struct rf_plugin_use *use_of(const struct rf_server_table *table, uint32_t kind)
{
    rf_assert(kind < POLICIES);
    if (table == NULL) {
        return NULL;
    }
    return kind == COMPACTION  ? table->policy.compaction
           : kind == CONFLICT  ? table->policy.conflict
           : kind == PLACEMENT ? table->view.side[0].placement
                               : rf_indexes_plugin(table, kind - INDEX);
}

static bool is_index(uint32_t kind)
{
    return kind >= INDEX && kind < POLICIES;
}

/* The policies and engines of all slots of tables in turn, or NULL. @param index below KINDS times their number */
static struct rf_plugin_use *use_at(const struct rf_server *server, uint32_t index)
{
    const struct rf_table_slot   *slot = &server->catalog.tables.list[index / KINDS];
    const struct rf_server_table *table = atomic_load(&slot->table);
    if (table == NULL || index % KINDS < POLICIES) {
        return table == NULL ? NULL : use_of(table, index % KINDS);
    }
    const struct rf_engine *engine =
        index % KINDS == STORAGE ? table->policy.storage : atomic_load(&slot->former_engine);
    return engine == NULL ? NULL : engine->use;
}

/* The same for lists, which name a plugin once for a table, and a former engine only while it is off and so holds rows back. */
static const struct rf_plugin_use *listed_at(const struct rf_server *server, uint32_t index)
{
    const struct rf_plugin_use *use = use_at(server, index);
    for (uint32_t u = index - 1; use != NULL && is_index(index % KINDS) && is_index(u % KINDS);
         u--) {
        const struct rf_plugin_use *earlier = use_at(server, u);
        use = earlier != NULL && earlier->ops == use->ops ? NULL : use;
    }
    if (use == NULL || index % KINDS != FORMER_STORAGE) {
        return use;
    }
    const struct rf_plugin_use *present = use_at(server, index - 1);
    bool listed = present != NULL && strcmp(present->plugin, use->plugin) == 0;
    return listed || atomic_load(&use->off) == 0 ? NULL : use;
}

struct totals {
    uint64_t failures[RF_OPERATIONS];
    bool     is_off;
};

/* Adds up the instances of a plugin that listed_at has returned, because a table can use one plugin for several indexes. */
static struct totals totals_at(const struct rf_server *server, uint32_t index,
                               const struct rf_plugin_use *listed)
{
    const struct rf_plugin_use *uses[RF_INDEXES_MAX] = {listed};
    uint32_t                    n = 1;
    struct totals               totals = {0};
    for (uint32_t u = index + 1; is_index(index % KINDS) && is_index(u % KINDS); u++) {
        const struct rf_plugin_use *use = use_at(server, u);
        bool                        is_new = use != NULL && use->ops == listed->ops;
        for (uint32_t i = 0; i < n; i++) {
            is_new = is_new && uses[i] != use; /* equal indexes may share an instance */
        }
        if (is_new) {
            uses[n++] = use;
        }
    }
    for (uint32_t i = 0; i < n; i++) {
        totals.is_off = totals.is_off || atomic_load(&uses[i]->off) != 0;
        for (uint32_t o = 0; o < RF_OPERATIONS; o++) {
            totals.failures[o] += atomic_load(&uses[i]->failures[o]);
        }
    }
    return totals;
}

/* ---- Status ------------------------------------------------------------------------------- */

/* What becomes of a table without its plugin (docs/plugins/safety.md). */
static const char *describe_loss(uint32_t kind)
{
    return kind == COMPACTION ? "the table is compacted by compaction-stl"
           : kind == CONFLICT ? "concurrent values are kept as they are"
           : is_index(kind)   ? "this node cannot answer queries on its index"
                              : "the table keeps the replicas that it has";
}

bool rf_api_plugin_problem(const struct rf_server_table *table, char ret_text[512])
{
    struct rf_quarantined found;
    snprintf(ret_text, 512, "%s", table->lacks);
    for (uint32_t k = 0; k < POLICIES; k++) {
        const struct rf_plugin_use *use = use_of(table, k);
        if (use != NULL && atomic_load(&use->off) != 0 && rf_quarantine_find(use, &found)) {
            snprintf(ret_text, 512,
                     "plugin '%s' is disabled, because its operation %s failed (%s); %s",
                     use->plugin, rf_operation_name(found.operation), found.why, describe_loss(k));
            return true;
        }
    }
    return table->lacks[0] != 0;
}

static void put_use(struct rf_buf *body, const struct rf_plugin_use *use, struct totals totals,
                    bool file_differs)
{
    struct rf_quarantined found;
    uint64_t              failures = 0;
    for (uint32_t o = 0; o < RF_OPERATIONS; o++) {
        failures += totals.failures[o];
    }
    rf_json_open(body, NULL, "{");
    rf_json_text(body, "table", use->table);
    rf_json_u64(body, "failures", failures);
    if (file_differs) {
        rf_json_bool(body, "file_differs", true);
    }
    if (rf_quarantine_find(use, &found)) {
        rf_json_u64(body, "off_since_ms", found.since_ms);
        rf_json_text(body, "operation", rf_operation_name(found.operation));
        rf_json_text(body, "why", found.why);
    }
    rf_json_close(body, "}");
}

static const char *const containments[] = {[RF_CONTAINED_NOT] = "none",
                                           [RF_CONTAINED_BY_KEYS] = "keys",
                                           [RF_CONTAINED_BY_PROCESS] = "process"};

/* A hook in one table, in the form of the other plugins. A failure is an end of its process. */
static void put_hook(struct rf_buf *body, struct rf_hook_status hook)
{
    rf_json_open(body, NULL, "{");
    rf_json_text(body, "name", hook.plugin);
    rf_json_text(body, "version", hook.version);
    rf_json_text(body, "containment", containments[RF_CONTAINED_BY_PROCESS]);
    rf_json_open(body, "tables", "[");
    rf_json_open(body, NULL, "{");
    rf_json_text(body, "table", hook.table);
    rf_json_u64(body, "failures", hook.restarts);
    rf_json_u64(body, "lag_seconds", hook.lag_seconds);
    rf_json_close(body, "}");
    rf_json_close(body, "]");
    rf_json_close(body, "}");
}

/* Leaves out a former version that no table uses. */
static void put_plugin(struct rf_buf *body, const struct rf_server *server,
                       const struct rf_plugin_state *state)
{
    const struct rf_plugin_version *plugin = &state->version;
    struct rf_buf                   uses = {0};
    for (uint32_t u = 0; u < server->catalog.tables.n * KINDS; u++) {
        const struct rf_plugin_use *use = listed_at(server, u);
        if (use != NULL && use->content_hash == plugin->content_hash) {
            put_use(&uses, use, totals_at(server, u, use),
                    u % KINDS == PLACEMENT &&
                        atomic_load(&server->catalog.tables.list[u / KINDS].other_placement));
        }
    }
    if (state->is_current || uses.size != 0) {
        rf_json_open(body, NULL, "{");
        rf_json_text(body, "name", plugin->name);
        rf_json_text(body, "version", plugin->version);
        rf_json_hex(body, "content_hash", plugin->content_hash);
        rf_json_text(body, "containment", containments[state->containment]);
        rf_json_bool(body, "shipped", state->is_shipped);
        rf_json_open(body, "tables", "[");
        rf_buf_append_slice(body, rf_buf_slice(&uses));
        rf_json_close(body, "]");
        rf_json_close(body, "}");
    }
    body->failed = body->failed || uses.failed;
    rf_buf_fini(&uses);
}

void rf_api_put_plugins(struct rf_buf *body, const struct rf_server *server)
{
    struct rf_plugin_state plugin;
    rf_json_bool(body, "plugins_fenced", rf_guard_protects());
    rf_json_open(body, "plugins", "[");
    for (uint32_t i = 0; rf_registry_describe(server->catalog.registry, i, &plugin); i++) {
        put_plugin(body, server, &plugin);
    }
    for (uint32_t i = 0; i < rf_hooks_count(server->catalog.hooks); i++) {
        struct rf_hook_status status = rf_hooks_status(server->catalog.hooks, i);
        if (!status.ended) {
            put_hook(body, status);
        }
    }
    rf_json_close(body, "]");
}

void rf_api_plugin_list(struct rf_exchange *exchange)
{
    struct rf_buf body = {0};
    rf_json_open(&body, NULL, "{");
    rf_api_put_plugins(&body, exchange->host->base.server);
    rf_api_put_plugin_versions(&body, exchange->host);
    rf_json_close(&body, "}");
    rf_exchange_json(exchange, 200, &body);
}

/* ---- Metrics ------------------------------------------------------------------------------ */

/* The operation of each kind whose failures are shown also when there are none, so that an alert sees the first one. */
static enum rf_operation main_operation(uint32_t kind)
{
    return kind == COMPACTION  ? RF_OP_PICK
           : kind == CONFLICT  ? RF_OP_MERGE
           : kind == PLACEMENT ? RF_OP_PLACE
           : is_index(kind)    ? RF_OP_TERMS
                               : RF_OP_STORAGE;
}

static void put_failures(struct rf_buf *body, const struct rf_plugin_use *use, struct totals totals,
                         uint32_t kind)
{
    for (uint32_t o = 0; o < RF_OPERATIONS; o++) {
        if (totals.failures[o] != 0 || o == main_operation(kind)) {
            rf_buf_printf(
                body,
                "ringfort_plugin_failures_total{plugin=\"%s\",table=\"%s\",operation=\"%s\"} %llu\n",
                use->plugin, use->table, rf_operation_name((enum rf_operation)o),
                (unsigned long long)totals.failures[o]);
        }
    }
}

/* Names of plugins and tables need no escapes: the loader and the table files allow only letters, digits and -_. */
void rf_api_put_plugin_metrics(struct rf_buf *body, const struct rf_server *server)
{
    rf_api_metric_family(body, "ringfort_plugin_failures_total",
                         "Failed calls to plugins: faults, timeouts and invalid results.");
    for (uint32_t u = 0; u < server->catalog.tables.n * KINDS; u++) {
        const struct rf_plugin_use *use = listed_at(server, u);
        if (use != NULL) {
            put_failures(body, use, totals_at(server, u, use), u % KINDS);
        }
    }
    rf_api_metric_family(body, "ringfort_plugin_off",
                         "1 when a plugin is disabled for a table because it has failed.");
    for (uint32_t u = 0; u < server->catalog.tables.n * KINDS; u++) {
        const struct rf_plugin_use *use = listed_at(server, u);
        if (use != NULL) {
            rf_buf_printf(body, "ringfort_plugin_off{plugin=\"%s\",table=\"%s\"} %d\n", use->plugin,
                          use->table, totals_at(server, u, use).is_off);
        }
    }
}

/* ---- Enable ------------------------------------------------------------------------------- */

static bool has_one(const struct rf_query *query, const char *name)
{
    return rf_query_count(query, name) == 1 && rf_query_text(query, name).size != 0;
}

/* Returns the number of tables that use the plugin. @param table empty: all */
static uint32_t enable(struct rf_server *server, struct rf_slice plugin, struct rf_slice table,
                       uint32_t *ret_enabled)
{
    uint32_t n = 0;
    *ret_enabled = 0;
    for (uint32_t u = 0; u < server->catalog.tables.n * KINDS; u++) {
        struct rf_plugin_use *use = use_at(server, u);
        if (use != NULL && rf_slice_is(plugin, use->plugin) &&
            (table.size == 0 || rf_slice_is(table, use->table))) {
            *ret_enabled += rf_quarantine_end(use);
            n++;
        }
    }
    return n;
}

void rf_api_plugin_enable(struct rf_exchange *exchange)
{
    struct rf_thread *thread = &exchange->host->base;
    struct rf_query   query;
    struct rf_buf     body = {0};
    struct rf_task   *place = RF_NEW(struct rf_task);
    uint32_t          enabled = 0;
    if (place == NULL) {
        rf_exchange_problem(exchange, RF_NO_MEMORY, NULL, NULL);
    } else if (!rf_ok(rf_query_parse(&query, exchange->route->query, exchange->request->query)) ||
               !has_one(&query, "plugin") ||
               (rf_query_count(&query, "table") != 0 && !has_one(&query, "table"))) {
        rf_exchange_problem(exchange, RF_BAD_QUERY,
                            "use ?plugin=NAME and, for one table, &table=NAME", NULL);
    } else if (enable(thread->server, rf_query_text(&query, "plugin"),
                      rf_query_text(&query, "table"), &enabled) == 0) {
        rf_exchange_problem(exchange, RF_NOT_FOUND, "no matching table uses a plugin of this name",
                            NULL);
    } else {
        place->run = rf_control_host_place_again;
        rf_task_send(thread, thread->server->n_shards, place);
        place = NULL;
        rf_json_open(&body, NULL, "{");
        rf_json_u64(&body, "enabled", enabled);
        rf_json_close(&body, "}");
        rf_exchange_json(exchange, 200, &body);
    }
    rf_mem_free(place);
}
