/* The terms of an item. One pass validates the value and finds all fields. The array of a `*` is then read a second time. */
#include "index_json.h"

#define MISSING UINT64_MAX
#define LEVELS_ON_STACK 1024u

struct search {
    const struct rf_index_in *in;
    struct fields             fields;
    /* The offset of each field's value, or MISSING. For the field with the `*`, the first pass finds the array. */
    uint64_t found[FIELDS_MAX];
    /* For skip_value: a bit for each open container, which is set for an object. */
    uint8_t *is_object;
    uint64_t n_levels;
    uint8_t  first_levels[LEVELS_ON_STACK / 8];
};

/* Makes room for the deepest nesting that the value can have. */
static bool grow_levels(struct search *search)
{
    uint64_t size = search->in->value.size / 8 + 1;
    uint8_t *levels = rf_alloc(search->in->arena, size, 1);
    if (levels == NULL) {
        return false;
    }
    memcpy(levels, search->is_object, search->n_levels / 8);
    search->is_object = levels;
    search->n_levels = 8 * size;
    return true;
}

/* Validates and skips a value. Unlike rf_json_read_value() it has no nesting limit, which would silently leave valid items out of the index.
 * It counts the levels itself, and shows the reader at most one. */
static void skip_value(struct search *search, struct rf_json *json)
{
    uint32_t              outer_depth = json->depth_;
    uint64_t              n_open = 0;
    struct rf_json_quoted string;
    struct rf_bytes       text;
    do {
        enum rf_json_type type = rf_json_peek(json);
        if (type == RF_JSON_STRING) {
            rf_json_read_string(json, &string);
        } else if (type != RF_JSON_OBJECT && type != RF_JSON_ARRAY) {
            rf_json_read_value(json, &text);
        } else if (n_open < search->n_levels || grow_levels(search)) {
            uint8_t *byte = &search->is_object[n_open / 8];
            uint32_t bit = 1u << n_open++ % 8;
            *byte =
                (uint8_t)((bit == 1 ? 0 : *byte & (bit - 1)) | (type == RF_JSON_OBJECT ? bit : 0));
            (void)(type == RF_JSON_OBJECT ? rf_json_read_object(json) : rf_json_read_array(json));
        } else {
            json->error = "the arena is full";
        }
        for (; n_open != 0 && json->error == NULL; n_open--) {
            bool is_object = (search->is_object[(n_open - 1) / 8] >> (n_open - 1) % 8 & 1) != 0;
            json->depth_ = outer_depth + 1;
            if (is_object ? rf_json_next_member(json, &string) : rf_json_next_element(json)) {
                break;
            }
        }
    } while (n_open != 0 && json->error == NULL);
}

/* Returns the fields among `wanted` whose step at this depth names the member, or the position if `name` is NULL. */
static uint32_t select_fields(const struct fields *fields, uint32_t wanted, uint32_t depth,
                              const struct rf_json_quoted *name, uint64_t position)
{
    uint32_t selected = 0;
    for (uint32_t i = 0; wanted >> i != 0; i++) {
        const struct step *step = &fields->list[i].steps[depth];
        if ((wanted >> i & 1) != 0 &&
            (name == NULL ? step->position == position
                          : step->name.size == name->size &&
                                rf_json_equals(*name, (const char *)step->name.data))) {
            selected |= 1u << i;
        }
    }
    return selected;
}

/* Reads one value, to which the first `depth` steps of the fields in the bit mask `wanted` lead. */
/* NOLINTNEXTLINE(misc-no-recursion): at most STEPS_MAX levels deep */
static void find_fields(struct search *search, struct rf_json *json, uint32_t wanted,
                        uint32_t depth)
{
    const struct fields *fields = &search->fields;
    for (uint32_t i = 0; wanted >> i != 0; i++) {
        if ((wanted >> i & 1) != 0) { /* this also forgets an earlier member of the same name */
            bool has_arrived = depth == fields->list[i].n_steps ||
                               (i == fields->star_field && depth == fields->star_step);
            search->found[i] = has_arrived ? json->at : MISSING;
            wanted &= ~((uint32_t)has_arrived << i);
        }
    }
    enum rf_json_type type = wanted == 0 ? RF_JSON_NONE : rf_json_peek(json);
    if (type == RF_JSON_OBJECT) {
        struct rf_json_quoted name = {0};
        rf_json_read_object(json);
        while (rf_json_next_member(json, &name)) {
            find_fields(search, json, select_fields(fields, wanted, depth, &name, 0), depth + 1);
        }
    } else if (type == RF_JSON_ARRAY) {
        rf_json_read_array(json);
        for (uint64_t i = 0; rf_json_next_element(json); i++) {
            find_fields(search, json, select_fields(fields, wanted, depth, NULL, i), depth + 1);
        }
    } else {
        skip_value(search, json);
    }
}

static struct rf_json reader_at(const struct search *search, uint64_t offset)
{
    struct rf_json json = begin_reading(search->in->value);
    json.at = offset;
    return json;
}

/* Appends the values of the fields from `first` up to `end`. Returns false if the index's first field is missing, so that there is no term. */
static bool append_fields(const struct search *search, uint32_t first, uint32_t end,
                          struct term *term)
{
    const struct options *options = search->in->options;
    for (uint32_t i = first; i < end && i < FIELDS_MAX; i++) {
        struct rf_json json = reader_at(search, search->found[i]);
        struct scalar  scalar;
        if (search->found[i] != MISSING && encode_scalar(&json, options->fold_case != 0, &scalar)) {
            term_append(term, scalar.bytes, scalar.size);
        } else if (i != 0) {
            term->bytes[term->size++] = TAG_NULL;
        } else {
            return false;
        }
    }
    return true;
}

/* Makes a term for each element of the array. Without elements, the field counts as missing. */
static void index_elements(struct search *search, struct rf_index_out *out)
{
    uint32_t       star = search->fields.star_field;
    struct rf_json json = reader_at(search, search->found[star]);
    struct term    term, after;
    term.size = after.size = 0;
    if (!append_fields(search, 0, star, &term) ||
        !append_fields(search, star + 1, search->fields.n, &after)) {
        return;
    }
    uint32_t before_size = term.size;
    bool     has_element =
        search->found[star] != MISSING && rf_json_read_array(&json) && rf_json_next_element(&json);
    search->found[star] = MISSING;
    do {
        if (has_element) {
            find_fields(search, &json, 1u << star, search->fields.star_step + 1);
        }
        term.size = before_size;
        if (append_fields(search, star, star + 1, &term)) {
            term_append(&term, after.bytes, after.size);
            rf_term(out, term.bytes, term.size);
        }
    } while (has_element && rf_json_next_element(&json));
}

int32_t index_json_terms(const struct rf_index_in *in, struct rf_index_out *out)
{
    const struct options *options = in->options;
    struct rf_json        json = begin_reading(in->value);
    struct search         search;
    struct term           term;
    const char           *problem = fields_parse(options->fields, &search.fields);
    if (problem != NULL) {
        return rf_fail(&out->error, RF_BAD_OPTIONS, problem);
    }
    search.in = in;
    search.is_object = search.first_levels;
    search.n_levels = LEVELS_ON_STACK;
    find_fields(&search, &json, (1u << search.fields.n) - 1, 0);
    if (!rf_json_end(&json)) {
        return RF_OK;
    }
    term.size = 0;
    if (search.fields.star_field != FIELDS_MAX) {
        index_elements(&search, out);
    } else if (append_fields(&search, 0, search.fields.n, &term)) {
        rf_term(out, term.bytes, term.size);
    }
    return RF_OK;
}
