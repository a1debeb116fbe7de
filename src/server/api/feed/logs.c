/* The first half of a change feed round: fetches one page of each node's change log. */
#include <stdio.h>

#include "format/codec.h"
#include "http/base64.h"
#include "http/client.h"
#include "http/scan.h"
#include "server/api/log_read.h"
#include "server/api/feed/feed_private.h"
#include "server/api/feed/values.h"
#include "server/api/json_text.h"
#include "server/http/relay.h"
#include "storage/wal/change_reader.h"

#define PATIENCE_US 500000u /* timeout for a node whose writes the other logs also cover */
/* The timeout for a node's log while finding the ends of the logs before a full listing. It is longer, because skipping a node then may cause another
 * listing. */
#define SEEK_PATIENCE_US 5000000u
#define ASKED_MAX 8u /* nodes queried concurrently */
/* Once a round's pages reach this size, the remaining nodes are left to later rounds. */
#define ROUND_BYTES (4u * RF_LOG_PAGE_BYTES)

enum { CHANGES, POSITION, AT_END, GAP, TIME, HORIZON, MEMBER_ID, TABLE_ID, LOST_AT, CODE, N_NAMES };
static const char *const names[N_NAMES] = {"changes", "position",  "at_end",   "gap",     "time",
                                           "horizon", "member_id", "table_id", "lost_at", "code"};

static void on_page(void *user, uint64_t node, struct rf_slice body);

static void decode(const struct rf_feed_mark *mark, struct rf_change_position *ret_position)
{
    if (!rf_change_position_decode(rf_buf_slice(&mark->position), ret_position)) {
        /* An empty mark stands for the oldest record in the log. */
        *ret_position = (struct rf_change_position){0};
    }
}

static const char *name_of(const struct rf_feed *feed, const struct rf_feed_member *member)
{
    return feed->round.view->ring->members[member - feed->cursor.members].name;
}

/* Skips a node's log in this round. If the round is being resumed and had already read a page from that node, the round can no
 * longer advance the cursor's time. */
static void skip_log(struct rf_feed *feed, struct rf_feed_member *member)
{
    feed->cursor.next_time_ms = member->next.position.size != 0 ? 0 : feed->cursor.next_time_ms;
    member->log = RF_FEED_SILENT;
    rf_buf_clear(&member->next.position);
}

/* Fails the request because a node keeps no change log (F9). */
static void fail_without_log(struct rf_feed *feed, const struct rf_feed_member *member)
{
    feed->rc = RF_CHANGE_LOG_OFF;
    snprintf(feed->detail, sizeof(feed->detail), "%s %s", name_of(feed, member), RF_KEEPS_NO_LOG);
}

/* ---- Requesting pages ---- */

static bool ask_other(struct rf_feed *feed, uint64_t node,
                      const struct rf_change_position *position)
{
    struct rf_buf target = {0}, bytes = {0};
    rf_change_position_encode(position, &bytes);
    rf_buf_printf(&target,
                  "/api/v1/tables/%s/log?newer_than=%llu&position=", feed->round.table->name,
                  (unsigned long long)feed->round.horizon_ms);
    rf_base64_encode_url(&target, rf_buf_slice(&bytes));
    rf_buf_append_str(&target, "&prefix=");
    rf_http_encode(&target, rf_list_key(&feed->prefix));
    bool is_asked =
        !target.failed && !bytes.failed && !feed->credentials.failed &&
        rf_relay_get(feed->host, node, rf_buf_slice(&target), rf_buf_slice(&feed->credentials),
                     (struct rf_relay_caller){on_page, feed});
    rf_buf_fini(&target);
    rf_buf_fini(&bytes);
    return is_asked;
}

static void ask(struct rf_feed *feed, struct rf_feed_member *member)
{
    struct rf_feed_round     *round = &feed->round;
    const struct rf_server   *server = feed->host->base.server;
    struct rf_change_position position;
    bool                      is_asked = false;
    decode(round->seeks_end ? &member->next : &member->done, &position);
    position.seeks_end = round->seeks_end;
    if (member->node != rf_db_node(server->db)) {
        is_asked = ask_other(feed, member->node, &position);
    } else if (server->change_log == NULL) {
        fail_without_log(feed, member);
    } else {
        struct rf_log_query query = {round->table, &feed->role, &feed->prefix, &position,
                                     round->horizon_ms};
        round->own_log =
            rf_api_log_read(feed->host, &query, (struct rf_relay_caller){on_page, feed});
        is_asked = round->own_log != NULL;
    }
    if (is_asked) {
        member->log = RF_FEED_ASKED;
        round->n_asked++;
        rf_feed_wake_at(feed, rf_feed_now(feed).mono_us +
                                  (round->seeks_end ? SEEK_PATIENCE_US : PATIENCE_US));
    } else {
        skip_log(feed, member);
    }
}

