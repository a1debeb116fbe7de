/* index-json: a secondary index on up to four fields of JSON values. README.md describes its queries. */
#include "index_json.h"

RF_TEXT(
    fields, "",
    "JSON pointers of up to four fields, separated by spaces; one may have a * for each element of an array");
RF_BOOL(fold_case, 0, "compare strings without regard to case");

static int32_t check(const void *options, struct rf_error *error)
{
    struct fields fields;
    const char   *problem = fields_parse(((const struct options *)options)->fields, &fields);
    return problem == NULL ? RF_OK : rf_fail(error, RF_BAD_OPTIONS, problem);
}

RF_INDEX_PLUGIN("index-json", "1.0.0", .format = 1, .check = check, .terms = index_json_terms,
                .query = index_json_query);

RF_EXAMPLE(order, "{\"status\": \"open\", \"total\": -12.5e1, \"tags\": [\"gift\", 7]}");
RF_EXAMPLE(user, "{\"email\": \"\\u00c4nn@example.com\", \"status\": null}");
RF_EXAMPLE(all, "{}");
RF_EXAMPLE(equal, "{\"/status\": \"open\"}");
RF_EXAMPLE(range, "{\"/status\": \"open\", \"/total\": {\"gte\": -200, \"lt\": 1e3}}");
RF_EXAMPLE(prefix, "{\"/tags/*\": {\"prefix\": \"gi\"}}");
