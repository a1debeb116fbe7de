#include "cli/backup/log/spool.h"

#include <stdlib.h>

#include "base/hash.h"
#include "base/mem.h"
#include "cli/backup/log/history.h"
#include "cli/backup/log/replay.h"
#include "format/log_page.h"

#define OBJECT_BYTES (4u << 20)
#define OPEN_BYTES_MAX (64u << 20) /* in the unfinished objects of all tables together */
/* Slots for the hashes of recent rows. The nodes are read in step, so a row's other copies follow soon. A missed duplicate only costs space. */
#define SEEN_SLOTS (1u << 20)

/* The rows of one object, and what a restore must know about them without reading them. */
struct object {
    uint64_t      table;
    struct rf_buf rows;
    uint64_t      n_rows, oldest_ms, newest_ms;
    uint64_t      life_ms; /* the longest time from a value's version to its expiry */
    bool          has_sets;
    struct rf_ref ref;
};

struct table {
    struct object open; /* first, so that tables are sorted by its id */
    bool          is_excluded;
    /* The oldest client timestamp, and the earliest time at which one of the old ones was logged. UINT64_MAX: there is none. */
    uint64_t backdated_ms, backdated_since_ms;
};

struct rf_spool {
    uint64_t      seed;
    struct rf_buf tables; /* struct table, sorted by id */
    struct rf_buf full;   /* struct object */
    size_t        open_bytes;
    uint8_t       seen[SEEN_SLOTS][16];
};

static struct table *tables_of(const struct rf_spool *spool, size_t *ret_n)
{
    *ret_n = spool->tables.size / sizeof(struct table);
    return (struct table *)(void *)spool->tables.data;
}

static struct object *full_of(const struct rf_spool *spool, size_t *ret_n)
{
    *ret_n = spool->full.size / sizeof(struct object);
    return (struct object *)(void *)spool->full.data;
}

static void write_id(uint64_t table, char ret_id[17])
{
    snprintf(ret_id, 17, "%016llx", (unsigned long long)table);
}

struct rf_spool *rf_spool_new(uint64_t seed)
{
    struct rf_spool *spool = RF_NEW(struct rf_spool);
    if (spool != NULL) {
        spool->seed = seed;
    }
    return spool;
}

static void drop_full(struct rf_spool *spool)
{
    size_t         n = 0;
    struct object *full = full_of(spool, &n);
    for (size_t i = 0; i < n; i++) {
        rf_buf_fini(&full[i].rows);
    }
    rf_buf_clear(&spool->full);
}

void rf_spool_free(struct rf_spool *spool)
{
    size_t        n = 0;
    struct table *tables = spool == NULL ? NULL : tables_of(spool, &n);
    for (size_t t = 0; t < n; t++) {
        rf_buf_fini(&tables[t].open.rows);
    }
    if (spool != NULL) {
        drop_full(spool);
        rf_buf_fini(&spool->tables);
        rf_buf_fini(&spool->full);
        rf_mem_free(spool);
    }
}

/* ---- Adding rows ---------------------------------------------------------------------------- */

static int compare_tables(const void *one, const void *other)
{
    uint64_t a = *(const uint64_t *)one, b = *(const uint64_t *)other;
    return (a > b) - (a < b);
}

/* Returns the table with this id, which is added if it is new. Returns NULL if memory runs out. */
static struct table *find_table(struct rf_spool *spool, const json_t *batch, uint64_t id)
{
    size_t        n = 0;
    struct table *tables = tables_of(spool, &n);
    struct table *found = n == 0 ? NULL : bsearch(&id, tables, n, sizeof(*tables), compare_tables);
    char          text[17];
    if (found != NULL) {
        return found;
    }
    write_id(id, text);
    struct table added = {.open.table = id,
                          .is_excluded = rf_cli_is_true(rf_history_table(batch, text), "excluded"),
                          .backdated_ms = UINT64_MAX,
                          .backdated_since_ms = UINT64_MAX};
    rf_buf_append(&spool->tables, &added, sizeof(added));
    if (spool->tables.failed) {
        return NULL;
    }
    tables = tables_of(spool, &n);
    qsort(tables, n, sizeof(*tables), compare_tables);
    return bsearch(&id, tables, n, sizeof(*tables), compare_tables);
}

static bool is_duplicate(struct rf_spool *spool, uint64_t table, struct rf_slice encoded)
{
    uint8_t hash[16];
    rf_hash128(encoded, spool->seed + table, hash);
    uint8_t *slot = spool->seen[rf_load_le(hash, 8) % SEEN_SLOTS];
    bool     is_seen = memcmp(slot, hash, sizeof(hash)) == 0;
    memcpy(slot, hash, sizeof(hash));
    return is_seen;
}

static void add_row(struct object *object, const struct rf_row *row, struct rf_slice encoded)
{
    uint64_t version_ms = rf_hlc_ms(row->version.hlc);
    uint64_t life_ms = rf_log_life_ms(row);
    object->oldest_ms =
        object->n_rows == 0 || version_ms < object->oldest_ms ? version_ms : object->oldest_ms;
    object->newest_ms = version_ms > object->newest_ms ? version_ms : object->newest_ms;
    object->life_ms = life_ms > object->life_ms ? life_ms : object->life_ms;
    object->has_sets = object->has_sets || (row->flags & RF_ROW_SET) != 0;
    object->n_rows++;
    rf_buf_append_slice(&object->rows, encoded);
}

