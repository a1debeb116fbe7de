#define _GNU_SOURCE
#include "cli/plugin_check/storage/stack.h"

#include <dlfcn.h>
#include <execinfo.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "cli/plugin_check/source.h"

#define TRACED 32

static struct rf_stack *noted;

/* The signal handler that records the stack. It omits this program's frames, and the
 * signal return frame, which is the first one outside the program. */
static void on_crash(int number, siginfo_t *info, void *context)
{
    (void)info;
    (void)context;
    void   *addresses[TRACED];
    int     n = backtrace(addresses, TRACED), n_outside = 0;
    Dl_info own = {0}, found = {0};
    (void)dladdr((const void *)&noted, &own);
    for (int i = 0, kept = 0, has_own = 0; i < n && kept < RF_STACK_FRAMES; i++) {
        int is_known = dladdr(addresses[i], &found) != 0,
            is_own = is_known && found.dli_fbase == own.dli_fbase;
        has_own |= is_own; /* skip sanitizer frames, which come before this handler's frame */
        if (!has_own || is_own || ++n_outside == 1 || !is_known) {
            continue;
        }
        struct rf_stack_frame *frame = &noted->frames[kept];
        /* A path in /proc belongs to the plugin, which is loaded through a file descriptor. Return addresses point after the call
         * instruction, so 1 is subtracted from them. */
        snprintf(frame->file, sizeof(frame->file), "%s",
                 strncmp(found.dli_fname, "/proc/", 6) == 0 ? "" : found.dli_fname);
        frame->offset = (uintptr_t)addresses[i] - (uintptr_t)found.dli_fbase - (n_outside != 2);
        noted->n = ++kept;
    }
    (void)signal(number, SIG_DFL);
    (void)raise(number);
}

void rf_stack_catch(struct rf_stack *stack)
{
    static const int faults[] = {SIGABRT, SIGBUS, SIGFPE, SIGILL, SIGSEGV, SIGTRAP};
    /* The plugin guard, which catches the faults of plugins, forwards a signal only to a handler that has SA_SIGINFO. */
    struct sigaction action = {.sa_sigaction = on_crash,
                               .sa_flags =
                                   (int)(SA_SIGINFO | SA_RESETHAND | SA_NODEFER | SA_ONSTACK)};
    void            *first = NULL;
    /* Call backtrace once now, because its first call loads a library, which is unsafe in a signal handler. */
    (void)backtrace(&first, 1);
    noted = stack;
    /* Use a separate signal stack, because the plugin guard's stack has a memory protection key that this handler may not access. */
    static char room[256 * 1024];
    (void)sigaltstack(&(stack_t){.ss_sp = room, .ss_size = sizeof(room)}, NULL);
    for (size_t i = 0; i < sizeof(faults) / sizeof(faults[0]); i++) {
        sigaction(faults[i], &action, NULL);
    }
}

void rf_stack_print(const struct rf_stack *stack, const char *plugin_path)
{
    for (int i = 0; i < stack->n && i < RF_STACK_FRAMES; i++) {
        char file[256], address[24], source[RF_SOURCE_SIZE];
        /* Limit the length, because the engine may have overwritten the NUL. */
        snprintf(file, sizeof(file), "%.255s", stack->frames[i].file);
        snprintf(address, sizeof(address), "0x%zx", (size_t)stack->frames[i].offset);
        const char *path = file[0] == 0 ? plugin_path : file;
        rf_source_find(path, stack->frames[i].offset, source);
        printf("%s  #%d %s+%s %s\n", i == 0 ? "The stack, without the frames of the check:\n" : "",
               i, basename(path), address, source);
    }
}
