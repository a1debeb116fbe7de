/* The way of operations into a shard's store, and of their completions to the machines and watchers that wait. Thread: the host's. */
#ifndef RF_SERVER_HOST_SHARD_STORE_H
#define RF_SERVER_HOST_SHARD_STORE_H

#include "server/host/shard_host.h"

/* Gives an operation to the store that owns its partition, by mail if that belongs to another thread. References pass over. */
void rf_shard_store_route(struct rf_shard_host *host, struct rf_store_op *op);
/* The same for an operation of this thread's store. A large write waits for its turn at the log, unless the thread is ending. */
void rf_shard_store_submit(struct rf_shard_host *host, struct rf_store_op *op);
/* Submits the oldest large writes, until their values have so many bytes. */
void rf_shard_store_submit_large(struct rf_shard_host *host, uint64_t max_bytes);
/* Tells the store how much memory is left. Without any, large writes wait no longer: the store takes them or refuses them. */
void rf_shard_store_watch_memory(struct rf_shard_host *host);
/* Hands the store's completions to the threads that wait for them. Thread: the host's. */
void rf_shard_host_take_done(struct rf_shard_host *host);

#endif
