/* ringfort-sim: runs seeds of the simulator. Progress on stderr, results on stdout; exit code 1 and
 * the seed when a promise is broken. */
#include <ctype.h>
#include <inttypes.h>
#include <libgen.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include "base/buf.h"
#include "base/log.h"
#include "plugins/load/plugin_file.h"
#include "sim/checker/linear.h"
#include "sim/sim.h"

static const char usage[] =
    "usage: ringfort-sim [--seed K] [--seeds N] [--nodes N] [--shards S] [--seconds T]\n"
    "                    [--scenario chaos|calm|hints|rot|repair|topology|operated|rack|purge|partial] [--gossip-only] [--loss PPM]\n"
    "                    [--json FILE] [--plugins DIR] [--engine] [--siblings] [--conditional] [--twice]\n"
    "                    [--plugin FILE] [--vnodes V] [--copies N] [--counters] [--restore] [--no-backups] [--storage] [--neighbours] [--groups] [--regions] [--folds] [--indexes]\n"
    "       ringfort-sim --schedule RULE [--seed K] [--seeds N]\n"
    "       ringfort-sim --fleet --nodes N [--seed K] [--seeds N]\n"
    "       ringfort-sim --history FILE\n"
    "  --seeds N   run N seeds from --seed on; nodes and shards vary by seed unless given\n"
    "  --engine    the real database on a simulated disk, with power cuts\n"
    "  --storage   as --engine, and the table has storage engines that change, fail, stall and roll back\n"
    "  --neighbours  as --storage, beside a volatile table and another durable one; nodes crash together\n"
    "  --indexes     as --engine, with secondary indexes that a client queries; not with --siblings or --storage\n"
    "  --folds       as --engine, beside a table whose clients send updates with idempotency keys, and repeat them\n"
    "  --groups    a table with a few large key groups, which replicas compare and copy in tiny messages\n"
    "  --regions   nodes and table are in regions, whose slow links are cut; the operator adds, retires and gives up regions\n"
    "  --siblings  a table that keeps concurrent values\n"
    "  --counters  a table of counters, which a plugin merges\n"
    "  --schedule  a fixed order of faults for a rule of siblings: 1, or 7 to 14\n"
    "  --fleet     with placement-copysets: a restore and a backup beside a dead node, a lost disk, and a lost rack\n"
    "  --conditional  clients replace only what they have read\n"
    "  --restore   the table is first restored from a backup (not with the scenario rack)\n"
    "  --no-backups  no client takes backups, and no table has a max_ttl or weak reads\n"
    "  --copies    of each item, 3 if not given\n"
    "  --plugin    the clusters use this plugin: X.so\n"
    "  --twice     run every seed twice and compare the digests\n"
    "  --history   judge what clients of a real cluster saw: is it linearizable? (sim/checker/linear.h)\n";

struct arguments {
    uint64_t             seed, seeds;
    uint32_t             nodes, shards, seconds, vnodes, copies, loss_ppm, schedule;
    enum rf_sim_scenario scenario;
    bool        scenario_given, gossip_only, twice, engine, siblings, conditional, counters;
    bool        restore, no_backups, storage, neighbours, groups, regions, folds, indexes, fleet;
    const char *json, *plugin;
    char      **words; /* as given, up to a NULL */
    char        plugins[4096];
};

/* By enum rf_sim_scenario. */
static const char *const scenarios[] = {"chaos",    "calm",     "hints", "rot",   "repair",
                                        "topology", "operated", "rack",  "purge", "partial"};

/* An assertion of the core ends the process: say which seed it was. */
static char running[8192];

static void on_abort(int number)
{
    (void)number;
    (void)!write(STDERR_FILENO, running, strlen(running));
}

/* Appends the word so that a shell reads it back. */
static void put_word(struct rf_buf *line, const char *word)
{
    bool plain = true;
    for (const char *at = word; *at != 0; at++) {
        plain = plain && (isalnum((unsigned char)*at) || strchr("-_./", *at) != NULL);
    }
    rf_buf_append_slice(line, rf_slice_str(plain ? " " : " '"));
    for (const char *at = word; *at != 0; at++) {
        rf_buf_append_slice(line, *at == '\'' ? rf_slice_str("'\\''") : rf_slice(at, 1));
    }
    rf_buf_append_slice(line, rf_slice_str(plain ? "" : "'"));
}

