/* Keeps a node from starting beside a running cluster that is older than 0.4.0. The start would convert its data directory, which
 * neither the old release nor 0.4.0 could open afterwards, and the old members would get no link to it.
 * Thread: the main one, before all others. Blocks: yes, for at most two seconds. */
#ifndef RF_SERVER_HOST_START_SEED_CHECK_H
#define RF_SERVER_HOST_START_SEED_CHECK_H

#include "server/host/server.h"

/* Asks the seeds, unless this release has already run on the directory. Seeds that do not answer pass. False: the log has the reason. */
bool rf_seed_check(const struct rf_server *server);

#endif
