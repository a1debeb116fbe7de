#include "config/tokens.h"

#include <ctype.h>
#include <errno.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/assert.h"
#include "base/file.h"
#include "base/hex.h"
#include "base/mem.h"
#include "base/name.h"
#include "config/environment.h"
#include "config/schema.h"
#include "config/spelling.h"

#define SECRET_MIN 12u /* bytes of a word that may be a token */

static const struct rf_role built_in[] = {
    {.name = "admin",
     .may =
         RF_MAY_READ | RF_MAY_WRITE | RF_MAY_DELETE | RF_MAY_BACKUP | RF_MAY_MONITOR | RF_MAY_ADMIN,
     .tables = "*\0"},
    {.name = "monitor", .may = RF_MAY_MONITOR},
};
#define N_BUILT_IN (sizeof(built_in) / sizeof(built_in[0]))
_Static_assert(N_BUILT_IN == RF_ROLES_BUILT_IN, "each has a rate");

/* ---- Reading ------------------------------------------------------------------------------ */

/* One entry as written in the file. */
struct token_config {
    char id[64];
    char sha256[65];
    char role[64];
    char expires[64];
    char created[64];
    char previous_sha256[65];
    char previous_expires[64];
};

/* A role, without its name. */
struct role_config {
    const struct rf_tree *tables, *prefixes, *allow;
    int64_t               requests_per_second;
};

struct file_config {
    int64_t               version;
    const struct rf_tree *tokens, *roles;
};

#define AT(field) (uint32_t)offsetof(struct token_config, field)

/* path, type, offset, min, max, default, choices, effect, doc */
static const struct rf_setting file_settings[] = {
    {"version", RF_SET_VERSION, (uint32_t)offsetof(struct file_config, version), 1, 1, "1", NULL,
     RF_EFFECT_LIVE, "format of this file: 1"},
    {"tokens", RF_SET_SUBTREE, (uint32_t)offsetof(struct file_config, tokens), 0, 0, NULL, NULL,
     RF_EFFECT_LIVE, "a list of {id, sha256, role}"},
    {"roles", RF_SET_SUBTREE, (uint32_t)offsetof(struct file_config, roles), 0, 0, "", NULL,
     RF_EFFECT_LIVE, "name of each role: {tables, prefixes, allow}"},
};
#define ROLE(field) (uint32_t)offsetof(struct role_config, field)
static const struct rf_setting role_settings[] = {
    {"tables", RF_SET_SUBTREE, ROLE(tables), 0, 0, NULL, NULL, RF_EFFECT_LIVE,
     "names of tables, also as user_*"},
    {"prefixes", RF_SET_SUBTREE, ROLE(prefixes), 0, 0, "", NULL, RF_EFFECT_LIVE,
     "how keys must begin; default: all keys"},
    {"allow", RF_SET_SUBTREE, ROLE(allow), 0, 0, NULL, NULL, RF_EFFECT_LIVE,
     "a list of read, write, delete and backup"},
    {"requests_per_second", RF_SET_INT, ROLE(requests_per_second), 0, 10000000, "0", NULL,
     RF_EFFECT_LIVE, "in the whole cluster; 0: limits.requests_per_second"},
};
static const struct rf_setting token_settings[] = {
    {"id", RF_SET_TEXT, AT(id), 1, 63, NULL, NULL, RF_EFFECT_LIVE, "names the token in the log"},
    {"sha256", RF_SET_TEXT, AT(sha256), 1, 64, NULL, NULL, RF_EFFECT_LIVE,
     "the SHA-256 of the whole token, 64 hex digits"},
    {"role", RF_SET_NAME, AT(role), 1, 63, NULL, NULL, RF_EFFECT_LIVE,
     "admin, monitor or one of `roles`"},
    {"expires", RF_SET_TEXT, AT(expires), 1, 63, "", NULL, RF_EFFECT_LIVE,
     "as 2027-01-01T00:00:00Z"},
    {"created", RF_SET_TEXT, AT(created), 1, 63, "", NULL, RF_EFFECT_LIVE,
     "as 2026-01-01T00:00:00Z; tells short-lived tokens from others"},
    {"previous_sha256", RF_SET_TEXT, AT(previous_sha256), 1, 64, "", NULL, RF_EFFECT_LIVE,
     "the hash of the secret before a rotation"},
    {"previous_expires", RF_SET_TEXT, AT(previous_expires), 1, 63, "", NULL, RF_EFFECT_LIVE,
     "the end of the grace period"},
};
#define N_TOKEN_SETTINGS (sizeof(token_settings) / sizeof(token_settings[0]))
/* A tokens file has no previous secrets. It lists a token twice instead, so that each secret can be removed alone. */
#define N_FILE_TOKEN_SETTINGS (N_TOKEN_SETTINGS - 2)

