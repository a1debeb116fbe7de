/* What the two operations of index-json share. */
#ifndef INDEX_JSON_H
#define INDEX_JSON_H

#include <ringfort/index_plugin.h>

#include "encode.h"
#include "fields.h"

struct options {
    char    fields[FIELDS_TEXT_SIZE];
    int64_t fold_case;
};

/* A term, or a bound of a query. */
struct term {
    uint32_t size;
    uint8_t  bytes[FIELDS_MAX * SCALAR_SIZE_MAX + 1];
};

static inline void term_append(struct term *term, const uint8_t *bytes, uint32_t size)
{
    memcpy(term->bytes + term->size, bytes, size);
    term->size += size;
}

/* Returns a reader that also accepts what some programs write: a byte order mark, and half of a surrogate pair. */
static inline struct rf_json begin_reading(struct rf_bytes text)
{
    struct rf_json json = rf_json_begin(text);
    json.at = text.size >= 3 && memcmp(text.data, "\xef\xbb\xbf", 3) == 0 ? 3 : 0;
    json.takes_halves = true;
    return json;
}

int32_t index_json_terms(const struct rf_index_in *in, struct rf_index_out *out);
int32_t index_json_query(const struct rf_index_in *in, struct rf_index_out *out);

#endif
