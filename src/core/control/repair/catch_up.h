/* Catching up after a crash that has left an unreadable group at the end of the log.
 *
 * Such a group is usually a write that the crash interrupted. But it may have been acknowledged, and corrupted afterwards. The replica
 * therefore abstains from quorums until anti-entropy has made it equal with its live partners up to the moment of its start. This is far
 * cheaper than a rebuild, which compares all rows, and it needs no intact partner: after a power failure all replicas may be in this state. */
#ifndef RF_CORE_CONTROL_REPAIR_CATCH_UP_H
#define RF_CORE_CONTROL_REPAIR_CATCH_UP_H

#include <stdint.h>

struct rf_control;

struct rf_catch_up {
    uint64_t target_ms; /* the replicas must be equal up to this time; 0: it has not begun */
    uint64_t until_us;  /* it is given up then */
};

/* In every step of a node that serves. Clears `must_catch_up` of struct rf_rollback when the replica has caught up. */
void rf_catch_up_run(struct rf_control *control);

#endif
