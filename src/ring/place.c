/* The ring as placement plugins see it: only members that own tokens, and their racks. */
#include "base/assert.h"
#include "base/hash.h"
#include "base/mem.h"
#include "base/name.h"
#include "plugins/call/placement.h"
#include "ring/ring.h"

/* Memory for one call; the arrays have room for all members. */
struct placing {
    struct rf_node *nodes;
    uint16_t       *members; /* of each node */
    uint16_t       *node_of; /* each member */
    uint16_t       *owners;  /* node of each position */
    const char    **racks;   /* names, ascending */
    uint32_t        n_racks;
};

/* The place of a name among the racks, or the place where it belongs. */
static uint32_t find_rack(const struct placing *placing, const char *name)
{
    uint32_t low = 0;
    uint32_t high = placing->n_racks;
    while (low < high) {
        uint32_t middle = low + (high - low) / 2;
        if (strcmp(placing->racks[middle], name) < 0) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    return low;
}

static void add_rack(struct placing *placing, const char *name)
{
    uint32_t at = find_rack(placing, name);
    if (at == placing->n_racks || strcmp(placing->racks[at], name) != 0) {
        memmove(placing->racks + at + 1, placing->racks + at,
                sizeof(*placing->racks) * (placing->n_racks - at));
        placing->racks[at] = name;
        placing->n_racks++;
    }
}

static void fill_nodes(const struct rf_ring *ring, struct placing *placing)
{
    uint16_t n = 0;
    for (uint32_t m = 0; m < ring->n_members; m++) {
        if (ring->members[m].state == RF_MEMBER_NORMAL) {
            add_rack(placing, ring->members[m].rack);
        }
    }
    for (uint32_t m = 0; m < ring->n_members; m++) {
        const struct rf_member *member = &ring->members[m];
        if (member->state == RF_MEMBER_NORMAL) {
            placing->nodes[n] = (struct rf_node){.id = member->node,
                                                 .name = member->name,
                                                 .rack = find_rack(placing, member->rack),
                                                 .weight = member->vnodes};
            placing->members[n] = (uint16_t)m;
            placing->node_of[m] = n++;
        }
    }
    rf_assert(n == ring->n_owners);
    for (uint32_t p = 0; p < ring->n_tokens; p++) {
        placing->owners[p] = placing->node_of[ring->owners[p]];
    }
}

static struct rf_result place(const struct rf_ring *ring, struct rf_plugin_use *plugin, uint32_t n,
                              struct placing *placing, uint16_t *ret_replicas)
{
    if (placing->nodes == NULL || placing->members == NULL || placing->node_of == NULL ||
        placing->owners == NULL || placing->racks == NULL) {
        return rf_result(RF_NO_MEMORY);
    }
    fill_nodes(ring, placing);
    struct rf_placement_in in = {.nodes = placing->nodes,
                                 .n_nodes = ring->n_owners,
                                 .n_racks = placing->n_racks,
                                 .tokens = ring->tokens,
                                 .owners = placing->owners,
                                 .n_positions = ring->n_tokens,
                                 .copies = n,
                                 .racks = placing->racks};
    RF_TRY(rf_placement_place(plugin, &in, ret_replicas));
    for (size_t i = 0; i < (size_t)ring->n_tokens * n; i++) {
        ret_replicas[i] = placing->members[ret_replicas[i]];
    }
    return rf_result(RF_OK);
}

struct rf_result rf_ring_place(const struct rf_ring *ring, struct rf_plugin_use *plugin, uint32_t n,
                               uint16_t *ret_replicas)
{
    rf_assert(n >= 1 && n <= RF_COPIES_MAX);
    rf_assert(ring->n_tokens != 0 && !ring->moves);
    struct placing   placing = {.nodes = RF_NEW_ARRAY(struct rf_node, ring->n_members),
                                .members = RF_NEW_ARRAY(uint16_t, ring->n_members),
                                .node_of = RF_NEW_ARRAY(uint16_t, ring->n_members),
                                .owners = RF_NEW_ARRAY(uint16_t, ring->n_tokens),
                                .racks = RF_NEW_ARRAY(const char *, ring->n_members)};
    struct rf_result result =
        place(ring, plugin, n < ring->n_owners ? n : ring->n_owners, &placing, ret_replicas);
    rf_mem_free(placing.nodes);
    rf_mem_free(placing.members);
    rf_mem_free(placing.node_of);
    rf_mem_free(placing.owners);
    rf_mem_free(placing.racks);
    return result;
}

/* ---- Comparing plugins ---------------------------------------------------------------------- */

#define NODES 12u
#define COPIES 3u
#define RACKS 4u

/* Adds a name to n ascending ones, of which the first RACKS stay. Returns their new number. */
static uint32_t insert_name(char names[RACKS][RF_NAME_MAX + 1], uint32_t n, const char *name)
{
    uint32_t at = 0;
    while (at < n && strcmp(names[at], name) < 0) {
        at++;
    }
    if (at == RACKS || (at < n && strcmp(names[at], name) == 0)) {
        return n;
    }
    n += n < RACKS;
    memmove(names + at + 1, names + at, sizeof(*names) * (n - 1 - at));
    memcpy(names[at], name, strlen(name) + 1);
    return n;
}

/* A plugin that looks for the racks of its options must find them here, or its answer would say nothing about the real ring. So
 * the words of its text options become the names of the largest racks. Names ascend as a to d do, which leaves the numbers of the
 * racks, and so the fingerprint of a plugin that ignores their names, the same. */
static void make_up_racks(const struct rf_plugin_use *plugin, char names[RACKS][RF_NAME_MAX + 1])
{
    uint32_t n = 0;
    for (uint32_t i = 0; i < plugin->n_texts; i++) {
        for (const char *text = (const char *)plugin->options + plugin->texts[i]; *text != 0;) {
            char   word[RF_NAME_MAX + 1] = "";
            size_t size = 0;
            while (text[size] != 0 && memchr(" ,;|", text[size], 4) == NULL) {
                size++;
            }
            memcpy(word, text, size < RF_NAME_MAX ? size : RF_NAME_MAX);
            n = size != 0 && rf_name_check(word) ? insert_name(names, n, word) : n;
            text += size + (text[size] != 0);
        }
    }
    for (uint32_t i = n; i < RACKS; i++) { /* '~' comes after all characters of names */
        const char name[4] = {'~', (char)('a' + i)};
        memcpy(names[i], n == 0 ? name + 1 : name, 3);
    }
}

/* Racks and nodes of different sizes, so that plugins that care for either give other answers than those that do not. */
static void make_up_members(const struct rf_plugin_use *plugin, struct rf_member members[NODES])
{
    static const char racks[] = "aaaaabbbbccd";
    _Static_assert(sizeof(racks) == NODES + 1, "a rack for each node");
    char names[RACKS][RF_NAME_MAX + 1] = {""};
    make_up_racks(plugin, names);
    for (uint32_t i = 0; i < NODES; i++) {
        members[i] = (struct rf_member){.node = (uint64_t)(i + 1) << 8,
                                        .state = RF_MEMBER_NORMAL,
                                        .vnodes = (uint16_t)(8 + i % 3 * 4),
                                        .name = {(char)('a' + i)}};
        memcpy(members[i].rack, names[racks[i] - 'a'], sizeof(*names));
    }
}

uint64_t rf_ring_fingerprint(struct rf_plugin_use *plugin)
{
    struct rf_member members[NODES];
    struct rf_ring  *ring = NULL;
    uint64_t         fingerprint = 0;
    make_up_members(plugin, members);
    if (!rf_ok(rf_ring_build(members, NODES, 1, &ring))) {
        return 0;
    }
    uint16_t *replicas = RF_NEW_ARRAY(uint16_t, (size_t)ring->n_tokens *COPIES);
    if (replicas != NULL && rf_ok(rf_ring_place(ring, plugin, COPIES, replicas))) {
        size_t size = (size_t)ring->n_tokens * COPIES * sizeof(*replicas);
        fingerprint = rf_hash64(rf_slice(replicas, size), 0) | 1;
    }
    rf_mem_free(replicas);
    rf_ring_drop(ring);
    return fingerprint;
}
