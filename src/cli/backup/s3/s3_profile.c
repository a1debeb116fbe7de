/* Reads the AWS_* variables and the files ~/.aws/credentials and ~/.aws/config, in the order of Amazon's own tools. */
#include <ctype.h>
#include <errno.h>
#include <stdlib.h>

#include "cli/backup/s3/s3_settings.h"
#include "config/spelling.h"

#define PATH_SIZE 1024u
#define WAY_OUT "run `eval \"$(aws configure export-credentials --format env)\"` first"
/* Fills a member of the profile from a variable or a key, unless it already has a value. */
#define TAKE(reading, member, variable, key)                                                       \
    take(reading, (reading)->profile->member, sizeof((reading)->profile->member), variable, key)

enum file { CREDENTIALS, CONFIG, FILES };

struct reading {
    struct rf_s3_profile *profile;
    char                  name[256]; /* the name of the profile */
    char                  paths[FILES][PATH_SIZE];
    json_t               *files[FILES];
    json_t               *sections[FILES]; /* the profile's section in each file */
    struct rf_err        *error;
};

static struct rf_slice variable(const char *name)
{
    const char *value = name == NULL ? NULL : getenv(name);
    return rf_trim(rf_slice_str(value == NULL ? "" : value));
}

/* Returns the value of the environment variable, or else of the profile's key. Either name may be NULL. */
static struct rf_slice look_up(const struct reading *reading, const char *name, const char *key)
{
    struct rf_slice value = variable(name);
    for (int f = 0; f < FILES && value.size == 0; f++) {
        const char *text = json_string_value(json_object_get(reading->sections[f], key));
        value = rf_slice_str(text == NULL ? "" : text);
    }
    return value;
}

static bool is_true(struct rf_slice value)
{
    return rf_spelling_is(value, "true");
}

bool rf_s3_fill(char *to, size_t size, struct rf_slice value, const char *name,
                struct rf_err *error)
{
    if (to[0] != 0 || value.size == 0) {
        return true;
    }
    for (size_t i = 0; i < value.size; i++) {
        if (iscntrl(value.data[i])) {
            return RF_FAIL(error, RF_CONFIG_INVALID,
                           "%s has a line break or another control character", name);
        }
    }
    snprintf(to, size, "%.*s", (int)value.size, (const char *)value.data);
    return value.size < size ||
           RF_FAIL(error, RF_CONFIG_INVALID, "%s is longer than %zu bytes", name, size - 1);
}

static bool take(const struct reading *reading, char *to, size_t size, const char *name,
                 const char *key)
{
    return rf_s3_fill(to, size, look_up(reading, name, key), variable(name).size != 0 ? name : key,
                      reading->error);
}

/* ---- Files ---------------------------------------------------------------------------------- */

static json_t *section_of(const json_t *file, const char *kind, struct rf_slice name)
{
    char full[300];
    snprintf(full, sizeof(full), "%s %.*s", kind, (int)name.size, (const char *)name.data);
    return json_object_get(file, full);
}

/* Reads one profile file. A missing file is ignored. So is an unreadable one that was neither
 * named nor needed, because a service may have another user's HOME. */
static bool read_file(struct reading *reading, enum file f, const char *name, const char *usual)
{
    struct rf_slice home = variable("HOME"), given = variable(name);
    struct rf_slice path = given.size != 0 ? given : rf_slice_str(usual);
    int             tilde = home.size != 0 && rf_slice_starts_with(path, rf_slice_str("~/"));
    snprintf(reading->paths[f], PATH_SIZE, "%.*s%.*s", tilde ? (int)home.size : 0,
             (const char *)home.data, (int)path.size - tilde, (const char *)path.data + tilde);
    FILE *file = fopen(reading->paths[f], "re");
    if (file == NULL) {
        int  error = errno;
        bool has_keys = look_up(reading, "AWS_ACCESS_KEY_ID", "aws_access_key_id").size +
                            variable("AWS_WEB_IDENTITY_TOKEN_FILE").size !=
                        0;
        return error == ENOENT || error == ENOTDIR || (has_keys && given.size == 0) ||
               RF_FAIL(reading->error, RF_IO_ERROR, "cannot read %s: %s", reading->paths[f],
                       strerror(error));
    }
    reading->files[f] = json_object();
    bool good = rf_ini_read(file, reading->paths[f], reading->files[f], reading->error);
    (void)fclose(file);
    json_t *full = section_of(reading->files[f], "profile", rf_slice_str(reading->name));
    json_t *bare = json_object_get(reading->files[f], reading->name);
    reading->sections[f] = full != NULL ? full : bare;
    json_object_update_missing(full, bare);
    return good;
}

