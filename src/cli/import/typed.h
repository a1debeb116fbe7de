/* The typed JSON of other databases, as plain JSON. Both functions take an object that is valid JSON. Thread: any. Blocks: no. */
#ifndef RF_CLI_IMPORT_TYPED_H
#define RF_CLI_IMPORT_TYPED_H

#include "cli/import/import_item.h"

/* Appends the item of a line of DynamoDB's export to S3, or of bare attributes. False: it is neither.
 * @param ret_is_deleted an incremental export says so; the item then has only its keys */
bool rf_typed_dynamodb(struct rf_slice record, struct rf_buf *to, bool *ret_is_deleted,
                       char ret_why[RF_IMPORT_WHY]);
/* Appends a document of MongoDB Extended JSON, relaxed or canonical. Types without a plain form, such as $timestamp, stay as they are. */
void rf_typed_mongodb(struct rf_slice document, struct rf_buf *to);

#endif
