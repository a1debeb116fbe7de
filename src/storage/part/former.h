/* Rows of ranges that this node has given up: other nodes own them now, and merges leave them out (core/control/topology/README.md, rule
 * M13). Thread: owner. */
#ifndef RF_STORAGE_PART_FORMER_H
#define RF_STORAGE_PART_FORMER_H

#include "storage/part/part.h"

/* The part's marks name all ranges that the node keeps under this layout; 0: that is not known. */
void rf_former_set_layout(struct rf_part *part, uint64_t layout);
/* Does the part know all ranges that the node keeps under the present layout of the table? Else nothing counts as given up. */
bool rf_former_known(const struct rf_part *part);
/* Does the file have no row of a range that the node keeps? */
bool rf_former_whole(const struct rf_part *part, const struct rf_data_file *file);
/* May the file have rows of ranges that the node has given up? True for most files of a node that does not own all tokens. */
bool rf_former_possible(const struct rf_part *part, const struct rf_data_file *file);
/* Estimates how much of the file is given up, in thousandths, from the first tokens of its blocks. Cheap after the first
 * time under a layout. */
uint32_t rf_former_share(const struct rf_part *part, struct rf_data_file *file);

/* ---- A merge that leaves such rows out. The range may come back while it runs; then the node would count on rows that vanish
 * with the end of the merge. So no operation with a new layout is served until the merge has ended, and it is given up soon. */
void rf_former_begin(struct rf_part *part);
void rf_former_end(struct rf_part *part);
/* The table has another layout. */
void rf_former_stop(struct rf_part *part);
/* Must operations with the present layout be refused for now? */
static inline bool rf_former_blocks(const struct rf_part *part)
{
    return part->former.merging != 0 && part->former.merging != part->table->layout;
}

#endif
