#include "server/api/admin/verdict_report.h"

#include "http/json.h"
#include "server/api/admin/node_problems.h"
#include "server/api/admin/problems.h"
#include "server/api/admin/verdict.h"

static const char *const request_names[RF_OUTAGE_COPY] = {
    [RF_OUTAGE_READ] = "read",
    [RF_OUTAGE_STRONG] = "strong",
    [RF_OUTAGE_WRITE] = "write",
};
static const char *const level_names[] = {"healthy", "degraded", "unavailable"};

/* Prints significant digits instead of fixed decimals, so that a small positive fraction never appears as 0. */
static void put_share(struct rf_buf *body, double share)
{
    rf_buf_printf(body, "%.4g", share);
}

static void put_affected_tables(struct rf_buf *body, const struct rf_verdict *verdict)
{
    rf_json_open(body, "affected_tables", "[");
    for (uint32_t t = 0; t < verdict->n_tables; t++) {
        const double *lost = verdict->tables[t].lost;
        bool fails = lost[RF_OUTAGE_READ] + lost[RF_OUTAGE_STRONG] + lost[RF_OUTAGE_WRITE] > 0;
        if (!fails && lost[RF_OUTAGE_COPY] <= 0) {
            continue;
        }
        rf_json_open(body, NULL, "{");
        rf_json_text(body, "name", verdict->all[t]->name);
        rf_json_text(body, "verdict",
                     level_names[fails ? RF_VERDICT_UNAVAILABLE : RF_VERDICT_DEGRADED]);
        rf_json_name(body, "missing_a_replica");
        put_share(body, lost[RF_OUTAGE_COPY]);
        rf_json_open(body, "failing", "{");
        for (uint32_t l = 0; l < RF_OUTAGE_COPY; l++) {
            rf_json_name(body, request_names[l]);
            put_share(body, lost[l]);
        }
        rf_json_close(body, "}");
        rf_json_close(body, "}");
    }
    rf_json_close(body, "]");
}

void rf_verdict_put_json(struct rf_buf *body, const char *name, struct rf_shard_host *host)
{
    const struct rf_node_config *config = &host->base.server->config;
    struct rf_verdict            verdict;
    if (!rf_verdict_init(&verdict, host)) {
        body->failed = true;
        return;
    }
    rf_json_open(body, name, "{");
    rf_json_text(body, "verdict", level_names[verdict.level]);
    rf_json_text(body, "cluster", config->cluster.name);
    rf_json_text(body, "seen_by", config->node.name);
    rf_json_u64(body, "nodes_up", verdict.n_up);
    rf_json_u64(body, "nodes_total", verdict.n_nodes);
    rf_json_open(body, "serves", "{");
    for (uint32_t l = 0; l < RF_OUTAGE_COPY; l++) {
        rf_json_bool(body, request_names[l], verdict.cut_off.word == NULL && !verdict.fails[l]);
    }
    rf_json_close(body, "}");
    rf_problems_put_json(body, &verdict, config);
    put_affected_tables(body, &verdict);
    rf_json_close(body, "}");
    rf_verdict_fini(&verdict);
}

static void put_own_problems(struct rf_buf *body, const struct rf_verdict *verdict, uint64_t node)
{
    uint16_t self =
        verdict->view == NULL ? RF_NO_MEMBER : rf_ring_by_node(verdict->view->ring, node);
    uint64_t own = self == RF_NO_MEMBER ? 0 : verdict->troubles[self];
    rf_api_metric_family(
        body, "ringfort_node_problem",
        "1 when `ringfort health` reports the problem with this code for this node.");
    for (size_t t = 0; t < rf_n_node_problems; t++) {
        if ((rf_node_problems[t].bit & (RF_NODE_IS_MISSING | RF_NODE_IS_SILENT)) ==
            0) { /* only other nodes can see those */
            rf_buf_printf(body, "ringfort_node_problem{code=\"%s\"} %d\n", rf_node_problems[t].code,
                          (own & rf_node_problems[t].bit) != 0);
        }
    }
}

void rf_verdict_put_metrics(struct rf_buf *body, struct rf_shard_host *host)
{
    struct rf_verdict verdict;
    if (!rf_verdict_init(&verdict, host)) {
        body->failed = true;
        return;
    }
    rf_api_metric(body, "ringfort_ready", "1 when /health/ready returns 200.",
                  rf_api_not_ready(host).word == NULL);
    rf_api_metric(body, "ringfort_cluster_health",
                  "The verdict of `ringfort health`: 0 healthy, 1 degraded, 2 unavailable.",
                  verdict.level);
    put_own_problems(body, &verdict, rf_db_node(host->base.server->db));
    rf_api_metric_family(body, "ringfort_member_up", "1 when this node believes the member alive.");
    for (uint32_t m = 0; m < verdict.n_members; m++) {
        const struct rf_member *member = &verdict.view->ring->members[m];
        if (rf_verdict_is_node(&verdict, m)) {
            rf_buf_printf(body, "ringfort_member_up{member=\"%s\"} %d\n", member->name,
                          (verdict.troubles[m] & RF_NODE_IS_MISSING) == 0);
        }
    }
    rf_api_metric_family(
        body, "ringfort_table_unavailable_ratio",
        "Share of a table's keys that have too few replicas for this kind of request.");
    for (uint32_t i = 0; i < verdict.n_tables * RF_OUTAGE_COPY; i++) {
        rf_buf_printf(body, "ringfort_table_unavailable_ratio{table=\"%s\",request=\"%s\"} ",
                      verdict.all[i / RF_OUTAGE_COPY]->name, request_names[i % RF_OUTAGE_COPY]);
        put_share(body, verdict.tables[i / RF_OUTAGE_COPY].lost[i % RF_OUTAGE_COPY]);
        rf_buf_append_str(body, "\n");
    }
    rf_verdict_fini(&verdict);
}
