/* compaction-leveled, loaded as a real plugin (C2, C5, S58, S64). */
#include "store_util.h"

#include "base/rng.h"
#include "plugin_util.h"
#include "plugins/call/compaction.h"

#define RUNS_MAX 600u
#define MIB (UINT64_C(1) << 20)

struct leveled {
    struct rf_registry   *registry;
    struct rf_plugin_use *plugin; /* options: fanout, table_size, level1_size, level0_files, … */
    struct rf_run         runs[RUNS_MAX];
    uint32_t              n;
    uint64_t              next_id;
    uint64_t              free_bytes;
};

static int load(void **state)
{
    struct leveled *self = calloc(1, sizeof(*self));
    self->registry = rf_registry_new(RF_SHIPPED_PLUGINS);
    self->plugin = test_plugin(self->registry, RF_KIND_COMPACTION, "compaction-leveled");
    self->free_bytes = UINT64_MAX;
    *state = self;
    return 0;
}

static int unload(void **state)
{
    struct leveled *self = *state;
    rf_mem_free(self->plugin);
    rf_registry_free(self->registry);
    free(self);
    return 0;
}

static void add_run(struct leveled *self, uint32_t level, uint64_t first, uint64_t last,
                    uint64_t size_bytes)
{
    assert_true(self->n < RUNS_MAX);
    memmove(self->runs + 1, self->runs, sizeof(*self->runs) * self->n++);
    self->runs[0] = (struct rf_run){.id = ++self->next_id,
                                    .level = level,
                                    .rows = size_bytes / 100,
                                    .size_bytes = size_bytes,
                                    .first_token = first,
                                    .last_token = last};
}

static struct rf_compaction_out ask(struct leveled *self, uint32_t inputs[RUNS_MAX])
{
    struct rf_compaction_out plan;
    struct rf_compaction_in  in = {
        .runs = self->runs, .n_runs = self->n, .free_bytes = self->free_bytes};
    assert_true(rf_compaction_pick(self->plugin, &in, &plan));
    memcpy(inputs, plan.inputs, sizeof(*inputs) * plan.n_inputs);
    return plan;
}

static uint32_t score(struct leveled *self)
{
    uint32_t inputs[RUNS_MAX];
    return ask(self, inputs).pressure;
}

/* Four flushed files are merged into level 1 with the files that they overlap there, and with no others. */
static void level0_goes_down(void **state)
{
    struct leveled *self = *state;
    uint32_t        in[RUNS_MAX];
    add_run(self, 1, 0, 99, MIB);
    add_run(self, 1, 100, 199, MIB);
    add_run(self, 1, 200, 299, MIB);
    for (unsigned i = 0; i < 3; i++) {
        add_run(self, 0, 120 + i, 240, 4 * MIB);
    }
    assert_int_equal(0, ask(self, in).n_inputs);
    add_run(self, 0, 100, 150, 4 * MIB);
    struct rf_compaction_out plan = ask(self, in);
    assert_int_equal(6, plan.n_inputs);
    assert_int_equal(1, plan.output_level);
    assert_in_range(plan.output_max_bytes, MIB, 4 * MIB);
    for (uint32_t i = 0; i < plan.n_inputs; i++) {
        assert_true(self->runs[in[i]].last_token != 99);
    }
    self->runs[6].busy = 1; /* the file stays, for example because it is damaged */
    assert_true(self->runs[6].last_token == 99);
    self->runs[0].busy = 1;
    assert_int_equal(0, ask(self, in).n_inputs);
}

/* A level that is too large moves down the file that costs the least to merge. */
static void cheapest_file_goes_down(void **state)
{
    struct leveled *self = *state;
    uint32_t        in[RUNS_MAX];
    add_run(self, 2, 0, 99, 20 * MIB);
    add_run(self, 2, 100, 149, MIB);
    add_run(self, 1, 0, 99, 9 * MIB);
    add_run(self, 1, 100, 199, 9 * MIB);
    struct rf_compaction_out plan = ask(self, in);
    assert_int_equal(2, plan.n_inputs);
    assert_int_equal(2, plan.output_level);
    assert_int_equal(100, self->runs[in[0]].first_token);
    assert_int_equal(100, self->runs[in[1]].first_token);
}

