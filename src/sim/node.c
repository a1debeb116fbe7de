/* The host of one simulated node: does with the core what shard_host.c and control_host.c in
 * src/server/host do, on virtual time. */
#include <stdio.h>

#include "base/hash.h"
#include "base/mem.h"
#include "sim/sim_private.h"

#define RUN_DELAY_US 60u /* a machine runs within this after an event: events gather in its queue */
#define MAIL_DELAY_US 40u
#define RUNS_AT_ONCE 64u /* of a node whose machines keep each other busy; then time goes on */
#define SYNC_US 150u
#define READ_US 3000u /* a read of the disk */
#define MAX_REQUESTS 96u
#define LATE_MS 1000u /* how much of a request's age a node may miss, besides what its link hides */

struct rf_time rf_sim_clock_of(const struct rf_sim *sim, const struct rf_sim_node *node)
{
    uint64_t wall_ms = RF_SIM_EPOCH_MS + sim->now_us / 1000;
    return (struct rf_time){.mono_us = node->mono_us + sim->now_us,
                            .wall_ms = (uint64_t)((int64_t)wall_ms + node->skew_ms)};
}

/* ---- Queues and mail ---------------------------------------------------------------------- */

/* Plans a run of the machine, unless an earlier one is planned. Machines mostly want to run some time later, and something happens
 * before. So a RUN that is in the queue already is used for any later time, too: when it comes, the machine waits again. */
static void run_at(struct rf_sim *sim, struct rf_sim_node *node, uint32_t machine, uint64_t at_us)
{
    struct rf_sim_machine *state = &node->machines[machine];
    at_us = at_us < sim->now_us ? sim->now_us : at_us;
    at_us = at_us < node->paused_until_us ? node->paused_until_us : at_us;
    if (at_us >= state->run_at_us) {
        return;
    }
    state->run_at_us = at_us;
    if (state->events_us[0] <= at_us) {
        return;
    }
    state->events_us[1] = state->events_us[0];
    state->events_us[0] = at_us;
    struct rf_sim_event *event = rf_sim_schedule(sim, RF_SIM_RUN, at_us - sim->now_us);
    event->node = node->index;
    event->incarnation = node->incarnation;
    event->machine = machine;
}

bool rf_sim_is_due(struct rf_sim *sim, struct rf_sim_node *node, uint32_t machine)
{
    struct rf_sim_machine *state = &node->machines[machine];
    uint64_t               at_us = state->run_at_us;
    if (state->events_us[0] != sim->now_us) {
        return false; /* a third one was planned before */
    }
    state->events_us[0] = state->events_us[1];
    state->events_us[1] = UINT64_MAX;
    if (at_us != sim->now_us && at_us != UINT64_MAX) {
        state->run_at_us = UINT64_MAX;
        run_at(sim, node, machine, at_us);
    }
    return at_us == sim->now_us;
}

/* Machines share the memory of their queues, which are mostly empty: that of the last run is still in the processor's cache. */
static void push_event(struct rf_sim *sim, struct rf_sim_machine *state,
                       const struct rf_event *event)
{
    if (state->queue.cap == 0 && sim->n_idle_queues != 0) {
        state->queue = sim->idle_queues[--sim->n_idle_queues];
    }
    rf_queue_push(&state->queue, event);
}

static void release_queue(struct rf_sim *sim, struct rf_sim_machine *state)
{
    rf_assert(state->queue.n == 0);
    if (sim->n_idle_queues == RF_SIM_IDLE_QUEUES) {
        rf_queue_fini(&state->queue);
    } else {
        sim->idle_queues[sim->n_idle_queues++] = state->queue;
        state->queue = (struct rf_event_queue){0};
    }
}

void rf_sim_push(struct rf_sim *sim, struct rf_sim_node *node, uint32_t machine,
                 const struct rf_event *event)
{
    rf_assert(node->up);
    push_event(sim, &node->machines[machine], event);
    if (node == sim->at_once) {
        sim->ready |= 1u << machine;
    } else {
        run_at(sim, node, machine, sim->now_us + rf_sim_random(sim, RUN_DELAY_US));
    }
}

void rf_sim_take_mail(struct rf_sim *sim, struct rf_sim_node *node, uint32_t machine,
                      const struct rf_event *event)
{
    for (uint32_t t = 0; event->kind == RF_EV_VIEW && t < event->as.view->n_tables; t++) {
        const struct rf_table *table = &event->as.view->tables[t];
        rf_sim_store_set_layout(node->store, machine, table->id, table->layout,
                                table->side[1].serving != NULL);
    }
    rf_sim_push(sim, node, machine, event);
}

/* When mail from one machine to another arrives: never before mail that was sent earlier. */
static uint64_t mail_delay(struct rf_sim *sim, struct rf_sim_node *node, uint32_t from, uint32_t to)
{
    uint64_t  at_us = sim->now_us + 1 + rf_sim_random(sim, MAIL_DELAY_US);
    uint64_t *last = &node->machines[from].mail_at_us[to];
    *last = at_us > *last ? at_us : *last;
    return *last - sim->now_us;
}

