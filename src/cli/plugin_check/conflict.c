/* Rules of conflict plugins: what remains must not depend on the order and the grouping in which values meet. */
#include <inttypes.h>
#include <stdio.h>
#include <sys/mman.h>

#include "base/assert.h"
#include "cli/plugin_check/closed.h"
#include "cli/plugin_check/properties.h"
#include "plugins/call/conflict_ask.h"

#define VALUES_MAX 100u    /* as many siblings as conflict-siblings allows */
#define LARGE_VALUE 5000u  /* bytes */
#define MEMORY (64u << 20) /* for all answers of one case */

/* What a function has answered, or a set of siblings, in the order of their dots. */
struct values {
    uint32_t        n;
    struct rf_value list[VALUES_MAX];
};

/* Of the case's values, each with one byte behind it. A plugin can only read it. It is mapped: LeakSanitizer would
 * scan a static array at the end of every command. */
static uint8_t *memory;
static size_t   used;
static uint8_t  behind; /* that byte, another one in each call: who reads it, gives other answers */

static void start_case(void)
{
    used = 0;
    behind = 0;
}

static struct rf_bytes keep(const void *data, uint64_t size)
{
    uint8_t *to = memory + used;
    rf_assert(size < MEMORY - used);
    memcpy(to, data, size);
    used += size + 1;
    return (struct rf_bytes){to, size};
}

static void change_what_is_behind(const struct values *values)
{
    behind = (uint8_t)(behind + 97);
    for (uint32_t i = 0; i < values->n; i++) {
        struct rf_bytes bytes = values->list[i].bytes;
        memory[(size_t)(bytes.data - memory) + bytes.size] = behind;
    }
}

/* ---- Calls -------------------------------------------------------------------------------- */

struct call {
    enum rf_operation operation;
    uint32_t          flags;
    struct rf_bytes   sent; /* to `change` or `update` */
    struct rf_dot     dot;
    uint64_t          now_ms;  /* to `update` */
    bool              refused; /* answer: a client that writes would get 409 or 422 */
    uint64_t          ttl_s;   /* answer of `update` */
};

/* Survivors, in the order of their dots, or one new value, which gets the newest dot. */
static bool take_reply(struct rf_case *one, const struct call *call,
                       const struct rf_conflict_reply *reply, const struct values *from,
                       struct values *ret_to)
{
    struct values to = {0};
    for (uint32_t i = 0; reply->value == NULL && i < from->n; i++) {
        if (call->operation == RF_OP_UPDATE ? !reply->removes : reply->keeps[i]) {
            to.list[to.n++] = from->list[i];
        }
    }
    if (reply->value != NULL) {
        if (reply->value->size >= MEMORY - used) {
            return rf_case_fail(one, "%s: the results of one case have more than 64 MiB",
                                rf_operation_name(call->operation));
        }
        to.n = 1;
        to.list[0].dot = call->operation == RF_OP_CHANGE || call->operation == RF_OP_UPDATE
                             ? call->dot
                             : from->list[from->n - 1].dot;
        to.list[0].bytes = keep(reply->value->data, reply->value->size);
    }
    *ret_to = to;
    return true;
}

/* Calls merge, change, show or update. True: it has kept the rules; unless it refuses a write, *ret_to is its answer. */
static bool ask(struct rf_checked *checked, struct rf_case *one, struct call *call,
                const struct values *from, struct values *ret_to)
{
    struct rf_conflict_reply reply;
    struct rf_conflict_in    in = {.size = sizeof(in),
                                   .value_size = sizeof(*from->list),
                                   .options = checked->use->options,
                                   .values = from->list,
                                   .n_values = from->n,
                                   .flags = call->flags,
                                   .key = {(const uint8_t *)"key", 3},
                                   .sent = call->sent,
                                   .dot = call->dot,
                                   .now_ms = call->now_ms};
    change_what_is_behind(from);
    rf_closed_begin(memory, MEMORY);
    rf_check_call_begin(checked);
    enum rf_store_status status = rf_conflict_ask(checked->use, call->operation, &in, &reply);
    rf_check_call_end(checked);
    rf_closed_end(memory, MEMORY);
    call->refused = status == RF_STORE_BAD_VALUE || status == RF_STORE_TOO_MANY;
    call->ttl_s = reply.ttl_s;
    bool good =
        call->refused || (status == RF_STORE_FOUND
                              ? take_reply(one, call, &reply, from, ret_to)
                              : rf_check_failed(checked, one, rf_operation_name(call->operation)));
    rf_conflict_reply_fini(&reply);
    return good;
}

