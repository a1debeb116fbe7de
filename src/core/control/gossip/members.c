#include "core/control/gossip/members.h"

#include "base/assert.h"
#include "base/mem.h"
#include "core/control/gossip/member_codec.h"

/* ---- Look-ups ------------------------------------------------------------------------------- */

static uint32_t lower_bound(const struct rf_members *members, const char *name)
{
    uint32_t low = 0;
    uint32_t high = members->n;
    if (high != 0 && strcmp(rf_entry_member(&members->entries[high - 1])->name, name) < 0) {
        return high; /* a stored list, which is sorted */
    }
    while (low < high) {
        uint32_t middle = low + (high - low) / 2;
        if (strcmp(rf_entry_member(&members->entries[middle])->name, name) < 0) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    return low;
}

struct rf_node_entry *rf_members_by_name(const struct rf_members *members, const char *name)
{
    uint32_t at = lower_bound(members, name);
    bool found = at < members->n && strcmp(rf_entry_member(&members->entries[at])->name, name) == 0;
    return found ? &members->entries[at] : NULL;
}

/* ---- Indexes ------------------------------------------------------------------------------ */

static void put_index(uint16_t *table, uint32_t cap, uint64_t hash, uint32_t entry)
{
    uint32_t at = (uint32_t)hash & (cap - 1);
    while (table[at] != 0) {
        at = (at + 1) & (cap - 1);
    }
    table[at] = (uint16_t)(entry + 1);
}

/* Makes both hash tables anew, at most half full. False without memory. */
static bool build_index(struct rf_members *members)
{
    uint32_t cap = 16;
    while (cap < members->n * 2) {
        cap *= 2;
    }
    if (cap > members->index_room) {
        rf_mem_free(members->by_node);
        rf_mem_free(members->by_hash);
        members->index_room = 0;
        members->by_node = RF_NEW_ARRAY(uint16_t, cap);
        members->by_hash = RF_NEW_ARRAY(uint16_t, cap);
        if (members->by_node == NULL || members->by_hash == NULL) {
            return false;
        }
        members->index_room = cap;
    }
    memset(members->by_node, 0, sizeof(uint16_t) * cap);
    memset(members->by_hash, 0, sizeof(uint16_t) * cap);
    for (uint32_t i = 0; i < members->n; i++) {
        const struct rf_shared_member *shared = members->entries[i].shared;
        put_index(members->by_node, cap, rf_node_hash(shared->member.node), i);
        put_index(members->by_hash, cap, shared->name_hash, i);
    }
    members->index_cap = cap;
    return true;
}

struct rf_node_entry *rf_members_find(const struct rf_members *members, uint64_t node)
{
    if (members->index_cap == 0) {
        for (uint32_t i = 0; i < members->n; i++) {
            if (members->entries[i].node == node) {
                return &members->entries[i];
            }
        }
        return NULL;
    }
    uint32_t mask = members->index_cap - 1;
    for (uint32_t at = (uint32_t)rf_node_hash(node) & mask; members->by_node[at] != 0;
         at = (at + 1) & mask) {
        struct rf_node_entry *entry = &members->entries[members->by_node[at] - 1];
        if (entry->node == node) {
            return entry;
        }
    }
    return NULL;
}

struct rf_node_entry *rf_members_by_node(struct rf_members *members, uint64_t node)
{
    return members->index_cap == 0 && !build_index(members) ? NULL : rf_members_find(members, node);
}

struct rf_node_entry *rf_members_at_slot(struct rf_members *members, uint64_t slot)
{
    if (members->index_cap == 0 && !build_index(members)) {
        return NULL;
    }
    uint16_t found = members->by_node[slot & (members->index_cap - 1)];
    return found == 0 ? NULL : &members->entries[found - 1];
}

struct rf_node_entry *rf_members_by_name_hash(struct rf_members *members, uint64_t hash)
{
    if (members->index_cap == 0 && !build_index(members)) {
        return NULL;
    }
    uint32_t mask = members->index_cap - 1;
    for (uint32_t at = (uint32_t)hash & mask; members->by_hash[at] != 0; at = (at + 1) & mask) {
        struct rf_node_entry *entry = &members->entries[members->by_hash[at] - 1];
        if (entry->shared->name_hash == hash) {
            return entry;
        }
    }
    return NULL;
}

/* ---- Entries ------------------------------------------------------------------------------ */

static bool grow(void **array, size_t size)
{
    void *grown = rf_mem_realloc(*array, size);
    *array = grown != NULL ? grown : *array;
    return grown != NULL;
}

/* Moves the entries from `from` on to `to`. */
static void move_entries(struct rf_members *members, uint32_t to, uint32_t from)
{
    struct rf_pulses *pulses = &members->pulses;
    size_t            n = members->n - from;
    rf_assert(from <= members->n && to + n <= members->cap);
    memmove(&members->entries[to], &members->entries[from], sizeof(*members->entries) * n);
    memmove(&pulses->list[to], &pulses->list[from], sizeof(*pulses->list) * n);
    memmove(&pulses->changed[to], &pulses->changed[from], sizeof(*pulses->changed) * n);
    memmove(&pulses->watched[to], &pulses->watched[from], sizeof(*pulses->watched) * n);
    memmove(&pulses->news[to], &pulses->news[from], sizeof(*pulses->news) * n);
}

bool rf_members_reserve(struct rf_members *members, uint32_t cap)
{
    if (cap <= members->cap) {
        return true;
    }
    struct rf_pulses *pulses = &members->pulses;
    if (!grow((void **)&members->entries, sizeof(*members->entries) * cap) ||
        !grow((void **)&pulses->list, sizeof(*pulses->list) * cap) ||
        !grow((void **)&pulses->changed, sizeof(*pulses->changed) * cap) ||
        !grow((void **)&pulses->watched, sizeof(*pulses->watched) * cap) ||
        !grow((void **)&pulses->news, sizeof(*pulses->news) * cap)) {
        return false;
    }
    members->cap = cap;
    return true;
}

/* Room for one more entry. */
static bool grow_entries(struct rf_members *members)
{
    return members->n < RF_MEMBERS_MAX &&
           (members->n < members->cap ||
            rf_members_reserve(members, members->n + members->n / 2 + 8));
}

/* A new entry at its place by name; takes over the reference. NULL at the limit or without memory. */
static struct rf_node_entry *insert(struct rf_members *members, struct rf_shared_member *shared)
{
    rf_assert(members->n <= members->cap);
    rf_assert(members->pool != NULL);
    if (shared == NULL || !grow_entries(members)) {
        rf_member_pool_drop(members->pool, shared);
        return NULL;
    }
    uint32_t at = lower_bound(members, shared->member.name);
    if (at != members->n) {
        move_entries(members, at + 1, at);
    }
    members->n++;
    members->index_cap = 0;
    if (members->self != RF_NO_MEMBER && members->self >= at) {
        members->self++;
    }
    members->entries[at] =
        (struct rf_node_entry){.shared = shared, .node = shared->member.node, .alive = true};
    members->pulses.list[at] = 0;
    members->pulses.changed[at] = 0;
    members->pulses.watched[at] = 0;
    members->pulses.news[at] = 0;
    members->set_hash += shared->hash;
    return &members->entries[at];
}

/* Another version of a known member, of the same name and node; takes over the reference. */
static void replace(struct rf_members *members, struct rf_node_entry *entry,
                    struct rf_shared_member *shared)
{
    rf_assert(entry->shared->name_hash == shared->name_hash);
    rf_assert(entry->shared->member.node == shared->member.node);
    members->set_hash += shared->hash - entry->shared->hash;
    rf_member_pool_drop(members->pool, entry->shared);
    entry->shared = shared;
}

static void forget_recent(struct rf_members *members, uint64_t node)
{
    uint32_t keep = 0;
    for (uint32_t i = 0; i < members->n_recent; i++) {
        if (members->recent[i] != node) {
            members->recent[keep++] = members->recent[i];
        }
    }
    members->n_recent = keep;
}

static void remember_recent(struct rf_members *members, uint64_t node)
{
    rf_assert(node != 0);
    rf_assert(members->n_recent <= RF_RECENT_MAX);
    forget_recent(members, node);
    if (members->n_recent == RF_RECENT_MAX) {
        memmove(members->recent, members->recent + 1, sizeof(uint64_t) * --members->n_recent);
    }
    members->recent[members->n_recent++] = node;
    members->recent_us = members->now_us;
}

/* ---- What the shards do not know yet -------------------------------------------------------- */

static void add_news(struct rf_members *members, struct rf_node_entry *entry, unsigned what)
{
    uint8_t *news = &members->pulses.news[entry - members->entries];
    members->n_news += *news == 0 && what != 0;
    *news = (uint8_t)(*news | what);
}

static uint8_t watched_of(const struct rf_node_entry *entry)
{
    return !entry->alive ? RF_WATCHED_NEVER : entry->probe != RF_PROBE_NONE ? RF_WATCHED_ASKED : 0;
}

void rf_members_set_probe(struct rf_members *members, struct rf_node_entry *entry,
                          enum rf_probe_state probe)
{
    rf_assert(entry >= members->entries);
    entry->probe = (uint8_t)probe;
    members->pulses.watched[entry - members->entries] = watched_of(entry);
}

void rf_members_set_alive(struct rf_members *members, struct rf_node_entry *entry, bool alive)
{
    rf_assert(entry >= members->entries);
    rf_assert(entry < members->entries + members->n);
    entry->alive = alive;
    entry->is_unreachable = alive && entry->is_unreachable;
    entry->doubted = alive ? entry->doubted : 0;
    rf_members_set_probe(members, entry, RF_PROBE_NONE);
    add_news(members, entry, RF_NEWS_ALIVE);
}

void rf_members_set_unreachable(struct rf_members *members, struct rf_node_entry *entry,
                                bool is_unreachable)
{
    if (entry->is_unreachable != is_unreachable) {
        entry->is_unreachable = is_unreachable;
        add_news(members, entry, RF_NEWS_ALIVE);
    }
}

void rf_members_set_storage(struct rf_members *members, struct rf_node_entry *entry,
                            uint8_t storage)
{
    rf_assert(storage <= RF_STORAGE_BEHIND);
    rf_assert(entry < members->entries + members->n);
    uint32_t *pulse = rf_members_pulse(members, entry);
    if (storage != (*pulse & 3)) {
        *pulse = (*pulse & ~3u) | storage;
        add_news(members, entry, RF_NEWS_STORAGE);
    }
}

void rf_members_beat(struct rf_members *members, struct rf_node_entry *entry, uint64_t pulse)
{
    rf_assert(members->self == RF_NO_MEMBER || entry != &members->entries[members->self]);
    if (pulse >> 2 <= *rf_members_pulse(members, entry) >> 2 || pulse > RF_PULSE_MAX) {
        return;
    }
    rf_members_set_storage(members, entry, (uint8_t)(pulse & 3));
    *rf_members_pulse(members, entry) = (uint32_t)pulse;
    members->pulses.changed[entry - members->entries] = rf_pulse_time(members->now_us);
    /* Also when it was not dead yet: shards may ask it again. */
    if (members->pulses.watched[entry - members->entries] != 0) {
        rf_members_set_alive(members, entry, true);
    }
}

/* ---- What the map decides ------------------------------------------------------------------- */

static bool is_placed(const struct rf_member *member, const struct rf_map_member *place)
{
    return place == NULL
               ? member->state == RF_MEMBER_JOINING && member->tokens_of[0] == 0
               : member->state == place->state && strcmp(member->tokens_of, place->tokens_of) == 0;
}

/* The member with the state and the tokens of `place`, its entry in the map; NULL: it is not there. NULL without
 * memory. */
static struct rf_shared_member *take_placed(struct rf_members          *members,
                                            const struct rf_member     *member,
                                            const struct rf_map_member *place)
{
    struct rf_member placed = *member;
    placed.state = place == NULL ? RF_MEMBER_JOINING : place->state;
    memset(placed.tokens_of, 0, sizeof(placed.tokens_of));
    if (place != NULL) {
        memcpy(placed.tokens_of, place->tokens_of, strlen(place->tokens_of));
    }
    return rf_member_pool_take(members->pool, &placed);
}

static void remove_entry(struct rf_members *members, struct rf_node_entry *entry)
{
    uint32_t at = (uint32_t)(entry - members->entries);
    rf_assert(at < members->n);
    rf_assert(at != members->self);
    forget_recent(members, rf_entry_member(entry)->node);
    members->n_news -= members->pulses.news[at] != 0;
    members->set_hash -= entry->shared->hash;
    rf_member_pool_drop(members->pool, entry->shared);
    move_entries(members, at, at + 1);
    members->n--;
    members->index_cap = 0;
    if (members->self != RF_NO_MEMBER && members->self > at) {
        members->self--;
    }
}

static bool is_self(const struct rf_members *members, const struct rf_node_entry *entry)
{
    return (uint32_t)(entry - members->entries) == members->self;
}

static bool has_name(const struct rf_node_entry *entry, const char *name)
{
    return entry != NULL && strcmp(rf_entry_member(entry)->name, name) == 0;
}

/* Can the node never return, or does its name belong to another member of the map? */
static bool must_go(const struct rf_map *map, const struct rf_member *member,
                    const struct rf_map_member *place)
{
    if (rf_map_is_gone(map, member->node)) {
        return true;
    }
    return (place == NULL || strcmp(place->name, member->name) != 0) &&
           rf_map_by_name(map, member->name) != NULL;
}

bool rf_members_use_map(struct rf_members *members, const struct rf_map *map)
{
    rf_assert(map->epoch != 0);
    rf_assert(members->self == RF_NO_MEMBER || members->self < members->n);
    uint64_t digest = rf_map_digest(map);
    members->map = map;
    members->changed = true;
    members->unsaved = true;
    for (uint32_t i = members->n; i-- > 0;) {
        struct rf_node_entry *entry = &members->entries[i];
        if (entry->shared->fits == digest) {
            continue; /* another machine of the pool has looked at it */
        }
        const struct rf_map_member *place = rf_map_find(map, entry->node);
        bool                        goes = must_go(map, rf_entry_member(entry), place);
        if (goes && !is_self(members, entry)) {
            remove_entry(members, entry);
            continue;
        }
        if (!is_placed(rf_entry_member(entry), place)) {
            struct rf_shared_member *placed = take_placed(members, rf_entry_member(entry), place);
            if (placed == NULL) {
                return false;
            }
            rf_member_pool_drop(members->pool, entry->shared);
            entry->shared = placed;
        }
        entry->shared->fits = goes ? 0 : digest;
    }
    return true;
}

bool rf_members_is_reachable(struct rf_members *members, uint64_t node)
{
    const struct rf_node_entry *entry = rf_members_by_node(members, node);
    return node == 0 || (entry != NULL && rf_entry_is_reachable(entry));
}

bool rf_members_can_answer(struct rf_members *members, uint64_t node)
{
    const struct rf_node_entry *entry = node == 0 ? NULL : rf_members_by_node(members, node);
    return node == 0 || (entry != NULL && entry->alive);
}

void rf_members_beat_self(struct rf_members *members)
{
    members->pulses.list[members->self] += 4; /* the low two bits hold the storage state */
}

/* ---- Changes -------------------------------------------------------------------------------- */

/* Do views with these entries of one member differ? Not when it has only begun another run: then a rack that returns
 * would have every node of a large cluster build its ring again for each node of the rack. */
static bool views_differ(const struct rf_member *a, const struct rf_member *b)
{
    rf_assert(a->node == b->node && strcmp(a->name, b->name) == 0);
    return a->state != b->state || a->vnodes != b->vnodes || strcmp(a->rack, b->rack) != 0 ||
           strcmp(a->tokens_of, b->tokens_of) != 0 || strcmp(a->peer_addr, b->peer_addr) != 0 ||
           strcmp(a->client_addr, b->client_addr) != 0;
}

/* Puts the member at its place, in the place of its former entry if there is one. */
static struct rf_node_entry *put(struct rf_members *members, struct rf_node_entry *entry,
                                 const struct rf_member *member)
{
    struct rf_shared_member *shared =
        take_placed(members, member, rf_map_find(members->map, member->node));
    bool changed = true;
    if (shared != NULL && entry != NULL) {
        changed = views_differ(rf_entry_member(entry), &shared->member);
        replace(members, entry, shared);
    } else {
        entry = insert(members, shared);
    }
    if (entry != NULL) {
        remember_recent(members, member->node);
        members->changed = members->changed || changed;
        members->unsaved = true;
    }
    return entry;
}

/* Can a node that is not in the table get its name there? The map decides about the names of its members. Else a live
 * node keeps its name, and of dead ones all members keep the same: the one that wins in gossip. */
static bool may_have_name(const struct rf_members *members, const struct rf_member *member,
                          const struct rf_node_entry *owner)
{
    const struct rf_map_member *place = rf_map_by_name(members->map, member->name);
    bool known = owner != NULL && rf_entry_member(owner)->node == member->node; /* no memory */
    if (known || rf_map_is_gone(members->map, member->node) ||
        (place != NULL && place->node != member->node)) {
        return false;
    }
    return owner == NULL ||
           (!is_self(members, owner) &&
            (place != NULL || (!owner->alive && rf_member_compare(member, owner->shared) > 0)));
}

bool rf_members_merge(struct rf_members *members, const struct rf_member *member, uint64_t pulse)
{
    rf_assert(member->name[0] != 0);
    rf_assert((member->node & 0xff) == 0);
    struct rf_node_entry *entry = rf_members_by_node(members, member->node);
    struct rf_node_entry *owner =
        has_name(entry, member->name) ? entry : rf_members_by_name(members, member->name);
    if (entry != NULL ? entry != owner : !may_have_name(members, member, owner)) {
        return false; /* the name or the id belongs to another member */
    }
    if (entry == NULL && owner != NULL) {
        remove_entry(members, owner);
    }
    bool same_run = entry != NULL && rf_entry_member(entry)->generation == member->generation;
    if (entry != NULL && rf_member_compare(member, entry->shared) <= 0) {
        if (same_run) {
            rf_members_beat(members, entry, pulse);
        }
        return true;
    }
    bool moved = entry != NULL && strcmp(rf_entry_member(entry)->peer_addr, member->peer_addr) != 0;
    entry = put(members, entry, member);
    if (entry == NULL) {
        return false;
    }
    add_news(members, entry, moved ? RF_NEWS_MOVED : 0);
    if (!same_run) {
        *rf_members_pulse(members, entry) &= 3;
        /* Heartbeat 0 of a new run counts as 1, which shows that the node is alive. Higher ones stay: if each member that passes the
         * entry on added one, the true heartbeat would need seconds to catch up, and all would suspect the node meanwhile. */
        rf_members_beat(members, entry, pulse >> 2 == 0 ? pulse + (1u << 2) : pulse);
    }
    return true;
}

/* Other nodes know no newer heartbeat of this node than it has itself: to be looked into (twin.c). */
static void set_self(struct rf_members *members, const struct rf_node_entry *entry)
{
    members->self = (uint32_t)(entry - members->entries);
    members->pulses.watched[members->self] = RF_WATCHED_NEVER;
}

bool rf_members_put_own(struct rf_members *members, const struct rf_member *member)
{
    rf_assert(member->name[0] != 0);
    rf_assert(member->generation < RF_GENERATION_MAX);
    struct rf_node_entry *entry = put(members, rf_members_by_name(members, member->name), member);
    if (entry != NULL) {
        set_self(members, entry);
    }
    return entry != NULL;
}

bool rf_members_load(struct rf_members *members, const struct rf_member *member, bool own)
{
    rf_assert(members->self == RF_NO_MEMBER || !own);
    struct rf_node_entry *entry =
        insert(members, take_placed(members, member, rf_map_find(members->map, member->node)));
    if (entry != NULL && own) {
        set_self(members, entry);
    }
    return entry != NULL;
}

bool rf_members_load_known(struct rf_members *members, struct rf_reader *reader, uint64_t self)
{
    rf_assert(members->map->epoch == 0 || members->map->share != NULL); /* it keeps its digest */
    struct rf_shared_member *shared =
        rf_member_pool_find(members->pool, reader->rest, rf_map_digest(members->map));
    if (shared == NULL || shared->member.node == self ||
        lower_bound(members, shared->member.name) != members->n) {
        rf_member_pool_drop(members->pool, shared);
        return false;
    }
    size_t size = shared->bytes.size;
    if (insert(members, shared) == NULL) {
        return false;
    }
    (void)rf_get_bytes(reader, size);
    return true;
}

/* ---- Life ----------------------------------------------------------------------------------- */

bool rf_members_init(struct rf_members *members, struct rf_member_pool *pool)
{
    members->self = RF_NO_MEMBER;
    members->own_pool = pool == NULL;
    members->pool = members->own_pool ? rf_member_pool_new() : pool;
    static const struct rf_map none;
    members->map = &none;
    return members->pool != NULL;
}

void rf_members_fini(struct rf_members *members)
{
    for (uint32_t i = 0; i < members->n; i++) {
        rf_member_pool_drop(members->pool, members->entries[i].shared);
    }
    if (members->own_pool) {
        rf_member_pool_free(members->pool);
    }
    rf_mem_free(members->entries);
    rf_mem_free(members->pulses.list);
    rf_mem_free(members->pulses.changed);
    rf_mem_free(members->pulses.watched);
    rf_mem_free(members->pulses.news);
    rf_mem_free(members->by_node);
    rf_mem_free(members->by_hash);
}

void rf_members_check(const struct rf_members *members)
{
    uint64_t hash = 0;
    uint32_t n_news = 0;
    rf_assert(members->n <= RF_MEMBERS_MAX);
    rf_assert(members->n <= members->cap);
    for (uint32_t i = 0; i < members->n; i++) {
        const struct rf_node_entry *entry = &members->entries[i];
        n_news += members->pulses.news[i] != 0;
        rf_assert(entry->node == rf_entry_member(entry)->node);
        rf_assert(i == 0 ||
                  strcmp(rf_entry_member(entry - 1)->name, rf_entry_member(entry)->name) < 0);
        rf_assert(members->pulses.watched[i] == watched_of(entry) || i == members->self);
        hash += entry->shared->hash;
    }
    rf_assert(hash == members->set_hash);
    rf_assert(n_news == members->n_news);
    rf_assert(members->self == RF_NO_MEMBER || members->self < members->n);
    rf_assert(members->n_recent <= RF_RECENT_MAX);
}
