/* The allocator of the plugin arena. Block sizes are powers of two, with one free list per size. Without free lists, a loop that creates a
 * small container for each position of a large ring would exhaust the arena.
 *
 * A plugin can overwrite the allocator's bookkeeping. That harms only its own call, because the server follows no pointer in it, and each
 * call resets it. */
#include "plugins/call/arena.h"

#include <string.h>
#include <sys/mman.h>

#include "plugins/call/messages.h"
#include "plugins/call/switch.h"

#define SMALLEST 16u /* the smallest block size in bytes, and the alignment of all blocks */
#define N_SIZES 22u  /* the number of block sizes, from SMALLEST to RF_ARENA_MAX */
/* Pages beyond this many bytes are returned to the kernel after a call. The others are kept, because a page fault takes longer than most
 * calls. */
#define KEPT (4u << 20)

/* The header that precedes each block. */
struct header {
    struct header *next;  /* the next block in the free list */
    uint64_t       order; /* the block has SMALLEST << order bytes */
};

struct rf_arena_books {
    uint64_t        used;    /* bytes handed out; while 0, `released` is not initialized */
    uint64_t        peak;    /* the highest `used` before rf_thread_arena_empty */
    uint64_t        gave_up; /* not a bool, because a plugin may write any bit pattern here */
    struct header  *released[N_SIZES];
    struct rf_error reason;
};

_Static_assert(sizeof(struct header) == SMALLEST, "a header keeps the alignment");
_Static_assert(SMALLEST << (N_SIZES - 1) == RF_ARENA_MAX, "a list for each size");
_Static_assert(sizeof(struct rf_arena_books) <= RF_ARENA_BOOKS_SIZE, "the books fit");

static __thread const struct rf_thread_arena *mine __attribute__((tls_model("initial-exec")));

/* ---- During a call ------------------------------------------------------------------------ */

RF_GUARDED static void *alloc_block(uint64_t size)
{
    struct rf_arena_books *books = mine->books;
    uint32_t               order = 0;
    if (size > RF_ARENA_MAX) {
        return NULL;
    }
    while ((SMALLEST << order) < size) {
        order++;
    }
    if (books->used == 0) {
        memset((void *)books->released, 0, sizeof(books->released));
    }
    struct header *header = books->released[order];
    uint64_t       whole = sizeof(*header) + (SMALLEST << order);
    if (header != NULL) {
        books->released[order] = header->next;
    } else if (books->used + whole <= RF_ARENA_MAX) {
        header = (struct header *)(void *)(mine->memory + books->used);
        header->order = order;
        books->used += whole;
    } else {
        return NULL;
    }
    /* Zero the block on allocation. After a call, it is unknown how far a faulty plugin has written. */
    return memset(header + 1, 0, size);
}

RF_GUARDED static void release_block(void *block)
{
    if (block != NULL) {
        struct header *header = (struct header *)block - 1;
        header->next = mine->books->released[header->order];
        mine->books->released[header->order] = header;
    }
}

RF_GUARDED static void fail_call(const char *text, uint64_t size)
{
    struct rf_arena_books *books = mine->books;
    size = size < sizeof(books->reason.text) ? size : sizeof(books->reason.text) - 1;
    memcpy(books->reason.text, text, size);
    books->reason.text[size] = 0;
    books->gave_up = 1;
    rf_switch_back();
}

RF_GUARDED void rf_thread_arena_empty(void)
{
    struct rf_arena_books *books = mine->books;
    books->peak = books->used > books->peak ? books->used : books->peak;
    books->used = 0;
}

const struct rf_call_arena rf_plugin_arena = {.size = sizeof(rf_plugin_arena),
                                              .alloc = alloc_block,
                                              .release = release_block,
                                              .fail = fail_call,
                                              .debug = rf_messages_add};

/* ---- Around a call ------------------------------------------------------------------------ */

void rf_thread_arena_begin(const struct rf_thread_arena *arena)
{
    mine = arena;
    arena->books->used = 0;
    arena->books->peak = 0;
    arena->books->gave_up = 0;
}

const char *rf_thread_arena_end(const struct rf_thread_arena *arena)
{
    struct rf_arena_books *books = arena->books;
    if (books->used > KEPT || books->peak > KEPT) {
        (void)madvise(arena->memory + KEPT, RF_ARENA_MAX - KEPT, MADV_DONTNEED);
    }
    if (books->gave_up == 0) {
        return NULL;
    }
    books->reason.text[sizeof(books->reason.text) - 1] = 0;
    return books->reason.text[0] != 0 ? books->reason.text : "it failed without giving a reason";
}
