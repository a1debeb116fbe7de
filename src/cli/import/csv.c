#include "cli/import/csv.h"

#include <stdio.h>
#include <strings.h>

#include "cli/import/cells.h"
#include "config/spelling.h"
#include "http/base64.h"
#include "http/json.h"

#define COLUMNS "key or key_base64, value or value_base64, and perhaps ttl, expires_at and table"
#define ANY_COLUMNS                                                                                \
    ". To store each row as a JSON object, name the column of its key with --key-field"
#define SOME_BLANKS                                                                                \
    "a space precedes only some of the column names. In the rows it could be a part of the key or value, so remove these spaces"
#define NO_HEADER ". If the file has no header, give it with --columns"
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

/* A column of literals changes to one of the last two types when it first has {}, or a set such as {5}. */
enum type { TEXT, KEY_TEXT, NUMBER, LITERAL, LITERAL_WITH_EMPTY, LITERAL_WITH_SETS };

static bool is_escape(const struct rf_csv *csv, uint8_t c)
{
    return c == '\\' && (csv->form->backslashes || csv->form->from == RF_FROM_CASSANDRA);
}

/* A quote is special only at the start of a field, as in spreadsheets. For example, the field 5" is plain text. */
bool rf_csv_ends_row(struct rf_csv *csv, uint8_t c)
{
    bool ends = c == '\r' || c == '\n';
    if (csv->in_escape || is_escape(csv, c)) {
        csv->in_escape = !csv->in_escape;
        csv->state = csv->state == RF_CSV_QUOTED ? RF_CSV_QUOTED : RF_CSV_BARE;
        return false;
    }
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

/* Decodes the escape that starts with the backslash at *at, and leaves *at on its last byte. A backslash that escapes nothing is plain text. */
static void take_escape(struct rf_csv *csv, struct rf_slice row, size_t *at)
{
    struct rf_slice rest = rf_slice(row.data + *at + 1, row.size - *at - 1);
    size_t          size = rf_cell_control(rest, &csv->field);
    csv->has_one_layer = csv->has_one_layer || size != 0;
    if (size == 0) {
        size = rest.size != 0 &&
               (rest.data[0] == csv->separator || strchr("\\\"\r\n", rest.data[0]) != NULL);
        rf_buf_append(&csv->field, row.data + *at + size, 1);
    }
    *at += size;
}

/* Finishes a field. cqlsh may write two layers of escapes (README.md), and this function removes the inner layer. It also detects
 * files with only one layer: with two, a field has no line break, and is quoted only if it contains a separator. */
static void end_field(struct rf_csv *csv, bool quoted)
{
    struct rf_buf *field = &csv->field;
    if (csv->form->from != RF_FROM_CASSANDRA || csv->form->backslashes || csv->has_one_layer ||
        field->size == 0) {
        return;
    }
    bool has_escape = memchr(field->data, '\\', field->size) != NULL;
    csv->has_one_layer = memchr(field->data, '\n', field->size) != NULL ||
                         (quoted && memchr(field->data, csv->separator, field->size) == NULL) ||
                         (has_escape && !rf_cell_unescape(field));
    csv->had_two_layers = csv->had_two_layers || (has_escape && !csv->has_one_layer);
}

/* Parses the field at *at into csv->field, and skips the separator after it. Returns NULL, or a description of the problem. */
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
            end_field(csv, true);
            return ends
                       ? NULL
                       : "text follows a closing quote; within quotes, write a quote twice. For \\\", add --backslashes or --from cassandra";
        }
        if (is_escape(csv, row.data[*at])) {
            take_escape(csv, row, at);
        } else {
            csv->has_kept_escape = csv->has_kept_escape ||
                                   (!quoted && row.data[*at] == '"' && row.data[*at - 1] == '\\');
            rf_buf_append(&csv->field, row.data + *at, 1);
        }
    }
    end_field(csv, false);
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

/* Adds csv->field to the object. An empty field is omitted, except in the value column. Returns NULL, or a description of the problem. */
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

/* ---- Rows with arbitrary columns, some of which form the key ---- */

