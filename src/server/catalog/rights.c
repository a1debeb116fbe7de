#include "server/catalog/rights.h"

#include <jansson.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/assert.h"
#include "base/hex.h"
#include "base/log.h"
#include "base/mem.h"
#include "config/spelling.h"
#include "http/json.h"
#include "io/clock.h"
#include "ring/map_rights.h"

/* ---- Both sources ------------------------------------------------------------------------- */

/* Limits go on where they were: a new token must not open the door for a moment. */
static void set_rates(const struct rf_rights *rights, struct rf_auth *auth)
{
    for (uint32_t i = 0; i < rf_auth_n_roles(auth); i++) {
        const struct rf_role *role = rf_auth_role(auth, i);
        const struct rf_role *before =
            rights->auth == NULL ? NULL : rf_tokens_role(&rights->auth->tokens, role->name);
        struct rf_rate *rate = &auth->rates[i];
        if (before != NULL) {
            struct rf_rate *last = rf_auth_rate(rights->auth, before);
            atomic_store(&rate->interval_ns, atomic_load(&last->interval_ns));
            atomic_store(&rate->due_ns, atomic_load(&last->due_ns));
            atomic_store(&rate->limit, atomic_load(&last->limit));
        }
        int64_t limit = role->requests_per_second != 0 ? role->requests_per_second
                                                       : rights->requests_per_second;
        rf_rate_set_limit(rate, (uint64_t)limit, rf_clock_now().mono_us * 1000);
    }
}

/* The list has three strings for each entry, each with its terminator: kind, name and JSON object. */
#define HIDING_ROLE "hiding"

bool rf_inactive_next(const struct rf_auth *auth, size_t *offset, struct rf_inactive *ret_entry)
{
    if (auth->inactive == NULL || *offset == auth->inactive->size) {
        return false;
    }
    const char *kind = (const char *)auth->inactive->data + *offset;
    const char *name = kind + strlen(kind) + 1;
    const char *json = name + strlen(name) + 1;
    *offset += (size_t)(json - kind) + strlen(json) + 1;
    *ret_entry = (struct rf_inactive){.is_token = strcmp(kind, RF_RIGHTS_TOKEN) == 0,
                                      .hides = strcmp(kind, HIDING_ROLE) == 0,
                                      .name = name,
                                      .json = json};
    return true;
}

/* A role of the cluster hides the one of its name in the tokens file. That must not end when a restore from snapshots deactivates it,
 * because the file's role may be wider. */
static void hide_file_roles(struct rf_auth *auth)
{
    struct rf_tokens  *tokens = &auth->tokens;
    struct rf_inactive entry;
    for (size_t offset = 0; rf_inactive_next(auth, &offset, &entry);) {
        uint32_t n_kept = 0;
        for (uint32_t i = 0; i < tokens->n_roles; i++) {
            if (!entry.hides || strcmp(entry.name, tokens->roles[i].name) != 0) {
                tokens->roles[n_kept++] = tokens->roles[i];
            }
        }
        tokens->n_roles = n_kept;
    }
}

/* @param inactive borrowed; may be NULL */
static bool join(struct rf_catalog *catalog, struct rf_blob *inactive)
{
    struct rf_rights *rights = &catalog->rights;
    struct rf_auth   *auth = rf_auth_new(catalog->config->auth.none);
    if (auth == NULL) {
        return false;
    }
    auth->tokens = rights->cluster;
    auth->confirmed_ms = rights->confirmed_ms;
    auth->inactive = inactive == NULL ? NULL : rf_blob_take(inactive);
    if (!rf_tokens_add(&auth->tokens, &rights->file)) {
        rf_log(
            RF_LOG_ERROR, "too_many_tokens",
            "text=\"the tokens file and the cluster have more than %u tokens or %u roles together; "
            "the last ones of the file are not in use\"",
            RF_TOKENS_MAX, RF_ROLES_MAX);
    }
    hide_file_roles(auth);
    rf_assert(auth->tokens.n <= RF_TOKENS_MAX && auth->tokens.n_roles <= RF_ROLES_MAX);
    rf_auth_seal(auth);
    set_rates(rights, auth);
    rf_auth_drop(rights->auth);
    rights->auth = auth;
    return true;
}

bool rf_rights_join(struct rf_catalog *catalog)
{
    return join(catalog, catalog->rights.auth == NULL ? NULL : catalog->rights.auth->inactive);
}

