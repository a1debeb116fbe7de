/* In a large cluster only the owners with the smallest ids get the reports of a move (core/control/streaming/move.c). Any other node asks
 * the first of them when it shows the plan. Blocks: no. */
#ifndef RF_SERVER_API_ADMIN_MOVE_PROGRESS_H
#define RF_SERVER_API_ADMIN_MOVE_PROGRESS_H

#include "server/http/exchange.h"

struct rf_control_host;

/* The node to ask; 0: this one knows as much. Thread: control's. */
uint64_t rf_move_progress_keeper(const struct rf_control_host *host);
/* Answers with the plan, which it takes over. Its progress is that of the keeper, if that answers. Thread: that of the exchange. */
void rf_move_progress_answer(struct rf_exchange *exchange, struct rf_buf *plan, uint64_t keeper,
                             struct rf_slice credentials);

#endif
