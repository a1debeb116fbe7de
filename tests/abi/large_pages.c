/* Runs cli/plugin_check/closed.c as on a kernel with pages of 64 KiB, which aarch64 machines may have. The program is its own plugin.
 * The linker's --wrap leads sysconf and mprotect here. The exit code is 0 when its variables were closed at the start of a page. */
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/assert.h"
#include "cli/plugin_check/closed.h"
#include "plugins/call/guard.h"

#define PAGE 65536

long large_sysconf(int name) __asm__("__wrap_sysconf");
int  large_mprotect(void *start, size_t size, int rights) __asm__("__wrap_mprotect");

static int closed;

long large_sysconf(int name)
{
    return name == _SC_PAGESIZE ? PAGE : -1;
}

int large_mprotect(void *start, size_t size, int rights)
{
    (void)size;
    (void)rights;
    closed++;
    return (uintptr_t)start % PAGE == 0 ? 0 : -1;
}

bool rf_guard_protects(void)
{
    return false;
}

void rf_guard_expect_faults(void)
{
}

_Noreturn void rf_panic(const char *file, int line, const char *text)
{
    fprintf(stderr, "%s:%d: %s\n", file, line, text);
    _Exit(2);
}

int main(void)
{
    rf_closed_start((uintptr_t)large_sysconf);
    return closed == 0;
}
