#include "core/query.h"

#include "base/assert.h"
#include "base/mem.h"
#include "format/codec.h"
#include "plugins/call/conflict.h"

#define CURSOR_FORMAT 1u
#define WAVE_FIRST 128u /* reads at a time, before the size of the values is known */
#define WAVE_MAX 256u
#define SHARE_EXTRA 10u /* entries that a replica is asked for beyond twice its share */
#define ROUND_GROWTH 4u /* each further round asks for so many times as many entries */
#define KEPT_PAGES 4u   /* the items in memory may have the size of so many pages */

static int order(const struct rf_index_query *query, struct rf_slice a, struct rf_slice b)
{
    return rf_scan_order(a, b, query->request.reverse);
}

static bool is_before(const struct rf_index_query *query, struct rf_slice position,
                      const struct rf_cut *cut)
{
    return rf_position_is_before(position, rf_cut_slice(cut), query->request.reverse);
}

/* ---- The range ------------------------------------------------------------------------------ */

/* Positions have only the beginning of a long term, so a long upper bound must include all terms that begin like it. */
static void set_bound(struct rf_cut *cut, struct rf_slice term, bool is_upper)
{
    uint8_t longer[RF_POSITION_TERM_MAX + 1] = {0};
    if (term.size > RF_POSITION_TERM_MAX) {
        memcpy(longer, term.data, RF_POSITION_TERM_MAX);
        term = rf_slice(longer, RF_POSITION_TERM_MAX + is_upper);
    }
    cut->size = (uint16_t)rf_position_encode(term, rf_slice(NULL, 0), cut->bytes);
}

static void set_range(struct rf_index_query *query)
{
    struct rf_slice low = query->terms.low, high = query->terms.high;
    struct rf_cut  *lower = query->request.reverse ? &query->to : &query->from;
    struct rf_cut  *upper = query->request.reverse ? &query->from : &query->to;
    set_bound(lower, low, false);
    if (high.size == 0) {
        rf_cut_set(upper, rf_class_cut(RF_POSITION_END), false);
    } else {
        set_bound(upper, rf_slice_cmp(low, high) < 0 ? high : low, rf_slice_cmp(low, high) < 0);
    }
    if (high.size == low.size + 1 && high.data[low.size] == 0 && rf_slice_starts_with(high, low)) {
        rf_cut_set(&query->term, rf_cut_slice(lower), false);
    }
    rf_cut_set(&query->end, rf_cut_slice(&query->to), false);
    uint8_t facts[25];
    rf_store_le(facts, query->table, 8);
    rf_store_le(facts + 8, query->signature, 8);
    rf_store_le(facts + 16, rf_hash64(rf_buf_slice(&query->group), low.size), 8);
    facts[24] = query->request.reverse;
    query->identity = rf_hash64(high, rf_hash64(low, rf_hash64(rf_slice(facts, sizeof(facts)), 0)));
}

enum rf_rc rf_index_query_init(struct rf_index_query *query, const struct rf_query_request *request)
{
    const struct rf_table_index *index = request->index;
    rf_assert(index->plugin != NULL && index->by_group == (request->group.size != 0));
    rf_assert(request->limit != 0 && request->limit < RF_INDEX_SCAN_MAX);
    *query = (struct rf_index_query){
        .request = {.seed = request->seed,
                    .limit = request->limit,
                    .max_bytes = request->max_bytes,
                    .reverse = request->reverse,
                    .is_eventual = request->is_eventual},
        .table = request->table->id,
        .signature = index->signature,
        .token = index->by_group
                     ? rf_key_token(&request->table->groups, request->seed, request->group)
                     : 0,
        .by_group = index->by_group,
        .plugin = rf_plugin_use_take(index->plugin),
        .conflict = rf_plugin_use_take(request->table->conflict)};
    rf_buf_append_slice(&query->group, request->group);
    enum rf_rc rc = rf_index_call_query(query->plugin, request->where, &query->bounds,
                                        &query->terms, query->why)
                        .rc;
    if (rc == RF_OK) {
        set_range(query);
    }
    return query->group.failed ? RF_NO_MEMORY : rc;
}

