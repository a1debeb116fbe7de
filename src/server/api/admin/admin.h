/* The handlers of the administration, health and metrics routes, and their shared helpers. server/api/api.h describes the contract of a handler. */
#ifndef RF_SERVER_API_ADMIN_ADMIN_H
#define RF_SERVER_API_ADMIN_ADMIN_H

#include "server/api/ask.h"

/* health.c */
void rf_api_health_live(struct rf_exchange *exchange);
void rf_api_health_ready(struct rf_exchange *exchange);
void rf_api_health_cluster(struct rf_exchange *exchange);
void rf_api_health_verdict(struct rf_exchange *exchange);
/* Why the node is not ready for requests: a keyword for programs, and a message that says what to do. */
struct rf_not_ready {
    const char *word, *text; /* both NULL if the node is ready */
};
struct rf_not_ready rf_api_not_ready(struct rf_shard_host *host);

/* can_stop.c */
void rf_api_can_stop(struct rf_exchange *exchange);

/* admin.c */
/* Returns the name of an enum rf_member_state, such as "normal" or "joining". */
const char *rf_api_member_state(uint8_t state);
void        rf_api_ring(struct rf_exchange *exchange);
void        rf_api_status(struct rf_exchange *exchange);
void        rf_api_locate(struct rf_exchange *exchange);
void        rf_api_node_list(struct rf_exchange *exchange);
void        rf_api_node_get(struct rf_exchange *exchange);
void        rf_api_hints(struct rf_exchange *exchange);
void        rf_api_drain(struct rf_exchange *exchange);
void        rf_api_clock_accept(struct rf_exchange *exchange);

/* load.c */
/* Appends the JSON field "figures" (load metrics) for the node with index `m` in the view, if that node is alive and has reported them. */
void rf_api_put_figures(struct rf_buf *body, struct rf_shard_host *host, uint16_t m);
void rf_api_slow_requests(struct rf_exchange *exchange);
void rf_api_history(struct rf_exchange *exchange);
void rf_api_node_history(struct rf_exchange *exchange);

/* process.c */
/* Appends the process_* metrics. Thread: control, because counting the file descriptors takes time for each open connection. */
void rf_api_put_process_metrics(struct rf_buf *body, const struct rf_server *server);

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
/* Takes ownership of `body`, and appends the repair metrics or, if `metrics` is false, the "repair" field of the status. Then calls `finish`, which
 * must send the response and free the body. By then the exchange's request is no longer valid. */
void rf_api_add_repairs(struct rf_exchange *exchange, struct rf_buf *body, bool metrics,
                        void (*finish)(struct rf_exchange *exchange, struct rf_buf *body));

/* topology.c */
void rf_api_plan_get(struct rf_exchange *exchange);
void rf_api_plan_add(struct rf_exchange *exchange);
void rf_api_plan_cancel(struct rf_exchange *exchange);
void rf_api_plan_commit(struct rf_exchange *exchange);
void rf_api_plan_recover(struct rf_exchange *exchange);
void rf_api_region_give_up(struct rf_exchange *exchange);
void rf_api_decommission(struct rf_exchange *exchange);

/* change.c */
/* Has the nodes agree on a change of the cluster map. When all live nodes use the new map, responds with `status`, and a JSON object that has
 * the fields in `members` and "state": "done". If some do not use it yet, responds with 202.
 * @param command DEFINE, DROP or GRANT, applied to `name` and `text`
 * @param members JSON fields for the response; the function takes ownership */
void rf_api_change(struct rf_exchange *exchange, enum rf_topology_command command, const char *name,
                   struct rf_slice text, uint16_t status, struct rf_buf *members);
/* As rf_api_change for a GRANT, but replaces the token in the map only if it is still as `before`. */
void rf_api_replace_token(struct rf_exchange *exchange, const struct rf_token *before,
                          const struct rf_token *after, struct rf_buf *members);
/* Dry run of a table definition: responds with the error that a DEFINE would give, or else with "state": "checked". Nothing changes. */
void rf_api_check_definition(struct rf_exchange *exchange, const char *name, struct rf_slice text);

/* inventory.c, rows_read.c, rows_write.c */
void rf_api_inventory(struct rf_exchange *exchange);
void rf_api_rows_read(struct rf_exchange *exchange);
void rf_api_rows_write(struct rf_exchange *exchange);
/* log_rows.c */
void rf_api_log_rows(struct rf_exchange *exchange);

/* tables.c */
void rf_api_table_list(struct rf_exchange *exchange);
void rf_api_table_get(struct rf_exchange *exchange);
void rf_api_table_stats(struct rf_exchange *exchange);
void rf_api_table_indexes(struct rf_exchange *exchange);
bool rf_api_table_exists(const struct rf_exchange *exchange);
void rf_api_table_put(struct rf_exchange *exchange);
void rf_api_table_check(struct rf_exchange *exchange);
void rf_api_table_drop(struct rf_exchange *exchange);

/* rights.c */
/* These append the JSON fields "roles" and "tokens" of the inventory. A rotated token has only the hash of its newest secret there. */
void rf_api_put_roles(struct rf_buf *body, const struct rf_tokens *tokens);
void rf_api_put_tokens(struct rf_buf *body, const struct rf_tokens *tokens);
/* Appends the JSON field "key_groups" if the table has key groups. */
void rf_api_put_key_groups(struct rf_buf *body, const struct rf_key_groups *groups);
void rf_api_role_list(struct rf_exchange *exchange);
bool rf_api_role_exists(const struct rf_exchange *exchange);
void rf_api_role_set(struct rf_exchange *exchange);
void rf_api_role_set_inactive(struct rf_exchange *exchange);
void rf_api_role_activate(struct rf_exchange *exchange);
void rf_api_role_remove(struct rf_exchange *exchange);
void rf_api_token_list(struct rf_exchange *exchange);
void rf_api_token_create(struct rf_exchange *exchange);
bool rf_api_token_exists(const struct rf_exchange *exchange);
void rf_api_token_import(struct rf_exchange *exchange);
void rf_api_token_import_inactive(struct rf_exchange *exchange);
void rf_api_token_activate(struct rf_exchange *exchange);
void rf_api_token_rotate(struct rf_exchange *exchange);
void rf_api_token_revoke(struct rf_exchange *exchange);

/* certificates.c */
void rf_api_certificates(struct rf_exchange *exchange);

/* snapshots.c */
void rf_api_snapshot_create(struct rf_exchange *exchange);
void rf_api_snapshot_list(struct rf_exchange *exchange);
void rf_api_snapshot_get(struct rf_exchange *exchange);
void rf_api_snapshot_remove(struct rf_exchange *exchange);

/* plugins.c */
void rf_api_plugin_list(struct rf_exchange *exchange);
void rf_api_plugin_enable(struct rf_exchange *exchange);
/* plugin_reload.c */
void rf_api_plugin_reload(struct rf_exchange *exchange);

/* metrics.c */
/* Calls `answer` once the counters of all shard threads (rf_shard_host_sum_stats) include everything that happened before this call. `answer` must
 * send the response. By then the exchange's request is no longer valid. */
void rf_api_with_counters(struct rf_exchange *exchange,
                          void (*answer)(struct rf_exchange *exchange));
/* Appends a metric without labels. A name that ends in _total is a counter, the others are gauges. */
void rf_api_metric(struct rf_buf *body, const char *name, const char *help, uint64_t value);
/* Appends only the HELP and TYPE lines of a metric. */
void rf_api_metric_family(struct rf_buf *body, const char *name, const char *help);
void rf_api_metrics(struct rf_exchange *exchange);

#endif
