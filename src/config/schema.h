/* Schema tables: one row for each setting has its type, range, default and meaning. Checking, defaults, `config
 * explain` and `config defaults` use these rows. */
#ifndef RF_CONFIG_SCHEMA_H
#define RF_CONFIG_SCHEMA_H

#include "config/tree.h"

enum rf_setting_type {
    RF_SET_TEXT, /* char[max + 1] */
    RF_SET_NAME, /* char[max + 1]: letters, digits, . _ -; not starting with . or - */
    RF_SET_PATH, /* char[max + 1]; relative ones are taken from the file's directory, ~/ from $HOME */
    RF_SET_ADDRESS,     /* char[max + 1]: host:port */
    RF_SET_INT,         /* int64_t */
    RF_SET_SIZE,        /* int64_t bytes: 64MiB (config/spelling.h) */
    RF_SET_TIME,        /* int64_t milliseconds: 10s */
    RF_SET_RATE,        /* int64_t bytes per second: 50MiB/s */
    RF_SET_PERCENT,     /* int64_t hundredths of a percent: 5%, 2.5% */
    RF_SET_BOOL,        /* bool */
    RF_SET_CHOICE,      /* int64_t index into choices "a|b|c" */
    RF_SET_ADDRESSES,   /* struct rf_addresses: a list, or a text with commas */
    RF_SET_ORIGINS,     /* struct rf_addresses: a list of https://host[:port], or "*" */
    RF_SET_NAMES,       /* struct rf_addresses: a list of what RF_SET_NAME takes */
    RF_SET_PATTERNS,    /* struct rf_addresses: the same, or the beginning of a name and a '*' */
    RF_SET_VERSION,     /* int64_t: must be 1 */
    RF_SET_SUBTREE,     /* const struct rf_tree *: the caller checks it */
    RF_SET_NONE_OR_MAP, /* bool: true for the word `none`; the keys of a map have their own rows */
};

enum rf_setting_effect {
    RF_EFFECT_AT_START,
    RF_EFFECT_LIVE, /* with a reload */
};

#define RF_ADDRESS_MAX 95u
#define RF_PATH_MAX 1023u
#define RF_ADDRESSES_MAX 32u

struct rf_addresses {
    uint32_t n;
    char     list[RF_ADDRESSES_MAX][RF_ADDRESS_MAX + 1];
};

struct rf_setting {
    const char          *path; /* dotted: "cluster.dead_after" */
    enum rf_setting_type type;
    uint32_t             offset; /* of the value in the typed struct */
    int64_t     min, max; /* numbers: inclusive; text: max length. A path with min 0 may be "" */
    const char *def;      /* as written in a file; NULL: the setting is required; "": unset */
    const char *choices;  /* CHOICE: "a|b|c"; other numbers: a word that means 0, such as "off" */
    /* When a change takes effect. A setting without effect causes a warning. */
    enum rf_setting_effect effect;
    const char            *doc;
};

/* Checks a map of the document (the root, or an item of a list) against the rows and fills the struct, defaults
 * included. Reports every mistake. RF_OK, or RF_CONFIG_INVALID: then the struct has the valid values, and the
 * others are unchanged. A document that could be read only in part gets no defaults. SUBTREE values borrow the
 * document. */
RF_CHECKED struct rf_result rf_schema_apply(const struct rf_setting *rows, uint32_t n_rows,
                                            const struct rf_document *document,
                                            const struct rf_tree *map, void *ret_struct,
                                            struct rf_problems *problems);

/* Is the text host:port, with a port of 1 to 65535? The host may be a name, an IPv4 address, or [IPv6]. */
bool rf_schema_is_address(const char *text);

/* The directory from which the relative paths of a document are taken. */
void rf_schema_base_dir(const struct rf_document *document, char ret_dir[RF_PATH_MAX + 1]);

/* Is there a file, or a directory that is not empty, at the path as it is written? Blocks. */
bool rf_schema_path_in_use(const char *base_dir, const char *path);

/* Calls `changed` for every setting whose value differs in the two structs, except SUBTREE rows. */
void rf_schema_diff(const struct rf_setting *rows, uint32_t n_rows, const void *before,
                    const void *after, void (*changed)(const struct rf_setting *row, void *user),
                    void       *user);

/* Parses one value; also used for defaults and plugin options. RF_OK, or RF_CONFIG_INVALID with a sentence that
 * does not name the place. @param base_dir directory for relative paths. */
RF_CHECKED struct rf_result rf_setting_parse(const struct rf_setting *row, const char *text,
                                             const char *base_dir, void *ret_struct,
                                             char ret_why[160]);

/* Writes a value of the type SIZE, TIME, RATE, PERCENT or CHOICE as a file would have it, with the largest unit that fits.
 * False: the setting is unset. */
bool rf_setting_format(const struct rf_setting *row, int64_t value, char ret_text[32]);

#endif
