/* Checks of rows, which replicas compare (core/control/repair/README.md). */
#include "test_util.h"

#include "format/compare.h"
#include "format/set.h"

#define TOKEN 7u
#define WRITER 0x101u

static uint64_t hlc(uint64_t ms)
{
    return rf_hlc_make(ms, 0);
}

static struct rf_window window(uint64_t from_ms, uint64_t to_ms)
{
    return (struct rf_window){hlc(from_ms), hlc(to_ms)};
}

static uint64_t check(const struct rf_row *row)
{
    return rf_row_check(TOKEN, row, window(0, 100));
}

/* A value of the time 50 ms. */
static struct rf_row row_of(uint64_t writer, const char *value)
{
    return (struct rf_row){
        .version = {hlc(50), writer}, .key = rf_slice_str("k"), .value = rf_slice_str(value)};
}

/* ---- Rows --------------------------------------------------------------------------------- */

static void every_field_of_a_version_counts(void **state)
{
    (void)state;
    struct rf_row row = row_of(WRITER, "v"), other = row;
    uint64_t      expected = check(&row);
    assert_int_equal(expected, check(&other));
    assert_int_not_equal(expected, rf_row_check(TOKEN + 1, &row, window(0, 100)));
    other.version.hlc++;
    assert_int_not_equal(expected, check(&other));
    other = row;
    other.version.writer++;
    assert_int_not_equal(expected, check(&other));
    other = row;
    other.expiry_ms = 200;
    assert_int_not_equal(expected, check(&other));
    other = row;
    other.flags = RF_ROW_TOMBSTONE;
    assert_int_not_equal(expected, check(&other));
}

/* Clients can give one version to two values. No server does. */
static void values_count_where_a_client_made_the_version(void **state)
{
    (void)state;
    struct rf_row a = row_of(0, "a"), b = row_of(0, "b");
    assert_int_not_equal(check(&a), check(&b));
    a.version.writer = b.version.writer = WRITER;
    assert_int_equal(check(&a), check(&b));
}

/* One replica has dropped the value, the other one has not merged its files since. */
static void an_expired_value_and_its_marker_are_equal(void **state)
{
    (void)state;
    const uint64_t writers[] = {0, WRITER};
    for (size_t i = 0; i < 2; i++) {
        struct rf_row value = row_of(writers[i], "v");
        value.expiry_ms = 100;
        struct rf_row marker = value;
        marker.flags = RF_ROW_MARKER;
        marker.value = rf_slice(NULL, 0);
        assert_int_equal(check(&value), check(&marker));
    }
}

static void only_versions_in_the_window_count(void **state)
{
    (void)state;
    struct rf_row row = row_of(WRITER, "v");
    assert_int_equal(0, rf_row_check(TOKEN, &row, window(50, 100)));
    assert_int_equal(0, rf_row_check(TOKEN, &row, window(0, 49)));
    assert_int_not_equal(0, rf_row_check(TOKEN, &row, window(49, 50)));
    assert_int_equal(check(&row), rf_row_check(TOKEN, &row, window(49, 50)));
}

/* ---- Sets --------------------------------------------------------------------------------- */

/* A write of a client that has seen nothing. */
static struct rf_row write_set(const struct rf_row *row, uint64_t store, uint64_t ms,
                               uint64_t expiry_ms)
{
    struct rf_row       after, empty = {.key = rf_slice_str("k")};
    struct rf_set_write write = {
        .dot = {hlc(ms), store}, .expiry_ms = expiry_ms, .value = rf_slice_str("v")};
    assert_rc_ok(rf_set_write(row == NULL ? &empty : row, &write, &after));
    return after;
}

/* Replica A has an older and a newer set in two files, and does not read the older one. B has merged them. */
static void parts_below_the_window_may_be_missing(void **state)
{
    (void)state;
    struct rf_row older = write_set(NULL, 1, 10, 0), newer = write_set(NULL, 2, 50, 0), both;
    assert_rc_ok(rf_row_join(&older, &newer, &both));
    uint64_t expected = rf_row_check(TOKEN, &newer, window(10, 100));
    assert_int_not_equal(0, expected);
    assert_int_equal(expected, rf_row_check(TOKEN, &both, window(10, 100)));
    assert_int_not_equal(expected, rf_row_check(TOKEN, &both, window(9, 100)));
    rf_blob_drop(older.blob);
    rf_blob_drop(newer.blob);
    rf_blob_drop(both.blob);
}

static void a_missing_sibling_makes_a_difference(void **state)
{
    (void)state;
    struct rf_row one = write_set(NULL, 1, 10, 0), two = write_set(&one, 2, 50, 0);
    assert_int_not_equal(check(&one), check(&two));
    rf_blob_drop(one.blob);
    rf_blob_drop(two.blob);
}

static void expired_siblings_do_not_count(void **state)
{
    (void)state;
    struct rf_row one = write_set(NULL, 1, 10, 0), two = write_set(&one, 2, 50, 100), rest;
    assert_rc_ok(rf_set_drop_expired(&two, 100, &rest));
    assert_true(rest.value.size < two.value.size);
    assert_int_equal(check(&two), check(&rest));
    assert_int_not_equal(rf_row_check(TOKEN, &two, window(0, 99)),
                         rf_row_check(TOKEN, &rest, window(0, 99)));
    rf_blob_drop(one.blob);
    rf_blob_drop(two.blob);
    rf_blob_drop(rest.blob);
}

/* ---- Encodings ---------------------------------------------------------------------------- */

static void what_is_encoded_can_be_read(void **state)
{
    (void)state;
    struct rf_buf spans = {0}, sums = {0}, ids = {0};
    rf_span_encode(&spans, (struct rf_span){0, 5});
    rf_span_encode(&spans, (struct rf_span){6, UINT64_MAX});
    rf_sum_encode(&sums, (struct rf_sum){1, 2});
    rf_sum_encode(&sums, (struct rf_sum){RF_SUM_LOST, 3});
    rf_row_id_encode(&ids, (struct rf_row_id){1, 2, 3});
    rf_row_id_encode(&ids, (struct rf_row_id){UINT64_MAX, UINT64_MAX - 1, UINT32_MAX});
    assert_int_equal(2 * RF_SPAN_SIZE, spans.size);
    assert_int_equal(2 * RF_SUM_SIZE, sums.size);
    assert_int_equal(2 * RF_ROW_ID_SIZE, ids.size);
    struct rf_span   span = rf_span_at(rf_buf_slice(&spans), 1);
    struct rf_sum    sum = rf_sum_at(rf_buf_slice(&sums), 1);
    struct rf_row_id id = rf_row_id_at(rf_buf_slice(&ids), 1);
    assert_true(span.first == 6 && span.last == UINT64_MAX);
    assert_true(sum.rows == RF_SUM_LOST && sum.checks == 3);
    assert_true(id.item == UINT64_MAX && id.hlc == UINT64_MAX - 1 && id.check == UINT32_MAX);
    rf_buf_fini(&spans);
    rf_buf_fini(&sums);
    rf_buf_fini(&ids);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(every_field_of_a_version_counts),
        cmocka_unit_test(values_count_where_a_client_made_the_version),
        cmocka_unit_test(an_expired_value_and_its_marker_are_equal),
        cmocka_unit_test(only_versions_in_the_window_count),
        cmocka_unit_test(parts_below_the_window_may_be_missing),
        cmocka_unit_test(a_missing_sibling_makes_a_difference),
        cmocka_unit_test(expired_siblings_do_not_count),
        cmocka_unit_test(what_is_encoded_can_be_read),
    };
    return cmocka_run_group_tests_name("compare", tests, NULL, NULL);
}
