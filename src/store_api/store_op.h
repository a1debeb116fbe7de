/* Operations that the core asks of a store, and their completions. `core` and `storage` do not include each other;
 * the host passes these structs between them. The LSM (src/storage) and the simulator's model store (src/sim)
 * implement `struct rf_store_ops`. Each kind of operation has its own payload, with its contract above it. */
#ifndef RF_STORE_API_STORE_OP_H
#define RF_STORE_API_STORE_OP_H

#include "base/hash.h"
#include "format/compare.h"
#include "format/idempotency.h"
#include "format/trace.h"

/* Tables of the node itself, invisible to clients and never replicated. */
#define RF_TABLE_META 1u  /* clock ceilings, cluster id, members: key = name */
#define RF_TABLE_HINTS 2u /* key = target node, table, writer, key; value = the encoded row */
#define RF_TABLE_MARKS 3u /* up to where replicas are equal: store_api/marks.h */
#define RF_TABLE_IDEMPOTENCY                                                                       \
    4u                   /* records of writes with an idempotency key: format/idempotency.h */
#define RF_TABLES_OWN 5u /* ids below it belong to the node; store_api/table_traits.h */
#define RF_TABLE_FIRST_USER 16u

enum rf_store_kind {
    /* On one key. They go to the partition of op.token, and run in order for each key. */
    RF_STORE_APPLY,
    RF_STORE_READ,
    RF_STORE_PREPARE,
    RF_STORE_ACCEPT,
    RF_STORE_RECALL,
    RF_STORE_UPDATE,
    /* On the partition op.partition. */
    RF_STORE_SCAN,
    RF_STORE_INGEST,
    RF_STORE_SET_RANGES,
    RF_STORE_GET_MARKS,
    RF_STORE_RAISE_MARKS,
    RF_STORE_FORGET_MARKS,
    RF_STORE_LIST_LOSSES,
    RF_STORE_END_LOSS,
    RF_STORE_FENCE_BALLOTS,
    /* On all partitions of the store that has op.partition. */
    RF_STORE_QUERY,
};

/* Any operation may end with FAILED or DIFFERS; the contracts below name the other statuses.
 * The numbers travel in acknowledgements between nodes, so they never change. */
enum rf_store_status {
    /* As durable as the table asks for, also when the row lost against a newer one. */
    RF_STORE_STORED = 0,
    /* Refused because of a newer version or a higher ballot. */
    RF_STORE_NEWER = 1,
    RF_STORE_FOUND = 2,
    RF_STORE_ABSENT = 3,
    /* The store may have lost data that the answer depends on. */
    RF_STORE_CANNOT_SAY = 4,
    /* The disk's reserve is reached, or the table's storage engine is full. Reads and deletes still work. */
    RF_STORE_FULL = 5,
    /* A sync has failed, a limit is reached, or there is no memory. */
    RF_STORE_FAILED = 6,
    RF_STORE_PROMISED = 7,
    /* There is a record of the idempotency key. */
    RF_STORE_SEEN = 8,
    /* Another ballot was promised since, or the promise is forgotten. */
    RF_STORE_OVERTAKEN = 9,
    RF_STORE_UPDATED = 10,
    /* Too many siblings, or too large a set. */
    RF_STORE_TOO_MANY = 11,
    /* The conflict plugin refuses the value. */
    RF_STORE_BAD_VALUE = 12,
    /* The conflict plugin must see all acknowledged writes. */
    RF_STORE_NEEDS_ALL = 13,
    /* The plugin trapped, took too long or gave a wrong answer. */
    RF_STORE_PLUGIN_FAILED = 14,
    /* The plugin is switched off, and the table cannot be written without it. */
    RF_STORE_PLUGIN_OFF = 15,
    /* The idempotency key belongs to another request. */
    RF_STORE_OTHER_BODY = 16,

    /* A replica (core/shard/replica.c) gives the next five without asking its store. A store gives them
     * only where a contract says so. */

