/* The map as a value: its bytes, its rules, and the next one (core/control/topology/README.md). */
#include "ring/map.h"

#include "base/assert.h"
#include "base/hash.h"
#include "base/mem.h"
#include "base/regions.h"
#include "format/codec.h"
#include "ring/map_pool.h"
#include "ring/map_regions.h"
#include "ring/map_rights.h"
#include "ring/map_tables.h"
#include "ring/map_unfilled.h"

#define MAP_FORMAT_CREATED 8u  /* only while a table has a creation time */
#define MAP_FORMAT_UNFILLED 7u /* only while a table has such owners */
#define MAP_FORMAT 6u
#define MAP_FORMAT_PLAIN 5u /* of release 0.1; read only */
#define FIRST_FEATURE 1u    /* came with format 6, so every later map has it */

void rf_map_fini(struct rf_map *map)
{
    if (map->share != NULL) {
        rf_map_share_drop(map->share);
    } else {
        rf_map_tables_fini(map);
        rf_map_rights_fini(map);
        rf_mem_free(map->members);
    }
    *map = (struct rf_map){0};
}

struct rf_result rf_map_copy(const struct rf_map *map, struct rf_map *ret_map)
{
    struct rf_map copy = *map;
    copy.share = NULL;
    copy.members = RF_NEW_ARRAY(struct rf_map_member, map->n + 1);
    if (copy.members == NULL) {
        return rf_result(RF_NO_MEMORY);
    }
    if (map->n != 0) {
        memcpy(copy.members, map->members, sizeof(*copy.members) * map->n);
    }
    struct rf_result copied = rf_map_tables_copy(map, &copy);
    copy.rights = NULL;
    copy.n_rights = 0;
    copied = rf_ok(copied) ? rf_map_rights_copy(map, &copy) : copied;
    if (!rf_ok(copied)) {
        rf_map_fini(&copy);
        return copied;
    }
    *ret_map = copy;
    return rf_result(RF_OK);
}

/* ---- What a map has ------------------------------------------------------------------------- */

static struct rf_map_member *find(struct rf_map *map, uint64_t node)
{
    rf_assert(map->share == NULL);
    for (uint32_t i = 0; i < map->n; i++) {
        if (map->members[i].node == node) {
            return &map->members[i];
        }
    }
    return NULL;
}

const char *rf_map_name(const struct rf_map *map, uint64_t node)
{
    const struct rf_map_member *member = rf_map_find(map, node);
    return member == NULL ? "?" : member->name;
}

const struct rf_map_member *rf_map_find(const struct rf_map *map, uint64_t node)
{
    struct rf_map all = *map;
    return map->share != NULL ? rf_map_share_find(map->share, node) : find(&all, node);
}

struct rf_map_member rf_map_owner(const struct rf_member *member)
{
    struct rf_map_member owner = {
        .node = member->node, .state = RF_MEMBER_NORMAL, .vnodes = member->vnodes};
    memcpy(owner.name, member->name, sizeof(owner.name));
    memcpy(owner.rack, member->rack, sizeof(owner.rack));
    return owner;
}

static bool is_owner(const struct rf_map_member *member)
{
    return member->state == RF_MEMBER_NORMAL || member->state == RF_MEMBER_LEAVING;
}

/* Does the member leave? Then another one may get its name. */
static bool is_going(const struct rf_map_member *member)
{
    return member->state == RF_MEMBER_LEAVING || member->state == RF_MEMBER_LEFT;
}

static const char *tokens_of(const struct rf_map_member *member)
{
    return member->tokens_of[0] != 0 ? member->tokens_of : member->name;
}

bool rf_map_is_gone(const struct rf_map *map, uint64_t node)
{
    const struct rf_map_member *place = rf_map_find(map, node);
    if (place == NULL || place->state != RF_MEMBER_LEAVING) {
        return place != NULL && place->state == RF_MEMBER_LEFT;
    }
    for (uint32_t i = 0; i < map->n; i++) {
        const struct rf_map_member *other = &map->members[i];
        if (other->instead_of == node && strcmp(other->name, place->name) == 0) {
            return true;
        }
    }
    return false;
}

const struct rf_map_member *rf_map_by_name(const struct rf_map *map, const char *name)
{
    for (uint32_t i = 0; i < map->n; i++) {
        if (strcmp(map->members[i].name, name) == 0 && !rf_map_is_gone(map, map->members[i].node)) {
            return &map->members[i];
        }
    }
    return NULL;
}

