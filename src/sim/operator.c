/* The operator of a simulated cluster (core/control/topology/README.md): gives commands about who owns tokens to random nodes at random
 * times, starts new nodes, throws away disks, and ends the processes of nodes that have left. Checks the maps of all
 * nodes meanwhile. */
#include <stdio.h>

#include "base/mem.h"
#include "ring/map_regions.h"
#include "ring/map_tables.h"
#include "ring/map_voters.h"
#include "sim/sim_private.h"

#define OWNERS_MIN 3u /* the operator lets no more of them leave */
#define ROUND_US 2000000u
#define ROUNDS_MAX 300u /* within so many a change ends when nobody is missing */

struct answer {
    uint32_t node, incarnation; /* that got the command */
    bool     over;
};

bool rf_sim_is_operated(const struct rf_sim *sim)
{
    return sim->options.scenario == RF_SIM_TOPOLOGY || sim->options.scenario == RF_SIM_OPERATED ||
           sim->options.scenario == RF_SIM_RACK;
}

/* ---- Maps ----------------------------------------------------------------------------------- */

/* All maps of one epoch are equal. */
static void check_equal(struct rf_sim *sim, const struct rf_sim_node *node,
                        const struct rf_map *map)
{
    uint64_t digest = rf_map_digest(map);
    uint64_t known = 0;
    while (sim->maps.size < (map->epoch + 1) * sizeof(digest)) {
        rf_buf_append(&sim->maps, &known, sizeof(known));
        rf_assert(!sim->maps.failed);
    }
    memcpy(&known, sim->maps.data + map->epoch * sizeof(known), sizeof(known));
    if (known != 0 && known != digest) {
        rf_sim_violation(sim, "node %u has another map %llu than other nodes", node->index,
                         (unsigned long long)map->epoch);
    }
    memcpy(sim->maps.data + map->epoch * sizeof(digest), &digest, sizeof(digest));
}

static uint32_t count_left(const struct rf_map *map)
{
    uint32_t n = 0;
    for (uint32_t i = 0; i < map->n; i++) {
        n += map->members[i].state == RF_MEMBER_LEFT;
    }
    return n;
}

void rf_sim_note_map(struct rf_sim *sim, struct rf_sim_node *node)
{
    const struct rf_map *map = rf_control_map(node->control);
    if (map->epoch == node->epoch || sim->gossip_only) {
        return;
    }
    if (map->epoch < node->epoch) {
        rf_sim_violation(sim, "node %u used map %llu, and uses map %llu again (M9)", node->index,
                         (unsigned long long)node->epoch, (unsigned long long)map->epoch);
        return;
    }
    sim->map_taken_us = map->epoch > node->epoch ? sim->now_us : sim->map_taken_us;
    node->epoch = map->epoch;
    check_equal(sim, node, map);
    if (map->epoch > sim->map.epoch) {
        sim->member_left_us =
            count_left(map) > count_left(&sim->map) ? sim->now_us : sim->member_left_us;
        sim->result.layouts += map->layout > sim->map.layout;
        rf_map_fini(&sim->map);
        rf_assert(rf_ok(rf_map_copy(map, &sim->map)));
    }
}

enum rf_member_state rf_sim_state_of(const struct rf_sim *sim, const struct rf_sim_node *node)
{
    const struct rf_map_member *member = rf_map_find(&sim->map, node->id);
    return member == NULL ? RF_MEMBER_JOINING : (enum rf_member_state)member->state;
}

static bool owns(const struct rf_map_member *member)
{
    return member->state != RF_MEMBER_JOINING && member->state != RF_MEMBER_LEFT;
}

bool rf_sim_has_left(const struct rf_sim *sim, const struct rf_sim_node *node)
{
    return rf_sim_state_of(sim, node) == RF_MEMBER_LEFT;
}

