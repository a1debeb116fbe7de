#include "server/api/admin/plan_report.h"

#include "base/assert.h"
#include "base/mem.h"
#include "http/json.h"
#include "server/host/control_host.h"

/* With 256 vnodes a node of 1,200 has 750 sources. The report names the largest ones, and counts the others. */
#define SOURCES_NAMED 8u

/* Shares of a table's data, from 0 to 1. */
struct share {
    double now, then;
    double gets;  /* of `then`: what it has to copy */
    double gives; /* what others copy from it */
    float *from;  /* `gets` by the member that gives it; NULL: it gets nothing */
};

struct report {
    const struct rf_view *view;     /* as it would be while the data moves */
    struct share         *nodes;    /* by member of its ring */
    bool                 *alive;    /* the same */
    uint32_t racks_now, racks_then; /* the fewest racks that the copies of any key are in */
};

struct rf_view *rf_plan_view(struct rf_control_host *host, const struct rf_map *planned)
{
    struct rf_map     map = {0};
    uint32_t          n = 0;
    struct rf_member *members = RF_NEW_ARRAY(struct rf_member, planned->n + 1);
    struct rf_ring   *ring = NULL;
    struct rf_view   *view = NULL;
    if (members != NULL && host->view != NULL && rf_ok(rf_map_copy(planned, &map)) &&
        rf_map_commit(&map) == NULL) {
        for (uint32_t i = 0; i < map.n; i++) {
            if (map.members[i].state != RF_MEMBER_LEFT) {
                members[n].node = map.members[i].node;
                memcpy(members[n].name, map.members[i].name, sizeof(members[n].name));
                rf_map_fill(&map, &members[n++]);
            }
        }
        if (rf_ok(rf_ring_build(members, n, host->view->ring->seed, &ring))) {
            ring->own_region = host->view->ring->own_region;
            ring->first_region = host->view->ring->first_region;
            (void)rf_view_build(ring, map.layout, host->tables, host->n_tables, host->view, &view)
                .rc;
        }
    }
    rf_ring_drop(ring);
    rf_map_fini(&map);
    rf_mem_free(members);
    return view;
}

/* Racks of the owners in a group. */
static uint32_t count_racks(const struct rf_ring *ring, const struct rf_owners *owners,
                            uint8_t group)
{
    const char *racks[RF_REPLICAS_MAX];
    uint32_t    n = 0;
    for (uint32_t i = 0; i < owners->n; i++) {
        const char *rack = ring->members[owners->members[i]].rack;
        uint32_t    known = 0;
        while (known < n && strcmp(racks[known], rack) != 0) {
            known++;
        }
        if ((owners->groups[i] & group) != 0 && known == n) {
            racks[n++] = rack;
        }
    }
    return n;
}

/* Returns the number of the live owners before that give a range to a member: those in its region, if that has any. */
static uint32_t find_sources(const struct report *report, const struct rf_owners *owners,
                             uint16_t member, uint16_t ret_sources[RF_COPIES_MAX])
{
    const uint64_t *regions = report->view->ring->regions;
    bool            has_near = false;
    uint32_t        n = 0;
    for (uint32_t i = 0; i < owners->n_before; i++) {
        has_near = has_near || regions[owners->members[i]] == regions[member];
    }
    for (uint32_t i = 0; i < owners->n_before; i++) {
        uint16_t source = owners->members[i];
        if (report->alive[source] && (!has_near || regions[source] == regions[member])) {
            ret_sources[n++] = source;
        }
    }
    return n;
}

/* The sources give equal parts of a range: the copies of a node begin with different ones (core/control/streaming/sources.c), and
 * the others give only what the first one lacks. False: no memory. */
static bool add_sources(struct report *report, const struct rf_owners *owners, uint16_t member,
                        double width)
{
    struct share *share = &report->nodes[member];
    uint16_t      sources[RF_COPIES_MAX];
    uint32_t      n = find_sources(report, owners, member, sources);
    rf_assert(owners->n_before < owners->n); /* an owner arrives */
    if (share->from == NULL) {
        share->from = RF_NEW_ARRAY(float, report->view->ring->n_members);
    }
    for (uint32_t i = 0; i < n && share->from != NULL; i++) {
        share->from[sources[i]] += (float)(width / n);
        report->nodes[sources[i]].gives += width / n;
    }
    return share->from != NULL;
}

static void clear_shares(struct report *report)
{
    for (uint32_t m = 0; m < report->view->ring->n_members; m++) {
        rf_mem_free(report->nodes[m].from);
        report->nodes[m] = (struct share){0};
    }
}

/* Fills the shares, which are clear. False: no memory. */
static bool measure(struct report *report, const struct rf_table *table)
{
    const struct rf_ring *ring = report->view->ring;
    struct rf_owners      owners;
    report->racks_now = report->racks_then = UINT32_MAX;
    for (uint32_t p = 0; p < ring->n_tokens; p++) {
        double width = rf_ring_width(ring, p);
        rf_view_owners(table, p, &owners);
        rf_assert(owners.n != 0 && owners.n_before != 0 && owners.n <= RF_REPLICAS_MAX);
        for (uint32_t i = 0; i < owners.n; i++) {
            struct share *share = &report->nodes[owners.members[i]];
            bool          now = (owners.groups[i] & RF_OWNER_BEFORE) != 0;
            bool          then = (owners.groups[i] & RF_OWNER_AFTER) != 0;
            share->now += now ? width : 0;
            share->then += then ? width : 0;
            share->gets += then && !now ? width : 0;
            if (then && !now && !add_sources(report, &owners, owners.members[i], width)) {
                return false;
            }
        }
        uint32_t racks_now = count_racks(ring, &owners, RF_OWNER_BEFORE);
        uint32_t racks_then = count_racks(ring, &owners, RF_OWNER_AFTER);
        report->racks_now = racks_now < report->racks_now ? racks_now : report->racks_now;
        report->racks_then = racks_then < report->racks_then ? racks_then : report->racks_then;
    }
    return true;
}

