#include "storage/part/memtable.h"

#include "base/arena.h"
#include "base/assert.h"
#include "base/mem.h"
#include "base/prefetch.h"
#include "format/set.h"

/* A B+ tree (Bayer and McCreight 1972; the form with all data in the leaves) whose nodes hold the
 * tokens side by side, with the leaves in a list in order. It is as fast for tokens of a few narrow
 * ranges, as a node of a large cluster has them, as for uniform ones, and for hostile keys it stays
 * O(log n). What costs time is memory that is in no cache. A single search fetches all lines of a node at once, so
 * it waits once per level. Searches that run side by side fetch only the three lines that they read (rf_memtable_prefetch).
 *
 * Nodes never lose entries, and everything lives in the arenas until the table is freed. */
#define FANOUT 56u
#define HALF (FANOUT / 2)
#define GROUP 8u /* tokens in a cache line */
#define FENCES (FANOUT / GROUP - 1)
#define HEIGHT_MAX 14u /* 28^14 rows */
#define AHEAD 20u      /* rows that a walk fetches before it gets there */
#define EXPECTED 16u   /* leaves */
#define MEMTABLE_MAGIC 0x4d454d54u
#define FIRST_CHUNK 256u
#define SAMPLES 1024u /* rows whose sizes stand for all */

_Static_assert(FANOUT % GROUP == 0, "a node has whole groups");
_Static_assert(AHEAD < HALF, "a walk looks no further than into the next leaf");
_Static_assert(HALF * 2 == FANOUT, "a split gives both halves as many entries");

/* A row. Its key and its value follow it in memory. */
struct cell {
    uint64_t seq;
    uint64_t hlc, writer, expiry_ms;
    uint32_t value_size;
    uint16_t key_size;
    uint8_t  flags;
};

/* Entry i of a leaf is a row. Entry i of an inner node stands for the rows at or after it and before
 * entry i + 1; entry 0 also for all before it. Entries are ordered by token, then by key. */
struct node {
    uint32_t     n;
    uint32_t     height;         /* 0: a leaf */
    struct node *next;           /* of a leaf: the next one, in order */
    uint64_t     fences[FENCES]; /* the last token of each group but the last */
    uint64_t     tokens[FANOUT]; /* from n on: UINT64_MAX */
    struct cell *cells[FANOUT];
    struct node *children[]; /* FANOUT of an inner node, none of a leaf */
};

_Static_assert(offsetof(struct node, tokens) == RF_CACHE_LINE, "each group is one cache line");

/* The leaf for all keys of a token, as a prefetch has found it. So the look-up that follows need not search it again. */
struct expected {
    uint64_t     token;
    struct node *leaf; /* NULL: none */
};

struct rf_memtable {
    uint32_t        magic;
    uint32_t        extra_refs;
    struct rf_arena cells;
    struct rf_arena nodes; /* apart from the cells, so that searches touch fewer pages */
    struct node    *root;  /* NULL while empty */
    uint64_t        rows;
    size_t          charged;
    uint64_t        first_seq, last_seq;
    uint64_t        min_hlc, max_hlc;
    bool            had_dead;
    struct expected expected[EXPECTED]; /* by expected_at; forgotten when a node is split */
};

struct rf_memtable *rf_memtable_new(void)
{
    struct rf_memtable *table = RF_NEW(struct rf_memtable);
    if (table != NULL) {
        table->magic = MEMTABLE_MAGIC;
        table->first_seq = table->min_hlc = UINT64_MAX;
        rf_arena_init(&table->cells, FIRST_CHUNK);
        rf_arena_init(&table->nodes, FIRST_CHUNK);
    }
    return table;
}

struct rf_memtable *rf_memtable_take(struct rf_memtable *table)
{
    table->extra_refs++;
    return table;
}

void rf_memtable_free(struct rf_memtable *table)
{
    if (table == NULL) {
        return;
    }
    rf_assert(table->magic == MEMTABLE_MAGIC);
    if (table->extra_refs != 0) {
        table->extra_refs--;
        return;
    }
    rf_arena_fini(&table->cells);
    rf_arena_fini(&table->nodes);
    table->magic = 0;
    rf_mem_free(table);
}

