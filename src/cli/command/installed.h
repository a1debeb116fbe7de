/* Programs and plugins on this machine. Blocks: yes. */
#ifndef RF_CLI_COMMAND_INSTALLED_H
#define RF_CLI_COMMAND_INSTALLED_H

#include "plugins/load/plugin_file.h"

/* The path of a file or directory from the directory of this program: `ringfortd` or `../lib/ringfort/plugins`, in the
 * build tree as well as installed. */
void rf_cli_beside(const char *name, char ret_path[1024]);
/* Reads the notes of a plugin file. False: a message was printed. */
RF_CHECKED bool rf_cli_plugin_file(const char *path, struct rf_plugin_file *ret_file);

#endif
