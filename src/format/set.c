#include "format/set.h"

#include "base/assert.h"
#include "format/codec.h"

#define HEAD_SIZE 8u
#define SEEN_SIZE 24u
#define VALUE_SIZE 32u
#define CONTEXT_SIZE 16u

static bool is_set(const struct rf_row *row)
{
    return (row->flags & RF_ROW_SET) != 0;
}

static int compare_u64(uint64_t a, uint64_t b)
{
    return (a > b) - (a < b);
}

static int compare_dots(struct rf_version a, struct rf_version b)
{
    int order = compare_u64(a.hlc, b.hlc);
    return order != 0 ? order : compare_u64(a.writer, b.writer);
}

/* ---- Reading ------------------------------------------------------------------------------ */

struct rf_set_seen rf_set_seen_at(const struct rf_set *set, uint32_t i)
{
    rf_assert(i < set->n_seen);
    if (set->is_plain) {
        return set->plain_seen;
    }
    const uint8_t *at = set->seen.data + (size_t)i * SEEN_SIZE;
    return (struct rf_set_seen){rf_load_le(at, 8), rf_load_le(at + 8, 8), rf_load_le(at + 16, 8)};
}

/* Where the bytes of the first n values end. */
static uint64_t end_of(const struct rf_set *set, uint32_t n)
{
    return n == 0 ? 0 : rf_load_le(set->values.data + (size_t)n * VALUE_SIZE - 8, 8);
}

struct rf_set_value rf_set_value_at(const struct rf_set *set, uint32_t i)
{
    rf_assert(i < set->n_values);
    if (set->is_plain) {
        return set->plain_value;
    }
    const uint8_t *at = set->values.data + (size_t)i * VALUE_SIZE;
    uint64_t       begin = end_of(set, i);
    return (struct rf_set_value){
        .dot = {rf_load_le(at, 8), rf_load_le(at + 8, 8)},
        .expiry_ms = rf_load_le(at + 16, 8),
        .bytes = rf_slice(set->bytes.data + begin, end_of(set, i + 1) - begin),
    };
}

/* What the set includes of a store's writes; all 0: nothing. */
static struct rf_set_seen entry_of(const struct rf_set *set, uint64_t store)
{
    uint32_t from = 0, to = set->n_seen;
    while (from < to) {
        uint32_t           middle = from + (to - from) / 2;
        struct rf_set_seen seen = rf_set_seen_at(set, middle);
        if (seen.store == store) {
            return seen;
        }
        from = seen.store < store ? middle + 1 : from;
        to = seen.store < store ? to : middle;
    }
    return (struct rf_set_seen){0};
}

/* The newest stamp that the set has seen of a store; 0: none. */
static uint64_t seen_of(const struct rf_set *set, uint64_t store)
{
    return entry_of(set, store).seen;
}

/* The fields of a set's row that follow from its contents. */
static void derive_fields(const struct rf_set *set, struct rf_row *row)
{
    uint64_t last = 0; /* expiry - 1, so that 0, never, is the latest */
    row->version = (struct rf_version){0};
    for (uint32_t i = 0; i < set->n_seen; i++) {
        struct rf_set_seen seen = rf_set_seen_at(set, i);
        struct rf_version  dot = {seen.seen, seen.store};
        row->version = compare_dots(dot, row->version) > 0 ? dot : row->version;
    }
    for (uint32_t i = 0; i < set->n_values; i++) {
        uint64_t expiry = rf_set_value_at(set, i).expiry_ms - 1;
        last = expiry > last ? expiry : last;
    }
    row->expiry_ms = set->n_values == 0 ? 0 : last + 1;
    row->flags = (uint8_t)(RF_ROW_SET | (set->n_values == 0 ? RF_ROW_TOMBSTONE : 0));
}

