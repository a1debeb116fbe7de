/* /admin/v1/roles and /admin/v1/tokens: who may use the cluster. The members agree on changes (change.c); shards answer what they use. */
#include <jansson.h>
#include <openssl/crypto.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/hex.h"
#include "base/name.h"
#include "config/spelling.h"
#include "config/token_expiry.h"
#include "http/json.h"
#include "io/clock.h"
#include "io/crypto.h"
#include "ring/features.h"
#include "ring/map_rights.h"
#include "server/api/admin/admin.h"
#include "server/api/admin/body.h"
#include "server/catalog/rights.h"
#include "server/http/access.h"
#include "server/http/audit_lines.h"

#define BODY_MAX 4096u
#define GRACE_DEFAULT_S 86400
#define GRACE_MAX_S (90 * 86400)
#define INACTIVE_ROLE RF_RIGHT_INACTIVE RF_RIGHTS_ROLE
#define INACTIVE_TOKEN RF_RIGHT_INACTIVE RF_RIGHTS_TOKEN

/* ---- Reading ------------------------------------------------------------------------------ */

static void put_texts(struct rf_buf *body, const char *name, const char *list)
{
    rf_json_open(body, name, "[");
    for (const char *at = list; *at != 0; at += strlen(at) + 1) {
        rf_buf_append_str(body, at == list ? "" : ",");
        rf_json_string(body, rf_slice_str(at));
    }
    rf_json_close(body, "]");
}

/* The members that define a role, as in a tokens file. */
static void put_role(struct rf_buf *body, const struct rf_role *role)
{
    put_texts(body, "tables", role->tables);
    put_texts(body, "prefixes", role->prefixes);
    rf_json_open(body, "allow", "[");
    if ((role->may & RF_MAY_READ) != 0) {
        rf_json_item(body, "\"read\"");
    }
    if ((role->may & RF_MAY_WRITE) != 0) {
        rf_json_item(body, "\"write\"");
    }
    if ((role->may & RF_MAY_DELETE) != 0) {
        rf_json_item(body, "\"delete\"");
    }
    if ((role->may & RF_MAY_BACKUP) != 0) {
        rf_json_item(body, "\"backup\"");
    }
    rf_json_close(body, "]");
    rf_json_u64(body, "requests_per_second", (uint64_t)role->requests_per_second);
}

void rf_api_put_roles(struct rf_buf *body, const struct rf_tokens *tokens)
{
    rf_json_open(body, "roles", "[");
    for (uint32_t i = 0; i < tokens->n_roles; i++) {
        const struct rf_role *role = &tokens->roles[i];
        rf_json_open(body, NULL, "{");
        rf_json_text(body, "name", role->name);
        put_role(body, role);
        rf_json_text(body, "source", role->of_file ? "file" : "cluster");
        rf_json_close(body, "}");
    }
    rf_json_close(body, "]");
}

/* The members that all responses about a token have. */
static void put_token(struct rf_buf *body, const struct rf_token *token)
{
    rf_json_text(body, "id", token->id);
    rf_json_text(body, "role", token->role);
    if (token->expires_ms != RF_TOKEN_LASTS) {
        rf_rights_put_time(body, "expires", token->expires_ms);
    }
}

void rf_api_put_tokens(struct rf_buf *body, const struct rf_tokens *tokens)
{
    rf_json_open(body, "tokens", "[");
    for (uint32_t i = 0; i < tokens->n; i++) {
        const struct rf_token *token = &tokens->list[i];
        char                   digits[65];
        rf_json_open(body, NULL, "{");
        put_token(body, token);
        rf_hex_write(token->sha256, sizeof(token->sha256), digits);
        rf_json_text(body, "sha256", digits);
        rf_json_text(body, "source", token->of_file ? "file" : "cluster");
        rf_json_close(body, "}");
    }
    rf_json_close(body, "]");
}

/* The time by which this node judges whether a token has expired. */
static uint64_t get_time_ms(const struct rf_exchange *exchange)
{
    return rf_shard_expiry_time_ms(exchange->host->shard, rf_clock_now());
}

