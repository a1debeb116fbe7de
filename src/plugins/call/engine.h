/* Calls into storage engines. The guard cannot contain code that has locks, heap and threads, so they run unguarded; a crash
 * is only blamed on them (blame.h). Thread: any, under the rules of storage_plugin.h. Blocks: as long as the engine likes. */
#ifndef RF_PLUGINS_CALL_ENGINE_H
#define RF_PLUGINS_CALL_ENGINE_H

#include "base/slice.h"
#include "plugins/call/guard.h"

enum rf_engine_call { RF_ENGINE_GET, RF_ENGINE_SCAN, RF_ENGINE_WRITE, RF_ENGINE_CALLS };

/* One engine in one table, shared by reference count. Only the counters and `use->off` change. */
struct rf_engine {
    _Atomic uint32_t      refs;
    char                  plugin[64], table[64];
    struct rf_plugin_use *use;      /* one reference; NULL: this node cannot load the plugin */
    char                  why[400]; /* it cannot */
    _Atomic uint64_t      calls[RF_ENGINE_CALLS], call_ns[RF_ENGINE_CALLS];
    _Atomic uint64_t      failures;      /* calls that ended with an error */
    _Atomic uint64_t      written_bytes; /* of keys and values */
    struct rf_slice       options;       /* as YAML */
};

/* What has gone wrong with an engine. Smaller than struct rf_err, since each instance and each waiting read has one. */
struct rf_engine_error {
    /* RF_OK: nothing. RF_IO_ERROR: it has failed. RF_CORRUPT: entries are lost. RF_DISK_RESERVE: it has no space. */
    enum rf_rc rc;
    char       text[240];
};

/* Copies the texts, and takes over the reference to `use`, which may be NULL. NULL without memory. */
struct rf_engine *rf_engine_new(const char *plugin, const char *table, struct rf_slice options,
                                struct rf_plugin_use *use);
/* Both allow NULL. */
struct rf_engine *rf_engine_take(struct rf_engine *engine);
void              rf_engine_drop(struct rf_engine *engine);
/* Is the plugin loaded, and not switched off? */
bool rf_engine_is_usable(const struct rf_engine *engine);
/* False also for NULL, and without its plugin. */
bool rf_engine_is_volatile(const struct rf_engine *engine);
/* Do both have the same loaded plugin and the same values of its options? */
bool rf_engine_equal(const struct rf_engine *a, const struct rf_engine *b);
/* Of a plugin that is loaded. */
static inline const struct rf_storage_ops *rf_engine_ops(const struct rf_engine *engine)
{
    return engine->use->ops;
}

/* Notes the error, and returns its code. */
struct rf_result rf_engine_error_set(struct rf_engine_error *error, enum rf_rc rc,
                                     const char *format, ...) __attribute__((format(printf, 3, 4)));

/* ---- The functions of storage_plugin.h. They return RF_OK, or the code of the error. */

/* Asks the engine, which has `check`, whether its options fit together. Returns its answer. */
int32_t                     rf_engine_call_check(struct rf_plugin_use *use, struct rf_error *error);
RF_CHECKED struct rf_result rf_engine_open(struct rf_engine *engine, const char *dir,
                                           uint32_t n_partitions, void **ret_handle,
                                           struct rf_engine_error *error);
void                        rf_engine_close(struct rf_engine *engine, void *handle);
RF_CHECKED struct rf_result rf_engine_write(struct rf_engine *engine, void *handle,
                                            const struct rf_entry *entries, uint32_t n,
                                            struct rf_engine_error *error);
RF_CHECKED struct rf_result rf_engine_scan(struct rf_engine *engine, void *handle,
                                           struct rf_slice first, struct rf_slice last,
                                           bool reverse, struct rf_sink *sink,
                                           struct rf_engine_error *error);
/* @param at_once the engine has RF_GETS_AT_ONCE, and must not wait: RF_PENDING, without an error, if it would. */
RF_CHECKED struct rf_result rf_engine_get(struct rf_engine *engine, void *handle,
                                          struct rf_slice key, bool at_once, struct rf_sink *sink,
                                          struct rf_engine_error *error);
struct rf_storage_stats     rf_engine_stats(struct rf_engine *engine, void *handle);

#endif
