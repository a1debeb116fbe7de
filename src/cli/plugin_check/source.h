/* Turns an offset in a shared object into source lines, with addr2line. Thread: one. Blocks: runs that program. */
#ifndef RF_CLI_PLUGIN_CHECK_SOURCE_H
#define RF_CLI_PLUGIN_CHECK_SOURCE_H

#include <stdint.h>

#define RF_SOURCE_SIZE 1024u /* bytes */

/* Writes "function at FILE:LINE". For inlined code, the callers follow on the same line. The text is empty if addr2line is not installed, or if
 * the file has no symbols. */
void rf_source_find(const char *file, uintptr_t offset, char ret_text[RF_SOURCE_SIZE]);

#endif