/* Sends an event to another machine of the node; two machines get the events of each other in order. */
static void send_event(struct rf_sim *sim, struct rf_sim_node *node, uint32_t from, uint32_t to,
                       const struct rf_event *event)
{
    if (node == sim->at_once) {
        rf_sim_take_mail(sim, node, to, event);
        return;
    }
    struct rf_sim_event *mail = rf_sim_schedule(sim, RF_SIM_MAIL, mail_delay(sim, node, from, to));
    mail->node = node->index;
    mail->incarnation = node->incarnation;
    mail->machine = to;
    mail->as.event = *event;
}

/* ---- Store -------------------------------------------------------------------------------- */

/* An owner has performed a write: its dot exists from now on, also that of a delete. */
static void saw_update(struct rf_sim *sim, const struct rf_store_done *done)
{
    struct rf_row bare = {
        .version = done->as.update.dot, .flags = RF_ROW_TOMBSTONE, .key = done->as.update.row.key};
    uint32_t key = rf_sim_key_number(done->as.update.row.key);
    rf_sim_saw_row(sim, &done->as.update.row);
    if (!rf_sim_is_issued(sim, &done->as.update.dot, key)) {
        rf_sim_saw_row(sim, &bare);
    }
    rf_sim_performed(sim, done);
}

static void route_stored(struct rf_sim *sim, struct rf_sim_node *node, uint32_t shard,
                         const struct rf_store_done *done)
{
    uint32_t        to = rf_id_waiter(done->tag, sim->options.n_shards);
    struct rf_event event = {.kind = RF_EV_STORED, .as.stored = *done};
    if (done->kind == RF_STORE_UPDATE) {
        rf_sim_end_update(sim, node, done->tag);
    }
    if (done->kind == RF_STORE_UPDATE && done->status == RF_STORE_UPDATED &&
        !sim->options.counters) {
        saw_update(sim, done);
    }
    if (to == sim->options.n_shards && done->status == RF_STORE_STORED) {
        node->cluster =
            rf_control_cluster(node->control); /* the server notes it in the identity, too */
    }
    if (to == shard) {
        rf_sim_push(sim, node, to, &event);
    } else {
        send_event(sim, node, shard, to, &event);
    }
}

static void kick_sync(struct rf_sim *sim, struct rf_sim_node *node, uint32_t shard)
{
    if (node->syncing[shard] ||
        !rf_sim_store_sync_begin(node->store, shard, rf_sim_clock_of(sim, node).mono_us)) {
        return;
    }
    node->syncing[shard] = true;
    uint64_t             time_us = SYNC_US / 2 + rf_sim_random(sim, SYNC_US) + node->sync_us;
    struct rf_sim_event *event = rf_sim_schedule(sim, RF_SIM_SYNC, time_us);
    event->node = node->index;
    event->incarnation = node->incarnation;
    event->machine = shard;
}

/* Each read that waits for the disk ends some time later, in an order that follows from the seed. */
static void kick_reads(struct rf_sim *sim, struct rf_sim_node *node, uint32_t shard)
{
    while (rf_sim_store_read_begin(node->store, shard)) {
        struct rf_sim_event *event =
            rf_sim_schedule(sim, RF_SIM_READ, 100 + rf_sim_random(sim, READ_US));
        event->node = node->index;
        event->incarnation = node->incarnation;
        event->machine = shard;
    }
}

static void take_done(struct rf_sim *sim, struct rf_sim_node *node, uint32_t shard)
{
    struct rf_store_done done[16];
    uint32_t             n = 0;
    while ((n = rf_sim_store_poll(node->store, shard, done, 16)) != 0) {
        for (uint32_t i = 0; i < n; i++) {
            route_stored(sim, node, shard, &done[i]);
        }
    }
    kick_sync(sim, node, shard);
    kick_reads(sim, node, shard);
}

void rf_sim_read_done(struct rf_sim *sim, struct rf_sim_node *node, uint32_t shard)
{
    rf_sim_store_read_end(node->store, shard, &sim->rng);
    take_done(sim, node, shard);
}

/* A partner gives rows to this node. */
static void saw_rows(struct rf_sim *sim, struct rf_slice rows)
{
    while (rows.size != 0) {
        struct rf_row    row;
        struct rf_result decoded = rf_row_decode(&rows, &row);
        rf_assert(rf_ok(decoded));
        rf_sim_saw_row(sim, &row);
        rf_sim_stored(sim, rf_sim_op_of(sim, &row));
    }
}

