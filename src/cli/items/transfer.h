/* What export, import, ls, query and watch have in common: one connection, requests that are repeated, progress, and an orderly end after SIGINT or
 * SIGTERM. Thread: the main one. Blocks: yes. */
#ifndef RF_CLI_ITEMS_TRANSFER_H
#define RF_CLI_ITEMS_TRANSFER_H

#include <jansson.h>
#include <time.h>

#include "cli/command/cli.h"

/* A node that works answers within limits.request_timeout, which is 2 s by default. */
#define RF_TRANSFER_LATE_MS 2500u

struct rf_transfer {
    struct rf_cli        *cli;
    struct rf_node_client client;
    int                   input;        /* the file that is read, for the progress bar; -1: none */
    uint64_t              items, bytes; /* counted by the command */
    const char           *idempotency_key; /* of the next requests, or NULL */
    bool                  is_read_only;    /* the requests change nothing, whatever their method */
    bool                  interactive, has_warned;
    time_t                shown; /* when the progress was last printed */
};

/* Returns the exit code; with another one than RF_EXIT_OK a message was printed, and there is nothing to free.
 * @param finish_io a signal does not interrupt reads and writes of files and pipes */
int rf_transfer_init(struct rf_transfer *transfer, struct rf_cli *cli, bool finish_io);
/* Prints the final count, and frees everything. */
void rf_transfer_fini(struct rf_transfer *transfer);
/* Prints the progress to a terminal, at most once a second. */
void rf_transfer_show(struct rf_transfer *transfer);
/* Somebody waits for the answer: no count is printed, and only a rate limit is waited out. */
void rf_transfer_set_interactive(struct rf_transfer *transfer);
/* Sends a request that may be repeated. RF_EXIT_OK: transfer->client.result has an answer, whose status the caller checks. Else a
 * message was printed, or a signal has come. */
int rf_transfer_send(struct rf_transfer *transfer, const char *method, const char *target,
                     struct rf_slice body);
/* Prints the `warning` of a page, but only the first. @param warning NULL: it has none */
void rf_transfer_warn(struct rf_transfer *transfer, const char *warning);
/* Parses the last response, and prints its warning. Returns as rf_cli_parse does. */
json_t *rf_transfer_parse_page(struct rf_transfer *transfer);
/* Asks for the members and a table's settings; as rf_transfer_send. */
int rf_transfer_ask_ring(struct rf_transfer *transfer, const char *table);

#endif
