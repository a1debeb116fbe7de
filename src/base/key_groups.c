#include "base/key_groups.h"

struct rf_slice rf_key_group(const struct rf_key_groups *groups, struct rf_slice key)
{
    size_t   size = groups->delimiter_size;
    uint32_t left = groups->parts;
    for (size_t at = 0; left != 0 && at + size <= key.size;) {
        if (key.data[at] != groups->delimiter[0] ||
            memcmp(key.data + at, groups->delimiter, size) != 0) {
            at++;
        } else if (--left == 0) {
            return rf_slice(key.data, at);
        } else {
            at += size;
        }
    }
    return key;
}
