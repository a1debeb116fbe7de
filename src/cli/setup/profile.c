#include "cli/setup/profile.h"

#include <errno.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/file.h"
#include "cli/setup/trust.h"
#include "cli/term/output.h"

#define AT(field) (uint32_t)offsetof(struct rf_profile, field)
#define START RF_EFFECT_AT_START

static const struct rf_setting profile_settings[] = {
    {"version", RF_SET_VERSION, AT(version), 1, 1, "1", NULL, START, "of this file's format"},
    {"url", RF_SET_SUBTREE, AT(url_tree), 0, 0, "", NULL, START, "a node, or a list of them"},
    {"ca", RF_SET_PATH, AT(ca), 1, RF_PATH_MAX, "", NULL, START, "the cluster's CA certificate"},
    {"token", RF_SET_TEXT, AT(token), 1, 255, "", NULL, START, "the bearer token"},
    {"token_file", RF_SET_PATH, AT(token_file), 1, RF_PATH_MAX, "", NULL, START,
     "file that holds the token"},
    {"client_cert", RF_SET_PATH, AT(client_cert), 1, RF_PATH_MAX, "", NULL, START,
     "certificate that gives a role"},
    {"client_key", RF_SET_PATH, AT(client_key), 1, RF_PATH_MAX, "", NULL, START, "its key"},
    {"confirm", RF_SET_BOOL, AT(confirm), 0, 0, "false", NULL, START,
     "ask before a command destroys data"},
};

/* Returns an environment variable, or NULL if it is unset or empty. */
static const char *variable(const char *name)
{
    const char *value = getenv(name);
    return value == NULL || value[0] == 0 ? NULL : value;
}

struct rf_path rf_profile_directory(void)
{
    const char *config = variable("XDG_CONFIG_HOME");
    const char *home = variable("HOME");
    return config != NULL ? rf_path("%s/ringfort", config)
           : home != NULL ? rf_path("%s/.config/ringfort", home)
                          : (struct rf_path){""};
}

struct rf_path rf_profile_path(const char *name)
{
    const char *dot = strrchr(name, '.');
    if (strchr(name, '/') != NULL ||
        (dot != NULL && (strcmp(dot, ".yaml") == 0 || strcmp(dot, ".yml") == 0))) {
        return rf_path("%s", name);
    }
    struct rf_path dir = rf_profile_directory();
    return dir.text[0] == 0 ? dir : rf_path("%s/%s.yaml", dir.text, name);
}

static void take_urls(struct rf_profile *profile, const struct rf_document *document,
                      struct rf_problems *problems)
{
    const struct rf_tree *tree = profile->url_tree;
    uint32_t              n = tree == NULL ? 0 : tree->kind == RF_TREE_LIST ? tree->n_children : 1;
    for (uint32_t i = 0; i < n; i++) {
        const struct rf_tree *url = tree->kind == RF_TREE_LIST ? &tree->children[i] : tree;
        size_t                used = strlen(profile->urls);
        if (url->kind != RF_TREE_SCALAR || used + strlen(url->text) + 2 > sizeof(profile->urls)) {
            rf_problem_at(problems, document, url->line, url->column,
                          "url: expected https://host:7443, or a list of at most %d", RF_URLS_MAX);
            break;
        }
        snprintf(profile->urls + used, sizeof(profile->urls) - used, "%s%s", i == 0 ? "" : ",",
                 url->text);
    }
    profile->url_tree = NULL;
}

static void report_missing(const char *path)
{
    char    target[PATH_MAX];
    int     why = errno;
    ssize_t size = readlink(path, target, sizeof(target));
    if (size > 0) {
        rf_notice(
            "the profile %s leads to %.*s: %s. Choose another one with `ringfort profile use`, or delete the link",
            path, (int)size, target, strerror(why));
    } else {
        rf_notice("there is no profile %s; `ringfort profile ls` lists the saved ones", path);
    }
}

