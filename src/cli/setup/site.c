#include "cli/setup/site.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <fnmatch.h>
#include <stdlib.h>
#include <sys/file.h>
#include <unistd.h>

#include "base/file.h"
#include "base/hex.h"
#include "base/name.h"
#include "cli/term/output.h"
#include "config/regions_config.h"
#include "io/crypto.h"
#include "io/listener.h"

#define AT(field) (uint32_t)offsetof(struct rf_site_settings, field)
#define START RF_EFFECT_AT_START
#define PORT_MAX 65534 /* a node also needs the next port, for its peers */

static const struct rf_setting site_settings[] = {
    {"version", RF_SET_VERSION, AT(version), 1, 1, NULL, NULL, START, "of this file's format"},
    {"name", RF_SET_NAME, AT(name), 1, 63, NULL, NULL, START, "of the cluster"},
    {"seeds", RF_SET_ADDRESSES, AT(seeds), 1, RF_ADDRESSES_MAX, NULL, NULL, START,
     "cluster.seeds of new nodes"},
    {"data_dir", RF_SET_TEXT, AT(data_dir), 1, RF_PATH_MAX, RF_SITE_DATA_DIR, NULL, START,
     "node.data_dir of new nodes"},
    {"plugins_dir", RF_SET_TEXT, AT(plugins_dir), 0, RF_PATH_MAX, "", NULL, START,
     "plugins.dir of new nodes"},
    {"san", RF_SET_TEXT, AT(san), 0, RF_PATH_MAX, "", NULL, START,
     "further hosts in the certificates of new nodes"},
    {"port", RF_SET_INT, AT(port), 1, PORT_MAX, "7443", NULL, START,
     "for clients, where a new node names none"},
    {"replicas", RF_SET_INT, AT(replicas), 1, 3, "3", NULL, START, "of the table `default`"},
    {"replication", RF_SET_TEXT, AT(replication), 0, RF_PATH_MAX, "", NULL, START,
     "of that table, in a cluster with regions"},
};

/* ---- Names and hosts ---------------------------------------------------------------------- */

bool rf_site_check_name(const char *what, const char *name)
{
    bool good = rf_is_name(name);
    if (!good) {
        rf_notice(
            "'%s' cannot be the name of %s: a name has 1 to 63 letters, digits and ._-, and begins with neither . nor -",
            name, what);
    }
    return good;
}

static bool has_empty_label(const char *name)
{
    return strstr(name, "..") != NULL || name[strlen(name) - 1] == '.';
}

bool rf_site_check_new_cluster(const char *name)
{
    if (rf_is_name(name) && has_empty_label(name)) {
        rf_notice(
            "'%s' cannot be the name of a cluster: with a dot at its end or two in a row, programs in Go reject "
            "its certificates",
            name);
        return false;
    }
    return rf_site_check_name("a cluster", name);
}

bool rf_site_check_place(const char *region, const char *rack)
{
    char place[RF_NAME_MAX + 1];
    if ((region[0] != 0 && !rf_site_check_name("a region", region)) ||
        (rack[0] != 0 && !rf_site_check_name("a rack", rack))) {
        return false;
    }
    if (rf_is_quorum_word(region)) {
        rf_notice("'%s' cannot be the name of a region: it is a value of a table's quorum", region);
        return false;
    }
    if (region[0] != 0 && !rf_rack_make(region, rack[0] == 0 ? "r1" : rack, place)) {
        rf_notice("the names of a region and a rack may have 62 characters together");
        return false;
    }
    return true;
}

/* Parses RACK, REGION/RACK or REGION/. */
static bool take_place(char *text, struct rf_site_node *node)
{
    char       *slash = strchr(text, '/');
    const char *region = slash == NULL ? "" : text, *rack = slash == NULL ? text : slash + 1;
    if (slash != NULL) {
        *slash = 0;
    }
    snprintf(node->region, sizeof(node->region), "%.63s", region);
    snprintf(node->rack, sizeof(node->rack), "%.63s", rack);
    return rf_site_check_name(slash == NULL ? "a rack" : "a region", text) &&
           rf_site_check_place(region, rack);
}

