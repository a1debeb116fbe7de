/* The view: what a request needs to know of the cluster, in one immutable, reference-counted
 * snapshot: the ring, the tables, and per table the replicas of every ring position. The control
 * thread builds it; shards take the newest at the start of a turn. */
#ifndef RF_RING_VIEW_H
#define RF_RING_VIEW_H

#include "base/key_groups.h"
#include "base/regions.h"
#include "ring/ring.h"

struct rf_rate;
struct rf_blob;
struct rf_index_set;

/* Owners of a table: a row of `n` members for each position of the ring, region by region. */
struct rf_placed {
    uint16_t *rows; /* NULL: there are none */
    uint8_t   n;
    uint8_t   in_region[RF_REGIONS_MAX]; /* by the places of struct rf_regions */
};

/* How a table is placed before a change of owners (side 0), or after it (side 1). */
struct rf_side {
    struct rf_plugin_use *placement;
    struct rf_regions     regions;
    /* With regions, rf_view_build sets these three for the serving set. */
    uint8_t copies;
    uint8_t write_quorum;
    uint8_t read_quorum;
    /* Filled by rf_view_build; side 1 has owners only while they change. The *serving set* are the owners that this node's requests count:
     * all, unless the table has a quorum in each region. It has n_tokens rows of `n_serving` members; NULL without an owner. */
    uint8_t          n_serving; /* min(copies, owners) */
    uint16_t        *serving;
    struct rf_placed all; /* the owners in all regions */
};

/* A table as requests see it. The storage side of its definition (compaction, compression) is
 * known to the host only. */
struct rf_table {
    uint64_t id; /* hash of name and incarnation */
    /* Requests carry it: equal on nodes with the same owners for all tokens, under the same map; 0: not compared.
     * Given to rf_view_build: how the table is configured to be placed. */
    uint64_t             layout;
    char                 name[RF_NAME_MAX + 1];
    struct rf_key_groups groups;
    bool                 default_strong;
    bool                 read_repair_confirm;
    bool                 keeps_siblings; /* rows are sets of concurrent values (format/set.h) */
    bool
        performs_once; /* with that: a write with an idempotency key may never be performed twice */
    bool     restoring;          /* it takes rows of any age from a backup, and serves no client */
    bool     is_volatile;        /* its storage engine is */
    uint64_t default_ttl_ms;     /* 0: none */
    uint64_t max_ttl_ms;         /* 0: none */
    uint64_t tombstone_grace_ms; /* 0: tombstones stay; else a retry must come within half of it */
    struct rf_plugin_use *conflict; /* for the host */
    struct rf_index_set  *indexes;  /* NULL: none. A view has one reference */
    struct rf_rate       *rate;     /* for the host: the limit of its requests; NULL: none */
    bool misplaced; /* the placement plugin failed or broke a rule: it is not asked again */
    /* The table itself changes (core/control/topology/README.md). Otherwise rf_view_build gives side 1 the definition of side 0. */
    bool           is_reshaped;
    struct rf_side side[2];
    /* Filled by rf_view_build: */
    bool has_far_owners; /* some owners are in no serving set */
    bool is_served_far;  /* the serving set is not `near` */
    /* For eventual reads: the owners before a change in this node's region; without any, the serving set. */
    uint8_t   n_near;
    uint16_t *near;
    /* Owners that may lack restored rows (ring/map_unfilled.h). A view has one reference. */
    struct rf_blob *unfilled;
    uint64_t        created_ms; /* as in struct rf_map_table */
};

struct rf_view {
    uint32_t         magic;
    _Atomic uint32_t refs;
    uint64_t         epoch; /* of the last map that has changed owners: `layout` of struct rf_map */
    uint64_t         map_epoch; /* of the map itself */
    struct rf_ring
        *ring; /* one reference; while owners change, it has the tokens before and after */
    /* This node's replica may lack writes that it has acknowledged, so it counts towards no quorum (rf_control_counts). */
    bool             abstains;
    uint32_t         n_departed; /* members of the map that have LEFT */
    uint32_t         n_tables;
    struct rf_table *tables; /* sorted by name */
    uint32_t        *by_id;  /* their indexes by ascending id */
};

