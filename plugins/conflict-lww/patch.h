/* Applies a JSON Patch or a merge patch to an item: all of it, or nothing. */
#ifndef CONFLICT_LWW_PATCH_H
#define CONFLICT_LWW_PATCH_H

#include <ringfort/plugin.h>

/* The plugin's `update`. RF_BAD_VALUE: the patch is wrong. RF_REFUSED: it does not fit the item. */
int32_t patch_item(const struct rf_conflict_in *in, struct rf_conflict_out *out);

#endif
