/* The map of the cluster at one node. A newer one comes from the node that proposed it, or from any member that has it:
 * each round of gossip carries the epoch, and requests between nodes with different layouts make both exchange their
 * maps at once. Maps travel only when somebody has an older one. */
#include "base/mem.h"
#include "core/control/machine.h"
#include "ring/map_regions.h"
#include "ring/map_rights.h"
#include "ring/map_tables.h"

/* Members that get a new map from its proposer; gossip brings it to the others. */
#define SENT_MAX 64u
/* In larger clusters announcements take two steps: members are in groups, by their names, and so many of each group pass the
 * announcement on to the others. With one of them, a group would miss it when that member has just died; to wait for its answer
 * would take longer than the agreement. */
#define GROUPS 48u
#define PASSING 2u
#define ANNOUNCED_MAX (GROUPS * PASSING) /* RF_EFFECTS_MIN has room for these */
/* A group gets no further announcement for so long: many members may propose at once. */
#define FRESH_US 100000u

struct rf_buf *rf_maps_body(struct rf_control *control, enum rf_map_message kind, uint64_t epoch)
{
    struct rf_buf *body = rf_control_body(control);
    rf_assert(control->cluster != 0);
    if (body != NULL) {
        rf_put_u8(body, (uint8_t)kind);
        rf_put_u64(body, control->cluster);
        rf_put_varint(body, epoch);
    }
    return body;
}

struct rf_result rf_maps_decode(struct rf_control *control, struct rf_slice bytes,
                                struct rf_map *ret_map)
{
    return rf_map_pool_decode(rf_member_pool_maps(control->members.pool), bytes, ret_map);
}

const struct rf_map *rf_maps_newest(const struct rf_control *control)
{
    const struct rf_maps *maps = &control->maps;
    return maps->taken.epoch != 0 ? &maps->taken : &maps->map;
}

void rf_control_set_tables(struct rf_control *control, const struct rf_table *tables,
                           uint32_t n_tables, const char *unusable)
{
    rf_assert(tables != NULL || n_tables == 0);
    control->config.tables = tables;
    control->config.n_tables = n_tables;
    control->config.unusable = unusable;
}

void rf_control_set_files(struct rf_control *control, const struct rf_map_table *files, uint32_t n)
{
    control->config.files = files;
    control->config.n_files = n;
}

const struct rf_map *rf_control_map(const struct rf_control *control)
{
    return &control->maps.map;
}

/* Owners in the map, of which this node has no entry. */
static bool is_missing(const struct rf_members *members, const struct rf_map_member *owner)
{
    const struct rf_node_entry *entry = rf_members_by_name(members, owner->name);
    return owner->state != RF_MEMBER_LEFT && owner->state != RF_MEMBER_JOINING &&
           (entry == NULL || rf_entry_member(entry)->node != owner->node);
}

struct rf_result rf_control_placed(const struct rf_control *control, struct rf_member **ret_members,
                                   uint32_t *ret_n)
{
    const struct rf_members *members = &control->members;
    const struct rf_map     *map = &control->maps.map;
    struct rf_member        *list = RF_NEW_ARRAY(struct rf_member, members->n + map->n + 1);
    uint32_t                 n = members->n;
    if (list == NULL) {
        return rf_result(RF_NO_MEMORY);
    }
    for (uint32_t i = 0; i < n; i++) {
        list[i] = *rf_entry_member(&members->entries[i]);
        rf_map_fill(map, &list[i]);
    }
    for (uint32_t i = 0; i < map->n; i++) {
        if (is_missing(members, &map->members[i])) {
            list[n].node = map->members[i].node;
            memcpy(list[n].name, map->members[i].name, sizeof(list[n].name));
            memcpy(list[n].peer_addr, RF_NO_ADDR, sizeof(RF_NO_ADDR));
            rf_map_fill(map, &list[n++]);
        }
    }
    *ret_members = list;
    *ret_n = n;
    return rf_result(RF_OK);
}

