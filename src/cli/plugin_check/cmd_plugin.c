/* The commands plugin check and info: what an author needs. The server is not involved. */
#include <errno.h>
#include <inttypes.h>
#include <limits.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/buf.h"
#include "base/mem.h"
#include "cli/command/command.h"
#include "cli/command/installed.h"
#include "cli/command/json.h"
#include "cli/plugin_check/check.h"
#include "cli/plugin_check/symfs.h"
#include "cli/term/output.h"

static struct {
    long        seed, cases;
    const char *replay, *symfs, *against;
    bool        debug;
} options = {.seed = 1};

static const struct rf_cli_option option_table[] = {
    {"seed", "N", "seed of the random test cases; default 1", .count = &options.seed,
     .max = LONG_MAX},
    {"cases", "N", "number of test cases for each rule", .count = &options.cases,
     .max = 1000000000},
    {"replay", "FILE", "run only the test case in this file", .text = &options.replay},
    {"against", "FILE", "also compare the terms of an index plugin with those of this older build",
     .text = &options.against},
    {"debug", NULL, "print all debug messages of a policy, not only those of a failing case",
     .flag = &options.debug},
    {"symfs", "DIR",
     "also add the plugin's symbols to this directory, for `perf report --symfs DIR`",
     .text = &options.symfs},
    {0},
};

/* ---- info --------------------------------------------------------------------------------- */

static void print_option(const struct rf_option *option)
{
    char number[32];
    snprintf(number, sizeof(number), "%" PRId64, option->def);
    printf("  %-16s ", option->name);
    if (option->type == RF_OPTION_TEXT) {
        printf("text; default '%s'", option->text);
    } else if (option->type == RF_OPTION_BOOL) {
        printf("true or false; default %s", option->def != 0 ? "true" : "false");
    } else if (option->type == RF_OPTION_CHOICE) {
        struct rf_slice word = rf_plugin_choice(option, option->def);
        printf("%s; default %.*s", option->text, (int)word.size, (const char *)word.data);
    } else {
        const char *unit = option->type == RF_OPTION_SIZE   ? " bytes"
                           : option->type == RF_OPTION_TIME ? " ms"
                                                            : "";
        printf("%" PRId64 " to %" PRId64 "%s; default %s", option->min, option->max, unit, number);
    }
    printf("\n%19s%s\n", "", option->doc);
}

static json_t *option_as_json(const struct rf_option *option)
{
    json_t *object = json_pack("{ss,ss}", "name", option->name, "doc", option->doc);
    json_t *more = NULL;
    if (option->type == RF_OPTION_TEXT) {
        more = json_pack("{ss,ss}", "type", "text", "default", option->text);
    } else if (option->type == RF_OPTION_BOOL) {
        more = json_pack("{ss,sb}", "type", "bool", "default", option->def != 0);
    } else if (option->type == RF_OPTION_CHOICE) {
        struct rf_slice word = rf_plugin_choice(option, option->def);
        more = json_pack("{ss,ss,ss%}", "type", "choice", "choices", option->text, "default",
                         word.data, word.size);
    } else {
        const char *type = option->type == RF_OPTION_SIZE   ? "bytes"
                           : option->type == RF_OPTION_TIME ? "milliseconds"
                                                            : "number";
        more = json_pack("{ss,sI,sI,sI}", "type", type, "min", (json_int_t)option->min, "max",
                         (json_int_t)option->max, "default", (json_int_t)option->def);
    }
    json_object_update_new(object, more);
    return object;
}

static int run_plugin_info(struct rf_cli *cli)
{
    static struct rf_plugin_file file;
    if (!rf_cli_plugin_file(cli->words[0], &file)) {
        return RF_EXIT_INVALID;
    }
    if (options.symfs != NULL && !rf_symfs_add(options.symfs, cli->words[0], &file.notes)) {
        return RF_EXIT_FAILED;
    }
    const struct rf_plugin_note *note = &file.notes.note;
    if (cli->json) {
        json_t *list = json_array();
        for (uint32_t i = 0; i < file.notes.n_options; i++) {
            json_array_append_new(list, option_as_json(&file.notes.options[i]));
        }
        return rf_cli_print_json(json_pack(
            "{ss,ss,ss,so,so}", "name", note->name, "version", note->version, "kind", file.kind,
            "abi", json_sprintf("%u.%u", note->major, note->minor), "options", list));
    }
    printf("%s %s: %s %s plugin for ABI %u.%u\n", note->name, note->version,
           note->kind == RF_KIND_INDEX ? "an" : "a", file.kind, note->major, note->minor);
    for (uint32_t i = 0; i < file.notes.n_options; i++) {
        print_option(&file.notes.options[i]);
    }
    return rf_cli_end_output(RF_EXIT_OK);
}

