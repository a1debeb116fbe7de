/* Whether nodes that are down hold up a change of owners, and the commands that get around them. Nothing changes by asking.
 * Thread: control's. Blocks: no; asks the placement plugins. */
#ifndef RF_SERVER_API_ADMIN_STALL_H
#define RF_SERVER_API_ADMIN_STALL_H

#include "base/buf.h"

struct rf_control_host;
struct rf_view;

/* Appends the member "stall", if there is one. @param view of the step under way, or else of the one that is planned; may be NULL */
void rf_stall_put(struct rf_control_host *host, const struct rf_view *view, struct rf_buf *body);

#endif
