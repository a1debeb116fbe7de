/* The commands dev …: a cluster of real processes on this machine. */
#include <jansson.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include "base/name.h"
#include "cli/admin/cmd_cluster.h"
#include "cli/command/command.h"
#include "cli/command/installed.h"
#include "cli/command/json.h"
#include "cli/command/request.h"
#include "cli/term/output.h"
#include "cli/dev/certs.h"
#include "cli/dev/devcluster.h"
#include "cli/dev/node_log.h"
#include "cli/command/save.h"
#include "http/base64.h"
#include "io/clock.h"

#define READY_WITHIN_US 120000000u /* also on a busy machine */
#define SAY_WHY_AFTER_US 3000000u  /* why a node is not ready; a usual start is faster */

static struct {
    long               nodes, regions, threads, port;
    struct rf_cli_list settings;
    const char        *dir, *plugin, *rack, *region;
    bool               no_start, spare, keep;
} options = {.nodes = 3, .regions = 1, .port = 7443};

static const struct rf_cli_option option_table[] = {
    {"nodes", "N", "number of nodes; default 3", .count = &options.nodes, .max = 32},
    {"regions", "N", "number of regions (eu, us and za), each with --nodes nodes; default 1",
     .count = &options.regions, .max = RF_DEV_REGIONS_MAX, .stands_apart = true},
    {"region", "NAME", "region of the new node; default that of the first node",
     .text = &options.region, .stands_apart = true},
    {"region", "NAME", "point to a node of this region", .text = &options.region,
     .stands_apart = true, .id = "region/env"},
    {"threads", "N", "request threads of each node; default one fewer than cores",
     .count = &options.threads, .max = 64},
    {"threads", "N", "request threads of the new node; default as many as the first node",
     .count = &options.threads, .max = 64, .id = "threads/add"},
    {"set", "SETTING=VALUE",
     "a setting of all nodes, as storage.memtable=1MiB; the value is YAML. May be repeated",
     .list = &options.settings, .max = RF_CLI_LIST_MAX,
     .hint = "it may be given at most 256 times"},
    {"no-start", NULL, "only write the files; `dev start` starts the nodes",
     .flag = &options.no_start},
    {"port", "PORT", "first port; default 7443", .count = &options.port, .max = 65000},
    {"dir", "DIR", "directory of the cluster; default $RINGFORT_DEV_DIR or /tmp/ringfort-dev",
     .text = &options.dir},
    {"plugin", "FILE", "also create a table that uses this plugin", .text = &options.plugin},
    {"rack", "NAME", "rack of the new node; default a new rack", .text = &options.rack},
    {"spare", NULL,
     "start the node without giving it data, for use with `cluster join` or `cluster replace`",
     .flag = &options.spare},
    {"keep", NULL, "keep the directory at the end", .flag = &options.keep},
    {0},
};

static const char *choose_directory(void)
{
    const char *variable = getenv("RINGFORT_DEV_DIR");
    if (options.dir != NULL) {
        return options.dir;
    }
    return variable == NULL || variable[0] == 0 ? "/tmp/ringfort-dev" : variable;
}

static void fill_dev(struct rf_devcluster *dev)
{
    *dev = (struct rf_devcluster){.n_nodes = (uint32_t)(options.nodes * options.regions),
                                  .n_regions = (uint32_t)options.regions,
                                  .region = options.region,
                                  .base_port = (uint16_t)options.port,
                                  .n_threads = (uint32_t)options.threads,
                                  .settings = options.settings.items,
                                  .n_settings = options.settings.n,
                                  .rack = options.rack};
    rf_save_skip_syncs();
    snprintf(dev->dir, sizeof(dev->dir), "%s", choose_directory());
    snprintf(dev->ca, sizeof(dev->ca), "%s/ca.crt", dev->dir);
    rf_cli_beside("ringfortd", dev->server);
    rf_cli_beside("../lib/ringfort/plugins", dev->plugins);
}

static void refuse_directory(const struct rf_devcluster *dev)
{
    rf_notice("%s is not a directory that only you may write; choose another one with "
              "--dir or RINGFORT_DEV_DIR",
              dev->dir);
}

