#include "cli/items/csv.h"

#include <stdio.h>

#include "config/spelling.h"
#include "http/base64.h"
#include "http/json.h"

#define COLUMNS "key or key_base64, value or value_base64, and perhaps ttl, expires_at and table"
#define ANY_COLUMNS                                                                                \
    ". To store each row as a JSON object, name the column of its key with --key-field"
#define SOME_BLANKS                                                                                \
    "a blank stands before the names of only some columns. In the rows it could be a part of the key or value, so remove these blanks"
#define NOT_NAMED                                                                                  \
    "it has text in a column that the header does not name; a value with a separator in it needs quotes"

enum column {
    UNNAMED,
    KEY,
    KEY_B64,
    KEY_BASE64,
    VALUE,
    VALUE_BASE64,
    TTL,
    EXPIRES_AT,
    TABLE,
    N_COLUMNS
};
static const struct {
    const char *name, *member;
} columns[N_COLUMNS] = {
    {"", ""},
    {"key", "key"},
    {"key_b64", "key_b64"},
    {"key_base64", "key_b64"},
    {"value", "value"},
    {"value_base64", "value"},
    {"ttl", "ttl"},
    {"expires_at", "expires_at"},
    {"table", "table"},
};

/* A quote counts only at the start of a field, as in spreadsheets: 5" is plain text. */
bool rf_csv_ends_row(struct rf_csv *csv, uint8_t c)
{
    bool ends = c == '\r' || c == '\n';
    if (csv->state == RF_CSV_QUOTED) {
        csv->state = c == '"' ? RF_CSV_AFTER_QUOTE : RF_CSV_QUOTED;
        return false;
    }
    if (csv->separator == 0 && (c == ',' || c == ';' || c == '\t')) {
        csv->separator = c;
    }
    if (c == ' ' && csv->skips_blanks && csv->state == RF_CSV_START) {
        return false;
    }
    csv->state = c == '"' && csv->state != RF_CSV_BARE ? RF_CSV_QUOTED
                 : ends || c == csv->separator         ? RF_CSV_START
                                                       : RF_CSV_BARE;
    return ends;
}

/* Takes the field at *at into csv->field, and passes the separator behind it. Returns NULL, or what is wrong. */
static const char *take_field(struct rf_csv *csv, struct rf_slice row, size_t *at)
{
    while (csv->skips_blanks && *at < row.size && row.data[*at] == ' ') {
        ++*at;
    }
    bool quoted = *at < row.size && row.data[*at] == '"';
    rf_buf_clear(&csv->field);
    for (*at += quoted; *at < row.size && (quoted || row.data[*at] != csv->separator); ++*at) {
        if (quoted && row.data[*at] == '"' && (++*at == row.size || row.data[*at] != '"')) {
            bool ends = *at == row.size || row.data[*at] == csv->separator;
            ++*at;
            return ends ? NULL : "text follows a closing quote; within quotes, write a quote twice";
        }
        rf_buf_append(&csv->field, row.data + *at, 1);
    }
    ++*at;
    return quoted ? "a quote is not closed" : NULL;
}

static struct rf_slice trim(struct rf_slice text)
{
    while (text.size != 0 && text.data[0] == ' ') {
        text = rf_slice(text.data + 1, text.size - 1);
    }
    while (text.size != 0 && text.data[text.size - 1] == ' ') {
        text.size--;
    }
    return text;
}

static bool refuse(char ret_why[RF_CSV_WHY], const char *why)
{
    snprintf(ret_why, RF_CSV_WHY, "%s", why);
    return false;
}

