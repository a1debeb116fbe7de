#include "format/entry.h"

#include "base/assert.h"
#include "base/crc.h"
#include "format/codec.h"
#include "format/set.h"

#define OF_INSTANCE 0u /* first byte of the keys of an engine's metadata entries */
#define OF_ROWS 1u
/* Format version of the engine's entries (stored in its state entry) and of the file `about`. */
#define FORMAT 1u

static void store_be(uint8_t *to, uint64_t value, size_t n)
{
    for (size_t i = 0; i < n; i++) {
        to[i] = (uint8_t)(value >> (8 * (n - 1 - i)));
    }
}

static uint64_t load_be(const uint8_t *from, size_t n)
{
    uint64_t value = 0;
    for (size_t i = 0; i < n; i++) {
        value = value << 8 | from[i];
    }
    return value;
}

/* Fills in the checksum with which every value begins. It covers the rest of the value. */
static void seal(struct rf_buf *buf, size_t start, uint32_t seed)
{
    if (!buf->failed) {
        struct rf_slice rest = rf_slice(buf->data + start + 4, buf->size - start - 4);
        rf_store_le(buf->data + start, rf_crc32c(seed, rest), 4);
    }
}

/* Verifies a value's leading checksum, and advances the reader past it. */
static bool unseal(struct rf_reader *reader, uint32_t seed)
{
    uint32_t crc = rf_get_u32(reader);
    return reader->rest.size != 0 && crc == rf_crc32c(seed, reader->rest);
}

/* ---- Rows --------------------------------------------------------------------------------- */

struct rf_slice rf_entry_key(uint64_t token, struct rf_slice key, uint8_t room[RF_ENTRY_KEY_MAX])
{
    rf_assert(key.size <= RF_ROW_KEY_MAX);
    room[0] = OF_ROWS;
    store_be(room + 1, token, 8);
    if (key.size != 0) {
        memcpy(room + RF_ENTRY_KEY_HEAD, key.data, key.size);
    }
    return rf_slice(room, RF_ENTRY_KEY_HEAD + key.size);
}

struct rf_slice rf_entry_key_after(uint64_t token, uint8_t room[RF_ENTRY_KEY_HEAD])
{
    room[0] = token == UINT64_MAX ? OF_ROWS + 1 : OF_ROWS;
    store_be(room + 1, token + 1, 8);
    return rf_slice(room, RF_ENTRY_KEY_HEAD);
}

uint64_t rf_entry_token(struct rf_slice entry_key)
{
    rf_assert(entry_key.size >= RF_ENTRY_KEY_HEAD);
    return load_be(entry_key.data + 1, 8);
}

static bool is_row_key(struct rf_slice key)
{
    return key.size > RF_ENTRY_KEY_HEAD && key.size <= RF_ENTRY_KEY_MAX && key.data[0] == OF_ROWS;
}

static uint32_t seed_of(uint64_t table, struct rf_slice key)
{
    return rf_crc32c((uint32_t)(table ^ table >> 32), key);
}

uint32_t rf_entry_encode(uint8_t *to, uint64_t table, struct rf_slice key, const struct rf_row *row)
{
    rf_row_encode_at(to + 4, row);
    uint32_t crc = rf_crc32c(seed_of(table, key), rf_slice(to + 4, rf_row_size(row)));
    rf_store_le(to, crc, 4);
    return crc;
}

struct rf_result rf_entry_decode(uint64_t table, struct rf_slice key, struct rf_slice value,
                                 struct rf_row_entry *ret_entry)
{
    struct rf_reader reader = rf_reader(value);
    struct rf_row    row;
    if (!is_row_key(key) || !unseal(&reader, seed_of(table, key)) ||
        !rf_ok(rf_row_decode(&reader.rest, &row)) || reader.rest.size != 0 ||
        !rf_row_exists(&row) ||
        !rf_slice_eq(row.key,
                     rf_slice(key.data + RF_ENTRY_KEY_HEAD, key.size - RF_ENTRY_KEY_HEAD))) {
        return rf_result(RF_CORRUPT);
    }
    *ret_entry = (struct rf_row_entry){
        .token = rf_entry_token(key), .crc = (uint32_t)rf_load_le(value.data, 4), .row = row};
    return rf_result(RF_OK);
}

/* ---- The state ---------------------------------------------------------------------------- */