bool rf_map_is_moving(const struct rf_map *map)
{
    for (uint32_t i = 0; i < map->n; i++) {
        if (map->members[i].state == RF_MEMBER_ARRIVING ||
            map->members[i].state == RF_MEMBER_LEAVING) {
            return true;
        }
    }
    return rf_map_tables_moving(map);
}

bool rf_map_has_returned(const struct rf_map *map, const struct rf_map_member *member)
{
    return member->state == RF_MEMBER_ARRIVING && member->instead_of != 0 &&
           rf_map_is_gone(map, member->instead_of);
}

uint64_t rf_map_plan_digest(const struct rf_map *map)
{
    uint64_t digest = map->layout;
    for (uint32_t i = 0; i < map->n; i++) {
        const struct rf_map_member *member = &map->members[i];
        uint64_t facts[4] = {member->node, member->instead_of, member->state, member->plan};
        digest = rf_hash64(rf_slice(facts, sizeof(facts)), digest);
    }
    return digest;
}

void rf_map_fill(const struct rf_map *map, struct rf_member *member)
{
    const struct rf_map_member *known = rf_map_find(map, member->node);
    member->state = RF_MEMBER_JOINING;
    member->tokens_of[0] = 0;
    if (known != NULL) {
        member->state = known->state;
        member->vnodes = known->vnodes;
        memcpy(member->rack, known->rack, sizeof(member->rack));
        memcpy(member->tokens_of, known->tokens_of, sizeof(member->tokens_of));
    }
}

/* ---- Bytes ---------------------------------------------------------------------------------- */

void rf_map_encode(struct rf_buf *buf, const struct rf_map *map)
{
    if (map->share != NULL) {
        rf_buf_append_slice(buf, rf_map_share_bytes(map->share));
        return;
    }
    uint8_t format = rf_map_has_created(map)       ? MAP_FORMAT_CREATED
                     : rf_map_n_unfilled(map) != 0 ? MAP_FORMAT_UNFILLED
                                                   : MAP_FORMAT;
    rf_put_u8(buf, format);
    rf_put_varint(buf, map->epoch);
    rf_put_varint(buf, map->layout);
    rf_put_varint(buf, map->n);
    for (uint32_t i = 0; i < map->n; i++) {
        const struct rf_map_member *member = &map->members[i];
        rf_put_u64(buf, member->node);
        rf_put_u64(buf, member->instead_of);
        rf_put_u8(buf, (uint8_t)(member->state << 4 | member->silent << 3 | member->plan));
        rf_put_u16(buf, member->vnodes);
        rf_put_text(buf, member->name);
        rf_put_text(buf, member->rack);
        rf_put_text(buf, member->tokens_of);
    }
    rf_map_tables_encode(buf, map);
    rf_map_rights_encode(buf, map);
    rf_put_u32(buf, map->features);
    rf_put_u64(buf, map->secret);
    rf_map_sources_encode(buf, map);
    if (format >= MAP_FORMAT_UNFILLED) {
        rf_map_unfilled_encode(buf, map);
    }
    if (format >= MAP_FORMAT_CREATED) {
        rf_map_created_encode(buf, map);
    }
}

uint64_t rf_map_digest(const struct rf_map *map)
{
    if (map->share != NULL) {
        return rf_map_share_digest(map->share);
    }
    uint64_t digest = rf_hash64(rf_slice(&map->epoch, sizeof(map->epoch)), map->layout);
    for (uint32_t i = 0; i < map->n; i++) {
        const struct rf_map_member *member = &map->members[i];
        uint64_t                    facts[6] = {member->node, member->instead_of, member->state,
                                                member->plan, member->vnodes,     member->silent};
        digest = rf_hash64(rf_slice(facts, sizeof(facts)), digest);
        digest = rf_hash64(rf_slice_str(member->name), digest);
        digest = rf_hash64(rf_slice_str(member->rack), digest);
        digest = rf_hash64(rf_slice_str(member->tokens_of), digest);
    }
    digest = rf_map_unfilled_digest(map, digest ^ (map->features + map->secret));
    return rf_map_rights_digest(map, rf_map_tables_digest(map, digest));
}

