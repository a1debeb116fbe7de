/* Messages between nodes, and the frame that carries one (src/format/doc/frame.md).
 *
 * Requests travel on the link that the requester dialed; an answer goes back on the link on which
 * the request came. */
#ifndef RF_FORMAT_MESSAGE_H
#define RF_FORMAT_MESSAGE_H

#include "format/idempotency.h"
#include "format/trace.h"

#define RF_FRAME_HEADER 12u /* bytes: size, checksum, kind, size of the fields */
/* Bytes, header included. Copies send up to 9 MiB of rows or records, and one more row of the largest size. */
#define RF_FRAME_MAX (RF_VALUE_MAX + 16u * 1024 * 1024)

enum rf_message_kind {
    RF_MSG_HELLO = 1,     /* first on a link, both ways: body = struct rf_hello */
    RF_MSG_WRITE = 2,     /* store the row */
    RF_MSG_WRITE_ACK = 3, /* NEWER carries the newer version in row.version */
    RF_MSG_READ = 4,      /* the newest version of row.key */
    RF_MSG_READ_ACK = 5,  /* FOUND with the row, ABSENT, … */
    RF_MSG_HINT = 6,      /* keep the row for the node `hint_target`, which is down */
    RF_MSG_HINT_ACK = 7,
    RF_MSG_UNKNOWN_KIND =
        8,                  /* answer of a node whose release does not know the kind of a message */
    RF_MSG_UPDATE = 9,      /* perform a write to a table that keeps siblings: RF_STORE_UPDATE */
    RF_MSG_UPDATE_ACK = 10, /* UPDATED with the row that is to be stored by all owners, … */
    RF_MSG_LIST = 11,       /* the next rows of a partition: RF_STORE_SCAN */
    RF_MSG_LIST_ACK = 12,   /* FOUND with encoded rows in row.value, ABSENT, … */
    RF_MSG_CHANGED = 13,    /* a key was written that the receiver has read with `watched` */
    RF_MSG_QUERY =
        14, /* scan an index: RF_STORE_QUERY. A LIST_ACK answers, with the result in row.value */
    /* Control: body is made and read by the control machine. */
    RF_MSG_GOSSIP_SYN = 32,
    RF_MSG_GOSSIP_ACK = 33,
    RF_MSG_GOSSIP_DELTA = 34,
    RF_MSG_FORM_ASK = 35, /* first start: who are you, do you know a cluster? */
    RF_MSG_FORM_SAY = 36,
    RF_MSG_PROBE =
        37, /* to `probed` itself: are you alive? To another node: what do you know of it? */
    RF_MSG_PROBE_ACK = 38,
    RF_MSG_COMPARE = 39, /* are our rows of these spans equal? */
    RF_MSG_COMPARE_ACK = 40,
    RF_MSG_ROWS = 41, /* rows that the receiver misses, as a comparison has shown */
    RF_MSG_ROWS_ACK = 42,
    RF_MSG_MAP = 43, /* about the map of the cluster (core/control/topology/README.md) */
    RF_MSG_MAP_ACK = 44,
    RF_MSG_RATE = 45, /* how many requests of a limited rate came: core/control/rates.h */
    RF_MSG_RATE_ACK = 46,
    RF_MSG_RELEASE = 47, /* which release do you run, with which features? */
    RF_MSG_RELEASE_ACK = 48,
    RF_MSG_REPORT = 49,  /* for the host, without an answer: server/host/control/reports.h */
    RF_MSG_RELOAD = 50,  /* for the host, also its answer: server/host/control/plugin_reload.h */
    RF_MSG_COLLECT = 51, /* a report for a collector, which answers with those of others */
    RF_MSG_COLLECT_ACK = 52,
    RF_MSG_CHECKPOINT =
        53, /* which checkpoint of this node do you have? core/control/gossip/rollback.h */
    RF_MSG_CHECKPOINT_ACK = 54,
};

/* Modes of a WRITE that stores no row: RF_STORE_PREPARE, RF_STORE_ACCEPT or RF_STORE_RECALL is asked. */
#define RF_WRITE_PREPARE 3u
#define RF_WRITE_ACCEPT 4u
#define RF_WRITE_RECALL 6u
/* Mode of a WRITE that delivers a hint: RF_APPLY_REPAIR, but a row that is too old (A4 of core/control/repair/README.md) is dropped,
 * and the answer is STORED: comparisons bring what is missing. */
