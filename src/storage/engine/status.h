/* What operators see of a table's storage engine. Thread: any. Blocks: no. */
#ifndef RF_STORAGE_ENGINE_STATUS_H
#define RF_STORAGE_ENGINE_STATUS_H

#include <stdbool.h>
#include <stdint.h>

/* Over some parts of the table. All zeros is that of none. */
struct rf_engine_status {
    uint32_t parts;
    uint32_t open, opening; /* parts whose instance is; the others have none, or it counts below */
    uint32_t closed;        /* it has failed or hangs, or its plugin is missing or switched off */
    uint32_t damaged;       /* it has lost entries, and is being replaced */
    uint32_t full;          /* of the open ones */
    uint32_t leaving;       /* of all of them: their rows are to move out */
    uint32_t converting;    /* parts whose rows are not yet where the table's definition says */
    bool     hangs;
    bool     lacks_plugin;           /* the one that the table names is missing or switched off */
    bool     is_off;                 /* it, or that of the leaving instances, is switched off */
    uint64_t rows, dead_rows, bytes; /* of open instances; bytes as the engine got them */
    uint64_t memory_bytes;           /* as the engine says */
    uint64_t waiting_bytes;          /* of table files whose rows are to move into the engine */
    char     former[64];             /* the plugin of the leaving instances */
    char     why[400];               /* the first error; "": none */
};

void rf_engine_status_add(struct rf_engine_status *sum, const struct rf_engine_status *other);
/* The state of the worst part: "hanging", "closed", "damaged", "full", "opening", "converting" or "open". */
const char *rf_engine_status_word(const struct rf_engine_status *status);

static inline bool rf_engine_status_is_closed(const struct rf_engine_status *status)
{
    return status->closed != 0 || status->lacks_plugin;
}

#endif
