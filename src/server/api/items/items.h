/* The handlers of the item routes, and their shared helpers. server/api/api.h describes the contract of a handler. */
#ifndef RF_SERVER_API_ITEMS_ITEMS_H
#define RF_SERVER_API_ITEMS_ITEMS_H

#include "server/api/item_request.h"
#include "server/http/exchange.h"
#include "server/http/relay.h"

#define RF_NDJSON "application/x-ndjson"

/* The request headers that make retries of a write idempotent. */
struct rf_retry_headers {
    struct rf_slice key;      /* Idempotency-Key; `data` is NULL if the header is absent */
    uint64_t        stamp_us; /* Ringfort-Stamp; 0 if the header is absent */
};

/* item.c */
/* Parses the retry headers. Returns RF_OK, or RF_BAD_REQUEST with a message in *ret_why. */
enum rf_rc rf_api_take_retry(const struct rf_exchange *exchange, struct rf_retry_headers *ret_retry,
                             const char **ret_why);
void       rf_api_item_get(struct rf_exchange *exchange);
void       rf_api_item_put(struct rf_exchange *exchange); /* also PATCH */
void       rf_api_item_delete(struct rf_exchange *exchange);
/* /api/v1/tables/{table}/items/{key}: values are raw bytes, without JSON or base64. */
void rf_api_raw_get(struct rf_exchange *exchange);
void rf_api_raw_put(struct rf_exchange *exchange); /* also PATCH */
void rf_api_raw_delete(struct rf_exchange *exchange);
/* item_answer.c: turns the reply to an operation of item.c into the HTTP response. */
void rf_api_item_answer(struct rf_item_op *op, const struct rf_reply *reply);
/* Responds with the raw bytes of a value, and its TTL. @param value NULL if there is none; the status is then 204 */
void rf_api_answer_value(struct rf_item_op *op, const struct rf_slice *value, uint64_t expiry_ms,
                         const struct rf_http_field *etag);
/* Adds the header Ringfort-Time to the next response if the table accepts client-timestamped writes, and omits it otherwise. */
void rf_api_offer_time(struct rf_exchange *exchange, uint64_t table);
/* These two functions (in batch.c) finish any operation. They send the response, or store the operation's result if it is part of a batch.
 * @param extra additional fields as JSON text, or NULL
 * @param etag may be NULL */
void rf_api_item_result(struct rf_item_op *op, uint16_t status, struct rf_slice body,
                        const struct rf_http_field *etag);
void rf_api_item_problem(struct rf_item_op *op, enum rf_rc rc, const char *detail,
                         const char *extra);
/* NUL-terminates `extra` for rf_api_item_problem, and returns its text. Returns `otherwise` if out of memory. */
const char *rf_api_extra(struct rf_buf *extra, const char *otherwise);
/* Returns the current time for expiry checks: rf_shard_expiry_time_ms of the operation's shard. */
uint64_t rf_api_expiry_time_ms(const struct rf_item_op *op);
/* Appends a row of a listing as a JSON object. Returns RF_ITEM_NOT_FOUND if no value of the row is visible to clients. Any other error means that
 * the table's plugin has failed.
 * @param values if false, only key and version are written, and the row is a summary (format/summary.h) */
enum rf_rc rf_api_put_listed(struct rf_buf *body, const struct rf_item_op *op,
                             const struct rf_row *row, bool values);
/* probe.c */
void rf_api_probe(struct rf_exchange *exchange);
/* list.c */
void rf_api_list(struct rf_exchange *exchange);
/* Writes the response body for a page whose items are in op->result. */
typedef void rf_page_put(struct rf_buf *body, const struct rf_item_op *op);
struct rf_list_query;
/* Responds with one page of a listing, with values, formatted by `put`. Returns false and does nothing if the key range or cursor in `keys` is
 * not valid for the table. */
bool rf_api_list_as(struct rf_exchange *exchange, const struct rf_table *table,
                    const struct rf_list_query *keys, bool lines, rf_page_put *put);
/* Appends the JSON field "warning" if the role may read no key with the prefix. */
void rf_api_warn_of_prefix(struct rf_buf *body, const struct rf_role *role, struct rf_slice prefix);
/* index_query.c */
void rf_api_index_query(struct rf_exchange *exchange);
/* log.c */
/* A page of the change log ends after this many bytes of keys and versions. */
#define RF_LOG_PAGE_BYTES (512u * 1024)
struct rf_log_query {
    const struct rf_table           *table;
    const struct rf_role            *role;
    const struct rf_list_key        *prefix;
    const struct rf_change_position *position;
    uint64_t                         newer_than_ms;
};
/* Reads a page of this node's change log, and passes it to `caller` in the same form as a page from another node. Returns NULL if the log cannot be
 * read now. */
struct rf_log_read *rf_api_log_read(struct rf_shard_host *host, const struct rf_log_query *query,
                                    struct rf_relay_caller caller);
/* Detaches the caller from a read in progress, so that its page is discarded. NULL is allowed. */
void rf_api_log_forget(struct rf_log_read *read);
void rf_api_log(struct rf_exchange *exchange);
/* batch.c */
void rf_api_batch(struct rf_exchange *exchange);
/* For batches: turns one request into an operation, or into an error result if the request is rejected.
 * @param retry the batch's retry headers
 * @param number the operation's index in the batch */
void rf_api_make_op(struct rf_exchange *exchange, struct rf_item_op *op,
                    struct rf_item_request *item, struct rf_retry_headers retry, uint32_t number);
/* Checks that the headers declare a JSON body. Returns RF_OK, or RF_UNSUPPORTED_MEDIA with a message in *ret_why. */
enum rf_rc rf_api_check_json(const struct rf_exchange *exchange, const char **ret_why);
/* Fails a write whose condition is not met. @param tag the item's entity tag; "" if the item does not exist */
void rf_api_item_unmet(struct rf_item_op *op, const char *tag);
/* Computes the entity tag (ETag) of a row. It changes whenever anything that a client can read changes. */
void rf_api_tag(const struct rf_row *row, char ret_tag[RF_TAG_SIZE]);
/* watch.c: turns a read or listing into a long poll, which responds when the item or listing changes. Returns false if out of memory. */
bool rf_api_make_watch(struct rf_item_op *op, const struct rf_item_request *item);
/* Returns the deadline of a long poll. It is no later than the expiry of the access token, because the client must not see writes made after
 * that expiry. */
uint64_t rf_api_wait_ends_us(const struct rf_exchange *exchange, uint64_t wait_ms);
/* Call it when a long poll has finished a read. Returns true if the caller must not respond, because the client already has this version or the read
 * must be retried. The request then sleeps until the next read, or has already got its response.
 * @param tag the entity tag of what was read, if rc is RF_OK
 * @param expiry_ms when the result expires, and so changes without a write; 0 if never */
bool rf_api_watch_keeps_waiting(struct rf_item_op *op, enum rf_rc rc, const char *tag,
                                uint64_t expiry_ms);
/* conditional.c: makes a write conditional on the request's If-Match and If-None-Match headers. Returns false if out of memory. */
bool rf_api_make_conditional(struct rf_item_op *op);
/* patch.c: checks that the client and the table permit this update. Returns false with the error in `item`. */
bool rf_api_check_update(const struct rf_exchange *exchange, const struct rf_table *table,
                         struct rf_item_request *item, bool is_merge_patch);
/* Routes an update, or a conditional write with an idempotency key, through its item's queue. Returns false if out of memory. */
bool rf_api_make_patch(struct rf_item_op *op, const struct rf_item_request *item,
                       bool is_merge_patch);

#endif
