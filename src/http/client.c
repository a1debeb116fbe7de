#include "http/client.h"

#include <errno.h>
#include <netdb.h>
#include <netinet/tcp.h>
#include <openssl/err.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <sys/time.h>
#include <unistd.h>

#include "base/assert.h"
#include "io/listener.h"
#include "io/tls.h"

#define ANSWER_MAX (128u * 1024 * 1024) /* bytes: the largest value as base64 has 86 MiB */

bool rf_http_url_address(const char *url, const char *scheme, char ret_address[272])
{
    char        address[272];
    char        host[256];
    char        port[8];
    const char *from = url + strlen(scheme);
    if (strncmp(url, scheme, strlen(scheme)) != 0) {
        return false;
    }
    size_t      size = strcspn(from, "/?#");
    const char *bracket = memchr(from, ']', size); /* colons before it belong to an IPv6 address */
    const char *rest = bracket == NULL ? from : bracket;
    bool        has_port = memchr(rest, ':', size - (size_t)(rest - from)) != NULL;
    if (size > 263) {
        return false;
    }
    snprintf(address, sizeof(address), "%.*s%s", (int)size, from, has_port ? "" : ":7443");
    if (!rf_split_address(address, host, port)) {
        return false;
    }
    memcpy(ret_address, address, sizeof(address));
    return true;
}

static void disconnect(struct rf_http_client *client)
{
    SSL_free(client->ssl);
    client->ssl = NULL;
    if (client->fd >= 0) {
        close(client->fd);
    }
    client->fd = -1;
}

struct rf_result rf_http_client_point(struct rf_http_client *client, const char *url,
                                      char ret_why[256])
{
    disconnect(client);
    client->socket_path = strncmp(url, "unix:", 5) == 0 ? url + 5 : NULL;
    if (client->socket_path != NULL) {
        snprintf(client->address, sizeof(client->address), "localhost");
        return rf_result(RF_OK);
    }
    if (!rf_http_url_address(url, "https://", client->address) ||
        !rf_split_address(client->address, client->host, client->port)) {
        snprintf(ret_why, 256, "'%.150s' is not an address like https://host:7443", url);
        return rf_result(RF_INVALID_VALUE);
    }
    return rf_result(RF_OK);
}

struct rf_result rf_http_client_init(struct rf_http_client *client, const char *url, const char *ca,
                                     const char *token, uint32_t timeout_ms, char ret_why[256])
{
    *client = (struct rf_http_client){.fd = -1, .timeout_ms = timeout_ms};
    RF_TRY(rf_http_client_point(client, url, ret_why));
    snprintf(client->token, sizeof(client->token), "%s", token == NULL ? "" : token);
    RF_TRY(rf_tls_context(RF_TLS_HTTPS_CLIENT, ca, NULL, NULL, &client->context, ret_why));
    if (ca == NULL) {
        SSL_CTX_set_default_verify_paths(client->context);
    }
    return rf_result(RF_OK);
}

void rf_http_client_fini(struct rf_http_client *client)
{
    disconnect(client);
    SSL_CTX_free(client->context);
    client->context = NULL;
}

/* Returns a socket with the client's time limit, or -1. Without TCP_NODELAY, the last TLS record of a large request would wait 40 ms for
 * a delayed acknowledgement. */
static int open_socket(const struct rf_http_client *client, int family)
{
    struct timeval limit = {client->timeout_ms / 1000, (client->timeout_ms % 1000) * 1000};
    int            fd = socket(family, SOCK_STREAM | SOCK_CLOEXEC, 0);
    if (fd >= 0) {
        setsockopt(fd, SOL_SOCKET, SO_RCVTIMEO, &limit, sizeof(limit));
        setsockopt(fd, SOL_SOCKET, SO_SNDTIMEO, &limit, sizeof(limit));
    }
    if (fd >= 0 && family != AF_UNIX) {
        setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &(int){1}, sizeof(int));
    }
    return fd;
}

static struct rf_result connect_local(struct rf_http_client *client, char why[256])
{
    client->fd = open_socket(client, AF_UNIX);
    if (client->fd < 0 || rf_local_connect(client->fd, client->socket_path) != 0) {
        snprintf(why, 256, "cannot connect to %.180s: %s", client->socket_path, strerror(errno));
        disconnect(client);
        return rf_result(RF_IO_ERROR);
    }
    return rf_result(RF_OK);
}

