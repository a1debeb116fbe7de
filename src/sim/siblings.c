/* Clients of a table with siblings, and what they may rely on (D23, S159):
 *  - no value that was acknowledged, or shown by a strong read, is missing in a later strong read, unless a writer that
 *    had seen it may have replaced it, or a delete without a context may have removed it;
 *  - a value that such a writer has replaced, and that was acknowledged, does not come back;
 *  - a write whose answer is known is in effect once, however often it is repeated (D17); in every second run all
 *    writes with an idempotency key are, as for counters;
 *  - what replicas keep about former writes stands for writes that there were. */
#include "format/set.h"
#include "plugins/call/conflict.h"
#include "sim/sim_private.h"

#define LATE_US 6000000u  /* so long after its beginning a request reads nothing any more */
#define MAX_SIBLINGS 100u /* the default of conflict-siblings */

static void append_number(struct rf_buf *list, uint64_t number)
{
    rf_buf_append(list, &number, sizeof(number));
    rf_assert(!list->failed);
}

static uint64_t number_at(const struct rf_buf *list, uint64_t i)
{
    uint64_t number = 0;
    rf_assert((i + 1) * sizeof(number) <= list->size);
    memcpy(&number, list->data + i * sizeof(number), sizeof(number));
    return number;
}

/* The first try of a write stands for all. */
static struct rf_sim_op *first_of(struct rf_sim *sim, struct rf_sim_op *op)
{
    return op->source == 0 ? op : &sim->ops[op->source - 1];
}

/* The write of a value in a set; NULL: nobody wrote it. */
static struct rf_sim_op *writer_at(struct rf_sim *sim, const struct rf_row *row,
                                   const struct rf_set *set, uint32_t i)
{
    struct rf_row one = {.key = row->key, .value = rf_set_value_at(set, i).bytes};
    uint64_t      number = rf_sim_op_of(sim, &one);
    return number == 0 ? NULL : &sim->ops[number - 1];
}

/* ---- Contexts ------------------------------------------------------------------------------- */

void rf_sim_keep_context(struct rf_sim *sim, const struct rf_sim_op *op, const struct rf_row *row)
{
    struct rf_sim_client *client = &sim->clients[op->client];
    client->has_context = true;
    client->key = op->key;
    client->saw = (struct rf_sim_context){.at = sim->contexts.size,
                                          .first = sim->covered.size / sizeof(uint64_t)};
    rf_set_context(row, &sim->contexts);
    client->saw.size = sim->contexts.size - client->saw.at;
}

/* The client of `op`, whose context was kept last, has seen the value of this write. */
static void note_seen(struct rf_sim *sim, const struct rf_sim_op *op, const struct rf_sim_op *write)
{
    append_number(&sim->covered, (uint64_t)(write - sim->ops));
    sim->clients[op->client].saw.n++;
}

/* A reader sees all values of the row. */
static void keep_read(struct rf_sim *sim, const struct rf_sim_op *op, const struct rf_row *row)
{
    struct rf_set set;
    rf_assert(rf_ok(rf_set_open(row, &set)));
    rf_sim_keep_context(sim, op, row);
    for (uint32_t i = 0; i < set.n_values; i++) {
        note_seen(sim, op, writer_at(sim, row, &set, i));
    }
}

/* Deletes without a context are rare: after each of them, many values may be missing. */
enum rf_client_kind rf_sim_sibling_kind(struct rf_sim *sim, uint32_t client,
                                        enum rf_client_kind kind)
{
    bool blind = kind == RF_CLIENT_DELETE && !sim->clients[client].has_context;
    if (sim->options.counters) {
        return kind == RF_CLIENT_DELETE ? RF_CLIENT_PUT : kind;
    }
    return blind && rf_sim_chance(sim, 900000) ? RF_CLIENT_PUT : kind;
}

void rf_sim_use_context(struct rf_sim *sim, struct rf_sim_op *op)
{
    struct rf_sim_client *client = &sim->clients[op->client];
    op->end_us = op->known_us = op->replaced_us = op->shown_by =
        0; /* a further try begins as a copy */
    op->n_replacing = op->n_performed = 0;
    bool must = op->kind == RF_CLIENT_DELETE || rf_sim_is_scheduled(sim);
    if (op->source == 0 && client->has_context && (must || rf_sim_chance(sim, 500000))) {
        op->key = client->key;
        op->saw = client->saw;
        client->has_context = false;
    }
    for (uint64_t i = 0; i < op->saw.n; i++) {
        sim->ops[number_at(&sim->covered, op->saw.first + i)].n_replacing++;
    }
    if (op->kind == RF_CLIENT_DELETE && op->saw.size == 0) {
        append_number(&sim->blind, (uint64_t)(op - sim->ops));
    }
}

