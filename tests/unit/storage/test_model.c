/* Compares the store with a reference, on a simulated disk that loses unsynced data (S28, S30, S31, S39, S52,
 * S55, S59, S60, S62, S68, S138, D1, D2, D5, D7, D10, D15).
 *
 * Method: random operations, flushes and compactions; power failures and kills between any two calls of the
 * disk; restarts with another number of shards. A row's content derives from its key and version. So the
 * reference keeps, for each key, only the highest acknowledged version and all versions that were ever
 * written.
 *
 * - A read returns the highest version written in this run, or after a crash one that is at least as high as
 *   the highest acknowledged one. In one run of four, calls of the disk fail, and a read may also fail.
 * - A version that a read has returned counts as acknowledged.
 * - In one seed of five, bits of the users' table files flip. A read may then answer "cannot say", but never
 *   with a wrong row. A merge that finds no new damage does not change which keys can be answered (D10).
 * - In another seed of five, these files have bad sectors, with the same answers. When the sectors are
 *   readable again, all keys can soon be answered. No damage is on record, unless merges have met the sectors
 *   for a long time.
 * - With `interval`, a power failure may lose writes acknowledged after the last but one interval, and with
 *   `none` all since the start. A kill loses nothing.
 *
 * RINGFORT_SEED=n runs one seed. A failure prints its seed. */
#include "store_util.h"

#include "base/log.h"
#include "base/rng.h"
#include "sim/disk.h"
#include "storage/db_private.h"

#define N_KEYS 24u
#define N_TABLES 2u
#define OFFERED_MAX 400u

struct reference {
    uint64_t acked;
    uint64_t settled; /* of the acknowledged rows, those that no power failure may lose any more */
    uint64_t newest;  /* highest version that is certainly in the store: written in this run */
    uint64_t offered[OFFERED_MAX];
    uint32_t n_offered;
};

struct model {
    uint64_t            seed;
    struct rf_rng       rng;
    struct rf_disk     *disk;
    struct rf_db_config config;
    struct rf_db       *db;
    uint64_t            clock; /* last version */
    uint64_t            wall_ms;
    struct rf_job      *jobs[3][4]; /* per store */
    bool                faulty;     /* calls of the disk fail sometimes in this run */
    bool                rotten;     /* bits of the users' table files flip */
    bool                spoiled;    /* these files have bad sectors */
    enum rf_sync_mode   sync;       /* durability of the users' table (D5) */
    uint64_t            mono_us;
    struct reference    keys[N_TABLES][N_KEYS];
    uint64_t            crashes, flushes, compactions, deleted, damages, compared, snapshots;
    uint64_t            unread, mended, given_up;
};

static const uint64_t tables[N_TABLES] = {TEST_TABLE, RF_TABLE_HINTS};

#define demand(model, condition)                                                                   \
    do {                                                                                           \
        if (!(condition)) {                                                                        \
            fail_msg("seed %llu: %s (line %d)", (unsigned long long)(model)->seed, #condition,     \
                     __LINE__);                                                                    \
        }                                                                                          \
    } while (0)

static uint64_t below(struct model *model, uint64_t n)
{
    return rf_rng_below(&model->rng, n);
}

/* Whether operations may fail now. */
static bool may_fail(const struct model *model)
{
    return model->faulty || rf_disk_stopped(model->disk);
}

/* Whether a user's key may be unanswerable now. */
static bool may_be_silent(const struct model *model)
{
    return model->rotten || model->spoiled;
}

/* ---- Rows, computed from key and version -------------------------------------------------- */

static void name_key(unsigned key, char text[16])
{
    snprintf(text, 16, "key%u", key);
}

static struct rf_row make_row(const char *key, uint64_t hlc, char value[512])
{
    struct rf_row row = row_of(key, hlc, "");
    size_t        n = hlc * 37 % 300;
    memset(value, (int)('a' + hlc % 26), n);
    row.value = rf_slice(value, n);
    row.expiry_ms = hlc % 5 == 0 ? hlc + 40 : 0;
    if (hlc % 7 == 0) {
        row.flags = RF_ROW_TOMBSTONE;
        row.value.size = 0;
    }
    return row;
}

