#include "cli/items/key_range.h"

#include "cli/term/output.h"

bool rf_key_range_given(const struct rf_cli *cli)
{
    return cli->n_prefixes != 0 || cli->start != NULL || cli->end != NULL || cli->reverse;
}

bool rf_key_range_check(const struct rf_cli *cli)
{
    if (cli->n_prefixes > 1) {
        rf_notice("this command takes one --prefix");
    }
    return cli->n_prefixes <= 1;
}

void rf_target_add(struct rf_buf *target, const char *before, const char *value)
{
    if (value != NULL) {
        rf_buf_append_str(target, before);
        rf_http_encode(target, rf_slice_str(value));
    }
}

void rf_key_range_target(const struct rf_cli *cli, struct rf_buf *target)
{
    rf_target_add(target, "/api/v1/tables/", cli->table == NULL ? "default" : cli->table);
    rf_buf_append_str(target, cli->values ? "/items?values=true" : "/items?values=false");
    rf_target_add(target, "&prefix=",
                  cli->n_prefixes == 0 || cli->prefixes[0][0] == 0 ? NULL : cli->prefixes[0]);
    /* A node that cannot list in order refuses these, as does one that does not know them. */
    rf_target_add(target, "&start=", cli->start);
    rf_target_add(target, "&end=", cli->end);
    rf_target_add(target, "&reverse=", cli->reverse ? "true" : NULL);
}
