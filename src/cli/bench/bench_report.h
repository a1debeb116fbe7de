/* The output of measuring commands: rows for people and for programs, and the CPU time of processes. */
#ifndef RF_CLI_BENCH_BENCH_REPORT_H
#define RF_CLI_BENCH_BENCH_REPORT_H

#include <stdio.h>

#include "cli/bench/load.h"

#define RF_BENCH_PIDS_MAX 64u

struct rf_bench_pids {
    int      list[RF_BENCH_PIDS_MAX];
    uint32_t n;
};

/* Parses a list of process ids such as "12,13,14". */
RF_CHECKED struct rf_result rf_bench_pids_parse(const char *text, struct rf_bench_pids *ret_pids);
/* Parses the length of a run, such as "10" or "0.2", into microseconds. False: it is no number from 0.001 to 86400. */
bool rf_bench_seconds_parse(const char *text, uint64_t *ret_us);
/* User and system time of all these processes so far, in microseconds. One that has ended counts 0. */
uint64_t rf_bench_cpu_us(const struct rf_bench_pids *pids);

struct rf_bench_row {
    const char *bench, *workload, *system;
    uint64_t    value_bytes, threads;
    bool        has_cpu;
    uint64_t    cpu_us; /* CPU time of all server processes in the whole run */
};

/* Prints a line of the table. @param header print the names of the columns before it. */
void rf_bench_print(const struct rf_bench_row *row, const struct rf_load_result *result,
                    bool header);
/* Appends the row to a file of JSON lines. RF_OK, RF_IO_ERROR. */
RF_CHECKED struct rf_result rf_bench_json(const char *path, const struct rf_bench_row *row,
                                          const struct rf_load_result *result);
/* Prints that line. */
void rf_bench_print_json(FILE *file, const struct rf_bench_row *row,
                         const struct rf_load_result *result);

#endif
