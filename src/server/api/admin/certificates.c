/* GET /admin/v1/certificates: the certificate authorities (CAs) that this node trusts, and the open connections that depend on each.
 * An operator needs that to tell when a CA can be removed. The request visits the shard threads one after the other. */
#include "base/mem.h"
#include "http/json.h"
#include "io/tls_info.h"
#include "server/api/admin/admin.h"
#include "server/api/ask.h"
#include "server/host/links/links.h"
#include "server/http/connection.h"

#define CAS_MAX 256u
#define CLIENTS_MAX 10u /* names for each CA */

struct usage {
    uint32_t n_nodes, n_clients; /* connections */
    uint32_t n_names;
    char     names[CLIENTS_MAX][RF_TLS_NAME_SIZE];
};

struct census {
    struct rf_task      task; /* must be first */
    struct rf_exchange *exchange;
    uint32_t            shard; /* the one that counts next */
    uint32_t            n;
    struct rf_tls_ca    cas[CAS_MAX];
    struct usage        usage[CAS_MAX];
};

/* The counters of the CA on which a connection depends, or NULL. */
static struct usage *find_usage(struct census *census, const SSL *ssl)
{
    struct rf_ca_key key;
    bool             has_root = rf_tls_peer_root(ssl, &key);
    for (uint32_t i = 0; has_root && i < census->n; i++) {
        if (memcmp(&census->cas[i].key, &key, sizeof(key)) == 0) {
            return &census->usage[i];
        }
    }
    return NULL;
}

static void count_node(void *census, const SSL *ssl)
{
    struct usage *usage = find_usage(census, ssl);
    if (usage != NULL) {
        usage->n_nodes++;
    }
}

static void count_client(struct census *census, const SSL *ssl)
{
    struct usage *usage = find_usage(census, ssl);
    if (usage == NULL) {
        return;
    }
    usage->n_clients++;
    if (usage->n_names < CLIENTS_MAX) {
        uint32_t same = 0;
        rf_tls_common_name(SSL_get0_peer_certificate(ssl), usage->names[usage->n_names]);
        while (strcmp(usage->names[same], usage->names[usage->n_names]) != 0) {
            same++;
        }
        usage->n_names += same == usage->n_names;
    }
}

static bool count_shard(struct rf_task *task, struct rf_thread *thread)
{
    struct census        *census = (struct census *)task;
    struct rf_shard_host *host = rf_shard_host_of(thread);
    rf_links_visit(host, count_node, census);
    for (const struct rf_http_conn *http = host->clients->conns; http != NULL; http = http->next) {
        if (http->is_member) {
            count_node(census, rf_conn_ssl(http->conn));
        } else if (http->role_end_ms > 1) {
            count_client(census, rf_conn_ssl(http->conn));
        }
    }
    return true;
}

static void put_ca(struct rf_buf *body, const struct rf_tls_ca *ca, const struct usage *usage)
{
    char id[RF_CA_ID_SIZE];
    rf_tls_write_ca_id(&ca->key, id);
    rf_json_open(body, NULL, "{");
    rf_json_text(body, "name", ca->name);
    rf_json_text(body, "key_id", id);
    rf_json_bool(body, "signs_node", ca->signs_own);
    rf_json_bool(body, "accepts", ca->accepts);
    rf_json_u64(body, "node_connections", usage->n_nodes);
    rf_json_u64(body, "client_connections", usage->n_clients);
    rf_json_open(body, "clients", "[");
    for (uint32_t i = 0; i < usage->n_names; i++) {
        rf_buf_append_str(body, i == 0 ? "" : ",");
        rf_json_string(body, rf_slice_str(usage->names[i]));
    }
    rf_json_close(body, "]");
    rf_json_close(body, "}");
}

/* Sends a copy of the census to the next shard, because a task is freed when it has returned, or responds after the last shard. */
static void go_on(struct rf_task *task, struct rf_thread *thread)
{
    const struct census *census = (struct census *)task;
    if (census->shard == thread->server->n_shards) {
        struct rf_buf body = {0};
        rf_json_open(&body, NULL, "{");
        rf_json_open(&body, "authorities", "[");
        for (uint32_t i = 0; i < census->n; i++) {
            put_ca(&body, &census->cas[i], &census->usage[i]);
        }
        rf_json_close(&body, "]");
        rf_json_close(&body, "}");
        rf_exchange_json(census->exchange, 200, &body);
        return;
    }
    struct census *next = RF_NEW(struct census);
    if (next == NULL) {
        rf_exchange_problem(census->exchange, RF_NO_MEMORY, NULL, NULL);
        return;
    }
    *next = *census;
    next->task = (struct rf_task){.run = count_shard, .done = go_on};
    next->shard++;
    rf_task_send(thread, census->shard, &next->task);
}

void rf_api_certificates(struct rf_exchange *exchange)
{
    if (!rf_api_take_nothing(exchange, NULL)) {
        return;
    }
    struct census *census = RF_NEW(struct census);
    if (census == NULL) {
        rf_exchange_problem(exchange, RF_NO_MEMORY, NULL, NULL);
        return;
    }
    census->exchange = exchange;
    census->n = rf_tls_list_cas(exchange->host->peers.server_tls, census->cas, CAS_MAX);
    go_on(&census->task, &exchange->host->base);
    rf_mem_free(census);
}
