/* Tells a directory from a file-level copy of it. The file `origin` contains its own inode number and time of birth
 * (src/format/doc/origin.md). Tools such as cp, tar and rsync copy the content, but cannot give the new file these two. Snapshots of a
 * disk or a file system keep them, and are not recognized. Thread: any one. Blocks: yes. */
#ifndef RF_SERVER_HOST_CONTROL_ORIGIN_H
#define RF_SERVER_HOST_CONTROL_ORIGIN_H

#include <stdbool.h>

#define RF_ORIGIN_FILE "origin"

/* Is the directory's file a copy? False if it is missing or cannot be read. */
bool rf_origin_is_copy(const char *dir);
/* Replaces the file by a new one, so that restoring an earlier one in place is recognized too. It is not synced: after a crash or a
 * failure, the directory has the former file or an unreadable one. */
void rf_origin_renew(const char *dir);

#endif
