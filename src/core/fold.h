/* Batches the read-modify-write requests for one item. The requests (*patches*) wait in a queue. A *fold* applies the waiting ones in order,
 * between one strong read and one conditional write. The queues of different nodes compete, and only the write's condition keeps them
 * correct. The host performs the read and the write (server/http/README.md has the rules).
 * Thread: the queue's. Blocks: no. */
#ifndef RF_CORE_FOLD_H
#define RF_CORE_FOLD_H

#include "core/event.h"
#include "format/completion.h"

/* The state of the item after the patches that the fold has applied so far. */
struct rf_folded {
    const struct rf_row *read; /* the row that the fold's read returned */
    uint64_t             now_ms, default_ttl_ms, max_ttl_ms;
    bool                 exists, has_changed;
    bool                 is_set;    /* `value` is still a set of siblings */
    struct rf_slice      value;     /* points into `blob` */
    struct rf_blob      *blob;      /* holds one reference; may be NULL */
    uint64_t             expiry_ms; /* 0 if the item never expires */
};

struct rf_patch {
    /* The request: the item's key, and the request body as the value. If it has an idempotency key (RF_BY_KEY), it also has the hashes of that
     * key and of the request's content. The host owns the blob. */
    struct rf_client_op request;
    /* True if `request` is a conditional PUT or DELETE instead of an update. `apply` then only checks its condition. The response includes the
     * new version, so no other change may be batched into the same write. */
    bool is_write;
    /* If `has_alias` is set, `alias_body` is the content hash of the same request with a different `return` option. A recorded outcome of that
     * request also counts as this patch's outcome. */
    bool    has_alias;
    uint8_t alias_body[RF_IDEM_HASH];
    /* Applies the patch to the item, and is called again after each conflict. It must call rf_patch_answer, and returns whether it changed
     * the item. */
    bool (*apply)(struct rf_patch *patch, struct rf_folded *item);
    /* The result. If reply.rc is RF_OK, `answer` has the outcome and reply.row the version of the write. Otherwise this attempt has failed. */
    struct rf_reply      reply;
    struct rf_completion answer;
    struct rf_blob      *blob; /* holds answer.value; the host drops the reference */
    /* `answer` was recorded for the request of `alias_body`, so the host must convert answer.value to the form that this request wants. */
    bool            is_answer_of_alias;
    struct rf_waits waits; /* of the reads and writes in which the patch took part */
    /* Private to fold.c. */
    struct rf_patch *next;
    uint64_t         since_us;
    bool             has_changed;
    bool             is_in_doubt; /* a write that seemed to fail may still apply this patch */
};

/* The queue of one item. The host zeroes it, and sets the first three members. */
struct rf_fold_queue {
    void (*on_end)(void *user, struct rf_patch *patch); /* called when a patch has its result */
    void            *user;
    uint64_t         patience_us; /* how long a patch may wait */
    struct rf_patch *first, *last;
    uint32_t         n;
    /* How many patches, from the first, belong to the read or write in progress. */
    uint32_t n_folded;
    bool     is_writing;
    bool     is_repeatable; /* every change in the current write has an idempotency key */
};

/* Sets the outcome of a patch.
 * @param blob holds the outcome's value; the patch takes a reference */
void rf_patch_answer(struct rf_patch *patch, struct rf_completion answer, struct rf_blob *blob);

/* Appends a patch. Returns whether the queue was empty, in which case the host must call rf_fold_next without a reply. */
bool rf_fold_add(struct rf_fold_queue *queue, struct rf_patch *patch, struct rf_time now);
/* Takes the reply to the last read or write, and returns the next operation in ret_op, with a reference to its blob. Returns false if the
 * queue is empty.
 * @param table NULL if the table no longer exists */
bool rf_fold_next(struct rf_fold_queue *queue, const struct rf_table *table, struct rf_time now,
                  const struct rf_reply *reply, struct rf_client_op *ret_op);
/* Completes all patches with an unknown outcome. The host calls it when it stops. */
void rf_fold_cancel(struct rf_fold_queue *queue);

#endif
