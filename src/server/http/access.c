#include "server/http/access.h"

#include <openssl/crypto.h>
#include <stdio.h>

#include "base/assert.h"
#include "io/crypto.h"
#include "server/http/connection.h"
#include "server/http/credential_report.h"

struct rf_result rf_auth_check(const struct rf_auth *auth, struct rf_slice header, uint64_t wall_ms,
                               const struct rf_secret **ret_secret)
{
    static const char scheme[] = "bearer ";
    uint8_t           hash[32];
    size_t            skip = sizeof(scheme) - 1;
    for (size_t i = 0; i < skip && header.size > skip; i++) { /* in any case: RFC 9110, 11.1 */
        uint8_t c = header.data[i];
        if ((c >= 'A' && c <= 'Z' ? c + 32 : c) != scheme[i]) {
            return rf_result(RF_UNAUTHENTICATED);
        }
    }
    if (header.size <= skip) {
        return rf_result(RF_UNAUTHENTICATED);
    }
    rf_sha256(rf_slice(header.data + skip, header.size - skip), hash);
    *ret_secret = rf_auth_find(auth, hash);
    return rf_result(
        *ret_secret != NULL && (*ret_secret)->expires_ms > wall_ms ? RF_OK : RF_UNAUTHENTICATED);
}

/* The role that the client's certificate has; "": none. Another member names it when it hands over a request (relay.h). */
static const char *certified_role(const struct rf_exchange *exchange)
{
    struct rf_http_conn *http = exchange->conn;
    struct rf_slice      role = rf_http_header(exchange->request, "ringfort-role");
    if (http->is_member) {
        snprintf(http->role, sizeof(http->role), "%.*s",
                 role.size < sizeof(http->role) ? (int)role.size : 0,
                 role.data == NULL ? "" : (const char *)role.data);
    }
    return http->role;
}

/* A browser shows its certificate on behalf of every page, and names the page. It also marks the requests of this server's own
 * page, the console; scripts cannot set that header. */
static bool is_of_other_page(const struct rf_http_request *request)
{
    return rf_http_header(request, "origin").data != NULL &&
           !rf_slice_is(rf_http_header(request, "sec-fetch-site"), "same-origin");
}

/* Has the client shown a certificate that gave it no role in the handshake? */
static bool has_useless_certificate(const struct rf_http_conn *http)
{
    const SSL *ssl = rf_conn_ssl(http->conn);
    return !http->is_member && http->role[0] == 0 && ssl != NULL &&
           SSL_get0_peer_certificate(ssl) != NULL;
}

