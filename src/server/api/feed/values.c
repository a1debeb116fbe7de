#include "server/api/feed/values.h"

#include <jansson.h>

#include "base/hex.h"
#include "format/codec.h"

static bool is_string(struct rf_slice value)
{
    return value.size >= 2 && value.data[0] == '"';
}

struct rf_slice rf_feed_unquoted(struct rf_slice value)
{
    return is_string(value) ? rf_slice(value.data + 1, value.size - 2) : rf_slice_str("");
}

bool rf_feed_take_text(struct rf_slice value, struct rf_buf *to)
{
    if (!is_string(value)) {
        return false;
    }
    if (memchr(value.data, '\\', value.size) == NULL) {
        rf_buf_append_slice(to, rf_feed_unquoted(value));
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

uint64_t rf_feed_id(struct rf_slice text)
{
    uint8_t bytes[8];
    return text.size == 2 * sizeof(bytes) &&
                   rf_hex_read((const char *)text.data, sizeof(bytes), bytes)
               ? __builtin_bswap64(rf_load_le(bytes, sizeof(bytes)))
               : 0;
}
