/* The commands table …: definitions of tables that the whole cluster shares. Any node can be asked. */
#include <jansson.h>
#include <stdio.h>
#include <string.h>

#include "cli/cli.h"
#include "cli/output.h"
#include "config/table_config.h"
#include "ring/member.h"

#define PATH "/admin/v1/tables"

/* Sends a request about a table; NULL: about all. Returns an exit code; with RF_EXIT_OK *ret_root is the answer. */
static int ask(struct rf_cli *cli, const char *method, const char *name, struct rf_slice body,
               json_t **ret_root)
{
    char target[128];
    if (name != NULL && (strlen(name) > RF_NAME_MAX || strpbrk(name, "/?#% ") != NULL)) {
        fprintf(stderr, "ringfort: no table can have the name '%s'\n", name);
        return RF_EXIT_USAGE;
    }
    snprintf(target, sizeof(target), PATH "%s%s", name == NULL ? "" : "/",
             name == NULL ? "" : name);
    return rf_cli_ask(cli, method, target, body, ret_root);
}

/* Prints the end of a change. */
static int finish(const struct rf_cli *cli, int code, json_t *root, const char *what)
{
    if (code == RF_EXIT_OK && !cli->json) {
        printf("table %s %s%s\n", rf_cli_text(root, "name"), what,
               strcmp(rf_cli_text(root, "state"), "done") == 0
                   ? " on all nodes"
                   : "; not every node has the change yet, but will get it");
    }
    json_decref(root);
    return code;
}

/* Loads a table file, and checks what can be checked without a server. False: the problems are printed. */
static bool load(const char *path, struct rf_table_config *ret_config,
                 struct rf_document *ret_document)
{
    struct rf_problems problems = {0};
    struct rf_result   loaded = rf_table_config_load(path, ret_config, ret_document, &problems);
    if (problems.warnings.size != 0) {
        fwrite(problems.warnings.data, 1, problems.warnings.size, stderr);
    }
    if (problems.text.size != 0) {
        fwrite(problems.text.data, 1, problems.text.size, stderr);
    }
    rf_problems_fini(&problems);
    return rf_ok(loaded);
}

/* Does the cluster use this definition? Returns an exit code, with a message when it does not. */
static int check_outcome(struct rf_cli *cli, const char *table, struct rf_slice definition)
{
    struct rf_http_result result = {0};
    char                  target[128];
    snprintf(target, sizeof(target), PATH "/%s", table);
    int code = rf_cli_request(cli, "GET", target, rf_slice(NULL, 0), &result);
    if (code == RF_EXIT_OK) {
        json_t *root = json_loadb((const char *)result.body.data, result.body.size, 0, NULL);
        json_t *used = json_object_get(root, "definition");
        if (!rf_slice_eq(definition, rf_slice(json_string_value(used), json_string_length(used)))) {
            fprintf(stderr,
                    "ringfort: the change was cancelled: the table has another definition\n");
            code = RF_EXIT_FAILED;
        }
        json_decref(root);
    }
    rf_buf_fini(&result.body);
    return code;
}

/* The nodes copy rows for the new definition. Waits for the end. */
static int follow_copies(struct rf_cli *cli, const char *table, struct rf_slice definition,
                         json_t *begun)
{
    json_decref(begun);
    if (!cli->json) {
        printf(
            "table %s: rows are copied for its new definition. This goes on without the command; "
            "`ringfort cluster status` shows how far it is\n",
            table);
        fflush(stdout);
    }
    int code = rf_cli_follow(cli);
    code = code == RF_EXIT_OK ? check_outcome(cli, table, definition) : code;
    if (code == RF_EXIT_OK && !cli->json) {
        printf("done\n");
    }
    return code;
}

