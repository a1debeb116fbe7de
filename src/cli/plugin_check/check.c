#include "cli/plugin_check/check.h"

#include <inttypes.h>
#include <stdio.h>
#include <sys/mman.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

#include "base/assert.h"
#include "base/hash.h"
#include "base/log.h"
#include "cli/plugin_check/closed.h"
#include "cli/plugin_check/node_case.h"
#include "cli/plugin_check/properties.h"
#include "cli/plugin_check/source.h"
#include "cli/term/output.h"
#include "plugins/call/crash_site.h"
#include "plugins/call/messages.h"
#include "plugins/call/quarantine.h"
#include "plugins/call/tracer.h"

struct run {
    struct rf_checked        *checked;
    const struct rf_property *properties;
    uint32_t                  n_properties;
    struct rf_case           *one;  /* the running case; in memory that outlives the process */
    const char               *path; /* of the plugin's file */
    bool                      is_from_node; /* the only property is a call that a node saved */
};

static struct {
    bool     are_shown;
    uint64_t n_hidden;
} messages;

static uint64_t read_ns(clockid_t clock)
{
    struct timespec now;
    (void)clock_gettime(clock, &now);
    return (uint64_t)now.tv_sec * 1000000000u + (uint64_t)now.tv_nsec;
}

uint64_t rf_check_now_ns(void)
{
    return read_ns(CLOCK_MONOTONIC);
}

uint64_t rf_check_cpu_ns(void)
{
    return read_ns(CLOCK_THREAD_CPUTIME_ID);
}

void rf_check_call_begin(struct rf_checked *checked)
{
    checked->began_processor_ns = rf_check_cpu_ns();
    checked->began_ns = rf_check_now_ns();
}

void rf_check_call_end(struct rf_checked *checked)
{
    rf_histogram_record(&checked->call_ns, rf_check_now_ns() - checked->began_ns);
    if (rf_check_cpu_ns() - checked->began_processor_ns >= RF_SLOW_MS * 1000000ull) {
        checked->slow_calls |= UINT64_C(1) << (checked->n_calls % 64);
    }
    checked->n_calls++;
}

bool rf_check_failed(struct rf_checked *checked, struct rf_case *one, const char *operation)
{
    (void)rf_quarantine_end(checked->use); /* or the third failure would switch it off */
    return rf_case_fail(one, "%s: %s", operation, rf_guard_reason());
}

/* ---- Reports ------------------------------------------------------------------------------ */

static void print_message(const struct rf_plugin_use *use, enum rf_operation operation,
                          const char *text)
{
    char escaped[RF_ESCAPED_SIZE(RF_MESSAGE_SIZE)];
    (void)use;
    if (!messages.are_shown) {
        messages.n_hidden++;
        return;
    }
    rf_case_escape(text, strnlen(text, RF_MESSAGE_SIZE), escaped);
    printf("debug     %s: %s\n", rf_operation_name(operation), escaped);
    (void)fflush(stdout); /* the next call may end the process, or stop at a breakpoint */
}

void rf_check_show_messages(bool all)
{
    messages.are_shown = all;
    rf_messages_listen(print_message);
}

/* Prints the source line of a crash, if the reason has an offset in the plugin. */
static void report_source(const struct run *run)
{
    char      source[RF_SOURCE_SIZE] = "";
    uintptr_t offset = 0;
    if (rf_crash_site_parse(run->one->why, &offset)) {
        rf_source_find(run->path, offset, source);
    }
    if (source[0] != 0) {
        printf("The crash is in %s\n", source);
    }
}

/* Prints the failing case, and saves it unless it came from a file. */
static void report_case(const struct run *run, bool save)
{
    const struct rf_case *one = run->one;
    const char           *name = run->checked->notes->note.name;
    char                  path[80];
    printf("FAILED    %s\n\n%s%s\n", run->properties[one->property].rule, one->text, one->why);
    report_source(run);
    snprintf(path, sizeof(path), "%s.case", name);
    if (save && rf_case_save(one, path, name)) {
        printf("\nThe case is in %s; --replay %s runs it again.\n", path, path);
    }
}

static void report_figures(const struct rf_checked *checked)
{
    const struct rf_histogram *call_ns = &checked->call_ns;
    printf("%" PRIu64 " calls; half of them took up to %" PRIu64 " ns, 99 %% up to %" PRIu64
           " ns\n%s",
           call_ns->count, rf_histogram_value_at(call_ns, 50000),
           rf_histogram_value_at(call_ns, 99000), checked->figures);
    if (messages.n_hidden != 0) {
        printf("%" PRIu64 " debug messages; --debug prints them\n", messages.n_hidden);
    }
}

/* ---- Running ------------------------------------------------------------------------------ */

/* Slow calls may be the fault of a busy machine; the same call of a case three times in a row is not. */
static bool test_case(void *context, struct rf_case *one)
{
    struct run           *run = context;
    struct rf_plugin_use *use = run->checked->use;
    uint64_t              always_slow = UINT64_MAX;
    for (uint32_t i = 0; i < 3; i++) {
        atomic_store(&use->slow_until_ms, 0); /* the guard would add the cases up */
        run->checked->slow_calls = 0;
        run->checked->n_calls = 0;
        if (!run->properties[one->property].holds(run->checked, one)) {
            return false;
        }
        always_slow &= run->checked->slow_calls;
        if (always_slow == 0 || rf_tracer_has_me()) { /* a debugger makes any call slow */
            return true;
        }
        (void)rf_quarantine_end(use);
        one->n = one->at; /* once more, with the same draws */
        one->at = 0;
        one->text_size = 0;
    }
    one->at = one->n;
    return rf_case_fail(one,
                        "A call takes %u ms of CPU time or more. In a server, the requests of "
                        "other tables would wait.",
                        RF_SLOW_MS);
}