    /* Too many requests, or too many operations wait for the disk; nothing was done. */
    RF_STORE_BUSY = 17,
    /* The stamp is too far ahead of the replica's clock, or the coordinator of a Paxos round too far behind it. */
    RF_STORE_AHEAD = 18,
    /* Replica and requester have different owners for the table: their layouts differ. */
    RF_STORE_DIFFERS = 19,
    /* The version is older than tombstone_grace, so newer deletes may have been purged. */
    RF_STORE_TOO_OLD = 20,
    /* The replica does not know the table yet, or lacks its plugin. */
    RF_STORE_NO_TABLE = 21,

    /* Votes of a store on a stamped write whose key has a newer row; NEWER is the fourth, and says that it never held the write. */

    /* It held the write, and a strong read may have found it. */
    RF_STORE_HELD = 22,
    /* It held the write, and no strong read has found it. */
    RF_STORE_UNREAD = 23,
    /* It does not know. */
    RF_STORE_UNSURE = 24,
};

static inline bool rf_store_has_newer(enum rf_store_status status)
{
    return status == RF_STORE_NEWER || status == RF_STORE_HELD || status == RF_STORE_UNREAD ||
           status == RF_STORE_UNSURE;
}

/* Whether the completion contains a trace (format/trace.h). */
enum rf_trace_wish {
    RF_TRACE_OFF,
    RF_TRACE_ON,
    RF_TRACE_QUEUED /* ON, set by a store: it waited */
};

/* A request to be notified of the next write. The host registers it (server/host/shard/watches.h) before
 * it submits the operation. To a store it says that the operation will be repeated. */
struct rf_store_watch {
    bool     wanted;
    uint64_t link; /* of the peer that watches; 0: this node */
    uint64_t id;   /* of the request */
};

/* ---- APPLY -------------------------------------------------------------------------------- */

/* The numbers travel in WRITE messages, so they never change. 3, 4, 6 and 7 are taken by the modes
 * RF_WRITE_… of format/message.h. */
enum rf_apply_mode {
    /* Keep the newest row, in whatever order rows arrive. */
    RF_APPLY_MERGE = 0,
    /* NEWER when the key has a newer row. */
    RF_APPLY_REFUSE_IF_NEWER = 1,
    /* MERGE of a row that the cluster has acknowledged before. It may use the disk's reserve. */
    RF_APPLY_REPAIR = 2,
    /* Store nothing: NEWER as for REFUSE_IF_NEWER, else ABSENT. */
    RF_APPLY_COMPARE = 5,
    /* Answer as REFUSE_IF_NEWER does, but with ABSENT instead of storing the row. */
    RF_APPLY_REFUSE = 8,
};

/* Stores a row, or refuses it as `mode` says. STORED comes when the row, or the newer one that it
 * lost against, is as durable as the table asks for. NEWER also waits for the newer row, except in
 * mode COMPARE. Other statuses: ABSENT (see the modes), FULL, BUSY (the memtables are full), TOO_OLD (see `late`).
 *
 * For a stamped row, REFUSE_IF_NEWER and COMPARE ask for a vote. With a newer row, that is NEWER, HELD, UNREAD or UNSURE, and
 * waits until the newer row is durable. CANNOT_SAY: a newer row may be lost. */
struct rf_apply_op {
    struct rf_row row;
    /* If set, its record is logged with the row, so that a crash leaves both or neither. */
    struct rf_idem     idem;
    enum rf_apply_mode mode;
    enum rf_trace_wish trace;
    /* The row is a set of siblings older than tombstone_grace: TOO_OLD if it would bring back a
     * value. */
    bool late;
    /* Set by the host for prefix watches (server/host/shard/watches.h), and returned to it. */
    uint64_t other_prefixes;
    /* Likewise, for watches of the key: its rf_item_hash. */
    uint64_t item;
};

