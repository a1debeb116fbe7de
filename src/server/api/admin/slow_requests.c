/* GET /admin/v1/slow-requests: collects the latest entries of the slow-request logs of all nodes. */
#include "base/mem.h"
#include "server/api/admin/admin.h"
#include "server/api/admin/gather.h"

static json_int_t time_of(const json_t *entry)
{
    return json_integer_value(json_object_get(entry, "at_ms"));
}

/* Inserts one node's entries, which are sorted the newest first. */
static void merge(json_t *entries, const json_t *more)
{
    size_t  i = 0, at = 0;
    json_t *entry = NULL;
    json_array_foreach (more, i, entry) {
        while (at < json_array_size(entries) &&
               time_of(json_array_get(entries, at)) >= time_of(entry)) {
            at++;
        }
        json_array_insert(entries, at, entry);
    }
    while (json_array_size(entries) > RF_SLOW_KEPT) {
        json_array_remove(entries, json_array_size(entries) - 1);
    }
}

static const char *or_null(const char *text)
{
    return text[0] == 0 ? NULL : text;
}

/* Returns NULL without memory. */
static json_t *own_entries(struct rf_server *server)
{
    struct rf_slow_entry *kept = RF_NEW_ARRAY(struct rf_slow_entry, RF_SLOW_KEPT);
    json_t               *entries = kept == NULL ? NULL : json_array();
    uint32_t              n = entries == NULL ? 0 : rf_slow_log_copy(&server->slow_log, kept);
    for (const struct rf_slow_entry *one = kept; n != 0; n--, one++) {
        json_array_append_new(
            entries,
            json_pack("{sI ss ss ss? so? sI sI sI sI ss? ss? sI}", "at_ms", (json_int_t)one->at_ms,
                      "node", server->config.node.name, "operation", one->operation, "table",
                      or_null(one->table), "status",
                      one->status == 0 ? NULL : json_integer(one->status), "duration_us",
                      (json_int_t)one->duration_us, "queue_us", (json_int_t)one->queue_us,
                      "disk_us", (json_int_t)one->disk_us, "replica_us",
                      (json_int_t)one->replica_us, "replica", or_null(one->replica), "request",
                      or_null(one->request), "left_out", (json_int_t)one->left_out));
    }
    rf_mem_free(kept);
    return entries;
}

void rf_api_slow_requests(struct rf_exchange *exchange)
{
    static const struct rf_gathered_list list = {"/admin/v1/slow-requests", "requests", merge};
    rf_api_gather(exchange, &list, own_entries(exchange->host->base.server));
}
