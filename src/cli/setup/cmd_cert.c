/* The `cert` commands, which manage the certificates of a cluster after `init`. */
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <unistd.h>

#include "cli/command/command.h"
#include "cli/command/json.h"
#include "cli/setup/site.h"
#include "cli/term/output.h"

#define AUTHORITY "ca" /* the CA's name on the command line */

static struct {
    const char *name, *dir, *san;
    long        days;
} options = {.dir = "."};

static const struct rf_cli_option option_table[] = {
    {"name", "NAME", "name of the client and its files; default the role", .text = &options.name},
    {"dir", "DIR", "the directory that `init` created; default the current directory",
     .text = &options.dir},
    {"san", "HOST,...",
     "additional names or addresses (subject alternative names) of the nodes, such as a load balancer's",
     .text = &options.san},
    {"days", "N", "validity of the certificates in days; default 825, and 3650 for the CA",
     .count = &options.days, .max = 36500},
    {0},
};

/* Opens the cluster's directory, and calls `run`. With -o json, it then prints the certificates that `run` has added to `changed`. */
static int with_site(struct rf_cli *cli,
                     int (*run)(const struct rf_cli *, struct rf_site *, json_t *changed))
{
    struct rf_site site;
    json_t        *changed = json_array();
    int code = rf_site_open(&site, options.dir) ? run(cli, &site, changed) : RF_EXIT_FAILED;
    if (code == RF_EXIT_OK && cli->json) {
        code = rf_cli_print_json(json_pack("{sO}", "certificates", changed));
    }
    json_decref(changed);
    rf_site_close(&site);
    return code;
}

static long days_of(void)
{
    return options.days == 0 ? RF_SITE_DAYS : options.days;
}

static json_t *describe(const char *name, const char *kind, const X509 *certificate, bool revoked,
                        struct rf_path file)
{
    char end[32];
    bool expired = rf_certificate_has_expired(certificate);
    rf_certificate_end(certificate, end);
    return json_pack("{ss,ss,ss,ss,so?}", "name", name, "kind", kind, "expires", end, "state",
                     revoked   ? "revoked"
                     : expired ? "expired"
                               : "valid",
                     "file", json_string(file.text));
}

static void add_issued(json_t *list, const struct rf_site *site,
                       const struct rf_issued_certificate *one)
{
    bool    node = one->role[0] == 0;
    json_t *entry = describe(one->name, node ? "node" : "client", one->certificate, one->revoked,
                             rf_site_path(site, one, "crt"));
    if (!node) {
        json_object_set_new(entry, "role", json_string(one->role));
    }
    json_array_append_new(list, entry);
}

static void add_authority(json_t *list, const struct rf_site *site)
{
    json_array_append_new(list, describe(AUTHORITY, "authority", site->authority.certificate, false,
                                         rf_path("%s/ca.crt", site->dir)));
}

static void print_table(json_t *list)
{
    size_t  i = 0;
    json_t *entry = NULL;
    printf("%-20s %-10s %-12s %-11s %-8s %s\n", "NAME", "KIND", "ROLE", "EXPIRES", "STATE", "FILE");
    json_array_foreach (list, i, entry) {
        const char *role = json_string_value(json_object_get(entry, "role"));
        printf("%-20s %-10s %-12s %-11.10s %-8s %s\n", rf_cli_text(entry, "name"),
               rf_cli_text(entry, "kind"), role == NULL ? "-" : role, rf_cli_text(entry, "expires"),
               rf_cli_text(entry, "state"), rf_cli_text(entry, "file"));
    }
}

static int refuse_name(const struct rf_site *site, const char *name)
{
    rf_notice("no certificate was issued for '%s'; `ringfort cert ls --dir %s` lists the names",
              name, site->dir);
    return RF_EXIT_NOT_FOUND;
}

/* ---- New certificates --------------------------------------------------------------------- */

