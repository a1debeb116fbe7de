/* Damaged table files (S71, S137, S138, S139, S140, S172, S173, D10). The store never returns a wrong value,
 * never reports an existing row as absent, refuses only the affected keys, and answers them again when other nodes have
 * given their rows. The same holds for blocks that the disk cannot read (EIO), but only until it can read them
 * again. */
#include "mem_util.h"
#include "space_util.h"
#include "store_util.h"

#include "base/log.h"
#include "sim/disk.h"
#include "storage/db_private.h"

#define N_KEYS 24u
#define FILE_1 "/node/p000/0000000000000001.sst"
#define FILE_2 "/node/p000/0000000000000002.sst"

struct damage {
    struct store_fixture base;
    struct rf_disk      *disk;
};

static struct rf_store *store_of(struct damage *damage)
{
    return rf_db_store(damage->base.db, 0);
}

static struct rf_part *part_of(struct damage *damage)
{
    return &rf_tables_find(&store_of(damage)->tables, TEST_TABLE)->parts[0];
}

static void open_it(struct damage *damage)
{
    struct rf_table_policy policy = {
        .id = TEST_TABLE, .codec = RF_SST_LZ4, .bloom_bits_per_key = 10};
    assert_rc_ok(rf_db_open(&damage->base.config, &damage->base.db, &damage->base.error));
    assert_rc_ok(rf_db_add_table(damage->base.db, &policy));
}

static void reopen(struct damage *damage)
{
    rf_db_close(damage->base.db);
    open_it(damage);
}

static void make(struct damage *damage)
{
    *damage = (struct damage){.disk = rf_disk_new(7)};
    rf_log_setup((enum rf_log_level)(RF_LOG_ERROR + 1), NULL);
    damage->base.config = small_config(rf_disk_fs(damage->disk), "/node");
    damage->base.config.n_partitions = 1;
    open_it(damage);
}

static void drop(struct damage *damage)
{
    rf_db_close(damage->base.db);
    rf_disk_free(damage->disk);
}

static void run_jobs(struct damage *damage, uint64_t wall_ms)
{
    struct rf_job *job = NULL;
    set_store_time(store_of(damage), wall_ms);
    while ((job = rf_store_job_begin(store_of(damage))) != NULL) {
        while (!rf_job_step(job)) {
        }
        (void)rf_store_job_end(store_of(damage), job).rc;
    }
}

static void flush(struct damage *damage)
{
    rf_store_request_flush(store_of(damage));
    run_jobs(damage, 1);
    assert_false(rf_store_flush_wanted(store_of(damage)));
}

/* Compressible, so that the file is small and still has several blocks. */
static void value_of(unsigned i, char to[600])
{
    memset(to, 'a' + (int)(i % 26), 500);
    snprintf(to + 500, 100, "%u", i);
}

/* Writes keys 0 … N_KEYS - 1 to one file, with versions 100 + i. */
static void fill(struct damage *damage)
{
    char key[16], value[600];
    for (unsigned i = 0; i < N_KEYS; i++) {
        snprintf(key, sizeof(key), "key%u", i);
        value_of(i, value);
        assert_int_equal(RF_STORE_STORED, put(store_of(damage), key, 100 + i, value));
    }
    flush(damage);
}

static uint64_t file_size(struct damage *damage)
{
    struct rf_fs   fs = damage->base.config.fs;
    struct rf_file file;
    uint64_t       size = 0;
    assert_rc_ok(fs.ops->open(fs.context, FILE_1, RF_OPEN_READ, &file));
    assert_rc_ok(fs.ops->size(fs.context, file, &size));
    fs.ops->close(fs.context, file);
    return size;
}

static struct rf_store_done get(struct damage *damage, unsigned i)
{
    char key[16];
    snprintf(key, sizeof(key), "key%u", i);
    return read_key(store_of(damage), TEST_TABLE, rf_slice_str(key));
}

/* The store must return the key's right value, or "cannot say". */
static bool check(struct damage *damage, unsigned i)
{
    char                 value[600];
    struct rf_store_done done = get(damage, i);
    value_of(i, value);
    if (done.status == RF_STORE_FOUND) {
        assert_slice(done.as.read.row.value, value);
        rf_blob_drop(rf_store_done_blob(&done));
        return true;
    }
    assert_int_equal(RF_STORE_CANNOT_SAY, done.status);
    return false;
}

static unsigned count_silent(struct damage *damage)
{
    unsigned silent = 0;
    for (unsigned i = 0; i < N_KEYS; i++) {
        silent += !check(damage, i);
    }
    return silent;
}

/* What another node gives of the key. */
static void copy_row(struct damage *damage, unsigned i)
{
    char key[16], value[600];
    snprintf(key, sizeof(key), "key%u", i);
    value_of(i, value);
    struct rf_row row = row_of(key, 100 + i, value);
    assert_int_equal(RF_STORE_STORED,
                     apply_row(store_of(damage), TEST_TABLE, &row, RF_APPLY_REPAIR));
}

static struct rf_store_done ask(struct damage *damage, struct rf_store_op op)
{
    struct rf_store_done done = {0};
    assert_rc_ok(rf_lsm_ops.submit(store_of(damage), &op, &done));
    return done;
}

/* The first loss of the partition; its id is 0 when there is none. */
static struct rf_loss loss_of(struct damage *damage)
{
    struct rf_loss       loss = {0};
    struct rf_store_done done = ask(damage, (struct rf_store_op){.kind = RF_STORE_LIST_LOSSES});
    if (done.status == RF_STORE_FOUND) {
        loss = rf_loss_at(done.as.list_losses.losses, 0);
        assert_int_equal(TEST_TABLE, loss.table);
        rf_blob_drop(rf_store_done_blob(&done));
    }
    return loss;
}

static void end_loss(struct damage *damage, uint64_t loss)
{
    struct rf_store_op whole = {
        .kind = RF_STORE_END_LOSS, .table = TEST_TABLE, .as.end_loss.id = loss};
    assert_int_equal(RF_STORE_STORED, ask(damage, whole).status);
}

/* Stores what other nodes have, and ends all losses. */
static void rebuild(struct damage *damage)
{
    for (unsigned i = 0; i < N_KEYS; i++) {
        copy_row(damage, i);
    }
    for (uint64_t id; (id = loss_of(damage).id) != 0;) {
        end_loss(damage, id);
    }
}

/* ---- Every byte --------------------------------------------------------------------------- */

/* One byte is bad. Checks the answers from the file, after the rebuild, and with newer versions. */
static void check_everything(struct damage *damage)
{
    (void)count_silent(damage);
    rebuild(damage);
    assert_int_equal(0, count_silent(damage));
    struct rf_store_done done = read_key(store_of(damage), TEST_TABLE, rf_slice_str("never"));
    assert_int_equal(RF_STORE_ABSENT, done.status);
    assert_int_equal(RF_STORE_STORED, put(store_of(damage), "key3", 100 + N_KEYS, "newest"));
    assert_value(store_of(damage), "key3", "newest"); /* above the file's highest version (D10) */
}

