#include "storage/part/recent.h"

#include "base/assert.h"
#include "base/mem.h"
#include "format/set.h"

#define CAP_MIN 64u
/* Comparisons ask every few seconds for what came since the last one. */
#define KEEP_MS 20000u
#define REST_MS 60000u  /* by then all partners have asked, also in a large cluster */
#define CAP_SMALL 1024u /* not worth saving */

void rf_recent_fini(struct rf_recent *recent)
{
    rf_mem_free(recent->ring);
    *recent = (struct rf_recent){0};
}

uint32_t rf_recent_max(uint64_t bytes)
{
    uint32_t max = RF_RECENT_MAX;
    while (bytes != 0 && max > CAP_SMALL && max * sizeof(struct rf_recent_version) > bytes) {
        max /= 2;
    }
    return max;
}

static bool is_wanted(const struct rf_recent *recent, uint64_t hlc)
{
    return recent->behind != 0 && hlc > recent->behind;
}

void rf_recent_rest(struct rf_recent *recent, uint64_t wall_ms)
{
    if (recent->cap <= CAP_SMALL || is_wanted(recent, recent->highest) ||
        wall_ms < rf_hlc_ms(rf_recent_at(recent, recent->end - 1)->hlc) + REST_MS) {
        return;
    }
    while (recent->first != recent->end) {
        rf_recent_cut(recent, rf_recent_at(recent, recent->first++)->hlc);
    }
    rf_mem_free(recent->ring);
    recent->ring = NULL;
    recent->cap = 0;
}

/* Twice the room, if there is memory. */
static void grow(struct rf_recent *recent)
{
    uint32_t                  cap = recent->cap == 0 ? CAP_MIN : recent->cap * 2;
    struct rf_recent_version *ring = rf_mem_realloc(recent->ring, sizeof(*ring) * cap);
    rf_assert(cap <= RF_RECENT_MAX);
    if (ring == NULL) {
        return;
    }
    for (uint64_t n = recent->first; n != recent->end; n++) { /* stays, or goes to the new half */
        ring[n & (cap - 1)] = ring[n & (recent->cap - 1)];
    }
    recent->ring = ring;
    recent->cap = cap;
}

/* Makes room for one more version. False: there is no memory at all. */
static bool make_room(struct rf_recent *recent, uint64_t hlc)
{
    if (recent->end - recent->first != recent->cap) {
        return true;
    }
    bool young = recent->cap == 0 || is_wanted(recent, rf_recent_at(recent, recent->first)->hlc) ||
                 rf_hlc_ms(hlc) < rf_hlc_ms(rf_recent_at(recent, recent->first)->hlc) + KEEP_MS;
    if (young && recent->cap < recent->max) {
        grow(recent);
    }
    if (recent->cap != 0 && recent->end - recent->first == recent->cap) {
        rf_recent_cut(recent, rf_recent_at(recent, recent->first++)->hlc);
    }
    return recent->cap != 0;
}

/* Adds what the row has of this version. */
static void add_version(struct rf_recent *recent, uint64_t token, uint64_t item,
                        const struct rf_row *row, uint64_t hlc)
{
    rf_assert(recent->end - recent->first <= recent->cap);
    if (hlc <= recent->since) {
        return;
    }
    if (!make_room(recent, hlc)) {
        rf_recent_cut(recent, hlc);
        return;
    }
    uint64_t check = rf_row_check(item, row, (struct rf_window){hlc - 1, hlc});
    recent->ring[recent->end++ & (recent->cap - 1)] = (struct rf_recent_version){token, hlc, check};
    __builtin_prefetch(
        &recent->ring[(recent->end + 4) & (recent->cap - 1)]); /* for later versions */
}

static void add_set(struct rf_recent *recent, uint64_t token, uint64_t item,
                    const struct rf_row *row, const struct rf_row *before)
{
    struct rf_set set, known;
    uint32_t      k = 0;
    if (!rf_ok(rf_set_open(row, &set)) || !rf_ok(rf_set_open(before, &known))) {
        rf_recent_cut(recent, row->version.hlc);
        return;
    }
    for (uint32_t i = 0; i < set.n_seen; i++) { /* both are in the order of stores */
        struct rf_set_seen seen = rf_set_seen_at(&set, i);
        while (k < known.n_seen && rf_set_seen_at(&known, k).store < seen.store) {
            k++;
        }
        bool has_store = k < known.n_seen && rf_set_seen_at(&known, k).store == seen.store;
        if (!has_store || rf_set_seen_at(&known, k).seen < seen.seen) {
            add_version(recent, token, item, row, seen.seen);
        }
    }
}

void rf_recent_add(struct rf_recent *recent, uint64_t token, uint64_t item,
                   const struct rf_row *row, const struct rf_row *before, uint64_t seq)
{
    rf_assert(rf_row_exists(row));
    recent->seq = seq > recent->seq ? seq : recent->seq;
    recent->highest = row->version.hlc > recent->highest ? row->version.hlc : recent->highest;
    if ((row->flags & RF_ROW_SET) != 0) {
        add_set(recent, token, item, row, before);
    } else {
        add_version(recent, token, item, row, row->version.hlc);
    }
}