/* Is there an owner, before or after, whose disk was thrown away? */
static bool is_owner_lost(const struct rf_sim *sim)
{
    for (uint32_t i = 0; i < sim->map.n; i++) {
        const struct rf_map_member *member = &sim->map.members[i];
        if (owns(member) && rf_sim_node_by_id(sim, member->node) == sim->n_nodes) {
            return true;
        }
    }
    return false;
}

/* An owner with the disk that it had at the beginning; NULL: all have been replaced. */
static const struct rf_map_member *first_owner(const struct rf_sim *sim)
{
    for (uint32_t i = 0; i < sim->map.n; i++) {
        const struct rf_map_member *member = &sim->map.members[i];
        uint32_t                    node = rf_sim_node_by_id(sim, member->node);
        if (owns(member) && node < sim->n_nodes && sim->nodes[node].is_first) {
            return member;
        }
    }
    return NULL;
}

bool rf_sim_is_renewed(const struct rf_sim *sim)
{
    return !sim->renews || (first_owner(sim) == NULL && !is_owner_lost(sim));
}

/* Have all owners the newest map? Until then the majority that has agreed on it is needed. */
static bool is_spread(const struct rf_sim *sim)
{
    for (uint32_t i = 0; i < sim->map.n; i++) {
        const struct rf_map_member *member = &sim->map.members[i];
        uint32_t                    node = rf_sim_node_by_id(sim, member->node);
        if (owns(member) && node < sim->n_nodes && sim->nodes[node].epoch != sim->map.epoch) {
            return false;
        }
    }
    return true;
}

/* ---- Processes and disks ------------------------------------------------------------------- */

/* A node that is no part of the cluster starts with an empty store, and asks its seeds. */
static void begin_one(struct rf_sim *sim)
{
    struct rf_sim_node *node = &sim->nodes[rf_sim_random(sim, sim->n_nodes)];
    if (node->idle) {
        rf_assert(!node->up);
        node->idle = false;
        rf_sim_node_start(sim, node);
    }
}

static void lose(struct rf_sim *sim, struct rf_sim_node *node)
{
    if (node->up) {
        rf_sim_node_crash(sim, node);
    }
    rf_sim_node_erase(sim, node);
}

/* One owner after the other: the next disk goes when the data of the last one is back. */
static void lose_disk(struct rf_sim *sim)
{
    struct rf_sim_node         *node = &sim->nodes[rf_sim_random(sim, sim->n_nodes)];
    const struct rf_map_member *member = rf_map_find(&sim->map, node->id);
    bool                        owner = member != NULL && owns(member);
    if (!node->idle && !(owner && (is_owner_lost(sim) || !is_spread(sim)))) {
        lose(sim, node);
        sim->result.disks_lost += owner;
    }
}

/* The next one of the first owners loses its disk, when the data of the last one is back. */
static void renew_next(struct rf_sim *sim)
{
    const struct rf_map_member *next = first_owner(sim);
    if (next != NULL && !rf_map_is_moving(&sim->map) && !is_owner_lost(sim) && is_spread(sim)) {
        struct rf_sim_node *node = &sim->nodes[rf_sim_index_of(next->node)];
        lose(sim, node);
        rf_sim_node_start(sim, node);
        sim->result.disks_lost++;
    }
}

/* Did all nodes use the newest map when this was asked last? Then no request is under way any more that a node sent while it had
 * an older one. */
static bool is_known_to_all(struct rf_sim *sim)
{
    bool known = sim->known_epoch == sim->map.epoch;
    sim->known_epoch = sim->map.epoch;
    for (uint32_t i = 0; i < sim->n_nodes; i++) {
        if (sim->nodes[i].up && sim->nodes[i].epoch != sim->map.epoch) {
            sim->known_epoch = 0;
        }
    }
    return known;
}

/* Ends the processes of nodes that have left. They may come back later, as new ones. Where no request may fail, the operator waits
 * until `ringfort cluster status` shows that all nodes know it. */