/* The keys that cannot be answered, one bit each. */
static uint32_t silent_keys(struct damage *damage)
{
    uint32_t silent = 0;
    for (unsigned i = 0; i < N_KEYS; i++) {
        silent |= check(damage, i) ? 0 : UINT32_C(1) << i;
    }
    return silent;
}

/* Merges all files. Damage that the first try finds is on record for the next one. */
static void merge(struct damage *damage, uint64_t wall_ms)
{
    for (unsigned i = 0; i < 3; i++) {
        rf_store_request_compaction(store_of(damage));
        run_jobs(damage, wall_ms + i * 1000);
    }
}

/* Whichever byte of a table file is bad, before the start or while the node runs, there is no wrong value and
 * no wrong "absent". A merge does not change which keys can be answered, and a rebuild makes all of them whole. */
static void every_byte(void **state)
{
    (void)state;
    unsigned      silent = 0, merged = 0;
    struct damage damage;
    make(&damage);
    fill(&damage);
    uint64_t size = file_size(&damage);
    drop(&damage);
    assert_in_range(size, 500, 4000);
    for (uint64_t at = 0; at < size * 2; at++) {
        make(&damage);
        fill(&damage);
        assert_int_equal(RF_STORE_STORED, put(store_of(&damage), "second file", 10, "v"));
        flush(&damage);
        assert_true(rf_disk_flip(damage.disk, FILE_1, at % size, (unsigned)at % 8));
        if (at < size) {
            reopen(&damage);
        }
        if (at % 3 == 0) {
            merge(&damage, 1000); /* the merge finds the damage before any read */
        }
        silent += count_silent(&damage);
        uint32_t before = silent_keys(&damage);
        merge(&damage, 10000);
        assert_int_equal(before, silent_keys(&damage));
        merged += rf_store_stats(store_of(&damage)).files == 1;
        check_everything(&damage);
        drop(&damage);
    }
    assert_true(silent > size); /* data, index and footer make up most of the file */
    assert_true(merged > size);
}

/* ---- Recorded damage ----------------------------------------------------------------------- */

/* Damages the first block and reads a key in it. */
static unsigned damage_block(struct damage *damage)
{
    make(damage);
    fill(damage);
    assert_true(rf_disk_flip(damage->disk, FILE_1, 40, 3));
    unsigned silent = count_silent(damage);
    assert_in_range(silent, 2, N_KEYS - 2); /* only the block's keys */
    return silent;
}

/* A damage is counted once and stays on record, even when the disk returns the right bytes again. */
static void damage_is_remembered(void **state)
{
    (void)state;
    struct damage damage;
    unsigned      silent = damage_block(&damage);
    assert_int_equal(silent, count_silent(&damage));
    assert_int_equal(1, rf_store_stats(store_of(&damage)).damaged_blocks);
    run_jobs(&damage, 2);
    assert_true(rf_disk_flip(damage.disk, FILE_1, 40, 3));
    for (int i = 0; i < 3; i++) {
        reopen(&damage);
        assert_int_equal(silent, count_silent(&damage));
        assert_int_equal(1, rf_store_stats(store_of(&damage)).damages);
        assert_int_equal(0, rf_store_stats(store_of(&damage)).damaged_blocks);
    }
    drop(&damage);
}

/* Reads keys until an allocation has failed. False: none did. */
static bool read_without_memory(struct damage *damage, unsigned allocation)
{
    test_mem_countdown = allocation;
    for (unsigned i = 0; i < N_KEYS && test_mem_countdown != 0; i++) {
        char                 key[16];
        struct rf_store_done done;
        snprintf(key, sizeof(key), "key%u", i);
        struct rf_store_op op = {.kind = RF_STORE_READ,
                                 .table = TEST_TABLE,
                                 .token = token_of(key),
                                 .as.read.key = rf_slice_str(key)};
        assert_rc_ok(rf_lsm_ops.submit(store_of(damage), &op, &done));
        rf_blob_drop(rf_store_done_blob(&done));
    }
    bool failed = test_mem_countdown == 0;
    test_mem_countdown = 0;
    return failed;
}

/* A look-up finds a damaged block while memory runs out, at each of its allocations in turn. Without memory to note the damage nothing
 * can be answered. As soon as there is some, all rows count as lost, and come back from the other owners. */
static void damage_is_noted_later(void **state)
{
    (void)state;
    unsigned n_hidden = 0;
    bool     failed = true;
    for (unsigned n = 1; failed; n++) {
        struct damage damage;
        make(&damage);
        fill(&damage);
        assert_true(rf_disk_flip(damage.disk, FILE_1, 40, 3));
        failed = read_without_memory(&damage, n);
        const struct rf_tables *tables = &store_of(&damage)->tables;
        bool                    all = rf_tables_find(tables, TEST_TABLE)->parts[0].losses.all;
        n_hidden += all;
        assert_true(!all || count_silent(&damage) == N_KEYS);
        run_jobs(&damage, 5000);
        assert_true(!all || count_silent(&damage) == N_KEYS);
        rebuild(&damage);
        assert_int_equal(0, count_silent(&damage));
        drop(&damage);
    }
    assert_int_not_equal(0, n_hidden);
}

/* Without memory for all losses the store lists none, instead of some or a broken one: the caller asks again. */
static void losses_are_listed_whole_or_not(void **state)
{
    (void)state;
    struct damage damage;
    bool          failed = true;
    make(&damage);
    fill(&damage);
    assert_true(rf_disk_flip(damage.disk, FILE_1, 40, 3));
    assert_true(rf_disk_flip(damage.disk, FILE_1, file_size(&damage) / 2, 3));
    (void)count_silent(&damage);
    assert_int_equal(2, rf_store_stats(store_of(&damage)).damages);
    for (unsigned n = 1; failed; n++) {
        test_mem_countdown = n;
        struct rf_store_done done =
            ask(&damage, (struct rf_store_op){.kind = RF_STORE_LIST_LOSSES});
        failed = test_mem_countdown == 0;
        test_mem_countdown = 0;
        assert_int_equal(failed ? RF_STORE_FAILED : RF_STORE_FOUND, done.status);
        assert_int_equal(failed ? 0 : 2 * RF_LOSS_SIZE, done.as.list_losses.losses.size);
        rf_blob_drop(rf_store_done_blob(&done));
    }
    drop(&damage);
}

/* The damage of a file that cannot be opened is remembered, too. The manifest has its tokens and versions, so keys with newer
 * versions are answered. */
static void file_is_remembered(void **state)
{
    (void)state;
    struct damage damage;
    make(&damage);
    fill(&damage);
    assert_true(rf_disk_flip(damage.disk, FILE_1, file_size(&damage) - 100, 3));
    for (int i = 0; i < 3; i++) {
        reopen(&damage);
        assert_int_equal(1, rf_db_recovery(damage.base.db).damaged_files);
        assert_int_equal(N_KEYS, count_silent(&damage));
        assert_int_equal(1, rf_store_stats(store_of(&damage)).damages);
    }
    assert_int_equal(RF_STORE_STORED, put(store_of(&damage), "new", 500, "v"));
    assert_value(store_of(&damage), "new", "v");
    drop(&damage);
}

