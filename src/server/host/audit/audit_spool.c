#include "server/host/audit/audit_spool.h"

#include <dirent.h>
#include <errno.h>
#include <fnmatch.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "io/clock.h"
#include "io/durable.h"
#include "io/fs_posix.h"
#include "storage/file/whole_file.h"

#define PREFIX "audit-unwritten"

void rf_audit_spool_name(const char *data_dir, uint32_t thread,
                         char ret_path[RF_AUDIT_SPOOL_PATH_SIZE])
{
    snprintf(ret_path, RF_AUDIT_SPOOL_PATH_SIZE, "%s/" PREFIX "-%llu-%u.log", data_dir,
             (unsigned long long)rf_clock_wall_us(), thread);
}

int rf_audit_spool_write(const char *path, struct rf_slice lines, bool syncs)
{
    if (lines.size == 0) {
        return unlink(path) == 0 || errno == ENOENT ? 0 : errno;
    }
    return rf_durable_replace(
        path, lines,
        (struct rf_durable_options){.mode = 0600, .is_lenient = true, .skips_syncs = !syncs});
}

static void recover_one(struct rf_audit_file *file, const struct rf_audit_config *config,
                        const char *path)
{
    struct rf_buf lines = {0};
    size_t        size = 0;
    if (rf_ok(rf_whole_file_read(rf_fs_posix(), path, &lines)) &&
        rf_audit_file_append(file, config, rf_buf_slice(&lines), &size) == 0 &&
        rf_audit_file_sync(file, false) == 0) {
        (void)unlink(path);
    }
    rf_buf_fini(&lines);
}

void rf_audit_spool_recover(struct rf_audit_file *file, const struct rf_node_config *config)
{
    struct dirent **entries = NULL;
    char            path[RF_PATH_MAX + 2 + sizeof(entries[0]->d_name)];
    int             n =
        config->audit.file[0] == 0 ? 0 : scandir(config->node.data_dir, &entries, NULL, alphasort);
    for (int i = 0; i < n; i++) {
        snprintf(path, sizeof(path), "%s/%s", config->node.data_dir, entries[i]->d_name);
        if (fnmatch(PREFIX "*.log", entries[i]->d_name, 0) == 0) {
            recover_one(file, &config->audit, path);
        } else if (fnmatch(PREFIX "-*.log.??????", entries[i]->d_name, 0) == 0) {
            (void)unlink(path); /* the temporary file of an interrupted rf_audit_spool_write */
        }
        free(entries[i]);
    }
    free((void *)entries);
}
