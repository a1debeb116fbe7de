/* Positions of index entries, and the results of scans (src/format/doc/index.md). */
#include "test_util.h"

#include "format/codec.h"
#include "format/index.h"

#define BYTES(text) rf_slice(text, sizeof(text) - 1)

static void positions_sort_by_term_and_then_by_key(void **state)
{
    (void)state;
    const struct rf_slice terms[] = {BYTES(""),       BYTES("\0"),  BYTES("\0\0"), BYTES("\0\1"),
                                     BYTES("\0\xff"), BYTES("\1"),  BYTES("a"),    BYTES("a\0"),
                                     BYTES("a\1"),    BYTES("\xff")};
    const struct rf_slice keys[] = {BYTES("\0"), BYTES("\0\1"), BYTES("k"), BYTES("\xff\xff")};
    struct rf_cut         previous, next;
    previous.size = (uint16_t)rf_position_skipped(BYTES("\xff"), previous.bytes);
    for (size_t t = 0; t < sizeof(terms) / sizeof(*terms); t++) {
        for (size_t k = 0; k < sizeof(keys) / sizeof(*keys); k++) {
            next.size = (uint16_t)rf_position_encode(terms[t], keys[k], next.bytes);
            assert_true(rf_slice_cmp(rf_cut_slice(&previous), rf_cut_slice(&next)) < 0);
            assert_true(rf_slice_eq(rf_position_key(rf_cut_slice(&next)), keys[k]));
            previous = next;
        }
    }
    assert_true(rf_slice_cmp(rf_cut_slice(&previous), rf_class_cut(RF_POSITION_END)) < 0);
}

static void malformed_positions_have_no_key(void **state)
{
    (void)state;
    const struct rf_slice malformed[] = {BYTES(""),      BYTES("\0"),      BYTES("\1a"),
                                         BYTES("\1a\0"), BYTES("\1a\0\1"), BYTES("\2a\0\1k")};
    for (size_t i = 0; i < sizeof(malformed) / sizeof(*malformed); i++) {
        assert_int_equal(rf_position_key(malformed[i]).size, 0);
    }
}

/* Each letter stands for the position with that key and an empty term. */
static struct rf_slice list_of(struct rf_buf *buf, const char *letters)
{
    for (; *letters != 0; letters++) {
        rf_put_slice16(buf, rf_slice((char[]){1, 0, 1, *letters}, 4));
    }
    return rf_buf_slice(buf);
}

/* The lists end with their reach, which is the cut below that letter. */
static void check_union(const char *a, const char *b, uint32_t limit, bool reverse,
                        const char *expected, struct rf_slice reach)
{
    struct rf_buf          bufs[3] = {0};
    struct rf_index_result results[2];
    for (int i = 0; i < 2; i++) {
        struct rf_slice list = list_of(&bufs[i], i == 0 ? a : b);
        results[i] = (struct rf_index_result){.limit = limit,
                                              .reverse = reverse,
                                              .entries = rf_slice(list.data, list.size - 6),
                                              .reach = rf_slice(list.data + list.size - 4, 4)};
    }
    struct rf_blob *blob = rf_index_results_join(&results[0], &results[1], true);
    assert_true(rf_index_result_is_valid(rf_slice(blob->data, blob->size)));
    struct rf_index_result sum = rf_index_result_open(rf_slice(blob->data, blob->size));
    assert_true(rf_slice_eq(sum.entries, list_of(&bufs[2], expected)));
    assert_true(rf_slice_eq(sum.reach, reach));
    for (size_t size = 0; size < blob->size; size++) {
        assert_false(rf_index_result_is_valid(rf_slice(blob->data, size)));
    }
    rf_blob_drop(blob);
    for (int i = 0; i < 3; i++) {
        rf_buf_fini(&bufs[i]);
    }
}

static void a_union_ends_at_the_nearer_reach(void **state)
{
    (void)state;
    check_union("acde", "bcefz", 10, false, "abcd", BYTES("\1\0\1e"));
    check_union("zxwv", "yxvua", 10, true, "zyxwv", BYTES("\1\0\1v"));
}

static void a_full_union_ends_before_the_first_entry_that_it_omits(void **state)
{
    (void)state;
    check_union("acz", "bdz", 2, false, "ab", BYTES("\1\0\1c"));
    check_union("zxa", "ywa", 2, true, "zy", BYTES("\1\0\1x\0"));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(positions_sort_by_term_and_then_by_key),
        cmocka_unit_test(malformed_positions_have_no_key),
        cmocka_unit_test(a_union_ends_at_the_nearer_reach),
        cmocka_unit_test(a_full_union_ends_before_the_first_entry_that_it_omits),
    };
    return cmocka_run_group_tests_name("index_positions", tests, NULL, NULL);
}
