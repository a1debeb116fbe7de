#include "cli/command/cli.h"

#include <errno.h>
#include <stdarg.h>
#include <stdlib.h>
#include <strings.h>
#include <sys/random.h>
#include <unistd.h>

#include "cli/term/output.h"

bool rf_cli_add_urls(struct rf_cli *cli, const char *list)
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

void rf_cli_set_token(struct rf_cli *cli, struct rf_slice text)
{
    cli->token_fault = rf_token_copy(text, cli->token_kept);
    cli->token = cli->token_kept[0] == 0 ? NULL : cli->token_kept;
}

bool rf_cli_take_token_file(struct rf_cli *cli, const char *path)
{
    char why[RF_FILE_WHY];
    cli->token =
        rf_token_read(path, cli->token_kept, &cli->token_fault, why) ? cli->token_kept : NULL;
    if (cli->token == NULL) {
        rf_notice("cannot read a token from %s: %s", path, why);
    }
    return cli->token != NULL;
}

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
    /* NOLINTNEXTLINE(clang-analyzer-security.ArrayBound): strcspn stops at the NUL */
    answer[strcspn(answer, " \r\n")] = 0;
    bool agreed = strcasecmp(answer, "y") == 0 || strcasecmp(answer, "yes") == 0;
    if (!agreed) {
        rf_notice("nothing was changed");
    }
    return agreed;
}

bool rf_cli_random(uint64_t *ret_number)
{
    bool got = getrandom(ret_number, sizeof(*ret_number), 0) == sizeof(*ret_number);
    if (!got) {
        rf_notice("the system provides no random numbers");
    }
    return got;
}

int rf_cli_end_output(int code)
{
    if (rf_output_finish()) {
        return code;
    }
    if (errno != EPIPE) { /* no message if the reader of a pipe has exited, as `head` does */
        rf_notice("cannot write the output: %s", strerror(errno));
    }
    return RF_EXIT_FAILED;
}