static bool is_valid(const struct rf_set *set, const struct rf_row *row)
{
    struct rf_row fields;
    uint64_t      latest =
        set->n_seen != 0 ? seen_of(set, 0) : 0; /* stamp of the newest write without history */
    for (uint32_t i = 0; i < set->n_seen; i++) {
        struct rf_set_seen seen = rf_set_seen_at(set, i);
        if (seen.seen == 0 || seen.seen < latest ||
            (i != 0 && rf_set_seen_at(set, i - 1).store >= seen.store)) {
            return false;
        }
    }
    for (uint32_t i = 0; i < set->n_values; i++) {
        if (end_of(set, i) > end_of(set, i + 1) || end_of(set, i + 1) > set->bytes.size) {
            return false;
        }
        struct rf_version dot = rf_set_value_at(set, i).dot;
        if (dot.hlc == 0 || dot.hlc < latest || seen_of(set, dot.writer) < dot.hlc ||
            (i != 0 && compare_dots(rf_set_value_at(set, i - 1).dot, dot) >= 0)) {
            return false;
        }
    }
    derive_fields(set, &fields);
    return end_of(set, set->n_values) == set->bytes.size && fields.version.writer != 0 &&
           compare_dots(fields.version, row->version) == 0 && fields.expiry_ms == row->expiry_ms &&
           fields.flags == row->flags;
}

/* A row without history is the newest write of store 0. */
static struct rf_set open_plain(const struct rf_row *row)
{
    bool dead = (row->flags & (RF_ROW_TOMBSTONE | RF_ROW_MARKER)) != 0;
    return (struct rf_set){
        .n_seen = 1,
        .n_values = !dead,
        .is_plain = true,
        .plain_seen = {0, row->version.hlc, dead ? row->version.hlc : row->version.writer},
        .plain_value = {{row->version.hlc, 0}, row->expiry_ms, row->value},
    };
}

struct rf_result rf_set_open(const struct rf_row *row, struct rf_set *ret_set)
{
    if (!rf_row_exists(row)) {
        *ret_set = (struct rf_set){0};
        return rf_result(RF_OK);
    }
    if (!is_set(row)) {
        *ret_set = open_plain(row);
        return rf_result(RF_OK);
    }
    struct rf_reader reader = rf_reader(row->value);
    struct rf_set    set = {.n_seen = rf_get_u32(&reader), .n_values = rf_get_u32(&reader)};
    set.seen = rf_get_bytes(&reader, (size_t)set.n_seen * SEEN_SIZE);
    set.values = rf_get_bytes(&reader, (size_t)set.n_values * VALUE_SIZE);
    set.bytes = reader.rest;
    if (reader.bad || !is_valid(&set, row)) {
        return rf_result(RF_CORRUPT);
    }
    *ret_set = set;
    return rf_result(RF_OK);
}

/* ---- Writing ------------------------------------------------------------------------------ */

/* Counts what is put, or, with a blob, writes it. */
struct put {
    uint32_t        n_seen, n_values;
    uint64_t        bytes;
    struct rf_blob *blob;
    uint8_t        *to_seen, *to_values, *to_bytes;
};

static void put_seen(struct put *put, struct rf_set_seen seen)
{
    if (put->blob != NULL) {
        uint8_t *to = put->to_seen + (size_t)put->n_seen * SEEN_SIZE;
        rf_store_le(to, seen.store, 8);
        rf_store_le(to + 8, seen.seen, 8);
        rf_store_le(to + 16, seen.gone, 8);
    }
    put->n_seen++;
}

static void put_value(struct put *put, const struct rf_set_value *value)
{
    if (put->blob != NULL) {
        uint8_t *to = put->to_values + (size_t)put->n_values * VALUE_SIZE;
        rf_store_le(to, value->dot.hlc, 8);
        rf_store_le(to + 8, value->dot.writer, 8);
        rf_store_le(to + 16, value->expiry_ms, 8);
        rf_store_le(to + 24, put->bytes + value->bytes.size, 8);
        if (value->bytes.size != 0) {
            memcpy(put->to_bytes + put->bytes, value->bytes.data, value->bytes.size);
        }
    }
    put->n_values++;
    put->bytes += value->bytes.size;
}

