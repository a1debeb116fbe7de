#include "server/catalog/table_def.h"

#include <stdatomic.h>

#include "base/mem.h"
#include "ring/features.h"

/* The settings that were added after release 0.4.0. A definition that contains one needs its feature flag, whatever the value. */
static const struct {
    const char *path; /* path of the setting, or of its section */
    uint32_t    feature;
} later_settings[] = {
    {"restored_from", RF_FEATURE_RESTORED_FROM},
    {"indexes", RF_FEATURE_INDEXES},
    {"restoring.until", RF_FEATURE_RESTORE_UNTIL},
    {"restoring.batch", RF_FEATURE_RESTORE_UNTIL},
};

static uint32_t features_of(const struct rf_table_def *def)
{
    uint32_t features = 0;
    for (size_t i = 0; i < sizeof(later_settings) / sizeof(later_settings[0]); i++) {
        if (rf_tree_find(&def->document, later_settings[i].path) != NULL) {
            features |= later_settings[i].feature;
        }
    }
    return features;
}

struct rf_table_def *rf_table_def_parse(struct rf_slice text)
{
    struct rf_table_def *def = RF_NEW(struct rf_table_def);
    if (def == NULL) {
        return NULL;
    }
    def->refs = 1;
    def->file = (struct rf_table_file){"definition", &def->config, &def->document};
    if (rf_ok(rf_table_config_parse(def->file.path, text, &def->config, &def->document,
                                    &def->problems))) {
        def->features = features_of(def);
        def->is_restoring = rf_is_restoring(&def->config.restoring);
    }
    return def;
}

struct rf_table_def *rf_table_def_take(struct rf_table_def *def)
{
    if (def != NULL) {
        atomic_fetch_add(&def->refs, 1);
    }
    return def;
}

void rf_table_def_drop(struct rf_table_def *def)
{
    if (def != NULL && atomic_fetch_sub(&def->refs, 1) == 1) {
        rf_document_free(&def->document);
        rf_problems_fini(&def->problems);
        rf_mem_free(def);
    }
}
