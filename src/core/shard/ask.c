/* Turns a question to a replica into an effect: STORE for this node, SEND for another one. Each effect holds a reference to
 * its row. */
#include "core/shard/ask.h"

#include "core/hint.h"
#include "format/index.h"

static struct rf_message *send(struct rf_shard *shard, struct rf_slot *slot, uint64_t node,
                               enum rf_message_kind kind)
{
    struct rf_effect *effect = rf_effect_add(shard->out, RF_FX_SEND);
    uint64_t          left_us =
        slot->deadline_us > shard->now.mono_us ? slot->deadline_us - shard->now.mono_us : 0;
    slot->waits_since_us = shard->now.mono_us;
    effect->node = node;
    struct rf_message *message = &effect->as.message;
    message->kind = kind;
    message->request_id = rf_slot_id(shard, slot);
    message->hlc = shard->clock.last;
    message->wall_ms = shard->now.wall_ms;
    message->budget_ms = 1 + (uint32_t)(left_us / 1000);
    message->sent_ms = (uint32_t)(shard->now.mono_us / 1000);
    message->table = slot->table->id;
    message->layout = slot->table->layout;
    return message;
}

bool rf_ask_is_alone(const struct rf_shard *shard, const struct rf_slot *slot)
{
    for (uint32_t r = 0; r < slot->n; r++) {
        const struct rf_peer *peer = rf_peer_of_replica(shard, &slot->replicas[r]);
        if (slot->replicas[r].node != shard->config.node && peer != NULL && !peer->dead &&
            !peer->broken) {
            return false;
        }
    }
    return true;
}

bool rf_ask_abstains(const struct rf_shard *shard, const struct rf_slot *slot)
{
    const struct rf_client_op *op = &slot->op;
    if (!rf_ask_abstains_in(shard, slot->table)) {
        return false;
    }
    if (op->kind == RF_CLIENT_LIST) {
        return !op->list.is_eventual && !(op->list.may_degrade && rf_ask_is_alone(shard, slot));
    }
    return slot->needed.in[0] > 1 || slot->needed.in[1] > 1 ||
           (op->kind == RF_CLIENT_GET && op->strong);
}

/* While this node abstains, the operation gets a layout that its store refuses. The request then goes on without this replica, or
 * starts again, exactly as if another node had refused it. */
static struct rf_store_op *store(struct rf_shard *shard, struct rf_slot *slot,
                                 enum rf_store_kind kind)
{
    struct rf_store_op *op = &rf_effect_add(shard->out, RF_FX_STORE)->as.store;
    slot->waits_since_us = shard->now.mono_us;
    op->kind = kind;
    op->tag = rf_slot_id(shard, slot);
    op->table = slot->table->id;
    op->layout = rf_ask_abstains(shard, slot) ? ~slot->table->layout : slot->table->layout;
    op->token = slot->token;
    return op;
}

/* In a table with `performs_once`, the owners agree on who performs a write. That agreement uses a record with another
 * hash, because the write's own record means that the write was performed. */
static void name_record(const struct rf_slot *slot, enum rf_store_kind kind, struct rf_idem *idem)
{
    if (slot->table->performs_once && kind != RF_STORE_RECALL) {
        idem->hash[RF_IDEM_HASH - 1] ^= 0x80;
    }
}

static struct rf_idem idem_now(const struct rf_shard *shard, const struct rf_slot *slot)
{
    struct rf_idem idem = slot->op.idem;
    idem.now_ms = shard->now.wall_ms;
    return idem;
}

void rf_ask_write(struct rf_shard *shard, struct rf_slot *slot, struct rf_replica *replica,
                  const struct rf_row *row, enum rf_apply_mode mode)
{
    rf_assert(rf_row_exists(row));
    rf_assert(slot->table->keeps_siblings || rf_op_is_stamped(&slot->op) ||
              (slot->op.kind == RF_CLIENT_GET) == (mode == RF_APPLY_REPAIR));
    bool          traced = rf_explains(slot) && mode != RF_APPLY_REPAIR;
    struct rf_row sent = *row;
    if (mode == RF_APPLY_COMPARE) {
        sent.value = rf_slice(NULL, 0);
    }
    rf_explain_asked_write(shard, slot, replica, &row->version);
    rf_blob_take(row->blob);
    if (replica->node == shard->config.node) {
        struct rf_store_op *op = store(shard, slot, RF_STORE_APPLY);
        op->as.apply.mode = mode;
        op->as.apply.trace = traced ? RF_TRACE_ON : RF_TRACE_OFF;
        op->as.apply.row = sent;
        op->as.apply.idem = idem_now(shard, slot);
        return;
    }
    rf_peer_asked(shard, replica);
    struct rf_message *message = send(shard, slot, replica->node, RF_MSG_WRITE);
    message->mode = (uint8_t)mode;
    message->traced = traced;
    message->row = sent;
    message->idem = slot->op.idem;
}

