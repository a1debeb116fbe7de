/* Hinted handoff: gives the hints in this node's store to their targets when those are alive
 * (S42-S50). Walks RF_TABLE_HINTS partition by partition; the hints of one target lie together, so
 * a target that is dead is passed over with one jump. One batch at a time: write to the targets,
 * remove what was acknowledged, rest as long as the batch took, so that a slow receiver is asked at
 * most half of the time (S47). Nothing of this is kept in memory: after a restart the walk simply
 * finds the hints again (S46). */
#include "core/control/machine.h"
#include "ring/map_tables.h"
#include "core/hint.h"

#define BATCH_BYTES (64u * 1024)
#define BATCH_TIMEOUT_US 3000000u
#define RETRY_MIN_US 1000000u /* the longest pause after one failure of a target; it doubles */
#define RETRY_MAX_US 60000000u

/* Ids of messages and store operations name the batch and the item in it. */
static uint64_t make_id(const struct rf_handoff *handoff, uint32_t item)
{
    return rf_id_pack((struct rf_id){
        .machine = RF_CONTROL_SHARD, .index = (uint16_t)item, .generation = handoff->batch});
}

static struct rf_handoff_item *item_by_id(struct rf_handoff *handoff, uint64_t id)
{
    uint32_t item = rf_id_unpack(id).index;
    bool     current = handoff->state == RF_HANDOFF_BATCH && item < handoff->n_items &&
                       make_id(handoff, item) == id;
    return current ? &handoff->items[item] : NULL;
}

/* ---- The walk ----------------------------------------------------------------------------- */

static void scan(struct rf_control *control)
{
    rf_assert(control->handoff.partition < control->config.n_partitions);
    rf_assert(control->handoff.n_items == 0);
    struct rf_handoff *handoff = &control->handoff;
    handoff->batch++;
    handoff->state = RF_HANDOFF_SCAN;
    handoff->began_us = control->now.mono_us;
    handoff->due_us = control->now.mono_us + BATCH_TIMEOUT_US;
    struct rf_effect *effect = rf_effect_add(control->out, RF_FX_STORE);
    effect->as.store = (struct rf_store_op){
        .kind = RF_STORE_SCAN,
        .tag = make_id(handoff, 0xff),
        .table = RF_TABLE_HINTS,
        .partition = handoff->partition,
        .as.scan = {.tokens = {handoff->token, UINT64_MAX}, .max_bytes = BATCH_BYTES},
    };
    if (handoff->after != NULL) {
        effect->as.store.as.scan.after_key = rf_slice(handoff->after->data, handoff->after->size);
        effect->as.store.as.scan.blob = rf_blob_take(handoff->after);
    }
}

static void move_to(struct rf_handoff *handoff, uint64_t token, struct rf_blob *after)
{
    rf_blob_drop(handoff->after);
    handoff->token = token;
    handoff->after = after;
}

static void rest(struct rf_control *control, uint64_t time_us)
{
    control->handoff.state = RF_HANDOFF_REST;
    control->handoff.due_us = control->now.mono_us + time_us;
}

static void next_partition(struct rf_control *control)
{
    struct rf_handoff *handoff = &control->handoff;
    move_to(handoff, 0, NULL);
    handoff->partition++;
    if (handoff->partition < control->config.n_partitions) {
        scan(control);
        return;
    }
    handoff->partition = 0;
    rest(control, handoff->again ? 0 : control->config.hint_interval_us);
    handoff->again = false;
}

/* ---- A batch ------------------------------------------------------------------------------ */

static void remove_hint(struct rf_control *control, uint32_t index)
{
    rf_assert(index < control->handoff.n_items);
    struct rf_handoff      *handoff = &control->handoff;
    struct rf_handoff_item *item = &handoff->items[index];
    struct rf_effect       *effect = rf_effect_add(control->out, RF_FX_STORE);
    item->state = RF_HANDOFF_REMOVING;
    effect->as.store = (struct rf_store_op){
        .kind = RF_STORE_APPLY,
        .tag = make_id(handoff, index),
        .table = RF_TABLE_HINTS,
        .token = rf_hint_token(rf_hint_target(&item->hint)),
        .as.apply.mode = RF_APPLY_MERGE,
        .as.apply.row = {.version = item->hint.version,
                         .expiry_ms = item->hint.expiry_ms,
                         .flags = RF_ROW_TOMBSTONE,
                         .key = item->hint.key,
                         .blob = rf_blob_take(handoff->rows)},
    };
}

/* Sends the item with its own version and expiry (S45), an expired one as its bare marker (S50). */
static void send_item(struct rf_control *control, uint32_t index, uint64_t table,
                      const struct rf_row *row)
{
    rf_assert(index < control->handoff.n_items);
    struct rf_handoff *handoff = &control->handoff;
    uint64_t           target = rf_hint_target(&handoff->items[index].hint);
    struct rf_message *message = rf_control_send(control, target, RF_MSG_WRITE, NULL);
    message->request_id = make_id(handoff, index);
    message->mode = RF_WRITE_HINTED;
    message->budget_ms = BATCH_TIMEOUT_US / 1000;
    message->sent_ms = (uint32_t)(control->now.mono_us / 1000);
    message->table = table;
    message->row = *row;
    message->row.blob = rf_blob_take(handoff->rows);
    if (row->flags == 0 && row->expiry_ms != 0 &&
        row->expiry_ms <= rf_control_confirmed_ms(control)) {
        message->row.flags = RF_ROW_MARKER;
        message->row.value = rf_slice(NULL, 0);
    }
}

