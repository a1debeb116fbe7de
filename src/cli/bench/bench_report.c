#include "cli/bench/bench_report.h"

#include <stdio.h>
#include <stdlib.h>
#include <time.h>

struct rf_result rf_bench_pids_parse(const char *text, struct rf_bench_pids *ret_pids)
{
    struct rf_bench_pids pids = {.n = 0};
    const char          *at = text;
    while (*at != 0) {
        char *end = NULL;
        long  pid = strtol(at, &end, 10);
        if (end == at || pid < 1 || pid > INT32_MAX || pids.n == RF_BENCH_PIDS_MAX ||
            (*end != 0 && *end != ',')) {
            return rf_result(RF_INVALID_VALUE);
        }
        pids.list[pids.n++] = (int)pid;
        at = *end == ',' ? end + 1 : end;
    }
    *ret_pids = pids;
    return rf_result(RF_OK);
}

bool rf_bench_seconds_parse(const char *text, uint64_t *ret_us)
{
    char  *end = NULL;
    double seconds = strtod(text, &end);
    if (*end != 0 || !(seconds >= 0.001 && seconds <= 86400)) {
        return false;
    }
    *ret_us = (uint64_t)(seconds * 1e6);
    return true;
}

/* The process's clock counts nanoseconds. /proc/PID/stat has only ticks of 10 ms, which is too coarse for short runs. */
static uint64_t process_cpu_us(int pid)
{
    clockid_t       clock = 0;
    struct timespec used;
    if (clock_getcpuclockid(pid, &clock) != 0 || clock_gettime(clock, &used) != 0) {
        return 0;
    }
    return (uint64_t)used.tv_sec * 1000000 + (uint64_t)used.tv_nsec / 1000;
}

uint64_t rf_bench_cpu_us(const struct rf_bench_pids *pids)
{
    uint64_t sum = 0;
    for (uint32_t i = 0; i < pids->n; i++) {
        sum += process_cpu_us(pids->list[i]);
    }
    return sum;
}

static double share(uint64_t part, uint64_t whole)
{
    return whole == 0 ? 0.0 : (double)part / (double)whole;
}

static double latency_us(const struct rf_load_result *result, uint32_t at)
{
    return (double)rf_histogram_value_at(&result->latency_ns, at) / 1000.0;
}

void rf_bench_print(const struct rf_bench_row *row, const struct rf_load_result *result,
                    bool header)
{
    char cpu[32] = "-";
    if (header) {
        printf("%-10s %-14s %6s %10s %9s %9s %9s %9s %9s %8s %8s\n", "system", "workload", "bytes",
               "ops/s", "CPU us/op", "p50 us", "p99 us", "p99.9 us", "max us", "errors", "refused");
    }
    if (row->has_cpu) {
        snprintf(cpu, sizeof(cpu), "%.2f", share(row->cpu_us, result->ops));
    }
    printf("%-10s %-14s %6llu %10.0f %9s %9.0f %9.0f %9.0f %9.0f %8llu %8llu\n", row->system,
           row->workload, (unsigned long long)row->value_bytes,
           share(result->ops * 1000000, result->run_us), cpu, latency_us(result, 50000),
           latency_us(result, 99000), latency_us(result, 99900),
           (double)result->latency_ns.max / 1000.0, (unsigned long long)result->errors,
           (unsigned long long)result->refused);
    fflush(stdout);
}

void rf_bench_print_json(FILE *file, const struct rf_bench_row *row,
                         const struct rf_load_result *result)
{
    char cpu[32] = "null";
    if (row->has_cpu) {
        snprintf(cpu, sizeof(cpu), "%.2f", share(row->cpu_us, result->ops));
    }
    fprintf(
        file,
        "{\"bench\":\"%s\",\"workload\":\"%s\",\"value_bytes\":%llu,\"threads\":%llu,"
        "\"system\":\"%s\",\"ops_per_s\":%.0f,\"cpu_us_per_op\":%s,\"p50_us\":%.1f,"
        "\"p99_us\":%.1f,\"p999_us\":%.1f,\"errors\":%llu,\"refused\":%llu,\"good_per_s\":%.0f}\n",
        row->bench, row->workload, (unsigned long long)row->value_bytes,
        (unsigned long long)row->threads, row->system, share(result->ops * 1000000, result->run_us),
        cpu, latency_us(result, 50000), latency_us(result, 99000), latency_us(result, 99900),
        (unsigned long long)result->errors, (unsigned long long)result->refused,
        share(result->prompt * 1000000,
              result->run_us > result->due_us ? result->run_us : result->due_us));
}

struct rf_result rf_bench_json(const char *path, const struct rf_bench_row *row,
                               const struct rf_load_result *result)
{
    FILE *file = fopen(path, "ae");
    if (file == NULL) {
        return rf_result(RF_IO_ERROR);
    }
    rf_bench_print_json(file, row, result);
    return rf_result(fclose(file) == 0 ? RF_OK : RF_IO_ERROR);
}
