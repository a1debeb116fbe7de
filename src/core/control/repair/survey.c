#include "core/control/repair/survey.h"

#include "base/mem.h"
#include "core/control/machine.h"
#include "core/message_check.h"
#include "format/codec.h"
#include "format/set.h"
#include "store_api/table_traits.h"

#define FILES_WINDOW 4u
#define RECENT_MS 60000u /* stores remember the versions of about so long */
#define TAKE_ROWS 128u /* that a store takes with one operation: requests of clients wait for it */
#define TAKE_BYTES (64u * 1024)
#define RESTS_US 4000000u /* a paced survey rests no longer: the partner must not give up */
#define READ_PART 4u      /* a row that is only read counts so much less than one that is moved */

void rf_survey_init(struct rf_control *control, struct rf_survey *survey, void *context)
{
    struct rf_repair *repair = &control->repair;
    _Static_assert(RF_SURVEYS_MAX <= RF_ID_ATTEMPTS, "a handle fits into a tag");
    rf_assert(repair->n_surveys < RF_SURVEYS_MAX);
    survey->context = context;
    survey->handle = repair->n_surveys++;
    repair->surveys[survey->handle] = survey;
}

uint8_t rf_survey_handle(uint64_t tag)
{
    return rf_id_unpack(tag).attempt;
}

uint64_t rf_survey_tag(const struct rf_survey *survey, uint32_t partition)
{
    return rf_id_pack((struct rf_id){.machine = RF_CONTROL_SHARD,
                                     .purpose = RF_ID_SERVICE,
                                     .attempt = survey->handle,
                                     .index = (uint16_t)partition,
                                     .generation = survey->number});
}

void rf_survey_stop(struct rf_survey *survey)
{
    rf_blob_drop(survey->input);
    survey->op = (struct rf_store_op){0};
    survey->input = NULL;
    survey->asking = false;
    survey->n_open = 0;
    survey->wake_us = 0;
    survey->number++;
}

void rf_survey_fini(struct rf_survey *survey)
{
    rf_survey_stop(survey);
    rf_buf_fini(&survey->found);
    rf_buf_fini(&survey->next_key);
    rf_mem_free(survey->tickets);
    survey->tickets = NULL;
}

static void finish(struct rf_control *control, struct rf_survey *survey, bool failed)
{
    rf_assert(survey->asking);
    rf_survey_stop(survey);
    survey->failed = failed || survey->found.failed;
    survey->end(control, survey);
}

static void begin(struct rf_survey *survey, rf_survey_end *end)
{
    rf_assert(end != NULL);
    rf_survey_stop(survey);
    rf_buf_clear(&survey->found);
    survey->asking = true;
    survey->failed = false;
    survey->differs = false;
    survey->lost = false;
    survey->more = false;
    survey->partition = 0;
    survey->fenced = (struct rf_fence_done){0};
    survey->end = end;
}

/* ---- Questions to partitions -------------------------------------------------------------- */

bool rf_survey_is_recent(const struct rf_control *control, struct rf_window window)
{
    return rf_hlc_ms(window.from) + RECENT_MS > control->now.wall_ms;
}

static bool is_paced(const struct rf_survey *survey)
{
    const struct rf_store_op *op = &survey->op;
    return op->kind == RF_STORE_SCAN && op->as.scan.gather == RF_GATHER_SUMS &&
           op->as.scan.max_bytes != 0 && survey->max_rows == 0;
}

/* How many partitions are asked at a time. Where the answer follows from memory they are asked at once, since waking the
 * threads takes longer than the work. Losses must come in the order of partitions. Rows, and ids and sums that reach far back, visit files:
 * a few at a time, because reads of clients use the same threads. */
static uint32_t window_of(const struct rf_control *control, const struct rf_survey *survey)
{
    const struct rf_store_op *op = &survey->op;
    if (is_paced(survey)) {
        return 1;
    }
    if (op->kind == RF_STORE_SCAN) {
        bool recent = rf_survey_is_recent(control, op->as.scan.window);
        return op->as.scan.gather == RF_GATHER_SUMS && recent ? RF_SURVEY_WINDOW : FILES_WINDOW;
    }
    return op->kind == RF_STORE_LIST_LOSSES ? 1 : RF_SURVEY_WINDOW;
}

