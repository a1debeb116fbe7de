/* Where the processor has no protection keys, a plugin can write to the memory of the process. The check closes what a
 * plugin may not write with the rights of pages, so that it finds the same faults everywhere. The helper processes
 * of a node do the same. Thread: one at a time. */
#ifndef RF_CLI_PLUGIN_CHECK_CLOSED_H
#define RF_CLI_PLUGIN_CHECK_CLOSED_H

#include <stddef.h>
#include <stdint.h>

/* Closes the plugin's global and static variables until rf_closed_stop, and makes the guard end only the call when a
 * plugin faults. Does nothing where there are protection keys. @param function address of any function of the plugin */
void rf_closed_start(uintptr_t function);
void rf_closed_stop(uintptr_t function);
/* Makes memory read-only during a call into the plugin, and writable again. @param memory whole pages. */
void rf_closed_begin(void *memory, size_t size);
void rf_closed_end(void *memory, size_t size);

#endif
