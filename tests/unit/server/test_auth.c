/* Authentication with the bearer tokens of RFC 6750, which are stored as hashes. */
#include "mem_util.h"
#include "test_util.h"

#include <openssl/sha.h>
#include <stdio.h>
#include <string.h>

#include "config/token_expiry.h"
#include "ring/map_rights.h"
#include "server/catalog/rights.h"
#include "server/http/access.h"

#define NOW_MS 1000000u

static struct rf_auth auth;

#define KEY(text) rf_slice_str(text)

static void add_token(const char *text, const char *id, uint64_t expires_ms)
{
    struct rf_token *token = &auth.tokens.list[auth.tokens.n++];
    SHA256((const uint8_t *)text, strlen(text), token->sha256);
    strcpy(token->id, id);
    strcpy(token->role, "admin");
    token->expires_ms = expires_ms;
}

static int set_up(void **state)
{
    (void)state;
    memset(&auth, 0, sizeof(auth));
    add_token("rft_one", "one", RF_TOKEN_LASTS);
    add_token("rft_two", "two", NOW_MS + 1);
    add_token("rft_old", "old", NOW_MS);
    add_token("rft_twice", "former", NOW_MS - 1);
    add_token("rft_twice", "twice", NOW_MS + 1);
    rf_auth_seal(&auth);
    return 0;
}

/* Returns the id of the token in the header; NULL if it is refused. */
static const char *who(const char *header)
{
    const struct rf_secret *secret = NULL;
    bool known = rf_ok(rf_auth_check(&auth, rf_slice_str(header), NOW_MS, &secret));
    return known ? rf_auth_token(&auth, secret)->id : NULL;
}

/* Each token is accepted with its own id until it expires, whatever the case of the scheme. All others are
 * refused. */
static void tokens_are_told_apart(void **state)
{
    static const char *const wrong[] = {"",
                                        "Bearer",
                                        "Bearer ",
                                        "Bearer rft_on",
                                        "Bearer rft_onee",
                                        "rft_one",
                                        "Bearer  rft_one",
                                        "Basic rft_one",
                                        "Bearer RFT_ONE",
                                        "Bearer rft_old",
                                        "Bearerrft_one"};
    (void)state;
    assert_string_equal("one", who("Bearer rft_one"));
    assert_string_equal("two", who("bEARER rft_two"));
    assert_string_equal("twice", who("Bearer rft_twice"));
    for (size_t i = 0; i < sizeof(wrong) / sizeof(wrong[0]); i++) {
        assert_null(who(wrong[i]));
    }
}

/* The whole hash is compared. Method: hashes that differ in one bit, in each byte. */
static void every_byte_counts(void **state)
{
    (void)state;
    auth.tokens.n = 0;
    add_token("rft_one", "one", RF_TOKEN_LASTS);
    for (size_t i = 0; i < 32; i++) {
        auth.tokens.list[0].sha256[i] ^= 1;
        rf_auth_seal(&auth);
        assert_null(who("Bearer rft_one"));
        auth.tokens.list[0].sha256[i] ^= 1;
    }
    rf_auth_seal(&auth);
    assert_string_equal("one", who("Bearer rft_one"));
}

