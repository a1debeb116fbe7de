/* Small files that have either all of the new bytes or all of the old ones, whatever happens. Thread: any one.
 * Blocks: yes. */
#ifndef RF_STORAGE_FILE_WHOLE_FILE_H
#define RF_STORAGE_FILE_WHOLE_FILE_H

#include "base/buf.h"
#include "base/fs.h"

/* Reads a file into an empty buffer, which the caller frees in any case. As rf_fs, RF_NO_MEMORY; RF_CORRUPT: it has more than 1 GiB. */
RF_CHECKED struct rf_result rf_whole_file_read(struct rf_fs fs, const char *path,
                                               struct rf_buf *buf);

/* Makes the file DIR/NAME hold these bytes, durably: written and synced as NAME.new, which takes the name.
 * What a crash left of an earlier try is replaced. As rf_fs; after a failure the file is as before, or new
 * but its name may not be durable. */
RF_CHECKED struct rf_result rf_whole_file_write(struct rf_fs fs, const char *dir, const char *name,
                                                struct rf_slice bytes);
#define RF_SECTOR 512u /* bytes that a disk writes whole or not at all */
/* Writes over the bytes of an existing file of the same size, at most RF_SECTOR: the only way on a disk without a free
 * byte. As rf_fs; RF_DISK_RESERVE: the file has another size. */
RF_CHECKED struct rf_result rf_whole_file_overwrite(struct rf_fs fs, const char *dir,
                                                    const char *name, struct rf_slice bytes);
/* Makes the name of a directory durable that may be new. Its parent may belong to somebody else and not be readable:
 * then the directory existed before, and nothing is to be done. Blocks. */
void rf_sync_parent(struct rf_fs fs, const char *dir);
/* Deletes a directory with all that is in it, not durably. RF_OK also if it is missing. Blocks. */
RF_CHECKED struct rf_result rf_remove_dir_tree(struct rf_fs fs, const char *dir);

#endif
