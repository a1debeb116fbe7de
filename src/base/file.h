/* Opening the files that an operator writes: configuration, certificates, keys, tokens.
 * Whoever can write one of them can gain access. The group may read and write them, since deployments share secrets that way. */
#ifndef RF_BASE_FILE_H
#define RF_BASE_FILE_H

#include <stdio.h>

#include "base/rc.h"

enum rf_file_content {
    RF_FILE_PUBLIC, /* refused when every user may write it */
    RF_FILE_SECRET, /* refused when every user may write or read it */
    /* Like RF_FILE_PUBLIC, for a file whose replacement revokes access. It is also refused when it is a mount point: a bind mount keeps
     * showing the old file after a new one has been renamed over its source. */
    RF_FILE_REVOKING,
};

#define RF_FILE_WHY 96u /* bytes of a reason */

/* Opens a regular file for reading. Anything else (a FIFO, a device, a directory) is refused at once: opening or
 * reading it could wait for ever. NULL: refused, with a reason that does not name the file.
 * Thread: any. Blocks: on the disk. */
FILE *rf_file_open(const char *path, enum rf_file_content content, char ret_why[RF_FILE_WHY]);

/* Would rf_file_open succeed? For libraries that open a file by its name. */
bool rf_file_check(const char *path, enum rf_file_content content, char ret_why[RF_FILE_WHY]);

/* May anybody but root, the owner and this process's user write the open file or directory? The group may write it only if that is the
 * user's private group, as under the umask 002 that many systems give their users. In doubt the result is true, with a reason.
 * Thread: any. Blocks: on the system's database of accounts, if the group may write. */
bool rf_file_has_other_writers(int fd, char ret_why[RF_FILE_WHY]);

/* Deletes as much of a directory as it can. It follows no symbolic link. */
void rf_remove_tree(const char *dir);

#endif