/* Notes the arguments that repeat this seed alone. */
static void note_running(const struct arguments *arguments, uint64_t seed)
{
    struct rf_buf line = {0};
    for (char **word = arguments->words; *word != NULL; word++) {
        if (strcmp(*word, "--seed") == 0 || strcmp(*word, "--seeds") == 0 ||
            strcmp(*word, "--json") == 0) {
            word++;
        } else {
            put_word(&line, *word);
        }
    }
    rf_buf_append_slice(&line, rf_slice("", 1));
    snprintf(running, sizeof(running), "\nfailed: --seed %" PRIu64 "%s\n", seed,
             line.failed ? "" : (const char *)line.data);
    rf_buf_fini(&line);
}

static bool parse_number(const char *text, uint64_t max, uint64_t *ret_value)
{
    char              *end = NULL;
    unsigned long long value = strtoull(text, &end, 0);
    if (text[0] == 0 || text[0] == '-' || *end != 0 || value > max) {
        fprintf(stderr, "ringfort-sim: '%s' is not a number from 0 to %" PRIu64 "\n", text, max);
        return false;
    }
    *ret_value = value;
    return true;
}

static bool parse_scenario(struct arguments *arguments, const char *text)
{
    for (int i = 0; i < (int)(sizeof(scenarios) / sizeof(scenarios[0])); i++) {
        if (strcmp(text, scenarios[i]) == 0) {
            arguments->scenario = (enum rf_sim_scenario)i;
            arguments->scenario_given = true;
            return true;
        }
    }
    fprintf(stderr, "ringfort-sim: no scenario '%s'\n", text);
    return false;
}

static bool take_value(struct arguments *arguments, const char *name, const char *value)
{
    uint64_t number = 0;
    if (strcmp(name, "--json") == 0) {
        arguments->json = value;
        return true;
    }
    if (strcmp(name, "--plugin") == 0) {
        arguments->plugin = value;
        return true;
    }
    if (strcmp(name, "--plugins") == 0) {
        snprintf(arguments->plugins, sizeof(arguments->plugins), "%s", value);
        return true;
    }
    if (strcmp(name, "--scenario") == 0) {
        return parse_scenario(arguments, value);
    }
    if (strcmp(name, "--seed") == 0) {
        return parse_number(value, UINT64_MAX, &arguments->seed);
    }
    if (strcmp(name, "--seeds") == 0) {
        return parse_number(value, 1000000000, &arguments->seeds);
    }
    bool ok = parse_number(value, 1000000, &number);
    if (strcmp(name, "--nodes") == 0) {
        arguments->nodes = (uint32_t)number;
        return ok && number <= 4096;
    }
    if (strcmp(name, "--shards") == 0) {
        arguments->shards = (uint32_t)number;
        return ok && number <= 8;
    }
    if (strcmp(name, "--seconds") == 0) {
        arguments->seconds = (uint32_t)number;
        return ok;
    }
    if (strcmp(name, "--vnodes") == 0) {
        arguments->vnodes = (uint32_t)number;
        return ok && number <= 1024;
    }
    if (strcmp(name, "--copies") == 0) {
        arguments->copies = (uint32_t)number;
        return ok && number >= 1 && number <= 5;
    }
    if (strcmp(name, "--schedule") == 0) {
        arguments->schedule = (uint32_t)number;
        return ok && rf_sim_has_schedule(arguments->schedule);
    }
    if (strcmp(name, "--loss") == 0) {
        arguments->loss_ppm = (uint32_t)number;
        return ok;
    }
    fprintf(stderr, "ringfort-sim: unknown option '%s'\n", name);
    return false;
}

