/* The command plugin new: makes the files of a plugin from the installed templates. */
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/buf.h"
#include "base/name.h"
#include "cli/cli.h"
#include "cli/output.h"

/* Replaces my-plugin by the name, my_plugin by the name with underscores, and @prefix@ by the directory of this
 * installation. */
static void fill_template(const char *text, const char *name, struct rf_buf *to)
{
    char prefix[1024], plain[64];
    rf_cli_beside("..", prefix);
    char *path = realpath(prefix, NULL);
    snprintf(prefix, sizeof(prefix), "%s", path != NULL ? path : "");
    free(path);
    snprintf(plain, sizeof(plain), "%s", name);
    for (char *c = plain; *c != 0; c++) {
        if (*c == '-' || *c == '.') {
            *c = '_';
        }
    }
    const char *const words[3][2] = {
        {"my-plugin", name}, {"my_plugin", plain}, {"@prefix@", prefix}};
    while (*text != 0) {
        int i = 0;
        while (i < 3 && strncmp(text, words[i][0], strlen(words[i][0])) != 0) {
            i++;
        }
        if (i == 3) {
            rf_buf_append(to, text++, 1);
        } else {
            rf_buf_append_str(to, words[i][1]);
            text += strlen(words[i][0]);
        }
    }
}

static bool read_text(const char *path, struct rf_buf *to)
{
    FILE *file = fopen(path, "re");
    char  part[4096];
    for (size_t n = 1; file != NULL && n != 0;) {
        n = fread(part, 1, sizeof(part), file);
        rf_buf_append(to, part, n);
    }
    if (file == NULL || fclose(file) != 0 || to->failed) {
        fprintf(stderr, "ringfort: cannot read %s: %s\n", path, strerror(errno));
        return false;
    }
    rf_buf_append(to, "", 1);
    return !to->failed;
}

/* Makes a file of the working directory from a template, and adds its name to `files`. */
static bool make_file(const char *template, const char *file, const char *name, json_t *files)
{
    char          share[80], from[1024];
    struct rf_buf text = {0}, path = {0}, filled = {0};
    snprintf(share, sizeof(share), "../share/ringfort/template/%s", template);
    rf_cli_beside(share, from);
    fill_template(file, name, &path);
    rf_buf_append(&path, "", 1);
    bool made = read_text(from, &text) && !path.failed;
    if (made) {
        fill_template((const char *)text.data, name, &filled);
        FILE *to = fopen((const char *)path.data, "wxe");
        made = to != NULL && fwrite(filled.data, 1, filled.size, to) == filled.size;
        made = to != NULL && fclose(to) == 0 && made;
        if (made) {
            json_array_append_new(files, json_string((const char *)path.data));
        } else {
            fprintf(stderr, "ringfort: cannot make %s: %s\n", (const char *)path.data,
                    strerror(errno));
        }
    }
    rf_buf_fini(&text);
    rf_buf_fini(&path);
    rf_buf_fini(&filled);
    return made;
}

int rf_cmd_plugin_new(struct rf_cli *cli)
{
    const char *kind = cli->words[0], *name = cli->words[1];
    char        source[32];
    if (strcmp(kind, "compaction") != 0 && strcmp(kind, "conflict") != 0 &&
        strcmp(kind, "placement") != 0 && strcmp(kind, "storage") != 0 &&
        strcmp(kind, "hook") != 0) {
        fprintf(
            stderr,
            "ringfort: a plugin is of the kind compaction, conflict, placement, storage or hook, not "
            "'%s'\n",
            kind);
        return RF_EXIT_USAGE;
    }
    if (!rf_name_check(name) || strlen(name) > 50) {
        fprintf(stderr,
                "ringfort: '%s' is no name for a plugin: letters, digits, '.', '_' and '-', "
                "at most 50\n",
                name);
        return RF_EXIT_USAGE;
    }
    snprintf(source, sizeof(source), "%s.c", kind);
    json_t *files = json_array();
    bool    made = make_file(source, "my_plugin.c", name, files) &&
                make_file("CMakeLists.txt", "CMakeLists.txt", name, files) &&
                make_file("README.md", "README.md", name, files);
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
    printf("\nBuild it, and check it:\n"
           "  cmake -B build && cmake --build build\n"
           "  ringfort plugin check build/%s.so\n",
           name);
    return RF_EXIT_OK;
}
