/* The question before a command destroys data. */
#include <stdarg.h>
#include <strings.h>
#include <unistd.h>

#include "cli/command/cli.h"
#include "cli/term/output.h"

bool rf_cli_confirm(const struct rf_cli *cli, const char *format, ...)
{
    char    text[512];
    char    answer[16] = "";
    va_list arguments;
    if (!cli->confirm || cli->yes || !isatty(STDIN_FILENO)) {
        return true;
    }
    va_start(arguments, format);
    vsnprintf(text, sizeof(text), format, arguments);
    va_end(arguments);
    fprintf(stderr, "%s, at %s? [y/N] ", text, cli->urls[0]);
    if (fgets(answer, sizeof(answer), stdin) == NULL) {
        fputs("\n", stderr);
    }
    answer[strcspn(answer, " \r\n")] = 0;
    bool agreed = strcasecmp(answer, "y") == 0 || strcasecmp(answer, "yes") == 0;
    if (!agreed) {
        rf_notice("nothing was changed");
    }
    return agreed;
}
