/* Expands the arguments of `import`, which are files or directories, to the list of input files. Thread: the main one. Blocks: yes. */
#ifndef RF_CLI_IMPORT_FOLDER_H
#define RF_CLI_IMPORT_FOLDER_H

#include "cli/import/files.h"

/* Appends the files in a deterministic order; without arguments, standard input. On failure, prints a message and returns false.
 * @param is_dynamodb accept directories, and expand them to the data files of the DynamoDB exports in them, in time order */
bool rf_folder_expand(char *const *words, int n_words, bool is_dynamodb,
                      struct rf_import_files *files);

#endif
