/* The program `ringfort`: finds the command, runs it, or prints help. */
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "cli/command/request.h"
#include "cli/help.h"
#include "cli/parse.h"
#include "cli/term/output.h"
#include "cli/setup/profile.h"
#include "config/tree.h"
#include "http/json.h"

/* Reports words that are not a command, with the most similar command and the others of the same group. */
static int refuse_command(char **words, int n_words)
{
    char        text[128];
    const char *names[RF_COMMANDS_MAX];
    uint32_t    n = 0;
    bool        group = rf_help_count(words[0]) > 1;
    snprintf(text, sizeof(text), "%.60s%s%.60s", words[0], n_words > 1 && group ? " " : "",
             n_words > 1 && group ? words[1] : "");
    for (int i = 0; i < rf_n_commands; i++) {
        if (!group || rf_command_is_of(rf_commands[i], words[0])) {
            names[n++] = rf_commands[i]->name;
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
    uint32_t n_urls = cli->n_urls + cli->n_spare_urls;
    for (uint32_t i = 0; n_urls > 1 && i < n_urls; i++) {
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
    cli->n_spare_urls = command->asks == RF_ANY_NODE ? cli->n_spare_urls : 0;
    return code == RF_EXIT_OK ? command->run(cli) : code;
}

static int run_command(struct rf_cli *cli, const struct rf_command_line *line)
{
    const struct rf_command *command = line->command;
    char                   **words = line->words;
    bool                     group = rf_help_count(words[0]) > 1;
    int skipped = command != NULL && command->passes_on ? 0 : line->n_name_words;
    cli->words = words + skipped;
    cli->n_words = line->n_words - skipped;
    if (cli->help && (command != NULL || rf_help_count(words[0]) != 0)) {
        rf_help_command(command != NULL ? command->name : words[0]);
        return RF_EXIT_OK;
    }
    /* A command may have the name of its group. A word behind it is then a misspelled member. */
    if (command == NULL || (group && strcmp(command->name, words[0]) == 0 &&
                            command->words.max == 0 && cli->n_words > 0)) {
        return refuse_command(words, line->n_words);
    }
    if (command->passes_on) {
        return start(cli, command);
    }
    if (line->misplaced != NULL) {
        rf_notice("'%s' has no option --%s; see ringfort %s --help", command->name, line->misplaced,
                  command->name);
        return RF_EXIT_USAGE;
    }
    int n = cli->n_words + line->n_word_options;
    if (n < command->words.min || n > command->words.max) {
        rf_help_usage(command);
        return RF_EXIT_USAGE;
    }
    return start(cli, command);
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
    struct rf_cli         *cli = &rf_cli;
    struct rf_command_line line;
    const char            *secret = getenv("RINGFORT_TOKEN");
    rf_output_hide(secret == NULL ? "" : secret); /* also where it is not used */
    if (argc >= 2 && strcmp(argv[1], RF_COMPLETE_WORD) == 0) {
        rf_complete(argv + 2, argc - 2);
        return RF_EXIT_OK;
    }
    if (!rf_command_line_parse(argc, argv, &line)) {
        return finish_json(cli, RF_EXIT_USAGE);
    }
    if (cli->version) {
        return rf_help_version(cli);
    }
    if (line.n_words == 0) {
        rf_help_overview(cli->help ? stdout : stderr);
        return cli->help ? RF_EXIT_OK : RF_EXIT_USAGE;
    }
    return finish_json(cli, run_command(cli, &line));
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