static bool is_member(const struct rf_map_member *member)
{
    bool texts = member->name[0] != 0 && rf_name_check(member->name) &&
                 rf_rack_check(member->rack) && rf_name_check(member->tokens_of);
    bool numbers = member->node != 0 && (member->node & 0xff) == 0 && member->vnodes >= 1 &&
                   member->vnodes <= RF_VNODES_MAX && member->plan <= RF_PLAN_REPLACE &&
                   member->state >= RF_MEMBER_JOINING && member->state <= RF_MEMBER_LEAVING;
    bool plan = member->plan == RF_PLAN_NONE ||
                (member->plan == RF_PLAN_LEAVE ? member->state == RF_MEMBER_NORMAL
                                               : member->state == RF_MEMBER_JOINING);
    bool replaces = member->plan == RF_PLAN_REPLACE || member->state == RF_MEMBER_ARRIVING;
    return texts && numbers && plan && (member->state != RF_MEMBER_JOINING || member->plan != 0) &&
           (replaces || member->instead_of == 0);
}

/* A set of hashes, at most half full: finds ids and names that are there twice. */
struct set {
    uint64_t *hashes; /* 0: free */
    uint32_t  mask;
};

/* False: the set has it already. */
static bool add(struct set *set, uint64_t hash)
{
    hash |= 1;
    uint32_t at = (uint32_t)(hash >> 8) & set->mask;
    while (set->hashes[at] != 0) {
        if (set->hashes[at] == hash) {
            return false;
        }
        at = (at + 1) & set->mask;
    }
    set->hashes[at] = hash;
    return true;
}

/* RF_OK, RF_CORRUPT or RF_NO_MEMORY. */
static struct rf_result check(const struct rf_map *map)
{
    uint32_t   size = 16;
    bool       valid = map->epoch >= 1 && map->layout >= 1 && map->layout <= map->epoch;
    uint32_t   n_owners = 0;
    struct set set = {0};
    while (size < 4 * map->n) {
        size *= 2;
    }
    set.mask = size - 1;
    set.hashes = RF_NEW_ARRAY(uint64_t, size);
    if (set.hashes == NULL) {
        return rf_result(RF_NO_MEMORY);
    }
    for (uint32_t i = 0; i < map->n && valid; i++) {
        const struct rf_map_member *member = &map->members[i];
        n_owners += is_owner(member);
        valid = is_member(member) && add(&set, rf_hash64(rf_slice(&member->node, 8), 1)) &&
                (is_going(member) || add(&set, rf_hash64(rf_slice_str(member->name), 2)));
    }
    rf_mem_free(set.hashes);
    return rf_result(valid && n_owners != 0 ? RF_OK : RF_CORRUPT);
}

struct rf_result rf_map_decode_any(struct rf_slice bytes, struct rf_map *ret_map)
{
    struct rf_reader reader = rf_reader(bytes);
    uint8_t          format = rf_get_u8(&reader);
    struct rf_map    map = {.epoch = rf_get_varint(&reader), .layout = rf_get_varint(&reader)};
    uint64_t         n = rf_get_varint(&reader);
    if (reader.bad || format < MAP_FORMAT_PLAIN || format > MAP_FORMAT_CREATED || n > RF_MAP_MAX ||
        n > reader.rest.size) {
        return rf_result(RF_CORRUPT);
    }
    map.members = RF_NEW_ARRAY(struct rf_map_member, n + 1);
    if (map.members == NULL) {
        return rf_result(RF_NO_MEMORY);
    }
    for (; map.n < n && !reader.bad; map.n++) {
        struct rf_map_member *member = &map.members[map.n];
        member->node = rf_get_u64(&reader);
        member->instead_of = rf_get_u64(&reader);
        uint8_t both = rf_get_u8(&reader);
        member->state = both >> 4;
        member->silent = (both >> 3 & 1) != 0;
        member->plan = both & 7;
        member->vnodes = rf_get_u16(&reader);
        rf_get_text(&reader, member->name, RF_NAME_MAX);
        rf_get_text(&reader, member->rack, RF_NAME_MAX);
        rf_get_text(&reader, member->tokens_of, RF_NAME_MAX);
    }
    struct rf_result result = rf_map_tables_decode(&reader, &map);
    result = rf_ok(result) ? rf_map_rights_decode(&reader, &map) : result;
    if (rf_ok(result) && format >= MAP_FORMAT) {
        map.features = rf_get_u32(&reader);
        map.secret = rf_get_u64(&reader);
        rf_map_sources_decode(&reader, &map);
        reader.bad =
            reader.bad || (map.features & FIRST_FEATURE) == 0 || (map.features & ~RF_FEATURES) != 0;
    }
    if (rf_ok(result) && format >= MAP_FORMAT_UNFILLED) {
        result = rf_map_unfilled_decode(&reader, &map);
        reader.bad = reader.bad || (format == MAP_FORMAT_UNFILLED && rf_map_n_unfilled(&map) == 0);
    }
    if (rf_ok(result) && format >= MAP_FORMAT_CREATED) {
        rf_map_created_decode(&reader, &map);
    }
    if (rf_ok(result)) {
        result = reader.bad || reader.rest.size != 0 ? rf_result(RF_CORRUPT) : check(&map);
    }
    if (!rf_ok(result)) {
        rf_map_fini(&map);
        return result;
    }
    *ret_map = map;
    return result;
}

