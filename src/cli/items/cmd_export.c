/* The command export: a table's items as lines of JSON. */
#include <stdlib.h>
#include <string.h>

#include "cli/items/key_range.h"
#include "cli/term/output.h"
#include "cli/items/transfer.h"
#include "http/scan.h"

/* Prints the items of a page, and replaces *cursor by that of the next page, or by NULL. Returns the exit code. Pages are JSON and not
 * NDJSON, because then one that was cut short cannot look like the last one. */
static int print_page(struct rf_transfer *transfer, char **cursor)
{
    static const char *const names[] = {"items", "cursor"};
    struct rf_slice          members[2] = {0};
    struct rf_slice          item;
    bool  good = rf_scan_members(rf_buf_slice(&transfer->client.result.body), names, 2, members);
    char *next = good && members[1].size > 2
                     ? strndup((const char *)members[1].data + 1, members[1].size - 2)
                     : NULL;
    if (!good || members[0].size == 0 || (members[1].size != 0 && next == NULL)) {
        rf_notice("the answer is not that of a listing");
        free(next);
        return RF_EXIT_FAILED;
    }
    for (struct rf_scan items = rf_scan_of(members[0]); rf_scan_element(&items, &item);) {
        fwrite(item.data, 1, item.size, stdout);
        putchar('\n');
        transfer->items++;
        transfer->bytes += item.size + 1;
    }
    free(*cursor);
    *cursor = next;
    return RF_EXIT_OK;
}

static void make_target(const struct rf_cli *cli, const char *cursor, struct rf_buf *target)
{
    rf_buf_clear(target);
    rf_key_range_target(cli, target);
    rf_buf_append_str(target, "&limit=1000");
    rf_target_add(target, "&cursor=", cursor);
    rf_buf_append(target, "", 1);
}

int rf_cmd_export(struct rf_cli *cli)
{
    struct rf_transfer transfer;
    struct rf_buf      target = {0};
    int code = rf_key_range_check(cli) ? rf_transfer_init(&transfer, cli, true) : RF_EXIT_USAGE;
    if (code != RF_EXIT_OK) {
        return code;
    }
    char *cursor = cli->cursor == NULL ? NULL : strdup(cli->cursor);
    cli->values = cli->prints_lines = true;
    rf_output_exact(false);
    do {
        make_target(cli, cursor, &target);
        code = rf_transfer_send(&transfer, "GET", (const char *)target.data, rf_slice(NULL, 0));
        if (code == RF_EXIT_OK) {
            code = transfer.client.result.status == 200
                       ? print_page(&transfer, &cursor)
                       : rf_cli_problem(cli, &transfer.client.result);
        }
        rf_transfer_show(&transfer);
    } while (code == RF_EXIT_OK && cursor != NULL &&
             ferror(stdout) == 0); /* main() prints an error of the output */
    rf_transfer_fini(&transfer);
    if (code != RF_EXIT_OK && cursor != NULL && fflush(stdout) == 0) {
        rf_notice("to go on%s: export --cursor %s",
                  rf_key_range_given(cli) ? ", with the same other options" : "", cursor);
    }
    free(cursor);
    rf_buf_fini(&target);
    return code;
}
