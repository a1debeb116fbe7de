/* One record of a manifest: edits that take effect together (src/format/doc/manifest.md). */
#ifndef RF_FORMAT_MANIFEST_RECORD_H
#define RF_FORMAT_MANIFEST_RECORD_H

#include "base/buf.h"

#define RF_MANIFEST_HEADER 48u /* bytes */
#define RF_MANIFEST_EDIT_SIZE 64u
#define RF_MANIFEST_EDITS_MAX 65536u /* in one record */

/* The format of commit 6b3692d, which is read and never written. A loss of table 0 stands for all rows of the partition. */
#define RF_MANIFEST_FORMAT_EARLY 2u

enum rf_edit_kind {
    RF_EDIT_ADD = 1,    /* the file is part of the partition */
    RF_EDIT_REMOVE = 2, /* it is not any more */
    RF_EDIT_LOSS =
        3, /* rows of a token interval are lost: those of a block, of a file, or of the log */
    RF_EDIT_WHOLE = 4,   /* the loss is over: other nodes have given these rows */
    RF_EDIT_FLUSHED = 5, /* the table's records before a position of the log are in files */
    RF_EDIT_SCRUB = 6,   /* how far the scrub has come */
    /* The table has rows in the instance `file` of a storage engine; 0: in none. `level` is the instance's longest key, `size`
     * its last batch, and `max_hlc` its bound. */
    RF_EDIT_INSTANCE = 7,
    /* The next record adds this file, although its number is below the `next_file` of earlier records. */
    RF_EDIT_RESERVE = 8,
    /* The file's rows before `resume.token` are in the output of an unfinished compaction. File 0 ends all such edits of the table. */
    RF_EDIT_RESUME = 9,
};

#define RF_LOSS_OF_VOLATILE 1u /* `level` of a loss: the rows were in a volatile engine */

struct rf_scrub_place {
    uint64_t began_ms;    /* of the last pass; 0: there was none */
    uint64_t ended_ms;    /* of the last complete pass; 0: there was none */
    uint64_t limit;       /* the pass takes files with lower numbers; 0: it is over */
    uint64_t file, block; /* the next to be read */
};

/* A position in the history of a partition's log. Within a run one shard logs the whole partition. */
struct rf_log_point {
    uint64_t run; /* rf_wal_run_of */
    uint64_t seq; /* 0: no position */
};

static inline bool rf_log_point_before(struct rf_log_point a, struct rf_log_point b)
{
    return a.run != b.run ? a.run < b.run : a.seq < b.seq;
}

/* What a compaction writes, and where it continues. */
struct rf_resume {
    uint64_t token;     /* the first one that is not compacted yet */
    uint64_t run;       /* the id of the run that it writes; 0: a new one */
    uint64_t max_bytes; /* output_max_bytes of its plan */
    uint64_t layout;    /* it has dropped rows that the node does not own in this layout; 0: none */
    uint32_t level;
};

struct rf_edit {
    enum rf_edit_kind kind;
    uint32_t          level;                   /* ADD */
    uint64_t          file;                    /* LOSS, WHOLE: 0: not of one file */
    uint64_t          table;                   /* but for REMOVE */
    uint64_t          size;                    /* ADD: bytes */
    uint64_t          first_token, last_token; /* but for REMOVE */
    uint64_t
        max_hlc; /* but for REMOVE: highest clock value of a version in it; UINT64_MAX: not known */
    uint64_t              loss;    /* LOSS, WHOLE: its number in the partition, ascending */
    struct rf_log_point   flushed; /* FLUSHED, which has only this and `table` */
    struct rf_scrub_place scrub;   /* SCRUB, which has only this */
    struct rf_resume      resume;  /* RESUME, which has only this, `file` and `table` */
};

struct rf_manifest_record {
    bool            snapshot; /* the first record of a file: the state so far as edits */
    uint32_t        partition;
    uint64_t        generation; /* of the manifest file: one more at each switch */
    uint64_t        number;     /* of the record in its file, from 0 */
    uint64_t        next_file;  /* no file number at or above it is in use */
    uint16_t        format;     /* set by rf_manifest_record_decode only */
    uint32_t        n_edits;
    struct rf_slice edits;
};

/* Appends the record with its edits. Out of memory shows in buf->failed. */
void rf_manifest_record_encode(struct rf_buf *buf, const struct rf_manifest_record *record,
                               const struct rf_edit *edits, uint32_t n_edits);
/* Takes the record at the front; ret_record borrows the bytes.
 * RF_OK, RF_TRUNCATED, RF_CORRUPT, RF_WRONG_VERSION. */
RF_CHECKED struct rf_result rf_manifest_record_decode(struct rf_slice           *bytes,
                                                      struct rf_manifest_record *ret_record);
/* Edit number `index` of a decoded record. RF_OK, RF_CORRUPT (unknown kind). */
RF_CHECKED struct rf_result rf_manifest_edit(const struct rf_manifest_record *record,
                                             uint32_t index, struct rf_edit *ret_edit);

#endif