void rf_index_query_fini(struct rf_index_query *query)
{
    for (uint32_t i = 0; i < query->n_rounds; i++) {
        rf_blob_drop(query->rounds[i]);
    }
    rf_plugin_use_drop(query->plugin);
    rf_plugin_use_drop(query->conflict);
    rf_buf_fini(&query->bounds);
    rf_buf_fini(&query->group);
    rf_buf_fini(&query->candidates);
    rf_buf_fini(&query->found);
    rf_buf_fini(&query->found_bytes);
}

/* ---- Cursors -------------------------------------------------------------------------------- */

/* A cursor is its format, a checksum, and the cut at which the next page begins. */
static uint32_t checksum(const struct rf_index_query *query, struct rf_slice cut)
{
    return (uint32_t)rf_hash64(cut, query->identity);
}

bool rf_index_query_resume(struct rf_index_query *query, struct rf_slice cursor)
{
    struct rf_reader reader = rf_reader(cursor);
    uint8_t          format = rf_get_u8(&reader);
    uint32_t         sum = rf_get_u32(&reader);
    struct rf_slice  cut = reader.rest;
    if (reader.bad || format != CURSOR_FORMAT || cut.size == 0 || cut.size > RF_CUT_MAX ||
        sum != checksum(query, cut) || order(query, cut, rf_cut_slice(&query->from)) < 0 ||
        order(query, cut, rf_cut_slice(&query->to)) > 0) {
        return false;
    }
    rf_cut_set(&query->from, cut, false);
    return true;
}

bool rf_index_query_put_cursor(const struct rf_index_query *query, struct rf_buf *cursor)
{
    struct rf_slice end = rf_cut_slice(&query->end);
    if (order(query, end, rf_cut_slice(&query->to)) >= 0) {
        return false;
    }
    rf_put_u8(cursor, CURSOR_FORMAT);
    rf_put_u32(cursor, checksum(query, end));
    rf_buf_append_slice(cursor, end);
    return true;
}

/* ---- Rounds --------------------------------------------------------------------------------- */

static struct rf_candidate *candidates_of(const struct rf_index_query *query, uint32_t *ret_n)
{
    *ret_n = (uint32_t)(query->candidates.size / sizeof(struct rf_candidate));
    return (struct rf_candidate *)(void *)query->candidates.data;
}

/* A replica is asked for twice its share of the page, and at most for one entry more than the page, which shows whether there is another. */
static uint32_t count_wanted(const struct rf_index_query *query, const struct rf_view *view)
{
    const struct rf_table *table = rf_view_table_by_id(view, query->table);
    uint64_t               wanted = query->request.limit + 1;
    if (table != NULL && !query->by_group && view->ring->n_owners != 0) {
        uint64_t share = 2 * wanted * table->side[0].n_serving / view->ring->n_owners + SHARE_EXTRA;
        wanted = share < wanted && !table->has_far_owners ? share : wanted;
    }
    for (uint32_t i = 0; i < query->n_rounds; i++) {
        wanted *= ROUND_GROWTH;
    }
    return wanted < RF_INDEX_SCAN_MAX ? (uint32_t)wanted : RF_INDEX_SCAN_MAX;
}

struct rf_client_op rf_index_query_round(const struct rf_index_query *query,
                                         const struct rf_view        *view)
{
    bool                reverse = query->request.reverse;
    struct rf_client_op op = {
        .kind = RF_CLIENT_LIST,
        .table = query->table,
        .list = {.page.token = query->token, .is_eventual = query->request.is_eventual}};
    struct rf_buf bytes = {0};
    rf_blob_begin(&bytes);
    rf_index_scan_encode(
        &bytes, &(struct rf_index_scan){.signature = query->signature,
                                        .token = query->token,
                                        .limit = count_wanted(query, view),
                                        .by_group = query->by_group,
                                        .reverse = reverse,
                                        .low = rf_cut_slice(reverse ? &query->to : &query->from),
                                        .high = rf_cut_slice(reverse ? &query->from : &query->to),
                                        .term = rf_cut_slice(&query->term)});
    op.row.blob = rf_blob_end(&bytes);
    if (op.row.blob != NULL) {
        op.list.index_scan = rf_slice(op.row.blob->data, op.row.blob->size);
    }
    return op;
}

/* A hash table of the candidates' keys. Each bucket has the number of a candidate, from 1 on. */
struct key_set {
    uint32_t *buckets;
    uint32_t  mask;
};

