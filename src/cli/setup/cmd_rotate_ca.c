/* The command `cert rotate-ca`, which replaces the cluster's certificate authority (CA) in three steps. Between them, the operator copies
 * files to the nodes and clients. A step that could cause an outage first checks that the nodes are ready for it. Each step can be repeated
 * after an interruption. */
#include <string.h>
#include <time.h>
#include <unistd.h>

#include "cli/command/command.h"
#include "cli/setup/ca_status.h"
#include "cli/setup/site.h"
#include "cli/term/output.h"
#include "io/tls_info.h"

#define CHECKS                                                                                     \
    5u /* one a second, because a node needs two seconds to load a file that was just copied */

static struct {
    const char *dir;
    long        days;
    bool        skip_checks;
} options = {.dir = "."};

static const struct rf_cli_option option_table[] = {
    {"dir", "DIR", "the directory that `init` created; default the current directory",
     .text = &options.dir},
    {"days", "N",
     "for `issue`: validity of the new certificates in days; default: each keeps its expiry",
     .count = &options.days, .max = 36500},
    {"skip-checks", NULL,
     "do not ask the nodes whether they are ready for the step, for example because they are down",
     .flag = &options.skip_checks, .stands_apart = true},
    {0},
};

/* ---- Are the nodes ready? ---- */

/* The CA's entry in a node's response, or NULL. */
static json_t *find_ca(json_t *node, const X509 *certificate)
{
    struct rf_ca_key key;
    char             id[RF_CA_ID_SIZE];
    json_t          *ca = NULL;
    size_t           i = 0;
    if (!rf_tls_get_key(certificate, &key)) {
        return NULL;
    }
    rf_tls_write_ca_id(&key, id);
    json_array_foreach (json_object_get(node, "authorities"), i, ca) {
        if (rf_cli_is(ca, "key_id", id)) {
            return ca;
        }
    }
    return NULL;
}

/* Returns what keeps a node from being ready, or NULL. @param retired the CA that is about to be removed, or NULL */
static const char *find_obstacle(json_t *node, const X509 *added, const X509 *retired)
{
    json_t *new_ca = find_ca(node, added), *old_ca = find_ca(node, retired);
    if (json_object_get(node, "authorities") == NULL) {
        return "has not reported its CAs: start it. If you will update its files before it starts, use --skip-checks";
    }
    if (!rf_cli_is_true(new_ca, "accepts")) {
        return "does not trust the new CA yet: copy ca.crt and crl.pem to it";
    }
    if (rf_cli_is_true(old_ca, "signs_node")) {
        return "still has a certificate from the old CA: copy its node.crt to it, and restart it";
    }
    if (rf_cli_integer(old_ca, "node_connections") != 0) {
        return "has connections to other nodes that began with the old certificates: restart the nodes one at a time";
    }
    return rf_cli_integer(old_ca, "client_connections") != 0
               ? "has clients with certificates from the old CA: give them their new ones, and let them reconnect"
               : NULL;
}

/* Returns the exit code, which is RF_EXIT_OK if all nodes are ready. */
static int check_nodes(struct rf_cli *cli, const X509 *added, const X509 *retired)
{
    for (uint32_t attempt = 1; !options.skip_checks; attempt++) {
        json_t *nodes = NULL, *node = NULL;
        size_t  i = 0;
        int     code = rf_ca_status_fetch(cli, &nodes);
        if (code != RF_EXIT_OK) {
            rf_notice(
                "cannot check that the nodes are ready, so nothing was changed. If the cluster is down, use --skip-checks");
            return code;
        }
        bool is_ready = json_array_size(nodes) != 0, is_last = attempt == CHECKS;
        json_array_foreach (nodes, i, node) {
            is_ready = is_ready && find_obstacle(node, added, retired) == NULL;
            is_last = is_last || json_object_get(node, "authorities") == NULL;
        }
        if (!is_ready && is_last) {
            rf_ca_status_print(stderr, nodes);
            json_array_foreach (nodes, i, node) {
                const char *obstacle = find_obstacle(node, added, retired);
                if (obstacle != NULL) {
                    rf_notice("%s %s", rf_cli_text(node, "node"), obstacle);
                }
            }
            rf_notice("this step could cause an outage now, so nothing was changed");
        }
        json_decref(nodes);
        if (is_ready || is_last) {
            return is_ready ? RF_EXIT_OK : RF_EXIT_FAILED;
        }
        sleep(1);
    }
    return RF_EXIT_OK;
}

