/* Bounds the handshakes that a thread has under way (../README.md, "Links"). It only decides; its owner dials. Thread: the owner's. */
#ifndef RF_SERVER_HOST_LINKS_DIAL_QUEUE_H
#define RF_SERVER_HOST_LINKS_DIAL_QUEUE_H

#include <stdbool.h>
#include <stdint.h>
#include <sys/queue.h>

#include "server/host/threads/dial_lane.h"

/* What is known of a link and its member. */
struct rf_dial_target {
    bool is_dead, is_unreachable; /* at most one */
    bool has_failed;              /* the link has broken, or its last dial */
    bool was_overdue;             /* a dial since the last hello */
    bool was_seen;                /* the member has just been heard of */
};

/* Part of a link. Zeroed, it neither waits nor is under way. */
struct rf_dial_place {
    LIST_ENTRY(rf_dial_place) in_list;
    bool              is_listed;
    enum rf_dial_lane lane;
    uint64_t          since_us; /* when it was last wanted, or has begun */
};

/* Zeroed, it is empty. The lists begin with their newest place. */
struct rf_dial_queue {
    LIST_HEAD(rf_dial_list, rf_dial_place) waiting[RF_DIAL_LANES], under_way[RF_DIAL_LANES];
    uint64_t last_us[RF_DIAL_LANES]; /* when the lane's last dial has begun */
    uint64_t work_us; /* that the last handshake has taken, without its time on the network */
};

/* The lane of a dial in a large cluster. @param wanted the lane of what is to be sent */
enum rf_dial_lane rf_dial_choose_lane(struct rf_dial_target target, enum rf_dial_lane wanted);
/* Lets a dial wait at the front of the lane, also one that waits already, but at the end of RF_DIAL_OVERDUE. It never moves to a less pressing lane. */
void rf_dial_queue_add(struct rf_dial_queue *queue, struct rf_dial_place *place,
                       enum rf_dial_lane lane, uint64_t now_us);
/* Returns a dial that may begin, and counts it as under way. NULL: there is none. */
struct rf_dial_place *rf_dial_queue_next(struct rf_dial_queue *queue, uint64_t now_us);
/* After that has returned NULL: in how long to ask again. UINT64_MAX: no dial waits. */
uint64_t rf_dial_queue_wait_us(const struct rf_dial_queue *queue, uint64_t now_us);
/* The dial has failed, or is no longer wanted. These two do nothing with one that is not listed. */
void rf_dial_queue_remove(struct rf_dial_place *place);
/* The dial has succeeded. @param round_trip_us of its connection */
void rf_dial_queue_finish(struct rf_dial_queue *queue, struct rf_dial_place *place,
                          uint64_t round_trip_us, uint64_t now_us);

#endif
