/* The command changes: follows all changes of a table. docs/changes.md has the rules, which the clients share. */
#include <limits.h>

#include "cli/command/command.h"
#include "cli/command/request.h"
#include "cli/items/export.h"
#include "cli/items/feed_cursor.h"
#include "cli/items/feed_items.h"
#include "cli/term/output.h"
#include "io/clock.h"

#define REST_US 200000u    /* between rounds that leave nothing to read */
#define RING_US 1000000u   /* for which the members are taken as known */
#define CURSOR_US 5000000u /* between cursors without a change: the logs go on for other tables */

static struct {
    const char        *table, *cursor_file;
    struct rf_cli_list prefixes;
    bool               readable, once;
} options;

static const struct rf_cli_option option_table[] = {
    {"table", "NAME", "table; default 'default'", .text = &options.table},
    {"prefix", "TEXT", "only keys that begin with this", .list = &options.prefixes, .max = 64},
    {"cursor-file", "FILE", "go on behind the cursor in this file, which is only read",
     .text = &options.cursor_file, .stands_apart = true},
    {"readable", NULL, "print values that are text or JSON as they are, and only others as base64",
     .flag = &options.readable, .stands_apart = true},
    {"once", NULL, "end when all changes so far are printed", .flag = &options.once,
     .stands_apart = true},
    {0},
};

struct feed {
    struct rf_transfer    transfer;
    struct rf_feed_cursor cursor;
    struct rf_feed_items  items;
    const char           *prefix;
    json_t               *members; /* by id, without those that have left */
    uint64_t              ring_due_us, cursor_due_us;
    bool                  has_caught_up;
    char                  local_to[64]; /* of the ring */
};

/* ---- Requests ------------------------------------------------------------------------------- */

static int read_ring(struct feed *feed)
{
    struct rf_node_client *client = &feed->transfer.client;
    size_t                 i = 0, n_alive = 0;
    json_t                *member = NULL;
    int                    code = rf_transfer_ask_ring(&feed->transfer, feed->items.table);
    if (code != RF_EXIT_OK || client->result.status != 200) {
        return code != RF_EXIT_OK ? code : rf_cli_problem(feed->transfer.cli, &client->result);
    }
    json_t *ring = rf_cli_parse(&client->result);
    json_object_clear(feed->members);
    json_array_foreach (json_object_get(ring, "nodes"), i, member) {
        if (!rf_cli_is(member, "state", "left")) {
            json_object_set(feed->members, rf_cli_text(member, "id"), member);
            n_alive += rf_cli_is_true(member, "alive");
        }
    }
    if (2 * n_alive <
        json_object_size(feed->members)) { /* a node that is cut off sees no changes */
        rf_node_client_move_on(client);
    }
    feed->items.n_replicas = rf_cli_integer(ring, "n");
    snprintf(feed->local_to, sizeof(feed->local_to), "%s", rf_cli_text_or_empty(ring, "local_to"));
    json_decref(ring);
    rf_feed_cursor_meet(&feed->cursor, feed->members);
    feed->ring_due_us = rf_clock_now().mono_us + RING_US;
    client->policy.rounds = RF_ENDLESS; /* once it has begun, a feed outlasts any outage */
    return RF_EXIT_OK;
}

/* Another region of a `local` table has other states than those that were read here, so it counts as another table. */
static const char *table_id_of(const struct feed *feed, json_t *page, char ret_id[96])
{
    snprintf(ret_id, 96, "%.16s%s", rf_cli_text(page, "table_id"), feed->local_to);
    return ret_id;
}

/* One try with each URL, so that a member which has just failed holds nothing up. */
static bool ask_for_log(struct feed *feed, json_t *member, const char *position, long long horizon)
{
    struct rf_node_client *client = &feed->transfer.client;
    struct rf_retry_policy policy = client->policy;
    struct rf_buf          target = {0};
    rf_target_add(&target, "/api/v1/tables/", feed->items.table);
    rf_target_add(&target, "/log?member=", rf_cli_text(member, "name"));
    rf_target_add(&target, "&position=", position);
    rf_target_add(&target, "&prefix=", feed->prefix);
    rf_buf_printf(&target, "&newer_than=%lld", horizon);
    rf_buf_append(&target, "", 1);
    struct rf_node_request request = {
        .call = {.method = "GET", .target = (const char *)target.data},
        .is_repeatable = true,
        .is_for_member = true};
    client->policy = (struct rf_retry_policy){
        .late_ms = policy.late_ms, .waits_for_limits = true, .is_quiet = true};
    bool is_answered = !target.failed && rf_node_client_send(client, &request);
    client->policy = policy;
    if (client->result.status == 504) { /* it may be the node that is cut off */
        rf_node_client_move_on(client);
    }
    rf_buf_fini(&target);
    return is_answered;
}

