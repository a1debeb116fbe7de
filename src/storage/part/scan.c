#include "storage/part/scan.h"

#include "base/assert.h"
#include "base/mem.h"
#include "format/codec.h"
#include "format/summary.h"
#include "storage/part/merge_rows.h"
#include "storage/part/purge.h"

/* Rows that one operation visits at most: about a millisecond on the owner thread, and 15 in another one. */
#define VISITS_OWNER 4096u
#define VISITS_OTHER 65536u
#define VISITS_OF_SEEK 16u  /* a seek takes as long as so many rows */
#define VISIT_BYTES 1024u   /* so many bytes from files take about as long as a row */
#define COPY_MAX (1u << 20) /* bytes of rows that are copied for sums, ids and summaries */
#define FAULTS_MAX 32u      /* new unreadable blocks; with more the scan fails, and notes these */

/* A block that could not be read, and was left out. */
struct fault {
    struct rf_data_file *file; /* one of the scan's */
    struct rf_sst_extent block;
    bool                 damaged; /* else the disk did not give it */
};

/* A position in the scan: right behind the row with this token and key. */
struct place {
    uint64_t      token;
    struct rf_buf key;
};

/* When blocks must be read that are not in memory, rows of the memtables are copied, and the scan runs in a thread that
 * may wait for the disk. */
struct rf_part_scan {
    struct rf_scan_op      op;
    uint64_t               table;
    uint32_t               partition;
    struct rf_table_policy policy; /* a copy: the owner may change the table's meanwhile */
    uint64_t               wall_ms;
    uint64_t               losses_over;         /* at the begin */
    uint8_t                range[RF_SPAN_SIZE]; /* the span of an operation without spans */
    struct rf_prefix_plan  plan;                /* of a listing */
    struct rf_buf          matches; /* with a plan: the tokens of the keys with the prefix */
    struct rf_slice        spans;
    uint32_t               n_spans,
        span; /* `span`: the first one that does not end before the row under the merge */
    struct rf_data_file  **files; /* those that may have rows which count */
    uint32_t               n_files;
    struct rf_cursor      *cursor; /* NULL: no instance has rows that count */
    struct rf_block_cache *cache;  /* for the listing of a group, on the owner thread; else NULL */
    struct rf_memtable    *copies; /* NULL: none */
    size_t                 copied, copied_heads; /* bytes, with and without the values */
    bool                   is_cut;               /* the memtables may have more rows behind `cut` */
    struct place           cut;
    struct fault           faults[FAULTS_MAX];
    uint32_t               n_faults;
    uint32_t               n_memtables; /* of the merge, whose sources they are before the files */
    /* What it gathered: */
    struct rf_sum   *sums;  /* one for each span; NULL: it gathers something else */
    struct rf_buf    found; /* behind the head of the blob that it becomes (begin_found) */
    struct place     last;  /* with `more`: where to go on */
    bool             more;
    uint64_t         read_bytes; /* of the rows that take_row has got, if the scan has files */
    uint64_t         max_seq;    /* of the log: highest sequence that has one of the rows */
    struct rf_result result;
};

/* ---- Rows --------------------------------------------------------------------------------- */

static void begin_found(struct rf_part_scan *scan)
{
    rf_buf_clear(&scan->found);
    rf_blob_begin(&scan->found);
}

static size_t found_size(const struct rf_part_scan *scan)
{
    size_t head = sizeof(struct rf_blob);
    return scan->found.size < head ? 0 : scan->found.size - head;
}

/* May rows come from elsewhere than the memtables? */
static bool reads_disk(const struct rf_part_scan *scan)
{
    return scan->n_files != 0 || scan->cursor != NULL;
}

static void set_place(struct place *place, uint64_t token, struct rf_slice key)
{
    place->token = token;
    rf_buf_clear(&place->key);
    rf_buf_append_slice(&place->key, key);
}

static bool is_behind(const struct place *place, const struct rf_merge_rows *merge)
{
    if (merge->token != place->token) {
        return merge->token > place->token;
    }
    int order = rf_slice_cmp(merge->row->key, rf_buf_slice(&place->key));
    return merge->reverse ? order < 0 : order > 0;
}