/* True for an IP address or a DNS name. Other text with only digits and dots is a mistyped address. */
static bool is_host(const char *host)
{
    size_t size = strlen(host);
    return rf_is_ip_address(host) ||
           (size < 254 && rf_name_check(host) && strspn(host, "0123456789.") != size &&
            !has_empty_label(host));
}

static bool check_host(const char *host, bool wildcard)
{
    bool any = strcmp(host, "0.0.0.0") == 0 || strcmp(host, "::") == 0;
    if (any || !is_host(wildcard && strncmp(host, "*.", 2) == 0 ? host + 2 : host)) {
        rf_notice("'%s' is not a DNS name or IP address under which others reach a node", host);
        return false;
    }
    return true;
}

bool rf_site_check_hosts(const char *hosts)
{
    if (strlen(hosts) > RF_PATH_MAX) {
        rf_notice("the list of hosts has more than %u bytes", RF_PATH_MAX);
        return false;
    }
    bool good = true;
    for (const char *at = hosts; good && at != NULL;) {
        char        host[300];
        const char *comma = strchr(at, ',');
        snprintf(host, sizeof(host), "%.*s", (int)strcspn(at, ","), at);
        good = check_host(host, true);
        at = comma == NULL ? NULL : comma + 1;
    }
    return good;
}

/* Removes ":PORT" and brackets from the address, in place. Returns the host, or NULL if the port is invalid. */
static char *split_port(char *address, long *ret_port)
{
    char *close = address[0] == '[' ? strchr(address, ']') : NULL;
    char *colon = strchr(close == NULL ? address : close, ':');
    bool  bare = close == NULL && colon != strrchr(address, ':'); /* IPv6 without brackets */
    if (colon != NULL && !bare) {
        char *end = NULL;
        *colon = 0;
        *ret_port = strtol(colon + 1, &end, 10);
        if (*end != 0 || *ret_port < 1 || *ret_port > PORT_MAX) {
            return NULL;
        }
    }
    if (close != NULL && close[1] == 0) {
        *close = 0;
        return address + 1;
    }
    return address;
}

bool rf_site_node_parse(const char *word, struct rf_site_node *ret_node)
{
    /* A node's directory cannot have the name of another entry in the cluster's directory. */
    static const char *const taken[] = {"ca",     "ca.crt",      "ca.key",         "crl.pem",
                                        "token",  "tokens.yaml", "cluster.yaml",   "profile.yaml",
                                        "issued", "clients",     "profile-*.yaml", "ca-*.key"};
    struct rf_site_node      node = {0};
    char                     name[512];
    snprintf(name, sizeof(name), "%s", word);
    char *address = strchr(name, '=');
    char *rack = address == NULL ? NULL : strchr(address, '@');
    if (address != NULL) {
        *address++ = 0;
    }
    if (rack != NULL) {
        *rack++ = 0;
    }
    const char *host = address == NULL ? NULL : split_port(address, &node.port);
    /* Reject USER@ADDRESS, as in ssh's root@10.0.0.1. */
    if (host == NULL || (rack != NULL && rf_is_ip_address(rack))) {
        rf_notice(
            "'%s' is not a node; write NAME=HOST, as in n1=10.0.0.1, n2=db2.example.com:7443, n3=10.0.0.3@zone-b or u1=10.1.0.1@us/zone-a",
            word);
        return false;
    }
    if (!rf_site_check_name("a node", name) || !check_host(host, false) ||
        (rack != NULL && !take_place(rack, &node))) {
        return false;
    }
    if (strlen(host) >= sizeof(node.host)) {
        rf_notice("the host of a node has at most %zu characters", sizeof(node.host) - 1);
        return false;
    }
    for (size_t i = 0; i < sizeof(taken) / sizeof(taken[0]); i++) {
        if (fnmatch(taken[i], name, 0) == 0) {
            rf_notice("the directory needs the name '%s' for itself; give the node another one",
                      name);
            return false;
        }
    }
    snprintf(node.name, sizeof(node.name), "%.63s", name);
    memcpy(node.host, host, strlen(host) + 1);
    *ret_node = node;
    return true;
}

