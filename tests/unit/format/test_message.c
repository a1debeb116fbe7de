/* Frames between peers and groups of the write-ahead log survive their encoding, and every damaged bit is
 * detected (S172, S31). */
#include "test_util.h"

#include <stdlib.h>
#include <string.h>

#include "base/buf.h"
#include "base/crc.h"
#include "format/codec.h"
#include "format/message.h"
#include "format/wal_record.h"

static const uint8_t trace_bytes[RF_TRACE_SIZE] = {0, RF_TRACE_FILE, 0, 1};

static struct rf_message data_message(void)
{
    return (struct rf_message){
        .kind = RF_MSG_WRITE,
        .request_id = 0x1122334455667788u,
        .hlc = rf_hlc_make(1700000000000u, 7),
        .wall_ms = 1700000000001u,
        .budget_ms = 1999,
        .sent_ms = 0xfffffff0u,
        .table = 43,
        .traced = true,
        .mode = 2,
        .idem = {.hash = {1, 2}, .body = {[15] = 3}, .ballot = {7, 8}, .until_ms = 1800000000000u},
        .row = {.version = {rf_hlc_make(1700000000000u, 7), 9},
                .expiry_ms = 1800000000000u,
                .key = rf_slice("k\0y", 3),
                .value = rf_slice("\0\xff", 2)},
    };
}

static void assert_same(const struct rf_message *a, const struct rf_message *b)
{
    assert_int_equal(a->kind, b->kind);
    assert_true(a->request_id == b->request_id && a->hlc == b->hlc && a->wall_ms == b->wall_ms);
    assert_int_equal(a->budget_ms, b->budget_ms);
    assert_int_equal(a->sent_ms, b->sent_ms);
    assert_true(a->table == b->table && a->traced == b->traced && a->mode == b->mode);
    assert_true(a->hint_target == b->hint_target && a->digest == b->digest);
    assert_true(a->sees_all == b->sees_all && rf_slice_eq(a->context, b->context));
    assert_true(rf_ballot_compare(a->dot, b->dot) == 0);
    assert_true(a->status == b->status && a->value_hash == b->value_hash);
    assert_true(a->probed == b->probed && a->seed == b->seed);
    assert_true(a->row.version.hlc == b->row.version.hlc);
    assert_true(a->row.version.writer == b->row.version.writer);
    assert_true(rf_slice_eq(a->row.key, b->row.key) && rf_slice_eq(a->row.value, b->row.value));
    assert_true(rf_slice_eq(a->trace, b->trace) && rf_slice_eq(a->body, b->body));
    assert_memory_equal(a->idem.hash, b->idem.hash, RF_IDEM_HASH);
    assert_memory_equal(a->idem.body, b->idem.body, RF_IDEM_HASH);
    assert_true(rf_ballot_compare(a->idem.ballot, b->idem.ballot) == 0);
    assert_true(a->idem.until_ms == b->idem.until_ms && a->idem.whole == b->idem.whole);
}

