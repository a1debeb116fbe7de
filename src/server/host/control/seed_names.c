#include "server/host/control/seed_names.h"

#include <string.h>

#include "base/log.h"
#include "base/mem.h"
#include "io/clock.h"
#include "io/resolver.h"
#include "server/host/control_host.h"
#include "server/host/threads/events.h"

#define INTERVAL_MS 1000u
#define PATIENCE_MS 10000u /* before a node without a cluster logs what it needs */
#define PENDING_MS 20u     /* between two looks at a lookup that is under way */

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

/* ---- Looking up --------------------------------------------------------------------------- */

static void log_failure(struct rf_seed_name *seed, int status)
{
    if (status != 0 && status != seed->failure) {
        rf_log(RF_LOG_WARN, "seed_not_found",
               "seed=%s text=\"%s; the name is looked up again every second\"", seed->name,
               rf_resolver_why(status));
    }
    seed->failure = status;
}

static void take_addresses(struct rf_seed_name *seed, const struct rf_resolved *found)
{
    const char *addresses[RF_RESOLVED_MAX];
    uint32_t    n = 0;
    for (uint32_t i = 0; i < found->n; i++) {
        char text[RF_ENDPOINT_TEXT];
        rf_endpoint_text(&found->list[i], text);
        addresses[n] = keep_address(&seed->host->seed_names, text);
        n += addresses[n] != NULL;
    }
    if (n == 0) {
        return; /* what was found before stays */
    }
    struct rf_event event = {.kind = RF_EV_SEED,
                             .as.seed = {.setting = seed->setting, .n = n, .addresses = addresses}};
    rf_control_host_event(seed->host, &event); /* handled at once: it borrows the list */
}

/* Returns whether an answer may come soon. */
static bool look_up(struct rf_seed_name *seed)
{
    struct rf_resolved found;
    rf_resolver_refresh(seed->name);
    rf_resolver_peek(seed->name, &found);
    log_failure(seed, found.failure);
    if (found.n_lookups != seed->n_lookups) {
        seed->n_lookups = found.n_lookups;
        take_addresses(seed, &found);
    }
    return found.is_pending && found.pending_us < INTERVAL_MS * 1000;
}

static void log_long_wait(struct rf_control_host *host)
{
    const struct rf_node_config *config = &host->base.server->config;
    uint64_t waited_ms = rf_clock_now().mono_us / 1000 - host->base.server->started_ms;
    if (!host->seed_names.has_warned && waited_ms > PATIENCE_MS &&
        rf_control_cluster(host->control) == 0) {
        host->seed_names.has_warned = true;
        rf_log(
            RF_LOG_WARN, "waiting_for_seeds",
            "seeds=%u first=%s text=\"the node has no cluster yet. A new cluster forms when all seeds run, "
            "have the same cluster.seeds, and respond on their peer ports. " RF_OWN_SEED_ADVICE
            "\"",
            config->cluster.seeds.n, config->cluster.seeds.list[0], config->advertise.peer);
    }
}

static void on_timer(uv_timer_t *timer)
{
    struct rf_control_host *host = timer->data;
    bool                    is_pending = false;
    for (uint32_t i = 0; i < RF_SEEDS_MAX && rf_control_wants_seeds(host->control); i++) {
        struct rf_seed_name *seed = &host->seed_names.list[i];
        is_pending = (seed->name != NULL && look_up(seed)) || is_pending;
    }
    log_long_wait(host);
    uv_timer_start(timer, on_timer, is_pending ? PENDING_MS : INTERVAL_MS, 0);
}

/* ---- Life --------------------------------------------------------------------------------- */

void rf_seed_names_init(struct rf_control_host *host, struct rf_control_config *config)
{
    const struct rf_addresses *seeds = &host->base.server->config.cluster.seeds;
    config->n_seeds = seeds->n;
    for (uint32_t i = 0; i < seeds->n; i++) {
        bool own = strcmp(seeds->list[i], config->self.peer_addr) == 0;
        bool fixed = own || rf_is_numeric_address(seeds->list[i]);
        config->seeds[i] = fixed ? seeds->list[i] : NULL;
        host->seed_names.list[i] = (struct rf_seed_name){
            .host = host, .name = fixed ? NULL : seeds->list[i], .setting = i};
    }
}

void rf_seed_names_open(struct rf_control_host *host)
{
    uv_timer_init(&host->base.loop.uv, &host->seed_names.timer);
    host->seed_names.timer.data = host;
    uv_timer_start(&host->seed_names.timer, on_timer, 0, 0);
}

void rf_seed_names_close(struct rf_control_host *host)
{
    uv_close((uv_handle_t *)&host->seed_names.timer, NULL);
}

void rf_seed_names_fini(struct rf_control_host *host)
{
    for (uint32_t i = 0; i < host->seed_names.n_addresses; i++) {
        rf_mem_free(host->seed_names.addresses[i]);
    }
    rf_mem_free(host->seed_names.addresses);
}
