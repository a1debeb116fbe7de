#include "server/host/restored_rights.h"

#include <stdio.h>
#include <unistd.h>

#include "base/log.h"
#include "base/mem.h"
#include "base/text.h"
#include "format/codec.h"
#include "format/restored.h"
#include "io/clock.h"
#include "io/fs_posix.h"
#include "ring/map_rights.h"
#include "server/catalog/rights.h"
#include "server/host/apply_map.h"
#include "server/host/control_host.h"
#include "storage/file/whole_file.h"

#define CONFIRMED_HEAD "confirmed "
#define DOUBT_TICKS                                                                                \
    4u /* to wait for a confirmation, before the node deactivates everything itself */

/* Takes a line with this beginning and a number from the text. */
static bool take_number(struct rf_slice *text, const char *head, uint64_t *ret_number)
{
    size_t n = strlen(head);
    if (!rf_slice_starts_with(*text, rf_slice_str(head))) {
        return false;
    }
    const uint8_t *digits = text->data + n, *end = memchr(digits, '\n', text->size - n);
    if (end == NULL) {
        return false;
    }
    *text = rf_slice(end + 1, (size_t)(text->data + text->size - end - 1));
    return rf_slice_number(rf_slice(digits, (size_t)(end - digits)), ret_number);
}

static bool parse_file(struct rf_slice text, uint64_t *ret_restores, uint64_t *ret_confirmed)
{
    return take_number(&text, RF_RESTORED_RIGHTS_HEAD, ret_restores) &&
           (text.size == 0 || take_number(&text, CONFIRMED_HEAD, ret_confirmed)) && text.size == 0;
}

void rf_restored_rights_load(struct rf_restored_rights *self, const struct rf_node_config *config,
                             struct rf_problems *problems)
{
    char          path[RF_PATH_MAX + 32];
    struct rf_buf text = {0};
    uint64_t      restores = 0;
    if (problems->count != 0) {
        return; /* the directory may not be known */
    }
    snprintf(path, sizeof(path), "%s/" RF_RESTORED_RIGHTS_FILE, config->node.data_dir);
    if (access(path, F_OK) != 0) {
        return;
    }
    if (rf_ok(rf_whole_file_read(rf_fs_posix(), path, &text)) &&
        parse_file(rf_buf_slice(&text), &restores, &self->confirmed)) {
        self->restores = restores + 1;
    } else {
        rf_problem(
            problems,
            "%s is unreadable, corrupt or from a later release. Delete it only if `ringfort "
            "token ls` on another node shows that the restored tokens were deactivated or reviewed",
            path);
    }
    rf_buf_fini(&text);
}

/* A higher number than that of the node's snapshots proves nothing: it may come from another node's newer snapshots, together with
 * tokens that were activated and then revoked. */
static bool is_pending(const struct rf_control_host *host, const struct rf_map *map)
{
    const struct rf_restored_rights *self = &host->base.server->restored_rights;
    return self->restores != 0 && (self->confirmed == 0 || self->confirmed != rf_map_restores(map));
}

void rf_restored_rights_encode(const struct rf_control_host *host, struct rf_buf *body)
{
    const struct rf_map *map = rf_control_map(host->control);
    if (host->view != NULL && rf_map_restores(map) != 0 && !is_pending(host, map)) {
        rf_put_u64(body, RF_RESTORED_RIGHTS_REPORT_ID);
        rf_put_u64(body, rf_map_restores(map));
    }
}

/* Has a member reported that the deactivation with this number is in effect? One that waits for its own reports none. */
static bool is_reported(struct rf_control_host *host, uint64_t number)
{
    bool found = false;
    for (uint32_t i = 0; i < rf_control_n_members(host->control) && !found; i++) {
        uint64_t reported = 0;
        found = rf_reports_lag(&host->reports, rf_control_member(host->control, i),
                               RF_RESTORED_RIGHTS_REPORT_ID, &reported) &&
                reported == number;
    }
    return found;
}

static void save(const struct rf_server *server)
{
    char text[96];
    snprintf(text, sizeof(text), RF_RESTORED_RIGHTS_HEAD "%llu\n" CONFIRMED_HEAD "%llu\n",
             (unsigned long long)(server->restored_rights.restores - 1),
             (unsigned long long)server->restored_rights.confirmed);
    struct rf_result result = rf_whole_file_write(rf_fs_posix(), server->config.node.data_dir,
                                                  RF_RESTORED_RIGHTS_FILE, rf_slice_str(text));
    if (!rf_ok(result)) {
        rf_log(RF_LOG_WARN, "deactivation_not_saved",
               "why=\"%s\" text=\"cannot write " RF_RESTORED_RIGHTS_FILE "; after a restart, the "
               "node may deactivate all roles and tokens again\"",
               rf_rc_text(result.rc));
    }
}

/* Ends the wait if the map's deactivation is this node's own, or a member confirms it. Returns whether it has ended just now. */
static bool confirm(struct rf_control_host *host, const struct rf_map *map)
{
    struct rf_restored_rights *self = &host->base.server->restored_rights;
    uint64_t                   number = rf_map_restores(map);
    if (!is_pending(host, map) || number < self->restores ||
        (number != self->proposed && !is_reported(host, number))) {
        return false;
    }
    self->confirmed = number;
    self->is_requested = self->has_met_all = false;
    save(host->base.server);
    for (uint32_t i = 0; number == self->proposed && i < rf_control_n_members(host->control); i++) {
        if (rf_control_alive(host->control, i)) {
            rf_reports_hurry(host, rf_control_member(host->control, i)->node);
        }
    }
    return true;
}

