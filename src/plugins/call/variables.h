/* Where no protection key keeps a policy from writing its global and static variables, the rights of pages can. Thread: any.
 * Blocks: no. */
#ifndef RF_PLUGINS_CALL_VARIABLES_H
#define RF_PLUGINS_CALL_VARIABLES_H

/* Makes them read-only until the process ends, which it must do with _exit: unloading the plugin would write to them.
 * @param address any inside the plugin's file */
void rf_variables_close(const void *address);

#endif
