/* Checks on messages of peers. The peer may be a node with a valid certificate that was never admitted, or a
 * faulty or hostile member (C7, S24). */
#include "control_util.h"

/* Only a node itself creates its generations. When an entry comes from the node's own data directory, in a
 * run that this process does not know, the host restarts above it and doubts its data (D10). When an entry is
 * forged, the node continues above it without doubts, and the others accept it again. Method: a member sends
 * node 0 an entry about itself without a valid proof, with the proof of another generation, and with its own
 * proof. Then it sends the highest generation. */
static void own_generation_is_ours(void **state)
{
    struct cluster  *cluster = *state;
    struct rf_member lie = *rf_control_member(cluster->controls[0], 0);
    for (uint32_t i = 0; i < 2; i++) {
        uint64_t now = rf_control_member(cluster->controls[0], 0)->generation;
        lie.generation = now + 1000;
        lie.proof += i == 0;
        for (uint32_t to = 0; to < NODES; to++) {
            tell(cluster, to, &lie);
        }
        rounds(cluster, 20);
        assert_converged(cluster);
        assert_int_equal(now + 1001, cluster->kept[0]);
        assert_int_equal(0, cluster->raised[0]);
        for (uint32_t n = 0; n < NODES; n++) {
            assert_int_equal(now + 1001, rf_control_member(cluster->controls[n], 0)->generation);
            assert_true(rf_control_alive(cluster->controls[n], 0));
        }
    }
    uint64_t now = rf_control_member(cluster->controls[0], 0)->generation;
    lie.generation = UINT64_MAX / 2;
    tell(cluster, 0, &lie);
    assert_int_equal(now, cluster->kept[0]);
    lie = proven(0, now + 5, addresses[0]);
    lie.state = RF_MEMBER_NORMAL;
    tell(cluster, 0, &lie);
    deliver(cluster);
    assert_int_equal(now, rf_control_member(cluster->controls[0], 0)->generation);
    assert_int_equal(now + 5, cluster->raised[0]);
}

/* An entry with a wrong address cannot make a node end or doubt its data. Method: a member sends the node its
 * own current entry with another address. */
static void own_address_is_ours(void **state)
{
    struct cluster  *cluster = *state;
    struct rf_member lie = *rf_control_member(cluster->controls[0], 0);
    snprintf(lie.peer_addr, sizeof(lie.peer_addr), "%s", addresses[TWIN]);
    lie.version++;
    for (uint32_t to = 0; to < NODES; to++) {
        tell(cluster, to, &lie);
    }
    rounds(cluster, 20);
    assert_converged(cluster);
    assert_int_equal(0, cluster->raised[0]);
    assert_string_equal(addresses[0], rf_control_member(cluster->controls[1], 0)->peer_addr);
}

/* A member that reports a too high heartbeat of another one hides that member's messages only for a moment,
 * and a wrong state of its disk lasts no longer. Method: a SYN with heartbeats far ahead, all of read-only
 * nodes. */
static void false_heartbeats_hide_a_member_briefly(void **state)
{
    struct cluster *cluster = *state;
    struct rf_buf   body = {0};
    rf_put_u64(&body, rf_control_cluster(cluster->controls[0]));
    rf_put_varint(&body, 1);
    rf_put_u64(&body, rf_control_set_hash(cluster->controls[0]));
    rf_put_varint(&body, 0);
    rf_put_varint(&body, UINT64_MAX >> 2);
    for (uint32_t i = 0; i < NODES; i++) {
        rf_put_varint(&body, RF_STORAGE_READ_ONLY);
    }
    struct rf_event syn = {.kind = RF_EV_MESSAGE,
                           .as.message = {.kind = RF_MSG_GOSSIP_SYN, .body = rf_buf_slice(&body)}};
    set_sender(&syn, 1);
    step(cluster, 0, &syn);
    rf_buf_fini(&body);
    deliver(cluster);
    rounds(cluster, 30);
    assert_converged(cluster);
    for (uint32_t i = 0; i < NODES; i++) {
        for (uint32_t about = 0; about < NODES; about++) {
            assert_true(rf_control_alive(cluster->controls[i], about));
            assert_int_equal(RF_STORAGE_OK, rf_control_storage(cluster->controls[i], about));
        }
    }
}

/* A single member cannot change another's tokens, add owners, or list a node twice. Names with characters that
 * logs and headers do not allow are refused (C7). Method: DELTAs of a member. Afterwards the set of members
 * is unchanged, and a node can start with it. The last DELTA has an acceptable entry with other tokens. */
