/* The bounds of a copy's present chunk, and the ids of the own rows within them. For copy.c only.
 *
 * Many rows can share a token: those of a key group, and the records of their idempotency keys. So a chunk may begin and end at a key. */
#ifndef RF_CORE_CONTROL_STREAMING_CHUNK_H
#define RF_CORE_CONTROL_STREAMING_CHUNK_H

#include "core/control/streaming/copy.h"

/* Makes the part of the rest up to this token the chunk. @param key of its last row; empty: it has all rows of the token */
void rf_chunk_cut(struct rf_copy *copy, uint64_t last, struct rf_slice key);
/* Was there memory for its bounds and ids? */
bool                rf_chunk_is_whole(const struct rf_copy *copy);
struct rf_key_range rf_chunk_keys(const struct rf_copy *copy);
/* Takes the own rows of the chunk from a survey of IDS or KEYS, and ends the chunk with the last of them if there are more. */
void rf_chunk_take_own(const struct rf_control *control, struct rf_copy *copy,
                       const struct rf_survey *survey);
/* Rows that a partner gave are own rows now. But where this node had other siblings, the next partner must give what it has, too. */
void rf_chunk_add_own(const struct rf_control *control, struct rf_copy *copy, bool siblings);

/* Notes how far a partner's answer goes. Returns NULL, or why the copy cannot go on with it. */
const char *rf_chunk_note_answer(const struct rf_control *control, struct rf_copy *copy,
                                 const struct rf_compare_body *answer);
/* Does that answer go as far as this own row? */
bool rf_chunk_is_answered(const struct rf_copy *copy, struct rf_row_id id);
/* Ends the chunk where that answer ends. */
void rf_chunk_end_at_answer(struct rf_copy *copy);
/* Removes what that answer covers from `asked` and `ids`. */
void rf_chunk_pass_answer(struct rf_copy *copy);
/* Removes the chunk from the rest. */
void rf_chunk_pass(struct rf_copy *copy);

#endif
