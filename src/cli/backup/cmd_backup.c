/* The `backup` commands: their options, and the checks that need no access to the repository. */
#include <string.h>

#include "base/name.h"
#include "cli/backup/operations.h"
#include "cli/command/command.h"
#include "cli/term/output.h"
#include "config/spelling.h"

static struct rf_backup_options options = {
    .at_ms = RF_NOT_GIVEN,
    .keep_ms = RF_NOT_GIVEN,
    .keep_log_ms = RF_NOT_GIVEN,
    .bandwidth = 50 << 20,
    .share = 1,
    .shares = 1,
    .jobs = 4,
    .retry_s = 600,
};

static const char *until_text;

static bool take_at(const char *value)
{
    return rf_spelling_instant(rf_slice_str(value), &options.at_ms);
}

static bool take_keep(const char *value)
{
    return rf_spelling_duration(rf_slice_str(value), &options.keep_ms) == RF_SPELLING_OK;
}

static bool take_keep_log(const char *value)
{
    return rf_spelling_duration(rf_slice_str(value), &options.keep_log_ms) == RF_SPELLING_OK;
}

static bool take_bandwidth(const char *value)
{
    return rf_spelling_size(rf_slice_str(value), &options.bandwidth) == RF_SPELLING_OK ||
           rf_spelling_rate(rf_slice_str(value), &options.bandwidth) == RF_SPELLING_OK;
}

static bool take_share(const char *value)
{
    const char *slash = strchr(value, '/');
    uint64_t    share = 0, shares = 0;
    bool        good = slash != NULL &&
                       rf_slice_number(rf_slice(value, (size_t)(slash - value)), &share) &&
                       rf_slice_number(rf_slice_str(slash + 1), &shares);
    options.share = (long)share;
    options.shares = (long)shares;
    return good && share >= 1 && share <= shares && shares <= 256;
}

static bool add_names(struct rf_table_names *names, const char *list)
{
    int before = names->n;
    for (list += strspn(list, ", "); *list != 0 && names->n < RF_TABLE_NAMES_MAX;
         list += strspn(list, ", ")) {
        names->list[names->n++] = rf_slice(list, strcspn(list, ", "));
        list += strcspn(list, ", ");
    }
    return *list == 0 && names->n != before;
}

static bool take_tables(const char *value)
{
    return add_names(&options.tables, value);
}

static bool take_excluded(const char *value)
{
    return add_names(&options.excluded, value);
}

