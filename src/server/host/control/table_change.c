#include "server/host/control/table_change.h"

#include <stdio.h>

#include "config/index_config.h"
#include "config/tree_text.h"
#include "core/request_id.h"
#include "io/clock.h"
#include "server/catalog/table_check.h"
#include "server/catalog/audited.h"
#include "server/host/control/peers.h"
#include "server/host/control_host.h"
#include "server/host/control/region_change.h"
#include "server/host/control/releases.h"
#include "server/host/control/restore_check.h"

/* How long to wait for a node to validate a table definition. A node that does not respond is treated as down. It gets the table later, and the health
 * report shows if it cannot serve it. */
#define ROUND_US 5000000u
#define RESEND_US 1000000u
#define NAMES_MAX 60 /* bytes of node names in an error message */

/* ---- Members of earlier releases ---- */

bool rf_table_is_readable(struct rf_control_host *host, const char *name, char ret_why[320])
{
    const struct rf_server_table *table = rf_catalog_find(&host->base.server->catalog, name);
    return table == NULL || !rf_releases_lack(host, table->def->features, ret_why);
}

/* ---- Fewer nodes than replicas ---- */

/* Returns true if the table should get a single replica, because a single node cannot meet the default quorums. Such a table keeps
 * one replica until the cluster has enough nodes for the full replication factor. */
static bool needs_one_copy(const struct rf_catalog *catalog, const struct rf_table_def *def,
                           uint32_t n_owners)
{
    const struct rf_server_table *before = rf_catalog_find(catalog, def->config.table);
    const struct rf_tree         *named = rf_tree_get(&def->document.root, "replication");
    return (named == NULL || named->n_children == 0) && !def->is_restoring &&
           (before == NULL ? n_owners == 1 : before->config.n == 1);
}

/* Parses the definition, and adapts it to a cluster with too few nodes. Returns NULL if out of memory. */
static struct rf_table_def *fit(const struct rf_catalog *catalog, struct rf_table_change *change,
                                struct rf_map_entry *entry, uint32_t n_owners)
{
    struct rf_table_def *def = rf_table_def_parse(entry->definition);
    struct rf_buf        text = {0};
    if (def == NULL || def->config.regions.n != 0 || n_owners == 0 || def->config.n <= n_owners) {
        return def;
    }
    if (!needs_one_copy(catalog, def, n_owners)) {
        snprintf(
            change->notice, sizeof(change->notice),
            "the table has %u replicas of each key, and only %u node%s data: %s until more nodes join",
            (unsigned)def->config.n, n_owners, n_owners == 1 ? " has" : "s have",
            def->config.write_quorum > n_owners  ? "writes fail"
            : def->config.read_quorum > n_owners ? "strong reads fail"
                                                 : "some replicas are missing");
        return def;
    }
    snprintf(
        change->notice, sizeof(change->notice),
        "the table has one replica of each key, because there are too few nodes; apply its file again when the cluster has %u",
        (unsigned)def->config.n);
    rf_tree_write_without(&def->document.root, "replication", &text);
    rf_buf_append_str(&text, "replication: {n: 1, write_quorum: 1, read_quorum: 1}\n");
    rf_table_def_drop(def);
    struct rf_map_entry fitted =
        text.failed ? (struct rf_map_entry){0}
                    : rf_map_entry_make(entry->name, rf_buf_slice(&text), rf_slice(NULL, 0));
    rf_buf_fini(&text);
    if (fitted.blob == NULL) {
        return NULL;
    }
    rf_blob_drop(entry->blob);
    *entry = fitted;
    change->is_fitted = true;
    return rf_table_def_parse(entry->definition);
}

/* ---- Asking the members ---- */

static void send_text(struct rf_control_host *host, uint64_t node, uint8_t verb, uint64_t round,
                      struct rf_slice text)
{
    struct rf_buf body = {0};
    rf_put_u8(&body, verb);
    rf_put_u64(&body, round);
    rf_buf_append_slice(&body, text);
    if (!body.failed) {
        rf_control_host_send(host, node,
                             &(struct rf_message){.kind = RF_MSG_RELOAD,
                                                  .request_id = RF_CONTROL_SHARD,
                                                  .body = rf_buf_slice(&body)});
    }
    rf_buf_fini(&body);
}

static void begin_round(struct rf_control_host *host, struct rf_table_change *change)
{
    change->round = host->base.server->process.number + ++host->reloads.n_rounds;
    change->until_us = rf_clock_now().mono_us + ROUND_US;
    for (uint32_t i = 0; i < rf_control_n_members(host->control); i++) {
        const struct rf_member *member = rf_control_member(host->control, i);
        if (member->node != rf_db_node(host->base.server->db) && member->state != RF_MEMBER_LEFT &&
            rf_control_alive(host->control, i)) {
            rf_put_u64(&change->awaited, member->node);
        }
    }
}

bool rf_table_change_waits(struct rf_control_host *host, struct rf_table_change *change,
                           const struct rf_map_entry *entry)
{
    uint64_t now_us = rf_clock_now().mono_us;
    if (now_us >= change->until_us) {
        rf_buf_clear(&change->awaited);
    } else if (now_us >= change->resend_us) {
        change->resend_us = now_us + RESEND_US;
        for (size_t at = 0; at < change->awaited.size; at += 8) {
            send_text(host, rf_load_le(change->awaited.data + at, 8), RF_TABLE_QUESTION,
                      change->round, entry->definition);
        }
    }
    return change->awaited.size != 0;
}

