#include "storage/db.h"

void rf_store_add_index_status(const struct rf_store *store, uint64_t table, uint64_t signature,
                               struct rf_index_status *sum)
{
    (void)store, (void)table, (void)signature;
    sum->is_unknown = true;
}
