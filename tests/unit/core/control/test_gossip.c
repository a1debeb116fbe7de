/* Gossip of the control machine: nodes learn of each other, detect deaths, and converge (S24, S118-S123). */
#include "control_util.h"

/* Nodes converge, and then no entry changes any more. Method: many rounds after convergence leave the hash of
 * the members and the number of publications unchanged. The same after a restart of one node with a higher
 * generation, which changes no ring: only that node publishes one (a rack that returns costs the others nothing, S27). */
static void convergence_is_final(void **state)
{
    struct cluster *cluster = *state;
    for (uint64_t generation = 2; generation <= 3; generation++) {
        uint32_t published = 0;
        assert_converged(cluster);
        uint64_t hash = rf_control_set_hash(cluster->controls[0]);
        for (uint32_t i = 0; i < NODES; i++) {
            published += cluster->published[i];
        }
        rounds(cluster, 100);
        assert_converged(cluster);
        assert_true(hash == rf_control_set_hash(cluster->controls[0]));
        for (uint32_t i = 0; i < NODES; i++) {
            published -= cluster->published[i];
        }
        assert_int_equal(0, published);

        uint32_t others = cluster->published[0] + cluster->published[2];
        restart(cluster, 1, generation);
        rounds(cluster, 10);
        assert_int_equal(others, cluster->published[0] + cluster->published[2]);
        for (uint32_t i = 0; i < NODES; i++) {
            assert_int_equal(generation, rf_control_member(cluster->controls[i], 1)->generation);
            assert_int_equal(RF_MEMBER_NORMAL, rf_control_member(cluster->controls[i], 1)->state);
        }
    }
}

/* No member holds a heartbeat that its node has not made yet: it would suspect the node until that has caught up (S121). Method: the
 * entry of a new run passes through a chain of members, as in a large cluster. */
static void heartbeats_do_not_grow_on_their_way(void **state)
{
    struct cluster  *cluster = *state;
    struct rf_member member = *rf_control_member(cluster->controls[0], 2);
    for (uint32_t heartbeat = 0; heartbeat <= 5; heartbeat += 5) {
        uint32_t pulse = heartbeat << 2;
        member.generation++;
        for (uint32_t i = 0; i < 2; i++) {
            struct rf_members *members = &cluster->controls[i]->members;
            assert_true(rf_members_merge(members, &member, pulse));
            pulse = *rf_members_pulse(members, rf_members_by_node(members, member.node));
        }
        assert_int_equal(pulse >> 2, heartbeat == 0 ? 1 : heartbeat);
    }
}

/* A node that lost its table of members is admitted only to its own cluster, and forms none. Method: node 1
 * starts without its state: first knowing its cluster, then with the id of another one. Then all nodes do,
 * and none is left to admit the others. */
static void lost_members_form_nothing(void **state)
{
    struct cluster *cluster = *state;
    uint64_t        id = rf_control_cluster(cluster->controls[0]);
    assert_converged(cluster);
    for (uint64_t generation = 2; generation <= 3; generation++) {
        struct rf_control_config config = config_of(1, generation);
        config.cluster = generation == 2 ? id : id + 2;
        rf_control_free(cluster->controls[1]);
        assert_rc_ok(rf_control_new(&config, &cluster->controls[1]));
        rounds(cluster, 20);
        uint64_t now = rf_control_cluster(cluster->controls[1]);
        assert_true(now == (generation == 2 ? id : 0));
    }
    for (uint32_t i = 0; i < NODES; i++) {
        struct rf_control_config config = config_of(i, 4);
        config.cluster = i == 0 ? 0 : id; /* this node does not even know that */
        config.no_forming = i == 0;
        rf_control_free(cluster->controls[i]);
        assert_rc_ok(rf_control_new(&config, &cluster->controls[i]));
    }
    rounds(cluster, 20);
    for (uint32_t i = 0; i < NODES; i++) {
        assert_true(rf_control_cluster(cluster->controls[i]) == 0);
    }
}

/* Nodes 0 and 1 learn of ten more members. Each message carries only those that changed last. */
static void add_later_members(struct cluster *cluster)
{
    struct rf_member later = *rf_control_member(cluster->controls[0], 2);
    snprintf(later.peer_addr, sizeof(later.peer_addr), "%s", addresses[TWIN]);
    for (uint32_t i = 0; i < 10; i++) {
        snprintf(later.name, sizeof(later.name), "x%u", i);
        later.node = (uint64_t)(i + 100) << 12;
        tell(cluster, 0, &later);
        tell(cluster, 1, &later);
    }
}

static void assert_two_agree(struct cluster *cluster)
{
    rounds(cluster, 10);
    assert_true(rf_control_set_hash(cluster->controls[0]) ==
                rf_control_set_hash(cluster->controls[1]));
}

/* As after a verdict, of which the shards do not learn. */
static void set_dead(struct rf_control *control, uint32_t member)
{
    control->members.entries[member].alive = false;
    control->members.pulses.watched[member] = RF_WATCHED_NEVER;
}

/* Two nodes with different entries of the same version still converge, although heartbeats count only between
 * equal sets (S120, S123). Method: two nodes get different racks for the third one, which is down, under one
 * version. One of them also gets a wrong number of vnodes of the other, under that node's next version.
 * Afterwards the sets are equal, and each node's own entry is right. */
