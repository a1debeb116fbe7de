#include "cli/commands.h"

#include <string.h>

#define COMMAND(topic, id) extern const struct rf_command rf_cmd_##id;
#include "cli/commands.def"
#undef COMMAND

const struct rf_command *const rf_commands[] = {
#define COMMAND(topic, id) &rf_cmd_##id,
#include "cli/commands.def"
#undef COMMAND
};

const char *const rf_command_topics[] = {
#define COMMAND(topic, id) topic,
#include "cli/commands.def"
#undef COMMAND
};

const int rf_n_commands = sizeof(rf_command_topics) / sizeof(rf_command_topics[0]);
_Static_assert(sizeof(rf_command_topics) <= sizeof(char *[RF_COMMANDS_MAX]), "too many commands");

bool rf_command_is_of(const struct rf_command *command, const char *group)
{
    size_t n = strlen(group);
    return strncmp(command->name, group, n) == 0 &&
           (command->name[n] == 0 || command->name[n] == ' ');
}