static inline bool is_too_low(const struct rf_scan_op *op, const struct rf_merge_rows *merge)
{
    return op->after_key.size != 0 && merge->token == op->tokens.first &&
           rf_slice_cmp(merge->row->key, op->after_key) < (op->with_key ? 0 : 1);
}

static inline bool is_too_high(const struct rf_scan_op *op, const struct rf_merge_rows *merge)
{
    return merge->token > op->tokens.last ||
           (merge->token == op->tokens.last && op->end_key.size != 0 &&
            rf_slice_cmp(merge->row->key, op->end_key) >= 0);
}

/* Is the row one that an earlier operation has visited? */
static bool is_visited(const struct rf_scan_op *op, const struct rf_merge_rows *merge)
{
    return op->reverse ? is_too_high(op, merge) : is_too_low(op, merge);
}

static bool is_past_end(const struct rf_scan_op *op, const struct rf_merge_rows *merge)
{
    return op->reverse ? is_too_low(op, merge) : is_too_high(op, merge);
}

static bool lists_group(const struct rf_scan_op *op)
{
    return rf_scan_is_listing(op) && op->tokens.first == op->tokens.last;
}

/* Is the row an expired record of an idempotency key? Nobody needs a copy: a new owner follows no ballot below it
 * (RF_STORE_FENCE_BALLOTS). Its marker would not even name the item that it belongs to. */
static bool is_over(const struct rf_part_scan *scan, const struct rf_row *row)
{
    return scan->policy.id == RF_TABLE_IDEMPOTENCY && rf_row_is_dead(row, scan->wall_ms);
}

/* As take_row, for a listing. */
static bool take_item(struct rf_part_scan *scan, const struct rf_merge_rows *merge)
{
    uint8_t       room[RF_SUMMARY_ROOM];
    struct rf_row row = *merge->row;
    scan->read_bytes += reads_disk(scan) ? rf_row_size(&row) : 0;
    if (!rf_slice_starts_with(row.key, scan->op.prefix)) {
        return true;
    }
    if (scan->plan.id != 0) {
        rf_buf_append(&scan->matches, &merge->token, sizeof(merge->token));
    }
    scan->max_seq = merge->seq > scan->max_seq ? merge->seq : scan->max_seq;
    if (rf_purge_row(&scan->policy, &row, scan->wall_ms)) {
        return true;
    }
    if (scan->op.gather == RF_GATHER_SUMMARIES) {
        row = rf_row_summary(&row, room);
    }
    size_t size = found_size(scan);
    if (size + rf_row_size(&row) <= scan->op.max_bytes ||
        (size == 0 && merge->token == scan->op.tokens.first)) {
        rf_row_encode(&scan->found, &row);
        set_place(&scan->last, merge->token, row.key);
        return true;
    }
    if (size == 0 || merge->token != scan->last.token) {
        set_place(&scan->last, merge->token, rf_slice(NULL, 0));
    }
    return false;
}

/* Adds the merge's current row to the result if its version is in the window. False: the result is full. */
static bool take_row(struct rf_part_scan *scan, const struct rf_merge_rows *merge)
{
    if (rf_scan_is_listing(&scan->op)) {
        return take_item(scan, merge);
    }
    uint64_t item = rf_item_hash(&scan->policy.groups, merge->token, merge->row->key);
    uint64_t check = rf_scan_check(&scan->op, item, merge->row);
    rf_assert(scan->span < scan->n_spans && !merge->end);
    scan->read_bytes += reads_disk(scan) ? rf_row_size(merge->row) : 0;
    /* Also of a row above the window: after a power cut, what it replaced could count again. */
    scan->max_seq = merge->seq > scan->max_seq ? merge->seq : scan->max_seq;
    if (check == 0 || is_over(scan, merge->row) ||
        rf_purge_row(&scan->policy, merge->row, scan->wall_ms)) {
        return true; /* another replica may have purged it already */
    }
    if (scan->sums != NULL) {
        rf_sum_add(&scan->sums[scan->span], (struct rf_sum){1, check});
    } else if (found_size(scan) != 0 &&
               found_size(scan) + rf_gathered_size(scan->op.gather, merge->row) >
                   scan->op.max_bytes) {
        return false;
    } else {
        rf_gather_row(&scan->found, scan->op.gather, merge->row, item, check);
        set_place(&scan->last, merge->token, merge->row->key);
    }
    return true;
}

