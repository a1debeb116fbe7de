/* The control machines of three nodes, each with a store of four partitions that keeps its rows in one list and its marks
 * by store_api/marks.h. Nothing but comparisons and rebuilds moves rows between them. */
#ifndef RF_REPAIR_UTIL_H
#define RF_REPAIR_UTIL_H

#ifndef CONTROL_PARTITIONS
#define CONTROL_PARTITIONS 4
#endif
#define CONTROL_REPAIR_US 5000000

#include "control_util.h"

#include "format/codec.h"
#include "store_api/marks.h"
#include "format/set.h"
#include "store_api/table_traits.h"
#include "plugins/call/guard.h"
#include "ring/map_tables.h"
#include "ring/ranges.h"

#define TABLE 99u
#define TABLES_MAX 50u
#define SPANS_MAX 8192u
#define ROWS_MAX 20000u
#define GRACE_MS 600000u
#define RECORD_TOKEN UINT64_C(0x1234567812345678)
#define DONE_MAX 1024u

struct store {
    struct rf_row    rows[ROWS_MAX];   /* by token and key */
    uint64_t         tokens[ROWS_MAX]; /* of the rows */
    uint32_t         n;
    struct rf_marks *marks[CONTROL_PARTITIONS];
    uint32_t         n_scans, n_rows_scanned;
    uint32_t         n_taken;        /* rows that partners have sent */
    uint32_t         n_record_scans; /* that have found the record */
    struct rf_loss   loss;           /* id 0: none */
    struct rf_loss   second;         /* another one in that partition; it hides nothing */
    uint32_t         n_forgets;      /* of marks */
    uint32_t         loss_partition;
    bool             unreadable;    /* scans of partition 0 fail, as with too many bad blocks */
    struct rf_row    record;        /* of an idempotency key; without key: none */
    uint8_t          more_records;  /* like it, whose keys end with 1, 2 and so on */
    uint64_t         records_taken; /* a bit for the last byte of each key */
    uint64_t         promised;      /* the highest ballot */
    uint64_t
        layout; /* it refuses to give rows for another one, as the real store does; 0: it gives them */
};

struct bench {
    struct cluster cluster; /* first: the host's function casts back */
    struct store   stores[NODES];
    struct {
        uint32_t             node;
        struct rf_store_done done;
        uint64_t             at_us;
    } done[DONE_MAX], slow[DONE_MAX];
    uint32_t             n_done, n_slow;
    uint64_t             slow_us;    /* node 2 takes so long to add up all its rows of a range */
    uint64_t             sum_row_us; /* every node takes so long for each row that it adds up */
    struct rf_view      *view;
    struct rf_plugin_use plugin;
    uint8_t              copies;
    struct rf_regions    regions;    /* in place of `copies` */
    bool                 writes_all; /* all owners must acknowledge a write; else a majority */
    bool                 siblings;   /* the table keeps them */
    bool                 restoring;
    uint32_t
        n_groups; /* of keys, whose order is the reverse of their numbers; 0: the table has none */
    uint32_t n_tables;    /* all have the same rows and marks */
    uint32_t overwrite;   /* a tenth of so many items is written again after each scan for sums */
    uint32_t overwritten; /* ids of earlier versions that a scan lists with that of each row */
    uint32_t row_bytes;   /* that a scan reads from files for each row; 0: all rows are in memory */
    uint32_t lost_cuts;   /* so many scans for the sums of a cut span meet a brief loss */
    uint32_t lose;        /* after so many messages one is lost; 0: none */
    bool     loses_ranges; /* the stores answer no RF_STORE_SET_RANGES */
    bool     holds_rows;   /* the next message with rows stays in `held` */
    struct {
        uint32_t        from, to;
        struct rf_blob *frame;
    } held;
};

/* ---- The store ---------------------------------------------------------------------------- */

static inline uint64_t token_of(const struct bench *bench, struct rf_slice key)
{
    return rf_view_token(bench->view, &bench->view->tables[0], key);
}

