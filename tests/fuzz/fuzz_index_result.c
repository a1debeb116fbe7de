/* What peers send in an index query: a scan, and two results that are joined. The first byte says where the second result begins. */
#include "fuzz.h"

#include "format/index.h"

/* Is each position of the list in the union, unless it lies beyond the union's reach? */
static bool is_included(struct rf_slice list, const struct rf_index_result *sum)
{
    struct rf_slice rest = sum->entries, position, other = {0};
    while (rf_positions_next(&list, &position) &&
           rf_position_is_before(position, sum->reach, sum->reverse)) {
        while (!rf_slice_eq(position, other)) {
            if (!rf_positions_next(&rest, &other)) {
                return false;
            }
        }
    }
    return true;
}

static void join(struct rf_slice first, struct rf_slice second, bool of_one_node)
{
    struct rf_blob *sum = NULL;
    if (rf_index_results_add(&sum, first, of_one_node) &&
        rf_index_results_add(&sum, second, of_one_node)) {
        require(rf_index_result_is_valid(rf_slice(sum->data, sum->size)));
        struct rf_index_result joined = rf_index_result_open(rf_slice(sum->data, sum->size));
        struct rf_index_result a = rf_index_result_open(first), b = rf_index_result_open(second);
        require(is_included(a.entries, &joined) && is_included(b.entries, &joined));
        require((joined.causes & (a.causes | b.causes)) == (a.causes | b.causes));
    }
    rf_blob_drop(sum);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct rf_index_scan scan;
    if (size == 0 || data[0] >= size) {
        return 0;
    }
    struct rf_slice first = rf_slice(data + 1, data[0]);
    struct rf_slice second = rf_slice(data + 1 + first.size, size - 1 - first.size);
    if (rf_index_scan_decode(second, &scan)) {
        require(scan.limit <= RF_INDEX_SCAN_MAX && scan.low.size != 0 && scan.high.size != 0);
    }
    join(first, second, false);
    join(first, second, true);
    return 0;
}
