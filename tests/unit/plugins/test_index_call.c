/* The calls of index plugins: batches, limits, ranges and the containment of faults. Each test runs in this process and in a helper process. */
#include <glob.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/log.h"
#include "cli/plugin_check/check.h"
#include "plugins/call/helpers.h"
#include "plugins/call/saved_calls.h"
#include "plugins/index_util.h"

static struct rf_registry   *registry;
static struct rf_plugin_use *use;
static struct rf_buf         taken; /* "TERM,TERM,;" for each item */
static uint32_t              n_taken;

static struct sigaction guard_handler;

/* cmocka installs its own handlers for each test. */
static void expect_traps(void)
{
    sigaction(SIGILL, &guard_handler, NULL);
    sigaction(SIGSEGV, &guard_handler, NULL);
}

static int load_here(void **)
{
    struct rf_problems problems = {0};
    registry = rf_registry_new(RF_TEST_PLUGINS);
    use = test_index(registry, "index-faulty", "fault: marked", &problems);
    return use == NULL;
}

static int load_in_helper(void **state)
{
    char why[RF_REASON_SIZE];
    return load_here(state) != 0 ||
           (use->helpers = rf_helpers_new(rf_registry_at(registry, 0)->fd, why)) == NULL;
}

static int unload(void **)
{
    rf_helpers_free(use->helpers);
    rf_plugin_use_drop(use);
    rf_registry_free(registry);
    rf_buf_fini(&taken);
    return 0;
}

static void take(void *, uint32_t item, struct rf_terms terms)
{
    assert_int_equal(item, n_taken++);
    for (struct rf_slice term; rf_terms_next(&terms, &term);) {
        rf_buf_printf(&taken, "%.*s,", (int)term.size, (const char *)term.data);
    }
    rf_buf_printf(&taken, "%s;",
                  terms.status == RF_TERMS_FAILED      ? "FAILED"
                  : terms.status == RF_TERMS_TOO_LARGE ? "LARGE"
                                                       : "");
}

/* Returns the terms of the values, or NULL if the plugin is disabled. */
static const char *terms_of(struct rf_terms_call call, const char *const *values, uint32_t n)
{
    static struct rf_index_item items[1000];
    for (uint32_t i = 0; i < n; i++) {
        items[i] = (struct rf_index_item){rf_slice("k\0\n\"", 4), rf_slice_str(values[i])};
    }
    call.plugin = use;
    call.items = items;
    call.n_items = n;
    call.take = take;
    n_taken = 0;
    rf_buf_clear(&taken);
    return rf_index_call_terms(&call) ? (const char *)taken.data : NULL;
}

#define TERMS(call, ...)                                                                           \
    terms_of(call, (const char *[]){__VA_ARGS__},                                                  \
             sizeof((const char *[]){__VA_ARGS__}) / sizeof(char *))
static const struct rf_terms_call plain;

/* The caller frees the text. */
static char *repeat(const char *text, size_t n)
{
    struct rf_buf all = {0};
    for (size_t i = 0; i < n; i++) {
        rf_buf_printf(&all, "%s", text);
    }
    return (char *)all.data;
}

/* Items come once and in order, over many batches and although their terms outgrow the result memory. */
static void test_delivers_all_items(void **)
{
    char         *many = repeat("word ", 900), *many_terms = repeat("word,", 900);
    const char   *values[1000];
    struct rf_buf expected = {0};
    for (uint32_t i = 0; i < 1000; i++) {
        values[i] = i % 97 == 0 ? many : i % 2 == 0 ? "b a b" : "";
        rf_buf_printf(&expected, "%s;", i % 97 == 0 ? many_terms : i % 2 == 0 ? "b,a,b," : "");
    }
    assert_string_equal(terms_of(plain, values, 1000), expected.data);
    const char *places = TERMS(plain, "allocate", "allocate"); /* each item gets an empty arena */
    assert_int_equal(strlen(places), 6);
    assert_memory_equal(places, places + 3, 3);
    assert_int_equal(use->failures[RF_OP_TERMS], 0);
    rf_buf_fini(&expected);
    rf_mem_free(many);
    rf_mem_free(many_terms);
}

