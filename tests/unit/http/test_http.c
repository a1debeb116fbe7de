/* Parsing of HTTP requests. Ambiguous ones are refused (S4, S10, the error table of the API). */
#include "test_util.h"

#include <ctype.h>
#include <openssl/evp.h>

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "http/base64.h"
#include "http/chunked.h"
#include "http/client.h"
#include "http/request.h"
#include "http/json.h"

#define HOST "Host: a\r\n"

static enum rf_rc parse(const char *text, size_t size, struct rf_http_request *ret_request)
{
    /* An exact copy on the heap, so that the sanitizer detects a read behind it. */
    uint8_t *copy = malloc(size == 0 ? 1 : size);
    memcpy(copy, text, size);
    enum rf_rc rc = rf_http_parse(rf_slice(copy, size), ret_request).rc;
    free(copy);
    return rc;
}

/* Parses with one more byte each time. Returns the first result other than RF_MORE. */
static enum rf_rc verdict_bytewise(const char *text, size_t size)
{
    struct rf_http_request request;
    for (size_t n = 0; n <= size; n++) {
        enum rf_rc rc = parse(text, n, &request);
        if (rc != RF_MORE) {
            return rc;
        }
    }
    return RF_MORE;
}

static void expect(enum rf_rc expected, const char *text, size_t size)
{
    struct rf_http_request request;
    enum rf_rc             whole = parse(text, size, &request);
    enum rf_rc             bytewise = verdict_bytewise(text, size);
    if (whole != expected || bytewise != expected) {
        fail_msg("%.80s: expected %s, whole %s, byte by byte %s", text, rf_rc_code(expected),
                 rf_rc_code(whole), rf_rc_code(bytewise));
    }
}

#define EXPECT(rc, text) expect(rc, text, sizeof(text) - 1)

/* Requests that RFC 9112 allows and clients send are accepted. */
static void valid_forms(void **state)
{
    (void)state;
    struct rf_http_request request;
    static const char      post[] = "POST /a/b%20c?x=1&y HTTP/1.1\r\n" HOST
                                    "content-LENGTH:  3 \r\nX: \t y z\t\r\nEmpty:\r\n\r\nabc";
    EXPECT(RF_OK, post);
    assert_int_equal(RF_OK, rf_http_parse(rf_slice(post, sizeof(post) - 1), &request).rc);
    assert_int_equal(RF_HTTP_POST, request.method);
    assert_slice(request.path, "/a/b%20c");
    assert_slice(request.query, "x=1&y");
    assert_int_equal(3, request.content_length);
    assert_true(request.has_length && request.keep_alive && !request.expect_continue);
    assert_int_equal(sizeof(post) - 1 - 3, request.head_size);
    assert_slice(rf_http_header(&request, "x"), "y z");
    assert_int_equal(0, rf_http_header(&request, "empty").size);
    assert_non_null(rf_http_header(&request, "empty").data);
    assert_null(rf_http_header(&request, "nothing").data);
    EXPECT(RF_OK, "GET / HTTP/1.0\r\n\r\n");
    EXPECT(RF_OK, "HEAD /? HTTP/1.1\r\n" HOST "\r\n");
    EXPECT(RF_OK, "BREW /pot HTTP/1.1\r\n" HOST "\r\n");
    EXPECT(RF_OK, "GET / HTTP/1.1\r\n" HOST "Content-Length: 0\r\n\r\n");
    EXPECT(RF_MORE, "GET / HTTP/1.1\r\n" HOST);
    EXPECT(RF_MORE, "");
}

static void has_path(const char *target, const char *path, const char *query)
{
    struct rf_http_request request;
    char                   text[200];
    snprintf(text, sizeof(text), "GET %s HTTP/1.1\r\n" HOST "\r\n", target);
    assert_int_equal(RF_OK, rf_http_parse(rf_slice_str(text), &request).rc);
    assert_slice(request.path, path);
    assert_slice(request.query, query);
}

/* A request target with scheme and host is the same request (RFC 9112, 3.2.2). */
static void absolute_form(void **state)
{
    (void)state;
    has_path("http://a/b?c=d", "/b", "c=d");
    has_path("HTTPS://a:7443/b@c", "/b@c", "");
    has_path("https://[::1]:7443", "/", "");
    has_path("https://a?x=/y", "/", "x=/y");
}