struct rf_result rf_map_decode(struct rf_slice bytes, struct rf_map *ret_map)
{
    struct rf_map map = {0};
    RF_TRY(rf_map_decode_any(bytes, &map));
    if (!rf_has_base_features(map.features)) {
        rf_map_fini(&map);
        return rf_result(RF_WRONG_VERSION);
    }
    *ret_map = map;
    return rf_result(RF_OK);
}

/* ---- The next map --------------------------------------------------------------------------- */

/* Why `append` has failed. */
static const char *no_room(const struct rf_map *map)
{
    return map->n == RF_MAP_MAX
               ? "the cluster has had 16384 nodes, and never forgets one: move its data to a new cluster"
               : "out of memory";
}

static const char *done(struct rf_map *map, bool changes_owners)
{
    rf_assert(map->share == NULL);
    map->epoch++;
    map->layout = changes_owners ? map->epoch : map->layout;
    return NULL;
}

/* Appends a member that has no data yet. NULL without memory, or at the limit. */
static struct rf_map_member *append(struct rf_map *map, const struct rf_map_member *member,
                                    enum rf_member_state state)
{
    rf_assert(find(map, member->node) == NULL);
    struct rf_map_member *grown =
        map->n == RF_MAP_MAX
            ? NULL
            : rf_mem_realloc(map->members, sizeof(struct rf_map_member) * (map->n + 2));
    if (grown == NULL) {
        return NULL;
    }
    map->members = grown;
    struct rf_map_member *added = &map->members[map->n++];
    *added = *member;
    added->state = (uint8_t)state;
    added->plan = RF_PLAN_NONE;
    added->instead_of = 0;
    added->tokens_of[0] = 0;
    return added;
}

static void take_tokens(struct rf_map_member *member, const struct rf_map_member *of)
{
    const char *tokens = tokens_of(of);
    member->vnodes = of->vnodes;
    member->tokens_of[0] = 0;
    if (strcmp(tokens, member->name) != 0) {
        memcpy(member->tokens_of, tokens, strlen(tokens) + 1);
    }
}

static bool has_name(const struct rf_map *map, const char *name)
{
    for (uint32_t i = 0; i < map->n; i++) {
        if (strcmp(map->members[i].name, name) == 0 && !is_going(&map->members[i])) {
            return true;
        }
    }
    return false;
}

/* Would a member with tokens of its own get those of another one, which were given away with its name? */
static bool has_tokens(const struct rf_map *map, const char *name)
{
    for (uint32_t i = 0; i < map->n; i++) {
        if (strcmp(tokens_of(&map->members[i]), name) == 0 &&
            map->members[i].state != RF_MEMBER_LEFT) {
            return true;
        }
    }
    return false;
}

static bool is_replaced(const struct rf_map *map, uint64_t node)
{
    for (uint32_t i = 0; i < map->n; i++) {
        if (map->members[i].instead_of == node) {
            return true;
        }
    }
    return false;
}

static const char *plan_leave(struct rf_map *map, struct rf_map_member *member)
{
    if (member == NULL) {
        return "the cluster has no such member";
    }
    if (member->state != RF_MEMBER_NORMAL || member->plan != RF_PLAN_NONE ||
        is_replaced(map, member->node)) {
        return "a change of this node is planned already; commit or cancel it first";
    }
    uint32_t n_stay = 0;
    for (uint32_t i = 0; i < map->n; i++) {
        n_stay += map->members[i].state == RF_MEMBER_NORMAL && map->members[i].plan == RF_PLAN_NONE;
    }
    if (n_stay <= 1) {
        return "it is the last node that owns data";
    }
    member->plan = RF_PLAN_LEAVE;
    return done(map, false);
}

