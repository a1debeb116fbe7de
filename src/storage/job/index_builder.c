#include "storage/job/index_builder.h"

#include <stdlib.h>

#include "base/arena.h"
#include "base/assert.h"
#include "base/mem.h"
#include "storage/part/merge_rows.h"

#define SORT_BYTES (8u << 20) /* of entries that the builders of a job keep in memory */
#define SORT_BYTES_MIN (2u << 20)
#define BATCH_BYTES (32u * 1024) /* of rows for one call of the plugin */
#define FAN_IN 16u               /* so many runs of one level are merged into one of the next */
#define RUNS_MAX (8 * FAN_IN)

/* An entry that waits to be sorted. */
struct entry {
    uint64_t token, hlc, expiry_ms;
    uint16_t size;
    uint8_t  position[];
};

/* A temporary file of sorted entries. */
struct run {
    struct rf_sst *sst; /* NULL: it could not be written or opened */
    uint32_t       number, level;
};

struct rf_index_builder {
    struct rf_index_task task;
    struct rf_index_name name;
    struct rf_derivation derivation;
    struct rf_result     result;
    /* Copies of rows that wait for the plugin. */
    struct rf_index_row rows[RF_ENTRY_ROWS_MAX];
    uint32_t            n_rows;
    size_t              row_bytes;
    uint8_t             row_memory[BATCH_BYTES];

    struct rf_arena arena;
    struct rf_buf   entries; /* pointers to struct entry */
    size_t          sort_bytes;
    struct run      runs[RUNS_MAX];
    uint32_t        n_runs, last_run;
};

/* ---- Files ---------------------------------------------------------------------------------- */

static struct rf_result begin_file(const struct rf_index_builder *builder, uint32_t run,
                                   uint64_t number, struct rf_index_writer *writer)
{
    const struct rf_index_task *task = &builder->task;
    char                        path[RF_MANIFEST_PATH];
    /* The last of the disk is for the log and for flushes. */
    RF_TRY(rf_result(rf_space_is_critical(task->space) ? RF_DISK_RESERVE : RF_OK));
    rf_index_file_path(task->manifest, builder->name, run, path);
    return rf_index_writer_init(writer, task->home->config.fs, path,
                                (struct rf_sst_options){.file = number,
                                                        .table = task->table,
                                                        .partition = task->manifest->partition,
                                                        .grouped = task->index->by_group,
                                                        .is_temporary = run != 0});
}

static void remove_file(const struct rf_index_builder *builder, uint32_t run)
{
    char         path[RF_MANIFEST_PATH];
    struct rf_fs fs = builder->task.home->config.fs;
    rf_index_file_path(builder->task.manifest, builder->name, run, path);
    (void)fs.ops->unlink(fs.context, path).rc; /* after a failure the next start deletes it */
}

/* Deletes the runs from this one on. */
static void remove_runs(struct rf_index_builder *builder, uint32_t first)
{
    while (builder->n_runs > first) {
        const struct run *run = &builder->runs[--builder->n_runs];
        rf_sst_close(run->sst);
        remove_file(builder, run->number);
    }
}

/* ---- Sorting -------------------------------------------------------------------------------- */

static int compare_entries(const void *left, const void *right)
{
    const struct entry *a = *(const struct entry *const *)left;
    const struct entry *b = *(const struct entry *const *)right;
    return a->token != b->token
               ? (a->token < b->token ? -1 : 1)
               : rf_slice_cmp(rf_slice(a->position, a->size), rf_slice(b->position, b->size));
}

/* Sorts and writes the entries in memory, and frees them. */
static struct rf_result write_memory(struct rf_index_builder *builder,
                                     struct rf_index_writer  *writer)
{
    const struct entry **entries = (const struct entry **)(void *)builder->entries.data;
    size_t               n = builder->entries.size / sizeof(const struct entry *);
    if (n != 0) {
        qsort((void *)entries, n, sizeof(const struct entry *), compare_entries);
    }
    for (size_t i = 0; i < n; i++) {
        const struct entry *entry = entries[i];
        RF_TRY(rf_index_writer_add(
            writer, &(struct rf_index_entry){entry->token, rf_slice(entry->position, entry->size),
                                             entry->hlc, entry->expiry_ms}));
    }
    rf_buf_clear(&builder->entries);
    rf_arena_fini(&builder->arena);
    rf_arena_init(&builder->arena, BATCH_BYTES);
    return rf_result(RF_OK);
}

