/* New tokens and certificates for all threads (server/host/control/reload.c). */
#include "mem_util.h"
#include "store_util.h"

#include <sys/stat.h>

#include "cli/dev/certs.h"
#include "server/host/control_host.h"

/* The control thread's machine is not there. */
#define rf_repairs_configure(control, config) ((void)(control))
#include "../../src/server/host/control/reload.c"

#define SHARDS 2u
#define TOKEN                                                                                      \
    "tokens: [{id: a, role: admin, sha256: "                                                       \
    "2c26b46b68ffc68ff99b453c1d30413413422d706483bfa0f98a5e886266e7ae}]\n"

static void on_timer(struct rf_thread *thread)
{
    (void)thread;
}

static void ignore(struct rf_shard_host *host)
{
    (void)host;
}

static uint32_t n_hurried;

static void hurry(struct rf_shard_host *host)
{
    (void)host;
    n_hurried++;
}

static void write_tokens(const struct rf_server *server, const char *text)
{
    FILE *file = fopen(server->config.auth.tokens_file, "w");
    assert_non_null(file);
    assert_true(fputs(text, file) >= 0);
    assert_int_equal(0, fclose(file));
    assert_int_equal(0, chmod(server->config.auth.tokens_file, 0600));
}

static void configure(struct rf_node_config *config, const char *dir)
{
    snprintf(config->cluster.name, sizeof(config->cluster.name), "dev");
    snprintf(config->node.name, sizeof(config->node.name), "n1");
    snprintf(config->tls.ca, sizeof(config->tls.ca), "%s/ca.crt", dir);
    snprintf(config->tls.cert, sizeof(config->tls.cert), "%s/n1.crt", dir);
    snprintf(config->tls.key, sizeof(config->tls.key), "%s/n1.key", dir);
    snprintf(config->auth.tokens_file, sizeof(config->auth.tokens_file), "%s/tokens.yaml", dir);
    assert_rc_ok(rf_certs_make_ca(dir, "dev"));
    assert_rc_ok(rf_certs_make(dir, "dev", "node", "n1", config->tls.cert, config->tls.key));
}

static void start_threads(struct rf_server *server)
{
    char why[256];
    for (uint32_t s = 0; s < SHARDS; s++) {
        struct rf_shard_host *host = &server->shard_hosts[s];
        struct rf_reload      contexts = {0};
        assert_rc_ok(rf_thread_init(&host->base, server, s));
        host->base.on_timer = on_timer;
        rf_live_init(&host->live, &server->config, server->catalog.rights.auth);
        assert_rc_ok(rf_contexts_make(&server->config, &contexts, why));
        host->https = contexts.https;
        host->peers.server_tls = contexts.peer_server;
        host->peers.client_tls = contexts.peer_client;
    }
}

/* Returns how many threads know the token, when they have done all that was sent to them. */
static uint32_t count_tokens(struct rf_server *server)
{
    uint32_t n = 0;
    for (uint32_t s = 0; s < SHARDS; s++) {
        uv_run(&server->shard_hosts[s].base.loop.uv, UV_RUN_NOWAIT);
        n += server->shard_hosts[s].live.auth->tokens.n;
    }
    return n;
}

static void stop_threads(struct rf_server *server)
{
    server->ended = true;
    for (uint32_t s = 0; s < SHARDS; s++) {
        struct rf_shard_host *host = &server->shard_hosts[s];
        rf_thread_fini(&host->base);
        rf_auth_drop(host->live.auth);
        SSL_CTX_free(host->https);
        SSL_CTX_free(host->peers.server_tls);
        SSL_CTX_free(host->peers.client_tls);
    }
}

/* A token is revoked, and one thread gets no memory for that: it is a failure, and is tried again until no thread takes the
 * token any more. */
static void revoked_on_all_threads(void **state)
{
    char               dir[64];
    struct rf_problems problems = {0};
    struct rf_server  *server = test_calloc(1, sizeof(*server));
    atomic_store(&server->tls_end.at_s, INT64_MAX); /* it has no certificate */
    struct rf_thread                  control = {.server = server, .number = SHARDS};
    static const struct rf_client_ops ops = {.hurry = hurry, .check_certificates = ignore};
    (void)state;
    make_temp_dir(dir);
    configure(&server->config, dir);
    server->catalog.config = &server->config;
    server->n_shards = SHARDS;
    server->client_ops = &ops;
    server->shard_hosts = test_calloc(SHARDS, sizeof(*server->shard_hosts));
    write_tokens(server, TOKEN);
    assert_rc_ok(rf_tokens_load(&server->config, &server->catalog.rights.file, &problems));
    assert_true(rf_rights_join(&server->catalog));
    start_threads(server);
    rf_server_watch_begin(server);
    assert_int_equal(SHARDS, count_tokens(server));

    write_tokens(server, "tokens: []\n");
    rf_server_watch(server, &control); /* the file may still change */
    test_mem_size = sizeof(struct rf_reload);
    rf_server_watch(server, &control);
    assert_int_equal(2, test_mem_blocks);
    assert_int_equal(1, count_tokens(server));
    rf_server_watch(server, &control);
    assert_int_equal(0, count_tokens(server));
    rf_server_watch(server, &control);
    assert_int_equal(4, test_mem_blocks); /* nothing is left to do */
    assert_int_equal(SHARDS, n_hurried);  /* each thread has ended the waits of its clients */

    stop_threads(server);
    rf_auth_drop(server->catalog.rights.auth);
    rf_problems_fini(&problems);
    test_free(server->shard_hosts);
    test_free(server);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(revoked_on_all_threads)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
