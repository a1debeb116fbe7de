/* Detects debuggers. A process at a breakpoint looks like one that hangs, so the time limits of plugins make an exception for it.
 * Thread: any. Blocks: no; it reads a file in /proc. */
#ifndef RF_PLUGINS_CALL_TRACER_H
#define RF_PLUGINS_CALL_TRACER_H

#include <sys/types.h>

/* Returns whether a debugger, or another user of ptrace, is attached to the process. */
bool rf_tracer_has_process(pid_t pid);
/* The same for the calling thread. A signal handler may call it. */
bool rf_tracer_has_me(void);

#endif
