/* What remains of a row that a flush, a merge or a sweep passes: expired values, settled deletes and unowned rows go.
 * It decides by a copy of what the part knew when the job began. Thread: the job's, unless stated otherwise. */
#ifndef RF_STORAGE_JOB_COMPACTION_FILTER_H
#define RF_STORAGE_JOB_COMPACTION_FILTER_H

#include "storage/job/jobs.h"
#include "storage/part/merge_rows.h"

struct rf_compaction_filter {
    struct rf_table_policy policy;
    struct rf_marks       *marks; /* NULL: nothing has settled */
    uint64_t               wall_ms;
    /* The part's damages; see rf_damage_keeps_dead. */
    struct rf_damage *lost;
    uint32_t          n_lost;
    /* Dead rows from this version on stay: they may hide a memtable's value. */
    uint64_t memory_min_hlc;
    bool     keeps_all; /* more is lost than is known: all dead rows stay */
    bool forgets_seen;  /* records of replaced siblings may go: no memtable holds such a sibling */
    bool drops_dead;    /* dead rows go when no other file has an older one, settled or not */
    /* The part's files that are no inputs, with a reference each, and the Bloom filter of each that was asked last. */
    struct rf_data_file **files;
    struct rf_sst_block  *blooms;
    uint32_t              n_files;
    uint32_t             *covering; /* indices of the files that cover all tokens of `covered` */
    uint32_t              n_covering;
    struct rf_span        covered;
    struct rf_sst_block   block; /* of rf_compaction_filter_find */

    /* The job may set these after `init`: */
    const struct rf_data_file
        *sampled; /* one of `files` that does not count, because the row comes from it */
    /* The inputs do not all go with this commit, so one that stays may hold an older version of a key that several have. */
    const struct rf_merge_rows *piece;
    /* The longest key of the part's instance; 0: there is none. The instance may have an older row of any such key, whatever its
     * bound says: after a crash it is ahead of the manifest. */
    size_t instance_key_max;
    bool   drops_moved;     /* it has got all rows that fit */
    bool   keeps_dead_rows; /* with drops_moved: but for the dead ones, since it is volatile */
    bool   drops_former;    /* rows of ranges that the node has given up go (part/former.h) */

    struct rf_span
        kept; /* the range of the last row that stayed: the next rows are mostly in it, too */
    struct rf_row row; /* the last result, if that was a changed row; owns its blob */
    uint64_t      former, dropped, expired, expired_hints;
    bool          has_kept_for_piece; /* a dead row stayed only because of `piece` */
};

/* False without memory; call `fini` in both cases. Thread: owner.
 * @param inputs the files that the rows come from. @param with_frozen the frozen memtable stays beside the job */
bool rf_compaction_filter_init(struct rf_compaction_filter *filter, const struct rf_jobs *jobs,
                               const struct rf_part *part, struct rf_data_file *const *inputs,
                               uint32_t n_inputs, bool with_frozen);
void rf_compaction_filter_fini(struct rf_compaction_filter *filter); /* Thread: owner. */
/* Leaves *row as it is, or points it to what remains, until the next call; to NULL if nothing does. As rf_row_join. Blocks: may read Bloom filters. */
RF_CHECKED struct rf_result rf_compaction_filter_row(struct rf_compaction_filter *filter,
                                                     uint64_t token, const struct rf_row **row);
/* Reads the row's key from one of `files`, unless that has only older versions. ret_other lasts until the next call. As rf_sst_get. */
RF_CHECKED struct rf_result rf_compaction_filter_find(struct rf_compaction_filter *filter,
                                                      uint32_t file, uint64_t token,
                                                      const struct rf_row *row,
                                                      struct rf_row       *ret_other);
/* The job has succeeded: counts what it has removed. Thread: owner. */
void rf_compaction_filter_count(const struct rf_compaction_filter *filter, struct rf_jobs *jobs,
                                struct rf_part *part);

#endif
