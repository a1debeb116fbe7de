#include "server/api/admin/verdict.h"

#include <string.h>

#include "base/mem.h"
#include "http/json.h"
#include "server/api/admin/admin.h"
#include "server/api/admin/availability.h"
#include "server/host/control_host.h"
#include "server/host/control/region_change.h"
#include "server/host/shard/stats.h"

#define NAMED_MAX 5u /* nodes or tables named in one message */

/* Problems that this node observes about another node. They use the bits above the RF_ALARM_* flags that the node reports itself. */
#define DOWN (UINT64_C(1) << 32)
#define SILENT (UINT64_C(1) << 33)
#define FULL (UINT64_C(1) << 34)
#define READ_ONLY (UINT64_C(1) << 35)
#define BEHIND (UINT64_C(1) << 36)
/* The node is down together with its whole region, which is reported as one problem. */
#define AWAY (UINT64_C(1) << 37)
#define UNREACHABLE (UINT64_C(1) << 38) /* only from this node; other nodes still reach it */
#define REBUILDING (UINT64_C(1) << 39)  /* the node has lost its disk, and is back under a new id */
/* The node has missed the restore of a table that is in use. */
#define UNFILLED (UINT64_C(1) << 40)
#define MISSING (DOWN | AWAY | UNREACHABLE)