/* ---- Searching ---------------------------------------------------------------------------- */

static struct rf_slice key_of(const struct cell *cell)
{
    return rf_slice((const uint8_t *)(cell + 1), cell->key_size);
}

static void row_of(const struct cell *cell, struct rf_row *ret_row)
{
    *ret_row = (struct rf_row){
        .version = {.hlc = cell->hlc, .writer = cell->writer},
        .expiry_ms = cell->expiry_ms,
        .flags = cell->flags,
        .key = key_of(cell),
        .value = rf_slice(key_of(cell).data + cell->key_size, cell->value_size),
    };
}

static size_t size_of(const struct cell *cell)
{
    return sizeof(*cell) + cell->key_size + cell->value_size;
}

/* These two count the lower tokens, first by groups, then within one group. So no comparison waits for another, and no branch depends
 * on tokens: they are random, half of the guesses would be wrong. */

/* The first entry of the group in which find_token ends. It reads only the node's first cache line. */
static inline uint32_t find_group(const struct node *node, uint64_t token)
{
    uint32_t lower = 0;
#pragma GCC unroll 8
    for (uint32_t i = 0; i < FENCES; i++) {
        rf_slow_assert(node->fences[i] == node->tokens[i * GROUP + GROUP - 1]);
        lower += node->fences[i] < token;
    }
    return lower * GROUP;
}

static inline uint32_t find_in_group(const struct node *node, uint32_t first, uint32_t from,
                                     uint64_t token)
{
    rf_slow_assert(from <= 1 && from < node->n && node->n <= FANOUT);
    uint32_t at = first + (uint32_t)((first < from) | (node->tokens[first] < token));
#pragma GCC unroll 8
    for (uint32_t i = 1; i < GROUP; i++) {
        at += node->tokens[first + i] < token;
    }
    return at;
}

/* The first entry from `from` (0 or 1) on whose token is not below; n when there is none. */
static uint32_t find_token(const struct node *node, uint32_t from, uint64_t token)
{
    return find_in_group(node, find_group(node, token), from, token);
}

/* The first entry from `from` on that is not before (token, key), or with `above`, that is after it. */
static uint32_t find_entry(const struct node *node, uint32_t from, uint64_t token,
                           struct rf_slice key, bool above)
{
    uint32_t low = find_token(node, from, token);
    if (low == node->n || node->tokens[low] != token) {
        return low;
    }
    uint32_t high = token == UINT64_MAX ? node->n : find_token(node, from, token + 1);
    while (low < high) {
        uint32_t middle = (low + high) / 2;
        int      order = rf_slice_cmp(key_of(node->cells[middle]), key);
        bool     before = order < 0 || (above && order == 0);
        low = before ? middle + 1 : low;
        high = before ? high : middle;
    }
    return low;
}

/* The child of an inner node that (token, key) belongs to. The key of entry 0 does not matter: its child
 * has everything below entry 1, also keys below that of entry 0 that were inserted later. */
static uint32_t child_for(const struct node *node, uint64_t token, struct rf_slice key)
{
    return node->n == 1 ? 0 : find_entry(node, 1, token, key, true) - 1;
}

/* The leaf that (token, key) belongs to; NULL while the table is empty. */
static const struct node *find_leaf(const struct rf_memtable *table, uint64_t token,
                                    struct rf_slice key)
{
    const struct node *node = table->root;
    while (node != NULL && node->height != 0) {
        node = node->children[child_for(node, token, key)];
        rf_prefetch(node, sizeof(*node));
    }
    return node;
}

/* The lowest bits of a token are the same in a whole partition. */
static uint32_t expected_at(uint64_t token)
{
    return (uint32_t)(token >> 8) % EXPECTED;
}

/* NULL: no prefetch has found it. */
static struct node *expected_leaf(const struct rf_memtable *table, uint64_t token)
{
    const struct expected *expected = &table->expected[expected_at(token)];
    return expected->token == token ? expected->leaf : NULL;
}

/* Is (token, key) the leaf's entry `at`? Looks at the cell only when the token is the same. */
static bool is_at(const struct node *leaf, uint32_t at, uint64_t token, struct rf_slice key)
{
    if (at >= leaf->n || leaf->tokens[at] != token) {
        return false;
    }
    rf_prefetch(leaf->cells[at], sizeof(struct cell) + RF_CACHE_LINE); /* with its key and more */
    return rf_slice_eq(key_of(leaf->cells[at]), key);
}

