/* When is it proof of a delete that no partner has a row?
 *
 * Only while the partners have every acknowledged row that was not deleted. A replica that has accepted a loss may lack any, and so may
 * one that has copied from it. So the time of the last acceptance spreads with all comparisons, and a node removes no row for that reason
 * until it has been proven equal with all its partners since: then they have what it has. */
#ifndef RF_CORE_CONTROL_REPAIR_WITNESS_H
#define RF_CORE_CONTROL_REPAIR_WITNESS_H

#include "format/message.h"

struct rf_control;

struct rf_witness {
    uint64_t
         accepted_ms; /* the last acceptance of a loss in the cluster; 0: none is known. Durable */
    bool merged;      /* this node was proven equal with all its partners since. Durable */
    uint64_t merged_ms; /* since when this run has known `merged`; 0: it has not */
    uint64_t write;     /* number of the write of the state that has this node's last acceptance */
};

/* This node goes on without rows that it may have had. */
void rf_witness_accept(struct rf_control *control);
/* May it do so now? Not before a restart would remember that. */
bool rf_witness_is_durable(const struct rf_control *control);
/* Does the absence of a row on the partners show that it was deleted? */
bool rf_witness_trusts(const struct rf_control *control);
/* A partner's question or answer in a comparison. */
void rf_witness_message(struct rf_control *control, const struct rf_message *message);
/* Every message of a comparison carries what its sender knows of accepted losses. */
void rf_witness_stamp(const struct rf_control *control, struct rf_message *message);
/* @param has_all_rows the store is known to have no loss */
void rf_witness_round(struct rf_control *control, bool has_all_rows); /* at each round of gossip */

#endif
