/* Converts CSV rows (RFC 4180) to the JSON objects that `import` reads. The header names the
 * columns, and shows whether the separator is a comma, a semicolon or a tab.
 * Thread: owner. Blocks: no. */
#ifndef RF_CLI_IMPORT_CSV_H
#define RF_CLI_IMPORT_CSV_H

#include "base/buf.h"
#include "cli/import/form.h"

#define RF_CSV_COLUMNS_MAX 64u
#define RF_CSV_NAMES_MAX 16384u /* most columns with --key-field; the same as in a spreadsheet */
#define RF_CSV_WHY 400u

enum rf_csv_state { RF_CSV_START, RF_CSV_BARE, RF_CSV_QUOTED, RF_CSV_AFTER_QUOTE };

/* The state of the CSV parser. It starts zero-initialised, except for `form`. */
struct rf_csv {
    struct rf_buf object; /* the last row as JSON; empty for the header and for an empty row */
    /* The input options. If they name key fields (--key-field), the columns may have any names, and `object` has a member for each column. */
    const struct rf_form *form;
    /* The key fields as the header spells them, such as ID for id. */
    const char *key_fields[RF_KEY_PARTS_MAX];
    /* Why the last row was skipped. NULL if it was not, and also for a header or an empty line. */
    const char *left_out;
    /* cqlsh escapes backslashes once or twice, depending on its Python version (README.md). `has_one_layer` is set once a field shows that
     * this file has a single layer of escapes. `had_two_layers` is set if an earlier field was unescaped twice. */
    bool has_one_layer, had_two_layers;
    bool may_be_header;   /* --columns was given, but the next (first) row may still be a header */
    bool has_kept_escape; /* a field contains \", but backslash escapes are not enabled */
    bool has_rounded;     /* a number looks as if cqlsh has rounded it */
    bool has_empty_sets;  /* a column of sets has {}, which became an empty object */
    const char       *expires_field; /* as the header spells it */
    char              fault[RF_CSV_WHY];
    bool              in_escape;
    struct rf_buf     names; /* the column names, each terminated by a NUL */
    struct rf_buf     types; /* one byte for each column's type */
    struct rf_buf     field;
    enum rf_csv_state state;
    uint8_t           separator; /* 0 until it has been detected */
    /* Skip spaces before fields, since the header has one after its first separator. */
    bool     skips_blanks;
    uint32_t n_columns; /* 0 until the header has been read */
    uint8_t  columns[RF_CSV_COLUMNS_MAX];
};

/* Parses form->columns as the header, before any input. Returns false if it is invalid. */
bool rf_csv_take_columns(struct rf_csv *csv, char ret_why[RF_CSV_WHY]);

/* Call this once for each byte of the input. Returns true for the CR or LF that ends a row. */
bool rf_csv_ends_row(struct rf_csv *csv, uint8_t c);

/* Converts a row, given without its line end, to csv->object. Returns false if the row is invalid. */
bool rf_csv_take_row(struct rf_csv *csv, struct rf_slice row, char ret_why[RF_CSV_WHY]);

void rf_csv_fini(struct rf_csv *csv);

#endif
