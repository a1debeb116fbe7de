/* The command `import`: its options, and its final report. */
#include <limits.h>

#include "base/mem.h"
#include "cli/command/command.h"
#include "cli/command/request.h"
#include "cli/import/batch.h"
#include "cli/import/folder.h"
#include "cli/term/output.h"

static struct rf_import_options options;

static bool take_origin(const char *name)
{
    options.form.from = strcmp(name, "dynamodb") == 0    ? RF_FROM_DYNAMODB
                        : strcmp(name, "mongodb") == 0   ? RF_FROM_MONGODB
                        : strcmp(name, "cassandra") == 0 ? RF_FROM_CASSANDRA
                                                         : RF_FROM_ANY;
    return options.form.from != RF_FROM_ANY;
}

static const struct rf_cli_option option_table[] = {
    {"table", "NAME", "name of the table; default 'default'", .text = &options.table},
    {"from", "dynamodb|mongodb|cassandra", "read an export from this database", .take = take_origin,
     .hint = "it takes dynamodb, mongodb or cassandra", .stands_apart = true},
    {"key-field", "NAME",
     "store each object or row as JSON, with this member, JSON Pointer or column as its key",
     .list = &options.form.key_fields, .max = RF_KEY_PARTS_MAX,
     .hint = "a key has at most 16 parts", .stands_apart = true},
    {"pad", "NAME=DIGITS", "pad this key field with leading zeros, so that numbers sort correctly",
     .list = &options.pads, .max = RF_KEY_PARTS_MAX, .stands_apart = true},
    {"key-type", "NAME=TYPE",
     "encode this key field so that it sorts by value: int64, double, timestamp, timeuuid or binary; text leaves it unchanged",
     .list = &options.key_types, .max = RF_KEY_PARTS_MAX, .stands_apart = true},
    {"expires-field", "NAME",
     "the member or column with each item's expiry time, such as DynamoDB's TTL attribute",
     .text = &options.form.expires_field, .stands_apart = true},
    {"null", "TEXT", "CSV cells with exactly this text are null, and are omitted",
     .text = &options.form.null, .stands_apart = true},
    {"columns", "A,B", "column names, for a CSV file without a header",
     .text = &options.form.columns, .stands_apart = true},
    {"numbers", "A,B", "CSV columns that contain numbers", .list = &options.form.numbers,
     .max = RF_CLI_LIST_MAX, .stands_apart = true},
    {"literals", "A,B", "CSV columns that contain JSON, booleans or CQL collections",
     .list = &options.form.literals, .max = RF_CLI_LIST_MAX, .stands_apart = true},
    {"backslashes", NULL, "the CSV file uses backslash escapes", .flag = &options.form.backslashes,
     .stands_apart = true},
    {"exact", NULL, "delete the items that are missing from a full listing by `changes`",
     .flag = &options.exact, .stands_apart = true},
    {"cursor", "TEXT", "resume an earlier import at this cursor", .ascii = &options.cursor},
    {"save-cursor", "FILE",
     "checkpoint each cursor of `changes` to this file, once the items before it are stored",
     .text = &options.save_cursor, .stands_apart = true},
    {0},
};

/* Parses NAME=VALUE. Returns the index of the --key-field with that name, or -1. */
static int find_key_field(const char *text, const char **ret_value)
{
    const char *sign = strrchr(text, '=');
    for (int i = 0; sign != NULL && i < options.form.key_fields.n; i++) {
        if (rf_slice_is(rf_slice(text, (size_t)(sign - text)), options.form.key_fields.items[i])) {
            *ret_value = sign + 1;
            return i;
        }
    }
    return -1;
}

static bool take_pad(const char *text, struct rf_form *form)
{
    uint64_t digits = 0;
    int      i = find_key_field(text, &text);
    if (i < 0 || !rf_slice_number(rf_slice_str(text), &digits) || digits < 1 || digits > 40) {
        return false;
    }
    form->digits[i] = digits;
    return true;
}

static bool take_key_type(const char *text, struct rf_form *form)
{
    int i = find_key_field(text, &text);
    if (i < 0 || form->digits[i] != 0) {
        return false;
    }
    form->key_types[i] = rf_sort_key_type(text);
    return form->key_types[i] != RF_KEY_UNTYPED;
}