/* Reports a value that the schema accepts and that is wrong all the same. */
static void refuse(const struct rf_tree *entry, const char *key, const char *text,
                   const struct rf_document *document, struct rf_problems *problems)
{
    const struct rf_tree *value = rf_tree_get(entry, key);
    rf_problem_at(problems, document, value->line, value->column, "%s: %s", key, text);
}

/* In JSON, and for whoever reads the list as YAML, a number and a truth value are no texts. */
static bool is_text(const struct rf_tree *item)
{
    char *end = NULL;
    bool  word = item->kind == RF_TREE_SCALAR && item->text[0] != 0;
    if (word && item->plain) {
        (void)strtod(item->text, &end);
        word = *end != 0 && strcmp(item->text, "true") != 0 && strcmp(item->text, "false") != 0;
    }
    return word;
}

/* Takes a list of texts. @param names they are names of tables, perhaps with a '*' */
static void take_texts(const struct rf_tree *list, bool names, const struct rf_document *document,
                       char ret_list[RF_ROLE_LIST_MAX], struct rf_problems *problems)
{
    size_t used = 0;
    if (list == NULL) {
        return;
    }
    if (list->kind != RF_TREE_LIST) {
        rf_problem_at(problems, document, list->line, list->column, "expected a list of texts");
        return;
    }
    for (uint32_t i = 0; i < list->n_children; i++) {
        const struct rf_tree *item = &list->children[i];
        size_t                size = !is_text(item) ? 0 : strlen(item->text);
        if (size == 0 || (names && !rf_is_name_pattern(item->text))) {
            rf_problem_at(
                problems, document, item->line, item->column,
                names ? "expected the name of a table, or its beginning and a *"
                      : "expected a text that is not empty; one like 12 or true needs quotes");
        } else if (used + size + 2 > RF_ROLE_LIST_MAX) {
            rf_problem_at(problems, document, item->line, item->column,
                          "the list is too long: it may have %u bytes", RF_ROLE_LIST_MAX - 2);
            return;
        } else {
            memcpy(ret_list + used, item->text, size + 1);
            used += size + 1;
        }
    }
}

static uint32_t take_allowed(const struct rf_tree *list, const struct rf_document *document,
                             struct rf_problems *problems)
{
    static const char *const words[] = {"read", "write", "delete", "backup"}; /* as enum rf_may */
    uint32_t                 may = 0;
    for (uint32_t i = 0; list != NULL && i < list->n_children; i++) {
        const struct rf_tree *item = &list->children[i];
        uint32_t              bit = 0;
        while (bit < 4 && (item->kind != RF_TREE_SCALAR || strcmp(item->text, words[bit]) != 0)) {
            bit++;
        }
        if (bit == 4) {
            rf_problem_at(problems, document, item->line, item->column,
                          "expected read, write or delete, or backup");
        } else {
            may |= 1u << bit;
        }
    }
    if (list != NULL && list->kind != RF_TREE_LIST) {
        rf_problem_at(problems, document, list->line, list->column,
                      "expected a list of read, write and delete");
    }
    return may;
}

