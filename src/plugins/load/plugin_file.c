#include "plugins/load/plugin_file.h"

#include <libgen.h>
#include <stdio.h>
#include <string.h>

static bool split_path(const char *path, struct rf_plugin_file *file)
{
    char copy[sizeof(file->dir)];
    snprintf(copy, sizeof(copy), "%s", path);
    const char *base = basename(copy);
    size_t      n = strlen(base);
    if (strlen(path) >= sizeof(copy) || n <= 3 || n - 3 >= sizeof(file->name) ||
        strcmp(base + n - 3, ".so") != 0) {
        return false;
    }
    snprintf(file->name, sizeof(file->name), "%.*s", (int)(n - 3), base);
    snprintf(copy, sizeof(copy), "%s", path);
    snprintf(file->dir, sizeof(file->dir), "%s", dirname(copy));
    return true;
}

struct rf_result rf_plugin_file_read(const char *path, struct rf_plugin_file *ret_file,
                                     char ret_why[512])
{
    if (!split_path(path, ret_file)) {
        snprintf(ret_why, 512, "it is not the path of a plugin, such as build/my-merge.so");
        return rf_result(RF_PLUGIN_REFUSED);
    }
    RF_TRY(rf_plugin_inspect(ret_file->dir, (enum rf_kind)0, ret_file->name, &ret_file->notes,
                             ret_why));
    ret_file->kind = rf_kind_name((enum rf_kind)ret_file->notes.note.kind);
    return rf_result(RF_OK);
}
