/* The control machines of a small cluster and a simulated network that the test empties, for tests of
 * membership. */
#ifndef RF_CONTROL_UTIL_H
#define RF_CONTROL_UTIL_H

#include "test_util.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "core/control/control.h"
#include "core/control/machine.h"

#ifndef NODES
#define NODES 3u
#endif
#ifndef RACK_OF
#define RACK_OF(node) ""
#endif
#define TWIN NODES /* a machine with the id of node 2 and its own address */
#define MACHINES (NODES + 1)
#define QUEUE_MAX 256u

struct kept_row {
    uint8_t bytes[512];
    size_t  size;
};

struct cluster {
    struct rf_control *controls[MACHINES]; /* NULL: the machine does not run */
    struct rf_time     now;
    struct {
        uint32_t        to, from;
        struct rf_blob *frame;
    } queue[QUEUE_MAX];
    uint32_t first, n;
    uint32_t published[MACHINES];
    uint32_t n_announced[MACHINES]; /* messages to the shards that owners may change */
    uint64_t first_epoch
        [MACHINES];       /* of the first map that was published; a test may set it to 0 again */
    bool ended[MACHINES]; /* must end, because another process has this directory */
    bool seen[MACHINES];  /* knows of another process, which must end */
    /* generation in which it continues after a forged entry; 0: none */
    uint64_t         kept[MACHINES];
    uint64_t         raised[MACHINES];    /* generation that it must exceed; 0: none */
    uint32_t         n_storage;           /* messages to the shards about a node's storage */
    uint32_t         n_moved;             /* messages to a host about a member's new address */
    uint32_t         n_urgent;            /* messages whose link is to be dialed at once */
    uint64_t         state_hlc[MACHINES]; /* version of the last stored state */
    struct rf_effect list[RF_EFFECTS_MIN];
    /* Carries out STORE and PUBLISH in place of this file; NULL: they do nothing. */
    void (*host)(struct cluster *cluster, uint32_t node, const struct rf_effect *effect);
    /* Called before and after each step of a machine; may be NULL. */
    void (*around_step)(uint32_t node);
    uint64_t wake_at_us[MACHINES];
    /* Writes of the state end at once, or when the test lets them. */
    bool                 holds_writes;
    bool                 writes[MACHINES];
    struct rf_store_done written[MACHINES];
    struct rf_blob      *stored[MACHINES]; /* the state that is durable */
    struct rf_blob      *storing[MACHINES];
    struct kept_row      checkpoints[MACHINES]; /* the last row RF_KEY_CHECKPOINTS of each node */
    const char
        *refused[MACHINES]; /* the last reason why the cluster refuses the node; NULL: none */
    struct {
        uint64_t    ticket;
        const char *why;
    } commands[MACHINES]; /* the last command of the node that is over */
};

/* Tests with a store set these before they include this file. */
#ifndef CONTROL_PARTITIONS
#define CONTROL_PARTITIONS 0
#define CONTROL_REPAIR_US 0
#endif

static const char *const addresses[] = {"addr0",  "addr1",  "addr2", "addr3", "addr4",
                                        "addr5",  "addr6",  "addr7", "addr8", "addr9",
                                        "addr10", "addr11", "addr12"};

static inline uint32_t machine_at(const char *address)
{
    return (uint32_t)strtoul(address + strlen("addr"), NULL, 10);
}

static inline uint64_t node_id(uint32_t index)
{
    return (uint64_t)((index == TWIN ? 2 : index) + 1) << 12;
}

/* The sender's name in its certificate. */
static inline void set_sender(struct rf_event *event, uint32_t index)
{
    char name[8];
    snprintf(name, sizeof(name), "n%u", index == TWIN ? 2 : index);
    event->as.message.from = node_id(index);
    event->as.message.from_name = rf_member_name_hash(name);
    event->as.message.link = index;
}

static inline struct rf_control_config config_of(uint32_t index, uint64_t generation)
{
    struct rf_control_config config = {
        .self = {.node = node_id(index),
                 .generation = generation,
                 .version = 1,
                 .state = RF_MEMBER_JOINING,
                 .vnodes = 8},
        .n_seeds = NODES,
        .gossip_interval_us = 1000000,
        .dead_after_us = 10000000,
        .n_partitions = CONTROL_PARTITIONS,
        .hint_interval_us = 1000000000,
        .repair_interval_us = CONTROL_REPAIR_US,
        .release = RF_RELEASE(0, 2, 0),
        .features = RF_FEATURES,
        .rng_seed = index + 1,
        .process = index + 1,
        .secret = index == TWIN ? 3 : index + 1, /* a copied directory has the same secret */
    };
    snprintf(config.self.name, sizeof(config.self.name), "n%u", index == TWIN ? 2 : index);
    snprintf(config.self.rack, sizeof(config.self.rack), "%s", RACK_OF(index));
    snprintf(config.self.peer_addr, sizeof(config.self.peer_addr), "%s", addresses[index]);
    for (uint32_t i = 0; i < NODES; i++) {
        config.seeds[i] = addresses[i];
    }
    return config;
}