static bool read_files(struct reading *reading)
{
    const char *naming = variable("AWS_PROFILE").size != 0 ? "AWS_PROFILE" : "AWS_DEFAULT_PROFILE";
    struct rf_slice named = variable(naming);
    if (!rf_s3_fill(reading->name, sizeof(reading->name),
                    named.size != 0 ? named : rf_slice_str("default"), naming, reading->error) ||
        !read_file(reading, CREDENTIALS, "AWS_SHARED_CREDENTIALS_FILE", "~/.aws/credentials") ||
        !read_file(reading, CONFIG, "AWS_CONFIG_FILE", "~/.aws/config")) {
        return false;
    }
    /* A named profile that does not exist is an error, because it might have specified another endpoint. */
    return named.size == 0 || reading->sections[CREDENTIALS] != NULL ||
           reading->sections[CONFIG] != NULL ||
           RF_FAIL(reading->error, RF_CONFIG_INVALID,
                   "%s is '%s', but neither %s nor %s has that profile", naming, reading->name,
                   reading->paths[CREDENTIALS], reading->paths[CONFIG]);
}

/* ---- The store ------------------------------------------------------------------------------ */

static bool read_endpoints(const struct reading *reading)
{
    struct rf_slice name = look_up(reading, NULL, "services");
    struct reading  services = {reading->profile,
                                .sections = {section_of(reading->files[CONFIG], "services", name)},
                                .error = reading->error};
    if (is_true(look_up(reading, "AWS_IGNORE_CONFIGURED_ENDPOINT_URLS",
                        "ignore_configured_endpoint_urls"))) {
        return true;
    }
    if (name.size != 0 && services.sections[0] == NULL) {
        return RF_FAIL(reading->error, RF_CONFIG_INVALID,
                       "the profile %s names [services %s], which %s lacks", reading->name,
                       (const char *)name.data, reading->paths[CONFIG]);
    }
    if (look_up(&services, NULL, "endpoint_url").size != 0) {
        return RF_FAIL(reading->error, RF_CONFIG_INVALID,
                       "in [services %s] of %s, endpoint_url must be indented below `s3 =`",
                       (const char *)name.data, reading->paths[CONFIG]);
    }
    /* The endpoint is also accepted nested in the profile itself, as the manuals of several stores show it. */
    return TAKE(reading, endpoint, "AWS_ENDPOINT_URL_S3", NULL) &&
           TAKE(&services, endpoint, "AWS_ENDPOINT_URL", "s3.endpoint_url") &&
           TAKE(reading, endpoint, NULL, "endpoint_url") &&
           TAKE(reading, endpoint, NULL, "s3.endpoint_url") &&
           TAKE(reading, endpoint, NULL, "s3api.endpoint_url") &&
           TAKE(reading, sts_endpoint, "AWS_ENDPOINT_URL_STS", NULL) &&
           TAKE(&services, sts_endpoint, "AWS_ENDPOINT_URL", "sts.endpoint_url") &&
           TAKE(reading, sts_endpoint, NULL, "endpoint_url");
}

static bool read_store(const struct reading *reading)
{
    static const char *const other_hosts[][2] = {
        {"AWS_USE_FIPS_ENDPOINT", "use_fips_endpoint"},
        {"AWS_USE_DUALSTACK_ENDPOINT", "use_dualstack_endpoint"},
        {NULL, "s3.use_dualstack_endpoint"},
        {NULL, "s3.use_accelerate_endpoint"}};
    bool good = read_endpoints(reading) && TAKE(reading, region, "AWS_REGION", NULL) &&
                TAKE(reading, region, "AWS_DEFAULT_REGION", "region") &&
                TAKE(reading, ca_bundle, "AWS_CA_BUNDLE", "ca_bundle") &&
                TAKE(reading, attempts, "AWS_MAX_ATTEMPTS", "max_attempts") &&
                TAKE(reading, addressing_style, "AWS_S3_ADDRESSING_STYLE", "s3.addressing_style") &&
                TAKE(reading, addressing_style, NULL, "addressing_style");
    for (size_t i = 0; good && reading->profile->endpoint[0] == 0 &&
                       i < sizeof(other_hosts) / sizeof(other_hosts[0]);
         i++) {
        const char *name = other_hosts[i][0], *key = other_hosts[i][1];
        good = !is_true(look_up(reading, name, key)) ||
               RF_FAIL(reading->error, RF_CONFIG_INVALID,
                       "%s is not supported: name that server with --endpoint",
                       variable(name).size != 0 ? name : key);
    }
    return good;
}

/* ---- Credentials ---------------------------------------------------------------------------- */

static bool has_source(const struct rf_s3_profile *profile)
{
    return profile->keys.id[0] != 0 || profile->process[0] != 0 || profile->identity_file[0] != 0;
}

/* Reads the key id, the secret and the session token, which must come from the same source.
 * @param section of the profile, or NULL for the environment variables */
