#include "storage/part/index_walk.h"

#include "base/assert.h"
#include "base/mem.h"
#include "format/codec.h"

#define SPAN_MIN 4u /* stale entries in a row that are worth a dead span */

/* ---- Life --------------------------------------------------------------------------------- */

bool rf_index_walk_init(struct rf_index_walk *walk, struct rf_walk_context *context,
                        const struct rf_index_scan *scan, uint32_t max_sources)
{
    *walk = (struct rf_index_walk){.context = context,
                                   .reverse = scan->reverse,
                                   .limit = scan->limit,
                                   .term = scan->term,
                                   .far = scan->reverse ? scan->low : scan->high};
    rf_buf_set(&walk->reach, scan->reverse ? scan->high : scan->low);
    /* Only the sources that are added are cleared. */
    walk->sources = rf_mem_realloc(NULL, max_sources * sizeof(*walk->sources));
    walk->heap = RF_NEW_ARRAY(struct rf_walk_source *, max_sources);
    return walk->sources != NULL && walk->heap != NULL && !walk->reach.failed;
}

void rf_index_walk_fini(struct rf_index_walk *walk)
{
    for (uint32_t i = 0; i < walk->n_sources; i++) {
        rf_buf_fini(&walk->sources[i].stale_from);
        rf_buf_fini(&walk->sources[i].stale_to);
        rf_buf_fini(&walk->sources[i].learned);
    }
    rf_mem_free(walk->sources);
    rf_mem_free((void *)walk->heap);
    rf_buf_fini(&walk->found);
    rf_buf_fini(&walk->reach);
}

void rf_index_walk_add_memtable(struct rf_index_walk *walk, const struct rf_scanned_part *part,
                                struct rf_entry_list *list)
{
    walk->sources[walk->n_sources++] = (struct rf_walk_source){.part = part, .list = list};
}

/* Does one dead span cover all terms of the file? Opening the file would cost two seeks: to the span, and past it.
 * Such a span has absorbed the others, so only the first one is checked. */
static bool is_all_stale(const struct rf_scanned_file *file, uint64_t token)
{
    if (file->dead_spans == NULL) {
        return false;
    }
    struct rf_slice     spans = rf_slice(file->dead_spans->data, file->dead_spans->size);
    struct rf_dead_span span;
    return rf_dead_spans_next(&spans, &span) && span.token == token &&
           rf_slice_cmp(span.first, file->index->first) <= 0 &&
           rf_slice_cmp(span.last, file->index->last) >= 0;
}

/* May the file have current entries in the walk's range, by its bounds? */
static bool overlaps(const struct rf_index_walk *walk, const struct rf_scanned_file *scanned)
{
    const struct rf_index_file *file = scanned->index;
    struct rf_slice             near = rf_buf_slice(&walk->reach);
    if (near.data[0] == RF_POSITION_SKIPPED) {
        return file->n_skipped != 0;
    }
    return file->first.size != 0 &&
           rf_slice_cmp(file->first, walk->reverse ? near : walk->far) < 0 &&
           rf_slice_cmp(file->last, walk->reverse ? walk->far : near) >= 0 &&
           !is_all_stale(scanned, walk->context->token);
}

/* Asks the file's Bloom filter, which rules most files out if the range has only one term. */
static enum rf_sst_probe probe_term(const struct rf_index_walk   *walk,
                                    const struct rf_scanned_file *file)
{
    struct rf_walk_context *context = walk->context;
    return walk->term.size == 0
               ? RF_SST_MAYBE
               : rf_sst_probe(file->index->sst, &context->block, context->token, walk->term,
                              rf_sst_key_hash(context->token, walk->term));
}

void rf_index_walk_add_file(struct rf_index_walk *walk, const struct rf_scanned_part *part,
                            const struct rf_scanned_file *file)
{
    enum rf_sst_probe probe = overlaps(walk, file) ? probe_term(walk, file) : RF_SST_ABSENT;
    if (probe != RF_SST_ABSENT) {
        walk->sources[walk->n_sources++] = (struct rf_walk_source){
            .part = part, .file = file, .needs_probe = probe == RF_SST_UNKNOWN};
    }
}

/* ---- Runs of stale entries ------------------------------------------------------------------ */

