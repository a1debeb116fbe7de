/* The lines that a request leaves in the audit file (README.md). What it wants is noted before the work, and each note becomes one line
 * when the request ends, however it ends. Without audit.file all these functions do nothing. Thread: that of the exchange. */
#ifndef RF_SERVER_HTTP_AUDIT_LINES_H
#define RF_SERVER_HTTP_AUDIT_LINES_H

#include "server/http/exchange.h"

#define RF_AUDIT_UNANSWERED 499u /* the status of what has ended without an answer, as in nginx */

enum rf_audit_op {
    /* These have a line if audit.read or audit.write names their table. */
    RF_AUDIT_GET,
    RF_AUDIT_PUT,
    RF_AUDIT_DELETE,
    RF_AUDIT_UPDATE,
    RF_AUDIT_LIST,
    RF_AUDIT_CHANGES,
    RF_AUDIT_LOG,
    RF_AUDIT_STATS,
    /* These always have one. */
    RF_AUDIT_BACKUP,
    RF_AUDIT_RESTORE,
};

/* --- For the handler, before it begins. The results: RF_OK, or a problem with a sentence, which is RF_AUDIT_BEHIND while the file takes
 * no lines. */

/* Checks the client's right as rf_access_item does, and notes the operation. @param key data NULL: it is about many items
 * @param ret_note for rf_audit_set_status; may be NULL */
enum rf_rc rf_audit_access(struct rf_exchange *exchange, enum rf_audit_op op, const char *table,
                           struct rf_slice key, uint32_t *ret_note, char ret_detail[256]);
/* Notes an operation on a table whose right the route has checked. */
enum rf_rc rf_audit_table(struct rf_exchange *exchange, enum rf_audit_op op, const char *table,
                          char ret_detail[200]);
/* Notes an administrative call, which also has a line at once: its work may end the node. */
enum rf_rc rf_audit_admin(struct rf_exchange *exchange, char ret_detail[200]);
/* Notes a request that is about to get 401 or 403 for something else than an item. */
void rf_audit_refusal(struct rf_exchange *exchange);
/* Adds a field to the last note, unless the text is empty. It must be no value and no credential. */
void rf_audit_field(struct rf_exchange *exchange, const char *name, struct rf_slice text);
/* The same for what should be a name, and then needs no quotes. */
void rf_audit_name(struct rf_exchange *exchange, const char *field, const char *name);

/* --- For the outcome */

/* The number of items on the page. */
void rf_audit_set_count(struct rf_exchange *exchange, uint64_t n_items);
/* The status of one operation of a batch. @param note 0: it has none */
void rf_audit_set_status(struct rf_exchange *exchange, uint32_t note, uint16_t status);
/* Makes lines of the notes, and frees them. */
void rf_audit_end(struct rf_exchange *exchange, uint16_t status);

#endif
