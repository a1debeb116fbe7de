#include "cli/backup/choice.h"

#include "cli/term/output.h"
#include "config/spelling.h"
#include "io/clock.h"

/* If a cluster's backup has this many times fewer items than an earlier cluster's, the cluster may be an empty replacement for that one. */
#define SHRUNK 10u

struct choice {
    struct rf_repository           *repository;
    const struct rf_backup_options *options;
    const json_t                   *manifests;
    uint64_t                        now_ms, until_ms;
    struct rf_err                  *error;
};

/* The newest backup of one cluster that matches the options. */
struct candidate {
    json_t  *manifest; /* NULL if no backup matches */
    uint64_t items;    /* the number of items that a restore would bring back */
    json_t  *passed;   /* a newer backup that was skipped, and needs --name */
};

static bool same_cluster(const json_t *one, const json_t *other)
{
    return rf_same_member(one, other, "cluster_id");
}

/* Returns the index of the cluster's first backup at or after `from`, or the size of the list if there is none. */
static size_t find_cluster(const json_t *manifests, size_t from, const json_t *cluster)
{
    while (from < json_array_size(manifests) &&
           !same_cluster(json_array_get(manifests, from), cluster)) {
        from++;
    }
    return from;
}

/* Checks whether a backup matches --at and --table, and counts its items. Returns RF_OK, RF_NOT_FOUND (without a message), or RF_CORRUPT. */
static enum rf_rc match(const struct choice *choice, const json_t *manifest, uint64_t *ret_items)
{
    const struct rf_backup_options *options = choice->options;
    if ((options->at_ms != RF_NOT_GIVEN && !rf_manifest_ended_by(manifest, options->at_ms)) ||
        (choice->until_ms != 0 && rf_member_u64(manifest, "ended_ms") > choice->until_ms)) {
        return RF_NOT_FOUND;
    }
    if (options->table == NULL) {
        *ret_items = rf_member_u64(manifest, "items");
        return RF_OK;
    }
    json_t    *catalog = rf_catalog_load(choice->repository, manifest, choice->error);
    json_t    *table = rf_find_named(json_object_get(catalog, "tables"), options->table);
    enum rf_rc rc = catalog == NULL ? RF_CORRUPT : table == NULL ? RF_NOT_FOUND : RF_OK;
    *ret_items = rf_member_u64(table, "items");
    json_decref(catalog);
    return rc;
}

/* Returns the reason why this backup should be used only if no other one matches, or NULL if there is no such reason. */
static const char *objection(const struct choice *choice, const json_t *manifest)
{
    if (rf_manifest_is_ahead(manifest, choice->now_ms)) {
        return "its time is in the future, so a clock was wrong";
    }
    return choice->options->table == NULL && json_is_true(json_object_get(manifest, "selected"))
               ? "it has only some tables"
               : NULL;
}

/* Finds the newest backup of a cluster that matches the options.
 * @param cluster an object with the "cluster_id"; NULL: take the newest backup of any cluster, ignoring objections */
static bool find_newest(const struct choice *choice, const json_t *cluster,
                        struct candidate *ret_found)
{
    bool is_told = false;
    *ret_found = (struct candidate){0};
    for (size_t i = json_array_size(choice->manifests); i-- > 0;) {
        json_t    *manifest = json_array_get(choice->manifests, i);
        uint64_t   items = 0;
        enum rf_rc rc = cluster == NULL || same_cluster(manifest, cluster)
                            ? match(choice, manifest, &items)
                            : RF_NOT_FOUND;
        if (rc == RF_OK && cluster != NULL && rf_is_degraded(manifest)) {
            if (!is_told) {
                rf_notice("the backup %s is skipped: it is degraded, and only --name selects it",
                          rf_cli_text(manifest, "name"));
            }
            is_told = true;
            continue;
        }
        bool is_good = rc == RF_OK && (cluster == NULL || objection(choice, manifest) == NULL);
        if (is_good || (rc == RF_OK && ret_found->manifest == NULL)) {
            *ret_found = (struct candidate){manifest, items, .passed = ret_found->manifest};
        }
        if (is_good || rc == RF_CORRUPT) {
            return is_good;
        }
    }
    return true;
}

/* Appends to `rivals` the backups of other clusters that the user may have meant. If this cluster has its own backup, only far
 * larger backups of earlier clusters are listed. This cluster may have been set up to replace a lost cluster, and been backed up
 * before the data was restored. */
