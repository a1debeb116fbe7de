/* Access control: who sends a request, and whether the role of that client allows it. A client proves its role with a bearer token
 * or with a certificate. */
#ifndef RF_SERVER_HTTP_ACCESS_H
#define RF_SERVER_HTTP_ACCESS_H

#include "config/tokens.h"

struct rf_exchange;

/* Checks the value of an Authorization header. RF_OK with the secret, which `auth` owns, or RF_UNAUTHENTICATED.
 * A secret that has expired is returned all the same, so that the caller can report it. Thread: any. */
RF_CHECKED struct rf_result rf_auth_check(const struct rf_auth *auth, struct rf_slice header,
                                          uint64_t wall_ms, const struct rf_secret **ret_secret);

/* Checks whether the client may use the exchange's route, and stores its name and its role in the exchange. Returns
 * RF_OK, RF_UNAUTHENTICATED or RF_FORBIDDEN with a sentence. Thread: that of the exchange's host. */
enum rf_rc rf_access_check(struct rf_exchange *exchange, char ret_detail[200]);

/* The principal for which the idempotency keys of this client hold. It is the same on a member to which the request is relayed; "" with
 * `auth: none`. To be called by the handler; the result is valid as long as the exchange. Thread: that of the exchange's host. */
const char *rf_access_writer(const struct rf_exchange *exchange);

/* Checks whether a role may do this with an item. To be called before anybody looks whether the table exists.
 * @param may RF_MAY_READ, RF_MAY_WRITE or RF_MAY_DELETE
 * @param key data NULL: of some item of the table
 * Returns RF_OK, or RF_FORBIDDEN with a sentence. Thread: any. */
enum rf_rc rf_access_item(const struct rf_role *role, enum rf_may may, const char *table,
                          struct rf_slice key, char ret_detail[256]);

#endif