static void complete_view(const struct rf_map *map, struct rf_view *view)
{
    view->map_epoch = map->epoch;
    view->n_departed = 0;
    for (uint32_t m = 0; m < map->n; m++) {
        view->n_departed += map->members[m].state == RF_MEMBER_LEFT;
    }
    for (uint32_t t = 0; t < map->n_tables; t++) {
        const struct rf_table *table = rf_view_table(view, rf_slice_str(map->tables[t].name));
        if (table != NULL && table->unfilled == NULL) {
            view->tables[table - view->tables].unfilled = rf_blob_take(map->tables[t].unfilled);
        }
        if (table != NULL &&
            table->id == rf_table_id(map->tables[t].name, map->tables[t].incarnation)) {
            view->tables[table - view->tables].created_ms = map->tables[t].created_ms;
        }
    }
}

struct rf_result rf_control_view(const struct rf_control *control, uint64_t seed,
                                 const struct rf_table *tables, uint32_t n_tables,
                                 const struct rf_view *before, struct rf_view **ret_view)
{
    uint32_t          n = 0;
    struct rf_member *members = NULL;
    struct rf_ring   *ring = NULL;
    RF_TRY(rf_control_placed(control, &members, &n));
    struct rf_result result = rf_ring_build(members, n, seed, &ring);
    if (rf_ok(result)) {
        ring->own_region = rf_rack_region_id(control->config.self.rack);
        ring->first_region = rf_map_first_region(&control->maps.map);
        result = rf_view_build(ring, control->maps.map.layout, tables, n_tables, before, ret_view);
    }
    if (rf_ok(result)) {
        complete_view(&control->maps.map, *ret_view);
    }
    rf_ring_drop(ring);
    rf_mem_free(members);
    return result;
}

/* ---- A new map at this node ----------------------------------------------------------------- */

/* Takes over the map. It is used when it is durable. */
static void take(struct rf_control *control, struct rf_map *map)
{
    struct rf_maps *maps = &control->maps;
    rf_assert(map->epoch != 0);
    if (map->epoch <= rf_maps_newest(control)->epoch) {
        rf_map_fini(map);
        return;
    }
    rf_map_fini(&maps->taken);
    rf_assert(map->layout <= map->epoch);
    if (maps->map.epoch != 0 && map->layout > maps->ranges_epoch + 2) {
        maps->skipped_to = map->layout;
    }
    rf_map_pool_put(rf_member_pool_maps(control->members.pool), map);
    maps->taken = *map;
    maps->taken_write = rf_state_touch(control);
    *map = (struct rf_map){0};
}

void rf_maps_begin(struct rf_control *control, struct rf_map *map)
{
    rf_assert(control->maps.map.epoch == 0);
    take(control, map);
}

void rf_maps_derive(struct rf_control *control)
{
    struct rf_maps *maps = &control->maps;
    maps->digest = rf_map_digest(&maps->map);
    maps->n_voters = rf_map_voters(&maps->map, maps->voters);
    rf_clock_poll_set_voters(control, &maps->map, maps->voters, maps->n_voters);
}

/* From now on the new map is in use. */
static void use_taken(struct rf_control *control)
{
    struct rf_maps *maps = &control->maps;
    rf_assert(maps->taken.epoch > maps->map.epoch);
    rf_map_fini(&maps->map);
    maps->map = maps->taken;
    rf_maps_derive(control);
    maps->taken = (struct rf_map){0};
    maps->used_at_us = control->now.mono_us;
    rf_assert(maps->map.epoch > 0 && maps->map.layout <= maps->map.epoch);
    rf_calls_note_departed(control);
    maps->unplaced = !rf_members_use_map(&control->members, &maps->map);
    control->next_round_us =
        control->now.mono_us; /* the next round of gossip passes the epoch on */
}

bool rf_maps_stored(struct rf_control *control, uint64_t write)
{
    bool durable = control->maps.taken.epoch != 0 && control->maps.taken_write <= write;
    if (durable) {
        use_taken(control);
    }
    return durable;
}

bool rf_maps_not_stored(struct rf_control *control)
{
    bool volatile_map = control->maps.taken.epoch != 0 && control->storage == RF_STORAGE_READ_ONLY;
    if (volatile_map) {
        control->maps.is_volatile = true;
        use_taken(control);
    }
    return volatile_map;
}

