/* The memory that a plugin takes during a call (struct rf_call_arena of the ABI). Each thread has an arena, which the guard maps
 * and which is empty at the start of each call. Thread: any, each with its own arena. Blocks: no. */
#ifndef RF_PLUGINS_CALL_ARENA_H
#define RF_PLUGINS_CALL_ARENA_H

#include "plugins/call/abi.h"

#define RF_ARENA_BOOKS_SIZE 4096u /* bytes */

/* Both parts lie in memory that plugins may write, since the arena's functions run with their rights. */
struct rf_thread_arena {
    struct rf_arena_books      *
        books; /* RF_ARENA_BOOKS_SIZE bytes; apart, so that calls that take nothing touch no page of `memory` */
    uint8_t *memory; /* RF_ARENA_MAX bytes */
};

/* What plugins get. Its functions use the arena of the call that runs on their thread. */
extern const struct rf_call_arena rf_plugin_arena;

/* Before each call: makes the arena empty, and the one of this thread. */
void rf_thread_arena_begin(const struct rf_thread_arena *arena);
/* After each call, however it has ended. Returns the text with which the plugin has given up, valid until the next call;
 * NULL: it has not. */
const char *rf_thread_arena_end(const struct rf_thread_arena *arena);

#endif
