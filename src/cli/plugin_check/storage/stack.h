/* The stack of an engine's crash. The child that crashes notes addresses, and its parent prints them. */
#ifndef RF_CLI_PLUGIN_CHECK_STORAGE_STACK_H
#define RF_CLI_PLUGIN_CHECK_STORAGE_STACK_H

#include <stdint.h>

#define RF_STACK_FRAMES 16

struct rf_stack {
    int n;
    struct rf_stack_frame {
        char      file[256]; /* "": the plugin */
        uintptr_t offset;
    } frames[RF_STACK_FRAMES];
};

/* From now on a crash fills the stack, and ends the process by its signal. @param stack in memory that the parent shares */
void rf_stack_catch(struct rf_stack *stack);
/* With functions and lines if addr2line is installed, and the files have them. Prints nothing without frames. */
void rf_stack_print(const struct rf_stack *stack, const char *plugin_path);

#endif
