#include "http/request.h"

#include "base/assert.h"
#include "base/hex.h"
#include "http/eight.h"

#define REQUEST_LINE_MAX                                                                           \
    (RF_HTTP_TARGET_MAX + 64u) /* bytes of a request line: target, method, version */

/* ---- Character classes (RFC 9110 5.6.2, RFC 3986) ----------------------------------------- */

static bool is_token_char(uint8_t c)
{
    /* One bit for each character below 128: digits, letters and !#$%&'*+-.^_`|~ */
    static const uint64_t bits[4] = {UINT64_C(0x03ff6cfa00000000), UINT64_C(0x57ffffffc7fffffe)};
    return (bits[c / 64] >> c % 64 & 1) != 0;
}

/* Returns how many characters at the front belong to a token. */
static size_t token_size(struct rf_slice text)
{
    size_t n = 0;
    while (n < text.size && is_token_char(text.data[n])) {
        n++;
    }
    return n;
}

static bool is_target_char(uint8_t c)
{
    return c > 0x20 && c < 0x7f && c != '#';
}

static uint8_t lower(uint8_t c)
{
    return c >= 'A' && c <= 'Z' ? (uint8_t)(c + 32) : c;
}

/* "name", "10.0.0.1" or "[::1]", and perhaps ":port" (RFC 3986, 3.2.2 and 3.2.3). Empty where the target has
 * no authority. */
static bool is_host(struct rf_slice text)
{
    size_t at = 0;
    if (text.size != 0 && text.data[0] == '[') {
        for (at = 1; at < text.size && text.data[at] != ']'; at++) {
            if (rf_hex_digit_any_case(text.data[at]) < 0 && text.data[at] != ':' &&
                text.data[at] != '.') {
                return false;
            }
        }
        if (at++ == text.size) {
            return false;
        }
    }
    for (; at < text.size && text.data[at] != ':' && text.data[0] != '['; at++) {
        uint8_t c = text.data[at];
        if ((!is_token_char(c) || c == '#' || c == '^' || c == '`' || c == '|') &&
            (c == 0 || strchr("(),;=", c) == NULL)) {
            return false;
        }
    }
    if (at < text.size && text.data[at++] != ':') {
        return false;
    }
    while (at < text.size && text.data[at] >= '0' && text.data[at] <= '9') {
        at++;
    }
    return at == text.size;
}

static bool has_letters(struct rf_slice text, const char *name)
{
    for (size_t i = 0; i < text.size; i++) {
        if (lower(text.data[i]) != (uint8_t)name[i]) {
            return false;
        }
    }
    return true;
}

/* Inline, so that the length of a literal is known, and most names differ at the cost of one comparison. */
static inline bool equals_lower(struct rf_slice text, const char *name)
{
    return text.size == strlen(name) && has_letters(text, name);
}

/* Lines end with CRLF, nothing else: no bare CR or LF, no NUL and no other control character. */
static struct rf_result take_line(struct rf_slice *rest, struct rf_slice *ret_line)
{
    size_t i = 0;
    for (; rest->size - i >= 8; i += 8) {
        uint64_t unprintable = rf_eight_unprintable(rest->data + i);
        if (unprintable != 0) {
            i += (size_t)__builtin_ctzll(unprintable) / 8;
            break;
        }
    }
    for (; i < rest->size; i++) {
        uint8_t c = rest->data[i];
        if (c == '\r') {
            if (i + 1 == rest->size) {
                return rf_result(RF_MORE);
            }
            if (rest->data[i + 1] != '\n') {
                return rf_result(RF_BAD_REQUEST);
            }
            *ret_line = rf_slice(rest->data, i);
            *rest = rf_slice(rest->data + i + 2, rest->size - i - 2);
            return rf_result(RF_OK);
        }
        if ((c < 0x20 && c != '\t') || c == 0x7f) {
            return rf_result(RF_BAD_REQUEST);
        }
    }
    return rf_result(RF_MORE);
}

/* ---- Request line ------------------------------------------------------------------------- */

const char *rf_http_method_name(enum rf_http_method method)
{
    static const char *const names[] = {"GET", "HEAD", "POST", "PUT", "DELETE", "PATCH", "OPTIONS"};
    rf_assert(method < RF_HTTP_OTHER);
    return names[method];
}