/* Shares are in thousandths. */
static uint64_t permille(double share)
{
    return (uint64_t)(share * 1000 + 0.5);
}

/* The number of sources, and the largest ones in descending order. Takes those out of `from`. */
static void put_sources(struct rf_buf *body, const struct rf_ring *ring, float *from, double bytes)
{
    uint32_t n = 0;
    for (uint32_t m = 0; m < ring->n_members && from != NULL; m++) {
        n += from[m] > 0;
    }
    rf_json_u64(body, "sources", n);
    rf_json_open(body, "from", "[");
    for (uint32_t i = 0; i < n && i < SOURCES_NAMED; i++) {
        uint32_t largest = 0;
        for (uint32_t m = 1; m < ring->n_members; m++) {
            largest = from[m] > from[largest] ? m : largest;
        }
        rf_assert(from[largest] > 0);
        rf_json_open(body, NULL, "{");
        rf_json_text(body, "node", ring->members[largest].name);
        rf_json_u64(body, "bytes", (uint64_t)((double)from[largest] * bytes));
        rf_json_close(body, "}");
        from[largest] = 0;
    }
    rf_json_close(body, "]");
}

/* @param bytes of one copy of the whole table */
static void put_node(struct rf_buf *body, struct report *report, uint32_t member, double bytes)
{
    const struct share *share = &report->nodes[member];
    rf_json_open(body, NULL, "{");
    rf_json_text(body, "node", report->view->ring->members[member].name);
    rf_json_u64(body, "permille_now", permille(share->now));
    rf_json_u64(body, "permille_then", permille(share->then));
    rf_json_u64(body, "gets_bytes", (uint64_t)(share->gets * bytes));
    rf_json_u64(body, "gives_bytes", (uint64_t)(share->gives * bytes));
    put_sources(body, report->view->ring, share->from, bytes);
    rf_json_close(body, "}");
}

/* Of the table's rows on this node. */
static double bytes_of(const struct rf_server *server, const char *table)
{
    const struct rf_table_slot *slot = rf_table_slot_find(&server->catalog.tables, table);
    return slot == NULL ? 0 : (double)atomic_load(&slot->bytes);
}

/* @param gets bytes that each member gets, of all tables so far */
static void put_table(struct rf_buf *body, const struct rf_control_host *host,
                      struct report *report, const struct rf_table *table, double *gets)
{
    const struct rf_ring *ring = report->view->ring;
    uint16_t              self = rf_ring_by_node(ring, rf_db_node(host->base.server->db));
    if (!measure(report, table)) {
        body->failed = true;
        return;
    }
    rf_assert(report->racks_now != 0 && report->racks_now <= RF_COPIES_MAX);
    double own = self == RF_NO_MEMBER ? 0 : report->nodes[self].now;
    double bytes = own == 0 ? 0 : bytes_of(host->base.server, table->name) / own;
    rf_json_open(body, NULL, "{");
    rf_json_text(body, "table", table->name);
    rf_json_bool(body, "sizes_known", own != 0);
    rf_json_u64(body, "racks_now", report->racks_now);
    rf_json_u64(body, "racks_then", report->racks_then);
    rf_json_open(body, "nodes", "[");
    for (uint32_t m = 0; m < ring->n_members; m++) {
        if (report->nodes[m].now + report->nodes[m].then != 0) {
            put_node(body, report, m, bytes);
            gets[m] += report->nodes[m].gets * bytes;
        }
    }
    rf_json_close(body, "]");
    rf_json_close(body, "}");
}

static void find_alive(const struct rf_control *control, struct report *report)
{
    for (uint32_t i = 0; i < rf_control_n_members(control); i++) {
        uint16_t member = rf_ring_by_node(report->view->ring, rf_control_member(control, i)->node);
        if (member != RF_NO_MEMBER) {
            report->alive[member] = rf_control_alive(control, i);
        }
    }
}

void rf_plan_report_view(struct rf_control_host *host, const struct rf_view *view,
                         struct rf_buf *body)
{
    uint64_t      rate = host->repairs.throttle.bandwidth;
    double        most = 0;
    struct report report = {.view = view,
                            .nodes = RF_NEW_ARRAY(struct share, view->ring->n_members + 1),
                            .alive = RF_NEW_ARRAY(bool, view->ring->n_members + 1)};
    double       *gets = RF_NEW_ARRAY(double, view->ring->n_members + 1);
    if (report.nodes != NULL && report.alive != NULL && gets != NULL) {
        find_alive(host->control, &report);
        rf_json_open(body, "tables", "[");
        for (uint32_t t = 0; t < view->n_tables; t++) {
            if (view->tables[t].side[0].serving != NULL) {
                put_table(body, host, &report, &view->tables[t], gets);
                clear_shares(&report);
            }
        }
        rf_json_close(body, "]");
        for (uint32_t m = 0; m < view->ring->n_members; m++) {
            most = gets[m] > most ? gets[m] : most;
        }
        if (rate != 0) { /* each node copies at this rate, all at the same time */
            rf_json_u64(body, "seconds", (uint64_t)(most / (double)rate) + 1);
        }
    }
    rf_mem_free(report.nodes);
    rf_mem_free(report.alive);
    rf_mem_free(gets);
}