/* After counting: makes the row. From now on the same is put once more, and written. */
static struct rf_result begin_row(struct put *put, struct rf_slice key, struct rf_row *ret_row)
{
    uint64_t size = HEAD_SIZE + (uint64_t)put->n_seen * SEEN_SIZE +
                    (uint64_t)put->n_values * VALUE_SIZE + put->bytes;
    if (size > RF_VALUE_MAX) {
        return rf_result(RF_TOO_LARGE);
    }
    struct rf_blob *blob = rf_blob_new(key.size + size);
    if (blob == NULL) {
        return rf_result(RF_NO_MEMORY);
    }
    uint8_t *to = blob->data + key.size;
    memcpy(blob->data, key.data, key.size);
    rf_store_le(to, put->n_seen, 4);
    rf_store_le(to + 4, put->n_values, 4);
    *ret_row = (struct rf_row){
        .key = rf_slice(blob->data, key.size), .value = rf_slice(to, size), .blob = blob};
    *put = (struct put){
        .blob = blob,
        .to_seen = to + HEAD_SIZE,
        .to_values = to + HEAD_SIZE + (size_t)put->n_seen * SEEN_SIZE,
        .to_bytes = to + size - put->bytes,
    };
    return rf_result(RF_OK);
}

/* All is written: fills the other fields. */
static void end_row(const struct put *put, struct rf_row *row)
{
    struct rf_set set = {
        .n_seen = put->n_seen,
        .n_values = put->n_values,
        .seen = rf_slice(put->to_seen, (size_t)put->n_seen * SEEN_SIZE),
        .values = rf_slice(put->to_values, (size_t)put->n_values * VALUE_SIZE),
        .bytes = rf_slice(put->to_bytes, put->bytes),
    };
    derive_fields(&set, row);
    rf_slow_assert(is_valid(&set, row));
}

static void return_row(const struct rf_row *row, struct rf_row *ret_row)
{
    rf_blob_take(row->blob);
    *ret_row = *row;
}

/* ---- Joining ------------------------------------------------------------------------------ */

struct join {
    const struct rf_set *a, *b;
    int                  latest; /* > 0: the newest write without history is that of a, < 0: of b */
    uint64_t
         replaced; /* the newest write without history replaces everything older than this stamp */
    bool is_a, is_b; /* the result equals that set */
    struct put put;
};

/* The newest write without history as a row, for rf_row_compare; its writer is that in `gone`. */
static struct rf_row latest_of(const struct rf_set *set)
{
    struct rf_row row = {0};
    if (set->n_seen == 0 || rf_set_seen_at(set, 0).store != 0) {
        return row;
    }
    struct rf_set_seen seen = rf_set_seen_at(set, 0);
    row.version = (struct rf_version){seen.seen, seen.gone};
    row.flags = RF_ROW_TOMBSTONE;
    for (uint32_t i = 0; i < set->n_values; i++) {
        struct rf_set_value value = rf_set_value_at(set, i);
        if (value.dot.writer == 0) {
            row.flags = 0;
            row.expiry_ms = value.expiry_ms;
            row.value = value.bytes;
        }
    }
    return row;
}

static void join_seen(struct join *join)
{
    uint32_t i = 0, j = 0;
    while (i < join->a->n_seen || j < join->b->n_seen) {
        struct rf_set_seen a = {0}, b = {0};
        int                order = i == join->a->n_seen ? 1 : j == join->b->n_seen ? -1 : 0;
        if (order == 0) {
            order = compare_u64(rf_set_seen_at(join->a, i).store, rf_set_seen_at(join->b, j).store);
        }
        a = order <= 0 ? rf_set_seen_at(join->a, i++) : a;
        b = order >= 0 ? rf_set_seen_at(join->b, j++) : b;
        struct rf_set_seen sum = {
            .store = order <= 0 ? a.store : b.store,
            .seen = a.seen > b.seen ? a.seen : b.seen,
            .gone = a.gone > b.gone ? a.gone : b.gone,
        };
        sum = sum.store != 0 ? sum : join->latest >= 0 ? a : b;
        bool stays = sum.seen >= join->replaced;
        join->is_a = join->is_a && (stays ? sum.seen == a.seen && sum.gone == a.gone : order > 0);
        join->is_b = join->is_b && (stays ? sum.seen == b.seen && sum.gone == b.gone : order < 0);
        if (stays) {
            put_seen(&join->put, sum);
        }
    }
}

