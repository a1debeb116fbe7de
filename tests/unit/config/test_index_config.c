/* The setting `indexes` of a table: its spellings, and the messages for mistakes. */
#include "test_util.h"

#include <stdio.h>

#include "config/index_config.h"
#include "config/tree_text.h"

struct parsed {
    struct rf_table_config config;
    struct rf_document     document;
    struct rf_problems     problems;
};

/* Parses a definition that ends with this text. */
static bool parse(const char *lines, struct parsed *ret_parsed)
{
    struct rf_buf text = {0};
    *ret_parsed = (struct parsed){0};
    rf_buf_printf(&text, "version: 1\ntable: t\n%s\n", lines);
    bool valid = rf_ok(rf_table_config_parse("t.yaml", rf_buf_slice(&text), &ret_parsed->config,
                                             &ret_parsed->document, &ret_parsed->problems));
    rf_buf_fini(&text);
    return valid;
}

static void free_parsed(struct parsed *parsed)
{
    rf_document_free(&parsed->document);
    rf_problems_fini(&parsed->problems);
}

static void all_spellings_give_the_same_fields(void **state)
{
    static const char *const spellings[] = {
        "/a /b/c",
        "\"/a   /b/c \"",
        "/a, /b/c",
        "/a,/b/c",
        "[/a, /b/c]",
        "\n    - /a\n    - /b/c",
        "|\n    /a\n    /b/c",
        "{fields: /a /b/c}",
        "{fields: [/a, /b/c], scope: table}",
        "{options: {fields: /a /b/c}}",
        "{plugin: index-json, options: {fields: [/a, /b/c]}}",
    };
    (void)state;
    for (size_t i = 0; i < sizeof(spellings) / sizeof(spellings[0]); i++) {
        struct parsed parsed;
        char          lines[128];
        snprintf(lines, sizeof(lines), "indexes:\n  one: %s", spellings[i]);
        if (!parse(lines, &parsed)) {
            fail_msg("%s: %s", spellings[i], parsed.problems.list[0].message);
        }
        const struct rf_index_config *index = rf_index_config_find(&parsed.config, "one");
        assert_string_equal("index-json", index->policy.plugin);
        assert_int_equal(1, index->policy.options->n_children);
        assert_string_equal("/a /b/c", rf_tree_get(index->policy.options, "fields")->text);
        assert_false(index->by_group);
        free_parsed(&parsed);
    }
}

/* A restore and `table apply --ignore-replication` write the tree back as text, which must define the same indexes. */
static void the_long_form_survives_rewriting(void **state)
{
    struct parsed first, second;
    struct rf_buf text = {0};
    (void)state;
    assert_true(parse("key_groups: {delimiter: /}\nindexes:\n  tags: /tags/*\n"
                      "  mail: {fields: /mail, fold_case: true, scope: group}\n"
                      "  near: {plugin: index-geo, options: {fields: 'lat,lon'}}",
                      &first));
    rf_buf_append_str(&text, "key_groups: {delimiter: /}\nindexes: ");
    rf_tree_write(first.config.indexes, false, &text);
    rf_buf_append(&text, "", 1);
    assert_true(parse((const char *)text.data, &second));
    const struct rf_index_config *list = second.config.index_list;
    assert_int_equal(3, second.config.n_indexes);
    assert_string_equal("/tags/*", rf_tree_get(list[0].policy.options, "fields")->text);
    assert_string_equal("true", rf_tree_get(list[1].policy.options, "fold_case")->text);
    assert_true(list[1].by_group);
    assert_string_equal("index-geo", list[2].policy.plugin);
    assert_string_equal("lat,lon", rf_tree_get(list[2].policy.options, "fields")->text);
    rf_buf_fini(&text);
    free_parsed(&first);
    free_parsed(&second);
}

