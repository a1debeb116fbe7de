/* Does a node that asks for admission place rows as this one does, and can it read the cluster's map? */
#ifndef RF_CORE_CONTROL_TOPOLOGY_ADMISSION_H
#define RF_CORE_CONTROL_TOPOLOGY_ADMISSION_H

#include "format/codec.h"
#include "ring/member.h"

struct rf_control;

/* What a node says of its partitions, at the end of a question or an answer. */
struct rf_partitioning {
    uint32_t n;      /* 0: the message is malformed */
    uint32_t wished; /* 0: n cannot change */
};

void rf_partitioning_put(const struct rf_control *control, struct rf_buf *body);
/* A number that is missing or impossible comes back as 0. */
struct rf_partitioning rf_partitioning_get(struct rf_reader *reader);

/* Returns why the node does not fit, with the remedy; valid in this step. NULL: it fits.
 * @param known it is a member already, such as a founder that has not heard of the first map
 * @param settings the rest of its RF_MSG_FORM_ASK: tables, features, the check of the hash secret, and partitions */
const char *rf_admission_misfit(struct rf_control *control, const struct rf_member *asker,
                                bool known, struct rf_reader *settings);

#endif