static bool merge(struct rf_checked *checked, struct rf_case *one, const struct values *from,
                  struct values *ret_to)
{
    struct call call = {.operation = RF_OP_MERGE};
    return ask(checked, one, &call, from, ret_to);
}

/* ---- Comparing and describing ------------------------------------------------------------- */

static void note_values(struct rf_case *one, const char *what, const struct values *values)
{
    char   text[400] = "";
    size_t at = 0;
    for (uint32_t i = 0; one->verbose && i < values->n; i++) {
        struct rf_bytes bytes = values->list[i].bytes;
        char            escaped[RF_ESCAPED_SIZE(40)];
        rf_case_escape(bytes.data, bytes.size < 40 ? bytes.size : 40, escaped);
        at += (size_t)snprintf(text + at, sizeof(text) - at, "%s\"%s%s\"", i == 0 ? "" : ", ",
                               escaped, bytes.size > 40 ? "..." : "");
        at = at < sizeof(text) - 180 ? at : sizeof(text) - 180;
    }
    rf_case_note(one, "%s: %s", what, text);
}

static bool are_equal(const struct values *a, const struct values *b)
{
    bool equal = a->n == b->n;
    for (uint32_t i = 0; equal && i < a->n; i++) {
        equal = rf_compare(a->list[i].bytes, b->list[i].bytes) == 0;
    }
    return equal;
}

static bool require_equal(struct rf_case *one, const char *name_a, const struct values *a,
                          const char *name_b, const struct values *b)
{
    note_values(one, name_a, a);
    note_values(one, name_b, b);
    return are_equal(a, b) || rf_case_fail(one, "%s and %s differ", name_a, name_b);
}

/* What a client may send: an example of the plugin, or a short text. */
static struct rf_bytes draw_bytes(const struct rf_checked *checked, struct rf_case *one,
                                  bool only_examples)
{
    const struct rf_plugin_notes *notes = checked->notes;
    char                          text[8];
    uint32_t size = notes->n_examples != 0 ? rf_case_draw(one, only_examples ? 1 : 2) : 1;
    if (size == 0) {
        const char *example = notes->examples[rf_case_draw(one, notes->n_examples)].text;
        return keep(example, strlen(example));
    }
    size = rf_case_draw(one, sizeof(text));
    for (uint32_t i = 0; i < size; i++) {
        text[i] = "a1bz9\0\xff"[rf_case_draw(one, 7)];
    }
    struct rf_bytes bytes = keep(text, size);
    if (size != 0 && rf_case_draw(one, 64) == 63) { /* a large one, which ends with the same byte */
        memset(memory + used - 1, text[size - 1], LARGE_VALUE);
        used += LARGE_VALUE;
        bytes.size += LARGE_VALUE;
    }
    return bytes;
}

/* ---- Plugins that keep survivors ---------------------------------------------------------- */

/* All draws of a value lie together, and the values end where the draws do. So a case shrinks by any value when its draws are left out.
 * @param ret_parts NULL, or two empty lists, of which one gets each value */
static void draw_siblings(const struct rf_checked *checked, struct rf_case *one,
                          struct values *ret_values, struct values ret_parts[2])
{
    start_case();
    bool     many = rf_case_draw(one, 64) == 63;
    uint32_t most = 1 + rf_case_draw(one, many ? VALUES_MAX : 8);
    *ret_values = (struct values){0};
    do {
        struct rf_value value = {.bytes = draw_bytes(checked, one, false)};
        value.dot = (struct rf_dot){ret_values->n + 1, 1 + rf_case_draw(one, 3)};
        ret_values->list[ret_values->n++] = value;
        if (ret_parts != NULL) {
            struct values *part = &ret_parts[rf_case_draw(one, 2)];
            part->list[part->n++] = value;
        }
    } while (ret_values->n < most && rf_case_draw(one, 1024) != 0);
    note_values(one, "values", ret_values);
}

