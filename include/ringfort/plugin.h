/* Ringfort plugin ABI 2.2: policies. C11 and C++17; the only header that a policy plugin needs.
 *
 * A policy makes one decision for one table: which SSTables to compact (compaction), how to resolve
 * concurrent values (conflict), or which nodes hold the replicas (placement). The server validates the
 * result and then acts on it. Here is a complete plugin, which keeps the largest of concurrent values:
 *
 *     #include <ringfort/plugin.h>
 *
 *     static int32_t merge(const struct rf_conflict_in *in, struct rf_conflict_out *out)
 *     {
 *         uint32_t best = 0;
 *         for (uint32_t i = 1; i < in->n_values; i++) {
 *             if (rf_compare(rf_value(in, i)->bytes, rf_value(in, best)->bytes) > 0) {
 *                 best = i;
 *             }
 *         }
 *         return rf_keep(out, best);
 *     }
 *
 *     RF_CONFLICT_PLUGIN("conflict-largest", "1.0.0", .merge = merge);
 *
 * Rules. The server relies on them and `ringfort plugin check` tests them:
 *  - A function depends on its arguments only: no files, clocks, threads, randomness, heap or globals.
 *    The loader rejects a plugin that imports more than a few functions like memcpy, strlen and floor;
 *    plugin-symbols.txt, installed with the documentation, lists them. There is no printf, qsort or strtol.
 *    Memory comes from rf_alloc(), and is freed when the call returns. rf_debug() prints debug messages.
 *  - The same function runs on several threads concurrently.
 *  - `in` is read-only and valid only during the call. Results go into `out`, whose fields start as 0.
 *  - Return RF_OK, or rf_fail(&out->error, RF_..., "what went wrong"). The log names plugin and table.
 *  - A call may end at any instruction: the server aborts a call that traps or exceeds its time limit.
 *
 * Versions. Structs grow at their end only, so an old plugin runs on every later 2.x server. A new
 * plugin that needs nothing new is built with `#define RF_MINOR 0` before the #include: the header then hides
 * all that came after 2.0, and a 2.0 server loads the plugin. Likewise `#define RF_MINOR 1` for 2.1. */
#ifndef RINGFORT_PLUGIN_H
#define RINGFORT_PLUGIN_H

#include <stddef.h>
#include <stdint.h>
#include <string.h>

