#include "storage/wal/change_reader.h"

#include "base/hash.h"
#include "format/codec.h"
#include "storage/wal/wal_tail.h"

#define POSITION_FORMAT 1u
#define CHECK_BYTES 4u

struct reading {
    struct rf_change_log   *log;
    struct rf_change_read  *read;
    struct rf_change_place *place; /* the position in the WAL that is being read */
    struct rf_buf           buf;
    uint64_t                n_bytes;
    bool                    has_enough;
};

static void take_record(void *argument, const struct rf_wal_record *record, uint64_t seq)
{
    struct reading        *reading = argument;
    struct rf_change_read *read = reading->read;
    uint64_t               expected = reading->place->next_seq;
    reading->place->next_seq = seq + 1;
    if (!read->position.seeks_end) {
        /* A jump in the sequence numbers means that corruption has cut a segment short. */
        read->gap = read->gap || (expected != 0 && seq != expected);
        reading->has_enough = !read->each(read->argument, record) || reading->has_enough;
    }
}

/* Reads WAL groups from the current position. Returns RF_MORE if the read reaches its limit before the end of the segment. */
static struct rf_result read_groups(struct reading *reading, struct rf_wal_tail *tail)
{
    struct rf_result result = rf_result(RF_MORE);
    while (result.rc == RF_MORE && !reading->has_enough &&
           reading->n_bytes < reading->read->max_bytes) {
        tail->offset = reading->place->offset;
        result = rf_wal_tail_read(tail, 0, &reading->buf, take_record, reading);
        reading->n_bytes += tail->offset - reading->place->offset;
        reading->place->offset = tail->offset;
    }
    return result.rc == RF_NOT_FOUND ? rf_result(RF_OK) : result;
}

/* Reads one segment, with the same result as read_groups.
 * @param has_ended the segment is no longer being written */
static struct rf_result read_segment(struct reading *reading, struct rf_segment_id id,
                                     bool has_ended)
{
    struct rf_change_place *place = &reading->read->position.logs[id.log];
    struct rf_wal_tail      tail;
    if (id.number > place->segment) { /* after a restart, any sequence number may follow */
        bool is_same_run = rf_wal_run_of(id.number) == rf_wal_run_of(place->segment);
        reading->read->gap = reading->read->gap || place->offset != 0;
        *place = (struct rf_change_place){id.number, 0, is_same_run ? place->next_seq : 0};
    }
    reading->place = place;
    struct rf_result result = rf_change_log_open_segment(reading->log, id, &tail);
    if (rf_ok(result)) {
        result = read_groups(reading, &tail);
        rf_wal_tail_close(&tail);
    }
    /* Report an I/O error as a gap only if the segment has ended. The position cannot move past a growing segment, so the gap would be reported again
     * and again. */
    if (result.rc == RF_NOT_FOUND || (result.rc == RF_IO_ERROR && has_ended)) {
        reading->read->gap = true;
    } else if (!rf_ok(result)) {
        return result;
    }
    if (has_ended) {
        *place = (struct rf_change_place){id.number + 1, 0, place->next_seq};
    }
    return rf_result(RF_OK);
}

static struct rf_result read_segments(struct reading *reading, const struct rf_segment_id *ids,
                                      size_t n)
{
    struct rf_change_position *position = &reading->read->position;
    uint64_t                   first_of_run = rf_change_log_config(reading->log)->first_segment;
    for (size_t i = 0; i < n; i++) {
        bool is_last = i + 1 == n || ids[i + 1].log != ids[i].log;
        if (!is_last && ids[i + 1].number == ids[i].number) {
            continue; /* the segment was listed twice, in the WAL directory and as a link */
        }
        bool has_ended = !is_last || ids[i].number < first_of_run;
        if (has_ended && position->seeks_end) {
            position->logs[ids[i].log] = (struct rf_change_place){.segment = ids[i].number + 1};
        } else {
            RF_TRY(read_segment(reading, ids[i], has_ended));
        }
    }
    return rf_result(RF_OK);
}

/* Returns true if every WAL extends to the reader's position. It may not if the data directory was replaced by a copy made earlier in the life of the
 * server process that issued the position. */
static bool reaches_position(struct reading *reading)
{
    bool reaches = true;
    for (uint32_t i = 0; reaches && i < RF_LOGS_MAX; i++) {
        const struct rf_change_place *place = &reading->read->position.logs[i];
        struct rf_segment_id          id = {i, place->segment};
        struct rf_wal_tail            tail;
        reaches = place->offset == 0;
        if (!reaches && rf_ok(rf_change_log_open_segment(reading->log, id, &tail))) {
            while (tail.offset < place->offset &&
                   rf_wal_tail_read(&tail, UINT64_MAX, &reading->buf, take_record, reading).rc ==
                       RF_MORE) {
                /* Skip groups by their headers, without returning records. */
            }
            reaches = tail.offset >= place->offset;
            rf_wal_tail_close(&tail);
        }
    }
    return reaches;
}