static struct rf_buf *make_here(struct rf_control *control, const struct rf_map *map)
{
    struct rf_buf *body = rf_maps_body(control, RF_MAP_HERE, map->epoch);
    if (body != NULL) {
        rf_map_encode(body, map);
    }
    return body;
}

/* Sends the message to the members; in large clusters to some. */
static void send_all(struct rf_control *control, const struct rf_buf *body, bool also_dead)
{
    const struct rf_members *members = &control->members;
    uint32_t                 n = members->n < SENT_MAX ? members->n : SENT_MAX;
    uint32_t first = members->n > SENT_MAX ? (uint32_t)rf_rng_below(&control->rng, members->n) : 0;
    for (uint32_t i = 0; i < n && body != NULL; i++) {
        uint32_t at = (first + i) % members->n;
        if (at != members->self && (also_dead || members->entries[at].alive)) {
            rf_control_send(control, rf_entry_member(&members->entries[at])->node, RF_MSG_MAP,
                            body);
        }
    }
}

/* @param passes_on the receiver is to forward it to the others of its group */
static struct rf_buf *make_soon(struct rf_control *control, bool passes_on)
{
    struct rf_buf *body = rf_maps_body(control, RF_MAP_SOON, control->maps.map.epoch);
    if (body != NULL) {
        rf_put_u8(body, passes_on);
    }
    return body;
}

static uint32_t group_of(const struct rf_node_entry *entry)
{
    return (uint32_t)(entry->shared->name_hash % GROUPS);
}

/* Sends the announcement to PASSING live members of each group, or to all members of this node's group. */
static void announce(struct rf_control *control, bool to_groups)
{
    const struct rf_members *members = &control->members;
    struct rf_buf           *body = make_soon(control, to_groups);
    uint32_t                 first = (uint32_t)rf_rng_below(&control->rng, members->n);
    uint32_t                 own = group_of(&members->entries[members->self]);
    uint8_t                  reached[GROUPS] = {0};
    uint32_t                 room = ANNOUNCED_MAX;
    if (body == NULL) {
        return;
    }
    for (uint32_t i = 0; i < members->n && room != 0; i++) {
        uint32_t                    at = (first + i) % members->n;
        const struct rf_node_entry *entry = &members->entries[at];
        uint32_t                    group = group_of(entry);
        bool wanted = to_groups ? entry->alive && reached[group] < PASSING : group == own;
        if (at != members->self && wanted) {
            rf_control_send(control, rf_entry_member(entry)->node, RF_MSG_MAP, body);
            reached[group]++;
            room--;
        }
    }
}

void rf_maps_announce(struct rf_control *control)
{
    rf_assert(control->maps.map.epoch != 0);
    if (control->out->max - control->out->n > ANNOUNCED_MAX + RF_VOTERS_MAX) {
        if (control->members.n > SENT_MAX) {
            announce(control, true);
        } else {
            send_all(control, make_soon(control, false), true);
        }
        rf_effect_add(control->out, RF_FX_CHANGES);
    }
}

void rf_maps_soon(struct rf_control *control, struct rf_reader *reader)
{
    bool      passes_on = rf_get_u8(reader) != 0;
    uint64_t *announced_us = &control->maps.announced_us;
    rf_effect_add(control->out, RF_FX_CHANGES);
    if (reader->bad || (*announced_us != 0 && control->now.mono_us - *announced_us < FRESH_US)) {
        return;
    }
    *announced_us = control->now.mono_us;
    if (passes_on) {
        announce(control, false);
    }
}

void rf_maps_agreed(struct rf_control *control, struct rf_map *map)
{
    rf_assert(map->epoch != 0);
    rf_assert(control->maps.map.epoch != 0);
    send_all(control, make_here(control, map), false);
    take(control, map);
}

/* ---- Newer maps of other members ------------------------------------------------------------ */

void rf_maps_send(struct rf_control *control, uint64_t node)
{
    struct rf_buf *body = make_here(control, &control->maps.map);
    if (body != NULL) {
        rf_control_send(control, node, RF_MSG_MAP, body);
    }
}

