/* JSON documents and text as users have them, for `import` and `export`. Thread: any. */
#ifndef RF_CLI_ITEMS_PLAIN_H
#define RF_CLI_ITEMS_PLAIN_H

#include "base/buf.h"
#include "http/scan.h"

#define RF_PLAIN_WHY 320u

/* As rf_scan_value, but what is no string is checked, and may nest 64 levels deep. */
bool rf_plain_pass(struct rf_scan *scan);
/* Appends the content of a JSON string. Returns NULL, or what is wrong with it. */
const char *rf_plain_text(struct rf_slice string, struct rf_buf *content);
/* Appends a checked JSON value: as it is, or without white space if it has several lines, whose ends depend on the editor. */
void rf_plain_append(struct rf_slice value, struct rf_buf *to);
/* Makes the record {"key":…,"value":…} of an object, whose member `key_field` is the key. False: it has no such key. */
bool rf_plain_record(struct rf_slice document, const char *key_field, struct rf_buf *ret_record,
                     char ret_why[RF_PLAIN_WHY]);
/* The number to which a JSON Pointer leads, as it is written; "-" is an array's last element. Empty: there is none. */
struct rf_slice rf_plain_follow(struct rf_slice document, const char *pointer);
/* Prints an item of a listing as a line, and returns its size.
 * @param readable values that are JSON or text are printed as such, so that an import stores the same bytes */
size_t rf_plain_print(struct rf_slice item, bool readable);

#endif
