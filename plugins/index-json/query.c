/* Converts `where` into a range of terms. */
#include "index_json.h"

#define NAME_SHOWN 40u /* bytes of a client's text in an error */

enum comparison { NONE, EQUAL, GT, GTE, LT, LTE, PREFIX };

/* What the query says about one field. EQUAL and PREFIX use only `low`. */
struct condition {
    enum comparison low_comparison, high_comparison;
    struct scalar   low, high;
};

struct query {
    struct rf_json   json;
    struct fields    fields;
    bool             fold_case;
    struct condition conditions[FIELDS_MAX];
    struct rf_bytes  subject; /* the name that an error is about; may be empty */
};

/* The first tag of a value's type, and the first one after that type. */
static uint8_t type_start(uint8_t tag)
{
    return tag == TAG_TRUE                          ? TAG_FALSE
           : tag == TAG_ZERO || tag == TAG_POSITIVE ? TAG_NEGATIVE
                                                    : tag;
}

static uint8_t type_end(uint8_t tag)
{
    uint8_t end = tag;
    while (type_start(end) == type_start(tag)) {
        end++;
    }
    return end;
}

/* ---- Parsing. These functions return NULL, or what is wrong with query->subject. ----------- */

static const char *parse_value(struct query *query, struct scalar *ret_value)
{
    if (!encode_scalar(&query->json, query->fold_case, ret_value)) {
        return "needs a string, number, boolean or null";
    }
    return ret_value->is_exact ? NULL
           : ret_value->bytes[0] == TAG_STRING
               ? "has a string of more than 2048 bytes"
               : "has a number with too many digits, or too large an exponent";
}

static enum comparison comparison_named(struct rf_json_quoted name)
{
    static const char *const names[] = {
        [GT] = "gt", [GTE] = "gte", [LT] = "lt", [LTE] = "lte", [PREFIX] = "prefix"};
    for (enum comparison i = GT; i <= PREFIX; i++) {
        if (rf_json_equals(name, names[i])) {
            return i;
        }
    }
    return NONE;
}

static const char *parse_operators(struct query *query, struct condition *condition)
{
    struct rf_json_quoted name = {0};
    rf_json_read_object(&query->json);
    while (rf_json_next_member(&query->json, &name)) {
        enum comparison  comparison = comparison_named(name);
        bool             is_high = comparison == LT || comparison == LTE;
        enum comparison *slot = is_high ? &condition->high_comparison : &condition->low_comparison;
        if (comparison == NONE) {
            query->subject = name.raw;
            return "is not an operator";
        }
        if (*slot != NONE) {
            return is_high ? "has two upper bounds" : "has two lower bounds";
        }
        *slot = comparison;
        const char *problem = parse_value(query, is_high ? &condition->high : &condition->low);
        if (problem != NULL) {
            return problem;
        }
    }
    bool has_low = condition->low_comparison != NONE, has_high = condition->high_comparison != NONE;
    if (condition->low_comparison == PREFIX) {
        return has_high                                ? "has a prefix and a bound"
               : condition->low.bytes[0] != TAG_STRING ? "has a prefix that is not a string"
                                                       : NULL;
    }
    if (has_low && has_high &&
        type_start(condition->low.bytes[0]) != type_start(condition->high.bytes[0])) {
        return "has bounds of different types";
    }
    return has_low || has_high ? NULL : "has no operator";
}

static bool is_given(const struct condition *condition)
{
    return condition->low_comparison != NONE || condition->high_comparison != NONE;
}

/* Returns the condition of the field with this pointer, or NULL. */
static struct condition *condition_named(struct query *query, struct rf_json_quoted name)
{
    uint8_t decoded[FIELDS_TEXT_SIZE];
    for (uint32_t i = 0; i < query->fields.n; i++) {
        struct rf_bytes pointer = query->fields.list[i].pointer;
        if (name.size == pointer.size && rf_compare(rf_json_decode(name, decoded), pointer) == 0) {
            return &query->conditions[i];
        }
    }
    return NULL;
}

static const char *parse_member(struct query *query, struct rf_json_quoted name)
{
    struct condition *condition = condition_named(query, name);
    query->subject = name.raw;
    if (condition == NULL) {
        return name.size != 0 && name.raw.data[0] != '/' && name.raw.data[0] != '\\'
                   ? "is not a field of this index; fields start with a slash"
                   : "is not a field of this index";
    }
    if (is_given(condition)) {
        return "occurs twice";
    }
    if (rf_json_peek(&query->json) == RF_JSON_OBJECT) {
        return parse_operators(query, condition);
    }
    condition->low_comparison = EQUAL;
    return parse_value(query, &condition->low);
}