static bool parse(struct arguments *arguments, int argc, char **argv)
{
    for (int i = 1; i < argc; i++) {
        if (strcmp(argv[i], "--gossip-only") == 0) {
            arguments->gossip_only = true;
        } else if (strcmp(argv[i], "--engine") == 0) {
            arguments->engine = true;
        } else if (strcmp(argv[i], "--storage") == 0) {
            arguments->engine = true;
            arguments->storage = true;
        } else if (strcmp(argv[i], "--indexes") == 0) {
            arguments->engine = arguments->indexes = true;
        } else if (strcmp(argv[i], "--folds") == 0) {
            arguments->engine = arguments->folds = true;
        } else if (strcmp(argv[i], "--neighbours") == 0) {
            arguments->engine = arguments->storage = arguments->neighbours = true;
        } else if (strcmp(argv[i], "--groups") == 0) {
            arguments->groups = true;
        } else if (strcmp(argv[i], "--regions") == 0) {
            arguments->regions = true;
        } else if (strcmp(argv[i], "--siblings") == 0) {
            arguments->siblings = true;
        } else if (strcmp(argv[i], "--counters") == 0) {
            arguments->siblings = true;
            arguments->counters = true;
        } else if (strcmp(argv[i], "--conditional") == 0) {
            arguments->conditional = true;
        } else if (strcmp(argv[i], "--restore") == 0) {
            arguments->restore = true;
        } else if (strcmp(argv[i], "--no-backups") == 0) {
            arguments->no_backups = true;
        } else if (strcmp(argv[i], "--fleet") == 0) {
            arguments->fleet = arguments->scenario_given = true;
        } else if (strcmp(argv[i], "--twice") == 0) {
            arguments->twice = true;
        } else if (i + 1 == argc || !take_value(arguments, argv[i], argv[i + 1])) {
            fputs(usage, stderr);
            return false;
        } else {
            i++;
        }
    }
    if (arguments->scenario == RF_SIM_PARTIAL && arguments->nodes != 0 &&
        (arguments->nodes < 3 || arguments->nodes > 16)) {
        fputs("ringfort-sim: the scenario partial takes 3 to 16 nodes\n", stderr);
        return false;
    }
    if (arguments->indexes && (arguments->siblings || arguments->storage)) {
        fputs("ringfort-sim: tables with siblings or a storage engine have no indexes\n", stderr);
        return false;
    }
    if (arguments->fleet && arguments->nodes < 3) {
        fputs("ringfort-sim: --fleet needs --nodes, at least 3\n", stderr);
        return false;
    }
    if (arguments->restore && (arguments->scenario == RF_SIM_RACK || arguments->schedule != 0)) {
        fputs("ringfort-sim: --restore goes with neither the scenario rack nor a schedule\n",
              stderr);
        return false;
    }
    if (arguments->regions &&
        (arguments->scenario == RF_SIM_RACK ||
         (arguments->nodes != 0 && (arguments->nodes < 7 || arguments->nodes > 60)))) {
        fputs("ringfort-sim: --regions takes 7 to 60 nodes, and not the scenario rack\n", stderr);
        return false;
    }
    return true;
}

/* Chooses the parts of the simulator that call plugins of its kind. */
static bool prepare_plugin(struct arguments *arguments)
{
    static struct rf_plugin_file file;
    char                         why[512];
    if (arguments->plugin == NULL) {
        return true;
    }
    if (!rf_ok(rf_plugin_file_read(arguments->plugin, &file, why))) {
        fprintf(stderr, "ringfort-sim: %s is refused: %s\n", arguments->plugin, why);
        return false;
    }
    if (file.notes.note.kind == RF_KIND_HOOK || file.notes.note.kind == RF_KIND_INDEX) {
        fprintf(stderr, "ringfort-sim: hooks and index plugins do not run in simulated clusters\n");
        return false;
    }
    if (file.notes.note.kind == RF_KIND_STORAGE) {
        fprintf(
            stderr,
            "ringfort-sim: an engine needs a real disk; test it with `ringfort plugin check`\n");
        return false;
    }
    arguments->engine = arguments->engine || file.notes.note.kind == RF_KIND_COMPACTION;
    arguments->siblings = arguments->siblings || file.notes.note.kind == RF_KIND_CONFLICT;
    return true;
}

static double now_s(void)
{
    struct timespec now;
    (void)clock_gettime(CLOCK_MONOTONIC, &now);
    return (double)now.tv_sec + (double)now.tv_nsec / 1e9;
}