static inline bool rf_apply_is_vote(const struct rf_apply_op *op)
{
    return (op->mode == RF_APPLY_REFUSE_IF_NEWER || op->mode == RF_APPLY_COMPARE) &&
           rf_version_is_stamped(op->row.version);
}

struct rf_apply_done {
    /* The row's own version if it won; else the one that it lost against (rf_store_winner). */
    struct rf_version version;
    /* The encoded trace; NULL: there is none. */
    struct rf_blob *trace;
    /* As in the operation: with them the host finds the watchers of the key. */
    uint64_t token, item, other_prefixes;
};

/* ---- READ --------------------------------------------------------------------------------- */

/* Finds the newest row of a key, which may be a delete or expired: FOUND, ABSENT or CANNOT_SAY.
 * FOUND comes when the row is as durable as the table asks for, so that no client sees a row that a
 * crash takes back. BUSY: the deadline passed while the read waited for the disk. */
struct rf_read_op {
    struct rf_slice key;
    struct rf_blob *blob;
    /* By the monotonic clock; 0: none. */
    uint64_t           deadline_us;
    enum rf_trace_wish trace;
    /* The store may answer with a digest (rf_store_make_digest). */
    bool digest;
    /* It is no part of a strong read, and so marks no stamped row (store_api/stamp_memo.h). */
    bool eventual;
    /* The replica has missed a restore of the table: CANNOT_SAY. */
    bool                  is_unfilled;
    struct rf_store_watch watch;
};

struct rf_read_done {
    struct rf_row row; /* FOUND */
    uint64_t      value_hash;
    /* The row comes without its value, whose hash is `value_hash`. */
    bool digest;
    /* row.blob ends with an encoded trace. Without a row it holds nothing else. */
    bool traced;
};

/* ---- PREPARE, ACCEPT, RECALL -------------------------------------------------------------- */

/* Paxos for writes with an idempotency key or a condition. `idem` names instance and ballot.
 *
 * PREPARE promises to follow no lower ballot. The answer comes when the promise outlasts a restart:
 * PROMISED, or SEEN if a value was accepted before. NEWER refuses, because of a higher ballot or of
 * a row that is not older than row.version; with hlc 0, rows do not count. CANNOT_SAY: promises or
 * records may be lost.
 *
 * ACCEPT makes a record of the row's version and expiry durable, if the ballot is the one that was
 * promised last: STORED, OVERTAKEN or FULL. The row does not become visible: that takes an APPLY.
 *
 * A conditional write has idem.whole. In its PREPARE, row.version is the lowest version that the write may get, and a newer row refuses
 * it whatever the record is. The value names further records, and SEEN brings all that are there (rf_completions_wrap). The value of
 * its ACCEPT is a proposal, which becomes part of the record, and whose decided completions are stored, too.
 *
 * RECALL asks whether there is a record, and changes nothing: SEEN, ABSENT or CANNOT_SAY. */
struct rf_paxos_op {
    /* The write that is proposed. It has a value only with idem.whole. */
    struct rf_row  row;
    struct rf_idem idem;
};

struct rf_prepare_done {
    /* NEWER: the next ballot must be above this. */
    struct rf_version newer;
    /* SEEN: the accepted value (rf_idem_record_open). */
    struct rf_row record;
};

/* ---- UPDATE ------------------------------------------------------------------------------- */

/* One owner performs a write to a table with siblings. It removes from the key's set what `context`
 * has seen, adds the value under a new dot, and asks the table's conflict plugin.
 *
 * UPDATED: the new set is in log and memtable, but durable only if the write has an idempotency
 * key. The coordinator then has all owners APPLY it, this one included. SEEN: the write was
 * performed before. NEEDS_ALL: the coordinator must store here what a quorum holds, and ask again
 * with `sees_all`. These change nothing either: OTHER_BODY, TOO_MANY, BAD_VALUE, PLUGIN_FAILED,
 * PLUGIN_OFF, FULL, BUSY and CANNOT_SAY. */
