/* Looks at eight characters of a text at a time: most bytes of requests and answers are looked at only to find that they are
 * ordinary. Thread: any. Blocks: no. */
#ifndef RF_HTTP_EIGHT_H
#define RF_HTTP_EIGHT_H

#include <endian.h>
#include <stdbool.h>
#include <stdint.h>
#include <string.h>

#define RF_EIGHT(byte) (UINT64_C(0x0101010101010101) * (byte))

static inline uint64_t rf_eight_load(const uint8_t *at)
{
    uint64_t eight = 0;
    memcpy(&eight, at, sizeof(eight));
    return le64toh(eight);
}

/* Returns the highest bit of the first byte that is not from 0x20 to 0x7e, and perhaps those of later ones. Bytes below 0x80 lack that
 * bit. The subtraction sets it for bytes below 0x20, the addition for 0x7f. */
static inline uint64_t rf_eight_unprintable(const uint8_t *at)
{
    uint64_t eight = rf_eight_load(at);
    return (eight | (eight - RF_EIGHT(0x20)) | (eight + RF_EIGHT(1))) & RF_EIGHT(0x80);
}

#endif
