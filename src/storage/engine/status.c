#include "storage/engine/status.h"

#include <string.h>

void rf_engine_status_add(struct rf_engine_status *sum, const struct rf_engine_status *other)
{
    sum->parts += other->parts;
    sum->open += other->open;
    sum->opening += other->opening;
    sum->closed += other->closed;
    sum->damaged += other->damaged;
    sum->full += other->full;
    sum->leaving += other->leaving;
    sum->converting += other->converting;
    sum->hangs = sum->hangs || other->hangs;
    sum->lacks_plugin = sum->lacks_plugin || other->lacks_plugin;
    sum->is_off = sum->is_off || other->is_off;
    sum->rows += other->rows;
    sum->dead_rows += other->dead_rows;
    sum->bytes += other->bytes;
    sum->memory_bytes += other->memory_bytes;
    sum->waiting_bytes += other->waiting_bytes;
    if (sum->former[0] == 0) {
        memcpy(sum->former, other->former, sizeof(sum->former));
    }
    if (sum->why[0] == 0) {
        memcpy(sum->why, other->why, sizeof(sum->why));
    }
}

const char *rf_engine_status_word(const struct rf_engine_status *status)
{
    return status->hangs                        ? "hanging"
           : rf_engine_status_is_closed(status) ? "closed"
           : status->damaged != 0               ? "damaged"
           : status->full != 0                  ? "full"
           : status->opening != 0               ? "opening"
           : status->converting != 0            ? "converting"
                                                : "open";
}