/* Finds out who the client is. The user of the unix socket goes before a header, and that before the certificate of the connection. */
static enum rf_rc identify(struct rf_exchange *exchange, char ret_detail[200])
{
    const struct rf_auth   *auth = exchange->host->live.auth;
    struct rf_slice         header = rf_http_header(exchange->request, "authorization");
    struct rf_time          now = rf_loop_now(&exchange->host->base.loop);
    uint64_t                cluster_ms = rf_shard_expiry_time_ms(exchange->host->shard, now);
    const struct rf_secret *secret = NULL;
    const char             *role = certified_role(exchange);
    char                   *principal = exchange->principal; /* a copy: tokens may be loaded anew */
    if (exchange->conn->is_local) {
        snprintf(principal, sizeof(exchange->principal), "uid:%u", exchange->conn->uid);
        role = "admin";
    } else if (auth->open) {
        snprintf(principal, sizeof(exchange->principal), "open");
        role = "admin";
    } else if (header.data == NULL && role[0] != 0 && !is_of_other_page(exchange->request)) {
        exchange->expires_ms = exchange->conn->role_end_ms;
        /* A revocation ends the role by this node's own clock. */
        if (exchange->expires_ms != 0 &&
            (exchange->expires_ms <= now.wall_ms || exchange->expires_ms <= cluster_ms)) {
            rf_report_certificate(exchange, ret_detail);
            return RF_UNAUTHENTICATED;
        }
        if (exchange->expires_ms != 0 && now.wall_ms >= exchange->conn->expiry_check_ms) {
            rf_report_certificate_expiry(exchange);
        }
        snprintf(principal, sizeof(exchange->principal), "role:%.58s", role); /* of a certificate */
    } else if (rf_ok(rf_auth_check(auth, header, cluster_ms, &secret))) {
        const struct rf_token *token = rf_auth_token(auth, secret);
        _Static_assert(sizeof(token->id) <= sizeof(exchange->principal), "an id fits");
        memcpy(principal, token->id, sizeof(token->id));
        role = token->role;
        exchange->expires_ms = secret->expires_ms == RF_TOKEN_LASTS
                                   ? RF_TOKEN_LASTS
                                   : now.wall_ms + (secret->expires_ms - cluster_ms);
        if (secret->is_previous) {
            rf_report_previous_secret(exchange, secret);
        }
    } else if (header.data != NULL && rf_shard_view(exchange->host->shard) == NULL) {
        return RF_STARTING; /* it does not know the tokens of the cluster yet */
    } else if (secret != NULL) {
        rf_report_expired_secret(exchange, secret, ret_detail);
        return RF_UNAUTHENTICATED;
    } else if (header.data == NULL && has_useless_certificate(exchange->conn)) {
        exchange->expires_ms = 1; /* as for a revoked one, which closes the connection */
        rf_report_certificate(exchange, ret_detail);
        return RF_UNAUTHENTICATED;
    } else {
        snprintf(ret_detail, 200, "%s",
                 header.data == NULL ? "send Authorization: Bearer <token>"
                                     : "the token is not known, or has expired");
        return RF_UNAUTHENTICATED;
    }
    exchange->role = rf_tokens_role(&auth->tokens, role);
    if (exchange->role == NULL && rf_shard_view(exchange->host->shard) == NULL) {
        return RF_STARTING; /* nor does it know the roles */
    }
    if (exchange->role == NULL) {
        snprintf(ret_detail, 200, "the cluster has no role '%s'", role);
        return RF_FORBIDDEN;
    }
    return RF_OK;
}

enum rf_rc rf_access_check(struct rf_exchange *exchange, char ret_detail[200])
{
    static const struct {
        uint32_t    may; /* one of these bits */
        const char *text;
    } needs[] = {
        [RF_RIGHT_ITEMS] = {RF_MAY_READ | RF_MAY_WRITE | RF_MAY_DELETE, "use items"},
        [RF_RIGHT_MONITOR] = {RF_MAY_MONITOR, "monitor the cluster"},
        [RF_RIGHT_BACKUP] = {RF_MAY_BACKUP, "back up the cluster"},
        [RF_RIGHT_ADMIN] = {RF_MAY_ADMIN, "administer the cluster"},
    };
    enum rf_right right = exchange->route->right;
    rf_assert(exchange->conn != NULL && right <= RF_RIGHT_ADMIN);
    exchange->role = NULL; /* that of an earlier check may be gone */
    enum rf_rc rc = right == RF_RIGHT_NONE ? RF_OK : identify(exchange, ret_detail);
    if (rc == RF_OK && right != RF_RIGHT_NONE && (exchange->role->may & needs[right].may) == 0) {
        snprintf(ret_detail, 200, "the role '%s' may not %s", exchange->role->name,
                 needs[right].text);
        rc = RF_FORBIDDEN;
    }
    return rc;
}

const char *rf_access_writer(const struct rf_exchange *exchange)
{
    rf_assert(exchange->conn != NULL);
    if (exchange->host->live.auth->open) {
        return "";
    }
    /* Another member knows a client of the unix socket only by its role, like one with a certificate. */
    return exchange->conn->is_local ? "role:admin" : exchange->principal;
}

enum rf_rc rf_access_item(const struct rf_role *role, enum rf_may may, const char *table,
                          struct rf_slice key, char ret_detail[256])
{
    rf_assert(role != NULL && table[0] != 0);
    const char *verb = may == RF_MAY_READ ? "read" : may == RF_MAY_WRITE ? "write" : "delete";
    if ((role->may & (uint32_t)may) == 0 || !rf_role_has_table(role, table)) {
        snprintf(ret_detail, 256, "the role '%s' may not %s items of the table '%s'", role->name,
                 verb, table);
        return RF_FORBIDDEN;
    }
    if (key.data != NULL && !rf_role_has_key(role, key)) {
        snprintf(ret_detail, 256, "the role '%s' may not %s items of the table '%s' with this key",
                 role->name, verb, table);
        return RF_FORBIDDEN;
    }
    return RF_OK;
}
