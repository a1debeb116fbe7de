/* With --indexes, a simulated client queries secondary indexes of the table while the other clients run, in pages of random size. It checks the
 * guarantees of core/queries.md. A version is *possible* for a request if it is at least the one that was acknowledged or strongly read before
 * the request began, and any store has got it. */
#include <stdio.h>

#include "base/mem.h"
#include "core/query.h"
#include "sim/sim_private.h"

#define ONE_IN 12u       /* one in this many client requests starts a query */
#define TERMS 8u         /* different ones; the last two are equal as far as positions have them */
#define LARGE_ONE_IN 64u /* values with too many terms */
#define ROUND RF_SIM_KEYS_MAX /* the handle of a round; that of a read is the number of its key */
#define NO_TERM UINT32_MAX
#define LAST_TRIES 200u

struct rf_sim_queries {
    struct rf_index_set *set;
    /* The query that is under way, and its page. */
    bool                  runs, has_failed;
    bool                  is_last; /* it has begun after the faults and the load */
    uint32_t              node, n_running;
    uint8_t               where[2]; /* the first and the last term */
    bool                  reverse, is_eventual;
    char                  group[4];
    struct rf_index_query page;
    struct rf_buf         cursor;
    uint64_t              last_place; /* of the last item; 0: there was none */
    struct rf_row         page_floors[RF_SIM_KEYS_MAX], floors[RF_SIM_KEYS_MAX];
    uint32_t              n_shown[RF_SIM_KEYS_MAX];
};

/* ---- The plugin ----------------------------------------------------------------------------- */

/* Writes a term, and returns its size. Their order is that of their numbers. */
static size_t make_term(uint32_t number, uint8_t to[RF_TERM_SORTED + 1])
{
    static const struct {
        uint8_t size, bytes[2];
    } shorter[] = {{0, {0}}, {1, {0}}, {2, {0, 1}}, {1, {1}}, {2, {1, 0}}, {1, {0xff}}};
    if (number < TERMS - 2) {
        memcpy(to, shorter[number].bytes, 2);
        return shorter[number].size;
    }
    memset(to, 0xff, RF_TERM_SORTED);
    to[RF_TERM_SORTED] = (uint8_t)number;
    return RF_TERM_SORTED + 1;
}

/* A bit for each term of a write's value. Many writes of a key have the same ones, so that items often keep their positions. */
static uint32_t terms_of(uint64_t write, uint64_t key)
{
    struct rf_rng rng = {write};
    rng.state = rf_rng_below(&rng, 4) == 0 ? rng.state : key + write / 400 * RF_SIM_KEYS_MAX;
    uint32_t terms = 0;
    for (uint64_t n = (rf_rng_below(&rng, 8) + 4) / 5; n != 0; n--) {
        terms |= 1u << rf_rng_below(&rng, TERMS);
    }
    return terms;
}

static int32_t give_terms(const struct rf_index_in *in, struct rf_index_out *out)
{
    uint8_t  term[RF_TERM_SORTED + 1];
    uint64_t facts[2]; /* the number of the write, and its key */
    memcpy(facts, in->value.data, sizeof(facts));
    uint32_t terms = terms_of(facts[0], facts[1]);
    for (uint32_t number = 0; number < TERMS; number++) {
        size_t   size = make_term(number, term);
        uint64_t repeats = facts[0] % LARGE_ONE_IN == 0 && size > RF_TERM_SORTED
                               ? RF_TERMS_BYTES_MAX / RF_TERM_SORTED
                               : 1 + facts[0] % 2;
        for (uint64_t i = 0; (terms >> number & 1) != 0 && i < repeats; i++) {
            rf_term(out, term, size);
        }
    }
    return RF_OK;
}

static int32_t give_range(const struct rf_index_in *in, struct rf_index_out *out)
{
    uint8_t low[RF_TERM_SORTED + 1], high[RF_TERM_SORTED + 1];
    return rf_match_range(out, (struct rf_bytes){low, make_term(in->value.data[0], low)},
                          (struct rf_bytes){high, make_term(in->value.data[1], high)},
                          RF_UP_TO_HIGH);
}

struct rf_index_set *rf_sim_queries_init(struct rf_sim *sim)
{
    static const struct rf_index_ops ops = {
        .size = sizeof(ops), .terms = give_terms, .query = give_range};
    struct rf_index_set *set = RF_NEW(struct rf_index_set);
    sim->queries = RF_NEW(struct rf_sim_queries);
    rf_assert(set != NULL && sim->queries != NULL);
    for (; set->n < (sim->options.groups ? 2u : 1u); set->n++) {
        struct rf_plugin_use *use = RF_NEW(struct rf_plugin_use);
        rf_assert(use != NULL);
        *use =
            (struct rf_plugin_use){.ops = &ops, .plugin = "sim", .table = "t", .is_shipped = true};
        set->list[set->n] = (struct rf_table_index){
            .name = "i", .signature = 1 + set->n, .by_group = set->n == 1, .plugin = use};
    }
    return sim->queries->set = set;
}

