#include "storage/wal/change_log.h"

#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/assert.h"
#include "base/hash.h"
#include "base/log.h"
#include "base/mem.h"
#include "format/codec.h"
#include "storage/file/whole_file.h"
#include "storage/wal/wal_tail.h"

#define PATH_SIZE 4352u
#define STATE "STATE"
#define STATE_FORMAT 1u
#define RUNS_MAX 256u /* a position from more than this many restarts ago is no longer recognized */
/* Digits of the time that prefixes a link's name, so that the oldest sorts first. */
#define TIME_DIGITS 16

struct link {
    struct rf_segment_id id;
    uint64_t             made_ms, bytes;
};

struct rf_change_log {
    struct rf_change_log_config config;
    char                        dir[PATH_SIZE];
    _Atomic uint64_t            bytes, oldest_ms;
    pthread_mutex_t             lock;  /* protects the fields below, and the directory */
    struct rf_buf               links; /* an array of struct link, oldest first */
    uint64_t                    lost[RF_LOGS_MAX];
    uint64_t                    complete_since_ms;
    /* Random ids of the server's starts, newest first. */
    uint64_t run_ids[RUNS_MAX];
};

static struct link *links_of(const struct rf_change_log *log, size_t *ret_n)
{
    *ret_n = log->links.size / sizeof(struct link);
    return (struct link *)(void *)log->links.data;
}

static void dir_path(const char *data_dir, char ret_path[PATH_SIZE])
{
    snprintf(ret_path, PATH_SIZE, "%.4096s/changes", data_dir);
}

static void link_path(const struct rf_change_log *log, const struct link *link,
                      char ret_path[PATH_SIZE])
{
    char name[RF_WAL_NAME_SIZE];
    rf_wal_segment_name(link->id.log, link->id.number, name);
    snprintf(ret_path, PATH_SIZE, "%.4200s/%0*llu-%s", log->dir, TIME_DIGITS,
             (unsigned long long)link->made_ms, name);
}

static void segment_path(const struct rf_change_log *log, struct rf_segment_id id,
                         char ret_path[PATH_SIZE])
{
    char name[RF_WAL_NAME_SIZE];
    rf_wal_segment_name(id.log, id.number, name);
    snprintf(ret_path, PATH_SIZE, "%.4096s/wal/%s", log->config.data_dir, name);
}

/* ---- The state file ------------------------------------------------------------------------- */

static uint64_t run_of(const struct rf_change_log *log)
{
    return rf_wal_run_of(log->config.first_segment);
}

static void state_path(const char *data_dir, char ret_path[PATH_SIZE])
{
    snprintf(ret_path, PATH_SIZE, "%.4096s/changes/" STATE, data_dir);
}

void rf_change_log_forget_runs(struct rf_fs fs, const char *data_dir)
{
    char dir[PATH_SIZE];
    char path[PATH_SIZE];
    dir_path(data_dir, dir);
    state_path(data_dir, path);
    (void)fs.ops->unlink(fs.context, path).rc;
    (void)fs.ops->sync_dir(fs.context, dir).rc;
}

/* Writes the state file. `rest` has the fields after the run. */
static bool write_state(struct rf_fs fs, const char *data_dir, uint64_t secret, uint64_t run,
                        struct rf_slice rest)
{
    char          dir[PATH_SIZE];
    struct rf_buf bytes = {0};
    dir_path(data_dir, dir);
    rf_put_u8(&bytes, STATE_FORMAT);
    rf_put_u64(&bytes, run);
    rf_buf_append_slice(&bytes, rest);
    rf_put_u64(&bytes, rf_hash64(rf_buf_slice(&bytes), secret));
    bool is_written =
        !bytes.failed && rf_ok(rf_whole_file_write(fs, dir, STATE, rf_buf_slice(&bytes)));
    rf_buf_fini(&bytes);
    return is_written;
}

