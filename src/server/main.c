/* ringfortd: reads the arguments and runs the server. */
#include <stdio.h>
#include <string.h>

#include "server/api/api.h"
#include "server/first_process.h"
#include "server/host/server.h"

static const char usage[] = "usage: ringfortd --config FILE | --openapi | --version | --help\n";
static const char help[] =
    "\nRuns a node of Ringfort in the foreground and logs to standard error.\n"
    "SIGTERM stops it, SIGHUP makes it read its files again.\n"
    "`ringfort config check FILE` finds mistakes before the start.\n"
    "--openapi prints the reference of the REST API, as GET /openapi.json does.\n"
    "Exit codes: 0 stopped, 1 failed, 2 configuration not valid,\n"
    "3 stopped without saving a table in memory, 64 used wrongly.\n";

static int print_routes(void)
{
    struct rf_buf body = {0};
    rf_routes_json(&body);
    bool written = !body.failed && fwrite(body.data, 1, body.size, stdout) == body.size;
    rf_buf_fini(&body);
    return written && fflush(stdout) == 0 ? 0 : 1;
}

int main(int argc, char **argv)
{
    if (argc == 2 && strcmp(argv[1], "--version") == 0) {
        puts("ringfortd " RF_VERSION);
        return 0;
    }
    if (argc == 2 && strcmp(argv[1], "--help") == 0) {
        printf("%s%s", usage, help);
        return 0;
    }
    if (argc == 2 && strcmp(argv[1], "--openapi") == 0) {
        return print_routes();
    }
    if (argc != 3 || strcmp(argv[1], "--config") != 0) {
        fputs(usage, stderr);
        return 64;
    }
    rf_leave_first_process();
    return rf_server_run(argv[2]);
}