RF_COMMAND(plugin_info, .name = "plugin info", .words = {"FILE", 1, 1}, .run = run_plugin_info,
           .options = option_table, .takes = "symfs output",
           .help = "print a plugin's kind, version and options",
           .example = "plugin info largest.so");

/* ---- check -------------------------------------------------------------------------------- */

/* The words NAME=VALUE as the YAML map of a table file. */
static bool parse_options(const struct rf_cli *cli, struct rf_document *document,
                          struct rf_problems *problems)
{
    struct rf_buf text = {0};
    for (int i = 1; i < cli->n_words; i++) {
        const char *value = strchr(cli->words[i], '=');
        if (value == NULL) {
            rf_notice("'%s' is not an option; write NAME=VALUE", cli->words[i]);
            rf_buf_fini(&text);
            return false;
        }
        rf_buf_append(&text, cli->words[i], (size_t)(value - cli->words[i]));
        rf_buf_append_str(&text, ": ");
        rf_buf_append_str(&text, value + 1);
        rf_buf_append_str(&text, "\n");
    }
    bool good =
        !text.failed && rf_ok(rf_tree_parse("options", rf_buf_slice(&text), document, problems));
    rf_buf_fini(&text);
    return good;
}

static struct rf_plugin_use *load(struct rf_registry *registry, const struct rf_cli *cli,
                                  const char *path, const struct rf_plugin_file *file,
                                  const struct rf_plugin **ret_plugin)
{
    char                  why[512];
    struct rf_document    document = {0};
    struct rf_problems    problems = {0};
    struct rf_plugin_use *use = NULL;
    bool                  given = cli->n_words > 1;
    if (!rf_ok(rf_registry_get(registry, (enum rf_kind)file->notes.note.kind, file->name,
                               ret_plugin, why))) {
        rf_notice("%s is refused: %s", path, why);
        return NULL;
    }
    if (!given || parse_options(cli, &document, &problems)) {
        (void)rf_plugin_use_new(*ret_plugin, "none", 0, given ? &document.root : NULL,
                                given ? &document : NULL, &use, &problems)
            .rc;
    }
    fprintf(stderr, "%.*s", (int)problems.text.size, (const char *)problems.text.data);
    rf_problems_fini(&problems);
    if (given) {
        rf_document_free(&document);
    }
    return use;
}

static int check_hook(const struct rf_cli *cli, const struct rf_plugin_file *file)
{
    static uint64_t    values[RF_OPTIONS_SIZE / 8];
    struct rf_document document = {0};
    struct rf_problems problems = {0};
    bool               given = cli->n_words > 1;
    int                code = RF_EXIT_INVALID;
    if (!given || parse_options(cli, &document, &problems)) {
        rf_plugin_options_take(&file->notes, given ? &document.root : NULL,
                               given ? &document : NULL, (uint8_t *)values, &problems);
        if (problems.count == 0) {
            code = rf_check_hook(file->dir, &file->notes, values) ? RF_EXIT_OK : RF_EXIT_FAILED;
        }
    }
    fprintf(stderr, "%.*s", (int)problems.text.size, (const char *)problems.text.data);
    rf_problems_fini(&problems);
    if (given) {
        rf_document_free(&document);
    }
    return rf_cli_end_output(code);
}

static struct rf_check_options check_options(const struct rf_cli *cli)
{
    return (struct rf_check_options){.seed = (uint64_t)options.seed,
                                     .cases = (uint32_t)options.cases,
                                     .replay = options.replay,
                                     .has_plugin_options = cli->n_words > 1};
}

struct engine_source {
    struct rf_registry          *registry;
    const struct rf_cli         *cli;
    const struct rf_plugin_file *file;
};