static void take_role(const struct rf_tree *entry, const struct rf_document *document,
                      struct rf_tokens *tokens, struct rf_problems *problems)
{
    struct role_config config = {0};
    struct rf_role     role = {0};
    uint32_t           before = problems->count;
    bool               named = strlen(entry->key) < sizeof(role.name) && rf_name_check(entry->key);
    if (!named || entry->key[0] == 0 || rf_tokens_role(tokens, entry->key) != NULL) {
        rf_problem_at(problems, document, entry->key_line, entry->key_column,
                      named && entry->key[0] != 0 ? "a role of this name exists already"
                                                  : "names of roles have letters, digits and ._-");
        return;
    }
    if (entry->kind != RF_TREE_MAP) {
        rf_problem_at(problems, document, entry->line, entry->column,
                      "expected a role: {tables, allow}");
        return;
    }
    (void)rf_schema_apply(role_settings, sizeof(role_settings) / sizeof(role_settings[0]), document,
                          entry, &config, problems)
        .rc;
    snprintf(role.name, sizeof(role.name), "%s", entry->key);
    take_texts(config.tables, true, document, role.tables, problems);
    /* With all prefixes commented out, the role must not get all keys. */
    take_texts(rf_tree_get(entry, "prefixes"), false, document, role.prefixes, problems);
    role.may = take_allowed(config.allow, document, problems);
    role.requests_per_second = config.requests_per_second;
    if ((role.may & RF_MAY_BACKUP) != 0 &&
        (strcmp(role.tables, "*") != 0 || role.prefixes[0] != 0)) {
        rf_problem_at(
            problems, document, entry->line, entry->column,
            "a backup reads everything: a role with this permission has the tables * and no prefixes");
    }
    if (problems->count == before && tokens->n_roles == RF_ROLES_MAX) {
        rf_problem_at(problems, document, entry->line, entry->column, "too many roles (at most %u)",
                      RF_ROLES_MAX);
    } else if (problems->count == before) {
        tokens->roles[tokens->n_roles++] = role;
    }
}

/* Reads the hash in the member `key`, unless `digits` is empty. */
static void take_hash(const struct rf_tree *entry, const char *key, char *digits,
                      uint8_t ret_hash[32], const struct rf_document *document,
                      struct rf_problems *problems)
{
    for (char *digit = digits; *digit != 0; digit++) {
        *digit = (char)tolower((unsigned char)*digit);
    }
    if (digits[0] != 0 && !rf_hex_read(digits, 32, ret_hash)) {
        refuse(entry, key, "must be the SHA-256 of the whole token, 64 hex digits", document,
               problems);
    }
}

/* Reads the time in the member `key`, unless `text` is empty. A time before 1970 becomes 0. */
static void take_time(const struct rf_tree *entry, const char *key, const char *text,
                      uint64_t *ret_ms, const struct rf_document *document,
                      struct rf_problems *problems)
{
    int64_t ms = 0;
    if (rf_spelling_instant(rf_slice_str(text), &ms)) {
        *ret_ms = ms < 0 ? 0 : (uint64_t)ms;
    } else if (text[0] != 0) {
        refuse(entry, key, "must look like 2027-01-01T00:00:00Z or 2027-01-01T01:00:00+01:00",
               document, problems);
    }
}

static void take_token(const struct rf_tree *entry, const struct rf_document *document,
                       bool is_file, struct rf_tokens *tokens, struct rf_problems *problems)
{
    struct token_config config = {0};
    struct rf_token     token = {.expires_ms = RF_TOKEN_LASTS};
    uint32_t            before = problems->count;
    if (entry->kind != RF_TREE_MAP && !entry->refused) {
        rf_problem_at(problems, document, entry->line, entry->column,
                      "expected a token: {id, sha256, role}");
    }
    (void)rf_schema_apply(token_settings, is_file ? N_FILE_TOKEN_SETTINGS : N_TOKEN_SETTINGS,
                          document, entry, &config, problems)
        .rc;
    take_hash(entry, "sha256", config.sha256, token.sha256, document, problems);
    take_hash(entry, "previous_sha256", config.previous_sha256, token.previous_sha256, document,
              problems);
    if (config.role[0] != 0 && rf_tokens_role(tokens, config.role) == NULL) {
        refuse(entry, "role", "unknown role; known are 'admin', 'monitor' and those in `roles`",
               document, problems);
    }
    take_time(entry, "expires", config.expires, &token.expires_ms, document, problems);
    take_time(entry, "created", config.created, &token.created_ms, document, problems);
    take_time(entry, "previous_expires", config.previous_expires, &token.previous_expires_ms,
              document, problems);
    if (problems->count != before) {
        return;
    }
    if (tokens->n == RF_TOKENS_MAX) {
        rf_problem_at(problems, document, entry->line, entry->column,
                      "too many tokens (at most %u)", RF_TOKENS_MAX);
        return;
    }
    snprintf(token.id, sizeof(token.id), "%s", config.id);
    snprintf(token.role, sizeof(token.role), "%s", config.role);
    tokens->list[tokens->n++] = token;
}

