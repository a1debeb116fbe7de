#include "server/host/control/rates.h"

#include "base/assert.h"
#include "base/hash.h"
#include "io/clock.h"
#include "server/host/control_host.h"
#include "server/host/threads/events.h"

#define SECOND_NS UINT64_C(1000000000)
#define MILLI 1000u /* shares are in thousandths of a request per second */

static uint32_t count_alive(const struct rf_control_host *host)
{
    uint32_t n = 0;
    for (uint32_t i = 0; i < rf_control_n_members(host->control); i++) {
        n += rf_control_alive(host->control, i);
    }
    return n == 0 ? 1 : n;
}

/* The share of this node, in thousandths. Somebody who begins here must find an open door: at least a part of the equal share. */
static uint64_t share_of(const struct rf_control_host *host, uint64_t id, uint64_t limit)
{
    uint64_t own = 0, total = 0, equal = limit * MILLI / count_alive(host);
    if (!rf_control_rate(host->control, id, &own, &total)) {
        return equal + 1;
    }
    rf_assert(own <= total);
    uint64_t share = total >= limit ? limit * MILLI * own / total
                                    : own * MILLI + (limit - total) * MILLI / count_alive(host);
    return (share > equal / 8 ? share : equal / 8) + 1;
}

/* What a batch took in advance counts as asked for until it is paid back, as much as may come in one turn. Else the share of the node
 * would shrink, and the time until the next request grow, when its clients obey Retry-After. */
static uint64_t owed(const struct rf_rate *rate, uint64_t limit)
{
    uint64_t now_ns = rf_clock_now().mono_us * 1000;
    uint64_t due_ns = atomic_load(&rate->due_ns), interval_ns = atomic_load(&rate->interval_ns);
    uint64_t n = due_ns <= now_ns || interval_ns == 0 ? 0 : (due_ns - now_ns) / interval_ns;
    uint64_t most = (limit * RF_RATES_MS + 999) / 1000;
    return n < most ? n : most;
}

/* False: there is no limit. @param kind of what `name` is */
static bool renew(struct rf_control_host *host, struct rf_rate *rate, const char *name,
                  uint64_t kind)
{
    uint64_t limit = atomic_load(&rate->limit);
    uint64_t asked = atomic_exchange(&rate->asked, 0);
    uint64_t id = rf_hash64(rf_slice_str(name), kind);
    if (limit == 0) {
        return false;
    }
    uint64_t debt = owed(rate, limit);
    asked = asked > debt ? asked : debt;
    if (asked != 0) {
        struct rf_event event = {.kind = RF_EV_RATE, .as.rate = {.id = id, .n = asked}};
        rf_control_host_event(host, &event);
    }
    uint64_t share = share_of(host, id, limit);
    rf_assert(share != 0);
    rf_rate_set_interval(rate, SECOND_NS * MILLI / share, rf_clock_now().mono_us * 1000);
    return true;
}

bool rf_rates_renew(struct rf_control_host *host)
{
    struct rf_server *server = host->base.server;
    struct rf_auth   *auth = server->catalog.rights.auth;
    bool              any = false;
    for (uint32_t i = 0; i < rf_auth_n_roles(auth); i++) {
        any = renew(host, &auth->rates[i], rf_auth_role(auth, i)->name, 1) || any;
    }
    for (uint32_t t = 0; t < server->catalog.tables.n; t++) {
        struct rf_table_slot *slot = &server->catalog.tables.list[t];
        if (atomic_load(&slot->table) != NULL) {
            any = renew(host, &slot->rate, slot->name, 2) || any;
        }
    }
    return any;
}
