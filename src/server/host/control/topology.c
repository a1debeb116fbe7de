#include "server/host/control/topology.h"

#include <stdio.h>

#include "base/assert.h"
#include "base/log.h"
#include "base/mem.h"
#include "io/clock.h"
#include "ring/features.h"
#include "ring/map_regions.h"
#include "ring/map_rights.h"
#include "ring/map_tables.h"
#include "ring/map_voters.h"
#include "server/host/control_host.h"
#include "server/host/control/region_change.h"
#include "server/host/control/releases.h"
#include "server/catalog/defined.h"
#include "server/catalog/rights.h"

#define AGREE_WITHIN_US 8000000u /* the command line waits 10 s for an answer */

/* ---- Who is meant ------------------------------------------------------------------------- */

/* The id of the member with this name; 0: there is none. One that has come back with an empty disk has two ids: the
 * newer one is among the members. */
static uint64_t find_node(const struct rf_control_host *host, const char *name)
{
    const struct rf_map *map = rf_control_map(host->control);
    for (uint32_t i = 0; i < rf_control_n_members(host->control); i++) {
        const struct rf_member *member = rf_control_member(host->control, i);
        if (strcmp(member->name, name) == 0) {
            return member->node;
        }
    }
    for (uint32_t i = 0; i < map->n; i++) {
        if (strcmp(map->members[i].name, name) == 0 && map->members[i].state != RF_MEMBER_LEFT) {
            return map->members[i].node;
        }
    }
    return 0;
}

/* ---- Copies without a node ---------------------------------------------------------------- */

/* Of the tables that name no regions. */
static uint32_t most_copies(const struct rf_control_host *host)
{
    uint32_t most = 0;
    for (uint32_t t = 0; t < host->n_tables; t++) {
        const struct rf_table *table = &host->tables[t];
        most = table->side[0].regions.n == 0 && table->side[0].copies > most ? table->side[0].copies
                                                                             : most;
    }
    return most;
}

bool rf_topology_lacks_owners(const struct rf_control_host *host, char ret_why[320])
{
    return rf_region_lacks_owners(host, rf_control_map(host->control), ret_why);
}

/* ---- Steps that do not end ------------------------------------------------------------------ */

#define STUCK_TIMES 3u  /* cluster.dead_after */
#define LOOK_US 250000u /* a look goes through all nodes that get data */

/* Does giving the region up lead nowhere? A global table must first change, and that needs every owner outside the region. */
static bool is_dead_end(const struct rf_control_host *host, struct rf_slice away)
{
    const struct rf_map *map = rf_control_map(host->control);
    char                 name[RF_NAME_MAX + 1], why[320];
    bool                 lacks_other = false;
    for (uint32_t i = 0; i < map->n && !lacks_other; i++) {
        const struct rf_map_member *member = &map->members[i];
        lacks_other = rf_state_owns(member->state, 0) &&
                      !rf_slice_eq(rf_rack_region(member->rack), away) &&
                      !rf_control_has_alive(host->control, member->node);
    }
    snprintf(name, sizeof(name), "%.*s", (int)away.size, (const char *)away.data);
    return lacks_other && rf_region_check_removal(host, name, why) != RF_OK;
}

/* Does the step wait for a node that is down right now? */
static bool is_waiting(const struct rf_control_host *host, char ret_why[320])
{
    struct rf_move_status move = {0};
    for (uint32_t i = 0; rf_control_move(host->control, i, &move); i++) {
        if (move.ended || (!move.blocked && rf_control_has_alive(host->control, move.node))) {
            continue;
        }
        const char *name = rf_map_name(rf_control_map(host->control), move.node);
        if (!rf_control_has_alive(host->control, move.node)) {
            snprintf(ret_why, 320,
                     "%s must receive data, but is down: start it, or "
                     "cancel the change with `ringfort cluster cancel`",
                     name);
            return true;
        }
        struct rf_slice away = move.blocked ? rf_region_find_away(host, NULL) : rf_slice(NULL, 0);
        if (away.size != 0 && !is_dead_end(host, away)) {
            snprintf(ret_why, 320,
                     "%s cannot stream all data while the region %.*s is unreachable: wait, "
                     "or cancel the change with `ringfort cluster cancel`. If the region "
                     "is permanently lost, run `ringfort cluster remove --region %.*s`",
                     name, (int)away.size, (const char *)away.data, (int)away.size,
                     (const char *)away.data);
            return true;
        }
        if (move.blocked) {
            snprintf(ret_why, 320,
                     "%s cannot stream all data, because too many nodes that have it "
                     "are down (%s): start them. If they are permanently lost, on "
                     "%s run `ringfort repair start --accept-loss`, which may undo deletes",
                     name, move.why, name);
            return true;
        }
    }
    return false;
}

