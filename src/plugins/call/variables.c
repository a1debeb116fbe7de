#define _GNU_SOURCE /* dladdr, dl_iterate_phdr */
#include "plugins/call/variables.h"

#include <dlfcn.h>
#include <link.h>
#include <sys/mman.h>
#include <unistd.h>

#include "base/assert.h"

struct change {
    char *base; /* the plugin's load address */
    int   rights;
};

/* A dl_iterate_phdr callback that changes the permissions of the plugin's writable segments. */
static int protect_segments(struct dl_phdr_info *file, size_t size, void *user)
{
    const struct change *change = user;
    size_t               page_size = (size_t)sysconf(_SC_PAGESIZE);
    (void)size;
    if (file->dlpi_addr != (uintptr_t)change->base) {
        return 0;
    }
    for (uint32_t i = 0; i < file->dlpi_phnum; i++) {
        const ElfW(Phdr) *part = &file->dlpi_phdr[i];
        size_t start = part->p_vaddr / page_size * page_size;
        size_t end = part->p_vaddr + part->p_memsz;
        if (part->p_type == PT_LOAD && (part->p_flags & PF_W) != 0) {
            rf_assert(mprotect(change->base + start, end - start, change->rights) == 0);
        }
    }
    return 1;
}

static void protect(const void *address, int rights)
{
    Dl_info file = {0};
    if (dladdr(address, &file) != 0) {
        (void)dl_iterate_phdr(protect_segments, &(struct change){file.dli_fbase, rights});
    }
}

void rf_variables_close(const void *address)
{
    protect(address, PROT_READ);
}

void rf_variables_open(const void *address)
{
    protect(address, PROT_READ | PROT_WRITE);
}