/* Adds a column to csv->names. Returns NULL, or a description of the problem. */
static const char *add_name(struct rf_csv *csv, struct rf_slice name)
{
    size_t start = csv->names.size;
    if (!rf_utf8_valid(name) || (name.size != 0 && memchr(name.data, 0, name.size) != NULL)) {
        return "it is not UTF-8; save the file as CSV UTF-8";
    }
    rf_buf_append(&csv->types, &(uint8_t){TEXT}, 1);
    rf_buf_append_slice(&csv->names, name);
    rf_buf_append(&csv->names, "", 1);
    const char *names = (const char *)csv->names.data;
    for (size_t at = 0; !csv->names.failed && name.size != 0 && at < start;
         at += strlen(names + at) + 1) {
        if (strcmp(names + at, names + start) == 0) {
            return "two columns have the same name";
        }
    }
    return csv->names.failed || csv->types.failed ? "there is not enough memory"
           : ++csv->n_columns > RF_CSV_NAMES_MAX  ? "the header has more than 16,384 columns"
                                                  : NULL;
}

/* Finds the column with this name, or else the only one that matches it ignoring case. Returns NULL if there is none. */
static const char *find_column(const struct rf_csv *csv, struct rf_slice wanted, uint32_t *index)
{
    const char *name = (const char *)csv->names.data, *alike = NULL;
    uint32_t    n_alike = 0;
    for (uint32_t i = 0; i < csv->n_columns; i++, name += strlen(name) + 1) {
        if (rf_slice_is(wanted, name)) {
            *index = i;
            return name;
        }
        if (strlen(name) == wanted.size &&
            strncasecmp(name, (const char *)wanted.data, wanted.size) == 0) {
            *index = i;
            alike = name;
            n_alike++;
        }
    }
    return n_alike == 1 ? alike : NULL;
}

static bool refuse_name(const struct rf_csv *csv, struct rf_slice row, struct rf_slice name,
                        const char *option, char ret_why[RF_CSV_WHY])
{
    bool is_given = csv->form->columns != NULL;
    snprintf(ret_why, RF_CSV_WHY, "%s names the columns, and has no '%.*s' for --%s: %.*s%s%s",
             is_given ? "--columns" : "the first row", name.size > 60 ? 60 : (int)name.size,
             (const char *)name.data, option, row.size > 160 ? 160 : (int)row.size,
             (const char *)row.data, row.size > 160 ? "..." : "",
             memchr(name.data, ',', name.size) != NULL
                 ? ". Repeat the option for each part of a key"
             : is_given ? ""
                        : NO_HEADER);
    return false;
}

static bool set_types(struct rf_csv *csv, struct rf_slice row, enum type type,
                      char ret_why[RF_CSV_WHY])
{
    const struct rf_cli_list *lists = type == NUMBER ? &csv->form->numbers : &csv->form->literals;
    uint32_t                  index = 0;
    for (int i = 0; i < lists->n; i++) {
        for (const char *at = lists->items[i]; *at != 0; at += *at == ',') {
            /* Try the whole text as one name first, because a column name may contain a comma. */
            size_t size =
                find_column(csv, rf_slice_str(at), &index) != NULL ? strlen(at) : strcspn(at, ",");
            struct rf_slice name = trim(rf_slice(at, size));
            if (find_column(csv, name, &index) == NULL) {
                return refuse_name(csv, row, name, type == NUMBER ? "numbers" : "literals",
                                   ret_why);
            }
            csv->types.data[index] = (uint8_t)type;
            at += size;
        }
    }
    return true;
}

static bool take_names(struct rf_csv *csv, struct rf_slice row, char ret_why[RF_CSV_WHY])
{
    for (size_t at = 0; at <= row.size;) {
        const char     *why = take_field(csv, row, &at);
        struct rf_slice name = trim(rf_buf_slice(&csv->field));
        why = why != NULL                                   ? why
              : name.size != 0 && csv->field.data[0] == ' ' ? SOME_BLANKS
                                                            : add_name(csv, name);
        if (why != NULL) {
            snprintf(ret_why, RF_CSV_WHY, "%s%s", why,
                     csv->form->columns != NULL ? " in --columns" : NO_HEADER);
            return false;
        }
    }
    for (int i = 0; i < csv->form->key_fields.n; i++) {
        struct rf_slice name = rf_slice_str(csv->form->key_fields.items[i]);
        uint32_t        index = 0;
        csv->key_fields[i] = find_column(csv, name, &index);
        if (csv->key_fields[i] == NULL) {
            return refuse_name(csv, row, name, "key-field", ret_why);
        }
        csv->types.data[index] = KEY_TEXT;
    }
    if (csv->form->expires_field != NULL) {
        struct rf_slice name = rf_slice_str(csv->form->expires_field);
        csv->expires_field = find_column(csv, name, &(uint32_t){0});
        if (csv->expires_field == NULL) {
            return refuse_name(csv, row, name, "expires-field", ret_why);
        }
    }
    return set_types(csv, row, NUMBER, ret_why) && set_types(csv, row, LITERAL, ret_why);
}

