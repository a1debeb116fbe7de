/* How urgently a frame needs its link. Mail carries it to the thread that dials (links/dial_queue.h). */
#ifndef RF_SERVER_HOST_THREADS_DIAL_LANE_H
#define RF_SERVER_HOST_THREADS_DIAL_LANE_H

/* The most pressing one first. No lane holds up another. */
enum rf_dial_lane {
    RF_DIAL_URGENT,   /* somebody waits for the link */
    RF_DIAL_OVERDUE,  /* requests leave a live member out, and its last hello was overdue */
    RF_DIAL_ROUTINE,  /* gossip and repair */
    RF_DIAL_DOUBTFUL, /* the member is being probed or counts as dead, so it may never answer */
    RF_DIAL_LANES,
};

#endif
