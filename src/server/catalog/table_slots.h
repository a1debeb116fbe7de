/* The tables of a node. Each table name has one slot, which points to the table's current definition. Definitions are reference counted, and the
 * control thread replaces them as a whole. Other threads read a slot without a lock or a reference, and may use the definition until the end of the
 * current turn of their event loop. host/control/apply_map.c keeps a replaced definition alive for that long. */
#ifndef RF_SERVER_CATALOG_TABLE_SLOTS_H
#define RF_SERVER_CATALOG_TABLE_SLOTS_H

#include <stdatomic.h>

#include "base/rate.h"
#include "server/catalog/table_def.h"
#include "ring/map_tables.h"
#include "ring/view.h"
#include "storage/part/policy.h"
#include "store_api/marks.h"

/* The number of slots: enough for the tables in the cluster map plus those in definition files. */
#define RF_TABLE_SLOTS (RF_MAP_TABLES_MAX + RF_TABLES_MAX)

/* One definition of a table. It holds a reference to each of its plugins. */
struct rf_server_table {
    _Atomic uint32_t       refs;
    struct rf_table_def   *def; /* holds a reference */
    struct rf_table_config config;
    struct rf_table        view; /* the table as requests see it */
    struct rf_table_policy policy;
    /* A digest of the plugin options that the table was loaded with (rf_table_options_digest). */
    uint64_t options;
    /* Digests of the definition's placement options, conflict options and hooks. */
    uint64_t placement_options, conflict_options, hooks;
    /* The placement plugin's version in the cluster map (placements.h); 0 if unknown. */
    uint64_t places;
    uint64_t fingerprint; /* rf_ring_fingerprint of this node's placement plugin */
    /* The data directory has a copy of the placement plugin. Control thread only. */
    bool is_kept;
    /* The placement plugin assigns this node other token ranges than those on its disk (the slot's `stored_ranges`). */
    bool misplaces;
    /* Distinguishes a recreated table from a dropped one (ring/map_tables.h). */
    uint32_t incarnation;
    /* The table's settings that stored data depends on (config/fixed.h). */
    struct rf_buf fixed;
    /* The definition's text from the cluster map; NULL if this node's definition file is in effect. */
    struct rf_blob *definition;
    /* `definition` came from `table apply`, and not from another node's file. */
    bool            is_applied;
    struct rf_blob *file; /* the text of this node's definition file */
    /* `file` as an entry that this node proposes for the cluster map, so that other nodes get the table too. Nothing is proposed if its text
     * is NULL. */
    struct rf_map_table offer;
    /* This node's definition file differs from the effective definition, and is ignored. */
    _Atomic bool other_file;
    char         problem[512]; /* why the table cannot be served; "" if it can */
    /* Why the table is served without its compaction strategy, a hook or an index; otherwise "". */
    char lacks[512];
};

struct rf_table_slot {
    char                              name[RF_NAME_MAX + 1];
    _Atomic(struct rf_server_table *) table; /* holds a reference; NULL if the table was dropped */
    /* The definition that takes effect after the running topology change, or NULL. Control thread only. */
    struct rf_server_table *next;
    /* The rf_map_table_digest that `table` and `next` correspond to. Control thread only. */
    uint64_t followed;
    /* The previous storage engine, which may still hold rows; or NULL. */
    _Atomic(struct rf_engine *) former_engine;
    /* Set at startup if the table's definition file is ignored. */
    bool has_other_file;
    /* The placement plugin in plugins.dir cannot replace the one in use. */
    _Atomic bool other_placement;
    /* The token ranges that this node's disk holds. The field becomes NULL once a placement plugin has assigned the node the same ranges
     * (placements.h). Control thread only. */
    struct rf_marks *stored_ranges;
    struct rf_rate   rate;  /* the table's rate limit (host/control/rates.h) */
    _Atomic uint64_t bytes; /* size of the table's rows on this node, updated once a second */
};

struct rf_table_slots {
    struct rf_table_slot *list; /* an array of RF_TABLE_SLOTS entries */
    _Atomic uint32_t      n;
    _Atomic uint16_t     *by_name; /* a hash table of slot indexes + 1; 0 marks an empty bucket */
};

/* ---- Thread: any. */
/* Returns an empty definition with one reference, or NULL if out of memory. */
struct rf_server_table *rf_server_table_new(void);
/* These take and drop a reference, and allow NULL. Dropping the last reference frees the definition. */
struct rf_server_table *rf_server_table_take(struct rf_server_table *table);
void                    rf_server_table_drop(struct rf_server_table *table);
/* Returns the slot with this name, or NULL if there is none. */
struct rf_table_slot *rf_table_slot_find(const struct rf_table_slots *slots, const char *name);
/* Iterates over the tables that are not dropped, and returns NULL after the last one. @param at iteration state; start with 0 */
struct rf_server_table *rf_table_slots_next(const struct rf_table_slots *slots, uint32_t *at);

/* ---- Thread: control, or any before the threads start. */
/* Returns false if out of memory. */
bool rf_table_slots_init(struct rf_table_slots *slots);
void rf_table_slots_fini(struct rf_table_slots *slots);
/* Returns the slot with this name, and creates it if necessary. Returns NULL if all slots are taken. */
struct rf_table_slot *rf_table_slot_get(struct rf_table_slots *slots, const char *name);
/* Sorts the slots by name. Call it only before any threads or views exist. */
void rf_table_slots_sort(struct rf_table_slots *slots);
/* Where a new definition uses the same plugin and options as one of the slot's definitions, makes it share that plugin instance, so that the
 * instance's failure count carries over. */
void rf_table_slot_share_plugins(const struct rf_table_slot *slot, struct rf_server_table *table);

#endif
