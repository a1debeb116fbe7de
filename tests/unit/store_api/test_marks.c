/* Marks of ranges: rules A1, A2, P1 and P2 of core/control/repair/README.md, and random operations beside a model. */
#include "store_api/marks.h"

#include <time.h>

#include "base/rng.h"
#include "format/codec.h"
#include "test_util.h"

#define TABLE 16u
#define B 2u /* partners; the marks are those of node A */
#define C 3u

static void add_range(struct rf_buf *buf, uint64_t first, uint64_t last, uint64_t n,
                      const uint64_t *partners)
{
    rf_put_u64(buf, first);
    rf_put_u64(buf, last);
    rf_put_u64(buf, n);
    for (uint64_t i = 0; i < n; i++) {
        rf_put_u64(buf, partners[i]);
    }
}

static void set_ranges(struct rf_marks **marks, struct rf_buf *ranges)
{
    assert_false(ranges->failed);
    assert_rc_ok(rf_marks_set_ranges(marks, rf_buf_slice(ranges), NULL));
    rf_marks_check(*marks);
    rf_buf_fini(ranges);
}

/* Gives the marks `n` ranges of 10 tokens with partners B and C. */
static struct rf_marks *give_ranges(struct rf_marks *marks, uint64_t n)
{
    struct rf_buf buf = {0};
    uint64_t      partners[] = {B, C};
    for (uint64_t i = 0; i < n; i++) {
        add_range(&buf, i * 10, i * 10 + 9, 2, partners);
    }
    set_ranges(&marks, &buf);
    return marks;
}

static struct rf_marks *two_ranges(void)
{
    return give_ranges(NULL, 2);
}

static struct rf_span range_at(uint64_t i)
{
    return (struct rf_span){i * 10, i * 10 + 9};
}

/* Begins a comparison, and returns its ticket. */
static uint64_t begin_span(struct rf_marks *marks, uint64_t partner, uint64_t top,
                           struct rf_span span, uint64_t *ret_mark)
{
    struct rf_buf spans = {0}, buf = {0};
    rf_span_encode(&spans, span);
    uint64_t ticket = rf_marks_begin(marks, partner, top, rf_buf_slice(&spans), &buf);
    assert_int_equal(buf.size, 8);
    *ret_mark = rf_load_le(buf.data, 8);
    rf_buf_fini(&spans);
    rf_buf_fini(&buf);
    return ticket;
}

/* The mark of the i-th range in *ret_mark. */
static uint64_t begin(struct rf_marks *marks, uint64_t partner, uint64_t top, uint32_t i,
                      uint64_t *ret_mark)
{
    return begin_span(marks, partner, top, range_at(i), ret_mark);
}

static uint64_t mark_of(struct rf_marks *marks, uint64_t partner, uint32_t i)
{
    uint64_t mark;
    (void)begin(marks, partner, 0, i, &mark);
    return mark;
}

static void raise_span(struct rf_marks *marks, uint64_t partner, uint64_t top, uint64_t ticket,
                       struct rf_span span)
{
    struct rf_buf spans = {0};
    rf_span_encode(&spans, span);
    rf_marks_raise(marks, partner, top, ticket, rf_buf_slice(&spans));
    rf_marks_check(marks);
    rf_buf_fini(&spans);
}

static void raise_range(struct rf_marks *marks, uint64_t partner, uint64_t top, uint64_t ticket,
                        uint32_t i)
{
    raise_span(marks, partner, top, ticket, range_at(i));
}

/* The first range is found equal with the partner. */
static void compare(struct rf_marks *marks, uint64_t partner, uint64_t top)
{
    uint64_t mark;
    raise_range(marks, partner, top, begin(marks, partner, top, 0, &mark), 0);
}

/* Two rows as a store keeps them: a newer version replaces the older one. */
struct disk {
    struct rf_buf rows[RF_MARKS_ROWS];
    uint64_t      version; /* of the newest */
};

static void write_row(struct disk *disk, struct rf_buf *buf, const struct rf_row *row)
{
    uint8_t i = row->key.data[RF_MARKS_KEY - 1];
    assert_false(buf->failed);
    assert_int_equal(rf_marks_table(row->key), TABLE);
    rf_buf_fini(&disk->rows[i]);
    rf_row_encode(&disk->rows[i], row);
    rf_buf_fini(buf);
}