static int dial(struct rf_http_client *client, char why[256])
{
    struct addrinfo *found = NULL;
    struct addrinfo  hints = {.ai_socktype = SOCK_STREAM};
    int              fd = -1;
    int              unknown = getaddrinfo(client->host, client->port, &hints, &found);
    if (unknown != 0) {
        snprintf(why, 256, "cannot find the address of %.100s: %.100s", client->host,
                 gai_strerror(unknown));
        return -1;
    }
    for (struct addrinfo *at = found; at != NULL && fd < 0; at = at->ai_next) {
        fd = open_socket(client, at->ai_family);
        if (fd < 0) {
            continue;
        }
        if (connect(fd, at->ai_addr, at->ai_addrlen) != 0) {
            int error = errno;
            close(fd);
            errno = error;
            fd = -1;
        }
    }
    if (fd < 0) {
        snprintf(why, 256, "cannot connect to %.100s: %s", client->address, strerror(errno));
    }
    freeaddrinfo(found);
    return fd;
}

static struct rf_result connect_client(struct rf_http_client *client, char why[256])
{
    char reason[256];
    rf_assert(client->ssl == NULL && client->fd < 0);
    if (client->socket_path != NULL) {
        return connect_local(client, why);
    }
    client->fd = dial(client, why);
    if (client->fd < 0) {
        return rf_result(RF_IO_ERROR);
    }
    ERR_clear_error();
    client->ssl = SSL_new(client->context);
    if (client->ssl == NULL) {
        disconnect(client);
        return rf_result(RF_NO_MEMORY);
    }
    X509_VERIFY_PARAM *param = SSL_get0_param(client->ssl);
    if (X509_VERIFY_PARAM_set1_ip_asc(param, client->host) != 1) {
        SSL_set1_host(client->ssl, client->host);
        SSL_set_tlsext_host_name(client->ssl, client->host);
    }
    ERR_clear_error();
    SSL_set_fd(client->ssl, client->fd);
    if (SSL_connect(client->ssl) != 1) {
        rf_tls_reason(client->ssl, reason);
        snprintf(why, 256, "TLS with %.80s failed: %.120s", client->address, reason);
        disconnect(client);
        return rf_result(RF_IO_ERROR);
    }
    return rf_result(RF_OK);
}

/* ---- One exchange ------------------------------------------------------------------------- */

static bool send_all(struct rf_http_client *client, struct rf_slice bytes)
{
    size_t at = 0;
    rf_assert(client->fd >= 0);
    while (at < bytes.size) {
        size_t n = 0;
        if (client->ssl == NULL) {
            ssize_t sent = send(client->fd, bytes.data + at, bytes.size - at, MSG_NOSIGNAL);
            n = sent < 0 ? 0 : (size_t)sent;
        } else if (SSL_write_ex(client->ssl, bytes.data + at, bytes.size - at, &n) != 1) {
            n = 0;
        }
        if (n == 0) {
            return false;
        }
        at += n;
    }
    return true;
}

static bool receive_more(struct rf_http_client *client, struct rf_buf *in)
{
    size_t   n = 0;
    uint8_t *to = in->size > ANSWER_MAX ? NULL : rf_buf_reserve(in, 16384);
    if (to != NULL && client->ssl == NULL) {
        ssize_t got = recv(client->fd, to, 16384, 0);
        n = got < 0 ? 0 : (size_t)got;
    } else if (to == NULL || SSL_read_ex(client->ssl, to, 16384, &n) != 1) {
        return false;
    }
    in->size += n;
    return n != 0;
}

/* The value of a header field, which ends with its line; "": there is no such field. @param name with its colon */
static const char *field_in(const char *head, size_t size, const char *name)
{
    const char *at = head;
    while (at < head + size) {
        if (strncasecmp(at, name, strlen(name)) == 0) {
            return at + strlen(name) + strspn(at + strlen(name), " \t");
        }
        const char *line = memchr(at, '\n', (size_t)(head + size - at));
        if (line == NULL) {
            return "";
        }
        at = line + 1;
    }
    return "";
}

/* The number in a header field; 0: there is no such field. */
static size_t number_in(const char *head, size_t size, const char *name)
{
    return (size_t)strtoull(field_in(head, size, name), NULL, 10);
}

size_t rf_http_body_length(const char *head, size_t size)
{
    return number_in(head, size, "content-length:");
}

static bool receive_answer(struct rf_http_client *client, bool head_only, struct rf_buf *in,
                           struct rf_http_result *result)
{
    char *end = NULL;
    do {
        if (!receive_more(client, in)) {
            return false;
        }
        rf_buf_append(in, "", 1); /* for strstr */
        in->size--;
        end = strstr((char *)in->data, "\r\n\r\n");
    } while (end == NULL);
    size_t head = (size_t)(end - (char *)in->data) + 4;
    size_t length = head_only ? 0 : rf_http_body_length((char *)in->data, head);
    rf_assert(head <= in->size);
    uint16_t status = (uint16_t)(in->size > 12 ? atoi((char *)in->data + 9) : 0);
    result->retry_after_s = (uint32_t)number_in((char *)in->data, head, "retry-after:");
    result->closes = strncasecmp(field_in((char *)in->data, head, "connection:"), "close", 5) == 0;
    while (in->size < head + length) {
        if (!receive_more(client, in)) {
            return false;
        }
    }
    rf_buf_append(&result->body, in->data + head, length);
    result->status = result->body.failed ? 0 : status;
    rf_buf_consume(in, head + length);
    return !result->body.failed;
}

