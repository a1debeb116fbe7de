#include "server/host/control/expired_tokens.h"

#include <jansson.h>

#include "base/log.h"
#include "base/mem.h"
#include "config/spelling.h"
#include "config/token_expiry.h"
#include "io/clock.h"
#include "ring/map_rights.h"
#include "ring/map_voters.h"
#include "server/catalog/rights.h"
#include "server/host/control_host.h"

#define RETRY_US 10000000u
#define LOGGED_MAX 10u /* tokens in one round of warnings */

static bool has_prefix(const char *name, const char *prefix)
{
    return rf_slice_starts_with(rf_slice_str(name), rf_slice_str(prefix));
}

static bool is_overdue(uint64_t expires_ms, uint64_t now_ms)
{
    return expires_ms <= now_ms && now_ms - expires_ms >= RF_TOKEN_KEPT_MS;
}

/* ---- As part of a change ---- */

/* Half of either limit leaves enough room for the concurrent changes that were checked against the same map. */
static bool is_crowded(const struct rf_map *map)
{
    return rf_map_rights_size(map) > RF_RIGHTS_BYTES_MAX / 2 ||
           map->n_rights > RF_RIGHTS_TOKENS_MAX / 2;
}

/* Is an expired token in the way of the change? @param name that of the token's entry in the map; @param role the token's role */
static bool is_in_the_way(const struct rf_map_entry *right, const char *name, const char *role,
                          bool needs_room)
{
    const char *changed = right->name + has_prefix(right->name, RF_RIGHT_INACTIVE);
    if (right->definition.size == 0) {
        return has_prefix(changed, RF_RIGHTS_ROLE) &&
               strcmp(changed + strlen(RF_RIGHTS_ROLE), role) == 0;
    }
    /* `token activate --all` has listed the inactive tokens, and would fail if one disappeared. */
    if (rf_slice_is(right->definition, RF_RIGHT_ACTIVATE) && has_prefix(name, RF_RIGHT_INACTIVE)) {
        return false;
    }
    return needs_room || strcmp(name, changed) == 0;
}

void rf_expired_tokens_select(const struct rf_control_host *host, const struct rf_map_entry *right,
                              struct rf_buf *digests)
{
    const struct rf_map *map = rf_control_map(host->control);
    uint64_t             now_ms = rf_control_confirmed_time_ms(host->control);
    bool                 needs_room = is_crowded(map);
    bool needs_entry = right->definition.size == 0 ||
                       right->previous.size != 0; /* it removes or rotates its token */
    for (uint32_t i = 0; i < map->n_rights && now_ms != 0; i++) {
        const char *name = map->rights[i].name;
        bool        is_active = has_prefix(name, RF_RIGHTS_TOKEN);
        if ((!is_active && !has_prefix(name, RF_RIGHT_INACTIVE RF_RIGHTS_TOKEN)) ||
            (needs_entry && strcmp(name, right->name) == 0)) {
            continue;
        }
        const struct rf_blob *text = map->rights[i].text;
        json_t               *root = json_loadb((const char *)text->data, text->size, 0, NULL);
        const char           *role = NULL, *expires = NULL;
        int64_t               expires_ms = 0;
        bool has_expired = json_unpack(root, "{ss,ss}", "role", &role, "expires", &expires) == 0 &&
                           rf_spelling_instant(rf_slice_str(expires), &expires_ms) &&
                           expires_ms <= (int64_t)now_ms;
        if (has_expired && ((is_active && is_overdue((uint64_t)expires_ms, now_ms)) ||
                            is_in_the_way(right, name, role, needs_room))) {
            uint64_t digest = rf_map_right_digest(map, name);
            rf_buf_append(digests, &digest, sizeof(digest));
        }
        json_decref(root);
    }
}

/* ---- In the background ---- */

struct removal {
    struct rf_topology_ask    base; /* must be first */
    struct rf_topology_change change;
};