void rf_forward_write(struct rf_shard *shard, struct rf_slot *slot)
{
    const struct rf_table *table = slot->table;
    const struct rf_ring  *ring = slot->view->ring;
    struct rf_owners       owners;
    if (!table->has_far_owners) {
        return;
    }
    rf_view_owners(table, rf_ring_find(ring, slot->token), &owners);
    for (uint32_t i = 0; i < owners.n; i++) {
        uint64_t              node = ring->members[owners.members[i]].node;
        const struct rf_peer *peer = rf_peer_of(shard, node);
        if (peer == NULL || peer->dead || rf_slot_replica(slot, node) != NULL) {
            continue;
        }
        rf_blob_take(slot->op.row.blob);
        if (node == shard->config.node) {
            store(shard, slot, RF_STORE_APPLY)->as.apply =
                (struct rf_apply_op){.row = slot->op.row, .mode = RF_APPLY_MERGE};
        } else {
            struct rf_message *message = send(shard, slot, node, RF_MSG_WRITE);
            message->mode = RF_APPLY_MERGE;
            message->is_optional = true;
            message->row = slot->op.row;
        }
    }
}

void rf_ask_update(struct rf_shard *shard, struct rf_slot *slot, struct rf_replica *replica)
{
    const struct rf_row *row = &slot->op.row;
    rf_assert(slot->table->keeps_siblings && rf_row_exists(row));
    rf_explain_asked_write(shard, slot, replica, &row->version);
    rf_blob_take(row->blob);
    if (replica->node == shard->config.node) {
        struct rf_store_op *op = store(shard, slot, RF_STORE_UPDATE);
        op->as.update.row = *row;
        op->as.update.context = slot->op.context;
        op->as.update.sees_all = slot->as.update.needs_all;
        op->as.update.as_former_owner = slot->as.update.asks_former_owner;
        op->as.update.idem = idem_now(shard, slot);
        return;
    }
    rf_peer_asked(shard, replica);
    struct rf_message *message = send(shard, slot, replica->node, RF_MSG_UPDATE);
    message->row = *row;
    message->context = slot->op.context;
    message->sees_all = slot->as.update.needs_all;
    message->as_former_owner = slot->as.update.asks_former_owner;
    message->idem = slot->op.idem;
}

void rf_ask_agreement(struct rf_shard *shard, struct rf_slot *slot, struct rf_replica *replica,
                      enum rf_store_kind kind)
{
    rf_assert(kind == RF_STORE_PREPARE || kind == RF_STORE_ACCEPT || kind == RF_STORE_RECALL);
    rf_assert(rf_op_needs_majority(&slot->op) && slot->op.idem.ballot.hlc != 0);
    struct rf_row bare = slot->op.row;
    if (slot->op.idem.whole) {
        bare = slot->joined.row; /* completions.h has made the message */
    } else {
        bare.value = rf_slice(NULL, 0);
    }
    if (kind == RF_STORE_PREPARE && slot->as.keyed.settles) {
        bare.version = (struct rf_version){0, 0};
    } else if (kind == RF_STORE_PREPARE && rf_op_is_conditional(&slot->op)) {
        bare.version = (struct rf_version){slot->op.expects.hlc + 1, 0}; /* nothing may be newer */
    } else if (kind == RF_STORE_PREPARE && (slot->op.timestamp_ms != 0 || slot->as.keyed.is_above ||
                                            slot->table->performs_once)) {
        bare.version = (struct rf_version){0, 0}; /* it may be older than what they have */
    }
    rf_blob_take(bare.blob);
    rf_explain_asked_agreement(shard, slot, replica, kind);
    if (replica->node == shard->config.node) {
        struct rf_store_op *op = store(shard, slot, kind);
        op->as.paxos.row = bare;
        op->as.paxos.idem = idem_now(shard, slot);
        name_record(slot, kind, &op->as.paxos.idem);
        return;
    }
    rf_peer_asked(shard, replica);
    struct rf_message *message = send(shard, slot, replica->node, RF_MSG_WRITE);
    message->mode = kind == RF_STORE_PREPARE  ? RF_WRITE_PREPARE
                    : kind == RF_STORE_ACCEPT ? RF_WRITE_ACCEPT
                                              : RF_WRITE_RECALL;
    message->row = bare;
    message->idem = slot->op.idem;
    name_record(slot, kind, &message->idem);
}

