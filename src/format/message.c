#include "format/message.h"

#include "base/assert.h"
#include "base/crc.h"
#include "format/codec.h"

/* Frame: u32 size (whole frame), u32 crc32c (all after it), u16 kind, u16 size of the fields, the fields of
 * that kind, and behind them a row or a body. Every kind's fields begin with the same three. A reader takes
 * the fields that it knows and skips the rest, so that later releases can append some. */

#define IDEM_SIZE (2 * RF_IDEM_HASH + 25u)           /* bytes */
#define FIELDS_MAX (96u + IDEM_SIZE + RF_TRACE_SIZE) /* bytes of any kind, beside a context */
#define BUNDLED 0x8000u /* in the kind: the fields are followed by an entry for each message */
#define BUNDLE_FIELDS_MAX 64u /* bytes, beside an idempotency key */

/* ---- Writing ------------------------------------------------------------------------------ */

/* The fields are written into room that was reserved once. Each function advances *to. */
static inline void put(uint8_t **to, uint64_t value, size_t n)
{
    rf_store_le(*to, value, n);
    *to += n;
}

static void put_bytes(uint8_t **to, struct rf_slice bytes)
{
    if (bytes.size != 0) {
        memcpy(*to, bytes.data, bytes.size);
        *to += bytes.size;
    }
}

static void put_slice16(uint8_t **to, struct rf_slice bytes)
{
    put(to, bytes.size, 2);
    put_bytes(to, bytes);
}

/* A flag at the end of the fields, which is left out unless it is set. */
static void put_option(uint8_t **to, bool set)
{
    if (set) {
        put(to, 1, 1);
    }
}

static void put_list_options(uint8_t **to, const struct rf_message *message)
{
    if (message->order.ranged || message->order.with_key || message->digests != RF_DIGESTS_NONE) {
        put(to, message->digest, 1);
        put(to, message->order.ranged, 1);
        put(to, message->order.with_key, 1);
        put(to, message->order.reverse, 1);
    } else {
        put_option(to, message->digest);
    }
    if (message->digests != RF_DIGESTS_NONE) {
        put(to, message->digests, 1);
        put(to, message->shunned, 8);
    }
}

static void put_idem(uint8_t **to, const struct rf_message *message)
{
    const struct rf_idem *idem = &message->idem;
    put_bytes(to, rf_slice(idem->hash, sizeof(idem->hash)));
    put_bytes(to, rf_slice(idem->body, sizeof(idem->body)));
    put(to, idem->ballot.hlc, 8);
    put(to, idem->ballot.writer, 8);
    put(to, idem->until_ms, 8);
    put(to, idem->whole ? 2 : message->as_former_owner, 1);
}

static void put_request(uint8_t **to, const struct rf_message *message)
{
    put(to, message->budget_ms, 4);
    put(to, message->sent_ms, 4);
    put(to, message->table, 8);
    put(to, message->layout, 8);
    put(to, message->traced, 1);
    if (message->kind == RF_MSG_READ) {
        put(to, message->digest, 1);
        put(to, message->watched, 1);
        put_option(to, message->mode == RF_READ_EVENTUAL);
    } else if (message->kind == RF_MSG_HINT) {
        put(to, message->hint_target, 8);
    } else if (message->kind == RF_MSG_QUERY) {
        put_slice16(to, message->context);
    } else if (message->kind == RF_MSG_LIST) {
        put(to, message->partition, 4);
        put(to, message->n_partitions, 4);
        put(to, message->max_bytes, 4);
        put(to, message->token, 8);
        put(to, message->token_last, 8);
        put(to, message->watched, 1);
        put_slice16(to, message->context);
        put_list_options(to, message);
    } else {
        if (message->kind == RF_MSG_UPDATE) {
            put(to, message->sees_all, 1);
            put_slice16(to, message->context);
        } else {
            put(to, message->mode, 1);
        }
        if (rf_idem_is_set(&message->idem)) {
            put_idem(to, message);
        }
    }
}

