/* Texts for ringfort/json.h and conflict-json-merge. Jansson says which of them are JSON, and what they mean. */
#include "fuzz.h"

#include <jansson.h>
#include <math.h>

#include "../unit/conflict_util.h"

/* NOLINTNEXTLINE(bugprone-suspicious-include): so that the sanitizers check it */
#include "../../plugins/conflict-json-merge/conflict_json_merge.c"

static json_t *load(struct rf_bytes text, json_error_t *error)
{
    return json_loadb((const char *)text.data, text.size, JSON_DECODE_ANY | JSON_ALLOW_NUL, error);
}

static void copy_quoted(struct rf_json_quoted string, struct rf_json_writer *writer,
                        void (*put)(struct rf_json_writer *writer, struct rf_bytes content))
{
    char *content = calloc(string.size + 1, 1);
    put(writer, rf_json_decode(string, content));
    require(content[string.size] == 0 &&
            rf_json_equals(string, content) == (strlen(content) == string.size));
    free(content);
}

static void copy_scalar(struct rf_json *json, struct rf_json_writer *writer)
{
    struct rf_json  as_integer = *json, as_double = *json;
    struct rf_bytes text;
    int64_t         integer = 0;
    double          number = 0;
    if (!rf_json_read_value(json, &text)) {
        return;
    }
    if (rf_json_read_double(&as_double, &number)) {
        char  *digits = strndup((const char *)text.data, text.size);
        double exact = strtod(digits, NULL);
        require(fabs(exact) > 1e308 ? fabs(number) > 1e307
                                    : fabs(number - exact) <= fabs(exact) * 4e-15 + 1e-322);
        require(number == exact || text.size > 15 || strpbrk(digits, "eE") != NULL);
        free(digits);
    }
    if (rf_json_read_integer(&as_integer, &integer)) {
        rf_json_put_integer(writer, integer);
    } else {
        rf_json_put_value(writer, text);
    }
}

/* NOLINTNEXTLINE(misc-no-recursion): the reader limits the depth */
static void copy_value(struct rf_json *json, struct rf_json_writer *writer)
{
    struct rf_json_quoted string;
    enum rf_json_type     type = rf_json_peek(json);
    if (type == RF_JSON_OBJECT && rf_json_read_object(json)) {
        rf_json_put_open(writer, '{');
        while (rf_json_next_member(json, &string)) {
            copy_quoted(string, writer, rf_json_put_name);
            copy_value(json, writer);
        }
        rf_json_put_close(writer, '}');
    } else if (type == RF_JSON_ARRAY && rf_json_read_array(json)) {
        rf_json_put_open(writer, '[');
        while (rf_json_next_element(json)) {
            copy_value(json, writer);
        }
        rf_json_put_close(writer, ']');
    } else if (type == RF_JSON_STRING && rf_json_read_string(json, &string)) {
        copy_quoted(string, writer, rf_json_put_string);
    } else {
        copy_scalar(json, writer);
    }
}

static int32_t copy(const struct rf_conflict_in *in, struct rf_conflict_out *out)
{
    struct rf_json        json = rf_json_begin(in->sent);
    struct rf_json_writer writer = rf_json_write_to(out);
    copy_value(&json, &writer);
    return rf_json_end(&json) ? RF_OK : rf_json_refuse(&json, &out->error, "no");
}

static int32_t quote(const struct rf_conflict_in *in, struct rf_conflict_out *out)
{
    struct rf_json_writer writer = rf_json_write_to(out);
    rf_json_put_string(&writer, in->sent);
    return RF_OK;
}

/* Frees the answer. @param expected NULL: any JSON */
static void require_means(struct answer answer, const json_t *expected)
{
    require(answer.rc == RF_OK);
    json_t *found = load(answer.bytes, NULL);
    require(found != NULL && (expected == NULL || json_equal(found, expected)));
    json_decref(found);
    free_answer(&answer);
}

/* Clients get the object without its null fields. */
static void check_plugin(struct rf_conflict_in in, json_t *root)
{
    struct answer stored = call_conflict(change, in);
    require(stored.rc == (json_is_object(root) ? (int)RF_OK : (int)RF_BAD_VALUE));
    if (stored.rc == RF_OK) {
        const char *name = NULL;
        json_t     *value = NULL;
        void       *next = NULL;
        json_object_foreach_safe (root, next, name, value) {
            if (json_is_null(value)) {
                json_object_del(root, name);
            }
        }
        in.values = &(struct rf_value){.bytes = stored.bytes};
        in.n_values = 1;
        require_means(call_conflict(show, in), root);
    }
    free_answer(&stored);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static const struct options options = {.max_size = 1 << 20};
    /* Cut off below the plugin's limits. */
    struct rf_conflict_in in = {.options = &options, .sent = {data, size < 40000 ? size : 40000}};
    struct rf_json        json = rf_json_begin(in.sent);
    json_error_t          error;
    json_t               *root = load(in.sent, &error);
    struct answer         copied = call_conflict(copy, in);
    bool                  valid = rf_json_end(&json);
    require(valid == (copied.rc == RF_OK) && json.at <= size);
    require_means(call_conflict(quote, in), NULL);
    if (!valid) { /* Jansson overlooks a NUL behind a number or a word */
        require(root == NULL || strstr(json.error, "too deeply") != NULL || data[json.at] == 0);
        check_plugin(in, NULL);
    } else if (root == NULL) { /* limits of Jansson */
        require(json_error_code(&error) == json_error_numeric_overflow ||
                json_error_code(&error) == json_error_null_byte_in_key);
    } else {
        require_means(call_conflict(copy, in), root);
        check_plugin(in, root);
    }
    free_answer(&copied);
    json_decref(root);
    return 0;
}