static void members_are_not_made_up(void **state)
{
    struct cluster    *cluster = *state;
    struct rf_control *control = cluster->controls[0];
    uint64_t           hash = rf_control_set_hash(control);
    struct rf_member   lies[5];
    for (uint32_t i = 0; i < 5; i++) {
        lies[i] = *rf_control_member(control, 1);
        lies[i].version += 10;
        if (i == 2 || i == 3) { /* an unknown node */
            lies[i].node = (uint64_t)(i + 100) << 12;
            snprintf(lies[i].name, sizeof(lies[i].name), "new%u", i);
        }
    }
    snprintf(lies[0].name, sizeof(lies[0].name), "other"); /* its id with another name */
    lies[1] = *rf_control_member(control, 0);              /* this node */
    snprintf(lies[1].name, sizeof(lies[1].name), "other");
    snprintf(lies[2].name, sizeof(lies[2].name), "a\r\nSet-Cookie: b");
    snprintf(lies[3].client_addr, sizeof(lies[3].client_addr), "a\nb");
    lies[4].vnodes = 99;
    for (uint32_t i = 0; i < 5; i++) {
        tell(cluster, 0, &lies[i]);
        assert_int_equal(i < 4, hash == rf_control_set_hash(control));
    }
    struct rf_member *placed = NULL;
    uint32_t          n_placed = 0;
    assert_rc_ok(rf_control_placed(control, &placed, &n_placed));
    assert_int_equal(NODES, n_placed);
    assert_int_equal(8, placed[1].vnodes);
    assert_int_equal(RF_MEMBER_NORMAL, placed[1].state);
    rf_mem_free(placed);
    restart(cluster, 0, 2);
    rounds(cluster, 10);
    assert_converged(cluster);
}

/* Before its admission a node may only ask for it, for itself, and send probes. Method: node 2's connection
 * with an unknown id, and with a name that does not belong to its id. */
static void strangers_have_no_voice(void **state)
{
    struct cluster  *cluster = *state;
    uint64_t         hash = rf_control_set_hash(cluster->controls[0]);
    struct rf_member late = *rf_control_member(cluster->controls[0], 2);
    late.node = node_id(TWIN) << 4;
    late.state = RF_MEMBER_JOINING;
    snprintf(late.name, sizeof(late.name), "late");
    struct rf_buf body = {0};
    rf_put_u64(&body, rf_control_cluster(cluster->controls[0]));
    rf_put_varint(&body, 1);
    rf_member_encode(&body, &late);
    rf_put_varint(&body, 0);
    rf_put_varint(&body, 0);
    for (uint32_t i = 0; i < 4;
         i++) { /* its own id and name, or one of them of node 2; in the end both */
        struct rf_event delta = {.kind = RF_EV_MESSAGE,
                                 .as.message = {.kind = RF_MSG_GOSSIP_DELTA,
                                                .from = i % 2 == 0 ? late.node : node_id(2),
                                                .body = rf_buf_slice(&body)}};
        delta.as.message.from_name = rf_member_name_hash(i < 2 ? "late" : "n2");
        step(cluster, 0, &delta);
        assert_int_equal(i == 3, hash != rf_control_set_hash(cluster->controls[0]));
    }
    rf_buf_fini(&body);
    late.node <<= 1;
    snprintf(late.name, sizeof(late.name), "later");
    rf_put_u64(&body, 0);
    rf_member_encode(&body, &late);
    rf_put_varint(&body, 0); /* tables */
    for (uint32_t i = 0; i < 3; i++) {
        struct rf_event ask = {.kind = RF_EV_MESSAGE,
                               .as.message = {.kind = RF_MSG_FORM_ASK,
                                              .from = i == 0 ? late.node + 256 : late.node,
                                              .link = TWIN,
                                              .body = rf_buf_slice(&body)}};
        ask.as.message.from_name = rf_member_name_hash(i == 1 ? "late" : "later");
        step(cluster, 0, &ask);
        assert_int_equal(i == 2, cluster->n);
    }
    deliver(cluster);
    rf_buf_fini(&body);
}

/* A node that waits for its admission accepts a cluster only from a seed that it asked. Method: an answer to
 * a question that was never sent. */
