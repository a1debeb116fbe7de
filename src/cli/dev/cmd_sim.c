/* The command sim: runs the simulator, which is a program of its own. */
#include <errno.h>
#include <string.h>
#include <unistd.h>

#include "cli/command/command.h"
#include "cli/command/installed.h"
#include "cli/term/output.h"

static int run_sim(struct rf_cli *cli)
{
    char path[1024];
    rf_cli_beside("ringfort-sim", path);
    (void)execv(path, cli->words);
    rf_notice("cannot run %s: %s", path, strerror(errno));
    return RF_EXIT_FAILED;
}

RF_COMMAND(sim, .name = "sim", .words = {"[OPTIONS]", 0, 0}, .passes_on = true, .run = run_sim,
           .help = "simulate clusters with faults; see ringfort sim --help",
           .example = "sim --seeds 10");