/* Copies the row under the merge of the memtables. Rows above the window are copied, too: they replace older ones in
 * files. False: there are enough, or no memory (scan->result). */
static bool copy_row(struct rf_part_scan *scan, const struct rf_merge_rows *merge)
{
    enum rf_gather gather = scan->op.gather;
    bool           whole = gather == RF_GATHER_ROWS || gather == RF_GATHER_ITEMS;
    if (merge->row->version.hlc <= scan->op.window.from ||
        !rf_slice_starts_with(merge->row->key, scan->op.prefix)) {
        return true;
    }
    if (scan->copied > (whole ? scan->op.max_bytes : COPY_MAX) ||
        (gather == RF_GATHER_SUMMARIES && scan->copied_heads > scan->op.max_bytes)) {
        return false;
    }
    scan->copied += rf_row_size(merge->row);
    scan->copied_heads += RF_ROW_HEADER + merge->row->key.size;
    scan->result = rf_memtable_put(scan->copies, merge->token, merge->row, merge->seq);
    set_place(&scan->last, merge->token, merge->row->key);
    return rf_ok(scan->result);
}

/* ---- Merging ------------------------------------------------------------------------------ */

/* Moves the merge on to the next row that lies in a span, if there is one. */
static struct rf_result enter_span(struct rf_part_scan *scan, struct rf_merge_rows *merge,
                                   uint32_t *visits)
{
    while (!merge->end && scan->span < scan->n_spans) {
        struct rf_span span = rf_span_at(scan->spans, scan->span);
        if (merge->token > span.last) {
            scan->span++;
        } else if (merge->token >= span.first) {
            break;
        } else {
            *visits += VISITS_OF_SEEK;
            RF_TRY(rf_merge_rows_seek(merge, span.first));
        }
    }
    return rf_result(RF_OK);
}

/* Sums and listings gather little of what they read, so the size of the result does not limit their time. */
static bool has_read_enough(const struct rf_part_scan *scan, uint32_t max_visits)
{
    if (rf_scan_is_listing(&scan->op)) {
        return scan->read_bytes >= (uint64_t)max_visits * VISIT_BYTES;
    }
    return scan->sums != NULL && scan->op.max_bytes != 0 && scan->read_bytes >= scan->op.max_bytes;
}

/* Visits rows until `take` returns false, or the limit is reached: then there may be more. */
static struct rf_result visit_rows(struct rf_part_scan *scan, struct rf_merge_rows *merge,
                                   uint32_t max_visits,
                                   bool (*take)(struct rf_part_scan *,
                                                const struct rf_merge_rows *))
{
    uint32_t visits = 0;
    rf_assert(scan->span == 0 && !scan->more);
    rf_assert(max_visits > 1); /* the first row may be one that was visited before */
    RF_TRY(enter_span(scan, merge, &visits));
    while (!merge->end && scan->span < scan->n_spans && !is_past_end(&scan->op, merge) &&
           !(scan->is_cut && is_behind(&scan->cut, merge))) {
        bool taken = is_visited(&scan->op, merge) || take(scan, merge);
        scan->more = !taken || ++visits >= max_visits || has_read_enough(scan, max_visits);
        if (taken && scan->more) {
            set_place(&scan->last, merge->token, merge->row->key);
        }
        if (scan->more) {
            return scan->result;
        }
        RF_TRY(rf_merge_rows_next(merge));
        RF_TRY(enter_span(scan, merge, &visits));
    }
    if (scan->is_cut) {
        scan->more = true;
        set_place(&scan->last, scan->cut.token, rf_buf_slice(&scan->cut.key));
    }
    return scan->result;
}

/* A merge goes on behind blocks that cannot be read. Their rows are missing; judge() marks the answer. */
static bool leave_out(void *argument, uint32_t source, const struct rf_sst_extent *block,
                      enum rf_rc why)
{
    struct rf_part_scan *scan = argument;
    rf_assert(source >= scan->n_memtables && source - scan->n_memtables < scan->n_files);
    struct rf_data_file *file = scan->files[source - scan->n_memtables];
    if (rf_sst_given_up(file->sst, block)) {
        return true; /* its loss is noted already */
    }
    if (scan->n_faults == FAULTS_MAX) {
        return false;
    }
    scan->faults[scan->n_faults++] = (struct fault){file, *block, why == RF_CORRUPT};
    return true;
}