static void put_listed_token(struct rf_buf *body, const struct rf_auth *auth, uint32_t index,
                             uint64_t now_ms)
{
    const struct rf_token *token = &auth->tokens.list[index];
    rf_json_open(body, NULL, "{");
    put_token(body, token);
    rf_json_text(body, "source", token->of_file ? "file" : "cluster");
    if (token->expires_ms <= now_ms || rf_token_needs_warning(auth, index, now_ms)) {
        rf_json_text(body, "expiry", token->expires_ms <= now_ms ? "expired" : "soon");
    }
    if (token->created_ms != 0) {
        rf_rights_put_time(body, "created", token->created_ms);
    }
    if (token->previous_expires_ms > now_ms) {
        rf_rights_put_time(body, "previous_expires", token->previous_expires_ms);
    }
    rf_json_close(body, "}");
}

static void put_inactive(struct rf_buf *body, const struct rf_exchange *exchange, bool tokens)
{
    struct rf_inactive entry;
    rf_json_open(body, "inactive", "[");
    for (size_t offset = 0; rf_inactive_next(exchange->host->live.auth, &offset, &entry);) {
        if (entry.is_token == tokens) {
            rf_json_item(body, entry.json);
        }
    }
    rf_json_close(body, "]");
}

void rf_api_role_list(struct rf_exchange *exchange)
{
    struct rf_buf body = {0};
    rf_json_open(&body, NULL, "{");
    rf_api_put_roles(&body, &exchange->host->live.auth->tokens);
    put_inactive(&body, exchange, false);
    rf_json_close(&body, "}");
    rf_exchange_json(exchange, 200, &body);
}

void rf_api_token_list(struct rf_exchange *exchange)
{
    const struct rf_auth *auth = exchange->host->live.auth;
    uint64_t              now_ms = get_time_ms(exchange);
    struct rf_buf         body = {0};
    rf_json_open(&body, NULL, "{");
    rf_json_open(&body, "tokens", "[");
    for (uint32_t i = 0; i < auth->tokens.n; i++) {
        put_listed_token(&body, auth, i, now_ms);
    }
    rf_json_close(&body, "]");
    put_inactive(&body, exchange, true);
    rf_json_close(&body, "}");
    rf_exchange_json(exchange, 200, &body);
}

/* ---- Changes ------------------------------------------------------------------------------ */

static bool is_name(const char *text)
{
    return text != NULL && rf_is_name(text);
}

/* The name in the path. False: no role or token can have it, and the exchange is answered. */
static bool take_name(struct rf_exchange *exchange, char ret_name[RF_NAME_MAX + 1])
{
    struct rf_slice name = exchange->captured[0];
    size_t          n = name.size <= RF_NAME_MAX ? name.size : 0;
    memcpy(ret_name, name.data, n);
    ret_name[n] = 0;
    if (strlen(ret_name) != name.size || !is_name(ret_name)) {
        rf_exchange_problem(exchange, RF_INVALID_VALUE,
                            "role and token names have at most 63 letters, digits and ._-", NULL);
        return false;
    }
    return true;
}

/* Gives the name another text; an empty one removes it. @param members of the answer; taken over */
static void change(struct rf_exchange *exchange, const char *kind, const char *name,
                   struct rf_slice text, uint16_t status, struct rf_buf *members)
{
    char full[RF_RIGHT_NAME_MAX + 1];
    snprintf(full, sizeof(full), "%s%s", kind, name);
    rf_api_change(exchange, RF_TOPOLOGY_GRANT, full, text, status, members);
}

/* Removes or activates the role or token in the path. @param text "" or RF_RIGHT_ACTIVATE */
static void change_named(struct rf_exchange *exchange, const char *kind, const char *member,
                         const char *text)
{
    char          name[RF_NAME_MAX + 1];
    struct rf_buf members = {0};
    if (take_name(exchange, name)) {
        rf_json_text(&members, member, name);
        change(exchange, kind, name, rf_slice_str(text), 200, &members);
    }
}

/* Is the name in the path that of an inactive token, or role? */
static bool is_inactive(const struct rf_exchange *exchange, bool is_token)
{
    struct rf_inactive entry;
    bool               found = false;
    for (size_t offset = 0; rf_inactive_next(exchange->host->live.auth, &offset, &entry);) {
        found =
            found || (entry.is_token == is_token && rf_slice_is(exchange->captured[0], entry.name));
    }
    return found;
}

/* Is a restore of all tables between filling them and opening them? That is when it brings its roles and tokens, which may have been
 * revoked since the backup, so only inactive ones can be added. If so, the exchange is answered. */