bool rf_topology_is_stuck(const struct rf_control_host *host, char ret_why[320])
{
    uint64_t wait_us =
        STUCK_TIMES * 1000u * (uint64_t)host->base.server->config.cluster.dead_after_ms;
    uint64_t since_us = host->topology.stuck_since_us;
    return since_us != 0 && rf_clock_now().mono_us - since_us >= wait_us &&
           is_waiting(host, ret_why);
}

/* ---- Commands ----------------------------------------------------------------------------- */

static void refuse(struct rf_topology_ask *ask, enum rf_rc rc, const char *why)
{
    rf_assert(rc != RF_OK && ask->ticket == 0);
    ask->rc = rc;
    snprintf(ask->why, sizeof(ask->why), "%s", why);
}

/* Finds the node of a command. False: the ask is refused. */
static bool take_node(struct rf_control_host *host, struct rf_topology_ask *ask, const char *name,
                      bool arrives, uint64_t *ret_node)
{
    char why[320] = "";
    *ret_node = find_node(host, name);
    if (*ret_node == 0) {
        snprintf(
            why, sizeof(why),
            "this cluster has no node '%s'; a new node must run, with a member of the cluster in "
            "its cluster.seeds",
            name);
        refuse(ask, RF_NODE_NOT_FOUND, why);
    } else if (arrives && !rf_control_has_alive(host->control, *ret_node)) {
        snprintf(why, sizeof(why), "the node '%s' does not respond: start it first", name);
        refuse(ask, RF_CONFLICT, why);
    }
    return ask->rc == RF_OK;
}

/* Finds the nodes of a command that plans something. False: the ask is refused. */
static bool take_nodes(struct rf_control_host *host, struct rf_topology_ask *ask,
                       const struct rf_topology_change *change, uint64_t *ret_node,
                       uint64_t *ret_instead_of)
{
    bool replaces = change->command == RF_TOPOLOGY_REPLACE;
    bool arrives = replaces || change->command == RF_TOPOLOGY_JOIN;
    if (!arrives && change->command != RF_TOPOLOGY_LEAVE) {
        return true;
    }
    return take_node(host, ask, change->node, arrives, ret_node) &&
           (!replaces || take_node(host, ask, change->instead_of, false, ret_instead_of));
}

/* Is anything planned? */
static bool is_planned(const struct rf_map *map)
{
    bool planned = false;
    for (uint32_t i = 0; i < map->n; i++) {
        planned = planned || map->members[i].plan != RF_PLAN_NONE;
    }
    return planned;
}

static bool is_named(const struct rf_topology_ask *ask, const char *name)
{
    bool named = false;
    for (uint32_t i = 0; i < ask->n_changes; i++) {
        named = named || strcmp(ask->changes[i].node, name) == 0;
    }
    return named;
}

/* Are the named nodes all that are left? False: the ask is refused. */
static bool take_survivors(struct rf_control_host *host, struct rf_topology_ask *ask)
{
    char     why[320] = "";
    uint64_t node = 0;
    for (uint32_t i = ask->n_given; i < ask->n_changes; i++) {
        if (!take_node(host, ask, ask->changes[i].node, true, &node)) {
            return false;
        }
    }
    for (uint32_t i = 0; i < rf_control_n_members(host->control); i++) {
        const struct rf_member *member = rf_control_member(host->control, i);
        bool has_data = member->state != RF_MEMBER_JOINING && member->state != RF_MEMBER_LEFT;
        if (has_data && rf_control_alive(host->control, i) && !is_named(ask, member->name)) {
            snprintf(
                why, sizeof(why),
                "the node '%s' is up and has data, too: name all nodes that are left, or stop it",
                member->name);
            refuse(ask, RF_CONFLICT, why);
            return false;
        }
    }
    return true;
}