static void end_removal(struct rf_control_host *host, struct rf_topology_ask *ask)
{
    host->expired_tokens.is_asking = false;
    host->expired_tokens.retry_us = ask->rc == RF_OK ? 0 : rf_clock_now().mono_us + RETRY_US;
    if (ask->rc == RF_OK && ask->changes[0].entry.definition.size == 0) {
        rf_log(RF_LOG_INFO, "expired_tokens_removed", "count=1 token=\"%s\"",
               ask->changes[0].entry.name + strlen(RF_RIGHTS_TOKEN));
    }
}

static void release(struct rf_task *task)
{
    rf_blob_drop(((struct removal *)task)->change.entry.blob);
}

/* Proposes to remove the token, or only its previous secret. All other overdue tokens go with it. Without memory, the next tick retries. */
static void propose_removal(struct rf_control_host *host, const struct rf_token *token,
                            bool is_whole)
{
    struct removal *ask = RF_NEW(struct removal);
    struct rf_token rest = *token;
    if (ask == NULL) {
        return;
    }
    rest.previous_expires_ms = 0;
    ask->base = (struct rf_topology_ask){
        .task.release = release, .changes = &ask->change, .n_changes = 1, .write = end_removal};
    ask->change.command = RF_TOPOLOGY_GRANT;
    ask->change.entry = rf_rights_replace_token(token, is_whole ? NULL : &rest);
    host->expired_tokens.is_asking = ask->change.entry.blob != NULL;
    if (!host->expired_tokens.is_asking || rf_topology_run(&ask->base.task, &host->base)) {
        rf_task_free(&ask->base.task);
    }
}

/* Only one node proposes removals, so that the proposals do not compete. */
static bool is_first_live_voter(const struct rf_control_host *host)
{
    uint64_t voters[RF_VOTERS_MAX];
    uint32_t n = rf_map_voters(rf_control_map(host->control), voters);
    for (uint32_t i = 0; i < n; i++) {
        if (rf_control_has_alive(host->control, voters[i])) {
            return voters[i] == rf_db_node(host->base.server->db);
        }
    }
    return false;
}

static void remove_overdue(struct rf_control_host *host)
{
    const struct rf_tokens *tokens = &host->base.server->catalog.rights.cluster;
    uint64_t                now_ms = rf_control_confirmed_time_ms(host->control);
    bool                    needs_room = is_crowded(rf_control_map(host->control));
    for (uint32_t i = 0; i < tokens->n; i++) {
        const struct rf_token *token = &tokens->list[i];
        uint64_t               retired_ms = token->previous_expires_ms;
        bool                   is_whole = is_overdue(token->expires_ms, now_ms);
        if (is_whole || (retired_ms != 0 &&
                         (needs_room ? retired_ms <= now_ms : is_overdue(retired_ms, now_ms)))) {
            propose_removal(host, token, is_whole);
            return;
        }
    }
}

/* Warns once a day, and when a further token needs it. */
static void warn_of_expiry(struct rf_control_host *host, struct rf_time now)
{
    struct rf_expired_tokens *self = &host->expired_tokens;
    const struct rf_token    *first[LOGGED_MAX];
    uint32_t                  n =
        rf_tokens_expiring(host->base.server->catalog.rights.auth, now.wall_ms, first, LOGGED_MAX);
    bool is_due = n > self->n_expiring || now.mono_us >= self->warn_us;
    self->n_expiring = n;
    for (uint32_t i = 0; is_due && i < n && i < LOGGED_MAX; i++) {
        char expires[32];
        rf_spelling_write_instant((int64_t)first[i]->expires_ms, expires);
        rf_log(RF_LOG_WARN, "token_expires",
               "token=\"%s\" expires=%s total=%u text=\"from then on its clients get 401; %s\"",
               first[i]->id, expires, n,
               first[i]->of_file ? "replace it in the tokens file, or remove it"
                                 : "run `ringfort token rotate` with --expires, or revoke it");
        self->warn_us = now.mono_us + RF_TOKEN_DAY_MS * 1000;
    }
}

void rf_expired_tokens_tick(struct rf_control_host *host)
{
    const struct rf_expired_tokens *self = &host->expired_tokens;
    struct rf_time                  now = rf_clock_now();
    warn_of_expiry(host, now);
    if (!self->is_asking && !host->stopping && now.mono_us >= self->retry_us &&
        is_first_live_voter(host)) {
        remove_overdue(host);
    }
}