static enum rf_http_method method_of(struct rf_slice text)
{
    for (int i = 0; i < RF_HTTP_OTHER; i++) {
        if (rf_slice_is(text, rf_http_method_name((enum rf_http_method)i))) {
            return (enum rf_http_method)i;
        }
    }
    return RF_HTTP_OTHER;
}

/* "http://host/path" becomes "/path" (absolute form, RFC 9112, 3.2.2: a server must take it). Other
 * forms are for proxies. */
static struct rf_result skip_authority(struct rf_slice *target)
{
    static const char *const schemes[] = {"https://", "http://"};
    if (target->size != 0 && target->data[0] == '/') {
        return rf_result(RF_OK);
    }
    for (int i = 0; i < 2; i++) {
        size_t n = strlen(schemes[i]);
        if (target->size < n || !equals_lower(rf_slice(target->data, n), schemes[i])) {
            continue;
        }
        size_t at = n;
        while (at < target->size && target->data[at] != '/' && target->data[at] != '?') {
            at++;
        }
        /* This refuses "user:password@host", too (RFC 9110, 4.2.4). */
        bool host = at != n && is_host(rf_slice(target->data + n, at - n));
        *target = rf_slice(target->data + at, target->size - at);
        return rf_result(host ? RF_OK : RF_BAD_REQUEST);
    }
    return rf_result(RF_BAD_REQUEST);
}

static struct rf_result parse_target(struct rf_slice target, struct rf_http_request *request)
{
    if (target.size > RF_HTTP_TARGET_MAX) {
        return rf_result(RF_URI_TOO_LONG);
    }
    if (request->method == RF_HTTP_OPTIONS && rf_slice_is(target, "*")) {
        request->path = target; /* the server as a whole (RFC 9112, 3.2.4) */
        request->query = rf_slice(target.data + 1, 0);
        return rf_result(RF_OK);
    }
    RF_TRY(skip_authority(&target));
    for (size_t i = 0; i < target.size; i++) {
        if (!is_target_char(target.data[i])) {
            return rf_result(RF_BAD_REQUEST);
        }
    }
    const uint8_t *mark = memchr(target.data, '?', target.size);
    size_t         path = mark == NULL ? target.size : (size_t)(mark - target.data);
    request->path = path == 0 ? rf_slice_str("/") : rf_slice(target.data, path);
    request->query =
        mark == NULL ? rf_slice(target.data + path, 0) : rf_slice(mark + 1, target.size - path - 1);
    return rf_result(RF_OK);
}

static struct rf_result parse_request_line(struct rf_slice line, struct rf_http_request *request,
                                           bool *ret_http_1_0)
{
    const uint8_t *first = memchr(line.data, ' ', line.size);
    if (first == NULL) {
        return rf_result(RF_BAD_REQUEST);
    }
    struct rf_slice method = rf_slice(line.data, (size_t)(first - line.data));
    struct rf_slice rest = rf_slice(first + 1, line.size - method.size - 1);
    const uint8_t  *second = rest.size == 0 ? NULL : memchr(rest.data, ' ', rest.size);
    if (second == NULL || method.size == 0 || token_size(method) != method.size) {
        return rf_result(RF_BAD_REQUEST);
    }
    struct rf_slice target = rf_slice(rest.data, (size_t)(second - rest.data));
    struct rf_slice version = rf_slice(second + 1, rest.size - target.size - 1);
    if (version.size != 8 || memcmp(version.data, "HTTP/", 5) != 0 || version.data[6] != '.') {
        return rf_result(RF_BAD_REQUEST);
    }
    if (!rf_slice_is(version, "HTTP/1.1") && !rf_slice_is(version, "HTTP/1.0")) {
        return rf_result(RF_HTTP_VERSION);
    }
    *ret_http_1_0 = version.data[7] == '0';
    request->method = method_of(method);
    return parse_target(target, request);
}

/* ---- Header ------------------------------------------------------------------------------- */

