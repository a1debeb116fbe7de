#include "storage/part/index_scan.h"

#include "base/assert.h"
#include "base/mem.h"
#include "storage/part/index_walk.h"
#include "storage/part/memtable_index.h"

/* Entries that a walk visits at most: about two milliseconds on the owner thread. Another thread may have to read from the disk for each one,
 * and must still finish well within a request's timeout. */
#define VISITS_MEMTABLES 8192u
#define VISITS_OWNER 1024u
#define VISITS_OTHER 4096u
#define WALK_BYTES                                                                                 \
    (32u * 1024) /* of each part's unindexed rows, so that a small table needs no retry */

/* Memtables and files are walked separately, so that the latter can continue on another thread. */
enum { MEMTABLES, FILES, KINDS };
enum { SKIPPED, TERMS, CLASSES };

struct rf_part_query {
    struct rf_blob         *blob; /* of the operation */
    struct rf_index_scan    scan;
    uint64_t                table;
    uint64_t                epoch; /* of the dead spans, at the beginning */
    struct rf_walk_context  context;
    struct rf_scanned_part *parts;
    struct rf_scanned_file *files;
    uint32_t                n_parts, n_files;
    struct rf_buf           gaps;
    uint8_t                 causes;
    struct rf_index_walk    walks[KINDS][CLASSES];
    struct rf_result        result;
};

/* Dead spans rest on newer rows in other files. Those may be gone when a loss has ended, or when a token range has been given up and come back. */
static uint64_t epoch_of(const struct rf_tables *tables, const struct rf_store_table *table)
{
    return tables->losses.over + table->layout_changes;
}

/* ---- The state at the beginning ------------------------------------------------------------- */

static void add_gap(struct rf_part_query *query, uint64_t first, uint64_t last,
                    enum rf_gap_cause cause)
{
    if (!query->scan.by_group || (first <= query->scan.token && query->scan.token <= last)) {
        rf_span_encode(&query->gaps, (struct rf_span){first, last});
        query->causes |= (uint8_t)cause;
    }
}

static void add_losses(struct rf_part_query *query, const struct rf_losses *losses)
{
    if (losses->all) {
        add_gap(query, 0, UINT64_MAX, RF_GAP_LOSS);
    }
    for (uint32_t i = 0; i < losses->n_damages; i++) {
        if (!losses->damages[i].whole) {
            add_gap(query, losses->damages[i].first_token, losses->damages[i].last_token,
                    RF_GAP_LOSS);
        }
    }
}

/* Returns the entries of a memtable if all its rows are indexed, else NULL. */
static struct rf_entry_list *entries_of(const struct rf_memtable_indexes *indexes,
                                        uint64_t                          signature)
{
    struct rf_memtable_index *index = rf_memtable_index_find(indexes, signature);
    return index == NULL || index->is_walking ? NULL : &index->entries;
}

static bool has_rows(const struct rf_memtable *memtable)
{
    return memtable != NULL && rf_memtable_rows(memtable) != 0;
}

/* Takes the part's files, and notes what it lacks. @param unindexed the cause of a gap for rows without entries */
static void take_part(struct rf_part_query *query, const struct rf_part *part,
                      enum rf_gap_cause unindexed)
{
    uint64_t                signature = query->scan.signature;
    struct rf_scanned_part *taken = &query->parts[query->n_parts++];
    *taken = (struct rf_scanned_part){.part = part, .files = &query->files[query->n_files]};
    add_losses(query, &part->losses);
    if (part->instance != NULL ||
        (has_rows(part->active) && entries_of(part->indexing.active, signature) == NULL) ||
        (has_rows(part->frozen) && entries_of(part->indexing.frozen, signature) == NULL)) {
        add_gap(query, 0, UINT64_MAX, unindexed);
    }
    for (uint32_t i = 0; i < part->n_files; i++) {
        struct rf_file_bounds bounds = part->bounds[i];
        if (query->scan.by_group && query->scan.token - bounds.first_token > bounds.width) {
            continue;
        }
        struct rf_scanned_file *file = &taken->files[taken->n_files++];
        *file = (struct rf_scanned_file){.data = part->files[i], .bounds = bounds};
        file->data->refs++;
        file->index = rf_index_files_find(file->data->indexes, signature);
        if (file->index == NULL) {
            add_gap(query, bounds.first_token, bounds.first_token + bounds.width, unindexed);
            continue;
        }
        file->index->refs++;
        if (file->index->dead_epoch == query->epoch) {
            file->dead_spans = rf_blob_take(file->index->dead_spans);
        }
    }
    query->n_files += taken->n_files;
}

