/* GET /admin/v1/can-stop: would every key on the given nodes keep its quorums if they stopped? The control thread supplies the voters, a roll call
 * (roll_call.h) finds the replicas that are already unavailable, and availability.c evaluates each table's token ranges. When in doubt, the result
 * is no. */
#include <stdio.h>

#include "base/mem.h"
#include "http/json.h"
#include "ring/map_voters.h"
#include "server/api/admin/admin.h"
#include "server/api/admin/availability.h"
#include "server/api/admin/roll_call.h"
#include "server/api/admin/verdict.h"
#include "server/api/query.h"
#include "server/host/control_host.h"
#include "server/http/relay.h"

struct check {
    struct rf_roll_call call; /* must be first */
    struct rf_exchange *exchange;
    struct rf_view     *view;      /* holds a reference */
    bool               *ignored;   /* by table index */
    uint8_t            *abilities; /* by node index */
    /* By node index: true if the node is already unavailable, and is a replica of keys that would lose their quorum. */
    bool    *missed;
    uint64_t voters[RF_VOTERS_MAX];
    uint32_t n_voters;
    bool     needs_majority; /* writes would fail in a table whose write quorum is no majority */
};

static void free_check(struct check *check)
{
    if (check != NULL) {
        rf_view_drop(check->view);
        rf_buf_fini(&check->call.credentials);
        rf_mem_free(check->call.entries);
        rf_mem_free(check->ignored);
        rf_mem_free(check->abilities);
        rf_mem_free(check->missed);
        rf_mem_free(check);
    }
}

/* ---- The response --------------------------------------------------------------------------- */

static void put_item(struct rf_buf *body, const char *text)
{
    rf_json_item(body, "");
    rf_json_string(body, rf_slice_str(text));
}

/* Sets the nodes' abilities for one table, or for none if it is NULL. An index query needs a read quorum of replicas that have built the index, so
 * the others do not count towards the reads of a table with indexes. */
static void set_abilities(struct check *check, const struct rf_table *table)
{
    for (uint32_t m = 0; m < check->view->ring->n_members; m++) {
        const struct rf_roll_entry *entry = &check->call.entries[m];
        bool     lacks_index = entry->lacks_index && table != NULL && table->indexes != NULL;
        uint32_t lacks = entry->lacks | (lacks_index ? RF_ANSWERS_READS : 0);
        check->abilities[m] = (uint8_t)(entry->stops ? RF_STOPS : RF_ABLE ^ lacks);
    }
}

/* Appends the tables whose requests would fail, and returns whether there are any. */
static bool put_tables(struct rf_buf *body, struct check *check)
{
    bool fails = false;
    rf_json_open(body, "affected_tables", "[");
    for (uint32_t t = 0; t < check->view->n_tables; t++) {
        const struct rf_table *table = &check->view->tables[t];
        if (check->ignored[t]) {
            continue;
        }
        set_abilities(check, table);
        struct rf_availability cost =
            rf_availability_cost(check->view, table, check->abilities, check->missed);
        if (cost.lost[RF_OUTAGE_STRONG] + cost.lost[RF_OUTAGE_WRITE] > 0) {
            fails = true;
            check->needs_majority |= cost.lost[RF_OUTAGE_WRITE] > 0 &&
                                     table->side[0].write_quorum <= table->side[0].n_serving / 2;
            rf_json_open(body, NULL, "{");
            rf_json_text(body, "name", table->name);
            rf_buf_printf(body, ",\"strong\":%.4g,\"write\":%.4g", cost.lost[RF_OUTAGE_STRONG],
                          cost.lost[RF_OUTAGE_WRITE]);
            rf_json_close(body, "}");
        }
    }
    rf_json_close(body, "]");
    return fails;
}

/* Appends the nodes that prevent the stop, and returns whether there are any. If only one node stops, it need not be able to save its in-memory tables,
 * because the other replicas restore their rows. */
static bool put_obstacles(struct rf_buf *body, const struct check *check, uint32_t n_stopping)
{
    /* The last name written: a node that has lost its disk has two adjacent entries. */
    const char *last = NULL;
    rf_json_open(body, "obstacles", "[");
    for (uint32_t m = 0; m < check->view->ring->n_members; m++) {
        const struct rf_roll_entry *entry = &check->call.entries[m];
        bool                        drops = entry->stops && entry->cannot_save && n_stopping > 1;
        const char                 *name = check->view->ring->members[m].name;
        if ((!check->missed[m] && !drops) || (last != NULL && strcmp(name, last) == 0)) {
            continue;
        }
        last = name;
        rf_json_open(body, NULL, "{");
        rf_json_text(body, "node", name);
        rf_json_text(
            body, "text",
            drops
                ? "has no disk space to save its in-memory tables, so it may only be stopped alone"
            : entry->why != NULL ? entry->why
            : entry->lacks_index
                ? "cannot answer queries on an index; see `ringfort table indexes TABLE`"
                : "has missed a restore, and has not received the data yet");
        if (entry->seen_by != NULL && !drops) {
            rf_json_text(body, "seen_by", entry->seen_by);
        }
        rf_json_close(body, "}");
    }
    rf_json_close(body, "]");
    return last != NULL;
}

