/* A value, a NUL and a patch for conflict-lww, which is tried as both kinds. An empty value is no item. */
#include "fuzz.h"

#include "../unit/conflict_util.h"

/* NOLINTBEGIN(bugprone-suspicious-include): so that the sanitizers check them */
#include "../../plugins/conflict-lww/equal.c"
#include "../../plugins/conflict-lww/operations.c"
#include "../../plugins/conflict-lww/patch.c"
#include "../../plugins/conflict-lww/tree.c"
/* NOLINTEND(bugprone-suspicious-include) */

static struct answer patch(struct rf_bytes item, struct rf_bytes sent, uint32_t flags)
{
    struct rf_value value = {.bytes = item};
    return call_conflict(patch_item, (struct rf_conflict_in){.values = &value,
                                                             .n_values = item.size != 0,
                                                             .sent = sent,
                                                             .flags = flags});
}

/* A new value can be patched again, and is written in the same way then. */
static void check_value(struct rf_bytes value)
{
    struct answer again =
        patch(value, rf_json_bytes("[{\"op\":\"move\",\"from\":\"\",\"path\":\"\"}]"), 0);
    require(again.rc == RF_OK && rf_compare(again.bytes, value) == 0);
    free_answer(&again);
}

static void check_answer(struct answer answer)
{
    require(answer.rc == RF_OK ||
            ((answer.rc == RF_BAD_VALUE || answer.rc == RF_REFUSED) && answer.error[0] != 0));
    require(!answer.removes || !answer.has_value);
    if (answer.rc == RF_OK && answer.has_value) {
        check_value(answer.bytes);
    }
    free_answer(&answer);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    const uint8_t *nul = size == 0 ? NULL : memchr(data, 0, size);
    if (nul != NULL) {
        struct rf_bytes item = {data, (size_t)(nul - data)}, sent = {nul + 1, size - item.size - 1};
        check_answer(patch(item, sent, 0));
        check_answer(patch(item, sent, RF_MERGE_PATCH));
    }
    return 0;
}