/* As config_of, for a node that starts again with the checkpoints that it has stored. Without them it has been rolled back. */
static inline struct rf_control_config config_after(const struct cluster *cluster, uint32_t index,
                                                    uint64_t generation)
{
    struct rf_control_config config = config_of(index, generation);
    config.checkpoints =
        rf_slice(cluster->checkpoints[index].bytes, cluster->checkpoints[index].size);
    return config;
}

/* The machine that the node dials, by the address that it knows for the member. */
static inline uint32_t whereabouts(const struct rf_control *control, uint64_t node)
{
    uint32_t i = 0;
    while (rf_control_member(control, i)->node != node) {
        i++;
    }
    return machine_at(rf_control_member(control, i)->peer_addr);
}

static inline void post(struct cluster *cluster, uint32_t from, uint32_t to,
                        const struct rf_message *message)
{
    assert_true(cluster->n < QUEUE_MAX);
    uint32_t at = (cluster->first + cluster->n++) % QUEUE_MAX;
    cluster->n_urgent += message->is_urgent;
    cluster->queue[at].to = to;
    cluster->queue[at].from = from;
    cluster->queue[at].frame = rf_message_frame(message);
}

static inline void carry_out(struct cluster *cluster, uint32_t node, struct rf_effect *effect)
{
    const struct rf_store_op *op = &effect->as.store;
    if (effect->kind == RF_FX_STORE && op->kind == RF_STORE_APPLY && op->table == RF_TABLE_META &&
        rf_slice_eq(op->as.apply.row.key, rf_slice_str(RF_KEY_CHECKPOINTS))) {
        struct kept_row *kept = &cluster->checkpoints[node];
        kept->size = op->as.apply.row.value.size;
        assert_true(kept->size <= sizeof(kept->bytes));
        memcpy(kept->bytes, op->as.apply.row.value.data, kept->size);
    }
    if (cluster->host != NULL && (effect->kind == RF_FX_STORE || effect->kind == RF_FX_PUBLISH)) {
        cluster->host(cluster, node, effect);
        return;
    }
    switch (effect->kind) {
    case RF_FX_SEND:
        post(cluster, node, whereabouts(cluster->controls[node], effect->node),
             &effect->as.message);
        break;
    case RF_FX_ANSWER:
        post(cluster, node, (uint32_t)effect->as.message.link, &effect->as.message);
        break;
    case RF_FX_SEND_ADDR:
        post(cluster, node, machine_at(effect->text), &effect->as.message);
        break;
    case RF_FX_STORE:
        cluster->state_hlc[node] = effect->as.store.as.apply.row.version.hlc;
        cluster->writes[node] = true;
        cluster->written[node] = (struct rf_store_done){
            .kind = effect->as.store.kind, .status = RF_STORE_STORED, .tag = effect->as.store.tag};
        rf_blob_drop(cluster->storing[node]);
        cluster->storing[node] = rf_blob_copy(effect->as.store.as.apply.row.value);
        rf_blob_drop(rf_store_op_blob(&effect->as.store));
        break;
    case RF_FX_PUBLISH:
        cluster->published[node]++;
        if (cluster->first_epoch[node] == 0) {
            cluster->first_epoch[node] = rf_control_map(cluster->controls[node])->epoch;
        }
        break;
    case RF_FX_CLOCK:
        break;
    case RF_FX_STORAGE:
        cluster->n_storage++;
        break;
    case RF_FX_TOPOLOGY:
        cluster->commands[node].ticket = effect->as.ticket;
        cluster->commands[node].why = effect->text;
        break;
    case RF_FX_CHANGES:
        cluster->n_announced[node]++;
        break;
    case RF_FX_DIFFERS:
    case RF_FX_ABSENT:
        break;
    case RF_FX_MOVED:
        cluster->n_moved++;
        break;
    case RF_FX_ALIVE:
        break;
    case RF_FX_REFUSED:
        cluster->refused[node] = effect->text;
        break;
    case RF_FX_TWIN:
        cluster->seen[node] = true;
        break;
    case RF_FX_TWIN_FIRST:
        cluster->ended[node] = true;
        break;
    case RF_FX_RAISE:
        cluster->raised[node] = effect->as.generation;
        break;
    case RF_FX_GENERATION:
        cluster->kept[node] = effect->as.generation;
        break;
    case RF_FX_REPLY:
    case RF_FX_CHANGED:
    default:
        fail_msg("an effect that control never has: %d", (int)effect->kind);
    }
}

