/* A completion says how a request with an idempotency key has ended: an update, or a conditional write. It is a record
 * (format/idempotency.h) with the request's answer behind the fields. A list of completions is their encoded rows.
 * core/shard/completions.md has the rules. Pure functions. Thread: any. Blocks: no. */
#ifndef RF_FORMAT_COMPLETION_H
#define RF_FORMAT_COMPLETION_H

#include "format/idempotency.h"

#define RF_COMPLETION_KEYS_MAX 256u /* of the requests that share a write */

struct rf_completion {
    enum rf_rc      rc;
    bool            has_value;
    struct rf_slice value;     /* after a refusal: its reason */
    uint64_t        expiry_ms; /* of the item, as the request has left it */
};

/* Is this an outcome that follows from the item's state? Other failures speak only for their own try. */
bool rf_completion_keeps(enum rf_rc rc);
/* Appends the draft of a completion: it lacks what only the write's coordinator knows. A large value gets a record of its own,
 * which expires sooner. @param key the hashes of the request */
void rf_completion_draft(struct rf_buf *drafts, const struct rf_idem *key,
                         const struct rf_completion *completion);
/* Appends the drafts as completions of the write of `row`. @param ballot also says until when they are kept */
void rf_completions_finish(struct rf_buf *list, struct rf_slice drafts,
                           const struct rf_idem *ballot, uint64_t token, const struct rf_row *row);

/* Takes the first record of a list. False: the list is empty or malformed. */
bool rf_completions_next(struct rf_slice *list, struct rf_row *ret_record);
bool rf_completions_check(struct rf_slice list);
/* Finds the request in a list. The outcome is RF_IDEMPOTENCY_CONFLICT if the key has served another content, and
 * RF_ANSWER_FORGOTTEN if the value has expired. False: the list lacks the key. @param ret_row version and expiry of the write */
bool rf_completions_find(struct rf_slice list, const struct rf_idem *key,
                         struct rf_completion *ret_completion, struct rf_row *ret_row);

/* Turns the name of a completion into that of the record with its large value. */
static inline void rf_completion_name_value(uint8_t name[RF_IDEM_HASH])
{
    name[RF_IDEM_HASH - 1] ^= 1;
}

static inline bool rf_completion_is_same_request(const uint8_t *name, const uint8_t *other)
{
    return memcmp(name, other, RF_IDEM_HASH - 1) == 0;
}

/* Makes the answer to a PREPARE with idem.whole: a row whose value is a list. RF_OK or RF_NO_MEMORY.
 * @param lost_ms the replica has no row of the key, and its volatile engine may have lost versions up to this time; 0: it has not */
RF_CHECKED struct rf_result rf_completions_wrap(const struct rf_buf  *list,
                                                const struct rf_idem *ballot, uint64_t lost_ms,
                                                struct rf_row *ret_row);

/* The `lost_ms` of a row that rf_completions_wrap has made. */
static inline uint64_t rf_completions_lost_ms(const struct rf_row *wrapped)
{
    return wrapped->expiry_ms;
}

#endif