bool rf_profile_load(struct rf_path path, struct rf_profile *ret_profile)
{
    struct rf_problems problems = {0};
    struct rf_document document = {0};
    struct rf_profile  profile = {0};
    char               why[RF_FILE_WHY];
    /* The default profile is a symbolic link, and relative paths in a profile start at the link's target. */
    if (realpath(path.text, profile.path.text) == NULL) {
        report_missing(path.text);
        return false;
    }
    if (rf_ok(rf_tree_load(profile.path.text, &document, &problems)) &&
        rf_ok(rf_schema_apply(profile_settings,
                              sizeof(profile_settings) / sizeof(profile_settings[0]), &document,
                              &document.root, &profile, &problems))) {
        take_urls(&profile, &document, &problems);
    }
    if (profile.token[0] != 0 && !rf_file_check(profile.path.text, RF_FILE_SECRET, why)) {
        rf_problem_in(&problems, profile.path.text, "it has a token, and %s", why);
    }
    bool good = problems.count == 0;
    if (good) {
        *ret_profile = profile;
    } else {
        fwrite(problems.text.data, 1, problems.text.size, stderr);
    }
    rf_document_free(&document);
    rf_problems_fini(&problems);
    return good;
}

/* ---- Options, variables and profile ------------------------------------------------------- */

/* A source of connection settings, such as the environment or a profile. Each member may be NULL or empty. */
struct source {
    const char *name; /* the source's name, for error messages */
    const char *urls, *ca, *token, *token_file, *client_cert, *client_key;
};

static const char *or_null(const char *text)
{
    return text == NULL || text[0] == 0 ? NULL : text;
}

static bool take_urls_of(struct rf_cli *cli, struct source source)
{
    if (cli->n_urls == 0 && or_null(source.urls) != NULL && !rf_cli_add_urls(cli, source.urls)) {
        rf_notice("%s must have 1 to %d URLs like https://host:7443", source.name, RF_URLS_MAX);
        return false;
    }
    return true;
}

/* Fills in the settings that are still missing. The credential comes from one source only, or a
 * token could override a certificate from a source of higher priority. */
static bool fill_from(struct rf_cli *cli, struct source source)
{
    if (!take_urls_of(cli, source)) {
        return false;
    }
    cli->ca = cli->ca != NULL ? cli->ca : or_null(source.ca);
    if (cli->token == NULL && cli->token_file == NULL && cli->client_cert == NULL &&
        !cli->has_token_option) {
        rf_cli_set_token(cli, rf_slice_str(source.token == NULL ? "" : source.token));
        cli->token_file = cli->token == NULL ? or_null(source.token_file) : NULL;
        cli->client_cert = or_null(source.client_cert);
        cli->client_key = cli->client_key != NULL ? cli->client_key : or_null(source.client_key);
    }
    return true;
}

static size_t size_without_slash(const char *url)
{
    size_t size = strlen(url);
    return size - (size != 0 && url[size - 1] == '/');
}

static bool has_url(const struct rf_cli *cli, const char *url)
{
    size_t size = size_without_slash(url);
    for (uint32_t i = 0; i < cli->n_urls + cli->n_spare_urls; i++) {
        if (size_without_slash(cli->urls[i]) == size && strncmp(cli->urls[i], url, size) == 0) {
            return true;
        }
    }
    return false;
}

/* Adds the nodes of RINGFORT_URLS for failover. A list that lacks RINGFORT_URL is ignored, because it is left over from another cluster. */
static bool add_all_nodes(struct rf_cli *cli)
{
    struct source source = {.name = "RINGFORT_URLS", .urls = variable("RINGFORT_URLS")};
    struct rf_cli all = {0};
    if (cli->n_urls == 0) {
        return take_urls_of(cli, source);
    }
    if (!take_urls_of(&all, source)) {
        return false;
    }
    for (uint32_t i = 0; i < cli->n_urls; i++) {
        if (!has_url(&all, cli->urls[i])) {
            return true;
        }
    }
    for (uint32_t i = 0; i < all.n_urls && cli->n_urls + cli->n_spare_urls < RF_URLS_MAX; i++) {
        if (!has_url(cli, all.urls[i])) {
            memcpy(cli->urls[cli->n_urls + cli->n_spare_urls++], all.urls[i], RF_URL_SIZE);
        }
    }
    return true;
}

