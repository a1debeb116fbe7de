/* The tables of a node. Each name has one slot, which points to the table's current definition. Definitions are reference counted, and
 * the control thread replaces them as a whole. Other threads read a slot without a lock or a reference, and may use the definition
 * until the end of their loop's turn: host/control/apply_map.c holds a reference to a replaced one for that long. */
#ifndef RF_SERVER_CATALOG_TABLE_SLOTS_H
#define RF_SERVER_CATALOG_TABLE_SLOTS_H

#include <stdatomic.h>

#include "base/rate.h"
#include "server/catalog/table_def.h"
#include "ring/map_tables.h"
#include "ring/view.h"
#include "storage/part/policy.h"
#include "store_api/marks.h"

#define RF_TABLE_SLOTS (RF_MAP_TABLES_MAX + RF_TABLES_MAX) /* the map's names, and those of files */

/* One definition of a table. It holds a reference to each of its plugins. */
struct rf_server_table {
    _Atomic uint32_t       refs;
    struct rf_table_def   *def; /* one reference */
    struct rf_table_config config;
    struct rf_table        view; /* as requests see it */
    struct rf_table_policy policy;
    uint64_t               options; /* rf_table_options_digest of what it was started with */
    uint64_t               placement_options, conflict_options, hooks; /* digests */
    uint64_t               places;      /* as in the map: placements.h; 0: not known */
    uint64_t               fingerprint; /* rf_ring_fingerprint of this node's placement plugin */
    bool                   is_kept;     /* the data directory has a copy of it. Control's */
    bool                   misplaces;   /* that plugin contradicts the slot's `stored_ranges` */
    uint32_t               incarnation; /* ring/map_tables.h */
    struct rf_buf          fixed;       /* its lines of config/fixed.h */
    struct rf_blob        *definition;  /* from the cluster's map; NULL: this node's file counts */
    bool is_applied;           /* that was given to `table apply`; else it is another node's file */
    struct rf_blob     *file;  /* the text of this node's file */
    struct rf_map_table offer; /* that file, for the map; no text: it is not offered */
    _Atomic bool other_file; /* this node's file of the table has something else, and is ignored */
    char         problem[512]; /* why it cannot be served; "" when it can */
    char lacks[512]; /* why it is served without its compaction strategy or a hook; else "" */
};

struct rf_table_slot {
    char                              name[RF_NAME_MAX + 1];
    _Atomic(struct rf_server_table *) table; /* one reference; NULL: it was dropped */
    struct rf_server_table           *next; /* holds after the step under way, or NULL. Control's */
    uint64_t                          followed; /* rf_map_table_digest that both fit. Control's */
    _Atomic(struct rf_engine *) former_engine;  /* that rows may still have to leave; or NULL */
    bool                        has_other_file; /* at the start: a file of the table is ignored */
    _Atomic bool
        other_placement; /* the file in plugins.dir cannot take the place of the one in use */
    /* The token ranges on this node's disk, until a placement plugin has reproduced them (placements.h); else NULL. Control's */
    struct rf_marks *stored_ranges;
    struct rf_rate   rate;  /* host/control/rates.h */
    _Atomic uint64_t bytes; /* of its rows on this node, renewed once a second */
};

struct rf_table_slots {
    struct rf_table_slot *list; /* RF_TABLE_SLOTS */
    _Atomic uint32_t      n;
    _Atomic uint16_t     *by_name; /* a hash table of indexes + 1 */
};

/* ---- Thread: any. */
/* An empty definition with one reference. NULL without memory. */
struct rf_server_table *rf_server_table_new(void);
/* Both allow NULL. The last reference frees the definition. */
struct rf_server_table *rf_server_table_take(struct rf_server_table *table);
void                    rf_server_table_drop(struct rf_server_table *table);
/* The slot of a name; NULL: there is none. */
struct rf_table_slot *rf_table_slot_find(const struct rf_table_slots *slots, const char *name);
/* The next table that is not dropped; NULL after the last one. @param at 0 at first */
struct rf_server_table *rf_table_slots_next(const struct rf_table_slots *slots, uint32_t *at);

/* ---- Thread: control's, or before there are threads. */
/* False without memory. */
bool rf_table_slots_init(struct rf_table_slots *slots);
void rf_table_slots_fini(struct rf_table_slots *slots);
/* The slot of a name, new if need be. NULL: all are taken. */
struct rf_table_slot *rf_table_slot_get(struct rf_table_slots *slots, const char *name);
/* Orders the slots by name. Only before there are threads or views. */
void rf_table_slots_sort(struct rf_table_slots *slots);
/* Gives a new definition those plugins of the slot's definitions that equal its own, so that their failure counts carry over. */
void rf_table_slot_share_plugins(const struct rf_table_slot *slot, struct rf_server_table *table);

#endif
