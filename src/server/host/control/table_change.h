/* What comes before the members vote on a table's definition: it is fitted to a cluster of one node, checked here, and shown to all
 * live members, since each has its own plugins and settings. Thread: control's. Blocks: loads plugins. */
#ifndef RF_SERVER_HOST_CONTROL_TABLE_CHANGE_H
#define RF_SERVER_HOST_CONTROL_TABLE_CHANGE_H

#include "core/control/control.h"
#include "format/codec.h"

/* Verbs of RF_MSG_RELOAD, after those of plugin_reload.c. */
enum { RF_TABLE_QUESTION = 4, RF_TABLE_ANSWER };

struct rf_control_host;

/* All zero is one that has not begun. */
struct rf_table_change {
    char notice[320]; /* for the operator; "": none */
    bool is_fitted;   /* the entry has another text now */
    /* Private to table_change.c. */
    uint64_t      round; /* 0: the members have not been asked */
    uint64_t      until_us, resend_us;
    struct rf_buf awaited;  /* u64 node each */
    struct rf_buf refusers; /* their names */
    uint32_t      n_owners; /* among them */
    char          why[320]; /* of the first one */
};

/* As rf_table_check, and RF_CONFLICT if a member could not read the table, or too few could serve it. With RF_OK the command may be given, unless
 * rf_table_change_waits: then call this again when the waiting is over. @param entry may be replaced */
enum rf_rc rf_table_change_check(struct rf_control_host *host, struct rf_table_change *change,
                                 struct rf_map_entry *entry, uint32_t n_owners,
                                 struct rf_map_command *ret_command, char ret_why[320]);
/* Are answers of members still to come? Sends the questions that are due. */
bool rf_table_change_waits(struct rf_control_host *host, struct rf_table_change *change,
                           const struct rf_map_entry *entry);
void rf_table_change_fini(struct rf_table_change *change);
/* Can all members read the definition that the table has? The map gets it when rows move, and it may be that of a file. */
bool rf_table_is_readable(struct rf_control_host *host, const char *name, char ret_why[320]);
/* Takes a member's question or answer. @param body behind the verb */
void rf_table_change_take(struct rf_control_host *host, uint64_t from, uint8_t verb,
                          struct rf_reader *body);

#endif
