/* The durable state: which cluster this is, its map, this node's vote on the next one, and the members. A second row
 * has the checkpoints, which change far more often (RF_TABLE_META, src/format/doc/row.md). */
#include "base/mem.h"
#include "core/control/machine.h"
#include "format/cluster_state.h"
#include "ring/map_convert.h"

#define STATE_FORMAT 2u
/* Format 3 adds what put_doubts writes. Format 4 is the same, and says that the store must still forget its marks. */
#define STATE_FORMAT_SKIPPED 4u
/* Format 3, followed by what put_departed writes. Nodes write only this one. */
#define STATE_FORMAT_DEPARTED 5u
#define MEMBER_BYTES 80u /* about, in the map and the table together */
#define RETRY_US 1000000u
#define REST_US 10000u    /* after a write, for each member: changes of entries only */
#define LOST_US 10000000u /* without a completion of the store */

static void put_map(struct rf_buf *buf, const struct rf_map *map)
{
    rf_put_u32(buf, 0);
    size_t start = buf->size;
    rf_map_encode(buf, map);
    if (!buf->failed) {
        rf_store_le(buf->data + start - 4, buf->size - start, 4);
    }
}

/* The first map, with these members as owners. */
static void put_first_map(struct rf_buf *buf, const struct rf_cluster_state *state)
{
    struct rf_map map = {.epoch = 1, .layout = 1, .features = RF_FEATURES};
    map.members = RF_NEW_ARRAY(struct rf_map_member, state->n_members + 1);
    if (map.members == NULL) {
        buf->failed = true;
        return;
    }
    for (; map.n < state->n_members; map.n++) {
        map.members[map.n] = rf_map_owner(&state->members[map.n]);
    }
    put_map(buf, &map);
    rf_map_fini(&map);
}

void rf_cluster_state_encode(struct rf_buf *buf, const struct rf_cluster_state *state)
{
    rf_put_u8(buf, STATE_FORMAT);
    rf_put_u64(buf, state->cluster);
    if (state->map != NULL) {
        put_map(buf, state->map);
    } else {
        put_first_map(buf, state);
    }
    rf_agree_put_state(&(struct rf_vote){0}, buf);
    rf_put_u32(buf, state->n_members);
    for (uint32_t i = 0; i < state->n_members; i++) {
        rf_member_encode(buf, &state->members[i]);
    }
}

static bool has_rival(const struct rf_control *control)
{
    return control->calls.had_rival || control->calls.rival[0] != 0;
}

static void put_doubts(const struct rf_control *control, struct rf_buf *buf)
{
    rf_put_u64(buf, control->witness.accepted_ms);
    rf_put_u8(buf, control->witness.merged);
    rf_put_u8(buf, has_rival(control));
}

static void get_doubts(struct rf_control *control, struct rf_reader *reader)
{
    control->witness.accepted_ms = rf_get_u64(reader);
    control->witness.merged = rf_get_u8(reader) != 0;
    control->calls.had_rival = rf_get_u8(reader) != 0;
}

/* Only a cluster that was recovered can be split, and it needs these addresses to find the other side (topology/split.h). */
static void put_departed(const struct rf_control *control, struct rf_buf *buf)
{
    const struct rf_calls *calls = &control->calls;
    uint32_t n = rf_map_was_recovered(rf_maps_newest(control)) ? rf_calls_n_departed(calls) : 0;
    rf_put_u8(buf, control->maps.skipped_to != 0);
    rf_put_u8(buf, (uint8_t)n);
    for (uint32_t i = n; i > 0; i--) {
        rf_member_encode(buf, &calls->departed[(calls->n_departed - i) % RF_DEPARTED_MAX].member);
    }
}

static struct rf_result get_departed(struct rf_control *control, struct rf_reader *reader)
{
    struct rf_calls *calls = &control->calls;
    control->maps.skipped_to = rf_get_u8(reader) != 0 ? control->maps.map.layout : 0;
    uint32_t n = rf_get_u8(reader);
    if (n > RF_DEPARTED_MAX) {
        return rf_result(RF_CORRUPT);
    }
    for (; calls->n_departed < n; calls->n_departed++) {
        RF_TRY(rf_member_decode(reader, &calls->departed[calls->n_departed].member));
    }
    return rf_result(RF_OK);
}

static void encode_state(const struct rf_control *control, struct rf_buf *buf)
{
    rf_assert(control->cluster != 0);
    rf_put_u8(buf, STATE_FORMAT_DEPARTED);
    rf_put_u64(buf, control->cluster);
    put_map(buf, rf_maps_newest(control));
    rf_agree_put_state(&control->agree.vote, buf);
    rf_put_u32(buf, control->members.n);
    for (uint32_t i = 0; i < control->members.n; i++) {
        rf_buf_append_slice(buf, rf_buf_slice(&control->members.entries[i].shared->bytes));
    }
    put_doubts(control, buf);
    put_departed(control, buf);
}

