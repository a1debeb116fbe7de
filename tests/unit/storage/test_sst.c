/* SSTables (S52, S54, S69, S70, S71, D10). */
#include "store_util.h"

#include "base/crc.h"
#include "base/rng.h"
#include "format/codec.h"
#include "sim/disk.h"
#include "storage/file/bloom.h"
#include "storage/file/sst_reader.h"
#include "storage/file/sst_writer.h"

#define N_ROWS 500u

struct table {
    struct rf_disk    *disk;
    struct rf_fs       fs;
    struct rf_sst     *sst;
    struct rf_sst_info info;
};

/* Row i has token i * 10 / 3 * 3, so that some collide, and a value of 0 … 300 bytes. */
static uint64_t make_row(unsigned i, char key[16], char value[400], struct rf_row *row)
{
    snprintf(key, 16, "key%05u", i);
    memset(value, 'a' + (int)(i % 26), 400);
    *row = row_of(key, 1000 + i, "");
    row->value = rf_slice(value, i * 37 % 300);
    row->expiry_ms = i % 5 == 0 ? 5000 + i : 0;
    if (i % 7 == 0) {
        row->flags = RF_ROW_TOMBSTONE;
        row->value.size = 0;
    }
    return i / 3 * 30;
}

static void write_table(struct table *table, enum rf_sst_codec codec, uint32_t bloom)
{
    struct rf_sst_options options = {.file = 42,
                                     .table = TEST_TABLE,
                                     .partition = 3,
                                     .codec = codec,
                                     .bloom_bits_per_key = bloom,
                                     .bloom_seed = 9};
    struct rf_sst_writer *writer = NULL;
    table->disk = rf_disk_new(1);
    table->fs = rf_disk_fs(table->disk);
    assert_rc_ok(rf_sst_writer_new(table->fs, "/t.sst", &options, &writer));
    for (unsigned i = 0; i < N_ROWS; i++) {
        char          key[16], value[400];
        struct rf_row row;
        uint64_t      token = make_row(i, key, value, &row);
        assert_rc_ok(rf_sst_writer_add(writer, token, &row));
    }
    assert_rc_ok(rf_sst_writer_finish(writer, &table->info));
    assert_true(rf_sst_writer_bytes(writer) <= table->info.file_size);
    rf_sst_writer_free(writer);
    rf_sst_writer_free(NULL);
    assert_rc_ok(rf_sst_open(table->fs, "/t.sst", 42, &table->sst));
}

static void drop_table(struct table *table)
{
    rf_sst_close(table->sst);
    rf_disk_free(table->disk);
}

/* The statistics of expiring values and tombstones match the rows. */
static void check_expiries(const struct rf_sst_info *info)
{
    uint64_t expiring = 0, min_ms = UINT64_MAX, max_ms = 0;
    for (unsigned i = 0; i < N_ROWS; i += 5) {
        if (i % 7 != 0) {
            expiring++;
            min_ms = min_ms == UINT64_MAX ? 5000 + i : min_ms;
            max_ms = 5000 + i;
        }
    }
    assert_int_equal(expiring, info->expiring);
    assert_int_equal(min_ms, info->min_expiry_ms);
    assert_int_equal(max_ms, info->max_expiry_ms);
    assert_int_equal(1000, info->min_dead_hlc);
    assert_int_equal(1000 + (N_ROWS - 1) / 7 * 7, info->max_dead_hlc);
}

/* Every row is found by its key and by walking, missing keys are absent, and the statistics are right (S70).
 * Method: with and without compression and filter. */