static void extend_run(struct rf_walk_source *source, struct rf_slice from, struct rf_slice to,
                       uint64_t n)
{
    if (source->n_stale == 0) {
        rf_buf_set(&source->stale_from, from);
    }
    rf_buf_set(&source->stale_to, to);
    source->n_stale += n;
}

static void end_run(const struct rf_index_walk *walk, struct rf_walk_source *source)
{
    if (source->has_new_stale && source->n_stale >= SPAN_MIN && !source->stale_from.failed &&
        !source->stale_to.failed) {
        struct rf_slice from = rf_buf_slice(&source->stale_from);
        struct rf_slice to = rf_buf_slice(&source->stale_to);
        rf_dead_span_encode(&source->learned,
                            &(struct rf_dead_span){.token = walk->context->token,
                                                   .n_entries = source->n_stale,
                                                   .first = walk->reverse ? to : from,
                                                   .last = walk->reverse ? from : to});
    }
    source->n_stale = 0;
    source->has_new_stale = false;
}

/* ---- Sources -------------------------------------------------------------------------------- */

static void set_entry(const struct rf_index_walk *walk, struct rf_walk_source *source,
                      struct rf_index_entry entry)
{
    source->entry = entry;
    source->has_ended = entry.token != walk->context->token ||
                        !rf_position_is_before(entry.position, walk->far, walk->reverse);
}

static void set_node(const struct rf_index_walk *walk, struct rf_walk_source *source,
                     struct rf_entry_node *node)
{
    source->node = node;
    source->has_ended = node == NULL;
    if (node != NULL) {
        set_entry(walk, source, rf_entry_of(node));
    }
}

static struct rf_result seek_file(struct rf_index_walk *walk, struct rf_walk_source *source,
                                  struct rf_slice cut)
{
    const struct rf_walk_context *context = walk->context;
    const struct rf_sst_walk      from = {.token = context->token,
                                          .key = cut,
                                          .reverse = walk->reverse,
                                          .cached_only = context->on_owner,
                                          .cache = context->on_owner ? context->cache : NULL};
    if (source->iter != NULL) {
        rf_sst_iter_fini(source->iter);
    } else if ((source->iter = rf_mem_realloc(NULL, sizeof(*source->iter))) == NULL) {
        return rf_result(RF_NO_MEMORY);
    }
    return rf_sst_seek_group(source->file->index->sst, &from, source->iter);
}

static void find_span(const struct rf_index_walk *walk, struct rf_walk_source *source,
                      struct rf_slice cut)
{
    if (!rf_dead_spans_find(source->file->dead_spans, walk->context->token, cut, walk->reverse,
                            &source->ahead)) {
        source->ahead.n_entries = 0;
    }
}

/* Takes the entry under the file's iterator, after seeking past dead spans. @param read the result of moving the iterator */
static struct rf_result settle(struct rf_index_walk *walk, struct rf_walk_source *source,
                               struct rf_result read)
{
    while (rf_ok(read)) {
        source->has_ended = source->iter->end;
        if (!source->has_ended) {
            set_entry(walk, source, rf_index_entry_of_row(source->iter->token, &source->iter->row));
        }
        const struct rf_dead_span *span = &source->ahead;
        struct rf_slice            from = walk->reverse ? span->last : span->first;
        struct rf_slice            to = walk->reverse ? span->first : span->last;
        if (source->has_ended || span->n_entries == 0 ||
            rf_scan_order(source->entry.position, from, walk->reverse) < 0) {
            return read;
        }
        struct rf_cut behind;
        rf_cut_set(&behind, to, !walk->reverse);
        source->has_new_stale = source->has_new_stale || source->n_stale != 0; /* they join */
        extend_run(source, from, to, span->n_entries);
        find_span(walk, source, rf_cut_slice(&behind));
        read = seek_file(walk, source, rf_cut_slice(&behind));
    }
    bool is_unreadable = read.rc == RF_CORRUPT || read.rc == RF_IO_ERROR;
    walk->failed = is_unreadable ? source->file->index : NULL;
    return read;
}

static struct rf_result open_source(struct rf_index_walk *walk, struct rf_walk_source *source)
{
    struct rf_slice cut = rf_buf_slice(&walk->reach);
    source->is_open = true;
    if (source->file == NULL) {
        set_node(walk, source,
                 rf_entry_list_seek(source->list, walk->context->token, cut, walk->reverse));
        return rf_result(RF_OK);
    }
    enum rf_sst_probe probe = source->needs_probe ? probe_term(walk, source->file) : RF_SST_MAYBE;
    if (probe != RF_SST_MAYBE) {
        source->has_ended = probe == RF_SST_ABSENT;
        return rf_result(source->has_ended ? RF_OK : RF_PENDING);
    }
    find_span(walk, source, cut);
    return settle(walk, source, seek_file(walk, source, cut));
}