static bool take_header(struct rf_csv *csv, struct rf_slice row, char ret_why[RF_CSV_WHY])
{
    uint32_t seen = 0;
    for (size_t at = 0; at <= row.size;) {
        const char     *why = take_field(csv, row, &at);
        struct rf_slice name = trim(rf_buf_slice(&csv->field));
        uint8_t         column = 0;
        if (why != NULL || csv->n_columns == RF_CSV_COLUMNS_MAX) {
            return refuse(ret_why, why != NULL ? why : "the header has more than 64 columns");
        }
        if (name.size != 0 && csv->field.data[0] == ' ') {
            return refuse(ret_why, SOME_BLANKS);
        }
        while (column < N_COLUMNS && !rf_spelling_is(name, columns[column].name)) {
            column++;
        }
        if (column == N_COLUMNS || (column != UNNAMED && (seen >> column & 1) != 0)) {
            snprintf(
                ret_why, RF_CSV_WHY,
                "%s column '%.*s'. Input that begins with neither { nor [ is CSV, whose first row names the columns: " COLUMNS
                    ANY_COLUMNS,
                column == N_COLUMNS ? "unknown" : "a second", name.size > 60 ? 60 : (int)name.size,
                (const char *)name.data);
            return false;
        }
        seen |= 1u << column;
        csv->columns[csv->n_columns++] = column;
    }
    if ((seen & (1u << KEY | 1u << KEY_B64 | 1u << KEY_BASE64)) == 0 ||
        (seen >> VALUE & 1) == (seen >> VALUE_BASE64 & 1)) {
        return refuse(ret_why, "the header needs the columns " COLUMNS ANY_COLUMNS);
    }
    return true;
}

/* Adds csv->field to the object. An empty field is an absent member, but an empty value is a value. Returns NULL, or what is wrong. */
static const char *put_field(struct rf_csv *csv, enum column column)
{
    struct rf_buf  *object = &csv->object;
    struct rf_slice text = rf_buf_slice(&csv->field);
    uint64_t        number = 0;
    text = column == KEY || column == VALUE ? text : trim(text);
    if (text.size == 0 && column != VALUE && column != VALUE_BASE64) {
        return NULL;
    }
    if (column == UNNAMED) {
        return NOT_NAMED;
    }
    if (!rf_utf8_valid(text)) {
        return "it is not UTF-8; save the file as CSV UTF-8, or put other bytes into a column value_base64";
    }
    /* pandas writes whole numbers as 60.0 when their column has gaps. */
    size_t point =
        text.size > 2 && rf_spelling_is(rf_slice(text.data + text.size - 2, 2), ".0") ? 2 : 0;
    if ((column == TTL || column == EXPIRES_AT) &&
        rf_slice_number(rf_slice(text.data, text.size - point), &number)) {
        rf_json_u64(object, columns[column].member, number);
        return NULL;
    }
    rf_json_name(object, columns[column].member);
    if (column == VALUE) {
        rf_buf_append_str(object, "\"");
        rf_base64_encode(object, text);
        rf_buf_append_str(object, "\"");
    } else {
        rf_json_string(object, text);
    }
    return NULL;
}

/* ---- Any columns, with a key field ---- */

/* Adds a column to csv->names. Returns NULL, or what is wrong. */
static const char *add_name(struct rf_csv *csv, struct rf_slice name)
{
    size_t start = csv->names.size;
    if (!rf_utf8_valid(name)) {
        return "it is not UTF-8; save the file as CSV UTF-8";
    }
    rf_json_string(&csv->names, name);
    rf_buf_append(&csv->names, "", 1);
    const char *names = (const char *)csv->names.data;
    for (size_t at = 0; !csv->names.failed && name.size != 0 && at < start;
         at += strlen(names + at) + 1) {
        if (strcmp(names + at, names + start) == 0) {
            return "two columns have the same name";
        }
    }
    return csv->names.failed                     ? "there is not enough memory"
           : ++csv->n_columns > RF_CSV_NAMES_MAX ? "the header has more than 16,384 columns"
                                                 : NULL;
}

static bool take_names(struct rf_csv *csv, struct rf_slice row, char ret_why[RF_CSV_WHY])
{
    bool     has_key = false;
    uint32_t n_alike = 0;
    for (size_t at = 0; at <= row.size;) {
        const char     *why = take_field(csv, row, &at);
        struct rf_slice name = trim(rf_buf_slice(&csv->field));
        why = why != NULL                                   ? why
              : name.size != 0 && csv->field.data[0] == ' ' ? SOME_BLANKS
                                                            : add_name(csv, name);
        if (why != NULL) {
            return refuse(ret_why, why);
        }
        has_key = has_key || rf_slice_is(name, csv->key_field);
        if (name.size != 0 && name.size < sizeof(csv->key_column) &&
            rf_spelling_is(name, csv->key_field)) {
            memcpy(csv->key_column, name.data, name.size);
            n_alike++;
        }
    }
    if (!has_key && n_alike == 1) {
        csv->key_field = csv->key_column;
        return true;
    }
    snprintf(ret_why, RF_CSV_WHY,
             "the first row names the columns, and has no '%.60s' for --key-field: %.*s%s",
             csv->key_field, row.size > 160 ? 160 : (int)row.size, (const char *)row.data,
             row.size > 160 ? "..." : "");
    return has_key;
}

