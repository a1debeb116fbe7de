#include "cli/client/http_client.h"

#include <curl/curl.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <strings.h>
#include <unistd.h>

#include "base/hash.h"
#include "base/text.h"
#include "http/client.h"
#include "io/clock.h"
#include "io/listener.h"
#include "io/tls.h"

/* Response size limit; the largest value takes 86 MiB as base64. */
#define ANSWER_MAX (128u * 1024 * 1024)
#define CONNECTIONS_KEPT 32L
#define WAIT_MAX_US 1000000u /* longest wait between checks of the timeout */

/* The state of one request and its response. */
struct rf_http_exchange {
    struct rf_http_client *client;
    struct rf_http_result *result;
    bool (*take)(struct rf_slice bytes, void *user);
    void *user;
    bool  has_head, timed_out, is_overdue;
    bool  has_dialed,
        has_skipped; /* it has opened a socket; it has passed over an avoided address */
    int                     socket_errno;
    curl_off_t              bytes; /* sent and received so far */
    CURLcode                code;  /* CURLE_AGAIN while the request is running */
    struct curl_slist      *headers;
    struct rf_local_address local;
    char                    error[CURL_ERROR_SIZE];
};

struct rf_result rf_http_client_point(struct rf_http_client *client, const char *url,
                                      struct rf_err *error)
{
    client->socket_path = strncmp(url, "unix:", 5) == 0 ? url + 5 : NULL;
    if (client->socket_path != NULL) {
        snprintf(client->address, sizeof(client->address), "localhost");
    } else if (!rf_http_url_address(url, "https://", client->address)) {
        char shown[1024];
        snprintf(shown, sizeof(shown), "%s", url);
        rf_text_hide_secrets(shown, strlen(shown));
        return rf_err_set(error, RF_INVALID_VALUE,
                          "'%.150s' is not an address like https://host:7443", shown);
    }
    return rf_result(RF_OK);
}

static bool make_handles(struct rf_http_client *client)
{
    client->curl = client->curl != NULL ? client->curl : curl_easy_init();
    client->multi = client->multi != NULL ? client->multi : curl_multi_init();
    /* A client that alternates between nodes keeps a connection to each. */
    return client->curl != NULL && client->multi != NULL &&
           curl_multi_setopt(client->multi, CURLMOPT_MAXCONNECTS, CONNECTIONS_KEPT) == CURLM_OK;
}

struct rf_result rf_http_client_init(struct rf_http_client *client, const char *url,
                                     struct rf_http_access access, uint32_t timeout_ms,
                                     struct rf_err *error)
{
    SSL_CTX *context = NULL;
    char     why[256];
    access.key = access.key == NULL ? access.cert : access.key;
    *client = (struct rf_http_client){.access = access, .timeout_ms = timeout_ms};
    RF_TRY(rf_http_client_point(client, url, error));
    /* Load the TLS files once here, because libcurl would notice a bad file only when it connects, and would not explain the problem. */
    struct rf_result read =
        rf_tls_context(RF_TLS_HTTPS_CLIENT, access.ca, access.cert, access.key, &context, why);
    if (!rf_ok(read)) {
        return rf_err_set(error, read.rc, "%s", why);
    }
    SSL_CTX_free(context);
    if (!make_handles(client)) {
        rf_http_client_fini(client);
        return rf_err_set(error, RF_NO_MEMORY, "libcurl does not start");
    }
    return rf_result(RF_OK);
}

void rf_http_client_fini(struct rf_http_client *client)
{
    curl_easy_cleanup(client->curl);
    curl_multi_cleanup(client->multi);
    client->curl = client->multi = NULL;
}

static bool has_address(const struct rf_http_addresses *set, uint64_t hash)
{
    for (uint32_t i = 0; i < set->n; i++) {
        if (set->hashes[i] == hash) {
            return true;
        }
    }
    return false;
}

static void add_address(struct rf_http_addresses *set, uint64_t hash)
{
    if (!has_address(set, hash)) {
        set->n %= RF_HTTP_ADDRESSES_MAX;
        set->hashes[set->n++] = hash;
    }
}

