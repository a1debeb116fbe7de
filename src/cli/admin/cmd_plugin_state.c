/* The commands plugin ls and plugin enable, and what `status` says about plugins. */
#include <jansson.h>
#include <stdio.h>
#include <string.h>

#include "cli/admin/health.h"
#include "cli/command/command.h"
#include "cli/command/request.h"

#define NODES_SHOWN 12u /* in a line; -o json has all */

static struct {
    const char *table;
} options;

static const struct rf_cli_option option_table[] = {
    {"table", "NAME", "only this table; default all", .text = &options.table},
    {0},
};

static void print_plugin(json_t *plugin)
{
    size_t  i = 0;
    json_t *use = NULL;
    json_array_foreach (json_object_get(plugin, "tables"), i, use) {
        bool off = json_object_get(use, "why") != NULL;
        printf("%-24s %-10s %-24s %-9lld %s\n", rf_cli_text(plugin, "name"),
               rf_cli_text(plugin, "version"), rf_cli_text(use, "table"),
               rf_cli_integer(use, "failures"), off ? "off" : "on");
        if (rf_cli_integer(use, "lag_seconds") > 1) {
            printf("  ! the hook is %lld s behind\n", rf_cli_integer(use, "lag_seconds"));
        }
        if (off) {
            printf("  ! its operation %s failed: %s\n", rf_cli_text(use, "operation"),
                   rf_cli_text(use, "why"));
        }
    }
}

/* One line with the plugins in use that are contained in this way. */
static void print_contained(json_t *plugins, const char *containment, const char *heading)
{
    size_t  i = 0, n = 0;
    json_t *plugin = NULL, *last = NULL;
    json_array_foreach (plugins, i, plugin) {
        const char *name = rf_cli_text(plugin, "name");
        if (strcmp(rf_cli_text(plugin, "containment"), containment) != 0 ||
            json_array_size(json_object_get(plugin, "tables")) == 0 ||
            (last != NULL && strcmp(rf_cli_text(last, "name"), name) == 0)) {
            continue; /* a hook comes once for each table */
        }
        printf("%s%s%s", n++ == 0 ? heading : ", ", name,
               strcmp(containment, "none") != 0    ? ""
               : rf_cli_is_true(plugin, "shipped") ? " (shipped)"
                                                   : " (trusted)");
        last = plugin;
    }
    fputs(n == 0 ? "" : "\n", stdout);
}

static void print_nodes(json_t *nodes)
{
    size_t n = json_array_size(nodes);
    for (size_t i = 0; i < n && i < NODES_SHOWN; i++) {
        const char *name = json_string_value(json_array_get(nodes, i));
        printf("%s%s", i == 0 ? "" : ", ", name == NULL ? "?" : name);
    }
    if (n > NODES_SHOWN) {
        printf(" and %zu more", n - NODES_SHOWN);
    }
}

static bool is_same_plugin(json_t *a, json_t *b)
{
    return json_equal(json_object_get(a, "name"), json_object_get(b, "name")) != 0;
}

/* Nodes report no hash of a hook. */
static const char *hash_of(json_t *version)
{
    return json_object_get(version, "content_hash") == NULL ? "-"
                                                            : rf_cli_text(version, "content_hash");
}

static void print_unused_file(json_t *plugin)
{
    size_t  i = 0;
    json_t *use = NULL;
    json_array_foreach (json_object_get(plugin, "tables"), i, use) {
        if (rf_cli_is_true(use, "file_differs")) {
            const char *name = rf_cli_text(plugin, "name");
            printf(
                "plugin %s: version %s is in use, and not the file in plugins.dir  ! `ringfort plugin reload %s` says why\n\n",
                name, rf_cli_text(plugin, "version"), name);
            return;
        }
    }
}

void rf_cli_print_plugin_differences(json_t *status)
{
    json_t *versions = json_object_get(status, "plugin_versions"), *one = NULL;
    size_t  i = 0;
    json_array_foreach (versions, i, one) {
        if (!rf_cli_is_true(one, "differs")) {
            continue;
        }
        if (i == 0 || !is_same_plugin(one, json_array_get(versions, i - 1))) {
            printf("plugin %s: versions differ: ", rf_cli_text(one, "name"));
        }
        printf("%s (%.8s) on ", rf_cli_text(one, "version"), hash_of(one));
        print_nodes(json_object_get(one, "nodes"));
        fputs(is_same_plugin(one, json_array_get(versions, i + 1))
                  ? "; "
                  : "  ! install one file everywhere, then `ringfort plugin reload`\n\n",
              stdout);
    }
    json_array_foreach (json_object_get(status, "plugins"), i, one) {
        print_unused_file(one);
    }
}

