/* Parses the parameters of a change feed request, and checks the client's permission. */
#include <stdio.h>

#include "http/scan.h"
#include "server/api/feed/feed_private.h"
#include "server/api/json_text.h"
#include "server/api/query.h"
#include "server/api/table_lookup.h"
#include "server/http/audit_lines.h"
#include "server/http/connection.h"
#include "server/http/relay.h"

/* The names after WAIT are accepted and ignored, so that a client can send a response's last line back unchanged. */
enum { CURSOR, PREFIX, WAIT, N_PARAMETERS };
static const char *const names[] = {"cursor",    "prefix", "wait",    "time",   "in_listing",
                                    "caught_up", "source", "warning", "stalled"};
#define N_NAMES (sizeof(names) / sizeof(names[0]))

static bool refuse(struct rf_item_request *item, enum rf_rc rc, const char *why)
{
    item->rc = rc;
    snprintf(item->detail, sizeof(item->detail), "%s", why);
    return false;
}

static bool take_member(struct rf_scan *scan, struct rf_buf texts[N_PARAMETERS],
                        struct rf_item_request *item)
{
    struct rf_slice name;
    size_t          i = 0;
    bool            has_name = rf_scan_string(scan, &name) && rf_scan_take(scan, ':');
    rf_scan_blanks(scan);
    const uint8_t *begin = scan->at;
    if (!has_name || !rf_scan_value(scan)) {
        return refuse(item, RF_BAD_JSON, "");
    }
    struct rf_slice value = rf_slice(begin, (size_t)(scan->at - begin));
    while (i < N_NAMES && !rf_slice_is(name, names[i])) {
        i++;
    }
    if (i == N_NAMES) {
        return refuse(item, RF_INVALID_VALUE,
                      "the body may only have the fields cursor, prefix and wait");
    }
    if (i >= N_PARAMETERS || rf_slice_is(value, "null") ||
        (texts[i].size == 0 && rf_json_take_text(value, &texts[i]))) {
        return true;
    }
    item->rc = RF_INVALID_VALUE;
    snprintf(item->detail, sizeof(item->detail), "give %s once, as a string%s", names[i],
             i == WAIT ? " such as \"30s\"" : "");
    return false;
}

static bool take_body(struct rf_slice body, struct rf_buf texts[N_PARAMETERS],
                      struct rf_item_request *item)
{
    bool           has_bom = rf_slice_starts_with(body, rf_slice_str("\xef\xbb\xbf"));
    struct rf_scan scan = rf_scan_of(has_bom ? rf_slice(body.data + 3, body.size - 3) : body);
    bool           is_closed = true;
    if (rf_scan_take(&scan, '{') && !rf_scan_take(&scan, '}')) {
        do {
            if (!take_member(&scan, texts, item)) {
                return false;
            }
        } while (rf_scan_take(&scan, ','));
        is_closed = rf_scan_take(&scan, '}');
    }
    rf_scan_blanks(&scan);
    return (is_closed && scan.at == scan.end) ||
           refuse(item, RF_BAD_JSON, "the body is one JSON object, such as {\"cursor\":\"1eyJ…\"}");
}

