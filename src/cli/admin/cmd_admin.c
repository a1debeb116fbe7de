/* The commands status, ring, ring locate. */
#include <jansson.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "cli/admin/health.h"
#include "cli/admin/regions.h"
#include "cli/command/command.h"
#include "cli/command/request.h"
#include "cli/items/cmd_item.h"
#include "config/spelling.h"

static struct {
    const char *table, *key_file;
} options;

static const struct rf_cli_option option_table[] = {
    {"table", "NAME", "name of the table; default 'default'", .text = &options.table},
    {"key-file", "FILE",
     "read the key from this file, byte for byte, instead of KEY; '-' is standard input",
     .text = &options.key_file, .is_word = true},
    {0},
};

static void print_scrub(json_t *scrub)
{
    char when[32];
    if (rf_cli_integer(scrub, "ended_ms") != 0) {
        rf_spelling_write_instant(rf_cli_integer(scrub, "ended_ms"), when);
        printf("scrub: last ended %s\n\n", when);
    }
}

/* State of the disk of the node that was asked, and what the operator must do about it. */
static void print_disk(json_t *disk)
{
    double      mib = 1024.0 * 1024.0;
    const char *storage = rf_cli_text(disk, "storage");
    const char *advice = "";
    if (strcmp(storage, "read_only") == 0) {
        advice = "READ-ONLY: the write-ahead log has failed; check the disk, then restart the node";
    } else if (rf_cli_is_true(disk, "full")) {
        advice = "FULL: new values are rejected until there is space; reads and deletes work";
    } else if (rf_cli_is_true(disk, "low")) {
        advice = "LOW: free or add disk space before new values are rejected";
    }
    if (rf_cli_integer(disk, "total_bytes") == 0) {
        printf("disk: its file system reports no size%s%s\n\n", advice[0] == 0 ? "" : "  ! ",
               advice);
        return;
    }
    printf("disk: %.0f of %.0f MiB free, full below %.0f MiB%s%s\n\n",
           (double)rf_cli_integer(disk, "free_bytes") / mib,
           (double)rf_cli_integer(disk, "total_bytes") / mib,
           (double)rf_cli_integer(disk, "needed_bytes") / mib, advice[0] == 0 ? "" : "  ! ",
           advice);
}

/* Nothing when all is well. */
static void print_clock(json_t *clock)
{
    const char *state = rf_cli_text(clock, "state");
    long long   ahead_ms = rf_cli_integer(clock, "ahead_ms");
    long long   writes = rf_cli_integer(clock, "versions_ahead");
    if (strcmp(state, "off") == 0) {
        printf(
            "clock: OFF  ! %lld ms %s the other nodes; this node rejects writes until its clock is corrected\n\n",
            llabs(ahead_ms), ahead_ms < 0 ? "behind" : "ahead of");
    } else if (strcmp(state, "right") != 0) {
        printf("clock: not yet compared with another node's clock; writes wait until it is\n\n");
    }
    if (writes != 0) {
        printf(
            "clock: %lld writes found versions from the future, and were given higher versions\n\n",
            writes);
    }
}

/* Nothing when all is well. */
static void print_certificate(json_t *certificate)
{
    if (rf_cli_is_true(certificate, "renew")) {
        printf(
            "certificate: tls.%s has %lld days left  ! renew it: after that no new connection succeeds\n\n",
            rf_cli_text(certificate, "ends_first"),
            rf_cli_integer(certificate, "seconds_left") / 86400);
    }
}

/* Nothing when all is well. */
static void print_repair(json_t *repair)
{
    const char *state = rf_cli_text(repair, "state");
    size_t      i = 0;
    json_t     *item = NULL;
    if (strcmp(state, "on") != 0) {
        printf("repair: %s  ! anti-entropy repair does not run, and tombstones stay on disk\n\n",
               state);
    }
    json_array_foreach (json_object_get(repair, "tombstones_blocked_by"), i, item) {
        printf(
            "repair: tombstones of %lld tables stay on disk because of %s  ! start it again, or replace it\n\n",
            rf_cli_integer(item, "tables"), rf_cli_text(item, "node"));
    }
}

