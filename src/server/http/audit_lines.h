/* Produces a request's lines for the audit log (README.md). Each operation is noted before it runs, and each note becomes one line when the request
 * ends, whatever the outcome. Without audit.file, these functions record nothing. Thread: the exchange's. */
#ifndef RF_SERVER_HTTP_AUDIT_LINES_H
#define RF_SERVER_HTTP_AUDIT_LINES_H

#include "server/http/exchange.h"

/* The status logged for a request that ended without a response, as in nginx. */
#define RF_AUDIT_UNANSWERED 499u

enum rf_audit_op {
    /* These operations are logged if audit.read or audit.write names their table. */
    RF_AUDIT_GET,
    RF_AUDIT_PUT,
    RF_AUDIT_DELETE,
    RF_AUDIT_UPDATE,
    RF_AUDIT_LIST,
    RF_AUDIT_QUERY,
    RF_AUDIT_CHANGES,
    RF_AUDIT_LOG,
    RF_AUDIT_STATS,
    /* These operations are always logged. */
    RF_AUDIT_BACKUP,
    RF_AUDIT_RESTORE,
};

/* --- For handlers, before they start the work. Functions with a result return RF_OK, or an error code with a message in ret_detail. The code is
 * RF_AUDIT_BEHIND while the audit file cannot be written. */

/* Checks the client's permission as rf_access_item does, and notes the operation.
 * @param key its `data` is NULL for an operation on many items
 * @param ret_note receives the note's number for rf_audit_set_status; may be NULL */
enum rf_rc rf_audit_access(struct rf_exchange *exchange, enum rf_audit_op op, const char *table,
                           struct rf_slice key, uint32_t *ret_note, char ret_detail[256]);
/* Notes an operation on a table, for which the router has already checked the permission. */
enum rf_rc rf_audit_table(struct rf_exchange *exchange, enum rf_audit_op op, const char *table,
                          char ret_detail[200]);
/* Notes an administrative call. It also writes a line immediately, because the call may stop the node. */
enum rf_rc rf_audit_admin(struct rf_exchange *exchange, char ret_detail[200]);
/* Notes a request that is about to get 401 or 403 for a reason other than the permissions on an item. */
void rf_audit_refusal(struct rf_exchange *exchange);
/* Adds a field to the last note, unless the text is empty. The text must never be an item's value or a credential. */
void rf_audit_field(struct rf_exchange *exchange, const char *name, struct rf_slice text);
/* Like rf_audit_field, for a text that should be a name. A valid name is written without quotes. */
void rf_audit_name(struct rf_exchange *exchange, const char *field, const char *name);

/* --- For the outcome */

/* Records the number of items that the request has returned or stored. */
void rf_audit_set_count(struct rf_exchange *exchange, uint64_t n_items);
/* Records the status of one operation in a batch. @param note 0 if the operation has no note */
void rf_audit_set_status(struct rf_exchange *exchange, uint32_t note, uint16_t status);
/* Writes an audit line for each operation that was noted during the request, and frees the notes. */
void rf_audit_end(struct rf_exchange *exchange, uint16_t status);

#endif