/* One message of every kind with all its fields. */
static uint32_t all_kinds(struct rf_message list[24])
{
    const struct rf_message write = data_message();
    const struct rf_message head = {
        .request_id = write.request_id, .hlc = write.hlc, .wall_ms = write.wall_ms};
    uint32_t n = 0;
    list[n++] = write;
    list[n] = write;
    list[n].idem = (struct rf_idem){0};
    list[n++].row.value = rf_slice(NULL, 0);
    static const enum rf_message_kind others[] = {
        RF_MSG_READ,       RF_MSG_READ_ACK,   RF_MSG_READ_ACK,     RF_MSG_HINT,
        RF_MSG_HINT_ACK,   RF_MSG_WRITE_ACK,  RF_MSG_HELLO,        RF_MSG_UNKNOWN_KIND,
        RF_MSG_GOSSIP_SYN, RF_MSG_GOSSIP_ACK, RF_MSG_GOSSIP_DELTA, RF_MSG_FORM_ASK,
        RF_MSG_FORM_SAY,   RF_MSG_PROBE,      RF_MSG_PROBE_ACK,    RF_MSG_UPDATE,
        RF_MSG_UPDATE_ACK};
    for (size_t i = 0; i < sizeof(others) / sizeof(others[0]); i++) {
        struct rf_message *one = &list[n++];
        *one = head;
        one->kind = others[i];
        if (one->kind == RF_MSG_UPDATE) {
            *one = write;
            one->kind = RF_MSG_UPDATE;
            one->mode = 0;
            one->context = rf_slice_str("context");
            one->sees_all = true;
        } else if (one->kind == RF_MSG_READ || one->kind == RF_MSG_HINT) {
            one->budget_ms = 17;
            one->table = 18;
            one->traced = one->digest = one->kind == RF_MSG_READ;
            one->mode = one->kind == RF_MSG_READ ? RF_READ_EVENTUAL : 0;
            one->hint_target = one->kind == RF_MSG_HINT ? 19 : 0;
            one->row = write.row;
        } else if (rf_message_is_answer(one->kind) && one->kind != RF_MSG_UNKNOWN_KIND) {
            one->status = 3;
            one->dot.hlc = one->kind == RF_MSG_UPDATE_ACK ? 24 : 0;
            one->dot.writer = one->kind == RF_MSG_UPDATE_ACK ? 25 : 0;
            one->row.version = write.row.version;
            one->digest = one->kind == RF_MSG_READ_ACK;
            one->value_hash = one->kind == RF_MSG_READ_ACK ? 20 : 0;
            one->trace = i == 2 ? rf_slice(trace_bytes, sizeof(trace_bytes)) : rf_slice(NULL, 0);
            one->row = i == 2 ? write.row : one->row;
        } else {
            one->body = rf_slice_str("body");
            bool forms = one->kind == RF_MSG_FORM_ASK || one->kind == RF_MSG_FORM_SAY;
            bool probes = one->kind == RF_MSG_PROBE || one->kind == RF_MSG_PROBE_ACK;
            one->seed = forms ? 22 : 0;
            one->probed = probes ? 23 : 0;
        }
    }
    return n;
}

/* The receiver decodes exactly what the sender encoded. */
static void round_trips(void **state)
{
    (void)state;
    struct rf_message messages[24];
    uint32_t          n = all_kinds(messages);
    struct rf_buf     buf = {0};
    for (uint32_t i = 0; i < n; i++) {
        struct rf_message back;
        rf_buf_clear(&buf);
        rf_message_encode(&buf, &messages[i]);
        size_t size = 0;
        assert_rc_ok(rf_frame_size(rf_buf_slice(&buf), &size));
        assert_int_equal(buf.size, size);
        assert_rc_ok(rf_message_decode(rf_buf_slice(&buf), &back));
        assert_same(&messages[i], &back);
    }
    rf_buf_fini(&buf);
}

/* A frame as a later release may send it: of an unknown kind, or with additional fields. */
static void encode_later(struct rf_buf *buf, const struct rf_message *message, uint16_t kind,
                         size_t more)
{
    static const uint8_t unknown[100] = {7, 7, 7};
    struct rf_buf        whole = {0};
    rf_message_encode(&whole, message);
    size_t fields = rf_load_le(whole.data + 10, 2);
    size_t behind = RF_FRAME_HEADER + fields;
    rf_buf_clear(buf);
    rf_buf_append(buf, whole.data, behind);
    rf_buf_append(buf, unknown, more);
    rf_buf_append(buf, whole.data + behind, whole.size - behind);
    rf_store_le(buf->data, buf->size, 4);
    rf_store_le(buf->data + 8, kind == 0 ? (uint16_t)message->kind : kind, 2);
    rf_store_le(buf->data + 10, fields + more, 2);
    rf_store_le(buf->data + 4, rf_crc32c(0, rf_slice(buf->data + 8, buf->size - 8)), 4);
    rf_buf_fini(&whole);
}