static bool accepts(const char *headers, const char *media)
{
    struct rf_http_request request;
    char                   text[400];
    snprintf(text, sizeof(text), "GET / HTTP/1.1\r\n" HOST "%s\r\n", headers);
    assert_int_equal(RF_OK, rf_http_parse(rf_slice_str(text), &request).rc);
    return rf_http_accepts(&request, media);
}

/* The most specific media range decides (RFC 9110, 12.5.1). A client without an Accept field accepts
 * everything. */
static void accepted_media(void **state)
{
    (void)state;
    const char *json = "application/json";
    assert_true(accepts("", json));
    assert_true(accepts("Accept:\r\n", json));
    assert_true(accepts("Accept: */*\r\n", json));
    assert_true(accepts("Accept: Application/*\r\n", json));
    assert_true(accepts("aCCept: text/html, application/JSON;v=1;q=0.1\r\n", json));
    assert_true(accepts("Accept: image/png\r\nAccept: */*;q=0.01\r\n", json));
    assert_true(accepts("Accept: */*;q=0, application/json\r\n", json));
    assert_true(accepts("Accept: application/openmetrics-text;version=1.0.0;q=0.8,text/plain;"
                        "version=0.0.4;q=0.5,*/*;q=0.1\r\n",
                        "text/plain"));
    assert_false(accepts("Accept: text/html\r\n", json));
    assert_false(accepts("Accept: application/jsonx, application/jso, application, *\r\n", json));
    assert_false(accepts("Accept: */*, application/json; Q=0.000\r\n", json));
    assert_false(accepts("Accept: application/*;q=0\r\n", json));
}

static void peeked(const char *bytes, enum rf_http_method method, const char *path)
{
    struct rf_http_request request;
    uint8_t               *copy = malloc(strlen(bytes) + 1);
    memcpy(copy, bytes, strlen(bytes));
    rf_http_peek(rf_slice(copy, strlen(bytes)), &request);
    assert_int_equal(method, request.method);
    assert_slice(request.path, path);
    free(copy);
}

/* The method and target of a refused or incomplete head are returned as far as they are known. */
static void peeking(void **state)
{
    (void)state;
    peeked("", RF_HTTP_OTHER, "");
    peeked("POST", RF_HTTP_OTHER, "");
    peeked("POST ", RF_HTTP_POST, "");
    peeked("POST /a", RF_HTTP_POST, "/a");
    peeked("PUT https://h/a?b", RF_HTTP_PUT, "/a");
    peeked("DELETE /a HTTP/7", RF_HTTP_DELETE, "/a");
    peeked("\x16\x03", RF_HTTP_OTHER, "");
}

static bool keeps_alive(const char *text)
{
    struct rf_http_request request;
    assert_int_equal(RF_OK, rf_http_parse(rf_slice_str(text), &request).rc);
    return request.keep_alive;
}

/* Connections stay open or close as the request and its version ask. */
static void keep_alive(void **state)
{
    (void)state;
    assert_true(keeps_alive("GET / HTTP/1.1\r\n" HOST "\r\n"));
    assert_false(keeps_alive("GET / HTTP/1.1\r\n" HOST "Connection: x, Close\r\n\r\n"));
    assert_false(keeps_alive("GET / HTTP/1.0\r\n\r\n"));
    assert_true(keeps_alive("GET / HTTP/1.0\r\nConnection: keep-alive\r\n\r\n"));
    struct rf_http_request request;
    assert_rc_ok(rf_http_parse(
        rf_slice_str("PUT / HTTP/1.1\r\n" HOST "Content-Length: 1\r\nExpect: 100-Continue\r\n\r\n"),
        &request));
    assert_true(request.expect_continue);
}

