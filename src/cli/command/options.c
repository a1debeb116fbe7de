/* The options of all commands except `bench` and `sim`, in one table that serves reading, help and completion. */
#include "cli/command/options.h"

#include <getopt.h>
#include <limits.h>
#include <stdlib.h>
#include <string.h>

#include "base/assert.h"
#include "cli/term/output.h"
#include "config/spelling.h"
#include "config/tree.h"

#define FIRST_LONG 256 /* getopt returns this plus the row for an option without a letter */

/* ---- Values ------------------------------------------------------------------------------- */

static void *field_of(struct rf_cli *cli, const struct rf_cli_option *option)
{
    return (char *)cli + option->field;
}

static bool take_flag(struct rf_cli *cli, const struct rf_cli_option *option, const char *value)
{
    (void)value;
    *(bool *)field_of(cli, option) = true;
    return true;
}

static bool take_text(struct rf_cli *cli, const struct rf_cli_option *option, const char *value)
{
    *(const char **)field_of(cli, option) = value;
    return true;
}

/* False: the text may not stand in a header as it is. */
static bool take_visible(struct rf_cli *cli, const struct rf_cli_option *option, const char *value)
{
    size_t n = 0;
    while (value[n] >= 0x21 && value[n] <= 0x7e) {
        n++;
    }
    return n != 0 && value[n] == 0 && take_text(cli, option, value);
}

static bool take_count(struct rf_cli *cli, const struct rf_cli_option *option, const char *value)
{
    char *end = NULL;
    long  count = strtol(value, &end, 10);
    if (*value == 0 || *end != 0 || count < 1 || count > option->max) {
        return false;
    }
    *(long *)field_of(cli, option) = count;
    return true;
}

static bool take_limit(struct rf_cli *cli, const struct rf_cli_option *option, const char *value)
{
    *(long *)field_of(cli, option) = 0;
    return strcmp(value, "0") == 0 || take_count(cli, option, value);
}

static bool take_seconds(struct rf_cli *cli, const struct rf_cli_option *option, const char *value)
{
    uint64_t seconds = 0;
    if (!rf_spelling_seconds(rf_slice_str(value), &seconds) || seconds < 1 ||
        seconds > (uint64_t)option->max) {
        return take_count(cli, option, value); /* which also takes +60 */
    }
    *(long *)field_of(cli, option) = (long)seconds;
    return true;
}

static bool take_instant(struct rf_cli *cli, const struct rf_cli_option *option, const char *value)
{
    return rf_spelling_instant(rf_slice_str(value), field_of(cli, option));
}

static bool take_duration(struct rf_cli *cli, const struct rf_cli_option *option, const char *value)
{
    return rf_spelling_duration(rf_slice_str(value), field_of(cli, option)) == RF_SPELLING_OK;
}

static bool take_rate(struct rf_cli *cli, const struct rf_cli_option *option, const char *value)
{
    return rf_spelling_size(rf_slice_str(value), field_of(cli, option)) == RF_SPELLING_OK ||
           rf_spelling_rate(rf_slice_str(value), field_of(cli, option)) == RF_SPELLING_OK;
}

static bool take_share(struct rf_cli *cli, const struct rf_cli_option *option, const char *value)
{
    const char *slash = strchr(value, '/');
    uint64_t    share = 0, shares = 0;
    bool        good = slash != NULL &&
                rf_slice_number(rf_slice(value, (size_t)(slash - value)), &share) &&
                rf_slice_number(rf_slice_str(slash + 1), &shares);
    cli->backup.share = (long)share;
    cli->backup.shares = (long)shares;
    return good && share >= 1 && share <= shares && shares <= (uint64_t)option->max;
}

/* Adds NAME=VALUE to the options as a line of YAML. */
static bool take_plugin_option(struct rf_cli *cli, const struct rf_cli_option *option,
                               const char *text)
{
    (void)option;
    size_t      used = strlen(cli->plugin_options), left = sizeof(cli->plugin_options) - used;
    const char *value = strchr(text, '=');
    return value != NULL && value != text &&
           snprintf(cli->plugin_options + used, left, "%.*s: %s\n", (int)(value - text), text,
                    value + 1) < (int)left;
}

static bool take_prefix(struct rf_cli *cli, const struct rf_cli_option *option, const char *value)
{
    (void)option;
    bool room = cli->n_prefixes < RF_PREFIXES_MAX;
    if (room) {
        cli->prefixes[cli->n_prefixes++] = value;
    }
    return room;
}

