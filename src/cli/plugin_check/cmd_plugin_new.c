/* The command `plugin new`, which creates the files of a plugin from the installed templates. */
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <sys/stat.h>

#include "base/buf.h"
#include "base/name.h"
#include "cli/command/command.h"
#include "cli/command/installed.h"
#include "cli/command/json.h"
#include "cli/term/output.h"

#define FILES_MAX 4u

static struct {
    const char *language;
} options = {.language = "c"};

static const struct rf_cli_option option_table[] = {
    {"language", "NAME", "c, c++ or rust; default c", .text = &options.language},
    {0},
};

struct kind {
    const char *name;
    bool        is_policy;
};

struct file {
    /* Template and target paths; both may contain fill_text's placeholders. */
    const char *from, *to;
};

struct language {
    const char *name, *suffix; /* --language accepts the name or the file suffix */
    bool        has_hooks;
    const char *build; /* the commands that make build/my-plugin.so */
    struct file files[FILES_MAX];
};

static const struct kind kinds[] = {
    {"compaction", true}, {"conflict", true}, {"placement", true},
    {"index", true},      {"storage", false}, {"hook", false},
};

static const struct language languages[] = {
    {"c",
     "c",
     true,
     "cmake -B build && cmake --build build",
     {{"@kind@.c", "my_plugin.c"},
      {"CMakeLists.txt", "CMakeLists.txt"},
      {"README.md", "README.md"}}},
    {"c++",
     "cpp",
     true,
     "cmake -B build && cmake --build build",
     {{"cxx/@kind@.cpp", "my_plugin.cpp"},
      {"cxx/CMakeLists.txt", "CMakeLists.txt"},
      {"cxx/README.md", "README.md"}}},
    /* There is no Rust template for hooks, because their interface may still change with each release. */
    {"rust",
     "rs",
     false,
     "cargo build --release && install -D target/release/libplugin.so build/my-plugin.so",
     {{"rust/@kind@.rs", "src/lib.rs"},
      {"rust/manifest.toml", "Cargo.toml"},
      {"rust/README.md", "README.md"}}},
};

/* The plugin that the user has asked for. */
struct order {
    const struct kind     *kind;
    const struct language *language;
    const char            *name;
    char                   plain[64];    /* the name with underscores */
    char                   prefix[1024]; /* the directory in which Ringfort is installed */
};

/* ---- Templates ---------------------------------------------------------------------------- */

static bool begins_with(const char *text, const char *word)
{
    return strncmp(text, word, strlen(word)) == 0;
}

/* Handles conditional template lines. A line that starts with @policy@, @io@ (storage and hook), @storage@, @hook@ or @sim@ (the
 * kinds that the simulator runs) is only for that kind of plugin.
 * Returns the text after the marker, or after the whole line if it does not apply. */
static const char *pass_mark(const char *line, const struct kind *kind)
{
    const struct {
        const char *mark;
        bool        applies;
    } marks[] = {{"@policy@", kind->is_policy},
                 {"@sim@", kind->is_policy && strcmp(kind->name, "index") != 0},
                 {"@io@", !kind->is_policy},
                 {"@storage@", strcmp(kind->name, "storage") == 0},
                 {"@hook@", strcmp(kind->name, "hook") == 0}};
    for (size_t i = 0; i < sizeof(marks) / sizeof(marks[0]); i++) {
        if (begins_with(line, marks[i].mark)) {
            size_t size = strcspn(line, "\n");
            return line + (marks[i].applies ? strlen(marks[i].mark) : size + (line[size] != 0));
        }
    }
    return line;
}

/* Appends the text with its placeholders replaced, and a NUL. */
static void fill_text(const char *text, const struct order *order, struct rf_buf *to)
{
    const char *const words[][2] = {{"my-plugin", order->name},
                                    {"my_plugin", order->plain},
                                    {"@kind@", order->kind->name},
                                    {"@prefix@", order->prefix}};
    const size_t      n_words = sizeof(words) / sizeof(words[0]);
    while (*text != 0) {
        size_t i = 0;
        while (i < n_words && !begins_with(text, words[i][0])) {
            i++;
        }
        const char *behind = pass_mark(text, order->kind);
        if (behind != text) {
            text = behind;
        } else if (i == n_words) {
            rf_buf_append(to, text++, 1);
        } else {
            rf_buf_append_str(to, words[i][1]);
            text += strlen(words[i][0]);
        }
    }
    rf_buf_append(to, "", 1);
}

static void fill_short(const char *text, const struct order *order, char ret_text[256])
{
    struct rf_buf filled = {0};
    fill_text(text, order, &filled);
    snprintf(ret_text, 256, "%s", filled.failed ? "" : (const char *)filled.data);
    rf_buf_fini(&filled);
}

/* ---- Files -------------------------------------------------------------------------------- */

static bool read_text(const char *path, struct rf_buf *to)
{
    FILE *file = fopen(path, "re");
    char  part[4096];
    while (file != NULL && !feof(file) && !ferror(file)) {
        rf_buf_append(to, part, fread(part, 1, sizeof(part), file));
    }
    bool is_whole = file != NULL && feof(file);
    if (file == NULL || fclose(file) != 0 || !is_whole || to->failed) {
        rf_notice("cannot read %s: %s", path, strerror(errno));
        return false;
    }
    rf_buf_append(to, "", 1);
    return !to->failed;
}

