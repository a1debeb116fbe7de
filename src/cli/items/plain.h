/* JSON documents and text as users have them, for `import` and `export`. Thread: any. */
#ifndef RF_CLI_ITEMS_PLAIN_H
#define RF_CLI_ITEMS_PLAIN_H

#include "base/buf.h"
#include "http/scan.h"

/* As rf_scan_value, but what is no string is checked, and may nest 64 levels deep. */
bool rf_plain_pass(struct rf_scan *scan);
/* Appends the content of a JSON string. Returns NULL, or what is wrong with it. */
const char *rf_plain_text(struct rf_slice string, struct rf_buf *content);
/* Appends a checked JSON value: as it is, or without white space if it has several lines, whose ends depend on the editor. */
void rf_plain_append(struct rf_slice value, struct rf_buf *to);
/* The last member of this name, as it is written. Empty: there is none. @param is_twice is set if there are several; may be NULL */
struct rf_slice rf_plain_member(struct rf_slice object, const char *name, bool *is_twice);
/* The same for the value to which a JSON Pointer leads; "-" is an array's last element. */
struct rf_slice rf_plain_find(struct rf_slice document, const char *pointer, bool *is_twice);
/* Prints an item of a listing as a line, and returns its size.
 * @param readable values that are JSON or text are printed as such, so that an import stores the same bytes */
size_t rf_plain_print(struct rf_slice item, bool readable);

#endif
