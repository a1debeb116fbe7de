/* The value of `backup restore --until`. Thread: any. Blocks: no. */
#ifndef RF_CLI_BACKUP_LOG_UNTIL_H
#define RF_CLI_BACKUP_LOG_UNTIL_H

#include <stdint.h>

struct rf_until {
    enum { RF_UNTIL_NONE, RF_UNTIL_TIME, RF_UNTIL_AGO, RF_UNTIL_LATEST } kind;
    uint64_t ms; /* since 1970, or before the present */
};

/* Parses `latest`, `10m ago`, `@SECONDS`, or a date and a time with its zone, in the formats of ISO 8601, `date` and HTTP.
 * Returns NULL, or the reason why the text is not valid or is ambiguous. */
const char *rf_until_parse(const char *text, struct rf_until *ret_until);
/* Formats a time in UTC so that --until takes it, with milliseconds unless they are 0. Returns the text. */
const char *rf_until_write(uint64_t ms, char ret_text[32]);

#endif
