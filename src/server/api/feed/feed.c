/* The control flow of a change feed request. It runs one round, and while a long-polling client waits, further rounds with pauses between them. */
#include "server/api/feed/feed.h"

#include <stdio.h>

#include "base/hash.h"
#include "base/mem.h"
#include "server/api/feed/feed_private.h"
#include "server/host/shard/watches.h"
#include "server/http/admit.h"
#include "server/http/connection.h"
#include "server/http/watch.h"

#define PACE_US 200000u /* minimum interval between the rounds of a waiting consumer */
/* Maximum interval between rounds, because a write notification may be lost. */
#define QUIET_US 5000000u
/* Delay after a notification, so that all replicas have logged the write. */
#define SPREAD_US 20000u
/* A consumer that received its cursor less than this long ago counts as reading continuously. If the change log still drops its unread records
 * after two full listings, it gets an error instead of a third. */
#define FOLLOWS_MS 60000u

static void begin_round(struct rf_feed *feed, bool seeks_end);

static void drop_round(struct rf_feed *feed)
{
    rf_view_drop(feed->round.view);
    rf_buf_fini(&feed->round.keys);
    rf_mem_free(feed->round.sorted);
    feed->round = (struct rf_feed_round){0};
}

/* ---- Waiting ---- */

static void pause_until(struct rf_feed *feed, uint64_t due_us)
{
    rf_timing_pause(feed->exchange);
    rf_feed_wake_at(feed, due_us < feed->ends_us ? due_us : feed->ends_us);
}

static void pause_briefly(struct rf_feed *feed)
{
    pause_until(feed, feed->round.began_us + PACE_US);
}

/* Waits for the next write to the table. A notification ends the watch, which is then renewed at most every QUIET_US, because all of
 * the table's writes may be outside the consumer's prefix. */
static void wait_for_writes(struct rf_feed *feed)
{
    uint64_t now_us = rf_feed_now(feed).mono_us;
    bool     has_notice = feed->timer.watch->changed;
    if (feed->watched_us == 0 ||
        now_us - feed->watched_us >= (has_notice ? QUIET_US : RF_WATCH_US - 2 * QUIET_US)) {
        /* Writes made before the watch is registered cause no notification, so read the logs again after a short pause. */
        rf_feed_watch_table(feed, pause_briefly);
    } else if (has_notice) {
        pause_briefly(feed);
    } else {
        pause_until(feed, now_us + QUIET_US);
    }
}

/* The timer callback. Write notifications and `hurry` also call it, before it is due. */
static void on_wake(struct rf_item_op *timer)
{
    struct rf_feed *feed = rf_feed_of(timer);
    uint64_t        now_us = rf_feed_now(feed).mono_us;
    bool            is_due = now_us >= feed->due_us;
    if (feed->round.n_asked != 0) {
        rf_feed_wake_at(feed, is_due ? now_us + PACE_US : feed->due_us);
        if (is_due) {
            rf_feed_leave_late_logs(feed);
        }
    } else if (now_us >= feed->ends_us) {
        rf_feed_answer(feed);
    } else if (is_due) {
        rf_timing_start(feed->exchange);
        begin_round(feed, false);
    } else {
        uint64_t paced_us = feed->round.began_us + PACE_US;
        uint64_t soon_us = now_us + SPREAD_US > paced_us ? now_us + SPREAD_US : paced_us;
        pause_until(feed, soon_us < feed->due_us ? soon_us : feed->due_us);
    }
}

/* ---- A round ---- */

/* Writes an error detail that names the nodes whose logs cannot be read (F10). */
static void name_silent(struct rf_feed *feed)
{
    const struct rf_ring *ring = feed->round.view->ring;
    char                  names[128] = "";
    size_t                size = 0;
    for (uint32_t i = 0; i < ring->n_members && size < sizeof(names); i++) {
        if (feed->cursor.members[i].log == RF_FEED_SILENT && feed->cursor.members[i].region != 0) {
            size += (size_t)snprintf(
                names + size, sizeof(names) - size, "%s%s%s", size == 0 ? "" : ", ",
                rf_ring_is_former_id(ring, i) ? "the lost disk of " : "", ring->members[i].name);
        }
    }
    snprintf(feed->detail, sizeof(feed->detail),
             "%.40s cannot read the log of %s%s, and the other logs may lack changes",
             feed->host->base.server->config.node.name, names, size < sizeof(names) ? "" : "…");
}

static bool has_unread_pages(const struct rf_feed_cursor *cursor)
{
    bool has_some = cursor->stage == RF_FEED_IN_ROUND && cursor->next_time_ms == 0;
    for (uint32_t i = 0; i < cursor->n_members && !has_some; i++) {
        const struct rf_feed_member *member = &cursor->members[i];
        has_some =
            member->node != 0 && (member->log == RF_FEED_UNASKED || member->log == RF_FEED_MORE);
    }
    return has_some;
}