static void rows_come_back(void **state)
{
    (void)state;
    for (unsigned variant = 0; variant < 4; variant++) {
        struct table        table;
        struct rf_sst_block block = {0};
        struct rf_sst_iter  iter;
        char                key[16], value[400];
        struct rf_row       row, back;
        unsigned            n = 0;
        write_table(&table, variant & 1 ? RF_SST_LZ4 : RF_SST_NONE, variant & 2 ? 10 : 0);
        for (unsigned i = 0; i < N_ROWS; i++) {
            uint64_t token = make_row(i, key, value, &row);
            assert_int_equal(RF_SST_MAYBE, rf_sst_probe(table.sst, &block, token, row.key,
                                                        rf_sst_key_hash(token, row.key)));
            assert_rc_ok(rf_sst_get(table.sst, &block, token, row.key, &back));
            assert_true(rf_slice_eq(row.value, back.value));
            assert_int_equal(0, rf_row_compare(&row, &back));
            assert_int_equal(row.expiry_ms, back.expiry_ms);
            assert_rc(RF_NOT_FOUND, rf_sst_get(table.sst, &block, token + 1, row.key, &back));
            assert_rc(RF_NOT_FOUND,
                      rf_sst_get(table.sst, &block, token, rf_slice_str("zzz"), &back));
            assert_rc_ok(rf_sst_seek(table.sst, token, row.key, false, &iter));
            assert_true(!iter.end && rf_slice_eq(row.key, iter.row.key));
            rf_sst_iter_fini(&iter);
        }
        assert_rc_ok(rf_sst_seek(table.sst, 0, rf_slice(NULL, 0), false, &iter));
        for (; !iter.end; n++) {
            assert_int_equal(make_row(n, key, value, &row), iter.token);
            assert_true(rf_slice_eq(row.key, iter.row.key));
            assert_rc_ok(rf_sst_next(&iter));
        }
        rf_sst_iter_fini(&iter);
        assert_int_equal(N_ROWS, n);
        assert_rc_ok(rf_sst_seek(table.sst, UINT64_MAX, rf_slice(NULL, 0), false, &iter));
        assert_true(iter.end);
        const struct rf_sst_info *info = rf_sst_info(table.sst);
        assert_int_equal(1000, info->min_hlc);
        assert_int_equal(1000 + N_ROWS - 1, info->max_hlc);
        assert_int_equal((N_ROWS + 6) / 7, info->tombstones);
        check_expiries(info);
        assert_true(info->n_blocks > 10);
        assert_true(rf_sst_memory(table.sst) < 8192);
        assert_true((variant & 1) == 0 || info->file_size < info->raw_bytes);
        rf_sst_block_fini(&block);
        drop_table(&table);
    }
}

/* Many blocks with one token, as hints have, are searched by key and not one after the other (S70). */
static void one_token(void **state)
{
    (void)state;
    struct rf_disk       *disk = rf_disk_new(1);
    struct rf_fs          fs = rf_disk_fs(disk);
    struct rf_sst_options options = {.file = 1, .table = 2};
    struct rf_sst_writer *writer = NULL;
    struct rf_sst        *sst = NULL;
    struct rf_sst_info    info;
    struct rf_sst_block   block = {0};
    struct rf_sst_iter    iter;
    struct rf_row         row, back;
    char                  key[16], value[400];
    assert_rc_ok(rf_sst_writer_new(fs, "/t", &options, &writer));
    for (unsigned i = 0; i < 4000; i++) {
        (void)make_row(i, key, value, &row);
        assert_rc_ok(rf_sst_writer_add(writer, i < 3999 ? 7 : 8, &row));
    }
    assert_rc_ok(rf_sst_writer_finish(writer, &info));
    rf_sst_writer_free(writer);
    assert_true(info.n_blocks > 100);
    assert_rc_ok(rf_sst_open(fs, "/t", 1, &sst));
    for (unsigned i = 0; i < 3999; i++) {
        (void)make_row(i, key, value, &row);
        uint64_t before = rf_disk_calls(disk);
        uint32_t reads = block.reads;
        assert_rc_ok(rf_sst_get(sst, &block, 7, row.key, &back));
        assert_true(block.reads - reads < 12);
        assert_true(rf_disk_calls(disk) - before - (block.reads - reads) <= 5); /* indexes */
        assert_true(rf_slice_eq(row.value, back.value));
        key[7] = '!';
        assert_rc(RF_NOT_FOUND, rf_sst_get(sst, &block, 7, rf_slice_str(key), &back));
        if (i % 50 == 0) {
            (void)make_row(i, key, value, &row);
            assert_rc_ok(rf_sst_seek(sst, 7, row.key, false, &iter));
            assert_true(rf_slice_eq(row.key, iter.row.key));
            rf_sst_iter_fini(&iter);
        }
    }
    assert_rc_ok(rf_sst_seek(sst, 7, rf_slice_str("zzz"), false, &iter));
    assert_int_equal(8, iter.token);
    rf_sst_iter_fini(&iter);
    rf_sst_block_fini(&block);
    rf_sst_close(sst);
    rf_disk_free(disk);
}

