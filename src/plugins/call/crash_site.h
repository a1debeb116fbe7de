/* Finds the place of a crash. If that is inside a library function such as memcpy, it unwinds the stack to the plugin's own frame.
 * Thread: any. Blocks: briefly, while another thread loads a library. */
#ifndef RF_PLUGINS_CALL_CRASH_SITE_H
#define RF_PLUGINS_CALL_CRASH_SITE_H

#include <stdint.h>

#define RF_CRASH_SITE_SIZE 144u /* bytes */

/* For the guard's signal handler. Describes the interrupted instruction, with offsets that addr2line accepts:
 * "at offset 0x16d7c0 of libc.so.6, called at offset 0x1139 of the plugin".
 * @param context the handler's third argument */
void rf_crash_site_describe(const void *context, char ret_text[RF_CRASH_SITE_SIZE]);
/* The signal handler must call this first. A corrupt stack can make the unwinder itself crash. In that case this function does not return,
 * and rf_crash_site_describe continues without the plugin's frame. */
void rf_crash_site_recover(void);
/* Extracts the offset within the plugin from a text that contains such a description. Returns false if there is none. */
bool rf_crash_site_parse(const char *text, uintptr_t *ret_offset);

/* Returns whether the address is in the code or the variables of a loaded plugin. */
bool rf_address_is_in_plugin(uintptr_t address);

#endif
