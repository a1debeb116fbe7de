/* Pagination and output for the commands that print pages of items: ls, query and watch. Thread: the main one. */
#ifndef RF_CLI_ITEMS_PAGES_H
#define RF_CLI_ITEMS_PAGES_H

#include <jansson.h>

#include "cli/items/transfer.h"

/* Appends the page size and the cursor to `request`, and sends it. Returns as rf_transfer_send does.
 * @param cursor NULL for the first page */
typedef int rf_pages_ask(struct rf_transfer *transfer, struct rf_buf *request, long limit,
                         const char *cursor);

/* Requests pages until the last one or the limit, and prints their items or only their number. No page is larger than the rest of the limit.
 * Adds the items to transfer->items, and returns the exit code. Blocks: yes.
 * @param request the part of the request that all pages share
 * @param limit the total number of items; 0 for all */
int rf_pages_print(struct rf_transfer *transfer, rf_pages_ask *ask, struct rf_buf *request,
                   long limit, bool only_count);
/* Prints one line: the item's key, and then each value after a tab. */
void rf_pages_print_item(const json_t *item);

#endif