/* True if a cell stands for null. cqlsh writes null as an empty cell by default, but a key column has no nulls.
 * @param raw the cell as written, with any quotes and escapes */
static bool is_null(const struct rf_csv *csv, struct rf_slice raw, enum type type)
{
    return csv->form->null != NULL
               ? rf_slice_is(raw, csv->form->null)
               : raw.size == 0 && type != KEY_TEXT && csv->form->from == RF_FROM_CASSANDRA;
}

/* {} becomes an empty object, but in a column of sets or PostgreSQL arrays it stands for an empty array. Returns true once a column has had both.
 * @param start the offset of the converted cell in csv->object */
static bool mixes_braces(struct rf_csv *csv, size_t column, struct rf_slice text, size_t start)
{
    uint8_t *type = &csv->types.data[column];
    bool     is_empty = rf_slice_is(text, "{}");
    if (csv->object.failed || text.data[0] != '{' ||
        (!is_empty && csv->object.data[start] != '[')) {
        return false;
    }
    uint8_t seen = is_empty ? LITERAL_WITH_EMPTY : LITERAL_WITH_SETS;
    *type = *type == LITERAL ? seen : *type;
    return *type != seen;
}

/* Adds csv->field to the object. A null or an empty number is omitted, because `incr` treats a
 * missing number as 0. Returns NULL, or a description of the problem. */
static const char *put_cell(struct rf_csv *csv, const char *name, size_t column,
                            struct rf_slice raw)
{
    enum type       type = csv->types.data[column];
    struct rf_buf  *object = &csv->object;
    bool            is_text = type == TEXT || type == KEY_TEXT;
    bool            is_cql = csv->form->from == RF_FROM_CASSANDRA;
    struct rf_slice text = is_text ? rf_buf_slice(&csv->field) : trim(rf_buf_slice(&csv->field));
    if (is_null(csv, raw, type) || (!is_text && text.size == 0)) {
        return NULL;
    }
    csv->has_rounded = csv->has_rounded || (is_cql && rf_cell_looks_rounded(text));
    rf_json_item(object, "");
    rf_json_string(object, rf_slice_str(name));
    rf_buf_append_str(object, ":");
    size_t start = object->size;
    if (is_text || (is_cql && rf_cell_is_not_finite(text))) {
        rf_json_string(object, text);
    } else if (type == NUMBER ? !rf_cell_number(text, object)
                              : !rf_cell_literal(text, is_cql, csv->form->null, object)) {
        snprintf(
            csv->fault, sizeof(csv->fault), "the column '%.60s' has '%.*s', and %s", name,
            text.size > 60 ? 60 : (int)text.size, (const char *)text.data,
            type == NUMBER
                ? "--numbers takes an empty cell or a number such as -1234.5, without units or commas"
            : is_cql
                ? "--literals takes JSON, True, False or a collection of CQL"
                : "--literals takes JSON, True, False or a collection as cqlsh prints it. For other CQL, add --from cassandra. PostgreSQL's CSV has lost the types, so export with psql -At and row_to_json instead");
        return csv->fault;
    } else if (mixes_braces(csv, column, text, start)) {
        csv->has_empty_sets = is_cql;
        snprintf(
            csv->fault, sizeof(csv->fault),
            "the column '%.60s' has both arrays in braces and {}, which becomes an object. Export from PostgreSQL with psql -At and row_to_json instead. For a file of cqlsh, add --from cassandra",
            name);
        return is_cql ? NULL : csv->fault;
    }
    return NULL;
}

/* Converts a row to a JSON object. A cell stays a string unless --numbers or --literals names its column, because 007 as a number
 * would lose its zeros. Only the first column may be unnamed, because pandas writes its index that way. */
