#include "server/api/admin/verdict.h"

#include <string.h>

#include "base/mem.h"
#include "server/api/admin/node_problems.h"
#include "server/host/control_host.h"
#include "server/host/shard/stats.h"

bool rf_verdict_is_node(const struct rf_verdict *verdict, uint32_t m)
{
    const struct rf_ring *ring = verdict->view->ring;
    return ring->members[m].state != RF_MEMBER_LEFT && !rf_ring_is_former_id(ring, m);
}

/* Returns true if this node has lost data. It reads the store's statistics directly, because data is lost in crashes, and the node's
 * first report after a crash has no alarms yet. */
static bool has_own_loss(struct rf_server *server)
{
    struct rf_shard_host_stats stats = rf_shard_host_sum_stats(server);
    return stats.store.damages + stats.store.lost_partitions != 0;
}

static bool is_unfilled(const struct rf_view *view, uint64_t node)
{
    bool is = false;
    for (uint32_t t = 0; t < view->n_tables && !is; t++) {
        is = !view->tables[t].restoring && rf_table_is_unfilled(&view->tables[t], node);
    }
    return is;
}

static uint64_t find_troubles(struct rf_verdict *verdict, struct rf_shard_host *host,
                              const struct rf_member *member, uint16_t m)
{
    enum rf_storage_state storage = rf_shard_storage(host->shard, m);
    struct rf_figures     figures = {0};
    if (!rf_shard_alive(host->shard, m)) {
        return rf_shard_is_unreachable(host->shard, m) ? RF_NODE_IS_UNREACHABLE : RF_NODE_IS_DOWN;
    }
    (void)rf_reports_find(&host->base.server->control->reports, member, &figures);
    for (uint32_t t = 0; t < figures.n_tables; t++) {
        const struct rf_member_alarm alarm = {m, figures.tables[t]};
        rf_buf_append(&verdict->table_alarms, &alarm, sizeof(alarm));
    }
    verdict->facts[m] = figures.of[RF_FIGURE_ALARMS];
    verdict->any_fact |= verdict->facts[m];
    bool is_self = member->node == rf_db_node(host->base.server->db);
    return (figures.of[RF_FIGURE_ALARMS] & UINT32_MAX) |
           (is_self && has_own_loss(host->base.server) ? RF_ALARM_DAMAGED : 0) |
           (rf_ring_has_namesake(verdict->view->ring, m) ? RF_NODE_IS_REBUILDING : 0) |
           (rf_shard_circuit_open(host->shard, m, rf_loop_now(&host->base.loop).mono_us)
                ? RF_NODE_IS_SILENT
                : 0) |
           (is_unfilled(verdict->view, member->node) ? RF_NODE_IS_UNFILLED : 0) |
           (storage == RF_STORAGE_FULL ? RF_NODE_IS_FULL : 0) |
           (storage == RF_STORAGE_READ_ONLY ? RF_NODE_IS_READ_ONLY : 0) |
           (storage == RF_STORAGE_BEHIND ? RF_NODE_IS_BEHIND : 0);
}

/* A node that is stopping, is rebuilding, or has a bad disk or clock still knows the cluster, so its verdict is valid. */
struct rf_not_ready rf_verdict_cut_off(struct rf_shard_host *host)
{
    struct rf_not_ready reason = rf_api_not_ready(host);
    const char         *word = reason.word == NULL ? "" : reason.word;
    bool knows = rf_shard_view(host->shard) != NULL &&
                 (strcmp(word, "draining") == 0 || strcmp(word, "read_only") == 0 ||
                  strcmp(word, "clock_offset") == 0 || strcmp(word, "refilling") == 0 ||
                  strcmp(word, "rebuilding") == 0);
    return knows ? (struct rf_not_ready){NULL, NULL} : reason;
}

static bool is_away(const struct rf_verdict *verdict, uint64_t region)
{
    const struct rf_ring *ring = verdict->view->ring;
    bool                  has_owner = false;
    for (uint32_t m = 0; m < verdict->n_members; m++) {
        if (ring->regions[m] == region && rf_verdict_is_node(verdict, m)) {
            if ((verdict->troubles[m] & RF_NODE_IS_MISSING) == 0) {
                return false;
            }
            has_owner = has_owner || rf_member_has_tokens(&ring->members[m]);
        }
    }
    return has_owner && region != ring->own_region;
}