static void end_left(struct rf_sim *sim)
{
    if (!is_known_to_all(sim) && sim->options.scenario == RF_SIM_OPERATED && sim->load) {
        return;
    }
    for (uint32_t i = 0; i < sim->n_nodes; i++) {
        struct rf_sim_node *node = &sim->nodes[i];
        if (!node->idle && rf_sim_state_of(sim, node) == RF_MEMBER_LEFT) {
            lose(sim, node);
            node->idle = true;
        }
    }
}

/* ---- Commands ------------------------------------------------------------------------------- */

void rf_sim_give(struct rf_sim *sim, struct rf_sim_node *node, struct rf_event *event)
{
    struct answer answer = {.node = node->index, .incarnation = node->incarnation};
    rf_assert(node->up);
    rf_buf_append(&sim->answers, &answer, sizeof(answer));
    rf_assert(!sim->answers.failed);
    event->kind = RF_EV_TOPOLOGY;
    event->as.topology.ticket = sim->answers.size / sizeof(answer);
    rf_sim_push(sim, node, sim->options.n_shards, event);
}

void rf_sim_command(struct rf_sim *sim, enum rf_topology_command what, uint64_t id,
                    uint64_t instead_of)
{
    struct rf_sim_node *node = &sim->nodes[rf_sim_random(sim, sim->n_nodes)];
    struct rf_event     event = {
        .as.topology = {
            .command = what, .node = id, .instead_of = instead_of, .owners_min = OWNERS_MIN}};
    if (node->up) {
        rf_sim_give(sim, node, &event);
    }
}

/* The definition of the table in the node's map, without its `r`: see views.c. */
static void read_shape(const struct rf_sim *sim, const struct rf_sim_node *node,
                       char ret_shape[RF_SIM_SHAPE_SIZE])
{
    const struct rf_map_table *defined =
        rf_map_table(rf_control_map(node->control), sim->table.name);
    if (defined != NULL) {
        int size = (int)defined->text->size - (defined->text->data[defined->text->size - 1] == 'r');
        snprintf(ret_shape, RF_SIM_SHAPE_SIZE, "%.*s", size, (const char *)defined->text->data);
    } else if (sim->options.regions) {
        memcpy(ret_shape, sim->regions.shape, RF_SIM_SHAPE_SIZE);
    } else {
        snprintf(ret_shape, RF_SIM_SHAPE_SIZE, "%u%u%u", sim->table.side[0].copies % 10u,
                 sim->table.side[0].write_quorum % 10u, sim->table.side[0].read_quorum % 10u);
    }
}

static struct rf_slice write_definition(const char *shape, bool restoring,
                                        char text[RF_SIM_SHAPE_SIZE])
{
    snprintf(text, RF_SIM_SHAPE_SIZE, "%.5s%s", shape, restoring ? "r" : "");
    return rf_slice_str(text);
}

/* The command fails when the table has changed since the node's map. */
static void define(struct rf_sim *sim, struct rf_sim_node *node, enum rf_topology_command how,
                   struct rf_slice text, struct rf_slice previous)
{
    const struct rf_map *map = rf_control_map(node->control);
    struct rf_event      event = {
        .as.topology = {.command = how,
                        .entry = rf_map_entry_make(sim->table.name, text, previous),
                        .before = rf_map_table_digest(map, sim->table.name)}};
    rf_assert(event.as.topology.entry.blob != NULL);
    rf_sim_give(sim, node, &event);
}

void rf_sim_define_restoring(struct rf_sim *sim, bool restoring)
{
    struct rf_sim_node *node = &sim->nodes[rf_sim_random(sim, sim->n_nodes)];
    char                shape[RF_SIM_SHAPE_SIZE], text[RF_SIM_SHAPE_SIZE];
    if (!node->up || node->epoch == 0) {
        return;
    }
    struct rf_table table = rf_sim_table_in(sim, rf_control_map(node->control));
    if (table.restoring) {
        read_shape(sim, node, shape);
        define(sim, node, RF_TOPOLOGY_DEFINE, write_definition(shape, restoring, text),
               rf_slice(NULL, 0));
    }
}

