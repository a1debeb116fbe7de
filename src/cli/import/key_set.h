/* A set of keys, stored as 64-bit hashes that take 11 to 22 bytes each. Thread: owner. Blocks: no. */
#ifndef RF_CLI_IMPORT_KEY_SET_H
#define RF_CLI_IMPORT_KEY_SET_H

#include "base/slice.h"

#define RF_KEYS_COMPARED                                                                           \
    12000000u /* the most keys that an import remembers to compare records; they take 128 MiB */

/* A zero-initialised struct is the empty set. */
struct rf_key_set {
    uint64_t *places; /* hash table slots; 0 marks a free one */
    size_t    n, n_places;
    uint64_t *values; /* one for each slot, if rf_key_set_put fills the set; otherwise NULL */
};

bool rf_key_set_has(const struct rf_key_set *set, uint64_t hash);
/* Adds a hash. If memory runs out, returns false and leaves the set unchanged. */
bool rf_key_set_add(struct rf_key_set *set, uint64_t hash);
/* Adds a hash with a value, or replaces its value. Do not mix this with rf_key_set_add on one set. Fails as that does. */
bool rf_key_set_put(struct rf_key_set *set, uint64_t hash, uint64_t value);
/* Returns the value that rf_key_set_put has stored for the hash, or 0. */
uint64_t rf_key_set_get(const struct rf_key_set *set, uint64_t hash);
/* Frees the memory, and leaves the set empty and ready for reuse. */
void rf_key_set_fini(struct rf_key_set *set);

#endif