/* Can the hint never be of use? It is old, or its target or table is gone for good. */
static bool is_void(const struct rf_control *control, const struct rf_row *hint)
{
    return hint->expiry_ms <= rf_control_confirmed_ms(control) ||
           rf_map_is_gone(&control->maps.map, rf_hint_target(hint));
}

/* Takes one hint into the batch. */
static void take_hint(struct rf_control *control, const struct rf_row *hint)
{
    rf_assert(control->handoff.n_items < RF_HANDOFF_WINDOW);
    rf_assert(control->handoff.rows != NULL);
    struct rf_handoff *handoff = &control->handoff;
    uint32_t           index = handoff->n_items++;
    uint64_t           target = 0;
    uint64_t           table = 0;
    struct rf_row      row = {0};
    handoff->items[index] = (struct rf_handoff_item){.state = RF_HANDOFF_SENT, .hint = *hint};
    handoff->n_open++;
    bool usable = rf_ok(rf_hint_open(hint, &target, &table, &row));
    if (!usable || is_void(control, hint) || rf_map_has_dropped(&control->maps.map, table)) {
        handoff->items[index].expired = true;
        remove_hint(control, index);
        return;
    }
    send_item(control, index, table, &row);
}

/* Can hints be delivered to this target now? Yes to a live member, unless it has just failed. */
static bool can_deliver(struct rf_control *control, uint64_t target)
{
    const struct rf_node_entry *entry = rf_members_by_node(&control->members, target);
    return entry != NULL && rf_entry_is_reachable(entry) && target != control->config.self.node &&
           entry->hint_retry_us <= control->now.mono_us;
}

/* The scan begins with a hint that cannot be read. Its target is not known: the walk goes on behind
 * the scanned rows. Readable ones among them are not delivered while the damaged one is there. */
static bool pass_damaged(struct rf_control *control, uint64_t last_token)
{
    struct rf_handoff *handoff = &control->handoff;
    uint64_t           token = last_token > handoff->token ? last_token : handoff->token;
    control->stats.hints_damaged++;
    move_to(handoff, token + 1, NULL);
    return token != UINT64_MAX;
}

/* Reads the scanned rows up to a full batch or a target that cannot take its hints. Returns whether
 * the walk must go on behind what was read. */
static bool read_rows(struct rf_control *control, const struct rf_scan_done *scan)
{
    struct rf_handoff *handoff = &control->handoff;
    struct rf_slice    bytes = scan->gathered;
    struct rf_row      hint = {0};
    for (bool first = true; bytes.size != 0; first = false) {
        if (!rf_ok(rf_row_decode(&bytes, &hint)) || rf_hint_target(&hint) == 0) {
            return first ? pass_damaged(control, scan->last_token) && scan->more : true;
        }
        uint64_t token = rf_hint_token(rf_hint_target(&hint));
        if (!can_deliver(control, rf_hint_target(&hint)) && !is_void(control, &hint)) {
            move_to(handoff, token + 1, NULL);
            return token != UINT64_MAX;
        }
        move_to(handoff, token, rf_blob_copy(hint.key));
        if ((hint.flags & RF_ROW_TOMBSTONE) == 0) {
            take_hint(control, &hint);
        }
        if (handoff->n_items == RF_HANDOFF_WINDOW || handoff->after == NULL) {
            return true;
        }
    }
    return scan->more;
}

static void end_batch(struct rf_control *control)
{
    rf_assert(control->handoff.n_items <= RF_HANDOFF_WINDOW);
    struct rf_handoff *handoff = &control->handoff;
    uint64_t           took_us = control->now.mono_us - handoff->began_us;
    rf_blob_drop(handoff->rows);
    handoff->rows = NULL;
    handoff->n_items = 0;
    handoff->n_open = 0;
    rest(control, took_us < BATCH_TIMEOUT_US ? took_us : BATCH_TIMEOUT_US);
}

static void scanned(struct rf_control *control, const struct rf_store_done *done)
{
    struct rf_handoff *handoff = &control->handoff;
    if (handoff->state != RF_HANDOFF_SCAN || done->tag != make_id(handoff, 0xff)) {
        return;
    }
    rf_assert(handoff->n_items == 0);
    bool more = false; /* the partition has further hints */
    if (done->status == RF_STORE_FOUND) {
        handoff->state = RF_HANDOFF_BATCH;
        handoff->rows = rf_blob_take(done->as.scan.blob);
        handoff->due_us = control->now.mono_us + BATCH_TIMEOUT_US;
        more = read_rows(control, &done->as.scan);
    }
    if (handoff->n_items == 0 && more) {
        end_batch(control); /* there may be a million tombstones of delivered hints */
    } else if (handoff->n_items == 0) {
        rf_blob_drop(handoff->rows);
        handoff->rows = NULL;
        next_partition(control);
    }
}

