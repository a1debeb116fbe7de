/* A simulated disk that is nearly full. */
#ifndef RF_SPACE_UTIL_H
#define RF_SPACE_UTIL_H

#include "sim/disk.h"
#include "storage/db_private.h"

/* The disk has so many free bytes from now on, and the engine has measured that. */
static inline void leave_free(struct rf_db *db, struct rf_disk *disk, uint64_t bytes)
{
    rf_disk_set_capacity(disk, rf_disk_used(disk) + bytes);
    rf_space_measure(&db->space);
}

#endif