/* A node skips unknown fields of a later release. For a message of an unknown kind it knows the request id,
 * and can answer. */
static void later_releases(void **state)
{
    (void)state;
    struct rf_message messages[24];
    uint32_t          n = all_kinds(messages);
    struct rf_buf     buf = {0};
    struct rf_message back;
    for (uint32_t i = 0; i < n; i++) {
        bool optional = messages[i].kind == RF_MSG_WRITE || rf_message_is_answer(messages[i].kind);
        if (optional && messages[i].trace.size == 0 && !rf_idem_is_set(&messages[i].idem)) {
            continue; /* a later release fills optional fields when it appends others */
        }
        encode_later(&buf, &messages[i], 0, 9);
        assert_rc_ok(rf_message_decode(rf_buf_slice(&buf), &back));
        assert_same(&messages[i], &back);
    }
    encode_later(&buf, &messages[0], 999, 0);
    assert_rc(RF_WRONG_VERSION, rf_message_decode(rf_buf_slice(&buf), &back));
    assert_true(back.request_id == messages[0].request_id && back.row.key.size == 0);
    rf_buf_fini(&buf);
}

/* ---- Bundles ---------------------------------------------------------------------------------- */

enum sort { READS, WRITES, KEYED_WRITES, READ_ACKS, WRITE_ACKS, N_SORTS };

static const enum rf_message_kind bundled_kinds[N_SORTS] = {RF_MSG_READ, RF_MSG_WRITE, RF_MSG_WRITE,
                                                            RF_MSG_READ_ACK, RF_MSG_WRITE_ACK};

/* The i-th message of a bundle. Answers to reads are in turn a row, a digest, and no row. */
static struct rf_message bundled_message(enum sort sort, uint32_t i)
{
    enum rf_message_kind kind = bundled_kinds[sort];
    static const char    text[] = "abcdefghijklmnopqrstuvwxyz";
    struct rf_message    one = {
        .kind = kind, .request_id = (uint64_t)i << 16 | 3, .hlc = 5, .wall_ms = 6};
    struct rf_row row = {.version = {100 + i, 9},
                         .expiry_ms = i,
                         .key = rf_slice(text, 1 + i % 20),
                         .value = rf_slice(text, i % 7)};
    if (sort == KEYED_WRITES) {
        one.idem = (struct rf_idem){.hash = {1, (uint8_t)i},
                                    .body = {2, (uint8_t)i},
                                    .ballot = {200 + i, 8 + i},
                                    .until_ms = 300 + i,
                                    .whole = i % 2 == 0};
    }
    if (!rf_message_is_answer(kind)) {
        one.budget_ms = 1999;
        one.sent_ms = 77;
        one.table = 43;
        one.layout = 44;
        one.mode = kind == RF_MSG_WRITE;
        one.digest = kind == RF_MSG_READ && i % 2 == 0;
        one.row = kind == RF_MSG_WRITE ? row : (struct rf_row){.key = row.key};
        return one;
    }
    one.status = (uint8_t)(i % 5);
    if (kind == RF_MSG_WRITE_ACK) {
        one.row.version = row.version;
    } else if (i % 3 != 2) {
        one.row = row;
        one.digest = i % 3 == 1;
        one.value_hash = one.digest ? i : 0;
    }
    return one;
}

/* Encodes as many of `max` messages as one frame takes. Returns their number. */
static uint32_t encode_bundle(struct rf_buf *buf, enum sort sort, uint32_t max)
{
    static struct rf_message messages[RF_BUNDLE_MAX + 1];
    struct rf_bundle         bundle;
    messages[0] = bundled_message(sort, 0);
    assert_true(rf_bundle_begin(&bundle, &messages[0]));
    for (bool added = true; added && bundle.n < max;) {
        messages[bundle.n] = bundled_message(sort, bundle.n);
        added = rf_bundle_add(&bundle, &messages[bundle.n]);
    }
    rf_buf_clear(buf);
    rf_bundle_encode(buf, &bundle);
    return bundle.n;
}