/* Reads the state file into `bytes`. Returns false if it is missing or corrupt, and otherwise a reader that starts at its run. */
static bool read_state(struct rf_fs fs, const char *data_dir, uint64_t secret, struct rf_buf *bytes,
                       struct rf_reader *ret_reader)
{
    char path[PATH_SIZE];
    state_path(data_dir, path);
    if (!rf_ok(rf_whole_file_read(fs, path, bytes)) || bytes->size <= 8) {
        return false;
    }
    *ret_reader = rf_reader(rf_slice(bytes->data, bytes->size - 8));
    return rf_hash64(ret_reader->rest, secret) == rf_load_le(bytes->data + bytes->size - 8, 8) &&
           rf_get_u8(ret_reader) == STATE_FORMAT;
}

void rf_change_log_begin_run(struct rf_fs fs, const char *data_dir, uint64_t secret, uint64_t run)
{
    struct rf_buf    bytes = {0};
    struct rf_reader reader;
    if (read_state(fs, data_dir, secret, &bytes, &reader) && rf_get_u64(&reader) + 1 == run) {
        /* If this fails, rf_change_log_open still accepts the state of the previous run. */
        (void)write_state(fs, data_dir, secret, run, reader.rest);
    }
    rf_buf_fini(&bytes);
}

/* Saves the state. On failure it deletes the file, so that the next start knows no earlier server process, and no consumer misses a loss that could
 * not be recorded. */
static void save_state(const struct rf_change_log *log)
{
    const struct rf_change_log_config *config = &log->config;
    struct rf_buf                      rest = {0};
    for (uint32_t i = 0; i < RUNS_MAX; i++) {
        rf_put_u64(&rest, log->run_ids[i]);
    }
    for (uint32_t i = 0; i < RF_LOGS_MAX; i++) {
        rf_put_u64(&rest, log->lost[i]);
    }
    rf_put_u64(&rest, log->complete_since_ms);
    if (rest.failed || !write_state(config->fs, config->data_dir, config->secret, run_of(log),
                                    rf_buf_slice(&rest))) {
        rf_change_log_forget_runs(config->fs, config->data_dir);
    }
    rf_buf_fini(&rest);
}

/* Loads the state. Its ids of earlier server processes are used only if it is from this run or the previous one. A process in between, for example of an
 * earlier release, may have deleted segments without recording that. */
static void load_state(struct rf_change_log *log)
{
    const struct rf_change_log_config *config = &log->config;
    struct rf_buf                      bytes = {0};
    struct rf_reader                   reader;
    if (read_state(config->fs, config->data_dir, config->secret, &bytes, &reader)) {
        uint64_t run = rf_get_u64(&reader);
        bool     follows = run == run_of(log) || run + 1 == run_of(log);
        for (uint32_t i = 1; i <= RUNS_MAX; i++) {
            uint64_t id = rf_get_u64(&reader);
            if (follows && i < RUNS_MAX) {
                log->run_ids[i] = id;
            }
        }
        for (uint32_t i = 0; i < RF_LOGS_MAX; i++) {
            uint64_t lost = rf_get_u64(&reader);
            log->lost[i] = lost < config->first_segment ? lost : 0;
        }
        if (follows && reader.rest.size != 0) { /* releases before 0.5.0 do not write this field */
            log->complete_since_ms = rf_get_u64(&reader);
        }
    }
    rf_buf_fini(&bytes);
}

/* Records the loss of a segment. @param ended_ms a time by which the segment was no longer written */
static void note_lost(struct rf_change_log *log, struct rf_segment_id id, uint64_t ended_ms)
{
    if (id.number > log->lost[id.log]) {
        log->lost[id.log] = id.number;
        log->complete_since_ms =
            ended_ms > log->complete_since_ms ? ended_ms : log->complete_since_ms;
        save_state(log);
    }
}

/* ---- Links; the caller holds the lock ------------------------------------------------------- */