static bool open_dev(struct rf_devcluster *dev)
{
    fill_dev(dev);
    struct rf_result opened = rf_dev_open(dev);
    if (opened.rc == RF_FORBIDDEN) {
        refuse_directory(dev);
        return false;
    }
    if (!rf_ok(opened)) {
        rf_notice("there is no development cluster in %s; `ringfort dev` makes one", dev->dir);
        return false;
    }
    return true;
}

/* ---- Waiting and printing ----------------------------------------------------------------- */

struct readiness {
    struct rf_err error;      /* why the node is not ready, for people */
    char          reason[32]; /* the word of /health/ready for that; empty without an answer */
};

static void read_reason(struct rf_slice body, struct readiness *readiness)
{
    json_t     *root = json_loadb((const char *)body.data, body.size, 0, NULL);
    const char *detail = json_string_value(json_object_get(root, "detail"));
    rf_err_set(&readiness->error, RF_STARTING, "%s",
               detail == NULL ? "the server gives no reason" : detail);
    snprintf(readiness->reason, sizeof(readiness->reason), "%s", rf_cli_text(root, "reason"));
    json_decref(root);
}

/* Is the node ready? If not, `readiness` says why.
 * @param client zeroed at first, and kept between calls, because a TLS context and a handshake cost more than all else here */
static bool is_ready(const struct rf_devcluster *dev, uint32_t node, struct rf_http_client *client,
                     struct readiness *readiness)
{
    struct rf_http_result result = {0};
    struct rf_http_call   ready = {.method = "GET", .target = "/health/ready"};
    struct rf_err        *error = &readiness->error;
    char                  url[64];
    snprintf(url, sizeof(url), "https://127.0.0.1:%u", dev->base_port + 2 * node);
    readiness->reason[0] = 0;
    bool answered =
        rf_ok(client->curl != NULL
                  ? rf_http_client_point(client, url, error)
                  : rf_http_client_init(client, url, (struct rf_http_access){.ca = dev->ca}, 1000,
                                        error)) &&
        rf_ok(rf_http_client_do(client, &ready, &result, error));
    if (answered && result.status != 200) {
        read_reason(rf_buf_slice(&result.body), readiness);
    }
    rf_buf_fini(&result.body);
    return answered && result.status == 200;
}

/* Does the reason last until somebody acts? Other reasons end when further nodes come up, or when time passes. */
static bool is_lasting(const struct rf_devcluster *dev, uint32_t node, const char *reason)
{
    if (strcmp(reason, "no_table") == 0) {
        return rf_dev_log_has_error(dev, node, "table=");
    }
    if (strcmp(reason, "refused") == 0) { /* only a refusal of the node's data has this advice */
        return rf_dev_log_has_error(dev, node, " an empty ");
    }
    if (strcmp(reason, "cluster_state_lost") == 0) { /* another member would admit it again */
        return dev->n_nodes == 1;
    }
    return strcmp(reason, "left") == 0 || strcmp(reason, "second_cluster") == 0 ||
           strcmp(reason, "read_only") == 0;
}

/* If the node has ended, prints why. */
static bool has_ended(const struct rf_devcluster *dev, uint32_t node)
{
    if (rf_dev_pid(dev, node) != 0) {
        return false;
    }
    rf_notice("node n%u ended:", node + 1);
    rf_dev_log_print_reason(dev, node);
    return true;
}

/* Signals that end the command. While they are blocked, it can still tidy up. */
static sigset_t end_signals(void)
{
    sigset_t signals;
    sigemptyset(&signals);
    sigaddset(&signals, SIGINT);
    sigaddset(&signals, SIGTERM);
    return signals;
}

/* Waits until these nodes are ready, one of them cannot become so, or a blocked signal comes. Watches all processes at once: one node may
 * never get ready because another one has ended. It does not wait for a rebuild, which may need a further node or command. */
