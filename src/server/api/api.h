/* The handlers of all routes (routes.c), and what they share. Each finishes its exchange, now or later; the router
 * has checked method, credential, Accept and the size of the body. Thread: that of the exchange's host. */
#ifndef RF_SERVER_API_API_H
#define RF_SERVER_API_API_H

#include "server/api/admin/ask.h"

struct rf_item_request;

/* routes.c: all routes of the server. */
extern const struct rf_routes rf_routes;
/* openapi.c: appends them as an OpenAPI document. Without memory, body->failed is set. */
void rf_routes_json(struct rf_buf *body);

/* item.c */
void rf_api_item_get(struct rf_exchange *exchange);
void rf_api_item_put(struct rf_exchange *exchange);
void rf_api_item_delete(struct rf_exchange *exchange);
/* /api/v1/tables/{table}/items/{key}: values travel as they are. */
void rf_api_raw_get(struct rf_exchange *exchange);
void rf_api_raw_put(struct rf_exchange *exchange);
void rf_api_raw_delete(struct rf_exchange *exchange);
/* item_answer.c: the reply to an operation of item.c. */
void rf_api_item_answer(struct rf_item_op *op, const struct rf_reply *reply);
/* batch.c defines these two for all operations. They answer the request, or store the operation's result if it belongs to a
 * batch. @param extra further members as JSON text; NULL: none @param etag NULL: none */
void rf_api_item_result(struct rf_item_op *op, uint16_t status, struct rf_slice body,
                        const struct rf_http_field *etag);
void rf_api_item_problem(struct rf_item_op *op, enum rf_rc rc, const char *detail,
                         const char *extra);
/* Ends the text in `extra`, for rf_api_item_problem. Returns it; without memory `otherwise`. */
const char *rf_api_extra(struct rf_buf *extra, const char *otherwise);
/* Appends a row of a listing as an object. RF_ITEM_NOT_FOUND: a reader gets nothing of it. Else the plugin of its table fails.
 * @param values or only key and version */
enum rf_rc rf_api_put_listed(struct rf_buf *body, const struct rf_item_op *op,
                             const struct rf_row *row, bool values);
/* list.c */
void rf_api_list(struct rf_exchange *exchange);
/* batch.c */
void rf_api_batch(struct rf_exchange *exchange);
/* For it: makes an operation of a request, or its result when that is refused. @param keyed Idempotency-Key of the batch; data NULL:
 * none @param number of the operation in it */
void rf_api_make_op(struct rf_exchange *exchange, struct rf_item_op *op,
                    struct rf_item_request *item, struct rf_slice keyed, uint32_t number);
/* Is the body JSON by its headers? RF_OK, or RF_UNSUPPORTED_MEDIA with a sentence. */
enum rf_rc rf_api_check_json(const struct rf_exchange *exchange, const char **ret_why);
/* The condition of a write does not hold. @param tag of the item; "": there is none */
void rf_api_item_unmet(struct rf_item_op *op, const char *tag);
/* The entity tag of the row: changes with everything that a reader could get. */
void rf_api_tag(const struct rf_row *row, char ret_tag[RF_TAG_SIZE]);
/* watch.c: the operation, a read or a listing, is answered when the item or the list changes. False: no memory. */
bool rf_api_make_watch(struct rf_item_op *op, const struct rf_item_request *item);
/* Such an operation has read. True: the client knows that already, or the read is to be tried again: the request rests until the
 * next read, or has its answer. @param tag of what was read, with RF_OK @param expiry_ms when that changes by itself; 0: never */
bool rf_api_watch_rests(struct rf_item_op *op, enum rf_rc rc, const char *tag, uint64_t expiry_ms);
/* conditional.c: the operation, a write, is performed when the exchange's precondition holds. False: no memory. */
bool rf_api_make_conditional(struct rf_item_op *op);
/* The item's table in the current view; NULL with the problem in the item. */
const struct rf_table *rf_api_table(struct rf_shard_host *host, struct rf_item_request *item);
/* Why there is no such table, with the name that may be meant. */
enum rf_rc rf_api_no_table(const struct rf_server *server, const char *name, char ret_detail[256]);

/* health.c */
void rf_api_health_live(struct rf_exchange *exchange);
void rf_api_health_ready(struct rf_exchange *exchange);
void rf_api_health_cluster(struct rf_exchange *exchange);
/* Why the node should get no requests: a word for programs, and a sentence with what to do. */
struct rf_not_ready {
    const char *word, *text; /* NULL: it is ready */
};
struct rf_not_ready rf_api_not_ready(struct rf_shard_host *host);