static bool is_dead(const struct model *model, const struct rf_row *row)
{
    return row->flags != 0 || (row->expiry_ms != 0 && row->expiry_ms <= model->wall_ms);
}

static void check_content(struct model *model, const char *key, const struct rf_row *row)
{
    char          value[512];
    struct rf_row made = make_row(key, row->version.hlc, value);
    demand(model, rf_slice_eq(row->key, made.key));
    demand(model, row->expiry_ms == made.expiry_ms);
    if (row->flags == RF_ROW_MARKER) {
        demand(model, made.flags == 0 && is_dead(model, &made) && row->value.size == 0);
        return;
    }
    demand(model, row->flags == made.flags);
    demand(model, rf_slice_eq(row->value, made.value));
}

/* ---- The compaction strategy of the test --------------------------------------------------- */

static int32_t pick(const struct rf_compaction_in *in, struct rf_compaction_out *out)
{
    for (uint32_t i = 0; in->n_runs >= 3 && i < in->n_runs; i++) {
        const struct rf_run *run = rf_run(in, i);
        if (run->busy == 0 && (run->id % 5 != 0 || in->n_runs > 6)) {
            out->inputs[out->n_inputs++] = i;
        }
    }
    out->output_max_bytes = 1500;
    return RF_OK;
}

static struct rf_plugin_use strategy = {.ops = &(const struct rf_compaction_ops){.pick = pick}};

/* ---- One run ------------------------------------------------------------------------------- */

static void open_model(struct model *model)
{
    struct rf_err          error;
    struct rf_table_policy policy = {.id = TEST_TABLE,
                                     .compaction = &strategy,
                                     .sync = model->sync,
                                     .sync_interval_ms = 10,
                                     .bloom_bits_per_key = (uint32_t)(model->seed % 3) * 5,
                                     .codec = (enum rf_sst_codec)(model->seed / 3 % 3)};
    model->config.n_shards = 1 + (uint32_t)below(model, 3);
    struct rf_result opened = rf_db_open(&model->config, &model->db, &error);
    /* A torn manifest may have named a file with a bad sector. The start is then refused until the disk gives that file. */
    if (model->spoiled && opened.rc == RF_IO_ERROR && strstr(error.text, ".sst, and") != NULL) {
        rf_disk_mend(model->disk);
        opened = rf_db_open(&model->config, &model->db, &error);
    }
    if (!rf_ok(opened)) {
        fail_msg("seed %llu: %s", (unsigned long long)model->seed, error.text);
    }
    struct rf_recovery found = rf_db_recovery(model->db);
    demand(model, found.damaged_segments == 0 && found.lost_partitions == 0);
    demand(model, found.damaged_files == 0 || may_be_silent(model));
    model->deleted += found.deleted_files;
    assert_rc_ok(rf_db_add_table(model->db, &policy));
}

static void close_model(struct model *model)
{
    for (uint32_t s = 0; s < model->config.n_shards; s++) {
        struct rf_store *store = rf_db_store(model->db, s);
        for (int j = 0; j < 4; j++) {
            if (model->jobs[s][j] != NULL) {
                (void)rf_store_job_end(store, model->jobs[s][j]).rc;
                model->jobs[s][j] = NULL;
            }
        }
        model->flushes += rf_store_stats(store).flushes;
        model->compactions += rf_store_stats(store).compactions;
        model->unread += rf_store_stats(store).unread_blocks;
    }
    rf_db_close(model->db);
}

static void reopen_model(struct model *model, bool power_cut)
{
    close_model(model);
    model->crashes++;
    if (power_cut) {
        rf_disk_crash(model->disk);
    } else {
        rf_disk_kill(model->disk);
    }
    for (unsigned t = 0; t < N_TABLES; t++) {
        for (unsigned k = 0; k < N_KEYS; k++) {
            struct reference *reference = &model->keys[t][k];
            if (power_cut && t == 0 && model->sync != RF_SYNC_GROUP) {
                reference->acked = reference->settled;
            }
            reference->newest = reference->acked;
        }
    }
    open_model(model);
}

/* ---- Operations --------------------------------------------------------------------------- */

