/* What replicas keep of a write that carries an idempotency key (D17).
 *
 * All requests with one idempotency key are one write, whichever coordinators they go through. Which
 * version it has is agreed upon as in Lamport, "Paxos Made Simple", 2001: a coordinator takes a ballot and
 * asks the replicas for a promise (RF_STORE_PREPARE), then to accept a version (RF_STORE_ACCEPT), of which
 * each keeps a record. A replica that has a record answers with it, and the coordinator goes on with its
 * version. Rows are stored when a majority has accepted, with the record (RF_STORE_APPLY).
 *
 * A record is a row of RF_TABLE_IDEMPOTENCY with the token of its item: key = the hash, version = the
 * ballot, expiry = when it may be forgotten, value = src/format/doc/row.md. */
#ifndef RF_FORMAT_IDEMPOTENCY_H
#define RF_FORMAT_IDEMPOTENCY_H

#include "format/row.h"

#define RF_IDEM_HASH 16u   /* bytes */
#define RF_IDEM_RECORD 48u /* bytes of a record's value */

/* The part of a request that is about its idempotency key; all zero without one. */
struct rf_idem {
    uint8_t           hash[RF_IDEM_HASH]; /* of principal, table, key and idempotency key */
    uint8_t           body[RF_IDEM_HASH]; /* hash of what the client asked for */
    struct rf_version ballot;             /* hlc 0: there is no idempotency key */
    uint64_t          until_ms;           /* the record may be forgotten then, since the epoch */
    uint64_t          now_ms;             /* the replica's time; not sent */
    /* Of a conditional write: the record contains a proposal, and `body` is the version that its row follows. */
    bool whole;
};

static inline bool rf_idem_is_set(const struct rf_idem *idem)
{
    return idem->ballot.hlc != 0;
}

/* < 0 when a is the lower one. */
static inline int rf_ballot_compare(struct rf_version a, struct rf_version b)
{
    if (a.hlc != b.hlc) {
        return a.hlc < b.hlc ? -1 : 1;
    }
    return a.writer < b.writer ? -1 : a.writer > b.writer;
}

/* A ballot usually comes from the coordinator's clock. After clocks were ahead and have been corrected, replicas are still bound by
 * ballots from the future. A raised ballot is just above such a one, so it tells no time. These bits of its writer mark it. */
#define RF_BALLOT_RAISED (UINT64_C(0xffffff) << 40)

static inline bool rf_ballot_is_raised(struct rf_version ballot)
{
    return (ballot.writer & RF_BALLOT_RAISED) == RF_BALLOT_RAISED;
}

/* A record taken apart. */
struct rf_idem_record {
    struct rf_version ballot;
    struct rf_version version;   /* of the write … */
    uint64_t          expiry_ms; /* … and of its item, 0: never */
    uint64_t          until_ms;  /* it may be forgotten then */
    uint8_t           body[RF_IDEM_HASH];
    uint64_t          token; /* of the item */
};

/* When the write began, as a hybrid clock value. Its version does not tell that if a client chose it, or if it lies in the future. */
static inline uint64_t rf_idem_record_began_hlc(const struct rf_idem_record *record)
{
    return record->version.writer != 0 && record->version.hlc < record->ballot.hlc
               ? record->version.hlc
               : record->ballot.hlc;
}

/* The record of a row that is stored under a ballot. The row borrows idem->hash and ret_value.
 * @param token of the item, and so of the record */
void rf_idem_record_make(const struct rf_idem *idem, uint64_t token, const struct rf_row *row,
                         uint8_t ret_value[RF_IDEM_RECORD], struct rf_row *ret_record);
/* RF_OK or RF_CORRUPT. */
RF_CHECKED struct rf_result rf_idem_record_open(const struct rf_row   *row,
                                                struct rf_idem_record *ret_record);

/* The record of a conditional write contains the row, so that any coordinator can complete the write:
 * a proposal follows the fields above. */
#define RF_IDEM_VALUE_MAX                                                                          \
    (8u * 1024 * 1024) /* bytes; one such record fits into a message of RF_COMPARE_RECORDS */
/* The version of a proposal that only completes requests. No row has it. */
#define RF_NO_ROW ((struct rf_version){1, 0})

/* What such a record has behind its fields. */
struct rf_row_proposal {
    uint8_t flags; /* of the row */
    struct rf_slice
        decided; /* completions of an earlier proposal, which a replica stores when it accepts this one */
    struct rf_slice pending; /* completions that hold if this one is decided */
    struct rf_slice value;
};

void rf_row_proposal_encode(struct rf_buf *buf, const struct rf_row_proposal *proposal);
/* ret_proposal borrows the bytes. False: they are none. */
bool rf_row_proposal_decode(struct rf_slice bytes, struct rf_row_proposal *ret_proposal);
/* The bytes behind the fields of a record that rf_idem_record_open takes. */
static inline struct rf_slice rf_idem_record_rest(const struct rf_row *record)
{
    return rf_slice(record->value.data + RF_IDEM_RECORD, record->value.size - RF_IDEM_RECORD);
}

/* As rf_idem_record_make, for a conditional write. The row's value is an encoded proposal. The record borrows `space`, which the caller
 * frees. RF_OK or RF_NO_MEMORY. */
RF_CHECKED struct rf_result rf_idem_record_make_whole(const struct rf_idem *idem, uint64_t token,
                                                      const struct rf_row *row,
                                                      struct rf_buf       *space,
                                                      struct rf_row       *ret_record);
/* A PREPARE has found the record of a conditional write. If its row is below the lowest version that the new one may get, the item
 * has gone on since, and only ballot and completions still matter. The record then loses the row's value, which is not sent back. */
void rf_idem_record_trim(struct rf_row *record, struct rf_version lowest);

/* ---- Promises ------------------------------------------------------------------------------ */

/* Which ballot a replica has promised to follow, by hash. What is forgotten for want of room is never
 * followed by something lower: then all hashes are bound by the highest ballot that was forgotten. */
#define RF_PROMISE_SETS 256u
#define RF_PROMISE_WAYS 8u /* the lowest ballot of a set makes room */

struct rf_promise {
    uint8_t           hash[RF_IDEM_HASH];
    struct rf_version ballot;
};

struct rf_promises {
    struct rf_promise list[RF_PROMISE_SETS][RF_PROMISE_WAYS];
    /* The highest one. It has the largest writer id, so that a coordinator does not mistake it for a row's version. */
    struct rf_version forgotten;
};

/* No lower ballot may be promised or accepted. */
struct rf_version rf_promise_bound(const struct rf_promises *promises,
                                   const uint8_t             hash[RF_IDEM_HASH]);
/* The last ballot that was promised; hlc 0: none is remembered. */
struct rf_version rf_promise_of(const struct rf_promises *promises,
                                const uint8_t             hash[RF_IDEM_HASH]);
/* From now on only this ballot is followed. */
void rf_promise_give(struct rf_promises *promises, const struct rf_idem *idem);

#endif
