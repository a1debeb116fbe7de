/* The search goes through calls and returns in the order of time, and keeps all states in which the register
 * may be ("configurations"). An operation takes effect only when it must: when it returns, or when a read
 * that returns needs it (Lowe, "Testing for linearizability", 2017). Puts write different values, which
 * leaves few choices:
 *  - a read takes effect as soon as its value is the current one;
 *  - a value that a later read returns cannot be overwritten before;
 *  - a put that no later read returns may as well take effect now, unseen, just before the next write. It
 *    can only be in the way later.
 * Only deletes leave a choice, because all of them write the same: nothing. */
#include "sim/checker/linear.h"

#include <stdlib.h>
#include <string.h>

#include "base/assert.h"
#include "base/mem.h"

#define SLOTS 64u                 /* operations at one time */
#define CONFIGURATIONS_MAX 20000u /* far above what histories of clients need */
#define NO_OP UINT32_MAX

struct configuration {
    uint64_t value;   /* current */
    uint64_t done;    /* slots of operations that have taken effect */
    uint32_t deletes; /* of unknown outcome, that have taken effect */
};

struct configurations {
    struct configuration *list;
    uint32_t              n, cap;
};

/* A put, by its value. */
struct put {
    uint64_t value;
    uint32_t op;
    uint32_t reads_to_come; /* reads of the value that are not called yet */
    uint32_t reads_open;    /* reads of the value that have not returned yet */
};

struct event {
    uint64_t at;
    uint32_t op;
    bool     is_return;
};

struct search {
    const struct rf_linear_op *ops;
    uint32_t                   n;
    struct put                *puts; /* by value */
    uint32_t                   n_puts;
    uint8_t                   *slots;            /* of each operation that is under way */
    bool                      *called;           /* by operation */
    uint32_t                   under_way[SLOTS]; /* operation of each slot, or NO_OP */
    uint32_t                  *lost_puts; /* of unknown outcome, called, and still to be read */
    uint32_t                   n_lost_puts;
    uint32_t                   lost_deletes; /* of unknown outcome, called */
    struct configurations      now, next;
    bool                       too_hard;
};

/* ---- Before the search -------------------------------------------------------------------- */

static int by_call(const void *a, const void *b)
{
    const struct rf_linear_op *left = a;
    const struct rf_linear_op *right = b;
    return left->called < right->called ? -1 : left->called > right->called;
}

static int by_value(const void *a, const void *b)
{
    const struct put *left = a;
    const struct put *right = b;
    return left->value < right->value ? -1 : left->value > right->value;
}

/* Sorts events by time. At equal times calls come before returns: those operations overlap. */
static int by_time(const void *a, const void *b)
{
    const struct event *left = a;
    const struct event *right = b;
    if (left->at != right->at) {
        return left->at < right->at ? -1 : 1;
    }
    if (left->is_return != right->is_return) {
        return left->is_return ? 1 : -1;
    }
    return left->op < right->op ? -1 : left->op > right->op;
}

static struct put *find_put(const struct search *search, uint64_t value)
{
    struct put key = {.value = value};
    return value == 0 ? NULL : bsearch(&key, search->puts, search->n_puts, sizeof(key), by_value);
}

/* Counts the reads of each put. False: a read returns what nobody wrote. */
static bool index_puts(struct search *search, uint32_t *ret_culprit)
{
    for (uint32_t i = 0; i < search->n; i++) {
        if (search->ops[i].write && search->ops[i].value != 0) {
            search->puts[search->n_puts++] = (struct put){.value = search->ops[i].value, .op = i};
        }
    }
    qsort(search->puts, search->n_puts, sizeof(*search->puts), by_value);
    for (uint32_t i = 1; i < search->n_puts; i++) {
        rf_assert(search->puts[i - 1].value != search->puts[i].value);
    }
    for (uint32_t i = 0; i < search->n; i++) {
        struct put *put = search->ops[i].write ? NULL : find_put(search, search->ops[i].value);
        if (put != NULL) {
            put->reads_to_come++;
            put->reads_open++;
        } else if (!search->ops[i].write && search->ops[i].value != 0) {
            *ret_culprit = i;
            return false;
        }
    }
    return true;
}

/* ---- Configurations ----------------------------------------------------------------------- */

/* Adds a configuration. Of two that differ only in the number of deletes used, only the one with fewer is needed. */
static void add(struct search *search, const struct configuration *one)
{
    struct configurations *next = &search->next;
    for (uint32_t i = 0; i < next->n; i++) {
        struct configuration *old = &next->list[i];
        if (old->value == one->value && old->done == one->done) {
            old->deletes = old->deletes < one->deletes ? old->deletes : one->deletes;
            return;
        }
    }
    if (next->n == CONFIGURATIONS_MAX) {
        search->too_hard = true;
        return;
    }
    if (next->n == next->cap) {
        next->cap = next->cap == 0 ? 64 : next->cap * 2;
        next->list = rf_mem_realloc(next->list, sizeof(*next->list) * next->cap);
        rf_assert(next->list != NULL);
    }
    next->list[next->n++] = *one;
}

