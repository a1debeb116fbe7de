#include "ring/ranges.h"

#include "base/assert.h"
#include "format/codec.h"
#include "format/compare.h"

static void add_range(uint64_t first, uint64_t last, const uint64_t *partners, uint32_t n,
                      struct rf_buf *ret_buf)
{
    rf_assert(first <= last && n <= RF_REPLICAS_MAX - 1);
    rf_put_u64(ret_buf, first);
    rf_put_u64(ret_buf, last);
    rf_put_u64(ret_buf, n);
    for (uint32_t i = 0; i < n; i++) {
        rf_put_u64(ret_buf, partners[i]);
    }
}

enum ranges {
    OWNED,    /* the member is an owner before */
    ARRIVING, /* only after */
    KEPT,     /* before and after */
};

static bool belongs(uint8_t groups, enum ranges which)
{
    return which == ARRIVING ? groups == RF_OWNER_AFTER
           : which == KEPT   ? groups == (RF_OWNER_BEFORE | RF_OWNER_AFTER)
                             : (groups & RF_OWNER_BEFORE) != 0;
}

/* The partners of the member, ascending, and its groups (RF_OWNER_…; 0: it is no owner). What it copies comes from the
 * owners before. */
static uint8_t find_partners(const struct rf_ring *ring, const struct rf_owners *owners,
                             uint16_t self, enum ranges which, uint64_t *ret_partners,
                             uint32_t *ret_n)
{
    uint8_t groups = 0;
    for (uint32_t i = 0; i < owners->n; i++) {
        groups = owners->members[i] == self ? owners->groups[i] : groups;
    }
    uint32_t n = 0;
    uint32_t n_sources = which == OWNED ? owners->n : owners->n_before;
    for (uint32_t i = 0; groups != 0 && i < n_sources; i++) {
        bool     arriving = owners->groups[i] == RF_OWNER_AFTER;
        uint64_t node =
            ring->members[owners->members[i]].node | (arriving ? RF_PARTNER_ARRIVING : 0);
        uint32_t at = n;
        if (owners->members[i] == self) {
            continue;
        }
        for (; at != 0 && ret_partners[at - 1] > node; at--) {
            ret_partners[at] = ret_partners[at - 1];
        }
        ret_partners[at] = node;
        n++;
    }
    *ret_n = n;
    return groups;
}

/* The first place from `at` on where the member is in the list; `n`: there is none. */
static size_t find_member(const uint16_t *list, size_t at, size_t n, uint16_t member)
{
    while (at < n && list[at] != member) {
        at++;
    }
    return at;
}

/* The first position from `p` on, and below `n`, whose owners include the member; `n`: there is none. @param rows NULL: no owners */
static uint32_t next_in(const uint16_t *rows, size_t copies, uint32_t p, uint32_t n,
                        uint16_t member)
{
    return rows == NULL || copies == 0
               ? n
               : (uint32_t)(find_member(rows, p * copies, n * copies, member) / copies);
}

/* The first position from `p` on where the member may have a range of the kind `which`; `n`: there is none. */
static uint32_t next_owned(const struct rf_table *table, enum ranges which, uint32_t p, uint32_t n,
                           uint16_t member)
{
    const struct rf_placed *owners = &table->side[which == ARRIVING].all;
    return next_in(owners->rows, owners->n, p, n, member);
}

static void add_position(const struct rf_view *view, const struct rf_table *table, uint32_t p,
                         struct rf_span span, uint16_t self, enum ranges which,
                         struct rf_buf *ret_buf)
{
    struct rf_owners owners;
    uint64_t         partners[RF_REPLICAS_MAX];
    uint32_t         n = 0;
    rf_view_owners(table, p, &owners);
    uint8_t groups = find_partners(view->ring, &owners, self, which, partners, &n);
    if (belongs(groups, which)) {
        add_range(span.first, span.last, partners, n, ret_buf);
    }
}

static void add_ranges(const struct rf_view *view, const struct rf_table *table, uint64_t node,
                       enum ranges which, struct rf_buf *ret_buf)
{
    const struct rf_ring *ring = view->ring;
    uint16_t              self = rf_ring_by_node(ring, node);
    if (table->side[0].serving == NULL || self == RF_NO_MEMBER ||
        (which == ARRIVING && table->side[1].serving == NULL)) {
        return;
    }
    uint32_t n = ring->n_tokens;
    for (uint32_t p = next_owned(table, which, 0, n, self); p < n;
         p = next_owned(table, which, p + 1, n, self)) {
        uint64_t first = p == 0 ? 0 : ring->tokens[p - 1];
        if (ring->tokens[p] !=
            first) { /* of two vnodes with one token, the second one owns nothing */
            add_position(view, table, p, (struct rf_span){first, ring->tokens[p] - 1}, self, which,
                         ret_buf);
        }
    }
    /* Position 0 owns what lies below the first vnode, and what lies above the last one. */
    add_position(view, table, 0, (struct rf_span){ring->tokens[n - 1], UINT64_MAX}, self, which,
                 ret_buf);
}

void rf_ranges_of(const struct rf_view *view, const struct rf_table *table, uint64_t node,
                  struct rf_buf *ret_buf)
{
    add_ranges(view, table, node, OWNED, ret_buf);
}

void rf_ranges_arriving(const struct rf_view *view, const struct rf_table *table, uint64_t node,
                        struct rf_buf *ret_buf)
{
    add_ranges(view, table, node, ARRIVING, ret_buf);
}

void rf_ranges_kept(const struct rf_view *view, const struct rf_table *table, uint64_t node,
                    struct rf_buf *ret_buf)
{
    add_ranges(view, table, node, KEPT, ret_buf);
}

bool rf_ranges_next(struct rf_slice *ranges, struct rf_range *ret_range)
{
    struct rf_reader reader = rf_reader(*ranges);
    *ret_range = (struct rf_range){0};
    ret_range->first = rf_get_u64(&reader);
    ret_range->last = rf_get_u64(&reader);
    uint64_t n = rf_get_u64(&reader);
    if (reader.bad || n > RF_REPLICAS_MAX - 1) {
        return false;
    }
    ret_range->n_partners = (uint32_t)n;
    for (uint32_t i = 0; i < ret_range->n_partners; i++) {
        ret_range->partners[i] = rf_get_u64(&reader);
    }
    *ranges = reader.rest;
    return !reader.bad;
}
