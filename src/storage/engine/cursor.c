#include "storage/engine/cursor.h"

#include "base/assert.h"

/* Entries per chunk. The first chunk after a seek is small, because the caller may want only one row, and later chunks double. */
#define CHUNK_MIN 4u
#define CHUNK_MAX 1024u
/* How many tokens are skipped after a corrupt entry. The number doubles each time, so 24 consecutive failures skip the whole ring. */
#define LEAP_MIN (UINT64_C(1) << 40)

void rf_cursor_init(struct rf_cursor *cursor, const struct rf_instance *instance,
                    uint64_t last_token, uint64_t above)
{
    *cursor = (struct rf_cursor){.instance = instance, .last_token = last_token, .leap = LEAP_MIN};
    rf_journal_init(&cursor->journal, &instance->meta.state, above);
}

void rf_cursor_fini(struct rf_cursor *cursor)
{
    rf_buf_fini(&cursor->chunk);
    rf_journal_fini(&cursor->journal);
}

/* ---- The position ------------------------------------------------------------------------- */

static struct rf_slice from_of(const struct rf_cursor *cursor)
{
    return rf_slice(cursor->from, cursor->from_size);
}

/* Sets the position to the first key that the engine can store at or after `key`, or strictly after it if `behind` is set. */
static void set_from(struct rf_cursor *cursor, struct rf_slice key, bool behind)
{
    size_t size = key.size + behind;
    memcpy(cursor->from, key.data, key.size);
    cursor->from[key.size] = 0;
    if (size > cursor->instance->max_key) {
        size = cursor->instance->max_key;
        /* Terminates, because a key's first byte is below UINT8_MAX. */
        while (cursor->from[size - 1] == UINT8_MAX) {
            size--;
        }
        cursor->from[size - 1]++;
    }
    for (; size < RF_ENTRY_KEY_HEAD; size++) {
        cursor->from[size] = 0;
    }
    cursor->from_size = size;
}

static bool is_past(const struct rf_cursor *cursor, struct rf_slice key)
{
    uint8_t room[RF_ENTRY_KEY_HEAD];
    return rf_slice_cmp(key, rf_entry_key_after(cursor->last_token, room)) >= 0;
}

/* ---- All rows ----------------------------------------------------------------------------- */

static void leap_tokens(struct rf_cursor *cursor)
{
    uint64_t token = rf_entry_token(from_of(cursor));
    bool     ends = cursor->leap == 0 || cursor->last_token - token < cursor->leap;
    cursor->from_size =
        ends ? rf_entry_key_after(cursor->last_token, cursor->from).size
             : rf_entry_key(token + cursor->leap, rf_slice(NULL, 0), cursor->from).size;
    cursor->leap <<= 1;
}

/* Jumps over corrupt entries: drops the last byte of the cursor's key, and skips all keys with the remaining prefix, so each call skips more. Returns
 * false if that would skip the whole token. */
static bool leap_keys(struct rf_cursor *cursor)
{
    size_t size = cursor->from_size - 1;
    while (size > RF_ENTRY_KEY_HEAD && cursor->from[size - 1] == UINT8_MAX) {
        size--;
    }
    if (size <= RF_ENTRY_KEY_HEAD) {
        return false;
    }
    cursor->from[size - 1]++;
    cursor->from_size = size;
    return true;
}

/* Moves the position back towards the unreadable key `failed` as far as entries are readable, because the jump over it may have skipped most of a key
 * group. */
static void walk_back(struct rf_cursor *cursor, struct rf_slice failed)
{
    for (bool more = true; more;) {
        const struct rf_entry_range range = {.first = failed,
                                             .last = from_of(cursor),
                                             .max_entries = CHUNK_MAX,
                                             .keys_only = true,
                                             .reverse = true};
        struct rf_slice             key, value;
        bool                        read = rf_ok(
            rf_instance_scan(cursor->instance, &range, &cursor->chunk, &more, &cursor->error));
        more = more && read;
        for (struct rf_slice rest = rf_buf_slice(&cursor->chunk);
             rf_entries_next(&rest, &key, &value);) {
            if (rf_slice_eq(key, failed) || key.size <= RF_ENTRY_KEY_HEAD ||
                key.size > cursor->instance->max_key) {
                return;
            }
            set_from(cursor, key, false);
        }
    }
}

/* Skips a corrupt entry, to salvage the other rows: the cursor reads single entries until it reaches the corrupt one, and resumes some way after it. */
static void pass_damage(struct rf_cursor *cursor)
{
    if (cursor->chunk_entries == 1 && cursor->grouped) {
        uint8_t         room[sizeof(cursor->from)];
        struct rf_slice failed =
            rf_slice(memcpy(room, cursor->from, cursor->from_size), cursor->from_size);
        if (!leap_keys(cursor)) {
            leap_tokens(cursor);
        }
        walk_back(cursor, failed);
    } else if (cursor->chunk_entries == 1) {
        leap_tokens(cursor);
    }
    cursor->chunk_entries = 1;
    cursor->error.rc = RF_OK;
}

static struct rf_result read_chunk(struct rf_cursor *cursor, const struct rf_entry_range *range)
{
    bool more = false;
    cursor->rest = rf_slice(NULL, 0);
    RF_TRY(rf_instance_scan(cursor->instance, range, &cursor->chunk, &more, &cursor->error));
    cursor->rest = rf_buf_slice(&cursor->chunk);
    cursor->exhausted = !more;
    cursor->chunk_entries *= cursor->chunk_entries < CHUNK_MAX ? 2 : 1;
    return rf_result(RF_OK);
}

