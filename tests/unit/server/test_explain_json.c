/* The `explain` object as JSON (D20). Every value of a record has a name, each state of a key has a different
 * one, and a request without a record reports the reason. */
#include <jansson.h>

#include "server/api/items/explain_json.h"
#include "shard_util.h"

static struct rf_view *view;

static struct rf_explain record(void)
{
    const struct rf_table *table = &view->tables[0];
    struct rf_explain explain = {.view = view, .table = table, .token = 0x1234, .started_us = 1000};
    const uint16_t   *members = rf_view_replicas(view, table, explain.token);
    explain.n = table->side[0].n_serving;
    explain.attempts = 1;
    for (uint32_t r = 0; r < explain.n; r++) {
        explain.replicas[r] = (struct rf_explain_replica){
            .node = view->ring->members[members[r]].node,
            .alive = true,
            .linked = true,
            .role = RF_EXPLAIN_FULL,
            .outcome = RF_EXPLAIN_ANSWERED,
            .status = RF_STORE_FOUND,
            .asked_us = 1010,
            .answered_us = 1350,
            .version = {0x10, 0x20},
            .trace = {.present = true, .from = RF_TRACE_FILE, .file = 0xabc, .files = 3, .read = 1},
        };
    }
    return explain;
}

/* Returns the parsed object. The caller drops it. */
static json_t *reported(const struct rf_explain *explain, enum rf_client_kind kind,
                        struct rf_reply reply)
{
    struct rf_explain_request request = {.id = "r1",
                                         .kind = kind,
                                         .token = 0x1234,
                                         .coordinator = "n2",
                                         .placement = "placement-rack",
                                         .latency_us = 77,
                                         .now_ms = 5000};
    struct rf_buf             buf = {0};
    json_error_t              error;
    reply.explain = explain;
    rf_explain_json(&buf, &request, &reply);
    json_t *root = json_loadb((const char *)buf.data, buf.size, JSON_REJECT_DUPLICATES, &error);
    if (root == NULL) {
        fail_msg("%s at %d: %.*s", error.text, error.position, (int)buf.size,
                 (const char *)buf.data);
    }
    rf_buf_fini(&buf);
    return root;
}

static const char *text_at(json_t *object, const char *name)
{
    const char *text = json_string_value(json_object_get(object, name));
    return text == NULL ? "" : text;
}

static long long number_at(json_t *object, const char *name)
{
    return json_integer_value(json_object_get(object, name));
}

/* The fields of a read, with the reason for each replica: its vnode on the walk from the token. */
static void a_read(void **state)
{
    (void)state;
    struct rf_explain explain = record();
    explain.replicas[1].repair = RF_EXPLAIN_REPAIRED;
    explain.replicas[1].repair_version = (struct rf_version){0x11, 0x21};
    json_t *root =
        reported(&explain, RF_CLIENT_GET, (struct rf_reply){.rc = RF_OK, .acked = 2, .needed = 2});
    assert_string_equal("0000000000001234", text_at(root, "token"));
    assert_string_equal("read", text_at(root, "request"));
    assert_int_equal(77, number_at(root, "latency_us"));
    json_t *replicas = json_object_get(root, "replicas");
    assert_int_equal(3, json_array_size(replicas));
    uint32_t locals = 0;
    for (uint32_t r = 0; r < 3; r++) {
        json_t *replica = json_array_get(replicas, r);
        assert_int_equal(r, number_at(replica, "rank"));
        assert_int_equal(r,
                         number_at(replica, "walk")); /* this placement uses the walk unchanged */
        assert_int_equal(340, number_at(replica, "latency_us"));
        assert_int_equal(10, number_at(replica, "asked_after_us"));
        assert_string_equal("found", text_at(replica, "outcome"));
        assert_string_equal("0000000000000010-0000000000000020", text_at(replica, "version"));
        assert_string_equal("0000000000000abc",
                            text_at(json_object_get(replica, "touched"), "file"));
        locals += json_is_true(json_object_get(replica, "local"));
    }
    assert_int_equal(1, locals);
    json_t *placement = json_object_get(root, "placement");
    assert_string_equal(text_at(placement, "vnode"), text_at(json_array_get(replicas, 0), "vnode"));
    json_t *repair = json_array_get(json_object_get(root, "repairs"), 0);
    assert_string_equal("done", text_at(repair, "state"));
    assert_string_equal(text_at(json_array_get(replicas, 1), "node"), text_at(repair, "node"));
    json_decref(root);
}

