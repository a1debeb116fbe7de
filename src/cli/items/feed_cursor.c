#include "cli/items/feed_cursor.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "cli/command/json.h"
#include "cli/term/output.h"
#include "http/base64.h"

#define FORMAT '1'

/* ---- As text -------------------------------------------------------------------------------- */

static json_t *encode_prefix(const char *prefix)
{
    struct rf_buf text = {0};
    rf_base64_encode_url(&text, rf_slice_str(prefix));
    json_t *string = json_stringn(text.size == 0 ? "" : (const char *)text.data, text.size);
    rf_buf_fini(&text);
    return string;
}

void rf_feed_cursor_print(const struct rf_feed_cursor *cursor, const char *prefix)
{
    struct rf_buf text = {0};
    json_t       *root =
        json_pack("{ss,so,sI,sO}", "table", cursor->table_id, "prefix", encode_prefix(prefix),
                  "time", (json_int_t)cursor->time_ms, "members", cursor->members);
    char *json = json_dumps(root, JSON_COMPACT);
    if (json != NULL) {
        rf_base64_encode_url(&text, rf_slice_str(json));
    }
    if (text.size != 0 && !text.failed) {
        printf("{\"cursor\":\"%c%.*s\",\"time\":%lld}\n", FORMAT, (int)text.size,
               (const char *)text.data, cursor->time_ms);
    }
    free(json);
    json_decref(root);
    rf_buf_fini(&text);
}

static bool decode(const char *text, const char *prefix, struct rf_feed_cursor *cursor)
{
    uint8_t *bytes = text[0] == FORMAT ? malloc(strlen(text)) : NULL;
    size_t   size = 0;
    json_t  *root = bytes != NULL && rf_ok(rf_base64_read(rf_slice_str(text + 1), bytes, &size))
                        ? json_loadb((const char *)bytes, size, 0, NULL)
                        : NULL;
    json_t  *own_prefix = encode_prefix(prefix);
    bool     is_cursor = json_is_object(json_object_get(root, "members"));
    if (is_cursor && json_equal(own_prefix, json_object_get(root, "prefix"))) {
        snprintf(cursor->table_id, sizeof(cursor->table_id), "%s", rf_cli_text(root, "table"));
        cursor->time_ms = rf_cli_integer(root, "time");
        json_object_update(cursor->members, json_object_get(root, "members"));
    }
    json_decref(own_prefix);
    json_decref(root);
    free(bytes);
    return is_cursor;
}

/* The line may be the cursor alone, with or without quotes, or its line of the feed. */
static bool decode_line(const char *line, const char *prefix, struct rf_feed_cursor *cursor)
{
    json_t     *root = json_loads(line, JSON_DECODE_ANY, NULL);
    const char *text =
        json_string_value(json_is_object(root) ? json_object_get(root, "cursor") : root);
    bool is_cursor = decode(text == NULL ? line : text, prefix, cursor);
    json_decref(root);
    return is_cursor;
}

/* A cursor is ASCII without blanks. So this drops byte order marks and the zeros of UTF-16, too. */
static void read_last_line(FILE *file, struct rf_buf *line)
{
    bool has_ended = false;
    for (int c = 0; (c = getc(file)) != EOF;) {
        has_ended = has_ended || c == '\n' || c == '\r';
        if (c > ' ' && c < 0x7f) {
            line->size = has_ended ? 0 : line->size;
            has_ended = false;
            rf_buf_append(line, &(uint8_t){(uint8_t)c}, 1);
        }
    }
    rf_buf_append(line, "", 1);
}

bool rf_feed_cursor_load(const char *path, const char *prefix, struct rf_feed_cursor *ret_cursor)
{
    struct rf_buf line = {0};
    *ret_cursor = (struct rf_feed_cursor){.members = json_object()};
    FILE *file = path == NULL ? NULL : fopen(path, "re");
    if (file == NULL && (path == NULL || errno == ENOENT)) {
        return true;
    }
    if (file != NULL) {
        read_last_line(file, &line);
    }
    bool is_good = file != NULL && ferror(file) == 0 && !line.failed;
    if (!is_good) {
        rf_notice("cannot read %s: %s", path, strerror(errno));
    } else if (line.size > 1 && !decode_line((const char *)line.data, prefix, ret_cursor)) {
        rf_notice("%s does not end with a cursor that `changes` has printed; without the file, the "
                  "table is listed again",
                  path);
        is_good = false;
    }
    if (file != NULL) {
        fclose(file);
    }
    rf_buf_fini(&line);
    return is_good;
}

/* ---- Members -------------------------------------------------------------------------------- */

const char *rf_feed_cursor_position(const struct rf_feed_cursor *cursor, const char *member)
{
    const char *position =
        json_string_value(json_array_get(json_object_get(cursor->members, member), 0));
    return position == NULL || position[0] == 0 ? NULL : position;
}

long long rf_feed_cursor_horizon(const struct rf_feed_cursor *cursor)
{
    long long   lowest = -1;
    const char *id = NULL;
    json_t     *entry = NULL;
    json_object_foreach (cursor->members, id, entry) {
        long long horizon = json_integer_value(json_array_get(entry, 1));
        lowest = lowest < 0 || horizon < lowest ? horizon : lowest;
    }
    return lowest < 0 ? 0 : lowest;
}

void rf_feed_cursor_meet(struct rf_feed_cursor *cursor, const json_t *members)
{
    json_int_t  horizon = rf_feed_cursor_horizon(cursor);
    const char *id = NULL;
    json_t     *member = NULL;
    json_object_foreach ((json_t *)members, id, member) {
        if (json_object_get(cursor->members, id) == NULL) {
            json_object_set_new(cursor->members, id, json_pack("[sI]", "", horizon));
        }
    }
}

void rf_feed_cursor_pass(struct rf_feed_cursor *cursor, const char *member, json_t *page)
{
    json_t *entry = json_object_get(cursor->members, member);
    json_array_set(entry, 0, json_object_get(page, "position"));
    if (rf_cli_is_true(page, "at_end")) {
        json_array_set(entry, 1, json_object_get(page, "horizon"));
    }
}

void rf_feed_cursor_keep(struct rf_feed_cursor *cursor, const json_t *members)
{
    const char *id = NULL;
    json_t     *entry = NULL;
    void       *next = NULL;
    json_object_foreach_safe (cursor->members, next, id, entry) {
        if (json_object_get(members, id) == NULL) {
            json_object_del(cursor->members, id);
        }
    }
}
