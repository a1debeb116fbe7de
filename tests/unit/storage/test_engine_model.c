/* A table whose engine changes and fails, against an array. Many keys share a token, and they lie on both sides of the engine's
 * longest key. Jobs of both kinds run step by step between the operations, and the power fails in the middle of them.
 * RINGFORT_SEEDS=n runs more seeds. */
#include "engine_util.h"

#define N_KEYS 1500u
#define KEYS_OF_TOKEN 20u
#define PARTITIONS 2u
#define STEPS 6000u

struct world {
    struct rig    *rig;
    struct rf_rng  rng;
    uint64_t       seed, clock;
    uint64_t       versions[N_KEYS]; /* 0: never written */
    struct rf_job *job, *engine_job;
    uint64_t       reads, scans;
};

static uint64_t below(struct world *world, uint64_t n)
{
    return rf_rng_below(&world->rng, n);
}

/* The first and the last token occur, too. */
static uint64_t token_at(uint32_t k)
{
    uint64_t group = k / KEYS_OF_TOKEN;
    return group < 2 ? 0 - group : rf_hash64(rf_slice(&group, sizeof(group)), 0);
}

/* The keys of a token begin with each other, and end in the highest byte. */
static struct rf_slice key_at(uint32_t k, uint8_t room[80])
{
    uint32_t n = k % KEYS_OF_TOKEN;
    size_t   size = RF_FAKE_MAX_KEY - 9 - 6 + n / 2;
    memset(room, UINT8_MAX, 80);
    memcpy(room, &(uint32_t){k / KEYS_OF_TOKEN * 2 + n % 2}, 4);
    return rf_slice(room, size);
}

static uint32_t number_of(struct rf_slice key)
{
    uint32_t head = 0;
    memcpy(&head, key.data, 4);
    return head / 2 * KEYS_OF_TOKEN + (uint32_t)(key.size - (RF_FAKE_MAX_KEY - 9 - 6)) * 2 +
           head % 2;
}

static void write_one(struct world *world, uint32_t k)
{
    uint8_t       room[80];
    uint64_t      hlc = below(world, 10) == 0 ? 2 + below(world, world->clock) : ++world->clock + 2;
    struct rf_row row = {
        .version = {hlc, 1}, .key = key_at(k, room), .value = rf_slice(&hlc, sizeof(hlc))};
    if (hlc % 7 == 0) {
        row = (struct rf_row){.version = row.version, .key = row.key, .flags = RF_ROW_TOMBSTONE};
    }
    assert_int_equal(RF_STORE_STORED,
                     rig_apply(world->rig, token_at(k), &row, RF_APPLY_REPAIR).status);
    world->versions[k] = hlc > world->versions[k] ? hlc : world->versions[k];
}

static void read_one(struct world *world, uint32_t k)
{
    uint8_t              room[80];
    struct rf_store_op   op = rig_read_op(token_at(k), key_at(k, room));
    struct rf_store_done done = rig_run(world->rig, &op);
    if (done.status == RF_STORE_CANNOT_SAY) {
        assert_int_not_equal(0, rig_status(world->rig).closed);
        return;
    }
    assert_int_equal(world->versions[k] == 0 ? RF_STORE_ABSENT : RF_STORE_FOUND, done.status);
    assert_int_equal(world->versions[k],
                     done.status == RF_STORE_FOUND ? done.as.read.row.version.hlc : 0);
    rf_blob_drop(rf_store_done_blob(&done));
    world->reads++;
}

static void take_rows(struct world *world, struct rf_slice rows, bool seen[N_KEYS])
{
    struct rf_row row;
    while (rows.size != 0) {
        assert_rc_ok(rf_row_decode(&rows, &row));
        uint32_t k = number_of(row.key);
        assert_false(seen[k]);
        assert_int_equal(world->versions[k], row.version.hlc);
        seen[k] = true;
    }
}

static void work(struct world *world);

