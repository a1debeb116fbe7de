/* The simulator's check that sets of siblings remember only writes that there were (sim/siblings.c). */
#include "base/mem.h"
#include "format/set.h"
#include "sim/sim_private.h"
#include "test_util.h"

#define KEY "key-01"

static int set_up(void **state)
{
    *state = RF_NEW(struct rf_sim);
    return 0;
}

static int tear_down(void **state)
{
    rf_sim_workload_fini(*state);
    rf_mem_free(*state);
    return 0;
}

static void begin_update(struct rf_sim *sim, const struct rf_sim_node *owner, const char *key,
                         uint64_t tag)
{
    struct rf_store_op op = {
        .kind = RF_STORE_UPDATE, .tag = tag, .as.update.row.key = rf_slice_str(key)};
    rf_sim_begin_update(sim, owner, &op);
}

/* Does the check accept a set that remembers a write with this stamp, which no answer has shown? */
static bool accepts(struct rf_sim *sim, uint64_t hlc)
{
    struct rf_row       row;
    struct rf_set_write write = {.dot = {hlc, 7}, .value = rf_slice_str("a")};
    assert_rc_ok(rf_set_write(&(struct rf_row){.key = rf_slice_str(KEY)}, &write, &row));
    sim->result.violated = false;
    rf_sim_check_entries(sim, &row, rf_sim_key_number(row.key));
    rf_blob_drop(row.blob);
    return !sim->result.violated;
}

/* An owner crashes before it answers a write that its disk has. That explains one unknown dot, however often it is met, and no
 * second one. */
static void an_unanswered_write_explains_one_dot(void **state)
{
    struct rf_sim     *sim = *state;
    struct rf_sim_node owner = {.index = 2};
    begin_update(sim, &owner, KEY, 1);
    assert_true(accepts(sim, 100));
    assert_true(accepts(sim, 100));
    assert_false(accepts(sim, 200));
}

/* Neither a write that was answered explains a dot, nor one to another key. */
static void other_writes_explain_nothing(void **state)
{
    struct rf_sim     *sim = *state;
    struct rf_sim_node owner = {.index = 2};
    begin_update(sim, &owner, KEY, 1);
    begin_update(sim, &owner, "key-02", 2);
    rf_sim_end_update(sim, &owner, 1);
    assert_false(accepts(sim, 100));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(an_unanswered_write_explains_one_dot, set_up, tear_down),
        cmocka_unit_test_setup_teardown(other_writes_explain_nothing, set_up, tear_down),
    };
    return cmocka_run_group_tests_name("sibling_check", tests, NULL, NULL);
}