/* The key at which the sources begin. A reverse scan without an end begins above all keys. */
static struct rf_slice first_key(const struct rf_scan_op *op, uint8_t room[RF_ROW_KEY_MAX + 1])
{
    if (op->reverse && op->end_key.size == 0) {
        memset(room, UINT8_MAX, RF_ROW_KEY_MAX + 1);
        return rf_slice(room, RF_ROW_KEY_MAX + 1);
    }
    return op->reverse ? op->end_key : op->after_key;
}

/* @param memtables up to two, or NULL. @param n_files of the scan's files. @param cached_only the result is RF_PENDING
 * when blocks are not in memory. */
static struct rf_result merge_rows(struct rf_part_scan            *scan,
                                   const struct rf_memtable *const memtables[2], uint32_t n_files,
                                   bool cached_only, uint32_t max_visits,
                                   bool (*take)(struct rf_part_scan *,
                                                const struct rf_merge_rows *))
{
    const struct rf_scan_op *op = &scan->op;
    uint8_t                  room[RF_ROW_KEY_MAX + 1];
    struct rf_slice          key = first_key(op, room);
    struct rf_merge_rows     merge;
    struct rf_result         result = rf_merge_rows_init(&merge, n_files + 3);
    scan->n_memtables = 0;
    merge.may_skip = leave_out;
    merge.skip_argument = scan;
    merge.above = op->window.from;
    merge.one_token = op->tokens.first == op->tokens.last;
    merge.reverse = op->reverse;
    merge.cache = cached_only ? scan->cache : NULL;
    for (uint32_t i = 0; rf_ok(result) && i < 2; i++) {
        if (memtables[i] != NULL) {
            rf_merge_rows_add_memtable(&merge, memtables[i], op->tokens.first, key);
            scan->n_memtables++;
        }
    }
    for (uint32_t i = 0; rf_ok(result) && i < n_files; i++) {
        result =
            rf_merge_rows_add_sst(&merge, scan->files[i]->sst, op->tokens.first, key, cached_only);
    }
    if (rf_ok(result) && scan->cursor != NULL && !cached_only) {
        /* A scan of spans would else read the rows before the first one. */
        uint64_t first = scan->n_spans == 0 ? 0 : rf_span_at(scan->spans, 0).first;
        result = first > op->tokens.first
                     ? rf_merge_rows_add_cursor(&merge, scan->cursor, first, rf_slice(NULL, 0))
                     : rf_merge_rows_add_cursor(&merge, scan->cursor, op->tokens.first, key);
    }
    if (rf_ok(result)) {
        result = rf_merge_rows_start(&merge);
    }
    if (rf_ok(result)) {
        result = visit_rows(scan, &merge, max_visits, take);
    }
    rf_merge_rows_fini(&merge);
    return result;
}

void rf_part_scan_run(struct rf_part_scan *scan)
{
    const struct rf_memtable *const memtables[2] = {scan->copies};
    scan->result = merge_rows(scan, memtables, scan->n_files, false, VISITS_OTHER, take_row);
}

/* ---- Beginning ---------------------------------------------------------------------------- */

/* The first span that does not end before the token; n_spans: there is none. */
static uint32_t find_span(const struct rf_part_scan *scan, uint64_t token)
{
    uint32_t low = 0, high = scan->n_spans;
    while (low < high) {
        uint32_t middle = low + (high - low) / 2;
        bool     before = rf_span_at(scan->spans, middle).last < token;
        low = before ? middle + 1 : low;
        high = before ? high : middle;
    }
    return low;
}

/* Ids are asked for a few spans at a time, and each question would go through all recent versions. After many overwrites the rows of the
 * spans are far fewer. */
