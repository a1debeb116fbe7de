#include "storage/file/space.h"

#include <stdio.h>

#include "base/assert.h"
#include "base/log.h"
#include "store_api/table_traits.h"

#define SANE_BYTES                                                                                 \
    (UINT64_C(1) << 60) /* larger figures of a disk are cut to this: sums must not overflow */
#define STEP_MAX (4u << 20)
#define STEP_MIN 4096u
#define SPARE_MAX                                                                                  \
    (4u << 20) /* bytes of the spare file: a thousandth of the disk within these bounds */
#define SPARE_MIN (256u << 10)
#define TIGHT_BYTES (UINT64_C(1) << 30) /* more than a node writes in a second */
#define SPARE_SHARE 64u /* a disk on which it would take more than this share has none */

/* Besides the reserve, room for the files that the memtables will become must stay free, so that a flush never
 * needs the part of the disk that is kept for merges.
 *
 * A level is left only when an eighth of the reserve is free on top: else a disk at its edge would change its
 * state with every file. */
static enum rf_space_level level_of(enum rf_space_level now, uint64_t free_bytes, uint64_t reserve,
                                    uint64_t unflushed)
{
    const uint64_t bounds[] = {
        [RF_SPACE_LOW] = unflushed + 2 * reserve,
        [RF_SPACE_FULL] = unflushed + reserve,
        [RF_SPACE_CRITICAL] = unflushed + reserve / 4,
    };
    enum rf_space_level level = RF_SPACE_OK;
    for (unsigned i = RF_SPACE_LOW; i <= RF_SPACE_CRITICAL; i++) {
        uint64_t bound = bounds[i] + (now >= i ? reserve / 8 : 0);
        level = free_bytes < bound ? (enum rf_space_level)i : level;
    }
    return level;
}

static void log_level(enum rf_space_level before, enum rf_space_level level, uint64_t free_bytes,
                      uint64_t total, uint64_t needed)
{
    unsigned long long numbers[3] = {free_bytes, total, needed};
    if (level >= RF_SPACE_FULL && before < RF_SPACE_FULL) {
        rf_log(RF_LOG_ERROR, "disk_full",
               "free_bytes=%llu total_bytes=%llu needed_bytes=%llu text=\"the disk's reserve is "
               "reached: this node rejects new values; reads, deletes and compactions continue. "
               "Make room or add space; no restart is needed\"",
               numbers[0], numbers[1], numbers[2]);
    } else if (level == RF_SPACE_LOW && before == RF_SPACE_OK) {
        rf_log(RF_LOG_WARN, "disk_low",
               "free_bytes=%llu total_bytes=%llu needed_bytes=%llu text=\"the disk is nearly full: "
               "below needed_bytes this node rejects new values\"",
               numbers[0], numbers[1], numbers[2]);
    } else if (level < RF_SPACE_FULL && before >= RF_SPACE_FULL) {
        rf_log(RF_LOG_INFO, "disk_not_full",
               "free_bytes=%llu total_bytes=%llu needed_bytes=%llu text=\"there is space again: "
               "new values are accepted\"",
               numbers[0], numbers[1], numbers[2]);
    }
}

void rf_space_measure(struct rf_space *space)
{
    const struct rf_db_config *config = &space->home->config;
    uint64_t                   free_bytes = 0;
    uint64_t                   total = 0;
    if (!rf_ok(config->fs.ops->free_space(config->fs.context, config->dir, &free_bytes, &total))) {
        return; /* not known: a write without space will fail */
    }
    total = total < SANE_BYTES ? total : SANE_BYTES;
    free_bytes = free_bytes < SANE_BYTES ? free_bytes : SANE_BYTES;
    uint64_t reserve = total / 10000 * config->disk_reserve;
    rf_assert(config->disk_reserve <= 10000);
    uint64_t unflushed = atomic_load_explicit(&space->unflushed, memory_order_relaxed);
    uint64_t step = reserve / 16;
    step = step > STEP_MAX ? STEP_MAX : step < STEP_MIN ? STEP_MIN : step;
    atomic_store_explicit(&space->free_bytes, free_bytes, memory_order_relaxed);
    atomic_store_explicit(&space->total_bytes, total, memory_order_relaxed);
    atomic_store_explicit(&space->needed_bytes, unflushed + reserve, memory_order_relaxed);
    atomic_store_explicit(&space->reserve_bytes, reserve, memory_order_relaxed);
    atomic_store_explicit(&space->step_bytes, step, memory_order_relaxed);
    if (reserve == 0) {
        return; /* nothing is kept back */
    }
    uint32_t            before = atomic_load_explicit(&space->level, memory_order_relaxed);
    enum rf_space_level level =
        level_of((enum rf_space_level)before, free_bytes, reserve, unflushed);
    if (level != before && atomic_compare_exchange_strong(&space->level, &before, level)) {
        log_level((enum rf_space_level)before, level, free_bytes, total, unflushed + reserve);
    }
}

