/* conflict-crdt: no change is lost, and all stores come to the same result (C5, S158, S159). */
#include "test_util.h"

#include <stdio.h>

#include "base/rng.h"
#include "conflict_util.h"

#include "../../plugins/conflict-crdt/conflict_crdt.c"
#include "../../plugins/conflict-crdt/elements.c"
#include "../../plugins/conflict-crdt/state.c"

#define STORES 3u
#define IDS_MAX 32u /* a store takes a new id at each start */
#define CHANGES 48u /* of one run; an event is a bit of a uint64_t */
#define NAMES 4u

/* A store's row of one key, as the core keeps it: concurrent values, and the latest write seen from each id. */
struct row {
    struct rf_value values[STORES + 1];
    uint32_t        n;
    uint64_t        seen[IDS_MAX];
    uint64_t        events; /* all changes that the row contains */
};

struct run {
    struct options options;
    struct row     rows[STORES];
    uint64_t       ids[STORES], next_id, clock;
    struct rf_rng  rng;
    /* The expected result. */
    int64_t  total, largest;
    uint32_t n_events, names[64];
    uint64_t stamps[64], removed; /* events that a later change has removed */
};

static void copy_value(struct rf_value *to, const struct rf_value *from)
{
    uint8_t *bytes = malloc(from->bytes.size);
    memcpy(bytes, from->bytes.data, from->bytes.size);
    *to = *from;
    to->bytes.data = bytes;
}

static void free_row(struct row *row)
{
    for (uint32_t i = 0; i < row->n; i++) {
        free((void *)(uintptr_t)row->values[i].bytes.data);
    }
    row->n = 0;
}

static bool has_value(const struct row *row, struct rf_dot dot)
{
    for (uint32_t i = 0; i < row->n; i++) {
        if (row->values[i].dot.stamp == dot.stamp && row->values[i].dot.store == dot.store) {
            return true;
        }
    }
    return false;
}

/* Adds the values of `from` that stay in a join of both: those that `other` has, or has not seen. */
static void add_staying(struct row *to, const struct row *from, const struct row *other)
{
    for (uint32_t i = 0; i < from->n; i++) {
        struct rf_dot dot = from->values[i].dot;
        if (!has_value(to, dot) && (has_value(other, dot) || other->seen[dot.store] < dot.stamp)) {
            assert_true(to->n <= STORES);
            copy_value(&to->values[to->n++], &from->values[i]);
        }
    }
}

static struct row join(const struct row *a, const struct row *b)
{
    struct row joined = {.events = a->events | b->events};
    add_staying(&joined, a, b);
    add_staying(&joined, b, a);
    for (uint32_t i = 0; i < IDS_MAX; i++) {
        joined.seen[i] = a->seen[i] > b->seen[i] ? a->seen[i] : b->seen[i];
    }
    return joined;
}

static void take_join(struct run *run, uint32_t to, uint32_t from)
{
    struct row joined = join(&run->rows[to], &run->rows[from]);
    free_row(&run->rows[to]);
    run->rows[to] = joined;
}

static struct answer merge_row(const struct run *run, const struct row *row)
{
    struct answer answer = call_conflict(merge, (struct rf_conflict_in){.options = &run->options,
                                                                        .values = row->values,
                                                                        .n_values = row->n});
    assert_int_equal(RF_OK, answer.rc);
    assert_true(answer.has_value);
    return answer;
}

/* Asks the plugin for the value after a write to the row. */
static struct answer ask_change(const struct run *run, const struct row *row, uint32_t flags,
                                struct rf_dot *dot, const char *sent)
{
    struct answer   merged = row->n == 0 ? (struct answer){0} : merge_row(run, row);
    struct rf_value value = {.bytes = merged.bytes};
    for (uint32_t i = 0; i < IDS_MAX; i++) {
        dot->stamp = row->seen[i] >= dot->stamp ? row->seen[i] + 1 : dot->stamp;
    }
    struct answer changed =
        call_conflict(change, (struct rf_conflict_in){.options = &run->options,
                                                      .values = &value,
                                                      .n_values = row->n != 0,
                                                      .flags = flags,
                                                      .sent = {(const uint8_t *)sent, strlen(sent)},
                                                      .dot = *dot});
    free_answer(&merged);
    return changed;
}

