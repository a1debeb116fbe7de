/* Hinted handoff: the walk over the stored hints and their delivery (S42-S50). */
#ifndef RF_CORE_CONTROL_HANDOFF_H
#define RF_CORE_CONTROL_HANDOFF_H

#include "core/control/gossip/members.h"

struct rf_control;

#define RF_HANDOFF_WINDOW 16u /* hints under way at a time */

enum rf_handoff_item_state { RF_HANDOFF_SENT, RF_HANDOFF_REMOVING, RF_HANDOFF_DONE };

struct rf_handoff_item {
    uint8_t       state; /* enum rf_handoff_item_state */
    bool          expired;
    struct rf_row hint; /* view into rf_handoff.rows */
};

struct rf_handoff {
    enum { RF_HANDOFF_REST, RF_HANDOFF_SCAN, RF_HANDOFF_BATCH } state;
    uint32_t        partition; /* of the next scan */
    uint64_t        token;
    struct rf_blob *after;  /* the scan begins behind this key; NULL: at the token's beginning */
    bool            again;  /* a node came back during the walk: another walk follows */
    uint32_t        batch;  /* number of the scan and its batch */
    uint64_t        due_us; /* end of the rest, or timeout; 0: not begun */
    uint64_t        began_us;
    struct rf_blob *rows; /* what the scan found */
    struct rf_handoff_item items[RF_HANDOFF_WINDOW];
    uint32_t               n_items, n_open;
};

void rf_handoff_run(struct rf_control *control); /* at the end of every step */
void rf_handoff_ack(struct rf_control *control, const struct rf_message *message);
void rf_handoff_stored(struct rf_control *control, const struct rf_store_done *done);
/* The member is alive again: its hints can go. */
void rf_handoff_alive(struct rf_control *control, struct rf_node_entry *entry);
void rf_handoff_fini(struct rf_control *control);

#endif