void rf_maps_differ(struct rf_control *control, uint64_t node)
{
    struct rf_buf *body = control->maps.map.epoch == 0 || node == control->config.self.node
                              ? NULL
                              : rf_maps_body(control, RF_MAP_FETCH, control->maps.map.epoch);
    if (body != NULL) {
        rf_control_send(control, node, RF_MSG_MAP, body);
        rf_twin_address(control, node);
    }
}

void rf_maps_note(struct rf_control *control, uint64_t node, uint64_t epoch)
{
    if (epoch > control->maps.map.epoch && rf_map_is_gone(&control->maps.map, node)) {
        return; /* the map of a removed side never counts (split.h) */
    }
    control->members.newest_epoch =
        epoch > control->members.newest_epoch ? epoch : control->members.newest_epoch;
    if (epoch > rf_maps_newest(control)->epoch) {
        rf_maps_differ(control, node);
    }
}

void rf_maps_fetch(struct rf_control *control, const struct rf_message *message, uint64_t epoch)
{
    struct rf_buf *body =
        epoch < control->maps.map.epoch ? make_here(control, &control->maps.map) : NULL;
    if (body != NULL) {
        rf_control_answer(control, message, RF_MSG_MAP_ACK, body);
    }
    rf_maps_note(control, message->from, epoch);
}

/* Has the other map removed this node, and kept an owner that this node's map has removed? Then each side of a split has given up the
 * other. A node that neither has removed, such as one at a third site, may bring that map. */
static bool is_of_other_side(const struct rf_control *control, const struct rf_map *other)
{
    bool is_removed = rf_map_is_gone(other, control->config.self.node);
    for (uint32_t i = 0; is_removed && i < other->n; i++) {
        const struct rf_map_member *known = rf_map_find(&control->maps.map, other->members[i].node);
        if (known != NULL && known->state == RF_MEMBER_LEFT &&
            other->members[i].state == RF_MEMBER_NORMAL) {
            return true;
        }
    }
    return false;
}

void rf_maps_here(struct rf_control *control, struct rf_slice bytes)
{
    struct rf_map map = {0};
    if (rf_ok(rf_maps_decode(control, bytes, &map)) && !is_of_other_side(control, &map)) {
        take(control, &map);
    }
    rf_map_fini(&map);
}

bool rf_maps_has_left(const struct rf_control *control, const struct rf_message *message)
{
    const struct rf_map_member *known = rf_map_find(&control->maps.map, message->from);
    return known != NULL && rf_member_name_hash(known->name) == message->from_name;
}

/* ---- What commands ask for ------------------------------------------------------------------ */

void rf_maps_end(struct rf_control *control, uint64_t ticket, const char *why)
{
    rf_assert(ticket != 0);
    struct rf_effect *effect = rf_effect_add(control->out, RF_FX_TOPOLOGY);
    effect->as.ticket = ticket;
    effect->text = why;
}

/* Plans that the member gets tokens. */
static const char *plan_arrival(struct rf_control *control, const struct rf_map_command *command,
                                struct rf_map *next)
{
    const struct rf_node_entry *entry = rf_members_by_node(&control->members, command->node);
    if (entry == NULL) {
        return "the cluster has no such member; start the node first, with a member among its seeds";
    }
    if (!entry->alive) {
        return "the node that is to receive data is down; start it first";
    }
    if (entry->release != 0 && (next->features & ~entry->features) != 0) {
        return "the node runs an earlier release than all others, and would misread their cluster map; upgrade it first";
    }
    struct rf_map_member member = rf_map_owner(rf_entry_member(entry));
    return command->command == RF_TOPOLOGY_JOIN
               ? rf_map_plan(next, RF_PLAN_JOIN, &member, 0)
               : rf_map_plan(next, RF_PLAN_REPLACE, &member, command->instead_of);
}

/* Plans that the member gives up its tokens. One without tokens leaves at once. */
static const char *plan_leave(struct rf_control *control, uint64_t node, struct rf_map *next)
{
    const struct rf_node_entry *entry = rf_members_by_node(&control->members, node);
    struct rf_map_member        member = {.node = node};
    if (entry == NULL || rf_map_find(next, node) != NULL) {
        return rf_map_plan(next, RF_PLAN_LEAVE, &member, 0);
    }
    if (entry->alive) {
        return "the node owns no data that it could give up: stop it, then remove it";
    }
    member = rf_map_owner(rf_entry_member(entry));
    return rf_map_forget(next, &member);
}