static const char *plan_arrival(struct rf_map *map, enum rf_map_plan plan,
                                const struct rf_map_member *member, uint64_t instead_of)
{
    const struct rf_map_member *former = rf_map_find(map, instead_of);
    if (plan == RF_PLAN_REPLACE) {
        if (former == NULL || former->state != RF_MEMBER_NORMAL) {
            return "the node that is to be replaced owns no data; use join";
        }
        if (rf_rack_region_id(former->rack) != rf_rack_region_id(member->rack)) {
            return "the node that is to be replaced is in another region; use join and leave";
        }
        if (former->plan != RF_PLAN_NONE || is_replaced(map, instead_of)) {
            return "a change of the node that is to be replaced is planned already; commit or cancel it "
                   "first";
        }
    } else if (has_tokens(map, member->name)) {
        return "another node has the tokens that belong to this name, because it has replaced a node of "
               "this name; use another name";
    }
    struct rf_map_member  tokens = former != NULL ? *former : *member;
    struct rf_map_member *added = append(map, member, RF_MEMBER_JOINING);
    if (added == NULL) {
        return no_room(map);
    }
    added->plan = (uint8_t)plan;
    if (plan == RF_PLAN_REPLACE) {
        added->instead_of = instead_of;
        take_tokens(added, &tokens);
    }
    return done(map, false);
}

const char *rf_map_plan(struct rf_map *map, enum rf_map_plan plan,
                        const struct rf_map_member *member, uint64_t instead_of)
{
    rf_assert(plan != RF_PLAN_NONE);
    rf_assert(plan == RF_PLAN_REPLACE || instead_of == 0);
    struct rf_map_member *known = find(map, member->node);
    if (rf_map_is_moving(map)) {
        return "a topology change is in progress; wait for it to finish, or cancel it";
    }
    if (known != NULL && known->state == RF_MEMBER_LEFT) {
        return "the node has left permanently; give it an empty data directory";
    }
    if (plan == RF_PLAN_LEAVE) {
        return plan_leave(map, known);
    }
    if (known != NULL) {
        return known->state == RF_MEMBER_NORMAL
                   ? "the node owns data already"
                   : "a change of this node is planned already; commit or cancel it first";
    }
    if (has_name(map, member->name)) {
        return "another node of this name owns data";
    }
    return plan_arrival(map, plan, member, instead_of);
}

const char *rf_map_commit(struct rf_map *map)
{
    uint32_t n_planned = 0;
    if (rf_map_is_moving(map)) {
        return "a topology change is in progress; wait for it to finish, or cancel it";
    }
    for (uint32_t i = 0; i < map->n; i++) {
        struct rf_map_member *member = &map->members[i];
        uint8_t               plan = member->plan;
        member->plan = RF_PLAN_NONE;
        n_planned += plan != RF_PLAN_NONE;
        if (plan == RF_PLAN_LEAVE) {
            member->state = RF_MEMBER_LEAVING;
        } else if (plan != RF_PLAN_NONE) {
            member->state = RF_MEMBER_ARRIVING;
        }
        if (plan == RF_PLAN_REPLACE) {
            struct rf_map_member *former = find(map, member->instead_of);
            rf_assert(former != NULL && former->state == RF_MEMBER_NORMAL);
            former->state = RF_MEMBER_LEAVING;
        }
    }
    return n_planned == 0 ? "nothing is planned" : done(map, true);
}

const char *rf_map_finish(struct rf_map *map)
{
    if (!rf_map_is_moving(map)) {
        return "no topology change is in progress";
    }
    for (uint32_t i = 0; i < map->n; i++) {
        struct rf_map_member *member = &map->members[i];
        if (member->state == RF_MEMBER_ARRIVING) {
            member->state = RF_MEMBER_NORMAL;
            member->instead_of = 0;
        } else if (member->state == RF_MEMBER_LEAVING) {
            member->state = RF_MEMBER_LEFT;
        }
    }
    (void)rf_map_tables_end(map, true);
    rf_map_keep_first_region(map);
    return done(map, true);
}

/* Removes members without tokens for which nothing is planned. */
static void drop_joining(struct rf_map *map)
{
    uint32_t n = 0;
    for (uint32_t i = 0; i < map->n; i++) {
        const struct rf_map_member *member = &map->members[i];
        if (member->state != RF_MEMBER_JOINING || member->plan != RF_PLAN_NONE) {
            map->members[n++] = *member;
        }
    }
    map->n = n;
}

