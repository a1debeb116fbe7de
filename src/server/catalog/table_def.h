/* A table's definition, parsed once. It does not change afterwards. Thread: any. Blocks: no. */
#ifndef RF_SERVER_CATALOG_TABLE_DEF_H
#define RF_SERVER_CATALOG_TABLE_DEF_H

#include "config/table_config.h"

struct rf_table_def {
    _Atomic uint32_t       refs;
    struct rf_document     document;
    struct rf_table_config config;   /* all zero if there are problems */
    struct rf_table_file   file;     /* points to these two */
    struct rf_problems     problems; /* of the text; plugins check their options later */
    uint32_t               features; /* that a member needs to read it (ring/features.h) */
    bool                   is_restoring;
};

/* With one reference. NULL without memory. */
struct rf_table_def *rf_table_def_parse(struct rf_slice text);
/* Both allow NULL. */
struct rf_table_def *rf_table_def_take(struct rf_table_def *def);
void                 rf_table_def_drop(struct rf_table_def *def);

#endif
