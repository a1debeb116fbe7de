/* The largest key groups of a table file, an instance, a memtable or a whole table. Thread: any one. Blocks: no. */
#ifndef RF_FORMAT_LARGEST_H
#define RF_FORMAT_LARGEST_H

#include "format/codec.h"

#define RF_LARGEST_GROUPS 5u
#define RF_GROUP_NAME_MAX 100u

struct rf_group_size {
    uint64_t token;
    uint64_t rows;  /* deleted ones too, until they are purged */
    uint64_t bytes; /* of keys and values, before compression */
    uint32_t name_size;
    /* May be cut at any byte. Files and instances do not know the table's rule, and keep any key of the group instead. */
    uint8_t name[RF_GROUP_NAME_MAX];
};

/* Largest first. A group ranks by its rows or by its KiB, whichever are more. Starts as zeros. */
struct rf_largest_groups {
    uint32_t             n;
    struct rf_group_size groups[RF_LARGEST_GROUPS];
};

/* Adds rows to their group. One that is not listed yet takes the place of a smaller one, or is forgotten. */
void rf_largest_add(struct rf_largest_groups *largest, const struct rf_group_size *group);
/* Takes one row from its group, if that is listed. */
void rf_largest_remove(struct rf_largest_groups *largest, uint64_t token, uint64_t bytes);

/* Counts rows that come in the order of their tokens. Those of the last token wait in `run`, which starts as zeros, until the
 * next token or rf_largest_end_run. */
void rf_largest_count(struct rf_largest_groups *largest, struct rf_group_size *run, uint64_t token,
                      struct rf_slice key, uint64_t bytes);
void rf_largest_end_run(struct rf_largest_groups *largest, struct rf_group_size *run);
void rf_group_set_name(struct rf_group_size *group, struct rf_slice name);

void rf_largest_encode(struct rf_buf *buf, const struct rf_largest_groups *largest);
/* Sets reader->bad unless it finds a list of at least one group. */
void rf_largest_decode(struct rf_reader *reader, struct rf_largest_groups *largest);

#endif
