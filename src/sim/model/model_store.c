#include "sim/model/model_private.h"

#include "base/assert.h"
#include "base/hash.h"
#include "base/mem.h"
#include "format/completion.h"
#include "format/set.h"
#include "store_api/table_traits.h"
#include "plugins/call/conflict.h"

#define MODEL_MAGIC 0x4d4f444cu

/* ---- Map ---------------------------------------------------------------------------------- */

static int compare_place(const struct rf_model_row *a, uint64_t table, uint64_t token,
                         struct rf_slice key)
{
    if (a->table != table) {
        return a->table < table ? -1 : 1;
    }
    if (a->token != token) {
        return a->token < token ? -1 : 1;
    }
    return rf_slice_cmp(a->row.key, key);
}

uint32_t rf_model_seek(const struct rf_model_map *map, uint64_t table, uint64_t token,
                       struct rf_slice key)
{
    uint32_t low = 0;
    uint32_t high = map->n;
    while (low < high) {
        uint32_t middle = low + (high - low) / 2;
        if (compare_place(&map->rows[middle], table, token, key) < 0) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    return low;
}

static struct rf_model_row *map_find(const struct rf_model_map *map, uint64_t table, uint64_t token,
                                     struct rf_slice key)
{
    uint32_t at = rf_model_seek(map, table, token, key);
    bool     found = at < map->n && compare_place(&map->rows[at], table, token, key) == 0;
    return found ? &map->rows[at] : NULL;
}

/* Joins the row with the one in the map; takes a reference of its own. */
static void map_merge(struct rf_model_map *map, const struct rf_model_row *row)
{
    struct rf_model_row *old = map_find(map, row->table, row->token, row->row.key);
    if (old != NULL) {
        struct rf_row joined = {0};
        rf_assert(rf_ok(rf_row_join(&old->row, &row->row, &joined)));
        rf_blob_drop(old->row.blob);
        old->row = joined;
        return;
    }
    if (map->n == map->cap) {
        map->cap = map->cap == 0 ? 16 : map->cap * 2;
        map->rows = rf_mem_realloc(map->rows, sizeof(*map->rows) * map->cap);
        rf_assert(map->rows != NULL);
    }
    uint32_t at = rf_model_seek(map, row->table, row->token, row->row.key);
    memmove(&map->rows[at + 1], &map->rows[at], sizeof(*map->rows) * (map->n - at));
    map->rows[at] = *row;
    rf_blob_take(row->row.blob);
    map->n++;
}

static void map_clear(struct rf_model_map *map)
{
    for (uint32_t i = 0; i < map->n; i++) {
        rf_blob_drop(map->rows[i].row.blob);
    }
    map->n = 0;
}

/* ---- Life --------------------------------------------------------------------------------- */

struct rf_model_store *rf_model_new(const struct rf_model_config *config)
{
    struct rf_model_store *store = RF_NEW(struct rf_model_store);
    rf_assert(config->partition_mask < MODEL_PARTITIONS_MAX);
    if (store != NULL) {
        store->magic = MODEL_MAGIC;
        store->config = *config;
        rf_stamp_memo_init(&store->stamps, store->config.memo_bytes);
    }
    return store;
}

static void drop_waiting(struct rf_model_store *store)
{
    for (uint32_t i = 0; i < store->n_waiting; i++) {
        rf_blob_drop(store->waiting[i].row.row.blob);
        rf_blob_drop(rf_store_done_blob(&store->waiting[i].done));
    }
    for (uint32_t i = 0; i < store->n_ready; i++) {
        rf_blob_drop(rf_store_done_blob(&store->ready[i]));
    }
    store->n_waiting = 0;
    store->n_ready = 0;
    store->writing = 0;
}

void rf_model_free(struct rf_model_store *store)
{
    if (store == NULL) {
        return;
    }
    drop_waiting(store);
    map_clear(&store->live);
    map_clear(&store->durable);
    rf_model_free_marks(store);
    rf_mem_free(store->live.rows);
    rf_mem_free(store->durable.rows);
    rf_mem_free(store->waiting);
    rf_mem_free(store->ready);
    rf_mem_free(store->promises);
    rf_stamp_memo_fini(&store->stamps);
    store->magic = 0;
    rf_mem_free(store);
}

void rf_model_begin(struct rf_model_store *store, uint64_t id)
{
    rf_assert(id != 0);
    store->id = id;
    store->last_stamp = 0;
    store->confirmed_ms = 0;
    store->layout = 0;
    memset(store->kept, 0, sizeof(store->kept));
}

static void raise_stamp_floor(struct rf_model_store *store)
{
    for (uint32_t i = 0; i < store->live.n; i++) {
        const struct rf_model_row *one = &store->live.rows[i];
        if (one->table >= RF_TABLE_FIRST_USER && one->row.version.hlc > store->stamp_floor) {
            store->stamp_floor = one->row.version.hlc;
        }
    }
}

void rf_model_set_layout(struct rf_model_store *store, uint64_t layout, bool moves)
{
    if (store->moves && layout != store->layout) {
        raise_stamp_floor(store);
        store->id = rf_rng_next(&(struct rf_rng){store->id}) | 1;
    }
    store->layout = layout;
    store->moves = moves;
}

void rf_model_set_full(struct rf_model_store *store, bool full)
{
    store->full = full;
}

/* ---- Operations --------------------------------------------------------------------------- */

static void push_waiting(struct rf_model_store *store, const struct rf_model_pending *pending)
{
    if (store->n_waiting == store->cap_waiting) {
        store->cap_waiting = store->cap_waiting == 0 ? 16 : store->cap_waiting * 2;
        store->waiting =
            rf_mem_realloc(store->waiting, sizeof(*store->waiting) * store->cap_waiting);
        rf_assert(store->waiting != NULL);
    }
    store->waiting[store->n_waiting++] = *pending;
}

uint64_t rf_model_pending_seq(const struct rf_model_store *store, const struct rf_model_row *row)
{
    for (uint32_t i = store->n_waiting; i-- > 0;) {
        const struct rf_model_pending *pending = &store->waiting[i];
        if (pending->is_row &&
            compare_place(&pending->row, row->table, row->token, row->row.key) == 0) {
            return pending->seq;
        }
    }
    return 0;
}

struct rf_result rf_model_answer_after(struct rf_model_store *store, uint64_t seq,
                                       const struct rf_store_done *done)
{
    if (seq == 0) {
        return rf_result(RF_OK);
    }
    push_waiting(store, &(struct rf_model_pending){.seq = store->seq > seq ? store->seq : seq,
                                                   .done = *done});
    return rf_result(RF_PENDING);
}

static bool refuses_full(const struct rf_model_store *store, uint64_t table,
                         const struct rf_row *row)
{
    return store->full && table >= RF_TABLE_FIRST_USER && (row->flags & RF_ROW_TOMBSTONE) == 0;
}

void rf_model_change(struct rf_model_store *store, uint64_t table, uint64_t token,
                     const struct rf_row *row)
{
    struct rf_model_pending pending = {.seq = store->seq, .is_row = true};
    pending.row = (struct rf_model_row){.table = table, .token = token};
    if (table == RF_TABLE_META && row->value.size != 0 && row->blob != NULL) {
        pending.row.row = *row; /* the state of a control machine: large, in a blob of its own */
        rf_blob_take(row->blob);
    } else {
        rf_assert(rf_ok(rf_row_copy(row, &pending.row.row)));
    }
    map_merge(&store->live, &pending.row);
    push_waiting(store, &pending);
}

static const struct rf_row *record_of(const struct rf_model_store *store,
                                      const struct rf_store_op    *op)
{
    const struct rf_idem *idem = rf_store_op_idem(op);
    if (idem == NULL) {
        return NULL;
    }
    const struct rf_model_row *found =
        map_find(&store->live, RF_TABLE_IDEMPOTENCY, op->token, rf_slice(idem->hash, RF_IDEM_HASH));
    return found == NULL ? NULL : &found->row;
}

/* 0: the record is durable, or there is none. */
static uint64_t record_seq(const struct rf_model_store *store, const struct rf_store_op *op)
{
    const struct rf_row *record = record_of(store, op);
    struct rf_model_row  place = {.table = RF_TABLE_IDEMPOTENCY, .token = op->token};
    if (record == NULL) {
        return 0;
    }
    place.row = *record;
    return rf_model_pending_seq(store, &place);
}

/* Stores the row, and its record if `idem` is set, under the table and token of `op`.
 * @param old what the store has of the key, or NULL. @param newer the row changes that. */
static void store_changes(struct rf_model_store *store, const struct rf_store_op *op,
                          const struct rf_row *row, const struct rf_idem *idem,
                          const struct rf_model_row *old, bool newer)
{
    struct rf_row nothing = {.key = row->key};
    uint64_t      news = newer ? rf_row_oldest_news(old == NULL ? &nothing : &old->row, row, 0) : 0;
    store->seq++;
    if (rf_idem_is_set(idem)) {
        uint8_t       value[RF_IDEM_RECORD];
        struct rf_row record;
        struct rf_buf space = {0};
        if (idem->whole) {
            rf_assert(rf_ok(rf_idem_record_make_whole(idem, op->token, row, &space, &record)));
        } else {
            rf_idem_record_make(idem, op->token, row, value, &record);
        }
        rf_model_change(store, RF_TABLE_IDEMPOTENCY, op->token, &record);
        rf_buf_fini(&space);
    }
    if (news != 0 && op->table == store->config.table) {
        rf_model_late(store, op->token, news);
    }
    if (newer) {
        rf_model_change(store, op->table, op->token, row);
    }
}

/* False: refused, with the status in done. */
static bool may_apply(struct rf_model_store *store, const struct rf_store_op *op,
                      const struct rf_model_row *old, struct rf_store_done *done)
{
    if (old == NULL || rf_row_compare(&op->as.apply.row, &old->row) >= 0) {
        return true;
    }
    done->as.apply.version = rf_store_winner(&op->as.apply.row, &old->row);
    if (rf_apply_is_vote(&op->as.apply)) {
        enum rf_store_status vote = rf_stamp_memo_vote(&store->stamps, &store->stamp_floor,
                                                       &op->as.apply.row, &old->row, 0);
        done->status = vote == RF_STORE_ABSENT ? RF_STORE_STORED : vote;
        done->as.apply.version = old->row.version;
    } else if (op->as.apply.mode == RF_APPLY_COMPARE) {
        done->status = RF_STORE_NEWER;
    } else if (op->as.apply.mode == RF_APPLY_REFUSE_IF_NEWER ||
               op->as.apply.mode == RF_APPLY_REFUSE) {
        done->status = rf_repair_memo_refusal(&store->repairs, op->as.apply.row.version);
    }
    return done->status == RF_STORE_STORED;
}

/* Does the row change what the store has? */
static bool is_news(const struct rf_model_row *old, const struct rf_row *row)
{
    struct rf_row joined = {0};
    if (old == NULL) {
        return true;
    }
    rf_assert(rf_ok(rf_row_join(&old->row, row, &joined)));
    /* Equal states of the cluster share a blob, whatever their versions are. */
    bool same = joined.blob == old->row.blob && joined.version.hlc == old->row.version.hlc;
    rf_blob_drop(joined.blob);
    return !same;
}

/* Returns the sequence up to which the log must be durable before the answer goes; 0: it goes at once. */
static uint64_t apply(struct rf_model_store *store, const struct rf_store_op *op,
                      struct rf_store_done *done)
{
    const struct rf_model_row *old =
        map_find(&store->live, op->table, op->token, op->as.apply.row.key);
    bool newer = is_news(old, &op->as.apply.row);
    done->as.apply.version = op->as.apply.row.version;
    done->status = RF_STORE_STORED;
    if (op->as.apply.late &&
        (old == NULL || rf_row_brings_value(&old->row, &op->as.apply.row, 0))) {
        done->status = RF_STORE_TOO_OLD;
        return 0;
    }
    if (!may_apply(store, op, old, done)) { /* a refusal waits until the newer row is durable */
        bool waits = rf_apply_is_vote(&op->as.apply) ||
                     (done->status == RF_STORE_NEWER && op->as.apply.mode != RF_APPLY_COMPARE);
        return waits ? rf_model_pending_seq(store, old) : 0;
    }
    if (op->as.apply.mode == RF_APPLY_COMPARE || (op->as.apply.mode == RF_APPLY_REFUSE && newer)) {
        done->status = RF_STORE_ABSENT;
        return 0;
    }

