/* The helper processes of one policy, as the node sees them. They run the plugin where protection keys cannot contain it. A
 * helper serves one call at a time, so there are as many as threads have called at once. The process must ignore SIGPIPE.
 * Thread: any, unless stated otherwise. */
#ifndef RF_PLUGINS_CALL_HELPERS_H
#define RF_PLUGINS_CALL_HELPERS_H

#include "plugins/call/guard.h"

/* Starts the first helper. @param file descriptor of the plugin's file; borrowed. NULL: `ret_why` has the reason. Blocks. */
struct rf_helpers *rf_helpers_new(int file, char ret_why[RF_REASON_SIZE]);
/* Ends the processes. NULL is allowed. Thread: when no call is under way. Blocks. */
void rf_helpers_free(struct rf_helpers *helpers);

/* Does what rf_guard_run does, in one of use->helpers. RF_CALL_OFF: no helper could be started, or there is no memory.
 * @param answer the block of rf_guard_memory that begins with `out`.
 * @param ret_reason set unless the call ends with RF_CALL_OK. Blocks: until the helper has answered. */
struct rf_call_end rf_helpers_run(const struct rf_plugin_use *use, enum rf_operation operation,
                                  const void *in, void *answer, size_t answer_size,
                                  char ret_reason[RF_REASON_SIZE]);

#endif