/* Plans the change in the map. False: the ask is refused. */
static bool try_change(struct rf_control_host *host, struct rf_topology_ask *ask,
                       const struct rf_topology_change *change, struct rf_map *map)
{
    struct rf_map_member member = {0};
    uint64_t             instead_of = 0;
    char                 text[320];
    if (!take_nodes(host, ask, change, &member.node, &instead_of)) {
        return false;
    }
    if (member.node == 0) {
        return true; /* it plans nothing */
    }
    for (uint32_t i = 0; i < rf_control_n_members(host->control); i++) {
        if (rf_control_member(host->control, i)->node == member.node) {
            member = rf_map_owner(rf_control_member(host->control, i));
        }
    }
    if (change->command == RF_TOPOLOGY_LEAVE && rf_map_find(map, member.node) == NULL) {
        /* It has no data: the machine removes it if it is dead. */
        if (rf_control_has_alive(host->control, member.node)) {
            snprintf(text, sizeof(text),
                     "%s: the node owns no data that it could hand over: stop it, then remove it",
                     change->node);
            refuse(ask, RF_CONFLICT, text);
        }
        return ask->rc == RF_OK;
    }
    const char *why = rf_map_plan(map,
                                  change->command == RF_TOPOLOGY_JOIN      ? RF_PLAN_JOIN
                                  : change->command == RF_TOPOLOGY_REPLACE ? RF_PLAN_REPLACE
                                                                           : RF_PLAN_LEAVE,
                                  &member, instead_of);
    if (why != NULL) {
        snprintf(text, sizeof(text), "%s: %s", change->node, why);
        refuse(ask, RF_CONFLICT, text);
    }
    return why == NULL;
}

/* Tries several changes on a copy of the map before the first one is given: an ask that is refused must not leave a part of it
 * planned, which a later COMMIT would carry out. While a step is under way the machine decides, because it may have ended on
 * nodes with a newer map. False: the ask is refused. */
static bool may_begin(struct rf_control_host *host, struct rf_topology_ask *ask)
{
    const struct rf_map *map = rf_control_map(host->control);
    struct rf_map        next = {0};
    uint32_t             n =
        map->epoch == 0 || rf_map_is_moving(map) || ask->n_changes == 1 ? 0 : ask->n_changes;
    if (ask->alone && is_planned(map)) {
        refuse(
            ask, RF_CONFLICT,
            "other changes are planned, and would begin, too: `ringfort cluster plan` shows them; "
            "commit or cancel them first");
        return false;
    }
    if (!rf_ok(rf_map_copy(map, &next))) {
        refuse(ask, RF_NO_MEMORY, "");
        return false;
    }
    for (uint32_t i = 0; i < n && ask->rc == RF_OK; i++) {
        (void)try_change(host, ask, &ask->changes[i], &next);
    }
    if (ask->rc == RF_OK && n != 0 && ask->alone && rf_region_lacks_owners(host, &next, ask->why)) {
        ask->rc = RF_CONFLICT;
    }
    rf_map_fini(&next);
    return ask->rc == RF_OK;
}

/* Refuses the ask if the map contradicts its precondition. Tables and roles that only a file defines were checked with the request. */
static bool meets_precondition(const struct rf_map *map, struct rf_topology_ask *ask,
                               const struct rf_topology_change *change)
{
    bool exists = false, is_gone = false;
    if (change->command == RF_TOPOLOGY_DEFINE) {
        const struct rf_map_table *table = rf_map_table(map, change->entry.name);
        exists = table != NULL && table->text != NULL;
        is_gone = table != NULL && table->text == NULL;
    } else if (change->command == RF_TOPOLOGY_GRANT) {
        exists = rf_map_right_text(map, change->entry.name).size != 0;
        is_gone = !exists;
    }
    if ((ask->must_be_new && exists) || (ask->must_exist && is_gone)) {
        refuse(ask, RF_PRECONDITION_FAILED,
               exists ? "another request has just created it"
                      : "another request has just removed it");
        return false;
    }
    return true;
}