static void save(struct rf_marks *marks, struct disk *disk)
{
    struct rf_buf buf = {0};
    struct rf_row row;
    rf_marks_save(marks, TABLE, ++disk->version, &buf, &row);
    write_row(disk, &buf, &row);
}

/* Stores a row; true: marks have fallen, which is saved with it. */
static bool store(struct rf_marks *marks, struct disk *disk, uint64_t token, uint64_t hlc)
{
    struct rf_buf buf = {0};
    struct rf_row row;
    if (!rf_marks_late(marks, token, hlc)) {
        return false;
    }
    rf_marks_save_falls(marks, TABLE, ++disk->version, &buf, &row);
    write_row(disk, &buf, &row);
    rf_marks_check(marks);
    return true;
}

/* The marks after a restart. @param first the row that is found first */
static struct rf_marks *restart(struct rf_marks *marks, const struct disk *disk, uint32_t first)
{
    rf_marks_free(marks);
    marks = NULL;
    for (uint32_t i = 0; i < RF_MARKS_ROWS; i++) {
        struct rf_slice bytes = rf_buf_slice(&disk->rows[(first + i) % RF_MARKS_ROWS]);
        struct rf_row   row;
        if (bytes.size != 0) {
            assert_rc_ok(rf_row_decode(&bytes, &row));
            assert_rc_ok(rf_marks_load(&marks, &row));
            rf_marks_check(marks);
        }
    }
    return marks;
}

static void fini(struct rf_marks *marks, struct disk *disk)
{
    rf_marks_free(marks);
    for (uint32_t i = 0; i < RF_MARKS_ROWS; i++) {
        rf_buf_fini(&disk->rows[i]);
    }
}

/* A1: A and B are equal up to 10, and A stores a late row of version 5. B asks from 10 on. A must answer with a mark
 * below 5, or nobody ever compares the row. */
static void test_late_row_lowers_the_mark(void **state)
{
    struct disk      disk = {0};
    struct rf_marks *marks = two_ranges();
    (void)state;
    compare(marks, B, 10);
    assert_int_equal(mark_of(marks, B, 0), 10);
    assert_false(store(marks, &disk, 3, 11)); /* newer than all comparisons */
    assert_int_equal(mark_of(marks, B, 0), 10);
    assert_true(store(marks, &disk, 3, 5));
    assert_int_equal(mark_of(marks, B, 0), 4);
    assert_false(store(marks, &disk, 3, 7)); /* above the mark again: there is nothing to save */
    fini(marks, &disk);
}

/* A2: A and B compare an empty range up to 10. A row of version 9 reaches A late, and nobody else, while the comparison is
 * under way. Its result must not count: the row would stay on A alone for ever. */
static void test_late_row_voids_a_comparison(void **state)
{
    struct disk      disk = {0};
    struct rf_marks *marks = two_ranges();
    uint64_t         mark;
    (void)state;
    uint64_t ticket = begin(marks, B, 10, 0, &mark);
    assert_false(store(marks, &disk, 3, 9));
    raise_range(marks, B, 10, ticket, 0);
    raise_range(marks, B, 10, ticket, 1); /* nothing came late here */
    assert_int_equal(mark_of(marks, B, 0), 0);
    assert_int_equal(mark_of(marks, B, 1), 10);
    compare(marks, B, 10);
    assert_int_equal(mark_of(marks, B, 0), 10);
    fini(marks, &disk);
}

/* A2: the fall is durable with the row, so that it also holds after a crash. */
static void test_fall_survives_a_restart(void **state)
{
    (void)state;
    for (uint32_t first = 0; first < RF_MARKS_ROWS; first++) {
        struct disk      disk = {0};
        struct rf_marks *marks = two_ranges();
        compare(marks, B, 10);
        compare(marks, C, 12);
        save(marks, &disk);
        compare(marks, B, 20); /* this rise is not saved */
        assert_true(store(marks, &disk, 3, 11));
        marks = give_ranges(restart(marks, &disk, first), 2);
        assert_int_equal(mark_of(marks, B, 0), 10);
        assert_int_equal(mark_of(marks, C, 0), 10);
        compare(marks, C, 30);
        save(marks, &disk); /* newer than the row of the fall */
        marks = give_ranges(restart(marks, &disk, first), 2);
        assert_int_equal(mark_of(marks, C, 0), 30);
        fini(marks, &disk);
    }
}

