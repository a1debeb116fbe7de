/* The cursor of a change feed, from a file as people save it. Thread: any. Blocks: yes. */
#ifndef RF_CLI_ITEMS_FEED_CURSOR_H
#define RF_CLI_ITEMS_FEED_CURSOR_H

#include <jansson.h>
#include <stdbool.h>

/* Makes the line {"cursor":…,"time":…} of a file's last cursor, which the caller releases. A file that is missing or empty leaves *ret_line
 * as it is. False: a message was printed. @param path may be NULL */
bool rf_feed_cursor_load(const char *path, json_t **ret_line);

#endif