/* Checks a change of a role or token against the map without the expired tokens that it removes, and completes the command with both. */
static enum rf_rc take_grant(struct rf_control_host *host, struct rf_topology_ask *ask,
                             const struct rf_map_entry *right, struct rf_map_command *command)
{
    struct rf_buf expired = {0};
    struct rf_map next = {0};
    enum rf_rc    rc = RF_NO_MEMORY;
    bool          rotates = right->previous.size != 0 && right->definition.size != 0;
    if (rotates && rf_releases_lack(host, RF_FEATURE_TOKEN_ROTATION, ask->why)) {
        return RF_CONFLICT;
    }
    rf_expired_tokens_select(host, right, &expired);
    if (!expired.failed && rf_ok(rf_map_copy(rf_control_map(host->control), &next))) {
        rf_map_remove_rights(&next, rf_buf_slice(&expired));
        rc = rf_rights_check(&next, &host->base.server->catalog.rights.file, right, ask->why);
        command->before = rf_map_right_digest(&next, right->name);
        rf_map_fini(&next);
    }
    if (rc == RF_OK) {
        command->entry = rf_map_entry_make(right->name, right->definition, rf_buf_slice(&expired));
        ask->n_expired = (uint32_t)(expired.size / sizeof(uint64_t));
        rc = command->entry.blob == NULL ? RF_NO_MEMORY : RF_OK;
    }
    rf_buf_fini(&expired);
    return rc;
}

/* Checks the definition of a table, a role or a token, and completes the command with it. False: the ask is refused, or waits for the
 * members' answers. */
static bool take_definition(struct rf_control_host *host, struct rf_topology_ask *ask,
                            struct rf_topology_change *change, struct rf_map_command *command)
{
    const struct rf_map *map = rf_control_map(host->control);
    if (!meets_precondition(map, ask, change)) {
        return false;
    }
    if (change->command == RF_TOPOLOGY_DEFINE) {
        uint32_t n_owners = rf_map_region_owners(map, rf_map_first_region(map)).after;
        ask->rc =
            rf_table_change_check(host, &ask->table, &change->entry, n_owners, command, ask->why);
        if (ask->rc == RF_OK && rf_table_change_waits(host, &ask->table, &change->entry)) {
            rf_blob_drop(command->entry.blob);
            return false;
        }
        command->before = rf_map_table_digest(map, change->entry.name);
        ask->checked = command->before;
        ask->moves = ask->moves || command->command == RF_TOPOLOGY_RESHAPE;
    } else if (change->command == RF_TOPOLOGY_RESHAPE) {
        ask->rc = rf_table_is_readable(host, change->entry.name, ask->why) ? RF_OK : RF_CONFLICT;
        command->before = change->before;
        command->places = change->places;
        command->next_places = change->next_places;
    } else if (change->command == RF_TOPOLOGY_GRANT) {
        ask->rc = take_grant(host, ask, &change->entry, command);
    } else if (change->command == RF_TOPOLOGY_GIVE_UP) {
        ask->rc = rf_region_check_removal(host, change->node, ask->why);
        command->node = rf_region_id(rf_slice_str(change->node));
        command->before = rf_map_tables_digest(map, map->layout);
    }
    if (ask->rc == RF_OK && command->entry.blob == NULL) {
        command->entry = rf_map_entry_take(&change->entry);
    }
    return ask->rc == RF_OK;
}

/* Has the ask several changes, which all plan something? */
static bool is_one_plan(const struct rf_topology_ask *ask)
{
    bool plans = ask->n_changes > 1;
    for (uint32_t i = 0; i < ask->n_changes && plans; i++) {
        enum rf_topology_command command = ask->changes[i].command;
        plans = command == RF_TOPOLOGY_JOIN || command == RF_TOPOLOGY_LEAVE ||
                command == RF_TOPOLOGY_REPLACE;
    }
    return plans;
}

