#include "cli/import/import.h"

#include <poll.h>

#include "base/hash.h"
#include "cli/import/batch.h"
#include "cli/term/output.h"
#include "io/clock.h"

#define BATCH_BYTES (1024u * 1024) /* one more operation may follow */
#define OPEN_MS 1000u              /* a batch waits so long for more input */
#define NAME_EXPORTS                                                                               \
    "Name the directories of the exports instead of their files, so that they are applied in time order"

static void name_table(const struct rf_import *import, const struct rf_import_item *item,
                       char ret_table[64])
{
    const char *given = import->options->table;
    if (item->table.size != 0) {
        snprintf(ret_table, 64, "%.*s", (int)item->table.size - 2,
                 (const char *)item->table.data + 1);
    } else {
        snprintf(ret_table, 64, "%s", given == NULL ? "default" : given);
    }
}

/* Stores what came before the record, so that the cursor points to it. Returns the exit code. */
static int refuse_record(struct rf_import *import, const char *why)
{
    const struct rf_records *records = &import->records;
    char                     place[RF_IMPORT_PLACE_SIZE];
    int                      code = records->number < import->cursor.line
                                        ? RF_EXIT_OK
                                        : rf_import_batch_send(import, records->number);
    rf_import_name_place(import, records->number, records->line, place);
    rf_notice("%s is not a valid item: %s", place, why);
    import->has_wrong_record = code == RF_EXIT_OK;
    return code == RF_EXIT_OK ? RF_EXIT_FAILED : code;
}

/* Stops an import that cannot be resumed, because other options will give its items other keys. The open batch is not sent. Returns the exit code. */
static int refuse_key(struct rf_import *import, const char *why)
{
    char place[RF_IMPORT_PLACE_SIZE];
    rf_import_name_place(import, import->records.number, import->records.line, place);
    rf_notice("%s: %s", place, why);
    rf_notice(
        import->transfer.items == 0 && import->options->cursor == NULL
            ? "nothing was imported"
            : "import again from the start. If you change the keys, first delete the items that were stored with the old ones");
    return RF_EXIT_FAILED;
}

/* A cursor behind an item that was refused is not saved, so that the next run brings that item again. Returns the exit code. */
static int take_mark(struct rf_import *import, const struct rf_import_item *mark)
{
    int code = rf_import_copy_mark(&import->copy, mark);
    if (code != RF_EXIT_OK || mark->kind != RF_IMPORT_CURSOR ||
        (import->options->save_cursor == NULL && !import->options->exact)) {
        return code;
    }
    code = rf_import_batch_send(import, import->records.number + 1);
    return code != RF_EXIT_OK    ? code
           : import->failed != 0 ? RF_EXIT_FAILED
                                 : rf_import_copy_settle(&import->copy, mark);
}

/* Also sets import->key. False: the record is wrong. */
static bool parse_record(struct rf_import *import, struct rf_slice record,
                         struct rf_import_item *item, char ret_why[RF_IMPORT_WHY])
{
    const struct rf_records *records = &import->records;
    if (import->options->form.key_fields.n != 0) {
        const struct rf_form *form = &import->options->form;
        bool                  is_csv = records->format == RF_RECORDS_CSV;
        if (!rf_document_take(&import->document, record,
                              is_csv ? records->csv.key_fields : form->key_fields.items,
                              is_csv ? records->csv.expires_field : form->expires_field, ret_why)) {
            return false;
        }
        record = rf_buf_slice(&import->document.record);
    }
    if (!rf_import_item_parse(record, &import->value, item, ret_why)) {
        return false;
    }
    if (item->kind < RF_IMPORT_BEGIN) {
        rf_import_item_key(item, &import->key);
    }
    snprintf(ret_why, RF_IMPORT_WHY, "there is not enough memory");
    return !import->key.failed;
}

