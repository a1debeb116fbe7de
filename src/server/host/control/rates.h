/* Limits of the request rate, for roles and tables. A limit holds for the whole cluster: this node lets in its share. While less is asked for
 * than the limit allows, the share is what comes here and an equal part of the rest; else the limit is divided as the requests are.
 * Thread: control's. Blocks: no. */
#ifndef RF_SERVER_HOST_CONTROL_RATES_H
#define RF_SERVER_HOST_CONTROL_RATES_H

#include "server/host/server.h"

#define RF_RATES_MS 250u

struct rf_control_host;

/* Reports how many requests came, and computes the shares anew. To be called every RF_RATES_MS. False: there are no limits. */
bool rf_rates_renew(struct rf_control_host *host);

#endif
