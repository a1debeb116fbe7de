#include "cli/backup/log/coverage.h"

#include <stdlib.h>

#include "base/mem.h"
#include "cli/backup/log/history.h"
#include "format/row.h"
#include "ring/map_tables.h"

bool rf_backup_has_floor(const json_t *manifest)
{
    return rf_member_u64(manifest, "margin_ms") != 0;
}

static uint64_t minus(uint64_t time_ms, uint64_t span_ms)
{
    return time_ms > span_ms ? time_ms - span_ms : 0;
}

/* Returns how far two correct clocks of the cluster may differ. */
static uint64_t lead_ms(const json_t *manifest)
{
    return rf_hlc_lead_max_ms(rf_member_u64(manifest, "max_ahead_ms"));
}

uint64_t rf_backup_floor_ms(const json_t *manifest)
{
    return minus(rf_member_u64(manifest, "started_ms"), rf_member_u64(manifest, "margin_ms"));
}

uint64_t rf_backup_log_start_ms(const json_t *manifest)
{
    return minus(rf_backup_floor_ms(manifest), lead_ms(manifest));
}

static void lower(struct rf_limit *limit, uint64_t until_ms, const char *reason)
{
    if (until_ms < limit->until_ms) {
        limit->until_ms = until_ms;
        snprintf(limit->reason, sizeof(limit->reason), "%s", reason);
    }
}

/* ---- Gaps ----------------------------------------------------------------------------------- */

/* An interval in which one node may have logged records that the archive lacks. */
struct gap {
    uint64_t from_ms, to_ms;
    const json_t
        *entry; /* of the batch's "gaps", or of its "members" for the unread end of a log */
};

static int compare_gaps(const void *one, const void *other)
{
    const struct gap *a = one, *b = other;
    return (a->from_ms > b->from_ms) - (a->from_ms < b->from_ms);
}

static size_t collect_gaps(const json_t *list, uint64_t since_ms, struct gap *gaps)
{
    size_t n = 0;
    for (size_t i = 0; i < json_array_size(list); i++) {
        const json_t *entry = json_array_get(list, i);
        gaps[n] = (struct gap){
            rf_member_u64(entry, "from_ms"),
            json_object_get(entry, "to_ms") == NULL ? UINT64_MAX : rf_member_u64(entry, "to_ms"),
            entry};
        n += gaps[n].to_ms >= since_ms;
    }
    return n;
}

static void describe_gaps(const struct gap *gaps, size_t n, char ret_reason[RF_REASON_SIZE])
{
    size_t at = 0;
    for (size_t i = 0; i < n && at < RF_REASON_SIZE; i++) {
        const char *name = rf_cli_text_or_empty(gaps[i].entry, "name");
        at += (size_t)snprintf(ret_reason + at, RF_REASON_SIZE - at,
                               gaps[i].to_ms == UINT64_MAX
                                   ? "%sthe change log of %s could not be read"
                               : rf_cli_is_true(gaps[i].entry, "left")
                                   ? "%s%s has left the cluster with its change log"
                                   : "%s%s has lost a part of its change log",
                               i == 0 ? "" : ", and ", name[0] == 0 ? "a node" : name);
    }
}

/* A write is in the logs of W nodes, which have all logged it within one margin. So it can be missing only where W gaps are that close together.
 * @param gaps sorted by their start */
static void find_overlaps(struct rf_coverage *coverage, const struct gap *gaps, size_t n,
                          uint64_t margin_ms)
{
    struct gap open[RF_QUORUM_MAX];
    size_t     n_open = 0;
    char       reason[RF_REASON_SIZE];
    for (size_t i = 0; i < n && n_open < RF_QUORUM_MAX; i++) {
        struct gap added = gaps[i];
        size_t     n_kept = 0;
        for (size_t o = 0; o < n_open; o++) {
            if (rf_same_member(open[o].entry, added.entry, "id")) {
                added = open[o].to_ms > added.to_ms ? open[o] : added;
            } else if (open[o].to_ms >= minus(gaps[i].from_ms, margin_ms)) {
                open[n_kept++] = open[o];
            }
        }
        open[n_kept] = added;
        n_open = n_kept + 1;
        describe_gaps(open, n_open, reason);
        lower(&coverage->of_gaps[n_open - 1], gaps[i].from_ms, reason);
    }
}

