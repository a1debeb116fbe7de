/* Clients' changes to a table with conflict-crdt. The first byte selects the type; the changes end with a NUL and go to two
 * stores in turn. */
#include "fuzz.h"

#include <jansson.h>

#include "../unit/conflict_util.h"

#include "../../plugins/conflict-crdt/conflict_crdt.c"
#include "../../plugins/conflict-crdt/elements.c"
#include "../../plugins/conflict-crdt/state.c"

static struct options options = {.max_size = 1 << 20};

static struct answer call(int32_t (*operation)(const struct rf_conflict_in *in,
                                               struct rf_conflict_out      *out),
                          const struct rf_value *values, uint32_t n)
{
    struct answer answer = call_conflict(
        operation, (struct rf_conflict_in){.options = &options, .values = values, .n_values = n});
    require(answer.rc == RF_OK && answer.has_value);
    return answer;
}

/* What clients get is JSON. The library refuses some valid texts: numbers that are too large for it, and names with a
 * NUL. */
static void check_shown(const struct rf_value *value)
{
    json_error_t  error;
    struct answer shown = call(show, value, 1);
    json_t       *root = json_loadb((const char *)shown.bytes.data, shown.bytes.size,
                                    JSON_DECODE_ANY | JSON_ALLOW_NUL, &error);
    require(root != NULL || json_error_code(&error) == json_error_numeric_overflow ||
            json_error_code(&error) == json_error_null_byte_in_key);
    json_decref(root);
    free_answer(&shown);
}

static void change_value(struct rf_value *value, uint64_t store, uint64_t stamp,
                         struct rf_bytes sent)
{
    struct answer changed =
        call_conflict(change, (struct rf_conflict_in){.options = &options,
                                                      .values = value,
                                                      .n_values = value->bytes.data != NULL,
                                                      .flags = RF_SEES_ALL,
                                                      .sent = sent,
                                                      .dot = {stamp, store}});
    require(changed.rc == RF_OK || (changed.rc == RF_BAD_VALUE && changed.error[0] != 0));
    if (changed.rc == RF_OK) {
        free((void *)(uintptr_t)value->bytes.data);
        value->bytes = changed.bytes;
        check_shown(value);
    } else {
        free_answer(&changed);
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct rf_value values[2] = {0};
    options.type = size == 0 ? 0 : data[0] % 4;
    for (size_t at = 1, stamp = 1; at < size; stamp++) {
        const uint8_t *end = memchr(data + at, 0, size - at);
        size_t         n = end == NULL ? size - at : (size_t)(end - data) - at;
        change_value(&values[stamp % 2], 1 + stamp % 2, stamp, (struct rf_bytes){data + at, n});
        at += n + 1;
    }
    if (values[0].bytes.data != NULL && values[1].bytes.data != NULL) {
        struct rf_value other[2] = {values[1], values[0]};
        struct answer   merged = call(merge, values, 2), same = call(merge, other, 2);
        require(rf_compare(merged.bytes, same.bytes) == 0);
        check_shown(&(struct rf_value){.bytes = merged.bytes});
        free_answer(&merged);
        free_answer(&same);
    }
    free((void *)(uintptr_t)values[0].bytes.data);
    free((void *)(uintptr_t)values[1].bytes.data);
    return 0;
}
