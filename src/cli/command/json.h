/* The members of a node's answer, and JSON as output. Thread: any. */
#ifndef RF_CLI_COMMAND_JSON_H
#define RF_CLI_COMMAND_JSON_H

#include <jansson.h>
#include <stdbool.h>

/* The text of a member; "?": there is none. */
const char *rf_cli_text(json_t *object, const char *name);
const char *rf_cli_text_or_empty(json_t *object, const char *name);
/* Is the member this text? */
bool rf_cli_is(json_t *object, const char *name, const char *word);
bool rf_cli_is_true(json_t *object, const char *name);
/* 0: there is no such member. */
long long rf_cli_integer(json_t *object, const char *name);
/* The same for any number. */
double rf_cli_real(json_t *object, const char *name);
/* Writes how long ago a time was, for people: "5 s ago", "3 h ago"; "never" for 0. @param then_ms since the epoch */
void rf_cli_age(char ret_text[32], long long then_ms);
/* Prints the value as one line, and releases it. Returns the exit code; NULL, as after a lack of memory, fails. */
int rf_cli_print_json(json_t *value);

#endif
