/* Serves a GET route whose response is a list that all nodes contribute to. The node asks each other node for the same path with ?this_node=true, and
 * responds with the merged list, and with "unreachable": the names of the nodes that did not return theirs. Thread: any shard thread. Blocks: no. */
#ifndef RF_SERVER_API_ADMIN_GATHER_H
#define RF_SERVER_API_ADMIN_GATHER_H

#include <jansson.h>

#include "server/http/exchange.h"

struct rf_gathered_list {
    char        path[160];
    const char *field; /* the name of the list in the response; static */
    /* Adds another node's list, which is borrowed, to the entries so far. */
    void (*merge)(json_t *entries, const json_t *more);
};

/* Parses the request's query, which may only have `this_node`, and finishes the exchange now or later.
 * @param own this node's list; the function takes ownership. NULL stands for lack of memory. */
void rf_api_gather(struct rf_exchange *exchange, const struct rf_gathered_list *list, json_t *own);

#endif