static bool refuse_during_restore(struct rf_exchange *exchange)
{
    const struct rf_catalog      *catalog = &exchange->host->base.server->catalog;
    const struct rf_server_table *table = NULL;
    bool                          any = false, all_filled = true;
    for (uint32_t at = 0; (table = rf_table_slots_next(&catalog->tables, &at)) != NULL;) {
        const struct rf_restoring *restoring = &table->config.restoring;
        if (rf_is_restoring(restoring) && rf_restoring_is_of_all(restoring)) {
            any = true;
            all_filled = all_filled && rf_restoring_is_complete(restoring);
        }
    }
    if (any && all_filled) {
        rf_exchange_problem(exchange, RF_CONFLICT,
                            "a restore is finishing, and must not bring back revoked access: try "
                            "again when its tables are open. `backup restore` of release 0.5.0 or "
                            "later restores roles and tokens as inactive ones",
                            NULL);
    }
    return any && all_filled;
}

bool rf_api_role_exists(const struct rf_exchange *exchange)
{
    char name[RF_NAME_MAX + 2]; /* a name that is cut is still too long */
    snprintf(name, sizeof(name), "%.*s", (int)exchange->captured[0].size,
             (const char *)exchange->captured[0].data);
    return rf_tokens_role(&exchange->host->live.auth->tokens, name) != NULL;
}

static void set_role(struct rf_exchange *exchange, bool is_active)
{
    char           name[RF_NAME_MAX + 1], why[256];
    struct rf_role role;
    struct rf_buf  text = {0}, members = {0};
    if (!take_name(exchange, name)) {
        return;
    }
    const struct rf_role *before = rf_tokens_role(&exchange->host->live.auth->tokens, name);
    if (is_active && (before == NULL || before->of_file) && refuse_during_restore(exchange)) {
        return;
    }
    enum rf_rc rc = rf_rights_parse(name, rf_api_body_as_yaml(exchange->body, &text), &role, why);
    rf_buf_fini(&text);
    if (rc != RF_OK) {
        rf_exchange_problem(exchange, rc, why, NULL);
        return;
    }
    rf_json_open(&text, NULL, "{");
    put_role(&text, &role);
    rf_json_close(&text, "}");
    rf_json_text(&members, "name", name);
    put_role(&members, &role);
    if (text.failed) {
        rf_buf_fini(&members);
        rf_exchange_problem(exchange, RF_NO_MEMORY, NULL, NULL);
    } else {
        change(exchange, is_active ? RF_RIGHTS_ROLE : INACTIVE_ROLE, name, rf_buf_slice(&text), 200,
               &members);
    }
    rf_buf_fini(&text);
}

void rf_api_role_set(struct rf_exchange *exchange)
{
    set_role(exchange, true);
}

void rf_api_role_set_inactive(struct rf_exchange *exchange)
{
    set_role(exchange, false);
}

void rf_api_role_activate(struct rf_exchange *exchange)
{
    change_named(exchange, INACTIVE_ROLE, "name", RF_RIGHT_ACTIVATE);
}

void rf_api_role_remove(struct rf_exchange *exchange)
{
    change_named(exchange, is_inactive(exchange, false) ? INACTIVE_ROLE : RF_RIGHTS_ROLE, "name",
                 "");
}

void rf_api_token_activate(struct rf_exchange *exchange)
{
    change_named(exchange, INACTIVE_TOKEN, "id", RF_RIGHT_ACTIVATE);
}

void rf_api_token_revoke(struct rf_exchange *exchange)
{
    /* A token of this name in the tokens file still works, so removing an inactive one must not pass for its revocation. */
    bool means_inactive = !rf_api_token_exists(exchange) && is_inactive(exchange, true);
    change_named(exchange, means_inactive ? INACTIVE_TOKEN : RF_RIGHTS_TOKEN, "id", "");
}

/* Gives the token a new secret. The token gets its hash, and the response has the secret: nobody can read it again.
 * False: there are no random bytes. */
static bool make_secret(struct rf_token *token, struct rf_buf *members)
{
    char secret[RF_TOKEN_SIZE];
    if (!rf_token_make(secret, token->sha256)) {
        return false;
    }
    put_token(members, token);
    rf_json_text(members, "token", secret);
    OPENSSL_cleanse(secret, sizeof(secret));
    return true;
}