/* Does the leaf have the key's row? *ret_at is its entry, or where that belongs. Two keys seldom have one token. */
static bool find_row(const struct node *leaf, uint64_t token, struct rf_slice key, uint32_t *ret_at)
{
    *ret_at = find_token(leaf, 0, token);
    if (*ret_at == leaf->n || leaf->tokens[*ret_at] != token) {
        return false;
    }
    if (is_at(leaf, *ret_at, token, key)) {
        return true;
    }
    *ret_at = find_entry(leaf, 0, token, key, false);
    return is_at(leaf, *ret_at, token, key);
}

/* Finds the probe's group in its node, and fetches the group's tokens and pointers. */
static void enter_group(struct rf_memtable_probe *probe)
{
    const struct node *node = probe->node;
    probe->group = find_group(node, probe->token);
    rf_prefetch_line(&node->tokens[probe->group]);
    if (node->height == 0) {
        rf_prefetch_line(&node->cells[probe->group]);
    } else {
        rf_prefetch_line(&node->children[probe->group]);
        rf_prefetch_line(&node->children[probe->group] - 1);
    }
}

/* Goes down to a child, by the token alone, and fetches its first line. */
static void enter_child(struct rf_memtable_probe *probe)
{
    const struct node *node = probe->node;
    uint32_t           at = find_in_group(node, probe->group, 1, probe->token);
    bool               same = at < node->n && node->tokens[at] == probe->token;
    probe->by_key = probe->by_key || same;
    probe->node = node->children[same ? at : at - 1];
    rf_prefetch_line(probe->node);
}

/* Notes the leaf. Fetches the row, or else the entries that a put would move. */
static void end_probe(struct rf_memtable_probe *probe)
{
    struct node *leaf = probe->node;
    uint32_t     at = find_in_group(leaf, probe->group, 0, probe->token);
    if (!probe->by_key) {
        probe->table->expected[expected_at(probe->token)] = (struct expected){probe->token, leaf};
    }
    if (at < leaf->n && leaf->tokens[at] == probe->token) {
        rf_prefetch(leaf->cells[at], sizeof(struct cell) + 3 * RF_CACHE_LINE);
    } else {
        for (uint32_t i = probe->group + GROUP; i <= leaf->n && i < FANOUT; i += GROUP) {
            rf_prefetch_line(&leaf->tokens[i]);
            rf_prefetch_line(&leaf->cells[i]);
        }
    }
    probe->node = NULL;
}

void rf_memtable_prefetch(struct rf_memtable_probe *probes, uint32_t n)
{
    uint32_t top = 0;
    for (uint32_t i = 0; i < n; i++) {
        struct node *root = probes[i].table->root;
        rf_assert(probes[i].table->magic == MEMTABLE_MAGIC);
        probes[i].node = root;
        probes[i].by_key = false;
        top = root != NULL && root->height > top ? root->height : top;
    }
    for (uint32_t level = 0; level <= top; level++) {
        for (uint32_t i = 0; i < n; i++) {
            if (probes[i].node != NULL) {
                enter_group(&probes[i]);
            }
        }
        for (uint32_t i = 0; i < n; i++) {
            const struct node *node = probes[i].node;
            if (node != NULL && node->height != 0) {
                enter_child(&probes[i]);
            } else if (node != NULL) {
                end_probe(&probes[i]);
            }
        }
    }
}

void rf_memtable_expect(struct rf_memtable *table, uint64_t token)
{
    struct node *node = table->root;
    rf_assert(table->magic == MEMTABLE_MAGIC);
    if (node == NULL || expected_leaf(table, token) != NULL) {
        return;
    }
    for (uint32_t height = node->height; height != 0; height--) {
        rf_prefetch(node->children, FANOUT * sizeof(node->children[0]));
        uint32_t at = find_token(node, 1, token);
        if (at < node->n && node->tokens[at] == token) {
            return; /* the leaf depends on the key */
        }
        node = node->children[at - 1];
    }
    table->expected[expected_at(token)] = (struct expected){token, node};
    rf_prefetch(node, sizeof(*node));
}