static bool take_parts(struct rf_part_query *query, struct rf_tables *tables,
                       struct rf_store_table *table, const struct rf_table_index *index)
{
    const struct rf_home *home = tables->place->home;
    uint32_t              first = tables->place->shard, end = home->identity.n_partitions;
    uint32_t              n_parts = 0, n_files = 0;
    if (query->scan.by_group) {
        first = rf_partition_of(home, query->scan.token);
        end = first + 1;
        rf_assert(rf_shard_of(home, first) == tables->place->shard);
    }
    for (uint32_t p = first; p < end; p += home->config.n_shards) {
        rf_part_index_rows(tables, &table->parts[p], WALK_BYTES);
        n_parts++;
        n_files += table->parts[p].n_files;
    }
    query->parts = RF_NEW_ARRAY(struct rf_scanned_part, n_parts + 1);
    query->files = RF_NEW_ARRAY(struct rf_scanned_file, n_files + 1);
    if (query->parts == NULL || query->files == NULL) {
        return false;
    }
    enum rf_gap_cause unindexed = rf_guard_is_off(index->plugin) ? RF_GAP_PLUGIN : RF_GAP_BUILDING;
    for (uint32_t p = first; p < end; p += home->config.n_shards) {
        take_part(query, &table->parts[p], unindexed);
    }
    return true;
}

/* ---- Walks ---------------------------------------------------------------------------------- */

static bool has_class(uint32_t class, uint64_t n_entries, uint64_t n_skipped)
{
    return class == SKIPPED ? n_skipped != 0 : n_entries != n_skipped;
}

static bool prepare_memtables(struct rf_part_query       *query, uint32_t class,
                              const struct rf_index_scan *range)
{
    struct rf_index_walk *walk = &query->walks[MEMTABLES][class];
    walk->is_over = true;
    for (uint32_t i = 0; i < 2 * query->n_parts; i++) {
        const struct rf_scanned_part *taken = &query->parts[i / 2];
        const struct rf_part         *part = taken->part;
        struct rf_entry_list         *list = entries_of(
            i % 2 == 0 ? part->indexing.active : part->indexing.frozen, query->scan.signature);
        if (list == NULL || !has_class(class, list->n, list->n_skipped)) {
            continue;
        }
        if (walk->is_over &&
            !rf_index_walk_init(walk, &query->context, range, 2 * query->n_parts)) {
            return false;
        }
        rf_index_walk_add_memtable(walk, taken, list);
    }
    return true;
}

static bool prepare_files(struct rf_part_query       *query, uint32_t class,
                          const struct rf_index_scan *range)
{
    struct rf_index_walk *walk = &query->walks[FILES][class];
    walk->is_over = true;
    for (const struct rf_scanned_part *part = query->parts; part < query->parts + query->n_parts;
         part++) {
        for (const struct rf_scanned_file *file = part->files; file < part->files + part->n_files;
             file++) {
            if (file->index == NULL ||
                !has_class(class, file->index->n_entries, file->index->n_skipped)) {
                continue;
            }
            if (walk->is_over &&
                !rf_index_walk_init(walk, &query->context, range, query->n_files)) {
                return false;
            }
            rf_index_walk_add_file(walk, part, file);
        }
    }
    return true;
}

/* Returns RF_PENDING if the walks through the files are not over. */
static struct rf_result walk_on_owner(struct rf_part_query *query)
{
    const struct rf_index_scan ranges[CLASSES] = {
        [SKIPPED] = {.limit = RF_SKIPPED_MAX + 1,
                     .low = rf_class_cut(RF_POSITION_SKIPPED),
                     .high = rf_class_cut(RF_POSITION_TERM)},
        [TERMS] = query->scan};
    bool is_over = true;
    for (uint32_t class = 0; class < CLASSES; class ++) {
        struct rf_index_walk *files = &query->walks[FILES][class];
        if (!prepare_memtables(query, class, &ranges[class]) ||
            !prepare_files(query, class, &ranges[class])) {
            return rf_result(RF_NO_MEMORY);
        }
        RF_TRY(rf_index_walk_run(&query->walks[MEMTABLES][class], VISITS_MEMTABLES));
        struct rf_result walked = rf_index_walk_run(files, VISITS_OWNER);
        RF_TRY(walked.rc == RF_PENDING ? rf_result(RF_OK) : walked);
        is_over = is_over && files->is_over;
    }
    return rf_result(is_over ? RF_OK : RF_PENDING);
}

