#include "core/control/topology/split.h"

#include "core/control/machine.h"

/* The interval between notices to members that departed long ago. */
#define SELDOM_US (30u * (uint64_t)RF_SECOND_US)
/* The highest epoch accepted from the other side, which may be faulty. */
#define EPOCH_MAX (UINT64_C(1) << 48)

static bool is_gone(const struct rf_control *control, uint64_t node)
{
    return rf_map_is_gone(rf_maps_newest(control), node);
}

/* Returns NULL if this step has no room for a message, or if this node has left and so represents neither side. */
static struct rf_buf *make_body(struct rf_control *control, bool has_removed)
{
    struct rf_buf *body = is_gone(control, control->config.self.node)
                              ? NULL
                              : rf_maps_body(control, RF_MAP_GONE, rf_maps_newest(control)->epoch);
    if (body != NULL) {
        rf_put_u8(body, has_removed);
    }
    return body;
}

/* Returns true if a current member has this address, which it may have taken over from a departed node. */
static bool is_address_in_use(const struct rf_members *members, const char *address)
{
    bool is_used = false;
    for (uint32_t i = 0; i < members->n && !is_used; i++) {
        is_used = strcmp(rf_entry_member(&members->entries[i])->peer_addr, address) == 0;
    }
    return is_used;
}

/* Tells departed members that they were removed. A network partition may outlast the hour in which calls.h contacts them, so this continues
 * indefinitely, at a low rate. */
static void tell_departed(struct rf_control *control)
{
    struct rf_buf *body = make_body(control, true);
    bool           is_recent = rf_control_split(control) != NULL ||
                               control->now.mono_us - control->calls.began_us < RF_DEPARTED_US;
    for (uint32_t i = 0; i < rf_calls_n_departed(&control->calls) && body != NULL; i++) {
        const struct rf_departed *one = &control->calls.departed[i];
        if (!is_address_in_use(&control->members, one->member.peer_addr)) {
            rf_control_send_to(control, one->member.node, one->member.peer_addr, RF_MSG_MAP, body);
        }
        is_recent = is_recent || control->now.mono_us < one->until_us;
    }
    control->split.tell_us = control->now.mono_us + (is_recent ? 0 : SELDOM_US);
}

/* Proposes this side's cluster map with an epoch above the other side's. The voters must agree, so a few nodes that reappear after a loss cannot stop
 * the side that has recovered. */
static void outbid(struct rf_control *control)
{
    struct rf_map next = {0};
    if (rf_maps_has_majority(control) && rf_ok(rf_map_copy(&control->maps.map, &next))) {
        next.epoch = control->split.outbid_epoch + RF_MAP_JUMP;
        rf_proposals_make(control, &next);
    }
}

void rf_split_round(struct rf_control *control)
{
    const struct rf_map *map = rf_maps_newest(control);
    if (rf_map_was_recovered(map) && control->calls.n_departed != 0 &&
        control->now.mono_us >= control->split.tell_us) {
        tell_departed(control);
    }
    if (rf_control_split(control) != NULL && control->split.outbid_epoch >= map->epoch) {
        outbid(control);
    }
}

void rf_split_answer(struct rf_control *control, const struct rf_message *introduction)
{
    struct rf_buf *body = make_body(control, true);
    if (body != NULL) {
        rf_control_answer(control, introduction, RF_MSG_MAP, body);
    }
}

void rf_split_message(struct rf_control *control, const struct rf_message *message)
{
    struct rf_reader reader = rf_reader(message->body);
    (void)rf_get_u8(&reader);
    uint64_t             cluster = rf_get_u64(&reader);
    uint64_t             epoch = rf_get_varint(&reader);
    struct rf_split     *self = &control->split;
    const struct rf_map *map = rf_maps_newest(control);
    const char          *name = rf_map_name(map, message->from);
    bool                 is_removed = rf_get_u8(&reader) != 0;
    bool                 has_removed = is_gone(control, message->from);
    if (reader.bad || cluster != control->cluster || map->epoch == 0 || epoch > EPOCH_MAX ||
        is_gone(control, control->config.self.node)) {
        return;
    }
    /* If this side has not removed the sender and the sender's cluster map is newer, fetching that map resolves the split. */
    if (!has_removed && epoch > map->epoch) {
        rf_maps_note(control, message->from, epoch);
        return;
    }
    if (!is_removed && (!has_removed || epoch < map->epoch)) {
        return;
    }
    self->heard_us = control->now.mono_us;
    self->outbid_epoch = is_removed ? 0 : epoch;
    memcpy(self->peer, name, strlen(name) + 1);
    struct rf_buf *body = message->kind == RF_MSG_MAP ? make_body(control, has_removed) : NULL;
    if (body != NULL) {
        rf_control_answer(control, message, RF_MSG_MAP_ACK, body);
    }
}

const char *rf_control_split(const struct rf_control *control)
{
    const struct rf_split *self = &control->split;
    bool is_heard = self->heard_us != 0 &&
                    control->now.mono_us - self->heard_us < 2 * control->config.dead_after_us;
    return is_heard && !is_gone(control, control->config.self.node) ? self->peer : NULL;
}