/* The receiver gets each message of a bundle as it was sent. */
static void bundles_round_trip(void **state)
{
    (void)state;
    struct rf_buf buf = {0};
    for (enum sort k = 0; k < N_SORTS; k++) {
        for (uint32_t max = 1; max <= RF_BUNDLE_MAX + 1; max++) {
            uint32_t          n = encode_bundle(&buf, k, max);
            struct rf_message back;
            bool full = k == KEYED_WRITES && buf.size > RF_BUNDLE_BYTES - 200; /* of bytes */
            assert_true(full || n == (max < RF_BUNDLE_MAX ? max : RF_BUNDLE_MAX));
            assert_rc_ok(rf_message_decode(rf_buf_slice(&buf), &back));
            for (uint32_t i = 0; i < n; i++) {
                struct rf_message sent = bundled_message(k, i);
                sent.body = back.body;
                assert_same(&sent, &back);
                assert_rc(i + 1 < n ? RF_OK : RF_NOT_FOUND, rf_bundle_next(&back));
            }
        }
    }
    rf_buf_fini(&buf);
}

/* A message stays out of a bundle that would lose one of its fields, bring it to another thread, or become too long. */
static void bundles_take_only_alike_messages(void **state)
{
    (void)state;
    static const uint8_t    large[RF_BUNDLE_BYTES];
    const struct rf_message first = bundled_message(WRITES, 0);
    struct rf_message       others[11];
    struct rf_bundle        bundle;
    for (uint32_t i = 0; i < 11; i++) {
        others[i] = first;
    }
    others[0].kind = RF_MSG_READ;
    others[1].mode++;
    others[2].table++;
    others[3].layout++;
    others[4].budget_ms++;
    others[5].sent_ms++;
    others[6].request_id++;
    others[7].idem = data_message().idem;
    others[8].traced = true;
    others[9].watched = true;
    others[10].row.value = rf_slice(large, sizeof(large));
    for (uint32_t i = 0; i < 11; i++) {
        assert_true(rf_bundle_begin(&bundle, &first));
        assert_false(rf_bundle_add(&bundle, &others[i]));
        assert_int_equal(i < 8, rf_bundle_begin(&bundle, &others[i]));
        assert_false(rf_bundle_add(&bundle, &first));
    }
}

/* Gives the frame a right size and checksum. Returns the number of its messages; 0: it is refused. */
static uint32_t count_messages(struct rf_buf *buf)
{
    struct rf_message back;
    uint32_t          n = 0;
    rf_store_le(buf->data, buf->size, 4);
    rf_store_le(buf->data + 4, rf_crc32c(0, rf_slice(buf->data + 8, buf->size - 8)), 4);
    enum rf_rc rc = rf_message_decode(rf_buf_slice(buf), &back).rc;
    for (; rc == RF_OK; rc = rf_bundle_next(&back).rc) {
        n++;
    }
    return rc == RF_NOT_FOUND ? n : 0;
}

/* A bundle is refused when it ends anywhere but behind a message, or has a message for another thread. */
static void wrong_bundles_are_refused(void **state)
{
    (void)state;
    struct rf_buf buf = {0};
    for (enum sort k = 0; k < N_SORTS; k++) {
        uint32_t expected = encode_bundle(&buf, k, 4);
        size_t   first_id = RF_FRAME_HEADER + rf_load_le(buf.data + 10, 2);
        buf.data[first_id] ^= 1;
        assert_int_equal(0, count_messages(&buf));
        buf.data[first_id] ^= 1;
        for (; buf.size >= RF_FRAME_HEADER; buf.size--) {
            uint32_t n = count_messages(&buf);
            assert_true(n == 0 || n == expected--);
        }
        assert_int_equal(0, expected);
    }
    rf_buf_fini(&buf);
}

