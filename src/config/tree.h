/* A YAML file as a tree in which every node has its line and column, and the list of problems found in it. libyaml
 * parses. Duplicate keys, tags and deep nesting, all of which libyaml accepts, are refused here. Aliases and merge keys are
 * resolved, and a key whose value is null is left out. Thread: owner. Blocks: rf_tree_load reads a file. */
#ifndef RF_CONFIG_TREE_H
#define RF_CONFIG_TREE_H

#include "base/buf.h"

#define RF_TREE_DEPTH_MAX 16u
#define RF_TREE_SIZE_MAX (1024u * 1024) /* bytes of a configuration file */
#define RF_TREE_ENTRIES_MAX                                                                        \
    4096u /* entries of one map or list: the search for duplicates is quadratic */

/* An entry that an environment variable has set has the line RF_TREE_ORIGIN_LINE + i, where i is an index of the document's `origins`. */
#define RF_TREE_ORIGIN_LINE (2u * RF_TREE_SIZE_MAX)
#define RF_TREE_ORIGINS_MAX 32u

/* Digests of trees are stored, and contain these numbers. */
enum rf_tree_kind {
    RF_TREE_SCALAR,
    RF_TREE_MAP,
    RF_TREE_LIST,
    RF_TREE_EMPTY, /* nothing stands behind the key */
};

struct rf_tree {
    enum rf_tree_kind kind;
    uint32_t          line, column; /* from 1 */
    char             *text;         /* of a scalar */
    char             *written; /* the text before its variables were replaced; NULL: it has none */
    char             *key;     /* key of which this node is the value; NULL in lists */
    uint32_t          key_line, key_column;
    struct rf_tree   *children; /* of a map or list */
    uint32_t          n_children;
    bool              plain;    /* a scalar without quotes: perhaps a number, or true or false */
    bool              verbatim; /* its variables are not replaced, or their values not passed on */
    bool refused; /* its form was reported as a problem: no further ones are reported for it */
};

/* A problem or a warning in parts, for programs. */
struct rf_problem {
    char    *file;         /* "": the problem has no file */
    uint32_t line, column; /* from 1; 0: the problem concerns the whole file */
    char    *message;
    bool     warning;
};

/* All problems and warnings of all files: as texts to print, and as a list for programs (which is not complete
 * when there is no memory). */
struct rf_problems {
    struct rf_buf      text;
    uint32_t           count;
    struct rf_buf      warnings;
    uint32_t           n_warnings;
    struct rf_problem *list;
    uint32_t           n_list;
};

/* One document of a file. */
struct rf_document {
    char          *path; /* as in messages */
    struct rf_buf  source;
    struct rf_buf  resolved;     /* of a table file with variables: the text for other nodes */
    uint32_t       lines_before; /* in the file, before `source` */
    const char    *origins[RF_TREE_ORIGINS_MAX]; /* static names of variables */
    struct rf_tree root;
    bool whole; /* the file was read to its end, so a key that is not in the tree is missing */
};

/* Loads and parses. Problems are added to the list; RF_OK when there was none, else
 * RF_CONFIG_INVALID. Then `root` holds what could be read, so that its values can be checked in the
 * same run. The document must be freed in both cases. */
RF_CHECKED struct rf_result rf_tree_load(const char *path, struct rf_document *ret_document,
                                         struct rf_problems *problems);
/* The same for a file with several documents. Calls `take` for each one that is not empty, also for a wrong one, and frees it then.
 * @param before number of problems before the document was parsed */
void rf_tree_load_each(const char *path,
                       void (*take)(void *user, struct rf_document *document, uint32_t before),
                       void *user, struct rf_problems *problems);
/* Parses a text in memory, which is copied. */
RF_CHECKED struct rf_result rf_tree_parse(const char *path, struct rf_slice source,
                                          struct rf_document *ret_document,
                                          struct rf_problems *problems);
/* The same for a value of any kind, not only a map. Of a text without a value, the root is a scalar whose text is NULL. */
RF_CHECKED struct rf_result rf_tree_parse_value(struct rf_slice     source,
                                                struct rf_document *ret_document,
                                                struct rf_problems *problems);
void                        rf_document_free(struct rf_document *document);

/* Appends an empty child, which may move the others. NULL without memory. */
struct rf_tree *rf_tree_add(struct rf_tree *parent);
/* Frees child i, and closes the gap. */
void rf_tree_remove(struct rf_tree *parent, uint32_t i);
/* Entry i of a map counts as absent: it is removed. Only `prefixes` stays, as an empty entry that will be refused, because a role without
 * that key has all keys. Returns whether it was removed. */
bool rf_tree_leave_out(struct rf_tree *map, uint32_t i);
/* Frees what a node owns. */
void rf_tree_fini(struct rf_tree *tree);

/* The text of a document that other nodes and operators get. It borrows the document. */
struct rf_slice rf_document_text(const struct rf_document *document);

/* A line of the file, without its end. It borrows the document. */
struct rf_slice rf_document_line(const struct rf_document *document, uint32_t line);

/* Names the first character of a line, outside quotes and comments, that a word processor has put for a blank, quote or hyphen. NULL:
 * there is none. */
const char *rf_document_lookalike(const struct rf_document *document, uint32_t line,
                                  uint32_t *ret_column);

/* A walk through a tree, parents first. It starts as {.next = root}. */
struct rf_tree_walk {
    const struct rf_tree *next;
    uint32_t              depth;
    struct {
        const struct rf_tree *node;
        uint32_t              at;
    } stack[RF_TREE_DEPTH_MAX + 1];
};
/* NULL: the walk has ended. The children of the node may be changed before the next call. */
const struct rf_tree *rf_tree_next(struct rf_tree_walk *walk);

/* Without quotes, YAML reads these words as "no value", not as text. */
bool rf_tree_reads_null(const char *text);

/* The value of a setting such as "tls.cert"; NULL when the document does not have it. */
const struct rf_tree *rf_tree_find(const struct rf_document *document, const char *setting);

/* The value of a key in a map; NULL when the map does not have it. */
const struct rf_tree *rf_tree_get(const struct rf_tree *map, const char *key);

/* Adds "path:line:column: error: …" with the source line and a caret. */
void rf_problem_at(struct rf_problems *problems, const struct rf_document *document, uint32_t line,
                   uint32_t column, const char *format, ...) __attribute__((format(printf, 5, 6)));
/* Adds "path:line:column: warning: …" with the source line and a caret. Warnings do not make a file invalid. */
void rf_warning_at(struct rf_problems *problems, const struct rf_document *document, uint32_t line,
                   uint32_t column, const char *format, ...) __attribute__((format(printf, 5, 6)));
/* Adds "path: error: …", a problem of the whole file. */
void rf_problem_in(struct rf_problems *problems, const char *path, const char *format, ...)
    __attribute__((format(printf, 3, 4)));
/* Adds a problem with the file or directory that a setting such as "tls.cert" names, at the place of the setting.
 * Blocks: reads the configuration again. */
void rf_problem_of(struct rf_problems *problems, const char *path, const char *setting,
                   const char *format, ...) __attribute__((format(printf, 4, 5)));
/* Adds a problem without a file. */
void rf_problem(struct rf_problems *problems, const char *format, ...)
    __attribute__((format(printf, 2, 3)));
void rf_problems_fini(struct rf_problems *problems);

/* The candidate that is most similar to a mistyped word. NULL: the edit distance is above a third of the length
 * for all. */
const char *rf_did_you_mean(const char *word, const char *const *candidates, uint32_t n);

#endif