/* ---- Texts -------------------------------------------------------------------------------- */

/* The part of a name behind `kind`; NULL: it is of another kind. */
static const char *name_of(const char *name, const char *kind)
{
    size_t n = strlen(kind);
    return strncmp(name, kind, n) == 0 ? name + n : NULL;
}

/* Reads one right as a tokens file of its own, so that a wrong text harms no other right. It ends with a line, so that no comment hides
 * the bracket. Adds to the tokens. RF_OK, RF_CONFIG_INVALID, RF_NO_MEMORY. */
static enum rf_rc take_right(const char *name, struct rf_slice text, struct rf_tokens *tokens,
                             struct rf_problems *problems)
{
    const char   *role = name_of(name, RF_RIGHTS_ROLE);
    struct rf_buf file = {0};
    enum rf_rc    rc = RF_NO_MEMORY;
    rf_buf_append_str(&file, role != NULL ? "tokens: []\nroles: {\"" : "tokens: [");
    rf_buf_append_str(&file, role != NULL ? role : "");
    rf_buf_append_str(&file, role != NULL ? "\": " : "");
    rf_buf_append_slice(&file, text);
    rf_buf_append_str(&file, role != NULL ? "\n}\n" : "\n]\n");
    if (!file.failed) {
        rc = rf_tokens_parse(name, rf_buf_slice(&file), tokens, problems).rc;
    }
    rf_buf_fini(&file);
    return rc;
}

enum rf_rc rf_rights_parse(const char *name, struct rf_slice text, struct rf_role *ret_role,
                           char ret_why[256])
{
    char               full[RF_RIGHT_NAME_MAX + 1];
    struct rf_tokens  *tokens = RF_NEW(struct rf_tokens);
    struct rf_problems problems = {0};
    enum rf_rc         rc = RF_NO_MEMORY;
    snprintf(full, sizeof(full), RF_RIGHTS_ROLE "%s", name);
    snprintf(ret_why, 256, "out of memory");
    if (tokens != NULL) {
        rc = take_right(full, text, tokens, &problems);
    }
    if (rc == RF_OK && tokens->n_roles == 1 && tokens->n == 0) {
        *ret_role = tokens->roles[0];
    } else if (rc != RF_NO_MEMORY) {
        rc = RF_INVALID_VALUE;
        snprintf(ret_why, 256, "%.250s",
                 problems.n_list == 0 ? "the text has more than a role" : problems.list[0].message);
    }
    rf_mem_free(tokens);
    rf_problems_fini(&problems);
    return rc;
}

static void put_hash(struct rf_buf *text, const char *member, const uint8_t hash[32])
{
    char digits[65];
    rf_hex_write(hash, 32, digits);
    rf_json_text(text, member, digits);
}

void rf_rights_put_time(struct rf_buf *text, const char *member, uint64_t ms)
{
    char time[32];
    rf_spelling_write_instant((int64_t)ms, time);
    rf_json_text(text, member, time);
}

void rf_rights_put_token(struct rf_buf *text, const struct rf_token *token)
{
    rf_json_open(text, NULL, "{");
    rf_json_text(text, "id", token->id);
    rf_json_text(text, "role", token->role);
    put_hash(text, "sha256", token->sha256);
    if (token->expires_ms != RF_TOKEN_LASTS) {
        rf_rights_put_time(text, "expires", token->expires_ms);
    }
    if (token->created_ms != 0) {
        rf_rights_put_time(text, "created", token->created_ms);
    }
    if (token->previous_expires_ms != 0) {
        put_hash(text, "previous_sha256", token->previous_sha256);
        rf_rights_put_time(text, "previous_expires", token->previous_expires_ms);
    }
    rf_json_close(text, "}");
}

/* ---- Changes ------------------------------------------------------------------------------ */

/* The role in the text of a token. False: it has none, or there is no memory. */
static bool role_of(struct rf_slice text, char ret_role[RF_NAME_MAX + 1])
{
    json_t     *root = json_loadb((const char *)text.data, text.size, 0, NULL);
    const char *role = json_string_value(json_object_get(root, "role"));
    snprintf(ret_role, RF_NAME_MAX + 1, "%s", role == NULL ? "" : role);
    json_decref(root);
    return ret_role[0] != 0;
}