/* A value that one set alone holds stays unless the other one has seen it. */
static void join_values(struct join *join)
{
    uint32_t i = 0, j = 0;
    while (i < join->a->n_values || j < join->b->n_values) {
        int order = i == join->a->n_values ? 1 : j == join->b->n_values ? -1 : 0;
        if (order == 0) {
            order = compare_dots(rf_set_value_at(join->a, i).dot, rf_set_value_at(join->b, j).dot);
        }
        bool                 from_a = order < 0 || (order == 0 && join->latest >= 0);
        struct rf_set_value  value = rf_set_value_at(from_a ? join->a : join->b, from_a ? i : j);
        const struct rf_set *other = from_a ? join->b : join->a;
        bool unseen = order == 0 ||
                      (value.dot.writer == 0 ? (from_a ? join->latest > 0 : join->latest < 0)
                                             : seen_of(other, value.dot.writer) < value.dot.hlc);
        bool stays = unseen && value.dot.hlc >= join->replaced;
        join->is_a = join->is_a && stays == (order <= 0);
        join->is_b = join->is_b && stays == (order >= 0);
        if (stays) {
            put_value(&join->put, &value);
        }
        i += order <= 0;
        j += order >= 0;
    }
}

static struct rf_result join_sets(const struct rf_row *a, const struct rf_row *b,
                                  struct rf_row *ret_row)
{
    struct rf_set set_a, set_b;
    RF_TRY(rf_set_open(a, &set_a));
    RF_TRY(rf_set_open(b, &set_b));
    struct rf_row latest_a = latest_of(&set_a), latest_b = latest_of(&set_b);
    int           latest = rf_row_compare(&latest_a, &latest_b);
    struct join   join = {
        .a = &set_a,
        .b = &set_b,
        .latest = latest,
        .replaced = latest >= 0 ? latest_a.version.hlc : latest_b.version.hlc,
        .is_a = is_set(a) && latest >= 0,
        .is_b = is_set(b) && latest <= 0,
    };
    join_seen(&join);
    join_values(&join);
    if (join.is_a || join.is_b) {
        return_row(join.is_a ? a : b, ret_row);
        return rf_result(RF_OK);
    }
    RF_TRY(begin_row(&join.put, a->key, ret_row));
    join_seen(&join);
    join_values(&join);
    end_row(&join.put, ret_row);
    return rf_result(RF_OK);
}

struct rf_result rf_row_join(const struct rf_row *a, const struct rf_row *b, struct rf_row *ret_row)
{
    bool both_plain = !is_set(a) && !is_set(b);
    if (both_plain || !rf_row_exists(a) || !rf_row_exists(b)) {
        return_row(rf_row_compare(a, b) >= 0 ? a : b, ret_row);
        return rf_result(RF_OK);
    }
    if (!is_set(a) && a->version.hlc > b->version.hlc) {
        return_row(a, ret_row);
        return rf_result(RF_OK);
    }
    if (!is_set(b) && b->version.hlc > a->version.hlc) {
        return_row(b, ret_row);
        return rf_result(RF_OK);
    }
    return join_sets(a, b, ret_row);
}

