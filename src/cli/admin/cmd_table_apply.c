/* The commands `table apply` and `table diff`, which send table definition files to the cluster or compare them with its definitions. */
#include <stdio.h>
#include <string.h>

#include "cli/admin/cmd_cluster.h"
#include "cli/admin/cmd_table_indexes.h"
#include "cli/admin/table_diff.h"
#include "cli/command/command.h"
#include "cli/command/request.h"
#include "cli/term/output.h"
#include "config/table_config.h"
#include "config/tree_text.h"
#include "ring/map_tables.h"

struct loading {
    json_t            *tables; /* a list of {name, definition, has_indexes} */
    struct rf_problems problems;
};

static struct {
    bool ignores_replication, skips_waiting;
} options;

static const struct rf_cli_option option_table[] = {
    {"ignore-replication", NULL,
     "ignore the `replication` of each table, so that the definition files of a larger cluster work on one node",
     .flag = &options.ignores_replication, .stands_apart = true},
    {"no-wait", NULL,
     "return as soon as the tables are defined; do not wait until rows have moved and indexes are built",
     .flag = &options.skips_waiting, .stands_apart = true},
    {0},
};

static void keep_text(struct loading *loading, const struct rf_table_file *file,
                      struct rf_slice text)
{
    if (text.size > RF_TABLE_TEXT_MAX) {
        rf_problem_in(&loading->problems, file->path,
                      "the definition of the table %s has more than 16 KiB", file->config->table);
    } else if (json_array_append_new(loading->tables,
                                     json_pack("{s:s,s:b,s:s%}", "name", file->config->table,
                                               "has_indexes", file->config->n_indexes != 0,
                                               "definition", (const char *)text.data, text.size)) !=
               0) {
        rf_problem_in(&loading->problems, file->path, "cannot read the file as UTF-8 text");
    }
}

static void keep_table(void *user, const struct rf_table_file *file)
{
    struct rf_buf text = {0};
    if (options.ignores_replication) {
        rf_tree_write_without(&file->document->root, "replication", &text);
    }
    if (text.failed) {
        rf_problem(&((struct loading *)user)->problems, "out of memory");
    }
    keep_text(user, file, text.size != 0 ? rf_buf_slice(&text) : rf_document_text(file->document));
    rf_buf_fini(&text);
}

/* Loads all definition files, and checks what can be checked without a server. On failure, prints the problems and returns NULL. */
static json_t *load(const struct rf_cli *cli)
{
    struct loading      loading = {.tables = json_array()};
    struct rf_problems *problems = &loading.problems;
    bool                good =
        rf_ok(rf_table_files_load(cli->words, cli->n_words, keep_table, &loading, problems));
    if (problems->warnings.size != 0) {
        fwrite(problems->warnings.data, 1, problems->warnings.size, stderr);
    }
    if (problems->text.size != 0) {
        fwrite(problems->text.data, 1, problems->text.size, stderr);
    }
    rf_problems_fini(problems);
    if (!good) {
        json_decref(loading.tables);
    }
    return good ? loading.tables : NULL;
}

static struct rf_slice definition_of(json_t *table)
{
    json_t *text = json_object_get(table, "definition");
    return text == NULL ? rf_slice_str("")
                        : rf_slice(json_string_value(text), json_string_length(text));
}

/* Sends the table definition (PUT), or fetches the effective one (GET). Prints only errors.
 * Returns an exit code. With RF_EXIT_OK, *ret_root is the response.
 * @param may_lack if true, a missing table is not an error, and sets *ret_root to NULL */
static int ask(struct rf_cli *cli, const char *method, json_t *table, bool may_lack,
               json_t **ret_root)
{
    struct rf_http_result result = {0};
    char                  target[128];
    snprintf(target, sizeof(target), "/admin/v1/tables/%s", rf_cli_text(table, "name"));
    int code = rf_cli_request(cli, method, target,
                              strcmp(method, "PUT") == 0 ? definition_of(table) : rf_slice(NULL, 0),
                              &result);
    *ret_root = NULL;
    if (code == RF_EXIT_OK && result.status / 100 == 2) {
        *ret_root = rf_cli_parse(&result);
        code = *ret_root == NULL ? RF_EXIT_FAILED : RF_EXIT_OK;
    } else if (code == RF_EXIT_OK && !(may_lack && result.status == 404)) {
        code = rf_cli_problem(cli, &result);
    }
    rf_buf_fini(&result.body);
    return code;
}