static void judge_regions(struct rf_verdict *verdict)
{
    const struct rf_ring *ring = verdict->view->ring;
    verdict->any &= ~RF_NODE_IS_MISSING;
    for (uint32_t m = 0; m < verdict->n_members; m++) {
        if ((verdict->troubles[m] & RF_NODE_IS_MISSING) != 0 &&
            is_away(verdict, ring->regions[m])) {
            verdict->troubles[m] = RF_NODE_IS_AWAY;
        }
        verdict->any |= verdict->troubles[m] & RF_NODE_IS_MISSING;
    }
}

static void judge_members(struct rf_verdict *verdict, struct rf_shard_host *host,
                          uint8_t *abilities)
{
    for (uint32_t m = 0; m < verdict->n_members; m++) {
        const struct rf_member *member = &verdict->view->ring->members[m];
        if (!rf_verdict_is_node(verdict, m)) {
            continue;
        }
        uint64_t found = verdict->troubles[m] = find_troubles(verdict, host, member, (uint16_t)m);
        verdict->n_nodes++;
        verdict->n_up += (found & RF_NODE_IS_MISSING) == 0;
        abilities[m] = (found & (RF_NODE_IS_MISSING | RF_NODE_IS_SILENT)) != 0 ? 0
                       : (found & (RF_NODE_IS_FULL | RF_NODE_IS_READ_ONLY)) != 0
                           ? RF_ANSWERS_READS
                           : RF_ANSWERS_READS | RF_TAKES_WRITES;
        abilities[m] |= (found & RF_ALARM_ABSTAINS) != 0 ? RF_ABSTAINS : 0;
        /* Only known flags are copied, so alarms that a later release adds are ignored. */
        for (size_t t = 0; t < rf_n_node_problems; t++) {
            verdict->any |= found & rf_node_problems[t].bit;
        }
    }
}

/* Returns the next alarm about this table from any node, or NULL at the end. @param at iteration state; start with 0 */
static const struct rf_member_alarm *next_alarm(const struct rf_verdict *verdict, uint64_t table,
                                                size_t *at)
{
    const struct rf_member_alarm *alarms = (const void *)verdict->table_alarms.data;
    while (*at < verdict->table_alarms.size / sizeof(*alarms)) {
        if (alarms[(*at)++].of.table == table) {
            return &alarms[*at - 1];
        }
    }
    return NULL;
}

uint64_t rf_verdict_table_alarms(const struct rf_verdict *verdict, uint64_t table)
{
    const struct rf_member_alarm *alarm = NULL;
    uint64_t                      alarms = 0;
    for (size_t at = 0; (alarm = next_alarm(verdict, table, &at)) != NULL;) {
        alarms |= alarm->of.alarms;
    }
    return alarms;
}

bool rf_verdict_is_short(const struct rf_verdict *verdict, uint32_t t)
{
    const struct rf_side *side = &verdict->all[t]->side[0];
    bool                  is = false;
    for (uint32_t r = 0; t < verdict->view->n_tables && r < side->regions.n; r++) {
        is = is || side->all.in_region[r] != side->regions.copies[r];
    }
    return is;
}

/* Computes the availability of a table whose placement this node does not know. It only detects that too few nodes are left for any key. */
static struct rf_availability judge_unplaced(const struct rf_verdict *verdict,
                                             const struct rf_table *table, const uint8_t *abilities)
{
    uint32_t n_readers = 0, n_writers = 0;
    for (uint32_t m = 0; m < verdict->n_members; m++) {
        bool is_owner = rf_member_has_tokens(&verdict->view->ring->members[m]);
        n_readers += is_owner && (abilities[m] & RF_ANSWERS_READS) != 0;
        n_writers += is_owner && (abilities[m] & RF_TAKES_WRITES) != 0;
    }
    struct rf_availability found = {{
        [RF_OUTAGE_READ] = n_readers == 0,
        [RF_OUTAGE_STRONG] = n_readers == 0 || n_readers < table->side[0].read_quorum,
        [RF_OUTAGE_WRITE] = n_writers == 0 || n_writers < table->side[0].write_quorum,
    }};
    found.lost[RF_OUTAGE_COPY] = found.lost[RF_OUTAGE_STRONG] + found.lost[RF_OUTAGE_WRITE] > 0;
    return found;
}