static void end_round(struct rf_feed *feed)
{
    struct rf_feed_cursor *cursor = &feed->cursor;
    bool                   has_more = has_unread_pages(cursor);
    rf_feed_pass_pages(cursor, feed->round.view, false);
    /* A round that spans several responses covers only the changes up to the time of its first response, and the consumer may have
     * paused since. So such a round does not count as catching up. */
    feed->has_caught_up =
        !has_more && cursor->next_time_ms != 0 && cursor->stage != RF_FEED_IN_ROUND;
    cursor->stage = feed->has_caught_up ? RF_FEED_CAUGHT_UP : RF_FEED_BEHIND;
    cursor->time_ms =
        cursor->next_time_ms > cursor->time_ms ? cursor->next_time_ms : cursor->time_ms;
    cursor->n_listings = has_more ? cursor->n_listings : 0;
    if (!has_more && cursor->next_time_ms == 0) {
        name_silent(feed);
        feed->is_stalled = true;
        feed->rc = feed->lines.size == 0 ? RF_QUORUM_UNAVAILABLE : RF_OK;
    }
}

static void on_items(struct rf_feed *feed)
{
    const struct rf_feed_round *round = &feed->round;
    if (feed->rc == RF_OK && round->n_done < round->n_keys) {
        feed->cursor.stage = RF_FEED_IN_ROUND;
        rf_buf_clear(&feed->cursor.place);
        rf_buf_append_slice(&feed->cursor.place, round->sorted[round->n_done]);
    } else if (feed->rc == RF_OK) {
        end_round(feed);
    }
    if (feed->has_caught_up && feed->lines.size == 0 && rf_feed_now(feed).mono_us < feed->ends_us) {
        wait_for_writes(feed);
    } else {
        rf_feed_answer(feed);
    }
}

/* Emits the `begin` line of a full listing. A consumer may clear its copy at this line, so it is sent only if enough replicas can serve the pages. */
static void begin_listing(struct rf_feed *feed)
{
    struct rf_feed_cursor *cursor = &feed->cursor;
    const struct rf_ring  *ring = feed->round.view->ring;
    const struct rf_table *table = feed->round.table;
    uint32_t               n = rf_feed_fewest_owners(cursor, ring, table, rf_feed_is_at_end);
    if (n < table->side[0].read_quorum && n < table->side[0].n_serving) {
        name_silent(feed);
        feed->rc = RF_QUORUM_UNAVAILABLE;
        return;
    }
    rf_feed_pass_pages(cursor, feed->round.view, true);
    rf_feed_name_table(ring, table, cursor->table);
    rf_buf_clear(&cursor->place);
    cursor->stage = RF_FEED_IN_LISTING;
    cursor->n_listings++;
    rf_buf_append_str(rf_feed_new_line(feed), "{\"listing\":\"begin\"}");
}

static void on_logs(struct rf_feed *feed)
{
    struct rf_feed_cursor      *cursor = &feed->cursor;
    const struct rf_feed_round *round = &feed->round;
    const struct rf_ring       *ring = round->view->ring;
    rf_feed_wake_at(feed, UINT64_MAX);
    if (cursor->stage != RF_FEED_IN_ROUND) {
        cursor->next_time_ms =
            rf_feed_is_covered(cursor, ring, round->table, rf_feed_is_at_end) ? round->time_ms : 0;
    }
    if (feed->rc != RF_OK) {
        rf_feed_answer(feed);
    } else if (round->seeks_end) {
        begin_listing(feed);
        rf_feed_answer(feed);
    } else if (round->is_overrun && cursor->n_listings >= 2 &&
               cursor->given_ms + FOLLOWS_MS > rf_feed_now(feed).wall_ms) {
        feed->rc = RF_LOG_TOO_SHORT;
        rf_feed_answer(feed);
    } else if (round->has_gap || rf_feed_may_have_lost(cursor, ring, round->table)) {
        begin_round(feed, true);
    } else {
        rf_feed_read_items(feed, on_items);
    }
}

static void begin_round(struct rf_feed *feed, bool seeks_end)
{
    struct rf_feed_round *round = &feed->round;
    struct rf_time        now = rf_feed_now(feed);
    drop_round(feed);
    feed->has_caught_up = false;
    feed->own.timing = (struct rf_timing){0};
    round->began_us = now.mono_us;
    round->view = rf_view_take((struct rf_view *)rf_shard_view(feed->host->shard));
    round->table = rf_view_table_by_id(round->view, feed->table);
    if (round->table == NULL || round->table->side[0].serving == NULL ||
        atomic_load(&feed->host->base.server->left)) {
        /* The table cannot be served now. Normally the request returns what it has, and the next request gets the detailed error. If
         * a full listing was about to begin, the request fails instead: a cursor that already records a data loss or new permissions
         * must not be returned before that listing. */
        feed->rc = seeks_end ? RF_QUORUM_UNAVAILABLE : feed->rc;
        rf_feed_answer(feed);
        return;
    }
    round->seeks_end =
        seeks_end || rf_feed_must_list(&feed->cursor, round->view, round->table, now.wall_ms);
    if (!rf_feed_align_members(&feed->cursor, round->view->ring, round->table)) {
        feed->rc = RF_NO_MEMORY;
        rf_feed_answer(feed);
        return;
    }
    if (round->seeks_end) {
        feed->cursor.stage = RF_FEED_BEHIND;
    }
    rf_feed_read_logs(feed, on_logs);
}

