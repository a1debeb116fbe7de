/* The list of an import's input files, in the order in which they are read. Thread: owner. Blocks: no. */
#ifndef RF_CLI_IMPORT_FILES_H
#define RF_CLI_IMPORT_FILES_H

#include "base/buf.h"

#define RF_COUNT_UNKNOWN INT64_C(-1)

/* A zero-initialised struct is the empty list. */
struct rf_import_files {
    struct rf_buf paths;  /* each is terminated by a NUL */
    struct rf_buf counts; /* an int64_t for each file: its items according to a manifest */
    size_t        n;
    int64_t       full_ms; /* the time of the earliest full export among the files; 0: unknown */
    bool has_unlisted;     /* some file is not from a manifest, so its place in time is unknown */
};

/* Appends a copy of the path. If memory runs out, one of the buffers is marked as failed.
 * @param n_items may be RF_COUNT_UNKNOWN */
static inline void rf_import_files_add(struct rf_import_files *files, const char *path,
                                       int64_t n_items)
{
    rf_buf_append(&files->paths, path, strlen(path) + 1);
    rf_buf_append(&files->counts, &n_items, sizeof(n_items));
    files->n++;
}

static inline int64_t rf_import_files_count(const struct rf_import_files *files, size_t i)
{
    int64_t n_items = 0;
    memcpy(&n_items, files->counts.data + i * sizeof(n_items), sizeof(n_items));
    return n_items;
}

static inline void rf_import_files_fini(struct rf_import_files *files)
{
    rf_buf_fini(&files->paths);
    rf_buf_fini(&files->counts);
}

#endif