static void print_differences(json_t *differences)
{
    size_t  i = 0;
    json_t *one = NULL;
    json_array_foreach (differences, i, one) {
        const char *effect = rf_cli_text_or_empty(one, "effect");
        printf("  %s: %s -> %s\n", rf_cli_text(one, "setting"), rf_cli_text(one, "cluster"),
               rf_cli_text(one, "file"));
        if (effect[0] != 0) {
            printf("    %s\n", effect);
        }
    }
}

static int print_results(json_t *results)
{
    return rf_cli_print_json(json_pack("{sO}", "tables", results));
}

/* Waits while the nodes stream rows for the new definition, and then checks that the change was not cancelled. */
static int follow_copies(struct rf_cli *cli, json_t *table, json_t *answer)
{
    json_t *used = NULL;
    if (!cli->json) {
        printf(
            "table %s: rows are copied for its new definition. This continues in the background; `ringfort "
            "cluster status` shows the progress\n",
            rf_cli_text(table, "name"));
        fflush(stdout);
    }
    int code = rf_cli_follow(cli);
    code = code == RF_EXIT_OK ? ask(cli, "GET", table, false, &used) : code;
    if (code == RF_EXIT_OK && !rf_slice_eq(definition_of(table), definition_of(used))) {
        rf_notice("the change was cancelled: the table has another definition");
        code = RF_EXIT_FAILED;
    }
    if (code == RF_EXIT_OK && !cli->json) {
        printf("done\n");
    }
    json_object_set_new(answer, "state", json_string("done"));
    json_decref(used);
    return code;
}

/* Adopts the definition from the response, if there is one, because a node may have adapted it to a small cluster. */
static void take_fitted(json_t *table, json_t *answer)
{
    if (json_is_string(json_object_get(answer, "definition"))) {
        json_object_set(table, "definition", json_object_get(answer, "definition"));
    }
}

static void print_notice(json_t *table, json_t *answer)
{
    if (json_object_get(answer, "notice") != NULL) {
        rf_notice("warning: %s: %s", rf_cli_text(table, "name"), rf_cli_text(answer, "notice"));
    }
}

/* Applies one table definition. It is sent even if it is unchanged, because an applied definition takes precedence over the nodes'
 * definition files, and because the response shows whether all nodes have it. */
static int apply(struct rf_cli *cli, json_t *table, json_t *results)
{
    json_t *used = NULL, *answer = NULL;
    int     code = ask(cli, "GET", table, true, &used);
    code = code == RF_EXIT_OK ? ask(cli, "PUT", table, false, &answer) : code;
    take_fitted(table, answer);
    print_notice(table, answer);
    if (code == RF_EXIT_OK && rf_cli_is(answer, "state", "moving") && !options.skips_waiting) {
        code = follow_copies(cli, table, answer);
    }
    if (code == RF_EXIT_OK) {
        json_t *differences =
            used == NULL ? json_array() : rf_table_diff(definition_of(used), definition_of(table));
        const char *result = used == NULL                        ? "made"
                             : json_array_size(differences) != 0 ? "changed"
                                                                 : "unchanged";
        if (!cli->json) {
            printf(
                "table %s %s: it is defined%s\n", rf_cli_text(table, "name"), result,
                rf_cli_is(answer, "state", "done") ? " on all nodes"
                : rf_cli_is(answer, "state", "moving")
                    ? "; its rows are being copied, and `ringfort cluster status` shows the progress"
                    : "; not every node has the change yet, but will get it");
            print_differences(differences);
        }
        json_object_set_new(answer, "result", json_string(result));
        json_object_set_new(answer, "differences", differences);
        json_array_append(results, answer);
    }
    json_decref(used);
    json_decref(answer);
    return code;
}

/* Reports which tables were applied before a failure. Only a node knows the plugins and the
 * allowed changes, so it may reject a table after accepting others. */
static void print_stop(json_t *tables, size_t at)
{
    for (size_t i = 0; i < json_array_size(tables) && json_array_size(tables) > 1; i++) {
        rf_notice("table %s %s", rf_cli_text(json_array_get(tables, i), "name"),
                  i < at    ? "was applied"
                  : i == at ? "has failed"
                            : "was not applied");
    }
}

