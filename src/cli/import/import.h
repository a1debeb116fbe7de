/* The state of one import, and the loop that takes records from its files to its batches. Thread: the main one. Blocks: yes. */
#ifndef RF_CLI_IMPORT_IMPORT_H
#define RF_CLI_IMPORT_IMPORT_H

#include "cli/import/copy.h"
#include "cli/import/document.h"
#include "cli/import/files.h"
#include "cli/import/input.h"
#include "cli/import/records.h"

#define RF_IMPORT_BATCH_OPS 1000u  /* the most operations that a node accepts in a batch */
#define RF_IMPORT_KEY_PLACES 2048u /* more than RF_IMPORT_BATCH_OPS */
#define RF_IMPORT_PLACE_SIZE 400u

struct rf_import_options {
    const char        *table, *cursor, *save_cursor;
    struct rf_form     form;
    struct rf_cli_list pads, key_types;
    bool               exact;
};

/* Where a batch begins and ends. The same cursor and input give the same operations, and the cursor is their idempotency key. */
struct rf_import_cursor {
    unsigned long long line;   /* the `number` of a record (records.h), starting at 1 */
    unsigned long long random; /* identifies the import */
    /* The time from which TTLs are counted, or 0 while the batch is empty. */
    long long          time_s;
    unsigned long long n_lines; /* 0: the batch is open, and no node has received it */
};

struct rf_import_op {
    size_t   start, size;  /* within import.text */
    uint64_t number, line; /* of its record */
    bool     done;         /* stored, or permanently rejected */
    bool     sent;         /* part of the last request */
};

struct rf_import {
    const struct rf_import_options *options;
    struct rf_transfer              transfer;
    struct rf_import_copy           copy;
    struct rf_import_target         target; /* the table whose properties were fetched last */

    /* The input. */
    struct rf_import_files files;
    struct rf_input        input;
    struct rf_records      records;
    struct rf_document     document;
    uint64_t               n_before;     /* the record numbers used by earlier files */
    uint64_t               n_in_file;    /* the records of this file, without blank lines */
    struct rf_buf          key, value;   /* the last record's decoded key, and room for its value */
    bool                   names_tables; /* a record has named its own table */
    bool                   has_wrong_record;

    /* The batch. */
    struct rf_import_cursor cursor;
    /* A batch of an earlier run whose idempotency key has expired. */
    struct rf_import_cursor forgotten;
    uint64_t                opened_us; /* when it got its first record, on the monotonic clock */
    struct rf_import_op     ops[RF_IMPORT_BATCH_OPS];
    uint32_t                n;
    uint64_t      keys[RF_IMPORT_KEY_PLACES]; /* a hash table of its keys; 0 marks a free slot */
    struct rf_buf text, body;
    size_t        request_bytes; /* size limit of a request; it shrinks after a 413 response */
    bool          latest_wins;   /* the table is last-write-wins, according to the last response */

    /* Keys that occur more than once. */
    struct rf_key_set seen;          /* hashes of table and key */
    bool              has_forgotten; /* `seen` is full, so it lacks some keys */
    bool              has_misread;   /* some values were stored wrongly, which showed only later */
    uint64_t          repeated;      /* records whose key an earlier one had */
    char              first_repeat[RF_IMPORT_PLACE_SIZE];
    /* The time of each key's latest change, if incremental exports are read without their manifests. */
    struct rf_key_set changed;

    uint64_t expired, failed, outdated;
};

/* Imports all files, in order. Returns the exit code, and prints the reason for a failure. */
int rf_import_run(struct rf_import *import);

#endif