static bool wait_ready(const struct rf_devcluster *dev, const uint32_t *nodes, uint32_t n,
                       struct rf_http_client *client)
{
    struct readiness now = {0}, said = {0};
    uint64_t         start_us = rf_clock_now().mono_us;
    sigset_t         signals = end_signals();
    uint32_t         ready = 0; /* number of nodes that are ready, counted from the first */
    while (ready < n) {
        for (uint32_t i = 0; i < n; i++) {
            if (has_ended(dev, nodes[i])) {
                return false;
            }
        }
        uint32_t node = nodes[ready];
        if (is_ready(dev, node, client, &now)) {
            ready++;
            continue;
        }
        if (strcmp(now.reason, "rebuilding") == 0) {
            rf_notice("node n%u serves requests, but is not ready yet: %s", node + 1,
                      now.error.text);
            ready++;
            continue;
        }
        if (is_lasting(dev, node, now.reason)) {
            rf_notice("node n%u cannot become ready: %s", node + 1, now.error.text);
            rf_dev_log_print_reason(dev, node);
            return false;
        }
        uint64_t waited_us = rf_clock_now().mono_us - start_us;
        if (waited_us > SAY_WHY_AFTER_US && strcmp(now.error.text, said.error.text) != 0) {
            rf_notice("node n%u is not ready yet: %s", node + 1, now.error.text);
            if (rf_dev_log_has_error(dev, node, "")) {
                rf_dev_log_print_reason(dev, node);
            }
            said = now;
        }
        if (waited_us > READY_WITHIN_US) {
            rf_notice("node n%u is not ready after %u s:", node + 1, READY_WITHIN_US / 1000000u);
            rf_dev_log_print_reason(dev, node);
            return false;
        }
        if (sigtimedwait(&signals, NULL, &(struct timespec){.tv_nsec = 10000000}) > 0) {
            rf_notice("stopped before all nodes were ready");
            return false;
        }
    }
    return true;
}

/* Starts all of these nodes before it waits for any, since an empty node waits for its seeds. */
static bool start_nodes(const struct rf_devcluster *dev, const uint32_t *nodes, uint32_t n)
{
    struct rf_http_client client = {0};
    bool                  good = true;
    for (uint32_t i = 0; good && i < n; i++) {
        rf_dev_log_begin(dev, nodes[i]);
        good = rf_dev_start(dev, nodes[i]);
    }
    good = good && wait_ready(dev, nodes, n, &client);
    rf_http_client_fini(&client);
    return good;
}

/* Starts the nodes that do not run. */
static bool start_all(const struct rf_devcluster *dev)
{
    uint32_t nodes[RF_DEV_NODES_MAX];
    uint32_t n = 0;
    for (uint32_t i = 0; i < dev->n_nodes; i++) {
        if (rf_dev_exists(dev, i) && rf_dev_pid(dev, i) == 0) {
            nodes[n++] = i;
        }
    }
    return start_nodes(dev, nodes, n);
}

/* Prints an assignment for `eval`, with the value in quotes. */
static void print_variable(const char *name, const char *value, const char *end)
{
    printf("export %s='", name);
    for (const char *at = value; *at != 0; at++) {
        fputs(*at == '\'' ? "'\\''" : (const char[]){*at, 0}, stdout);
    }
    printf("%s'\n", end);
}

/* The first node that serves requests, so none that has left; without one, the first that runs, or else n1.
 * @param except number of a node that does not count; -1: all do  @param region NULL: any
 * @param ret_runs does the node's process run? */
static uint32_t choose_node(const struct rf_devcluster *dev, int except, const char *region,
                            bool *ret_runs)
{
    struct rf_http_client client = {0};
    struct readiness      readiness;
    uint32_t              chosen = 0;
    bool                  ready = false;
    *ret_runs = false;
    for (uint32_t i = 0; !ready && i < dev->n_nodes; i++) {
        bool runs = (int)i != except && rf_dev_pid(dev, i) != 0 &&
                    (region == NULL || rf_dev_is_in(dev, i, region));
        ready = runs && is_ready(dev, i, &client, &readiness);
        chosen = ready || (runs && !*ret_runs) ? i : chosen;
        *ret_runs = *ret_runs || runs;
    }
    rf_http_client_fini(&client);
    return chosen;
}