/* Two parsers can never find different ends of a request (request smuggling). */
static void ambiguous_forms(void **state)
{
    (void)state;
    EXPECT(RF_BAD_REQUEST,
           "POST / HTTP/1.1\r\n" HOST "Content-Length: 5\r\nTransfer-Encoding: chunked\r\n\r\n");
    EXPECT(RF_BAD_REQUEST,
           "POST / HTTP/1.1\r\n" HOST "Transfer-Encoding: chunked\r\nContent-Length: 5\r\n\r\n");
    EXPECT(RF_BAD_REQUEST,
           "POST / HTTP/1.1\r\n" HOST "Content-Length: 5\r\nContent-Length: 5\r\n\r\n");
    EXPECT(RF_BAD_REQUEST, "POST / HTTP/1.1\r\n" HOST "Content-Length: 5, 5\r\n\r\n");
    EXPECT(RF_BAD_REQUEST, "POST / HTTP/1.1\r\n" HOST "Content-Length: +5\r\n\r\n");
    EXPECT(RF_BAD_REQUEST, "POST / HTTP/1.1\r\n" HOST "Content-Length: 0x5\r\n\r\n");
    EXPECT(RF_BAD_REQUEST, "POST / HTTP/1.1\r\n" HOST "Content-Length: -1\r\n\r\n");
    EXPECT(RF_BAD_REQUEST, "POST / HTTP/1.1\r\n" HOST "Content-Length:\r\n\r\n");
    EXPECT(RF_BAD_REQUEST,
           "POST / HTTP/1.1\r\n" HOST "Content-Length: 9999999999999999999\r\n\r\n");
    EXPECT(RF_BAD_REQUEST, "POST / HTTP/1.1\r\n" HOST "Content-Length : 5\r\n\r\n");
    EXPECT(RF_BAD_REQUEST, "POST / HTTP/1.1\r\n" HOST "X: 1\r\n Content-Length: 5\r\n\r\n");
    EXPECT(RF_BAD_REQUEST, "POST / HTTP/1.1\r\n" HOST "X: 1\r\n\tY: 5\r\n\r\n");
    EXPECT(RF_BAD_REQUEST, "POST / HTTP/1.0\r\nTransfer-Encoding: chunked\r\n\r\n");
    EXPECT(RF_BAD_REQUEST, "POST / HTTP/1.1\r\n" HOST
                           "Transfer-Encoding: chunked\r\nTransfer-Encoding: chunked\r\n\r\n");
    EXPECT(RF_OK, "POST / HTTP/1.1\r\n" HOST "Transfer-Encoding: chunked\r\n\r\n");
    EXPECT(RF_NOT_IMPLEMENTED,
           "POST / HTTP/1.1\r\n" HOST "Transfer-Encoding: gzip, chunked\r\n\r\n");
    EXPECT(RF_NOT_IMPLEMENTED, "POST / HTTP/1.1\r\n" HOST "Transfer-Encoding: xchunked\r\n\r\n");
    EXPECT(RF_BAD_REQUEST, "GET / HTTP/1.1\n" HOST "\n");
    EXPECT(RF_BAD_REQUEST, "GET / HTTP/1.1\r\nHost: a\n\r\n");
    EXPECT(RF_BAD_REQUEST, "GET / HTTP/1.1\r\nHost: a\rX: y\r\n\r\n");
    EXPECT(RF_BAD_REQUEST, "GET / HTTP/1.1\r\nHost: a\0b\r\n\r\n");
    EXPECT(RF_BAD_REQUEST, "GET /\0 HTTP/1.1\r\n" HOST "\r\n");
    EXPECT(RF_BAD_REQUEST, "GET / HTTP/1.1\r\nHost: \x7f\r\n\r\n");
    EXPECT(RF_BAD_REQUEST, "GET / HTTP/1.1\r\n\r\n");
    EXPECT(RF_BAD_REQUEST, "GET / HTTP/1.1\r\n" HOST HOST "\r\n");
    EXPECT(RF_BAD_REQUEST, "GET / HTTP/1.1\r\n" HOST "NoColon\r\n\r\n");
    EXPECT(RF_BAD_REQUEST, "GET / HTTP/1.1\r\n" HOST ": x\r\n\r\n");
    EXPECT(RF_BAD_REQUEST, "GET / HTTP/1.1\r\n" HOST "X(y): x\r\n\r\n");
}

