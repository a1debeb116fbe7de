/* What a table's conflict plugin makes of siblings (S59, C6): of writes at their owner, and of what readers get. */
#include "test_util.h"

#include "base/log.h"
#include "plugins/call/conflict.h"

#define NOW 1000u

/* ---- Plugins ------------------------------------------------------------------------------ */

/* Keeps up to three values. */
static int32_t keep_three(const struct rf_conflict_in *in, struct rf_conflict_out *out)
{
    if ((in->flags & RF_WRITING) != 0 && in->n_values > 3) {
        return rf_fail(&out->error, RF_TOO_MANY, "more than three");
    }
    for (uint32_t i = 0; i < in->n_values; i++) {
        rf_keep(out, i);
    }
    return RF_OK;
}

static int32_t keep_largest(const struct rf_conflict_in *in, struct rf_conflict_out *out)
{
    uint32_t best = 0;
    for (uint32_t i = 1; i < in->n_values; i++) {
        if (rf_compare(rf_value(in, i)->bytes, rf_value(in, best)->bytes) > 0) {
            best = i;
        }
    }
    return rf_keep(out, best);
}

/* A set of letters, as a byte for each letter of the alphabet. */
static int32_t unite(const struct rf_conflict_in *in, struct rf_conflict_out *out)
{
    uint8_t *letters = in->scratch;
    for (uint32_t i = 0; i < in->n_values; i++) {
        for (uint32_t c = 0; c < 26; c++) {
            letters[c] |= rf_value(in, i)->bytes.data[c];
        }
    }
    return rf_put(out, letters, 26);
}

/* The address sanitizer would write its own memory, which no plugin may. */
__attribute__((noinline, no_sanitize("address"))) static int32_t add_letter(
    const struct rf_conflict_in *in, struct rf_conflict_out *out)
{
    uint8_t letters[26] = {0};
    if (in->sent.size != 1 || in->sent.data[0] > 'z') {
        return rf_fail(&out->error, RF_BAD_VALUE, "not a letter");
    }
    if (in->sent.data[0] == '?' && (in->flags & RF_SEES_ALL) == 0) {
        return RF_NEEDS_ALL;
    }
    if (in->n_values != 0) {
        memcpy(letters, rf_value(in, 0)->bytes.data, 26);
    }
    if (in->sent.data[0] != '?') {
        letters[in->sent.data[0] - 'a'] = 1;
    }
    return rf_put(out, letters, 26);
}

/* Each letter a thousand times, so that the first room is too small. */
static int32_t show_letters(const struct rf_conflict_in *in, struct rf_conflict_out *out)
{
    for (uint8_t c = 0; c < 26; c++) {
        uint8_t letter = (uint8_t)('a' + c);
        for (uint32_t i = 0; i < 1000 && rf_value(in, 0)->bytes.data[c] != 0; i++) {
            rf_put(out, &letter, 1);
        }
    }
    return RF_OK;
}

static int32_t keep_nothing(const struct rf_conflict_in *in, struct rf_conflict_out *out)
{
    (void)in;
    (void)out;
    return RF_OK;
}

static int32_t keep_another(const struct rf_conflict_in *in, struct rf_conflict_out *out)
{
    return rf_keep(out, in->n_values);
}

static int32_t keep_twice(const struct rf_conflict_in *in, struct rf_conflict_out *out)
{
    (void)in;
    rf_keep(out, 0);
    return rf_keep(out, 0);
}

static int32_t keep_and_put(const struct rf_conflict_in *in, struct rf_conflict_out *out)
{
    (void)in;
    rf_keep(out, 0);
    return rf_put(out, "x", 1);
}

static int32_t grow(const struct rf_conflict_in *in, struct rf_conflict_out *out)
{
    (void)in;
    out->put = out->capacity + 1;
    out->has_value = 1;
    return RF_OK;
}

static const struct rf_conflict_ops three = {.size = sizeof(three), .merge = keep_three};
static const struct rf_conflict_ops largest = {.size = sizeof(largest), .merge = keep_largest};
static const struct rf_conflict_ops letters = {.size = sizeof(letters),
                                               .capabilities = RF_MERGES,
                                               .merge = unite,
                                               .change = add_letter,
                                               .show = show_letters};

/* ---- Helpers ------------------------------------------------------------------------------ */

static enum rf_store_status write_as(struct rf_plugin_use *use, struct rf_row *row, uint64_t store,
                                     const char *value, const struct rf_row *seen, bool sees_all)
{
    struct rf_buf context = {0};
    struct rf_row after = {0};
    if (seen != NULL) {
        rf_set_context(seen, &context);
    }
    struct rf_set_write  write = {.dot = {rf_set_stamp(row, rf_buf_slice(&context), 10), store},
                                  .value = rf_slice_str(value),
                                  .context = rf_buf_slice(&context)};
    enum rf_store_status status = rf_conflict_update(use, row, &write, sees_all, NOW, &after);
    if (status == RF_STORE_UPDATED) {
        rf_blob_drop(row->blob);
        *row = after;
    } else {
        rf_blob_drop(after.blob);
    }
    rf_buf_fini(&context);
    return status;
}