/* A file with much to purge is rewritten in its level when nothing else is due. */
static void useless_rows_are_purged(void **state)
{
    struct leveled *self = *state;
    uint32_t        in[RUNS_MAX];
    add_run(self, 2, 0, 99, MIB);
    add_run(self, 1, 100, 199, MIB);
    self->runs[1].expired_rows = self->runs[1].rows / 10;
    assert_int_equal(0, ask(self, in).n_inputs);
    self->runs[1].purgeable_rows = self->runs[1].rows / 10 + 2;
    struct rf_compaction_out plan = ask(self, in);
    assert_int_equal(1, plan.n_inputs);
    assert_int_equal(1, in[0]);
    assert_int_equal(2, plan.output_level);
}

/* Carries out a plan as the core does: the sum of the inputs, split at the given size. */
static void carry_out(struct leveled *self, const struct rf_compaction_out *plan,
                      const uint32_t *inputs)
{
    bool     taken[RUNS_MAX] = {false};
    uint64_t bytes = 0, first = UINT64_MAX, last = 0;
    uint32_t kept = 0;
    for (uint32_t i = 0; i < plan->n_inputs; i++) {
        const struct rf_run *run = &self->runs[inputs[i]];
        taken[inputs[i]] = true;
        bytes += run->size_bytes;
        first = run->first_token < first ? run->first_token : first;
        last = run->last_token > last ? run->last_token : last;
    }
    for (uint32_t i = 0; i < self->n; i++) {
        if (!taken[i]) {
            self->runs[kept++] = self->runs[i];
        }
    }
    self->n = kept;
    uint64_t max = plan->output_max_bytes == 0 ? bytes : plan->output_max_bytes;
    uint64_t parts = (bytes + max - 1) / max;
    uint64_t width = (last - first) / parts;
    for (uint64_t i = 0; i < parts; i++) {
        add_run(self, plan->output_level, first + i * width,
                i + 1 == parts ? last : first + (i + 1) * width - 1, bytes / parts);
    }
}

/* For any input, merging ends, files of a level below 0 never overlap, a read searches few files, and only
 * the last level grows without limit. Method: 400 flushes, merged by the plugin's plans. */
static void settles(void **state)
{
    struct leveled *self = *state;
    struct rf_rng   rng = {5};
    uint32_t        in[RUNS_MAX], merges = 0;
    for (unsigned flush = 0; flush < 400; flush++) {
        uint64_t first = rf_rng_below(&rng, 1000000);
        add_run(self, 0, first, UINT64_MAX / 2 + rf_rng_below(&rng, UINT64_MAX / 2),
                2 * MIB + rf_rng_below(&rng, 2 * MIB));
        for (struct rf_compaction_out plan = ask(self, in); plan.n_inputs != 0;
             plan = ask(self, in)) {
            assert_true(++merges < 20000);
            carry_out(self, &plan, in);
        }
        assert_true(score(self) < 1000);
        for (uint32_t i = 0; i < self->n; i++) {
            for (uint32_t j = 0; j < i; j++) {
                const struct rf_run *a = &self->runs[i], *b = &self->runs[j];
                assert_true(a->level == 0 || a->level != b->level ||
                            a->last_token < b->first_token || b->last_token < a->first_token);
            }
        }
    }
    uint64_t bytes[8] = {0};
    for (uint32_t i = 0; i < self->n; i++) {
        assert_true(self->runs[i].level < 8 && self->runs[i].size_bytes <= 64 * MIB);
        bytes[self->runs[i].level] += self->runs[i].size_bytes;
    }
    assert_true(bytes[1] <= 17 * MIB && bytes[2] <= 170 * MIB && bytes[3] != 0);
}

/* Much data in level 0, such as the files of another strategy, goes to a level that can hold it, in files of a good size:
 * writers are not slowed down, and no further merge is needed. */