/* A role allows its verbs on its tables and keys, and the refusal is the same whatever exists. */
static void roles_have_limits(void **state)
{
    static const struct rf_role app = {.name = "app",
                                       .may = RF_MAY_READ | RF_MAY_WRITE,
                                       .tables = "carts\0user_*\0",
                                       .prefixes = "a:\0b\0"};
    char                        detail[256];
    (void)state;
    assert_int_equal(RF_OK, rf_access_item(&app, RF_MAY_READ, "carts", KEY("a:1"), detail));
    assert_int_equal(RF_OK, rf_access_item(&app, RF_MAY_WRITE, "user_1", KEY("b"), detail));
    assert_int_equal(RF_OK, rf_access_item(&app, RF_MAY_READ, "user_", rf_slice(NULL, 0), detail));
    assert_int_equal(RF_FORBIDDEN, rf_access_item(&app, RF_MAY_READ, "carts", KEY("a"), detail));
    assert_string_equal("the role 'app' may not read items of the table 'carts' with this key",
                        detail);
    assert_int_equal(RF_FORBIDDEN, rf_access_item(&app, RF_MAY_DELETE, "carts", KEY("b"), detail));
    assert_string_equal("the role 'app' may not delete items of the table 'carts'", detail);
    assert_int_equal(RF_FORBIDDEN, rf_access_item(&app, RF_MAY_READ, "carts2", KEY("b"), detail));
    assert_int_equal(RF_FORBIDDEN, rf_access_item(&app, RF_MAY_READ, "user", KEY("b"), detail));
    const struct rf_role *admin = rf_tokens_role(&auth.tokens, "admin");
    const struct rf_role *monitor = rf_tokens_role(&auth.tokens, "monitor");
    assert_int_equal(RF_OK, rf_access_item(admin, RF_MAY_DELETE, "carts", KEY("\1"), detail));
    assert_int_equal(RF_FORBIDDEN, rf_access_item(monitor, RF_MAY_READ, "carts", KEY("a"), detail));
    assert_null(rf_tokens_role(&auth.tokens, "app"));
}

/* However many roles the cluster has, the tokens of a node's file work: the only administrator may be there. */
static void files_have_room(void **state)
{
    static struct rf_tokens cluster, file;
    (void)state;
    cluster.n_roles = RF_ROLES_MAX;
    for (uint32_t i = 0; i < RF_ROLES_MAX; i++) {
        snprintf(cluster.roles[i].name, sizeof(cluster.roles[i].name), "role%u", i);
    }
    file.n_roles = 1;
    strcpy(file.roles[0].name, "app");
    file.n = 1;
    strcpy(file.list[0].role, "admin");
    assert_false(rf_tokens_add(&cluster, &file));
    assert_int_equal(1, cluster.n);
    assert_string_equal("admin", cluster.list[0].role);
}

static enum rf_rc check(const struct rf_map *map, const char *name, const char *text)
{
    char                why[320];
    struct rf_map_entry right = rf_map_entry_make(name, rf_slice_str(text), rf_slice(NULL, 0));
    enum rf_rc          rc = rf_rights_check(map, &auth.tokens, &right, why);
    rf_blob_drop(right.blob);
    return rc;
}

/* Two members remove a role and make a token for it at the same time. The token can be revoked, and until then no new role brings it to
 * life. */
static void tokens_without_role_can_be_revoked(void **state)
{
    static const char token[] = "{\"id\":\"t\",\"role\":\"app\"}", role[] = "{\"tables\":[]}";
    struct rf_map     map = {0};
    (void)state;
    assert_int_equal(RF_INVALID_VALUE, check(&map, "token/t", token));
    assert_int_equal(RF_NOT_FOUND, check(&map, "token/t", ""));
    assert_int_equal(RF_CONFLICT, check(&map, "token/one", "")); /* of the file */
    assert_null(rf_map_grant(&map, "token/t", rf_slice_str(token)));
    assert_int_equal(RF_CONFLICT, check(&map, "role/app", role));
    assert_int_equal(RF_OK, check(&map, "token/t", ""));
    assert_null(rf_map_grant(&map, "token/t", rf_slice(NULL, 0)));
    assert_int_equal(RF_OK, check(&map, "role/app", role));
    assert_null(rf_map_grant(&map, "role/app", rf_slice_str(role)));
    assert_int_equal(RF_OK, check(&map, "token/t", token));
    assert_int_equal(RF_OK, check(&map, "role/app", ""));
    rf_map_fini(&map);
}

/* JSON has numbers and truth values beside texts. */
static void lists_have_texts(void **state)
{
    (void)state;
    struct rf_role           role;
    char                     why[256];
    static const char *const wrong[] = {"false", "12", "1.5", "null", "[]", "\"\""};
    for (size_t i = 0; i < sizeof(wrong) / sizeof(wrong[0]); i++) {
        char text[100];
        snprintf(text, sizeof(text), "{\"tables\":[\"*\"],\"allow\":[\"read\"],\"prefixes\":[%s]}",
                 wrong[i]);
        assert_int_equal(RF_INVALID_VALUE, rf_rights_parse("app", rf_slice_str(text), &role, why));
    }
    assert_int_equal(RF_OK, rf_rights_parse("app",
                                            rf_slice_str("{\"tables\":[\"*\"],\"allow\":[\"read\"],"
                                                         "\"prefixes\":[\"false\",\"12\"]}"),
                                            &role, why));
}

