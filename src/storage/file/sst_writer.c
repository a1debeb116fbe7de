#include "storage/file/sst_writer.h"

#include "base/assert.h"
#include "base/hash.h"
#include "base/mem.h"
#include "format/codec.h"
#include "storage/file/bloom.h"
#include "storage/file/sst_codec.h"
#include "storage/file/sst_reader.h"
#include "storage/file/sst_rows.h"

#define BLOCK_TARGET 2048u /* raw bytes after which a block ends */
/* Zstandard finds what rows have in common only within a block. JSON documents of 1 KiB shrink to 0.29 in blocks of 4 KiB, 0.22 in
 * 16 KiB and 0.19 in 32 KiB; a look-up decompresses the whole block. */
#define ZSTD_BLOCK_TARGET (32u * 1024)
/* A section ends after so many blocks or rows, so that its index and filter take about a page each. */
#define SECTION_BLOCKS 128u
#define SECTION_ROWS 2048u
#define SECTION_MIN                                                                                \
    (64u * 1024) /* but not before so many bytes of data: each section takes 60 bytes of memory */
#define SECTION_MAX (1u << 20) /* and always after so many: they are lost with its index */
#define TRIES 8u       /* after so many incompressible blocks, only one in so many is tried */
#define RARE_TRIES 64u /* a longer run of them, after which even fewer are tried */
/* The footer, and the headers and entries that one more row can add if it begins a block and a section. */
#define END_BYTES 768u
#define LARGEST_BYTES 640u       /* the list of the largest groups */
#define WRITE_SIZE (256u * 1024) /* bytes per call; the disk begins to write them at once */

struct rf_sst_writer {
    struct rf_fs             fs;
    struct rf_file           file;
    struct rf_sst_options    options;
    struct rf_sst_info       info;
    struct rf_buf            out;                         /* blocks that are not written yet */
    uint64_t                 written;                     /* file offset of out's first byte */
    struct rf_buf            sections;                    /* entries of the top index */
    uint64_t                 samples[RF_SST_SAMPLES_MAX]; /* of every 2^sample_shift-th block */
    uint32_t                 n_samples, sample_shift;
    struct rf_buf            section_keys; /* separating keys for the top index */
    struct rf_largest_groups largest;
    struct rf_group_size     group; /* of the last row */
    /* The open section. */
    struct rf_buf               block_keys; /* separating keys for its index */
    struct rf_sst_section_entry section;
    uint64_t                    section_rows;
    struct rf_buf               index;
    uint64_t      newest[RF_SST_SECTION_BLOCKS]; /* highest clock value of each block */
    struct rf_buf hashes;                        /* u64 per key, for the filter */
    struct rf_sst_rows_builder rows;             /* of the open block */
    uint64_t                   block_first;      /* token */
    uint64_t                   last_token;
    uint64_t                   before_token; /* last token of the block before */
    uint32_t                   unpacked;     /* blocks in a row that could not be compressed */
};

struct rf_result rf_sst_writer_new(struct rf_fs fs, const char *path,
                                   const struct rf_sst_options *options,
                                   struct rf_sst_writer       **ret_writer)
{
    rf_assert(options->bloom_bits_per_key <= 64);
    rf_assert(options->separates || !options->grouped);
    struct rf_sst_writer *writer = RF_NEW(struct rf_sst_writer);
    if (writer == NULL) {
        return rf_result(RF_NO_MEMORY);
    }
    writer->fs = fs;
    writer->options = *options;
    writer->info = (struct rf_sst_info){.file = options->file,
                                        .table = options->table,
                                        .partition = options->partition,
                                        .level = options->level,
                                        .codec = options->codec,
                                        .min_hlc = UINT64_MAX,
                                        .min_expiry_ms = UINT64_MAX,
                                        .min_dead_hlc = UINT64_MAX,
                                        .bloom_seed = options->bloom_seed,
                                        .token_seed = options->token_seed};
    writer->rows.token_seed = options->token_seed;
    unsigned flags = RF_OPEN_WRITE | RF_OPEN_CREATE | (options->uncached ? RF_OPEN_UNCACHED : 0);
    struct rf_result opened = fs.ops->open(fs.context, path, flags, &writer->file);
    if (!rf_ok(opened)) {
        rf_mem_free(writer);
        return opened;
    }
    *ret_writer = writer;
    return rf_result(RF_OK);
}

static uint64_t offset_of_next(const struct rf_sst_writer *writer)
{
    return writer->written + writer->out.size;
}