/* Returns the bucket that has the key, or the empty one where it belongs. */
static uint32_t *find_key(const struct rf_index_query *query, struct key_set set,
                          struct rf_slice key)
{
    uint32_t                   n = 0, at = (uint32_t)rf_hash64(key, query->request.seed) & set.mask;
    const struct rf_candidate *candidates = candidates_of(query, &n);
    while (set.buckets[at] != 0 && !rf_slice_eq(candidates[set.buckets[at] - 1].key, key)) {
        at = (at + 1) & set.mask;
    }
    return &set.buckets[at];
}

/* An item is read once for the page, however many terms it has, and whichever round proposes it. */
static void add_candidates(struct rf_index_query *query, struct key_set set, struct rf_slice list)
{
    struct rf_candidate candidate;
    while (!query->candidates.failed && rf_positions_next(&list, &candidate.position)) {
        candidate.key = rf_position_key(candidate.position);
        uint32_t *bucket = find_key(query, set, candidate.key);
        bool      is_in_range = candidate.position.data[0] == RF_POSITION_SKIPPED ||
                                !is_before(query, candidate.position, &query->from);
        if (*bucket == 0 && is_in_range &&
            rf_slice_starts_with(candidate.key, rf_buf_slice(&query->group))) {
            rf_buf_append(&query->candidates, &candidate, sizeof(candidate));
            (void)candidates_of(query, bucket);
        }
    }
}

static uint32_t count_positions(struct rf_slice list)
{
    uint32_t n = 0;
    for (struct rf_slice position; rf_positions_next(&list, &position);) {
        n++;
    }
    return n;
}

enum rf_rc rf_index_query_take_round(struct rf_index_query *query, const struct rf_reply *reply)
{
    if (reply->rc != RF_OK) {
        return reply->rc;
    }
    uint32_t               n = 0;
    struct rf_index_result result = rf_index_result_open(reply->row.value);
    struct rf_candidate   *candidates = candidates_of(query, &n);
    rf_assert(query->n_rounds < RF_QUERY_ROUNDS && query->n_begun == n);
    query->rounds[query->n_rounds++] = rf_blob_take(reply->row.blob);
    query->horizon = result.reach;
    uint32_t       most = n + count_positions(result.skipped) + count_positions(result.entries);
    struct key_set set = {.mask = UINT32_MAX >> __builtin_clz(2 * most + 1)};
    set.buckets = RF_NEW_ARRAY(uint32_t, (size_t)set.mask + 1);
    if (set.buckets == NULL) {
        return RF_NO_MEMORY;
    }
    for (uint32_t i = 0; i < n; i++) {
        *find_key(query, set, candidates[i].key) = i + 1;
    }
    /* A skipped item may belong anywhere, so the page cannot end before all of them are read. */
    add_candidates(query, set, result.skipped);
    (void)candidates_of(query, &query->n_required);
    add_candidates(query, set, result.entries);
    rf_mem_free(set.buckets);
    (void)candidates_of(query, &n);
    query->n_required += query->n_rounds == 1 && query->n_required < n;
    return query->candidates.failed ? RF_NO_MEMORY : RF_OK;
}

/* ---- Reads ---------------------------------------------------------------------------------- */

struct rf_client_op rf_index_query_read(struct rf_index_query *query)
{
    uint32_t                   n = 0;
    const struct rf_candidate *candidates = candidates_of(query, &n);
    rf_assert(query->n_begun < n);
    return (struct rf_client_op){.kind = RF_CLIENT_GET,
                                 .strong = !query->request.is_eventual,
                                 .table = query->table,
                                 .row = {.key = candidates[query->n_begun++].key,
                                         .blob = rf_blob_take(query->rounds[query->n_rounds - 1])}};
}

static struct rf_found_item *items_of(const struct rf_index_query *query)
{
    return (struct rf_found_item *)(void *)query->found.data;
}

static struct rf_slice position_of(const struct rf_index_query *query, uint32_t item)
{
    const struct rf_found_item *found = &items_of(query)[item];
    return rf_slice(query->found_bytes.data + found->position_at, found->position_size);
}

struct rf_slice rf_index_query_text(const struct rf_index_query *query, uint32_t item)
{
    const struct rf_found_item *found = &items_of(query)[item];
    return rf_slice(query->found_bytes.data + found->position_at + found->position_size,
                    found->text_size);
}

