#include "storage/engine/instance.h"

#include <stdio.h>
#include <stdlib.h>

#include "base/assert.h"
#include "base/log.h"
#include "base/mem.h"
#include "format/codec.h"
#include "storage/file/whole_file.h"

#define RETRY_MS 1000u
#define RETRY_MAX_MS 60000u
#define SCAN_BYTES (64u * 1024) /* a scan ends with the entry that passes this */
#define DEPTH_MAX 32u           /* of the directories that an engine makes */

/* ---- Life --------------------------------------------------------------------------------- */

struct rf_instance *rf_instance_new(const struct rf_home *home, uint32_t partition,
                                    const struct rf_edit *edit, struct rf_engine *engine)
{
    size_t              room = strlen(home->config.dir) + 48;
    struct rf_instance *self = rf_mem_alloc(sizeof(*self) + 2 * room);
    if (self == NULL) {
        return NULL;
    }
    self->home = home;
    self->number = edit->file;
    self->table = edit->table;
    self->partition = partition;
    self->max_key = edit->level;
    self->dir = (char *)(self + 1);
    self->data_dir = self->dir + room;
    snprintf(self->dir, room, "%s/p%03u/%016llx.engine", home->config.dir, partition,
             (unsigned long long)self->number);
    snprintf(self->data_dir, room, "%s/p%03u/%016llx.engine/data", home->config.dir, partition,
             (unsigned long long)self->number);
    self->engine = rf_engine_take(engine);
    self->refs = 1;
    self->meta.state.batch = edit->size;
    self->meta.state.bound = edit->max_hlc;
    return self;
}

struct rf_instance *rf_instance_take(struct rf_instance *instance)
{
    instance->refs++;
    return instance;
}

void rf_instance_drop(struct rf_instance *instance)
{
    if (instance == NULL || --instance->refs != 0) {
        return;
    }
    rf_assert(instance->calls == 0 && instance->reads == 0);
    if (instance->has_handle) {
        rf_engine_close(instance->engine, instance->handle);
    }
    rf_engine_drop(instance->engine);
    rf_mem_free(instance);
}

struct rf_edit rf_instance_edit(const struct rf_instance *instance)
{
    return (struct rf_edit){.kind = RF_EDIT_INSTANCE,
                            .file = instance->number,
                            .table = instance->table,
                            .level = instance->max_key,
                            .size = instance->meta.state.batch,
                            .max_hlc = instance->meta.state.bound};
}

bool rf_instance_is_volatile(const struct rf_instance *instance)
{
    return rf_engine_is_volatile(instance->engine);
}

void rf_instance_back_off(struct rf_instance *instance, uint64_t now_ms)
{
    if (now_ms > instance->retry_at_ms + RETRY_MAX_MS) {
        instance->failures = 0;
    }
    uint64_t wait_ms = (uint64_t)RETRY_MS << (instance->failures < 8 ? instance->failures : 8);
    instance->retry_at_ms = now_ms + (wait_ms < RETRY_MAX_MS ? wait_ms : RETRY_MAX_MS);
    instance->failures++;
}

static void log_error(const struct rf_instance *instance, const struct rf_engine_error *error)
{
    const struct rf_engine *engine = instance->engine;
    if (error->rc == RF_CORRUPT) {
        rf_log(rf_instance_is_volatile(instance) ? RF_LOG_WARN : RF_LOG_ERROR, "engine_lost_rows",
               "table=%s plugin=%s partition=%u why=\"%s\" text=\"this replica does not answer for "
               "the partition's keys until it has copied them from the others\"",
               engine->table, engine->plugin, instance->partition, error->text);
    } else if (error->rc == RF_DISK_RESERVE) {
        rf_log(RF_LOG_ERROR, "engine_full",
               "table=%s plugin=%s partition=%u why=\"%s\" text=\"new values are refused, and "
               "acknowledged ones wait in table files\"",
               engine->table, engine->plugin, instance->partition, error->text);
    } else {
        rf_log(RF_LOG_ERROR, "engine_closed",
               "table=%s plugin=%s partition=%u why=\"%s\" text=\"the other replicas serve its "
               "rows, and new ones wait in table files\"",
               engine->table, engine->plugin, instance->partition, error->text);
    }
}