/* Damages a block. Returns the number of a key that was in it, and its name. */
static unsigned damage_key(struct damage *damage, char ret_name[16])
{
    unsigned key = 0;
    (void)damage_block(damage);
    while (check(damage, key)) {
        key++;
    }
    snprintf(ret_name, 16, "key%u", key);
    return key;
}

/* D7: a write that the server stamped below the possibly lost versions is refused, with a version that it
 * must exceed. With a higher stamp it is stored. */
static void writes_below_the_lost_are_refused(void **state)
{
    (void)state;
    struct damage        damage;
    char                 name[16];
    unsigned             key = damage_key(&damage, name);
    struct rf_row        row = row_of(name, 50, "stamped by a slow clock");
    struct rf_store_done done;
    assert_rc_ok(start_apply(store_of(&damage), TEST_TABLE, &row, RF_APPLY_REFUSE_IF_NEWER, &done));
    assert_int_equal(RF_STORE_NEWER, done.status);
    assert_int_equal(100 + N_KEYS - 1, done.as.apply.version.hlc);
    assert_false(check(&damage, key));
    row.version.hlc = done.as.apply.version.hlc + 1;
    assert_int_equal(RF_STORE_STORED,
                     apply_row(store_of(&damage), TEST_TABLE, &row, RF_APPLY_REFUSE_IF_NEWER));
    assert_value(store_of(&damage), name, "stamped by a slow clock");
    drop(&damage);
}

/* D17: a write that keeps its version is stored, also below a version that may be lost. The replica then names that one, so
 * that the client learns that its write may be superseded. */
static void older_writes_may_be_superseded(void **state)
{
    (void)state;
    struct damage damage;
    char          name[16];
    (void)damage_key(&damage, name);
    for (uint64_t hlc = 50; hlc <= 200; hlc += 150) {
        struct rf_row        row = row_of(name, hlc, "stamped by a client");
        struct rf_store_done done;
        if (!rf_ok(start_apply(store_of(&damage), TEST_TABLE, &row, RF_APPLY_MERGE, &done))) {
            done = finish_one(store_of(&damage));
        }
        assert_int_equal(RF_STORE_STORED, done.status);
        assert_int_equal(hlc == 50 ? 100 + N_KEYS - 1 : 200, done.as.apply.version.hlc);
    }
    drop(&damage);
}

/* L1, L3: a scan waits for the disk while other nodes give back the rows of a damaged block. It may have passed their places before, so
 * it gives nothing: who copies from this node would believe that it has got all. */
static void rows_come_back_amid_a_scan(void **state)
{
    (void)state;
    struct damage        damage;
    struct rf_store_done done;
    struct rf_store_op   op = {.kind = RF_STORE_SCAN,
                               .as.scan.gather = RF_GATHER_ROWS,
                               .table = TEST_TABLE,
                               .as.scan.tokens.last = UINT64_MAX,
                               .as.scan.max_bytes = 1 << 20};
    (void)damage_block(&damage);
    struct rf_store_table *table = rf_tables_find(&store_of(&damage)->tables, TEST_TABLE);
    rf_disk_cold_one_in(damage.disk, 1);
    assert_int_equal(RF_PENDING, rf_lsm_ops.submit(store_of(&damage), &op, &done).rc);
    rf_losses_end(&table->parts[0].losses, table->parts[0].losses.damages[0].id);
    assert_int_equal(RF_STORE_CANNOT_SAY, finish_one(store_of(&damage)).status);
    drop(&damage);
}

/* A merge rewrites the readable blocks of a damaged file. The damage keeps its tokens and highest version, so
 * the same keys are refused, also after a restart, until they are rebuilt. */
static void merging_keeps_the_damage(void **state)
{
    (void)state;
    struct damage damage;
    (void)damage_block(&damage);
    uint32_t silent = silent_keys(&damage);
    for (unsigned i = 0; i < 3; i++) {
        char key[16];
        snprintf(key, sizeof(key), "more%u", i);
        assert_int_equal(RF_STORE_STORED, put(store_of(&damage), key, 10, "older than the file"));
        flush(&damage);
    }
    assert_int_equal(4, rf_store_stats(store_of(&damage)).files);
    rf_store_request_compaction(store_of(&damage));
    run_jobs(&damage, 3);
    for (unsigned i = 0; i < 3; i++) {
        assert_int_equal(1, rf_store_stats(store_of(&damage)).files);
        assert_int_equal(1, rf_store_stats(store_of(&damage)).damages);
        assert_int_equal(silent, silent_keys(&damage));
        assert_false(rf_disk_flip(damage.disk, FILE_1, 0, 0)); /* the file is deleted */
        reopen(&damage);
    }
    rebuild(&damage);
    merge(&damage, 4);
    assert_int_equal(0, silent_keys(&damage));
    drop(&damage);
}

/* When a merge finds damage, only its block is recorded, and the next merge continues behind it. If more and
 * more blocks turn out to be bad, the whole file is recorded in the end, and everything is merged
 * nevertheless. */
static void found_by_a_merge(void **state)
{
    (void)state;
    struct damage damage;
    make(&damage);
    fill(&damage);
    assert_int_equal(RF_STORE_STORED, put(store_of(&damage), "second", 10, "v"));
    flush(&damage);
    assert_true(rf_disk_flip(damage.disk, FILE_1, 40, 3));
    rf_store_request_compaction(store_of(&damage));
    run_jobs(&damage, 3);
    assert_int_equal(1, rf_store_stats(store_of(&damage)).damaged_blocks);
    assert_int_equal(2, rf_store_stats(store_of(&damage)).files);
    assert_in_range(count_silent(&damage), 2, N_KEYS - 2);
    uint32_t silent = silent_keys(&damage);
    merge(&damage, 5000);
    assert_int_equal(1, rf_store_stats(store_of(&damage)).files);
    assert_int_equal(silent, silent_keys(&damage));
    drop(&damage);
}

/* S61, D13: among the tokens of a damage, tombstones and markers stay, because they can be answered and may
 * hide rows that become readable again. Elsewhere they are purged as always. A partition that keeps some is
 * not merged again and again for them. */
static void purging_beside_a_damage(void **state)
{
    (void)state;
    struct damage          damage;
    struct rf_table_policy policy = {.id = TEST_TABLE,
                                     .codec = RF_SST_LZ4,
                                     .bloom_bits_per_key = 10,
                                     .max_ttl_ms = 1000,
                                     .tombstone_grace_ms = 1000};
    uint32_t               silent = 0;
    (void)damage_block(&damage);
    silent = silent_keys(&damage);
    assert_rc_ok(rf_db_add_table(damage.base.db, &policy));
    for (unsigned i = 0; i < N_KEYS; i++) {
        char key[16];
        snprintf(key, sizeof(key), "key%u", i);
        struct rf_row row = row_of(key, 1000 + i, "");
        row.flags = RF_ROW_TOMBSTONE;
        assert_int_equal(RF_STORE_STORED,
                         apply_row(store_of(&damage), TEST_TABLE, &row, RF_APPLY_MERGE));
    }
    flush(&damage);
    merge(&damage, 1000000);
    for (unsigned i = 0; i < N_KEYS; i++) {
        struct rf_store_done done = get(&damage, i);
        assert_int_equal((silent >> i & 1) != 0 ? RF_STORE_FOUND : RF_STORE_ABSENT, done.status);
        assert_true(done.status == RF_STORE_ABSENT || done.as.read.row.flags == RF_ROW_TOMBSTONE);
        rf_blob_drop(rf_store_done_blob(&done));
    }
    drop(&damage);
}