static bool prefers_rows(const struct rf_part_scan *scan, const struct rf_part *part)
{
    uint64_t versions = part->recent.end - part->recent.first;
    uint64_t rows = (part->active == NULL ? 0 : rf_memtable_rows(part->active)) +
                    (part->frozen == NULL ? 0 : rf_memtable_rows(part->frozen));
    return scan->op.gather == RF_GATHER_IDS && !reads_disk(scan) && versions > VISITS_OWNER &&
           versions > rows;
}

/* Counts the versions that came lately, without visiting rows. False: that is no answer. */
static bool count_recent(struct rf_part_scan *scan, const struct rf_recent *recent)
{
    const struct rf_scan_op *op = &scan->op;
    bool knows = op->gather == RF_GATHER_SUMS ||
                 (op->gather == RF_GATHER_IDS &&
                  !rf_has_groups(&scan->policy.groups)); /* it has tokens, and no keys */
    if (op->exact || !knows || op->after_key.size + op->end_key.size != 0 || scan->n_spans == 0 ||
        !rf_recent_has(recent, op->window)) {
        return false;
    }
    uint64_t lowest = rf_span_at(scan->spans, 0).first;
    uint64_t width = rf_span_at(scan->spans, scan->n_spans - 1).last - lowest;
    for (uint64_t n = recent->first; n != recent->end; n++) {
        const struct rf_recent_version *version = rf_recent_at(recent, n);
        if (version->token - lowest > width) { /* outside the spans, as most versions are */
            continue;
        }
        if (version->hlc <= op->window.from || version->hlc > op->window.to ||
            version->token < op->tokens.first || version->token > op->tokens.last) {
            continue;
        }
        uint32_t span = find_span(scan, version->token);
        if (span == scan->n_spans || rf_span_at(scan->spans, span).first > version->token) {
            continue;
        }
        if (scan->sums != NULL) {
            rf_sum_add(&scan->sums[span], (struct rf_sum){1, version->check});
        } else if (found_size(scan) + RF_ROW_ID_SIZE > op->max_bytes) {
            begin_found(scan);
            return false; /* only a walk in row order can be continued later */
        } else {
            rf_row_id_encode(&scan->found, (struct rf_row_id){version->token, version->hlc,
                                                              (uint32_t)version->check});
        }
    }
    scan->max_seq = recent->seq;
    return true;
}

/* May the file have rows for this scan? A file whose versions all lie below the window is not read. */
static bool is_needed(const struct rf_part_scan *scan, const struct rf_data_file *file)
{
    const struct rf_sst_info *info = rf_sst_info(file->sst);
    uint64_t                  first =
        info->first_token > scan->op.tokens.first ? info->first_token : scan->op.tokens.first;
    uint64_t last =
        info->last_token < scan->op.tokens.last ? info->last_token : scan->op.tokens.last;
    uint32_t span = find_span(scan, first);
    return info->max_hlc > scan->op.window.from && first <= last && span < scan->n_spans &&
           rf_span_at(scan->spans, span).first <= last;
}

/* RF_OK, RF_NO_MEMORY. */
static struct rf_result init(struct rf_part_scan *scan, const struct rf_part *part,
                             const struct rf_scan_op *op)
{
    scan->op = *op;
    begin_found(scan);
    rf_blob_take(scan->op.blob);
    rf_assert(op->spans.size + op->prefix.size + op->end_key.size + op->items.size == 0 ||
              op->blob != NULL);
    if (op->window.to == 0) {
        scan->op.window = RF_WINDOW_ALL;
    }
    rf_store_le(scan->range, op->tokens.first, 8);
    rf_store_le(scan->range + 8, op->tokens.last, 8);
    scan->spans = op->spans.size != 0 ? op->spans : rf_slice(scan->range, RF_SPAN_SIZE);
    scan->spans = scan->plan.id != 0 ? rf_buf_slice(&scan->plan.spans) : scan->spans;
    scan->n_spans = (uint32_t)(scan->spans.size / RF_SPAN_SIZE);
    scan->files = RF_NEW_ARRAY(struct rf_data_file *, part->n_files + 1);
    if (op->gather == RF_GATHER_SUMS) {
        scan->sums = RF_NEW_ARRAY(struct rf_sum, scan->n_spans);
    }
    if (scan->files == NULL || (op->gather == RF_GATHER_SUMS && scan->sums == NULL)) {
        return rf_result(RF_NO_MEMORY);
    }
    for (uint32_t i = 0; i < part->n_files; i++) {
        if (is_needed(scan, part->files[i])) {
            part->files[i]->refs++;
            scan->files[scan->n_files++] = part->files[i];
        }
    }
    if (part->instance != NULL && part->instance->meta.state.bound > scan->op.window.from &&
        scan->n_spans != 0) {
        scan->cursor = RF_NEW(struct rf_cursor);
        RF_TRY(rf_result(scan->cursor == NULL ? RF_NO_MEMORY : RF_OK));
        rf_cursor_init(scan->cursor, part->instance, op->tokens.last, scan->op.window.from);
    }
    return rf_result(RF_OK);
}

