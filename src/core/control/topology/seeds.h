/* When the nodes behind an entry of cluster.seeds have all answered. */
#ifndef RF_CORE_CONTROL_TOPOLOGY_SEEDS_H
#define RF_CORE_CONTROL_TOPOLOGY_SEEDS_H

#include "core/control/control.h"
#include "core/control/topology/forming.h"

/* So many rounds an address is asked before its silence may mean that its node listens in the other family. */
#define RF_SEED_ROUNDS 10u

/* A name may list an IPv4 and an IPv6 address for a node that listens on only one of them. So it stands for as many nodes
 * as its larger family has addresses. False also while a name has no address. */
bool rf_seeds_have_answered(const struct rf_forming *forming, uint32_t setting);

#endif
