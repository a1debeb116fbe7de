/* Requests that change one item by its present state wait in a queue. A fold runs the waiting ones in their order, between one strong
 * read and one conditional write. Queues of different nodes compete, and only that condition makes them right. The host performs the
 * operations (server/http/README.md has the rules). Thread: the queue's. Blocks: no. */
#ifndef RF_CORE_FOLD_H
#define RF_CORE_FOLD_H

#include "core/event.h"
#include "format/completion.h"

/* The item as the patches of a fold have left it so far. */
struct rf_folded {
    const struct rf_row *read; /* what the fold has begun with */
    uint64_t             now_ms, default_ttl_ms, max_ttl_ms;
    bool                 exists, has_changed;
    bool                 is_set;    /* `value` is still a set of siblings */
    struct rf_slice      value;     /* lies in `blob` */
    struct rf_blob      *blob;      /* one reference; may be NULL */
    uint64_t             expiry_ms; /* 0: never */
};

struct rf_patch {
    /* The item, the body as the value, and with RF_BY_KEY the hashes. The host keeps the blob. */
    struct rf_client_op request;
    /* `request` is a PUT or DELETE, and `apply` only checks its condition. Its answer has a version, so no other change shares its write. */
    bool is_write;
    /* The content hash of a request that makes the same change, but has another form of response. Its completion also ends this patch. */
    bool    has_alias;
    uint8_t alias_body[RF_IDEM_HASH];
    /* Runs the patch, again after each conflict. It calls rf_patch_answer, and returns whether it changes the item. */
    bool (*apply)(struct rf_patch *patch, struct rf_folded *item);
    /* The result. With reply.rc RF_OK, `answer` has the outcome, and reply.row the version of the write. Else this try has failed. */
    struct rf_reply      reply;
    struct rf_completion answer;
    struct rf_blob      *blob;               /* of answer.value; the host drops it */
    bool                 is_answer_of_alias; /* the host must convert answer.value */
    /* Private to fold.c. */
    struct rf_patch *next;
    uint64_t         since_us;
    bool             has_changed;
    bool             is_in_doubt; /* a write that has lost may still complete it */
};

/* The host zeroes it, and sets the first three members. */
struct rf_fold_queue {
    void (*on_end)(void *user, struct rf_patch *patch); /* the patch has its result */
    void            *user;
    uint64_t         patience_us; /* for which a patch may wait */
    struct rf_patch *first, *last;
    uint32_t         n;
    uint32_t n_folded; /* from the first one on: those that the operation under way is for */
    bool     is_writing;
    bool     is_repeatable; /* every change of that write has a key */
};

/* Sets the outcome. @param blob in which the value lies; the patch takes a reference */
void rf_patch_answer(struct rf_patch *patch, struct rf_completion answer, struct rf_blob *blob);

/* Returns whether the queue was empty: the host then calls rf_fold_next without a reply. */
bool rf_fold_add(struct rf_fold_queue *queue, struct rf_patch *patch, struct rf_time now);
/* Takes the reply to the last operation, and makes the next one, with a reference to its blob. False: the queue is empty.
 * @param table NULL: it is gone */
bool rf_fold_next(struct rf_fold_queue *queue, const struct rf_table *table, struct rf_time now,
                  const struct rf_reply *reply, struct rf_client_op *ret_op);
/* Ends all patches with an unknown outcome, as the host stops. */
void rf_fold_cancel(struct rf_fold_queue *queue);

#endif
