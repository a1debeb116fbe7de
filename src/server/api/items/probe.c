/* GET /api/v1/probe: tells a client whether this node reaches a quorum now. It is a strong read of a key that does not exist, so it reveals no
 * data, and needs neither a permission for keys nor a line in the audit log. */
#include <stdio.h>

#include "http/json.h"
#include "server/api/items/items.h"
#include "server/api/query.h"
#include "server/api/table_lookup.h"

static void answer(struct rf_item_op *op, const struct rf_reply *reply)
{
    const struct rf_node_config *config = &op->exchange->host->base.server->config;
    struct rf_buf                body = {0};
    if (reply->rc != RF_OK && reply->rc != RF_ITEM_NOT_FOUND) {
        rf_api_item_answer(op, reply);
        return;
    }
    rf_json_open(&body, NULL, "{");
    rf_json_text(&body, "node", config->node.name);
    rf_json_text(&body, "region", config->node.region);
    rf_json_close(&body, "}");
    rf_exchange_json(op->exchange, 200, &body);
}

/* Returns NULL after it has set the error in `item`. */
static const struct rf_table *find_table(struct rf_exchange *exchange, struct rf_item_request *item)
{
    struct rf_query query;
    if (!rf_ok(rf_query_parse(&query, exchange->route->query, exchange->request->query))) {
        item->rc = RF_BAD_QUERY;
        snprintf(item->detail, sizeof(item->detail), "this route has no parameter but table=NAME");
        return NULL;
    }
    if (rf_query_count(&query, "table") != 0) {
        rf_item_take(item, RF_FIELD_TABLE, rf_query_text(&query, "table"));
    }
    if (item->errors.size != 0 || !rf_role_has_table(exchange->role, rf_item_table(item))) {
        item->rc = RF_TABLE_NOT_FOUND; /* a 403 would fill the audit log */
        snprintf(item->detail, sizeof(item->detail), "the role has no table of this name");
        return NULL;
    }
    return rf_api_table(exchange->host, item);
}

static void start(struct rf_exchange *exchange, const struct rf_table *table)
{
    char key[40] = "";
    rf_exchange_id(exchange, key); /* it differs each time, so probes spread over the ring */
    struct rf_blob *blob = rf_blob_copy(rf_slice(key, sizeof(key)));
    if (blob == NULL) {
        rf_exchange_problem(exchange, RF_NO_MEMORY, NULL, NULL);
        return;
    }
    struct rf_row row = {.key = rf_slice(blob->data, blob->size), .blob = blob};
    exchange->one = (struct rf_item_op){
        .on_reply = answer,
        .token = rf_view_token(rf_shard_view(exchange->host->shard), table, row.key),
        .client = {.kind = RF_CLIENT_GET, .strong = true, .table = table->id, .row = row}};
    exchange->ops = &exchange->one;
    exchange->n_ops = 1;
    rf_exchange_run(exchange);
}

void rf_api_probe(struct rf_exchange *exchange)
{
    struct rf_item_request item = {.kind = RF_CLIENT_GET};
    const struct rf_table *table = find_table(exchange, &item);
    if (table != NULL) {
        start(exchange, table);
    } else if (!item.elsewhere || !rf_relay(exchange, item.detail)) {
        rf_exchange_problem(exchange, item.rc, item.detail[0] == 0 ? NULL : item.detail, NULL);
    }
    rf_item_fini(&item);
}
