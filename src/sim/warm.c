/* The memory of 1,200 nodes is far larger than the processor's cache, and nearly each event concerns a node that has left it. A step would
 * wait for dozens of cache lines, one after another. But events are known some time before they come, so their memory is fetched early.
 * That takes stages, because each one follows pointers that the one before has fetched; one stage runs before each event.
 *
 * Nothing here changes a run. When the machines change and this file does not, large clusters only get slower (docs/decisions/290). */
#include "base/prefetch.h"
#include "core/control/machine.h"
#include "core/shard/machine.h"
#include "sim/sim_private.h"

#define NODES_MIN 128u  /* smaller clusters fit into the cache */
#define LIST_FIRST 384u /* bytes of other lists; the processor fetches the rest by itself */

/* Parts of a node. */
enum needs {
    CONTROL = 1,
    SHARD = 2,
    STORE = 4,
    PULSES = 8,
    COMPARISON = 16,
    SERVED = 32, /* the node answers in that comparison */
};

static uint32_t needs_of_message(enum rf_message_kind kind)
{
    if (kind == RF_MSG_GOSSIP_SYN) {
        return CONTROL | PULSES;
    }
    if (kind == RF_MSG_COMPARE) {
        return CONTROL | STORE | COMPARISON | SERVED;
    }
    bool answers =
        rf_message_is_control(kind)
            ? kind == RF_MSG_GOSSIP_ACK || kind == RF_MSG_COMPARE_ACK || kind == RF_MSG_PROBE_ACK
            : rf_message_is_answer(kind);
    if (answers) {
        return 0; /* the node has just asked, so its memory is in the cache */
    }
    return rf_message_is_control(kind) ? CONTROL : SHARD | STORE;
}

static uint32_t needs_of_event(const struct rf_sim *sim, const struct rf_sim_event *event)
{
    if (event->kind == RF_SIM_RUN || event->kind == RF_SIM_MAIL) {
        return event->machine == sim->options.n_shards ? CONTROL : SHARD;
    }
    return event->kind == RF_SIM_WORK || event->kind == RF_SIM_SYNC ? STORE : 0;
}

/* What every step reads. */
static inline void fetch_control(const struct rf_control *control)
{
    const struct rf_repair *repair = &control->repair;
    rf_prefetch_line(control);
    rf_prefetch_line(&control->config.gossip_interval_us);
    rf_prefetch_line(&control->config.repair_interval_us);
    rf_prefetch_span(&control->now, &control->state.began_us);
    rf_prefetch_span(&control->n_bodies, &control->maps.unplaced);
    rf_prefetch_line(&control->agree.proposal);
    rf_prefetch_span(&control->confirms.n, &control->handoff.rows);
    rf_prefetch_line(&control->rebuild.copy.talk.used);
    rf_prefetch_line(&control->rebuild.copy.busy);
    rf_prefetch_line(&control->rebuild.next_us);
    rf_prefetch_line(&control->move.epoch);
    rf_prefetch_line(&control->move.report_us);
    rf_prefetch_span(&control->twin, &control->twin.serve_at_us);
    rf_prefetch_span(repair, &repair->n_pairs);
    rf_prefetch_line(&repair->own.used);
    rf_prefetch_span(&repair->pair, &repair->fell_behind);
    rf_prefetch_line(&control->forming.last_message_us);
}

/* By the node's clock, the event has come then. */
static uint64_t soon_us(const struct rf_sim *sim, const struct rf_sim_node *node)
{
    return node->mono_us + sim->now_us + RF_SIM_WHEEL_US;
}

/* The machine shows what its next timer is for. */
static uint32_t needs_of_timer(const struct rf_sim *sim, const struct rf_sim_node *node)
{
    const struct rf_control *control = node->control;
    uint64_t                 at_us = soon_us(sim, node);
    return (control->next_round_us <= at_us ? PULSES : 0u) |
           (control->handoff.due_us <= at_us ? STORE : 0u) |
           (control->repair.next_us <= at_us ? STORE | COMPARISON : 0u);
}

