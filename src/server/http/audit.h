/* The audit trail: who has asked for what, and how it ended. Its lines are printed at every log level. Thread: that of the exchange. */
#ifndef RF_SERVER_HTTP_AUDIT_H
#define RF_SERVER_HTTP_AUDIT_H

#include "server/http/exchange.h"

/* For each admin request that is not a GET or whose route is `audited`, and each one that a known client has no right to. */
void rf_audit_call(struct rf_exchange *exchange);
/* Does nothing for other requests. */
void rf_audit_result(const struct rf_exchange *exchange, uint16_t status);

#endif
