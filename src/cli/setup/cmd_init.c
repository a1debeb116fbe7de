/* The command `init`, which writes all files of a new cluster. */
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "cli/command/command.h"
#include "cli/command/installed.h"
#include "cli/command/json.h"
#include "cli/setup/spread.h"
#include "cli/term/output.h"

#define PACKAGE_PLUGINS "/usr/lib/ringfort/plugins"
#define PLAIN_IN_SHELL "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789/._-"

static struct {
    const char *data_dir, *dir, *san, *quorum;
    long        port, days;
} options = {.data_dir = RF_SITE_DATA_DIR, .port = 7443, .days = RF_SITE_DAYS};

static const struct rf_cli_option option_table[] = {
    {"data-dir", "DIR",
     "data directory of each node, absolute or relative to the node's directory; default /var/lib/ringfort",
     .text = &options.data_dir},
    {"port", "PORT",
     "client port of nodes that name none; the peer port is the next one. Default 7443",
     .count = &options.port, .max = 65000},
    {"dir", "DIR",
     "directory for the files; it must be empty or not exist. Default: the name of the cluster",
     .text = &options.dir},
    {"san", "HOST,...",
     "additional names or addresses (subject alternative names) of the nodes, such as a load balancer's",
     .text = &options.san},
    {"days", "N", "validity of the certificates in days; default 825, and 3650 for the CA",
     .count = &options.days, .max = 36500},
    {"quorum", "QUORUM",
     "with regions, the quorum of the table `default`: local, global or a region. Default: the first region",
     .text = &options.quorum, .stands_apart = true},
    {0},
};

static bool ports_collide(const struct rf_site_node *a, const struct rf_site_node *b)
{
    return strcasecmp(a->host, b->host) == 0 && b->port != 0 && labs(a->port - b->port) < 2;
}

static const struct rf_site_node *find_collision(const struct rf_site_node *nodes, int n, int i)
{
    for (int other = 0; other < n; other++) {
        if (other != i && ports_collide(&nodes[i], &nodes[other])) {
            return &nodes[other];
        }
    }
    return NULL;
}

/* Parses the nodes on the command line. Nodes on the same host get consecutive ports. On failure, prints a message and returns false. */
static bool take_nodes(const struct rf_cli *cli, struct rf_site_node *nodes, int n)
{
    for (int i = 0; i < n; i++) {
        if (!rf_site_node_parse(cli->words[i + 1], &nodes[i])) {
            return false;
        }
        for (int other = 0; other < i; other++) {
            if (strcasecmp(nodes[i].name, nodes[other].name) == 0) {
                rf_notice("the node '%s' is named twice", nodes[i].name);
                return false;
            }
            if (strcasecmp(nodes[i].host, nodes[other].host) == 0) {
                nodes[i].shares_host = nodes[other].shares_host = true;
            }
        }
    }
    for (int i = 0; i < n; i++) {
        bool chosen = nodes[i].port == 0;
        nodes[i].port = chosen ? options.port : nodes[i].port;
        while (chosen && nodes[i].port < UINT16_MAX - 2 && find_collision(nodes, n, i) != NULL) {
            nodes[i].port += 2;
        }
        const struct rf_site_node *other = find_collision(nodes, n, i);
        if (other != NULL) {
            rf_notice(
                "%s and %s would use the same port of %s; each node needs its port and the next one",
                nodes[i].name, other->name, other->host);
            return false;
        }
    }
    return true;
}

/* Finds the plugin directory of an installation that is not the Debian package. It is relative to the program. */
static void find_plugins(char dir[RF_PATH_MAX + 1])
{
    char beside[1024];
    char real[PATH_MAX];
    rf_cli_beside("../lib/ringfort/plugins", beside);
    if (realpath(beside, real) != NULL && strcmp(real, PACKAGE_PLUGINS) != 0 &&
        strlen(real) <= RF_PATH_MAX) {
        memcpy(dir, real, strlen(real) + 1);
    }
}