/* ---- Growing ------------------------------------------------------------------------------ */

static struct node *new_node(struct rf_memtable *table, uint32_t height)
{
    size_t       children = height == 0 ? 0 : FANOUT * sizeof(struct node *);
    struct node *node = rf_arena_alloc(&table->nodes, sizeof(*node) + children);
    rf_assert(height <= HEIGHT_MAX);
    if (node != NULL) {
        node->n = 0;
        node->height = height;
        node->next = NULL;
        memset(node->fences, 0xff, sizeof(node->fences));
        memset(node->tokens, 0xff, sizeof(node->tokens));
    }
    return node;
}

static void set_entry(struct node *node, uint32_t at, uint64_t token, struct cell *cell,
                      struct node *child)
{
    rf_slow_assert(at < FANOUT);
    node->tokens[at] = token;
    node->cells[at] = cell;
    if (node->height != 0) {
        node->children[at] = child;
    }
}

/* Entries `first` to `last` have changed. */
static void set_fences(struct node *node, uint32_t first, uint32_t last)
{
    for (uint32_t i = first / GROUP; i <= last / GROUP && i < FENCES; i++) {
        node->fences[i] = node->tokens[i * GROUP + GROUP - 1];
    }
}

static void insert_entry(struct node *node, uint32_t at, uint64_t token, struct cell *cell,
                         struct node *child)
{
    uint32_t behind = node->n - at;
    rf_assert(at <= node->n && node->n < FANOUT);
    memmove(&node->tokens[at + 1], &node->tokens[at], behind * sizeof(node->tokens[0]));
    memmove(&node->cells[at + 1], &node->cells[at], behind * sizeof(node->cells[0]));
    if (node->height != 0) {
        memmove(&node->children[at + 1], &node->children[at], behind * sizeof(node->children[0]));
    }
    set_entry(node, at, token, cell, child);
    set_fences(node, at, node->n);
    node->n++;
}

/* Moves the upper half of a full child into a new node beside it. False without memory; the tree is
 * then as it was. */
static bool split_child(struct rf_memtable *table, struct node *parent, uint32_t at)
{
    struct node *child = parent->children[at];
    struct node *right = new_node(table, child->height);
    rf_assert(child->n == FANOUT && parent->height == child->height + 1);
    if (right == NULL) {
        return false;
    }
    for (uint32_t i = HALF; i < FANOUT; i++) {
        set_entry(right, i - HALF, child->tokens[i], child->cells[i],
                  child->height == 0 ? NULL : child->children[i]);
        child->tokens[i] = UINT64_MAX;
    }
    set_fences(child, HALF, FANOUT - 1);
    set_fences(right, 0, HALF - 1);
    memset(table->expected, 0, sizeof(table->expected));
    right->n = FANOUT - HALF;
    right->next = child->next;
    child->next = right;
    child->n = HALF;
    insert_entry(parent, at + 1, right->tokens[0], right->cells[0], right);
    return true;
}

/* A root with room for one more entry; NULL without memory. */
static struct node *roomy_root(struct rf_memtable *table)
{
    struct node *root = table->root;
    if (root == NULL) {
        table->root = new_node(table, 0);
        return table->root;
    }
    if (root->n < FANOUT) {
        return root;
    }
    struct node *above = new_node(table, root->height + 1);
    if (above == NULL) {
        return NULL;
    }
    insert_entry(above, 0, root->tokens[0], root->cells[0], root);
    if (!split_child(table, above, 0)) {
        return NULL; /* `above` stays unused in the arena */
    }
    table->root = above;
    return above;
}

/* The leaf for (token, key), with room; full nodes on the way are split before they are entered, so
 * that a split never has to go up again. NULL without memory. */
static struct node *roomy_leaf(struct rf_memtable *table, uint64_t token, struct rf_slice key)
{
    struct node *node = expected_leaf(table, token);
    if (node != NULL && node->n < FANOUT) {
        rf_slow_assert(node == find_leaf(table, token, key));
        return node;
    }
    node = roomy_root(table);
    while (node != NULL && node->height != 0) {
        uint32_t at = child_for(node, token, key);
        rf_prefetch(node->children[at], sizeof(*node));
        if (node->children[at]->n == FANOUT) {
            if (!split_child(table, node, at)) {
                return NULL;
            }
            at = child_for(node, token, key);
        }
        node = node->children[at];
    }
    return node;
}