/* What a reader gets, like "a,b"; NULL: the status is another one. */
static const char *shown(struct rf_plugin_use *use, const struct rf_row *row,
                         enum rf_store_status expected)
{
    static char            text[8192];
    struct rf_shown_values values;
    size_t                 size = 0;
    assert_int_equal(expected, rf_conflict_show(use, row, NOW, &values));
    for (uint32_t i = 0; i < values.n; i++) {
        struct rf_slice bytes = values.list[i].value.bytes;
        assert_true(size + bytes.size + 2 < sizeof(text));
        text[size] = ',';
        size += i != 0;
        memcpy(text + size, bytes.data, bytes.size);
        size += bytes.size;
    }
    text[size] = 0;
    rf_shown_values_fini(&values);
    return text;
}

static struct rf_row empty(void)
{
    return (struct rf_row){.key = rf_slice_str("k")};
}

/* ---- Cases -------------------------------------------------------------------------------- */

/* The plugin refuses a fourth sibling; a write that has seen the others replaces them. */
static void a_plugin_limits_siblings(void **state)
{
    (void)state;
    struct rf_plugin_use use = {.ops = &three, .plugin = "three"};
    struct rf_row        row = empty();
    assert_int_equal(RF_STORE_UPDATED, write_as(&use, &row, 1, "a", NULL, false));
    assert_int_equal(RF_STORE_UPDATED, write_as(&use, &row, 1, "b", NULL, false));
    assert_int_equal(RF_STORE_UPDATED, write_as(&use, &row, 1, "c", NULL, false));
    assert_int_equal(RF_STORE_TOO_MANY, write_as(&use, &row, 1, "d", NULL, false));
    assert_string_equal("a,b,c", shown(&use, &row, RF_STORE_FOUND));
    assert_int_equal(RF_STORE_UPDATED, write_as(&use, &row, 1, "d", &row, false));
    assert_string_equal("d", shown(&use, &row, RF_STORE_FOUND));
    rf_blob_drop(row.blob);
}

/* A value that the plugin drops at a write is gone for all owners; one that it hides from a reader stays stored. */
static void a_plugin_chooses(void **state)
{
    (void)state;
    struct rf_plugin_use use = {.ops = &largest, .plugin = "largest"};
    struct rf_row        a = empty(), b = empty(), both;
    assert_int_equal(RF_STORE_UPDATED, write_as(&use, &a, 1, "7", NULL, false));
    struct rf_row before = a;
    rf_blob_take(before.blob);
    assert_int_equal(RF_STORE_UPDATED, write_as(&use, &a, 1, "3", NULL, false)); /* superseded */
    assert_string_equal("7", shown(NULL, &a, RF_STORE_FOUND));
    assert_int_equal(RF_STORE_UPDATED, write_as(&use, &a, 1, "8", NULL, false));
    assert_rc_ok(rf_row_join(&before, &a, &both));
    assert_string_equal("8", shown(NULL, &both, RF_STORE_FOUND));
    rf_blob_drop(both.blob);
    assert_int_equal(RF_STORE_UPDATED, write_as(&use, &b, 2, "9", NULL, false));
    assert_rc_ok(rf_row_join(&a, &b, &both));
    assert_string_equal("9", shown(&use, &both, RF_STORE_FOUND));
    assert_string_equal("9,8", shown(NULL, &both, RF_STORE_FOUND));
    rf_blob_drop(both.blob);
    rf_blob_drop(before.blob);
    rf_blob_drop(a.blob);
    rf_blob_drop(b.blob);
}

/* Two owners change a merging value at the same time: readers get both changes, and the next write of either owner
 * contains all that this one has. */
static void merging_writes_lose_nothing(void **state)
{
    (void)state;
    struct rf_plugin_use use = {.ops = &letters, .plugin = "letters"};
    struct rf_row        a = empty(), b = empty(), both;
    struct rf_set        set;
    assert_int_equal(RF_STORE_UPDATED, write_as(&use, &a, 1, "a", NULL, false));
    assert_int_equal(RF_STORE_UPDATED, write_as(&use, &b, 2, "b", NULL, false));
    assert_int_equal(RF_STORE_UPDATED, write_as(&use, &b, 2, "c", &a, false)); /* it lacks "a" */
    assert_rc_ok(rf_row_join(&a, &b, &both));
    const char *text = shown(&use, &both, RF_STORE_FOUND);
    assert_int_equal(3000, strlen(text));
    assert_true(text[0] == 'a' && text[1000] == 'b' && text[2999] == 'c');
    assert_int_equal(RF_STORE_UPDATED, write_as(&use, &both, 1, "d", NULL, false));
    assert_rc_ok(rf_set_open(&both, &set));
    assert_int_equal(1, set.n_values);
    assert_int_equal(4000, strlen(shown(&use, &both, RF_STORE_FOUND)));
    assert_int_equal(RF_STORE_BAD_VALUE, write_as(&use, &both, 1, "ab", NULL, false));
    assert_int_equal(RF_STORE_NEEDS_ALL, write_as(&use, &both, 1, "?", NULL, false));
    assert_int_equal(RF_STORE_UPDATED, write_as(&use, &both, 1, "?", NULL, true));
    use.off = 1;
    assert_int_equal(RF_STORE_PLUGIN_OFF, write_as(&use, &both, 1, "e", NULL, false));
    (void)shown(&use, &both, RF_STORE_PLUGIN_OFF);
    rf_blob_drop(both.blob);
    rf_blob_drop(a.blob);
    rf_blob_drop(b.blob);
}

