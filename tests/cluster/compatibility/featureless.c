/* `ringfortd-featureless` is the server that announces no features, or those in the variable RINGFORT_TEST_FEATURES. The linker takes this
 * definition instead of the one in src/ring/features_announced.c. test_features.py uses it. */
#include <stdlib.h>

#include "base/log.h"
#include "format/message.h"
#include "ring/features.h"

uint32_t rf_features_announced(void)
{
    const char *features = getenv("RINGFORT_TEST_FEATURES");
    return features == NULL ? 0 : (uint32_t)strtoul(features, NULL, 10);
}

/* No answer or metric shows whether writes have shared a frame, so the linker's --wrap puts a line of the log between. */
struct rf_result take_next(struct rf_message *message) __asm__("__real_rf_bundle_next");
struct rf_result log_next(struct rf_message *message) __asm__("__wrap_rf_bundle_next");

struct rf_result log_next(struct rf_message *message)
{
    struct rf_result next = take_next(message);
    if (rf_ok(next) && message->kind == RF_MSG_WRITE) {
        rf_log(RF_LOG_INFO, "bundled_write", "keyed=%d", rf_idem_is_set(&message->idem));
    }
    return next;
}
