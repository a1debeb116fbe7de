/* The bytes of an SSTable: block header, entries of indexes, footer (src/format/doc/sstable.md). Which bytes a
 * data block holds is in storage/file/sst_rows.c. */
#ifndef RF_FORMAT_SST_H
#define RF_FORMAT_SST_H

#include "base/rc.h"
#include "base/slice.h"

#define RF_SST_FORMAT 8u
#define RF_SST_FORMAT_AGELESS 7u /* as the present one, but its indexes have no ages of blocks */
#define RF_SST_FORMAT_OLDEST                                                                       \
    5u                         /* that is read; unlike 6, its index has no clock values of groups */
#define RF_SST_BLOCK_HEADER 8u /* bytes */
#define RF_SST_INDEX_ENTRY 12u
#define RF_SST_SECTION_ENTRY 32u
#define RF_SST_OLD_ENTRY 16u       /* of the index of formats 5 and 6 */
#define RF_SST_SECTION_BLOCKS 512u /* data blocks of a section, at most */
#define RF_SST_SAMPLES_MAX 128u    /* tokens that show how the file's rows are spread */
#define RF_SST_GROUP 32u           /* data blocks for which an index has one highest clock value */
#define RF_SST_FOOTER 200u
#define RF_SST_BLOCK_MAX (65u * 1024 * 1024) /* raw bytes of one block: the largest row and a bit */

enum rf_sst_kind { RF_SST_TOP_INDEX = 0, RF_SST_DATA = 1, RF_SST_INDEX = 2, RF_SST_BLOOM = 3 };
enum rf_sst_codec { RF_SST_NONE = 0, RF_SST_LZ4 = 1, RF_SST_ZSTD = 2 };

/* Optional parts, in rf_sst_info.parts. A reader may ignore them. */
#define RF_SST_SEPARATORS 1u /* the indexes end with keys */
#define RF_SST_TOKENS_IN_FILTER 2u
#define RF_SST_LARGEST 4u /* the largest groups follow the keys of the top index */

/* What stands before a block's payload. File id and offset are not stored but go into the checksum, so
 * that a block that comes from another place is not taken for this one. */
struct rf_sst_block_head {
    enum rf_sst_kind  kind;
    enum rf_sst_codec codec;
    uint32_t          stored_size; /* payload bytes in the file */
    uint32_t          raw_size;    /* after decompression */
    uint64_t          file;
    uint64_t          offset;
};

/* Fills the header in: `block` is RF_SST_BLOCK_HEADER free bytes and then the payload. */
void rf_sst_block_seal(uint8_t *block, const struct rf_sst_block_head *head);
/* Checks a whole block that was read at this place. RF_OK with ret_head and ret_payload (borrowed),
 * RF_CORRUPT for any difference. */
RF_CHECKED struct rf_result rf_sst_block_check(struct rf_slice block, enum rf_sst_kind kind,
                                               uint64_t file, uint64_t offset,
                                               struct rf_sst_block_head *ret_head,
                                               struct rf_slice          *ret_payload);

/* A data block, in the index of its section. */
struct rf_sst_index_entry {
    uint64_t first_token;
    uint32_t size;      /* with its header */
    bool     continues; /* its first token is the last token of the block before */
};

/* A section, in the top index: data blocks, then their index, then their filter. */
struct rf_sst_section_entry {
    uint64_t first_token;
    uint64_t newest;                             /* highest clock value of a version */
    uint32_t data_size, index_size, filter_size; /* with the headers of the blocks; 0: no filter */
    uint16_t n_blocks;
    bool     continues; /* as for its first block */
};

/* A data block, in the index of formats 5 and 6. */
struct rf_sst_old_entry {
    uint64_t first_token;
    uint64_t offset; /* it ends where the next block begins */
    bool     continues;
};

static inline uint64_t rf_sst_n_groups(uint64_t n_blocks)
{
    return n_blocks / RF_SST_GROUP + (n_blocks % RF_SST_GROUP != 0);
}

/* The age of a data block is the time between its newest version and that of its group, rounded down to three significant bits. */
uint8_t  rf_sst_age_encode(uint64_t ms);
uint64_t rf_sst_age_decode(uint8_t age);

void rf_sst_index_put(uint8_t to[RF_SST_INDEX_ENTRY], const struct rf_sst_index_entry *entry);
struct rf_sst_index_entry rf_sst_index_get(const uint8_t *from);
void rf_sst_section_put(uint8_t to[RF_SST_SECTION_ENTRY], const struct rf_sst_section_entry *entry);
struct rf_sst_section_entry rf_sst_section_get(const uint8_t *from);
struct rf_sst_old_entry     rf_sst_old_entry_get(const uint8_t *from);

/* The footer: what the file is, what it holds, where its parts are. */
struct rf_sst_info {
    uint64_t          file; /* number of the file, unique in the node */
    uint64_t          table;
    uint32_t          partition;
    uint32_t          level;
    enum rf_sst_codec codec;
    uint64_t          rows, tombstones; /* tombstones and markers */
    uint64_t          expiring;         /* rows with an expiry that still hold a value */
    uint64_t          min_hlc, max_hlc;
    uint64_t          max_expiry_ms; /* of values that expire; 0: none */
    uint64_t          first_token, last_token;
    uint64_t          raw_bytes;                /* of all data blocks before compression */
    uint64_t          index_offset, index_size; /* of the top index, header included */
    union {
        uint64_t parts;        /* the optional ones that it has */
        uint64_t bloom_offset; /* formats 5 and 6 */
    };
    uint64_t bloom_size; /* of all filter blocks; 0: there is none */
    uint64_t bloom_seed;
    uint64_t n_blocks;
    uint64_t file_size;                  /* footer included */
    uint64_t min_expiry_ms;              /* of values that expire; UINT64_MAX: none */
    uint64_t min_dead_hlc, max_dead_hlc; /* of tombstones and markers; UINT64_MAX, 0: none */
    uint64_t token_seed;                 /* of the hash of keys from which most tokens follow */
    uint16_t old_format;                 /* 5 or 6; 0: it has sections */
    bool     lacks_ages;                 /* it has format 7 */
};

void rf_sst_footer_encode(uint8_t to[RF_SST_FOOTER], const struct rf_sst_info *info);
/* RF_OK, RF_CORRUPT, RF_WRONG_VERSION (a valid footer of a format that we do not know). */
RF_CHECKED struct rf_result rf_sst_footer_decode(const uint8_t       from[RF_SST_FOOTER],
                                                 struct rf_sst_info *ret_info);

#endif
