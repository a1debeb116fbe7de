/* Buffers one shard thread's audit lines for the audit file. libuv's thread pool writes them, so that a slow disk delays no request.
 * Thread: the shard thread. Blocks: no, unless stated otherwise. */
#ifndef RF_SERVER_HOST_AUDIT_AUDIT_LOG_H
#define RF_SERVER_HOST_AUDIT_AUDIT_LOG_H

#include "config/node_config.h"
#include "server/host/audit/audit_spool.h"
#include "server/host/threads/thread.h"

/* One write in the thread pool. The shard thread must not touch it while the write runs. */
struct rf_audit_write {
    uv_work_t              request;
    uv_sem_t               ended;
    struct rf_audit_config config;
    struct rf_buf          lines;
    uint64_t               last_line; /* the number of the last of `lines` */
    _Atomic bool
        is_appended; /* only the sync remains. The shard thread may read this while the write runs. */
    bool   syncs, closes;
    size_t n_written; /* bytes */
    int    error;     /* errno */
};

/* One update of the thread's spool file in the thread pool. The shard thread must not touch `lines` and `error` while it runs. */
struct rf_audit_spooling {
    uv_work_t     request;
    uv_sem_t      ended;
    char          path[RF_AUDIT_SPOOL_PATH_SIZE];
    struct rf_buf lines;
    int           error; /* errno */
    bool          is_running;
    uint64_t      last_line; /* the number of the last line in the file; 0 if there is no file */
};

struct rf_audit_log {
    struct rf_thread *thread;
    /* The audit settings. When auditing is disabled (`is_on` is false), config.file is kept, so that the lines that are still buffered can be
     * written. */
    struct rf_audit_config config;
    bool                   is_on;
    struct rf_buf          lines;
    uint64_t               n_lines;
    uint64_t               time_s; /* the second that `time` was formatted for */
    char                   time[32];
    /* Start of the current one-second window for limiting 401 and 403 lines. */
    uint64_t refusals_us;
    uint32_t n_refusals; /* 401 and 403 responses that got a line in that window */
    /* 401 and 403 responses without a line, since the last summary line. */
    uint64_t                 n_left_out;
    uv_timer_t               timer;
    struct rf_audit_write    write;
    bool                     is_writing;
    size_t                   unwritten_bytes; /* bytes still pending in `write` */
    uint64_t                 last_written;    /* the number of the last line in the audit file */
    struct rf_audit_spooling spooling;
    /* Timer ticks for which the current write has run, and for which the spool file has been out of date. Ticks are counted instead of time, so that
     * a process that was suspended does not blame the disk. */
    uint32_t n_stalled, n_unspooled;
    /* Since when the file has had unsynced lines; 0 if it has none. */
    uint64_t unsynced_us;
    int      error; /* errno of the last write */
    /* The audit file cannot be written, or is too far behind, so requests that must be audited are rejected. Any thread may read this field. */
    _Atomic bool is_behind;
};

void rf_audit_log_open(struct rf_audit_log *log, struct rf_thread *thread);
/* Applies the settings after a reload, and writes an audit line if they have changed. */
void rf_audit_log_configure(struct rf_audit_log *log, const struct rf_audit_config *config);
/* Writes the remaining lines, and frees the log. Call it after the thread has ended. Blocks. */
void rf_audit_log_close(struct rf_audit_log *log);

/* Replaces rf_audit_log_close when the audit file hangs: saves the buffered lines in the data directory, and frees nothing. Blocks. */
void rf_audit_log_abandon(struct rf_audit_log *log);

/* Adds a line, which is never dropped. @param fields the line's key=value fields, each preceded by a space */
void rf_audit_log_add(struct rf_audit_log *log, struct rf_slice fields);
/* Counts a 401 or 403 response, and returns whether it may get its own line. These lines are rate limited, because anyone can cause them and could
 * otherwise fill the disk. */
bool rf_audit_log_admit_refusal(struct rf_audit_log *log);

/* Is any thread unable to write its audit lines, or too far behind? Thread: any. */
bool rf_audit_logs_are_behind(const struct rf_server *server);

#endif
