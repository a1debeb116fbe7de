#include "server/host/dial_queue.h"

#include <stddef.h>

/* A peer that is silent costs no processor time. So the tight bound counts only young dials, and frozen peers cannot use it up. */
static const struct {
    uint32_t young_us, young_max, all_max;
} bounds[RF_DIAL_LANES] = {
    [RF_DIAL_URGENT] = {250000, 64, 1024},
    [RF_DIAL_ROUTINE] = {1000000, 4, 16},
    [RF_DIAL_DEAD] = {1000000, 4, 16},
};

void rf_dial_queue_remove(struct rf_dial_place *place)
{
    if (place->is_listed) {
        LIST_REMOVE(place, in_list);
        place->is_listed = false;
    }
}

void rf_dial_queue_add(struct rf_dial_queue *queue, struct rf_dial_place *place,
                       enum rf_dial_lane lane)
{
    bool stays_urgent = place->is_listed && place->lane == RF_DIAL_URGENT;
    rf_dial_queue_remove(place);
    *place =
        (struct rf_dial_place){.is_listed = true, .lane = stays_urgent ? RF_DIAL_URGENT : lane};
    LIST_INSERT_HEAD(&queue->waiting[place->lane], place, in_list);
}

static bool has_room(const struct rf_dial_queue *queue, uint32_t lane, uint64_t now_us)
{
    uint32_t n_young = 0, n_all = 0;
    for (const struct rf_dial_place *place = LIST_FIRST(&queue->under_way[lane]); place != NULL;
         place = LIST_NEXT(place, in_list)) {
        n_young += now_us - place->begun_us < bounds[lane].young_us;
        if (n_young == bounds[lane].young_max || ++n_all == bounds[lane].all_max) {
            return false;
        }
    }
    return true;
}

struct rf_dial_place *rf_dial_queue_next(struct rf_dial_queue *queue, uint64_t now_us)
{
    for (uint32_t lane = 0; lane < RF_DIAL_LANES; lane++) {
        struct rf_dial_place *place = LIST_FIRST(&queue->waiting[lane]);
        if (place != NULL && has_room(queue, lane, now_us)) {
            LIST_REMOVE(place, in_list);
            LIST_INSERT_HEAD(&queue->under_way[lane], place, in_list);
            place->begun_us = now_us;
            return place;
        }
    }
    return NULL;
}