#ifdef __cplusplus
extern "C" {
#endif

#define RF_MAJOR 2u
#ifndef RF_MINOR
#define RF_MINOR 2u /* the newest minor version that this plugin uses */
#endif

enum rf_kind {
    RF_KIND_COMPACTION = 1,
    RF_KIND_CONFLICT = 2,
    RF_KIND_PLACEMENT = 3,
    RF_KIND_HOOK = 4,    /* not a policy: ringfort/io_plugin.h */
    RF_KIND_STORAGE = 5, /* not a policy: ringfort/storage_plugin.h */
    RF_KIND_INDEX = 6    /* a policy: ringfort/index_plugin.h */
};

/* What functions return. */
enum rf_plugin_rc {
    RF_OK = 0,
    RF_FAILED = 1,    /* a plugin fault; after a few, the plugin is disabled for the table */
    RF_BAD_VALUE = 2, /* conflict: the client's fault; it gets 422 with the text */
    RF_TOO_MANY = 3,  /* conflict: nothing is stored; the client gets 409 and a context */
    RF_NEEDS_ALL =
        4, /* conflict: `change` must see every acknowledged write; the server reads a quorum
                         and calls again with RF_SEES_ALL */
    RF_BAD_OPTIONS = 5,
#if RF_MINOR >= 2
    RF_REFUSED =
        6 /* update: not applicable to the current value; the client gets 409 with the text */
#endif
};

struct rf_error {
    char text[240];
};

static inline int32_t rf_fail(struct rf_error *error, int32_t rc, const char *text)
{
    size_t size = strlen(text) < sizeof(error->text) ? strlen(text) : sizeof(error->text) - 1;
    memcpy(error->text, text, size);
    error->text[size] = 0;
    return rc;
}

struct rf_bytes {
    const uint8_t *data;
    uint64_t       size;
};

/* Order by content; a prefix comes first. */
static inline int rf_compare(struct rf_bytes a, struct rf_bytes b)
{
    uint64_t size = a.size < b.size ? a.size : b.size;
    int      c = size == 0 ? 0 : memcmp(a.data, b.data, size);
    return c != 0 ? c : (a.size > b.size) - (a.size < b.size);
}

/* Element i of an array whose elements may be larger in the server than in this header. */
#define RF_AT(type, array, stride, i)                                                              \
    ((const type *)(const void *)((const char *)(array) + (size_t)(i) * (stride)))

#if RF_MINOR >= 1

/* ---- Memory ---------------------------------------------------------------------------------------
 * Since 2.1. Each call has an arena, `in->arena`. Memory allocated from it is freed when the call ends, so
 * nothing has to be freed, and nothing can be kept for the next call. */

/* The maximum number of bytes that a call may hold. A block counts as the next power of two, plus 16 bytes. */
#define RF_ARENA_MAX (32u << 20)

/* The arena's functions may be used only during a call. */
struct rf_call_arena {
    uint32_t size;
    uint32_t reserved;
    void *(*alloc)(uint64_t size); /* use rf_alloc() */
    void (*release)(void *block);  /* use rf_release() */
    /* Does not return: the call ends as a failure of the plugin, with this text. For code that has no way to
     * return an error, such as a panic. */
    void (*fail)(const char *text, uint64_t size);
    /* Use rf_debug(). It is present only if `size` includes it. */
    void (*debug)(const char *format, ...) __attribute__((format(printf, 1, 2)));
};

/* Returns zeroed memory for n elements, aligned to 16 bytes, or NULL if the arena has too little left. */
static inline void *rf_alloc(const struct rf_call_arena *arena, uint64_t n, uint64_t size)
{
    return size != 0 && n > RF_ARENA_MAX / size ? NULL : arena->alloc(n * size);
}

/* Lets a later rf_alloc() of about the same size reuse the block. NULL is allowed. */
static inline void rf_release(const struct rf_call_arena *arena, void *block)
{
    arena->release(block);
}

/* Prints a debug message of up to 239 bytes: rf_debug(in->arena, "%u values", in->n_values). `ringfort plugin check` shows the last 64 of
 * a call, and so does a node's log at level debug. The format is that of printf, with %d, %i, %u, %x, %c, %s, %.*s, %p and %f.
 * Servers up to Ringfort 0.4 load the plugin too, and ignore its messages. */
#define rf_debug(arena, ...)                                                                       \
    ((arena)->size > offsetof(struct rf_call_arena, debug) ? (arena)->debug(__VA_ARGS__) : (void)0)

/* For allocators that get no `in`, as those of C++ and Rust: if a policy defines this variable, the loader
 * points it to the arena. It serves all calls on all threads, also those of `check`. */
__attribute__((visibility("default"))) extern const struct rf_call_arena *ringfort_arena;

#endif

/* ---- Conflict ------------------------------------------------------------------------------------
 * The server tracks the causal history. A plugin sees only concurrent values, that is, values whose writers had not
 * seen each other's writes. Replicas that hold the same writes hold the same values, whatever a plugin returns. */

/* A dot is the globally unique id of a write. Dots are ordered by `stamp` (the timestamp), then by `store`. */
struct rf_dot {
    uint64_t stamp; /* 48 bits of ms since the epoch, 16 bits of counter */
    uint64_t store;
};

struct rf_value {
    struct rf_bytes bytes;
    struct rf_dot   dot;
    uint64_t        expiry_ms; /* 0: never */
};

enum rf_conflict_flags {
    RF_WRITING = 1,  /* merge: for a write, whose value is the last one; otherwise for a reader */
    RF_SEES_ALL = 2, /* the values hold every write acknowledged before this call */
#if RF_MINOR >= 2
    RF_MERGE_PATCH = 4 /* update: sent as application/merge-patch+json; since Ringfort 0.4 */
#endif
};

struct rf_conflict_in {
    uint32_t               size;
    uint32_t               value_size;
    const void            *options; /* struct options */
    const struct rf_value *values;  /* use rf_value(); in the order of their dots */
    uint32_t               n_values;
    uint32_t               flags;
    struct rf_bytes        key;
    struct rf_bytes        sent;    /* change, update: what the client sent */
    struct rf_dot          dot;     /* change: of this write */
    void                  *scratch; /* zeroed, 64 bytes for each value */
#if RF_MINOR >= 1
    const struct rf_call_arena *arena; /* for rf_alloc(); since 2.1 */
#endif
#if RF_MINOR >= 2
    uint64_t now_ms; /* update: the node's clock, since the epoch; since 2.2 */
#endif
};

struct rf_conflict_out {
    uint32_t        size;
    uint32_t        n_kept;
    uint32_t       *kept;     /* room for n_values numbers, each once */
    uint8_t        *buffer;   /* use rf_put() */
    uint64_t        capacity; /* bytes */
    uint64_t        put; /* if above capacity, the server calls again with a buffer this large */
    uint32_t        has_value; /* the buffer holds the result */
    struct rf_error error;
#if RF_MINOR >= 2
    uint32_t removes; /* update: 1 deletes the item; since 2.2 */
    uint64_t
        ttl_s; /* update: the item's TTL in seconds from now, overriding the client's; since 2.2 */
#endif
};

static inline const struct rf_value *rf_value(const struct rf_conflict_in *in, uint32_t i)
{
    return RF_AT(struct rf_value, in->values, in->value_size, i);
}

static inline int32_t rf_keep(struct rf_conflict_out *out, uint32_t i)
{
    out->kept[out->n_kept++] = i;
    return RF_OK;
}

/* Appends bytes to the result. A call with size 0 also counts as a result, namely an empty value. */
static inline int32_t rf_put(struct rf_conflict_out *out, const void *data, uint64_t size)
{
    if (size != 0 && out->put <= out->capacity && size <= out->capacity - out->put) {
        memcpy(out->buffer + out->put, data, size);
    }
    out->put += size;
    out->has_value = 1;
    return RF_OK;
}

/* Appends a number in decimal digits. */
static inline int32_t rf_put_number(struct rf_conflict_out *out, int64_t number)
{
    char     text[24];
    uint32_t at = sizeof(text);
    uint64_t left = number < 0 ? 0 - (uint64_t)number : (uint64_t)number;
    do {
        text[--at] = (char)('0' + left % 10);
        left /= 10;
    } while (left != 0);
    if (number < 0) {
        text[--at] = '-';
    }
    return rf_put(out, text + at, sizeof(text) - at);
}

/* New rows carry no history and the server compares dots itself (last write wins). `merge` is then
 * called only for values that an earlier plugin of the table has left. */
#define RF_LATEST_WINS 1u
/* `merge` puts one value that contains all it was given. A write then replaces all values that its replica holds.
 * A table with data keeps the plugin and its options; only RF_SIZE and RF_TIME, which are limits, may change. */
#define RF_MERGES 2u

#if RF_MINOR >= 2
/* The maximum size in bytes of the value that `update` gets or puts, and of what the client sends to it. */
#define RF_UPDATE_MAX (128u << 10)

enum rf_reason { RF_REASON_BOUND = 1, RF_REASON_TEST, RF_REASON_MISSING, RF_REASON_DATA };

/* Call it after rf_fail() to set the `reason` of a rejection. The reason is stored after the text, where servers before 0.4 ignore it. */
static inline int32_t rf_refuse_for(struct rf_error *error, enum rf_reason reason)
{
    error->text[sizeof(error->text) - 2] = 0;
    error->text[sizeof(error->text) - 1] = (char)reason;
    return RF_REFUSED;
}
#endif

struct rf_conflict_ops {
    uint32_t size;
    uint32_t reserved;
    uint64_t capabilities;
    int32_t (*check)(const void *options, struct rf_error *error); /* NULL: options need no check */
    /* Resolves n_values >= 1 concurrent values: rf_keep() survivors or rf_put() one new value. Order and grouping
     * must not matter: merge(a, merge(b, c)) == merge(merge(a, b), c), merge(a, a) == a. */
    int32_t (*merge)(const struct rf_conflict_in *in, struct rf_conflict_out *out);
    /* RF_MERGES: puts the new value, made of at most one value and what the client sent.
     * NULL: what the client sent is a value, to be merged. */
    int32_t (*change)(const struct rf_conflict_in *in, struct rf_conflict_out *out);
    /* Puts what a client gets for one value. NULL: the value itself. */
    int32_t (*show)(const struct rf_conflict_in *in, struct rf_conflict_out *out);
#if RF_MINOR >= 2
    /* Since 2.2, with RF_LATEST_WINS: performs a PATCH. It gets the item's value, without a dot, or none if there is no item. It puts
     * the new value, or sets out->removes; with neither, the value stays. The server stores the result only if the item has not changed
     * meanwhile, and otherwise calls again. NULL: the table does not accept updates. */
    int32_t (*update)(const struct rf_conflict_in *in, struct rf_conflict_out *out);
#endif
};

/* ---- Compaction ---------------------------------------------------------------------------------- */

/* The sorted output of one flush or compaction. The server may store it as several SSTables. */
struct rf_run {
    uint64_t id;
    uint64_t size_bytes;
    uint64_t rows;
    uint64_t first_token; /* both inclusive */
    uint64_t last_token;
    uint64_t min_stamp;
    uint64_t max_stamp;
    uint64_t max_expiry_ms; /* UINT64_MAX: some row never expires */
    uint64_t expired_rows;  /* estimates, as of now */
    uint64_t purgeable_rows;
    uint32_t level; /* the output_level of the plan that wrote it; 0 after a flush */
    uint32_t busy;  /* 1: is being compacted, and must not be picked */
};

/* The runs of one storage partition. */
struct rf_compaction_in {
    uint32_t             size;
    uint32_t             run_size;
    const void          *options; /* struct options */
    const struct rf_run *runs;    /* use rf_run(); newest first */
    uint32_t             n_runs;
    uint32_t             reserved;
    uint64_t             now_ms;
    uint64_t             free_bytes; /* the maximum total size of a plan's inputs */
    void                *scratch;    /* zeroed, 64 bytes for each run */
#if RF_MINOR >= 1
    const struct rf_call_arena *arena; /* for rf_alloc(); since 2.1 */
#endif
};

struct rf_compaction_out {
    uint32_t        size;
    uint32_t        n_inputs;         /* 0: nothing to do */
    uint32_t       *inputs;           /* numbers of runs, each once, none busy */
    uint64_t        output_max_bytes; /* split the output above this; 0: one run */
    uint32_t        output_level;
    uint32_t        pressure; /* backlog in thousandths; from 1000, writes are throttled */
    struct rf_error error;
};

static inline const struct rf_run *rf_run(const struct rf_compaction_in *in, uint32_t i)
{
    return RF_AT(struct rf_run, in->runs, in->run_size, i);
}

struct rf_compaction_ops {
    uint32_t size;
    uint32_t reserved;
    uint64_t capabilities; /* 0 */
    int32_t (*check)(const void *options, struct rf_error *error);
    /* Called when the runs have changed, every few seconds while rows expire, and otherwise once a minute. Invalid
     * plans are rejected. */
    int32_t (*pick)(const struct rf_compaction_in *in, struct rf_compaction_out *out);
};

/* ---- Placement ----------------------------------------------------------------------------------- */

struct rf_node {
    uint64_t    id;
    const char *name;
    uint32_t    rack;   /* 0 ... n_racks - 1, in the order of the racks' names */
    uint32_t    weight; /* number of vnodes: the share of data that it should hold */
};

/* The whole ring. A position is a virtual node (vnode). It owns the tokens below its own, down to its
 * predecessor's. Each node has at least one position. */
struct rf_placement_in {
    uint32_t              size;
    uint32_t              node_size;
    const void           *options; /* struct options */
    const struct rf_node *nodes;   /* use rf_node(); in the order of their names */
    uint32_t              n_nodes;
    uint32_t              n_racks;
    const uint64_t       *tokens; /* n_positions, ascending */
    const uint16_t       *owners; /* node of each position */
    uint32_t              n_positions;
    uint32_t              copies;  /* the replication factor: 1 ... n_nodes */
    void                 *scratch; /* zeroed, 64 bytes for each node */
#if RF_MINOR >= 1
    const struct rf_call_arena *arena; /* for rf_alloc(); since 2.1 */
    const char *const          *racks; /* n_racks names, by their numbers; since 2.1 */
#endif
};

struct rf_placement_out {
    uint32_t  size;
    uint32_t  reserved;
    uint16_t *replicas; /* `copies` different nodes for each position, the first one preferred */
    struct rf_error error;
};

static inline const struct rf_node *rf_node(const struct rf_placement_in *in, uint32_t i)
{
    return RF_AT(struct rf_node, in->nodes, in->node_size, i);
}

static inline uint32_t rf_next_position(const struct rf_placement_in *in, uint32_t position)
{
    return position + 1 == in->n_positions ? 0 : position + 1;
}

/* The number of tokens in a position's token range. */
static inline uint64_t rf_width(const struct rf_placement_in *in, uint32_t position)
{
    return in->tokens[position] - in->tokens[position == 0 ? in->n_positions - 1 : position - 1];
}

struct rf_placement_ops {
    uint32_t size;
    uint32_t reserved;
    uint64_t capabilities; /* 0 */
    int32_t (*check)(const void *options, struct rf_error *error);
    /* Fills all of `replicas`, once for each new ring. All nodes must come to the same result. */
    int32_t (*place)(const struct rf_placement_in *in, struct rf_placement_out *out);
};

/* ---- Options --------------------------------------------------------------------------------------
 * `struct options` (at most 4096 bytes) has an int64_t for each option, or a char array for a text. One
 * line declares one; the server reads the YAML, checks it and fills the struct. A field without a line is 0:
 *     struct options { int64_t fanout; char region[32]; };
 *     RF_INT(fanout, 10, 2, 100, "a level is this many times larger than the one above it");
 *     RF_TEXT(region, "", "use only racks whose names have this prefix"); */

enum rf_option_type {
    RF_OPTION_INT = 1,
    RF_OPTION_SIZE = 2, /* bytes; YAML: 64MiB */
    RF_OPTION_TIME = 3, /* milliseconds; YAML: 30s */
    RF_OPTION_BOOL = 4,
    RF_OPTION_CHOICE = 5, /* number of the word in `text` */
    RF_OPTION_TEXT = 6    /* up to max - 1 bytes and a NUL */
};

struct rf_option {
    char     name[32];
    char     doc[160];
    char     text[128]; /* choices: "small|medium|large"; text: the default */
    int64_t  def;
    int64_t  min;
    int64_t  max;
    uint32_t type;
    uint32_t offset; /* in struct options */
};

/* ---- Notes: data in the file, which the loader reads before any code of the plugin runs ------------ */

#define RF_NOTE_PLUGIN 0x52460003u
#define RF_NOTE_OPTION 0x52460004u
#define RF_NOTE_EXAMPLE 0x52460005u

struct rf_example {
    char text[64];
};

struct rf_plugin_note {
    uint16_t major;
    uint16_t minor;
    uint16_t kind;
    uint16_t io_version; /* of hooks; else 0 */
    uint32_t ops_size;
    uint32_t reserved2;
    char     name[64];
    char     version[32];
};

#ifdef __cplusplus
#define RF_ASSERT_ static_assert
#else
#define RF_ASSERT_ _Static_assert
#endif

#define RF_NOTE_(variable, number, type, ...)                                                      \
    static const struct {                                                                          \
        uint32_t owner_size, size, note;                                                           \
        char     owner[12];                                                                        \
        type     body;                                                                             \
    } variable __attribute__((section(".note.ringfort"), aligned(8), used)) = {                    \
        9, sizeof(type), number, "Ringfort", __VA_ARGS__}

#define RF_OPTION_(name, type, text, def, min, max, doc)                                           \
    RF_ASSERT_(sizeof(struct options) <= 4096, "struct options: at most 4096 bytes");              \
    RF_ASSERT_(sizeof(#name) <= 32 && sizeof(doc) <= 160 && sizeof(text) <= 128, "text too long"); \
    RF_NOTE_(rf_option_##name, RF_NOTE_OPTION, struct rf_option,                                   \
             {#name, doc, text, def, min, max, type, (uint32_t)offsetof(struct options, name)})
#define RF_NUMBER_(name, type, text, def, min, max, doc)                                           \
    RF_ASSERT_(sizeof(((struct options *)0)->name) == 8, "the field of an option is an int64_t");  \
    RF_OPTION_(name, type, text, def, min, max, doc)
#define RF_INT(name, def, min, max, doc) RF_NUMBER_(name, RF_OPTION_INT, "", def, min, max, doc)
#define RF_SIZE(name, def, min, max, doc) RF_NUMBER_(name, RF_OPTION_SIZE, "", def, min, max, doc)
#define RF_TIME(name, def, min, max, doc) RF_NUMBER_(name, RF_OPTION_TIME, "", def, min, max, doc)
#define RF_BOOL(name, def, doc) RF_NUMBER_(name, RF_OPTION_BOOL, "", def, 0, 1, doc)
#define RF_CHOICE(name, def, choices, doc)                                                         \
    RF_NUMBER_(name, RF_OPTION_CHOICE, choices, def, 0, 63, doc)
#define RF_TEXT(name, def, doc)                                                                    \
    RF_ASSERT_(sizeof(def) <= sizeof(((struct options *)0)->name), "the default does not fit");    \
    RF_OPTION_(name, RF_OPTION_TEXT, def, 0, 0, (int64_t)sizeof(((struct options *)0)->name), doc)

/* Something that a client may send to a table with this plugin. `ringfort plugin check` builds its test cases from
 * these; a conflict plugin with `change` or `update` needs at least two. */
#define RF_EXAMPLE(name, text)                                                                     \
    RF_NOTE_(rf_example_##name, RF_NOTE_EXAMPLE, struct rf_example, {text})

/* C++ compilers warn of members without an initializer, although the others have names. */
#if defined(__cplusplus)
#define RF_QUIET_                                                                                  \
    _Pragma("GCC diagnostic push")                                                                 \
        _Pragma("GCC diagnostic ignored \"-Wmissing-field-initializers\"")
#define RF_LOUD_ _Pragma("GCC diagnostic pop")
#else
#define RF_QUIET_
#define RF_LOUD_
#endif

/* The operations follow as designated initializers, in the order of the struct. */
#define RF_PLUGIN_(kind, type, name, version, ...)                                                 \
    RF_ASSERT_(sizeof(name) <= 64 && sizeof(version) <= 32, "name or version too long");           \
    __attribute__((visibility("default"))) extern const struct type ringfort_plugin;               \
    RF_QUIET_                                                                                      \
    const struct type ringfort_plugin = {.size = sizeof(struct type), __VA_ARGS__};                \
    RF_LOUD_                                                                                       \
    RF_NOTE_(rf_plugin_note, RF_NOTE_PLUGIN, struct rf_plugin_note,                                \
             {RF_MAJOR, RF_MINOR, kind, 0, sizeof(struct type), 0, name, version})
#define RF_CONFLICT_PLUGIN(name, version, ...)                                                     \
    RF_PLUGIN_(RF_KIND_CONFLICT, rf_conflict_ops, name, version, __VA_ARGS__)
#define RF_COMPACTION_PLUGIN(name, version, ...)                                                   \
    RF_PLUGIN_(RF_KIND_COMPACTION, rf_compaction_ops, name, version, __VA_ARGS__)
#define RF_PLACEMENT_PLUGIN(name, version, ...)                                                    \
    RF_PLUGIN_(RF_KIND_PLACEMENT, rf_placement_ops, name, version, __VA_ARGS__)

#if RF_MINOR >= 2
static inline int32_t rf_keep_latest_(const struct rf_conflict_in *in, struct rf_conflict_out *out)
{
    return rf_keep(out, in->n_values - 1);
}

/* A conflict plugin in which the latest write wins, and that has only an `update` of its own. */
#define RF_UPDATE_PLUGIN(name, version, function)                                                  \
    RF_CONFLICT_PLUGIN(name, version, .capabilities = RF_LATEST_WINS, .merge = rf_keep_latest_,    \
                       .update = function)
#endif

#ifdef __cplusplus
}
#endif

#endif