void rf_http_client_avoid(const struct rf_http_client *client)
{
    for (uint32_t i = 0; client->avoided != NULL && i < client->dialed.n; i++) {
        add_address(client->avoided, client->dialed.hashes[i]);
    }
}

/* Starts the request again with all of the host's addresses, after those that were not avoided have failed. */
static void stop_avoiding(struct rf_http_exchange *exchange)
{
    struct rf_http_client *client = exchange->client;
    client->avoided->n = 0;
    exchange->has_skipped = false;
    exchange->error[0] = 0;
    curl_multi_remove_handle(client->multi, client->curl);
    exchange->code = curl_multi_add_handle(client->multi, client->curl) == CURLM_OK
                         ? CURLE_AGAIN
                         : CURLE_OUT_OF_MEMORY;
}

static void perform(struct rf_http_exchange *exchange)
{
    int n = 0;
    if (curl_multi_perform(exchange->client->multi, &n) != CURLM_OK) {
        exchange->code = CURLE_OUT_OF_MEMORY;
    }
    const CURLMsg *message = curl_multi_info_read(exchange->client->multi, &n);
    if (message != NULL && message->msg == CURLMSG_DONE) {
        exchange->code = message->data.result;
    }
}

/* ---- Callbacks ---------------------------------------------------------------------------- */

/* Stops libcurl from resending a request when a reused connection breaks. The first attempt
 * may have taken effect, so only the caller may decide to retry. */
#if CURL_AT_LEAST_VERSION(7, 80, 0)
static int before_sending(void *user, char *peer, char *local, int peer_port, int local_port)
{
    struct rf_http_exchange *exchange = user;
    bool                     again = exchange->result->sent;
    (void)peer;
    (void)local;
    (void)peer_port;
    (void)local_port;
    exchange->result->sent = true;
    return again ? CURL_PREREQFUNC_ABORT : CURL_PREREQFUNC_OK;
}

static void perform_once(CURL *curl, struct rf_http_exchange *exchange)
{
    curl_easy_setopt(curl, CURLOPT_PREREQFUNCTION, before_sending);
    curl_easy_setopt(curl, CURLOPT_PREREQDATA, exchange);
    perform(exchange);
}
#else
/* Older libcurl has no callback before a request. Resending needs a new connection, though, so it is prevented by refusing to open
 * one once a request was sent. A CONNECT request to a proxy also counts as sent. */
static bool has_sent(CURL *curl)
{
    long size = 0;
    return curl_easy_getinfo(curl, CURLINFO_REQUEST_SIZE, &size) != CURLE_OK || size != 0;
}

static int before_connecting(void *curl, curl_socket_t fd, curlsocktype purpose)
{
    (void)fd;
    (void)purpose;
    return has_sent(curl) ? CURL_SOCKOPT_ERROR : CURL_SOCKOPT_OK;
}

static void perform_once(CURL *curl, struct rf_http_exchange *exchange)
{
    curl_easy_setopt(curl, CURLOPT_SOCKOPTFUNCTION, before_connecting);
    curl_easy_setopt(curl, CURLOPT_SOCKOPTDATA, curl);
    perform(exchange);
    exchange->result->sent = has_sent(curl);
}
#endif

/* libcurl stays with a host's first address that accepts a connection, as a frozen node still does. If it gets no socket for an
 * address, it goes on to the next one. */
static curl_socket_t open_socket(void *user, curlsocktype purpose, struct curl_sockaddr *address)
{
    struct rf_http_exchange *exchange = user;
    struct rf_http_client   *client = exchange->client;
    uint64_t                 hash = rf_hash64(rf_slice(&address->addr, address->addrlen), 0);
    (void)purpose;
    if (client->avoided != NULL && has_address(client->avoided, hash)) {
        exchange->has_skipped = true;
        return CURL_SOCKET_BAD;
    }
    client->dialed.n = exchange->has_dialed ? client->dialed.n : 0;
    exchange->has_dialed = true;
    add_address(&client->dialed, hash);
    return socket(address->family, address->socktype | SOCK_CLOEXEC, address->protocol);
}