/* Sizes and scenario vary with the seed, unless given: 3 … 7 nodes, 1 or 3 shards. */
static struct rf_sim_options options_for(const struct arguments *arguments, uint64_t seed)
{
    static const enum rf_sim_scenario mix[8] = {RF_SIM_CHAOS, RF_SIM_CHAOS, RF_SIM_CHAOS,
                                                RF_SIM_CHAOS, RF_SIM_CHAOS, RF_SIM_REPAIR,
                                                RF_SIM_HINTS, RF_SIM_CALM};
    if (arguments->schedule != 0) {
        return (struct rf_sim_options){.seed = seed,
                                       .n_nodes = 4,
                                       .n_shards = 1,
                                       .copies = 3,
                                       .scenario = RF_SIM_SCHEDULE,
                                       .schedule = arguments->schedule,
                                       .engine = true,
                                       .siblings = true,
                                       .counters = arguments->schedule ==
                                                   7, /* the rule about merged values */
                                       .plugin_dir = arguments->plugins};
    }
    if (arguments->fleet) {
        return (struct rf_sim_options){.seed = seed,
                                       .n_nodes = arguments->nodes,
                                       .n_shards = 1,
                                       .vnodes = arguments->vnodes,
                                       .copies = 3,
                                       .scenario = RF_SIM_RACK,
                                       .fleet = true,
                                       .restores = true,
                                       .plugin_dir = arguments->plugins,
                                       .plugin = arguments->plugin};
    }
    /* In two scenarios clients must not read strongly, which conditions need. */
    enum rf_sim_scenario mixed = arguments->conditional ? RF_SIM_CHAOS : mix[seed / 10 % 8];
    return (struct rf_sim_options){
        .seed = seed,
        .n_nodes = arguments->nodes != 0 ? arguments->nodes
                   : arguments->regions  ? rf_sim_nodes_in_regions(seed)
                                         : 3 + (uint32_t)(seed / 2 % 5),
        .n_shards = arguments->shards != 0                   ? arguments->shards
                    : seed % 2 == 0 || arguments->nodes > 64 ? 1
                                                             : 3,
        .seconds = arguments->seconds != 0 ? arguments->seconds : 40,
        .vnodes = arguments->vnodes,
        .copies = arguments->copies != 0 ? arguments->copies : 3,
        .scenario = arguments->scenario_given ? arguments->scenario : mixed,
        .engine = arguments->engine,
        .storage = arguments->storage,
        .neighbours = arguments->neighbours,
        .folds = arguments->folds,
        .indexes = arguments->indexes,
        .groups = arguments->groups,
        .regions = arguments->regions,
        .siblings = arguments->siblings,
        .counters = arguments->counters,
        .conditional = arguments->conditional,
        .backups = !arguments->no_backups,
        .restores = arguments->restore,
        .plugin_dir = arguments->plugins,
        .plugin = arguments->plugin,
    };
}

static void add_up(struct rf_sim_result *sum, const struct rf_sim_result *one)
{
    sum->simulated_us += one->simulated_us;
    sum->events += one->events;
    sum->steps += one->steps;
    sum->messages += one->messages;
    sum->requests += one->requests;
    sum->acked += one->acked;
    sum->failed += one->failed;
    sum->unknown += one->unknown;
    sum->reads_checked += one->reads_checked;
    sum->crashes += one->crashes;
    sum->partitions += one->partitions;
    sum->cuts += one->cuts;
    sum->regions_lost += one->regions_lost;
    sum->layouts += one->layouts;
    sum->commands += one->commands;
    sum->disks_lost += one->disks_lost;
    sum->renewed += one->renewed;
    sum->late_requests += one->late_requests;
    sum->restamps += one->restamps;
    sum->keyed += one->keyed;
    sum->stamped += one->stamped;
    sum->passed += one->passed;
    sum->keyed_retries += one->keyed_retries;
    sum->replays += one->replays;
    sum->conflicts += one->conflicts;
    sum->folded += one->folded;
    sum->queries += one->queries;
    sum->query_items += one->query_items;
    sum->recalled += one->recalled;
    sum->vanished += one->vanished;
    sum->unsure += one->unsure;
    sum->too_hard += one->too_hard;
    sum->read_repairs += one->read_repairs;
    sum->hedges += one->hedges;
    sum->flushes += one->flushes;
    sum->cold_reads += one->cold_reads;
    sum->batches += one->batches;
    sum->rollbacks += one->rollbacks;
    sum->feed_survivors += one->feed_survivors;
    sum->feed_gaps += one->feed_gaps;
    sum->damages += one->damages;
    sum->rebuilt_losses += one->rebuilt_losses;
    sum->fetches += one->fetches;
    sum->list_digests += one->list_digests;
    sum->list_fetches += one->list_fetches;
    sum->explained += one->explained;
    sum->hints_stored += one->hints_stored;
    sum->hints_replayed += one->hints_replayed;
    sum->hints_expired += one->hints_expired;
    sum->compared += one->compared;
    sum->repaired += one->repaired;
    sum->backups += one->backups;
    sum->restores += one->restores;
    sum->degraded += one->degraded;
    sum->unfilled += one->unfilled;
    sum->purged += one->purged;
    sum->given_up += one->given_up;
}

