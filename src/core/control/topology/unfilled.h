/* Who enters and leaves the map's lists of unfilled owners (core/control/streaming/README.md). Wishes gather here until upkeep.c makes one
 * map of them, since a whole rack may go or return at once. One that comes to nothing is made again by whoever has it. */
#ifndef RF_CORE_CONTROL_TOPOLOGY_UNFILLED_H
#define RF_CORE_CONTROL_TOPOLOGY_UNFILLED_H

#include "ring/map_unfilled.h"

struct rf_control;

struct rf_unfilled_wishes {
    bool          is_held_up; /* a restore through this node lacks an owner that is down */
    struct rf_buf filled;     /* u64 table, u64 node each */
};

/* This node has copied these tables of its view. Tells the first voter that it reaches. @param tables u64 id each */
void rf_unfilled_report(struct rf_control *control, struct rf_slice tables);
/* Takes such a report. @param tables u64 rf_table_id each */
void rf_unfilled_note(struct rf_control *control, struct rf_slice tables, uint64_t node);
bool rf_unfilled_is_due(const struct rf_control *control);
/* Puts the wishes into a copy of the map, and forgets them. Returns whether it has changed; its epoch stays. */
bool rf_unfilled_tend(struct rf_control *control, struct rf_map *next);

#endif
