/* An index file has the entries of one index for one data file (src/format/doc/index.md). It is an SSTable that no manifest names: it is derived
 * data, and is built again if it is missing or corrupt. Thread: as for a data file. */
#ifndef RF_STORAGE_INDEX_INDEX_FILE_H
#define RF_STORAGE_INDEX_INDEX_FILE_H

#include "storage/file/home.h"
#include "storage/file/manifest.h"
#include "storage/file/sst_reader.h"
#include "storage/file/sst_writer.h"
#include "storage/index/entries.h"

/* What an index file's name says. */
struct rf_index_name {
    uint64_t file;      /* the number of its data file */
    uint64_t signature; /* of the index */
    uint64_t build;     /* rf_index_build of the plugin that has derived it */
};

struct rf_index_file {
    struct rf_index_file *next; /* of the same data file */
    struct rf_index_name  name;
    struct rf_sst        *sst;
    uint32_t              refs;       /* the data file's, and those of scans */
    bool                  is_corrupt; /* a read has failed; the file waits to be deleted */
    uint64_t              n_entries, n_skipped;
    uint64_t              sum; /* of the hashes of all entries */
    /* The lowest and the highest position of a term, in any key group; empty if there is none. They lie in `bounds`. */
    struct rf_slice first, last;
    struct rf_blob *bounds;
    struct rf_blob *dead_spans; /* dead_spans.h; may be NULL */
    uint64_t dead_epoch; /* the spans hold only in this epoch of the table (part/index_scan.c) */
};

/* Identifies the plugin's file. Files of another build with the same `format` are used, and derived again in the background to check that. Shipped
 * plugins have 0: tests freeze their terms, so an upgrade need not read all data again. */
static inline uint64_t rf_index_build(const struct rf_table_index *index)
{
    return index->plugin->is_shipped ? 0 : index->plugin->content_hash;
}

/* @param run 0 for the index file; otherwise the number of a temporary file of its builder */
void rf_index_file_path(const struct rf_manifest *manifest, struct rf_index_name name, uint32_t run,
                        char ret_path[RF_MANIFEST_PATH]);
/* Returns whether the entry of a directory is an index file or a temporary file. For the latter, ret_name is all zero. */
bool rf_index_file_parse_name(const char *text, struct rf_index_name *ret_name);
/* The number that goes into the checksums of an index file. It depends on the data file's footer, so that the index file does not pass for that
 * of another data file which gets the same number after a crash. */
uint64_t rf_index_file_number(struct rf_index_name name, const struct rf_sst *data);

/* Opens the index file of a data file, with one reference. Results as of rf_sst_open. Blocks. */
RF_CHECKED struct rf_result rf_index_file_open(const struct rf_home     *home,
                                               const struct rf_manifest *manifest,
                                               struct rf_index_name name, const struct rf_sst *data,
                                               struct rf_index_file **ret_file);
/* One reference less; the last one closes the file. NULL is allowed. */
void rf_index_file_drop(struct rf_index_file *file);
/* Returns the file with this signature that is not corrupt, or NULL. @param list those of a data file */
struct rf_index_file *rf_index_files_find(struct rf_index_file *list, uint64_t signature);

/* Writes sorted entries into a new file. Thread: one at a time. Blocks. */
struct rf_index_writer {
    struct rf_sst_writer *sst;
    bool                  is_temporary;
    uint64_t              n_entries, n_skipped, sum;
    uint64_t              token; /* of the last entry */
    struct rf_buf         previous, first, last;
};

/* Replaces any file with this path. A temporary file has no filter and no summary row, and is not synced. Call `fini` in any case.
 * @param options `file`, `table`, `partition`, `grouped` and `is_temporary`; this function sets the others */
RF_CHECKED struct rf_result rf_index_writer_init(struct rf_index_writer *writer, struct rf_fs fs,
                                                 const char *path, struct rf_sst_options options);
/* An entry that equals the previous one is ignored. */
RF_CHECKED struct rf_result rf_index_writer_add(struct rf_index_writer      *writer,
                                                const struct rf_index_entry *entry);
RF_CHECKED struct rf_result rf_index_writer_finish(struct rf_index_writer *writer);
void                        rf_index_writer_fini(struct rf_index_writer *writer);

static inline struct rf_index_entry rf_index_entry_of_row(uint64_t token, const struct rf_row *row)
{
    return (struct rf_index_entry){token, row->key, row->version.hlc, row->expiry_ms};
}

#endif
