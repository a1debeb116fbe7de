/* A page of encoded rows, as a backup reads them from a node: src/format/doc/backup.md. */
#ifndef RF_FORMAT_ROW_PAGE_H
#define RF_FORMAT_ROW_PAGE_H

#include "format/codec.h"
#include "format/row.h"

#define RF_RESTORE_ROWS_MAX 2000u /* in one request of a restore */

struct rf_row_page {
    struct rf_slice rows;
    bool            more;  /* the interval has further rows, or may have */
    uint64_t        token; /* they begin here, … */
    struct rf_slice key;   /* … behind this key; empty: with the token's first row */
};

#define RF_ROW_PAGE_TAIL 11u /* bytes behind the key */

/* Appends the end of a page to its rows. */
static inline void rf_row_page_end(struct rf_buf *rows, const struct rf_row_page *page)
{
    rf_buf_append_slice(rows, page->key);
    rf_put_u16(rows, (uint16_t)page->key.size);
    rf_put_u64(rows, page->token);
    rf_put_u8(rows, page->more);
}

/* The page borrows the bytes. False: they are no page. */
static inline bool rf_row_page_decode(struct rf_slice bytes, struct rf_row_page *ret_page)
{
    if (bytes.size < RF_ROW_PAGE_TAIL) {
        return false;
    }
    size_t         size = bytes.size - RF_ROW_PAGE_TAIL;
    const uint8_t *tail = bytes.data + size;
    size_t         key_size = rf_load_le(tail, 2);
    if (key_size > RF_KEY_MAX || key_size > size || tail[10] > 1) {
        return false;
    }
    *ret_page = (struct rf_row_page){.rows = rf_slice(bytes.data, size - key_size),
                                     .more = tail[10] != 0,
                                     .token = rf_load_le(tail + 2, 8),
                                     .key = rf_slice(tail - key_size, key_size)};
    return true;
}

#endif
