/* Passes an input through the parsers of `ringfort import`, for the targets csv and typed_json. */
#ifndef RF_TEST_FUZZ_IMPORT_INPUT_H
#define RF_TEST_FUZZ_IMPORT_INPUT_H

#include "fuzz.h"

#include "cli/import/document.h"
#include "cli/import/records.h"
#include "cli/items/reader.h"
#include "http/base64.h"

/* Appends the item that a record becomes. A converted document must be valid JSON. */
static inline void convert_record(const struct rf_records *records, struct rf_document *document,
                                  struct rf_slice record, struct rf_buf *items)
{
    const struct rf_form *form = document->form;
    bool                  is_csv = records->format == RF_RECORDS_CSV;
    struct rf_import_item item;
    struct rf_buf         room = {0};
    char                  why[RF_IMPORT_WHY];
    if (form->key_fields.n != 0) {
        if (!rf_document_take(document, record,
                              is_csv ? records->csv.key_fields : form->key_fields.items,
                              is_csv ? records->csv.expires_field : form->expires_field, why)) {
            /* The CSV parser's own output may only be too deeply nested. */
            require(!is_csv || strstr(why, "not a JSON object") == NULL ||
                    strstr(why, "nest") != NULL);
            return;
        }
        record = rf_buf_slice(&document->record);
    }
    bool is_item = rf_import_item_parse(record, &room, &item, why);
    require(is_item || form->key_fields.n == 0);
    if (form->key_fields.n != 0 && item.kind == RF_IMPORT_PUT) {
        struct rf_buf value = {0};
        require(
            rf_base64_append(rf_slice(item.one.value.data + 1, item.one.value.size - 2), &value));
        require(rf_reader_type(rf_buf_slice(&value)) == RF_JSON_OBJECT);
        rf_buf_fini(&value);
    }
    rf_buf_append_slice(items, record);
    rf_buf_fini(&room);
}

/* Feeds the input in pieces of `step` bytes, and appends its items. */
static inline void convert_input(const struct rf_form *form, struct rf_slice input, size_t step,
                                 struct rf_buf *items)
{
    struct rf_records      records = {.csv.form = form};
    struct rf_document     document = {form, rf_slice_str("/"), .group_parts = 1};
    enum rf_records_result result = RF_RECORDS_NONE;
    struct rf_slice        record;
    require(form->columns == NULL || rf_csv_take_columns(&records.csv, records.why));
    for (size_t at = 0; result == RF_RECORDS_NONE && !records.ended;) {
        size_t size = input.size - at < step ? input.size - at : step;
        rf_buf_append(&records.in, input.data + at, size);
        at += size;
        records.ended = size == 0;
        while ((result = rf_records_next(&records, &record)) == RF_RECORDS_ONE) {
            convert_record(&records, &document, record, items);
        }
    }
    rf_buf_append_str(items, result == RF_RECORDS_WRONG ? "wrong" : "good");
    rf_records_fini(&records);
    rf_document_fini(&document);
}

/* The items must not depend on how the input is split into reads. */
static inline void check_input(const struct rf_form *form, struct rf_slice input)
{
    struct rf_buf whole = {0}, pieces = {0};
    convert_input(form, input, SIZE_MAX, &whole);
    convert_input(form, input, 3, &pieces);
    require(rf_slice_eq(rf_buf_slice(&whole), rf_buf_slice(&pieces)));
    rf_buf_fini(&whole);
    rf_buf_fini(&pieces);
}

#endif