static struct rf_result load_map(struct rf_control *control, struct rf_slice stored)
{
    struct rf_result result = rf_maps_decode(control, stored, &control->maps.map);
    if (result.rc != RF_WRONG_VERSION) {
        return result;
    }
    struct rf_buf bytes = {0};
    rf_buf_append_slice(&bytes, stored);
    result = bytes.failed ? rf_result(RF_NO_MEMORY)
                          : rf_map_convert(&bytes, control->config.secret_check);
    if (rf_ok(result)) {
        result = rf_maps_decode(control, rf_buf_slice(&bytes), &control->maps.map);
    }
    rf_buf_fini(&bytes);
    return result;
}

struct rf_result rf_state_load(struct rf_control *control, struct rf_slice state)
{
    struct rf_reader reader = rf_reader(state);
    uint8_t          format = rf_get_u8(&reader);
    if (format < RF_STATE_FORMAT_MIN || format > RF_STATE_FORMAT_MAX) {
        return rf_result(RF_CORRUPT);
    }
    control->cluster = rf_get_u64(&reader);
    RF_TRY(load_map(control, rf_get_bytes(&reader, rf_get_u32(&reader))));
    rf_maps_derive(control);
    control->maps.ranges_epoch =
        control->maps.map.epoch - 1; /* the last run may have ended before it gave them */
    control->maps.skipped_to = format == STATE_FORMAT_SKIPPED ? control->maps.map.layout : 0;
    RF_TRY(rf_agree_get_state(control, &reader));
    if (control->agree.vote.map.size != 0) {
        RF_TRY(rf_map_convert(&control->agree.vote.map, control->config.secret_check));
    }
    uint32_t n = rf_get_u32(&reader);
    if (n > RF_MEMBERS_MAX) {
        return rf_result(RF_CORRUPT);
    }
    if (!rf_members_reserve(&control->members, n + 8)) { /* a few may join */
        return rf_result(RF_NO_MEMORY);
    }
    control->members.map = &control->maps.map;
    for (uint32_t i = 0; i < n; i++) {
        if (rf_members_load_known(&control->members, &reader, control->config.self.node)) {
            continue;
        }
        struct rf_member member = {0};
        RF_TRY(rf_member_decode(&reader, &member));
        if (rf_members_by_name(&control->members, member.name) != NULL) {
            return rf_result(RF_CORRUPT);
        }
        bool own = member.node == control->config.self.node;
        if (own) {
            rf_twin_stored(control, &member);
            member = control->config.self;
        }
        if (!rf_members_load(&control->members, &member, own)) {
            return rf_result(RF_NO_MEMORY);
        }
    }
    for (uint32_t i = 0; i < n; i++) { /* an id in two entries is found under one of them only */
        uint64_t node = rf_entry_member(&control->members.entries[i])->node;
        if (rf_members_by_node(&control->members, node) != &control->members.entries[i]) {
            return rf_result(RF_CORRUPT);
        }
    }
    if (format != STATE_FORMAT) {
        get_doubts(control, &reader);
    }
    if (format == STATE_FORMAT_DEPARTED) {
        RF_TRY(get_departed(control, &reader));
    }
    /* The first state with a new map still has the entries of those that leave with it. */
    if (rf_map_was_recovered(&control->maps.map)) {
        rf_calls_note_departed(control);
    }
    if (!rf_members_use_map(&control->members, &control->maps.map)) {
        return rf_result(RF_NO_MEMORY);
    }
    return rf_result(reader.bad ? RF_CORRUPT : RF_OK);
}

/* ---- Writes --------------------------------------------------------------------------------- */

/* The rows that the machine stores, by the index in the tags of their writes. */
enum row { ROW_CLUSTER, ROW_CHECKPOINTS };

static struct rf_state *state_of(struct rf_control *control, enum row row)
{
    return row == ROW_CLUSTER ? &control->state : &control->checkpoints;
}

/* Every state goes above the one before, also when the wall clock was set back: the store keeps the
 * newest version, and after a restart the node would have a former state. */
static uint64_t next_state_hlc(const struct rf_control *control, struct rf_state *state)
{
    uint64_t hlc = rf_hlc_make(control->now.wall_ms, 0);
    state->hlc = hlc > state->hlc ? hlc : state->hlc + 1;
    return state->hlc;
}

void rf_state_save_members(struct rf_control *control)
{
    uint64_t rest_us = (uint64_t)control->members.n * REST_US;
    rf_assert(control->members.unsaved && control->state.began_us <= control->now.mono_us);
    if (control->state.begun == 0 || control->now.mono_us - control->state.began_us >= rest_us) {
        (void)rf_state_touch(control);
    }
}

