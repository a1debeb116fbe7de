/* Calls into storage engines. The guard cannot contain code that has locks, heap and threads, so they run unguarded. */
#ifndef RF_PLUGINS_CALL_ENGINE_H
#define RF_PLUGINS_CALL_ENGINE_H

#include "plugins/call/guard.h"

/* Asks the engine, which has `check`, whether its options fit together. Returns its answer. */
int32_t rf_engine_call_check(struct rf_plugin_use *use, struct rf_error *error);

#endif
