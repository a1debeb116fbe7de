/* Refuses requests above the rate of their role or table (host/control/rates.h), at a small part of the cost of other answers. Thread: that of the
 * exchange's host. Blocks: no. */
#ifndef RF_SERVER_HTTP_QUOTA_H
#define RF_SERVER_HTTP_QUOTA_H

#include "server/http/exchange.h"

/* The header field of a request that a member has passed on as a proxy (router.h). */
#define RF_PROXIED_FIELD "ringfort-proxied"

/* A request for items of the exchange's role. RF_OK, or RF_RATE_LIMITED with a sentence; the answer then has the header fields. */
enum rf_rc rf_quota_role(struct rf_exchange *exchange, char ret_detail[200]);
/* Admits or throttles a batch as a whole. It is admitted if each of its tables would admit one request. All its operations then count for
 * their tables and for the role, and make later requests wait. As rf_quota_role. */
enum rf_rc rf_quota_batch(struct rf_exchange *exchange, char ret_detail[200]);
/* An operation on the table. As rf_quota_role. */
enum rf_rc rf_quota_table(struct rf_exchange *exchange, const struct rf_table *table,
                          char ret_detail[200]);
/* Gives the answer that follows at once the fields RateLimit-Policy, RateLimit and Retry-After of another member's answer. The texts are
 * copied. If one is NULL, the answer gets none of them. */
void rf_quota_relay(struct rf_exchange *exchange, const char *policy, const char *state,
                    const char *retry);
/* Counts one more read of a request that is under way. False: the rate of the role or table allows none now. */
bool rf_quota_take(struct rf_shard_host *host, const char *role_name, const struct rf_table *table);

#endif