/* ---- Strong reads --------------------------------------------------------------------------- */

/* Is there a delete without a context that may have found this write's value? */
static bool may_be_deleted(const struct rf_sim *sim, const struct rf_sim_op *write)
{
    for (uint64_t i = 0; i < sim->blind.size / sizeof(uint64_t); i++) {
        const struct rf_sim_op *del = &sim->ops[number_at(&sim->blind, i)];
        uint64_t                end_us = del->end_us != 0 ? del->end_us : del->start_us + LATE_US;
        if (del->key == write->key && del->state != RF_SIM_OP_NOT_APPLIED &&
            write->start_us <= end_us) {
            return true;
        }
    }
    return false;
}

/* Has a delete without a context removed the value before the read? */
static bool is_deleted(const struct rf_sim *sim, const struct rf_sim_op *write,
                       const struct rf_sim_op *read)
{
    for (uint64_t i = 0; i < sim->blind.size / sizeof(uint64_t); i++) {
        const struct rf_sim_op *del = &sim->ops[number_at(&sim->blind, i)];
        if (del->key == write->key && del->state == RF_SIM_OP_ACKED && del->source == 0 &&
            del->end_us < read->start_us && write->known_us != 0 &&
            write->known_us < del->start_us &&
            rf_sim_bound(sim, write->known_by, write->known_us, del->node) &&
            rf_sim_binds(sim, del->node, del->end_us, read->node)) {
            return true;
        }
    }
    return false;
}

/* A value was returned: it must not have been replaced before the read began. */
static void check_shown(struct rf_sim *sim, const struct rf_sim_op *read,
                        const struct rf_sim_op *write)
{
    bool replaced = write->replaced_us != 0 && write->replaced_us < read->start_us &&
                    rf_sim_binds(sim, write->replaced_by, write->replaced_us, read->node);
    if (!write->repeated && (replaced || is_deleted(sim, write, read))) {
        rf_sim_violation(sim,
                         "key %u: the value of request %llu was replaced, and is back at node %u "
                         "(D23)",
                         read->key, (unsigned long long)(write - sim->ops) + 1, read->node);
    }
}

/* Is every value there that must be? Values with a time to live may have gone. */
static void check_missing(struct rf_sim *sim, const struct rf_sim_op *read, uint64_t number)
{
    for (uint64_t i = 0; i < sim->n_ops; i++) {
        const struct rf_sim_op *write = &sim->ops[i];
        bool known = write->known_us != 0 && write->known_us < read->start_us &&
                     rf_sim_binds(sim, write->known_by, write->known_us, read->node);
        if (write->key == read->key && known && write->shown_by != number && write->ttl_s == 0 &&
            write->n_replacing == 0 && !may_be_deleted(sim, write)) {
            rf_sim_violation(
                sim,
                "key %u: a strong read or backup through node %u lacks the value of request "
                "%llu, which nobody has replaced (S159)",
                read->key, read->node, (unsigned long long)i + 1);
            return;
        }
    }
}

/* Notes whose values the row has. @param known W owners have them. */
static void note_values(struct rf_sim *sim, const struct rf_sim_op *op, const struct rf_row *row,
                        bool known)
{
    struct rf_set set;
    rf_assert(rf_ok(rf_set_open(row, &set)));
    for (uint32_t i = 0; i < set.n_values; i++) {
        struct rf_sim_op *write = writer_at(sim, row, &set, i);
        if (write == NULL) {
            rf_sim_violation(sim, "key %u: an answer has a value that nobody wrote", op->key);
            return;
        }
        write->shown_by = (uint64_t)(op - sim->ops) + 1;
        write->known_by = write->known_us == 0 ? op->node : write->known_by;
        write->known_us = known && write->known_us == 0 ? sim->now_us : write->known_us;
    }
}

void rf_sim_ask_plugin(struct rf_sim *sim, const struct rf_row *row, uint32_t key)
{
    struct rf_shown_values values = {0};
    if (sim->shown == NULL) {
        return;
    }
    enum rf_store_status status =
        rf_conflict_show(sim->shown, row, RF_SIM_EPOCH_MS + sim->now_us / 1000, &values);
    if (status == RF_STORE_FOUND || status == RF_STORE_ABSENT) {
        rf_shown_values_fini(&values);
    } else {
        rf_sim_violation(sim, "key %u: %s has failed: %s", key, sim->shown->plugin,
                         rf_guard_reason());
    }
}