static void one_version_with_two_contents(void **state)
{
    struct cluster  *cluster = *state;
    struct rf_member lie = *rf_control_member(cluster->controls[0], 2);
    stop_machine(cluster, 2);
    for (uint32_t to = 0; to < 2; to++) {
        snprintf(lie.rack, sizeof(lie.rack), "rack%u", to);
        lie.version = 7;
        tell(cluster, to, &lie);
    }
    assert_two_agree(cluster);

    for (uint16_t vnodes = 7; vnodes <= 12; vnodes++) {
        if (vnodes == 10) {
            add_later_members(cluster); /* from now on messages do not carry the wrong entry */
        }
        lie = *rf_control_member(cluster->controls[1], 1);
        lie.generation++;
        lie.version = 1;
        lie.vnodes = vnodes;
        tell(cluster, 0, &lie);
        restart(cluster, 1, lie.generation);
        lie.state = rf_control_member(cluster->controls[1], 1)->state;
        assert_two_agree(cluster);
        assert_int_equal(8, rf_control_member(cluster->controls[0], 1)->vnodes);
    }
}

/* Runs a step of node 0. Counts the members that its effects report as alive, and drops the effects. */
static uint32_t step_alone(struct cluster *cluster, struct rf_event *event, uint64_t *ret_wake_us)
{
    struct rf_effects effects = {.list = cluster->list, .max = RF_EFFECTS_MIN};
    uint32_t          n_alive = 0;
    event->now = cluster->now;
    assert_rc_ok(rf_control_step(cluster->controls[0], event, 1, &effects));
    for (uint32_t i = 0; i < effects.n; i++) {
        n_alive += cluster->list[i].kind == RF_FX_ALIVE && cluster->list[i].as.up;
        if (cluster->list[i].kind == RF_FX_STORE) {
            rf_blob_drop(rf_store_op_blob(&cluster->list[i].as.store));
        }
    }
    rf_control_check(cluster->controls[0]);
    *ret_wake_us = effects.wake_at_us;
    return n_alive;
}

/* When a partition of the network ends, one message may bring back more members than a step has effects. The
 * shards still learn of every one (S122). Method: 700 dead members, and one SYN with new heartbeats of all.
 * Steps continue as long as the machine asks to be woken at once. */
static void many_return_at_once(void **state)
{
    struct cluster    *cluster = *state;
    struct rf_control *control = cluster->controls[0];
    struct rf_buf      body = {0};
    struct rf_event    tick = {.kind = RF_EV_TICK};
    uint64_t           wake_us = 0;
    send_members(cluster, 0, 700, 700);
    cluster->now.mono_us += 1000000;
    /* publishes the members and has its round of gossip */
    (void)step_alone(cluster, &tick, &wake_us);
    for (uint32_t i = NODES; i < control->members.n; i++) {
        set_dead(control, i);
    }
    rf_put_u64(&body, rf_control_cluster(control));
    rf_put_varint(&body, rf_control_map(control)->epoch);
    rf_put_u64(&body, rf_control_set_hash(control));
    rf_put_varint(&body, 0);
    rf_put_varint(&body, 100000);
    for (uint32_t i = 0; i < control->members.n; i++) {
        rf_put_varint(&body, 0);
    }
    struct rf_event syn = {
        .kind = RF_EV_MESSAGE,
        .as.message = {
            .kind = RF_MSG_GOSSIP_SYN, .link = 1, .from = node_id(1), .body = rf_buf_slice(&body)}};
    set_sender(&syn, 1);
    uint32_t received = step_alone(cluster, &syn, &wake_us);
    for (uint32_t i = 0; i < 20 && wake_us <= cluster->now.mono_us; i++) {
        received += step_alone(cluster, &tick, &wake_us);
    }
    assert_int_equal(700, received);
    for (uint32_t i = 0; i < control->members.n; i++) {
        assert_true(rf_control_alive(control, i));
    }
    rf_buf_fini(&body);
    lose_all(cluster);
}

/* When half of a large cluster dies at once, all dead members are probed in the same round, and count as dead
 * after the same time as a single one (S121, S123). A change of owners that waits for its voters meanwhile has room
 * for its questions. Method: 600 of 1,203 members become silent, and the machine steps as often as it asks to. */
static void half_dies_at_once(void **state)
{
    struct cluster    *cluster = *state;
    struct rf_control *control = cluster->controls[0];
    struct rf_event    tick = {.kind = RF_EV_TICK};
    struct rf_event    leave = {
        .kind = RF_EV_TOPOLOGY,
        .as.topology = {.command = RF_TOPOLOGY_LEAVE, .ticket = 1, .node = node_id(2)}};
    uint64_t wake_us = 0;
    send_members(cluster, 0, 1200, 1200);
    for (uint32_t second = 0; second < 14; second++) {
        cluster->now.mono_us += 1000000;
        for (uint32_t i = 0; i < control->members.n; i++) {
            bool silent = i >= NODES && i % 2 == 0 && second > 1;
            control->members.pulses.changed[i] =
                silent ? control->members.pulses.changed[i] : rf_pulse_time(cluster->now.mono_us);
        }
        if (second == 8) {
            (void)step_alone(cluster, &leave, &wake_us);
        }
        wake_us = 0;
        for (uint32_t i = 0; i < 100 && wake_us <= cluster->now.mono_us; i++) {
            (void)step_alone(cluster, &tick, &wake_us);
        }
        assert_true(wake_us > cluster->now.mono_us);
    }
    uint32_t n_dead = 0;
    for (uint32_t i = 0; i < control->members.n; i++) {
        n_dead += !rf_control_alive(control, i);
    }
    assert_int_equal(600, n_dead);
    lose_all(cluster);
}