/* A token of each kind that an index may contain, ascending in i. */
static uint64_t token_of_kind(unsigned kind, uint64_t i, uint64_t n)
{
    uint64_t even = UINT64_MAX / n * i;
    switch (kind) {
    case 0:
        return even; /* uniform */
    case 1:          /* 16 narrow ranges, far apart */
        return (i * 16 / n << 60) + i % (n / 16) * 1000;
    case 2: /* each twice as far as the previous one */
        return i < 64 ? UINT64_C(1) << i : UINT64_MAX - n + i;
    case 3: /* all at both ends */
        return i < n / 2 ? 0 : UINT64_MAX;
    default: /* a few tokens with many rows */
        return i / 700 * 700;
    }
}

static void write_kind(struct rf_fs fs, unsigned kind, unsigned n, struct rf_sst **ret_sst)
{
    struct rf_sst_options options = {.file = 1, .table = 2, .codec = RF_SST_LZ4};
    struct rf_sst_writer *writer = NULL;
    struct rf_sst_info    info;
    char                  key[16], value[400];
    struct rf_row         row;
    assert_rc_ok(rf_sst_writer_new(fs, "/t", &options, &writer));
    for (unsigned i = 0; i < n; i++) {
        (void)make_row(i, key, value, &row);
        row.version.writer = i * (kind + 1); /* many tokens in one block */
        row.value.size /= 8;
        assert_rc_ok(rf_sst_writer_add(writer, token_of_kind(kind, i, n), &row));
    }
    assert_rc_ok(rf_sst_writer_finish(writer, &info));
    rf_sst_writer_free(writer);
    assert_rc_ok(rf_sst_open(fs, "/t", 1, ret_sst));
}

/* The index finds every row and no other, for all distributions of tokens (S70). Method: files of 3,200 rows
 * with five kinds of tokens. Looks up each row by key, the keys and tokens beside it, and seeks. */
static void any_tokens(void **state)
{
    (void)state;
    for (unsigned kind = 0; kind < 5; kind++) {
        const unsigned      n = 3200;
        struct rf_disk     *disk = rf_disk_new(1);
        struct rf_sst      *sst = NULL;
        struct rf_sst_block block = {0};
        char                key[16], value[400];
        struct rf_row       row, back;
        write_kind(rf_disk_fs(disk), kind, n, &sst);
        for (unsigned i = 0; i < n; i++) {
            uint64_t           token = token_of_kind(kind, i, n);
            struct rf_sst_iter iter;
            (void)make_row(i, key, value, &row);
            assert_rc_ok(rf_sst_get(sst, &block, token, row.key, &back));
            assert_int_equal(1000 + i, back.version.hlc);
            assert_int_equal(i * (kind + 1), back.version.writer);
            assert_int_equal(row.flags, back.flags);
            assert_int_equal(row.expiry_ms, back.expiry_ms);
            assert_int_equal(row.value.size / 8, back.value.size);
            assert_rc(RF_NOT_FOUND, rf_sst_get(sst, &block, token + 1, row.key, &back));
            assert_rc(RF_NOT_FOUND, rf_sst_get(sst, &block, token - 1, row.key, &back));
            assert_rc(RF_NOT_FOUND, rf_sst_get(sst, &block, token, rf_slice_str("k"), &back));
            if (i % 37 == 0) {
                assert_rc_ok(rf_sst_seek(sst, token, row.key, false, &iter));
                assert_true(!iter.end && iter.token == token);
                assert_int_equal(1000 + i, iter.row.version.hlc);
                rf_sst_iter_fini(&iter);
            }
        }
        rf_sst_block_fini(&block);
        rf_sst_close(sst);
        rf_disk_free(disk);
    }
}

struct hashed {
    uint64_t token;
    char     key[16];
};

static int by_token(const void *a, const void *b)
{
    uint64_t x = ((const struct hashed *)a)->token;
    uint64_t y = ((const struct hashed *)b)->token;
    return (x > y) - (x < y);
}

/* Keys in the order of their tokens. */
static void hash_keys(struct hashed *keys, unsigned n, uint64_t seed)
{
    for (unsigned i = 0; i < n; i++) {
        snprintf(keys[i].key, sizeof(keys[i].key), "user:%u", i);
        keys[i].token = rf_hash64(rf_slice_str(keys[i].key), seed);
    }
    qsort(keys, n, sizeof(keys[0]), by_token);
}

/* Tokens that derive from their keys are restored completely, whatever seed the writer got (S70). Method: the
 * same rows with the seed of their tokens and with another one; every key and every token. */
