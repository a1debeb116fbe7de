/* The files that a word of the command line stands for. Thread: the main one. Blocks: yes. */
#ifndef RF_CLI_IMPORT_FOLDER_H
#define RF_CLI_IMPORT_FOLDER_H

#include "base/buf.h"

/* Appends their paths, each with a NUL, in an order that is the same in each run. False: a message was printed.
 * @param is_dynamodb a folder stands for the data files of the export to S3 that lies in it */
bool rf_folder_expand(const char *word, bool is_dynamodb, struct rf_buf *paths);

#endif
