/* Versions that a part has received lately, also those that newer ones have replaced since. Comparisons of replicas count
 * them without visiting rows. Thread: owner. Blocks: no. */
#ifndef RF_STORAGE_PART_RECENT_H
#define RF_STORAGE_PART_RECENT_H

#include "format/compare.h"

#define RF_RECENT_MAX 65536u /* versions of a part */

struct rf_recent_version {
    uint64_t token, hlc;
    uint64_t check; /* rf_row_check */
};

struct rf_recent {
    uint32_t                  max;        /* of cap: rf_recent_max */
    struct rf_recent_version *ring;       /* number n is at n % cap */
    uint32_t                  cap;        /* a power of two; 0: no memory yet */
    uint64_t                  first, end; /* numbers of those in the ring, without `end` */
    uint64_t                  since; /* all versions above it that the part has are in the ring */
    uint64_t
        behind; /* a partner may still ask for the versions above this one, so they stay longer; 0: none */
    uint64_t seq;         /* of the log: highest sequence that has one of them */
    uint64_t highest;     /* of all versions that the part has had */
    uint64_t stamp_floor; /* see store_api/stamp_memo.h */
};

void rf_recent_fini(struct rf_recent *recent);
/* How many versions a part may keep, if it should take no more than these bytes; 0: no limit. */
uint32_t rf_recent_max(uint64_t bytes);
/* Frees a large ring that has got nothing for a minute, unless a partner is behind. */
void rf_recent_rest(struct rf_recent *recent, uint64_t wall_ms);
/* The part has received a row. Of a set, each write counts that the part had not seen. Without memory, and when there are too
 * many, the oldest versions go.
 * @param item rf_item_hash. @param before what the memtable had of the key; version 0: nothing. @param seq the row's sequence in the log. */
void rf_recent_add(struct rf_recent *recent, uint64_t token, uint64_t item,
                   const struct rf_row *row, const struct rf_row *before, uint64_t seq);
/* The ring no longer speaks for versions up to this one. */
static inline void rf_recent_cut(struct rf_recent *recent, uint64_t hlc)
{
    recent->since = hlc > recent->since ? hlc : recent->since;
}
/* The part has rows up to this version that are neither in the ring nor in the memo of stamps. */
static inline void rf_recent_miss(struct rf_recent *recent, uint64_t hlc)
{
    rf_recent_cut(recent, hlc);
    recent->highest = hlc > recent->highest ? hlc : recent->highest;
    recent->stamp_floor = hlc > recent->stamp_floor ? hlc : recent->stamp_floor;
}
/* Does the ring have all versions that count in this window? A window from 0 on asks for the rows themselves, as rebuilds and
 * full comparisons do: the ring also has versions that are replaced or lost. */
static inline bool rf_recent_has(const struct rf_recent *recent, struct rf_window window)
{
    return window.from != 0 && window.from >= recent->since;
}
/* @param number from recent->first to before recent->end. */
static inline const struct rf_recent_version *rf_recent_at(const struct rf_recent *recent,
                                                           uint64_t                number)
{
    return &recent->ring[number & (recent->cap - 1)];
}

#endif