/* ---- The steps. Each returns an exit code, and adds the files that the operator must copy to `files`. ---- */

static void add_trust_files(const struct rf_site *site, json_t *files)
{
    json_array_append_new(files, json_string(rf_path("%s/ca.crt", site->dir).text));
    json_array_append_new(files, json_string(rf_path("%s/crl.pem", site->dir).text));
}

/* The new CA gets another name than the old one, because some TLS libraries look an issuer up by its name alone. */
static bool make_ca(struct rf_site *site)
{
    char      name[65], created[24];
    struct tm now = {0};
    (void)gmtime_r(&(time_t){time(NULL)}, &now);
    strftime(created, sizeof(created), "%Y%m%dT%H%M%SZ", &now);
    snprintf(name, sizeof(name), "Ringfort CA %.16s (%.33s)", created, site->settings.name);
    return rf_authority_make(&site->other, name) &&
           rf_key_save(rf_path("%s/" RF_SITE_PENDING_KEY, site->dir), site->other.key);
}

static int start(struct rf_cli *cli, struct rf_site *site, json_t *files)
{
    (void)cli;
    if (site->stage == RF_CA_ISSUING) {
        rf_notice(
            "a CA rotation is in progress; complete it with `ringfort cert rotate-ca finish` first");
        return RF_EXIT_FAILED;
    }
    add_trust_files(site, files);
    return (site->stage == RF_CA_PENDING || make_ca(site)) && rf_site_update_trust(site, NULL, 0)
               ? RF_EXIT_OK
               : RF_EXIT_FAILED;
}

/* A revoked certificate, or a client's expired one, is not issued again, because that would give its key access again. */
static bool is_in_use(const struct rf_issued_certificate *one)
{
    return one->newest && !one->revoked &&
           (one->role[0] == 0 || !rf_certificate_has_expired(one->certificate));
}

/* Lets the new CA issue the certificates from now on. Returns an exit code. */
static int switch_ca(struct rf_cli *cli, struct rf_site *site)
{
    if (rf_trust_find_crl(&site->trust, site->other.certificate) == NULL) {
        rf_notice("`ringfort cert rotate-ca start` was interrupted; run it again");
        return RF_EXIT_FAILED;
    }
    int code = check_nodes(cli, site->other.certificate, NULL);
    if (code != RF_EXIT_OK) {
        return code;
    }
    struct rf_authority old_ca = site->authority;
    site->authority = site->other;
    site->other = old_ca;
    return rf_save_rename(rf_path("%s/" RF_SITE_PENDING_KEY, site->dir),
                          rf_path("%s/" RF_SITE_ISSUING_KEY, site->dir))
               ? RF_EXIT_OK
               : RF_EXIT_FAILED;
}

static int issue(struct rf_cli *cli, struct rf_site *site, json_t *files)
{
    if (site->stage == RF_CA_SINGLE) {
        rf_notice("no CA rotation is in progress; begin one with `ringfort cert rotate-ca start`");
        return RF_EXIT_FAILED;
    }
    for (size_t i = 0; i < site->issued.n; i++) {
        if (is_in_use(&site->issued.list[i]) &&
            !rf_site_check_writable(site, site->issued.list[i].name)) {
            return RF_EXIT_FAILED;
        }
    }
    int code = site->stage == RF_CA_PENDING ? switch_ca(cli, site) : RF_EXIT_OK;
    for (size_t i = 0, n = site->issued.n; code == RF_EXIT_OK && i < n; i++) {
        const struct rf_issued_certificate *one = &site->issued.list[i];
        if (is_in_use(one)) {
            long days = options.days == 0 && rf_certificate_has_expired(one->certificate)
                            ? RF_SITE_DAYS
                            : options.days;
            json_array_append_new(files, json_string(rf_site_path(site, one, "crt").text));
            bool is_done = days == 0 && rf_authority_has_signed(&site->authority, one->certificate)
                               ? rf_site_save_certificate(site, one)
                               : rf_site_renew(site, one, days);
            code = is_done ? RF_EXIT_OK : RF_EXIT_FAILED;
        }
    }
    return code;
}

