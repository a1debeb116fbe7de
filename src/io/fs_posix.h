/* struct rf_fs over POSIX files. Thread: any. Blocks: yes. */
#ifndef RF_IO_FS_POSIX_H
#define RF_IO_FS_POSIX_H

#include "base/fs.h"
#include "base/latency.h"

/* The one POSIX file system; needs no closing. */
struct rf_fs rf_fs_posix(void);

enum rf_sync_kind { RF_SYNC_OTHER, RF_SYNC_LOG, RF_SYNC_KINDS };

/* The durations of this process's syncs of files and directories. */
const struct rf_latency *rf_fs_posix_syncs(enum rf_sync_kind kind);
/* From now on, the calling thread's syncs count as RF_SYNC_LOG. */
void rf_fs_posix_mark_log_thread(void);

#endif
