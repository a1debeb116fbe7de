/* Keys sort by their bytes, whereas other databases sort numbers, times and binaries by their values. This file encodes such values so that
 * both orders agree, and recognises values that need it. Thread: any. Blocks: no. */
#ifndef RF_CLI_IMPORT_SORT_KEY_H
#define RF_CLI_IMPORT_SORT_KEY_H

#include "base/buf.h"

/* The values of --key-type. */
enum rf_key_type {
    RF_KEY_UNTYPED,
    RF_KEY_TEXT,
    RF_KEY_INT64,
    RF_KEY_DOUBLE,
    RF_KEY_TIMESTAMP,
    RF_KEY_TIMEUUID,
    RF_KEY_BINARY,
};

/* Returns RF_KEY_UNTYPED for an unknown name. */
enum rf_key_type rf_sort_key_type(const char *name);
/* Appends the sortable form of a value. Returns NULL, or a description of what the value must be. */
const char *rf_sort_key_encode(enum rf_key_type type, struct rf_slice text, struct rf_buf *to);

/* The format of the first number and the first time in one part of the keys. It starts zero-initialised. */
struct rf_key_shape {
    size_t digits; /* before the decimal point */
    size_t time_size;
    char   zone[8];
};

/* Returns the type whose encoding the text needs in order to sort among the earlier ones, or RF_KEY_UNTYPED. RF_KEY_INT64 stands for a
 * natural number, for which padding suffices.
 * @param is_last no other part of the key follows */
enum rf_key_type rf_sort_key_check(struct rf_key_shape *shape, struct rf_slice text, bool is_last);

#endif