/* An item's position: that of its first term in the query's range, whatever its entry has said. */
struct placing {
    struct rf_slice key;
    struct rf_cut   position; /* size 0: it does not match */
    bool            reverse, has_failed;
};

static void take_first_term(void *user, uint32_t item, struct rf_terms terms)
{
    struct placing *placing = user;
    struct rf_slice term;
    uint8_t         bytes[RF_POSITION_MAX];
    (void)item;
    placing->has_failed = placing->has_failed || terms.status != RF_TERMS_OK;
    if (rf_terms_next(&terms, &term)) {
        struct rf_slice position = rf_slice(bytes, rf_position_encode(term, placing->key, bytes));
        if (placing->position.size == 0 ||
            rf_scan_order(position, rf_cut_slice(&placing->position), placing->reverse) < 0) {
            rf_cut_set(&placing->position, position, false);
        }
    }
}

static enum rf_rc place_value(const struct rf_index_query *query, struct rf_slice value,
                              struct placing *placing)
{
    const struct rf_index_item item = {placing->key, value};
    const struct rf_terms_call call = {.plugin = query->plugin,
                                       .items = &item,
                                       .n_items = 1,
                                       .first_in = &query->terms,
                                       .reverse = query->request.reverse,
                                       .take = take_first_term,
                                       .user = placing};
    return rf_index_call_terms(&call) && !placing->has_failed ? RF_OK : RF_INDEX_PLUGIN_FAILED;
}

/* A row may have siblings from an earlier conflict plugin. It then matches by any value that a reader gets. */
static enum rf_rc place_row(const struct rf_index_query *query, const struct rf_row *row,
                            uint64_t now_ms, struct placing *placing)
{
    struct rf_shown_values shown = {0};
    if ((row->flags & RF_ROW_SET) == 0) {
        return place_value(query, row->value, placing);
    }
    enum rf_rc rc = rf_conflict_rc(rf_conflict_show(query->conflict, row, now_ms, &shown));
    for (uint32_t i = 0; i < shown.n && rc == RF_OK; i++) {
        rc = place_value(query, shown.list[i].value.bytes, placing);
    }
    rf_shown_values_fini(&shown);
    return rc == RF_ITEM_NOT_FOUND ? RF_OK : rc;
}

static void limit_end(struct rf_index_query *query, struct rf_slice cut)
{
    if (order(query, cut, rf_cut_slice(&query->end)) < 0) {
        rf_cut_set(&query->end, cut, false);
    }
}

/* Makes the page end before a position, or behind it. */
static void end_at(struct rf_index_query *query, struct rf_slice position, bool behind)
{
    struct rf_cut cut;
    rf_cut_set(&cut, position, behind != query->request.reverse);
    limit_end(query, rf_cut_slice(&cut));
}

enum rf_rc rf_index_query_take_read(struct rf_index_query *query, struct rf_slice key,
                                    const struct rf_reply *reply, uint64_t now_ms,
                                    rf_query_format *format, void *user)
{
    struct rf_row  row = reply->row;
    struct placing placing;
    if (reply->rc != RF_OK) {
        return reply->rc == RF_ITEM_NOT_FOUND ? RF_OK : reply->rc;
    }
    row.key = placing.key = key;
    placing.position.size = 0;
    placing.reverse = query->request.reverse;
    placing.has_failed = false;
    enum rf_rc      rc = place_row(query, &row, now_ms, &placing);
    struct rf_slice position = rf_cut_slice(&placing.position);
    if (rc != RF_OK || position.size == 0 || is_before(query, position, &query->from) ||
        !is_before(query, position, &query->end)) {
        return rc;
    }
    uint32_t n = rf_index_query_count(query), at = n;
    while (at != 0 && order(query, position, position_of(query, at - 1)) < 0) {
        at--;
    }
    if (at != 0 && query->found_bytes.size >= KEPT_PAGES * query->request.max_bytes) {
        end_at(query, position, false); /* it is left for the next page */
        return RF_OK;
    }
    struct rf_found_item item = {.position_at = query->found_bytes.size,
                                 .position_size = position.size};
    rf_buf_append_slice(&query->found_bytes, position);
    rc = format(user, &row, &query->found_bytes);
    if (rf_buf_reserve(&query->found, sizeof(item)) == NULL || query->found_bytes.failed) {
        return RF_NO_MEMORY;
    }
    item.text_size = query->found_bytes.size - item.position_at - item.position_size;
    memmove(&items_of(query)[at + 1], &items_of(query)[at], (n - at) * sizeof(item));
    items_of(query)[at] = item;
    query->found.size += sizeof(item);
    return rc;
}

