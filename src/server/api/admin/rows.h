/* What the routes of /admin/v1/tables/{name}/rows share. They move rows as they are stored, for `ringfort backup`. */
#ifndef RF_SERVER_API_ADMIN_ROWS_H
#define RF_SERVER_API_ADMIN_ROWS_H

#include "base/error.h"
#include "server/http/audit_lines.h"

/* The table that the path names. NULL: the exchange is answered, or another member performs it. */
const struct rf_table *rf_api_rows_table(struct rf_exchange *exchange, enum rf_audit_op op);
/* Says why an operation has failed, and names the replicas that it lacked. The code is that for the client. */
void rf_api_rows_failure(const struct rf_exchange *exchange, const struct rf_reply *reply,
                         struct rf_err *error);

#endif
