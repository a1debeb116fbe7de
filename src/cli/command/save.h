/* Files that the command line writes for operators. All functions print why they fail. Blocks: yes. */
#ifndef RF_CLI_COMMAND_SAVE_H
#define RF_CLI_COMMAND_SAVE_H

#include <limits.h>

#include "base/buf.h"
#include "base/rc.h"

#define RF_MODE_PUBLIC 0644u
#define RF_MODE_SECRET 0600u

struct rf_path {
    char text[PATH_MAX];
};

/* A path as printf would write it. One that is too long becomes empty, so that each use of it fails. */
struct rf_path rf_path(const char *format, ...) __attribute__((format(printf, 1, 2)));
/* Replaces the file in one step, so that a node that watches it never reads half of it. A file that exists keeps its owner. */
RF_CHECKED bool rf_save(struct rf_path path, struct rf_slice content, unsigned mode);
/* The same for a text that was collected in a buffer, which it frees. */
RF_CHECKED bool rf_save_text(struct rf_path path, struct rf_buf *text, unsigned mode);
/* Gives a file its final name, within one directory. */
RF_CHECKED bool rf_save_rename(struct rf_path from, struct rf_path to);
/* Makes a directory for its owner alone, and those above it. It may exist. */
RF_CHECKED bool rf_save_directory(struct rf_path path);
/* From now on this process does not wait for the disk. For scratch files, which a power cut may destroy. */
void rf_save_skip_syncs(void);

/* Appends a YAML scalar in double quotes. */
void rf_append_quoted(struct rf_buf *text, const char *value);

#endif
