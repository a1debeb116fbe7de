#define _GNU_SOURCE /* environ */
#include "cli/plugin_check/source.h"

#include <inttypes.h>
#include <spawn.h>
#include <stdio.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

/* Reads the output of addr2line as one line. Its lines for inlined code start with a space. */
static void read_lines(FILE *output, char ret_text[RF_SOURCE_SIZE])
{
    size_t size = 0;
    for (int c = 0; size + 1 < RF_SOURCE_SIZE && (c = fgetc(output)) != EOF;) {
        if (c >= ' ') {
            ret_text[size++] = (char)c;
        }
    }
    ret_text[ret_text[0] == '?' ? 0 : size] = 0;
}

void rf_source_find(const char *file, uintptr_t offset, char ret_text[RF_SOURCE_SIZE])
{
    char                       address[24];
    const char                *words[] = {"addr2line", "-fipsC", "-e", file, address, NULL};
    posix_spawn_file_actions_t actions;
    FILE                      *output = tmpfile();
    pid_t                      child = 0;
    ret_text[0] = 0;
    if (output == NULL) {
        return;
    }
    snprintf(address, sizeof(address), "0x%" PRIxPTR, offset);
    posix_spawn_file_actions_init(&actions);
    posix_spawn_file_actions_adddup2(&actions, fileno(output), STDOUT_FILENO);
    if (posix_spawnp(&child, words[0], &actions, NULL, (char *const *)words, environ) == 0 &&
        waitpid(child, NULL, 0) == child && fseek(output, 0, SEEK_SET) == 0) {
        read_lines(output, ret_text);
    }
    posix_spawn_file_actions_destroy(&actions);
    (void)fclose(output);
}
