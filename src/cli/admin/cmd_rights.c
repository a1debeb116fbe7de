/* The commands role … and token …: who may use the cluster. Any node can be asked. */
#include <jansson.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "base/name.h"
#include "cli/command/command.h"
#include "cli/command/request.h"
#include "cli/term/output.h"
#include "cli/admin/role_diff.h"
#include "config/spelling.h"
#include "http/json.h"

#define ROLES "/admin/v1/roles"
#define TOKENS "/admin/v1/tokens"
#define ROW "%-20s %-20s %-10s %-24s %s\n"

static struct {
    const char        *allow, *role, *expires;
    struct rf_cli_list prefixes;
    long               rate;
    long               grace_s;
    bool               redo;
} options = {.rate = -1, .grace_s = -1 /* not given */};

static bool take_grace(const char *value)
{
    uint64_t seconds = 0;
    bool     good = rf_spelling_seconds(rf_slice_str(value), &seconds) && seconds <= INT32_MAX;
    options.grace_s = good ? (long)seconds : options.grace_s;
    return good;
}

static const struct rf_cli_option option_table[] = {
    {"allow", "LIST", "permissions of the role: any of read,write,delete; or backup",
     .text = &options.allow},
    {"prefix", "TEXT", "restrict the role to keys with this prefix; may be repeated",
     .list = &options.prefixes, .max = 64},
    {"rate", "N",
     "rate limit of the role, in requests per second for the whole cluster; 0: no limit",
     .number = &options.rate, .max = 10000000},
    {"role", "ROLE", "role of the token: admin, monitor, or one that `role set` has created",
     .text = &options.role},
    {"expires", "TIME",
     "when the token expires, as 2040-01-01T00:00:00Z, or from now, as 30d; default never",
     .text = &options.expires},
    {"expires", "TIME",
     "new expiry of the token, as 2040-01-01T00:00:00Z, from now, as 90d, or never; default unchanged",
     .text = &options.expires, .id = "new-expires"},
    {"grace", "TIME",
     "how long the previous secret keeps working, at most 90d; 0 retires it now; default 1d",
     .take = take_grace, .hint = "a duration such as 0, 30m or 7d", .stands_apart = true},
    {"redo", NULL, "replace the secret from the last rotation, and keep the one before it",
     .flag = &options.redo, .stands_apart = true},
    {0},
};

static bool check_name(const char *name)
{
    bool good = rf_is_name(name);
    if (!good) {
        rf_notice("names have letters, digits and ._-, unlike '%s'", name);
    }
    return good;
}

/* Sends a request. @param name of a role or token, behind the path; NULL: none. Returns an exit code; with RF_EXIT_OK *ret_root is the
 * answer. */
static int ask(struct rf_cli *cli, const char *method, const char *path, const char *name,
               struct rf_slice body, json_t **ret_root)
{
    char target[128];
    if (name != NULL && !check_name(name)) {
        return RF_EXIT_USAGE;
    }
    snprintf(target, sizeof(target), "%s%s%s", path, name == NULL ? "" : "/",
             name == NULL ? "" : name);
    return rf_cli_ask(cli, method, target, body, ret_root);
}

/* Prints the end of a change, and on standard error when not all nodes have it yet. */
static int finish(const struct rf_cli *cli, int code, json_t *root, const char *what)
{
    if (code == RF_EXIT_OK && !cli->json) {
        printf("%s", what);
        fflush(stdout);
        if (!rf_cli_is(root, "state", "done")) {
            fputs("not every node has the change yet, but will get it\n", stderr);
        }
    }
    json_decref(root);
    return code;
}

/* ---- Roles -------------------------------------------------------------------------------- */

/* Appends a list of texts as a member of an object. */
static void put_list(struct rf_buf *body, const char *name, const char *const *list, int n)
{
    rf_json_open(body, name, "[");
    for (int i = 0; i < n; i++) {
        rf_buf_append_str(body, i == 0 ? "" : ",");
        rf_json_string(body, rf_slice_str(list[i]));
    }
    rf_json_close(body, "]");
}

/* "read,write" as a list. */
static void put_words(struct rf_buf *body, const char *name, const char *words)
{
    rf_json_open(body, name, "[");
    for (const char *at = words; *at != 0;) {
        size_t n = strcspn(at, ", ");
        rf_buf_append_str(body, at == words ? "" : ",");
        rf_json_string(body, rf_slice(at, n));
        at += n + strspn(at + n, ", ");
    }
    rf_json_close(body, "]");
}

