/* The plugins of a development cluster that tries one of the user's. */
#ifndef RF_CLI_DEV_PLUGIN_COPY_H
#define RF_CLI_DEV_PLUGIN_COPY_H

#include "cli/dev/devcluster.h"

/* Makes the directory with copies of the shipped plugins and of dev->plugin, which replaces a shipped one of its name.
 * False: a message was printed. */
RF_CHECKED bool rf_dev_copy_plugins(const struct rf_devcluster *dev, const char *to);

#endif