bool rf_coverage_init(struct rf_coverage *coverage, const json_t *manifest, const json_t *batch)
{
    const json_t *closed = json_object_get(batch, "gaps"),
                 *members = json_object_get(batch, "members");
    struct gap *gaps =
        RF_NEW_ARRAY(struct gap, json_array_size(closed) + json_array_size(members) + 1);
    uint64_t since_ms = rf_backup_log_start_ms(manifest);
    uint64_t margin_ms = rf_member_u64(manifest, "margin_ms");
    if (gaps == NULL) {
        return false;
    }
    *coverage = (struct rf_coverage){.manifest = manifest, .batch = batch};
    for (size_t w = 0; w < RF_QUORUM_MAX; w++) {
        coverage->of_gaps[w].until_ms = rf_member_u64(batch, "started_ms");
        if (rf_member_u64(batch, "since_ms") > since_ms) {
            lower(&coverage->of_gaps[w], 0, "the log archive no longer reaches back to the backup");
        }
    }
    size_t n = collect_gaps(closed, since_ms, gaps);
    n += collect_gaps(members, since_ms, gaps + n);
    qsort(gaps, n, sizeof(*gaps), compare_gaps);
    margin_ms = rf_member_u64(batch, "margin_ms") > margin_ms ? rf_member_u64(batch, "margin_ms")
                                                              : margin_ms;
    find_overlaps(coverage, gaps, n, margin_ms + lead_ms(manifest));
    rf_mem_free(gaps);
    return true;
}

/* ---- Tables --------------------------------------------------------------------------------- */

/* Applies the rules for replication settings that may have been in effect from `from_ms` on. */
static void limit_by_quorum(const struct rf_coverage *coverage, const json_t *settings,
                            uint64_t from_ms, struct rf_limit *limit)
{
    uint64_t               w = rf_member_u64(settings, "write_quorum");
    const struct rf_limit *of_gaps = &coverage->of_gaps[w == 0 || w > RF_QUORUM_MAX ? 0 : w - 1];
    lower(limit, of_gaps->until_ms > from_ms ? of_gaps->until_ms : from_ms, of_gaps->reason);
    if (rf_cli_is_true(settings, "local")) {
        lower(limit, from_ms,
              "the table has `quorum: local`, so the backup may lack writes of any age");
    }
}

/* A row with an old client timestamp may be a new write, or a stale copy of an item that was deleted before the backup. */
static void limit_by_timestamps(const struct rf_coverage *coverage, const json_t *entries,
                                struct rf_limit *limit)
{
    const json_t *manifest = coverage->manifest;
    for (size_t i = 0; i < json_array_size(entries); i++) {
        const json_t *entry = json_array_get(entries, i);
        if (rf_member_u64(entry, "to_ms") + lead_ms(manifest) >=
                rf_member_u64(manifest, "started_ms") &&
            rf_member_u64(entry, "oldest_ms") < rf_backup_floor_ms(manifest)) {
            lower(limit, rf_member_u64(entry, "from_ms"),
                  "the log has items with a client `timestamp` from before the backup, which may "
                  "be new writes or copies of deleted items");
        }
    }
}

/* Returns the first period of the table that took this one's name next, or NULL if the batch does not know it. */
static const json_t *find_successor(const json_t *batch, const json_t *table)
{
    const char *name = rf_cli_text(table, "name");
    uint64_t    own_id = rf_member_hex(table, "id");
    uint32_t    incarnation = 1;
    char        id[17];
    while (incarnation < RF_INCARNATIONS_MAX && rf_table_id(name, incarnation) != own_id) {
        incarnation++;
    }
    snprintf(id, sizeof(id), "%016llx", (unsigned long long)rf_table_id(name, incarnation + 1));
    return json_array_get(json_object_get(json_object_get(batch, "tables"), id), 0);
}