/* A table of members that is stored later has a higher version, even after the wall clock was set back,
 * within a run and across a restart. Otherwise the store would keep the older table. */
static void stored_state_never_goes_back(void **state)
{
    struct cluster          *cluster = *state;
    uint64_t                 before = cluster->state_hlc[0];
    struct rf_buf            buf = {0};
    struct rf_event          tick = {.kind = RF_EV_TICK};
    struct rf_control_config config = config_of(0, 2);
    struct rf_member         self = *rf_control_member(cluster->controls[0], 0);
    struct rf_cluster_state  known = {rf_control_cluster(cluster->controls[0]), 1, &self, NULL};
    assert_true(before != 0);
    cluster->now.wall_ms -= 3600000;
    send_members(cluster, 0, 1, 1);
    assert_true(cluster->state_hlc[0] > before);
    before = cluster->state_hlc[0];
    rf_cluster_state_encode(&buf, &known);
    config.state = rf_buf_slice(&buf);
    config.state_hlc = before;
    rf_control_free(cluster->controls[0]);
    assert_rc_ok(rf_control_new(&config, &cluster->controls[0]));
    rf_buf_fini(&buf);
    cluster->now.wall_ms -= 3600000;
    step(cluster, 0, &tick);
    assert_true(cluster->state_hlc[0] > before);
    lose_all(cluster);
}

static void probe_ack(struct cluster *cluster, uint32_t from, uint64_t generation,
                      uint64_t heartbeat)
{
    struct rf_buf body = {0};
    rf_put_varint(&body, generation);
    rf_put_varint(&body, heartbeat << 2);
    struct rf_event event = {.kind = RF_EV_MESSAGE,
                             .as.message = {.kind = RF_MSG_PROBE_ACK,
                                            .from = node_id(from),
                                            .probed = node_id(2),
                                            .body = rf_buf_slice(&body)}};
    set_sender(&event, from);
    step(cluster, 0, &event);
    rf_buf_fini(&body);
}

/* A late answer to a probe about a node's earlier generation does not hide its current heartbeats. A direct
 * answer of the current generation revives a node that counts as dead (S122, S123). */
static void probe_answers_have_a_generation(void **state)
{
    struct cluster       *cluster = *state;
    struct rf_node_entry *entry = &cluster->controls[0]->members.entries[2];
    uint64_t              generation = rf_entry_member(entry)->generation;
    uint32_t             *pulse = rf_members_pulse(&cluster->controls[0]->members, entry);
    uint64_t              heartbeat = *pulse >> 2;
    set_dead(cluster->controls[0], 2);
    probe_ack(cluster, 1, generation - 1, 1000000);
    probe_ack(cluster, 2, generation - 1, 1000000);
    assert_int_equal(heartbeat, *pulse >> 2);
    assert_false(entry->alive);
    /* outdated knowledge of another node, which changes nothing */
    probe_ack(cluster, 1, generation, heartbeat);
    assert_false(entry->alive);
    probe_ack(cluster, 2, generation, heartbeat);
    assert_true(entry->alive);
    set_dead(cluster->controls[0], 2);
    probe_ack(cluster, 1, generation, heartbeat + 1);
    assert_true(entry->alive);
    assert_int_equal(heartbeat + 1, *pulse >> 2);
}

/* Who is asked about several suspects, and does not know the first one, says what it knows of the others (S121). Method: only node 0
 * knows a new member, and only node 1 has the newest heartbeat of node 2. */
static void unknown_suspects_hide_no_others(void **state)
{
    struct cluster       *cluster = *state;
    struct rf_control    *control = cluster->controls[0];
    struct rf_node_entry *known = &cluster->controls[1]->members.entries[2];
    struct rf_member      joined = *rf_control_member(control, 2);
    struct rf_buf         others = {0};
    snprintf(joined.name, sizeof(joined.name), "joined");
    joined.node = node_id(100);
    tell(cluster, 0, &joined);
    lose_all(cluster);
    uint32_t *pulse = rf_members_pulse(&cluster->controls[1]->members, known);
    *pulse += 100u << 2;
    rf_put_u64(&others, node_id(2));
    struct rf_event probe = {
        .kind = RF_EV_MESSAGE,
        .as.message = {.kind = RF_MSG_PROBE, .probed = joined.node, .body = rf_buf_slice(&others)}};
    set_sender(&probe, 0);
    step(cluster, 1, &probe);
    deliver(cluster);
    rf_buf_fini(&others);
    struct rf_node_entry *suspect = rf_members_by_node(&control->members, node_id(2));
    assert_int_equal(*pulse, *rf_members_pulse(&control->members, suspect));
}

static void tell_storage(struct cluster *cluster, uint32_t node, enum rf_storage_state storage)
{
    struct rf_event event = {.kind = RF_EV_STORAGE, .as.peer = {.storage = storage}};
    step(cluster, node, &event);
    deliver(cluster);
}

