#include "server/catalog/degraded.h"

#include "plugins/call/conflict.h"

static bool is_off(const struct rf_plugin_use *use)
{
    return use != NULL && atomic_load(&use->off) != 0;
}

uint32_t rf_catalog_count_degraded(const struct rf_catalog *catalog, bool *ret_merging)
{
    const struct rf_server_table *table = NULL;
    uint32_t                      n = 0;
    *ret_merging = false;
    for (uint32_t at = 0; (table = rf_table_slots_next(&catalog->tables, &at)) != NULL;) {
        bool conflict_off = is_off(table->policy.conflict);
        n += table->lacks[0] != 0 || table->problem[0] != 0 || conflict_off ||
             is_off(table->policy.compaction) || is_off(table->view.side[0].placement);
        *ret_merging = *ret_merging || (conflict_off && rf_conflict_merges(table->policy.conflict));
    }
    return n;
}
