/* Anchors, aliases and merge keys of one YAML document (https://yaml.org/type/merge.html). An alias becomes a copy, so nobody who reads
 * the tree needs to know of them. Copies are limited, because a few lines of aliases can stand for billions of values. Functions that
 * return a text return NULL, or what is wrong. Thread: owner. Blocks: no. */
#ifndef RF_CONFIG_ANCHORS_H
#define RF_CONFIG_ANCHORS_H

#include "config/tree.h"

#define RF_ANCHORS_MAX 256u
#define RF_ANCHORS_VALUES_MAX                                                                      \
    10000u /* in all anchors and aliases; their texts have at most RF_TREE_SIZE_MAX bytes */

struct rf_anchors {
    struct rf_tree list[RF_ANCHORS_MAX]; /* the key of each is its name */
    uint32_t       n;
    size_t         n_values, n_bytes; /* copied so far */
};

/* Keeps a copy of a finished node. */
const char *rf_anchors_add(struct rf_anchors *anchors, const char *name,
                           const struct rf_tree *node);

/* Makes an empty node a copy of the latest anchor of this name. @param depth number of maps and lists around the node */
const char *rf_anchors_copy(struct rf_anchors *anchors, const char *name, uint32_t depth,
                            struct rf_tree *node);

/* Replaces entry i of a map, the one with the key <<, by those entries of its maps that the map lacks. */
const char *rf_anchors_merge(struct rf_tree *map, uint32_t i);

void rf_anchors_fini(struct rf_anchors *anchors);

#endif