/* The survey's operation for one partition, without a reference yet. */
static struct rf_store_op *add_op(struct rf_control *control, const struct rf_survey *survey,
                                  uint32_t partition)
{
    rf_assert(survey->asking && partition < control->config.n_partitions);
    struct rf_store_op *op = &rf_effect_add(control->out, RF_FX_STORE)->as.store;
    *op = survey->op;
    op->tag = rf_survey_tag(survey, partition);
    op->partition = partition;
    return op;
}

static void ask_partition(struct rf_control *control, const struct rf_survey *survey,
                          uint32_t partition)
{
    struct rf_store_op *op = add_op(control, survey, partition);
    rf_blob_take(survey->input);
    if (op->kind == RF_STORE_RAISE_MARKS) {
        op->as.raise_marks.ticket = survey->tickets[partition];
    }
}

/* Copies the scan's lists and keys into one new blob, since an operation has only one. False: no memory. */
static bool keep_scan(struct rf_scan_op *scan)
{
    struct rf_slice *const parts[] = {&scan->after_key, &scan->end_key, &scan->spans, &scan->items};
    const size_t           n = sizeof(parts) / sizeof(parts[0]);
    struct rf_buf          buf = {0};
    rf_blob_begin(&buf);
    for (size_t i = 0; i < n; i++) {
        rf_buf_append_slice(&buf, *parts[i]);
    }
    scan->blob = rf_blob_end(&buf);
    for (size_t i = 0, at = 0; scan->blob != NULL && i < n; at += parts[i++]->size) {
        parts[i]->data = scan->blob->data + at;
    }
    return scan->blob != NULL;
}

/* Continues the scan of a partition behind this token and key. False: no memory. */
static bool resume_scan(struct rf_control *control, const struct rf_survey *survey,
                        uint32_t partition, uint64_t token, struct rf_slice key)
{
    struct rf_scan_op scan = survey->op.as.scan;
    scan.tokens.first = token;
    scan.after_key = key;
    if (!keep_scan(&scan)) {
        return false;
    }
    add_op(control, survey, partition)->as.scan = scan;
    return true;
}

/* A scan of one token asks only its partition. If others were left, a full answer would seem to have more behind it, and a
 * comparison would try for ever to cut that token. */
static bool may_have_rows(const struct rf_scan_op *scan, uint32_t partition, uint32_t n_partitions)
{
    struct rf_span span =
        scan->spans.size == RF_SPAN_SIZE ? rf_span_at(scan->spans, 0) : scan->tokens;
    return span.first != span.last || span.first % n_partitions == partition;
}

/* Can the partition have tokens of the share? */
static bool has_share(const struct rf_control *control, const struct rf_survey *survey)
{
    uint32_t n = control->config.n_partitions;
    uint32_t of = survey->share.of < n ? survey->share.of : n;
    if (survey->op.kind == RF_STORE_SCAN &&
        !may_have_rows(&survey->op.as.scan, survey->partition, n)) {
        return false;
    }
    return of == 0 || survey->partition % of == survey->share.number % of;
}

/* Asks the next partitions that have tokens of the share; or ends, when all have answered. */
static void ask_next(struct rf_control *control, struct rf_survey *survey)
{
    uint32_t window = window_of(control, survey);
    while (survey->partition < control->config.n_partitions && survey->n_open < window) {
        if (has_share(control, survey)) {
            ask_partition(control, survey, survey->partition);
            survey->n_open++;
        }
        survey->partition++;
    }
    if (survey->n_open == 0) {
        finish(control, survey, false);
    }
}

/* Gives an operation's list a blob that outlasts the call, with one reference. False: no memory. */
static bool keep_list(struct rf_slice *list, struct rf_blob **blob)
{
    *blob = list->size == 0 ? NULL : *blob != NULL ? rf_blob_take(*blob) : rf_blob_copy(*list);
    if (*blob != NULL) {
        rf_assert((*blob)->size == list->size);
        list->data = (*blob)->data;
    }
    return *blob != NULL || list->size == 0;
}

static bool keep_input(struct rf_store_op *op)
{
    switch ((int)op->kind) {
    case RF_STORE_SCAN:
        return keep_scan(&op->as.scan);
    case RF_STORE_SET_RANGES:
        return keep_list(&op->as.set_ranges.ranges, &op->as.set_ranges.blob);
    case RF_STORE_GET_MARKS:
        return keep_list(&op->as.get_marks.spans, &op->as.get_marks.blob);
    case RF_STORE_RAISE_MARKS:
        return keep_list(&op->as.raise_marks.spans, &op->as.raise_marks.blob);
    default:
        rf_assert(rf_store_op_blob(op) == NULL);
        return true;
    }
}