/* Most nodes store the same state of the cluster, 100 KB with 1,200 members: their stores share one copy. */
static void share_state(struct rf_sim *sim, struct rf_row *row)
{
    for (uint32_t i = 0; i < RF_SIM_STATES; i++) {
        const struct rf_row *kept = &sim->states[i];
        if (rf_slice_eq(kept->key, row->key) && rf_slice_eq(kept->value, row->value)) {
            rf_blob_drop(row->blob);
            row->key = kept->key;
            row->value = kept->value;
            row->blob = rf_blob_take(kept->blob);
            return;
        }
    }
    struct rf_row *oldest = &sim->states[sim->n_states++ % RF_SIM_STATES];
    rf_blob_drop(oldest->blob);
    *oldest = *row;
    rf_blob_take(row->blob);
}

void rf_sim_submit(struct rf_sim *sim, struct rf_sim_node *node, uint32_t shard,
                   struct rf_store_op *op)
{
    struct rf_store_done done;
    uint64_t             number = 0; /* of the client's write */
    if (op->kind == RF_STORE_APPLY && op->as.apply.mode != RF_APPLY_COMPARE &&
        op->as.apply.mode != RF_APPLY_REFUSE && op->table == RF_SIM_TABLE) {
        rf_sim_saw_row(sim, &op->as.apply.row);
        number = rf_sim_op_of(sim, &op->as.apply.row);
    } else if (op->kind == RF_STORE_INGEST && op->table == RF_SIM_TABLE) {
        saw_rows(sim, op->as.ingest.rows);
        node->takes++;
    } else if (op->kind == RF_STORE_UPDATE) {
        rf_sim_begin_update(sim, node, op);
    } else if (op->kind == RF_STORE_APPLY && op->table == RF_TABLE_META &&
               rf_slice_eq(op->as.apply.row.key, rf_slice_str(RF_KEY_CLUSTER))) {
        share_state(sim, &op->as.apply.row);
    }
    if (rf_control_is_write(op)) {
        rf_control_note_writes(node->control);
    }
    bool at_once = rf_ok(rf_sim_store_submit(node->store, shard, op, &done));
    if (!at_once || done.status == RF_STORE_STORED) {
        rf_sim_stored(sim, number);
    }
    if (at_once) {
        route_stored(sim, node, shard, &done);
    }
    kick_sync(sim, node, shard);
    kick_reads(sim, node, shard);
}

void rf_sim_sync_done(struct rf_sim *sim, struct rf_sim_node *node, uint32_t shard)
{
    node->syncing[shard] = false;
    rf_sim_store_sync_end(node->store, shard);
    take_done(sim, node, shard);
}

static void route_op(struct rf_sim *sim, struct rf_sim_node *node, uint32_t machine,
                     struct rf_store_op *op)
{
    uint32_t owner = rf_store_op_shard(op, rf_sim_partitions(sim), sim->options.n_shards);
    if (owner == machine || node == sim->at_once) {
        rf_sim_submit(sim, node, owner, op);
        return;
    }
    struct rf_sim_event *event =
        rf_sim_schedule(sim, RF_SIM_STORE, mail_delay(sim, node, machine, owner));
    event->node = node->index;
    event->incarnation = node->incarnation;
    event->machine = owner;
    event->as.store = *op;
}

static void do_store(struct rf_sim *sim, struct rf_sim_node *node, uint32_t machine,
                     struct rf_store_op *op)
{
    for (struct rf_store_op copy; rf_store_op_copies(op, &copy);) {
        route_op(sim, node, machine, &copy);
    }
    route_op(sim, node, machine, op);
}

/* ---- Effects ------------------------------------------------------------------------------ */

/* Nodes share their views, so one that abstains needs a copy of its own. The caller gets a reference. */
static struct rf_view *take_view(struct rf_sim *sim, const struct rf_sim_node *node)
{
    struct rf_view *shared = rf_sim_view_of(sim, node->control), *own = NULL;
    if (rf_control_counts(node->control)) {
        return rf_view_take(shared);
    }
    rf_assert(rf_ok(rf_control_view(node->control, shared->ring->seed, shared->tables,
                                    shared->n_tables, NULL, &own)));
    own->abstains = true;
    return own;
}

static void publish(struct rf_sim *sim, struct rf_sim_node *node)
{
    uint32_t control = sim->options.n_shards;
    if (sim->gossip_only) {
        return;
    }
    struct rf_view *view = take_view(sim, node);
    rf_sim_store_set_token_seed(node->store, view->ring->seed);
    for (uint32_t s = 0; s < control; s++) {
        struct rf_event event = {.kind = RF_EV_VIEW, .as.view = rf_view_take(view)};
        send_event(sim, node, control, s, &event);
    }
    struct rf_event event = {.kind = RF_EV_VIEW, .as.view = view};
    rf_sim_push(sim, node, control, &event);
    if (node->open_at_us == UINT64_MAX) {
        node->open_at_us = sim->now_us + 2 * MAIL_DELAY_US;
    }
}

