#include "storage/file/sst_codec.h"

#include <lz4.h>
#include <pthread.h>
#include <zstd.h>

#include "base/assert.h"

#define ZSTD_LEVEL 3 /* the library's default; level 6 saves 5 % at a third of the speed */

/* Creating a Zstandard context costs as much as processing a block, so each thread keeps one for compression and one for decompression. */
static pthread_once_t keys_once = PTHREAD_ONCE_INIT;
static pthread_key_t  compressor_key, decompressor_key;

static void free_compressor(void *context)
{
    ZSTD_freeCCtx(context);
}

static void free_decompressor(void *context)
{
    ZSTD_freeDCtx(context);
}

static void make_keys(void)
{
    bool made = pthread_key_create(&compressor_key, free_compressor) == 0 &&
                pthread_key_create(&decompressor_key, free_decompressor) == 0;
    rf_assert(made);
}

/* Returns this thread's compression context, or NULL if out of memory. */
static ZSTD_CCtx *compressor(void)
{
    (void)pthread_once(&keys_once, make_keys);
    ZSTD_CCtx *context = pthread_getspecific(compressor_key);
    if (context == NULL && pthread_setspecific(compressor_key, context = ZSTD_createCCtx()) != 0) {
        ZSTD_freeCCtx(context);
        return NULL;
    }
    return context;
}

/* Returns this thread's decompression context, or NULL if out of memory. */
static ZSTD_DCtx *decompressor(void)
{
    (void)pthread_once(&keys_once, make_keys);
    ZSTD_DCtx *context = pthread_getspecific(decompressor_key);
    if (context == NULL &&
        pthread_setspecific(decompressor_key, context = ZSTD_createDCtx()) != 0) {
        ZSTD_freeDCtx(context);
        return NULL;
    }
    return context;
}

size_t rf_sst_compress(enum rf_sst_codec codec, struct rf_slice raw, uint8_t *to, size_t room)
{
    rf_assert(codec != RF_SST_NONE && raw.size <= RF_SST_BLOCK_MAX && room <= raw.size);
    if (codec == RF_SST_LZ4) {
        int n = LZ4_compress_default((const char *)raw.data, (char *)to, (int)raw.size, (int)room);
        return n <= 0 ? 0 : (size_t)n;
    }
    ZSTD_CCtx *context = compressor();
    size_t     n =
        context == NULL ? 0 : ZSTD_compressCCtx(context, to, room, raw.data, raw.size, ZSTD_LEVEL);
    return ZSTD_isError(n) ? 0 : n;
}

struct rf_result rf_sst_decompress(enum rf_sst_codec codec, struct rf_slice packed, uint8_t *to,
                                   size_t raw_size, size_t wanted, size_t *ret_size)
{
    size_t size = 0;
    rf_assert(codec != RF_SST_NONE && wanted != 0 && wanted <= raw_size);
    if (codec == RF_SST_LZ4) {
        const char *from = (const char *)packed.data;
        int n = wanted == raw_size
                    ? LZ4_decompress_safe(from, (char *)to, (int)packed.size, (int)raw_size)
                    : LZ4_decompress_safe_partial(from, (char *)to, (int)packed.size, (int)wanted,
                                                  (int)raw_size);
        size = n < 0 ? 0 : (size_t)n;
    } else {
        ZSTD_DCtx *context = decompressor();
        if (context == NULL) {
            return rf_result(RF_NO_MEMORY);
        }
        size = ZSTD_decompressDCtx(context, to, raw_size, packed.data, packed.size);
        size = size == raw_size ? size : 0; /* an error code also differs from raw_size */
    }
    if (size < wanted) {
        return rf_result(RF_CORRUPT);
    }
    *ret_size = size;
    return rf_result(RF_OK);
}
