#include "server/catalog/placements.h"

#include <dirent.h>
#include <stdio.h>
#include <unistd.h>

#include "base/hash.h"
#include "base/log.h"
#include "io/fs_posix.h"
#include "ring/ranges.h"
#include "server/catalog/tables.h"
#include "server/catalog/versions.h"
#include "storage/file/whole_file.h"

#define DIR_SIZE (RF_PATH_MAX + 16u)
#define NAME_SIZE (RF_NAME_MAX + 24u)

static void name_dir(const struct rf_catalog *catalog, char ret_dir[DIR_SIZE])
{
    snprintf(ret_dir, DIR_SIZE, "%s/" RF_PLACEMENTS_DIR, catalog->config->node.data_dir);
}

/* Builds the file name for the table's copy of its placement plugin. While a table moves to another placement, its two definitions
 * get different names. */
static void name_copy(const struct rf_server_table *table, char ret_name[NAME_SIZE])
{
    uint64_t facts[] = {table->view.id, table->places, table->placement_options};
    uint64_t hash = rf_hash64(rf_slice_str(table->config.placement.plugin),
                              rf_hash64(rf_slice(facts, sizeof(facts)), 0));
    snprintf(ret_name, NAME_SIZE, "%s.%016llx.so", table->config.table, (unsigned long long)hash);
}

bool rf_placements_has_right_one(const struct rf_server_table *table)
{
    return table->view.side[0].placement != NULL && !table->misplaces &&
           rf_places_fit(table->places, table->fingerprint,
                         table->view.side[0].placement->content_hash,
                         table->view.side[0].placement->replaced_hash);
}

struct rf_tie_advice rf_placements_tie_advice(uint64_t places)
{
    struct rf_tie_advice advice = {""};
    if (places != 0 && places % 2 == 0) {
        snprintf(
            advice.text, sizeof(advice.text),
            ". If this is an exact port of a plugin for ABI 1.0, end its version with +for.%016llx (docs/plugins/porting.md)",
            (unsigned long long)places);
    }
    return advice;
}

bool rf_placements_is_unproven(const struct rf_server_table *table)
{
    return !table->is_kept && !rf_tables_is_shipped(table->config.placement.plugin);
}

bool rf_placements_fit_disk(const struct rf_table_slot *slot, const struct rf_view *view,
                            const struct rf_table *placed, uint64_t node)
{
    const struct rf_marks *stored = slot->stored_ranges;
    if (stored == NULL) {
        return true;
    }
    struct rf_buf   owned = {0};
    struct rf_range range;
    rf_ranges_of(view, placed, node, &owned);
    struct rf_slice rest = rf_buf_slice(&owned);
    bool            fits = !owned.failed;
    /* The ring has tokens after the last range that this node owns. */
    bool     has_tail = true;
    uint64_t next = 0;
    while (fits && rf_ranges_next(&rest, &range)) {
        fits = rf_marks_cover(stored, (struct rf_span){range.first, range.last}) &&
               (next == range.first ||
                !rf_marks_touch(stored, (struct rf_span){next, range.first - 1}));
        has_tail = range.last != UINT64_MAX;
        next = range.last + 1;
    }
    rf_buf_fini(&owned);
    return fits && !(has_tail && rf_marks_touch(stored, (struct rf_span){next, UINT64_MAX}));
}

void rf_placements_refuse_unproven(const struct rf_table_slot *slot, struct rf_server_table *table)
{
    if (slot == NULL || slot->stored_ranges == NULL || !rf_placements_has_right_one(table)) {
        return;
    }
    table->misplaces = true;
    snprintf(table->problem, sizeof(table->problem),
             "plugin '%s' " RF_OTHER_RANGES ", and run `ringfort plugin reload %s`",
             table->config.placement.plugin, table->config.placement.plugin);
}

void rf_placements_forget_ranges(struct rf_table_slot *slot)
{
    rf_marks_free(slot->stored_ranges);
    slot->stored_ranges = NULL;
}

