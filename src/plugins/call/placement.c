#include "plugins/call/placement.h"

#include <string.h>

#include "plugins/call/answer.h"
#include "plugins/call/arena.h"

/* Which rule does the table break? NULL: none. */
static const char *find_fault(const struct rf_placement_in *in, const uint16_t *replicas)
{
    for (uint32_t position = 0; position < in->n_positions; position++) {
        const uint16_t *chosen = replicas + (size_t)position * in->copies;
        for (uint32_t i = 0; i < in->copies; i++) {
            if (chosen[i] >= in->n_nodes) {
                return "a token range is assigned to a node that does not exist";
            }
            for (uint32_t j = 0; j < i; j++) {
                if (chosen[i] == chosen[j]) {
                    return "a token range is assigned to the same node twice";
                }
            }
        }
    }
    return NULL;
}

struct rf_result rf_placement_place(struct rf_plugin_use *use, struct rf_placement_in *in,
                                    uint16_t *ret_replicas)
{
    const struct rf_placement_ops *ops = use->ops;
    size_t                         scratch_size = (size_t)in->n_nodes * 64;
    size_t                   table_size = (size_t)in->n_positions * in->copies * sizeof(uint16_t);
    struct rf_placement_out *out = rf_guard_memory(sizeof(*out) + scratch_size + table_size);
    if (out == NULL) {
        return rf_result(RF_NO_MEMORY);
    }
    uint8_t  *scratch = (uint8_t *)(out + 1);
    uint16_t *replicas = (uint16_t *)(void *)(scratch + scratch_size);
    in->size = sizeof(*in);
    in->node_size = sizeof(*in->nodes);
    in->options = use->options;
    in->scratch = scratch;
    in->arena = &rf_plugin_arena;
    out->size = sizeof(*out);
    out->replicas = replicas;
    if (!rf_policy_ask(use, RF_OP_PLACE, (const void *)(uintptr_t)ops->place, in, out,
                       &out->error)) {
        return rf_result(RF_PLUGIN_REFUSED);
    }
    const char *fault = find_fault(in, replicas);
    if (fault != NULL) {
        rf_guard_blame_call(use, RF_OP_PLACE, in, fault);
        return rf_result(RF_PLUGIN_REFUSED);
    }
    memcpy(ret_replicas, replicas, table_size);
    return rf_result(RF_OK);
}
