#define _GNU_SOURCE /* memmem */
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
#include "base/text.h"
#include "http/chunked.h"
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
    if (size > 263 || memchr(from, '@', size) != NULL) {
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
        char shown[1024];
        snprintf(shown, sizeof(shown), "%s", url);
        rf_text_hide_secrets(shown, strlen(shown));
        snprintf(ret_why, 256, "'%.150s' is not an address like https://host:7443", shown);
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
    client->loads_system_roots = ca == NULL;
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
    if (client->loads_system_roots) { /* this takes longer than a request over a unix socket */
        SSL_CTX_set_default_verify_paths(client->context);
        client->loads_system_roots = false;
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

/* RF_OK; RF_TRUNCATED: the other side has closed the connection; RF_IO_ERROR. */
static enum rf_rc receive_more(struct rf_http_client *client, struct rf_buf *in)
{
    size_t   n = 0;
    uint8_t *to = in->size > ANSWER_MAX ? NULL : rf_buf_reserve(in, 16384);
    if (to == NULL) {
        return RF_IO_ERROR;
    }
    if (client->ssl == NULL) {
        ssize_t got = recv(client->fd, to, 16384, 0);
        if (got <= 0) {
            return got == 0 ? RF_TRUNCATED : RF_IO_ERROR;
        }
        n = (size_t)got;
    } else if (SSL_read_ex(client->ssl, to, 16384, &n) != 1) {
        return SSL_get_error(client->ssl, 0) == SSL_ERROR_ZERO_RETURN ? RF_TRUNCATED : RF_IO_ERROR;
    }
    in->size += n;
    return RF_OK;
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

static bool begins_with(const char *value, const char *word)
{
    return strncasecmp(value, word, strlen(word)) == 0;
}

/* @param text ends with its empty line */
static void take_fields(const char *text, size_t size, struct rf_http_head *head)
{
    const char *length = field_in(text, size, "content-length:");
    bool        has_length = length[0] >= '0' && length[0] <= '9';
    const char *after = field_in(text, size, "retry-after:");
    if (head->status == 204 || head->status == 304) {
        head->framing = RF_HTTP_LENGTH;
    } else if (!has_length || field_in(text, size, "transfer-encoding:")[0] != 0) {
        bool chunked = begins_with(field_in(text, size, "transfer-encoding:"), "chunked");
        head->framing = chunked ? RF_HTTP_CHUNKED : RF_HTTP_UNTIL_CLOSE;
    } else {
        head->length = strtoull(length, NULL, 10);
    }
    head->retry_after_s =
        after[0] >= '0' && after[0] <= '9' ? (uint32_t)strtoul(after, NULL, 10) : 0;
    const char *connection = field_in(text, size, "connection:");
    head->closes = head->framing == RF_HTTP_UNTIL_CLOSE || begins_with(connection, "close") ||
                   (text[7] == '0' && !begins_with(connection, "keep-alive"));
}

struct rf_result rf_http_parse_head(struct rf_slice bytes, struct rf_http_head *ret_head)
{
    static const char version[] = "HTTP/1.";
    for (size_t at = 0; bytes.size - at >= sizeof(version);) {
        const char *text = (const char *)bytes.data + at;
        const char *end = memmem(text, bytes.size - at, "\r\n\r\n", 4);
        uint64_t    status = 0;
        if (memcmp(text, version, sizeof(version) - 1) != 0) {
            return rf_result(RF_CORRUPT);
        }
        if (end == NULL) {
            break;
        }
        size_t size = (size_t)(end - text) + 4;
        if (size < 16 || !rf_slice_number(rf_slice(text + 9, 3), &status)) {
            return rf_result(RF_CORRUPT);
        }
        if (status >= 200) {
            *ret_head = (struct rf_http_head){
                .size = at + size, .status_at = at + 9, .status = (uint16_t)status};
            take_fields(text, size, ret_head);
            return rf_result(RF_OK);
        }
        at += size;
    }
    return rf_result(RF_MORE);
}

/* An answer that is being received. */
struct answer {
    struct rf_http_head head;
    struct rf_chunked   chunked;
    struct rf_buf       in; /* received, and not decoded yet */
};

static bool receive_head(struct rf_http_client *client, struct answer *answer)
{
    enum rf_rc rc = RF_MORE;
    while (rc == RF_MORE && receive_more(client, &answer->in) == RF_OK) {
        rc = rf_http_parse_head(rf_buf_slice(&answer->in), &answer->head).rc;
    }
    if (rc == RF_OK) {
        rf_buf_consume(&answer->in, answer->head.size);
    }
    return rc == RF_OK;
}

/* Appends the next piece of the body. RF_MORE, RF_OK at its end, or an error. */
static enum rf_rc receive_piece(struct rf_http_client *client, struct answer *answer,
                                struct rf_buf *body)
{
    struct rf_http_head *head = &answer->head;
    bool                 sized = head->framing == RF_HTTP_LENGTH;
    enum rf_rc           rc = answer->in.size != 0 || (sized && head->length == 0)
                                  ? RF_OK
                                  : receive_more(client, &answer->in);
    if (rc != RF_OK) {
        return rc == RF_TRUNCATED && head->framing == RF_HTTP_UNTIL_CLOSE ? RF_OK : rc;
    }
    size_t used = sized && head->length < answer->in.size ? (size_t)head->length : answer->in.size;
    if (head->framing == RF_HTTP_CHUNKED) {
        rc = rf_chunked_take(&answer->chunked, rf_buf_slice(&answer->in), ANSWER_MAX, body, &used)
                 .rc;
    } else {
        rf_buf_append(body, answer->in.data, used);
        head->length -= sized ? used : 0;
        rc = body->failed || body->size > ANSWER_MAX ? RF_TOO_LARGE
             : sized && head->length == 0            ? RF_OK
                                                     : RF_MORE;
    }
    rf_buf_clear(&answer->in); /* nothing follows an answer */
    return rc;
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
    add_field(request, "Accept-Encoding: ", "identity"); /* else a proxy may compress */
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

/* Sends a request and receives its answer. @param follows the body of a 200 is left to the caller */
static struct rf_result ask(struct rf_http_client *client, const char *method, const char *target,
                            struct rf_slice body, bool follows, struct answer *answer,
                            struct rf_http_result *result, char ret_why[256])
{
    struct rf_buf request = {0};
    rf_assert(client->context != NULL);
    rf_buf_clear(&result->body);
    *result = (struct rf_http_result){.body = result->body};
    if (client->fd < 0) {
        RF_TRY(connect_client(client, ret_why));
    }
    result->sent = true;
    build_request(client, method, target, body, &request);
    ERR_clear_error();
    bool has_head =
        !request.failed && send_all(client, rf_buf_slice(&request)) && receive_head(client, answer);
    rf_buf_fini(&request);
    bool       no_body = strcmp(method, "HEAD") == 0 || (follows && answer->head.status == 200);
    enum rf_rc rc = !has_head ? RF_IO_ERROR : no_body ? RF_OK : RF_MORE;
    while (rc == RF_MORE) {
        rc = receive_piece(client, answer, &result->body);
    }
    if (rc != RF_OK) {
        snprintf(ret_why, 256,
                 has_head ? "the answer of %.100s is incomplete"
                          : "%.100s closed the connection without an answer",
                 client->address);
        disconnect(client);
        return rf_result(RF_IO_ERROR);
    }
    result->status = answer->head.status;
    result->retry_after_s = answer->head.retry_after_s;
    result->closes = answer->head.closes;
    return rf_result(RF_OK);
}

struct rf_result rf_http_client_do(struct rf_http_client *client, const char *method,
                                   const char *target, struct rf_slice body,
                                   struct rf_http_result *result, char ret_why[256])
{
    struct answer    answer = {0};
    struct rf_result asked = ask(client, method, target, body, false, &answer, result, ret_why);
    if (result->closes) {
        disconnect(client);
    }
    rf_buf_fini(&answer.in);
    return asked;
}

struct rf_result rf_http_client_follow(struct rf_http_client *client, const char *target,
                                       bool (*take)(struct rf_slice bytes, void *user), void *user,
                                       struct rf_http_result *result, char ret_why[256])
{
    struct answer    answer = {0};
    struct rf_result asked =
        ask(client, "GET", target, rf_slice(NULL, 0), true, &answer, result, ret_why);
    for (bool flows = rf_ok(asked) && result->status == 200; flows;) {
        flows = receive_piece(client, &answer, &result->body) == RF_MORE;
        flows = take(rf_buf_slice(&result->body), user) && flows;
        rf_buf_clear(&result->body);
    }
    disconnect(client);
    rf_buf_fini(&answer.in);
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