struct rf_update_op {
    /* Key, stamp and expiry, with the value or the flag of a delete. */
    struct rf_row row;
    /* If set, the write is performed only once. */
    struct rf_idem idem;
    /* What the writer has seen (rf_set_context), inside row.blob. May be empty. */
    struct rf_slice context;
    /* The store has every acknowledged value of the key. */
    bool sees_all;
    /* The store is the write's agreed performer, and owns the key no longer. What it has of the key may be outdated or half cleaned
     * up, so the write is performed on an empty set, under an id of its own. If it was performed before, the status is CANNOT_SAY:
     * the owners may never have got it. */
    bool as_former_owner;
};

struct rf_update_done {
    /* UPDATED: the new set. SEEN, TOO_MANY: the present one, if any. BAD_VALUE: a row whose value
     * is the plugin's message, as rf_conflict_update makes it and UPDATE_ACK carries it. */
    struct rf_row row;
    /* UPDATED, SEEN: names the write in the set. */
    struct rf_version dot;
};

/* ---- SCAN --------------------------------------------------------------------------------- */

/* What a SCAN gathers. */
enum rf_gather {
    RF_GATHER_ROWS, /* encoded rows, one after another (rf_row_decode), deletes and expired ones too */
    RF_GATHER_SUMS, /* a struct rf_sum for each span; the sums of all answers must be added up (rf_sum_add) */
    RF_GATHER_IDS,  /* a struct rf_row_id for each row */
    RF_GATHER_KEYS, /* the same with its key (rf_keyed_id_next) */
    /* For listings: as ROWS, of the keys with `prefix`. Many nodes answer at once, so a row above `max_bytes` comes only when it has
     * the first token; otherwise the scan ends before its token, with an empty `last_key`. */
    RF_GATHER_ITEMS,
    RF_GATHER_SUMMARIES, /* as ITEMS, each as its summary (format/summary.h) */
};

/* Visits the partition's rows in (token, key) order: FOUND, ABSENT, or CANNOT_SAY where rows may be
 * lost. FOUND comes when all visited rows are as durable as the table asks for. One operation visits
 * a limited number of rows, so `more` may be true although it has gathered nothing. */
struct rf_scan_op {
    struct rf_span tokens;
    /* If not empty, the scan resumes behind this key at tokens.first. */
    struct rf_slice after_key;
    /* If not empty, the scan ends before this key at tokens.last. It needs `blob`. */
    struct rf_slice end_key;
    /* Listings: the row of `after_key` itself counts, too. */
    bool with_key;
    /* Listings of one token: the same rows, from the last to the first. With `more`, `last_key` is the next scan's `end_key`. */
    bool reverse;
    /* If not empty, only the keys of these sorted ids count (rf_row_ids_have). They need `blob`. */
    struct rf_slice items;
    /* If not empty, only these parts of `tokens` count: encoded (rf_span_at), ascending, without
     * overlap. They need `blob`. */
    struct rf_slice spans;
    struct rf_blob *blob;
    /* The versions that count; zero: all. */
    struct rf_window window;
    enum rf_gather   gather;
    /* ROWS, IDS, KEYS: gathers at most so many bytes, but at least one row. SUMS: reads about so many
     * bytes from files; 0: any number. */
    uint32_t max_bytes;
    /* Without it, SUMS and IDS may also count versions that were replaced lately. */
    bool exact;
    /* A row above the window counts, too, since it may have replaced one inside. Not where the replaced versions are counted. */
    bool with_newer;
    /* Gathers what can be read where rows may be lost, instead of CANNOT_SAY. */
    bool ignore_losses;
    /* With it: only if all losses are those of a volatile engine. Otherwise the rows may be outdated ones, as from a snapshot. */
    bool only_volatile;
    /* For the host: `watch` is about the key group of the token, and not about `prefix`. */
    bool watches_group;
    /* As for a READ. */
    bool is_unfilled;
    /* ITEMS, SUMMARIES: the keys that are gathered and watched. It needs `blob`. */
    struct rf_slice       prefix;
    struct rf_store_watch watch;
};