/* Request lines of proxies, other protocols and other versions. */
static void request_lines(void **state)
{
    (void)state;
    EXPECT(RF_BAD_REQUEST, "GET ftp://a/ HTTP/1.1\r\n" HOST "\r\n");
    EXPECT(RF_BAD_REQUEST, "GET http:///x HTTP/1.1\r\n" HOST "\r\n");
    EXPECT(RF_BAD_REQUEST, "GET http://u@a/ HTTP/1.1\r\n" HOST "\r\n");
    EXPECT(RF_BAD_REQUEST, "GET http:/a HTTP/1.1\r\n" HOST "\r\n");
    EXPECT(RF_BAD_REQUEST, "GET * HTTP/1.1\r\n" HOST "\r\n");
    EXPECT(RF_BAD_REQUEST, "CONNECT a:443 HTTP/1.1\r\n" HOST "\r\n");
    EXPECT(RF_BAD_REQUEST, "GET  / HTTP/1.1\r\n" HOST "\r\n");
    EXPECT(RF_BAD_REQUEST, "GET / HTTP/1.1 \r\n" HOST "\r\n");
    EXPECT(RF_BAD_REQUEST, " GET / HTTP/1.1\r\n" HOST "\r\n");
    EXPECT(RF_BAD_REQUEST, "\r\nGET / HTTP/1.1\r\n" HOST "\r\n");
    EXPECT(RF_BAD_REQUEST, "GET /\xc3\xa4 HTTP/1.1\r\n" HOST "\r\n");
    EXPECT(RF_BAD_REQUEST, "GET /#f HTTP/1.1\r\n" HOST "\r\n");
    EXPECT(RF_BAD_REQUEST, "GET /\r\n\r\n");
    EXPECT(RF_BAD_REQUEST, "G@T / HTTP/1.1\r\n" HOST "\r\n");
    EXPECT(RF_BAD_REQUEST, "GET / http/1.1\r\n" HOST "\r\n");
    EXPECT(RF_BAD_REQUEST, "GET / HTTP/11\r\n" HOST "\r\n");
    EXPECT(RF_HTTP_VERSION, "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n");
    EXPECT(RF_HTTP_VERSION, "GET / HTTP/1.2\r\n" HOST "\r\n");
    EXPECT(RF_HTTP_VERSION, "GET / HTTP/3.0\r\n" HOST "\r\n");
}

/* Fills text with a repeated byte between two strings. Returns its size. */
static size_t make_long(char *text, const char *head, size_t n, char fill, const char *tail)
{
    size_t at = strlen(head);
    memcpy(text, head, at);
    memset(text + at, fill, n);
    memcpy(text + at + n, tail, strlen(tail));
    return at + n + strlen(tail);
}

/* Sizes are limited in the same way for slow and fast clients. */
static void limits(void **state)
{
    (void)state;
    char  *text = malloc(64 * 1024);
    size_t size =
        make_long(text, "GET /", RF_HTTP_TARGET_MAX - 1, 'x', " HTTP/1.1\r\n" HOST "\r\n");
    expect(RF_OK, text, size);
    size = make_long(text, "GET /", RF_HTTP_TARGET_MAX, 'x', " HTTP/1.1\r\n" HOST "\r\n");
    expect(RF_URI_TOO_LONG, text, size);
    size = make_long(text, "GET /", 20000, 'x', " HTTP/1.1\r\n" HOST "\r\n");
    expect(RF_URI_TOO_LONG, text, size);
    size = make_long(text, "G", 9000, 'E', " / HTTP/1.1\r\n" HOST "\r\n");
    expect(RF_URI_TOO_LONG, text, size);
    size = make_long(text, "GET /", 8400, 'x', "\n");
    expect(RF_URI_TOO_LONG, text, size);
    size = make_long(text, "GET / HTTP/1.1\r\n" HOST "X: ", 15000, 'y', "\r\n\r\n");
    expect(RF_OK, text, size);
    size = make_long(text, "GET / HTTP/1.1\r\n" HOST "X: ", RF_HTTP_HEAD_MAX, 'y', "\r\n\r\n");
    expect(RF_HEADER_TOO_LARGE, text, size);
    size_t at = (size_t)sprintf(text, "GET / HTTP/1.1\r\n" HOST);
    for (unsigned i = 0; i < RF_HTTP_HEADERS_MAX; i++) {
        at += (size_t)sprintf(text + at, "X%u: y\r\n", i);
    }
    at += (size_t)sprintf(text + at, "\r\n");
    expect(RF_HEADER_TOO_LARGE, text, at);
    free(text);
}

/* ---- Decoding ----------------------------------------------------------------------------- */

static void decodes(const char *text, bool plus, const char *expected, size_t size)
{
    struct rf_buf buf = {0};
    assert_rc_ok(rf_http_decode(rf_slice_str(text), plus, &buf));
    assert_true(rf_slice_eq(rf_buf_slice(&buf), rf_slice(expected, size)));
    rf_buf_fini(&buf);
}

