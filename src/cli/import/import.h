/* The state of one import, and the loop that takes records from its files to its batches. Thread: the main one. Blocks: yes. */
#ifndef RF_CLI_IMPORT_IMPORT_H
#define RF_CLI_IMPORT_IMPORT_H

#include "cli/import/copy.h"
#include "cli/import/document.h"
#include "cli/import/input.h"
#include "cli/import/records.h"

#define RF_IMPORT_BATCH_OPS 1000u  /* the most operations that a node accepts in a batch */
#define RF_IMPORT_KEY_PLACES 2048u /* more than RF_IMPORT_BATCH_OPS */
#define RF_IMPORT_PLACE_SIZE 400u

struct rf_import_options {
    const char        *table, *cursor, *save_cursor;
    struct rf_form     form;
    struct rf_cli_list pads;
    bool               exact;
};

/* Where a batch begins and ends. The same cursor and input give the same operations, and the cursor is their idempotency key. */
struct rf_import_cursor {
    unsigned long long line;   /* the `number` of a record (records.h), from 1 on */
    unsigned long long random; /* of the import */
    long long time_s; /* from which the times to live are counted; 0: the batch has no line yet */
    unsigned long long n_lines; /* 0: the batch is open, and no node has got it */
};

struct rf_import_op {
    size_t   start, size;  /* in import.text */
    uint64_t number, line; /* of its record */
    bool     done;         /* stored, or refused for good */
    bool     sent;         /* in the last request */
};

struct rf_import {
    const struct rf_import_options *options;
    struct rf_transfer              transfer;
    struct rf_import_cursor         cursor;
    struct rf_import_cursor
                       forgotten; /* a batch of an earlier run whose idempotency key has expired */
    uint64_t           opened_us; /* when the batch got its first line, by the monotonic clock */
    struct rf_buf      paths;     /* of all files, with a NUL behind each */
    bool               has_files; /* several */
    uint64_t           n_before;  /* records of the files before this one */
    struct rf_input    input;
    struct rf_records  records;
    bool               names_tables; /* a record has named its own table */
    bool               has_wrong_record;
    struct rf_document document;
    struct rf_import_copy copy;
    struct rf_import_op   ops[RF_IMPORT_BATCH_OPS];
    uint64_t keys[RF_IMPORT_KEY_PLACES]; /* a hash table: hashes of the keys of the ops; 0: free */
    uint32_t n;
    struct rf_buf text, body;
    struct rf_buf key, value; /* of the last record: the bytes of its key, and room for its value */
    size_t request_bytes; /* of operations in one request; it shrinks when a node refuses so many */
    bool   latest_wins;   /* in the table, as the last answer has shown */
    struct rf_import_target target;        /* the last table that was asked for */
    struct rf_key_set       seen;          /* the keys of all records, with their tables */
    bool                    has_forgotten; /* but for some */
    uint64_t                repeated;      /* records whose key an earlier one had */
    char                    first_repeat[RF_IMPORT_PLACE_SIZE];
    uint64_t                expired;
    uint64_t                failed;
};

/* Imports all files, in order. Returns the exit code, and prints the reason for a failure. */
int rf_import_run(struct rf_import *import);

#endif