/* Writes whole multiples of `unit` bytes. For aligned writes the kernel takes a few large pages instead of many small ones. */
static struct rf_result push_out(struct rf_sst_writer *writer, size_t unit)
{
    struct rf_slice bytes = rf_slice(writer->out.data, writer->out.size / unit * unit);
    if (bytes.size == 0) {
        return rf_result(RF_OK);
    }
    RF_TRY(writer->fs.ops->pwrite(writer->fs.context, writer->file, bytes, writer->written));
    if (unit == WRITE_SIZE && !writer->options.is_temporary) { /* else the file is synced next */
        RF_TRY(writer->fs.ops->push_out(writer->fs.context, writer->file, writer->written,
                                        bytes.size));
    }
    writer->written += bytes.size;
    rf_buf_consume(&writer->out, bytes.size);
    return rf_result(RF_OK);
}

/* Compresses into the output if that saves an eighth or more; returns the size, 0: no. A table of images or encrypted values has
 * nothing to save: after some such blocks only every eighth is tried, later every 64th. */
static uint32_t compress(struct rf_sst_writer *writer, struct rf_slice raw, uint8_t *to)
{
    uint32_t every = writer->unpacked < TRIES        ? 1
                     : writer->unpacked < RARE_TRIES ? TRIES
                                                     : RARE_TRIES;
    bool     tries = writer->info.n_blocks % every == 0;
    if (writer->options.codec == RF_SST_NONE || raw.size < 64 || !tries) {
        return 0;
    }
    size_t n = rf_sst_compress(writer->options.codec, raw, to, raw.size - raw.size / 8);
    writer->unpacked = n == 0 ? writer->unpacked + 1 : 0;
    return (uint32_t)n;
}

/* Seals the block whose payload stands behind the room for its header at the output's end. */
static struct rf_result seal_block(struct rf_sst_writer *writer, struct rf_sst_block_head head,
                                   uint32_t *ret_size)
{
    head.file = writer->options.file;
    head.offset = offset_of_next(writer);
    rf_assert(head.stored_size != 0);
    rf_assert(head.stored_size <= head.raw_size);
    rf_sst_block_seal(writer->out.data + writer->out.size, &head);
    *ret_size = RF_SST_BLOCK_HEADER + head.stored_size;
    writer->out.size += *ret_size;
    return push_out(writer, WRITE_SIZE);
}

/* Appends a block that is never compressed. */
static struct rf_result put_block(struct rf_sst_writer *writer, enum rf_sst_kind kind,
                                  struct rf_slice raw, uint32_t *ret_size)
{
    uint8_t *block = rf_buf_reserve(&writer->out, RF_SST_BLOCK_HEADER + raw.size);
    if (block == NULL || raw.size > UINT32_MAX) {
        return rf_result(RF_NO_MEMORY);
    }
    memcpy(block + RF_SST_BLOCK_HEADER, raw.data, raw.size);
    struct rf_sst_block_head head = {.kind = kind,
                                     .codec = RF_SST_NONE,
                                     .stored_size = (uint32_t)raw.size,
                                     .raw_size = (uint32_t)raw.size};
    return seal_block(writer, head, ret_size);
}

/* Appends a data block: the directory as it is, the body compressed if that is worth it. */
static struct rf_result put_rows(struct rf_sst_writer *writer, uint32_t *ret_size)
{
    struct rf_slice body = rf_buf_slice(&writer->rows.body);
    size_t          most = rf_sst_rows_directory_max(&writer->rows) + body.size;
    uint8_t        *block = rf_buf_reserve(&writer->out, RF_SST_BLOCK_HEADER + most);
    if (block == NULL || most > UINT32_MAX) {
        return rf_result(RF_NO_MEMORY);
    }
    size_t   directory = rf_sst_rows_directory(&writer->rows, block + RF_SST_BLOCK_HEADER);
    uint8_t *to = block + RF_SST_BLOCK_HEADER + directory;
    uint32_t packed = compress(writer, body, to);
    if (packed == 0) {
        memcpy(to, body.data, body.size);
    }
    struct rf_sst_block_head head = {
        .kind = RF_SST_DATA,
        .codec = packed == 0 ? RF_SST_NONE : writer->options.codec,
        .stored_size = (uint32_t)(directory + (packed == 0 ? body.size : packed)),
        .raw_size = (uint32_t)(directory + body.size),
    };
    writer->info.raw_bytes += head.raw_size;
    return seal_block(writer, head, ret_size);
}

static uint64_t min_of(uint64_t a, uint64_t b)
{
    return a < b ? a : b;
}

static uint64_t max_of(uint64_t a, uint64_t b)
{
    return a > b ? a : b;
}

