#include "base/assert.h"
#include "format/codec.h"
#include "store_api/store_op.h"

void rf_loss_encode(struct rf_buf *buf, const struct rf_loss *loss)
{
    rf_assert(loss->id != 0 && loss->span.first <= loss->span.last);
    rf_put_u64(buf, loss->table);
    rf_put_u64(buf, loss->id);
    rf_put_u64(buf, loss->span.first);
    rf_put_u64(buf, loss->span.last);
    rf_put_u64(buf, loss->max_hlc);
    rf_put_u8(buf, loss->of_volatile);
}

struct rf_loss rf_loss_at(struct rf_slice losses, uint32_t i)
{
    rf_assert(((size_t)i + 1) * RF_LOSS_SIZE <= losses.size);
    const uint8_t *at = losses.data + (size_t)i * RF_LOSS_SIZE;
    return (struct rf_loss){.table = rf_load_le(at, 8),
                            .id = rf_load_le(at + 8, 8),
                            .span = {rf_load_le(at + 16, 8), rf_load_le(at + 24, 8)},
                            .max_hlc = rf_load_le(at + 32, 8),
                            .of_volatile = at[40] != 0};
}