/* Both sets together, in the order of their dots. */
static void join(const struct values *a, const struct values *b, struct values *ret_all)
{
    uint32_t i = 0, j = 0;
    *ret_all = (struct values){0};
    while (i < a->n || j < b->n) {
        bool from_a = j == b->n || (i < a->n && a->list[i].dot.stamp < b->list[j].dot.stamp);
        ret_all->list[ret_all->n++] = from_a ? a->list[i++] : b->list[j++];
    }
}

/* What remains of all values remains of what remained of any two parts of them. */
static bool parts_give_the_same(struct rf_checked *checked, struct rf_case *one)
{
    struct values all, whole, again, parts[2] = {{0}}, both, grouped;
    draw_siblings(checked, one, &all, parts);
    if (!merge(checked, one, &all, &whole) || !merge(checked, one, &all, &again)) {
        return false;
    }
    if (!require_equal(one, "merge(values)", &whole, "the same call again", &again)) {
        return rf_case_fail(one,
                            "the same call gives a different result; does the plugin read past "
                            "the end of a value? No NUL is there");
    }
    for (uint32_t i = 0; i < 2; i++) {
        note_values(one, i == 0 ? "one part" : "the other part", &parts[i]);
        if (parts[i].n != 0 && !merge(checked, one, &parts[i], &parts[i])) {
            return false;
        }
    }
    join(&parts[0], &parts[1], &both);
    return merge(checked, one, &both, &grouped) &&
           require_equal(one, "merge(values)", &whole, "merge(merge(one part), merge(the other))",
                         &grouped);
}

/* A write may be refused, but it does not fail. */
static bool writes_get_an_answer(struct rf_checked *checked, struct rf_case *one)
{
    struct values all, left;
    struct call   call = {.operation = RF_OP_MERGE, .flags = RF_WRITING};
    draw_siblings(checked, one, &all, NULL);
    return ask(checked, one, &call, &all, &left);
}

/* Nothing more is lost when values are merged again. */
static bool merging_again_changes_nothing(struct rf_checked *checked, struct rf_case *one)
{
    struct values all, first, second;
    draw_siblings(checked, one, &all, NULL);
    return merge(checked, one, &all, &first) && merge(checked, one, &first, &second) &&
           require_equal(one, "merge(values)", &first, "merge(merge(values))", &second);
}

/* ---- Plugins that make one value of all --------------------------------------------------- */

/* A write at a store: `change`, or the new value is merged. RF_BAD_VALUE: the store keeps what it has. */
static bool write_at(struct rf_checked *checked, struct rf_case *one, struct values *store,
                     uint64_t stamp, uint32_t number)
{
    const struct rf_conflict_ops *ops = checked->use->ops;
    struct rf_dot                 dot = {stamp, number + 1};
    struct rf_bytes               sent = draw_bytes(checked, one, true);
    struct values                 new_value = {1, {{.bytes = sent, .dot = dot}}};
    char                          what[32];
    snprintf(what, sizeof(what), "store %u gets", number + 1);
    note_values(one, what, &new_value);
    if (ops->change == NULL) {
        struct values both;
        join(store, &new_value, &both);
        return merge(checked, one, &both, store);
    }
    struct call call = {.operation = RF_OP_CHANGE, .flags = RF_SEES_ALL, .sent = sent, .dot = dot};
    struct values changed = *store;
    if (!ask(checked, one, &call, store, &changed)) {
        return false;
    }
    *store = changed;
    return true;
}

static bool merge_two(struct rf_checked *checked, struct rf_case *one, const struct values *a,
                      const struct values *b, struct values *ret_to)
{
    struct values both = *a;
    for (uint32_t i = 0; i < b->n; i++) {
        both.list[both.n++] = b->list[i];
    }
    for (uint32_t i = 0; i < both.n; i++) { /* the order of the arguments, whatever wrote them */
        both.list[i].dot = (struct rf_dot){i + 1, i + 1};
    }
    if (!merge(checked, one, &both, ret_to)) {
        return false;
    }
    return ret_to->n == 1 ||
           rf_case_fail(one,
                        "merge keeps %" PRIu32 " values, although the plugin declares RF_MERGES",
                        ret_to->n);
}