static struct rf_slice trim(struct rf_slice text)
{
    while (text.size != 0 && (text.data[0] == ' ' || text.data[0] == '\t')) {
        text = rf_slice(text.data + 1, text.size - 1);
    }
    while (text.size != 0 &&
           (text.data[text.size - 1] == ' ' || text.data[text.size - 1] == '\t')) {
        text.size--;
    }
    return text;
}

static struct rf_result parse_header_line(struct rf_slice line, struct rf_http_request *request)
{
    if (line.data[0] == ' ' || line.data[0] == '\t') {
        return rf_result(RF_BAD_REQUEST); /* obs-fold */
    }
    struct rf_slice name = rf_slice(line.data, token_size(line));
    const uint8_t  *colon = line.data + name.size;
    if (name.size == 0 || name.size == line.size || *colon != ':') {
        return rf_result(RF_BAD_REQUEST); /* also a space before the colon */
    }
    if (request->n_headers == RF_HTTP_HEADERS_MAX) {
        return rf_result(RF_HEADER_TOO_LARGE);
    }
    request->headers[request->n_headers++] =
        (struct rf_http_header){name, trim(rf_slice(colon + 1, line.size - name.size - 1))};
    return rf_result(RF_OK);
}

/* Takes the first item off a comma-separated list. */
static struct rf_slice take_item(struct rf_slice *list)
{
    const uint8_t  *comma = memchr(list->data, ',', list->size);
    size_t          n = comma == NULL ? list->size : (size_t)(comma - list->data);
    struct rf_slice item = trim(rf_slice(list->data, n));
    *list = comma == NULL ? rf_slice(NULL, 0) : rf_slice(comma + 1, list->size - n - 1);
    return item;
}

/* Does a comma-separated list hold the word? */
static bool list_has(struct rf_slice list, const char *word)
{
    while (list.size != 0) {
        if (equals_lower(take_item(&list), word)) {
            return true;
        }
    }
    return false;
}

static struct rf_result interpret(struct rf_http_request *request, bool http_1_0)
{
    uint32_t hosts = 0;
    uint32_t codings = 0;
    uint32_t credentials = 0;
    uint32_t keys = 0;
    bool     valid_host = true;
    request->chunked = false;
    request->keep_alive = !http_1_0;
    request->keep_alive_asked = false;
    for (uint32_t i = 0; i < request->n_headers; i++) {
        const struct rf_http_header *header = &request->headers[i];
        if (equals_lower(header->name, "content-length")) {
            if (request->has_length) {
                return rf_result(RF_BAD_REQUEST);
            }
            request->has_length = true;
            if (!rf_slice_number(header->value, &request->content_length)) {
                return rf_result(RF_BAD_REQUEST);
            }
        } else if (equals_lower(header->name, "transfer-encoding")) {
            codings++;
            request->chunked = equals_lower(header->value, "chunked");
        } else if (equals_lower(header->name, "host")) {
            hosts++;
            valid_host = is_host(header->value);
        } else if (equals_lower(header->name, "authorization")) {
            credentials++;
        } else if (equals_lower(header->name, "idempotency-key")) {
            keys++;
        } else if (equals_lower(header->name, "connection")) {
            if (list_has(header->value, "close")) {
                request->keep_alive = false;
            } else if (http_1_0 && list_has(header->value, "keep-alive")) {
                request->keep_alive = request->keep_alive_asked = true;
            }
        } else if (equals_lower(header->name, "expect")) {
            /* HTTP/1.0 has no interim answers (RFC 9110, 10.1.1). */
            request->expect_continue = !http_1_0 && equals_lower(header->value, "100-continue");
        }
    }
    if (hosts > 1 || !valid_host || (hosts == 0 && !http_1_0) || credentials > 1 || keys > 1) {
        return rf_result(RF_BAD_REQUEST);
    }
    if (codings != 0 && (request->has_length || http_1_0 || codings > 1)) {
        return rf_result(RF_BAD_REQUEST);
    }
    return rf_result(codings != 0 && !request->chunked ? RF_NOT_IMPLEMENTED : RF_OK);
}

