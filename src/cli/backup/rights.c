#include "cli/backup/rights.h"

#include <stdlib.h>

#include "base/name.h"
#include "cli/backup/ask.h"
#include "cli/backup/manifest.h"
#include "http/client.h"

#define TRIES 5u /* while other shares restore the same ones */

/* A role or token without these members, which say what it is called and where it was defined. */
static json_t *content_of(json_t *right)
{
    json_t *content = json_copy(right);
    json_object_del(content, "name");
    json_object_del(content, "id");
    json_object_del(content, "source");
    return content;
}

static bool are_equal(json_t *one, json_t *other)
{
    json_t *a = content_of(one), *b = content_of(other);
    bool    equal = json_equal(a, b) != 0;
    json_decref(a);
    json_decref(b);
    return equal;
}

static json_t *find_same(const json_t *list, const json_t *right, const char *member)
{
    for (size_t i = 0; i < json_array_size(list); i++) {
        if (rf_same_member(json_array_get(list, i), right, member)) {
            return json_array_get(list, i);
        }
    }
    return NULL;
}

/* RF_OK; RF_INVALID_VALUE after a notice: the cluster refuses it, which must not keep the tables closed; RF_IO_ERROR.
 * @param insists a conflict is a failure, which may end with another try */
static enum rf_rc put(struct rf_worker *worker, const char *kind, const char *name, json_t *right,
                      bool insists)
{
    struct rf_buf path = {0};
    json_t       *content = content_of(right);
    char         *body = json_dumps(content, JSON_COMPACT);
    rf_buf_printf(&path, "/admin/v1/%ss/", kind);
    rf_http_encode(&path, rf_slice_str(name));
    rf_buf_append(&path, "", 1);
    bool good =
        body == NULL || path.failed
            ? RF_FAIL_NO_MEMORY(&worker->error)
            : rf_ask(worker, (struct rf_node_request){.call = {"PUT", (const char *)path.data,
                                                               .body = rf_slice_str(body)}});
    bool refused = !good && (worker->client.result.status == 422 ||
                             (worker->client.result.status == 409 && !insists));
    if (refused) {
        rf_notice("the %s %s is not restored: %s", kind, name, worker->error.text);
    } else if (!good) {
        rf_err_wrap(&worker->error, "%s %s", kind, name);
    }
    free(body);
    json_decref(content);
    rf_buf_fini(&path);
    return good ? RF_OK : refused ? RF_INVALID_VALUE : RF_IO_ERROR;
}

/* A token of the cluster needs a role of the cluster, so an equal one that is only in a tokens file is not enough. */
static bool restore_roles(struct rf_worker *worker, const json_t *saved, const json_t *present,
                          json_t *restored, bool insists)
{
    for (size_t i = 0; i < json_array_size(saved); i++) {
        json_t     *role = json_array_get(saved, i);
        json_t     *same = find_same(present, role, "name");
        const char *name = rf_cli_text(role, "name");
        if (same != NULL && !are_equal(same, role)) {
            rf_notice("the cluster has another role %s, which stays as it is", name);
            continue;
        }
        bool       lacks = same == NULL || (!rf_same_member(same, role, "source") &&
                                      strcmp(rf_cli_text(same, "source"), "file") == 0);
        enum rf_rc rc = lacks ? put(worker, "role", name, role, insists) : RF_OK;
        if (rc == RF_IO_ERROR) {
            return false;
        }
        if (rc == RF_OK) {
            json_array_append_new(restored, json_string(name));
        }
    }
    return true;
}

/* Why the token is left out; NULL: it is not. With another role of the same name it would have other rights than it had. */
static const char *obstacle(json_t *token, const json_t *catalog, const json_t *inventory)
{
    const char *name = rf_cli_text(token, "role");
    json_t     *saved = rf_find_named(json_object_get(catalog, "roles"), name);
    json_t     *present = rf_find_named(json_object_get(inventory, "roles"), name);
    if (!rf_name_check(rf_cli_text(token, "id"))) {
        return "only a tokens file can have such a name";
    }
    if (find_same(json_object_get(inventory, "tokens"), token, "id") != NULL) {
        return "the cluster has another one of this name";
    }
    if (present != NULL && !are_equal(saved, present)) {
        return "the cluster has another role under the name of its role";
    }
    return strcmp(rf_cli_text(present, "source"), "file") == 0 &&
                   rf_same_member(saved, present, "source")
               ? "its role is in the tokens file, and it is not"
               : NULL;
}

static bool restore_tokens(struct rf_worker *worker, const json_t *catalog, const json_t *inventory,
                           json_t *restored, bool insists)
{
    json_t *saved = json_object_get(catalog, "tokens");
    for (size_t i = 0; i < json_array_size(saved); i++) {
        json_t     *token = json_array_get(saved, i);
        const char *id = rf_cli_text(token, "id");
        bool lacks = find_same(json_object_get(inventory, "tokens"), token, "sha256") == NULL;
        const char *why = lacks ? obstacle(token, catalog, inventory) : NULL;
        if (why != NULL) {
            rf_notice("the token %s is not restored: %s", id, why);
            continue;
        }
        enum rf_rc rc = lacks ? put(worker, "token", id, token, insists) : RF_OK;
        if (rc == RF_IO_ERROR) {
            return false;
        }
        if (rc == RF_OK) {
            json_array_append_new(restored, json_string(id));
        }
    }
    return true;
}

bool rf_rights_restore(struct rf_worker *worker, const json_t *catalog, json_t *report)
{
    for (uint32_t tries = 1;; tries++) {
        json_t *inventory = rf_ask_inventory(worker);
        json_t *roles = json_array(), *tokens = json_array();
        bool    good = inventory != NULL &&
                    restore_roles(worker, json_object_get(catalog, "roles"),
                                  json_object_get(inventory, "roles"), roles, tries < TRIES) &&
                    restore_tokens(worker, catalog, inventory, tokens, tries < TRIES);
        json_object_set_new(report, "roles", roles);
        json_object_set_new(report, "tokens", tokens);
        json_decref(inventory);
        if (good || worker->client.result.status != 409 || tries == TRIES ||
            !rf_pool_sleep(worker, rf_rng_below(&worker->rng, 1000000))) {
            return good;
        }
    }
}