static struct rf_result take_document(const struct rf_document *document, bool is_file,
                                      struct rf_tokens *tokens, struct rf_problems *problems,
                                      uint32_t before)
{
    struct file_config file = {0};
    (void)rf_schema_apply(file_settings, sizeof(file_settings) / sizeof(file_settings[0]), document,
                          &document->root, &file, problems)
        .rc;
    if (file.roles != NULL && file.roles->kind != RF_TREE_MAP) {
        rf_problem_at(problems, document, file.roles->line, file.roles->column,
                      "roles: expected a name and {tables, allow} for each role");
    }
    for (uint32_t i = 0; file.roles != NULL && i < file.roles->n_children; i++) {
        if (file.roles->kind == RF_TREE_MAP) {
            take_role(&file.roles->children[i], document, tokens, problems);
        }
    }
    if (file.tokens != NULL && file.tokens->kind != RF_TREE_LIST) {
        rf_problem_at(problems, document, file.tokens->line, file.tokens->column,
                      "tokens: expected a list of {id, sha256, role}");
    } else if (file.tokens != NULL) {
        for (uint32_t i = 0; i < file.tokens->n_children; i++) {
            take_token(&file.tokens->children[i], document, is_file, tokens, problems);
        }
    }
    return rf_result(problems->count == before ? RF_OK : RF_CONFIG_INVALID);
}

/* Problems quote the lines of the file, indented. Somebody may have put a token there instead of its hash, and a token may look like
 * anything. So this hides each long word of these lines that is no key. */
static void hide_long_words(struct rf_buf *text, size_t from)
{
    bool   quoted = false;
    size_t word = from;
    for (size_t at = from; at < text->size; at++) {
        uint8_t c = text->data[at];
        if (at == from || text->data[at - 1] == '\n') {
            quoted = c == ' ';
        }
        if (c > ' ' && strchr(":,{}[]\"'", c) == NULL) {
            continue;
        }
        if (quoted && c != ':' && at - word >= SECRET_MIN) {
            memset(text->data + word, '*', at - word);
        }
        word = at + 1;
    }
}

struct rf_result rf_tokens_load(const struct rf_node_config *config, struct rf_tokens *ret_tokens,
                                struct rf_problems *problems)
{
    struct rf_document document;
    uint32_t           before = problems->count;
    const char        *path = config->auth.tokens_file;
    char               why[RF_FILE_WHY];
    if (config->auth.none || path[0] == 0) {
        return rf_result(RF_OK);
    }
    if (!rf_file_check(path, RF_FILE_REVOKING, why)) {
        rf_problem_of(problems, config->path, "auth.tokens_file", "cannot open %s: %s", path, why);
        return rf_result(RF_CONFIG_INVALID);
    }
    size_t           from = problems->text.size;
    struct rf_result taken = rf_tree_load(path, &document, problems);
    if (taken.rc != RF_NO_MEMORY) {
        (void)rf_environment_expand(&document, problems);
        taken = take_document(&document, true, ret_tokens, problems, before);
    }
    hide_long_words(&problems->text, from);
    rf_document_free(&document);
    return taken;
}

/* Appends the file's text in lower case, without a byte order mark, comments and white space, and a final NUL. False: it exists, but
 * cannot be read. */
static bool read_bare_text(const char *path, struct rf_buf *text)
{
    char  why[RF_FILE_WHY];
    FILE *file = rf_file_open(path, RF_FILE_PUBLIC, why);
    bool  good = file != NULL || (access(path, F_OK) != 0 && errno == ENOENT);
    bool  in_comment = false;
    bool  has_begun = false;
    for (int c = 0, last = ' '; file != NULL && (c = getc(file)) != EOF;) {
        /* These are the bytes of the byte order marks of UTF-8 and UTF-16. The latter also has a NUL beside each ASCII character. */
        if (c == 0 || (!has_begun && strchr("\xef\xbb\xbf\xfe\xff", c) != NULL)) {
            continue;
        }
        has_begun = true;
        in_comment = c != '\n' && (in_comment || (c == '#' && isspace(last)));
        last = c;
        if (!in_comment && c > ' ') {
            rf_buf_append(text, &(char){(char)tolower(c)}, 1);
        }
    }
    if (file != NULL) {
        good = ferror(file) == 0;
        fclose(file);
    }
    rf_buf_append(text, "", 1);
    return good && !text->failed;
}