static bool run_seed(const struct arguments *arguments, uint64_t seed, struct rf_sim_result *sum)
{
    struct rf_sim_options options = options_for(arguments, seed);
    note_running(arguments, seed);
    struct rf_sim_result result = rf_sim_run(&options);
    add_up(sum, &result);
    sum->digest = result.digest;
    if (!result.violated && arguments->twice) {
        struct rf_sim_result again = rf_sim_run(&options);
        if (again.digest != result.digest) {
            result.violated = true;
            snprintf(result.why, sizeof(result.why), "two runs differ: %016" PRIx64 ", %016" PRIx64,
                     result.digest, again.digest);
        }
    }
    if (result.violated) {
        fprintf(stderr, "%s%s\n", running, result.why);
    }
    return !result.violated;
}

static void print_sum(const struct arguments *arguments, const struct rf_sim_result *sum,
                      uint64_t seeds, double seconds)
{
    printf("seeds=%" PRIu64 " first=%" PRIu64 " violations=0 requests=%" PRIu64 " acked=%" PRIu64
           " failed=%" PRIu64 " unknown=%" PRIu64 " strong_reads=%" PRIu64 " crashes=%" PRIu64
           " partitions=%" PRIu64 " cuts=%" PRIu64 " regions_lost=%" PRIu64 " layouts=%" PRIu64
           " commands=%" PRIu64 " disks_lost=%" PRIu64 " renewed=%" PRIu64 " late=%" PRIu64
           " flushes=%" PRIu64 " cold_reads=%" PRIu64 " damages=%" PRIu64 " rebuilt_losses=%" PRIu64
           " feed_survivors=%" PRIu64 " feed_gaps=%" PRIu64 " batches=%" PRIu64
           " rollbacks=%" PRIu64 " hedges=%" PRIu64 " fetches=%" PRIu64 " list_digests=%" PRIu64
           " list_fetches=%" PRIu64 " restamps=%" PRIu64 " keyed=%" PRIu64 " keyed_retries=%" PRIu64
           " replays=%" PRIu64 " conflicts=%" PRIu64 " folded=%" PRIu64 " recalled=%" PRIu64
           " vanished=%" PRIu64 " stamped=%" PRIu64 " passed=%" PRIu64 " unsure=%" PRIu64
           " too_hard=%" PRIu64 " read_repairs=%" PRIu64 " hints_stored=%" PRIu64
           " hints_replayed=%" PRIu64 " hints_expired=%" PRIu64 " compared=%" PRIu64
           " repaired=%" PRIu64 " purged=%" PRIu64 " given_up=%" PRIu64 " backups=%" PRIu64
           " restores=%" PRIu64 " degraded=%" PRIu64 " unfilled=%" PRIu64 " explained=%" PRIu64
           " queries=%" PRIu64 " query_items=%" PRIu64 " events=%" PRIu64 " messages=%" PRIu64
           " digest=%016" PRIx64 " simulated=%.0fs time=%.1fs real_time_factor=%.1f\n",
           seeds, arguments->seed, sum->requests, sum->acked, sum->failed, sum->unknown,
           sum->reads_checked, sum->crashes, sum->partitions, sum->cuts, sum->regions_lost,
           sum->layouts, sum->commands, sum->disks_lost, sum->renewed, sum->late_requests,
           sum->flushes, sum->cold_reads, sum->damages, sum->rebuilt_losses, sum->feed_survivors,
           sum->feed_gaps, sum->batches, sum->rollbacks, sum->hedges, sum->fetches,
           sum->list_digests, sum->list_fetches, sum->restamps, sum->keyed, sum->keyed_retries,
           sum->replays, sum->conflicts, sum->folded, sum->recalled, sum->vanished, sum->stamped,
           sum->passed, sum->unsure, sum->too_hard, sum->read_repairs, sum->hints_stored,
           sum->hints_replayed, sum->hints_expired, sum->compared, sum->repaired, sum->purged,
           sum->given_up, sum->backups, sum->restores, sum->degraded, sum->unfilled, sum->explained,
           sum->queries, sum->query_items, sum->events, sum->messages, sum->digest,
           (double)sum->simulated_us / 1e6, seconds, (double)sum->simulated_us / 1e6 / seconds);
    FILE *file = arguments->json == NULL ? NULL : fopen(arguments->json, "w");
    if (file != NULL) {
        fprintf(file,
                "{\"bench\":\"sim\",\"workload\":\"seeds\",\"seeds\":%" PRIu64
                ",\"requests\":%" PRIu64 ",\"acked\":%" PRIu64 ",\"strong_reads\":%" PRIu64
                ",\"crashes\":%" PRIu64 ",\"events_per_s\":%.0f,\"violations\":0}\n",
                seeds, sum->requests, sum->acked, sum->reads_checked, sum->crashes,
                (double)sum->events / seconds);
        fclose(file);
    }
}

