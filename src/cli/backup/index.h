/* The index of a *slice*, which is one table in one partition. It cuts the slice into *units*: token intervals that are small enough
 * to keep the names of their rows in memory. */
#ifndef RF_CLI_BACKUP_INDEX_H
#define RF_CLI_BACKUP_INDEX_H

#include "cli/backup/repository.h"

/* A list of references. All zero is the empty one. */
struct rf_refs {
    struct rf_buf bytes;
};

static inline size_t rf_refs_count(const struct rf_refs *refs)
{
    return refs->bytes.size / sizeof(struct rf_ref);
}

static inline const struct rf_ref *rf_refs_at(const struct rf_refs *refs, size_t i)
{
    return (const struct rf_ref *)refs->bytes.data + i;
}

/* What was read from the cluster. A restore must find the same. */
struct rf_tally {
    uint64_t rows, bytes;
    uint64_t sum[2]; /* of the two halves of the rows' names */
};

struct rf_unit {
    uint64_t        last; /* token; it begins behind the unit before */
    struct rf_tally tally;
    uint64_t        held;    /* bytes of all rows in the pieces, with those that are outdated */
    struct rf_refs  changes; /* of its names, the oldest first: names.h */
    struct rf_refs  pieces;  /* objects with rows */
};

/* All zero is the index without units. */
struct rf_index {
    struct rf_unit *units;
    size_t          n;
};

void rf_unit_fini(struct rf_unit *unit);
/* Appends the unit, and leaves *unit empty. False: no memory, also when one of its lists has found none. */
bool rf_index_add(struct rf_index *index, struct rf_unit *unit);
void rf_index_fini(struct rf_index *index);

/* Without an object, a slice is one empty unit. The index is to be freed in any case. */
bool rf_index_load(struct rf_repository *repository, const struct rf_ref *ref,
                   struct rf_index *ret_index, struct rf_err *error);
/* Stores the units of the first index, followed by those of the second one from `from` on. */
bool rf_index_store(struct rf_repository *repository, const struct rf_index *first,
                    const struct rf_index *second, size_t from, struct rf_ref *ret_ref,
                    struct rf_err *error);

/* The objects of a unit, for i from 0 on. NULL: there are no more. */
const struct rf_ref *rf_unit_object(const struct rf_unit *unit, size_t i);
/* The first object of the unit that the set lacks; NULL: it has all. */
const struct rf_ref *rf_unit_missing(const struct rf_unit *unit, const struct rf_id_set *objects);
/* Loads the index of a finished slice. @param objects it fails if this set lacks one that the index names; NULL: no such check */
bool rf_index_load_whole(struct rf_repository *repository, const struct rf_ref *ref,
                         const struct rf_id_set *objects, struct rf_index *ret_index,
                         struct rf_err *error);

#endif