/* Members that returned with an empty disk, and are down now: their former ids are in their places again. Returns how
 * many there were. */
static uint32_t give_up_returned(struct rf_map *map, rf_map_is_down *is_down, void *context)
{
    uint32_t n = 0;
    for (uint32_t i = 0; i < map->n; i++) {
        struct rf_map_member *member = &map->members[i];
        if (rf_map_has_returned(map, member) && is_down(context, member->node)) {
            member->state = RF_MEMBER_JOINING;
            member->instead_of = 0;
            n++;
        }
    }
    return n;
}

const char *rf_map_cancel(struct rf_map *map, rf_map_is_down *is_down, void *context)
{
    bool     moving = rf_map_is_moving(map);
    uint32_t n_dropped = give_up_returned(map, is_down, context) + rf_map_tables_end(map, false);
    for (uint32_t i = 0; i < map->n;
         i++) { /* first those that leave: they are found by who replaces them */
        struct rf_map_member *member = &map->members[i];
        if (member->plan != RF_PLAN_NONE && !moving) {
            member->plan = RF_PLAN_NONE;
            n_dropped++;
        } else if (member->state == RF_MEMBER_LEAVING && !rf_map_is_gone(map, member->node)) {
            member->state = RF_MEMBER_NORMAL;
            n_dropped++;
        }
    }
    for (uint32_t i = 0; i < map->n; i++) {
        struct rf_map_member *member = &map->members[i];
        if (member->state == RF_MEMBER_ARRIVING && !rf_map_has_returned(map, member)) {
            member->state = RF_MEMBER_JOINING;
            n_dropped++;
        }
    }
    drop_joining(map);
    if (n_dropped == 0) {
        return moving
                   ? "the only change in progress is the rebuild of a node that lost its disk, and a "
                     "rebuild cannot be cancelled"
                   : "nothing is planned or in progress";
    }
    return done(map, moving);
}

/* Drops what was planned for the place of a node that has lost its disk. */
static void drop_plans_for(struct rf_map *map, uint64_t lost)
{
    for (uint32_t i = 0; i < map->n; i++) {
        if (map->members[i].plan == RF_PLAN_REPLACE && map->members[i].instead_of == lost) {
            map->members[i].plan = RF_PLAN_NONE;
        }
    }
    drop_joining(map);
}

/* The node has no tokens. All members forget it, so that its name is free. */
static const char *forget(struct rf_map *map, const struct rf_map_member *member, uint64_t lost)
{
    struct rf_map_member former = *member;
    former.node = lost;
    return append(map, &former, RF_MEMBER_LEFT) == NULL ? no_room(map) : done(map, false);
}

const char *rf_map_forget(struct rf_map *map, const struct rf_map_member *member)
{
    rf_assert(find(map, member->node) == NULL);
    return forget(map, member, member->node);
}

const char *rf_map_return(struct rf_map *map, const struct rf_map_member *member, uint64_t lost)
{
    struct rf_map_member *former = find(map, lost);
    if (find(map, member->node) != NULL) {
        return "the node is in the cluster map already";
    }
    if (former == NULL) {
        return forget(map, member, lost);
    }
    if (former->state == RF_MEMBER_LEFT) {
        return "the former node of this name has left already";
    }
    if (former->state == RF_MEMBER_LEAVING) {
        return "the former node of this name is leaving; wait for the end of the change";
    }
    struct rf_map_member  before = *former;
    struct rf_map_member *added = append(map, member, (enum rf_member_state)before.state);
    if (added == NULL) {
        return no_room(map);
    }
    former = find(map, lost);
    take_tokens(added, &before);
    former->plan = RF_PLAN_NONE;
    former->instead_of = 0;
    if (before.state == RF_MEMBER_NORMAL) {
        former->state = RF_MEMBER_LEAVING;
        added->state = RF_MEMBER_ARRIVING;
        added->instead_of = lost;
        drop_plans_for(map, lost);
        return done(map, true);
    }
    former->state = RF_MEMBER_LEFT; /* it was arriving or joining, and owned nothing yet */
    added->plan = before.plan;
    added->instead_of = before.instead_of;
    return done(map, before.state == RF_MEMBER_ARRIVING);
}