void rf_instance_note(struct rf_instance *instance, const struct rf_engine_error *error,
                      uint64_t now_ms)
{
    rf_assert(error->rc != RF_OK);
    if (instance->status == RF_INSTANCE_DAMAGED) {
        return;
    }
    if (error->rc != instance->error.rc || strcmp(error->text, instance->error.text) != 0) {
        log_error(instance, error);
    }
    instance->error = *error;
    if (error->rc == RF_CORRUPT) {
        instance->status = RF_INSTANCE_DAMAGED;
        instance->retry_at_ms = 0;
        return;
    }
    if (error->rc != RF_DISK_RESERVE || instance->status != RF_INSTANCE_OPEN) {
        instance->status = RF_INSTANCE_CLOSED;
    }
    if (now_ms >= instance->retry_at_ms) { /* reads that fail together count once */
        rf_instance_back_off(instance, now_ms);
    }
}

void rf_instance_read_begin(struct rf_instance *instance, struct rf_instance_read *ret_read)
{
    instance->reads++;
    *ret_read = (struct rf_instance_read){rf_instance_take(instance), instance->drops};
}

void rf_instance_read_end(struct rf_instance_read *read)
{
    struct rf_instance *instance = read->instance;
    if (instance != NULL) {
        instance->reads--;
        instance->stale_reads -= read->drops != instance->drops;
        rf_instance_drop(instance);
        read->instance = NULL;
    }
}

void rf_instance_note_drop(struct rf_instance *instance)
{
    if (instance != NULL) {
        instance->drops++;
        instance->stale_reads = instance->reads;
    }
}

/* ---- The directory ------------------------------------------------------------------------ */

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
    bool same = rf_ok(rf_whole_file_read(fs, path, &present)) &&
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

struct removal {
    struct rf_fs fs;
    const char  *dir;
    uint32_t     depth;
};

static struct rf_result remove_tree(struct removal *removal);

/* NOLINTNEXTLINE(misc-no-recursion): DEPTH_MAX bounds it */
static void remove_name(void *argument, const char *name)
{
    const struct removal *parent = argument;
    char                 *path = rf_mem_alloc(strlen(parent->dir) + strlen(name) + 2);
    if (path == NULL) {
        return; /* the directory is not empty then, and stays */
    }
    snprintf(path, strlen(parent->dir) + strlen(name) + 2, "%s/%s", parent->dir, name);
    /* Only a directory is left after this, so a symbolic link is never followed. */
    if (!rf_ok(parent->fs.ops->unlink(parent->fs.context, path)) && parent->depth < DEPTH_MAX) {
        (void)remove_tree(&(struct removal){parent->fs, path, parent->depth + 1}).rc;
    }
    rf_mem_free(path);
}

/* NOLINTNEXTLINE(misc-no-recursion) */
static struct rf_result remove_tree(struct removal *removal)
{
    struct rf_fs fs = removal->fs;
    RF_TRY(fs.ops->list(fs.context, removal->dir, remove_name, removal));
    return fs.ops->rmdir(fs.context, removal->dir);
}

struct rf_result rf_instance_remove_dir(const struct rf_instance *instance)
{
    struct rf_result removed =
        remove_tree(&(struct removal){instance->home->config.fs, instance->dir, 0});
    return removed.rc == RF_NOT_FOUND ? rf_result(RF_OK) : removed;
}

/* ---- Reads -------------------------------------------------------------------------------- */

uint8_t *rf_entries_add(struct rf_buf *entries, struct rf_slice key, size_t value_size)
{
    uint8_t *to = rf_buf_reserve(entries, 8 + key.size + value_size);
    if (to == NULL) {
        return NULL;
    }
    rf_store_le(to, key.size, 4);
    rf_store_le(to + 4, value_size, 4);
    memcpy(to + 8, key.data, key.size);
    entries->size += 8 + key.size + value_size;
    return to + 8 + key.size;
}

bool rf_entries_next(struct rf_slice *entries, struct rf_slice *ret_key, struct rf_slice *ret_value)
{
    if (entries->size == 0) {
        return false;
    }
    *ret_key = rf_slice(entries->data + 8, rf_load_le(entries->data, 4));
    *ret_value = rf_slice(ret_key->data + ret_key->size, rf_load_le(entries->data + 4, 4));
    size_t size = 8 + ret_key->size + ret_value->size;
    *entries = rf_slice(entries->data + size, entries->size - size);
    return true;
}

