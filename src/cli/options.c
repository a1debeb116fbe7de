/* The options of all commands except `bench`, in one table that serves reading and help. */
#include <getopt.h>
#include <limits.h>
#include <stdlib.h>
#include <string.h>

#include "cli/cli.h"
#include "config/tree.h"

#define N_OPTIONS (sizeof(rows) / sizeof(rows[0]))

static const struct row {
    char        code; /* as in the `options` of a command */
    const char *name;
    const char *value; /* NULL: a flag */
    const char *help;
} rows[] = {
    {'u', "url", "URL",
     "a node, several to try in turn, or unix:DATA_DIR/admin.sock; default $RINGFORT_URL or https://127.0.0.1:7443"},
    {'c', "ca", "FILE", "certificate of the cluster's authority; default $RINGFORT_CA"},
    {'f', "token-file", "FILE", "file that holds the bearer token"},
    {'t', "token", "TOKEN",
     "the token itself, which every local user can see; default $RINGFORT_TOKEN"},
    {'T', "table", "NAME", "table; default 'default'"},
    {'s', "strong", NULL, "ask a quorum of replicas, not only one"},
    {'l', "ttl", "SECONDS", "time to live of the item"},
    {'U', "w", "N", "replicas that must acknowledge the write; default the table's write_quorum"},
    {'R', "raw", NULL, "print exactly the stored bytes, without a newline at the end"},
    {'e', "explain", NULL, "print to standard error which replicas did what, and when"},
    {'i', "idempotency-key", "KEY", "a retry with the same key is the same write"},
    {'x', "context", "TEXT", "replace the values that `get` showed with this context"},
    {'m', "if-match", "VERSION", "only while the item has this version (`get -o json`); '*': any"},
    {'M', "if-none-match", "'*'", "only while there is no item"},
    {'b', "key-file", "FILE", "in place of KEY: all bytes of this file; '-' is standard input"},
    {'B', "value-file", "FILE", "in place of VALUE: all bytes of this file"},
    {'N', "name", "NAME",
     "name of the snapshot; default TABLE-TIME. Without TABLE: TABLE-NAME for each one"},
    {'F', "full", NULL, "compare all rows, also those that were equal before"},
    {'A', "accept-loss", NULL, "give up rows that no replica can give back"},
    {'D', "data-dir", "DIR", "the new data directory; it must be empty or missing"},
    {'W', "whole-cluster", NULL, "every node is restored: none has newer data"},
    {'a', "allow", "LIST", "what the role may do with items: read,write,delete or some of them"},
    {'g', "prefix", "TEXT", "only keys that begin with this; may be repeated"},
    {'j', "rate", "N", "requests per second that the whole cluster takes from the role"},
    {'q', "role", "ROLE", "role of the token: admin, monitor, or one that `role set` has made"},
    {'z', "expires", "TIME", "when the token ends, as 2027-01-01T00:00:00Z; default never"},
    {'w', "with", "NODE", "the node that takes its place"},
    {'J', "cursor", "TEXT", "go on where an earlier run has stopped"},
    {'n', "nodes", "N", "number of nodes; default 3"},
    {'r', "threads", "N", "request threads of each node; default one fewer than cores"},
    {'p', "port", "PORT", "first port; default 7443"},
    {'d', "dir", "DIR", "directory of the cluster; default $RINGFORT_DEV_DIR or /tmp/ringfort-dev"},
    {'X', "plugin", "FILE", "also make a table that uses this plugin"},
    {'S', "seed", "N", "seed of the random cases; default 1"},
    {'Z', "cases", "N", "number of cases for each rule"},
    {'Y', "replay", "FILE", "run only the case in this file"},
    {'Q', "rack", "NAME", "rack of the new node; default one of its own"},
    {'E', "spare", NULL, "give it no data yet; that is for `cluster join` and `cluster replace`"},
    {'k', "keep", NULL, "keep the directory at the end"},
    {'P', "placement", "NAME", "placement plugin, or its file X.so; default placement-rack"},
    {'O', "option", "NAME=VALUE", "option of the plugin, as in a table file; may be repeated"},
    {'C', "copies", "N", "copies of each key; default those of the table, or 3"},
    {'K', "racks", "N,N,...",
     "instead of asking a node: a cluster with so many nodes in each rack"},
    {'o', "output", "json", "print JSON; -o json is the same"},
    {'h', "help", NULL, "print this text"},
    {'v', "version", NULL, "print the version"},
};