static void print_versions(json_t *status)
{
    json_t *versions = json_object_get(status, "plugin_versions"), *one = NULL;
    json_t *unknown = json_object_get(status, "plugin_versions_unknown");
    size_t  i = 0;
    printf("\n");
    rf_cli_print_plugin_differences(status);
    printf("%-24s %-10s %-9s %s\n", "IN THE CLUSTER", "VERSION", "HASH", "NODES");
    json_array_foreach (versions, i, one) {
        printf("%-24s %-10s %-9.8s ", rf_cli_text(one, "name"), rf_cli_text(one, "version"),
               hash_of(one));
        print_nodes(json_object_get(one, "nodes"));
        printf("\n");
    }
    if (json_array_size(unknown) != 0) {
        printf("no report from ");
        print_nodes(unknown);
        printf(": down, or just started\n");
    }
}

/* Gives a plugin of the node that was asked the member "versions", with those of the whole cluster. */
static void add_versions(json_t *plugin, json_t *status)
{
    json_t *versions = json_array(), *one = NULL;
    size_t  i = 0;
    json_array_foreach (json_object_get(status, "plugin_versions"), i, one) {
        if (is_same_plugin(one, plugin)) {
            json_array_append(versions, one);
        }
    }
    json_object_set_new(plugin, "versions", versions);
}

static int run_plugin_ls(struct rf_cli *cli)
{
    json_t *root = NULL, *plugin = NULL;
    size_t  i = 0;
    int     code = rf_cli_fetch(cli, "GET", "/admin/v1/status", rf_slice(NULL, 0), &root);
    json_t *plugins = json_object_get(root, "plugins");
    if (code == RF_EXIT_OK && cli->json) {
        json_array_foreach (plugins, i, plugin) {
            add_versions(plugin, root);
        }
        json_dumpf(plugins, stdout, JSON_COMPACT);
        printf("\n");
    } else if (code == RF_EXIT_OK) {
        printf("%-24s %-10s %-24s %-9s %s\n", "PLUGIN", "VERSION", "TABLE", "FAILURES", "STATE");
        json_array_foreach (plugins, i, plugin) {
            print_plugin(plugin);
        }
        print_contained(plugins, "keys", "contained by protection keys: ");
        print_contained(plugins, "process", "contained in separate processes: ");
        print_contained(plugins, "none", "not contained, so a crash ends the node: ");
        print_versions(root);
    }
    json_decref(root);
    return code;
}

RF_COMMAND(plugin_ls, .name = "plugin ls", .asks = RF_ONE_NODE, .run = run_plugin_ls,
           .help = "show the state of the plugins on one node, and their versions on all nodes",
           .example = "plugin ls");

static int run_plugin_enable(struct rf_cli *cli)
{
    struct rf_buf target = {0};
    json_t       *root = NULL;
    rf_target_add(&target, "/admin/v1/plugins/enable?plugin=", cli->words[0]);
    rf_target_add(&target, "&table=", options.table);
    rf_buf_append(&target, "", 1);
    int code = target.failed ? RF_EXIT_FAILED
                             : rf_cli_ask_to_print(cli, "POST", (const char *)target.data, &root);
    json_int_t n = rf_cli_integer(root, "enabled");
    if (n != 0) {
        printf("%s is enabled again for %lld table%s of this node\n", cli->words[0], n,
               n == 1 ? "" : "s");
    } else if (root != NULL) {
        printf("%s was not disabled on this node\n", cli->words[0]);
    }
    json_decref(root);
    rf_buf_fini(&target);
    return code;
}

RF_COMMAND(plugin_enable, .name = "plugin enable", .words = {"NAME", 1, 1}, .asks = RF_ONE_NODE,
           .run = run_plugin_enable, .options = option_table, .takes = "table",
           .help = "re-enable a disabled plugin, for one or all tables on one node",
           .example = "plugin enable largest --table bids");
