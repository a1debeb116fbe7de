/* Remembers keys by hashes of 64 bits, in 11 to 22 bytes each. Thread: owner. Blocks: no. */
#ifndef RF_CLI_IMPORT_KEY_SET_H
#define RF_CLI_IMPORT_KEY_SET_H

#include "base/slice.h"

/* Begins as all zero. */
struct rf_key_set {
    uint64_t *places; /* 0: free */
    size_t    n, n_places;
};

bool rf_key_set_has(const struct rf_key_set *set, uint64_t hash);
/* False: there is no memory, and the set stays as it was. */
bool rf_key_set_add(struct rf_key_set *set, uint64_t hash);
/* Leaves it empty, and ready for use. */
void rf_key_set_fini(struct rf_key_set *set);

#endif