static bool take_settings(const struct rf_cli *cli, const struct rf_site_node *nodes, int n,
                          struct rf_site_settings *settings)
{
    const char *data_dir = options.data_dir;
    if (options.san != NULL && !rf_site_check_hosts(options.san)) {
        return false;
    }
    if (data_dir[0] == 0 || strlen(data_dir) > RF_PATH_MAX - sizeof(nodes->name)) {
        rf_notice("--data-dir must have 1 to %zu bytes", RF_PATH_MAX - sizeof(nodes->name));
        return false;
    }
    *settings =
        (struct rf_site_settings){.version = 1, .port = options.port, .replicas = n < 3 ? n : 3};
    snprintf(settings->name, sizeof(settings->name), "%s", cli->words[0]);
    snprintf(settings->data_dir, sizeof(settings->data_dir), "%s", data_dir);
    snprintf(settings->san, sizeof(settings->san), "%s", options.san == NULL ? "" : options.san);
    find_plugins(settings->plugins_dir);
    for (int i = 0; i < n && i < (int)RF_ADDRESSES_MAX; i++) {
        rf_site_node_address(&nodes[i], 1, settings->seeds.list[settings->seeds.n++]);
    }
    return rf_site_spread(nodes, n, options.quorum, settings->replication);
}

static bool save_profile(struct rf_path path, const struct rf_site_node *nodes, int n,
                         const char *region)
{
    struct rf_buf text = {0};
    rf_buf_printf(
        &text, "# How the CLI reaches this cluster: ringfort profile use FILE\nversion: 1\nurl:\n");
    for (int i = 0, n_urls = 0; i < n && n_urls < RF_URLS_MAX; i++) {
        char address[RF_ADDRESS_MAX + 1];
        if (strcmp(rf_site_region(&nodes[i]), region) == 0) {
            rf_site_node_address(&nodes[i], 0, address);
            rf_buf_printf(&text, "  - \"https://%s\"\n", address);
            n_urls++;
        }
    }
    rf_buf_printf(
        &text,
        "ca: ca.crt\ntoken_file: token\nconfirm: true # ask before a command destroys data\n");
    return rf_save_text(path, &text, RF_MODE_PUBLIC);
}

/* Writes one connection profile for each region. A profile does not mix regions, because a write that one region has just
 * acknowledged may not have reached the others yet. */
static bool save_profiles(const char *dir, const struct rf_site_node *nodes, int n)
{
    const char *first = rf_site_region(&nodes[0]);
    bool        saved = save_profile(rf_path("%s/" RF_SITE_UNFINISHED, dir), nodes, n, first);
    for (int i = 1; saved && i < n; i++) {
        const char *region = rf_site_region(&nodes[i]);
        if (strcmp(region, first) != 0) {
            saved = save_profile(rf_path("%s/profile-%s.yaml", dir, region), nodes, n, region);
        }
    }
    return saved &&
           rf_save_rename(rf_path("%s/" RF_SITE_UNFINISHED, dir), rf_path("%s/profile.yaml", dir));
}

/* Quotes the directory for a shell, because the printed steps are meant to be pasted. */
static struct rf_path shell_word(const char *dir)
{
    size_t size = strlen(dir);
    while (size > 1 && dir[size - 1] == '/') {
        size--;
    }
    struct rf_buf word = {0};
    bool          plain = strspn(dir, PLAIN_IN_SHELL) >= size;
    rf_buf_printf(&word, "%s%s", dir[0] == '-' ? "./" : "", plain ? "" : "'");
    for (size_t i = 0; i < size; i++) {
        rf_buf_printf(&word, dir[i] == '\'' ? "'\\'%c" : "%c", dir[i]);
    }
    struct rf_path path =
        rf_path("%.*s%s", (int)word.size, (const char *)word.data, plain ? "" : "'");
    rf_buf_fini(&word);
    return path;
}