/* When many ranges have fallen, all marks are saved in place of a long list. */
static void test_many_falls(void **state)
{
    struct disk      disk = {0};
    struct rf_marks *marks = give_ranges(NULL, 200);
    (void)state;
    for (uint32_t i = 0; i < 200; i++) {
        uint64_t mark;
        raise_range(marks, B, 1000, begin(marks, B, 1000, i, &mark), i);
    }
    save(marks, &disk);
    for (uint64_t i = 0; i < 200; i++) {
        assert_true(store(marks, &disk, i * 10, 500 + i));
    }
    assert_true(disk.rows[0].size + disk.rows[1].size < 200 * 56 + 64 * 24 + 100);
    marks = give_ranges(restart(marks, &disk, 0), 200);
    for (uint32_t i = 0; i < 200; i++) {
        assert_int_equal(mark_of(marks, B, i), 499 + i);
    }
    fini(marks, &disk);
}

/* The row of a fall could not be written. The next late row must lead to another try, though no mark falls: the disk still
 * claims that the replicas were equal. */
static void test_failed_save_is_repeated(void **state)
{
    struct disk      disk = {0};
    struct rf_marks *marks = two_ranges();
    struct rf_buf    buf = {0};
    struct rf_row    row;
    (void)state;
    compare(marks, B, 10);
    save(marks, &disk);
    assert_true(rf_marks_late(marks, 3, 5));
    rf_marks_save_falls(marks, TABLE, 2, &buf, &row);
    rf_buf_fini(&buf);
    rf_marks_save_failed(marks);
    assert_true(store(marks, &disk, 3, 8));
    marks = give_ranges(restart(marks, &disk, 0), 2);
    assert_int_equal(mark_of(marks, B, 0), 4);
    fini(marks, &disk);
}

/* The first fall comes while all marks wait to be saved, so that there is no list of falls. */
static void test_first_fall_after_a_failed_save(void **state)
{
    struct disk      disk = {0};
    struct rf_marks *marks = two_ranges();
    (void)state;
    compare(marks, B, 10);
    save(marks, &disk);
    rf_marks_save_failed(marks);
    assert_true(store(marks, &disk, 3, 5));
    marks = give_ranges(restart(marks, &disk, 0), 2);
    assert_int_equal(mark_of(marks, B, 0), 4);
    fini(marks, &disk);
}

/* P1: C is away. A and B delete, agree, and must keep the tombstone, since C will return with the item. */
static void test_lowest_partner_settles(void **state)
{
    struct rf_marks *marks = two_ranges();
    struct rf_span   span = {0, 9};
    (void)state;
    compare(marks, B, 10);
    rf_marks_settle(marks, RF_SETTLING_READS);
    rf_marks_settle(marks, RF_SETTLING_READS);
    assert_int_equal(rf_marks_settled(marks, RF_SETTLING_READS, span), 0);
    compare(marks, C, 7);
    rf_marks_settle(marks, RF_SETTLING_READS);
    rf_marks_settle(marks, RF_SETTLING_READS);
    assert_int_equal(rf_marks_settled(marks, RF_SETTLING_READS, span), 7);
    assert_int_equal(rf_marks_settled(marks, RF_SETTLING_READS, (struct rf_span){5, 12}), 0);
    assert_int_equal(rf_marks_settled(marks, RF_SETTLING_READS, (struct rf_span){20, 25}),
                     0); /* no range */
    rf_marks_free(marks);
}

/* P2: what was found equal just now does not count yet: a strong read may be under way with C's older answer. */
static void test_settles_a_while_later(void **state)
{
    struct rf_marks *marks = two_ranges();
    struct rf_span   span = {0, 9};
    struct disk      disk = {0};
    (void)state;
    compare(marks, B, 10);
    compare(marks, C, 10);
    rf_marks_settle(marks, RF_SETTLING_READS);
    assert_int_equal(rf_marks_settled(marks, RF_SETTLING_READS, span), 0);
    compare(marks, B, 20);
    compare(marks, C, 20);
    rf_marks_settle(marks, RF_SETTLING_READS);
    assert_int_equal(rf_marks_settled(marks, RF_SETTLING_READS, span), 10);
    /* A fall counts at once. */
    assert_true(store(marks, &disk, 0, 5));
    assert_int_equal(rf_marks_settled(marks, RF_SETTLING_READS, span), 4);
    rf_marks_settle(marks, RF_SETTLING_READS);
    rf_marks_settle(marks, RF_SETTLING_READS);
    assert_int_equal(rf_marks_settled(marks, RF_SETTLING_READS, span), 4);
    fini(marks, &disk);
}

