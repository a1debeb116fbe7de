#include "server/host/seed_names.h"

#include <netdb.h>
#include <stdio.h>

#include "base/log.h"
#include "base/mem.h"
#include "io/listener.h"
#include "server/host/control_host.h"

#define INTERVAL_MS 1000u
#define FOUND_MAX                                                                                  \
    (2 * RF_SEEDS_MAX) /* addresses behind one name: a node may have one of each family */

/* ---- Addresses ---------------------------------------------------------------------------- */

/* The kept copy of the text; NULL without memory. */
static const char *keep_address(struct rf_seed_names *names, const char *text)
{
    for (uint32_t i = 0; i < names->n_addresses; i++) {
        if (strcmp(names->addresses[i], text) == 0) {
            return names->addresses[i];
        }
    }
    if (names->n_addresses == names->cap_addresses) {
        uint32_t cap = names->cap_addresses == 0 ? 8 : names->cap_addresses * 2;
        char   **grown = rf_mem_realloc(names->addresses, cap * sizeof(char *));
        if (grown == NULL) {
            return NULL;
        }
        names->addresses = grown;
        names->cap_addresses = cap;
    }
    size_t size = strlen(text) + 1;
    char  *kept = rf_mem_alloc(size);
    if (kept != NULL) {
        memcpy(kept, text, size);
        names->addresses[names->n_addresses++] = kept;
    }
    return kept;
}

/* "10.0.0.1:7444" or "[::1]:7444". */
static bool write_address(const struct addrinfo *found, char ret_text[RF_ADDR_MAX + 1])
{
    char host[RF_ADDR_MAX - 10];
    char port[8];
    int  rc = getnameinfo(found->ai_addr, found->ai_addrlen, host, sizeof(host), port, sizeof(port),
                          NI_NUMERICHOST | NI_NUMERICSERV);
    snprintf(ret_text, RF_ADDR_MAX + 1, found->ai_family == AF_INET6 ? "[%s]:%s" : "%s:%s", host,
             port);
    return rc == 0;
}

/* ---- Looking up --------------------------------------------------------------------------- */

static void log_failure(struct rf_seed_name *seed, int status)
{
    if (status != 0 && status != seed->failure) {
        rf_log(RF_LOG_WARN, "seed_not_found",
               "seed=%s text=\"%s; the name is looked up again every second\"", seed->name,
               uv_strerror(status));
    }
    seed->failure = status;
}

static void on_found(uv_getaddrinfo_t *request, int status, struct addrinfo *found)
{
    struct rf_seed_name  *seed = request->data;
    struct rf_seed_names *names = &seed->host->seed_names;
    const char           *addresses[FOUND_MAX];
    uint32_t              n = 0;
    seed->busy = false;
    for (struct addrinfo *at = found; status == 0 && at != NULL && n < FOUND_MAX;
         at = at->ai_next) {
        char text[RF_ADDR_MAX + 1];
        addresses[n] = !rf_address_is_repeated(found, at) && write_address(at, text)
                           ? keep_address(names, text)
                           : NULL;
        n += addresses[n] != NULL;
    }
    uv_freeaddrinfo(found);
    if (names->closed) {
        return;
    }
    log_failure(seed, status);
    if (n == 0) {
        return; /* what was found before stays */
    }
    struct rf_event event = {.kind = RF_EV_SEED,
                             .as.seed = {.setting = seed->setting, .n = n, .addresses = addresses}};
    rf_control_host_event(seed->host, &event); /* handled at once: it borrows the list */
}

static void look_up(struct rf_seed_name *seed)
{
    char            host[256];
    char            port[8];
    struct addrinfo hints = {.ai_socktype = SOCK_STREAM};
    if (seed->name == NULL || seed->busy || !rf_split_address(seed->name, host, port)) {
        return;
    }
    seed->request.data = seed;
    seed->busy = uv_getaddrinfo(&seed->host->base.loop.uv, &seed->request, on_found, host, port,
                                &hints) == 0;
}

static void on_timer(uv_timer_t *timer)
{
    struct rf_control_host *host = timer->data;
    for (uint32_t i = 0; i < RF_SEEDS_MAX && rf_control_wants_seeds(host->control); i++) {
        look_up(&host->seed_names.list[i]);
    }
}

/* ---- Life --------------------------------------------------------------------------------- */

static bool is_numeric(const char *address)
{
    char             host[256];
    char             port[8];
    struct addrinfo  hints = {.ai_flags = AI_NUMERICHOST, .ai_socktype = SOCK_STREAM};
    struct addrinfo *found = NULL;
    bool             numeric =
        rf_split_address(address, host, port) && getaddrinfo(host, port, &hints, &found) == 0;
    if (numeric) {
        freeaddrinfo(found);
    }
    return numeric;
}

void rf_seed_names_init(struct rf_control_host *host, struct rf_control_config *config)
{
    const struct rf_addresses *seeds = &host->base.server->config.cluster.seeds;
    config->n_seeds = seeds->n;
    for (uint32_t i = 0; i < seeds->n; i++) {
        bool own = strcmp(seeds->list[i], config->self.peer_addr) == 0;
        bool fixed = own || is_numeric(seeds->list[i]);
        config->seeds[i] = fixed ? seeds->list[i] : NULL;
        host->seed_names.list[i] = (struct rf_seed_name){
            .host = host, .name = fixed ? NULL : seeds->list[i], .setting = i};
    }
}

void rf_seed_names_open(struct rf_control_host *host)
{
    uv_timer_init(&host->base.loop.uv, &host->seed_names.timer);
    host->seed_names.timer.data = host;
    uv_timer_start(&host->seed_names.timer, on_timer, 0, INTERVAL_MS);
}

void rf_seed_names_close(struct rf_control_host *host)
{
    host->seed_names.closed = true;
    uv_close((uv_handle_t *)&host->seed_names.timer, NULL);
    for (uint32_t i = 0; i < RF_SEEDS_MAX; i++) {
        if (host->seed_names.list[i].busy) {
            (void)uv_cancel((uv_req_t *)&host->seed_names.list[i].request);
        }
    }
}

void rf_seed_names_fini(struct rf_control_host *host)
{
    for (uint32_t i = 0; i < host->seed_names.n_addresses; i++) {
        rf_mem_free(host->seed_names.addresses[i]);
    }
    rf_mem_free(host->seed_names.addresses);
}
