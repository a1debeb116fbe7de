/* Writes one SSTable from front to back (src/format/doc/sstable.md). Thread: one at a time. Blocks. */
#ifndef RF_STORAGE_FILE_SST_WRITER_H
#define RF_STORAGE_FILE_SST_WRITER_H

#include "base/fs.h"
#include "format/row.h"
#include "format/sst.h"

struct rf_sst_writer;

struct rf_sst_options {
    uint64_t          file; /* number, in every block */
    uint64_t          table;
    uint32_t          partition;
    uint32_t          level;
    enum rf_sst_codec codec;
    uint32_t          bloom_bits_per_key; /* 0 … 64; 0: no filter */
    uint64_t          bloom_seed;
    uint64_t token_seed; /* tokens equal to rf_hash64(key, this) take less room; any seed works */
    bool
        separates; /* if rows share a token, the file gets separating keys and lists its largest groups */
    bool grouped; /* with `separates`: it gets them in any case, and its filters hold the tokens */
    bool
        filters_prefixes; /* its filters hold what rf_sst_writer_add_prefix adds, and not the keys */
    bool is_temporary;    /* it is not synced */
    bool uncached;        /* the file need not stay in the page cache */
};

/* Makes the file, which must not exist. RF_OK, RF_NO_MEMORY, or as rf_fs. */
RF_CHECKED struct rf_result rf_sst_writer_new(struct rf_fs fs, const char *path,
                                              const struct rf_sst_options *options,
                                              struct rf_sst_writer       **ret_writer);
/* Adds a row; (token, key) must be above that of the row before. */
RF_CHECKED struct rf_result rf_sst_writer_add(struct rf_sst_writer *writer, uint64_t token,
                                              const struct rf_row *row);
/* Lets rf_sst_probe find a prefix of the key of the last row, which is the first row with this prefix. */
void rf_sst_writer_add_prefix(struct rf_sst_writer *writer, uint64_t token, struct rf_slice prefix);
uint64_t rf_sst_writer_bytes(const struct rf_sst_writer *writer); /* so far */
/* An upper bound of the size of the file, if this row were its last one. */
uint64_t rf_sst_writer_bytes_with(const struct rf_sst_writer *writer, const struct rf_row *row);
/* Writes the rest, the top index and the footer, and syncs the file (not its name). At least one row. */
RF_CHECKED struct rf_result rf_sst_writer_finish(struct rf_sst_writer *writer,
                                                 struct rf_sst_info   *ret_info);
/* Closes the file and frees; NULL is allowed. An unfinished file stays and is not valid. */
void rf_sst_writer_free(struct rf_sst_writer *writer);

#endif