void rf_restored_rights_hear(struct rf_control_host *host)
{
    if (host->view != NULL && confirm(host, rf_control_map(host->control))) {
        host->base.server->catalog.rights.digest = 0; /* the same map now gives other rights */
        rf_apply_rights(host);
    }
}

bool rf_restored_rights_follow(struct rf_control_host *host, const struct rf_map *map)
{
    struct rf_catalog *catalog = &host->base.server->catalog;
    struct rf_map      next = {0};
    if (confirm(host, map) || !is_pending(host, map)) {
        return rf_rights_follow(catalog, map);
    }
    bool good = rf_ok(rf_map_copy(map, &next)) &&
                rf_map_grant(&next, RF_RIGHTS_RESTORES, rf_slice_str("1")) == NULL &&
                rf_rights_follow(catalog, &next);
    rf_map_fini(&next);
    return good;
}

bool rf_restored_rights_defer(struct rf_control_host *host, const char *name)
{
    bool holds =
        is_pending(host, rf_control_map(host->control)) && strcmp(name, RF_RIGHTS_RESTORES) != 0;
    host->base.server->restored_rights.is_requested |= holds;
    return holds;
}

bool rf_restored_rights_defer_admission(struct rf_control_host  *host,
                                        const struct rf_message *message)
{
    char             why[320];
    struct rf_reader reader = rf_reader(message->body);
    /* The message begins with the sender's cluster id. Without a majority nothing can be agreed, and the machine's answer says so. */
    return message->kind == RF_MSG_FORM_ASK && rf_get_u64(&reader) == 0 &&
           is_pending(host, rf_control_map(host->control)) &&
           !rf_topology_lacks_majority(host, why) && rf_restored_rights_defer(host, "");
}

/* ---- The proposal ---- */

struct deactivation {
    struct rf_topology_ask    base; /* first */
    struct rf_topology_change change;
};

/* A member that is still missing may have a snapshot with a newer map, which a map agreed without it would contradict. So the proposal
 * waits for all members, unless one is up that was not restored, and which would therefore accept the tokens. */
static bool is_due(const struct rf_control_host *host)
{
    bool are_all_up = true, is_one_unrestored = false;
    for (uint32_t i = 0; i < rf_control_n_members(host->control); i++) {
        const struct rf_member *member = rf_control_member(host->control, i);
        bool                    is_up = rf_control_alive(host->control, i);
        are_all_up = are_all_up && (is_up || member->state == RF_MEMBER_LEFT);
        is_one_unrestored =
            is_one_unrestored || (is_up && member->generation < RF_RESTORED_GENERATIONS);
    }
    return are_all_up || is_one_unrestored;
}

static void end_command(struct rf_control_host *host, struct rf_topology_ask *ask)
{
    struct rf_restored_rights *self = &host->base.server->restored_rights;
    bool                       confirms = ask->changes[0].command == RF_TOPOLOGY_CONFIRM;
    self->is_asking = false;
    self->has_met_all = confirms && ask->rc == RF_OK;
    if (!confirms && ask->rc == RF_OK) {
        rf_log(
            RF_LOG_WARN, "access_deactivated",
            "text=\"the roles and tokens of the restored snapshots are inactive, because some "
            "may have been revoked since; see `ringfort token ls` and `ringfort token activate`\"");
    }
}

static void release(struct rf_task *task)
{
    rf_blob_drop(((struct deactivation *)task)->change.entry.blob);
}

/* Without memory it does nothing, and the next tick tries again. */
static void give(struct rf_control_host *host, enum rf_topology_command command)
{
    struct rf_restored_rights *self = &host->base.server->restored_rights;
    struct deactivation       *ask = RF_NEW(struct deactivation);
    char                       digits[RF_DECIMAL_SIZE];
    if (ask == NULL) {
        return;
    }
    ask->base = (struct rf_topology_ask){
        .task.release = release, .changes = &ask->change, .n_changes = 1, .write = end_command};
    ask->change.command = command;
    if (command == RF_TOPOLOGY_GRANT) {
        /* With the time, no earlier deactivation has the same number, not even one that this node's snapshots do not know. */
        uint64_t least = rf_map_restores(rf_control_map(host->control)) + 1;
        uint64_t now_ms = rf_clock_now().wall_ms;
        least = least > self->restores ? least : self->restores;
        self->proposed = least > now_ms ? least : now_ms;
        ask->change.entry =
            rf_map_entry_make(RF_RIGHTS_RESTORES, rf_slice_str(rf_decimal(digits, self->proposed)),
                              rf_slice(NULL, 0));
    }
    self->is_asking = command != RF_TOPOLOGY_GRANT || ask->change.entry.blob != NULL;
    if (!self->is_asking || rf_topology_run(&ask->base.task, &host->base)) {
        rf_task_free(&ask->base.task);
    }
}

void rf_restored_rights_tick(struct rf_control_host *host)
{
    struct rf_restored_rights *self = &host->base.server->restored_rights;
    if (self->is_asking || host->stopping || !is_pending(host, rf_control_map(host->control))) {
        return;
    }
    uint64_t number = rf_map_restores(rf_control_map(host->control));
    self->n_doubts = number == self->doubted ? self->n_doubts + (self->n_doubts < DOUBT_TICKS) : 0;
    self->doubted = number;
    if (number >= self->restores && self->n_doubts < DOUBT_TICKS) {
        return;
    }
    /* Members count as alive from the start, so is_due means something only after they have answered. */
    if (self->is_requested || (self->has_met_all && is_due(host))) {
        give(host, RF_TOPOLOGY_GRANT);
    } else if (is_due(host)) {
        give(host, RF_TOPOLOGY_CONFIRM);
    }
    self->is_requested = self->has_met_all = false;
}
