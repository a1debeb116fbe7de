#include "server/api/json_text.h"

#include <jansson.h>

bool rf_json_take_text(struct rf_slice value, struct rf_buf *to)
{
    if (value.size < 2 || value.data[0] != '"') {
        return false;
    }
    if (memchr(value.data, '\\', value.size) == NULL) {
        rf_buf_append(to, value.data + 1, value.size - 2);
        return !to->failed;
    }
    json_t *string =
        json_loadb((const char *)value.data, value.size, JSON_DECODE_ANY | JSON_ALLOW_NUL, NULL);
    if (string == NULL) {
        return false;
    }
    rf_buf_append(to, json_string_value(string), json_string_length(string));
    json_decref(string);
    return !to->failed;
}