static void put_answer(uint8_t **to, const struct rf_message *message)
{
    put(to, message->status, 1);
    put(to, message->row.version.hlc, 8);
    put(to, message->row.version.writer, 8);
    if (message->kind == RF_MSG_READ_ACK) {
        put(to, message->digest, 1);
        put(to, message->value_hash, 8);
    } else if (message->kind == RF_MSG_UPDATE_ACK) {
        put(to, message->dot.hlc, 8);
        put(to, message->dot.writer, 8);
    } else if (message->kind == RF_MSG_LIST_ACK) {
        put(to, message->token, 8);
        put(to, message->more, 1);
        put_slice16(to, message->context);
        if (message->digest_bytes != 0) {
            put(to, message->digest, 1);
            put(to, message->digest_bytes, 4);
        } else {
            put_option(to, message->digest);
        }
    }
    rf_assert(message->trace.size == 0 || message->trace.size == RF_TRACE_SIZE);
    put_bytes(to, message->trace);
}

static void put_fields(uint8_t **to, const struct rf_message *message)
{
    put(to, message->request_id, 8);
    put(to, message->hlc, 8);
    put(to, message->wall_ms, 8);
    switch (message->kind) {
    case RF_MSG_WRITE:
    case RF_MSG_UPDATE:
    case RF_MSG_READ:
    case RF_MSG_HINT:
    case RF_MSG_LIST:
    case RF_MSG_QUERY:
        put_request(to, message);
        break;
    case RF_MSG_WRITE_ACK:
    case RF_MSG_UPDATE_ACK:
    case RF_MSG_READ_ACK:
    case RF_MSG_HINT_ACK:
    case RF_MSG_LIST_ACK:
        put_answer(to, message);
        break;
    case RF_MSG_CHANGED:
        put(to, message->token, 8);
        break;
    case RF_MSG_FORM_ASK:
    case RF_MSG_FORM_SAY:
        put(to, message->seed, 8);
        break;
    case RF_MSG_PROBE:
    case RF_MSG_PROBE_ACK:
        put(to, message->probed, 8);
        break;
    case RF_MSG_COMPARE:
    case RF_MSG_COMPARE_ACK:
        if (message->accepted_ms != 0) {
            put(to, message->accepted_ms, 8);
            put(to, message->merged, 1);
        }
        break;
    case RF_MSG_HELLO:
    case RF_MSG_UNKNOWN_KIND:
    case RF_MSG_GOSSIP_SYN:
    case RF_MSG_GOSSIP_ACK:
    case RF_MSG_GOSSIP_DELTA:
    case RF_MSG_ROWS:
    case RF_MSG_ROWS_ACK:
    case RF_MSG_MAP:
    case RF_MSG_MAP_ACK:
    case RF_MSG_RATE:
    case RF_MSG_RATE_ACK:
    case RF_MSG_RELEASE:
    case RF_MSG_RELEASE_ACK:
    case RF_MSG_CHECKPOINT:
    case RF_MSG_CHECKPOINT_ACK:
    case RF_MSG_REPORT:
    case RF_MSG_COLLECT:
    case RF_MSG_COLLECT_ACK:
    case RF_MSG_RELOAD:
        break;
    default:
        rf_unreachable();
    }
}

/* Fills in the header of the frame that begins at `start` and ends with the buffer. */
static void end_frame(struct rf_buf *buf, size_t start, uint32_t kind, size_t fields)
{
    size_t   size = buf->size - start;
    uint8_t *frame = buf->data + start;
    rf_assert(size <= RF_FRAME_MAX);
    rf_store_le(frame, size, 4);
    rf_store_le(frame + 8, kind, 2);
    rf_store_le(frame + 10, fields, 2);
    rf_store_le(frame + 4, rf_crc32c(0, rf_slice(frame + 8, size - 8)), 4);
}

void rf_message_encode(struct rf_buf *buf, const struct rf_message *message)
{
    size_t   start = buf->size;
    size_t   room = RF_FRAME_HEADER + FIELDS_MAX + message->context.size;
    uint8_t *to = rf_buf_reserve(buf, room);
    if (to == NULL) {
        return;
    }
    to += RF_FRAME_HEADER;
    put_fields(&to, message);
    buf->size = (size_t)(to - buf->data);
    rf_assert(buf->size - start <= room);
    size_t fields = buf->size - start - RF_FRAME_HEADER;
    if (message->row.key.size != 0) {
        rf_row_encode(buf, &message->row);
    } else {
        rf_buf_append_slice(buf, message->body);
        rf_buf_append_slice(buf, message->body_end);
    }
    if (buf->failed) {
        buf->size = start;
        return;
    }
    end_frame(buf, start, message->kind, fields);
}

struct rf_blob *rf_message_frame(const struct rf_message *message)
{
    struct rf_buf buf = {0};
    rf_blob_begin(&buf);
    rf_message_encode(&buf, message);
    return rf_blob_end(&buf);
}

