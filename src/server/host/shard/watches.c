#include "server/host/shard/watches.h"

#include "base/assert.h"
#include "base/hash.h"
#include "base/mem.h"
#include "core/request_id.h"

#define BUCKETS 16384u

struct rf_watch_entry {
    uint64_t               token;
    struct rf_watcher      watcher;
    uint64_t               until_us;
    struct rf_watch_entry *next;
};

/* The high bits: the low ones are the partition, which the thread shares with few others. */
static struct rf_watch_entry **bucket_of(const struct rf_watches *watches, uint64_t token)
{
    return &watches->buckets[(token >> 32) % BUCKETS];
}

static void remove_entry(struct rf_watches *watches, struct rf_watch_entry **at)
{
    struct rf_watch_entry *entry = *at;
    rf_assert(watches->n != 0);
    watches->n--;
    *at = entry->next;
    rf_mem_free(entry);
}

/* A machine has one entry for a key, however many clients wait there. */
static bool is_same(const struct rf_watch_entry *entry, uint64_t token, struct rf_watcher watcher)
{
    return entry->token == token && entry->watcher.link == watcher.link &&
           rf_id_unpack(entry->watcher.id).machine == rf_id_unpack(watcher.id).machine;
}

void rf_watches_add(struct rf_watches *watches, uint64_t token, struct rf_watcher watcher,
                    uint64_t now_us)
{
    if (watches->buckets == NULL) {
        watches->buckets = RF_NEW_ARRAY(struct rf_watch_entry *, BUCKETS);
    }
    if (watches->buckets == NULL) {
        return;
    }
    struct rf_watch_entry **at = bucket_of(watches, token);
    while (*at != NULL) {
        rf_assert((*at)->until_us != 0);
        if (is_same(*at, token, watcher)) {
            (*at)->until_us = now_us + RF_WATCH_US;
            return;
        }
        if ((*at)->until_us <= now_us) {
            remove_entry(watches, at);
        } else {
            at = &(*at)->next;
        }
    }
    struct rf_watch_entry *entry =
        watches->n < RF_WATCHES_MAX ? RF_NEW(struct rf_watch_entry) : NULL;
    if (entry != NULL) {
        *entry = (struct rf_watch_entry){
            .token = token, .watcher = watcher, .until_us = now_us + RF_WATCH_US};
        *at = entry;
        watches->n++;
        rf_assert(watches->n <= RF_WATCHES_MAX);
    }
}

bool rf_watches_take(struct rf_watches *watches, uint64_t token, uint64_t now_us,
                     struct rf_watcher *ret_watcher)
{
    if (watches->n == 0) {
        return false;
    }
    for (struct rf_watch_entry **at = bucket_of(watches, token); *at != NULL;) {
        bool found = (*at)->token == token && (*at)->until_us > now_us;
        if (found) {
            *ret_watcher = (*at)->watcher;
        }
        if (found || (*at)->until_us <= now_us) {
            remove_entry(watches, at);
        } else {
            at = &(*at)->next;
        }
        if (found) {
            return true;
        }
    }
    return false;
}

uint64_t rf_watch_prefix_token(uint64_t table, struct rf_slice prefix)
{
    return rf_hash64(prefix, table);
}

/* The place of the prefix; else one that is free; NULL: there is none. */
static struct rf_watch_prefix *find_place(struct rf_watches *watches, uint64_t token,
                                          uint64_t now_us)
{
    struct rf_watch_prefix *free = NULL;
    for (uint32_t i = 0; i < watches->n_prefixes; i++) {
        struct rf_watch_prefix *place = &watches->prefixes[i];
        if (place->token == token) {
            return place;
        }
        free = place->until_us <= now_us ? place : free;
    }
    return free != NULL                              ? free
           : watches->n_prefixes < RF_WATCH_PREFIXES ? &watches->prefixes[watches->n_prefixes++]
                                                     : NULL;
}

void rf_watches_add_prefix(struct rf_watches *watches, uint64_t table, struct rf_slice prefix,
                           struct rf_watcher watcher, uint64_t now_us)
{
    uint64_t token = rf_watch_prefix_token(table, prefix);
    rf_assert(prefix.size <= RF_KEY_MAX);
    struct rf_watch_prefix *place = find_place(watches, token, now_us);
    if (place == NULL) {
        return;
    }
    if (place->token != token || place->bytes == NULL) {
        uint8_t *bytes = rf_mem_realloc(place->bytes, prefix.size + 1);
        if (bytes == NULL) {
            return;
        }
        if (prefix.size != 0) {
            memcpy(bytes, prefix.data, prefix.size);
        }
        *place = (struct rf_watch_prefix){
            .table = table, .token = token, .bytes = bytes, .size = prefix.size};
    }
    place->until_us = now_us + RF_WATCH_US;
    rf_watches_add(watches, token, watcher, now_us);
}

uint64_t rf_watches_others(const struct rf_watches *watches, uint64_t table, struct rf_slice key,
                           uint64_t now_us)
{
    uint64_t others = 0;
    rf_assert(watches->n_prefixes <= RF_WATCH_PREFIXES);
    for (uint32_t i = 0; i < watches->n_prefixes; i++) {
        const struct rf_watch_prefix *place = &watches->prefixes[i];
        bool has = place->table == table && place->bytes != NULL &&
                   rf_slice_starts_with(key, rf_slice(place->bytes, place->size));
        bool free =
            place->until_us <= now_us; /* another prefix may take it before the row is stored */
        others |= (uint64_t)(!has && !free) << i;
    }
    return others;
}

bool rf_watches_next_prefix(const struct rf_watches *watches, uint64_t *others, uint64_t *ret_token)
{
    rf_assert(watches->n_prefixes <= RF_WATCH_PREFIXES);
    for (uint32_t i = 0; i < watches->n_prefixes; i++) {
        if ((*others >> i & 1) == 0) {
            *others |= UINT64_C(1) << i;
            *ret_token = watches->prefixes[i].token;
            return true;
        }
    }
    return false;
}

void rf_watches_fini(struct rf_watches *watches)
{
    for (uint32_t i = 0; watches->buckets != NULL && i < BUCKETS; i++) {
        while (watches->buckets[i] != NULL) {
            remove_entry(watches, &watches->buckets[i]);
        }
    }
    for (uint32_t i = 0; i < watches->n_prefixes; i++) {
        rf_mem_free(watches->prefixes[i].bytes);
    }
    rf_assert(watches->n == 0);
    rf_mem_free(watches->buckets);
    watches->buckets = NULL;
}
