/* The command line `ringfort`. One table of commands serves dispatch and help. Exit codes: 0 done, 1 failed, 2 not
 * found or configuration not valid, 3 several values, 4 and 5 not healthy, 64 used wrongly, 69 no server. */
#ifndef RF_CLI_COMMAND_CLI_H
#define RF_CLI_COMMAND_CLI_H

#include <jansson.h>
#include <stdio.h>

#include "cli/client/node_client.h"
#include "http/client.h"
#include "plugins/load/plugin_file.h"

#define RF_EXIT_OK 0
#define RF_EXIT_FAILED 1
#define RF_EXIT_NOT_FOUND 2
#define RF_EXIT_INVALID 2  /* of `config check`; ringfortd ends with the same code */
#define RF_EXIT_SIBLINGS 3 /* of `get`: the key has several values */
#define RF_EXIT_DEGRADED 4 /* of `health`: the cluster serves, and needs attention */
#define RF_EXIT_OUTAGE 5   /* of `health`: requests fail */
#define RF_EXIT_USAGE 64
#define RF_EXIT_UNAVAILABLE 69

#define RF_OPTIONS_MAX 128
#define RF_PREFIXES_MAX 64
#define RF_SETTINGS_MAX 256
#define RF_URLS_MAX 32
#define RF_POLLS_PER_LINE 10u /* of progress, which so comes every two seconds */

#define RF_NOT_GIVEN INT64_MIN

#define RF_TABLE_NAMES_MAX 256

struct rf_table_names {
    struct rf_slice list[RF_TABLE_NAMES_MAX];
    int             n;
};

/* The options that only `backup` has. */
struct rf_backup_options {
    const char *repository, *endpoint, *key_file, *metrics_file;
    const char *as, *definition;
    int64_t     at_ms, keep_ms; /* or RF_NOT_GIVEN */
    int64_t     bandwidth;      /* bytes per second and node; 0: no limit */
    long        share, shares, jobs, retry_s, keep_last;
    bool        replace, dry_run;

    struct rf_table_names tables, excluded; /* of create */
};

/* What every command gets: the options and its words. */
struct rf_cli {
    char        urls[RF_URLS_MAX][RF_URL_SIZE];
    uint32_t    n_urls, url_at; /* url_at: the node that is asked first */
    const char *if_match, *if_none_match, *key_file, *value_file;
    const char *ca, *token, *table, *dir, *idempotency_key, *context, *cursor;
    const char *token_file, *client_cert, *client_key;
    const char *profile; /* its name as given; after rf_profile_apply the file in force, or NULL */
    const char *san, *node;
    const char *name, *data_dir, *racks, *rack; /* NULL: not given */
    const char *placement, *replay, *plugin, *with, *language;
    const char *role, *allow, *expires;
    const char *prefixes[RF_PREFIXES_MAX];
    int         n_prefixes;
    const char *settings[RF_SETTINGS_MAX]; /* the words of --set */
    int         n_settings;
    const char *start, *end;
    long        rate;
    uint32_t    timeout_ms; /* for an answer; 0: the usual time */
    bool        help, strong, explain, json, keep, raw;
    bool        version, confirm, yes, values, reverse;
    long        limit, days;
    bool        whole_cluster, full, accept_loss, discard_engine, spare, items;
    bool        commit, this_node, no_start;
    long        ttl_s, nodes, port, threads, copies, seed, cases, w;
    bool
                             prints_lines; /* set by a command whose JSON is one object for each item or event, so perhaps none */
    bool                     given[RF_OPTIONS_MAX]; /* the command line had this row of options.c */
    char                   **words;
    int                      n_words;
    char                     token_kept[256];      /* what `token` points to */
    const char              *token_fault;          /* why the token cannot be sent; NULL: it can */
    char                     plugin_options[1024]; /* YAML */
    struct rf_backup_options backup;
};

/* A value of `min`: the command reads its options itself. cli->words then begins with the name of the command, as
 * argv does. Only for commands of one word. */
#define RF_OWN_OPTIONS (-1)

enum rf_command_asks {
    RF_NO_NODE,
    RF_ONE_NODE, /* it concerns the node that it asks, so it takes one URL */
    RF_ANY_NODE, /* it takes several URLs */
};