/* The name of a token in the map with this role; NULL: there is none. @param kind the prefix of active or of inactive tokens */
static const char *user_of(const struct rf_map *map, const char *kind, const char *role)
{
    char other[RF_NAME_MAX + 1];
    for (uint32_t i = 0; i < map->n_rights; i++) {
        const struct rf_map_right *right = &map->rights[i];
        const char                *id = name_of(right->name, kind);
        if (id != NULL && role_of(rf_slice(right->text->data, right->text->size), other) &&
            strcmp(other, role) == 0) {
            return id;
        }
    }
    return NULL;
}

static uint32_t count(const struct rf_map *map, const char *kind)
{
    uint32_t n = 0;
    for (uint32_t i = 0; i < map->n_rights; i++) {
        n += name_of(map->rights[i].name, kind) != NULL;
    }
    return n;
}

static enum rf_rc check_role(const struct rf_map *map, const char *name, bool known, bool removed,
                             char ret_why[320])
{
    /* A token may have lost its role when both were changed at the same time: a new role must not bring it back. */
    const char *user = removed || !known ? user_of(map, RF_RIGHTS_TOKEN, name) : NULL;
    if (removed && !known) {
        snprintf(ret_why, 320, "the cluster has no role '%s'", name);
        return RF_NOT_FOUND;
    }
    if (user != NULL) {
        snprintf(ret_why, 320, "the token '%s' has this role: revoke it first", user);
        return RF_CONFLICT;
    }
    if (!known && count(map, RF_RIGHTS_ROLE) >= RF_RIGHTS_ROLES_MAX) {
        snprintf(ret_why, 320, "the cluster has %u roles, and cannot have more",
                 RF_RIGHTS_ROLES_MAX);
        return RF_CONFLICT;
    }
    return RF_OK;
}

static bool in_file(const struct rf_tokens *file, const char *id)
{
    for (uint32_t i = 0; i < file->n; i++) {
        if (strcmp(file->list[i].id, id) == 0) {
            return true;
        }
    }
    return false;
}

static enum rf_rc check_token(const struct rf_map *map, const char *id, bool known,
                              struct rf_slice text, char ret_why[320])
{
    static const struct rf_tokens none;
    char                          role[RF_NAME_MAX + 1], full[RF_RIGHT_NAME_MAX + 1];
    bool                          has_role = role_of(text, role);
    snprintf(full, sizeof(full), RF_RIGHTS_ROLE "%s", role);
    if (!has_role || (rf_map_right_digest(map, full) == 0 && rf_tokens_role(&none, role) == NULL)) {
        snprintf(ret_why, 320, "the cluster has no such role: `ringfort role set` creates one");
        return RF_INVALID_VALUE;
    }
    if (known || count(map, RF_RIGHTS_TOKEN) >= RF_RIGHTS_TOKENS_MAX) {
        snprintf(ret_why, 320,
                 known ? "there is a token '%s' already: rotate or revoke it, or use another name"
                       : "no token '%s': the cluster has too many; revoke some",
                 id);
        return RF_CONFLICT;
    }
    return RF_OK;
}

/* @param text empty: it is removed */
static enum rf_rc check_active(const struct rf_map *map, const struct rf_tokens *file,
                               const char *name, struct rf_slice text, char ret_why[320])
{
    const char *role = name_of(name, RF_RIGHTS_ROLE);
    const char *id = name_of(name, RF_RIGHTS_TOKEN);
    bool        removed = text.size == 0;
    bool        known = rf_map_right_digest(map, name) != 0;
    rf_assert((role == NULL) != (id == NULL));
    if (role != NULL) {
        return check_role(map, role, known, removed, ret_why);
    }
    if (!removed) {
        return check_token(map, id, known, text, ret_why);
    }
    if (!known) {
        bool own = in_file(file, id);
        snprintf(ret_why, 320,
                 own ? "the token '%s' is in the tokens file of this node: remove it there"
                     : "the cluster has no token '%s'",
                 id);
        return own ? RF_CONFLICT : RF_NOT_FOUND;
    }
    return RF_OK;
}