bool rf_space_is_critical(struct rf_space *space)
{
    rf_space_measure(space);
    return atomic_load(&space->level) == RF_SPACE_CRITICAL;
}

/* ---- Reservations ------------------------------------------------------------------------- */

/* Bytes that merges leave free, so that deletes can be logged and flushed. Once those writes fail anyway, merges may take everything,
 * because they may free space. */
static uint64_t kept_from_merges(const struct rf_space *space)
{
    return atomic_load(&space->n_without) != 0 || atomic_load(&space->reserve_bytes) == 0
               ? 0
               : atomic_load(&space->unflushed) + atomic_load(&space->step_bytes);
}

struct rf_result rf_space_reserve(struct rf_space *space, uint64_t bytes)
{
    const struct rf_db_config *config = &space->home->config;
    uint64_t                   needed = atomic_fetch_add(&space->reserved, bytes) + bytes;
    uint64_t                   free_bytes = 0;
    uint64_t                   total = 0;
    if (!rf_ok(config->fs.ops->free_space(config->fs.context, config->dir, &free_bytes, &total)) ||
        total == 0) {
        /* Not known: ramfs and some FUSE file systems report a size of 0. A write without space will fail. */
        return rf_result(RF_OK);
    }
    return rf_result(free_bytes < needed + kept_from_merges(space) ? RF_DISK_RESERVE : RF_OK);
}

bool rf_space_is_overcommitted(const struct rf_space *space)
{
    return atomic_load(&space->free_bytes) <
           atomic_load(&space->reserved) + kept_from_merges(space);
}

void rf_space_release(struct rf_space *space, uint64_t bytes)
{
    uint64_t before = atomic_fetch_sub(&space->reserved, bytes);
    rf_assert(before >= bytes);
}

uint64_t rf_space_for_merges(const struct rf_space *space)
{
    uint64_t free_bytes = atomic_load_explicit(&space->free_bytes, memory_order_relaxed);
    uint64_t reserved =
        atomic_load_explicit(&space->reserved, memory_order_relaxed) + kept_from_merges(space);
    if (atomic_load_explicit(&space->total_bytes, memory_order_relaxed) == 0) {
        return UINT64_MAX; /* not known: a write without space will fail */
    }
    return free_bytes > reserved ? free_bytes - reserved : 0;
}

/* ---- The spare file ----------------------------------------------------------------------- */

static void spare_path(const struct rf_space *space, char ret_path[RF_PATH_SIZE + 8])
{
    snprintf(ret_path, RF_PATH_SIZE + 8, "%s/spare", space->home->config.dir);
}

void rf_space_keep_spare(struct rf_space *space)
{
    char           path[RF_PATH_SIZE + 8];
    struct rf_file file;
    struct rf_fs   fs = space->home->config.fs;
    uint64_t       total = atomic_load_explicit(&space->total_bytes, memory_order_relaxed);
    uint64_t       size = total / 1000;
    size = size > SPARE_MAX ? SPARE_MAX : size < SPARE_MIN ? SPARE_MIN : size;
    if (space->home->config.disk_reserve == 0 || total / SPARE_SHARE < size ||
        atomic_load(&space->has_spare) || !rf_space_is_ample(space)) {
        return;
    }
    spare_path(space, path);
    struct rf_result made = fs.ops->open(fs.context, path, RF_OPEN_WRITE, &file);
    if (made.rc == RF_NOT_FOUND) {
        made = fs.ops->open(fs.context, path, RF_OPEN_WRITE | RF_OPEN_CREATE, &file);
    }
    if (rf_ok(made)) {
        made = fs.ops->allocate(fs.context, file, size);
        fs.ops->close(fs.context, file);
    }
    atomic_store(&space->has_spare, rf_ok(made)); /* after a failure the next call tries again */
}

void rf_space_free_spare(struct rf_space *space)
{
    char         path[RF_PATH_SIZE + 8];
    struct rf_fs fs = space->home->config.fs;
    spare_path(space, path);
    if (rf_ok(fs.ops->unlink(fs.context, path))) {
        rf_log(
            RF_LOG_WARN, "spare_freed",
            "path=\"%s\" text=\"the disk is completely full: the reserve file is deleted, so that "
            "deletes can be logged. Make room\"",
            path);
    }
    atomic_store(&space->has_spare, false);
}

/* ---- Stores ------------------------------------------------------------------------------- */