struct rf_result rf_part_query_begin(struct rf_tables *tables, const struct rf_store_op *op,
                                     struct rf_part_query **ret_query)
{
    struct rf_store_table *table = rf_tables_find(tables, op->table);
    struct rf_index_scan   scan;
    RF_TRY(rf_result(rf_index_scan_decode(op->as.query.scan, &scan) ? RF_OK : RF_CORRUPT));
    struct rf_part_query *query = RF_NEW(struct rf_part_query);
    RF_TRY(rf_result(query == NULL ? RF_NO_MEMORY : RF_OK));
    query->blob = rf_blob_take(op->as.query.blob);
    query->scan = scan;
    query->table = op->table;
    query->epoch = epoch_of(tables, table);
    query->context =
        (struct rf_walk_context){.groups = table->policy.groups,
                                 .seed = op->as.query.seed,
                                 .token = scan.token,
                                 .by_group = scan.by_group,
                                 .confirmed_ms = tables->place->confirmed_ms,
                                 .on_owner = true,
                                 .cache = tables->block_cache,
                                 .block = {.cached_only = true, .cache = tables->block_cache}};
    const struct rf_table_index *index = rf_index_set_find(table->policy.indexes, scan.signature);
    if (index == NULL || index->by_group != scan.by_group) {
        add_gap(query, 0, UINT64_MAX,
                rf_index_set_lacks_plugin(table->policy.indexes) ? RF_GAP_PLUGIN : RF_GAP_BUILDING);
    } else {
        query->result = take_parts(query, tables, table, index) ? walk_on_owner(query)
                                                                : rf_result(RF_NO_MEMORY);
    }
    rf_sst_block_offer(&query->context.block, tables->block_cache);
    *ret_query = query;
    return rf_result(query->result.rc == RF_PENDING ? RF_PENDING : RF_OK);
}

void rf_part_query_run(struct rf_part_query *query)
{
    rf_assert(query->result.rc == RF_PENDING);
    rf_sst_block_fini(&query->context.block);
    query->context.block.for_cache = query->context.cache != NULL;
    query->context.on_owner = false;
    query->result = rf_result(RF_OK);
    for (uint32_t class = 0; class < CLASSES && rf_ok(query->result); class ++) {
        query->result = rf_index_walk_run(&query->walks[FILES][class], VISITS_OTHER);
    }
}

/* ---- The result ----------------------------------------------------------------------------- */

static void keep_dead_spans(const struct rf_index_walk *walk, uint64_t epoch)
{
    for (const struct rf_walk_source *source = walk->sources;
         walk->n_sources != 0 && source < walk->sources + walk->n_sources; source++) {
        struct rf_index_file *file = source->file->index;
        struct rf_slice       learned = rf_buf_slice(&source->learned);
        struct rf_dead_span   span;
        while (!source->learned.failed && rf_dead_spans_next(&learned, &span)) {
            if (file->dead_epoch != epoch) {
                rf_blob_drop(file->dead_spans);
                file->dead_spans = NULL;
                file->dead_epoch = epoch;
            }
            rf_dead_spans_add(&file->dead_spans, span);
        }
    }
}

static struct rf_index_result result_of(const struct rf_part_query *query, uint32_t kind)
{
    const struct rf_index_walk *terms = &query->walks[kind][TERMS];
    struct rf_slice             far = query->scan.reverse ? query->scan.low : query->scan.high;
    return (struct rf_index_result){.limit = query->scan.limit,
                                    .reverse = query->scan.reverse,
                                    .reach =
                                        terms->reach.size == 0 ? far : rf_buf_slice(&terms->reach),
                                    .skipped = rf_buf_slice(&query->walks[kind][SKIPPED].found),
                                    .entries = rf_buf_slice(&terms->found)};
}