static inline void end_write(struct cluster *cluster, uint32_t node);

static inline void step(struct cluster *cluster, uint32_t node, struct rf_event *event)
{
    struct rf_effects effects = {.list = cluster->list, .max = RF_EFFECTS_MIN};
    event->now = cluster->now;
    if (cluster->around_step != NULL) {
        cluster->around_step(node);
    }
    assert_rc_ok(rf_control_step(cluster->controls[node], event, 1, &effects));
    if (cluster->around_step != NULL) {
        cluster->around_step(node);
    }
    cluster->wake_at_us[node] = effects.wake_at_us;
    for (uint32_t i = 0; i < effects.n; i++) {
        carry_out(cluster, node, &cluster->list[i]);
    }
    rf_control_check(cluster->controls[node]);
    if (cluster->writes[node] && !cluster->holds_writes) {
        end_write(cluster, node);
    }
}

/* The node's write of its state has become durable. */
static inline void end_write(struct cluster *cluster, uint32_t node)
{
    struct rf_event stored = {.kind = RF_EV_STORED, .as.stored = cluster->written[node]};
    cluster->writes[node] = false;
    rf_blob_drop(cluster->stored[node]);
    cluster->stored[node] = cluster->storing[node];
    cluster->storing[node] = NULL;
    step(cluster, node, &stored);
}

static inline void deliver_one(struct cluster *cluster)
{
    uint32_t        at = cluster->first;
    uint32_t        from = cluster->queue[at].from;
    struct rf_blob *frame = cluster->queue[at].frame;
    struct rf_event event = {.kind = RF_EV_MESSAGE};
    assert_true(cluster->n != 0);
    cluster->first = (at + 1) % QUEUE_MAX;
    cluster->n--;
    assert_rc_ok(rf_message_decode(rf_slice(frame->data, frame->size), &event.as.message));
    event.as.message.row.blob = frame;
    set_sender(&event, from);
    if (cluster->controls[from] != NULL) { /* a test may have given it another name or id */
        const struct rf_member *sender = &cluster->controls[from]->config.self;
        event.as.message.from = sender->node;
        event.as.message.from_name = rf_member_name_hash(sender->name);
    }
    if (cluster->controls[cluster->queue[at].to] != NULL) {
        step(cluster, cluster->queue[at].to, &event);
    }
    rf_blob_drop(frame);
}

static inline void deliver(struct cluster *cluster)
{
    while (cluster->n != 0) {
        deliver_one(cluster);
    }
}

static inline void lose_one(struct cluster *cluster)
{
    assert_true(cluster->n != 0);
    rf_blob_drop(cluster->queue[cluster->first].frame);
    cluster->first = (cluster->first + 1) % QUEUE_MAX;
    cluster->n--;
}

/* Drops all messages that are under way. */
static inline void lose_all(struct cluster *cluster)
{
    while (cluster->n != 0) {
        lose_one(cluster);
    }
}

static inline void rounds(struct cluster *cluster, uint32_t n)
{
    for (uint32_t r = 0; r < n; r++) {
        cluster->now.mono_us += 1000000;
        cluster->now.wall_ms += 1000;
        for (uint32_t i = 0; i < MACHINES; i++) {
            struct rf_event tick = {.kind = RF_EV_TICK};
            if (cluster->controls[i] != NULL) {
                step(cluster, i, &tick);
                deliver(cluster);
            }
        }
    }
}

static inline int set_up(void **state)
{
    static struct cluster cluster;
    cluster = (struct cluster){.now = {.mono_us = 5000000, .wall_ms = 1750000000000}};
    for (uint32_t i = 0; i < NODES; i++) {
        struct rf_control_config config = config_of(i, 1);
        assert_rc_ok(rf_control_new(&config, &cluster.controls[i]));
    }
    rounds(&cluster, 10);
    *state = &cluster;
    return 0;
}

static inline int tear_down(void **state)
{
    struct cluster *cluster = *state;
    for (uint32_t i = 0; i < MACHINES; i++) {
        rf_control_free(cluster->controls[i]);
        rf_blob_drop(cluster->stored[i]);
        rf_blob_drop(cluster->storing[i]);
    }
    lose_all(cluster);
    return 0;
}

