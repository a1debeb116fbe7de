/* The network: frames travel encoded, as in the server; they are delayed, lost, doubled, reordered
 * and blocked. A frame reaches only the incarnation of the node that it was sent to, as over TCP. */
#include "base/hash.h"
#include "base/mem.h"
#include "sim/sim_private.h"

#define BASE_DELAY_US 150u
#define REFUSED_US 300u /* until a dead node's refusal is noticed */

/* A link handle: connection to (node, incarnation). */
static uint64_t make_link(const struct rf_sim_node *node)
{
    return (uint64_t)node->incarnation << 32 | node->index;
}

uint32_t rf_sim_node_by_id(const struct rf_sim *sim, uint64_t id)
{
    uint32_t index = rf_sim_index_of(id);
    return index < sim->n_nodes && sim->nodes[index].id == id ? index : sim->n_nodes;
}

static uint64_t draw_delay(struct rf_sim *sim, const struct rf_sim_node *from,
                           const struct rf_sim_node *to)
{
    return BASE_DELAY_US + rf_sim_random(sim, sim->delay_us + 1) + from->slow_us + to->slow_us;
}

/* Messages are doubled, though TLS over TCP does not do that: machines must not depend on it. Except for plain writes that may
 * be refused: a replica that stored one, and then a newer row, would refuse the copy, and the coordinator would take that
 * for the answer to the first. */
static bool is_doubled(const struct rf_message *message)
{
    if (message->kind == RF_MSG_UPDATE) {
        return false; /* the owner would perform the write twice */
    }
    return message->kind != RF_MSG_WRITE || message->mode != RF_APPLY_REFUSE_IF_NEWER ||
           rf_version_is_stamped(message->row.version);
}

static void post(struct rf_sim *sim, struct rf_sim_node *from, struct rf_sim_node *to,
                 const struct rf_message *message, struct rf_blob *frame, bool may_double)
{
    uint64_t wan_us = rf_sim_wan_delay_us(sim, from->index, to->index);
    if (wan_us == UINT64_MAX ||
        (sim->blocked != NULL && sim->blocked[from->index * sim->n_nodes + to->index] != 0)) {
        return;
    }
    uint32_t copies = 1;
    copies -= rf_sim_chance(sim, sim->loss_ppm);
    copies += may_double && rf_sim_chance(sim, sim->double_ppm);
    for (uint32_t i = 0; i < copies; i++) {
        uint64_t             delay_us = draw_delay(sim, from, to) + wan_us;
        struct rf_sim_event *event =
            rf_sim_schedule(sim, RF_SIM_FRAME, delay_us + rf_sim_hold_up(sim, message));
        event->node = to->index;
        event->incarnation = to->incarnation;
        event->from = from->index;
        event->link = make_link(from);
        event->frame = rf_blob_take(frame);
    }
}

static struct rf_blob *encode(struct rf_sim *sim, struct rf_sim_node *from,
                              const struct rf_message *message)
{
    rf_buf_clear(&sim->frame);
    rf_message_encode(&sim->frame, message);
    struct rf_blob *frame = sim->frame.failed ? NULL : rf_blob_copy(rf_buf_slice(&sim->frame));
    rf_assert(frame != NULL);
    from->sent_bytes += frame->size;
    sim->result.messages++;
    return frame;
}

void rf_sim_link_event(struct rf_sim *sim, struct rf_sim_node *node, uint32_t peer, bool up,
                       uint64_t delay_us)
{
    for (uint32_t s = 0; s < sim->options.n_shards + !up && !sim->gossip_only; s++) {
        struct rf_sim_event *event = rf_sim_schedule(sim, RF_SIM_MAIL, delay_us);
        event->node = node->index;
        event->incarnation = node->incarnation;
        event->machine = s;
        event->as.event = (struct rf_event){.kind = RF_EV_LINK};
        event->as.event.as.peer.node = sim->nodes[peer].id;
        event->as.event.as.peer.up = up;
    }
}

/* Keeps the dialed link's state: a dead peer refuses, a live one is connected to again. No request waits for a probe, so
 * one on a link that is known to be down causes no further report. */
static bool link_works(struct rf_sim *sim, struct rf_sim_node *from, struct rf_sim_node *to,
                       enum rf_message_kind kind)
{
    if (sim->links == NULL) {
        return to->up;
    }
    uint8_t *link = &sim->links[from->index * sim->n_nodes + to->index];
    bool     up = to->up;
    if (up && *link != RF_SIM_LINK_UP) {
        rf_sim_link_event(sim, from, to->index, true, REFUSED_US);
    } else if (!up && (*link != RF_SIM_LINK_DOWN || kind != RF_MSG_PROBE)) {
        rf_sim_link_event(sim, from, to->index, false, REFUSED_US);
    }
    *link = up ? RF_SIM_LINK_UP : RF_SIM_LINK_DOWN;
    return up;
}

void rf_sim_send(struct rf_sim *sim, struct rf_sim_node *from, uint32_t shard, uint32_t to,
                 const struct rf_message *message)
{
    (void)shard;
    if (to >= sim->n_nodes || !link_works(sim, from, &sim->nodes[to], message->kind)) {
        return;
    }
    struct rf_blob *frame = encode(sim, from, message);
    post(sim, from, &sim->nodes[to], message, frame, is_doubled(message));
    rf_blob_drop(frame);
}

void rf_sim_answer(struct rf_sim *sim, struct rf_sim_node *from, const struct rf_message *message)
{
    struct rf_sim_node *to = &sim->nodes[(uint32_t)message->link];
    struct rf_blob     *frame = encode(sim, from, message);
    if (to->up && to->incarnation == message->link >> 32) {
        post(sim, from, to, message, frame, true);
    }
    rf_blob_drop(frame);
}

void rf_sim_deliver(struct rf_sim *sim, struct rf_sim_event *arrived)
{
    struct rf_sim_node *node = &sim->nodes[arrived->node];
    struct rf_sim_node *from = &sim->nodes[arrived->from];
    struct rf_event     event;
    bool                decoded =
        rf_event_from_frame(arrived->frame, from->id, from->name_hash, arrived->link, &event);
    rf_assert(decoded);
    arrived->frame = NULL;
    uint32_t link_shard = (arrived->from * 7 + arrived->node) % sim->options.n_shards;
    uint32_t machine = rf_message_receiver(&event.as.message, sim->options.n_shards, link_shard);
    rf_assert(machine <= sim->options.n_shards);
    rf_sim_push(sim, node, machine, &event);
}