/* Returns false if no live node in this region can use the table. Otherwise those that cannot use it forward their requests to one that can. */
static bool has_coordinator(const struct rf_verdict *verdict, uint64_t table)
{
    const struct rf_ring         *ring = verdict->view->ring;
    const struct rf_member_alarm *alarm = NULL;
    uint32_t                      n_unusable = 0, n_live = 0;
    for (size_t at = 0; (alarm = next_alarm(verdict, table, &at)) != NULL;) {
        n_unusable += (alarm->of.alarms & RF_ALARM_TABLE_UNUSABLE) != 0 &&
                      ring->regions[alarm->member] == ring->own_region;
    }
    for (uint32_t m = 0; m < verdict->n_members && n_unusable != 0; m++) {
        n_live += rf_verdict_is_node(verdict, m) &&
                  (verdict->troubles[m] & RF_NODE_IS_MISSING) == 0 &&
                  ring->regions[m] == ring->own_region;
    }
    return n_unusable == 0 || n_live > n_unusable;
}

/* Computes a table's availability. @param abilities one entry per node, followed by scratch space of the same size */
static struct rf_availability judge_table(const struct rf_verdict *verdict,
                                          const struct rf_table *table, uint8_t *abilities)
{
    if (!has_coordinator(verdict, table->id)) {
        return (struct rf_availability){{1, 1, 1, 1}};
    }
    const struct rf_member_alarm *alarm = NULL;
    uint8_t *own = memcpy(abilities + verdict->n_members, abilities, verdict->n_members);
    for (size_t at = 0; (alarm = next_alarm(verdict, table->id, &at)) != NULL;) {
        own[alarm->member] &=
            (uint8_t)(RF_ABSTAINS |
                      ((alarm->of.severe & RF_ALARM_ENGINE_CLOSED) != 0 ? 0 : RF_ANSWERS_READS) |
                      ((alarm->of.severe & RF_ALARM_ENGINE_FULL) != 0 ? 0 : RF_TAKES_WRITES));
        if ((alarm->of.severe & RF_ALARM_TABLE_UNUSABLE) != 0) {
            own[alarm->member] = 0;
        }
    }
    bool is_placed =
        table->side[0].serving != NULL ||
        (rf_view_table_by_id(verdict->view, table->id) == table && rf_table_has_no_owner(table));
    return is_placed ? rf_availability_of(verdict->view, table, own)
                     : judge_unplaced(verdict, table, own);
}

void rf_verdict_fini(struct rf_verdict *verdict)
{
    rf_buf_fini(&verdict->table_alarms);
    rf_mem_free((void *)verdict->all);
    rf_mem_free(verdict->facts);
    rf_mem_free(verdict->troubles);
    rf_mem_free(verdict->tables);
}

/* Fills in verdict->all, which has room for `room` tables. */
static void list_tables(struct rf_verdict *verdict, const struct rf_catalog *catalog, uint32_t room)
{
    const struct rf_server_table *table = NULL;
    for (; verdict->n_tables < verdict->view->n_tables; verdict->n_tables++) {
        verdict->all[verdict->n_tables] = &verdict->view->tables[verdict->n_tables];
    }
    for (uint32_t at = 0; verdict->n_tables < room &&
                          (table = rf_table_slots_next(&catalog->tables, &at)) != NULL;) {
        if (table->problem[0] != 0 &&
            rf_view_table(verdict->view, rf_slice_str(table->config.table)) == NULL) {
            verdict->all[verdict->n_tables++] = &table->view;
        }
    }
}

bool rf_verdict_has_outage(const struct rf_verdict *verdict)
{
    return (verdict->any_fact & RF_ALARM_REQUESTS_OUTAGE) != 0;
}

