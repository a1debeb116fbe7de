/* Shipped plugins for unit tests. */
#ifndef RF_PLUGIN_UTIL_H
#define RF_PLUGIN_UTIL_H

#include "test_util.h"

#include "base/mem.h"
#include "plugins/load/loader.h"

/* A plugin with default options. The caller frees it with rf_mem_free. */
static inline struct rf_plugin_use *test_plugin(struct rf_registry *registry, enum rf_kind kind,
                                                const char *name)
{
    const struct rf_plugin *plugin = NULL;
    struct rf_plugin_use   *use = NULL;
    struct rf_problems      problems = {0};
    char                    why[512];
    if (!rf_ok(rf_registry_get(registry, kind, name, &plugin, why))) {
        fail_msg("%s", why);
    }
    assert_rc_ok(rf_plugin_use_new(plugin, "t", 1, NULL, NULL, &use, &problems));
    return use;
}

#endif