/* ---- Writing bundles ---------------------------------------------------------------------- */

static size_t idem_size(const struct rf_message *message)
{
    return rf_idem_is_set(&message->idem) ? IDEM_SIZE : 0;
}

/* Returns the bytes of the message's entry in a bundle; 0: it needs a frame of its own. */
static size_t entry_size(const struct rf_message *message)
{
    const struct rf_row *row = &message->row;
    bool                 has_row = row->key.size != 0;
    if (message->traced || message->watched || message->trace.size != 0) {
        return 0;
    }
    switch ((int)message->kind) {
    case RF_MSG_READ:
        return has_row ? 8 + 1 + 2 + row->key.size : 0;
    case RF_MSG_WRITE:
        return has_row ? 8 + idem_size(message) + rf_row_size(row) : 0;
    case RF_MSG_READ_ACK:
        return has_row ? 8 + 3 + 8 + rf_row_size(row) : rf_row_exists(row) ? 0 : 8 + 3;
    case RF_MSG_WRITE_ACK:
        return has_row ? 0 : 8 + 1 + 16;
    default:
        return 0;
    }
}

static void put_row(uint8_t **to, const struct rf_row *row)
{
    rf_row_encode_at(*to, row);
    *to += rf_row_size(row);
}

static void put_entry(uint8_t **to, const struct rf_message *message)
{
    put(to, message->request_id, 8);
    if (message->kind == RF_MSG_READ) {
        put(to, message->digest, 1);
        put_slice16(to, message->row.key);
    } else if (message->kind == RF_MSG_WRITE) {
        if (rf_idem_is_set(&message->idem)) {
            put_idem(to, message);
        }
        put_row(to, &message->row);
    } else if (message->kind == RF_MSG_READ_ACK) {
        put(to, message->status, 1);
        put(to, message->digest, 1);
        put(to, message->row.key.size != 0, 1);
        if (message->row.key.size != 0) {
            put(to, message->value_hash, 8);
            put_row(to, &message->row);
        }
    } else {
        put(to, message->status, 1);
        put(to, message->row.version.hlc, 8);
        put(to, message->row.version.writer, 8);
    }
}

/* The lowest byte of an id names the thread that waits for the answer (core/request_id.h). A frame goes to one thread. */
static bool is_same_thread(uint64_t a, uint64_t b)
{
    return (uint8_t)a == (uint8_t)b;
}

bool rf_bundle_begin(struct rf_bundle *bundle, const struct rf_message *first)
{
    size_t size = entry_size(first);
    bundle->n = 1;
    bundle->size =
        size == 0 ? RF_BUNDLE_BYTES : RF_FRAME_HEADER + BUNDLE_FIELDS_MAX + idem_size(first) + size;
    bundle->messages[0] = first;
    return bundle->size < RF_BUNDLE_BYTES;
}

bool rf_bundle_add(struct rf_bundle *bundle, const struct rf_message *message)
{
    const struct rf_message *first = bundle->messages[0];
    size_t                   size = entry_size(message);
    bool alike = message->kind == first->kind && message->mode == first->mode &&
                 message->table == first->table && message->layout == first->layout &&
                 message->budget_ms == first->budget_ms && message->sent_ms == first->sent_ms &&
                 message->is_optional == first->is_optional &&
                 idem_size(message) == idem_size(first) &&
                 is_same_thread(message->request_id, first->request_id);
    if (!alike || size == 0 || bundle->n == RF_BUNDLE_MAX ||
        bundle->size + size > RF_BUNDLE_BYTES) {
        return false;
    }
    bundle->size += size;
    bundle->messages[bundle->n++] = message;
    return true;
}

void rf_bundle_encode(struct rf_buf *buf, const struct rf_bundle *bundle)
{
    rf_assert(bundle->n >= 1 && bundle->n <= RF_BUNDLE_MAX);
    const struct rf_message *last = bundle->messages[bundle->n - 1];
    if (bundle->n == 1) {
        rf_message_encode(buf, last);
        return;
    }
    size_t   start = buf->size;
    uint8_t *frame = rf_buf_reserve(buf, bundle->size);
    if (frame == NULL) {
        return;
    }
    uint8_t *to = frame + RF_FRAME_HEADER;
    put_fields(&to, last);
    size_t fields = (size_t)(to - frame) - RF_FRAME_HEADER;
    rf_assert(fields <= BUNDLE_FIELDS_MAX + idem_size(last));
    for (uint32_t i = 0; i < bundle->n; i++) {
        put_entry(&to, bundle->messages[i]);
    }
    rf_assert((size_t)(to - frame) <= bundle->size);
    buf->size += (size_t)(to - frame);
    end_frame(buf, start, last->kind | BUNDLED, fields);
}