static inline uint32_t seek(const struct store *store, uint64_t token, struct rf_slice key)
{
    uint32_t low = 0;
    uint32_t high = store->n;
    while (low < high) {
        uint32_t middle = low + (high - low) / 2;
        uint64_t there = store->tokens[middle];
        bool     below =
            there != token ? there < token : rf_slice_cmp(store->rows[middle].key, key) < 0;
        low = below ? middle + 1 : low;
        high = below ? high : middle;
    }
    return low;
}

/* As memmove, which copies single bytes under gcc's AddressSanitizer. */
static inline void move_bytes(void *to, const void *from, size_t size)
{
    static struct rf_row between[ROWS_MAX];
    memcpy(between, from, size);
    memcpy(to, between, size);
}

static inline void put(struct bench *bench, uint32_t node, const struct rf_row *row)
{
    struct store *store = &bench->stores[node];
    uint64_t      token = token_of(bench, row->key);
    uint32_t      at = seek(store, token, row->key);
    bool          there = at < store->n && rf_slice_eq(store->rows[at].key, row->key);
    if (there && bench->siblings) {
        struct rf_row sum;
        struct rf_row present = store->rows[at];
        assert_rc_ok(rf_row_join(&present, row, &sum));
        assert_rc_ok(rf_row_copy(&sum, &store->rows[at]));
        if (!rf_slice_eq(sum.value, present.value)) {
            (void)rf_marks_late(store->marks[token % CONTROL_PARTITIONS], token, row->version.hlc);
        }
        rf_blob_drop(sum.blob);
        rf_blob_drop(present.blob);
        return;
    }
    if (there && rf_row_compare(&store->rows[at], row) >= 0) {
        return;
    }
    (void)rf_marks_late(store->marks[token % CONTROL_PARTITIONS], token, row->version.hlc);
    if (there) {
        rf_blob_drop(store->rows[at].blob);
    } else {
        assert_true(store->n < ROWS_MAX);
        move_bytes(&store->rows[at + 1], &store->rows[at], sizeof(*row) * (store->n - at));
        move_bytes(&store->tokens[at + 1], &store->tokens[at], sizeof(token) * (store->n - at));
        store->tokens[at] = token;
        store->n++;
    }
    assert_rc_ok(rf_row_copy(row, &store->rows[at]));
}

/* Spans ascend, and so do the tokens of a scan: `at` is where the search begins, and moves on to the token's span. */
static inline bool is_in(struct rf_slice spans, uint64_t token, uint32_t *at)
{
    for (; *at < spans.size / RF_SPAN_SIZE; ++*at) {
        struct rf_span span = rf_span_at(spans, *at);
        if (token <= span.last) {
            return token >= span.first;
        }
    }
    return false;
}

static inline bool is_lost(const struct store *store, const struct rf_store_op *op,
                           struct rf_span span)
{
    return store->loss.id != 0 && store->loss_partition == op->partition &&
           !op->as.scan.ignore_losses && span.first <= store->loss.span.last &&
           span.last >= store->loss.span.first;
}