/* Nothing when all is well. */
static void print_topology(json_t *topology)
{
    const char *state = rf_cli_text(topology, "state");
    if (strcmp(state, "idle") != 0) {
        printf("data: %s  ! `ringfort cluster status`\n\n",
               strcmp(state, "moving") == 0 ? "streaming to other nodes" : "a change is planned");
    }
}

static void print_tables(json_t *tables)
{
    size_t  i = 0;
    json_t *item = NULL;
    printf("\n%-16s %-3s %-3s %-3s %-18s %-18s %-22s %s\n", "TABLE", "N", "W", "R", "CONFLICT",
           "PLACEMENT", "COMPACTION", "STORAGE");
    json_array_foreach (tables, i, item) {
        json_t *engine = json_object_get(item, "engine");
        printf("%-16s %-3lld %-3lld %-3lld %-18s %-18s %-22s %s", rf_cli_text(item, "name"),
               rf_cli_integer(item, "n"), rf_cli_integer(item, "write_quorum"),
               rf_cli_integer(item, "read_quorum"), rf_cli_text(item, "conflict"),
               rf_cli_text(item, "placement"), rf_cli_text(item, "compaction"),
               rf_cli_text(item, "storage"));
        if (engine != NULL && !rf_cli_is(engine, "state", "open")) {
            printf(" (%s)", rf_cli_text(engine, "state"));
        }
        printf("\n");
        rf_cli_print_table_regions(item);
        if (json_object_get(item, "problem") != NULL) {
            printf("  ! %s\n", rf_cli_text(item, "problem"));
        }
    }
}

static bool print_auditors(json_t *nodes, json_t *audits, const char *before)
{
    size_t  i = 0, n = 0;
    json_t *node = NULL;
    json_array_foreach (nodes, i, node) {
        if (json_object_get(node, "audits") == audits) {
            printf("%s%s", n++ == 0 ? before : ", ", rf_cli_text(node, "name"));
        }
    }
    return n != 0;
}

static void print_audit(json_t *nodes)
{
    if (print_auditors(nodes, json_true(), "audit log: on at ")) {
        bool has_gap = print_auditors(nodes, json_false(), "; off at ");
        printf("%s\n\n", has_gap ? "  ! requests to a node without it are not audited" : "");
    }
}

static int run_status(struct rf_cli *cli)
{
    json_t *root = NULL;
    int     code = rf_cli_ask_to_print(cli, "GET", "/admin/v1/status", &root);
    if (root == NULL) {
        return code;
    }
    rf_cli_print_health(json_object_get(root, "health"));
    printf("\n");
    printf("cluster %s (%s), seen by %s, which is %s\n\n", rf_cli_text(root, "cluster"),
           rf_cli_text(root, "cluster_id"), rf_cli_text(root, "node"), rf_cli_text(root, "state"));
    print_disk(json_object_get(root, "disk"));
    print_scrub(json_object_get(root, "scrub"));
    print_clock(json_object_get(root, "clock"));
    print_certificate(json_object_get(root, "certificate"));
    if (json_object_get(root, "upgrade_waits_for") != NULL) {
        printf("release: new features wait for %s  ! upgrade it and start it, or remove it\n\n",
               rf_cli_text(root, "upgrade_waits_for"));
    }
    print_audit(json_object_get(root, "nodes"));
    rf_cli_print_plugin_differences(root);
    print_topology(json_object_get(root, "topology"));
    print_repair(json_object_get(root, "repair"));
    if (rf_cli_is(root, "compaction", "off")) {
        printf(
            "compaction: off  ! the number of files grows; set storage.compaction to on, and reload\n\n");
    }
    rf_cli_print_nodes(json_object_get(root, "nodes"));
    print_tables(json_object_get(root, "tables"));
    json_decref(root);
    return RF_EXIT_OK;
}

RF_COMMAND(
    status, .name = "status", .asks = RF_ANY_NODE, .run = run_status,
    .help =
        "show the health of the cluster, its nodes with their load, and its tables (like `nodetool status`)",
    .example = "status");