/* Appends the filter of the open section. */
static struct rf_result put_bloom(struct rf_sst_writer *writer)
{
    uint64_t n = writer->hashes.size / 8;
    size_t   size = rf_bloom_size(n, writer->options.bloom_bits_per_key);
    uint8_t *bits = writer->hashes.failed ? NULL : rf_mem_alloc(size);
    if (bits == NULL) {
        return rf_result(RF_NO_MEMORY);
    }
    rf_assert(n == writer->section_rows || writer->options.grouped ||
              writer->options.filters_prefixes);
    for (uint64_t i = 0; i < n; i++) {
        rf_bloom_add(bits, size, rf_load_le(writer->hashes.data + 8 * i, 8));
    }
    struct rf_result result =
        put_block(writer, RF_SST_BLOOM, rf_slice(bits, size), &writer->section.filter_size);
    writer->info.bloom_size += writer->section.filter_size;
    rf_mem_free(bits);
    return result;
}

/* Appends to the index the highest clock value of each group of blocks, and then the age of each block. */
static void put_versions(struct rf_sst_writer *writer)
{
    struct rf_sst_section_entry *section = &writer->section;
    uint64_t                     groups[RF_SST_SECTION_BLOCKS / RF_SST_GROUP] = {0};
    for (uint32_t i = 0; i < section->n_blocks; i++) {
        groups[i / RF_SST_GROUP] = max_of(groups[i / RF_SST_GROUP], writer->newest[i]);
        section->newest = max_of(section->newest, writer->newest[i]);
    }
    for (uint32_t i = 0; i < rf_sst_n_groups(section->n_blocks); i++) {
        rf_put_u64(&writer->index, groups[i]);
    }
    for (uint32_t i = 0; i < section->n_blocks; i++) {
        rf_put_u8(&writer->index, rf_sst_age_encode(rf_hlc_ms(groups[i / RF_SST_GROUP]) -
                                                    rf_hlc_ms(writer->newest[i])));
        writer->newest[i] = 0;
    }
}

static struct rf_result end_section(struct rf_sst_writer *writer)
{
    struct rf_sst_section_entry *section = &writer->section;
    uint8_t                      entry[RF_SST_SECTION_ENTRY];
    put_versions(writer);
    rf_buf_append_slice(&writer->index, rf_buf_slice(&writer->block_keys));
    rf_buf_clear(&writer->block_keys);
    RF_TRY(rf_result(writer->index.failed ? RF_NO_MEMORY : RF_OK));
    RF_TRY(put_block(writer, RF_SST_INDEX, rf_buf_slice(&writer->index), &section->index_size));
    if (writer->options.bloom_bits_per_key != 0) {
        RF_TRY(put_bloom(writer));
    }
    rf_sst_section_put(entry, section);
    rf_buf_append(&writer->sections, entry, sizeof(entry));
    *section = (struct rf_sst_section_entry){0};
    writer->section_rows = 0;
    rf_buf_clear(&writer->index);
    rf_buf_clear(&writer->hashes);
    return rf_result(writer->sections.failed ? RF_NO_MEMORY : RF_OK);
}

static bool is_section_full(const struct rf_sst_writer *writer)
{
    const struct rf_sst_section_entry *section = &writer->section;
    bool enough = section->n_blocks >= SECTION_BLOCKS || writer->section_rows >= SECTION_ROWS;
    return section->n_blocks == RF_SST_SECTION_BLOCKS ||
           section->data_size >= (enough ? SECTION_MIN : SECTION_MAX);
}

/* Keeps the first token of every block at first, then of every second one, and so on. */
static void sample_block(struct rf_sst_writer *writer)
{
    if (writer->info.n_blocks != (uint64_t)writer->n_samples << writer->sample_shift) {
        return;
    }
    if (writer->n_samples == RF_SST_SAMPLES_MAX) {
        writer->n_samples /= 2;
        writer->sample_shift++;
        for (size_t i = 0; i < writer->n_samples; i++) {
            writer->samples[i] = writer->samples[2 * i];
        }
    }
    writer->samples[writer->n_samples++] = writer->block_first;
}

static struct rf_result end_block(struct rf_sst_writer *writer)
{
    struct rf_sst_section_entry *section = &writer->section;
    uint8_t                      bytes[RF_SST_INDEX_ENTRY];
    struct rf_sst_index_entry    entry = {
        .first_token = writer->block_first,
        .continues = writer->info.n_blocks != 0 && writer->before_token == writer->block_first,
    };
    rf_assert(writer->rows.n != 0);
    writer->section_rows += writer->rows.n;
    RF_TRY(put_rows(writer, &entry.size));
    rf_sst_index_put(bytes, &entry);
    rf_buf_append(&writer->index, bytes, sizeof(bytes));
    if (section->n_blocks++ == 0) {
        section->first_token = entry.first_token;
        section->continues = entry.continues;
    }
    section->data_size += entry.size;
    sample_block(writer);
    writer->info.n_blocks++;
    writer->before_token = writer->last_token;
    rf_sst_rows_clear(&writer->rows);
    return is_section_full(writer) ? end_section(writer) : rf_result(RF_OK);
}