static inline void scan(struct bench *bench, struct store *store, const struct rf_store_op *op,
                        struct rf_store_done *done, struct rf_buf *buf)
{
    struct rf_sum sums[SPANS_MAX] = {0};
    uint32_t      n_spans = (uint32_t)(op->as.scan.spans.size / RF_SPAN_SIZE);
    uint32_t      span = 0;
    store->n_scans++;
    if (op->layout != 0 && store->layout != 0 && op->layout != store->layout) {
        done->status = RF_STORE_DIFFERS;
        return;
    }
    if (store->unreadable && op->partition == 0) {
        done->status = RF_STORE_CANNOT_SAY;
        return;
    }
    done->status = RF_STORE_FOUND;
    assert_true(n_spans <= SPANS_MAX);
    for (uint32_t i = seek(store, op->as.scan.tokens.first, op->as.scan.after_key);
         i < store->n && span < n_spans; i++) {
        const struct rf_row *row = &store->rows[i];
        uint64_t             token = store->tokens[i];
        bool                 asked =
            token % CONTROL_PARTITIONS == op->partition && is_in(op->as.scan.spans, token, &span);
        if (token == op->as.scan.tokens.last && op->as.scan.end_key.size != 0 &&
            rf_slice_cmp(row->key, op->as.scan.end_key) >= 0) {
            break;
        }
        uint64_t item = asked ? rf_item_hash(&bench->view->tables[0].groups, token, row->key) : 0;
        uint64_t check = asked ? rf_scan_check(&op->as.scan, item, row) : 0;
        if (check == 0 ||
            (token == op->as.scan.tokens.first && rf_slice_eq(row->key, op->as.scan.after_key))) {
            continue;
        }
        if (op->as.scan.gather != RF_GATHER_SUMS
                ? buf->size >= op->as.scan.max_bytes
                : op->as.scan.max_bytes != 0 && done->as.scan.read_bytes >= op->as.scan.max_bytes) {
            done->as.scan.more = true;
            break;
        }
        store->n_rows_scanned++;
        done->as.scan.read_bytes += bench->row_bytes;
        done->as.scan.last_token = token;
        done->as.scan.last_key = row->key;
        sums[span].rows++;
        sums[span].checks += check;
        for (uint32_t k = 0; op->as.scan.gather == RF_GATHER_IDS && k < bench->overwritten; k++) {
            rf_row_id_encode(buf, (struct rf_row_id){item, row->version.hlc - 1, k});
        }
        if (op->as.scan.gather != RF_GATHER_SUMS) {
            rf_gather_row(buf, op->as.scan.gather, row, item, check);
        }
    }
    bool any_lost = false;
    bool is_cut_lost =
        op->as.scan.gather == RF_GATHER_SUMS && n_spans == 16 && bench->lost_cuts != 0;
    bench->lost_cuts -= is_cut_lost;
    for (uint32_t i = 0; i < n_spans; i++) {
        bool lost = is_cut_lost || is_lost(store, op, rf_span_at(op->as.scan.spans, i));
        any_lost = any_lost || lost;
        if (op->as.scan.gather == RF_GATHER_SUMS) {
            rf_sum_encode(buf, lost ? (struct rf_sum){RF_SUM_LOST, 0} : sums[i]);
        }
    }
    if (any_lost && op->as.scan.gather != RF_GATHER_SUMS) {
        done->status = RF_STORE_CANNOT_SAY;
    }
}

static inline void write_item(struct bench *bench, uint32_t i, uint32_t nodes, uint32_t size);

static inline void scan_records(const struct store *store, const struct rf_scan_op *op,
                                struct rf_scan_done *done, struct rf_buf *buf)
{
    static uint8_t key[RF_IDEM_HASH];
    struct rf_row  record = store->record;
    record.key.data = memcpy(key, record.key.data, sizeof(key));
    for (uint8_t i = 0; i <= store->more_records && !done->more; i++) {
        key[RF_IDEM_HASH - 1] = i;
        if (rf_slice_cmp(record.key, op->after_key) > 0 &&
            (op->end_key.size == 0 || rf_slice_cmp(record.key, op->end_key) < 0)) {
            rf_row_encode(buf, &record);
            *done = (struct rf_scan_done){.more = buf->size >= op->max_bytes,
                                          .last_token = RECORD_TOKEN,
                                          .last_key = record.key};
        }
    }
}

/* Rows of a partner. */
static inline void take(struct bench *bench, uint32_t node, const struct rf_store_op *op)
{
    struct store   *store = &bench->stores[node];
    struct rf_slice rest = op->as.ingest.rows;
    struct rf_row   row;
    while (rest.size != 0) {
        assert_rc_ok(rf_row_decode(&rest, &row));
        assert_true(rf_table_token(op->table, &op->as.ingest.groups, &row, op->as.ingest.seed) %
                        CONTROL_PARTITIONS ==
                    op->partition);
        if (op->table == TABLE) {
            store->n_taken++;
            put(bench, node, &row);
        } else if (op->table == RF_TABLE_IDEMPOTENCY) {
            rf_blob_drop(store->record.blob);
            assert_rc_ok(rf_row_copy(&row, &store->record));
            store->records_taken |= UINT64_C(1) << row.key.data[RF_IDEM_HASH - 1];
        }
    }
}

