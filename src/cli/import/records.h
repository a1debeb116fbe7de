/* Splits the input of `import` into records as it arrives, and returns each as a JSON object. The format is detected from the start of
 * the input: JSON lines, a JSON array, a sequence of indented objects (as jq prints them), or CSV with a header.
 * Thread: owner. Blocks: no. */
#ifndef RF_CLI_IMPORT_RECORDS_H
#define RF_CLI_IMPORT_RECORDS_H

#include "cli/import/csv.h"

/* Size limit of a record in bytes, so that an unclosed quote cannot consume all memory. */
#define RF_RECORD_MAX (256u << 20)

enum rf_records_format {
    RF_RECORDS_UNKNOWN,
    RF_RECORDS_LINES,
    RF_RECORDS_ARRAY,
    RF_RECORDS_OBJECTS,
    RF_RECORDS_CSV
};

/* The state of the splitter. It starts zero-initialised, except for `csv.form`, and for `number`, which continues from
 * the previous file. The caller appends input to `in`, and sets `ended` after the last byte. */
struct rf_records {
    struct rf_buf          in;
    bool                   ended;
    enum rf_records_format format;
    /* The number of the last record, starting at 1. In JSON lines it is the line number, so blank lines count. */
    uint64_t number;
    uint64_t line; /* the line on which the last record begins */
    char     why[RF_CSV_WHY];
    /* The number of skipped rows, and the line of the first one. */
    uint64_t      n_left_out, left_out_line;
    const char   *left_out_why;
    bool          lacks_line_end; /* the last CSV row is not terminated */
    struct rf_csv csv;
    /* The remaining members are private. */
    /* Offsets in `in`: the record's start, and how far its end has been searched for. */
    size_t   start, at;
    uint64_t n_lines; /* complete lines before `start` */
    bool     after_cr;
    uint32_t depth;
    bool     quoted, escaped;
    bool     needs_comma, closed; /* parser state within a JSON array */
};

enum rf_records_result {
    RF_RECORDS_ONE,
    RF_RECORDS_NONE, /* more input is needed, or all input has been consumed */
    /* Record `number` is invalid, `why` has the reason, and parsing cannot continue. */
    RF_RECORDS_WRONG,
};

/* Returns the next record, without validating it as JSON. The slice is valid until the next call, or until `in` changes. */
enum rf_records_result rf_records_next(struct rf_records *records, struct rf_slice *ret_record);

void rf_records_fini(struct rf_records *records);

#endif
