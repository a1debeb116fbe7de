/* The file of --metrics-file, for the textfile collector of the Prometheus node exporter. Thread: any. Blocks: yes. */
#ifndef RF_CLI_BACKUP_METRICS_FILE_H
#define RF_CLI_BACKUP_METRICS_FILE_H

#include <stddef.h>

#include "base/error.h"

struct rf_gauge {
    const char *name; /* without the prefix ringfort_backup_ */
    const char *help;
    uint64_t    value;
};

/* Replaces the file atomically. Everybody may read it, because the exporter runs as another user. */
bool rf_metrics_file_write(const char *path, const char *cluster, const struct rf_gauge *gauges,
                           size_t n, struct rf_err *error);

#endif