static const struct link *find_link(const struct rf_change_log *log, struct rf_segment_id id)
{
    size_t             n = 0;
    const struct link *links = links_of(log, &n);
    while (n != 0 && (links[n - 1].id.log != id.log || links[n - 1].id.number != id.number)) {
        n--;
    }
    return n == 0 ? NULL : &links[n - 1];
}

static void publish_oldest(struct rf_change_log *log)
{
    size_t             n = 0;
    const struct link *links = links_of(log, &n);
    atomic_store(&log->oldest_ms, n == 0 ? 0 : links[0].made_ms);
}

/* Adds a link file in the directory to the list. If that fails, deletes the file and records the segment as lost. */
static struct rf_result adopt(struct rf_change_log *log, struct link link)
{
    struct rf_fs   fs = log->config.fs;
    struct rf_file file;
    char           path[PATH_SIZE];
    link_path(log, &link, path);
    struct rf_result result = fs.ops->open(fs.context, path, RF_OPEN_READ, &file);
    if (rf_ok(result)) {
        result = fs.ops->size(fs.context, file, &link.bytes);
        fs.ops->close(fs.context, file);
    }
    if (rf_ok(result) && rf_buf_reserve(&log->links, sizeof(link)) == NULL) {
        log->links.failed = false;
        result = rf_result(RF_NO_MEMORY);
    }
    if (!rf_ok(result)) {
        note_lost(log, link.id, link.made_ms);
        (void)fs.ops->unlink(fs.context, path).rc;
        return result;
    }
    rf_buf_append(&log->links, &link, sizeof(link));
    atomic_fetch_add(&log->bytes, link.bytes);
    publish_oldest(log);
    return result;
}

/* Deletes the oldest hard link to a WAL segment, or returns false if there is none. The loss is recorded first, so that a reader that misses the segment
 * finds that record. */
static bool drop_oldest(struct rf_change_log *log)
{
    struct rf_fs       fs = log->config.fs;
    char               path[PATH_SIZE];
    size_t             n = 0;
    const struct link *oldest = links_of(log, &n);
    if (n == 0) {
        return false;
    }
    note_lost(log, oldest->id, oldest->made_ms);
    link_path(log, oldest, path);
    /* If this fails, the next start finds the file again. */
    (void)fs.ops->unlink(fs.context, path).rc;
    atomic_fetch_sub(&log->bytes, oldest->bytes);
    rf_buf_consume(&log->links, sizeof(*oldest));
    publish_oldest(log);
    return true;
}

static void fit_limit(struct rf_change_log *log)
{
    while (atomic_load(&log->bytes) > log->config.max_bytes && drop_oldest(log)) {
    }
}

static struct rf_result add_link(struct rf_change_log *log, struct rf_segment_id id)
{
    struct rf_fs       fs = log->config.fs;
    char               from[PATH_SIZE];
    char               to[PATH_SIZE];
    size_t             n = 0;
    const struct link *links = links_of(log, &n);
    struct link        link = {.id = id, .made_ms = log->config.wall_ms()};
    if (n != 0 && link.made_ms <= links[n - 1].made_ms) {
        link.made_ms = links[n - 1].made_ms + 1;
    }
    segment_path(log, id, from);
    link_path(log, &link, to);
    RF_TRY(fs.ops->link(fs.context, from, to));
    RF_TRY(adopt(log, link));
    return fs.ops->sync_dir(fs.context, log->dir);
}

/* ---- For storage ---------------------------------------------------------------------------- */

static void take_file(void *argument, const char *name)
{
    struct link link = {0};
    if (strlen(name) > TIME_DIGITS + 1 &&
        rf_slice_number(rf_slice(name, TIME_DIGITS), &link.made_ms) &&
        rf_wal_segment_parse(name + TIME_DIGITS + 1, &link.id.log, &link.id.number)) {
        (void)adopt(argument, link).rc;
    }
}