/* The node, and the others of its region: in a `local` table, an idempotency key holds in only one. */
static json_t *list_urls(const struct rf_devcluster *dev, uint32_t node)
{
    json_t *urls = json_array();
    for (uint32_t i = 0; i < dev->n_nodes && json_array_size(urls) < RF_URLS_MAX; i++) {
        uint32_t other = (node + i) % dev->n_nodes;
        if (i == 0 || (rf_dev_exists(dev, node) && rf_dev_exists(dev, other) &&
                       rf_dev_share_region(dev, node, other))) {
            json_array_append_new(urls,
                                  json_sprintf("https://127.0.0.1:%u", dev->base_port + 2 * other));
        }
    }
    return urls;
}

static void print_env(const struct rf_cli *cli, const struct rf_devcluster *dev, uint32_t node)
{
    char  path[600];
    char  token[128] = "";
    char *dir = realpath(dev->dir, NULL); /* absolute: the shell may change its directory */
    snprintf(path, sizeof(path), "%s/token", dev->dir);
    FILE *file = fopen(path, "re");
    if (file != NULL) {
        (void)!fgets(token, sizeof(token), file);
        fclose(file);
    }
    char        url[64];
    const char *shown = dir == NULL ? dev->dir : dir;
    snprintf(url, sizeof(url), "https://127.0.0.1:%u", dev->base_port + 2 * node);
    json_t *urls = list_urls(dev, node);
    rf_output_exact(false);
    if (cli->json) {
        (void)rf_cli_print_json(json_pack("{ss,sO,ss+,ss,ss}", "url", url, "urls", urls, "ca",
                                          shown, "/ca.crt", "token", token, "dir", shown));
    } else {
        printf("export RINGFORT_URL=%s\nexport RINGFORT_URLS=%s", url, url);
        for (size_t i = 1; i < json_array_size(urls); i++) {
            printf(",%s", json_string_value(json_array_get(urls, i)));
        }
        putchar('\n');
        print_variable("RINGFORT_CA", shown, "/ca.crt");
        print_variable("RINGFORT_TOKEN", token, "");
        print_variable("RINGFORT_DEV_DIR", shown, "");
    }
    json_decref(urls);
    free(dir);
}

static void print_urls(const struct rf_devcluster *dev)
{
    for (uint32_t i = 0; i < dev->n_nodes; i++) {
        fprintf(stderr, "  n%-3u https://127.0.0.1:%u%s%s\n", i + 1, dev->base_port + 2 * i,
                dev->n_regions > 1 ? " in " : "",
                dev->n_regions > 1 ? rf_dev_region_of(dev, i) : "");
    }
    fprintf(stderr,
            "The web console is at https://127.0.0.1:%u/console; its token is in %s/token\n",
            dev->base_port, dev->dir);
}

/* Prints what to try with the plugin's table. */
static void print_plugin_lines(const struct rf_devcluster *dev)
{
    static const char curl[] =
        "  curl --cacert $RINGFORT_CA -H \"Authorization: Bearer $RINGFORT_TOKEN\"";
    struct rf_buf value = {0};
    rf_base64_encode(&value, rf_slice_str(dev->plugin_example));
    fprintf(stderr,
            "The table '%s' uses the plugin. After eval \"$(ringfort dev env)\" try:\n"
            "%s -d '{\"key\":\"k\",\"value\":\"%.*s\"}' \"$RINGFORT_URL/api/v1/item?table=%s\"\n"
            "%s \"$RINGFORT_URL/api/v1/item?table=%s&key=k&consistency=strong\"\n",
            dev->plugin_name, curl, (int)value.size, (const char *)value.data, dev->plugin_name,
            curl, dev->plugin_name);
    rf_buf_fini(&value);
    if (strcmp(dev->plugin_kind, "hook") == 0) {
        fprintf(stderr, "Files of the hook on n1: %s/n1/data/hooks/%s/%s/files\n", dev->dir,
                dev->plugin_name, dev->plugin_name);
    } else if (strcmp(dev->plugin_kind, "index") == 0) {
        fprintf(
            stderr,
            "Query its index with POST /api/v1/tables/%s/indexes/example/query and a body {\"where\": ...}.\n",
            dev->plugin_name);
    } else if (strcmp(dev->plugin_kind, "storage") == 0) {
        fprintf(
            stderr,
            "New rows stay in a memtable at first; `ringfort flush` hands those of n1 to the engine.\n"
            "Files of the engine on n1: %s/n1/data/p*/*.engine/data\n",
            dev->dir);
    }
}