/* ---- Lifecycle ---- */

static void hurry(struct rf_work *work)
{
    struct rf_feed *feed = (struct rf_feed *)work;
    feed->ends_us = 0;
    if (feed->timer.watch != NULL && feed->timer.watch->rests) {
        rf_watch_wake_at(feed->timer.watch, 0);
    }
}

static void free_feed(struct rf_work *work)
{
    struct rf_feed *feed = (struct rf_feed *)work;
    rf_feed_forget_logs(feed);
    rf_feed_drop_reads(feed);
    drop_round(feed);
    rf_watch_forget(&feed->timer);
    rf_admit_count(feed->host, 0, &feed->counted);
    rf_feed_cursor_fini(&feed->cursor);
    rf_buf_fini(&feed->credentials);
    rf_buf_fini(&feed->lines);
    rf_mem_free(feed);
}

/* Hashes the role's key prefixes within the feed's prefix. If they change, the cursor is invalid, because it does not cover keys that the role could
 * not read before. */
static uint64_t hash_rights(const struct rf_feed *feed)
{
    uint64_t sum = 2;
    for (const char *at = feed->role.prefixes; *at != 0; at += strlen(at) + 1) {
        sum += rf_slice_starts_with(rf_slice_str(at), rf_list_key(&feed->prefix))
                   ? rf_hash64(rf_slice_str(at), 0)
                   : 0;
    }
    return rf_role_has_key(&feed->role, rf_list_key(&feed->prefix)) ? 1 : sum;
}

static void begin(struct rf_feed *feed, const struct rf_table *table)
{
    struct rf_feed_cursor *cursor = &feed->cursor;
    struct rf_time         now = rf_feed_now(feed);
    uint64_t rights = hash_rights(feed), age_us = (now.wall_ms - cursor->given_ms) * 1000;
    bool     must_list =
        (cursor->rights != 0 && cursor->rights != rights) ||
        rf_feed_must_list(cursor, rf_shard_view(feed->host->shard), table, now.wall_ms);
    cursor->rights = rights;
    feed->table = table->id;
    if (!must_list && cursor->stage == RF_FEED_IN_LISTING && rf_feed_answer_page(feed, table)) {
        return;
    }
    feed->exchange->waits = feed->ends_us > now.mono_us;
    feed->timer = (struct rf_item_op){.exchange = &feed->own,
                                      .item = rf_watch_prefix_token(table->id, rf_slice_str(""))};
    if (!rf_watch_begin_timer(&feed->timer, on_wake)) {
        feed->rc = RF_NO_MEMORY;
        rf_feed_answer(feed);
    } else if (!must_list && cursor->stage == RF_FEED_CAUGHT_UP && age_us < PACE_US &&
               feed->ends_us > now.mono_us + 2 * PACE_US) {
        feed->round.began_us = now.mono_us - age_us;
        pause_briefly(feed);
    } else {
        begin_round(feed, must_list || cursor->stage == RF_FEED_IN_LISTING);
    }
}

void rf_api_changes(struct rf_exchange *exchange)
{
    /* The memory to account for, including room for the decoded cursor. */
    uint64_t        held = sizeof(struct rf_feed) + 4 * exchange->body.size;
    struct rf_feed *feed = rf_receive_has_room(exchange, held) ? RF_NEW(struct rf_feed) : NULL;
    if (feed == NULL) {
        rf_pager_problem(exchange, RF_OVERLOADED);
        return;
    }
    feed->work = (struct rf_work){.hurry = hurry, .free = free_feed};
    feed->exchange = exchange;
    feed->host = feed->own.host = exchange->host;
    exchange->work = feed->own.work = &feed->work;
    rf_exchange_hold(exchange, held);
    struct rf_item_request item = {.kind = RF_CLIENT_GET};
    const struct rf_table *table = rf_feed_take_request(feed, &item);
    if (table != NULL) {
        begin(feed, table);
    } else if (!item.elsewhere || !rf_relay(exchange, item.detail)) {
        rf_exchange_problem(exchange, item.rc, item.detail[0] == 0 ? NULL : item.detail, NULL);
    }
    rf_item_fini(&item);
}