/* Copies what `run` needs of the memtables. RF_PENDING, RF_NO_MEMORY, or as rf_merge_rows_next. */
static struct rf_result leave_to_run(struct rf_part_scan *scan, const struct rf_part *part)
{
    const struct rf_memtable *const memtables[2] = {part->active, part->frozen};
    rf_assert(scan->copies == NULL && !scan->is_cut);
    begin_found(scan);
    scan->n_faults = 0;
    scan->span = 0;
    scan->max_seq = 0;
    scan->read_bytes = 0;
    scan->result = rf_result(RF_OK);
    scan->copies = rf_memtable_new();
    if (scan->copies == NULL) {
        return rf_result(RF_NO_MEMORY);
    }
    if (scan->op.blob == NULL && scan->op.after_key.size != 0) {
        scan->op.blob = rf_blob_copy(scan->op.after_key); /* the caller's key does not stay */
        if (scan->op.blob == NULL) {
            return rf_result(RF_NO_MEMORY);
        }
        scan->op.after_key.data = scan->op.blob->data;
    }
    RF_TRY(merge_rows(scan, memtables, 0, true, VISITS_OWNER, copy_row));
    scan->is_cut = scan->more;
    set_place(&scan->cut, scan->last.token, rf_buf_slice(&scan->last.key));
    scan->more = false;
    scan->span = 0;
    return rf_result(RF_PENDING);
}

struct rf_result rf_part_scan_begin(struct rf_tables *tables, const struct rf_store_op *op,
                                    struct rf_part_scan **ret_scan)
{
    const struct rf_store_table    *table = rf_tables_find(tables, op->table);
    const struct rf_part           *part = &table->parts[op->partition];
    const struct rf_memtable *const memtables[2] = {part->active, part->frozen};
    struct rf_part_scan            *scan = RF_NEW(struct rf_part_scan);
    rf_assert(op->partition < tables->place->home->identity.n_partitions);
    rf_assert(rf_shard_of(tables->place->home, op->partition) == tables->place->shard);
    rf_assert(op->as.scan.tokens.first <= op->as.scan.tokens.last);
    rf_assert(!op->as.scan.reverse || lists_group(&op->as.scan));
    if (scan == NULL) {
        return rf_result(RF_NO_MEMORY);
    }
    if (lists_group(&op->as.scan)) {
        scan->cache = tables->block_cache;
    } else if (rf_scan_is_listing(&op->as.scan)) {
        /* Rows come back without a write when a loss ends. */
        struct rf_prefix_name name = {op->table, op->partition, op->as.scan.prefix};
        rf_prefix_index_plan(&tables->prefixes, name, op->as.scan.tokens, op->as.scan.watch.wanted,
                             tables->losses.over, tables->place->mono_ms, &scan->plan);
    }
    struct rf_result begun = init(scan, part, &op->as.scan);
    scan->table = op->table;
    scan->partition = op->partition;
    scan->policy = table->policy;
    scan->wall_ms = tables->place->confirmed_ms;
    scan->losses_over = tables->losses.over;
    /* Until an instance with an unknown bound is open, nobody knows which versions the list of recent ones lacks. */
    bool unsure = part->instance != NULL && part->instance->meta.state.bound == UINT64_MAX;
    if (rf_ok(begun) &&
        (unsure || prefers_rows(scan, part) || !count_recent(scan, &part->recent))) {
        /* No client waits for a scan of spans or of the node's own tables. If files have some of its rows, it runs outside the owner
         * thread. */
        bool background =
            scan->op.gather == RF_GATHER_SUMS || scan->op.spans.size != 0 || table->traits->own;
        scan->result =
            (background && scan->n_files != 0) || scan->cursor != NULL
                ? rf_result(RF_PENDING)
                : merge_rows(scan, memtables, scan->n_files, true, VISITS_OWNER, take_row);
        if (scan->cursor != NULL && !rf_part_engine_answers(part)) {
            rf_part_scan_miss_instance(scan);
        }
        begun = scan->result.rc == RF_PENDING ? leave_to_run(scan, part) : rf_result(RF_OK);
    }
    if (begun.rc != RF_PENDING && !rf_ok(begun)) {
        rf_part_scan_free(scan);
        return rf_result(RF_NO_MEMORY);
    }
    *ret_scan = scan;
    return begun;
}

