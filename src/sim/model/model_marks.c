/* Marks of the model store, and the dead rows that may go: rules A2, P1 and P2 of core/control/repair/README.md. */
#include "base/assert.h"
#include "sim/model/model_private.h"

/* Makes a saved row of marks part of the sequence store->seq. */
static void write_row(struct rf_model_store *store, uint32_t partition, struct rf_buf *buf,
                      const struct rf_row *row)
{
    rf_assert(!buf->failed);
    rf_model_change(store, RF_TABLE_MARKS, partition, row);
    rf_buf_fini(buf);
}

static void save(struct rf_model_store *store, uint32_t partition)
{
    struct rf_buf buf = {0};
    struct rf_row row = {0};
    rf_marks_save(store->marks[partition], store->config.table, ++store->marks_version, &buf, &row);
    write_row(store, partition, &buf, &row);
}

void rf_model_late(struct rf_model_store *store, uint64_t token, uint64_t hlc)
{
    uint32_t      partition = (uint32_t)(token & store->config.partition_mask);
    struct rf_buf buf = {0};
    struct rf_row row = {0};
    if (rf_marks_late(store->marks[partition], token, hlc)) {
        rf_marks_save_falls(store->marks[partition], store->config.table, ++store->marks_version,
                            &buf, &row);
        write_row(store, partition, &buf, &row);
    }
}

static struct rf_result saved(struct rf_model_store *store, uint32_t partition,
                              struct rf_store_done *done)
{
    done->status = RF_STORE_STORED;
    store->seq++;
    save(store, partition);
    return rf_model_answer_after(store, store->seq, done);
}

/* NULL before the first SET_RANGES. */
static struct rf_marks *marks_of(const struct rf_model_store *store, const struct rf_store_op *op)
{
    rf_assert(op->table == store->config.table && op->partition <= store->config.partition_mask);
    return store->marks[op->partition];
}

/* Answers at once. */
static struct rf_result answer(const struct rf_model_store *store, const struct rf_marks *marks,
                               struct rf_store_done *done)
{
    done->status = marks == NULL ? RF_STORE_FAILED : RF_STORE_STORED;
    if (store->config.checking) {
        rf_marks_check(marks);
    }
    return rf_result(RF_OK);
}

struct rf_result rf_model_set_ranges(struct rf_model_store *store, const struct rf_store_op *op,
                                     struct rf_store_done *done)
{
    const struct rf_set_ranges_op *set = &op->as.set_ranges;
    struct rf_marks               *marks = marks_of(store, op);
    if (set->cleanup_layout != 0 && set->cleanup_layout != store->layout) {
        done->status = RF_STORE_DIFFERS;
        return rf_result(RF_OK);
    }
    rf_assert(rf_ok(rf_marks_set_ranges(&marks, set->ranges, set->blob)));
    store->marks[op->partition] = marks;
    store->kept[op->partition] = set->cleanup_layout;
    return saved(store, op->partition, done);
}

struct rf_result rf_model_get_marks(struct rf_model_store *store, const struct rf_store_op *op,
                                    struct rf_store_done *done)
{
    const struct rf_get_marks_op *get = &op->as.get_marks;
    struct rf_marks              *marks = marks_of(store, op);
    if (marks != NULL) {
        struct rf_buf buf = {0};
        rf_blob_begin(&buf);
        uint64_t        ticket = rf_marks_begin(marks, get->peer, get->up_to, get->spans, &buf);
        struct rf_blob *blob = rf_blob_end(&buf);
        rf_assert(blob != NULL);
        done->as.get_marks = (struct rf_get_marks_done){
            .ticket = ticket, .marks = rf_slice(blob->data, blob->size), .blob = blob};
    }
    return answer(store, marks, done);
}

struct rf_result rf_model_raise_marks(struct rf_model_store *store, const struct rf_store_op *op,
                                      struct rf_store_done *done)
{
    const struct rf_raise_marks_op *raise = &op->as.raise_marks;
    struct rf_marks                *marks = marks_of(store, op);
    if (marks != NULL) {
        rf_marks_raise(marks, raise->peer, raise->up_to, raise->ticket, raise->spans);
    }
    return answer(store, marks, done);
}

