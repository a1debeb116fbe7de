/* The sample of requests that names hot keys. */
#include "test_util.h"

#include <stdio.h>

#include "server/host/shard/hot_keys.h"

static void request(struct rf_hot_keys *hot, uint64_t now_us, const char *key)
{
    static struct rf_ring  ring;
    static struct rf_table table = {.id = 99};
    static uint32_t        by_id;
    const struct rf_view   view = {.ring = &ring, .n_tables = 1, .tables = &table, .by_id = &by_id};
    const struct rf_event  event = {.kind = RF_EV_CLIENT,
                                    .now.mono_us = now_us,
                                    .as.client = {.table = 99, .row.key = rf_slice_str(key)}};
    rf_hot_keys_note(hot, &view, &event);
}

/* A tenth of 5,000 requests a second is for one key, and no other key comes twice. Another one was hotter, but two minutes ago. */
static void one_key_stands_out(void **state)
{
    struct rf_hot_keys hot = {0};
    struct rf_buf      samples = {0};
    char               key[16];
    (void)state;
    for (uint32_t i = 0; i < 50000; i++) {
        request(&hot, i, "former");
    }
    for (uint32_t i = 0; i < 300000; i++) {
        snprintf(key, sizeof(key), "k%u", i);
        request(&hot, 60000000 + (uint64_t)i * 200, i % 10 == 0 ? "hot" : key);
    }
    rf_hot_keys_collect(&hot, 99, 119999999, &samples);
    rf_hot_keys_rank(&samples, 5);
    const struct rf_hot_key *found = (const void *)samples.data;
    assert_int_equal(sizeof(*found), samples.size);
    assert_true(rf_slice_is(rf_slice(found->name, found->size), "hot"));
    assert_in_range(found->requests, 24000, 36000);
    assert_in_range(hot.end, 1000, 3000);
    rf_buf_fini(&samples);
    rf_hot_keys_fini(&hot);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(one_key_stands_out)};
    return cmocka_run_group_tests_name("hot keys", tests, NULL, NULL);
}
