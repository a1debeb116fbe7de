#include "format/snapshot_manifest.h"

#include "base/assert.h"
#include "base/crc.h"
#include "format/codec.h"

#define MANIFEST_MAGIC 0x4e534652u /* "RFSN" */
#define MANIFEST_FORMAT 2u
#define HEADER_SIZE 112u
#define BITMAP_SIZE (RF_SNAPSHOT_PARTITIONS_MAX / 8)
#define BITMAP_AT 80u

static void put_bitmap(struct rf_buf *buf, const struct rf_snapshot_manifest *manifest)
{
    uint8_t bits[BITMAP_SIZE] = {0};
    for (uint32_t p = 0; p < manifest->n_partitions; p++) {
        bits[p / 8] |= (uint8_t)(manifest->incomplete[p] ? 1u << p % 8 : 0);
    }
    rf_buf_append(buf, bits, sizeof(bits));
}

void rf_snapshot_encode(struct rf_buf *buf, const struct rf_snapshot_manifest *manifest,
                        const uint64_t *lsns, const struct rf_sst_info *files)
{
    size_t start = buf->size;
    rf_assert(manifest->n_partitions >= 1 && manifest->n_partitions <= RF_SNAPSHOT_PARTITIONS_MAX);
    rf_assert(manifest->n_shards <= RF_SNAPSHOT_SHARDS_MAX);
    rf_assert(manifest->n_files <= RF_SNAPSHOT_FILES_MAX);
    rf_assert(manifest->name.size <= RF_SNAPSHOT_TABLE_MAX);
    rf_put_u32(buf, MANIFEST_MAGIC);
    rf_put_u32(buf, 0);
    rf_put_u32(buf, MANIFEST_FORMAT);
    rf_put_u32(buf, manifest->n_partitions);
    rf_put_u64(buf, manifest->cluster);
    rf_put_u64(buf, manifest->node);
    rf_put_u64(buf, manifest->generation);
    rf_put_u64(buf, manifest->table);
    rf_put_u64(buf, manifest->definition);
    rf_put_u64(buf, manifest->wall_ms);
    rf_put_u32(buf, manifest->n_shards);
    rf_put_u32(buf, manifest->n_files);
    rf_put_u64(buf, manifest->name.size);
    put_bitmap(buf, manifest);
    rf_buf_append_slice(buf, manifest->name);
    for (uint32_t s = 0; s < manifest->n_shards; s++) {
        rf_put_u64(buf, lsns[s]);
    }
    for (uint32_t i = 0; i < manifest->n_files; i++) {
        uint8_t footer[RF_SST_FOOTER];
        rf_sst_footer_encode(footer, &files[i]);
        rf_buf_append(buf, footer, sizeof(footer));
    }
    rf_put_u64(buf, manifest->kept_since_ms);
    rf_put_u64(buf, manifest->secret);
    rf_put_u32(buf, (uint32_t)manifest->fixed.size);
    rf_buf_append_slice(buf, manifest->fixed);
    if (!buf->failed) {
        uint8_t *at = buf->data + start;
        rf_store_le(at + 4, rf_crc32c(0, rf_slice(at + 8, buf->size - start - 8)), 4);
    }
}

/* The numbers of the header, which the rest is measured by. */
static bool has_valid_counts(const struct rf_snapshot_manifest *manifest, uint64_t name_size,
                             size_t size)
{
    uint32_t n = manifest->n_partitions;
    return n >= 1 && n <= RF_SNAPSHOT_PARTITIONS_MAX && (n & (n - 1)) == 0 &&
           manifest->n_shards <= RF_SNAPSHOT_SHARDS_MAX &&
           manifest->n_files <= RF_SNAPSHOT_FILES_MAX && name_size <= RF_SNAPSHOT_TABLE_MAX &&
           size >= HEADER_SIZE + name_size + (size_t)manifest->n_shards * 8 +
                       (size_t)manifest->n_files * RF_SST_FOOTER;
}

struct rf_result rf_snapshot_decode(struct rf_slice              bytes,
                                    struct rf_snapshot_manifest *ret_manifest)
{
    const uint8_t *at = bytes.data;
    if (bytes.size < HEADER_SIZE) {
        return rf_result(RF_TRUNCATED);
    }
    if (rf_load_le(at, 4) != MANIFEST_MAGIC ||
        rf_load_le(at + 4, 4) != rf_crc32c(0, rf_slice(at + 8, bytes.size - 8))) {
        return rf_result(RF_CORRUPT);
    }
    uint64_t format = rf_load_le(at + 8, 4);
    if (format == 0 || format > MANIFEST_FORMAT) {
        return rf_result(RF_WRONG_VERSION);
    }
    struct rf_snapshot_manifest manifest = {
        .n_partitions = (uint32_t)rf_load_le(at + 12, 4),
        .cluster = rf_load_le(at + 16, 8),
        .node = rf_load_le(at + 24, 8),
        .generation = rf_load_le(at + 32, 8),
        .table = rf_load_le(at + 40, 8),
        .definition = rf_load_le(at + 48, 8),
        .wall_ms = rf_load_le(at + 56, 8),
        .n_shards = (uint32_t)rf_load_le(at + 64, 4),
        .n_files = (uint32_t)rf_load_le(at + 68, 4),
    };
    uint64_t name_size = rf_load_le(at + 72, 8);
    if (!has_valid_counts(&manifest, name_size, bytes.size)) {
        return rf_result(RF_CORRUPT);
    }
    for (uint32_t p = 0; p < manifest.n_partitions; p++) {
        manifest.incomplete[p] = (at[BITMAP_AT + p / 8] >> p % 8 & 1) != 0;
    }
    manifest.name = rf_slice(at + HEADER_SIZE, (size_t)name_size);
    manifest.lsns = rf_slice(at + HEADER_SIZE + name_size, (size_t)manifest.n_shards * 8);
    manifest.files =
        rf_slice(manifest.lsns.data + manifest.lsns.size, (size_t)manifest.n_files * RF_SST_FOOTER);
    const uint8_t   *end = manifest.files.data + manifest.files.size;
    struct rf_reader rest = rf_reader(rf_slice(end, bytes.size - (size_t)(end - at)));
    manifest.kept_since_ms = format == 1 ? manifest.wall_ms : rf_get_u64(&rest);
    if (format != 1) {
        manifest.secret = rf_get_u64(&rest);
        manifest.fixed = rf_get_bytes(&rest, rf_get_u32(&rest));
    }
    if (rest.bad || rest.rest.size != 0) {
        return rf_result(RF_CORRUPT);
    }
    *ret_manifest = manifest;
    return rf_result(RF_OK);
}

uint64_t rf_snapshot_lsn(const struct rf_snapshot_manifest *manifest, uint32_t shard)
{
    rf_assert(shard < manifest->n_shards);
    return rf_load_le(manifest->lsns.data + (size_t)shard * 8, 8);
}

struct rf_result rf_snapshot_file(const struct rf_snapshot_manifest *manifest, uint32_t index,
                                  struct rf_sst_info *ret_info)
{
    rf_assert(index < manifest->n_files);
    return rf_sst_footer_decode(manifest->files.data + (size_t)index * RF_SST_FOOTER, ret_info);
}

bool rf_snapshot_same_file(const struct rf_sst_info *a, const struct rf_sst_info *b)
{
    uint8_t footers[2][RF_SST_FOOTER];
    rf_sst_footer_encode(footers[0], a);
    rf_sst_footer_encode(footers[1], b);
    return memcmp(footers[0], footers[1], RF_SST_FOOTER) == 0;
}
