/* `plugin check` for storage engines: runs the test cases of each property, and prints the report. */
#include <inttypes.h>
#include <stdio.h>

#include "base/hash.h"
#include "cli/plugin_check/storage/cases.h"
#include "cli/plugin_check/storage/intercept.h"
#include "plugins/call/tracer.h"

/* The values that identify a saved test case: its number and its seed. */
enum { DRAW_NUMBER, DRAW_SEED_HIGH, DRAW_SEED_LOW, N_DRAWS };

enum needs { NOTHING, FILES, INTERCEPTION };

/* A property that an engine must have. Saved cases refer to a property by its index, so add new ones at the end. */
static const struct property {
    const char  *text;
    uint32_t     cases; /* 1 marks a long case, which --cases does not repeat */
    enum needs   needs;
    uint32_t     watched;
    enum rf_rule rule;
    void (*in_child)(struct rf_trial *trial);
    bool (*in_parent)(struct rf_trial *trial);
} properties[] = {
    {"reads give what was written, in both directions", 28, NOTHING, 0, RF_RULE_NONE, rf_try_reads,
     NULL},
    {"each instance keeps to its directory", 3, NOTHING, RF_SYS_NAMES, RF_RULE_DIRECTORY,
     rf_try_directories, NULL},
    {"readers run concurrently with the writer", 14, NOTHING, 0, RF_RULE_THREADS, rf_try_threads,
     NULL},
    {"batches survive kills, whole or not at all", 40, FILES, RF_SYS_CHANGES, RF_RULE_DURABLE, NULL,
     rf_try_crashes},
    {"batches survive power cuts, whole or not at all", 60, INTERCEPTION,
     RF_SYS_CHANGES | RF_SYS_POWER, RF_RULE_DURABLE, NULL, rf_try_crashes},
    {"a full disk loses nothing", 42, INTERCEPTION, RF_SYS_CHANGES, RF_RULE_DURABLE,
     rf_try_full_disk, NULL},
    {"a read that the disk fails is reported", 28, INTERCEPTION, RF_SYS_READS, RF_RULE_HONEST,
     rf_try_read_errors, NULL},
    {"overwritten sectors, whose outcomes are only counted", 40, FILES, 0, RF_RULE_NONE, NULL,
     rf_try_damage},
    {"a whole store returns the same results as on the built-in LSM tree", 1, NOTHING, 0,
     RF_RULE_NONE, rf_try_store, NULL},
    {"takes the largest batch and the largest value", 1, NOTHING, 0, RF_RULE_NONE, rf_try_limits,
     NULL},
};
#define N_PROPERTIES (sizeof(properties) / sizeof(properties[0]))

static const char *const rules[] = {
    [RF_RULE_DURABLE] =
        "E1, atomic and durable: all entries of a `write` are there or none, and after RF_OK all are",
    [RF_RULE_VISIBLE] = "E2, visible: a read that begins after a `write` has returned sees it",
    [RF_RULE_NO_EVICTION] = "E3, no eviction: only `write` changes or removes an entry",
    [RF_RULE_THREADS] =
        "E4, one writer, many readers: calls come on any thread, and a read concurrent with a `write` gets the old or the new state of each key (E2)",
    [RF_RULE_DIRECTORY] =
        "E5, one directory: everything that an instance stores is below its `dir`",
    [RF_RULE_HONEST] =
        "E6, honest failures: an engine that cannot read something says so, and does not call it absent",
    [RF_RULE_ORDERED] =
        "E7, ordered: a scan gives each entry between its bounds once, in order, and none after the sink has declined",
};

/* ---- Reports ------------------------------------------------------------------------------ */

/* Prints text with unprintable bytes replaced, because an engine's messages and file names may contain anything. */
static void print_plain(const char *text, size_t most)
{
    for (size_t i = 0; i < most && text[i] != 0; i++) {
        putchar(text[i] == '\n' || (text[i] >= ' ' && text[i] <= '~') ? text[i] : '?');
    }
}

/* Prints a failed case, and saves it for --replay.
 * @param name the plugin's name; NULL: do not save the case */
static void report_failure(const struct rf_trial *trial, const char *property, const char *name)
{
    const struct rf_findings *found = trial->found;
    char                      path[80];
    if (found->outcome == RF_OUTCOME_UNABLE) {
        fprintf(stderr, "ringfort: the check %s\n", found->one.why);
        return;
    }
    printf("FAILED    %s\n\n", property);
    print_plain(found->one.text, sizeof(found->one.text));
    print_plain(found->one.why, sizeof(found->one.why));
    putchar('\n');
    rf_stack_print(&found->stack, trial->loader.path);
    if (found->broken != RF_RULE_NONE && found->broken <= RF_RULE_ORDERED) {
        printf("This breaks rule %s.\n", rules[found->broken]);
    }
    if (name != NULL) {
        snprintf(path, sizeof(path), "%s.case", name);
        if (rf_case_save(&found->one, path, name)) {
            printf("\nThe case is in %s; --replay %s runs it again.\n", path, path);
        }
    }
}