/* A frame with the same entry again and again is taken up to RF_BUNDLE_BYTES. */
static void long_bundles_are_refused(void **state)
{
    (void)state;
    struct rf_buf buf = {0};
    uint8_t       entry[8 + 1 + 16];
    uint32_t      n = encode_bundle(&buf, WRITE_ACKS, 2);
    memcpy(entry, buf.data + buf.size - sizeof(entry), sizeof(entry));
    for (; buf.size <= RF_BUNDLE_BYTES; n++) {
        assert_int_equal(n, count_messages(&buf));
        rf_buf_append(&buf, entry, sizeof(entry));
    }
    assert_int_equal(0, count_messages(&buf));
    rf_buf_fini(&buf);
}

/* ---- Versions and damage ---------------------------------------------------------------------- */

/* Two releases use the highest version that both support. Without a common one there is no link. */
static void versions_agree(void **state)
{
    (void)state;
    const struct rf_wire_versions first = {1, 1}, second = {1, 2}, third = {2, 4}, last = {5, 6};
    assert_int_equal(1, rf_wire_agree(first, first));
    assert_int_equal(1, rf_wire_agree(first, second));
    assert_int_equal(1, rf_wire_agree(second, first));
    assert_int_equal(2, rf_wire_agree(second, third));
    assert_int_equal(0, rf_wire_agree(first, third));
    assert_int_equal(0, rf_wire_agree(last, third));
}

/* Every flipped bit, every truncation and an appended byte are refused. */
static void damage_is_found(void **state)
{
    (void)state;
    struct rf_message message = data_message();
    struct rf_message back;
    struct rf_buf     buf = {0};
    rf_message_encode(&buf, &message);
    for (size_t i = 0; i < buf.size * 8; i++) {
        buf.data[i / 8] ^= (uint8_t)(1u << i % 8);
        assert_false(rf_ok(rf_message_decode(rf_buf_slice(&buf), &back)));
        buf.data[i / 8] ^= (uint8_t)(1u << i % 8);
    }
    for (size_t n = 0; n < buf.size; n++) {
        uint8_t *copy = malloc(n == 0 ? 1 : n);
        memcpy(copy, buf.data, n);
        assert_rc(RF_CORRUPT, rf_message_decode(rf_slice(copy, n), &back));
        free(copy);
    }
    assert_rc_ok(rf_message_decode(rf_buf_slice(&buf), &back));
    rf_buf_append(&buf, "x", 1);
    assert_rc(RF_CORRUPT, rf_message_decode(rf_buf_slice(&buf), &back));
    rf_buf_fini(&buf);
}

/* A trace survives its encoding. One that is too short or too long, or has an unknown value, is refused.
 * Method: every truncation, and every byte of an enumeration one too high. */
