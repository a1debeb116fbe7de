#include "plugins/load/abi1.h"

#include <string.h>

#include "plugins/call/compaction.h"
#include "plugins/call/switch.h"

/* ---- The structs of ABI 1.0, as in tests/abi/1.0/ringfort/plugin.h --------------------------- */

#define MAGIC UINT64_C(0x74726f6674676e69)
#define NEWEST_WINS 1u
#define NEED_MORE 2
#define OPTION_SIZE 360u

struct note {
    uint64_t magic;
    uint16_t major, minor, kind, reserved;
    uint32_t ops_size, option_size;
    char     name[64], version[32];
};

struct host {
    uint32_t size;
    uint16_t major, minor;
    void (*error)(const struct host *host, const char *text);
    struct rf_error *to; /* behind `size`: the plugin does not know of it */
};

struct item {
    uint64_t       hlc, writer, expiry_ms;
    const uint8_t *value;
    uint32_t       value_size, flags;
};

struct candidate {
    uint64_t    node;
    const char *name, *rack;
};

struct run {
    uint64_t id, size_bytes, rows, tombstones, first_token, last_token, min_hlc, max_hlc;
    uint64_t max_expiry_ms;
    uint32_t level, busy;
    uint64_t expired_rows, purgeable_rows;
};

struct plan {
    uint32_t size, n_inputs, output_level, reserved;
    uint64_t output_max_bytes;
};

struct rf_abi1_ops {
    uint32_t size, options_size;
    uint64_t capabilities;
    int32_t (*check)(const struct host *, const void *options);
    union {
        int32_t (*merge)(const struct host *, const void *options, const struct item *, uint32_t,
                         uint32_t n, uint32_t *ret_survivors, uint32_t *ret_n);
        int32_t (*choose)(const struct host *, const void *options, const struct candidate *,
                          uint32_t, uint32_t n_candidates, uint32_t n_total, uint32_t n,
                          uint32_t *ret_chosen);
        int32_t (*pick)(const struct host *, const void *options, const struct run *, uint32_t,
                        uint32_t n, uint32_t *ret_inputs, struct plan *ret_plan);
    };
    /* Only the table of a compaction plugin goes on. */
    int32_t (*score)(const struct host *, const void *options, const struct run *, uint32_t,
                     uint32_t n, uint32_t *ret_score);
};

/* clang-format off */
const char *const rf_abi1_symbols[] = {
    "snprintf", "vsnprintf", "__snprintf_chk", "__vsnprintf_chk", "acos", "asin", "atan", "atan2", "cbrt", "copysign", "cos",
    "cosh", "erf", "exp", "exp2", "expm1", "fma", "fmod", "frexp", "hypot", "ldexp", "log", "log10", "log1p", "log2", "lround",
    "llround", "modf", "pow", "remainder", "rint", "round", "scalbn", "sin", "sinh", "sqrt", "tan", "tanh", NULL};
/* clang-format on */

/* ---- Calls -------------------------------------------------------------------------------- */

/* These functions run under the guard in the plugin's place. */

#define RUNS_MAX 512u /* as many as a strategy is shown; they take 48 KiB of the guard's stack */
/* Candidates that a placement sees first. Its choice may depend on that, and stored rows lie where it chose. */
#define FIRST_VIEW 8u

/* Every call gets the options, which lie in the use of the plugin. */
RF_GUARDED static const struct rf_abi1_ops *ops_of(const void *options)
{
    const struct rf_plugin_use *use =
        (const void *)((const char *)options - offsetof(struct rf_plugin_use, options));
    const struct rf_plugin *plugin =
        (const void *)((const char *)use->ops - offsetof(struct rf_plugin, ops));
    return plugin->abi1;
}

RF_GUARDED static void take_error(const struct host *host, const char *text)
{
    size_t n = 0;
    for (; text[n] != 0 && n + 1 < sizeof(host->to->text); n++) {
        host->to->text[n] = text[n];
    }
    host->to->text[n] = 0;
}

RF_GUARDED static struct host host_for(struct rf_error *error)
{
    return (struct host){offsetof(struct host, to), 1, 0, take_error, error};
}

