/* One record of `import` as an item. Keys and base64 stay as they are written: the node checks them. Thread: any. Blocks: no. */
#ifndef RF_CLI_IMPORT_IMPORT_ITEM_H
#define RF_CLI_IMPORT_IMPORT_ITEM_H

#include "base/buf.h"

#define RF_IMPORT_WHY 320u
#define RF_IMPORT_VALUES_MAX 1000u /* of one item: they must fit into one batch */

/* All slices have their quotes. They borrow the record, or `room` for a value that was not base64 there. Size 0: the member is absent or null. */
struct rf_import_value {
    struct rf_slice value, ttl;
    int64_t         expires_ms; /* 0: never */
};

/* The other lines of a feed have only `source` and `has_warning`, and a cursor is in `key`. */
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
    struct rf_slice        siblings; /* a list, in place of `one` */
    struct rf_import_value one;
    uint32_t               n_values;
    bool                   is_exported; /* it has a member that only a node writes */
    bool                   has_warning;
};

/* Checks a record with all of its siblings. False: it is no item. */
bool rf_import_item_parse(struct rf_slice record, struct rf_buf *room,
                          struct rf_import_item *ret_item, char ret_why[RF_IMPORT_WHY]);

/* Replaces `bytes` by those of the key, however it is written. A wrong key, which the node will refuse, gives its text. */
void rf_import_item_key(const struct rf_import_item *item, struct rf_buf *bytes);

/* An element of the `siblings` of an item that rf_import_item_parse has accepted. */
struct rf_import_value rf_import_item_sibling(struct rf_slice sibling, struct rf_buf *room);

#endif