/* ---- Commands ----------------------------------------------------------------------------- */

/* Not the first one: the compiler decides the order of the examples in the file. */
static const char *shortest_example(const struct rf_plugin_notes *notes)
{
    const char *text = "hello";
    for (uint32_t i = 0; i < notes->n_examples; i++) {
        if (i == 0 || strlen(notes->examples[i].text) < strlen(text)) {
            text = notes->examples[i].text;
        }
    }
    return text;
}

static int bring_up(struct rf_cli *cli, struct rf_devcluster *dev)
{
    static struct rf_plugin_file plugin;
    uint64_t                     start_us = rf_clock_now().mono_us;
    fill_dev(dev);
    if (options.plugin != NULL) {
        if (!rf_cli_plugin_file(options.plugin, &plugin)) {
            return RF_EXIT_INVALID;
        }
        dev->plugin = options.plugin;
        dev->plugin_name = plugin.name;
        dev->plugin_kind = plugin.kind;
        dev->plugin_example = shortest_example(&plugin.notes);
    }
    if (dev->n_nodes > RF_ADDRESSES_MAX) {
        rf_notice("all regions together may have %u nodes", RF_ADDRESSES_MAX);
        return RF_EXIT_USAGE;
    }
    if (!rf_dev_check_settings(dev)) {
        return RF_EXIT_USAGE;
    }
    struct rf_result opened = rf_dev_open(dev);
    if (opened.rc == RF_FORBIDDEN) {
        refuse_directory(dev);
        return RF_EXIT_FAILED;
    }
    if (rf_ok(opened)) {
        rf_notice("%s holds a development cluster; `ringfort dev down` ends it, `ringfort "
                  "dev env` points the client to it",
                  dev->dir);
        return RF_EXIT_FAILED;
    }
    sigset_t signals = end_signals();
    bool     ours = access(dev->dir, F_OK) != 0;
    sigprocmask(SIG_BLOCK, &signals, NULL); /* no node is left running without its command */
    if (!rf_dev_create(dev) || (!options.no_start && !start_all(dev))) {
        rf_dev_stop_all(dev);
        if (ours && !options.keep) { /* the next try needs the name */
            rf_dev_remove(dev);
        }
        return RF_EXIT_FAILED;
    }
    if (options.no_start) {
        fprintf(stderr, "The files are in %s; `ringfort dev start` starts the nodes\n", dev->dir);
    } else {
        fprintf(stderr, "%u node%s ready after %llu ms\n", dev->n_nodes,
                dev->n_nodes == 1 ? " is" : "s are",
                (unsigned long long)((rf_clock_now().mono_us - start_us) / 1000));
    }
    print_urls(dev);
    if (dev->plugin != NULL) {
        print_plugin_lines(dev);
    }
    print_env(cli, dev, 0);
    return RF_EXIT_OK;
}

static int run_dev_up(struct rf_cli *cli)
{
    struct rf_devcluster dev;
    return bring_up(cli, &dev);
}

RF_COMMAND(dev_up, .name = "dev up", .run = run_dev_up, .options = option_table,
           .takes = "nodes regions threads set no-start port dir keep plugin output",
           .help = "start a local development cluster in the background",
           .example = "dev up --set storage.memtable=1MiB");

static int run_dev(struct rf_cli *cli)
{
    struct rf_devcluster dev;
    sigset_t             signals = end_signals();
    int                  number = 0;
    int                  code = bring_up(cli, &dev);
    if (code != RF_EXIT_OK) {
        return code;
    }
    fputs("Ctrl-C stops the cluster\n", stderr);
    fflush(stdout);
    sigwait(&signals, &number);
    rf_dev_stop_all(&dev);
    if (!options.keep) {
        rf_dev_remove(&dev);
    }
    return RF_EXIT_OK;
}

RF_COMMAND(dev, .name = "dev", .run = run_dev, .options = option_table,
           .takes = "nodes regions threads set port dir keep plugin output",
           .help = "run a local development cluster until Ctrl-C", .example = "dev --nodes 5");