bool rf_part_query_answer(struct rf_tables *tables, struct rf_part_query *query,
                          struct rf_store_done *done)
{
    struct rf_store_table *table = rf_tables_find(tables, query->table);
    struct rf_index_file  *failed = NULL;
    rf_assert(query->result.rc != RF_PENDING);
    /* Cache the Bloom filters and blocks that the thread pool has read. */
    rf_sst_block_offer(&query->context.block, tables->block_cache);
    for (uint32_t class = 0; class < CLASSES; class ++) {
        const struct rf_index_walk *walk = &query->walks[FILES][class];
        failed = walk->failed != NULL ? walk->failed : failed;
        if (query->epoch == epoch_of(tables, table)) {
            keep_dead_spans(walk, query->epoch);
        }
    }
    if (failed != NULL) {
        failed->is_corrupt = true;
        add_gap(query, 0, UINT64_MAX, RF_GAP_BUILDING);
    } else if (!rf_ok(query->result)) {
        return false;
    } else if (query->walks[MEMTABLES][SKIPPED].reach.size != 0 ||
               query->walks[FILES][SKIPPED].reach.size != 0) {
        add_gap(query, 0, UINT64_MAX, RF_GAP_SKIPPED);
    }
    struct rf_index_result memtables = result_of(query, MEMTABLES), files = result_of(query, FILES);
    files.gaps = rf_buf_slice(&query->gaps);
    files.causes = query->causes;
    done->as.query.result =
        query->gaps.failed ? NULL : rf_index_results_join(&memtables, &files, true);
    done->status = done->as.query.result == NULL ? RF_STORE_FAILED : RF_STORE_FOUND;
    return failed != NULL;
}

void rf_part_query_free(struct rf_part_query *query)
{
    if (query == NULL) {
        return;
    }
    for (uint32_t i = 0; i < KINDS * CLASSES; i++) {
        rf_index_walk_fini(&query->walks[i / CLASSES][i % CLASSES]);
    }
    rf_sst_block_fini(&query->context.block);
    for (uint32_t i = 0; i < query->n_files; i++) {
        rf_blob_drop(query->files[i].dead_spans);
        rf_index_file_drop(query->files[i].index);
        rf_data_file_drop(query->files[i].data);
    }
    rf_mem_free(query->files);
    rf_mem_free(query->parts);
    rf_buf_fini(&query->gaps);
    rf_blob_drop(query->blob);
    rf_mem_free(query);
}

/* ---- For operators -------------------------------------------------------------------------- */

static void add_memtable_status(const struct rf_memtable         *memtable,
                                const struct rf_memtable_indexes *indexes, uint64_t signature,
                                struct rf_index_status *sum)
{
    const struct rf_memtable_index *index = rf_memtable_index_find(indexes, signature);
    uint64_t                        rows = memtable == NULL ? 0 : rf_memtable_rows(memtable);
    sum->rows += rows;
    if (index == NULL) {
        sum->unindexed_rows += rows;
        return;
    }
    if (index->is_walking) {
        sum->unindexed_rows += rows > index->walked_rows ? rows - index->walked_rows : 1;
    }
    sum->entries += index->entries.n;
    sum->skipped_items += index->entries.n_skipped;
}

void rf_part_add_index_status(const struct rf_part *part, uint64_t signature,
                              struct rf_index_status *sum)
{
    add_memtable_status(part->active, part->indexing.active, signature, sum);
    add_memtable_status(part->frozen, part->indexing.frozen, signature, sum);
    if (part->instance != NULL) { /* its rows are moving into files, and are not counted yet */
        sum->rows++;
        sum->unindexed_rows++;
    }
    for (uint32_t i = 0; i < part->n_files; i++) {
        const struct rf_data_file  *data = part->files[i];
        const struct rf_index_file *file = rf_index_files_find(data->indexes, signature);
        sum->rows += rf_sst_info(data->sst)->rows;
        if (file == NULL) {
            sum->unindexed_rows += rf_sst_info(data->sst)->rows;
            sum->is_stalled = sum->is_stalled || data->index_retry_at_ms != 0;
            continue;
        }
        sum->entries += file->n_entries;
        sum->skipped_items += file->n_skipped;
        sum->file_bytes += rf_sst_info(file->sst)->file_size;
    }
}
