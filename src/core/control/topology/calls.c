/* Implements calls.h. A call is an introduction message (forming.c) that is sent to an address, with the hash of the missing member's name
 * in its seed field. */
#include "core/control/topology/calls.h"

#include "core/control/machine.h"

#define CALLED_MAX 4u /* the most missing members contacted in one round */
#define WAIT_ROUNDS 2u
#define YOUNG_US (86400u * (uint64_t)RF_SECOND_US)

/* Selects the members to call (send an introduction to) in this gossip round: those that are down, have a broken link, or departed recently. Returns
 * their number. */
static uint32_t choose(struct rf_control *control, const struct rf_member *ret_called[CALLED_MAX])
{
    struct rf_calls   *self = &control->calls;
    struct rf_members *members = &control->members;
    uint32_t           n = 0;
    for (uint32_t i = 0; i < members->n && n < CALLED_MAX; i++) {
        self->next = (self->next + 1) % members->n;
        const struct rf_node_entry *entry = &members->entries[self->next];
        if (!entry->alive || entry->link_broke) {
            ret_called[n++] = rf_entry_member(entry);
        }
    }
    for (uint32_t i = 0; i < RF_DEPARTED_MAX && n < CALLED_MAX; i++) {
        const struct rf_departed *one = &self->departed[i];
        if (control->now.mono_us < one->until_us &&
            rf_members_by_name(members, one->member.name) == NULL) {
            ret_called[n++] = &one->member;
        }
    }
    return n;
}

void rf_calls_round(struct rf_control *control, rf_introduction *introduction)
{
    const struct rf_member *called[CALLED_MAX];
    uint32_t                n =
        rf_maps_is_voter(&control->maps, control->config.self.node) ? choose(control, called) : 0;
    struct rf_buf *body = n == 0 ? NULL : introduction(control);
    for (uint32_t i = 0; i < n && body != NULL; i++) {
        rf_control_send_to(control, called[i]->node, called[i]->peer_addr, RF_MSG_FORM_ASK, body)
            ->seed = rf_member_name_hash(called[i]->name);
    }
}

void rf_calls_note_departed(struct rf_control *control)
{
    struct rf_calls     *self = &control->calls;
    const struct rf_map *map = &control->maps.map;
    for (uint32_t i = 0;
         i < control->members.n && rf_maps_is_voter(&control->maps, control->config.self.node);
         i++) {
        const struct rf_member *member = rf_entry_member(&control->members.entries[i]);
        if (rf_map_is_gone(map, member->node) && rf_map_by_name(map, member->name) == NULL) {
            self->departed[self->n_departed++ % RF_DEPARTED_MAX] =
                (struct rf_departed){*member, control->now.mono_us + RF_DEPARTED_US};
        }
    }
}

void rf_calls_link_broke(struct rf_control *control, uint64_t node)
{
    struct rf_node_entry *entry = rf_members_by_node(&control->members, node);
    if (entry != NULL && node != control->config.self.node) {
        entry->link_broke = true;
    }
}

void rf_calls_note_stranger(struct rf_control *control, const struct rf_message *message)
{
    if (control->cluster == 0 && message->kind == RF_MSG_GOSSIP_SYN) {
        control->calls.gossip_us = control->now.mono_us;
    }
}

/* Returns true if this cluster may have been founded by mistake. A forgotten node of an earlier cluster may contact this node too, and must not stop a
 * cluster that has long been in use. */
static bool may_be_founded_in_error(const struct rf_control *control)
{
    bool young = control->config.self.generation == 1 &&
                 control->now.mono_us - control->calls.began_us < YOUNG_US;
    return young || control->members.n == 1 || control->calls.had_rival;
}

void rf_calls_answer(struct rf_control *control, const struct rf_member *caller)
{
    struct rf_calls *self = &control->calls;
    self->called_us = control->now.mono_us;
    memcpy(self->caller, caller->peer_addr, sizeof(self->caller));
    if (control->cluster != 0 && self->rival[0] == 0 && may_be_founded_in_error(control) &&
        rf_members_by_name(&control->members, caller->name) == NULL) {
        memcpy(self->rival, caller->name, sizeof(self->rival));
        (void)rf_state_touch(control);
    }
}

const char *rf_calls_caller(const struct rf_control *control)
{
    const struct rf_calls *self = &control->calls;
    bool lately = self->called_us != 0 &&
                  control->now.mono_us - self->called_us < control->config.dead_after_us;
    return lately ? self->caller : NULL;
}

static bool has_waited(const struct rf_control *control)
{
    const struct rf_calls *self = &control->calls;
    uint64_t since_us = self->gossip_us > self->began_us ? self->gossip_us : self->began_us;
    return control->now.mono_us - since_us >=
           WAIT_ROUNDS * control->config.gossip_interval_us + RF_FORM_INTERVAL_US;
}

bool rf_calls_are_over(const struct rf_control *control)
{
    return control->calls.began_us != 0 && has_waited(control) && rf_calls_caller(control) == NULL;
}

void rf_calls_run(struct rf_control *control)
{
    struct rf_calls *self = &control->calls;
    if (self->began_us == 0) {
        self->began_us = control->now.mono_us;
    }
    if (rf_calls_hold_back(control) && has_waited(control)) {
        self->had_rival = false;
        (void)rf_state_touch(control);
    }
}

bool rf_calls_hold_back(const struct rf_control *control)
{
    return control->calls.had_rival && control->calls.rival[0] == 0;
}

const char *rf_control_rival(const struct rf_control *control)
{
    return control->calls.rival[0] != 0 ? control->calls.rival : NULL;
}