/* Three stores take writes and each other's values. False: a rule was broken. */
static bool draw_stores(struct rf_checked *checked, struct rf_case *one, struct values stores[3])
{
    start_case();
    for (uint32_t i = 0; i < 3; i++) {
        stores[i] = (struct values){0};
    }
    uint32_t steps = 1 + rf_case_draw(one, 16);
    for (uint64_t stamp = 1; stamp <= steps; stamp++) {
        uint32_t number = rf_case_draw(one, 3);
        uint32_t other = rf_case_draw(one, 6); /* above 2: a write */
        if (other >= 3 || other == number || stores[other].n == 0 || stores[number].n == 0) {
            if (!write_at(checked, one, &stores[number], stamp, number)) {
                return false;
            }
        } else {
            rf_case_note(one, "store %u merges what store %u has", number + 1, other + 1);
            if (!merge_two(checked, one, &stores[number], &stores[other], &stores[number])) {
                return false;
            }
        }
    }
    for (uint32_t i = 0; i < 3; i++) { /* a store without a value has what another one has */
        stores[i] = stores[i].n != 0   ? stores[i]
                    : stores[0].n != 0 ? stores[0]
                    : stores[1].n != 0 ? stores[1]
                                       : stores[2];
        note_values(one, i == 0 ? "a" : i == 1 ? "b" : "c", &stores[i]);
    }
    return true;
}

static bool order_does_not_matter(struct rf_checked *checked, struct rf_case *one)
{
    struct values stores[3], ab, ba;
    if (!draw_stores(checked, one, stores)) {
        return false;
    }
    return stores[0].n == 0 || (merge_two(checked, one, &stores[0], &stores[1], &ab) &&
                                merge_two(checked, one, &stores[1], &stores[0], &ba) &&
                                require_equal(one, "merge(a, b)", &ab, "merge(b, a)", &ba));
}

static bool grouping_does_not_matter(struct rf_checked *checked, struct rf_case *one)
{
    struct values stores[3], ab, bc, left, right;
    if (!draw_stores(checked, one, stores)) {
        return false;
    }
    return stores[0].n == 0 ||
           (merge_two(checked, one, &stores[0], &stores[1], &ab) &&
            merge_two(checked, one, &ab, &stores[2], &left) &&
            merge_two(checked, one, &stores[1], &stores[2], &bc) &&
            merge_two(checked, one, &stores[0], &bc, &right) &&
            require_equal(one, "merge(merge(a, b), c)", &left, "merge(a, merge(b, c))", &right));
}

static bool repetition_does_not_matter(struct rf_checked *checked, struct rf_case *one)
{
    struct values stores[3], aa;
    if (!draw_stores(checked, one, stores)) {
        return false;
    }
    return stores[0].n == 0 || (merge_two(checked, one, &stores[0], &stores[0], &aa) &&
                                require_equal(one, "a", &stores[0], "merge(a, a)", &aa));
}

/* Clients get an answer for every value, and the plugin accepts at least two of its examples. */
static bool examples_work(struct rf_checked *checked, struct rf_case *one)
{
    const struct rf_conflict_ops *ops = checked->use->ops;
    uint32_t                      accepted = 0;
    for (uint32_t i = 0; i < checked->notes->n_examples; i++) {
        const char   *example = checked->notes->examples[i].text;
        struct values none = {0}, made = {0}, shown = {0};
        struct call   call = {.operation = RF_OP_CHANGE,
                              .flags = RF_SEES_ALL,
                              .sent = {(const uint8_t *)example, strlen(example)},
                              .dot = {i + 1, 1}};
        start_case();
        if (ops->change != NULL && !ask(checked, one, &call, &none, &made)) {
            return false;
        }
        rf_case_note(one, "\"%s\" is %s", example, call.refused ? "refused" : "accepted");
        accepted += !call.refused;
        call = (struct call){.operation = RF_OP_SHOW};
        if (made.n != 0 && ops->show != NULL) {
            if (!ask(checked, one, &call, &made, &shown)) {
                return false;
            }
            note_values(one, "clients get", &shown);
        }
    }
    return accepted >= 2 || rf_case_fail(one,
                                         "with these options the plugin accepts %" PRIu32
                                         " of its examples; declare at least two with RF_EXAMPLE",
                                         accepted);
}

/* ---- Plugins with `update` ---------------------------------------------------------------- */

