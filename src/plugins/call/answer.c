#include "plugins/call/answer.h"

bool rf_policy_ask(struct rf_plugin_use *use, enum rf_operation operation, const void *function,
                   const void *in, void *out, struct rf_error *error)
{
    int32_t rc = RF_FAILED;
    if (rf_guard_call(use, operation, function, in, out, &rc) != RF_CALL_OK) {
        return false; /* the guard has counted and logged it */
    }
    if (rc != RF_OK) {
        error->text[sizeof(error->text) - 1] = 0;
        rf_guard_blame_call(use, operation, in,
                            error->text[0] != 0 ? error->text
                                                : "it failed without giving a reason");
        return false;
    }
    return true;
}
