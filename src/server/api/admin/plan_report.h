/* What planned changes would mean for the data: which node gets how much of each table, and from whom. Nothing changes by asking. */
#ifndef RF_SERVER_API_ADMIN_PLAN_REPORT_H
#define RF_SERVER_API_ADMIN_PLAN_REPORT_H

#include "base/buf.h"

struct rf_control_host;
struct rf_map;
struct rf_view;

/* The view of the step that this map plans, with one reference; NULL: it cannot begin, or there is no memory.
 * Thread: control's. Blocks: no; asks the placement plugins. */
struct rf_view *rf_plan_view(struct rf_control_host *host, const struct rf_map *planned);
/* Appends the member "tables" for a view in which owners or tables change, and "seconds", how long the copying takes at
 * repair.bandwidth. Sizes are estimated from this node's own share. Thread: control's. Blocks: no. */
void rf_plan_report_view(struct rf_control_host *host, const struct rf_view *view,
                         struct rf_buf *body);

#endif