static struct rf_result load_chunk(struct rf_cursor *cursor)
{
    uint8_t                     last[RF_ENTRY_KEY_HEAD];
    const struct rf_entry_range range = {.first = from_of(cursor),
                                         .last = rf_entry_key_after(cursor->last_token, last),
                                         .max_entries = cursor->chunk_entries};
    struct rf_result            read = read_chunk(cursor, &range);
    if (read.rc == RF_CORRUPT && cursor->salvages) {
        pass_damage(cursor);
        return rf_result(RF_OK);
    }
    return read;
}

static struct rf_result next_stored(struct rf_cursor *cursor)
{
    struct rf_slice key, value;
    while (cursor->rest.size != 0 || !(cursor->exhausted || is_past(cursor, from_of(cursor)))) {
        if (!rf_entries_next(&cursor->rest, &key, &value)) {
            RF_TRY(load_chunk(cursor));
        } else if (rf_slice_cmp(key, from_of(cursor)) >= 0) {
            /* Smaller keys were skipped by a seek. */
            set_from(cursor, key, true);
            struct rf_result valid =
                rf_instance_decode(cursor->instance, key, value, &cursor->entry, &cursor->error);
            if (rf_ok(valid) || !cursor->salvages) {
                cursor->leap = LEAP_MIN;
                return valid;
            }
            cursor->error.rc = RF_OK;
        }
    }
    cursor->end = true;
    return rf_result(RF_OK);
}

/* ---- Backward ----------------------------------------------------------------------------- */

/* Sets the position to the highest key that the engine can store below `key`. Engine scans include their bounds, so if the position were the key itself,
 * one large entry could fill every chunk again. */
static void set_before(struct rf_cursor *cursor, struct rf_slice key)
{
    size_t max_key = cursor->instance->max_key;
    size_t size = key.size < max_key - RF_ENTRY_KEY_HEAD ? key.size : max_key - RF_ENTRY_KEY_HEAD;
    rf_assert(key.size != 0);
    size_t end = rf_entry_key(cursor->last_token, rf_slice(key.data, size), cursor->from).size;
    if (size < key.size) {
        cursor->from_size = end;
    } else if (cursor->from[end - 1] == 0) {
        cursor->from_size = end - 1;
    } else {
        cursor->from[end - 1]--;
        memset(cursor->from + end, UINT8_MAX, max_key - end);
        cursor->from_size = max_key;
    }
}

static struct rf_result previous_stored(struct rf_cursor *cursor)
{
    struct rf_slice key, value;
    if (cursor->rest.size == 0 && !cursor->exhausted) {
        const struct rf_entry_range range = {.first = rf_slice(cursor->from, RF_ENTRY_KEY_HEAD),
                                             .last = from_of(cursor),
                                             .max_entries = cursor->chunk_entries,
                                             .reverse = true};
        RF_TRY(read_chunk(cursor, &range));
    }
    cursor->end = !rf_entries_next(&cursor->rest, &key, &value);
    if (cursor->end) {
        return rf_result(RF_OK);
    }
    RF_TRY(rf_instance_decode(cursor->instance, key, value, &cursor->entry, &cursor->error));
    if (cursor->rest.size == 0) {
        set_before(cursor, cursor->entry.row.key);
    }
    return rf_result(RF_OK);
}

struct rf_result rf_cursor_seek_back(struct rf_cursor *cursor, struct rf_slice key)
{
    cursor->reverse = true;
    cursor->chunk_entries = CHUNK_MIN;
    set_before(cursor, key);
    return previous_stored(cursor);
}

/* ---- Recently written rows (journal) ------------------------------------------------------ */

static struct rf_result next_listed(struct rf_cursor *cursor)
{
    do {
        struct rf_slice name = {0};
        cursor->end = is_past(cursor, from_of(cursor));
        if (!cursor->end) {
            RF_TRY(rf_journal_find(&cursor->journal, cursor->instance, from_of(cursor), &name,
                                   &cursor->error));
        }
        if (cursor->journal.lists == NULL) {
            return next_stored(cursor);
        }
        cursor->end = name.size == 0 || is_past(cursor, name);
        if (cursor->end) {
            return rf_result(RF_OK);
        }
        if (name.size > cursor->instance->max_key) {
            return rf_engine_error_set(&cursor->error, RF_CORRUPT, "its journal failed its check");
        }
        set_from(cursor, name, true);
        RF_TRY(rf_instance_get(cursor->instance, name, false, &cursor->chunk, &cursor->entry,
                               &cursor->error));
        /* Skip rows that were erased after their keys were listed. */
    } while (!rf_row_exists(&cursor->entry.row));
    return rf_result(RF_OK);
}

struct rf_result rf_cursor_next(struct rf_cursor *cursor)
{
    rf_assert(!cursor->end && cursor->from_size != 0);
    if (cursor->reverse) {
        return previous_stored(cursor);
    }
    return cursor->journal.lists != NULL ? next_listed(cursor) : next_stored(cursor);
}

struct rf_result rf_cursor_seek(struct rf_cursor *cursor, uint64_t token, struct rf_slice key)
{
    uint8_t room[RF_ENTRY_KEY_MAX];
    set_from(cursor, rf_entry_key(token, key, room), false);
    cursor->chunk_entries = CHUNK_MIN;
    return rf_cursor_next(cursor);
}
