/* A plugin whose table of operations ends earlier or later than that of the present header (LATER), as after a change
 * of the ABI. With RF_MINOR above 2 it has code that runs when it is loaded, and ends the process. */
#include <ringfort/plugin.h>

struct table {
    uint32_t size;
    uint32_t reserved;
    uint64_t capabilities;
    int32_t (*check)(const void *options, struct rf_error *error);
    int32_t (*merge)(const struct rf_conflict_in *in, struct rf_conflict_out *out);
#ifdef LATER
    int32_t (*change)(const struct rf_conflict_in *in, struct rf_conflict_out *out);
    int32_t (*show)(const struct rf_conflict_in *in, struct rf_conflict_out *out);
#if RF_MINOR >= 2
    int32_t (*update)(const struct rf_conflict_in *in, struct rf_conflict_out *out);
#endif
    int32_t (*later[16])(void);
#endif
};

#if RF_MINOR > 2
__attribute__((constructor)) static void run_when_loaded(void)
{
    __builtin_trap();
}
#endif

#ifdef LATER
static int32_t later(void)
{
    return RF_FAILED;
}
#define OPERATIONS .merge = merge, .later = {later, later}
#else
#define OPERATIONS .merge = merge
#endif

static int32_t merge(const struct rf_conflict_in *in, struct rf_conflict_out *out)
{
    uint32_t best = 0;
    for (uint32_t i = 1; i < in->n_values; i++) {
        if (rf_compare(rf_value(in, i)->bytes, rf_value(in, best)->bytes) > 0) {
            best = i;
        }
    }
    return rf_keep(out, best);
}

RF_PLUGIN_(RF_KIND_CONFLICT, table, "conflict-table", "1.0.0", OPERATIONS);