/* A write, as the core performs it: the new value replaces all that the store holds. When the plugin must see all
 * acknowledged writes, the store joins the rows of the others first. */
static void write_change(struct run *run, uint32_t store, struct rf_dot *dot, const char *sent)
{
    struct row   *row = &run->rows[store];
    struct answer changed = ask_change(run, row, 0, dot, sent);
    if (changed.rc == RF_NEEDS_ALL) {
        free_answer(&changed);
        for (uint32_t other = 0; other < STORES; other++) {
            take_join(run, store, other);
        }
        changed = ask_change(run, row, RF_SEES_ALL, dot, sent);
    }
    assert_int_equal(RF_OK, changed.rc);
    free_row(row);
    row->values[0] = (struct rf_value){.bytes = changed.bytes, .dot = *dot};
    row->n = 1;
    row->seen[dot->store] = dot->stamp;
}

/* Makes a random change, and notes what it must do: it removes all events of its name that the store has seen. */
static void random_change(struct run *run, uint32_t store)
{
    char     sent[64];
    uint32_t event = run->n_events++;
    uint32_t name = (uint32_t)rf_rng_below(&run->rng, NAMES);
    int64_t  number = (int64_t)rf_rng_below(&run->rng, 2001) - 1000;
    bool     removes = rf_rng_below(&run->rng, 3) == 0;
    /* The clocks of stores differ. */
    struct rf_dot dot = {run->clock + rf_rng_below(&run->rng, 50), run->ids[store]};
    if (run->options.type == COUNTER || run->options.type == MAX) {
        snprintf(sent, sizeof(sent), "%lld", (long long)number);
        run->total += number;
        run->largest = event == 0 || number > run->largest ? number : run->largest;
    } else if (run->options.type == SET) {
        snprintf(sent, sizeof(sent), "{\"%s\":[\"n%u\"]}", removes ? "remove" : "add", name);
    } else if (removes) {
        snprintf(sent, sizeof(sent), "{\"n%u\":null}", name);
    } else {
        snprintf(sent, sizeof(sent), "{\"n%u\":%u}", name, event);
    }
    write_change(run, store, &dot, sent);
    run->names[event] = name;
    run->stamps[event] = dot.stamp;
    for (uint32_t i = 0; i < event; i++) {
        if (run->names[i] == name && (run->rows[store].events >> i & 1) != 0) {
            run->removed |= UINT64_C(1) << i;
        }
    }
    run->removed |= (uint64_t)removes << event;
    run->rows[store].events |= UINT64_C(1) << event;
}

static void expected_text(const struct run *run, char text[256])
{
    size_t size = 1;
    if (run->options.type == COUNTER || run->options.type == MAX) {
        snprintf(text, 256, "%lld",
                 (long long)(run->options.type == COUNTER ? run->total : run->largest));
        return;
    }
    text[0] = run->options.type == SET ? '[' : '{';
    for (uint32_t name = 0; name < NAMES; name++) {
        uint32_t latest = UINT32_MAX;
        for (uint32_t i = 0; i < run->n_events; i++) {
            if (run->names[i] == name && (run->removed >> i & 1) == 0 &&
                (latest == UINT32_MAX || run->stamps[i] >= run->stamps[latest])) {
                latest = i;
            }
        }
        if (latest != UINT32_MAX) {
            size +=
                (size_t)snprintf(text + size, 256 - size, "%s\"n%u\"", size > 1 ? "," : "", name);
            if (run->options.type == MAP) {
                size += (size_t)snprintf(text + size, 256 - size, ":%u", latest);
            }
        }
    }
    snprintf(text + size, 256 - size, "%s", run->options.type == SET ? "]" : "}");
}

static void assert_shows(const struct run *run, const struct row *row, const char *expected)
{
    struct answer   merged = merge_row(run, row);
    struct rf_value value = {.bytes = merged.bytes};
    struct answer   shown = call_conflict(
        show, (struct rf_conflict_in){.options = &run->options, .values = &value, .n_values = 1});
    assert_int_equal(RF_OK, shown.rc);
    if (shown.bytes.size != strlen(expected) ||
        memcmp(shown.bytes.data, expected, shown.bytes.size) != 0) {
        fail_msg("type %d: expected %s, got %.*s", (int)run->options.type, expected,
                 (int)shown.bytes.size, (const char *)shown.bytes.data);
    }
    free_answer(&merged);
    free_answer(&shown);
}

