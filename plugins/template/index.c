/* my-plugin: a secondary index of the space-separated words in a value. The query {"word": "mug"} finds the items with that word. */
#include <ringfort/index_plugin.h>
#include <ringfort/json.h>

#define WORD_MAX 100u /* bytes; longer words are not indexed */

static int32_t terms(const struct rf_index_in *in, struct rf_index_out *out)
{
    uint64_t start = 0;
    for (uint64_t at = 0; at <= in->value.size; at++) {
        if (at == in->value.size || in->value.data[at] == ' ') {
            if (at != start && at - start <= WORD_MAX) {
                rf_term(out, in->value.data + start, at - start);
            }
            start = at + 1;
        }
    }
    return RF_OK;
}

static int32_t query(const struct rf_index_in *in, struct rf_index_out *out)
{
    struct rf_json        json = rf_json_begin(in->value);
    struct rf_json_quoted name, word;
    uint8_t               term[WORD_MAX];
    if (rf_json_read_object(&json) && rf_json_next_member(&json, &name) &&
        rf_json_equals(name, "word") && rf_json_read_string(&json, &word) &&
        word.size <= WORD_MAX && !rf_json_next_member(&json, &name) && rf_json_end(&json)) {
        return rf_match_term(out, term, rf_json_decode(word, term).size);
    }
    return rf_fail(&out->error, RF_BAD_VALUE,
                   "write {\"word\": \"mug\"}, with a word of up to 100 bytes");
}

/* Raise `format` whenever a change gives any value other terms. */
RF_INDEX_PLUGIN("my-plugin", "0.1.0", .format = 1, .terms = terms, .query = query);
RF_EXAMPLE(value, "blue mug");
RF_EXAMPLE(query, "{\"word\": \"mug\"}");