/* L4: C has lost its rows. Neither a mark nor a comparison that began before counts. */
static void test_partner_forgets(void **state)
{
    struct rf_marks *marks = two_ranges();
    uint64_t         mark;
    (void)state;
    compare(marks, B, 10);
    compare(marks, C, 10);
    rf_marks_settle(marks, RF_SETTLING_READS);
    rf_marks_settle(marks, RF_SETTLING_READS);
    uint64_t ticket = begin(marks, C, 20, 0, &mark);
    rf_marks_settle(marks, RF_SETTLING_HINTS); /* this age has a time of its own */
    assert_int_equal(rf_marks_settled(marks, RF_SETTLING_HINTS, (struct rf_span){0, 9}), 0);
    rf_marks_settle(marks, RF_SETTLING_HINTS);
    assert_int_equal(rf_marks_settled(marks, RF_SETTLING_HINTS, (struct rf_span){0, 9}), 10);
    assert_true(rf_marks_forget(marks, C, (struct rf_span){4, 5}));
    raise_range(marks, C, 20, ticket, 0);
    assert_int_equal(mark_of(marks, C, 0), 0);
    assert_int_equal(mark_of(marks, B, 0), 10);
    assert_int_equal(rf_marks_settled(marks, RF_SETTLING_READS, (struct rf_span){0, 9}), 0);
    assert_int_equal(rf_marks_settled(marks, RF_SETTLING_HINTS, (struct rf_span){0, 9}), 0);
    assert_false(rf_marks_forget(marks, C, (struct rf_span){4, 5}));
    assert_true(rf_marks_forget(marks, UINT64_MAX, (struct rf_span){4, 5}));
    assert_int_equal(mark_of(marks, B, 0), 0);
    rf_marks_free(marks);
}

/* A comparison names the equal ranges in any order. Tokens that the node does not own are ignored. */
static void test_many_ranges_at_once(void **state)
{
    struct rf_marks *marks = give_ranges(NULL, 6);
    const uint32_t   equal[] = {0, 1, 4, 2, 77, 2};
    struct rf_buf    spans = {0};
    uint64_t         mark;
    (void)state;
    for (size_t i = 0; i < sizeof(equal) / 4; i++) {
        rf_span_encode(&spans, range_at(equal[i]));
    }
    rf_marks_raise(marks, B, 10, begin(marks, B, 10, 0, &mark), rf_buf_slice(&spans));
    rf_buf_fini(&spans);
    rf_marks_check(marks);
    for (uint32_t i = 0; i < 6; i++) {
        assert_int_equal(mark_of(marks, B, i), i == 3 || i == 5 ? 0 : 10);
        assert_int_equal(mark_of(marks, C, i), 0);
    }
    rf_marks_free(marks);
}

/* A table with one copy has no partners: its ranges are compared with partner 0, and settle, too. */
static void test_range_without_partners(void **state)
{
    struct rf_marks *marks = NULL;
    struct rf_buf    buf = {0};
    (void)state;
    add_range(&buf, 0, 9, 0, NULL);
    set_ranges(&marks, &buf);
    compare(marks, 0, 10);
    rf_marks_settle(marks, RF_SETTLING_READS);
    rf_marks_settle(marks, RF_SETTLING_READS);
    assert_int_equal(rf_marks_settled(marks, RF_SETTLING_READS, (struct rf_span){0, UINT64_MAX}),
                     10);
    rf_marks_free(marks);
}

/* In steady state all ranges have the same marks: a saved row has fewer than 100 bytes. */
static void test_equal_marks_are_small(void **state)
{
    struct rf_marks *marks = NULL;
    struct rf_buf    buf = {0};
    struct rf_row    row;
    uint64_t         partners[] = {B, C};
    (void)state;
    for (uint64_t i = 0; i < 768; i++) {
        add_range(&buf, i << 54, ((i + 1) << 54) - 1, 2, partners);
    }
    set_ranges(&marks, &buf);
    rf_marks_save(marks, TABLE, 1, &buf, &row);
    assert_true(row.value.size < 100);
    rf_buf_fini(&buf);
    rf_marks_free(marks);
}