static int on_progress(void *user, curl_off_t down_total, curl_off_t down, curl_off_t up_total,
                       curl_off_t up)
{
    struct rf_http_exchange *exchange = user;
    uint64_t                 now_us = rf_clock_now().mono_us;
    (void)down_total;
    (void)up_total;
    if (down + up != exchange->bytes) {
        exchange->bytes = down + up;
        exchange->result->moved_us = now_us;
    }
    exchange->timed_out =
        now_us - exchange->result->moved_us > exchange->client->timeout_ms * UINT64_C(1000);
    return exchange->timed_out ||
           (exchange->client->is_cancelled != NULL && exchange->client->is_cancelled());
}

static size_t on_header(char *line, size_t one, size_t size, void *user)
{
    struct rf_http_exchange *exchange = user;
    (void)one;
    exchange->has_head = true;
    exchange->result->names_replicas |=
        size > 18 && strncasecmp(line, "ringfort-replicas:", 18) == 0;
    exchange->result->was_forwarded |=
        size > 21 && strncasecmp(line, "ringfort-coordinator:", 21) == 0;
    const char *open =
        size > 5 && strncasecmp(line, "etag:", 5) == 0 ? memchr(line, '"', size) : NULL;
    const char *close =
        open == NULL ? NULL : memchr(open + 1, '"', size - (size_t)(open + 1 - line));
    if (close != NULL) {
        snprintf(exchange->result->etag, sizeof(exchange->result->etag), "%.*s",
                 (int)(close - open - 1), open + 1);
    }
    return size;
}

static long status_of(CURL *curl)
{
    long status = 0;
    return curl_easy_getinfo(curl, CURLINFO_RESPONSE_CODE, &status) == CURLE_OK ? status : 0;
}

/* libcurl's callback for the response body. Returning anything but `size` aborts the request. */
static size_t on_body(char *bytes, size_t one, size_t size, void *user)
{
    struct rf_http_exchange *exchange = user;
    struct rf_buf           *body = &exchange->result->body;
    (void)one;
    if (exchange->take != NULL && status_of(exchange->client->curl) == 200) {
        return exchange->take(rf_slice(bytes, size), exchange->user) ? size : 0;
    }
    rf_buf_append(body, bytes, size);
    return body->failed || body->size > ANSWER_MAX ? 0 : size;
}

/* ---- One exchange ------------------------------------------------------------------------- */

/* Adds a header, unless `value` is NULL. Returns false if memory runs out. */
static bool add_header(struct curl_slist **headers, const char *start, const char *value)
{
    if (value == NULL) {
        return true;
    }
    struct rf_buf line = {0};
    rf_buf_printf(&line, "%s%s", start, value);
    struct curl_slist *longer =
        line.failed ? NULL : curl_slist_append(*headers, (const char *)line.data);
    rf_buf_fini(&line);
    *headers = longer == NULL ? *headers : longer;
    return longer != NULL;
}

static bool make_headers(const struct rf_http_client *client, const struct rf_http_call *call,
                         struct curl_slist **headers)
{
    return add_header(headers, "Authorization: Bearer ",
                      client->socket_path == NULL ? client->access.token : NULL) &&
           add_header(headers, "Idempotency-Key: ", call->idempotency_key) &&
           add_header(headers, "If-Match: ", call->if_match) &&
           add_header(headers, "If-None-Match: ", call->if_none_match) &&
           add_header(headers, "Content-Type:",
                      call->body.data == NULL ? ""
                      : call->is_merge_patch  ? " application/merge-patch+json"
                      : call->sends_bytes     ? " application/octet-stream"
                                              : " application/json") &&
           /* Without this header, a proxy might compress the response. */
           add_header(headers, "Accept-Encoding: ", "identity") &&
           /* Suppress "Expect: 100-continue", which would cost a round trip. */
           add_header(headers, "Expect:", "");
}

static bool is_loopback(const char *address)
{
    char host[256];
    char port[8];
    return rf_split_address(address, host, port) && rf_is_loopback(host);
}

