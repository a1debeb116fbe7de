/* Merges the index entries of several memtables, or of several index files, in the order of a scan, and leaves out the stale ones. An entry is
 * *stale* if it has expired, or if its key has a newer version in the same part. In doubt an entry is kept, because the coordinator reads each
 * item anyway. Thread: owner; a walk through files may continue on any one thread. */
#ifndef RF_STORAGE_PART_INDEX_WALK_H
#define RF_STORAGE_PART_INDEX_WALK_H

#include "storage/index/dead_spans.h"
#include "storage/index/entry_list.h"
#include "storage/part/part.h"

/* A data file, as a scan has found it. The scan has a reference to each member. */
struct rf_scanned_file {
    struct rf_data_file  *data;
    struct rf_file_bounds bounds;
    struct rf_index_file *index;      /* NULL: it has none */
    struct rf_blob       *dead_spans; /* may be NULL */
};

/* A part, as a scan has found it. */
struct rf_scanned_part {
    const struct rf_part   *part; /* only for walks on the owner thread, before anything changes */
    struct rf_scanned_file *files;
    uint32_t                n_files;
};

/* What all walks of a scan share. */
struct rf_walk_context {
    struct rf_key_groups groups;
    uint64_t             seed; /* of the hash that turns keys into tokens */
    uint64_t             token;
    bool                 by_group;
    uint64_t             confirmed_ms; /* entries expire by this time; 0: not known */
    /* On the owner thread, walks use the memtables and the block cache, and never wait for the disk. */
    bool                   on_owner;
    struct rf_block_cache *cache;
    struct rf_sst_block    block; /* for Bloom filters, and for lookups in data files */
};

/* A memtable's entries, or an index file. */
struct rf_walk_source {
    const struct rf_scanned_part *part;
    struct rf_index_entry         entry; /* the next one; until it is open, only a bound */
    bool                          is_open, has_ended;
    /* A memtable: */
    struct rf_entry_list *list;
    struct rf_entry_node *node;
    /* A file: */
    const struct rf_scanned_file *file;
    bool                          needs_probe; /* its Bloom filter was not in memory */
    struct rf_sst_iter           *iter;
    struct rf_dead_span           ahead; /* the next dead span; n_entries 0: none */
    /* The stale entries that it has passed since its last other one, and where they begin and end. */
    uint64_t      n_stale;
    bool          has_new_stale; /* no single dead span has them all */
    struct rf_buf stale_from, stale_to;
    struct rf_buf learned; /* new dead spans, encoded */
};

struct rf_index_walk {
    struct rf_walk_context *context;
    bool                    reverse;
    uint32_t                limit;
    struct rf_slice         term; /* as in struct rf_index_scan */
    struct rf_slice         far;  /* the cut at which it ends */
    struct rf_walk_source  *sources;
    uint32_t                n_sources;
    struct rf_walk_source **heap;
    uint32_t                n_heap;
    struct rf_index_file   *failed; /* the file that could not be read */
    /* The result: positions as in struct rf_index_result. They are complete up to the cut `reach`, or to `far` if that is empty. */
    struct rf_buf found;
    uint32_t      n_found;
    size_t        last_at; /* of the last position in `found` */
    struct rf_buf reach;
    bool          is_over;
};

/* Prepares a walk through the range of the scan. Returns false if out of memory; call `fini` in either case. */
RF_CHECKED bool rf_index_walk_init(struct rf_index_walk *walk, struct rf_walk_context *context,
                                   const struct rf_index_scan *scan, uint32_t max_sources);
/* Thread: owner. */
void rf_index_walk_fini(struct rf_index_walk *walk);
void rf_index_walk_add_memtable(struct rf_index_walk *walk, const struct rf_scanned_part *part,
                                struct rf_entry_list *list);
void rf_index_walk_add_file(struct rf_index_walk *walk, const struct rf_scanned_part *part,
                            const struct rf_scanned_file *file);
/* Walks until the result is full or complete, which sets is_over, or until it has visited so many entries. It can then be run again, also after
 * RF_PENDING: a block is not in memory. Other results: RF_OK, RF_NO_MEMORY, or as rf_sst_next with `failed` set. */
RF_CHECKED struct rf_result rf_index_walk_run(struct rf_index_walk *walk, uint32_t max_visits);

#endif
