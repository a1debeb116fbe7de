/* Contexts of clients for tables with siblings (D23). */
#include "test_util.h"

#include "base/hash.h"
#include "format/codec.h"
#include "format/set.h"
#include "server/api/items/context.h"

static const struct rf_context_scope scope = {
    .secret = 7, .table = 8, .key = {(const uint8_t *)"key", 3}};

/* The row after these writes of different stores, each of which has seen what `sees_last` says: the one before, or
 * nothing. The caller drops its blob. */
static struct rf_row row_of(uint32_t n_writes, uint32_t n_siblings)
{
    struct rf_row row = {.key = scope.key};
    for (uint32_t i = 0; i < n_writes; i++) {
        struct rf_buf       context = {0};
        struct rf_set_write write = {.dot = {1000 + i, i + 1}, .value = rf_slice_str("v")};
        if (i + n_siblings >= n_writes) { /* the last ones replace nothing */
            rf_set_context(&row, &context);
            context.size = 0;
        } else if (i != 0) {
            rf_set_context(&row, &context);
        }
        write.context = rf_buf_slice(&context);
        struct rf_row next;
        assert_rc_ok(rf_set_write(&row, &write, &next));
        rf_buf_fini(&context);
        rf_blob_drop(row.blob);
        row = next;
    }
    return row;
}

static struct rf_buf text_of(const struct rf_row *row)
{
    struct rf_buf text = {0};
    rf_context_put(&text, row, &scope);
    assert_true(text.size != 0 && !text.failed);
    return text;
}

/* The text of a context leads back to what the reader has seen. With three stores it has 78 characters. */
static void round_trips(void **state)
{
    (void)state;
    struct rf_row row = row_of(3, 2);
    struct rf_buf text = text_of(&row);
    struct rf_buf wanted = {0}, entries = {0};
    assert_int_equal(78, text.size);
    rf_set_context(&row, &wanted);
    assert_rc_ok(rf_context_take(rf_buf_slice(&text), &scope, &entries));
    assert_true(rf_slice_eq(rf_buf_slice(&wanted), rf_buf_slice(&entries)));
    rf_buf_fini(&text);
    rf_buf_fini(&wanted);
    rf_buf_fini(&entries);
    rf_blob_drop(row.blob);
}

/* A context of another key, table or cluster, and every text that differs in one character, is refused. */
static void others_are_refused(void **state)
{
    (void)state;
    struct rf_row                 row = row_of(2, 1);
    struct rf_buf                 text = text_of(&row), entries = {0};
    const struct rf_context_scope others[3] = {
        {scope.secret, scope.table, rf_slice_str("kex")},
        {scope.secret, scope.table + 1, scope.key},
        {scope.secret + 1, scope.table, scope.key},
    };
    for (uint32_t i = 0; i < 3; i++) {
        assert_rc(RF_CONTEXT_INVALID, rf_context_take(rf_buf_slice(&text), &others[i], &entries));
    }
    for (size_t i = 0; i <= text.size; i++) {
        struct rf_slice shorter = rf_slice(text.data, i);
        if (i < text.size) {
            assert_rc(RF_CONTEXT_INVALID, rf_context_take(shorter, &scope, &entries));
            text.data[i] ^= 1;
            assert_rc(RF_CONTEXT_INVALID, rf_context_take(rf_buf_slice(&text), &scope, &entries));
            text.data[i] ^= 1;
        }
    }
    assert_int_equal(0, entries.size);
    assert_rc_ok(rf_context_take(rf_buf_slice(&text), &scope, &entries));
    rf_buf_fini(&entries);
    rf_buf_fini(&text);
    rf_blob_drop(row.blob);
}

/* A key that many stores have written gets a context that still fits: it has all stores with a present value, and those
 * that wrote last. */
static void long_histories_are_cut(void **state)
{
    (void)state;
    struct rf_row row = row_of(500, 100);
    struct rf_buf text = text_of(&row), entries = {0};
    assert_rc_ok(rf_context_take(rf_buf_slice(&text), &scope, &entries));
    assert_int_equal(16 * RF_CONTEXT_ENTRIES, entries.size);
    for (uint32_t i = 0; i < RF_CONTEXT_ENTRIES; i++) {
        assert_int_equal(500 - RF_CONTEXT_ENTRIES + i + 1, rf_load_le(entries.data + 16 * i, 8));
    }
    rf_buf_fini(&entries);
    rf_buf_fini(&text);
    rf_blob_drop(row.blob);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(round_trips),
        cmocka_unit_test(others_are_refused),
        cmocka_unit_test(long_histories_are_cut),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
