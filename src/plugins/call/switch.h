/* Runs a function on another stack with fewer rights, and ends it from a signal handler. Assembler for x86-64 and
 * aarch64; only x86-64 can take rights away. On other processors the function runs on the caller's stack and cannot be ended. */
#ifndef RF_PLUGINS_CALL_SWITCH_H
#define RF_PLUGINS_CALL_SWITCH_H

#include <signal.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/* For functions of the server that run during a call, with the plugin's rights. They may write only where the plugin may, so
 * not to the shadow memory of a sanitizer or to coverage counters. */
#define RF_GUARDED                                                                                 \
    __attribute__((no_sanitize("address", "undefined", "thread"), no_profile_instrument_function))

/* Of one thread. The assembler knows the offsets. */
struct rf_switch {
    uint64_t          caller; /* stack pointer of the caller during a call */
    uint64_t          stack;  /* upper end of the stack for the function */
    uint32_t          rights; /* PKRU register during a call; 0: not changed */
    volatile uint32_t inside; /* 1: during a call */
};
_Static_assert(offsetof(struct rf_switch, stack) == 8 && offsetof(struct rf_switch, rights) == 16 &&
                   offsetof(struct rf_switch, inside) == 20,
               "the assembler knows the offsets");

/* The switch of this thread; set before its first call. */
extern __thread struct rf_switch *rf_switch_mine __attribute__((tls_model("initial-exec")));
/* 1: protection keys are in use. Set before the first call and before handlers are installed. */
extern int rf_switch_keys;

/* Returns what the function returns. After rf_switch_leave the result means nothing. */
int32_t rf_switch_enter(struct rf_switch *mine, const void *function, const void *in, void *out);
/* For a signal handler that has interrupted a call: when the handler returns, rf_switch_enter returns, too.
 * False: this is not possible on this processor. */
bool rf_switch_leave(void *context);
/* For the running function: rf_switch_enter returns at once, and its result means nothing. */
_Noreturn void rf_switch_back(void);
/* The address of the instruction that the signal has interrupted; 0: not known. */
uintptr_t rf_switch_instruction(const void *context);
/* The return address of a function that the signal has interrupted at its first instruction; 0: not known. It may read the stack. */
uintptr_t rf_switch_return_address(const void *context);
/* The handler to install for signals that may come during a call. It makes all memory accessible, since the signal
 * stack belongs to the plugin, and calls rf_switch_signal. */
void rf_switch_handler(int number, siginfo_t *info, void *context);
void rf_switch_signal(int number, siginfo_t *info, void *context); /* defined in guard.c */

#endif
