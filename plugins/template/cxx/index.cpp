/* my-plugin: a secondary index of the space-separated words in a value. The query {"word": "mug"} finds the items with that word. Containers
 * allocate from the call's arena, which is smaller than the largest value. */
#include <ringfort/index_plugin.h>
#include <ringfort/json.h>

#include <algorithm>
#include <string>
#include <string_view>

constexpr size_t word_max = 100; /* bytes; longer words are not indexed */

static int32_t terms(const rf_index_in *in, rf_index_out *out)
{
    std::string_view rest{reinterpret_cast<const char *>(in->value.data), in->value.size};
    while (!rest.empty()) {
        std::string_view word = rest.substr(0, rest.find(' '));
        rest.remove_prefix(std::min(word.size() + 1, rest.size()));
        if (!word.empty() && word.size() <= word_max) {
            rf_term(out, word.data(), word.size());
        }
    }
    return RF_OK;
}

static int32_t query(const rf_index_in *in, rf_index_out *out)
{
    rf_json        json = rf_json_begin(in->value);
    rf_json_quoted name{}, word{};
    if (rf_json_read_object(&json) && rf_json_next_member(&json, &name) &&
        rf_json_equals(name, "word") && rf_json_read_string(&json, &word) &&
        word.size <= word_max && !rf_json_next_member(&json, &name) && rf_json_end(&json)) {
        std::string term(word.size, ' ');
        rf_json_decode(word, term.data());
        return rf_match_term(out, term.data(), term.size());
    }
    return rf_fail(&out->error, RF_BAD_VALUE,
                   R"(write {"word": "mug"}, with a word of up to 100 bytes)");
}

/* Raise `format` whenever a change gives any value other terms. */
RF_INDEX_PLUGIN("my-plugin", "0.1.0", .format = 1, .terms = terms, .query = query);
RF_EXAMPLE(value, "blue mug");
RF_EXAMPLE(query, R"({"word": "mug"})");