/* ---- Answering ---------------------------------------------------------------------------- */

void rf_part_scan_free(struct rf_part_scan *scan)
{
    if (scan == NULL) {
        return;
    }
    for (uint32_t i = 0; i < scan->n_files; i++) {
        rf_data_file_drop(scan->files[i]);
    }
    if (scan->cursor != NULL) {
        rf_cursor_fini(scan->cursor);
    }
    rf_mem_free(scan->cursor);
    rf_mem_free(scan->files);
    rf_mem_free(scan->sums);
    rf_memtable_free(scan->copies);
    rf_blob_drop(scan->op.blob);
    rf_buf_fini(&scan->found);
    rf_buf_fini(&scan->plan.spans);
    rf_buf_fini(&scan->matches);
    rf_buf_fini(&scan->last.key);
    rf_buf_fini(&scan->cut.key);
    rf_mem_free(scan);
}

bool rf_part_scan_needs_instance(const struct rf_part_scan *scan)
{
    return scan->cursor != NULL;
}

void rf_part_scan_miss_instance(struct rf_part_scan *scan)
{
    scan->result = rf_result(RF_IO_ERROR);
}

const struct rf_engine_error *rf_part_scan_error(const struct rf_part_scan *scan)
{
    return &scan->cursor->error;
}

bool rf_part_scan_is_lookup(const struct rf_part_scan *scan)
{
    return lists_group(&scan->op) || (scan->plan.id != 0 && !scan->plan.unread);
}

const struct rf_table_policy *rf_part_scan_policy(const struct rf_part_scan *scan)
{
    return &scan->policy;
}

/* May rows be missing in the part of the span that the scan has covered? Also true if any loss has ended since the scan
 * began: the scan may have passed those rows before they came back. */
static bool is_lost(const struct rf_part_scan *scan, const struct rf_losses *losses,
                    struct rf_span span)
{
    uint64_t end = scan->more ? scan->last.token : scan->op.tokens.last;
    span.first = span.first > scan->op.tokens.first ? span.first : scan->op.tokens.first;
    span.last = span.last < end ? span.last : end;
    bool lost = scan->losses_over != losses->log->over ||
                (span.first <= span.last && rf_losses_in_range(losses, span.first, span.last));
    for (uint32_t i = 0; i < scan->n_faults; i++) {
        const struct fault *fault = &scan->faults[i];
        uint64_t            first = fault->block.first_token, last = fault->block.last_token;
        bool                known =
            rf_losses_has_block(losses, fault->file->sst, &fault->block); /* counted above */
        lost =
            lost || (!known && first <= span.last && last >= span.first && span.first <= span.last);
    }
    return lost;
}

