/* Describes the problems in a verdict to the operator: a code, a message, advice, and the affected nodes and tables.
 * Thread: the one that computed the verdict. Blocks: no. */
#ifndef RF_SERVER_API_ADMIN_PROBLEMS_H
#define RF_SERVER_API_ADMIN_PROBLEMS_H

#include "server/api/admin/verdict.h"

/* Appends the JSON array "problems", the worst first. Sets body->failed if out of memory. */
void rf_problems_put_json(struct rf_buf *body, const struct rf_verdict *verdict,
                          const struct rf_node_config *config);

#endif
