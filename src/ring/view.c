#include "ring/view.h"

#include <stddef.h>

#include "base/assert.h"
#include "base/hash.h"
#include "base/mem.h"
#include "plugins/call/guard.h"
#include "plugins/call/index_set.h"
#include "ring/map_unfilled.h"
#include "ring/sides.h"

#define VIEW_MAGIC 0x56494557u

/* What the rows of a table point into. Views share it while the ring and the table's placement stay the same. */
struct rows {
    _Atomic uint32_t refs;
    uint64_t         configured; /* the table's `layout` as rf_view_build was given it */
    uint16_t         members[];
};

static struct rows *rows_of(uint16_t *members)
{
    return (struct rows *)(void *)((char *)members - offsetof(struct rows, members));
}

/* NULL without memory. */
static uint16_t *new_rows(size_t n_members)
{
    struct rows *rows = rf_mem_alloc(sizeof(*rows) + sizeof(uint16_t) * n_members);
    if (rows == NULL) {
        return NULL;
    }
    atomic_init(&rows->refs, 1);
    rows->configured = 0;
    return rows->members;
}

static uint16_t *take_rows(uint16_t *members)
{
    if (members != NULL) {
        atomic_fetch_add_explicit(&rows_of(members)->refs, 1, memory_order_relaxed);
    }
    return members;
}

static void drop_rows(uint16_t *members)
{
    if (members != NULL &&
        atomic_fetch_sub_explicit(&rows_of(members)->refs, 1, memory_order_acq_rel) == 1) {
        rf_mem_free(rows_of(members));
    }
}

static void unplace(struct rf_table *table)
{
    uint16_t **all[] = {&table->side[0].all.rows, &table->side[1].all.rows, &table->side[0].serving,
                        &table->side[1].serving, &table->near};
    for (size_t i = 0; i < sizeof(all) / sizeof(all[0]); i++) {
        drop_rows(*all[i]);
        *all[i] = NULL;
    }
}

struct rf_view *rf_view_take(struct rf_view *view)
{
    rf_assert(view->magic == VIEW_MAGIC);
    atomic_fetch_add_explicit(&view->refs, 1, memory_order_relaxed);
    return view;
}

void rf_view_drop(struct rf_view *view)
{
    if (view == NULL) {
        return;
    }
    rf_assert(view->magic == VIEW_MAGIC);
    if (atomic_fetch_sub_explicit(&view->refs, 1, memory_order_acq_rel) != 1) {
        return;
    }
    view->magic = 0;
    for (uint32_t t = 0; view->tables != NULL && t < view->n_tables; t++) {
        unplace(&view->tables[t]);
        rf_plugin_use_drop(view->tables[t].side[0].placement);
        rf_plugin_use_drop(view->tables[t].side[1].placement);
        rf_plugin_use_drop(view->tables[t].conflict);
        rf_index_set_drop(view->tables[t].indexes);
        rf_blob_drop(view->tables[t].unfilled);
    }
    rf_mem_free(view->tables);
    rf_mem_free(view->by_id);
    rf_ring_drop(view->ring);
    rf_mem_free(view);
}

/* ---- Regions and serving sets ---------------------------------------------------------------- */

static struct rf_regions regions_of(const struct rf_ring *ring, const struct rf_table *table,
                                    uint32_t group)
{
    return rf_regions_or(&table->side[group].regions, ring->first_region,
                         table->side[group].copies);
}

/* Some neighbouring members of each row. */
struct columns {
    uint8_t first, n;
    uint8_t copies; /* that the table wants there */
};

/* Those of the regions with the places from `first` to before `end`. */
static struct columns columns_of(const struct rf_regions *regions, const struct rf_placed *placed,
                                 uint32_t first, uint32_t end)
{
    struct columns columns = {0};
    for (uint32_t r = 0; r < end && r < regions->n; r++) {
        uint8_t *count = r < first ? &columns.first : &columns.n;
        *count = (uint8_t)(*count + placed->in_region[r]);
        columns.copies = (uint8_t)(columns.copies + (r < first ? 0 : regions->copies[r]));
    }
    return columns;
}