static void assert_storage(const struct cluster *cluster, uint32_t about,
                           enum rf_storage_state storage)
{
    for (uint32_t i = 0; i < NODES; i++) {
        assert_int_equal(storage, rf_control_storage(cluster->controls[i], about));
    }
}

/* The state of a node's storage reaches all others with its heartbeat, and each shard once, without changing
 * the set of members. A restarted node begins without a state (S141). Method: one node becomes full,
 * read-only and normal, and then full again before its restart. */
static void fullness_travels(void **state)
{
    struct cluster *cluster = *state;
    uint64_t        hash = rf_control_set_hash(cluster->controls[0]);
    cluster->n_storage = 0;
    static const enum rf_storage_state states[] = {RF_STORAGE_FULL, RF_STORAGE_READ_ONLY,
                                                   RF_STORAGE_OK, RF_STORAGE_FULL};
    for (unsigned i = 0; i < 4; i++) {
        tell_storage(cluster, 1, states[i]);
        assert_int_equal(states[i], rf_control_storage(cluster->controls[1], 1));
        rounds(cluster, 8);
        assert_storage(cluster, 1, states[i]);
        assert_storage(cluster, 0, RF_STORAGE_OK);
        assert_int_equal(NODES * (i + 1), cluster->n_storage);
    }
    assert_true(hash == rf_control_set_hash(cluster->controls[2]));
    restart(cluster, 1, 2);
    rounds(cluster, 10);
    assert_storage(cluster, 1, RF_STORAGE_OK);
}

/* A separate control machine with two partitions of hints, and the store operation that its step asks for. */
static struct rf_store_op hint_step(struct rf_control *control, struct rf_time now,
                                    const struct rf_store_done *done)
{
    struct rf_effect   list[RF_EFFECTS_MIN];
    struct rf_effects  effects = {.list = list, .max = RF_EFFECTS_MIN};
    struct rf_store_op op = {0};
    struct rf_event    event = {.kind = RF_EV_TICK, .now = now};
    if (done != NULL) {
        event.kind = RF_EV_STORED;
        event.as.stored = *done;
    }
    assert_rc_ok(rf_control_step(control, &event, 1, &effects));
    for (uint32_t i = 0; i < effects.n; i++) {
        if (list[i].kind == RF_FX_STORE) {
            op = list[i].as.store.table == RF_TABLE_HINTS ? list[i].as.store : op;
            rf_blob_drop(rf_store_op_blob(&list[i].as.store));
        }
    }
    return op;
}

/* A stored hint that cannot be read is counted and skipped, and the walk ends. Method: a store that answers
 * every scan with a damaged row, 10 tokens behind the start. First the row cannot be decoded, then its key
 * has no target. */
static void damaged_hints_end_the_walk(void **state)
{
    struct cluster          *cluster = *state;
    struct rf_control_config config = config_of(0, 1);
    struct rf_member         self = config.self;
    struct rf_cluster_state  known = {4711, 1, &self, NULL};
    struct rf_buf            buf = {0};
    struct rf_buf            row = {0};
    struct rf_control       *control = NULL;
    rf_cluster_state_encode(&buf, &known);
    config.state = rf_buf_slice(&buf);
    config.n_partitions = 2;
    config.hint_interval_us = 1000000;
    assert_rc_ok(rf_control_new(&config, &control));
    struct rf_time now = cluster->now;
    (void)hint_step(control, now, NULL);
    now.mono_us += 2000000;
    struct rf_store_op op = hint_step(control, now, NULL);
    rf_row_encode(
        &row,
        &(struct rf_row){.version = {1, 1}, .expiry_ms = UINT64_MAX, .key = rf_slice_str("short")});
    uint32_t scans = 0;
    for (; op.kind == RF_STORE_SCAN && scans < 10; scans++) {
        struct rf_slice      bytes = scans % 2 == 0 ? rf_slice_str("damaged") : rf_buf_slice(&row);
        struct rf_blob      *blob = rf_blob_copy(bytes);
        bool                 first = op.as.scan.tokens.first == 0;
        struct rf_store_done done = {.kind = RF_STORE_SCAN,
                                     .status = first ? RF_STORE_FOUND : RF_STORE_ABSENT,
                                     .tag = op.tag,
                                     .as.scan.last_token = 10,
                                     .as.scan.more = first};
        assert_int_equal(first ? 0 : 11, op.as.scan.tokens.first);
        done.as.scan.gathered = rf_slice(blob->data, blob->size);
        done.as.scan.blob = blob;
        op = hint_step(control, now,
                       first ? &done
                             : &(struct rf_store_done){.kind = RF_STORE_SCAN,
                                                       .status = RF_STORE_ABSENT,
                                                       .tag = done.tag});
        rf_blob_drop(blob);
    }
    assert_int_equal(4, scans); /* two in each partition */
    assert_int_equal(2, rf_control_stats(control).hints_damaged);
    rf_control_free(control);
    rf_buf_fini(&buf);
    rf_buf_fini(&row);
}

/* Node 2, as nodes 0 and 1 know it. */
static void assert_known(const struct cluster *cluster, uint64_t generation, uint32_t at)
{
    for (uint32_t i = 0; i < 2; i++) {
        const struct rf_member *member = rf_control_member(cluster->controls[i], 2);
        assert_int_equal(generation, member->generation);
        assert_string_equal(addresses[at], member->peer_addr);
        assert_true(rf_control_alive(cluster->controls[i], 2));
    }
}