static void check_read(struct rf_sim *sim, struct rf_sim_op *op, const struct rf_reply *reply)
{
    bool found = reply->rc == RF_OK;
    op->state = found || reply->rc == RF_ITEM_NOT_FOUND ? RF_SIM_OP_ACKED : RF_SIM_OP_UNKNOWN;
    if (op->state == RF_SIM_OP_UNKNOWN) {
        return;
    }
    if (found) {
        note_values(sim, op, &reply->row, op->strong);
        keep_read(sim, op, &reply->row);
        rf_sim_ask_plugin(sim, &reply->row, op->key);
    }
    if (!op->strong) {
        return;
    }
    sim->result.reads_checked++;
    for (uint64_t i = 0; found && i < sim->n_ops; i++) {
        if (sim->ops[i].shown_by == (uint64_t)(op - sim->ops) + 1) {
            check_shown(sim, op, &sim->ops[i]);
        }
    }
    check_missing(sim, op, (uint64_t)(op - sim->ops) + 1);
}

void rf_sim_check_saved_siblings(struct rf_sim *sim, const struct rf_sim_op *read,
                                 const struct rf_row *row)
{
    uint64_t      number = UINT64_MAX - sim->result.backups; /* that of no request */
    struct rf_set set;
    rf_assert(rf_ok(rf_set_open(row, &set)));
    for (uint32_t i = 0; i < set.n_values; i++) {
        struct rf_sim_op *write = writer_at(sim, row, &set, i);
        if (write == NULL) {
            rf_sim_violation(sim, "key %u: a backup has a value that nobody wrote", read->key);
            return;
        }
        write->shown_by = number;
        check_shown(sim, read, write);
    }
    check_missing(sim, read, number);
}

/* ---- Writes --------------------------------------------------------------------------------- */

/* The write is not in effect, and has replaced nothing. */
static void take_back(struct rf_sim *sim, struct rf_sim_op *op)
{
    op->state = RF_SIM_OP_NOT_APPLIED;
    for (uint64_t i = 0; i < op->saw.n; i++) {
        sim->ops[number_at(&sim->covered, op->saw.first + i)].n_replacing--;
    }
}

/* All tries of a write whose first answer is known are one write (D17). */
static void check_once(struct rf_sim *sim, const struct rf_sim_op *op, const struct rf_reply *reply)
{
    struct rf_sim_op *first = first_of(sim, (struct rf_sim_op *)(uintptr_t)op);
    sim->result.replays += reply->replayed;
    if (op->misuse) {
        rf_sim_violation(sim, "key %u: another content under the same idempotency key", op->key);
    }
    if (first->done_us != 0 && first->done_us < op->start_us && !reply->replayed) {
        rf_sim_violation(sim, "key %u: request %llu was acknowledged, and is stored again (D17)",
                         op->key, (unsigned long long)(first - sim->ops) + 1);
    }
    first->only = reply->dot;
    first->done_us = first->done_us == 0 ? sim->now_us : first->done_us;
}

static void check_written(struct rf_sim *sim, struct rf_sim_op *op, const struct rf_reply *reply)
{
    struct rf_set set;
    if (reply->rc != RF_OK && !reply->outcome_unknown) {
        bool conflict = reply->rc == RF_IDEMPOTENCY_CONFLICT;
        sim->result.conflicts += conflict;
        if (conflict && !op->misuse) {
            rf_sim_violation(sim, "key %u: a repeated write is taken for another one (D17)",
                             op->key);
        }
        take_back(sim, op);
        return;
    }
    op->state = reply->rc == RF_OK ? RF_SIM_OP_ACKED : RF_SIM_OP_UNKNOWN;
    if (reply->rc != RF_OK) {
        return;
    }
    if (op->keyed) {
        check_once(sim, op, reply);
    }
    for (uint64_t i = 0; i < op->saw.n; i++) {
        struct rf_sim_op *write = &sim->ops[number_at(&sim->covered, op->saw.first + i)];
        write->replaced_by = write->replaced_us == 0 ? op->node : write->replaced_by;
        write->replaced_us = write->replaced_us == 0 ? sim->now_us : write->replaced_us;
    }
    note_values(sim, op, &reply->row, true);
    rf_assert(rf_ok(rf_set_open(&reply->row, &set)));
    bool own =
        op->kind == RF_CLIENT_PUT && first_of(sim, op)->shown_by == (uint64_t)(op - sim->ops) + 1;
    if (op->kind == RF_CLIENT_PUT && !own && !reply->replayed) {
        rf_sim_violation(sim, "key %u: a write is acknowledged without its value", op->key);
    }
    /* A writer sees only its own value. It gets a context when the server would give it one. */
    if (rf_set_count_unseen(&set, reply->dot, RF_SIM_EPOCH_MS + sim->now_us / 1000) == 0) {
        rf_sim_keep_context(sim, op, &reply->row);
        if (own) {
            note_seen(sim, op, first_of(sim, op));
        }
    }
}