#define SOME_TIME_MS UINT64_C(1800000000000)

/* After a conflict the server calls again, and nobody knows on which node. */
static bool updates_repeat(struct rf_checked *checked, struct rf_case *one)
{
    struct values item = {0};
    start_case();
    if (rf_case_draw(one, 4) == 3) { /* a plain write can store anything */
        item = (struct values){1, {{.bytes = draw_bytes(checked, one, false)}}};
    }
    for (uint32_t step = 0, n = 1 + rf_case_draw(one, 8); step < n; step++) {
        struct rf_bytes sent = draw_bytes(checked, one, rf_case_draw(one, 4) != 3);
        struct values   body = {1, {{.bytes = sent}}}, first = item, second = item;
        struct call     call = {.operation = RF_OP_UPDATE,
                                .flags = RF_SEES_ALL,
                                .sent = sent,
                                .now_ms = SOME_TIME_MS + 1000 * step};
        struct call     again = call;
        if (sent.size == 0) { /* a PATCH without a body does not reach the plugin */
            continue;
        }
        note_values(one, "the item", &item);
        note_values(one, "a client sends", &body);
        change_what_is_behind(&body);
        if (!ask(checked, one, &call, &item, &first)) {
            return false;
        }
        change_what_is_behind(&body);
        if (!ask(checked, one, &again, &item, &second)) {
            return false;
        }
        if (!are_equal(&first, &second) || call.refused != again.refused ||
            call.ttl_s != again.ttl_s) {
            note_values(one, "the first call leaves", &first);
            note_values(one, "the second call leaves", &second);
            return rf_case_fail(one,
                                "the same call gives a different result; does the plugin read past "
                                "the end of a value, or of what was sent? No NUL is there");
        }
        item = first.n != 0 && first.list[0].bytes.size > RF_UPDATE_MAX ? item : first;
    }
    return true;
}

/* An example may need an item that another one makes, so all are sent twice. */
static bool updates_accept_examples(struct rf_checked *checked, struct rf_case *one)
{
    struct values item = {0};
    uint32_t      n = checked->notes->n_examples, accepted = 0;
    start_case();
    for (uint32_t i = 0; i < 2 * n; i++) {
        const char *example = checked->notes->examples[i % n].text;
        struct call call = {.operation = RF_OP_UPDATE,
                            .flags = RF_SEES_ALL,
                            .sent = keep(example, strlen(example)),
                            .now_ms = SOME_TIME_MS};
        if (!ask(checked, one, &call, &item, &item)) {
            return false;
        }
        rf_case_note(one, "\"%s\" is %s", example, call.refused ? "refused" : "accepted");
        accepted += !call.refused;
    }
    return (n >= 2 && accepted != 0) ||
           rf_case_fail(one,
                        n < 2 ? "declare at least two things that clients may send, with RF_EXAMPLE"
                              : "with these options the plugin accepts none of its examples");
}

const struct rf_property *rf_check_conflict(const struct rf_checked *checked, uint32_t *ret_n)
{
    static const struct rf_property survivors[] = {
        {"merging again changes nothing", 10000, merging_again_changes_nothing},
        {"what remains does not depend on how the values were grouped", 10000, parts_give_the_same},
        {"a write gets a result", 10000, writes_get_an_answer},
        {"examples are accepted", 1, updates_accept_examples}, /* these two only with `update` */
        {"the same update gives the same result", 10000, updates_repeat},
    };
    static const struct rf_property merged[] = {
        {"examples are accepted", 1, examples_work},
        {"merge(a, a) is a", 10000, repetition_does_not_matter},
        {"merge(a, b) is merge(b, a)", 10000, order_does_not_matter},
        {"merge(merge(a, b), c) is merge(a, merge(b, c))", 10000, grouping_does_not_matter},
    };
    if (memory == NULL) {
        void *mapped =
            mmap(NULL, MEMORY, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
        if (mapped == MAP_FAILED) {
            return NULL;
        }
        memory = mapped;
    }
    const struct rf_conflict_ops *ops = checked->use->ops;
    bool                          merges = (ops->capabilities & RF_MERGES) != 0;
    *ret_n = merges ? 4 : ops->update != NULL ? 5 : 3;
    return merges ? merged : survivors;
}
