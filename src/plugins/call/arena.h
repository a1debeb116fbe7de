/* The memory that a plugin allocates during a call (rf_call_arena in the ABI). Each thread has its own arena, which guard.c maps, and which
 * is empty at the start of each call.
 * Thread: any, each with its own arena. Blocks: no. */
#ifndef RF_PLUGINS_CALL_ARENA_H
#define RF_PLUGINS_CALL_ARENA_H

#include "plugins/call/abi.h"

#define RF_ARENA_BOOKS_SIZE 4096u /* bytes for the allocator's bookkeeping */

/* Both parts are in memory that plugins may write, because the allocator runs with the plugin's memory permissions. */
struct rf_thread_arena {
    /* The bookkeeping (RF_ARENA_BOOKS_SIZE bytes). It is separate, so that calls that allocate nothing touch no page of `memory`. */
    struct rf_arena_books *books;
    uint8_t               *memory; /* RF_ARENA_MAX bytes */
};

/* The arena interface that plugins receive. Its functions use the arena of the calling thread. */
extern const struct rf_call_arena rf_plugin_arena;

/* Call before each plugin call. Empties the arena, and makes it this thread's current one. */
void rf_thread_arena_begin(const struct rf_thread_arena *arena);
/* During a call: frees all blocks, between two items of a batch. */
void rf_thread_arena_empty(void);
/* Call after each plugin call, however it ended. Returns the message that the plugin passed to the arena's `fail`, valid until the next
 * call, or NULL if it did not call that. */
const char *rf_thread_arena_end(const struct rf_thread_arena *arena);

#endif
