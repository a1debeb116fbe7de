#include "cli/backup/metrics_file.h"

#include <errno.h>

#include "base/buf.h"
#include "io/durable.h"

bool rf_metrics_file_write(const char *path, const char *cluster, const struct rf_gauge *gauges,
                           size_t n, struct rf_err *error)
{
    struct rf_buf text = {0};
    for (size_t i = 0; i < n; i++) {
        const char *name = gauges[i].name;
        rf_buf_printf(
            &text,
            "# HELP ringfort_backup_%s %s\n# TYPE ringfort_backup_%s gauge\nringfort_backup_%s{cluster=\"%.63s\"} %llu\n",
            name, gauges[i].help, name, name, cluster, (unsigned long long)gauges[i].value);
    }
    struct rf_durable_options options = {.mode = 0644, .is_lenient = true};
    int failure = text.failed ? ENOMEM : rf_durable_replace(path, rf_buf_slice(&text), options);
    rf_buf_fini(&text);
    return failure == 0 ||
           RF_FAIL(error, RF_IO_ERROR, "%s cannot be written: %s", path, strerror(failure));
}
