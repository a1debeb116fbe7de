#include "cli/help.h"

#include <string.h>

#include "cli/command/options.h"

#define COLUMN 24 /* of names */

bool rf_command_is_of(const struct rf_command *command, const char *group)
{
    size_t n = strlen(group);
    return strncmp(command->name, group, n) == 0 &&
           (command->name[n] == 0 || command->name[n] == ' ');
}

int rf_help_count(const char *group)
{
    int n = 0;
    for (int i = 0; i < rf_n_commands; i++) {
        n += rf_command_is_of(&rf_commands[i], group);
    }
    return n;
}

/* A name that is too long for its column gets a line of its own. */
static void print_entry(FILE *to, const char *name, const char *help)
{
    if (strlen(name) >= COLUMN) {
        fprintf(to, "  %s\n", name);
        name = "";
    }
    fprintf(to, "  %-*s %s\n", COLUMN, name, help);
}

static void print_command(FILE *to, const struct rf_command *command)
{
    char name[96];
    snprintf(name, sizeof(name), "%s%s%s", command->name, command->words[0] == 0 ? "" : " ",
             command->words);
    print_entry(to, name, command->help);
}

void rf_help_commands(FILE *to, const char *group)
{
    for (int i = 0; i < rf_n_commands; i++) {
        if (rf_command_is_of(&rf_commands[i], group)) {
            print_command(to, &rf_commands[i]);
        }
    }
}

static void print_option(FILE *to, const struct rf_cli_option *option)
{
    char name[64];
    snprintf(name, sizeof(name), "--%.*s%s%s", rf_cli_option_name_size(option), option->id,
             option->value == NULL ? "" : " ", option->value == NULL ? "" : option->value);
    print_entry(to, name, option->help);
}

static bool group_takes(const char *group, const char *id)
{
    for (int i = 0; i < rf_n_commands; i++) {
        if (rf_command_is_of(&rf_commands[i], group) && rf_command_takes(&rf_commands[i], id)) {
            return true;
        }
    }
    return false;
}

void rf_help_command(const char *group)
{
    bool several = rf_help_count(group) > 1;
    if (several) {
        printf("usage: ringfort %s COMMAND [WORDS] [OPTIONS]\n\ncommands:\n", group);
        rf_help_commands(stdout, group);
    }
    for (int i = 0; i < rf_n_commands && !several; i++) {
        const struct rf_command *command = &rf_commands[i];
        if (rf_command_is_of(command, group)) {
            printf("usage: ringfort %s%s%s [OPTIONS]\n\n  %s\n", command->name,
                   command->words[0] == 0 ? "" : " ", command->words, command->help);
        }
    }
    puts(several ? "\nexamples:" : "\nexample:");
    for (int i = 0; i < rf_n_commands; i++) {
        if (rf_command_is_of(&rf_commands[i], group)) {
            printf("  ringfort %s\n", rf_commands[i].example);
        }
    }
    const char *heading = "\noptions:\n";
    for (size_t i = 0; i < rf_cli_n_options; i++) {
        if (group_takes(group, rf_cli_options[i].id)) {
            fputs(heading, stdout);
            heading = "";
            print_option(stdout, &rf_cli_options[i]);
        }
    }
}

void rf_help_overview(FILE *to)
{
    fputs("ringfort " RF_VERSION ": the command line of Ringfort\n\n"
          "usage: ringfort COMMAND [WORDS] [OPTIONS]\n"
          "       ringfort COMMAND --help    its options, and an example\n",
          to);
    for (int i = 0; i < rf_n_commands; i++) {
        if (i == 0 || strcmp(rf_commands[i].topic, rf_commands[i - 1].topic) != 0) {
            fprintf(to, "\n%s:\n", rf_commands[i].topic);
        }
        print_command(to, &rf_commands[i]);
    }
    fputs("\noptions of commands that ask a node:\n", to);
    const struct rf_command asking = {.asks = RF_ANY_NODE, .options = ""};
    for (size_t i = 0; i < rf_cli_n_options; i++) {
        if (rf_command_takes(&asking, rf_cli_options[i].id)) {
            print_option(to, &rf_cli_options[i]);
        }
    }
    fputs(
        "\nenvironment:\n"
        "  RINGFORT_URL, RINGFORT_CA, RINGFORT_TOKEN, RINGFORT_CLIENT_CERT, RINGFORT_CLIENT_KEY and\n"
        "  RINGFORT_PROFILE stand for their options, and RINGFORT_DEV_DIR for --dir of `dev`\n"
        "  RINGFORT_URL may have several URLs, separated by commas\n"
        "  https_proxy and no_proxy work as for curl; loopback addresses never use a proxy\n"
        "  eval \"$(ringfort dev env)\" sets the variables for a development cluster\n"
        "\nexit codes: 0 done, 1 failed, 2 not found or configuration not valid,\n"
        "            3 `get` found several values, 4 `health`: degraded, 5 `health`: unavailable,\n"
        "            64 used wrongly, 69 no server\n",
        to);
}

int rf_cmd_version(struct rf_cli *cli)
{
    if (cli->json) {
        return rf_cli_print_json(json_pack("{ss}", "version", RF_VERSION));
    }
    puts("ringfort " RF_VERSION);
    return RF_EXIT_OK;
}
