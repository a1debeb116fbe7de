#include "io/conn.h"

#include <errno.h>
#include <openssl/err.h>
#include <stdio.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/assert.h"
#include "base/mem.h"
#include "io/clock.h"
#include "io/dial.h"
#include "io/loop_private.h"
#include "io/resolver.h"
#include "io/tls.h"

#define KEEPALIVE_S 30u
#define CONN_MAGIC 0x434f4e4eu
#define HELLO_MAX (16u * 1024) /* bytes of a client's first message */
#define HELLO_HEADER 9u        /* of its record, 5 bytes, and of the message, 4 */
#define KEEP_MAX (256u * 1024) /* bytes of a buffer that is kept for the next answer */
#define PIECE                                                                                      \
    (64u * 1024)         /* bytes that are encrypted before they are sent: they stay in the cache */
#define SHORT_SIZE 2048u /* bytes of output that share the buffer of encrypted bytes, … */
#define SHORTS_MAX 32u   /* … with so many connections */
#define BACKLOG_MAX (4u * 1024 * 1024) /* bytes waiting for a slow reader: then reading stops */

struct write_job {
    uv_write_t      request;
    struct rf_conn *conn;
    size_t          size;
    uint8_t         bytes[];
};

struct rf_conn {
    uint32_t                        magic;
    uv_tcp_t                        tcp;
    struct rf_loop                 *loop;
    const struct rf_conn_callbacks *callbacks;
    void                           *user;
    SSL                            *ssl;
    struct rf_tls_io                io;
    struct rf_buf                   in;  /* plaintext that on_data left */
    struct rf_buf                   out; /* plaintext of this turn */
    size_t                          backlog;
    uint32_t                        busy; /* calls into this file on the stack: freed only at 0 */
    bool                            handshaken, first_seen, dirty, paused, stopped;
    bool                            closing, close_after_flush, closed;
    bool                            linger, lingering;
    bool                            gathers;             /* rf_conn_gather */
    bool                            ended;               /* the other side sends no more */
    uint8_t                         hello[HELLO_HEADER]; /* the first bytes from the other side … */
    uint8_t                         n_hello;             /* … as far as they have come */
    uv_shutdown_t                   shutdown;
    char                            why[256];
    char                            remote[RF_ENDPOINT_TEXT];
    struct rf_conn                 *next_dirty;
    struct rf_dial                 *dial; /* until rf_conn_confirm */
};

/* Old errors of the thread would be taken for one of the next call. Emptying an empty queue costs ten times as much
 * as a look at it. */
static void clear_errors(void)
{
    if (ERR_peek_error() != 0) {
        ERR_clear_error();
    }
}

static void give_back(struct rf_loop *loop, struct rf_buf *buf)
{
    rf_spares_take(&loop->spares, buf);
    if (buf->cap > KEEP_MAX) {
        rf_buf_fini(buf);
    }
}

/* ---- End of a turn ------------------------------------------------------------------------ */

static void            flush_conn(struct rf_conn *conn);
static struct rf_conn *send_short_output(struct rf_conn *conn);

/* Returns the next connection whose output is to be sent now; NULL: there is none. Links come before clients. */
static struct rf_conn *take_dirty(struct rf_loop *loop)
{
    bool             links = loop->gathering.dirty != NULL && !rf_loop_gathers(loop);
    struct rf_conn **list = links ? &loop->gathering.dirty : &loop->dirty;
    struct rf_conn  *conn = *list;
    if (conn != NULL) {
        *list = conn->next_dirty;
        conn->dirty = false;
    }
    return conn;
}

void rf_conns_flush(struct rf_loop *loop)
{
    while (loop->gathering.dirty != NULL && !rf_loop_gathers(loop)) {
        flush_conn(take_dirty(loop));
    }
    for (struct rf_conn *next = loop->dirty; next != NULL;) {
        next = send_short_output(next);
    }
    for (struct rf_conn *conn = take_dirty(loop); conn != NULL; conn = take_dirty(loop)) {
        flush_conn(conn);
    }
}

/* ---- Life --------------------------------------------------------------------------------- */

static void free_if_done(struct rf_conn *conn)
{
    if (!conn->closed || conn->busy != 0) {
        return;
    }
    conn->callbacks->on_close(conn, conn->why);
    conn->loop->n_conns--;
    SSL_free(conn->ssl);
    rf_buf_fini(&conn->in);
    rf_buf_fini(&conn->out);
    conn->magic = 0;
    rf_mem_free(conn);
}

