/* Writes files and folders for people, so that a power cut leaves the former state or the new one. The files of a data directory have
 * storage/file/whole_file.h instead, which goes through the file system that the simulator replaces. The functions return 0 or an
 * errno. Thread: any. Blocks: yes. */
#ifndef RF_IO_DURABLE_H
#define RF_IO_DURABLE_H

#include <sys/types.h>

#include "base/slice.h"

struct rf_durable_options {
    mode_t mode;
    /* What root makes gets the owner of this path, who could not read it otherwise. It may be NULL, or not exist. */
    const char *owner_of;
    bool is_lenient;  /* owner and mode are no reason to fail: some file systems have neither */
    bool skips_syncs; /* for scratch files */
};

/* Writes the file under another name, and then renames it: nobody reads half of it. */
int rf_durable_replace(const char *path, struct rf_slice bytes, struct rf_durable_options options);
/* Within one folder. */
int rf_durable_rename(const char *from, const char *to);
/* A folder that exists stays as it is. */
int rf_durable_mkdir(const char *path, struct rf_durable_options options);
/* Makes all folders above the path. */
int rf_durable_make_parents(const char *path, struct rf_durable_options options);

#endif
