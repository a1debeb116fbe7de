#include <stdarg.h>
#include <stdio.h>

#include "base/buf.h"

void rf_buf_printf(struct rf_buf *buf, const char *format, ...)
{
    va_list arguments;
    va_start(arguments, format);
    int size = vsnprintf(NULL, 0, format, arguments);
    va_end(arguments);
    char *to = size < 0 ? NULL : (char *)rf_buf_reserve(buf, (size_t)size + 1);
    if (to != NULL) {
        va_start(arguments, format);
        buf->size += (size_t)vsnprintf(to, (size_t)size + 1, format, arguments);
        va_end(arguments);
    }
}