static void take_answer(struct rf_control_host *host, struct rf_table_change *change, uint64_t from,
                        struct rf_slice why)
{
    struct rf_buf *awaited = &change->awaited;
    size_t         at = 0;
    while (at < awaited->size && rf_load_le(awaited->data + at, 8) != from) {
        at += 8;
    }
    if (at == awaited->size) {
        return;
    }
    awaited->size -= 8;
    memmove(awaited->data + at, awaited->data + awaited->size, 8);
    if (why.size == 0) {
        return;
    }
    const struct rf_map_member *member = rf_map_find(rf_control_map(host->control), from);
    change->n_owners += member != NULL && member->state != RF_MEMBER_JOINING;
    if (change->why[0] == 0) {
        snprintf(change->why, sizeof(change->why), "%.*s", (int)why.size, (const char *)why.data);
    } else {
        rf_buf_append_str(&change->refusers, ", ");
    }
    rf_buf_append_str(&change->refusers, rf_control_host_name(host, from));
}

void rf_table_change_take(struct rf_control_host *host, uint64_t from, uint8_t verb,
                          struct rf_reader *body)
{
    uint64_t round = rf_get_u64(body);
    if (body->bad || body->rest.size > RF_TABLE_TEXT_MAX) {
        return;
    }
    if (verb == RF_TABLE_QUESTION) {
        char                 why[320] = "out of memory";
        struct rf_table_def *def = rf_table_def_parse(body->rest);
        bool can = def != NULL && rf_table_can_serve(&host->base.server->catalog, def, why);
        rf_table_def_drop(def);
        send_text(host, from, RF_TABLE_ANSWER, round, rf_slice_str(can ? "" : why));
        return;
    }
    for (struct rf_topology_ask *ask = host->topology.asks; ask != NULL; ask = ask->next) {
        if (ask->table.round == round) {
            take_answer(host, &ask->table, from, body->rest);
        }
    }
}

/* Returns true if the cluster can serve the table although some nodes have rejected it. A node that lacks a plugin forwards its
 * requests, which works as long as the other nodes form a quorum. A table with hooks is not served, because no other node can run
 * that node's hooks. */
static bool is_served(struct rf_table_change *change, const struct rf_table_config *config,
                      uint32_t n_owners, char ret_why[320])
{
    int64_t copies = config->n < n_owners ? config->n : n_owners;
    int64_t quorum =
        config->write_quorum > config->read_quorum ? config->write_quorum : config->read_quorum;
    if (config->regions.n != 0) {
        copies = rf_regions_smallest_set(&config->regions);
        quorum = copies / 2 + 1;
    }
    bool is_cut = change->refusers.size > NAMES_MAX;
    if (change->refusers.size == 0) {
        return true;
    }
    bool does =
        config->n_hooks == 0 && (change->n_owners == 0 || copies - change->n_owners >= quorum);
    snprintf(does ? change->notice : ret_why, 320, "%.*s%s cannot serve the table: %.230s",
             is_cut ? NAMES_MAX : (int)change->refusers.size, (const char *)change->refusers.data,
             is_cut ? "..." : "", change->why);
    return does;
}

/* ---- All checks ---- */

static bool evades_audit(const struct rf_control_host *host, const struct rf_table_def *def,
                         char ret_why[320])
{
    const struct rf_server       *server = host->base.server;
    const struct rf_server_table *before = rf_catalog_find(&server->catalog, def->config.table);
    return rf_audit_is_evaded(&rf_server_config(server)->audit,
                              before == NULL ? NULL : &before->config, &def->config, ret_why);
}

enum rf_rc rf_table_change_check(struct rf_control_host *host, struct rf_table_change *change,
                                 struct rf_map_entry *entry, uint32_t n_owners,
                                 struct rf_map_command *ret_command, char ret_why[320])
{
    struct rf_catalog   *catalog = &host->base.server->catalog;
    struct rf_table_def *def = fit(catalog, change, entry, n_owners);
    enum rf_rc rc = def == NULL
                        ? RF_NO_MEMORY
                        : rf_table_check(catalog, entry, def, n_owners, ret_command, ret_why);
    if (rc == RF_OK &&
        ((ret_command->command == RF_TOPOLOGY_RESHAPE &&
          (!rf_table_is_readable(host, entry->name, ret_why) ||
           rf_region_blocks_step(host, &def->config, ret_why))) ||
         rf_releases_lack(host, def->features, ret_why) ||
         rf_region_lacks_room(host, &def->config, ret_why) ||
         (def->is_restoring && rf_catalog_find(catalog, entry->name) == NULL &&
          rf_restore_lacks_nodes(host, def, ret_why)) ||
         evades_audit(host, def, ret_why) || !is_served(change, &def->config, n_owners, ret_why))) {
        rf_blob_drop(ret_command->entry.blob);
        ret_command->entry = (struct rf_map_entry){0};
        rc = RF_CONFLICT;
    }
    if (rc == RF_OK && change->notice[0] == 0 &&
        !rf_indexes_config_warn(&def->config, n_owners, change->notice)) {
        (void)rf_region_is_vital(&def->config, change->notice);
    }
    if (rc == RF_OK && change->round == 0 && rf_table_changes_plugins(catalog, def)) {
        begin_round(host, change);
    }
    rf_table_def_drop(def);
    return rc;
}

void rf_table_change_fini(struct rf_table_change *change)
{
    rf_buf_fini(&change->awaited);
    rf_buf_fini(&change->refusers);
}
