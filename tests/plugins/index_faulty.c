/* An index of the space-separated words of a value, with the faults that tests ask for.
 *
 * By default it fails on the marked values and queries "!crash", "!loop", "!fail", "!overwrite" and "!confuse". A query is one of the signs
 * of `query` and a word, in quotes or not; any other query matches all terms. */
#include <ringfort/index_plugin.h>

enum fault { MARKED, NONE, UNSTABLE, QUADRATIC, SHORTER, NO_MATCH };

struct options {
    int64_t fault;
};
RF_CHOICE(fault, MARKED, "marked|none|unstable|quadratic|shorter|no-match", "what goes wrong");

static int is(struct rf_bytes bytes, const char *text)
{
    return rf_compare(bytes, (struct rf_bytes){(const uint8_t *)text, strlen(text)}) == 0;
}

static int32_t obey_mark(struct rf_bytes mark, struct rf_index_out *out)
{
    if (is(mark, "!crash")) {
        __builtin_trap();
    }
    for (volatile int forever = is(mark, "!loop"); forever;) {
    }
    if (is(mark, "!overwrite")) { /* the server's state follows `out` */
        memset((uint64_t *)(void *)(out + 1) + 2, 0x7f, sizeof(uint64_t));
    }
    if (is(mark, "!confuse")) {
        rf_term(out, "", 0);
        rf_match_term(out, "", 0);
    }
    return is(mark, "!fail") ? rf_fail(&out->error, RF_FAILED, "it was asked to") : RF_OK;
}

static int32_t terms(const struct rf_index_in *in, struct rf_index_out *out)
{
    int64_t         fault = ((const struct options *)in->options)->fault;
    struct rf_bytes value = in->value;
    /* The term is a letter that depends on the block's address. Items get the same one if the arena is emptied between them. */
    if (is(value, "allocate")) {
        void   *block = rf_alloc(in->arena, 1, 64);
        uint8_t place = (uint8_t)('a' + (uintptr_t)block / 16 % 23);
        return block == NULL ? rf_fail(&out->error, RF_FAILED, "the arena is full")
                             : rf_term(out, &place, 1);
    }
    for (volatile uint64_t i = 0; fault == QUADRATIC && i < value.size * value.size / 64;
         i = i + 1) {
    }
    value.size += fault == UNSTABLE; /* reads past the end */
    for (uint64_t at = 0, start = 0; at <= value.size; at++) {
        if (at == value.size || value.data[at] == ' ') {
            if (at != start) {
                rf_term(out, value.data + start, at - start - (fault == SHORTER));
            }
            start = at + 1;
        }
    }
    return fault == MARKED ? obey_mark(value, out) : RF_OK;
}

static int32_t query(const struct rf_index_in *in, struct rf_index_out *out)
{
    int64_t         fault = ((const struct options *)in->options)->fault;
    struct rf_bytes text = in->value, none = {NULL, 0};
    if (text.size >= 2 && text.data[0] == '"') {
        text = (struct rf_bytes){text.data + 1, text.size - 2};
    }
    if (fault == NO_MATCH || (fault == MARKED && text.size != 0 && text.data[0] == '!')) {
        return fault == NO_MATCH ? RF_OK : obey_mark(text, out);
    }
    struct rf_bytes word = text.size == 0 ? none : (struct rf_bytes){text.data + 1, text.size - 1};
    switch (text.size == 0 ? 0 : text.data[0]) {
    case '=':
        return rf_match_term(out, word.data, word.size);
    case '^':
        return rf_match_prefix(out, word.data, word.size);
    case '<':
        return rf_match_range(out, none, word, RF_BELOW_HIGH);
    case '?':
        return rf_fail(&out->error, RF_BAD_VALUE, "write =WORD");
    default:
        return rf_match_prefix(out, "", 0);
    }
}

RF_INDEX_PLUGIN("index-faulty", "1.0.0", .format = 1, .terms = terms, .query = query);
RF_EXAMPLE(words, "blue mug");
RF_EXAMPLE(word, "\"=blue\"");
RF_EXAMPLE(marked, "!crash");