void rf_site_node_address(const struct rf_site_node *node, long offset,
                          char ret_address[RF_ADDRESS_MAX + 1])
{
    bool brackets = strchr(node->host, ':') != NULL;
    snprintf(ret_address, RF_ADDRESS_MAX + 1, "%s%s%s:%u", brackets ? "[" : "", node->host,
             brackets ? "]" : "", (uint16_t)(node->port + offset));
}

/* ---- The directory ------------------------------------------------------------------------ */

static bool lock(struct rf_site *site)
{
    site->lock_fd = open(site->dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (site->lock_fd < 0 || flock(site->lock_fd, LOCK_EX) != 0) {
        rf_notice("cannot open the directory %s: %s", site->dir, strerror(errno));
        return false;
    }
    return true;
}

/* Checks that the directory is empty. Hidden files and the lost+found of a mounted volume are ignored. */
static bool check_empty(const char *path)
{
    DIR *dir = opendir(path);
    bool empty = dir != NULL;
    for (const struct dirent *entry = NULL; empty && (entry = readdir(dir)) != NULL;) {
        empty = entry->d_name[0] == '.' || strcmp(entry->d_name, "lost+found") == 0;
    }
    if (dir != NULL) {
        closedir(dir);
    }
    if (!empty) {
        rf_notice(
            "%s is not empty, and nothing in it was changed. Name a new directory with --dir; `ringfort cert node` adds a node to an existing one",
            path);
    }
    return empty;
}

/* Marks the directory as unfinished before any other file is written. If it is already marked, an earlier run was interrupted. That
 * run's files were never put to use, so they are overwritten. */
static bool begin(const char *dir)
{
    struct rf_path marker = rf_path("%s/" RF_SITE_UNFINISHED, dir);
    if (access(marker.text, F_OK) != 0) {
        return check_empty(dir) && rf_save(marker, rf_slice_str(""), RF_MODE_PUBLIC);
    }
    rf_remove_tree(rf_path("%s/issued", dir).text);
    return true;
}

static void append_text(struct rf_buf *text, const char *key, const char *value)
{
    if (value[0] != 0) {
        rf_buf_printf(text, "%s: ", key);
        rf_append_quoted(text, value);
        rf_buf_printf(text, "\n");
    }
}

static bool save_settings(const struct rf_site *site)
{
    const struct rf_site_settings *settings = &site->settings;
    struct rf_buf                  text = {0};
    rf_buf_printf(
        &text,
        "# What `ringfort cert node` writes into the directory of a new node. No node reads this file.\n"
        "version: 1\n"
        "name: \"%s\"\n"
        "seeds: ",
        settings->name);
    for (uint32_t i = 0; i < settings->seeds.n; i++) {
        rf_buf_printf(&text, "%s\"%s\"", i == 0 ? "[" : ", ", settings->seeds.list[i]);
    }
    rf_buf_printf(&text, "]\nport: %lld\nreplicas: %lld\n", (long long)settings->port,
                  (long long)settings->replicas);
    append_text(&text, "replication", settings->replication);
    append_text(&text, "data_dir", settings->data_dir);
    append_text(&text, "plugins_dir", settings->plugins_dir);
    append_text(&text, "san", settings->san);
    return rf_save_text(rf_path("%s/cluster.yaml", site->dir), &text, RF_MODE_PUBLIC);
}

bool rf_site_save_token(const char *dir, const char *id, const char *end)
{
    char          secret[RF_TOKEN_SIZE];
    uint8_t       hash[RF_SHA256];
    char          digits[2 * sizeof(hash) + 1];
    struct rf_buf token = {0};
    struct rf_buf tokens = {0};
    if (!rf_token_make(secret, hash)) {
        rf_notice("the system provides no random numbers");
        return false;
    }
    rf_buf_printf(&token, "%s%s", secret, end);
    if (!rf_save_text(rf_path("%s/token", dir), &token, RF_MODE_SECRET)) {
        return false;
    }
    rf_hex_write(hash, sizeof(hash), digits);
    rf_buf_printf(&tokens,
                  "# The hash of the operator's token. `ringfort token create` makes all others.\n"
                  "version: 1\ntokens:\n  - {id: %s, role: admin, sha256: \"%s\"}\n",
                  id, digits);
    return rf_save_text(rf_path("%s/tokens.yaml", dir), &tokens, RF_MODE_SECRET);
}

bool rf_site_create(struct rf_site *site, const char *dir, const struct rf_site_settings *settings)
{
    char common_name[65]; /* the most that X.509 allows */
    *site = (struct rf_site){.dir = dir, .settings = *settings, .issued.dir = dir, .lock_fd = -1};
    snprintf(common_name, sizeof(common_name), "Ringfort CA (%.50s)", settings->name);
    if (!rf_save_directory(rf_path("%s", dir)) || !lock(site) || !begin(dir) ||
        !rf_authority_create(&site->authority, dir, common_name)) {
        return false;
    }
    return rf_trust_update(&site->trust, &site->authority, NULL, NULL, 0) &&
           rf_site_publish(site) && rf_save_directory(rf_path("%s/issued", dir)) &&
           rf_site_save_token(dir, "operator", "\n") && save_settings(site);
}

static bool load_settings(struct rf_site *site)
{
    struct rf_path     path = rf_path("%s/cluster.yaml", site->dir);
    struct rf_problems problems = {0};
    struct rf_document document = {0};
    if (access(rf_path("%s/" RF_SITE_UNFINISHED, site->dir).text, F_OK) == 0) {
        rf_notice("`ringfort init` was interrupted in %s; run it again", site->dir);
        return false;
    }
    if (access(path.text, F_OK) != 0) {
        rf_notice("there is no %s; name the directory that `ringfort init` has written with --dir",
                  path.text);
        return false;
    }
    bool good =
        rf_ok(rf_tree_load(path.text, &document, &problems)) &&
        rf_ok(rf_schema_apply(site_settings, sizeof(site_settings) / sizeof(site_settings[0]),
                              &document, &document.root, &site->settings, &problems));
    if (problems.text.size != 0) {
        fwrite(problems.text.data, 1, problems.text.size, stderr);
    }
    rf_document_free(&document);
    rf_problems_fini(&problems);
    return good && (site->settings.san[0] == 0 || rf_site_check_hosts(site->settings.san));
}

static bool has_file(const struct rf_site *site, const char *name)
{
    return access(rf_path("%s/%s", site->dir, name).text, F_OK) == 0 || errno != ENOENT;
}

static X509 *take_certificate(X509 *certificate)
{
    return certificate != NULL && X509_up_ref(certificate) == 1 ? certificate : NULL;
}

/* Loads the first CA of ca.crt, with ca.key unless that is lost. */
static bool load_first_ca(const struct rf_site *site, struct rf_authority *ret_ca)
{
    if (has_file(site, "ca.key")) {
        return rf_authority_load(ret_ca, site->dir);
    }
    ret_ca->certificate = take_certificate(sk_X509_value(site->trust.cas, 0));
    return ret_ca->certificate != NULL;
}

/* Loads the new CA of a rotation. It gets no certificate if ca.crt has none for its key. */
static bool load_new_ca(const struct rf_site *site, const char *key_file,
                        struct rf_authority *ret_ca)
{
    ret_ca->key = rf_key_load(rf_path("%s/%s", site->dir, key_file).text);
    if (ret_ca->key != NULL) {
        ret_ca->certificate = take_certificate(rf_trust_find_ca(&site->trust, ret_ca->key));
    }
    return ret_ca->key != NULL;
}

static bool load_cas(struct rf_site *site)
{
    if (has_file(site, RF_SITE_ISSUING_KEY)) {
        site->stage = RF_CA_ISSUING;
        if (!load_new_ca(site, RF_SITE_ISSUING_KEY, &site->authority)) {
            return false;
        }
        if (site->authority.certificate == NULL) {
            rf_notice("%s/ca.crt lacks the CA of " RF_SITE_ISSUING_KEY "; copy it back from a node",
                      site->dir);
            return false;
        }
        return site->authority.certificate == sk_X509_value(site->trust.cas, 0) ||
               load_first_ca(site, &site->other);
    }
    if (has_file(site, RF_SITE_PENDING_KEY) &&
        !load_new_ca(site, RF_SITE_PENDING_KEY, &site->other)) {
        return false;
    }
    if (site->other.certificate != NULL) {
        site->stage = RF_CA_PENDING;
    } else {
        rf_authority_fini(
            &site->other); /* the first step was interrupted before it had published the key */
    }
    return load_first_ca(site, &site->authority);
}

/* A list that is signed anew without its predecessor would undo revocations. */
static bool check_crl(const struct rf_site *site, const struct rf_authority *ca)
{
    bool good = ca->certificate == NULL || rf_trust_find_crl(&site->trust, ca->certificate) != NULL;
    if (!good) {
        rf_notice(
            "%s/crl.pem has no revocation list in PEM form from the CA in ca.crt; copy it back from a node",
            site->dir);
    }
    return good;
}

bool rf_site_open_for_rotation(struct rf_site *site, const char *dir)
{
    *site = (struct rf_site){.dir = dir, .lock_fd = -1};
    return lock(site) && load_settings(site) && rf_trust_load(&site->trust, dir) &&
           load_cas(site) && check_crl(site, &site->authority) &&
           (site->stage != RF_CA_ISSUING || check_crl(site, &site->other)) &&
           rf_issued_load(&site->issued, dir, &site->trust);
}

bool rf_site_open(struct rf_site *site, const char *dir)
{
    bool good = rf_site_open_for_rotation(site, dir);
    if (good && site->authority.key == NULL) {
        rf_notice(
            "cannot read %s/ca.key: %s. If the key is lost, `ringfort cert rotate-ca` replaces the CA",
            dir, strerror(ENOENT));
        return false;
    }
    return good;
}

bool rf_site_update_trust(struct rf_site *site, X509 *const *revoked, size_t n)
{
    struct rf_trust *trust = &site->trust;
    if (site->authority.key != NULL &&
        !rf_trust_update(trust, &site->authority,
                         rf_trust_find_crl(trust, site->authority.certificate), revoked, n)) {
        return false;
    }
    X509_CRL *entries = rf_trust_find_crl(trust, site->authority.certificate);
    return (site->other.key == NULL || rf_trust_update(trust, &site->other, entries, NULL, 0)) &&
           rf_site_publish(site);
}

void rf_site_close(struct rf_site *site)
{
    rf_issued_fini(&site->issued);
    rf_authority_fini(&site->authority);
    rf_authority_fini(&site->other);
    rf_trust_fini(&site->trust);
    if (site->lock_fd >= 0) {
        close(site->lock_fd);
    }
}

/* ---- Certificates ------------------------------------------------------------------------- */

static struct rf_path folder_of(const struct rf_site *site, const struct rf_issued_certificate *one)
{
    return rf_path("%s/%s", site->dir, one->role[0] == 0 ? one->name : "clients");
}

struct rf_path rf_site_path(const struct rf_site *site, const struct rf_issued_certificate *one,
                            const char *suffix)
{
    return rf_path("%s/%s.%s", folder_of(site, one).text, one->role[0] == 0 ? "node" : one->name,
                   suffix);
}

bool rf_site_save_certificate(const struct rf_site *site, const struct rf_issued_certificate *one)
{
    return rf_save_directory(folder_of(site, one)) &&
           rf_certificate_save(rf_site_path(site, one, "crt"), one->certificate);
}

bool rf_site_issue(struct rf_site *site, const struct rf_subject *subject, long days)
{
    EVP_PKEY *key = NULL;
    X509     *certificate = rf_authority_issue(&site->authority, subject, days, &key);
    bool      made = certificate != NULL && rf_issued_add(&site->issued, certificate);
    if (made) {
        const struct rf_issued_certificate *one = rf_issued_newest(&site->issued, subject->name);
        made =
            rf_site_save_certificate(site, one) && rf_key_save(rf_site_path(site, one, "key"), key);
    }
    EVP_PKEY_free(key);
    return made;
}

bool rf_site_renew(struct rf_site *site, const struct rf_issued_certificate *one, long days)
{
    X509 *renewed = rf_authority_renew(&site->authority, one->certificate, days);
    return renewed != NULL && rf_issued_add(&site->issued, renewed) &&
           rf_site_save_certificate(site, &site->issued.list[site->issued.n - 1]);
}

bool rf_site_check_writable(const struct rf_site *site, const char *name)
{
    for (size_t i = 0; i < site->issued.n; i++) {
        const struct rf_issued_certificate *one = &site->issued.list[i];
        struct rf_path                      folder = folder_of(site, one);
        bool is_meant = name == NULL ? one->role[0] == 0 : strcmp(one->name, name) == 0;
        if (is_meant && access(folder.text, W_OK | X_OK) != 0 && errno != ENOENT) {
            rf_notice(
                "cannot write in %s: %s. Nothing was changed. If the directory belongs to a container's user, "
                "run this command as root, which keeps the owner of each file",
                folder.text, strerror(errno));
            return false;
        }
    }
    return true;
}

bool rf_site_publish(const struct rf_site *site)
{
    bool saved = rf_trust_save(&site->trust, site->dir);
    for (size_t i = 0; saved && i < site->issued.n; i++) {
        const struct rf_issued_certificate *one = &site->issued.list[i];
        struct rf_path                      folder = folder_of(site, one);
        if (one->newest && one->role[0] == 0 && access(folder.text, F_OK) == 0) {
            saved = rf_trust_save(&site->trust, folder.text);
        }
    }
    return saved;
}

/* ---- A node's directory ------------------------------------------------------------------- */

/* A machine often resolves its own name to a loopback address (Debian writes 127.0.1.1 into /etc/hosts). So a
 * node with a DNS name listens on all IPv4 and IPv6 addresses, and advertises its name. */
void rf_site_place_node(struct rf_node_file *file, const struct rf_site_node *node)
{
    static const char *const settings[2][2] = {{"listen.client", "advertise.client"},
                                               {"listen.peer", "advertise.peer"}};
    bool                     named = !rf_is_ip_address(node->host) && !rf_is_loopback(node->host);
    rf_node_file_set(file, "node.name", node->name);
    rf_node_file_set(file, "node.region", node->region);
    rf_node_file_set(file, "node.rack", node->rack);
    for (long i = 0; i < 2; i++) {
        char address[RF_ADDRESS_MAX + 1];
        rf_site_node_address(node, i, address);
        rf_node_file_set(file, settings[i][0],
                         named ? rf_path("*:%ld", node->port + i).text : address);
        rf_node_file_set(file, settings[i][1], named ? address : "");
    }
}

static bool save_node_config(const struct rf_site *site, const struct rf_site_node *node)
{
    static const char form[] =
        "version: 1\n"
        "node:\n  name:\n  region:\n  rack:\n  data_dir:\n"
        "cluster:\n  name:\n"
        "listen:\n  client:\n"
        "advertise:\n  client:\n"
        "tls:\n  ca: ca.crt\n  cert: node.crt\n  key: node.key\n  crl: crl.pem\n"
        "auth:\n  tokens_file: tokens.yaml\n"
        "storage:\n  change_log: 1GiB\n"
        "plugins:\n  dir:\n";
    const struct rf_site_settings *settings = &site->settings;
    struct rf_path                 path = rf_path("%s/%s/ringfort.yaml", site->dir, node->name);
    struct rf_node_file            file;
    bool own_directory = node->shares_host && strchr("/~$", settings->data_dir[0]) != NULL;
    bool saved = rf_node_file_open(&file, path, form);
    if (saved) {
        rf_site_place_node(&file, node);
        rf_node_file_set(&file, "node.data_dir",
                         own_directory ? rf_path("%s/%s", settings->data_dir, node->name).text
                                       : settings->data_dir);
        rf_node_file_set(&file, "cluster.name", settings->name);
        rf_node_file_set_seeds(&file, &settings->seeds);
        rf_node_file_set(&file, "plugins.dir", settings->plugins_dir);
        saved = rf_node_file_save(
            &file, path,
            "# `ringfort config check ringfort.yaml` checks this file; `ringfort config defaults` lists all settings.\n");
    }
    rf_document_free(&file.document);
    return saved;
}

struct rf_path rf_site_replication(uint32_t replicas, bool with_quorums)
{
    uint32_t quorum = replicas / 2 + 1;
    return with_quorums
               ? rf_path("{n: %u, write_quorum: %u, read_quorum: %u}", replicas, quorum, quorum)
               : rf_path("{n: %u}", replicas);
}

bool rf_site_save_table(const char *dir, const char *table, const char *replication,
                        const char *policies)
{
    struct rf_buf text = {0};
    rf_buf_printf(&text, "version: 1\ntable: %s\nreplication: %s\n%s", table, replication,
                  policies);
    return rf_save_text(rf_path("%s/tables.d/%s.yaml", dir, table), &text, RF_MODE_PUBLIC);
}

static bool copy_tokens(const struct rf_site *site, const char *folder)
{
    struct rf_path from = rf_path("%s/tokens.yaml", site->dir);
    struct rf_buf  text = {0};
    char           why[RF_FILE_WHY];
    FILE          *file = rf_file_open(from.text, RF_FILE_SECRET, why);
    if (file == NULL) {
        rf_notice("cannot read %s: %s", from.text, why);
        return false;
    }
    for (int c = 0; (c = getc(file)) != EOF;) {
        rf_buf_append(&text, &(uint8_t){(uint8_t)c}, 1);
    }
    fclose(file);
    return rf_save_text(rf_path("%s/tokens.yaml", folder), &text, RF_MODE_SECRET);
}

bool rf_site_add_node(struct rf_site *site, const struct rf_site_node *node, const char *san,
                      long days)
{
    struct rf_path    folder = rf_path("%s/%s", site->dir, node->name);
    const char       *common = site->settings.san;
    struct rf_path    hosts = rf_path("%s%s%s%s%s", node->host, common[0] == 0 ? "" : ",", common,
                                      san == NULL ? "" : ",", san == NULL ? "" : san);
    struct rf_subject subject = {site->settings.name, "node", node->name, node->name, hosts.text};
    struct rf_path replication = site->settings.replication[0] != 0
                                     ? rf_path("%s", site->settings.replication)
                                     : rf_site_replication((uint32_t)site->settings.replicas, true);
    /* The certificate is issued last, because a node that has one counts as existing, and its directory is not written again. */
    return rf_save_directory(folder) && rf_save_directory(rf_path("%s/tables.d", folder.text)) &&
           rf_trust_save(&site->trust, folder.text) && copy_tokens(site, folder.text) &&
           rf_site_save_table(
               folder.text, "default", replication.text,
               "placement: {plugin: placement-rack}\nconflict: {plugin: conflict-lww}\n") &&
           save_node_config(site, node) && rf_site_issue(site, &subject, days);
}