static void count_dead(struct rf_sst_info *info, const struct rf_row *row)
{
    info->tombstones++;
    info->min_dead_hlc = min_of(info->min_dead_hlc, row->version.hlc);
    info->max_dead_hlc = max_of(info->max_dead_hlc, row->version.hlc);
}

static void count_value(struct rf_sst_info *info, const struct rf_row *row)
{
    if (row->expiry_ms != 0) {
        info->expiring++;
        info->min_expiry_ms = min_of(info->min_expiry_ms, row->expiry_ms);
        info->max_expiry_ms = max_of(info->max_expiry_ms, row->expiry_ms);
    }
}

static void count_row(struct rf_sst_info *info, uint64_t token, const struct rf_row *row)
{
    if (info->rows++ == 0) {
        info->first_token = token;
    }
    info->last_token = token;
    info->min_hlc = min_of(info->min_hlc, row->version.hlc);
    info->max_hlc = max_of(info->max_hlc, row->version.hlc);
    rf_assert(info->min_hlc <= info->max_hlc);
    rf_assert(info->first_token <= info->last_token);
    if ((row->flags & (RF_ROW_TOMBSTONE | RF_ROW_MARKER)) != 0) {
        count_dead(info, row);
    } else {
        count_value(info, row);
    }
}

/* Ends the block within a token. The next one is found by the shortest beginning of its first key that lies above this one's last. */
static struct rf_result end_block_before(struct rf_sst_writer *writer, struct rf_slice key)
{
    struct rf_slice last = rf_sst_rows_last_key(&writer->rows);
    size_t          same = 0;
    while (same < last.size && same + 1 < key.size && last.data[same] == key.data[same]) {
        same++;
    }
    key.size = same + 1;
    RF_TRY(end_block(writer));
    rf_put_slice16(&writer->block_keys, key);
    if (writer->section.n_blocks == 0) {
        rf_put_slice16(&writer->section_keys, key);
    }
    return rf_result(writer->block_keys.failed || writer->section_keys.failed ? RF_NO_MEMORY
                                                                              : RF_OK);
}

static inline void add_to_filter(struct rf_sst_writer *writer, uint64_t token, struct rf_slice key)
{
    if (writer->options.bloom_bits_per_key != 0) {
        rf_put_u64(&writer->hashes,
                   rf_sst_filter_hash(rf_sst_key_hash(token, key), writer->options.bloom_seed));
    }
}

/* Recovery does not know that a table has groups. It notices each at its second row, which also stands for the first. */
static void add_to_group(struct rf_sst_writer *writer, uint64_t token, const struct rf_row *row)
{
    struct rf_group_size *group = &writer->group;
    rf_largest_count(&writer->largest, group, token, row->key, row->key.size + row->value.size);
    if (group->rows == 1 && writer->options.grouped) {
        add_to_filter(writer, token, rf_slice(NULL, 0));
    } else if (group->rows == 1) {
        group->rows *= 2;
        group->bytes *= 2;
    }
}

struct rf_result rf_sst_writer_add(struct rf_sst_writer *writer, uint64_t token,
                                   const struct rf_row *row)
{
    rf_assert(writer->info.rows == 0 || token >= writer->last_token);
    rf_assert(row->key.size >= 1);
    rf_assert(rf_row_exists(row));
    size_t size = rf_sst_rows_size(&writer->rows);
    size_t target = writer->options.codec == RF_SST_ZSTD ? ZSTD_BLOCK_TARGET : BLOCK_TARGET;
    bool   full = size >= target || writer->rows.n == RF_SST_ROWS_MAX ||
                  (size != 0 && size + row->key.size + row->value.size > 2 * target);
    bool   shares =
        token == writer->last_token && writer->info.rows != 0 && writer->options.separates;
    if (full) {
        RF_TRY(shares ? end_block_before(writer, row->key) : end_block(writer));
    }
    RF_TRY(rf_sst_rows_add(&writer->rows, token, row));
    if (writer->rows.n == 1) {
        writer->block_first = token;
    }
    if (!writer->options.filters_prefixes) {
        add_to_filter(writer, token, row->key);
    }
    if (shares || writer->options.grouped) {
        add_to_group(writer, token, row);
    }
    if (writer->hashes.failed) {
        return rf_result(RF_NO_MEMORY);
    }
    writer->last_token = token;
    uint64_t *newest = &writer->newest[writer->section.n_blocks];
    *newest = max_of(*newest, row->version.hlc);
    count_row(&writer->info, token, row);
    return rf_result(RF_OK);
}

