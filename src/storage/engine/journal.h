/* The journal of an instance names the rows of its latest batches, so that a comparison of recent versions need not read all rows.
 * Thread: any one. Blocks: calls the engine. Results as of rf_instance_scan. */
#ifndef RF_STORAGE_ENGINE_JOURNAL_H
#define RF_STORAGE_ENGINE_JOURNAL_H

#include "storage/engine/instance.h"

/* ---- Writing */

/* Appends the entries that a batch needs for the journal, in the order of their keys, and notes them in its state.
 * @param rows the batch's entries of rows; empty: it names none. @param max_hlc their highest version */
RF_CHECKED struct rf_result rf_journal_extend(struct rf_instance       *instance,
                                              struct rf_instance_state *state, struct rf_slice rows,
                                              uint64_t max_hlc, struct rf_buf *entries,
                                              struct rf_engine_error *error);

/* ---- Reading */

struct rf_list_reader {
    struct rf_piece_key next;  /* no piece that is still to come lies before it */
    struct rf_buf       piece; /* the entry that `name` and `names` borrow */
    struct rf_slice     name;  /* the present one; empty: none is loaded */
    struct rf_slice     names; /* behind it */
    bool                end;
};

struct rf_journal {
    struct rf_list_reader *lists; /* oldest first; NULL: the journal is of no use */
    uint32_t               n;
};

/* Chooses the lists that name all rows above a version. There are none if the journal does not reach back so far, or without memory.
 * Thread: owner. Blocks: no. */
void rf_journal_init(struct rf_journal *journal, const struct rf_instance_state *state,
                     uint64_t above);
void rf_journal_fini(struct rf_journal *journal);
/* Finds the first name at or behind a key, which must not be lower than at the last call. ret_name borrows the journal until the next
 * call, and is empty at the end. If the writer has erased a list meanwhile, the journal is of no use afterwards. */
RF_CHECKED struct rf_result rf_journal_find(struct rf_journal        *journal,
                                            const struct rf_instance *instance,
                                            struct rf_slice from, struct rf_slice *ret_name,
                                            struct rf_engine_error *error);

#endif
