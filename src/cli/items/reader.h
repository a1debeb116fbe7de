/* The reader for users' JSON. Jansson refuses large numbers, and would change others. This one leaves all as they are written. */
#ifndef RF_CLI_ITEMS_READER_H
#define RF_CLI_ITEMS_READER_H

#include "base/slice.h"
#include "plugins/call/abi.h"
#include "ringfort/json.h"

/* It takes half an emoji, which JavaScript writes when it cuts a text. */
static inline struct rf_json rf_reader_of(struct rf_slice text)
{
    struct rf_json json = rf_json_begin((struct rf_bytes){text.data, text.size});
    json.takes_halves = true;
    return json;
}

/* The next value as it is written; empty after an error. */
static inline struct rf_slice rf_reader_value(struct rf_json *json)
{
    struct rf_bytes value = {0};
    (void)rf_json_read_value(json, &value);
    return rf_slice(value.data, value.size);
}

/* The type of a whole text. RF_JSON_NONE: it is not JSON. */
static inline enum rf_json_type rf_reader_type(struct rf_slice text)
{
    struct rf_json    json = rf_reader_of(text);
    enum rf_json_type type = rf_json_peek(&json);
    return rf_json_end(&json) ? type : RF_JSON_NONE;
}

#endif
