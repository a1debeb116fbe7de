#include "cli/import/records.h"

#include <stdio.h>

#include "http/scan.h"

#define NOT_MONGODUMP "use mongoexport and not mongodump"

static enum rf_records_result refuse(struct rf_records *records, const char *why)
{
    snprintf(records->why, sizeof(records->why), "%s", why);
    records->number++;
    records->line = records->n_lines + 1;
    return RF_RECORDS_WRONG;
}

/* Consumes the input up to offset `end`, counts its lines, and returns the consumed text. */
static struct rf_slice pass(struct rf_records *records, size_t end)
{
    struct rf_slice text = rf_slice(records->in.data + records->start, end - records->start);
    if (records->format == RF_RECORDS_LINES) {
        records->n_lines++;
    }
    for (size_t i = 0; records->format != RF_RECORDS_LINES && i < text.size; i++) {
        records->n_lines += text.data[i] == '\r' || (text.data[i] == '\n' && !records->after_cr);
        records->after_cr = text.data[i] == '\r';
    }
    records->start = records->at = end;
    return text;
}

/* Skips white space, and returns the next character, or -1 at the end. */
static int first_of(struct rf_scan *scan)
{
    rf_scan_blanks(scan);
    return scan->at == scan->end ? -1 : *scan->at;
}

/* Recognises the output of mongodump: an archive, or a BSON document, which begins with its length, a type and a name. */
static bool is_bson(const uint8_t *data, size_t size)
{
    return size >= 6 && (memcmp(data, "\x6d\xe2\x99\x81", 4) == 0 ||
                         (data[3] == 0 && data[4] >= 1 && data[4] <= 0x13 && data[5] > ' '));
}

/* Checks the options against the input format. Returns NULL, or an error message. */
static const char *check_form(const struct rf_form *form, bool is_csv)
{
    if (!is_csv) {
        return form->numbers.n + form->literals.n != 0
                   ? "the input is JSON, and --numbers and --literals are for CSV"
               : form->null != NULL ? "the input is JSON, and --null is for CSV"
                                    : NULL;
    }
    return form->from == RF_FROM_DYNAMODB
               ? "the input is not JSON; export as DynamoDB JSON and not as Ion, or leave out --from for CSV"
           : form->from == RF_FROM_MONGODB ? "the input is not JSON; " NOT_MONGODUMP
                                             ", or leave out --from for CSV"
                                           : NULL;
}

/* Detects the input format once enough bytes have arrived. Returns NULL, or why the input cannot be read. */
static const char *find_format(struct rf_records *records)
{
    const struct rf_form *form = records->csv.form;
    const uint8_t        *data = records->in.data;
    size_t                size = records->in.size;
    if (!records->ended && (size < 4 || (size < 6 && (data[3] == 0 || data[3] == 0x81)))) {
        return NULL;
    }
    if (is_bson(data, size)) {
        return "the input is BSON and not JSON; " NOT_MONGODUMP
               ", or convert a .bson file with bsondump";
    }
    if (size >= 2 && (data[0] >= 0xfe || data[0] == 0 || data[1] == 0)) {
        return "the input is saved as UTF-16 or UTF-32; save it as UTF-8, or convert it with `iconv -f UTF-16 -t UTF-8`";
    }
    if (size >= 4 && (memcmp(data, "\x1f\x8b", 2) == 0 || memcmp(data, "PK\3\4", 4) == 0)) {
        return "the input is compressed, or a workbook; unpack it, or save it as CSV";
    }
    size_t         mark = size >= 3 && memcmp(data, "\xef\xbb\xbf", 3) == 0 ? 3 : 0;
    struct rf_scan scan =
        rf_scan_of(size == 0 ? rf_slice(NULL, 0) : rf_slice(data + mark, size - mark));
    int first = first_of(&scan);
    if (form->columns != NULL || form->backslashes || form->from == RF_FROM_CASSANDRA) {
        records->format = RF_RECORDS_CSV; /* even if the first cell begins with a bracket */
    } else if (first == '{' && scan.at + 1 < scan.end) {
        records->format =
            scan.at[1] == '\r' || scan.at[1] == '\n' ? RF_RECORDS_OBJECTS : RF_RECORDS_LINES;
    } else if (first == '{' || first == -1) {
        records->format = records->ended ? RF_RECORDS_LINES : RF_RECORDS_UNKNOWN;
    } else {
        records->format = first == '[' ? RF_RECORDS_ARRAY : RF_RECORDS_CSV;
    }
    if (records->format != RF_RECORDS_UNKNOWN) {
        records->start = records->at = mark;
    }
    if (records->format == RF_RECORDS_ARRAY) {
        (void)pass(records, (size_t)(scan.at - data) + 1);
    }
    return first == -1 || records->format == RF_RECORDS_UNKNOWN
               ? NULL
               : check_form(form, records->format == RF_RECORDS_CSV);
}

