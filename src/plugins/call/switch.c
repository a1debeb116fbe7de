#define _GNU_SOURCE /* REG_RIP */
#include "plugins/call/switch.h"

#include <setjmp.h>
#include <ucontext.h>

__thread struct rf_switch *rf_switch_mine;
int                        rf_switch_keys;

#if defined(__x86_64__)

/* rf_switch_enter saves the registers that belong to the caller, changes the stack and takes the rights away.
 * rf_switch_back is reached by an ordinary return and by a call that was ended. The function may have changed every
 * register, so the address of the switch comes from thread-local storage.
 * wrpkru needs ecx = edx = 0. The .cfi lines let debuggers follow the stack from the function back to the caller. */
__asm__(
    ".text\n"
    ".globl rf_switch_enter\n"
    ".type rf_switch_enter,@function\n"
    "rf_switch_enter:\n"
    "  .cfi_startproc\n"
    "  .irp name, rbp, rbx, r12, r13, r14, r15\n"
    "  push %\\name\n  .cfi_adjust_cfa_offset 8\n  .cfi_rel_offset %\\name, 0\n"
    "  .endr\n"
    "  mov %rdi, %rbx\n"
    "  mov %rsi, %r11\n"
    "  mov %rdx, %rdi\n"
    "  mov %rcx, %rsi\n"
    "  mov %rsp, (%rbx)\n"
    "  .cfi_escape 0x0f, 5, 0x73, 0, 0x06, 0x23, 56\n" /* the frame's address is *rbx + 56 */
    "  mov 8(%rbx), %rsp\n"
    "  movl $1, 20(%rbx)\n"
    "  mov 16(%rbx), %eax\n"
    "  test %eax, %eax\n"
    "  jz 1f\n"
    "  xor %ecx, %ecx\n"
    "  xor %edx, %edx\n"
    "  wrpkru\n"
    "1: call *%r11\n"
    ".globl rf_switch_back\n"
    "rf_switch_back:\n"
    "  mov rf_switch_mine@gottpoff(%rip), %r10\n"
    "  mov %fs:(%r10), %rbx\n"
    "  cmpl $0, 16(%rbx)\n"
    "  je 2f\n"
    "  mov %eax, %r11d\n"
    "  xor %eax, %eax\n"
    "  xor %ecx, %ecx\n"
    "  xor %edx, %edx\n"
    "  wrpkru\n"
    "  mov %r11d, %eax\n"
    "2: movl $0, 20(%rbx)\n"
    "  mov (%rbx), %rsp\n"
    "  .cfi_def_cfa %rsp, 56\n"
    "  cld\n"
    "  .irp name, r15, r14, r13, r12, rbx, rbp\n"
    "  pop %\\name\n  .cfi_adjust_cfa_offset -8\n  .cfi_restore %\\name\n"
    "  .endr\n"
    "  ret\n"
    "  .cfi_endproc\n"
    ".size rf_switch_enter, .-rf_switch_enter\n"
    /* The kernel starts handlers with the rights of a new process, which has none on the signal stack. */
    ".globl rf_switch_handler\n"
    ".type rf_switch_handler,@function\n"
    "rf_switch_handler:\n"
    "  cmpl $0, rf_switch_keys(%rip)\n"
    "  je 3f\n"
    "  mov %rdx, %r8\n"
    "  xor %eax, %eax\n"
    "  xor %ecx, %ecx\n"
    "  xor %edx, %edx\n"
    "  wrpkru\n"
    "  mov %r8, %rdx\n"
    "3: jmp rf_switch_signal\n"
    ".size rf_switch_handler, .-rf_switch_handler\n");

bool rf_switch_leave(void *context)
{
    mcontext_t *registers = &((ucontext_t *)context)->uc_mcontext;
    registers->gregs[REG_RIP] = (greg_t)(uintptr_t)rf_switch_back;
    registers->fpregs->mxcsr = 0x1f80; /* the values that a process starts with */
    registers->fpregs->cwd = 0x37f;
    registers->fpregs->swd = 0;
    registers->fpregs->ftw = 0;
    return true;
}

uintptr_t rf_switch_instruction(const void *context)
{
    return (uintptr_t)((const ucontext_t *)context)->uc_mcontext.gregs[REG_RIP];
}

RF_GUARDED uintptr_t rf_switch_return_address(const void *context)
{
    return *(const uintptr_t *)((const ucontext_t *)context)->uc_mcontext.gregs[REG_RSP];
}

#elif defined(__aarch64__)