static enum rf_verdict_level find_level(const struct rf_verdict *verdict)
{
    uint64_t limits = ((UINT64_C(1) << RF_LIMITS) - 1) << RF_FACT_LIMITS_SHIFT;
    if (verdict->cut_off.word != NULL || verdict->fails[RF_OUTAGE_READ] ||
        verdict->fails[RF_OUTAGE_STRONG] || verdict->fails[RF_OUTAGE_WRITE] ||
        rf_verdict_has_outage(verdict)) {
        return RF_VERDICT_UNAVAILABLE;
    }
    return verdict->any != 0 || verdict->restoring || verdict->is_short ||
                   (verdict->any_fact & (RF_ALARM_REQUESTS_FAIL | limits)) != 0
               ? RF_VERDICT_DEGRADED
               : RF_VERDICT_HEALTHY;
}

bool rf_verdict_init(struct rf_verdict *verdict, struct rf_shard_host *host)
{
    const struct rf_view    *view = rf_shard_view(host->shard);
    const struct rf_catalog *catalog = &host->base.server->catalog;
    uint32_t                 room = view == NULL ? 0 : view->n_tables + rf_catalog_count(catalog);
    *verdict = (struct rf_verdict){.shard = host->shard,
                                   .view = view,
                                   .n_members = view == NULL ? 0 : view->ring->n_members,
                                   .cut_off = rf_verdict_cut_off(host)};
    uint8_t *abilities = RF_NEW_ARRAY(uint8_t, 2 * verdict->n_members + 1);
    verdict->troubles = RF_NEW_ARRAY(uint64_t, verdict->n_members + 1);
    verdict->facts = RF_NEW_ARRAY(uint64_t, verdict->n_members + 1);
    verdict->all = RF_NEW_ARRAY(const struct rf_table *, room + 1);
    verdict->tables = RF_NEW_ARRAY(struct rf_availability, room + 1);
    if (abilities == NULL || verdict->troubles == NULL || verdict->facts == NULL ||
        verdict->all == NULL || verdict->tables == NULL) {
        rf_mem_free(abilities);
        rf_verdict_fini(verdict);
        return false;
    }
    if (view != NULL) {
        list_tables(verdict, catalog, room);
    }
    judge_members(verdict, host, abilities);
    if (view != NULL && view->ring->has_regions) {
        judge_regions(verdict);
    }
    for (uint32_t t = 0; t < verdict->n_tables; t++) {
        if (verdict->all[t]->restoring) { /* no client uses the table yet */
            verdict->restoring = true;
            continue;
        }
        verdict->is_short |= rf_verdict_is_short(verdict, t);
        verdict->tables[t] = judge_table(verdict, verdict->all[t], abilities);
        for (uint32_t l = 0; l < RF_OUTAGES; l++) {
            verdict->fails[l] |= verdict->tables[t].lost[l] > 0;
        }
    }
    rf_mem_free(abilities);
    verdict->level = find_level(verdict);
    return true;
}

bool rf_verdict_find_unusable(struct rf_shard_host *host, struct rf_buf *unusable)
{
    struct rf_verdict verdict;
    uint8_t           abilities[2 * RF_MEMBERS_MAX];
    if (!rf_verdict_init(&verdict, host)) {
        return false;
    }
    /* Count only plugins. A node that is down, or whose storage engine is closed, is likely to be back soon. */
    memset(abilities, RF_ABLE, verdict.n_members);
    struct rf_member_alarm *alarms = (void *)verdict.table_alarms.data;
    for (size_t i = 0; i < verdict.table_alarms.size / sizeof(*alarms); i++) {
        alarms[i].of.severe &= RF_ALARM_TABLE_UNUSABLE;
    }
    for (uint32_t t = 0; t < verdict.n_tables; t++) {
        if ((rf_verdict_table_alarms(&verdict, verdict.all[t]->id) & RF_ALARM_TABLE_UNUSABLE) !=
            0) {
            struct rf_unusable one = {verdict.all[t]->id,
                                      judge_table(&verdict, verdict.all[t], abilities)};
            rf_buf_append(unusable, &one, sizeof(one));
        }
    }
    rf_verdict_fini(&verdict);
    return !unusable->failed;
}