static inline bool rf_scan_is_listing(const struct rf_scan_op *op)
{
    return op->gather == RF_GATHER_ITEMS || op->gather == RF_GATHER_SUMMARIES;
}

/* For stores. The row's check in the scan's window; 0: the row does not count. @param item rf_item_hash */
uint64_t rf_scan_check(const struct rf_scan_op *op, uint64_t item, const struct rf_row *row);
/* For stores: appends what a scan gathers of a row, unless that is a sum. */
void   rf_gather_row(struct rf_buf *found, enum rf_gather gather, const struct rf_row *row,
                     uint64_t item, uint64_t check);
size_t rf_gathered_size(enum rf_gather gather, const struct rf_row *row);

struct rf_scan_done {
    struct rf_slice gathered;
    /* With `more`, the next scan resumes behind `last_token` and `last_key`. */
    bool            more;
    uint64_t        last_token;
    struct rf_slice last_key;
    struct rf_blob *blob;
    /* The size of the visited rows if some were in files, else 0. It counts against the bandwidth. */
    uint32_t read_bytes;
};

/* ---- INGEST ------------------------------------------------------------------------------- */

/* Stores rows that a peer has streamed, each as an APPLY in mode REPAIR would. STORED comes when
 * all but the deferred ones are as durable as the table asks for. After FULL or FAILED, some of the
 * rows may be stored. */
struct rf_ingest_op {
    /* Encoded and checked. Their tokens all lie in the partition. */
    struct rf_slice rows;
    struct rf_blob *blob;
    /* Of the hash that makes tokens of keys (rf_table_token). */
    uint64_t             seed;
    struct rf_key_groups groups;
};

struct rf_ingest_done {
    /* Rows that were not stored, because their keys must first be looked up on the disk. The caller
     * applies them one by one, so that the look-ups run in parallel. */
    struct rf_slice deferred;
    struct rf_blob *blob;
};

/* ---- SET_RANGES --------------------------------------------------------------------------- */

/* Tells the partition which ranges of the table this node owns, and with which peers. The other
 * operations on repair watermarks (store_api/marks.h) fail until it has. STORED comes when the
 * marks of the new ranges are synced. */
struct rf_set_ranges_op {
    /* As rf_marks_set_ranges takes them. */
    struct rf_slice ranges;
    struct rf_blob *blob;
    /* Cleanup may remove the rows of all other ranges while the table has this layout; 0: never.
     * A store may answer DIFFERS if the table has another one now. */
    uint64_t cleanup_layout;
};

/* ---- GET_MARKS ---------------------------------------------------------------------------- */

/* Begins an anti-entropy exchange about the versions up to `up_to`, and returns the watermarks that
 * it starts from. STORED comes at once; nothing is written. */
struct rf_get_marks_op {
    /* A node id; 0 stands for the ranges without peers. */
    uint64_t peer;
    uint64_t up_to;
    /* Encoded (rf_span_at). Each is a range. */
    struct rf_slice spans;
    struct rf_blob *blob;
};

struct rf_get_marks_done {
    /* For RAISE_MARKS. A row that arrives later, at or below `up_to`, voids it for its range. */
    uint64_t ticket;
    /* A u64 for each span: the lowest watermark with the peer. */
    struct rf_slice marks;
    struct rf_blob *blob;
};

/* ---- RAISE_MARKS -------------------------------------------------------------------------- */

/* Notes that the spans are equal with the peer up to `up_to`, except where the ticket is void.
 * STORED comes at once. The watermarks are saved later: a crash only costs another exchange. */
struct rf_raise_marks_op {
    uint64_t peer;
    /* That of the GET_MARKS which gave the ticket, or lower. */
    uint64_t up_to;
    uint64_t ticket;
    /* Encoded (rf_span_at). Each is a range, or several neighbours. */
    struct rf_slice spans;
    struct rf_blob *blob;
};