static void on_closed(uv_handle_t *handle)
{
    struct rf_conn *conn = handle->data;
    conn->closed = true;
    free_if_done(conn);
}

static struct rf_conn **dirty_list(const struct rf_conn *conn)
{
    return conn->gathers ? &conn->loop->gathering.dirty : &conn->loop->dirty;
}

static void unlink_dirty(struct rf_conn *conn)
{
    struct rf_conn **link = dirty_list(conn);
    while (*link != NULL && *link != conn) {
        link = &(*link)->next_dirty;
    }
    if (*link == conn) {
        *link = conn->next_dirty;
    }
    conn->dirty = false;
}

static void end_dial(struct rf_conn *conn, bool is_right)
{
    if (conn->dial != NULL) {
        rf_dial_end(conn->dial, is_right);
        conn->dial = NULL;
    }
}

static void close_now(struct rf_conn *conn, const char *why)
{
    if (conn->closing) {
        return;
    }
    conn->closing = true;
    if (conn->why[0] == 0) {
        snprintf(conn->why, sizeof(conn->why), "%s", why);
    }
    unlink_dirty(conn);
    end_dial(conn, false);
    uv_close((uv_handle_t *)&conn->tcp, on_closed);
}

static struct rf_conn *new_conn(struct rf_loop *loop, SSL_CTX *context,
                                const struct rf_conn_callbacks *callbacks, void *user)
{
    struct rf_conn *conn = RF_NEW(struct rf_conn);
    if (conn == NULL) {
        return NULL;
    }
    clear_errors();
    conn->magic = CONN_MAGIC;
    conn->loop = loop;
    conn->callbacks = callbacks;
    conn->user = user;
    conn->io.out = &loop->cipher;
    conn->ssl = context == NULL ? NULL : SSL_new(context);
    BIO *bio = conn->ssl == NULL ? NULL : rf_tls_bio(&conn->io);
    if ((bio == NULL && context != NULL) || uv_tcp_init(&loop->uv, &conn->tcp) != 0) {
        BIO_free(bio);
        SSL_free(conn->ssl);
        rf_mem_free(conn);
        return NULL;
    }
    if (bio != NULL) {
        SSL_set_bio(conn->ssl, bio, bio);
    }
    conn->tcp.data = conn;
    loop->n_conns++;
    return conn;
}

/* Takes over the socket of a connection. False: the connection is being closed. */
static bool open_socket(struct rf_conn *conn, int fd)
{
    union rf_endpoint remote = {0};
    int               rc = uv_tcp_open(&conn->tcp, fd);
    if (rc != 0) {
        close(fd);
        close_now(conn, uv_strerror(rc));
        return false;
    }
    uv_tcp_nodelay(&conn->tcp, 1);
    (void)getpeername(fd, &remote.any, &(socklen_t){sizeof(remote)});
    /* A socket that listens on [::] reports its IPv4 clients as IPv4-mapped addresses, such as ::ffff:10.0.0.9. */
    if (remote.any.sa_family == AF_INET6 && IN6_IS_ADDR_V4MAPPED(&remote.v6.sin6_addr)) {
        struct sockaddr_in plain = {.sin_family = AF_INET, .sin_port = remote.v6.sin6_port};
        memcpy(&plain.sin_addr, &remote.v6.sin6_addr.s6_addr[12], sizeof(plain.sin_addr));
        remote.v4 = plain;
    }
    rf_endpoint_text(&remote, conn->remote);
    return true;
}

/* ---- Writing ------------------------------------------------------------------------------ */

static void mark_dirty(struct rf_conn *conn)
{
    if (!conn->dirty && !conn->closing) {
        conn->dirty = true;
        conn->next_dirty = *dirty_list(conn);
        *dirty_list(conn) = conn;
    }
}

static void start_reading(struct rf_conn *conn);

/* Called when all output has been sent. */
static void end_conn(struct rf_conn *conn)
{
    if (!conn->linger || conn->ended) { /* the client has sent all that it will */
        close_now(conn, "");
    } else if (!conn->lingering && !conn->closing) {
        conn->lingering = true;
        if (uv_shutdown(&conn->shutdown, (uv_stream_t *)&conn->tcp, NULL) != 0) {
            close_now(conn, "");
        } else if (conn->stopped) {
            start_reading(conn);
        }
    }
}

