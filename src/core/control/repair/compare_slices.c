/* The side that asks, within one key group. A single token cannot be cut, so its rows are compared in slices, in the order of their keys.
 * A slice's sum goes first, and its ids follow only if the partner's sum differs. */
#include "core/control/machine.h"

/* So many times the batch the partner may list. A survey finds up to twice as many ids as it wants. */
#define PARTNER_BATCHES 3u

static void list_own(struct rf_control *control, struct rf_compare *compare);
static void ask(struct rf_control *control, struct rf_compare *compare);

bool rf_compare_end_slice_at(struct rf_control *control, struct rf_compare *compare,
                             struct rf_slice key)
{
    if (!rf_key_range_has(rf_compare_keys(compare), key)) {
        rf_compare_stop(control, compare, "the partner does not go on");
        return false;
    }
    rf_buf_set(&compare->last_key, key);
    if (compare->last_key.failed) {
        rf_compare_stop(control, compare, "not enough memory");
        return false;
    }
    return true;
}

static void answered(struct rf_control *control, struct rf_compare *compare,
                     const struct rf_compare_body *answer)
{
    if (answer->sums.size != 0 && !compare->initiator.slice_differs) {
        compare->initiator.slice_differs = true;
        ask(control, compare);
    } else if (answer->more && answer->rows.size == 0) { /* it has too many rows there */
        compare->initiator.slice_differs = true;
        if (rf_compare_end_slice_at(control, compare, answer->keys.last)) {
            rf_compare_rest(control, compare, list_own);
        }
    } else {
        rf_compare_exchange(control, compare, answer);
    }
}

static void ask(struct rf_control *control, struct rf_compare *compare)
{
    struct rf_slice        ids = rf_buf_slice(&compare->survey.found);
    struct rf_compare_body body = {.kind = RF_COMPARE_IDS,
                                   .spans = rf_buf_slice(&compare->spans),
                                   .keys = rf_compare_keys(compare),
                                   .bytes =
                                       PARTNER_BATCHES * compare->initiator.batch * RF_ROW_ID_SIZE};
    rf_buf_clear(&compare->sums);
    if (!compare->initiator.slice_differs && ids.size != 0) {
        rf_sum_encode(&compare->sums, rf_row_ids_sum(ids));
    }
    if (compare->sums.size != 0) {
        body.sums = rf_buf_slice(&compare->sums);
    } else {
        rf_row_ids_sort(&compare->survey.found);
        body.ids = ids;
    }
    rf_compare_ask(control, compare, &body, answered);
}

static void listed(struct rf_control *control, struct rf_survey *survey)
{
    struct rf_compare *compare = survey->context;
    if (survey->failed || survey->lost) {
        rf_compare_stop(control, compare, "the store could not list its rows");
    } else if (!survey->more ||
               rf_compare_end_slice_at(control, compare, rf_buf_slice(&survey->next_key))) {
        ask(control, compare);
    }
}

static void list_own(struct rf_control *control, struct rf_compare *compare)
{
    compare->initiator.began_us = control->now.mono_us;
    rf_compare_list_ids(control, compare, compare->initiator.batch, listed);
}

void rf_compare_slice(struct rf_control *control, struct rf_compare *compare)
{
    rf_assert(compare->spans.size == RF_SPAN_SIZE && compare->last_key.size == 0);
    compare->initiator.slice_differs = false;
    list_own(control, compare);
}

bool rf_compare_pass_slice(struct rf_compare *compare)
{
    struct rf_buf spare = compare->after_key;
    compare->after_key = compare->last_key;
    compare->last_key = spare;
    rf_buf_clear(&compare->last_key);
    return compare->after_key.size != 0;
}
