/* The steps of a listing. Each step reads a window of tokens in one partition (core/shard/list.c).
 *
 * In a dense table the next items lie on a few nodes, and asking all would read rows that nobody wants. In a sparse one, a round
 * trip for each range of the ring would take seconds. So a listing begins with one range, and sizes each further window and its
 * byte limit by what the steps before have found.
 *
 * An ordered listing stays within the token of one key group, and so on its replicas. */
#ifndef RF_CORE_LISTING_H
#define RF_CORE_LISTING_H

#include "core/event.h"

struct rf_listing {
    struct rf_page step; /* the next one; the listing is over when its partition is n_partitions */
    bool           values;
    uint64_t       cells;  /* that the steps have covered; see rf_page.cells */
    uint64_t       found;  /* items in them */
    uint64_t       widest; /* cells; the replicas would cut a wider window short */
};

/* Where an ordered listing of the group with this token begins. */
struct rf_page rf_listing_of_group(uint32_t n_partitions, uint64_t token, bool reverse);
/* Begins at the partition and token of `from`. @param wanted items, from 1 on */
void rf_listing_begin(struct rf_listing *listing, struct rf_page from, bool values,
                      uint32_t wanted);
/* Sizes the first step for rows of about this size, so that it is usually the only one. */
void rf_listing_expect(struct rf_listing *listing, uint32_t row_bytes, uint32_t wanted);
/* Makes the operation for the next step, which begins behind `key`. An ordered listing has the keys from `low` on, and below `high`
 * unless that is empty; any other has those with the prefix `low`. The caller owns row.blob, which is NULL without memory. */
struct rf_client_op rf_listing_op(const struct rf_listing *listing, struct rf_slice key,
                                  struct rf_slice low, struct rf_slice high);
/* Goes on behind the reply to the step; the caller keeps the key of that place, reply->row.key.
 * @param found items of the reply that the caller could use @param wanted further ones */
void rf_listing_advance(struct rf_listing *listing, const struct rf_reply *reply, uint32_t found,
                        uint32_t wanted);
/* Goes on behind all keys of the next step's token. */
void rf_listing_skip_token(struct rf_listing *listing);

static inline bool rf_listing_is_over(const struct rf_listing *listing)
{
    return listing->step.partition == listing->step.n_partitions;
}

#endif