/* Builds a view over the ring (takes a reference) and copies of the tables, given sorted by name.
 * It also takes a reference to each plugin of the tables, since a view can outlive their definitions.
 * A table whose placement plugin fails becomes `misplaced`: it keeps the replicas that it has in the view
 * before, if any and if no range has changed since; else `serving` is NULL, and requests answer 503.
 * While members are ARRIVING or LEAVING, the plugin is asked twice: for the owners before, and for those after.
 * @param epoch of the last map that has changed owners; 0: there is none, as in tests
 * @param before the view in use, or NULL. Returns RF_OK or RF_NO_MEMORY. The caller holds one reference. */
RF_CHECKED struct rf_result rf_view_build(struct rf_ring *ring, uint64_t epoch,
                                          const struct rf_table *tables, uint32_t n_tables,
                                          const struct rf_view *before, struct rf_view **ret_view);
struct rf_view             *rf_view_take(struct rf_view *view);
void                        rf_view_drop(struct rf_view *view);

/* A table by name or id; NULL when there is none. */
const struct rf_table *rf_view_table(const struct rf_view *view, struct rf_slice name);
const struct rf_table *rf_view_table_by_id(const struct rf_view *view, uint64_t id);

static inline uint64_t rf_view_token(const struct rf_view *view, const struct rf_table *table,
                                     struct rf_slice key)
{
    return rf_key_token(&table->groups, view->ring->seed, key);
}

#define RF_OWNER_BEFORE 1u
#define RF_OWNER_AFTER 2u

/* Among so many of a set's owners is one of each quorum. */
static inline uint32_t rf_meeting(uint32_t owners, uint32_t quorum)
{
    return owners >= quorum ? owners + 1 - quorum : 1;
}
/* For how long the table remembers idempotency keys. A later retry could bring back an item whose tombstone is purged.
 * @param most_ms limits.idempotency_window */
static inline uint64_t rf_table_idem_window_ms(const struct rf_table *table, uint64_t most_ms)
{
    uint64_t half_ms = table->tombstone_grace_ms / 2;
    return half_ms != 0 && half_ms < most_ms ? half_ms : most_ms;
}

/* May two regions decide without each other, now or after the change under way? Both could then meet the same condition. */
static inline bool rf_table_is_local(const struct rf_table *table)
{
    return table->side[0].regions.scope == RF_QUORUM_LOCAL ||
           table->side[1].regions.scope == RF_QUORUM_LOCAL;
}
/* Has none of the regions that the table names a node with data? */
static inline bool rf_table_has_no_owner(const struct rf_table *table)
{
    return table->side[0].regions.n != 0 && table->side[0].all.n == 0;
}
/* Has a restore gone on without this owner? It cannot say what the table has until it has copied it. */
bool rf_table_is_unfilled(const struct rf_table *table, uint64_t node);
/* Do owners of the table change? */
static inline bool rf_table_moves(const struct rf_view *view, const struct rf_table *table)
{
    return view->ring->moves || table->is_reshaped;
}
/* … or those of any table? */
bool rf_view_moves(const struct rf_view *view);

/* Who owns a position: first the owners before, in the order of placement, then those that are arriving. */
struct rf_owners {
    uint8_t  n;
    uint8_t  n_before;
    uint8_t  groups[RF_REPLICAS_MAX]; /* RF_OWNER_…; without a change only BEFORE */
    uint16_t members[RF_REPLICAS_MAX];
};
/* In all regions. @param position rf_ring_find. The table must have replicas. */
void rf_view_owners(const struct rf_table *table, uint32_t position, struct rf_owners *ret_owners);
/* The same for the serving sets. An owner that serves only after the change counts as arriving. */
void rf_view_serving(const struct rf_table *table, uint32_t position, struct rf_owners *ret_owners);
/* The same for `near`. */
void rf_view_near(const struct rf_table *table, uint32_t position, struct rf_owners *ret_owners);

/* The serving set of a token before a change, first choice first: side[0].n_serving member indices.
 * The table must have replicas. */
static inline const uint16_t *rf_view_replicas(const struct rf_view  *view,
                                               const struct rf_table *table, uint64_t token)
{
    return table->side[0].serving +
           (size_t)rf_ring_find(view->ring, token) * table->side[0].n_serving;
}

#endif