static const struct rf_cli_option option_table[] = {
    {"to", "REPOSITORY",
     "the backup repository: a directory, or s3://BUCKET/PREFIX with the usual AWS_* variables",
     .text = &options.repository},
    {"from", "REPOSITORY",
     "the backup repository: a directory, or s3://BUCKET/PREFIX with the usual AWS_* variables",
     .text = &options.repository},
    {"endpoint", "URL", "address of the S3 server; default $AWS_ENDPOINT_URL, or Amazon's",
     .text = &options.endpoint},
    {"encryption-key", "FILE",
     "file with the repository's encryption key, such as the output of `openssl rand -hex 32`",
     .text = &options.key_file},
    {"name", "NAME", "name of the backup, or of an unfinished one to continue; default the time",
     .text = &options.name},
    {"name", "NAME", "the backup with this name", .text = &options.name, .id = "name/backup"},
    {"at", "TIME", "the last backup that had ended by this time, as 2027-01-05T09:00:00Z",
     .take = take_at, .hint = "it takes a time with its zone, as 2027-01-05T09:00:00Z"},
    {"until", "TIME",
     "point-in-time recovery: replay the archived log up to 2027-01-05T14:30:00Z, '10m ago' or latest",
     .text = &until_text},
    {"degraded", NULL,
     "with --until: restore although the log is incomplete; writes may be missing, and deleted items may return",
     .flag = &options.degraded, .id = "degraded/restore"},
    {"metrics-file", "FILE",
     "write the latest recoverable time to this file in the Prometheus text format",
     .text = &options.metrics_file, .id = "metrics-file/log"},
    {"full", NULL, "take a full backup instead of an incremental one: store all items again",
     .flag = &options.full},
    {"degraded", NULL,
     "if too few replicas respond, back up what the others have, and mark the backup as degraded",
     .flag = &options.degraded},
    {"metrics-file", "FILE",
     "after a successful backup, write its metrics to this file in the Prometheus text format",
     .text = &options.metrics_file},
    {"table", "NAME", "only this table; default all tables, roles and tokens",
     .text = &options.table},
    {"table", "NAME,...", "back up only these tables; may be repeated", .take = take_tables,
     .hint = "it takes 1 to 256 names of tables", .repeats = true, .id = "table/create"},
    {"exclude", "NAME,...", "exclude these tables; may be repeated", .take = take_excluded,
     .hint = "it takes 1 to 256 names of tables", .repeats = true},
    {"as", "NAME", "restore the table under this name", .text = &options.as},
    {"replace", NULL, "drop existing tables with the same names, after verifying the backup",
     .flag = &options.replace},
    {"copies", "N",
     "replication factor; default as in the backup, but at most the number of nodes. It replaces a table's regions",
     .count = &options.copies, .max = 16},
    {"definition", "FILE", "table definition file to use instead of the saved definitions",
     .text = &options.definition},
    {"share", "N/M", "do the Nth of M parts of the work, in parallel with other machines",
     .take = take_share, .hint = "it takes 1/8 to 8/8 for eight machines, at most 256"},
    {"bandwidth", "RATE",
     "throttle: the most that each node reads or writes for this command; default 50MiB/s, 0: no limit",
     .take = take_bandwidth, .hint = "it takes a rate, as 50MiB/s, or 0"},
    {"jobs", "N", "number of parts to process concurrently; default 4", .count = &options.jobs,
     .max = 64},
    {"retry-for", "TIME", "how long to retry while nodes are unavailable; default 10m",
     .seconds = &options.retry_s, .max = 604800},
    {"keep", "TIME", "retention period, such as 14d; each cluster's newest backup is always kept",
     .take = take_keep, .hint = "it takes a time with a unit, as 14d or 36h"},
    {"keep-last", "N", "keep the last N backups of each cluster, and of each of its tables",
     .count = &options.keep_last, .max = 1000000},
    {"keep-log", "TIME",
     "keep point-in-time recovery possible only for this period; default back to the oldest backup",
     .take = take_keep_log, .hint = "it takes a time with a unit, as 3d or 36h"},
    {"dry-run", NULL, "only print what would be deleted", .flag = &options.dry_run},
    {0},
};

static int run_backup_create(struct rf_cli *cli)
{
    if (options.name != NULL && !rf_is_name(options.name)) {
        rf_notice("names of backups have letters, digits and ._-, at most %u", RF_NAME_MAX);
        return RF_EXIT_USAGE;
    }
    if (options.shares != 1 && options.name == NULL) {
        rf_notice("all shares of a backup need the same --name");
        return RF_EXIT_USAGE;
    }
    return rf_pool_command(cli, &options, RF_OPEN_OR_CREATE, rf_backup_create);
}

RF_COMMAND(
    backup_create, .name = "backup create", .asks = RF_ANY_NODE, .run = run_backup_create,
    .options = option_table,
    .takes = "to endpoint encryption-key name table/create exclude full degraded metrics-file "
             "share bandwidth jobs retry-for",
    .help =
        "take an incremental backup of all tables, roles and tokens; stores only what has changed",
    .example = "backup create --to s3://backups/prod");

static int run_backup_log(struct rf_cli *cli)
{
    return rf_pool_command(cli, &options, RF_OPEN_OR_CREATE, rf_backup_log);
}

