/* Counts the connections of each IP address over all threads, for limits.max_connections_per_address.
 * The count is exact: counters by hash would need no lock, but would refuse clients for the connections of others.
 * Thread: any. Blocks: takes a mutex for one look-up, when a connection begins or ends. */
#ifndef RF_SERVER_HTTP_ADDRESSES_H
#define RF_SERVER_HTTP_ADDRESSES_H

#include <stdint.h>

struct rf_address;

/* Counts one more connection. @param remote "HOST:PORT" @param seed of the hash: secret, and the same while any connection counts
 * @param ret_before connections that the address had. Returns a reference; NULL without memory: the connection does not count. */
struct rf_address *rf_address_take(const char *remote, uint64_t seed, uint32_t *ret_before);
/* The connection has ended. NULL is allowed. */
void rf_address_drop(struct rf_address *address);

#endif
