/* Builds one page of an index query (queries.md). The replicas' indexes only propose *candidates*, in a *round*. Each candidate is then read,
 * and its value decides whether and where it belongs on the page. The host runs the operations that this module makes.
 * Thread: one at a time. Blocks: for the CPU time of the plugins. */
#ifndef RF_CORE_QUERY_H
#define RF_CORE_QUERY_H

#include "core/event.h"
#include "format/index.h"
#include "plugins/call/index.h"
#include "plugins/call/index_set.h"

#define RF_QUERY_ROUNDS 3u /* for one page, at most */

struct rf_query_request {
    const struct rf_table       *table; /* these two are needed only during rf_query_init */
    const struct rf_table_index *index;
    struct rf_slice              where; /* JSON text */
    struct rf_slice group; /* for an index by_group: the prefix that the keys of a key group have */
    uint64_t        seed;  /* of the ring */
    uint32_t        limit;
    size_t          max_bytes; /* the page ends with the item that reaches this size */
    bool            reverse, is_eventual;
};

/* A key that a round has proposed. */
struct rf_candidate {
    struct rf_slice position, key; /* they lie in the round's result */
};

/* An item that matches. Its position and then its text lie in `found_bytes`. */
struct rf_found_item {
    size_t position_at, position_size, text_size;
};

struct rf_index_query {
    struct rf_query_request request; /* without its pointers and slices */
    uint64_t                table, signature, token;
    bool                    by_group;
    struct rf_plugin_use   *plugin, *conflict; /* one reference each */
    struct rf_buf           bounds, group;
    struct rf_term_range    terms;    /* lies in `bounds` */
    uint64_t                identity; /* a hash of all that a cursor depends on */
    struct rf_cut           term;     /* as in struct rf_index_scan */
    /* In the order of the scan, the page begins at `from`, and the query ends at `to`. The page cannot go beyond `end`. */
    struct rf_cut from, to, end;

    struct rf_blob *rounds[RF_QUERY_ROUNDS];
    uint32_t        n_rounds;
    struct rf_slice horizon;    /* the reach of the last round */
    struct rf_buf   candidates; /* struct rf_candidate, of all rounds; each key once */
    uint32_t        n_begun;    /* candidates whose reads were made */
    uint32_t        n_required; /* candidates that must be read before the page may end */
    struct rf_buf   found;      /* struct rf_found_item, in the order of the scan */
    struct rf_buf   found_bytes;
    char            why
        [RF_REASON_SIZE]; /* explains RF_BAD_INDEX_QUERY or RF_INDEX_PLUGIN_FAILED; may be empty */
};

/* Asks the plugin what the query means. Returns RF_OK, RF_BAD_INDEX_QUERY, RF_INDEX_PLUGIN_FAILED or RF_NO_MEMORY. Call `fini` in any case. */
RF_CHECKED enum rf_rc rf_index_query_init(struct rf_index_query         *query,
                                          const struct rf_query_request *request);
void                  rf_index_query_fini(struct rf_index_query *query);
/* Continues behind an earlier page. Returns false if the cursor was not made by rf_index_query_put_cursor for this query. */
RF_CHECKED bool rf_index_query_resume(struct rf_index_query *query, struct rf_slice cursor);

/* What the host does next. */
enum rf_query_step {
    RF_QUERY_ROUND, /* runs rf_index_query_round, and passes the reply to rf_index_query_take_round */
    RF_QUERY_READS, /* runs some of rf_index_query_read side by side, and passes each reply to rf_index_query_take_read */
    RF_QUERY_DONE,
};

/* Call it at the beginning, and whenever no operation is under way. With RF_QUERY_READS, it gives the number of reads that are worth making, of
 * which the host must make *ret_required.
 * @param hurry end the page as soon as it has made any progress */
enum rf_query_step rf_index_query_next(struct rf_index_query *query, bool hurry,
                                       uint32_t *ret_reads, uint32_t *ret_required);
/* The caller owns row.blob of these operations, which is NULL if out of memory. */
struct rf_client_op rf_index_query_round(const struct rf_index_query *query,
                                         const struct rf_view        *view);
struct rf_client_op rf_index_query_read(struct rf_index_query *query);
/* These two return RF_OK, or the error that fails the page. */
RF_CHECKED enum rf_rc rf_index_query_take_round(struct rf_index_query *query,
                                                const struct rf_reply *reply);
/* Appends the text by which the page shows a row. Returns RF_OK, or an error as above. */
typedef enum rf_rc rf_query_format(void *user, const struct rf_row *row, struct rf_buf *text);
/* @param now_ms decides whether siblings have expired */
RF_CHECKED enum rf_rc rf_index_query_take_read(struct rf_index_query *query, struct rf_slice key,
                                               const struct rf_reply *reply, uint64_t now_ms,
                                               rf_query_format *format, void *user);

/* After RF_QUERY_DONE, the page has the items of `found`, and ends at the cut `end`. */
static inline uint32_t rf_index_query_count(const struct rf_index_query *query)
{
    return (uint32_t)(query->found.size / sizeof(struct rf_found_item));
}
struct rf_slice rf_index_query_text(const struct rf_index_query *query, uint32_t item);
/* Appends the cursor of the next page, and returns true, unless this page is the last one. */
bool rf_index_query_put_cursor(const struct rf_index_query *query, struct rf_buf *cursor);

#endif
