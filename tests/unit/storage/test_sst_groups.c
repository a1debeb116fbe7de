/* Table files with key groups: separating keys, tokens in the filter, and the largest groups. */
#include "store_util.h"

#include "sim/disk.h"
#include "storage/file/sst_private.h"
#include "storage/file/sst_writer.h"

#define N_ROWS 12000u /* of the large group */
#define N_GROUPS 400u
#define LARGE 200u

/* Files have the even tokens, and the keys with even numbers. */
static struct rf_slice key_of(uint32_t number, char room[32])
{
    snprintf(room, 32, "g/%08u/more", number);
    return rf_slice_str(room);
}

/* @param large, small rows of the group LARGE, and of each other one */
static struct rf_sst *make_file(struct rf_disk *disk, struct rf_sst_options options, uint32_t large,
                                uint32_t small)
{
    static const uint8_t  value[100];
    struct rf_sst_writer *writer = NULL;
    struct rf_sst        *sst = NULL;
    struct rf_sst_info    info;
    options.bloom_bits_per_key = 10;
    assert_rc_ok(rf_sst_writer_new(rf_disk_fs(disk), "/t", &options, &writer));
    for (uint64_t token = 0; token < 2 * N_GROUPS; token += 2) {
        for (uint32_t i = 0; i < (token == LARGE ? large : small); i++) {
            char                room[32];
            const struct rf_row row = {.version = {1 + i, 1},
                                       .key = key_of(2 * i, room),
                                       .value = rf_slice(value, sizeof(value))};
            assert_rc_ok(rf_sst_writer_add(writer, token, &row));
        }
    }
    assert_rc_ok(rf_sst_writer_finish(writer, &info));
    rf_sst_writer_free(writer);
    assert_rc_ok(rf_sst_open(rf_disk_fs(disk), "/t", 0, &sst));
    return sst;
}

static const struct rf_sst_options grouped = {.separates = true, .grouped = true};

/* Without any cache a look-up reads one index and one data block, and the filter refuses absent keys in all sections. */
static void reads_two_blocks_for_a_key(void **state)
{
    struct rf_disk *disk = rf_disk_new(1);
    struct rf_sst  *sst = make_file(disk, grouped, N_ROWS, 7);
    uint32_t        passed = 0;
    (void)state;
    assert_true(sst->n_sections >= 6);
    for (uint32_t i = 0; i < 2 * N_ROWS; i++) {
        char                room[32];
        struct rf_slice     key = key_of(i, room);
        struct rf_sst_block block = {0};
        struct rf_row       row;
        uint64_t            calls = rf_disk_calls(disk);
        assert_int_equal(i % 2 == 0 ? RF_OK : RF_NOT_FOUND,
                         rf_sst_get(sst, &block, LARGE, key, &row).rc);
        assert_int_equal(2, rf_disk_calls(disk) - calls);
        assert_int_equal(1, block.reads);
        bool maybe =
            rf_sst_probe(sst, &block, LARGE, key, rf_sst_key_hash(LARGE, key)) == RF_SST_MAYBE;
        assert_int_equal(3, rf_disk_calls(disk) - calls);
        assert_true(maybe || i % 2 != 0);
        passed += maybe;
        rf_sst_block_fini(&block);
    }
    assert_in_range(passed, N_ROWS, N_ROWS + N_ROWS / 50);
    rf_sst_close(sst);
    rf_disk_free(disk);
}

static void walks_skip_a_file_without_the_group(void **state)
{
    struct rf_disk *disk = rf_disk_new(1);
    struct rf_sst  *sst = make_file(disk, grouped, N_ROWS, 7);
    uint32_t        in_vain = 0;
    (void)state;
    for (uint32_t i = 0; i < 4 * N_GROUPS; i++) {
        const struct rf_sst_walk walk = {
            .token = i / 2, .key = rf_slice("z", i % 2), .reverse = i % 2 != 0};
        struct rf_sst_iter iter;
        uint32_t           n = 0;
        assert_rc_ok(rf_sst_seek_group(sst, &walk, &iter));
        for (; !iter.end && iter.token == walk.token; n++) {
            assert_rc_ok(rf_sst_next(&iter));
        }
        assert_int_equal(walk.token == LARGE ? N_ROWS : walk.token % 2 == 0 ? 7 : 0, n);
        in_vain += n == 0 && iter.block.reads != 0;
        rf_sst_iter_fini(&iter);
    }
    assert_in_range(in_vain, 0, N_GROUPS / 10);
    rf_sst_close(sst);
    rf_disk_free(disk);
}