/* A node whose directory was restored from a backup raises its generation above the known one, and is alive
 * again (S24). Method: node 2 runs in generation 5, then again in generation 3. Its host stores the demanded
 * generation and restarts the machine. */
static void restored_node_comes_back(void **state)
{
    struct cluster *cluster = *state;
    restart(cluster, 2, 5);
    rounds(cluster, 10);
    assert_known(cluster, 5, 2);
    restart(cluster, 2, 3);
    rounds(cluster, 10);
    assert_int_equal(5, cluster->raised[2]);
    assert_false(cluster->ended[2] || cluster->seen[2]);
    restart(cluster, 2, cluster->raised[2] + 1);
    rounds(cluster, 20);
    assert_converged(cluster);
    assert_known(cluster, 6, 2);
}

/* The second process on a copied directory ends before any node knows of it. Method: a copy of node 2's state
 * starts at another address, one generation further, while node 2 runs. */
static void copy_ends_before_it_serves(void **state)
{
    struct cluster *cluster = *state;
    uint64_t        hash = rf_control_set_hash(cluster->controls[0]);
    start_from(cluster, TWIN, 2, 2, 0);
    rounds(cluster, 20);
    assert_true(cluster->ended[TWIN]);
    assert_int_equal(0, cluster->published[TWIN]);
    assert_true(cluster->seen[2]); /* the original knows of the copy and continues */
    assert_false(cluster->ended[2]);
    assert_int_equal(0, cluster->raised[2]);
    assert_true(hash == rf_control_set_hash(cluster->controls[0]));
    assert_converged(cluster);
}

/* A restart at another address does not count as a copy, and the others dial the new address. Method: node 2
 * stops, and its directory starts at another address. */
static void moved_node_is_taken(void **state)
{
    struct cluster *cluster = *state;
    start_from(cluster, TWIN, 2, 2, 0);
    stop_machine(cluster, 2);
    rounds(cluster, 20);
    assert_false(cluster->ended[TWIN]);
    assert_int_equal(0, cluster->raised[TWIN]);
    assert_known(cluster, 2, TWIN);
    assert_int_equal(2, cluster->n_moved); /* both others dial the new address */
}

/* When the cluster has taken a copy for the node, the process that has run longer wins and is alive again
 * without help. Method: the copy's state names its own address, so it does not ask the original first, as if
 * it could not reach it. */
static void copy_that_spoke_ends(void **state)
{
    struct cluster *cluster = *state;
    uint64_t        began_us = cluster->now.mono_us - 10000000;
    start_from(cluster, TWIN, 2, 5, 0);
    struct rf_control *old = cluster->controls[2];
    cluster->controls[2] = NULL; /* not reachable */
    rounds(cluster, 10);
    assert_known(cluster, 5, TWIN);
    cluster->controls[2] = old;
    rounds(cluster, 10);
    assert_true(cluster->seen[2]);
    assert_false(cluster->ended[2]);
    assert_int_equal(5, cluster->raised[2]);
    start_from(cluster, 2, 2, 6, began_us); /* the same process */
    rounds(cluster, 20);
    assert_true(cluster->ended[TWIN]);
    assert_false(cluster->ended[2]);
    stop_machine(cluster, TWIN);
    rounds(cluster, 20);
    assert_known(cluster, 6, 2);
    assert_converged(cluster);
}

/* Two processes with the same generation at two addresses do not both continue. Method: the copy runs first.
 * The original starts as often as the copy did, so both entries have the same version. */
static void equal_generations_of_two_processes(void **state)
{
    struct cluster    *cluster = *state;
    struct rf_control *stopped = cluster->controls[2];
    start_from(cluster, TWIN, 2, 2, 0);
    cluster->controls[2] = NULL;
    rounds(cluster, 20);
    assert_known(cluster, 2, TWIN);
    add_later_members(cluster);
    cluster->controls[2] = stopped;
    restart(cluster, 2, 2);
    rounds(cluster, 20);
    assert_true(cluster->ended[2]);
    assert_false(cluster->ended[TWIN]);
    assert_known(cluster, 2, TWIN);
}

/* ---- Choice of partners ------------------------------------------------------------------- */

/* Runs a step of node 0. Its messages of this kind are counted by the receiver's position among the members,
 * and dropped. */
static void count_sent(struct cluster *cluster, enum rf_message_kind kind, uint32_t *counts)
{
    struct rf_control *control = cluster->controls[0];
    struct rf_effects  effects = {.list = cluster->list, .max = RF_EFFECTS_MIN};
    struct rf_event    tick = {.kind = RF_EV_TICK, .now = cluster->now};
    assert_rc_ok(rf_control_step(control, &tick, 1, &effects));
    for (uint32_t i = 0; i < effects.n; i++) {
        const struct rf_effect *effect = &cluster->list[i];
        if (effect->kind == RF_FX_STORE) {
            rf_blob_drop(rf_store_op_blob(&effect->as.store));
        } else if (effect->kind == RF_FX_SEND && effect->as.message.kind == kind) {
            counts[rf_members_by_node(&control->members, effect->node) -
                   control->members.entries]++;
        }
    }
}

