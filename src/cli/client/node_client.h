/* Sends requests to any of a cluster's nodes, and repeats them as far as a policy allows. Thread: one for each client. Blocks: yes. */
#ifndef RF_CLI_CLIENT_NODE_CLIENT_H
#define RF_CLI_CLIENT_NODE_CLIENT_H

#include "cli/client/http_client.h"
#include "cli/client/pause.h"

#define RF_URL_SIZE 300
#define RF_URLS_MAX 32 /* a set of them is a uint32_t */
#define RF_ENDLESS UINT32_MAX

/* A round asks each node once. A request fails when both the rounds and the patience are used up; with zeros, after the first round. */
struct rf_retry_policy {
    uint32_t rounds; /* or RF_ENDLESS */
    uint32_t patience_s;
    /* Not 0: a request ends after so many tries, and has short pauses. The rounds then count only until a node has got it. */
    uint32_t tries;
    /* After so long a silence, a repeatable request also goes to a second node. 0: never. */
    uint32_t late_ms;
    bool     waits_for_limits; /* a rate limit only delays a request */
    bool     is_quiet;         /* no notice when another node is asked */
};

struct rf_node_request {
    struct rf_http_call call;
    bool                is_repeatable; /* it does no harm when several nodes get it */
    bool                is_serial;     /* but only one after the other */
    bool needs_new_table; /* 404 and 409 may mean that a node does not know the table yet */
    bool is_for_item;     /* one item, by the rules of docs/clients.md */
    bool is_of_feed;      /* it only reads, although its method is POST */
    /* Tells the body of a success from a proxy's page or a part of it. NULL: it is a JSON object. */
    bool (*is_whole)(struct rf_slice body);
};

struct rf_node_client {
    struct rf_http_client  http, second; /* between requests, `http` is that of the last try */
    struct rf_retry_policy policy;
    const atomic_bool     *stop; /* ends pauses, as a signal does; may be NULL */
    const char (*urls)[RF_URL_SIZE];
    uint32_t n_urls, url_at; /* url_at: the node that is asked next */
    bool     was_answered;   /* so the addresses are right */
    /* If this table is `local`, requests stay in the region of the first URL. May be NULL. */
    const char *table;
    uint32_t    near_urls,
        far_urls; /* sets: known to serve the same copies as the first URL, or others */
    /* Of the last request. */
    struct rf_http_result result;      /* the best answer of all tries; status 0: none */
    struct rf_err         error;       /* unless that is a success */
    bool                  is_in_doubt; /* a node may have performed a try that failed */
};

/* The failed rounds of one piece of work. It begins with zeros. */
struct rf_retries {
    uint32_t rounds, pauses;
    uint64_t began_us;
};

/* Checks all URLs and files, and asks no node. `client` has zeros but for the URLs, which are borrowed. RF_OK; else client->error has a
 * sentence, and there is nothing to free. */
RF_CHECKED struct rf_result rf_node_client_init(struct rf_node_client *client,
                                                struct rf_http_access access, uint32_t timeout_ms);
void                        rf_node_client_fini(struct rf_node_client *client);

/* Sends the request until a node performs or refuses it. No answer, a proxy's page, 408, 429 and 5xx are worth another try.
 * True: client->result has an answer, whose status the caller checks. */
RF_CHECKED bool rf_node_client_send(struct rf_node_client        *client,
                                    const struct rf_node_request *request);
/* For a caller that repeats parts of a request itself: pauses as after a failed round. False: the policy allows no further one, or a
 * signal has come. @param is_limited a rate limit was the reason */
RF_CHECKED bool rf_node_client_pause(struct rf_node_client *client, struct rf_retries *retries,
                                     bool is_limited);

#endif
