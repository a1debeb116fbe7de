/* What the options of `import` say about the form of its input. */
#ifndef RF_CLI_IMPORT_FORM_H
#define RF_CLI_IMPORT_FORM_H

#include "cli/command/command.h"

#define RF_KEY_PARTS_MAX 16

enum rf_origin { RF_FROM_ANY, RF_FROM_DYNAMODB, RF_FROM_MONGODB, RF_FROM_CASSANDRA };

struct rf_form {
    enum rf_origin     from;
    struct rf_cli_list key_fields;        /* none: the records are items, and not documents */
    size_t      digits[RF_KEY_PARTS_MAX]; /* to which each key field is padded; 0: it is not */
    const char *columns;                  /* the header that the input lacks, or NULL */
    struct rf_cli_list numbers, literals; /* each has names of columns, separated by commas */
    bool               backslashes;
};

#endif