/* Completes the form. Returns NULL, or why the options do not go together. */
static const char *check_options(void)
{
    struct rf_form *form = &options.form;
    if (form->from == RF_FROM_MONGODB && form->key_fields.n == 0) {
        form->key_fields.items[form->key_fields.n++] = "_id";
    }
    if (form->key_fields.n == 0 &&
        (form->from != RF_FROM_ANY || form->numbers.n + form->literals.n != 0 ||
         form->expires_field != NULL || form->null != NULL)) {
        return "name the key with --key-field, once for each of its parts";
    }
    for (int i = 0; i < options.pads.n; i++) {
        if (!take_pad(options.pads.items[i], form)) {
            return "--pad takes a --key-field and 1 to 40 digits, as in --pad order=8";
        }
    }
    for (int i = 0; i < options.key_types.n; i++) {
        if (!take_key_type(options.key_types.items[i], form)) {
            return "--key-type takes a --key-field without --pad, and int64, double, timestamp, timeuuid, binary or text, as in --key-type id=timeuuid";
        }
    }
    if ((form->from == RF_FROM_DYNAMODB || form->from == RF_FROM_MONGODB) &&
        (form->columns != NULL || form->backslashes)) {
        return "--columns and --backslashes are for CSV, and this --from is for JSON";
    }
    return options.exact && (options.cursor != NULL || form->key_fields.n != 0)
               ? "--exact is for the whole output of `ringfort changes`, so it takes no --cursor or --key-field"
               : NULL;
}

/* The rows of another database's export are distinct, so a key that repeats lacks a part. */
static bool has_lost_rows(const struct rf_import *import)
{
    return import->repeated != 0 && import->latest_wins && options.form.from != RF_FROM_ANY &&
           options.form.key_fields.n != 0;
}

static void warn_of_keys(const struct rf_import *import)
{
    if (import->repeated != 0 && import->transfer.items != 0 && !import->copy.is_feed) {
        rf_notice("%s%llu records have %s an earlier one with the same key, first at %s%s",
                  has_lost_rows(import) ? "" : "warning: ", (unsigned long long)import->repeated,
                  import->latest_wins ? "replaced" : "been added to", import->first_repeat,
                  options.form.key_fields.n != 0
                      ? "; if the key has more parts, repeat --key-field for each"
                      : "");
    }
    if (import->document.misorder[0] != 0 && !import->document.needs_other_key) {
        rf_notice("warning: %s", import->document.misorder);
    }
    if (import->document.unused_attribute[0] != 0 && !import->document.needs_other_key) {
        rf_notice(
            "warning: the primary key also has the attribute '%s', so items may have replaced each other; unless the key is unique without it, import again with a --key-field for it",
            import->document.unused_attribute);
    }
    if (import->has_forgotten) {
        rf_notice("only the first %zu keys were checked for repeats", import->seen.n);
    }
    if (import->document.n_split != 0) {
        rf_notice(
            "warning: %llu keys have the delimiter '%.*s' within a part, so a prefix or key group may mix them with others; a table's key_groups can have another delimiter",
            (unsigned long long)import->document.n_split, (int)import->target.delimiter_size,
            import->target.delimiter);
    }
}

static void warn_of_expiry(const struct rf_import *import)
{
    const struct rf_document *document = &import->document;
    if (document->n_distant != 0) {
        rf_notice("%llu items expire in more than ten years, and were stored without expiry",
                  (unsigned long long)document->n_distant);
    } else if (options.form.expires_field != NULL && document->n_expiring == 0 &&
               import->transfer.items != 0) {
        rf_notice("warning: no item has a time in --expires-field %s, so none will expire",
                  options.form.expires_field);
    }
}