/* Creates the file and its directory. It never overwrites an existing file. */
static bool write_text(const char *path, const char *text)
{
    char folder[256];
    snprintf(folder, sizeof(folder), "%.*s", (int)strcspn(path, "/"), path);
    if (strcmp(folder, path) != 0) {
        (void)mkdir(folder, 0777); /* if mkdir fails, fopen reports the error */
    }
    FILE *file = fopen(path, "wxe");
    bool  written = file != NULL && fputs(text, file) >= 0;
    if (file == NULL || fclose(file) != 0 || !written) {
        rf_notice("cannot make %s: %s", path, strerror(errno));
        return false;
    }
    return true;
}

/* Checks that none of the files exists before any is created, so that no half-made plugin is
 * left. Otherwise prints the conflicting file, and returns false. */
static bool has_room(const struct order *order)
{
    for (uint32_t i = 0; i < FILES_MAX; i++) {
        const struct file *file = &order->language->files[i];
        struct stat        found;
        char               to[256];
        if (file->from == NULL) {
            continue;
        }
        fill_short(file->to, order, to);
        if (lstat(to, &found) == 0) {
            rf_notice("cannot make %s: it exists; make the plugin in an empty directory", to);
            return false;
        }
    }
    return true;
}

/* Creates one file in the working directory from its template, and adds its name to `files`. */
static bool make_file(const struct file *file, const struct order *order, json_t *files)
{
    char template[256], share[320], from[1024], to[256];
    struct rf_buf text = {0}, filled = {0};
    fill_short(file->from, order, template);
    fill_short(file->to, order, to);
    snprintf(share, sizeof(share), "../share/ringfort/template/%s", template);
    rf_cli_beside(share, from);
    bool made = read_text(from, &text);
    if (made) {
        fill_text((const char *)text.data, order, &filled);
        made = !filled.failed && write_text(to, (const char *)filled.data);
    }
    if (made) {
        json_array_append_new(files, json_string(to));
    }
    rf_buf_fini(&text);
    rf_buf_fini(&filled);
    return made;
}

/* ---- The command -------------------------------------------------------------------------- */

/* Looks up the plugin's kind and language. On failure, prints a message and returns false. */
static bool choose_templates(const char *kind, const char *language, struct order *order)
{
    for (size_t i = 0; i < sizeof(kinds) / sizeof(kinds[0]); i++) {
        order->kind = strcmp(kinds[i].name, kind) == 0 ? &kinds[i] : order->kind;
    }
    for (size_t i = 0; i < sizeof(languages) / sizeof(languages[0]); i++) {
        if (strcasecmp(languages[i].name, language) == 0 ||
            strcasecmp(languages[i].suffix, language) == 0) {
            order->language = &languages[i];
        }
    }
    if (order->kind == NULL) {
        rf_notice("a plugin is of the kind compaction, conflict, index, placement, storage or "
                  "hook, not '%s'",
                  kind);
        return false;
    }
    if (order->language == NULL) {
        rf_notice("--language is c, c++ or rust, not '%s'", language);
        return false;
    }
    if (strcmp(kind, "hook") == 0 && !order->language->has_hooks) {
        rf_notice("there is no template for a hook in %s; take c or c++", language);
        return false;
    }
    return true;
}

/* Validates and stores the plugin's name. On failure, prints a message and returns false. */
static bool take_name(const char *name, struct order *order)
{
    if (name[0] == 0 || !rf_name_check(name) || strlen(name) > 50) {
        rf_notice("'%s' is not a valid plugin name: letters, digits, '.', '_' and '-', "
                  "at most 50",
                  name);
        return false;
    }
    order->name = name;
    snprintf(order->plain, sizeof(order->plain), "%s", name);
    for (char *c = strpbrk(order->plain, "-."); c != NULL; c = strpbrk(c, "-.")) {
        *c = '_';
    }
    return true;
}

static void find_prefix(struct order *order)
{
    rf_cli_beside("..", order->prefix);
    char *path = realpath(order->prefix, NULL);
    snprintf(order->prefix, sizeof(order->prefix), "%s", path != NULL ? path : "");
    free(path);
}

static int run_plugin_new(struct rf_cli *cli)
{
    struct order order = {0};
    char         build[256];
    if (!choose_templates(cli->words[0], options.language, &order) ||
        !take_name(cli->words[1], &order)) {
        return RF_EXIT_USAGE;
    }
    find_prefix(&order);
    json_t *files = json_array();
    bool    made = has_room(&order);
    for (uint32_t i = 0; made && i < FILES_MAX; i++) {
        const struct file *file = &order.language->files[i];
        if (file->from != NULL) {
            made = make_file(file, &order, files);
        }
    }
    if (made && cli->json) {
        return rf_cli_print_json(json_pack("{so}", "files", files));
    }
    for (size_t i = 0; i < json_array_size(files) && !cli->json; i++) {
        puts(json_string_value(json_array_get(files, i)));
    }
    json_decref(files);
    if (!made) {
        return RF_EXIT_FAILED;
    }
    fill_short(order.language->build, &order, build);
    printf("\nBuild it, and check it:\n  %s\n  ringfort plugin check build/%s.so\n", build,
           order.name);
    return RF_EXIT_OK;
}

RF_COMMAND(
    plugin_new, .name = "plugin new", .words = {"KIND NAME", 2, 2}, .run = run_plugin_new,
    .options = option_table, .takes = "language output",
    .help =
        "create a plugin from a template in this directory: compaction, conflict, index, placement, storage or hook",
    .example = "plugin new conflict largest");