/* A region without owners is served by the first one that has some. */
static struct columns serving_columns(const struct rf_ring *ring, const struct rf_table *table,
                                      uint32_t group)
{
    struct rf_regions       regions = regions_of(ring, table, group);
    const struct rf_placed *placed = &table->side[group].all;
    if (!rf_regions_are_apart(&regions)) {
        return columns_of(&regions, placed, 0, regions.n);
    }
    uint32_t wanted = regions.scope == RF_QUORUM_HOME ? regions.home
                                                      : rf_regions_find(&regions, ring->own_region);
    struct columns columns = columns_of(&regions, placed, wanted, wanted + 1);
    for (uint32_t r = 0; r < regions.n && columns.n == 0; r++) {
        columns = columns_of(&regions, placed, r, r + 1);
    }
    return columns;
}

static struct columns near_columns(const struct rf_ring *ring, const struct rf_table *table)
{
    uint32_t       own = rf_regions_find(&table->side[0].regions, ring->own_region);
    struct columns columns = columns_of(&table->side[0].regions, &table->side[0].all, own, own + 1);
    return columns.n != 0 ? columns : serving_columns(ring, table, 0);
}

/* Sets all numbers of owners, and the quorums that follow from regions. False: no memory. */
static bool count_owners(struct rf_table *table, struct rf_sides *sides)
{
    const struct rf_ring *ring = sides->whole;
    bool                  moves = ring->moves || table->is_reshaped;
    for (uint32_t group = 0; group <= moves; group++) {
        struct rf_regions regions = regions_of(ring, table, group);
        struct rf_placed *placed = &table->side[group].all;
        for (uint32_t r = 0; r < regions.n; r++) {
            const struct rf_ring *side = rf_sides_get(sides, regions.ids[r], group);
            if (side == NULL) {
                return false;
            }
            placed->in_region[r] =
                regions.copies[r] < side->n_owners ? regions.copies[r] : (uint8_t)side->n_owners;
            placed->n = (uint8_t)(placed->n + placed->in_region[r]);
        }
    }
    for (uint32_t group = 0; group < 2; group++) {
        struct rf_side *side = &table->side[group];
        struct columns  serving = serving_columns(ring, table, group);
        side->n_serving = serving.n;
        if (side->regions.n != 0) {
            side->copies = serving.copies;
            side->write_quorum = side->read_quorum = (uint8_t)(serving.copies / 2 + 1);
        }
    }
    struct columns serving = serving_columns(ring, table, 0), near = near_columns(ring, table);
    table->n_near = near.n;
    table->is_served_far = near.first != serving.first || near.n != serving.n;
    table->has_far_owners = table->side[0].n_serving != table->side[0].all.n ||
                            table->side[1].n_serving != table->side[1].all.n;
    return true;
}

/* Rows with only these members. NULL: there are none, or no memory. */
static uint16_t *cut_rows(const struct rf_ring *ring, const struct rf_placed *placed,
                          struct columns columns)
{
    if (placed->rows == NULL || columns.n == placed->n) {
        return take_rows(placed->rows);
    }
    uint16_t *rows = new_rows((size_t)ring->n_tokens * columns.n);
    for (size_t p = 0; rows != NULL && p < ring->n_tokens; p++) {
        memcpy(rows + p * columns.n, placed->rows + p * placed->n + columns.first,
               sizeof(*rows) * columns.n);
    }
    return rows;
}

/* False: no memory. */
static bool cut_sets(const struct rf_ring *ring, struct rf_table *table)
{
    for (uint32_t group = 0; group < 2; group++) {
        struct rf_side *side = &table->side[group];
        side->serving = cut_rows(ring, &side->all, serving_columns(ring, table, group));
        if (side->all.rows != NULL && side->serving == NULL) {
            return false;
        }
    }
    table->near = table->is_served_far
                      ? cut_rows(ring, &table->side[0].all, near_columns(ring, table))
                      : take_rows(table->side[0].serving);
    return table->side[0].serving == NULL || table->near != NULL;
}

/* ---- Placement ------------------------------------------------------------------------------- */

/* The replicas that were agreed on last, where every range is as it was. Members do not vanish, but their places
 * among the names move. NULL: there are none. */
static uint16_t *keep_rows(const struct rf_view *view, const struct rf_view *before,
                           const uint16_t *last, uint32_t copies)
{
    size_t    n = (size_t)view->ring->n_tokens * copies;
    uint16_t *rows = last == NULL ? NULL : new_rows(n);
    for (size_t i = 0; rows != NULL && i < n; i++) {
        rows[i] = rf_ring_by_node(view->ring, before->ring->members[last[i]].node);
        if (rows[i] == RF_NO_MEMBER) {
            drop_rows(rows);
            return NULL;
        }
    }
    return rows;
}

