/* Applies the loader's check of imports to the file on standard input, whichever processor it was built for. */
#include <stdio.h>

#include "plugins/load/elf_imports.h"

int main(void)
{
    static uint8_t  bytes[1 << 22];
    char            why[256] = "";
    struct rf_slice file = rf_slice(bytes, fread(bytes, 1, sizeof(bytes), stdin));
    bool            allowed = rf_ok(rf_plugin_imports_check(file, why));
    puts(why);
    return allowed ? 0 : 1;
}
