#include "config/token_expiry.h"

#include "base/assert.h"

#define WARN_MAX_MS (30 * RF_TOKEN_DAY_MS)
#define SHORT_LIVED_MS (10 * RF_TOKEN_DAY_MS)

uint64_t rf_expiry_warning_ms(uint64_t created_ms, uint64_t expires_ms)
{
    if (expires_ms == RF_TOKEN_LASTS || expires_ms < created_ms + SHORT_LIVED_MS) {
        return UINT64_MAX;
    }
    uint64_t quarter_ms = (expires_ms - created_ms) / 4;
    return expires_ms - (quarter_ms < WARN_MAX_MS ? quarter_ms : WARN_MAX_MS);
}

bool rf_token_needs_warning(const struct rf_auth *auth, uint32_t index, uint64_t now_ms)
{
    rf_assert(index < auth->tokens.n);
    const struct rf_token *token = &auth->tokens.list[index];
    bool has_successor = index != 0 && strcmp(auth->tokens.list[index - 1].id, token->id) == 0;
    return !auth->open && !has_successor &&
           now_ms >= rf_expiry_warning_ms(token->created_ms, token->expires_ms) &&
           now_ms < token->expires_ms + RF_TOKEN_KEPT_MS;
}

uint32_t rf_tokens_expiring(const struct rf_auth *auth, uint64_t now_ms,
                            const struct rf_token **ret_first, uint32_t max)
{
    uint32_t n = 0;
    for (uint32_t i = 0; i < auth->tokens.n; i++) {
        if (!rf_token_needs_warning(auth, i, now_ms)) {
            continue;
        }
        const struct rf_token *token = &auth->tokens.list[i];
        uint32_t               at = n < max ? n : max;
        for (; at != 0 && ret_first[at - 1]->expires_ms > token->expires_ms; at--) {
            if (at < max) {
                ret_first[at] = ret_first[at - 1];
            }
        }
        if (at < max) {
            ret_first[at] = token;
        }
        n++;
    }
    return n;
}