bool rf_tokens_drop_removed(const char *path, struct rf_tokens *tokens)
{
    struct rf_buf bare = {0};
    uint32_t      before = tokens->n, n_kept = 0;
    /* With variables, a token may still be listed although its hash is not in the text. */
    if (read_bare_text(path, &bare) && strstr((const char *)bare.data, "${") == NULL) {
        for (uint32_t i = 0; i < before; i++) {
            char digits[2 * sizeof(tokens->list[i].sha256) + 1];
            rf_hex_write(tokens->list[i].sha256, sizeof(tokens->list[i].sha256), digits);
            if (strstr((const char *)bare.data, digits) != NULL) {
                tokens->list[n_kept++] = tokens->list[i];
            }
        }
        tokens->n = n_kept != 0 || bare.data[0] == 0 ? n_kept : before;
    }
    rf_buf_fini(&bare);
    return tokens->n != before;
}

struct rf_result rf_tokens_parse(const char *path, struct rf_slice text, struct rf_tokens *tokens,
                                 struct rf_problems *problems)
{
    struct rf_document document;
    uint32_t           before = problems->count;
    struct rf_result   taken = rf_tree_parse(path, text, &document, problems);
    if (taken.rc != RF_NO_MEMORY) {
        taken = take_document(&document, false, tokens, problems, before);
    }
    rf_document_free(&document);
    return taken;
}

/* ---- Roles -------------------------------------------------------------------------------- */

const struct rf_role *rf_tokens_role(const struct rf_tokens *tokens, const char *name)
{
    for (uint32_t i = 0; i < N_BUILT_IN; i++) {
        if (strcmp(built_in[i].name, name) == 0) {
            return &built_in[i];
        }
    }
    rf_assert(tokens->n_roles <= RF_ROLES_MAX);
    for (uint32_t i = 0; i < tokens->n_roles; i++) {
        if (strcmp(tokens->roles[i].name, name) == 0) {
            return &tokens->roles[i];
        }
    }
    return NULL;
}

bool rf_role_has_table(const struct rf_role *role, const char *table)
{
    for (const char *at = role->tables; *at != 0; at += strlen(at) + 1) {
        if (rf_name_matches(at, table)) {
            return true;
        }
    }
    return false;
}

bool rf_role_has_key(const struct rf_role *role, struct rf_slice key)
{
    for (const char *at = role->prefixes; *at != 0; at += strlen(at) + 1) {
        if (rf_slice_starts_with(key, rf_slice_str(at))) {
            return true;
        }
    }
    return role->prefixes[0] == 0;
}

bool rf_tokens_add(struct rf_tokens *tokens, const struct rf_tokens *more)
{
    bool all = true;
    for (uint32_t i = 0; i < more->n_roles; i++) {
        if (rf_tokens_role(tokens, more->roles[i].name) != NULL) {
            continue;
        }
        if (tokens->n_roles == RF_ROLES_MAX) {
            all = false;
            break;
        }
        tokens->roles[tokens->n_roles] = more->roles[i];
        tokens->roles[tokens->n_roles++].of_file = true;
    }
    /* Tokens are added also when a role had no room: one may be the only administrator's. */
    uint32_t room = RF_TOKENS_MAX - tokens->n;
    for (uint32_t i = 0; i < more->n && i < room; i++) {
        tokens->list[tokens->n] = more->list[i];
        tokens->list[tokens->n++].of_file = true;
    }
    return all && more->n <= room;
}

/* ---- Look-up ------------------------------------------------------------------------------ */

struct rf_auth *rf_auth_new(bool open)
{
    struct rf_auth *auth = RF_NEW(struct rf_auth);
    if (auth != NULL) {
        atomic_init(&auth->refs, 1);
        auth->open = open;
    }
    return auth;
}

const struct rf_role *rf_auth_role(const struct rf_auth *auth, uint32_t i)
{
    rf_assert(i < rf_auth_n_roles(auth));
    return i < N_BUILT_IN ? &built_in[i] : &auth->tokens.roles[i - N_BUILT_IN];
}

