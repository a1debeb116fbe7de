#include "cli/setup/ca_status.h"

#include "cli/command/command.h"
#include "cli/command/request.h"
#include "cli/term/output.h"

#define ROW "%-12s %-44s %-17s %-10s %-10s %s"

/* Returns the node's CAs, or NULL after printing why it has not told them. The contacted node forwards the request. */
static json_t *fetch_cas(const struct rf_cli *cli, json_t *node)
{
    struct rf_cli asking = *cli;
    struct rf_buf target = {0};
    json_t       *root = NULL;
    asking.json = false; /* an error is not the command's output */
    rf_target_add(&target, "/admin/v1/nodes/", rf_cli_text(node, "name"));
    rf_buf_append(&target, "/proxy/admin/v1/certificates", sizeof("/proxy/admin/v1/certificates"));
    if (!target.failed && rf_cli_is_true(node, "alive") &&
        rf_cli_fetch(&asking, "GET", (const char *)target.data, rf_slice(NULL, 0), &root) ==
            RF_EXIT_NOT_FOUND) {
        rf_notice("%s runs an earlier release, which does not report its CAs",
                  rf_cli_text(node, "name"));
    }
    json_t *cas = json_incref(json_object_get(root, "authorities"));
    json_decref(root);
    rf_buf_fini(&target);
    return cas;
}

int rf_ca_status_fetch(struct rf_cli *cli, json_t **ret_nodes)
{
    json_t *root = NULL, *node = NULL;
    size_t  i = 0;
    int     code = rf_cli_fetch(cli, "GET", "/admin/v1/nodes", rf_slice(NULL, 0), &root);
    if (code != RF_EXIT_OK) {
        return code;
    }
    *ret_nodes = json_array();
    json_array_foreach (json_object_get(root, "nodes"), i, node) {
        if (!rf_cli_is(node, "state", "left")) {
            json_array_append_new(*ret_nodes,
                                  json_pack("{ss,so*}", "node", rf_cli_text(node, "name"),
                                            "authorities", fetch_cas(cli, node)));
        }
    }
    json_decref(root);
    return RF_EXIT_OK;
}

static void print_ca(FILE *to, const char *node, json_t *ca)
{
    char    n_nodes[24], n_clients[24];
    json_t *client = NULL;
    size_t  i = 0;
    snprintf(n_nodes, sizeof(n_nodes), "%lld", rf_cli_integer(ca, "node_connections"));
    snprintf(n_clients, sizeof(n_clients), "%lld", rf_cli_integer(ca, "client_connections"));
    fprintf(to, ROW, node, rf_cli_text(ca, "name"), rf_cli_text(ca, "key_id"),
            rf_cli_is_true(ca, "signs_node") ? "yes" : "no", n_nodes, n_clients);
    json_array_foreach (json_object_get(ca, "clients"), i, client) {
        fprintf(to, "%s%s", i == 0 ? ": " : ", ",
                json_is_string(client) ? json_string_value(client) : "?");
    }
    fputs(rf_cli_is_true(ca, "accepts") ? "\n" : "  (tls.crl lacks its CRL)\n", to);
}

void rf_ca_status_print(FILE *to, json_t *nodes)
{
    json_t *node = NULL, *ca = NULL;
    size_t  i = 0, c = 0;
    fprintf(to, ROW "\n", "NODE", "TRUSTED CA", "KEY", "SIGNS NODE", "NODE CONNS", "CLIENT CONNS");
    json_array_foreach (nodes, i, node) {
        json_array_foreach (json_object_get(node, "authorities"), c, ca) {
            print_ca(to, rf_cli_text(node, "node"), ca);
        }
        if (json_object_get(node, "authorities") == NULL) {
            fprintf(to, "%-12s no response\n", rf_cli_text(node, "node"));
        }
    }
}

static int run_cert_status(struct rf_cli *cli)
{
    json_t *nodes = NULL;
    int     code = rf_ca_status_fetch(cli, &nodes);
    if (code == RF_EXIT_OK && cli->json) {
        code = rf_cli_print_json(json_pack("{sO}", "nodes", nodes));
    } else if (code == RF_EXIT_OK) {
        rf_ca_status_print(stdout, nodes);
    }
    json_decref(nodes);
    return code;
}

RF_COMMAND(
    cert_status, .name = "cert status", .asks = RF_ANY_NODE, .run = run_cert_status,
    .help = "show the CAs that each node trusts, and the open connections that depend on them",
    .example = "cert status");