static int run_seeds(const struct arguments *arguments)
{
    struct rf_sim_result sum = {0};
    double               start = now_s();
    for (uint64_t i = 0; i < arguments->seeds; i++) {
        if (isatty(STDERR_FILENO) || i % 100 == 99) {
            fprintf(stderr, "%sseed %" PRIu64 " (%" PRIu64 " of %" PRIu64 ")%s",
                    isatty(STDERR_FILENO) ? "\r" : "", arguments->seed + i, i + 1, arguments->seeds,
                    isatty(STDERR_FILENO) ? "" : "\n");
        }
        if (!run_seed(arguments, arguments->seed + i, &sum)) {
            return 1;
        }
    }
    print_sum(arguments, &sum, arguments->seeds, now_s() - start);
    return 0;
}

/* ---- At scale ----------------------------------------------------------------------------- */

static void print_ring(const struct rf_sim_ring_result *ring, FILE *file)
{
    printf("ring nodes=%u tokens=%u build=%.1fms place=%.1fms lookup=%.0fns "
           "balance_primary=%.3f balance_replicas=%.3f\n",
           ring->n_nodes, ring->n_tokens, ring->build_ms, ring->place_ms, ring->lookup_ns,
           ring->balance_primary, ring->balance_replicas);
    if (file != NULL) {
        fprintf(file,
                "{\"bench\":\"sim\",\"workload\":\"ring\",\"nodes\":%u,\"tokens\":%u,"
                "\"build_ms\":%.2f,\"place_ms\":%.2f,\"lookup_ns\":%.1f,"
                "\"balance_primary\":%.3f,\"balance_replicas\":%.3f}\n",
                ring->n_nodes, ring->n_tokens, ring->build_ms, ring->place_ms, ring->lookup_ns,
                ring->balance_primary, ring->balance_replicas);
    }
}

