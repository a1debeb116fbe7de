/* The cursor of a change feed: how far each member's log was read. The clients have the same one (docs/changes.md). Thread: any. */
#ifndef RF_CLI_ITEMS_FEED_CURSOR_H
#define RF_CLI_ITEMS_FEED_CURSOR_H

#include <jansson.h>

#include "base/buf.h"

struct rf_feed_cursor {
    char      table_id[96]; /* with the ring's `local_to`; "": the table has to be listed */
    long long time_ms;      /* the changes before it were given */
    json_t   *members;      /* by id: [position, horizon] */
};

/* Takes the last cursor of a file. A file that is missing or empty, or a cursor of another prefix, leaves none.
 * False: a message was printed. The caller releases `members` in any case. @param path may be NULL. Blocks: yes. */
bool rf_feed_cursor_load(const char *path, const char *prefix, struct rf_feed_cursor *ret_cursor);
/* Prints its line. */
void rf_feed_cursor_print(const struct rf_feed_cursor *cursor, const char *prefix);

/* NULL: the member's log is read from its oldest record. */
const char *rf_feed_cursor_position(const struct rf_feed_cursor *cursor, const char *member);
/* Records up to this time can only be copies of what was read. */
long long rf_feed_cursor_horizon(const struct rf_feed_cursor *cursor);
/* Makes the members of a ring known. A new one holds the horizon where it is, until it was read to its end. */
void rf_feed_cursor_meet(struct rf_feed_cursor *cursor, const json_t *members);
/* Moves the member behind a page of its log. */
void rf_feed_cursor_pass(struct rf_feed_cursor *cursor, const char *member, json_t *page);
/* Forgets all members but these. */
void rf_feed_cursor_keep(struct rf_feed_cursor *cursor, const json_t *members);

#endif
