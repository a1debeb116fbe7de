/* The inside of a policy's helper process: it answers the requests of helpers.c from standard input, each with a call under the
 * guard. Thread: the only one. Blocks: until the node has closed the pipe. */
#ifndef RF_PLUGINS_CALL_HELPER_LOOP_H
#define RF_PLUGINS_CALL_HELPER_LOOP_H

#include "plugins/call/guard.h"

/* @param ops of the loaded plugin. @param address any inside the plugin's file. Returns the exit code. */
int rf_helper_serve(const void *ops, const void *address);
/* Tells the node why this process cannot serve. Returns the exit code. */
int rf_helper_refuse(const char *why);

#endif
