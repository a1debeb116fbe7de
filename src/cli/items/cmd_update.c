/* The commands patch, incr and touch. */
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "cli/command/command.h"
#include "cli/command/request.h"
#include "cli/items/cmd_item.h"
#include "cli/term/output.h"
#include "format/row.h"
#include "http/json.h"

#define INTEGER "it takes a whole number of 64 bits"

struct integer {
    bool      is_given;
    long long number;
};

static struct {
    const char *table, *path, *returns, *if_match, *if_none_match, *key_file, *patch_file,
        *idempotency_key;
    long           ttl_s, new_ttl_s;
    struct integer by, min, max;
    bool           raw, merge;
} options = {.path = ""};

static bool take_integer(const char *text, struct integer *ret_integer)
{
    char *end = NULL;
    errno = 0;
    *ret_integer = (struct integer){true, strtoll(text, &end, 10)};
    return errno == 0 && end != text && *end == 0;
}

static bool take_by(const char *text)
{
    return take_integer(text, &options.by);
}

static bool take_min(const char *text)
{
    return take_integer(text, &options.min);
}

static bool take_max(const char *text)
{
    return take_integer(text, &options.max);
}

static bool take_return(const char *text)
{
    options.returns = text;
    return strcmp(text, "new") == 0 || strcmp(text, "old") == 0 || strcmp(text, "none") == 0 ||
           strcmp(text, "number") == 0;
}

static const struct rf_cli_option option_table[] = {
    {"table", "NAME", "name of the table; default 'default'", .text = &options.table},
    {"by", "N", "amount to add, which may be negative; default 1", .take = take_by,
     .hint = INTEGER},
    {"path", "POINTER",
     "JSON Pointer to the number in a JSON value, such as /stock; default the whole value",
     .text = &options.path},
    {"min", "N", "reject a result below this", .take = take_min, .hint = INTEGER},
    {"max", "N", "reject a result above this", .take = take_max, .hint = INTEGER},
    {"ttl", "SECONDS",
     "new time to live (TTL), in seconds or with a unit, such as 1h; default: the expiry is unchanged",
     .seconds = &options.ttl_s, .max = RF_TTL_MAX_S},
    {"new-ttl", "SECONDS", "time to live (TTL) if this command creates the item",
     .seconds = &options.new_ttl_s, .max = RF_TTL_MAX_S},
    {"return", "new|old|none|number",
     "which value to print; number is the result of a final incr; default new", .take = take_return,
     .hint = "it takes new, old, none or number"},
    {"raw", NULL, "print exactly the stored bytes, without a newline at the end",
     .flag = &options.raw},
    {"idempotency-key", "KEY",
     "idempotency key: a retry with the same key counts as the same write",
     .ascii = &options.idempotency_key},
    {"if-match", "VERSION",
     "conditional write (compare-and-set): only if the item has this version (`get -o json`); '*': any",
     .ascii = &options.if_match},
    {"if-none-match", "'*'", "conditional write: only if the item does not exist",
     .ascii = &options.if_none_match},
    {"key-file", "FILE",
     "read the key from this file, byte for byte, instead of KEY; '-' is standard input",
     .text = &options.key_file, .is_word = true},
    {"patch-file", "FILE", "read the patch from this file instead of PATCH",
     .text = &options.patch_file, .is_word = true},
    {"merge", NULL, "the patch is a JSON Merge Patch (RFC 7396), such as {\"state\":\"sent\"}",
     .flag = &options.merge, .stands_apart = true},
    {0},
};

static void add_seconds(struct rf_buf *target, const char *before, long seconds)
{
    if (seconds != 0) {
        rf_buf_printf(target, "%s%ld", before, seconds);
    }
}

/* Sends the update, and returns the exit code. With RF_EXIT_OK the HTTP status is 200 or 204. */
static int send_update(struct rf_cli *cli, struct rf_slice body, struct rf_http_result *result)
{
    struct rf_buf target = {0};
    rf_buf_append_str(&target, "/api/v1/item?");
    bool has_key = rf_cli_add_key(cli, options.key_file, &target);
    rf_target_add(&target, "&table=", options.table);
    rf_target_add(&target, "&return=", options.returns);
    add_seconds(&target, "&ttl=", options.ttl_s);
    add_seconds(&target, "&new_ttl=", options.new_ttl_s);
    rf_buf_append(&target, "", 1);
    struct rf_http_call call = {"PATCH",
                                (const char *)target.data,
                                body,
                                .is_merge_patch = options.merge,
                                .gets_bytes = true,
                                .idempotency_key = options.idempotency_key,
                                .if_match = options.if_match,
                                .if_none_match = options.if_none_match};
    int code = has_key && !target.failed ? rf_cli_send_item(cli, NULL, call, true, result)
                                         : RF_EXIT_FAILED;
    rf_buf_fini(&target);
    return code == RF_EXIT_OK && result->status != 200 && result->status != 204
               ? rf_cli_problem(cli, result)
               : code;
}