/* Requests pages from further nodes, and continues with feed->then when no request is outstanding. Each round starts at a different
 * node, so that all logs are read even while the consumer is far behind. */
static void ask_more(struct rf_feed *feed)
{
    struct rf_feed_round *round = &feed->round;
    uint32_t              n = round->view->ring->n_members;
    while (round->n_looked_at < n && round->n_asked < ASKED_MAX && feed->rc == RF_OK) {
        struct rf_feed_member *member =
            &feed->cursor.members[(round->began_us + round->n_looked_at++) % n];
        bool is_wanted = feed->cursor.stage == RF_FEED_IN_ROUND ? member->next.position.size != 0
                                                                : member->node != 0;
        if (is_wanted && member->log == RF_FEED_UNASKED && round->weight < ROUND_BYTES &&
            rf_feed_has_room(feed)) {
            ask(feed, member);
        } else if (feed->cursor.stage == RF_FEED_IN_ROUND && member->node != 0) {
            skip_log(feed, member);
        }
    }
    if (round->n_asked == 0) {
        feed->then(feed);
    }
}

/* Marks the logs that this round skips: those of dead nodes, and with `skips_overdue` those of nodes that were recently too slow. */
static void mark_silent(struct rf_feed *feed, bool skips_overdue)
{
    for (uint32_t i = 0; i < feed->round.view->ring->n_members; i++) {
        struct rf_feed_member *member = &feed->cursor.members[i];
        bool is_silent = !rf_shard_alive(feed->host->shard, (uint16_t)i) ||
                         (skips_overdue && rf_relay_is_overdue(feed->host, member->node));
        member->log = is_silent ? RF_FEED_SILENT : RF_FEED_UNASKED;
    }
}

static bool can_spare_late(const struct rf_feed *feed)
{
    return rf_feed_is_covered(&feed->cursor, feed->round.view->ring, feed->round.table,
                              rf_feed_responds);
}

void rf_feed_read_logs(struct rf_feed *feed, rf_feed_step *then)
{
    feed->then = then;
    feed->round.horizon_ms = rf_feed_horizon(&feed->cursor);
    feed->round.time_ms = UINT64_MAX;
    mark_silent(feed, !feed->round.seeks_end);
    if (!can_spare_late(feed)) {
        mark_silent(feed, false);
    }
    for (uint32_t i = 0; i < feed->cursor.n_members; i++) {
        struct rf_feed_member *member = &feed->cursor.members[i];
        if (member->log == RF_FEED_SILENT) {
            skip_log(feed, member);
        } else if (feed->cursor.stage != RF_FEED_IN_ROUND) {
            rf_buf_clear(&member->next.position);
        }
    }
    ask_more(feed);
}

void rf_feed_forget_logs(struct rf_feed *feed)
{
    rf_relay_forget(feed->host, feed);
    rf_api_log_forget(feed->round.own_log);
    feed->round.own_log = NULL;
    feed->round.n_asked = 0;
}

void rf_feed_leave_late_logs(struct rf_feed *feed)
{
    if (!can_spare_late(feed)) {
        return;
    }
    rf_feed_forget_logs(feed);
    for (uint32_t i = 0; i < feed->cursor.n_members; i++) {
        if (feed->cursor.members[i].log == RF_FEED_ASKED) {
            skip_log(feed, &feed->cursor.members[i]);
        }
    }
    ask_more(feed);
}

/* ---- Pages ---- */

/* For the slow-request log: charges the time since the round's previous page to the node whose page has arrived. */
static void note_wait(struct rf_feed *feed, uint64_t node)
{
    struct rf_waits *waits = &feed->own.timing.waits;
    waits->began_us = feed->round.began_us;
    rf_waits_charge(waits, node == rf_db_node(feed->host->base.server->db), node,
                    rf_feed_now(feed).mono_us - waits->began_us - waits->disk_us -
                        waits->replica_us);
}

static bool take_key(struct rf_feed_round *round, struct rf_slice change)
{
    static const char *const forms[] = {"key", "key_b64"};
    struct rf_slice          key[2] = {0};
    size_t                   before = round->keys.size;
    rf_put_u16(&round->keys, 0);
    bool   is_key = rf_scan_members(change, forms, 2, key) &&
                    (key[0].size != 0 ? rf_json_take_text(key[0], &round->keys)
                                      : rf_base64_append(rf_feed_unquoted(key[1]), &round->keys));
    size_t size = round->keys.size - before - 2;
    if (!is_key || round->keys.failed || size == 0 || size > RF_KEY_MAX) {
        round->keys.size = before;
        return false;
    }
    rf_store_le(round->keys.data + before, size, 2);
    round->n_keys++;
    return true;
}