static bool find_rivals(const struct choice *choice, const json_t *cluster,
                        const struct candidate *own, struct rf_buf *rivals)
{
    size_t n = json_array_size(choice->manifests),
           first = find_cluster(choice->manifests, 0, cluster);
    for (size_t i = own->items == 0 ? n : first; i-- > 0;) {
        const json_t    *other = json_array_get(choice->manifests, i);
        struct candidate rival;
        if (same_cluster(other, cluster) || find_cluster(choice->manifests, i + 1, other) != n) {
            continue;
        }
        if (!find_newest(choice, other, &rival)) {
            return false;
        }
        if (rival.manifest != NULL &&
            (own->manifest == NULL || rival.items > SHRUNK * own->items)) {
            rf_buf_printf(rivals, " The last one of another cluster is %s, with %llu (%.63s).",
                          rf_cli_text(rival.manifest, "name"), (unsigned long long)rival.items,
                          rf_cli_text(rival.manifest, "cluster"));
        }
    }
    return !rivals->failed || RF_FAIL_NO_MEMORY(choice->error);
}

static bool has_one_cluster(const json_t *manifests)
{
    bool same = json_array_size(manifests) != 0;
    for (size_t i = 1; same && i < json_array_size(manifests); i++) {
        same = same_cluster(json_array_get(manifests, i), json_array_get(manifests, 0));
    }
    return same;
}

static bool find_for_cluster(const struct choice *choice, const json_t *inventory,
                             struct candidate *ret_found)
{
    const json_t *cluster =
        has_one_cluster(choice->manifests) ? json_array_get(choice->manifests, 0) : inventory;
    struct rf_buf rivals = {0};
    char          own[160] = "This cluster has none with such items.";
    bool          good =
        find_newest(choice, cluster, ret_found) && find_rivals(choice, cluster, ret_found, &rivals);
    if (ret_found->manifest != NULL) {
        snprintf(own, sizeof(own), "This cluster's backup, %s, has %llu items.",
                 rf_cli_text(ret_found->manifest, "name"), (unsigned long long)ret_found->items);
    }
    if (good && rivals.size != 0) {
        good = RF_FAIL(
            choice->error, RF_CONFLICT,
            "the repository has backups of several clusters: choose one with --name. %s%.*s", own,
            (int)rivals.size, (const char *)rivals.data);
    }
    rf_buf_fini(&rivals);
    return good;
}

static bool has_degraded(const json_t *manifests)
{
    bool has = false;
    for (size_t i = 0; !has && i < json_array_size(manifests); i++) {
        has = rf_is_degraded(json_array_get(manifests, i));
    }
    return has;
}

static json_t *choose(const struct choice *choice, const json_t *inventory)
{
    const char      *table = choice->options->table;
    struct candidate found;
    char             at[32] = "";
    if (!(inventory == NULL ? find_newest(choice, NULL, &found)
                            : find_for_cluster(choice, inventory, &found))) {
        return NULL;
    }
    if (found.passed != NULL) {
        rf_notice("the backup %s is skipped: %s", rf_cli_text(found.passed, "name"),
                  objection(choice, found.passed));
    }
    if (choice->options->at_ms != RF_NOT_GIVEN) {
        rf_spelling_write_instant(choice->options->at_ms, at);
    } else if (choice->until_ms != 0) {
        rf_until_write(choice->until_ms, at);
    }
    if (found.manifest == NULL) {
        rf_err_set(choice->error, RF_NOT_FOUND,
                   "%s has no %sbackup%s%s%s%s%s; see `ringfort backup ls`",
                   choice->repository->bucket->place,
                   inventory != NULL && has_degraded(choice->manifests) ? "whole " : "",
                   table == NULL ? "" : " with a table '", table == NULL ? "" : table,
                   table == NULL ? "" : "'", at[0] != 0 ? " that had ended by " : "", at);
    }
    return json_incref(found.manifest);
}

json_t *rf_backup_choose(struct rf_repository *repository, const struct rf_backup_options *options,
                         const json_t *inventory, uint64_t until_ms, struct rf_err *error)
{
    struct rf_documents manifests;
    json_t             *chosen = NULL;
    /* The later of the two clocks is used, because a clock that is behind must not make an old backup look like the newest. */
    uint64_t own_ms = rf_clock_now().wall_ms, cluster_ms = rf_member_u64(inventory, "time_ms");
    if (options->name != NULL) {
        return rf_manifest_named(repository, options->name, error);
    }
    if (!rf_documents_load(repository, RF_MANIFESTS, &manifests, error)) {
        /* the error is set, and no backup is chosen */
    } else if (json_array_size(manifests.damaged) != 0) {
        rf_err_set(error, RF_CONFLICT,
                   "%s. It may be the backup that is meant; --name selects another one",
                   json_string_value(json_array_get(manifests.damaged, 0)));
    } else {
        struct choice choice = {repository,     options,
                                manifests.list, own_ms > cluster_ms ? own_ms : cluster_ms,
                                until_ms,       error};
        chosen = choose(&choice, inventory);
    }
    rf_documents_fini(&manifests);
    return chosen;
}
