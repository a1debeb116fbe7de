/* Bounds the handshakes that a thread has under way (README.md, "Links"). It only decides; its owner dials. Thread: the owner's. */
#ifndef RF_SERVER_HOST_DIAL_QUEUE_H
#define RF_SERVER_HOST_DIAL_QUEUE_H

#include <stdbool.h>
#include <stdint.h>
#include <sys/queue.h>

/* Each lane has bounds of its own, so that no lane holds up another. */
enum rf_dial_lane {
    RF_DIAL_URGENT,  /* somebody waits for the link */
    RF_DIAL_ROUTINE, /* gossip, repair and streaming */
    RF_DIAL_DEAD,    /* the same to a member that counts as dead, which may never answer */
    RF_DIAL_LANES,
};

/* Part of a link. Zeroed, it neither waits nor is under way. */
struct rf_dial_place {
    LIST_ENTRY(rf_dial_place) in_list;
    bool              is_listed;
    enum rf_dial_lane lane;
    uint64_t          begun_us;
};

/* Zeroed, it is empty. The lists begin with their newest place. */
struct rf_dial_queue {
    LIST_HEAD(rf_dial_list, rf_dial_place) waiting[RF_DIAL_LANES], under_way[RF_DIAL_LANES];
};

/* Lets a dial wait at the front of the lane, also one that waits already. An urgent one stays urgent. */
void rf_dial_queue_add(struct rf_dial_queue *queue, struct rf_dial_place *place,
                       enum rf_dial_lane lane);
/* Returns a dial that may begin, and counts it as under way. NULL: there is none. */
struct rf_dial_place *rf_dial_queue_next(struct rf_dial_queue *queue, uint64_t now_us);
/* The dial has ended, or is no longer wanted. Does nothing with one that is not listed. */
void rf_dial_queue_remove(struct rf_dial_place *place);

#endif
