#define _GNU_SOURCE /* memmem */
#include "server/http/outcome.h"

#include <string.h>

#include "server/http/connection.h"

/* Advances `text` past the next occurrence of `mark`. Returns false if there is none. */
static bool skip_past(struct rf_slice *text, const char *mark)
{
    size_t         size = strlen(mark);
    const uint8_t *at = text->size == 0 ? NULL : memmem(text->data, text->size, mark, size);
    if (at != NULL) {
        *text = rf_slice(at + size, text->size - (size_t)(at + size - text->data));
    }
    return at != NULL;
}

/* Returns the code of the first problem document in the text. A code of a later release counts as RF_INTERNAL. */
static enum rf_rc find_code(struct rf_slice text)
{
    bool has_code = skip_past(&text, "\"code\":\"");
    for (enum rf_rc rc = RF_OK; has_code && rc < RF_RC_COUNT; rc++) {
        size_t size = strlen(rf_rc_code(rc));
        if (text.size > size && memcmp(text.data, rf_rc_code(rc), size) == 0 &&
            text.data[size] == '"') {
            return rc;
        }
    }
    return RF_INTERNAL;
}

/* Counts the results in another node's response to a batch. Keys and values cannot imitate the marks, because JSON escapes their quotes. */
static void count_forwarded_batch(struct rf_outcomes *outcomes, struct rf_slice body)
{
    while (skip_past(&body, "{\"status\":")) {
        rf_outcomes_add(outcomes, body.size != 0 && body.data[0] >= '4' ? find_code(body) : RF_OK);
    }
}

enum rf_rc rf_outcome_of_overload(const struct rf_http_conn *http)
{
    return http != NULL && http->address_full ? RF_LIMIT : RF_OVERLOADED;
}

void rf_outcome_count(const struct rf_exchange *exchange, uint16_t status, struct rf_slice body)
{
    struct rf_outcomes *outcomes = &exchange->host->clients->outcomes;
    bool                is_forwarded = exchange->coordinator != NULL;
    /* A client that has given up on a request has seen a failure, but one that has left a long poll has not. */
    bool has_client = exchange->conn != NULL ? !exchange->conn->is_member : !exchange->waits;
    if (!has_client || exchange->route == NULL || exchange->route->right != RF_RIGHT_ITEMS) {
        return;
    }
    if (status >= 400) {
        enum rf_rc rc = is_forwarded ? find_code(body) : exchange->problem;
        rf_outcomes_add(outcomes,
                        rc == RF_OVERLOADED ? rf_outcome_of_overload(exchange->conn) : rc);
    } else if (is_forwarded && exchange->batch.elsewhere) {
        count_forwarded_batch(outcomes, body);
    } else if (!exchange->batch.is) {
        rf_outcomes_add(outcomes, RF_OK);
    } else {
        for (uint32_t i = 0; i < exchange->n_ops; i++) {
            rf_outcomes_add(outcomes, exchange->ops[i].problem);
        }
    }
}