/* Issues a new key and certificate for an existing node. Its configuration stays unchanged, because the operator may have edited it. */
static int rekey_node(const struct rf_cli *cli, struct rf_site *site,
                      const struct rf_issued_certificate *known, const struct rf_site_node *moved)
{
    struct rf_buf hosts = {0};
    char          name[sizeof(known->name)];
    bool          was_valid = !known->revoked;
    memcpy(name, known->name, sizeof(name));
    if (moved != NULL) {
        rf_buf_printf(&hosts, "%s%s%s", moved->host, site->settings.san[0] == 0 ? "" : ",",
                      site->settings.san);
    } else {
        rf_certificate_hosts(known->certificate, &hosts);
    }
    rf_buf_printf(&hosts, "%s%s", options.san == NULL ? "" : ",",
                  options.san == NULL ? "" : options.san);
    struct rf_subject subject = {site->settings.name, "node", name, name, (const char *)hosts.data};
    bool              made = !hosts.failed && rf_site_check_writable(site, name) &&
                             rf_site_issue(site, &subject, days_of());
    if (made && !cli->json) {
        printf(
            "%s has a new key, and a certificate for %s.\nCopy node.key and node.crt from %s/%s to the node; it loads them within two seconds.\n",
            name, subject.hosts, site->dir, name);
        fputs(
            moved == NULL
                ? ""
                : "Its ringfort.yaml is unchanged: edit `listen` and `advertise` there if the address is new.\n",
            stdout);
        fputs(
            was_valid
                ? "Its former certificate stays valid. To lock out a stolen key, run `cert revoke` first, and then this command.\n"
                : "",
            stdout);
    }
    rf_buf_fini(&hosts);
    return made ? RF_EXIT_OK : RF_EXIT_FAILED;
}

static bool has_host(const struct rf_issued_certificate *one, const char *host)
{
    struct rf_buf hosts = {0};
    rf_certificate_hosts(one->certificate, &hosts);
    rf_buf_append(&hosts, ",", 2);
    bool first = !hosts.failed && strncmp((const char *)hosts.data, host, strlen(host)) == 0 &&
                 hosts.data[strlen(host)] == ',';
    rf_buf_fini(&hosts);
    return first;
}

/* True if the node's ports would collide with those of a seed. The seeds record the ports that `init` assigned. */
static bool meets_seed(const struct rf_site *site, const struct rf_site_node *node)
{
    const struct rf_addresses *seeds = &site->settings.seeds;
    for (long offset = 0; offset <= 2; offset++) {
        char address[RF_ADDRESS_MAX + 1];
        rf_site_node_address(node, offset, address);
        for (uint32_t i = 0; i < seeds->n; i++) {
            if (strcasecmp(seeds->list[i], address) == 0) {
                return true;
            }
        }
    }
    return false;
}

/* Chooses a free port for a new node. It assumes that each of the `neighbours`, the other nodes on the same host, uses either a
 * seed's ports or the lowest ports that were free. */
static void choose_port(const struct rf_site *site, struct rf_site_node *node, long neighbours)
{
    const struct rf_addresses *seeds = &site->settings.seeds;
    char                       address[RF_ADDRESS_MAX + 1];
    node->port = site->settings.port;
    rf_site_node_address(node, 0, address);
    size_t host_size = (size_t)(strrchr(address, ':') + 1 - address);
    for (uint32_t i = 0; i < seeds->n; i++) {
        neighbours -= strncasecmp(seeds->list[i], address, host_size) == 0;
    }
    while (node->port < UINT16_MAX - 2 && (meets_seed(site, node) || neighbours-- > 0)) {
        node->port += 2;
    }
}