/* ---- FORGET_MARKS ------------------------------------------------------------------------- */

/* The peer has lost its rows of these tokens, so the watermarks with it fall to 0 there. STORED
 * comes when that is synced. */
struct rf_forget_marks_op {
    /* UINT64_MAX: all peers, because this replica has lost rows or skipped maps. That needs no ranges. */
    uint64_t       peer;
    struct rf_span tokens;
};

/* ---- LIST_LOSSES -------------------------------------------------------------------------- */

/* Rows with tokens from first to last and versions up to max_hlc may be missing: the replica does not answer for them.
 * Encoded: u64 table, u64 id, u64 first, u64 last, u64 max_hlc, u8 of_volatile. */
struct rf_loss {
    uint64_t       table;
    uint64_t       id; /* never given again in the partition */
    struct rf_span span;
    uint64_t       max_hlc; /* UINT64_MAX: not known */
    /* The rows were in a volatile storage engine. When too few partners are whole, the loss is accepted without a command. */
    bool of_volatile;
};
/* max_hlc of the loss with which a restored table begins. It lies below every version, so the replica answers with the rows that it
 * has, and cannot say of other keys until it has asked all members (core/control/streaming/gather.h). */
#define RF_LOSS_RESTORED 1u
#define RF_LOSS_SIZE 41u
void           rf_loss_encode(struct rf_buf *buf, const struct rf_loss *loss);
struct rf_loss rf_loss_at(struct rf_slice losses, uint32_t i); /* i < size / RF_LOSS_SIZE */

/* Lists what the partition has lost and other replicas can stream back: FOUND or ABSENT, at once.
 * The operation has no payload, and covers all tables whatever op.table is. */
struct rf_list_losses_done {
    /* Encoded (rf_loss_at). */
    struct rf_slice losses;
    struct rf_blob *blob;
};

/* ---- END_LOSS ----------------------------------------------------------------------------- */

/* The lost range has been streamed back: the store serves reads for it again. STORED comes at once,
 * also for an unknown id. After a crash the loss may be back, and is rebuilt once more. */
struct rf_end_loss_op {
    uint64_t id; /* of a struct rf_loss of the table */
};

/* ---- FENCE_BALLOTS ------------------------------------------------------------------------ */

/* Carries Paxos promises over to a new owner. From now on the partition follows no ballot up to
 * `floor_hlc`; with 0 the operation only asks for the highest promise. STORED comes when the floor
 * is synced. CANNOT_SAY: after damage, the store does not know what it has promised. */
struct rf_fence_op {
    uint64_t floor_hlc;
    /* The volatile engine of a former owner may have lost rows of the table up to this version; 0: none. */
    uint64_t lost_hlc;
    /* Never answer CANNOT_SAY. `highest_hlc` then covers all that may have been promised. */
    bool ignore_doubt;
};

struct rf_fence_done {
    /* The partition has promised no higher ballot. */
    uint64_t highest_hlc;
    /* As in the operation, for this partition and its former owners. */
    uint64_t lost_hlc;
};

/* ---- QUERY -------------------------------------------------------------------------------- */

/* Scans a secondary index. The status is FOUND even if the store lacks rows or entries, because the result names those gaps. Each entry in
 * the range that belongs to the newest version of its key is in the result, up to its reach. Other entries may be there, too.
 *
 * The host submits the operation to each of the first `n_stores` stores, and the core joins their completions (rf_store_op_copies). */
struct rf_query_op {
    struct rf_slice scan; /* encoded (format/index.h) */
    struct rf_blob *blob;
    uint64_t        seed;        /* of the hash that turns keys into tokens */
    uint32_t        n_stores;    /* 1 for a key group, which only op.partition has */
    bool            is_unfilled; /* as for a READ */
};

struct rf_query_done {
    struct rf_blob *result; /* encoded (format/index.h) */
};