/* merge(a, b) = merge(b, a), merge(a, merge(b, c)) = merge(merge(a, b), c), merge(a, a) = a, byte for byte. */
static void check_laws(const struct run *run)
{
    struct rf_value v[STORES];
    for (uint32_t s = 0; s < STORES; s++) {
        if (run->rows[s].n == 0) {
            return;
        }
        v[s] = run->rows[s].values[0];
    }
    struct rf_value orders[4][2] = {{v[0], v[1]}, {v[1], v[0]}, {v[1], v[2]}, {v[0], v[0]}};
    struct answer   pairs[4], wholes[2];
    for (uint32_t i = 0; i < 4; i++) {
        pairs[i] = call_conflict(
            merge,
            (struct rf_conflict_in){.options = &run->options, .values = orders[i], .n_values = 2});
    }
    struct rf_value left[2] = {{.bytes = pairs[0].bytes}, v[2]},
                    right[2] = {v[0], {.bytes = pairs[2].bytes}};
    wholes[0] = call_conflict(
        merge, (struct rf_conflict_in){.options = &run->options, .values = left, .n_values = 2});
    wholes[1] = call_conflict(
        merge, (struct rf_conflict_in){.options = &run->options, .values = right, .n_values = 2});
    assert_int_equal(0, rf_compare(pairs[0].bytes, pairs[1].bytes));
    assert_int_equal(0, rf_compare(pairs[3].bytes, v[0].bytes));
    assert_int_equal(0, rf_compare(wholes[0].bytes, wholes[1].bytes));
    for (uint32_t i = 0; i < 4; i++) {
        free_answer(&pairs[i]);
    }
    free_answer(&wholes[0]);
    free_answer(&wholes[1]);
}

/* Three stores make changes and exchange rows at random, with clocks that differ; stores start again and take new ids.
 * In the end each one shows exactly the changes that nobody has removed. Method: 500 runs for each type; the
 * expected result comes from a list of all changes and of what each store had seen. */
static void no_change_is_lost(void **state)
{
    (void)state;
    for (uint64_t seed = 0; seed < 2000; seed++) {
        struct run run = {.options = {.type = (int64_t)(seed % 4), .max_size = 1 << 20},
                          .ids = {1, 2, 3},
                          .next_id = 4,
                          .clock = 1000,
                          .rng = {seed}};
        char       expected[256];
        while (run.n_events < CHANGES / (1 + seed % 5)) {
            uint32_t store = (uint32_t)rf_rng_below(&run.rng, STORES);
            run.clock += rf_rng_below(&run.rng, 20);
            switch (rf_rng_below(&run.rng, 12)) {
            case 0:
                run.ids[store] = run.next_id < IDS_MAX ? run.next_id++ : run.ids[store];
                break;
            case 1:
                check_laws(&run);
                break;
            case 2:
            case 3:
            case 4:
                take_join(&run, store, (uint32_t)rf_rng_below(&run.rng, STORES));
                break;
            default:
                random_change(&run, store);
            }
        }
        expected_text(&run, expected);
        for (uint32_t i = 0; i < 2 * STORES; i++) {
            take_join(&run, i % STORES, (i + 1) % STORES);
        }
        for (uint32_t s = 0; s < STORES; s++) {
            assert_shows(&run, &run.rows[s], expected);
            free_row(&run.rows[s]);
        }
    }
}

/* Sends texts to one key. Each is refused as the client's error, or changes what the key shows. */
static void check_texts(int64_t type, const char *const (*texts)[2], size_t n)
{
    struct run    run = {.options = {.type = type, .max_size = 1000}};
    struct rf_dot dot = {1, 1};
    for (size_t i = 0; i < n; i++) {
        if (texts[i][1] != NULL) {
            write_change(&run, 0, &dot, texts[i][0]);
            assert_shows(&run, &run.rows[0], texts[i][1]);
            continue;
        }
        struct answer refused = ask_change(&run, &run.rows[0], RF_SEES_ALL, &dot, texts[i][0]);
        if (refused.rc != RF_BAD_VALUE || refused.error[0] == 0) {
            fail_msg("type %d accepts %s", (int)type, texts[i][0]);
        }
        free_answer(&refused);
    }
    free_row(&run.rows[0]);
}