static int add_node(const struct rf_cli *cli, struct rf_site *site, struct rf_site_node *node)
{
    long neighbours = 0;
    char address[RF_ADDRESS_MAX + 1];
    for (size_t i = 0; i < site->issued.n; i++) {
        neighbours += site->issued.list[i].newest && has_host(&site->issued.list[i], node->host);
    }
    node->shares_host = neighbours != 0;
    if (node->port == 0) {
        choose_port(site, node, neighbours);
    }
    if (access(rf_path("%s/%s/node.key", site->dir, node->name).text, F_OK) == 0) {
        rf_notice(
            "%s/%s has the key of another node; move that directory away, or choose another name",
            site->dir, node->name);
        return RF_EXIT_FAILED;
    }
    if (!rf_site_add_node(site, node, options.san, days_of())) {
        return RF_EXIT_FAILED;
    }
    rf_site_node_address(node, 0, address);
    if (!cli->json) {
        printf(
            "The files of %s, for https://%s, are in %s/%s. Start it like the other nodes, and then give it its share of the data:\n"
            "  ringfort cluster join %s\n  ringfort cluster commit\n",
            node->name, address, site->dir, node->name, node->name);
    }
    return RF_EXIT_OK;
}

static int make_node(const struct rf_cli *cli, struct rf_site *site, json_t *changed)
{
    struct rf_site_node                 node = {0};
    const struct rf_issued_certificate *known = rf_issued_newest(&site->issued, cli->words[0]);
    if ((options.san != NULL && !rf_site_check_hosts(options.san)) ||
        (known == NULL && !rf_site_node_parse(cli->words[0], &node))) {
        return RF_EXIT_USAGE;
    }
    const char *name = known == NULL ? node.name : cli->words[0];
    known = rf_issued_newest(&site->issued, name);
    if (known != NULL && known->role[0] != 0) {
        rf_notice("'%s' is the name of a client; give the node another one", name);
        return RF_EXIT_USAGE;
    }
    int code = known == NULL ? add_node(cli, site, &node)
                             : rekey_node(cli, site, known, node.host[0] == 0 ? NULL : &node);
    if (code == RF_EXIT_OK) {
        add_issued(changed, site, rf_issued_newest(&site->issued, name));
    }
    return code;
}

static int make_client(const struct rf_cli *cli, struct rf_site *site, json_t *changed)
{
    const char *role = cli->words[0];
    const char *name = options.name == NULL ? role : options.name;
    if (!rf_site_check_name("a role", role) || !rf_site_check_name("a client", name)) {
        return RF_EXIT_USAGE;
    }
    const struct rf_issued_certificate *one = rf_issued_newest(&site->issued, name);
    if (strcmp(name, AUTHORITY) == 0 || (one != NULL && (one->role[0] == 0 || !one->revoked))) {
        rf_notice(
            "the name '%s' is taken; choose another one with --name, or see `ringfort cert renew` and `cert revoke`",
            name);
        return RF_EXIT_FAILED;
    }
    if (!rf_site_issue(site, &(struct rf_subject){site->settings.name, "role", role, name, ""},
                       days_of())) {
        return RF_EXIT_FAILED;
    }
    one = rf_issued_newest(&site->issued, name);
    add_issued(changed, site, one);
    if (!cli->json) {
        printf("These files give a client the role %s:\n  --client-cert %s --client-key %s\n", role,
               rf_site_path(site, one, "crt").text, rf_site_path(site, one, "key").text);
    }
    return RF_EXIT_OK;
}

/* ---- Renewal ------------------------------------------------------------------------------ */

/* Renews the CA's certificate. Its key and name stay the same, so everything that it has signed stays valid. */
static bool renew_authority(struct rf_site *site)
{
    X509 *renewed = rf_authority_renew(&site->authority, site->authority.certificate,
                                       options.days == 0 ? RF_AUTHORITY_DAYS : options.days);
    if (renewed == NULL) {
        return false;
    }
    if (ASN1_TIME_compare(X509_get0_notAfter(renewed),
                          X509_get0_notAfter(site->authority.certificate)) < 0) {
        rf_notice(
            "the CA would expire earlier than it does now, and all its certificates with it; give more --days");
        X509_free(renewed);
        return false;
    }
    X509_free(site->authority.certificate);
    site->authority.certificate = renewed;
    return rf_site_update_trust(site, NULL, 0);
}