static int run_clock_accept(struct rf_cli *cli)
{
    struct rf_http_result result = {0};
    int code = rf_cli_request(cli, "POST", "/admin/v1/clock/accept", rf_slice(NULL, 0), &result);
    if (code == RF_EXIT_OK && result.status != 200) {
        code = rf_cli_problem(cli, &result);
    } else if (code == RF_EXIT_OK) {
        printf("%.*s\n", (int)result.body.size, (const char *)result.body.data);
    }
    rf_buf_fini(&result.body);
    return code;
}

RF_COMMAND(
    clock_accept, .name = "clock accept", .asks = RF_ONE_NODE, .run = run_clock_accept,
    .help =
        "declare a node's clock correct, although it disagrees with the other nodes (clock skew)",
    .example = "clock accept --node n2");

/* Share of the ring of each node. A vnode owns the tokens from the one of the vnode before it up to its own. */
static void print_shares(json_t *nodes, json_t *tokens)
{
    size_t  n = json_array_size(tokens);
    size_t  n_nodes = json_array_size(nodes);
    double *shares = calloc(n_nodes + 1, sizeof(*shares));
    for (size_t i = 0; i < n && shares != NULL; i++) {
        json_t  *before = json_array_get(tokens, i == 0 ? n - 1 : i - 1);
        json_t  *here = json_array_get(tokens, i);
        uint64_t from = strtoull(json_string_value(json_array_get(before, 0)), NULL, 16);
        uint64_t to = strtoull(json_string_value(json_array_get(here, 0)), NULL, 16);
        size_t   owner = (size_t)json_integer_value(json_array_get(here, 1));
        if (owner < n_nodes) {
            shares[owner] += (double)(to - from) / 18446744073709551616.0;
        }
    }
    printf("%-12s %s\n", "NODE", "SHARE");
    for (size_t i = 0; i < n_nodes && shares != NULL; i++) {
        printf("%-12s %5.2f %%\n", rf_cli_text(json_array_get(nodes, i), "name"), shares[i] * 100);
    }
    free(shares);
}

static int run_ring(struct rf_cli *cli)
{
    json_t *root = NULL;
    int     code = rf_cli_ask_to_print(cli, "GET", "/admin/v1/ring", &root);
    if (root == NULL) {
        return code;
    }
    json_t *tokens = json_object_get(root, "tokens");
    printf("ring %s, %zu tokens\n\n", rf_cli_text(root, "digest"), json_array_size(tokens));
    print_shares(json_object_get(root, "nodes"), tokens);
    json_decref(root);
    return RF_EXIT_OK;
}

RF_COMMAND(ring, .name = "ring", .asks = RF_ANY_NODE, .run = run_ring,
           .help = "show each node's share of the token ring", .example = "ring");

static int run_ring_locate(struct rf_cli *cli)
{
    struct rf_buf target = {0};
    json_t       *root = NULL;
    size_t        i = 0;
    json_t       *item = NULL;
    rf_buf_append_str(&target, "/admin/v1/ring/locate?");
    if (!rf_cli_add_key(cli, options.key_file, &target)) {
        rf_buf_fini(&target);
        return RF_EXIT_FAILED;
    }
    rf_target_add(&target, "&table=", options.table);
    rf_buf_append(&target, "", 1);
    int code = rf_cli_ask_to_print(cli, "GET", (const char *)target.data, &root);
    rf_buf_fini(&target);
    if (root == NULL) {
        return code;
    }
    printf("token %s, table %s\n\n%-12s %-6s %-8s %s\n", rf_cli_text(root, "token"),
           rf_cli_text(root, "table"), "NODE", "ALIVE", "RACK", "CLIENT");
    json_array_foreach (json_object_get(root, "replicas"), i, item) {
        char place[RF_PLACE_SIZE];
        printf("%-12s %-6s %-8s %s\n", rf_cli_text(item, "node"),
               rf_cli_is_true(item, "alive") ? "yes" : "no", rf_cli_place(item, place),
               rf_cli_text(item, "client"));
    }
    json_decref(root);
    return RF_EXIT_OK;
}

RF_COMMAND(ring_locate, .name = "ring locate", .words = {"KEY", 1, 1}, .asks = RF_ANY_NODE,
           .run = run_ring_locate, .options = option_table, .takes = "table key-file",
           .help = "show the token and the replicas of a key (like `nodetool getendpoints`)",
           .example = "ring locate greeting");