/* Makes one command of them, since every member stores each map and builds a view for it. False: the ask is refused. */
static bool take_plan(struct rf_control_host *host, struct rf_topology_ask *ask,
                      struct rf_map_command *command)
{
    struct rf_buf list = {0};
    rf_blob_begin(&list);
    for (uint32_t i = 0; i < ask->n_changes; i++) {
        struct rf_planned_change one = {.command = ask->changes[i].command};
        if (!take_nodes(host, ask, &ask->changes[i], &one.node, &one.instead_of)) {
            rf_buf_fini(&list);
            return false;
        }
        rf_buf_append(&list, &one, sizeof(one));
    }
    struct rf_blob *blob = rf_blob_end(&list);
    if (blob == NULL) {
        refuse(ask, RF_NO_MEMORY, "");
        return false;
    }
    *command = (struct rf_map_command){
        .command = RF_TOPOLOGY_PLAN,
        .entry = {.definition = rf_slice(blob->data, blob->size), .blob = blob}};
    ask->n_given = ask->n_changes - 1;
    return true;
}

/* Gives the machine the next command. It runs in a later turn of the loop: this may be called from one of its steps. */
static void give_next(struct rf_control_host *host, struct rf_topology_ask *ask)
{
    struct rf_topology_change *change = &ask->changes[ask->n_given];
    enum rf_topology_command   command = change->command;
    struct rf_event            event = {.kind = RF_EV_TOPOLOGY, .now = rf_clock_now()};
    rf_assert(ask->n_given < ask->n_changes && ask->ticket == 0);
    if (ask->n_given == 0 && atomic_load(&host->base.server->left)) {
        refuse(
            ask, RF_NODE_LEFT,
            "this node has left the cluster, and does not see who is alive there: ask another node");
        return;
    }
    if (atomic_load(&host->base.server->second_cluster)) {
        refuse(ask, RF_NODE_LEFT, RF_SECOND_CLUSTER);
        return;
    }
    if (ask->n_given == 0 && !may_begin(host, ask)) {
        return;
    }
    if (command == RF_TOPOLOGY_COMMIT && rf_topology_lacks_owners(host, ask->why)) {
        ask->rc = RF_CONFLICT;
        return;
    }
    event.as.topology.command = command;
    event.as.topology.owners_min = most_copies(host);
    if (!take_definition(host, ask, change, &event.as.topology) ||
        !take_nodes(host, ask, change, &event.as.topology.node, &event.as.topology.instead_of)) {
        return;
    }
    if (ask->dry_run) {
        rf_blob_drop(event.as.topology.entry.blob);
        ask->n_given = ask->n_changes;
        return;
    }
    if (command == RF_TOPOLOGY_RECOVER) {
        if (!take_survivors(host, ask)) {
            return;
        }
        ask->n_given = ask->n_changes - 1; /* they are one command */
    }
    if (is_one_plan(ask) && !take_plan(host, ask, &event.as.topology)) {
        return;
    }
    ask->n_given++;
    ask->ticket = ++host->topology.last_ticket;
    ask->until_us = event.now.mono_us + AGREE_WITHIN_US;
    event.as.topology.ticket = ask->ticket;
    rf_queue_push(&host->queue, &event);
    rf_thread_wake_at(&host->base, event.now.mono_us);
}

/* Appends the names of the voters that are up, or of those that are down. Returns their number. */
static uint32_t name_voters(const struct rf_control_host *host, bool up, struct rf_buf *text)
{
    const struct rf_map *map = rf_control_map(host->control);
    uint64_t             voters[RF_VOTERS_MAX];
    uint32_t             n = rf_map_voters(map, voters), n_named = 0;
    for (uint32_t i = 0; i < n; i++) {
        if (rf_control_has_alive(host->control, voters[i]) == up) {
            rf_buf_append_str(text, n_named++ == 0 ? "" : ", ");
            rf_buf_append_str(text, rf_map_name(map, voters[i]));
        }
    }
    rf_buf_append_str(text, n_named == 0 ? "none" : "");
    return n_named;
}

