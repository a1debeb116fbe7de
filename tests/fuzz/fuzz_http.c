/* Parses HTTP heads and their Idempotency-Key. The result may not depend on how many bytes arrive at once,
 * and all slices must lie inside the input. */
#include "fuzz.h"

#include "http/chunked.h"
#include "http/request.h"
#include "server/api/items/idempotency.h"

static void check_slice(struct rf_slice part, struct rf_slice whole)
{
    require(part.size == 0 ||
            (part.data >= whole.data && part.data + part.size <= whole.data + whole.size));
}

/* Decodes the bytes as a chunked body, in two pieces. */
static enum rf_rc decode_chunks(struct rf_slice bytes, size_t cut, struct rf_buf *content)
{
    struct rf_chunked chunked = {0};
    size_t            used = 0;
    enum rf_rc rc = rf_chunked_take(&chunked, rf_slice(bytes.data, cut), 64, content, &used).rc;
    if (rc == RF_MORE) {
        require(used == cut);
        rc = rf_chunked_take(&chunked, rf_slice(bytes.data + cut, bytes.size - cut), 64, content,
                             &used)
                 .rc;
    }
    return rc;
}

static void check_chunks(struct rf_slice bytes)
{
    struct rf_buf whole = {0};
    struct rf_buf parts = {0};
    require(decode_chunks(bytes, bytes.size, &whole) ==
            decode_chunks(bytes, bytes.size / 2, &parts));
    require(rf_slice_eq(rf_buf_slice(&whole), rf_buf_slice(&parts)));
    require(whole.size <= 64);
    rf_buf_fini(&whole);
    rf_buf_fini(&parts);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct rf_http_request request;
    struct rf_slice        bytes = rf_slice(data, size);
    enum rf_rc             rc = rf_http_parse(bytes, &request).rc;
    struct rf_buf          name = {0};
    struct rf_buf          value = {0};
    if (rc == RF_OK) {
        require(request.head_size <= size && request.n_headers <= RF_HTTP_HEADERS_MAX);
        check_slice(request.path, bytes);
        check_slice(request.query, bytes);
        for (uint32_t i = 0; i < request.n_headers; i++) {
            check_slice(request.headers[i].name, bytes);
            check_slice(request.headers[i].value, bytes);
        }
        struct rf_slice key;
        const char     *why = NULL;
        if (rf_idem_header(&request, &key, &why).rc == RF_OK) {
            require(key.size <= RF_IDEM_KEY_MAX);
            check_slice(key, bytes);
        } else {
            require(why != NULL);
        }
        struct rf_slice query = request.query;
        while (rf_http_query_next(&query, &name, &value).rc == RF_OK) {
        }
    }
    check_chunks(bytes);
    /* The result for a prefix is either "incomplete" or that of the whole head. */
    size_t cut = size / 2;
    for (int i = 0; i < 4 && rc != RF_MORE; i++, cut = cut * 3 / 4) {
        enum rf_rc early = rf_http_parse(rf_slice(data, cut), &request).rc;
        require(early == RF_MORE || early == rc);
    }
    rf_buf_fini(&name);
    rf_buf_fini(&value);
    return 0;
}
