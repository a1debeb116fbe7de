#include "storage/index/index_file.h"

#include <stdio.h>

#include "base/assert.h"
#include "base/hex.h"
#include "base/mem.h"
#include "format/codec.h"

#define INDEX_FORMAT 1u
#define BLOOM_BITS 12u /* for each term; a query for one term asks the filters of all files */
#define NAME_SIZE 54u  /* three numbers of 16 digits, two hyphens and ".idx" */

_Static_assert(RF_POSITION_MAX <= RF_SST_KEY_MAX, "a position is the key of a row");

/* ---- Names -------------------------------------------------------------------------------- */

void rf_index_file_path(const struct rf_manifest *manifest, struct rf_index_name name, uint32_t run,
                        char ret_path[RF_MANIFEST_PATH])
{
    char suffix[12] = "";
    if (run != 0) {
        snprintf(suffix, sizeof(suffix), ".%u", run);
    }
    int n = snprintf(ret_path, RF_MANIFEST_PATH, "%s/%016llx-%016llx-%016llx.idx%s", manifest->dir,
                     (unsigned long long)name.file, (unsigned long long)name.signature,
                     (unsigned long long)name.build, suffix);
    rf_assert(n > 0 && (unsigned)n < RF_MANIFEST_PATH);
}

bool rf_index_file_parse_name(const char *text, struct rf_index_name *ret_name)
{
    uint64_t numbers[3];
    uint8_t  bytes[8];
    if (strlen(text) < NAME_SIZE || strncmp(text + NAME_SIZE - 4, ".idx", 4) != 0) {
        return false;
    }
    for (size_t i = 0; i < 3; i++) {
        if (!rf_hex_read(text + 17 * i, sizeof(bytes), bytes) ||
            (i < 2 && text[17 * i + 16] != '-')) {
            return false;
        }
        numbers[i] = text[NAME_SIZE] == 0 ? __builtin_bswap64(rf_load_le(bytes, sizeof(bytes))) : 0;
    }
    *ret_name = (struct rf_index_name){numbers[0], numbers[1], numbers[2]};
    return true;
}

uint64_t rf_index_file_number(struct rf_index_name name, const struct rf_sst *data)
{
    const struct rf_sst_info *info = rf_sst_info(data);
    const uint64_t facts[] = {name.signature,    name.build,       info->file,      info->table,
                              info->rows,        info->tombstones, info->min_hlc,   info->max_hlc,
                              info->first_token, info->last_token, info->raw_bytes, info->file_size,
                              info->bloom_seed};
    uint8_t        bytes[sizeof(facts)];
    for (size_t i = 0; i < sizeof(facts) / 8; i++) {
        rf_store_le(bytes + 8 * i, facts[i], 8);
    }
    return rf_hash64(rf_slice(bytes, sizeof(bytes)), INDEX_FORMAT);
}

/* ---- Reading ------------------------------------------------------------------------------ */

/* The last row summarizes the file. */
static struct rf_result read_summary(struct rf_index_file *file)
{
    const struct rf_sst_info *info = rf_sst_info(file->sst);
    struct rf_sst_block       block = {0};
    struct rf_row             row;
    rf_sst_allow_long_keys(file->sst);
    struct rf_result got =
        rf_sst_get(file->sst, &block, info->last_token, rf_class_cut(RF_POSITION_END), &row);
    file->bounds = rf_ok(got) ? rf_blob_copy(row.value) : NULL;
    rf_sst_block_fini(&block);
    RF_TRY(got.rc == RF_NOT_FOUND ? rf_result(RF_CORRUPT) : got);
    RF_TRY(rf_result(file->bounds == NULL ? RF_NO_MEMORY : RF_OK));
    struct rf_reader reader = rf_reader(rf_slice(file->bounds->data, file->bounds->size));
    uint8_t          format = rf_get_u8(&reader);
    file->n_entries = info->rows - 1;
    file->n_skipped = rf_get_u64(&reader);
    file->sum = rf_get_u64(&reader);
    file->first = rf_get_slice16(&reader);
    file->last = rf_get_slice16(&reader);
    return rf_result(reader.bad || format != INDEX_FORMAT ? RF_CORRUPT : RF_OK);
}

struct rf_result rf_index_file_open(const struct rf_home *home, const struct rf_manifest *manifest,
                                    struct rf_index_name name, const struct rf_sst *data,
                                    struct rf_index_file **ret_file)
{
    char                  path[RF_MANIFEST_PATH];
    struct rf_index_file *file = RF_NEW(struct rf_index_file);
    RF_TRY(rf_result(file == NULL ? RF_NO_MEMORY : RF_OK));
    *file = (struct rf_index_file){.name = name, .refs = 1};
    rf_index_file_path(manifest, name, 0, path);
    struct rf_result result =
        rf_sst_open(home->config.fs, path, rf_index_file_number(name, data), &file->sst);
    result = rf_ok(result) ? read_summary(file) : result;
    if (!rf_ok(result)) {
        rf_index_file_drop(file);
        return result;
    }
    rf_sst_share_descriptor(file->sst, home->open_files);
    *ret_file = file;
    return result;
}

