/* Versions that a store received lately by repair. A strong read may write a row to a replica before the message
 * of the row's own coordinator arrives, and the next write of the key may replace it there. The answer to that
 * message must then be that the row was stored. A refusal would mean that no read saw the row on this replica, and
 * the coordinator would stamp it again (D7). The list is lost at a restart: messages to the former process do not
 * reach the new one. */
#ifndef RF_STORE_API_REPAIR_MEMO_H
#define RF_STORE_API_REPAIR_MEMO_H

#include "store_api/store_op.h"

/* Reads that repair the same store within a write's time limit; when there are more, the answer is
 * that this replica cannot tell. */
#define RF_REPAIRS_KEPT 256u

struct rf_repair_memo {
    struct rf_version list[RF_REPAIRS_KEPT];
    uint32_t          next;
    uint64_t          forgotten_hlc; /* the newest that is no longer in the list */
};

static inline void rf_repair_memo_note(struct rf_repair_memo *memo, struct rf_version version)
{
    struct rf_version *place = &memo->list[memo->next++ % RF_REPAIRS_KEPT];
    memo->forgotten_hlc = place->hlc > memo->forgotten_hlc ? place->hlc : memo->forgotten_hlc;
    *place = version;
}

/* The answer to a row that is older than the stored one: NEWER; STORED when a repair had brought it before; FAILED
 * when the list does not reach back far enough. */
static inline enum rf_store_status rf_repair_memo_refusal(const struct rf_repair_memo *memo,
                                                          struct rf_version            version)
{
    for (uint32_t i = 0; i < RF_REPAIRS_KEPT; i++) {
        if (memo->list[i].hlc == version.hlc && memo->list[i].writer == version.writer) {
            return RF_STORE_STORED;
        }
    }
    return version.hlc <= memo->forgotten_hlc ? RF_STORE_FAILED : RF_STORE_NEWER;
}

#endif