/* Copies the fields of the row except key and value bytes. */
static void set_cell(struct cell *cell, const struct rf_row *row, uint64_t seq)
{
    cell->seq = seq;
    cell->hlc = row->version.hlc;
    cell->writer = row->version.writer;
    cell->expiry_ms = row->expiry_ms;
    cell->value_size = (uint32_t)row->value.size;
    cell->flags = row->flags;
}

static void copy(uint8_t *to, struct rf_slice from)
{
    if (from.size != 0) {
        memcpy(to, from.data, from.size);
    }
}

/* A cell with copies of key and value behind it, in one piece. */
static struct cell *new_cell(struct rf_memtable *table, const struct rf_row *row, uint64_t seq)
{
    struct cell *cell =
        rf_arena_alloc(&table->cells, sizeof(*cell) + row->key.size + row->value.size);
    if (cell == NULL) {
        return NULL;
    }
    uint8_t *key = (uint8_t *)(cell + 1);
    cell->key_size = (uint16_t)row->key.size;
    set_cell(cell, row, seq);
    copy(key, row->key);
    copy(key + row->key.size, row->value);
    rf_prefetch_row(table->cells.at, size_of(cell)); /* for the next cell */
    return cell;
}

/* ---- Rows --------------------------------------------------------------------------------- */

/* Replaces the row of a leaf's entry. A longer value gets a new cell; inner nodes may go on using the key of the old one. */
static struct rf_result replace_row(struct rf_memtable *table, struct cell **place,
                                    const struct rf_row *row, uint64_t seq)
{
    struct cell *cell = *place;
    rf_assert(row->key.size == cell->key_size);
    if (row->value.size > cell->value_size) {
        cell = new_cell(table, row, seq);
        if (cell == NULL) {
            return rf_result(RF_NO_MEMORY);
        }
        *place = cell;
    } else {
        copy((uint8_t *)(cell + 1) + cell->key_size, row->value);
        set_cell(cell, row, seq);
    }
    return rf_result(RF_OK);
}

/* The key has siblings: what both rows hold stays. */
static struct rf_result join_row(struct rf_memtable *table, struct cell **place,
                                 const struct rf_row *row, uint64_t seq)
{
    struct rf_row old, sum;
    row_of(*place, &old);
    rf_assert(rf_slice_eq(old.key, row->key));
    RF_TRY(rf_row_join(&old, row, &sum));
    struct rf_result replaced = rf_result(RF_OK);
    if (sum.key.data != old.key.data) { /* otherwise the new row adds nothing */
        replaced = replace_row(table, place, &sum, seq);
    }
    rf_blob_drop(sum.blob);
    return replaced;
}

static struct rf_result put_over(struct rf_memtable *table, struct cell **place,
                                 const struct rf_row *row, uint64_t seq, bool if_newer)
{
    if (((row->flags | (*place)->flags) & RF_ROW_SET) != 0) {
        return join_row(table, place, row, seq);
    }
    if (if_newer) {
        struct rf_row old;
        row_of(*place, &old);
        if (!rf_row_replaces(row, &old)) {
            return rf_result(RF_OK);
        }
    }
    return replace_row(table, place, row, seq);
}

