#include "cli/import/copy.h"

#include <unistd.h>

#include "base/hash.h"
#include "cli/command/save.h"
#include "cli/items/delete_prefix.h"
#include "cli/items/plain.h"
#include "cli/term/output.h"
#include "http/base64.h"

static int refuse(struct rf_import_copy *copy, const char *why)
{
    rf_notice("%s", why);
    copy->is_refused = true;
    return RF_EXIT_FAILED;
}

static void remember(struct rf_import_copy *copy, struct rf_key_set *set, uint64_t hash)
{
    copy->lacks_memory = copy->lacks_memory || !rf_key_set_add(set, hash);
}

/* ---- Listings and cursors ---- */

static int check_target(struct rf_import_copy *copy, struct rf_slice source)
{
    const struct rf_import_target *target = &copy->target;
    int code = rf_import_target_require(&copy->target, copy->transfer, copy->table);
    if (code != RF_EXIT_OK) {
        return code;
    }
    if (source.size > 2 &&
        rf_slice_is(rf_slice(source.data + 1, source.size - 2), target->source)) {
        return refuse(
            copy,
            "the change feed comes from the same table that this import would write, and would undo newer writes "
            "there; give import the --profile or --table of the copy");
    }
    if (target->combines && copy->is_exact) {
        return refuse(
            copy,
            "--exact needs a table in which the last write wins; this one adds each write to what it has");
    }
    if (target->combines && !target->has_counters && !copy->has_mark) {
        rf_notice(
            "warning: the table adds each write to what it has, so what the source removes from a value stays in the copy");
    }
    return RF_EXIT_OK;
}

/* Handles the start of a full listing. It creates an empty cursor file if there is none. After an interruption, that file makes
 * `changes` start a new listing, and tells the next import that this one may have left items behind. */
static int begin_listing(struct rf_import_copy *copy)
{
    bool has_file = copy->cursor_file != NULL && access(copy->cursor_file, F_OK) == 0;
    if (!copy->is_exact && (has_file || copy->has_mark || copy->has_item)) {
        rf_notice(
            "warning: the feed lists its table again; items that were deleted meanwhile stay in the copy. To delete them, start without a cursor, and give import --exact");
    }
    copy->stage = RF_STAGE_LISTS;
    rf_key_set_fini(&copy->listed);
    return copy->cursor_file == NULL || has_file ||
                   rf_save(rf_path("%s", copy->cursor_file), rf_slice_str(""), RF_MODE_PUBLIC)
               ? RF_EXIT_OK
               : RF_EXIT_FAILED;
}

int rf_import_copy_mark(struct rf_import_copy *copy, const struct rf_import_item *mark)
{
    int  code = check_target(copy, mark->source);
    bool is_of_listing = mark->kind == RF_IMPORT_BEGIN || copy->stage == RF_STAGE_LISTS ||
                         copy->stage == RF_STAGE_HAS_LISTED;
    if (code == RF_EXIT_OK && copy->is_exact && is_of_listing && mark->has_warning) {
        code = refuse(
            copy,
            "the feed's role cannot read its prefix, so --exact would delete all of it from the copy");
    }
    if (code == RF_EXIT_OK && mark->kind == RF_IMPORT_BEGIN) {
        code = begin_listing(copy);
    } else if (code == RF_EXIT_OK && mark->kind == RF_IMPORT_END) {
        if (copy->is_exact && copy->stage != RF_STAGE_LISTS) {
            code = refuse(
                copy,
                "--exact needs a whole listing, and the input lacks the beginning of this one");
        }
        copy->stage = copy->is_exact ? RF_STAGE_HAS_LISTED : RF_STAGE_FOLLOWS;
    }
    copy->is_feed = copy->has_mark = true;
    return code;
}

/* Appends the feed's key prefix and a NUL. A cursor is "1" followed by the base64 of a JSON object that contains the prefix. */
static bool read_prefix(struct rf_slice cursor, struct rf_buf *prefix)
{
    struct rf_buf   object = {0};
    bool            good = cursor.size > 1 && cursor.data[0] == '1' &&
                           rf_base64_append(rf_slice(cursor.data + 1, cursor.size - 1), &object);
    struct rf_slice member = rf_plain_member(rf_buf_slice(&object), "prefix", NULL);
    good = good && member.size >= 2 && member.data[0] == '"' &&
           rf_base64_append(rf_slice(member.data + 1, member.size - 2), prefix);
    rf_buf_append(prefix, "", 1);
    rf_buf_fini(&object);
    return good && !prefix->failed && strlen((const char *)prefix->data) + 1 == prefix->size;
}

static bool is_listed(void *context, struct rf_slice key)
{
    const struct rf_import_copy *copy = context;
    return rf_key_set_has(&copy->listed, rf_hash64(key, copy->seed));
}

/* For --exact, deletes the items that the listing lacked. Only keys with the feed's prefix
 * are deleted, because other feeds may fill the rest of the table. */
static int delete_unlisted(struct rf_import_copy *copy, struct rf_slice cursor)
{
    struct rf_buf prefix = {0};
    int           code =
        read_prefix(cursor, &prefix)
            ? rf_cli_sift(copy->transfer, copy->table, (const char *)prefix.data, is_listed, copy,
                          &copy->n_deleted)
            : refuse(
                  copy,
                  "--exact deletes nothing: the cursor after the listing does not include its prefix, as a cursor from "
                  "`ringfort changes` does");
    rf_buf_fini(&prefix);
    rf_key_set_fini(&copy->listed);
    copy->stage = RF_STAGE_FOLLOWS;
    return code;
}