/* Reports of control go to all shards, those of a shard to control. */
static void mail_to_others(struct rf_sim *sim, struct rf_sim_node *node, uint32_t machine,
                           const struct rf_effect *effect)
{
    uint32_t        control = sim->options.n_shards;
    struct rf_event event = rf_event_for_others(effect);
    if (machine != control) {
        send_event(sim, node, machine, control, &event);
        return;
    }
    for (uint32_t s = 0; s < control && !sim->gossip_only; s++) {
        send_event(sim, node, control, s, &event);
    }
}

static void count_death(struct rf_sim *sim, const struct rf_effect *effect)
{
    uint32_t peer = rf_sim_node_by_id(sim, effect->node);
    sim->deaths += !effect->as.up && peer < sim->n_nodes && sim->nodes[peer].up;
}

static uint32_t node_by_address(const struct rf_sim *sim, const char *address)
{
    unsigned index = 0;
    return sscanf(address, "sim:%u", &index) == 1 && index < sim->n_nodes ? index : sim->n_nodes;
}

static void do_effect(struct rf_sim *sim, struct rf_sim_node *node, uint32_t machine,
                      struct rf_effect *effect)
{
    switch (effect->kind) {
    case RF_FX_SEND:
        rf_sim_send(sim, node, machine, rf_sim_node_by_id(sim, effect->node), &effect->as.message);
        rf_blob_drop(effect->as.message.row.blob);
        break;
    case RF_FX_SEND_ADDR:
        rf_sim_send(sim, node, machine, node_by_address(sim, effect->text), &effect->as.message);
        break;
    case RF_FX_ANSWER:
        rf_sim_answer(sim, node, &effect->as.message);
        rf_blob_drop(effect->as.message.row.blob);
        break;
    case RF_FX_STORE:
        if (sim->gossip_only) {
            rf_blob_drop(rf_store_op_blob(&effect->as.store));
        } else {
            do_store(sim, node, machine, &effect->as.store);
        }
        break;
    case RF_FX_REPLY:
        rf_sim_reply(sim, node, &effect->as.reply);
        rf_blob_drop(effect->as.reply.row.blob);
        break;
    case RF_FX_PUBLISH:
        publish(sim, node);
        break;
    case RF_FX_ALIVE:
        count_death(sim, effect);
        mail_to_others(sim, node, machine, effect);
        break;
    case RF_FX_CLOCK:
        node->clock = effect->as.clock;
        mail_to_others(sim, node, machine, effect);
        break;
    case RF_FX_STORAGE:
    case RF_FX_CHANGES:
    case RF_FX_DIFFERS:
    case RF_FX_ABSENT:
        mail_to_others(sim, node, machine, effect);
        break;
    case RF_FX_TOPOLOGY:
        rf_sim_commanded(sim, node, effect->as.ticket, effect->text);
        break;
    case RF_FX_CHANGED: /* simulated clients do not wait for changes */
    case RF_FX_MOVED:
    case RF_FX_TWIN:
        break;
    case RF_FX_TWIN_FIRST:
    case RF_FX_RAISE:
    case RF_FX_GENERATION:
        rf_sim_violation(sim, "node %u learns of another process with its id, which does not exist",
                         node->index);
        break;
    case RF_FX_REFUSED:
        if (!rf_sim_is_operated(
                sim)) { /* the name of a new node may belong to one that was alive just now */
            rf_sim_violation(sim, "node %u is refused: %s", node->index, effect->text);
        }
        break;
    default:
        rf_unreachable();
    }
}

/* ---- Steps -------------------------------------------------------------------------------- */

/* How long the fastest request of the link was under way: nodes take that for the difference of their clocks (core/lag.h). */
static uint32_t hidden_ms(const struct rf_sim *sim, const struct rf_sim_node *from,
                          const struct rf_sim_node *to)
{
    uint32_t clocks_ms =
        (uint32_t)((to->mono_us + sim->now_us) / 1000 - (from->mono_us + sim->now_us) / 1000);
    return sim->lags[from->index * sim->n_nodes + to->index].fastest_ms - clocks_ms;
}

/* Events get the time at which the machine runs, as a process that stood still reads its sockets late. The true age of a request is
 * known here, since the simulator has one time for all. */
static void set_times(struct rf_sim *sim, const struct rf_sim_node *node,
                      struct rf_event_queue *queue, struct rf_time now)
{
    for (uint32_t i = 0; i < queue->n; i++) {
        struct rf_event   *event = &queue->list[i];
        struct rf_message *message = &event->as.message;
        event->now = now;
        if (event->kind == RF_EV_MESSAGE && message->budget_ms != 0) {
            const struct rf_sim_node *from = &sim->nodes[rf_sim_index_of(message->from)];
            uint32_t age_ms = (uint32_t)((from->mono_us + sim->now_us) / 1000) - message->sent_ms;
            message->waited_ms = rf_lag_note(&sim->lags[from->index * sim->n_nodes + node->index],
                                             now, message->sent_ms);
            if (age_ms > message->waited_ms + hidden_ms(sim, from, node) + LATE_MS) {
                rf_sim_violation(sim, "node %u takes a request for younger than it is",
                                 node->index);
            }
        }
    }
}

