/* Rules of index plugins. Clients may store and query any bytes, and an index is correct only if an item gets the same terms every time. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/mman.h>

#include "cli/plugin_check/closed.h"
#include "cli/plugin_check/properties.h"
#include "format/row.h"
#include "plugins/call/index.h"
#include "plugins/call/quarantine.h"

#define PAGES (64u << 10) /* a multiple of any page size */
#define MEMORY (RF_VALUE_MAX + PAGES)
#define MUTATIONS_MAX 4u
#define LONG_INPUT 5000u /* bytes; longer than a term is sorted by, and than most fixed buffers */
/* The test of linear time compares two inputs. Quadratic time would make the second take GROWTH times longer than linear time does. */
#define SMALLER_INPUT (32u << 10)
#define GROWTH 16u
#define TOLERANCE 5u
#define MEASURABLE_NS 2000000u

/* The value or query of the running case, with one more byte after it. A plugin can only read it. */
static uint8_t *input;
static size_t   input_size;

/* ---- Inputs ------------------------------------------------------------------------------- */

/* Replaces `n_old` bytes by a gap of `n_new`, and returns that. */
static uint8_t *make_gap(size_t at, size_t n_old, size_t n_new)
{
    memmove(input + at + n_new, input + at + n_old, input_size - at - n_old);
    input_size = input_size - n_old + n_new;
    return input + at;
}

static void insert_example(const struct rf_plugin_notes *notes, struct rf_case *one, size_t at)
{
    const char *text =
        notes->n_examples == 0 ? "{}" : notes->examples[rf_case_draw(one, notes->n_examples)].text;
    struct rf_slice example = rf_slice_str(text);
    memcpy(make_gap(at, 0, example.size), example.data, example.size);
}

/* Repeats the n bytes at `at` until the input has nearly `size` bytes. */
static void stretch(size_t at, size_t n, size_t size)
{
    size_t more = n == 0 || size < input_size ? 0 : (size - input_size) / n * n;
    (void)make_gap(at + n, 0, more);
    for (size_t done = n; done < n + more; done *= 2) {
        memcpy(input + at + done, input + at, done < n + more - done ? done : n + more - done);
    }
}

/* Chooses up to 16 bytes of the input. Returns their number. */
static size_t draw_part(struct rf_case *one, size_t *ret_at)
{
    *ret_at = rf_case_draw(one, (uint32_t)input_size + 1);
    size_t n = 1 + rf_case_draw(one, 16);
    return n < input_size - *ret_at ? n : input_size - *ret_at;
}

static void mutate(const struct rf_plugin_notes *notes, struct rf_case *one)
{
    static const char syntax[] = "a 09-.e\"\\{}[],:\0\xff";
    size_t            at = 0, n = draw_part(one, &at);
    uint32_t          kind = rf_case_draw(one, 7);
    if (kind == 0 || kind == 1) {
        (void)make_gap(at, kind == 0 ? n : input_size - at, 0);
    } else if (kind == 2 || kind == 3) {
        *make_gap(at, kind == 2 && n != 0, 1) =
            (uint8_t)syntax[rf_case_draw(one, sizeof(syntax) - 1)];
    } else if (kind == 4) {
        *make_gap(at, n != 0, 1) = (uint8_t)rf_case_draw(one, 256);
    } else if (kind == 5) {
        insert_example(notes, one, at);
    } else {
        stretch(at, n, rf_case_draw(one, 8) == 7 ? LONG_INPUT : input_size + n);
    }
}

static void note_bytes(struct rf_case *one, const char *what, struct rf_slice bytes)
{
    char text[RF_ESCAPED_SIZE(100)];
    if (one->verbose) {
        rf_case_escape(bytes.data, bytes.size < 100 ? bytes.size : 100, text);
        rf_case_note(one, "%s: \"%s%s\" (%zu bytes)", what, text, bytes.size > 100 ? "..." : "",
                     bytes.size);
    }
}

static void draw_input(const struct rf_checked *checked, struct rf_case *one, const char *what)
{
    input_size = 0;
    insert_example(checked->notes, one, 0);
    for (uint32_t n = rf_case_draw(one, MUTATIONS_MAX + 1); n != 0; n--) {
        mutate(checked->notes, one);
    }
    note_bytes(one, what, rf_slice(input, input_size));
}

/* ---- Calls -------------------------------------------------------------------------------- */

/* The result of a call, in a form in which equal results are equal bytes. */
struct result {
    struct rf_buf bytes;
    bool          is_useful; /* the item has terms, or the query is valid */
    bool          failed;
};

static struct result results[2];

static int compare_slices(const void *a, const void *b)
{
    return rf_slice_cmp(*(const struct rf_slice *)a, *(const struct rf_slice *)b);
}

static void append_quoted(struct rf_buf *to, struct rf_slice bytes)
{
    rf_buf_printf(to, "%s%zu:", to->size == 0 ? "" : " ", bytes.size);
    rf_buf_append_slice(to, bytes);
}