struct collector {
    struct rf_sink               sink; /* first */
    const struct rf_entry_range *range;
    struct rf_buf               *entries;
    uint32_t                     n;
    size_t                       last_at, last_size; /* of the last key in the buffer */
    bool                         declined;
    const char                  *fault;
};

/* What is wrong with the entry that comes next; NULL: nothing. */
static const char *find_fault(const struct collector *self, struct rf_slice key,
                              uint64_t value_size)
{
    if (key.size == 0 || key.size > RF_ENTRY_KEY_MAX || value_size == 0 ||
        value_size > RF_ENTRY_MAX) {
        return "an entry has an impossible size";
    }
    if (rf_slice_cmp(key, self->range->first) < 0 || rf_slice_cmp(key, self->range->last) > 0) {
        return "a read gave an entry that was not asked for";
    }
    if (self->n == 0) {
        return NULL;
    }
    int order = rf_slice_cmp(key, rf_slice(self->entries->data + self->last_at, self->last_size));
    if (self->range->reverse ? order >= 0 : order <= 0) {
        return "a read gave entries out of order";
    }
    return NULL;
}

static int32_t collect(struct rf_sink *sink, struct rf_bytes key, struct rf_bytes value)
{
    struct collector *self = (struct collector *)sink;
    if (self->declined) {
        return 0;
    }
    self->fault = find_fault(self, rf_slice(key.data, key.size), value.size);
    self->last_at = self->entries->size + 8;
    self->last_size = key.size;
    size_t   size = self->range->keys_only ? 0 : value.size;
    uint8_t *to = self->fault != NULL
                      ? NULL
                      : rf_entries_add(self->entries, rf_slice(key.data, key.size), size);
    if (to != NULL && size != 0) {
        memcpy(to, value.data, size);
    }
    self->declined =
        to == NULL || ++self->n == self->range->max_entries || self->entries->size >= SCAN_BYTES;
    return !self->declined;
}

static struct collector new_collector(const struct rf_entry_range *range, struct rf_buf *entries)
{
    rf_buf_clear(entries);
    return (struct collector){.sink = {collect}, .range = range, .entries = entries};
}

static struct rf_result judge(const struct collector *collector, struct rf_result called,
                              struct rf_engine_error *error)
{
    if (collector->fault != NULL) {
        return rf_engine_error_set(error, RF_CORRUPT, "%s", collector->fault);
    }
    return rf_ok(called) && collector->entries->failed ? rf_result(RF_NO_MEMORY) : called;
}

struct rf_result rf_instance_scan(const struct rf_instance    *instance,
                                  const struct rf_entry_range *range, struct rf_buf *entries,
                                  bool *ret_more, struct rf_engine_error *error)
{
    struct collector collector = new_collector(range, entries);
    rf_assert(range->first.size <= instance->max_key && range->last.size <= instance->max_key);
    struct rf_result called = rf_engine_scan(instance->engine, instance->handle, range->first,
                                             range->last, range->reverse, &collector.sink, error);
    *ret_more = collector.declined;
    return judge(&collector, called, error);
}

/* @param ret_value borrows the buffer; empty: there is no entry */
static struct rf_result get_value(const struct rf_instance *instance, struct rf_slice key,
                                  bool at_once, struct rf_buf *buf, struct rf_slice *ret_value,
                                  struct rf_engine_error *error)
{
    const struct rf_entry_range range = {.first = key, .last = key, .max_entries = 1};
    struct collector            collector = new_collector(&range, buf);
    rf_assert(key.size <= instance->max_key);
    RF_TRY(judge(
        &collector,
        rf_engine_get(instance->engine, instance->handle, key, at_once, &collector.sink, error),
        error));
    struct rf_slice found = rf_buf_slice(buf);
    *ret_value = rf_slice(NULL, 0);
    (void)rf_entries_next(&found, &key, ret_value);
    return rf_result(RF_OK);
}

struct rf_result rf_instance_decode(const struct rf_instance *instance, struct rf_slice key,
                                    struct rf_slice value, struct rf_row_entry *ret_entry,
                                    struct rf_engine_error *error)
{
    if (!rf_ok(rf_entry_decode(instance->table, key, value, ret_entry)) ||
        rf_partition_of(instance->home, ret_entry->token) != instance->partition) {
        return rf_engine_error_set(error, RF_CORRUPT, "an entry failed its check");
    }
    return rf_result(RF_OK);
}