static bool is_dead(const struct rf_row *row)
{
    struct rf_set set;
    return (row->flags & (RF_ROW_TOMBSTONE | RF_ROW_MARKER)) != 0 ||
           ((row->flags & RF_ROW_SET) != 0 && rf_ok(rf_set_open(row, &set)) && set.n_values == 0);
}

static void widen(uint64_t *min, uint64_t *max, uint64_t value)
{
    *min = value < *min ? value : *min;
    *max = value > *max ? value : *max;
}

void rf_row_stats_add(struct rf_row_stats *stats, const struct rf_row_entry *entry)
{
    const struct rf_row *row = &entry->row;
    stats->rows++;
    stats->bytes += rf_entry_size(row);
    stats->crc_sum += entry->crc;
    if (is_dead(row)) {
        stats->dead++;
        widen(&stats->min_dead_hlc, &stats->max_dead_hlc, row->version.hlc);
    } else if (row->expiry_ms != 0) {
        stats->expiring++;
        widen(&stats->min_expiry_ms, &stats->max_expiry_ms, row->expiry_ms);
    }
}

/* Subtracts without going below zero. An engine that has rolled back single entries may return a row that was never counted; the next sweep (a cleanup
 * pass over all rows) detects that. */
static void subtract(uint64_t *count, uint64_t n)
{
    *count -= n < *count ? n : *count;
}

void rf_row_stats_remove(struct rf_row_stats *stats, const struct rf_row_entry *entry)
{
    const struct rf_row *row = &entry->row;
    subtract(&stats->rows, 1);
    subtract(&stats->bytes, rf_entry_size(row));
    stats->crc_sum -= entry->crc;
    if (is_dead(row)) {
        subtract(&stats->dead, 1);
    } else if (row->expiry_ms != 0) {
        subtract(&stats->expiring, 1);
    }
}

struct rf_slice rf_instance_state_key(void)
{
    static const uint8_t key[1] = {OF_INSTANCE};
    return rf_slice(key, sizeof(key));
}

#define N_NUMBERS 17u

/* Lists pointers to the state's numeric fields, in their stored order. */
static void list_numbers(struct rf_instance_state *state, uint64_t *ret_numbers[N_NUMBERS])
{
    struct rf_row_stats *stats = &state->stats;
    uint64_t *const      numbers[N_NUMBERS] = {
        &state->node,         &state->table,        &state->instance,     &state->batch,
        &state->bound,        &state->swept_ms,     &state->swept_layout, &state->unlisted_hlc,
        &stats->rows,         &stats->bytes,        &stats->crc_sum,      &stats->dead,
        &stats->expiring,     &stats->min_dead_hlc, &stats->max_dead_hlc, &stats->min_expiry_ms,
        &stats->max_expiry_ms};
    memcpy((void *)ret_numbers, (const void *)numbers, sizeof(numbers));
}

void rf_instance_state_encode(struct rf_buf *buf, const struct rf_instance_state *state)
{
    struct rf_instance_state copy = *state;
    uint64_t                *numbers[N_NUMBERS];
    size_t                   start = buf->size;
    list_numbers(&copy, numbers);
    rf_put_u32(buf, 0);
    rf_put_u16(buf, FORMAT);
    rf_put_u16(buf, (uint16_t)state->n_lists);
    for (uint32_t i = 0; i < N_NUMBERS; i++) {
        rf_put_u64(buf, *numbers[i]);
    }
    for (uint32_t i = 0; i < state->n_lists; i++) {
        rf_put_u64(buf, state->lists[i].batch);
        rf_put_u64(buf, state->lists[i].max_hlc);
        rf_put_u64(buf, state->lists[i].rows);
    }
    if (state->stats.largest.n != 0) {
        rf_largest_encode(buf, &state->stats.largest);
    }
    seal(buf, start, 0);
}

/* Checks the checksum and the format number with which an engine instance's state entry and its file `about` begin. */
static struct rf_result take_head(struct rf_reader *reader)
{
    if (!unseal(reader, 0)) {
        return rf_result(RF_CORRUPT);
    }
    return rf_result(rf_get_u16(reader) == FORMAT ? RF_OK : RF_WRONG_VERSION);
}