static bool fill_from_environment(struct rf_cli *cli)
{
    bool has_option = cli->n_urls != 0;
    return fill_from(cli, (struct source){"RINGFORT_URL", variable("RINGFORT_URL"),
                                          variable("RINGFORT_CA"), variable("RINGFORT_TOKEN"), NULL,
                                          variable("RINGFORT_CLIENT_CERT"),
                                          variable("RINGFORT_CLIENT_KEY")}) &&
           (has_option || add_all_nodes(cli));
}

static bool lists_url(const struct rf_profile *profile, const char *url)
{
    size_t size = size_without_slash(url);
    for (const char *at = profile->urls; *at != 0; at += *at == ',') {
        size_t n = strcspn(at, ",");
        if (n - (n != 0 && at[n - 1] == '/') == size && strncmp(at, url, size) == 0) {
            return true;
        }
        at += n;
    }
    return false;
}

/* True if the command addresses a different cluster than the profile, which is detected by comparing the CAs. Every node's
 * directory has its own copy of them, and during a CA rotation a copy may have only one of the profile's. A profile without its
 * own CA is compared by its URLs instead, because the system's CAs do not identify a cluster. */
static bool is_for_other_cluster(const struct rf_cli *cli, const struct rf_profile *profile)
{
    if (cli->ca != NULL) {
        return !rf_trust_is_subset(cli->ca, profile->ca);
    }
    uint32_t n_urls = cli->n_urls + cli->n_spare_urls;
    for (uint32_t i = 0; profile->ca[0] == 0 && profile->urls[0] != 0 && i < n_urls; i++) {
        if (strncmp(cli->urls[i], "unix:", 5) != 0 && !lists_url(profile, cli->urls[i])) {
            return true;
        }
    }
    return false;
}

/* Fills in missing settings from a profile. The default profile is skipped if the command addresses a different cluster, which must
 * not receive the profile's token. */
static bool fill_from_profile(struct rf_cli *cli, struct rf_path path)
{
    static struct rf_profile profile; /* static, because `cli` keeps pointers into it */
    if (!rf_profile_load(path, &profile)) {
        return false;
    }
    if (cli->profile == NULL && is_for_other_cluster(cli, &profile)) {
        return true;
    }
    cli->profile = profile.path.text;
    cli->confirm = cli->confirm || profile.confirm;
    /* The Unix socket needs no credential, and must keep working when the token is lost. */
    if (cli->n_urls == 1 && strncmp(cli->urls[0], "unix:", 5) == 0) {
        return true;
    }
    return fill_from(cli,
                     (struct source){"the profile", profile.urls, profile.ca, profile.token,
                                     profile.token_file, profile.client_cert, profile.client_key});
}

static bool finish(struct rf_cli *cli)
{
    if (cli->client_key != NULL && cli->client_cert == NULL) {
        rf_notice("there is a client key, but no certificate; name it with --client-cert");
        return false;
    }
    return (cli->n_urls != 0 || rf_cli_add_urls(cli, "https://127.0.0.1:7443")) &&
           (cli->token_file == NULL || rf_cli_take_token_file(cli, cli->token_file));
}

bool rf_profile_apply_environment(struct rf_cli *cli)
{
    return fill_from_environment(cli) && finish(cli);
}

bool rf_profile_apply(struct rf_cli *cli)
{
    if (cli->profile != NULL) { /* ignore the environment, which may belong to another cluster */
        return fill_from_profile(cli, rf_profile_path(cli->profile)) && finish(cli);
    }
    const char    *name = variable("RINGFORT_PROFILE");
    struct rf_path path = rf_profile_path(name == NULL ? RF_PROFILE_DEFAULT : name);
    struct stat    found;
    if (!fill_from_environment(cli)) {
        return false;
    }
    /* The default profile may be a dangling link to a deleted trial cluster. That must not stop a command that names its own node. */
    bool absent = name == NULL &&
                  (cli->n_urls != 0 ? stat(path.text, &found) : lstat(path.text, &found)) != 0;
    return (absent || fill_from_profile(cli, path)) && finish(cli);
}
