/* The routes of the server. Their handlers are in items/items.h, admin/admin.h, and here. Each handler finishes its exchange, now or
 * later; the router has checked method, credential, Accept and the size of the body. Thread: that of the exchange's host. */
#ifndef RF_SERVER_API_API_H
#define RF_SERVER_API_API_H

#include "server/http/exchange.h"

/* routes.c: all routes of the server. */
extern const struct rf_routes rf_routes;
/* openapi.c: appends them as an OpenAPI document. Without memory, body->failed is set. */
void rf_routes_json(struct rf_buf *body);

/* console.c */
void rf_api_console(struct rf_exchange *exchange);

/* openapi.c */
void rf_api_openapi(struct rf_exchange *exchange);

#endif