static void tokens_follow_from_keys(void **state)
{
    (void)state;
    static struct hashed rows[5000];
    const unsigned       n = 5000;
    uint64_t             sizes[2] = {0};
    hash_keys(rows, n, 77);
    for (unsigned other = 0; other < 2; other++) {
        struct rf_disk       *disk = rf_disk_new(1);
        struct rf_sst_options options = {.file = 1, .table = 2, .token_seed = 77 + other};
        struct rf_sst_writer *writer = NULL;
        struct rf_sst        *sst = NULL;
        struct rf_sst_info    info;
        struct rf_sst_block   block = {0};
        struct rf_sst_iter    iter;
        struct rf_row         back;
        assert_rc_ok(rf_sst_writer_new(rf_disk_fs(disk), "/t", &options, &writer));
        for (unsigned i = 0; i < n; i++) {
            struct rf_row row = row_of(rows[i].key, 1 + i, "v");
            assert_rc_ok(rf_sst_writer_add(writer, rows[i].token, &row));
        }
        assert_rc_ok(rf_sst_writer_finish(writer, &info));
        rf_sst_writer_free(writer);
        sizes[other] = info.file_size;
        assert_rc_ok(rf_sst_open(rf_disk_fs(disk), "/t", 1, &sst));
        assert_rc_ok(rf_sst_seek(sst, 0, rf_slice(NULL, 0), false, &iter));
        for (unsigned i = 0; i < n; i++) {
            struct rf_slice key = rf_slice_str(rows[i].key);
            assert_int_equal(rows[i].token, iter.token);
            assert_true(rf_slice_eq(key, iter.row.key));
            assert_rc_ok(rf_sst_get(sst, &block, rows[i].token, key, &back));
            assert_int_equal(1 + i, back.version.hlc);
            assert_rc(RF_NOT_FOUND, rf_sst_get(sst, &block, rows[i].token + 1, key, &back));
            assert_rc_ok(rf_sst_next(&iter));
        }
        assert_true(iter.end);
        rf_sst_iter_fini(&iter);
        rf_sst_block_fini(&block);
        rf_sst_close(sst);
        rf_disk_free(disk);
    }
    assert_true(sizes[0] + 4 * n < sizes[1]);
}

static void assert_same_row(const struct rf_row *row, const struct rf_row *back)
{
    assert_true(rf_slice_eq(row->key, back->key));
    assert_true(rf_slice_eq(row->value, back->value));
    assert_int_equal(row->version.hlc, back->version.hlc);
    assert_int_equal(row->version.writer, back->version.writer);
    assert_int_equal(row->expiry_ms, back->expiry_ms);
    assert_int_equal(row->flags, back->flags);
}

/* Row i of a block whose fields have up to `bits` bits: keys of all sizes, values from empty to longer than a
 * block, and versions of clients (writer 0, any clock) among those of nodes. */
static uint64_t make_any_row(unsigned i, unsigned n, unsigned bits, uint8_t *bytes,
                             struct rf_row *row)
{
    struct rf_rng rng = {.state = (uint64_t)bits << 32 | i};
    uint64_t      mask = bits == 0 ? 0 : UINT64_MAX >> (64 - bits);
    size_t        key_size = i % 16 == 7 ? RF_ROW_KEY_MAX : 3 + rf_rng_below(&rng, 20);
    size_t        value_size = i % 3 == 0 ? 0 : rf_rng_below(&rng, i % 50 == 1 ? 9000 : 40);
    uint64_t      clock = rf_rng_next(&rng) & mask;
    bytes[0] = (uint8_t)(i >> 8);
    bytes[1] = (uint8_t)i;
    for (size_t j = 2; j < key_size + value_size; j++) {
        bytes[j] = (uint8_t)(bits % 2 == 0 ? rf_rng_next(&rng) : j / 8);
    }
    *row = (struct rf_row){
        .version = {clock == 0 ? 1 : clock, i % 5 == 0 ? 0 : rf_rng_below(&rng, 1 + bits * 4)},
        .expiry_ms = i % 2 == 0 ? 0 : rf_rng_next(&rng) & mask,
        .flags = i % 9 == 0 ? RF_ROW_TOMBSTONE : 0, /* has no value if i % 3 is 0 */
        .key = rf_slice(bytes, key_size),
        .value = rf_slice(bytes + key_size, value_size)};
    return i < 3        ? 0
           : i >= n - 3 ? UINT64_MAX
                        : (UINT64_MAX >> (64 - (bits == 0 ? 1 : bits))) / n * i;
}

/* Every row keeps all its fields, whatever their widths, also in a block that was decompressed only in part
 * (S70). Method: files for widths of 0 ... 64 bits with tokens from 0 to the highest. Each row is read by key
 * in random order, and by walking. Every block passes its check. */
