/* Rows of tables that keep siblings (S59): joins, writes, contexts. */
#include "set_util.h"

#include "base/rng.h"
#include "format/set.h"

#define STORES 3u
#define WRITES 64u

static struct rf_row empty(void)
{
    return (struct rf_row){.key = rf_slice_str("k")};
}

static void replace(struct rf_row *row, struct rf_row by)
{
    rf_blob_drop(row->blob);
    *row = by;
}

static struct rf_row join(const struct rf_row *a, const struct rf_row *b)
{
    struct rf_row sum;
    assert_rc_ok(rf_row_join(a, b, &sum));
    return sum;
}

/* @param seen what the writer has read; NULL: nothing. */
static void write_value(struct rf_row *row, uint64_t store, uint64_t stamp, const char *value,
                        const struct rf_row *seen)
{
    struct rf_buf context = {0};
    struct rf_row after;
    if (seen != NULL) {
        rf_set_context(seen, &context);
    }
    struct rf_set_write write = {
        .dot = {rf_set_stamp(row, rf_buf_slice(&context), stamp), store},
        .is_delete = value == NULL,
        .value = rf_slice_str(value == NULL ? "" : value),
        .context = rf_buf_slice(&context),
    };
    assert_rc_ok(rf_set_write(row, &write, &after));
    replace(row, after);
    rf_buf_fini(&context);
}

static void assert_equal_rows(const struct rf_row *a, const struct rf_row *b)
{
    struct rf_buf bytes[2] = {{0}, {0}};
    rf_row_encode(&bytes[0], a);
    rf_row_encode(&bytes[1], b);
    assert_true(rf_slice_eq(rf_buf_slice(&bytes[0]), rf_buf_slice(&bytes[1])));
    rf_buf_fini(&bytes[0]);
    rf_buf_fini(&bytes[1]);
}

/* ---- Rules -------------------------------------------------------------------------------- */

/* L2, M11: an old value that the other owners lack is dropped, because they may have forgotten its delete. It stays when they still
 * have the value that it replaced, whichever store wrote it: else both values would be lost. */
static void unknown_values_go_unless_they_were_missed(void **state)
{
    (void)state;
    for (uint64_t store = 1; store <= 2; store++) {
        struct rf_row known = empty(), row = empty(), less;
        /* After a second write of store 1, any younger value may be the one that replaced the first. */
        write_value(&row, 3, store == 1 ? 5 : 15, "forgotten", NULL);
        write_value(&known, 1, 10, "first", NULL);
        replace(&row, join(&row, &known));
        write_value(&row, store, 20, "missed", &known);
        assert_rc_ok(rf_set_drop_unknown(&row, &known, 100, &less));
        replace(&less, join(&less, &known));
        assert_string_equal("missed", values_of(&less));
        rf_blob_drop(known.blob);
        rf_blob_drop(row.blob);
        rf_blob_drop(less.blob);
    }
}

/* L2: the missed write stays also when the store of the replaced value has written again, which hides the stamp of the replacement. */
static void missed_values_stay_beside_later_writes(void **state)
{
    struct rf_row known = empty(), row = empty(), less;
    (void)state;
    write_value(&known, 1, 10, "first", NULL);
    replace(&row, join(&row, &known));
    write_value(&row, 2, 20, "missed", &known);
    write_value(&row, 1, 30, "later", NULL);
    assert_rc_ok(rf_set_drop_unknown(&row, &known, 100, &less));
    replace(&less, join(&less, &known));
    assert_non_null(strstr(values_of(&less), "missed"));
    assert_non_null(strstr(values_of(&less), "later"));
    rf_blob_drop(known.blob);
    rf_blob_drop(row.blob);
    rf_blob_drop(less.blob);
}

/* L2: a rebuilt replica has lost the delete of a value, and also has a write that has reached no other replica. Its row cannot tell which
 * of the two has replaced an older value that the others still have. So those must remember the delete as long as they have that value. */