/* ---- Operations and completions ----------------------------------------------------------- */

/* A payload holds at most one reference, as `blob` or in its row, and its slices point into that
 * blob. A store copies the key or row of an operation without a blob if it needs it later. */
struct rf_store_op {
    enum rf_store_kind kind;
    uint32_t           partition; /* of an operation on a partition */
    uint64_t           token;     /* of an operation on a key */
    /* The requester's context. It comes back in the completion; stores do not interpret it. */
    uint64_t tag;
    uint64_t table;
    /* The table's layout as the requester knows it. DIFFERS if the store has another; 0: any. */
    uint64_t layout;
    union {
        struct rf_apply_op        apply;
        struct rf_read_op         read;
        struct rf_paxos_op        paxos;
        struct rf_update_op       update;
        struct rf_scan_op         scan;
        struct rf_ingest_op       ingest;
        struct rf_set_ranges_op   set_ranges;
        struct rf_get_marks_op    get_marks;
        struct rf_raise_marks_op  raise_marks;
        struct rf_forget_marks_op forget_marks;
        struct rf_end_loss_op     end_loss;
        struct rf_fence_op        fence;
        struct rf_query_op        query;
    } as;
};

/* Kinds without a member here answer with their status alone. The receiver drops the reference
 * (rf_store_done_blob), whatever the status is. */
struct rf_store_done {
    enum rf_store_kind   kind;
    enum rf_store_status status;
    uint64_t             tag;
    /* CANNOT_SAY to a READ or SCAN: the rows come back without help, after a restore or the crash of a volatile engine. */
    bool is_refilling;
    union {
        struct rf_prepare_done     prepare;
        struct rf_apply_done       apply;
        struct rf_read_done        read;
        struct rf_update_done      update;
        struct rf_scan_done        scan;
        struct rf_ingest_done      ingest;
        struct rf_get_marks_done   get_marks;
        struct rf_list_losses_done list_losses;
        struct rf_fence_done       fence;
        struct rf_query_done       query;
    } as;
};

/* An initializer zeroes only the first member of a union, so that one must span it. */
_Static_assert(sizeof(struct rf_apply_op) == sizeof(((struct rf_store_op *)0)->as),
               "put the largest payload first");
_Static_assert(sizeof(struct rf_prepare_done) == sizeof(((struct rf_store_done *)0)->as),
               "put the largest payload first");

/* The reference that the payload holds; NULL: none. */
struct rf_blob *rf_store_op_blob(const struct rf_store_op *op);
struct rf_blob *rf_store_done_blob(const struct rf_store_done *done);
/* Drops the reference of the operation, which then holds none. */
void rf_store_op_drop(struct rf_store_op *op);

/* The key of an operation on a key. */
struct rf_slice rf_store_op_key(const struct rf_store_op *op);
/* Returns the size of the value that the operation logs; 0: it has none. */
uint64_t rf_store_op_value_size(const struct rf_store_op *op);
/* The operation's idempotency key; NULL: it has none. */
const struct rf_idem *rf_store_op_idem(const struct rf_store_op *op);
/* RF_TRACE_OFF for kinds that cannot be traced. */
enum rf_trace_wish rf_store_op_trace(const struct rf_store_op *op);

/* A completion of the operation, FAILED until the store knows better. */
struct rf_store_done rf_store_failed(const struct rf_store_op *op);
/* Turns a completion into FAILED, and drops its payload. */
void rf_store_done_fail(struct rf_store_done *done);

/* The trace (rf_trace_decode) that came with a completion, in its blob; empty when none did: the operation
 * did not ask, the store cannot tell, or the completion is a failure. */
struct rf_slice rf_store_done_trace(const struct rf_store_done *done);

/* A digest is the row without its value, and the hash of the value. A replica may answer with the whole row all the same: small
 * values, deletes. */
#define RF_DIGEST_ABOVE 64u /* bytes of value: up to here the whole row is cheaper */