static void uninvited_clusters_are_not_joined(void **state)
{
    struct cluster          *cluster = *state;
    struct rf_control_config config = config_of(1, 2);
    struct rf_member members[2] = {config.self, *rf_control_member(cluster->controls[0], 2)};
    struct rf_buf    body = {0};
    config.n_seeds = 1;
    config.seeds[0] = addresses[TWIN]; /* an address without a node */
    rf_control_free(cluster->controls[1]);
    assert_rc_ok(rf_control_new(&config, &cluster->controls[1]));
    rf_put_u64(&body, 4711);
    rf_put_slice16(&body, rf_slice(NULL, 0));
    rf_member_encode(&body, &members[1]);
    rf_put_u64(&body, 0);
    rf_put_varint(&body, 2);
    for (uint32_t i = 0; i < 2; i++) {
        rf_member_encode(&body, &members[i]);
        rf_put_varint(&body, 0);
    }
    rf_map_encode(&body, rf_control_map(cluster->controls[0]));
    for (uint32_t i = 0; i < 2; i++) {
        struct rf_event say = {
            .kind = RF_EV_MESSAGE,
            .as.message = {.kind = RF_MSG_FORM_SAY, .body = rf_buf_slice(&body)}};
        set_sender(&say, 2);
        say.as.message.request_id =
            i == 0 ? RF_CONTROL_SHARD : cluster->controls[1]->forming.question;
        step(cluster, 1, &say);
        assert_int_equal(i == 0 ? 0 : 4711, rf_control_cluster(cluster->controls[1]));
    }
    rf_buf_fini(&body);
    lose_all(cluster);
}

/* Truncated and changed messages are refused without harm. Method: every prefix of a real DELTA, and of messages about
 * the map. */
static void damaged_bodies_do_nothing(void **state)
{
    struct cluster  *cluster = *state;
    struct rf_buf    body = {0};
    struct rf_member member = {.node = 1 << 20,
                               .generation = 1,
                               .version = 1,
                               .state = RF_MEMBER_JOINING,
                               .vnodes = 1,
                               .name = "late"};
    rf_put_u64(&body, rf_control_cluster(cluster->controls[0]));
    rf_put_varint(&body, 1);
    rf_member_encode(&body, &member);
    static const enum rf_message_kind kinds[] = {RF_MSG_GOSSIP_SYN,   RF_MSG_GOSSIP_ACK,
                                                 RF_MSG_GOSSIP_DELTA, RF_MSG_PROBE_ACK,
                                                 RF_MSG_FORM_ASK,     RF_MSG_FORM_SAY};
    static const uint8_t map_kinds[] = {RF_MAP_PREPARE, RF_MAP_ACCEPT, RF_MAP_FETCH, RF_MAP_HERE,
                                        RF_MAP_MOVE};
    for (size_t k = 0; k < sizeof(kinds) / sizeof(kinds[0]); k++) {
        for (size_t n = 0; n < body.size; n++) {
            struct rf_event event = {.kind = RF_EV_MESSAGE,
                                     .as.message = {.kind = kinds[k],
                                                    .probed = node_id(2),
                                                    .body = rf_slice(body.data, n)}};
            set_sender(&event, 1);
            step(cluster, 0, &event);
            lose_all(cluster);
        }
    }
    for (size_t k = 0; k < 2 * sizeof(map_kinds); k++) {
        rf_buf_clear(&body);
        rf_put_u8(&body, map_kinds[k / 2]);
        rf_put_u64(&body, rf_control_cluster(cluster->controls[0]));
        rf_put_varint(&body, 2);
        rf_put_u64(&body, 1);
        rf_put_u64(&body, 1);
        rf_map_encode(&body, rf_control_map(cluster->controls[0])); /* of another epoch */
        for (size_t n = 0; n <= body.size; n++) {
            struct rf_event event = {
                .kind = RF_EV_MESSAGE,
                .as.message = {.kind = k % 2 == 0 ? RF_MSG_MAP : RF_MSG_MAP_ACK,
                               .body = rf_slice(body.data, n)}};
            set_sender(&event, 1);
            step(cluster, 0, &event);
            lose_all(cluster);
        }
    }
    assert_int_equal(1, rf_control_map(cluster->controls[0])->epoch);
    assert_int_equal(NODES, rf_control_n_members(cluster->controls[0]));
    rf_buf_fini(&body);
}

