/* Parses one input record of `import` into an item. Keys and base64 values are passed on as written, and the node validates them.
 * Thread: any. Blocks: no. */
#ifndef RF_CLI_IMPORT_IMPORT_ITEM_H
#define RF_CLI_IMPORT_IMPORT_ITEM_H

#include "base/buf.h"

#define RF_IMPORT_WHY 512u
#define RF_IMPORT_VALUES_MAX 1000u /* most siblings of one item, which must fit into one batch */

/* One value of an item. The slices include their quotes, and have size 0 if the member is absent or null. They
 * point into the record, or into `room` for a value that had to be encoded as base64. */
struct rf_import_value {
    struct rf_slice value, ttl;
    int64_t         expires_ms; /* 0: never expires */
};

/* The kind of a record. BEGIN, END and CURSOR are change feed lines that are not items. For them, rf_import_item has only `source`,
 * `has_warning`, and the cursor in `key`. */
enum rf_import_kind {
    RF_IMPORT_PUT,
    RF_IMPORT_DELETE,
    RF_IMPORT_BEGIN,
    RF_IMPORT_END,
    RF_IMPORT_CURSOR
};

struct rf_import_item {
    enum rf_import_kind    kind;
    const char            *key_name; /* "key" or "key_b64" */
    struct rf_slice        key, table, source;
    struct rf_slice        siblings; /* a JSON list of siblings, used instead of `one` */
    struct rf_import_value one;
    uint32_t               n_values;
    /* The record has a member that only a node's export writes. */
    bool is_exported;
    bool has_warning;
};

/* Parses and validates a record, including all its siblings. Returns false if it is not a valid item. */
bool rf_import_item_parse(struct rf_slice record, struct rf_buf *room,
                          struct rf_import_item *ret_item, char ret_why[RF_IMPORT_WHY]);

/* Replaces `bytes` with the decoded key, whether it was text or base64. An invalid key, which the node will reject, is copied as written. */
void rf_import_item_key(const struct rf_import_item *item, struct rf_buf *bytes);

/* Parses one element of `siblings`, from an item that rf_import_item_parse has accepted. */
struct rf_import_value rf_import_item_sibling(struct rf_slice sibling, struct rf_buf *room);

#endif
