#include "fields.h"

static bool is_separator(char c)
{
    return c == ' ' || c == '\t' || c == '\n';
}

/* RFC 6901 allows only digits, without leading zeros. */
static uint64_t position_of(struct rf_bytes name)
{
    uint64_t position = 0;
    if (name.size == 0 || name.size > 18 || (name.data[0] == '0' && name.size > 1)) {
        return NO_POSITION;
    }
    for (uint64_t i = 0; i < name.size; i++) {
        if (name.data[i] < '0' || name.data[i] > '9') {
            return NO_POSITION;
        }
        position = position * 10 + name.data[i] - '0';
    }
    return position;
}

/* Decodes the segment after the slash at *text into *names, and advances both. Returns false for an invalid escape. */
static bool parse_step(const char **text, uint8_t **names, struct step *ret_step)
{
    const char *at = *text + 1;
    uint8_t    *to = *names;
    for (; *at != 0 && *at != '/' && !is_separator(*at); at++) {
        if (*at != '~') {
            *to++ = (uint8_t)*at;
        } else if (at[1] == '0' || at[1] == '1') {
            *to++ = *++at == '0' ? '~' : '/';
        } else {
            return false;
        }
    }
    ret_step->name = (struct rf_bytes){*names, (uint64_t)(to - *names)};
    ret_step->position = position_of(ret_step->name);
    *to = 0;
    *names = to + 1;
    *text = at;
    return true;
}

/* Adds the pointer at *text to the list, and advances past it. */
static const char *parse_field(const char **text, uint8_t **names, struct fields *fields)
{
    struct field *field = &fields->list[fields->n];
    const char   *start = *text;
    if (*start != '/') {
        return "each of the `fields` is a JSON pointer, which starts with a slash: /email, or "
               "/address/city";
    }
    for (field->n_steps = 0; **text == '/'; field->n_steps++) {
        if (field->n_steps == STEPS_MAX) {
            return "a JSON pointer in `fields` has at most 16 segments";
        }
        struct step *step = &field->steps[field->n_steps];
        if (!parse_step(text, names, step)) {
            return "in a JSON pointer in `fields`, write ~0 for a tilde and ~1 for a slash";
        }
        if (step->name.size == 1 && step->name.data[0] == '*') {
            if (fields->star_field != FIELDS_MAX) {
                return "`fields` may contain only one *";
            }
            fields->star_field = fields->n;
            fields->star_step = field->n_steps;
        }
    }
    if ((*text)[-1] == ',') {
        return "separate the `fields` with spaces, not commas: /status /placed";
    }
    field->pointer = (struct rf_bytes){(const uint8_t *)start, (uint64_t)(*text - start)};
    for (uint32_t i = 0; i < fields->n; i++) {
        if (rf_compare(fields->list[i].pointer, field->pointer) == 0) {
            return "`fields` contains the same JSON pointer twice";
        }
    }
    fields->n++;
    return NULL;
}

const char *fields_parse(const char *text, struct fields *ret_fields)
{
    uint8_t *names = ret_fields->names;
    ret_fields->n = 0;
    ret_fields->star_field = FIELDS_MAX;
    ret_fields->star_step = 0;
    while (*text != 0) {
        if (is_separator(*text)) {
            text++;
            continue;
        }
        const char *problem = ret_fields->n == FIELDS_MAX ? "an index has at most four `fields`"
                                                          : parse_field(&text, &names, ret_fields);
        if (problem != NULL) {
            return problem;
        }
    }
    return ret_fields->n != 0 ? NULL
                              : "set `fields` to the JSON pointers of up to four fields, separated "
                                "by spaces: /status /placed";
}
