/* Links to peers before they are dialed (server/host/links/peer_link.c). */
#include "shard_util.h"

#include "base/mem.h"
#include "server/host/links/links.h"
#include "server/host/shard_host.h"

static void on_timer(struct rf_thread *thread)
{
    (void)thread;
}

/* After a start the control thread sends gossip before a request thread has the addresses of the members. The link is
 * not reported as broken then, because that would fail requests that begin a moment later. */
static void address_not_known_yet(void **state)
{
    char                   why[256];
    struct rf_server      *server = test_calloc(1, sizeof(*server));
    struct rf_shard_config config = test_shard_config(test_node_id(0), 4);
    (void)state;
    server->n_shards = 1;
    server->shard_hosts = test_calloc(1, sizeof(*server->shard_hosts));
    snprintf(server->config.listen.peer, sizeof(server->config.listen.peer), "127.0.0.1:0");
    struct rf_shard_host *host = server->shard_hosts;
    assert_rc(RF_OK, rf_thread_init(&host->base, server, 0));
    host->base.on_timer = on_timer;
    assert_rc(RF_OK, rf_shard_new(&config, &host->shard));
    assert_rc(RF_OK, rf_links_init(host, why));
    rf_link_send_frame(host, test_node_id(1), rf_slice_str("gossip"), false, RF_DIAL_ROUTINE);
    assert_int_equal(0, host->queue.n);
    rf_links_close(host);
    server->ended = true;
    rf_thread_fini(&host->base);
    rf_links_fini(host);
    rf_queue_consume(&host->queue, host->queue.n);
    rf_mem_free(host->queue.list);
    rf_shard_free(host->shard);
    test_free(host);
    test_free(server);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(address_not_known_yet)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