static int run_dev_down(struct rf_cli *cli)
{
    (void)cli;
    struct rf_devcluster dev;
    if (!open_dev(&dev)) {
        return RF_EXIT_NOT_FOUND;
    }
    rf_dev_stop_all(&dev);
    if (!options.keep) {
        rf_dev_remove(&dev);
    }
    return RF_EXIT_OK;
}

RF_COMMAND(dev_down, .name = "dev down", .run = run_dev_down, .options = option_table,
           .takes = "dir keep output", .help = "stop the cluster and delete its directory",
           .example = "dev down");

static int signal_node(struct rf_cli *cli, int number)
{
    struct rf_devcluster dev;
    if (!open_dev(&dev)) {
        return RF_EXIT_NOT_FOUND;
    }
    int node = rf_dev_node_number(&dev, cli->words[0]);
    if (node < 0 || !rf_dev_signal(&dev, (uint32_t)node, number)) {
        rf_notice("no node '%s' runs here", cli->words[0]);
        return RF_EXIT_NOT_FOUND;
    }
    return RF_EXIT_OK;
}

static int run_dev_kill(struct rf_cli *cli)
{
    return signal_node(cli, SIGKILL);
}

RF_COMMAND(dev_kill, .name = "dev kill", .words = {"NODE", 1, 1}, .run = run_dev_kill,
           .options = option_table, .takes = "dir output", .help = "kill a node (SIGKILL)",
           .example = "dev kill n2");

static int run_dev_stop(struct rf_cli *cli)
{
    return signal_node(cli, SIGTERM);
}

RF_COMMAND(dev_stop, .name = "dev stop", .words = {"NODE", 1, 1}, .run = run_dev_stop,
           .options = option_table, .takes = "dir output", .help = "stop a node (SIGTERM)",
           .example = "dev stop n2");

static int start_and_wait(const struct rf_devcluster *dev, uint32_t node)
{
    return start_nodes(dev, &node, 1) ? RF_EXIT_OK : RF_EXIT_FAILED;
}

static int run_dev_start(struct rf_cli *cli)
{
    struct rf_devcluster dev;
    if (!open_dev(&dev)) {
        return RF_EXIT_NOT_FOUND;
    }
    if (cli->n_words == 0) {
        return start_all(&dev) ? RF_EXIT_OK : RF_EXIT_FAILED;
    }
    int node = rf_dev_node_number(&dev, cli->words[0]);
    if (node < 0) {
        rf_notice("there is no node '%s'", cli->words[0]);
        return RF_EXIT_NOT_FOUND;
    }
    if (rf_dev_pid(&dev, (uint32_t)node) != 0) {
        rf_notice("node '%s' runs already", cli->words[0]);
        return RF_EXIT_FAILED;
    }
    return start_and_wait(&dev, (uint32_t)node);
}

RF_COMMAND(dev_start, .name = "dev start", .words = {"[NODE]", 0, 1}, .run = run_dev_start,
           .options = option_table, .takes = "dir output",
           .help = "start one node, or all stopped nodes", .example = "dev start n2");

/* ---- Growing and shrinking ---------------------------------------------------------------- */

static bool point_to(struct rf_cli *cli, const struct rf_devcluster *dev, uint32_t node)
{
    char path[600];
    snprintf(cli->urls[0], RF_URL_SIZE, "https://127.0.0.1:%u", dev->base_port + 2 * node);
    snprintf(path, sizeof(path), "%s/token", dev->dir);
    cli->n_urls = 1;
    cli->ca = dev->ca;
    cli->token_file = NULL;
    return rf_cli_take_token_file(cli, path);
}

/* Points the command line to a node that runs. False: none does. @param except number of a node that is not asked */
static bool ask_node(struct rf_cli *cli, const struct rf_devcluster *dev, int except)
{
    bool     runs = false;
    uint32_t node = choose_node(dev, except, NULL, &runs);
    if (!runs) {
        rf_notice("no other node of the cluster runs");
    }
    return runs && point_to(cli, dev, node);
}