static struct rf_store *store_of(struct model *model, const char *key)
{
    return rf_db_store(model->db, rf_db_shard_of(model->db, token_of(key)));
}

/* A tag contains table, key and version, so that a completion finds its reference. */
static void take_done(struct model *model, const struct rf_store_done *done)
{
    if (done->kind == RF_STORE_APPLY && done->status == RF_STORE_STORED) {
        struct reference *reference = &model->keys[done->tag >> 8 & 1][done->tag & 0xff];
        uint64_t          hlc = done->tag >> 16;
        reference->acked = hlc > reference->acked ? hlc : reference->acked;
    }
}

static void run_log(struct model *model, struct rf_store *store)
{
    struct rf_store_done done;
    rf_store_set_log_time(store, model->mono_us);
    if (rf_store_log_begin(store)) {
        rf_store_log_run(store);
        rf_store_log_end(store);
    }
    while (rf_lsm_ops.poll(store, &done, 1) != 0) {
        take_done(model, &done);
        rf_blob_drop(rf_store_done_blob(&done));
    }
}

/* Continues until no operation waits for a sync, for space or for a descriptor. */
static void settle_log(struct model *model, struct rf_store *store)
{
    do {
        model->wall_ms += rf_wal_waits(store->log.wal) ? 250 : 0;
        set_store_time(store, model->wall_ms);
        run_log(model, store);
    } while (!rf_wal_broken(store->log.wal) &&
             rf_wal_written_seq(store->log.wal) + 1 != rf_wal_next_seq(store->log.wal));
}

/* An interval passes. No power failure may lose the writes acknowledged before it. */
static void pass_interval(struct model *model)
{
    struct reference before[N_KEYS];
    memcpy(before, model->keys[0], sizeof(before));
    model->mono_us += 10000;
    for (uint32_t s = 0; s < model->config.n_shards; s++) {
        struct rf_store *store = rf_db_store(model->db, s);
        settle_log(model, store);
        if (rf_store_read_only(store)) {
            return; /* the sync failed */
        }
    }
    for (unsigned k = 0; k < N_KEYS && model->sync == RF_SYNC_INTERVAL; k++) {
        model->keys[0][k].settled = before[k].acked;
    }
}

/* Lets a write read the files that have to be opened again. RF_PENDING: it waits for the log. */
static struct rf_result submit_write(struct model *model, struct rf_store *store,
                                     struct rf_store_op *op, struct rf_store_done *ret_done)
{
    uint64_t             tag = op->tag;
    struct rf_result     result = rf_lsm_ops.submit(store, op, ret_done);
    struct rf_cold_read *read = rf_store_cold_begin(store);
    if (read == NULL) {
        return result;
    }
    run_log(model, store); /* so that no other completion is left */
    rf_cold_read_run(read, 0);
    rf_store_cold_end(store, read);
    bool is_done = rf_lsm_ops.poll(store, ret_done, 1) != 0;
    demand(model, model->config.open_files != 0 && (!is_done || ret_done->tag == tag));
    return rf_result(is_done ? RF_OK : RF_PENDING);
}

static void do_apply(struct model *model)
{
    unsigned          t = (unsigned)below(model, N_TABLES);
    unsigned          k = (unsigned)below(model, N_KEYS);
    struct reference *reference = &model->keys[t][k];
    char              key[16], value[512];
    /* Users' rows may arrive late; the node's own rows never do. */
    uint64_t hlc = t == 0 && below(model, 4) == 0 ? 1 + below(model, model->clock) : ++model->clock;
    if (reference->n_offered == OFFERED_MAX) {
        return;
    }
    name_key(k, key);
    struct rf_store_done done;
    struct rf_row        row = make_row(key, hlc, value);
    struct rf_store_op   op = {.kind = RF_STORE_APPLY,
                               .as.apply.mode =
                                   below(model, 2) == 0 ? RF_APPLY_MERGE : RF_APPLY_REFUSE_IF_NEWER,
                               .tag = hlc << 16 | (uint64_t)t << 8 | k,
                               .table = tables[t],
                               .token = token_of(key)};
    assert_rc_ok(rf_row_copy(&row, &op.as.apply.row));
    reference->offered[reference->n_offered++] = hlc;
    struct rf_store *store = store_of(model, key);
    struct rf_result result = submit_write(model, store, &op, &done);
    if (rf_ok(result) && done.status == RF_STORE_NEWER) {
        /* A block that cannot be read may have a newer row with the same hlc. */
        bool unread = may_be_silent(model) || may_fail(model);
        demand(model, op.as.apply.mode == RF_APPLY_REFUSE_IF_NEWER &&
                          done.as.apply.version.hlc + unread > hlc);
        return;
    }
    if (rf_ok(result)) {
        take_done(model, &done);
    }
    if (result.rc == RF_PENDING || done.status == RF_STORE_STORED) {
        reference->newest = hlc > reference->newest ? hlc : reference->newest;
    }
}

