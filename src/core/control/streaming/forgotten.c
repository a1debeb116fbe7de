#include "core/control/streaming/forgotten.h"

#include "base/assert.h"
#include "format/set.h"

static uint64_t item_of(const struct rf_forgotten *self, struct rf_slice key)
{
    return rf_item_hash(&self->groups, rf_key_token(&self->groups, self->seed, key), key);
}

/* ---- What partners have --------------------------------------------------------------------- */

void rf_forgotten_begin(struct rf_forgotten *self, const struct rf_key_groups *groups,
                        uint64_t seed, uint64_t up_to)
{
    self->groups = *groups;
    self->seed = seed;
    self->up_to = up_to;
    rf_buf_clear(&self->left);
    rf_buf_clear(&self->given);
    rf_buf_clear(&self->given_at);
}

void rf_forgotten_note_given(struct rf_forgotten *self, struct rf_slice own, struct rf_slice rows)
{
    struct rf_row row;
    while (rows.size != 0) {
        const uint8_t *from = rows.data;
        if (!rf_ok(rf_row_decode(&rows, &row))) {
            break;
        }
        uint64_t item = item_of(self, row.key);
        uint32_t end = rf_row_ids_through(own, item);
        if (!rf_row_ids_have(own, item)) {
            continue;
        }
        rf_row_id_encode(&self->given_at, (struct rf_row_id){item, self->given.size, 0});
        rf_buf_append(&self->given, from, (size_t)(rows.data - from));
        while (end-- > 0 && rf_row_id_at(own, end).item == item) {
            rf_row_id_encode(&self->unknown, rf_row_id_at(own, end));
        }
    }
}

/* Both lists are sorted; ids may be there twice. */
static void keep_common(struct rf_buf *left, struct rf_slice others)
{
    struct rf_slice own = rf_buf_slice(left);
    uint32_t        n = (uint32_t)(others.size / RF_ROW_ID_SIZE);
    uint32_t        o = 0;
    size_t          kept = 0;
    rf_assert(own.size % RF_ROW_ID_SIZE == 0 && others.size % RF_ROW_ID_SIZE == 0);
    for (uint32_t i = 0; i < own.size / RF_ROW_ID_SIZE; i++) {
        struct rf_row_id id = rf_row_id_at(own, i);
        while (o < n && rf_row_id_compare(rf_row_id_at(others, o), id) < 0) {
            o++;
        }
        if (o < n && rf_row_id_compare(rf_row_id_at(others, o), id) == 0) {
            memmove(left->data + kept, own.data + (size_t)i * RF_ROW_ID_SIZE, RF_ROW_ID_SIZE);
            kept += RF_ROW_ID_SIZE;
        }
    }
    left->size = kept;
}

bool rf_forgotten_end_partner(struct rf_forgotten *self, bool first)
{
    if (self->unknown.failed || self->given.failed || self->given_at.failed) {
        return false;
    }
    rf_row_ids_sort(&self->unknown);
    if (first) {
        rf_buf_clear(&self->left);
        rf_buf_append_slice(&self->left, rf_buf_slice(&self->unknown));
    } else {
        keep_common(&self->left, rf_buf_slice(&self->unknown));
    }
    return true;
}

/* The id of a row with siblings has the clock of the newest one. So all such rows stay, and drop_values() looks at each sibling. */
void rf_forgotten_keep_old(struct rf_forgotten *self, bool siblings)
{
    struct rf_slice left = rf_buf_slice(&self->left);
    size_t          kept = 0;
    rf_assert(left.size % RF_ROW_ID_SIZE == 0);
    for (uint32_t i = 0; i < left.size / RF_ROW_ID_SIZE && self->up_to != 0; i++) {
        if (siblings || rf_row_id_at(left, i).hlc <= self->up_to) {
            memmove(self->left.data + kept, left.data + (size_t)i * RF_ROW_ID_SIZE, RF_ROW_ID_SIZE);
            kept += RF_ROW_ID_SIZE;
        }
    }
    self->left.size = kept;
    rf_row_ids_sort(&self->given_at);
}

/* ---- What replaces own rows ----------------------------------------------------------------- */