static struct rf_token name_token(const char *id, const char *role)
{
    struct rf_token token = {.expires_ms = RF_TOKEN_LASTS};
    snprintf(token.id, sizeof(token.id), "%s", id);
    snprintf(token.role, sizeof(token.role), "%s", role);
    return token;
}

/* Reads a time, rounded down to seconds as in the map. A time before 1970 becomes 0. False: it is no time. */
static bool read_time(const char *time, uint64_t *ret_ms)
{
    int64_t ms = 0;
    if (!rf_spelling_instant(rf_slice_str(time), &ms)) {
        return false;
    }
    *ret_ms = ms < 0 ? 0 : (uint64_t)ms / 1000 * 1000;
    return true;
}

/* Sets the expiry of a token that gets a new secret. False: the time is invalid, and the exchange is answered. */
static bool take_expiry(struct rf_exchange *exchange, const char *expires, struct rf_token *token)
{
    token->created_ms = get_time_ms(exchange);
    const char *why =
        !read_time(expires, &token->expires_ms)
            ? "expires must look like 2040-01-01T00:00:00Z or 2040-01-01T01:00:00+01:00"
        : token->expires_ms <= token->created_ms
            ? "expires is in the past, by this node's clock: the token would never work"
            : NULL;
    if (why != NULL) {
        rf_exchange_problem(exchange, RF_INVALID_VALUE, why, NULL);
    }
    return why == NULL;
}

static void audit_token(struct rf_exchange *exchange, const char *id, const char *role)
{
    rf_audit_name(exchange, "made", id);
    rf_audit_name(exchange, "made_role", role);
}

/* @param expires NULL: never */
static void create_token(struct rf_exchange *exchange, struct rf_token token, const char *expires)
{
    struct rf_buf text = {0}, members = {0};
    if (expires != NULL && !take_expiry(exchange, expires, &token)) {
        return;
    }
    if ((atomic_load(&exchange->host->base.server->features) & RF_FEATURE_TOKEN_ROTATION) == 0) {
        token.created_ms = 0;
    }
    bool has_secret = make_secret(&token, &members);
    rf_rights_put_token(&text, &token);
    if (has_secret && !text.failed) {
        audit_token(exchange, token.id, token.role);
        change(exchange, RF_RIGHTS_TOKEN, token.id, rf_buf_slice(&text), 201, &members);
    } else {
        rf_exchange_problem(exchange, RF_NO_MEMORY, NULL, NULL);
    }
    rf_buf_fini(&text);
    rf_buf_fini(&members);
}

void rf_api_token_create(struct rf_exchange *exchange)
{
    json_t     *root = rf_api_body_parse(exchange->body, BODY_MAX);
    const char *id = json_string_value(json_object_get(root, "id"));
    const char *role = json_string_value(json_object_get(root, "role"));
    const char *expires = json_string_value(json_object_get(root, "expires"));
    if (!json_is_object(root)) {
        rf_exchange_problem(exchange, RF_BAD_JSON, "the body is not a JSON object", NULL);
    } else if (!is_name(id) || !is_name(role) ||
               json_object_size(root) != 2 + (size_t)(expires != NULL)) {
        rf_exchange_problem(exchange, RF_INVALID_VALUE,
                            "the body must have the token's id and role, and may have an expiry: "
                            "{\"id\":\"ci\",\"role\":\"app\",\"expires\":\"2040-01-01T00:00:00Z\"}",
                            NULL);
    } else {
        create_token(exchange, name_token(id, role), expires);
    }
    json_decref(root);
}

/* The body of a request for a rotation. */
struct rotation {
    json_int_t  grace_s;
    const char *expires; /* a time or "never"; NULL: the token keeps its expiry */
    int         redo;    /* boolean: the newest secret is discarded, and the previous one stays */
};