static void deleted_values_stay_deleted_beside_missed_writes(void **state)
{
    struct rf_row first = empty(), deleted = empty(), rebuilt = empty(), purged, less;
    (void)state;
    write_value(&first, 1, 10, "first", NULL);
    write_value(&deleted, 2, 20, "deleted", NULL);
    struct rf_row known = join(&first, &deleted);
    write_value(&known, 1, 25, "later", NULL);
    replace(&rebuilt, join(&rebuilt, &known));
    write_value(&known, 2, 30, NULL, &deleted);
    assert_rc_ok(rf_set_drop_settled(&known, 35, &purged));
    write_value(&rebuilt, 3, 40, "missed", &first);
    assert_rc_ok(rf_set_drop_unknown(&rebuilt, &purged, 100, &less));
    replace(&less, join(&less, &purged));
    assert_null(strstr(values_of(&less), "deleted"));
    assert_non_null(strstr(values_of(&less), "missed"));
    assert_non_null(strstr(values_of(&less), "later"));
    struct rf_row *rows[] = {&first, &deleted, &rebuilt, &known, &purged, &less};
    for (size_t i = 0; i < sizeof(rows) / sizeof(rows[0]); i++) {
        rf_blob_drop(rows[i]->blob);
    }
}

/* L2: the owners have forgotten a deleted value. A client then writes with a context from before that value. That does not look as if
 * the owners had missed the value, so a backup does not bring it back. */
static void old_contexts_bring_nothing_back(void **state)
{
    struct rf_row read = empty(), known = empty(), backup = empty(), less;
    (void)state;
    write_value(&read, 1, 10, "first", NULL);
    replace(&backup, join(&backup, &read));
    write_value(&backup, 1, 20, "deleted", &read);
    write_value(&known, 2, 100, "new", &read);
    assert_rc_ok(rf_set_drop_unknown(&backup, &known, 50, &less));
    replace(&less, join(&less, &known));
    assert_string_equal("new", values_of(&less));
    rf_blob_drop(read.blob);
    rf_blob_drop(known.blob);
    rf_blob_drop(backup.blob);
    rf_blob_drop(less.blob);
}

/* A and B each take a write that has seen nothing: both values stay, whichever row arrives first. */
static void concurrent_values_stay(void **state)
{
    (void)state;
    struct rf_row a = empty(), b = empty();
    write_value(&a, 1, 10, "v1", NULL);
    write_value(&a, 1, 11, "v2", NULL);
    write_value(&b, 2, 5, "v3", NULL);
    struct rf_row both = join(&a, &b);
    assert_string_equal("v3,v1,v2", values_of(&both));
    rf_blob_drop(both.blob);
    rf_blob_drop(a.blob);
    rf_blob_drop(b.blob);
}

/* v1 at A, v2 at B; a client that saw only v2 replaces it at A: v1 stays, v2 does not. */
static void a_write_replaces_what_it_has_seen(void **state)
{
    (void)state;
    struct rf_row a = empty(), b = empty();
    write_value(&a, 1, 10, "v1", NULL);
    write_value(&b, 2, 20, "v2", NULL);
    write_value(&a, 1, 30, "v3", &b);
    replace(&a, join(&b, &a));
    assert_string_equal("v1,v3", values_of(&a));
    write_value(&a, 1, 40, NULL, &a); /* a delete of all that was read */
    replace(&b, join(&a, &b));
    assert_string_equal("", values_of(&b));
    assert_int_equal(RF_ROW_SET | RF_ROW_TOMBSTONE, b.flags);
    assert_int_equal(40, b.version.hlc);
    assert_false(rf_row_live(&b, 1));
    rf_blob_drop(a.blob);
    rf_blob_drop(b.blob);
}

/* A merging write replaces what its owner has merged; the client's context does not count. */
static void a_merging_write_replaces_its_owners_values(void **state)
{
    (void)state;
    struct rf_row a = empty(), b = empty(), after;
    write_value(&a, 1, 10, "v1", NULL);
    write_value(&b, 2, 20, "v2", NULL);
    struct rf_set_write write = {
        .dot = {30, 2}, .value = rf_slice_str("v2+v3"), .replaces_all = true};
    assert_rc_ok(rf_set_write(&b, &write, &after));
    replace(&b, after);
    replace(&a, join(&a, &b));
    assert_string_equal("v1,v2+v3", values_of(&a));
    rf_blob_drop(a.blob);
    rf_blob_drop(b.blob);
}