/* ---- Blocks that the disk cannot read ------------------------------------------------------ */

#define TRY_MS 4000u     /* after this time an unreadable block is read again */
#define MERGE_MS 601000u /* damages found by merges */

static void spoil(struct damage *damage, uint64_t to)
{
    assert_true(rf_disk_spoil(damage->disk, FILE_1, 0, to));
}

static void pass(struct damage *damage, uint64_t ms)
{
    set_store_time(store_of(damage), store_of(damage)->place.wall_ms + ms);
}

/* The first block of the first file is in a bad sector, and a read has found this. */
static uint32_t bad_sector(struct damage *damage)
{
    make(damage);
    fill(damage);
    spoil(damage, 40);
    uint32_t silent = silent_keys(damage);
    assert_in_range(__builtin_popcount(silent), 2, N_KEYS - 2); /* only the block's keys */
    return silent;
}

/* Keys in a bad sector can be answered as soon as the disk can read them. When the checksum turns out to be wrong, they are
 * lost. */
static void bad_sectors_come_back(void **state)
{
    (void)state;
    struct damage damage;
    uint32_t      silent = bad_sector(&damage);
    rf_disk_mend(damage.disk);
    pass(&damage, TRY_MS);
    assert_int_equal(0, silent_keys(&damage));
    run_jobs(&damage, 100000);
    assert_int_equal(0, rf_store_stats(store_of(&damage)).damages); /* no damage is on record */
    assert_true(rf_disk_flip(damage.disk, FILE_1, 40, 3));
    assert_int_equal(silent, silent_keys(&damage));
    run_jobs(&damage, 200000);
    reopen(&damage);
    assert_int_equal(silent, silent_keys(&damage));
    assert_int_equal(1, rf_store_stats(store_of(&damage)).damages);
    drop(&damage);
}

/* S139: one look-up meets a damaged block in each of many files. It notes all of them, so that one rebuild heals the key. */
static void many_files_heal(void **state)
{
    struct damage damage;
    char          value[600], path[64];
    (void)state;
    make(&damage);
    value_of(0, value);
    for (unsigned i = 0; i < 20; i++) {
        assert_int_equal(RF_STORE_STORED, put(store_of(&damage), "key0", 81 + i, value));
        flush(&damage);
    }
    assert_int_equal(20, rf_store_stats(store_of(&damage)).files);
    for (unsigned file = 1; file <= 20; file++) {
        snprintf(path, sizeof(path), "/node/p000/%016x.sst", file);
        assert_true(rf_disk_flip(damage.disk, path, 40, 3));
    }
    assert_false(check(&damage, 0));
    assert_int_equal(20, rf_store_stats(store_of(&damage)).damages);
    rebuild(&damage);
    assert_true(check(&damage, 0));
    drop(&damage);
}

/* An unreadable block is not read again with every look-up, because a drive may take seconds to report the
 * error. */
static void bad_sectors_rest(void **state)
{
    (void)state;
    struct damage damage;
    uint32_t      silent = bad_sector(&damage);
    uint64_t      asked = rf_store_stats(store_of(&damage)).unread_blocks;
    assert_int_equal(1, asked);
    for (unsigned i = 0; i < 10; i++) {
        assert_int_equal(silent, silent_keys(&damage));
    }
    assert_int_equal(asked, rf_store_stats(store_of(&damage)).unread_blocks);
    pass(&damage, TRY_MS);
    assert_int_equal(silent, silent_keys(&damage));
    assert_int_equal(asked + 1, rf_store_stats(store_of(&damage)).unread_blocks);
    pass(&damage, TRY_MS);
    rf_disk_mend(damage.disk);
    assert_int_equal(0, silent_keys(&damage));
    drop(&damage);
}

/* D7: a write that is stamped below the versions in a bad sector is refused, as with damage. */
static void writes_below_a_bad_sector(void **state)
{
    (void)state;
    struct damage        damage;
    struct rf_store_done done;
    char                 name[16];
    uint32_t             silent = bad_sector(&damage);
    snprintf(name, sizeof(name), "key%d", __builtin_ctz(silent));
    struct rf_row row = row_of(name, 50, "stamped by a slow clock");
    assert_rc_ok(start_apply(store_of(&damage), TEST_TABLE, &row, RF_APPLY_REFUSE_IF_NEWER, &done));
    assert_int_equal(RF_STORE_NEWER, done.status);
    assert_int_equal(100 + N_KEYS - 1, done.as.apply.version.hlc);
    drop(&damage);
}

/* When all reads from disk fail for a while, also those of merges, all keys can be answered again soon
 * afterwards, and no damage is on record. */
static void hiccup(void **state)
{
    (void)state;
    struct damage damage;
    make(&damage);
    fill(&damage);
    assert_int_equal(RF_STORE_STORED, put(store_of(&damage), "second file", 10, "v"));
    flush(&damage);
    rf_disk_fail_one_in(damage.disk, 1);
    assert_int_equal(N_KEYS, count_silent(&damage));
    for (unsigned i = 1; i < 6; i++) {
        rf_store_request_compaction(store_of(&damage));
        run_jobs(&damage, (uint64_t)i * MERGE_MS);
        assert_int_equal(N_KEYS, count_silent(&damage));
    }
    rf_disk_fail_one_in(damage.disk, 0);
    pass(&damage, TRY_MS);
    assert_int_equal(0, count_silent(&damage));
    assert_int_equal(0, rf_store_stats(store_of(&damage)).damages);
    merge(&damage, (uint64_t)7 * MERGE_MS);
    assert_int_equal(1, rf_store_stats(store_of(&damage)).files);
    assert_int_equal(0, count_silent(&damage));
    drop(&damage);
}

/* A sector that stays bad during several merges, while the disk works otherwise, is recorded as damage, and
 * its file is merged without it. The same keys are refused, also after a restart. */
