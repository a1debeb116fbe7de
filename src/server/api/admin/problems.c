#include "server/api/admin/problems.h"

#include <string.h>

#include "http/json.h"
#include "server/api/admin/node_problems.h"
#include "server/host/control_host.h"

#define NAMED_MAX 5u /* nodes or tables named in one message */

static const struct request_kind {
    const char *code, *words;
} kinds[RF_OUTAGE_COPY] = {
    [RF_OUTAGE_READ] = {"reads_fail", "Eventual reads"},
    [RF_OUTAGE_STRONG] = {"strong_reads_fail", "Strong reads"},
    [RF_OUTAGE_WRITE] = {"writes_fail", "Writes"},
};

/* The names of the nodes or tables that a problem affects. */
struct names {
    uint32_t      n;
    const char   *first[NAMED_MAX];
    struct rf_buf json;
};

static void add_name(struct names *names, const char *name)
{
    if (names->n < NAMED_MAX) {
        names->first[names->n] = name;
    }
    rf_buf_append_str(&names->json, names->n++ == 0 ? "" : ",");
    rf_json_string(&names->json, rf_slice_str(name));
}

/* Appends a list of names, such as "a", "a and b" or "a, b, c, d, e and 7 more". */
static void put_names(struct rf_buf *text, const struct names *names)
{
    for (uint32_t i = 0; i < names->n && i < NAMED_MAX; i++) {
        rf_buf_append_str(text, i == 0 ? "" : i + 1 == names->n ? " and " : ", ");
        rf_buf_append_str(text, names->first[i]);
    }
    if (names->n > NAMED_MAX) {
        rf_buf_append_str(text, " and ");
        rf_buf_append_u64(text, names->n - NAMED_MAX);
        rf_buf_append_str(text, " more");
    }
}

struct problem {
    const char   *code;
    bool          critical;
    struct rf_buf text, advice;
    struct names  nodes, tables;
};

/* Appends the problem as a JSON object, and frees its buffers. */
static void put_problem(struct rf_buf *body, struct problem *problem)
{
    struct rf_buf *parts[] = {&problem->text, &problem->advice, &problem->nodes.json,
                              &problem->tables.json};
    rf_json_open(body, NULL, "{");
    rf_json_text(body, "code", problem->code);
    rf_json_text(body, "severity", problem->critical ? "critical" : "warning");
    rf_json_name(body, "text");
    rf_json_string(body, rf_buf_slice(&problem->text));
    rf_json_name(body, "advice");
    rf_json_string(body, rf_buf_slice(&problem->advice));
    rf_json_open(body, "nodes", "[");
    rf_buf_append_slice(body, rf_buf_slice(&problem->nodes.json));
    rf_json_close(body, "]");
    rf_json_open(body, "tables", "[");
    rf_buf_append_slice(body, rf_buf_slice(&problem->tables.json));
    rf_json_close(body, "]");
    rf_json_close(body, "}");
    for (size_t i = 0; i < sizeof(parts) / sizeof(parts[0]); i++) {
        body->failed = body->failed || parts[i]->failed;
        rf_buf_fini(parts[i]);
    }
}

static void put_seeds(struct rf_buf *advice, const struct rf_node_config *config)
{
    const struct rf_addresses *seeds = &config->cluster.seeds;
    struct names               names = {0};
    for (uint32_t i = 0; i < seeds->n; i++) {
        add_name(&names, seeds->list[i]);
    }
    rf_buf_append_str(advice, " Its cluster.seeds are ");
    put_names(advice, &names);
    rf_buf_append_str(advice, ": start them, or see in its log why they do not respond.");
    if (seeds->n == 1) {
        rf_buf_printf(advice, " " RF_OWN_SEED_ADVICE, config->advertise.peer);
    }
    rf_buf_fini(&names.json);
}

static void put_cut_off(struct rf_buf *body, const struct rf_verdict *verdict,
                        const struct rf_node_config *config)
{
    const char    *node = config->node.name;
    struct problem problem = {.code = "not_ready", .critical = true};
    add_name(&problem.nodes, node);
    rf_buf_append_str(&problem.text, node);
    rf_buf_append_str(&problem.text, " is not ready for requests");
    rf_buf_append_str(&problem.advice, "Another node may know more about the cluster. Reason: ");
    rf_buf_append_str(&problem.advice, verdict->cut_off.text);
    rf_buf_append_str(&problem.advice, ".");
    if (verdict->n_nodes == 0 && config->cluster.seeds.n != 0 &&
        strcmp(verdict->cut_off.word, "starting") == 0) {
        put_seeds(&problem.advice, config);
    }
    put_problem(body, &problem);
}