/* Percent-encoded keys are decoded exactly (S10). */
static void percent_decoding(void **state)
{
    (void)state;
    struct rf_buf buf = {0};
    decodes("a%20b%00%ff+c", false, "a b\0\xff+c", 7);
    decodes("a+b%2B", true, "a b+", 4);
    decodes("", true, "", 0);
    decodes("%41%4a%4A", true, "AJJ", 3);
    static const char *const broken[] = {"%", "%4", "%zz", "%4z", "a%", "%%41"};
    for (size_t i = 0; i < sizeof(broken) / sizeof(broken[0]); i++) {
        assert_rc(RF_BAD_QUERY, rf_http_decode(rf_slice_str(broken[i]), true, &buf));
    }
    rf_buf_fini(&buf);
}

/* Names and values of a query are parsed, and forms without a meaning are refused. */
static void queries(void **state)
{
    (void)state;
    struct rf_slice query = rf_slice_str("key=a%26b&x=&y=1=2");
    struct rf_buf   name = {0};
    struct rf_buf   value = {0};
    assert_rc_ok(rf_http_query_next(&query, &name, &value));
    assert_slice(rf_buf_slice(&name), "key");
    assert_slice(rf_buf_slice(&value), "a&b");
    assert_rc_ok(rf_http_query_next(&query, &name, &value));
    assert_int_equal(0, value.size);
    assert_rc_ok(rf_http_query_next(&query, &name, &value));
    assert_slice(rf_buf_slice(&value), "1=2");
    assert_rc(RF_NOT_FOUND, rf_http_query_next(&query, &name, &value));
    static const char *const broken[] = {"key", "&a=b", "a=%", "a&b=c"};
    for (size_t i = 0; i < sizeof(broken) / sizeof(broken[0]); i++) {
        query = rf_slice_str(broken[i]);
        assert_rc(RF_BAD_QUERY, rf_http_query_next(&query, &name, &value));
    }
    rf_buf_fini(&name);
    rf_buf_fini(&value);
}

/* Every byte string has exactly one base64 form (S3, S4). */
static void base64(void **state)
{
    (void)state;
    uint8_t back[64];
    size_t  size = 0;
    for (size_t n = 0; n < 33; n++) {
        uint8_t       bytes[33];
        struct rf_buf text = {0};
        for (size_t i = 0; i < n; i++) {
            bytes[i] = (uint8_t)(i * 37 + n);
        }
        rf_base64_encode(&text, rf_slice(bytes, n));
        assert_rc_ok(rf_base64_decode(rf_buf_slice(&text), back, &size));
        assert_true(rf_slice_eq(rf_slice(bytes, n), rf_slice(back, size)));
        rf_buf_fini(&text);
    }
    static const char *const wrong[] = {
        "A",    "AA",    "AAA",  "AA=",  "A===", "====",  "QQ=Q", "QR==",
        "QUJ=", "QQ== ", " QQ=", "Q Q=", "QQ-_", "QUI\n", "=QQQ", "QQ==QQ=="};
    for (size_t i = 0; i < sizeof(wrong) / sizeof(wrong[0]); i++) {
        if (rf_ok(rf_base64_decode(rf_slice_str(wrong[i]), back, &size))) {
            fail_msg("'%s' was taken for base64", wrong[i]);
        }
    }
    assert_rc(RF_INVALID_VALUE, rf_base64_decode(rf_slice("QQ\0=", 4), back, &size));
}

/* Long texts go through vectors. They agree with OpenSSL, and no place of a text takes a character outside the alphabet. */
static void long_base64(void **state)
{
    (void)state;
    uint8_t bytes[300], back[300], expected[401];
    size_t  size = 0;
    for (size_t n = 0; n <= sizeof(bytes); n++) {
        struct rf_buf text = {0};
        for (size_t i = 0; i < n; i++) {
            bytes[i] = (uint8_t)(i * 37 + n);
        }
        rf_base64_encode(&text, rf_slice(bytes, n));
        size = (size_t)EVP_EncodeBlock(expected, bytes, (int)n);
        assert_true(rf_slice_eq(rf_slice(expected, size), rf_buf_slice(&text)));
        assert_rc_ok(rf_base64_decode(rf_buf_slice(&text), back, &size));
        assert_true(rf_slice_eq(rf_slice(bytes, n), rf_slice(back, size)));
        rf_buf_fini(&text);
    }
    for (size_t at = 0; at < 60; at++) {
        uint8_t kept = expected[at];
        for (int c = 0; c < 256; c++) {
            expected[at] = (uint8_t)c;
            bool valid = (c < 128 && isalnum(c) != 0) || c == '+' || c == '/';
            assert_int_equal(valid, rf_ok(rf_base64_decode(rf_slice(expected, 64), back, &size)));
        }
        expected[at] = kept;
    }
}