/* @param name that of the inactive entry */
static enum rf_rc check_activation(const struct rf_map *map, const struct rf_tokens *file,
                                   const char *name, char ret_why[320])
{
    const char     *active = name_of(name, RF_RIGHT_INACTIVE);
    struct rf_slice saved = rf_map_right_text(map, name);
    char            role[RF_NAME_MAX + 1];
    if (saved.size == 0) {
        snprintf(ret_why, 320, "the cluster has no inactive %.*s '%s'", (int)strcspn(active, "/"),
                 active, strchr(active, '/') + 1);
        return RF_NOT_FOUND;
    }
    enum rf_rc rc = check_active(map, file, active, saved, ret_why);
    if (rc == RF_INVALID_VALUE && role_of(saved, role)) {
        snprintf(ret_why, 320,
                 "the token '%s' has the role '%s', which is inactive or does not exist: activate "
                 "or set that role, or revoke the token",
                 strchr(active, '/') + 1, role);
    }
    return rc;
}

/* An inactive role or token gives no access, so most checks wait for its activation. But none may return after it was removed. */
static enum rf_rc check_offer(const struct rf_map *map, const struct rf_map_entry *right,
                              char ret_why[320])
{
    char receipt[RF_RIGHT_NAME_MAX + 1];
    rf_map_receipt_name(right->name, right->definition, receipt);
    if (rf_map_right_digest(map, receipt) == 0 ||
        rf_slice_eq(rf_map_right_text(map, right->name), right->definition) ||
        rf_slice_eq(rf_map_right_text(map, right->name + 1), right->definition)) {
        return RF_OK;
    }
    snprintf(ret_why, 320, "this cluster has revoked or replaced it since an earlier restore");
    return RF_INVALID_VALUE;
}

/* Without this check, a rotation or removal could undo a change that its sender has not seen yet. The hash alone would not tell, because a
 * revoked secret can be imported again. The map's text is rewritten for the comparison, because earlier releases spelled it differently. */
static enum rf_rc check_unchanged(const struct rf_map *map, const struct rf_map_entry *right,
                                  char ret_why[320])
{
    struct rf_tokens  *tokens = RF_NEW(struct rf_tokens);
    struct rf_problems problems = {0};
    struct rf_buf      text = {0};
    enum rf_rc         rc = RF_NO_MEMORY;
    if (tokens != NULL) {
        struct rf_slice current = rf_map_right_text(map, right->name);
        /* The reader needs the token's role to exist, but not its definition. */
        tokens->n_roles = role_of(current, tokens->roles[0].name);
        rc = take_right(right->name, current, tokens, &problems);
    }
    if (rc == RF_OK && tokens->n == 1) {
        rf_rights_put_token(&text, &tokens->list[0]);
    }
    rc = rc == RF_NO_MEMORY || text.failed                   ? RF_NO_MEMORY
         : rf_slice_eq(rf_buf_slice(&text), right->previous) ? RF_OK
                                                             : RF_CONFLICT;
    if (rc == RF_CONFLICT) {
        snprintf(ret_why, 320,
                 "another request has just rotated or revoked the token; see `ringfort token ls`");
    }
    rf_buf_fini(&text);
    rf_problems_fini(&problems);
    rf_mem_free(tokens);
    return rc;
}

struct rf_map_entry rf_rights_replace_token(const struct rf_token *before,
                                            const struct rf_token *after)
{
    struct rf_buf       previous = {0}, text = {0};
    struct rf_map_entry entry = {0};
    char                name[RF_RIGHT_NAME_MAX + 1];
    snprintf(name, sizeof(name), RF_RIGHTS_TOKEN "%s", before->id);
    rf_rights_put_token(&previous, before);
    if (after != NULL) {
        rf_rights_put_token(&text, after);
    }
    if (!previous.failed && !text.failed) {
        entry = rf_map_entry_make(name, rf_buf_slice(&text), rf_buf_slice(&previous));
    }
    rf_buf_fini(&previous);
    rf_buf_fini(&text);
    return entry;
}

