/* The command `changes`. The node assembles the change feed, so the command only repeats one long-polling request. */
#include "cli/client/pause.h"
#include "cli/command/command.h"
#include "cli/command/request.h"
#include "cli/items/feed_cursor.h"
#include "cli/items/plain.h"
#include "cli/items/transfer.h"
#include "cli/term/output.h"

#define WAIT_MS 5000u /* long-poll time; short, so that a hung node is noticed soon */
#define ONCE_ROUNDS 7u
#define STALL_PAUSE_US 1000000u
#define BEGIN "{\"listing\":\"begin\"}"
#define TEXT_OF(slice) (int)(slice).size, (const char *)(slice).data

static struct {
    const char        *table, *cursor_file;
    struct rf_cli_list prefixes;
    bool               readable, once;
} options;

static const struct rf_cli_option option_table[] = {
    {"table", "NAME", "name of the table; default 'default'", .text = &options.table},
    {"prefix", "TEXT", "only keys that begin with this", .list = &options.prefixes, .max = 64},
    {"cursor-file", "FILE", "resume after the cursor in this file; the file is not modified",
     .text = &options.cursor_file, .stands_apart = true},
    {"readable", NULL, "print values that are text or JSON as they are, and only others as base64",
     .flag = &options.readable, .stands_apart = true},
    {"once", NULL, "exit after printing all changes so far", .flag = &options.once,
     .stands_apart = true},
    {0},
};

/* The members of a feed response. Those before WARNING are always present. */
enum { CHANGES, CURSOR, TIME, IN_LISTING, CAUGHT_UP, SOURCE, WARNING, STALLED, N_MEMBERS };

static bool scan_page(struct rf_slice body, struct rf_slice page[N_MEMBERS])
{
    static const char *const names[] = {"changes",   "cursor", "time",    "in_listing",
                                        "caught_up", "source", "warning", "stalled"};
    bool                     is_whole = rf_scan_members(body, names, N_MEMBERS, page);
    for (int i = 0; i < WARNING; i++) {
        is_whole = is_whole && page[i].size != 0;
    }
    return is_whole;
}

static bool is_page(struct rf_slice body)
{
    return scan_page(body, (struct rf_slice[N_MEMBERS]){0});
}

/* Requests the next page of the feed, and returns the exit code. Long retries start only after a
 * node has responded once, because until then the URLs may be wrong. */
static int ask(struct rf_transfer *transfer, const char *target, struct rf_slice body,
               struct rf_slice page[N_MEMBERS])
{
    struct rf_node_client *client = &transfer->client;
    struct rf_node_request request = {{.method = "POST", .target = target, .body = body},
                                      .is_repeatable = true,
                                      .is_read_only = true,
                                      .is_whole = is_page};
    bool is_first = client->policy.rounds == 1, is_answered = rf_node_client_send(client, &request);
    client->policy.rounds = options.once ? ONCE_ROUNDS : RF_ENDLESS;
    if (is_first && (client->result.status == 503 || client->result.status == 504)) {
        is_answered = rf_node_client_send(client, &request);
    }
    if (rf_is_interrupted()) {
        return RF_EXIT_FAILED;
    }
    if (client->result.status == 200 && scan_page(rf_buf_slice(&client->result.body), page)) {
        return RF_EXIT_OK;
    }
    return is_answered ? rf_cli_problem(transfer->cli, &client->result)
                       : rf_cli_no_answer(transfer->cli, &client->error);
}

/* Prints a page of the feed. `import` must know the source table before the first item. So if the command does not start with a full listing, it first
 * prints its `saved` cursor together with the source. */
static void print_page(const struct rf_slice page[N_MEMBERS], json_t *saved)
{
    bool            in_listing = rf_slice_is(page[IN_LISTING], "true");
    struct rf_slice line;
    if (saved != NULL && !rf_slice_starts_with(page[CHANGES], rf_slice_str("[" BEGIN))) {
        printf("{\"cursor\":\"%s\",\"time\":%lld,\"source\":%.*s}\n", rf_cli_text(saved, "cursor"),
               rf_cli_integer(saved, "time"), TEXT_OF(page[SOURCE]));
    }
    for (struct rf_scan lines = rf_scan_of(page[CHANGES]); rf_scan_element(&lines, &line);) {
        if (rf_slice_is(line, BEGIN)) {
            printf("{\"listing\":\"begin\",\"source\":%.*s%s%.*s}\n", TEXT_OF(page[SOURCE]),
                   page[WARNING].size == 0 ? "" : ",\"warning\":", (int)page[WARNING].size,
                   page[WARNING].size == 0 ? "" : (const char *)page[WARNING].data);
        } else {
            rf_plain_print(line, options.readable);
        }
    }
    if (!in_listing) {
        printf("{\"cursor\":%.*s,\"time\":%.*s}\n", TEXT_OF(page[CURSOR]), TEXT_OF(page[TIME]));
    }
    fflush(stdout);
}

