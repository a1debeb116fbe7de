/* The replica side: a peer's request becomes a store operation, its completion the answer. */
#include "core/hint.h"
#include "core/lag.h"
#include "core/message_check.h"
#include "core/shard/ask.h"
#include "core/shard/list_digest.h"
#include "core/shard/requests.h"
#include "format/index.h"

#define LIST_MAX (1u << 20) /* bytes of rows for one question of a listing */
#define LOST_US 60000000u   /* least time without a completion until an operation is lost */
#define JUDGE_US 1000000u   /* between two searches for lost operations */

static uint64_t service_id(const struct rf_shard *shard, const struct rf_service *service)
{
    return rf_id_pack((struct rf_id){.machine = shard->config.shard,
                                     .purpose = RF_ID_SERVICE,
                                     .index = (uint16_t)(service - shard->services),
                                     .generation = service->generation});
}

static struct rf_message *answer(struct rf_shard *shard, uint64_t link, uint64_t request_id,
                                 enum rf_message_kind kind, enum rf_store_status status,
                                 const struct rf_row *row)
{
    struct rf_message *message = &rf_effect_add(shard->out, RF_FX_ANSWER)->as.message;
    message->kind = kind;
    message->status = (uint8_t)status;
    message->link = link;
    message->request_id = request_id;
    message->hlc = shard->clock.last;
    message->wall_ms = shard->now.wall_ms;
    if (row != NULL) {
        message->row = *row;
        rf_blob_take(row->blob);
    }
    return message;
}

static enum rf_message_kind ack_of(enum rf_message_kind kind)
{
    return kind == RF_MSG_WRITE                          ? RF_MSG_WRITE_ACK
           : kind == RF_MSG_UPDATE                       ? RF_MSG_UPDATE_ACK
           : kind == RF_MSG_READ                         ? RF_MSG_READ_ACK
           : kind == RF_MSG_LIST || kind == RF_MSG_QUERY ? RF_MSG_LIST_ACK
                                                         : RF_MSG_HINT_ACK;
}

static enum rf_store_kind kind_of(const struct rf_message *message)
{
    if (message->kind == RF_MSG_READ || message->kind == RF_MSG_LIST) {
        return message->kind == RF_MSG_READ ? RF_STORE_READ : RF_STORE_SCAN;
    }
    if (message->kind == RF_MSG_UPDATE || message->kind == RF_MSG_QUERY) {
        return message->kind == RF_MSG_UPDATE ? RF_STORE_UPDATE : RF_STORE_QUERY;
    }
    return message->kind != RF_MSG_WRITE       ? RF_STORE_APPLY
           : message->mode == RF_WRITE_PREPARE ? RF_STORE_PREPARE
           : message->mode == RF_WRITE_ACCEPT  ? RF_STORE_ACCEPT
           : message->mode == RF_WRITE_RECALL  ? RF_STORE_RECALL
                                               : RF_STORE_APPLY;
}

static bool is_agreement(const struct rf_message *message)
{
    enum rf_store_kind kind = kind_of(message);
    return kind == RF_STORE_PREPARE || kind == RF_STORE_ACCEPT || kind == RF_STORE_RECALL;
}

#define WINDOW_MAX_MS (24u * 3600 * 1000) /* of limits.idempotency_window */

/* Ballots far ahead of this node's clock are refused: after a promise to follow one, the node could follow no regular
 * ballot until then. A raised one is accepted, because other replicas are bound that far ahead already. */
static bool is_ballot(const struct rf_shard *shard, struct rf_version ballot)
{
    return ballot.hlc != 0 && ballot.hlc < RF_HLC_END &&
           (rf_ballot_is_raised(ballot) || !rf_shard_is_ahead(shard, ballot.hlc));
}

static bool is_first_stamp(const struct rf_message *message)
{
    return message->kind == RF_MSG_WRITE &&
           (message->mode == RF_APPLY_REFUSE_IF_NEWER || message->mode == RF_APPLY_COMPARE);
}

/* A first stamp comes from the coordinator's clock alone. Further ones, repairs and hints may have to be above
 * a version from the future that is stored already, and are never refused as too far ahead (D7). */
static bool is_stamp_refused(const struct rf_shard *shard, const struct rf_message *message)
{
    return (message->kind == RF_MSG_UPDATE || is_first_stamp(message)) &&
           rf_shard_is_ahead(shard, message->row.version.hlc);
}