/* Reads the rows above some version in small pages, with jobs in between. */
static void scan(struct world *world)
{
    bool     seen[N_KEYS] = {false};
    uint64_t above =
        below(world, 3) == 0 ? 0 : world->clock - below(world, world->clock < 200 ? 1 : 200);
    struct rf_store_op next = {.kind = RF_STORE_SCAN,
                               .table = TEST_TABLE,
                               .partition = (uint32_t)below(world, PARTITIONS),
                               .as.scan = {.tokens = {0, UINT64_MAX},
                                           .window = {above, UINT64_MAX},
                                           .max_bytes = 1 + (uint32_t)below(world, 3000)}};
    for (bool more = true; more; work(world)) {
        struct rf_store_op   op = next;
        struct rf_store_done done = rig_run(world->rig, &op);
        if (done.status == RF_STORE_CANNOT_SAY) {
            assert_int_not_equal(0, rig_status(world->rig).closed);
            return;
        }
        more = done.status == RF_STORE_FOUND && done.as.scan.more;
        take_rows(world, done.status == RF_STORE_FOUND ? done.as.scan.gathered : rf_slice(NULL, 0),
                  seen);
        if (more) {
            next.as.scan.tokens.first = done.as.scan.last_token;
            set_row(&next, &(struct rf_row){.key = done.as.scan.last_key});
        }
        rf_blob_drop(rf_store_done_blob(&done));
    }
    for (uint32_t k = 0; k < N_KEYS; k++) {
        bool wanted = token_at(k) % PARTITIONS == next.partition && world->versions[k] > above;
        if (seen[k] != wanted) {
            fail_msg("seed %llu: key %u, above %llu", (unsigned long long)world->seed, k,
                     (unsigned long long)above);
        }
    }
    world->scans++;
}

/* An operation may have to wait for an instance to open, so that job is not left half done. */
static void work(struct world *world)
{
    struct rig *rig = world->rig;
    rig_log(rig);
    if (world->job == NULL) {
        world->job = rf_store_job_begin(rig->store);
    } else if (rf_job_step(world->job)) {
        assert_rc_ok(rf_store_job_end(rig->store, world->job));
        world->job = NULL;
    }
    if (world->engine_job == NULL) {
        world->engine_job = rf_store_engine_job_begin(rig->store, true);
    } else if (rf_job_step(world->engine_job)) {
        rf_store_engine_job_end(rig->store, world->engine_job);
        world->engine_job = NULL;
    }
    if (world->engine_job != NULL && rig_status(rig).opening != 0) {
        rig_finish(rig, world->engine_job);
        world->engine_job = NULL;
    }
    rf_store_check(rig->store);
}

static void give_up_jobs(struct world *world)
{
    rf_disk_stop_after(world->rig->disk, 1 + below(world, 6));
    if (world->job != NULL) {
        (void)rf_job_step(world->job);
        (void)rf_store_job_end(world->rig->store, world->job).rc;
    }
    if (world->engine_job != NULL) {
        (void)rf_job_step(world->engine_job);
        rf_store_engine_job_end(world->rig->store, world->engine_job);
    }
    world->job = world->engine_job = NULL;
}

static void disturb(struct world *world)
{
    struct rig             *rig = world->rig;
    struct rf_engine *const engines[] = {NULL, rig->durable, rig->durable, rig->other};
    uint64_t                what = below(world, 12);
    rig->fake.fails_one_in = what == 0 ? 30 : 0;
    rig->fake.lacks_space = what == 1;
    if (what == 2) {
        rig_name(rig, engines[below(world, 4)]);
    } else if (what == 3) {
        give_up_jobs(world);
        rig_cut_power(rig);
    } else if (what == 4) {
        rf_store_request_compaction(rig->store);
    }
}

static void run(uint64_t seed)
{
    struct world world = {
        .rig = rig_new(seed, PARTITIONS), .rng = {seed}, .seed = seed, .clock = 1};
    world.rig->fake.waits_one_in = 2;
    for (uint32_t k = 0; k < N_KEYS * 3 / 4; k++) {
        write_one(&world, k);
    }
    for (uint32_t step = 0; step < STEPS; step++) {
        uint64_t what = below(&world, 100);
        uint32_t k = (uint32_t)below(&world, N_KEYS);
        if (what < 30) {
            write_one(&world, k);
        } else if (what < 50) {
            read_one(&world, k);
        } else if (what < 52) {
            scan(&world);
        } else if (what < 55) {
            rf_store_request_flush(world.rig->store);
        } else if (what == 55) {
            disturb(&world);
        }
        rig_pass(world.rig, 50);
        work(&world);
    }
    assert_true(world.reads > 500 && world.scans > 30 && world.rig->fake.writes > 10);
    give_up_jobs(&world);
    rig_free(world.rig);
}

static void reads_and_scans_match_an_array(void **state)
{
    const char *seeds = getenv("RINGFORT_SEEDS");
    (void)state;
    for (uint64_t seed = 1; seed <= (seeds == NULL ? 6 : strtoull(seeds, NULL, 10)); seed++) {
        run(seed);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(reads_and_scans_match_an_array)};
    rf_log_setup(RF_LOG_ERROR, "test");
    return cmocka_run_group_tests(tests, NULL, NULL);
}
