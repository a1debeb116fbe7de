#include "base/arena.h"

#include "base/mem.h"
#include "base/prefetch.h"

#define CHUNK_MAX (1024u * 1024)

struct rf_arena_chunk {
    struct rf_arena_chunk *next;
    size_t                 size; /* bytes from the next cache line on */
};

#define OVERHEAD (sizeof(struct rf_arena_chunk) + RF_CACHE_LINE - 8) /* of a chunk, at most */

void rf_arena_init(struct rf_arena *arena, size_t first)
{
    *arena = (struct rf_arena){.next_size = first};
}

void rf_arena_fini(struct rf_arena *arena)
{
    while (arena->chunks != NULL) {
        struct rf_arena_chunk *next = arena->chunks->next;
        rf_mem_free(arena->chunks);
        arena->chunks = next;
    }
    rf_mem_free(arena->spare);
    *arena = (struct rf_arena){.next_size = arena->next_size};
}

/* Makes a chunk of at least `size` bytes, which is not in use yet. NULL without memory. */
static struct rf_arena_chunk *make_chunk(struct rf_arena *arena, size_t size)
{
    size_t                 body = size > arena->next_size ? size : arena->next_size;
    struct rf_arena_chunk *chunk = rf_mem_realloc(NULL, OVERHEAD + body); /* not zeroed */
    if (chunk == NULL) {
        return NULL;
    }
    chunk->size = body;
    arena->total += OVERHEAD + body;
    /* New chunks have a quarter of the size of all others together: so less than a fifth of the memory is unused. */
    size_t quarter = arena->total / 4;
    arena->next_size = quarter > CHUNK_MAX          ? CHUNK_MAX
                       : quarter > arena->next_size ? quarter
                                                    : arena->next_size;
    return chunk;
}

/* Goes on in a chunk with room for `size` bytes. */
static bool next_chunk(struct rf_arena *arena, size_t size)
{
    struct rf_arena_chunk *chunk = arena->spare;
    if (chunk != NULL && chunk->size >= size) {
        arena->spare = NULL;
    } else {
        chunk = make_chunk(arena, size);
    }
    if (chunk == NULL) {
        return false;
    }
    chunk->next = arena->chunks;
    arena->chunks = chunk;
    arena->at = (uint8_t *)(chunk + 1) + -(uintptr_t)(chunk + 1) % RF_CACHE_LINE;
    arena->left = chunk->size;
    return true;
}

void *rf_arena_alloc(struct rf_arena *arena, size_t size)
{
    size = (size + 7) & ~(size_t)7;
    if (size > arena->left && !next_chunk(arena, size)) {
        return NULL;
    }
    void *given = arena->at;
    arena->at += size;
    arena->left -= size;
    return given;
}

bool rf_arena_reserve(struct rf_arena *arena, size_t size)
{
    if (size <= arena->left || (arena->spare != NULL && size <= arena->spare->size)) {
        return true;
    }
    struct rf_arena_chunk *chunk = make_chunk(arena, size);
    if (chunk != NULL && arena->spare != NULL) { /* it is too small */
        arena->total -= OVERHEAD + arena->spare->size;
        rf_mem_free(arena->spare);
    }
    arena->spare = chunk != NULL ? chunk : arena->spare;
    return chunk != NULL;
}