enum rf_rc rf_rights_check(const struct rf_map *map, const struct rf_tokens *file,
                           const struct rf_map_entry *right, char ret_why[320])
{
    if (right->previous.size != 0) {
        return check_unchanged(map, right, ret_why);
    }
    const char *active = name_of(right->name, RF_RIGHT_INACTIVE);
    const char *role = name_of(active == NULL ? right->name : active, RF_RIGHTS_ROLE);
    bool        removes = right->definition.size == 0;
    const char *user = role != NULL && removes && rf_map_right_digest(map, right->name) != 0
                           ? user_of(map, RF_RIGHT_INACTIVE RF_RIGHTS_TOKEN, role)
                           : NULL;
    if (user != NULL) {
        snprintf(ret_why, 320, "the inactive token '%s' has this role: revoke it first", user);
        return RF_CONFLICT;
    }
    if (active == NULL) {
        return rf_map_right_is_note(right->name)
                   ? RF_OK
                   : check_active(map, file, right->name, right->definition, ret_why);
    }
    if (rf_slice_is(right->definition, RF_RIGHT_ACTIVATE)) {
        return check_activation(map, file, right->name, ret_why);
    }
    return removes ? RF_OK : check_offer(map, right, ret_why);
}

/* ---- A new map ---------------------------------------------------------------------------- */

/* Reads all roles of the map, then the tokens, which need them. What is wrong is logged and left out. False: no memory. */
static bool take_map(const struct rf_map *map, struct rf_tokens *ret_tokens)
{
    static const char *const kinds[] = {RF_RIGHTS_ROLE, RF_RIGHTS_TOKEN};
    enum rf_rc               rc = RF_OK;
    for (uint32_t i = 0; i < 2 * map->n_rights && rc != RF_NO_MEMORY; i++) {
        const struct rf_map_right *right = &map->rights[i % map->n_rights];
        struct rf_problems         problems = {0};
        if (name_of(right->name, kinds[i / map->n_rights]) == NULL) {
            continue;
        }
        rc = take_right(right->name, rf_slice(right->text->data, right->text->size), ret_tokens,
                        &problems);
        if (rc != RF_OK) {
            rf_log(RF_LOG_ERROR, "rights_refused", "name=%s text=\"%s\"", right->name,
                   problems.n_list == 0 ? "out of memory" : problems.list[0].message);
        }
        rf_problems_fini(&problems);
    }
    return rc != RF_NO_MEMORY;
}

/* Appends the inactive entries whose names begin with `prefix`. @param member the one that names an entry in a listing */
static void put_inactive(const struct rf_map *map, const char *prefix, const char *kind,
                         const char *member, struct rf_buf *list)
{
    for (uint32_t i = 0; i < map->n_rights; i++) {
        const struct rf_map_right *right = &map->rights[i];
        const char                *name = name_of(right->name, prefix);
        /* Release 0.4.0 may have added an active twin, which is the one that a revocation must find. */
        if (name == NULL || rf_map_right_digest(map, right->name + 1) != 0) {
            continue;
        }
        json_t *content = json_loadb((const char *)right->text->data, right->text->size, 0, NULL);
        json_object_del(content, "sha256");
        json_object_del(content, "previous_sha256");
        json_object_set_new(content, member, json_string(name));
        json_object_set_new(content, "source", json_string("cluster"));
        char *json = json_dumps(content, JSON_COMPACT);
        if (json != NULL) {
            rf_buf_append(list, kind, strlen(kind) + 1);
            rf_buf_append(list, name, strlen(name) + 1);
            rf_buf_append(list, json, strlen(json) + 1);
        }
        free(json);
        json_decref(content);
    }
}

/* NULL without memory. */
static struct rf_blob *describe_inactive(const struct rf_map *map)
{
    struct rf_buf list = {0};
    rf_blob_begin(&list);
    /* A role from a backup has never hidden one of this cluster's files, whose tokens must keep working. */
    put_inactive(map, RF_RIGHT_INACTIVE RF_RIGHTS_ROLE,
                 rf_map_restores(map) != 0 ? HIDING_ROLE : RF_RIGHTS_ROLE, "name", &list);
    put_inactive(map, RF_RIGHT_INACTIVE RF_RIGHTS_TOKEN, RF_RIGHTS_TOKEN, "id", &list);
    return rf_blob_end(&list);
}

bool rf_rights_follow(struct rf_catalog *catalog, const struct rf_map *map)
{
    struct rf_tokens *tokens = RF_NEW(struct rf_tokens);
    struct rf_blob   *inactive = describe_inactive(map);
    bool              taken = tokens != NULL && inactive != NULL && take_map(map, tokens);
    if (taken) {
        catalog->rights.cluster = *tokens;
    }
    rf_mem_free(tokens);
    taken = taken && join(catalog, inactive);
    rf_blob_drop(inactive);
    return taken;
}