/* Limits a resumed round to the end of a page that was read again. That page may end earlier than before in some of the node's
 * per-thread logs, and the round must cover only what every reading contained (F5). Returns false if out of memory. */
static bool clip_round(struct rf_feed *feed, struct rf_feed_member *member,
                       const struct rf_change_position *end)
{
    struct rf_change_position next;
    decode(&member->next, &next);
    if (rf_change_position_clip(&next, end)) {
        feed->cursor.next_time_ms = 0;
        member->next.horizon_ms = member->done.horizon_ms;
        rf_buf_clear(&member->next.position);
        rf_change_position_encode(&next, &member->next.position);
    }
    return !member->next.position.failed;
}

/* Records one node's page. Returns false if it is unusable, for example because the node does not know a new table yet.
 * @param end receives the end position of the page */
static bool take_page(struct rf_feed *feed, struct rf_feed_member *member,
                      const struct rf_slice page[N_NAMES], struct rf_feed_mark *end)
{
    struct rf_feed_round     *round = &feed->round;
    struct rf_change_position from, to;
    struct rf_slice           change;
    uint64_t                  time_ms = 0, lost_ms = 0;
    if (rf_feed_id(rf_feed_unquoted(page[MEMBER_ID])) != member->node ||
        rf_feed_id(rf_feed_unquoted(page[TABLE_ID])) != feed->table ||
        !rf_slice_number(page[TIME], &time_ms) ||
        !rf_feed_mark_take(end, page[POSITION], page[HORIZON])) {
        return false;
    }
    for (struct rf_scan changes = rf_scan_of(page[CHANGES]); rf_scan_element(&changes, &change);) {
        if (!take_key(round, change)) {
            return false;
        }
    }
    bool has_gap = rf_slice_is(page[GAP], "true"), is_at_end = rf_slice_is(page[AT_END], "true");
    decode(&member->done, &from);
    decode(end, &to);
    member->log = is_at_end ? RF_FEED_AT_END : RF_FEED_MORE;
    member->has_restarted = from.run_id != 0 && from.run_id != to.run_id;
    /* A data loss that the cursor has not recorded yet requires a full listing (F11). */
    if (rf_slice_number(page[LOST_AT], &lost_ms) && lost_ms > feed->cursor.lost_ms) {
        feed->cursor.lost_ms = lost_ms;
        round->has_gap = true;
    }
    round->has_gap = round->has_gap || has_gap;
    round->is_overrun = round->is_overrun || (has_gap && from.run_id == to.run_id);
    round->time_ms = is_at_end && time_ms < round->time_ms ? time_ms : round->time_ms;
    round->weight += is_at_end || round->seeks_end ? page[CHANGES].size : RF_LOG_PAGE_BYTES;
    if (feed->cursor.stage == RF_FEED_IN_ROUND) {
        return clip_round(feed, member, &to);
    }
    member->next.horizon_ms = is_at_end ? end->horizon_ms : member->done.horizon_ms;
    return true;
}

static void on_page(void *user, uint64_t node, struct rf_slice body)
{
    struct rf_feed        *feed = user;
    struct rf_feed_round  *round = &feed->round;
    struct rf_feed_member *member = &feed->cursor.members[rf_ring_by_node(round->view->ring, node)];
    struct rf_slice        page[N_NAMES] = {0};
    struct rf_feed_mark    again = {0};
    round->own_log = node == rf_db_node(feed->host->base.server->db) ? NULL : round->own_log;
    if (feed->host->base.server->ended) {
        return;
    }
    round->n_asked--;
    note_wait(feed, node);
    bool is_json = rf_scan_members(body, names, N_NAMES, page);
    if (is_json && rf_slice_is(rf_feed_unquoted(page[CODE]), rf_rc_code(RF_CHANGE_LOG_OFF))) {
        fail_without_log(feed, member);
    }
    if (!is_json || !take_page(feed, member, page,
                               feed->cursor.stage == RF_FEED_IN_ROUND ? &again : &member->next)) {
        skip_log(feed, member);
    } else if (round->seeks_end && member->log == RF_FEED_MORE) {
        ask(feed, member);
    }
    rf_buf_fini(&again.position);
    ask_more(feed);
}
