/* The question has no body; its request id names the generation of the member. Answer: u32 release, u32 features. */
#include "core/control/topology/releases.h"

#include "core/control/machine.h"

#define ASKED_MAX 8u /* in a round: all of 1,200 members know each other's after 150 rounds */
#define FIRST_RELEASE RF_RELEASE(0, 1, 0)

void rf_releases_round(struct rf_control *control)
{
    struct rf_releases *self = &control->releases;
    struct rf_members  *members = &control->members;
    uint32_t            n_asked = 0;
    if (!self->wanted && self->set_hash == members->set_hash) {
        return;
    }
    self->wanted = false;
    self->set_hash = members->set_hash;
    for (uint32_t i = 0; i < members->n && n_asked < ASKED_MAX; i++) {
        self->next = (self->next + 1) % members->n;
        const struct rf_node_entry *entry = &members->entries[self->next];
        uint32_t                    generation = (uint32_t)rf_entry_member(entry)->generation;
        if (self->next == members->self || entry->release_generation == generation) {
            continue;
        }
        self->wanted = true;
        if (entry->alive) {
            rf_control_send(control, entry->node, RF_MSG_RELEASE, NULL)->request_id =
                rf_id_pack((struct rf_id){.machine = RF_CONTROL_SHARD, .generation = generation});
            n_asked++;
        }
    }
}

static void answer(struct rf_control *control, const struct rf_message *question)
{
    struct rf_buf *body = rf_control_body(control);
    if (body != NULL) {
        rf_put_u32(body, control->config.release);
        rf_put_u32(body, control->config.features);
        rf_control_answer(control, question, RF_MSG_RELEASE_ACK, body)->request_id =
            question->request_id;
    }
}

void rf_releases_message(struct rf_control *control, const struct rf_message *message)
{
    if (message->kind == RF_MSG_RELEASE) {
        answer(control, message);
        return;
    }
    struct rf_node_entry *entry = rf_members_by_node(&control->members, message->from);
    struct rf_reader      reader = rf_reader(message->body);
    bool                  says = message->kind == RF_MSG_RELEASE_ACK;
    uint32_t              release = says ? rf_get_u32(&reader) : FIRST_RELEASE;
    uint32_t              features = says ? rf_get_u32(&reader) : 0;
    uint32_t              generation = rf_id_unpack(message->request_id).generation;
    if (entry == NULL || reader.bad || generation != rf_entry_member(entry)->generation ||
        generation == entry->release_generation) {
        return;
    }
    control->stats.releases_learned += release != entry->release || features != entry->features;
    entry->release = release;
    entry->features = features;
    entry->release_generation = generation;
}

uint32_t rf_control_release(const struct rf_control *control, uint32_t index)
{
    rf_assert(index < control->members.n);
    return index == control->members.self ? control->config.release
                                          : control->members.entries[index].release;
}

const char *rf_control_lacks(const struct rf_control *control, uint32_t features, bool live_only)
{
    const struct rf_members *members = &control->members;
    const struct rf_map     *map = &control->maps.map;
    if ((map->features & features) == features) {
        return NULL;
    }
    for (uint32_t i = 0; i < members->n; i++) {
        const struct rf_node_entry *entry = &members->entries[i];
        uint32_t has = i == members->self ? control->config.features : entry->features;
        if ((has & features) != features && (entry->alive || !live_only)) {
            return rf_entry_member(entry)->name;
        }
    }
    for (uint32_t i = 0; i < map->n && !live_only; i++) { /* owners that this node has not met */
        const struct rf_map_member *member = &map->members[i];
        if (rf_members_by_name(members, member->name) == NULL &&
            !rf_map_is_gone(map, member->node)) {
            return member->name;
        }
    }
    return NULL;
}
