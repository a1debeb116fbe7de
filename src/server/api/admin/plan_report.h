/* What planned changes would mean for the data: which node gets how much of each table, and from whom. Nothing changes by asking. */
#ifndef RF_SERVER_API_ADMIN_PLAN_REPORT_H
#define RF_SERVER_API_ADMIN_PLAN_REPORT_H

#include "base/buf.h"

struct rf_control_host;
struct rf_view;

/* Appends the member "tables", and "seconds", how long the copying takes at repair.bandwidth. Sizes are estimated from this
 * node's own share. Nothing without a plan that can begin. Thread: control's. Blocks: no; asks the placement plugins. */
void rf_plan_report(struct rf_control_host *host, struct rf_buf *body);
/* The same for a view in which owners or tables change. */
void rf_plan_report_view(struct rf_control_host *host, const struct rf_view *view,
                         struct rf_buf *body);

#endif