static void keep_replicas(struct rf_view *view, struct rf_table *table,
                          const struct rf_view *before)
{
    const struct rf_ring  *ring = view->ring;
    const struct rf_table *last = before == NULL ? NULL : rf_view_table_by_id(before, table->id);
    if (last == NULL || before->epoch != view->epoch ||
        last->side[0].all.n != table->side[0].all.n ||
        last->side[1].all.n != table->side[1].all.n || before->ring->n_tokens != ring->n_tokens ||
        memcmp(before->ring->tokens, ring->tokens, sizeof(uint64_t) * ring->n_tokens) != 0) {
        return;
    }
    for (uint32_t group = 0; group < 2; group++) {
        table->side[group].all.rows =
            keep_rows(view, before, last->side[group].all.rows, table->side[group].all.n);
    }
}

/* Fills the columns of one region, for each position of the whole ring. */
static struct rf_result place_region(const struct rf_ring *ring, const struct rf_ring *side,
                                     struct rf_plugin_use *placement, struct columns columns,
                                     const struct rf_placed *placed)
{
    if (side == ring && columns.n == placed->n) {
        return rf_ring_place(ring, placement, columns.copies, placed->rows);
    }
    uint16_t *rows = RF_NEW_ARRAY(uint16_t, (size_t)side->n_tokens *columns.n);
    if (rows == NULL) {
        return rf_result(RF_NO_MEMORY);
    }
    struct rf_result result = rf_ring_place(side, placement, columns.copies, rows);
    for (size_t p = 0; rf_ok(result) && p < ring->n_tokens; p++) {
        /* The position has the tokens just below its own. */
        size_t from = side == ring ? p : rf_ring_find(side, ring->tokens[p] - 1);
        memcpy(placed->rows + p * placed->n + columns.first, rows + from * columns.n,
               sizeof(*rows) * columns.n);
    }
    rf_mem_free(rows);
    return result;
}

/* The owners on one side of a change. The plugin places each region by itself, so a change in one moves nothing in another. */
static struct rf_result place_side(struct rf_table *table, struct rf_sides *sides, uint32_t group)
{
    const struct rf_ring *ring = sides->whole;
    struct rf_regions     regions = regions_of(ring, table, group);
    struct rf_placed     *placed = &table->side[group].all;
    placed->rows = new_rows((size_t)ring->n_tokens * placed->n);
    if (placed->rows == NULL) {
        return rf_result(RF_NO_MEMORY);
    }
    for (uint32_t r = 0; r < regions.n; r++) {
        if (placed->in_region[r] != 0) {
            RF_TRY(place_region(ring, rf_sides_get(sides, regions.ids[r], group),
                                table->side[group].placement,
                                columns_of(&regions, placed, r, r + 1), placed));
        }
    }
    return rf_result(RF_OK);
}

/* A hash of the map's number, the table's configuration, and the owners of all tokens. */
static uint64_t layout_of(const struct rf_view *view, const struct rf_table *table)
{
    const struct rf_ring *ring = view->ring;
    uint64_t              facts[2] = {view->epoch, table->layout};
    uint64_t              digest = rf_hash64(rf_slice(facts, sizeof(facts)), 0);
    if (view->epoch == 0 && table->layout == 0) {
        return 0;
    }
    for (uint32_t p = 0; table->side[0].serving != NULL && p < ring->n_tokens; p++) {
        uint64_t row[1 + RF_REPLICAS_MAX] = {ring->tokens[p]};
        uint32_t n = 1;
        for (const struct rf_side *side = table->side; side != table->side + 2; side++) {
            for (uint32_t i = 0; side->all.rows != NULL && i < side->all.n; i++) {
                row[n++] = ring->members[side->all.rows[(size_t)p * side->all.n + i]].node;
            }
        }
        digest = rf_hash64(rf_slice(row, sizeof(*row) * n), digest);
    }
    return digest == 0 ? 1 : digest;
}

/* The table in the view before, if its plugins would be asked the same question again; else NULL. A plugin that is off is
 * asked, so that the table shows as misplaced. */