static void mistakes_are_explained(void **state)
{
    static const char *const cases[][2] = {
        {"indexes: /email", "expected a map from names to fields"},
        {"indexes:\n  - a: /a", "no dash before it"},
        {"indexes: {a: email}", "'email' is not a JSON pointer"},
        {"indexes: {a: $.email}", "'$.email' is not a JSON pointer"},
        {"indexes: {a: /total desc}", "'desc' is not a JSON pointer"},
        {"indexes: {a: /a\xc2\xa0/b}", "a no-break space"},
        {"indexes: {a: /a, /b}", "the field /b stands where a name is expected"},
        {"indexes: {a: {fields: /a, /b}}", "the field /b stands where a name is expected"},
        {"indexes: {a: {options: {fields: /a, /b}}}", "the field /b stands where a name"},
        {"indexes:\n  a:", "indexes.a: the index has no fields"},
        {"indexes: {a: []}", "indexes.a: the index has no fields"},
        {"indexes: {a: {fold_case: true}}", "indexes.a: the index has no fields"},
        {"indexes: {a: [[[[[[[[[[[[[/a]]]]]]]]]]]]]}", "no nested maps or lists"},
        {"indexes: {a: {fields: {b: /a}}}", "no nested maps or lists"},
        {"indexes: {a: {fields: /a, options: {fields: /b}}}", "`fields` conflicts with `options`"},
        {"indexes: {a: {fields: /a, scop: group}}", "did you mean 'scope'"},
        {"indexes: {a: {fields: /a, scope: local}}", "expected one of table|group"},
        {"indexes: {a: {fields: /a, scope: group}}", "`scope: group` needs key groups"},
        {"indexes: {by mail: /a}", "the name of an index has up to 63 letters"},
        {"indexes: {a: /a, b: /a, c: /a, d: /a, e: /a, f: /a, g: /a, h: /a, i: /a}", "at most 8"},
        {"indexes: {a: /a}\nstorage: {plugin: storage-lmdb}", "storage-lmdb cannot have indexes"},
    };
    (void)state;
    for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
        struct parsed parsed;
        if (parse(cases[i][0], &parsed)) {
            fail_msg("%s is accepted", cases[i][0]);
        }
        if (parsed.problems.count != 1 ||
            strstr(parsed.problems.list[0].message, cases[i][1]) == NULL) {
            fail_msg("%s: %.*s", cases[i][0], (int)parsed.problems.text.size,
                     (const char *)parsed.problems.text.data);
        }
        free_parsed(&parsed);
    }
}

static void a_table_may_list_no_indexes(void **state)
{
    static const char *const lines[] = {"indexes:", "indexes: {}", "indexes: []"};
    (void)state;
    for (size_t i = 0; i < sizeof(lines) / sizeof(lines[0]); i++) {
        struct parsed parsed;
        assert_true(parse(lines[i], &parsed));
        assert_int_equal(0, parsed.config.n_indexes);
        free_parsed(&parsed);
    }
}

static void large_clusters_get_a_warning(void **state)
{
    struct parsed grouped, mixed;
    char          notice[320] = "";
    (void)state;
    assert_true(
        parse("key_groups: {delimiter: /}\nindexes: {a: {fields: /a, scope: group}}", &grouped));
    assert_true(parse("key_groups: {delimiter: /}\nindexes: {a: {fields: /a, scope: group}, b: /b}",
                      &mixed));
    assert_false(rf_indexes_config_warn(&grouped.config, 1000, notice));
    assert_false(rf_indexes_config_warn(&mixed.config, 64, notice));
    assert_true(rf_indexes_config_warn(&mixed.config, 65, notice));
    assert_non_null(strstr(notice, "the index 'b' asks all 65 nodes"));
    free_parsed(&grouped);
    free_parsed(&mixed);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(all_spellings_give_the_same_fields),
        cmocka_unit_test(the_long_form_survives_rewriting),
        cmocka_unit_test(mistakes_are_explained),
        cmocka_unit_test(a_table_may_list_no_indexes),
        cmocka_unit_test(large_clusters_get_a_warning),
    };
    return cmocka_run_group_tests_name("index_config", tests, NULL, NULL);
}
