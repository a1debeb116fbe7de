#include "cli/items/transfer.h"

#include <sys/stat.h>
#include <unistd.h>

#include "cli/command/request.h"
#include "cli/term/output.h"
#include "cli/term/progress.h"

#define TIMEOUT_MS 30000u
#define ROUNDS 10u

int rf_transfer_init(struct rf_transfer *transfer, struct rf_cli *cli, bool finish_io)
{
    *transfer = (struct rf_transfer){.cli = cli, .input = -1};
    struct rf_result made = rf_cli_client(cli, cli->url_at, TIMEOUT_MS, &transfer->client);
    if (!rf_ok(made)) {
        return rf_cli_no_answer(cli, &transfer->client.error);
    }
    transfer->client.policy = (struct rf_retry_policy){.rounds = ROUNDS, .waits_for_limits = true};
    rf_catch_signals(finish_io);
    return RF_EXIT_OK;
}

void rf_transfer_set_interactive(struct rf_transfer *transfer)
{
    transfer->interactive = true;
    transfer->client.policy.rounds = 1;
}

void rf_transfer_fini(struct rf_transfer *transfer)
{
    if (!transfer->interactive) {
        fprintf(stderr, "%llu items, %llu MB\n", (unsigned long long)transfer->items,
                (unsigned long long)transfer->bytes / 1000000);
    }
    rf_node_client_fini(&transfer->client);
}

void rf_transfer_show(struct rf_transfer *transfer)
{
    struct stat input;
    char        count[64];
    time_t      now = time(NULL);
    if (now == transfer->shown) {
        return;
    }
    transfer->shown = now;
    snprintf(count, sizeof(count), "%llu items, %llu MB", (unsigned long long)transfer->items,
             (unsigned long long)transfer->bytes / 1000000);
    if (transfer->input >= 0 && fstat(transfer->input, &input) == 0 && S_ISREG(input.st_mode)) {
        (void)rf_progress_draw((uint64_t)lseek(transfer->input, 0, SEEK_CUR),
                               (uint64_t)input.st_size, "%s", count);
    } else { /* nobody knows the total */
        (void)rf_output_status(count);
    }
}

int rf_transfer_send(struct rf_transfer *transfer, const char *method, const char *target,
                     struct rf_slice body)
{
    struct rf_node_client *client = &transfer->client;
    struct rf_node_request request = {
        {method, target, body, .idempotency_key = transfer->idempotency_key},
        .is_repeatable = true,
        .is_read_only = transfer->is_read_only};
    bool answered = !rf_is_interrupted() && rf_node_client_send(client, &request);
    if (rf_is_interrupted() && (!answered || client->result.status >= 400)) {
        return RF_EXIT_FAILED;
    }
    return answered ? RF_EXIT_OK : rf_cli_no_answer(transfer->cli, &client->error);
}

void rf_transfer_warn(struct rf_transfer *transfer, const char *warning)
{
    if (warning != NULL && !transfer->has_warned) {
        rf_notice("warning: %s", warning);
        transfer->has_warned = true;
    }
}

json_t *rf_transfer_parse_page(struct rf_transfer *transfer)
{
    json_t *page = rf_cli_parse(&transfer->client.result);
    rf_transfer_warn(transfer, json_string_value(json_object_get(page, "warning")));
    return page;
}

int rf_transfer_ask_ring(struct rf_transfer *transfer, const char *table)
{
    struct rf_buf target = {0};
    rf_target_add(&target, "/api/v1/ring?table=", table);
    rf_buf_append(&target, "", 1);
    int code = target.failed ? RF_EXIT_FAILED
                             : rf_transfer_send(transfer, "GET", (const char *)target.data,
                                                rf_slice(NULL, 0));
    rf_buf_fini(&target);
    return code;
}