static void merging_without_a_bad_sector(void **state)
{
    (void)state;
    struct damage damage;
    uint32_t      silent = bad_sector(&damage);
    assert_int_equal(RF_STORE_STORED, put(store_of(&damage), "second file", 10, "v"));
    flush(&damage);
    for (unsigned i = 1; i <= 3; i++) {
        assert_int_equal(0, rf_store_stats(store_of(&damage)).damages);
        assert_int_equal(2, rf_store_stats(store_of(&damage)).files);
        rf_store_request_compaction(store_of(&damage));
        run_jobs(&damage, (uint64_t)i * MERGE_MS);
        assert_int_equal(silent, silent_keys(&damage));
    }
    merge(&damage, (uint64_t)4 * MERGE_MS);
    for (unsigned i = 0; i < 2; i++) {
        assert_int_equal(1, rf_store_stats(store_of(&damage)).damages);
        assert_int_equal(silent, silent_keys(&damage));
        assert_false(rf_disk_spoil(damage.disk, FILE_1, 0, 0)); /* the file is deleted */
        reopen(&damage);
    }
    drop(&damage);
}

/* A file that the disk could not read at the start is opened when the disk can read it, without a restart. */
static void closed_file_comes_back(void **state)
{
    (void)state;
    struct damage damage;
    make(&damage);
    fill(&damage);
    uint64_t size = file_size(&damage);
    assert_true(rf_disk_spoil(damage.disk, FILE_1, size - 100, size));
    reopen(&damage);
    for (unsigned i = 1; i < 3; i++) {
        assert_int_equal(N_KEYS, count_silent(&damage));
        assert_int_equal(1, rf_store_stats(store_of(&damage)).damages);
        assert_int_equal(0, loss_of(&damage).id);
        run_jobs(&damage, i * 11000);
    }
    rf_disk_mend(damage.disk);
    run_jobs(&damage, 44000);
    assert_int_equal(0, count_silent(&damage));
    assert_int_equal(0, rf_store_stats(store_of(&damage)).damages);
    assert_int_equal(0, rf_store_stats(store_of(&damage)).failed_jobs);
    drop(&damage);
}

/* A look-up waits for the disk while such a file is opened. It has not asked that file, so it begins again: the file has a newer
 * version. */
static void file_comes_back_amid_a_look_up(void **state)
{
    (void)state;
    struct damage damage;
    make(&damage);
    fill(&damage);
    assert_int_equal(RF_STORE_STORED, put(store_of(&damage), "key0", 500, "newer"));
    flush(&damage);
    for (unsigned i = 0; i < 20; i++) { /* the log goes on, and has the key no more */
        char value[600];
        value_of(i, value);
        assert_int_equal(RF_STORE_STORED, put(store_of(&damage), "other", 600 + i, value));
    }
    flush(&damage);
    assert_true(rf_disk_spoil(damage.disk, FILE_2, 0, UINT64_MAX));
    reopen(&damage);
    rf_disk_cold_one_in(damage.disk, 1);
    struct rf_store_done done;
    struct rf_row        row = {.key = rf_slice_str("key0")};
    struct rf_store_op op = {.kind = RF_STORE_READ, .table = TEST_TABLE, .token = token_of("key0")};
    set_row(&op, &row);
    assert_rc(RF_PENDING, rf_lsm_ops.submit(store_of(&damage), &op, &done));
    struct rf_cold_read *read = rf_store_cold_begin(store_of(&damage));
    assert_non_null(read);
    rf_disk_mend(damage.disk);
    run_jobs(&damage, 44000);
    assert_int_equal(0, rf_store_stats(store_of(&damage)).damages);
    rf_cold_read_run(read, 0);
    rf_store_cold_end(store_of(&damage), read);
    done = finish_one(store_of(&damage));
    assert_int_equal(RF_STORE_FOUND, done.status);
    assert_int_equal(500, done.as.read.row.version.hlc);
    rf_blob_drop(rf_store_done_blob(&done));
    drop(&damage);
}

/* What the disk does not give for half a minute, although it takes writes, is lost: a file, or a block that was read. */
static void unread_for_long(void **state)
{
    (void)state;
    for (unsigned file = 0; file < 2; file++) {
        struct damage damage;
        make(&damage);
        fill(&damage);
        uint64_t size = file_size(&damage);
        assert_true(file != 0 ? rf_disk_spoil(damage.disk, FILE_1, size - 100, size)
                              : rf_disk_spoil(damage.disk, FILE_1, 0, 40));
        reopen(&damage);
        uint32_t silent = silent_keys(&damage);
        assert_int_not_equal(0, silent);
        for (unsigned i = 1; i < 5; i++) {
            assert_int_equal(i > 3, loss_of(&damage).id != 0);
            run_jobs(&damage, i * 11000);
        }
        assert_int_equal(silent, silent_keys(&damage));
        rebuild(&damage);
        assert_int_equal(0, silent_keys(&damage));
        drop(&damage);
    }
}

/* Writes one file with a block for each of `n` rows. Returns the file. */
static const struct rf_sst *fill_blocks(struct damage *damage, unsigned n)
{
    static char value[5000];
    char        key[16];
    memset(value, 'v', sizeof(value) - 1);
    for (unsigned i = 0; i < n; i++) {
        snprintf(key, sizeof(key), "key%u", i);
        assert_int_equal(RF_STORE_STORED, put(store_of(damage), key, 100 + i, value));
    }
    flush(damage);
    return part_of(damage)->files[0]->sst;
}

/* The first data block of the first file, or the index that leads to it. */
static struct rf_sst_extent first_extent(struct damage *damage, const struct rf_sst *sst,
                                         bool is_index)
{
    struct rf_sst_block block = {0};
    if (is_index) {
        spoil(damage, file_size(damage));
    }
    assert_rc(is_index ? RF_IO_ERROR : RF_OK, rf_sst_check_block(sst, 0, &block));
    struct rf_sst_extent extent = block.at;
    rf_sst_block_fini(&block);
    rf_disk_mend(damage->disk);
    return extent;
}

/* An index has the number of its first data block. Whichever of them a look-up did not get, the loss is of the one that the
 * disk still does not give. */
static void what_stays_unread_is_lost(void **state)
{
    (void)state;
    for (unsigned bad = 0; bad < 2; bad++) {
        struct damage damage;
        make(&damage);
        const struct rf_sst *sst = fill_blocks(&damage, 20);
        struct rf_losses    *losses = &part_of(&damage)->losses;
        struct rf_sst_extent extents[2] = {first_extent(&damage, sst, false),
                                           first_extent(&damage, sst, true)};
        assert_true(extents[0].last_token < extents[1].last_token);
        rf_unread_note(losses, sst, &extents[1 - bad], true);
        assert_true(
            rf_disk_spoil(damage.disk, FILE_1, extents[bad].offset, extents[bad].offset + 1));
        for (unsigned i = 1; i < 6; i++) {
            run_jobs(&damage, i * 11000);
        }
        assert_int_equal(1, losses->n_damages);
        assert_int_equal(extents[bad].last_token, losses->damages[0].last_token);
        assert_int_equal(0, losses->n_unread);
        drop(&damage);
    }
}