static struct rf_result put(struct rf_memtable *table, uint64_t token, const struct rf_row *row,
                            uint64_t seq, bool if_newer)
{
    rf_assert(table->magic == MEMTABLE_MAGIC);
    rf_assert(row->key.size >= 1 && row->key.size <= RF_ROW_KEY_MAX);
    rf_assert(row->value.size <= RF_VALUE_MAX);
    struct node *leaf = roomy_leaf(table, token, row->key);
    if (leaf == NULL) {
        return rf_result(RF_NO_MEMORY);
    }
    uint32_t at = 0;
    /* A row of this key can be in no other leaf: an entry above stands for all from its own on. */
    if (leaf->n != 0 && find_row(leaf, token, row->key, &at)) {
        RF_TRY(put_over(table, &leaf->cells[at], row, seq, if_newer));
    } else {
        struct cell *cell = new_cell(table, row, seq);
        if (cell == NULL) {
            return rf_result(RF_NO_MEMORY);
        }
        insert_entry(leaf, at, token, cell, NULL);
        table->rows++;
    }
    table->first_seq = seq < table->first_seq ? seq : table->first_seq;
    table->last_seq = seq > table->last_seq ? seq : table->last_seq;
    table->max_hlc = row->version.hlc > table->max_hlc ? row->version.hlc : table->max_hlc;
    bool dead = (row->flags & (RF_ROW_TOMBSTONE | RF_ROW_MARKER)) != 0;
    table->had_dead = table->had_dead || dead;
    if (!dead && row->version.hlc < table->min_hlc) {
        table->min_hlc = row->version.hlc;
    }
    return rf_result(RF_OK);
}

struct rf_result rf_memtable_put(struct rf_memtable *table, uint64_t token,
                                 const struct rf_row *row, uint64_t seq)
{
    return put(table, token, row, seq, false);
}

bool rf_memtable_reserve(struct rf_memtable *table, const struct rf_row *row)
{
    rf_assert(table->magic == MEMTABLE_MAGIC);
    rf_assert(row->value.size <= RF_VALUE_MAX);
    const struct node *root = table->root;
    /* Every node on the way to the leaf may be split, and a full root gets one above it. */
    size_t nodes = root == NULL ? 1 : root->height + (root->n == FANOUT ? 2 : 0);
    size_t node_size = sizeof(*root) + (nodes > 1 ? FANOUT * sizeof(struct node *) : 0);
    size_t cell_size = sizeof(struct cell) + row->key.size + row->value.size + 8;
    return rf_arena_reserve(&table->nodes, nodes * node_size) &&
           rf_arena_reserve(&table->cells, cell_size);
}

struct rf_result rf_memtable_put_if_newer(struct rf_memtable *table, uint64_t token,
                                          const struct rf_row *row, uint64_t seq)
{
    return put(table, token, row, seq, true);
}

bool rf_memtable_get(const struct rf_memtable *table, uint64_t token, struct rf_slice key,
                     struct rf_row *ret_row, uint64_t *ret_seq)
{
    rf_assert(table->magic == MEMTABLE_MAGIC);
    const struct node *leaf = expected_leaf(table, token);
    uint32_t           at = 0;
    rf_slow_assert(leaf == NULL || leaf == find_leaf(table, token, key));
    leaf = leaf != NULL ? leaf : find_leaf(table, token, key);
    if (leaf == NULL || !find_row(leaf, token, key, &at)) {
        return false;
    }
    row_of(leaf->cells[at], ret_row);
    *ret_seq = leaf->cells[at]->seq;
    return true;
}

void rf_memtable_charge(struct rf_memtable *table, size_t bytes)
{
    table->charged += bytes;
}

size_t rf_memtable_bytes(const struct rf_memtable *table)
{
    return sizeof(*table) + table->cells.total + table->nodes.total + table->charged;
}

uint64_t rf_memtable_rows(const struct rf_memtable *table)
{
    return table->rows;
}

uint64_t rf_memtable_first_seq(const struct rf_memtable *table)
{
    return table->first_seq;
}

uint64_t rf_memtable_last_seq(const struct rf_memtable *table)
{
    return table->last_seq;
}

bool rf_memtable_had_dead(const struct rf_memtable *table)
{
    return table->had_dead;
}

uint64_t rf_memtable_min_hlc(const struct rf_memtable *table)
{
    return table->min_hlc;
}

uint64_t rf_memtable_max_hlc(const struct rf_memtable *table)
{
    return table->max_hlc;
}

/* The rows of one token. */
struct run {
    uint64_t           token, rows;
    uint64_t           samples, sampled_bytes;
    const struct cell *last; /* of the samples */
};

/* A group without a sample is too small to matter, and is left out. */
static void add_run(struct rf_largest_groups *largest, const struct run *run)
{
    if (run->samples != 0) {
        struct rf_group_size group = {.token = run->token,
                                      .rows = run->rows,
                                      .bytes = run->sampled_bytes * run->rows / run->samples};
        rf_group_set_name(&group, key_of(run->last));
        rf_largest_add(largest, &group);
    }
}

