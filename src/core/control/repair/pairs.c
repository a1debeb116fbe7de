#include "core/control/repair/pairs.h"

#include "base/hash.h"
#include "base/mem.h"
#include "core/control/machine.h"
#include "format/codec.h"
#include "store_api/marks.h"

#define GROUP 64u

struct rf_repair_table *rf_repair_find(const struct rf_repair *repair, uint64_t table)
{
    uint32_t low = 0;
    uint32_t high = repair->n_tables;
    while (low < high) {
        uint32_t middle = low + (high - low) / 2;
        if (repair->tables[middle].id < table) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    return low < repair->n_tables && repair->tables[low].id == table ? &repair->tables[low] : NULL;
}

const struct rf_repair_table *rf_repair_table(const struct rf_control *control, uint64_t table)
{
    const struct rf_repair_table *found = rf_repair_find(&control->repair, table);
    return found != NULL && found->given ? found : NULL;
}

uint64_t rf_repair_layout(const struct rf_control *control, uint64_t table)
{
    const struct rf_table *found =
        control->view == NULL ? NULL : rf_view_table_by_id(control->view, table);
    return found == NULL ? 0 : found->layout;
}

/* ---- Pairs -------------------------------------------------------------------------------- */

/* The place of a pair in the list, or the place where it belongs. */
static uint32_t seek_pair(const struct rf_repair *repair, uint64_t table, uint64_t partner)
{
    uint32_t low = 0;
    uint32_t high = repair->n_pairs;
    while (low < high) {
        uint32_t                       middle = low + (high - low) / 2;
        const struct rf_repair_status *status = &repair->pairs[middle].status;
        bool below = status->table != table ? status->table < table : status->partner < partner;
        low = below ? middle + 1 : low;
        high = below ? high : middle;
    }
    return low;
}

struct rf_repair_pair *rf_repair_pair(const struct rf_repair *repair, uint64_t table,
                                      uint64_t partner)
{
    uint32_t at = seek_pair(repair, table, partner);
    bool     found = at < repair->n_pairs && repair->pairs[at].status.table == table &&
                     repair->pairs[at].status.partner == partner;
    return found ? &repair->pairs[at] : NULL;
}

uint32_t rf_repair_partners(const struct rf_repair *repair, uint64_t table)
{
    return seek_pair(repair, table, UINT64_MAX) - seek_pair(repair, table, 0);
}

const struct rf_repair_pair *rf_repair_first_pair(const struct rf_repair *repair, uint64_t table)
{
    return repair->pairs == NULL ? NULL : repair->pairs + seek_pair(repair, table, 0);
}

static struct rf_repair_pair *add_pair(struct rf_control *control, uint64_t table, uint64_t partner,
                                       bool wanted)
{
    struct rf_repair *repair = &control->repair;
    uint32_t          at = seek_pair(repair, table, partner);
    rf_assert(at <= repair->n_pairs);
    if (repair->n_pairs == repair->cap_pairs) {
        uint32_t cap = repair->cap_pairs == 0 ? 16 : repair->cap_pairs * 2;
        void    *pairs = rf_mem_realloc(repair->pairs, sizeof(*repair->pairs) * cap);
        if (pairs == NULL) {
            return NULL;
        }
        repair->pairs = pairs;
        repair->cap_pairs = cap;
    }
    struct rf_repair_pair *pair = &repair->pairs[at];
    memmove(pair + 1, pair, sizeof(*pair) * (repair->n_pairs - at));
    *pair = (struct rf_repair_pair){
        .status = {.table = table, .partner = partner, .unproven_us = control->now.mono_us},
        .timeout_us = RF_COMPARE_TIMEOUT_US,
        .wanted = wanted,
        .group = GROUP};
    repair->n_pairs++;
    return pair;
}

/* One range and one of its partners. */
struct sharing {
    uint64_t           partner;
    struct rf_range_at range;
};

/* Lists each range with each partner that has its rows. Returns the length of the list. */
static uint32_t list_sharings(const struct rf_repair_table *table, struct sharing *ret_list)
{
    struct rf_slice    all = rf_repair_ranges(table);
    struct rf_range    range;
    struct rf_range_at at = {0};
    uint32_t           n = 0;
    for (struct rf_slice rest = all; rf_ranges_next(&rest, &range); at.number++) {
        for (uint32_t i = 0; i < range.n_partners || i == 0; i++) {
            uint64_t partner = range.n_partners == 0 ? 0 : range.partners[i];
            if ((partner & RF_PARTNER_ARRIVING) == 0) {
                ret_list[n++] = (struct sharing){partner, at};
            }
        }
        at.offset = (uint32_t)(all.size - rest.size);
    }
    return n;
}

/* Sorts by partner, and keeps the order of each partner's ranges: a radix sort, a byte at a time. @param room as large as the list */
static void sort_sharings(struct sharing *list, struct sharing *room, uint32_t n)
{
    for (uint32_t shift = 0; shift < 64; shift += 8) {
        struct sharing *from = shift % 16 == 0 ? list : room;
        struct sharing *to = shift % 16 == 0 ? room : list;
        uint32_t        next[257] = {0};
        for (uint32_t i = 0; i < n; i++) {
            next[(from[i].partner >> shift & 255) + 1]++;
        }
        for (uint32_t byte = 1; byte < 256; byte++) {
            next[byte] += next[byte - 1];
        }
        for (uint32_t i = 0; i < n; i++) {
            to[next[from[i].partner >> shift & 255]++] = from[i];
        }
    }
}

/* Most changes of owners only cut the ranges of a pair in other places. */
static void note_widths(struct rf_repair *repair, const struct rf_repair_table *table)
{
    uint32_t end = seek_pair(repair, table->id, UINT64_MAX);
    for (uint32_t p = seek_pair(repair, table->id, 0); p < end; p++) {
        struct rf_repair_pair *pair = &repair->pairs[p];
        struct rf_shared shared = {table, table->shared + pair->first_shared, pair->status.ranges};
        uint64_t         width = 0;
        for (uint32_t place = 0; place < shared.n; place++) {
            struct rf_span span = rf_shared_span(shared, place);
            width += span.last - span.first + 1;
        }
        pair->knows_marks = pair->knows_marks && width == pair->width;
        pair->width = width;
    }
}

/* Notes the ranges that are shared with each partner, and adds the pairs that are missing. They are added in their order: each one
 * that went between the others would move hundreds of them. */
static bool add_pairs(struct rf_control *control, struct rf_repair_table *table, bool wanted)
{
    size_t          most = table->ranges->size / 8 - 2 * (size_t)table->n_ranges + 1;
    struct sharing *list = rf_mem_alloc(2 * most * sizeof(*list));
    uint32_t        n = list == NULL ? 0 : list_sharings(table, list);
    rf_assert(n < most);
    if (table->shared == NULL && list != NULL) {
        table->shared = RF_NEW_ARRAY(struct rf_range_at, n + 1);
    }
    bool                   added = list != NULL && table->shared != NULL;
    struct rf_repair_pair *pair = NULL;
    if (added) {
        sort_sharings(list, list + most, n);
    }
    for (uint32_t i = 0; i < n && added; i++) {
        if (i == 0 || list[i].partner != list[i - 1].partner) {
            pair = rf_repair_pair(&control->repair, table->id, list[i].partner);
            pair = pair != NULL ? pair : add_pair(control, table->id, list[i].partner, wanted);
            added = pair != NULL;
        }
        if (added) {
            pair->first_shared = i - pair->status.ranges++;
            table->shared[i] = list[i].range;
        }
    }
    if (added) {
        note_widths(&control->repair, table);
    }
    rf_mem_free(list);
    return added;
}

struct rf_shared rf_repair_shared(const struct rf_control *control, uint64_t table,
                                  uint64_t partner)
{
    const struct rf_repair_pair *pair = rf_repair_pair(&control->repair, table, partner);
    struct rf_shared             shared = {.table = rf_repair_table(control, table)};
    rf_assert(shared.table != NULL);
    if (pair != NULL) {
        shared.list = shared.table->shared + pair->first_shared;
        shared.n = pair->status.ranges;
    }
    return shared;
}

struct rf_span rf_shared_span(struct rf_shared shared, uint32_t place)
{
    rf_assert(place < shared.n);
    const uint8_t *range = shared.table->ranges->data + shared.list[place].offset;
    return rf_span_at(rf_slice(range, RF_SPAN_SIZE), 0);
}

uint64_t rf_shared_digest(struct rf_shared shared)
{
    uint64_t digest = 0;
    for (uint32_t place = 0; place < shared.n; place++) {
        const uint8_t *range = shared.table->ranges->data + shared.list[place].offset;
        digest = rf_hash64(rf_slice(range, RF_SPAN_SIZE), digest);
    }
    return digest;
}

static void add_counters(struct rf_repair_status *sum, const struct rf_repair_status *status)
{
    sum->comparisons += status->comparisons;
    sum->differences += status->differences;
    sum->rows_sent += status->rows_sent;
    sum->rows_received += status->rows_received;
    sum->bytes_sent += status->bytes_sent;
    sum->bytes_received += status->bytes_received;
}

struct rf_repair_status rf_control_repair_sum(const struct rf_control *control)
{
    struct rf_repair_status sum = control->repair.unpaired;
    rf_assert(sum.ranges == 0 && sum.ranges_behind == 0);
    for (uint32_t p = 0; p < control->repair.n_pairs; p++) {
        add_counters(&sum, &control->repair.pairs[p].status);
        sum.ranges_behind += control->repair.pairs[p].status.ranges_behind;
    }
    return sum;
}

/* Pairs that are left stay as they are, with their counters. */
void rf_pairs_update(struct rf_control *control, bool was_away)
{
    struct rf_repair *repair = &control->repair;
    uint32_t          kept = 0;
    for (uint32_t p = 0; p < repair->n_pairs; p++) {
        const struct rf_repair_table *table = rf_repair_find(repair, repair->pairs[p].status.table);
        if (table == NULL || !table->paired) {
            repair->pairs[p].status.ranges = 0;
            repair->pairs[p].full_next = 0; /* places in the former list */
        }
    }
    repair->pairs_missing = false;
    for (uint32_t t = 0; t < repair->n_tables && !repair->pairs_missing; t++) {
        struct rf_repair_table *table = &repair->tables[t];
        table->paired = table->paired || add_pairs(control, table, was_away);
        repair->pairs_missing = !table->paired;
    }
    for (uint32_t p = 0; p < repair->n_pairs; p++) {
        struct rf_repair_status *status = &repair->pairs[p].status;
        status->ranges_behind =
            status->ranges_behind < status->ranges ? status->ranges_behind : status->ranges;
        if (status->ranges != 0) {
            repair->pairs[kept++] = repair->pairs[p];
        } else {
            add_counters(&repair->unpaired, status);
        }
    }
    rf_assert(kept <= repair->n_pairs);
    repair->n_pairs = kept;
    repair->pair = 0;
}

struct rf_repair_extent rf_repair_note_marks(struct rf_control *control, uint64_t table,
                                             uint64_t partner, struct rf_slice marks)
{
    struct rf_repair_pair  *pair = rf_repair_pair(&control->repair, table, partner);
    struct rf_shared        shared = rf_repair_shared(control, table, partner);
    uint32_t                n_behind = 0;
    struct rf_repair_extent extent = {UINT64_MAX, 0};
    for (uint32_t place = 0; place < shared.n && place < marks.size / 8; place++) {
        uint64_t  mark = rf_load_le(marks.data + (size_t)place * 8, 8);
        uint64_t *newest = &shared.table->newest[shared.list[place].number];
        rf_assert(shared.list[place].number < shared.table->n_ranges);
        extent.lowest = mark < extent.lowest ? mark : extent.lowest;
        extent.highest = mark > extent.highest ? mark : extent.highest;
        *newest = mark + 1 > *newest ? mark + 1 : *newest;
        n_behind += rf_hlc_ms(mark) + RF_BEHIND_MS < control->now.wall_ms;
    }
    if (pair != NULL && extent.lowest != UINT64_MAX) {
        if (pair->status.oldest_equal_ms != 0 && extent.lowest == 0) {
            pair->status.unproven_us = control->now.mono_us;
        }
        pair->status.oldest_equal_ms = rf_hlc_ms(extent.lowest);
        pair->status.ranges_behind = n_behind;
        pair->knows_marks = true;
        control->repair.fell_behind = control->repair.fell_behind || n_behind != 0;
    }
    return extent;
}

void rf_repair_note_contact(struct rf_control *control, bool is_equal)
{
    struct rf_repair *repair = &control->repair;
    if (repair->contact_us != 0 &&
        control->now.mono_us - repair->contact_us >= RF_BEHIND_MS * 1000ull) {
        repair->was_away = true;
    }
    if (is_equal || repair->contact_us == 0 || repair->n_pairs == 0) {
        repair->contact_us = control->now.mono_us;
    }
}

void rf_repair_note_equal(struct rf_control *control, struct rf_repair_pair *pair,
                          const struct rf_compare *compare)
{
    const struct rf_repair_table *table = rf_repair_table(control, compare->table);
    rf_assert(table != NULL && pair != NULL);
    rf_assert(compare->places.size % 4 == 0);
    rf_repair_note_contact(control, compare->places.size != 0);
    for (size_t at = 0; at < compare->places.size; at += 4) {
        uint64_t place = rf_load_le(compare->places.data + at, 4);
        rf_assert(place < pair->status.ranges);
        table->newest[table->shared[pair->first_shared + place].number] = compare->window.to + 1;
    }
    if (compare->places.size / 4 == pair->status.ranges) {
        pair->status.oldest_equal_ms = rf_hlc_ms(compare->window.to);
        pair->status.ranges_behind = 0;
    }
}

void rf_repair_note_answer(struct rf_control *control, const struct rf_compare *compare)
{
    struct rf_repair_pair *pair =
        rf_repair_pair(&control->repair, compare->table, compare->partner);
    if (pair != NULL && compare->sums.size == RF_SUM_SIZE) { /* the first question */
        pair->status.comparisons++;
        pair->status.differences += compare->places.size == 0;
    }
    if (pair != NULL) {
        rf_repair_note_equal(control, pair, compare);
    }
}

/* An operator waits for a pair that has brought rows from before the command. The table's other partners may lack these rows, so
 * those that were equal already are compared again. */
static void reopen_others(struct rf_repair *repair, const struct rf_repair_pair *source)
{
    uint32_t end = seek_pair(repair, source->status.table, UINT64_MAX);
    rf_assert(source->wanted_ms != 0);
    for (uint32_t p = seek_pair(repair, source->status.table, 0); p < end; p++) {
        struct rf_repair_pair *pair = &repair->pairs[p];
        if (pair != source && pair->status.oldest_equal_ms >= source->wanted_ms) {
            pair->status.oldest_equal_ms = source->wanted_ms - 1;
            pair->wanted = true;
            pair->wanted_ms = source->wanted_ms;
            pair->due_us = 0;
            repair->next_us = 0;
        }
    }
}

void rf_repair_count(struct rf_control *control, const struct rf_compare *compare,
                     struct rf_slice rows, bool sent)
{
    struct rf_repair      *repair = &control->repair;
    struct rf_repair_pair *pair = rf_repair_pair(repair, compare->table, compare->partner);
    struct rf_row          row;
    uint64_t               bytes = rows.size;
    uint64_t               n = 0;
    uint64_t               oldest = UINT64_MAX;
    while (rows.size != 0 && rf_ok(rf_row_decode(&rows, &row))) {
        oldest = row.version.hlc < oldest ? row.version.hlc : oldest;
        n++;
    }
    if (!sent && n != 0 && pair != NULL && rf_hlc_ms(oldest) < pair->wanted_ms) {
        reopen_others(repair, pair);
    }
    struct rf_repair_status *status = pair != NULL ? &pair->status : &repair->unpaired;
    *(sent ? &status->rows_sent : &status->rows_received) += n;
    *(sent ? &status->bytes_sent : &status->bytes_received) += bytes;
    repair->bytes += bytes;
    rf_repair_charge(control, bytes);
}

#define CREDIT_US 20000u

void rf_repair_charge(struct rf_control *control, uint64_t bytes)
{
    struct rf_repair *repair = &control->repair;
    uint64_t          bandwidth = control->config.repair_bandwidth;
    control->stats.paced_bytes += bytes;
    /* Bandwidth that was not used stays available for a moment. Else the time between a rest and the next rows would be lost. */
    uint64_t oldest_us = control->now.mono_us > CREDIT_US ? control->now.mono_us - CREDIT_US : 0;
    uint64_t from_us = repair->pace_us > oldest_us ? repair->pace_us : oldest_us;
    repair->pace_us = from_us + (bandwidth == 0 ? 0 : bytes * RF_SECOND_US / bandwidth);
}

void rf_pairs_check(const struct rf_control *control)
{
    const struct rf_repair *repair = &control->repair;
    rf_assert(repair->pair < repair->n_pairs || repair->pair == 0);
    for (uint32_t p = 0; p < repair->n_pairs; p++) {
        const struct rf_repair_pair *pair = &repair->pairs[p];
        rf_assert(pair->status.ranges_behind <= pair->status.ranges);
        rf_assert(pair->status.partner != control->config.self.node);
        rf_assert(seek_pair(repair, pair->status.table, pair->status.partner) == p);
        rf_assert(pair->group != 0 && pair->timeout_us >= RF_COMPARE_TIMEOUT_US);
        rf_assert(pair->failures <= RF_RETRIES_DOUBLED);
        rf_assert(!pair->full || pair->full_next < pair->status.ranges);
    }
}

bool rf_repair_awaits_fill(const struct rf_control *control, uint64_t table, uint64_t partner)
{
    const struct rf_table *found = rf_view_table_by_id(control->view, table);
    return found != NULL && (rf_table_is_unfilled(found, partner) ||
                             rf_table_is_unfilled(found, control->config.self.node));
}