static void test_corrupt_input(void **state)
{
    struct rf_marks *marks = two_ranges();
    struct rf_buf    buf = {0};
    uint64_t         partners[RF_PARTNERS_MAX + 1] = {0};
    uint8_t          key[RF_MARKS_KEY];
    (void)state;
    compare(marks, B, 10);
    add_range(&buf, 5, 9, 0, NULL);
    add_range(&buf, 9, 12, 0, NULL); /* overlaps */
    assert_rc(RF_CORRUPT, rf_marks_set_ranges(&marks, rf_buf_slice(&buf), NULL));
    assert_rc(RF_CORRUPT, rf_marks_set_ranges(&marks, rf_slice(buf.data, 23), NULL));
    rf_buf_clear(&buf);
    add_range(&buf, 5, UINT64_MAX, 0, NULL);
    add_range(&buf, 0, 1, 0, NULL); /* behind the last token */
    assert_rc(RF_CORRUPT, rf_marks_set_ranges(&marks, rf_buf_slice(&buf), NULL));
    rf_buf_clear(&buf);
    add_range(&buf, 5, 9, RF_PARTNERS_MAX + 1, partners);
    assert_rc(RF_CORRUPT, rf_marks_set_ranges(&marks, rf_buf_slice(&buf), NULL));
    for (uint32_t i = 0; i < RF_MARKS_ROWS; i++) {
        rf_marks_key(TABLE, i, key);
        struct rf_row row = {.version = {.hlc = 1},
                             .key = rf_slice(key, sizeof(key)),
                             .value = rf_slice(buf.data, 23)};
        assert_rc(RF_CORRUPT, rf_marks_load(&marks, &row));
    }
    assert_int_equal(mark_of(marks, B, 0), 10);
    rf_buf_fini(&buf);
    rf_marks_free(marks);
}

/* Processor time for late rows by ascending token, which are copied rows, over so many ranges. */
static clock_t time_of_late_rows(uint64_t n_ranges)
{
    struct rf_marks *marks = give_ranges(NULL, n_ranges);
    uint64_t         mark;
    clock_t          began = clock();
    (void)begin(marks, B, 10, 0, &mark);
    for (uint64_t i = 0; i < 100000; i++) {
        assert_false(rf_marks_late(marks, i * n_ranges * 10 / 100000, 5));
    }
    clock_t took = clock() - began;
    rf_marks_free(marks);
    return took;
}

/* A node that gets ranges stores many old rows. Each was searched for among all ranges, for which clients had to wait. */
static void timing_copied_rows_cost_little(void **state)
{
    (void)state;
    clock_t with_few = time_of_late_rows(8);
    assert_true(time_of_late_rows(2000) < 10 * with_few + CLOCKS_PER_SEC / 100);
}

/* ---- Random operations beside a model that has each token alone --------------------------- */

#define TOKENS 40u
#define PARTNERS 4u
#define TICKETS 64u

struct model_token {
    bool     partner[PARTNERS];
    uint64_t mark[PARTNERS], disk[PARTNERS];
    bool     on_disk[PARTNERS];
    uint64_t saved, settled;
    uint32_t range; /* number of its range in the list; UINT32_MAX: none */
};

struct model {
    struct rf_rng      rng;
    struct rf_marks   *marks;
    struct disk        disk;
    struct model_token tokens[TOKENS];
    struct rf_span     ranges[TOKENS];
    uint32_t           n_ranges;
    uint64_t           clock, watch;
    struct {
        uint64_t number, partner, top;
        bool     void_at[TOKENS];
    } tickets[TICKETS]; /* the latest ones */
    uint32_t n_tickets;
};

static uint64_t model_lowest(const struct model_token *token)
{
    uint64_t lowest = UINT64_MAX;
    for (uint32_t p = 0; p < PARTNERS; p++) {
        lowest = token->partner[p] && token->mark[p] < lowest ? token->mark[p] : lowest;
    }
    return lowest;
}

/* Tokens of a range have equal marks: the lowest ones. */
static void model_join(struct model *model, uint32_t first, uint32_t last)
{
    struct model_token all = model->tokens[first];
    for (uint32_t t = first; t <= last; t++) {
        const struct model_token *token = &model->tokens[t];
        for (uint32_t p = 0; p < PARTNERS; p++) {
            all.mark[p] = token->mark[p] < all.mark[p] ? token->mark[p] : all.mark[p];
        }
        all.saved = token->saved < all.saved ? token->saved : all.saved;
        all.settled = token->settled < all.settled ? token->settled : all.settled;
    }
    uint64_t lowest = model_lowest(&all);
    all.saved = all.saved < lowest ? all.saved : lowest;
    all.settled = all.settled < lowest ? all.settled : lowest;
    for (uint32_t t = first; t <= last; t++) {
        model->tokens[t] = all;
    }
}

