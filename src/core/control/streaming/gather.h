/* After a restore, or the loss of the only copy: this node gathers the rows of its ranges from all members, not only from its partners.
 *
 * Snapshots of different nodes are taken at different moments. When owners changed in between, rows lie in the snapshots
 * of nodes that no longer own them, and their present owners have none. So a restored node says "not found" only after it has
 * asked every member, and keeps the rows of ranges that it gave up until no member needs them (core/control/streaming/README.md).
 *
 * It works within a rebuild, and uses the conversation and the copy of struct rf_rebuild. */
#ifndef RF_CORE_CONTROL_STREAMING_GATHER_H
#define RF_CORE_CONTROL_STREAMING_GATHER_H

#include "core/control/streaming/copy.h"

/* @param why NULL: all members have given their rows; else the reason why not, and the member that is missing, or 0 */
typedef void rf_gather_end(struct rf_control *control, uint64_t member, const char *why);

struct rf_gathering {
    rf_gather_end *end;
    uint32_t       member;       /* the next one to ask, by its place in the view */
    struct rf_buf  sources;      /* u64 each: the members that have answered */
    struct rf_buf  ranges;       /* this node's, each with the present source as its only partner */
    uint64_t       newest;       /* highest layout of the table's snapshots */
    uint32_t n_newest, n_owners; /* owners whose snapshots have that layout; all restored owners */
    uint32_t n_purged; /* members that may have deleted rows which this node's snapshot lacks */
};

/* Gathers the rows of the loss that is being rebuilt. */
void rf_gather_begin(struct rf_control *control, rf_gather_end *end);
/* After an end without a reason: may there be rows that no snapshot had? */
bool rf_gather_is_doubtful(const struct rf_control *control);

/* Asks all members whether they still gather. `end` gets no reason when none does: then repair.keeps_unowned is false until owners
 * change again. */
void rf_gather_release(struct rf_control *control, rf_gather_end *end);

void rf_gather_fini(struct rf_gathering *gathering);

#endif