/* Without memory a role is refused. It never loses a part, such as its prefixes. Method: each allocation fails once. */
static void roles_are_whole(void **state)
{
    static const char text[] =
        "{\"tables\":[\"*\"],\"allow\":[\"read\"],\"prefixes\":[\"a\",\"b\"]}";
    struct rf_role role;
    char           why[256];
    unsigned       n = 0;
    (void)state;
    for (test_mem_countdown = 0; test_mem_countdown == 0 && n < 1000;) {
        test_mem_countdown = ++n;
        enum rf_rc rc = rf_rights_parse("app", rf_slice_str(text), &role, why);
        assert_true(rc == RF_OK || rc == RF_NO_MEMORY);
        assert_true(rc != RF_OK || memcmp(role.prefixes, "a\0b\0", 5) == 0);
    }
    test_mem_countdown = 0;
    assert_in_range(n, 10, 999);
}

/* Who waits for a change is disturbed when somebody has lost rights, and not when there are more tokens. */
static void losses_are_seen(void **state)
{
    static struct rf_auth before;
    (void)state;
    before = auth;
    assert_true(rf_auth_keeps(&before, &auth));
    add_token("rft_new", "new", RF_TOKEN_LASTS);
    rf_auth_seal(&auth);
    assert_true(rf_auth_keeps(&before, &auth));
    assert_false(rf_auth_keeps(&auth, &before));
    auth.tokens.n_roles = before.tokens.n_roles = 1;
    strcpy(auth.tokens.roles[0].name, "app");
    before.tokens.roles[0] = auth.tokens.roles[0];
    assert_true(rf_auth_keeps(&before, &auth));
    strcpy(auth.tokens.roles[0].prefixes, "a");
    assert_false(rf_auth_keeps(&before, &auth));
}

/* A restore deactivates every role and token, and no name ever exists in both forms. */
static void inactive_rights(void **state)
{
    struct rf_map   map = {.epoch = 1};
    struct rf_slice activate = rf_slice_str(RF_RIGHT_ACTIVATE);
    (void)state;
    assert_null(rf_map_grant(&map, "token/a", rf_slice_str("new")));
    assert_non_null(rf_map_grant(&map, "~token/a", rf_slice_str("saved")));
    assert_non_null(rf_map_grant(&map, "~token/b", activate));
    assert_int_equal(2, map.epoch);
    assert_null(rf_map_grant(&map, "~token/b", rf_slice_str("saved")));
    assert_null(rf_map_grant(&map, "token/c", rf_slice_str("newer")));
    map.rights[3].name[strlen("token/")] = 'b'; /* a twin, as release 0.4.0 would add it */
    assert_null(rf_map_grant(&map, RF_RIGHTS_RESTORES, rf_slice_str("1")));
    assert_int_equal(1, rf_map_restores(&map));
    assert_int_equal(4, map.n_rights); /* with the receipt of b */
    assert_int_equal(0,
                     rf_map_right_digest(&map, "token/a") | rf_map_right_digest(&map, "token/b"));
    assert_null(rf_map_grant(&map, "~token/b", activate));
    assert_true(rf_slice_is(rf_map_right_text(&map, "token/b"), "newer"));
    assert_null(rf_map_grant(&map, "token/a", rf_slice_str("again")));
    assert_int_equal(0,
                     rf_map_right_digest(&map, "~token/a") | rf_map_right_digest(&map, "~token/b"));
    rf_map_fini(&map);
}

/* Both secrets of a rotated token have its id, until the grace period ends. */
static void previous_secrets_end_first(void **state)
{
    (void)state;
    for (uint64_t left_ms = 0; left_ms <= 1; left_ms++) {
        auth.tokens.n = 0;
        add_token("rft_new", "app", RF_TOKEN_LASTS);
        SHA256((const uint8_t *)"rft_previous", strlen("rft_previous"),
               auth.tokens.list[0].previous_sha256);
        auth.tokens.list[0].previous_expires_ms = NOW_MS + left_ms;
        rf_auth_seal(&auth);
        assert_string_equal("app", who("Bearer rft_new"));
        assert_int_equal(left_ms != 0, who("Bearer rft_previous") != NULL);
    }
}