static const char *put_cells(struct rf_csv *csv, struct rf_slice row)
{
    const char *name = (const char *)csv->names.data, *end = name + csv->names.size;
    for (size_t at = 0, i = 0; at <= row.size; name += name < end ? strlen(name) + 1 : 0, i++) {
        bool        is_named = name < end && name[0] != 0;
        size_t      start = at;
        const char *why = take_field(csv, row, &at);
        if (why != NULL || !rf_utf8_valid(rf_buf_slice(&csv->field))) {
            return why != NULL ? why : "it is not UTF-8; save the file as CSV UTF-8";
        }
        if (!is_named && trim(rf_buf_slice(&csv->field)).size == 0) {
            continue;
        }
        struct rf_slice raw = rf_slice(row.data + start, at - 1 - start);
        why = is_named || i == 0 ? put_cell(csv, name, i, csv->skips_blanks ? trim(raw) : raw)
                                 : NOT_NAMED;
        if (why != NULL) {
            return why;
        }
    }
    for (; name < end; name += strlen(name) + 1) {
        if (name[0] != 0) {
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

/* True for a row to skip. Spreadsheets write an empty row as bare separators, and Excel allows a first line such as "sep=;". */
static bool is_empty(const struct rf_csv *csv, struct rf_slice row)
{
    size_t at = csv->n_columns == 0 && row.size == 5 && memcmp(row.data, "sep=", 4) == 0 ? 4 : 0;
    while (at < row.size &&
           (row.data[at] == ' ' || row.data[at] == '"' || row.data[at] == csv->separator)) {
        if (row.data[at] == '"' && (++at == row.size || row.data[at] != '"' ||
                                    (at + 1 < row.size && row.data[at + 1] == '"'))) {
            return false; /* a quoted field other than "" has content */
        }
        at++;
    }
    return at == row.size;
}

static bool take_first(struct rf_csv *csv, struct rf_slice row, char ret_why[RF_CSV_WHY])
{
    return (csv->form->key_fields.n != 0 ? take_names : take_header)(csv, row, ret_why);
}

bool rf_csv_take_columns(struct rf_csv *csv, char ret_why[RF_CSV_WHY])
{
    const char *separator = strpbrk(csv->form->columns, ",;\t|");
    csv->separator = separator != NULL ? (uint8_t)*separator : ',';
    csv->skips_blanks = csv->may_be_header = true;
    struct rf_slice names = trim(rf_slice_str(csv->form->columns));
    if (names.size > 2 && names.data[0] == '[' && names.data[names.size - 1] == ']' &&
        memchr(names.data, ']', names.size - 1) == NULL) { /* as cqlsh prints them */
        names = rf_slice(names.data + 1, names.size - 2);
    }
    bool good = take_first(csv, names, ret_why);
    /* Reset the format flags that parsing --columns has set, because they do not describe the input. */
    csv->skips_blanks = csv->has_one_layer = false;
    return good;
}

/* True if the row is a header line that repeats the column names given with --columns. */
static bool is_header(struct rf_csv *csv, struct rf_slice row)
{
    size_t at = 0;
    bool   is_same = true;
    for (uint32_t i = 0, index = 0; is_same && i < csv->n_columns; i++) {
        is_same = at <= row.size && take_field(csv, row, &at) == NULL;
        struct rf_slice name = trim(rf_buf_slice(&csv->field));
        is_same = is_same && (csv->form->key_fields.n != 0
                                  ? find_column(csv, name, &index) != NULL && index == i
                                  : rf_spelling_is(name, columns[csv->columns[i]].name));
    }
    return is_same && at > row.size;
}

bool rf_csv_take_row(struct rf_csv *csv, struct rf_slice row, char ret_why[RF_CSV_WHY])
{
    rf_buf_clear(&csv->object);
    csv->left_out = NULL;
    /* cqlsh never writes empty rows, so in its files a row with only a space is a key. */
    if (csv->form->from == RF_FROM_CASSANDRA ? row.size == 0 : is_empty(csv, row)) {
        if (row.size != 0 && csv->n_columns != 0) {
            csv->left_out = "has only blanks and separators; a key of blanks needs quotes";
        }
        return true;
    }
    if (csv->n_columns == 0) {
        size_t second = 0;
        /* No separator was seen, so there is a single column. */
        csv->separator = csv->separator == 0 ? ',' : csv->separator;
        csv->skips_blanks =
            take_field(csv, row, &second) == NULL && second < row.size && row.data[second] == ' ';
        return take_first(csv, row, ret_why);
    }
    bool repeats_header = csv->may_be_header && is_header(csv, row);
    csv->may_be_header = false;
    if (repeats_header) {
        csv->left_out = "repeats the names of --columns";
        return true;
    }
    rf_json_open(&csv->object, NULL, "{");
    const char *why = (csv->form->key_fields.n != 0 ? put_cells : put_fields)(csv, row);
    rf_json_close(&csv->object, "}");
    why = csv->object.failed || csv->field.failed ? "there is not enough memory" : why;
    return why == NULL || refuse(ret_why, why);
}

void rf_csv_fini(struct rf_csv *csv)
{
    rf_buf_fini(&csv->object);
    rf_buf_fini(&csv->field);
    rf_buf_fini(&csv->names);
    rf_buf_fini(&csv->types);
}