bool rf_sim_has_most_siblings(const struct rf_reply *reply)
{
    struct rf_set set;
    return reply->rc == RF_TOO_MANY_SIBLINGS && rf_ok(rf_set_open(&reply->row, &set)) &&
           set.n_values >= MAX_SIBLINGS;
}

void rf_sim_check_siblings(struct rf_sim *sim, struct rf_sim_op *op, const struct rf_reply *reply)
{
    op->end_us = sim->now_us;
    if (op->kind == RF_CLIENT_GET) {
        check_read(sim, op, reply);
    } else {
        check_written(sim, op, reply);
    }
}

/* Where values count, as those of counters do, all tries of a write are performed once (D17). */
void rf_sim_performed(struct rf_sim *sim, const struct rf_store_done *done)
{
    struct rf_set set;
    rf_assert(done->status == RF_STORE_UPDATED && rf_ok(rf_set_open(&done->as.update.row, &set)));
    for (uint32_t i = 0; i < set.n_values; i++) {
        struct rf_sim_op *write =
            rf_ballot_compare(rf_set_value_at(&set, i).dot, done->as.update.dot) == 0
                ? writer_at(sim, &done->as.update.row, &set, i)
                : NULL;
        if (write == NULL || !write->keyed) {
            continue;
        }
        write->n_performed++;
        if (sim->table.performs_once && write->n_performed > 1) {
            rf_sim_violation(sim, "key %u: request %llu was performed twice (D17)", write->key,
                             (unsigned long long)(write - sim->ops) + 1);
        }
    }
}

/* ---- Stores --------------------------------------------------------------------------------- */

/* A write that an owner performs, and has not answered. */
struct update {
    uint64_t tag;
    uint32_t node, incarnation, key, unused;
};

static struct update *update_at(const struct rf_sim *sim, uint64_t i)
{
    return (struct update *)(void *)sim->updates.data + i;
}

static void remove_update(struct rf_sim *sim, uint64_t i)
{
    sim->updates.size -= sizeof(struct update);
    *update_at(sim, i) = *update_at(sim, sim->updates.size / sizeof(struct update));
}

void rf_sim_begin_update(struct rf_sim *sim, const struct rf_sim_node *node,
                         const struct rf_store_op *op)
{
    struct update update = {op->tag, node->index, node->incarnation,
                            rf_sim_key_number(op->as.update.row.key), 0};
    rf_buf_append(&sim->updates, &update, sizeof(update));
    rf_assert(!sim->updates.failed);
}

void rf_sim_end_update(struct rf_sim *sim, const struct rf_sim_node *node, uint64_t tag)
{
    uint64_t i = sim->updates.size / sizeof(struct update);
    do {
        rf_assert(i != 0);
        i--;
    } while (update_at(sim, i)->tag != tag || update_at(sim, i)->node != node->index ||
             update_at(sim, i)->incarnation != node->incarnation);
    remove_update(sim, i);
}

/* Has an owner crashed before it could answer a write to this key? Its disk may have the write all the same. Each such write explains
 * one dot. */
static bool was_cut_off(struct rf_sim *sim, uint32_t key)
{
    for (uint64_t i = 0; i < sim->updates.size / sizeof(struct update); i++) {
        if (update_at(sim, i)->key == key) {
            remove_update(sim, i);
            return true;
        }
    }
    return false;
}

void rf_sim_check_entries(struct rf_sim *sim, const struct rf_row *row, uint32_t key)
{
    struct rf_set set;
    rf_assert(rf_ok(rf_set_open(row, &set)));
    for (uint32_t i = 0; i < set.n_seen; i++) {
        struct rf_set_seen seen = rf_set_seen_at(&set, i);
        struct rf_row      bare = {
            .version = {seen.seen, seen.store}, .flags = RF_ROW_TOMBSTONE, .key = row->key};
        if (rf_sim_is_issued(sim, &bare.version, key) || rf_sim_is_history(bare.version)) {
            continue;
        }
        if (!was_cut_off(sim, key)) {
            rf_sim_violation(sim, "key %u: replicas remember a write that there was not", key);
        }
        rf_sim_saw_row(sim, &bare);
    }
}
