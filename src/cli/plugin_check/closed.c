#include "cli/plugin_check/closed.h"

#include <sys/mman.h>
#include <unistd.h>

#include "base/assert.h"
#include "plugins/call/guard.h"
#include "plugins/call/variables.h"

static size_t page_size(void)
{
    return (size_t)sysconf(_SC_PAGESIZE);
}

void rf_closed_start(uintptr_t function)
{
    if (rf_guard_protects()) {
        return;
    }
    rf_guard_expect_faults();
    rf_variables_close((const void *)function);
}

void rf_closed_stop(uintptr_t function)
{
    if (!rf_guard_protects()) {
        rf_variables_open((const void *)function);
    }
}

void rf_closed_begin(void *memory, size_t size)
{
    rf_assert((uintptr_t)memory % page_size() == 0 && size % page_size() == 0);
    if (!rf_guard_protects()) {
        rf_assert(mprotect(memory, size, PROT_READ) == 0);
    }
}

void rf_closed_end(void *memory, size_t size)
{
    if (!rf_guard_protects()) {
        rf_assert(mprotect(memory, size, PROT_READ | PROT_WRITE) == 0);
    }
}