/* Terms are truncated, and an item is too large exactly when its entries exceed the limit. */
static void test_limits(void **)
{
    size_t most = RF_TERMS_BYTES_MAX / (1 + 4 + RF_TERM_OVERHEAD);
    char  *word = repeat("x", 600), *words = repeat("a ", most + 1);
    assert_int_equal(strlen(TERMS(plain, word)), RF_TERM_SORTED + 2);
    assert_string_equal(TERMS(plain, "a", words, "b"), "a,;LARGE;b,;");
    assert_int_equal(strlen(TERMS(plain, words + 2)), 2 * most + 1);
    struct rf_term_range all = {0};
    assert_string_equal(TERMS((struct rf_terms_call){.first_in = &all}, words), "a,;");
    rf_mem_free(word);
    rf_mem_free(words);
}

/* With a range, an item gets its first term in it. The bytes beyond RF_TERM_SORTED count. */
static void test_first_term_in_range(void **)
{
    struct rf_term_range range = {rf_slice_str("b"), rf_slice_str("e")};
    struct rf_terms_call call = {.first_in = &range};
    assert_string_equal(TERMS(call, "e c a b d", "a e", "d"), "b,;;d,;");
    call.reverse = true;
    assert_string_equal(TERMS(call, "e c a d b", "a e", "b"), "d,;;b,;");
    char *word = repeat("x", 600);
    range = (struct rf_term_range){.low = rf_slice_str(word + 1)};
    assert_string_equal(TERMS(call, word + 2), ";");
    assert_int_equal(strlen(TERMS(call, word)), RF_TERM_SORTED + 2);
    rf_mem_free(word);
}

static bool is_logged(uint64_t since, const char *text)
{
    char   line[RF_LOG_LINE_MAX + 1];
    size_t size = 0;
    for (; rf_log_read(since, line, &size) == RF_LOG_FOUND; since++) {
        line[size] = 0;
        if (strstr(line, text) != NULL) {
            return true;
        }
    }
    return false;
}

/* Each kind of fault fails only its item, counts once, and is logged with the key. */
static void test_fault_fails_one_item(void **)
{
    const char *marks[] = {"!crash", "!loop", "!fail", "!overwrite", "!confuse"};
    expect_traps();
    for (uint32_t i = 0; i < 5; i++) {
        uint64_t since = rf_log_next();
        (void)rf_quarantine_end(use);
        assert_string_equal(TERMS(plain, "a", marks[i], "b c"), "a,;FAILED;b,c,;");
        assert_int_equal(use->failures[RF_OP_TERMS], i + 1);
        assert_true(is_logged(
            since, "event=index_item_failed plugin=index-faulty table=t key=\"k%00%0A%22\""));
    }
}

static void test_third_fault_disables(void **)
{
    expect_traps();
    assert_null(TERMS(plain, "!crash", "a", "!fail", "!crash", "b"));
    assert_string_equal(taken.data, "FAILED;a,;FAILED;FAILED;");
}

/* A plugin that takes linear time is neither stopped nor counted as slow for a large value. */
static void test_large_value_gets_more_time(void **)
{
    size_t size = 32u << 20;
    char  *value = rf_mem_alloc(size + 1);
    memset(value, 'x', size);
    value[size] = 0;
    assert_int_equal(strlen(TERMS(plain, value)), RF_TERM_SORTED + 2);
    assert_int_equal(use->slow_until_ms, 0);
    rf_mem_free(value);
}

static void assert_range(const char *where, struct rf_slice low, struct rf_slice high)
{
    struct rf_term_range range;
    char                 why[RF_REASON_SIZE];
    assert_rc_ok(rf_index_call_query(use, rf_slice_str(where), &taken, &range, why));
    assert_true(rf_slice_eq(range.low, low) && rf_slice_eq(range.high, high));
}

static void assert_query_fails(const char *where, enum rf_rc rc, const char *text)
{
    struct rf_term_range range;
    char                 why[RF_REASON_SIZE];
    assert_rc(rc, rf_index_call_query(use, rf_slice_str(where), &taken, &range, why));
    assert_non_null(strstr(why, text));
}