/* Queues the table's open object for storing. Returns false if memory has run out. */
static bool close_object(struct rf_spool *spool, struct table *table)
{
    if (table->open.n_rows == 0 || table->open.rows.failed) {
        return !table->open.rows.failed;
    }
    rf_buf_append(&spool->full, &table->open, sizeof(table->open));
    if (!spool->full.failed) {
        spool->open_bytes -= table->open.rows.size;
        table->open = (struct object){.table = table->open.table};
    }
    return !spool->full.failed;
}

bool rf_spool_add(struct rf_spool *spool, const json_t *batch, struct rf_slice records,
                  uint64_t unread_since_ms, struct rf_err *error)
{
    while (records.size != 0) {
        uint64_t        id = 0;
        struct rf_row   row;
        struct rf_slice encoded;
        if (!rf_log_page_next(&records, &id, &row, &encoded)) {
            return RF_FAIL(error, RF_CORRUPT,
                           "a page of the change log has a row that is not valid");
        }
        struct table *table = find_table(spool, batch, id);
        if (table == NULL) {
            return RF_FAIL_NO_MEMORY(error);
        }
        if (table->is_excluded) {
            continue;
        }
        if (rf_row_has_client_time(&row)) {
            uint64_t version_ms = rf_hlc_ms(row.version.hlc);
            table->backdated_ms =
                version_ms < table->backdated_ms ? version_ms : table->backdated_ms;
            table->backdated_since_ms = unread_since_ms < table->backdated_since_ms
                                            ? unread_since_ms
                                            : table->backdated_since_ms;
        }
        if (!is_duplicate(spool, id, encoded)) {
            add_row(&table->open, &row, encoded);
            spool->open_bytes += encoded.size;
        }
        if (table->open.rows.size >= OBJECT_BYTES && !close_object(spool, table)) {
            return RF_FAIL_NO_MEMORY(error);
        }
    }
    return true;
}

/* ---- Storing -------------------------------------------------------------------------------- */

static bool store_object(struct rf_worker *worker, void *user, size_t i)
{
    struct object *object = (struct object *)user + i;
    return rf_object_put_in(&worker->repository, RF_LOG_OBJECTS, rf_buf_slice(&object->rows),
                            &object->ref, &worker->error);
}

static bool list_object(json_t *batch, const struct object *object)
{
    char    id[17];
    json_t *rows = json_object_get(batch, "rows");
    write_id(object->table, id);
    if (json_object_get(rows, id) == NULL) {
        json_object_set_new(rows, id, json_array());
    }
    return json_array_append_new(
               json_object_get(rows, id),
               json_pack("{sosIsIsIsIsIsb}", "object", rf_batch_ref_to_json(&object->ref), "rows",
                         (json_int_t)object->n_rows, "bytes", (json_int_t)object->rows.size,
                         "oldest_ms", (json_int_t)object->oldest_ms, "newest_ms",
                         (json_int_t)object->newest_ms, "life_ms", (json_int_t)object->life_ms,
                         "sets", object->has_sets)) == 0;
}

/* @param all also the objects that are not full */
static bool store(struct rf_worker *worker, struct rf_spool *spool, json_t *batch, bool all)
{
    size_t        n = 0;
    struct table *tables = tables_of(spool, &n);
    bool          good = true;
    for (size_t t = 0; good && all && t < n; t++) {
        good = close_object(spool, &tables[t]) || RF_FAIL_NO_MEMORY(&worker->error);
    }
    struct object *full = full_of(spool, &n);
    if (!good || (!all && n < worker->pool->n_workers)) {
        return good;
    }
    good = rf_pool_run(worker, NULL, n, store_object, full);
    for (size_t i = 0; good && i < n; i++) {
        good = list_object(batch, &full[i]) || RF_FAIL_NO_MEMORY(&worker->error);
    }
    drop_full(spool);
    return good;
}

bool rf_spool_store(struct rf_worker *worker, struct rf_spool *spool, json_t *batch)
{
    return store(worker, spool, batch, spool->open_bytes > OPEN_BYTES_MAX);
}

bool rf_spool_finish(struct rf_worker *worker, struct rf_spool *spool, json_t *batch,
                     uint64_t ended_ms)
{
    size_t n = 0;
    if (!store(worker, spool, batch, true)) {
        return false;
    }
    const struct table *tables = tables_of(spool, &n);
    bool                good = true;
    for (size_t t = 0; good && t < n; t++) {
        char id[17];
        write_id(tables[t].open.table, id);
        /* A later timestamp is above the floor of every backup that has started by now. */
        good = tables[t].backdated_ms > ended_ms - rf_member_u64(batch, "margin_ms") / 2 ||
               rf_history_note_backdated(batch, id, tables[t].backdated_since_ms, ended_ms,
                                         tables[t].backdated_ms);
    }
    rf_buf_clear(&spool->tables);
    return good || RF_FAIL_NO_MEMORY(&worker->error);
}
