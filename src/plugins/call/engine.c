#include "plugins/call/engine.h"

#include <stdarg.h>
#include <stdio.h>
#include <time.h>

#include "base/assert.h"
#include "plugins/call/blame.h"

struct rf_engine *rf_engine_new(const char *plugin, const char *table, struct rf_slice options,
                                struct rf_plugin_use *use)
{
    struct rf_engine *engine = rf_mem_alloc(sizeof(*engine) + options.size);
    if (engine == NULL) {
        rf_plugin_use_drop(use);
        return NULL;
    }
    atomic_init(&engine->refs, 1);
    snprintf(engine->plugin, sizeof(engine->plugin), "%s", plugin);
    snprintf(engine->table, sizeof(engine->table), "%s", table);
    engine->use = use;
    engine->options = rf_slice(engine + 1, options.size);
    if (options.size != 0) {
        memcpy(engine + 1, options.data, options.size);
    }
    return engine;
}

struct rf_engine *rf_engine_take(struct rf_engine *engine)
{
    if (engine != NULL) {
        atomic_fetch_add_explicit(&engine->refs, 1, memory_order_relaxed);
    }
    return engine;
}

void rf_engine_drop(struct rf_engine *engine)
{
    if (engine != NULL && atomic_fetch_sub_explicit(&engine->refs, 1, memory_order_acq_rel) == 1) {
        rf_plugin_use_drop(engine->use);
        rf_mem_free(engine);
    }
}

bool rf_engine_is_volatile(const struct rf_engine *engine)
{
    return engine != NULL && engine->use != NULL &&
           (rf_engine_ops(engine)->capabilities & RF_VOLATILE) != 0;
}

bool rf_engine_is_usable(const struct rf_engine *engine)
{
    return engine != NULL && engine->use != NULL && atomic_load(&engine->use->off) == 0;
}

bool rf_engine_equal(const struct rf_engine *a, const struct rf_engine *b)
{
    return a->use != NULL && b->use != NULL && a->use->ops == b->use->ops &&
           a->use->table_id == b->use->table_id &&
           memcmp(a->use->options, b->use->options, sizeof(a->use->options)) == 0;
}

struct rf_result rf_engine_error_set(struct rf_engine_error *error, enum rf_rc rc,
                                     const char *format, ...)
{
    va_list args;
    va_start(args, format);
    vsnprintf(error->text, sizeof(error->text), format, args);
    va_end(args);
    /* Sanitize the engine's text, because it is embedded in quoted log fields and in JSON. */
    for (char *c = error->text; *c != 0; c++) {
        if (*c < ' ' || *c > '~' || *c == '"' || *c == '\\') {
            *c = '?';
        }
    }
    error->rc = rc;
    return rf_result(rc);
}

/* ---- Calls -------------------------------------------------------------------------------- */

struct call {
    struct rf_engine *engine;
    uint64_t          began_ns;
    struct rf_error   error;
};

static uint64_t now_ns(void)
{
    struct timespec now = {0, 0};
    clock_gettime(CLOCK_MONOTONIC, &now);
    return (uint64_t)now.tv_sec * 1000000000 + (uint64_t)now.tv_nsec;
}

static const struct rf_storage_ops *enter(struct call *call, struct rf_engine *engine)
{
    call->engine = engine;
    call->error.text[0] = 0;
    call->began_ns = now_ns();
    rf_blame_enter(engine->use);
    return rf_engine_ops(engine);
}

static void count(const struct call *call, enum rf_engine_call kind)
{
    atomic_fetch_add_explicit(&call->engine->calls[kind], 1, memory_order_relaxed);
    atomic_fetch_add_explicit(&call->engine->call_ns[kind], now_ns() - call->began_ns,
                              memory_order_relaxed);
}

/* Ends an engine call, and converts its result code and error text.
 * @param may_lack_space the called function is allowed to return RF_NO_SPACE */
static struct rf_result leave(struct call *call, const char *function, int32_t rc,
                              bool may_lack_space, struct rf_engine_error *error)
{
    rf_blame_leave();
    if (rc == RF_OK) {
        return rf_result(RF_OK);
    }
    atomic_fetch_add(&call->engine->failures, 1);
    call->error.text[sizeof(call->error.text) - 1] = 0;
    return rf_engine_error_set(error,
                               rc == RF_DAMAGED                      ? RF_CORRUPT
                               : rc == RF_NO_SPACE && may_lack_space ? RF_DISK_RESERVE
                                                                     : RF_IO_ERROR,
                               "%s: %s", function,
                               call->error.text[0] == 0 ? "the engine gives no reason"
                                                        : call->error.text);
}

