/* Uses what the manual promises a policy in C++. Readers get the counts of a word's letters; some words make the call fail. */
#include <ringfort/json.h>

#include <algorithm>
#include <charconv>
#include <deque>
#include <functional>
#include <list>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <unordered_map>
#include <vector>

struct alignas(256) wide {
    char byte;
};

static int32_t merge(const rf_conflict_in *in, rf_conflict_out *out)
{
    return rf_keep(out, in->n_values - 1);
}

static int32_t show(const rf_conflict_in *in, rf_conflict_out *out)
{
    rf_bytes    bytes = rf_value(in, 0)->bytes;
    std::string text(bytes.data, bytes.data + bytes.size);
    if (text == "index") {
        text += text.at(99);
    } else if (text == "memory") {
        text.resize(RF_ARENA_MAX);
    } else if (text == "nothing") {
        text = std::optional<std::string>().value();
    }
    std::deque<char>          letters(text.begin(), text.end());
    std::list<char>           listed(letters.begin(), letters.end());
    auto                      counts = std::make_shared<std::unordered_map<std::string, int>>();
    std::function<void(char)> count = [counts](char letter) { ++(*counts)[{letter}]; };
    std::for_each(listed.begin(), listed.end(), count);

    std::string result;
    for (const auto &[letter, n] : std::map<std::string, int>(counts->begin(), counts->end())) {
        result += letter + "=" + std::to_string(n) + " ";
    }
    std::stable_sort(text.begin(), text.end());
    std::vector<wide>  aligned(text.size());
    volatile uintptr_t address = reinterpret_cast<uintptr_t>(aligned.data());
    char               digits[32] = "4";
    int                parts = 0;
    std::from_chars(digits, digits + 1, parts);
    double number = static_cast<double>(text.size() + address % 256) / parts;
    result += text + " " + std::string(digits, std::to_chars(digits, digits + 32, number).ptr);
    rf_json_writer writer = rf_json_write_to(out);
    rf_json_put_string(&writer, rf_json_bytes(result.c_str()));
    return RF_OK;
}

RF_CONFLICT_PLUGIN("my-plugin", "0.1.0", .merge = merge, .show = show);
