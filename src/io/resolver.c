#include "io/resolver.h"

#include <netdb.h>
#include <pthread.h>
#include <stdio.h>
#include <string.h>

#include "base/hash.h"
#include "base/mem.h"
#include "io/clock.h"
#include "io/detached.h"
#include "io/listener.h"

#define BUCKETS 256u
#define THREADS_MAX 64u    /* concurrent lookups */
#define FRESH_US 500000u   /* a result is reused for this long without a new lookup */
#define SILENT_US 2000000u /* a lookup that takes longer counts as failed until it ends */

/* A cached host name. Entries are never freed, because a thread may still be resolving one when the process exits. */
struct name {
    struct name       *next; /* next entry in the hash bucket */
    struct name       *next_waiting;
    struct rf_resolved known;
    uint64_t           since_us; /* when the last lookup began, or ended */
    bool               is_reported_failing;
    char               address[];
};

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER; /* protects the variables below */
static struct name    *buckets[BUCKETS];
/* Names that wait for a resolver thread, oldest first. */
static struct name *waiting, **waiting_end = &waiting;
static uint32_t     n_threads;

/* ---- Addresses ---------------------------------------------------------------------------- */

void rf_endpoint_text(const union rf_endpoint *endpoint, char ret_text[RF_ENDPOINT_TEXT])
{
    char host[RF_ENDPOINT_TEXT - 12] = "?";
    char port[8] = "0";
    (void)getnameinfo(&endpoint->any, sizeof(*endpoint), host, sizeof(host), port, sizeof(port),
                      NI_NUMERICHOST | NI_NUMERICSERV);
    snprintf(ret_text, RF_ENDPOINT_TEXT, endpoint->any.sa_family == AF_INET6 ? "[%s]:%s" : "%s:%s",
             host, port);
}

bool rf_endpoint_is(const union rf_endpoint *a, const union rf_endpoint *b)
{
    return memcmp(&a->v6, &b->v6, sizeof(a->v6)) == 0;
}

/* Returns the endpoint's index in the list, or `resolved->n` if it is absent. */
static uint32_t index_of(const struct rf_resolved *resolved, const union rf_endpoint *endpoint)
{
    uint32_t i = 0;
    while (i < resolved->n && !rf_endpoint_is(&resolved->list[i], endpoint)) {
        i++;
    }
    return i;
}

static void move_endpoint(struct rf_resolved *resolved, uint32_t from, uint32_t to)
{
    union rf_endpoint *list = resolved->list;
    union rf_endpoint  moved = list[from];
    memmove(&list[from], &list[from + 1], (resolved->n - from - 1) * sizeof(*list));
    memmove(&list[to + 1], &list[to], (resolved->n - to - 1) * sizeof(*list));
    list[to] = moved;
}

/* Alternates IPv4 and IPv6 addresses, so that a broken address family delays the other by only one attempt (RFC 8305, section 4). */
static void interleave(struct rf_resolved *resolved)
{
    for (uint32_t i = 1; i < resolved->n; i++) {
        uint32_t other = i;
        while (other < resolved->n &&
               resolved->list[other].any.sa_family == resolved->list[i - 1].any.sa_family) {
            other++;
        }
        if (other < resolved->n) {
            move_endpoint(resolved, other, i);
        }
    }
}

/* Resolves the address with getaddrinfo. It blocks, unless `flags` has AI_NUMERICHOST. */
static void look_up(const char *address, int flags, struct rf_resolved *ret_resolved)
{
    char             host[256];
    char             port[8];
    struct addrinfo  hints = {.ai_socktype = SOCK_STREAM, .ai_flags = flags};
    struct addrinfo *found = NULL;
    *ret_resolved = (struct rf_resolved){.n_lookups = 1, .failure = EAI_NONAME};
    if (rf_split_address(address, host, port)) {
        ret_resolved->failure = getaddrinfo(host, port, &hints, &found);
    }
    if (ret_resolved->failure != 0) {
        return;
    }
    for (const struct addrinfo *at = found; at != NULL && ret_resolved->n < RF_RESOLVED_MAX;
         at = at->ai_next) {
        if (at->ai_addrlen <= sizeof(union rf_endpoint) && !rf_address_is_repeated(found, at)) {
            union rf_endpoint *endpoint = &ret_resolved->list[ret_resolved->n++];
            memset(endpoint, 0, sizeof(*endpoint));
            memcpy(endpoint, at->ai_addr, at->ai_addrlen);
        }
    }
    freeaddrinfo(found);
    interleave(ret_resolved);
}

bool rf_is_numeric_address(const char *address)
{
    struct rf_resolved resolved;
    look_up(address, AI_NUMERICHOST, &resolved);
    return resolved.n != 0;
}