RF_GUARDED static int32_t check(const void *options, struct rf_error *error)
{
    struct host host = host_for(error);
    return ops_of(options)->check(&host, options) == 0 ? (int32_t)RF_OK : RF_BAD_OPTIONS;
}

RF_GUARDED static int32_t merge(const struct rf_conflict_in *in, struct rf_conflict_out *out)
{
    struct host  host = host_for(&out->error);
    struct item *items = in->scratch;
    for (uint32_t i = 0; i < in->n_values; i++) {
        const struct rf_value *value = &in->values[i];
        items[i] = (struct item){.hlc = value->dot.stamp,
                                 .writer = value->dot.store,
                                 .expiry_ms = value->expiry_ms,
                                 .value = value->bytes.data,
                                 .value_size = (uint32_t)value->bytes.size};
    }
    const struct rf_abi1_ops *ops = ops_of(in->options);
    int32_t rc = ops->merge(&host, in->options, items, sizeof(*items), in->n_values, out->kept,
                            &out->n_kept);
    return rc == 0 ? (int32_t)RF_OK : RF_FAILED;
}

/* ABI 1.0 did not show the free space, so a plan that exceeds it is no fault: the merge waits. */
RF_GUARDED static bool has_room(const struct rf_compaction_in *in, const uint32_t *inputs,
                                uint32_t n)
{
    uint64_t bytes = 0;
    for (uint32_t i = 0; i < n && i < in->n_runs; i++) {
        bytes += inputs[i] < in->n_runs ? in->runs[inputs[i]].size_bytes : 0;
    }
    return bytes <= in->free_bytes;
}

RF_GUARDED static int32_t pick(const struct rf_compaction_in *in, struct rf_compaction_out *out)
{
    const struct rf_abi1_ops *ops = ops_of(in->options);
    const uint64_t           *tombstones = ((const struct rf_compaction_call *)in)->tombstones;
    struct host               host = host_for(&out->error);
    struct plan               plan = {.size = sizeof(plan)};
    struct run                runs[RUNS_MAX];
    uint32_t                  n = in->n_runs < RUNS_MAX ? in->n_runs : RUNS_MAX;
    if (n == 0) {
        return RF_OK;
    }
    for (uint32_t i = 0; i < n; i++) {
        const struct rf_run *run = &in->runs[i];
        runs[i] = (struct run){.id = run->id,
                               .size_bytes = run->size_bytes,
                               .rows = run->rows,
                               .tombstones = tombstones == NULL ? 0 : tombstones[i],
                               .first_token = run->first_token,
                               .last_token = run->last_token,
                               .min_hlc = run->min_stamp,
                               .max_hlc = run->max_stamp,
                               .max_expiry_ms = run->max_expiry_ms,
                               .level = run->level,
                               .busy = run->busy,
                               .expired_rows = run->expired_rows,
                               .purgeable_rows = run->purgeable_rows};
    }
    if (ops->score != NULL &&
        ops->score(&host, in->options, runs, sizeof(*runs), n, &out->pressure) != 0) {
        out->pressure = 0;
    }
    if (ops->pick(&host, in->options, runs, sizeof(*runs), n, out->inputs, &plan) != 0) {
        return RF_FAILED;
    }
    out->n_inputs = has_room(in, out->inputs, plan.n_inputs) ? plan.n_inputs : 0;
    out->output_level = plan.output_level;
    out->output_max_bytes = plan.output_max_bytes;
    return RF_OK;
}

/* The arrays of a placement, one element for each node. Together they fit into the scratch memory. */
struct walk {
    struct candidate *candidates;
    uint32_t         *nodes;  /* of each candidate */
    uint32_t         *met_by; /* of each node: 1 + the last position whose walk has met it */
    uint32_t         *chosen;
};