/* All other members have just sent new heartbeats. */
static void hear_all_but(struct cluster *cluster, uint32_t silent)
{
    struct rf_control *control = cluster->controls[0];
    for (uint32_t i = 0; i < control->members.n; i++) {
        if (i != silent) {
            control->members.pulses.changed[i] = rf_pulse_time(cluster->now.mono_us);
        }
    }
    /* No link or clock is in doubt, so all probes are the failure detector's. */
    cluster->controls[0]->reach.turn = cluster->controls[0]->members.self;
    cluster->controls[0]->clock_watch.n = 0;
    rf_clock_watch_accept(&cluster->controls[0]->clock_watch, cluster->now);
}

/* Each interval has one exchange with a random neighbour, and all neighbours are equally likely, whatever the
 * previous choice (S118, S119). Sometimes the partner is a dead member; otherwise the halves of a partition
 * would never meet again (S150). Method: 20 neighbours and 4,000 rounds, in which each follows each other one
 * about ten times. Then 4,000 rounds with five dead neighbours. */
static void neighbours_are_random(void **state)
{
    struct cluster *cluster = *state;
    static uint32_t after[20 + 1][20 + 1];
    uint32_t        last = 0;
    send_members(cluster, 0, 20 + 1 - NODES, 20 + 1 - NODES);
    for (uint32_t round = 0; round < 4000; round++) {
        uint32_t counts[20 + 1] = {0};
        uint32_t chosen = 0;
        cluster->now.mono_us += 1000000;
        hear_all_but(cluster, RF_NO_MEMBER);
        count_sent(cluster, RF_MSG_GOSSIP_SYN, counts);
        assert_int_equal(0, counts[0]); /* this node itself */
        while (chosen < 20 && counts[chosen] == 0) {
            chosen++;
        }
        assert_int_equal(1, counts[chosen]);
        after[last][chosen]++;
        last = chosen;
    }
    for (uint32_t a = 1; a <= 20; a++) {
        for (uint32_t b = 1; b <= 20; b++) {
            assert_in_range(after[a][b], 1, 40);
        }
    }
    uint32_t counts[20 + 1] = {0};
    for (uint32_t round = 0; round < 4000; round++) {
        cluster->now.mono_us += 1000000;
        hear_all_but(cluster, RF_NO_MEMBER);
        for (uint32_t i = 1; i <= 5; i++) {
            set_dead(cluster->controls[0], i);
        }
        count_sent(cluster, RF_MSG_GOSSIP_SYN, counts);
    }
    for (uint32_t i = 1; i <= 20; i++) {
        assert_in_range(counts[i], i <= 5 ? 5 : 150, i <= 5 ? 75 : 350);
    }
}

#define LARGE 200u

/* Adds up the messages of many rounds. Returns how many members have got any, also before. */
static uint32_t count_receivers(struct cluster *cluster, enum rf_message_kind kind, uint32_t silent,
                                uint32_t counts[LARGE])
{
    uint32_t n = 0;
    for (uint32_t round = 0; round < 200; round++) {
        cluster->now.mono_us += 1000000;
        hear_all_but(cluster, silent);
        count_sent(cluster, kind, counts);
    }
    for (uint32_t i = 0; i < LARGE; i++) {
        n += counts[i] != 0;
    }
    return n;
}

/* A large cluster has the same few neighbours for gossip and for probes. Others stand in while they are dead. */
static void neighbours_are_few(void **state)
{
    struct cluster    *cluster = *state;
    struct rf_control *control = cluster->controls[0];
    uint32_t first[LARGE] = {0}, meanwhile[LARGE] = {0}, n_stand_ins = 0, stranger = LARGE - 1;
    send_members(cluster, 0, LARGE - NODES, LARGE - NODES);
    uint32_t n = count_receivers(cluster, RF_MSG_GOSSIP_SYN, RF_NO_MEMBER, first);
    assert_in_range(n, 6, 8);
    for (uint32_t i = 0; i < LARGE; i++) {
        if (first[i] != 0) {
            set_dead(control, i);
        }
    }
    (void)count_receivers(cluster, RF_MSG_GOSSIP_SYN, RF_NO_MEMBER, meanwhile);
    for (uint32_t i = 0; i < LARGE; i++) {
        n_stand_ins += meanwhile[i] != 0 && first[i] == 0;
        if (first[i] != 0) {
            rf_members_set_alive(&control->members, &control->members.entries[i], true);
        }
    }
    assert_in_range(n_stand_ins, 6, 8);
    assert_int_equal(n, count_receivers(cluster, RF_MSG_GOSSIP_SYN, RF_NO_MEMBER, first));
    while (first[stranger] != 0) {
        stranger--;
    }
    assert_int_equal(n + 1, count_receivers(cluster, RF_MSG_PROBE, stranger, first));
}

/* An exchange updates both sides (S123). Method: only node 0 begins exchanges, and it learns a heartbeat that
 * only node 1 has received. Ten newer members fill the space for recent changes in each message, so that this
 * heartbeat does not travel in it. */