/* ---- Reading ------------------------------------------------------------------------------ */

struct rf_result rf_frame_size(struct rf_slice bytes, size_t *ret_size)
{
    if (bytes.size < 4) {
        return rf_result(RF_MORE);
    }
    size_t size = rf_load_le(bytes.data, 4);
    if (size < RF_FRAME_HEADER || size > RF_FRAME_MAX) {
        return rf_result(RF_CORRUPT);
    }
    *ret_size = size;
    return rf_result(RF_OK);
}

/* A word that must be 0 or 1. */
static inline bool get_flag(struct rf_reader *reader)
{
    uint8_t flag = rf_get_u8(reader);
    reader->bad = reader->bad || flag > 1;
    return flag == 1;
}

static void get_idem(struct rf_reader *reader, struct rf_message *message)
{
    struct rf_idem *idem = &message->idem;
    struct rf_slice hash = rf_get_bytes(reader, sizeof(idem->hash));
    struct rf_slice body = rf_get_bytes(reader, sizeof(idem->body));
    if (reader->bad) {
        return;
    }
    memcpy(idem->hash, hash.data, hash.size);
    memcpy(idem->body, body.data, body.size);
    idem->ballot.hlc = rf_get_u64(reader);
    idem->ballot.writer = rf_get_u64(reader);
    idem->until_ms = rf_get_u64(reader);
    uint8_t contents = rf_get_u8(reader);
    message->as_former_owner = contents == 1;
    idem->whole = contents == 2;
    reader->bad =
        reader->bad || contents > 2 || idem->ballot.hlc == 0; /* without a ballot it is left out */
}

static void get_request(struct rf_reader *reader, struct rf_message *message)
{
    message->budget_ms = rf_get_u32(reader);
    message->sent_ms = rf_get_u32(reader);
    message->table = rf_get_u64(reader);
    message->layout = rf_get_u64(reader);
    message->traced = get_flag(reader);
    if (message->kind == RF_MSG_READ) {
        message->digest = get_flag(reader);
        message->watched = get_flag(reader);
        message->mode = reader->rest.size != 0 && get_flag(reader) ? RF_READ_EVENTUAL : 0;
    } else if (message->kind == RF_MSG_HINT) {
        message->hint_target = rf_get_u64(reader);
    } else if (message->kind == RF_MSG_QUERY) {
        message->context = rf_get_slice16(reader);
    } else if (message->kind == RF_MSG_LIST) {
        message->partition = rf_get_u32(reader);
        message->n_partitions = rf_get_u32(reader);
        message->max_bytes = rf_get_u32(reader);
        message->token = rf_get_u64(reader);
        message->token_last = rf_get_u64(reader);
        message->watched = get_flag(reader);
        message->context = rf_get_slice16(reader);
        message->digest = reader->rest.size != 0 && get_flag(reader);
        if (reader->rest.size >= 3) {
            message->order.ranged = get_flag(reader);
            message->order.with_key = get_flag(reader);
            message->order.reverse = get_flag(reader) && message->order.ranged;
        }
        if (reader->rest.size >= 9) {
            uint8_t digests = rf_get_u8(reader); /* whole rows also answer a later release's wish */
            message->digests = digests <= RF_DIGESTS_BY_RANGE ? digests : RF_DIGESTS_NONE;
            message->shunned = message->digests == RF_DIGESTS_NONE ? 0 : rf_get_u64(reader);
        }
    } else {
        if (message->kind == RF_MSG_UPDATE) {
            message->sees_all = get_flag(reader);
            message->context = rf_get_slice16(reader);
        } else {
            message->mode = rf_get_u8(reader);
        }
        if (reader->rest.size >= IDEM_SIZE) {
            get_idem(reader, message);
        }
    }
}

