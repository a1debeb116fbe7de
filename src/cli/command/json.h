/* Helpers for reading the members of a node's JSON response, and for printing JSON. Thread: any. */
#ifndef RF_CLI_COMMAND_JSON_H
#define RF_CLI_COMMAND_JSON_H

#include <jansson.h>
#include <stdbool.h>

/* Returns a string member, or "?" if it is missing. */
const char *rf_cli_text(const json_t *object, const char *name);
const char *rf_cli_text_or_empty(const json_t *object, const char *name);
/* True if the member is a string equal to `word`. */
bool rf_cli_is(const json_t *object, const char *name, const char *word);
bool rf_cli_is_true(const json_t *object, const char *name);
/* Returns an integer member, or 0 if it is missing. */
long long rf_cli_integer(const json_t *object, const char *name);
/* Returns a numeric member as a double, or 0 if it is missing. */
double rf_cli_real(const json_t *object, const char *name);
/* Writes how long ago a time was, for people: "5 s ago", "3 h ago"; "never" for 0. @param then_ms since the epoch */
void rf_cli_age(char ret_text[32], long long then_ms);
/* Prints the value as one line, and releases it. Returns the exit code. A NULL value, as after running out of memory, is a failure. */
int rf_cli_print_json(json_t *value);

#endif