static void print_value(const struct rf_cli *cli, const struct rf_http_result *result)
{
    struct rf_slice value = rf_buf_slice(&result->body);
    struct rf_buf   json = {0};
    if (cli->json) {
        rf_json_open(&json, NULL, "{");
        if (result->status == 200) {
            rf_json_base64(&json, "value", value);
        }
        rf_json_close(&json, "}");
        value = rf_buf_slice(&json);
    }
    if (cli->json || result->status == 200) {
        bool is_exact = options.raw && !cli->json;
        rf_output_exact(is_exact);
        if (value.size != 0) {
            fwrite(value.data, 1, value.size, stdout);
        }
        if (!is_exact && (value.size == 0 || value.data[value.size - 1] != '\n')) {
            putchar('\n');
        }
    }
    rf_buf_fini(&json);
}

static int run_patch(struct rf_cli *cli)
{
    struct rf_http_result result = {0};
    struct rf_buf         patch = {0};
    const char           *word = options.patch_file != NULL ? "" : cli->words[cli->n_words - 1];
    const char           *file = strcmp(word, "-") == 0 ? word : options.patch_file;
    int                   code = RF_EXIT_USAGE;
    rf_buf_append_str(&patch, file == NULL ? word : "");
    if (file != NULL && options.key_file != NULL && strcmp(file, "-") == 0 &&
        strcmp(options.key_file, "-") == 0) {
        rf_notice("standard input can have the key or the patch, not both");
    } else if (file != NULL && !rf_cli_read_file(file, &patch)) {
        code = RF_EXIT_FAILED;
    } else if (patch.size == 0) {
        rf_notice("the patch is empty; `ringfort touch` changes only the expiry");
    } else {
        code = send_update(cli, rf_buf_slice(&patch), &result);
    }
    if (code == RF_EXIT_OK) {
        print_value(cli, &result);
    }
    rf_buf_fini(&patch);
    rf_buf_fini(&result.body);
    return code;
}

RF_COMMAND(
    patch, .name = "patch", .words = {"KEY PATCH", 2, 2}, .asks = RF_ANY_NODE, .run = run_patch,
    .options = option_table, .stands_apart = true,
    .takes =
        "table merge ttl new-ttl return raw if-match if-none-match key-file patch-file idempotency-key deadline tries late-after",
    .help =
        "update a value atomically with a JSON Patch or a merge patch; the patch '-' is read from standard input",
    .example = "patch order '[{\"op\":\"add\",\"path\":\"/state\",\"value\":\"sent\"}]'");

static void add_integer(struct rf_buf *patch, const char *name, struct integer integer)
{
    if (integer.is_given) {
        rf_buf_printf(patch, ",\"%s\":%lld", name, integer.number);
    }
}

static int run_incr(struct rf_cli *cli)
{
    struct rf_http_result result = {0};
    struct rf_buf         patch = {0};
    rf_buf_append_str(&patch, "[{\"op\":\"incr\"");
    rf_json_text(&patch, "path", options.path);
    add_integer(&patch, "value", options.by);
    add_integer(&patch, "min", options.min);
    add_integer(&patch, "max", options.max);
    rf_buf_append_str(&patch, "}]");
    options.returns = "number";
    int code = patch.failed ? RF_EXIT_FAILED : send_update(cli, rf_buf_slice(&patch), &result);
    if (code == RF_EXIT_OK) {
        printf(cli->json ? "{\"number\":%.*s}\n" : "%.*s\n", (int)result.body.size,
               (const char *)result.body.data);
    }
    rf_buf_fini(&patch);
    rf_buf_fini(&result.body);
    return code;
}

RF_COMMAND(
    incr, .name = "incr", .words = {"KEY", 1, 1}, .asks = RF_ANY_NODE, .run = run_incr,
    .options = option_table, .stands_apart = true,
    .takes =
        "table by path min max ttl new-ttl if-match if-none-match key-file idempotency-key deadline tries late-after",
    .help =
        "increment a number atomically (atomic counter), and print the result; a missing number counts as 0",
    .example = "incr hits:ann --max 100 --new-ttl 1m");

static int run_touch(struct rf_cli *cli)
{
    struct rf_http_result result = {0};
    if (options.ttl_s == 0) {
        rf_notice("touch needs --ttl, as in `ringfort touch session --ttl 1h`");
        return RF_EXIT_USAGE;
    }
    int code = send_update(cli, rf_slice_str(""), &result);
    if (code == RF_EXIT_OK) {
        puts(cli->json ? "{\"touched\":true}" : "touched");
    }
    rf_buf_fini(&result.body);
    return code;
}

RF_COMMAND(touch, .name = "touch", .words = {"KEY", 1, 1}, .asks = RF_ANY_NODE, .run = run_touch,
           .options = option_table, .stands_apart = true,
           .takes = "table ttl if-match key-file deadline tries late-after",
           .help = "set a new time to live (TTL) on an item, and keep its value",
           .example = "touch session --ttl 1h");
