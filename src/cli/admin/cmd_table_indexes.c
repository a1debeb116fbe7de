/* `ringfort table indexes`, and the wait for new indexes in `table apply`. */
#include "cli/admin/cmd_table_indexes.h"

#include "cli/command/command.h"
#include "cli/command/request.h"
#include "cli/term/output.h"
#include "cli/term/progress.h"

/* What to do about each state that does not end by itself. */
static const struct {
    const char *state, *text;
} troubles[] = {
    {"stalled", "its build has failed, and is being retried; the node's log has the cause"},
    {"too_many_skipped", "too many items have too many terms, or make the plugin fail"},
    {"plugin_disabled", "its plugin has failed and is disabled; see `ringfort plugin ls` there"},
    {"plugin_missing", "its plugin cannot be loaded; see `ringfort status` there"},
};

/* Returns the target of the route, which `target` owns, or NULL if out of memory. */
static const char *make_target(struct rf_buf *target, const char *table)
{
    rf_target_add(target, "/admin/v1/tables/", table);
    rf_buf_append(target, "/indexes", sizeof("/indexes"));
    return target->failed ? NULL : (const char *)target->data;
}

/* Prints a warning for each node that cannot answer queries on an index, unless it is still building it. Returns whether that is so for another
 * reason than a missing plugin. */
static bool warn_of_troubles(json_t *root)
{
    size_t  i = 0;
    json_t *one = NULL;
    bool    has_failed = false;
    json_array_foreach (json_object_get(root, "indexes"), i, one) {
        for (size_t t = 0; t < sizeof(troubles) / sizeof(troubles[0]); t++) {
            if (rf_cli_is(one, "state", troubles[t].state)) {
                rf_notice("warning: %s cannot answer queries on the index %s: %s",
                          rf_cli_text(one, "node"), rf_cli_text(one, "name"), troubles[t].text);
                has_failed = has_failed || !rf_cli_is(one, "state", "plugin_missing");
            }
        }
    }
    json_array_foreach (json_object_get(root, "unreachable"), i, one) {
        rf_notice("warning: the state of the indexes on %s is unknown, because it did not respond",
                  json_string_value(one));
    }
    return has_failed;
}

/* ---- Waiting ------------------------------------------------------------------------------ */

static bool show_progress(json_t *root, unsigned n)
{
    size_t    i = 0;
    json_t   *one = NULL, *first = NULL;
    long long rows = 0, unindexed = 0;
    json_array_foreach (json_object_get(root, "indexes"), i, one) {
        first = first == NULL && rf_cli_is(one, "state", "building") ? one : first;
        if (first != NULL && rf_cli_is(one, "name", rf_cli_text(first, "name"))) {
            unindexed += rf_cli_integer(one, "unindexed_rows");
        }
    }
    if (first == NULL) {
        return false;
    }
    const char *name = rf_cli_text(first, "name");
    json_array_foreach (json_object_get(root, "indexes"), i, one) {
        rows += rf_cli_is(one, "name", name) ? rf_cli_integer(one, "rows") : 0;
    }
    if (!rf_progress_draw((uint64_t)(rows - unindexed), (uint64_t)rows, "building the index %s",
                          name) &&
        n % RF_POLLS_PER_LINE == 0) {
        fprintf(stderr, "building the index %s: %lld of %lld rows on all replicas\n", name,
                rows - unindexed, rows);
    }
    return true;
}

int rf_cli_await_indexes(struct rf_cli *cli, const char *table)
{
    struct rf_buf         target = {0};
    struct rf_http_result result = {0};
    int     code = make_target(&target, table) == NULL
                       ? RF_EXIT_FAILED
                       : rf_cli_poll(cli, (const char *)target.data, show_progress, &result);
    json_t *root = code == RF_EXIT_OK ? rf_cli_parse(&result) : NULL;
    if (code == RF_EXIT_OK && result.status != 200) {
        code = rf_cli_problem(cli, &result);
    } else if (code == RF_EXIT_OK && warn_of_troubles(root)) {
        rf_notice("the table %s is defined, but not all of its indexes are built", table);
        code = RF_EXIT_FAILED;
    } else if (code == RF_EXIT_OK && !cli->json) {
        printf("table %s: its indexes are built\n", table);
    }
    json_decref(root);
    rf_buf_fini(&result.body);
    rf_buf_fini(&target);
    return code;
}

/* ---- The command -------------------------------------------------------------------------- */

static void print_index(json_t *one)
{
    printf("%-20s %-8s %-16s %-12s %-5s %10lld %12lld %10lld %7lld\n", rf_cli_text(one, "name"),
           rf_cli_text(one, "node"), rf_cli_text(one, "state"), rf_cli_text(one, "plugin"),
           rf_cli_text(one, "scope"), rf_cli_integer(one, "entries"),
           rf_cli_integer(one, "file_bytes"), rf_cli_integer(one, "unindexed_rows"),
           rf_cli_integer(one, "skipped_items"));
}

static int run_table_indexes(struct rf_cli *cli)
{
    struct rf_buf target = {0};
    json_t       *root = NULL;
    int           code = make_target(&target, cli->words[0]) == NULL
                             ? RF_EXIT_FAILED
                             : rf_cli_ask_to_print(cli, "GET", (const char *)target.data, &root);
    json_t       *indexes = json_object_get(root, "indexes");
    if (json_array_size(indexes) != 0) {
        printf("%-20s %-8s %-16s %-12s %-5s %10s %12s %10s %7s\n", "INDEX", "NODE", "STATE",
               "PLUGIN", "SCOPE", "ENTRIES", "BYTES", "UNINDEXED", "SKIPPED");
    } else if (root != NULL) {
        printf("table %s has no indexes\n", cli->words[0]);
    }
    for (size_t i = 0; i < json_array_size(indexes); i++) {
        print_index(json_array_get(indexes, i));
    }
    (void)warn_of_troubles(root);
    json_decref(root);
    rf_buf_fini(&target);
    return code;
}

RF_COMMAND(table_indexes, .name = "table indexes", .words = {"TABLE", 1, 1}, .asks = RF_ANY_NODE,
           .run = run_table_indexes,
           .help = "show the state and size of a table's secondary indexes on all nodes",
           .example = "table indexes orders");