static bool take_tables(struct rf_cli *cli, const struct rf_cli_option *option, const char *list)
{
    struct rf_table_names *names = field_of(cli, option);
    int                    before = names->n;
    for (list += strspn(list, ", "); *list != 0 && names->n < RF_TABLE_NAMES_MAX;
         list += strspn(list, ", ")) {
        names->list[names->n++] = rf_slice(list, strcspn(list, ", "));
        list += strcspn(list, ", ");
    }
    return *list == 0 && names->n != before;
}

static bool take_setting(struct rf_cli *cli, const struct rf_cli_option *option, const char *value)
{
    (void)option;
    bool room = cli->n_settings < RF_SETTINGS_MAX;
    if (room) {
        cli->settings[cli->n_settings++] = value;
    }
    return room;
}

bool rf_options_add_urls(struct rf_cli *cli, const char *list)
{
    static const char between[] = ", \t\n";
    uint32_t          before = cli->n_urls;
    for (list += strspn(list, between); *list != 0; list += strspn(list, between)) {
        size_t size = strcspn(list, between);
        if (cli->n_urls == RF_URLS_MAX || size >= RF_URL_SIZE) {
            return false;
        }
        snprintf(cli->urls[cli->n_urls++], RF_URL_SIZE, "%.*s", (int)size, list);
        list += size;
    }
    return cli->n_urls != before;
}

static bool take_urls(struct rf_cli *cli, const struct rf_cli_option *option, const char *value)
{
    (void)option;
    return rf_options_add_urls(cli, value);
}

static bool take_token(struct rf_cli *cli, const struct rf_cli_option *option, const char *value)
{
    (void)option;
    rf_cli_take_token(cli, value);
    return true;
}

static bool take_output(struct rf_cli *cli, const struct rf_cli_option *option, const char *value)
{
    (void)option;
    cli->json = true;
    return strcmp(value, "json") == 0;
}

/* ---- The table ---------------------------------------------------------------------------- */

#define FLAG(field) take_flag, offsetof(struct rf_cli, field), 0
#define TEXT(field) take_text, offsetof(struct rf_cli, field), 0
#define VISIBLE(field) take_visible, offsetof(struct rf_cli, field), 0
#define COUNT(field, max) take_count, offsetof(struct rf_cli, field), max
#define SECONDS(field, max) take_seconds, offsetof(struct rf_cli, field), max
#define PARSED(function, field) function, offsetof(struct rf_cli, field), 0
#define CALL(function) function, 0, 0
#define VARIANT NULL, 0, 0