static void report_sent(struct rf_conn *conn)
{
    if (conn->callbacks->on_sent != NULL && !conn->closing && !conn->close_after_flush) {
        conn->callbacks->on_sent(conn);
    }
}

static void on_written(uv_write_t *request, int status)
{
    struct write_job *job = (struct write_job *)request;
    struct rf_conn   *conn = job->conn;
    conn->backlog -= job->size;
    rf_mem_free(job);
    if (status != 0) {
        close_now(conn, uv_strerror(status));
        return;
    }
    if (conn->backlog == 0 && conn->close_after_flush) {
        end_conn(conn);
        return;
    }
    if (conn->stopped && !conn->paused && conn->backlog < BACKLOG_MAX / 2 && !conn->closing) {
        start_reading(conn);
    }
    conn->busy++;
    report_sent(conn);
    conn->busy--;
    free_if_done(conn);
}

/* Returns how many bytes the socket has taken, or a negative code of libuv. send(2) takes a shorter way through the kernel than the
 * write(2) of uv_try_write. */
static ssize_t send_now(struct rf_conn *conn, struct rf_slice bytes)
{
    uv_os_fd_t fd = -1;
    int        rc = uv_fileno((uv_handle_t *)&conn->tcp, &fd);
    if (rc != 0) {
        return rc;
    }
    ssize_t sent = send(fd, bytes.data, bytes.size, MSG_NOSIGNAL);
    if (sent >= 0) {
        return sent;
    }
    return errno == EAGAIN || errno == EINTR || errno == ENOBUFS ? 0
                                                                 : uv_translate_sys_error(errno);
}

/* Sends the bytes: at once as far as the socket takes them, the rest when it is ready. */
static void send_bytes(struct rf_conn *conn, struct rf_slice bytes)
{
    uv_stream_t *stream = (uv_stream_t *)&conn->tcp;
    if (conn->closing || bytes.size == 0) {
        return;
    }
    if (conn->backlog == 0) {
        ssize_t sent = send_now(conn, bytes);
        if (sent < 0) {
            close_now(conn, uv_strerror((int)sent));
            return;
        }
        bytes = rf_slice(bytes.data + sent, bytes.size - (size_t)sent);
    }
    if (bytes.size == 0) {
        return;
    }
    struct write_job *job = rf_mem_alloc(sizeof(*job) + bytes.size);
    if (job == NULL) {
        close_now(conn, "no memory");
        return;
    }
    job->conn = conn;
    job->size = bytes.size;
    memcpy(job->bytes, bytes.data, bytes.size);
    uv_buf_t piece = uv_buf_init((char *)job->bytes, (unsigned)bytes.size);
    conn->backlog += bytes.size;
    int rc = uv_write(&job->request, stream, &piece, 1, on_written);
    if (rc != 0) {
        conn->backlog -= job->size;
        rf_mem_free(job);
        close_now(conn, uv_strerror(rc));
        return;
    }
    if (conn->backlog > BACKLOG_MAX && !conn->stopped) {
        conn->stopped = true;
        uv_read_stop(stream);
    }
}

static void send_cipher(struct rf_conn *conn)
{
    struct rf_buf *cipher = &conn->loop->cipher;
    if (cipher->failed) {
        close_now(conn, "no memory");
    }
    send_bytes(conn, rf_buf_slice(cipher));
    rf_buf_clear(cipher);
    if (cipher->cap > KEEP_MAX) {
        rf_buf_fini(cipher); /* a connection does not keep the memory of a large answer */
    }
}

static void encrypt_out(struct rf_conn *conn)
{
    size_t at = 0;
    if (conn->ssl == NULL) {
        send_bytes(conn, rf_buf_slice(&conn->out));
        at = conn->out.size;
    }
    while (at < conn->out.size && !conn->closing) {
        size_t n = 0;
        size_t rest = conn->out.size - at;
        clear_errors();
        if (SSL_write_ex(conn->ssl, conn->out.data + at, rest < PIECE ? rest : PIECE, &n) != 1) {
            char why[256];
            rf_tls_reason(conn->ssl, why);
            close_now(conn, why);
            break;
        }
        at += n; /* one record */
        if (at < conn->out.size && conn->loop->cipher.size >= PIECE) {
            send_cipher(conn);
        }
    }
    give_back(conn->loop, &conn->out);
}