/* Is the coordinator's clock further behind than normal skew and the message's delay can explain? Its records would expire too
 * early, and a retry through another node would not find them (rule 27 in paxos.md). */
static bool is_agreement_refused(const struct rf_shard *shard, const struct rf_message *message)
{
    return is_agreement(message) && rf_shard_expiry_time_ms(shard, shard->now) >
                                        message->wall_ms + message->budget_ms +
                                            rf_hlc_lead_max_ms(shard->config.max_ahead_ms);
}

/* Nodes that have different maps, or place a table in different ways, have different owners for a key (M1). A hint may be
 * kept anywhere, and counts for no quorum when it is delivered: its messages have no layout. */
static bool is_layout_different(const struct rf_table *table, const struct rf_message *message)
{
    return table != NULL && table->layout != message->layout && table->layout != 0 &&
           message->layout != 0;
}

/* Does the record of the idempotency key expire within the longest window? Else the key would never be free again. */
static bool is_plausible(const struct rf_shard *shard, const struct rf_message *message)
{
    return is_ballot(shard, message->idem.ballot) &&
           message->idem.until_ms <= rf_hlc_ms(message->idem.ballot.hlc) + WINDOW_MAX_MS;
}

/* A request that this node can serve: known table, and a hint only for another member. */
static bool is_valid(const struct rf_shard *shard, const struct rf_table *table,
                     const struct rf_message *message)
{
    if (table == NULL) {
        return false;
    }
    bool siblings = table->keeps_siblings;
    bool keyed = is_agreement(message) || rf_idem_is_set(&message->idem);
    if ((message->kind == RF_MSG_UPDATE && !siblings) ||
        (message->kind == RF_MSG_LIST && message->n_partitions != shard->config.n_partitions)) {
        return false;
    }
    if (keyed && !is_plausible(shard, message)) {
        return false;
    }
    return message->kind != RF_MSG_HINT || (message->hint_target != shard->config.node &&
                                            rf_peer_of(shard, message->hint_target) != NULL);
}

static void free_service(struct rf_shard *shard, struct rf_service *service)
{
    rf_assert(service->used);
    rf_assert(shard->free_service == RF_NO_SLOT || !shard->services[shard->free_service].used);
    rf_blob_drop(service->joined);
    service->joined = NULL;
    service->used = false;
    service->generation++;
    service->next = shard->free_service;
    shard->free_service = (uint32_t)(service - shard->services);
}

/* Is an entry of shard->services free? A host that runs out of memory may drop a completion, whose entry then stays in use.
 * So when all entries are taken, this frees those that are older than LOST_US and than twice request_timeout. No coordinator
 * waits that long. */
static bool has_free_service(struct rf_shard *shard)
{
    uint64_t now_us = shard->now.mono_us;
    uint64_t waited_us = 2 * shard->config.request_timeout_us;
    uint64_t lost_us = waited_us > LOST_US ? waited_us : LOST_US;
    if (shard->free_service != RF_NO_SLOT || now_us < shard->services_judged_us + JUDGE_US) {
        return shard->free_service != RF_NO_SLOT;
    }
    shard->services_judged_us = now_us;
    rf_assert(shard->config.max_replica_ops != 0);
    for (uint32_t i = 0; i < shard->config.max_replica_ops; i++) {
        if (now_us >= shard->services[i].began_us + lost_us) {
            free_service(shard, &shard->services[i]);
        }
    }
    return shard->free_service != RF_NO_SLOT;
}

static struct rf_service *take_service(struct rf_shard *shard, const struct rf_message *message)
{
    rf_assert(shard->free_service < shard->config.max_replica_ops);
    struct rf_service *service = &shard->services[shard->free_service];
    rf_assert(!service->used);
    shard->free_service = service->next;
    service->used = true;
    service->kind = (uint8_t)message->kind;
    service->digest = message->digest;
    service->traced = message->traced;
    service->link = message->link;
    service->request_id = message->request_id;
    service->began_us = shard->now.mono_us;
    service->old_stamp = (struct rf_version){0, 0};
    if (message->kind == RF_MSG_LIST) {
        service->list.table = message->table;
        service->list.shunned = message->shunned;
        service->coordinator = rf_ring_by_node(shard->view->ring, message->from);
        service->digests = message->digests;
    }
    return service;
}

