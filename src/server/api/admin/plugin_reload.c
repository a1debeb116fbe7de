/* POST /admin/v1/plugins/reload. */
#include <stdio.h>
#include <stdlib.h>

#include "base/name.h"
#include "config/spelling.h"
#include "http/json.h"
#include "server/api/admin/admin.h"
#include "server/api/admin/plan_report.h"
#include "server/host/control_host.h"

struct reload_ask {
    struct rf_plugin_reload reload; /* first */
    struct rf_exchange     *exchange;
    struct rf_buf           body;
};

/* On the control thread, at the end. */
static void write_answer(struct rf_control_host *host, struct rf_topology_ask *base)
{
    struct reload_ask             *ask = (struct reload_ask *)base;
    const struct rf_plugin_reload *reload = &ask->reload;
    struct rf_buf                 *body = &ask->body;
    if (base->rc != RF_OK) {
        return;
    }
    rf_json_open(body, NULL, "{");
    rf_json_text(body, "plugin", reload->plugin);
    rf_json_text(body, "version", reload->nodes[0].answer.version);
    rf_json_hex(body, "content_hash", reload->nodes[0].answer.content_hash);
    rf_json_text(body, "state",
                 reload->moving[0] != 0 ? "moving"
                 : reload->plan != NULL ? "planned"
                                        : "done");
    rf_json_open(body, "nodes", "[");
    for (uint32_t i = 0; i < reload->n_nodes; i++) {
        const struct rf_reload_node *node = &reload->nodes[i];
        rf_json_open(body, NULL, "{");
        rf_json_text(body, "node", node->name);
        rf_json_text(body, "result",
                     node->down      ? "down"
                     : node->changes ? "reloaded"
                                     : "unchanged");
        rf_json_close(body, "}");
    }
    rf_json_close(body, "]");
    if (reload->moving[0] != 0) {
        rf_json_text(body, "table", reload->moving);
    } else if (reload->plan != NULL) {
        rf_plan_report_view(host, reload->plan, body);
    }
    rf_json_close(body, "}");
}

static void reply(struct rf_task *task, struct rf_thread *thread)
{
    struct reload_ask *ask = (struct reload_ask *)task;
    struct rf_buf     *why = &ask->reload.why;
    (void)thread;
    if (ask->reload.base.rc == RF_OK) {
        rf_exchange_json(ask->exchange, 200, &ask->body); /* which frees the body */
        ask->body = (struct rf_buf){0};
        return;
    }
    rf_buf_append_str(why, why->size == 0 ? ask->reload.base.why : "");
    rf_buf_append(why, "", 1);
    rf_exchange_problem(ask->exchange, ask->reload.base.rc,
                        why->failed ? NULL : (const char *)why->data, "");
}

static void release(struct rf_task *task)
{
    rf_plugin_reload_fini(&((struct reload_ask *)task)->reload);
    rf_buf_fini(&((struct reload_ask *)task)->body);
}

#define USAGE "use ?plugin=NAME, and perhaps &commit=CONTENT_HASH or &this_node=true"

/* Returns NULL or the problem. */
static const char *take_parameter(struct rf_slice name, struct rf_slice value,
                                  struct rf_plugin_reload *reload)
{
    char text[RF_NAME_MAX + 1] = "";
    if (value.size != 0 && value.size < sizeof(text)) {
        memcpy(text, value.data, value.size);
    }
    if (rf_slice_is(name, "plugin") && reload->plugin[0] == 0) {
        memcpy(reload->plugin, text, sizeof(text));
        bool valid = strlen(text) == value.size && rf_name_check(text) &&
                     (value.size < 3 || strcmp(text + value.size - 3, ".so") != 0);
        return valid
                   ? NULL
                   : "name the plugin as tables do, without a folder or .so; each node reads the file from its plugins.dir";
    }
    if (rf_slice_is(name, "commit") && !reload->commits) {
        reload->commits = true;
        reload->committed_hash = strtoull(text, NULL, 16);
        return value.size == 16 && strspn(text, "0123456789abcdef") == 16
                   ? NULL
                   : "commit is the content_hash of the answer with the plan";
    }
    return rf_slice_is(name, "this_node") && rf_spelling_bool(value, &reload->this_node) ? NULL
                                                                                         : USAGE;
}

static const char *take_query(struct rf_slice query, struct rf_plugin_reload *reload)
{
    struct rf_buf name = {0}, value = {0};
    const char   *problem = NULL;
    while (problem == NULL && query.size != 0) {
        problem = rf_ok(rf_http_query_next(&query, &name, &value))
                      ? take_parameter(rf_buf_slice(&name), rf_buf_slice(&value), reload)
                      : USAGE;
    }
    rf_buf_fini(&name);
    rf_buf_fini(&value);
    return problem == NULL && reload->plugin[0] == 0 ? USAGE : problem;
}

void rf_api_plugin_reload(struct rf_exchange *exchange)
{
    struct rf_thread *thread = &exchange->host->base;
    if (exchange->body.size != 0 && !rf_slice_is(exchange->body, "{}")) {
        rf_exchange_problem(exchange, RF_BAD_REQUEST, "this route has no body: " USAGE, NULL);
        return;
    }
    struct reload_ask *ask = RF_NEW(struct reload_ask);
    const char *problem = ask == NULL ? NULL : take_query(exchange->request->query, &ask->reload);
    if (ask == NULL || problem != NULL) {
        rf_exchange_problem(exchange, ask == NULL ? RF_NO_MEMORY : RF_BAD_QUERY, problem, NULL);
        rf_mem_free(ask);
        return;
    }
    ask->exchange = exchange;
    ask->reload.base.task =
        (struct rf_task){.run = rf_plugin_reload_run, .done = reply, .release = release};
    ask->reload.base.write = write_answer;
    rf_task_send(thread, thread->server->n_shards, &ask->reload.base.task);
}
