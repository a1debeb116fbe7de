/* A subset of vsnprintf that can run during a plugin call. The C library's version writes to errno and may allocate memory, which the
 * plugin's memory permissions forbid.
 * Thread: any. Blocks: no. */
#ifndef RF_PLUGINS_CALL_PRINTF_H
#define RF_PLUGINS_CALL_PRINTF_H

#include <stdarg.h>
#include <stddef.h>

/* Supports %d, %i, %u, %x, %c, %s, %p, %f and %%, with the flags `-` and `0`, a width, a length modifier, and a precision for %s and %f.
 * From any other conversion on, the format is copied as it is. Returns the length of the text, which is truncated to fit with its NUL. */
size_t rf_printf_guarded(char *ret_text, size_t size, const char *format, va_list *args);

#endif