/* The order of terms and their repetitions do not matter. */
static void take_terms(void *user, uint32_t, struct rf_terms terms)
{
    struct result *result = user;
    struct rf_buf  list = {0};
    for (struct rf_slice term; rf_terms_next(&terms, &term);) {
        rf_buf_append(&list, &term, sizeof(term));
    }
    struct rf_slice *all = (struct rf_slice *)(void *)list.data;
    size_t           n = list.size / sizeof(*all);
    if (n != 0) {
        qsort(all, n, sizeof(*all), compare_slices);
    }
    for (size_t i = 0; i < n; i++) {
        if (i == 0 || !rf_slice_eq(all[i - 1], all[i])) {
            append_quoted(&result->bytes, all[i]);
        }
    }
    rf_buf_append_str(&result->bytes, terms.status == RF_TERMS_TOO_LARGE ? "too many terms" : "");
    result->is_useful = result->bytes.size != 0;
    result->failed = terms.status == RF_TERMS_FAILED;
    rf_buf_fini(&list);
}

static void call_query(struct rf_plugin_use *use, struct result *result)
{
    struct rf_buf        bounds = {0};
    struct rf_term_range range;
    char                 why[RF_REASON_SIZE];
    enum rf_rc rc = rf_index_call_query(use, rf_slice(input, input_size), &bounds, &range, why).rc;
    if (rc == RF_OK) {
        append_quoted(&result->bytes, range.low);
        append_quoted(&result->bytes, range.high);
    } else if (rc == RF_BAD_INDEX_QUERY) {
        rf_buf_append_str(&result->bytes, why);
    }
    result->is_useful = rc == RF_OK;
    result->failed = rc != RF_OK && rc != RF_BAD_INDEX_QUERY;
    rf_buf_fini(&bounds);
}

/* Calls the plugin with the input, for results[number]. The byte after the input depends on the number, to expose a plugin that reads it.
 * Returns false if the plugin fails. */
static bool call(struct rf_plugin_use *use, enum rf_operation operation, uint32_t number)
{
    struct result       *result = &results[number];
    struct rf_index_item item = {rf_slice_str("key"), rf_slice(input, input_size)};
    size_t               closed = (input_size / PAGES + 1) * PAGES;
    rf_buf_clear(&result->bytes);
    result->failed = true;
    input[input_size] = number == 0 ? 0 : '7';
    rf_closed_begin(input, closed);
    if (operation == RF_OP_QUERY) {
        call_query(use, result);
    } else if (!rf_index_call_terms(&(struct rf_terms_call){.plugin = use,
                                                            .items = &item,
                                                            .n_items = 1,
                                                            .take = take_terms,
                                                            .user = result})) {
        result->failed = true;
    }
    rf_closed_end(input, closed);
    return !result->failed;
}

/* The same for a small input, whose call must not be slow. */
static bool call_timed(struct rf_checked *checked, struct rf_case *one, enum rf_operation operation,
                       uint32_t number)
{
    rf_check_call_begin(checked);
    bool succeeded = call(checked->use, operation, number);
    rf_check_call_end(checked);
    return succeeded || rf_check_failed(checked, one, rf_operation_name(operation));
}

static bool are_results_equal(struct rf_case *one, const char *first, const char *second)
{
    note_bytes(one, first, rf_buf_slice(&results[0].bytes));
    note_bytes(one, second, rf_buf_slice(&results[1].bytes));
    return rf_slice_eq(rf_buf_slice(&results[0].bytes), rf_buf_slice(&results[1].bytes));
}

/* ---- Rules -------------------------------------------------------------------------------- */

/* Mutations rarely make a valid value from an invalid one, so without useful examples the other rules test little. */
static bool examples_work(struct rf_checked *checked, struct rf_case *one)
{
    uint32_t n_values = 0, n_queries = 0;
    for (uint32_t i = 0; i < checked->notes->n_examples; i++) {
        struct rf_slice example = rf_slice_str(checked->notes->examples[i].text);
        memcpy(input, example.data, input_size = example.size);
        note_bytes(one, "example", example);
        if (!call_timed(checked, one, RF_OP_TERMS, 0) ||
            !call_timed(checked, one, RF_OP_QUERY, 1)) {
            return false;
        }
        n_values += results[0].is_useful;
        n_queries += results[1].is_useful;
    }
    snprintf(
        checked->figures, sizeof(checked->figures),
        "examples with terms: %" PRIu32 "; examples that are valid queries: %" PRIu32 "\n%s",
        n_values, n_queries,
        n_values != 0 && n_queries != 0
            ? ""
            : "This check has tested little. Declare values and queries for these options with RF_EXAMPLE.\n");
    return n_values != 0 || checked->against == NULL ||
           rf_case_fail(
               one,
               "with these options no RF_EXAMPLE has a term, so the builds cannot be compared");
}

