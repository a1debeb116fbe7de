/* Removes expired access tokens and retired secrets from the cluster map, and logs the tokens that expire soon.
 *
 * An expired token is kept for RF_TOKEN_KEPT_MS, unless it is in the way of a change. The removal is then part of that change, so that
 * the change cannot fail because of it. Expiry is judged by the time that a majority has confirmed, because one node's clock may be
 * far ahead. Thread: control. Blocks: no. */
#ifndef RF_SERVER_HOST_CONTROL_EXPIRED_TOKENS_H
#define RF_SERVER_HOST_CONTROL_EXPIRED_TOKENS_H

#include "core/event.h"

struct rf_control_host;

struct rf_expired_tokens {
    bool     is_asking;  /* a removal is in progress */
    uint64_t retry_us;   /* no removal is proposed before this time */
    uint64_t warn_us;    /* when the log warns again of the same tokens */
    uint32_t n_expiring; /* tokens that needed a warning at the last tick */
};

/* Appends the digests (as for rf_map_remove_rights) of the expired tokens that are removed together with this change of a role or token. */
void rf_expired_tokens_select(const struct rf_control_host *host, const struct rf_map_entry *right,
                              struct rf_buf *digests);
/* Call it about once a second, once the node has a view. */
void rf_expired_tokens_tick(struct rf_control_host *host);

#endif
