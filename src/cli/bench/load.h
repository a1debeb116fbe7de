/* A load generator: many connections over TLS from one or more threads, each with its own event
 * loop, in a closed loop (a connection sends its next request when an answer comes) or an open one
 * (requests fall due at a fixed rate, and latency counts from when they fell due, so that a server
 * that stalls cannot hide it: no coordinated omission, G. Tene).
 *
 * What is asked and how an answer ends is the protocol's business (cmd_bench.c: items over HTTP). */
#ifndef RF_CLI_BENCH_LOAD_H
#define RF_CLI_BENCH_LOAD_H

#include <stdatomic.h>

#include "base/buf.h"
#include "base/histogram.h"
#include "base/rng.h"

#define RF_LOAD_PIPELINE_MAX 64u
#define RF_LOAD_CONNECTIONS_MAX 16384u
#define RF_LOAD_THREADS_MAX 64u
#define RF_LOAD_ADDRESSES_MAX 32u
#define RF_LOAD_PATIENCE_NS UINT64_C(1000000000) /* users who wait longer have gone */

enum rf_load_keys { RF_LOAD_UNIFORM, RF_LOAD_ZIPF, RF_LOAD_SEQUENTIAL };

struct rf_load_request {
    uint64_t key;    /* 0 … n_keys - 1 */
    uint64_t random; /* the value is chosen by this */
    bool     put;
    bool     again; /* after RF_LOAD_AGAIN */
};

enum rf_load_answer {
    RF_LOAD_DONE,
    RF_LOAD_REFUSED, /* the server has too much to do, and has done nothing */
    RF_LOAD_FAILED,
    RF_LOAD_AGAIN, /* the operation needs a second request */
};

struct rf_load_protocol {
    const void *context; /* read-only, shared by all threads */
    /* Appends the bytes of one request. */
    void (*request)(const void *context, const struct rf_load_request *request, struct rf_buf *out);
    /* Reads one answer from the start of `bytes`. Returns its size, 0 when it is not complete, SIZE_MAX when it is
     * not an answer. ret_why has a sentence unless *ret_kind is RF_LOAD_DONE. */
    size_t (*answer)(const void *context, struct rf_slice bytes, enum rf_load_answer *ret_kind,
                     char ret_why[256]);
};

struct rf_load_config {
    const char *addresses[RF_LOAD_ADDRESSES_MAX]; /* "host:port" */
    uint32_t    n_addresses;
    bool        plain; /* no TLS */
    const char *
        ca; /* PEM file of the authority, NULL: those of the system. The certificate of every host is checked */
    uint32_t          threads, connections, pipeline;
    uint64_t          run_us;   /* duration of the run; 0: until `requests` are sent */
    uint64_t          requests; /* number of requests; 0: until run_us has passed */
    uint32_t          burst;    /* open loop: so many requests fall due together; 0 counts as 1 */
    uint64_t          rate;     /* requests per second of all threads; 0: closed loop */
    uint64_t          n_keys;
    uint64_t          seed; /* runs with the same one ask for the same keys */
    enum rf_load_keys keys;
    uint32_t          put_percent;
    bool              progress; /* print a line to standard error each second */
    struct rf_load_protocol protocol;
    /* When it becomes true, the run ends early with the results so far. May be NULL. */
    const atomic_bool *interrupted;
    /* Called when all connections are made, before the first request. May be NULL. */
    void (*on_start)(void *user);
    void *user;
};

struct rf_load_result {
    struct rf_histogram latency_ns; /* of successful answers */
    uint64_t            ops;        /* successful answers */
    uint64_t            prompt;     /* those within RF_LOAD_PATIENCE_NS */
    uint64_t            errors;     /* error answers, and requests without an answer */
    uint64_t            refused;    /* those of the errors that are RF_LOAD_REFUSED */
    uint64_t            due_us;     /* for how long requests were sent */
    uint64_t            run_us;     /* from the first request to the last answer */
    char                why[256];   /* of the first error */
};

/* Runs the load. RF_OK, even when some answers were errors; RF_CONFIG_INVALID (CA); RF_IO_ERROR when a connection
 * could not be made; RF_NO_MEMORY. ret_result->why has a sentence. Blocks. */
RF_CHECKED struct rf_result rf_load_run(const struct rf_load_config *config,
                                        struct rf_load_result       *ret_result);

#endif