/* ---- Checks --------------------------------------------------------------------------------- */

/* The first term of a write in the range of the query; NO_TERM: the item does not match. @param write its number, from 1 on */
static uint32_t first_term(const struct rf_sim_queries *self, uint64_t write, uint32_t key)
{
    uint32_t terms = terms_of(write - 1, key) & ((2u << self->where[1]) - (1u << self->where[0]));
    return terms == 0
               ? NO_TERM
               : (uint32_t)(self->reverse ? 31 - __builtin_clz(terms) : __builtin_ctz(terms));
}

/* A number that rises in the order of the results. */
static uint64_t place_of(const struct rf_sim_queries *self, uint32_t term, struct rf_slice key)
{
    uint64_t place = term < TERMS - 1 ? term : TERMS - 2;
    for (size_t i = 0; i < key.size; i++) {
        place = place << 8 | key.data[i];
    }
    return self->reverse ? ~place : place;
}

static bool is_on_page(const struct rf_sim_queries *self, uint32_t term, struct rf_slice key)
{
    uint8_t         bytes[RF_TERM_SORTED + 1], encoded[RF_POSITION_MAX];
    size_t          size = make_term(term, bytes);
    struct rf_slice position = rf_slice(
        encoded, rf_position_encode(rf_slice(bytes, size < RF_TERM_SORTED ? size : RF_TERM_SORTED),
                                    key, encoded));
    return !rf_position_is_before(position, rf_cut_slice(&self->page.from), self->reverse) &&
           rf_position_is_before(position, rf_cut_slice(&self->page.end), self->reverse);
}

static bool is_strong(const struct rf_sim *sim)
{
    const struct rf_side *side = &sim->table.side[0];
    return !sim->queries->is_eventual && side->read_quorum + side->write_quorum > side->copies;
}

/* Returns a bit for the first term of each possible version of the key, or 0 if some version does not match. */
static uint32_t possible_terms(const struct rf_sim *sim, uint32_t key, const struct rf_row *floor)
{
    char     space[16];
    uint32_t terms = 0;
    if (!rf_slice_starts_with(rf_sim_key(sim, key, space), rf_slice_str(sim->queries->group)) ||
        rf_sim_may_be_gone(sim, key, floor, UINT64_MAX)) {
        return 0;
    }
    for (uint32_t i = 0; i < sim->cap_seen; i++) {
        const struct rf_sim_seen *seen = &sim->seen[i];
        if (seen->key == key && seen->version.hlc >= floor->version.hlc) {
            uint32_t term = first_term(sim->queries, seen->op, key);
            if (term == NO_TERM) {
                return 0;
            }
            terms |= 1u << term;
        }
    }
    return terms;
}

static uint32_t check_item(struct rf_sim *sim, const struct rf_row *row)
{
    struct rf_sim_queries *self = sim->queries;
    uint32_t               key = rf_sim_key_number(row->key);
    uint64_t               write = rf_sim_op_of(sim, row);
    uint32_t               term = write == 0 ? NO_TERM : first_term(self, write, key);
    struct rf_row          stamp = {.version = row->version};
    if (term == NO_TERM || !rf_slice_starts_with(row->key, rf_slice_str(self->group))) {
        rf_sim_violation(sim, "key %u: a query returns it, but it does not match", key);
    } else if (place_of(self, term, row->key) <= self->last_place ||
               !is_on_page(self, term, row->key)) {
        rf_sim_violation(sim, "key %u: a query returns it out of order", key);
    } else if (is_strong(sim) && rf_row_compare(&stamp, &self->page_floors[key]) < 0 &&
               !rf_sim_is_outlived(sim, &self->page_floors[key])) {
        rf_sim_violation(sim, "key %u: a query returns an older version than was known before",
                         key);
    } else {
        self->last_place = place_of(self, term, row->key);
    }
    self->n_shown[key]++;
    return key;
}