static void check_read(struct model *model, unsigned t, unsigned k)
{
    struct reference *reference = &model->keys[t][k];
    char              key[16], value[512];
    name_key(k, key);
    struct rf_store *store = store_of(model, key);
    settle_log(model, store);
    struct rf_store_done done = read_key(store, tables[t], rf_slice_str(key));
    uint64_t             hlc = done.as.read.row.version.hlc;
    if (done.status == RF_STORE_FAILED || done.status == RF_STORE_CANNOT_SAY) {
        bool lost = may_be_silent(model) && t == 0 && done.status == RF_STORE_CANNOT_SAY;
        demand(model, lost || may_fail(model));
        return;
    }
    if (done.status == RF_STORE_ABSENT) {
        /* A hint's delete may be durable and purged although a crash came before its answer. */
        bool gone = false;
        for (uint32_t i = 0; i < reference->n_offered && tables[t] == RF_TABLE_HINTS; i++) {
            struct rf_row row = make_row(key, reference->offered[i], value);
            gone = gone || (reference->offered[i] >= reference->acked && is_dead(model, &row));
        }
        demand(model, reference->acked == 0 || gone);
        return;
    }
    bool offered = false;
    for (uint32_t i = 0; i < reference->n_offered; i++) {
        offered = offered || reference->offered[i] == hlc;
    }
    demand(model, done.status == RF_STORE_FOUND && offered);
    demand(model, hlc >= reference->acked && hlc >= reference->newest);
    check_content(model, key, &done.as.read.row);
    reference->acked = hlc;
    reference->newest = hlc;
    rf_blob_drop(rf_store_done_blob(&done));
}

/* A scan returns the same rows as reads do, each once and in order. */
static void check_scan(struct model *model, unsigned t, uint32_t partition)
{
    struct rf_store_done done = {.as.scan.more = true};
    struct rf_store_op   op = {.kind = RF_STORE_SCAN,
                               .table = tables[t],
                               .partition = partition,
                               .as.scan.tokens.last = UINT64_MAX,
                               .as.scan.max_bytes = 700};
    struct rf_store     *store = rf_db_store(model->db, rf_db_op_shard(model->db, &op));
    uint64_t             last = 0;
    settle_log(model, store);
    while (done.as.scan.more) {
        if (rf_lsm_ops.submit(store, &op, &done).rc == RF_PENDING) {
            /* Hints are read outside the owner thread, and so is a file that has to be opened again. */
            demand(model, tables[t] == RF_TABLE_HINTS || model->config.open_files != 0);
            done = finish_one(store);
        }
        if (done.status != RF_STORE_FOUND) {
            bool lost = may_be_silent(model) && t == 0 && done.status == RF_STORE_CANNOT_SAY;
            demand(model, done.status == RF_STORE_ABSENT || lost || may_fail(model));
            break;
        }
        struct rf_slice rows = done.as.scan.gathered;
        struct rf_row   row = {0};
        while (rows.size != 0) {
            char key[16];
            demand(model, rf_ok(rf_row_decode(&rows, &row)));
            memcpy(key, row.key.data, row.key.size);
            key[row.key.size] = 0;
            demand(model, token_of(key) > last);
            last = token_of(key);
            check_content(model, key, &row);
            /* No other node has the node's own rows: scans pass over blocks that the disk does not give. */
            demand(model, row.version.hlc >= model->keys[t][atoi(key + 3)].acked ||
                              (t != 0 && may_fail(model)));
        }
        op.as.scan.tokens.first = done.as.scan.last_token;
        set_row(&op, &(struct rf_row){.key = row.key});
        rf_blob_drop(rf_store_done_blob(&done));
    }
    rf_blob_drop(rf_store_op_blob(&op));
}

