#include "cli/backup/log/intervals.h"

#include "cli/backup/manifest.h"

const struct rf_batch_name *rf_intervals_last_batch(const struct rf_archive *archive,
                                                    const json_t *manifest, struct rf_limit *limit)
{
    uint64_t                    cluster = rf_member_hex(manifest, "cluster_id");
    const struct rf_batch_name *batch =
        rf_archive_newest(archive, cluster, rf_backup_log_start_ms(manifest));
    const struct rf_batch_name *newest = rf_archive_newest(archive, cluster, UINT64_MAX);
    const char *reason = !rf_backup_has_floor(manifest)
                             ? "the backup was taken with a release before 0.5.0"
                         : newest == NULL ? "the repository has no log archive of this cluster"
                         : batch == NULL  ? "the log archive no longer reaches back to the backup"
                                          : NULL;
    if (reason != NULL) {
        limit->until_ms = 0;
        snprintf(limit->reason, sizeof(limit->reason), "%s", reason);
        return NULL;
    }
    if (batch != newest && rf_batch_ms(batch->id) < limit->until_ms) {
        limit->until_ms = rf_batch_ms(batch->id);
        snprintf(limit->reason, sizeof(limit->reason), "a batch of the log archive is missing");
    }
    return batch;
}

bool rf_intervals_each_limit(struct rf_worker *worker, struct rf_archive *archive,
                             const json_t *manifest, const json_t *tables,
                             const struct rf_batch_name *name, enum rf_rules rules,
                             rf_limit_fn *take, void *user)
{
    struct rf_limit    common = {.until_ms = UINT64_MAX};
    struct rf_coverage coverage;
    name = name != NULL ? name : rf_intervals_last_batch(archive, manifest, &common);
    json_t *batch =
        name == NULL ? NULL : rf_batch_load(&worker->repository, archive, name, &worker->error);
    if (name != NULL && batch == NULL) {
        return false;
    }
    bool good = batch == NULL || rf_coverage_init(&coverage, manifest, batch);
    for (size_t t = 0; good && t < json_array_size(tables); t++) {
        struct rf_limit limit = common;
        if (batch != NULL) {
            rf_coverage_limit(&coverage, json_array_get(tables, t), rules, &limit);
        }
        good = take(user, json_array_get(tables, t), &limit);
    }
    json_decref(batch);
    return good || RF_FAIL_NO_MEMORY(&worker->error);
}

static bool take_lowest(void *user, const json_t *table, const struct rf_limit *limit)
{
    struct rf_limit *lowest = user;
    if (limit->until_ms < lowest->until_ms) {
        *lowest = *limit;
        lowest->table = rf_cli_text(table, "name");
    }
    return true;
}

bool rf_intervals_limit(struct rf_worker *worker, struct rf_archive *archive,
                        const json_t *manifest, const json_t *tables,
                        const struct rf_batch_name *batch, struct rf_limit *ret_limit)
{
    *ret_limit = (struct rf_limit){.until_ms = UINT64_MAX};
    return rf_intervals_each_limit(worker, archive, manifest, tables, batch,
                                   worker->pool->options->table == NULL ? RF_STRICT_FOR_ALL
                                                                        : RF_STRICT,
                                   take_lowest, ret_limit);
}

/* ---- For `backup ls` ------------------------------------------------------------------------ */

struct grouping {
    uint64_t from_ms;
    json_t  *groups;
};

static bool take_into_group(void *user, const json_t *table, const struct rf_limit *limit)
{
    struct grouping *grouping = user;
    char             from[32], until[32];
    bool             is_empty = limit->until_ms < grouping->from_ms;
    json_t *group = json_pack("{ss?ss?ss?s[]}", "from",
                              is_empty ? NULL : rf_until_write(grouping->from_ms, from), "until",
                              is_empty ? NULL : rf_until_write(limit->until_ms, until), "reason",
                              limit->reason[0] == 0 ? NULL : limit->reason, "tables");
    size_t  at = 0;
    while (at < json_array_size(grouping->groups) &&
           !(rf_same_member(json_array_get(grouping->groups, at), group, "until") &&
             rf_same_member(json_array_get(grouping->groups, at), group, "reason"))) {
        at++;
    }
    bool good =
        at < json_array_size(grouping->groups) || json_array_append(grouping->groups, group) == 0;
    json_decref(group);
    return good &&
           json_array_append(json_object_get(json_array_get(grouping->groups, at), "tables"),
                             json_object_get(table, "name")) == 0;
}

json_t *rf_intervals_of_backup(struct rf_worker *worker, struct rf_archive *archive,
                               const json_t *manifest, const json_t *catalog)
{
    struct grouping grouping = {rf_member_u64(manifest, "ended_ms"), json_array()};
    if (!rf_intervals_each_limit(worker, archive, manifest, json_object_get(catalog, "tables"),
                                 NULL, RF_STRICT, take_into_group, &grouping)) {
        json_decref(grouping.groups);
        return NULL;
    }
    return grouping.groups;
}

void rf_interval_write(uint64_t from_ms, uint64_t until_ms, struct rf_buf *text)
{
    char     from[32], until[32];
    uint64_t first_ms = (from_ms + 999) / 1000 * 1000, last_ms = until_ms / 1000 * 1000;
    bool     is_long = first_ms < last_ms;
    rf_buf_printf(text, "%s to %s", rf_until_write(is_long ? first_ms : from_ms, from),
                  rf_until_write(is_long ? last_ms : until_ms, until));
}

static void print_interval(const json_t *interval)
{
    struct rf_until from, until;
    struct rf_buf   text = {0};
    if (rf_until_parse(rf_cli_text(interval, "from"), &from) != NULL ||
        rf_until_parse(rf_cli_text(interval, "until"), &until) != NULL) {
        printf("no point-in-time recovery");
        return;
    }
    rf_interval_write(from.ms, until.ms, &text);
    printf("recoverable from %.*s", (int)text.size, text.size == 0 ? "" : (const char *)text.data);
    rf_buf_fini(&text);
}

void rf_intervals_print(const json_t *intervals)
{
    for (size_t i = 0; i < json_array_size(intervals); i++) {
        const json_t *interval = json_array_get(intervals, i);
        const char   *reason = rf_cli_text_or_empty(interval, "reason");
        printf("  ");
        if (json_array_size(intervals) > 1) {
            rf_print_names("", json_object_get(interval, "tables"), ": ");
        }
        print_interval(interval);
        if (reason[0] != 0) {
            printf(": %s\n", reason);
        } else {
            printf("%s\n", json_is_null(json_object_get(interval, "from"))
                               ? " until `backup log` has run again"
                               : "");
        }
    }
}
