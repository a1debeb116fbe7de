/* The options of `import` that describe the format of its input. */
#ifndef RF_CLI_IMPORT_FORM_H
#define RF_CLI_IMPORT_FORM_H

#include "cli/command/command.h"
#include "cli/import/sort_key.h"

#define RF_KEY_PARTS_MAX 16

enum rf_origin { RF_FROM_ANY, RF_FROM_DYNAMODB, RF_FROM_MONGODB, RF_FROM_CASSANDRA };

struct rf_form {
    enum rf_origin from;
    /* If empty, the records are items and not arbitrary documents. */
    struct rf_cli_list key_fields;
    /* The zero-padded width of each key field; 0: no padding. */
    size_t           digits[RF_KEY_PARTS_MAX];
    enum rf_key_type key_types[RF_KEY_PARTS_MAX];
    const char      *expires_field; /* the member that has the item's expiry time, or NULL */
    const char      *null;          /* the text of a CSV cell that stands for null, or NULL */
    /* --columns: the header for an input without one, or NULL. */
    const char        *columns;
    struct rf_cli_list numbers, literals; /* each entry is a comma-separated list of column names */
    bool               backslashes;
};

#endif