/* Puts what an operation has encoded into its completion. */
static inline void attach(struct rf_store_done *done, struct rf_buf *buf)
{
    size_t size = buf->size;
    if (done->kind == RF_STORE_SCAN) {
        rf_buf_append_slice(buf, done->as.scan.last_key);
    }
    struct rf_blob *blob = rf_blob_copy(rf_buf_slice(buf));
    struct rf_slice bytes = rf_slice(blob->data, size);
    if (done->kind == RF_STORE_SCAN) {
        done->as.scan.gathered = bytes;
        done->as.scan.last_key.data = blob->data + size;
        done->as.scan.blob = blob;
    } else if (done->kind == RF_STORE_GET_MARKS) {
        done->as.get_marks.marks = bytes;
        done->as.get_marks.blob = blob;
    } else if (done->kind == RF_STORE_LIST_LOSSES) {
        done->as.list_losses = (struct rf_list_losses_done){.losses = bytes, .blob = blob};
    } else {
        rf_blob_drop(blob);
    }
}

static inline enum rf_store_status list_losses(const struct store *store, uint32_t partition,
                                               struct rf_buf *buf)
{
    if (store->loss.id != 0 && store->loss_partition == partition) {
        rf_loss_encode(buf, &store->loss);
    }
    if (store->second.id != 0 && store->loss_partition == partition) {
        rf_loss_encode(buf, &store->second);
    }
    return buf->size != 0 ? RF_STORE_FOUND : RF_STORE_ABSENT;
}

static inline void end_loss(struct store *store, const struct rf_store_op *op)
{
    struct rf_loss *loss = op->as.end_loss.id == store->loss.id ? &store->loss : &store->second;
    assert_true(op->partition == store->loss_partition && op->as.end_loss.id == loss->id);
    loss->id = 0;
}

