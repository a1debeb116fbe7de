/* What a snapshot consists of: which rows of which table, and its files (src/format/doc/snapshot.md). */
#ifndef RF_FORMAT_SNAPSHOT_MANIFEST_H
#define RF_FORMAT_SNAPSHOT_MANIFEST_H

#include "base/buf.h"
#include "format/sst.h"

#define RF_SNAPSHOT_PARTITIONS_MAX 256u
#define RF_SNAPSHOT_SHARDS_MAX 256u
#define RF_SNAPSHOT_FILES_MAX (1u << 22)
#define RF_SNAPSHOT_TABLE_MAX 63u /* bytes of a table's name */

struct rf_snapshot_manifest {
    uint64_t cluster, node, generation; /* of the node that it was taken on, then */
    uint64_t table;                     /* id */
    uint64_t definition;                /* digest of the table's options */
    uint64_t wall_ms;
    uint64_t
        secret; /* of the node (struct rf_identity), by which it knows its own runs; 0 in format 1 */
    uint64_t kept_since_ms; /* the node had deleted no rows of ranges that it gave up since then */
    uint32_t n_partitions;  /* of the node */
    bool     incomplete[RF_SNAPSHOT_PARTITIONS_MAX]; /* has lost rows, and cannot say which */
    uint32_t n_shards;
    uint32_t n_files;
    struct rf_slice name; /* of the table */
    struct rf_slice
        fixed; /* lines of the node and of the table (src/format/doc/fixed.md); none in format 1 */
    struct rf_slice lsns;  /* set by rf_snapshot_manifest_decode only */
    struct rf_slice files; /* set by rf_snapshot_manifest_decode only */
};

/* Appends the manifest. @param lsns per shard the last sequence of its log that is in the snapshot.
 * @param files their footers. Out of memory shows in buf->failed. */
void rf_snapshot_encode(struct rf_buf *buf, const struct rf_snapshot_manifest *manifest,
                        const uint64_t *lsns, const struct rf_sst_info *files);
/* Takes a whole file apart; ret_manifest borrows the bytes.
 * RF_OK, RF_TRUNCATED, RF_CORRUPT, RF_WRONG_VERSION. */
RF_CHECKED struct rf_result rf_snapshot_decode(struct rf_slice              bytes,
                                               struct rf_snapshot_manifest *ret_manifest);
/* The log sequence of a shard, index < n_shards. */
uint64_t rf_snapshot_lsn(const struct rf_snapshot_manifest *manifest, uint32_t shard);
/* File number `index` of a decoded manifest. RF_OK, RF_CORRUPT, RF_WRONG_VERSION. */
RF_CHECKED struct rf_result rf_snapshot_file(const struct rf_snapshot_manifest *manifest,
                                             uint32_t index, struct rf_sst_info *ret_info);
/* Is it the same file? Compares all that footers say. */
bool rf_snapshot_same_file(const struct rf_sst_info *a, const struct rf_sst_info *b);

#endif
