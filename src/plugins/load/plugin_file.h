/* A plugin file that a command line names, such as build/my-merge.so. Thread: any. Blocks: reads the file. */
#ifndef RF_PLUGINS_LOAD_PLUGIN_FILE_H
#define RF_PLUGINS_LOAD_PLUGIN_FILE_H

#include "plugins/load/loader.h"

struct rf_plugin_file {
    char                   dir[1024], name[64]; /* "build" and "my-merge" */
    const char            *kind;                /* "conflict" */
    struct rf_plugin_notes notes;
};

/* Reads the file's notes; no code of the plugin runs. RF_OK, or RF_PLUGIN_REFUSED with a sentence. */
RF_CHECKED struct rf_result rf_plugin_file_read(const char *path, struct rf_plugin_file *ret_file,
                                                char ret_why[512]);

#endif