int32_t rf_engine_call_check(struct rf_plugin_use *use, struct rf_error *error)
{
    const struct rf_storage_ops *ops = use->ops;
    if (atomic_load(&use->off) != 0) {
        /* Skip a disabled plugin, because this very call may have crashed the previous server process. */
        return RF_OK;
    }
    rf_blame_enter(use);
    int32_t rc = ops->check(use->options, error);
    rf_blame_leave();
    return rc;
}

struct rf_result rf_engine_open(struct rf_engine *engine, const char *dir, uint32_t n_partitions,
                                void **ret_handle, struct rf_engine_error *error)
{
    struct call          call;
    struct rf_storage_in in = {.size = sizeof(in),
                               .n_partitions = n_partitions,
                               .options = engine->use->options,
                               .table = engine->table,
                               .dir = dir};
    rf_blame_note_open(engine->use);
    int32_t rc = enter(&call, engine)->open(&in, ret_handle, &call.error);
    if (rc != RF_OK) {
        rf_blame_note_closed(engine->use);
    }
    return leave(&call, "open", rc, true, error);
}

void rf_engine_close(struct rf_engine *engine, void *handle)
{
    struct call call;
    enter(&call, engine)->close(handle);
    rf_blame_leave();
    rf_blame_note_closed(engine->use);
}

struct rf_result rf_engine_write(struct rf_engine *engine, void *handle,
                                 const struct rf_entry *entries, uint32_t n,
                                 struct rf_engine_error *error)
{
    struct call call;
    uint64_t    bytes = 0;
    for (uint32_t i = 0; i < n; i++) {
        rf_slow_assert(i == 0 || rf_compare(entries[i - 1].key, entries[i].key) < 0);
        bytes += entries[i].key.size + entries[i].value.size;
    }
    int32_t rc = enter(&call, engine)->write(handle, entries, n, &call.error);
    count(&call, RF_ENGINE_WRITE);
    atomic_fetch_add(&engine->written_bytes, rc == RF_OK ? bytes : 0);
    return leave(&call, "write", rc, true, error);
}

static struct rf_bytes bytes_of(struct rf_slice slice)
{
    return (struct rf_bytes){slice.data, slice.size};
}

struct rf_result rf_engine_scan(struct rf_engine *engine, void *handle, struct rf_slice first,
                                struct rf_slice last, bool reverse, struct rf_sink *sink,
                                struct rf_engine_error *error)
{
    struct call call;
    rf_assert(first.size != 0 && rf_slice_cmp(first, last) <= 0);
    int32_t rc = enter(&call, engine)
                     ->scan(handle, bytes_of(first), bytes_of(last), reverse ? RF_REVERSE : 0, sink,
                            &call.error);
    count(&call, RF_ENGINE_SCAN);
    return leave(&call, "scan", rc, false, error);
}

struct rf_result rf_engine_get(struct rf_engine *engine, void *handle, struct rf_slice key,
                               bool at_once, struct rf_sink *sink, struct rf_engine_error *error)
{
    struct call                  call;
    const struct rf_storage_ops *ops = enter(&call, engine);
    int32_t rc = ops->get != NULL
                     ? ops->get(handle, bytes_of(key), at_once ? RF_NO_WAIT : 0, sink, &call.error)
                     : ops->scan(handle, bytes_of(key), bytes_of(key), 0, sink, &call.error);
    count(&call, RF_ENGINE_GET);
    if (at_once && rc == RF_WOULD_WAIT) {
        rf_blame_leave();
        return rf_result(RF_PENDING);
    }
    return leave(&call, "get", rc, false, error);
}

struct rf_storage_stats rf_engine_stats(struct rf_engine *engine, void *handle)
{
    struct rf_storage_stats stats = {.size = sizeof(stats)};
    struct call             call;
    if (rf_engine_ops(engine)->stats != NULL) {
        enter(&call, engine)->stats(handle, &stats);
        rf_blame_leave();
    }
    return stats;
}