void rf_survey_ask(struct rf_control *control, struct rf_survey *survey,
                   const struct rf_store_op *op, rf_survey_end *end)
{
    rf_assert(control->config.n_partitions <= RF_PARTITIONS_MAX);
    struct rf_store_op own = *op;
    bool               kept = keep_input(&own); /* first: the list may lie in the former result */
    begin(survey, end);
    survey->op = own;
    survey->input = rf_store_op_blob(&own);
    bool has_tickets = op->kind == RF_STORE_GET_MARKS || op->kind == RF_STORE_RAISE_MARKS;
    if (has_tickets && survey->tickets == NULL) {
        survey->tickets = RF_NEW_ARRAY(uint64_t, control->config.n_partitions);
    }
    if (!kept || (has_tickets && survey->tickets == NULL)) {
        finish(control, survey, true);
        return;
    }
    if (op->kind == RF_STORE_SCAN && op->as.scan.gather == RF_GATHER_SUMS) {
        uint32_t n = (uint32_t)(op->as.scan.spans.size / RF_SPAN_SIZE);
        for (uint32_t i = 0; i < n; i++) {
            rf_sum_encode(&survey->found, (struct rf_sum){0});
        }
    }
    if (survey->found.failed) {
        finish(control, survey, true);
        return;
    }
    ask_next(control, survey);
}

/* Without key groups ids have tokens, so the store need not pass the rows between them. */
static void make_spans(struct rf_slice ids, struct rf_buf *ret_spans)
{
    for (uint32_t i = 0; i < ids.size / RF_ROW_ID_SIZE; i++) {
        uint64_t token = rf_row_id_at(ids, i).item;
        if (i == 0 || token != rf_row_id_at(ids, i - 1).item) {
            rf_span_encode(ret_spans, (struct rf_span){token, token});
        }
    }
}

void rf_survey_scan(struct rf_control *control, struct rf_survey *survey,
                    const struct rf_store_op *op, struct rf_key_range keys, rf_survey_end *end)
{
    struct rf_store_op own = *op;
    struct rf_scan_op *scan = &own.as.scan;
    struct rf_buf      made = {0};
    scan->tokens = (struct rf_span){0, UINT64_MAX};
    if (rf_has_groups(rf_survey_groups(control, op->table)) ||
        keys.after.size + keys.last.size != 0) {
        scan->tokens.first = rf_span_at(scan->spans, 0).first;
        scan->tokens.last =
            rf_span_at(scan->spans, (uint32_t)(scan->spans.size / RF_SPAN_SIZE) - 1).last;
        rf_buf_append_slice(&made, keys.last);
        rf_buf_append(&made, "", keys.last.size != 0); /* no key lies between these two */
        scan->after_key = keys.after;
        scan->end_key = rf_buf_slice(&made);
    } else if (scan->items.size != 0) {
        make_spans(scan->items, &made);
        scan->spans = rf_buf_slice(&made);
        scan->items = rf_slice(NULL, 0);
    }
    survey->rests_end_us = control->now.mono_us + RESTS_US;
    if (made.failed) {
        rf_survey_fail(control, survey, end);
    } else {
        rf_survey_ask(control, survey, &own, end);
    }
    rf_buf_fini(&made);
}

void rf_survey_fail(struct rf_control *control, struct rf_survey *survey, rf_survey_end *end)
{
    begin(survey, end);
    finish(control, survey, true);
}

/* ---- Answers of partitions ---------------------------------------------------------------- */

/* The sums of one partition are added to those of the others. */
static void add_sums(struct rf_survey *survey, struct rf_slice sums)
{
    rf_assert(sums.size % RF_SUM_SIZE == 0);
    rf_assert(sums.size == 0 || sums.size == survey->found.size);
    for (uint32_t i = 0; i < sums.size / RF_SUM_SIZE; i++) {
        struct rf_sum all = rf_sum_at(rf_buf_slice(&survey->found), i);
        struct rf_sum more = rf_sum_at(sums, i);
        bool          lost = all.rows == RF_SUM_LOST || more.rows == RF_SUM_LOST;
        uint8_t      *at = survey->found.data + (size_t)i * RF_SUM_SIZE;
        rf_store_le(at, lost ? RF_SUM_LOST : all.rows + more.rows, 8);
        rf_store_le(at + 8, lost ? 0 : all.checks + more.checks, 8);
    }
}

