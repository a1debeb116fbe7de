/* The next nodes on the ring whose racks are in the table's region. It fails if the region has too few. */
#include <ringfort/plugin.h>

struct options {
    char region[32];
};

static int32_t place(const struct rf_placement_in *in, struct rf_placement_out *out)
{
    const struct options *options = in->options;
    uint32_t *free_from = rf_alloc(in->arena, in->n_nodes, sizeof(*free_from)); /* a position */
    uint32_t  n_inside = 0;
    if (free_from == NULL) {
        return rf_fail(&out->error, RF_FAILED, "no memory");
    }
    for (uint32_t i = 0; i < in->n_nodes; i++) {
        const char *rack = in->racks[rf_node(in, i)->rack];
        free_from[i] =
            strncmp(rack, options->region, strlen(options->region)) == 0 ? 0 : UINT32_MAX;
        n_inside += free_from[i] == 0;
    }
    if (n_inside < in->copies) {
        return rf_fail(&out->error, RF_FAILED, "the region has too few nodes");
    }
    for (uint32_t position = 0; position < in->n_positions; position++) {
        for (uint32_t at = position, n = 0; n < in->copies; at = rf_next_position(in, at)) {
            if (free_from[in->owners[at]] <= position) {
                free_from[in->owners[at]] = position + 1;
                out->replicas[position * in->copies + n++] = in->owners[at];
            }
        }
    }
    return RF_OK;
}

RF_PLACEMENT_PLUGIN("placement-region", "1.0.0", .place = place);
RF_TEXT(region, "", "only racks whose names begin so");