static struct rf_result advance(struct rf_index_walk *walk, struct rf_walk_source *source)
{
    if (source->list != NULL) {
        set_node(walk, source, rf_entry_list_next(source->list, source->node, walk->reverse));
        return rf_result(RF_OK);
    }
    return settle(walk, source, rf_sst_next(source->iter));
}

/* Iterators borrow blocks from the cache, so it is offered nothing before all of them are done. */
static void close_sources(struct rf_index_walk *walk)
{
    for (uint32_t i = 0; i < walk->n_sources; i++) {
        struct rf_walk_source *source = &walk->sources[i];
        end_run(walk, source);
        if (source->iter != NULL) {
            rf_sst_block_offer(&source->iter->block, source->iter->block.cache);
            rf_sst_iter_fini(source->iter);
            rf_mem_free(source->iter);
            source->iter = NULL;
        }
    }
}

/* ---- Stale entries -------------------------------------------------------------------------- */

static bool has_newer(const struct rf_memtable *memtable, uint64_t token, struct rf_slice key,
                      uint64_t hlc)
{
    struct rf_row row;
    uint64_t      seq = 0;
    return memtable != NULL && rf_memtable_max_hlc(memtable) > hlc &&
           rf_memtable_get(memtable, token, key, &row, &seq) && row.version.hlc > hlc;
}

/* Returns RF_OK if another file of the part has a newer version, RF_NOT_FOUND if none is known to, or RF_PENDING. */
static struct rf_result find_newer(struct rf_walk_context      *context,
                                   const struct rf_walk_source *source, uint64_t token,
                                   struct rf_slice key)
{
    uint64_t hlc = source->entry.hlc, key_hash = rf_sst_key_hash(token, key);
    for (uint32_t i = 0; i < source->part->n_files; i++) {
        const struct rf_scanned_file *file = &source->part->files[i];
        struct rf_row                 row;
        if (file == source->file || file->bounds.max_hlc <= hlc ||
            token - file->bounds.first_token > file->bounds.width) {
            continue;
        }
        enum rf_sst_probe probe =
            rf_sst_probe(file->data->sst, &context->block, token, key, key_hash);
        struct rf_result got = probe == RF_SST_MAYBE
                                   ? rf_sst_get(file->data->sst, &context->block, token, key, &row)
                                   : rf_result(probe == RF_SST_ABSENT ? RF_NOT_FOUND : RF_PENDING);
        if (got.rc == RF_PENDING || (rf_ok(got) && row.version.hlc > hlc)) {
            return got;
        }
    }
    return rf_result(RF_NOT_FOUND);
}

/* Returns RF_OK if the source's entry is stale, RF_NOT_FOUND if it is kept, or RF_PENDING. Only rows that existed when the scan began may count:
 * the scan would not see the entry of a later one. So another thread does without the memtables. */
static struct rf_result check_stale(struct rf_walk_context      *context,
                                    const struct rf_walk_source *source)
{
    const struct rf_index_entry *entry = &source->entry;
    if (entry->expiry_ms != 0 && entry->expiry_ms <= context->confirmed_ms) {
        return rf_result(RF_OK);
    }
    struct rf_slice key = rf_position_key(entry->position);
    uint64_t        token =
        context->by_group ? context->token : rf_key_token(&context->groups, context->seed, key);
    if (context->on_owner && (has_newer(source->part->part->active, token, key, entry->hlc) ||
                              has_newer(source->part->part->frozen, token, key, entry->hlc))) {
        return rf_result(RF_OK);
    }
    return source->file == NULL ? rf_result(RF_NOT_FOUND) : find_newer(context, source, token, key);
}

/* ---- Merging -------------------------------------------------------------------------------- */

/* Of equal positions the newest comes first, so that the older ones need no check. */
static bool comes_first(const struct rf_index_walk *walk, const struct rf_walk_source *a,
                        const struct rf_walk_source *b)
{
    int order = rf_scan_order(a->entry.position, b->entry.position, walk->reverse);
    return order != 0 ? order < 0 : a->entry.hlc > b->entry.hlc;
}