/* How many of these events are requests whose requester has given up? */
static uint32_t count_late(const struct rf_event *events, uint32_t n)
{
    uint32_t n_late = 0;
    for (uint32_t i = 0; i < n; i++) {
        const struct rf_message *message = &events[i].as.message;
        n_late += events[i].kind == RF_EV_MESSAGE && message->budget_ms != 0 &&
                  message->waited_ms > message->budget_ms + LATE_MS;
    }
    return n_late;
}

static enum rf_rc step(struct rf_sim *sim, struct rf_sim_node *node, uint32_t machine,
                       struct rf_effects *effects)
{
    struct rf_event_queue *queue = &node->machines[machine].queue;
    enum rf_rc             rc = RF_OK;
    sim->result.steps++;
    if (machine == sim->options.n_shards) {
        rc = rf_control_step(node->control, queue->list, queue->n, effects).rc;
        rf_sim_note_map(sim, node);
        if (sim->checking) {
            rf_control_check(node->control);
        }
    } else {
        uint64_t late = rf_shard_stats(node->shards[machine]).late_requests;
        rc = rf_shard_step(node->shards[machine], queue->list, queue->n, effects).rc;
        late = rf_shard_stats(node->shards[machine]).late_requests - late;
        if (late < count_late(queue->list, effects->consumed)) {
            rf_sim_violation(sim, "node %u serves a request that nobody waits for", node->index);
        }
        if (sim->checking) {
            rf_shard_check(node->shards[machine]);
        }
    }
    rf_assert(rc == RF_OK || rc == RF_MORE);
    return rc;
}

void rf_sim_run_machine(struct rf_sim *sim, struct rf_sim_node *node, uint32_t machine)
{
    struct rf_sim_machine *state = &node->machines[machine];
    struct rf_effects      effects = {.list = sim->effects, .max = RF_SIM_EFFECTS};
    struct rf_time         now = rf_sim_clock_of(sim, node);
    enum rf_rc             rc = RF_OK;
    sim->latest_ms = now.wall_ms > sim->latest_ms ? now.wall_ms : sim->latest_ms;
    state->run_at_us = UINT64_MAX;
    if (state->queue.n == 0) {
        struct rf_event tick = {.kind = RF_EV_TICK};
        push_event(sim, state, &tick);
    }
    do {
        set_times(sim, node, &state->queue, now);
        rc = step(sim, node, machine, &effects);
        rf_queue_consume(&state->queue, effects.consumed);
        for (uint32_t i = 0; i < effects.n; i++) {
            do_effect(sim, node, machine, &effects.list[i]);
        }
    } while (rc == RF_MORE && !sim->result.violated);
    if (effects.wake_at_us != UINT64_MAX) {
        uint64_t wake_us =
            effects.wake_at_us > node->mono_us ? effects.wake_at_us - node->mono_us : 0;
        run_at(sim, node, machine, wake_us <= sim->now_us ? sim->now_us + 1 : wake_us);
    }
    if (state->queue.n == 0) {
        release_queue(sim, state);
    } else if (node == sim->at_once) {
        sim->ready |= 1u << machine;
    } else {
        run_at(sim, node, machine, sim->now_us + 1);
    }
}

void rf_sim_run_ready(struct rf_sim *sim, struct rf_sim_node *node)
{
    rf_assert(sim->ready == 0 || node == sim->at_once);
    for (uint32_t runs = 0; sim->ready != 0; runs++) {
        uint32_t machine = (uint32_t)__builtin_ctz(sim->ready);
        sim->ready &= ~(1u << machine);
        if (runs >= RUNS_AT_ONCE || sim->now_us < node->paused_until_us) {
            run_at(sim, node, machine, sim->now_us + 1);
        } else if (node->machines[machine].queue.n != 0) {
            rf_sim_run_machine(sim, node, machine);
        }
    }
}

/* ---- Life --------------------------------------------------------------------------------- */

static void make_member(const struct rf_sim *sim, const struct rf_sim_node *node,
                        struct rf_member *ret_member)
{
    *ret_member = (struct rf_member){
        .node = node->id,
        .generation = node->generation,
        .version = 1,
        .state = sim->state.size != 0 && node->is_first ? RF_MEMBER_NORMAL : RF_MEMBER_JOINING,
        .vnodes = rf_sim_vnodes(sim),
    };
    snprintf(ret_member->name, sizeof(ret_member->name), "n%04u", node->index);
    char rack[16];
    snprintf(rack, sizeof(rack), "r%u", node->index % rf_sim_racks(sim));
    (void)rf_rack_make(rf_sim_region_name(sim, rf_sim_region(sim, node->index)), rack,
                       ret_member->rack);
    snprintf(ret_member->peer_addr, sizeof(ret_member->peer_addr), "%s", node->address);
    snprintf(ret_member->client_addr, sizeof(ret_member->client_addr), "%s", node->address);
}

