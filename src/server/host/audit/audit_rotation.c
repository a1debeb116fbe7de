#include "server/host/audit/audit_rotation.h"

#include <dirent.h>
#include <errno.h>
#include <libgen.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>
#include <uv.h>

#include "base/log.h"
#include "io/clock.h"

/* What rotation adds to the name, with 0 for each digit of the date, the time and the microseconds. */
#define SUFFIX "-00000000-000000.000000"
#define PATH_SIZE (RF_PATH_MAX + 64)

static void log_failure(const char *path)
{
    static _Atomic uint64_t n_failures;
    int                     error = errno;
    uint64_t                n = ++n_failures;
    if ((n & (n - 1)) == 0) { /* every write tries again, so log only the 1st, 2nd, 4th and so on */
        rf_log(RF_LOG_ERROR, "audit_rotation_failed", "path=\"%s\" why=\"%s\"", path,
               uv_strerror(-error));
    }
}

/* Returns the suffix if rotation has made the name from `base`, and otherwise NULL. */
static const char *find_suffix(const char *name, const char *base)
{
    size_t size = strlen(base);
    bool   fits = strncmp(name, base, size) == 0 && strlen(name + size) == strlen(SUFFIX);
    for (size_t i = 0; fits && i < strlen(SUFFIX); i++) {
        char c = name[size + i];
        fits = SUFFIX[i] == '0' ? c >= '0' && c <= '9' : c == SUFFIX[i];
    }
    return fits ? name + size : NULL;
}

/* @param newest the file that was just rotated. It is kept even if a wrong clock has made it look old. */
static void delete_oldest(const struct rf_audit_config *config, const char *newest)
{
    char            directory[RF_PATH_MAX + 1], path[PATH_SIZE];
    const char     *slash = strrchr(config->file, '/');
    struct dirent **entries = NULL;
    int64_t         n_kept = 1;
    memcpy(directory, config->file, sizeof(directory));
    for (int i = scandir(dirname(directory), &entries, NULL, alphasort); i-- > 0;) {
        const char *suffix =
            find_suffix(entries[i]->d_name, slash == NULL ? config->file : slash + 1);
        snprintf(path, sizeof(path), "%s%.32s", config->file, suffix == NULL ? "" : suffix);
        if (suffix != NULL && strcmp(path, newest) != 0 && ++n_kept > config->keep_files) {
            if (unlink(path) == 0) {
                rf_log(RF_LOG_INFO, "audit_file_deleted", "path=\"%s\"", path);
            } else {
                log_failure(path);
            }
        }
        free(entries[i]);
    }
    free((void *)entries);
}

void rf_audit_rotate_if_due(const struct rf_audit_config *config)
{
    struct stat status;
    if (config->rotate_bytes == 0 || lstat(config->file, &status) != 0 ||
        !S_ISREG(status.st_mode) || status.st_size < config->rotate_bytes) {
        return;
    }
    char      path[PATH_SIZE], date[32];
    uint64_t  us = rf_clock_wall_us();
    struct tm utc;
    strftime(date, sizeof(date), "%Y%m%d-%H%M%S",
             gmtime_r(&(time_t){(time_t)(us / 1000000)}, &utc));
    snprintf(path, sizeof(path), "%s-%s.%06u", config->file, date, (unsigned)(us % 1000000));
    if (rename(config->file, path) != 0) {
        log_failure(config->file);
    } else if (config->keep_files != 0) {
        delete_oldest(config, path);
    }
}