static const char *plan_all(struct rf_control *control, struct rf_slice list, struct rf_map *next)
{
    struct rf_planned_change one;
    uint64_t                 epoch = next->epoch;
    const char              *why = NULL;
    rf_assert(list.size != 0 && list.size % sizeof(one) == 0);
    for (size_t at = 0; at < list.size && why == NULL; at += sizeof(one)) {
        memcpy(&one, list.data + at, sizeof(one));
        struct rf_map_command command = {
            .command = one.command, .node = one.node, .instead_of = one.instead_of};
        next->epoch = epoch;
        why = one.command == RF_TOPOLOGY_LEAVE ? plan_leave(control, one.node, next)
                                               : plan_arrival(control, &command, next);
    }
    return why;
}

static const char *change_table(const struct rf_map_command *command, uint64_t wall_ms,
                                struct rf_map *next)
{
    const struct rf_map_entry *table = &command->entry;
    const char                *name = table->name;
    bool                       reshapes = command->command == RF_TOPOLOGY_RESHAPE;
    rf_assert(name != NULL && reshapes == (table->previous.size != 0));
    if (command->command == RF_TOPOLOGY_DROP) {
        return rf_map_drop(next, name);
    }
    if (command->before != rf_map_table_digest(next, name)) {
        return "somebody else has changed the table at the same time; look at it, then try again";
    }
    const struct rf_map_table *before = rf_map_table(next, name);
    bool                       creates = !reshapes && (before == NULL || before->text == NULL);
    const char *why = reshapes ? rf_map_reshape(next, name, table->previous, table->definition)
                               : rf_map_define(next, name, table->definition, command->of_restore);
    if (why == NULL) {
        rf_map_note_places(next, name, command->places, command->next_places);
    }
    if (why == NULL && creates) {
        rf_map_note_created(next, name, wall_ms);
    }
    return why;
}

static const char *change_right(const struct rf_map_command *command, struct rf_map *next)
{
    const char *name = command->entry.name;
    rf_assert(name != NULL);
    rf_map_remove_rights(next, command->entry.previous);
    if (command->before != rf_map_right_digest(next, name)) {
        return "somebody else has changed it at the same time; look at it, then try again";
    }
    return rf_map_grant(next, name, command->entry.definition);
}

uint64_t rf_maps_subject(const struct rf_map *map, const struct rf_map_command *command)
{
    const char *name = command->entry.name;
    if (name == NULL) {
        return rf_map_plan_digest(map);
    }
    return command->command == RF_TOPOLOGY_GRANT ? rf_map_right_digest(map, name)
                                                 : rf_map_table_digest(map, name);
}

bool rf_maps_can_get_features(const struct rf_control *control, const struct rf_map *map)
{
    return (control->config.features & ~map->features) != 0 &&
           rf_control_lacks(control, control->config.features) == NULL;
}

bool rf_maps_extend(struct rf_control *control, struct rf_map *map, bool edits)
{
    const struct rf_control_config *config = &control->config;
    bool                            changed = rf_maps_can_get_features(control, map);
    if (changed) {
        map->features |= config->features;
    }
    return rf_map_adopt(map, config->files, config->n_files, edits) || changed;
}

static bool shrinks_below(const struct rf_map *map, uint32_t owners_min)
{
    uint32_t before = 0, after = 0;
    for (uint32_t i = 0; i < map->n; i++) {
        uint8_t state = map->members[i].state;
        before += state == RF_MEMBER_NORMAL || state == RF_MEMBER_LEAVING;
        after += state == RF_MEMBER_NORMAL || state == RF_MEMBER_ARRIVING;
    }
    return after < before && after < owners_min;
}

static bool lacks_regional_owners(const struct rf_view *view, const struct rf_map *map)
{
    struct rf_shortage shortage;
    bool               lacks = false;
    for (uint32_t t = 0; view != NULL && view->ring->has_regions && t < view->n_tables; t++) {
        const struct rf_table *table = &view->tables[t];
        lacks = lacks ||
                rf_map_lacks_owners(map, &table->side[0].regions, table->side[0].copies, &shortage);
    }
    return lacks;
}

