/* Builds the index file of one index from the rows of one data file, with an external merge sort. A failure is remembered and reported at the
 * end, so that it never fails the flush or compaction that writes the data file. Thread: the job's. Blocks. */
#ifndef RF_STORAGE_JOB_INDEX_BUILDER_H
#define RF_STORAGE_JOB_INDEX_BUILDER_H

#include "storage/file/space.h"
#include "storage/index/index_file.h"

struct rf_index_builder;

struct rf_index_task {
    const struct rf_home        *home;
    struct rf_space             *space;
    const struct rf_manifest    *manifest; /* only its directory and partition number are read */
    uint64_t                     table;
    uint64_t                     file;  /* the number of the data file */
    const struct rf_table_index *index; /* borrowed until the builder is freed */
    struct rf_key_groups         groups;
    uint32_t                     n_builders; /* that share the job's memory */
};

/* Returns NULL if out of memory. */
struct rf_index_builder *rf_index_builder_new(const struct rf_index_task *task);
/* Returns false if the builder has failed. */
bool rf_index_builder_add(struct rf_index_builder *builder, uint64_t token,
                          const struct rf_row *row);
/* Writes and opens the index file. RF_INDEX_PLUGIN_FAILED, RF_DISK_RESERVE, RF_NO_MEMORY, or as rf_fs. Then call `discard`. */
RF_CHECKED struct rf_result rf_index_builder_finish(struct rf_index_builder *builder,
                                                    const struct rf_sst     *data,
                                                    struct rf_index_file   **ret_file);
/* Deletes the builder's temporary files, and frees it. NULL is allowed. */
void rf_index_builder_discard(struct rf_index_builder *builder);
/* Only frees it; the next start deletes its files. NULL is allowed. Blocks: no. */
void rf_index_builder_free(struct rf_index_builder *builder);

#endif
