#define _GNU_SOURCE
#include "cli/plugin_check/storage/stack.h"

#include <dlfcn.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>
#include <unwind.h>

#include "cli/plugin_check/source.h"

#define TRACED 32

static struct rf_stack *noted;

struct walk {
    int  n_frames, n_outside, n_kept;
    bool has_own; /* a frame of this program has been seen; a sanitizer's frames come before it */
};

/* Records one frame at once, because the unwinder itself crashes when it reaches a part of the stack that the engine has overwritten. It omits
 * this program's frames, and the signal return frame, which is the first one outside the program. */
static _Unwind_Reason_Code record_frame(struct _Unwind_Context *context, void *user)
{
    struct walk *walk = user;
    uintptr_t    address = _Unwind_GetIP(context);
    Dl_info      own = {0}, found = {0};
    (void)dladdr((const void *)&noted, &own);
    /* NOLINTNEXTLINE(performance-no-int-to-ptr): the unwinder returns addresses as integers */
    bool is_known = dladdr((const void *)address, &found) != 0;
    bool is_own = is_known && found.dli_fbase == own.dli_fbase;
    walk->has_own |= is_own;
    if (walk->has_own && !is_own && ++walk->n_outside != 1 && is_known) {
        struct rf_stack_frame *frame = &noted->frames[walk->n_kept];
        /* A path in /proc belongs to the plugin, which is loaded through a file descriptor. Return addresses point after the call
         * instruction, so 1 is subtracted from them. */
        snprintf(frame->file, sizeof(frame->file), "%s",
                 strncmp(found.dli_fname, "/proc/", 6) == 0 ? "" : found.dli_fname);
        frame->offset = address - (uintptr_t)found.dli_fbase - (walk->n_outside != 2);
        noted->n = ++walk->n_kept;
    }
    return ++walk->n_frames == TRACED || walk->n_kept == RF_STACK_FRAMES ? _URC_END_OF_STACK
                                                                         : _URC_NO_REASON;
}

static void on_crash(int number, siginfo_t *info, void *context)
{
    (void)info;
    (void)context;
    (void)_Unwind_Backtrace(record_frame, &(struct walk){0});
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