#define CHECK_TEXTS(type, texts) check_texts(type, texts, sizeof(texts) / sizeof((texts)[0]))

/* Counters and largest numbers accept whole numbers in the range in which JSON's are exact. */
static void numbers(void **state)
{
    static const char *const counter[][2] = {
        {"3", "3"},
        {" -5\n", "-2"},
        {"0", "-2"},
        {"", NULL},
        {"1.5", NULL},
        {"1e3", NULL},
        {"+1", NULL},
        {"01", NULL},
        {"- 1", NULL},
        {"1 2", NULL},
        {"\"1\"", NULL},
        {"9007199254740992", NULL},
        {"99999999999999999999999", NULL},
        {"9007199254740991", "9007199254740989"},
        {"3", NULL},
        {"-9007199254740991", "-2"},
    };
    static const char *const max[][2] = {{"-7", "-7"}, {"-9", "-7"}, {"0", "0"},
                                         {"12", "12"}, {"3", "12"},  {"x", NULL}};
    (void)state;
    CHECK_TEXTS(COUNTER, counter);
    CHECK_TEXTS(MAX, max);
}

/* Strings are equal when their characters are, however they were escaped. Wrong JSON and UTF-8 are refused. */
static void sets(void **state)
{
    static const char *const texts[][2] = {
        {"{}", "[]"},
        {"{\"add\":[\"b\",\"a\"]}", "[\"a\",\"b\"]"},
        {" { \"add\" : [ \"\\u0061\" , \"c\" ] , \"remove\" : [ \"b\" ] } ", "[\"a\",\"c\"]"},
        {"{\"remove\":[\"a\",\"c\",\"x\"],\"add\":[]}", "[]"},
        {"{\"add\":[\"\\ud83d\\ude00\"]}", "[\"\xf0\x9f\x98\x80\"]"},
        {"{\"add\":[\"\xf0\x9f\x98\x80\"]}", "[\"\xf0\x9f\x98\x80\"]"},
        {"{\"remove\":[\"\xf0\x9f\x98\x80\"]}", "[]"},
        {"{\"add\":[\"\\u0000\\n\\\"\\\\\\/\",\"\"]}", "[\"\",\"\\u0000\\u000a\\\"\\\\/\"]"},
        {"[\"a\"]", NULL},
        {"{\"add\":\"a\"}", NULL},
        {"{\"add\":[1]}", NULL},
        {"{\"add\":[\"a\",]}", NULL},
        {"{\"add\":[\"a\"]", NULL},
        {"{\"add\":[\"a\"]}}", NULL},
        {"{\"ad\":[\"a\"]}", NULL},
        {"{\"add\":[\"a", NULL},
        {"{\"add\":[\"\n\"]}", NULL},
        {"{\"add\":[\"\\x\"]}", NULL},
        {"{\"add\":[\"\\ud83d\"]}", NULL},
        {"{\"add\":[\"\\ude00\"]}", NULL},
        {"{\"add\":[\"\\ud83d\\u0061\"]}", NULL},
        {"{\"add\":[\"\\u00g0\"]}", NULL},
        {"{\"add\":[\"\xc0\x80\"]}", NULL},
        {"{\"add\":[\"\xed\xa0\x80\"]}", NULL},
        {"{\"add\":[\"\xf4\x90\x80\x80\"]}", NULL},
        {"{\"add\":[\"\xe2\x82\"]}", NULL},
        {"{\"add\":[\"\x80\"]}", NULL},
    };
    (void)state;
    CHECK_TEXTS(SET, texts);
}