/* All keys behind an unreadable index rest, also when its first data block was noted before. */
static void an_index_rests_beside_its_first_block(void **state)
{
    (void)state;
    struct damage damage;
    make(&damage);
    const struct rf_sst *sst = fill_blocks(&damage, 20);
    struct rf_losses    *losses = &part_of(&damage)->losses;
    struct rf_sst_extent data = first_extent(&damage, sst, false);
    struct rf_sst_extent index = first_extent(&damage, sst, true);
    struct rf_sst_extent resting;
    rf_unread_note(losses, sst, &data, true);
    rf_unread_note(losses, sst, &index, true);
    assert_true(rf_unread_rests(losses, 1, data.last_token + 1, NULL, &resting));
    assert_true(resting.is_index);
    drop(&damage);
}

/* Somebody deletes a file whose descriptor the cache has closed. Whether a read or the scrub finds that, all of the file is
 * one loss at the next try, and the file is forgotten when other nodes have given its rows. */
static void deleted_file_is_lost_as_a_whole(void **state)
{
    (void)state;
    for (unsigned by_scrub = 0; by_scrub < 2; by_scrub++) {
        struct damage damage;
        make(&damage);
        struct rf_fs fs = damage.base.config.fs;
        damage.base.config.open_files = 1;
        reopen(&damage);
        /* Without compression, the file gets several sections. */
        assert_rc_ok(
            rf_store_set_policy(store_of(&damage), &(struct rf_table_policy){.id = TEST_TABLE}));
        struct rf_sst_info info = *rf_sst_info(fill_blocks(&damage, 400));
        assert_int_equal(RF_STORE_STORED, put(store_of(&damage), "other", 99, "file"));
        flush(&damage);
        assert_rc_ok(fs.ops->unlink(fs.context, FILE_1));
        if (by_scrub != 0) {
            rf_store_set_scrub(store_of(&damage), 1000);
        } else {
            assert_int_equal(RF_STORE_CANNOT_SAY, get(&damage, 0).status);
        }
        run_jobs(&damage, 11000);
        const struct rf_losses *losses = &part_of(&damage)->losses;
        assert_int_equal(1, losses->n_damages);
        assert_int_equal(info.first_token, losses->damages[0].first_token);
        assert_int_equal(info.last_token, losses->damages[0].last_token);
        assert_int_equal(RF_STORE_CANNOT_SAY, get(&damage, 1).status);
        rebuild(&damage);
        run_jobs(&damage, 60000);
        assert_false(rf_manifest_holds(&damage.base.db->partitions[0].manifest, 1));
        assert_int_equal(0, losses->n_damages);
        assert_int_equal(0, count_silent(&damage));
        assert_value(store_of(&damage), "other", "file");
        drop(&damage);
    }
}

/* ---- Rebuilding ---------------------------------------------------------------------------- */

/* After the rebuild of a bad block the replica answers for all keys, absent ones too, also after a restart, although the
 * block is still there. Nothing is on record any more when a merge has removed its file. */
static void rebuilt_block(void **state)
{
    (void)state;
    struct damage  damage;
    unsigned       silent = damage_block(&damage);
    struct rf_loss loss = loss_of(&damage);
    assert_int_equal(100 + N_KEYS - 1, loss.max_hlc);
    end_loss(&damage, loss.id + 1); /* another loss */
    assert_int_equal(silent, count_silent(&damage));
    rebuild(&damage);
    run_jobs(&damage, 2);
    for (unsigned i = 0; i < 2; i++) {
        assert_int_equal(0, count_silent(&damage));
        assert_int_equal(0, loss_of(&damage).id);
        assert_value(store_of(&damage), "never", NULL);
        reopen(&damage);
    }
    assert_int_equal(1, damage.base.db->partitions[0].manifest.n_losses);
    flush(&damage);
    merge(&damage, 3);
    assert_int_equal(1, rf_store_stats(store_of(&damage)).files);
    assert_int_equal(0, damage.base.db->partitions[0].manifest.n_losses);
    assert_int_equal(0, count_silent(&damage));
    drop(&damage);
}

/* Rewrites a file that has purgeable rows, as the shipped strategies do. */
static int32_t pick_purgeable(const struct rf_compaction_in *in, struct rf_compaction_out *out)
{
    for (uint32_t i = 0; i < in->n_runs && out->n_inputs == 0; i++) {
        if (rf_run(in, i)->purgeable_rows != 0) {
            out->inputs[out->n_inputs++] = i;
        }
    }
    return RF_OK;
}

/* Rewrites the newest file once. */
static int32_t pick_newest(const struct rf_compaction_in *in, struct rf_compaction_out *out)
{
    out->n_inputs = in->n_runs != 0 && rf_run(in, 0)->level == 0;
    out->inputs[0] = 0;
    out->output_level = 1;
    return RF_OK;
}

/* Lets the strategy work, long after all tombstones have had their time. Returns the number of its merges. */
static uint64_t purge_with(struct damage *damage, const struct rf_compaction_ops *ops)
{
    static struct rf_plugin_use strategy;
    struct rf_table_policy policy = {.id = TEST_TABLE, .compaction = &strategy, .max_ttl_ms = 1000};
    uint64_t               before = rf_store_stats(store_of(damage)).compactions;
    strategy = (struct rf_plugin_use){.ops = ops};
    assert_rc_ok(rf_db_add_table(damage->base.db, &policy));
    run_jobs(damage, 1000000);
    assert_true(rf_manifest_holds(&damage->base.db->partitions[0].manifest, 1));
    return rf_store_stats(store_of(damage)).compactions - before;
}

static void delete_keys(struct damage *damage, const char *prefix, uint64_t hlc)
{
    for (unsigned i = 0; i < N_KEYS; i++) {
        char key[16];
        snprintf(key, sizeof(key), "%s%u", prefix, i);
        struct rf_row row = row_of(key, hlc, "");
        row.flags = RF_ROW_TOMBSTONE;
        assert_int_equal(RF_STORE_STORED,
                         apply_row(store_of(damage), TEST_TABLE, &row, RF_APPLY_MERGE));
    }
}

/* S61: a rebuilt block keeps no tombstones of other keys. If a merge kept what the strategy is told is purgeable, the strategy would
 * pick the same file without end. */
static void purging_beside_a_rebuilt_block(void **state)
{
    static const struct rf_compaction_ops ops = {.pick = pick_purgeable};
    struct damage                         damage;
    (void)state;
    (void)damage_block(&damage);
    rebuild(&damage);
    flush(&damage);
    delete_keys(&damage, "gone", 50);
    assert_int_equal(RF_STORE_STORED, put(store_of(&damage), "alive", 60, "keeps the file"));
    flush(&damage);
    assert_int_equal(1, purge_with(&damage, &ops));
    assert_int_equal(1, rf_sst_info(part_of(&damage)->files[0]->sst)->rows);
    drop(&damage);
}

