/* The addresses behind names, for the whole process.
 *
 * getaddrinfo blocks for ten seconds or more while DNS is silent. So it runs on threads of its own, and not in libuv's pool, where flushes
 * and reads would wait behind it. A lookup that fails leaves the last known addresses in place: certificates tell whether the right node
 * answers there.
 * Thread: any. Blocks: no. */
#ifndef RF_IO_RESOLVER_H
#define RF_IO_RESOLVER_H

#include <netinet/in.h>
#include <stdbool.h>
#include <stdint.h>

#define RF_RESOLVED_MAX 64u /* addresses of one name; further ones are left out */
#define RF_ENDPOINT_TEXT 80u

/* An IP address with a port. Unused bytes are zero. */
union rf_endpoint {
    struct sockaddr     any;
    struct sockaddr_in  v4;
    struct sockaddr_in6 v6;
};

/* Writes "10.0.0.1:7444" or "[::1]:7444". */
void rf_endpoint_text(const union rf_endpoint *endpoint, char ret_text[RF_ENDPOINT_TEXT]);
bool rf_endpoint_is(const union rf_endpoint *a, const union rf_endpoint *b);

struct rf_resolved {
    union rf_endpoint list[RF_RESOLVED_MAX]; /* in the order in which to try them */
    uint32_t          n;
    uint64_t          n_lookups;  /* that have ended */
    bool              is_pending; /* a lookup is under way, … */
    uint64_t          pending_us; /* … since so long */
    /* The error of getaddrinfo in the last lookup, or 0. Also EAI_AGAIN while a lookup takes longer than two seconds. */
    int failure;
};

/* Is the host of host:port an IP address? */
bool rf_is_numeric_address(const char *address);
/* Gives what is known of host:port now. An IP address is known at once. */
void rf_resolver_peek(const char *address, struct rf_resolved *ret_resolved);
/* Begins a lookup of host:port, unless one is under way or has just ended. Ask rf_resolver_peek for the result. */
void rf_resolver_refresh(const char *address);
/* Makes one of the addresses of host:port the first to try, or the last. The order holds until the name has other addresses. */
void rf_resolver_rank(const char *address, const union rf_endpoint *endpoint, bool is_first);
/* Calls `report` for each name that has begun or ceased to fail since the last call. `report` must not call the resolver. */
void rf_resolver_report(void (*report)(const char *address, const struct rf_resolved *resolved));
/* What a failure means, as a constant. */
const char *rf_resolver_why(int failure);

#endif