static void removing_expired_tokens_disturbs_nobody(void **state)
{
    static struct rf_auth before;
    (void)state;
    before = auth;
    auth.tokens.n = 0;
    add_token("rft_one", "one", RF_TOKEN_LASTS);
    rf_auth_seal(&auth);
    auth.confirmed_ms = NOW_MS;
    assert_false(rf_auth_keeps(&before, &auth));
    auth.confirmed_ms = NOW_MS + 1;
    assert_true(rf_auth_keeps(&before, &auth));
}

#define HASH_1 "1111111111111111111111111111111111111111111111111111111111111111"
#define HASH_2 "2222222222222222222222222222222222222222222222222222222222222222"
/* As release 0.5.0 stores it in the map. Later releases must keep reading this text. */
#define ROTATED                                                                                    \
    "{\"id\":\"a\",\"role\":\"admin\",\"sha256\":\"" HASH_2                                        \
    "\",\"expires\":\"2027-04-01T00:00:00Z\","                                                     \
    "\"created\":\"2027-01-01T00:00:00Z\",\"previous_sha256\":\"" HASH_1                           \
    "\",\"previous_expires\":\"2027-01-02T00:00:00Z\"}"

static void rotated_tokens_keep_their_text(void **state)
{
    static struct rf_tokens tokens;
    struct rf_problems      problems = {0};
    struct rf_buf           text = {0};
    (void)state;
    assert_true(rf_ok(rf_tokens_parse("map", KEY("tokens: [" ROTATED "]"), &tokens, &problems)));
    assert_int_equal(RF_TOKEN_DAY_MS,
                     tokens.list[0].previous_expires_ms - tokens.list[0].created_ms);
    rf_rights_put_token(&text, &tokens.list[0]);
    assert_true(rf_slice_is(rf_buf_slice(&text), ROTATED));
    rf_buf_fini(&text);
    rf_problems_fini(&problems);
}

#define TOKEN_A(role, hash, more)                                                                  \
    "{\"id\":\"a\",\"role\":\"" role "\",\"sha256\":\"" hash "\"" more "}"

/* A rotation or removal by a node that has missed another change of the token must not undo it. */
static void stale_rotations_are_refused(void **state)
{
    static const struct {
        const char *text; /* in the map */
        enum rf_rc  rc;
    } cases[] = {
        {TOKEN_A("shop", HASH_2, ",\"expires\":\"1970-01-02T00:00:00Z\""), RF_OK},
        {TOKEN_A("shop", HASH_2, ", \"expires\": \"1970-01-02T01:00:00+01:00\""), RF_OK},
        {TOKEN_A("shop", HASH_1, ",\"expires\":\"1970-01-02T00:00:00Z\""), RF_CONFLICT},
        {TOKEN_A("monitor", HASH_2, ",\"expires\":\"1970-01-02T00:00:00Z\""), RF_CONFLICT},
        {TOKEN_A("shop", HASH_2, ""), RF_CONFLICT},
        {"", RF_CONFLICT},
    };
    struct rf_map   map = {.epoch = 1};
    struct rf_token token = {.id = "a", .role = "shop", .expires_ms = RF_TOKEN_DAY_MS};
    char            why[320];
    (void)state;
    memset(token.sha256, 0x22, sizeof(token.sha256));
    struct rf_map_entry rotation = rf_rights_replace_token(&token, &token);
    struct rf_map_entry removal = rf_rights_replace_token(&token, NULL);
    for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
        assert_null(rf_map_grant(&map, "token/a", rf_slice_str(cases[i].text)));
        assert_int_equal(cases[i].rc, rf_rights_check(&map, &auth.tokens, &rotation, why));
        assert_int_equal(cases[i].rc, rf_rights_check(&map, &auth.tokens, &removal, why));
    }
    rf_blob_drop(rotation.blob);
    rf_blob_drop(removal.blob);
    rf_map_fini(&map);
}

