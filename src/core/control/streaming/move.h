/* Owners change (core/control/topology/README.md): this node copies the ranges that it gets; all members learn how far each arriving owner
 * is; the step ends when all of them have everything. */
#ifndef RF_CORE_CONTROL_STREAMING_MOVE_H
#define RF_CORE_CONTROL_STREAMING_MOVE_H

#include "core/control/streaming/copy.h"

#define RF_MOVE_SHARES 4u /* of a table's tokens; so many copies are under way at a time */
#define RF_MOVE_WHY_MAX 159u

/* A table in which this node copies ranges; each is there twice, also for its records. */
struct rf_move_table {
    uint64_t      id;
    bool          arrives; /* ranges that this node gets; else it keeps them (rf_ranges_kept) */
    bool          records; /* not its rows, but the records of idempotency keys there */
    bool          only_promises; /* as in struct rf_copy_work */
    struct rf_buf ranges;        /* rf_ranges_arriving */
    bool          is_volatile, performs_once;
    bool          accepted;     /* an operator accepts that rows of missing owners are lost */
    uint32_t      begun, ended; /* shares */
    uint64_t      width;        /* of all ranges, in units of 2^20 tokens … */
    uint64_t      copied;       /* … and of those that ended shares had */
    uint64_t      bytes;        /* that they got */
};

struct rf_move_copy {
    struct rf_copy copy; /* its context is this struct */
    uint32_t       table;
    uint64_t       retry_us; /* after a failure; 0: it is free, or under way */
};

/* What a member that gets ranges has reported last. */
struct rf_move_report {
    uint64_t node;
    uint64_t epoch; /* of the step; 0: no report yet */
    uint64_t done, total, rate;
    bool     ended;
    bool     blocked; /* too many of the owners before are down */
    char     why[RF_MOVE_WHY_MAX + 1];
};

struct rf_move {
    uint64_t               epoch; /* of the step under way: `layout` of its map; 0: none */
    struct rf_move_table  *tables;
    uint32_t               n_tables;
    struct rf_move_copy    copies[RF_MOVE_SHARES];
    struct rf_move_report *reports; /* members that get ranges in this step */
    uint32_t               n_reports;
    bool unplaced; /* of some table it is not known who gets ranges: a plugin is off or missing */
    uint64_t ended_us;            /* since then all of them have everything; 0: not yet */
    uint64_t report_us;           /* the next one */
    uint64_t rate_bytes, rate_us; /* bytes that had come at that time */
    uint64_t rate;
};

void rf_move_init(struct rf_control *control);
void rf_move_fini(struct rf_control *control);
/* A new view; the repair has it already. */
void rf_move_view(struct rf_control *control, const struct rf_view *view);
/* RF_MAP_MOVE: the report of another member. */
void     rf_move_message(struct rf_control *control, const struct rf_message *message);
void     rf_move_run(struct rf_control *control); /* at the end of every step */
uint64_t rf_move_wake_us(const struct rf_control *control);
/* An operator accepts that rows of missing owners are lost. @param table 0: of all tables */
void rf_move_accept(struct rf_control *control, uint64_t table);
void rf_move_check(const struct rf_control *control);

#endif