/* Each value expires by itself. What was seen stays, so that a copy of the value does not return. */
static void values_expire_alone(void **state)
{
    (void)state;
    struct rf_row       row = empty(), with, after;
    struct rf_set_write write = {.dot = {10, 1}, .value = rf_slice_str("v1"), .expiry_ms = 100};
    assert_rc_ok(rf_set_write(&row, &write, &with));
    assert_int_equal(100, with.expiry_ms);
    assert_rc_ok(rf_set_drop_expired(&with, 99, &after));
    assert_ptr_equal(with.blob, after.blob); /* no copy */
    replace(&after, empty());
    assert_rc_ok(rf_set_drop_expired(&with, 100, &after));
    assert_string_equal("", values_of(&after));
    replace(&after, join(&with, &after));
    assert_string_equal("", values_of(&after));
    write_value(&with, 1, 20, "v2", NULL);
    assert_int_equal(0, with.expiry_ms);
    assert_string_equal("v1,v2", values_of(&with));
    rf_blob_drop(with.blob);
    rf_blob_drop(after.blob);
}

/* When all owners have seen a write that replaced the last value of a store, the set forgets the store; a set without values
 * goes as a whole. */
static void settled_writes_are_forgotten(void **state)
{
    (void)state;
    struct rf_row row = empty(), after;
    write_value(&row, 1, 10, "v1", NULL);
    write_value(&row, 2, 20, "v2", &row);
    assert_rc_ok(rf_set_drop_settled(&row, 19, &after));
    assert_ptr_equal(row.blob, after.blob); /* v1 may still be on an owner that missed v2 */
    replace(&after, empty());
    assert_rc_ok(rf_set_drop_settled(&row, 20, &after));
    assert_string_equal("v2", values_of(&after));
    assert_true(after.value.size < row.value.size);
    replace(&after, empty());
    struct rf_set_write write = {.dot = {30, 1}, .is_delete = true, .replaces_all = true};
    assert_rc_ok(rf_set_write(&row, &write, &after));
    replace(&row, after);
    assert_rc_ok(rf_set_drop_settled(&row, 29, &after));
    assert_true(rf_row_exists(&after));
    replace(&after, empty());
    assert_rc_ok(rf_set_drop_settled(&row, 30, &after));
    assert_false(rf_row_exists(&after));
    rf_blob_drop(row.blob);
}

/* The oldest write that a row brings counts for marks, not the newest: others may have the newest without it. */
static void oldest_news_of_a_row(void **state)
{
    (void)state;
    struct rf_row a = empty(), b = empty(), none = {0};
    write_value(&a, 1, 5, "v1", NULL);
    write_value(&b, 2, 20, "v2", NULL);
    replace(&a, join(&a, &b));
    assert_int_equal(5, rf_row_oldest_news(&none, &a, 0));
    assert_int_equal(5, rf_row_oldest_news(&b, &a, 0));
    assert_int_equal(20, rf_row_oldest_news(&none, &a, 5));
    assert_int_equal(0, rf_row_oldest_news(&b, &a, 5));
    assert_int_equal(0, rf_row_oldest_news(&a, &b, 0));
    rf_blob_drop(a.blob);
    rf_blob_drop(b.blob);
}

/* Rows from a time when the latest write won: one replaces what is older, stays beside what is newer, and goes when a
 * write has seen it. */
static void rows_without_history_are_joined(void **state)
{
    (void)state;
    struct rf_row set = empty(), old = empty(), newer = empty();
    old.version = (struct rf_version){5, 77};
    old.value = rf_slice_str("old");
    newer.version = (struct rf_version){50, 78};
    newer.value = rf_slice_str("newer");
    write_value(&set, 1, 10, "v1", NULL);
    struct rf_row both = join(&set, &old);
    assert_string_equal("old,v1", values_of(&both));
    struct rf_row latest = join(&both, &newer);
    assert_equal_rows(&latest, &newer);
    write_value(&both, 1, 20, "v2", &old);
    replace(&both, join(&old, &both));
    assert_string_equal("v1,v2", values_of(&both));
    rf_blob_drop(both.blob);
    rf_blob_drop(set.blob);
}

