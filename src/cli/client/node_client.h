/* Sends requests to any node of a cluster, with failover and retries according to a policy. Thread: one for each client. Blocks: yes. */
#ifndef RF_CLI_CLIENT_NODE_CLIENT_H
#define RF_CLI_CLIENT_NODE_CLIENT_H

#include "cli/client/credential.h"
#include "cli/client/pause.h"

#define RF_URL_SIZE 300
#define RF_URLS_MAX 32 /* so that a bit set of URLs fits into a uint32_t */
#define RF_ENDLESS UINT32_MAX

/* The retry policy. A round tries each node once. A request fails when both the rounds and the patience
 * (a time limit) are used up. If both are zero, it fails after the first round. */
struct rf_retry_policy {
    uint32_t rounds; /* the number of rounds, or RF_ENDLESS */
    uint32_t patience_s;
    /* If not 0, the maximum number of attempts, with short backoffs between them. It takes the place of `rounds` once some node has received
     * the request. */
    uint32_t tries;
    /* Hedging delay: after this long without a response, a repeatable request also goes to a second node. 0: never. */
    uint32_t late_ms;
    bool     waits_for_limits; /* a rate limit delays the request instead of failing it */
    bool     is_quiet;         /* print no notice on failover to another node */
};

struct rf_node_request {
    struct rf_http_call call;
    bool                is_repeatable; /* idempotent: it is safe for several nodes to receive it */
    bool                is_serial;     /* with is_repeatable: attempts must not overlap */
    /* The table was just created, so 404 and 409 may only mean that a node does not know it yet. */
    bool needs_new_table;
    bool is_for_item;  /* a request for one item, retried as docs/clients.md describes */
    bool is_read_only; /* a POST that changes nothing: a change feed request or an index query */
    /* Distinguishes a complete successful body from a proxy's page or a truncated body. If NULL, the body must be a JSON object. */
    bool (*is_whole)(struct rf_slice body);
};

struct rf_node_client {
    /* Between requests, `http` is the client of the last attempt. */
    struct rf_http_client    http;
    struct rf_credential     credential;
    struct rf_http_addresses avoided; /* addresses that have failed or were slow */
    /* Set by a caller that resends part of an earlier request under the same idempotency key. The key holds only for one
     * credential, so rotated files are not read meanwhile. */
    bool                   keeps_credential;
    struct rf_retry_policy policy;
    const atomic_bool     *stop; /* when set, ends backoffs as a signal does; may be NULL */
    const char (*urls)[RF_URL_SIZE];
    uint32_t n_urls, url_at; /* url_at: the node that is asked next */
    bool     was_answered;   /* some node has responded, so the addresses are correct */
    /* The table of the requests, or NULL. If it has `quorum: local`, requests stay in the region of the first URL. */
    const char *table;
    /* Bit sets of the URLs known to serve the same replicas as the first URL (near), or different ones (far). */
    uint32_t near_urls, far_urls;
    /* The most informative response of all attempts of the last request. Its status is 0 if there was none. */
    struct rf_http_result result;
    struct rf_err         error;       /* set unless the result is a success */
    bool                  is_in_doubt; /* a failed attempt may still have been applied */
};

/* Counts the failed rounds of one piece of work. It starts zero-initialised. */
struct rf_retries {
    uint32_t rounds, pauses;
    uint64_t began_us;
};

/* Validates all URLs and files, without contacting a node. `client` must be zero-initialised except for the URLs,
 * which are borrowed, and must not move afterwards. On failure, client->error has the message, and there is nothing to free. */
RF_CHECKED struct rf_result rf_node_client_init(struct rf_node_client *client,
                                                struct rf_http_access access, uint32_t timeout_ms);
void                        rf_node_client_fini(struct rf_node_client *client);

/* Sends the request until a node performs or rejects it. It is retried after no response, a proxy's page, 408, 429 and
 * 5xx, and once after 401 if the credential's files have changed. Returns true if client->result has a response, whose status the caller must check. */
RF_CHECKED bool rf_node_client_send(struct rf_node_client        *client,
                                    const struct rf_node_request *request);
/* Backs off as after a failed round, for a caller that retries parts of a request itself. Returns
 * false if the policy allows no further round, or a signal has arrived.
 * @param is_limited the failure was caused by a rate limit */
RF_CHECKED bool rf_node_client_pause(struct rf_node_client *client, struct rf_retries *retries,
                                     bool is_limited);

#endif
