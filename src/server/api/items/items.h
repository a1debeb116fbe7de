/* The handlers of the routes for items, and what they share. server/api/api.h has the contract of a handler. */
#ifndef RF_SERVER_API_ITEMS_ITEMS_H
#define RF_SERVER_API_ITEMS_ITEMS_H

#include "server/api/item_request.h"
#include "server/http/exchange.h"
#include "server/http/relay.h"

#define RF_NDJSON "application/x-ndjson"

/* What makes all tries of a request one write. */
struct rf_retry_headers {
    struct rf_slice key;      /* Idempotency-Key; data NULL: none */
    uint64_t        stamp_us; /* Ringfort-Stamp; 0: none */
};

/* item.c */
/* RF_OK, or RF_BAD_REQUEST with a sentence. */
enum rf_rc rf_api_take_retry(const struct rf_exchange *exchange, struct rf_retry_headers *ret_retry,
                             const char **ret_why);
void       rf_api_item_get(struct rf_exchange *exchange);
void       rf_api_item_put(struct rf_exchange *exchange); /* also PATCH */
void       rf_api_item_delete(struct rf_exchange *exchange);
/* /api/v1/tables/{table}/items/{key}: values travel as they are. */
void rf_api_raw_get(struct rf_exchange *exchange);
void rf_api_raw_put(struct rf_exchange *exchange); /* also PATCH */
void rf_api_raw_delete(struct rf_exchange *exchange);
/* item_answer.c: the reply to an operation of item.c. */
void rf_api_item_answer(struct rf_item_op *op, const struct rf_reply *reply);
/* Answers with the bytes of a value, and its time to live. @param value NULL: there is none, and the answer is 204 */
void rf_api_answer_value(struct rf_item_op *op, const struct rf_slice *value, uint64_t expiry_ms,
                         const struct rf_http_field *etag);
/* Gives the next answer the header Ringfort-Time if clients may stamp their writes to the table, and takes it away otherwise. */
void rf_api_offer_time(struct rf_exchange *exchange, uint64_t table);
/* batch.c defines these two for all operations. They answer the request, or store the operation's result if it belongs to a
 * batch. @param extra further members as JSON text; NULL: none @param etag NULL: none */
void rf_api_item_result(struct rf_item_op *op, uint16_t status, struct rf_slice body,
                        const struct rf_http_field *etag);
void rf_api_item_problem(struct rf_item_op *op, enum rf_rc rc, const char *detail,
                         const char *extra);
/* Ends the text in `extra`, for rf_api_item_problem. Returns it; without memory `otherwise`. */
const char *rf_api_extra(struct rf_buf *extra, const char *otherwise);
/* The present time, as rf_shard_expiry_time_ms gives it for the operation's shard. */
uint64_t rf_api_expiry_time_ms(const struct rf_item_op *op);
/* Appends a row of a listing as an object. RF_ITEM_NOT_FOUND: a reader gets nothing of it. Else the plugin of its table fails.
 * @param values or only key and version: the row is a summary then (format/summary.h) */
enum rf_rc rf_api_put_listed(struct rf_buf *body, const struct rf_item_op *op,
                             const struct rf_row *row, bool values);
/* list.c */
void rf_api_list(struct rf_exchange *exchange);
/* Writes the body of a page, whose items are in op->result. */
typedef void rf_page_put(struct rf_buf *body, const struct rf_item_op *op);
struct rf_list_query;
/* Answers with a full page of items and values in another form. False: the keys do not fit the table, and nothing was done. */
bool rf_api_list_as(struct rf_exchange *exchange, const struct rf_table *table,
                    const struct rf_list_query *keys, bool lines, rf_page_put *put);
/* Appends the member "warning" if the role may read no key with the prefix. */
void rf_api_warn_of_prefix(struct rf_buf *body, const struct rf_role *role, struct rf_slice prefix);
/* log.c */
#define RF_LOG_PAGE_BYTES (512u * 1024) /* of keys and versions, after which a page ends */
#define RF_KEEPS_NO_LOG                                                                            \
    "keeps no change log: set storage.change_log in its configuration, and restart it"
struct rf_log_query {
    const struct rf_table           *table;
    const struct rf_role            *role;
    const struct rf_list_key        *prefix;
    const struct rf_change_position *position;
    uint64_t                         newer_than_ms;
};
/* Gives the caller a page of this node's log, as another member's would come. NULL: it cannot be read now. */
struct rf_log_read *rf_api_log_read(struct rf_shard_host *host, const struct rf_log_query *query,
                                    struct rf_relay_caller caller);
/* The page of a read that is still under way goes to nobody. NULL is allowed. */
void rf_api_log_forget(struct rf_log_read *read);
void rf_api_log(struct rf_exchange *exchange);
/* batch.c */
void rf_api_batch(struct rf_exchange *exchange);
/* For it: makes an operation of a request, or its result when that is refused. @param retry of the batch
 * @param number of the operation in it */
void rf_api_make_op(struct rf_exchange *exchange, struct rf_item_op *op,
                    struct rf_item_request *item, struct rf_retry_headers retry, uint32_t number);
/* Is the body JSON by its headers? RF_OK, or RF_UNSUPPORTED_MEDIA with a sentence. */
enum rf_rc rf_api_check_json(const struct rf_exchange *exchange, const char **ret_why);
/* The condition of a write does not hold. @param tag of the item; "": there is none */
void rf_api_item_unmet(struct rf_item_op *op, const char *tag);
/* The entity tag of the row: changes with everything that a reader could get. */
void rf_api_tag(const struct rf_row *row, char ret_tag[RF_TAG_SIZE]);
/* watch.c: the operation, a read or a listing, is answered when the item or the list changes. False: no memory. */
bool rf_api_make_watch(struct rf_item_op *op, const struct rf_item_request *item);
/* A wait ends when its token expires at the latest: the client must not see what is written later. */
uint64_t rf_api_wait_ends_us(const struct rf_exchange *exchange, uint64_t wait_ms);
/* Such an operation has read. True: the client knows that already, or the read is to be tried again: the request rests until the
 * next read, or has its answer. @param tag of what was read, with RF_OK @param expiry_ms when that changes by itself; 0: never */
bool rf_api_watch_rests(struct rf_item_op *op, enum rf_rc rc, const char *tag, uint64_t expiry_ms);
/* conditional.c: the operation, a write, is performed when the exchange's precondition holds. False: no memory. */
bool rf_api_make_conditional(struct rf_item_op *op);
/* patch.c: may the client update this table in this way? False: `item` has the problem. */
bool rf_api_check_update(const struct rf_exchange *exchange, const struct rf_table *table,
                         struct rf_item_request *item, bool is_merge_patch);
/* The operation goes through its item's queue: an update, or a write with a condition and a key. False: no memory. */
bool rf_api_make_patch(struct rf_item_op *op, const struct rf_item_request *item,
                       bool is_merge_patch);

#endif