/* As the server, it refuses regions with too few nodes. */
static void give_shape(struct rf_sim *sim, struct rf_sim_node *node, const char *shape)
{
    const struct rf_map *map = rf_control_map(node->control);
    struct rf_table      table = rf_sim_table_in(sim, map);
    struct rf_regions    named = {0};
    struct rf_shortage   shortage;
    char was[RF_SIM_SHAPE_SIZE], present[RF_SIM_SHAPE_SIZE], next[RF_SIM_SHAPE_SIZE];
    if (shape[0] == 'x') {
        rf_sim_take_regions(sim, shape, &named);
    }
    read_shape(sim, node, was);
    if (!rf_map_lacks_room(map, &named, (uint32_t)(shape[0] - '0'), &table.side[0].regions,
                           table.side[0].copies, &shortage)) {
        define(sim, node, RF_TOPOLOGY_RESHAPE, write_definition(shape, table.restoring, next),
               write_definition(was, table.restoring, present));
    }
}

void rf_sim_take_region_out(struct rf_sim *sim, struct rf_sim_node *node, uint32_t region)
{
    const struct rf_map *map = rf_control_map(node->control);
    struct rf_table      table = rf_sim_table_in(sim, map);
    char                 shape[RF_SIM_SHAPE_SIZE];
    read_shape(sim, node, shape);
    shape[1 + region] = '0';
    if (!rf_map_is_moving(map)) {
        give_shape(sim, node, shape);
    } else if (!table.is_reshaped ||
               rf_regions_find(&table.side[1].regions, rf_sim_region_id(sim, region)) !=
                   table.side[1].regions.n) {
        rf_sim_command(sim, RF_TOPOLOGY_CANCEL, 0, 0);
    }
}

/* Changes the number of copies and the quorums of the table. Every acknowledged write is on two disks at least, since one may be
 * thrown away. All quorums are majorities, so that strong reads promise an order (D9). The first ones let the outcome of a write
 * that meets another one always be known, as runs without faults demand. */
static void reshape(struct rf_sim *sim)
{
    static const char *const shapes[] = {"322", "323", "533", "332", "433", "222"};
    uint32_t                 n = sim->options.scenario == RF_SIM_OPERATED ? 3 : 6;
    struct rf_sim_node      *node = &sim->nodes[rf_sim_random(sim, sim->n_nodes)];
    const char              *shape = shapes[rf_sim_random(sim, n)];
    char                     regional[RF_SIM_SHAPE_SIZE];
    if (sim->options.regions && rf_sim_chance(sim, 900000)) {
        rf_sim_choose_shape(sim, regional);
        shape = regional;
    } else if (sim->options.regions) {
        shape = shapes[0];
    }
    if (node->up && rf_control_map(node->control)->epoch != 0) {
        give_shape(sim, node, shape);
    }
}

void rf_sim_commanded(struct rf_sim *sim, const struct rf_sim_node *node, uint64_t ticket,
                      const char *why)
{
    struct answer *answers = (struct answer *)(void *)sim->answers.data;
    rf_assert(ticket >= 1 && ticket <= sim->answers.size / sizeof(*answers));
    struct answer *answer = &answers[ticket - 1];
    if (answer->over || answer->node != node->index || answer->incarnation != node->incarnation) {
        rf_sim_violation(sim, "command %llu is answered twice", (unsigned long long)ticket);
    }
    answer->over = true;
    sim->result.commands += why == NULL;
}

/* A node in this state, up or not; NULL: there is none. */
static struct rf_sim_node *pick(struct rf_sim *sim, enum rf_member_state state)
{
    uint32_t first = (uint32_t)rf_sim_random(sim, sim->n_nodes);
    for (uint32_t i = 0; i < sim->n_nodes; i++) {
        struct rf_sim_node *node = &sim->nodes[(first + i) % sim->n_nodes];
        if (!node->idle && rf_sim_state_of(sim, node) == state) {
            return node;
        }
    }
    return NULL;
}

