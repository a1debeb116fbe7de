/* Index plugins for unit tests. */
#ifndef RF_INDEX_UTIL_H
#define RF_INDEX_UTIL_H

#include "test_util.h"

#include "plugins/call/index.h"
#include "plugins/call/quarantine.h"
#include "plugins/load/loader.h"

/* Returns the plugin with these options, without earlier failures. If it rejects them, the result is NULL and `problems` has the reason. */
static inline struct rf_plugin_use *test_index(struct rf_registry *registry, const char *name,
                                               const char *yaml, struct rf_problems *problems)
{
    const struct rf_plugin *plugin = NULL;
    struct rf_plugin_use   *use = NULL;
    struct rf_document      document;
    char                    why[512];
    if (!rf_ok(rf_registry_get(registry, RF_KIND_INDEX, name, &plugin, why))) {
        fail_msg("%s", why);
    }
    assert_rc_ok(rf_tree_parse("options", rf_slice_str(yaml), &document, problems));
    if (rf_ok(rf_plugin_use_new(plugin, "t", 1, &document.root, &document, &use, problems))) {
        (void)rf_quarantine_end(use);
    }
    rf_document_free(&document);
    return use;
}

#endif