/* Remembers the key. Returns true if an earlier record had it, except in a change feed or an incremental export, where that is expected. */
static bool note_key(struct rf_import *import, const struct rf_import_item *item)
{
    char table[64];
    if (import->copy.is_feed || import->document.written_us != 0 || item->kind != RF_IMPORT_PUT ||
        import->key.size == 0) {
        return false;
    }
    name_table(import, item, table);
    uint64_t hash = rf_hash64(rf_slice_str(table), rf_import_key_hash(import));
    if (rf_key_set_has(&import->seen, hash)) {
        return true;
    }
    import->has_forgotten = import->has_forgotten || import->seen.n == RF_KEYS_COMPARED ||
                            !rf_key_set_add(&import->seen, hash);
    return false;
}

/* Without manifests, the files of incremental exports come in any order, so the latest change of each key must win. Returns NULL, or
 * why the record cannot be placed in time.
 * @param is_outdated is set if a later change has already been imported, or if the full export is more recent */
static const char *note_change(struct rf_import *import, bool *is_outdated)
{
    uint64_t written_us = import->document.written_us;
    if (!import->files.has_unlisted || (written_us == 0 && import->changed.n == 0)) {
        return NULL;
    }
    uint64_t hash = rf_import_key_hash(import), latest_us = rf_key_set_get(&import->changed, hash);
    if (written_us == 0) {
        return latest_us == 0
                   ? NULL
                   : "it is from a full export, and would replace a change from an incremental one. " NAME_EXPORTS;
    }
    *is_outdated = written_us < latest_us || (int64_t)(written_us / 1000) < import->files.full_ms;
    return *is_outdated || (import->changed.n < RF_KEYS_COMPARED &&
                            rf_key_set_put(&import->changed, hash, written_us))
               ? NULL
               : "there are too many changes to put them in order without manifests. " NAME_EXPORTS;
}

/* An earlier run has stored the record, but its key or its listing still counts. Returns the exit code. */
static int pass_record(struct rf_import *import, struct rf_slice record)
{
    struct rf_import_item item;
    char                  why[RF_IMPORT_WHY];
    if (!parse_record(import, record, &item, why)) {
        return RF_EXIT_OK;
    }
    (void)note_key(import, &item);
    (void)note_change(import, &(bool){false});
    return item.kind >= RF_IMPORT_BEGIN ? rf_import_copy_mark(&import->copy, &item) : RF_EXIT_OK;
}

/* Counters of a batch that may have been stored must not be sent again once the nodes have forgotten it. Returns the exit code. */
static int check_forgotten(struct rf_import *import, const struct rf_import_item *item)
{
    const struct rf_import_cursor *batch = &import->forgotten;
    char                           table[64], repeats[64], skips[64];
    if (import->records.number >= batch->line + batch->n_lines) {
        return RF_EXIT_OK;
    }
    name_table(import, item, table);
    int code = rf_import_target_learn(&import->target, &import->transfer, table);
    if (code != RF_EXIT_OK || !import->target.has_counters) {
        return code;
    }
    rf_import_write_cursor(&(struct rf_import_cursor){.line = batch->line, .random = batch->random},
                           repeats);
    rf_import_write_cursor(
        &(struct rf_import_cursor){.line = batch->line + batch->n_lines, .random = batch->random},
        skips);
    rf_notice(
        "records %llu to %llu may have been stored before the import stopped. The cluster no longer "
        "remembers their idempotency keys, so their counters could count twice. Check those counters, and "
        "pass --cursor %s to send the records again, or --cursor %s to skip them",
        batch->line, batch->line + batch->n_lines - 1, repeats, skips);
    import->cursor = *batch;
    return RF_EXIT_FAILED;
}

