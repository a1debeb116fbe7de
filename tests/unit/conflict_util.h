/* Calls the operations of a conflict plugin as the server does: with room for the answer that grows, an arena, and scratch
 * memory of the documented size. A test includes the plugin's source, so that the sanitizers check it, too. */
#ifndef RF_CONFLICT_UTIL_H
#define RF_CONFLICT_UTIL_H

#include <stdlib.h>
#include <string.h>

#include "plugins/call/abi.h"

/* An answer. `bytes` belongs to it. */
struct answer {
    int32_t         rc;
    uint32_t        n_kept;
    uint32_t        kept[64]; /* so many values at most */
    bool            has_value, removes;
    struct rf_bytes bytes;
    char            error[240];
};

/* The blocks of the present call. They come from the heap, where the sanitizers know their ends. */
static struct {
    void    *list[1 << 17];
    uint32_t n, n_allowed;
} arena_blocks = {.n_allowed = 1 << 17};

static inline void *alloc_arena_block(uint64_t size)
{
    if (arena_blocks.n == arena_blocks.n_allowed) {
        return NULL;
    }
    return arena_blocks.list[arena_blocks.n++] = calloc(1, size);
}

static inline struct answer call_conflict(int32_t (*operation)(const struct rf_conflict_in *in,
                                                               struct rf_conflict_out      *out),
                                          struct rf_conflict_in in)
{
    static const struct rf_call_arena arena = {.size = sizeof(arena), .alloc = alloc_arena_block};

    struct answer answer = {0};
    uint64_t      room = 8; /* too small, so that most answers take a second call */
    in.arena = &arena;
    in.size = sizeof(in);
    in.value_size = sizeof(struct rf_value);
    for (;;) {
        struct rf_conflict_out out = {.size = sizeof(out), .kept = answer.kept, .capacity = room};
        out.buffer = malloc(room);
        in.scratch = calloc(in.n_values, 64);
        answer.rc = operation(&in, &out);
        free(in.scratch);
        while (arena_blocks.n != 0) {
            free(arena_blocks.list[--arena_blocks.n]);
        }
        answer.n_kept = out.n_kept;
        answer.has_value = out.has_value != 0;
        answer.removes = out.removes != 0;
        answer.bytes = (struct rf_bytes){out.buffer, out.put};
        memcpy(answer.error, out.error.text, sizeof(answer.error));
        if (answer.rc != RF_OK || out.put <= room) {
            return answer;
        }
        free(out.buffer);
        room = out.put;
    }
}

static inline void free_answer(struct answer *answer)
{
    free((void *)(uintptr_t)answer->bytes.data);
    answer->bytes = (struct rf_bytes){NULL, 0};
}

#endif