static const char *parse_query(struct query *query)
{
    struct rf_json_quoted name = {0};
    const char           *problem = NULL;
    rf_json_read_object(&query->json);
    while (problem == NULL && rf_json_next_member(&query->json, &name)) {
        problem = parse_member(query, name);
    }
    if (query->json.error != NULL || (problem == NULL && !rf_json_end(&query->json))) {
        query->subject.size = 0;
        return "`where` must be a JSON object";
    }
    for (uint32_t i = 1; problem == NULL && i < query->fields.n; i++) {
        if (is_given(&query->conditions[i]) && query->conditions[i - 1].low_comparison != EQUAL) {
            query->subject = query->fields.list[i - 1].pointer;
            problem = "needs one value, because a later field is given";
        }
    }
    return problem;
}

/* ---- Errors ------------------------------------------------------------------------------- */

/* Appends up to `most` bytes, as far as they fit, and only whole characters. */
static void say_bytes(struct rf_error *error, struct rf_bytes text, uint64_t most)
{
    size_t   at = strlen(error->text);
    uint64_t room = sizeof(error->text) - 1 - at;
    uint64_t size = text.size < most ? text.size : most;
    size = size < room ? size : room;
    while (size != 0 && size < text.size && (text.data[size] & 0xc0) == 0x80) {
        size--;
    }
    memcpy(error->text + at, text.data, size);
    error->text[at + size] = 0;
}

static void say(struct rf_error *error, const char *text)
{
    say_bytes(error, rf_json_bytes(text), UINT64_MAX);
}

static int32_t refuse(const struct query *query, const char *problem, struct rf_error *error)
{
    error->text[0] = 0;
    if (query->subject.size != 0) {
        say(error, "\"");
        say_bytes(error, query->subject, NAME_SHOWN);
        say(error, query->subject.size > NAME_SHOWN ? "...\" " : "\" ");
    }
    say(error, problem);
    for (uint32_t i = 0; i < query->fields.n; i++) {
        say(error, i == 0 ? ". The form is {\"" : ", \"");
        say_bytes(error, query->fields.list[i].pointer, UINT64_MAX);
        say(error, "\": VALUE");
    }
    say(error, query->fields.n == 1 ? "}. VALUE" : "}. Later fields are optional. The last VALUE");
    say(error, " may be {\"gte\": A, \"lt\": B}, with gt, gte, lt, lte or prefix");
    return RF_BAD_VALUE;
}

/* ---- The range ---------------------------------------------------------------------------- */

/* Matches the terms that continue `low` with a value within the condition's bounds. A missing bound is the limit of the other one's type. */
static int32_t match_bounds(const struct condition *condition, struct term *low,
                            struct rf_index_out *out)
{
    struct term high;
    high.size = 0;
    term_append(&high, low->bytes, low->size);
    if (condition->low_comparison == NONE) {
        low->bytes[low->size++] = type_start(condition->high.bytes[0]);
    } else {
        term_append(low, condition->low.bytes, condition->low.size);
    }
    if (condition->low_comparison == GT) {
        low->bytes[low->size++] = TAG_END; /* after every value of the next field */
    }
    if (condition->high_comparison == NONE) {
        high.bytes[high.size++] = type_end(condition->low.bytes[0]);
    } else {
        term_append(&high, condition->high.bytes, condition->high.size);
    }
    return rf_match_range(out, (struct rf_bytes){low->bytes, low->size},
                          (struct rf_bytes){high.bytes, high.size},
                          condition->high_comparison == LTE ? RF_HIGH_PREFIX : RF_BELOW_HIGH);
}

static int32_t match(const struct query *query, struct rf_index_out *out)
{
    const struct condition *next = query->conditions, *end = next + query->fields.n;
    struct term             term;
    for (term.size = 0; next < end && next->low_comparison == EQUAL; next++) {
        term_append(&term, next->low.bytes, next->low.size);
    }
    if (next == end) {
        return rf_match_term(out, term.bytes, term.size);
    }
    if (next->low_comparison == PREFIX) {
        term_append(&term, next->low.bytes, next->low.size - 1); /* without its terminator */
    } else if (is_given(next)) {
        return match_bounds(next, &term, out);
    }
    return rf_match_prefix(out, term.bytes, term.size);
}

int32_t index_json_query(const struct rf_index_in *in, struct rf_index_out *out)
{
    const struct options *options = in->options;
    struct query          query;
    const char           *problem = fields_parse(options->fields, &query.fields);
    if (problem != NULL) {
        return rf_fail(&out->error, RF_BAD_OPTIONS, problem);
    }
    query.json = begin_reading(in->value);
    query.fold_case = options->fold_case != 0;
    query.subject = rf_json_bytes("");
    for (uint32_t i = 0; i < FIELDS_MAX; i++) {
        query.conditions[i].low_comparison = query.conditions[i].high_comparison = NONE;
    }
    problem = parse_query(&query);
    return problem == NULL ? match(&query, out) : refuse(&query, problem, &out->error);
}