/* ---- Random rows -------------------------------------------------------------------------- */

/* Joins are commutative, associative and idempotent, byte for byte; also with rows without history and with values that
 * have expired. Method: a pool of rows, each made of others by writes and joins. */
static void joins_have_no_order(void **state)
{
    (void)state;
    struct rf_rng rng = {77};
    struct rf_row pool[24];
    for (uint32_t i = 0; i < 24; i++) {
        pool[i] = empty();
    }
    for (uint64_t step = 1; step < 30000; step++) {
        struct rf_row *a = &pool[rf_rng_below(&rng, 24)];
        struct rf_row *b = &pool[rf_rng_below(&rng, 24)];
        struct rf_row *c = &pool[rf_rng_below(&rng, 24)];
        struct rf_row  ab = join(a, b), ba = join(b, a), bc = join(b, c);
        struct rf_row  left = join(&ab, c), right = join(a, &bc), again = join(&ab, b);
        if (rf_row_exists(&ab)) {
            assert_equal_rows(&ab, &ba);
            assert_equal_rows(&left, &right);
            assert_equal_rows(&ab, &again);
        }
        struct rf_row *made[] = {&ba, &bc, &left, &right, &again};
        for (uint32_t i = 0; i < 5; i++) {
            rf_blob_drop(made[i]->blob);
        }
        uint64_t what = rf_rng_below(&rng, 12);
        if (what == 0) { /* few different versions, so that some are equal */
            struct rf_row plain = empty(), copy;
            plain.version = (struct rf_version){step / 30 + 1, rf_rng_below(&rng, 3)};
            plain.flags = rf_rng_below(&rng, 4) == 0 ? RF_ROW_TOMBSTONE : 0;
            plain.value = plain.flags != 0 ? plain.value : rf_slice("xyz", rf_rng_below(&rng, 4));
            assert_rc_ok(rf_row_copy(&plain, &copy));
            rf_blob_drop(ab.blob);
            ab = copy;
        } else if (what < 8) {
            write_value(&ab, 1 + rf_rng_below(&rng, 4), step / 30, what < 3 ? NULL : "v",
                        what < 5 ? c : NULL);
        } else if (what == 8 && rf_row_exists(&ab)) {
            struct rf_row after;
            assert_rc_ok(rf_set_drop_expired(&ab, 1, &after));
            replace(&ab, after);
        }
        struct rf_set set;
        assert_rc_ok(rf_set_open(&ab, &set));
        replace(set.n_values < 12 ? c : &ab, set.n_values < 12 ? ab : empty());
    }
    for (uint32_t i = 0; i < 24; i++) {
        rf_blob_drop(pool[i].blob);
    }
}

/* Stores take writes and pass their rows on, in random order and more than once. At the end all hold the same values:
 * those that no writer had seen. */
static void no_value_is_lost_or_returns(void **state)
{
    (void)state;
    struct rf_rng rng = {5};
    for (uint32_t run = 0; run < 3000; run++) {
        struct rf_row stores[STORES] = {empty(), empty(), empty()};
        uint64_t      written = 0, replaced = 0;
        for (uint32_t w = 0; w < 12;) {
            uint32_t       s = (uint32_t)rf_rng_below(&rng, STORES);
            struct rf_row *from = &stores[rf_rng_below(&rng, STORES)];
            struct rf_set  set;
            char           value[2] = {(char)('a' + w), 0};
            assert_rc_ok(rf_set_open(from, &set));
            if (rf_rng_below(&rng, 2) == 0) {
                replace(&stores[s], join(&stores[s], from));
                continue;
            }
            bool reads = rf_rng_below(&rng, 2) == 0;
            for (uint32_t i = 0; i < set.n_values && reads; i++) {
                replaced |= (uint64_t)1 << (rf_set_value_at(&set, i).bytes.data[0] - 'a');
            }
            written |= (uint64_t)1 << w++;
            write_value(&stores[s], s + 1, 1 + rf_rng_below(&rng, 20), value, reads ? from : NULL);
        }
        replace(&stores[0], join(&stores[0], &stores[1]));
        replace(&stores[0], join(&stores[0], &stores[2]));
        struct rf_set set;
        uint64_t      left = 0;
        assert_rc_ok(rf_set_open(&stores[0], &set));
        for (uint32_t i = 0; i < set.n_values; i++) {
            left |= (uint64_t)1 << (rf_set_value_at(&set, i).bytes.data[0] - 'a');
        }
        assert_int_equal(written & ~replaced, left);
        for (uint32_t s = 0; s < STORES; s++) {
            rf_blob_drop(stores[s].blob);
        }
    }
}

