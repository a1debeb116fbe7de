#include "cli/import/key_set.h"

#include "base/mem.h"

/* Returns the slot that holds the hash, or the free slot where it would be inserted. */
static uint64_t *place_of(const struct rf_key_set *set, uint64_t hash)
{
    size_t at = hash & (set->n_places - 1);
    while (set->places[at] != 0 && set->places[at] != hash) {
        at = (at + 1) & (set->n_places - 1);
    }
    return &set->places[at];
}

static bool grow(struct rf_key_set *set, bool has_values)
{
    struct rf_key_set larger = {.n = set->n,
                                .n_places = set->n_places == 0 ? 2048 : 2 * set->n_places};
    larger.places = RF_NEW_ARRAY(uint64_t, larger.n_places);
    larger.values = has_values ? RF_NEW_ARRAY(uint64_t, larger.n_places) : NULL;
    if (larger.places == NULL || (has_values && larger.values == NULL)) {
        rf_key_set_fini(&larger);
        return false;
    }
    for (size_t i = 0; i < set->n_places; i++) {
        uint64_t *place = place_of(&larger, set->places[i]);
        *place = set->places[i];
        if (has_values) {
            larger.values[place - larger.places] = set->values[i];
        }
    }
    rf_key_set_fini(set);
    *set = larger;
    return true;
}

bool rf_key_set_has(const struct rf_key_set *set, uint64_t hash)
{
    return set->n != 0 && *place_of(set, hash + (hash == 0)) != 0;
}

/* Returns the hash's slot, or NULL if memory runs out. */
static uint64_t *insert(struct rf_key_set *set, uint64_t hash, bool has_values)
{
    if (set->n >= set->n_places / 4 * 3 && !grow(set, has_values)) {
        return NULL;
    }
    hash += hash == 0;
    uint64_t *place = place_of(set, hash);
    set->n += *place == 0;
    *place = hash;
    return place;
}

bool rf_key_set_add(struct rf_key_set *set, uint64_t hash)
{
    return insert(set, hash, false) != NULL;
}

bool rf_key_set_put(struct rf_key_set *set, uint64_t hash, uint64_t value)
{
    const uint64_t *place = insert(set, hash, true);
    if (place != NULL) {
        set->values[place - set->places] = value;
    }
    return place != NULL;
}

uint64_t rf_key_set_get(const struct rf_key_set *set, uint64_t hash)
{
    return set->n == 0 ? 0 : set->values[place_of(set, hash + (hash == 0)) - set->places];
}

void rf_key_set_fini(struct rf_key_set *set)
{
    rf_mem_free(set->places);
    rf_mem_free(set->values);
    *set = (struct rf_key_set){0};
}
