/* The share of a table's keys that an outage affects, and the figures that members report. */
#include "test_util.h"

#include "server/api/admin/availability.h"
#include "server/host/control/figures.h"

#define UP (RF_ANSWERS_READS | RF_TAKES_WRITES)
#define QUARTER (UINT64_C(1) << 62)

/* Two ranges: three quarters of the tokens, across the end of the ring, on the members 0, 1 and 2; the rest on 0, 1 and 3. The
 * members 2 and 3 never share a key, as two nodes of one rack. Fails unless the shares of enum rf_outage are these, in quarters. */
static void expect(uint16_t *next, const uint8_t abilities[4], const int quarters[RF_OUTAGES])
{
    struct rf_member members[4] = {{0}};
    uint64_t         tokens[] = {QUARTER, 2 * QUARTER};
    uint16_t         replicas[] = {0, 1, 2, 0, 1, 3};
    struct rf_ring   ring = {.n_members = 4, .members = members, .n_tokens = 2, .tokens = tokens};
    struct rf_side   side = {
        .write_quorum = 2, .read_quorum = 2, .serving = replicas, .n_serving = 3};
    struct rf_table table = {.side = {side, side}};
    table.side[1].serving = next;
    table.near = replicas;
    table.n_near = 3;
    table.side[0].all = (struct rf_placed){.rows = replicas, .n = 3};
    table.side[1].all = (struct rf_placed){.rows = next, .n = 3};
    struct rf_availability found =
        rf_availability_of(&(struct rf_view){.ring = &ring}, &table, abilities);
    for (int l = 0; l < RF_OUTAGES; l++) {
        assert_int_equal(quarters[l], (int)(4 * found.lost[l]));
    }
}

/* It matters which nodes are down, and not only how many. */
static void follows_the_replicas(void **state)
{
    (void)state;
    expect(NULL, (uint8_t[]){UP, UP, UP, UP}, (int[]){0, 0, 0, 0});
    expect(NULL, (uint8_t[]){UP, UP, UP, 0}, (int[]){0, 0, 0, 1});
    expect(NULL, (uint8_t[]){UP, UP, 0, 0}, (int[]){0, 0, 0, 4});
    expect(NULL, (uint8_t[]){UP, 0, 0, UP}, (int[]){0, 3, 3, 4});
    expect(NULL, (uint8_t[]){0, 0, UP, 0}, (int[]){1, 4, 4, 4});
}

static void full_disks_stop_only_writes(void **state)
{
    (void)state;
    expect(NULL, (uint8_t[]){RF_ANSWERS_READS, UP, UP, RF_ANSWERS_READS}, (int[]){0, 0, 1, 4});
}

static void a_change_needs_both_quorums(void **state)
{
    (void)state;
    expect((uint16_t[]){0, 1, 2, 0, 2, 3}, (uint8_t[]){UP, UP, 0, 0}, (int[]){0, 1, 1, 4});
}

/* A report of a later release is taken; one that is cut short, or has an impossible number, is not. */
static void reports_are_checked(void **state)
{
    (void)state;
    struct rf_figures sent = {.of = {RF_ALARM_CLOCK, 300, [RF_FIGURES - 1] = 86400},
                              .n_tables = 1,
                              .tables = {{UINT64_MAX, RF_ALARM_ENGINE_FULL, RF_ALARM_ENGINE_FULL}}};
    struct rf_figures got = {0};
    struct rf_buf     body = {0};
    rf_figures_encode(&body, &sent);
    for (size_t size = 0; size < body.size; size++) {
        assert_false(rf_figures_decode(&(struct rf_slice){body.data, size}, &got));
    }
    rf_buf_append_str(&body, "later");
    assert_true(rf_figures_decode(&(struct rf_slice){body.data, body.size}, &got));
    assert_memory_equal(&sent, &got, sizeof(sent));
    rf_buf_clear(&body);
    sent.of[RF_FIGURE_DATA_BYTES] = UINT64_MAX;
    rf_figures_encode(&body, &sent);
    assert_false(rf_figures_decode(&(struct rf_slice){body.data, body.size}, &got));
    rf_buf_fini(&body);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(follows_the_replicas),
        cmocka_unit_test(full_disks_stop_only_writes),
        cmocka_unit_test(a_change_needs_both_quorums),
        cmocka_unit_test(reports_are_checked),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