static enum rf_apply_mode apply_mode(uint8_t mode)
{
    return mode == RF_APPLY_REFUSE_IF_NEWER ? RF_APPLY_REFUSE_IF_NEWER
           : mode == RF_APPLY_REPAIR        ? RF_APPLY_REPAIR
           : mode == RF_WRITE_HINTED        ? RF_APPLY_REPAIR
           : mode == RF_APPLY_COMPARE       ? RF_APPLY_COMPARE
                                            : RF_APPLY_MERGE;
}

/* Is it a row that comes too late (rule A4)? A coordinator's write to its own store needs no check. Such a write is late only
 * if the process was suspended, and a suspended node takes part in no comparison, so no newer delete was purged. A client's
 * timestamp is the exception: is_stamped_too_old in admit.c checks it. */
static bool is_too_old(const struct rf_shard *shard, const struct rf_table *table,
                       const struct rf_message *message)
{
    enum rf_store_kind kind = kind_of(message);
    return message->kind != RF_MSG_HINT && (kind == RF_STORE_APPLY || kind == RF_STORE_UPDATE) &&
           rf_shard_is_too_old(shard, table, message->row.version.hlc);
}

/* The groups of the key's owners (RF_OWNER_…) that this node is in; 0: it is no owner. */
static uint8_t own_groups(const struct rf_shard *shard, const struct rf_table *table,
                          struct rf_slice key)
{
    const struct rf_ring *ring = shard->view->ring;
    struct rf_owners      owners;
    rf_view_owners(table, rf_ring_find(ring, rf_view_token(shard->view, table, key)), &owners);
    for (uint32_t i = 0; i < owners.n; i++) {
        if (ring->members[owners.members[i]].node == shard->config.node) {
            return owners.groups[i];
        }
    }
    return 0;
}

/* Is it a hint for a key that this node does not own? The row is not needed: a node copies a range when it becomes an
 * owner. */
static bool is_misdirected(const struct rf_shard *shard, const struct rf_table *table,
                           const struct rf_message *message)
{
    return message->mode == RF_WRITE_HINTED && table->side[0].serving != NULL &&
           own_groups(shard, table, message->row.key) == 0;
}

/* Does a strong read bring a row to this node as an arriving owner? It may have any age, like a copied one: by the layout, an owner
 * before had it during this step, and no delete of the range is purged until the step is over. */
static bool is_repair_of_arriving(const struct rf_shard *shard, const struct rf_table *table,
                                  const struct rf_message *message)
{
    return message->kind == RF_MSG_WRITE && message->mode == RF_APPLY_REPAIR &&
           table->side[0].serving != NULL && message->layout == table->layout &&
           own_groups(shard, table, message->row.key) == RF_OWNER_AFTER;
}

/* May a strong read store a row that is too old all the same? Nobody can see a dead one, so it brings nothing back. The
 * read needs it: a replica that has purged the row must agree with one that still has it. An expired row becomes a
 * marker, so a clock that has jumped ahead must not decide that. */
static bool is_dead_repair(const struct rf_shard *shard, const struct rf_message *message)
{
    const struct rf_row *row = &message->row;
    bool                 bare = (row->flags & (RF_ROW_TOMBSTONE | RF_ROW_MARKER)) != 0;
    uint64_t             agreed_ms = rf_shard_agreed_time(shard, shard->now).wall_ms;
    bool                 expired = row->flags == 0 && !rf_row_live(row, agreed_ms);
    return message->mode == RF_APPLY_REPAIR && (bare || expired);
}

/* Refuses a row that is too old or misdirected. A hint is acknowledged all the same, so that its stand-in deletes it; an
 * owner gets the row by a comparison, unless it was deleted. */
static void refuse_row(struct rf_shard *shard, const struct rf_message *message)
{
    bool          hint = message->mode == RF_WRITE_HINTED;
    struct rf_row bare = {.version = message->row.version};
    rf_assert(message->kind == RF_MSG_WRITE || message->kind == RF_MSG_UPDATE);
    rf_assert(!hint || message->kind == RF_MSG_WRITE);
    answer(shard, message->link, message->request_id, ack_of(message->kind),
           hint ? RF_STORE_STORED : RF_STORE_TOO_OLD, &bare);
}

/* Returns the time by which records of idempotency keys expire: the earlier of the ballot's time and this node's. A
 * replica whose clock is ahead must not forget its records before the others. */
static uint64_t record_time_ms(const struct rf_shard *shard, const struct rf_message *message)
{
    uint64_t ballot_ms = rf_hlc_ms(message->idem.ballot.hlc);
    return ballot_ms < shard->now.wall_ms ? ballot_ms : shard->now.wall_ms;
}