static void check_page(struct rf_sim *sim)
{
    struct rf_sim_queries *self = sim->queries;
    uint64_t               shown = 0;
    char                   space[16];
    for (uint32_t i = 0; i < rf_index_query_count(&self->page); i++) {
        struct rf_slice text = rf_index_query_text(&self->page, i);
        struct rf_row   row;
        rf_assert(rf_ok(rf_row_decode(&text, &row)) && i < self->page.request.limit);
        uint32_t key = check_item(sim, &row);
        if ((shown >> key & 1) != 0) {
            rf_sim_violation(sim, "key %u: a page of a query has it twice", key);
        }
        shown |= UINT64_C(1) << key;
        sim->result.query_items++;
    }
    for (uint32_t key = 0; is_strong(sim) && key < sim->n_keys; key++) {
        uint32_t terms =
            (shown >> key & 1) != 0 ? 0 : possible_terms(sim, key, &self->page_floors[key]);
        bool belongs = terms != 0;
        for (uint32_t term = 0; term < TERMS && belongs; term++) {
            belongs =
                (terms >> term & 1) == 0 || is_on_page(self, term, rf_sim_key(sim, key, space));
        }
        if (belongs) {
            rf_sim_violation(sim, "key %u: a page of a query through node %u lacks it", key,
                             self->node);
        }
    }
}

/* An item that has kept its position appears exactly once. In a quiet cluster, that holds for eventual queries, too. */
static void check_query(struct rf_sim *sim)
{
    const struct rf_sim_queries *self = sim->queries;
    for (uint32_t key = 0; (is_strong(sim) || self->is_last) && key < sim->n_keys; key++) {
        if (self->n_shown[key] != 1 &&
            __builtin_popcount(possible_terms(sim, key, &self->floors[key])) == 1) {
            rf_sim_violation(sim, "key %u: a query through node %u returns it %u times", key,
                             self->node, self->n_shown[key]);
        }
    }
    sim->result.queries++;
}

/* ---- Requests ------------------------------------------------------------------------------- */

static void submit(struct rf_sim *sim, struct rf_client_op op)
{
    rf_assert(op.row.blob != NULL);
    op.client = RF_SIM_QUERIER + (op.kind == RF_CLIENT_GET ? rf_sim_key_number(op.row.key) : ROUND);
    sim->queries->n_running++;
    rf_sim_push(sim, &sim->nodes[sim->queries->node],
                (uint32_t)rf_sim_random(sim, sim->options.n_shards),
                &(struct rf_event){.kind = RF_EV_CLIENT, .as.client = op});
}

static const struct rf_view *newest_view(const struct rf_sim *sim)
{
    return sim->views[sim->n_views - 1].view;
}

static void begin_page(struct rf_sim *sim)
{
    struct rf_sim_queries *self = sim->queries;
    enum rf_rc             rc = rf_index_query_init(
        &self->page, &(struct rf_query_request){
                         .table = &sim->table,
                         .index = &self->set->list[self->group[0] != 0],
                         .where = rf_slice(self->where, 2),
                         .group = rf_slice_str(self->group),
                         .seed = newest_view(sim)->ring->seed,
                         .limit = 1 + (uint32_t)rf_sim_random(sim, 1u << rf_sim_random(sim, 6)),
                         .max_bytes = (size_t)32 << rf_sim_random(sim, 10),
                         .reverse = self->reverse,
                         .is_eventual = self->is_eventual});
    rf_assert(rc == RF_OK);
    rf_assert(self->cursor.size == 0 ||
              rf_index_query_resume(&self->page, rf_buf_slice(&self->cursor)));
    memcpy(self->page_floors, sim->floors[rf_sim_scope(sim, self->node)],
           sizeof(self->page_floors));
}

static void stop(struct rf_sim_queries *self)
{
    if (self->runs) {
        rf_index_query_fini(&self->page);
    }
    self->runs = false;
    self->n_running = 0;
}

/* Takes the next step. Like a server under time pressure or a rate limit, it sometimes reads less than it could. */
static void proceed(struct rf_sim *sim)
{
    struct rf_sim_queries *self = sim->queries;
    while (self->runs && self->n_running == 0) {
        uint32_t           wanted = 0, required = 0;
        enum rf_query_step step =
            rf_index_query_next(&self->page, rf_sim_random(sim, 10) == 0, &wanted, &required);
        if (step == RF_QUERY_ROUND) {
            submit(sim, rf_index_query_round(&self->page, newest_view(sim)));
        } else if (step == RF_QUERY_READS) {
            for (uint64_t n = wanted - rf_sim_random(sim, wanted - required + 1) / 2; n != 0; n--) {
                submit(sim, rf_index_query_read(&self->page));
            }
        } else {
            check_page(sim);
            rf_buf_clear(&self->cursor);
            if (!rf_index_query_put_cursor(&self->page, &self->cursor)) {
                check_query(sim);
                stop(self);
                return;
            }
            rf_index_query_fini(&self->page);
            begin_page(sim);
        }
    }
}

