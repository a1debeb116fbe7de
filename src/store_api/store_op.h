/* Operations that the core asks of a store, and their completions. `core` and `storage` do not include each other;
 * the host passes these structs between them. The LSM (src/storage) and the simulator's model store (src/sim)
 * implement `struct rf_store_ops`. */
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
    RF_STORE_APPLY,   /* make a row durable */
    RF_STORE_READ,    /* the newest version of a key */
    RF_STORE_PREPARE, /* promise to follow a ballot, and return what is known of an idempotency key:
                         PROMISED, SEEN, NEWER or CANNOT_SAY; row.version: the stamp that the write is
                         to get, hlc 0 when it is not refused for newer versions. With idem.whole: the lowest version
                         that it may get; of a record with a lower one only the fields come back, without its row */
    RF_STORE_ACCEPT, /* make a record of the version (and expiry) durable, if the ballot is the one that was
                        promised last: STORED or OVERTAKEN; row: is not stored, and has a value only with idem.whole */
    RF_STORE_RECALL, /* is there a record of the idempotency key? SEEN, ABSENT or CANNOT_SAY */
    RF_STORE_UPDATE, /* a write to a table that keeps siblings, performed by one owner: joins what the store holds
                        of the key, removes what op.context has seen, adds the value (row.flags: or deletes) under a
                        new dot, and asks the table's conflict plugin. UPDATED: the new set is in log and memtable, but
                        not durable; it is stored by an APPLY to all owners, this one included */
    /* Of one partition: */
    RF_STORE_SCAN, /* gathers its rows of a token range, in (token, key) order: FOUND, ABSENT or CANNOT_SAY. It visits a
                      limited number of rows: `more` may be true although nothing was gathered yet */
    RF_STORE_TAKE, /* row.value: encoded rows of a partner, whose tokens all lie in the partition. Each is stored as by an APPLY
                      with REPAIR. STORED: done.row.value has those that were not, because the disk must be asked for
                      their keys first; they are to be applied one by one */
    /* Of one table in one partition, for comparisons of replicas (store_api/marks.h). All answer STORED, or FAILED
     * without memory: */
    RF_STORE_RANGES, /* row.value: the ranges of the table that this node owns, and their partners. `layout`: rows of
                        all other ranges may go while that is the table's layout; 0: none may */
    RF_STORE_MARKS, /* begins a comparison with `node` up to window.to; row.value: spans; done.row.value: ticket and marks */
    RF_STORE_RAISE, /* equal with `node` up to window.to, if nothing came late; row.value: u64 ticket, then spans */
    RF_STORE_FORGET, /* `node` has lost its rows from `token` to `token_last`: marks with it are 0, durably */
    /* Of one partition, for rebuilding what was lost: */
    RF_STORE_LOSSES, /* FOUND: row.value has a struct rf_loss for each loss of each table; or ABSENT */
    RF_STORE_WHOLE, /* the loss `loss` of the table is over: partners have given what they had. STORED. After a crash
                       the loss may be there again, and is rebuilt once more */
    RF_STORE_PROMISES, /* ballots of writes with an idempotency key, in the whole partition: from now on none up to window.to is followed, durably.
                          done.row.version.hlc: no higher one was promised. STORED, or CANNOT_SAY after damage, unless `lost_too` */
};

/* Rows with tokens from first to last and versions up to max_hlc may be missing: the replica does not answer for them.
 * Encoded: u64 table, u64 id, u64 first, u64 last, u64 max_hlc. */
struct rf_loss {
    uint64_t       table;
    uint64_t       id; /* never given again in the partition */
    struct rf_span span;
    uint64_t       max_hlc; /* UINT64_MAX: not known */
};
/* max_hlc of the loss with which a restored table begins. It lies below every version, so the replica answers with the rows that it
 * has, and cannot say of other keys until it has asked all members (core/control/streaming/gather.h). */
#define RF_LOSS_RESTORED 1u
#define RF_LOSS_SIZE 40u
void           rf_loss_encode(struct rf_buf *buf, const struct rf_loss *loss);
struct rf_loss rf_loss_at(struct rf_slice losses, uint32_t i); /* i < size / RF_LOSS_SIZE */

/* What a SCAN gathers. */
enum rf_gather {
    RF_GATHER_ROWS, /* encoded rows, one after another (rf_row_decode), deletes and expired ones too */
    RF_GATHER_SUMS, /* a struct rf_sum for each span; the sums of all answers must be added up (rf_sum_add) */
    RF_GATHER_IDS, /* a struct rf_row_id for each row */
};

