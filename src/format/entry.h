/* The entries that the store keeps in a storage engine: rows, the state of the instance, and its journal
 * (src/format/doc/engine.md). Numbers in keys are big-endian, so that the engine's order is that of table files. */
#ifndef RF_FORMAT_ENTRY_H
#define RF_FORMAT_ENTRY_H

#include "format/largest.h"
#include "format/row.h"

#define RF_ENTRY_KEY_HEAD 9u /* bytes before the item's key */
#define RF_ENTRY_KEY_MAX (RF_ENTRY_KEY_HEAD + RF_ROW_KEY_MAX)
#define RF_PIECE_KEY_SIZE 21u
#define RF_LISTS_MAX 256u

/* ---- Rows */

/* The key of a row's entry. With an empty item key it lies before all rows of the token. */
struct rf_slice rf_entry_key(uint64_t token, struct rf_slice key, uint8_t room[RF_ENTRY_KEY_MAX]);
/* A key behind all rows up to this token, and before all others. */
struct rf_slice rf_entry_key_after(uint64_t token, uint8_t room[RF_ENTRY_KEY_HEAD]);

struct rf_row_entry {
    uint64_t      token;
    uint32_t      crc;
    struct rf_row row; /* borrows the entry's value */
};

static inline size_t rf_entry_size(const struct rf_row *row)
{
    return 4 + rf_row_size(row);
}

/* Writes rf_entry_size(row) bytes, and returns their checksum, which also covers the table and the entry's key. */
uint32_t rf_entry_encode(uint8_t *to, uint64_t table, struct rf_slice key,
                         const struct rf_row *row);
/* RF_OK, RF_CORRUPT. */
RF_CHECKED struct rf_result rf_entry_decode(uint64_t table, struct rf_slice key,
                                            struct rf_slice value, struct rf_row_entry *ret_entry);

/* ---- The state */

/* Counts of rows, as in the footer of a table file. The bounds only widen, until a sweep counts anew. */
struct rf_row_stats {
    uint64_t rows, bytes, crc_sum;
    uint64_t dead;     /* tombstones, markers, and sets of siblings without a value */
    uint64_t expiring; /* other rows with an expiry */
    uint64_t min_dead_hlc, max_dead_hlc;
    uint64_t min_expiry_ms, max_expiry_ms;
    /* Of a table with key groups. A group is counted from when it enters the list, until a sweep counts anew. */
    struct rf_largest_groups largest;
};

#define RF_ROW_STATS_EMPTY                                                                         \
    ((struct rf_row_stats){.min_dead_hlc = UINT64_MAX, .min_expiry_ms = UINT64_MAX})

void rf_row_stats_add(struct rf_row_stats *stats, const struct rf_row_entry *entry);
void rf_row_stats_remove(struct rf_row_stats *stats, const struct rf_row_entry *entry);

/* The journal's list of the rows that one batch has written. */
struct rf_list_info {
    uint64_t batch, max_hlc, rows;
};

/* Every batch writes it. */
struct rf_instance_state {
    uint64_t            node, table, instance; /* whose it is */
    uint64_t            batch;                 /* number of the last one; 0: the instance is new */
    uint64_t            bound;                 /* no row is newer, or ever was */
    uint64_t            swept_ms;     /* when the last complete sweep began, or the first batch */
    uint64_t            swept_layout; /* the node owns all rows under this layout; 0: not known */
    struct rf_row_stats stats;
    uint64_t            unlisted_hlc; /* the journal names all rows above this version */
    uint32_t            n_lists;
    struct rf_list_info lists[RF_LISTS_MAX]; /* oldest first */
};

struct rf_slice rf_instance_state_key(void);
void            rf_instance_state_encode(struct rf_buf *buf, const struct rf_instance_state *state);
/* RF_OK, RF_CORRUPT, RF_WRONG_VERSION. */
RF_CHECKED struct rf_result rf_instance_state_decode(struct rf_slice           value,
                                                     struct rf_instance_state *ret_state);

/* ---- The journal: each list is cut into pieces, which lie under the token of their last name */

struct rf_piece_key {
    uint64_t batch, token;
    uint32_t number; /* in the list, from 0 */
};

struct rf_slice rf_piece_key_encode(struct rf_piece_key key, uint8_t room[RF_PIECE_KEY_SIZE]);
/* A piece begins, gets names in ascending order, and is sealed. @param start where it begins in the buffer */
void rf_piece_begin(struct rf_buf *buf);
void rf_piece_add(struct rf_buf *buf, struct rf_slice entry_key);
void rf_piece_seal(struct rf_buf *buf, size_t start, struct rf_slice key);
/* Checks a piece. ret_names borrows the value. RF_OK, RF_CORRUPT. */
RF_CHECKED struct rf_result rf_piece_open(struct rf_slice key, struct rf_slice value,
                                          struct rf_piece_key *ret_key, struct rf_slice *ret_names);
/* Takes the next name, the key of a row's entry, from the front of checked names, which are not empty. */
struct rf_slice rf_piece_next(struct rf_slice *names);
/* The token in the key of a row's entry. */
uint64_t rf_entry_token(struct rf_slice entry_key);

/* ---- The file `about`: what it takes to open an instance that its table no longer names */

struct rf_engine_about {
    uint64_t        table;
    uint32_t        max_key;
    char            plugin[64];
    struct rf_slice options; /* YAML; borrows the file's bytes */
};

void rf_engine_about_encode(struct rf_buf *buf, const struct rf_engine_about *about);
/* RF_OK, RF_CORRUPT, RF_WRONG_VERSION. */
RF_CHECKED struct rf_result rf_engine_about_decode(struct rf_slice         bytes,
                                                   struct rf_engine_about *ret_about);

#endif