/* Appends the member of the role, unless the command line gives it. False: it does, or there is no role. */
static bool keeps(struct rf_buf *body, const json_t *role, const char *name, bool is_given)
{
    if (is_given || role == NULL) {
        return false;
    }
    char *text = json_dumps(json_object_get(role, name), JSON_COMPACT | JSON_ENCODE_ANY);
    rf_json_name(body, name);
    rf_buf_append_str(body, text == NULL ? "?" : text); /* which the node refuses */
    free(text);
    return true;
}

/* @param kept has what the command line leaves out; NULL: nothing */
static void put_role(struct rf_buf *body, const struct rf_cli *cli, const json_t *kept)
{
    rf_json_open(body, NULL, "{");
    if (!keeps(body, kept, "tables", cli->n_words > 1)) {
        put_list(body, "tables", (const char *const *)cli->words + 1, cli->n_words - 1);
    }
    if (!keeps(body, kept, "prefixes", options.prefixes.n != 0)) {
        put_list(body, "prefixes", options.prefixes.items, options.prefixes.n);
    }
    if (!keeps(body, kept, "allow", options.allow != NULL) && options.allow != NULL) {
        put_words(body, "allow", options.allow);
    }
    if (!keeps(body, kept, "requests_per_second", options.rate >= 0)) {
        rf_json_u64(body, "requests_per_second", options.rate < 0 ? 0 : (uint64_t)options.rate);
    }
    rf_json_close(body, "}");
}

/* Returns the exit code. @param ret_role the caller releases it; NULL: there is none */
static int get_role(struct rf_cli *cli, const char *name, json_t **ret_role)
{
    json_t *root = NULL, *role = NULL;
    size_t  i = 0;
    int     code = rf_cli_fetch(cli, "GET", ROLES, rf_slice(NULL, 0), &root);
    json_array_foreach (json_object_get(root, "roles"), i, role) {
        if (*ret_role == NULL && strcmp(rf_cli_text_or_empty(role, "name"), name) == 0) {
            *ret_role = json_incref(role);
        }
    }
    json_decref(root);
    return code;
}

static int run_role_set(struct rf_cli *cli)
{
    struct rf_buf body = {0};
    json_t       *before = NULL, *after = NULL;
    const char   *name = cli->words[0];
    bool          is_whole = cli->n_words > 1 && options.allow != NULL;
    int           code = get_role(cli, name, &before);
    if (code == RF_EXIT_OK && before == NULL && !is_whole) {
        rf_notice(
            "a new role needs its tables and permissions: role set %s TABLE --allow read,write,delete",
            name);
        return RF_EXIT_USAGE;
    }
    if (code == RF_EXIT_OK) {
        put_role(&body, cli, is_whole ? NULL : before);
        code = ask(cli, "PUT", ROLES, name, rf_buf_slice(&body), &after);
    }
    if (code == RF_EXIT_OK && !cli->json) {
        printf("role %s is set\n", name);
    }
    if (code == RF_EXIT_OK && before != NULL) {
        if (!cli->json) {
            rf_role_diff_print(before, after);
        }
        fflush(stdout);
        rf_role_diff_warn(name, before, after);
    }
    json_decref(before);
    rf_buf_fini(&body);
    return finish(cli, code, after, "");
}

RF_COMMAND(
    role_set, .name = "role set", .words = {"ROLE [TABLE...]", 1, 64}, .asks = RF_ANY_NODE,
    .run = run_role_set, .options = option_table, .takes = "allow prefix rate",
    .help = "create or redefine a role (with tables and --allow), or change only the given options",
    .example = "role set shop carts --allow read,write");

static int run_role_rm(struct rf_cli *cli)
{
    json_t *root = NULL;
    int     code = ask(cli, "DELETE", ROLES, cli->words[0], rf_slice(NULL, 0), &root);
    return finish(cli, code, root, "removed\n");
}

RF_COMMAND(role_rm, .name = "role rm", .words = {"ROLE", 1, 1}, .asks = RF_ANY_NODE,
           .run = run_role_rm, .help = "remove a role that no token uses",
           .example = "role rm shop");

