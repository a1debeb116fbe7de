/* The option `fields` of index-json: JSON pointers (RFC 6901), separated by spaces. */
#ifndef INDEX_JSON_FIELDS_H
#define INDEX_JSON_FIELDS_H

#include <ringfort/json.h>

#define FIELDS_TEXT_SIZE 512u /* bytes of the option, with its NUL */
#define FIELDS_MAX 4u
#define STEPS_MAX 16u
#define NO_POSITION UINT64_MAX

/* One segment of a pointer. */
struct step {
    struct rf_bytes name;     /* decoded, and followed by a NUL */
    uint64_t        position; /* the name as a position in an array, or NO_POSITION */
};

struct field {
    struct rf_bytes pointer; /* as the option has it */
    uint32_t        n_steps;
    struct step     steps[STEPS_MAX];
};

struct fields {
    uint32_t     n;
    uint32_t     star_field, star_step; /* where the `*` is; star_field is FIELDS_MAX without one */
    struct field list[FIELDS_MAX];
    uint8_t      names[FIELDS_TEXT_SIZE];
};

/* Parses the option, which the result borrows. Returns NULL, or what is wrong with it. */
const char *fields_parse(const char *text, struct fields *ret_fields);

#endif