static int finish(struct rf_cli *cli, struct rf_site *site, json_t *files)
{
    if (site->stage == RF_CA_SINGLE) {
        rf_notice("no CA rotation is in progress");
        return RF_EXIT_FAILED;
    }
    for (size_t i = 0; i < site->issued.n; i++) {
        const struct rf_issued_certificate *one = &site->issued.list[i];
        if (site->stage == RF_CA_PENDING ||
            (is_in_use(one) && !rf_authority_has_signed(&site->authority, one->certificate))) {
            rf_notice(
                "%s has no certificate from the new CA yet; run `ringfort cert rotate-ca issue` first",
                one->name);
            return RF_EXIT_FAILED;
        }
    }
    if (site->other.certificate != NULL) {
        int code = check_nodes(cli, site->authority.certificate, site->other.certificate);
        if (code != RF_EXIT_OK) {
            return code;
        }
        rf_trust_retire_first(&site->trust, site->authority.certificate);
    }
    /* After an interruption, only the issued certificates still name the old CA. */
    for (size_t i = 0; i < site->issued.n; i++) {
        rf_trust_drop_crls(&site->trust, X509_get_issuer_name(site->issued.list[i].certificate));
    }
    add_trust_files(site, files);
    return rf_site_publish(site) && rf_save_rename(rf_path("%s/" RF_SITE_ISSUING_KEY, site->dir),
                                                   rf_path("%s/ca.key", site->dir))
               ? RF_EXIT_OK
               : RF_EXIT_FAILED;
}

static const struct step {
    const char *name;
    int (*run)(struct rf_cli *cli, struct rf_site *site, json_t *files);
    const char *done, *next;
} steps[] = {
    {"start", start, "These files now have both the old CA and the new one:",
     "Copy both to every node. Give ca.crt to every client, also to those with tokens, and restart the clients.\n"
     "Then run `ringfort cert rotate-ca issue`."},
    {"issue", issue,
     "These certificates are now from the new CA, and have the same keys as before:",
     "Copy each over the old one. Restart the nodes one at a time, and the clients that have certificates.\n"
     "Then run `ringfort cert rotate-ca finish`."},
    {"finish", finish,
     "ca.key is now the key of the new CA, and these files no longer have the old CA:",
     "Copy ca.crt and then crl.pem to every node, and ca.crt to every client. Until then, they still trust the old CA.\n"
     "`ringfort cert status` shows which CAs the nodes trust."},
};

static int report(const struct rf_cli *cli, const struct step *step, json_t *files)
{
    json_t *file = NULL;
    size_t  i = 0;
    if (cli->json) {
        return rf_cli_print_json(json_pack("{ss,sO}", "step", step->name, "files", files));
    }
    printf("%s\n", step->done);
    json_array_foreach (files, i, file) {
        printf("  %s\n", json_string_value(file));
    }
    printf("%s\n", step->next);
    return RF_EXIT_OK;
}

static int run_cert_rotate_ca(struct rf_cli *cli)
{
    const struct step *step = NULL;
    for (size_t i = 0; i < sizeof(steps) / sizeof(steps[0]); i++) {
        step = strcmp(steps[i].name, cli->words[0]) == 0 ? &steps[i] : step;
    }
    if (step == NULL || (options.days != 0 && step->run != issue)) {
        rf_notice("the steps are start, issue and finish, in this order; only issue takes --days");
        return RF_EXIT_USAGE;
    }
    struct rf_site site;
    json_t        *files = json_array();
    int code = rf_site_open_for_rotation(&site, options.dir) && rf_site_check_writable(&site, NULL)
                   ? step->run(cli, &site, files)
                   : RF_EXIT_FAILED;
    code = code == RF_EXIT_OK ? report(cli, step, files) : code;
    json_decref(files);
    rf_site_close(&site);
    return code;
}

RF_COMMAND(cert_rotate_ca, .name = "cert rotate-ca", .words = {"start|issue|finish", 1, 1},
           .asks = RF_ANY_NODE, .run = run_cert_rotate_ca, .options = option_table,
           .takes = "dir days skip-checks",
           .help = "replace the certificate authority and its key without downtime, in three steps",
           .example = "cert rotate-ca start --dir prod");