/* Merges and writes the runs from this one on, and deletes them. */
static struct rf_result write_runs(struct rf_index_builder *builder, uint32_t first,
                                   struct rf_index_writer *writer)
{
    struct rf_merge_rows merge;
    struct rf_result     result = rf_merge_rows_init(&merge, builder->n_runs - first);
    for (uint32_t i = first; rf_ok(result) && i < builder->n_runs; i++) {
        rf_merge_rows_add_whole_sst(&merge, builder->runs[i].sst);
    }
    result = rf_ok(result) ? rf_merge_rows_start(&merge) : result;
    while (rf_ok(result) && !merge.end) {
        struct rf_index_entry entry = rf_index_entry_of_row(merge.token, merge.row);
        result = rf_index_writer_add(writer, &entry);
        result = rf_ok(result) ? rf_merge_rows_next(&merge) : result;
    }
    rf_merge_rows_fini(&merge);
    remove_runs(builder, first);
    return result;
}

/* Writes a new run: of the entries in memory if `level` is 0, otherwise of the last FAN_IN runs. */
static struct rf_result add_run(struct rf_index_builder *builder, uint32_t level)
{
    const struct rf_home  *home = builder->task.home;
    struct rf_index_writer writer = {0};
    struct run             run = {.number = ++builder->last_run, .level = level};
    char                   path[RF_MANIFEST_PATH];
    struct rf_result       result = begin_file(builder, run.number, run.number, &writer);
    if (rf_ok(result)) {
        result = level == 0 ? write_memory(builder, &writer)
                            : write_runs(builder, builder->n_runs - FAN_IN, &writer);
    }
    result = rf_ok(result) ? rf_index_writer_finish(&writer) : result;
    rf_index_writer_fini(&writer);
    rf_index_file_path(builder->task.manifest, builder->name, run.number, path);
    result = rf_ok(result) ? rf_sst_open(home->config.fs, path, run.number, &run.sst) : result;
    if (rf_ok(result)) {
        rf_sst_allow_long_keys(run.sst);
        rf_sst_share_descriptor(run.sst, home->open_files);
    }
    rf_assert(builder->n_runs < RUNS_MAX); /* 16^8 runs have more entries than a disk */
    builder->runs[builder->n_runs++] = run;
    return result;
}

static struct rf_result spill(struct rf_index_builder *builder)
{
    RF_TRY(add_run(builder, 0));
    for (uint32_t level = 0;
         builder->n_runs >= FAN_IN && builder->runs[builder->n_runs - FAN_IN].level == level;) {
        RF_TRY(add_run(builder, ++level));
    }
    return rf_result(RF_OK);
}

/* ---- Rows ----------------------------------------------------------------------------------- */

static void take_entry(void *user, const struct rf_index_entry *given)
{
    struct rf_index_builder *builder = user;
    if (rf_ok(builder->result) && builder->entries.size != 0 &&
        builder->arena.total + builder->entries.size >= builder->sort_bytes) {
        builder->result = spill(builder);
    }
    if (!rf_ok(builder->result)) {
        return;
    }
    struct entry *entry =
        rf_arena_alloc(&builder->arena, offsetof(struct entry, position) + given->position.size);
    if (entry != NULL) {
        entry->token = given->token;
        entry->hlc = given->hlc;
        entry->expiry_ms = given->expiry_ms;
        entry->size = (uint16_t)given->position.size;
        memcpy(entry->position, given->position.data, given->position.size);
        rf_buf_append(&builder->entries, (const void *)&entry, sizeof(struct entry *));
    }
    builder->result = rf_result(entry == NULL || builder->entries.failed ? RF_NO_MEMORY : RF_OK);
}

static void derive(struct rf_index_builder *builder, const struct rf_index_row *rows, uint32_t n)
{
    if (rf_ok(builder->result) && !rf_index_derive(&builder->derivation, rows, n)) {
        builder->result = rf_result(RF_INDEX_PLUGIN_FAILED);
    }
}