/* A map takes any JSON as a value and returns it as it was sent. null removes a name. */
static void maps(void **state)
{
    static const char *const texts[][2] = {
        {"{\"b\":1,\"a\":[{\"x\": [ ]}, -1.5e+3, true,false,null,{}]}",
         "{\"a\":[{\"x\": [ ]}, -1.5e+3, true,false,null,{}],\"b\":1}"},
        {"{\"a\":null,\"b\":2,\"b\":3}", "{\"b\":3}"},
        {"{\"b\": \"\\u00e9\" }", "{\"b\":\"\\u00e9\"}"},
        {"{\"b\":null}", "{}"},
        {"{\"a\":[[[[[[[[[[[[[[[[0]]]]]]]]]]]]]]]]}", "{\"a\":[[[[[[[[[[[[[[[[0]]]]]]]]]]]]]]]]}"},
        {"{\"a\":[[[[[[[[[[[[[[[[[0]]]]]]]]]]]]]]]]]}", NULL},
        {"{\"a\":nul}", NULL},
        {"{\"a\":01}", NULL},
        {"{\"a\":1.}", NULL},
        {"{\"a\":1e}", NULL},
        {"{\"a\":[1}", NULL},
        {"{\"a\":{1:2}}", NULL},
        {"{\"a\":{\"b\":1,}}", NULL},
        {"{\"a\"}", NULL},
        {"{\"a\":}", NULL},
        {"{a:1}", NULL},
        {"1", NULL},
    };
    (void)state;
    CHECK_TEXTS(MAP, texts);
}

/* A set does not grow above its limit, and can be made smaller there. One change has at most 64 names, unless they ascend. */
static void limits(void **state)
{
    struct run    run = {.options = {.type = SET, .max_size = 1000}};
    struct rf_dot dot = {1, 1};
    char          sent[1024] = "{\"add\":[\"n0\"";
    struct answer refused;
    uint32_t      n = 0;
    (void)state;
    for (; n < 100; n++) {
        char one[32];
        snprintf(one, sizeof(one), "{\"add\":[\"%u\"]}", n);
        refused = ask_change(&run, &run.rows[0], 0, &dot, one);
        free_answer(&refused);
        if (refused.rc != RF_OK) {
            break;
        }
        write_change(&run, 0, &dot, one);
    }
    assert_int_equal(RF_BAD_VALUE, refused.rc);
    assert_in_range(n, 30, 40);
    write_change(&run, 0, &dot, "{\"remove\":[\"1\"]}");
    write_change(&run, 0, &dot, "{\"add\":[\"1\"]}");
    run.options.max_size = 900;
    for (uint64_t store = 2; store < 5; store++) { /* a new store adds more than the element had */
        struct rf_dot other = {1, store};
        snprintf(sent, sizeof(sent), "{\"remove\":[\"%u\"]}", (unsigned)store);
        write_change(&run, 0, &other, sent);
    }
    free_row(&run.rows[0]);
    strcpy(sent, "{\"add\":[\"n0\"");
    for (n = 1; n < 65; n++) {
        snprintf(sent + strlen(sent), 16, ",\"n%u\"", n);
    }
    strcat(sent, "]}");
    run.options.max_size = 1 << 20;
    refused = ask_change(&run, &run.rows[0], 0, &dot, sent);
    assert_int_equal(RF_BAD_VALUE, refused.rc);
    free_answer(&refused);
}

/* {"MEMBER":["000",…]} with each `step`th number below 600, and then `tail`. */
static const char *ascending(const char *member, uint32_t step, const char *tail)
{
    static char text[4096];
    size_t      size = (size_t)snprintf(text, sizeof(text), "{\"%s\":[", member);
    for (uint32_t n = 0; n < 600; n += step) {
        size +=
            (size_t)snprintf(text + size, sizeof(text) - size, "%s\"%03u\"", n == 0 ? "" : ",", n);
    }
    snprintf(text + size, sizeof(text) - size, "%s]}", tail);
    return text;
}

/* A change with many names in ascending order is merged with the elements that are there. A name that comes too late is refused. */
static void ascending_names_have_no_limit(void **state)
{
    struct run    run = {.options = {.type = SET, .max_size = 1 << 20}};
    struct rf_dot dot = {1, 1};
    (void)state;
    write_change(&run, 0, &dot, "{\"add\":[\"!\",\"189\",\"190x\",\"z\"]}");
    write_change(&run, 0, &dot, ascending("add", 3, ""));
    write_change(&run, 0, &dot, ascending("add", 1, ""));
    write_change(&run, 0, &dot, ascending("remove", 1, ",\"599\""));
    assert_shows(&run, &run.rows[0], "[\"!\",\"190x\",\"z\"]");
    struct answer refused =
        ask_change(&run, &run.rows[0], 0, &dot, ascending("add", 1, ",\"100\""));
    assert_int_equal(RF_BAD_VALUE, refused.rc);
    free_answer(&refused);
    free_row(&run.rows[0]);
}