/* The reads under way that return this value take effect. */
static void satisfy(const struct search *search, struct configuration *one, uint64_t value)
{
    for (uint32_t s = 0; s < SLOTS; s++) {
        uint32_t op = search->under_way[s];
        if (op != NO_OP && !search->ops[op].write && search->ops[op].value == value) {
            one->done |= UINT64_C(1) << s;
        }
    }
}

static bool is_read_later(const struct search *search, uint64_t value)
{
    const struct put *put = find_put(search, value);
    return put != NULL && put->reads_to_come != 0;
}

/* All puts under way that no later read returns take effect unseen, or seen by reads under way. */
static void hide_puts(const struct search *search, struct configuration *one)
{
    for (uint32_t s = 0; s < SLOTS; s++) {
        uint32_t op = search->under_way[s];
        if (op != NO_OP && search->ops[op].write && search->ops[op].value != 0 &&
            (one->done >> s & 1) == 0 && !is_read_later(search, search->ops[op].value)) {
            one->done |= UINT64_C(1) << s;
            satisfy(search, one, search->ops[op].value);
        }
    }
    for (uint32_t i = 0; i < search->n_lost_puts; i++) {
        uint64_t value = search->ops[search->lost_puts[i]].value;
        if (!is_read_later(search, value)) {
            satisfy(search, one, value);
        }
    }
}

/* Deletes under way that have not taken effect in this configuration. */
static uint64_t open_deletes(const struct search *search, const struct configuration *one)
{
    uint64_t open = 0;
    for (uint32_t s = 0; s < SLOTS; s++) {
        uint32_t op = search->under_way[s];
        if (op != NO_OP && search->ops[op].write && search->ops[op].value == 0 &&
            (one->done >> s & 1) == 0) {
            open |= UINT64_C(1) << s;
        }
    }
    return open;
}

/* The write in `slot` (SLOTS: one of unknown outcome) takes effect, `hidden` deletes and perhaps one of
 * unknown outcome just before it. */
static void add_written(struct search *search, struct configuration one, uint32_t slot,
                        uint64_t value, uint64_t hidden, bool lost_delete)
{
    one.deletes += lost_delete;
    one.deletes += slot == SLOTS && value == 0;
    if (one.deletes > search->lost_deletes) {
        return;
    }
    one.done |= hidden;
    if (hidden != 0 || lost_delete) {
        satisfy(search, &one, 0);
    }
    one.done |= slot == SLOTS ? 0 : UINT64_C(1) << slot;
    one.value = value;
    satisfy(search, &one, value);
    add(search, &one);
}

static void write_value(struct search *search, const struct configuration *from, uint32_t slot,
                        uint64_t value)
{
    struct configuration one = *from;
    if (is_read_later(search, one.value)) {
        return;
    }
    hide_puts(search, &one);
    uint64_t open = open_deletes(search, &one) & ~(slot == SLOTS ? 0 : UINT64_C(1) << slot);
    uint64_t hidden = open;
    for (;;) {
        add_written(search, one, slot, value, hidden, false);
        add_written(search, one, slot, value, hidden, true);
        if (hidden == 0 || search->too_hard) {
            return;
        }
        hidden = (hidden - 1) & open; /* all subsets */
    }
}

/* ---- Events ------------------------------------------------------------------------------- */

static void take_next(struct search *search)
{
    struct configurations former = search->now;
    search->now = search->next;
    search->next = former;
    search->next.n = 0;
}

static void on_call(struct search *search, uint32_t op)
{
    const struct rf_linear_op *called = &search->ops[op];
    struct put                *put = find_put(search, called->value);
    search->called[op] = true;
    if (called->write && called->returned == RF_LINEAR_NEVER) {
        search->lost_deletes += called->value == 0;
        if (put != NULL && put->reads_open != 0) {
            search->lost_puts[search->n_lost_puts++] = op;
        }
        return;
    }
    uint32_t slot = 0;
    while (slot < SLOTS && search->under_way[slot] != NO_OP) {
        slot++;
    }
    if (slot == SLOTS) {
        search->too_hard = true;
        return;
    }
    search->under_way[slot] = op;
    search->slots[op] = (uint8_t)slot;
    if (called->write) {
        return;
    }
    if (put != NULL) {
        put->reads_to_come--;
    }
    for (uint32_t i = 0; i < search->now.n; i++) {
        struct configuration *one = &search->now.list[i];
        one->done |= (uint64_t)(one->value == called->value) << slot;
    }
}

