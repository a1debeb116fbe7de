/* The simulator's check of the rows that stores get (sim/workload.c): one version has one content and one expiry. */
#include "base/mem.h"
#include "sim/sim_private.h"
#include "test_util.h"

#define GRACE_MS 10000u
#define TTL_S 60u

/* One store gets a value with a time to live. So much later, another one gets a tombstone of the same version, without an expiry.
 * Does the check object? */
static bool objects_to_tombstone(uint64_t later_ms)
{
    struct rf_sim *sim = RF_NEW_ARRAY(struct rf_sim, 1);
    struct rf_buf  value = {0};
    char           key[16];
    assert_non_null(sim);
    sim->table.tombstone_grace_ms = GRACE_MS;
    sim->latest_ms = RF_SIM_EPOCH_MS;
    rf_sim_add_past_write(sim, 0, TTL_S, &value);
    struct rf_row row = {.version = {rf_hlc_make(sim->latest_ms, 0), 7},
                         .expiry_ms = sim->latest_ms + UINT64_C(1000) * TTL_S,
                         .key = rf_sim_key(sim, 0, key),
                         .value = rf_buf_slice(&value)};
    rf_sim_saw_row(sim, &row);
    assert_false(sim->result.violated);

    struct rf_row tombstone = {.version = row.version, .flags = RF_ROW_TOMBSTONE, .key = row.key};
    sim->latest_ms += later_ms;
    rf_sim_saw_row(sim, &tombstone);
    bool violated = sim->result.violated;
    rf_buf_fini(&value);
    rf_sim_workload_fini(sim);
    rf_mem_free(sim);
    return violated;
}

/* A rebuild replaces a row that no other owner has by a tombstone of its version, which has no expiry. That is right only for a row
 * that is older than tombstone_grace. */
static void a_forgotten_row_loses_its_expiry(void **state)
{
    (void)state;
    assert_false(objects_to_tombstone(GRACE_MS + 1));
    assert_true(objects_to_tombstone(GRACE_MS));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_forgotten_row_loses_its_expiry),
    };
    return cmocka_run_group_tests_name("workload", tests, NULL, NULL);
}