static void writes(const char *text, size_t size, const char *expected)
{
    struct rf_buf buf = {0};
    rf_json_string(&buf, rf_slice(text, size));
    if (!rf_slice_is(rf_buf_slice(&buf), expected)) {
        fail_msg("expected %s, got %.*s", expected, (int)buf.size, (const char *)buf.data);
    }
    rf_buf_fini(&buf);
}

/* The JSON writer produces valid JSON for any input. */
static void json_strings(void **state)
{
    (void)state;
    writes("a\"b\\c", 5, "\"a\\\"b\\\\c\"");
    writes("\0\n\x1f\x7f", 4, "\"\\u0000\\u000a\\u001f\\u007f\"");
    writes("\xc3\xa4\xe2\x82\xac\xf0\x9f\x98\x80", 9, "\"\xc3\xa4\xe2\x82\xac\xf0\x9f\x98\x80\"");
    writes("\xff", 1, "\"\\ufffd\"");
    writes("a\xc2\x85-\xc2\x9f\xc2\xa0", 8, "\"a\\u0085-\\u009f\xc2\xa0\""); /* YAML refuses them */
    writes("\xe2\x80\xa8\xef\xbb\xbf\xef\xbf\xbd\xef\xbf\xbf", 12,
           "\"\\u2028\\ufeff\xef\xbf\xbd\\uffff\"");
    writes("a\xc3", 2, "\"a\\ufffd\"");
    writes("\xc0\x80", 2, "\"\\ufffd\\ufffd\"");            /* overlong encoding */
    writes("\xed\xa0\x80", 3, "\"\\ufffd\\ufffd\\ufffd\""); /* surrogate */
    writes("\xf4\x90\x80\x80", 4, "\"\\ufffd\\ufffd\\ufffd\\ufffd\"");
    writes("", 0, "\"\"");
    assert_true(rf_utf8_valid(rf_slice_str("a\xc3\xa4")));
    assert_true(rf_utf8_valid(rf_slice("\0", 1)));
    assert_false(rf_utf8_valid(rf_slice_str("a\xc3")));
    assert_false(rf_utf8_valid(rf_slice_str("\xed\xa0\x80")));
}

/* Sixteen bytes at a time are judged as one at a time are. Method: each of the 256 bytes at each of 40 places, followed by a quote. */
static void plain_text(void **state)
{
    (void)state;
    uint8_t text[40];
    for (uint32_t c = 0; c < 256; c++) {
        bool plain = c >= 0x20 && c < 0x7f && c != '"' && c != '\\';
        for (size_t at = 0; at < sizeof(text); at++) {
            memset(text, 'a', sizeof(text));
            text[at] = (uint8_t)c;
            assert_int_equal(plain ? sizeof(text) : at, rf_json_plain(text, sizeof(text)));
            text[sizeof(text) - 1] = at + 1 == sizeof(text) ? (uint8_t)c : '"';
            assert_int_equal(!plain ? at : sizeof(text) - (at + 1 != sizeof(text)),
                             rf_json_plain(text, sizeof(text)));
        }
    }
}

/* Decodes the body in pieces of n bytes. Returns the result of the last piece. */
static enum rf_rc decode_chunks(const char *text, size_t n, struct rf_buf *content,
                                size_t *ret_used)
{
    struct rf_chunked chunked = {0};
    size_t            size = strlen(text);
    enum rf_rc        rc = RF_MORE;
    *ret_used = 0;
    while (rc == RF_MORE && *ret_used < size) {
        size_t used = 0;
        size_t piece = size - *ret_used < n ? size - *ret_used : n;
        rc = rf_chunked_take(&chunked, rf_slice(text + *ret_used, piece), 20, content, &used).rc;
        *ret_used += used;
    }
    return rc;
}