/* Shows the plugin the distinct nodes from a position on, twice as many whenever it asks for more. */
RF_GUARDED static int32_t place_one(const struct rf_placement_in *in, const struct walk *walk,
                                    uint32_t position, struct rf_placement_out *out)
{
    const struct rf_abi1_ops *ops = ops_of(in->options);
    struct host               host = host_for(&out->error);
    uint32_t                  n = 0, at = position;
    int32_t                   rc = NEED_MORE;
    for (uint32_t view = FIRST_VIEW; rc == NEED_MORE && n < in->n_nodes; view *= 2) {
        for (; n < view && n < in->n_nodes; at = at + 1 == in->n_positions ? 0 : at + 1) {
            uint32_t              number = in->owners[at];
            const struct rf_node *node = &in->nodes[number];
            if (walk->met_by[number] != position + 1) {
                walk->met_by[number] = position + 1;
                walk->nodes[n] = number;
                walk->candidates[n++] =
                    (struct candidate){node->id, node->name, in->racks[node->rack]};
            }
        }
        rc = ops->choose(&host, in->options, walk->candidates, sizeof(struct candidate), n,
                         in->n_nodes, in->copies, walk->chosen);
    }
    for (uint32_t i = 0; i < in->copies; i++) { /* the caller refuses a node that does not exist */
        out->replicas[(size_t)position * in->copies + i] =
            (uint16_t)(walk->chosen[i] < n ? walk->nodes[walk->chosen[i]] : in->n_nodes);
    }
    return rc == 0 ? (int32_t)RF_OK : RF_FAILED;
}

RF_GUARDED static int32_t place(const struct rf_placement_in *in, struct rf_placement_out *out)
{
    struct walk walk = {.candidates = in->scratch};
    int32_t     rc = RF_OK;
    walk.nodes = (uint32_t *)(void *)(walk.candidates + in->n_nodes);
    walk.met_by = walk.nodes + in->n_nodes;
    walk.chosen = walk.met_by + in->n_nodes;
    for (uint32_t position = 0; rc == RF_OK && position < in->n_positions; position++) {
        rc = place_one(in, &walk, position, out);
    }
    return rc;
}

/* ---- Loading ------------------------------------------------------------------------------ */

bool rf_abi1_note_read(struct rf_slice body, struct rf_plugin_note *ret_note,
                       uint32_t *ret_option_size)
{
    struct note note;
    if (body.size < sizeof(note)) {
        return false;
    }
    memcpy(&note, body.data, sizeof(note));
    if (note.magic != MAGIC || note.major != 1 || note.minor != 0 ||
        note.kind > RF_KIND_PLACEMENT || note.option_size < OPTION_SIZE) {
        return false;
    }
    *ret_note = (struct rf_plugin_note){.major = 1, .kind = note.kind, .ops_size = note.ops_size};
    memcpy(ret_note->name, note.name, sizeof(note.name) - 1);
    memcpy(ret_note->version, note.version, sizeof(note.version) - 1);
    *ret_option_size = note.option_size;
    return true;
}

const char *rf_abi1_adapt(void *entry, struct rf_plugin *plugin)
{
    union {
        void *symbol;
        const struct rf_abi1_ops *(*call)(void);
    } found = {entry};
    const struct rf_abi1_ops *ops = found.call(); /* the header made it: it returns an address */
    uint16_t                  kind = plugin->notes.note.kind;
    size_t size = kind == RF_KIND_COMPACTION ? sizeof(*ops) : offsetof(struct rf_abi1_ops, score);
    if (ops == NULL || ops->size != plugin->notes.note.ops_size || ops->size < size) {
        return "its operations table is not that of ABI 1.0";
    }
    if (ops->merge == NULL) {
        return "its main operation (merge, choose or pick) is missing";
    }
    if (kind == RF_KIND_CONFLICT && (ops->capabilities & NEWEST_WINS) == 0) {
        return "a conflict plugin of ABI 1.0 must declare RF_NEWEST_WINS; to keep or merge "
               "values, write it with this server's header";
    }
    plugin->abi1 = ops;
    if (kind == RF_KIND_CONFLICT) {
        plugin->ops.conflict.capabilities = RF_LATEST_WINS;
        plugin->ops.conflict.merge = merge;
    } else if (kind == RF_KIND_COMPACTION) {
        plugin->ops.compaction.pick = pick;
    } else {
        plugin->ops.placement.place = place;
    }
    plugin->ops.conflict.check = ops->check == NULL ? NULL : check; /* the same in all kinds */
    return NULL;
}