enum rf_apply_mode {
    RF_APPLY_MERGE,           /* keep the newest, whatever order they arrive in */
    RF_APPLY_REFUSE_IF_NEWER, /* a server-stamped write: answer NEWER when the key has a newer one (D7) */
    RF_APPLY_REPAIR, /* MERGE of what the cluster acknowledged before: may use the disk's reserve */
    /* 3, 4, 6 and 7 are modes of messages: RF_WRITE_… */
    RF_APPLY_COMPARE = 5, /* store nothing: NEWER, as REFUSE_IF_NEWER would answer, or ABSENT */
    RF_APPLY_REFUSE = 8,  /* answer as REFUSE_IF_NEWER, but instead of storing the row: ABSENT */
};

enum rf_store_status {
    RF_STORE_STORED, /* durable by the table's durability (also when it lost against a newer one) */
    RF_STORE_NEWER, /* refused: row.version is the newer one; PREPARE: the higher one of newer version and ballot */
    RF_STORE_FOUND, /* row holds a reference to its blob, the receiver drops it */
    RF_STORE_ABSENT,
    RF_STORE_CANNOT_SAY, /* may have lost data for this key (D10) */
    RF_STORE_FULL,       /* disk reserve reached; reads and deletes still work */
    RF_STORE_FAILED,     /* the store has stopped acknowledging (failed sync); or busy: a limit */
    RF_STORE_PROMISED, /* PREPARE: the idempotency key is not known; no row is as new as the stamp */
    RF_STORE_SEEN, /* PREPARE: promised; row is the record of the write that had this key before. RECALL: no row */
    RF_STORE_OVERTAKEN, /* ACCEPT: another ballot was promised since, or the promise is forgotten */
    /* UPDATE: */
    RF_STORE_UPDATED, /* row is the new set, done.dot the name of this write in it */
    RF_STORE_TOO_MANY, /* nothing was changed: too many siblings, or too large a set; row is the present one */
    RF_STORE_BAD_VALUE, /* the plugin refuses the value; row.value is its text */
    RF_STORE_NEEDS_ALL, /* the plugin must see all acknowledged writes: the coordinator stores what a quorum
                           holds at this owner, and asks again with op.sees_all */
    RF_STORE_PLUGIN_FAILED, /* the plugin trapped, took too long or gave a wrong answer; nothing was changed */
    RF_STORE_PLUGIN_OFF, /* the plugin is switched off, and the table cannot be written without it */
    RF_STORE_OTHER_BODY, /* the idempotency key belongs to another request */
    /* core/shard/replica.c answers with these. A store does so only where that is noted: */
    RF_STORE_BUSY, /* too many requests; nothing was done. Also of its store, for a read past its deadline */
    RF_STORE_AHEAD, /* the stamp is too far ahead of its clock (D7) */
    RF_STORE_DIFFERS, /* it has other owners for the table than the requester (rule M1 of docs/topology.md). Also of its
                         store, when op.layout is not the present one */
    RF_STORE_TOO_OLD, /* a version below its clock - tombstone_grace: newer deletes may be forgotten. Also of its store: op.late */
    RF_STORE_NO_TABLE, /* it cannot use the table, for want of a plugin, or does not know it yet */
};

/* Whether the completion contains a trace (format/trace.h). */
enum rf_trace_wish {
    RF_TRACE_OFF,
    RF_TRACE_ON,
    RF_TRACE_QUEUED /* ON, set by a store: it waited */
};

struct rf_store_op {
    enum rf_store_kind kind;
    enum rf_apply_mode mode;  /* APPLY */
    enum rf_trace_wish trace; /* APPLY, READ */
    uint64_t           tag;   /* comes back in the completion */
    uint64_t           table; /* table id */
    uint64_t
        layout; /* of the table, for the requester; another one is refused: DIFFERS. 0: not compared */
    uint64_t token; /* of row.key; SCAN: first token */
    uint64_t
        deadline_us; /* READ: nobody waits for it any more then, by the monotonic clock; 0: never */
    struct rf_row row; /* APPLY: what to store (one blob reference); READ: its key only;
                                 SCAN: key = go on after this key at `token`, may be empty; value = the spans that
                                 count (rf_span_at), ascending, without overlap, in row.blob; or empty: one span,
                                 from `token` to `token_last` */
    struct rf_idem
        idem; /* PREPARE, ACCEPT, RECALL; APPLY: not 0: the row's record, stored with it */
    struct rf_slice
        context; /* UPDATE: what the writer has seen (rf_set_context), inside row.blob; may be empty */
    bool sees_all; /* UPDATE: the store has every acknowledged value of the key */
    bool digest;   /* READ: the store may answer with a digest (rf_store_make_digest) */
    /* For hosts, who note who watches which keys (server/host/watches.h). READ, SCAN: */
    bool     watched; /* SCAN: keys with the prefix `context` */
    uint64_t watch_link, watch_id;
    uint64_t other_prefixes; /* APPLY: comes back in the completion */
    bool late; /* REPAIR of a set that comes too late: TOO_OLD when it would bring back a value */
    uint64_t token_last; /* SCAN: inclusive */
    uint32_t partition;  /* the kinds for which rf_store_op_of_partition is true */
    uint32_t
                     max_bytes; /* SCAN of ROWS or IDS: gathers at most so many bytes, at least one row. Of SUMS: reads about so many from files; 0: any number */
    enum rf_gather   gather;    /* SCAN */
    struct rf_window window;    /* SCAN: versions that count; zero: all */
    bool
        exact; /* SCAN: of rows; else SUMS and IDS may also have versions that were replaced lately */
    bool     lost_too; /* SCAN: also where rows may be missing: gathers what can be read */
    uint64_t node;     /* MARKS, RAISE, FORGET: the partner; 0: ranges without partners */
    uint64_t loss;     /* WHOLE: its id */
    uint64_t seed;     /* TAKE: of the hash that makes tokens of keys (rf_table_token) */
};