/* With --once, pauses while the feed is stalled, and returns false when the command gives up. On a busy table, the responses of a
 * stalled feed still contain changes and are not errors, although the feed cannot catch up. */
static bool outwait_stall(const struct rf_slice page[N_MEMBERS], uint32_t *n_stalled)
{
    *n_stalled = options.once && rf_slice_is(page[STALLED], "true") ? *n_stalled + 1 : 0;
    if (*n_stalled == ONCE_ROUNDS) {
        rf_notice("the feed cannot catch up without that log");
        return false;
    }
    return *n_stalled == 0 || rf_pause(STALL_PAUSE_US, NULL);
}

static int follow(struct rf_transfer *transfer, json_t *saved)
{
    struct rf_buf target = {0}, body = {0};
    bool          has_caught_up = false, has_warned = false;
    uint32_t      n_stalled = 0;
    int           code = RF_EXIT_OK;
    rf_target_add(&target, "/api/v1/tables/", transfer->client.table);
    rf_target_add(&target,
                  "/changes?prefix=", options.prefixes.n == 0 ? "" : options.prefixes.items[0]);
    rf_buf_append(&target, "", 1);
    if (saved != NULL) {
        rf_buf_printf(&body, "{\"cursor\":\"%s\"}", rf_cli_text(saved, "cursor"));
    } else {
        rf_buf_append_str(&body, "{}");
    }
    for (; !(options.once && has_caught_up) && ferror(stdout) == 0; saved = NULL) {
        struct rf_slice page[N_MEMBERS] = {0};
        transfer->client.policy.late_ms = RF_TRANSFER_LATE_MS + (has_caught_up ? WAIT_MS : 0);
        code = target.failed || body.failed
                   ? RF_EXIT_FAILED
                   : ask(transfer, (const char *)target.data, rf_buf_slice(&body), page);
        if (code != RF_EXIT_OK) {
            break;
        }
        if (page[WARNING].size > 2 && !has_warned) {
            rf_notice("warning: %.*s", (int)page[WARNING].size - 2,
                      (const char *)page[WARNING].data + 1);
        }
        print_page(page, saved);
        if (!outwait_stall(page, &n_stalled)) {
            code = RF_EXIT_FAILED;
            break;
        }
        has_warned = page[WARNING].size != 0;
        has_caught_up = has_caught_up || rf_slice_is(page[CAUGHT_UP], "true");
        rf_buf_clear(&body);
        rf_buf_printf(&body, "{\"cursor\":%.*s", TEXT_OF(page[CURSOR]));
        if (has_caught_up) {
            rf_buf_printf(&body, ",\"wait\":\"%ums\"", WAIT_MS);
        }
        rf_buf_append_str(&body, "}");
    }
    rf_buf_fini(&target);
    rf_buf_fini(&body);
    return rf_is_interrupted() && !options.once ? RF_EXIT_OK : code;
}

static int run_changes(struct rf_cli *cli)
{
    struct rf_transfer transfer;
    json_t            *saved = NULL;
    if (options.prefixes.n > 1) {
        rf_notice("this command takes one --prefix");
        return RF_EXIT_USAGE;
    }
    cli->prints_lines = true;
    rf_output_exact(false);
    int code = rf_feed_cursor_load(options.cursor_file, &saved)
                   ? rf_transfer_init(&transfer, cli, true)
                   : RF_EXIT_FAILED;
    if (code == RF_EXIT_OK) {
        rf_transfer_set_interactive(&transfer);
        transfer.client.table = options.table == NULL ? "default" : options.table;
        code = follow(&transfer, saved);
        rf_transfer_fini(&transfer);
    }
    json_decref(saved);
    return code;
}

RF_COMMAND(
    changes, .name = "changes", .asks = RF_ANY_NODE, .run = run_changes, .options = option_table,
    .takes = "table prefix cursor-file readable once",
    .help =
        "follow the change feed (CDC): print a table's items, then each change and cursors, until Ctrl-C",
    .example = "changes --table orders --cursor-file orders.cursor");
