/* Decodes what a peer sends in a comparison of replicas, and uses its lists as a node does. */
#include "fuzz.h"

#include "core/control/repair/compare_body.h"

/* A body that is accepted stands for one encoding only, except for numbers that are written longer than they must be. */
static void encode_again(const struct rf_compare_body *body)
{
    struct rf_buf          bytes = {0};
    struct rf_compare_body again;
    rf_compare_body_encode(&bytes, body);
    rf_buf_append_slice(&bytes, body->rows);
    require(rf_ok(rf_compare_body_decode(rf_buf_slice(&bytes), &again)));
    require(again.kind == body->kind && again.status == body->status && again.more == body->more);
    require(again.table == body->table && again.digest == body->digest);
    require(again.through == body->through && again.bytes == body->bytes);
    require(again.window.from == body->window.from && again.window.to == body->window.to);
    require(rf_slice_eq(again.places, body->places) && rf_slice_eq(again.spans, body->spans));
    require(rf_slice_eq(again.sums, body->sums) && rf_slice_eq(again.ids, body->ids));
    require(rf_slice_eq(again.wanted, body->wanted) && rf_slice_eq(again.rows, body->rows));
    rf_buf_fini(&bytes);
}

static void use_ids(struct rf_slice list)
{
    struct rf_buf ids = {0};
    rf_buf_append_slice(&ids, list);
    rf_row_ids_sort(&ids);
    require(ids.size == list.size);
    for (uint32_t i = 0; i < ids.size / RF_ROW_ID_SIZE; i++) {
        struct rf_row_id id = rf_row_id_at(rf_buf_slice(&ids), i);
        require(i == 0 || rf_row_id_compare(rf_row_id_at(rf_buf_slice(&ids), i - 1), id) <= 0);
        require(rf_row_ids_have(rf_buf_slice(&ids), id.item));
    }
    require(rf_sum_equal(rf_row_ids_sum(rf_buf_slice(&ids)), rf_row_ids_sum(list)));
    rf_buf_fini(&ids);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct rf_compare_body body;
    struct rf_row          row;
    if (!rf_ok(rf_compare_body_decode(rf_slice(data, size), &body))) {
        return 0;
    }
    encode_again(&body);
    use_ids(body.ids);
    (void)rf_sums_total(body.sums);
    while (body.rows.size != 0 && rf_ok(rf_row_decode(&body.rows, &row))) {
        if (rf_row_exists(&row)) {
            uint64_t check = rf_row_check(7, &row, body.window);
            require(check == 0 || row.version.hlc > body.window.from);
        }
    }
    return 0;
}
