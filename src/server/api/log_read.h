/* Reads of this node's change log, for the change feed and for `ringfort backup log`. They wait in a queue, and run in libuv's thread pool.
 * Thread: that of the request, unless stated otherwise. */
#ifndef RF_SERVER_API_LOG_READ_H
#define RF_SERVER_API_LOG_READ_H

#include "server/api/ask.h"
#include "server/api/query.h"
#include "storage/wal/change_reader.h"

#define RF_KEEPS_NO_LOG                                                                            \
    "keeps no change log: set storage.change_log in its configuration, and restart it"

/* The first member of a route's own state. The route sets `read.each`, whose argument is this struct, and `write_page`. */
struct rf_log_read {
    struct rf_api_ask     ask;
    struct rf_change_read read;
    uint64_t              newer_than_ms;
    uint64_t              n_records; /* on the page, for the audit log */
    /* Writes ask.body, and calls rf_log_read_records to do so. Thread: one of the pool. */
    void (*write_page)(struct rf_log_read *self);
    struct rf_thread *thread; /* set when the read is queued */

    /* Private to log_read.c. */
    uv_work_t           work;
    struct rf_log_read *next;
    void (*then)(struct rf_log_read *self);
};

/* Parses the parameters `member`, `position` and `newer_than`.
 * @param ret_member empty if the request is for this node's log
 * @param usage the message for a malformed parameter
 * @return NULL, or an error message */
const char *rf_log_read_parse(struct rf_log_read *self, const struct rf_query *query,
                              const char *usage, char ret_member[RF_NAME_MAX + 1]);
/* Forwards the request to the named node. If the result is RF_OK, that node provides the response. */
enum rf_rc rf_log_read_relay(struct rf_exchange *exchange, const char *member,
                             char ret_detail[256]);
/* Returns RF_OK, or RF_CHANGE_LOG_OFF with a message. */
enum rf_rc rf_log_read_check(const struct rf_server *server, char ret_detail[256]);

/* Queues a read whose page is the response to its exchange. */
void rf_log_read_answer(struct rf_log_read *self);
/* Queues a read, and calls `then` when its page is written. Returns false if too many reads are already waiting. */
bool rf_log_read_queue(struct rf_log_read *self, struct rf_thread *thread,
                       void (*then)(struct rf_log_read *self));

/* For `write_page`: passes the records to `read.each`. After a failure it empties the body, sets the error, and returns false. */
bool rf_log_read_records(struct rf_log_read *self);
/* For `write_page`: appends the position after the records, in the form that the parameter takes. */
void rf_log_read_put_position(const struct rf_log_read *self, struct rf_buf *text);

#endif
