/* Memory that is allocated piece by piece and freed as a whole. Chunks grow from `first` bytes to 1 MiB, each with
 * a quarter of the size of all others together. Thread: owner. */
#ifndef RF_BASE_ARENA_H
#define RF_BASE_ARENA_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct rf_arena_chunk;

struct rf_arena {
    struct rf_arena_chunk *chunks; /* newest first */
    struct rf_arena_chunk *spare;  /* the next one, made by rf_arena_reserve; or NULL */
    uint8_t               *at;
    size_t                 left;
    size_t                 next_size;
    size_t                 total; /* bytes taken from the host */
};

/* @param first size of the first chunk in bytes. */
void rf_arena_init(struct rf_arena *arena, size_t first);
void rf_arena_fini(struct rf_arena *arena);
/* `size` bytes aligned to 8, not zeroed; NULL without memory. While all sizes are whole cache lines, each block begins with one. */
void *rf_arena_alloc(struct rf_arena *arena, size_t size);
/* The next blocks will find memory, as long as their sizes, each rounded up to 8 bytes, do not exceed `size` together. False
 * without memory. */
bool rf_arena_reserve(struct rf_arena *arena, size_t size);

#endif