void rf_space_set_unflushed(struct rf_space_user *user, uint64_t bytes)
{
    if (bytes !=
        user->unflushed) { /* the difference may be negative: it wraps, and so does the sum */
        atomic_fetch_add_explicit(&user->space->unflushed, bytes - user->unflushed,
                                  memory_order_relaxed);
        user->unflushed = bytes;
        rf_assert(user->shard < user->space->home->config.n_shards);
    }
}

bool rf_space_is_due(struct rf_space_user *user, uint64_t log_bytes)
{
    const struct rf_space *space = user->space;
    uint64_t               step = atomic_load_explicit(&space->step_bytes, memory_order_relaxed);
    rf_assert(log_bytes >= user->measured_at);
    bool due = space->home->config.disk_reserve != 0 &&
               (log_bytes - user->measured_at >= step || user->measured_at == 0);
    user->measured_at = due ? log_bytes : user->measured_at;
    return due;
}

uint64_t rf_space_ahead_max(const struct rf_space *space)
{
    return atomic_load_explicit(&space->reserve_bytes, memory_order_relaxed) == 0
               ? UINT64_MAX
               : atomic_load_explicit(&space->step_bytes, memory_order_relaxed) / STEP_MIN *
                     STEP_MIN;
}

void rf_space_found_none(struct rf_space_user *user, enum rf_space_writer writer, bool none)
{
    unsigned before = user->lacking;
    user->lacking = none ? before | writer : before & ~(unsigned)writer;
    if ((before != 0) == (user->lacking != 0)) {
        return;
    }
    if (none) {
        rf_log(
            RF_LOG_ERROR, "no_space",
            "shard=%u text=\"the disk is full: the write is tried again until there is space; new "
            "values are rejected\"",
            user->shard);
        atomic_fetch_add(&user->space->n_without, 1);
    } else {
        rf_log(RF_LOG_INFO, "space_again", "shard=%u text=\"the disk accepts writes again\"",
               user->shard);
        uint32_t n = atomic_fetch_sub(&user->space->n_without, 1);
        rf_assert(n != 0);
    }
}

void rf_space_set_read_only(struct rf_space_user *user)
{
    uint32_t before = atomic_fetch_add(&user->space->n_read_only, 1);
    rf_assert(before < user->space->home->config.n_shards);
}

/* ---- Answers ------------------------------------------------------------------------------ */

bool rf_space_is_full(const struct rf_space *space)
{
    return atomic_load_explicit(&space->level, memory_order_relaxed) >= RF_SPACE_FULL ||
           atomic_load_explicit(&space->n_without, memory_order_relaxed) != 0;
}

bool rf_space_is_ample(const struct rf_space *space)
{
    return atomic_load_explicit(&space->level, memory_order_relaxed) == RF_SPACE_OK &&
           !rf_space_is_full(space);
}

bool rf_space_is_tight(const struct rf_space *space)
{
    return atomic_load(&space->free_bytes) <
           atomic_load(&space->needed_bytes) + atomic_load(&space->reserve_bytes) + TIGHT_BYTES;
}

/* Would the last quarter of the reserve be touched, if this store wrote so many bytes and the others their memtables? The
 * level cannot tell, because more than the whole reserve may arrive between two measurements. */
static bool would_be_critical(const struct rf_space_user *user, uint64_t bytes)
{
    const struct rf_space *space = user->space;
    uint64_t reserve = atomic_load_explicit(&space->reserve_bytes, memory_order_relaxed);
    uint64_t free_bytes = atomic_load_explicit(&space->free_bytes, memory_order_relaxed);
    uint64_t others =
        atomic_load_explicit(&space->unflushed, memory_order_relaxed) - user->unflushed;
    return reserve != 0 && free_bytes < others + bytes + reserve / 4;
}

/* The reserve is there for deletes, for what was acknowledged before (repairs, delivered hints) and for the
 * node's own tables. The last quarter is for what brings space back, and for what a node cannot do without. */
bool rf_space_refuses(const struct rf_space_user *user, uint64_t unwritten, uint64_t table,
                      const struct rf_row *row, enum rf_apply_mode mode)
{
    const struct rf_space *space = user->space;
    /* A row is written twice: to the log, and by a flush. */
    bool critical = would_be_critical(user, unwritten + 2 * rf_row_size(row));
    if ((row->flags & RF_ROW_TOMBSTONE) != 0 || (!critical && !rf_space_is_full(space))) {
        return false;
    }
    enum rf_reserve_use use = rf_table_traits(table)->reserve;
    critical = critical ||
               atomic_load_explicit(&space->level, memory_order_relaxed) == RF_SPACE_CRITICAL ||
               atomic_load_explicit(&space->n_without, memory_order_relaxed) != 0;
    bool repair = use == RF_RESERVE_REPAIRS && mode == RF_APPLY_REPAIR;
    return use != RF_RESERVE_ALL && (critical || (use != RF_RESERVE_MOST && !repair));
}