/* ---- Bytes -------------------------------------------------------------------------------- */

/* A row with a set survives encoding; any changed byte of the set's structure is refused or gives another valid set. */
static void damaged_sets_are_refused(void **state)
{
    (void)state;
    struct rf_row row = empty(), back;
    struct rf_buf buf = {0};
    uint32_t      refused = 0;
    write_value(&row, 1, 10, "v1", NULL);
    write_value(&row, 2, 20, "v2", NULL);
    rf_row_encode(&buf, &row);
    struct rf_slice whole = rf_buf_slice(&buf);
    assert_rc_ok(rf_row_decode(&whole, &back));
    assert_equal_rows(&row, &back);
    for (size_t i = RF_ROW_HEADER + 1; i < buf.size; i++) {
        buf.data[i] ^= 0x81;
        whole = rf_buf_slice(&buf);
        refused += !rf_ok(rf_row_decode(&whole, &back));
        buf.data[i] ^= 0x81;
    }
    assert_true(refused > 60);
    memset(buf.data + RF_ROW_HEADER + row.key.size + 8 + 2 * 24, 0, 16); /* the dot of v1 */
    whole = rf_buf_slice(&buf);
    assert_rc(RF_CORRUPT, rf_row_decode(&whole, &back));
    rf_buf_fini(&buf);
    rf_blob_drop(row.blob);
}

/* A write that would make the set too large is refused; a delete is not. */
static void sets_have_a_limit(void **state)
{
    (void)state;
    struct rf_row   row = empty(), after;
    struct rf_blob *big = rf_blob_new(RF_SET_WRITE_MAX / 2 + 1);
    memset(big->data, 'x', big->size);
    struct rf_set_write write = {.dot = {10, 1}, .value = rf_slice(big->data, big->size)};
    assert_rc_ok(rf_set_write(&row, &write, &after));
    row = after;
    write.dot.hlc = 11;
    assert_rc(RF_TOO_LARGE, rf_set_write(&row, &write, &after));
    write_value(&row, 1, 12, NULL, &row);
    assert_string_equal("", values_of(&row));
    rf_blob_drop(row.blob);
    rf_blob_drop(big);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(concurrent_values_stay),
        cmocka_unit_test(a_write_replaces_what_it_has_seen),
        cmocka_unit_test(a_merging_write_replaces_its_owners_values),
        cmocka_unit_test(values_expire_alone),
        cmocka_unit_test(settled_writes_are_forgotten),
        cmocka_unit_test(unknown_values_go_unless_they_were_missed),
        cmocka_unit_test(missed_values_stay_beside_later_writes),
        cmocka_unit_test(deleted_values_stay_deleted_beside_missed_writes),
        cmocka_unit_test(old_contexts_bring_nothing_back),
        cmocka_unit_test(oldest_news_of_a_row),
        cmocka_unit_test(rows_without_history_are_joined),
        cmocka_unit_test(joins_have_no_order),
        cmocka_unit_test(no_value_is_lost_or_returns),
        cmocka_unit_test(damaged_sets_are_refused),
        cmocka_unit_test(sets_have_a_limit),
    };
    return cmocka_run_group_tests_name("set", tests, NULL, NULL);
}