static void do_job(struct model *model)
{
    uint32_t         s = (uint32_t)below(model, model->config.n_shards);
    struct rf_store *store = rf_db_store(model->db, s);
    unsigned         j = (unsigned)below(model, 4);
    set_store_time(store, model->wall_ms);
    if (model->jobs[s][j] == NULL) {
        model->jobs[s][j] = rf_store_job_begin(store);
        return;
    }
    if (rf_job_step(model->jobs[s][j])) {
        struct rf_result ended = rf_store_job_end(store, model->jobs[s][j]);
        rf_store_check(store);
        demand(model, rf_ok(ended) || may_be_silent(model) || may_fail(model));
        model->jobs[s][j] = NULL;
    }
}

/* ---- Damage ------------------------------------------------------------------------------- */

/* A file of the users' table (src/format/doc/sstable.md). */
static bool is_users(struct rf_slice bytes)
{
    struct rf_sst_info info;
    return bytes.size > RF_SST_FOOTER &&
           rf_ok(rf_sst_footer_decode(bytes.data + bytes.size - RF_SST_FOOTER, &info)) &&
           info.table == TEST_TABLE;
}

/* The keys that cannot be answered, one bit each. */
static uint32_t silent_keys(struct model *model)
{
    uint32_t silent = 0;
    for (unsigned k = 0; k < N_KEYS; k++) {
        char key[16];
        name_key(k, key);
        struct rf_store     *store = store_of(model, key);
        struct rf_store_done done = read_key(store, TEST_TABLE, rf_slice_str(key));
        silent |= (uint32_t)(done.status == RF_STORE_CANNOT_SAY) << k;
        rf_blob_drop(rf_store_done_blob(&done));
    }
    return silent;
}

static uint64_t merge_all(struct model *model)
{
    uint64_t damages = 0;
    for (uint32_t s = 0; s < model->config.n_shards; s++) {
        struct rf_store *store = rf_db_store(model->db, s);
        for (unsigned i = 0; i < 3; i++) {
            model->wall_ms += 2000;
            rf_store_request_compaction(store);
            while (run_store_jobs(store, model->wall_ms) != 0) {
                model->wall_ms += 2000;
            }
        }
        damages += rf_store_stats(store).damages;
    }
    return damages;
}

static uint64_t count_damages(struct model *model)
{
    uint64_t damages = 0;
    for (uint32_t s = 0; s < model->config.n_shards; s++) {
        damages += rf_store_stats(rf_db_store(model->db, s)).damages;
    }
    return damages;
}

/* A merge does not change which keys can be answered, unless it finds damage that no read has found. */
static void check_merges(struct model *model)
{
    (void)silent_keys(model); /* reads have found all damage that they can find */
    uint64_t before = count_damages(model);
    uint32_t silent = silent_keys(model);
    bool     same = merge_all(model) == before;
    uint32_t after = silent_keys(model);
    demand(model, same ? after == silent : (after & silent) == silent);
    model->damages += before;
    model->compared += same && silent != 0;
}

static void set_time(struct model *model, uint64_t wall_ms)
{
    model->wall_ms = wall_ms;
    for (uint32_t s = 0; s < model->config.n_shards; s++) {
        set_store_time(rf_db_store(model->db, s), wall_ms);
        settle_log(model, rf_db_store(model->db, s));
    }
}

static void finish_jobs(struct model *model)
{
    for (uint32_t i = 0; i < model->config.n_shards * 4; i++) {
        struct rf_job **job = &model->jobs[i / 4][i % 4];
        if (*job != NULL) {
            while (!rf_job_step(*job)) {
            }
            (void)rf_store_job_end(rf_db_store(model->db, i / 4), *job).rc;
            *job = NULL;
        }
    }
}

/* The bad sectors are readable again. Soon all keys can be answered, unless a sector was bad for so long that its loss is on
 * record. */
