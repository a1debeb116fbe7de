/* The command query, which prints the items that a secondary index finds. */
#include <limits.h>
#include <string.h>

#include "cli/command/command.h"
#include "cli/command/request.h"
#include "cli/items/pages.h"
#include "cli/items/reader.h"
#include "cli/term/output.h"
#include "http/json.h"

#define CONDITIONS_MAX 8

static struct {
    const char *table, *index, *where, *group;
    long        limit;
    bool        reverse, values, count, eventual;
} options = {.table = "default"};

static const struct rf_cli_option option_table[] = {
    {"table", "NAME", "name of the table; default 'default'", .text = &options.table},
    {"where", "JSON", "the query as JSON for the index's plugin, instead of conditions",
     .text = &options.where},
    {"group", "PREFIX", "the key group to query, for an index with `scope: group`",
     .text = &options.group},
    {"reverse", NULL, "descending order", .flag = &options.reverse},
    {"limit", "N", "print at most this many items", .count = &options.limit, .max = LONG_MAX},
    {"values", NULL, "print each value after its key and a tab", .flag = &options.values},
    {"count", NULL, "print only the number of items; this still reads each of them",
     .flag = &options.count},
    {"eventual", NULL,
     "eventually consistent read: ask one replica of each key instead of a quorum; it may have missed writes",
     .flag = &options.eventual},
    {0},
};

/* ---- Conditions --------------------------------------------------------------------------- */

/* An operator comes before the shorter ones that it begins with. */
static const struct comparison {
    const char *symbol;
    const char *member; /* its name in a query of index-json; NULL for equality */
    bool        is_for_strings;
} comparisons[] = {
    {">=", "gte", false}, {"<=", "lte", false}, {"^=", "prefix", true},
    {">", "gt", false},   {"<", "lt", false},   {"=", NULL, false},
};

/* An argument such as /total>=100. */
struct condition {
    struct rf_slice          field, value;
    const struct comparison *comparison;
    enum rf_json_type        type; /* RF_JSON_NONE if the value is plain text */
};

/* Splits the argument at its first operator. On failure, prints a message and returns false. */
static bool parse_condition(const char *word, struct condition *ret_condition)
{
    if (!rf_utf8_valid(rf_slice_str(word))) {
        rf_notice("a condition must be valid UTF-8");
        return false;
    }
    for (const char *at = word; *at != 0; at++) {
        for (size_t i = 0; i < sizeof(comparisons) / sizeof(comparisons[0]); i++) {
            const struct comparison *comparison = &comparisons[i];
            if (!rf_slice_starts_with(rf_slice_str(at), rf_slice_str(comparison->symbol))) {
                continue;
            }
            struct rf_slice   value = rf_slice_str(at + strlen(comparison->symbol));
            enum rf_json_type type = rf_reader_type(value);
            *ret_condition = (struct condition){
                rf_slice(word, (size_t)(at - word)), value, comparison,
                comparison->is_for_strings && type != RF_JSON_STRING ? RF_JSON_NONE : type};
            return true;
        }
    }
    rf_notice("'%s' has no operator: write a condition such as /status=open or '/total>=100', "
              "and quote it so that the shell does not take < or > as a redirection",
              word);
    return false;
}

/* JSON is copied as it was typed, so that large numbers keep all their digits. */
static void add_value(struct rf_buf *body, const struct condition *condition)
{
    if (condition->type == RF_JSON_NONE) {
        rf_json_string(body, condition->value);
    } else {
        rf_buf_append(body, condition->value.data, condition->value.size);
    }
}

static bool are_of_one_range(const struct condition *a, const struct condition *b)
{
    return a->comparison->member != NULL && b->comparison->member != NULL &&
           rf_slice_eq(a->field, b->field);
}

/* Appends the members of `where`. The bounds of a field form one object. The node rejects conditions that contradict each other. */
static void add_conditions(struct rf_buf *body, const struct condition *conditions, int n)
{
    bool is_added[CONDITIONS_MAX] = {0};
    for (int i = 0; i < n; i++) {
        if (is_added[i]) {
            continue;
        }
        rf_buf_append_str(body, i == 0 ? "" : ",");
        rf_json_string(body, conditions[i].field);
        rf_buf_append_str(body, ":");
        if (conditions[i].comparison->member == NULL) {
            add_value(body, &conditions[i]);
            continue;
        }
        for (int j = i; j < n; j++) {
            if (are_of_one_range(&conditions[i], &conditions[j])) {
                rf_buf_printf(body, "%c\"%s\":", j == i ? '{' : ',',
                              conditions[j].comparison->member);
                add_value(body, &conditions[j]);
                is_added[j] = true;
            }
        }
        rf_buf_append_str(body, "}");
    }
}