/* Adds the store operation for a hint. NULL: no memory, or too many hints for its target. */
static struct rf_store_op *add_hint_op(struct rf_shard *shard, const struct rf_message *message)
{
    uint64_t      expiry_ms = shard->now.wall_ms + shard->config.hint_window_ms;
    struct rf_row hint = {0};
    if (!rf_peer_take_hint(shard, message->hint_target, rf_row_size(&message->row)) ||
        !rf_ok(
            rf_hint_make(message->hint_target, message->table, &message->row, expiry_ms, &hint))) {
        return NULL;
    }
    struct rf_store_op *op = &rf_effect_add(shard->out, RF_FX_STORE)->as.store;
    op->kind = RF_STORE_APPLY;
    op->as.apply.mode = RF_APPLY_MERGE;
    op->table = RF_TABLE_HINTS;
    op->token = rf_hint_token(message->hint_target);
    op->as.apply.row = hint;
    return op;
}

static void set_payload(const struct rf_shard *shard, const struct rf_table *table,
                        const struct rf_message *message, struct rf_store_op *op)
{
    enum rf_trace_wish    trace = message->traced ? RF_TRACE_ON : RF_TRACE_OFF;
    struct rf_store_watch watch = {message->watched, message->link, message->request_id};
    struct rf_idem        idem = message->idem;
    idem.now_ms = record_time_ms(shard, message);
    switch ((int)op->kind) {
    case RF_STORE_APPLY:
        op->as.apply = (struct rf_apply_op){
            .row = message->row, .idem = idem, .mode = apply_mode(message->mode), .trace = trace};
        break;
    case RF_STORE_READ:
        op->as.read =
            (struct rf_read_op){.key = message->row.key,
                                .blob = message->row.blob,
                                .deadline_us = rf_message_deadline_us(message, shard->now),
                                .trace = trace,
                                .digest = message->digest,
                                .eventual = message->mode == RF_READ_EVENTUAL,
                                .is_unfilled = rf_table_is_unfilled(table, shard->config.node),
                                .watch = watch};
        break;
    case RF_STORE_PREPARE:
    case RF_STORE_ACCEPT:
    case RF_STORE_RECALL:
        op->as.paxos = (struct rf_paxos_op){.row = message->row, .idem = idem};
        break;
    case RF_STORE_UPDATE:
        op->as.update = (struct rf_update_op){.row = message->row,
                                              .idem = idem,
                                              .context = message->context,
                                              .sees_all = message->sees_all,
                                              .as_former_owner = message->as_former_owner};
        break;
    case RF_STORE_SCAN:
        op->as.scan = (struct rf_scan_op){
            .tokens = {message->token, message->token_last},
            .blob = message->row.blob,
            .max_bytes = message->max_bytes < LIST_MAX ? message->max_bytes : LIST_MAX,
            .is_unfilled = rf_table_is_unfilled(table, shard->config.node),
            .watch = watch,
            .gather = message->digest ? RF_GATHER_SUMMARIES : RF_GATHER_ITEMS};
        rf_scan_set_keys(&op->as.scan, message->order, message->row.key, message->context);
        break;
    default:
        rf_unreachable();
    }
}

/* Adds the store operation for a request. NULL as for add_hint_op. */
static struct rf_store_op *add_op(struct rf_shard *shard, const struct rf_table *table,
                                  const struct rf_message *message)
{
    if (message->kind == RF_MSG_HINT) {
        return add_hint_op(shard, message);
    }
    struct rf_store_op *op = &rf_effect_add(shard->out, RF_FX_STORE)->as.store;
    op->kind = kind_of(message);
    op->table = message->table;
    op->layout = message->layout;
    if (op->kind == RF_STORE_QUERY) {
        rf_query_op_set(shard, table, message->context, message->row.blob, op);
        return op;
    }
    if (op->kind == RF_STORE_SCAN) {
        op->partition = message->partition;
    } else {
        op->token = rf_view_token(shard->view, table, message->row.key);
    }
    set_payload(shard, table, message, op);
    rf_blob_take(message->row.blob);
    return op;
}

/* Whether a row is too old (rule A4), and how the replica treats it then. */
enum age {
    AGE_FINE,     /* not too old, or its age does not matter */
    AGE_DEAD,     /* a strong read repairs a dead row, which brings nothing back: it is stored */
    AGE_SIBLINGS, /* a strong read repairs siblings: replicas forget expired ones, and what they have seen, at different
                     times, and the read must end all the same. The store refuses values that it does not have */
    AGE_STAMP,    /* a first stamp: the coordinator stamps again, above all that this replica has */
    AGE_REFUSED,
};