/* A merged value lives as long as the last of its parts: a change with a short life deletes no other one, whatever the order. */
static void a_short_life_deletes_no_other_change(void **state)
{
    (void)state;
    struct rf_plugin_use use = {.ops = &letters, .plugin = "letters"};
    const uint64_t       lives[][4] = {{0, NOW + 60, NOW + 5, 0},
                                       {NOW + 60, 0, NOW + 5, 0},
                                       {NOW + 5, NOW + 60, NOW + 7, NOW + 60}};
    for (size_t i = 0; i < sizeof(lives) / sizeof(lives[0]); i++) {
        struct rf_row row = empty();
        for (uint32_t part = 0; part < 3; part++) {
            struct rf_row       after = {0};
            struct rf_set_write write = {.dot = {10 + part, 1 + part},
                                         .value = rf_slice_str("a"),
                                         .expiry_ms = lives[i][part]};
            assert_int_equal(RF_STORE_UPDATED,
                             rf_conflict_update(&use, &row, &write, false, NOW, &after));
            rf_blob_drop(row.blob);
            row = after;
        }
        assert_int_equal(lives[i][3], row.expiry_ms);
        rf_blob_drop(row.blob);
    }
}

/* A wrong answer changes nothing and is counted. Without the plugin all siblings stay. */
static void wrong_answers_are_refused(void **state)
{
    (void)state;
    int32_t (*const wrong[])(const struct rf_conflict_in *, struct rf_conflict_out *) = {
        keep_nothing, keep_another, keep_twice, keep_and_put, grow};
    rf_log_setup((enum rf_log_level)(RF_LOG_ERROR + 1), NULL);
    for (size_t i = 0; i < sizeof(wrong) / sizeof(wrong[0]); i++) {
        const struct rf_conflict_ops ops = {.size = sizeof(ops), .merge = wrong[i]};
        struct rf_plugin_use         use = {.ops = &ops, .plugin = "wrong"};
        struct rf_row                row = empty();
        assert_int_equal(RF_STORE_UPDATED, write_as(&use, &row, 1, "a", NULL, false));
        assert_int_equal(RF_STORE_PLUGIN_FAILED, write_as(&use, &row, 1, "b", NULL, false));
        assert_string_equal("a", shown(&use, &row, RF_STORE_FOUND));
        assert_int_equal(1, use.failures[RF_OP_MERGE]);
        use.off = 1;
        assert_int_equal(RF_STORE_UPDATED, write_as(&use, &row, 1, "b", NULL, false));
        assert_string_equal("a,b", shown(&use, &row, RF_STORE_FOUND));
        rf_blob_drop(row.blob);
    }
}

/* Readers get equal values once, and no expired ones. */
static void equal_values_are_shown_once(void **state)
{
    (void)state;
    struct rf_row       row = empty(), after;
    struct rf_set_write write = {.dot = {5, 1}, .value = rf_slice_str("old"), .expiry_ms = NOW};
    assert_int_equal(RF_STORE_UPDATED, rf_conflict_update(NULL, &row, &write, false, 1, &row));
    assert_int_equal(RF_STORE_UPDATED, write_as(NULL, &row, 1, "a", NULL, false));
    assert_int_equal(RF_STORE_UPDATED, write_as(NULL, &row, 2, "a", NULL, false));
    assert_string_equal("a", shown(NULL, &row, RF_STORE_FOUND));
    write = (struct rf_set_write){.dot = {99, 1}, .is_delete = true, .replaces_all = false};
    assert_int_equal(RF_STORE_UPDATED, rf_conflict_update(NULL, &row, &write, false, NOW, &after));
    assert_string_equal("a", shown(NULL, &after, RF_STORE_FOUND)); /* it had seen nothing */
    struct rf_row nothing = empty();
    (void)shown(NULL, &nothing, RF_STORE_ABSENT);
    rf_blob_drop(after.blob);
    rf_blob_drop(row.blob);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_plugin_limits_siblings),
        cmocka_unit_test(a_plugin_chooses),
        cmocka_unit_test(merging_writes_lose_nothing),
        cmocka_unit_test(wrong_answers_are_refused),
        cmocka_unit_test(a_short_life_deletes_no_other_change),
        cmocka_unit_test(equal_values_are_shown_once),
    };
    return cmocka_run_group_tests_name("conflict", tests, NULL, NULL);
}
