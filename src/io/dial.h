/* Opens a TCP connection to host:port. It tries all addresses of a name, and begins with the next one when those before have failed, or
 * have been silent for 250 ms (Happy Eyeballs, RFC 8305). Everything here belongs to the loop's thread. Blocks: no. */
#ifndef RF_IO_DIAL_H
#define RF_IO_DIAL_H

#include <stdbool.h>
#include <uv.h>

struct rf_dial;

/* @param fd the connected socket, non-blocking, which the callee owns; or -1, and `why` is the reason. */
typedef void (*rf_dial_cb)(void *user, int fd, const char *why);

/* The loop calls `on_dialed` once, unless rf_dial_end comes first. NULL without memory. */
struct rf_dial *rf_dial_begin(uv_loop_t *loop, const char *address, rf_dial_cb on_dialed,
                              void *user);
/* Stops and frees the dial; may be called from `on_dialed`.
 * @param is_right the one who was meant has answered on the socket. Further dials of the name then begin with that address, and otherwise
 * with those that this one has not tried: another server may listen at an address of the name. */
void rf_dial_end(struct rf_dial *dial, bool is_right);

#endif
