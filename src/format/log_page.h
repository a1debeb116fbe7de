/* A page of a node's change log, as `ringfort backup log` reads it: src/format/doc/backup.md. */
#ifndef RF_FORMAT_LOG_PAGE_H
#define RF_FORMAT_LOG_PAGE_H

#include "format/codec.h"
#include "format/row.h"

struct rf_log_page {
    struct rf_slice records;
    struct rf_slice position; /* the text to send with the next request */
    uint64_t        member;   /* the id of the node */
    /* Not 0: some records after the requested position are lost, and none of them was logged after this time. */
    uint64_t complete_since_ms;
    bool     at_end; /* everything that was logged before the request has been read */
};

#define RF_LOG_PAGE_TAIL 19u /* the size of the page's trailer after the position */

/* True if the row's version is a `timestamp` that a client has chosen, and so says nothing about when the row was written. */
static inline bool rf_row_has_client_time(const struct rf_row *row)
{
    return row->version.writer == 0 && (row->flags & RF_ROW_SET) == 0;
}

static inline void rf_log_page_put(struct rf_buf *records, uint64_t table, const struct rf_row *row)
{
    rf_put_u64(records, table);
    rf_row_encode(records, row);
}

/* Removes and returns the first record. The row and its encoding point into the page. Returns false if there is no valid record. */
static inline bool rf_log_page_next(struct rf_slice *records, uint64_t *ret_table,
                                    struct rf_row *ret_row, struct rf_slice *ret_encoded)
{
    struct rf_reader reader = rf_reader(*records);
    *ret_table = rf_get_u64(&reader);
    *ret_encoded = reader.rest;
    if (reader.bad || !rf_ok(rf_row_decode(&reader.rest, ret_row))) {
        return false;
    }
    ret_encoded->size -= reader.rest.size;
    *records = reader.rest;
    return true;
}

/* Appends the page's trailer after its records. */
static inline void rf_log_page_end(struct rf_buf *records, const struct rf_log_page *page)
{
    rf_buf_append_slice(records, page->position);
    rf_put_u16(records, (uint16_t)page->position.size);
    rf_put_u64(records, page->member);
    rf_put_u64(records, page->complete_since_ms);
    rf_put_u8(records, page->at_end);
}

/* Decodes the trailer of a page, which borrows the bytes. Returns false if it is not valid. */
static inline bool rf_log_page_decode(struct rf_slice bytes, struct rf_log_page *ret_page)
{
    if (bytes.size < RF_LOG_PAGE_TAIL) {
        return false;
    }
    size_t         size = bytes.size - RF_LOG_PAGE_TAIL;
    const uint8_t *tail = bytes.data + size;
    size_t         position_size = rf_load_le(tail, 2);
    if (position_size == 0 || position_size > size || tail[18] > 1) {
        return false;
    }
    *ret_page = (struct rf_log_page){.records = rf_slice(bytes.data, size - position_size),
                                     .position = rf_slice(tail - position_size, position_size),
                                     .member = rf_load_le(tail + 2, 8),
                                     .complete_since_ms = rf_load_le(tail + 10, 8),
                                     .at_end = tail[18] != 0};
    return true;
}

#endif