static void set_blob(CURL *curl, CURLoption option, struct rf_slice content)
{
    struct curl_blob blob = {(void *)content.data, content.size, CURL_BLOB_COPY};
    curl_easy_setopt(curl, option, &blob);
}

static void set_connection(CURL *curl, struct rf_http_exchange *exchange)
{
    const struct rf_http_client *client = exchange->client;
    /* Bypass proxies, which would connect to their own loopback. */
    if (is_loopback(client->address)) {
        curl_easy_setopt(curl, CURLOPT_PROXY, "");
    }
    if (client->access.ca != NULL) { /* trust only this CA */
        curl_easy_setopt(curl, CURLOPT_CAINFO, client->access.ca);
        curl_easy_setopt(curl, CURLOPT_CAPATH, NULL);
    }
    if (client->access.cert_pem.size != 0) {
        set_blob(curl, CURLOPT_SSLCERT_BLOB, client->access.cert_pem);
        set_blob(curl, CURLOPT_SSLKEY_BLOB, client->access.key_pem);
    } else {
        curl_easy_setopt(curl, CURLOPT_SSLCERT, client->access.cert);
        curl_easy_setopt(curl, CURLOPT_SSLKEY, client->access.key);
    }
    curl_easy_setopt(curl, CURLOPT_SSLVERSION, (long)CURL_SSLVERSION_TLSv1_2);
    curl_easy_setopt(curl, CURLOPT_HTTP_VERSION, (long)CURL_HTTP_VERSION_1_1);
    curl_easy_setopt(curl, CURLOPT_SUPPRESS_CONNECT_HEADERS, 1L);
    curl_easy_setopt(curl, CURLOPT_CONNECTTIMEOUT_MS, (long)client->timeout_ms);
    curl_easy_setopt(curl, CURLOPT_NOSIGNAL, 1L);
#if CURL_AT_LEAST_VERSION(7, 87, 0)
    /* Without this option, aborting a request would wait for an unresponsive DNS server. */
    curl_easy_setopt(curl, CURLOPT_QUICK_EXIT, 1L);
#endif
}

static void set_callbacks(CURL *curl, struct rf_http_exchange *exchange)
{
    curl_easy_setopt(curl, CURLOPT_OPENSOCKETFUNCTION, open_socket);
    curl_easy_setopt(curl, CURLOPT_OPENSOCKETDATA, exchange);
    curl_easy_setopt(curl, CURLOPT_XFERINFOFUNCTION, on_progress);
    curl_easy_setopt(curl, CURLOPT_XFERINFODATA, exchange);
    curl_easy_setopt(curl, CURLOPT_NOPROGRESS, 0L);
    curl_easy_setopt(curl, CURLOPT_HEADERFUNCTION, on_header);
    curl_easy_setopt(curl, CURLOPT_HEADERDATA, exchange);
    curl_easy_setopt(curl, CURLOPT_WRITEFUNCTION, on_body);
    curl_easy_setopt(curl, CURLOPT_WRITEDATA, exchange);
    curl_easy_setopt(curl, CURLOPT_ERRORBUFFER, exchange->error);
}

static bool is_proxy_set(void)
{
    static const char *const names[] = {"https_proxy", "HTTPS_PROXY", "all_proxy", "ALL_PROXY"};
    for (size_t i = 0; i < sizeof(names) / sizeof(names[0]); i++) {
        const char *value = getenv(names[i]);
        if (value != NULL && value[0] != 0) {
            return true;
        }
    }
    return false;
}

