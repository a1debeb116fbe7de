#include "format/restored.h"

#include "base/crc.h"
#include "base/hash.h"
#include "format/codec.h"

#define MAGIC 0x53524652u /* "RFRS" */
#define FORMAT 1u
#define TABLE_SIZE 40u

uint64_t rf_token_seed(uint64_t cluster, uint64_t hash_secret)
{
    uint64_t facts[2] = {cluster, hash_secret};
    return rf_hash64(rf_slice(facts, sizeof(facts)), 0);
}

void rf_restored_put_table(struct rf_buf *tables, const struct rf_restored_table *table)
{
    rf_put_u64(tables, table->table);
    rf_put_u64(tables, table->layout);
    rf_put_u64(tables, table->n_gone);
    rf_put_u64(tables, table->taken_ms);
    rf_put_u64(tables, table->kept_since_ms);
}

struct rf_restored_table rf_restored_find(struct rf_slice tables, uint64_t table)
{
    struct rf_reader reader = rf_reader(tables);
    while (reader.rest.size >= TABLE_SIZE) {
        struct rf_restored_table found = {.table = rf_get_u64(&reader)};
        found.layout = rf_get_u64(&reader);
        found.n_gone = rf_get_u64(&reader);
        found.taken_ms = rf_get_u64(&reader);
        found.kept_since_ms = rf_get_u64(&reader);
        if (found.table == table) {
            return found;
        }
    }
    return (struct rf_restored_table){0};
}

void rf_restored_encode(struct rf_buf *buf, const struct rf_restored_record *record)
{
    size_t start = buf->size;
    rf_put_u32(buf, MAGIC);
    rf_put_u32(buf, 0);
    rf_put_u32(buf, FORMAT);
    rf_put_u64(buf, record->cluster);
    rf_put_u64(buf, record->token_seed);
    rf_buf_append_slice(buf, record->tables);
    if (!buf->failed) {
        uint8_t *at = buf->data + start;
        rf_store_le(at + 4, rf_crc32c(0, rf_slice(at + 8, buf->size - start - 8)), 4);
    }
}

struct rf_result rf_restored_decode(struct rf_slice bytes, struct rf_restored_record *ret_record)
{
    struct rf_reader reader = rf_reader(bytes);
    uint32_t         magic = rf_get_u32(&reader);
    uint32_t         crc = rf_get_u32(&reader);
    if (reader.bad || magic != MAGIC || crc != rf_crc32c(0, reader.rest)) {
        return rf_result(RF_CORRUPT);
    }
    if (rf_get_u32(&reader) != FORMAT) {
        return rf_result(RF_WRONG_VERSION);
    }
    struct rf_restored_record record = {.cluster = rf_get_u64(&reader)};
    record.token_seed = rf_get_u64(&reader);
    record.tables = reader.rest;
    if (reader.bad || record.tables.size % TABLE_SIZE != 0) {
        return rf_result(RF_CORRUPT);
    }
    *ret_record = record;
    return rf_result(RF_OK);
}
