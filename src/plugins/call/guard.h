/* Calls into plugins that cannot hurt the server. A call runs on a stack of its own and may write
 * only there, to its arena and to the memory for its answer. When it traps or takes too long, it ends with an error.
 * Where protection keys cannot deny it other writes, the call may run in a helper process (helpers.h).
 * Thread: any; nothing has to be prepared. Blocks: for the processor time of the operation at most. */
#ifndef RF_PLUGINS_CALL_GUARD_H
#define RF_PLUGINS_CALL_GUARD_H

#include <stdatomic.h>

#include "base/mem.h"
#include "plugins/call/abi.h"

/* What plugins are called for. Name and processor time of each operation are in guard.c. quarantine.c stores their
 * numbers, so a new one comes last. */
enum rf_operation {
    RF_OP_CHECK,
    RF_OP_MERGE,
    RF_OP_CHANGE,
    RF_OP_SHOW,
    RF_OP_PICK,
    RF_OP_PLACE,
    RF_OP_STORAGE, /* any function of a storage engine, which the guard never calls */
    RF_OP_UPDATE,
    RF_OP_TERMS,
    RF_OP_QUERY,
    RF_OPERATIONS
};

#define RF_OPTIONS_SIZE 4096u /* bytes that a plugin's struct options may have */
#define RF_TEXTS_MAX 8u       /* text options that are tried as names of racks */
/* Calls that take so much processor time are slow: they delay the other requests of their thread. A plugin that has many of
 * them fails, though each call stays within its own time. `place` delays no requests. */
#define RF_SLOW_MS 5u
#define RF_REASON_SIZE 256u /* bytes of the text that says why a call has failed */

struct rf_helpers;

/* One plugin in one table, or in none when the command line checks it. Table definitions, views and requests of all
 * threads share it by reference count. */
struct rf_plugin_use {
    const void        *ops;     /* struct rf_compaction_ops, rf_conflict_ops or rf_placement_ops */
    struct rf_helpers *helpers; /* the processes that run its calls; NULL: this one does */
    char               plugin[64], table[128];
    uint64_t           table_id, content_hash;
    uint64_t replaced_hash; /* names a file whose placement this one reproduces; 0: none */
    bool     is_shipped;    /* it was built with the server, and its time is the server's own */
    uint16_t n_texts;       /* text options, which may name racks */
    uint16_t texts[RF_TEXTS_MAX];                  /* their offsets in `options` */
    _Atomic uint32_t off;                          /* 1: quarantined; nothing is called any more */
    _Atomic uint64_t failures[RF_OPERATIONS];      /* traps, time-outs, RF_FAILED, wrong answers */
    _Atomic uint64_t slow_until_ms;                /* monotonic; 0: no call was slow */
    _Atomic uint64_t rests_until_ms;               /* monotonic; 0: it does not rest */
    uint64_t         options[RF_OPTIONS_SIZE / 8]; /* the plugin's struct options */
    /* References beyond the creator's. Last, so that counting does not dirty the cache lines that every call reads. */
    _Atomic uint32_t extra_refs;
};

/* Adds a reference, and returns `use`. NULL is allowed. */
static inline struct rf_plugin_use *rf_plugin_use_take(struct rf_plugin_use *use)
{
    if (use != NULL) {
        atomic_fetch_add_explicit(&use->extra_refs, 1, memory_order_relaxed);
    }
    return use;
}

/* Drops a reference; the last one frees `use`. NULL is allowed. */
static inline void rf_plugin_use_drop(struct rf_plugin_use *use)
{
    if (use != NULL && atomic_fetch_sub_explicit(&use->extra_refs, 1, memory_order_acq_rel) == 0) {
        rf_mem_free(use);
    }
}

enum rf_call {
    RF_CALL_OK,      /* the plugin returned; its result code is in *ret_rc */
    RF_CALL_TRAPPED, /* it was ended by a fault of its own, or gave up */
    RF_CALL_TIMEOUT, /* it used up its processor time */
    RF_CALL_OFF      /* it was not called: quarantined, at rest, or no memory or process for it */
};

/* Calls int32_t function(const void *in, void *out) of a plugin. `in` and everything that it points to may lie
 * anywhere; the plugin can only read it. `out` begins the block of
 * rf_guard_memory that takes all of its answer. Traps and time-outs are logged and counted as failures of `use`. */
enum rf_call rf_guard_call(struct rf_plugin_use *use, enum rf_operation operation,
                           const void *function, const void *in, void *out, int32_t *ret_rc);

struct rf_call_end {
    enum rf_call how;
    int32_t      rc;     /* RF_CALL_OK: what the plugin has returned */
    int32_t      signal; /* that has ended the call; 0: none */
    uint32_t     looks;  /* the call has taken at least so many times RF_SLOW_MS */
};

/* The call alone, in this process and with no failure logged or counted. rf_guard_reason says why it has failed. */
struct rf_call_end rf_guard_run(const struct rf_plugin_use *use, enum rf_operation operation,
                                const void *function, const void *in, void *out);
/* The function of a policy's operation; NULL: the plugin has none. @param ops as in struct rf_plugin_use */
const void *rf_guard_function(const void *ops, enum rf_operation operation);
/* The processor time after which a call is ended. */
uint32_t rf_guard_budget_ms(const struct rf_plugin_use *use, enum rf_operation operation);

/* Returns zeroed memory that a plugin may write; valid until this thread calls the function again. Other threads must
 * not read it. NULL: out of memory. */
void *rf_guard_memory(size_t size);
/* Call it in a child after fork(): timers are not inherited, and without one a loop would have no end. */
void rf_guard_forked(void);
/* Installs the signal handlers, which the first call of a policy does too. They also blame storage engines (blame.h). */
void rf_guard_watch_crashes(void);
/* For a process that runs a hook: installs the signal handlers too, and has them call `report` before a crash ends the process.
 * It gets the signal's name, and the place of the crash (crash_site.h). Thread: before others start. */
void rf_guard_report_crashes(void (*report)(const char *why, const char *where));
/* Counts and logs a failure that the caller has found: RF_FAILED, or an answer that breaks a rule. */
void rf_guard_blame(struct rf_plugin_use *use, enum rf_operation operation, const char *why);
/* The same for a failure of one call, whose input `in` may be saved for a replay (saved_calls.h). */
void rf_guard_blame_call(struct rf_plugin_use *use, enum rf_operation operation, const void *in,
                         const char *why);

/* Is the plugin not called now? It is quarantined, or rests after a failure for which other tables had to wait. */
bool rf_guard_is_off(const struct rf_plugin_use *use);

const char *rf_operation_name(enum rf_operation operation);
/* False: the processor has no protection keys, so that a plugin that traps in this process ends it. */
bool rf_guard_protects(void);
/* For a process that holds no data: a plugin that traps never ends it, whatever the processor can do. */
void rf_guard_expect_faults(void);
/* Why a plugin has failed in this thread last: "SIGSEGV with address 0x0, at offset 0x1139 of the plugin". */
const char *rf_guard_reason(void);

#endif
