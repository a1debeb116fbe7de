/* `ringfort slow`: prints the latest entries of the slow-request logs of all nodes. */

#include "cli/command/command.h"
#include "cli/command/request.h"
#include "cli/term/output.h"
#include "config/spelling.h"

static struct {
    long limit;
} options = {.limit = 20};

static const struct rf_cli_option option_table[] = {
    {"limit", "N", "print at most this many entries; default 20. JSON has all of them",
     .count = &options.limit, .max = 100},
    {0},
};

static const char *text_or_dash(json_t *entry, const char *name)
{
    const char *text = rf_cli_text_or_empty(entry, name);
    return text[0] == 0 ? "-" : text;
}

static void print_entry(json_t *entry)
{
    char when[32], status[24] = "-";
    rf_spelling_write_instant(rf_cli_integer(entry, "at_ms"), when);
    if (rf_cli_integer(entry, "status") != 0) {
        snprintf(status, sizeof(status), "%lld", rf_cli_integer(entry, "status"));
    }
    printf("%-20s  %-8s %-13s %-12s %6s %8lld %8lld %7lld %10lld  %-8s %s\n", when,
           rf_cli_text(entry, "node"), rf_cli_text(entry, "operation"),
           text_or_dash(entry, "table"), status, rf_cli_integer(entry, "duration_us") / 1000,
           rf_cli_integer(entry, "queue_us") / 1000, rf_cli_integer(entry, "disk_us") / 1000,
           rf_cli_integer(entry, "replica_us") / 1000, text_or_dash(entry, "replica"),
           text_or_dash(entry, "request"));
}

static int run_slow(struct rf_cli *cli)
{
    json_t *root = NULL, *one = NULL;
    size_t  i = 0;
    int     code = rf_cli_ask_to_print(cli, "GET", "/admin/v1/slow-requests", &root);
    json_t *entries = json_object_get(root, "requests");
    if (json_array_size(entries) != 0) {
        printf("%-20s  %-8s %-13s %-12s %6s %8s %8s %7s %10s  %-8s %s\n", "TIME", "NODE",
               "OPERATION", "TABLE", "STATUS", "TOTAL_MS", "QUEUE_MS", "DISK_MS", "REPLICA_MS",
               "REPLICA", "REQUEST");
    } else if (root != NULL) {
        puts("no request has been slow since the nodes started");
    }
    for (i = 0; i < json_array_size(entries) && i < (size_t)options.limit; i++) {
        print_entry(json_array_get(entries, i));
    }
    json_array_foreach (json_object_get(root, "unreachable"), i, one) {
        rf_notice("warning: the entries of %s are missing, because it did not return them",
                  json_string_value(one));
    }
    json_decref(root);
    return code;
}

RF_COMMAND(
    slow, .name = "slow", .asks = RF_ANY_NODE, .run = run_slow, .options = option_table,
    .takes = "limit",
    .help =
        "show the latest slow requests of all nodes, and where their time went (slow query log)",
    .example = "slow --limit 5");
