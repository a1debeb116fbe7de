#include "cli/backup/target.h"

#include "base/hash.h"
#include "cli/backup/ask.h"
#include "http/client.h"

#define TRIES 20u /* attempts at a table change that parallel restores (--share) race for */
#define TURN_US 300000u
#define PAUSE_MAX_US 1000000u

/* Sends a request about a table.
 * @param call its `target` is the part of the path after the table's name, or NULL */
static bool ask_table(struct rf_worker *worker, const char *name, struct rf_http_call call)
{
    char path[128];
    snprintf(path, sizeof(path), RF_TABLES_PATH "%s%s", name,
             call.target == NULL ? "" : call.target);
    call.target = path;
    return rf_ask(worker, (struct rf_node_request){.call = call});
}

static bool send_definition(struct rf_worker *worker, const struct rf_target *target,
                            const char *name, const struct rf_restoring *restoring,
                            struct rf_http_call call)
{
    struct rf_buf             text = {0};
    struct rf_definition_edit edit = {name, target->copies, restoring, target->keeps_regions,
                                      &target->origins};
    rf_definition_write(&target->definition, &edit, &text);
    worker->client.result.status = 0;
    call.body = rf_buf_slice(&text);
    bool good = text.failed ? RF_FAIL_NO_MEMORY(&worker->error) : ask_table(worker, name, call);
    rf_buf_fini(&text);
    return good;
}

bool rf_target_look(struct rf_worker *worker, struct rf_target *target)
{
    struct rf_definition present = {0};
    target->state = RF_TARGET_ABSENT;
    if (!ask_table(worker, target->name, (struct rf_http_call){.method = "GET"})) {
        return worker->client.result.status == 404;
    }
    json_t *table = rf_ask_answer(worker);
    bool    restoring = json_object_get(table, "restoring") != NULL;
    bool good = table != NULL &&
                (!restoring ||
                 rf_definition_parse(rf_cli_text(table, "definition"), &present, &worker->error));
    target->incarnation = rf_member_u64(table, "incarnation");
    target->present = present.config.restoring;
    target->present_text = rf_hash64(rf_slice_str(rf_cli_text(table, "definition")), 0);
    target->present_copies = present.config.n;
    target->present_has_regions = present.config.regions.n != 0;
    target->present_has_origins = present.config.restored_from.n != 0;
    target->state = !restoring ? RF_TARGET_OPEN
                    : strcmp(target->present.source, target->restoring.source) == 0
                        ? RF_TARGET_OURS
                        : RF_TARGET_STRANGER;
    rf_definition_fini(&present);
    json_decref(table);
    return good;
}

bool rf_target_continues(const struct rf_target *target)
{
    struct rf_buf text = {0};
    rf_definition_write(&target->definition,
                        &(struct rf_definition_edit){target->name, target->copies, &target->present,
                                                     target->keeps_regions, &target->origins},
                        &text);
    bool same = rf_hash64(rf_buf_slice(&text), 0) == target->present_text;
    rf_buf_fini(&text);
    return same;
}

/* Validates the definition under an unused trial name, because the table to be replaced may still exist. The real name is added to the trial's
 * `restored_from` (the tables whose audit settings it inherits). The node then checks auditing correctly, even if a proxy sent rf_target_look to another
 * node. */
bool rf_target_check(struct rf_worker *worker, const struct rf_target *target, bool takes_origins)
{
    char             name[64];
    struct rf_target trial = *target;
    if (takes_origins && trial.origins.n < RF_ADDRESSES_MAX) {
        snprintf(trial.origins.list[trial.origins.n++], sizeof(trial.origins.list[0]), "%s",
                 target->name);
    }
    rf_restoring_trial_name(&target->restoring, name);
    return send_definition(worker, &trial, name, &target->restoring,
                           (struct rf_http_call){.method = "POST", .target = "/check"});
}

static bool list_first_item(struct rf_worker *worker, const struct rf_target *target,
                            bool *ret_empty)
{
    json_t *page = NULL;
    do {
        struct rf_buf path = {0};
        rf_buf_printf(&path, "/api/v1/tables/%s/items?limit=1%s", target->name,
                      page == NULL ? "" : "&cursor=");
        rf_http_encode(&path, rf_slice_str(page == NULL ? "" : rf_cli_text(page, "cursor")));
        rf_buf_append(&path, "", 1);
        json_decref(page);
        bool got = path.failed ? RF_FAIL_NO_MEMORY(&worker->error)
                               : rf_ask_get(worker, (const char *)path.data);
        page = got ? rf_ask_answer(worker) : NULL;
        rf_buf_fini(&path);
        json_t *items = json_object_get(page, "items");
        *ret_empty = json_is_array(items) && json_array_size(items) == 0;
    } while (*ret_empty && json_object_get(page, "cursor") != NULL);
    bool good = page != NULL;
    json_decref(page);
    return good;
}

