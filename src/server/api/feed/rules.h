/* What a cursor may claim, by the ring and by the logs that a round has read. README.md numbers the rules. Thread: any. Blocks: no. */
#ifndef RF_SERVER_API_FEED_RULES_H
#define RF_SERVER_API_FEED_RULES_H

#include "ring/view.h"
#include "server/api/feed/cursor.h"

/* Another region of a `local` table has other states, so it counts as another table. */
void rf_feed_name_table(const struct rf_ring *ring, const struct rf_table *table,
                        char ret_name[RF_FEED_TABLE_SIZE]);
/* Is the cursor of no use for the table as it is now (F8, F11)? */
bool rf_feed_must_list(const struct rf_feed_cursor *cursor, const struct rf_view *view,
                       const struct rf_table *table, uint64_t now_ms);
/* The lowest horizon of all members (F6). */
uint64_t rf_feed_horizon(const struct rf_feed_cursor *cursor);

/* Begins a round: gives the members the indexes that they have in the ring, with those that have left behind them (F7). The functions
 * below need that order. False: no memory. */
RF_CHECKED bool rf_feed_meet(struct rf_feed_cursor *cursor, const struct rf_ring *ring,
                             const struct rf_table *table);

typedef bool rf_feed_test(const struct rf_feed_member *member);
bool         rf_feed_responds(const struct rf_feed_member *member);
bool         rf_feed_is_at_end(const struct rf_feed_member *member);
/* How many of a ring position's serving owners pass the test. */
uint32_t rf_feed_count_owners(const struct rf_feed_cursor *cursor, const struct rf_table *table,
                              uint32_t position, rf_feed_test *passes);
/* The least such number of all positions. */
uint32_t rf_feed_fewest_owners(const struct rf_feed_cursor *cursor, const struct rf_ring *ring,
                               const struct rf_table *table, rf_feed_test *passes);
/* Has some member that passes the test logged each acknowledged write (F10)? */
bool rf_feed_is_covered(const struct rf_feed_cursor *cursor, const struct rf_ring *ring,
                        const struct rf_table *table, rf_feed_test *passes);
/* May a volatile table have lost an item on all replicas that had it (F11)? */
bool rf_feed_may_have_lost(const struct rf_feed_cursor *cursor, const struct rf_ring *ring,
                           const struct rf_table *table);
/* Moves the cursor behind the round's pages. @param lists a listing follows, which needs nothing of members that have left */
void rf_feed_pass_pages(struct rf_feed_cursor *cursor, const struct rf_view *view, bool lists);

#endif