/* "carts,user_*"; "-" for an empty list. */
static void join(json_t *list, char ret_text[256])
{
    size_t  i = 0;
    json_t *item = NULL;
    snprintf(ret_text, 256, "%s", json_array_size(list) == 0 ? "-" : "");
    json_array_foreach (list, i, item) {
        size_t used = strlen(ret_text);
        snprintf(ret_text + used, 256 - used, "%s%s", i == 0 ? "" : ",", json_string_value(item));
    }
    for (char *at = ret_text;
         (at = strchr(at, '\n')) != NULL;) { /* it would begin another role's row */
        *at = '?';
    }
}

static void print_roles(json_t *roles)
{
    json_t *role = NULL;
    size_t  i = 0;
    char    tables[256], prefixes[256], allow[256], rate[24];
    json_array_foreach (roles, i, role) {
        join(json_object_get(role, "tables"), tables);
        join(json_object_get(role, "prefixes"), prefixes);
        join(json_object_get(role, "allow"), allow);
        json_int_t limit = rf_cli_integer(role, "requests_per_second");
        snprintf(rate, sizeof(rate), "%lld", (long long)limit);
        printf(ROW, rf_cli_text_or_empty(role, "name"), allow, limit == 0 ? "-" : rate, tables,
               prefixes);
    }
}

static int run_role_ls(struct rf_cli *cli)
{
    json_t *root = NULL;
    int     code = ask(cli, "GET", ROLES, NULL, rf_slice(NULL, 0), &root);
    if (code == RF_EXIT_OK && !cli->json) {
        printf(ROW, "ROLE", "MAY", "PER SECOND", "TABLES", "PREFIXES OF KEYS");
        printf(ROW, "admin", "everything", "-", "*", "-");
        printf(ROW, "monitor", "status, metrics", "-", "-", "-");
        print_roles(json_object_get(root, "roles"));
        if (json_array_size(json_object_get(root, "inactive")) != 0) {
            printf("\nRestored, and inactive until `ringfort role activate`:\n");
            print_roles(json_object_get(root, "inactive"));
        }
    }
    json_decref(root);
    return code;
}

RF_COMMAND(role_ls, .name = "role ls", .asks = RF_ANY_NODE, .run = run_role_ls,
           .help = "list the roles and their permissions", .example = "role ls");

/* ---- Tokens ------------------------------------------------------------------------------- */

/* The end of a token in UTC, for a date or for a time from now. Anything else goes to the node, which says what it expects. */
static const char *end_of(const char *text, char space[32])
{
    int64_t ms = 0, now_ms = (int64_t)time(NULL) * 1000;
    if (rf_spelling_duration(rf_slice_str(text), &ms) == RF_SPELLING_OK && ms > 0 &&
        ms < INT64_MAX - now_ms) {
        ms += now_ms;
    } else if (!rf_spelling_instant(rf_slice_str(text), &ms)) {
        return text;
    }
    rf_spelling_write_instant(ms, space);
    return space;
}

static int run_token_create(struct rf_cli *cli)
{
    struct rf_buf body = {0};
    json_t       *root = NULL;
    char          text[128];
    if (options.role == NULL) {
        rf_notice("name the role that the token gets: --role ROLE");
        return RF_EXIT_USAGE;
    }
    rf_json_open(&body, NULL, "{");
    rf_json_text(&body, "id", cli->words[0]);
    rf_json_text(&body, "role", options.role);
    if (options.expires != NULL) {
        rf_json_text(&body, "expires", end_of(options.expires, text));
    }
    rf_json_close(&body, "}");
    int code = ask(cli, "POST", TOKENS, NULL, rf_buf_slice(&body), &root);
    snprintf(text, sizeof(text), "%s\n", rf_cli_text_or_empty(root, "token"));
    rf_buf_fini(&body);
    return finish(cli, code, root, text);
}

RF_COMMAND(token_create, .name = "token create", .words = {"NAME", 1, 1}, .asks = RF_ANY_NODE,
           .run = run_token_create, .options = option_table, .takes = "role expires",
           .help = "create an access token for a role, and print it once",
           .example = "token create shop-1 --role shop");

