/* One question to a conflict plugin, and the check of its answer. Thread: any. Blocks: for the processor time of two
 * calls at most. */
#ifndef RF_PLUGINS_CALL_CONFLICT_ASK_H
#define RF_PLUGINS_CALL_CONFLICT_ASK_H

#include "store_api/store_op.h"
#include "plugins/call/guard.h"

/* Either some of the values that the plugin got, or a new one. */
struct rf_conflict_reply {
    bool           *keeps; /* one for each value */
    uint32_t        n_kept;
    struct rf_blob *value;      /* NULL: `keeps` counts. After BAD_VALUE: the plugin's text */
    bool            is_refused; /* BAD_VALUE was RF_REFUSED */
    uint8_t         reason;     /* of that: enum rf_reason, unchecked; 0: none */
    bool     removes; /* of `update`, whose `value` is NULL also when the item stays as it is */
    uint64_t ttl_s;
};

/* Calls `merge`, `change`, `show` or `update`; again with more room when the answer needs it. A wrong answer counts as a failure of
 * the plugin (rf_guard_blame). @param in `scratch` and `arena` are set by this function.
 * FOUND: the reply counts. Others: BAD_VALUE (with a text), TOO_MANY, NEEDS_ALL, PLUGIN_FAILED, PLUGIN_OFF, FAILED (no
 * memory). ret_reply is to be freed with rf_conflict_reply_fini in any case. */
enum rf_store_status rf_conflict_ask(struct rf_plugin_use *use, enum rf_operation operation,
                                     struct rf_conflict_in    *in,
                                     struct rf_conflict_reply *ret_reply);
/* The same for `merge` of a plugin with RF_MERGES, which must leave exactly one value. */
enum rf_store_status rf_conflict_ask_for_one(struct rf_plugin_use *use, struct rf_conflict_in *in,
                                             struct rf_conflict_reply *ret_reply);
void                 rf_conflict_reply_fini(struct rf_conflict_reply *reply);

#endif
