/* Builds the response to a change feed request: the changes of one round, or one page of the full listing. */
#include "http/json.h"
#include "server/api/feed/feed_private.h"
#include "server/api/table_lookup.h"
#include "server/http/admit.h"
#include "server/http/audit_lines.h"
#include "server/http/quota.h"

struct rf_buf *rf_feed_new_line(struct rf_feed *feed)
{
    rf_buf_append_str(&feed->lines, feed->lines.size == 0 ? "" : feed->as_ndjson ? "\n" : ",");
    return &feed->lines;
}

bool rf_feed_has_room(struct rf_feed *feed)
{
    uint64_t held =
        feed->lines.size + feed->round.keys.size + feed->round.n_keys * sizeof(struct rf_slice);
    rf_admit_count(feed->host, held, &feed->counted);
    /* Check that there is room for the same bytes again, because building the response copies them. */
    return rf_admit_has_room(feed->host, held);
}

static void put_answer(struct rf_buf *body, struct rf_feed *feed)
{
    body->failed = feed->lines.failed;
    rf_buf_append_str(body, feed->as_ndjson ? "" : "{\"changes\":[");
    rf_buf_append(body, feed->lines.data, feed->lines.size);
    rf_buf_append_str(body, !feed->as_ndjson ? "]" : feed->lines.size == 0 ? "{" : "\n{");
    rf_buf_fini(&feed->lines);
    feed->cursor.given_ms = rf_feed_now(feed).wall_ms;
    rf_feed_cursor_put(body, &feed->cursor, rf_list_key(&feed->prefix));
    rf_json_u64(body, "time", feed->cursor.time_ms);
    rf_json_bool(body, "in_listing", feed->cursor.stage == RF_FEED_IN_LISTING);
    rf_json_bool(body, "caught_up", feed->has_caught_up);
    rf_api_put_source(body, feed->host->base.server, feed->table);
    if (feed->is_stalled) {
        rf_json_bool(body, "stalled", true);
        rf_json_text(body, "warning", feed->detail);
    } else {
        rf_api_warn_of_prefix(body, &feed->role, rf_list_key(&feed->prefix));
    }
    rf_buf_append_str(body, feed->as_ndjson ? "}\n" : "}");
}

void rf_feed_answer(struct rf_feed *feed)
{
    struct rf_buf body = {0};
    rf_timing_add(feed->exchange, feed->table, &feed->own.timing.waits);
    if (feed->rc != RF_OK) {
        rf_exchange_problem(feed->exchange, feed->rc, feed->detail[0] == 0 ? NULL : feed->detail,
                            NULL);
        return;
    }
    rf_audit_set_count(feed->exchange, feed->n_items);
    put_answer(&body, feed);
    if (body.failed) {
        rf_exchange_problem(feed->exchange, RF_NO_MEMORY, NULL, NULL);
    } else {
        rf_exchange_answer(feed->exchange, 200, feed->as_ndjson ? RF_NDJSON : "application/json",
                           rf_buf_slice(&body), NULL);
    }
    rf_buf_fini(&body);
}

static void put_page(struct rf_buf *body, const struct rf_item_op *op)
{
    struct rf_feed        *feed = rf_feed_of(op);
    struct rf_feed_cursor *cursor = &feed->cursor;
    rf_buf_append_slice(&feed->lines, rf_buf_slice(&op->result));
    rf_buf_clear(&cursor->place);
    if (rf_listing_is_over(&op->pager->at)) {
        rf_buf_append_str(rf_feed_new_line(feed), "{\"listing\":\"end\"}");
        cursor->stage = RF_FEED_BEHIND;
        cursor->time_ms =
            cursor->next_time_ms > cursor->time_ms ? cursor->next_time_ms : cursor->time_ms;
    } else {
        uint8_t bytes[RF_LIST_CURSOR_MAX];
        rf_buf_append(&cursor->place, bytes,
                      rf_list_place_cursor((const struct rf_list_place *)op->pager, bytes));
    }
    put_answer(body, feed);
}

bool rf_feed_answer_page(struct rf_feed *feed, const struct rf_table *table)
{
    struct rf_list_query keys = {.prefix = feed->prefix, .cursor_size = feed->cursor.place.size};
    if (keys.cursor_size > sizeof(keys.cursor)) {
        return false;
    }
    if (keys.cursor_size != 0) {
        memcpy(keys.cursor, feed->cursor.place.data, keys.cursor_size);
    }
    feed->rc = rf_quota_table(feed->exchange, table, feed->detail);
    if (feed->rc != RF_OK) {
        rf_feed_answer(feed);
        return true;
    }
    return rf_api_list_as(feed->exchange, table, &keys, feed->as_ndjson, put_page);
}