/* Every value of every field has a name, and the object stays valid JSON. */
static void every_word_has_a_name(void **state)
{
    (void)state;
    for (uint8_t i = 0; i <= RF_STORE_TOO_OLD; i++) { /* the longest list */
        struct rf_explain          explain = record();
        struct rf_explain_replica *replica = &explain.replicas[0];
        replica->role = i > RF_EXPLAIN_ACCEPT ? RF_EXPLAIN_ACCEPT : i;
        replica->repair = i > RF_EXPLAIN_REPAIR_VOID ? RF_EXPLAIN_REPAIR_VOID : i;
        replica->hint = i > RF_EXPLAIN_HINT_REFUSED ? RF_EXPLAIN_HINT_REFUSED : i;
        replica->holder = replica->node;
        replica->trace.from = i > RF_TRACE_FILE ? RF_TRACE_FILE : i;
        replica->trace.cache = i > RF_TRACE_CACHE_HIT ? RF_TRACE_CACHE_HIT : i;
        replica->trace.log = i > RF_TRACE_LOG_SYNC ? RF_TRACE_LOG_SYNC : i;
        for (uint8_t kind = 0; kind <= RF_CLIENT_DELETE; kind++) {
            replica->outcome = i > RF_EXPLAIN_REFUSED ? RF_EXPLAIN_REFUSED : i;
            json_decref(
                reported(&explain, (enum rf_client_kind)kind, (struct rf_reply){.rc = RF_OK}));
            replica->outcome = RF_EXPLAIN_ANSWERED;
            replica->status = i;
            json_t *root =
                reported(&explain, (enum rf_client_kind)kind, (struct rf_reply){.rc = RF_OK});
            assert_true(*text_at(json_array_get(json_object_get(root, "replicas"), 0), "outcome") !=
                        0);
            json_decref(root);
        }
    }
}

/* While owners change, those that are arriving follow the owners before, and are marked. */
static void arriving_owners(void **state)
{
    (void)state;
    struct rf_explain explain = record();
    explain.replicas[3] = explain.replicas[0];
    explain.n = 4;
    json_t *root = reported(&explain, RF_CLIENT_GET, (struct rf_reply){.rc = RF_OK});
    json_t *replicas = json_object_get(root, "replicas");
    assert_int_equal(4, json_array_size(replicas));
    for (uint32_t r = 0; r < 4; r++) {
        assert_int_equal(r == 3,
                         json_is_true(json_object_get(json_array_get(replicas, r), "arriving")));
    }
    json_decref(root);
}

/* Absent, expired and deleted have different names (D20), and a failed read has none of them. */
static void states_of_a_key(void **state)
{
    (void)state;
    struct rf_explain explain = record();
    const struct {
        enum rf_rc    rc;
        struct rf_row row;
        const char   *state;
    } cases[] = {
        {RF_OK, {.version = {1, 1}}, "live"},
        {RF_OK, {.version = {1, 1}, .expiry_ms = 9000}, "live"},
        {RF_ITEM_NOT_FOUND, {.flags = 0}, "absent"},
        {RF_ITEM_NOT_FOUND, {.version = {1, 1}, .flags = RF_ROW_TOMBSTONE}, "deleted"},
        {RF_ITEM_NOT_FOUND, {.version = {1, 1}, .expiry_ms = 4000}, "expired"},
        {RF_ITEM_NOT_FOUND,
         {.version = {1, 1}, .expiry_ms = 4000, .flags = RF_ROW_MARKER},
         "expired"},
        {RF_QUORUM_UNAVAILABLE, {.flags = 0}, ""},
    };
    for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
        struct rf_reply reply = {.rc = cases[i].rc, .row = cases[i].row};
        json_t         *root = reported(&explain, RF_CLIENT_GET, reply);
        assert_string_equal(cases[i].state, text_at(root, "state"));
        assert_int_equal(cases[i].row.expiry_ms, number_at(root, "expires_at"));
        json_decref(root);
    }
}

/* Without a record the object has the reason, and the fields that need no record. */
static void without_a_record(void **state)
{
    (void)state;
    json_t *root =
        reported(NULL, RF_CLIENT_PUT, (struct rf_reply){.rc = RF_OK, .acked = 2, .needed = 2});
    assert_true(*text_at(root, "unavailable") != 0);
    assert_string_equal("0000000000001234", text_at(root, "token"));
    assert_int_equal(2, number_at(root, "answered"));
    assert_null(json_object_get(root, "replicas"));
    json_decref(root);
}

static int set_up(void **state)
{
    (void)state;
    struct rf_table table = test_table(99);
    view = test_view(4, &table, 1);
    return 0;
}

static int tear_down(void **state)
{
    (void)state;
    rf_view_drop(view);
    return 0;
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_read),
        cmocka_unit_test(arriving_owners),
        cmocka_unit_test(every_word_has_a_name),
        cmocka_unit_test(states_of_a_key),
        cmocka_unit_test(without_a_record),
    };
    return cmocka_run_group_tests_name("explain_json", tests, set_up, tear_down);
}