int rf_cmd_table_apply(struct rf_cli *cli)
{
    struct rf_table_config config = {0};
    struct rf_document     document = {0};
    json_t                *root = NULL;
    int                    code = RF_EXIT_INVALID;
    if (load(cli->words[0], &config, &document)) {
        struct rf_slice definition = rf_buf_slice(&document.source);
        code = ask(cli, "PUT", config.table, definition, &root);
        bool moves = code == RF_EXIT_OK && strcmp(rf_cli_text(root, "state"), "moving") == 0;
        code = moves ? follow_copies(cli, config.table, definition, root)
                     : finish(cli, code, root, "is defined");
    }
    rf_document_free(&document);
    return code;
}

int rf_cmd_table_drop(struct rf_cli *cli)
{
    json_t *root = NULL;
    if (!rf_cli_confirm(cli, "Drop the table %s and delete its data on all nodes", cli->words[0])) {
        return RF_EXIT_FAILED;
    }
    int code = ask(cli, "DELETE", cli->words[0], rf_slice(NULL, 0), &root);
    return finish(cli, code, root, "is dropped");
}

int rf_cmd_table_ls(struct rf_cli *cli)
{
    json_t *root = NULL, *table = NULL;
    size_t  i = 0;
    int     code = ask(cli, "GET", NULL, rf_slice(NULL, 0), &root);
    if (code == RF_EXIT_OK && !cli->json) {
        printf("%-24s %s\n", "TABLE", "DEFINED BY");
        json_array_foreach (json_object_get(root, "tables"), i, table) {
            bool file = strcmp(rf_cli_text(table, "source"), "file") == 0;
            printf("%-24s %s\n", rf_cli_text(table, "name"),
                   file ? "table files of the nodes" : "ringfort table apply");
            if (json_is_true(json_object_get(table, "file_ignored"))) {
                printf("  ! the table file of this node has another definition, and is ignored\n");
            }
            if (json_object_get(table, "problem") != NULL) {
                printf("  ! %s\n", rf_cli_text(table, "problem"));
            }
        }
    }
    json_decref(root);
    return code;
}

int rf_cmd_table_show(struct rf_cli *cli)
{
    json_t *root = NULL;
    int     code = ask(cli, "GET", cli->words[0], rf_slice(NULL, 0), &root);
    if (code == RF_EXIT_OK && !cli->json) {
        const char *text = json_string_value(json_object_get(root, "definition"));
        bool        is_file = strcmp(rf_cli_text(root, "source"), "file") == 0;
        rf_output_exact(false);
        printf("%s%s",
               !is_file ? ""
               : json_is_false(json_object_get(root, "own_file"))
                   ? "# from the table file of another node\n"
                   : "# from the table file of the node that was asked\n",
               text == NULL ? "" : text);
    }
    json_decref(root);
    return code;
}

static void print_setting(const struct rf_setting *setting, void *user)
{
    *(bool *)user = true;
    printf("  %s\n", setting->path);
}

/* Prints the settings with other values in the definition and in the file. Returns whether there are some. */
static bool compare(const char *definition, const struct rf_table_config *file)
{
    struct rf_problems     problems = {0};
    struct rf_document     document = {0};
    struct rf_table_config config = {0};
    bool                   differs = false;
    if (rf_ok(rf_table_config_parse("definition", rf_slice_str(definition), &config, &document,
                                    &problems))) {
        rf_schema_diff(rf_table_settings, rf_n_table_settings, &config, file, print_setting,
                       &differs);
        if (rf_table_options_digest(&config) != rf_table_options_digest(file)) {
            printf("  options of its plugins\n");
            differs = true;
        }
    }
    rf_document_free(&document);
    rf_problems_fini(&problems);
    return differs;
}

int rf_cmd_table_diff(struct rf_cli *cli)
{
    struct rf_table_config config = {0};
    struct rf_document     document = {0};
    json_t                *root = NULL;
    int                    code = RF_EXIT_INVALID;
    if (load(cli->words[0], &config, &document)) {
        code = ask(cli, "GET", config.table, rf_slice(NULL, 0), &root);
    }
    const char *text = json_string_value(json_object_get(root, "definition"));
    if (code == RF_EXIT_OK && !compare(text == NULL ? "" : text, &config)) {
        printf("table %s has the same definition\n", config.table);
    }
    json_decref(root);
    rf_document_free(&document);
    return code;
}
