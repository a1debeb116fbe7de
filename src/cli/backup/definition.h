/* The definition that a restored table gets. */
#ifndef RF_CLI_BACKUP_DEFINITION_H
#define RF_CLI_BACKUP_DEFINITION_H

#include <jansson.h>

#include "base/error.h"
#include "config/table_config.h"

struct rf_definition {
    struct rf_document     document;
    struct rf_table_config config;
};

/* It is to be freed in any case. */
bool rf_definition_parse(const char *text, struct rf_definition *ret_definition,
                         struct rf_err *error);
void rf_definition_fini(struct rf_definition *definition);
/* The texts of a table file by the names of their tables; the caller releases the object. NULL: it fails. */
json_t *rf_definitions_load(const char *path, struct rf_err *error);
/* Can a table with the other definition hold the saved rows? */
bool rf_definition_fits(const struct rf_definition *saved, const struct rf_definition *other,
                        struct rf_err *error);

/* What a restore changes. It also leaves out all hooks, which would send the rows to their targets again. */
struct rf_definition_edit {
    const char                *name;
    int64_t                    copies;
    const struct rf_restoring *restoring;     /* NULL: the table is open */
    bool                       keeps_regions; /* else `copies` replaces them */
    const struct rf_addresses *origins; /* its `restored_from`, if they are more than it has */
};

/* Replaces the contents of the buffer. A definition that needs no change keeps its text, with its comments. */
void rf_definition_write(const struct rf_definition      *definition,
                         const struct rf_definition_edit *edit, struct rf_buf *ret_text);

#endif