bool rf_target_is_empty(struct rf_worker *worker, struct rf_target *target, bool *ret_empty)
{
    if (list_first_item(worker, target, ret_empty)) {
        return true;
    }
    struct rf_err cause = worker->error;
    *ret_empty = rf_target_look(worker, target) &&
                 (target->state == RF_TARGET_ABSENT || target->state == RF_TARGET_OURS);
    worker->error = cause;
    return *ret_empty;
}

/* True if the change lost against a concurrent one and may be retried. Backs off before it returns. */
static bool may_try_again(struct rf_worker *worker, uint32_t tries)
{
    return (worker->client.result.status == 409 || worker->client.result.status == 412) &&
           tries < TRIES && rf_pool_sleep(worker, rf_backoff_us(tries, 0, PAUSE_MAX_US));
}

/* Drops the existing table. Without --replace it must still be empty, because clients may have written to it since the plan was made. */
static bool drop(struct rf_worker *worker, struct rf_target *target)
{
    bool empty = worker->pool->options->replace;
    if (!empty && !rf_target_is_empty(worker, target, &empty)) {
        return false;
    }
    if (!empty) {
        return RF_FAIL(&worker->error, RF_CONFLICT,
                       "it has received items in the meantime; --replace drops them");
    }
    return target->state == RF_TARGET_ABSENT || target->state == RF_TARGET_OURS ||
           ask_table(worker, target->name, (struct rf_http_call){.method = "DELETE"}) ||
           worker->client.result.status == 404;
}

bool rf_target_begin(struct rf_worker *worker, struct rf_target *target)
{
    bool     replaces = target->state == RF_TARGET_OPEN || target->state == RF_TARGET_STRANGER;
    uint64_t in_the_way = replaces ? target->incarnation : 0;
    /* Stagger the processes of a restore (--share) that start together. Otherwise one might drop the table that another has just created, and make that
     * one fail. */
    if (!rf_pool_sleep(worker,
                       replaces ? (uint64_t)(worker->pool->options->share - 1) * TURN_US : 0)) {
        return false;
    }
    for (uint32_t tries = 1; rf_target_look(worker, target); tries++) {
        if (target->state == RF_TARGET_OURS) {
            target->restoring = target->present;
            return true;
        }
        if (target->state != RF_TARGET_ABSENT && target->incarnation != in_the_way) {
            return RF_FAIL(&worker->error, RF_CONFLICT,
                           "somebody has just created a table of this name");
        }
        bool done = target->state == RF_TARGET_ABSENT
                        ? send_definition(worker, target, target->name, &target->restoring,
                                          (struct rf_http_call){.method = "PUT"})
                        : drop(worker, target);
        if (done && tries >= TRIES) {
            return RF_FAIL(&worker->error, RF_CONFLICT,
                           "the nodes do not agree on whether the table exists");
        }
        if (!done && !may_try_again(worker, tries)) {
            return false;
        }
    }
    return false;
}

/* Looks the table up again, and fails unless it is still the one that the restore began with. Another process of the restore (--share) may have opened
 * it to clients. */
static bool look_again(struct rf_worker *worker, struct rf_target *target)
{
    uint64_t incarnation = target->incarnation;
    return rf_target_look(worker, target) &&
           ((target->state != RF_TARGET_ABSENT && target->incarnation == incarnation) ||
            RF_FAIL(&worker->error, RF_CONFLICT, "it was dropped during its restore"));
}

/* Merges this process's restore progress with the progress saved in the cluster. Returns true if the cluster lacks some of it. */
static bool join(struct rf_worker *worker, struct rf_target *target)
{
    bool more = strcmp(target->restoring.tables, target->present.tables) != 0;
    memcpy(target->present.tables, target->restoring.tables, sizeof(target->present.tables));
    pthread_mutex_lock(&worker->pool->lock);
    for (uint32_t s = 0; s < target->restoring.n_slices; s++) {
        uint32_t *own = &target->restoring.done[s], *present = &target->present.done[s];
        more = more || *own > *present;
        *own = *present = *own > *present ? *own : *present;
    }
    target->unsaved = false;
    pthread_mutex_unlock(&worker->pool->lock);
    return more;
}

/* Saves the progress, or opens the table. The PUT is conditional, because otherwise it would recreate a dropped table, empty. */
static bool redefine(struct rf_worker *worker, struct rf_target *target, bool opens)
{
    struct rf_http_call put = {.method = "PUT", .if_match = "*"};
    for (uint32_t tries = 1; look_again(worker, target); tries++) {
        if (target->state == RF_TARGET_OPEN || (!opens && !join(worker, target)) ||
            send_definition(worker, target, target->name, opens ? NULL : &target->present, put)) {
            target->state = opens ? RF_TARGET_OPEN : target->state;
            return true;
        }
        if (!may_try_again(worker, tries)) {
            break;
        }
    }
    return false;
}

bool rf_target_save(struct rf_worker *worker, struct rf_target *target)
{
    return redefine(worker, target, false);
}

bool rf_target_open(struct rf_worker *worker, struct rf_target *target)
{
    return redefine(worker, target, true);
}
