#include "plugins/call/compaction.h"

#include "plugins/call/answer.h"
#include "plugins/call/arena.h"

/* Which rule does the plan break? NULL: none. `taken`: a zeroed byte for each run. */
static const char *find_fault(const struct rf_compaction_in  *in,
                              const struct rf_compaction_out *plan, uint8_t *taken)
{
    uint64_t left = in->free_bytes;
    if (plan->n_inputs > in->n_runs) {
        return "the plan has more inputs than there are runs";
    }
    for (uint32_t i = 0; i < plan->n_inputs; i++) {
        uint32_t input = plan->inputs[i];
        if (input >= in->n_runs) {
            return "the plan names a run that does not exist";
        }
        if (taken[input] != 0) {
            return "the plan names a run twice";
        }
        if (in->runs[input].busy != 0) {
            return "the plan names a run that is busy";
        }
        if (in->runs[input].size_bytes > left) {
            return "the inputs are larger than the free space";
        }
        taken[input] = 1;
        left -= in->runs[input].size_bytes;
    }
    return NULL;
}

bool rf_compaction_pick(struct rf_plugin_use *use, struct rf_compaction_in *in,
                        struct rf_compaction_out *ret_plan)
{
    const struct rf_compaction_ops *ops = use->ops;
    size_t                          scratch_size = (size_t)in->n_runs * 64;
    struct rf_compaction_out       *out =
        rf_guard_memory(sizeof(*out) + scratch_size + in->n_runs * sizeof(uint32_t));
    if (out == NULL) {
        return false;
    }
    uint8_t  *scratch = (uint8_t *)(out + 1);
    uint32_t *inputs = (uint32_t *)(void *)(scratch + scratch_size);
    in->size = sizeof(*in);
    in->run_size = sizeof(*in->runs);
    in->options = use->options;
    in->scratch = scratch;
    in->arena = &rf_plugin_arena;
    out->size = sizeof(*out);
    out->inputs = inputs;
    if (!rf_policy_ask(use, RF_OP_PICK, (const void *)(uintptr_t)ops->pick, in, out, &out->error)) {
        return false;
    }
    struct rf_compaction_out plan = *out;
    plan.inputs = inputs; /* the plugin may have written another address */
    memset(scratch, 0, in->n_runs);
    const char *fault = find_fault(in, &plan, scratch);
    if (fault != NULL) {
        rf_guard_blame_call(use, RF_OP_PICK, in, fault);
        return false;
    }
    *ret_plan = plan;
    return true;
}
