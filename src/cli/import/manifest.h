/* Reads the manifests of DynamoDB's exports to S3, checks that the downloads are complete, and puts the exports in time order. The format is described
 * in "DynamoDB table export output format", in Amazon's developer guide. All functions print the reason for a failure.
 * Thread: the main one. Blocks: yes. */
#ifndef RF_CLI_IMPORT_MANIFEST_H
#define RF_CLI_IMPORT_MANIFEST_H

#include "cli/command/save.h"
#include "cli/import/files.h"
#include "cli/import/key_set.h"

struct rf_dynamodb_export {
    struct rf_path dir;
    int            word;       /* the index of the argument that led to it */
    char           table[400]; /* the table's ARN and id */
    /* The period of an incremental export. For a full export both are its point in time. 0: unknown. */
    int64_t from_ms, to_ms;
    int64_t n_items; /* may be RF_COUNT_UNKNOWN */
    bool    is_incremental;
    bool    is_superseded; /* the other exports contain all of its changes */
};

/* True if the directory has one of the files that DynamoDB writes next to the manifests, or a manifest. */
bool rf_dynamodb_is_export(const char *dir);
/* Reads the summary manifest. Returns false if a manifest is missing, or the summary is corrupt. */
bool rf_dynamodb_read_summary(const char *dir, struct rf_dynamodb_export *ret_export);
/* Sorts the exports by time, and sets `is_superseded`. Returns false if no order reproduces the source table, as when there is a gap. */
bool rf_dynamodb_order(struct rf_dynamodb_export *exports, size_t n);
/* Verifies the export's data files and appends them, unless it is superseded. Returns false if one is missing or corrupt.
 * @param named receives the rf_dynamodb_name_hash of each file that the manifest names */
bool rf_dynamodb_add_files(const struct rf_dynamodb_export *export, struct rf_import_files *files,
                           struct rf_key_set *named);
/* Returns a hash of a data file's name, which is the same after the file has been decompressed. */
uint64_t rf_dynamodb_name_hash(const char *path);

#endif