const struct rf_cli_option rf_cli_options[] = {
    {"url", "URL",
     "a node, several to try in turn, or unix:DATA_DIR/admin.sock; default $RINGFORT_URL or https://127.0.0.1:7443",
     CALL(take_urls)},
    {"ca", "FILE", "certificate of the cluster's authority; default $RINGFORT_CA", TEXT(ca)},
    {"token-file", "FILE", "file that holds the bearer token", TEXT(token_file)},
    {"token", "TOKEN", "the token itself, which every local user can see; default $RINGFORT_TOKEN",
     CALL(take_token)},
    {"client-cert", "FILE",
     "certificate that gives a role, in place of a token; default $RINGFORT_CLIENT_CERT",
     TEXT(client_cert)},
    {"client-key", "FILE", "its key, unless that is in the same file; default $RINGFORT_CLIENT_KEY",
     TEXT(client_key)},
    {"profile", "NAME",
     "take all of these from a saved profile, or from a profile's file; default $RINGFORT_PROFILE",
     TEXT(profile)},
    {"node", "NAME", "ask this member, at the address that the cluster has for it", TEXT(node)},
    {"confirm", NULL, "on a terminal, ask before a command destroys data", FLAG(confirm)},
    {"yes", NULL, "do not ask before data is destroyed", FLAG(yes)},
    {"table", "NAME", "table; default 'default'", TEXT(table)},
    {"strong", NULL, "ask a quorum of replicas, not only one", FLAG(strong)},
    {"ttl", "SECONDS", "time to live of the item, also with a unit, as 1h or 30d",
     SECONDS(ttl_s, 315360000)},
    {"w", "N", "replicas that must acknowledge the write; default the table's write_quorum",
     COUNT(w, 8)},
    {"raw", NULL, "print exactly the stored bytes, without a newline at the end", FLAG(raw)},
    {"explain", NULL, "print to standard error which replicas did what, and when", FLAG(explain)},
    {"idempotency-key", "KEY", "a retry with the same key is the same write",
     VISIBLE(idempotency_key)},
    {"context", "TEXT", "replace the values that `get` showed with this context", VISIBLE(context)},
    {"if-match", "VERSION", "only while the item has this version (`get -o json`); '*': any",
     VISIBLE(if_match)},
    {"if-none-match", "'*'", "only while there is no item", VISIBLE(if_none_match)},
    {"key-file", "FILE", "in place of KEY: all bytes of this file; '-' is standard input",
     TEXT(key_file)},
    {"value-file", "FILE", "in place of VALUE: all bytes of this file", TEXT(value_file)},
    {"name", "NAME",
     "name of the snapshot; default TABLE-TIME. Without TABLE: TABLE-NAME for each one",
     TEXT(name)},
    {"name/cert", "NAME", "name of the client and its files; default the role", VARIANT},
    {"full", NULL, "compare all rows, also those that were equal before", FLAG(full)},
    {"commit", NULL, "move the rows if the new version places them on other nodes", FLAG(commit)},
    {"this-node", NULL, "only on the node that is asked", FLAG(this_node)},
    {"accept-loss", NULL, "give up rows that no replica can give back", FLAG(accept_loss)},
    {"discard-engine", NULL,
     "give up the table's closed storage engine, and copy its rows from other nodes",
     FLAG(discard_engine)},
    {"data-dir", "DIR", "the new data directory; it must be empty or missing", TEXT(data_dir)},
    {"data-dir/init", "DIR",
     "where each node keeps its data, absolute or within its folder; default /var/lib/ringfort",
     VARIANT},
    {"items", NULL,
     "print the items in directories of one table's snapshots, as `import` reads them",
     FLAG(items)},
    {"whole-cluster", NULL, "every node is restored: none has newer data", FLAG(whole_cluster)},
    {"allow", "LIST",
     "what the role may do with items: read,write,delete or some of them; or backup", TEXT(allow)},
    {"prefix", "TEXT", "only keys that begin with this; may be repeated", CALL(take_prefix)},
    {"prefix/items", "TEXT", "only keys that begin with this", VARIANT},
    {"start", "KEY", "within a key group: only this key and those above it", TEXT(start)},
    {"end", "KEY", "within a key group: only keys below this one", TEXT(end)},
    {"reverse", NULL, "within a key group: from the last key to the first", FLAG(reverse)},
    {"limit", "N", "print at most so many items", COUNT(limit, LONG_MAX)},
    {"limit/watch", "N", "end after so many lines", VARIANT},
    {"values", NULL, "print each value behind its key and a tab", FLAG(values)},
    {"rate", "N", "requests per second that the whole cluster takes from the role; 0: no limit",
     take_limit, offsetof(struct rf_cli, rate), 10000000},
    {"role", "ROLE", "role of the token: admin, monitor, or one that `role set` has made",
     TEXT(role)},
    {"expires", "TIME",
     "when the token ends, as 2040-01-01T00:00:00Z, or from now, as 30d; default never",
     TEXT(expires)},
    {"with", "NODE", "the node that takes its place", TEXT(with)},
    {"cursor", "TEXT", "go on where an earlier run has stopped", VISIBLE(cursor)},
    {"nodes", "N", "number of nodes; default 3", COUNT(nodes, 32)},
    {"threads", "N", "request threads of each node; default one fewer than cores",
     COUNT(threads, 64)},
    {"threads/add", "N", "request threads of the new node; default as many as the first node",
     VARIANT},
    {"set", "SETTING=VALUE",
     "a setting of all nodes, as storage.memtable=1MiB; the value is YAML. May be repeated",
     CALL(take_setting)},
    {"no-start", NULL, "only write the files; `dev start` starts the nodes", FLAG(no_start)},
    {"port", "PORT", "first port; default 7443", COUNT(port, 65000)},
    {"port/init", "PORT",
     "port for clients where a node names none; that for other nodes is the next one. Default 7443",
     VARIANT},
    {"dir", "DIR", "directory of the cluster; default $RINGFORT_DEV_DIR or /tmp/ringfort-dev",
     TEXT(dir)},
    {"dir/init", "DIR",
     "directory for the files; it must be empty or missing. Default: the name of the cluster",
     VARIANT},
    {"dir/cert", "DIR", "the directory that `init` has written; default the current one", VARIANT},
    {"san", "HOST,...",
     "further names or addresses under which clients reach the nodes, such as a load balancer's",
     TEXT(san)},
    {"days", "N", "how long the certificates are valid; default 825, and 3650 for the authority",
     COUNT(days, 36500)},
    {"plugin", "FILE", "also make a table that uses this plugin", TEXT(plugin)},
    {"plugin/dump", "FILE",
     "with --items: the table's conflict plugin, if it is not installed here", VARIANT},
    {"language", "NAME", "c, c++ or rust; default c", TEXT(language)},
    {"seed", "N", "seed of the random cases; default 1", COUNT(seed, LONG_MAX)},
    {"cases", "N", "number of cases for each rule", COUNT(cases, 1000000000)},
    {"replay", "FILE", "run only the case in this file", TEXT(replay)},
    {"rack", "NAME", "rack of the new node; default one of its own", TEXT(rack)},
    {"spare", NULL, "give it no data yet; that is for `cluster join` and `cluster replace`",
     FLAG(spare)},
    {"keep", NULL, "keep the directory at the end", FLAG(keep)},
    {"placement", "NAME", "placement plugin, or its file X.so; default placement-rack",
     TEXT(placement)},
    {"option", "NAME=VALUE", "option of the plugin, as in a table file; may be repeated",
     CALL(take_plugin_option)},
    {"copies", "N", "copies of each key; default those of the table, or 3", COUNT(copies, 16)},
    {"racks", "N,N,...", "instead of asking a node: a cluster with so many nodes in each rack",
     TEXT(racks)},
    {"to", "REPOSITORY", "a directory, or s3://BUCKET/PREFIX with the usual AWS_* variables",
     TEXT(backup.repository)},
    {"from", "REPOSITORY", "a directory, or s3://BUCKET/PREFIX with the usual AWS_* variables",
     TEXT(backup.repository)},
    {"endpoint", "URL", "address of the S3 server; default $AWS_ENDPOINT_URL, or Amazon's",
     TEXT(backup.endpoint)},
    {"encryption-key", "FILE",
     "key of the repository, such as the output of `openssl rand -hex 32`", TEXT(backup.key_file)},
    {"name/create", "NAME",
     "name of the backup, or of an unfinished one to continue; default the time", VARIANT},
    {"name/backup", "NAME", "the backup with this name", VARIANT},
    {"at", "TIME", "the last backup that had ended by this time, as 2027-01-05T09:00:00Z",
     PARSED(take_instant, backup.at_ms)},
    {"full/backup", NULL, "store all rows again, and build on no earlier backup", VARIANT},
    {"metrics-file", "FILE", "after a success, write its time here as Prometheus text",
     TEXT(backup.metrics_file)},
    {"table/backup", "NAME", "only this table; default all tables, roles and tokens", VARIANT},
    {"table/create", "NAME,...", "back up only these tables; may be repeated",
     PARSED(take_tables, backup.tables)},
    {"exclude", "NAME,...", "leave these tables out; may be repeated",
     PARSED(take_tables, backup.excluded)},
    {"as", "NAME", "restore the table under this name", TEXT(backup.as)},
    {"replace", NULL, "drop tables whose names are in use, once the backup is verified",
     FLAG(backup.replace)},
    {"copies/backup", "N",
     "copies of each item; default as in the backup, but at most one on each node", VARIANT},
    {"definition", "FILE", "table file whose definitions are used in place of the saved ones",
     TEXT(backup.definition)},
    {"definition/dump", "FILE",
     "with --items: the table's file, if the snapshot lacks its definition", VARIANT},
    {"share", "N/M", "do the Nth of M parts of the work, beside other machines", take_share, 0,
     256},
    {"bandwidth", "RATE",
     "most that each node reads or writes for it; default 50MiB/s, 0: no limit",
     PARSED(take_rate, backup.bandwidth)},
    {"jobs", "N", "parts that are worked on at a time; default 4", COUNT(backup.jobs, 64)},
    {"retry-for", "TIME", "how long to wait for nodes that do not serve; default 10m",
     SECONDS(backup.retry_s, 604800)},
    {"keep/backup", "TIME",
     "keep the backups of this time, as 14d; each cluster's newest one always stays",
     PARSED(take_duration, backup.keep_ms)},
    {"keep-last", "N", "keep the last N backups of each cluster, and of each of its tables",
     COUNT(backup.keep_last, 1000000)},
    {"dry-run", NULL, "only print what would be deleted", FLAG(backup.dry_run)},
    {"output", "json", "print JSON; -o json is the same", CALL(take_output)},
    {"help", NULL, "print this text", FLAG(help)},
    {"version", NULL, "print the version", FLAG(version)},
};

