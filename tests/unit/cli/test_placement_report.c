/* The figures of `ringfort ring plan` (S25, S174). */
#include "test_util.h"

#include <stdio.h>

#include "cli/admin/placement_report.h"

#define POSITIONS_MAX 64u

/* n nodes with 8 vnodes each, in racks r0, r1, … in turn. */
static struct rf_ring *make_ring(uint32_t n, uint32_t n_racks)
{
    struct rf_member members[8] = {0};
    struct rf_ring  *ring = NULL;
    for (uint32_t i = 0; i < n; i++) {
        members[i] =
            (struct rf_member){.node = (i + 1) << 8, .state = RF_MEMBER_NORMAL, .vnodes = 8};
        snprintf(members[i].name, sizeof(members[i].name), "n%u", i);
        snprintf(members[i].rack, sizeof(members[i].rack), "r%u", i % n_racks);
    }
    assert_rc_ok(rf_ring_build(members, n, 7, &ring));
    return ring;
}

static struct rf_placement_report report_of(const struct rf_ring *ring, const uint16_t *one_row)
{
    uint16_t                   replicas[POSITIONS_MAX * 3];
    struct rf_placement_report report;
    for (uint32_t i = 0; i < ring->n_tokens * 3; i++) {
        replicas[i] = one_row[i % 3];
    }
    assert_rc_ok(rf_placement_report(ring, replicas, 3, 2, &report));
    return report;
}

static void assert_near(double expected, double found)
{
    if (found < expected - 0.02 || found > expected + 0.02) {
        fail_msg("expected about %f, found %f", expected, found);
    }
}

/* All data is on n0, n1 and n2 of six nodes. So these hold twice their share, and the data is lost when two of these
 * three fail: 3 of the 15 pairs of nodes, 10 of the 20 triples, and a rack that has two of them. */
static void failures_are_counted(void **state)
{
    static const uint16_t row[3] = {0, 1, 2};
    (void)state;
    struct rf_ring            *ring = make_ring(6, 3);
    struct rf_placement_report report = report_of(ring, row);
    assert_near(2, report.fullest);
    assert_near(0, report.emptiest);
    assert_near(1, report.partners);
    assert_int_equal(2, report.most_partners);
    assert_near(1, report.nodes[2].struck);
    assert_near(1, report.in_racks[3]);
    assert_near(0, report.nodes[1].chance);
    assert_near(3.0 / 15, report.nodes[2].data);
    assert_near(3.0 / 15, report.nodes[2].chance);
    assert_near(10.0 / 20, report.nodes[3].data);
    assert_near(0, report.rack.data);
    rf_ring_drop(ring);
    ring = make_ring(6, 2);
    report = report_of(ring, row); /* n0 and n2 are in r0 */
    assert_near(1, report.in_racks[2]);
    assert_near(1, report.rack.data);
    assert_near(0.5, report.rack.chance);
    rf_ring_drop(ring);
}

/* The report counts what trying every set of failed nodes finds, for all numbers of copies and quorums. One node has no data. */
static void check_against_all_failures(const struct rf_ring *ring, uint32_t copies, uint32_t quorum)
{
    static const double        n_sets[] = {1, 8, 28, 56};
    uint16_t                   replicas[POSITIONS_MAX * 5];
    struct rf_outage           found[RF_REPORT_NODES_MAX + 1] = {0};
    struct rf_placement_report report;
    for (uint32_t i = 0; i < ring->n_tokens * copies; i++) {
        replicas[i] = (uint16_t)((i / copies % 3 * 2 + i % copies) % 7);
    }
    assert_rc_ok(rf_placement_report(ring, replicas, copies, quorum, &report));
    for (uint32_t failed = 1; failed < 256; failed++) {
        uint32_t n = (uint32_t)__builtin_popcount(failed);
        double   lost = 0;
        for (uint32_t p = 0; p < ring->n_tokens; p++) {
            uint32_t left = copies;
            for (uint32_t i = 0; i < copies; i++) {
                left -= failed >> replicas[p * copies + i] & 1;
            }
            lost += left < quorum ? rf_ring_width(ring, p) : 0;
        }
        if (n <= RF_REPORT_NODES_MAX) {
            found[n].data += lost / n_sets[n];
            found[n].chance += (lost > 0) / n_sets[n];
        }
    }
    for (uint32_t n = 1; n <= RF_REPORT_NODES_MAX; n++) {
        assert_near(found[n].data * 1e6, report.nodes[n].data * 1e6);
        assert_near(found[n].chance * 1e6, report.nodes[n].chance * 1e6);
    }
}

static void chances_are_exact(void **state)
{
    struct rf_ring *ring = make_ring(8, 3);
    (void)state;
    for (uint32_t copies = 1; copies <= 5; copies++) {
        for (uint32_t quorum = 1; quorum <= copies; quorum++) {
            check_against_all_failures(ring, copies, quorum);
        }
    }
    rf_ring_drop(ring);
}

/* One of three copies moves; another order of the same nodes moves nothing. */
static void moved_copies_are_counted(void **state)
{
    uint16_t before[POSITIONS_MAX * 3], after[POSITIONS_MAX * 3];
    (void)state;
    struct rf_ring *ring = make_ring(4, 4);
    for (uint32_t i = 0; i < ring->n_tokens * 3; i++) {
        before[i] = (uint16_t)(i % 3);
        after[i] = (uint16_t)((i + 1) % 3);
    }
    assert_near(0, rf_placement_moved(ring, before, 3, after, 3));
    for (uint32_t i = 0; i < ring->n_tokens * 3; i += 3) {
        after[i] = 3;
    }
    assert_near(1.0 / 3, rf_placement_moved(ring, before, 3, after, 3));
    rf_ring_drop(ring);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(failures_are_counted),
        cmocka_unit_test(chances_are_exact),
        cmocka_unit_test(moved_copies_are_counted),
    };
    return cmocka_run_group_tests_name("placement_report", tests, NULL, NULL);
}
