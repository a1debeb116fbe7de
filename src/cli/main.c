/* The program `ringfort`: finds the command, runs it, or prints help. */
#include <errno.h>
#include <getopt.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "cli/cli.h"
#include "cli/output.h"
#include "config/tree.h"

/* ---- Help --------------------------------------------------------------------------------- */

/* Is the first word of the command's name `group`? True for every command when `group` is NULL. */
static bool is_of_group(const struct rf_command *command, const char *group)
{
    size_t n = group == NULL ? 0 : strlen(group);
    return n == 0 || (strncmp(command->name, group, n) == 0 &&
                      (command->name[n] == 0 || command->name[n] == ' '));
}

static int count_commands(const char *group)
{
    int n = 0;
    for (int i = 0; i < rf_n_commands; i++) {
        n += is_of_group(&rf_commands[i], group);
    }
    return n;
}

static void print_commands(FILE *to, const char *group)
{
    for (int i = 0; i < rf_n_commands; i++) {
        char line[64];
        if (is_of_group(&rf_commands[i], group)) {
            snprintf(line, sizeof(line), "%s %s", rf_commands[i].name, rf_commands[i].words);
            fprintf(to, "  %-22s %s\n", line, rf_commands[i].help);
        }
    }
}

/* Prints help for one command, or for all commands that begin with a word such as "dev". */
static void print_command_help(const char *group)
{
    const struct rf_command *command = NULL;
    char                     codes[256] = "";
    for (int i = 0; i < rf_n_commands; i++) {
        if (is_of_group(&rf_commands[i], group)) {
            command = command == NULL ? &rf_commands[i] : command;
            strncat(codes, rf_commands[i].options, sizeof(codes) - strlen(codes) - 1);
        }
    }
    if (count_commands(group) == 1) {
        printf("usage: ringfort %s%s%s [OPTIONS]\n\n  %s\n", command->name,
               command->words[0] == 0 ? "" : " ", command->words, command->help);
    } else {
        printf("usage: ringfort %s COMMAND [WORDS] [OPTIONS]\n\ncommands:\n", group);
        print_commands(stdout, group);
    }
    puts("\noptions:");
    rf_options_print(stdout, codes);
}

static void print_help(FILE *to)
{
    fputs("ringfort " RF_VERSION ": the command line of Ringfort\n\n"
          "usage: ringfort COMMAND [WORDS] [OPTIONS]\n\ncommands:\n",
          to);
    print_commands(to, NULL);
    fputs(
        "\noptions of commands that ask a node (those of one command: ringfort COMMAND --help):\n",
        to);
    rf_options_print(to, RF_SERVER_OPTIONS);
    fputs(
        "\nenvironment:\n"
        "  RINGFORT_URL, RINGFORT_CA, RINGFORT_TOKEN and RINGFORT_DEV_DIR stand for --url, --ca,\n"
        "  --token and --dir; eval \"$(ringfort dev env)\" sets them for a development cluster\n"
        "  RINGFORT_URL may have several URLs, separated by commas\n"
        "\nexit codes: 0 done, 1 failed, 2 not found or configuration not valid,\n"
        "            3 `get` found several values, 64 used wrongly, 69 no server\n",
        to);
}

/* ---- Finding the command ------------------------------------------------------------------ */

/* Reports words that are not a command, with the most similar command and the others of the same group. */
static int refuse_command(char **words, int n_words)
{
    char        text[128];
    const char *names[64];
    uint32_t    n = 0;
    bool        group = count_commands(words[0]) > 1;
    snprintf(text, sizeof(text), "%.60s%s%.60s", words[0], n_words > 1 && group ? " " : "",
             n_words > 1 && group ? words[1] : "");
    for (int i = 0; i < rf_n_commands && n < 64; i++) {
        if (!group || is_of_group(&rf_commands[i], words[0])) {
            names[n++] = rf_commands[i].name;
        }
    }
    const char *meant = rf_did_you_mean(text, names, n);
    fprintf(stderr, "ringfort: unknown command '%s'%s%s%s", text,
            meant == NULL ? "" : "; did you mean '", meant == NULL ? "" : meant,
            meant == NULL ? "" : "'?");
    if (group) {
        fputs("; there are:\n", stderr);
        print_commands(stderr, words[0]);
    } else {
        fputs("; see ringfort --help\n", stderr);
    }
    return RF_EXIT_USAGE;
}

/* Finds the command whose name the line begins with. Of "ring" and "ring locate" the longer one counts. */
static const struct rf_command *find_command(struct rf_cli *cli)
{
    char two[64] = "";
    if (cli->n_words >= 2) {
        snprintf(two, sizeof(two), "%.30s %.30s", cli->words[0], cli->words[1]);
    }
    for (int pass = 2; pass >= 1; pass--) {
        for (int i = 0; i < rf_n_commands && cli->n_words >= pass; i++) {
            if (strcmp(rf_commands[i].name, pass == 2 ? two : cli->words[0]) == 0) {
                cli->words += pass;
                cli->n_words -= pass;
                return &rf_commands[i];
            }
        }
    }
    return NULL;
}