static bool is_named(const struct rf_cli *cli, const char *name)
{
    for (int i = 0; i < cli->n_words; i++) {
        if (strcmp(cli->words[i], name) == 0) {
            return true;
        }
    }
    return false;
}

static bool is_renewed(const struct rf_cli *cli, const struct rf_issued_certificate *one)
{
    return one->newest && !one->revoked && (cli->n_words == 0 || is_named(cli, one->name));
}

static int check_renewable(const struct rf_cli *cli, const struct rf_site *site)
{
    for (int i = 0; i < cli->n_words; i++) {
        const struct rf_issued_certificate *one = rf_issued_newest(&site->issued, cli->words[i]);
        if (one == NULL && strcmp(cli->words[i], AUTHORITY) != 0) {
            return refuse_name(site, cli->words[i]);
        }
        if (one != NULL && one->revoked) {
            rf_notice(
                "the certificate of %s is revoked, and a renewal would let its key in again; `ringfort cert %s` makes a new key",
                one->name, one->role[0] == 0 ? "node" : "client");
            return RF_EXIT_FAILED;
        }
    }
    bool writable = !is_named(cli, AUTHORITY) || rf_site_check_writable(site, NULL);
    for (size_t i = 0; writable && i < site->issued.n; i++) {
        const struct rf_issued_certificate *one = &site->issued.list[i];
        writable = !is_renewed(cli, one) || rf_site_check_writable(site, one->name);
    }
    return writable ? RF_EXIT_OK : RF_EXIT_FAILED;
}

static int renew(const struct rf_cli *cli, struct rf_site *site, json_t *changed)
{
    int  code = check_renewable(cli, site);
    bool authority = is_named(cli, AUTHORITY);
    if (code != RF_EXIT_OK || (authority && !renew_authority(site))) {
        return code != RF_EXIT_OK ? code : RF_EXIT_FAILED;
    }
    if (authority) {
        add_authority(changed, site);
    }
    for (size_t i = 0, n = site->issued.n; i < n; i++) {
        const struct rf_issued_certificate *one = &site->issued.list[i];
        if (!is_renewed(cli, one)) {
            continue;
        }
        if (!rf_site_renew(site, one, days_of())) {
            return RF_EXIT_FAILED;
        }
        add_issued(changed, site, &site->issued.list[site->issued.n - 1]);
    }
    if (!cli->json) {
        print_table(changed);
        printf(
            "\nCopy each file over the old one%s. The keys stay, and a node loads its files within two seconds.\n",
            authority ? ": ca.crt to all nodes and clients, and with it crl.pem to all nodes" : "");
    }
    return RF_EXIT_OK;
}

/* ---- Revocation --------------------------------------------------------------------------- */

/* True if the certificate is to be revoked. A certificate file matches by its public key, because a renewed certificate has the same
 * key, and would still give access to whoever stole that key. */
static bool is_meant(const struct rf_issued_certificate *one, const char *name, const X509 *given)
{
    return given == NULL
               ? strcmp(one->name, name) == 0
               : EVP_PKEY_eq(X509_get0_pubkey(one->certificate), X509_get0_pubkey(given)) == 1;
}

static int revoke_meant(const struct rf_cli *cli, struct rf_site *site, const X509 *given,
                        json_t *changed)
{
    X509 **revoked = calloc(site->issued.n + 1, sizeof(X509 *));
    size_t n = 0;
    bool   known = false;
    for (size_t i = 0; revoked != NULL && i < site->issued.n; i++) {
        struct rf_issued_certificate *one = &site->issued.list[i];
        if (is_meant(one, cli->words[0], given)) {
            known = true;
            revoked[n] = one->certificate;
            n += !one->revoked;
            one->revoked = true;
            add_issued(changed, site, one);
        }
    }
    int code = revoked == NULL                          ? RF_EXIT_FAILED
               : !known                                 ? refuse_name(site, cli->words[0])
               : rf_site_update_trust(site, revoked, n) ? RF_EXIT_OK
                                                        : RF_EXIT_FAILED;
    free(revoked);
    return code;
}

