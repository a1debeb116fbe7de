/* The addresses behind the names in cluster.seeds, for the control machine: each of them is a seed. */
#ifndef RF_SERVER_HOST_CONTROL_SEED_NAMES_H
#define RF_SERVER_HOST_CONTROL_SEED_NAMES_H

#include <uv.h>

#include "core/control/control.h"

struct rf_control_host;

struct rf_seed_name {
    struct rf_control_host *host;
    const char             *name; /* host:port; NULL: an address, which is not looked up */
    uint32_t                setting;
    uint64_t                n_lookups; /* whose results the machine has got */
    int                     failure;   /* that was logged last; 0: none since it was found */
};

struct rf_seed_names {
    struct rf_seed_name list[RF_SEEDS_MAX];
    uv_timer_t          timer;
    char              **addresses; /* all that were ever found: links and messages name them */
    uint32_t            n_addresses, cap_addresses;
    bool                has_warned; /* that no cluster has formed */
};

/* Fills in the seeds of the configuration: addresses, and NULL for names. */
void rf_seed_names_init(struct rf_control_host *host, struct rf_control_config *config);
/* Looks the names up, now and again for as long as the machine asks its seeds. Thread: control. */
void rf_seed_names_open(struct rf_control_host *host);
void rf_seed_names_close(struct rf_control_host *host);
/* After the loop has ended. */
void rf_seed_names_fini(struct rf_control_host *host);

#endif