static bool read_keys(const struct reading *reading, json_t *section)
{
    static const char *const variables[] = {"AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY",
                                            "AWS_SESSION_TOKEN"};
    static const char *const keys[] = {"aws_access_key_id", "aws_secret_access_key",
                                       "aws_session_token"};
    static const char *const none[3] = {0};

    const char *const *names = section == NULL ? variables : none;
    const char *const *shown = section == NULL ? variables : keys;
    struct reading     one = {reading->profile, .sections = {section}, .error = reading->error};
    bool               has_id = look_up(&one, names[0], keys[0]).size != 0;
    bool               has_secret = look_up(&one, names[1], keys[1]).size != 0;
    if (has_source(reading->profile) || (!has_id && !has_secret)) {
        return true;
    }
    if (has_id != has_secret) {
        return RF_FAIL(reading->error, RF_CONFIG_INVALID, "%s is set, but %s is not",
                       shown[has_secret], shown[has_id]);
    }
    return TAKE(&one, keys.id, names[0], keys[0]) && TAKE(&one, keys.secret, names[1], keys[1]) &&
           TAKE(&one, keys.token, names[2], keys[2]);
}

/* Reads the profile's role settings, and rejects unsupported ones. Ignoring them would
 * make the command act as another account than the AWS tools do. */
static bool read_role(const struct reading *reading)
{
    static const char *const others[] = {"role_arn", "sso_session", "sso_start_url",
                                         "login_session"};
    struct rf_s3_profile    *profile = reading->profile;
    bool has_source_role = look_up(reading, NULL, "source_profile").size +
                               look_up(reading, NULL, "credential_source").size !=
                           0;
    if (!has_source_role &&
        look_up(reading, "AWS_WEB_IDENTITY_TOKEN_FILE", "web_identity_token_file").size != 0) {
        return TAKE(reading, identity_file, "AWS_WEB_IDENTITY_TOKEN_FILE",
                    "web_identity_token_file") &&
               TAKE(reading, role, "AWS_ROLE_ARN", "role_arn") &&
               TAKE(reading, session, "AWS_ROLE_SESSION_NAME", "role_session_name") &&
               (profile->role[0] != 0 ||
                RF_FAIL(
                    reading->error, RF_CONFIG_INVALID,
                    "a web identity needs a role: set AWS_ROLE_ARN, or role_arn in the profile"));
    }
    for (size_t i = 0; i < sizeof(others) / sizeof(others[0]); i++) {
        /* Single sign-on settings are tolerated if the profile also has a credential_process, as sign-on helpers write it. */
        if (look_up(reading, NULL, others[i]).size != 0 &&
            (i == 0 || look_up(reading, NULL, "credential_process").size == 0)) {
            return RF_FAIL(reading->error, RF_CONFIG_INVALID,
                           "the profile %s has %s, which is not supported%s: " WAY_OUT,
                           reading->name, others[i],
                           i == 0 ? " without web_identity_token_file" : "");
        }
    }
    return true;
}

static bool read_credentials(const struct reading *reading)
{
    static const char *const of_containers[] = {"AWS_CONTAINER_CREDENTIALS_FULL_URI",
                                                "AWS_CONTAINER_CREDENTIALS_RELATIVE_URI"};
    struct rf_s3_profile    *profile = reading->profile;
    bool good = read_keys(reading, NULL) && (has_source(profile) || read_role(reading)) &&
                read_keys(reading, reading->sections[CREDENTIALS]) &&
                (has_source(profile) || TAKE(reading, process, NULL, "credential_process")) &&
                read_keys(reading, reading->sections[CONFIG]);
    if (!good || has_source(profile)) {
        return good;
    }
    for (size_t i = 0; i < 2; i++) {
        if (variable(of_containers[i]).size != 0) {
            return RF_FAIL(reading->error, RF_CONFIG_INVALID,
                           "%s is not supported: use a web identity, or " WAY_OUT,
                           of_containers[i]);
        }
    }
    return RF_FAIL(
        reading->error, RF_CONFIG_INVALID,
        "there are no credentials for S3: set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or put both keys into the profile [%s] of %s. The role of a machine is not used",
        reading->name, reading->paths[CREDENTIALS]);
}

bool rf_s3_profile_read(const char *endpoint, struct rf_s3_profile *ret_profile,
                        struct rf_err *error)
{
    struct reading  reading = {.profile = ret_profile, .error = error};
    struct rf_slice given = rf_trim(rf_slice_str(endpoint == NULL ? "" : endpoint));
    *ret_profile = (struct rf_s3_profile){0};
    /* Reject an empty --endpoint, because an unset variable in a script would otherwise silently select Amazon S3. */
    if (endpoint != NULL && given.size == 0) {
        return RF_FAIL(error, RF_CONFIG_INVALID, "--endpoint is empty");
    }
    bool good = rf_s3_fill(ret_profile->endpoint, sizeof(ret_profile->endpoint), given,
                           "--endpoint", error) &&
                read_files(&reading) && read_store(&reading) && read_credentials(&reading);
    json_decref(reading.files[CREDENTIALS]);
    json_decref(reading.files[CONFIG]);
    return good;
}