static void any_widths(void **state)
{
    (void)state;
    static uint8_t bytes[RF_ROW_KEY_MAX + 9000];
    const unsigned n = 600;
    for (unsigned bits = 0; bits <= 64; bits++) {
        struct rf_disk       *disk = rf_disk_new(1);
        struct rf_sst_options options = {.file = 1,
                                         .table = 2,
                                         .codec = bits % 3 == 0 ? RF_SST_ZSTD : RF_SST_LZ4,
                                         .bloom_bits_per_key = 10};
        struct rf_sst_writer *writer = NULL;
        struct rf_sst        *sst = NULL;
        struct rf_sst_info    info;
        struct rf_sst_block   block = {0};
        struct rf_sst_iter    iter;
        struct rf_row         row, back;
        uint64_t              all = 0;
        assert_rc_ok(rf_sst_writer_new(rf_disk_fs(disk), "/t", &options, &writer));
        for (unsigned i = 0; i < n; i++) {
            uint64_t token = make_any_row(i, n, bits, bytes, &row);
            assert_rc_ok(rf_sst_writer_add(writer, token, &row));
        }
        assert_rc_ok(rf_sst_writer_finish(writer, &info));
        rf_sst_writer_free(writer);
        assert_rc_ok(rf_sst_open(rf_disk_fs(disk), "/t", 1, &sst));
        assert_rc_ok(rf_sst_seek(sst, 0, rf_slice(NULL, 0), false, &iter));
        for (unsigned i = 0; i < n; i++) {
            assert_int_equal(make_any_row(i, n, bits, bytes, &row), iter.token);
            assert_same_row(&row, &iter.row);
            assert_rc_ok(rf_sst_next(&iter));
            unsigned other = i * 367 % n;
            uint64_t token = make_any_row(other, n, bits, bytes, &row);
            assert_rc_ok(rf_sst_get(sst, &block, token, row.key, &back));
            assert_same_row(&row, &back);
        }
        assert_true(iter.end);
        for (uint64_t b = 0; b < info.n_blocks; b++, all += block.rows.n) {
            assert_rc_ok(rf_sst_check_block(sst, b, &block));
        }
        assert_int_equal(n, all);
        rf_sst_iter_fini(&iter);
        rf_sst_block_fini(&block);
        rf_sst_close(sst);
        rf_disk_free(disk);
    }
}

/* The largest row that the formats allow fits into a block, compressed and not. */
static void largest_row(void **state)
{
    (void)state;
    const size_t size = RF_ROW_KEY_MAX + RF_VALUE_MAX;
    uint8_t     *bytes = calloc(1, size);
    assert_non_null(bytes);
    for (unsigned codec = RF_SST_NONE; codec <= RF_SST_ZSTD; codec++) {
        struct rf_disk       *disk = rf_disk_new(1);
        struct rf_sst_options options = {.file = 1, .table = 2, .codec = (enum rf_sst_codec)codec};
        struct rf_sst_writer *writer = NULL;
        struct rf_sst        *sst = NULL;
        struct rf_sst_info    info;
        struct rf_sst_block   block = {0};
        struct rf_row         back, row = {.version = {1, 1},
                                           .key = rf_slice(bytes, RF_ROW_KEY_MAX),
                                           .value = rf_slice(bytes + RF_ROW_KEY_MAX, RF_VALUE_MAX)};
        assert_rc_ok(rf_sst_writer_new(rf_disk_fs(disk), "/t", &options, &writer));
        assert_rc_ok(rf_sst_writer_add(writer, 5, &row));
        assert_rc_ok(rf_sst_writer_finish(writer, &info));
        rf_sst_writer_free(writer);
        assert_true((codec == RF_SST_NONE) == (info.file_size > size));
        assert_rc_ok(rf_sst_open(rf_disk_fs(disk), "/t", 1, &sst));
        assert_rc_ok(rf_sst_get(sst, &block, 5, row.key, &back));
        assert_same_row(&row, &back);
        rf_sst_block_fini(&block);
        rf_sst_close(sst);
        rf_disk_free(disk);
    }
    free(bytes);
}

/* Keys that do not match their tokens, for example after a memory error, count as damage. A look-up does not
 * answer "absent", and a walk returns no rows in a wrong order. Method: the footer gets another seed for
 * tokens. */