/* True if a batch has seen another table of this name since the backup. */
static bool has_namesake(const struct rf_coverage *coverage, const json_t *table)
{
    const char *id = NULL;
    json_t     *periods = NULL;
    json_object_foreach (json_object_get(coverage->batch, "tables"), id, periods) {
        const json_t *last = rf_history_table(coverage->batch, id);
        if (rf_same_member(last, table, "name") && !rf_cli_is(table, "id", id) &&
            rf_member_u64(last, "seen_ms") > rf_member_u64(coverage->manifest, "ended_ms")) {
            return true;
        }
    }
    return false;
}

struct rf_replacement rf_coverage_replacement(const struct rf_coverage *coverage,
                                              const json_t             *table)
{
    const json_t *own = rf_history_table(coverage->batch, rf_cli_text(table, "id"));
    const json_t *successor = find_successor(coverage->batch, table);
    bool          is_alive = own != NULL && json_object_get(own, "to_ms") == NULL;
    if (successor == NULL && (is_alive || !has_namesake(coverage, table))) {
        return (struct rf_replacement){.since_ms = UINT64_MAX};
    }
    /* If the archive does not know the successor, assume that it was created as soon as this table was last seen or backed up. */
    uint64_t seen_ms = rf_member_u64(own, "seen_ms");
    uint64_t ended_ms = rf_member_u64(coverage->manifest, "ended_ms");
    uint64_t time_ms = successor != NULL    ? rf_member_u64(successor, "first_seen_ms")
                       : seen_ms > ended_ms ? seen_ms
                                            : ended_ms;
    /* In either case, this table still existed at its last write. */
    uint64_t written_ms = rf_member_u64(own, "written_ms");
    time_ms = written_ms > time_ms ? written_ms : time_ms;
    return (struct rf_replacement){.since_ms = time_ms, .is_certain = successor != NULL};
}

void rf_coverage_limit(const struct rf_coverage *coverage, const json_t *table, enum rf_rules rules,
                       struct rf_limit *limit)
{
    const char     *id = rf_cli_text(table, "id");
    const json_t   *periods = json_object_get(json_object_get(coverage->batch, "tables"), id);
    struct rf_limit of_logs = {.until_ms = UINT64_MAX}, of_table = of_logs;
    limit_by_quorum(coverage, table, 0, &of_logs);
    limit_by_timestamps(
        coverage, json_object_get(json_object_get(coverage->batch, "backdated"), id), &of_logs);
    for (size_t i = 0; i < json_array_size(periods); i++) {
        const json_t *period = json_array_get(periods, i);
        uint64_t      from_ms = rf_member_u64(period, "from_ms");
        if (rf_history_is_unnamed(period) ||
            (json_object_get(period, "to_ms") != NULL &&
             rf_member_u64(period, "to_ms") < rf_backup_log_start_ms(coverage->manifest))) {
            continue;
        }
        limit_by_quorum(coverage, period, from_ms, &of_logs);
        if (rf_cli_is_true(period, "excluded")) {
            lower(&of_table, from_ms, "`backup log --exclude` has left the table out");
        }
    }
    lower(&of_table, rf_coverage_replacement(coverage, table).since_ms,
          "the table was dropped, and the backup does not have the new table of that name");
    if (rules != RF_STRICT_FOR_ALL) {
        lower(limit, of_table.until_ms, of_table.reason);
    }
    if (rules != RF_DEGRADED) {
        bool counts = of_logs.until_ms < of_table.until_ms;
        lower(limit, counts ? of_logs.until_ms : rf_member_u64(coverage->batch, "started_ms"),
              counts ? of_logs.reason : "");
    }
}
