/* Tries the file of a policy in plugins.dir against this node's tables, and lets them use it. A trial borrows from the catalog, so it
 * ends in the turn in which it began. Thread: control's. Blocks: reads and writes files, and calls the plugin. */
#ifndef RF_SERVER_CATALOG_TRIAL_H
#define RF_SERVER_CATALOG_TRIAL_H

#include "server/catalog/defined.h"

/* A table whose rows the new version would look for on other nodes. */
struct rf_plugin_trial_move {
    const struct rf_server_table *table;
    struct rf_plugin_use         *use;         /* of the new version; one reference */
    uint64_t                      next_places; /* what names that version in the map */
};

struct rf_plugin_trial {
    struct rf_catalog      *catalog;
    const struct rf_view   *view; /* the one in use */
    const struct rf_plugin *plugin;
    struct rf_buf swaps;    /* a pointer to each definition that can use the version at once */
    uint64_t      node;     /* this one */
    struct rf_buf moves;    /* struct rf_plugin_trial_move each */
    const char   *moving;   /* a table that is on its way to this version, or NULL */
    char          why[512]; /* of a refusal */
};

/* No table changes. RF_OK; RF_NOT_FOUND, RF_INVALID_VALUE, RF_CONFLICT or RF_NO_MEMORY with `why`. Call rf_plugin_trial_fini in each case. */
enum rf_rc rf_plugin_trial_init(struct rf_plugin_trial *trial, struct rf_catalog *catalog,
                                const struct rf_view *view, uint64_t node, const char *name);
void       rf_plugin_trial_fini(struct rf_plugin_trial *trial);

static inline uint32_t rf_plugin_trial_n_moves(const struct rf_plugin_trial *trial)
{
    return (uint32_t)(trial->moves.size / sizeof(struct rf_plugin_trial_move));
}

/* Sorted by the names of their tables. */
static inline const struct rf_plugin_trial_move *rf_plugin_trial_moves(
    const struct rf_plugin_trial *trial)
{
    return (const void *)trial->moves.data;
}

/* A view of the tables that must move, as it would be meanwhile. No other data may be moving. NULL without memory. */
struct rf_view *rf_plugin_trial_plan(const struct rf_plugin_trial *trial);
/* Makes the version current, and gives it to the tables that need not move. RF_OK; RF_CONFLICT or RF_NO_MEMORY with `why`. */
enum rf_rc rf_plugin_trial_take(struct rf_plugin_trial *trial, rf_table_replaced_fn *replaced,
                                void *user);

#endif