/* Makes a digest of the row that a READ has found. */
static inline void rf_store_make_digest(struct rf_read_done *read)
{
    read->digest = true;
    read->value_hash = rf_hash64(read->row.value, 0);
    read->row.value = rf_slice(NULL, 0);
    read->row.flags &= (uint8_t)~RF_ROW_SET; /* there is no set in it */
}

/* The version in the completion of an APPLY that lost against the stored row: that of the stored row. Two rows
 * with timestamps of clients may have the same version and different contents. Then it is the next version, so
 * that it never equals that of the row that lost. */
static inline struct rf_version rf_store_winner(const struct rf_row *row,
                                                const struct rf_row *winner)
{
    struct rf_version version = winner->version;
    version.writer += version.hlc == row->version.hlc && version.writer == row->version.writer;
    return version;
}

/* State of a node's storage, which gossip carries to the other nodes. */
enum rf_storage_state {
    RF_STORAGE_OK,
    RF_STORAGE_FULL,      /* the disk's reserve is reached: no new values; deletes and reads work */
    RF_STORAGE_READ_ONLY, /* a log has failed: nothing is acknowledged; reads work */
    RF_STORAGE_BEHIND, /* it works, but was away and has not caught up: eventual reads go to other nodes (docs/repair.md) */
};

/* The name of the state in logs, status and health. */
static inline const char *rf_storage_state_name(enum rf_storage_state state)
{
    static const char *const names[] = {"ok", "full", "read_only", "behind"};
    return names[state];
}

/* Does it store new values? */
static inline bool rf_storage_takes_values(enum rf_storage_state state)
{
    return state == RF_STORAGE_OK || state == RF_STORAGE_BEHIND;
}

/* Must the store answer CANNOT_SAY, whatever it has? */
static inline bool rf_store_op_is_unfilled(const struct rf_store_op *op)
{
    return op->kind == RF_STORE_READ    ? op->as.read.is_unfilled
           : op->kind == RF_STORE_QUERY ? op->as.query.is_unfilled
                                        : op->kind == RF_STORE_SCAN && op->as.scan.is_unfilled;
}

/* Does the operation name its partition, not a token? */
static inline bool rf_store_op_of_partition(const struct rf_store_op *op)
{
    return op->kind >= RF_STORE_SCAN;
}

/* The shard whose store performs the operation. @param n_partitions of the node, a power of two */
static inline uint32_t rf_store_op_shard(const struct rf_store_op *op, uint32_t n_partitions,
                                         uint32_t n_shards)
{
    uint32_t of_token = (uint32_t)op->token & (n_partitions - 1);
    return (rf_store_op_of_partition(op) ? op->partition : of_token) % n_shards;
}

/* For hosts: takes the next copy of an operation that several stores perform, with its own reference. Returns false if only the operation
 * itself is left to submit. */
static inline bool rf_store_op_copies(struct rf_store_op *op, struct rf_store_op *ret_copy)
{
    if (op->kind != RF_STORE_QUERY || op->as.query.n_stores <= 1) {
        return false;
    }
    *ret_copy = *op;
    ret_copy->partition = --op->as.query.n_stores;
    ret_copy->as.query.n_stores = 1;
    rf_blob_take(op->as.query.blob);
    return true;
}

/* A store is driven by its owner thread. Everything that blocks happens elsewhere (the log thread,
 * background jobs) and shows as completions. */
struct rf_store_ops {
    /* Starts an operation and takes its reference out of it. Returns RF_OK with *ret_done filled, or
     * RF_PENDING: the completion comes out of `poll` later. Thread: owner. Blocks: no. */
    struct rf_result (*submit)(void *store, struct rf_store_op *op, struct rf_store_done *ret_done);
    /* Moves up to max finished completions out. Returns how many. Thread: owner. Blocks: no. */
    uint32_t (*poll)(void *store, struct rf_store_done *ret_done, uint32_t max);
};

#endif
