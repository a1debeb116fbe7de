#include "plugins/call/engine.h"

int32_t rf_engine_call_check(struct rf_plugin_use *use, struct rf_error *error)
{
    const struct rf_storage_ops *ops = use->ops;
    return ops->check(use->options, error);
}
