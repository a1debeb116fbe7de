/* The option `fields` of index-json, a NUL, a value, a NUL and a query. Each has its own allocation, so that a read past its end is noticed. */
#include "fuzz.h"

/* NOLINTBEGIN(bugprone-suspicious-include): so that the sanitizers check them */
#include "../../plugins/index-json/encode.c"
#include "../../plugins/index-json/fields.c"
#include "../../plugins/index-json/fold.c"
#include "../../plugins/index-json/query.c"
#include "../../plugins/index-json/terms.c"
/* NOLINTEND(bugprone-suspicious-include) */

static void    *block; /* the plugin allocates at most one per call */
static uint32_t n_terms, n_ranges;

static void *allocate(uint64_t size)
{
    require(block == NULL);
    return block = calloc(1, size);
}

static void take_term(struct rf_index_out *, const void *data, uint64_t size)
{
    const uint8_t *bytes = data;
    require(size != 0 && size <= FIELDS_MAX * SCALAR_SIZE_MAX);
    require(bytes[0] >= TAG_NULL && bytes[0] < TAG_END);
    n_terms++;
}

static void take_range(struct rf_index_out *, const void *, uint64_t low_size, const void *,
                       uint64_t high_size, uint32_t end)
{
    require(low_size <= RF_BOUND_MAX && high_size <= RF_BOUND_MAX && end <= RF_HIGH_PREFIX);
    n_ranges++;
}

static void try_text(const struct options *options, const uint8_t *data, size_t size)
{
    static const struct rf_call_arena arena = {.size = sizeof(arena), .alloc = allocate};
    uint8_t                          *copy = malloc(size + (size == 0));
    require(copy != NULL);
    struct rf_index_in in = {
        .options = options, .value = {memcpy(copy, data, size), size}, .arena = &arena};
    struct rf_index_out out = {.term = take_term, .range = take_range};
    n_terms = n_ranges = 0;
    require(index_json_terms(&in, &out) == RF_OK);
    /* The plugin skips values with its own code, which must accept nothing that the reader of json.h rejects, except deeper nesting. */
    struct rf_json json = begin_reading(in.value);
    require(n_terms == 0 || rf_json_end(&json) || strstr(json.error, "too deeply") != NULL);
    int32_t rc = index_json_query(&in, &out);
    require(rc == RF_OK ? n_ranges == 1 : rc == RF_BAD_VALUE && n_ranges == 0);
    require(rc == RF_OK ||
            (out.error.text[0] != 0 && out.error.text[sizeof(out.error.text) - 1] == 0));
    free(copy);
    free(block);
    block = NULL;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct options options = {.fold_case = (int64_t)(size % 2)};
    struct fields  fields;
    const uint8_t *end = data + size, *at = size == 0 ? NULL : memchr(data, 0, size);
    if (at == NULL || (size_t)(at - data) >= sizeof(options.fields)) {
        return 0;
    }
    memcpy(options.fields, data, (size_t)(at - data));
    while (at != end && fields_parse(options.fields, &fields) == NULL) {
        const uint8_t *start = at + 1, *nul = memchr(start, 0, (size_t)(end - start));
        at = nul == NULL ? end : nul;
        try_text(&options, start, (size_t)(at - start));
    }
    return 0;
}