/* An expired token may have been given a new expiry while its removal was under way. */
static void changed_tokens_are_not_removed(void **state)
{
    struct rf_map map = {.epoch = 1};
    (void)state;
    assert_null(rf_map_grant(&map, "token/a", KEY("expired")));
    assert_null(rf_map_grant(&map, "token/b", KEY("expired")));
    uint64_t digests[] = {rf_map_right_digest(&map, "token/a"),
                          rf_map_right_digest(&map, "token/b")};
    assert_null(rf_map_grant(&map, "token/b", KEY("renewed")));
    rf_map_remove_rights(&map, rf_slice(digests, sizeof(digests)));
    assert_int_equal(1, map.n_rights);
    assert_string_equal("token/b", map.rights[0].name);
    rf_map_fini(&map);
}

/* Otherwise an operator could not even restrict a role, or replace a stolen secret. */
static void a_full_map_takes_replacements(void **state)
{
    struct rf_map map = {.epoch = 1};
    char          name[32];
    uint32_t      n = 0;
    (void)state;
    do {
        snprintf(name, sizeof(name), "role/%04u", n++);
    } while (rf_map_grant(&map, name, KEY(HASH_1)) == NULL);
    assert_null(rf_map_grant(&map, "role/0000", KEY(HASH_2)));
    assert_non_null(rf_map_grant(&map, "role/0000", KEY(HASH_1 HASH_1 HASH_1)));
    rf_map_fini(&map);
}

static void warnings_depend_on_the_lifetime(void **state)
{
    static const struct {
        const char *id;
        uint64_t    created, expires; /* days; today is 1000 */
    } tokens[] = {
        {"year-early", 700, 1031},  {"year", 700, 1030},        {"month-early", 980, 1008},
        {"month", 979, 1007},       {"week", 994, 1001},        {"unknown", 0, 1002},
        {"just-expired", 700, 994}, {"long-expired", 700, 993}, {"replaced", 700, 1001},
        {"replaced", 999, 1400},
    };
    static const char *const expected[] = {"just-expired", "unknown", "month", "year"};
    const struct rf_token   *first[4];
    (void)state;
    memset(&auth, 0, sizeof(auth));
    for (size_t i = 0; i < sizeof(tokens) / sizeof(tokens[0]); i++) {
        add_token(tokens[i].id, tokens[i].id, tokens[i].expires * RF_TOKEN_DAY_MS);
        auth.tokens.list[i].created_ms = tokens[i].created * RF_TOKEN_DAY_MS;
    }
    add_token("rft_lasting", "lasting", RF_TOKEN_LASTS);
    rf_auth_seal(&auth);
    for (uint32_t max = 0; max <= 4; max++) {
        assert_int_equal(4, rf_tokens_expiring(&auth, 1000 * RF_TOKEN_DAY_MS, first, max));
        for (uint32_t i = 0; i < max; i++) {
            assert_string_equal(expected[i], first[i]->id);
        }
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(lists_have_texts),
        cmocka_unit_test_setup(tokens_are_told_apart, set_up),
        cmocka_unit_test_setup(every_byte_counts, set_up),
        cmocka_unit_test_setup(roles_have_limits, set_up),
        cmocka_unit_test_setup(files_have_room, set_up),
        cmocka_unit_test_setup(tokens_without_role_can_be_revoked, set_up),
        cmocka_unit_test_setup(roles_are_whole, set_up),
        cmocka_unit_test_setup(losses_are_seen, set_up),
        cmocka_unit_test(inactive_rights),
        cmocka_unit_test_setup(previous_secrets_end_first, set_up),
        cmocka_unit_test_setup(removing_expired_tokens_disturbs_nobody, set_up),
        cmocka_unit_test(rotated_tokens_keep_their_text),
        cmocka_unit_test(stale_rotations_are_refused),
        cmocka_unit_test(changed_tokens_are_not_removed),
        cmocka_unit_test(a_full_map_takes_replacements),
        cmocka_unit_test(warnings_depend_on_the_lifetime),
    };
    return cmocka_run_group_tests_name("auth", tests, NULL, NULL);
}