#define N_OPTIONS (sizeof(rf_cli_options) / sizeof(rf_cli_options[0]))
const size_t rf_cli_n_options = N_OPTIONS;
_Static_assert(N_OPTIONS <= RF_OPTIONS_MAX, "`given` has a place for each option");

int rf_cli_option_name_size(const struct rf_cli_option *option)
{
    return (int)strcspn(option->id, "/");
}

/* Is the word in the list? @param ends the characters that may follow it there, beside the end of the list */
static bool has_word(const char *list, const char *word, const char *ends)
{
    size_t size = strlen(word);
    for (const char *at = strstr(list, word); at != NULL; at = strstr(at + 1, word)) {
        if ((at == list || at[-1] == ' ') && (at[size] == 0 || strchr(ends, at[size]) != NULL)) {
            return true;
        }
    }
    return false;
}

static bool lists(const struct rf_command *command, const char *id, const char *ends)
{
    return has_word(command->options, id, ends) ||
           (command->asks != RF_NO_NODE && has_word(RF_SERVER_OPTIONS, id, ends));
}

bool rf_command_takes(const struct rf_command *command, const char *id)
{
    return lists(command, id, " ");
}

const struct rf_cli_option *rf_options_find(const char *name)
{
    for (size_t i = 0; i < N_OPTIONS; i++) {
        if (strcmp(rf_cli_options[i].id, name) == 0) {
            return &rf_cli_options[i];
        }
    }
    return NULL;
}