/* Notes damaged and unreadable blocks, and judges what the answer lacks. False: it cannot be used. */
static bool judge(struct rf_part_scan *scan, struct rf_part *part)
{
    bool usable = true;
    for (uint32_t i = 0; i < scan->n_faults; i++) {
        const struct fault *fault = &scan->faults[i];
        if (fault->damaged) {
            rf_part_note_damage(part, fault->file, &fault->block);
        } else if (!rf_losses_has_block(&part->losses, fault->file->sst, &fault->block)) {
            rf_unread_note(&part->losses, fault->file->sst, &fault->block, true);
        }
    }
    bool ignores = scan->op.ignore_losses &&
                   (!scan->op.only_volatile || rf_losses_are_volatile(&part->losses));
    if (!part->table->traits->replicated || ignores) {
        return true; /* nobody has more, or the caller does not mind */
    }
    if (scan->plan.id != 0) { /* the index knows nothing of lost rows */
        return !is_lost(scan, &part->losses, scan->op.tokens);
    }
    for (uint32_t i = 0; i < scan->n_spans; i++) {
        if (!is_lost(scan, &part->losses, rf_span_at(scan->spans, i))) {
            continue;
        }
        if (scan->sums == NULL) {
            usable = false;
        } else {
            scan->sums[i] = (struct rf_sum){.rows = RF_SUM_LOST};
        }
    }
    return usable;
}

/* NULL without memory. */
static struct rf_blob *make_answer(struct rf_part_scan *scan, struct rf_scan_done *ret_done)
{
    for (uint32_t i = 0; scan->sums != NULL && i < scan->n_spans; i++) {
        rf_sum_encode(&scan->found, scan->sums[i]);
    }
    size_t          size = found_size(scan);
    struct rf_slice key = scan->more ? rf_buf_slice(&scan->last.key) : rf_slice(NULL, 0);
    bool            failed = scan->last.key.failed || scan->cut.key.failed;
    rf_buf_append_slice(&scan->found, key);
    struct rf_blob *blob = failed ? NULL : rf_blob_end(&scan->found);
    if (blob == NULL) {
        return NULL;
    }
    ret_done->gathered = rf_slice(blob->data, size);
    ret_done->last_key = rf_slice(blob->data + size, key.size);
    ret_done->blob = blob;
    return blob;
}

/* Tells the index of the prefix what the scan has seen. A token whose keys it has read only in part stays unread. */
static void teach_index(struct rf_tables *tables, const struct rf_part_scan *scan)
{
    struct rf_span read = {scan->op.tokens.first,
                           scan->more ? scan->last.token : scan->op.tokens.last};
    uint64_t       partial = (uint64_t)(scan->op.after_key.size != 0) + scan->more;
    if (scan->plan.id == 0 || scan->matches.failed || read.last - read.first < partial) {
        return;
    }
    read.first += scan->op.after_key.size != 0;
    read.last -= scan->more;
    rf_prefix_index_learn(&tables->prefixes,
                          (struct rf_prefix_name){scan->table, scan->partition, scan->op.prefix},
                          scan->plan.id, read, rf_buf_slice(&scan->matches));
}

uint64_t rf_part_scan_answer(struct rf_tables *tables, struct rf_part_scan *scan,
                             struct rf_store_done *done)
{
    const struct rf_store_table *table = rf_tables_find(tables, scan->table);
    rf_assert(table != NULL);
    rf_assert(scan->result.rc != RF_PENDING);
    rf_assert(scan->n_faults <= FAULTS_MAX);
    bool can_say = judge(scan, &table->parts[scan->partition]) && scan->result.rc != RF_CORRUPT &&
                   scan->result.rc != RF_IO_ERROR;
    done->status = can_say ? RF_STORE_ABSENT : RF_STORE_CANNOT_SAY;
    done->is_refilling = !can_say && rf_part_is_refilling(&table->parts[scan->partition]);
    if (can_say && !rf_ok(scan->result)) {
        done->status = RF_STORE_FAILED;
    }
    if (done->status == RF_STORE_ABSENT && scan->n_faults == 0) {
        teach_index(tables, scan);
    }
    /* Rows that found no memory are not in found_size(). */
    bool found = found_size(scan) != 0 || scan->found.failed || scan->sums != NULL || scan->more;
    if (done->status != RF_STORE_ABSENT || !found) {
        return 0;
    }
    if (make_answer(scan, &done->as.scan) == NULL) {
        done->status = RF_STORE_FAILED;
        return 0;
    }
    done->status = RF_STORE_FOUND;
    done->as.scan.more = scan->more;
    done->as.scan.read_bytes =
        scan->read_bytes < UINT32_MAX ? (uint32_t)scan->read_bytes : UINT32_MAX;
    done->as.scan.last_token = scan->last.token;
    return scan->max_seq;
}