_Static_assert(N_OPTIONS <= 64, "`given` has a bit for each option");

void rf_options_print(FILE *to, const char *codes)
{
    char name[40];
    for (size_t i = 0; i < N_OPTIONS; i++) {
        if (strchr(codes, rows[i].code) != NULL) {
            snprintf(name, sizeof(name), "--%s %s", rows[i].name,
                     rows[i].value == NULL ? "" : rows[i].value);
            fprintf(to, "  %-22s %s\n", name, rows[i].help);
        }
    }
}

/* ---- Values ------------------------------------------------------------------------------- */

static bool parse_count(const char *text, long max, long *ret_value)
{
    char *end = NULL;
    long  value = strtol(text, &end, 10);
    if (*text == 0 || *end != 0 || value < 1 || value > max) {
        return false;
    }
    *ret_value = value;
    return true;
}

/* False: the text may not stand in a header as it is. */
static bool take_visible(const char *text, const char **ret_text)
{
    size_t n = 0;
    while (text[n] >= 0x21 && text[n] <= 0x7e) {
        n++;
    }
    if (n == 0 || text[n] != 0) {
        return false;
    }
    *ret_text = text;
    return true;
}

/* Adds NAME=VALUE to the options as a line of YAML. */
static bool take_plugin_option(struct rf_cli *cli, const char *text)
{
    size_t      used = strlen(cli->plugin_options), left = sizeof(cli->plugin_options) - used;
    const char *value = strchr(text, '=');
    return value != NULL && value != text &&
           snprintf(cli->plugin_options + used, left, "%.*s: %s\n", (int)(value - text), text,
                    value + 1) < (int)left;
}