uint64_t rf_row_oldest_news(const struct rf_row *old, const struct rf_row *row, uint64_t floor)
{
    struct rf_set had, set;
    uint64_t      oldest = UINT64_MAX;
    if (!is_set(row) || !rf_ok(rf_set_open(old, &had)) || !rf_ok(rf_set_open(row, &set))) {
        return row->version.hlc > floor ? row->version.hlc : 0;
    }
    for (uint32_t i = 0; i < set.n_seen + set.n_values; i++) {
        struct rf_version dot;
        if (i < set.n_seen) {
            struct rf_set_seen seen = rf_set_seen_at(&set, i);
            dot = (struct rf_version){seen.seen, seen.store};
        } else {
            dot = rf_set_value_at(&set, i - set.n_seen).dot;
        }
        if (dot.hlc > floor && dot.hlc < oldest && dot.hlc > seen_of(&had, dot.writer)) {
            oldest = dot.hlc;
        }
    }
    return oldest == UINT64_MAX ? 0 : oldest;
}

bool rf_row_brings_value(const struct rf_row *present, const struct rf_row *row, uint64_t wall_ms)
{
    struct rf_set had, set;
    if (!rf_ok(rf_set_open(present, &had)) || !rf_ok(rf_set_open(row, &set))) {
        return true;
    }
    bool brings = false;
    for (uint32_t i = 0; i < set.n_values && !brings; i++) {
        struct rf_set_value value = rf_set_value_at(&set, i);
        bool                live = value.expiry_ms == 0 || value.expiry_ms > wall_ms;
        brings = live && value.dot.hlc > seen_of(&had, value.dot.writer);
    }
    return brings;
}

/* ---- A write ------------------------------------------------------------------------------ */

static struct rf_set_seen context_at(struct rf_slice context, size_t i)
{
    const uint8_t *at = context.data + i * CONTEXT_SIZE;
    return (struct rf_set_seen){.store = rf_load_le(at, 8), .seen = rf_load_le(at + 8, 8)};
}

static uint64_t context_of(struct rf_slice context, uint64_t store)
{
    uint64_t seen = 0;
    for (size_t i = 0; i < context.size / CONTEXT_SIZE; i++) {
        struct rf_set_seen one = context_at(context, i);
        seen = one.store == store ? one.seen : seen;
    }
    return seen;
}

static bool is_context(struct rf_slice context)
{
    bool valid = context.size % CONTEXT_SIZE == 0;
    for (size_t i = 0; i < context.size / CONTEXT_SIZE; i++) {
        valid = valid && context_at(context, i).seen != 0 &&
                (i == 0 || context_at(context, i - 1).store < context_at(context, i).store);
    }
    return valid;
}

uint64_t rf_set_expiry_ms(const struct rf_row *row, uint64_t stamp, struct rf_version dot,
                          uint64_t confirmed_ms)
{
    uint64_t from_ms = rf_hlc_ms(dot.hlc);
    rf_assert(row->version.hlc <= stamp && stamp <= dot.hlc);
    if (confirmed_ms != 0 && from_ms > confirmed_ms) {
        from_ms = rf_hlc_ms(stamp) > confirmed_ms ? rf_hlc_ms(stamp) : confirmed_ms;
    }
    return row->expiry_ms == 0 ? 0 : row->expiry_ms + from_ms - rf_hlc_ms(row->version.hlc);
}

uint64_t rf_set_stamp(const struct rf_row *row, struct rf_slice context, uint64_t at_least)
{
    uint64_t newest = row->version.hlc;
    for (size_t i = 0; i < context.size / CONTEXT_SIZE; i++) {
        uint64_t seen = context_at(context, i).seen;
        newest = seen > newest ? seen : newest;
    }
    return newest >= at_least ? newest + 1 : at_least;
}

struct change {
    const struct rf_set       *set;
    const struct rf_set_write *write;
    struct rf_slice            context;
    uint64_t replaced; /* a write without history replaces everything older than this stamp */
};

static bool replaces_value(const struct change *change, struct rf_version dot)
{
    return change->write->replaces_all || dot.hlc < change->replaced ||
           context_of(change->context, dot.writer) >= dot.hlc;
}

static bool replaces_value_of(const struct change *change, uint64_t store)
{
    bool found = false;
    for (uint32_t i = 0; i < change->set->n_values; i++) {
        struct rf_version dot = rf_set_value_at(change->set, i).dot;
        found = found || (dot.writer == store && replaces_value(change, dot));
    }
    return found;
}

