#include "server/api/admin/availability.h"

/* Counts the replicas of one token range that have all the `wanted` abilities. */
static uint32_t count_able(const uint16_t *rows, uint32_t n, uint32_t position,
                           const uint8_t *abilities, uint8_t wanted)
{
    uint32_t able = 0;
    for (uint32_t r = 0; r < n; r++) {
        able += (abilities[rows[(size_t)position * n + r]] & wanted) == wanted;
    }
    return able;
}

/* Adjusts the abilities for one table: a node that has missed the table's restore serves no reads. Returns `abilities`, or a changed copy in `room`. */
static const uint8_t *for_table(const struct rf_ring *ring, const struct rf_table *table,
                                const uint8_t *abilities, uint8_t room[RF_MEMBERS_MAX])
{
    if (table->unfilled == NULL) {
        return abilities;
    }
    memcpy(room, abilities, ring->n_members);
    for (uint32_t m = 0; m < ring->n_members; m++) {
        if (rf_table_is_unfilled(table, ring->members[m].node)) {
            room[m] &= (uint8_t)~RF_ANSWERS_READS;
        }
    }
    return room;
}

/* Adds one token range to the sum. During a topology change, strong reads and writes need a quorum of both the old and the new replicas. */
static void add_range(struct rf_availability *sum, const struct rf_table *table, uint32_t position,
                      const uint8_t *abilities, double share)
{
    bool lost[RF_OUTAGES] = {false};
    for (uint32_t group = 0; group < (table->side[1].serving == NULL ? 1U : 2U); group++) {
        const struct rf_placed *all = &table->side[group].all;
        uint32_t                n = table->side[group].n_serving;
        const uint16_t         *rows = table->side[group].serving;
        uint32_t readers = count_able(rows, n, position, abilities, RF_ANSWERS_READS);
        uint32_t writers = count_able(rows, n, position, abilities, RF_TAKES_WRITES);
        lost[RF_OUTAGE_READ] |=
            group == 0 && readers == 0 &&
            count_able(table->near, table->n_near, position, abilities, RF_ANSWERS_READS) == 0;
        if (n > 1) {
            readers -= count_able(rows, n, position, abilities, RF_ANSWERS_READS | RF_ABSTAINS);
            writers -= count_able(rows, n, position, abilities, RF_TAKES_WRITES | RF_ABSTAINS);
        }
        lost[RF_OUTAGE_STRONG] |= readers < table->side[group].read_quorum;
        lost[RF_OUTAGE_WRITE] |= writers < table->side[group].write_quorum;
        lost[RF_OUTAGE_COPY] |=
            count_able(all->rows, all->n, position, abilities, RF_ABLE) < all->n;
    }
    for (uint32_t l = 0; l < RF_OUTAGES; l++) {
        sum->lost[l] += lost[l] ? share : 0;
    }
}

struct rf_availability rf_availability_of(const struct rf_view *view, const struct rf_table *table,
                                          const uint8_t *abilities)
{
    const struct rf_ring  *ring = view->ring;
    struct rf_availability sum = {{0}};
    bool                   all_able = true;
    uint8_t                room[RF_MEMBERS_MAX];
    abilities = for_table(ring, table, abilities, room);
    if (rf_table_has_no_owner(table)) {
        return (struct rf_availability){{1, 1, 1, 1}};
    }
    if (table->side[0].serving == NULL) {
        return sum;
    }
    for (uint32_t m = 0; m < ring->n_members; m++) {
        all_able =
            all_able && (abilities[m] == RF_ABLE || ring->members[m].state == RF_MEMBER_LEFT);
    }
    if (all_able || ring->n_tokens == 1) { /* all ranges have the same result */
        add_range(&sum, table, 0, abilities, 1);
        return sum;
    }
    for (uint32_t i = 0; i < ring->n_tokens; i++) {
        uint64_t width = ring->tokens[i] - ring->tokens[i == 0 ? ring->n_tokens - 1 : i - 1];
        add_range(&sum, table, i, abilities, (double)width / 0x1p64);
    }
    return sum;
}

/* ---- The effect of stopping nodes ----------------------------------------------------------- */

/* A replica set that forms its own quorums: `n` adjacent entries in each row of the placement table. */
struct set {
    const uint16_t *rows;
    uint32_t        stride, n, read_quorum, write_quorum;
};

/* A write with an idempotency key, as the shipped clients send it, needs a majority even if the table's write quorum is lower. */
static uint32_t with_majority(uint32_t write_quorum, uint32_t n)
{
    return write_quorum > n / 2 ? write_quorum : n / 2 + 1;
}

/* Lists the replica sets that form quorums, and returns their number. For a `local` table these are all regions, since each has its own clients. */
static uint32_t list_sets(const struct rf_table *table, struct set ret_sets[2 * RF_REGIONS_MAX])
{
    uint32_t n = 0;
    for (uint32_t group = 0; group < 2 && table->side[group].serving != NULL; group++) {
        const struct rf_side *side = &table->side[group];
        const uint16_t       *rows = side->all.rows;
        if (side->regions.scope != RF_QUORUM_LOCAL || side->regions.n == 0) {
            ret_sets[n++] =
                (struct set){side->serving, side->n_serving, side->n_serving, side->read_quorum,
                             with_majority(side->write_quorum, side->n_serving)};
            continue;
        }
        for (uint32_t r = 0; r < side->regions.n; r++) {
            uint32_t quorum = side->regions.copies[r] / 2U + 1;
            ret_sets[n++] = (struct set){rows, side->all.n, side->all.in_region[r], quorum, quorum};
            rows += side->all.in_region[r];
        }
    }
    return n;
}

static bool lacks_quorum(const uint16_t *row, uint32_t n, uint32_t quorum, const uint8_t *abilities,
                         uint8_t wanted, bool *missed)
{
    bool lacks = count_able(row, n, 0, abilities, wanted) < quorum;
    for (uint32_t r = 0; lacks && r < n; r++) {
        missed[row[r]] |= (abilities[row[r]] & (wanted | RF_STOPS)) == 0;
    }
    return lacks;
}

struct rf_availability rf_availability_cost(const struct rf_view  *view,
                                            const struct rf_table *table, const uint8_t *abilities,
                                            bool *missed)
{
    struct rf_availability sum = {{0}};
    struct set             sets[2 * RF_REGIONS_MAX];
    uint32_t               n_sets = list_sets(table, sets);
    uint8_t                room[RF_MEMBERS_MAX];
    abilities = for_table(view->ring, table, abilities, room);
    for (uint32_t p = 0; p < view->ring->n_tokens; p++) {
        bool   strong = false, write = false;
        double width = rf_ring_width(view->ring, p);
        for (const struct set *set = sets; set != sets + n_sets && width > 0; set++) {
            const uint16_t *row = set->rows + (size_t)p * set->stride;
            if (count_able(row, set->n, 0, abilities, RF_STOPS) != 0) {
                strong |= lacks_quorum(row, set->n, set->read_quorum, abilities, RF_ANSWERS_READS,
                                       missed);
                write |= lacks_quorum(row, set->n, set->write_quorum, abilities, RF_TAKES_WRITES,
                                      missed);
            }
        }
        sum.lost[RF_OUTAGE_STRONG] += strong ? width : 0;
        sum.lost[RF_OUTAGE_WRITE] += write ? width : 0;
    }
    return sum;
}