static const struct rf_table *placed_alike(const struct rf_view *view, const struct rf_table *table,
                                           const struct rf_view *before)
{
    if (before == NULL || before->epoch != view->epoch ||
        before->ring->digest != view->ring->digest) {
        return NULL;
    }
    const struct rf_table *last = rf_view_table_by_id(before, table->id);
    if (last == NULL || last->side[0].serving == NULL || last->misplaced || table->misplaced) {
        return NULL;
    }
    bool same = last->is_reshaped == table->is_reshaped &&
                rows_of(last->side[0].all.rows)->configured == table->layout;
    for (uint32_t group = 0; same && group < 2; group++) {
        const struct rf_side *was = &last->side[group], *side = &table->side[group];
        same = was->placement == side->placement && was->copies == side->copies &&
               memcmp(&was->regions, &side->regions, sizeof(side->regions)) == 0 &&
               !rf_guard_is_off(side->placement);
    }
    return same ? last : NULL;
}

static struct rf_result place_table(struct rf_view *view, struct rf_table *table,
                                    struct rf_sides *sides, const struct rf_view *before)
{
    bool moves = rf_table_moves(view, table);
    /* A node that still takes old rows must not work with one that serves clients already, and purges their deletes. */
    table->layout = table->restoring ? ~table->layout : table->layout;
    table->side[0].serving = table->side[1].serving = table->near = NULL;
    table->side[0].all = table->side[1].all = (struct rf_placed){0};
    if (!count_owners(table, sides)) {
        return rf_result(RF_NO_MEMORY);
    }
    if (table->side[0].n_serving == 0 || (moves && table->side[1].n_serving == 0) ||
        table->side[0].placement == NULL) {
        return rf_result(RF_OK);
    }
    const struct rf_table *last = placed_alike(view, table, before);
    if (last != NULL) {
        for (uint32_t group = 0; group < 2; group++) {
            table->side[group].all.rows = take_rows(last->side[group].all.rows);
            table->side[group].serving = take_rows(last->side[group].serving);
        }
        table->near = take_rows(last->near);
        table->layout = last->layout;
        return rf_result(RF_OK);
    }
    struct rf_result placed = rf_result(table->misplaced ? RF_PLUGIN_REFUSED : RF_OK);
    for (uint32_t group = 0; rf_ok(placed) && group <= moves; group++) {
        placed = place_side(table, sides, group);
    }
    if (!rf_ok(placed)) {
        unplace(table);
        if (placed.rc == RF_NO_MEMORY) {
            return placed;
        }
        table->misplaced = true;
        keep_replicas(view, table, before);
    }
    if (!cut_sets(view->ring, table)) {
        return rf_result(RF_NO_MEMORY);
    }
    if (table->side[0].serving != NULL) {
        rows_of(table->side[0].all.rows)->configured = table->layout;
    }
    table->layout = layout_of(view, table);
    return rf_result(RF_OK);
}

/* ---- The view -------------------------------------------------------------------------------- */