static void check_mended(struct model *model)
{
    rf_disk_mend(model->disk);
    if (may_fail(model) || model->given_up != 0) {
        return;
    }
    finish_jobs(model);
    set_time(model, model->wall_ms + 11000);
    for (uint32_t s = 0; s < model->config.n_shards;
         s++) { /* files that could not be opened at the start are open */
        (void)run_store_jobs(rf_db_store(model->db, s), model->wall_ms);
    }
    bool known = silent_keys(model) == 0 || count_damages(model) != 0;
    demand(model, known || may_fail(model)); /* the disk may have stopped meanwhile */
    model->mended++;
}

/* Merges meet the bad sectors for so long that they continue without them. The same keys stay
 * unanswerable. */
static void give_up_sectors(struct model *model)
{
    set_time(model, model->wall_ms + 4000); /* blocks that are readable again are read now */
    uint32_t silent = silent_keys(model);
    uint64_t before = count_damages(model);
    for (unsigned i = 0; i < 4; i++) {
        model->wall_ms += 600000;
        (void)merge_all(model);
    }
    demand(model, (silent_keys(model) & silent) == silent);
    model->given_up += count_damages(model) - before;
}

/* Takes and removes snapshots meanwhile. test_snapshot.c checks their content. */
static void do_snapshot(struct model *model)
{
    char                             name[16];
    const struct rf_snapshot_info   *list = NULL;
    const struct rf_snapshot_request request = {
        .name = name, .table = tables[below(model, N_TABLES)], .table_name = "t", .cluster = 1};
    snprintf(name, sizeof(name), "s%u", (unsigned)below(model, 4));
    struct rf_result done = below(model, 3) == 0
                                ? rf_snapshot_remove(rf_db_snapshots(model->db), name)
                                : rf_snapshot_create(rf_db_snapshots(model->db), &request);
    model->snapshots += rf_ok(done);
    demand(model, rf_snapshot_list(rf_db_snapshots(model->db), &list) <= 4);
}

static void do_something(struct model *model)
{
    uint32_t         s = (uint32_t)below(model, model->config.n_shards);
    struct rf_store *store = rf_db_store(model->db, s);
    uint64_t         wall_ms = model->clock + below(model, 50);
    model->wall_ms = wall_ms > model->wall_ms ? wall_ms : model->wall_ms;
    model->mono_us += below(model, 3000);
    if (model->rotten && below(model, 60) == 0) {
        (void)rf_disk_flip_some(model->disk, ".sst", is_users);
    }
    if (model->spoiled && below(model, 20) == 0) {
        (void)rf_disk_spoil_some(model->disk, ".sst", is_users);
    }
    if (model->spoiled && below(model, 60) == 0) {
        check_mended(model);
    }
    switch (below(model, 22)) {
    case 21:
        do_snapshot(model);
        break;
    case 20:
        pass_interval(model);
        break;
    case 0:
        rf_store_request_flush(store);
        break;
    case 1:
        rf_store_request_compaction(store);
        break;
    case 2:
        check_scan(model, (unsigned)below(model, N_TABLES), (uint32_t)below(model, 4));
        break;
    case 3:
    case 4:
        check_read(model, (unsigned)below(model, N_TABLES), (unsigned)below(model, N_KEYS));
        break;
    case 5:
    case 6:
        run_log(model, store);
        break;
    case 7:
    case 8:
    case 9:
    case 10:
    case 11:
    case 12:
        do_job(model);
        break;
    default:
        do_apply(model);
        break;
    }
}