/* Owners that stay when everything planned is done. */
static uint32_t count_staying(const struct rf_sim *sim)
{
    uint32_t n = 0;
    for (uint32_t i = 0; i < sim->map.n; i++) {
        const struct rf_map_member *member = &sim->map.members[i];
        n += (member->state == RF_MEMBER_NORMAL && member->plan == RF_PLAN_NONE) ||
             member->state == RF_MEMBER_ARRIVING;
    }
    return n;
}

static void plan(struct rf_sim *sim)
{
    const struct rf_sim_node *new = pick(sim, RF_MEMBER_JOINING);
    const struct rf_sim_node *owner = pick(sim, RF_MEMBER_NORMAL);
    uint64_t dice = rf_sim_random(sim, sim->options.seed % 2 == 0 || sim->options.regions ? 4 : 3);
    if (dice == 0 && new != NULL) {
        rf_sim_command(sim, RF_TOPOLOGY_JOIN, new->id, 0);
    } else if (dice == 1 && new != NULL &&owner != NULL) {
        rf_sim_command(sim, RF_TOPOLOGY_REPLACE, new->id, owner->id);
    } else if (dice == 2 && owner != NULL && count_staying(sim) > OWNERS_MIN) {
        rf_sim_command(sim, RF_TOPOLOGY_LEAVE, owner->id, 0);
    } else if (dice == 3) {
        reshape(sim);
    }
}

static uint32_t open_command(const struct rf_sim *sim);

/* True: that was the operator's turn. */
static bool tend_regions(struct rf_sim *sim)
{
    if (sim->regions.switched_off != 0) {
        rf_sim_follow_region_loss(sim, open_command(sim) != 0);
        return true;
    }
    uint64_t dice = rf_sim_random(sim, 100);
    if (dice < 2 && sim->options.scenario == RF_SIM_TOPOLOGY && !sim->renews &&
        !sim->restore.runs) {
        return !is_owner_lost(sim) && is_spread(sim) && rf_sim_may_lose_region(sim);
    }
    if (dice < 15) {
        reshape(sim);
    } else if (dice < 40) {
        rf_sim_rebuild_region(sim);
    }
    return false;
}

void rf_sim_operate(struct rf_sim *sim)
{
    if (sim->options.regions && tend_regions(sim)) {
        return;
    }
    uint64_t dice = rf_sim_random(sim, 100);
    if (sim->renews) {
        renew_next(sim);
    } else if (dice < 20) {
        begin_one(sim);
    } else if (dice < 30 && sim->options.scenario != RF_SIM_OPERATED) {
        lose_disk(sim);
    } else if (dice < 40) {
        end_left(sim);
    } else if (dice < 70) {
        plan(sim);
    } else if (dice < 95) {
        rf_sim_command(sim, RF_TOPOLOGY_COMMIT, 0, 0);
    } else {
        rf_sim_command(sim, RF_TOPOLOGY_CANCEL, 0, 0);
    }
}

/* ---- The end -------------------------------------------------------------------------------- */

/* The number of a command whose answer is missing; 0: there is none. */
static uint32_t open_command(const struct rf_sim *sim)
{
    const struct answer *answers = (const struct answer *)(const void *)sim->answers.data;
    for (uint32_t i = 0; i < sim->answers.size / sizeof(*answers); i++) {
        const struct rf_sim_node *node = &sim->nodes[answers[i].node];
        if (!answers[i].over && node->incarnation == answers[i].incarnation) {
            return i + 1;
        }
    }
    return 0;
}

/* Have all nodes the newest map, and does no change go on? */
static bool is_settled(const struct rf_sim *sim)
{
    for (uint32_t i = 0; i < sim->n_nodes; i++) {
        const struct rf_sim_node *node = &sim->nodes[i];
        if (node->up && rf_control_map(node->control)->epoch != sim->map.epoch) {
            return false;
        }
    }
    return !rf_map_is_moving(&sim->map) && !is_owner_lost(sim) && open_command(sim) == 0;
}