static void put_failing(struct rf_buf *body, const struct rf_verdict *verdict, uint32_t loss)
{
    struct problem problem = {.code = kinds[loss].code, .critical = true};
    for (uint32_t t = 0; t < verdict->n_tables; t++) {
        if (verdict->tables[t].lost[loss] > 0) {
            add_name(&problem.tables, verdict->all[t]->name);
        }
    }
    rf_buf_append_str(&problem.text, kinds[loss].words);
    rf_buf_append_str(&problem.text, problem.tables.n == 1 ? " fail for keys of the table "
                                                           : " fail for keys of the tables ");
    put_names(&problem.text, &problem.tables);
    rf_buf_append_str(
        &problem.advice,
        verdict->fails[RF_OUTAGE_COPY]
            ? "Too few of their replicas can serve them."
            : "Fewer nodes own data than the quorum needs. Add nodes, or lower the quorum.");
    put_problem(body, &problem);
}

static void put_alarmed_tables(struct problem *problem, const struct rf_verdict *verdict,
                               uint64_t bit)
{
    for (uint32_t t = 0; t < verdict->n_tables; t++) {
        if ((rf_verdict_table_alarms(verdict, verdict->all[t]->id) & bit) != 0) {
            add_name(&problem->tables, verdict->all[t]->name);
        }
    }
    if (problem->tables.n != 0) {
        rf_buf_append_str(&problem->text,
                          problem->tables.n == 1 ? " of the table " : " of the tables ");
        put_names(&problem->text, &problem->tables);
    }
}

/* Appends the region's name if all nodes with this problem are in one region, because they then probably share a cause. */
static void put_common_region(struct problem *problem, const struct rf_verdict *verdict,
                              uint64_t bit)
{
    const struct rf_ring *ring = verdict->view->ring;
    struct rf_slice       name = rf_slice(NULL, 0);
    for (uint32_t m = 0; m < verdict->n_members; m++) {
        if ((verdict->troubles[m] & bit) == 0) {
            continue;
        }
        if (name.size != 0 && !rf_slice_eq(name, rf_rack_region(ring->members[m].rack))) {
            return;
        }
        name = rf_rack_region(ring->members[m].rack);
    }
    rf_buf_printf(&problem->text, " in the region %.*s", (int)name.size, (const char *)name.data);
}

static void put_trouble(struct rf_buf *body, const struct rf_verdict *verdict,
                        const struct rf_node_problem *trouble)
{
    struct problem  problem = {.code = trouble->code, .critical = trouble->bit == RF_ALARM_SPLIT};
    struct rf_slice region = rf_slice(NULL, 0);
    for (uint32_t m = 0; m < verdict->n_members; m++) {
        if ((verdict->troubles[m] & trouble->bit) != 0) {
            region = problem.nodes.n == 0 ? rf_rack_region(verdict->view->ring->members[m].rack)
                                          : region;
            add_name(&problem.nodes, verdict->view->ring->members[m].name);
        }
    }
    put_names(&problem.text, &problem.nodes);
    if (problem.nodes.n > 1 && verdict->view->ring->has_regions) {
        put_common_region(&problem, verdict, trouble->bit);
    }
    rf_buf_append_str(&problem.text, " ");
    rf_buf_append_str(&problem.text, problem.nodes.n == 1 ? trouble->of_one : trouble->of_many);
    put_alarmed_tables(&problem, verdict, trouble->bit);
    for (const char *at = trouble->advice; *at != 0; at++) {
        if (*at == '@') {
            rf_buf_append_str(&problem.advice, problem.nodes.first[0]);
        } else if (*at == '#') {
            rf_buf_append_slice(&problem.advice, region);
        } else {
            rf_buf_append(&problem.advice, at, 1);
        }
    }
    bool is_for_all = (trouble->bit & (RF_ALARM_SPLIT | RF_ALARM_REGION_DAMAGED)) != 0;
    rf_buf_append_str(&problem.advice,
                      problem.nodes.n == 1 || is_for_all ? "" : " Likewise for the others.");
    put_problem(body, &problem);
}