void rf_memtable_add_groups(const struct rf_memtable *table, struct rf_largest_groups *largest)
{
    struct run run = {0};
    uint64_t   until_sample = 0;
    for (const struct node *leaf = find_leaf(table, 0, rf_slice(NULL, 0)); leaf != NULL;
         leaf = leaf->next) {
        for (uint32_t i = 0; i < leaf->n; i++) {
            if (leaf->tokens[i] != run.token) {
                add_run(largest, &run);
                run = (struct run){.token = leaf->tokens[i]};
            }
            run.rows++;
            if (until_sample-- == 0) {
                until_sample = table->rows / SAMPLES;
                run.last = leaf->cells[i];
                run.samples++;
                run.sampled_bytes += size_of(run.last) - sizeof(struct cell);
            }
        }
    }
    add_run(largest, &run);
}

/* Moves the iterator to the next leaf when it is at the end of one. */
static void settle(struct rf_memtable_iter *iter)
{
    const struct node *leaf = iter->leaf;
    if (leaf != NULL && iter->at == leaf->n) {
        iter->leaf = leaf->next;
        iter->at = 0;
        if (leaf->next != NULL && leaf->next->next != NULL) {
            rf_prefetch(leaf->next->next, sizeof(*leaf));
        }
    }
}

void rf_memtable_seek(const struct rf_memtable *table, uint64_t token, struct rf_slice key,
                      struct rf_memtable_iter *ret_iter)
{
    rf_assert(table->magic == MEMTABLE_MAGIC);
    const struct node *leaf = find_leaf(table, token, key);
    *ret_iter = (struct rf_memtable_iter){
        .leaf = leaf, .at = leaf == NULL ? 0 : find_entry(leaf, 0, token, key, false)};
    settle(ret_iter);
}

bool rf_memtable_iter_row(const struct rf_memtable_iter *iter, uint64_t *ret_token,
                          struct rf_row *ret_row)
{
    const struct node *leaf = iter->leaf;
    if (leaf == NULL) {
        return false;
    }
    *ret_token = leaf->tokens[iter->at];
    row_of(leaf->cells[iter->at], ret_row);
    return true;
}

uint64_t rf_memtable_iter_seq(const struct rf_memtable_iter *iter)
{
    const struct node *leaf = iter->leaf;
    rf_assert(leaf != NULL);
    return leaf->cells[iter->at]->seq;
}

void rf_memtable_iter_next(struct rf_memtable_iter *iter)
{
    const struct node *leaf = iter->leaf;
    rf_assert(leaf != NULL && iter->at < leaf->n);
    size_t   size = size_of(leaf->cells[iter->at++]); /* rows of a table are often alike */
    uint32_t ahead = iter->at + AHEAD;
    if (ahead < leaf->n) {
        rf_prefetch_row(leaf->cells[ahead], size);
    } else if (leaf->next != NULL) {
        rf_prefetch_row(leaf->next->cells[ahead - leaf->n], size);
    }
    settle(iter);
}

void rf_memtable_seek_back(const struct rf_memtable *table, uint64_t token, struct rf_slice key,
                           struct rf_memtable_iter *ret_iter)
{
    const struct node *node = table->root;
    rf_assert(table->magic == MEMTABLE_MAGIC);
    while (node != NULL && node->height != 0) {
        node = node->children[find_entry(node, 1, token, key, false) - 1];
    }
    uint32_t before = node == NULL || node->n == 0 ? 0 : find_entry(node, 0, token, key, false);
    *ret_iter =
        before == 0 ? (struct rf_memtable_iter){0} : (struct rf_memtable_iter){node, before - 1};
}

/* A leaf has no room for a link to the one before, so that is searched from the root. */
void rf_memtable_iter_previous(const struct rf_memtable *table, struct rf_memtable_iter *iter)
{
    const struct node *leaf = iter->leaf;
    rf_assert(leaf != NULL);
    if (iter->at != 0) {
        iter->at--;
    } else {
        rf_memtable_seek_back(table, leaf->tokens[0], key_of(leaf->cells[0]), iter);
    }
}
