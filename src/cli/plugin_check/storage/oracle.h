/* What an instance must hold: a sorted array of keys, and batches 1, 2, … that follow from a seed. So any thread or process knows
 * the contents after any batch. An oracle never changes, and lives until its process ends. */
#ifndef RF_CLI_PLUGIN_CHECK_STORAGE_ORACLE_H
#define RF_CLI_PLUGIN_CHECK_STORAGE_ORACLE_H

#include "cli/plugin_check/storage/trial.h"

#define RF_ORACLE_LARGEST_BATCH 2u /* in a large oracle, it has a value of RF_ENTRY_MAX */

struct rf_oracle {
    uint64_t         seed;
    bool             large; /* its batches come close to RF_WRITE_BYTES_MAX */
    uint32_t         n_keys;
    struct rf_bytes *keys; /* from the lowest possible one to the highest */
    uint8_t         *pool; /* values are parts of it */
};

/* Makes more keys for later cases. Draws nothing from the trial, so all children of a case get the same oracle. */
struct rf_oracle rf_oracle_make(struct rf_trial *trial, uint64_t seed, bool large);
/* The index of a key; n_keys: there is no such key. */
uint32_t rf_oracle_find(const struct rf_oracle *oracle, struct rf_bytes key);
/* The last batch up to `batch` that puts or erases the key; 0: none. */
uint32_t rf_oracle_writer(const struct rf_oracle *oracle, uint32_t batch, uint32_t key);
/* The key's value after that batch; size 0: it has none. */
struct rf_bytes rf_oracle_value(const struct rf_oracle *oracle, uint32_t batch, uint32_t key);

#endif
