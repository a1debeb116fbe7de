/* The commands config check, explain and defaults. */
#include <errno.h>
#include <jansson.h>
#include <libgen.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/assert.h"
#include "base/file.h"
#include "base/mem.h"
#include "cli/command/command.h"
#include "cli/term/output.h"
#include "config/fixed.h"
#include "config/node_config.h"
#include "config/table_config.h"
#include "config/tokens.h"
#include "http/json.h"
#include "io/tls_check.h"
#include "plugins/load/check.h"
#include "plugins/load/loader.h"
#include "ring/map_tables.h"

#define NODE_FILE "ringfort.yaml"

/* ---- check -------------------------------------------------------------------------------- */

struct checking {
    const struct rf_node_config *node;
    struct rf_problems          *problems;
    uint32_t                     n_tables;
    bool                         plugins; /* the directory of plugins can be used */
    struct rf_buf                fixed;   /* config/fixed.h */
    struct rf_map
        defined; /* only its tables: what the cluster has defined, as this node knows it */
};

/* Tables that operators have defined while the cluster ran. The node keeps a copy. Without one, table files count. */
static void load_defined(struct checking *checking)
{
    char          path[RF_PATH_MAX + 16], why[RF_FILE_WHY];
    struct rf_buf text = {0};
    snprintf(path, sizeof(path), "%s/" RF_DEFINED_FILE, checking->node->node.data_dir);
    FILE *file =
        checking->node->node.data_dir[0] == 0 ? NULL : rf_file_open(path, RF_FILE_PUBLIC, why);
    uint8_t *start = file == NULL ? NULL : rf_buf_reserve(&text, RF_DEFINED_MAX);
    text.size = start == NULL ? 0 : fread(start, 1, RF_DEFINED_MAX, file);
    if (file != NULL) {
        fclose(file);
    }
    (void)rf_map_tables_read(rf_buf_slice(&text), &checking->defined);
    rf_buf_fini(&text);
}

/* Does the cluster's definition go before the file? Warns when they differ. */
static bool is_ignored(const struct checking *checking, const struct rf_table_file *file)
{
    const struct rf_map_table *table = rf_map_table(&checking->defined, file->config->table);
    if (table == NULL || table->file_ms != 0) {
        return false;
    }
    if (table->text == NULL) {
        rf_warning_at(
            checking->problems, file->document, 1, 1,
            "this file is ignored: the table was dropped; `ringfort table apply` recreates it");
    } else if (!rf_slice_eq(rf_document_text(file->document),
                            rf_slice(table->text->data, table->text->size))) {
        rf_warning_at(checking->problems, file->document, 1, 1,
                      "this file is ignored: the cluster has another definition of the table; "
                      "`ringfort table diff` compares them");
    }
    return true;
}

static void put_fixed(const struct checking *checking, const struct rf_table_file *file,
                      struct rf_buf *fixed, struct rf_problems *problems)
{
    rf_fixed_put_table(fixed, file->config);
    if (checking->plugins) {
        rf_plugins_check(checking->node->plugins.dir, file, fixed, problems);
    }
}

/* Warns when the cluster has the table from a file that places or reads its rows in another way. @param fixed this file's lines */
static void check_agrees(const struct checking *checking, const struct rf_table_file *file,
                         struct rf_slice fixed)
{
    const struct rf_map_table *table = rf_map_table(&checking->defined, file->config->table);
    struct rf_table_config     config = {0};
    struct rf_document         document = {0};
    struct rf_problems         problems = {0};
    struct rf_buf              lines = {0};
    if (table != NULL &&
        rf_ok(rf_table_config_parse("definition", rf_slice(table->text->data, table->text->size),
                                    &config, &document, &problems))) {
        put_fixed(checking, &(struct rf_table_file){"definition", &config, &document}, &lines,
                  &problems);
    }
    if (!rf_fixed_agree(rf_buf_slice(&lines), fixed)) {
        rf_warning_at(checking->problems, file->document, 1, 1,
                      "this file is ignored: the cluster has the table from a file with another n, "
                      "placement, conflict plugin or max_ttl; `ringfort table diff` compares them");
    }
    rf_buf_fini(&lines);
    rf_document_free(&document);
    rf_problems_fini(&problems);
}