struct rf_change_log *rf_change_log_open(const struct rf_change_log_config *config)
{
    struct rf_fs          fs = config->fs;
    struct rf_change_log *log = RF_NEW(struct rf_change_log);
    rf_assert(config->max_bytes != 0);
    if (log == NULL) {
        return NULL;
    }
    log->config = *config;
    log->run_ids[0] = config->run_id;
    log->complete_since_ms = config->wall_ms();
    (void)pthread_mutex_init(&log->lock, NULL);
    dir_path(config->data_dir, log->dir);
    /* If this fails, each later link fails and is logged. */
    (void)fs.ops->mkdir(fs.context, log->dir).rc;
    (void)fs.ops->sync_dir(fs.context, config->data_dir).rc;
    load_state(log);
    if (!rf_ok(fs.ops->list(fs.context, log->dir, take_file, log))) {
        memset(log->run_ids + 1, 0, sizeof(log->run_ids) - sizeof(log->run_ids[0]));
    }
    /* A data directory that was restored from snapshots, or used without the change log, has rows that appear in no change record. */
    if (run_of(log) != 0 && log->run_ids[1] == 0) {
        log->run_ids[1] = RF_CHANGE_LOG_ENDED;
        log->complete_since_ms = config->wall_ms();
    }
    save_state(log);
    fit_limit(log);
    return log;
}

void rf_change_log_close(struct rf_change_log *log)
{
    if (log != NULL) {
        (void)pthread_mutex_destroy(&log->lock);
        rf_buf_fini(&log->links);
        rf_mem_free(log);
    }
}

void rf_change_log_remove(struct rf_fs fs, const char *data_dir)
{
    char dir[PATH_SIZE];
    dir_path(data_dir, dir);
    rf_change_log_forget_runs(fs, data_dir); /* durably, unlike the removal of the rest */
    (void)rf_remove_dir_tree(fs, dir).rc;    /* if this fails, the next start retries */
}

void rf_change_log_keep(struct rf_change_log *log, const char *name, bool is_damaged)
{
    struct rf_segment_id id;
    struct rf_result     linked = rf_result(RF_CORRUPT);
    if (!rf_wal_segment_parse(name, &id.log, &id.number)) {
        return;
    }
    pthread_mutex_lock(&log->lock);
    /* An earlier attempt may already have linked the segment, or recorded its loss. */
    if (!is_damaged) {
        bool is_done = find_link(log, id) != NULL || id.number <= log->lost[id.log];
        linked = is_done ? rf_result(RF_OK) : add_link(log, id);
    }
    if (!rf_ok(linked)) {
        note_lost(log, id, log->config.wall_ms());
        rf_log(RF_LOG_WARN, "change_log_gap",
               "segment=%s why=\"%s\" text=\"it cannot be kept in %s: change feed consumers that "
               "have not read it yet must repeat their full listing\"",
               name, rf_rc_text(linked.rc), log->dir);
    }
    fit_limit(log);
    pthread_mutex_unlock(&log->lock);
}

void rf_change_log_end_history(struct rf_change_log *log)
{
    pthread_mutex_lock(&log->lock);
    uint64_t next_id = rf_hash64(rf_slice(log->run_ids, sizeof(log->run_ids)), 0);
    memset(log->run_ids, 0, sizeof(log->run_ids));
    log->run_ids[0] = next_id | 2;
    log->run_ids[1] = RF_CHANGE_LOG_ENDED;
    log->complete_since_ms = log->config.wall_ms();
    save_state(log);
    pthread_mutex_unlock(&log->lock);
}

bool rf_change_log_shrink(struct rf_change_log *log)
{
    pthread_mutex_lock(&log->lock);
    bool has_dropped = drop_oldest(log);
    pthread_mutex_unlock(&log->lock);
    return has_dropped;
}

struct rf_change_log_stats rf_change_log_stats(const struct rf_change_log *log)
{
    return (struct rf_change_log_stats){atomic_load(&log->bytes), atomic_load(&log->oldest_ms)};
}

