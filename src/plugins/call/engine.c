#include "plugins/call/engine.h"

#include <stdarg.h>
#include <stdio.h>
#include <time.h>

#include "base/assert.h"
#include "plugins/call/blame.h"

struct rf_backend *rf_backend_new(const char *plugin, const char *table, struct rf_slice options,
                                  struct rf_plugin_use *use)
{
    struct rf_backend *backend = rf_mem_alloc(sizeof(*backend) + options.size);
    if (backend == NULL) {
        rf_plugin_use_drop(use);
        return NULL;
    }
    atomic_init(&backend->refs, 1);
    snprintf(backend->plugin, sizeof(backend->plugin), "%s", plugin);
    snprintf(backend->table, sizeof(backend->table), "%s", table);
    backend->use = use;
    backend->options = rf_slice(backend + 1, options.size);
    if (options.size != 0) {
        memcpy(backend + 1, options.data, options.size);
    }
    return backend;
}

struct rf_backend *rf_backend_take(struct rf_backend *backend)
{
    if (backend != NULL) {
        atomic_fetch_add_explicit(&backend->refs, 1, memory_order_relaxed);
    }
    return backend;
}

void rf_backend_drop(struct rf_backend *backend)
{
    if (backend != NULL &&
        atomic_fetch_sub_explicit(&backend->refs, 1, memory_order_acq_rel) == 1) {
        rf_plugin_use_drop(backend->use);
        rf_mem_free(backend);
    }
}

bool rf_backend_is_volatile(const struct rf_backend *backend)
{
    return backend != NULL && backend->use != NULL &&
           (rf_backend_ops(backend)->capabilities & RF_VOLATILE) != 0;
}

bool rf_backend_is_usable(const struct rf_backend *backend)
{
    return backend != NULL && backend->use != NULL && atomic_load(&backend->use->off) == 0;
}

bool rf_backend_equal(const struct rf_backend *a, const struct rf_backend *b)
{
    return a->use != NULL && b->use != NULL && a->use->ops == b->use->ops &&
           a->use->table_id == b->use->table_id &&
           memcmp(a->use->options, b->use->options, sizeof(a->use->options)) == 0;
}

struct rf_result rf_trouble_set(struct rf_trouble *trouble, enum rf_rc rc, const char *format, ...)
{
    va_list args;
    va_start(args, format);
    vsnprintf(trouble->why, sizeof(trouble->why), format, args);
    va_end(args);
    /* An engine's text may be anything, and goes into quotes in the log, and into JSON. */
    for (char *c = trouble->why; *c != 0; c++) {
        if (*c < ' ' || *c > '~' || *c == '"' || *c == '\\') {
            *c = '?';
        }
    }
    trouble->rc = rc;
    return rf_result(rc);
}

/* ---- Calls -------------------------------------------------------------------------------- */

struct call {
    struct rf_backend *backend;
    uint64_t           began_ns;
    struct rf_error    error;
};

static uint64_t now_ns(void)
{
    struct timespec now = {0, 0};
    clock_gettime(CLOCK_MONOTONIC, &now);
    return (uint64_t)now.tv_sec * 1000000000 + (uint64_t)now.tv_nsec;
}

static const struct rf_storage_ops *enter(struct call *call, struct rf_backend *backend)
{
    call->backend = backend;
    call->error.text[0] = 0;
    call->began_ns = now_ns();
    rf_blame_enter(backend->use);
    return rf_backend_ops(backend);
}

static void count(const struct call *call, enum rf_engine_call kind)
{
    atomic_fetch_add_explicit(&call->backend->calls[kind], 1, memory_order_relaxed);
    atomic_fetch_add_explicit(&call->backend->call_ns[kind], now_ns() - call->began_ns,
                              memory_order_relaxed);
}

