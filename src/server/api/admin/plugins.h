/* What the answers of other routes contain about plugins. Thread: any shard's. */
#ifndef RF_SERVER_API_ADMIN_PLUGINS_H
#define RF_SERVER_API_ADMIN_PLUGINS_H

#include "server/api/admin/admin.h"

/* Describes a plugin of the table that is switched off. False: there is none. */
bool rf_api_plugin_problem(const struct rf_server_table *table, char ret_text[512]);
/* Appends the member "plugins" of the status. */
void rf_api_put_plugins(struct rf_buf *body, const struct rf_server *server);
/* Appends "plugin_versions" and "plugin_versions_unknown", which are about all members (plugin_versions.c). */
void rf_api_put_plugin_versions(struct rf_buf *body, struct rf_shard_host *host);
void rf_api_put_plugin_metrics(struct rf_buf *body, const struct rf_server *server);
void rf_api_put_hook_metrics(struct rf_buf *body, const struct rf_server *server);

#endif
