/* Sends prepared HTTP requests with the load generator of `ringfort bench`, which itself sends neither index queries nor JSON documents.
 *
 * Usage: bench_replay CONNECTIONS ADDRESS... <REQUESTS
 * A zero byte ends each request. The CA certificate is $RINGFORT_CA. The exit status is 0 only if every response has a status of 2xx. */
#include <stdio.h>
#include <stdlib.h>

#include "cli/bench/load.h"
#include "http/client.h"

static void add_request(const void *context, const struct rf_load_request *request,
                        struct rf_buf *out)
{
    const char *const *requests = (const char *const *)context;
    rf_buf_append_str(out, requests[request->key]);
}

static size_t take_response(const void *context, struct rf_slice bytes,
                            enum rf_load_answer *ret_kind, char ret_why[256])
{
    struct rf_http_head head;
    enum rf_rc          rc = rf_http_parse_head(bytes, &head).rc;
    (void)context;
    if (rc != RF_MORE && (rc != RF_OK || head.framing == RF_HTTP_CHUNKED)) {
        snprintf(ret_why, 256, "the response is not HTTP/1.1 with a Content-Length");
        return SIZE_MAX;
    }
    if (rc == RF_MORE || bytes.size - head.size < head.length) {
        return 0;
    }
    *ret_kind = head.status / 100 == 2 ? RF_LOAD_DONE : RF_LOAD_FAILED;
    if (*ret_kind == RF_LOAD_FAILED) {
        snprintf(ret_why, 256, "HTTP %d: %.*s", (int)head.status, (int)head.length,
                 (const char *)bytes.data + head.size);
    }
    return head.size + (size_t)head.length;
}

int main(int argc, char **argv)
{
    static struct rf_load_result result;
    static struct rf_buf text, requests; /* the input, and a pointer to each request in it */
    if (argc < 3 || argc - 2 > (int)RF_LOAD_ADDRESSES_MAX) {
        fputs("usage: bench_replay CONNECTIONS ADDRESS... <REQUESTS\n", stderr);
        return 64;
    }
    char block[65536];
    while (!feof(stdin) && !ferror(stdin)) {
        rf_buf_append(&text, block, fread(block, 1, sizeof(block), stdin));
    }
    rf_buf_append(&text, "\0", 2); /* an empty request ends the list */
    for (const char *at = (const char *)text.data; !text.failed && *at != 0; at += strlen(at) + 1) {
        rf_buf_append(&requests, (const void *)&at, sizeof(at));
    }
    uint64_t              n = requests.size / sizeof(const char *);
    struct rf_load_config config = {.ca = getenv("RINGFORT_CA"),
                                    .threads = 1,
                                    .connections = (uint32_t)strtoul(argv[1], NULL, 10),
                                    .pipeline = 1,
                                    .requests = n,
                                    .n_keys = n,
                                    .keys = RF_LOAD_SEQUENTIAL,
                                    .protocol = {requests.data, add_request, take_response}};
    for (int i = 2; i < argc; i++) {
        config.addresses[config.n_addresses++] = argv[i];
    }
    if (n == 0 || requests.failed || !rf_ok(rf_load_run(&config, &result)) || result.ops != n) {
        fprintf(stderr, "bench_replay: %llu of %llu requests succeeded. %s\n",
                (unsigned long long)result.ops, (unsigned long long)n, result.why);
        return 1;
    }
    return 0;
}