/* Encrypts the short output of several connections, and then sends it: see on_read for the reason. They stay in the list of
 * dirty connections, and flush_conn does the rest. Returns the first connection of that list that it has not looked at. */
static struct rf_conn *send_short_output(struct rf_conn *conn)
{
    struct rf_buf  *cipher = &conn->loop->cipher;
    struct rf_conn *conns[SHORTS_MAX];
    size_t          ends[SHORTS_MAX + 1] = {0};
    uint32_t        n = 0;
    rf_assert(cipher->size == 0);
    for (; conn != NULL && n < SHORTS_MAX && cipher->size < PIECE / 2; conn = conn->next_dirty) {
        if (conn->handshaken && conn->ssl != NULL && conn->out.size <= SHORT_SIZE &&
            !conn->out.failed) {
            encrypt_out(conn); /* sends nothing by itself below PIECE */
            conns[n++] = conn;
            ends[n] = cipher->size;
        }
    }
    for (uint32_t i = 0; i < n; i++) {
        if (cipher->failed) {
            close_now(conns[i], "no memory");
        } else if (ends[i] != ends[i + 1]) {
            send_bytes(conns[i], rf_slice(cipher->data + ends[i], ends[i + 1] - ends[i]));
        }
    }
    rf_buf_clear(cipher);
    return conn;
}

static void flush_conn(struct rf_conn *conn)
{
    rf_assert(conn->magic == CONN_MAGIC);
    if (conn->closing) {
        return;
    }
    conn->busy++;
    if (conn->handshaken) {
        if (conn->out.failed) {
            close_now(conn, "no memory");
        }
        encrypt_out(conn);
        if (conn->close_after_flush && !conn->closing && conn->ssl != NULL) {
            clear_errors();
            SSL_shutdown(conn->ssl);
        }
        send_cipher(conn);
        if (conn->backlog == 0) {
            report_sent(conn);
        }
    }
    if (conn->close_after_flush && conn->backlog == 0) {
        end_conn(conn);
    }
    conn->busy--;
    free_if_done(conn);
}

struct rf_buf *rf_conn_out(struct rf_conn *conn)
{
    rf_assert(conn->magic == CONN_MAGIC);
    mark_dirty(conn);
    return rf_spares_lend(&conn->loop->spares, &conn->out);
}

void rf_conn_write_plain(struct rf_conn *conn, struct rf_slice bytes)
{
    rf_assert(!conn->handshaken);
    send_bytes(conn, bytes);
}

size_t rf_conn_backlog(const struct rf_conn *conn)
{
    return uv_stream_get_write_queue_size((const uv_stream_t *)&conn->tcp) + conn->out.size;
}

bool rf_conn_has_unsent(const struct rf_conn *conn)
{
    return conn->out.size != 0;
}

struct rf_slice rf_conn_kept(const struct rf_conn *conn)
{
    return rf_buf_slice(&conn->in);
}

/* ---- Reading ------------------------------------------------------------------------------ */

static void deliver_kept(struct rf_conn *conn)
{
    if (conn->in.failed) {
        close_now(conn, "no memory");
    }
    if (conn->in.size != 0 && !conn->paused && !conn->closing) {
        rf_buf_consume(&conn->in, conn->callbacks->on_data(conn, rf_buf_slice(&conn->in)));
    }
    if (conn->in.size == 0) {
        give_back(conn->loop, &conn->in);
    }
}

/* Hands plaintext out: directly when nothing is kept, else behind what is kept. */
static void deliver(struct rf_conn *conn, struct rf_slice bytes)
{
    if (conn->in.size != 0 || conn->paused) {
        rf_buf_append_slice(rf_spares_lend(&conn->loop->spares, &conn->in), bytes);
        deliver_kept(conn);
        return;
    }
    size_t used = conn->callbacks->on_data(conn, bytes);
    rf_assert(used <= bytes.size);
    if (used != bytes.size) {
        rf_buf_append(&conn->in, bytes.data + used, bytes.size - used);
    }
    if (conn->in.failed) {
        close_now(conn, "no memory");
    }
}