/* Random high bits, the node's index in the middle (so that the simulator finds it), low 8 bits 0. */
static uint64_t make_id(struct rf_sim *sim, uint32_t index)
{
    return (rf_rng_next(&sim->rng) << 24) | (uint64_t)1 << 63 | (uint64_t)index << 8;
}

void rf_sim_node_init(struct rf_sim *sim, uint32_t index)
{
    struct rf_sim_node *node = &sim->nodes[index];
    node->index = index;
    node->idle = index >= sim->n_first;
    node->is_first = !node->idle;
    node->id = make_id(sim, index);
    node->mono_us = 1 + rf_sim_random(sim, 1000000000);
    snprintf(node->address, sizeof(node->address), "sim:%u", index);
}

/* In every third disturbed run hints expire while their target is still away: then reads and comparisons repair. Deleted siblings
 * stay for a hint window, so it is a minute in runs that check their purge. */
static uint64_t hint_window_ms(const struct rf_sim *sim)
{
    bool brief = sim->options.scenario == RF_SIM_CHAOS && sim->options.seed % 3 == 0;
    return brief ? 2000 : sim->options.siblings && rf_sim_purges(sim) ? 60000 : 3600000;
}

static void make_store(struct rf_sim *sim, struct rf_sim_node *node)
{
    node->store = rf_sim_store_new(&(struct rf_sim_store_config){
        .engine = sim->options.engine,
        .storage = sim->options.storage,
        .neighbours = sim->options.neighbours,
        .folds = sim->options.folds,
        .node = node->id,
        .seed = rf_rng_next(&sim->rng),
        .n_shards = sim->options.n_shards,
        .n_partitions = rf_sim_partitions(sim),
        .table = RF_SIM_TABLE,
        .hint_window_ms = hint_window_ms(sim),
        .groups = sim->table.groups,
        .indexes = sim->table.indexes,
        .grace_ms = sim->table.tombstone_grace_ms,
        .max_ttl_ms = sim->table.max_ttl_ms,
        .checking = sim->checking,
        .short_segments = sim->options.scenario == RF_SIM_PURGE,
        /* A calm run must not overload the store, not even with a burst of large rows during a flush. */
        .ample_memory = rf_sim_is_calm(sim),
        .waits_for_orders = rf_sim_is_scheduled(sim),
        .conflict = sim->conflict,
        .compaction = sim->compaction,
    });
}

static enum rf_store_status durable_meta(const struct rf_sim_node *node, const char *name,
                                         struct rf_row *ret_row)
{
    struct rf_slice key = rf_slice_str(name);
    return node->store == NULL
               ? RF_STORE_ABSENT
               : rf_sim_store_get(node->store, RF_TABLE_META, key, rf_ring_token(0, key), ret_row);
}

static struct rf_version own_version(void *node, const char *key)
{
    struct rf_row row = {0};
    (void)durable_meta(node, key, &row);
    rf_blob_drop(row.blob);
    return row.version;
}

static void start_control(struct rf_sim *sim, struct rf_sim_node *node)
{
    struct rf_control_config config = {
        .gossip_interval_us = 1000000,
        .dead_after_us = 10000000,
        .max_ahead_ms = RF_SIM_MAX_AHEAD_MS,
        .n_partitions = sim->gossip_only ? 0 : rf_sim_partitions(sim),
        .hint_interval_us = 2000000,
        .message_bytes = sim->options.groups ? 64u << sim->options.seed / 3 % 5 : 0,
        .message_ids = sim->options.groups ? 2 + (uint32_t)(sim->options.seed % 7) : 0,
        .repair_interval_us = rf_sim_compares(sim) ? 5000000 : 0,
        .repair_bandwidth = sim->options.engine && sim->options.seed % 2 != 0 ? 200000 : 0,
        .rng_seed = rf_rng_next(&sim->rng),
        .process = node->id + node->generation,
        .secret = rf_sim_secret(node),
        .cluster = node->cluster,
        .state = node->is_first ? rf_buf_slice(&sim->state) : rf_slice(NULL, 0),
        .pool = sim->pool,
        .release = RF_RELEASE(0, 4, 0),
        .features = RF_FEATURES,
    };
    struct rf_row state = {0};
    node->clock = (struct rf_clock_verdict){0};
    make_member(sim, node, &config.self);
    node->name_hash = rf_member_name_hash(config.self.name);
    struct rf_row checkpoints = {0};
    config.has_lost_all =
        durable_meta(node, RF_KEY_CHECKPOINTS, &checkpoints) == RF_STORE_CANNOT_SAY;
    config.checkpoints = checkpoints.value;
    config.checkpoints_hlc = checkpoints.version.hlc;
    if (durable_meta(node, RF_KEY_CLUSTER, &state) == RF_STORE_FOUND) {
        config.state = state.value;
        config.state_hlc = state.version.hlc;
    }
    for (uint32_t i = 0; i < sim->n_first && i < RF_SEEDS_MAX; i++) {
        config.seeds[config.n_seeds++] = sim->nodes[i].address;
    }
    rf_assert(rf_ok(rf_control_new(&config, &node->control)));
    rf_blob_drop(state.blob);
    rf_blob_drop(checkpoints.blob);
}