/* The place of an id among the first `n` of `by_id`, or the place where it belongs. */
static uint32_t seek_id(const struct rf_view *view, uint32_t n, uint64_t id)
{
    uint32_t low = 0;
    uint32_t high = n;
    while (low < high) {
        uint32_t middle = low + (high - low) / 2;
        if (view->tables[view->by_id[middle]].id < id) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    return low;
}

static void insert_id(struct rf_view *view, uint32_t table)
{
    uint32_t at = seek_id(view, table, view->tables[table].id);
    memmove(view->by_id + at + 1, view->by_id + at, sizeof(*view->by_id) * (table - at));
    view->by_id[at] = table;
}

static struct rf_result fill_tables(struct rf_view *view, const struct rf_table *tables,
                                    uint32_t n_tables, const struct rf_view *before)
{
    struct rf_sides  sides = {.whole = view->ring};
    struct rf_result result = rf_result(RF_OK);
    view->tables = RF_NEW_ARRAY(struct rf_table, n_tables + 1);
    view->by_id = RF_NEW_ARRAY(uint32_t, n_tables + 1);
    if (view->tables == NULL || view->by_id == NULL) {
        result = rf_result(RF_NO_MEMORY);
    }
    for (uint32_t t = 0; rf_ok(result) && t < n_tables; t++) {
        rf_assert(t == 0 || strcmp(tables[t - 1].name, tables[t].name) < 0);
        view->tables[t] = tables[t];
        view->tables[t].side[1] = tables[t].side[tables[t].is_reshaped];
        rf_plugin_use_take(view->tables[t].side[0].placement);
        rf_plugin_use_take(view->tables[t].side[1].placement);
        rf_plugin_use_take(tables[t].conflict);
        rf_index_set_take(tables[t].indexes);
        rf_blob_take(tables[t].unfilled);
        view->n_tables = t + 1;
        insert_id(view, t);
        result = place_table(view, &view->tables[t], &sides, before);
    }
    rf_sides_fini(&sides);
    return result;
}

struct rf_result rf_view_build(struct rf_ring *ring, uint64_t epoch, const struct rf_table *tables,
                               uint32_t n_tables, const struct rf_view *before,
                               struct rf_view **ret_view)
{
    struct rf_view *view = RF_NEW(struct rf_view);
    if (view == NULL) {
        return rf_result(RF_NO_MEMORY);
    }
    view->magic = VIEW_MAGIC;
    atomic_init(&view->refs, 1);
    view->ring = rf_ring_take(ring);
    view->epoch = epoch;
    struct rf_result filled = fill_tables(view, tables, n_tables, before);
    if (!rf_ok(filled)) {
        rf_view_drop(view);
        return filled;
    }
    *ret_view = view;
    return rf_result(RF_OK);
}

/* @param after NULL: nothing changes */
static void join_owners(const uint16_t *before, uint8_t n_before, const uint16_t *after,
                        uint8_t n_after, size_t position, struct rf_owners *ret_owners)
{
    rf_assert(before != NULL && n_before <= RF_COPIES_MAX && n_after <= RF_COPIES_MAX);
    ret_owners->n_before = n_before;
    ret_owners->n = n_before;
    memcpy(ret_owners->members, before + position * n_before, sizeof(*before) * n_before);
    memset(ret_owners->groups, RF_OWNER_BEFORE, n_before);
    for (uint32_t i = 0; after != NULL && i < n_after; i++) {
        uint16_t member = after[position * n_after + i];
        uint8_t  at = 0;
        while (at < ret_owners->n && ret_owners->members[at] != member) {
            at++;
        }
        if (at == ret_owners->n) {
            ret_owners->members[ret_owners->n] = member;
            ret_owners->groups[ret_owners->n++] = 0;
        }
        ret_owners->groups[at] |= RF_OWNER_AFTER;
    }
}

void rf_view_owners(const struct rf_table *table, uint32_t position, struct rf_owners *ret_owners)
{
    const struct rf_placed *before = &table->side[0].all, *after = &table->side[1].all;
    join_owners(before->rows, before->n, after->rows, after->n, position, ret_owners);
}

void rf_view_serving(const struct rf_table *table, uint32_t position, struct rf_owners *ret_owners)
{
    join_owners(table->side[0].serving, table->side[0].n_serving, table->side[1].serving,
                table->side[1].n_serving, position, ret_owners);
}

void rf_view_near(const struct rf_table *table, uint32_t position, struct rf_owners *ret_owners)
{
    join_owners(table->near, table->n_near, NULL, 0, position, ret_owners);
}

bool rf_table_is_unfilled(const struct rf_table *table, uint64_t node)
{
    return table->unfilled != NULL && rf_unfilled_has(table->unfilled, node);
}

bool rf_view_moves(const struct rf_view *view)
{
    bool moves = view->ring->moves;
    for (uint32_t t = 0; t < view->n_tables && !moves; t++) {
        moves = rf_table_moves(view, &view->tables[t]);
    }
    return moves;
}

const struct rf_table *rf_view_table(const struct rf_view *view, struct rf_slice name)
{
    uint32_t low = 0;
    uint32_t high = view->n_tables;
    while (low < high) {
        uint32_t middle = low + (high - low) / 2;
        int      c = rf_slice_cmp(rf_slice_str(view->tables[middle].name), name);
        if (c == 0) {
            return &view->tables[middle];
        }
        if (c < 0) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    return NULL;
}

const struct rf_table *rf_view_table_by_id(const struct rf_view *view, uint64_t id)
{
    uint32_t               at = seek_id(view, view->n_tables, id);
    const struct rf_table *table = at == view->n_tables ? NULL : &view->tables[view->by_id[at]];
    return table != NULL && table->id == id ? table : NULL;
}