struct rf_rate *rf_auth_rate(struct rf_auth *auth, const struct rf_role *role)
{
    for (uint32_t i = 0; i < N_BUILT_IN; i++) {
        if (role == &built_in[i]) {
            return &auth->rates[i];
        }
    }
    rf_assert(role >= auth->tokens.roles && role < auth->tokens.roles + auth->tokens.n_roles);
    return &auth->rates[N_BUILT_IN + (size_t)(role - auth->tokens.roles)];
}

static int longest_first(uint64_t left_expires_ms, uint64_t right_expires_ms)
{
    return (left_expires_ms < right_expires_ms) - (left_expires_ms > right_expires_ms);
}

static int by_id(const void *a, const void *b)
{
    const struct rf_token *left = a, *right = b;
    int                    order = strcmp(left->id, right->id);
    return order != 0 ? order : longest_first(left->expires_ms, right->expires_ms);
}

static int by_hash(const void *a, const void *b)
{
    const struct rf_secret *left = a, *right = b;
    int                     order = memcmp(left->sha256, right->sha256, sizeof(left->sha256));
    return order != 0 ? order : longest_first(left->expires_ms, right->expires_ms);
}

static void add_secret(struct rf_auth *auth, uint32_t index, bool is_previous)
{
    const struct rf_token *token = &auth->tokens.list[index];
    struct rf_secret      *secret = &auth->secrets[auth->n_secrets++];
    *secret = (struct rf_secret){.expires_ms =
                                     is_previous ? token->previous_expires_ms : token->expires_ms,
                                 .token = index,
                                 .is_previous = is_previous};
    memcpy(secret->sha256, is_previous ? token->previous_sha256 : token->sha256,
           sizeof(secret->sha256));
}

void rf_auth_seal(struct rf_auth *auth)
{
    rf_assert(auth->tokens.n <= RF_TOKENS_MAX);
    qsort(auth->tokens.list, auth->tokens.n, sizeof(struct rf_token), by_id);
    auth->n_secrets = 0;
    for (uint32_t i = 0; i < auth->tokens.n; i++) {
        add_secret(auth, i, false);
        if (auth->tokens.list[i].previous_expires_ms != 0) {
            add_secret(auth, i, true);
        }
    }
    qsort(auth->secrets, auth->n_secrets, sizeof(struct rf_secret), by_hash);
}

bool rf_auth_keeps(const struct rf_auth *before, const struct rf_auth *after)
{
    bool all = before->open == after->open;
    for (uint32_t i = 0; i < before->n_secrets && all; i++) {
        const struct rf_secret *secret = &before->secrets[i];
        const struct rf_secret *now = rf_auth_find(after, secret->sha256);
        all = secret->expires_ms <= after->confirmed_ms ||
              (now != NULL && now->expires_ms >= secret->expires_ms &&
               strcmp(rf_auth_token(after, now)->role, rf_auth_token(before, secret)->role) == 0);
    }
    for (uint32_t i = 0; i < before->tokens.n_roles && all; i++) {
        const struct rf_role *role = &before->tokens.roles[i];
        const struct rf_role *now = rf_tokens_role(&after->tokens, role->name);
        all = now != NULL && now->may == role->may &&
              memcmp(now->tables, role->tables, sizeof(role->tables)) == 0 &&
              memcmp(now->prefixes, role->prefixes, sizeof(role->prefixes)) == 0;
    }
    return all;
}

struct rf_auth *rf_auth_take(struct rf_auth *auth)
{
    uint32_t before = atomic_fetch_add(&auth->refs, 1);
    rf_assert(before != 0);
    return auth;
}

void rf_auth_drop(struct rf_auth *auth)
{
    if (auth != NULL && atomic_fetch_sub(&auth->refs, 1) == 1) {
        rf_blob_drop(auth->inactive);
        rf_mem_free(auth);
    }
}

/* The time that this takes depends on hashes. Nobody can draw conclusions about tokens from it. */
const struct rf_secret *rf_auth_find(const struct rf_auth *auth, const uint8_t sha256[32])
{
    uint32_t from = 0, to = auth->n_secrets;
    while (from < to) {
        uint32_t middle = (from + to) / 2;
        bool     before = memcmp(auth->secrets[middle].sha256, sha256, 32) < 0;
        from = before ? middle + 1 : from;
        to = before ? to : middle;
    }
    bool found = from < auth->n_secrets && memcmp(auth->secrets[from].sha256, sha256, 32) == 0;
    return found ? &auth->secrets[from] : NULL;
}