static void print_gossip(const struct arguments            *arguments,
                         const struct rf_sim_gossip_result *result, double took, FILE *file)
{
    double factor = (double)result->simulated_us / 1e6 / took;
    printf("gossip nodes=%u seed=%" PRIu64 " loss_ppm=%u bytes_per_node_s=%" PRIu64
           " busiest=%" PRIu64
           " spread=%.1fs detect=%.1fs recover=%.1fs heal=%.1fs half=%.1fs longest_silence=%.1fs "
           "false_deaths=%" PRIu64 " control_bytes=%" PRIu64 " simulated=%.0fs took=%.1fs "
           "real_time_factor=%.1f digest=%016" PRIx64 "\n",
           arguments->nodes, arguments->seed, arguments->loss_ppm, result->sent_bytes_per_node_s,
           result->max_bytes_per_node_s, (double)result->spread_us / 1e6,
           (double)result->detect_us / 1e6, (double)result->recover_us / 1e6,
           (double)result->heal_us / 1e6, (double)result->half_us / 1e6,
           (double)result->max_lag_us / 1e6, result->false_deaths, result->control_bytes,
           (double)result->simulated_us / 1e6, took, factor, result->digest);
    if (file != NULL) {
        fprintf(file,
                "{\"bench\":\"sim\",\"workload\":\"gossip\",\"nodes\":%u,\"loss_ppm\":%u,"
                "\"bytes_per_node_s\":%" PRIu64 ",\"spread_s\":%.1f,\"detect_s\":%.1f,"
                "\"false_deaths\":%" PRIu64 ",\"real_time_factor\":%.1f}\n",
                arguments->nodes, arguments->loss_ppm, result->sent_bytes_per_node_s,
                (double)result->spread_us / 1e6, (double)result->detect_us / 1e6,
                result->false_deaths, factor);
    }
}

/* The promises of a large cluster (S25, S27, S123, D22), those that do not depend on the machine. */
static bool gossip_ok(const struct rf_sim_gossip_result *result)
{
    bool ok = !result->violated && result->sent_bytes_per_node_s <= 16384 &&
              result->spread_us <= 21000000 && result->detect_us <= 20000000 &&
              result->false_deaths == 0;
    if (!ok) {
        fprintf(stderr, "gossip at scale misses its targets: %s\n", result->why);
    }
    return ok;
}

static bool ring_ok(const struct rf_sim_ring_result *ring)
{
    double most = ring->n_nodes <= 60 ? 1.15 : 1.30;
    if (ring->balance_replicas > most) {
        fprintf(stderr, "the ring's balance is above %.2f (S25)\n", most);
        return false;
    }
    return true;
}

static int run_scale(const struct arguments *arguments)
{
    FILE    *file = arguments->json == NULL ? NULL : fopen(arguments->json, "w");
    bool     ok = true;
    uint32_t sizes[2] = {60, arguments->nodes};
    for (int i = 0; i < 2; i++) {
        struct rf_sim_ring_result ring = rf_sim_ring(sizes[i], arguments->seed, arguments->plugins);
        print_ring(&ring, file);
        ok = ring_ok(&ring) && ok;
    }
    struct rf_sim_gossip_options options = {
        .seed = arguments->seed,
        .n_nodes = arguments->nodes,
        .seconds = arguments->seconds != 0 ? arguments->seconds : 60,
        .loss_ppm = arguments->loss_ppm,
        .plugin_dir = arguments->plugins,
    };
    note_running(arguments, options.seed);
    double                      start = now_s();
    struct rf_sim_gossip_result result = rf_sim_gossip(&options);
    print_gossip(arguments, &result, now_s() - start, file);
    if (file != NULL) {
        fclose(file);
    }
    return gossip_ok(&result) && ok ? 0 : 1;
}

int main(int argc, char **argv)
{
    if (argc == 3 && strcmp(argv[1], "--history") == 0) {
        return rf_linear_judge_file(argv[2]);
    }
    struct arguments arguments = {.seed = 1, .seeds = 1, .loss_ppm = 10000, .words = argv + 1};
    char             self[4096];
    ssize_t          n = readlink("/proc/self/exe", self, sizeof(self) - 1);
    self[n < 0 ? 0 : n] = 0;
    snprintf(arguments.plugins, sizeof(arguments.plugins), "%.3900s/../lib/ringfort/plugins",
             dirname(self));
    signal(SIGABRT, on_abort);
    if (argc == 2 && strcmp(argv[1], "--help") == 0) {
        return fputs(usage, stdout) < 0;
    }
    if (!parse(&arguments, argc, argv) || !prepare_plugin(&arguments)) {
        return 64;
    }
    if (arguments.gossip_only || (arguments.nodes > 64 && !arguments.scenario_given)) {
        arguments.nodes = arguments.nodes != 0 ? arguments.nodes : 1200;
        return run_scale(&arguments);
    }
    /* Jobs that a simulated crash stops are what is wanted. */
    rf_log_setup((enum rf_log_level)(RF_LOG_ERROR + 1), NULL);
    return run_seeds(&arguments);
}
