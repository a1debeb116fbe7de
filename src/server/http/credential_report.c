#include "server/http/credential_report.h"

#include <stdio.h>

#include "base/hash.h"
#include "base/log.h"
#include "config/spelling.h"
#include "config/token_expiry.h"
#include "io/tls_info.h"
#include "server/http/connection.h"

#define MINUTE_S 60u
#define HOUR_MS 3600000u
#define CERTIFICATES_PER_MINUTE 10u /* log lines of one thread */

/* Logs a line about the client's certificate, unless the limiter has had too many in this minute. Returns whether it did.
 * @param text is worded to follow "the certificate" */
static bool log_certificate(const struct rf_exchange *exchange, struct rf_failure_log *log,
                            const char *event, const char *text)
{
    uint64_t minute_s =
        rf_loop_now(&exchange->host->base.loop).mono_us / 1000000 / MINUTE_S * MINUTE_S;
    log->n_logged = minute_s == log->second ? log->n_logged : 0;
    log->second = minute_s;
    if (log->n_logged == CERTIFICATES_PER_MINUTE) {
        log->left_out++;
        return false;
    }
    const SSL    *ssl = rf_conn_ssl(exchange->conn->conn);
    struct rf_buf serial = {0};
    char          name[RF_TLS_NAME_SIZE];
    rf_tls_put_serial(ssl, &serial);
    rf_tls_common_name(SSL_get0_peer_certificate(ssl), name);
    rf_log(RF_LOG_WARN, event,
           "remote=%s name=\"%s\" serial=\"%.*s\" left_out=%llu text=\"the certificate %s\"",
           rf_conn_remote(exchange->conn->conn), name, (int)(serial.size < 64 ? serial.size : 64),
           serial.data == NULL ? "" : (const char *)serial.data, (unsigned long long)log->left_out,
           text);
    log->n_logged++;
    log->left_out = 0;
    rf_buf_fini(&serial);
    return true;
}

void rf_report_certificate(const struct rf_exchange *exchange, char ret_detail[200])
{
    const struct rf_http_conn *http = exchange->conn;
    const SSL                 *ssl = rf_conn_ssl(http->conn);
    char                       text[128];
    if (http->role_end_ms == 1) {
        snprintf(text, sizeof(text), "is revoked, or its CA is no longer trusted");
    } else if (http->role_end_ms != 0) {
        char end[32];
        rf_spelling_write_instant((int64_t)http->role_end_ms, end);
        snprintf(text, sizeof(text), "has expired: it was valid until %s", end);
    } else {
        rf_tls_explain_client(ssl, exchange->host->base.server->config.cluster.name, text);
    }
    snprintf(ret_detail, 200, "the client certificate %s; connect with a valid one", text);
    (void)log_certificate(exchange, &exchange->host->clients->refused_certificates,
                          "client_certificate_refused", text);
}

/* Logs each certificate once an hour, so that a client with many connections does not crowd out the others. */
static void log_expiring_certificate(const struct rf_exchange *exchange, uint64_t now_ms)
{
    struct rf_clients *clients = exchange->host->clients;
    struct rf_buf      serial = {0};
    char               end[32], text[128];
    rf_tls_put_serial(rf_conn_ssl(exchange->conn->conn), &serial);
    uint64_t hash = rf_hash64(rf_buf_slice(&serial), now_ms / HOUR_MS);
    rf_buf_fini(&serial);
    uint64_t *logged =
        &clients->logged_certificates[hash % (sizeof(clients->logged_certificates) / sizeof(hash))];
    if (*logged == hash) {
        return;
    }
    rf_spelling_write_instant((int64_t)exchange->conn->role_end_ms, end);
    snprintf(text, sizeof(text), "expires at %s, and the client then gets 401; renew it", end);
    if (log_certificate(exchange, &clients->expiring_certificates, "client_certificate_expires",
                        text)) {
        *logged = hash;
    }
}

void rf_report_certificate_expiry(const struct rf_exchange *exchange)
{
    struct rf_http_conn *http = exchange->conn;
    uint64_t             now_ms = rf_loop_now(&exchange->host->base.loop).wall_ms;
    uint64_t start_ms = rf_tls_start_ms(SSL_get0_peer_certificate(rf_conn_ssl(http->conn)));
    http->expiry_check_ms = rf_expiry_warning_ms(start_ms, http->role_end_ms);
    if (now_ms >= http->expiry_check_ms) {
        http->expiry_check_ms = now_ms + MINUTE_S * UINT64_C(1000);
        atomic_store(&exchange->host->base.server->expiring_certificate_ms, now_ms);
        log_expiring_certificate(exchange, now_ms);
    }
}

/* Logs the use of a secret, unless any thread has done so within the last minute. */
static void log_secret(const struct rf_exchange *exchange, const struct rf_secret *secret,
                       const char *event, const char *text)
{
    struct rf_auth   *auth = exchange->host->live.auth;
    _Atomic uint64_t *logged_s = &auth->secrets[secret - auth->secrets].logged_s;
    uint64_t          now_s = rf_loop_now(&exchange->host->base.loop).wall_ms / 1000;
    uint64_t          last_s = atomic_load_explicit(logged_s, memory_order_relaxed);
    uint64_t          end_s = secret->expires_ms / 1000;
    bool              is_due = now_s - last_s >= MINUTE_S || (last_s < end_s && now_s >= end_s);
    if (is_due && atomic_compare_exchange_strong(logged_s, &last_s, now_s)) {
        char end[32];
        rf_spelling_write_instant((int64_t)secret->expires_ms, end);
        rf_log(RF_LOG_WARN, event, "token=\"%s\" remote=%s expires=%s text=\"%s\"",
               rf_auth_token(auth, secret)->id, rf_conn_remote(exchange->conn->conn), end, text);
    }
}

void rf_report_expired_secret(const struct rf_exchange *exchange, const struct rf_secret *secret,
                              char ret_detail[200])
{
    char end[32];
    rf_spelling_write_instant((int64_t)secret->expires_ms, end);
    snprintf(
        ret_detail, 200,
        secret->is_previous
            ? "the token was rotated, and this secret has expired: it was valid until %s; use the new one"
            : "the token has expired: it was valid until %s",
        end);
    log_secret(exchange, secret, "token_refused", ret_detail);
}

void rf_report_previous_secret(const struct rf_exchange *exchange, const struct rf_secret *secret)
{
    log_secret(
        exchange, secret, "previous_secret_used",
        "the token was rotated; give this client the new secret before the previous one expires");
}