#define RF_WRITE_HINTED 7u
/* Mode of a READ: see `eventual` of struct rf_read_op. */
#define RF_READ_EVENTUAL 1u

/* The protocol gives numbers from 32 on to the control machine, so a release also routes the kinds that it does not know. */
static inline bool rf_message_is_control(enum rf_message_kind kind)
{
    return kind >= RF_MSG_GOSSIP_SYN;
}

/* Answers go to the machine that sent the request; its number is in the request id. */
static inline bool rf_message_is_answer(enum rf_message_kind kind)
{
    return kind == RF_MSG_WRITE_ACK || kind == RF_MSG_READ_ACK || kind == RF_MSG_HINT_ACK ||
           kind == RF_MSG_UPDATE_ACK || kind == RF_MSG_LIST_ACK || kind == RF_MSG_CHANGED ||
           kind == RF_MSG_UNKNOWN_KIND;
}

/* What only listings of tables with key groups ask for. */
struct rf_list_order {
    bool
        ranged; /* the keys of one token between two bounds; the second bound stands in place of the prefix */
    bool with_key; /* the row of row.key counts, too */
    bool reverse;  /* with `ranged`: from the last key to the first */
};

/* Which live rows a replica may replace by digests in its answer to a listing (core/shard/list_digest.h). */
enum rf_list_digests {
    RF_DIGESTS_NONE,
    RF_DIGESTS_ALL,
    RF_DIGESTS_BY_RANGE, /* those of the ranges that have another sender */
};

/* Every field has one meaning; the kinds that carry it are named. Others leave it 0. */
struct rf_message {
    enum rf_message_kind kind;
    uint64_t             from;       /* node id; the receiver's host sets it from the link */
    uint64_t             from_name;  /* for control: hash of the name in the sender's certificate */
    uint64_t             link;       /* where an answer goes; the receiver's host sets it */
    uint64_t             request_id; /* chosen by the requester, echoed in the answer */
    uint64_t             hlc;        /* the sender's hybrid clock */
    uint64_t             wall_ms;    /* the sender's physical clock */

    /* WRITE, UPDATE, READ, HINT */
    uint32_t budget_ms;   /* time left until the requester gives up; 0: it does not */
    uint32_t sent_ms;     /* the sender's monotonic clock, modulo 2^32 */
    uint32_t waited_ms;   /* not sent: since then, by the receiver's host (core/lag.h) */
    bool     is_optional; /* not sent: nobody waits for it, so a crowded link drops it first */
    bool     is_urgent;   /* not sent: a stream waits for it, so a missing link is dialed at once */
    uint64_t table;
    uint64_t layout;  /* struct rf_table: how the requester places the table */
    bool     traced;  /* WRITE, UPDATE, READ: the answer is to contain what the store touched */
    uint8_t  mode;    /* WRITE: enum rf_apply_mode, or RF_WRITE_…; READ: 0 or RF_READ_EVENTUAL */
    uint8_t  digests; /* LIST: enum rf_list_digests */
    uint32_t digest_bytes; /* LIST_ACK: so many at the end of row.value are digests */
    union {
        uint64_t hint_target; /* HINT: the node that misses the row */
        uint64_t shunned;     /* LIST: a bit for each node that should be no sender */
    };
    bool
        digest; /* READ: a digest is enough; READ_ACK: the row is without its value. LIST, LIST_ACK: the same for summaries */
    bool
        watched; /* READ, LIST: notify the requester when the key, or one with the prefix `context`, is written next */
    bool sees_all, as_former_owner; /* UPDATE: see struct rf_update_op */
    /* UPDATE: what the client has seen; LIST: a prefix; LIST_ACK: a key; QUERY: the scan (format/index.h) */
    struct rf_slice context;
    /* LIST: see struct rf_scan_op. row.key: go on behind it, may be empty */
    uint32_t partition, n_partitions, max_bytes;
    uint64_t token_last;
    uint64_t
        token; /* LIST: the first one; LIST_ACK, with `more`: go on at this one, behind the key `context`; CHANGED: of the key */
    bool more;
    struct rf_list_order
        order; /* LIST. Of a range, row.key is the lower bound and `context` the upper one */