static void keys_fit_to_tokens(void **state)
{
    (void)state;
    struct rf_disk       *disk = rf_disk_new(1);
    struct rf_fs          fs = rf_disk_fs(disk);
    struct rf_sst_options options = {.file = 1, .table = 2, .token_seed = 77};
    struct rf_sst_writer *writer = NULL;
    struct rf_sst        *sst = NULL;
    struct rf_sst_info    info;
    struct rf_sst_block   block = {0};
    struct rf_sst_iter    iter;
    struct rf_row         back;
    struct rf_file        file;
    uint8_t               footer[RF_SST_FOOTER];
    struct hashed         keys[300];
    unsigned              damaged = 0;
    hash_keys(keys, 300, 77);
    assert_rc_ok(rf_sst_writer_new(fs, "/t", &options, &writer));
    for (unsigned i = 0; i < 300; i++) {
        struct rf_row row = row_of(keys[i].key, 1 + i, "v");
        assert_rc_ok(rf_sst_writer_add(writer, keys[i].token, &row));
    }
    assert_rc_ok(rf_sst_writer_finish(writer, &info));
    rf_sst_writer_free(writer);
    info.token_seed = 78;
    rf_sst_footer_encode(footer, &info);
    assert_rc_ok(fs.ops->open(fs.context, "/t", RF_OPEN_WRITE, &file));
    assert_rc_ok(fs.ops->pwrite(fs.context, file, rf_slice(footer, sizeof(footer)),
                                info.file_size - sizeof(footer)));
    fs.ops->close(fs.context, file);
    assert_rc_ok(rf_sst_open(fs, "/t", 1, &sst));
    for (unsigned i = 0; i < 300; i++) {
        struct rf_result got =
            rf_sst_get(sst, &block, keys[i].token, rf_slice_str(keys[i].key), &back);
        damaged += got.rc == RF_CORRUPT;
    }
    assert_true(damaged >= 298); /* 12 bits may match by chance */
    assert_rc(RF_CORRUPT, rf_sst_seek(sst, 0, rf_slice(NULL, 0), false, &iter));
    rf_sst_iter_fini(&iter);
    rf_sst_block_fini(&block);
    rf_sst_close(sst);
    rf_disk_free(disk);
}

/* A changed byte is never returned (S71, S137). Method: changes each byte of the file. Then the table does
 * not open, or reading fails, or the rows are still right. */
static void every_byte_is_guarded(void **state)
{
    (void)state;
    struct table table;
    unsigned     detected = 0;
    write_table(&table, RF_SST_LZ4, 10);
    for (uint64_t at = 0; at < table.info.file_size; at++) {
        struct rf_sst     *sst = NULL;
        struct rf_sst_iter iter;
        assert_true(rf_disk_flip(table.disk, "/t.sst", at, (unsigned)(at % 8)));
        struct rf_result result = rf_sst_open(table.fs, "/t.sst", 42, &sst);
        if (rf_ok(result) && at < table.info.index_offset) {
            result = rf_sst_seek(sst, 0, rf_slice(NULL, 0), false, &iter);
            while (rf_ok(result) && !iter.end) {
                result = rf_sst_next(&iter);
            }
            rf_sst_iter_fini(&iter);
        }
        struct rf_sst_block block = {0};
        if (rf_ok(result)) {
            result = rf_sst_check_block(sst, 0, &block);
        }
        detected +=
            result.rc == RF_CORRUPT || result.rc == RF_WRONG_VERSION || block.bad_filter != 0;
        rf_sst_block_fini(&block);
        rf_sst_close(sst);
        assert_true(rf_disk_flip(table.disk, "/t.sst", at, (unsigned)(at % 8)));
    }
    assert_int_equal(table.info.file_size, detected);
    struct rf_sst *sst = NULL;
    /* the number of another file */
    assert_rc(RF_CORRUPT, rf_sst_open(table.fs, "/t.sst", 43, &sst));
    drop_table(&table);
}

/* A block from another place in the file is refused (a misdirected write). */
static void blocks_know_their_place(void **state)
{
    (void)state;
    uint8_t                  block[RF_SST_BLOCK_HEADER + 4] = {0};
    struct rf_sst_block_head head = {RF_SST_DATA, RF_SST_NONE, 4, 4, 7, 4096};
    struct rf_slice          bytes = rf_slice(block, sizeof(block)), payload;
    rf_sst_block_seal(block, &head);
    assert_rc_ok(rf_sst_block_check(bytes, RF_SST_DATA, 7, 4096, &head, &payload));
    assert_rc(RF_CORRUPT, rf_sst_block_check(bytes, RF_SST_DATA, 7, 0, &head, &payload));
    assert_rc(RF_CORRUPT, rf_sst_block_check(bytes, RF_SST_DATA, 8, 4096, &head, &payload));
    assert_rc(RF_CORRUPT, rf_sst_block_check(bytes, RF_SST_INDEX, 7, 4096, &head, &payload));
    bytes.size = 10;
    assert_rc(RF_CORRUPT, rf_sst_block_check(bytes, RF_SST_DATA, 7, 4096, &head, &payload));
}