static void exchanges_serve_both(void **state)
{
    struct cluster *cluster = *state;
    uint32_t        heartbeat = cluster->controls[1]->members.pulses.list[2] + 4000;
    stop_machine(cluster, 2);
    cluster->controls[1]->members.pulses.list[2] = heartbeat;
    cluster->controls[1]->next_round_us = UINT64_MAX;
    add_later_members(cluster);
    for (uint32_t round = 0; round < 50; round++) {
        struct rf_event tick = {.kind = RF_EV_TICK};
        cluster->now.mono_us += 1000000;
        /* otherwise it would ask node 1 about the silent members */
        hear_all_but(cluster, RF_NO_MEMBER);
        step(cluster, 0, &tick);
        deliver(cluster);
    }
    assert_int_equal(heartbeat, cluster->controls[0]->members.pulses.list[2]);
}

/* A message that has no recent entries. */
static void gossip_to(struct cluster *cluster, uint32_t to, uint32_t from,
                      enum rf_message_kind kind, uint64_t set_hash, struct rf_buf *rest)
{
    struct rf_buf body = {0};
    rf_put_u64(&body, rf_control_cluster(cluster->controls[0]));
    rf_put_varint(&body, 1);
    rf_put_u64(&body, set_hash);
    rf_put_varint(&body, 0);
    rf_buf_append_slice(&body, rf_buf_slice(rest));
    struct rf_event event = {
        .kind = RF_EV_MESSAGE,
        .as.message = {.kind = kind, .link = from, .body = rf_buf_slice(&body)}};
    set_sender(&event, from);
    step(cluster, to, &event);
    rf_buf_fini(&body);
    rf_buf_fini(rest);
}

/* Heartbeats go on while the sets of members differ, as when a rack returns: a digest has them. One of another run does not count.
 * Method: digests with node 2 alone, first in its next generation. */
static void digests_carry_heartbeats(void **state)
{
    struct cluster                *cluster = *state;
    const struct rf_members       *members = &cluster->controls[0]->members;
    const struct rf_shared_member *shared = members->entries[2].shared;
    uint32_t                       pulse = members->pulses.list[2];
    for (uint32_t later = 2; later-- > 0;) {
        struct rf_buf digest = {0};
        rf_put_u8(&digest, 1);
        rf_put_varint(&digest, 1);
        rf_put_u64(&digest, shared->name_hash);
        rf_put_varint(&digest, shared->member.generation + later);
        rf_put_varint(&digest, shared->member.version);
        rf_put_u32(&digest, shared->tie);
        rf_put_varint(&digest, pulse + 40);
        gossip_to(cluster, 0, 1, RF_MSG_GOSSIP_ACK, 0, &digest);
        assert_int_equal(later != 0 ? pulse : pulse + 40, members->pulses.list[2]);
    }
    deliver(cluster);
}

/* Lags of any length arrive, for every place in a large table. Method: nodes 0 and 1 know 300 more members, of which node 1 has
 * heartbeats of all sizes. They travel in its answer to node 0. */
static void heartbeats_of_all_sizes_arrive(void **state)
{
    struct cluster          *cluster = *state;
    const struct rf_members *first = &cluster->controls[0]->members;
    const struct rf_members *second = &cluster->controls[1]->members;
    struct rf_buf            rest = {0};
    for (uint32_t i = 0; i < 300; i += 20) {
        send_members(cluster, i, 20, 20);
    }
    rf_gossip_put_all(cluster->controls[0], &rest);
    struct rf_reader reader = rf_reader(rf_buf_slice(&rest));
    assert_true(
        rf_gossip_take_entries(cluster->controls[1], &reader, (uint32_t)rf_get_varint(&reader)));
    rf_buf_fini(&rest);
    assert_int_equal(first->set_hash, second->set_hash);
    for (uint32_t i = NODES; i < second->n; i++) {
        second->pulses.list[i] = ((1u << 29) - (1u << i % 29)) << 2 | i % 3;
    }
    rf_put_varint(&rest, 0);
    for (uint32_t i = 0; i < first->n; i++) {
        rf_put_u8(&rest, 0);
    }
    gossip_to(cluster, 1, 0, RF_MSG_GOSSIP_SYN, first->set_hash, &rest);
    deliver(cluster);
    for (uint32_t i = NODES; i < first->n; i++) {
        assert_int_equal(((1u << 29) - (1u << i % 29)) << 2 | i % 3, first->pulses.list[i]);
    }
}

/* A node that starts with members from its disk considers them alive until they have been silent for the
 * normal time. Method: the others do not run. */
static void known_members_are_waited_for(void **state)
{
    struct cluster *cluster = *state;
    stop_machine(cluster, 1);
    stop_machine(cluster, 2);
    restart(cluster, 0, 2);
    rounds(cluster, 9);
    assert_true(rf_control_alive(cluster->controls[0], 1));
    assert_true(rf_control_alive(cluster->controls[0], 2));
    rounds(cluster, 5);
    assert_false(rf_control_alive(cluster->controls[0], 1));
    assert_false(rf_control_alive(cluster->controls[0], 2));
}

/* A member is dead when its heartbeat has not changed for 10 s, and neither the member nor two others answer
 * with a newer one (S121, D22). A member that answers probes is alive, even when no gossip brings its
 * heartbeat. Method: member 5 of 21 is silent. Then it answers probes for a minute. */