/* A partition has no sums, because too many of its blocks are unreadable. It must not count as empty. */
static void lose_sums(struct rf_survey *survey)
{
    size_t n = survey->found.size / RF_SUM_SIZE;
    survey->found.size = 0;
    for (size_t i = 0; i < n; i++) {
        rf_sum_encode(&survey->found, (struct rf_sum){.rows = RF_SUM_LOST});
    }
}

/* The mark of the node for a range is the lowest of its partitions. */
static void add_marks(struct rf_survey *survey, uint32_t partition,
                      const struct rf_get_marks_done *answer)
{
    struct rf_reader reader = rf_reader(answer->marks);
    rf_assert(partition < RF_PARTITIONS_MAX);
    survey->tickets[partition] = answer->ticket;
    if (survey->found.size == 0 && !survey->found.failed) { /* the first answer */
        rf_buf_append_slice(&survey->found, reader.rest);
        return;
    }
    rf_assert(survey->found.failed || reader.rest.size == survey->found.size);
    for (size_t at = 0; at < survey->found.size; at += 8) {
        uint64_t mark = rf_get_u64(&reader);
        if (mark < rf_load_le(survey->found.data + at, 8)) {
            rf_store_le(survey->found.data + at, mark, 8);
        }
    }
}

/* A partition may have tokens of other shares, too. With key groups, only surveys of KEYS have a share. */
static void add_ids(struct rf_survey *survey, struct rf_slice ids)
{
    for (uint32_t i = 0; i < ids.size / RF_ROW_ID_SIZE; i++) {
        struct rf_row_id id = rf_row_id_at(ids, i);
        if (rf_share_has(survey->share, id.item)) {
            rf_row_id_encode(&survey->found, id);
        }
    }
}

static void add_fence(struct rf_fence_done *all, struct rf_fence_done one)
{
    all->highest_hlc = one.highest_hlc > all->highest_hlc ? one.highest_hlc : all->highest_hlc;
    all->lost_hlc = one.lost_hlc > all->lost_hlc ? one.lost_hlc : all->lost_hlc;
}

static void add_losses(struct rf_survey *survey, uint32_t partition, struct rf_slice losses)
{
    for (uint32_t i = 0; i < losses.size / RF_LOSS_SIZE; i++) {
        struct rf_loss loss = rf_loss_at(losses, i);
        rf_put_u32(&survey->found, partition);
        rf_loss_encode(&survey->found, &loss);
    }
}

bool rf_survey_run(struct rf_control *control, struct rf_survey *survey)
{
    if (survey->wake_us == 0 || control->now.mono_us < survey->wake_us) {
        return false;
    }
    struct rf_slice key = rf_buf_slice(&survey->next_key);
    rf_assert(survey->asking && survey->n_open == 1 && survey->partition != 0);
    survey->wake_us = 0;
    if (key.size == 0) {
        survey->n_open--;
        ask_next(control, survey);
    } else if (!resume_scan(control, survey, survey->partition - 1, survey->next_token, key)) {
        finish(control, survey, true);
    }
    return true;
}

/* Counts what a partition has read against the bandwidth. False: the survey goes on at once. */
static bool rest_after(struct rf_control *control, struct rf_survey *survey,
                       const struct rf_scan_done *scan)
{
    struct rf_repair *repair = &control->repair;
    uint64_t          most_us =
        repair->pace_us > survey->rests_end_us ? repair->pace_us : survey->rests_end_us;
    rf_repair_charge(control, scan->read_bytes / READ_PART);
    /* What the survey does not wait for must not hold up later rows. */
    repair->pace_us = repair->pace_us < most_us ? repair->pace_us : most_us;
    if (control->now.mono_us >= survey->rests_end_us) {
        survey->more = survey->may_give_up;
        if (survey->more) {
            finish(control, survey, false);
        }
        return survey->more;
    }
    uint64_t pace_us = repair->pace_us;
    rf_buf_clear(&survey->next_key);
    rf_buf_append_slice(&survey->next_key, scan->more ? scan->last_key : rf_slice(NULL, 0));
    if (survey->next_key.failed || pace_us <= control->now.mono_us) {
        return false;
    }
    survey->next_token = scan->last_token;
    survey->wake_us = pace_us < survey->rests_end_us ? pace_us : survey->rests_end_us;
    return true;
}

