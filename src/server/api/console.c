/* GET /console: the files of the web console. They are compiled in, so they always fit the node. They hold no data and
 * need no credential: the page uses the public API. */
#include "server/api/console.h"

#include <stdio.h>

#include "base/assert.h"
#include "base/hash.h"
#include "server/api/api.h"

/* The page may load and ask only this node, nobody may put it in a frame, and the browser refuses to parse a string as HTML. */
static const struct rf_http_field page_fields[RF_PAGE_FIELDS] = {
    {"Content-Security-Policy",
     "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; "
     "base-uri 'none'; form-action 'none'; frame-ancestors 'none'; "
     "require-trusted-types-for 'script'; trusted-types 'none'"},
    {"X-Frame-Options", "DENY"},
    {"X-Content-Type-Options", "nosniff"},
};

static void serve(struct rf_exchange *exchange, const struct rf_console_file *file)
{
    struct rf_slice body = rf_slice(file->data, file->size);
    char            tag[19];
    rf_assert(file->name != NULL);
    snprintf(tag, sizeof(tag), "\"%016llx\"", (unsigned long long)rf_hash64(body, 0));
    exchange->page_fields = page_fields;
    rf_exchange_answer(exchange, 200, file->media, body, &(struct rf_http_field){"ETag", tag});
}

void rf_api_console(struct rf_exchange *exchange)
{
    struct rf_slice name =
        exchange->captured[0].size == 0 ? rf_slice_str("index.html") : exchange->captured[0];
    for (const struct rf_console_file *file = rf_console_files; file->name != NULL; file++) {
        if (rf_slice_is(name, file->name)) {
            serve(exchange, file);
            return;
        }
    }
    rf_exchange_problem(exchange, RF_NOT_FOUND, "the console has no such file", NULL);
}