/* A hostile list of members ends at RF_MEMBERS_MAX, in one message or in many. */
static void members_are_limited(void **state)
{
    struct cluster *cluster = *state;
    send_members(cluster, 0, 10, RF_MEMBERS_MAX + 1);
    assert_int_equal(NODES, rf_control_n_members(cluster->controls[0]));
    for (uint32_t i = 0; i < 5; i++) {
        send_members(cluster, i * 1000, 1000, 1000);
    }
    assert_int_equal(RF_MEMBERS_MAX, rf_control_n_members(cluster->controls[0]));
    assert_true(rf_control_memory(cluster->controls[0]) < 4u << 20);
    lose_all(cluster);
}

/* Clusters with different ids never merge. Heartbeats for another set of members do not count, because they
 * would apply to the wrong members. A name belongs to one node. Method: SYNs with heartbeats far ahead, and a
 * DELTA that gives node 2's name to another node. */
static void others_are_not_taken_in(void **state)
{
    struct cluster    *cluster = *state;
    struct rf_control *control = cluster->controls[0];
    uint64_t           hash = rf_control_set_hash(control);
    uint64_t           heartbeat = control->members.pulses.list[1] >> 2;
    for (uint32_t i = 0; i < 3; i++) {
        struct rf_buf    body = {0};
        struct rf_member stranger = {.node = 1 << 20,
                                     .generation = 1,
                                     .version = 1,
                                     .state = RF_MEMBER_NORMAL,
                                     .vnodes = 8,
                                     .name = "stranger",
                                     .peer_addr = "addr3"};
        rf_put_u64(&body, rf_control_cluster(control) + (i == 0 ? 2 : 0));
        rf_put_varint(&body, 1);
        rf_put_u64(&body, hash + (i == 1));
        rf_put_varint(&body, i == 0 ? 1 : 0);
        if (i == 0) {
            rf_member_encode(&body, &stranger);
            rf_put_varint(&body, 0);
        }
        rf_put_varint(&body, heartbeat + 1000);
        uint32_t lag = 1000 << 2; /* it contains no news about node 0 */
        for (uint32_t m = 0; m < NODES; m++) {
            rf_put_u8(&body, m == 0 ? (uint8_t)(lag | 0x80) : 0);
        }
        rf_put_varint(&body, lag >> 7);
        struct rf_event syn = {.kind = RF_EV_MESSAGE,
                               .as.message = {.kind = RF_MSG_GOSSIP_SYN,
                                              .link = 1,
                                              .from = node_id(1),
                                              .body = rf_buf_slice(&body)}};
        set_sender(&syn, 1);
        step(cluster, 0, &syn);
        rf_buf_fini(&body);
        assert_true(hash == rf_control_set_hash(control));
        assert_int_equal(heartbeat + (i == 2 ? 1000 : 0), control->members.pulses.list[1] >> 2);
    }
    struct rf_member thief = *rf_control_member(control, 2);
    thief.node = 1 << 20;
    thief.generation += 10;
    tell(cluster, 0, &thief);
    assert_true(hash == rf_control_set_hash(control));
    snprintf(thief.name, sizeof(thief.name), "stranger");
    tell_as(cluster, rf_control_cluster(control) + 2, 0, &thief);
    assert_true(hash == rf_control_set_hash(control));
    deliver(cluster);
}

/* A node does not start with a table of members of another cluster than its data, or with a member that is
 * listed twice, because it would look for every key in the wrong place. */
static void state_of_another_cluster(void **state)
{
    struct cluster          *cluster = *state;
    struct rf_buf            buf = {0};
    struct rf_control_config config = config_of(0, 2);
    struct rf_control       *control = NULL;
    struct rf_member         self = *rf_control_member(cluster->controls[0], 0);
    rf_cluster_state_encode(&buf, &(struct rf_cluster_state){4711, 1, &self, NULL});
    config.state = rf_buf_slice(&buf);
    config.cluster = 4713;
    assert_rc(RF_CORRUPT, rf_control_new(&config, &control));
    config.cluster = 4711;
    assert_rc_ok(rf_control_new(&config, &control));
    rf_control_free(control);
    struct rf_member twice[2] = {self, self};
    rf_buf_clear(&buf);
    rf_cluster_state_encode(&buf, &(struct rf_cluster_state){4711, 2, twice, NULL});
    config.state = rf_buf_slice(&buf);
    assert_rc(RF_CORRUPT, rf_control_new(&config, &control));
    rf_buf_fini(&buf);
}

