/* Listening sockets. Everything here belongs to the loop's thread, but for rf_listen_probe.
 *
 * libuv's own listener is not used: with no descriptor left and its spare one lost to another thread
 * it calls back for ever without returning to the loop (libuv 1.44, uv__server_io; seen as a shard
 * thread that span and could not be stopped). This one always returns: it rests instead. */
#ifndef RF_IO_LISTENER_H
#define RF_IO_LISTENER_H

#include <uv.h>

#include "base/rc.h"

/* A client has connected.
 * @param fd its socket, non-blocking; the callee owns it and closes it on all paths. */
typedef void (*rf_listener_cb)(void *user, int fd);

#define RF_LISTEN_MAX 16u /* addresses of this machine behind one name */

struct rf_listener {
    uv_poll_t  polls[RF_LISTEN_MAX];
    int        fds[RF_LISTEN_MAX];
    uint32_t   n;     /* sockets; 0: closed */
    uv_timer_t rest;  /* runs while nothing is accepted for want of descriptors */
    int        spare; /* given up to accept and refuse a client when no descriptor is left; -1 */
    rf_listener_cb on_client;
    void          *user;
    uint64_t       refused; /* clients closed unseen for want of descriptors */
};

/* Listens on host:port with SO_REUSEPORT, so that every thread has a listener of its own. A name stands for all of
 * its addresses that this machine has, and * for all addresses of the machine, in IPv4 and IPv6.
 * `listener` stays where it is until the loop has run after rf_listener_close.
 * RF_OK, or RF_IO_ERROR with a sentence; after a failure the listener is closed. */
RF_CHECKED struct rf_result rf_listen(struct rf_listener *listener, uv_loop_t *loop,
                                      const char *address, rf_listener_cb on_client, void *user,
                                      char ret_why[256]);
/* As rf_listen, on a unix socket with mode 0600. The path may be longer than a socket address. A socket that is there already is
 * replaced: the caller makes sure that no other process uses it. The caller removes the file at the end. */
RF_CHECKED struct rf_result rf_listen_local(struct rf_listener *listener, uv_loop_t *loop,
                                            const char *path, rf_listener_cb on_client, void *user,
                                            char ret_why[256]);

/* The address of a unix socket has room for 107 bytes. A longer path is reached through a descriptor of its directory. */
struct rf_local_address {
    char path[108];
    int  dir; /* -1: none */
};

/* Finds an address for the path, which holds until rf_local_address_close. Returns 0, or -1 with errno. Thread: any. Blocks. */
int  rf_local_address_open(const char *path, struct rf_local_address *ret_address);
void rf_local_address_close(struct rf_local_address *address);
/* The user of the process at the other end of a unix socket. False: the kernel does not know it. */
bool rf_local_user(int fd, uint32_t *ret_uid);
/* Stops accepting; a second call does nothing, nor does one after a failed rf_listen. */
void rf_listener_close(struct rf_listener *listener);

/* Is the address free? SO_REUSEPORT would let two servers of one user share a port silently, so it
 * is tried without, once, before the threads open theirs. RF_OK, or RF_IO_ERROR with a sentence. */
RF_CHECKED struct rf_result rf_listen_probe(const char *address, char ret_why[256]);

/* Does an earlier element of the list have the same address? /etc/hosts may name one in several lines. */
bool rf_address_is_repeated(const struct addrinfo *list, const struct addrinfo *one);
/* Does the host always mean this machine: 127.0.0.0/8, ::1, localhost, or a name below it (RFC 6761)? */
bool rf_is_loopback(const char *host);
/* Takes "host:port" or "[host]:port" apart. False when it is neither. */
bool rf_split_address(const char *address, char ret_host[256], char ret_port[8]);

#endif