static int run_dev_add(struct rf_cli *cli)
{
    struct rf_devcluster dev;
    char                 name[16];
    if (!open_dev(&dev)) {
        return RF_EXIT_NOT_FOUND;
    }
    if (!options.spare && (!ask_node(cli, &dev, -1) || rf_cli_check_no_plan(cli) != RF_EXIT_OK)) {
        return RF_EXIT_FAILED;
    }
    uint32_t node = dev.n_nodes;
    snprintf(name, sizeof(name), "n%u", node + 1);
    if (!rf_dev_add(&dev)) {
        return RF_EXIT_FAILED;
    }
    int code = start_and_wait(&dev, node);
    if (code != RF_EXIT_OK) {
        return RF_EXIT_FAILED;
    }
    fprintf(stderr, "  %-4s https://127.0.0.1:%u\n", name, dev.base_port + 2 * node);
    code = options.spare ? RF_EXIT_OK : rf_cli_change(cli, "join", name);
    return code != RF_EXIT_OK && has_ended(&dev, node) ? RF_EXIT_FAILED : code;
}

RF_COMMAND(dev_add, .name = "dev add", .run = run_dev_add, .options = option_table,
           .takes = "dir threads/add region rack spare output",
           .help = "add a node, and stream its share of the data to it",
           .example = "dev add --rack r2");

/* Opens the cluster, and finds the node that the command names. Returns an exit code. */
static int open_node(struct rf_cli *cli, struct rf_devcluster *dev, uint32_t *ret_node)
{
    if (!open_dev(dev)) {
        return RF_EXIT_NOT_FOUND;
    }
    int node = rf_dev_node_number(dev, cli->words[0]);
    if (node < 0) {
        rf_notice("there is no node '%s'", cli->words[0]);
        return RF_EXIT_NOT_FOUND;
    }
    *ret_node = (uint32_t)node;
    return ask_node(cli, dev, node) ? RF_EXIT_OK : RF_EXIT_FAILED;
}

static int run_dev_remove(struct rf_cli *cli)
{
    struct rf_devcluster dev;
    uint32_t             node = 0;
    int                  code = open_node(cli, &dev, &node);
    code = code == RF_EXIT_OK ? rf_cli_check_no_plan(cli) : code;
    code = code == RF_EXIT_OK ? rf_cli_change(cli, "leave", cli->words[0]) : code;
    if (code == RF_EXIT_OK) {
        (void)rf_dev_signal(&dev, node, SIGTERM);
        rf_dev_forget(&dev, node);
    }
    return code;
}

RF_COMMAND(dev_remove, .name = "dev remove", .words = {"NODE", 1, 1}, .run = run_dev_remove,
           .options = option_table, .takes = "dir output",
           .help = "decommission a node, and delete its files", .example = "dev remove n2");

static int run_dev_replace(struct rf_cli *cli)
{
    struct rf_devcluster dev;
    uint32_t             node = 0;
    int                  code = open_node(cli, &dev, &node);
    if (code != RF_EXIT_OK) {
        return code;
    }
    (void)rf_dev_signal(&dev, node, SIGKILL);
    if (!rf_dev_wipe(&dev, node)) {
        return RF_EXIT_FAILED;
    }
    fprintf(stderr, "%s is killed, and its disk is empty; it starts again\n", cli->words[0]);
    if (start_and_wait(&dev, node) != RF_EXIT_OK) {
        return RF_EXIT_FAILED;
    }
    code = rf_cli_follow(cli);
    if (code == RF_EXIT_OK) {
        fprintf(stderr, "%s has its data again\n", cli->words[0]);
    }
    return code != RF_EXIT_OK && has_ended(&dev, node) ? RF_EXIT_FAILED : code;
}

RF_COMMAND(dev_replace, .name = "dev replace", .words = {"NODE", 1, 1}, .run = run_dev_replace,
           .options = option_table, .takes = "dir output",
           .help = "wipe a node's disk, and watch the node rebuild its data",
           .example = "dev replace n2");

/* ---- Cutting regions off ------------------------------------------------------------------ */

static int set_cut_off(struct rf_cli *cli, const struct rf_devcluster *dev, uint32_t node,
                       bool is_cut)
{
    json_t *answer = NULL;
    if (!rf_dev_set_cut_off(dev, node, is_cut) || !point_to(cli, dev, node)) {
        return RF_EXIT_FAILED;
    }
    int code = rf_dev_pid(dev, node) == 0 ? RF_EXIT_OK
                                          : rf_cli_fetch(cli, "POST", "/admin/v1/config/reload",
                                                         rf_slice(NULL, 0), &answer);
    json_decref(answer);
    return code;
}

