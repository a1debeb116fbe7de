#include "cli/backup/ask.h"

#include "config/restoring.h"

#define TIMEOUT_MS 30000u

json_t *rf_ask_answer(struct rf_worker *worker)
{
    json_t *root = rf_cli_parse(&worker->client.result);
    if (!json_is_object(root)) {
        json_decref(root);
        rf_err_set(&worker->error, RF_IO_ERROR,
                   "the response from %s (status %u) is not from a Ringfort node",
                   worker->client.http.address, worker->client.result.status);
        return NULL;
    }
    return root;
}

bool rf_fail_for_table(struct rf_worker *worker, const char *table)
{
    rf_err_wrap(&worker->error, "table %s", table);
    return false;
}

bool rf_ask(struct rf_worker *worker, struct rf_node_request request)
{
    struct rf_node_client *client = &worker->client;
    request.is_repeatable = true;
    return (rf_node_client_send(client, &request) && client->result.status / 100 == 2) ||
           (rf_pool_goes_on(worker) &&
            RF_FAIL(&worker->error, client->error.rc, "%s", client->error.text));
}

bool rf_ask_get(struct rf_worker *worker, const char *target)
{
    return rf_ask(worker, (struct rf_node_request){.call = {.method = "GET", .target = target}});
}

json_t *rf_ask_inventory(struct rf_worker *worker)
{
    worker->client.policy.late_ms = RF_HEDGE_MS; /* the first URL may be that of a frozen node */
    bool is_answered = rf_ask_get(worker, "/admin/v1/inventory");
    worker->client.policy.late_ms = 0;
    if (!is_answered) {
        return NULL;
    }
    json_t  *inventory = rf_ask_answer(worker);
    uint64_t n_partitions = rf_member_u64(inventory, "partitions");
    if (inventory != NULL && (n_partitions == 0 || n_partitions > RF_RESTORING_SLICES_MAX ||
                              !json_is_array(json_object_get(inventory, "tables")))) {
        json_decref(inventory);
        rf_err_set(&worker->error, RF_IO_ERROR, "the response from %s is not from a Ringfort node",
                   worker->client.http.address);
        return NULL;
    }
    return inventory;
}

json_t *rf_ask_connect(struct rf_worker *main_worker)
{
    struct rf_pool *pool = main_worker->pool;
    for (uint32_t i = 0; i < pool->n_workers; i++) {
        struct rf_node_client *client = &pool->workers[i].client;
        if (!rf_ok(rf_cli_client(pool->cli, i, TIMEOUT_MS, client))) {
            main_worker->error = client->error;
            pool->exit_code = RF_EXIT_USAGE;
            return NULL;
        }
        client->policy = (struct rf_retry_policy){.patience_s = (uint32_t)pool->options->retry_s,
                                                  .waits_for_limits = true,
                                                  .is_quiet = true};
        client->stop = &pool->failed;
        /* The other workers start only after the first has fetched the inventory, which proves that the addresses are correct. */
        client->was_answered = i != 0;
    }
    json_t *inventory = rf_ask_inventory(main_worker);
    pool->exit_code = main_worker->client.was_answered ? pool->exit_code : RF_EXIT_UNAVAILABLE;
    rf_pool_set_pace(pool, json_array_size(json_object_get(inventory, "owners")));
    return inventory;
}