bool rf_topology_lacks_majority(const struct rf_control_host *host, char ret_why[320])
{
    struct rf_buf down = {0}, up = {0};
    uint32_t      n_down = name_voters(host, false, &down), n_up = name_voters(host, true, &up);
    snprintf(ret_why, 320,
             "a change needs a majority of the %u nodes that vote. Down: %.*s. Up: "
             "%.*s. If too many are permanently lost, use `ringfort cluster recover`",
             n_down + n_up, (int)down.size, (const char *)down.data, (int)up.size,
             (const char *)up.data);
    rf_buf_fini(&down);
    rf_buf_fini(&up);
    return n_down != 0 && n_down >= n_up;
}

static void refuse_without_majority(struct rf_control_host *host, struct rf_topology_ask *ask)
{
    char voters[320], why[320];
    (void)rf_topology_lacks_majority(host, voters);
    snprintf(why, sizeof(why), "the members have not agreed yet, and may do so later: %.260s",
             voters);
    refuse(ask, RF_QUORUM_UNAVAILABLE, why);
}

/* A change of a role or token waits until those of restored snapshots are inactive, or it would be deactivated with them. */
static bool waits_for_restore(struct rf_control_host *host, struct rf_topology_ask *ask)
{
    const struct rf_topology_change *change = &ask->changes[ask->n_given];
    uint64_t                         now_us = rf_clock_now().mono_us;
    if (change->command != RF_TOPOLOGY_GRANT ||
        !rf_restored_rights_defer(host, change->entry.name)) {
        return false;
    }
    ask->until_us = ask->until_us == 0 ? now_us + AGREE_WITHIN_US : ask->until_us;
    if (now_us > ask->until_us) {
        refuse_without_majority(host, ask);
    }
    return true;
}

/* Goes on with an ask as far as possible. True: it is over. */
static bool go_on(struct rf_control_host *host, struct rf_topology_ask *ask)
{
    if (host->stopping && ask->rc == RF_OK) {
        ask->ticket = 0;
        refuse(ask, RF_DRAINING,
               "the node is stopping; changes that were agreed continue without it");
    }
    if (ask->ticket != 0 && rf_clock_now().mono_us > ask->until_us) {
        ask->ticket = 0;
        refuse_without_majority(host, ask);
    }
    if (ask->rc == RF_OK && ask->ticket == 0 && ask->n_given < ask->n_changes &&
        !rf_table_change_waits(host, &ask->table, &ask->changes[ask->n_given].entry) &&
        !waits_for_restore(host, ask)) {
        give_next(host, ask);
    }
    bool moves = ask->waits && rf_map_is_moving(rf_control_map(host->control));
    if (ask->rc == RF_OK && ask->ticket == 0 && moves && rf_topology_is_stuck(host, ask->why)) {
        ask->rc = RF_CONFLICT; /* the step goes on when the node is back */
    }
    /* The client's next request may go to any thread of this node, and must find the change there. */
    bool spreads = ask->n_given != 0 && host->views_under_way != 0;
    bool waits = ask->ticket != 0 || moves || spreads || ask->n_given < ask->n_changes;
    return ask->rc != RF_OK || !waits;
}

bool rf_topology_run(struct rf_task *task, struct rf_thread *thread)
{
    struct rf_control_host *host = (struct rf_control_host *)thread;
    struct rf_topology_ask *ask = (struct rf_topology_ask *)task;
    rf_assert(thread->number == thread->server->n_shards && ask->write != NULL);
    if (host->topology.n_asks == RF_TOPOLOGY_ASKS) {
        refuse(ask, RF_OVERLOADED, "too many cluster changes are already waiting");
    }
    if (go_on(host, ask)) {
        ask->write(host, ask);
        return true;
    }
    ask->next = host->topology.asks;
    host->topology.asks = ask;
    host->topology.n_asks++;
    return false;
}

