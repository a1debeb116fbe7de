#include "server/api/admin/gather.h"

#include <stdio.h>
#include <stdlib.h>

#include "base/mem.h"
#include "server/api/admin/admin.h"
#include "server/api/query.h"
#include "server/http/relay.h"

#define OPEN_MAX 16u /* nodes that are asked concurrently */

struct collection {
    struct rf_work          work; /* must be first */
    struct rf_exchange     *exchange;
    struct rf_view         *view; /* holds a reference; NULL if only this node is asked */
    struct rf_gathered_list list;
    struct rf_buf           credentials;
    uint32_t next, n_open; /* the next member to ask, and the requests without a response */
    json_t  *entries;      /* the merged lists so far */
    json_t  *unreachable;  /* names of nodes */
};

static void respond(struct collection *all)
{
    json_t *root =
        json_pack("{sOsO}", all->list.field, all->entries, "unreachable", all->unreachable);
    char *text = json_dumps(root, JSON_COMPACT);
    json_decref(root);
    if (text == NULL) {
        rf_exchange_problem(all->exchange, RF_NO_MEMORY, NULL, NULL);
        return;
    }
    rf_exchange_answer(all->exchange, 200, "application/json", rf_slice_str(text), NULL);
    free(text);
}

static void on_response(void *user, uint64_t node, struct rf_slice body);

static void ask_more(struct collection *all)
{
    struct rf_shard_host *host = all->exchange->host;
    char                  target[sizeof(all->list.path) + 16];
    snprintf(target, sizeof(target), "%s?this_node=true", all->list.path);
    while (all->view != NULL && all->next < all->view->ring->n_members && all->n_open < OPEN_MAX) {
        uint32_t                m = all->next++;
        const struct rf_member *member = &all->view->ring->members[m];
        if (member->node == rf_db_node(host->base.server->db) || member->state == RF_MEMBER_LEFT ||
            rf_ring_is_former_id(all->view->ring, m)) {
            continue;
        }
        if (rf_relay_get(host, member->node, rf_slice_str(target), rf_buf_slice(&all->credentials),
                         (struct rf_relay_caller){on_response, all})) {
            all->n_open++;
        } else {
            json_array_append_new(all->unreachable, json_string(member->name));
        }
    }
    if (all->n_open == 0) {
        respond(all);
    }
}

static void on_response(void *user, uint64_t node, struct rf_slice body)
{
    struct collection    *all = user;
    const struct rf_ring *ring = all->view->ring;
    json_t               *root = json_loadb((const char *)body.data, body.size, 0, NULL);
    const json_t         *entries = json_object_get(root, all->list.field);
    if (json_is_array(entries)) {
        all->list.merge(all->entries, entries);
    } else {
        json_array_append_new(all->unreachable,
                              json_string(ring->members[rf_ring_by_node(ring, node)].name));
    }
    json_decref(root);
    all->n_open--;
    ask_more(all);
}

/* The client is gone, so no further node is asked. */
static void hurry(struct rf_work *work)
{
    ((struct collection *)work)->next = UINT32_MAX;
}

static void free_collection(struct rf_work *work)
{
    struct collection *all = (struct collection *)work;
    rf_relay_forget(all->exchange->host, all);
    rf_view_drop(all->view);
    rf_buf_fini(&all->credentials);
    json_decref(all->entries);
    json_decref(all->unreachable);
    rf_mem_free(all);
}

void rf_api_gather(struct rf_exchange *exchange, const struct rf_gathered_list *list, json_t *own)
{
    struct rf_query query;
    bool            this_node = false;
    if (!rf_ok(rf_query_parse(&query, exchange->route->query, exchange->request->query)) ||
        !rf_query_bool(&query, "this_node", &this_node)) {
        rf_exchange_problem(exchange, RF_BAD_QUERY, "the only parameter is ?this_node=true", NULL);
        json_decref(own);
        return;
    }
    struct rf_view    *view = (struct rf_view *)rf_shard_view(exchange->host->shard);
    struct collection *all = RF_NEW(struct collection);
    if (all == NULL) {
        rf_exchange_problem(exchange, RF_NO_MEMORY, NULL, NULL);
        json_decref(own);
        return;
    }
    *all = (struct collection){.work = {hurry, free_collection},
                               .exchange = exchange,
                               .view = this_node || view == NULL ? NULL : rf_view_take(view),
                               .list = *list,
                               .entries = own,
                               .unreachable = json_array()};
    exchange->work = &all->work;
    rf_relay_put_credentials(exchange, &all->credentials);
    /* Idle connections to all nodes would exhaust this thread's limit of forwarding connections. */
    rf_buf_append_str(&all->credentials, "Connection: close\r\n");
    ask_more(all);
}