static const struct rf_command *command_with_own_options(int argc, char **argv)
{
    for (int i = 0; i < rf_n_commands && argc >= 2; i++) {
        if (rf_commands[i].min == RF_OWN_OPTIONS && strcmp(rf_commands[i].name, argv[1]) == 0) {
            return &rf_commands[i];
        }
    }
    return NULL;
}

static int run_command(struct rf_cli *cli)
{
    char                   **words = cli->words;
    int                      n_words = cli->n_words;
    const struct rf_command *command = find_command(cli);
    bool                     group = count_commands(words[0]) > 1;
    if (cli->help && (command != NULL || group)) {
        print_command_help(command != NULL ? command->name : words[0]);
        return RF_EXIT_OK;
    }
    if (command == NULL || (group && command->max == 0 && cli->n_words > 0)) {
        return refuse_command(words, n_words);
    }
    if (command->min == RF_OWN_OPTIONS) { /* its name stands behind an option */
        cli->words--;
        cli->n_words++;
        return command->run(cli);
    }
    if (!rf_options_fit(cli, command)) {
        return RF_EXIT_USAGE;
    }
    int n = cli->n_words + (cli->key_file != NULL) +
            (cli->value_file != NULL); /* files stand for words */
    if (n < command->min || n > command->max) {
        fprintf(stderr, "usage: ringfort %s %s\n", command->name, command->words);
        return RF_EXIT_USAGE;
    }
    return command->run(cli);
}

static const char *env_or(const char *name, const char *otherwise)
{
    const char *value = getenv(name);
    return value == NULL || value[0] == 0 ? otherwise : value;
}

int rf_cli_end_output(int code)
{
    if (rf_output_finish()) {
        return code;
    }
    if (errno != EPIPE) { /* whoever ends the reader of a pipe has seen enough */
        fprintf(stderr, "ringfort: cannot write the output: %s\n", strerror(errno));
    }
    return RF_EXIT_FAILED;
}

/* Without --url the environment names the nodes. False: a message was printed. */
static bool has_urls(struct rf_cli *cli)
{
    bool good = cli->n_urls != 0 ||
                rf_options_add_urls(cli, env_or("RINGFORT_URL", "https://127.0.0.1:7443"));
    if (!good) {
        fprintf(stderr, "ringfort: RINGFORT_URL must have 1 to %d URLs like https://host:7443\n",
                RF_URLS_MAX);
    }
    /* An idempotency key holds for one principal, and the socket has another one than a token. */
    for (uint32_t i = 0; good && cli->n_urls > 1 && i < cli->n_urls; i++) {
        if (strncmp(cli->urls[i], "unix:", 5) == 0) {
            fputs(
                "ringfort: a unix: URL must be the only one, because a write that is repeated with "
                "another credential counts twice\n",
                stderr);
            good = false;
        }
    }
    return good;
}

static int run(int argc, char **argv)
{
    struct rf_cli cli = {
        .ca = env_or("RINGFORT_CA", NULL),
        .dir = env_or("RINGFORT_DEV_DIR", "/tmp/ringfort-dev"),
        .placement = "placement-rack",
        .nodes = 3,
        .port = 7443,
        .seed = 1,
    };
    rf_cli_set_token(&cli, rf_slice_str(env_or("RINGFORT_TOKEN", "")));
    const struct rf_command *own = command_with_own_options(argc, argv);
    if (own != NULL) {
        cli.words = argv + 1;
        cli.n_words = argc - 1;
        return has_urls(&cli) ? own->run(&cli) : RF_EXIT_USAGE;
    }
    int code = rf_options_take(&cli, argc, argv);
    if (code >= 0) {
        return code;
    }
    cli.words = argv + optind;
    cli.n_words = argc - optind;
    if (cli.n_words != 0 && strcmp(cli.words[0], "help") == 0) {
        cli.help = true;
        cli.words++;
        cli.n_words--;
    }
    if (cli.n_words == 0) {
        print_help(cli.help ? stdout : stderr);
        return cli.help ? RF_EXIT_OK : RF_EXIT_USAGE;
    }
    return has_urls(&cli) ? run_command(&cli) : RF_EXIT_USAGE;
}

int main(int argc, char **argv)
{
    signal(SIGPIPE, SIG_IGN); /* a node may close its connection at any time */
    if (!rf_output_init()) {
        fputs("ringfort: there is not enough memory\n", stderr);
        return RF_EXIT_FAILED;
    }
    return rf_cli_end_output(run(argc, argv));
}
