/* Roles and tokens: who may use the server, and for what. A node has them from its tokens file, and from the map of the cluster,
 * which has them in the same form. Of each token there is only the SHA-256. */
#ifndef RF_CONFIG_TOKENS_H
#define RF_CONFIG_TOKENS_H

#include <stdatomic.h>

#include "base/blob.h"
#include "base/rate.h"
#include "config/node_config.h"

#define RF_TOKENS_MAX 1024u
#define RF_ROLES_MAX 128u
#define RF_ROLE_LIST_MAX 512u
#define RF_TOKEN_LASTS UINT64_MAX

/* What a role may do: bits. */
enum rf_may {
    RF_MAY_READ = 1,
    RF_MAY_WRITE = 2,
    RF_MAY_DELETE = 4,
    RF_MAY_BACKUP = 8, /* read all rows, definitions, roles and the hashes of tokens */
    RF_MAY_MONITOR = 16,
    RF_MAY_ADMIN = 32,
};

struct rf_role {
    char     name[64];
    bool     of_file; /* or of the cluster */
    uint32_t may;     /* enum rf_may; the first three hold for `tables` and `prefixes` */
    /* Lists of texts: each ends with a NUL, and one more NUL ends the list. */
    char    tables[RF_ROLE_LIST_MAX];   /* names; with '*' at the end all that begin so */
    char    prefixes[RF_ROLE_LIST_MAX]; /* of keys; an empty list: all keys */
    int64_t requests_per_second;        /* in the whole cluster; 0: limits.requests_per_second */
};

#define RF_ROLES_BUILT_IN 2u

struct rf_token {
    uint8_t  sha256[32];
    char     id[64];
    char     role[64];
    bool     of_file;    /* or of the cluster */
    uint64_t expires_ms; /* milliseconds since the epoch; RF_TOKEN_LASTS: never */
    uint64_t created_ms; /* when its expiry was set; 0: unknown */
    /* After a rotation, the secret that it had before, and the end of the grace period; 0: there is no such secret. */
    uint8_t  previous_sha256[32];
    uint64_t previous_expires_ms;
};

/* An entry of the index by which tokens are looked up. A rotated token has two. */
struct rf_secret {
    uint8_t  sha256[32];
    uint64_t expires_ms;
    uint32_t token; /* index in the list of tokens */
    bool     is_previous;
    /* When the use of this secret was last logged, in seconds since the epoch. */
    _Atomic uint64_t logged_s;
};

struct rf_tokens {
    uint32_t        n, n_roles;
    struct rf_token list[RF_TOKENS_MAX];
    struct rf_role  roles[RF_ROLES_MAX]; /* without the built-in ones */
};

/* Who may use the server. All threads share it, and nobody changes it after rf_auth_seal, but for the rates and `logged_s`. */
struct rf_auth {
    _Atomic uint32_t refs;
    bool             open;   /* auth: none */
    struct rf_tokens tokens; /* sorted by id, and then with the one that lasts longest first */
    uint64_t         confirmed_ms; /* a time that is known to have passed when it was made, or 0 */
    uint32_t         n_secrets;
    struct rf_secret secrets[2 * RF_TOKENS_MAX];              /* sorted by hash */
    struct rf_rate   rates[RF_ROLES_BUILT_IN + RF_ROLES_MAX]; /* as rf_auth_role */
    /* The inactive roles and tokens, for rf_inactive_next (server/catalog/rights.h). One reference, or NULL. */
    struct rf_blob *inactive;
};

/* Loads and checks the auth.tokens_file if the configuration names one; mistakes are added to the problems. RF_OK,
 * RF_CONFIG_INVALID, RF_NO_MEMORY. Blocks. */
RF_CHECKED struct rf_result rf_tokens_load(const struct rf_node_config *config,
                                           struct rf_tokens            *ret_tokens,
                                           struct rf_problems          *problems);
/* For a tokens file with mistakes, which cannot be loaded: drops those of its former tokens whose hashes are no longer in its text, so
 * that a typo does not delay a revocation. A missing or empty file drops them all. A file that has other text but none of the hashes is
 * taken for the wrong file, and drops none. Returns whether any token was dropped. Blocks. */
bool rf_tokens_drop_removed(const char *path, struct rf_tokens *tokens);
/* Like rf_tokens_load, for a text with the form of such a file, whose tokens may also have a previous secret.
 * Adds to the tokens what is valid; nothing with RF_NO_MEMORY. */
RF_CHECKED struct rf_result rf_tokens_parse(const char *path, struct rf_slice text,
                                            struct rf_tokens *tokens, struct rf_problems *problems);
/* Adds tokens and roles of a tokens file to those of the cluster. A role that is there already stays as it is. False: there is no room
 * for all. */
bool rf_tokens_add(struct rf_tokens *tokens, const struct rf_tokens *more);
/* The role of this name, built-in ones included; NULL: there is none. */
const struct rf_role *rf_tokens_role(const struct rf_tokens *tokens, const char *name);

/* Without tokens, with one reference. NULL without memory. */
struct rf_auth *rf_auth_new(bool open);
/* Prepares look-ups: to be called after the last change. */
void rf_auth_seal(struct rf_auth *auth);
/* Has everybody still the rights of before? True also when somebody has got more tokens or roles.
 * Secrets that had expired by the `confirmed_ms` of `after` do not count. */
bool rf_auth_keeps(const struct rf_auth *before, const struct rf_auth *after);
/* One more reference. */
struct rf_auth *rf_auth_take(struct rf_auth *auth);
/* One reference less. NULL is allowed. */
void rf_auth_drop(struct rf_auth *auth);
/* The secret with this hash, which may have expired; NULL: there is none. */
const struct rf_secret *rf_auth_find(const struct rf_auth *auth, const uint8_t sha256[32]);
static inline const struct rf_token *rf_auth_token(const struct rf_auth   *auth,
                                                   const struct rf_secret *secret)
{
    return &auth->tokens.list[secret->token];
}

/* All roles by number: the built-in ones come first. @param i below rf_auth_n_roles */
static inline uint32_t rf_auth_n_roles(const struct rf_auth *auth)
{
    return RF_ROLES_BUILT_IN + auth->tokens.n_roles;
}
const struct rf_role *rf_auth_role(const struct rf_auth *auth, uint32_t i);
/* The limit for a role that `auth` has. */
struct rf_rate *rf_auth_rate(struct rf_auth *auth, const struct rf_role *role);

/* Does the list have a pattern for the table? */
bool rf_role_has_table(const struct rf_role *role, const char *table);
/* Does the key begin with a prefix of the role? */
bool rf_role_has_key(const struct rf_role *role, struct rf_slice key);

#endif