static void derive_copies(struct rf_index_builder *builder)
{
    derive(builder, builder->rows, builder->n_rows);
    builder->n_rows = 0;
    builder->row_bytes = 0;
}

static struct rf_slice copy_bytes(struct rf_index_builder *builder, struct rf_slice bytes)
{
    uint8_t *copy = builder->row_memory + builder->row_bytes;
    if (bytes.size != 0) {
        memcpy(copy, bytes.data, bytes.size);
    }
    builder->row_bytes += bytes.size;
    return rf_slice(copy, bytes.size);
}

bool rf_index_builder_add(struct rf_index_builder *builder, uint64_t token,
                          const struct rf_row *row)
{
    struct rf_index_row one = {token, *row};
    size_t              size = row->key.size + row->value.size;
    if (!rf_ok(builder->result) || !rf_row_may_have_entries(row)) {
        return rf_ok(builder->result);
    }
    if (size > BATCH_BYTES / 2) {
        derive(builder, &one, 1);
        return rf_ok(builder->result);
    }
    if (builder->n_rows == RF_ENTRY_ROWS_MAX || builder->row_bytes + size > BATCH_BYTES) {
        derive_copies(builder);
    }
    one.row.key = copy_bytes(builder, row->key);
    one.row.value = copy_bytes(builder, row->value);
    builder->rows[builder->n_rows++] = one;
    return rf_ok(builder->result);
}

/* ---- Life ----------------------------------------------------------------------------------- */

struct rf_index_builder *rf_index_builder_new(const struct rf_index_task *task)
{
    struct rf_index_builder *builder = RF_NEW(struct rf_index_builder);
    if (builder == NULL) {
        return NULL;
    }
    size_t share = SORT_BYTES / task->n_builders;
    builder->task = *task;
    builder->name =
        (struct rf_index_name){task->file, task->index->signature, rf_index_build(task->index)};
    builder->derivation = (struct rf_derivation){.index = task->index,
                                                 .groups = &builder->task.groups,
                                                 .in_background = true,
                                                 .take = take_entry,
                                                 .user = builder};
    builder->sort_bytes = share < SORT_BYTES_MIN ? SORT_BYTES_MIN : share;
    /* A node with tiny files, as in tests, sorts no more at once than a file holds. */
    if (task->home->config.file_max != 0 && task->home->config.file_max < builder->sort_bytes) {
        builder->sort_bytes = (size_t)task->home->config.file_max;
    }
    rf_arena_init(&builder->arena, BATCH_BYTES);
    return builder;
}

struct rf_result rf_index_builder_finish(struct rf_index_builder *builder,
                                         const struct rf_sst *data, struct rf_index_file **ret_file)
{
    struct rf_index_writer writer = {0};
    derive_copies(builder);
    RF_TRY(builder->result);
    RF_TRY(builder->n_runs != 0 && builder->entries.size != 0 ? spill(builder) : rf_result(RF_OK));
    struct rf_result result =
        begin_file(builder, 0, rf_index_file_number(builder->name, data), &writer);
    if (rf_ok(result)) {
        result =
            builder->n_runs == 0 ? write_memory(builder, &writer) : write_runs(builder, 0, &writer);
    }
    result = rf_ok(result) ? rf_index_writer_finish(&writer) : result;
    rf_index_writer_fini(&writer);
    if (rf_ok(result)) {
        result = rf_index_file_open(builder->task.home, builder->task.manifest, builder->name, data,
                                    ret_file);
    }
    if (!rf_ok(result)) {
        remove_file(builder, 0);
    }
    return result;
}

void rf_index_builder_discard(struct rf_index_builder *builder)
{
    if (builder != NULL) {
        remove_runs(builder, 0);
        rf_index_builder_free(builder);
    }
}

void rf_index_builder_free(struct rf_index_builder *builder)
{
    if (builder == NULL) {
        return;
    }
    for (uint32_t i = 0; i < builder->n_runs; i++) {
        rf_sst_close(builder->runs[i].sst);
    }
    rf_arena_fini(&builder->arena);
    rf_buf_fini(&builder->entries);
    rf_mem_free(builder);
}
