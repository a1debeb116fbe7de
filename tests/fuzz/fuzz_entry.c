/* Reads an entry of a storage engine as a row, a piece of the journal, the state and `about`; unchanged, and with a corrected
 * checksum. The first byte is the size of the key. */
#include "fuzz.h"

#include "base/crc.h"
#include "format/codec.h"
#include "format/entry.h"

static void read_entry(struct rf_slice key, struct rf_slice value)
{
    struct rf_row_entry      entry;
    struct rf_piece_key      piece;
    struct rf_slice          names;
    struct rf_instance_state state;
    struct rf_engine_about   about;
    if (rf_ok(rf_entry_decode(0, key, value, &entry))) {
        uint8_t             room[RF_ENTRY_KEY_MAX];
        struct rf_row_stats stats = RF_ROW_STATS_EMPTY;
        require(rf_slice_eq(key, rf_entry_key(entry.token, entry.row.key, room)));
        rf_row_stats_add(&stats, &entry);
        rf_row_stats_remove(&stats, &entry);
        require(stats.rows + stats.bytes + stats.crc_sum + stats.dead + stats.expiring == 0);
    }
    if (rf_ok(rf_piece_open(key, value, &piece, &names))) {
        while (names.size != 0) {
            require(rf_entry_token(rf_piece_next(&names)) <= piece.token);
        }
    }
    if (rf_ok(rf_instance_state_decode(value, &state))) {
        struct rf_buf again = {0};
        rf_instance_state_encode(&again, &state);
        require(rf_slice_eq(value, rf_buf_slice(&again)));
        rf_buf_fini(&again);
    }
    if (rf_ok(rf_engine_about_decode(value, &about))) {
        require(about.max_key <= RF_ENTRY_KEY_MAX && strlen(about.plugin) < sizeof(about.plugin));
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    if (size == 0 || data[0] >= size) {
        return 0;
    }
    struct rf_slice key = rf_slice(data + 1, data[0]);
    struct rf_buf   value = {0};
    rf_buf_append(&value, key.data + key.size, size - 1 - key.size);
    read_entry(key, rf_buf_slice(&value));
    if (value.size >= 4) {
        uint32_t crc = rf_crc32c(rf_crc32c(0, key), rf_slice(value.data + 4, value.size - 4));
        rf_store_le(value.data, crc, 4);
        read_entry(key, rf_buf_slice(&value));
    }
    rf_buf_fini(&value);
    return 0;
}