static bool repeats(struct rf_checked *checked, struct rf_case *one, enum rf_operation operation)
{
    draw_input(checked, one, operation == RF_OP_TERMS ? "value" : "query");
    return call_timed(checked, one, operation, 0) && call_timed(checked, one, operation, 1) &&
           (are_results_equal(one, "first call", "second call") ||
            rf_case_fail(one, "the same call gives a different result; does the plugin read past "
                              "the end of its input? No NUL is there"));
}

static bool terms_repeat(struct rf_checked *checked, struct rf_case *one)
{
    return repeats(checked, one, RF_OP_TERMS);
}

static bool queries_repeat(struct rf_checked *checked, struct rf_case *one)
{
    return repeats(checked, one, RF_OP_QUERY);
}

/* Draws an input, and a part of it to repeat. Returns the part's size. */
static size_t draw_stretchable(const struct rf_checked *checked, struct rf_case *one,
                               size_t *ret_at)
{
    draw_input(checked, one, "input");
    size_t n = draw_part(one, ret_at);
    note_bytes(one, "repeated part", rf_slice(input + *ret_at, n));
    return n;
}

/* Measures the fastest of up to three calls, because a busy machine can slow any one of them. It stops at one that takes `enough_ns` or less. */
static bool measure(struct rf_checked *checked, struct rf_case *one, enum rf_operation operation,
                    uint64_t enough_ns, uint64_t *ret_ns)
{
    *ret_ns = UINT64_MAX;
    for (uint32_t i = 0; i < 3 && *ret_ns > enough_ns; i++) {
        uint64_t began_ns = rf_check_cpu_ns();
        if (!call(checked->use, operation, 0)) {
            rf_case_note(one, "The input has grown to %zu bytes.", input_size);
            return rf_check_failed(checked, one, rf_operation_name(operation));
        }
        uint64_t ns = rf_check_cpu_ns() - began_ns;
        *ret_ns = ns < *ret_ns ? ns : *ret_ns;
    }
    return true;
}

static bool time_is_linear(struct rf_checked *checked, struct rf_case *one)
{
    enum rf_operation operation = rf_case_draw(one, 4) == 3 ? RF_OP_QUERY : RF_OP_TERMS;
    size_t            at = 0, n = draw_stretchable(checked, one, &at);
    uint64_t          small_ns = 0, large_ns = 0;
    stretch(at, n, SMALLER_INPUT);
    if (!measure(checked, one, operation, UINT64_MAX - 1, &small_ns)) {
        return false;
    }
    uint64_t allowed_ns = MEASURABLE_NS + small_ns * GROWTH * TOLERANCE;
    stretch(at, n, GROWTH * SMALLER_INPUT);
    return measure(checked, one, operation, allowed_ns, &large_ns) &&
           (large_ns <= allowed_ns ||
            rf_case_fail(one, "%s takes %" PRIu64 " us for %u KiB, but %" PRIu64 " us for %u KiB",
                         rf_operation_name(operation), small_ns / 1000, SMALLER_INPUT >> 10,
                         large_ns / 1000, GROWTH * SMALLER_INPUT >> 10));
}

/* The arena is smaller than the largest value, so a plugin cannot keep a copy of one. */
static bool largest_value_works(struct rf_checked *checked, struct rf_case *one)
{
    size_t   at = 0, n = draw_stretchable(checked, one, &at);
    uint64_t ns = 0;
    stretch(at, n, RF_VALUE_MAX);
    return measure(checked, one, RF_OP_TERMS, UINT64_MAX - 1, &ns);
}

static uint32_t format_of(const struct rf_plugin_use *use)
{
    return ((const struct rf_index_ops *)use->ops)->format;
}

/* A value on which the old build fails was never indexed, so the new one may give it any terms. */
static bool terms_stay(struct rf_checked *checked, struct rf_case *one)
{
    draw_input(checked, one, "value");
    if (format_of(checked->use) != format_of(checked->against)) {
        return true;
    }
    if (!call(checked->against, RF_OP_TERMS, 0)) {
        (void)rf_quarantine_end(checked->against);
        return true;
    }
    return call_timed(checked, one, RF_OP_TERMS, 1) &&
           (are_results_equal(one, "old build", "new build") ||
            rf_case_fail(one, "the builds give different terms, so queries would miss items that "
                              "the old one has indexed; raise `format`"));
}

const struct rf_property *rf_check_index(const struct rf_checked *checked, uint32_t *ret_n)
{
    static const struct rf_property rules[] = {
        {"examples cause no failure", 1, examples_work},
        {"any value gets the same terms each time", 10000, terms_repeat},
        {"any query gets the same range or error each time", 10000, queries_repeat},
        {"the time is linear in the size of the input", 100, time_is_linear},
        {"a value of 64 MiB causes no failure", 4, largest_value_works},
        {"the terms are those of the old build, or the format differs", 10000, terms_stay},
    };
    if (input == NULL) {
        void *mapped =
            mmap(NULL, MEMORY, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
        if (mapped == MAP_FAILED) {
            return NULL;
        }
        input = mapped;
    }
    *ret_n = sizeof(rules) / sizeof(rules[0]) - (checked->against == NULL);
    return rules;
}
