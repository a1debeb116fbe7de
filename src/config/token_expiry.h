/* Which credentials an operator must be warned of, because they expire soon. Thread: any. Blocks: no. */
#ifndef RF_CONFIG_TOKEN_EXPIRY_H
#define RF_CONFIG_TOKEN_EXPIRY_H

#include "config/tokens.h"

#define RF_TOKEN_DAY_MS (UINT64_C(86400) * 1000)
/* An expired token, or a retired secret, stays in the cluster map for so long, so that an operator can see why a client gets 401. */
#define RF_TOKEN_KEPT_MS (7 * RF_TOKEN_DAY_MS)

/* When the warnings about a token or client certificate begin: with the last quarter of its lifetime, but at most 30 days before it
 * expires. UINT64_MAX: never, because it was issued for less than 10 days, or does not expire.
 * @param created_ms 0 if it is unknown, which gives the whole 30 days */
uint64_t rf_expiry_warning_ms(uint64_t created_ms, uint64_t expires_ms);

/* Does token number `index` of `auth` need a warning? It does from rf_expiry_warning_ms until RF_TOKEN_KEPT_MS after it has expired,
 * unless it has a successor: another token with the same id that lasts longer. */
bool rf_token_needs_warning(const struct rf_auth *auth, uint32_t index, uint64_t now_ms);

/* Finds the tokens that need a warning, both of the cluster map and of the tokens file, and returns their number.
 * @param ret_first gets the `max` of them that expire first, in that order. They belong to `auth`, and may have expired already. */
uint32_t rf_tokens_expiring(const struct rf_auth *auth, uint64_t now_ms,
                            const struct rf_token **ret_first, uint32_t max);

#endif