static void scanned(struct rf_control *control, struct rf_survey *survey, uint32_t partition,
                    const struct rf_store_done *done)
{
    const struct rf_scan_op   *asked = &survey->op.as.scan;
    const struct rf_scan_done *scan = &done->as.scan;
    if (done->status == RF_STORE_CANNOT_SAY) {
        survey->lost = true;
        if (asked->gather == RF_GATHER_SUMS) {
            lose_sums(survey);
        }
    } else if (asked->gather == RF_GATHER_SUMS) {
        add_sums(survey, scan->gathered);
    } else if (done->status == RF_STORE_FOUND && asked->gather == RF_GATHER_IDS) {
        add_ids(survey, scan->gathered);
    } else if (done->status == RF_STORE_FOUND) {
        rf_buf_append_slice(&survey->found, scan->gathered);
    }
    if (survey->max_rows != 0 && asked->gather == RF_GATHER_SUMS &&
        rf_sums_total(rf_buf_slice(&survey->found)).rows > survey->max_rows) {
        survey->more = true;
        finish(control, survey, false);
        return;
    }
    if (is_paced(survey) && scan->read_bytes != 0 && rest_after(control, survey, scan)) {
        return;
    }
    bool full = asked->gather != RF_GATHER_SUMS && survey->found.size >= asked->max_bytes;
    if (scan->more && !full) { /* goes on behind the last row of the answer */
        if (!resume_scan(control, survey, partition, scan->last_token, scan->last_key)) {
            finish(control, survey, true);
        }
        return;
    }
    survey->n_open--;
    if (full &&
        (scan->more || survey->n_open != 0 || survey->partition != control->config.n_partitions)) {
        survey->more = true;
        survey->next_token = scan->last_token;
        rf_buf_set(&survey->next_key, scan->more ? scan->last_key : rf_slice(NULL, 0));
        finish(control, survey, survey->next_key.failed);
        return;
    }
    ask_next(control, survey);
}

const struct rf_key_groups *rf_survey_groups(const struct rf_control *control, uint64_t table)
{
    static const struct rf_key_groups none = {0};
    const struct rf_table            *found = rf_view_table_by_id(control->view, table);
    return found == NULL ? &none : &found->groups;
}

uint64_t rf_survey_token(const struct rf_control *control, uint64_t table, const struct rf_row *row)
{
    return rf_table_token(table, rf_survey_groups(control, table), row, control->view->ring->seed);
}

/* ---- Rows of partners --------------------------------------------------------------------- */

/* The next row of the list. False: it is none. */
static bool next_row(struct rf_slice *list, struct rf_row *ret_row)
{
    struct rf_set set;
    return rf_ok(rf_row_decode(list, ret_row)) && ret_row->key.size != 0 &&
           ret_row->key.size <= RF_KEY_MAX && rf_version_check(ret_row->version) &&
           ((ret_row->flags & RF_ROW_SET) == 0 || rf_ok(rf_set_open(ret_row, &set)));
}

/* Stores the next rows of the list that lie in one partition. Partners send them partition by partition. */
static bool ingest_next(struct rf_control *control, struct rf_survey *survey)
{
    struct rf_slice    rest = survey->rows;
    struct rf_store_op op = {.kind = RF_STORE_INGEST,
                             .tag = rf_survey_tag(survey, 0),
                             .table = survey->op.table,
                             .as.ingest = {.seed = control->view->ring->seed,
                                           .groups = *rf_survey_groups(control, survey->op.table)}};
    for (uint32_t n = 0; n < TAKE_ROWS && rest.size != 0 && op.as.ingest.rows.size < TAKE_BYTES;
         n++) {
        struct rf_row row;
        if (!next_row(&rest, &row)) {
            return false;
        }
        uint64_t token = rf_table_token(op.table, &op.as.ingest.groups, &row, op.as.ingest.seed);
        uint32_t partition = (uint32_t)(token % control->config.n_partitions);
        if (n != 0 && partition != op.partition) {
            break;
        }
        op.partition = partition;
        op.as.ingest.rows = rf_slice(survey->rows.data, survey->rows.size - rest.size);
    }
    struct rf_effect *effect = rf_effect_add(control->out, RF_FX_STORE);
    effect->as.store = op;
    effect->as.store.as.ingest.blob = rf_blob_take(survey->input);
    survey->rows = rf_slice(survey->rows.data + op.as.ingest.rows.size,
                            survey->rows.size - op.as.ingest.rows.size);
    return true;
}

