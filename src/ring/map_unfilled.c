#include "ring/map_unfilled.h"

#include "base/assert.h"
#include "base/hash.h"

static size_t count(const struct rf_blob *list)
{
    return list == NULL ? 0 : list->size / 8;
}

static uint64_t node_at(const struct rf_blob *list, size_t i)
{
    return rf_load_le(list->data + i * 8, 8);
}

/* Returns the node's index in the sorted list, or the index at which it would be inserted. */
static size_t seek(const struct rf_blob *list, uint64_t node)
{
    size_t low = 0, high = count(list);
    while (low < high) {
        size_t middle = low + (high - low) / 2;
        if (node_at(list, middle) < node) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    return low;
}

bool rf_unfilled_has(const struct rf_blob *list, uint64_t node)
{
    size_t at = seek(list, node);
    return at < count(list) && node_at(list, at) == node;
}

size_t rf_map_n_unfilled(const struct rf_map *map)
{
    size_t n = 0;
    for (uint32_t t = 0; t < map->n_tables; t++) {
        n += count(map->tables[t].unfilled);
    }
    return n;
}

/* ---- The next map --------------------------------------------------------------------------- */

/* Adds the node to the table's unfilled list, or removes it if it is listed. Views share the list, so this builds a new one. Returns false if out of
 * memory. */
static bool toggle(struct rf_map_table *table, uint64_t node)
{
    struct rf_blob *old = table->unfilled;
    bool            adds = !rf_unfilled_has(old, node);
    size_t          at = seek(old, node), n = adds ? count(old) + 1 : count(old) - 1;
    struct rf_blob *list = n == 0 ? NULL : rf_blob_new(n * 8);
    if (n != 0 && list == NULL) {
        return false;
    }
    for (size_t i = 0; i < n; i++) {
        size_t from = i < at ? i : adds ? i - 1 : i + 1;
        rf_store_le(list->data + i * 8, adds && i == at ? node : node_at(old, from), 8);
    }
    rf_blob_drop(old);
    table->unfilled = list;
    return true;
}

bool rf_map_set_unfilled(struct rf_map *map, const char *name, uint64_t node, bool is_unfilled)
{
    const struct rf_map_table *table = rf_map_table(map, name);
    rf_assert(map->share == NULL);
    if (table == NULL || table->text == NULL ||
        rf_unfilled_has(table->unfilled, node) == is_unfilled ||
        (is_unfilled && rf_map_n_unfilled(map) >= RF_UNFILLED_MAX)) {
        return false;
    }
    return toggle(&map->tables[table - map->tables], node);
}

bool rf_map_prune_unfilled(struct rf_map *map)
{
    bool changed = false;
    rf_assert(map->share == NULL);
    for (uint32_t t = 0; t < map->n_tables; t++) {
        for (size_t i = count(map->tables[t].unfilled); i-- > 0;) {
            uint64_t                    node = node_at(map->tables[t].unfilled, i);
            const struct rf_map_member *member = rf_map_find(map, node);
            if (member == NULL || member->state == RF_MEMBER_LEFT) {
                changed = toggle(&map->tables[t], node) || changed;
            }
        }
    }
    return changed;
}

/* ---- Encoding ------------------------------------------------------------------------------- */

void rf_map_unfilled_encode(struct rf_buf *buf, const struct rf_map *map)
{
    for (uint32_t t = 0; t < map->n_tables; t++) {
        const struct rf_blob *list = map->tables[t].unfilled;
        rf_put_varint(buf, count(list));
        if (list != NULL) {
            rf_buf_append(buf, list->data, list->size);
        }
    }
}

struct rf_result rf_map_unfilled_decode(struct rf_reader *reader, struct rf_map *map)
{
    for (uint32_t t = 0; t < map->n_tables; t++) {
        struct rf_map_table *table = &map->tables[t];
        uint64_t             n = rf_get_varint(reader);
        if (reader->bad || n > reader->rest.size / 8 || (n != 0 && table->text == NULL)) {
            return rf_result(RF_CORRUPT);
        }
        table->unfilled = n == 0 ? NULL : rf_blob_copy(rf_get_bytes(reader, n * 8));
        if (n != 0 && table->unfilled == NULL) {
            return rf_result(RF_NO_MEMORY);
        }
        for (size_t i = 1; i < n; i++) {
            if (node_at(table->unfilled, i - 1) >= node_at(table->unfilled, i)) {
                return rf_result(RF_CORRUPT);
            }
        }
    }
    return rf_result(RF_OK);
}

uint64_t rf_map_unfilled_digest(const struct rf_map *map, uint64_t seed)
{
    for (uint32_t t = 0; t < map->n_tables; t++) {
        const struct rf_blob *list = map->tables[t].unfilled;
        seed = list == NULL ? seed : rf_hash64(rf_slice(list->data, list->size), seed + t);
    }
    return seed;
}