static struct rf_plugin_use *load_engine(const void *context)
{
    const struct engine_source *source = context;
    const struct rf_plugin     *plugin = NULL;
    return load(source->registry, source->cli, source->cli->words[0], source->file, &plugin);
}

static int check_engine(struct rf_registry *registry, const struct rf_cli *cli,
                        const struct rf_plugin_file *file)
{
    struct engine_source    source = {registry, cli, file};
    struct rf_check_options check = check_options(cli);
    enum rf_check_verdict   verdict = rf_check_storage(
        file->name, (struct rf_check_loader){load_engine, &source, cli->words[0]}, &check);
    return verdict == RF_CHECK_PASSED    ? RF_EXIT_OK
           : verdict == RF_CHECK_REFUSED ? RF_EXIT_INVALID
                                         : RF_EXIT_FAILED;
}

/* Checks a policy, and compares it with the build that --against names, which gets the same options. */
static int check_policy(const struct rf_cli *cli, const struct rf_plugin *plugin,
                        struct rf_plugin_use *use)
{
    static struct rf_plugin_file old_file;
    struct rf_check_options      check = check_options(cli);
    if (options.against == NULL) {
        return rf_check_plugin(plugin, use, &check) ? RF_EXIT_OK : RF_EXIT_FAILED;
    }
    if (!rf_cli_plugin_file(options.against, &old_file)) {
        return RF_EXIT_INVALID;
    }
    if (old_file.notes.note.kind != RF_KIND_INDEX) {
        rf_notice("%s is not an index plugin", options.against);
        return RF_EXIT_INVALID;
    }
    const struct rf_plugin *old = NULL;
    struct rf_registry     *registry = rf_registry_new(old_file.dir);
    check.against = registry == NULL ? NULL : load(registry, cli, options.against, &old_file, &old);
    int code = check.against == NULL                  ? RF_EXIT_INVALID
               : rf_check_plugin(plugin, use, &check) ? RF_EXIT_OK
                                                      : RF_EXIT_FAILED;
    rf_mem_free(check.against);
    rf_registry_free(registry);
    return code;
}

static int check_file(const struct rf_cli *cli)
{
    static struct rf_plugin_file file;
    const struct rf_plugin      *plugin = NULL;
    if (!rf_cli_plugin_file(cli->words[0], &file)) {
        return RF_EXIT_INVALID;
    }
    if (options.against != NULL && file.notes.note.kind != RF_KIND_INDEX) {
        rf_notice("--against is only for index plugins");
        return RF_EXIT_USAGE;
    }
    if (file.notes.note.kind == RF_KIND_HOOK) {
        return check_hook(cli, &file);
    }
    struct rf_registry *registry = rf_registry_new(file.dir);
    if (registry == NULL) {
        rf_notice("out of memory");
        return RF_EXIT_FAILED;
    }
    rf_check_show_messages(options.debug);
    bool                  is_engine = file.notes.note.kind == RF_KIND_STORAGE;
    struct rf_plugin_use *use =
        is_engine ? NULL : load(registry, cli, cli->words[0], &file, &plugin);
    int code = is_engine ? check_engine(registry, cli, &file) : RF_EXIT_INVALID;
    if (use != NULL) {
        code = check_policy(cli, plugin, use);
    }
    rf_mem_free(use);
    rf_registry_free(registry);
    return rf_cli_end_output(code);
}

static int run_plugin_check(struct rf_cli *cli)
{
    struct rf_buf report = {0};
    if (!cli->json) {
        return check_file(cli);
    }
    if (!rf_output_capture()) {
        rf_notice("cannot collect the report: %s", strerror(errno));
        return RF_EXIT_FAILED;
    }
    int code = check_file(cli);
    rf_output_captured(&report);
    if (report.size != 0) {
        (void)rf_cli_print_json(json_pack("{sb,ss%}", "passed", code == RF_EXIT_OK, "report",
                                          report.data, report.size));
    }
    rf_buf_fini(&report);
    return code;
}

RF_COMMAND(plugin_check, .name = "plugin check", .words = {"FILE [NAME=VALUE]...", 1, 64},
           .run = run_plugin_check, .options = option_table,
           .takes = "seed cases replay against debug output",
           .help = "test whether a plugin follows the rules of its kind, with these options",
           .example = "plugin check largest.so");
