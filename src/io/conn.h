/* TLS streams over TCP on a libuv loop. Everything here belongs to the loop's thread.
 *
 * Reading: the loop reads its ready sockets into a shared buffer, then decrypts the bytes and hands them to `on_data`. Bytes stay with
 * the connection only when `on_data` leaves some. Writing: plaintext gathers until the end of the
 * loop turn, then goes out with one write for all that is ready. */
#ifndef RF_IO_CONN_H
#define RF_IO_CONN_H

#include <openssl/ssl.h>

#include "io/loop.h"

struct rf_conn_callbacks {
    /* The handshake is done. */
    void (*on_ready)(struct rf_conn *conn);
    /* Plaintext: everything not yet consumed. Returns how many bytes it has consumed; the rest is
     * kept and shown again with what follows. */
    size_t (*on_data)(struct rf_conn *conn, struct rf_slice bytes);
    /* The connection is over; this module frees it afterwards. `why` is the reason, or the text that rf_conn_close or
     * rf_conn_abort got, which may be "". The loop calls it exactly once, never from inside another call into this module. */
    void (*on_close)(struct rf_conn *conn, const char *why);
    /* Before the handshake: the first bytes are no TLS. May write plain text with
     * rf_conn_write_plain; the connection is closed after it. May be NULL. */
    void (*on_plain)(struct rf_conn *conn, struct rf_slice bytes);
    /* The other side has sent its last byte, and may still read. The callee closes the connection when there
     * is nothing more to send. NULL: it is closed at once. */
    void (*on_end)(struct rf_conn *conn);
    /* Bytes that waited have gone out. Also called at the end of a turn, after on_turn. May be NULL. */
    void (*on_sent)(struct rf_conn *conn);
};

/* A new connection for a client that has connected. NULL without memory.
 * @param fd its socket (rf_listener_cb); taken over on all paths.
 * @param context NULL: no TLS, plain TCP; on_ready then comes with the first bytes.
 * The connection stops reading while more than 4 MiB wait for a slow reader. */
struct rf_conn *rf_conn_accept(struct rf_loop *loop, int fd, SSL_CTX *context,
                               const struct rf_conn_callbacks *callbacks, void *user);
/* Dials host:port, at all addresses of a name (io/dial.h). NULL without memory; other failures come through on_close.
 * @param context NULL: no TLS, plain TCP. */
struct rf_conn *rf_conn_dial(struct rf_loop *loop, const char *address, SSL_CTX *context,
                             const struct rf_conn_callbacks *callbacks, void *user);
/* The one who was dialed has answered. After a connection that ends without this call, the next dial of the name begins with another address. */
void rf_conn_confirm(struct rf_conn *conn);

/* From now on the connection belongs to somebody else. Only in on_ready of an accepted connection. */
void rf_conn_hand_over(struct rf_conn *conn, const struct rf_conn_callbacks *callbacks, void *user);

void *rf_conn_user(const struct rf_conn *conn);
SSL  *rf_conn_ssl(struct rf_conn *conn); /* NULL without TLS */
/* "10.0.0.1:12345" or "[fd00::1]:12345" of the other side. */
const char *rf_conn_remote(const struct rf_conn *conn);

/* Where to append plaintext; it is sent at the end of the turn. */
struct rf_buf *rf_conn_out(struct rf_conn *conn);
void           rf_conn_write_plain(struct rf_conn *conn, struct rf_slice bytes);
/* Bytes that wait for the socket. */
size_t rf_conn_backlog(const struct rf_conn *conn);
/* Returns whether plaintext waits for the end of the turn. In on_close: no byte of it has left, and none will. */
bool rf_conn_has_unsent(const struct rf_conn *conn);
/* Bytes that on_data has left, outside of its calls. */
struct rf_slice rf_conn_kept(const struct rf_conn *conn);
/* Gives back the buffers of a connection that is idle; it works on as before. */
void rf_conn_trim(struct rf_conn *conn);
/* Stops and resumes handing out data (a pipeline that is full). Resuming shows kept bytes again. */
void rf_conn_pause(struct rf_conn *conn);
void rf_conn_resume(struct rf_conn *conn);
/* Reads once from the socket of a paused connection, unless it keeps many bytes already. So rf_conn_resume shows all that has come,
 * in one call of on_data. Not to be called from a callback of the connection. Blocks: no. */
void rf_conn_read_ahead(struct rf_conn *conn);
/* From now on its output waits while rf_loop_gathers: for a link that carries the messages of many requests. No output may be
 * waiting. */
void rf_conn_gather(struct rf_conn *conn);
/* When it is closed later: end only our half first and read on, throwing away, until the other side
 * closes too (or rf_conn_abort). A socket closed with unread bytes resets the connection, and the
 * other side may lose our last answer. */
void rf_conn_linger(struct rf_conn *conn);
/* The time of a round trip, as the kernel has measured it: without what either program has spent. 0: it is not known. */
uint64_t rf_conn_round_trip_us(const struct rf_conn *conn);
/* Bytes that the other side's kernel does not take for so long end the connection: a partition drops
 * packets without a word, and TCP alone would wait for a quarter of an hour.
 * @param probes it when it is idle, so that no firewall forgets it. One side does that for both, and waits half a minute longer */
void rf_conn_give_up_after(struct rf_conn *conn, uint32_t timeout_ms, bool probes);
/* Closes now and drops output that waits. */
void rf_conn_abort(struct rf_conn *conn, const char *why);
/* Sends the output that waits, then closes. on_close gets `why` (borrowed: a literal). */
void rf_conn_close(struct rf_conn *conn, const char *why);

#endif
