/* What to compact next in a part. Thread: owner. */
#ifndef RF_STORAGE_JOB_PICK_H
#define RF_STORAGE_JOB_PICK_H

#include "storage/part/runs.h"

#define RF_RUNS_MAX 512u /* a strategy sees the newest so many runs of a part */

/* What the store can afford now. */
struct rf_pick_limits {
    uint64_t
             free_bytes; /* of the disk. Only a major compaction may need more: it fails, and the operator gets the reason */
    uint64_t small_bytes; /* a compaction whose inputs have more is a large one */
    uint64_t
        new_bytes; /* a new one with more must wait, unless it is a major one. At least small_bytes */
    bool large_runs; /* a large one is running, so all others must wait */
    bool only_major; /* compaction is switched off */
};

struct rf_pick {
    struct rf_data_file **inputs; /* run after run */
    uint32_t              n;
    uint64_t              bytes;
    struct rf_resume      output; /* its token is 0 unless the compaction has begun earlier */
    bool in_pieces;      /* the inputs are whole runs, so it may commit before it has passed them */
    bool drop;           /* nothing in the inputs is needed any more: there is no output */
    bool major;          /* an operator has asked for it */
    bool planned;        /* the table's plugin has planned it */
    bool reclaims;       /* it follows from the estimate of garbage (garbage.h) */
    enum rf_moved moved; /* which rows of the inputs the part's instance has got */
    /* These are also set when there is nothing to do: */
    uint32_t score; /* as rf_pick_score */
    uint32_t n_runs;
    bool     postponed; /* a compaction must wait for another one */
    uint64_t
        unfinished_bytes; /* the inputs that are left of the smallest unfinished compaction; 0: there is none */
};

/* Chooses the next compaction of the part, in this order:
 * 1. files whose rows the instance has got, or in which no row is needed; then a bad file, which is rewritten alone
 * 2. all runs for a major compaction, or those with much garbage
 * 3. the plan of the table's strategy, or the rule for the node's own tables
 * 4. one file with many former rows
 * 5. the next piece of an unfinished compaction
 * ret_pick->n is 0 if there is nothing to do now. False without memory. The caller frees ret_pick->inputs in both cases. */
bool rf_pick(const struct rf_part *part, const struct rf_place *place,
             const struct rf_pick_limits *limits, struct rf_pick *ret_pick);
/* The disk space for the rows of the inputs that no piece has passed yet, if their tokens are evenly spread. */
uint64_t rf_pick_room(const struct rf_pick *pick, enum rf_sst_codec codec);
/* May a job take the file as an input? */
bool rf_pick_may_merge(const struct rf_data_file *file, const struct rf_place *place);
/* Are there files whose rows the part's instance has got, and which may go? */
bool rf_pick_has_moved(const struct rf_part *part, const struct rf_place *place);
/* How far behind the part's compactions are, in thousandths, by its strategy and its garbage. */
uint32_t rf_pick_score(const struct rf_part *part, const struct rf_place *place,
                       uint64_t free_bytes);
/* Can time alone make work in the part: does something in its files expire, or wait to be purged? */
bool rf_pick_ages(const struct rf_part *part);

/* The disk space that a compaction needs for the rows of this file. A weaker compression makes them grow, at most to their raw size. */
static inline uint64_t rf_merge_room(const struct rf_sst_info *info, enum rf_sst_codec codec)
{
    bool grows = info->codec != codec && info->codec != RF_SST_NONE && codec != RF_SST_ZSTD;
    return grows && info->raw_bytes > info->file_size ? info->raw_bytes : info->file_size;
}

#endif
