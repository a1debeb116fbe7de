/* Who may use the server: tokens and roles of this node's tokens file, and those of the cluster's map, which all nodes have.
 *
 * In the map (ring/map_rights.h) a role has the name "role/NAME", and a token "token/ID". Their texts are JSON, and have the same members
 * as in a tokens file, and after a rotation `previous_sha256` and `previous_expires`.
 * Inactive ones have RF_RIGHT_INACTIVE before their names. */
#ifndef RF_SERVER_CATALOG_RIGHTS_H
#define RF_SERVER_CATALOG_RIGHTS_H

#include "core/event.h"
#include "server/catalog/catalog.h"

#define RF_RIGHTS_ROLE "role/"
#define RF_RIGHTS_TOKEN "token/"

/* Of the map. The rest of RF_ROLES_MAX and RF_TOKENS_MAX is for the tokens files. */
#define RF_RIGHTS_ROLES_MAX (RF_ROLES_MAX - 32u)
#define RF_RIGHTS_TOKENS_MAX (RF_TOKENS_MAX - 64u)

/* Joins both sources in catalog->rights.auth. A role of the cluster goes before one of the file with the same name. False without
 * memory: nothing has changed. Thread: control's, or before there are threads. */
bool rf_rights_join(struct rf_catalog *catalog);
/* Takes the roles and tokens of a map, and joins them with the file's. False without memory. Thread: control's. */
bool rf_rights_follow(struct rf_catalog *catalog, const struct rf_map *map);

/* A restored role or token, which gives no access until it is activated. */
struct rf_inactive {
    bool        is_token;
    bool        hides; /* a role that still hides the one of its name in the tokens file */
    const char *name;
    const char *json; /* its object in a listing, without a hash */
};

/* Iterates over them, from *offset 0 on. The entry borrows `auth`. False: there are no more. Thread: any. */
bool rf_inactive_next(const struct rf_auth *auth, size_t *offset, struct rf_inactive *ret_entry);

/* Can the cluster get this role or token, or lose it? RF_OK; RF_INVALID_VALUE, RF_NOT_FOUND or RF_CONFLICT with a sentence.
 * @param file what the node's tokens file has; @param right its definition is valid; an empty one removes it. It may also be from
 * rf_rights_replace_token.
 * Thread: any. */
enum rf_rc rf_rights_check(const struct rf_map *map, const struct rf_tokens *file,
                           const struct rf_map_entry *right, char ret_why[320]);
/* Makes the change that replaces an active token, but only while the map still has it as `before` (compare-and-set). The caller owns its
 * reference. All zero without memory. @param after NULL removes the token. Thread: any. */
struct rf_map_entry rf_rights_replace_token(const struct rf_token *before,
                                            const struct rf_token *after);
/* Appends the text of a token in the map. Times are rounded down to seconds. A token with `created_ms` or a previous secret needs
 * RF_FEATURE_TOKEN_ROTATION. Thread: any. */
void rf_rights_put_token(struct rf_buf *text, const struct rf_token *token);
/* Appends a JSON member with a time in UTC, which is the one form that nodes of all releases read in the map. Thread: any. */
void rf_rights_put_time(struct rf_buf *text, const char *member, uint64_t ms);
/* Reads the text of a role. RF_OK; else RF_INVALID_VALUE or RF_NO_MEMORY with a sentence. Thread: any. */
enum rf_rc rf_rights_parse(const char *name, struct rf_slice text, struct rf_role *ret_role,
                           char ret_why[256]);

#endif