/* All node problems, the worst first. In `advice`, commands are between backticks, @ is replaced by the first affected node, and # by its region. */
static const struct trouble {
    uint64_t    bit;
    const char *code, *of_one, *of_many, *advice;
} troubles[] = {
    {RF_ALARM_SPLIT, "cluster_split",
     "sees that the cluster is split (split brain): another side continued without this one",
     "see that the cluster is split (split brain): another side continued without this one",
     "Both sides acknowledge writes that the other lacks. Choose the side to keep, and send all clients there. First save the other side's "
     "tables with `ringfort export`, and `ringfort import` what you need. Only then stop that side's nodes, start them with empty data "
     "directories and a node of this side as a seed, and join them. The log of @ names one of them (`cluster_split`)."},
    {RF_ALARM_CUT_OFF, "test_cut_off", "is partitioned from other regions for a drill",
     "are partitioned from other regions for a drill",
     "To end the drill, remove `cluster.test_cut_off` from the settings of @, and run `ringfort config reload` there."},
    {DOWN, "node_down", "is down", "are down",
     "Start @ again. If its disk is lost, start it with an empty data directory. If the machine is "
     "lost, run `ringfort cluster replace @ --with NODE` and `ringfort cluster commit`."},
    {UNREACHABLE, "node_unreachable", "is unreachable from here", "are unreachable from here",
     "Other nodes still reach @. Check the routes, firewalls and DNS between this node and its peer address."},
    {SILENT, "node_silent", "does not respond to requests", "do not respond to requests",
     "Restart @, or find out why its disk hangs."},
    {READ_ONLY, "disk_failed", "cannot write to its disk", "cannot write to their disks",
     "Check the disk, then restart @."},
    {FULL, "disk_full", "has a full disk", "have full disks",
     "Add space, or delete items and run `ringfort compaction start` on @."},
    {RF_ALARM_AUDIT_BEHIND, "audit_behind", "cannot write its audit log",
     "cannot write their audit logs",
     "@ rejects requests for audited tables, and administrative calls except on its unix "
     "socket. The disk of `audit.file` is full or hangs; the log (`audit_behind`) names the cause."},
    {RF_ALARM_AUDIT_DIVERTED, "audit_diverted", "cannot open its audit log after a rotation",
     "cannot open their audit logs after a rotation",
     "The node may not write the new `audit.file`, usually because logrotate has created it for another user. "
     "Until it can, @ writes to a file with the same name and `" RF_AUDIT_FALLBACK
     "`. Delete the new file, and use `nocreate` in the "
     "logrotate rule. The log (`audit_diverted`) has the error."},
    {RF_ALARM_AUDIT_NO_TABLE, "audit_no_table",
     "is configured to audit a table that does not exist",
     "are configured to audit tables that do not exist",
     "A name in `audit.read` or `audit.write` matches no table; the log of @ (`audit_no_table`) has it. Names are case-sensitive. "
     "Correct it and run `ringfort config reload`, or create the table."},
    {RF_ALARM_CLOCK_TIE, "clocks_tied", "sees a tie between two groups of clocks",
     "see a tie between two groups of clocks",
     "No majority agrees on the time, so a lock may have two holders. Check NTP on @."},
    {RF_ALARM_CLOCK, "clock_off", "has a wrong clock", "have wrong clocks",
     "@ rejects writes until its clock agrees with those of the others."},
    {RF_ALARM_REGION_DAMAGED, "region_damaged",
     "has lost data, as have too many other nodes of its region", "have lost data together",
     RF_REBUILD_REGION("#")},
    {REBUILDING, "node_rebuilding", "is rebuilding the data of its lost disk",
     "are rebuilding the data of their lost disks",
     "`ringfort cluster status` shows the progress of @. Wait until that is done before you stop another node."},
    {RF_ALARM_ABSTAINS, "data_unconfirmed",
     "does not count towards quorums, because its data may be outdated",
     "do not count towards quorums, because their data may be outdated",
     "Start the nodes that are down. The log of @ (`replica_abstains`) says what it waits for."},
    {RF_ALARM_DAMAGED, "data_damaged", "has lost data", "have lost data",
     "@ streams the rows from the other replicas. If this persists, see `ringfort repair status` there."},
    {UNFILLED, "node_unfilled", "has missed a restore", "have missed a restore",
     "@ streams the table from the other replicas. If this persists, see `ringfort repair status` there."},
    {RF_ALARM_ENGINE_CLOSED, "engine_closed", "cannot use the storage engine",
     "cannot use the storage engine", "`ringfort status` on @ names the cause."},
    {RF_ALARM_ENGINE_FULL, "engine_full", "has no room in the storage engine",
     "have no room in the storage engine",
     "@ rejects new values for it. Give the engine more room, or delete items and run `ringfort "
     "compaction start` on @. The keys of deleted items take room for the table's tombstone_grace."},
    {RF_ALARM_ENGINE_LOST, "rows_given_up", "has permanently lost rows",
     "have permanently lost rows",
     "They were only in memory, and their replicas crashed together. Write them again, or restore a backup. This alarm ends after an hour, or with `ringfort repair start --accept-loss --table TABLE` on @."},
    {RF_ALARM_ENGINE_UNSAVED, "no_room_to_save", "has no disk space to save the rows",
     "have no disk space to save the rows",
     "They are in memory, and a stop of @ may drop them. Add space, or stop one node at a time, and wait until its /health/ready is 200."},
    {RF_ALARM_TABLE_UNUSABLE, "table_unusable", "cannot serve the items", "cannot serve the items",
     "A conflict or placement plugin is missing or disabled; `ringfort plugin ls` on @ has the cause. Install a working "
     "version and run `ringfort plugin reload`, or try the same one again with `ringfort plugin enable`."},
    {RF_ALARM_PLUGIN, "plugin_problem", "has a table whose plugin is missing or disabled",
     "have tables whose plugins are missing or disabled",
     "`ringfort status` on @ names the table and the cause."},
    {RF_ALARM_CHANGE_STUCK, "change_stuck", "waits for a topology change that cannot finish",
     "wait for a topology change that cannot finish", "`ringfort cluster status` says what to do."},
    {RF_ALARM_DISK_LOW, "disk_low", "has little free disk space", "have little free disk space",
     "Make room or add space before @ rejects new values."},
    {RF_ALARM_CERTIFICATE, "certificate_expires", "has a certificate that expires within 30 days",
     "have certificates that expire within 30 days",
     "Run `ringfort cert renew`. `ringfort status` on @ names the file."},
    {RF_ALARM_CLIENT_CERTIFICATE, "client_certificate_expires",
     "has a client whose certificate expires soon", "have clients whose certificates expire soon",
     "`client_certificate_expires` in the log of @ names it. Run `ringfort cert renew NAME`, and restart the client with the new "
     "certificate. This problem ends an hour after the last use of the old one."},
    {RF_ALARM_TOKEN, "token_expires", "has an access token that expires soon or has just expired",
     "have an access token that expires soon or has just expired",
     "`ringfort token ls` marks it. Run `ringfort token rotate NAME --expires TIME` and give its clients the new secret, or revoke it. "
     "A token from the tokens file must be replaced in that file on @."},
    {BEHIND, "catching_up", "is catching up", "are catching up",
     "@ was down or unreachable, and is receiving the writes that it missed. Wait until that is "
     "done. If it was reachable all the time, "
     "its anti-entropy repair is too slow: see `ringfort repair status` there."},
    {RF_ALARM_STOPPING, "node_stopping", "is stopping", "are stopping",
     "Wait until @ is back before you stop another node."},
    {RF_ALARM_HOOK_BEHIND, "hook_behind", "has a hook that is more than a minute behind",
     "have hooks that are more than a minute behind", "See `ringfort plugin ls` and the log on @."},
    {RF_ALARM_TOMBSTONES, "tombstones_blocked", "keeps deleted items on disk for an absent node",
     "keep deleted items on disk for an absent node",
     "`ringfort status` on @ names that node. Start it again, or replace it."},
    {RF_ALARM_REPAIR_OFF, "repair_off", "does not run anti-entropy repair",
     "do not run anti-entropy repair",
     "Run `ringfort repair resume` on @, or set `repair.interval`."},
    {RF_ALARM_COMPACTION_OFF, "compaction_off", "has compaction disabled",
     "have compaction disabled",
     "Set `storage.compaction: on` on @, and run `ringfort config reload`."},
};
#define N_TROUBLES (sizeof(troubles) / sizeof(troubles[0]))

static const struct request_kind {
    const char *name, *code, *words;
} kinds[RF_OUTAGE_COPY] = {
    [RF_OUTAGE_READ] = {"read", "reads_fail", "Eventual reads"},
    [RF_OUTAGE_STRONG] = {"strong", "strong_reads_fail", "Strong reads"},
    [RF_OUTAGE_WRITE] = {"write", "writes_fail", "Writes"},
};

enum level { HEALTHY, DEGRADED, UNAVAILABLE };

struct member_alarm {
    uint32_t              member;
    struct rf_table_alarm of;
};

struct verdict {
    const struct rf_shard *shard;
    const struct rf_view  *view; /* NULL if the node has no view yet */
    uint32_t               n_members, n_tables;
    /* The tables of the view, followed by those that it lacks because this node cannot load their plugins. */
    const struct rf_table **all;
    uint64_t               *facts;             /* RF_FIGURE_ALARMS as reported, by node index */
    uint64_t               *troubles;          /* problem flags by node index */
    struct rf_availability *tables;            /* by table index */
    struct rf_buf           table_alarms;      /* struct member_alarm */
    struct rf_not_ready     cut_off;           /* why this node cannot judge the cluster */
    uint64_t                any;               /* union of all nodes' problem flags */
    bool                    fails[RF_OUTAGES]; /* whether each kind of outage affects any key */
    bool                    restoring;         /* some table is closed for a restore */
    /* Some table has more replicas in a region than the region has nodes. */
    bool       is_short;
    uint64_t   any_fact;      /* union of all nodes' `facts` */
    uint32_t   n_nodes, n_up; /* excluding nodes that have left */
    enum level level;
};

