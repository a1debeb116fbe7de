/* Write-protects the global and static variables of a policy plugin with page permissions, for processes in which no memory protection key
 * does that.
 * Thread: any. Blocks: no. */
#ifndef RF_PLUGINS_CALL_VARIABLES_H
#define RF_PLUGINS_CALL_VARIABLES_H

/* Makes the plugin's variables read-only. Unloading the plugin writes to them, so the process must end with _exit, or call
 * rf_variables_open before.
 * @param address any address inside the plugin's shared object */
void rf_variables_close(const void *address);
void rf_variables_open(const void *address);

#endif