/* A newer format is reported as such, and not as damage. */
static void newer_format(void **state)
{
    (void)state;
    uint8_t            footer[RF_SST_FOOTER];
    struct rf_sst_info info = {.file = 1, .rows = 1};
    rf_sst_footer_encode(footer, &info);
    assert_rc_ok(rf_sst_footer_decode(footer, &info));
    footer[8]++;
    assert_rc(RF_CORRUPT, rf_sst_footer_decode(footer, &info));
    rf_store_le(footer + 4, rf_crc32c(0, rf_slice(footer + 8, sizeof(footer) - 8)), 4);
    assert_rc(RF_WRONG_VERSION, rf_sst_footer_decode(footer, &info));
}

/* The filter never misses a key. With 10 bits per key about 1 in 100 missing keys passes (S54). */
static void bloom_filter(void **state)
{
    (void)state;
    size_t        size = rf_bloom_size(10000, 10);
    uint8_t      *bits = calloc(1, size);
    struct rf_rng rng = {1};
    unsigned      wrong = 0;
    assert_int_equal(0, size % RF_BLOOM_LINE);
    for (int i = 0; i < 10000; i++) {
        rf_bloom_add(bits, size, rf_rng_next(&rng));
    }
    rng.state = 1;
    for (int i = 0; i < 10000; i++) {
        assert_true(rf_bloom_may_hold(rf_slice(bits, size), rf_rng_next(&rng)));
    }
    for (int i = 0; i < 10000; i++) {
        wrong += rf_bloom_may_hold(rf_slice(bits, size), rf_rng_next(&rng));
    }
    free(bits);
    assert_in_range(wrong, 1, 200);
    assert_true(rf_bloom_may_hold(rf_slice(NULL, 0), 5));
}

/* Every failing call of the writer is reported (S55). */
static void writer_failures(void **state)
{
    (void)state;
    for (uint64_t stop = 1; stop < 4; stop++) {
        struct rf_disk       *disk = rf_disk_new(stop);
        struct rf_sst_options options = {.file = 1, .table = 1, .bloom_bits_per_key = 10};
        struct rf_sst_writer *writer = NULL;
        struct rf_sst_info    info;
        struct rf_row         row = row_of("k", 1, "v");
        rf_disk_stop_after(disk, stop);
        struct rf_result result = rf_sst_writer_new(rf_disk_fs(disk), "/t", &options, &writer);
        if (rf_ok(result)) {
            assert_rc_ok(rf_sst_writer_add(writer, 1, &row));
            result = rf_sst_writer_finish(writer, &info);
        }
        assert_int_equal(RF_IO_ERROR, result.rc);
        rf_sst_writer_free(writer);
        rf_disk_free(disk);
    }
}

/* A walk that wants only versions above one finds them all, and reads few of the other blocks. Method: one row in a thousand is
 * new; values are random, then letters: also behind values that cannot be compressed, those that can be are. */
static void old_blocks_are_left_out(void **state)
{
    (void)state;
    struct rf_sst_options options = {.file = 42, .table = TEST_TABLE, .codec = RF_SST_LZ4};
    struct rf_sst_writer *writer = NULL;
    struct table          table = {.disk = rf_disk_new(1)};
    struct rf_rng         rng = {1};
    struct rf_sst_iter    iter;
    char                  value[400];
    uint32_t              n = 0;
    table.fs = rf_disk_fs(table.disk);
    assert_rc_ok(rf_sst_writer_new(table.fs, "/t.sst", &options, &writer));
    for (uint32_t i = 0; i < 10000; i++) {
        struct rf_row row = row_of("key", i % 1000 == 999 ? 2000 : 1000, "");
        for (uint32_t b = 0; b < sizeof(value); b++) {
            value[b] = i < 5000 ? (char)rf_rng_next(&rng) : 'a';
        }
        row.value = rf_slice(value, sizeof(value));
        assert_rc_ok(rf_sst_writer_add(writer, i, &row));
    }
    assert_rc_ok(rf_sst_writer_finish(writer, &table.info));
    rf_sst_writer_free(writer);
    assert_rc_ok(rf_sst_open(table.fs, "/t.sst", 42, &table.sst));
    assert_true(table.info.file_size > 5000 * sizeof(value));
    assert_true(table.info.file_size < 6000 * sizeof(value));
    assert_rc_ok(rf_sst_seek(table.sst, 0, rf_slice(NULL, 0), false, &iter));
    for (iter.above = 1000; !iter.end;) {
        n += iter.row.version.hlc == 2000;
        assert_rc_ok(rf_sst_next(&iter));
    }
    assert_int_equal(10, n);
    assert_true(iter.block.reads <= 1 + 10 * RF_SST_GROUP);
    assert_true(table.info.n_blocks > 40 * RF_SST_GROUP);
    rf_sst_iter_fini(&iter);
    drop_table(&table);
}