static void run_seed(uint64_t seed, struct model *sum)
{
    struct model *model = calloc(1, sizeof(*model));
    model->seed = seed;
    model->rng.state = seed * 77;
    model->clock = 100;
    model->mono_us = 1000000;
    model->sync = seed % 4 == 3 ? RF_SYNC_INTERVAL : seed % 8 == 1 ? RF_SYNC_NONE : RF_SYNC_GROUP;
    model->rotten = seed % 5 == 4;
    model->spoiled = seed % 5 == 2;
    model->disk = rf_disk_new(seed);
    if (seed % 2 == 0) {
        rf_disk_mix_failures(model->disk);
    }
    model->config = small_config(rf_disk_fs(model->disk), "/node");
    model->config.segment_max = 1024;
    model->config.wal_allocate = seed % 3 == 0 ? 0 : 700;
    model->config.memtable_max = 6000;
    model->config.memtable_total_max = 30000;
    model->config.wal_max = 12000;
    model->config.file_max = seed % 11 < 6 ? 1200 + 100 * (seed % 11) : 0;
    model->config.open_files = seed % 7 < 3 ? (uint32_t)(seed % 7) + 1 : 0;
    open_model(model);
    for (unsigned life = 0; life < 6; life++) {
        model->faulty = below(model, 4) == 0;
        rf_disk_stop_after(model->disk, 1 + below(model, 250));
        rf_disk_fail_one_in(model->disk, model->faulty ? 20 + below(model, 60) : 0);
        for (unsigned i = 0; i < 150 && !rf_disk_stopped(model->disk); i++) {
            do_something(model);
        }
        rf_disk_fail_one_in(model->disk, 0);
        /* After a failed sync the page cache differs from the disk, so only a power failure shows the disk's
         * content. */
        bool power_cut = model->faulty || below(model, 4) != 0;
        model->faulty = false;
        if (below(model, 2) == 0) {
            rf_disk_mend(model->disk);
        }
        reopen_model(model, power_cut);
        for (unsigned i = 0; i < 3 && model->rotten; i++) { /* a merge finds it before any read */
            (void)rf_disk_flip_some(model->disk, ".sst", is_users);
            (void)merge_all(model);
        }
        for (unsigned k = 0; k < N_TABLES * N_KEYS; k++) {
            check_read(model, k % N_TABLES, k / N_TABLES);
        }
        for (uint32_t p = 0; p < 4; p++) {
            check_scan(model, 0, p);
        }
        if (model->rotten && below(model, 2) == 0) {
            check_merges(model);
        }
        if (model->spoiled && life >= 3) {
            (void)rf_disk_spoil_some(model->disk, ".sst", is_users);
            give_up_sectors(model);
        }
    }
    close_model(model);
    sum->crashes += model->crashes;
    sum->flushes += model->flushes;
    sum->compactions += model->compactions;
    sum->deleted += model->deleted;
    sum->damages += model->damages;
    sum->compared += model->compared;
    sum->unread += model->unread;
    sum->mended += model->mended;
    sum->given_up += model->given_up;
    sum->snapshots += model->snapshots;
    rf_disk_free(model->disk);
    free(model);
}

/* Runs all seeds, and checks that every kind of event occurred. */
static void random_runs(void **state)
{
    (void)state;
    struct model sum = {0};
    rf_log_setup((enum rf_log_level)(RF_LOG_ERROR + 1), NULL); /* failed jobs are intended */
    const char *one = getenv("RINGFORT_SEED");
    const char *many = getenv("RINGFORT_SEEDS");
    uint64_t    first = one == NULL ? 1 : strtoull(one, NULL, 10);
    uint64_t    n = one != NULL ? 1 : many == NULL ? 300 : strtoull(many, NULL, 10);
    for (uint64_t seed = first; seed < first + n; seed++) {
        run_seed(seed, &sum);
    }
    printf(
        "%llu seeds: %llu crashes, %llu flushes, %llu compactions, %llu files of crashed jobs, %llu damages, "
        "%llu times merged with silent keys, %llu blocks not given, %llu times mended, "
        "%llu given up\n",
        (unsigned long long)n, (unsigned long long)sum.crashes, (unsigned long long)sum.flushes,
        (unsigned long long)sum.compactions, (unsigned long long)sum.deleted,
        (unsigned long long)sum.damages, (unsigned long long)sum.compared,
        (unsigned long long)sum.unread, (unsigned long long)sum.mended,
        (unsigned long long)sum.given_up);
    assert_true(n < 100 || (sum.flushes > n && sum.compactions > n / 10 && sum.deleted != 0));
    assert_true(n < 100 || sum.snapshots > n);
    assert_true(n < 100 || (sum.damages > n / 10 && sum.compared > n / 50));
    assert_true(n < 100 || (sum.unread > n / 4 && sum.mended > n / 2 && sum.given_up > n / 50));
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(random_runs)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
