#include "server/catalog/degraded.h"

#include "plugins/call/conflict.h"
#include "server/catalog/indexes.h"

static bool is_off(const struct rf_plugin_use *use)
{
    return use != NULL && atomic_load(&use->off) != 0;
}

static bool has_index_off(const struct rf_server_table *table)
{
    bool found = false;
    for (uint32_t i = 0; i < table->config.n_indexes && !found; i++) {
        found = is_off(rf_indexes_plugin(table, i));
    }
    return found;
}

static bool cannot_merge(const struct rf_server_table *table)
{
    return is_off(table->policy.conflict) && rf_conflict_merges(table->policy.conflict);
}

bool rf_catalog_is_unusable(const struct rf_server_table *table, const struct rf_view *view)
{
    const struct rf_table *placed =
        view == NULL ? NULL : rf_view_table_by_id(view, table->policy.id);
    return table->problem[0] != 0 || cannot_merge(table) ||
           (placed != NULL && placed->misplaced && placed->side[0].serving == NULL);
}

uint32_t rf_catalog_count_degraded(const struct rf_catalog *catalog, bool *ret_merging)
{
    const struct rf_server_table *table = NULL;
    uint32_t                      n = 0;
    *ret_merging = false;
    for (uint32_t at = 0; (table = rf_table_slots_next(&catalog->tables, &at)) != NULL;) {
        n += table->lacks[0] != 0 || table->problem[0] != 0 || is_off(table->policy.conflict) ||
             is_off(table->policy.compaction) || is_off(table->view.side[0].placement) ||
             has_index_off(table);
        *ret_merging = *ret_merging || cannot_merge(table);
    }
    return n;
}