RF_COMMAND(
    backup_log, .name = "backup log", .asks = RF_ANY_NODE, .run = run_backup_log,
    .options = option_table,
    .takes = "to endpoint encryption-key exclude metrics-file/log bandwidth jobs retry-for",
    .help =
        "archive the nodes' change logs, for point-in-time recovery with `backup restore --until`",
    .example = "backup log --to s3://backups/prod");

static int run_backup_ls(struct rf_cli *cli)
{
    return rf_pool_command(cli, &options, RF_OPEN_TO_LIST, rf_backup_list);
}

RF_COMMAND(backup_ls, .name = "backup ls", .run = run_backup_ls, .options = option_table,
           .takes = "from endpoint encryption-key output",
           .help = "list the backups of a repository, and their recoverable intervals",
           .example = "backup ls --from s3://backups/prod");

static int run_backup_verify(struct rf_cli *cli)
{
    return rf_pool_command(cli, &options, RF_OPEN_TO_READ, rf_backup_verify);
}

RF_COMMAND(
    backup_verify, .name = "backup verify", .run = run_backup_verify, .options = option_table,
    .takes = "from endpoint encryption-key name/backup at jobs output",
    .help =
        "verify every byte of all backups and the log archive, or of one backup; needs no cluster",
    .example = "backup verify --from s3://backups/prod");

static bool take_until(void)
{
    const char *problem = until_text == NULL ? NULL : rf_until_parse(until_text, &options.until);
    if (problem != NULL) {
        rf_notice("--until '%s' is not understood: %s", until_text, problem);
    } else if (until_text != NULL && options.at_ms != RF_NOT_GIVEN) {
        rf_notice(
            "--at restores a backup as it is, and --until replays the log over one: give one of them");
    } else if (until_text != NULL && options.shares != 1) {
        rf_notice("--until does not work with --share: run it on one machine, with more --jobs");
    } else if (until_text == NULL && options.degraded) {
        rf_notice("--degraded is for --until; select a degraded backup with --name");
    } else {
        return true;
    }
    return false;
}

static int run_backup_restore(struct rf_cli *cli)
{
    const char *as = options.as;
    if (!take_until()) {
        return RF_EXIT_USAGE;
    }
    if (as != NULL && options.table == NULL) {
        rf_notice("--as renames one table: say which with --table");
        return RF_EXIT_USAGE;
    }
    if (as != NULL && !rf_is_name(as)) {
        rf_notice("names of tables have letters, digits and ._-, at most %u", RF_NAME_MAX);
        return RF_EXIT_USAGE;
    }
    if (options.replace && options.shares != 1) {
        rf_notice(
            "with --replace, a share that runs again would drop the restored tables: drop the old ones first, and leave it out");
        return RF_EXIT_USAGE;
    }
    return rf_pool_command(cli, &options, RF_OPEN_TO_READ, rf_backup_restore);
}

RF_COMMAND(
    backup_restore, .name = "backup restore", .asks = RF_ANY_NODE, .run = run_backup_restore,
    .options = option_table,
    .takes =
        "from endpoint encryption-key name/backup at until degraded/restore table as replace yes copies "
        "definition share bandwidth jobs retry-for",
    .help = "restore all tables or one, from a backup or to a point in time",
    .example = "backup restore --from s3://backups/prod --table carts --as carts_old");

static int run_backup_prune(struct rf_cli *cli)
{
    if (options.keep_ms == RF_NOT_GIVEN && options.keep_last == 0) {
        rf_notice("say which backups to keep: --keep 14d, --keep-last 7, or both");
        return RF_EXIT_USAGE;
    }
    return rf_pool_command(cli, &options, RF_OPEN_TO_READ, rf_backup_prune);
}

RF_COMMAND(
    backup_prune, .name = "backup prune", .run = run_backup_prune, .options = option_table,
    .takes = "from endpoint encryption-key keep keep-last keep-log dry-run jobs output",
    .help = "delete old backups, and the objects and archived log that only they use (retention)",
    .example = "backup prune --from s3://backups/prod --keep 14d");
