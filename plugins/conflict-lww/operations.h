/* The operations of a JSON Patch (RFC 6902), with `incr`, `init` and `absent`. */
#ifndef CONFLICT_LWW_OPERATIONS_H
#define CONFLICT_LWW_OPERATIONS_H

#include "tree.h"

#define OPERATIONS_MAX 32u

enum verb { ADD, REMOVE, REPLACE, MOVE, COPY, TEST, INCR, INIT, ABSENT, N_VERBS };

/* A JSON Pointer (RFC 6901). */
struct pointer {
    struct rf_bytes  text;   /* for messages */
    struct rf_bytes *tokens; /* without escapes */
    uint32_t         n_tokens;
};

struct operation {
    enum verb      verb;
    struct pointer path, from;
    struct node   *value;
    int64_t        amount, min, max; /* of `incr` */
};

struct operations {
    uint32_t         n;
    struct operation list[OPERATIONS_MAX];
};

/* Checks a whole patch, whatever it is applied to. RF_OK, or RF_BAD_VALUE with a text. */
int32_t operations_read(struct forest *forest, struct rf_bytes text,
                        struct operations *ret_operations, struct rf_error *error);

/* Would the value be a valid operation of a patch? */
bool is_operation(struct forest *forest, const struct node *value);
/* Clears the error, and returns an answer whose bytes go into its text. What does not fit is left out. */
struct rf_conflict_out message_begin(struct rf_error *error);
void                   message_add(struct rf_conflict_out *message, const char *text);

#endif