/* Appends warnings about administrative work that the stop would block, and about results that may be surprising. */
static void put_warnings(struct rf_buf *body, const struct check *check)
{
    uint32_t n_left = 0;
    for (uint32_t v = 0; v < check->n_voters; v++) {
        uint16_t m = rf_ring_by_node(check->view->ring, check->voters[v]);
        n_left += m != RF_NO_MEMBER && (check->abilities[m] & RF_ABLE) != 0;
    }
    rf_json_open(body, "warnings", "[");
    if (2 * n_left <= check->n_voters) {
        put_item(body, "no majority of the voters would be left: nodes, tables, roles and tokens "
                       "could not be changed meanwhile");
    }
    if (check->needs_majority) {
        put_item(body, "writes with an idempotency key, which the client libraries send, need a "
                       "majority of the replicas even if `write_quorum` is lower");
    }
    if (rf_view_moves(check->view)) {
        put_item(body,
                 "a topology change is streaming data, and may pause until the nodes are back");
    }
    rf_json_close(body, "]");
}

static void answer(struct rf_roll_call *call)
{
    struct check *check = (struct check *)call;
    struct rf_buf body = {0};
    uint32_t      n_stopping = 0;
    rf_json_open(&body, NULL, "{");
    rf_json_open(&body, "nodes", "[");
    for (uint32_t m = 0; m < call->ring->n_members; m++) {
        const struct rf_roll_entry *entry = &call->entries[m];
        if (entry->stops) {
            put_item(&body, call->ring->members[m].name);
            n_stopping++;
        }
    }
    rf_json_close(&body, "]");
    bool fails = put_tables(&body, check);
    fails = put_obstacles(&body, check, n_stopping) || fails;
    set_abilities(check, NULL);
    put_warnings(&body, check);
    rf_json_bool(&body, "can_stop", !fails);
    rf_json_close(&body, "}");
    rf_exchange_json(check->exchange, 200, &body);
    free_check(check);
}

/* ---- The request ---------------------------------------------------------------------------- */

enum list { NODES, RACKS, REGIONS, TABLES, LISTS };
static const struct {
    const char *field, *noun;
} lists[LISTS] = {
    {"nodes", "node"}, {"racks", "rack"}, {"regions", "region"}, {"ignore_tables", "table"}};

static bool is_meant(const struct rf_member *member, enum list list, struct rf_slice name)
{
    struct rf_slice region = rf_rack_region(member->rack);
    char            place[2 * RF_NAME_MAX + 2];
    if (list != RACKS) {
        return rf_slice_eq(name, list == NODES ? rf_slice_str(member->name) : region);
    }
    snprintf(place, sizeof(place), "%.*s/%s", (int)region.size, (const char *)region.data,
             rf_rack_name(member->rack));
    return rf_slice_is(name, place) || rf_slice_is(name, rf_rack_name(member->rack));
}

/* Marks the nodes or the table with this name, and returns false if there is none. A rack name without a region matches in all regions. */
static bool take_name(struct check *check, enum list list, struct rf_slice name)
{
    const struct rf_ring *ring = check->view->ring;
    bool                  found = false;
    if (list == TABLES) {
        const struct rf_table *table = rf_view_table(check->view, name);
        if (table != NULL) {
            check->ignored[table - check->view->tables] = true;
        }
        return table != NULL;
    }
    for (uint32_t m = 0; m < ring->n_members; m++) {
        if (ring->members[m].state != RF_MEMBER_LEFT && !rf_ring_is_former_id(ring, m) &&
            is_meant(&ring->members[m], list, name)) {
            found = check->call.entries[m].stops = true;
        }
    }
    return found;
}

static struct rf_result take_list(struct check *check, enum list list, struct rf_slice text,
                                  struct rf_err *error)
{
    for (size_t at = 0; at <= text.size && text.size != 0;) {
        const char *name = (const char *)text.data + at;
        size_t      size = strcspn(name, ",");
        if (!take_name(check, list, rf_slice(name, size))) {
            return rf_err_set(error, list == TABLES ? RF_TABLE_NOT_FOUND : RF_NODE_NOT_FOUND,
                              "this cluster has no %s '%.*s'; `ringfort status` lists them",
                              lists[list].noun, (int)(size < RF_NAME_MAX ? size : RF_NAME_MAX),
                              name);
        }
        at += size + 1;
    }
    return rf_result(RF_OK);
}