struct rf_result rf_http_parse(struct rf_slice bytes, struct rf_http_request *ret_request)
{
    struct rf_slice rest = bytes;
    struct rf_slice line;
    bool            http_1_0 = false;
    bool            too_long = bytes.size > REQUEST_LINE_MAX;
    /* Only the part within the limit is looked at, so that the verdict does not depend on how many
     * bytes arrive at once. */
    if (too_long) {
        rest.size = REQUEST_LINE_MAX;
    }
    struct rf_result taken = take_line(&rest, &line);
    if (taken.rc == RF_MORE) {
        return rf_result(too_long ? RF_URI_TOO_LONG : RF_MORE);
    }
    RF_TRY(taken);
    too_long = bytes.size > RF_HTTP_HEAD_MAX;
    rest.size = (too_long ? RF_HTTP_HEAD_MAX : bytes.size) - (size_t)(rest.data - bytes.data);
    struct rf_http_request *request = ret_request;
    request->n_headers = 0;
    request->has_length = false;
    request->content_length = 0;
    request->expect_continue = false;
    RF_TRY(parse_request_line(line, request, &http_1_0));
    for (;;) {
        taken = take_line(&rest, &line);
        if (taken.rc == RF_MORE) {
            return rf_result(too_long ? RF_HEADER_TOO_LARGE : RF_MORE);
        }
        RF_TRY(taken);
        if (line.size == 0) {
            break;
        }
        RF_TRY(parse_header_line(line, request));
    }
    request->head_size = (size_t)(rest.data - bytes.data);
    rf_assert(request->head_size <= bytes.size && request->n_headers <= RF_HTTP_HEADERS_MAX);
    return interpret(request, http_1_0);
}

bool rf_http_decidable(struct rf_slice bytes, size_t *seen)
{
    size_t at = *seen;
    rf_assert(at <= bytes.size);
    for (; at < bytes.size; at++) {
        uint8_t c = bytes.data[at];
        bool    after_cr = at != 0 && bytes.data[at - 1] == '\r';
        bool    empty_line = c == '\n' && (at == 1 || (at >= 3 && bytes.data[at - 2] == '\n'));
        bool    control = (c < 0x20 && c != '\t' && c != '\r' && c != '\n') || c == 0x7f;
        if (empty_line || control || after_cr != (c == '\n')) {
            return true; /* the end of the head, or what no head has */
        }
    }
    /* Two limits: each is looked at once, when it is passed. */
    bool passed = (*seen <= REQUEST_LINE_MAX && at > REQUEST_LINE_MAX) || at > RF_HTTP_HEAD_MAX;
    *seen = at;
    return passed;
}

void rf_http_peek(struct rf_slice bytes, struct rf_http_request *ret_request)
{
    size_t at = 0;
    size_t end = 0;
    ret_request->method = RF_HTTP_OTHER;
    ret_request->path = rf_slice(NULL, 0);
    while (at < bytes.size && is_token_char(bytes.data[at])) {
        at++;
    }
    if (at == bytes.size || bytes.data[at] != ' ') {
        return;
    }
    ret_request->method = method_of(rf_slice(bytes.data, at));
    struct rf_slice target = rf_slice(bytes.data + at + 1, bytes.size - at - 1);
    if (!rf_ok(skip_authority(&target))) {
        return;
    }
    while (end < target.size && target.data[end] > 0x20 && target.data[end] != '?') {
        end++;
    }
    ret_request->path = rf_slice(target.data, end);
}

struct rf_slice rf_http_header(const struct rf_http_request *request, const char *name)
{
    size_t size = strlen(name);
    for (uint32_t i = 0; i < request->n_headers; i++) {
        if (request->headers[i].name.size == size && has_letters(request->headers[i].name, name)) {
            return request->headers[i].value;
        }
    }
    return rf_slice(NULL, 0);
}

bool rf_http_repeats(const struct rf_http_request *request, const char *name)
{
    uint32_t n = 0;
    for (uint32_t i = 0; i < request->n_headers; i++) {
        n += equals_lower(request->headers[i].name, name);
    }
    return n > 1;
}

/* ---- Accept (RFC 9110, 12.5.1) ------------------------------------------------------------ */

/* How closely a media range names the media type: 3 itself, 2 its kind, 1 everything, 0 not at all. */
static int closeness(struct rf_slice range, const char *media)
{
    size_t kind = strcspn(media, "/") + 1;
    if (equals_lower(range, media)) {
        return 3;
    }
    if (range.size == kind + 1 && range.data[kind] == '*') {
        for (size_t i = 0; i < kind; i++) {
            if (lower(range.data[i]) != (uint8_t)media[i]) {
                return 0;
            }
        }
        return 2;
    }
    return rf_slice_is(range, "*/*");
}

