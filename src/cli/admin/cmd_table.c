/* The commands table ls, show and drop: definitions of tables that the whole cluster shares. Any node can be asked. */
#include <jansson.h>
#include <stdio.h>
#include <string.h>

#include "cli/command/command.h"
#include "cli/command/request.h"
#include "cli/term/output.h"
#include "ring/member.h"

#define PATH "/admin/v1/tables"

/* Sends a request about a table; NULL: about all. Returns an exit code; with RF_EXIT_OK *ret_root is the answer. */
static int ask(struct rf_cli *cli, const char *method, const char *name, json_t **ret_root)
{
    char target[128];
    if (name != NULL && (strlen(name) > RF_NAME_MAX || strpbrk(name, "/?#% ") != NULL)) {
        rf_notice("'%s' is not a valid table name", name);
        return RF_EXIT_USAGE;
    }
    snprintf(target, sizeof(target), PATH "%s%s", name == NULL ? "" : "/",
             name == NULL ? "" : name);
    return rf_cli_ask(cli, method, target, rf_slice(NULL, 0), ret_root);
}

static int run_table_drop(struct rf_cli *cli)
{
    json_t *root = NULL;
    if (!rf_cli_confirm(cli, "Drop the table %s and delete its data on all nodes", cli->words[0])) {
        return RF_EXIT_FAILED;
    }
    int code = ask(cli, "DELETE", cli->words[0], &root);
    if (code == RF_EXIT_OK && !cli->json) {
        printf("table %s is dropped%s\n", rf_cli_text(root, "name"),
               rf_cli_is(root, "state", "done")
                   ? " on all nodes"
                   : "; not every node has the change yet, but will get it");
    }
    json_decref(root);
    return code;
}

RF_COMMAND(table_drop, .name = "table drop", .words = {"TABLE", 1, 1}, .asks = RF_ANY_NODE,
           .run = run_table_drop, .takes = "yes",
           .help = "drop a table and delete its data, on all nodes", .example = "table drop carts");

static void print_key_groups(const json_t *groups)
{
    if (groups != NULL) {
        fputs("  key_groups: ", stdout);
        json_dumpf(groups, stdout, 0);
        putchar('\n');
    }
}

static void print_indexes(const json_t *names)
{
    for (size_t i = 0; i < json_array_size(names); i++) {
        printf("%s%s%s", i == 0 ? "  indexes: " : ", ", json_string_value(json_array_get(names, i)),
               i + 1 == json_array_size(names) ? "\n" : "");
    }
}

static int run_table_ls(struct rf_cli *cli)
{
    json_t *root = NULL, *table = NULL;
    size_t  i = 0;
    int     code = ask(cli, "GET", NULL, &root);
    if (code == RF_EXIT_OK && !cli->json) {
        printf("%-24s %s\n", "TABLE", "DEFINED BY");
        json_array_foreach (json_object_get(root, "tables"), i, table) {
            bool file = rf_cli_is(table, "source", "file");
            printf("%-24s %s\n", rf_cli_text(table, "name"),
                   file ? "definition files of the nodes" : "ringfort table apply");
            print_key_groups(json_object_get(table, "key_groups"));
            print_indexes(json_object_get(table, "indexes"));
            if (rf_cli_is_true(table, "file_ignored")) {
                printf("  ! this node's table definition file differs, and is ignored\n");
            }
            if (json_object_get(table, "restoring") != NULL) {
                printf("  ! being restored from the backup %s; closed until that is done\n",
                       rf_cli_text(table, "restoring"));
            }
            if (json_object_get(table, "problem") != NULL) {
                printf("  ! %s\n", rf_cli_text(table, "problem"));
            }
        }
    }
    json_decref(root);
    return code;
}

RF_COMMAND(table_ls, .name = "table ls", .asks = RF_ANY_NODE, .run = run_table_ls,
           .help = "list the tables", .example = "table ls");

static int run_table_show(struct rf_cli *cli)
{
    json_t *root = NULL;
    int     code = ask(cli, "GET", cli->words[0], &root);
    if (code == RF_EXIT_OK && !cli->json) {
        const char *text = json_string_value(json_object_get(root, "definition"));
        bool        is_file = rf_cli_is(root, "source", "file");
        rf_output_exact(false);
        printf("%s%s",
               !is_file ? ""
               : json_is_false(json_object_get(root, "own_file"))
                   ? "# from the table definition file of another node\n"
                   : "# from the table definition file of the node that was asked\n",
               text == NULL ? "" : text);
    }
    json_decref(root);
    return code;
}

RF_COMMAND(table_show, .name = "table show", .words = {"TABLE", 1, 1}, .asks = RF_ANY_NODE,
           .run = run_table_show, .help = "print the definition of a table",
           .example = "table show carts");