struct rf_result rf_instance_get(const struct rf_instance *instance, struct rf_slice key,
                                 bool at_once, struct rf_buf *buf, struct rf_row_entry *ret_entry,
                                 struct rf_engine_error *error)
{
    struct rf_slice value;
    RF_TRY(get_value(instance, key, at_once, buf, &value, error));
    *ret_entry = (struct rf_row_entry){0};
    return value.size == 0 ? rf_result(RF_OK)
                           : rf_instance_decode(instance, key, value, ret_entry, error);
}

/* ---- Opening ------------------------------------------------------------------------------ */

/* Replaces `known` by the state that the engine has, if that is this instance's, and not older. */
static struct rf_result take_state(const struct rf_instance *instance, struct rf_slice value,
                                   struct rf_engine_state *known, struct rf_engine_error *error)
{
    struct rf_engine_state state = {.node = instance->home->identity.node,
                                    .table = instance->table,
                                    .instance = instance->number,
                                    .stats = RF_ROW_STATS_EMPTY};
    /* A manifest that was cut short has no bound. If the lost part named a first batch, a durable engine would have that. */
    bool is_new = known->bound == 0 || (known->bound == UINT64_MAX && known->batch == 0 &&
                                        !rf_instance_is_volatile(instance));
    if (value.size == 0 && !is_new) {
        return rf_engine_error_set(error, RF_CORRUPT, "%s",
                                   rf_instance_is_volatile(instance)
                                       ? "the engine is volatile, and begins empty"
                                       : "the engine is empty, but had rows");
    }
    struct rf_result decoded =
        value.size == 0 ? rf_result(RF_OK) : rf_engine_state_decode(value, &state);
    if (decoded.rc == RF_WRONG_VERSION) {
        return rf_engine_error_set(error, RF_IO_ERROR, "a later release has written its entries");
    }
    if (!rf_ok(decoded)) {
        return rf_engine_error_set(error, RF_CORRUPT, "its state failed its check");
    }
    if (state.node != instance->home->identity.node || state.table != instance->table ||
        state.instance != instance->number) {
        return rf_engine_error_set(error, RF_CORRUPT, "its directory is that of another instance");
    }
    if (state.batch < known->batch) {
        return rf_engine_error_set(
            error, RF_CORRUPT, "the engine has gone back from batch %llu to %llu",
            (unsigned long long)known->batch, (unsigned long long)state.batch);
    }
    *known = state;
    return rf_result(RF_OK);
}

struct rf_result rf_instance_open(struct rf_instance *instance, struct rf_instance_meta *meta,
                                  bool *ret_opened, struct rf_engine_error *error)
{
    struct rf_engine *engine = instance->engine;
    struct rf_buf     buf = {0};
    struct rf_slice   value = {0};
    *ret_opened = false;
    if (rf_engine_ops(engine)->max_key < instance->max_key) {
        return rf_engine_error_set(
            error, RF_IO_ERROR,
            "this version of the plugin takes keys of %u bytes, and the one that "
            "wrote the entries took %u",
            rf_engine_ops(engine)->max_key, instance->max_key);
    }
    struct rf_result result = rf_instance_prepare(instance);
    /* On a full disk the engine is still opened, so that its rows can be read and deleted. */
    if (!rf_ok(result) && result.rc != RF_DISK_RESERVE) {
        return rf_engine_error_set(error, RF_IO_ERROR, "its directory: %s", rf_rc_text(result.rc));
    }
    RF_TRY(rf_engine_open(engine, instance->data_dir, instance->home->identity.n_partitions,
                          &instance->handle, error));
    *ret_opened = true;
    result = get_value(instance, rf_engine_state_key(), false, &buf, &value, error);
    if (rf_ok(result)) {
        result = take_state(instance, value, &meta->state, error);
    }
    rf_buf_fini(&buf);
    meta->pass.began_ms = 0; /* a batch that has failed may have arrived */
    if (rf_ok(result)) {
        meta->usage = rf_engine_stats(engine, instance->handle);
    }
    return result;
}