/* Is there a member that gets data, and will never be back? */
static bool is_stuck(const struct rf_sim *sim)
{
    for (uint32_t i = 0; i < sim->map.n; i++) {
        const struct rf_map_member *member = &sim->map.members[i];
        if (member->state == RF_MEMBER_ARRIVING &&
            rf_sim_node_by_id(sim, member->node) == sim->n_nodes) {
            return true;
        }
    }
    return false;
}

/* Is half of those that decide about the map lost for ever? Then somebody has to let the others go on alone. */
static bool is_majority_lost(const struct rf_sim *sim)
{
    uint64_t voters[RF_VOTERS_MAX];
    uint32_t n = rf_map_voters(&sim->map, voters);
    uint32_t n_left = 0;
    for (uint32_t i = 0; i < n; i++) {
        n_left += rf_sim_node_by_id(sim, voters[i]) != sim->n_nodes;
    }
    return n_left <= n / 2;
}

void rf_sim_accept_loss(struct rf_sim *sim)
{
    struct rf_event event = {.kind = RF_EV_REPAIR, .as.repair.command = RF_REPAIR_ACCEPT_LOSS};
    rf_sim_forget_neighbours(sim);
    rf_sim_excuse_vanishing(sim);
    rf_sim_folds_excuse(sim);
    for (uint32_t i = 0; i < sim->n_nodes; i++) {
        if (sim->nodes[i].up) {
            rf_sim_push(sim, &sim->nodes[i], sim->options.n_shards, &event);
        }
    }
}

static void print_maps(const struct rf_sim *sim)
{
    fprintf(stderr, "newest map: %llu, layout %llu; command without an answer: %u\n",
            (unsigned long long)sim->map.epoch, (unsigned long long)sim->map.layout,
            open_command(sim));
    for (uint32_t i = 0; i < sim->map.n; i++) {
        const struct rf_map_member *member = &sim->map.members[i];
        fprintf(stderr, "  %s %llx: state %u, plan %u, instead of %llx, here: %u\n", member->name,
                (unsigned long long)member->node, member->state, member->plan,
                (unsigned long long)member->instead_of, rf_sim_node_by_id(sim, member->node));
    }
    for (uint32_t i = 0; i < sim->n_nodes; i++) {
        const struct rf_sim_node *node = &sim->nodes[i];
        struct rf_move_status     move;
        fprintf(stderr, "node %u %llx %s: map %llu\n", i, (unsigned long long)node->id,
                node->up ? "up" : "down", (unsigned long long)node->epoch);
        for (uint32_t m = 0; node->up && rf_control_move(node->control, m, &move); m++) {
            fprintf(stderr, "  %llx gets data: %llu of %llu, ended %d; %s\n",
                    (unsigned long long)move.node, (unsigned long long)move.done,
                    (unsigned long long)move.total, move.ended, move.why == NULL ? "" : move.why);
        }
    }
}

void rf_sim_settle(struct rf_sim *sim)
{
    bool lost = false;
    end_left(sim);
    for (uint32_t i = 0; i < ROUNDS_MAX && !is_settled(sim) && !sim->result.violated; i++) {
        rf_sim_until(sim, sim->now_us + ROUND_US);
        end_left(sim);
        if (open_command(sim) == 0 && is_majority_lost(sim)) {
            rf_sim_command(sim, RF_TOPOLOGY_RECOVER, 0, 0);
            lost = true;
        } else if (open_command(sim) == 0 && is_stuck(sim)) {
            rf_sim_command(sim, RF_TOPOLOGY_CANCEL, 0, 0);
        }
        if (lost ||
            i > ROUNDS_MAX / 2) { /* with W or R = 1 a lost disk may be the only one with a row */
            rf_sim_accept_loss(sim);
        }
    }
    if (!is_settled(sim) && !sim->result.violated) {
        print_maps(sim);
        rf_sim_violation(sim, "a change of the cluster never ends, though nobody is missing");
    }
}

void rf_sim_operator_fini(struct rf_sim *sim)
{
    rf_map_fini(&sim->map);
    rf_buf_fini(&sim->maps);
    rf_buf_fini(&sim->answers);
}