static int revoke_certificates(const struct rf_cli *cli, struct rf_site *site, json_t *changed)
{
    if (!rf_site_check_writable(site, NULL)) {
        return RF_EXIT_FAILED;
    }
    const char *word = cli->words[0];
    bool        is_file = rf_issued_newest(&site->issued, word) == NULL && access(word, F_OK) == 0;
    X509       *given = is_file ? rf_certificate_load(word) : NULL;
    int code = is_file && given == NULL ? RF_EXIT_FAILED : revoke_meant(cli, site, given, changed);
    X509_free(given);
    if (code == RF_EXIT_OK && site->other.certificate != NULL && site->other.key == NULL) {
        rf_notice(
            "warning: without ca.key, certificates from the old CA stay valid until `ringfort cert rotate-ca finish`");
    }
    if (code == RF_EXIT_OK && !cli->json) {
        print_table(changed);
        printf(
            "\nCopy %s/crl.pem to every node, over its own. Within two seconds each closes the connections with these certificates.\n",
            site->dir);
    }
    return code;
}

static int list(const struct rf_cli *cli, struct rf_site *site, json_t *all)
{
    add_authority(all, site);
    if (site->other.certificate != NULL) {
        json_array_append_new(all, describe(site->stage == RF_CA_PENDING ? "ca (new)" : "ca (old)",
                                            "authority", site->other.certificate, false,
                                            rf_path("%s/ca.crt", site->dir)));
    }
    for (size_t i = 0; i < site->issued.n; i++) {
        if (site->issued.list[i].newest) {
            add_issued(all, site, &site->issued.list[i]);
        }
    }
    if (!cli->json) {
        print_table(all);
    }
    if (!cli->json && site->stage != RF_CA_SINGLE) {
        printf(
            "\nA CA rotation is in progress. Its next command is `ringfort cert rotate-ca %s`.\n",
            site->stage == RF_CA_PENDING ? "issue" : "finish");
    }
    return RF_EXIT_OK;
}

static int run_cert_node(struct rf_cli *cli)
{
    return with_site(cli, make_node);
}

RF_COMMAND(
    cert_node, .name = "cert node", .words = {"NODE[=HOST[:PORT][@[REGION/]RACK]]", 1, 1},
    .run = run_cert_node, .options = option_table, .takes = "dir san days output",
    .help = "create the directory of a new node, or a new key and certificate for an existing node",
    .example = "cert node n4=10.0.0.4 --dir prod");

static int run_cert_client(struct rf_cli *cli)
{
    return with_site(cli, make_client);
}

RF_COMMAND(cert_client, .name = "cert client", .words = {"ROLE", 1, 1}, .run = run_cert_client,
           .options = option_table, .takes = "dir name days output",
           .help = "issue a client key and certificate (mutual TLS) that grant a role",
           .example = "cert client shop --name shop-1 --dir prod");

static int run_cert_renew(struct rf_cli *cli)
{
    return with_site(cli, renew);
}

RF_COMMAND(
    cert_renew, .name = "cert renew", .words = {"[NAME]...", 0, 1024}, .run = run_cert_renew,
    .options = option_table, .takes = "dir days output",
    .help =
        "renew the certificates of all nodes and clients, or of those named; 'ca' is the certificate authority",
    .example = "cert renew --dir prod");

static int run_cert_revoke(struct rf_cli *cli)
{
    return with_site(cli, revoke_certificates);
}

RF_COMMAND(cert_revoke, .name = "cert revoke", .words = {"NAME|FILE", 1, 1}, .run = run_cert_revoke,
           .options = option_table, .takes = "dir output",
           .help = "revoke all certificates of a node or client, or the certificate in a file",
           .example = "cert revoke n2 --dir prod");

static int run_cert_ls(struct rf_cli *cli)
{
    return with_site(cli, list);
}

RF_COMMAND(cert_ls, .name = "cert ls", .run = run_cert_ls, .options = option_table,
           .takes = "dir output", .help = "list the certificates, and when they expire",
           .example = "cert ls --dir prod");