static bool handshake(struct rf_conn *conn)
{
    clear_errors();
    int rc = conn->ssl == NULL ? 1 : SSL_do_handshake(conn->ssl);
    if (rc == 1) {
        conn->handshaken = true;
        conn->callbacks->on_ready(conn);
        return !conn->closing;
    }
    int error = SSL_get_error(conn->ssl, rc);
    if (error != SSL_ERROR_WANT_READ && error != SSL_ERROR_WANT_WRITE) {
        char why[256];
        char full[256];
        rf_tls_reason(conn->ssl, why);
        snprintf(full, sizeof(full), "TLS handshake failed: %.220s", why);
        send_cipher(conn); /* sends the TLS alert */
        close_now(conn, full);
    }
    return false;
}

static void end_input(struct rf_conn *conn)
{
    if (conn->callbacks->on_end == NULL || !conn->handshaken) {
        close_now(conn, "the other side closed the connection");
    } else if (!conn->ended) {
        conn->ended = true;
        uv_read_stop((uv_stream_t *)&conn->tcp);
        conn->callbacks->on_end(conn);
    }
}

static void decrypt_in(struct rf_conn *conn)
{
    if (conn->ssl == NULL) {
        deliver(conn, rf_slice(conn->io.in, conn->io.in_size));
        return;
    }
    while (!conn->closing && !conn->close_after_flush) {
        size_t n = 0;
        clear_errors();
        if (SSL_read_ex(conn->ssl, conn->loop->plain_space, RF_LOOP_PLAIN_SIZE, &n) == 1) {
            deliver(conn, rf_slice(conn->loop->plain_space, n));
            if (conn->io.in_size == 0 && SSL_has_pending(conn->ssl) == 0) {
                return; /* the next read would find nothing */
            }
            continue;
        }
        int error = SSL_get_error(conn->ssl, 0);
        if (error == SSL_ERROR_ZERO_RETURN && conn->callbacks->on_end == NULL) {
            rf_conn_close(conn, "the other side closed the connection");
        } else if (error == SSL_ERROR_ZERO_RETURN) {
            end_input(conn);
        } else if (error != SSL_ERROR_WANT_READ && error != SSL_ERROR_WANT_WRITE) {
            char why[256];
            rf_tls_reason(conn->ssl, why);
            close_now(conn, why);
        }
        return;
    }
}

/* A TLS connection begins with a handshake record (22). */
static bool looks_plain(struct rf_conn *conn, struct rf_slice bytes)
{
    if (conn->first_seen || conn->ssl == NULL || SSL_is_server(conn->ssl) == 0) {
        return false;
    }
    conn->first_seen = true;
    if (bytes.data[0] == 22 || conn->callbacks->on_plain == NULL) {
        return false;
    }
    conn->callbacks->on_plain(conn, bytes);
    conn->close_after_flush = true;
    if (conn->backlog == 0) {
        close_now(conn, "no TLS");
    }
    return true;
}

/* OpenSSL takes memory for the whole first message as soon as it reads its header: up to 128 KiB for nine bytes of a
 * stranger. No client needs so much, and none spreads these bytes over several records. */
static bool announces_too_much(struct rf_conn *conn, struct rf_slice bytes)
{
    size_t n = HELLO_HEADER - conn->n_hello;
    if (n == 0 || conn->ssl == NULL || SSL_is_server(conn->ssl) == 0) {
        return false;
    }
    n = n < bytes.size ? n : bytes.size;
    memcpy(conn->hello + conn->n_hello, bytes.data, n);
    conn->n_hello += (uint8_t)n;
    const uint8_t *size = conn->hello + HELLO_HEADER - 3;
    return conn->n_hello == HELLO_HEADER &&
           ((uint32_t)size[0] << 16 | (uint32_t)size[1] << 8 | size[2]) > HELLO_MAX;
}

static void take_input(struct rf_conn *conn, struct rf_slice bytes)
{
    rf_assert(conn->magic == CONN_MAGIC && !conn->closed);
    if (conn->closing || conn->lingering || looks_plain(conn, bytes)) {
        return;
    }
    if (announces_too_much(conn, bytes)) {
        close_now(conn, "the first message of the TLS handshake is too large");
        return;
    }
    conn->busy++;
    conn->io.in = bytes.data;
    conn->io.in_size = bytes.size;
    if (conn->handshaken || handshake(conn)) {
        decrypt_in(conn);
    }
    send_cipher(conn); /* handshake messages, key updates */
    conn->busy--;
}