/* The read returns, and its value is not there yet: some write of it must take effect now. */
static void read_value(struct search *search, const struct configuration *one, uint64_t value)
{
    const struct put *put = find_put(search, value);
    if (put != NULL) {
        bool lost = search->ops[put->op].returned == RF_LINEAR_NEVER;
        if (search->called[put->op]) {
            write_value(search, one, lost ? SLOTS : search->slots[put->op], value);
        }
        return;
    }
    uint64_t open = open_deletes(search, one);
    for (uint32_t s = 0; s < SLOTS; s++) {
        if ((open >> s & 1) != 0) {
            write_value(search, one, s, 0);
        }
    }
    write_value(search, one, SLOTS, 0);
}

/* False: the operation fits into no order. */
static bool on_return(struct search *search, uint32_t op)
{
    const struct rf_linear_op *returned = &search->ops[op];
    uint32_t                   slot = search->slots[op];
    uint64_t                   bit = UINT64_C(1) << slot;
    for (uint32_t i = 0; i < search->now.n && !search->too_hard; i++) {
        const struct configuration *one = &search->now.list[i];
        if ((one->done & bit) != 0) {
            add(search, one);
        } else if (returned->write) {
            write_value(search, one, slot, returned->value);
        } else {
            read_value(search, one, returned->value);
        }
    }
    take_next(search);
    search->under_way[slot] = NO_OP;
    for (uint32_t i = 0; i < search->now.n; i++) {
        rf_assert((search->now.list[i].done & bit) != 0);
        search->now.list[i].done &= ~bit;
    }
    return search->now.n != 0;
}

/* Once all its reads have returned, a put of unknown outcome does not matter any more. */
static void forget_read(struct search *search, const struct rf_linear_op *read)
{
    struct put *put = find_put(search, read->value);
    if (put == NULL || --put->reads_open != 0) {
        return;
    }
    for (uint32_t i = 0; i < search->n_lost_puts; i++) {
        if (search->lost_puts[i] == put->op) {
            search->lost_puts[i] = search->lost_puts[--search->n_lost_puts];
            return;
        }
    }
}

static enum rf_linear_verdict run(struct search *search, const struct event *events,
                                  uint32_t n_events, uint32_t *ret_culprit)
{
    const struct rf_linear_op *ops = search->ops;
    struct configuration       nothing = {0};
    add(search, &nothing);
    take_next(search);
    for (uint32_t i = 0; i < n_events; i++) {
        bool fits = true;
        if (events[i].is_return) {
            fits = on_return(search, events[i].op);
            if (!ops[events[i].op].write) {
                forget_read(search, &ops[events[i].op]);
            }
        } else {
            on_call(search, events[i].op);
        }
        if (search->too_hard) {
            return RF_LINEAR_TOO_HARD;
        }
        if (!fits) {
            *ret_culprit = events[i].op;
            return RF_LINEAR_NO;
        }
    }
    return RF_LINEAR_YES;
}

static uint32_t list_events(const struct rf_linear_op *ops, uint32_t n, struct event *events)
{
    uint32_t n_events = 0;
    for (uint32_t i = 0; i < n; i++) {
        rf_assert(ops[i].called <= ops[i].returned);
        rf_assert(ops[i].write || ops[i].returned != RF_LINEAR_NEVER);
        events[n_events++] = (struct event){.at = ops[i].called, .op = i};
        if (ops[i].returned != RF_LINEAR_NEVER) {
            events[n_events++] = (struct event){.at = ops[i].returned, .op = i, .is_return = true};
        }
    }
    qsort(events, n_events, sizeof(*events), by_time);
    return n_events;
}

enum rf_linear_verdict rf_linear_check(struct rf_linear_op *ops, uint32_t n, uint32_t *ret_culprit)
{
    if (n == 0) {
        return RF_LINEAR_YES;
    }
    qsort(ops, n, sizeof(*ops), by_call);
    struct search search = {.ops = ops,
                            .n = n,
                            .puts = RF_NEW_ARRAY(struct put, n),
                            .slots = RF_NEW_ARRAY(uint8_t, n),
                            .called = RF_NEW_ARRAY(bool, n),
                            .lost_puts = RF_NEW_ARRAY(uint32_t, n)};
    struct event *events = RF_NEW_ARRAY(struct event, 2 * (size_t)n);
    rf_assert(search.puts != NULL && search.slots != NULL && search.called != NULL);
    rf_assert(search.lost_puts != NULL && events != NULL);
    memset(search.under_way, 0xff, sizeof(search.under_way));
    uint32_t               n_events = list_events(ops, n, events);
    enum rf_linear_verdict verdict = RF_LINEAR_NO;
    if (index_puts(&search, ret_culprit)) {
        verdict = run(&search, events, n_events, ret_culprit);
    }
    rf_mem_free(search.puts);
    rf_mem_free(search.slots);
    rf_mem_free(search.called);
    rf_mem_free(search.lost_puts);
    rf_mem_free(search.now.list);
    rf_mem_free(search.next.list);
    rf_mem_free(events);
    return verdict;
}
