/* Work for several threads at once, for a caller that waits. Thread: any. Blocks: until all is done. */
#ifndef RF_IO_PARALLEL_H
#define RF_IO_PARALLEL_H

#include <stddef.h>
#include <stdint.h>

/* Runs work(argument, thread, i) for every i < n, each once. The threads have the numbers below `n_threads`, and the calling one is 0.
 * If no other one can be started, it does everything itself. */
void rf_parallel_for(uint32_t n_threads, size_t                                     n,
                     void (*work)(void *argument, uint32_t thread, size_t i), void *argument);
/* The same on as many threads as there are processors, 16 at most, in the form of rf_db_config.run_all. @param context is not used */
void rf_parallel_run(void *context, void (*work)(void *argument, uint32_t index), void *argument,
                     uint32_t n);
/* How many of `n` further threads the process can have at the same time. It finds out by starting them. */
uint32_t rf_parallel_room(uint32_t n);

#endif