static inline void fetch_members(const struct rf_members      *members,
                                 const struct rf_sim_expected *next)
{
    rf_prefetch(members->entries, 2 * RF_CACHE_LINE); /* the clock is judged by the first ones */
    if (next->from != 0) {
        rf_members_prefetch(members, next->from);
    }
    if ((next->needs & PULSES) == 0) {
        return;
    }
    for (uint32_t i = 0; i < members->n_recent; i++) {
        rf_members_prefetch(members, members->recent[i]);
    }
    rf_prefetch(members->pulses.list, LIST_FIRST);
    rf_prefetch(members->pulses.changed, LIST_FIRST);
    rf_prefetch(members->pulses.watched, LIST_FIRST);
}

static void fetch_machines(const struct rf_sim *sim, const struct rf_sim_expected *next)
{
    const struct rf_sim_node *node = next->node;
    if ((next->needs & CONTROL) != 0) {
        fetch_control(node->control);
    }
    rf_prefetch(node->store, 2 * RF_CACHE_LINE);
    for (uint32_t s = 0; s < sim->options.n_shards && (next->needs & SHARD) != 0; s++) {
        rf_prefetch(node->shards[s], sizeof(struct rf_shard) + RF_CACHE_LINE);
    }
}

static void fetch_parts(const struct rf_sim *sim, struct rf_sim_expected *next)
{
    const struct rf_control *control = next->node->control;
    if ((next->needs & CONTROL) != 0) {
        next->needs |= next->from == 0 ? needs_of_timer(sim, next->node) : 0;
        fetch_members(&control->members, next);
        rf_prefetch_line(control->repair.tables);
    }
    if ((next->needs & COMPARISON) != 0) {
        const struct rf_repair *repair = &control->repair;
        rf_prefetch((next->needs & SERVED) != 0 ? &repair->served[0] : &repair->own,
                    sizeof(struct rf_compare));
    }
    if ((next->needs & STORE) != 0 && next->node->store != NULL) {
        rf_sim_store_prefetch(next->node->store, false);
    }
}

static void fetch_lists(const struct rf_sim *sim, const struct rf_sim_expected *next)
{
    const struct rf_repair *repair = &next->node->control->repair;
    if ((next->needs & STORE) != 0 && next->node->store != NULL) {
        rf_sim_store_prefetch(next->node->store, true);
    }
    if ((next->needs & CONTROL) != 0 && repair->n_tables != 0 &&
        repair->judge_at_us <= soon_us(sim, next->node)) {
        rf_prefetch(repair->tables[0].newest, LIST_FIRST);
    }
    if ((next->needs & COMPARISON) != 0 && repair->n_tables != 0) {
        const struct rf_compare *talk =
            (next->needs & SERVED) != 0 ? &repair->served[0] : &repair->own;
        rf_prefetch_line(talk->survey.tickets);
        rf_prefetch_line(talk->places.data);
        rf_prefetch_line(talk->spans.data);
        rf_prefetch_line(talk->sums.data);
        rf_prefetch_line(talk->wanted.data);
        rf_prefetch_line(talk->body.data);
        rf_prefetch(talk->survey.found.data, LIST_FIRST);
    }
}

void rf_sim_expect(struct rf_sim *sim, const struct rf_sim_event *event,
                   const struct rf_message *message)
{
    uint32_t needs = message != NULL ? needs_of_message(message->kind) : needs_of_event(sim, event);
    if (sim->n_nodes < NODES_MIN || needs == 0 || sim->n_expected == RF_SIM_EXPECTED) {
        return;
    }
    /* rf_sim_warm follows at once when a timer comes near. So a timer begins with stage 0, which only leaves time to fetch the node. */
    const struct rf_sim_node *node = &sim->nodes[event->node];
    sim->expected[sim->n_expected++] =
        (struct rf_sim_expected){.node = node,
                                 .from = message != NULL ? sim->nodes[event->from].id : 0,
                                 .needs = needs,
                                 .stage = message != NULL};
    rf_prefetch_span(node, &node->machines[sim->options.n_shards + 1]);
}

void rf_sim_warm(struct rf_sim *sim)
{
    uint32_t kept = 0;
    for (uint32_t i = 0; i < sim->n_expected; i++) {
        struct rf_sim_expected next = sim->expected[i];
        if (next.stage != 0 && !next.node->up) {
            continue;
        }
        if (next.stage == 1) {
            fetch_machines(sim, &next);
        } else if (next.stage == 2) {
            fetch_parts(sim, &next);
        } else if (next.stage == 3) {
            fetch_lists(sim, &next);
            continue;
        }
        next.stage++;
        sim->expected[kept++] = next;
    }
    sim->n_expected = kept;
}