static inline void do_store(struct bench *bench, uint32_t node, const struct rf_store_op *op)
{
    if (bench->loses_ranges && op->kind == RF_STORE_SET_RANGES) {
        return;
    }
    struct store        *store = &bench->stores[node];
    struct rf_buf        buf = {0};
    struct rf_store_done done = {.kind = op->kind, .status = RF_STORE_STORED, .tag = op->tag};
    struct rf_marks    **marks = &store->marks[op->partition];
    uint32_t             scanned_before = store->n_rows_scanned;
    assert_true(op->table != 0 || op->kind == RF_STORE_LIST_LOSSES); /* as the real store */
    if (op->kind == RF_STORE_INGEST) {
        take(bench, node, op);
    }
    if (op->kind == RF_STORE_APPLY && op->table == TABLE) {
        assert_true(op->token == token_of(bench, op->as.apply.row.key));
        put(bench, node, &op->as.apply.row);
    } else if (op->kind == RF_STORE_SCAN && op->table >= TABLE) {
        scan(bench, store, op, &done, &buf);
    } else if (op->kind == RF_STORE_SCAN) { /* there are no hints */
        uint32_t span = 0;
        bool     found = op->table == RF_TABLE_IDEMPOTENCY && store->record.key.size != 0 &&
                         is_in(op->as.scan.spans, RECORD_TOKEN, &span) &&
                         RECORD_TOKEN % CONTROL_PARTITIONS == op->partition;
        done.status = found ? RF_STORE_FOUND : RF_STORE_ABSENT;
        store->n_record_scans += found;
        if (found) {
            scan_records(store, &op->as.scan, &done.as.scan, &buf);
        }
    } else if (op->kind == RF_STORE_FENCE_BALLOTS) {
        store->promised =
            op->as.fence.floor_hlc > store->promised ? op->as.fence.floor_hlc : store->promised;
        done.as.fence.highest_hlc = store->promised;
    } else if (op->kind == RF_STORE_SET_RANGES) {
        assert_rc_ok(rf_marks_set_ranges(marks, op->as.set_ranges.ranges, NULL));
    } else if (op->kind == RF_STORE_GET_MARKS) {
        const struct rf_get_marks_op *get = &op->as.get_marks;
        done.as.get_marks.ticket = rf_marks_begin(*marks, get->peer, get->up_to, get->spans, &buf);
    } else if (op->kind == RF_STORE_RAISE_MARKS) {
        const struct rf_raise_marks_op *raise = &op->as.raise_marks;
        rf_marks_raise(*marks, raise->peer, raise->up_to, raise->ticket, raise->spans);
    } else if (op->kind == RF_STORE_LIST_LOSSES) {
        done.status = list_losses(store, op->partition, &buf);
    } else if (op->kind == RF_STORE_END_LOSS) {
        end_loss(store, op);
    } else if (op->kind == RF_STORE_FORGET_MARKS) {
        store->n_forgets++;
        (void)rf_marks_forget(*marks, op->as.forget_marks.peer, op->as.forget_marks.tokens);
    }
    attach(&done, &buf);
    if (op->kind == RF_STORE_SCAN && op->as.scan.gather == RF_GATHER_SUMS &&
        op->partition + 1 == CONTROL_PARTITIONS) {
        for (uint32_t i = 0; i < bench->overwrite; i += 10) {
            write_item(bench, i + store->n_scans % 10, 7, 10);
        }
    }
    rf_buf_fini(&buf);
    assert_true(bench->n_done < DONE_MAX);
    uint64_t takes_us = 0;
    if (op->kind == RF_STORE_SCAN && op->as.scan.gather == RF_GATHER_SUMS) {
        takes_us = (store->n_rows_scanned - scanned_before) * bench->sum_row_us;
    }
    if (node == 2 && op->kind == RF_STORE_SCAN && op->partition == 0 && op->as.scan.exact) {
        takes_us += bench->slow_us;
    }
    if (takes_us != 0) {
        bench->slow[bench->n_slow].node = node;
        bench->slow[bench->n_slow].at_us = bench->cluster.now.mono_us + takes_us;
        bench->slow[bench->n_slow++].done = done;
        return;
    }
    bench->done[bench->n_done].node = node;
    bench->done[bench->n_done++].done = done;
}

/* ---- The cluster -------------------------------------------------------------------------- */

static inline int32_t place_next(const struct rf_placement_in *in, struct rf_placement_out *out)
{
    for (uint32_t p = 0; p < in->n_positions; p++) {
        for (uint32_t i = 0; i < in->copies; i++) {
            out->replicas[p * in->copies + i] = (uint16_t)((in->owners[p] + i) % in->n_nodes);
        }
    }
    return RF_OK;
}

/* A definition in the map has three digits: n, write quorum, read quorum. */
static inline void take_shape(const struct rf_map *map, struct rf_table *table)
{
    const struct rf_map_table *defined = rf_map_table(map, "t");
    if (defined != NULL) {
        table->side[0].copies = (uint8_t)(defined->text->data[0] - '0');
        table->side[0].write_quorum = (uint8_t)(defined->text->data[1] - '0');
        table->side[0].read_quorum = (uint8_t)(defined->text->data[2] - '0');
    }
    if (defined != NULL && defined->next != NULL) {
        table->is_reshaped = true;
        table->side[1].placement = table->side[0].placement;
        table->side[1].copies = (uint8_t)(defined->next->data[0] - '0');
        table->side[1].write_quorum = (uint8_t)(defined->next->data[1] - '0');
        table->side[1].read_quorum = (uint8_t)(defined->next->data[2] - '0');
    }
}