int rf_import_copy_settle(struct rf_import_copy *copy, const struct rf_import_item *mark)
{
    struct rf_slice cursor = rf_slice(mark->key.data + 1, mark->key.size - 2);
    struct rf_buf   text = {0};
    int code = copy->stage == RF_STAGE_HAS_LISTED ? delete_unlisted(copy, cursor) : RF_EXIT_OK;
    /* Do not save a cursor from the middle of a listing, because an import that resumed there would not know the keys before it. */
    if (code != RF_EXIT_OK || copy->cursor_file == NULL || copy->stage == RF_STAGE_LISTS) {
        return code;
    }
    rf_buf_append_slice(&text, cursor);
    rf_buf_append_str(&text, "\n");
    return rf_save_text(rf_path("%s", copy->cursor_file), &text, RF_MODE_PUBLIC) ? RF_EXIT_OK
                                                                                 : RF_EXIT_FAILED;
}

int rf_import_copy_end(struct rf_import_copy *copy)
{
    if (copy->stage != RF_STAGE_FOLLOWS) {
        return refuse(
            copy,
            "the feed ends within a listing, so the copy is not complete. Run it again, and give import --exact, or items that are deleted meanwhile stay in the copy");
    }
    return copy->is_exact && copy->has_item && !copy->has_mark
               ? refuse(copy,
                        "--exact has deleted nothing: it needs the output of `ringfort changes`")
               : RF_EXIT_OK;
}

/* ---- Counters: the input has totals, but writing a total adds it to the counter ---- */

/* True if the value is short and begins with a digit or a minus sign.
 * @param value base64, with its quotes */
static bool may_be_counter(struct rf_slice value)
{
    return value.size >= 4 && value.size <= 30 && value.data[1] >= 'L' && value.data[1] <= 'O';
}

static bool note_counter(void *context, struct rf_slice key)
{
    struct rf_import_copy *copy = context;
    remember(copy, &copy->counters, rf_hash64(key, copy->seed));
    return true;
}

/* Guards against adding a counter's total twice. A feed may repeat a line, which is then skipped. */
static int check_counter(struct rf_import_copy *copy, struct rf_slice key, struct rf_slice value,
                         bool *ret_is_there)
{
    uint64_t hash = rf_hash64(key, copy->seed), with_value = rf_hash64(value, hash);
    int code = copy->has_seen_counters ? RF_EXIT_OK
                                       : rf_cli_sift(copy->transfer, copy->table, "", note_counter,
                                                     copy, &copy->n_deleted);
    copy->has_seen_counters = true;
    *ret_is_there =
        rf_key_set_has(&copy->copied, with_value) && !rf_key_set_has(&copy->copied, hash);
    if (code == RF_EXIT_OK && !*ret_is_there && rf_key_set_has(&copy->counters, hash)) {
        rf_notice(
            "the table has the counter '%.*s' already, and the feed's total would be added to it",
            key.size > 100 ? 100 : (int)key.size, (const char *)key.data);
        return refuse(
            copy,
            "follow counters into a table in which the last write wins, or import an export into an empty table");
    }
    remember(copy, &copy->counters, hash);
    remember(copy, &copy->copied, with_value);
    return code;
}

/* Warns if the table already has counters. This is not an error, because the user may want the sum of two exports. */
static void warn_of_counters(struct rf_import_copy *copy)
{
    if (!copy->has_seen_counters && !copy->goes_on &&
        rf_import_target_has_items(&copy->target, copy->transfer)) {
        rf_notice(
            "warning: the table has counters already, and the export's totals are added to them");
    }
    copy->has_seen_counters = true;
}

int rf_import_copy_item(struct rf_import_copy *copy, const struct rf_import_item *item,
                        struct rf_slice key, bool *ret_is_there)
{
    int code = RF_EXIT_OK;
    copy->has_item = true;
    *ret_is_there = false;
    if (copy->is_exact && copy->stage != RF_STAGE_FOLLOWS) {
        remember(copy, &copy->listed, rf_hash64(key, copy->seed));
    }
    if (item->kind == RF_IMPORT_DELETE && copy->has_seen_counters) {
        remember(copy, &copy->copied, rf_hash64(key, copy->seed));
    }
    if ((copy->is_feed || item->is_exported) && item->table.size == 0 &&
        may_be_counter(item->one.value)) {
        code = rf_import_target_learn(&copy->target, copy->transfer, copy->table);
        if (copy->target.has_counters && copy->is_feed) {
            code = check_counter(copy, key, item->one.value, ret_is_there);
        } else if (copy->target.has_counters) {
            warn_of_counters(copy);
        }
    }
    return copy->lacks_memory ? refuse(copy, "there is not enough memory for the keys of the table")
                              : code;
}

void rf_import_copy_fini(struct rf_import_copy *copy)
{
    rf_key_set_fini(&copy->listed);
    rf_key_set_fini(&copy->counters);
    rf_key_set_fini(&copy->copied);
}