static void model_save(struct model *model)
{
    save(model->marks, &model->disk);
    for (uint32_t t = 0; t < TOKENS; t++) {
        struct model_token *token = &model->tokens[t];
        memcpy(token->disk, token->mark, sizeof(token->mark));
        memcpy(token->on_disk, token->partner, sizeof(token->partner));
    }
}

/* New ranges with new partners; some tokens belong to none. */
static void model_set_ranges(struct model *model)
{
    struct rf_buf buf = {0};
    uint32_t      last;
    model->n_ranges = 0;
    for (uint32_t first = 0; first < TOKENS; first = last + 1) {
        uint64_t partners[PARTNERS];
        uint32_t n = 0;
        bool     gap = rf_rng_below(&model->rng, 8) == 0;
        uint64_t chosen = gap ? 0 : rf_rng_below(&model->rng, 1 << PARTNERS) & ~UINT64_C(1);
        chosen = chosen == 0 && !gap ? 1 : chosen; /* without partners: partner 0 */
        last = first + (uint32_t)rf_rng_below(&model->rng, 8);
        last = last < TOKENS ? last : TOKENS - 1;
        for (uint32_t p = 0; p < PARTNERS; p++) {
            bool is = (chosen >> p & 1) != 0;
            for (uint32_t t = first; t <= last; t++) {
                struct model_token *token = &model->tokens[t];
                token->mark[p] = is && token->partner[p] ? token->mark[p] : 0;
                token->partner[p] = is;
            }
            partners[n] = p;
            n += is && p != 0;
        }
        for (uint32_t t = first; t <= last; t++) {
            model->tokens[t].range = gap ? UINT32_MAX : model->n_ranges;
        }
        model_join(model, first, last);
        if (!gap) {
            add_range(&buf, first, last, n, partners);
            model->ranges[model->n_ranges++] = (struct rf_span){first, last};
        }
    }
    set_ranges(&model->marks, &buf);
    model->n_tickets = 0;
    model_save(model);
}

static void model_begin(struct model *model)
{
    struct rf_buf buf = {0};
    uint32_t      i = model->n_tickets++ % TICKETS;
    memset(&model->tickets[i], 0, sizeof(model->tickets[i]));
    uint64_t partner = rf_rng_below(&model->rng, PARTNERS);
    uint64_t top = model->clock - rf_rng_below(&model->rng, 4);
    model->watch = top > model->watch ? top : model->watch;
    struct rf_buf spans = {0};
    for (uint32_t range = 0; range < model->n_ranges; range++) {
        rf_span_encode(&spans, model->ranges[range]);
    }
    model->tickets[i].number =
        rf_marks_begin(model->marks, partner, top, rf_buf_slice(&spans), &buf);
    rf_buf_fini(&spans);
    assert_int_equal(buf.size, 8 * model->n_ranges);
    model->tickets[i].partner = partner;
    model->tickets[i].top = top;
    for (uint32_t t = 0; t < TOKENS; t++) {
        const struct model_token *token = &model->tokens[t];
        if (token->range != UINT32_MAX) {
            assert_int_equal(rf_load_le(buf.data + (size_t)8 * token->range, 8),
                             token->partner[partner] ? token->mark[partner] : 0);
        }
    }
    rf_buf_fini(&buf);
}

static void model_raise(struct model *model)
{
    if (model->n_tickets == 0 || model->n_ranges == 0) {
        return;
    }
    uint32_t n = model->n_tickets < TICKETS ? model->n_tickets : TICKETS;
    uint32_t i = (uint32_t)rf_rng_below(&model->rng, n);
    uint32_t range = (uint32_t)rf_rng_below(&model->rng, model->n_ranges);
    uint64_t partner = model->tickets[i].partner;
    uint64_t top = model->tickets[i].top;
    raise_span(model->marks, partner, top, model->tickets[i].number, model->ranges[range]);
    for (uint32_t t = 0; t < TOKENS; t++) {
        struct model_token *token = &model->tokens[t];
        if (token->range == range && token->partner[partner] && !model->tickets[i].void_at[t] &&
            token->mark[partner] < top) {
            token->mark[partner] = top;
        }
    }
}