/* Appends the problem of an unreachable region. It does so only for the region's first node, so that each region is reported once. */
static void put_away(struct rf_buf *body, const struct rf_verdict *verdict, uint32_t member)
{
    const struct rf_ring *ring = verdict->view->ring;
    uint64_t              region = ring->regions[member];
    struct rf_slice       name = rf_rack_region(ring->members[member].rack);
    struct problem        problem = {.code = "region_unreachable"};
    bool                  is_heard = false;
    for (uint32_t m = 0; m < verdict->n_members; m++) {
        if (verdict->troubles[m] == RF_NODE_IS_AWAY && ring->regions[m] == region) {
            if (m < member) {
                return;
            }
            add_name(&problem.nodes, ring->members[m].name);
            is_heard = is_heard || rf_shard_is_unreachable(verdict->shard, (uint16_t)m);
        }
    }
    for (uint32_t t = 0; t < verdict->n_tables; t++) {
        const struct rf_table *table = verdict->all[t];
        struct rf_regions      regions =
            rf_regions_or(&table->side[0].regions, ring->first_region, table->side[0].copies);
        if (rf_regions_find(&regions, region) != regions.n) {
            add_name(&problem.tables, table->name);
        }
    }
    rf_buf_printf(&problem.text, "The region %.*s is unreachable%s", (int)name.size,
                  (const char *)name.data, is_heard ? " from here" : "");
    if (problem.tables.n != 0) {
        rf_buf_append_str(&problem.advice, "In ");
        put_names(&problem.advice, &problem.tables);
        rf_buf_append_str(
            &problem.advice,
            ", the following wait for the region: replication of the writes that only it has, "
            "the removal of deleted items from disk, "
            "and, unless the table is global, topology changes and the rebuilding of lost disks. ");
    }
    if ((verdict->any & RF_ALARM_CUT_OFF) != 0) {
        rf_buf_append_str(&problem.advice, "End the drill: `cluster.test_cut_off` is set.");
    } else if (is_heard) {
        rf_buf_append_str(
            &problem.advice,
            "Other nodes still reach the region, so it is running. Fix the link to it.");
    } else {
        rf_buf_printf(&problem.advice,
                      "Check the link, and whether a drill has set `cluster.test_cut_off` "
                      "there. If the region is permanently lost, shut it "
                      "down and run `ringfort cluster remove --region %.*s`.",
                      (int)name.size, (const char *)name.data);
    }
    put_problem(body, &problem);
}

static void put_short(struct rf_buf *body, const struct rf_verdict *verdict)
{
    struct problem problem = {.code = "region_lacks_nodes"};
    for (uint32_t t = 0; t < verdict->n_tables; t++) {
        const struct rf_table *table = verdict->all[t];
        if (rf_verdict_is_short(verdict, t)) {
            add_name(&problem.tables, table->name);
        }
    }
    rf_buf_append_str(&problem.text, "A region has fewer nodes than replicas of ");
    put_names(&problem.text, &problem.tables);
    rf_buf_append_str(
        &problem.advice,
        "Compare the replicas in `ringfort status` with the regions in `ringfort cluster "
        "status`. Add nodes there, or change the table's regions with `ringfort table apply`.");
    put_problem(body, &problem);
}

/* Reports the tables that are being restored. The cluster cannot tell a running restore from an interrupted one. */
static void put_restoring(struct rf_buf *body, const struct rf_verdict *verdict)
{
    struct problem problem = {.code = "table_restoring"};
    for (uint32_t t = 0; t < verdict->n_tables; t++) {
        if (verdict->all[t]->restoring) {
            add_name(&problem.tables, verdict->all[t]->name);
        }
    }
    rf_buf_append_str(&problem.text, problem.tables.n == 1 ? "The table " : "The tables ");
    put_names(&problem.text, &problem.tables);
    rf_buf_append_str(&problem.text, problem.tables.n == 1 ? " is" : " are");
    rf_buf_append_str(&problem.text, " being restored, and closed to clients");
    rf_buf_append_str(&problem.advice,
                      "If `ringfort backup restore` no longer runs, run the same command "
                      "again to continue it, or abandon it with `ringfort table drop`.");
    put_problem(body, &problem);
}

/* Adds the nodes whose clients get errors to the problem, and begins its advice with the most frequent error on the first of them.
 * @param mask, wanted select the nodes by their alarm flags */
static bool find_errors(struct problem *problem, const struct rf_verdict *verdict, uint64_t mask,
                        uint64_t wanted)
{
    for (uint32_t m = 0; m < verdict->n_members; m++) {
        const char *name = verdict->view->ring->members[m].name;
        uint64_t    code = (verdict->facts[m] >> RF_FACT_CODE_SHIFT) & UINT8_MAX;
        if (code == RF_OK || (verdict->facts[m] & mask) != wanted) {
            continue;
        }
        if (problem->nodes.n == 0 && code < RF_RC_COUNT) { /* a later release may have more codes */
            rf_buf_printf(&problem->advice, "The most frequent error on %s is %s: %s. ", name,
                          rf_rc_code((enum rf_rc)code), rf_rc_text((enum rf_rc)code));
        }
        add_name(&problem->nodes, name);
    }
    return problem->nodes.n != 0;
}

