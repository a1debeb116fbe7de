/* Collects the items of an import in a batch, and sends it until each operation is stored or rejected. Functions that return an exit
 * code print the reason for a failure. Thread: the main one. Blocks: yes. */
#ifndef RF_CLI_IMPORT_BATCH_H
#define RF_CLI_IMPORT_BATCH_H

#include "cli/import/import.h"

void rf_import_write_cursor(const struct rf_import_cursor *cursor, char ret_text[64]);
/* Sets import->cursor from the text of --cursor, or to the start of the input if that is NULL. Returns the exit code. */
int rf_import_take_cursor(const char *text, struct rf_import *import);
/* Describes where a record of the current file is. One line may hold a whole array, so there the item's number is given too. */
void rf_import_name_place(const struct rf_import *import, uint64_t number, uint64_t line,
                          char ret_place[RF_IMPORT_PLACE_SIZE]);
/* Returns the hash of the last record's key, which is never 0. */
uint64_t rf_import_key_hash(const struct rf_import *import);
/* True if the value is a JSON list, as a set of conflict-crdt is when it is read.
 * @param value base64, with its quotes */
bool rf_import_may_be_set(struct rf_slice value);
/* True if the last record fits into the batch. Two records with one key never share a batch, because a retry of the first would
 * replace the second. A batch that an earlier run has sent keeps its end. */
bool rf_import_batch_has_room(const struct rf_import *import, const struct rf_import_item *item);
/* Adds the operations for the last record. An expired value is counted and skipped. */
void rf_import_batch_add(struct rf_import *import, const struct rf_import_item *item);
/* Sends the batch until all of its operations are done. The next batch then begins at `line`. Returns the exit code. */
int rf_import_batch_send(struct rf_import *import, uint64_t line);

#endif