/* Moves the position past lost segments. Returns true if the log has lost one that is not before `from`. */
static bool pass_losses(struct rf_change_log *log, const struct rf_change_position *from,
                        struct rf_change_read *read)
{
    uint64_t lost[RF_LOGS_MAX];
    bool     has_gap = false;
    read->complete_since_ms = rf_change_log_lost(log, lost);
    for (uint32_t i = 0; i < RF_LOGS_MAX; i++) {
        has_gap = has_gap || (lost[i] != 0 && lost[i] >= from->logs[i].segment);
        if (lost[i] != 0 && lost[i] >= read->position.logs[i].segment) {
            read->position.logs[i] = (struct rf_change_place){.segment = lost[i] + 1};
        }
    }
    return has_gap;
}

struct rf_result rf_change_log_read(struct rf_change_log *log, struct rf_change_read *read)
{
    struct rf_change_position *position = &read->position;
    struct reading             reading = {.log = log, .read = read};
    struct rf_buf              ids = {0};
    uint64_t                   from[RF_LOGS_MAX];
    uint64_t                   run_id = rf_change_log_run_id(log);
    /* Until the end of this function, read->gap stands only for losses whose time is unknown. */
    read->gap = position->run_id != 0 && position->run_id != run_id &&
                !(rf_change_log_knows_run(log, position->run_id) && reaches_position(&reading));
    if (read->gap) {
        *position = (struct rf_change_position){.seeks_end = position->seeks_end};
    }
    bool has_lost = position->run_id == 0 && rf_change_log_knows_run(log, RF_CHANGE_LOG_ENDED);
    has_lost = pass_losses(log, position, read) || has_lost;
    position->run_id = run_id;
    const struct rf_change_position start = *position;
    for (uint32_t i = 0; i < RF_LOGS_MAX; i++) {
        from[i] = position->logs[i].segment;
    }
    struct rf_result result = rf_change_log_list(log, from, &ids);
    if (rf_ok(result)) {
        result = read_segments(&reading, (const void *)ids.data,
                               ids.size / sizeof(struct rf_segment_id));
    }
    has_lost = pass_losses(log, &start, read) || has_lost; /* dropped during the read */
    if (read->gap) {
        read->complete_since_ms = rf_change_log_config(log)->wall_ms();
    }
    read->at_end = rf_ok(result);
    read->gap = (read->gap || has_lost) && !position->seeks_end;
    read->complete_since_ms = read->gap ? read->complete_since_ms : 0;
    position->seeks_end = position->seeks_end && !read->at_end;
    rf_buf_fini(&ids);
    rf_buf_fini(&reading.buf);
    return result.rc == RF_MORE ? rf_result(RF_OK) : result;
}

bool rf_change_position_clip(struct rf_change_position       *position,
                             const struct rf_change_position *end)
{
    bool has_moved = false;
    for (uint32_t i = 0; i < RF_LOGS_MAX; i++) {
        struct rf_change_place *place = &position->logs[i];
        if (place->segment != end->logs[i].segment ? place->segment > end->logs[i].segment
                                                   : place->offset > end->logs[i].offset) {
            *place = end->logs[i];
            has_moved = true;
        }
    }
    return has_moved;
}

/* ---- Encoding positions --------------------------------------------------------------------- */

void rf_change_position_encode(const struct rf_change_position *position, struct rf_buf *bytes)
{
    rf_put_u8(bytes, POSITION_FORMAT);
    rf_put_u8(bytes, position->seeks_end);
    rf_put_u64(bytes, position->run_id);
    for (uint32_t i = 0; i < RF_LOGS_MAX; i++) {
        const struct rf_change_place *place = &position->logs[i];
        if (place->segment != 0) {
            rf_put_u8(bytes, (uint8_t)i);
            rf_put_varint(bytes, place->segment);
            rf_put_varint(bytes, place->offset);
            rf_put_varint(bytes, place->next_seq);
        }
    }
    rf_put_le(bytes, rf_hash64(rf_buf_slice(bytes), 0), CHECK_BYTES);
}

bool rf_change_position_decode(struct rf_slice bytes, struct rf_change_position *ret_position)
{
    if (bytes.size <= CHECK_BYTES) {
        return false;
    }
    struct rf_reader reader = rf_reader(rf_slice(bytes.data, bytes.size - CHECK_BYTES));
    if ((uint32_t)rf_hash64(reader.rest, 0) !=
            rf_load_le(bytes.data + reader.rest.size, CHECK_BYTES) ||
        rf_get_u8(&reader) != POSITION_FORMAT) {
        return false;
    }
    *ret_position = (struct rf_change_position){.seeks_end = rf_get_u8(&reader) != 0};
    ret_position->run_id = rf_get_u64(&reader);
    while (reader.rest.size != 0 && !reader.bad) {
        struct rf_change_place *place = &ret_position->logs[rf_get_u8(&reader)];
        place->segment = rf_get_varint(&reader);
        place->offset = rf_get_varint(&reader);
        place->next_seq = rf_get_varint(&reader);
    }
    return !reader.bad;
}
