#define _GNU_SOURCE /* dladdr, dl_iterate_phdr */
#include "cli/plugin_check/closed.h"

#include <dlfcn.h>
#include <link.h>
#include <sys/mman.h>
#include <unistd.h>

#include "base/assert.h"
#include "plugins/call/guard.h"

static size_t page_size(void)
{
    return (size_t)sysconf(_SC_PAGESIZE);
}

/* Called for each loaded file. @param base where the plugin lies. */
static int close_variables(struct dl_phdr_info *file, size_t size, void *base)
{
    (void)size;
    if (file->dlpi_addr != (uintptr_t)base) {
        return 0;
    }
    for (uint32_t i = 0; i < file->dlpi_phnum; i++) {
        const ElfW(Phdr) *part = &file->dlpi_phdr[i];
        uintptr_t start = (file->dlpi_addr + part->p_vaddr) / page_size() * page_size();
        uintptr_t end = file->dlpi_addr + part->p_vaddr + part->p_memsz;
        if (part->p_type == PT_LOAD && (part->p_flags & PF_W) != 0) {
            rf_assert(mprotect((void *)start, end - start, PROT_READ) == 0);
        }
    }
    return 1;
}

void rf_closed_start(uintptr_t function)
{
    Dl_info file = {0};
    if (rf_guard_protects()) {
        return;
    }
    rf_guard_expect_faults();
    if (dladdr((void *)function, &file) != 0) {
        (void)dl_iterate_phdr(close_variables, file.dli_fbase);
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
