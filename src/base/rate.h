/* A limit of a rate that several threads share: the generic cell rate algorithm, which needs one number. Thread: any; no lock. Blocks:
 * no. */
#ifndef RF_BASE_RATE_H
#define RF_BASE_RATE_H

#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>

#define RF_RATE_BURST_NS UINT64_C(250000000) /* what was not used within this time is lost */

struct rf_rate {
    _Atomic uint64_t interval_ns; /* between two requests; 0: there is no limit */
    _Atomic uint64_t due_ns;      /* when all requests so far would have come, one interval apart */
    _Atomic uint64_t asked; /* requests, also refused ones, since somebody has set this to 0 */
    _Atomic uint64_t limit; /* per second, as it is configured; others compute the interval */
};

/* Changes the interval. Requests that were let in ahead of time keep their number, so the debt is scaled to the new interval. */
static inline void rf_rate_set_interval(struct rf_rate *rate, uint64_t interval_ns, uint64_t now_ns)
{
    uint64_t before_ns = atomic_exchange(&rate->interval_ns, interval_ns);
    uint64_t due_ns = atomic_load(&rate->due_ns);
    uint64_t next_ns = 0;
    do {
        double ahead = due_ns <= now_ns || before_ns == 0 ? 0 : (double)(due_ns - now_ns);
        next_ns = now_ns + (uint64_t)(ahead / (double)(before_ns + 1) * (double)interval_ns);
    } while (due_ns > now_ns && !atomic_compare_exchange_weak(&rate->due_ns, &due_ns, next_ns));
}

/* Sets the limit in requests per second; 0: none. A new or changed limit starts with the interval of the whole limit. */
static inline void rf_rate_set_limit(struct rf_rate *rate, uint64_t limit, uint64_t now_ns)
{
    bool same = atomic_exchange(&rate->limit, limit) == limit;
    if (!same || limit == 0) {
        rf_rate_set_interval(rate, limit == 0 ? 0 : UINT64_C(1000000000) / limit, now_ns);
    }
}

/* So many requests have been let in already. */
static inline void rf_rate_owe(struct rf_rate *rate, uint64_t n, uint64_t now_ns)
{
    uint64_t interval_ns = atomic_load_explicit(&rate->interval_ns, memory_order_relaxed);
    uint64_t due_ns = atomic_load_explicit(&rate->due_ns, memory_order_relaxed);
    uint64_t next_ns = 0;
    if (interval_ns == 0) {
        return;
    }
    atomic_fetch_add_explicit(&rate->asked, n, memory_order_relaxed);
    do {
        next_ns = (due_ns > now_ns ? due_ns : now_ns) + n * interval_ns;
    } while (!atomic_compare_exchange_weak_explicit(&rate->due_ns, &due_ns, next_ns,
                                                    memory_order_relaxed, memory_order_relaxed));
}

/* Returns whether a request may come now; else *ret_wait_ns is the time until one may. The caller counts an admitted one with rf_rate_owe. */
static inline bool rf_rate_allows(struct rf_rate *rate, uint64_t now_ns, uint64_t *ret_wait_ns)
{
    uint64_t due_ns = atomic_load_explicit(&rate->due_ns, memory_order_relaxed);
    if (atomic_load_explicit(&rate->interval_ns, memory_order_relaxed) == 0) {
        return true;
    }
    if (due_ns > now_ns + RF_RATE_BURST_NS) {
        atomic_fetch_add_explicit(&rate->asked, 1, memory_order_relaxed);
        *ret_wait_ns = due_ns - now_ns - RF_RATE_BURST_NS;
        return false;
    }
    return true;
}

/* rf_rate_allows, which also counts the request. Two threads may let in one too many. */
static inline bool rf_rate_take(struct rf_rate *rate, uint64_t now_ns, uint64_t *ret_wait_ns)
{
    bool is_allowed = rf_rate_allows(rate, now_ns, ret_wait_ns);
    if (is_allowed) {
        rf_rate_owe(rate, 1, now_ns);
    }
    return is_allowed;
}

#endif