/* Joins what partners have given of the key. False: no memory. */
static bool join_given(const struct rf_forgotten *self, uint64_t item, struct rf_slice key,
                       struct rf_row *ret_row)
{
    struct rf_slice places = rf_buf_slice(&self->given_at);
    struct rf_row   sum = {0};
    bool            ok = true;
    for (uint32_t i = rf_row_ids_through(places, item); ok && i-- > 0;) {
        struct rf_row_id at = rf_row_id_at(places, i);
        struct rf_slice  rest = rf_slice(self->given.data + at.hlc, self->given.size - at.hlc);
        struct rf_row    row, joined;
        if (at.item != item) {
            break;
        }
        ok = rf_ok(rf_row_decode(&rest, &row));
        if (ok && rf_slice_eq(row.key, key)) {
            ok = rf_ok(rf_row_join(&sum, &row, &joined));
            rf_blob_drop(ok ? sum.blob : NULL);
            sum = ok ? joined : sum;
        }
    }
    *ret_row = sum;
    return ok;
}

/* Of each key, makes a row that has seen the forgotten values, and has not got them. What no partner has of a write that is older
 * than tombstone_grace was replaced, and the write that replaced it is forgotten. False: no memory. */
static bool drop_values(const struct rf_forgotten *self, struct rf_slice rows, struct rf_buf *made)
{
    struct rf_row row, known, less;
    bool          ok = true;
    rf_assert(self->up_to != 0);
    while (ok && rows.size != 0 && rf_ok(rf_row_decode(&rows, &row))) {
        uint64_t item = item_of(self, row.key);
        if (!rf_row_ids_have(rf_buf_slice(&self->left), item)) {
            continue;
        }
        struct rf_result result = join_given(self, item, row.key, &known)
                                      ? rf_set_drop_unknown(&row, &known, self->up_to, &less)
                                      : rf_result(RF_NO_MEMORY);
        if (rf_ok(result)) {
            if (less.flags != row.flags || less.value.data != row.value.data) {
                rf_row_encode(made, &less);
            }
            rf_blob_drop(less.blob);
        }
        ok = result.rc != RF_NO_MEMORY;
        rf_blob_drop(known.blob);
    }
    return ok && !made->failed;
}

/* Is it one of the rows that no partner has? */
static bool is_left(const struct rf_forgotten *self, uint64_t item, const struct rf_row *row)
{
    struct rf_slice left = rf_buf_slice(&self->left);
    uint64_t        check = rf_row_check(item, row, RF_WINDOW_ALL);
    bool            found = false;
    for (uint32_t i = 0; i < left.size / RF_ROW_ID_SIZE && !found; i++) {
        struct rf_row_id id = rf_row_id_at(left, i);
        found = id.item == item && id.hlc == row->version.hlc && id.check == (uint32_t)check;
    }
    return found;
}

/* Makes tombstones of the same versions. False: no memory. */
static bool make_tombstones(const struct rf_forgotten *self, struct rf_slice rows,
                            struct rf_buf *made)
{
    struct rf_row row;
    while (rows.size != 0 && rf_ok(rf_row_decode(&rows, &row))) {
        uint64_t item = item_of(self, row.key);
        if (is_left(self, item, &row) && (row.flags & RF_ROW_TOMBSTONE) == 0) {
            row.flags = RF_ROW_TOMBSTONE;
            row.value = rf_slice(NULL, 0);
            row.expiry_ms = 0;
            rf_row_encode(made, &row);
        }
    }
    return !made->failed;
}

bool rf_forgotten_replace(const struct rf_forgotten *self, bool siblings, struct rf_slice rows,
                          struct rf_buf *ret_made)
{
    rf_assert(self->left.size != 0);
    return siblings ? drop_values(self, rows, ret_made) : make_tombstones(self, rows, ret_made);
}

/* The rows come partition by partition, so their ids do not ascend. */
void rf_forgotten_pass(struct rf_forgotten *self, struct rf_slice rows, bool more)
{
    struct rf_buf *ids = &self->left;
    struct rf_row  row;
    if (!more) {
        rf_buf_clear(ids);
        return;
    }
    while (rows.size != 0 && rf_ok(rf_row_decode(&rows, &row))) {
        uint64_t item = item_of(self, row.key);
        size_t   end = (size_t)rf_row_ids_through(rf_buf_slice(ids), item) * RF_ROW_ID_SIZE;
        size_t   start = end;
        while (start != 0 &&
               rf_row_id_at(rf_buf_slice(ids), (uint32_t)(start / RF_ROW_ID_SIZE) - 1).item ==
                   item) {
            start -= RF_ROW_ID_SIZE;
        }
        memmove(ids->data + start, ids->data + end, ids->size - end);
        ids->size -= end - start;
    }
}

void rf_forgotten_fini(struct rf_forgotten *self)
{
    rf_buf_fini(&self->unknown);
    rf_buf_fini(&self->left);
    rf_buf_fini(&self->given);
    rf_buf_fini(&self->given_at);
}