static void check_table(void *user, const struct rf_table_file *file)
{
    struct checking *checking = user;
    struct rf_buf    fixed = {0};
    checking->n_tables++;
    put_fixed(checking, file, &fixed, checking->problems);
    if (!is_ignored(checking, file)) {
        check_agrees(checking, file, rf_buf_slice(&fixed));
        rf_buf_append_slice(&checking->fixed, rf_buf_slice(&fixed));
    }
    rf_buf_fini(&fixed);
}

/* A wrong directory is reported once, not for each plugin of each table. */
static void check_plugin_dir(struct checking *checking)
{
    char        why[512];
    const char *dir = checking->node->plugins.dir;
    checking->plugins = dir[0] != 0 && rf_ok(rf_plugin_dir_check(dir, why));
    if (dir[0] != 0 && !checking->plugins) {
        rf_problem_of(checking->problems, checking->node->path, "plugins.dir", "%s", why);
    }
}

/* The file itself is left to the server, whose user must own it. */
static void check_audit_dir(const struct rf_node_config *node, struct rf_problems *problems)
{
    char        dir[RF_PATH_MAX + 1];
    struct stat status;
    memcpy(dir, node->audit.file, sizeof(dir));
    if (stat(dir, &status) == 0 && S_ISDIR(status.st_mode)) {
        rf_problem_of(problems, node->path, "audit.file",
                      "%s is a directory; add the name of a file", dir);
    } else if (dir[0] != 0 && access(dirname(dir), F_OK) != 0 && errno != EACCES) {
        rf_problem_of(problems, node->path, "audit.file", "the directory of %s does not exist",
                      node->audit.file);
    }
}

static void on_wrong_file(void *user, const char *file, const char *why)
{
    struct checking *checking = user;
    char             setting[32];
    snprintf(setting, sizeof(setting), "tls.%s", file);
    rf_problem_of(checking->problems, checking->node->path, setting, "%s", why);
}

static void check_tls(struct checking *checking)
{
    const struct rf_node_config *node = checking->node;
    struct rf_tls_files files = {node->tls.ca,       node->tls.cert,        node->tls.key,
                                 node->tls.crl,      node->tls.client_cert, node->tls.client_key,
                                 node->node.data_dir};
    if (node->tls.ca[0] != 0 && node->tls.cert[0] != 0 && node->tls.key[0] != 0 &&
        node->cluster.name[0] != 0 && node->node.name[0] != 0) {
        (void)rf_tls_check_node(&files, node->cluster.name, node->node.name, on_wrong_file,
                                checking);
    }
}

/* Checks what the server checks at its start, except ports and data. The files that a wrong file names are checked
 * as well. Returns the number of tables. */
static uint32_t check_all(const char *path, struct rf_problems *problems)
{
    struct rf_node_config *node = RF_NEW(struct rf_node_config);
    struct rf_tokens      *tokens = RF_NEW(struct rf_tokens);
    struct checking        checking = {.node = node, .problems = problems};
    if (node == NULL || tokens == NULL) {
        rf_problem(problems, "out of memory");
    } else {
        (void)rf_node_config_load(path, node, problems).rc;
        check_plugin_dir(&checking);
        load_defined(&checking);
        if (node->tables_dir[0] != 0) {
            (void)rf_table_dir_load(node, check_table, &checking, problems).rc;
        }
        check_tls(&checking);
        check_audit_dir(node, problems);
        rf_fixed_put_node(&checking.fixed, node, rf_hash_secret_load(node, problems));
        (void)rf_tokens_load(node, tokens, problems).rc;
        (void)rf_fixed_compare(node, &checking.fixed, problems);
        rf_buf_fini(&checking.fixed);
        rf_map_tables_fini(&checking.defined);
    }
    rf_mem_free(node);
    rf_mem_free(tokens);
    return checking.n_tables;
}

/* Writes a list of {file, line, column, message}. Members are null for a problem without a file or without a place
 * in it. */
