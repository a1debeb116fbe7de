/* The cursor of a change feed: all that a node needs to know about a reader. README.md has its format. Thread: any. Blocks: no. */
#ifndef RF_SERVER_API_FEED_CURSOR_H
#define RF_SERVER_API_FEED_CURSOR_H

#include "base/buf.h"

#define RF_FEED_TABLE_SIZE 96u

/* A place in a member's log. */
struct rf_feed_mark {
    struct rf_buf position;   /* rf_change_position_encode; empty: the oldest record */
    uint64_t      horizon_ms; /* later records with an older version can only be copies */
};

/* What a round has learnt about a member's log. */
enum rf_feed_log {
    RF_FEED_UNASKED,
    RF_FEED_ASKED,
    RF_FEED_SILENT, /* it cannot be read now */
    RF_FEED_MORE,   /* a page has come, and more would follow */
    RF_FEED_AT_END,
};

struct rf_feed_member {
    uint64_t            node;   /* 0: the entry is not in use */
    uint8_t             region; /* equal for the owners of a region that serves the table; else 0 */
    struct rf_feed_mark done;   /* the keys up to here have had their lines */
    struct rf_feed_mark next;   /* behind the round's page; without a position it has none */
    /* Not in the cursor's text: */
    enum rf_feed_log log;
    bool             has_restarted; /* since `done` */
};

enum rf_feed_stage {
    RF_FEED_BEHIND,
    RF_FEED_CAUGHT_UP,
    RF_FEED_IN_ROUND,   /* `place` is the first of the round's keys that lacks its line */
    RF_FEED_IN_LISTING, /* `place` is the cursor of the next page */
};

struct rf_feed_cursor {
    char     table[RF_FEED_TABLE_SIZE]; /* its id and `local_to`; "": it must be listed */
    uint64_t rights;                    /* a hash of the role's prefixes; 0: not known */
    uint64_t time_ms;                   /* the changes before it have had their lines */
    uint64_t next_time_ms; /* the same after this round or listing; 0: it proves nothing */
    uint64_t given_ms;     /* when the reader got the cursor */
    uint64_t lost_ms;      /* the latest loss of rows that the reader has listed for */
    uint64_t n_listings;   /* since the reader last caught up */
    uint64_t
                           n_departed; /* the view's count of members that had left before the reader's time; UINT64_MAX: not known */
    enum rf_feed_stage     stage;
    struct rf_buf          place;
    struct rf_feed_member *members;
    uint32_t               n_members;
};

/* An empty text, or the cursor of another prefix, gives one without a table. The caller calls rf_feed_cursor_fini in any case.
 * RF_OK, RF_CORRUPT or RF_NO_MEMORY. */
RF_CHECKED struct rf_result rf_feed_cursor_decode(struct rf_slice text, struct rf_slice prefix,
                                                  struct rf_feed_cursor *ret_cursor);
/* Appends the JSON member "cursor". */
void rf_feed_cursor_put(struct rf_buf *body, const struct rf_feed_cursor *cursor,
                        struct rf_slice prefix);
void rf_feed_cursor_fini(struct rf_feed_cursor *cursor);

/* Sets a mark from two JSON values. False: they are no position and horizon, or there is no memory. */
RF_CHECKED bool rf_feed_mark_take(struct rf_feed_mark *mark, struct rf_slice position,
                                  struct rf_slice horizon);
/* Frees the entry, and leaves it unused. */
void rf_feed_member_drop(struct rf_feed_member *member);

#endif