/* Hands out what was read. The connections still exist, because libuv ends closed ones only after the check of a turn. */
void rf_conns_take_reads(struct rf_reads *reads)
{
    for (uint32_t i = 0; i < reads->n; i++) {
        take_input(reads->list[i].conn, reads->list[i].bytes);
    }
    reads->n = 0;
    reads->size = 0;
}

/* Small reads wait until the other ready sockets are read. The kernel's code then runs many times in a row, and so does ours, which
 * keeps both in the processor's caches (cohort scheduling: Larus and Parkes, 2002). */
static void on_read(uv_stream_t *stream, ssize_t size, const uv_buf_t *space)
{
    struct rf_conn  *conn = stream->data;
    struct rf_reads *reads = &conn->loop->reads;
    if (size == 0) {
        return;
    }
    conn->loop->gathering.n_reads++;
    if (size > 0) {
        rf_assert(reads->n < RF_READS_MAX);
        reads->list[reads->n].conn = conn;
        reads->list[reads->n++].bytes = rf_slice(space->base, (size_t)size);
        reads->size += (size_t)size;
    }
    if (size < 0 || reads->n == RF_READS_MAX || reads->size > RF_LOOP_WAITING_MAX) {
        rf_conns_take_reads(reads);
    }
    if (size == UV_EOF && !conn->lingering && !conn->closing) {
        end_input(conn);
    } else if (size < 0) {
        close_now(conn, size == UV_EOF ? "" : uv_strerror((int)size));
    }
}

static void on_alloc(uv_handle_t *handle, size_t suggested, uv_buf_t *ret_space)
{
    const struct rf_reads *reads = &((const struct rf_conn *)handle->data)->loop->reads;
    (void)suggested;
    rf_assert(reads->size <= RF_LOOP_WAITING_MAX);
    *ret_space = uv_buf_init((char *)reads->space + reads->size, RF_LOOP_READ_SIZE);
}

static void start_reading(struct rf_conn *conn)
{
    conn->stopped = false;
    if (conn->ended && !conn->lingering) {
        return;
    }
    int rc = uv_read_start((uv_stream_t *)&conn->tcp, on_alloc, on_read);
    if (rc != 0) {
        close_now(conn, uv_strerror(rc));
    }
}

void rf_conn_trim(struct rf_conn *conn)
{
    if (conn->ssl != NULL && conn->handshaken && !conn->closing) {
        SSL_free_buffers(conn->ssl); /* refuses by itself while they hold something */
    }
    if (conn->out.size == 0) {
        rf_buf_fini(&conn->out);
    }
    if (conn->in.size == 0) {
        rf_buf_fini(&conn->in);
    }
}

void rf_conn_pause(struct rf_conn *conn)
{
    conn->paused = true;
    if (!conn->stopped && !conn->closing) {
        conn->stopped = true;
        uv_read_stop((uv_stream_t *)&conn->tcp);
    }
}

static bool has_read(const struct rf_conn *conn)
{
    const struct rf_reads *reads = &conn->loop->reads;
    for (uint32_t i = 0; i < reads->n; i++) {
        if (reads->list[i].conn == conn) {
            return true;
        }
    }
    return false;
}

void rf_conn_read_ahead(struct rf_conn *conn)
{
    uv_os_fd_t fd = -1;
    uv_buf_t   space;
    rf_assert(conn->magic == CONN_MAGIC && conn->busy == 0);
    if (!conn->paused || conn->closing || conn->close_after_flush || conn->ended ||
        conn->in.size >= RF_LOOP_PLAIN_SIZE || has_read(conn) ||
        uv_fileno((uv_handle_t *)&conn->tcp, &fd) != 0) {
        return;
    }
    on_alloc((uv_handle_t *)&conn->tcp, RF_LOOP_READ_SIZE, &space);
    ssize_t size = read(fd, space.base, space.len);
    if (size > 0) { /* libuv finds the end of a connection when reading goes on */
        conn->loop->gathering.n_reads++;
        take_input(conn, rf_slice(space.base, (size_t)size));
    }
}

void rf_conn_resume(struct rf_conn *conn)
{
    if (!conn->paused || conn->closing) {
        return;
    }
    conn->paused = false;
    conn->busy++;
    deliver_kept(conn);
    if (!conn->paused && !conn->closing && conn->stopped && conn->backlog < BACKLOG_MAX) {
        start_reading(conn);
    }
    conn->busy--;
    free_if_done(conn);
}

