#include "format/trace.h"

#include "base/assert.h"
#include "format/codec.h"

#define QUEUED 1u
#define AT_LOG 3u
#define AT_SEQUENCE 32u

void rf_trace_set_log(uint8_t bytes[RF_TRACE_SIZE], enum rf_trace_log log, uint64_t sequence)
{
    bytes[AT_LOG] = (uint8_t)log;
    rf_store_le(bytes + AT_SEQUENCE, sequence, 8);
}

void rf_trace_encode(const struct rf_trace *trace, uint8_t to[RF_TRACE_SIZE])
{
    rf_assert(trace->present);
    const uint16_t counts[] = {
        trace->files,  trace->skipped_versions, trace->skipped_range, trace->skipped_bloom,
        trace->read,   trace->blocks_cache,     trace->blocks_memory, trace->blocks_disk,
        trace->damaged};
    to[0] = trace->queued ? QUEUED : 0;
    to[1] = trace->from;
    to[2] = trace->cache;
    to[4] = trace->memtables;
    to[5] = 0;
    for (size_t i = 0; i < 9; i++) {
        rf_store_le(to + 6 + 2 * i, counts[i], 2);
    }
    rf_store_le(to + 24, trace->file, 8);
    rf_store_le(to + 40, trace->equal_until_ms, 8);
    rf_trace_set_log(to, (enum rf_trace_log)trace->log, trace->sequence);
}

struct rf_result rf_trace_decode(struct rf_slice bytes, struct rf_trace *ret_trace)
{
    struct rf_reader reader = rf_reader(bytes);
    uint8_t          flags = rf_get_u8(&reader);
    struct rf_trace  trace = {.present = true, .queued = flags == QUEUED};
    trace.from = rf_get_u8(&reader);
    trace.cache = rf_get_u8(&reader);
    trace.log = rf_get_u8(&reader);
    trace.memtables = rf_get_u8(&reader);
    uint8_t reserved = rf_get_u8(&reader);
    trace.files = rf_get_u16(&reader);
    trace.skipped_versions = rf_get_u16(&reader);
    trace.skipped_range = rf_get_u16(&reader);
    trace.skipped_bloom = rf_get_u16(&reader);
    trace.read = rf_get_u16(&reader);
    trace.blocks_cache = rf_get_u16(&reader);
    trace.blocks_memory = rf_get_u16(&reader);
    trace.blocks_disk = rf_get_u16(&reader);
    trace.damaged = rf_get_u16(&reader);
    trace.file = rf_get_u64(&reader);
    trace.sequence = rf_get_u64(&reader);
    trace.equal_until_ms = rf_get_u64(&reader);
    if (reader.bad || reader.rest.size != 0 || flags > QUEUED || reserved != 0 ||
        trace.from > RF_TRACE_ENGINE || trace.cache > RF_TRACE_CACHE_HIT ||
        trace.log > RF_TRACE_LOG_SYNC) {
        return rf_result(RF_CORRUPT);
    }
    *ret_trace = trace;
    return rf_result(RF_OK);
}
