#include "storage/index/entry_list.h"

#include "base/assert.h"

#define FIRST_CHUNK 256u
#define CACHE_LINE 64u

/* The position follows `next`. */
struct rf_entry_node {
    uint64_t              token, hlc, expiry_ms;
    uint16_t              size;
    uint8_t               height;
    struct rf_entry_node *next[];
};

void rf_entry_list_init(struct rf_entry_list *list)
{
    *list = (struct rf_entry_list){.height = 1, .rng.state = 1};
    rf_arena_init(&list->arena, FIRST_CHUNK);
}

void rf_entry_list_fini(struct rf_entry_list *list)
{
    rf_arena_fini(&list->arena);
}

static struct rf_slice position_of(const struct rf_entry_node *node)
{
    return rf_slice(&node->next[node->height], node->size);
}

struct rf_index_entry rf_entry_of(const struct rf_entry_node *node)
{
    return (struct rf_index_entry){node->token, position_of(node), node->hlc, node->expiry_ms};
}

static bool is_below(const struct rf_entry_node *node, uint64_t token, struct rf_slice cut)
{
    return node->token != token ? node->token < token : rf_slice_cmp(position_of(node), cut) < 0;
}

/* A search mostly waits for memory. A node usually spans two cache lines, and the address of its position depends on its height in the first. */
static void prefetch(const struct rf_entry_node *node)
{
    if (node != NULL) {
        __builtin_prefetch(node);
        __builtin_prefetch((const char *)node + CACHE_LINE);
    }
}

/* Returns the last node below the cut, or NULL. @param ret_links for each level in use, the link to the first node that is not below it */
static struct rf_entry_node *find(struct rf_entry_list *list, uint64_t token, struct rf_slice cut,
                                  struct rf_entry_node **ret_links[RF_ENTRY_LIST_LEVELS])
{
    struct rf_entry_node *below = NULL, *compared = NULL, **links = list->heads;
    uint32_t              level = list->height;
    do {
        level--;
        while (links[level] != compared) {
            prefetch(links[level]);
            prefetch(links[level == 0 ? 0 : level - 1]); /* in case the search descends here */
            if (!is_below(links[level], token, cut)) {
                break;
            }
            below = links[level];
            links = below->next;
        }
        compared = links[level];
        ret_links[level] = &links[level];
    } while (level != 0);
    return below;
}

bool rf_entry_list_put(struct rf_entry_list *list, const struct rf_index_entry *entry)
{
    struct rf_entry_node **links[RF_ENTRY_LIST_LEVELS];
    (void)find(list, entry->token, entry->position, links);
    struct rf_entry_node *node = *links[0];
    if (node == NULL || node->token != entry->token ||
        !rf_slice_eq(position_of(node), entry->position)) {
        /* Each level has a quarter of the nodes of the one below. */
        uint64_t bits = rf_rng_next(&list->rng) | UINT64_C(1) << 2 * (RF_ENTRY_LIST_LEVELS - 1);
        uint32_t height = 1 + (uint32_t)__builtin_ctzll(bits) / 2;
        node =
            rf_arena_alloc(&list->arena, sizeof(*node) + height * sizeof(struct rf_entry_node *) +
                                             entry->position.size);
        if (node == NULL) {
            return false;
        }
        node->token = entry->token;
        node->size = (uint16_t)entry->position.size;
        node->height = (uint8_t)height;
        memcpy((void *)&node->next[height], entry->position.data, entry->position.size);
        for (; list->height < height; list->height++) {
            links[list->height] = &list->heads[list->height];
        }
        for (uint32_t level = 0; level < height; level++) {
            node->next[level] = *links[level];
            *links[level] = node;
        }
        list->n++;
        list->n_skipped += entry->position.data[0] == RF_POSITION_SKIPPED;
    }
    node->hlc = entry->hlc;
    node->expiry_ms = entry->expiry_ms;
    return true;
}

void rf_entry_list_remove(struct rf_entry_list *list, struct rf_entry_node *node)
{
    struct rf_entry_node **links[RF_ENTRY_LIST_LEVELS];
    (void)find(list, node->token, position_of(node), links);
    rf_assert(node->height <= list->height);
    for (uint32_t level = 0; level < node->height; level++) {
        rf_assert(*links[level] == node);
        *links[level] = node->next[level];
    }
    list->n--;
    list->n_skipped -= position_of(node).data[0] == RF_POSITION_SKIPPED;
}

struct rf_entry_node *rf_entry_list_seek(struct rf_entry_list *list, uint64_t token,
                                         struct rf_slice cut, bool reverse)
{
    struct rf_entry_node **links[RF_ENTRY_LIST_LEVELS];
    struct rf_entry_node  *below = find(list, token, cut, links);
    return reverse ? below : *links[0];
}

struct rf_entry_node *rf_entry_list_next(struct rf_entry_list *list, struct rf_entry_node *node,
                                         bool reverse)
{
    return reverse ? rf_entry_list_seek(list, node->token, position_of(node), true) : node->next[0];
}
