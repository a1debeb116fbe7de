/* An `update` of its own: a value may only rise. Three bodies show the other answers. */
#include <ringfort/plugin.h>

static int is(struct rf_bytes sent, const char *word)
{
    return rf_compare(sent, (struct rf_bytes){(const uint8_t *)word, strlen(word)}) == 0;
}

static int32_t rise(const struct rf_conflict_in *in, struct rf_conflict_out *out)
{
    if (is(in->sent, "!lease")) {
        out->ttl_s = 600;
        return rf_put_number(out, (int64_t)in->now_ms);
    }
    if (is(in->sent, "!remove")) {
        out->removes = 1;
        return RF_OK;
    }
    if (is(in->sent, "!fail")) {
        return rf_fail(&out->error, RF_FAILED, "it was asked to");
    }
    if (in->n_values == 1 && rf_compare(in->sent, rf_value(in, 0)->bytes) <= 0) {
        return rf_fail(&out->error, RF_REFUSED, "not above the present value");
    }
    return rf_put(out, in->sent.data, in->sent.size);
}

RF_UPDATE_PLUGIN("conflict-rising", "1.0.0", rise);
RF_EXAMPLE(may, "2027-05");
RF_EXAMPLE(june, "2027-06");
