/* Has every live member taken over a map? Who asks for a change of tables wants to use it on any node. */
#ifndef RF_CORE_CONTROL_TOPOLOGY_CONFIRM_H
#define RF_CORE_CONTROL_TOPOLOGY_CONFIRM_H

#include "core/event.h"

#define RF_CONFIRMS_MAX 16u

struct rf_control;

struct rf_confirms {
    struct rf_confirm {
        uint64_t ticket, epoch, until_us;
    } list[RF_CONFIRMS_MAX]; /* commands that wait for the members */
    uint32_t n;
    uint64_t next_us; /* the members are asked again */
    uint64_t published,
        used; /* epoch of the map that the host has got last, and with which it serves requests */
};

/* RF_TOPOLOGY_CONFIRM. Its end is RF_FX_TOPOLOGY: all live members use this node's map, or one is late. */
void rf_confirm_begin(struct rf_control *control, uint64_t ticket);
/* The question of another member, or its answer: RF_MAP_USED. */
void     rf_confirm_message(struct rf_control *control, const struct rf_message *message,
                            uint64_t epoch);
void     rf_confirm_run(struct rf_control *control);
uint64_t rf_confirm_wake_us(const struct rf_control *control);

#endif