static uint64_t lower(uint64_t a, uint64_t b)
{
    return a < b ? a : b;
}

/* The vector: that of the row, raised by the context and the write's dot. */
static void put_vector(struct put *put, const struct change *change)
{
    const struct rf_set *set = change->set;
    struct rf_version    dot = change->write->dot;
    uint32_t             i = 0;
    size_t               j = 0, n_context = change->context.size / CONTEXT_SIZE;
    for (bool own = false; !own || i < set->n_seen || j < n_context;) {
        struct rf_set_seen seen = {.store = own ? UINT64_MAX : dot.writer};
        if (i < set->n_seen) {
            seen.store = lower(seen.store, rf_set_seen_at(set, i).store);
        }
        if (j < n_context) {
            seen.store = lower(seen.store, context_at(change->context, j).store);
        }
        bool     is_own = seen.store == dot.writer;
        uint64_t stamp = is_own ? dot.hlc : 0;
        if (i < set->n_seen && rf_set_seen_at(set, i).store == seen.store) {
            seen = rf_set_seen_at(set, i++);
        }
        if (j < n_context && context_at(change->context, j).store == seen.store) {
            uint64_t context = context_at(change->context, j++).seen;
            stamp = context > stamp ? context : stamp;
        }
        if (stamp > seen.seen || replaces_value_of(change, seen.store)) {
            seen.seen = stamp > seen.seen ? stamp : seen.seen;
            seen.gone = dot.hlc;
        }
        if (seen.seen >= change->replaced) {
            put_seen(put, seen);
        }
        own = own || is_own;
    }
}

static void put_change(struct put *put, const struct change *change)
{
    const struct rf_set_write *write = change->write;
    put_vector(put, change);
    for (uint32_t i = 0; i < change->set->n_values; i++) {
        struct rf_set_value value = rf_set_value_at(change->set, i);
        if (!replaces_value(change, value.dot)) {
            put_value(put, &value);
        }
    }
    if (!write->is_delete) {
        struct rf_set_value value = {write->dot, write->expiry_ms, write->value};
        put_value(put, &value);
    }
}

struct rf_result rf_set_write(const struct rf_row *row, const struct rf_set_write *write,
                              struct rf_row *ret_row)
{
    struct rf_set   set;
    struct rf_row   after;
    struct put      put = {0};
    struct rf_slice context = write->context;
    RF_TRY(rf_set_open(row, &set));
    if (!is_context(context)) {
        return rf_result(RF_CORRUPT);
    }
    rf_assert(row->key.size != 0 && write->dot.writer != 0);
    rf_assert(write->dot.hlc >= rf_set_stamp(row, context, 1));
    uint64_t      latest = seen_of(&set, 0), seen = context_of(context, 0);
    struct change change = {&set, write, context, latest > seen ? latest : seen};
    put_change(&put, &change);
    if (!write->is_delete && put.bytes > RF_SET_WRITE_MAX) {
        return rf_result(RF_TOO_LARGE);
    }
    RF_TRY(begin_row(&put, row->key, &after));
    put_change(&put, &change);
    end_row(&put, &after);
    *ret_row = after;
    return rf_result(RF_OK);
}

struct rf_set_value rf_set_value_of(const struct rf_set *set, struct rf_version dot)
{
    for (uint32_t i = 0; i < set->n_values; i++) {
        struct rf_set_value value = rf_set_value_at(set, i);
        if (compare_dots(value.dot, dot) == 0) {
            return value;
        }
    }
    return (struct rf_set_value){0};
}

uint32_t rf_set_count_unseen(const struct rf_set *set, struct rf_version dot, uint64_t wall_ms)
{
    struct rf_set_value own = rf_set_value_of(set, dot);
    uint32_t            n = 0;
    for (uint32_t i = 0; i < set->n_values; i++) {
        struct rf_set_value value = rf_set_value_at(set, i);
        bool                expired = value.expiry_ms != 0 && value.expiry_ms <= wall_ms;
        n += !expired && !(own.dot.hlc != 0 && rf_slice_eq(value.bytes, own.bytes));
    }
    return n;
}