/* Is the weight among the parameters of a media range zero: "never this"? */
static bool is_never(struct rf_slice parameters)
{
    while (parameters.size != 0) {
        const uint8_t  *end = memchr(parameters.data, ';', parameters.size);
        size_t          n = end == NULL ? parameters.size : (size_t)(end - parameters.data);
        struct rf_slice one = trim(rf_slice(parameters.data, n));
        if (one.size >= 3 && lower(one.data[0]) == 'q' && one.data[1] == '=') {
            size_t at = 2;
            while (at < one.size && (one.data[at] == '0' || one.data[at] == '.')) {
                at++;
            }
            return at == one.size;
        }
        parameters = end == NULL ? rf_slice(NULL, 0) : rf_slice(end + 1, parameters.size - n - 1);
    }
    return false;
}

bool rf_http_accepts(const struct rf_http_request *request, const char *media)
{
    int  closest = 0;
    bool wanted = false;
    bool said = false;
    for (uint32_t i = 0; i < request->n_headers; i++) {
        struct rf_slice list = request->headers[i].value;
        while (list.size != 0 && equals_lower(request->headers[i].name, "accept")) {
            struct rf_slice item = take_item(&list);
            const uint8_t  *mark = item.size == 0 ? NULL : memchr(item.data, ';', item.size);
            size_t          n = mark == NULL ? item.size : (size_t)(mark - item.data);
            int             close = closeness(trim(rf_slice(item.data, n)), media);
            if (close > closest) {
                closest = close;
                wanted = !is_never(
                    rf_slice(item.data + n + (mark != NULL), item.size - n - (mark != NULL)));
            }
            said = said || item.size != 0;
        }
    }
    return wanted || !said;
}

/* ---- Decoding ----------------------------------------------------------------------------- */

struct rf_result rf_http_decode(struct rf_slice text, bool plus, struct rf_buf *ret_text)
{
    uint8_t *to = rf_buf_reserve(ret_text, text.size + 1);
    if (to == NULL) {
        return rf_result(RF_NO_MEMORY);
    }
    size_t n = 0;
    for (size_t i = 0; i < text.size; i++) {
        uint8_t c = text.data[i];
        if (c == '%') {
            if (text.size - i < 3 || rf_hex_digit_any_case(text.data[i + 1]) < 0 ||
                rf_hex_digit_any_case(text.data[i + 2]) < 0) {
                return rf_result(RF_BAD_QUERY);
            }
            c = (uint8_t)(rf_hex_digit_any_case(text.data[i + 1]) << 4 |
                          rf_hex_digit_any_case(text.data[i + 2]));
            i += 2;
        } else if (c == '+' && plus) {
            c = ' ';
        }
        to[n++] = c;
    }
    rf_assert(n <= text.size);
    ret_text->size += n;
    return rf_result(RF_OK);
}

struct rf_result rf_http_query_next(struct rf_slice *query, struct rf_buf *ret_name,
                                    struct rf_buf *ret_value)
{
    rf_buf_clear(ret_name);
    rf_buf_clear(ret_value);
    if (query->size == 0) {
        return rf_result(RF_NOT_FOUND);
    }
    const uint8_t  *end = memchr(query->data, '&', query->size);
    size_t          n = end == NULL ? query->size : (size_t)(end - query->data);
    struct rf_slice pair = rf_slice(query->data, n);
    *query = end == NULL ? rf_slice(NULL, 0) : rf_slice(end + 1, query->size - n - 1);
    const uint8_t *equals = n == 0 ? NULL : memchr(pair.data, '=', n);
    if (equals == NULL) {
        return rf_result(RF_BAD_QUERY);
    }
    size_t name = (size_t)(equals - pair.data);
    rf_assert(name < n);
    RF_TRY(rf_http_decode(rf_slice(pair.data, name), true, ret_name));
    return rf_http_decode(rf_slice(equals + 1, n - name - 1), true, ret_value);
}
