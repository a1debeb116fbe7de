/* compaction-stl, loaded as a real plugin (C2, C5, S57). */
#include "store_util.h"

#include "base/rng.h"
#include "plugin_util.h"
#include "plugins/call/compaction.h"

struct stl {
    struct rf_registry   *registry;
    struct rf_plugin_use *plugin;
};

static int load(void **state)
{
    struct stl *stl = calloc(1, sizeof(*stl));
    stl->registry = rf_registry_new(RF_SHIPPED_PLUGINS);
    stl->plugin = test_plugin(stl->registry, RF_KIND_COMPACTION, "compaction-stl");
    *state = stl;
    return 0;
}

static int unload(void **state)
{
    struct stl *stl = *state;
    rf_mem_free(stl->plugin);
    rf_registry_free(stl->registry);
    free(stl);
    return 0;
}

static struct rf_compaction_out ask(struct stl *stl, const struct rf_run *runs, uint32_t n,
                                    uint64_t free_bytes)
{
    struct rf_compaction_out plan;
    struct rf_compaction_in  in = {.runs = runs, .n_runs = n, .free_bytes = free_bytes};
    assert_true(rf_compaction_pick(stl->plugin, &in, &plan));
    assert_int_equal(0, plan.output_max_bytes);
    return plan;
}

/* The plan for files of these sizes (MiB), newest first; negative sizes are busy files. */
static uint32_t pick_within(struct stl *stl, const int *sizes, uint32_t n, uint64_t free_mib,
                            uint32_t *inputs)
{
    struct rf_run runs[64] = {0};
    for (uint32_t i = 0; i < n; i++) {
        runs[i].id = n - i;
        runs[i].busy = sizes[i] < 0;
        runs[i].size_bytes = (uint64_t)abs(sizes[i]) << 20;
    }
    struct rf_compaction_out plan = ask(stl, runs, n, free_mib << 20);
    memcpy(inputs, plan.inputs, sizeof(*inputs) * plan.n_inputs);
    return plan.n_inputs;
}

static uint32_t pick(struct stl *stl, const int *sizes, uint32_t n, uint32_t *inputs)
{
    return pick_within(stl, sizes, n, 1 << 20, inputs);
}

/* min_merge; space_percent is so high that only the tiers decide. */
static void set_options(struct stl *stl, uint64_t min_merge, uint64_t space_percent)
{
    stl->plugin->options[0] = min_merge;
    stl->plugin->options[4] = space_percent;
}

/* Four files of similar size are merged. Fewer files, or busy ones, are not. */
static void tiers(void **state)
{
    struct stl *stl = *state;
    set_options(stl, 4, 10000);
    uint32_t in[64];
    int      three[] = {4, 4, 4, 100};
    int      four[] = {4, 5, 100, 7, 6, 90};
    int      busy[] = {4, -5, 100, 7, 6, 90};
    int      two_tiers[] = {100, 110, 120, 130, 4, 4, 4, 4};
    int      tiny[] = {1, 1, 1, 1};
    assert_int_equal(0, pick(stl, NULL, 0, in));
    assert_int_equal(0, pick(stl, three, 4, in));
    assert_int_equal(4, pick(stl, four, 6, in));
    for (uint32_t i = 0; i < 4; i++) {
        assert_true(four[in[i]] < 10);
    }
    assert_int_equal(0, pick(stl, busy, 6, in));
    assert_int_equal(4, pick(stl, two_tiers, 8, in));
    assert_int_equal(4, two_tiers[in[0]]); /* the cheaper merge comes first */
    assert_int_equal(4, pick(stl, tiny, 4, in));
}

/* All files are merged into one when the others together reach the size of the largest, and there are enough
 * of them: this limits the space of old versions (S62). */
static void wasted_space_is_merged_away(void **state)
{
    struct stl *stl = *state;
    uint32_t    in[64];
    int         almost[] = {4, 9, 20, 100, 30, 36};
    int         enough[] = {4, 9, 20, 100, 30, 37};
    int         busy[] = {4, 9, 20, 100, -30, 37};
    int         few[] = {100, 100, 100};
    set_options(stl, 4, 100);
    assert_int_equal(0, pick(stl, almost, 6, in));
    assert_int_equal(6, pick(stl, enough, 6, in));
    assert_int_equal(0, pick(stl, busy, 6, in));
    assert_int_equal(0, pick(stl, few, 3, in));
    assert_int_equal(6, pick_within(stl, enough, 6, 200, in));
    assert_int_equal(0, pick_within(stl, enough, 6, 199, in));
}

/* S63: a merge takes no more files than the free space can hold a second time. */
static void plans_fit_into_the_free_space(void **state)
{
    struct stl *stl = *state;
    uint32_t    in[64];
    int         sizes[] = {4, 4, 4, 4, 4};
    set_options(stl, 4, 10000);
    assert_int_equal(5, pick_within(stl, sizes, 5, 20, in));
    assert_int_equal(4, pick_within(stl, sizes, 5, 19, in));
    assert_int_equal(2, pick_within(stl, sizes, 5, 8, in));
    assert_int_equal(0, pick_within(stl, sizes, 5, 7, in)); /* one file alone is no merge */
}

/* For any files, the core accepts the plan, merging ends, and the number of files stays logarithmic. Method:
 * 500 flushes of random sizes, merged by the plugin's plans. */
static void settles(void **state)
{
    struct stl   *stl = *state;
    struct rf_rng rng = {3};
    int           sizes[64];
    uint32_t      n = 0, in[64];
    for (unsigned flush = 0; flush < 500; flush++) {
        memmove(sizes + 1, sizes, sizeof(*sizes) * n++);
        sizes[0] = 1 + (int)rf_rng_below(&rng, 8);
        uint32_t n_in = 0;
        while ((n_in = pick(stl, sizes, n, in)) != 0) {
            int  sum = 0;
            bool taken[64] = {false};
            assert_in_range(n_in, 8, 32);
            for (uint32_t i = 0; i < n_in; i++) {
                assert_true(in[i] < n && !taken[in[i]]);
                taken[in[i]] = true;
                sum += sizes[in[i]];
            }
            uint32_t kept = 0;
            for (uint32_t i = 0; i < n; i++) {
                if (!taken[i]) {
                    sizes[kept++] = sizes[i];
                }
            }
            sizes[kept] = sum;
            n = kept + 1;
        }
        assert_true(n < 40);
    }
    struct rf_run run = {.size_bytes = 5};
    assert_int_equal(1000 / 32, ask(stl, &run, 1, 5).pressure);
}

/* Inconsistent options are refused. */
static void options_are_checked(void **state)
{
    struct stl                     *stl = *state;
    const struct rf_compaction_ops *ops = stl->plugin->ops;
    struct rf_error                 error;
    assert_int_equal(RF_OK, ops->check(stl->plugin->options, &error));
    assert_int_equal(RF_BAD_OPTIONS, ops->check((const int64_t[]){8, 4, 200, 20, 100}, &error));
    assert_string_equal("max_merge must not be below min_merge", error.text);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(tiers, load, unload),
        cmocka_unit_test_setup_teardown(wasted_space_is_merged_away, load, unload),
        cmocka_unit_test_setup_teardown(plans_fit_into_the_free_space, load, unload),
        cmocka_unit_test_setup_teardown(settles, load, unload),
        cmocka_unit_test_setup_teardown(options_are_checked, load, unload),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