/* ---- The page ------------------------------------------------------------------------------- */

/* Returns how many items lie before the cut and fit on the page. @param ret_is_full no further one fits */
static uint32_t count_before(const struct rf_index_query *query, const struct rf_cut *cut,
                             bool *ret_is_full, size_t *ret_bytes)
{
    uint32_t n = 0;
    *ret_bytes = 0;
    *ret_is_full = false;
    while (!*ret_is_full && n < rf_index_query_count(query) &&
           is_before(query, position_of(query, n), cut)) {
        *ret_bytes += items_of(query)[n++].text_size;
        *ret_is_full = n == query->request.limit || *ret_bytes >= query->request.max_bytes;
    }
    return n;
}

/* The page can end no later than the replicas' results, and before the first candidate that has not been read. */
static void find_settled(const struct rf_index_query *query, struct rf_cut *ret_cut)
{
    uint32_t                   n = 0;
    const struct rf_candidate *candidates = candidates_of(query, &n);
    if (query->n_begun < n) {
        rf_cut_set(ret_cut, candidates[query->n_begun].position, query->request.reverse);
    } else {
        rf_cut_set(ret_cut, query->horizon, false);
    }
    if (order(query, rf_cut_slice(&query->end), rf_cut_slice(ret_cut)) < 0) {
        rf_cut_set(ret_cut, rf_cut_slice(&query->end), false);
    }
}

/* Returns how many reads would probably fill the page. */
static uint32_t count_reads(const struct rf_index_query *query, uint32_t n_items, size_t bytes)
{
    uint64_t wanted = query->request.limit - n_items;
    uint64_t fit =
        bytes == 0 ? WAVE_FIRST : (query->request.max_bytes - bytes) * n_items / bytes + 1;
    wanted = fit < wanted ? fit : wanted;
    /* Candidates have not matched, so the next ones may not either. */
    wanted += query->n_begun - rf_index_query_count(query);
    return wanted < WAVE_MAX ? (uint32_t)wanted : WAVE_MAX;
}

enum rf_query_step rf_index_query_next(struct rf_index_query *query, bool hurry,
                                       uint32_t *ret_reads, uint32_t *ret_required)
{
    struct rf_cut settled;
    uint32_t      n = 0;
    size_t        bytes = 0;
    bool          is_full = false;
    (void)candidates_of(query, &n);
    if (query->n_rounds == 0) {
        bool is_empty = order(query, rf_cut_slice(&query->from), rf_cut_slice(&query->to)) >= 0;
        return is_empty ? RF_QUERY_DONE : RF_QUERY_ROUND;
    }
    uint32_t unread = n - query->n_begun;
    uint32_t required = query->n_required > query->n_begun ? query->n_required - query->n_begun : 0;
    uint32_t n_items = 0;
    rf_assert(required == 0 || unread != 0);
    if (required == 0) {
        find_settled(query, &settled);
        n_items = count_before(query, &settled, &is_full, &bytes);
    }
    bool may_grow =
        required != 0 ||
        (!is_full && !hurry && order(query, rf_cut_slice(&settled), rf_cut_slice(&query->end)) < 0);
    if (may_grow && unread != 0) {
        uint32_t wanted = hurry ? 0 : count_reads(query, n_items, bytes);
        *ret_required = required < WAVE_MAX ? required : WAVE_MAX;
        *ret_reads = wanted < *ret_required ? *ret_required : wanted < unread ? wanted : unread;
        return RF_QUERY_READS;
    }
    if (may_grow && query->n_rounds < RF_QUERY_ROUNDS) {
        return RF_QUERY_ROUND;
    }
    limit_end(query, rf_cut_slice(&settled));
    /* A full page ends behind its last item, unless no item follows: then it needs no cursor. */
    bool has_more = n_items < rf_index_query_count(query) ||
                    order(query, rf_cut_slice(&settled), rf_cut_slice(&query->to)) < 0;
    if (is_full && has_more) {
        end_at(query, position_of(query, n_items - 1), true);
    }
    query->found.size = n_items * sizeof(struct rf_found_item);
    return RF_QUERY_DONE;
}