/* Says what became of the input that was not stored. */
static void print_rest(const struct rf_import *import, int code)
{
    char cursor[64];
    if (import->expired != 0) {
        rf_notice("%llu items had expired, and were left out", (unsigned long long)import->expired);
    }
    if (import->outdated != 0) {
        rf_notice(
            "%llu changes were skipped, because the input has a later change or a later full export",
            (unsigned long long)import->outdated);
    }
    if (import->failed != 0) {
        rf_notice("%llu items were rejected", (unsigned long long)import->failed);
    }
    if (code == RF_EXIT_OK && import->transfer.items + import->failed + import->expired == 0 &&
        options.cursor == NULL && !import->copy.is_feed && import->files.has_unlisted) {
        rf_notice(
            "warning: the input was empty, or had no item; an export that fails leaves such a file");
    }
    if (import->copy.n_deleted != 0) {
        rf_notice("%llu items were deleted, since the listing lacks them",
                  (unsigned long long)import->copy.n_deleted);
    }
    if (import->copy.is_refused || import->document.needs_other_key || code == RF_EXIT_USAGE) {
        return;
    }
    rf_import_write_cursor(&import->cursor, cursor);
    if (import->has_wrong_record && import->transfer.items + import->failed == 0 &&
        options.cursor == NULL) {
        rf_notice("nothing was imported");
    } else if (code != RF_EXIT_OK && options.save_cursor != NULL) {
        rf_notice("to resume: changes --cursor-file %s", options.save_cursor);
    } else if (code != RF_EXIT_OK && !options.exact) {
        rf_notice(
            "stopped at %s %llu%s; to resume, with the same input and with the same credential: import --cursor %s%s",
            import->records.format <= RF_RECORDS_LINES && import->files.n == 1 ? "line" : "item",
            import->cursor.line,
            import->has_wrong_record ? ", and all before it is done. Fix it" : "", cursor,
            options.form.key_fields.n != 0 ? " and the same --key-field and other options" : "");
    }
}

static void free_import(struct rf_import *import)
{
    if (import != NULL) {
        rf_import_files_fini(&import->files);
        rf_buf_fini(&import->text);
        rf_buf_fini(&import->body);
        rf_buf_fini(&import->key);
        rf_buf_fini(&import->value);
        rf_document_fini(&import->document);
        rf_import_copy_fini(&import->copy);
        rf_key_set_fini(&import->seen);
        rf_key_set_fini(&import->changed);
        rf_mem_free(import);
    }
}

static int run_import(struct rf_cli *cli)
{
    const char *fault = check_options();
    if (fault != NULL) {
        rf_notice("%s", fault);
        return RF_EXIT_USAGE;
    }
    struct rf_import *import = RF_NEW(struct rf_import);
    int code = import == NULL ? RF_EXIT_FAILED : rf_import_take_cursor(options.cursor, import);
    if (code == RF_EXIT_OK &&
        !rf_folder_expand(cli->words, cli->n_words, options.form.from == RF_FROM_DYNAMODB,
                          &import->files)) {
        code = RF_EXIT_FAILED;
    }
    code = code != RF_EXIT_OK ? code : rf_transfer_init(&import->transfer, cli, false);
    if (code != RF_EXIT_OK) {
        free_import(import);
        return code;
    }
    import->options = &options;
    import->request_bytes = SIZE_MAX;
    import->document.form = &options.form;
    import->copy =
        (struct rf_import_copy){.transfer = &import->transfer,
                                .table = options.table == NULL ? "default" : options.table,
                                .cursor_file = options.save_cursor,
                                .is_exact = options.exact,
                                .goes_on = options.cursor != NULL,
                                .seed = import->cursor.random,
                                .is_feed = options.save_cursor != NULL};
    code = rf_import_run(import);
    rf_transfer_fini(&import->transfer);
    warn_of_keys(import);
    warn_of_expiry(import);
    print_rest(import, code);
    if (code == RF_EXIT_OK &&
        (import->failed != 0 || import->has_misread || has_lost_rows(import))) {
        code = RF_EXIT_FAILED;
    }
    if (code == RF_EXIT_OK && cli->json) {
        code = rf_cli_print_json(json_pack("{ss,sI,sI}", "title", "Done", "items",
                                           (json_int_t)import->transfer.items, "expired",
                                           (json_int_t)import->expired));
    }
    free_import(import);
    return code;
}

RF_COMMAND(
    import, .name = "import", .words = {"[FILE...]", 0, INT_MAX}, .asks = RF_ANY_NODE,
    .run = run_import, .options = option_table,
    .takes =
        "table from key-field pad key-type expires-field null columns numbers literals backslashes exact cursor save-cursor",
    .help =
        "bulk load items from an export, `changes`, a JSON array or CSV; without FILE, from standard input",
    .example = "import --table carts carts.ndjson");