void rf_set_context(const struct rf_row *row, struct rf_buf *ret_context)
{
    struct rf_set set;
    if (!rf_ok(rf_set_open(row, &set))) {
        return;
    }
    for (uint32_t i = 0; i < set.n_seen; i++) {
        rf_put_u64(ret_context, rf_set_seen_at(&set, i).store);
        rf_put_u64(ret_context, rf_set_seen_at(&set, i).seen);
    }
}

/* ---- Leaving out values ------------------------------------------------------------------- */

/* What stays of a set when some of its values go. */
struct selection {
    const struct rf_set *set;
    const bool          *keeps; /* NULL: those that have not expired at … */
    uint64_t             wall_ms;
    const struct rf_set *known; /* … or, unless NULL, that are there, or above … */
    uint64_t             known_above;
    uint64_t             floor; /* writes up to it are forgotten with their last value */
    uint64_t gone; /* stamp of the write that replaces the others; 0: none does, they expire */
};

static bool has_value(const struct rf_set *set, struct rf_version dot)
{
    bool has = false;
    for (uint32_t i = 0; i < set->n_values && !has; i++) {
        has = compare_dots(rf_set_value_at(set, i).dot, dot) == 0;
    }
    return has;
}

/* Does the entry show that the set has never included the write with this stamp? An entry that changed later shows nothing: the set may
 * have been forgotten meanwhile, and a client's old context has brought the entry back. */
static bool ends_before(struct rf_set_seen entry, uint64_t stamp)
{
    return entry.seen != 0 && entry.seen < stamp && entry.gone <= stamp;
}

/* Has the set anything that is older than this write without history? Then it has never included that write, which replaces all that is
 * older. */
static bool has_older(const struct rf_set *set, uint64_t stamp)
{
    bool has = false;
    for (uint32_t i = 0; i < set->n_seen; i++) {
        has = has || ends_before(rf_set_seen_at(set, i), stamp);
    }
    for (uint32_t i = 0; i < set->n_values; i++) {
        has = has || rf_set_value_at(set, i).dot.hlc < stamp;
    }
    return has;
}

/* May this write of `set`, or an earlier one, have replaced the value `other`? `gone` has the stamp of the replacement, unless the
 * value's store has written again. */
static bool may_have_replaced(const struct rf_set *set, struct rf_version other, uint64_t stamp)
{
    struct rf_set_seen entry = entry_of(set, other.writer);
    bool gone_is_writer = other.writer == 0 && has_value(set, (struct rf_version){entry.seen, 0});
    if (entry.seen < other.hlc || stamp <= other.hlc || has_value(set, other) || gone_is_writer) {
        return false;
    }
    return entry.seen > other.hlc || (entry.gone > other.hlc && entry.gone <= stamp);
}

/* Has `known` missed this write of `set`, rather than forgotten it? It has when its writes of that store end earlier, or when it
 * still has a value that the write may have replaced. */
static bool never_included(const struct rf_set *known, const struct rf_set *set,
                           struct rf_version dot)
{
    if (dot.writer == 0) {
        return has_older(known, dot.hlc);
    }
    struct rf_set_seen entry = entry_of(known, dot.writer);
    bool               never = ends_before(entry, dot.hlc);
    for (uint32_t i = 0; i < known->n_values && !never; i++) {
        struct rf_version other = rf_set_value_at(known, i).dot;
        never = (other.writer == dot.writer && entry.seen < dot.hlc) ||
                may_have_replaced(set, other, dot.hlc);
    }
    return never;
}

static bool is_kept(const struct selection *self, uint32_t i)
{
    uint64_t expiry_ms = rf_set_value_at(self->set, i).expiry_ms;
    if (self->known != NULL) {
        struct rf_version dot = rf_set_value_at(self->set, i).dot;
        return dot.hlc > self->known_above || has_value(self->known, dot) ||
               never_included(self->known, self->set, dot);
    }
    return self->keeps != NULL ? self->keeps[i] : expiry_ms == 0 || expiry_ms > self->wall_ms;
}