bool rf_options_given(const struct rf_cli *cli, const char *name)
{
    const struct rf_cli_option *option = rf_options_find(name);
    rf_assert(option != NULL);
    return cli->given[option - rf_cli_options];
}

/* ---- Reading ------------------------------------------------------------------------------ */

/* @param code ':' when the value is missing, else the option is not known. */
static int refuse_option(int code, const char *word)
{
    char name[64]; /* without the value, which may be a token */
    snprintf(name, sizeof(name), "%.*s", (int)strcspn(word, "="), word);
    const char *names[N_OPTIONS];
    uint32_t    n = 0;
    for (size_t i = 0; i < N_OPTIONS; i++) {
        if (strchr(rf_cli_options[i].id, '/') == NULL) {
            names[n++] = rf_cli_options[i].id;
        }
    }
    const char *meant = strncmp(name, "--", 2) == 0 ? rf_did_you_mean(name + 2, names, n) : NULL;
    if (code == ':') {
        rf_notice("%s needs a value", name);
    } else if (meant != NULL) {
        rf_notice("unknown option %s; did you mean --%s?", name, meant);
    } else if (name[1] != '-') {
        rf_notice("unknown option %s; a key or value that begins with '-' goes behind --", name);
    } else {
        rf_notice("unknown option %s; see ringfort --help", name);
    }
    return RF_EXIT_USAGE;
}

static int refuse_value(const struct rf_cli_option *option, const char *name, const char *value)
{
    char expected[96] = "see ringfort --help";
    if (option->take == take_count || option->take == take_limit) {
        snprintf(expected, sizeof(expected), "it takes a number from %d to %ld",
                 option->take == take_count, option->max);
    } else if (option->take == take_seconds) {
        snprintf(expected, sizeof(expected), "it takes 1 to %ld whole seconds, as 90 or 1h30m",
                 option->max);
    } else if (option->take == take_instant) {
        snprintf(expected, sizeof(expected),
                 "it takes a time with its zone, as 2027-01-05T09:00:00Z");
    } else if (option->take == take_duration) {
        snprintf(expected, sizeof(expected), "it takes a time with a unit, as 14d or 36h");
    } else if (option->take == take_rate) {
        snprintf(expected, sizeof(expected), "it takes a rate, as 50MiB/s, or 0");
    } else if (option->take == take_share) {
        snprintf(expected, sizeof(expected), "it takes 1/8 to 8/8 for eight machines, at most %ld",
                 option->max);
    } else if (option->take == take_setting) {
        snprintf(expected, sizeof(expected), "it may be given at most %d times", RF_SETTINGS_MAX);
    } else if (option->take == take_tables) {
        snprintf(expected, sizeof(expected), "it takes 1 to %d names of tables",
                 RF_TABLE_NAMES_MAX);
    } else if (option->take == take_visible) {
        snprintf(expected, sizeof(expected), "it takes printable ASCII without blanks");
    }
    rf_notice("'%s' is not a value for %s; %s", value, name, expected);
    return RF_EXIT_USAGE;
}

