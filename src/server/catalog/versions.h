/* Which versions of plugins this node uses: to unload the others, and to tell the members. Thread: control's, or before there are
 * threads. */
#ifndef RF_SERVER_CATALOG_VERSIONS_H
#define RF_SERVER_CATALOG_VERSIONS_H

#include "server/catalog/catalog.h"

/* Keeps the policy's code loaded while anybody has a reference to `use`. NULL is allowed. */
void rf_versions_track(struct rf_catalog *catalog, struct rf_plugin_use *use);
/* Unloads the versions that are neither current nor in use. */
void rf_versions_sweep(struct rf_catalog *catalog);
void rf_versions_fini(struct rf_catalog *catalog);
/* The loaded file that `use` calls. */
const struct rf_plugin *rf_versions_find(const struct rf_catalog    *catalog,
                                         const struct rf_plugin_use *use);

/* Appends the versions that tables use, as a report has them (src/format/doc/frame.md). */
void rf_versions_encode(const struct rf_catalog *catalog, struct rf_buf *body);
/* Appends a struct rf_plugin_version for each, and leaves in `body` what follows. False: the bytes are damaged or missing, and nothing was added. Thread: any. */
bool rf_versions_decode(struct rf_slice *body, struct rf_buf *versions);

#endif