static enum rf_records_result next_line(struct rf_records *records, struct rf_slice *ret_record)
{
    const struct rf_buf *in = &records->in;
    while (records->start < in->size) {
        const uint8_t *end = memchr(in->data + records->at, '\n', in->size - records->at);
        if (end == NULL && !records->ended) {
            records->at = in->size;
            break;
        }
        struct rf_slice line = pass(records, end == NULL ? in->size : (size_t)(end - in->data) + 1);
        struct rf_scan  scan = rf_scan_of(line);
        records->number++;
        records->line = records->n_lines;
        if (first_of(&scan) != -1) {
            *ret_record = line;
            return RF_RECORDS_ONE;
        }
    }
    return RF_RECORDS_NONE;
}

/* Skips the white space, commas and brackets between two objects. Returns NULL, or a description of the problem. */
static const char *pass_between(struct rf_records *records)
{
    bool array = records->format == RF_RECORDS_ARRAY;
    while (records->start < records->in.size) {
        uint8_t c = records->in.data[records->start];
        if (c == '{' && !records->closed && !records->needs_comma) {
            break;
        }
        if (c == ',' && records->needs_comma) {
            records->needs_comma = false;
        } else if (c == ']' && array && !records->closed) {
            records->closed = true;
            records->needs_comma = false;
        } else if (c != ' ' && c != '\t' && c != '\r' && c != '\n') {
            return records->closed        ? "something follows the end of the array"
                   : records->needs_comma ? "a comma is missing"
                                          : "an object in {} is expected";
        }
        (void)pass(records, records->start + 1);
    }
    return NULL;
}

static enum rf_records_result next_object(struct rf_records *records, struct rf_slice *ret_record)
{
    const char *why = records->depth == 0 ? pass_between(records) : NULL;
    if (why != NULL) {
        return refuse(records, why);
    }
    while (records->at < records->in.size) {
        uint8_t c = records->in.data[records->at++];
        if (records->quoted) {
            records->quoted = records->escaped || c != '"';
            records->escaped = !records->escaped && c == '\\';
        } else if (c == '}' && --records->depth == 0) {
            records->number++;
            records->line = records->n_lines + 1;
            records->needs_comma = records->format == RF_RECORDS_ARRAY;
            *ret_record = pass(records, records->at);
            return RF_RECORDS_ONE;
        } else {
            records->depth += c == '{';
            records->quoted = c == '"';
        }
    }
    bool open = records->depth != 0 || (records->format == RF_RECORDS_ARRAY && !records->closed);
    return records->ended && open ? refuse(records, "the input ends before its closing bracket")
                                  : RF_RECORDS_NONE;
}

static enum rf_records_result next_row(struct rf_records *records, struct rf_slice *ret_record)
{
    const struct rf_buf *in = &records->in;
    while (records->start < in->size) {
        bool whole = false;
        while (!whole && records->at < in->size) {
            whole = rf_csv_ends_row(&records->csv, in->data[records->at++]);
        }
        if (!whole && !records->ended) {
            break;
        }
        records->lacks_line_end = !whole;
        uint64_t        line = records->n_lines + 1;
        struct rf_slice row = pass(records, records->at);
        bool            good =
            rf_csv_take_row(&records->csv, rf_slice(row.data, row.size - whole), records->why);
        if (records->csv.left_out != NULL && records->n_left_out++ == 0) {
            records->left_out_line = line;
            records->left_out_why = records->csv.left_out;
        }
        if (!good || records->csv.object.size != 0) {
            records->number++;
            records->line = line;
            *ret_record = rf_buf_slice(&records->csv.object);
            return good ? RF_RECORDS_ONE : RF_RECORDS_WRONG;
        }
    }
    return RF_RECORDS_NONE;
}

enum rf_records_result rf_records_next(struct rf_records *records, struct rf_slice *ret_record)
{
    const char *why = records->format == RF_RECORDS_UNKNOWN ? find_format(records) : NULL;
    if (why != NULL) {
        return refuse(records, why);
    }
    enum rf_records_result result =
        records->format == RF_RECORDS_UNKNOWN ? RF_RECORDS_NONE
        : records->format == RF_RECORDS_LINES ? next_line(records, ret_record)
        : records->format == RF_RECORDS_CSV   ? next_row(records, ret_record)
                                              : next_object(records, ret_record);
    if (result == RF_RECORDS_NONE && records->start != 0) {
        rf_buf_consume(&records->in, records->start);
        records->at -= records->start;
        records->start = 0;
    }
    if (result == RF_RECORDS_NONE && records->in.size > RF_RECORD_MAX) {
        return refuse(records,
                      "it has more than 256 MiB; perhaps a quote or bracket is not closed");
    }
    return result;
}

void rf_records_fini(struct rf_records *records)
{
    rf_buf_fini(&records->in);
    rf_csv_fini(&records->csv);
}