struct rf_store_done {
    enum rf_store_kind   kind;
    enum rf_store_status status;
    uint64_t             tag;
    struct rf_row
                      row; /* READ found: the row. SCAN found: value = what it gathered; with `more`: key and `token` say where to
                                  go on. MARKS: value = ticket and marks (rf_marks_begin) */
    struct rf_version dot; /* UPDATED, and SEEN of an UPDATE: names the write in the set */
    bool              more; /* SCAN: there may be more behind `token` and row.key */
    bool traced; /* APPLY, READ: row.blob ends with an encoded trace; it may hold nothing else */
    bool digest; /* READ found: row is without its value, which has the hash `value_hash` */
    uint32_t read_bytes; /* SCAN: of the rows that it has visited, if some were in files */
    uint64_t value_hash;
    uint64_t token;          /* SCAN found; APPLY: as in the operation */
    uint64_t other_prefixes; /* APPLY: as in the operation */
};

/* A completion of the operation, FAILED until the store knows better. */
static inline struct rf_store_done rf_store_failed(const struct rf_store_op *op)
{
    return (struct rf_store_done){.kind = op->kind,
                                  .tag = op->tag,
                                  .status = RF_STORE_FAILED,
                                  .token = op->token,
                                  .other_prefixes = op->other_prefixes};
}

/* D11: a digest is the row without its value, and the hash of the value. A replica may answer with the whole row all the same: small
 * values, deletes. */
#define RF_DIGEST_ABOVE 64u /* bytes of value: up to here the whole row is cheaper */

/* Makes a digest of the row that a READ has found. */
static inline void rf_store_make_digest(struct rf_store_done *done)
{
    done->digest = true;
    done->value_hash = rf_hash64(done->row.value, 0);
    done->row.value = rf_slice(NULL, 0);
    done->row.flags &= (uint8_t)~RF_ROW_SET; /* there is no set in it */
}

/* The trace (rf_trace_decode) that came with a completion, in its blob; empty when none did: the operation
 * did not ask, the store cannot tell, or the completion is a failure. */
static inline struct rf_slice rf_store_done_trace(const struct rf_store_done *done)
{
    const struct rf_blob *blob = done->row.blob;
    return done->traced && blob != NULL
               ? rf_slice(blob->data + blob->size - RF_TRACE_SIZE, RF_TRACE_SIZE)
               : rf_slice(NULL, 0);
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

/* Does the operation name its partition, not a token? */
static inline bool rf_store_op_of_partition(const struct rf_store_op *op)
{
    switch (op->kind) {
    case RF_STORE_SCAN:
    case RF_STORE_TAKE:
    case RF_STORE_RANGES:
    case RF_STORE_MARKS:
    case RF_STORE_RAISE:
    case RF_STORE_FORGET:
    case RF_STORE_LOSSES:
    case RF_STORE_WHOLE:
    case RF_STORE_PROMISES:
        return true;
    case RF_STORE_APPLY:
    case RF_STORE_READ:
    case RF_STORE_PREPARE:
    case RF_STORE_ACCEPT:
    case RF_STORE_RECALL:
    case RF_STORE_UPDATE:
    default:
        return false;
    }
}

/* The shard whose store performs the operation. @param n_partitions of the node, a power of two */
static inline uint32_t rf_store_op_shard(const struct rf_store_op *op, uint32_t n_partitions,
                                         uint32_t n_shards)
{
    uint32_t of_token = (uint32_t)op->token & (n_partitions - 1);
    return (rf_store_op_of_partition(op) ? op->partition : of_token) % n_shards;
}

/* A store is driven by its owner thread. Everything that blocks happens elsewhere (the log thread,
 * background jobs) and shows as completions. */
struct rf_store_ops {
    /* Starts an operation and takes over its row reference. Returns RF_OK with *ret_done filled, or
     * RF_PENDING: the completion comes out of `poll` later. Thread: owner. Blocks: no. */
    struct rf_result (*submit)(void *store, struct rf_store_op *op, struct rf_store_done *ret_done);
    /* Moves up to max finished completions out. Returns how many. Thread: owner. Blocks: no. */
    uint32_t (*poll)(void *store, struct rf_store_done *ret_done, uint32_t max);
};

#endif
