/* The manifest lists the SSTables and losses of a partition, for all tables (src/format/doc/manifest.md). It is a log of
 * edits in one file. When that has grown long, a new file replaces it that begins with the whole state (a "snapshot"
 * record).
 *
 * Thread: one at a time; the job that holds the partition, or recovery. */
#ifndef RF_STORAGE_FILE_MANIFEST_H
#define RF_STORAGE_FILE_MANIFEST_H

#include <stdatomic.h>

#include "base/fs.h"
#include "format/manifest_record.h"
#include "format/sst.h"

#define RF_MANIFEST_PATH 4200u /* bytes of a path inside a partition's directory */

struct rf_manifest {
    char            dir[RF_MANIFEST_PATH - 64]; /* of the partition */
    uint32_t        partition;
    struct rf_edit *files; /* kind ADD each */
    uint32_t        n_files, cap_files;
    struct rf_edit
            *losses; /* kind LOSS; or WHOLE: repaired, but the file still has the damaged blocks */
    uint32_t n_losses, cap_losses;
    struct rf_edit       *flushed; /* kind FLUSHED: at most one for each table */
    uint32_t              n_flushed, cap_flushed;
    struct rf_edit       *instances; /* kind INSTANCE: at most one for each table */
    uint32_t              n_instances, cap_instances;
    struct rf_edit       *resumes; /* kind RESUME: at most one for each file */
    uint32_t              n_resumes, cap_resumes;
    struct rf_scrub_place scrub;
    /* The next free number, unique in the node: the partition is in the top bits. Any thread may take one. */
    _Atomic uint64_t next_file;
    uint64_t         recorded_file; /* `next_file` of the last record */
    /* After loading, a u64 for each file that records behind the last valid one add, as far as that is known. */
    struct rf_buf added_later;
    uint64_t      generation;
    uint64_t      n_records; /* in the file */
    uint64_t      size;      /* of the file: where the next record goes */
    bool          exists;
    bool          must_switch; /* the tail is not clean: the next commit writes a new file */
};

/* What loading found. */
struct rf_manifest_state {
    bool bad_tail; /* bytes after the last good record: a torn commit, or damage */
    bool gap;      /* a later commit lies behind these bytes: they were durable, and are lost */
};

/* An empty manifest of the partition in `dir`. */
void rf_manifest_init(struct rf_manifest *manifest, const char *dir, uint32_t partition);
void rf_manifest_fini(struct rf_manifest *manifest);

/* Reads the manifest. RF_OK; RF_NOT_FOUND; RF_CORRUPT when not even its snapshot can be read;
 * RF_WRONG_VERSION; RF_NO_MEMORY; or as rf_fs. Blocks. */
RF_CHECKED struct rf_result rf_manifest_load(struct rf_fs fs, struct rf_manifest *manifest,
                                             struct rf_manifest_state *ret_state);

/* Makes the edits durable, all or none, and takes them over. After a failure none has been taken
 * over in memory, and whether they are on disk is open until the next commit, which writes a new
 * file. As rf_fs, RF_NO_MEMORY. Blocks. @param n_edits 0 only creates the file. */
RF_CHECKED struct rf_result rf_manifest_commit(struct rf_fs fs, struct rf_manifest *manifest,
                                               const struct rf_edit *edits, uint32_t n_edits);

/* May a record that could not be loaded have added this file? Thread: recovery. */
bool rf_manifest_may_have_added(const struct rf_manifest *manifest, uint64_t file);
/* Makes the path of the partition's table file with this number. */
void rf_manifest_sst_path(const struct rf_manifest *manifest, uint64_t file,
                          char ret_path[RF_MANIFEST_PATH]);
/* The edit that adds the file. */
struct rf_edit rf_edit_of(const struct rf_sst_info *info);
/* The table's records before this position of the log are in files. */
struct rf_log_point rf_manifest_flushed(const struct rf_manifest *manifest, uint64_t table);
/* The number of the table's instance of a storage engine; 0: it has none. */
uint64_t rf_manifest_instance(const struct rf_manifest *manifest, uint64_t table);
/* Does the manifest name the file? */
bool rf_manifest_holds(const struct rf_manifest *manifest, uint64_t file);

#endif