/* A file of many sections holds far less than 0.5 % of its size in memory. A damaged index fails the keys of its section, and no
 * others; a damaged filter fails none. Neither makes a key absent, with a cache that is smaller than the indexes. */
static void sections(void **state)
{
    (void)state;
    static struct hashed  keys[30000];
    const unsigned        n = 30000;
    struct table          table = {.disk = rf_disk_new(1)};
    struct rf_sst_options options = {
        .file = 1, .table = 2, .bloom_bits_per_key = 10, .token_seed = 7};
    struct rf_sst_writer *writer = NULL;
    struct rf_sst_block   block = {0};
    struct rf_row         back;
    hash_keys(keys, n, 7);
    assert_rc_ok(rf_sst_writer_new(rf_disk_fs(table.disk), "/t", &options, &writer));
    for (unsigned i = 0; i < n; i++) {
        struct rf_row row = row_of(keys[i].key, 1 + i, "a value of some thirty-two bytes");
        assert_rc_ok(rf_sst_writer_add(writer, keys[i].token, &row));
    }
    assert_rc_ok(rf_sst_writer_finish(writer, &table.info));
    rf_sst_writer_free(writer);
    assert_rc_ok(rf_sst_open(rf_disk_fs(table.disk), "/t", 1, &table.sst));
    assert_true(rf_sst_memory(table.sst) * 500 < table.info.file_size);
    uint64_t end = 0; /* of the data of the first section, where its index begins */
    for (uint64_t i = 0; rf_ok(rf_sst_check_block(table.sst, i, &block)) && block.at.section == 0;
         i++) {
        end = block.at.offset + block.at.size;
    }
    rf_sst_block_fini(&block);
    assert_true(rf_disk_flip(table.disk, "/t", end + 20, 0));
    assert_true(
        rf_disk_flip(table.disk, "/t", table.info.index_offset - 1, 0)); /* the last filter */
    unsigned failed = 0;
    block.cache = rf_block_cache_new(RF_BLOCK_CACHE_MIN);
    for (unsigned j = 0; j < n; j++) {
        const struct hashed *one = &keys[j * 367 % n];
        struct rf_slice      key = rf_slice_str(one->key);
        assert_int_equal(RF_SST_MAYBE, rf_sst_probe(table.sst, &block, one->token, key,
                                                    rf_sst_key_hash(one->token, key)));
        struct rf_result got = rf_sst_get(table.sst, &block, one->token, key, &back);
        assert_true(rf_ok(got) ? back.version.hlc == 1 + j * 367 % n
                               : got.rc == RF_CORRUPT && block.at.is_index);
        assert_true(block.at.first_token <= one->token && one->token <= block.at.last_token);
        failed += !rf_ok(got);
        rf_sst_block_offer(&block, block.cache);
    }
    assert_in_range(failed, 2048, 2048 + RF_SST_ROWS_MAX);
    assert_true(rf_sst_filter_damaged(table.sst));
    rf_block_cache_free(block.cache);
    rf_sst_block_fini(&block);
    drop_table(&table);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(rows_come_back),
        cmocka_unit_test(one_token),
        cmocka_unit_test(sections),
        cmocka_unit_test(every_byte_is_guarded),
        cmocka_unit_test(blocks_know_their_place),
        cmocka_unit_test(newer_format),
        cmocka_unit_test(bloom_filter),
        cmocka_unit_test(writer_failures),
        cmocka_unit_test(any_tokens),
        cmocka_unit_test(tokens_follow_from_keys),
        cmocka_unit_test(keys_fit_to_tokens),
        cmocka_unit_test(any_widths),
        cmocka_unit_test(largest_row),
        cmocka_unit_test(old_blocks_are_left_out),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