/* Explains a likely cause of an empty result: 42 does not match "42". */
static void explain_types(const struct condition *conditions, int n)
{
    for (const struct condition *one = conditions; one < conditions + n; one++) {
        const char *type = one->type == RF_JSON_NUMBER ? "a number"
                           : one->type == RF_JSON_NULL ? "null"
                           : one->type == RF_JSON_BOOL ? "a boolean"
                                                       : NULL;
        if (type != NULL) {
            const char *value = (const char *)one->value.data; /* it ends with the argument */
            rf_notice("nothing found; %s was taken as %s. To match a string, write '%.*s%s\"%s\"'",
                      value, type, (int)one->field.size, (const char *)one->field.data,
                      one->comparison->symbol, value);
        }
    }
}

/* ---- Requests ----------------------------------------------------------------------------- */

/* Appends the members that all pages share, and leaves the object open. */
static void begin_body(struct rf_buf *body, const struct condition *conditions, int n)
{
    if (options.where != NULL) {
        rf_buf_printf(body, "{\"where\":%s", options.where);
    } else {
        rf_buf_append_str(body, "{\"where\":{");
        add_conditions(body, conditions, n);
        rf_buf_append_str(body, "}");
    }
    rf_json_bool(body, "values", options.values && !options.count);
    rf_json_bool(body, "reverse", options.reverse);
    rf_json_text(body, "consistency", options.eventual ? "eventual" : "strong");
    if (options.group != NULL && rf_utf8_valid(rf_slice_str(options.group))) {
        rf_json_text(body, "group", options.group);
    } else if (options.group != NULL) {
        rf_json_base64(body, "group_b64", rf_slice_str(options.group));
    }
}

static int ask_page(struct rf_transfer *transfer, struct rf_buf *body, long limit,
                    const char *cursor)
{
    struct rf_buf target = {0};
    rf_target_add(&target, "/api/v1/tables/", options.table);
    rf_target_add(&target, "/indexes/", options.index);
    rf_buf_append(&target, "/query", sizeof("/query"));
    rf_json_u64(body, "limit", (uint64_t)limit);
    if (cursor != NULL) {
        rf_json_text(body, "cursor", cursor);
    }
    rf_buf_append_str(body, "}");
    int code =
        target.failed || body->failed
            ? RF_EXIT_FAILED
            : rf_transfer_send(transfer, "POST", (const char *)target.data, rf_buf_slice(body));
    rf_buf_fini(&target);
    return code;
}

/* On failure, prints a message and returns false. */
static bool check_where(int n_conditions)
{
    if (options.where != NULL && n_conditions != 0) {
        rf_notice("query takes either conditions or --where");
        return false;
    }
    if (options.where != NULL && rf_reader_type(rf_slice_str(options.where)) == RF_JSON_NONE) {
        rf_notice("--where takes JSON, such as '{\"/status\":\"open\"}'");
        return false;
    }
    return true;
}

static int run_query(struct rf_cli *cli)
{
    struct rf_transfer transfer;
    struct rf_buf      body = {0};
    struct condition   conditions[CONDITIONS_MAX] = {0};
    int                n = cli->n_words - 1;
    bool               is_valid = check_where(n);
    for (int i = 0; i < n && is_valid; i++) {
        is_valid = parse_condition(cli->words[i + 1], &conditions[i]);
    }
    int code = is_valid ? rf_transfer_init(&transfer, cli, true) : RF_EXIT_USAGE;
    if (code != RF_EXIT_OK) {
        return code;
    }
    rf_transfer_set_interactive(&transfer);
    transfer.is_read_only = true;
    options.index = cli->words[0];
    begin_body(&body, conditions, n);
    code = rf_pages_print(&transfer, ask_page, &body, options.limit, options.count);
    if (code == RF_EXIT_OK && transfer.items == 0) {
        explain_types(conditions, n);
    }
    rf_transfer_fini(&transfer);
    rf_buf_fini(&body);
    return code;
}

RF_COMMAND(query, .name = "query", .words = {"INDEX [CONDITION...]", 1, 1 + CONDITIONS_MAX},
           .asks = RF_ANY_NODE, .run = run_query, .options = option_table, .stands_apart = true,
           .takes = "table where group reverse limit values count eventual deadline",
           .help = "query a secondary index, and list the matching keys in its order",
           .details =
               "  A CONDITION is a field, an operator and a value. The operators are `=`, `>`,\n"
               "  `>=`, `<`, `<=`, and `^=` for a prefix. Quote `<`, `>` and `*` for the shell.\n"
               "  Without conditions, all items in the index match. A value is JSON if it\n"
               "  parses as JSON, and otherwise a string: `/zip=1234` matches a number, and\n"
               "  `'/zip=\"1234\"'` a string. A prefix is always a string.\n",
           .example = "query --table orders by_status /status=open '/placed>=2027-01' --limit 20");
