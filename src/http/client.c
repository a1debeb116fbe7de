#define _GNU_SOURCE /* memmem */
#include "http/client.h"

#include <stdio.h>
#include <stdlib.h>
#include <strings.h>

#include "io/listener.h"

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

/* @param text ends with its empty line */
static void take_fields(const char *text, size_t size, struct rf_http_head *head)
{
    const char *length = field_in(text, size, "content-length:");
    bool        has_length = length[0] >= '0' && length[0] <= '9';
    if (head->status == 204 || head->status == 304) {
        head->framing = RF_HTTP_LENGTH;
    } else if (!has_length || field_in(text, size, "transfer-encoding:")[0] != 0) {
        bool chunked = strncasecmp(field_in(text, size, "transfer-encoding:"), "chunked", 7) == 0;
        head->framing = chunked ? RF_HTTP_CHUNKED : RF_HTTP_UNTIL_CLOSE;
    } else {
        head->length = strtoull(length, NULL, 10);
    }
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