static void much_data_goes_far_down(void **state)
{
    struct leveled *self = *state;
    uint32_t        in[RUNS_MAX];
    for (unsigned i = 0; i < 4; i++) {
        add_run(self, 0, 0, UINT64_MAX, 256 * MIB);
    }
    struct rf_compaction_out plan = ask(self, in);
    assert_int_equal(4, plan.n_inputs);
    carry_out(self, &plan, in);
    assert_in_range(self->n, 16, 32);
    assert_true(score(self) < 1000);
    assert_int_equal(0, ask(self, in).n_inputs);
}

/* Files of compaction-time-window, whose levels are high, are merged like flushed ones. */
static void files_of_windows_are_merged(void **state)
{
    struct leveled *self = *state;
    uint32_t        in[RUNS_MAX];
    add_run(self, 64, 0, UINT64_MAX, MIB);
    add_run(self, 33, 0, UINT64_MAX, MIB);
    add_run(self, 0, 0, UINT64_MAX, MIB);
    assert_int_equal(0, ask(self, in).n_inputs);
    add_run(self, 0, 0, UINT64_MAX, MIB);
    assert_int_equal(4, ask(self, in).n_inputs);
}

/* The score grows with every flush that is not merged. It passes 1000, where writers slow down, long before
 * level 0 has as many files as one merge can take. */
static void score_grows(void **state)
{
    struct leveled *self = *state;
    uint32_t        last = 0;
    assert_int_equal(0, score(self));
    for (unsigned i = 0; i < 30; i++) {
        add_run(self, 0, 0, UINT64_MAX, 4 * MIB);
        assert_true(score(self) > last);
        last = score(self);
    }
    assert_int_equal(1500, last);
}

/* When the free space is too small for all of level 0, as many of its files as fit become one. A file that goes down fits, too. */
static void little_space_is_enough(void **state)
{
    struct leveled *self = *state;
    uint32_t        in[RUNS_MAX];
    add_run(self, 1, 0, 99, 10 * MIB);
    add_run(self, 0, 0, 99, 8 * MIB);
    for (unsigned i = 0; i < 3; i++) {
        add_run(self, 0, 0, 99, MIB);
    }
    self->free_bytes = 5 * MIB;
    struct rf_compaction_out plan = ask(self, in);
    assert_int_equal(plan.n_inputs, 3);
    assert_int_equal(plan.output_level, 0);
    assert_int_equal(self->runs[in[2]].size_bytes, MIB);
    self->free_bytes = MIB;
    assert_int_equal(ask(self, in).n_inputs, 0);
    self->n = 0;
    add_run(self, 1, 0, 49, 30 * MIB);
    add_run(self, 1, 50, 99, 10 * MIB);
    add_run(self, 2, 50, 99, 100 * MIB);
    self->free_bytes = 35 * MIB;
    plan = ask(self, in);
    assert_int_equal(plan.n_inputs, 1);
    assert_int_equal(self->runs[in[0]].size_bytes, 30 * MIB);
}

/* Inconsistent options are refused. */
static void options_are_checked(void **state)
{
    struct leveled                 *self = *state;
    const struct rf_compaction_ops *ops = self->plugin->ops;
    struct rf_error                 error;
    assert_int_equal(RF_OK, ops->check(self->plugin->options, &error));
    assert_int_equal(RF_BAD_OPTIONS,
                     ops->check((const int64_t[]){2, 1 << 20, INT64_C(1) << 36, 4, 20}, &error));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(level0_goes_down, load, unload),
        cmocka_unit_test_setup_teardown(cheapest_file_goes_down, load, unload),
        cmocka_unit_test_setup_teardown(useless_rows_are_purged, load, unload),
        cmocka_unit_test_setup_teardown(settles, load, unload),
        cmocka_unit_test_setup_teardown(much_data_goes_far_down, load, unload),
        cmocka_unit_test_setup_teardown(files_of_windows_are_merged, load, unload),
        cmocka_unit_test_setup_teardown(score_grows, load, unload),
        cmocka_unit_test_setup_teardown(little_space_is_enough, load, unload),
        cmocka_unit_test_setup_teardown(options_are_checked, load, unload),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