/* While a value remains, the entries of all later writes remain too. A rebuilt replica that has lost the delete of a later value could
 * otherwise take that value for the replacement of the older one, and keep it (never_included). */
static bool is_forgotten(const struct selection *self, struct rf_set_seen seen)
{
    return seen.seen <= self->floor && seen.gone <= self->floor &&
           (self->set->n_values == 0 || seen.seen <= rf_set_value_at(self->set, 0).dot.hlc);
}

static void put_selection(struct put *put, const struct selection *self)
{
    for (uint32_t i = 0; i < self->set->n_seen; i++) {
        struct rf_set_seen seen = rf_set_seen_at(self->set, i);
        bool               loses = false;
        bool               has_values = false;
        for (uint32_t v = 0; v < self->set->n_values; v++) {
            bool is_own = rf_set_value_at(self->set, v).dot.writer == seen.store;
            loses = loses || (is_own && !is_kept(self, v));
            has_values = has_values || (is_own && is_kept(self, v));
        }
        if (loses && self->gone != 0) {
            seen.gone = self->gone;
        } else if (loses && seen.store == 0) {
            seen.gone = seen.seen; /* `gone` was the writer of the expired value */
        }
        if (has_values || !is_forgotten(self, seen)) {
            put_seen(put, seen);
        }
    }
    for (uint32_t i = 0; i < self->set->n_values; i++) {
        struct rf_set_value value = rf_set_value_at(self->set, i);
        if (is_kept(self, i)) {
            put_value(put, &value);
        }
    }
}

static struct rf_result select_values(const struct rf_row *row, struct selection *selection,
                                      struct rf_row *ret_row)
{
    struct rf_set set;
    struct put    put = {0};
    RF_TRY(rf_set_open(row, &set));
    selection->set = &set;
    put_selection(&put, selection);
    if ((put.n_values == set.n_values && put.n_seen == set.n_seen) || !is_set(row)) {
        return_row(row, ret_row);
        return rf_result(RF_OK);
    }
    if (put.n_seen == 0) {
        *ret_row = (struct rf_row){0};
        return rf_result(RF_OK);
    }
    RF_TRY(begin_row(&put, row->key, ret_row));
    put_selection(&put, selection);
    end_row(&put, ret_row);
    return rf_result(RF_OK);
}

struct rf_result rf_set_keep(const struct rf_row *row, const bool *keeps, struct rf_row *ret_row)
{
    struct selection selection = {.keeps = keeps, .gone = row->version.hlc};
    return select_values(row, &selection, ret_row);
}

struct rf_result rf_set_drop_settled(const struct rf_row *row, uint64_t floor,
                                     struct rf_row *ret_row)
{
    struct selection selection = {.floor = floor};
    return select_values(row, &selection, ret_row);
}

struct rf_result rf_set_drop_expired(const struct rf_row *row, uint64_t wall_ms,
                                     struct rf_row *ret_row)
{
    struct selection selection = {.wall_ms = wall_ms};
    return select_values(row, &selection, ret_row);
}

struct rf_result rf_set_drop_unknown(const struct rf_row *row, const struct rf_row *known,
                                     uint64_t floor, struct rf_row *ret_row)
{
    struct rf_set    there;
    struct selection selection = {.known = &there, .known_above = floor, .gone = row->version.hlc};
    RF_TRY(rf_set_open(known, &there));
    if (is_set(row)) {
        return select_values(row, &selection, ret_row);
    }
    struct rf_set plain = open_plain(row);
    selection.set = &plain;
    return_row(row, ret_row);
    if (plain.n_values != 0 && !is_kept(&selection, 0)) {
        ret_row->flags = RF_ROW_TOMBSTONE;
        ret_row->value = rf_slice(NULL, 0);
        ret_row->expiry_ms = 0;
    }
    return rf_result(RF_OK);
}