static inline void build_view(struct bench *bench, const struct rf_control *control)
{
    struct rf_table tables[TABLES_MAX];
    struct rf_table table = {.id = TABLE,
                             .name = "t",
                             .side[0].copies = bench->copies,
                             .side[0].write_quorum =
                                 bench->writes_all ? bench->copies : bench->copies / 2 + 1,
                             .side[0].read_quorum = bench->copies / 2 + 1,
                             .keeps_siblings = bench->siblings,
                             .restoring = bench->restoring,
                             .tombstone_grace_ms = GRACE_MS};
    table.side[0].placement = &bench->plugin;
    table.side[0].regions = bench->regions;
    table.groups = (struct rf_key_groups){bench->n_groups != 0, 1, "/"};
    take_shape(rf_control_map(control), &table);
    for (uint32_t t = 0; t < bench->n_tables; t++) {
        tables[t] = table;
        tables[t].id = TABLE + t;
        snprintf(tables[t].name, sizeof(tables[t].name), "t%02u", t);
    }
    rf_view_drop(bench->view);
    assert_rc_ok(rf_control_view(control, 42, tables, bench->n_tables, NULL, &bench->view));
}

static inline void host(struct cluster *cluster, uint32_t node, const struct rf_effect *effect)
{
    struct bench *bench = (struct bench *)cluster;
    if (effect->kind == RF_FX_STORE) {
        do_store(bench, node, &effect->as.store);
        rf_blob_drop(rf_store_op_blob(&effect->as.store));
    }
}

static inline void hold_rows(struct bench *bench)
{
    struct cluster   *cluster = &bench->cluster;
    struct rf_blob   *frame = cluster->queue[cluster->first].frame;
    struct rf_message message;
    assert_rc_ok(rf_message_decode(rf_slice(frame->data, frame->size), &message));
    if (message.kind == RF_MSG_ROWS) {
        bench->held.from = cluster->queue[cluster->first].from;
        bench->held.to = cluster->queue[cluster->first].to;
        bench->held.frame = rf_blob_copy(rf_slice(frame->data, frame->size));
        bench->holds_rows = false;
        lose_one(cluster);
    }
}

static inline void release_rows(struct bench *bench)
{
    struct cluster *cluster = &bench->cluster;
    uint32_t        at = (cluster->first + cluster->n++) % QUEUE_MAX;
    cluster->queue[at].from = bench->held.from;
    cluster->queue[at].to = bench->held.to;
    cluster->queue[at].frame = bench->held.frame;
}

/* Runs all machines until none has anything to do at this time. */
static inline void settle(struct bench *bench)
{
    struct cluster *cluster = &bench->cluster;
    while (bench->n_slow != 0 && bench->slow[0].at_us <= cluster->now.mono_us) {
        bench->done[bench->n_done++] = bench->slow[0];
        move_bytes(&bench->slow[0], &bench->slow[1], sizeof(bench->slow[0]) * --bench->n_slow);
    }
    for (bool busy = true; busy;) {
        if (bench->lose != 0 && cluster->n != 0 && --bench->lose == 0) {
            lose_all(cluster);
        }
        if (bench->holds_rows && cluster->n != 0) {
            hold_rows(bench);
        }
        deliver(cluster);
        busy = bench->n_done != 0;
        for (uint32_t i = 0; i < bench->n_done; i++) {
            struct rf_event event = {.kind = RF_EV_STORED, .as.stored = bench->done[0].done};
            uint32_t        node = bench->done[0].node;
            move_bytes(&bench->done[0], &bench->done[1], sizeof(bench->done[0]) * --bench->n_done);
            if (cluster->controls[node] != NULL) {
                step(cluster, node, &event);
            }
            rf_blob_drop(rf_store_done_blob(&event.as.stored));
        }
        for (uint32_t i = 0; i < NODES; i++) {
            struct rf_event tick = {.kind = RF_EV_TICK};
            if (cluster->controls[i] != NULL && cluster->wake_at_us[i] <= cluster->now.mono_us) {
                step(cluster, i, &tick);
                busy = true;
            }
        }
    }
}

static inline void seconds(struct bench *bench, uint32_t n)
{
    for (uint32_t i = 0; i < n * 10; i++) {
        bench->cluster.now.mono_us += 100000;
        bench->cluster.now.wall_ms += 100;
        settle(bench);
    }
}

