/* Ringfort plugin ABI: secondary indexes. C11 and C++17. Needs Ringfort 0.5 or later.
 *
 * An index plugin is a policy, so the rules of ringfort/plugin.h apply. It turns an item into *terms*, and a query into a range of terms.
 * A term is a byte string, and the server only compares terms, like memcmp. An item matches a query if it has a term in the range, and results
 * are sorted by term and then by key. Here is a complete plugin, which finds items by the size of their values:
 *
 *     #include <ringfort/index_plugin.h>
 *
 *     static int32_t terms(const struct rf_index_in *in, struct rf_index_out *out)
 *     {
 *         return in->value.size > 1000000 ? rf_term(out, "large", 5) : RF_OK;
 *     }
 *
 *     static int32_t query(const struct rf_index_in *in, struct rf_index_out *out)
 *     {
 *         (void)in;
 *         return rf_match_term(out, "large", 5);
 *     }
 *
 *     RF_INDEX_PLUGIN("index-large", "1.0.0", .format = 1, .terms = terms, .query = query);
 */
#ifndef RINGFORT_INDEX_PLUGIN_H
#define RINGFORT_INDEX_PLUGIN_H

#include <ringfort/plugin.h>

#ifdef __cplusplus
extern "C" {
#endif

/* Results are sorted by this many bytes of a term. The whole term decides whether an item matches. */
#define RF_TERM_SORTED 512u
/* The maximum size in bytes of each bound of a query. */
#define RF_BOUND_MAX (64u << 10)

struct rf_index_in {
    uint32_t                    size;
    uint32_t                    reserved;
    const void                 *options; /* struct options */
    struct rf_bytes             key;     /* terms: the item's key; query: empty */
    struct rf_bytes             value;   /* terms: the item's value; query: `where`, as JSON text */
    const struct rf_call_arena *arena;   /* for rf_alloc() */
};

/* Use the functions below. They copy the bytes. */
struct rf_index_out {
    uint32_t size;
    uint32_t reserved;
    void (*term)(struct rf_index_out *out, const void *data, uint64_t size);
    void (*range)(struct rf_index_out *out, const void *low, uint64_t low_size, const void *high,
                  uint64_t high_size, uint32_t end);
    struct rf_error error;
};

/* How a range ends. */
enum rf_range_end {
    RF_BELOW_HIGH = 0,  /* before the term `high` */
    RF_UP_TO_HIGH = 1,  /* with the term `high` */
    RF_HIGH_PREFIX = 2, /* with the last term that begins with `high`; if that is empty, never */
};

/* terms: gives the item a term. Call it any number of times, in any order. */
static inline int32_t rf_term(struct rf_index_out *out, const void *data, uint64_t size)
{
    out->term(out, data, size);
    return RF_OK;
}

/* query: matches the terms from `low` on. Call exactly one of the three rf_match functions. */
static inline int32_t rf_match_range(struct rf_index_out *out, struct rf_bytes low,
                                     struct rf_bytes high, enum rf_range_end end)
{
    out->range(out, low.data, low.size, high.data, high.size, (uint32_t)end);
    return RF_OK;
}

/* query: matches one term. This is the fastest kind of query, because Bloom filters rule out most files. */
static inline int32_t rf_match_term(struct rf_index_out *out, const void *data, uint64_t size)
{
    out->range(out, data, size, data, size, RF_UP_TO_HIGH);
    return RF_OK;
}

/* query: matches the terms that begin with these bytes. */
static inline int32_t rf_match_prefix(struct rf_index_out *out, const void *data, uint64_t size)
{
    out->range(out, data, size, data, size, RF_HIGH_PREFIX);
    return RF_OK;
}

struct rf_index_ops {
    uint32_t size;
    /* Raise it whenever a new version gives any item other terms. Indexes are then rebuilt. */
    uint32_t format;
    uint64_t capabilities;                                         /* 0 */
    int32_t (*check)(const void *options, struct rf_error *error); /* NULL: options need no check */
    /* Calls rf_term() for each term of the item. It gets any bytes that clients store, and must return RF_OK for all of them: an item that
     * it does not understand has no terms. */
    int32_t (*terms)(const struct rf_index_in *in, struct rf_index_out *out);
    /* Calls one rf_match function, or returns rf_fail(&out->error, RF_BAD_VALUE, "the correct form"), which the client gets with status 400.
     * A request without `where` is passed as {}. */
    int32_t (*query)(const struct rf_index_in *in, struct rf_index_out *out);
};

#define RF_INDEX_PLUGIN(name, version, ...)                                                        \
    RF_PLUGIN_(RF_KIND_INDEX, rf_index_ops, name, version, __VA_ARGS__)

#ifdef __cplusplus
}
#endif

#endif