/* D13: the tombstones of a rebuilt block's own keys stay while its file exists, because the disk may give the block again. */
static void a_rebuilt_block_brings_no_deleted_row_back(void **state)
{
    static const struct rf_compaction_ops ops = {.pick = pick_newest};
    struct damage                         damage;
    (void)state;
    (void)damage_block(&damage);
    delete_keys(&damage, "key", 1000);
    end_loss(&damage, loss_of(&damage).id);
    flush(&damage);
    assert_int_equal(1, purge_with(&damage, &ops));
    assert_true(rf_disk_flip(damage.disk, FILE_1, 40, 3));
    reopen(&damage);
    for (unsigned i = 0; i < N_KEYS; i++) {
        struct rf_store_done done = get(&damage, i);
        assert_int_equal(RF_STORE_FOUND, done.status);
        assert_int_equal(RF_ROW_TOMBSTONE, done.as.read.row.flags);
        rf_blob_drop(rf_store_done_blob(&done));
    }
    drop(&damage);
}

/* A read waits for the disk while its file is merged away and the file's loss ends. The file keeps its name until the read is
 * done, which has to open it again. */
static void loss_ends_amid_a_read(void **state)
{
    (void)state;
    struct damage        damage;
    struct rf_store_done done;
    char                 key[16];
    (void)damage_block(&damage);
    damage.base.config.open_files = 1;
    run_jobs(&damage, 2);
    reopen(&damage);
    struct rf_store *store = store_of(&damage);
    snprintf(key, sizeof(key), "key%d", __builtin_ctz(~silent_keys(&damage)));
    assert_int_equal(RF_STORE_STORED, put(store, "other", 99, "file"));
    flush(&damage);
    struct rf_store_op op = {.kind = RF_STORE_READ, .table = TEST_TABLE, .token = token_of(key)};
    set_row(&op, &(struct rf_row){.key = rf_slice_str(key)});
    assert_rc(RF_PENDING, rf_lsm_ops.submit(store, &op, &done));
    struct rf_cold_read *read = rf_store_cold_begin(store);
    assert_non_null(read);
    merge(&damage, 3);
    assert_false(rf_manifest_holds(&damage.base.db->partitions[0].manifest, 1));
    end_loss(&damage, loss_of(&damage).id);
    run_jobs(&damage, 5000);
    assert_int_not_equal(0, file_size(&damage)); /* it can be opened */
    rf_cold_read_run(read, 0);
    rf_store_cold_end(store, read);
    done = finish_one(store);
    assert_int_equal(RF_STORE_FOUND, done.status);
    rf_blob_drop(rf_store_done_blob(&done));
    run_jobs(&damage, 6000);
    assert_false(rf_disk_flip(damage.disk, FILE_1, 0, 0)); /* it is deleted now */
    drop(&damage);
}

/* Has a scan of all rows an answer? */
static bool can_scan(struct damage *damage)
{
    struct rf_store_done done;
    struct rf_store_op   op = {.kind = RF_STORE_SCAN,
                               .as.scan.gather = RF_GATHER_IDS,
                               .table = TEST_TABLE,
                               .as.scan.tokens.last = UINT64_MAX,
                               .as.scan.max_bytes = 1 << 20};
    if (rf_lsm_ops.submit(store_of(damage), &op, &done).rc == RF_PENDING) {
        done = finish_one(store_of(damage));
    }
    rf_blob_drop(rf_store_done_blob(&done));
    return done.status == RF_STORE_FOUND;
}

/* S139: only comparisons read a file of which half is damaged or unreadable. They note every such block, more than one scan has
 * room for. After the rebuilds they work again, although no merge has removed the blocks. */
static void found_by_scans(void **state)
{
    (void)state;
    for (unsigned unreadable = 0; unreadable < 2; unreadable++) {
        struct damage damage;
        make(&damage);
        rf_store_set_compaction(store_of(&damage), false);
        const struct rf_sst_info *info = rf_sst_info(fill_blocks(&damage, 200));
        struct rf_part           *part = part_of(&damage);
        assert_int_equal(1, part->n_files);
        uint64_t half =
            (info->index_offset - info->bloom_size - info->n_blocks * RF_SST_INDEX_ENTRY) / 2;
        for (uint64_t at = 0; at < half; at += 20) {
            assert_true(unreadable != 0 ? rf_disk_spoil(damage.disk, FILE_1, 0, half)
                                        : rf_disk_flip(damage.disk, FILE_1, at, 3));
        }
        for (uint64_t round = 1; !can_scan(&damage); round++) {
            assert_in_range(round, 1, 20);
            run_jobs(&damage, round * 11000);
            for (uint64_t id; (id = loss_of(&damage).id) != 0;) {
                end_loss(&damage, id);
            }
        }
        assert_in_range(part->losses.n_damages, 90, 110);
        drop(&damage);
    }
}

/* A file that could not be opened goes with its rebuild: what it has may have been deleted and forgotten meanwhile. */
static void rebuilt_file(void **state)
{
    (void)state;
    struct damage damage;
    make(&damage);
    fill(&damage);
    uint64_t footer = file_size(&damage) - 100;
    assert_true(rf_disk_flip(damage.disk, FILE_1, footer, 3));
    reopen(&damage);
    assert_int_equal(N_KEYS, count_silent(&damage));
    end_loss(&damage, loss_of(&damage).id); /* other nodes had no rows */
    run_jobs(&damage, 2);
    (void)rf_disk_flip(damage.disk, FILE_1, footer, 3); /* readable again, if it were there */
    for (unsigned i = 0; i < 2; i++) {
        assert_value(store_of(&damage), "key1", NULL);
        assert_int_equal(0, rf_store_stats(store_of(&damage)).damages);
        reopen(&damage);
    }
    drop(&damage);
}

static void run_jobs_and_fail_merges(struct rf_store *store)
{
    struct rf_job *job = NULL;
    while ((job = rf_store_job_begin(store)) != NULL) {
        test_mem_countdown = rf_job_is_merge(job);
        while (!rf_job_step(job)) {
        }
        (void)rf_store_job_end(store, job).rc;
    }
    assert_int_equal(1, rf_store_stats(store).failed_jobs);
}

/* A file had a bad block, whose rows other nodes have given, and then cannot be opened. No merge removes it, so it goes with a
 * rebuild of its own. Else deletes among its tokens would stay for ever. */
static void closed_after_its_rebuild(void **state)
{
    (void)state;
    struct damage damage;
    make(&damage);
    rf_store_set_compaction(store_of(&damage), false);
    assert_int_equal(RF_STORE_STORED, put(store_of(&damage), "key0", 100, "one block"));
    flush(&damage);
    assert_true(rf_disk_flip(damage.disk, FILE_1, 40, 3));
    assert_int_equal(RF_STORE_CANNOT_SAY, get(&damage, 0).status);
    end_loss(&damage, loss_of(&damage).id);
    run_jobs(&damage, 2);
    assert_true(rf_disk_flip(damage.disk, FILE_1, file_size(&damage) - 100, 3));
    reopen(&damage);
    struct rf_loss loss = loss_of(&damage);
    assert_int_not_equal(0, loss.id);
    end_loss(&damage, loss.id);
    run_jobs(&damage, 2);
    assert_int_equal(0, rf_store_stats(store_of(&damage)).damages);
    assert_int_equal(0, damage.base.db->partitions[0].manifest.n_losses);
    drop(&damage);
}

/* A loss gets a number above those of earlier runs, also when no record names them any more. Else what was noted of an earlier
 * loss would count for it. */