    /* WRITE_ACK, UPDATE_ACK, READ_ACK, HINT_ACK */
    uint8_t           status;     /* enum rf_store_status */
    bool              merged;     /* see accepted_ms */
    struct rf_version dot;        /* UPDATE_ACK: of the client's write */
    uint64_t          value_hash; /* READ_ACK, a digest: XXH3 of the value, seed 0 */
    struct rf_slice   trace;      /* encoded struct rf_trace, when one was wanted */

    uint64_t probed; /* PROBE, PROBE_ACK: the node in question */
    uint64_t seed;   /* FORM_ASK, FORM_SAY: the asker's number for the seed that it asks */
    /* COMPARE, COMPARE_ACK: when a loss was last accepted, as the sender knows it, and whether it has been equal with all its partners
     * since (core/control/repair/witness.h) */
    uint64_t        accepted_ms;
    struct rf_slice body; /* HELLO and control kinds; in a bundle: the messages behind this one */
    struct rf_slice
        body_end; /* of the sender: what follows `body`. The receiver finds it in `body` */

    struct rf_idem idem; /* WRITE, UPDATE: see store_api/store_op.h */
    struct rf_row
        row; /* WRITE, UPDATE, READ, HINT and their answers; key.size 0: only the version counts */
};

/* The wire versions that a release speaks. Two nodes use the highest that both speak. New fields at the
 * end of a message and new kinds need no new version (src/format/doc/frame.md). */
struct rf_wire_versions {
    uint16_t oldest, newest;
};
extern const struct rf_wire_versions rf_wire_versions;

/* The version of a link between nodes that speak these; 0: there is none. */
uint16_t rf_wire_agree(struct rf_wire_versions a, struct rf_wire_versions b);

/* First message on a link. The host refuses a hello whose name is not the one in the certificate. */
struct rf_hello {
    struct rf_wire_versions speaks;
    uint64_t                node;
    struct rf_slice         name;
    struct rf_slice         cluster;
    uint32_t                features; /* ring/features.h; 0 from releases before 0.5.0 */
};

/* Appends the message as one frame. Out of memory shows in buf->failed. */
void rf_message_encode(struct rf_buf *buf, const struct rf_message *message);
/* The message as one frame, with one reference; NULL without memory. */
struct rf_blob *rf_message_frame(const struct rf_message *message);

/* A bundle is one frame with several messages of one kind, which share most fields: reads, writes, or their answers.
 * It is no longer than the frames that a node takes from one that it does not know as a member yet. */
#define RF_BUNDLE_BYTES 4096u
#define RF_BUNDLE_MAX 64u /* messages */

/* Messages for one frame; they are borrowed. */
struct rf_bundle {
    uint32_t                 n;
    size_t                   size; /* of the frame, at most */
    const struct rf_message *messages[RF_BUNDLE_MAX];
};

/* Begins with a message of any kind. Returns whether others may be added. */
bool rf_bundle_begin(struct rf_bundle *bundle, const struct rf_message *first);
/* False: the message is not added, because it differs too much from the first one, or the frame is full. */
bool rf_bundle_add(struct rf_bundle *bundle, const struct rf_message *message);
/* Appends the frame; a single message as rf_message_encode does. All messages get the clocks of the last one. */
void rf_bundle_encode(struct rf_buf *buf, const struct rf_bundle *bundle);
/* Replaces a decoded message by the next one of its frame. Fields that the receiver's host has set stay, except row.blob.
 * Returns RF_OK, RF_NOT_FOUND after the last one, or RF_CORRUPT (the message is undefined then). */
RF_CHECKED struct rf_result rf_bundle_next(struct rf_message *message);

/* How long is the frame at the front of these bytes? Returns RF_OK with ret_size (header included),
 * RF_MORE when fewer than 4 bytes are there, RF_CORRUPT for an impossible length. */
RF_CHECKED struct rf_result rf_frame_size(struct rf_slice bytes, size_t *ret_size);

/* Decodes one whole frame, or the first message of a bundle. ret_message borrows the bytes; from and link are 0.
 * Returns RF_OK, RF_CORRUPT (checksum, structure; ret_message is undefined), or RF_WRONG_VERSION: an undamaged message of a kind that
 * this release does not know; ret_message has its request_id and nothing else. */
RF_CHECKED struct rf_result rf_message_decode(struct rf_slice    frame,
                                              struct rf_message *ret_message);

void                        rf_hello_encode(struct rf_buf *buf, const struct rf_hello *hello);
RF_CHECKED struct rf_result rf_hello_decode(struct rf_slice bytes, struct rf_hello *ret_hello);

#endif