static void keep_hint(struct rf_shard *shard, struct rf_slot *slot, uint64_t target)
{
    struct rf_row hint = {0};
    uint64_t      expiry_ms = shard->now.wall_ms + shard->config.hint_window_ms;
    bool kept = rf_peer_take_hint(shard, target, rf_row_size(&slot->op.row)) &&
                rf_ok(rf_hint_make(target, slot->table->id, &slot->op.row, expiry_ms, &hint));
    rf_explain_hinted(slot, target, shard->config.node, !kept);
    if (!kept) {
        return;
    }
    struct rf_store_op *op = store(shard, slot, RF_STORE_APPLY);
    op->as.apply.mode = RF_APPLY_MERGE;
    op->tag = rf_id_pack((struct rf_id){.machine = shard->config.shard, .purpose = RF_ID_HINT});
    op->table = RF_TABLE_HINTS;
    op->layout = 0;
    op->token = rf_hint_token(target);
    op->as.apply.row = hint;
}

void rf_ask_hint(struct rf_shard *shard, struct rf_slot *slot, uint64_t holder, uint64_t target)
{
    rf_assert(slot->storing);
    shard->stats.hints_sent++;
    if (holder == shard->config.node) {
        keep_hint(shard, slot, target);
        return;
    }
    struct rf_message *message = send(shard, slot, holder, RF_MSG_HINT);
    message->layout = 0; /* any node can keep a hint */
    message->hint_target = target;
    message->row = slot->op.row;
    rf_blob_take(message->row.blob);
    rf_explain_hinted(slot, target, holder, false);
}

void rf_ask_read(struct rf_shard *shard, struct rf_slot *slot, struct rf_replica *replica,
                 bool digest)
{
    rf_assert(slot->op.kind == RF_CLIENT_GET || slot->table->keeps_siblings ||
              rf_op_is_stamped(&slot->op));
    rf_assert(replica->state == RF_REPLICA_ASKED || replica->state == RF_REPLICA_FETCHING);
    struct rf_row key = {.key = slot->op.row.key, .blob = rf_blob_take(slot->op.row.blob)};
    bool          traced = rf_explains(slot);
    bool eventual = slot->op.kind == RF_CLIENT_GET && !slot->op.strong && slot->op.quorum <= 1;
    rf_explain_asked_read(shard, slot, replica, digest);
    if (replica->node == shard->config.node) {
        struct rf_store_op *op = store(shard, slot, RF_STORE_READ);
        op->as.read = (struct rf_read_op){
            .key = key.key,
            .blob = key.blob,
            .deadline_us = slot->deadline_us,
            .eventual = eventual,
            .is_unfilled = rf_table_is_unfilled(slot->table, shard->config.node),
            .trace = traced ? RF_TRACE_ON : RF_TRACE_OFF,
            .watch = {.wanted = slot->op.watched, .id = op->tag},
        };
        return;
    }
    rf_peer_asked_read(shard, replica);
    struct rf_message *message = send(shard, slot, replica->node, RF_MSG_READ);
    message->digest = digest;
    message->mode = eventual ? RF_READ_EVENTUAL : 0;
    message->watched = slot->op.watched;
    message->traced = traced;
    message->row = key;
}

void rf_ask_all_to_read(struct rf_shard *shard, struct rf_slot *slot, bool digest)
{
    slot->acks = (struct rf_counts){{0, 0}};
    slot->attempt++;
    for (uint32_t r = 0; r < slot->n; r++) {
        if (slot->replicas[r].state != RF_REPLICA_DOWN) {
            slot->replicas[r].state = RF_REPLICA_ASKED;
            rf_ask_read(shard, slot, &slot->replicas[r], digest);
        }
    }
}

void rf_scan_set_keys(struct rf_scan_op *scan, struct rf_list_order order, struct rf_slice key,
                      struct rf_slice context)
{
    scan->after_key = key;
    scan->with_key = order.with_key;
    scan->reverse = order.reverse;
    scan->watches_group = order.ranged;
    if (order.ranged) {
        scan->end_key = context;
    } else {
        scan->prefix = context;
    }
}