/* Returns the exit code. */
static int take_record(struct rf_import *import, struct rf_slice record)
{
    struct rf_import_item item;
    uint64_t              number = import->records.number;
    const char           *given = import->options->table;
    char                  why[RF_IMPORT_WHY], table[64];
    bool                  is_there = false, is_outdated = false;
    if (!parse_record(import, record, &item, why)) {
        return (import->document.needs_other_key ? refuse_key : refuse_record)(import, why);
    }
    if (item.kind >= RF_IMPORT_BEGIN) {
        return take_mark(import, &item);
    }
    const char *fault = note_change(import, &is_outdated);
    import->outdated += is_outdated;
    if (fault != NULL || is_outdated) {
        return is_outdated ? RF_EXIT_OK : refuse_record(import, fault);
    }
    if (given != NULL && item.table.size != 0 &&
        !rf_slice_is(rf_slice(item.table.data + 1, item.table.size - 2), given)) {
        return refuse_record(
            import, "its member 'table' names another table than --table; leave one of them out");
    }
    int code = check_forgotten(import, &item);
    if (code == RF_EXIT_OK) {
        code = rf_import_copy_item(&import->copy, &item, rf_buf_slice(&import->key), &is_there);
    }
    if (code != RF_EXIT_OK || is_there) {
        return code;
    }
    code =
        rf_import_batch_has_room(import, &item) ? RF_EXIT_OK : rf_import_batch_send(import, number);
    if (code == RF_EXIT_OK && rf_import_may_be_set(item.one.value)) {
        name_table(import, &item, table);
        code = rf_import_target_learn(&import->target, &import->transfer, table);
    }
    if (code != RF_EXIT_OK) {
        return code;
    }
    if (import->cursor.time_s == 0) {
        import->cursor.time_s = (long long)time(NULL);
        import->opened_us = rf_clock_now().mono_us;
    }
    uint32_t n_ops = import->n;
    rf_import_batch_add(import, &item);
    if (import->n != n_ops && note_key(import, &item) && import->repeated++ == 0) {
        rf_import_name_place(import, number, import->records.line, import->first_repeat);
    }
    bool cut = number + 1 == import->cursor.line + import->cursor.n_lines; /* by an earlier run */
    return cut || import->n == RF_IMPORT_BATCH_OPS || import->text.size >= BATCH_BYTES
               ? rf_import_batch_send(import, number + 1)
               : RF_EXIT_OK;
}

/* Waits for input while a batch is open. True: that batch is OPEN_MS old and must be sent, because the times to live of its items
 * would grow with its age. */
static bool wait_for_input(const struct rf_import *import)
{
    struct pollfd input = {.fd = import->input.fd, .events = POLLIN};
    uint64_t      age_ms = (rf_clock_now().mono_us - import->opened_us) / 1000;
    return import->cursor.time_s != 0 && import->cursor.n_lines == 0 &&
           (age_ms >= OPEN_MS ||
            (!import->input.has_more && poll(&input, 1, (int)(OPEN_MS - age_ms)) == 0));
}

/* Takes all whole records that have arrived. Returns the exit code. */
static int take_records(struct rf_import *import)
{
    int code = RF_EXIT_OK;
    while (code == RF_EXIT_OK && !rf_is_interrupted()) {
        struct rf_slice        record;
        enum rf_records_result result = rf_records_next(&import->records, &record);
        if (result != RF_RECORDS_ONE) {
            return result == RF_RECORDS_NONE ? RF_EXIT_OK
                                             : refuse_record(import, import->records.why);
        }
        import->n_in_file++;
        code = import->records.number < import->cursor.line ? pass_record(import, record)
                                                            : take_record(import, record);
    }
    return code;
}

/* Returns the exit code. */
static int take_input(struct rf_import *import)
{
    int code = RF_EXIT_OK;
    while (code == RF_EXIT_OK && !import->records.ended && !rf_is_interrupted()) {
        if (wait_for_input(import)) {
            code = rf_import_batch_send(import, import->records.number + 1);
        } else if (!rf_is_interrupted()) {
            code = rf_input_read(&import->input, &import->records.in) ? RF_EXIT_OK : RF_EXIT_FAILED;
            import->records.ended = import->input.ended;
            code = code != RF_EXIT_OK ? code : take_records(import);
        }
    }
    if (code != RF_EXIT_OK || rf_is_interrupted()) {
        return code != RF_EXIT_OK ? code : RF_EXIT_FAILED;
    }
    return import->records.number < import->cursor.line
               ? RF_EXIT_OK
               : rf_import_batch_send(import, import->records.number + 1);
}