void rf_sst_writer_add_prefix(struct rf_sst_writer *writer, uint64_t token, struct rf_slice prefix)
{
    rf_assert(writer->options.filters_prefixes && token == writer->last_token);
    add_to_filter(writer, token, prefix); /* the next row, or the end, reports a lack of memory */
}

uint64_t rf_sst_writer_bytes(const struct rf_sst_writer *writer)
{
    return offset_of_next(writer) + rf_sst_rows_size(&writer->rows);
}

uint64_t rf_sst_writer_bytes_with(const struct rf_sst_writer *writer, const struct rf_row *row)
{
    uint64_t block = rf_sst_rows_directory_max(&writer->rows) + writer->rows.body.size;
    uint64_t section = writer->index.size + writer->block_keys.size + 2 * writer->section.n_blocks +
                       (writer->hashes.size / 8 + 2) * writer->options.bloom_bits_per_key / 8;
    uint64_t top = writer->sections.size + writer->section_keys.size + 8 * writer->n_samples;
    bool has_groups = writer->options.grouped || writer->largest.n != 0 || writer->group.rows != 0;
    return offset_of_next(writer) + block + section + top + row->key.size + row->value.size +
           END_BYTES + (has_groups ? 2 * row->key.size + LARGEST_BYTES : 0);
}

static struct rf_result put_top_index(struct rf_sst_writer *writer)
{
    struct rf_buf *top = &writer->index; /* empty after the last section */
    uint32_t       size = 0;
    rf_put_u32(top, (uint32_t)(writer->sections.size / RF_SST_SECTION_ENTRY));
    rf_put_u32(top, writer->n_samples);
    rf_buf_append_slice(top, rf_buf_slice(&writer->sections));
    for (uint32_t i = 0; i < writer->n_samples; i++) {
        rf_put_u64(top, writer->samples[i]);
    }
    rf_largest_end_run(&writer->largest, &writer->group);
    if (writer->largest.n != 0) {
        writer->info.parts = RF_SST_SEPARATORS | RF_SST_LARGEST |
                             (writer->options.grouped ? RF_SST_TOKENS_IN_FILTER : 0);
        rf_buf_append_slice(top, rf_buf_slice(&writer->section_keys));
        rf_largest_encode(top, &writer->largest);
    }
    RF_TRY(rf_result(top->failed ? RF_NO_MEMORY : RF_OK));
    writer->info.index_offset = offset_of_next(writer);
    RF_TRY(put_block(writer, RF_SST_TOP_INDEX, rf_buf_slice(top), &size));
    writer->info.index_size = size;
    return rf_result(RF_OK);
}

struct rf_result rf_sst_writer_finish(struct rf_sst_writer *writer, struct rf_sst_info *ret_info)
{
    uint8_t footer[RF_SST_FOOTER];
    rf_assert(writer->info.rows >= 1);
    RF_TRY(end_block(writer));
    if (writer->section.n_blocks != 0) {
        RF_TRY(end_section(writer));
    }
    RF_TRY(put_top_index(writer));
    writer->info.file_size = offset_of_next(writer) + RF_SST_FOOTER;
    rf_assert(writer->info.n_blocks >= 1);
    rf_assert(writer->rows.n == 0);
    rf_sst_footer_encode(footer, &writer->info);
    rf_buf_append(&writer->out, footer, sizeof(footer));
    if (writer->out.failed) {
        return rf_result(RF_NO_MEMORY);
    }
    RF_TRY(push_out(writer, 1));
    if (!writer->options.is_temporary) {
        RF_TRY(writer->fs.ops->sync(writer->fs.context, writer->file));
    }
    rf_assert(writer->written == writer->info.file_size);
    *ret_info = writer->info;
    return rf_result(RF_OK);
}

void rf_sst_writer_free(struct rf_sst_writer *writer)
{
    if (writer == NULL) {
        return;
    }
    writer->fs.ops->close(writer->fs.context, writer->file);
    rf_buf_fini(&writer->out);
    rf_sst_rows_fini(&writer->rows);
    rf_buf_fini(&writer->index);
    rf_buf_fini(&writer->sections);
    rf_buf_fini(&writer->hashes);
    rf_buf_fini(&writer->block_keys);
    rf_buf_fini(&writer->section_keys);
    rf_mem_free(writer);
}