static int run_table_apply(struct rf_cli *cli)
{
    json_t *tables = load(cli), *results = json_array();
    int     code = tables == NULL ? RF_EXIT_INVALID : RF_EXIT_OK;
    for (size_t i = 0; code == RF_EXIT_OK && i < json_array_size(tables); i++) {
        code = apply(cli, json_array_get(tables, i), results);
        if (code != RF_EXIT_OK) {
            print_stop(tables, i);
        }
    }
    /* All tables are defined first, so that their indexes are built at the same time. */
    for (size_t i = 0; code == RF_EXIT_OK && i < json_array_size(tables); i++) {
        json_t *table = json_array_get(tables, i);
        if (rf_cli_is_true(table, "has_indexes") && !options.skips_waiting) {
            fflush(stdout);
            code = rf_cli_await_indexes(cli, rf_cli_text(table, "name"));
        }
    }
    code = code == RF_EXIT_OK && cli->json ? print_results(results) : code;
    json_decref(tables);
    json_decref(results);
    return code;
}

RF_COMMAND(
    table_apply, .name = "table apply", .words = {"FILE...", 1, 1024}, .asks = RF_ANY_NODE,
    .run = run_table_apply, .options = option_table, .takes = "ignore-replication no-wait",
    .help = "create or alter tables from definition files, on all nodes; '-' is standard input",
    .example = "table apply carts.yaml");

/* Asks the node why `table apply` would reject the definition. Returns NULL if it would be accepted, or if the node cannot tell. */
static json_t *find_refusal(struct rf_cli *cli, json_t *table)
{
    struct rf_http_result result = {0};
    char                  target[128];
    json_t               *answer = NULL;
    snprintf(target, sizeof(target), "/admin/v1/tables/%s/check", rf_cli_text(table, "name"));
    if (rf_cli_request(cli, "POST", target, definition_of(table), &result) == RF_EXIT_OK) {
        answer = rf_cli_parse(&result);
    }
    take_fitted(table, answer);
    json_t *refusal = result.status == 409 || result.status == 422
                          ? json_incref(json_object_get(answer, "detail"))
                          : NULL;
    json_decref(answer);
    rf_buf_fini(&result.body);
    return refusal;
}

/* Compares a table's definition file with the cluster's definition.
 * @param used the cluster's description of the table, which is reused as the result; NULL if the table does not exist */
static json_t *compare(struct rf_cli *cli, json_t *table, json_t *used)
{
    json_t     *refusal = find_refusal(cli, table);
    const char *name = rf_cli_text(table, "name");
    json_t     *differences =
        used == NULL ? json_array() : rf_table_diff(definition_of(used), definition_of(table));
    json_t *result = used == NULL ? json_pack("{s:s}", "name", name) : used;
    bool    same = used != NULL && json_array_size(differences) == 0;
    if (!cli->json) {
        printf("table %s %s\n", name,
               same           ? "has the same definition"
               : used == NULL ? "does not exist"
                              : "differs (cluster -> file):");
        print_differences(differences);
    }
    if (json_is_string(refusal) && !cli->json) {
        printf("  ! `table apply` will reject this: %s\n", json_string_value(refusal));
    }
    json_object_set_new(result, "refusal", refusal);
    json_object_set_new(result, "result",
                        json_string(same           ? "same"
                                    : used == NULL ? "missing"
                                                   : "different"));
    json_object_set_new(result, "differences", differences);
    return result;
}

static int run_table_diff(struct rf_cli *cli)
{
    json_t *tables = load(cli), *results = json_array();
    int     code = tables == NULL ? RF_EXIT_INVALID : RF_EXIT_OK;
    bool    lacks = false;
    for (size_t i = 0; code == RF_EXIT_OK && i < json_array_size(tables); i++) {
        json_t *table = json_array_get(tables, i), *used = NULL;
        code = ask(cli, "GET", table, json_array_size(tables) > 1, &used);
        lacks = lacks || used == NULL;
        if (code == RF_EXIT_OK) {
            json_array_append_new(results, compare(cli, table, used));
        }
    }
    code = code == RF_EXIT_OK && cli->json ? print_results(results) : code;
    json_decref(tables);
    json_decref(results);
    return code == RF_EXIT_OK && lacks ? RF_EXIT_NOT_FOUND : code;
}

RF_COMMAND(table_diff, .name = "table diff", .words = {"FILE...", 1, 1024}, .asks = RF_ANY_NODE,
           .run = run_table_diff,
           .help = "compare table definition files with the definitions in the cluster",
           .example = "table diff carts.yaml");