/* admin.c */
/* "normal", "joining" … for an enum rf_member_state. */
const char *rf_api_member_state(uint8_t state);
void        rf_api_ring(struct rf_exchange *exchange);
void        rf_api_status(struct rf_exchange *exchange);
void        rf_api_locate(struct rf_exchange *exchange);
void        rf_api_node_list(struct rf_exchange *exchange);
void        rf_api_node_get(struct rf_exchange *exchange);
void        rf_api_hints(struct rf_exchange *exchange);
void        rf_api_drain(struct rf_exchange *exchange);
void        rf_api_clock_accept(struct rf_exchange *exchange);

/* settings.c */
void rf_api_config(struct rf_exchange *exchange);
void rf_api_reload(struct rf_exchange *exchange);
void rf_api_log_level(struct rf_exchange *exchange);

/* compactions.c */
void rf_api_flush(struct rf_exchange *exchange);
void rf_api_compaction_start(struct rf_exchange *exchange);
void rf_api_compaction_list(struct rf_exchange *exchange);
void rf_api_compaction_get(struct rf_exchange *exchange);
void rf_api_compaction_cancel(struct rf_exchange *exchange);

/* repairs.c */
void rf_api_repair_start(struct rf_exchange *exchange);
void rf_api_repair_list(struct rf_exchange *exchange);
void rf_api_repair_get(struct rf_exchange *exchange);
void rf_api_repair_cancel(struct rf_exchange *exchange);
void rf_api_repair_pause(struct rf_exchange *exchange);
void rf_api_repair_resume(struct rf_exchange *exchange);
/* Takes over the body, appends the metrics of repairs, or the member "repair" of the status, and then calls `finish`,
 * which finishes the exchange and frees the body. The exchange's request is not valid any more then. */
void rf_api_add_repairs(struct rf_exchange *exchange, struct rf_buf *body, bool metrics,
                        void (*finish)(struct rf_exchange *exchange, struct rf_buf *body));

/* topology.c */
void rf_api_plan_get(struct rf_exchange *exchange);
void rf_api_plan_add(struct rf_exchange *exchange);
void rf_api_plan_cancel(struct rf_exchange *exchange);
void rf_api_plan_commit(struct rf_exchange *exchange);
void rf_api_plan_recover(struct rf_exchange *exchange);
void rf_api_decommission(struct rf_exchange *exchange);

/* change.c */
/* Lets the members agree on a change of the map, and answers when all live nodes use it: with `status` and {`members`, "state": "done"}. Or
 * with 202, when some do not use it yet. @param command DEFINE, DROP or GRANT, with `name` and `text` @param members taken over */
void rf_api_change(struct rf_exchange *exchange, enum rf_topology_command command, const char *name,
                   struct rf_slice text, uint16_t status, struct rf_buf *members);

/* tables.c */
void rf_api_table_list(struct rf_exchange *exchange);
void rf_api_table_get(struct rf_exchange *exchange);
void rf_api_table_stats(struct rf_exchange *exchange);
bool rf_api_table_exists(const struct rf_exchange *exchange);
void rf_api_table_put(struct rf_exchange *exchange);
void rf_api_table_drop(struct rf_exchange *exchange);

/* rights.c */
void rf_api_role_list(struct rf_exchange *exchange);
bool rf_api_role_exists(const struct rf_exchange *exchange);
void rf_api_role_set(struct rf_exchange *exchange);
void rf_api_role_remove(struct rf_exchange *exchange);
void rf_api_token_list(struct rf_exchange *exchange);
void rf_api_token_create(struct rf_exchange *exchange);
void rf_api_token_revoke(struct rf_exchange *exchange);

/* snapshots.c */
void rf_api_snapshot_create(struct rf_exchange *exchange);
void rf_api_snapshot_list(struct rf_exchange *exchange);
void rf_api_snapshot_get(struct rf_exchange *exchange);
void rf_api_snapshot_remove(struct rf_exchange *exchange);

/* plugins.c */
void rf_api_plugin_list(struct rf_exchange *exchange);
void rf_api_plugin_enable(struct rf_exchange *exchange);

/* console.c */
void rf_api_console(struct rf_exchange *exchange);

/* openapi.c */
void rf_api_openapi(struct rf_exchange *exchange);

/* metrics.c */
/* Calls `answer`, which finishes the exchange, when the counters of all shard threads (rf_shard_host_sum_stats) contain
 * what they did before this call. The exchange's request is not valid any more then. */
void rf_api_with_counters(struct rf_exchange *exchange,
                          void (*answer)(struct rf_exchange *exchange));
/* Appends a metric without labels. A name that ends in _total is a counter, the others are gauges. */
void rf_api_metric(struct rf_buf *body, const char *name, const char *help, uint64_t value);
void rf_api_metrics(struct rf_exchange *exchange);

#endif