struct rf_command {
    const char          *name;  /* "put", or "dev kill" */
    const char          *words; /* "KEY VALUE" */
    int                  min, max;
    const char          *topic;
    enum rf_command_asks asks;
    const char          *options; /* ids of options.c, separated by blanks */
    int (*run)(struct rf_cli *cli);
    const char *help;
    const char *example; /* without the program's name */
};

/* Every command that asks a node takes these, too. */
#define RF_SERVER_OPTIONS "url ca token-file token client-cert client-key profile node output"

extern const struct rf_command rf_commands[];
extern const int               rf_n_commands;

/* cmd_init.c */
int rf_cmd_init(struct rf_cli *cli);
/* cmd_cert.c */
int rf_cmd_cert_node(struct rf_cli *cli);
int rf_cmd_cert_client(struct rf_cli *cli);
int rf_cmd_cert_renew(struct rf_cli *cli);
int rf_cmd_cert_revoke(struct rf_cli *cli);
int rf_cmd_cert_ls(struct rf_cli *cli);
/* cmd_profile.c */
int rf_cmd_profile_save(struct rf_cli *cli);
int rf_cmd_profile_use(struct rf_cli *cli);
int rf_cmd_profile_ls(struct rf_cli *cli);
int rf_cmd_profile_show(struct rf_cli *cli);
/* cmd_list.c */
int rf_cmd_ls(struct rf_cli *cli);
int rf_cmd_watch(struct rf_cli *cli);
/* help.c, completion.c */
int rf_cmd_version(struct rf_cli *cli);
int rf_cmd_completion(struct rf_cli *cli);
/* cmd_item.c */
int rf_cmd_put(struct rf_cli *cli);
int rf_cmd_get(struct rf_cli *cli);
int rf_cmd_del(struct rf_cli *cli);
/* Appends the parameter "key" or "key_b64" to a query: the first word, or the bytes of --key-file. False: a message was printed. */
RF_CHECKED bool rf_cli_add_key(const struct rf_cli *cli, struct rf_buf *target);
/* cmd_export.c */
int rf_cmd_export(struct rf_cli *cli);
/* cmd_import.c */
int rf_cmd_import(struct rf_cli *cli);
/* cmd_admin.c */
int rf_cmd_status(struct rf_cli *cli);
int rf_cmd_clock_accept(struct rf_cli *cli);
int rf_cmd_ring(struct rf_cli *cli);
int rf_cmd_ring_locate(struct rf_cli *cli);
/* cmd_health.c */
int rf_cmd_health(struct rf_cli *cli);
/* cmd_node.c */
int rf_cmd_config_show(struct rf_cli *cli);
int rf_cmd_table_stats(struct rf_cli *cli);
int rf_cmd_hints(struct rf_cli *cli);
int rf_cmd_events(struct rf_cli *cli);
int rf_cmd_log_level(struct rf_cli *cli);
int rf_cmd_drain(struct rf_cli *cli);
int rf_cmd_flush(struct rf_cli *cli);
int rf_cmd_compaction_start(struct rf_cli *cli);
int rf_cmd_compaction_ls(struct rf_cli *cli);
int rf_cmd_compaction_cancel(struct rf_cli *cli);
/* cmd_ring_plan.c */
int rf_cmd_ring_plan(struct rf_cli *cli);
/* cmd_config.c */
int rf_cmd_config_check(struct rf_cli *cli);
int rf_cmd_config_explain(struct rf_cli *cli);
int rf_cmd_config_defaults(struct rf_cli *cli);
int rf_cmd_config_reload(struct rf_cli *cli);
/* cmd_dev.c */
int rf_cmd_dev(struct rf_cli *cli);
int rf_cmd_dev_up(struct rf_cli *cli);
int rf_cmd_dev_down(struct rf_cli *cli);
int rf_cmd_dev_kill(struct rf_cli *cli);
int rf_cmd_dev_stop(struct rf_cli *cli);
int rf_cmd_dev_start(struct rf_cli *cli);
int rf_cmd_dev_add(struct rf_cli *cli);
int rf_cmd_dev_remove(struct rf_cli *cli);
int rf_cmd_dev_replace(struct rf_cli *cli);
int rf_cmd_dev_env(struct rf_cli *cli);
int rf_cmd_dev_cert(struct rf_cli *cli);
/* cmd_plugin_state.c */
int rf_cmd_plugin_ls(struct rf_cli *cli);
int rf_cmd_plugin_enable(struct rf_cli *cli);
/* Prints which plugins have several versions in the cluster, or a file that is not in use. Nothing when all is well. */
void rf_cli_print_plugin_differences(json_t *status);
/* cmd_plugin_reload.c */
int rf_cmd_plugin_reload(struct rf_cli *cli);
/* cmd_plugin.c */
int rf_cmd_plugin_new(struct rf_cli *cli);
int rf_cmd_plugin_check(struct rf_cli *cli);
int rf_cmd_plugin_info(struct rf_cli *cli);
/* Reads the notes of a plugin file. False: a message was printed. */
RF_CHECKED bool rf_cli_plugin_file(const char *path, struct rf_plugin_file *ret_file);
/* cmd_sim.c */
int rf_cmd_sim(struct rf_cli *cli);
/* cmd_storage.c */
int rf_cmd_storage_verify(struct rf_cli *cli);
int rf_cmd_storage_dump(struct rf_cli *cli);
int rf_cmd_storage_restore(struct rf_cli *cli);
/* cmd_snapshot.c */
int rf_cmd_snapshot_create(struct rf_cli *cli);
int rf_cmd_snapshot_ls(struct rf_cli *cli);
int rf_cmd_snapshot_rm(struct rf_cli *cli);
/* backup/create.c, ls.c, verify.c, restore.c, prune.c */
int rf_cmd_backup_create(struct rf_cli *cli);
int rf_cmd_backup_ls(struct rf_cli *cli);
int rf_cmd_backup_verify(struct rf_cli *cli);
int rf_cmd_backup_restore(struct rf_cli *cli);
int rf_cmd_backup_prune(struct rf_cli *cli);
/* cmd_repair.c */
int rf_cmd_repair_status(struct rf_cli *cli);
int rf_cmd_repair_start(struct rf_cli *cli);
int rf_cmd_repair_pause(struct rf_cli *cli);
int rf_cmd_repair_resume(struct rf_cli *cli);
int rf_cmd_repair_history(struct rf_cli *cli);
/* cmd_cluster.c */
int rf_cmd_cluster_status(struct rf_cli *cli);
int rf_cmd_cluster_plan(struct rf_cli *cli);
int rf_cmd_cluster_join(struct rf_cli *cli);
int rf_cmd_cluster_leave(struct rf_cli *cli);
int rf_cmd_cluster_replace(struct rf_cli *cli);
int rf_cmd_cluster_commit(struct rf_cli *cli);
int rf_cmd_cluster_cancel(struct rf_cli *cli);
int rf_cmd_cluster_recover(struct rf_cli *cli);
/* Prints what a plan means for its tables. */
void rf_cli_print_report(json_t *plan);
/* Prints the progress of the step under way to standard error until it is over. Returns the exit code. */
int rf_cli_follow(struct rf_cli *cli);
/* Fails, with a message, when changes are planned: rf_cli_change would carry them out, too, or drop them. Returns the exit code. */
int rf_cli_check_no_plan(struct rf_cli *cli);
/* A node joins (change "join") or leaves ("leave"): prints the plan, and carries it out. A change that is refused does not stay planned.
 * Call rf_cli_check_no_plan before. Returns the exit code. */