/* Runs a failing case once more, for its description. */
static void describe(struct run *run)
{
    struct rf_case *one = run->one;
    char            why[sizeof(one->why)];
    memcpy(why, one->why, sizeof(why));
    one->verbose = messages.are_shown = true;
    one->fresh = false;
    if (rf_case_run(one, test_case, run)) {
        memcpy(one->why, why, sizeof(why));
        rf_case_note(one,
                     "This case fails only sometimes: the result depends on more than the input.");
    }
}

static bool check_property(struct run *run, uint32_t number, const struct rf_check_options *options)
{
    const struct rf_property *property = &run->properties[number];
    struct rf_case           *one = run->one;
    /* Rules with few cases have long ones. */
    bool     few = options->cases == 0 || property->cases < 1000;
    uint32_t cases = few ? property->cases : options->cases;
    for (uint32_t i = 0; i < cases; i++) {
        uint64_t facts[3] = {options->seed, number, i};
        one->property = number;
        one->n = 0;
        one->fresh = true;
        one->rng.state = rf_hash64(rf_slice(facts, sizeof(facts)), 0);
        if (!rf_case_run(one, test_case, run)) {
            rf_case_shrink(one, test_case, run);
            describe(run);
            report_case(run, true);
            return false;
        }
    }
    printf("ok        %s (%" PRIu32 " case%s)\n", property->rule, cases, cases == 1 ? "" : "s");
    (void)fflush(stdout);
    return true;
}

static bool replay(struct run *run, const char *path)
{
    if (!run->is_from_node && !rf_case_load(run->one, path, run->checked->notes->note.name)) {
        return false;
    }
    if (!run->is_from_node && run->one->property >= run->n_properties) {
        rf_notice("%s is for a rule that does not apply; use the same options as when it was saved",
                  path);
        return false;
    }
    run->one->verbose = messages.are_shown = true;
    bool holds = rf_case_run(run->one, test_case, run);
    if (holds) {
        printf("ok        %s\n\n%s", run->properties[run->one->property].rule, run->one->text);
    } else {
        report_case(run, false);
    }
    return holds;
}

static bool check_all(struct run *run, const struct rf_check_options *options)
{
    rf_log_set_level((enum rf_log_level)(RF_LOG_ERROR + 1)); /* the report has the reasons */
    if (options->replay != NULL) {
        return replay(run, options->replay);
    }
    for (uint32_t i = 0; i < run->n_properties; i++) {
        if (!check_property(run, i, options)) {
            return false;
        }
    }
    report_figures(run->checked);
    return true;
}

static bool run_here(struct run *run, const struct rf_plugin *plugin,
                     const struct rf_check_options *options)
{
    rf_closed_start((uintptr_t)plugin->symbol);
    bool good = check_all(run, options);
    rf_closed_stop((uintptr_t)plugin->symbol);
    return good;
}

/* A plugin may end the process, for example with exit(). So another one runs it. */
static bool run_apart(struct run *run, const struct rf_plugin *plugin,
                      const struct rf_check_options *options)
{
    int status = 0;
    (void)fflush(stdout);
    pid_t child = fork();
    if (child == 0) {
        rf_guard_forked();
        bool good = run_here(run, plugin, options);
        (void)fflush(stdout);
        _exit(good ? 0 : 1);
    }
    if (child < 0 || waitpid(child, &status, 0) != child) {
        rf_notice("cannot run the check in a process of its own");
        return false;
    }
    if (!WIFEXITED(status)) {
        run->one->n = run->one->at;
        (void)rf_case_fail(run->one, "The plugin ended the process (signal %d).", WTERMSIG(status));
        report_case(run, options->replay == NULL);
    }
    return WIFEXITED(status) && WEXITSTATUS(status) == 0;
}

bool rf_check_plugin(const struct rf_plugin *plugin, struct rf_plugin_use *use,
                     const struct rf_check_options *options)
{
    static struct rf_checked checked;
    struct run               run = {.checked = &checked, .path = plugin->path};
    checked = (struct rf_checked){.notes = &plugin->notes, .use = use, .against = options->against};
    run.properties =
        plugin->notes.note.kind == RF_KIND_CONFLICT ? rf_check_conflict(&checked, &run.n_properties)
        : plugin->notes.note.kind == RF_KIND_INDEX  ? rf_check_index(&checked, &run.n_properties)
        : plugin->notes.note.kind == RF_KIND_PLACEMENT ? rf_check_placement(&run.n_properties)
                                                       : rf_check_compaction(&run.n_properties);
    if (options->replay != NULL && rf_node_case_is(options->replay)) {
        run.is_from_node = true;
        run.properties = rf_node_case_load(options->replay, &checked, options->has_plugin_options);
        if (run.properties == NULL) {
            return false;
        }
    }
    void *shared = run.properties == NULL ? MAP_FAILED
                                          : mmap(NULL, sizeof(*run.one), PROT_READ | PROT_WRITE,
                                                 MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    if (shared == MAP_FAILED) {
        rf_notice("out of memory");
        return false;
    }
    run.one = shared;
    /* A debugger does not follow a child process by default, so it would miss the plugin's breakpoints. */
    bool good =
        rf_tracer_has_me() ? run_here(&run, plugin, options) : run_apart(&run, plugin, options);
    (void)munmap(shared, sizeof(*run.one));
    return good;
}
