/* Cuts the input of `import` into records while it arrives, and gives each one as a JSON object. The beginning of the input tells its
 * format: lines of JSON, a JSON array, indented objects one after another (as jq prints them), or CSV with a header. Thread: owner.
 * Blocks: no. */
#ifndef RF_CLI_IMPORT_RECORDS_H
#define RF_CLI_IMPORT_RECORDS_H

#include "cli/import/csv.h"

#define RF_RECORD_MAX                                                                              \
    (256u << 20) /* bytes: a quote that is never closed must not take all memory */

enum rf_records_format {
    RF_RECORDS_UNKNOWN,
    RF_RECORDS_LINES,
    RF_RECORDS_ARRAY,
    RF_RECORDS_OBJECTS,
    RF_RECORDS_CSV
};

/* Begins as all zero, but for `csv.form`, and for `number`, which goes on from the file before. The caller appends to `in`, and sets `ended` behind the last byte. */
struct rf_records {
    struct rf_buf          in;
    bool                   ended;
    enum rf_records_format format;
    uint64_t
        number; /* of the last record, from 1 on. In lines of JSON it is the line, so blank ones count */
    uint64_t      line; /* on which that record begins */
    char          why[RF_CSV_WHY];
    uint64_t      n_left_out, left_out_line; /* rows that are no record, and the first of them */
    const char   *left_out_why;
    struct rf_csv csv;
    /* What follows is private. */
    size_t   start, at; /* in `in`: the record, and how far its end was searched */
    uint64_t n_lines;   /* that end before `start` */
    bool     after_cr;
    uint32_t depth;
    bool     quoted, escaped;
    bool     needs_comma, closed; /* of an array */
};

enum rf_records_result {
    RF_RECORDS_ONE,
    RF_RECORDS_NONE, /* more input is needed, or all of it was taken */
    RF_RECORDS_WRONG, /* `why` says what is wrong with the record `number`; nothing more can be taken */
};

/* Takes the next record. It is not checked to be JSON, and is valid until the next call or change of `in`. */
enum rf_records_result rf_records_next(struct rf_records *records, struct rf_slice *ret_record);

void rf_records_fini(struct rf_records *records);

#endif
