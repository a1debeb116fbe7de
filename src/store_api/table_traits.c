#include "store_api/table_traits.h"

#include "store_api/store_op.h"

const struct rf_table_traits *rf_table_traits(uint64_t table)
{
    static const struct rf_table_traits own[RF_TABLES_OWN] = {
        [RF_TABLE_META] = {.own = true, .in_snapshots = true, .reserve = RF_RESERVE_ALL},
        [RF_TABLE_HINTS] = {.own = true, .drops_dead = true, .reserve = RF_RESERVE_MOST},
        [RF_TABLE_MARKS] = {.own = true, .reserve = RF_RESERVE_ALL},
        [RF_TABLE_IDEMPOTENCY] = {.own = true,
                                  .replicated = true,
                                  .forgets = true,
                                  .reserve = RF_RESERVE_MOST},
    };
    static const struct rf_table_traits user = {.replicated = true};
    return table < RF_TABLES_OWN ? &own[table] : &user;
}

uint64_t rf_table_token(uint64_t table, const struct rf_key_groups *groups,
                        const struct rf_row *row, uint64_t seed)
{
    struct rf_idem_record record;
    if (table == RF_TABLE_IDEMPOTENCY) {
        return rf_ok(rf_idem_record_open(row, &record)) ? record.token : 0;
    }
    return rf_key_token(groups, seed, row->key);
}
