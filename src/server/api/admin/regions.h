/* What the administrative answers say of regions (docs/regions.md). Blocks: no. */
#ifndef RF_SERVER_API_ADMIN_REGIONS_H
#define RF_SERVER_API_ADMIN_REGIONS_H

#include "config/table_config.h"

struct rf_control_host;

/* The members `region` and `rack`. Thread: any. @param rack of a member, with its region */
void rf_api_put_place(struct rf_buf *body, const char *rack);
/* The members `regions` and `quorum`, if the table has them. Thread: any. */
void rf_api_put_table_regions(struct rf_buf *body, const struct rf_table_config *config);
/* The members `regions` and `warnings` of a plan or a status, if nodes of several regions own data. Thread: control. */
void rf_api_put_regions(struct rf_buf *body, struct rf_control_host *host);
/* Thread: control. */
void rf_api_put_region_metrics(struct rf_buf *body, const struct rf_control_host *host);

#endif