    if (newer && op->as.apply.mode != RF_APPLY_REPAIR &&
        refuses_full(store, op->table, &op->as.apply.row)) {
        done->status = RF_STORE_FULL;
        return 0;
    }
    if (newer && op->table >= RF_TABLE_FIRST_USER) {
        rf_stamp_memo_note(&store->stamps, &store->stamp_floor, op->as.apply.row.version, 0);
    }
    if (op->as.apply.mode == RF_APPLY_REPAIR) {
        rf_stamp_memo_mark(&store->stamps, done->as.apply.version);
    }
    if (!newer && !rf_idem_is_set(&op->as.apply.idem)) {
        return rf_model_pending_seq(store, old);
    }
    if (op->as.apply.mode == RF_APPLY_REPAIR) {
        rf_repair_memo_note(&store->repairs, op->as.apply.row.version);
    }
    store_changes(store, op, &op->as.apply.row, &op->as.apply.idem, old, newer);
    return store->seq;
}

/* As apply, for the rows of an INGEST. */
static uint64_t ingest(struct rf_model_store *store, const struct rf_store_op *op,
                       struct rf_store_done *done)
{
    struct rf_slice    rest = op->as.ingest.rows;
    struct rf_store_op one = {
        .kind = RF_STORE_APPLY, .table = op->table, .as.apply.mode = RF_APPLY_REPAIR};
    uint64_t last = 0;
    while (rest.size != 0) {
        struct rf_result decoded = rf_row_decode(&rest, &one.as.apply.row);
        rf_assert(rf_ok(decoded));
        one.token =
            rf_table_token(op->table, &op->as.ingest.groups, &one.as.apply.row, op->as.ingest.seed);
        rf_assert((one.token & store->config.partition_mask) == op->partition);
        struct rf_store_done stored = rf_store_failed(&one);
        uint64_t             seq = apply(store, &one, &stored);
        done->status = stored.status;
        last = seq > last ? seq : last;
    }
    return last;
}

static bool is_known(const struct rf_store_op *op, const struct rf_row *record)
{
    return record != NULL && rf_row_live(record, op->as.paxos.idem.now_ms);
}

static struct rf_promises *promises_of(struct rf_model_store *store)
{
    if (store->promises == NULL) {
        store->promises = RF_NEW(struct rf_promises);
        rf_assert(store->promises != NULL);
    }
    return store->promises;
}

/* The answer to a PREPARE with completions. @param seen the record of the agreement, if there is one */
static struct rf_row recall_all(struct rf_model_store *store, const struct rf_store_op *op,
                                const struct rf_row *seen)
{
    struct rf_slice names = op->as.paxos.row.value;
    struct rf_buf   list = {0};
    struct rf_row   answer = {0};
    for (size_t i = 0; i < 2 * names.size / RF_IDEM_HASH; i++) {
        uint8_t name[RF_IDEM_HASH];
        memcpy(name, names.data + i / 2 * RF_IDEM_HASH, RF_IDEM_HASH);
        if (i % 2 != 0) {
            rf_completion_name_value(name);
        }
        const struct rf_model_row *found =
            map_find(&store->live, RF_TABLE_IDEMPOTENCY, op->token, rf_slice(name, RF_IDEM_HASH));
        if (found != NULL && is_known(op, &found->row)) {
            rf_row_encode(&list, &found->row);
        }
    }
    if (rf_row_exists(seen)) {
        rf_row_encode(&list, seen);
    }
    rf_assert(list.size == 0 || rf_ok(rf_completions_wrap(&list, &op->as.paxos.idem, 0, &answer)));
    rf_buf_fini(&list);
    return answer;
}

/* As in the real store (D17): SEEN for a known key; NEWER for a higher ballot or a newer row; else PROMISED. */
static struct rf_result prepare(struct rf_model_store *store, const struct rf_store_op *op,
                                struct rf_store_done *done)
{
    const struct rf_model_row *row =
        map_find(&store->live, op->table, op->token, op->as.paxos.row.key);
    const struct rf_row *record = record_of(store, op);
    struct rf_version    higher = rf_promise_bound(promises_of(store), op->as.paxos.idem.hash);
    bool                 known = is_known(op, record);
    struct rf_row        seen = known ? *record : (struct rf_row){0};
    if (known && op->as.paxos.idem.whole) {
        rf_idem_record_trim(&seen, op->as.paxos.row.version);
    }
    if (record != NULL && rf_ballot_compare(record->version, higher) > 0) {
        higher = record->version;
    }
    if (rf_ballot_compare(store->bound, higher) > 0) {
        higher = store->bound;
    }
    bool newer = row != NULL && op->as.paxos.row.version.hlc != 0 &&
                 row->row.version.hlc >= op->as.paxos.row.version.hlc;
    done->status = RF_STORE_NEWER;
    done->as.prepare.newer = higher;
    if (newer && rf_ballot_compare(row->row.version, higher) > 0) {
        done->as.prepare.newer = row->row.version;
    }
    if (rf_ballot_compare(higher, op->as.paxos.idem.ballot) > 0 ||
        (newer && (!known || op->as.paxos.idem.whole))) {
        return rf_result(RF_OK);
    }
    rf_promise_give(promises_of(store), &op->as.paxos.idem);
    if (rf_ballot_compare(op->as.paxos.idem.ballot, store->promised) > 0) {
        store->promised = op->as.paxos.idem.ballot;
    }
    if (op->as.paxos.idem.whole) {
        seen = recall_all(store, op, &seen);
    } else {
        rf_blob_take(seen.blob);
    }
    done->status = rf_row_exists(&seen) ? RF_STORE_SEEN : RF_STORE_PROMISED;
    if (!rf_row_exists(&seen)) {
        return rf_result(RF_OK);
    }
    done->as.prepare.record = seen;
    return rf_model_answer_after(store, record_seq(store, op), done);
}

static struct rf_result fence_ballots(struct rf_model_store *store, const struct rf_store_op *op,
                                      struct rf_store_done *done)
{
    struct rf_version bound = {op->as.fence.floor_hlc, UINT64_MAX};
    store->bound = rf_ballot_compare(bound, store->bound) > 0 ? bound : store->bound;
    store->promised = rf_ballot_compare(bound, store->promised) > 0 ? bound : store->promised;
    done->status = RF_STORE_STORED;
    done->as.fence.highest_hlc = store->promised.hlc;
    return rf_result(RF_OK);
}

static struct rf_result accept_version(struct rf_model_store *store, const struct rf_store_op *op,
                                       struct rf_store_done *done)
{
    struct rf_version promised = rf_promise_of(promises_of(store), op->as.paxos.idem.hash);
    done->status = RF_STORE_OVERTAKEN;
    if (rf_ballot_compare(promised, op->as.paxos.idem.ballot) != 0) {
        return rf_result(RF_OK);
    }
    done->status = RF_STORE_STORED;
    struct rf_row_proposal proposal = {0};
    rf_assert(!op->as.paxos.idem.whole ||
              rf_row_proposal_decode(op->as.paxos.row.value, &proposal));
    for (struct rf_row record; rf_completions_next(&proposal.decided, &record);) {
        store->seq++;
        rf_model_change(store, RF_TABLE_IDEMPOTENCY, op->token, &record);
    }
    store_changes(store, op, &op->as.paxos.row, &op->as.paxos.idem, NULL, false);
    return rf_model_answer_after(store, store->seq, done);
}

/* Has a former write the same idempotency key? Then answers with its dot. */
static bool is_repeated(const struct rf_model_store *store, const struct rf_store_op *op,
                        struct rf_store_done *done)
{
    const struct rf_row  *row = record_of(store, op);
    struct rf_idem_record record;
    if (row == NULL || !rf_row_live(row, op->as.update.idem.now_ms) ||
        !rf_ok(rf_idem_record_open(row, &record))) {
        return false;
    }
    bool same = memcmp(record.body, op->as.update.idem.body, RF_IDEM_HASH) == 0;
    done->status = same ? RF_STORE_SEEN : RF_STORE_OTHER_BODY;
    done->as.update.dot = record.ballot;
    return true;
}

/* A write to a table with siblings. The coordinator has the new row stored by all owners, this one included. So only with an
 * idempotency key the answer waits until it is durable. */
static struct rf_result update(struct rf_model_store *store, const struct rf_store_op *op,
                               struct rf_store_done *done)
{
    const struct rf_model_row *old =
        map_find(&store->live, op->table, op->token, op->as.update.row.key);
    bool          is_former = op->as.update.as_former_owner;
    struct rf_row present =
        old != NULL && !is_former ? old->row : (struct rf_row){.key = op->as.update.row.key};
    struct rf_idem idem = op->as.update.idem;
    if (is_former && is_repeated(store, op, done) && done->status == RF_STORE_SEEN) {
        done->status = RF_STORE_CANNOT_SAY;
        return rf_result(RF_OK);
    }
    done->status = RF_STORE_UPDATED;
    if (is_repeated(store, op, done) || refuses_full(store, op->table, &op->as.update.row)) {
        done->status = done->status == RF_STORE_UPDATED ? RF_STORE_FULL : done->status;
        done->as.update.row = old != NULL ? old->row : (struct rf_row){0};
        rf_blob_take(done->as.update.row.blob);
        return rf_model_answer_after(store, record_seq(store, op), done);
    }
    store->last_stamp = op->as.update.row.version.hlc > store->last_stamp
                            ? op->as.update.row.version.hlc
                            : store->last_stamp + 1;
    done->as.update.dot = (struct rf_version){
        rf_set_stamp(&present, op->as.update.context, store->last_stamp),
        is_former ? rf_rng_next(&(struct rf_rng){store->id ^ store->last_stamp}) | 1 : store->id};
    const struct rf_set_write write = {
        .dot = done->as.update.dot,
        .is_delete = (op->as.update.row.flags & RF_ROW_TOMBSTONE) != 0,
        .expiry_ms = rf_set_expiry_ms(&op->as.update.row, store->last_stamp, done->as.update.dot,
                                      store->confirmed_ms),
        .value = op->as.update.row.value,
        .context = op->as.update.context};
    done->status =
        rf_conflict_update(store->config.conflict, &present, &write, op->as.update.sees_all,
                           rf_hlc_ms(op->as.update.row.version.hlc), &done->as.update.row);
    if (done->status != RF_STORE_UPDATED) {
        if (done->status == RF_STORE_TOO_MANY && old != NULL) {
            done->as.update.row = present;
            rf_blob_take(present.blob);
        }
        return rf_result(RF_OK);
    }
    idem.ballot = rf_idem_is_set(&idem) ? done->as.update.dot : idem.ballot;
    store_changes(store, op, &done->as.update.row, &idem, old, true);
    return rf_model_answer_after(store, rf_idem_is_set(&op->as.update.idem) ? store->seq : 0, done);
}

static struct rf_result read_row(struct rf_model_store *store, const struct rf_store_op *op,
                                 struct rf_store_done *done)
{
    const struct rf_model_row *found =
        map_find(&store->live, op->table, op->token, op->as.read.key);
    if (found == NULL) {
        done->status = RF_STORE_ABSENT;
        return rf_result(RF_OK);
    }
    done->status = RF_STORE_FOUND;
    done->as.read.row = found->row;
    if (!op->as.read.eventual) {
        rf_stamp_memo_mark(&store->stamps, found->row.version);
    }
    rf_blob_take(found->row.blob);
    return rf_model_answer_after(store, rf_model_pending_seq(store, found), done);
}

static struct rf_result dispatch(struct rf_model_store *store, const struct rf_store_op *op,
                                 struct rf_store_done *done)
{
    switch (op->kind) {
    case RF_STORE_APPLY:
        return rf_model_answer_after(store, apply(store, op, done), done);
    case RF_STORE_READ:
        return read_row(store, op, done);
    case RF_STORE_PREPARE:
        return prepare(store, op, done);
    case RF_STORE_ACCEPT:
        return accept_version(store, op, done);
    case RF_STORE_RECALL:
        done->status = is_known(op, record_of(store, op)) ? RF_STORE_SEEN : RF_STORE_ABSENT;
        return rf_result(RF_OK);
    case RF_STORE_UPDATE:
        return update(store, op, done);
    case RF_STORE_SCAN:
        return rf_model_scan(store, op, done);
    case RF_STORE_INGEST:
        return rf_model_answer_after(store, ingest(store, op, done), done);
    case RF_STORE_SET_RANGES:
        return rf_model_set_ranges(store, op, done);
    case RF_STORE_GET_MARKS:
        return rf_model_get_marks(store, op, done);
    case RF_STORE_RAISE_MARKS:
        return rf_model_raise_marks(store, op, done);
    case RF_STORE_FORGET_MARKS:
        return rf_model_forget_marks(store, op, done);
    case RF_STORE_LIST_LOSSES:
        done->status = RF_STORE_ABSENT;
        return rf_result(RF_OK);
    case RF_STORE_END_LOSS:
    case RF_STORE_QUERY:
        return rf_result(RF_OK); /* FAILED: the model keeps no losses, and has no indexes */
    case RF_STORE_FENCE_BALLOTS:
        return fence_ballots(store, op, done);
    default:
        rf_unreachable();
    }
}

static struct rf_result submit(void *argument, struct rf_store_op *op,
                               struct rf_store_done *ret_done)
{
    struct rf_model_store *store = argument;
    rf_assert(store->magic == MODEL_MAGIC);
    struct rf_store_done done = {.kind = op->kind, .tag = op->tag, .status = RF_STORE_FAILED};
    struct rf_result     result = rf_result(RF_OK);
    if (op->layout != 0 && op->layout != store->layout) {
        done.status = RF_STORE_DIFFERS;
    } else if (rf_store_op_is_unfilled(op)) {
        done.status = RF_STORE_CANNOT_SAY;
        done.is_refilling = true;
    } else {
        result = dispatch(store, op, &done);
    }
    rf_store_op_drop(op);
    if (rf_ok(result)) {
        *ret_done = done;
    }
    return result;
}

static uint32_t poll_ready(void *argument, struct rf_store_done *ret_done, uint32_t max)
{
    struct rf_model_store *store = argument;
    uint32_t               n = store->n_ready < max ? store->n_ready : max;
    if (n == 0) {
        return 0;
    }
    memcpy(ret_done, store->ready, sizeof(*ret_done) * n);
    memmove(store->ready, store->ready + n, sizeof(*ret_done) * (store->n_ready - n));
    store->n_ready -= n;
    return n;
}

const struct rf_store_ops rf_model_ops = {.submit = submit, .poll = poll_ready};

/* ---- Sync and crash ----------------------------------------------------------------------- */

bool rf_model_sync_begin(struct rf_model_store *store)
{
    if (store->writing != 0 || store->n_waiting == 0) {
        return false;
    }
    store->writing = store->seq;
    return true;
}

static void push_ready(struct rf_model_store *store, const struct rf_store_done *done)
{
    if (store->n_ready == store->cap_ready) {
        store->cap_ready = store->cap_ready == 0 ? 16 : store->cap_ready * 2;
        store->ready = rf_mem_realloc(store->ready, sizeof(*store->ready) * store->cap_ready);
        rf_assert(store->ready != NULL);
    }
    store->ready[store->n_ready++] = *done;
}

/* Takes the changes up to `seq` into the durable map; the rest of `waiting` moves to the front. */
static void settle(struct rf_model_store *store, uint64_t seq, bool answers)
{
    uint32_t done = 0;
    for (; done < store->n_waiting && store->waiting[done].seq <= seq; done++) {
        struct rf_model_pending *pending = &store->waiting[done];
        if (pending->is_row) {
            map_merge(&store->durable, &pending->row);
            rf_blob_drop(pending->row.row.blob);
        } else if (answers) {
            push_ready(store, &pending->done);
        } else {
            rf_blob_drop(rf_store_done_blob(&pending->done));
        }
    }
    if (done != 0 && done != store->n_waiting) {
        memmove(store->waiting, store->waiting + done,
                sizeof(*store->waiting) * (store->n_waiting - done));
    }
    store->n_waiting -= done;
}

void rf_model_sync_end(struct rf_model_store *store)
{
    rf_assert(store->writing >= store->synced);
    settle(store, store->writing, true);
    store->synced = store->writing;
    store->writing = 0;
}

void rf_model_crash(struct rf_model_store *store, struct rf_rng *rng)
{
    uint64_t open = store->seq - store->synced;
    settle(store, store->synced + rf_rng_below(rng, open + 1), false);
    drop_waiting(store);
    store->synced = store->seq;
    store->repairs = (struct rf_repair_memo){0};
    rf_mem_free(store->promises);
    store->promises = NULL;
    store->bound = (struct rf_version){store->promised.hlc, UINT64_MAX};
    map_clear(&store->live);
    for (uint32_t i = 0; i < store->durable.n; i++) {
        map_merge(&store->live, &store->durable.rows[i]);
    }
    rf_stamp_memo_fini(&store->stamps);
    rf_stamp_memo_init(&store->stamps, store->config.memo_bytes);
    raise_stamp_floor(store);
    rf_model_load_marks(store);
}

/* ---- Looking inside ----------------------------------------------------------------------- */

const struct rf_row *rf_model_find(const struct rf_model_store *store, uint64_t table,
                                   uint64_t token, struct rf_slice key)
{
    const struct rf_model_row *found = map_find(&store->durable, table, token, key);
    return found == NULL ? NULL : &found->row;
}

uint64_t rf_model_digest(const struct rf_model_store *store)
{
    uint64_t digest = 0;
    for (uint32_t i = 0; i < store->durable.n; i++) {
        const struct rf_model_row *row = &store->durable.rows[i];
        uint64_t                   facts[6] = {row->table,           row->token,
                                               row->row.version.hlc, row->row.version.writer,
                                               row->row.expiry_ms,   row->row.flags};
        digest = rf_hash64(rf_slice(facts, sizeof(facts)), digest);
        digest = rf_hash64(row->row.key, digest);
        digest = rf_hash64(row->row.value, digest);
    }
    return digest;
}
