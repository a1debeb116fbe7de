/* The command sim: runs the simulator, which is a program of its own. */
#include <errno.h>
#include <string.h>
#include <unistd.h>

#include "cli/command/cli.h"
#include "cli/term/output.h"

int rf_cmd_sim(struct rf_cli *cli)
{
    char path[1024];
    rf_cli_beside("ringfort-sim", path);
    (void)execv(path, cli->words);
    rf_notice("cannot run %s: %s", path, strerror(errno));
    return RF_EXIT_FAILED;
}
