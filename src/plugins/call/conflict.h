/* What a table's conflict plugin makes of the siblings of a key. Replicas join rows without it (format/set.h): a plugin
 * decides only what a write leaves, and what a reader gets.
 * Thread: any. Blocks: for the processor time of two calls of the plugin at most. */
#ifndef RF_PLUGINS_CALL_CONFLICT_H
#define RF_PLUGINS_CALL_CONFLICT_H

#include "format/set.h"
#include "store_api/store_op.h"
#include "plugins/call/conflict_ask.h"

/* Does the plugin keep one merged value instead of siblings (RF_MERGES)? @param use NULL: no. */
bool rf_conflict_merges(const struct rf_plugin_use *use);

/* Does the table keep siblings, or values that were merged of them? @param use NULL: no. */
bool rf_conflict_keeps_siblings(const struct rf_plugin_use *use);

/* Performs a write at one owner of the key.
 * @param use the table's plugin; NULL: all siblings stay. @param row what the owner has; its key must be set.
 * @param write replaces_all is set by this function. @param sees_all the row has every acknowledged write.
 * UPDATED: ret_row is the new set. TOO_MANY, NEEDS_ALL, PLUGIN_FAILED, PLUGIN_OFF, FAILED (no memory): no row.
 * BAD_VALUE: ret_row.value is the plugin's text. ret_row has one reference to its blob. */
enum rf_store_status rf_conflict_update(struct rf_plugin_use *use, const struct rf_row *row,
                                        const struct rf_set_write *write, bool sees_all,
                                        uint64_t now_ms, struct rf_row *ret_row);

/* Does the plugin have `update`? @param use NULL: no. */
bool rf_conflict_has_update(const struct rf_plugin_use *use);
/* Asks what a PATCH makes of an item. Results as of rf_conflict_ask.
 * @param sent the key, and the client's body as the value. @param present NULL: there is no item */
enum rf_store_status rf_conflict_patch(struct rf_plugin_use *use, const struct rf_row *sent,
                                       bool is_merge_patch, const struct rf_set_value *present,
                                       uint64_t now_ms, struct rf_conflict_reply *ret_reply);

/* One of the values that a reader gets. */
struct rf_shown {
    struct rf_set_value value; /* its bytes lie in the blob, or without one in the row */
    struct rf_blob     *blob;  /* may be NULL */
};

struct rf_shown_values {
    uint32_t         n;
    struct rf_shown *list; /* in the order of dots; values that were merged have the newest one */
};

/* What a client is told of such a status. */
static inline enum rf_rc rf_conflict_rc(enum rf_store_status status)
{
    return status == RF_STORE_FOUND        ? RF_OK
           : status == RF_STORE_ABSENT     ? RF_ITEM_NOT_FOUND
           : status == RF_STORE_PLUGIN_OFF ? RF_PLUGIN_OFF
           : status == RF_STORE_FAILED     ? RF_NO_MEMORY
                                           : RF_PLUGIN_FAILED;
}

/* What a reader gets of a row: no expired values, and equal ones once. With the plugin switched off: all siblings.
 * @param use as above. ret_values borrows the row. FOUND, ABSENT; PLUGIN_FAILED, PLUGIN_OFF, FAILED: none. */
enum rf_store_status rf_conflict_show(struct rf_plugin_use *use, const struct rf_row *row,
                                      uint64_t now_ms, struct rf_shown_values *ret_values);
void                 rf_shown_values_fini(struct rf_shown_values *values);

#endif
