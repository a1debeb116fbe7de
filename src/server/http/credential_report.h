/* Tells clients and operators about credentials that have stopped working, or soon will. The log lines are rate-limited.
 * Thread: that of the exchange's host. Blocks: no. */
#ifndef RF_SERVER_HTTP_CREDENTIAL_REPORT_H
#define RF_SERVER_HTTP_CREDENTIAL_REPORT_H

#include "config/tokens.h"

struct rf_exchange;

/* Explains and logs why the certificate that the client has shown gives it no role. */
void rf_report_certificate(const struct rf_exchange *exchange, char ret_detail[200]);
/* Logs, and tells the health check, if the valid certificate that gives the client its role expires soon. Sets the connection's
 * `expiry_check_ms`, before which no further call is needed. */
void rf_report_certificate_expiry(const struct rf_exchange *exchange);
/* Explains and logs that the secret has expired, or was retired by a rotation. @param secret belongs to the host's rf_auth */
void rf_report_expired_secret(const struct rf_exchange *exchange, const struct rf_secret *secret,
                              char ret_detail[200]);
/* Logs that a client still uses the previous secret of a rotated token. @param secret belongs to the host's rf_auth */
void rf_report_previous_secret(const struct rf_exchange *exchange, const struct rf_secret *secret);

#endif