/* ---- Answers ------------------------------------------------------------------------------ */

static void target_failed(struct rf_control *control, const struct rf_handoff_item *item)
{
    struct rf_node_entry *entry =
        rf_members_by_node(&control->members, rf_hint_target(&item->hint));
    control->stats.hints_failed++;
    if (entry == NULL || entry->hint_retry_us > control->now.mono_us) {
        return;
    }
    entry->hint_failures++;
    entry->hint_retry_us =
        control->now.mono_us +
        rf_rng_backoff(&control->rng, RETRY_MIN_US, RETRY_MAX_US, entry->hint_failures);
}

/* The target cannot use the table of this hint now: the walk goes on behind the table's hints. */
static void pass_table(struct rf_handoff *handoff, const struct rf_row *hint)
{
    uint8_t               border[RF_HINT_BORDER_SIZE];
    const struct rf_blob *after = handoff->after;
    bool inside = after != NULL && after->size > 16 && memcmp(after->data, hint->key.data, 16) == 0;
    if (inside) {
        rf_hint_border(hint, border);
        move_to(handoff, handoff->token, rf_blob_copy(rf_slice(border, sizeof(border))));
    }
}

static void close_item(struct rf_control *control, struct rf_handoff_item *item)
{
    rf_assert(control->handoff.n_open != 0);
    item->state = RF_HANDOFF_DONE;
    control->handoff.n_open--;
    if (control->handoff.n_open == 0) {
        end_batch(control);
    }
}

void rf_handoff_ack(struct rf_control *control, const struct rf_message *message)
{
    struct rf_handoff_item *item = item_by_id(&control->handoff, message->request_id);
    if (item == NULL || item->state != RF_HANDOFF_SENT ||
        message->from != rf_hint_target(&item->hint)) {
        return;
    }
    if (message->status == RF_STORE_STORED) {
        struct rf_node_entry *entry = rf_members_by_node(&control->members, message->from);
        if (entry != NULL) {
            entry->hint_failures = 0;
        }
        remove_hint(control, (uint32_t)(item - control->handoff.items));
        return;
    }
    /* A target that refuses this row may take the next one. */
    if (message->status == RF_STORE_BUSY || message->status == RF_STORE_FULL ||
        message->status == RF_STORE_DIFFERS) {
        target_failed(control, item);
    } else {
        control->stats.hints_failed++;
    }
    if (message->status == RF_STORE_FAILED || message->status == RF_STORE_NO_TABLE) {
        pass_table(&control->handoff, &item->hint);
    }
    close_item(control, item);
}

void rf_handoff_stored(struct rf_control *control, const struct rf_store_done *done)
{
    if (done->kind == RF_STORE_SCAN) {
        scanned(control, done);
        return;
    }
    struct rf_handoff_item *item = item_by_id(&control->handoff, done->tag);
    if (item == NULL || item->state != RF_HANDOFF_REMOVING) {
        return;
    }
    if (done->status == RF_STORE_STORED) {
        control->stats.hints_expired += item->expired;
        control->stats.hints_replayed += !item->expired;
    }
    close_item(control, item);
}

/* ---- Time --------------------------------------------------------------------------------- */

/* The batch or scan was not answered in time: targets without an answer count as failed. */
static void give_up(struct rf_control *control)
{
    struct rf_handoff *handoff = &control->handoff;
    for (uint32_t i = 0; i < handoff->n_items; i++) {
        if (handoff->items[i].state == RF_HANDOFF_SENT) {
            target_failed(control, &handoff->items[i]);
        }
    }
    end_batch(control);
}

void rf_handoff_run(struct rf_control *control)
{
    struct rf_handoff *handoff = &control->handoff;
    if (control->config.n_partitions == 0) {
        handoff->due_us = UINT64_MAX;
        return;
    }
    if (handoff->due_us == 0) {
        handoff->due_us = control->now.mono_us + control->config.hint_interval_us;
    }
    if (control->now.mono_us < handoff->due_us) {
        return;
    }
    if (handoff->state == RF_HANDOFF_REST) {
        scan(control);
    } else {
        give_up(control);
    }
}

void rf_handoff_alive(struct rf_control *control, struct rf_node_entry *entry)
{
    struct rf_handoff *handoff = &control->handoff;
    entry->hint_failures = 0;
    entry->hint_retry_us = 0;
    handoff->again = true;
    bool resting = handoff->state == RF_HANDOFF_REST && handoff->partition == 0 &&
                   handoff->token == 0 && handoff->after == NULL;
    if (resting && handoff->due_us != 0) {
        handoff->due_us = control->now.mono_us;
        handoff->again = false;
    }
}

void rf_handoff_fini(struct rf_control *control)
{
    rf_blob_drop(control->handoff.rows);
    rf_blob_drop(control->handoff.after);
    control->handoff = (struct rf_handoff){0};
}