static void explain(const struct rf_http_exchange *exchange, CURLcode code, struct rf_err *error)
{
    const struct rf_http_client *client = exchange->client;
    const char *detail = exchange->error[0] != 0 ? exchange->error : curl_easy_strerror(code);
    long        os_errno = 0;
    bool        tls = code == CURLE_SSL_CONNECT_ERROR || code == CURLE_PEER_FAILED_VERIFICATION ||
                      strstr(detail, "alert") != NULL;
    bool        proxied = !is_loopback(client->address) && is_proxy_set();
    curl_easy_getinfo(client->curl, CURLINFO_OS_ERRNO, &os_errno);
    os_errno = exchange->socket_errno != 0 ? exchange->socket_errno : os_errno;
    if (client->socket_path != NULL && code == CURLE_COULDNT_CONNECT && !exchange->result->sent) {
        rf_err_set(error, RF_IO_ERROR, "cannot connect to %s: %s", client->socket_path,
                   strerror((int)os_errno));
    } else if (exchange->is_overdue) {
        rf_err_set(error, RF_IO_ERROR, "%s has not responded before the deadline", client->address);
    } else if (tls) {
        rf_err_set(error, RF_IO_ERROR, "TLS with %s failed: %s", client->address, detail);
    } else if (exchange->has_head) {
        rf_err_set(error, RF_IO_ERROR, "the response from %s is incomplete", client->address);
    } else if (exchange->result->sent && exchange->timed_out) {
        rf_err_set(error, RF_IO_ERROR, "%s has not responded within %u s", client->address,
                   client->timeout_ms / 1000);
    } else if (exchange->result->sent) {
        rf_err_set(error, RF_IO_ERROR, "%s closed the connection without a response",
                   client->address);
    } else if (proxied) {
        rf_err_set(error, RF_IO_ERROR,
                   "cannot connect to %s: %s; a proxy is set, see https_proxy and no_proxy",
                   client->address, detail);
    } else if (code == CURLE_COULDNT_RESOLVE_HOST) {
        rf_err_set(error, RF_IO_ERROR, "cannot find the address of %s", client->address);
    } else {
        rf_err_set(error, RF_IO_ERROR, "cannot connect to %s: %s", client->address,
                   exchange->timed_out || code == CURLE_OPERATION_TIMEDOUT ? strerror(ETIMEDOUT)
                   : os_errno != 0                                         ? strerror((int)os_errno)
                                                                           : detail);
    }
}

/* Configures libcurl for the request. Returns CURLE_AGAIN if the request can start, or else the error. */
static CURLcode prepare(struct rf_http_exchange *exchange, const struct rf_http_call *call)
{
    CURL         *curl = exchange->client->curl;
    struct rf_buf url = {0};
    CURLcode      code = CURLE_OUT_OF_MEMORY;
    const char   *path = exchange->client->socket_path;
    curl_easy_reset(curl); /* this keeps the connection open */
    if (path != NULL && rf_local_address_open(path, &exchange->local) != 0) {
        exchange->socket_errno = errno;
        return CURLE_COULDNT_CONNECT;
    }
    rf_buf_append_str(&url, exchange->client->socket_path != NULL ? "http://" : "https://");
    rf_buf_append_str(&url, exchange->client->address);
    if (exchange->client->access.member != NULL) {
        rf_buf_printf(&url, "/admin/v1/nodes/%s/proxy", exchange->client->access.member);
    }
    rf_buf_append(&url, call->target, strlen(call->target) + 1);
    if (!url.failed && make_headers(exchange->client, call, &exchange->headers)) {
        set_connection(curl, exchange);
        set_callbacks(curl, exchange);
        curl_easy_setopt(curl, CURLOPT_UNIX_SOCKET_PATH,
                         path == NULL ? NULL : exchange->local.path);
        curl_easy_setopt(curl, CURLOPT_URL, (const char *)url.data);
        /* Do not normalise the path, because a name may be "..". */
        curl_easy_setopt(curl, CURLOPT_PATH_AS_IS, 1L);
        curl_easy_setopt(curl, CURLOPT_USERAGENT, "ringfort/" RF_VERSION);
        curl_easy_setopt(curl, CURLOPT_HTTPHEADER, exchange->headers);
        curl_easy_setopt(curl, CURLOPT_CUSTOMREQUEST, call->method);
        if (call->body.data != NULL) {
            curl_easy_setopt(curl, CURLOPT_POSTFIELDSIZE_LARGE, (curl_off_t)call->body.size);
            curl_easy_setopt(curl, CURLOPT_POSTFIELDS, (const char *)call->body.data);
        }
        code =
            curl_multi_add_handle(exchange->client->multi, curl) == CURLM_OK ? CURLE_AGAIN : code;
    }
    rf_buf_fini(&url);
    return code;
}