static void start_shards(struct rf_sim *sim, struct rf_sim_node *node)
{
    uint64_t ceiling = rf_highest_ceiling(own_version, node);
    /* The kernel needs seconds to clear the memory of 1,200 nodes, so they take no more than they can use. */
    bool is_large = sim->options.scenario == RF_SIM_RACK && sim->n_nodes > 64;
    for (uint32_t s = 0; s < sim->options.n_shards; s++) {
        struct rf_shard_config config = {
            .node = node->id,
            .shard = (uint8_t)s,
            .n_shards = sim->options.n_shards,
            .max_requests = is_large ? RF_SIM_CLIENTS_MAX : MAX_REQUESTS,
            .n_partitions = rf_sim_partitions(sim),
            .max_replica_ops = MAX_REQUESTS,
            .max_members = is_large ? sim->n_nodes + 1 : 0, /* one node gets a second id */
            .max_explains = is_large ? 2 : 0,
            .request_timeout_us = RF_SIM_TIMEOUT_US,
            .max_ahead_ms = RF_SIM_MAX_AHEAD_MS,
            .hint_window_ms = hint_window_ms(sim),
            .hints_max_bytes = sim->options.scenario == RF_SIM_REPAIR ? 1 : 0, /* none fits */
            .idempotency_window_ms = RF_SIM_IDEM_WINDOW_MS,
            .hlc_ceiling = ceiling,
            .rng_seed = rf_rng_next(&sim->rng),
        };
        rf_assert(rf_ok(rf_shard_new(&config, &node->shards[s])));
    }
}

/* Flush and compaction take a step every few milliseconds. */
static void plan_work(struct rf_sim *sim, struct rf_sim_node *node, uint32_t shard)
{
    uint64_t rest_us = sim->options.engine ? 10000 : 2000000; /* a model merges at once */
    struct rf_sim_event *event =
        rf_sim_schedule(sim, RF_SIM_WORK, rest_us / 5 + rf_sim_random(sim, rest_us));
    event->node = node->index;
    event->incarnation = node->incarnation;
    event->machine = shard;
}

void rf_sim_work(struct rf_sim *sim, struct rf_sim_node *node, uint32_t shard)
{
    struct rf_time now = rf_shard_agreed_time(node->shards[shard], rf_sim_clock_of(sim, node));
    if (sim->options.storage) {
        rf_sim_store_set_outage(node->store, shard, rf_shard_misses_owner(node->shards[shard]),
                                rf_sim_clock_of(sim, node).wall_ms);
    }
    rf_sim_store_work(node->store, shard, now,
                      rf_shard_confirmed_ms(node->shards[shard], rf_sim_clock_of(sim, node)));
    struct rf_sim_feed *feed = rf_sim_store_feed(node->store);
    const char         *broken = feed != NULL && shard == 0 ? rf_sim_feed_turn(feed) : NULL;
    if (broken != NULL) {
        rf_sim_violation(sim, "node %u: %s", node->index, broken);
    }
    if (sim->options.storage) {
        take_done(sim, node, shard);
    }
    kick_sync(sim, node, shard);
    plan_work(sim, node, shard);
}

static void report_full(struct rf_sim *sim, struct rf_sim_node *node)
{
    struct rf_event event = {.kind = RF_EV_STORAGE,
                             .as.peer = {.storage = node->full ? RF_STORAGE_FULL : RF_STORAGE_OK}};
    rf_sim_push(sim, node, sim->options.n_shards, &event);
}

void rf_sim_node_set_full(struct rf_sim *sim, struct rf_sim_node *node, bool full)
{
    if (node->store == NULL || full == node->full) {
        return;
    }
    node->full = full;
    rf_sim_store_set_full(node->store, full);
    if (node->up) {
        report_full(sim, node);
    }
}

void rf_sim_node_start(struct rf_sim *sim, struct rf_sim_node *node)
{
    rf_assert(!node->up);
    /* Simulated disks are too small for the spare file with which nodes start on full disks. */
    if (sim->options.engine) {
        rf_sim_node_set_full(sim, node, false);
    }
    node->up = true;
    node->incarnation++;
    node->generation++;
    node->open_at_us = UINT64_MAX;
    char why[512];
    if (!sim->gossip_only && node->store == NULL) {
        make_store(sim, node);
    }
    if (node->store != NULL && !rf_sim_store_open(node->store, why)) {
        rf_sim_violation(sim, "node %u: %s", node->index, why);
        node->up = false;
        return;
    }
    for (uint32_t s = 0; s < sim->options.n_shards && !sim->gossip_only; s++) {
        plan_work(sim, node, s);
    }
    start_control(sim, node);
    if (!sim->gossip_only) {
        start_shards(sim, node);
    }
    for (uint32_t m = 0; m <= sim->options.n_shards; m++) {
        node->machines[m].run_at_us = UINT64_MAX;
        node->machines[m].events_us[0] = UINT64_MAX;
        node->machines[m].events_us[1] = UINT64_MAX;
        if (!sim->gossip_only || m == sim->options.n_shards) {
            run_at(sim, node, m, sim->now_us + rf_sim_random(sim, 1000000));
        }
    }
    if (node->full) {
        report_full(sim, node);
    }
}