static bool take_parameters(struct rf_feed *feed, struct rf_buf texts[N_PARAMETERS],
                            struct rf_item_request *item)
{
    const struct rf_exchange *exchange = feed->exchange;
    struct rf_query           query;
    if (!rf_ok(rf_query_parse(&query, exchange->route->query, exchange->request->query))) {
        return refuse(item, RF_BAD_QUERY,
                      "the query takes prefix and wait; the cursor belongs in the body");
    }
    rf_buf_append_slice(&texts[PREFIX], rf_query_text(&query, names[PREFIX]));
    rf_buf_append_slice(&texts[WAIT], rf_query_text(&query, names[WAIT]));
    if (!take_body(exchange->body, texts, item)) {
        return false;
    }
    if (!rf_list_key_set(&feed->prefix, rf_buf_slice(&texts[PREFIX]))) {
        return refuse(item, RF_INVALID_VALUE, "prefix has at most 2048 bytes");
    }
    if (texts[WAIT].size != 0) {
        rf_item_take(item, RF_FIELD_WAIT, rf_buf_slice(&texts[WAIT]));
    }
    if (item->errors.size != 0) {
        return refuse(item, RF_INVALID_VALUE, "wait is a time from 1ms to 999s");
    }
    struct rf_slice cursor = rf_buf_slice(&texts[CURSOR]);
    /* Trim trailing white space, such as the newline of a cursor that was read from a file. */
    while (cursor.size != 0 && cursor.data[cursor.size - 1] <= ' ') {
        cursor.size--;
    }
    enum rf_rc rc = rf_feed_cursor_decode(cursor, rf_list_key(&feed->prefix), &feed->cursor).rc;
    if (rc == RF_NO_MEMORY || texts[PREFIX].failed) {
        return refuse(item, RF_NO_MEMORY, "");
    }
    return rc == RF_OK ||
           refuse(
               item, RF_INVALID_VALUE,
               "the cursor was not issued by a change feed; omit it to start again with a full listing");
}

static bool take_headers(struct rf_feed *feed, struct rf_item_request *item)
{
    const struct rf_exchange *exchange = feed->exchange;
    const char               *why = NULL;
    enum rf_rc                rc = rf_api_check_json(exchange, &why);
    feed->as_ndjson = !rf_http_accepts(exchange->request, "application/json");
    if (feed->as_ndjson && !rf_http_accepts(exchange->request, RF_NDJSON)) {
        return refuse(item, RF_NOT_ACCEPTABLE, "use application/json or " RF_NDJSON);
    }
    if (exchange->precondition != NULL) {
        return refuse(item, RF_BAD_REQUEST,
                      "a change feed request takes neither If-Match nor If-None-Match");
    }
    rf_relay_put_credentials(exchange, &feed->credentials);
    return rc == RF_OK || refuse(item, rc, why);
}

static const struct rf_table *take_table(const struct rf_feed *feed, struct rf_item_request *item)
{
    struct rf_exchange *exchange = feed->exchange;
    rf_item_take(item, RF_FIELD_TABLE, exchange->captured[0]);
    item->rc = item->errors.size != 0 ? RF_TABLE_NOT_FOUND
                                      : rf_audit_access(exchange, RF_AUDIT_CHANGES, item->table,
                                                        rf_slice(NULL, 0), NULL, item->detail);
    rf_audit_field(exchange, "prefix", rf_list_key(&feed->prefix));
    const struct rf_table *table = item->rc == RF_OK ? rf_api_table(exchange->host, item) : NULL;
    if (table != NULL) {
        item->rc = table->restoring                 ? RF_TABLE_RESTORING
                   : table->side[0].serving == NULL ? RF_QUORUM_UNAVAILABLE
                                                    : RF_OK;
    }
    return item->rc == RF_OK ? table : NULL;
}

const struct rf_table *rf_feed_take_request(struct rf_feed *feed, struct rf_item_request *item)
{
    struct rf_exchange *exchange = feed->exchange;
    struct rf_buf       texts[N_PARAMETERS] = {0};
    bool                is_valid = take_headers(feed, item) && take_parameters(feed, texts, item);
    for (uint32_t i = 0; i < N_PARAMETERS; i++) {
        rf_buf_fini(&texts[i]);
    }
    /* Limit the wait of a forwarded request, because the node that forwarded it would mistake a long wait for a hang. */
    uint64_t most_ms = exchange->conn->is_member
                           ? (uint64_t)feed->host->base.server->config.limits.request_timeout_ms / 2
                           : item->wait_ms;
    feed->ends_us =
        rf_api_wait_ends_us(exchange, item->wait_ms < most_ms ? item->wait_ms : most_ms);
    feed->role = *exchange->role;
    return is_valid ? take_table(feed, item) : NULL;
}