/* ---- Opening and closing ------------------------------------------------------------------ */

struct rf_conn *rf_conn_accept(struct rf_loop *loop, int fd, SSL_CTX *context,
                               const struct rf_conn_callbacks *callbacks, void *user)
{
    struct rf_conn *conn = new_conn(loop, context, callbacks, user);
    if (conn == NULL) {
        close(fd);
        return NULL;
    }
    if (conn->ssl != NULL) {
        SSL_set_accept_state(conn->ssl);
    }
    if (open_socket(conn, fd)) {
        start_reading(conn);
    }
    return conn;
}

void rf_conn_hand_over(struct rf_conn *conn, const struct rf_conn_callbacks *callbacks, void *user)
{
    rf_assert(conn->magic == CONN_MAGIC && conn->handshaken && conn->in.size == 0);
    conn->callbacks = callbacks;
    conn->user = user;
}

uint64_t rf_conn_round_trip_us(const struct rf_conn *conn)
{
    uv_os_fd_t      fd = -1;
    struct tcp_info info = {0};
    if (uv_fileno((const uv_handle_t *)&conn->tcp, &fd) == 0) {
        (void)getsockopt(fd, IPPROTO_TCP, TCP_INFO, &info, &(socklen_t){sizeof(info)});
    }
    return info.tcpi_rtt;
}

/* For probes, Linux counts the timeout from the last packet that has come. Unless it includes the idle time, one lost probe ends the connection. */
void rf_conn_give_up_after(struct rf_conn *conn, uint32_t timeout_ms, bool probes)
{
    uv_os_fd_t fd = -1;
    timeout_ms += probes ? KEEPALIVE_S * 1000 : 0;
    if (uv_fileno((uv_handle_t *)&conn->tcp, &fd) == 0) {
        (void)setsockopt(fd, IPPROTO_TCP, TCP_USER_TIMEOUT, &timeout_ms, sizeof(timeout_ms));
    }
    (void)uv_tcp_keepalive(&conn->tcp, probes, KEEPALIVE_S);
}

static void on_dialed(void *user, int fd, const char *why)
{
    struct rf_conn *conn = user;
    if (fd < 0) {
        close_now(conn, why);
    } else if (open_socket(conn, fd)) {
        start_reading(conn);
        (void)handshake(conn);
        send_cipher(conn);
    }
}

struct rf_conn *rf_conn_dial(struct rf_loop *loop, const char *address, SSL_CTX *context,
                             const struct rf_conn_callbacks *callbacks, void *user)
{
    struct rf_conn *conn = new_conn(loop, context, callbacks, user);
    if (conn == NULL) {
        return NULL;
    }
    if (conn->ssl != NULL) {
        SSL_set_connect_state(conn->ssl);
    }
    snprintf(conn->remote, sizeof(conn->remote), "%.79s", address);
    conn->dial = rf_dial_begin(&loop->uv, address, on_dialed, conn);
    if (conn->dial == NULL) {
        close_now(conn, "no memory");
    }
    return conn;
}

void rf_conn_confirm(struct rf_conn *conn)
{
    end_dial(conn, true);
}

void rf_conn_close(struct rf_conn *conn, const char *why)
{
    rf_assert(conn->magic == CONN_MAGIC);
    if (conn->closing || conn->close_after_flush) {
        return;
    }
    snprintf(conn->why, sizeof(conn->why), "%s", why);
    if (!conn->handshaken) {
        close_now(conn, why);
        return;
    }
    conn->close_after_flush = true;
    mark_dirty(conn);
}

void rf_conn_gather(struct rf_conn *conn)
{
    rf_assert(conn->magic == CONN_MAGIC && !conn->dirty);
    conn->gathers = true;
}

void rf_conn_linger(struct rf_conn *conn)
{
    conn->linger = true;
}

void rf_conn_abort(struct rf_conn *conn, const char *why)
{
    rf_assert(conn->magic == CONN_MAGIC);
    close_now(conn, why);
}

void *rf_conn_user(const struct rf_conn *conn)
{
    return conn->user;
}

SSL *rf_conn_ssl(struct rf_conn *conn)
{
    return conn->ssl;
}

const char *rf_conn_remote(const struct rf_conn *conn)
{
    return conn->remote;
}
