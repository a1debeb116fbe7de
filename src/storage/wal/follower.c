#include "storage/wal/follower.h"

#include <stdio.h>

#include "base/assert.h"
#include "base/log.h"

#define PATH_SIZE 4352u

struct counting {
    struct rf_fs fs;
    const char  *dir;
    uint64_t     bytes;
};

static void count_file(void *argument, const char *name)
{
    struct counting *counting = argument;
    struct rf_fs     fs = counting->fs;
    struct rf_file   file;
    uint64_t         size = 0;
    char             path[PATH_SIZE];
    rf_assert(name[0] != 0 && counting->dir[0] != 0);
    snprintf(path, sizeof(path), "%.4000s/%.255s", counting->dir, name);
    if (rf_ok(fs.ops->open(fs.context, path, RF_OPEN_READ, &file))) {
        counting->bytes += rf_ok(fs.ops->size(fs.context, file, &size)) ? size : 0;
        fs.ops->close(fs.context, file);
    }
}

static struct rf_result link_segment(const struct rf_log_follower *follower, struct rf_fs fs,
                                     const char *segment, const char *name)
{
    char            path[PATH_SIZE];
    struct counting counting = {.fs = fs, .dir = follower->dir};
    rf_assert(follower->max_bytes != 0);
    RF_TRY(fs.ops->list(fs.context, follower->dir, count_file, &counting));
    if (counting.bytes >= follower->max_bytes) {
        return rf_result(RF_LIMIT);
    }
    snprintf(path, sizeof(path), "%.4000s/%.255s", follower->dir, name);
    struct rf_result linked = fs.ops->link(fs.context, segment, path);
    if (!rf_ok(linked) && linked.rc != RF_CONFLICT) { /* conflict: an earlier try got so far */
        return linked;
    }
    return fs.ops->sync_dir(fs.context, follower->dir);
}

static void keep_segment(struct rf_log_follower *follower, struct rf_fs fs, const char *segment,
                         const char *name, bool has_space)
{
    struct rf_result kept =
        has_space ? link_segment(follower, fs, segment, name) : rf_result(RF_DISK_RESERVE);
    if (rf_ok(kept) || kept.rc == RF_NOT_FOUND) { /* not found: it was deleted by an earlier try */
        return;
    }
    uint64_t lost = atomic_fetch_add(&follower->lost, 1) + 1;
    if ((lost & (lost - 1)) == 0) { /* the 1st, 2nd, 4th, 8th … */
        rf_log(
            RF_LOG_ERROR, "changes_lost",
            "follower=%s segment=%s lost=%llu why=\"%s\" text=\"it is behind by more than its "
            "backlog allows, or its directory cannot be written: the changes in this part of the "
            "log are lost to it\"",
            follower->name, name, (unsigned long long)lost,
            kept.rc == RF_LIMIT ? "the backlog is full" : rf_rc_text(kept.rc));
    }
}

void rf_log_follower_keep(struct rf_log_follower *follower, struct rf_fs fs, const char *segment,
                          const char *name, bool has_space)
{
    rf_assert(!rf_wal_is_spare(name)); /* its bytes would change */
    atomic_fetch_add(&follower->n_calls, 1);
    if (!atomic_load(&follower->gone)) {
        keep_segment(follower, fs, segment, name, has_space);
    }
    atomic_fetch_sub(&follower->n_calls, 1);
}