static inline void assert_converged(const struct cluster *cluster)
{
    for (uint32_t i = 0; i < NODES; i++) {
        assert_int_equal(NODES, rf_control_n_members(cluster->controls[i]));
        assert_true(rf_control_set_hash(cluster->controls[i]) ==
                    rf_control_set_hash(cluster->controls[0]));
    }
}

/* The entry that the node's own data directory would make for a generation and an address. */
static inline struct rf_member proven(uint32_t index, uint64_t generation, const char *address)
{
    struct rf_control_config config = config_of(index, generation);
    struct rf_control       *control = NULL;
    snprintf(config.self.peer_addr, sizeof(config.self.peer_addr), "%s", address);
    assert_rc_ok(rf_control_new(&config, &control));
    struct rf_member member = control->config.self;
    rf_control_free(control);
    return member;
}

/* Creates machine `node` with the members that machine `from` knows: its own earlier run or, for a copied
 * directory, the original. */
static inline void start_from(struct cluster *cluster, uint32_t node, uint32_t from,
                              uint64_t generation, uint64_t began_us)
{
    struct rf_buf           buf = {0};
    struct rf_member        members[NODES];
    struct rf_cluster_state known = {rf_control_cluster(cluster->controls[from]), NODES, members,
                                     rf_control_map(cluster->controls[from])};
    for (uint32_t i = 0; i < NODES; i++) {
        members[i] = *rf_control_member(cluster->controls[from], i);
    }
    rf_cluster_state_encode(&buf, &known);
    struct rf_control_config config = config_after(cluster, node, generation);
    config.state = rf_buf_slice(&buf);
    config.began_us = began_us;
    struct rf_control *before = cluster->controls[node];
    assert_rc_ok(rf_control_new(&config, &cluster->controls[node]));
    rf_control_free(before);
    rf_buf_fini(&buf);
}

/* Restarts a node with the members that it knew. */
static inline void restart(struct cluster *cluster, uint32_t node, uint64_t generation)
{
    start_from(cluster, node, node, generation, 0);
}

static inline void stop_machine(struct cluster *cluster, uint32_t node)
{
    rf_control_free(cluster->controls[node]);
    cluster->controls[node] = NULL;
}

/* Sends node 0 a DELTA with the members number first … first + n - 1. */
static inline void send_members(struct cluster *cluster, uint32_t first, uint32_t n,
                                uint64_t told_n)
{
    struct rf_buf    body = {0};
    struct rf_member member = {.generation = 1,
                               .version = 1,
                               .state = RF_MEMBER_JOINING,
                               .vnodes = 1,
                               .peer_addr = "x",
                               .client_addr = "x",
                               .rack = "r"};
    rf_put_u64(&body, rf_control_cluster(cluster->controls[0]));
    rf_put_varint(&body, told_n);
    for (uint32_t i = first; i < first + n; i++) {
        member.node = (uint64_t)(i + 100) << 16;
        snprintf(member.name, sizeof(member.name), "x%06u", i);
        rf_member_encode(&body, &member);
        rf_put_varint(&body, 0);
    }
    rf_put_varint(&body, 0);
    struct rf_message message = {.kind = RF_MSG_GOSSIP_DELTA, .body = rf_buf_slice(&body)};
    struct rf_event   event = {.kind = RF_EV_MESSAGE, .as.message = message};
    set_sender(&event, 1);
    step(cluster, 0, &event);
    rf_buf_fini(&body);
}

/* Sends the node a DELTA with this one member. The sender is the member of the cluster with this id. */
static inline void tell_as(struct cluster *cluster, uint64_t id, uint32_t to,
                           const struct rf_member *member)
{
    struct rf_buf body = {0};
    rf_put_u64(&body, id);
    rf_put_varint(&body, 1);
    rf_member_encode(&body, member);
    rf_put_varint(&body, 0);
    rf_put_varint(&body, 0);
    struct rf_message message = {.kind = RF_MSG_GOSSIP_DELTA, .body = rf_buf_slice(&body)};
    struct rf_event   event = {.kind = RF_EV_MESSAGE, .as.message = message};
    set_sender(&event, 2);
    step(cluster, to, &event);
    rf_buf_fini(&body);
}

static inline void tell(struct cluster *cluster, uint32_t to, const struct rf_member *member)
{
    tell_as(cluster, rf_control_cluster(cluster->controls[0]), to, member);
}

#endif