static inline void publish_view(struct bench *bench)
{
    build_view(bench, bench->cluster.controls[0]);
    for (uint32_t i = 0; i < NODES; i++) {
        struct rf_event event = {.kind = RF_EV_VIEW, .as.view = bench->view};
        step(&bench->cluster, i, &event);
    }
}

static inline struct bench *start_table(uint8_t copies, bool siblings)
{
    static const struct rf_placement_ops ops = {.place = place_next};
    struct bench                        *bench = RF_NEW(struct bench);
    bench->plugin.ops = &ops;
    bench->copies = copies;
    bench->siblings = siblings;
    bench->n_tables = 1;
    bench->cluster.now = (struct rf_time){.mono_us = 5000000, .wall_ms = 1750000000000};
    bench->cluster.host = host;
    for (uint32_t i = 0; i < NODES; i++) {
        struct rf_control_config config = config_of(i, 1);
        assert_rc_ok(rf_control_new(&config, &bench->cluster.controls[i]));
    }
    seconds(bench, 10);
    publish_view(bench);
    return bench;
}

static inline struct bench *start(uint8_t copies)
{
    return start_table(copies, false);
}

static inline void crash(struct bench *bench, uint32_t node)
{
    rf_control_free(bench->cluster.controls[node]);
    bench->cluster.controls[node] = NULL;
}

static inline void stop(struct bench *bench)
{
    lose_all(&bench->cluster);
    for (uint32_t i = 0; i < NODES; i++) {
        rf_control_free(bench->cluster.controls[i]);
        for (uint32_t r = 0; r < bench->stores[i].n; r++) {
            rf_blob_drop(bench->stores[i].rows[r].blob);
        }
        rf_blob_drop(bench->stores[i].record.blob);
        for (uint32_t p = 0; p < CONTROL_PARTITIONS; p++) {
            rf_marks_free(bench->stores[i].marks[p]);
        }
    }
    for (uint32_t i = 0; i < bench->n_done; i++) {
        rf_blob_drop(rf_store_done_blob(&bench->done[i].done));
    }
    rf_view_drop(bench->view);
    rf_mem_free(bench);
}

/* ---- Rows --------------------------------------------------------------------------------- */

/* Writes the row as item `i` at the nodes of the mask, as far as they own it. In a table with siblings the row becomes a value of
 * the store `row.version.writer`, which replaces the earlier values of that store. */
static inline void write_row(struct bench *bench, uint32_t i, uint32_t nodes, struct rf_row row)
{
    char key[24];
    if (bench->n_groups != 0) {
        snprintf(key, sizeof(key), "%u/%05u", i % bench->n_groups, 99999 - i);
    } else {
        snprintf(key, sizeof(key), "k%u", i);
    }
    row.key = rf_slice_str(key);
    if (bench->siblings) {
        struct rf_set_write write = {.dot = row.version, .value = row.value};
        assert_rc_ok(rf_set_write(&(struct rf_row){.key = row.key}, &write, &row));
    }
    const uint16_t *replicas =
        rf_view_replicas(bench->view, &bench->view->tables[0], token_of(bench, row.key));
    for (uint32_t r = 0; r < bench->view->tables[0].side[0].n_serving; r++) {
        uint64_t id = bench->view->ring->members[replicas[r]].node;
        uint32_t node = (uint32_t)(id >> 12) - 1;
        if ((nodes >> node & 1) != 0) {
            put(bench, node, &row);
        }
    }
    rf_blob_drop(row.blob);
}

/* A row with a value of `size` bytes, whose version is so old. */
static inline struct rf_row aged_row(const struct bench *bench, uint64_t age_ms, uint32_t counter,
                                     uint32_t size)
{
    static char value[200000];
    return (struct rf_row){
        .version = {rf_hlc_make(bench->cluster.now.wall_ms - age_ms, (uint16_t)counter), 0x100},
        .value = rf_slice(value, size)};
}

/* Writes item `i` with the present time. */
static inline void write_item(struct bench *bench, uint32_t i, uint32_t nodes, uint32_t size)
{
    write_row(bench, i, nodes, aged_row(bench, 0, i, size));
}

