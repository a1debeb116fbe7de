/* What the typed calls have in common. */
#ifndef RF_PLUGINS_CALL_ANSWER_H
#define RF_PLUGINS_CALL_ANSWER_H

#include "plugins/call/guard.h"

/* Calls a function that can only succeed or fail. True: it returned RF_OK. Otherwise the plugin is blamed with its own
 * text, which lies in `error`. */
RF_CHECKED bool rf_policy_ask(struct rf_plugin_use *use, enum rf_operation operation,
                              const void *function, const void *in, void *out,
                              struct rf_error *error);

#endif
