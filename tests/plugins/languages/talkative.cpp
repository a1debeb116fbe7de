/* Prints a debug message for each call, and crashes in memcpy on a long value. It is valid C, too. */
#include <ringfort/plugin.h>

static int32_t merge(const struct rf_conflict_in *in, struct rf_conflict_out *out)
{
    struct rf_bytes latest = rf_value(in, in->n_values - 1)->bytes;
    void *volatile nowhere = (void *)8;
    rf_debug(in->arena, "%lu bytes, 100%%s", latest.size);
    if (latest.size > 1000) {
        memcpy(nowhere, latest.data, latest.size); // crashes
    }
    return rf_put(out, latest.data, latest.size);
}

RF_CONFLICT_PLUGIN("my-plugin", "1", .merge = merge);
