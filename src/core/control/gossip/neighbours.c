#include "core/control/gossip/neighbours.h"

#include "core/control/machine.h"

#define NEIGHBOURS 8u
#define DRAWS_MAX 64u
#define FIRST_COLLECTING RF_RELEASE(0, 4, 0)

static bool answers(const struct rf_control *control, const struct rf_node_entry *entry)
{
    return entry != NULL && entry->node != control->config.self.node &&
           rf_entry_is_reachable(entry) && entry->probe == RF_PROBE_NONE;
}

/* Each neighbour is the first member that answers in a fixed sequence. So one that fails has a stand-in until it returns. */
struct rf_node_entry *rf_neighbours_draw(struct rf_control *control)
{
    struct rf_members *members = &control->members;
    if (members->n > RF_SMALL_CLUSTER_MAX) {
        struct rf_rng sequence = {.state = control->config.self.node +
                                           rf_rng_below(&control->rng, NEIGHBOURS)};
        for (uint32_t i = 0; i < DRAWS_MAX; i++) {
            struct rf_node_entry *entry = rf_members_at_slot(members, rf_rng_next(&sequence));
            if (answers(control, entry)) {
                return entry;
            }
        }
    }
    return &members->entries[rf_rng_below(&control->rng, members->n)];
}

bool rf_control_uses_collectors(const struct rf_control *control, uint32_t index)
{
    return rf_control_release(control, index) >= FIRST_COLLECTING;
}

uint64_t rf_control_collector(const struct rf_control *control, uint32_t turn)
{
    uint64_t collectors[RF_VOTERS_MAX];
    uint32_t n = 0, index = 0;
    for (uint32_t i = 0; i < control->maps.n_voters && control->members.n > RF_SMALL_CLUSTER_MAX;
         i++) {
        if (rf_control_find(control, control->maps.voters[i], &index) &&
            answers(control, &control->members.entries[index]) &&
            rf_control_uses_collectors(control, index)) {
            collectors[n++] = control->maps.voters[i];
        }
    }
    return n == 0 ? 0 : collectors[((control->config.self.node >> 8) + turn) % n];
}
