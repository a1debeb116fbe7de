/* An orderly end after SIGINT or SIGTERM, and pauses that these signals end. Thread: any, unless a function says otherwise. */
#ifndef RF_CLI_CLIENT_PAUSE_H
#define RF_CLI_CLIENT_PAUSE_H

#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>

/* From now on the first signal only sets rf_is_interrupted, and a second one ends the process. Thread: the main one.
 * @param finish_io a signal does not interrupt reads and writes of files and pipes */
void rf_catch_signals(bool finish_io);
bool rf_is_interrupted(void);
/* False: a signal has come, or *stop is set, before or during the pause. @param stop may be NULL */
bool rf_pause(uint64_t us, const atomic_bool *stop);
/* The pause after so many failures in a row: a server's Retry-After of up to a minute, and a random time that doubles up to `most_us`. */
uint64_t rf_backoff_us(uint32_t failures, uint32_t retry_after_s, uint64_t most_us);

#endif
