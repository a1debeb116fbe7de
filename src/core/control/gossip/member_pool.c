#include "core/control/gossip/member_pool.h"

#include "base/assert.h"
#include "base/hash.h"
#include "base/mem.h"
#include "core/control/gossip/member_codec.h"

#define N_BUCKETS RF_MEMBERS_MAX

struct rf_member_pool {
    struct rf_shared_member *buckets[N_BUCKETS];
    uint64_t                 n;
    struct rf_map_pool       maps;
    struct rf_pool_space     space;
};

struct rf_member_pool *rf_member_pool_new(void)
{
    return RF_NEW(struct rf_member_pool);
}

void rf_member_pool_free(struct rf_member_pool *pool)
{
    rf_assert(pool == NULL || (pool->n == 0 && pool->maps.first == NULL));
    for (uint32_t i = 0; pool != NULL && i < RF_BODIES_MAX; i++) {
        rf_buf_fini(&pool->space.bodies[i]);
    }
    rf_mem_free(pool);
}

struct rf_pool_space *rf_member_pool_space(struct rf_member_pool *pool)
{
    return &pool->space;
}

struct rf_map_pool *rf_member_pool_maps(struct rf_member_pool *pool)
{
    return &pool->maps;
}

uint64_t rf_member_name_hash(const char *name)
{
    return rf_hash64(rf_slice_str(name), 0);
}

static uint32_t tie_of(const struct rf_member *member)
{
    struct rf_member without = *member;
    without.peer_addr[0] = 0;
    without.proof = 0; /* it depends on the address */
    return (uint32_t)(rf_member_hash(&without) >> 32);
}

/* Equal as gossip sends them: without what the map decides. */
static bool entries_equal(const struct rf_member *a, const struct rf_member *b)
{
    return a->node == b->node && a->generation == b->generation && a->version == b->version &&
           a->proof == b->proof && a->vnodes == b->vnodes && strcmp(a->name, b->name) == 0 &&
           strcmp(a->rack, b->rack) == 0 && strcmp(a->peer_addr, b->peer_addr) == 0 &&
           strcmp(a->client_addr, b->client_addr) == 0;
}

static bool members_equal(const struct rf_member *a, const struct rf_member *b)
{
    return entries_equal(a, b) && a->state == b->state && strcmp(a->tokens_of, b->tokens_of) == 0;
}

static struct rf_shared_member **bucket_of(struct rf_member_pool *pool, uint64_t node)
{
    return &pool->buckets[rf_node_hash(node) % N_BUCKETS];
}

bool rf_member_begins(struct rf_slice bytes, const struct rf_shared_member *shared)
{
    return bytes.size >= shared->bytes.size &&
           memcmp(bytes.data, shared->bytes.data, shared->bytes.size) == 0;
}

struct rf_shared_member *rf_member_pool_find(struct rf_member_pool *pool, struct rf_slice bytes,
                                             uint64_t map_digest)
{
    struct rf_shared_member *at = *bucket_of(pool, rf_member_peek_node(bytes));
    while (at != NULL && !(at->fits == map_digest && rf_member_begins(bytes, at))) {
        at = at->next;
    }
    if (at != NULL) {
        rf_assert(at->refs != 0);
        at->refs++;
    }
    return at;
}

static void make_summary(struct rf_shared_member *shared)
{
    uint8_t *at = shared->summary;
    rf_store_le(at, shared->name_hash, 8);
    at = rf_store_varint(at + 8, shared->member.generation);
    at = rf_store_varint(at, shared->member.version);
    rf_store_le(at, shared->tie, 4);
    shared->summary_size = (uint32_t)(at + 4 - shared->summary);
    rf_assert(shared->summary_size <= RF_SUMMARY_MAX);
}

struct rf_shared_member *rf_member_pool_take(struct rf_member_pool  *pool,
                                             const struct rf_member *member)
{
    struct rf_shared_member **bucket = bucket_of(pool, member->node);
    for (struct rf_shared_member *at = *bucket; at != NULL; at = at->next) {
        if (members_equal(&at->member, member)) {
            at->refs++;
            return at;
        }
    }
    struct rf_buf bytes = {0};
    rf_member_encode(&bytes, member);
    struct rf_shared_member *shared = bytes.failed ? NULL : RF_NEW(struct rf_shared_member);
    if (shared == NULL) {
        rf_buf_fini(&bytes);
        return NULL;
    }
    shared->member = *member;
    shared->bytes = bytes;
    shared->hash = rf_member_hash(member);
    shared->name_hash = rf_member_name_hash(member->name);
    shared->tie = tie_of(member);
    make_summary(shared);
    shared->refs = 1;
    shared->next = *bucket;
    *bucket = shared;
    pool->n++;
    return shared;
}

void rf_member_pool_drop(struct rf_member_pool *pool, struct rf_shared_member *shared)
{
    if (shared == NULL) {
        return;
    }
    rf_assert(shared->refs != 0);
    if (--shared->refs != 0) {
        return;
    }
    struct rf_shared_member **link = bucket_of(pool, shared->member.node);
    while (*link != shared) {
        rf_assert(*link != NULL);
        link = &(*link)->next;
    }
    *link = shared->next;
    pool->n--;
    rf_buf_fini(&shared->bytes);
    rf_mem_free(shared);
}

static int order_u64(uint64_t a, uint64_t b)
{
    return a == b ? 0 : a < b ? -1 : 1;
}

int rf_member_order(uint64_t generation, uint64_t version, uint32_t tie,
                    const struct rf_shared_member *mine)
{
    int order = order_u64(generation, mine->member.generation);
    order = order != 0 ? order : order_u64(version, mine->member.version);
    return order != 0 ? order : order_u64(tie, mine->tie);
}

int rf_member_compare(const struct rf_member *theirs, const struct rf_shared_member *mine)
{
    if (entries_equal(theirs, &mine->member)) {
        return 0; /* nearly always */
    }
    return rf_member_order(theirs->generation, theirs->version, tie_of(theirs), mine);
}
