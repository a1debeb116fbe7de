/* Rows of CSV (RFC 4180) as the JSON objects that `import` takes. The header names the columns, and shows whether commas, semicolons or
 * tabs separate them. Thread: owner. Blocks: no. */
#ifndef RF_CLI_ITEMS_CSV_H
#define RF_CLI_ITEMS_CSV_H

#include "base/buf.h"

#define RF_CSV_COLUMNS_MAX 64u
#define RF_CSV_NAMES_MAX 16384u /* with a key field; as many as a spreadsheet has */
#define RF_CSV_WHY 400u

enum rf_csv_state { RF_CSV_START, RF_CSV_BARE, RF_CSV_QUOTED, RF_CSV_AFTER_QUOTE };

/* Begins as all zero. */
struct rf_csv {
    struct rf_buf object; /* of the last row; empty for the header and for a row without text */
    /* NULL, or the column with the key. Then the columns may have any names, and `object` has a string for each. */
    const char *key_field;
    char        key_column
        [64]; /* key_field points here if the header has it only in another case, as ID for id */
    struct rf_buf     names; /* of those columns, as JSON strings with a NUL behind each */
    struct rf_buf     field;
    enum rf_csv_state state;
    uint8_t           separator; /* 0: not known yet */
    bool     skips_blanks; /* before fields, since the header has one after its first separator */
    uint32_t n_columns;    /* 0: the header has not come yet */
    uint8_t  columns[RF_CSV_COLUMNS_MAX];
};

/* Gets each byte of the input once. True: it is the CR or LF that ends a row. */
bool rf_csv_ends_row(struct rf_csv *csv, uint8_t c);

/* Makes csv->object of a row without its line end. False: the row is wrong. */
bool rf_csv_take_row(struct rf_csv *csv, struct rf_slice row, char ret_why[RF_CSV_WHY]);

void rf_csv_fini(struct rf_csv *csv);

#endif
