#include "storage/part/prefix_index.h"

#include "base/assert.h"
#include "base/mem.h"

struct rf_prefix_index {
    struct rf_prefix_name name;
    uint64_t              id, epoch, used_ms;
    size_t                counted; /* this index's bytes, as included in rf_prefix_indexes.bytes */
    /* Tokens and the token spans that no scan has read yet are separate lists, so that a scan cannot erase the token of a concurrent write. */
    struct rf_buf tokens; /* sorted uint64_t tokens; never removed */
    struct rf_buf unread; /* sorted encoded spans that no scan has read yet; they only shrink */
    uint8_t       prefix[];
};

/* ---- One index ------------------------------------------------------------------------------ */

static uint32_t count_tokens(struct rf_slice tokens)
{
    return (uint32_t)(tokens.size / sizeof(uint64_t));
}

static uint64_t token_at(struct rf_slice tokens, uint32_t i)
{
    uint64_t token = 0;
    memcpy(&token, tokens.data + i * sizeof(token), sizeof(token));
    return token;
}

/* The number of tokens below this one. */
static uint32_t rank(struct rf_slice tokens, uint64_t token)
{
    uint32_t low = 0, high = count_tokens(tokens);
    while (low < high) {
        uint32_t middle = low + (high - low) / 2;
        bool     below = token_at(tokens, middle) < token;
        low = below ? middle + 1 : low;
        high = below ? high : middle;
    }
    return low;
}

static void add_token(struct rf_prefix_index *index, uint64_t token)
{
    struct rf_buf  *list = &index->tokens;
    struct rf_slice tokens = rf_buf_slice(list);
    uint32_t        i = rank(tokens, token);
    size_t          at = i * sizeof(token);
    bool            known = i < count_tokens(tokens) && token_at(tokens, i) == token;
    if (!known && rf_buf_reserve(list, sizeof(token)) != NULL) {
        memmove(list->data + at + sizeof(token), list->data + at, list->size - at);
        memcpy(list->data + at, &token, sizeof(token));
        list->size += sizeof(token);
    }
}

static void mark_read(struct rf_prefix_index *index, struct rf_span read)
{
    struct rf_buf left = {0};
    for (uint32_t i = 0; i < index->unread.size / RF_SPAN_SIZE; i++) {
        struct rf_span span = rf_span_at(rf_buf_slice(&index->unread), i);
        if (span.first < read.first) {
            uint64_t last = span.last < read.first ? span.last : read.first - 1;
            rf_span_encode(&left, (struct rf_span){span.first, last});
        }
        if (span.last > read.last) {
            uint64_t first = span.first > read.last ? span.first : read.last + 1;
            rf_span_encode(&left, (struct rf_span){first, span.last});
        }
    }
    rf_buf_fini(&index->unread);
    index->unread = left;
}

/* Appends a single-token span for each token from index *next up to the token `last`, and advances *next. */
static void plan_tokens(struct rf_slice tokens, uint32_t *next, uint64_t last, struct rf_buf *spans)
{
    for (; *next < count_tokens(tokens) && token_at(tokens, *next) <= last; ++*next) {
        uint64_t token = token_at(tokens, *next);
        rf_span_encode(spans, (struct rf_span){token, token});
    }
}

static void make_plan(const struct rf_prefix_index *index, struct rf_span window,
                      struct rf_prefix_plan *plan)
{
    struct rf_slice tokens = rf_buf_slice(&index->tokens);
    uint32_t        next = rank(tokens, window.first);
    for (uint32_t i = 0; i < index->unread.size / RF_SPAN_SIZE; i++) {
        struct rf_span span = rf_span_at(rf_buf_slice(&index->unread), i);
        span.first = span.first > window.first ? span.first : window.first;
        span.last = span.last < window.last ? span.last : window.last;
        if (span.first > span.last) {
            continue;
        }
        if (span.first != 0) {
            plan_tokens(tokens, &next, span.first - 1, &plan->spans);
        }
        rf_span_encode(&plan->spans, span);
        next = span.last == UINT64_MAX ? count_tokens(tokens) : rank(tokens, span.last + 1);
        plan->unread = plan->unread || span.first != span.last;
    }
    plan_tokens(tokens, &next, window.last, &plan->spans);
    plan->id = plan->spans.failed ? 0 : index->id;
}

static void free_index(struct rf_prefix_index *index)
{
    rf_buf_fini(&index->tokens);
    rf_buf_fini(&index->unread);
    rf_mem_free(index);
}

/* ---- All indexes ---------------------------------------------------------------------------- */

static int compare_parts(struct rf_prefix_name a, struct rf_prefix_name b)
{
    if (a.table != b.table) {
        return a.table < b.table ? -1 : 1;
    }
    return (int)a.partition - (int)b.partition;
}

/* Returns the number of indexes whose names sort at or before `name`. */
static uint32_t count_up_to(const struct rf_prefix_indexes *indexes, struct rf_prefix_name name)
{
    uint32_t low = 0, high = indexes->n;
    while (low < high) {
        uint32_t              middle = low + (high - low) / 2;
        struct rf_prefix_name other = indexes->list[middle]->name;
        int                   order = compare_parts(other, name);
        bool above = (order != 0 ? order : rf_slice_cmp(other.bytes, name.bytes)) > 0;
        low = above ? low : middle + 1;
        high = above ? middle : high;
    }
    return low;
}

/* Finds the index with this name, and sets *ret_at to its position. If there is none, returns false and sets the insertion position. */
static bool find(const struct rf_prefix_indexes *indexes, struct rf_prefix_name name,
                 uint32_t *ret_at)
{
    uint32_t n = count_up_to(indexes, name);
    bool     found = n != 0 && compare_parts(indexes->list[n - 1]->name, name) == 0 &&
                     rf_slice_eq(indexes->list[n - 1]->name.bytes, name.bytes);
    *ret_at = n - found;
    return found;
}

