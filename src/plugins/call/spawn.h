/* Starts ringfort-plugin-host, the program in which hooks and the helpers of policies run. Thread: any. Blocks: until the
 * program is executed. */
#ifndef RF_PLUGINS_CALL_SPAWN_H
#define RF_PLUGINS_CALL_SPAWN_H

#include <sys/types.h>

#define RF_PLUGIN_HOST_FD                                                                          \
    3 /* what the process is to run: the memory of a hook, or a plugin's file */
#define RF_PLUGIN_HOST_PATH_SIZE 1024u

/* The program lies beside that of this process. */
void rf_plugin_host_path(char ret_path[RF_PLUGIN_HOST_PATH_SIZE]);
/* The process gets these descriptors and nothing else of the server: standard input and output, the log, and `task` as
 * RF_PLUGIN_HOST_FD. @param argument NULL: none. Returns 0, or an errno. */
int rf_plugin_host_spawn(char *argument, int input, int output, int task, pid_t *ret_pid);

#endif
