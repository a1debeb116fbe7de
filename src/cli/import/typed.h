/* Converts the typed JSON of DynamoDB and MongoDB to plain JSON. All functions need valid JSON. Thread: any. Blocks: no. */
#ifndef RF_CLI_IMPORT_TYPED_H
#define RF_CLI_IMPORT_TYPED_H

#include "cli/import/import_item.h"

struct rf_dynamodb_record {
    struct rf_slice attributes; /* the item with its types, within the record */
    struct rf_slice
             keys;       /* the primary key of a change in an incremental export; otherwise empty */
    uint64_t written_us; /* the time of a change in an incremental export; otherwise 0 */
    bool     is_deleted; /* the change is a delete, and the item has only its keys */
};

/* Converts a line of a DynamoDB export to S3, or a bare map of attributes, and appends the item. Returns false if the record is neither. */
bool rf_typed_dynamodb(struct rf_slice record, struct rf_buf *to,
                       struct rf_dynamodb_record *ret_record, char ret_why[RF_IMPORT_WHY]);
/* Converts a document in MongoDB Extended JSON, relaxed or canonical, and appends it.
 * Types without a plain form, such as $timestamp, stay unchanged. */
void rf_typed_mongodb(struct rf_slice document, struct rf_buf *to);
/* As rf_typed_mongodb, for any value that becomes part of a key. Dates are in UTC and have three fractional digits, so that they sort. */
void rf_typed_mongodb_key(struct rf_slice value, struct rf_buf *to);

#endif
