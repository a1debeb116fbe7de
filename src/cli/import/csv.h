/* Rows of CSV (RFC 4180) as the JSON objects that `import` takes. The header names the columns, and shows whether commas, semicolons or
 * tabs separate them. Thread: owner. Blocks: no. */
#ifndef RF_CLI_IMPORT_CSV_H
#define RF_CLI_IMPORT_CSV_H

#include "base/buf.h"
#include "cli/import/form.h"

#define RF_CSV_COLUMNS_MAX 64u
#define RF_CSV_NAMES_MAX 16384u /* with a key field; as many as a spreadsheet has */
#define RF_CSV_WHY 400u

enum rf_csv_state { RF_CSV_START, RF_CSV_BARE, RF_CSV_QUOTED, RF_CSV_AFTER_QUOTE };

/* Begins as all zero, but for `form`. */
struct rf_csv {
    struct rf_buf object; /* of the last row; empty for the header and for a row without text */
    /* With key fields the columns may have any names, and `object` has a member for each. */
    const struct rf_form *form;
    const char *key_fields[RF_KEY_PARTS_MAX]; /* as the header spells them, such as ID for id */
    const char
        *left_out; /* why the last row gives no object; NULL also for a header and an empty line */
    bool has_one_layer, had_two_layers; /* of backslashes; see README.md */
    bool may_be_header;   /* the next row is the first, and the form has named the columns */
    bool has_kept_escape; /* a field has \" and the form has no backslashes */
    char fault[RF_CSV_WHY];
    bool in_escape;
    struct rf_buf     names; /* of those columns, with a NUL behind each */
    struct rf_buf     types; /* a byte for each */
    struct rf_buf     field;
    enum rf_csv_state state;
    uint8_t           separator; /* 0: not known yet */
    bool     skips_blanks; /* before fields, since the header has one after its first separator */
    uint32_t n_columns;    /* 0: the header has not come yet */
    uint8_t  columns[RF_CSV_COLUMNS_MAX];
};

/* Takes the header of form->columns, before any input. False: it is wrong. */
bool rf_csv_take_columns(struct rf_csv *csv, char ret_why[RF_CSV_WHY]);

/* Gets each byte of the input once. True: it is the CR or LF that ends a row. */
bool rf_csv_ends_row(struct rf_csv *csv, uint8_t c);

/* Makes csv->object of a row without its line end. False: the row is wrong. */
bool rf_csv_take_row(struct rf_csv *csv, struct rf_slice row, char ret_why[RF_CSV_WHY]);

void rf_csv_fini(struct rf_csv *csv);

#endif