/* Arriving owners copy only the tables that they know, and the former owners delete the others. */
static const char *commit(struct rf_control *control, uint32_t owners_min, struct rf_map *next)
{
    const struct rf_control_config *config = &control->config;
    (void)rf_maps_extend(control, next, false);
    for (uint32_t t = 0; t < config->n_files; t++) {
        if (rf_map_table(next, config->files[t].name) != NULL) {
            continue;
        }
        if ((config->files[t].needs & ~next->features) != 0) {
            return "a table definition file of this node has settings that a member does not know, so new "
                   "replicas might not stream the table: upgrade all members, or remove the file and "
                   "restart the node";
        }
        return "the cluster map has no room for all table definition files of this node, so new "
               "replicas might not stream those tables: shorten or remove some, and restart the "
               "node";
    }
    const char *why = rf_map_commit(next);
    if (why == NULL && config->unusable != NULL && control->view != NULL &&
        control->view->ring->has_regions) {
        return "this node cannot use a table, and so cannot tell whether its regions keep enough nodes: ask another one";
    }
    if (why == NULL &&
        (shrinks_below(next, owners_min) || lacks_regional_owners(control->view, next))) {
        return "a further leave was planned meanwhile, and a table would have fewer nodes than "
               "replicas: see `ringfort cluster plan`";
    }
    return why;
}

bool rf_maps_is_down(void *context, uint64_t node)
{
    struct rf_control          *control = context;
    const struct rf_node_entry *entry = rf_members_by_node(&control->members, node);
    return entry == NULL || !entry->alive;
}

bool rf_maps_has_majority(struct rf_control *control)
{
    uint32_t n_up = 0;
    for (uint32_t i = 0; i < control->maps.n_voters; i++) {
        n_up += !rf_maps_is_down(control, control->maps.voters[i]);
    }
    return n_up > control->maps.n_voters / 2;
}

const char *rf_maps_change(struct rf_control *control, const struct rf_map_command *command,
                           struct rf_map *ret_next)
{
    if (!rf_ok(rf_map_copy(&control->maps.map, ret_next))) {
        return "out of memory";
    }
    switch (command->command) {
    case RF_TOPOLOGY_COMMIT:
        return commit(control, command->owners_min, ret_next);
    case RF_TOPOLOGY_CANCEL:
        return rf_map_cancel(ret_next, rf_maps_is_down, control);
    case RF_TOPOLOGY_RECOVER:
    case RF_TOPOLOGY_LEAVE:
        return plan_leave(control, command->node, ret_next);
    case RF_TOPOLOGY_JOIN:
    case RF_TOPOLOGY_REPLACE:
        return plan_arrival(control, command, ret_next);
    case RF_TOPOLOGY_PLAN:
        return plan_all(control, command->entry.definition, ret_next);
    case RF_TOPOLOGY_DEFINE:
    case RF_TOPOLOGY_RESHAPE:
    case RF_TOPOLOGY_DROP:
        return change_table(command, control->now.wall_ms, ret_next);
    case RF_TOPOLOGY_GRANT:
        return change_right(command, ret_next);
    case RF_TOPOLOGY_GIVE_UP:
        return command->before != rf_map_tables_digest(ret_next, ret_next->layout)
                   ? "a table or the topology has changed at the same time; try again"
                   : rf_map_give_up(ret_next, command->node, rf_maps_is_down, control);
    case RF_TOPOLOGY_CONFIRM:
    default:
        rf_unreachable();
    }
}

void rf_maps_check(const struct rf_control *control)
{
    const struct rf_maps  *maps = &control->maps;
    const struct rf_state *state = &control->state;
    rf_assert(control->members.map == &maps->map || maps->map.epoch == 0);
    rf_assert(maps->taken.epoch == 0 || maps->taken.epoch > maps->map.epoch);
    rf_assert(maps->taken.epoch == 0 || maps->taken_write > state->done);
    rf_assert(state->done <= state->begun && control->agree.n_owed <= RF_VOTERS_MAX);
}

void rf_maps_fini(struct rf_control *control)
{
    rf_map_fini(&control->maps.taken);
    rf_map_fini(&control->maps.map);
}