static void begin_query(struct rf_sim *sim, uint32_t node, bool is_eventual)
{
    struct rf_sim_queries *self = sim->queries;
    char                   space[16];
    uint64_t               kind = rf_sim_random(sim, 3);
    *self = (struct rf_sim_queries){.set = self->set,
                                    .cursor = self->cursor,
                                    .runs = true,
                                    .node = node,
                                    .reverse = rf_sim_random(sim, 2) == 0,
                                    .is_eventual = is_eventual};
    rf_buf_clear(&self->cursor);
    self->where[0] = (uint8_t)(kind == 0 ? 0 : rf_sim_random(sim, TERMS));
    self->where[1] =
        (uint8_t)(kind == 0   ? TERMS - 1
                  : kind == 1 ? self->where[0]
                              : self->where[0] + rf_sim_random(sim, TERMS - self->where[0]));
    if (sim->options.groups && rf_sim_random(sim, 2) == 0) {
        snprintf(self->group, sizeof(self->group), "g%c/",
                 rf_sim_key(sim, (uint32_t)rf_sim_random(sim, sim->n_keys), space).data[1]);
    }
    memcpy(self->floors, sim->floors[rf_sim_scope(sim, node)], sizeof(self->floors));
    begin_page(sim);
    proceed(sim);
}

void rf_sim_maybe_query(struct rf_sim *sim, uint32_t node)
{
    if (sim->queries == NULL || sim->queries->runs || sim->n_views == 0 ||
        rf_sim_random(sim, ONE_IN) != 0) {
        return;
    }
    /* A fault on one replica is mostly hidden by the others. */
    bool disturbs = !rf_sim_is_calm(sim) && rf_sim_random(sim, 12) == 0;
    for (uint32_t i = 0; disturbs && i < sim->n_nodes; i++) {
        if (sim->nodes[i].up && rf_sim_random(sim, 2) == 0) {
            rf_sim_store_disturb_indexes(sim->nodes[i].store, &sim->rng);
        }
    }
    begin_query(sim, node, rf_sim_random(sim, 5) == 0);
}

static enum rf_rc format_row(void *user, const struct rf_row *row, struct rf_buf *text)
{
    (void)user;
    rf_row_encode(text, row);
    return RF_OK;
}

void rf_sim_queries_reply(struct rf_sim *sim, const struct rf_reply *reply, bool may_fail)
{
    struct rf_sim_queries *self = sim->queries;
    uint32_t               key = (uint32_t)(reply->client - RF_SIM_QUERIER);
    char                   space[16];
    rf_assert(self->runs && self->n_running != 0);
    enum rf_rc rc = key == ROUND
                        ? rf_index_query_take_round(&self->page, reply)
                        : rf_index_query_take_read(&self->page, rf_sim_key(sim, key, space), reply,
                                                   0, format_row, NULL);
    if (rc != RF_OK && !may_fail) {
        rf_sim_violation(sim, "a query failed without any fault: %s", rf_rc_code(rc));
    }
    self->has_failed = self->has_failed || rc != RF_OK;
    if (--self->n_running == 0 && (self->has_failed || (!sim->load && !self->is_last))) {
        stop(self);
    }
    proceed(sim);
}

void rf_sim_queries_lost(struct rf_sim *sim, uint32_t node)
{
    if (sim->queries != NULL && sim->queries->node == node) {
        stop(sim->queries);
    }
}

void rf_sim_make_last_queries(struct rf_sim *sim)
{
    uint64_t goal = sim->result.queries + 4;
    for (uint32_t tries = 0; sim->queries != NULL && sim->result.queries < goal; tries++) {
        struct rf_sim_node *node = &sim->nodes[rf_sim_random(sim, sim->n_nodes)];
        if (tries == LAST_TRIES || sim->result.violated) {
            rf_sim_violation(sim, "queries do not succeed after healing");
            return;
        }
        if (!sim->queries->runs && node->up && !rf_sim_has_left(sim, node)) {
            begin_query(sim, node->index, sim->result.queries % 2 == 0);
            sim->queries->is_last = true;
        }
        rf_sim_until(sim, sim->now_us + 500000);
    }
}

void rf_sim_queries_fini(struct rf_sim *sim)
{
    if (sim->queries != NULL) {
        stop(sim->queries);
        rf_buf_fini(&sim->queries->cursor);
        rf_index_set_drop(sim->queries->set);
        rf_mem_free(sim->queries);
    }
}