int rf_cli_change(struct rf_cli *cli, const char *change, const char *node);
/* cmd_table_apply.c */
int rf_cmd_table_apply(struct rf_cli *cli);
int rf_cmd_table_diff(struct rf_cli *cli);
/* cmd_table.c */
int rf_cmd_table_ls(struct rf_cli *cli);
int rf_cmd_table_show(struct rf_cli *cli);
int rf_cmd_table_drop(struct rf_cli *cli);
/* cmd_rights.c */
int rf_cmd_role_set(struct rf_cli *cli);
int rf_cmd_role_ls(struct rf_cli *cli);
int rf_cmd_role_rm(struct rf_cli *cli);
int rf_cmd_token_create(struct rf_cli *cli);
int rf_cmd_token_ls(struct rf_cli *cli);
int rf_cmd_token_revoke(struct rf_cli *cli);
/* cmd_bench.c */
int rf_cmd_bench(struct rf_cli *cli);

/* Writes the rest of the standard output. Returns `code`, or RF_EXIT_FAILED with a message when the output could not be
 * written. */
int rf_cli_end_output(int code);
/* Keeps a token, without the white space and the byte order mark that files and variables may have around it. */
void rf_cli_set_token(struct rf_cli *cli, struct rf_slice text);

/* The path of a file or directory from the directory of this program: `ringfortd` or `../lib/ringfort/plugins`, in the
 * build tree as well as installed. */
