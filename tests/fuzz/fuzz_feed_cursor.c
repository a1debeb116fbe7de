/* Takes the input as the JSON inside the cursor of a feed. A cursor that is accepted is written as one that says the same. */
#include "fuzz.h"

#include "http/base64.h"
#include "server/api/feed/rules.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct rf_buf         text = {0};
    struct rf_feed_cursor first, second;
    struct rf_slice       prefix = rf_slice_str("");
    size_t                head = strlen("\"cursor\":\"");
    rf_buf_append_str(&text, "1");
    rf_base64_encode_url(&text, rf_slice(data, size));
    if (rf_ok(rf_feed_cursor_decode(rf_buf_slice(&text), prefix, &first))) {
        rf_buf_clear(&text);
        rf_feed_cursor_put(&text, &first, prefix);
        require(rf_ok(rf_feed_cursor_decode(rf_slice(text.data + head, text.size - head - 1),
                                            prefix, &second)));
        require(first.stage == second.stage && first.time_ms == second.time_ms &&
                first.n_members == second.n_members);
        require(rf_feed_horizon(&first) == rf_feed_horizon(&second));
        rf_feed_cursor_fini(&second);
    }
    rf_feed_cursor_fini(&first);
    rf_buf_fini(&text);
    return 0;
}
