/* Manages an engine instance's directory. It contains the file `about`, which names the plugin and its options, and the directory `data`,
 * which belongs to the engine. */
#include <stdio.h>
#include <stdlib.h>

#include "storage/engine/instance.h"
#include "storage/file/whole_file.h"

bool rf_instance_parse_name(const char *name, uint64_t *ret_number)
{
    if (strspn(name, "0123456789abcdef") != 16 || strcmp(name + 16, ".engine") != 0) {
        return false;
    }
    *ret_number = strtoull(name, NULL, 16);
    return *ret_number != 0;
}

struct rf_result rf_instance_read_about(struct rf_fs fs, const char *partition_dir, uint64_t number,
                                        struct rf_buf *buf, struct rf_engine_about *ret_about)
{
    char path[RF_MANIFEST_PATH];
    snprintf(path, sizeof(path), "%.4136s/%016llx.engine/about", partition_dir,
             (unsigned long long)number);
    RF_TRY(rf_whole_file_read(fs, path, buf));
    return rf_engine_about_decode(rf_buf_slice(buf), ret_about);
}

static struct rf_result write_about(const struct rf_instance *instance)
{
    char                   path[RF_MANIFEST_PATH];
    struct rf_fs           fs = instance->home->config.fs;
    struct rf_buf          wanted = {0}, present = {0};
    struct rf_engine_about about = {.table = instance->table,
                                    .max_key = instance->max_key,
                                    .options = instance->engine->options};
    memcpy(about.plugin, instance->engine->plugin, sizeof(about.plugin));
    rf_engine_about_encode(&wanted, &about);
    snprintf(path, sizeof(path), "%s/about", instance->dir);
    bool             same = rf_ok(rf_whole_file_read(fs, path, &present)) &&
                            rf_slice_eq(rf_buf_slice(&wanted), rf_buf_slice(&present));
    struct rf_result result =
        wanted.failed ? rf_result(RF_NO_MEMORY)
        : same        ? fs.ops->sync_dir(fs.context, instance->dir)
                      : rf_whole_file_write(fs, instance->dir, "about", rf_buf_slice(&wanted));
    rf_buf_fini(&wanted);
    rf_buf_fini(&present);
    return result;
}

struct rf_result rf_instance_prepare(const struct rf_instance *instance)
{
    char         parent[RF_MANIFEST_PATH];
    struct rf_fs fs = instance->home->config.fs;
    snprintf(parent, sizeof(parent), "%s/p%03u", instance->home->config.dir, instance->partition);
    RF_TRY(fs.ops->mkdir(fs.context, instance->dir));
    RF_TRY(fs.ops->sync_dir(fs.context, parent));
    RF_TRY(fs.ops->mkdir(fs.context, instance->data_dir));
    return write_about(instance);
}

struct rf_result rf_instance_remove_dir(const struct rf_instance *instance)
{
    return rf_remove_dir_tree(instance->home->config.fs, instance->dir);
}