/* As on x86-64, without rights. `hint 34` marks a target of calls, for processors that check branches. */
__asm__(".text\n"
        ".balign 4\n"
        ".globl rf_switch_enter\n"
        ".type rf_switch_enter,%function\n"
        "rf_switch_enter:\n"
        "  .cfi_startproc\n"
        "  hint 34\n"
        "  stp x29, x30, [sp, -176]!\n"
        "  mov x29, sp\n"
        "  .cfi_def_cfa x29, 176\n  .cfi_offset x29, -176\n  .cfi_offset x30, -168\n"
        "  stp x19, x20, [sp, 16]\n  stp x21, x22, [sp, 32]\n  stp x23, x24, [sp, 48]\n"
        "  stp x25, x26, [sp, 64]\n  stp x27, x28, [sp, 80]\n"
        "  stp d8, d9, [sp, 96]\n  stp d10, d11, [sp, 112]\n"
        "  stp d12, d13, [sp, 128]\n  stp d14, d15, [sp, 144]\n"
        "  mrs x9, fpcr\n"
        "  str x9, [sp, 160]\n"
        "  mov x9, sp\n"
        "  str x9, [x0]\n"
        "  ldr x9, [x0, 8]\n"
        "  mov sp, x9\n"
        "  mov w9, 1\n"
        "  str w9, [x0, 20]\n"
        "  mov x16, x1\n"
        "  mov x0, x2\n"
        "  mov x1, x3\n"
        "  blr x16\n"
        ".globl rf_switch_back\n"
        "rf_switch_back:\n"
        "  hint 34\n"
        "  adrp x9, :gottprel:rf_switch_mine\n"
        "  ldr x9, [x9, :gottprel_lo12:rf_switch_mine]\n"
        "  mrs x10, tpidr_el0\n"
        "  ldr x9, [x10, x9]\n"
        "  str wzr, [x9, 20]\n"
        "  ldr x9, [x9]\n"
        "  mov sp, x9\n"
        "  ldr x9, [sp, 160]\n"
        "  mrs x10, fpcr\n"
        "  cmp x9, x10\n"
        "  b.eq 1f\n" /* to write the register is slow */
        "  msr fpcr, x9\n"
        "1: ldp x19, x20, [sp, 16]\n  ldp x21, x22, [sp, 32]\n  ldp x23, x24, [sp, 48]\n"
        "  ldp x25, x26, [sp, 64]\n  ldp x27, x28, [sp, 80]\n"
        "  ldp d8, d9, [sp, 96]\n  ldp d10, d11, [sp, 112]\n"
        "  ldp d12, d13, [sp, 128]\n  ldp d14, d15, [sp, 144]\n"
        "  ldp x29, x30, [sp], 176\n"
        "  .cfi_def_cfa sp, 0\n  .cfi_restore x29\n  .cfi_restore x30\n"
        "  ret\n"
        "  .cfi_endproc\n"
        ".size rf_switch_enter, .-rf_switch_enter\n");

bool rf_switch_leave(void *context)
{
    mcontext_t *registers = &((ucontext_t *)context)->uc_mcontext;
    registers->pc = (uintptr_t)rf_switch_back;
    registers->sp = rf_switch_mine->caller;
    registers->pstate &= ~(3ull << 10); /* BTYPE: the signal may have followed an indirect branch */
    return true;
}

uintptr_t rf_switch_instruction(const void *context)
{
    return (uintptr_t)((const ucontext_t *)context)->uc_mcontext.pc;
}

uintptr_t rf_switch_return_address(const void *context)
{
    return (uintptr_t)((const ucontext_t *)context)->uc_mcontext.regs[30];
}

#else

static __thread jmp_buf entered;

int32_t rf_switch_enter(struct rf_switch *mine, const void *function, const void *in, void *out)
{
    union {
        const void *address;
        int32_t (*call)(const void *, void *);
    } of = {function};
    if (_setjmp(entered) != 0) {
        return 0;
    }
    mine->inside = 1;
    int32_t rc = of.call(in, out);
    mine->inside = 0;
    return rc;
}

void rf_switch_back(void)
{
    rf_switch_mine->inside = 0;
    _longjmp(entered, 1);
}

bool rf_switch_leave(void *context)
{
    (void)context;
    return false;
}

uintptr_t rf_switch_instruction(const void *context)
{
    (void)context;
    return 0;
}

uintptr_t rf_switch_return_address(const void *context)
{
    (void)context;
    return 0;
}

#endif

#if !defined(__x86_64__)
void rf_switch_handler(int number, siginfo_t *info, void *context)
{
    rf_switch_signal(number, info, context);
}
#endif