static void sift_down(struct rf_index_walk *walk, uint32_t at)
{
    struct rf_walk_source *source = walk->heap[at];
    for (uint32_t child; (child = 2 * at + 1) < walk->n_heap; at = child) {
        child +=
            child + 1 < walk->n_heap && comes_first(walk, walk->heap[child + 1], walk->heap[child]);
        if (!comes_first(walk, walk->heap[child], source)) {
            break;
        }
        walk->heap[at] = walk->heap[child];
    }
    walk->heap[at] = source;
}

/* A file is opened only when the walk reaches its first entry, so that "the ten highest" reads about ten files. */
static struct rf_result fill_heap(struct rf_index_walk *walk)
{
    struct rf_slice near = rf_buf_slice(&walk->reach);
    walk->n_heap = 0;
    for (uint32_t i = 0; i < walk->n_sources; i++) {
        struct rf_walk_source      *source = &walk->sources[i];
        const struct rf_index_file *file = source->file == NULL ? NULL : source->file->index;
        if (source->has_ended) {
            continue;
        }
        source->is_open = false;
        if (source->file != NULL && near.data[0] != RF_POSITION_SKIPPED &&
            !rf_position_is_before(walk->reverse ? file->last : file->first, near, walk->reverse)) {
            source->entry = (struct rf_index_entry){
                .position = walk->reverse ? file->last : file->first, .hlc = UINT64_MAX};
        } else {
            RF_TRY(open_source(walk, source));
        }
        if (!source->has_ended) {
            walk->heap[walk->n_heap++] = source;
        }
    }
    for (uint32_t i = walk->n_heap / 2; i-- > 0;) {
        sift_down(walk, i);
    }
    return rf_result(RF_OK);
}

/* Adds the source's entry to the result, unless it is stale. Sets is_over instead if the result is full. */
static struct rf_result visit(struct rf_index_walk *walk, struct rf_walk_source *source)
{
    struct rf_slice position = source->entry.position;
    if (walk->n_found != 0 && rf_slice_eq(position, rf_slice(walk->found.data + walk->last_at,
                                                             walk->found.size - walk->last_at))) {
        end_run(walk, source);
        return advance(walk, source);
    }
    if (walk->n_found == walk->limit || walk->found.size >= RF_INDEX_SCAN_BYTES) {
        walk->is_over = true;
        return rf_result(RF_OK);
    }
    struct rf_result stale = check_stale(walk->context, source);
    if (stale.rc == RF_PENDING) {
        return stale;
    }
    if (!rf_ok(stale)) {
        end_run(walk, source);
        walk->last_at = walk->found.size + 2;
        walk->n_found++;
        rf_put_slice16(&walk->found, position);
    } else if (source->list != NULL) {
        rf_entry_list_remove(source->list, source->node);
    } else {
        extend_run(source, position, position, 1);
        source->has_new_stale = true;
    }
    return walk->found.failed ? rf_result(RF_NO_MEMORY) : advance(walk, source);
}

static struct rf_result merge(struct rf_index_walk *walk, uint32_t max_visits)
{
    RF_TRY(fill_heap(walk));
    for (uint32_t visits = 0; walk->n_heap != 0 && !walk->is_over;) {
        struct rf_walk_source *source = walk->heap[0];
        if (source->is_open) {
            /* Other sources may have the same position, so the result is complete only up to the cut before it. */
            rf_buf_set(&walk->reach, source->entry.position);
            rf_buf_append(&walk->reach, "", walk->reverse);
            if (walk->reach.failed || visits++ == max_visits) {
                return rf_result(walk->reach.failed ? RF_NO_MEMORY : RF_OK);
            }
        }
        RF_TRY(source->is_open ? visit(walk, source) : open_source(walk, source));
        if (source->has_ended) {
            walk->heap[0] = walk->heap[--walk->n_heap];
        }
        sift_down(walk, 0);
    }
    if (walk->n_heap == 0) {
        walk->is_over = true;
        rf_buf_fini(&walk->reach);
    }
    return rf_result(RF_OK);
}

struct rf_result rf_index_walk_run(struct rf_index_walk *walk, uint32_t max_visits)
{
    if (walk->is_over) {
        return rf_result(RF_OK);
    }
    struct rf_result result = merge(walk, max_visits);
    close_sources(walk);
    return result;
}