static void forget(struct rf_prefix_indexes *indexes, uint32_t at)
{
    rf_assert(at < indexes->n);
    indexes->bytes -= indexes->list[at]->counted;
    free_index(indexes->list[at]);
    indexes->n--;
    memmove(&indexes->list[at], &indexes->list[at + 1], (indexes->n - at) * sizeof(void *));
}

/* Updates the memory accounting of a changed index. If the index exceeds a limit or an allocation failed, discards it and returns false. */
static bool keep(struct rf_prefix_indexes *indexes, uint32_t at)
{
    struct rf_prefix_index *index = indexes->list[at];
    size_t entries = index->tokens.size / sizeof(uint64_t) + index->unread.size / RF_SPAN_SIZE;
    indexes->bytes -= index->counted;
    index->counted =
        sizeof(*index) + index->name.bytes.size + index->tokens.cap + index->unread.cap;
    indexes->bytes += index->counted;
    bool fits = entries <= RF_PREFIX_INDEX_MAX && indexes->bytes <= RF_PREFIX_INDEXES_BYTES &&
                !index->tokens.failed && !index->unread.failed;
    if (!fits) {
        forget(indexes, at);
    }
    return fits;
}

/* Inserts an empty index at position `at`. Returns false if memory or the limits do not allow it. */
static bool insert(struct rf_prefix_indexes *indexes, uint32_t at, struct rf_prefix_name name,
                   uint64_t epoch)
{
    if (indexes->n == indexes->cap) {
        uint32_t cap = 2 * indexes->cap + 16;
        void    *list = rf_mem_realloc(indexes->list, cap * sizeof(void *));
        if (list == NULL) {
            return false;
        }
        indexes->list = list;
        indexes->cap = cap;
    }
    struct rf_prefix_index *index = rf_mem_realloc(NULL, sizeof(*index) + name.bytes.size);
    if (index == NULL) {
        return false;
    }
    *index = (struct rf_prefix_index){.name = name, .id = ++indexes->last_id, .epoch = epoch};
    index->name.bytes.data = index->prefix;
    if (name.bytes.size != 0) {
        memcpy(index->prefix, name.bytes.data, name.bytes.size);
    }
    rf_span_encode(&index->unread, (struct rf_span){0, UINT64_MAX});
    memmove(&indexes->list[at + 1], &indexes->list[at], (indexes->n - at) * sizeof(void *));
    indexes->list[at] = index;
    indexes->n++;
    return keep(indexes, at);
}

static void sweep(struct rf_prefix_indexes *indexes, uint64_t now_ms)
{
    if (now_ms < indexes->sweep_ms) {
        return;
    }
    indexes->sweep_ms = now_ms + RF_PREFIX_INDEX_IDLE_MS / 8;
    for (uint32_t at = indexes->n; at-- > 0;) {
        if (now_ms - indexes->list[at]->used_ms > RF_PREFIX_INDEX_IDLE_MS) {
            forget(indexes, at);
        }
    }
}

void rf_prefix_index_plan(struct rf_prefix_indexes *indexes, struct rf_prefix_name name,
                          struct rf_span window, bool make, uint64_t epoch, uint64_t now_ms,
                          struct rf_prefix_plan *ret_plan)
{
    uint32_t at = 0;
    *ret_plan = (struct rf_prefix_plan){0};
    sweep(indexes, now_ms);
    bool found = find(indexes, name, &at);
    if (found && indexes->list[at]->epoch != epoch) {
        forget(indexes, at);
        found = false;
    }
    if (found || (make && insert(indexes, at, name, epoch))) {
        indexes->list[at]->used_ms = now_ms;
        make_plan(indexes->list[at], window, ret_plan);
    }
}

void rf_prefix_index_learn(struct rf_prefix_indexes *indexes, struct rf_prefix_name name,
                           uint64_t id, struct rf_span read, struct rf_slice tokens)
{
    uint32_t at = 0;
    rf_assert(read.first <= read.last);
    if (!find(indexes, name, &at) || indexes->list[at]->id != id) {
        return; /* an index created after the scan began has missed the writes made during it */
    }
    for (uint32_t i = 0; i < count_tokens(tokens); i++) {
        add_token(indexes->list[at], token_at(tokens, i));
    }
    mark_read(indexes->list[at], read);
    (void)keep(indexes, at);
}

/* Adds the token to every index whose prefix matches the key. The last index that sorts at or before the key is either its longest match, or shares a
 * prefix with the key that contains all remaining matches. */
void rf_prefix_index_note(struct rf_prefix_indexes *indexes, struct rf_prefix_name key,
                          uint64_t token, uint64_t now_ms)
{
    sweep(indexes, now_ms);
    for (;;) {
        uint32_t n = count_up_to(indexes, key);
        if (n == 0 || compare_parts(indexes->list[n - 1]->name, key) != 0) {
            return;
        }
        struct rf_slice prefix = indexes->list[n - 1]->name.bytes;
        key.bytes.size = rf_slice_shared(key.bytes, prefix);
        if (key.bytes.size == prefix.size) {
            add_token(indexes->list[n - 1], token);
            (void)keep(indexes, n - 1);
            if (key.bytes.size-- == 0) {
                return;
            }
        }
    }
}

void rf_prefix_indexes_fini(struct rf_prefix_indexes *indexes)
{
    for (uint32_t at = 0; at < indexes->n; at++) {
        free_index(indexes->list[at]);
    }
    rf_mem_free(indexes->list);
    *indexes = (struct rf_prefix_indexes){0};
}