/* Tells the operator when the old secret and the new one stop working. Standard output has only the secret, so that it can go to a file. */
static void explain_rotation(json_t *root)
{
    const char *previous = rf_cli_text_or_empty(root, "previous_expires");
    const char *expires = rf_cli_text_or_empty(root, "expires");
    fprintf(stderr, "the previous secret %s%s\n",
            previous[0] == 0 ? "no longer works" : "works until ", previous);
    if (expires[0] != 0 && options.expires == NULL) {
        fprintf(stderr, "the token still expires at %s, because --expires was not given\n",
                expires);
    }
}

static int run_token_rotate(struct rf_cli *cli)
{
    struct rf_buf body = {0};
    json_t       *root = NULL;
    char          text[128];
    if (!check_name(cli->words[0])) {
        return RF_EXIT_USAGE;
    }
    rf_json_open(&body, NULL, "{");
    if (options.grace_s >= 0) {
        rf_json_u64(&body, "grace_seconds", (uint64_t)options.grace_s);
    }
    if (options.expires != NULL) {
        rf_json_text(&body, "expires", end_of(options.expires, text));
    }
    if (options.redo) {
        rf_json_bool(&body, "redo", true);
    }
    rf_json_close(&body, "}");
    snprintf(text, sizeof(text), TOKENS "/%s/rotate", cli->words[0]);
    int code = rf_cli_ask(cli, "POST", text, rf_buf_slice(&body), &root);
    rf_buf_fini(&body);
    if (code == RF_EXIT_OK && !cli->json) {
        explain_rotation(root);
    }
    snprintf(text, sizeof(text), "%s\n", rf_cli_text_or_empty(root, "token"));
    return finish(cli, code, root, text);
}

RF_COMMAND(
    token_rotate, .name = "token rotate", .words = {"NAME", 1, 1}, .asks = RF_ANY_NODE,
    .run = run_token_rotate, .options = option_table, .takes = "grace new-expires redo",
    .help = "give a token a new secret, print it once, and retire the old one after a grace period",
    .example = "token rotate shop-1 --grace 2h");

static int run_token_revoke(struct rf_cli *cli)
{
    json_t *root = NULL;
    int     code = ask(cli, "DELETE", TOKENS, cli->words[0], rf_slice(NULL, 0), &root);
    return finish(cli, code, root, "revoked\n");
}

RF_COMMAND(token_revoke, .name = "token revoke", .words = {"NAME", 1, 1}, .asks = RF_ANY_NODE,
           .run = run_token_revoke, .help = "revoke an access token, on all nodes",
           .example = "token revoke shop-1");

/* @param origin what the last column says of a token that is not in the tokens file */
static void print_tokens(json_t *tokens, const char *origin)
{
    json_t *token = NULL;
    size_t  i = 0;
    json_array_foreach (tokens, i, token) {
        const char *expires = rf_cli_text_or_empty(token, "expires");
        bool        file = rf_cli_is(token, "source", "file");
        const char *previous = rf_cli_text_or_empty(token, "previous_expires");
        printf("%-24s %-20s %-22s %s%s%s%s\n", rf_cli_text_or_empty(token, "id"),
               rf_cli_text_or_empty(token, "role"), expires[0] == 0 ? "never" : expires,
               file ? "tokens file of the node" : origin,
               rf_cli_is(token, "expiry", "expired") ? "; EXPIRED"
               : rf_cli_is(token, "expiry", "soon")  ? "; EXPIRES SOON"
                                                     : "",
               previous[0] == 0 ? "" : "; previous secret works until ", previous);
    }
}

static int run_token_ls(struct rf_cli *cli)
{
    json_t *root = NULL;
    int     code = ask(cli, "GET", TOKENS, NULL, rf_slice(NULL, 0), &root);
    if (code == RF_EXIT_OK && !cli->json) {
        printf("%-24s %-20s %-22s %s\n", "TOKEN", "ROLE", "EXPIRES", "DEFINED BY");
        print_tokens(json_object_get(root, "tokens"), "ringfort token create");
        print_tokens(json_object_get(root, "inactive"),
                     "a restore; inactive until `ringfort token activate`");
    }
    json_decref(root);
    return code;
}

RF_COMMAND(token_ls, .name = "token ls", .asks = RF_ANY_NODE, .run = run_token_ls,
           .help = "list the access tokens, and mark those that expire soon",
           .example = "token ls");