bool rf_placements_load(struct rf_catalog *catalog, const struct rf_server_table *table,
                        const struct rf_plugin **ret_plugin)
{
    char dir[DIR_SIZE], name[NAME_SIZE], path[DIR_SIZE + NAME_SIZE], why[512];
    name_dir(catalog, dir);
    name_copy(table, name);
    snprintf(path, sizeof(path), "%s/%s", dir, name);
    if (table->places == 0 || access(path, F_OK) != 0) {
        return false;
    }
    if (!rf_ok(rf_registry_load(catalog->registry, RF_KIND_PLACEMENT,
                                table->config.placement.plugin, path, ret_plugin, why))) {
        rf_log(RF_LOG_WARN, "placement_copy_refused",
               "table=%s text=\"%s; the file in plugins.dir is tried instead\"",
               table->config.table, why);
        return false;
    }
    return true;
}

bool rf_placements_keep(const struct rf_catalog *catalog, const struct rf_server_table *table,
                        const struct rf_plugin *plugin, char ret_why[512])
{
    char          dir[DIR_SIZE], name[NAME_SIZE];
    struct rf_fs  fs = rf_fs_posix();
    struct rf_buf bytes = {0};
    name_dir(catalog, dir);
    name_copy(table, name);
    struct rf_result result = rf_plugin_bytes(plugin, &bytes, ret_why);
    if (rf_ok(result)) {
        result = fs.ops->mkdir(fs.context, dir);
        rf_sync_parent(fs, dir);
        result = rf_ok(result) ? rf_whole_file_write(fs, dir, name, rf_buf_slice(&bytes)) : result;
        snprintf(ret_why, 512, "cannot write a copy of the plugin to %.300s: %s", dir,
                 rf_rc_text(result.rc));
    }
    rf_buf_fini(&bytes);
    return rf_ok(result);
}

static void keep_if_missing(const struct rf_catalog *catalog, struct rf_server_table *table)
{
    char why[512];
    if (table == NULL || table->is_kept || table->fingerprint == 0 ||
        !rf_placements_has_right_one(table) ||
        (table->places % 2 != 0 && rf_tables_is_shipped(table->config.placement.plugin))) {
        return;
    }
    table->is_kept = rf_placements_keep(
        catalog, table, rf_versions_find(catalog, table->view.side[0].placement), why);
    if (!table->is_kept) {
        rf_log(RF_LOG_WARN, "placement_not_kept",
               "table=%s text=\"%s; the next start uses the file in plugins.dir\"",
               table->config.table, why);
    }
}

void rf_placements_keep_all(struct rf_catalog *catalog)
{
    for (uint32_t t = 0; t < catalog->tables.n; t++) {
        keep_if_missing(catalog, atomic_load(&catalog->tables.list[t].table));
        keep_if_missing(catalog, catalog->tables.list[t].next);
    }
}

static bool is_copy_of(const struct rf_server_table *table, const char *file)
{
    char name[NAME_SIZE] = "";
    if (table != NULL) {
        name_copy(table, name);
    }
    return strcmp(name, file) == 0;
}

void rf_placements_remove_unused(const struct rf_catalog *catalog)
{
    char path[DIR_SIZE];
    name_dir(catalog, path);
    DIR *dir = opendir(path);
    if (dir == NULL) {
        return;
    }
    for (const struct dirent *entry = readdir(dir); entry != NULL; entry = readdir(dir)) {
        bool used = entry->d_name[0] == '.';
        for (uint32_t t = 0; t < catalog->tables.n && !used; t++) {
            const struct rf_table_slot *slot = &catalog->tables.list[t];
            used = is_copy_of(atomic_load(&slot->table), entry->d_name) ||
                   is_copy_of(slot->next, entry->d_name);
        }
        if (!used) {
            /* NOLINTNEXTLINE(clang-analyzer-unix.StdCLibraryFunctions): dirfd cannot fail */
            (void)unlinkat(dirfd(dir), entry->d_name, 0);
        }
    }
    closedir(dir);
}
