/* A shard thread's lines on their way to the audit file. The pool writes them, so that a slow disk delays no request.
 * Thread: the host's. Blocks: no, unless stated otherwise. */
#ifndef RF_SERVER_HOST_AUDIT_AUDIT_LOG_H
#define RF_SERVER_HOST_AUDIT_AUDIT_LOG_H

#include "config/node_config.h"
#include "server/host/threads/thread.h"

/* What the pool works on. The host's thread leaves it alone meanwhile. */
struct rf_audit_write {
    uv_work_t     request;
    uv_sem_t      ended;
    char          path[RF_PATH_MAX + 1];
    struct rf_buf lines;
    bool          syncs, closes;
    size_t        n_written; /* bytes */
    int           error;     /* errno */
};

struct rf_audit_log {
    struct rf_thread      *thread;
    struct rf_audit_config config; /* `file` stays when `is_on` ends, for the lines that wait */
    bool                   is_on;
    struct rf_buf          lines;
    uint64_t               n_lines;
    uint64_t               time_s; /* of `time` */
    char                   time[32];
    uint64_t               refusals_us; /* when their second began */
    uint32_t               n_refusals;  /* that have got a line in it */
    uint64_t               n_left_out;  /* refusals since the last line with their count */
    uv_timer_t             timer;
    struct rf_audit_write  write;
    bool                   is_writing;
    size_t                 unwritten_bytes; /* of `write` */
    uint64_t               unsynced_us;     /* since when the file has such lines; 0: it has none */
    int                    error;           /* errno of the last write */
    _Atomic bool           is_behind;       /* requests that need a line are refused. Thread: any */
};

void rf_audit_log_open(struct rf_audit_log *log, struct rf_thread *thread);
/* Takes the settings of a reload. A line records a change. */
void rf_audit_log_configure(struct rf_audit_log *log, const struct rf_audit_config *config);
/* Writes the last lines. To be called after the thread has ended. Blocks. */
void rf_audit_log_close(struct rf_audit_log *log);

/* In place of that, when the file hangs: keeps the waiting lines in the data directory, and frees nothing. Blocks. */
void rf_audit_log_abandon(struct rf_audit_log *log);

/* Adds a line, which is never dropped. @param fields each with a space before it */
void rf_audit_log_add(struct rf_audit_log *log, struct rf_slice fields);
/* Counts a 401 or 403, and returns whether it may have a line. Anybody can cause these, and must not fill the disk with them. */
bool rf_audit_log_admit_refusal(struct rf_audit_log *log);

/* Does the file of any thread take no lines? Thread: any. */
bool rf_audit_logs_are_behind(const struct rf_server *server);

#endif