static void traces(void **state)
{
    (void)state;
    struct rf_trace trace = {.present = true,
                             .queued = true,
                             .from = RF_TRACE_FILE,
                             .cache = RF_TRACE_CACHE_MISS,
                             .log = RF_TRACE_LOG_SYNC,
                             .memtables = 2,
                             .files = 300,
                             .skipped_versions = 1,
                             .skipped_range = 2,
                             .skipped_bloom = 3,
                             .read = 4,
                             .blocks_cache = 8,
                             .blocks_memory = 5,
                             .blocks_disk = 6,
                             .damaged = 7,
                             .file = UINT64_C(0x8877665544332211),
                             .sequence = 9,
                             .equal_until_ms = 1750000000000};
    struct rf_trace back;
    uint8_t         bytes[RF_TRACE_SIZE + 1] = {0};
    rf_trace_encode(&trace, bytes);
    assert_rc_ok(rf_trace_decode(rf_slice(bytes, RF_TRACE_SIZE), &back));
    uint8_t again[RF_TRACE_SIZE];
    rf_trace_encode(&back, again);
    assert_memory_equal(bytes, again, RF_TRACE_SIZE);
    assert_true(back.present && back.queued && back.from == RF_TRACE_FILE && back.memtables == 2);
    assert_true(back.files == 300 && back.damaged == 7 && back.sequence == 9);
    assert_true(back.log == RF_TRACE_LOG_SYNC && back.cache == RF_TRACE_CACHE_MISS);
    assert_true(back.skipped_versions == 1 && back.skipped_range == 2 && back.skipped_bloom == 3);
    assert_true(back.blocks_cache == 8 && back.read == 4 && back.blocks_memory == 5 &&
                back.blocks_disk == 6);
    assert_true(back.file == UINT64_C(0x8877665544332211));
    assert_true(back.equal_until_ms == 1750000000000);
    for (size_t n = 0; n < RF_TRACE_SIZE; n++) {
        assert_rc(RF_CORRUPT, rf_trace_decode(rf_slice(bytes, n), &back));
    }
    assert_rc(RF_CORRUPT, rf_trace_decode(rf_slice(bytes, sizeof(bytes)), &back));
    static const uint8_t bad[6] = {
        2, RF_TRACE_ENGINE + 1, RF_TRACE_CACHE_HIT + 1, RF_TRACE_LOG_SYNC + 1, 0, 1};
    for (size_t i = 0; i < 6; i++) {
        rf_trace_encode(&trace, bytes);
        bytes[i] = bad[i];
        assert_rc(i == 4 ? RF_OK : RF_CORRUPT,
                  rf_trace_decode(rf_slice(bytes, RF_TRACE_SIZE), &back));
    }
}

/* An impossible length is refused before memory is allocated for it. */
static void frame_sizes(void **state)
{
    (void)state;
    size_t size = 77;
    assert_rc(RF_MORE, rf_frame_size(rf_slice("\x0c\0\0", 3), &size));
    assert_rc(RF_CORRUPT, rf_frame_size(rf_slice("\0\0\0\0", 4), &size));
    assert_rc(RF_CORRUPT, rf_frame_size(rf_slice("\x0b\0\0\0", 4), &size));
    assert_rc(RF_CORRUPT, rf_frame_size(rf_slice("\xff\xff\xff\xff", 4), &size));
    assert_int_equal(77, size); /* unchanged on failure */
    assert_rc_ok(rf_frame_size(rf_slice("\x0c\0\0\0", 4), &size));
    assert_int_equal(12, size);
}

/* A HELLO survives its encoding, and a truncated one is refused. That of release 0.4.0 ends before the features. */
static void hello(void **state)
{
    (void)state;
    struct rf_hello said = {.speaks = {2, 5},
                            .node = 256,
                            .name = rf_slice_str("n1"),
                            .cluster = rf_slice_str("c"),
                            .features = 9};
    struct rf_hello received;
    struct rf_buf   buf = {0};
    rf_hello_encode(&buf, &said);
    assert_rc_ok(rf_hello_decode(rf_buf_slice(&buf), &received));
    assert_true(received.node == 256 && received.features == 9);
    assert_true(received.speaks.oldest == 2 && received.speaks.newest == 5);
    assert_slice(received.name, "n1");
    assert_slice(received.cluster, "c");
    for (size_t n = 0; n < buf.size; n++) {
        assert_rc(n == buf.size - 4 ? RF_OK : RF_CORRUPT,
                  rf_hello_decode(rf_slice(buf.data, n), &received));
    }
    assert_int_equal(0, received.features);
    rf_buf_fini(&buf);
}

