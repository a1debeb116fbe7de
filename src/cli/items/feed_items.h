/* The item lines of a change feed: reads the keys that the logs have named, and prints what they hold now. Thread: the main one.
 * Blocks: yes. */
#ifndef RF_CLI_ITEMS_FEED_ITEMS_H
#define RF_CLI_ITEMS_FEED_ITEMS_H

#include <jansson.h>

#include "cli/items/transfer.h"

/* A key is named by its member as JSON text: "key":"a". */
struct rf_feed_items {
    struct rf_transfer *transfer;
    const char         *table;
    bool                readable;
    long long           n_replicas;
    /* What follows is private, and begins as zeros. */
    json_t  *wanted;   /* key -> true, or false once a read of all replicas has failed */
    json_t  *known[2]; /* key -> the version of its last line, or null for a delete; [1] is older */
    size_t   known_bytes; /* of [0] */
    uint32_t batch_halvings;
};

/* Notes the `changes` of a page of a log, unless a line has shown them already. False: a message was printed. */
bool rf_feed_items_want(struct rf_feed_items *items, const json_t *changes);
/* Prints a line for each key that was noted, however long that takes. Returns the exit code. */
int rf_feed_items_print(struct rf_feed_items *items);
/* Frees the memory. It may be used again, and then knows no key. */
void rf_feed_items_forget(struct rf_feed_items *items);

#endif