/* Stores the next row of the list. */
static bool apply_next(struct rf_control *control, struct rf_survey *survey)
{
    struct rf_row row;
    if (!next_row(&survey->rows, &row)) {
        return false;
    }
    struct rf_effect *effect = rf_effect_add(control->out, RF_FX_STORE);
    effect->as.store = (struct rf_store_op){
        .kind = RF_STORE_APPLY,
        .tag = rf_survey_tag(survey, 0),
        .table = survey->op.table,
        .token = rf_survey_token(control, survey->op.table, &row),
        .as.apply = {.row = row, .mode = RF_APPLY_REPAIR},
    };
    effect->as.store.as.apply.row.blob = rf_blob_take(survey->input);
    return true;
}

/* Goes on with the rows for which the store must ask its disk: one by one, so that it can ask for many at a time. False: there
 * are none, or no memory (found.failed). */
static bool begin_left(struct rf_survey *survey)
{
    struct rf_blob *left =
        survey->found.size == 0 ? NULL : rf_blob_copy(rf_buf_slice(&survey->found));
    survey->found.failed = survey->found.failed || (survey->found.size != 0 && left == NULL);
    if (left == NULL) {
        return false;
    }
    rf_assert(survey->op.kind == RF_STORE_INGEST);
    rf_blob_drop(survey->input);
    survey->input = left;
    survey->rows = rf_slice(left->data, left->size);
    survey->op.kind = RF_STORE_APPLY;
    rf_buf_clear(&survey->found);
    return true;
}

static void apply_more(struct rf_control *control, struct rf_survey *survey)
{
    rf_assert(control->view != NULL && survey->n_open <= RF_SURVEY_WINDOW);
    do {
        while (survey->rows.size != 0 && survey->n_open < RF_SURVEY_WINDOW) {
            bool taken = survey->op.kind == RF_STORE_INGEST ? ingest_next(control, survey)
                                                            : apply_next(control, survey);
            if (!taken) {
                finish(control, survey, true);
                return;
            }
            survey->n_open++;
        }
    } while (survey->n_open == 0 && begin_left(survey));
    if (survey->n_open == 0) {
        finish(control, survey, false);
    }
}

void rf_survey_apply(struct rf_control *control, struct rf_survey *survey, uint64_t table,
                     struct rf_slice rows, struct rf_blob *blob, rf_survey_end *end)
{
    rf_assert(rows.size != 0 && blob != NULL);
    begin(survey, end);
    survey->op.kind = RF_STORE_INGEST;
    survey->op.table = table;
    survey->rows = rows;
    survey->input = rf_blob_take(blob);
    apply_more(control, survey);
}

void rf_survey_stored(struct rf_control *control, const struct rf_store_done *done)
{
    rf_assert(rf_survey_handle(done->tag) < control->repair.n_surveys);
    struct rf_survey *survey = control->repair.surveys[rf_survey_handle(done->tag)];
    uint32_t          partition = rf_id_unpack(done->tag).index;
    if (!survey->asking || done->tag != rf_survey_tag(survey, partition)) {
        return;
    }
    rf_assert(survey->n_open != 0);
    survey->answered_us = control->now.mono_us;
    bool answered = done->status == RF_STORE_STORED || done->kind == RF_STORE_SCAN ||
                    done->kind == RF_STORE_LIST_LOSSES;
    survey->differs = done->status == RF_STORE_DIFFERS;
    if (!answered || survey->differs || done->status == RF_STORE_FAILED) {
        finish(control, survey, true);
    } else if (done->kind == RF_STORE_APPLY || done->kind == RF_STORE_INGEST) {
        rf_buf_append_slice(&survey->found, done->kind == RF_STORE_INGEST ? done->as.ingest.deferred
                                                                          : rf_slice(NULL, 0));
        survey->n_open--;
        apply_more(control, survey);
    } else if (done->kind == RF_STORE_SCAN) {
        scanned(control, survey, partition, done);
    } else {
        if (done->kind == RF_STORE_GET_MARKS) {
            add_marks(survey, partition, &done->as.get_marks);
        } else if (done->kind == RF_STORE_LIST_LOSSES && done->status == RF_STORE_FOUND) {
            add_losses(survey, partition, done->as.list_losses.losses);
        } else if (done->kind == RF_STORE_FENCE_BALLOTS) {
            add_fence(&survey->fenced, done->as.fence);
        }
        survey->n_open--;
        ask_next(control, survey);
    }
}