/* The row for what getopt has returned; NULL: there is none. */
static const struct rf_cli_option *option_of(int code)
{
    switch (code) {
    case 'o':
        return rf_options_find("output");
    case 'h':
        return rf_options_find("help");
    case 'v':
        return rf_options_find("version");
    default:
        return code < FIRST_LONG ? NULL : &rf_cli_options[code - FIRST_LONG];
    }
}

/* Are the words of the command's name among the arguments, in their order? */
static bool is_named(const struct rf_command *command, int argc, char **argv)
{
    const char *word = command->name;
    for (int i = 1; i < argc && *word != 0; i++) {
        size_t size = strcspn(word, " ");
        if (rf_slice_is(rf_slice(word, size), argv[i])) {
            word += size + (word[size] == ' ');
        }
    }
    return *word == 0;
}

/* The row that reads an option: a variant with a reader of its own if the line names a command that has it. */
static size_t reader_of(size_t row, int argc, char **argv)
{
    size_t size = strlen(rf_cli_options[row].id);
    for (size_t i = 0; i < N_OPTIONS; i++) {
        const struct rf_cli_option *variant = &rf_cli_options[i];
        bool                        reads = variant->take != NULL &&
                     strncmp(variant->id, rf_cli_options[row].id, size) == 0 &&
                     variant->id[size] == '/';
        for (int c = 0; reads && c < rf_n_commands; c++) {
            if (rf_command_takes(&rf_commands[c], variant->id) &&
                is_named(&rf_commands[c], argc, argv)) {
                return i;
            }
        }
    }
    return row;
}

static bool may_be_repeated(const struct rf_cli_option *option)
{
    return option->take == take_urls || option->take == take_tables ||
           option->take == take_prefix || option->take == take_setting ||
           option->take == take_plugin_option;
}

int rf_options_take(struct rf_cli *cli, int argc, char **argv)
{
    struct option known[N_OPTIONS + 1] = {0};
    const char   *values[N_OPTIONS] = {0};
    size_t        n = 0;
    for (size_t i = 0; i < N_OPTIONS; i++) {
        if (strchr(rf_cli_options[i].id, '/') == NULL) {
            size_t reader = reader_of(i, argc, argv);
            known[n++] = (struct option){rf_cli_options[i].id,
                                         rf_cli_options[reader].value == NULL ? no_argument
                                                                              : required_argument,
                                         NULL, FIRST_LONG + (int)reader};
        }
    }
    opterr = 0; /* the messages are ours */
    for (int code = 0; (code = getopt_long(argc, argv, ":o:hv", known, NULL)) != -1;) {
        const struct rf_cli_option *option = option_of(code);
        bool apart = optarg != NULL && argv[optind - 1] == optarg; /* "--ttl 5", not "--ttl=5" */
        const char *name = argv[optind - (apart ? 2 : 1)];
        if (option == NULL) {
            return refuse_option(code, name);
        }
        const char **value = &values[option - rf_cli_options];
        if (*value != NULL && optarg != NULL && strcmp(*value, optarg) != 0 &&
            !may_be_repeated(option)) {
            rf_notice("warning: --%.*s is given twice; the last one counts",
                      rf_cli_option_name_size(option), option->id);
        }
        *value = optarg;
        cli->given[option - rf_cli_options] = true;
        if (!option->take(cli, option, optarg)) {
            return refuse_value(option, name, optarg);
        }
    }
    return -1;
}

bool rf_options_fit(const struct rf_cli *cli, const struct rf_command *command)
{
    for (size_t i = 0; i < N_OPTIONS; i++) {
        if (cli->given[i] && !lists(command, rf_cli_options[i].id, " /")) {
            rf_notice("'%s' has no option --%s; see ringfort %s --help", command->name,
                      rf_cli_options[i].id, command->name);
            return false;
        }
    }
    return true;
}