/* @param region NULL: all */
static int cut_or_heal(struct rf_cli *cli, const char *region, bool is_cut)
{
    struct rf_devcluster dev;
    uint32_t             n = 0;
    int                  code = open_dev(&dev) ? RF_EXIT_OK : RF_EXIT_NOT_FOUND;
    for (uint32_t i = 0; code == RF_EXIT_OK && i < dev.n_nodes; i++) {
        if (rf_dev_exists(&dev, i) && (region == NULL || rf_dev_is_in(&dev, i, region))) {
            code = set_cut_off(cli, &dev, i, is_cut);
            n++;
        }
    }
    if (code == RF_EXIT_OK && n == 0) {
        rf_notice("no node is in a region '%s'; `ringfort dev up --regions 2` makes eu and us",
                  region);
        return RF_EXIT_NOT_FOUND;
    }
    return code;
}

static int run_dev_cut(struct rf_cli *cli)
{
    return cut_or_heal(cli, cli->words[0], true);
}

RF_COMMAND(dev_cut, .name = "dev cut", .words = {"REGION", 1, 1}, .run = run_dev_cut,
           .options = option_table, .takes = "dir output",
           .help = "simulate a network partition between a region and all others",
           .example = "dev cut us");

static int run_dev_heal(struct rf_cli *cli)
{
    return cut_or_heal(cli, NULL, false);
}

RF_COMMAND(dev_heal, .name = "dev heal", .run = run_dev_heal, .options = option_table,
           .takes = "dir output", .help = "end the simulated network partition",
           .example = "dev heal");

/* ---- Reaching the cluster ----------------------------------------------------------------- */

static int run_dev_env(struct rf_cli *cli)
{
    struct rf_devcluster dev;
    if (!open_dev(&dev)) {
        return RF_EXIT_NOT_FOUND;
    }
    bool     runs = false;
    uint32_t node = choose_node(&dev, -1, options.region, &runs);
    if (options.region != NULL && !runs) {
        rf_notice("no node of a region '%s' runs here", options.region);
        return RF_EXIT_NOT_FOUND;
    }
    print_env(cli, &dev, node);
    return RF_EXIT_OK;
}

RF_COMMAND(dev_env, .name = "dev env", .run = run_dev_env, .options = option_table,
           .takes = "dir region/env output",
           .help = "print the shell variables that point the CLI and clients to the cluster",
           .example = "dev env");

static int run_dev_cert(struct rf_cli *cli)
{
    struct rf_devcluster dev;
    char                 cert[1200];
    char                 key[1200];
    const char          *kind = cli->words[0];
    const char          *name = cli->words[1];
    bool                 known = strcmp(kind, "node") == 0 || strcmp(kind, "role") == 0;
    if (!known || !rf_is_name(name)) {
        rf_notice("use `dev cert node NAME` or `dev cert role NAME`");
        return RF_EXIT_USAGE;
    }
    if (!open_dev(&dev)) {
        return RF_EXIT_NOT_FOUND;
    }
    snprintf(cert, sizeof(cert), "%s/%s-%s.crt", dev.dir, kind, name);
    snprintf(key, sizeof(key), "%s/%s-%s.key", dev.dir, kind, name);
    if (!rf_ok(rf_certs_make(dev.dir, "dev", kind, name, cert, key))) {
        rf_notice("cannot write %s", cert);
        return RF_EXIT_FAILED;
    }
    if (cli->json) {
        return rf_cli_print_json(json_pack("{ss,ss}", "cert", cert, "key", key));
    }
    printf("%s\n%s\n", cert, key);
    return RF_EXIT_OK;
}

RF_COMMAND(dev_cert, .name = "dev cert", .words = {"KIND NAME", 2, 2}, .run = run_dev_cert,
           .options = option_table, .takes = "dir output",
           .help = "issue a certificate: dev cert node n4, dev cert role app",
           .example = "dev cert role app");