static void put_problems(struct rf_buf *json, const char *name, const struct rf_problems *problems,
                         bool warnings)
{
    rf_json_open(json, name, "[");
    for (uint32_t i = 0; i < problems->n_list; i++) {
        const struct rf_problem *problem = &problems->list[i];
        if (problem->warning != warnings) {
            continue;
        }
        rf_json_open(json, NULL, "{");
        if (problem->file[0] == 0) {
            rf_json_name(json, "file");
            rf_buf_append_str(json, "null");
        } else {
            rf_json_text(json, "file", problem->file);
        }
        if (problem->line == 0) {
            rf_json_item(json, "\"line\":null,\"column\":null");
        } else {
            rf_json_u64(json, "line", problem->line);
            rf_json_u64(json, "column", problem->column);
        }
        rf_json_text(json, "message", problem->message);
        rf_json_close(json, "}");
    }
    rf_json_close(json, "]");
}

static int run_config_check(struct rf_cli *cli)
{
    struct rf_problems problems = {0};
    uint32_t           tables = check_all(cli->words[0], &problems);
    bool               good = problems.count == 0;
    if (!cli->json && problems.n_warnings != 0) {
        fwrite(problems.warnings.data, 1, problems.warnings.size, stderr);
    }
    if (cli->json) {
        struct rf_buf json = {0};
        rf_json_open(&json, NULL, "{");
        rf_json_bool(&json, "valid", good);
        put_problems(&json, "problems", &problems, false);
        put_problems(&json, "warnings", &problems, true);
        rf_json_close(&json, "}");
        printf("%.*s\n", (int)json.size, (const char *)json.data);
        rf_buf_fini(&json);
    } else if (good) {
        printf("%s: good, and so are its certificate, tokens and %u table%s\n", cli->words[0],
               tables, tables == 1 ? "" : "s");
    } else {
        fwrite(problems.text.data, 1, problems.text.size, stderr);
        fprintf(stderr, "%u problem%s\n", problems.count, problems.count == 1 ? "" : "s");
    }
    rf_problems_fini(&problems);
    return good ? RF_EXIT_OK : RF_EXIT_INVALID;
}

RF_COMMAND(config_check, .name = "config check", .words = {"FILE", 1, 1}, .run = run_config_check,
           .takes = "output",
           .help = "validate a node's configuration, table definitions, tokens and certificates",
           .example = "config check n1/ringfort.yaml");

/* ---- explain and defaults ----------------------------------------------------------------- */

static const char *type_name(enum rf_setting_type type)
{
    static const char *const names[] = {
        [RF_SET_TEXT] = "text",
        [RF_SET_NAME] = "name",
        [RF_SET_PATH] = "path",
        [RF_SET_ADDRESS] = "address host:port",
        [RF_SET_INT] = "number",
        [RF_SET_SIZE] = "size, as 64MiB",
        [RF_SET_TIME] = "time, as 10s",
        [RF_SET_RATE] = "rate, as 50MiB/s",
        [RF_SET_PERCENT] = "percentage, as 5%",
        [RF_SET_BOOL] = "true or false",
        [RF_SET_CHOICE] = "one of",
        [RF_SET_ADDRESSES] = "list of host:port",
        [RF_SET_ORIGINS] = "list of https://host",
        [RF_SET_NAMES] = "list of names",
        [RF_SET_PATTERNS] = "list of names, or NAME*",
        [RF_SET_VERSION] = "1",
        [RF_SET_SUBTREE] = "map, declared by the plugin",
        [RF_SET_NONE_OR_MAP] = "none, or a map",
    };
    return names[type];
}

static bool has_range(enum rf_setting_type type)
{
    return type == RF_SET_INT || type == RF_SET_SIZE || type == RF_SET_TIME || type == RF_SET_RATE;
}

static void print_row(const struct rf_setting *row, const char *file, bool json, bool first)
{
    const char *def = row->def == NULL ? "required" : row->def[0] == 0 ? "unset" : row->def;
    const char *unit = row->type == RF_SET_TIME                               ? " ms"
                       : row->type == RF_SET_SIZE || row->type == RF_SET_RATE ? " bytes"
                                                                              : "";
    if (json) {
        struct rf_buf text = {0};
        rf_json_open(&text, NULL, "{");
        rf_json_text(&text, "key", row->path);
        rf_json_text(&text, "file", file);
        rf_json_text(&text, "type", type_name(row->type));
        rf_json_text(&text, "default", def);
        rf_json_bool(&text, "live", row->effect == RF_EFFECT_LIVE);
        rf_json_bool(&text, "effect", true); /* every setting has one */
        rf_json_text(&text, "doc", row->doc);
        rf_json_close(&text, "}");
        printf("%s%.*s", first ? "" : ",", (int)text.size, (const char *)text.data);
        rf_buf_fini(&text);
        return;
    }
    printf("%s (%s)\n  %s\n  type: %s%s%s", row->path, file, row->doc, type_name(row->type),
           row->choices == NULL         ? ""
           : row->type == RF_SET_CHOICE ? " "
                                        : ", or ",
           row->choices == NULL ? "" : row->choices);
    if (has_range(row->type)) {
        printf("\n  range: %lld to %lld%s", (long long)row->min, (long long)row->max, unit);
    }
    printf("\n  default: %s\n  %s\n", def,
           row->effect == RF_EFFECT_LIVE ? "takes effect on `config reload`"
                                         : "takes effect at the next start");
}