static void get_answer(struct rf_reader *reader, struct rf_message *message)
{
    message->status = rf_get_u8(reader);
    message->row.version.hlc = rf_get_u64(reader);
    message->row.version.writer = rf_get_u64(reader);
    if (message->kind == RF_MSG_READ_ACK) {
        message->digest = get_flag(reader);
        message->value_hash = rf_get_u64(reader);
    } else if (message->kind == RF_MSG_UPDATE_ACK) {
        message->dot.hlc = rf_get_u64(reader);
        message->dot.writer = rf_get_u64(reader);
    } else if (message->kind == RF_MSG_LIST_ACK) {
        message->token = rf_get_u64(reader);
        message->more = get_flag(reader);
        message->context = rf_get_slice16(reader);
        message->digest = reader->rest.size != 0 && get_flag(reader);
        message->digest_bytes = reader->rest.size >= 4 ? rf_get_u32(reader) : 0;
        return; /* it has no trace */
    }
    if (reader->rest.size >= RF_TRACE_SIZE) {
        message->trace = rf_get_bytes(reader, RF_TRACE_SIZE);
    }
}

/* What follows the fields of a data message: a row, or in answers nothing. */
static struct rf_result get_row(struct rf_slice rest, struct rf_message *message)
{
    bool good = rest.size == 0 || rf_ok(rf_row_decode(&rest, &message->row));
    return rf_result(good && rest.size == 0 ? RF_OK : RF_CORRUPT);
}

static struct rf_result get_message(struct rf_reader *fields, struct rf_slice rest,
                                    struct rf_message *message)
{
    bool has_row = false;
    switch (message->kind) {
    case RF_MSG_WRITE:
    case RF_MSG_UPDATE:
    case RF_MSG_READ:
    case RF_MSG_HINT:
    case RF_MSG_LIST:
    case RF_MSG_QUERY:
        get_request(fields, message);
        has_row = true;
        break;
    case RF_MSG_WRITE_ACK:
    case RF_MSG_UPDATE_ACK:
    case RF_MSG_READ_ACK:
    case RF_MSG_HINT_ACK:
    case RF_MSG_LIST_ACK:
        get_answer(fields, message);
        has_row = true;
        break;
    case RF_MSG_CHANGED:
        message->token = rf_get_u64(fields);
        break;
    case RF_MSG_FORM_ASK:
    case RF_MSG_FORM_SAY:
        message->seed = rf_get_u64(fields);
        break;
    case RF_MSG_PROBE:
    case RF_MSG_PROBE_ACK:
        message->probed = rf_get_u64(fields);
        break;
    case RF_MSG_COMPARE:
    case RF_MSG_COMPARE_ACK:
        if (fields->rest.size != 0) {
            message->accepted_ms = rf_get_u64(fields);
            message->merged = rf_get_u8(fields) != 0;
        }
        break;
    case RF_MSG_HELLO:
    case RF_MSG_UNKNOWN_KIND:
    case RF_MSG_GOSSIP_SYN:
    case RF_MSG_GOSSIP_ACK:
    case RF_MSG_GOSSIP_DELTA:
    case RF_MSG_ROWS:
    case RF_MSG_ROWS_ACK:
    case RF_MSG_MAP:
    case RF_MSG_MAP_ACK:
    case RF_MSG_RATE:
    case RF_MSG_RATE_ACK:
    case RF_MSG_RELEASE:
    case RF_MSG_RELEASE_ACK:
    case RF_MSG_CHECKPOINT:
    case RF_MSG_CHECKPOINT_ACK:
    case RF_MSG_REPORT:
    case RF_MSG_COLLECT:
    case RF_MSG_COLLECT_ACK:
    case RF_MSG_RELOAD:
        break;
    default:
        return rf_result(fields->bad ? RF_CORRUPT : RF_WRONG_VERSION);
    }
    if (fields->bad) {
        return rf_result(RF_CORRUPT);
    }
    message->body = has_row ? rf_slice(NULL, 0) : rest;
    return has_row ? get_row(rest, message) : rf_result(RF_OK);
}

static bool can_bundle(enum rf_message_kind kind)
{
    return kind == RF_MSG_READ || kind == RF_MSG_WRITE || kind == RF_MSG_READ_ACK ||
           kind == RF_MSG_WRITE_ACK;
}

