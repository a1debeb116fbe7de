#include "cli/backup/index.h"

#include "base/assert.h"
#include "base/mem.h"
#include "format/codec.h"

_Static_assert(sizeof(struct rf_ref) == 44, "it is stored as it is");

void rf_unit_fini(struct rf_unit *unit)
{
    rf_buf_fini(&unit->changes.bytes);
    rf_buf_fini(&unit->pieces.bytes);
    *unit = (struct rf_unit){0};
}

bool rf_index_add(struct rf_index *index, struct rf_unit *unit)
{
    bool            whole = !unit->changes.bytes.failed && !unit->pieces.bytes.failed;
    struct rf_unit *units =
        whole ? rf_mem_realloc(index->units, (index->n + 1) * sizeof(*units)) : NULL;
    if (units == NULL) {
        rf_unit_fini(unit);
        return false;
    }
    units[index->n++] = *unit;
    index->units = units;
    *unit = (struct rf_unit){0};
    return true;
}

void rf_index_fini(struct rf_index *index)
{
    for (size_t i = 0; i < index->n; i++) {
        rf_unit_fini(&index->units[i]);
    }
    rf_mem_free(index->units);
    *index = (struct rf_index){0};
}

const struct rf_ref *rf_unit_object(const struct rf_unit *unit, size_t i)
{
    size_t n_changes = rf_refs_count(&unit->changes);
    return i < n_changes                                  ? rf_refs_at(&unit->changes, i)
           : i - n_changes < rf_refs_count(&unit->pieces) ? rf_refs_at(&unit->pieces, i - n_changes)
                                                          : NULL;
}

const struct rf_ref *rf_unit_missing(const struct rf_unit *unit, const struct rf_id_set *objects)
{
    const struct rf_ref *ref = NULL;
    for (size_t i = 0; (ref = rf_unit_object(unit, i)) != NULL; i++) {
        if (!rf_id_set_has(objects, rf_ref_id(ref))) {
            break;
        }
    }
    return ref;
}

/* ---- The format ----------------------------------------------------------------------------- */

static void put_refs(struct rf_buf *bytes, const struct rf_refs *refs)
{
    rf_put_u32(bytes, (uint32_t)rf_refs_count(refs));
    rf_buf_append_slice(bytes, rf_buf_slice(&refs->bytes));
}

static void get_refs(struct rf_reader *reader, struct rf_refs *ret_refs)
{
    size_t n = rf_get_u32(reader);
    rf_buf_append_slice(&ret_refs->bytes, rf_get_bytes(reader, n * sizeof(struct rf_ref)));
}

static void put_unit(struct rf_buf *bytes, const struct rf_unit *unit)
{
    rf_put_u64(bytes, unit->last);
    rf_put_u64(bytes, unit->tally.rows);
    rf_put_u64(bytes, unit->tally.bytes);
    rf_put_u64(bytes, unit->tally.sum[0]);
    rf_put_u64(bytes, unit->tally.sum[1]);
    rf_put_u64(bytes, unit->held);
    put_refs(bytes, &unit->changes);
    put_refs(bytes, &unit->pieces);
}

static void get_unit(struct rf_reader *reader, struct rf_unit *ret_unit)
{
    ret_unit->last = rf_get_u64(reader);
    ret_unit->tally.rows = rf_get_u64(reader);
    ret_unit->tally.bytes = rf_get_u64(reader);
    ret_unit->tally.sum[0] = rf_get_u64(reader);
    ret_unit->tally.sum[1] = rf_get_u64(reader);
    ret_unit->held = rf_get_u64(reader);
    get_refs(reader, &ret_unit->changes);
    get_refs(reader, &ret_unit->pieces);
}

static bool decode(struct rf_slice bytes, struct rf_index *ret_index)
{
    struct rf_reader reader = rf_reader(bytes);
    bool             good = true;
    do {
        struct rf_unit unit = {0};
        get_unit(&reader, &unit);
        bool ascends = ret_index->n == 0 || unit.last > ret_index->units[ret_index->n - 1].last;
        good = rf_index_add(ret_index, &unit) && ascends && !reader.bad;
    } while (good && reader.rest.size != 0);
    return good;
}

bool rf_index_load(struct rf_repository *repository, const struct rf_ref *ref,
                   struct rf_index *ret_index, struct rf_err *error)
{
    struct rf_buf bytes = {0};
    *ret_index = (struct rf_index){0};
    if (rf_ref_size(ref) == 0) {
        return rf_index_add(ret_index, &(struct rf_unit){.last = UINT64_MAX}) ||
               RF_FAIL_NO_MEMORY(error);
    }
    /* An index consists largely of hashes, which do not compress, so its stored size limits its decompressed size. */
    bool good = rf_object_get(repository, ref, 8 * (uint64_t)rf_ref_size(ref) + (1u << 20), &bytes,
                              error) &&
                (decode(rf_buf_slice(&bytes), ret_index) ||
                 rf_object_fault(repository, ref, "is not a valid index", error));
    rf_buf_fini(&bytes);
    return good;
}

bool rf_index_load_whole(struct rf_repository *repository, const struct rf_ref *ref,
                         const struct rf_id_set *objects, struct rf_index *ret_index,
                         struct rf_err *error)
{
    if (!rf_index_load(repository, ref, ret_index, error)) {
        return false;
    }
    for (size_t i = 0; objects != NULL && i < ret_index->n; i++) {
        const struct rf_ref *missing = rf_unit_missing(&ret_index->units[i], objects);
        if (missing != NULL) {
            return rf_object_fault(repository, missing, "is missing, or has a wrong size", error);
        }
    }
    rf_assert(ret_index->n != 0);
    return ret_index->units[ret_index->n - 1].last == UINT64_MAX ||
           rf_object_fault(repository, ref, "is the index of an unfinished backup", error);
}

bool rf_index_store(struct rf_repository *repository, const struct rf_index *first,
                    const struct rf_index *second, size_t from, struct rf_ref *ret_ref,
                    struct rf_err *error)
{
    struct rf_buf bytes = {0};
    if (first->n == 1 && first->units[0].last == UINT64_MAX && first->units[0].tally.rows == 0) {
        *ret_ref = (struct rf_ref){0};
        return true;
    }
    for (size_t i = 0; i < first->n; i++) {
        put_unit(&bytes, &first->units[i]);
    }
    for (size_t i = from; i < second->n; i++) {
        put_unit(&bytes, &second->units[i]);
    }
    bool good = bytes.failed ? RF_FAIL_NO_MEMORY(error)
                             : rf_object_put(repository, rf_buf_slice(&bytes), ret_ref, error);
    rf_buf_fini(&bytes);
    return good;
}
