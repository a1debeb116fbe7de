/* Changes of what the cluster's map carries for all nodes: definitions of tables, roles and tokens. */
#include "base/assert.h"
#include "base/mem.h"
#include "http/json.h"
#include "server/api/admin/admin.h"
#include "server/catalog/rights.h"
#include "server/host/control_host.h"

#define CHANGES 2u /* the definition, and the confirmation by the other nodes */

struct change_ask {
    struct rf_topology_ask base; /* first */
    struct rf_exchange    *exchange;
    uint16_t               status; /* of the answer when all live nodes use the change */
    bool                   late;   /* not every one does yet */
    struct rf_buf          members;
};

/* On the control thread, at the end. The members have agreed when only the confirmation is missing. */
static void end_change(struct rf_control_host *host, struct rf_topology_ask *base)
{
    struct change_ask *ask = (struct change_ask *)base;
    (void)host;
    if (base->rc != RF_OK && base->n_given == CHANGES) {
        base->rc = RF_OK;
        ask->late = true;
    }
}

static void reply(struct rf_task *task, struct rf_thread *thread)
{
    struct change_ask *ask = (struct change_ask *)task;
    struct rf_buf      body = {0};
    (void)thread;
    if (ask->base.rc != RF_OK) {
        rf_exchange_problem(ask->exchange, ask->base.rc,
                            ask->base.why[0] == 0 ? NULL : ask->base.why, NULL);
        return;
    }
    rf_json_open(&body, NULL, "{");
    rf_buf_append_slice(&body, rf_buf_slice(&ask->members));
    body.failed = body.failed || ask->members.failed;
    bool open = !ask->base.dry_run && (ask->late || ask->base.moves);
    rf_json_text(&body, "state",
                 ask->base.dry_run ? "checked"
                 : ask->base.moves ? "moving"
                 : ask->late       ? "spreading"
                                   : "done");
    if (ask->base.table.notice[0] != 0) {
        rf_json_text(&body, "notice", ask->base.table.notice);
    }
    if (ask->base.table.is_fitted) {
        rf_json_name(&body, "definition");
        rf_json_string(&body, ask->base.changes[0].entry.definition);
    }
    rf_json_close(&body, "}");
    rf_exchange_json(ask->exchange, open ? 202 : ask->status, &body);
}

static void release(struct rf_task *task)
{
    struct change_ask *ask = (struct change_ask *)task;
    rf_buf_fini(&ask->members);
    rf_table_change_fini(&ask->base.table);
    rf_blob_drop(ask->base.changes[0].entry.blob);
    rf_mem_free(ask->base.changes);
}

/* Would the request's precondition fail if its table, role or token did or did not exist? */
static bool rules_out(const struct rf_exchange *exchange, bool exists)
{
    return exchange->route->exists != NULL &&
           rf_precondition_evaluate(exchange->precondition, exists, rf_slice_str("")) !=
               RF_PRECONDITION_HOLDS;
}

/* @param entry its reference is taken over; all zero if there was no memory for it */
static void send_change(struct rf_exchange *exchange, enum rf_topology_command command,
                        struct rf_map_entry entry, uint16_t status, struct rf_buf *members,
                        bool dry_run)
{
    struct change_ask         *ask = RF_NEW(struct change_ask);
    struct rf_topology_change *changes = RF_NEW_ARRAY(struct rf_topology_change, CHANGES);
    if (ask == NULL || changes == NULL || entry.blob == NULL) {
        rf_mem_free(ask);
        rf_mem_free(changes);
        rf_blob_drop(entry.blob);
        rf_buf_fini(members);
        rf_exchange_problem(exchange, RF_NO_MEMORY, NULL, NULL);
        return;
    }
    changes[0] = (struct rf_topology_change){.command = command, .entry = entry};
    changes[1] = (struct rf_topology_change){.command = RF_TOPOLOGY_CONFIRM};
    *ask = (struct change_ask){
        .base = {.task = {.run = rf_topology_run, .done = reply, .release = release},
                 .changes = changes,
                 .n_changes = CHANGES,
                 .dry_run = dry_run,
                 .must_be_new = rules_out(exchange, true),
                 .must_exist = rules_out(exchange, false),
                 .write = end_change},
        .exchange = exchange,
        .status = status,
        .members = *members,
    };
    *members = (struct rf_buf){0};
    struct rf_thread *thread = &exchange->host->base;
    rf_task_send(thread, thread->server->n_shards, &ask->base.task);
}

void rf_api_change(struct rf_exchange *exchange, enum rf_topology_command command, const char *name,
                   struct rf_slice text, uint16_t status, struct rf_buf *members)
{
    send_change(exchange, command, rf_map_entry_make(name, text, rf_slice(NULL, 0)), status,
                members, false);
}

void rf_api_replace_token(struct rf_exchange *exchange, const struct rf_token *before,
                          const struct rf_token *after, struct rf_buf *members)
{
    send_change(exchange, RF_TOPOLOGY_GRANT, rf_rights_replace_token(before, after), 200, members,
                false);
}

void rf_api_check_definition(struct rf_exchange *exchange, const char *name, struct rf_slice text)
{
    struct rf_buf members = {0};
    rf_json_text(&members, "name", name);
    send_change(exchange, RF_TOPOLOGY_DEFINE, rf_map_entry_make(name, text, rf_slice(NULL, 0)), 200,
                &members, true);
}