struct rf_result rf_instance_state_decode(struct rf_slice           value,
                                          struct rf_instance_state *ret_state)
{
    struct rf_reader         reader = rf_reader(value);
    struct rf_instance_state state = {0};
    uint64_t                *numbers[N_NUMBERS];
    RF_TRY(take_head(&reader));
    state.n_lists = rf_get_u16(&reader);
    list_numbers(&state, numbers);
    for (uint32_t i = 0; i < N_NUMBERS; i++) {
        *numbers[i] = rf_get_u64(&reader);
    }
    bool valid = state.n_lists <= RF_LISTS_MAX && state.bound < RF_HLC_END;
    for (uint32_t i = 0; valid && i < state.n_lists; i++) {
        struct rf_list_info *list = &state.lists[i];
        list->batch = rf_get_u64(&reader);
        list->max_hlc = rf_get_u64(&reader);
        list->rows = rf_get_u64(&reader);
        valid = list->batch <= state.batch && (i == 0 || list[-1].batch < list->batch);
    }
    if (reader.rest.size != 0) {
        rf_largest_decode(&reader, &state.stats.largest);
    }
    if (!valid || reader.bad || reader.rest.size != 0) {
        return rf_result(RF_CORRUPT);
    }
    *ret_state = state;
    return rf_result(RF_OK);
}

/* ---- The journal -------------------------------------------------------------------------- */

struct rf_slice rf_piece_key_encode(struct rf_piece_key key, uint8_t room[RF_PIECE_KEY_SIZE])
{
    room[0] = OF_INSTANCE;
    store_be(room + 1, key.batch, 8);
    store_be(room + 9, key.token, 8);
    store_be(room + 17, key.number, 4);
    return rf_slice(room, RF_PIECE_KEY_SIZE);
}

void rf_piece_begin(struct rf_buf *buf)
{
    rf_put_u32(buf, 0);
}

void rf_piece_add(struct rf_buf *buf, struct rf_slice entry_key)
{
    rf_put_slice16(buf, entry_key);
}

void rf_piece_seal(struct rf_buf *buf, size_t start, struct rf_slice key)
{
    seal(buf, start, rf_crc32c(0, key));
}

struct rf_result rf_piece_open(struct rf_slice key, struct rf_slice value,
                               struct rf_piece_key *ret_key, struct rf_slice *ret_names)
{
    struct rf_reader reader = rf_reader(value);
    bool             valid = key.size == RF_PIECE_KEY_SIZE && key.data[0] == OF_INSTANCE &&
                             unseal(&reader, rf_crc32c(0, key));
    struct rf_slice  names = reader.rest;
    struct rf_slice  before = {0};
    while (valid && reader.rest.size != 0) {
        struct rf_slice name = rf_get_slice16(&reader);
        valid = is_row_key(name) && rf_slice_cmp(before, name) < 0;
        before = name;
    }
    if (!valid || rf_entry_token(before) != load_be(key.data + 9, 8)) {
        return rf_result(RF_CORRUPT);
    }
    *ret_key = (struct rf_piece_key){.batch = load_be(key.data + 1, 8),
                                     .token = rf_entry_token(before),
                                     .number = (uint32_t)load_be(key.data + 17, 4)};
    *ret_names = names;
    return rf_result(RF_OK);
}

struct rf_slice rf_piece_next(struct rf_slice *names)
{
    struct rf_reader reader = rf_reader(*names);
    struct rf_slice  name = rf_get_slice16(&reader);
    rf_assert(!reader.bad);
    *names = reader.rest;
    return name;
}

/* ---- `about` ------------------------------------------------------------------------------ */

void rf_engine_about_encode(struct rf_buf *buf, const struct rf_engine_about *about)
{
    size_t start = buf->size;
    rf_put_u32(buf, 0);
    rf_put_u16(buf, FORMAT);
    rf_put_u32(buf, about->max_key);
    rf_put_u64(buf, about->table);
    rf_put_text(buf, about->plugin);
    rf_buf_append_slice(buf, about->options);
    seal(buf, start, 0);
}

struct rf_result rf_engine_about_decode(struct rf_slice bytes, struct rf_engine_about *ret_about)
{
    struct rf_reader       reader = rf_reader(bytes);
    struct rf_engine_about about = {0};
    RF_TRY(take_head(&reader));
    about.max_key = rf_get_u32(&reader);
    about.table = rf_get_u64(&reader);
    rf_get_text(&reader, about.plugin, sizeof(about.plugin) - 1);
    about.options = reader.rest;
    if (reader.bad || about.table == 0 || about.max_key <= RF_PIECE_KEY_SIZE ||
        about.max_key > RF_ENTRY_KEY_MAX) {
        return rf_result(RF_CORRUPT);
    }
    *ret_about = about;
    return rf_result(RF_OK);
}