/* Returns the exit code. *ret_page is NULL if the member cannot answer now. It may not know a new table yet. */
static int read_log(struct feed *feed, json_t *member, const char *position, long long horizon,
                    json_t **ret_page)
{
    const struct rf_http_result *result = &feed->transfer.client.result;
    *ret_page = NULL;
    if (!rf_cli_is_true(member, "alive") || !ask_for_log(feed, member, position, horizon)) {
        return rf_is_interrupted() ? RF_EXIT_FAILED : RF_EXIT_OK;
    }
    json_t *page = rf_cli_parse(result);
    if (result->status == 200 && rf_cli_is(page, "member_id", rf_cli_text(member, "id"))) {
        *ret_page = page;
        return RF_EXIT_OK;
    }
    bool is_old = rf_cli_is(page, "code", "RF-ROUTE-NOT-FOUND");
    bool passes = result->status == 200 || result->status >= 500 || result->status == 408 ||
                  result->status == 429 || rf_cli_is(page, "code", "RF-TABLE-NOT-FOUND") ||
                  rf_cli_is(page, "code", "RF-NODE-NOT-FOUND");
    json_decref(page);
    if (!passes) {
        rf_notice("cannot read the log of %s%s", rf_cli_text(member, "name"),
                  is_old ? ": it, or the node that was asked, runs a release without a change log"
                         : "");
    }
    return passes ? RF_EXIT_OK : rf_cli_problem(feed->transfer.cli, result);
}

static void print_cursor(struct feed *feed)
{
    rf_feed_cursor_print(&feed->cursor, feed->prefix);
    fflush(stdout);
    feed->cursor_due_us = rf_clock_now().mono_us + CURSOR_US;
}

/* ---- A listing ------------------------------------------------------------------------------ */

static int seek_end(struct feed *feed, const char *id, json_t *member)
{
    json_t *page = NULL;
    int     code = read_log(feed, member, "end", 0, &page);
    while (page != NULL && !rf_cli_is_true(page, "at_end")) {
        json_t *before = page;
        code = read_log(feed, member, rf_cli_text(before, "position"), 0, &page);
        json_decref(before);
    }
    if (page != NULL) {
        rf_feed_cursor_pass(&feed->cursor, id, page);
        (void)table_id_of(feed, page, feed->cursor.table_id);
    }
    json_decref(page);
    return code;
}

/* The ends of the logs are taken first, so a write during the listing is read afterwards. */
static int list_table(struct feed *feed)
{
    struct rf_buf target = {0};
    const char   *id = NULL;
    json_t       *member = NULL;
    char         *cursor = NULL;
    int           code = RF_EXIT_OK;
    json_object_foreach (feed->members, id, member) {
        code = code == RF_EXIT_OK ? seek_end(feed, id, member) : code;
    }
    if (code != RF_EXIT_OK || feed->cursor.table_id[0] == 0) {
        (void)rf_pause(code == RF_EXIT_OK ? REST_US : 0, NULL);
        return code;
    }
    rf_feed_items_forget(&feed->items);
    rf_target_add(&target, "/api/v1/tables/", feed->items.table);
    rf_target_add(&target, "/items?values=true&prefix=", feed->prefix);
    puts("{\"listing\":\"begin\"}");
    code = rf_export_items(&feed->transfer, &target, options.readable, &cursor);
    if (code == RF_EXIT_OK) {
        puts("{\"listing\":\"end\"}");
        print_cursor(feed);
    }
    free(cursor);
    rf_buf_fini(&target);
    return code;
}

/* ---- A round -------------------------------------------------------------------------------- */

struct round {
    size_t    n_up, n_answers, n_ends;
    long long time_ms; /* the earliest of the answers */
};