const char *rf_resolver_why(int failure)
{
    return failure == EAI_AGAIN    ? "DNS does not respond for the name"
           : failure == EAI_NONAME ? "the name is unknown"
                                   : gai_strerror(failure);
}

/* ---- Names; the caller holds the lock ----------------------------------------------------- */

/* Returns the list link that points to the name's entry, or the NULL link at the end of its bucket. */
static struct name **find(const char *address)
{
    struct name **at = &buckets[rf_hash64(rf_slice_str(address), 0) % BUCKETS];
    while (*at != NULL && strcmp((*at)->address, address) != 0) {
        at = &(*at)->next;
    }
    return at;
}

static void end_lookup(struct name *name, const struct rf_resolved *found)
{
    struct rf_resolved *known = &name->known;
    bool                is_same = found->n == known->n;
    for (uint32_t i = 0; is_same && i < found->n; i++) {
        is_same = index_of(known, &found->list[i]) < known->n;
    }
    if (found->n != 0 && !is_same) {
        memcpy(known->list, found->list, sizeof(known->list));
        known->n = found->n;
    }
    known->failure = found->failure;
    known->n_lookups++;
    known->is_pending = false;
    name->since_us = rf_clock_now().mono_us;
}

static void describe(const struct name *name, struct rf_resolved *ret_resolved)
{
    *ret_resolved = name->known;
    ret_resolved->pending_us = name->known.is_pending ? rf_clock_now().mono_us - name->since_us : 0;
    ret_resolved->failure = ret_resolved->pending_us > SILENT_US ? EAI_AGAIN : name->known.failure;
}

/* ---- Threads ------------------------------------------------------------------------------ */

static void *run_lookups(void *unused)
{
    pthread_mutex_lock(&lock);
    while (waiting != NULL) {
        struct name       *name = waiting;
        struct rf_resolved found;
        waiting = name->next_waiting;
        waiting_end = waiting == NULL ? &waiting : waiting_end;
        pthread_mutex_unlock(&lock);
        look_up(name->address, 0, &found);
        pthread_mutex_lock(&lock);
        end_lookup(name, &found);
    }
    n_threads--;
    pthread_mutex_unlock(&lock);
    return unused;
}

static void begin_lookup(struct name *name)
{
    n_threads += n_threads < THREADS_MAX && rf_thread_start_detached(run_lookups, NULL);
    if (n_threads == 0) {
        end_lookup(name, &(struct rf_resolved){.failure = EAI_MEMORY});
        return;
    }
    name->known.is_pending = true;
    name->since_us = rf_clock_now().mono_us;
    name->next_waiting = NULL;
    *waiting_end = name;
    waiting_end = &name->next_waiting;
}

/* ---- Queries ------------------------------------------------------------------------------ */

void rf_resolver_refresh(const char *address)
{
    if (rf_is_numeric_address(address)) {
        return;
    }
    size_t size = strlen(address) + 1;
    pthread_mutex_lock(&lock);
    struct name **at = find(address);
    if (*at == NULL && (*at = rf_mem_alloc(sizeof(struct name) + size)) != NULL) {
        memcpy((*at)->address, address, size);
        begin_lookup(*at);
    } else if (*at != NULL && !(*at)->known.is_pending &&
               rf_clock_now().mono_us - (*at)->since_us >= FRESH_US) {
        begin_lookup(*at);
    }
    pthread_mutex_unlock(&lock);
}

void rf_resolver_peek(const char *address, struct rf_resolved *ret_resolved)
{
    look_up(address, AI_NUMERICHOST, ret_resolved);
    if (ret_resolved->n != 0) {
        return;
    }
    *ret_resolved = (struct rf_resolved){0};
    pthread_mutex_lock(&lock);
    const struct name *name = *find(address);
    if (name != NULL) {
        describe(name, ret_resolved);
    }
    pthread_mutex_unlock(&lock);
}

void rf_resolver_rank(const char *address, const union rf_endpoint *endpoint, bool is_first)
{
    pthread_mutex_lock(&lock);
    struct name *name = *find(address);
    uint32_t     index = name == NULL ? 0 : index_of(&name->known, endpoint);
    if (name != NULL && index < name->known.n) {
        move_endpoint(&name->known, index, is_first ? 0 : name->known.n - 1);
    }
    pthread_mutex_unlock(&lock);
}

void rf_resolver_report(void (*report)(const char *address, const struct rf_resolved *resolved))
{
    pthread_mutex_lock(&lock);
    for (uint32_t i = 0; i < BUCKETS; i++) {
        for (struct name *name = buckets[i]; name != NULL; name = name->next) {
            struct rf_resolved resolved;
            describe(name, &resolved);
            if (name->is_reported_failing != (resolved.failure != 0)) {
                name->is_reported_failing = resolved.failure != 0;
                report(name->address, &resolved);
            }
        }
    }
    pthread_mutex_unlock(&lock);
}