static bool take_prefix(struct rf_cli *cli, const char *value)
{
    bool room = cli->n_prefixes < RF_PREFIXES_MAX;
    if (room) {
        cli->prefixes[cli->n_prefixes++] = value;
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

static bool take_text(struct rf_cli *cli, char code, const char *value)
{
    switch (code) {
    case 'c':
        cli->ca = value;
        break;
    case 't':
        rf_cli_take_token(cli, value);
        break;
    case 'T':
        cli->table = value;
        break;
    case 'b':
        cli->key_file = value;
        break;
    case 'B':
        cli->value_file = value;
        break;
    case 'N':
        cli->name = value;
        break;
    case 'w':
        cli->with = value;
        break;
    case 'a':
        cli->allow = value;
        break;
    case 'q':
        cli->role = value;
        break;
    case 'z':
        cli->expires = value;
        break;
    case 'g':
        return take_prefix(cli, value);
    case 'D':
        cli->data_dir = value;
        break;
    case 'd':
        cli->dir = value;
        break;
    case 'P':
        cli->placement = value;
        break;
    case 'K':
        cli->racks = value;
        break;
    case 'Q':
        cli->rack = value;
        break;
    case 'O':
        return take_plugin_option(cli, value);
    case 'X':
        cli->plugin = value;
        break;
    case 'Y':
        cli->replay = value;
        break;
    default: /* 'o' */
        cli->json = true;
        return strcmp(value, "json") == 0;
    }
    return true;
}

/* Takes the value of an option. False: it is not valid. */
static bool take_value(struct rf_cli *cli, char code, const char *value)
{
    switch (code) {
    case 'u':
        return rf_options_add_urls(cli, value);
    case 'i':
        return take_visible(value, &cli->idempotency_key);
    case 'x':
        return take_visible(value, &cli->context);
    case 'J':
        return take_visible(value, &cli->cursor);
    case 'm':
        return take_visible(value, &cli->if_match);
    case 'M':
        return take_visible(value, &cli->if_none_match);
    case 'l':
        return parse_count(value, 315360000, &cli->ttl_s);
    case 'U':
        return parse_count(value, 8, &cli->w);
    case 'n':
        return parse_count(value, 32, &cli->nodes);
    case 'p':
        return parse_count(value, 65000, &cli->port);
    case 'r':
        return parse_count(value, 64, &cli->threads);
    case 'j':
        return parse_count(value, 10000000, &cli->rate);
    case 'C':
        return parse_count(value, 16, &cli->copies);
    case 'S':
        return parse_count(value, LONG_MAX, &cli->seed);
    case 'Z':
        return parse_count(value, 1000000000, &cli->cases);
    default:
        return take_text(cli, code, value);
    }
}

static void take_flag(struct rf_cli *cli, char code)
{
    cli->strong = cli->strong || code == 's';
    cli->explain = cli->explain || code == 'e';
    cli->raw = cli->raw || code == 'R';
    cli->keep = cli->keep || code == 'k';
    cli->help = cli->help || code == 'h';
    cli->accept_loss = cli->accept_loss || code == 'A';
    cli->full = cli->full || code == 'F';
    cli->spare = cli->spare || code == 'E';
    cli->whole_cluster = cli->whole_cluster || code == 'W';
}

/* ---- Reading ------------------------------------------------------------------------------ */

/* @param code ':' when the value is missing, else the option is not known. */
static int refuse_option(char code, const char *word)
{
    char name[64]; /* without the value, which may be a token */
    snprintf(name, sizeof(name), "%.*s", (int)strcspn(word, "="), word);
    const char *names[N_OPTIONS];
    for (size_t i = 0; i < N_OPTIONS; i++) {
        names[i] = rows[i].name;
    }
    const char *meant =
        strncmp(name, "--", 2) == 0 ? rf_did_you_mean(name + 2, names, N_OPTIONS) : NULL;
    if (code == ':') {
        fprintf(stderr, "ringfort: %s needs a value\n", name);
    } else if (meant != NULL) {
        fprintf(stderr, "ringfort: unknown option %s; did you mean --%s?\n", name, meant);
    } else if (name[1] != '-') {
        fprintf(stderr,
                "ringfort: unknown option %s; a key or value that begins with '-' goes behind --\n",
                name);
    } else {
        fprintf(stderr, "ringfort: unknown option %s; see ringfort --help\n", name);
    }
    return RF_EXIT_USAGE;
}

/* Returns -1 to go on, else the exit code. @param name as it was written, for messages. */
static int take_option(struct rf_cli *cli, int index, const char *name)
{
    const struct row *row = &rows[index];
    cli->given |= UINT64_C(1) << index;
    if (row->code == 'v') {
        puts("ringfort " RF_VERSION);
        return RF_EXIT_OK;
    }
    if (row->value == NULL) {
        take_flag(cli, row->code);
        return -1;
    }
    if (row->code == 'f') { /* prints its own message */
        return rf_cli_take_token_file(cli, optarg) ? -1 : RF_EXIT_USAGE;
    }
    if (!take_value(cli, row->code, optarg)) {
        fprintf(stderr, "ringfort: '%s' is not a value for %s; see ringfort --help\n", optarg,
                name);
        return RF_EXIT_USAGE;
    }
    return -1;
}

static int index_of(int code)
{
    int index = -1;
    for (size_t i = 0; i < N_OPTIONS; i++) {
        index = rows[i].code == code ? (int)i : index;
    }
    return index;
}

int rf_options_take(struct rf_cli *cli, int argc, char **argv)
{
    struct option options[N_OPTIONS + 1] = {0};
    int           option = 0;
    for (size_t i = 0; i < N_OPTIONS; i++) {
        options[i] =
            (struct option){rows[i].name, rows[i].value == NULL ? no_argument : required_argument,
                            NULL, rows[i].code};
    }
    opterr = 0; /* the messages are ours */
    while ((option = getopt_long(argc, argv, ":o:hv", options, NULL)) != -1) {
        int  index = index_of(option);
        bool apart = optarg != NULL && argv[optind - 1] == optarg; /* "--ttl 5", not "--ttl=5" */
        const char *name = argv[optind - (apart ? 2 : 1)];
        int code = index < 0 ? refuse_option((char)option, name) : take_option(cli, index, name);
        if (code >= 0) {
            return code;
        }
    }
    return -1;
}

bool rf_options_fit(const struct rf_cli *cli, const struct rf_command *command)
{
    for (size_t i = 0; i < N_OPTIONS; i++) {
        if ((cli->given >> i & 1) != 0 && strchr(command->options, rows[i].code) == NULL) {
            fprintf(stderr, "ringfort: '%s' has no option --%s; see ringfort %s --help\n",
                    command->name, rows[i].name, command->name);
            return false;
        }
    }
    if (cli->n_urls > 1 && strchr(command->options, 'u') != NULL &&
        strstr(command->options, RF_ANY_NODE) == NULL) {
        fprintf(
            stderr,
            "ringfort: '%s' concerns one node, and there are %u URLs; name the node with one --url\n",
            command->name, cli->n_urls);
        return false;
    }
    return true;
}
