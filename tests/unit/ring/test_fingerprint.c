/* The sample ring has the racks that a placement's options name, and stored fingerprints stay valid. */
#include <stdio.h>

#include "plugin_util.h"
#include "ring/ring.h"

/* With this text as an option at `offset`. */
static uint64_t fingerprint_with(struct rf_plugin_use *use, uint16_t offset, const char *text)
{
    snprintf((char *)use->options + offset, 256, "%s", text);
    return rf_ring_fingerprint(use);
}

/* A plugin that needs nodes in its region gets some, and its choice of them shows. */
static void named_racks_exist(void **state)
{
    struct rf_registry   *registry = rf_registry_new(RF_TEST_PLUGINS);
    struct rf_plugin_use *use = test_plugin(registry, RF_KIND_PLACEMENT, "placement-region");
    (void)state;
    assert_int_not_equal(fingerprint_with(use, 0, "eu-"), 0);
    assert_int_not_equal(fingerprint_with(use, 0, "eu-"), fingerprint_with(use, 0, ""));
    rf_mem_free(use);
    rf_registry_free(registry);
}

/* A plugin that knows racks only by their numbers, as all of ABI 2.0 do, sees the same ring whatever its texts are. */
static void numbers_of_racks_stay(void **state)
{
    static const char *const texts[] = {"", "zz", "b", "b,b a", "f,e,d,c,b,a,g", "~c,,\xc3\xa9"};
    struct rf_registry      *registry = rf_registry_new(RF_SHIPPED_PLUGINS);
    struct rf_plugin_use    *use = test_plugin(registry, RF_KIND_PLACEMENT, "placement-rack");
    uint64_t                 before = rf_ring_fingerprint(use);
    (void)state;
    use->texts[use->n_texts++] = 1024;
    for (size_t i = 0; i < sizeof(texts) / sizeof(texts[0]); i++) {
        assert_int_equal(fingerprint_with(use, 1024, texts[i]), before);
    }
    rf_mem_free(use);
    rf_registry_free(registry);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(named_racks_exist),
        cmocka_unit_test(numbers_of_racks_stay),
    };
    return cmocka_run_group_tests_name("fingerprint", tests, NULL, NULL);
}