/* The result of decoding does not depend on the pieces in which a chunked body arrives. */
static void chunked_bodies(void **state)
{
    static const struct {
        const char *text;
        enum rf_rc  rc;
        const char *content;
    } bodies[] = {
        {"3\r\nabc\r\n2;x=y\r\nde\r\n0\r\n\r\nGET", RF_OK, "abcde"},
        {"0\r\nA: b\r\nC:\r\n\r\nGET", RF_OK, ""},
        {"14\r\n01234567890123456789\r\n0\r\n\r\nGET", RF_OK, "01234567890123456789"},
        {"14\r\n01234567890123456789\r\n1\r\na", RF_TOO_LARGE, "01234567890123456789"},
        {"ffffffffffffffff\r\na", RF_BAD_REQUEST, ""},
        {"3\r\nabcd\r\n", RF_BAD_REQUEST, "abc"},
        {"3\nabc", RF_BAD_REQUEST, ""},
        {"g\r\n", RF_BAD_REQUEST, ""},
    };
    (void)state;
    for (size_t i = 0; i < sizeof(bodies) / sizeof(bodies[0]); i++) {
        for (size_t n = 1; n <= strlen(bodies[i].text); n++) {
            struct rf_buf content = {0};
            size_t        used = 0;
            assert_int_equal(bodies[i].rc, decode_chunks(bodies[i].text, n, &content, &used));
            assert_slice(rf_buf_slice(&content), bodies[i].content);
            if (bodies[i].rc == RF_OK) {
                assert_string_equal("GET", bodies[i].text + used);
            }
            rf_buf_fini(&content);
        }
    }
}

/* A head that arrives byte by byte is parsed again only when the parser can decide, and then with the same result. */
static void heads_in_pieces(void **state)
{
    static const char *heads[] = {"GET / HTTP/1.1\r\n" HOST "\r\n", "GET / HTTP/1.1\n" HOST "\r\n",
                                  "GET / HTTP/1.1\r\nA: b\rc\r\n\r\n", "\r\n", "GET\x01"};
    (void)state;
    for (size_t i = 0; i < sizeof(heads) / sizeof(heads[0]); i++) {
        struct rf_http_request request;
        size_t                 seen = 1;
        size_t                 n = 2;
        while (n < strlen(heads[i]) && !rf_http_decidable(rf_slice(heads[i], n), &seen)) {
            assert_int_equal(RF_MORE, rf_http_parse(rf_slice(heads[i], n), &request).rc);
            n++;
        }
        assert_true(rf_http_decidable(rf_slice(heads[i], n), &seen));
        assert_int_equal(rf_http_parse(rf_slice_str(heads[i]), &request).rc,
                         rf_http_parse(rf_slice(heads[i], n), &request).rc);
    }
}

static void url_has_address(const char *url, const char *expected)
{
    char address[272] = "";
    assert_int_equal(expected[0] != 0, rf_http_url_address(url, "https://", address));
    assert_string_equal(expected, address);
}

/* The command line takes names, IPv4 and IPv6 addresses, with and without a port. */
static void addresses_of_urls(void **state)
{
    (void)state;
    url_has_address("https://host:1", "host:1");
    url_has_address("https://host", "host:7443");
    url_has_address("https://10.0.0.1:7443/path:2", "10.0.0.1:7443");
    url_has_address("https://[::1]:7443", "[::1]:7443");
    url_has_address("https://[fe80::1]", "[fe80::1]:7443");
    url_has_address("https://[::1]?a=b:c", "[::1]:7443");
    url_has_address("https://", "");
    url_has_address("https://:1", "");
    url_has_address("https://[]:1", "");
    url_has_address("http://host:1", "");
    url_has_address("https://host:123456789", "");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(chunked_bodies),
        cmocka_unit_test(heads_in_pieces),
        cmocka_unit_test(valid_forms),
        cmocka_unit_test(absolute_form),
        cmocka_unit_test(accepted_media),
        cmocka_unit_test(peeking),
        cmocka_unit_test(keep_alive),
        cmocka_unit_test(ambiguous_forms),
        cmocka_unit_test(request_lines),
        cmocka_unit_test(limits),
        cmocka_unit_test(percent_decoding),
        cmocka_unit_test(queries),
        cmocka_unit_test(base64),
        cmocka_unit_test(long_base64),
        cmocka_unit_test(json_strings),
        cmocka_unit_test(plain_text),
        cmocka_unit_test(addresses_of_urls),
    };
    return cmocka_run_group_tests_name("http", tests, NULL, NULL);
}
