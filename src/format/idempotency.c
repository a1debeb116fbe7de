#include "format/idempotency.h"

#include "base/assert.h"
#include "format/codec.h"

#define HAS_COMPLETIONS 0x80u /* among the flags of a proposal */

void rf_idem_record_make(const struct rf_idem *idem, uint64_t token, const struct rf_row *row,
                         uint8_t ret_value[RF_IDEM_RECORD], struct rf_row *ret_record)
{
    rf_assert(rf_idem_is_set(idem));
    rf_store_le(ret_value, row->version.hlc, 8);
    rf_store_le(ret_value + 8, row->version.writer, 8);
    rf_store_le(ret_value + 16, row->expiry_ms, 8);
    memcpy(ret_value + 24, idem->body, RF_IDEM_HASH);
    rf_store_le(ret_value + 40, token, 8);
    *ret_record = (struct rf_row){
        .version = idem->ballot,
        .expiry_ms = idem->until_ms,
        .key = rf_slice(idem->hash, RF_IDEM_HASH),
        .value = rf_slice(ret_value, RF_IDEM_RECORD),
    };
}

struct rf_result rf_idem_record_open(const struct rf_row *row, struct rf_idem_record *ret_record)
{
    const uint8_t *value = row->value.data;
    if (row->key.size != RF_IDEM_HASH || row->value.size < RF_IDEM_RECORD ||
        row->version.hlc == 0) {
        return rf_result(RF_CORRUPT);
    }
    struct rf_idem_record record = {
        .ballot = row->version,
        .version = {rf_load_le(value, 8), rf_load_le(value + 8, 8)},
        .expiry_ms = rf_load_le(value + 16, 8),
        .until_ms = row->expiry_ms,
        .token = rf_load_le(value + 40, 8),
    };
    if (record.version.hlc == 0) {
        return rf_result(RF_CORRUPT);
    }
    memcpy(record.body, value + 24, RF_IDEM_HASH);
    *ret_record = record;
    return rf_result(RF_OK);
}

void rf_row_proposal_encode(struct rf_buf *buf, const struct rf_row_proposal *proposal)
{
    rf_put_u8(buf, (uint8_t)(proposal->flags | HAS_COMPLETIONS));
    rf_put_u32(buf, (uint32_t)proposal->decided.size);
    rf_buf_append_slice(buf, proposal->decided);
    rf_put_u32(buf, (uint32_t)proposal->pending.size);
    rf_buf_append_slice(buf, proposal->pending);
    rf_buf_append_slice(buf, proposal->value);
}

bool rf_row_proposal_decode(struct rf_slice bytes, struct rf_row_proposal *ret_proposal)
{
    struct rf_reader       reader = rf_reader(bytes);
    uint8_t                flags = rf_get_u8(&reader);
    struct rf_row_proposal proposal = {.flags = (uint8_t)(flags & ~HAS_COMPLETIONS)};
    if ((flags & HAS_COMPLETIONS) != 0) { /* records of releases before 0.4.0 have no lists */
        proposal.decided = rf_get_bytes(&reader, rf_get_u32(&reader));
        proposal.pending = rf_get_bytes(&reader, rf_get_u32(&reader));
    }
    proposal.value = reader.rest;
    if (reader.bad || proposal.flags > RF_ROW_TOMBSTONE ||
        proposal.value.size > (proposal.flags == 0 ? RF_IDEM_VALUE_MAX : 0)) {
        return false;
    }
    *ret_proposal = proposal;
    return true;
}

struct rf_result rf_idem_record_make_whole(const struct rf_idem *idem, uint64_t token,
                                           const struct rf_row *row, struct rf_buf *space,
                                           struct rf_row *ret_record)
{
    uint8_t fields[RF_IDEM_RECORD];
    rf_assert(idem->whole && space->size == 0);
    rf_idem_record_make(idem, token, row, fields, ret_record);
    rf_buf_append(space, fields, sizeof(fields));
    rf_buf_append_slice(space, row->value);
    ret_record->value = rf_buf_slice(space);
    return rf_result(space->failed ? RF_NO_MEMORY : RF_OK);
}

void rf_idem_record_trim(struct rf_row *record, struct rf_version lowest)
{
    struct rf_idem_record  fields;
    struct rf_row_proposal proposal;
    if (rf_ok(rf_idem_record_open(record, &fields)) && fields.version.hlc < lowest.hlc &&
        rf_row_proposal_decode(rf_idem_record_rest(record), &proposal)) {
        record->value.size -= proposal.value.size;
    }
}

/* ---- Promises ------------------------------------------------------------------------------ */

static uint32_t set_of(const uint8_t hash[RF_IDEM_HASH])
{
    return (uint32_t)rf_load_le(hash, 4) % RF_PROMISE_SETS;
}

struct rf_version rf_promise_of(const struct rf_promises *promises,
                                const uint8_t             hash[RF_IDEM_HASH])
{
    const struct rf_promise *set = promises->list[set_of(hash)];
    for (uint32_t i = 0; i < RF_PROMISE_WAYS; i++) {
        if (set[i].ballot.hlc != 0 && memcmp(set[i].hash, hash, RF_IDEM_HASH) == 0) {
            return set[i].ballot;
        }
    }
    return (struct rf_version){0, 0};
}

struct rf_version rf_promise_bound(const struct rf_promises *promises,
                                   const uint8_t             hash[RF_IDEM_HASH])
{
    struct rf_version promised = rf_promise_of(promises, hash);
    return promised.hlc != 0 ? promised : promises->forgotten;
}

void rf_promise_give(struct rf_promises *promises, const struct rf_idem *idem)
{
    struct rf_promise *set = promises->list[set_of(idem->hash)];
    struct rf_promise *place = &set[0];
    for (uint32_t i = 0; i < RF_PROMISE_WAYS; i++) {
        if (memcmp(set[i].hash, idem->hash, RF_IDEM_HASH) == 0) {
            place = &set[i];
            break;
        }
        if (rf_ballot_compare(set[i].ballot, place->ballot) < 0) {
            place = &set[i];
        }
    }
    bool other = memcmp(place->hash, idem->hash, RF_IDEM_HASH) != 0;
    if (other && rf_ballot_compare(place->ballot, promises->forgotten) > 0) {
        promises->forgotten = (struct rf_version){place->ballot.hlc, UINT64_MAX};
    }
    memcpy(place->hash, idem->hash, RF_IDEM_HASH);
    place->ballot = idem->ballot;
}