static void warn_of_rows(struct rf_import *import)
{
    const struct rf_records *records = &import->records;
    char                     place[RF_IMPORT_PLACE_SIZE];
    if (records->n_left_out != 0) {
        rf_import_name_place(import, 0, records->left_out_line, place);
        rf_notice("warning: %llu rows were left out. The first, %s, %s",
                  (unsigned long long)records->n_left_out, place, records->left_out_why);
    }
    if (records->csv.has_rounded) {
        rf_notice(
            "warning: %s has numbers that cqlsh seems to have rounded; for exact ones, export WITH FLOATPRECISION=9 AND DOUBLEPRECISION=17, or with 20 for both if there are numbers below 0.01 or doubles in collections",
            import->input.name);
    }
    if (records->csv.has_empty_sets) {
        rf_notice(
            "warning: %s has empty sets, which cqlsh prints as it does empty maps, so they were stored as {} and not as []",
            import->input.name);
    }
    if (records->lacks_line_end && import->options->form.from == RF_FROM_CASSANDRA) {
        rf_notice(
            "warning: %s may be truncated, because cqlsh ends each row with a line break and its last row has none",
            import->input.name);
    }
    if (records->csv.has_kept_escape) {
        rf_notice(
            "warning: %s has \\\", which was stored with its backslash; if that is an escape, add --backslashes or --from cassandra",
            import->input.name);
    }
    if (records->csv.had_two_layers && !records->csv.has_one_layer) {
        rf_notice(
            "in %s, \\\\n was read as a line break and \\\\\\\\ as one backslash, as cqlsh writes them; if \\\\ is one there, add --backslashes",
            import->input.name);
    } else if (records->csv.had_two_layers) {
        rf_notice(
            "%s has its backslashes escaped only once, and some were misread before that showed; import it again with --backslashes",
            import->input.name);
        import->has_misread = true;
    }
}

/* Each file has a format and a header of its own. Returns the exit code. */
static int take_file(struct rf_import *import, const char *path, int64_t n_items)
{
    struct rf_records *records = &import->records;
    int                code = RF_EXIT_FAILED;
    import->n_before = records->number;
    import->n_in_file = 0;
    *records = (struct rf_records){.number = import->n_before, .csv.form = &import->options->form};
    if (import->options->form.columns != NULL &&
        !rf_csv_take_columns(&records->csv, records->why)) {
        rf_notice("%s", records->why);
        code = RF_EXIT_USAGE;
    } else if (rf_input_open(&import->input, path)) {
        import->transfer.input = import->files.n > 1 ? -1 : import->input.fd;
        code = take_input(import);
        warn_of_rows(import);
        rf_input_close(&import->input);
    }
    if (code == RF_EXIT_OK && n_items != RF_COUNT_UNKNOWN &&
        import->n_in_file != (uint64_t)n_items) {
        rf_notice("%s has %llu items, but its manifest counts %lld; download it again", path,
                  (unsigned long long)import->n_in_file, (long long)n_items);
        /* The record numbers of a good copy may differ, so a resumed import must read this file again. */
        import->cursor = (struct rf_import_cursor){.line = import->n_before + 1,
                                                   .random = import->cursor.random};
        code = RF_EXIT_FAILED;
    }
    rf_records_fini(records);
    return code;
}

int rf_import_run(struct rf_import *import)
{
    const char *path = (const char *)import->files.paths.data;
    int         code = RF_EXIT_OK;
    if (import->options->form.key_fields.n > 1 || import->options->form.from == RF_FROM_MONGODB) {
        code = rf_import_target_require(&import->target, &import->transfer, import->copy.table);
        import->document.delimiter =
            rf_slice(import->target.delimiter, import->target.delimiter_size);
        import->document.group_parts = import->target.group_parts;
    }
    for (size_t i = 0; code == RF_EXIT_OK && i < import->files.n; i++, path += strlen(path) + 1) {
        code = take_file(import, path, rf_import_files_count(&import->files, i));
    }
    if (code == RF_EXIT_OK && import->records.number + 1 < import->cursor.line) {
        rf_notice("the input ends before the line of the cursor");
        return RF_EXIT_FAILED;
    }
    return code != RF_EXIT_OK ? code : rf_import_copy_end(&import->copy);
}