/* Reads a page of each log, and notes its keys. After a gap the cursor has no table. Returns the exit code. */
static int read_logs(struct feed *feed, struct round *round)
{
    long long   horizon = rf_feed_cursor_horizon(&feed->cursor);
    const char *id = NULL;
    json_t     *member = NULL;
    json_object_foreach (feed->members, id, member) {
        json_t *page = NULL;
        int     code =
            read_log(feed, member, rf_feed_cursor_position(&feed->cursor, id), horizon, &page);
        round->n_up += rf_cli_is_true(member, "alive");
        if (code != RF_EXIT_OK) {
            return code;
        }
        if (page == NULL) {
            continue;
        }
        char table_id[96];
        if (rf_cli_is_true(page, "gap") ||
            strcmp(table_id_of(feed, page, table_id), feed->cursor.table_id) != 0) {
            feed->cursor.table_id[0] = 0;
            json_decref(page);
            break;
        }
        long long time_ms = rf_cli_integer(page, "time");
        round->n_answers++;
        round->n_ends += rf_cli_is_true(page, "at_end");
        round->time_ms = time_ms < round->time_ms ? time_ms : round->time_ms;
        bool is_noted = rf_feed_items_want(&feed->items, json_object_get(page, "changes"));
        rf_feed_cursor_pass(&feed->cursor, id, page);
        json_decref(page);
        if (!is_noted) {
            return RF_EXIT_FAILED;
        }
    }
    return RF_EXIT_OK;
}

static int follow_logs(struct feed *feed)
{
    struct round round = {.time_ms = LLONG_MAX};
    uint64_t     n_before = feed->transfer.items;
    int          code = read_logs(feed, &round);
    if (code != RF_EXIT_OK || feed->cursor.table_id[0] == 0) {
        (void)rf_pause(code == RF_EXIT_OK ? REST_US : 0, NULL); /* members may differ for a while */
        return code;
    }
    code = rf_feed_items_print(&feed->items);
    if (code != RF_EXIT_OK) {
        return code;
    }
    /* A member that has left holds the horizon until the others have shown the rows that only it had. */
    if (round.n_ends == json_object_size(feed->members)) {
        rf_feed_cursor_keep(&feed->cursor, feed->members);
    }
    feed->has_caught_up = round.n_ends != 0 && round.n_ends == round.n_up;
    if (feed->has_caught_up && round.time_ms > feed->cursor.time_ms) {
        feed->cursor.time_ms = round.time_ms;
    }
    bool ends = options.once && feed->has_caught_up;
    if (feed->transfer.items != n_before || rf_clock_now().mono_us >= feed->cursor_due_us || ends) {
        print_cursor(feed);
    }
    (void)rf_pause(round.n_ends == round.n_answers && !ends ? REST_US : 0, NULL);
    return RF_EXIT_OK;
}

static int follow(struct feed *feed)
{
    int code = RF_EXIT_OK;
    while (code == RF_EXIT_OK && !(options.once && feed->has_caught_up) && ferror(stdout) == 0) {
        code = rf_is_interrupted()                           ? RF_EXIT_FAILED
               : rf_clock_now().mono_us >= feed->ring_due_us ? read_ring(feed)
                                                             : RF_EXIT_OK;
        if (code == RF_EXIT_OK) {
            code = feed->cursor.table_id[0] == 0 ? list_table(feed) : follow_logs(feed);
        }
    }
    return rf_is_interrupted() && !options.once ? RF_EXIT_OK : code;
}

static int run_changes(struct rf_cli *cli)
{
    struct feed feed = {.prefix = options.prefixes.n == 0 ? "" : options.prefixes.items[0]};
    if (options.prefixes.n > 1) {
        rf_notice("this command takes one --prefix");
        return RF_EXIT_USAGE;
    }
    cli->prints_lines = true;
    rf_output_exact(false);
    int code = rf_feed_cursor_load(options.cursor_file, feed.prefix, &feed.cursor)
                   ? rf_transfer_init(&feed.transfer, cli, true)
                   : RF_EXIT_FAILED;
    if (code == RF_EXIT_OK) {
        rf_transfer_set_interactive(&feed.transfer);
        feed.transfer.client.table = options.table == NULL ? "default" : options.table;
        feed.transfer.client.policy.late_ms = RF_TRANSFER_LATE_MS;
        feed.members = json_object();
        feed.items = (struct rf_feed_items){.transfer = &feed.transfer,
                                            .table = feed.transfer.client.table,
                                            .readable = options.readable};
        code = follow(&feed);
        rf_feed_items_forget(&feed.items);
        json_decref(feed.members);
        rf_transfer_fini(&feed.transfer);
    }
    json_decref(feed.cursor.members);
    return code;
}

RF_COMMAND(changes, .name = "changes", .asks = RF_ANY_NODE, .run = run_changes,
           .options = option_table, .takes = "table prefix cursor-file readable once",
           .help = "print the items of a table, and then each change and cursors, until Ctrl-C",
           .example = "changes --table orders --cursor-file orders.cursor");
