/* How the parts of a host hand events to the machine of their own thread, or of another one. */
#ifndef RF_SERVER_HOST_THREADS_EVENTS_H
#define RF_SERVER_HOST_THREADS_EVENTS_H

#include "server/host/shard_host.h"

/* Queues an event for this thread's machine and stamps it with the current time. References pass
 * over. The machine runs at the end of the loop's turn. */
void rf_shard_host_event(struct rf_shard_host *host, struct rf_event *event);
/* Sends an event to the machine of another thread; references pass over. False: there was no memory, and it is lost. */
bool rf_thread_send_event(struct rf_thread *from, uint32_t to, const struct rf_event *event);
/* Makes events of a decoded message and of those behind it in its bundle. @param frame borrowed; the message points into it.
 * Returns RF_OK, or RF_CORRUPT when one of the later messages is damaged. */
enum rf_rc rf_shard_host_messages(struct rf_shard_host *host, struct rf_message *message,
                                  struct rf_blob *frame);
/* Hands the machine an event and carries out what it wants. Thread: control. */
void rf_control_host_event(struct rf_control_host *host, struct rf_event *event);

#endif