void rf_cli_beside(const char *name, char ret_path[1024]);
/* Takes the value of --token and prints a warning: every local user can see it. */
void rf_cli_take_token(struct rf_cli *cli, const char *token);
/* With a profile that says so, asks on the terminal whether the command shall do what the text says. False: it shall not. */
RF_CHECKED bool rf_cli_confirm(const struct rf_cli *cli, const char *format, ...)
    __attribute__((format(printf, 2, 3)));
/* Prints the value as one line, and releases it. Returns the exit code; NULL, as after a lack of memory, fails. */
int rf_cli_print_json(json_t *value);
/* Reads the token from a file. False: it cannot; a message is printed. */
bool rf_cli_take_token_file(struct rf_cli *cli, const char *path);
/* Asks any node for the address of cli->node, which then is the only URL. Returns the exit code. */
int rf_cli_find_node(struct rf_cli *cli);
/* Makes a client that begins with this one of the URLs, and tries each node once. Results as of rf_node_client_init. */
RF_CHECKED struct rf_result rf_cli_client(const struct rf_cli *cli, uint32_t url_at,
                                          uint32_t timeout_ms, struct rf_node_client *client);
/* Prints why there is no answer, with -o json also as JSON. Returns the exit code. */
int rf_cli_no_answer(const struct rf_cli *cli, const struct rf_err *error);
/* Draws a number that no other run of the program has. False: a message was printed. */
RF_CHECKED bool rf_cli_random(uint64_t *ret_number);
/* Sends one request. Returns 0 with the result, or prints what went wrong and returns an exit code. */
int rf_cli_request(struct rf_cli *cli, const char *method, const char *target, struct rf_slice body,
                   struct rf_http_result *result);
/* Asks for `target` again and again, while the status is 200 and `goes_on` says so; that also shows the progress. Results as of
 * rf_cli_request, for the last answer. @param n counts the answers from 1 on */
int rf_cli_poll(struct rf_cli *cli, const char *target, bool (*goes_on)(json_t *answer, unsigned n),
                struct rf_http_result *result);
/* The body as JSON, which the caller releases. NULL: it is none. */
json_t *rf_cli_parse(const struct rf_http_result *result);
/* Prints an error answer as "detail (code)" to standard error, and with -o json the whole answer to standard
 * output. Returns the exit code for its status. */
int rf_cli_problem(const struct rf_cli *cli, const struct rf_http_result *result);
/* Sends one request, and prints the answer with -o json. Returns an exit code; with RF_EXIT_OK *ret_root is the answer, which the
 * caller releases, else NULL. An error is printed. */
int rf_cli_ask(struct rf_cli *cli, const char *method, const char *target, struct rf_slice body,
               json_t **ret_root);
/* The same without a body, for commands that only print the answer: with -o json, too, *ret_root is NULL. */
int rf_cli_ask_to_print(struct rf_cli *cli, const char *method, const char *target,
                        json_t **ret_root);
/* The text of a member; "?": there is none. */
const char *rf_cli_text(json_t *object, const char *name);
/* Writes how long ago a time was, for people: "5 s ago", "3 h ago"; "never" for 0. @param then_ms since the epoch */
void rf_cli_age(char ret_text[32], long long then_ms);
/* Prints the `explain` object of an answer, or that there is none (explain.c). */
void rf_cli_explain(FILE *to, const struct rf_http_result *result);

#endif