static enum age judge_age(struct rf_shard *shard, const struct rf_table *table,
                          const struct rf_message *message)
{
    bool hint = message->mode == RF_WRITE_HINTED;
    if (!is_too_old(shard, table, message)) {
        return AGE_FINE;
    }
    if (is_dead_repair(shard, message)) {
        return AGE_DEAD;
    }
    if (is_repair_of_arriving(shard, table, message)) {
        return AGE_FINE;
    }
    if (message->mode == RF_APPLY_REPAIR && (message->row.flags & RF_ROW_SET) != 0) {
        return AGE_SIBLINGS;
    }
    shard->stats.hints_too_old += hint;
    shard->stats.rows_too_old += !hint;
    return is_first_stamp(message) && !rf_version_is_stamped(message->row.version) ? AGE_STAMP
                                                                                   : AGE_REFUSED;
}

/* Would the answer count towards a quorum, although this replica abstains? Hints and eventual reads need none. */
static bool must_abstain(const struct rf_shard *shard, const struct rf_table *table,
                         const struct rf_message *message)
{
    return table != NULL && rf_ask_abstains_in(shard, table) && message->kind != RF_MSG_HINT &&
           !(message->kind == RF_MSG_WRITE && message->mode == RF_WRITE_HINTED) &&
           !(message->kind == RF_MSG_READ && message->mode == RF_READ_EVENTUAL);
}

/* Refuses the request, and returns true, if the sender has another layout or its clock is too far from this node's. */
static bool is_at_odds(struct rf_shard *shard, const struct rf_table *table,
                       const struct rf_message *message)
{
    bool                 differs = is_layout_different(table, message);
    enum rf_store_status why = differs ? RF_STORE_DIFFERS : RF_STORE_AHEAD;
    if (!differs && !is_stamp_refused(shard, message) && !is_agreement_refused(shard, message)) {
        return false;
    }
    shard->stats.layout_refusals += differs;
    shard->stats.stamps_refused += !differs;
    if (differs) {
        rf_peer_differs(shard, message->from);
    }
    answer(shard, message->link, message->request_id, ack_of(message->kind), why, NULL);
    return true;
}

/* Takes a service for the request, and puts its id into op->tag. When the store has completed `op`, rf_replica_stored finds the
 * service by that tag and answers the peer. */
static void serve(struct rf_shard *shard, const struct rf_message *message, enum age age,
                  struct rf_store_op *op)
{
    struct rf_service *service = take_service(shard, message);
    op->tag = service_id(shard, service);
    service->n_stores = op->kind == RF_STORE_QUERY ? op->as.query.n_stores : 1;
    if (op->kind != RF_STORE_APPLY) {
        return;
    }
    struct rf_apply_op *apply = &op->as.apply;
    apply->late = age == AGE_SIBLINGS;
    /* The store must not take a first stamp that is too old. Without a newer row it answers ABSENT, which rf_replica_stored turns
     * into NEWER, so the coordinator stamps again. If a strong read has written this row here already, REFUSE answers STORED. */
    if (age == AGE_STAMP) {
        service->old_stamp = message->row.version;
        apply->mode = apply->mode == RF_APPLY_COMPARE ? RF_APPLY_COMPARE : RF_APPLY_REFUSE;
    }
    if (age == AGE_DEAD && apply->row.flags == 0) {
        /* For a node whose clock is behind, the value may not have expired yet. */
        apply->row.flags = RF_ROW_MARKER;
        apply->row.value = rf_slice(NULL, 0);
    }
}