static void limit(uint64_t *mark, uint64_t highest)
{
    *mark = *mark < highest ? *mark : highest;
}

/* Rows are a little older than the clock, or much older. */
static void model_store(struct model *model)
{
    uint32_t at = (uint32_t)rf_rng_below(&model->rng, TOKENS);
    uint64_t age = rf_rng_below(&model->rng, rf_rng_below(&model->rng, 4) == 0 ? model->clock : 6);
    uint64_t hlc = model->clock - age;
    bool     saved = store(model->marks, &model->disk, at, hlc);
    bool     falls = false;
    for (uint32_t t = 0; t < TOKENS; t++) {
        struct model_token *token = &model->tokens[t];
        if (token->range == UINT32_MAX || token->range != model->tokens[at].range ||
            hlc > model->watch) {
            continue;
        }
        for (uint32_t i = 0; i < TICKETS; i++) {
            model->tickets[i].void_at[t] = true;
        }
        for (uint32_t p = 0; p < PARTNERS; p++) {
            falls = falls || (token->partner[p] && token->mark[p] >= hlc);
            limit(&token->mark[p], hlc - 1);
            limit(&token->disk[p], hlc - 1);
        }
        limit(&token->saved, hlc - 1);
        limit(&token->settled, hlc - 1);
    }
    assert_int_equal(saved, falls);
}

static void model_settle(struct model *model)
{
    model_save(model);
    rf_marks_settle(model->marks, RF_SETTLING_READS);
    for (uint32_t t = 0; t < TOKENS; t++) {
        struct model_token *token = &model->tokens[t];
        token->settled = token->saved;
        token->saved = model_lowest(token);
        assert_int_equal(rf_marks_settled(model->marks, RF_SETTLING_READS, (struct rf_span){t, t}),
                         token->range == UINT32_MAX ? 0 : token->settled);
    }
}

/* The disk may claim less than memory had, never more. Ranges are those of before. */
static void model_restart(struct model *model)
{
    model->marks = restart(model->marks, &model->disk, (uint32_t)rf_rng_below(&model->rng, 2));
    for (uint32_t t = 0; t < TOKENS; t++) {
        struct model_token *token = &model->tokens[t];
        memcpy(token->mark, token->disk, sizeof(token->mark));
        memcpy(token->partner, token->on_disk, sizeof(token->partner));
        token->saved = 0;
        token->settled = 0;
    }
    model->watch = 0;
    for (uint32_t t = 0; t < TOKENS; t++) {
        for (uint32_t p = 0; p < PARTNERS; p++) {
            uint64_t mark = model->tokens[t].partner[p] ? model->tokens[t].mark[p] : 0;
            model->watch = mark > model->watch ? mark : model->watch;
        }
    }
    model_set_ranges(model);
}

static void test_random_operations(void **state)
{
    static struct model model;
    (void)state;
    for (uint64_t seed = 1; seed <= 60; seed++) {
        model = (struct model){.rng = {.state = seed}, .clock = 100};
        model_set_ranges(&model);
        for (uint32_t i = 0; i < 2000; i++) {
            uint64_t kind = rf_rng_below(&model.rng, 100);
            model.clock += rf_rng_below(&model.rng, 3);
            if (kind < 30) {
                model_begin(&model);
            } else if (kind < 70) {
                model_raise(&model);
            } else if (kind < 90) {
                model_store(&model);
            } else if (kind < 97) {
                model_settle(&model);
            } else if (kind < 99) {
                model_set_ranges(&model);
            } else {
                model_restart(&model);
            }
        }
        fini(model.marks, &model.disk);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_late_row_lowers_the_mark),
        cmocka_unit_test(test_late_row_voids_a_comparison),
        cmocka_unit_test(test_fall_survives_a_restart),
        cmocka_unit_test(timing_copied_rows_cost_little),
        cmocka_unit_test(test_many_falls),
        cmocka_unit_test(test_failed_save_is_repeated),
        cmocka_unit_test(test_first_fall_after_a_failed_save),
        cmocka_unit_test(test_lowest_partner_settles),
        cmocka_unit_test(test_settles_a_while_later),
        cmocka_unit_test(test_partner_forgets),
        cmocka_unit_test(test_many_ranges_at_once),
        cmocka_unit_test(test_range_without_partners),
        cmocka_unit_test(test_equal_marks_are_small),
        cmocka_unit_test(test_corrupt_input),
        cmocka_unit_test(test_random_operations),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