static void add_field(struct rf_buf *request, const char *name, const char *value)
{
    if (value != NULL) {
        rf_buf_append_str(request, name);
        rf_buf_append_str(request, value);
        rf_buf_append_str(request, "\r\n");
    }
}

static void build_request(struct rf_http_client *client, const char *method, const char *target,
                          struct rf_slice body, struct rf_buf *request)
{
    rf_buf_append_str(request, method);
    rf_buf_append_str(request, " ");
    rf_buf_append_str(request, target);
    rf_buf_append_str(request, " HTTP/1.1\r\nHost: ");
    rf_buf_append_str(request, client->address);
    rf_buf_append_str(request, "\r\n");
    if (client->token[0] != 0 && client->socket_path == NULL) {
        rf_buf_append_str(request, "Authorization: Bearer ");
        rf_buf_append_str(request, client->token);
        rf_buf_append_str(request, "\r\n");
    }
    add_field(request, "Accept: ", client->accept);
    add_field(request, "Idempotency-Key: ", client->idempotency_key);
    add_field(request, "If-Match: ", client->if_match);
    add_field(request, "If-None-Match: ", client->if_none_match);
    if (body.data != NULL) {
        rf_buf_append_str(request, "Content-Type: application/json\r\nContent-Length: ");
        rf_buf_append_u64(request, body.size);
        rf_buf_append_str(request, "\r\n");
    }
    rf_buf_append_str(request, "\r\n");
    rf_buf_append_slice(request, body);
}

/* Sends a request and receives its answer. Bytes behind the answer stay in `in`. */
static struct rf_result ask(struct rf_http_client *client, const char *method, const char *target,
                            struct rf_slice body, struct rf_buf *in, struct rf_http_result *result,
                            char ret_why[256])
{
    struct rf_buf request = {0};
    bool          answered = false;
    rf_assert(client->context != NULL);
    rf_buf_clear(&result->body);
    build_request(client, method, target, body, &request);
    struct rf_result connected =
        client->fd >= 0 ? rf_result(RF_OK) : connect_client(client, ret_why);
    result->status = 0;
    result->retry_after_s = 0;
    result->closes = false;
    result->sent = rf_ok(connected);
    if (rf_ok(connected)) {
        ERR_clear_error();
        answered = !request.failed && send_all(client, rf_buf_slice(&request)) &&
                   receive_answer(client, strcmp(method, "HEAD") == 0, in, result);
        if (!answered) {
            snprintf(ret_why, 256, "%.100s closed the connection without an answer",
                     client->address);
            disconnect(client);
        }
    }
    rf_buf_fini(&request);
    return rf_ok(connected) && !answered ? rf_result(RF_IO_ERROR) : connected;
}

struct rf_result rf_http_client_do(struct rf_http_client *client, const char *method,
                                   const char *target, struct rf_slice body,
                                   struct rf_http_result *result, char ret_why[256])
{
    struct rf_buf    in = {0};
    struct rf_result asked = ask(client, method, target, body, &in, result, ret_why);
    if (result->closes) {
        disconnect(client);
    }
    rf_buf_fini(&in);
    return asked;
}

struct rf_result rf_http_client_follow(struct rf_http_client *client, const char *target,
                                       bool (*take)(struct rf_slice bytes, void *user), void *user,
                                       struct rf_http_result *result, char ret_why[256])
{
    struct rf_buf    in = {0};
    struct rf_result asked = ask(client, "GET", target, rf_slice(NULL, 0), &in, result, ret_why);
    bool             flows = rf_ok(asked) && result->status == 200;
    while (flows && take(rf_buf_slice(&in), user)) {
        rf_buf_clear(&in);
        flows = receive_more(client, &in);
    }
    disconnect(client);
    rf_buf_fini(&in);
    return asked;
}

void rf_http_encode(struct rf_buf *buf, struct rf_slice text)
{
    static const char hex[] = "0123456789ABCDEF";
    for (size_t i = 0; i < text.size; i++) {
        uint8_t c = text.data[i];
        bool plain = (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || (c >= '0' && c <= '9') ||
                     c == '-' || c == '.' || c == '_' || c == '~';
        char escape[3] = {'%', hex[c >> 4], hex[c & 15]};
        rf_buf_append(buf, plain ? (const char *)&c : escape, plain ? 1 : 3);
    }
}
