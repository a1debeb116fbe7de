#define _GNU_SOURCE /* dl_iterate_phdr */
#include "plugins/call/crash_site.h"

#include <inttypes.h>
#include <link.h>
#include <setjmp.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unwind.h>

#include "plugins/call/switch.h"

#define FRAMES_MAX 64u /* a corrupt stack may contain a cycle */
#define OF_PLUGIN " of the plugin"

/* An address, and the loaded file that contains it. */
struct place {
    uintptr_t   address, offset;
    const char *path; /* NULL: no file contains the address */
};

struct search {
    uint32_t     n_frames;
    struct place found;
};

/* Where this thread continues if the unwinder crashes; NULL while it is not unwinding. */
static __thread sigjmp_buf *volatile recovery __attribute__((tls_model("initial-exec")));

static int match_file(struct dl_phdr_info *file, size_t size, void *user)
{
    struct place *place = user;
    uintptr_t     offset = place->address - file->dlpi_addr;
    (void)size;
    for (uint32_t i = 0; i < file->dlpi_phnum; i++) {
        const ElfW(Phdr) *part = &file->dlpi_phdr[i];
        if (part->p_type == PT_LOAD && offset >= part->p_vaddr &&
            offset - part->p_vaddr < part->p_memsz) {
            place->offset = offset;
            place->path = file->dlpi_name;
            return 1;
        }
    }
    return 0;
}

/* It avoids dladdr, whose lock another thread holds for as long as the constructors of a library run. */
static struct place locate(uintptr_t address)
{
    struct place place = {.address = address};
    (void)dl_iterate_phdr(match_file, &place);
    return place;
}

/* Only plugins are loaded through a file descriptor. */
static bool is_in_plugin(struct place place)
{
    return place.path != NULL && strncmp(place.path, "/proc/", 6) == 0;
}

bool rf_address_is_in_plugin(uintptr_t address)
{
    return is_in_plugin(locate(address));
}

/* A return address points after the call instruction, which may already be the next source line. */
static struct place locate_call(uintptr_t return_address)
{
    return locate(return_address == 0 ? 0 : return_address - 1);
}

static _Unwind_Reason_Code visit_frame(struct _Unwind_Context *frame, void *user)
{
    struct search *search = user;
    search->found = locate_call(_Unwind_GetIP(frame));
    /* The search ends at the plugin's innermost frame, so it does not depend on the outer ones, which a buffer overflow overwrites. */
    return is_in_plugin(search->found) || ++search->n_frames == FRAMES_MAX ? _URC_END_OF_STACK
                                                                           : _URC_NO_REASON;
}

static struct place unwind(const void *context, bool is_in_code)
{
    struct search search = {0};
    if (!is_in_code) { /* a call through an invalid pointer, for which there is no unwind table */
        return locate_call(rf_switch_return_address(context));
    }
    (void)_Unwind_Backtrace(visit_frame, &search);
    return search.found;
}

/* Returns the plugin's innermost frame, or a place outside the plugin if there is none. */
static struct place find_caller(const void *context, bool is_in_code)
{
    sigjmp_buf here;
    sigset_t   faults, before;
    if (sigsetjmp(here, 1) != 0) {
        return (struct place){0};
    }
    sigemptyset(&faults);
    sigaddset(&faults, SIGSEGV);
    sigaddset(&faults, SIGBUS);
    sigaddset(&faults, SIGABRT);
    recovery = &here;
    (void)pthread_sigmask(SIG_UNBLOCK, &faults, &before);
    struct place caller = unwind(context, is_in_code);
    (void)pthread_sigmask(SIG_SETMASK, &before, NULL);
    recovery = NULL;
    return caller;
}

void rf_crash_site_recover(void)
{
    sigjmp_buf *target = recovery;
    if (target != NULL) {
        recovery = NULL;
        siglongjmp(*target, 1);
    }
}

void rf_crash_site_describe(const void *context, char ret_text[RF_CRASH_SITE_SIZE])
{
    struct place site = locate(rf_switch_instruction(context));
    if (is_in_plugin(site)) {
        snprintf(ret_text, RF_CRASH_SITE_SIZE, "at offset 0x%" PRIxPTR OF_PLUGIN, site.offset);
        return;
    }
    if (site.path == NULL) {
        snprintf(ret_text, RF_CRASH_SITE_SIZE, "at 0x%" PRIxPTR, site.address);
    } else {
        const char *slash = strrchr(site.path, '/');
        snprintf(ret_text, RF_CRASH_SITE_SIZE, "at offset 0x%" PRIxPTR " of %.48s", site.offset,
                 slash == NULL ? "the program" : slash + 1);
    }
    struct place caller = find_caller(context, site.path != NULL);
    if (is_in_plugin(caller)) {
        size_t size = strlen(ret_text);
        snprintf(ret_text + size, RF_CRASH_SITE_SIZE - size,
                 ", called at offset 0x%" PRIxPTR OF_PLUGIN, caller.offset);
    }
}

bool rf_crash_site_parse(const char *text, uintptr_t *ret_offset)
{
    static const char word[] = "at offset ";
    for (const char *at = strstr(text, word); at != NULL; at = strstr(at + 1, word)) {
        char     *end = NULL;
        uintptr_t offset = strtoull(at + strlen(word), &end, 16);
        if (strncmp(end, OF_PLUGIN, strlen(OF_PLUGIN)) == 0) {
            *ret_offset = offset;
            return true;
        }
    }
    return false;
}
