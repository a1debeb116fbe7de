/* A cell of a column that `ringfort import --literals` names. An accepted literal becomes valid JSON, and a literal that is accepted
 * from any source means the same when it comes from Cassandra. */
#include "fuzz.h"

#include "cli/import/cells.h"
#include "cli/items/reader.h"
#include "http/json.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct rf_slice text = rf_slice(data, size);
    struct rf_buf   cql = {0}, any = {0};
    if (!rf_utf8_valid(text)) { /* the CSV parser rejects such a cell first */
        return 0;
    }
    bool is_cql = rf_cell_literal(text, true, "__null__", &cql);
    require(!is_cql || rf_reader_type(rf_buf_slice(&cql)) != RF_JSON_NONE);
    if (rf_cell_literal(text, false, "__null__", &any)) {
        require(is_cql && rf_slice_eq(rf_buf_slice(&cql), rf_buf_slice(&any)));
    }
    rf_buf_fini(&cql);
    rf_buf_fini(&any);
    return 0;
}