/* Node 0's answer to a node that asks to be admitted; empty: it is admitted. */
static void ask_to_join(struct cluster *cluster, const struct rf_member *asker, char ret_text[256])
{
    struct rf_buf     body = {0};
    struct rf_message say = {0};
    rf_put_u64(&body, 0);
    rf_member_encode(&body, asker);
    rf_put_varint(&body, 0); /* tables */
    rf_put_u32(&body, RF_FEATURES);
    rf_put_u64(&body, 0); /* no hash secret */
    struct rf_event ask = {.kind = RF_EV_MESSAGE,
                           .as.message = {.kind = RF_MSG_FORM_ASK,
                                          .from = asker->node,
                                          .from_name = rf_member_name_hash(asker->name),
                                          .link = TWIN,
                                          .body = rf_buf_slice(&body)}};
    step(cluster, 0, &ask);
    rf_buf_fini(&body);
    assert_int_equal(1, cluster->n);
    struct rf_blob *frame = cluster->queue[cluster->first].frame;
    assert_rc_ok(rf_message_decode(rf_slice(frame->data, frame->size), &say));
    assert_int_equal(RF_MSG_FORM_SAY, say.kind);
    struct rf_reader reader = rf_reader(say.body);
    assert_true(rf_get_u64(&reader) == rf_control_cluster(cluster->controls[0]));
    struct rf_slice text = rf_get_slice16(&reader);
    snprintf(ret_text, 256, "%.*s", (int)text.size, (const char *)text.data);
    deliver(cluster);
}

/* A node that joins a running cluster is admitted without tokens, because its ranges would have to be moved
 * first. Method: it asks node 0 and claims to be a full member. */
static void late_nodes_get_no_tokens(void **state)
{
    struct cluster  *cluster = *state;
    char             text[256];
    struct rf_member late = *rf_control_member(cluster->controls[0], 2);
    late.node = node_id(TWIN) << 4;
    snprintf(late.name, sizeof(late.name), "late");
    snprintf(late.peer_addr, sizeof(late.peer_addr), "%s", addresses[TWIN]);
    assert_int_equal(RF_MEMBER_NORMAL, late.state);
    ask_to_join(cluster, &late, text);
    assert_string_equal("", text);
    rounds(cluster, 10);
    for (uint32_t i = 0; i < NODES; i++) {
        assert_int_equal(NODES + 1, rf_control_n_members(cluster->controls[i]));
        assert_string_equal("late", rf_control_member(cluster->controls[i], 0)->name);
        assert_int_equal(RF_MEMBER_JOINING, rf_control_member(cluster->controls[i], 0)->state);
    }
}

/* A new node with the name of a live one is refused with the reason. */
static void taken_names_are_refused(void **state)
{
    struct cluster  *cluster = *state;
    char             text[256];
    struct rf_member asker = *rf_control_member(cluster->controls[0], 2);
    ask_to_join(cluster, &asker, text);
    assert_string_equal("", text);
    asker.node = node_id(TWIN) << 4;
    ask_to_join(cluster, &asker, text);
    assert_non_null(strstr(text, "is alive in the cluster"));
    assert_int_equal(NODES, rf_control_n_members(cluster->controls[0]));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(own_generation_is_ours, set_up, tear_down),
        cmocka_unit_test_setup_teardown(own_address_is_ours, set_up, tear_down),
        cmocka_unit_test_setup_teardown(false_heartbeats_hide_a_member_briefly, set_up, tear_down),
        cmocka_unit_test_setup_teardown(members_are_not_made_up, set_up, tear_down),
        cmocka_unit_test_setup_teardown(strangers_have_no_voice, set_up, tear_down),
        cmocka_unit_test_setup_teardown(uninvited_clusters_are_not_joined, set_up, tear_down),
        cmocka_unit_test_setup_teardown(damaged_bodies_do_nothing, set_up, tear_down),
        cmocka_unit_test_setup_teardown(members_are_limited, set_up, tear_down),
        cmocka_unit_test_setup_teardown(others_are_not_taken_in, set_up, tear_down),
        cmocka_unit_test_setup_teardown(state_of_another_cluster, set_up, tear_down),
        cmocka_unit_test_setup_teardown(late_nodes_get_no_tokens, set_up, tear_down),
        cmocka_unit_test_setup_teardown(taken_names_are_refused, set_up, tear_down),
    };
    return cmocka_run_group_tests_name("trust", tests, NULL, NULL);
}