/* Is the key this setting, or the section that it belongs to? */
static bool matches(const struct rf_setting *row, const char *key)
{
    size_t n = strlen(key);
    return strncmp(row->path, key, n) == 0 && (row->path[n] == 0 || row->path[n] == '.');
}

static uint32_t print_rows(const struct rf_setting *rows, uint32_t n, const char *file,
                           const char *key, bool json, uint32_t before)
{
    uint32_t found = 0;
    for (uint32_t i = 0; i < n; i++) {
        if (key == NULL || matches(&rows[i], key)) {
            print_row(&rows[i], file, json, before + found == 0);
            found++;
        }
    }
    return found;
}

static uint32_t print_both(const char *key, bool json)
{
    uint32_t n = 0;
    printf("%s", json ? "[" : "");
    n += print_rows(rf_node_settings, rf_n_node_settings, NODE_FILE, key, json, n);
    n += print_rows(rf_table_settings, rf_n_table_settings, "table file", key, json, n);
    printf("%s", json ? "]\n" : "");
    return n;
}

static int run_config_explain(struct rf_cli *cli)
{
    const char *key = cli->words[0];
    const char *names[256];
    char        sections[128][64]; /* "limits" of "limits.max_value" */
    uint32_t    n = 0;
    bool        known = false;
    rf_assert(rf_n_node_settings + rf_n_table_settings <= 128);
    for (uint32_t i = 0; i < rf_n_node_settings + rf_n_table_settings; i++) {
        const struct rf_setting *row = i < rf_n_node_settings
                                           ? &rf_node_settings[i]
                                           : &rf_table_settings[i - rf_n_node_settings];
        snprintf(sections[i], sizeof(sections[i]), "%.*s", (int)strcspn(row->path, "."), row->path);
        names[n++] = row->path;
        names[n++] = sections[i];
        known = known || matches(row, key);
    }
    if (known) {
        (void)print_both(key, cli->json);
        return RF_EXIT_OK;
    }
    const char *meant = rf_did_you_mean(key, names, n);
    rf_notice("there is no setting '%s'%s%s%s", key, meant == NULL ? "" : "; did you mean '",
              meant == NULL ? "" : meant, meant == NULL ? "" : "'?");
    return RF_EXIT_NOT_FOUND;
}

RF_COMMAND(config_explain, .name = "config explain", .words = {"KEY", 1, 1},
           .run = run_config_explain, .takes = "output",
           .help = "explain a setting, or a section such as limits",
           .example = "config explain storage.durability");

/* Prints one line for each setting. */
static void print_defaults(const struct rf_setting *rows, uint32_t n)
{
    for (uint32_t i = 0; i < n; i++) {
        const struct rf_setting *row = &rows[i];
        const char *def = row->def == NULL ? "(required)" : row->def[0] == 0 ? "(unset)" : row->def;
        printf("%-28s %-28s # %s\n", row->path, def, row->doc);
    }
}

static int run_config_defaults(struct rf_cli *cli)
{
    if (cli->json) {
        (void)print_both(NULL, true);
        return RF_EXIT_OK;
    }
    puts("# ringfort.yaml");
    print_defaults(rf_node_settings, rf_n_node_settings);
    puts("\n# tables.d/NAME.yaml");
    print_defaults(rf_table_settings, rf_n_table_settings);
    return RF_EXIT_OK;
}

RF_COMMAND(config_defaults, .name = "config defaults", .run = run_config_defaults,
           .takes = "output", .help = "print all settings with their defaults",
           .example = "config defaults");
