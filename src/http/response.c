#include "http/response.h"

#include "base/assert.h"
#include "base/text.h"
#include "http/json.h"

struct status_row {
    uint16_t    status;
    const char *text;
};

static const struct status_row status_rows[] = {
    {100, "Continue"},
    {200, "OK"},
    {201, "Created"},
    {202, "Accepted"},
    {204, "No Content"},
    {300, "Multiple Choices"},
    {304, "Not Modified"},
    {400, "Bad Request"},
    {401, "Unauthorized"},
    {403, "Forbidden"},
    {404, "Not Found"},
    {405, "Method Not Allowed"},
    {406, "Not Acceptable"},
    {408, "Request Timeout"},
    {409, "Conflict"},
    {410, "Gone"},
    {412, "Precondition Failed"},
    {413, "Content Too Large"},
    {414, "URI Too Long"},
    {415, "Unsupported Media Type"},
    {422, "Unprocessable Content"},
    {429, "Too Many Requests"},
    {431, "Request Header Fields Too Large"},
    {500, "Internal Server Error"},
    {501, "Not Implemented"},
    {503, "Service Unavailable"},
    {504, "Gateway Timeout"},
    {505, "HTTP Version Not Supported"},
    {507, "Insufficient Storage"},
};

const char *rf_http_status_text(uint16_t status)
{
    for (size_t i = 0; i < sizeof(status_rows) / sizeof(status_rows[0]); i++) {
        if (status_rows[i].status == status) {
            return status_rows[i].text;
        }
    }
    return "Unknown";
}

/* With CR LF in a value, whoever chose it could write fields, or a whole response, of their own. */
static bool is_value(const char *text)
{
    for (const char *at = text; *at != 0; at++) {
        if (((uint8_t)*at < 0x20 && *at != '\t') || *at == 0x7f) {
            return false;
        }
    }
    return true;
}

void rf_response_add(struct rf_http_response *response, const char *name, const char *value)
{
    rf_assert(response->n_fields < RF_HTTP_FIELDS_MAX);
    if (value != NULL && is_value(value)) {
        response->fields[response->n_fields++] = (struct rf_http_field){name, value};
    }
}

void rf_http_write(struct rf_buf *buf, const struct rf_http_response *response)
{
    rf_assert(response->status >= 200 && response->status <= 599);
    /* Room for nearly every response at once: what follows then only copies. */
    (void)rf_buf_reserve(buf, 512 + (response->head_only ? 0 : response->body.size));
    rf_buf_append_str(buf, "HTTP/1.1 ");
    rf_buf_append_u64(buf, response->status);
    rf_buf_append_str(buf, " ");
    rf_buf_append_str(buf, rf_http_status_text(response->status));
    if (response->date != NULL) {
        rf_buf_append_str(buf, "\r\nDate: ");
        rf_buf_append_str(buf, response->date);
    }
    if (response->cache_control != NULL) {
        rf_buf_append_str(buf, "\r\nCache-Control: ");
        rf_buf_append_str(buf, response->cache_control);
    }
    /* With 304 it would be the length of the item, and 204 has none (RFC 9110, 8.6). */
    if (response->status != 304 && response->status != 204 && !response->flows) {
        rf_buf_append_str(buf, "\r\nContent-Length: ");
        rf_buf_append_u64(buf, response->body.size);
    }
    if (response->content_type != NULL) {
        rf_buf_append_str(buf, "\r\nContent-Type: ");
        rf_buf_append_str(buf, response->content_type);
    }
    rf_buf_append_str(buf, "\r\n");
    for (uint32_t i = 0; i < response->n_fields; i++) {
        rf_buf_append_str(buf, response->fields[i].name);
        rf_buf_append_str(buf, ": ");
        rf_buf_append_str(buf, response->fields[i].value);
        rf_buf_append_str(buf, "\r\n");
    }
    if (!response->keep_alive) {
        rf_buf_append_str(buf, "Connection: close\r\n");
    } else if (response->keep_alive_asked) {
        rf_buf_append_str(buf, "Connection: keep-alive\r\n");
    }
    rf_buf_append_str(buf, "\r\n");
    if (!response->head_only) {
        rf_buf_append_slice(buf, response->body);
    }
}

/* ---- Problems ------------------------------------------------------------------------------ */

void rf_problem_json(struct rf_buf *buf, enum rf_rc rc, const char *detail, const char *request_id,
                     struct rf_slice extra)
{
    rf_buf_append_str(buf, "{\"type\":\"about:blank\"");
    rf_json_text(buf, "title", rf_http_status_text(rf_rc_http(rc)));
    rf_json_u64(buf, "status", rf_rc_http(rc));
    rf_json_text(buf, "code", rf_rc_code(rc));
    size_t from = buf->size;
    rf_json_text(buf, "detail", detail != NULL ? detail : rf_rc_text(rc));
    if (!buf->failed) { /* a detail may quote the request, with a token in the wrong place */
        rf_text_hide_secrets(buf->data + from, buf->size - from);
    }
    rf_json_text(buf, "request_id", request_id);
    rf_json_bool(buf, "retryable", rf_rc_retryable(rc));
    if (extra.size != 0) {
        rf_buf_append_str(buf, ",");
        rf_buf_append_slice(buf, extra);
    }
    rf_buf_append_str(buf, "}");
}
