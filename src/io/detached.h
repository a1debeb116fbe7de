/* Threads for calls that may never return. Thread: any. Blocks: no. */
#ifndef RF_IO_DETACHED_H
#define RF_IO_DETACHED_H

/* Starts a thread with all signals blocked, and returns whether that has worked. Nobody joins it, so it cannot delay the exit of the process. */
bool rf_thread_start_detached(void *(*run)(void *argument), void *argument);

#endif