static void silence_is_looked_into(void **state)
{
    struct cluster       *cluster = *state;
    struct rf_control    *control = cluster->controls[0];
    const uint32_t        silent = 5;
    struct rf_node_entry *entry = NULL;
    send_members(cluster, 0, 20 + 1 - NODES, 20 + 1 - NODES);
    cluster->now.mono_us += 1000000;
    for (uint32_t answers = 0; answers < 2; answers++) {
        uint32_t n_probed = 0;
        entry = &control->members.entries[silent];
        control->members.pulses.changed[silent] = rf_pulse_time(cluster->now.mono_us);
        entry->alive = true;
        control->members.pulses.watched[silent] = 0;
        for (uint32_t second = 1; second <= (answers != 0 ? 60 : 12); second++) {
            uint32_t counts[20 + 1] = {0};
            uint32_t n_helpers = 0;
            cluster->now.mono_us += 1000000;
            hear_all_but(cluster, silent);
            count_sent(cluster, RF_MSG_PROBE, counts);
            for (uint32_t i = 0; i <= 20; i++) {
                assert_true(counts[i] <= 1);
                n_helpers += i != silent && counts[i] != 0;
            }
            assert_int_equal(counts[silent] == 0 ? 0 : 2, n_helpers);
            n_probed += counts[silent];
            if (answers != 0 && counts[silent] != 0) {
                struct rf_buf body = {0};
                rf_put_varint(&body, rf_entry_member(entry)->generation);
                rf_put_varint(&body, *rf_members_pulse(&control->members, entry));
                struct rf_event ack = {.kind = RF_EV_MESSAGE,
                                       .as.message = {.kind = RF_MSG_PROBE_ACK,
                                                      .from = rf_entry_member(entry)->node,
                                                      .probed = rf_entry_member(entry)->node,
                                                      .body = rf_buf_slice(&body)}};
                ack.as.message.from_name = entry->shared->name_hash;
                step(cluster, 0, &ack);
                rf_buf_fini(&body);
            }
            if (answers != 0 || second < 10) {
                assert_true(rf_control_alive(control, silent));
            }
        }
        assert_in_range(n_probed, 3, answers != 0 ? 60 / 7 : 12); /* an answer is valid for 7 s */
        assert_true(rf_control_alive(control, silent) == (answers != 0));
    }
}

/* Of two equally old processes with one id, exactly one ends. Method: as copy_that_spoke_ends, but both began
 * at the same time. */
static void equally_old_twins_part(void **state)
{
    struct cluster *cluster = *state;
    start_from(cluster, TWIN, 2, 5, 0);
    struct rf_control *old = cluster->controls[2];
    cluster->controls[2] = NULL; /* not reachable */
    rounds(cluster, 10);
    assert_known(cluster, 5, TWIN);
    cluster->controls[2] = old;
    old->twin.began_us = cluster->controls[TWIN]->twin.began_us;
    rounds(cluster, 10);
    /* does not know of the other process, and restarts with a generation above it */
    if (cluster->raised[2] != 0) {
        start_from(cluster, 2, 2, 6, cluster->controls[TWIN]->twin.began_us);
        rounds(cluster, 20);
    }
    assert_true(cluster->ended[2] != cluster->ended[TWIN]);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(convergence_is_final, set_up, tear_down),
        cmocka_unit_test_setup_teardown(heartbeats_do_not_grow_on_their_way, set_up, tear_down),
        cmocka_unit_test_setup_teardown(digests_carry_heartbeats, set_up, tear_down),
        cmocka_unit_test_setup_teardown(heartbeats_of_all_sizes_arrive, set_up, tear_down),
        cmocka_unit_test_setup_teardown(lost_members_form_nothing, set_up, tear_down),
        cmocka_unit_test_setup_teardown(one_version_with_two_contents, set_up, tear_down),
        cmocka_unit_test_setup_teardown(many_return_at_once, set_up, tear_down),
        cmocka_unit_test_setup_teardown(half_dies_at_once, set_up, tear_down),
        cmocka_unit_test_setup_teardown(stored_state_never_goes_back, set_up, tear_down),
        cmocka_unit_test_setup_teardown(probe_answers_have_a_generation, set_up, tear_down),
        cmocka_unit_test_setup_teardown(unknown_suspects_hide_no_others, set_up, tear_down),
        cmocka_unit_test_setup_teardown(fullness_travels, set_up, tear_down),
        cmocka_unit_test_setup_teardown(damaged_hints_end_the_walk, set_up, tear_down),
        cmocka_unit_test_setup_teardown(restored_node_comes_back, set_up, tear_down),
        cmocka_unit_test_setup_teardown(copy_ends_before_it_serves, set_up, tear_down),
        cmocka_unit_test_setup_teardown(moved_node_is_taken, set_up, tear_down),
        cmocka_unit_test_setup_teardown(copy_that_spoke_ends, set_up, tear_down),
        cmocka_unit_test_setup_teardown(equal_generations_of_two_processes, set_up, tear_down),
        cmocka_unit_test_setup_teardown(neighbours_are_random, set_up, tear_down),
        cmocka_unit_test_setup_teardown(neighbours_are_few, set_up, tear_down),
        cmocka_unit_test_setup_teardown(exchanges_serve_both, set_up, tear_down),
        cmocka_unit_test_setup_teardown(known_members_are_waited_for, set_up, tear_down),
        cmocka_unit_test_setup_teardown(silence_is_looked_into, set_up, tear_down),
        cmocka_unit_test_setup_teardown(equally_old_twins_part, set_up, tear_down),
    };
    return cmocka_run_group_tests_name("gossip", tests, NULL, NULL);
}
