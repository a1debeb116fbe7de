#include "server/api/feed/values.h"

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

uint64_t rf_feed_id(struct rf_slice text)
{
    uint8_t bytes[8];
    return text.size == 2 * sizeof(bytes) &&
                   rf_hex_read((const char *)text.data, sizeof(bytes), bytes)
               ? __builtin_bswap64(rf_load_le(bytes, sizeof(bytes)))
               : 0;
}
