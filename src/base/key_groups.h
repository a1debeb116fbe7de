/* Key groups: keys with a common beginning share a token, so they lie together and in order (docs/key-groups.md).
 *
 * A row therefore has two numbers. Its token says where it lies, and its item hash says which key it is. In a table without groups
 * they are equal. Thread: any. Blocks: no. */
#ifndef RF_BASE_KEY_GROUPS_H
#define RF_BASE_KEY_GROUPS_H

#include "base/hash.h"

#define RF_DELIMITER_MAX 8u

/* A table's rule. All zeros: it has no groups. */
struct rf_key_groups {
    uint8_t parts; /* the group of a key is what stands before its delimiter of this number */
    uint8_t delimiter_size;
    uint8_t delimiter[RF_DELIMITER_MAX];
};

/* A key with too few delimiters is its own group. Delimiters are counted from the left, and do not overlap. */
struct rf_slice rf_key_group(const struct rf_key_groups *groups, struct rf_slice key);

static inline bool rf_has_groups(const struct rf_key_groups *groups)
{
    return groups->parts != 0;
}

/* Do all keys with this prefix lie in one group? Then they have the token of the prefix. */
static inline bool rf_prefix_has_group(const struct rf_key_groups *groups, struct rf_slice prefix)
{
    return rf_key_group(groups, prefix).size < prefix.size;
}

/* @param seed of the cluster's hash of keys */
static inline uint64_t rf_key_token(const struct rf_key_groups *groups, uint64_t seed,
                                    struct rf_slice key)
{
    return rf_hash64(rf_has_groups(groups) ? rf_key_group(groups, key) : key, seed);
}

/* Two keys of a table have the same one with a probability of 2^-64. */
static inline uint64_t rf_item_hash(const struct rf_key_groups *groups, uint64_t token,
                                    struct rf_slice key)
{
    return rf_has_groups(groups) ? rf_hash64(key, token) : token;
}

#endif