/* ---- Computing the verdict ---------------------------------------------------------------- */

/* Returns true if the ring entry is a current node, and false for a node that has left or the former id of a node that lost its disk. */
static bool is_node(const struct verdict *verdict, uint32_t m)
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

static uint64_t find_troubles(struct verdict *verdict, struct rf_shard_host *host,
                              const struct rf_member *member, uint16_t m)
{
    enum rf_storage_state storage = rf_shard_storage(host->shard, m);
    struct rf_figures     figures = {0};
    if (!rf_shard_alive(host->shard, m)) {
        return rf_shard_is_unreachable(host->shard, m) ? UNREACHABLE : DOWN;
    }
    (void)rf_reports_find(&host->base.server->control->reports, member, &figures);
    for (uint32_t t = 0; t < figures.n_tables; t++) {
        const struct member_alarm alarm = {m, figures.tables[t]};
        rf_buf_append(&verdict->table_alarms, &alarm, sizeof(alarm));
    }
    verdict->facts[m] = figures.of[RF_FIGURE_ALARMS];
    verdict->any_fact |= verdict->facts[m];
    bool is_self = member->node == rf_db_node(host->base.server->db);
    return (figures.of[RF_FIGURE_ALARMS] & UINT32_MAX) |
           (is_self && has_own_loss(host->base.server) ? RF_ALARM_DAMAGED : 0) |
           (rf_ring_has_namesake(verdict->view->ring, m) ? REBUILDING : 0) |
           (rf_shard_circuit_open(host->shard, m, rf_loop_now(&host->base.loop).mono_us) ? SILENT
                                                                                         : 0) |
           (is_unfilled(verdict->view, member->node) ? UNFILLED : 0) |
           (storage == RF_STORAGE_FULL ? FULL : 0) |
           (storage == RF_STORAGE_READ_ONLY ? READ_ONLY : 0) |
           (storage == RF_STORAGE_BEHIND ? BEHIND : 0);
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

static bool is_away(const struct verdict *verdict, uint64_t region)
{
    const struct rf_ring *ring = verdict->view->ring;
    bool                  has_owner = false;
    for (uint32_t m = 0; m < verdict->n_members; m++) {
        if (ring->regions[m] == region && is_node(verdict, m)) {
            if ((verdict->troubles[m] & MISSING) == 0) {
                return false;
            }
            has_owner = has_owner || rf_member_has_tokens(&ring->members[m]);
        }
    }
    return has_owner && region != ring->own_region;
}

static void judge_regions(struct verdict *verdict)
{
    const struct rf_ring *ring = verdict->view->ring;
    verdict->any &= ~MISSING;
    for (uint32_t m = 0; m < verdict->n_members; m++) {
        if ((verdict->troubles[m] & MISSING) != 0 && is_away(verdict, ring->regions[m])) {
            verdict->troubles[m] = AWAY;
        }
        verdict->any |= verdict->troubles[m] & MISSING;
    }
}

static void judge_members(struct verdict *verdict, struct rf_shard_host *host, uint8_t *abilities)
{
    for (uint32_t m = 0; m < verdict->n_members; m++) {
        const struct rf_member *member = &verdict->view->ring->members[m];
        if (!is_node(verdict, m)) {
            continue;
        }
        uint64_t found = verdict->troubles[m] = find_troubles(verdict, host, member, (uint16_t)m);
        verdict->n_nodes++;
        verdict->n_up += (found & MISSING) == 0;
        abilities[m] = (found & (MISSING | SILENT)) != 0   ? 0
                       : (found & (FULL | READ_ONLY)) != 0 ? RF_ANSWERS_READS
                                                           : RF_ANSWERS_READS | RF_TAKES_WRITES;
        abilities[m] |= (found & RF_ALARM_ABSTAINS) != 0 ? RF_ABSTAINS : 0;
        /* Only known flags are copied, so alarms that a later release adds are ignored. */
        for (size_t t = 0; t < N_TROUBLES; t++) {
            verdict->any |= found & troubles[t].bit;
        }
    }
}

/* Returns the next alarm about this table from any node, or NULL at the end. @param at iteration state; start with 0 */
static const struct member_alarm *next_alarm(const struct verdict *verdict, uint64_t table,
                                             size_t *at)
{
    const struct member_alarm *alarms = (const void *)verdict->table_alarms.data;
    while (*at < verdict->table_alarms.size / sizeof(*alarms)) {
        if (alarms[(*at)++].of.table == table) {
            return &alarms[*at - 1];
        }
    }
    return NULL;
}

/* Returns the union of all nodes' alarms about this table. */
static uint64_t alarms_of(const struct verdict *verdict, uint64_t table)
{
    const struct member_alarm *alarm = NULL;
    uint64_t                   alarms = 0;
    for (size_t at = 0; (alarm = next_alarm(verdict, table, &at)) != NULL;) {
        alarms |= alarm->of.alarms;
    }
    return alarms;
}

/* Returns true if a region has fewer nodes than the table's replication factor there. @param t the table's index */
static bool is_short(const struct verdict *verdict, uint32_t t)
{
    const struct rf_side *side = &verdict->all[t]->side[0];
    bool                  is = false;
    for (uint32_t r = 0; t < verdict->view->n_tables && r < side->regions.n; r++) {
        is = is || side->all.in_region[r] != side->regions.copies[r];
    }
    return is;
}

/* Computes the availability of a table whose placement this node does not know. It only detects that too few nodes are left for any key. */
static struct rf_availability judge_unplaced(const struct verdict  *verdict,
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
static bool has_coordinator(const struct verdict *verdict, uint64_t table)
{
    const struct rf_ring      *ring = verdict->view->ring;
    const struct member_alarm *alarm = NULL;
    uint32_t                   n_unusable = 0, n_live = 0;
    for (size_t at = 0; (alarm = next_alarm(verdict, table, &at)) != NULL;) {
        n_unusable += (alarm->of.alarms & RF_ALARM_TABLE_UNUSABLE) != 0 &&
                      ring->regions[alarm->member] == ring->own_region;
    }
    for (uint32_t m = 0; m < verdict->n_members && n_unusable != 0; m++) {
        n_live += is_node(verdict, m) && (verdict->troubles[m] & MISSING) == 0 &&
                  ring->regions[m] == ring->own_region;
    }
    return n_unusable == 0 || n_live > n_unusable;
}

/* Computes a table's availability. @param abilities one entry per node, followed by scratch space of the same size */
static struct rf_availability judge_table(const struct verdict  *verdict,
                                          const struct rf_table *table, uint8_t *abilities)
{
    if (!has_coordinator(verdict, table->id)) {
        return (struct rf_availability){{1, 1, 1, 1}};
    }
    const struct member_alarm *alarm = NULL;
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

static void fini_verdict(struct verdict *verdict)
{
    rf_buf_fini(&verdict->table_alarms);
    rf_mem_free((void *)verdict->all);
    rf_mem_free(verdict->facts);
    rf_mem_free(verdict->troubles);
    rf_mem_free(verdict->tables);
}

/* Fills in verdict->all, which has room for `room` tables. */
static void list_tables(struct verdict *verdict, const struct rf_catalog *catalog, uint32_t room)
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

static bool has_outage(const struct verdict *verdict)
{
    return (verdict->any_fact & RF_ALARM_REQUESTS_OUTAGE) != 0;
}

static enum level find_level(const struct verdict *verdict)
{
    uint64_t limits = ((UINT64_C(1) << RF_LIMITS) - 1) << RF_FACT_LIMITS_SHIFT;
    if (verdict->cut_off.word != NULL || verdict->fails[RF_OUTAGE_READ] ||
        verdict->fails[RF_OUTAGE_STRONG] || verdict->fails[RF_OUTAGE_WRITE] ||
        has_outage(verdict)) {
        return UNAVAILABLE;
    }
    return verdict->any != 0 || verdict->restoring || verdict->is_short ||
                   (verdict->any_fact & (RF_ALARM_REQUESTS_FAIL | limits)) != 0
               ? DEGRADED
               : HEALTHY;
}

/* Computes the verdict. Returns false if out of memory; then there is nothing to free. */
static bool init_verdict(struct verdict *verdict, struct rf_shard_host *host)
{
    const struct rf_view    *view = rf_shard_view(host->shard);
    const struct rf_catalog *catalog = &host->base.server->catalog;
    uint32_t                 room = view == NULL ? 0 : view->n_tables + rf_catalog_count(catalog);
    *verdict = (struct verdict){.shard = host->shard,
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
        fini_verdict(verdict);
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
        verdict->is_short |= is_short(verdict, t);
        verdict->tables[t] = judge_table(verdict, verdict->all[t], abilities);
        for (uint32_t l = 0; l < RF_OUTAGES; l++) {
            verdict->fails[l] |= verdict->tables[t].lost[l] > 0;
        }
    }
    rf_mem_free(abilities);
    verdict->level = find_level(verdict);
    return true;
}

/* ---- Problems ----------------------------------------------------------------------------- */

/* The names of the nodes or tables that a problem affects. */
struct names {
    uint32_t      n;
    const char   *first[NAMED_MAX];
    struct rf_buf json;
};

static void add_name(struct names *names, const char *name)
{
    if (names->n < NAMED_MAX) {
        names->first[names->n] = name;
    }
    rf_buf_append_str(&names->json, names->n++ == 0 ? "" : ",");
    rf_json_string(&names->json, rf_slice_str(name));
}

/* Appends a list of names, such as "a", "a and b" or "a, b, c, d, e and 7 more". */
static void put_names(struct rf_buf *text, const struct names *names)
{
    for (uint32_t i = 0; i < names->n && i < NAMED_MAX; i++) {
        rf_buf_append_str(text, i == 0 ? "" : i + 1 == names->n ? " and " : ", ");
        rf_buf_append_str(text, names->first[i]);
    }
    if (names->n > NAMED_MAX) {
        rf_buf_append_str(text, " and ");
        rf_buf_append_u64(text, names->n - NAMED_MAX);
        rf_buf_append_str(text, " more");
    }
}

struct problem {
    const char   *code;
    bool          critical;
    struct rf_buf text, advice;
    struct names  nodes, tables;
};

/* Appends the problem as a JSON object, and frees its buffers. */
static void put_problem(struct rf_buf *body, struct problem *problem)
{
    struct rf_buf *parts[] = {&problem->text, &problem->advice, &problem->nodes.json,
                              &problem->tables.json};
    rf_json_open(body, NULL, "{");
    rf_json_text(body, "code", problem->code);
    rf_json_text(body, "severity", problem->critical ? "critical" : "warning");
    rf_json_name(body, "text");
    rf_json_string(body, rf_buf_slice(&problem->text));
    rf_json_name(body, "advice");
    rf_json_string(body, rf_buf_slice(&problem->advice));
    rf_json_open(body, "nodes", "[");
    rf_buf_append_slice(body, rf_buf_slice(&problem->nodes.json));
    rf_json_close(body, "]");
    rf_json_open(body, "tables", "[");
    rf_buf_append_slice(body, rf_buf_slice(&problem->tables.json));
    rf_json_close(body, "]");
    rf_json_close(body, "}");
    for (size_t i = 0; i < sizeof(parts) / sizeof(parts[0]); i++) {
        body->failed = body->failed || parts[i]->failed;
        rf_buf_fini(parts[i]);
    }
}

static void put_seeds(struct rf_buf *advice, const struct rf_node_config *config)
{
    const struct rf_addresses *seeds = &config->cluster.seeds;
    struct names               names = {0};
    for (uint32_t i = 0; i < seeds->n; i++) {
        add_name(&names, seeds->list[i]);
    }
    rf_buf_append_str(advice, " Its cluster.seeds are ");
    put_names(advice, &names);
    rf_buf_append_str(advice, ": start them, or see in its log why they do not respond.");
    if (seeds->n == 1) {
        rf_buf_printf(advice, " " RF_OWN_SEED_ADVICE, config->advertise.peer);
    }
    rf_buf_fini(&names.json);
}

static void put_cut_off(struct rf_buf *body, const struct verdict *verdict,
                        const struct rf_node_config *config)
{
    const char    *node = config->node.name;
    struct problem problem = {.code = "not_ready", .critical = true};
    add_name(&problem.nodes, node);
    rf_buf_append_str(&problem.text, node);
    rf_buf_append_str(&problem.text, " is not ready for requests");
    rf_buf_append_str(&problem.advice, "Another node may know more about the cluster. Reason: ");
    rf_buf_append_str(&problem.advice, verdict->cut_off.text);
    rf_buf_append_str(&problem.advice, ".");
    if (verdict->n_nodes == 0 && config->cluster.seeds.n != 0 &&
        strcmp(verdict->cut_off.word, "starting") == 0) {
        put_seeds(&problem.advice, config);
    }
    put_problem(body, &problem);
}

static void put_failing(struct rf_buf *body, const struct verdict *verdict, uint32_t loss)
{
    struct problem problem = {.code = kinds[loss].code, .critical = true};
    for (uint32_t t = 0; t < verdict->n_tables; t++) {
        if (verdict->tables[t].lost[loss] > 0) {
            add_name(&problem.tables, verdict->all[t]->name);
        }
    }
    rf_buf_append_str(&problem.text, kinds[loss].words);
    rf_buf_append_str(&problem.text, problem.tables.n == 1 ? " fail for keys of the table "
                                                           : " fail for keys of the tables ");
    put_names(&problem.text, &problem.tables);
    rf_buf_append_str(
        &problem.advice,
        verdict->fails[RF_OUTAGE_COPY]
            ? "Too few of their replicas can serve them."
            : "Fewer nodes own data than the quorum needs. Add nodes, or lower the quorum.");
    put_problem(body, &problem);
}

static void put_alarmed_tables(struct problem *problem, const struct verdict *verdict, uint64_t bit)
{
    for (uint32_t t = 0; t < verdict->n_tables; t++) {
        if ((alarms_of(verdict, verdict->all[t]->id) & bit) != 0) {
            add_name(&problem->tables, verdict->all[t]->name);
        }
    }
    if (problem->tables.n != 0) {
        rf_buf_append_str(&problem->text,
                          problem->tables.n == 1 ? " of the table " : " of the tables ");
        put_names(&problem->text, &problem->tables);
    }
}

/* Appends the region's name if all nodes with this problem are in one region, because they then probably share a cause. */
static void put_common_region(struct problem *problem, const struct verdict *verdict, uint64_t bit)
{
    const struct rf_ring *ring = verdict->view->ring;
    struct rf_slice       name = rf_slice(NULL, 0);
    for (uint32_t m = 0; m < verdict->n_members; m++) {
        if ((verdict->troubles[m] & bit) == 0) {
            continue;
        }
        if (name.size != 0 && !rf_slice_eq(name, rf_rack_region(ring->members[m].rack))) {
            return;
        }
        name = rf_rack_region(ring->members[m].rack);
    }
    rf_buf_printf(&problem->text, " in the region %.*s", (int)name.size, (const char *)name.data);
}

static void put_trouble(struct rf_buf *body, const struct verdict *verdict,
                        const struct trouble *trouble)
{
    struct problem  problem = {.code = trouble->code, .critical = trouble->bit == RF_ALARM_SPLIT};
    struct rf_slice region = rf_slice(NULL, 0);
    for (uint32_t m = 0; m < verdict->n_members; m++) {
        if ((verdict->troubles[m] & trouble->bit) != 0) {
            region = problem.nodes.n == 0 ? rf_rack_region(verdict->view->ring->members[m].rack)
                                          : region;
            add_name(&problem.nodes, verdict->view->ring->members[m].name);
        }
    }
    put_names(&problem.text, &problem.nodes);
    if (problem.nodes.n > 1 && verdict->view->ring->has_regions) {
        put_common_region(&problem, verdict, trouble->bit);
    }
    rf_buf_append_str(&problem.text, " ");
    rf_buf_append_str(&problem.text, problem.nodes.n == 1 ? trouble->of_one : trouble->of_many);
    put_alarmed_tables(&problem, verdict, trouble->bit);
    for (const char *at = trouble->advice; *at != 0; at++) {
        if (*at == '@') {
            rf_buf_append_str(&problem.advice, problem.nodes.first[0]);
        } else if (*at == '#') {
            rf_buf_append_slice(&problem.advice, region);
        } else {
            rf_buf_append(&problem.advice, at, 1);
        }
    }
    bool is_for_all = (trouble->bit & (RF_ALARM_SPLIT | RF_ALARM_REGION_DAMAGED)) != 0;
    rf_buf_append_str(&problem.advice,
                      problem.nodes.n == 1 || is_for_all ? "" : " Likewise for the others.");
    put_problem(body, &problem);
}

/* Appends the problem of an unreachable region. It does so only for the region's first node, so that each region is reported once. */
static void put_away(struct rf_buf *body, const struct verdict *verdict, uint32_t member)
{
    const struct rf_ring *ring = verdict->view->ring;
    uint64_t              region = ring->regions[member];
    struct rf_slice       name = rf_rack_region(ring->members[member].rack);
    struct problem        problem = {.code = "region_unreachable"};
    bool                  is_heard = false;
    for (uint32_t m = 0; m < verdict->n_members; m++) {
        if (verdict->troubles[m] == AWAY && ring->regions[m] == region) {
            if (m < member) {
                return;
            }
            add_name(&problem.nodes, ring->members[m].name);
            is_heard = is_heard || rf_shard_is_unreachable(verdict->shard, (uint16_t)m);
        }
    }
    for (uint32_t t = 0; t < verdict->n_tables; t++) {
        const struct rf_table *table = verdict->all[t];
        struct rf_regions      regions =
            rf_regions_or(&table->side[0].regions, ring->first_region, table->side[0].copies);
        if (rf_regions_find(&regions, region) != regions.n) {
            add_name(&problem.tables, table->name);
        }
    }
    rf_buf_printf(&problem.text, "The region %.*s is unreachable%s", (int)name.size,
                  (const char *)name.data, is_heard ? " from here" : "");
    if (problem.tables.n != 0) {
        rf_buf_append_str(&problem.advice, "In ");
        put_names(&problem.advice, &problem.tables);
        rf_buf_append_str(
            &problem.advice,
            ", the following wait for the region: replication of the writes that only it has, "
            "the removal of deleted items from disk, "
            "and, unless the table is global, topology changes and the rebuilding of lost disks. ");
    }
    if ((verdict->any & RF_ALARM_CUT_OFF) != 0) {
        rf_buf_append_str(&problem.advice, "End the drill: `cluster.test_cut_off` is set.");
    } else if (is_heard) {
        rf_buf_append_str(
            &problem.advice,
            "Other nodes still reach the region, so it is running. Fix the link to it.");
    } else {
        rf_buf_printf(&problem.advice,
                      "Check the link, and whether a drill has set `cluster.test_cut_off` "
                      "there. If the region is permanently lost, shut it "
                      "down and run `ringfort cluster remove --region %.*s`.",
                      (int)name.size, (const char *)name.data);
    }
    put_problem(body, &problem);
}

static void put_short(struct rf_buf *body, const struct verdict *verdict)
{
    struct problem problem = {.code = "region_lacks_nodes"};
    for (uint32_t t = 0; t < verdict->n_tables; t++) {
        const struct rf_table *table = verdict->all[t];
        if (is_short(verdict, t)) {
            add_name(&problem.tables, table->name);
        }
    }
    rf_buf_append_str(&problem.text, "A region has fewer nodes than replicas of ");
    put_names(&problem.text, &problem.tables);
    rf_buf_append_str(
        &problem.advice,
        "Compare the replicas in `ringfort status` with the regions in `ringfort cluster "
        "status`. Add nodes there, or change the table's regions with `ringfort table apply`.");
    put_problem(body, &problem);
}

/* Reports the tables that are being restored. The cluster cannot tell a running restore from an interrupted one. */
static void put_restoring(struct rf_buf *body, const struct verdict *verdict)
{
    struct problem problem = {.code = "table_restoring"};
    for (uint32_t t = 0; t < verdict->n_tables; t++) {
        if (verdict->all[t]->restoring) {
            add_name(&problem.tables, verdict->all[t]->name);
        }
    }
    rf_buf_append_str(&problem.text, problem.tables.n == 1 ? "The table " : "The tables ");
    put_names(&problem.text, &problem.tables);
    rf_buf_append_str(&problem.text, problem.tables.n == 1 ? " is" : " are");
    rf_buf_append_str(&problem.text, " being restored, and closed to clients");
    rf_buf_append_str(&problem.advice,
                      "If `ringfort backup restore` no longer runs, run the same command "
                      "again to continue it, or abandon it with `ringfort table drop`.");
    put_problem(body, &problem);
}

/* Adds the nodes whose clients get errors to the problem, and begins its advice with the most frequent error on the first of them.
 * @param mask, wanted select the nodes by their alarm flags */
static bool find_errors(struct problem *problem, const struct verdict *verdict, uint64_t mask,
                        uint64_t wanted)
{
    for (uint32_t m = 0; m < verdict->n_members; m++) {
        const char *name = verdict->view->ring->members[m].name;
        uint64_t    code = (verdict->facts[m] >> RF_FACT_CODE_SHIFT) & UINT8_MAX;
        if (code == RF_OK || (verdict->facts[m] & mask) != wanted) {
            continue;
        }
        if (problem->nodes.n == 0 && code < RF_RC_COUNT) { /* a later release may have more codes */
            rf_buf_printf(&problem->advice, "The most frequent error on %s is %s: %s. ", name,
                          rf_rc_code((enum rf_rc)code), rf_rc_text((enum rf_rc)code));
        }
        add_name(&problem->nodes, name);
    }
    return problem->nodes.n != 0;
}

/* Reports the nodes whose requests fail, or only those that have an outage if there are any. */
static void put_failures(struct rf_buf *body, const struct verdict *verdict)
{
    struct problem problem = {.code = "requests_fail", .critical = has_outage(verdict)};
    uint64_t       worst = problem.critical ? RF_ALARM_REQUESTS_OUTAGE : RF_ALARM_REQUESTS_FAIL;
    if (!find_errors(&problem, verdict, worst, worst)) {
        return;
    }
    rf_buf_append_str(&problem.text, problem.critical ? "Requests to " : "Some requests to ");
    put_names(&problem.text, &problem.nodes);
    rf_buf_printf(&problem.text, " have failed in the last %u seconds", RF_FAILURES_WINDOW_S);
    rf_buf_append_str(&problem.advice,
                      "Fix any other problem first. The responses have details, and so has the log "
                      "(`request_failed`).");
    put_problem(body, &problem);
}

/* Reports the nodes that reject requests, for example because of a rate limit. This is the only problem that a healthy cluster can have. */
static void put_rejections(struct rf_buf *body, const struct verdict *verdict)
{
    struct problem problem = {.code = "requests_rejected"};
    if (!find_errors(&problem, verdict, RF_ALARM_REQUESTS_FAIL, 0)) {
        return;
    }
    rf_buf_append_str(&problem.text, "Some requests to ");
    put_names(&problem.text, &problem.nodes);
    rf_buf_printf(&problem.text, " were rejected in the last %u seconds", RF_FAILURES_WINDOW_S);
    rf_buf_append_str(&problem.advice,
                      "The responses name the cause. Rejections do not change the verdict.");
    put_problem(body, &problem);
}

/* Reports a fixed limit if it is nearly reached. */
static void put_limit(struct rf_buf *body, const struct verdict *verdict, enum rf_limit limit)
{
    const struct rf_limit_info *info = &rf_limit_infos[limit];
    struct problem              problem = {.code = "limit_near"};
    uint64_t                    bit = UINT64_C(1) << (RF_FACT_LIMITS_SHIFT + limit);
    if ((verdict->any_fact & bit) == 0) {
        return;
    }
    for (uint32_t m = 0; m < verdict->n_members && info->is_per_node; m++) {
        if ((verdict->facts[m] & bit) != 0) {
            add_name(&problem.nodes, verdict->view->ring->members[m].name);
        }
    }
    put_names(&problem.text, &problem.nodes);
    rf_buf_printf(&problem.text, "%s used at least %u%% of the %u %s",
                  !info->is_per_node     ? "The cluster has"
                  : problem.nodes.n == 1 ? " has"
                                         : " have",
                  RF_LIMIT_WARN_PERCENT, info->max, info->unit);
    rf_buf_printf(&problem.advice, "This limit cannot be raised. %s", info->advice);
    put_problem(body, &problem);
}

static void put_problems(struct rf_buf *body, const struct verdict *verdict,
                         const struct rf_node_config *config)
{
    rf_json_open(body, "problems", "[");
    if (verdict->cut_off.word != NULL) {
        put_cut_off(body, verdict, config);
    }
    for (uint32_t l = 0; l < RF_OUTAGE_COPY; l++) {
        if (verdict->fails[l]) {
            put_failing(body, verdict, l);
        }
    }
    for (uint32_t m = 0; m < verdict->n_members; m++) {
        if (verdict->troubles[m] == AWAY) {
            put_away(body, verdict, m);
        }
    }
    for (size_t t = 0; t < N_TROUBLES; t++) {
        if ((verdict->any & troubles[t].bit) != 0) {
            put_trouble(body, verdict, &troubles[t]);
        }
    }
    put_failures(body, verdict);
    put_rejections(body, verdict);
    for (enum rf_limit l = 0; l < RF_LIMITS; l++) {
        put_limit(body, verdict, l);
    }
    if (verdict->is_short) {
        put_short(body, verdict);
    }
    if (verdict->restoring) {
        put_restoring(body, verdict);
    }
    rf_json_close(body, "]");
}

/* ---- JSON and metrics --------------------------------------------------------------------- */

static const char *const level_names[] = {"healthy", "degraded", "unavailable"};

/* Prints significant digits instead of fixed decimals, so that a small positive fraction never appears as 0. */
static void put_share(struct rf_buf *body, double share)
{
    rf_buf_printf(body, "%.4g", share);
}

static void put_affected_tables(struct rf_buf *body, const struct verdict *verdict)
{
    rf_json_open(body, "affected_tables", "[");
    for (uint32_t t = 0; t < verdict->n_tables; t++) {
        const double *lost = verdict->tables[t].lost;
        bool fails = lost[RF_OUTAGE_READ] + lost[RF_OUTAGE_STRONG] + lost[RF_OUTAGE_WRITE] > 0;
        if (!fails && lost[RF_OUTAGE_COPY] <= 0) {
            continue;
        }
        rf_json_open(body, NULL, "{");
        rf_json_text(body, "name", verdict->all[t]->name);
        rf_json_text(body, "verdict", level_names[fails ? UNAVAILABLE : DEGRADED]);
        rf_json_name(body, "missing_a_replica");
        put_share(body, lost[RF_OUTAGE_COPY]);
        rf_json_open(body, "failing", "{");
        for (uint32_t l = 0; l < RF_OUTAGE_COPY; l++) {
            rf_json_name(body, kinds[l].name);
            put_share(body, lost[l]);
        }
        rf_json_close(body, "}");
        rf_json_close(body, "}");
    }
    rf_json_close(body, "]");
}

void rf_verdict_put_json(struct rf_buf *body, const char *name, struct rf_shard_host *host)
{
    const struct rf_node_config *config = &host->base.server->config;
    struct verdict               verdict;
    if (!init_verdict(&verdict, host)) {
        body->failed = true;
        return;
    }
    rf_json_open(body, name, "{");
    rf_json_text(body, "verdict", level_names[verdict.level]);
    rf_json_text(body, "cluster", config->cluster.name);
    rf_json_text(body, "seen_by", config->node.name);
    rf_json_u64(body, "nodes_up", verdict.n_up);
    rf_json_u64(body, "nodes_total", verdict.n_nodes);
    rf_json_open(body, "serves", "{");
    for (uint32_t l = 0; l < RF_OUTAGE_COPY; l++) {
        rf_json_bool(body, kinds[l].name, verdict.cut_off.word == NULL && !verdict.fails[l]);
    }
    rf_json_close(body, "}");
    put_problems(body, &verdict, config);
    put_affected_tables(body, &verdict);
    rf_json_close(body, "}");
    fini_verdict(&verdict);
}

static void put_own_problems(struct rf_buf *body, const struct verdict *verdict, uint64_t node)
{
    uint16_t self =
        verdict->view == NULL ? RF_NO_MEMBER : rf_ring_by_node(verdict->view->ring, node);
    uint64_t own = self == RF_NO_MEMBER ? 0 : verdict->troubles[self];
    rf_api_metric_family(
        body, "ringfort_node_problem",
        "1 when `ringfort health` reports the problem with this code for this node.");
    for (size_t t = 0; t < N_TROUBLES; t++) {
        if ((troubles[t].bit & (MISSING | SILENT)) == 0) { /* only other nodes can see those */
            rf_buf_printf(body, "ringfort_node_problem{code=\"%s\"} %d\n", troubles[t].code,
                          (own & troubles[t].bit) != 0);
        }
    }
}

bool rf_verdict_find_unusable(struct rf_shard_host *host, struct rf_buf *unusable)
{
    struct verdict verdict;
    uint8_t        abilities[2 * RF_MEMBERS_MAX];
    if (!init_verdict(&verdict, host)) {
        return false;
    }
    /* Count only plugins. A node that is down, or whose storage engine is closed, is likely to be back soon. */
    memset(abilities, RF_ABLE, verdict.n_members);
    struct member_alarm *alarms = (void *)verdict.table_alarms.data;
    for (size_t i = 0; i < verdict.table_alarms.size / sizeof(*alarms); i++) {
        alarms[i].of.severe &= RF_ALARM_TABLE_UNUSABLE;
    }
    for (uint32_t t = 0; t < verdict.n_tables; t++) {
        if ((alarms_of(&verdict, verdict.all[t]->id) & RF_ALARM_TABLE_UNUSABLE) != 0) {
            struct rf_unusable one = {verdict.all[t]->id,
                                      judge_table(&verdict, verdict.all[t], abilities)};
            rf_buf_append(unusable, &one, sizeof(one));
        }
    }
    fini_verdict(&verdict);
    return !unusable->failed;
}

void rf_verdict_put_metrics(struct rf_buf *body, struct rf_shard_host *host)
{
    struct verdict verdict;
    if (!init_verdict(&verdict, host)) {
        body->failed = true;
        return;
    }
    rf_api_metric(body, "ringfort_ready", "1 when /health/ready returns 200.",
                  rf_api_not_ready(host).word == NULL);
    rf_api_metric(body, "ringfort_cluster_health",
                  "The verdict of `ringfort health`: 0 healthy, 1 degraded, 2 unavailable.",
                  verdict.level);
    put_own_problems(body, &verdict, rf_db_node(host->base.server->db));
    rf_api_metric_family(body, "ringfort_member_up", "1 when this node believes the member alive.");
    for (uint32_t m = 0; m < verdict.n_members; m++) {
        const struct rf_member *member = &verdict.view->ring->members[m];
        if (is_node(&verdict, m)) {
            rf_buf_printf(body, "ringfort_member_up{member=\"%s\"} %d\n", member->name,
                          (verdict.troubles[m] & MISSING) == 0);
        }
    }
    rf_api_metric_family(
        body, "ringfort_table_unavailable_ratio",
        "Share of a table's keys that have too few replicas for this kind of request.");
    for (uint32_t i = 0; i < verdict.n_tables * RF_OUTAGE_COPY; i++) {
        rf_buf_printf(body, "ringfort_table_unavailable_ratio{table=\"%s\",request=\"%s\"} ",
                      verdict.all[i / RF_OUTAGE_COPY]->name, kinds[i % RF_OUTAGE_COPY].name);
        put_share(body, verdict.tables[i / RF_OUTAGE_COPY].lost[i % RF_OUTAGE_COPY]);
        rf_buf_append_str(body, "\n");
    }
    fini_verdict(&verdict);
}