/* The active token of the cluster with this id. NULL: there is none, and the exchange is answered. */
static const struct rf_token *find_rotatable(struct rf_exchange *exchange, const char *id)
{
    const struct rf_tokens *tokens = &exchange->host->live.auth->tokens;
    char                    why[320];
    for (uint32_t i = 0; i < tokens->n; i++) {
        if (!tokens->list[i].of_file && strcmp(tokens->list[i].id, id) == 0) {
            return &tokens->list[i];
        }
    }
    bool is_in_file = rf_api_token_exists(exchange), is_restored = is_inactive(exchange, true);
    snprintf(why, sizeof(why),
             is_in_file
                 ? "the token '%s' is in the tokens file of this node: on every node, add an entry "
                   "with the same id and a new hash, and later remove the old entry"
             : is_restored ? "the token '%s' is inactive: activate it first, or create it again"
                           : "the cluster has no token '%s'",
             id);
    rf_exchange_problem(exchange, is_in_file || is_restored ? RF_CONFLICT : RF_NOT_FOUND, why,
                        NULL);
    return NULL;
}

/* Sets the previous secret of the rotated `token`. No rotation extends the life of a secret beyond the expiry that it had as the newest
 * one. Returns NULL, or why the rotation is refused. */
static const char *keep_previous(const struct rf_token *before, struct rotation rotation,
                                 uint64_t now_ms, struct rf_token *token)
{
    bool is_in_grace = before->previous_expires_ms > now_ms;
    if (token->expires_ms <= now_ms) {
        return "the token has expired, so its new secret needs a new expiry (--expires)";
    }
    if (rotation.redo) {
        if (token->previous_expires_ms > token->expires_ms) {
            token->previous_expires_ms = token->expires_ms;
        }
        return is_in_grace ? NULL
                           : "the token is not in a grace period, so there is no rotation to redo";
    }
    /* A blind retry would otherwise retire the secret that the clients still use, in favour of one that nobody has received. */
    if (is_in_grace && rotation.grace_s != 0) {
        return "the grace period of the token's last rotation has not ended (see `ringfort token ls`). "
               "If the secret from that rotation is lost, use --redo. To retire both secrets now, use --grace 0";
    }
    uint64_t end_ms = (now_ms + 999) / 1000 * 1000 + (uint64_t)rotation.grace_s * 1000;
    end_ms = end_ms < before->expires_ms ? end_ms : before->expires_ms;
    end_ms = end_ms < token->expires_ms ? end_ms : token->expires_ms;
    /* Without a grace period the secret is dropped, because a node whose clock is behind would still accept it. */
    token->previous_expires_ms = rotation.grace_s == 0 || end_ms <= now_ms ? 0 : end_ms;
    memcpy(token->previous_sha256, before->sha256, sizeof(before->sha256));
    return NULL;
}

static void rotate_token(struct rf_exchange *exchange, const struct rf_token *before,
                         struct rotation rotation)
{
    struct rf_token token = *before;
    struct rf_buf   members = {0};
    if (rotation.expires != NULL && strcmp(rotation.expires, "never") == 0) {
        token.expires_ms = RF_TOKEN_LASTS;
        token.created_ms = 0;
    } else if (rotation.expires != NULL && !take_expiry(exchange, rotation.expires, &token)) {
        return;
    }
    const char *why = keep_previous(before, rotation, get_time_ms(exchange), &token);
    if (why != NULL) {
        rf_exchange_problem(exchange, RF_CONFLICT, why, NULL);
    } else if (make_secret(&token, &members)) {
        if (token.previous_expires_ms != 0) {
            rf_rights_put_time(&members, "previous_expires", token.previous_expires_ms);
        }
        audit_token(exchange, token.id, token.role);
        rf_api_replace_token(exchange, before, &token, &members);
    } else {
        rf_exchange_problem(exchange, RF_NO_MEMORY, NULL, NULL);
    }
    rf_buf_fini(&members);
}

