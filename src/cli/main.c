/* The program `ringfort`: finds the command, runs it, or prints help. */
#include <errno.h>
#include <getopt.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "cli/command/cli.h"
#include "cli/help.h"
#include "cli/command/options.h"
#include "cli/term/output.h"
#include "cli/setup/profile.h"
#include "config/tree.h"
#include "http/json.h"

/* Reports words that are not a command, with the most similar command and the others of the same group. */
static int refuse_command(char **words, int n_words)
{
    char        text[128];
    const char *names[256];
    uint32_t    n = 0;
    bool        group = rf_help_count(words[0]) > 1;
    snprintf(text, sizeof(text), "%.60s%s%.60s", words[0], n_words > 1 && group ? " " : "",
             n_words > 1 && group ? words[1] : "");
    for (int i = 0; i < rf_n_commands && n < 256; i++) {
        if (!group || rf_command_is_of(&rf_commands[i], words[0])) {
            names[n++] = rf_commands[i].name;
        }
    }
    const char *meant = rf_did_you_mean(text, names, n);
    rf_notice("unknown command '%s'%s%s%s; %s", text, meant == NULL ? "" : "; did you mean '",
              meant == NULL ? "" : meant, meant == NULL ? "" : "'?",
              group ? "there are:" : "see ringfort --help");
    if (group) {
        rf_help_commands(stderr, words[0]);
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

/* Do the URLs suit the command? If not, a message was printed. */
static bool urls_fit(const struct rf_cli *cli, const struct rf_command *command)
{
    if (cli->n_urls > 1 && cli->node == NULL && command->asks == RF_ONE_NODE) {
        rf_notice(
            "'%s' concerns one node, and there are %u URLs; name the node with one --url, or with --node NAME",
            command->name, cli->n_urls);
        return false;
    }
    /* An idempotency key holds for one principal, and the socket has another one than a token. */
    for (uint32_t i = 0; cli->n_urls > 1 && i < cli->n_urls; i++) {
        if (strncmp(cli->urls[i], "unix:", 5) == 0) {
            rf_notice("a unix: URL must be the only one, because a write that is repeated with "
                      "another credential counts twice");
            return false;
        }
    }
    return true;
}

static int start(struct rf_cli *cli, const struct rf_command *command)
{
    if (command->asks != RF_NO_NODE && !(rf_profile_apply(cli) && urls_fit(cli, command))) {
        return RF_EXIT_USAGE;
    }
    int code = cli->node == NULL ? RF_EXIT_OK : rf_cli_find_node(cli);
    return code == RF_EXIT_OK ? command->run(cli) : code;
}

static int run_command(struct rf_cli *cli)
{
    char                   **words = cli->words;
    int                      n_words = cli->n_words;
    const struct rf_command *command = find_command(cli);
    bool                     group = rf_help_count(words[0]) > 1;
    if (cli->help && (command != NULL || rf_help_count(words[0]) != 0)) {
        rf_help_command(command != NULL ? command->name : words[0]);
        return RF_EXIT_OK;
    }
    /* A command may have the name of its group. A word behind it is then a misspelled member. */
    if (command == NULL ||
        (group && strcmp(command->name, words[0]) == 0 && command->max == 0 && cli->n_words > 0)) {
        return refuse_command(words, n_words);
    }
    if (command->min == RF_OWN_OPTIONS) { /* its name stands behind an option */
        cli->words--;
        cli->n_words++;
        return start(cli, command);
    }
    if (!rf_options_fit(cli, command)) {
        return RF_EXIT_USAGE;
    }
    int n = cli->n_words + (cli->key_file != NULL) +
            (cli->value_file != NULL); /* files stand for words */
    if (n < command->min || n > command->max) {
        fprintf(stderr,
                "usage: ringfort %s%s%s\n`ringfort %s --help` shows its options and an example\n",
                command->name, command->words[0] == 0 ? "" : " ", command->words, command->name);
        return RF_EXIT_USAGE;
    }
    return start(cli, command);
}

int rf_cli_end_output(int code)
{
    if (rf_output_finish()) {
        return code;
    }
    if (errno != EPIPE) { /* whoever ends the reader of a pipe has seen enough */
        rf_notice("cannot write the output: %s", strerror(errno));
    }
    return RF_EXIT_FAILED;
}

/* With -o json, a command that has printed nothing still gives its outcome as an object. */
static int finish_json(const struct rf_cli *cli, int code)
{
    if (!cli->json || !rf_output_is_empty() || (code == RF_EXIT_OK && cli->prints_lines)) {
        return code;
    }
    struct rf_buf text = {0};
    rf_json_open(&text, NULL, "{");
    rf_json_text(&text, "title", code == RF_EXIT_OK ? "Done" : "Failed");
    if (code != RF_EXIT_OK) {
        rf_json_text(&text, "detail", rf_output_last_message());
    }
    rf_json_close(&text, "}");
    printf("%.*s\n", (int)text.size, (const char *)text.data);
    rf_buf_fini(&text);
    return code;
}

static int run(int argc, char **argv)
{
    const char   *dir = getenv("RINGFORT_DEV_DIR");
    struct rf_cli cli = {
        .dir = dir == NULL || dir[0] == 0 ? "/tmp/ringfort-dev" : dir,
        .placement = "placement-rack",
        .nodes = 3,
        .port = 7443,
        .seed = 1,
        .backup = {.at_ms = RF_NOT_GIVEN,
                   .keep_ms = RF_NOT_GIVEN,
                   .bandwidth = 50 << 20,
                   .share = 1,
                   .shares = 1,
                   .jobs = 4,
                   .retry_s = 600},
    };
    const char *secret = getenv("RINGFORT_TOKEN");
    rf_output_hide(secret == NULL ? "" : secret); /* also where it is not used */
    if (argc >= 2 && strcmp(argv[1], RF_COMPLETE_WORD) == 0) {
        rf_complete(argv + 2, argc - 2);
        return RF_EXIT_OK;
    }
    const struct rf_command *own = command_with_own_options(argc, argv);
    if (own != NULL) {
        cli.words = argv + 1;
        cli.n_words = argc - 1;
        return finish_json(&cli, start(&cli, own));
    }
    int code = rf_options_take(&cli, argc, argv);
    if (code >= 0) {
        return finish_json(&cli, code);
    }
    if (cli.version) {
        return rf_cmd_version(&cli);
    }
    cli.words = argv + optind;
    cli.n_words = argc - optind;
    if (cli.n_words != 0 && strcmp(cli.words[0], "help") == 0) {
        cli.help = true;
        cli.words++;
        cli.n_words--;
    }
    if (cli.n_words == 0) {
        rf_help_overview(cli.help ? stdout : stderr);
        return cli.help ? RF_EXIT_OK : RF_EXIT_USAGE;
    }
    return finish_json(&cli, run_command(&cli));
}

int main(int argc, char **argv)
{
    signal(SIGPIPE, SIG_IGN); /* a node may close its connection at any time */
    if (!rf_output_init()) {
        rf_notice("there is not enough memory");
        return RF_EXIT_FAILED;
    }
    return rf_cli_end_output(run(argc, argv));
}