void rf_http_client_begin(struct rf_http_client *client, const struct rf_http_call *call,
                          struct rf_http_result *result)
{
    rf_buf_clear(&result->body);
    *result = (struct rf_http_result){.body = result->body, .moved_us = rf_clock_now().mono_us};
    client->exchange = make_handles(client) ? malloc(sizeof(*client->exchange)) : NULL;
    if (client->exchange != NULL) {
        *client->exchange =
            (struct rf_http_exchange){.client = client, .result = result, .local.dir = -1};
        client->exchange->code = prepare(client->exchange, call);
    }
}

bool rf_http_client_step(struct rf_http_client *client)
{
    struct rf_http_exchange *exchange = client->exchange;
    if (exchange == NULL || exchange->code != CURLE_AGAIN) {
        return false;
    }
    exchange->is_overdue =
        client->deadline_us != 0 && rf_clock_now().mono_us >= client->deadline_us;
    if (exchange->is_overdue) {
        return false;
    }
    perform_once(client->curl, exchange);
    if (exchange->code == CURLE_COULDNT_CONNECT && exchange->has_skipped &&
        !exchange->result->sent) {
        stop_avoiding(exchange);
    }
    exchange->result->was_cut = exchange->code == CURLE_SSL_CONNECT_ERROR;
    return exchange->code == CURLE_AGAIN;
}

void rf_http_client_wait(struct rf_http_client *client, uint64_t most_us)
{
    most_us = most_us < WAIT_MAX_US ? most_us : WAIT_MAX_US;
    curl_multi_poll(client->multi, NULL, 0, (int)((most_us + 999) / 1000), NULL);
}

static struct rf_result take_answer(const struct rf_http_exchange *exchange, struct rf_err *error)
{
    struct rf_http_result *result = exchange->result;
    curl_off_t             retry_after_s = 0;
    long                   status = status_of(exchange->client->curl);
    if (exchange->code != CURLE_OK && !(exchange->take != NULL && status == 200)) {
        explain(exchange, exchange->code, error);
        return rf_result(RF_IO_ERROR);
    }
    curl_easy_getinfo(exchange->client->curl, CURLINFO_RETRY_AFTER, &retry_after_s);
    result->status = (uint16_t)status;
    result->retry_after_s =
        retry_after_s < 0 || retry_after_s > UINT32_MAX ? 0 : (uint32_t)retry_after_s;
    return rf_result(RF_OK);
}

struct rf_result rf_http_client_end(struct rf_http_client *client, struct rf_err *error)
{
    struct rf_http_exchange *exchange = client->exchange;
    if (exchange == NULL) {
        return rf_err_set(error, RF_IO_ERROR, RF_NO_MEMORY_TEXT);
    }
    curl_multi_remove_handle(client->multi, client->curl);
    struct rf_result ended = take_answer(exchange, error);
    curl_easy_reset(client->curl); /* clear the callbacks, which point to the exchange */
    curl_slist_free_all(exchange->headers);
    rf_local_address_close(&exchange->local);
    free(exchange);
    client->exchange = NULL;
    return ended;
}

static struct rf_result finish(struct rf_http_client *client, struct rf_err *error)
{
    while (rf_http_client_step(client)) {
        rf_http_client_wait(client, WAIT_MAX_US);
    }
    return rf_http_client_end(client, error);
}

struct rf_result rf_http_client_do(struct rf_http_client *client, const struct rf_http_call *call,
                                   struct rf_http_result *result, struct rf_err *error)
{
    rf_http_client_begin(client, call, result);
    return finish(client, error);
}

struct rf_result rf_http_client_follow(struct rf_http_client *client, const char *target,
                                       bool (*take)(struct rf_slice bytes, void *user), void *user,
                                       struct rf_http_result *result, struct rf_err *error)
{
    rf_http_client_begin(client, &(struct rf_http_call){.method = "GET", .target = target}, result);
    if (client->exchange != NULL) {
        client->exchange->take = take;
        client->exchange->user = user;
    }
    return finish(client, error);
}