/* A change that cannot fit is refused before it is read: that could take longer than a call may. */
static void large_changes_are_not_read(void **state)
{
    (void)state;
    for (int64_t type = SET; type <= MAP; type++) {
        struct run    run = {.options = {.type = type, .max_size = 1 << 20}};
        struct rf_dot dot = {1, 1};
        char         *sent = calloc(1, (2 << 20) + 1);
        memset(sent, '?', 2 << 20);
        struct answer refused = ask_change(&run, &run.rows[0], RF_SEES_ALL, &dot, sent);
        assert_int_equal(RF_BAD_VALUE, refused.rc);
        assert_non_null(strstr(refused.error, "max_size"));
        free_answer(&refused);
        free(sent);
    }
}

/* Two stores add at the same time, and the counter passes the largest number. It can be lowered, and not raised. */
static void a_counter_comes_back(void **state)
{
    struct run    run = {.options = {.type = COUNTER}};
    struct rf_dot dots[2] = {{1, 1}, {1, 2}};
    (void)state;
    write_change(&run, 0, &dots[0], "9007199254739991");
    take_join(&run, 1, 0);
    write_change(&run, 0, &dots[0], "1000");
    write_change(&run, 1, &dots[1], "1000");
    take_join(&run, 0, 1);
    struct answer refused = ask_change(&run, &run.rows[0], 0, &dots[0], "1");
    assert_int_equal(RF_BAD_VALUE, refused.rc);
    free_answer(&refused);
    write_change(&run, 0, &dots[0], "-1");
    assert_shows(&run, &run.rows[0], "9007199254741990");
    free_row(&run.rows[0]);
    free_row(&run.rows[1]);
}

/* A store's copy has expired while another store has a value that contains it and lives longer. What the first store begins
 * then neither hides the former additions to a counter, nor removes the former elements of a set. */
static void a_new_beginning_hides_nothing(void **state)
{
    static const char *const sent[2][3] = {
        {"30", "1", "2"}, {"{\"add\":[\"a\"]}", "{\"add\":[\"b\"]}", "{\"add\":[\"c\"]}"}};
    static const char *const shown[2] = {"33", "[\"a\",\"b\",\"c\"]"};
    (void)state;
    for (int64_t type = COUNTER; type <= SET; type++) {
        struct run    run = {.options = {.type = type, .max_size = 1 << 20}};
        struct rf_dot dots[3] = {{1, 1}, {2, 2}, {3, 1}};
        write_change(&run, 0, &dots[0], sent[type][0]);
        take_join(&run, 1, 0);
        write_change(&run, 1, &dots[1], sent[type][1]);
        free_row(&run.rows[0]); /* it expires */
        write_change(&run, 0, &dots[2], sent[type][2]);
        take_join(&run, 0, 1);
        assert_shows(&run, &run.rows[0], shown[type]);
        free_row(&run.rows[0]);
        free_row(&run.rows[1]);
    }
}

/* A value of another type is refused instead of read wrongly. */
static void types_do_not_mix(void **state)
{
    struct run    run = {.options = {.type = COUNTER}};
    struct rf_dot dot = {1, 1};
    (void)state;
    write_change(&run, 0, &dot, "3");
    run.options.type = SET;
    struct answer shown = call_conflict(show, (struct rf_conflict_in){.options = &run.options,
                                                                      .values = run.rows[0].values,
                                                                      .n_values = 1});
    assert_int_equal(RF_FAILED, shown.rc);
    assert_non_null(strstr(shown.error, "type"));
    free_answer(&shown);
    free_row(&run.rows[0]);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(numbers),
        cmocka_unit_test(sets),
        cmocka_unit_test(maps),
        cmocka_unit_test(limits),
        cmocka_unit_test(ascending_names_have_no_limit),
        cmocka_unit_test(large_changes_are_not_read),
        cmocka_unit_test(a_counter_comes_back),
        cmocka_unit_test(a_new_beginning_hides_nothing),
        cmocka_unit_test(types_do_not_mix),
        cmocka_unit_test(no_change_is_lost),
    };
    return cmocka_run_group_tests_name("conflict_crdt", tests, NULL, NULL);
}