/* Ends the tasks that are over. */
static void go_on_all(struct rf_control_host *host)
{
    struct rf_topology_ask **at = &host->topology.asks;
    while (*at != NULL) {
        struct rf_topology_ask *ask = *at;
        if (!go_on(host, ask)) {
            at = &ask->next;
            continue;
        }
        rf_assert(host->topology.n_asks != 0 && ask->ticket == 0);
        *at = ask->next;
        host->topology.n_asks--;
        ask->write(host, ask);
        rf_task_end(&host->base, &ask->task);
    }
}

/* Has a member's table file got into the map while the definition was under way? That is nobody's change: it is checked again. */
static bool has_met_file(const struct rf_control_host *host, const struct rf_topology_ask *ask,
                         const struct rf_topology_change *change)
{
    if (change->command != RF_TOPOLOGY_DEFINE) {
        return false;
    }
    const struct rf_map       *map = rf_control_map(host->control);
    const char                *name = change->entry.name;
    const struct rf_map_table *table = rf_map_table(map, name);
    return table != NULL && table->file_ms != 0 && rf_map_table_digest(map, name) != ask->checked;
}

void rf_topology_done(struct rf_control_host *host, uint64_t ticket, const char *why)
{
    char text[320];
    for (struct rf_topology_ask *ask = host->topology.asks; ask != NULL; ask = ask->next) {
        if (ask->ticket == ticket && ticket != 0) {
            rf_assert(ask->n_given != 0 && ask->n_given <= ask->n_changes);
            const struct rf_topology_change *change = &ask->changes[ask->n_given - 1];
            const char                      *node =
                change->command == RF_TOPOLOGY_RECOVER || is_one_plan(ask) ? "" : change->node;
            ask->ticket = 0;
            if (why == NULL && change->command == RF_TOPOLOGY_GRANT && ask->n_expired != 0) {
                rf_log(RF_LOG_INFO, "expired_tokens_removed", "count=%u", ask->n_expired);
            }
            if (why != NULL && has_met_file(host, ask, change)) {
                ask->n_given--;
                ask->moves = false;
            } else if (why != NULL &&
                       meets_precondition(rf_control_map(host->control), ask, change)) {
                bool stalls = change->command != RF_TOPOLOGY_GRANT && is_waiting(host, text);
                snprintf(
                    text, sizeof(text), "%s%s%s%s", node, node[0] == 0 ? "" : ": ", why,
                    stalls
                        ? ". The move waits for a node that is down: `ringfort cluster status` says what to do"
                        : "");
                refuse(ask, RF_CONFLICT, text);
            }
        }
    }
}

/* ---- The log ------------------------------------------------------------------------------ */

bool rf_topology_is_replaced(const struct rf_map *map, uint64_t node)
{
    bool replaced = false;
    for (uint32_t i = 0; i < map->n; i++) {
        replaced = replaced || map->members[i].instead_of == node;
    }
    return replaced;
}

/* Appends what is planned, or what is under way: "n4 joins, n5 replaces n3, n2 leaves". Nothing: "". */
static void describe(const struct rf_map *map, struct rf_buf *text)
{
    bool moving = rf_map_is_moving(map);
    for (uint32_t i = 0; i < map->n; i++) {
        const struct rf_map_member *member = &map->members[i];
        const char *former = member->instead_of == 0 ? "" : rf_map_name(map, member->instead_of);
        bool comes = moving ? member->state == RF_MEMBER_ARRIVING
                            : member->plan == RF_PLAN_JOIN || member->plan == RF_PLAN_REPLACE;
        bool goes = moving ? member->state == RF_MEMBER_LEAVING : member->plan == RF_PLAN_LEAVE;
        if ((!comes && !goes) || (goes && rf_topology_is_replaced(map, member->node))) {
            continue;
        }
        rf_buf_append_str(text, text->size == 0 ? "" : ", ");
        rf_buf_append_str(text, member->name);
        if (goes) {
            rf_buf_append_str(text, " leaves");
        } else if (former[0] == 0) {
            rf_buf_append_str(text, " joins");
        } else if (strcmp(former, member->name) == 0) {
            rf_buf_append_str(text, " gets its data again");
        } else {
            rf_buf_append_str(text, " replaces ");
            rf_buf_append_str(text, former);
        }
    }
    for (uint32_t t = 0; t < map->n_tables; t++) {
        if (map->tables[t].next != NULL) {
            rf_buf_append_str(text, text->size == 0 ? "table " : ", table ");
            rf_buf_append_str(text, map->tables[t].name);
            rf_buf_append_str(text, " changes");
        }
    }
}

