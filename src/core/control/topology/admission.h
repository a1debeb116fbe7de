/* Does a node that asks for admission place rows as this one does, and can it read the cluster's map? */
#ifndef RF_CORE_CONTROL_TOPOLOGY_ADMISSION_H
#define RF_CORE_CONTROL_TOPOLOGY_ADMISSION_H

#include "format/codec.h"
#include "ring/member.h"

struct rf_control;

/* Returns why the node does not fit, with the remedy; valid in this step. NULL: it fits.
 * @param settings the rest of its RF_MSG_FORM_ASK: tables, features, the check of the hash secret, and partitions */
const char *rf_admission_misfit(struct rf_control *control, const struct rf_member *asker,
                                struct rf_reader *settings);

#endif