static struct rf_result take_query(struct check *check, struct rf_err *error)
{
    const struct rf_exchange *exchange = check->exchange;
    struct rf_query           query;
    bool valid = rf_ok(rf_query_parse(&query, exchange->route->query, exchange->request->query));
    bool names_any = false;
    for (enum list list = NODES; valid && list < LISTS; list++) {
        struct rf_slice text = rf_query_text(&query, lists[list].field);
        valid = rf_query_count(&query, lists[list].field) == (text.size != 0);
        names_any = names_any || (list != TABLES && text.size != 0);
        RF_TRY(take_list(check, list, text, error));
    }
    return valid && names_any ? rf_result(RF_OK)
                              : rf_err_set(error, RF_BAD_QUERY,
                                           "name the nodes to stop, with each parameter once and "
                                           "not empty: ?nodes=n1,n2 or ?racks=r1 or ?regions=eu");
}

/* Returns an error unless this node knows the replicas of all tables that the request does not ignore. */
static struct rf_result check_tables(const struct check *check, struct rf_err *error)
{
    struct rf_catalog            *catalog = &check->call.host->base.server->catalog;
    const struct rf_server_table *known = NULL;
    for (uint32_t at = 0; (known = rf_table_slots_next(&catalog->tables, &at)) != NULL;) {
        const struct rf_table *table =
            rf_view_table(check->view, rf_slice_str(known->config.table));
        if (table == NULL || (table->side[0].serving == NULL && !rf_table_has_no_owner(table) &&
                              !check->ignored[table - check->view->tables])) {
            return rf_err_set(error, RF_QUORUM_UNAVAILABLE,
                              "this node cannot use the table %s, and does "
                              "not know its replicas: ask another node",
                              known->config.table);
        }
    }
    return rf_result(RF_OK);
}

static struct rf_result init_check(struct check *check, struct rf_exchange *exchange,
                                   struct rf_err *error)
{
    struct rf_not_ready cut_off = rf_verdict_cut_off(exchange->host);
    if (cut_off.word != NULL) {
        return rf_err_set(error, RF_STARTING, "ask another node: %s", cut_off.text);
    }
    struct rf_view *view = rf_view_take((struct rf_view *)rf_shard_view(exchange->host->shard));
    uint32_t        n = view->ring->n_members;
    *check = (struct check){.call = {.host = exchange->host,
                                     .ring = view->ring,
                                     .entries = RF_NEW_ARRAY(struct rf_roll_entry, n),
                                     .on_end = answer},
                            .exchange = exchange,
                            .view = view,
                            .ignored = RF_NEW_ARRAY(bool, view->n_tables + 1),
                            .abilities = RF_NEW_ARRAY(uint8_t, n),
                            .missed = RF_NEW_ARRAY(bool, n)};
    rf_relay_put_credentials(exchange, &check->call.credentials);
    if (check->call.entries == NULL || check->ignored == NULL || check->abilities == NULL ||
        check->missed == NULL) {
        return rf_err_set(error, RF_NO_MEMORY, "out of memory");
    }
    RF_TRY(take_query(check, error));
    return check_tables(check, error);
}

/* ---- Fetching the voters from the control thread -------------------------------------------- */

struct voters_task {
    struct rf_task task;  /* must be first */
    struct check  *check; /* owned until the roll call begins */
};

static bool find_voters(struct rf_task *task, struct rf_thread *thread)
{
    struct check *check = ((struct voters_task *)task)->check;
    check->n_voters =
        rf_map_voters(rf_control_map(thread->server->control->control), check->voters);
    return true;
}

static void call_roll(struct rf_task *task, struct rf_thread *thread)
{
    struct check *check = ((struct voters_task *)task)->check;
    (void)thread;
    ((struct voters_task *)task)->check = NULL;
    rf_roll_call_begin(&check->call);
}

static void release(struct rf_task *task)
{
    free_check(((struct voters_task *)task)->check);
}

void rf_api_can_stop(struct rf_exchange *exchange)
{
    struct voters_task *task = RF_NEW(struct voters_task);
    struct check       *check = RF_NEW(struct check);
    struct rf_thread   *thread = &exchange->host->base;
    struct rf_err       error = {.rc = RF_NO_MEMORY, .text = "out of memory"};
    if (task == NULL || check == NULL || !rf_ok(init_check(check, exchange, &error))) {
        rf_mem_free(task);
        free_check(check);
        rf_exchange_problem(exchange, error.rc, error.text, NULL);
        return;
    }
    *task =
        (struct voters_task){{.run = find_voters, .done = call_roll, .release = release}, check};
    rf_task_send(thread, thread->server->n_shards, &task->task);
}