/* Has the step that `before` shows ended as it was meant to? Else it was dropped. */
static bool is_finished(const struct rf_map *before, const struct rf_map *now)
{
    for (uint32_t i = 0; i < before->n; i++) {
        const struct rf_map_member *last = &before->members[i];
        const struct rf_map_member *member = rf_map_find(now, last->node);
        if (last->state == RF_MEMBER_ARRIVING) {
            return member != NULL && member->state == RF_MEMBER_NORMAL;
        }
        if (last->state == RF_MEMBER_LEAVING) {
            return member == NULL || member->state == RF_MEMBER_LEFT;
        }
    }
    for (uint32_t t = 0; t < before->n_tables; t++) {
        const struct rf_map_table *last = &before->tables[t];
        const struct rf_map_table *table = rf_map_table(now, last->name);
        if (last->next != NULL) {
            return table != NULL && table->text != NULL && table->places == last->next_places &&
                   rf_slice_eq(rf_slice(table->text->data, table->text->size),
                               rf_slice(last->next->data, last->next->size));
        }
    }
    return false;
}

static void log_map(const struct rf_map *before, const struct rf_map *now)
{
    struct rf_buf was = {0}, is = {0};
    bool          moved = rf_map_is_moving(before), moves = rf_map_is_moving(now);
    describe(before, &was);
    describe(now, &is);
    if (moved && now->layout != before->layout) {
        bool finished = is_finished(before, now);
        rf_log(RF_LOG_INFO, finished ? "topology_done" : "topology_dropped",
               "epoch=%llu step=\"%.*s\"", (unsigned long long)now->epoch, (int)was.size,
               (const char *)was.data);
    }
    if (moves && now->layout != before->layout) {
        rf_log(RF_LOG_INFO, "topology_begins",
               "epoch=%llu step=\"%.*s\" text=\"data is being streamed; "
               "`ringfort cluster status` shows the progress\"",
               (unsigned long long)now->epoch, (int)is.size, (const char *)is.data);
    } else if (!moves) {
        rf_log(RF_LOG_INFO, "map", "epoch=%llu planned=\"%.*s\"", (unsigned long long)now->epoch,
               (int)is.size, (const char *)is.data);
    }
    rf_buf_fini(&was);
    rf_buf_fini(&is);
}

static void watch_self(struct rf_control_host *host, const struct rf_map *map)
{
    struct rf_server *server = host->base.server;
    if (rf_map_is_gone(map, rf_db_node(server->db)) && !atomic_exchange(&server->left, true)) {
        rf_log(RF_LOG_WARN, "left",
               "text=\"this node has left the cluster: its data is no longer "
               "used, and it serves no requests. Stop it; with an empty data "
               "directory and members among its seeds it can join again\"");
    }
}

void rf_topology_watch(struct rf_control_host *host)
{
    const struct rf_map *map = rf_control_map(host->control);
    struct rf_map        copy = {0};
    char                 why[320];
    uint64_t             now_us = rf_clock_now().mono_us, since_us = host->topology.stuck_since_us;
    if (now_us >= host->topology.look_us || map->epoch != host->topology.map.epoch) {
        host->topology.look_us = now_us + LOOK_US;
        host->topology.stuck_since_us = !is_waiting(host, why) ? 0
                                        : since_us == 0        ? now_us
                                                               : since_us;
    }
    if (map->epoch != host->topology.map.epoch && rf_ok(rf_map_copy(map, &copy))) {
        log_map(&host->topology.map, map);
        watch_self(host, map);
        rf_map_fini(&host->topology.map);
        host->topology.map = copy;
    }
    go_on_all(host);
}

void rf_topology_fini(struct rf_control_host *host)
{
    rf_assert(host->topology.n_asks == 0);
    rf_buf_fini(&host->topology.stall);
    rf_map_fini(&host->topology.map);
}