/* Reports the nodes whose requests fail, or only those that have an outage if there are any. */
static void put_failures(struct rf_buf *body, const struct rf_verdict *verdict)
{
    struct problem problem = {.code = "requests_fail", .critical = rf_verdict_has_outage(verdict)};
    uint64_t       worst = problem.critical ? RF_ALARM_REQUESTS_OUTAGE : RF_ALARM_REQUESTS_FAIL;
    if (!find_errors(&problem, verdict, worst, worst)) {
        return;
    }
    rf_buf_append_str(&problem.text, problem.critical ? "Requests to " : "Some requests to ");
    put_names(&problem.text, &problem.nodes);
    rf_buf_printf(&problem.text, " have failed in the last %u seconds", RF_FAILURES_WINDOW_S);
    rf_buf_append_str(&problem.advice,
                      "Fix any other problem first. The responses have details, and so has the log "
                      "(`request_failed`).");
    put_problem(body, &problem);
}

/* Reports the nodes that reject requests, for example because of a rate limit. This is the only problem that a healthy cluster can have. */
static void put_rejections(struct rf_buf *body, const struct rf_verdict *verdict)
{
    struct problem problem = {.code = "requests_rejected"};
    if (!find_errors(&problem, verdict, RF_ALARM_REQUESTS_FAIL, 0)) {
        return;
    }
    rf_buf_append_str(&problem.text, "Some requests to ");
    put_names(&problem.text, &problem.nodes);
    rf_buf_printf(&problem.text, " were rejected in the last %u seconds", RF_FAILURES_WINDOW_S);
    rf_buf_append_str(&problem.advice,
                      "The responses name the cause. Rejections do not change the verdict.");
    put_problem(body, &problem);
}

/* Reports a fixed limit if it is nearly reached. */
static void put_limit(struct rf_buf *body, const struct rf_verdict *verdict, enum rf_limit limit)
{
    const struct rf_limit_info *info = &rf_limit_infos[limit];
    struct problem              problem = {.code = "limit_near"};
    uint64_t                    bit = UINT64_C(1) << (RF_FACT_LIMITS_SHIFT + limit);
    if ((verdict->any_fact & bit) == 0) {
        return;
    }
    for (uint32_t m = 0; m < verdict->n_members && info->is_per_node; m++) {
        if ((verdict->facts[m] & bit) != 0) {
            add_name(&problem.nodes, verdict->view->ring->members[m].name);
        }
    }
    put_names(&problem.text, &problem.nodes);
    rf_buf_printf(&problem.text, "%s used at least %u%% of the %u %s",
                  !info->is_per_node     ? "The cluster has"
                  : problem.nodes.n == 1 ? " has"
                                         : " have",
                  RF_LIMIT_WARN_PERCENT, info->max, info->unit);
    rf_buf_printf(&problem.advice, "This limit cannot be raised. %s", info->advice);
    put_problem(body, &problem);
}

void rf_problems_put_json(struct rf_buf *body, const struct rf_verdict *verdict,
                          const struct rf_node_config *config)
{
    rf_json_open(body, "problems", "[");
    if (verdict->cut_off.word != NULL) {
        put_cut_off(body, verdict, config);
    }
    for (uint32_t l = 0; l < RF_OUTAGE_COPY; l++) {
        if (verdict->fails[l]) {
            put_failing(body, verdict, l);
        }
    }
    for (uint32_t m = 0; m < verdict->n_members; m++) {
        if (verdict->troubles[m] == RF_NODE_IS_AWAY) {
            put_away(body, verdict, m);
        }
    }
    for (size_t t = 0; t < rf_n_node_problems; t++) {
        if ((verdict->any & rf_node_problems[t].bit) != 0) {
            put_trouble(body, verdict, &rf_node_problems[t]);
        }
    }
    put_failures(body, verdict);
    put_rejections(body, verdict);
    for (enum rf_limit l = 0; l < RF_LIMITS; l++) {
        put_limit(body, verdict, l);
    }
    if (verdict->is_short) {
        put_short(body, verdict);
    }
    if (verdict->restoring) {
        put_restoring(body, verdict);
    }
    rf_json_close(body, "]");
}