/* Names the last write: a completion of an earlier one says nothing of it. */
static uint64_t state_tag(const struct rf_state *state, enum row row)
{
    rf_assert(state->begun != 0);
    return rf_id_pack((struct rf_id){.machine = RF_CONTROL_SHARD,
                                     .purpose = RF_ID_STATE,
                                     .index = (uint16_t)row,
                                     .generation = (uint32_t)state->begun});
}

/* The next write begins after a while. */
static void write_failed(struct rf_control *control, enum row row)
{
    struct rf_state *state = state_of(control, row);
    rf_assert(state->writing);
    state->writing = false;
    state->changed = true;
    if (row == ROW_CLUSTER && rf_maps_not_stored(control)) {
        rf_agree_map(control);
    }
}

/* Returns the key of the row, followed by its value. NULL without memory. */
static struct rf_blob *encode_row(const struct rf_control *control, enum row row,
                                  struct rf_slice key)
{
    struct rf_buf encoded = {0};
    (void)rf_buf_reserve(&encoded, (size_t)MEMBER_BYTES * (control->members.n + 1));
    rf_blob_begin(&encoded);
    rf_buf_append_slice(&encoded, key);
    if (row == ROW_CLUSTER) {
        rf_assert(rf_maps_newest(control)->epoch != 0);
        encode_state(control, &encoded);
    } else {
        rf_rollback_encode(control, &encoded);
    }
    return rf_blob_end(&encoded);
}

/* Returns whether a write has begun. */
static bool write_if_changed(struct rf_control *control, enum row row)
{
    struct rf_state *state = state_of(control, row);
    rf_assert(!state->writing || state->began_us <= control->now.mono_us);
    if (state->writing && control->now.mono_us >= state->began_us + LOST_US) {
        write_failed(control, row); /* a host without memory loses completions */
    }
    if (!state->changed || state->writing || control->now.mono_us < state->retry_us ||
        control->cluster == 0) {
        return false;
    }
    rf_assert(state->done <= state->begun);
    struct rf_slice key = rf_slice_str(row == ROW_CLUSTER ? RF_KEY_CLUSTER : RF_KEY_CHECKPOINTS);
    struct rf_blob *blob = encode_row(control, row, key);
    state->retry_us = control->now.mono_us + RETRY_US;
    if (blob == NULL) {
        return false;
    }
    state->begun++;
    state->writing = true;
    state->began_us = control->now.mono_us;
    state->changed = false;
    rf_effect_add(control->out, RF_FX_STORE)->as.store = (struct rf_store_op){
        .kind = RF_STORE_APPLY,
        .tag = state_tag(state, row),
        .table = RF_TABLE_META,
        .token = rf_ring_token(0, key),
        .as.apply.mode = RF_APPLY_MERGE,
        .as.apply.row = {.version = {next_state_hlc(control, state), 1},
                         .key = rf_slice(blob->data, key.size),
                         .value = rf_slice(blob->data + key.size, blob->size - key.size),
                         .blob = blob},
    };
    return true;
}

void rf_state_run(struct rf_control *control)
{
    if (write_if_changed(control, ROW_CLUSTER)) {
        control->members.unsaved = false;
    }
}

void rf_state_run_checkpoints(struct rf_control *control)
{
    if (write_if_changed(control, ROW_CHECKPOINTS)) {
        control->rollback.is_unsaved = false;
    }
}

void rf_state_stored(struct rf_control *control, const struct rf_store_done *done)
{
    enum row row = rf_id_unpack(done->tag).index == ROW_CLUSTER ? ROW_CLUSTER : ROW_CHECKPOINTS;
    struct rf_state *state = state_of(control, row);
    if (!state->writing || done->tag != state_tag(state, row)) {
        return; /* of a machine that ran here before, or it counted as lost */
    }
    if (done->status != RF_STORE_STORED) {
        write_failed(control, row);
        return;
    }
    state->writing = false;
    state->retry_us = 0;
    rf_assert(state->done < state->begun);
    state->done = state->begun;
    if (row != ROW_CLUSTER) {
        return;
    }
    if (rf_maps_stored(control, state->done)) {
        rf_agree_map(control);
    }
    rf_agree_stored(control, state->done);
}

static uint64_t wake_us_of(const struct rf_control *control, const struct rf_state *state)
{
    return state->writing                            ? state->began_us + LOST_US
           : state->changed && control->cluster != 0 ? state->retry_us
                                                     : UINT64_MAX;
}

uint64_t rf_state_wake_us(const struct rf_control *control)
{
    uint64_t cluster_us = wake_us_of(control, &control->state);
    uint64_t checkpoints_us = wake_us_of(control, &control->checkpoints);
    return cluster_us < checkpoints_us ? cluster_us : checkpoints_us;
}