void rf_replica_message(struct rf_shard *shard, const struct rf_message *message, bool member)
{
    if (message->kind != RF_MSG_WRITE && message->kind != RF_MSG_UPDATE &&
        message->kind != RF_MSG_READ && message->kind != RF_MSG_HINT &&
        message->kind != RF_MSG_LIST && message->kind != RF_MSG_QUERY) {
        return;
    }
    if (rf_message_is_late(message)) { /* after a pause, or with too much to do: nobody waits */
        shard->stats.late_requests++;
        return;
    }
    shard->stats.replica_writes +=
        kind_of(message) == RF_STORE_APPLY && message->kind == RF_MSG_WRITE;
    shard->stats.replica_reads += message->kind == RF_MSG_READ;
    /* A table that this node cannot use is in no view of it. */
    const struct rf_table *table =
        shard->view == NULL ? NULL : rf_view_table_by_id(shard->view, message->table);
    if (member && is_at_odds(shard, table, message)) {
        return;
    }
    member = member && !must_abstain(shard, table, message);
    bool busy = !has_free_service(shard);
    bool valid = member && rf_message_check(message) && !busy && is_valid(shard, table, message);
    enum age age = valid ? judge_age(shard, table, message) : AGE_FINE;
    if (age == AGE_REFUSED || (valid && is_misdirected(shard, table, message))) {
        refuse_row(shard, message);
        return;
    }
    struct rf_store_op *op = valid ? add_op(shard, table, message) : NULL;
    if (op != NULL) {
        serve(shard, message, age, op);
    } else {
        /* `member` is false when the sender is joining or has just left, or when this node is starting and has no view yet or abstains.
         * DIFFERS lets the sender start again with the newest map. */
        answer(shard, message->link, message->request_id, ack_of(message->kind),
               !member         ? RF_STORE_DIFFERS
               : busy          ? RF_STORE_BUSY
               : table == NULL ? RF_STORE_NO_TABLE
                               : RF_STORE_FAILED,
               NULL);
    }
}

/* Completes the answer to a listing. The listed rows are the value of message->row, whose key and version are
 * dummies. */
static void name_rows(struct rf_message *message, const struct rf_scan_done *scan)
{
    message->token = scan->last_token;
    message->more = scan->more;
    message->context = scan->last_key;
    message->row.key = rf_slice_str("-");
    message->row.version = (struct rf_version){1, 1};
}

/* Joins one store's result of a query with those of the others, and answers after the last one, or after a failure. */
static void join_query(struct rf_shard *shard, struct rf_service *service,
                       const struct rf_store_done *done)
{
    enum rf_store_status status = done->status;
    struct rf_row        row = {0};
    if (status == RF_STORE_FOUND &&
        !rf_index_results_add(&service->joined, rf_answer_of_store(done).row.value, true)) {
        status = RF_STORE_FAILED;
    }
    if (status == RF_STORE_FOUND && --service->n_stores != 0) {
        return;
    }
    if (status == RF_STORE_FOUND) {
        row.blob = service->joined;
        row.value = rf_slice(row.blob->data, row.blob->size);
    }
    name_rows(answer(shard, service->link, service->request_id, RF_MSG_LIST_ACK, status, &row),
              &(struct rf_scan_done){0});
    free_service(shard, service);
}

void rf_replica_stored(struct rf_shard *shard, const struct rf_store_done *done)
{
    uint32_t index = rf_id_unpack(done->tag).index;
    rf_assert(index < shard->config.max_replica_ops);
    struct rf_service *service = &shard->services[index];
    if (!service->used || service_id(shard, service) != done->tag) {
        return; /* it counted as lost */
    }
    if (service->kind == RF_MSG_QUERY) {
        join_query(shard, service, done);
        return;
    }
    struct rf_store_done digest;
    if (service->digest && done->kind == RF_STORE_READ && done->status == RF_STORE_FOUND &&
        done->as.read.row.value.size > RF_DIGEST_ABOVE) { /* the store has not made it */
        digest = *done;
        rf_store_make_digest(&digest.as.read);
        done = &digest;
    }
    shard->stats.hints_stored += service->kind == RF_MSG_HINT && done->status == RF_STORE_STORED;
    struct rf_answer   stored = rf_answer_of_store(done);
    struct rf_message *message =
        answer(shard, service->link, service->request_id,
               ack_of((enum rf_message_kind)service->kind), done->status, &stored.row);
    message->dot = stored.dot;
    if (service->kind == RF_MSG_LIST) {
        name_rows(message, &done->as.scan);
        rf_list_digests_make(shard, service, message);
    } else if (service->old_stamp.hlc != 0 && done->status == RF_STORE_ABSENT) {
        message->status = RF_STORE_NEWER;
        message->row.version = service->old_stamp;
    }
    message->digest = service->kind == RF_MSG_LIST ? service->digest : stored.digest;
    if (done->status == RF_STORE_CANNOT_SAY) { /* there are no rows, so the flag is free */
        message->digest = stored.is_refilling;
    }
    message->value_hash = stored.value_hash;
    if (service->traced) {
        message->trace = stored.trace; /* it lies in the row's blob */
    }
    free_service(shard, service);
}