void rf_api_token_rotate(struct rf_exchange *exchange)
{
    char id[RF_NAME_MAX + 1];
    if (!take_name(exchange, id)) {
        return;
    }
    struct rotation rotation = {.grace_s = GRACE_DEFAULT_S};
    json_t         *root =
        exchange->body.size == 0 ? json_object() : rf_api_body_parse(exchange->body, BODY_MAX);
    if (!json_is_object(root)) {
        rf_exchange_problem(exchange, RF_BAD_JSON, "the body is not a JSON object", NULL);
    } else if (json_unpack(root, "{s?I,s?s,s?b!}", "grace_seconds", &rotation.grace_s, "expires",
                           &rotation.expires, "redo", &rotation.redo) != 0 ||
               rotation.grace_s < 0 || rotation.grace_s > GRACE_MAX_S) {
        rf_exchange_problem(
            exchange, RF_INVALID_VALUE,
            "the body may have grace_seconds (0 to 7776000, which is 90 days), expires and redo: "
            "{\"grace_seconds\":3600,\"expires\":\"2040-01-01T00:00:00Z\"}",
            NULL);
    } else if (rotation.redo && json_object_get(root, "grace_seconds") != NULL) {
        rf_exchange_problem(
            exchange, RF_INVALID_VALUE,
            "redo keeps the grace period of the last rotation, so it cannot set one", NULL);
    } else {
        const struct rf_token *before = find_rotatable(exchange, id);
        if (before != NULL) {
            rotate_token(exchange, before, rotation);
        }
    }
    json_decref(root);
}

bool rf_api_token_exists(const struct rf_exchange *exchange)
{
    const struct rf_tokens *tokens = &exchange->host->live.auth->tokens;
    bool                    found = false;
    for (uint32_t i = 0; i < tokens->n && !found; i++) {
        found = rf_slice_is(exchange->captured[0], tokens->list[i].id);
    }
    return found;
}

/* The cluster has the token of a backup already, so it only keeps the receipt. @param members taken over */
static void keep_receipt(struct rf_exchange *exchange, const char *id, struct rf_slice text,
                         struct rf_buf *members)
{
    char name[RF_RIGHT_NAME_MAX + 1], receipt[RF_RIGHT_NAME_MAX + 1];
    snprintf(name, sizeof(name), INACTIVE_TOKEN "%s", id);
    rf_map_receipt_name(name, text, receipt);
    change(exchange, "", receipt, rf_slice_str("1"), 201, members);
}

static void import_token(struct rf_exchange *exchange, bool is_active)
{
    char id[RF_NAME_MAX + 1];
    if (!take_name(exchange, id) || (is_active && refuse_during_restore(exchange))) {
        return;
    }
    struct rf_buf text = {0}, members = {0};
    uint8_t       hash[32];
    uint64_t      expires_ms = RF_TOKEN_LASTS;
    json_t       *root = rf_api_body_parse(exchange->body, BODY_MAX);
    const char   *role = json_string_value(json_object_get(root, "role"));
    const char   *digits = json_string_value(json_object_get(root, "sha256"));
    const char   *expires = json_string_value(json_object_get(root, "expires"));
    if (!json_is_object(root)) {
        rf_exchange_problem(exchange, RF_BAD_JSON, "the body is not a JSON object", NULL);
    } else if (!is_name(role) || digits == NULL || strlen(digits) != 2 * sizeof(hash) ||
               !rf_hex_read(digits, sizeof(hash), hash) ||
               (expires != NULL && !read_time(expires, &expires_ms)) ||
               json_object_size(root) != 2 + (size_t)(expires != NULL)) {
        rf_exchange_problem(exchange, RF_INVALID_VALUE,
                            "the body must have a role and the token's sha256 as "
                            "64 lowercase hex digits, and may have an expiry time",
                            NULL);
    } else if (is_active && rf_auth_find(exchange->host->live.auth, hash) != NULL) {
        rf_exchange_problem(exchange, RF_CONFLICT, "there is a token with this hash already", NULL);
    } else {
        struct rf_token token = name_token(id, role);
        token.expires_ms = expires_ms;
        memcpy(token.sha256, hash, sizeof(hash));
        rf_rights_put_token(&text, &token);
        rf_json_text(&members, "id", id);
        if (text.failed) {
            rf_exchange_problem(exchange, RF_NO_MEMORY, NULL, NULL);
        } else if (rf_auth_find(exchange->host->live.auth, hash) != NULL) {
            keep_receipt(exchange, id, rf_buf_slice(&text), &members);
        } else {
            audit_token(exchange, id, role);
            change(exchange, is_active ? RF_RIGHTS_TOKEN : INACTIVE_TOKEN, id, rf_buf_slice(&text),
                   201, &members);
        }
    }
    json_decref(root);
    rf_buf_fini(&text);
    rf_buf_fini(&members);
}

void rf_api_token_import(struct rf_exchange *exchange)
{
    import_token(exchange, true);
}

void rf_api_token_import_inactive(struct rf_exchange *exchange)
{
    import_token(exchange, false);
}
