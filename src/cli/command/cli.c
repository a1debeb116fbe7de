#include "cli/command/cli.h"

#include <ctype.h>
#include <errno.h>
#include <stdarg.h>
#include <stdlib.h>
#include <strings.h>
#include <sys/random.h>
#include <unistd.h>

#include "base/file.h"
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
    size_t from = text.size >= 3 && memcmp(text.data, "\xef\xbb\xbf", 3) == 0 ? 3 : 0;
    size_t end = text.size;
    while (from < end && isspace(text.data[from])) {
        from++;
    }
    while (from < end && isspace(text.data[end - 1])) {
        end--;
    }
    cli->token_fault =
        end - from >= sizeof(cli->token_kept) ? "the token has more than 255 bytes" : NULL;
    for (size_t i = from; i < end; i++) {
        if (iscntrl(text.data[i])) {
            cli->token_fault =
                "the token has a line break or another control character in it, or is saved as UTF-16";
        }
    }
    snprintf(cli->token_kept, sizeof(cli->token_kept), "%.*s", (int)(end - from),
             (const char *)text.data + from);
    cli->token = from == end ? NULL : cli->token_kept;
    rf_output_hide(cli->token_kept);
}

bool rf_cli_take_token_file(struct rf_cli *cli, const char *path)
{
    char    why[RF_FILE_WHY] = "it is empty";
    FILE   *file = rf_file_open(path, RF_FILE_SECRET, why);
    char   *line = NULL;
    size_t  room = 0;
    ssize_t size = 0;
    cli->token = NULL;
    while (file != NULL && cli->token == NULL && (size = getline(&line, &room, file)) > 0) {
        rf_cli_set_token(cli, rf_slice(line, (size_t)size)); /* the first line that is not blank */
    }
    free(line);
    if (file != NULL) {
        fclose(file);
    }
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