static void report_figures(const struct rf_trial *trial)
{
    const struct rf_histogram *get_ns = &trial->found->get_ns;
    const uint32_t            *outcomes = trial->damage_outcomes;
    printf("%" PRIu64 " reads of one key; half of them took up to %" PRIu64
           " ns, 99 %% up to %" PRIu64 " ns\n",
           get_ns->count, rf_histogram_value_at(get_ns, 50000),
           rf_histogram_value_at(get_ns, 99000));
    if (!trial->found->is_volatile) {
        printf(
            "overwritten sectors: %u harmless, %u reported, %u with wrong or missing entries, %u "
            "with a crash, %u with a hang\n",
            outcomes[RF_OUTCOME_PASSED], outcomes[RF_OUTCOME_REFUSED], outcomes[RF_OUTCOME_FAILED],
            outcomes[RF_OUTCOME_CRASHED], outcomes[RF_OUTCOME_HUNG]);
    }
}

/* ---- Running ------------------------------------------------------------------------------ */

static bool skips(const struct rf_findings *found, const struct property *property)
{
    const char *why = property->needs != NOTHING && found->is_volatile ? "the engine is volatile"
                      : property->needs == INTERCEPTION && found->watch_error != 0
                          ? "not possible on this system"
                          : NULL;
    if (why != NULL) {
        printf("skipped   %s (%s)\n", property->text, why);
    }
    return why != NULL;
}

static bool run_case(struct rf_trial *trial, const struct property *property, const char *name)
{
    const uint32_t *draws = trial->found->one.draws;
    rf_trial_begin(trial, (uint64_t)draws[DRAW_SEED_HIGH] << 32 | draws[DRAW_SEED_LOW],
                   draws[DRAW_NUMBER]);
    trial->watched = property->watched | RF_SYS_SYNCS;
    trial->rule = property->rule;
    bool holds = property->in_child != NULL ? rf_trial_run(trial, property->in_child)
                                            : property->in_parent(trial);
    if (!holds) {
        report_failure(trial, property->text, name);
    }
    return holds;
}

static bool check_property(struct rf_trial *trial, uint32_t number, const char *name,
                           const struct rf_check_options *options)
{
    const struct property *property = &properties[number];
    struct rf_case        *one = &trial->found->one;
    uint32_t cases = options->cases == 0 || property->cases == 1 ? property->cases : options->cases;
    for (uint32_t i = 0; i < cases; i++) {
        uint64_t facts[3] = {options->seed, number, i};
        uint64_t seed = rf_hash64(rf_slice(facts, sizeof(facts)), 0);
        one->property = number;
        one->n = N_DRAWS;
        one->draws[DRAW_NUMBER] = i;
        one->draws[DRAW_SEED_HIGH] = (uint32_t)(seed >> 32);
        one->draws[DRAW_SEED_LOW] = (uint32_t)seed;
        if (!run_case(trial, property, name)) {
            return false;
        }
    }
    printf("ok        %s (%" PRIu32 " case%s)\n", property->text, cases, cases == 1 ? "" : "s");
    return true;
}

static bool replay(struct rf_trial *trial, const char *name, const char *path)
{
    struct rf_case *one = &trial->found->one;
    if (!rf_case_load(one, path, name)) {
        return false;
    }
    if (one->property >= N_PROPERTIES || one->n != N_DRAWS) {
        fprintf(stderr, "ringfort: %s is not a test case for a storage engine\n", path);
        return false;
    }
    const struct property *property = &properties[one->property];
    if (skips(trial->found, property)) {
        return trial->found->is_volatile;
    }
    if (!run_case(trial, property, NULL)) {
        return false;
    }
    printf("ok        %s\n\n", property->text);
    print_plain(one->text, sizeof(one->text));
    return true;
}

static bool check_all(struct rf_trial *trial, const char *name,
                      const struct rf_check_options *options)
{
    for (uint32_t i = 0; i < N_PROPERTIES; i++) {
        if (!skips(trial->found, &properties[i]) && !check_property(trial, i, name, options)) {
            return false;
        }
    }
    report_figures(trial);
    if (trial->found->watch_error != 0 && !trial->found->is_volatile) {
        (void)fflush(stdout);
        fprintf(stderr,
                "ringfort: the check is incomplete, since it cannot intercept system calls here "
                "(seccomp: %s); run it on Linux 5.5 or later, outside of emulators and sandboxes\n",
                strerror(trial->found->watch_error));
        return false;
    }
    return true;
}

static void note_capabilities(struct rf_trial *trial)
{
    const struct rf_storage_ops *ops = trial->use->ops;
    trial->found->is_volatile = (ops->capabilities & RF_VOLATILE) != 0;
}

enum rf_check_verdict rf_check_storage(const char *name, struct rf_check_loader loader,
                                       const struct rf_check_options *options)
{
    struct rf_trial       trial;
    enum rf_check_verdict verdict = RF_CHECK_FAILED;
    if (!rf_trial_init(&trial, loader)) {
        return verdict;
    }
    rf_trial_begin(&trial, options->seed, 0);
    /* A debugger follows only the first child process, so that one must run the replayed case. */
    bool is_debugged = options->replay != NULL && rf_tracer_has_me();
    if (is_debugged || rf_trial_run(&trial, note_capabilities)) {
        bool good = options->replay != NULL ? replay(&trial, name, options->replay)
                                            : check_all(&trial, name, options);
        verdict = good ? RF_CHECK_PASSED : RF_CHECK_FAILED;
    } else if (trial.found->outcome == RF_OUTCOME_REFUSED) {
        verdict = RF_CHECK_REFUSED;
    } else {
        report_failure(&trial, "the engine loads", NULL);
    }
    rf_trial_fini(&trial);
    return verdict;
}