/* @param may_lack_space the function may answer RF_NO_SPACE */
static struct rf_result leave(struct call *call, const char *function, int32_t rc,
                              bool may_lack_space, struct rf_trouble *trouble)
{
    rf_blame_leave();
    if (rc == RF_OK) {
        return rf_result(RF_OK);
    }
    atomic_fetch_add(&call->backend->failures, 1);
    call->error.text[sizeof(call->error.text) - 1] = 0;
    return rf_trouble_set(trouble,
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
        return RF_OK; /* this call may be the one that has ended the last run */
    }
    rf_blame_enter(use);
    int32_t rc = ops->check(use->options, error);
    rf_blame_leave();
    return rc;
}

struct rf_result rf_backend_open(struct rf_backend *backend, const char *dir, uint32_t n_partitions,
                                 void **ret_handle, struct rf_trouble *trouble)
{
    struct call          call;
    struct rf_storage_in in = {.size = sizeof(in),
                               .n_partitions = n_partitions,
                               .options = backend->use->options,
                               .table = backend->table,
                               .dir = dir};
    rf_blame_note_open(backend->use);
    int32_t rc = enter(&call, backend)->open(&in, ret_handle, &call.error);
    if (rc != RF_OK) {
        rf_blame_note_closed(backend->use);
    }
    return leave(&call, "open", rc, true, trouble);
}

void rf_backend_close(struct rf_backend *backend, void *handle)
{
    struct call call;
    enter(&call, backend)->close(handle);
    rf_blame_leave();
    rf_blame_note_closed(backend->use);
}

struct rf_result rf_backend_write(struct rf_backend *backend, void *handle,
                                  const struct rf_entry *entries, uint32_t n,
                                  struct rf_trouble *trouble)
{
    struct call call;
    uint64_t    bytes = 0;
    for (uint32_t i = 0; i < n; i++) {
        rf_slow_assert(i == 0 || rf_compare(entries[i - 1].key, entries[i].key) < 0);
        bytes += entries[i].key.size + entries[i].value.size;
    }
    int32_t rc = enter(&call, backend)->write(handle, entries, n, &call.error);
    count(&call, RF_ENGINE_WRITE);
    atomic_fetch_add(&backend->written_bytes, rc == RF_OK ? bytes : 0);
    return leave(&call, "write", rc, true, trouble);
}

static struct rf_bytes bytes_of(struct rf_slice slice)
{
    return (struct rf_bytes){slice.data, slice.size};
}

struct rf_result rf_backend_scan(struct rf_backend *backend, void *handle, struct rf_slice first,
                                 struct rf_slice last, bool reverse, struct rf_sink *sink,
                                 struct rf_trouble *trouble)
{
    struct call call;
    rf_assert(first.size != 0 && rf_slice_cmp(first, last) <= 0);
    int32_t rc = enter(&call, backend)
                     ->scan(handle, bytes_of(first), bytes_of(last), reverse ? RF_REVERSE : 0, sink,
                            &call.error);
    count(&call, RF_ENGINE_SCAN);
    return leave(&call, "scan", rc, false, trouble);
}

struct rf_result rf_backend_get(struct rf_backend *backend, void *handle, struct rf_slice key,
                                bool at_once, struct rf_sink *sink, struct rf_trouble *trouble)
{
    struct call                  call;
    const struct rf_storage_ops *ops = enter(&call, backend);
    int32_t                      rc = ops->get != NULL
                                          ? ops->get(handle, bytes_of(key), at_once ? RF_NO_WAIT : 0, sink, &call.error)
                                          : ops->scan(handle, bytes_of(key), bytes_of(key), 0, sink, &call.error);
    count(&call, RF_ENGINE_GET);
    if (at_once && rc == RF_WOULD_WAIT) {
        rf_blame_leave();
        return rf_result(RF_PENDING);
    }
    return leave(&call, "get", rc, false, trouble);
}

struct rf_storage_stats rf_backend_stats(struct rf_backend *backend, void *handle)
{
    struct rf_storage_stats stats = {.size = sizeof(stats)};
    struct call             call;
    if (rf_backend_ops(backend)->stats != NULL) {
        enter(&call, backend)->stats(handle, &stats);
        rf_blame_leave();
    }
    return stats;
}