/* A cell stays text: 007 or 1.10 as a number would lose something. Only the first column needs no name, as the index of pandas. */
static const char *put_cells(struct rf_csv *csv, struct rf_slice row)
{
    const char *name = (const char *)csv->names.data, *end = name + csv->names.size;
    for (size_t at = 0; at <= row.size; name += name < end ? strlen(name) + 1 : 0) {
        bool        is_first = at == 0, is_named = name < end && strcmp(name, "\"\"") != 0;
        const char *why = take_field(csv, row, &at);
        if (why != NULL || !rf_utf8_valid(rf_buf_slice(&csv->field))) {
            return why != NULL ? why : "it is not UTF-8; save the file as CSV UTF-8";
        }
        if (!is_named && trim(rf_buf_slice(&csv->field)).size == 0) {
            continue;
        }
        if (!is_named && !is_first) {
            return NOT_NAMED;
        }
        rf_json_item(&csv->object, name);
        rf_buf_append_str(&csv->object, ":");
        rf_json_string(&csv->object, rf_buf_slice(&csv->field));
    }
    for (; name < end; name += strlen(name) + 1) {
        if (strcmp(name, "\"\"") != 0) {
            return "it has fewer fields than the header";
        }
    }
    return NULL;
}

/* ---- Rows ---- */

static const char *put_fields(struct rf_csv *csv, struct rf_slice row)
{
    const char *why = NULL;
    size_t      n = 0;
    for (size_t at = 0; why == NULL && at <= row.size; n++) {
        why = take_field(csv, row, &at);
        why = why != NULL ? why : put_field(csv, n < csv->n_columns ? csv->columns[n] : UNNAMED);
    }
    for (; why == NULL && n < csv->n_columns; n++) {
        why = csv->columns[n] == UNNAMED ? NULL : "it has fewer fields than the header";
    }
    return why;
}

/* Spreadsheets write an empty row as its separators, and Excel reads a first line such as sep=; */
static bool is_empty(const struct rf_csv *csv, struct rf_slice row)
{
    size_t at = csv->n_columns == 0 && row.size == 5 && memcmp(row.data, "sep=", 4) == 0 ? 4 : 0;
    while (at < row.size &&
           (row.data[at] == ' ' || row.data[at] == '"' || row.data[at] == csv->separator)) {
        if (row.data[at] == '"' && (++at == row.size || row.data[at] != '"' ||
                                    (at + 1 < row.size && row.data[at + 1] == '"'))) {
            return false; /* not the empty field "" */
        }
        at++;
    }
    return at == row.size;
}

bool rf_csv_take_row(struct rf_csv *csv, struct rf_slice row, char ret_why[RF_CSV_WHY])
{
    rf_buf_clear(&csv->object);
    if (is_empty(csv, row)) {
        return true;
    }
    if (csv->n_columns == 0) {
        size_t second = 0;
        csv->separator = csv->separator == 0 ? ',' : csv->separator; /* a single column */
        csv->skips_blanks =
            take_field(csv, row, &second) == NULL && second < row.size && row.data[second] == ' ';
        return (csv->key_field != NULL ? take_names : take_header)(csv, row, ret_why);
    }
    rf_json_open(&csv->object, NULL, "{");
    const char *why = (csv->key_field != NULL ? put_cells : put_fields)(csv, row);
    rf_json_close(&csv->object, "}");
    why = csv->object.failed || csv->field.failed ? "there is not enough memory" : why;
    return why == NULL || refuse(ret_why, why);
}

void rf_csv_fini(struct rf_csv *csv)
{
    rf_buf_fini(&csv->object);
    rf_buf_fini(&csv->field);
    rf_buf_fini(&csv->names);
}