static void numbers_of_losses_rise_over_restarts(void **state)
{
    (void)state;
    struct damage damage;
    make(&damage);
    assert_int_equal(RF_STORE_STORED, put(store_of(&damage), "key0", 100, "one block"));
    flush(&damage);
    assert_true(rf_disk_flip(damage.disk, FILE_1, file_size(&damage) - 100, 3));
    reopen(&damage);
    uint64_t earlier = loss_of(&damage).id;
    assert_int_not_equal(0, earlier);
    end_loss(&damage, earlier);
    run_jobs(&damage, 2);
    assert_int_equal(0, damage.base.db->partitions[0].manifest.n_losses);
    reopen(&damage);
    assert_true(damage.base.db->partitions[0].last_loss > earlier);
    drop(&damage);
}

/* A file whose blocks are all bad is merged after its rebuild. When that merge fails it is
 * repeated, and it waits while the disk has no room for it. */
static void merge_bad_file(uint32_t n_others)
{
    struct damage damage;
    make(&damage);
    struct rf_store *store = store_of(&damage);
    rf_store_set_compaction(store, false);
    assert_int_equal(RF_STORE_STORED, put(store, "key0", 100, "one block"));
    flush(&damage);
    for (uint32_t i = 0; i < n_others; i++) {
        assert_int_equal(RF_STORE_STORED, put(store, "in another file", 10 + i, "v"));
        flush(&damage);
    }
    assert_true(rf_disk_flip(damage.disk, FILE_1, 40, 3));
    assert_int_equal(RF_STORE_CANNOT_SAY, get(&damage, 0).status);
    end_loss(&damage, loss_of(&damage).id);
    rf_store_set_compaction(store, true);
    run_jobs_and_fail_merges(store);
    if (n_others != 0) { /* the file is still bad after a restart */
        reopen(&damage);
        store = store_of(&damage);
        rf_store_set_compaction(store, false);
        assert_int_equal(0, run_store_jobs(store, 50000)); /* the old log goes, and makes room */
        rf_store_set_compaction(store, true);
    }
    leave_free(damage.base.db, damage.disk, 100);
    assert_int_equal(0, run_store_jobs(store, 100000));
    assert_true(rf_manifest_holds(&damage.base.db->partitions[0].manifest, 1));
    leave_free(damage.base.db, damage.disk, 100u << 20);
    assert_int_equal(0, run_store_jobs(store, 200000));
    assert_false(rf_manifest_holds(&damage.base.db->partitions[0].manifest, 1));
    drop(&damage);
}

/* The merge needs no second file, and also follows a restart. */
static void bad_file_is_merged_in_the_end(void **state)
{
    (void)state;
    merge_bad_file(0);
    merge_bad_file(2);
}

/* Two files have a row of the node's own table: "old" in version 100, and "new" in version 200. */
static void make_own_rows(struct damage *damage)
{
    make(damage);
    for (uint64_t hlc = 100; hlc <= 200; hlc += 100) {
        struct rf_row row = row_of("name", hlc, hlc == 100 ? "old" : "new");
        assert_int_equal(RF_STORE_STORED,
                         apply_row(store_of(damage), RF_TABLE_META, &row, RF_APPLY_MERGE));
        flush(damage);
    }
    fill(damage); /* the log begins other segments, and the one with these rows goes */
    reopen(damage);
}

/* The newest of the node's own rows is in a damaged block, in a block that the disk does not give, or in a damaged file. A start
 * gets the older value, and a version that is not below the hidden one: a clock that continues there does not go back. */
static void own_rows_keep_their_version(void **state)
{
    (void)state;
    for (unsigned way = 0; way < 3; way++) {
        struct damage damage;
        make_own_rows(&damage);
        if (way == 1) {
            assert_true(rf_disk_spoil(damage.disk, FILE_2, 0, 512));
        } else {
            assert_true(
                rf_disk_flip(damage.disk, FILE_2, way == 0 ? 40 : file_size(&damage) - 100, 3));
            reopen(&damage);
        }
        struct rf_meta meta = meta_of(damage.base.db, "name");
        assert_slice(meta.value, "old");
        assert_int_equal(200, meta.hlc);
        drop(&damage);
    }
}

/* Memory runs out at each allocation in turn while a start reads one of the node's own rows. It gets the newest row, or an error. */
static void own_rows_need_memory(void **state)
{
    (void)state;
    unsigned n_refused = 0;
    bool     failed = true;
    for (unsigned n = 1; failed; n++) {
        struct damage  damage;
        struct rf_meta meta = {0};
        make_own_rows(&damage);
        test_mem_countdown = n;
        struct rf_result read = rf_db_meta(damage.base.db, "name", &meta);
        failed = test_mem_countdown == 0;
        test_mem_countdown = 0;
        if (rf_ok(read)) {
            assert_slice(meta.value, "new");
        }
        n_refused += read.rc == RF_NO_MEMORY;
        drop(&damage);
    }
    assert_in_range(n_refused, 3, 100); /* the block, the copy, and the engine's list */
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(every_byte),
        cmocka_unit_test(damage_is_remembered),
        cmocka_unit_test(damage_is_noted_later),
        cmocka_unit_test(losses_are_listed_whole_or_not),
        cmocka_unit_test(file_is_remembered),
        cmocka_unit_test(writes_below_the_lost_are_refused),
        cmocka_unit_test(rows_come_back_amid_a_scan),
        cmocka_unit_test(older_writes_may_be_superseded),
        cmocka_unit_test(merging_keeps_the_damage),
        cmocka_unit_test(found_by_a_merge),
        cmocka_unit_test(purging_beside_a_damage),
        cmocka_unit_test(bad_sectors_come_back),
        cmocka_unit_test(many_files_heal),
        cmocka_unit_test(bad_sectors_rest),
        cmocka_unit_test(writes_below_a_bad_sector),
        cmocka_unit_test(hiccup),
        cmocka_unit_test(merging_without_a_bad_sector),
        cmocka_unit_test(closed_file_comes_back),
        cmocka_unit_test(file_comes_back_amid_a_look_up),
        cmocka_unit_test(unread_for_long),
        cmocka_unit_test(what_stays_unread_is_lost),
        cmocka_unit_test(an_index_rests_beside_its_first_block),
        cmocka_unit_test(deleted_file_is_lost_as_a_whole),
        cmocka_unit_test(loss_ends_amid_a_read),
        cmocka_unit_test(rebuilt_block),
        cmocka_unit_test(purging_beside_a_rebuilt_block),
        cmocka_unit_test(a_rebuilt_block_brings_no_deleted_row_back),
        cmocka_unit_test(found_by_scans),
        cmocka_unit_test(rebuilt_file),
        cmocka_unit_test(closed_after_its_rebuild),
        cmocka_unit_test(numbers_of_losses_rise_over_restarts),
        cmocka_unit_test(bad_file_is_merged_in_the_end),
        cmocka_unit_test(own_rows_keep_their_version),
        cmocka_unit_test(own_rows_need_memory),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