static uint32_t count_bad_blocks(const struct rf_sst *sst)
{
    struct rf_sst_block block = {0};
    uint32_t            bad = 0;
    for (uint64_t i = 0; i < sst->info.n_blocks; i++) {
        bad += !rf_ok(rf_sst_check_block(sst, i, &block));
    }
    rf_sst_block_fini(&block);
    return bad;
}

/* A wrong key would make rows look absent, although every checksum is right. */
static void checks_find_a_wrong_separating_key(void **state)
{
    struct rf_disk *disk = rf_disk_new(1);
    struct rf_sst  *sst = make_file(disk, grouped, N_ROWS, 7);
    (void)state;
    assert_int_equal(0, count_bad_blocks(sst));
    assert_in_range(sst->separators[2].size, 7, strlen("g/00000000"));
    sst->separators[2].size = 6;
    assert_int_not_equal(0, count_bad_blocks(sst));
    rf_sst_close(sst);
    rf_disk_free(disk);
}

static void files_without_groups_keep_their_bytes(void **state)
{
    struct rf_buf bytes[2] = {0};
    (void)state;
    for (uint32_t i = 0; i < 2; i++) {
        struct rf_disk *disk = rf_disk_new(1);
        struct rf_sst  *sst = make_file(disk, (struct rf_sst_options){.separates = i != 0}, 1, 1);
        assert_int_equal(0, sst->info.parts);
        assert_rc_ok(rf_sst_read(sst, 0, sst->info.file_size, false, &bytes[i]));
        rf_sst_close(sst);
        rf_disk_free(disk);
    }
    assert_true(rf_slice_eq(rf_buf_slice(&bytes[0]), rf_buf_slice(&bytes[1])));
    rf_buf_fini(&bytes[0]);
    rf_buf_fini(&bytes[1]);
}

static void ranks_groups_by_rows_or_bytes(void **state)
{
    static const uint64_t    expected[RF_LARGEST_GROUPS] = {3, 18, 20, 19, 17};
    struct rf_largest_groups largest = {0};
    (void)state;
    for (uint64_t i = 1; i <= 20; i++) {
        rf_largest_add(&largest, &(struct rf_group_size){
                                     .token = i, .rows = i, .bytes = i == 3 ? 100000 : 10});
    }
    rf_largest_add(&largest, &(struct rf_group_size){.token = 18, .rows = 5});
    assert_int_equal(RF_LARGEST_GROUPS, largest.n);
    for (uint32_t i = 0; i < largest.n; i++) {
        assert_int_equal(expected[i], largest.groups[i].token);
    }
}

/* A request thread asks all its files for these sizes, and a terabyte has millions of sections. Method: the sections are taken away. */
static void sizes_need_no_walk_over_sections(void **state)
{
    struct rf_disk        *disk = rf_disk_new(1);
    struct rf_sst         *sst = make_file(disk, grouped, N_ROWS, 7);
    struct rf_sst_section *sections = sst->sections;
    uint64_t               file_size = rf_sst_info(sst)->file_size;
    (void)state;
    sst->sections = NULL;
    assert_in_range(rf_sst_index_bytes(sst), rf_sst_info(sst)->bloom_size + 1, file_size / 10);
    assert_in_range(rf_sst_largest_block(sst), 2048, file_size / 2);
    sst->sections = sections;
    rf_sst_close(sst);
    rf_disk_free(disk);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(reads_two_blocks_for_a_key),
        cmocka_unit_test(walks_skip_a_file_without_the_group),
        cmocka_unit_test(checks_find_a_wrong_separating_key),
        cmocka_unit_test(files_without_groups_keep_their_bytes),
        cmocka_unit_test(ranks_groups_by_rows_or_bytes),
        cmocka_unit_test(sizes_need_no_walk_over_sections),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
