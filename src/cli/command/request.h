/* Requests to a node, for all commands. Blocks: yes. */
#ifndef RF_CLI_COMMAND_REQUEST_H
#define RF_CLI_COMMAND_REQUEST_H

#include "cli/command/cli.h"
#include "cli/command/json.h"
#include "http/client.h"

#define RF_POLLS_PER_LINE 10u /* of progress, which so comes every two seconds */

/* Appends `before` and the percent-encoded value, unless that is NULL. */
void rf_target_add(struct rf_buf *target, const char *before, const char *value);
/* Leaves only one URL, through which cli->node is reached. Returns the exit code. */
int rf_cli_find_node(struct rf_cli *cli);
/* Makes a client that begins with this one of the URLs, and tries each node once. Results as of rf_node_client_init. */
RF_CHECKED struct rf_result rf_cli_client(const struct rf_cli *cli, uint32_t url_at,
                                          uint32_t timeout_ms, struct rf_node_client *client);
/* Prints why there is no answer, with -o json also as JSON. Returns the exit code. */
int rf_cli_no_answer(const struct rf_cli *cli, const struct rf_err *error);
/* Sends one request. Returns 0 with the result, or prints what went wrong and returns an exit code. */
int rf_cli_request(struct rf_cli *cli, const char *method, const char *target, struct rf_slice body,
                   struct rf_http_result *result);
/* The same for one item, with the retries of the clients (docs/clients.md).
 * @param table NULL: no `local` table takes this request, so any region may get it
 * @param makes_key a call without an idempotency key gets one, if the cluster takes it */
int rf_cli_send_item(struct rf_cli *cli, const char *table, struct rf_http_call call,
                     bool makes_key, struct rf_http_result *result);
/* Asks for `target` again and again, while the status is 200 and `goes_on` says so; that also shows the progress. Results as of
 * rf_cli_request, for the last answer. @param n counts the answers from 1 on */
int rf_cli_poll(struct rf_cli *cli, const char *target, bool (*goes_on)(json_t *answer, unsigned n),
                struct rf_http_result *result);
/* The body as JSON, which the caller releases. NULL: it is none. */
json_t *rf_cli_parse(const struct rf_http_result *result);
/* Prints an error answer as "detail (code)" to standard error, and with -o json the whole answer to standard
 * output. Returns the exit code for its status. */
int rf_cli_problem(const struct rf_cli *cli, const struct rf_http_result *result);
/* Sends one request, and prints only errors. Returns an exit code; with RF_EXIT_OK *ret_root is the answer, which the caller releases,
 * else NULL. */
int rf_cli_fetch(struct rf_cli *cli, const char *method, const char *target, struct rf_slice body,
                 json_t **ret_root);
/* The same, and with -o json it prints the answer. */
int rf_cli_ask(struct rf_cli *cli, const char *method, const char *target, struct rf_slice body,
               json_t **ret_root);
/* The same without a body, for commands that only print the answer: with -o json, too, *ret_root is NULL. */
int rf_cli_ask_to_print(struct rf_cli *cli, const char *method, const char *target,
                        json_t **ret_root);

#endif