void rf_ask_list(struct rf_shard *shard, struct rf_slot *slot, struct rf_replica *replica,
                 enum rf_list_digests digests)
{
    const struct rf_page *page = &slot->op.list.page;
    struct rf_row         after = slot->op.row;
    struct rf_slice context = page->order.ranged ? slot->op.list.end_key : slot->op.list.prefix;
    struct rf_list_order order = page->order;
    if (order.reverse) { /* replicas get the lower bound first */
        after.key = slot->op.list.end_key;
        context = slot->op.row.key;
        order.with_key = true;
    }
    rf_assert(page->partition < page->n_partitions && page->max_bytes != 0);
    rf_assert(slot->op.kind == RF_CLIENT_LIST && slot->as.list.last >= slot->token);
    rf_blob_take(after.blob);
    if (replica->node == shard->config.node) {
        struct rf_store_op *op = store(shard, slot, RF_STORE_SCAN);
        op->partition = page->partition;
        op->as.scan = (struct rf_scan_op){
            .tokens = {slot->token, slot->as.list.last},
            .blob = after.blob,
            .max_bytes = page->max_bytes,
            .is_unfilled = rf_table_is_unfilled(slot->table, shard->config.node),
            .watch = {.wanted = slot->op.watched, .id = op->tag},
            .gather = page->summaries ? RF_GATHER_SUMMARIES : RF_GATHER_ITEMS,
        };
        rf_scan_set_keys(&op->as.scan, order, after.key, context);
        return;
    }
    rf_peer_asked(shard, replica);
    struct rf_message *message = send(shard, slot, replica->node, RF_MSG_LIST);
    message->partition = page->partition;
    message->n_partitions = page->n_partitions;
    message->token = slot->token;
    message->token_last = slot->as.list.last;
    message->max_bytes = page->max_bytes;
    message->digest = page->summaries;
    message->digests = (uint8_t)digests;
    message->shunned = slot->as.list.shunned;
    message->watched = slot->op.watched;
    message->order = order;
    message->context = context;
    message->row = after;
}

void rf_query_op_set(const struct rf_shard *shard, const struct rf_table *table,
                     struct rf_slice scan, struct rf_blob *blob, struct rf_store_op *op)
{
    struct rf_index_scan decoded;
    uint32_t n_partitions = shard->config.n_partitions, n_shards = shard->config.n_shards;
    bool     is_valid = rf_index_scan_decode(scan, &decoded);
    rf_assert(is_valid && op->kind == RF_STORE_QUERY);
    op->partition = (uint32_t)decoded.token & (n_partitions - 1);
    op->as.query =
        (struct rf_query_op){.scan = scan,
                             .blob = rf_blob_take(blob),
                             .seed = shard->view->ring->seed,
                             .n_stores = decoded.by_group || n_shards == 0 ? 1
                                         : n_shards < n_partitions         ? n_shards
                                                                           : n_partitions,
                             .is_unfilled = rf_table_is_unfilled(table, shard->config.node)};
}

void rf_ask_query(struct rf_shard *shard, struct rf_slot *slot, struct rf_replica *replica)
{
    if (replica->node == shard->config.node) {
        struct rf_store_op *op = store(shard, slot, RF_STORE_QUERY);
        rf_query_op_set(shard, slot->table, slot->op.list.index_scan, slot->op.row.blob, op);
        slot->as.query.n_own_stores = op->as.query.n_stores;
        return;
    }
    rf_peer_asked(shard, replica);
    struct rf_message *message = send(shard, slot, replica->node, RF_MSG_QUERY);
    message->context = slot->op.list.index_scan;
    message->row.blob = rf_blob_take(slot->op.row.blob);
}

struct rf_answer rf_answer_of_store(const struct rf_store_done *done)
{
    struct rf_answer answer = {.status = done->status,
                               .to_write = done->kind != RF_STORE_READ,
                               .is_refilling = done->is_refilling,
                               .trace = rf_store_done_trace(done)};
    switch ((int)done->kind) {
    case RF_STORE_APPLY:
        answer.row.version = done->as.apply.version;
        answer.row.blob = done->as.apply.trace;
        break;
    case RF_STORE_READ:
        answer.row = done->as.read.row;
        answer.digest = done->as.read.digest;
        answer.value_hash = done->as.read.value_hash;
        break;
    case RF_STORE_PREPARE:
        answer.row = done->status == RF_STORE_SEEN
                         ? done->as.prepare.record
                         : (struct rf_row){.version = done->as.prepare.newer};
        break;
    case RF_STORE_UPDATE:
        answer.row = done->as.update.row;
        answer.dot = done->as.update.dot;
        break;
    case RF_STORE_SCAN:
        answer.row.key = done->as.scan.last_key;
        answer.row.value = done->as.scan.gathered;
        answer.row.blob = done->as.scan.blob;
        answer.token = done->as.scan.last_token;
        answer.more = done->as.scan.more;
        break;
    case RF_STORE_QUERY:
        answer.row.blob = done->as.query.result;
        answer.row.value = answer.row.blob == NULL
                               ? rf_slice(NULL, 0)
                               : rf_slice(answer.row.blob->data, answer.row.blob->size);
        break;
    default:
        break; /* the status says it all */
    }
    return answer;
}