static void test_ranges_are_half_open(void **)
{
    char *word = repeat("=", RF_BOUND_MAX + 2);
    assert_range("=ab", rf_slice_str("ab"), rf_slice("ab", 3));
    assert_range("=", rf_slice_str(""), rf_slice("", 1));
    assert_range("^ab", rf_slice_str("ab"), rf_slice_str("ac"));
    assert_range("^a\xff\xff", rf_slice_str("a\xff\xff"), rf_slice_str("b"));
    assert_range("^\xff", rf_slice_str("\xff"), rf_slice_str(""));
    assert_range("{}", rf_slice_str(""), rf_slice_str(""));
    assert_range("<b", rf_slice_str(""), rf_slice_str("b"));
    assert_range("<", rf_slice("", 1), rf_slice("", 1));
    assert_range(word + 1, rf_slice_str(word + 2), rf_slice(word + 2, RF_BOUND_MAX + 1));
    assert_query_fails(word, RF_BAD_INDEX_QUERY, "longer than 64 KiB");
    assert_query_fails("?", RF_BAD_INDEX_QUERY, "write =WORD");
    assert_int_equal(use->failures[RF_OP_QUERY], 0);
    rf_mem_free(word);
}

static void test_query_faults(void **)
{
    assert_query_fails("!confuse", RF_INDEX_PLUGIN_FAILED, "only for `terms`");
    assert_query_fails("!nothing", RF_INDEX_PLUGIN_FAILED, "exactly one rf_match");
    assert_query_fails("!loop", RF_INDEX_PLUGIN_FAILED, "time limit");
    assert_query_fails("=a", RF_INDEX_PLUGIN_FAILED, "disabled");
}

/* The saved calls of both operations fail again in `plugin check --replay`, and succeed without the fault. */
static void test_saved_calls_replay(void **)
{
    char                 dir[] = "/tmp/ringfort-index-XXXXXX", path[100];
    struct rf_term_range range = {rf_slice_str("a"), rf_slice_str("b")};
    glob_t               files;
    assert_non_null(mkdtemp(dir));
    rf_saved_calls_enable(dir);
    assert_string_equal(TERMS((struct rf_terms_call){.first_in = &range}, "a", "!fail"),
                        "a,;FAILED;");
    assert_query_fails("!fail", RF_INDEX_PLUGIN_FAILED, "it was asked to");
    rf_saved_calls_write();
    snprintf(path, sizeof(path), "%s/" RF_SAVED_CALLS_DIR "/*", dir);
    assert_int_equal(glob(path, 0, NULL, &files), 0);
    assert_int_equal(files.gl_pathc, 2);
    for (size_t i = 0; i < files.gl_pathc; i++) {
        struct rf_check_options options = {.replay = files.gl_pathv[i]};
        (void)rf_quarantine_end(use);
        assert_false(rf_check_plugin(rf_registry_at(registry, 0), use, &options));
        use->options[0] = 1; /* fault: none */
        options.has_plugin_options = true;
        assert_true(rf_check_plugin(rf_registry_at(registry, 0), use, &options));
        assert_int_equal(unlink(files.gl_pathv[i]), 0);
    }
    globfree(&files);
    *strrchr(path, '/') = 0;
    assert_true(rmdir(path) == 0 && rmdir(dir) == 0);
}

#define BOTH(test)                                                                                 \
    cmocka_unit_test_setup_teardown(test, load_here, unload),                                      \
    {                                                                                              \
        #test "_in_helper", test, load_in_helper, unload, NULL                                     \
    }

int main(void)
{
    const struct CMUnitTest tests[] = {
        BOTH(test_delivers_all_items),
        BOTH(test_limits),
        BOTH(test_first_term_in_range),
        BOTH(test_fault_fails_one_item),
        BOTH(test_third_fault_disables),
        BOTH(test_large_value_gets_more_time),
        BOTH(test_ranges_are_half_open),
        BOTH(test_query_faults),
        cmocka_unit_test_setup_teardown(test_saved_calls_replay, load_here, unload),
    };
    signal(SIGPIPE, SIG_IGN);
    rf_guard_expect_faults();
    rf_guard_watch_crashes();
    sigaction(SIGILL, NULL, &guard_handler);
    rf_log_keep();
    return cmocka_run_group_tests_name("index_call", tests, NULL, NULL);
}