/* The node's row of the key; NULL: it has none. */
static inline const struct rf_row *find(struct bench *bench, uint32_t node, const char *key)
{
    struct rf_slice      name = rf_slice_str(key);
    uint32_t             at = seek(&bench->stores[node], token_of(bench, name), name);
    const struct rf_row *row = &bench->stores[node].rows[at];
    return at < bench->stores[node].n && rf_slice_eq(row->key, name) ? row : NULL;
}

/* A partition of the node has lost its newest rows, and the versions are not known. */
static inline void lose_partition(struct bench *bench, uint32_t node, uint32_t partition)
{
    struct store *store = &bench->stores[node];
    uint32_t      kept = 0;
    for (uint32_t i = 0; i < store->n; i++) {
        bool lost = store->tokens[i] % CONTROL_PARTITIONS == partition && i % 3 != 0;
        if (lost) {
            rf_blob_drop(store->rows[i].blob);
        } else {
            store->tokens[kept] = store->tokens[i];
            store->rows[kept++] = store->rows[i];
        }
    }
    store->n = kept;
    store->loss =
        (struct rf_loss){.table = TABLE, .id = 7, .span = {0, UINT64_MAX}, .max_hlc = UINT64_MAX};
    store->loss_partition = partition;
}

/* Values of a row, with or without siblings. */
static inline uint32_t count_values(const struct rf_row *row)
{
    struct rf_set set;
    assert_non_null(row);
    if ((row->flags & RF_ROW_SET) == 0) {
        return (row->flags & RF_ROW_TOMBSTONE) == 0;
    }
    assert_rc_ok(rf_set_open(row, &set));
    return set.n_values;
}

/* All pairs of the node, that it asks or that ask it: up to when are both sides equal? */
static inline uint64_t oldest_equal_ms(const struct bench *bench, uint32_t node)
{
    uint64_t oldest = UINT64_MAX;
    for (uint32_t i = 0; i < rf_control_n_repairs(bench->cluster.controls[node]); i++) {
        uint64_t equal_ms = rf_control_repair(bench->cluster.controls[node], i).oldest_equal_ms;
        oldest = equal_ms < oldest ? equal_ms : oldest;
    }
    return oldest;
}

/* Sums of counters over all nodes. */
static inline struct rf_repair_status total(const struct bench *bench)
{
    struct rf_repair_status sum = {0};
    for (uint32_t node = 0; node < NODES; node++) {
        const struct rf_control *control = bench->cluster.controls[node];
        for (uint32_t i = 0; i < rf_control_n_repairs(control); i++) {
            struct rf_repair_status status = rf_control_repair(control, i);
            sum.comparisons += status.comparisons;
            sum.differences += status.differences;
            sum.rows_sent += status.rows_sent;
            sum.rows_received += status.rows_received;
            sum.bytes_sent += status.bytes_sent;
            sum.bytes_received += status.bytes_received;
        }
    }
    return sum;
}

/* How many rows are not the same at all their owners? */
static inline uint32_t count_differences(const struct bench *bench)
{
    uint32_t n = 0;
    for (uint32_t node = 0; node < NODES; node++) {
        for (uint32_t i = 0; i < bench->stores[node].n; i++) {
            const struct rf_row *row = &bench->stores[node].rows[i];
            uint64_t             token = token_of(bench, row->key);
            const uint16_t      *replicas =
                rf_view_replicas(bench->view, &bench->view->tables[0], token);
            for (uint32_t r = 0; r < bench->view->tables[0].side[0].n_serving; r++) {
                uint64_t            id = bench->view->ring->members[replicas[r]].node;
                const struct store *other = &bench->stores[(id >> 12) - 1];
                uint32_t            at = seek(other, token, row->key);
                n += at == other->n || !rf_slice_eq(other->rows[at].key, row->key) ||
                     rf_row_compare(&other->rows[at], row) != 0 ||
                     (bench->siblings && !rf_slice_eq(other->rows[at].value, row->value));
            }
        }
    }
    return n;
}

#endif
