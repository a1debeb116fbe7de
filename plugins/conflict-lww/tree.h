/* A JSON text as a tree in the arena of a call. It borrows the text. */
#ifndef CONFLICT_LWW_TREE_H
#define CONFLICT_LWW_TREE_H

#include <ringfort/json.h>

struct node {
    union {
        const uint8_t *text;  /* of a scalar, as it was written */
        struct node   *first; /* child of an array or object */
    };
    struct node   *next; /* in its array or object */
    const uint8_t *name; /* in an object; without escapes */
    uint32_t       size; /* of `text` */
    uint32_t       name_size : 28;
    uint32_t       type : 4; /* enum rf_json_type */
};

/* Makes nodes, and limits the work of a call: the server switches a slow plugin off, and no client must be able to cause that. */
struct forest {
    const struct rf_call_arena *arena;
    struct node                *spare;
    uint32_t                    n_spare;
    int64_t                     steps_left; /* below 0: all functions fail */
};

static inline bool is_container(const struct node *node)
{
    return node->type == RF_JSON_ARRAY || node->type == RF_JSON_OBJECT;
}

static inline struct rf_bytes text_of(const struct node *scalar)
{
    return (struct rf_bytes){scalar->text, scalar->size};
}

static inline struct rf_bytes name_of(const struct node *member)
{
    return (struct rf_bytes){member->name, member->name_size};
}

static inline bool has_name(const struct node *member, struct rf_bytes name)
{
    return member->name_size == name.size &&
           (name.size == 0 ||
            (member->name[0] == name.data[0] && memcmp(member->name, name.data, name.size) == 0));
}

/* False: the call has done too much. */
static inline bool spend(struct forest *forest, uint64_t steps)
{
    forest->steps_left -= (int64_t)steps;
    return forest->steps_left >= 0;
}

/* Zeroed memory. The limits of a patch keep it far below the size of the arena, so a lack of it is a failure of the plugin. */
void        *tree_alloc(struct forest *forest, uint64_t size);
struct node *tree_node(struct forest *forest);
/* A reader that takes what programs write: a byte order mark, and half an emoji, which JavaScript leaves when it cuts a text. */
struct rf_json tree_reader(struct rf_bytes text);
/* Reads a whole text. NULL: it is no JSON, and `json` says why. */
struct node *tree_parse(struct forest *forest, struct rf_json *json);
/* A string without its quotes and escapes. */
struct rf_bytes tree_content(struct forest *forest, const struct node *string);
/* A copy of a value, whose bytes as text are taken off *room. NULL: they are more, or it is nested too deeply. */
struct node *tree_copy(struct forest *forest, const struct node *node, int64_t *room);
/* Puts the value without white space. False: it is nested more deeply than tree_parse allows. */
bool tree_put(const struct node *node, struct rf_conflict_out *out);
/* equal.c: equality as RFC 6902, 4.6 defines it. Also false when the steps are used up. */
bool tree_equal(struct forest *forest, const struct node *a, const struct node *b);
/* equal.c: the whole number of 64 bits that the value equals, as 5.0 and 5e0 equal 5. False: there is none. */
bool tree_integer(const struct node *node, int64_t *ret_number);

#endif