struct rf_result rf_bundle_next(struct rf_message *message)
{
    if (!can_bundle(message->kind) || message->body.size == 0) {
        return rf_result(RF_NOT_FOUND);
    }
    struct rf_reader reader = rf_reader(message->body);
    uint64_t         id = rf_get_u64(&reader);
    bool             has_row = message->kind == RF_MSG_WRITE;
    bool             good = is_same_thread(id, message->request_id);
    message->request_id = id;
    message->row = (struct rf_row){0};
    if (message->kind == RF_MSG_READ) {
        message->digest = get_flag(&reader);
        message->row.key = rf_get_slice16(&reader);
        good = good && message->row.key.size != 0 && message->row.key.size <= RF_ROW_KEY_MAX;
    } else if (message->kind == RF_MSG_READ_ACK) {
        message->status = rf_get_u8(&reader);
        message->digest = get_flag(&reader);
        has_row = get_flag(&reader);
        message->value_hash = has_row ? rf_get_u64(&reader) : 0;
    } else if (message->kind == RF_MSG_WRITE_ACK) {
        message->status = rf_get_u8(&reader);
        message->row.version.hlc = rf_get_u64(&reader);
        message->row.version.writer = rf_get_u64(&reader);
    } else if (rf_idem_is_set(&message->idem)) {
        get_idem(&reader, message);
    }
    message->body = reader.rest;
    good = good && !reader.bad && (!has_row || rf_ok(rf_row_decode(&message->body, &message->row)));
    return rf_result(good ? RF_OK : RF_CORRUPT);
}

struct rf_result rf_message_decode(struct rf_slice frame, struct rf_message *ret_message)
{
    size_t size = 0;
    if (!rf_ok(rf_frame_size(frame, &size)) || size != frame.size) {
        return rf_result(RF_CORRUPT);
    }
    struct rf_reader reader = rf_reader(rf_slice(frame.data + 4, size - 4));
    uint32_t         crc = rf_get_u32(&reader);
    if (crc != rf_crc32c(0, reader.rest)) {
        return rf_result(RF_CORRUPT);
    }
    *ret_message = (struct rf_message){0};
    uint16_t kind = rf_get_u16(&reader);
    bool     bundled = (kind & BUNDLED) != 0 && can_bundle((enum rf_message_kind)(kind & ~BUNDLED));
    ret_message->kind = (enum rf_message_kind)(bundled ? kind & ~BUNDLED : kind);
    uint16_t         fields_size = rf_get_u16(&reader);
    struct rf_reader fields = rf_reader(rf_get_bytes(&reader, fields_size));
    fields.bad = reader.bad;
    ret_message->request_id = rf_get_u64(&fields);
    ret_message->hlc = rf_get_u64(&fields);
    ret_message->wall_ms = rf_get_u64(&fields);
    struct rf_result result =
        get_message(&fields, bundled ? rf_slice(NULL, 0) : reader.rest, ret_message);
    if (bundled && rf_ok(result)) {
        ret_message->body = reader.rest;
        /* The limit bounds the events that one frame makes. */
        bool good = size <= RF_BUNDLE_BYTES && rf_ok(rf_bundle_next(ret_message));
        return rf_result(good ? RF_OK : RF_CORRUPT);
    }
    if (result.rc == RF_WRONG_VERSION) {
        *ret_message = (struct rf_message){.request_id = ret_message->request_id};
    }
    return result;
}

/* ---- Hello -------------------------------------------------------------------------------- */

uint16_t rf_wire_agree(struct rf_wire_versions a, struct rf_wire_versions b)
{
    uint16_t newest = a.newest < b.newest ? a.newest : b.newest;
    return newest < a.oldest || newest < b.oldest ? 0 : newest;
}

void rf_hello_encode(struct rf_buf *buf, const struct rf_hello *hello)
{
    rf_put_u16(buf, hello->speaks.oldest);
    rf_put_u16(buf, hello->speaks.newest);
    rf_put_u64(buf, hello->node);
    rf_put_slice16(buf, hello->name);
    rf_put_slice16(buf, hello->cluster);
    rf_put_u32(buf, hello->features);
}

struct rf_result rf_hello_decode(struct rf_slice bytes, struct rf_hello *ret_hello)
{
    struct rf_reader reader = rf_reader(bytes);
    struct rf_hello  hello = {0};
    hello.speaks.oldest = rf_get_u16(&reader);
    hello.speaks.newest = rf_get_u16(&reader);
    hello.node = rf_get_u64(&reader);
    hello.name = rf_get_slice16(&reader);
    hello.cluster = rf_get_slice16(&reader);
    hello.features = reader.rest.size == 0 ? 0 : rf_get_u32(&reader);
    if (reader.bad || hello.node == 0 || hello.name.size == 0) {
        return rf_result(RF_CORRUPT);
    }
    *ret_hello = hello;
    return rf_result(RF_OK);
}