/* A group of the log is complete or refused. The unused rest of a segment is not damage (S31). */
static void wal_groups(void **state)
{
    (void)state;
    struct rf_buf        buf = {0};
    struct rf_message    message = data_message();
    struct rf_wal_record record = {.table = 5, .partition = 6, .token = 7, .row = message.row};
    struct rf_wal_group  group = {.segment = 8,
                                  .offset = 16,
                                  .first_seq = 9,
                                  .durable_seq = 4,
                                  .segment_first_seq = 7,
                                  .n_records = 2,
                                  .n_parts = 1,
                                  .shard = 2,
                                  .n_shards = 4,
                                  .flags = RF_WAL_CLOSED};
    struct rf_wal_part   part = {6, 5};
    struct rf_wal_group  back;
    size_t               size = 0;
    rf_wal_group_begin(&buf, 3); /* more space than necessary */
    rf_wal_record_encode(&buf, &record);
    rf_wal_record_encode(&buf, &record);
    size_t          used = buf.size - 2 * RF_WAL_PART_SIZE; /* without padding */
    struct rf_slice all = rf_wal_group_end(&buf, 3, &group, &part, 99);
    uint8_t        *data = buf.data + 2 * RF_WAL_PART_SIZE;
    assert_ptr_equal(data, all.data);
    assert_rc_ok(rf_wal_header_decode(all, 99, &back, &size));
    assert_rc_ok(rf_wal_group_check(all, &back));
    assert_int_equal(all.size, size);
    assert_int_equal(0, size % RF_WAL_ALIGN);
    assert_true(back.segment == 8 && back.offset == 16 && back.first_seq == 9);
    assert_true(back.durable_seq == 4 && back.segment_first_seq == 7 && back.n_records == 2);
    assert_true(back.shard == 2 && back.n_shards == 4 && back.flags == RF_WAL_CLOSED);
    assert_int_equal(1, back.n_parts);
    assert_true(rf_wal_group_part(&back, 0).partition == 6);
    assert_true(rf_wal_group_part(&back, 0).prev_seq == 5);
    /* the log of another shard */
    assert_rc(RF_CORRUPT, rf_wal_header_decode(all, 98, &back, &size));
    assert_rc_ok(rf_wal_header_decode(all, 99, &back, &size));
    for (int i = 0; i < 2; i++) {
        struct rf_wal_record got;
        assert_rc_ok(rf_wal_record_decode(&back.records, &got));
        assert_true(got.table == 5 && got.partition == 6 && got.token == 7);
        assert_int_equal(0, rf_row_compare(&record.row, &got.row));
        assert_true(rf_slice_eq(record.row.value, got.row.value));
    }
    assert_int_equal(0, back.records.size);
    size_t header = RF_WAL_GROUP_HEADER + RF_WAL_PART_SIZE;
    for (size_t i = 0; i < used * 8; i++) {
        data[i / 8] ^= (uint8_t)(1u << i % 8);
        bool fine = rf_ok(rf_wal_header_decode(all, 99, &back, &size));
        assert_int_equal(i / 8 >= header, fine);
        assert_true(!fine || rf_wal_group_check(all, &back).rc == RF_CORRUPT);
        data[i / 8] ^= (uint8_t)(1u << i % 8);
    }
    for (size_t n = 0; n < used; n++) {
        struct rf_slice cut = rf_slice(data, n);
        enum rf_rc      rc = rf_wal_header_decode(cut, 99, &back, &size).rc;
        assert_int_equal(n < header ? RF_TRUNCATED : RF_OK, rc);
        assert_true(n < header || rf_wal_group_check(cut, &back).rc == RF_TRUNCATED);
    }
    static const uint8_t zeros[RF_WAL_GROUP_HEADER];
    assert_rc(RF_NOT_FOUND, rf_wal_header_decode(rf_slice(zeros, sizeof(zeros)), 99, &back, &size));
    rf_buf_fini(&buf);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(round_trips),
        cmocka_unit_test(damage_is_found),
        cmocka_unit_test(later_releases),
        cmocka_unit_test(versions_agree),
        cmocka_unit_test(frame_sizes),
        cmocka_unit_test(hello),
        cmocka_unit_test(traces),
        cmocka_unit_test(wal_groups),
        cmocka_unit_test(bundles_round_trip),
        cmocka_unit_test(bundles_take_only_alike_messages),
        cmocka_unit_test(wrong_bundles_are_refused),
        cmocka_unit_test(long_bundles_are_refused),
    };
    return cmocka_run_group_tests_name("message", tests, NULL, NULL);
}