/* ---- For readers ---------------------------------------------------------------------------- */

const struct rf_change_log_config *rf_change_log_config(const struct rf_change_log *log)
{
    return &log->config;
}

uint64_t rf_change_log_run_id(struct rf_change_log *log)
{
    pthread_mutex_lock(&log->lock);
    uint64_t run_id = log->run_ids[0];
    pthread_mutex_unlock(&log->lock);
    return run_id;
}

bool rf_change_log_knows_run(struct rf_change_log *log, uint64_t run_id)
{
    uint32_t i = 0;
    pthread_mutex_lock(&log->lock);
    while (i < RUNS_MAX && log->run_ids[i] != run_id) {
        i++;
    }
    pthread_mutex_unlock(&log->lock);
    return run_id != 0 && i < RUNS_MAX;
}

uint64_t rf_change_log_lost(struct rf_change_log *log, uint64_t ret_segments[RF_LOGS_MAX])
{
    pthread_mutex_lock(&log->lock);
    memcpy(ret_segments, log->lost, sizeof(log->lost));
    uint64_t complete_since_ms = log->complete_since_ms;
    pthread_mutex_unlock(&log->lock);
    return complete_since_ms;
}

struct listing {
    const uint64_t *from;
    struct rf_buf  *ids;
};

static void list_id(const struct listing *listing, struct rf_segment_id id)
{
    if (id.number >= listing->from[id.log]) {
        rf_buf_append(listing->ids, &id, sizeof(id));
    }
}

static void list_name(void *argument, const char *name)
{
    struct rf_segment_id id = {0};
    if (rf_wal_segment_parse(name, &id.log, &id.number)) {
        list_id(argument, id);
    }
}

static int compare_ids(const void *one, const void *other)
{
    const struct rf_segment_id *a = one;
    const struct rf_segment_id *b = other;
    return a->log != b->log ? (a->log < b->log ? -1 : 1)
                            : (a->number > b->number) - (a->number < b->number);
}

/* The WAL directory is listed before the links. A segment that is deleted from it meanwhile already has its link, so it may be listed twice, but is
 * never missed. */
struct rf_result rf_change_log_list(struct rf_change_log *log, const uint64_t from[RF_LOGS_MAX],
                                    struct rf_buf *ids)
{
    struct rf_fs   fs = log->config.fs;
    struct listing listing = {from, ids};
    char           dir[PATH_SIZE];
    size_t         n = 0;
    snprintf(dir, sizeof(dir), "%.4096s/wal", log->config.data_dir);
    RF_TRY(fs.ops->list(fs.context, dir, list_name, &listing));
    pthread_mutex_lock(&log->lock);
    const struct link *links = links_of(log, &n);
    for (size_t i = 0; i < n; i++) {
        list_id(&listing, links[i].id);
    }
    pthread_mutex_unlock(&log->lock);
    if (ids->size != 0) {
        qsort(ids->data, ids->size / sizeof(struct rf_segment_id), sizeof(struct rf_segment_id),
              compare_ids);
    }
    return rf_result(ids->failed ? RF_NO_MEMORY : RF_OK);
}

struct rf_result rf_change_log_open_segment(struct rf_change_log *log, struct rf_segment_id id,
                                            struct rf_wal_tail *ret_tail)
{
    const struct rf_change_log_config *config = &log->config;
    char                               path[PATH_SIZE];
    segment_path(log, id, path);
    struct rf_result opened =
        rf_wal_tail_open(config->fs, path, config->secret, id.number, ret_tail);
    if (opened.rc == RF_NOT_FOUND) {
        pthread_mutex_lock(&log->lock);
        const struct link *link = find_link(log, id);
        if (link != NULL) {
            link_path(log, link, path);
            opened = rf_wal_tail_open(config->fs, path, config->secret, id.number, ret_tail);
        }
        pthread_mutex_unlock(&log->lock);
    }
    return opened;
}