struct rf_result rf_model_forget_marks(struct rf_model_store *store, const struct rf_store_op *op,
                                       struct rf_store_done *done)
{
    const struct rf_forget_marks_op *forget = &op->as.forget_marks;
    struct rf_marks                 *marks = marks_of(store, op);
    if (marks == NULL && forget->peer == UINT64_MAX) {
        done->status = RF_STORE_STORED;
        return rf_result(RF_OK);
    }
    return marks != NULL && rf_marks_forget(marks, forget->peer, forget->tokens)
               ? saved(store, op->partition, done)
               : answer(store, marks, done);
}

void rf_model_free_marks(struct rf_model_store *store)
{
    for (uint32_t i = 0; i < MODEL_PARTITIONS_MAX; i++) {
        rf_marks_free(store->marks[i]);
        store->marks[i] = NULL;
    }
}

void rf_model_load_marks(struct rf_model_store *store)
{
    const struct rf_model_map *map = &store->durable;
    rf_model_free_marks(store);
    for (uint32_t i = rf_model_seek(map, RF_TABLE_MARKS, 0, rf_slice(NULL, 0));
         i < map->n && map->rows[i].table == RF_TABLE_MARKS; i++) {
        rf_assert(map->rows[i].token < MODEL_PARTITIONS_MAX);
        rf_assert(rf_ok(rf_marks_load(&store->marks[map->rows[i].token], &map->rows[i].row)));
    }
}

/* ---- Dead rows ---------------------------------------------------------------------------- */

/* Is the row dead for every reader, and do all replicas have it since the grace period? */
static bool may_go(const struct rf_model_store *store, const struct rf_model_row *row)
{
    uint32_t       partition = (uint32_t)(row->token & store->config.partition_mask);
    struct rf_span span = {row->token, row->token};
    uint64_t       settled = rf_marks_settled(store->marks[partition], RF_SETTLING_READS, span);
    uint64_t       grace = rf_hlc_make(store->config.grace_ms, 0);
    uint64_t       expiry = rf_hlc_make(row->row.expiry_ms, 0);
    bool           dead = (row->row.flags & RF_ROW_TOMBSTONE) != 0 || expiry != 0;
    return dead && (row->row.flags & RF_ROW_SET) == 0 && settled > grace &&
           row->row.version.hlc <= settled - grace && expiry <= settled - grace;
}

/* Has the node given up the row's range? */
static bool is_former(const struct rf_model_store *store, const struct rf_model_row *row)
{
    uint32_t partition = (uint32_t)(row->token & store->config.partition_mask);
    return store->layout != 0 && store->kept[partition] == store->layout &&
           !rf_marks_touch(store->marks[partition], (struct rf_span){row->token, row->token});
}

static void remove_at(struct rf_model_map *map, uint32_t i)
{
    rf_blob_drop(map->rows[i].row.blob);
    memmove(&map->rows[i], &map->rows[i + 1], sizeof(*map->rows) * (map->n - i - 1));
    map->n--;
}

/* A merge of all files. A key that has a change which is not durable yet stays: a crash could leave an older version. */
static void merge(struct rf_model_store *store)
{
    struct rf_model_map *map = &store->durable;
    uint32_t             i = rf_model_seek(map, store->config.table, 0, rf_slice(NULL, 0));
    while (i < map->n && map->rows[i].table == store->config.table) {
        const struct rf_model_row *row = &map->rows[i];
        bool                       former = is_former(store, row);
        if ((!former && !may_go(store, row)) || rf_model_pending_seq(store, row) != 0) {
            i++;
            continue;
        }
        uint32_t live = rf_model_seek(&store->live, row->table, row->token, row->row.key);
        rf_assert(live < store->live.n &&
                  rf_slice_eq(store->live.rows[live].row.key, row->row.key));
        remove_at(&store->live, live);
        remove_at(map, i);
        store->purged += !former;
        store->given_up += former;
    }
}

void rf_model_work(struct rf_model_store *store, struct rf_time now)
{
    uint64_t mono_ms = now.mono_us / 1000;
    store->confirmed_ms = now.wall_ms;
    rf_stamp_memo_set_time(&store->stamps, now.wall_ms);
    if (mono_ms >= store->settled_ms + store->config.mark_interval_ms) {
        store->settled_ms = mono_ms;
        store->seq++;
        for (uint32_t i = 0; i <= store->config.partition_mask; i++) {
            if (store->marks[i] != NULL) {
                save(store, i);
                rf_marks_settle(store->marks[i], RF_SETTLING_READS);
            }
        }
    }
    merge(store);
}

uint64_t rf_model_given_up(const struct rf_model_store *store)
{
    return store->given_up;
}

uint64_t rf_model_purged(const struct rf_model_store *store)
{
    return store->purged;
}
