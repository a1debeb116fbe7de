/* The problems that a node can have, with the code, message and advice that `ringfort health` reports for each.
 * Thread: any. Blocks: no. */
#ifndef RF_SERVER_API_ADMIN_NODE_PROBLEMS_H
#define RF_SERVER_API_ADMIN_NODE_PROBLEMS_H

#include <stddef.h>
#include <stdint.h>

/* Problems that this node observes about another node. They use the bits above the RF_ALARM_* flags that the node reports itself. */
#define RF_NODE_IS_DOWN (UINT64_C(1) << 32)
#define RF_NODE_IS_SILENT (UINT64_C(1) << 33)
#define RF_NODE_IS_FULL (UINT64_C(1) << 34)
#define RF_NODE_IS_READ_ONLY (UINT64_C(1) << 35)
#define RF_NODE_IS_BEHIND (UINT64_C(1) << 36)
/* The node is down together with its whole region, which is reported as one problem. */
#define RF_NODE_IS_AWAY (UINT64_C(1) << 37)
#define RF_NODE_IS_UNREACHABLE                                                                     \
    (UINT64_C(1) << 38) /* only from this node; other nodes still reach it */
#define RF_NODE_IS_REBUILDING                                                                      \
    (UINT64_C(1) << 39) /* the node has lost its disk, and is back under a new id */
/* The node has missed the restore of a table that is in use. */
#define RF_NODE_IS_UNFILLED (UINT64_C(1) << 40)
#define RF_NODE_IS_MISSING (RF_NODE_IS_DOWN | RF_NODE_IS_AWAY | RF_NODE_IS_UNREACHABLE)

/* In `advice`, commands are between backticks, @ is replaced by the first affected node, and # by its region. */
struct rf_node_problem {
    uint64_t    bit;
    const char *code, *of_one, *of_many, *advice;
};

/* All node problems, the worst first. */
extern const struct rf_node_problem rf_node_problems[];
extern const size_t                 rf_n_node_problems;

#endif