static void stop_machines(struct rf_sim *sim, struct rf_sim_node *node)
{
    for (uint32_t s = 0; s < sim->options.n_shards; s++) {
        if (node->shards[s] != NULL) {
            struct rf_shard_stats stats = rf_shard_stats(node->shards[s]);
            sim->result.restamps += stats.restamps;
            sim->result.unsure += stats.restamps_unsure + stats.stamped_unsure;
            sim->result.read_repairs += stats.read_repairs;
            sim->result.hedges += stats.hedges;
            sim->result.late_requests += stats.late_requests;
            sim->result.fetches += stats.fetches;
            sim->result.list_digests += stats.list_digests;
            sim->result.list_fetches += stats.list_fetches;
            sim->result.hints_stored += stats.hints_stored;
            sim->result.keyed_retries += stats.idempotency_retries;
        }
        rf_shard_free(node->shards[s]);
        node->shards[s] = NULL;
        node->syncing[s] = false;
    }
    for (uint32_t i = 0; i < rf_control_n_repairs(node->control); i++) {
        struct rf_repair_status status = rf_control_repair(node->control, i);
        sim->result.compared += status.comparisons;
        sim->result.repaired += status.rows_sent;
    }
    sim->result.hints_replayed += rf_control_stats(node->control).hints_replayed;
    sim->result.hints_expired += rf_control_stats(node->control).hints_expired;
    rf_control_free(node->control);
    node->control = NULL;
    for (uint32_t m = 0; m <= sim->options.n_shards; m++) {
        rf_queue_consume(&node->machines[m].queue, node->machines[m].queue.n);
        memset(node->machines[m].mail_at_us, 0, sizeof(node->machines[m].mail_at_us));
    }
}

void rf_sim_node_crash(struct rf_sim *sim, struct rf_sim_node *node)
{
    rf_assert(node->up);
    stop_machines(sim, node);
    node->up = false;
    node->incarnation++;
    node->paused_until_us = 0;
    if (node->store != NULL) {
        rf_sim_store_crash(node->store, &sim->rng, rf_sim_chance(sim, 500000));
    }
    for (uint32_t peer = 0; sim->links != NULL && peer < sim->n_nodes; peer++) {
        uint8_t *link = &sim->links[peer * sim->n_nodes + node->index];
        if (*link == RF_SIM_LINK_UP && sim->nodes[peer].up) {
            rf_sim_link_event(sim, &sim->nodes[peer], node->index, false,
                              rf_sim_random(sim, 20000));
        }
        *link = *link == RF_SIM_LINK_UP ? RF_SIM_LINK_DOWN : RF_SIM_LINK_NONE;
        sim->links[node->index * sim->n_nodes + peer] = RF_SIM_LINK_NONE;
    }
    rf_sim_clients_lost(sim, node->index);
}

static void drop_store(struct rf_sim *sim, struct rf_sim_node *node)
{
    if (node->store != NULL) {
        sim->result.purged += rf_sim_store_purged(node->store);
        sim->result.given_up += rf_sim_store_given_up(node->store);
        sim->result.flushes += rf_sim_store_flushes(node->store);
        rf_sim_store_sum(node->store, &sim->result.cold_reads, &sim->result.damages,
                         &sim->result.rebuilt_losses);
    }
    if (rf_sim_store_engines(node->store) != NULL) {
        sim->result.batches += rf_sim_engines_batches(rf_sim_store_engines(node->store));
        sim->result.rollbacks += rf_sim_engines_rollbacks(rf_sim_store_engines(node->store));
    }
    struct rf_sim_feed_stats feed = rf_sim_feed_stats(rf_sim_store_feed(node->store));
    sim->result.feed_survivors += feed.survivors;
    sim->result.feed_gaps += feed.gaps;
    rf_sim_store_free(node->store);
    node->store = NULL;
}

void rf_sim_node_erase(struct rf_sim *sim, struct rf_sim_node *node)
{
    rf_assert(!node->up);
    drop_store(sim, node);
    node->id = make_id(sim, node->index);
    node->is_first = false;
    node->cluster = 0;
    node->epoch = 0;
    node->generation = 0;
    node->full = false;
}

void rf_sim_node_fini(struct rf_sim *sim, struct rf_sim_node *node)
{
    if (node->control != NULL) {
        stop_machines(sim, node);
    }
    for (uint32_t m = 0; m <= sim->options.n_shards; m++) {
        rf_queue_fini(&node->machines[m].queue);
    }
    drop_store(sim, node);
}