static void print_steps(const struct rf_site *site, const struct rf_site_node *nodes, int n)
{
    struct rf_path dir = shell_word(site->dir);
    char           address[RF_ADDRESS_MAX + 1];
    printf(
        "The files of the cluster %s are in %s.\nKeep its ca.key and token secret, and back the directory up.\n\n",
        site->settings.name, dir.text);
    if (site->settings.data_dir[0] != '/' || nodes[0].shares_host) {
        puts("1. Start the nodes, each on its machine:");
        for (int i = 0; i < n; i++) {
            printf("     ringfortd --config %s/%s/ringfort.yaml &\n", dir.text, nodes[i].name);
        }
    } else {
        puts("1. Install the package on each machine, and copy the node's directory there:");
        for (int i = 0; i < n; i++) {
            bool brackets = strchr(nodes[i].host, ':') != NULL;
            printf("     scp -r %s/%s/. root@%s%s%s:/etc/ringfort\n", dir.text, nodes[i].name,
                   brackets ? "[" : "", nodes[i].host, brackets ? "]" : "");
        }
        puts(
            "   Then run on each machine, as root:\n     chown -R ringfort: /etc/ringfort && systemctl enable --now ringfort");
    }
    rf_site_node_address(&nodes[0], 0, address);
    printf(
        "2. When all nodes run, look at the cluster:\n     ringfort profile use %s/profile.yaml\n     ringfort status\n"
        "3. Open https://%s/console, and sign in with the token in %s/token.\n",
        dir.text, address, dir.text);
    if (site->settings.replication[0] != 0) {
        printf(
            "\nThe table `default` has %s.\nprofile.yaml leads to the region %s, and profile-REGION.yaml to each other one.\n",
            site->settings.replication, rf_site_region(&nodes[0]));
    }
}

static int print_json(const struct rf_site *site, const struct rf_site_node *nodes, int n)
{
    json_t *list = json_array();
    for (int i = 0; i < n; i++) {
        char address[RF_ADDRESS_MAX + 1];
        rf_site_node_address(&nodes[i], 0, address);
        json_array_append_new(
            list,
            json_pack("{ss,ss+,ss}", "name", nodes[i].name, "url", "https://", address, "config",
                      rf_path("%s/%s/ringfort.yaml", site->dir, nodes[i].name).text));
    }
    return rf_cli_print_json(json_pack("{ss,ss,ss+,ss+,ss+,so}", "cluster", site->settings.name,
                                       "dir", site->dir, "ca", site->dir, "/ca.crt", "token_file",
                                       site->dir, "/token", "profile", site->dir, "/profile.yaml",
                                       "nodes", list));
}

static int write_cluster(const struct rf_cli *cli, const struct rf_site_settings *settings,
                         const struct rf_site_node *nodes, int n)
{
    struct rf_site site;
    bool made = rf_site_create(&site, options.dir != NULL ? options.dir : settings->name, settings);
    for (int i = 0; made && i < n; i++) {
        made = rf_site_add_node(&site, &nodes[i], NULL, options.days);
    }
    int code = made && save_profiles(site.dir, nodes, n) ? RF_EXIT_OK : RF_EXIT_FAILED;
    if (code == RF_EXIT_OK && cli->json) {
        code = print_json(&site, nodes, n);
    } else if (code == RF_EXIT_OK) {
        print_steps(&site, nodes, n);
    }
    if (code == RF_EXIT_OK && n < 3) {
        rf_notice(
            "warning: with %s, requests fail while a node is down; three nodes survive the loss of one",
            n == 1 ? "one node" : "two nodes");
    }
    rf_site_close(&site);
    return code;
}

static int run_init(struct rf_cli *cli)
{
    struct rf_site_settings settings;
    int                     n = cli->n_words - 1;
    if (strchr(cli->words[0], '=') != NULL) {
        rf_notice("the name of the cluster comes first, as in: ringfort init prod n1=10.0.0.1");
        return RF_EXIT_USAGE;
    }
    struct rf_site_node *nodes = calloc((size_t)n, sizeof(*nodes));
    bool good = nodes != NULL && rf_site_check_new_cluster(cli->words[0]) &&
                take_nodes(cli, nodes, n) && take_settings(cli, nodes, n, &settings);
    int  code = good ? write_cluster(cli, &settings, nodes, n) : RF_EXIT_USAGE;
    free(nodes);
    return code;
}

RF_COMMAND(
    init, .name = "init", .words = {"CLUSTER NODE=HOST[:PORT][@[REGION/]RACK]...", 2, 1025},
    .run = run_init, .options = option_table, .takes = "dir data-dir port san days quorum output",
    .help = "create the CA, TLS certificates, admin token and configuration of a new cluster",
    .example = "init prod n1=10.0.0.1 n2=10.0.0.2 n3=10.0.0.3@zone-b --dir prod");
