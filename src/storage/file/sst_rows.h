/* The rows of one data block (src/format/doc/sstable.md): a directory of columns, whose fields have a
 * fixed number of bits each, and a body of keys and values, one row after the other. The directory is
 * never compressed, so that a search needs no decompression up to its row; the body may be.
 *
 * A token that is the hash of its row's key is not stored whole: its high bits are enough to search, and
 * the rest follows from the key.
 *
 * Thread: a builder belongs to one; a view may be read by any. Blocks: no. */
#ifndef RF_STORAGE_FILE_SST_ROWS_H
#define RF_STORAGE_FILE_SST_ROWS_H

#include "base/buf.h"
#include "format/row.h"

#define RF_SST_ROWS_MAX 255u /* rows in a block, and so different writers */
#define RF_SST_KEY_MAX 4096u /* bytes; only index files have keys above RF_ROW_KEY_MAX */
#define RF_SST_COLUMNS 7u
#define RF_SST_ROWS_SLACK 8u /* readable bytes that a view needs behind its directory */

/* ---- Building ----------------------------------------------------------------------------- */

struct rf_sst_rows_builder {
    uint64_t      token_seed; /* of the hash that makes tokens of keys; set once */
    struct rf_buf body;
    uint32_t      n;
    uint32_t      n_writers;
    bool          hashed; /* all tokens are hashes of their keys */
    uint64_t      writers[RF_SST_ROWS_MAX];
    uint64_t      columns[RF_SST_COLUMNS][RF_SST_ROWS_MAX];
};

void rf_sst_rows_fini(struct rf_sst_rows_builder *builder);
void rf_sst_rows_clear(struct rf_sst_rows_builder *builder);
/* Raw bytes so far, about. */
size_t rf_sst_rows_size(const struct rf_sst_rows_builder *builder);
/* Adds a row, not before the last one in (token, key) order, when there are fewer than RF_SST_ROWS_MAX.
 * RF_OK, RF_NO_MEMORY. */
RF_CHECKED struct rf_result rf_sst_rows_add(struct rf_sst_rows_builder *builder, uint64_t token,
                                            const struct rf_row *row);
/* The key of the last row, n >= 1. It borrows the builder. */
struct rf_slice rf_sst_rows_last_key(const struct rf_sst_rows_builder *builder);
/* Writes the directory, n >= 1, and returns its size. `to` has room for `directory_max` bytes. The builder keeps its body,
 * and must be cleared before it takes more rows. */
size_t rf_sst_rows_directory(struct rf_sst_rows_builder *builder, uint8_t *to);
size_t rf_sst_rows_directory_max(const struct rf_sst_rows_builder *builder);

/* ---- Reading ------------------------------------------------------------------------------ */

struct rf_sst_column {
    const uint8_t *fields;
    uint64_t       mask; /* of one field; 0: all are 0, nothing is stored */
    uint32_t       bits; /* of one field */
};

/* Columns of a directory; borrows its bytes, and RF_SST_ROWS_SLACK more. */
struct rf_sst_rows {
    uint32_t             n;
    uint32_t             token_shift;
    bool                 hashed;
    uint16_t             key_max; /* a longer key counts as corrupt; set by the caller of `open` */
    size_t               directory_size;
    size_t               body_size; /* raw */
    uint64_t             token_seed;
    uint64_t             token, hlc, stride, key_size; /* what the columns begin from */
    const uint8_t       *writers;
    uint32_t             n_writers;
    struct rf_sst_column columns[RF_SST_COLUMNS];
};

/* Opens the directory of a block. @param payload of the block as stored. @param raw_size of directory and body. @param
 * token the block's first, from the index. @param token_seed from the footer. RF_OK, or RF_CORRUPT: then ret_rows->n is
 * unchanged, but the columns may be overwritten (a copy would slow every read). */
RF_CHECKED struct rf_result rf_sst_rows_open(struct rf_slice payload, size_t raw_size,
                                             uint64_t token, uint64_t token_seed,
                                             struct rf_sst_rows *ret_rows);
/* Finds the rows that may have the token, from *ret_first to before *ret_end. If there are none, both name the first row
 * with a higher token. Reads the directory only. */
void rf_sst_rows_find(const struct rf_sst_rows *rows, uint64_t token, uint32_t *ret_first,
                      uint32_t *ret_end);
/* Where row `number` ends in the body; at most body_size in a valid block. */
size_t rf_sst_rows_end(const struct rf_sst_rows *rows, uint32_t number);
/* Row `number` < n and its token. @param body the raw body, at least up to the row's end. ret_row
 * borrows it. RF_OK, RF_CORRUPT. */
RF_CHECKED struct rf_result rf_sst_rows_get(const struct rf_sst_rows *rows, struct rf_slice body,
                                            uint32_t number, uint64_t *ret_token,
                                            struct rf_row *ret_row);

#endif