void rf_index_file_drop(struct rf_index_file *file)
{
    if (file != NULL && --file->refs == 0) {
        rf_sst_close(file->sst);
        rf_blob_drop(file->bounds);
        rf_blob_drop(file->dead_spans);
        rf_mem_free(file);
    }
}

struct rf_index_file *rf_index_files_find(struct rf_index_file *list, uint64_t signature)
{
    while (list != NULL && (list->name.signature != signature || list->is_corrupt)) {
        list = list->next;
    }
    return list;
}

/* ---- Writing ------------------------------------------------------------------------------ */

struct rf_result rf_index_writer_init(struct rf_index_writer *writer, struct rf_fs fs,
                                      const char *path, struct rf_sst_options options)
{
    *writer = (struct rf_index_writer){.is_temporary = options.is_temporary};
    /* A query reads one block of many files, and decompressing them would double its cost. */
    options.codec = RF_SST_NONE;
    options.bloom_bits_per_key = options.is_temporary ? 0 : BLOOM_BITS;
    options.bloom_seed = options.file;
    options.separates = options.filters_prefixes = true;
    struct rf_result removed = fs.ops->unlink(fs.context, path);
    RF_TRY(removed.rc == RF_NOT_FOUND ? rf_result(RF_OK) : removed);
    return rf_sst_writer_new(fs, path, &options, &writer->sst);
}

/* Keeps the lowest and the highest position. They are in order only within a token. */
static void note_bounds(struct rf_index_writer *writer, struct rf_slice position)
{
    if (writer->first.size == 0 || rf_slice_cmp(position, rf_buf_slice(&writer->first)) < 0) {
        rf_buf_set(&writer->first, position);
    }
    if (rf_slice_cmp(position, rf_buf_slice(&writer->last)) > 0) {
        rf_buf_set(&writer->last, position);
    }
}

struct rf_result rf_index_writer_add(struct rf_index_writer      *writer,
                                     const struct rf_index_entry *entry)
{
    struct rf_slice position = entry->position;
    struct rf_slice previous =
        entry->token == writer->token ? rf_buf_slice(&writer->previous) : rf_slice(NULL, 0);
    const struct rf_row row = {
        .version.hlc = entry->hlc, .expiry_ms = entry->expiry_ms, .key = position};
    if (rf_slice_eq(previous, position)) {
        return rf_result(RF_OK);
    }
    RF_TRY(rf_sst_writer_add(writer->sst, entry->token, &row));
    if (position.data[0] == RF_POSITION_SKIPPED) {
        writer->n_skipped++;
    } else if (!writer->is_temporary) {
        struct rf_slice term =
            rf_slice(position.data, position.size - rf_position_key(position).size);
        if (!rf_slice_starts_with(previous, term)) {
            rf_sst_writer_add_prefix(writer->sst, entry->token, term);
        }
        note_bounds(writer, position);
    }
    writer->n_entries++;
    writer->sum += rf_hash64(position, 0);
    writer->token = entry->token;
    rf_buf_set(&writer->previous, position);
    return rf_result(writer->previous.failed || writer->first.failed || writer->last.failed
                         ? RF_NO_MEMORY
                         : RF_OK);
}

static struct rf_result add_summary(struct rf_index_writer *writer)
{
    struct rf_buf *value = &writer->previous;
    rf_buf_clear(value);
    rf_put_u8(value, INDEX_FORMAT);
    rf_put_u64(value, writer->n_skipped);
    rf_put_u64(value, writer->sum);
    rf_put_slice16(value, rf_buf_slice(&writer->first));
    rf_put_slice16(value, rf_buf_slice(&writer->last));
    const struct rf_row row = {
        .version.hlc = 1, .key = rf_class_cut(RF_POSITION_END), .value = rf_buf_slice(value)};
    return value->failed ? rf_result(RF_NO_MEMORY)
                         : rf_sst_writer_add(writer->sst, writer->token, &row);
}

struct rf_result rf_index_writer_finish(struct rf_index_writer *writer)
{
    struct rf_sst_info info;
    RF_TRY(writer->is_temporary ? rf_result(RF_OK) : add_summary(writer));
    return rf_sst_writer_finish(writer->sst, &info);
}

void rf_index_writer_fini(struct rf_index_writer *writer)
{
    rf_sst_writer_free(writer->sst);
    rf_buf_fini(&writer->previous);
    rf_buf_fini(&writer->first);
    rf_buf_fini(&writer->last);
    *writer = (struct rf_index_writer){0};
}
