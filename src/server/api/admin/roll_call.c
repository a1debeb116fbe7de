#include "server/api/admin/roll_call.h"

#include <jansson.h>

#include "server/api/admin/admin.h"
#include "server/api/admin/availability.h"
#include "server/api/admin/verdict_report.h"
#include "server/http/relay.h"

#define OPEN_MAX 48u /* nodes queried concurrently */

/* The health problems that keep a replica from counting towards quorums. Each is assumed to affect all the node's keys, because a health report
 * names no token ranges. */
static const struct impairment {
    const char *code, *why;
    uint8_t     lacks;
    /* If true, another node's report of this problem also counts. Otherwise only the affected node's own report counts. */
    bool is_of_others;
} impairments[] = {
    {"node_down", "is down", RF_ABLE, true},
    {"node_unreachable", "is unreachable", RF_ABLE, true},
    {"region_unreachable", "is unreachable", RF_ABLE, true},
    {"node_silent", "does not respond to requests", RF_ABLE, true},
    {"disk_full", "has a full disk", RF_TAKES_WRITES, false},
    {"data_damaged", "has lost data, and has not rebuilt it yet", RF_ANSWERS_READS, false},
    {"data_unconfirmed", "waits for the confirmation that its data is up to date", RF_ABLE, false},
    {"engine_closed", "cannot use a storage engine", RF_ABLE, false},
    {"engine_full", "has no room in a storage engine", RF_TAKES_WRITES, false},
    {"plugin_problem", "has a table whose plugin is missing or disabled", RF_ABLE, false},
};

static void note(struct rf_roll_entry *entry, uint8_t lacks, const char *why, const char *seen_by)
{
    if (entry->why == NULL || (entry->seen_by != NULL && seen_by == NULL)) {
        entry->why = why;
        entry->seen_by = seen_by;
    }
    entry->lacks |= lacks;
}

static bool has_text(json_t *object, const char *name, const char *wanted)
{
    const char *text = json_string_value(json_object_get(object, name));
    return text != NULL && strcmp(text, wanted) == 0;
}

/* Returns the index of the data-owning node with this name, under its current id, or RF_NO_MEMBER if there is none. */
static uint16_t find_owner(const struct rf_ring *ring, const char *name)
{
    uint32_t low = 0, high = ring->n_members;
    while (low < high) {
        uint32_t middle = low + (high - low) / 2;
        if (strcmp(ring->members[middle].name, name) < 0) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    for (; low < ring->n_members && strcmp(ring->members[low].name, name) == 0; low++) {
        if (rf_member_has_tokens(&ring->members[low]) && !rf_ring_is_former_id(ring, low)) {
            return (uint16_t)low;
        }
    }
    return RF_NO_MEMBER;
}

/* Records one problem from a node's health report. A coordinator does not contact a replica that it believes to be down, so that belief counts even
 * if it is wrong. */
static void take_problem(struct rf_roll_call *call, uint16_t from, json_t *problem)
{
    const struct impairment *impairment = NULL;
    json_t                  *name = NULL;
    size_t                   i = 0;
    for (size_t h = 0; h < sizeof(impairments) / sizeof(impairments[0]); h++) {
        impairment = has_text(problem, "code", impairments[h].code) ? &impairments[h] : impairment;
    }
    json_array_foreach (json_object_get(problem, "nodes"), i, name) {
        uint16_t m =
            json_is_string(name) ? find_owner(call->ring, json_string_value(name)) : RF_NO_MEMBER;
        if (m == from && impairment != NULL) {
            note(&call->entries[m], impairment->lacks, impairment->why, NULL);
        } else if (m == from) {
            call->entries[m].cannot_save |= has_text(problem, "code", "no_room_to_save");
            call->entries[m].lacks_index |= has_text(problem, "code", "index_building") ||
                                            has_text(problem, "code", "index_stalled") ||
                                            has_text(problem, "code", "index_skips_items");
        } else if (m != RF_NO_MEMBER && impairment != NULL && impairment->is_of_others &&
                   !call->entries[from].stops) {
            note(&call->entries[m], impairment->lacks, impairment->why,
                 call->ring->members[from].name);
        }
    }
}

static void take_verdict(struct rf_roll_call *call, uint16_t from, struct rf_slice body)
{
    json_t *verdict = json_loadb((const char *)body.data, body.size, 0, NULL), *problem = NULL;
    size_t  i = 0;
    if (json_object_get(verdict, "problems") == NULL) {
        note(&call->entries[from], RF_ABLE, "does not respond to `ringfort health`", NULL);
    }
    json_array_foreach (json_object_get(verdict, "problems"), i, problem) {
        take_problem(call, from, problem);
    }
    json_decref(verdict);
}

/* Describes a node that is not ready. @param reason from /health/ready; may be NULL */
static const char *describe_not_ready(const char *reason)
{
    return reason != NULL && strcmp(reason, "rebuilding") == 0
               ? "is not ready, because it is rebuilding missing data"
               : "is not ready";
}

static void go_on(struct rf_roll_call *call);

static void on_verdict(void *user, uint64_t node, struct rf_slice body)
{
    struct rf_roll_call *call = user;
    take_verdict(call, rf_ring_by_node(call->ring, node), body);
    call->n_open--;
    go_on(call);
}

static void on_readiness(void *user, uint64_t node, struct rf_slice body)
{
    struct rf_roll_call *call = user;
    json_t              *answer = json_loadb((const char *)body.data, body.size, 0, NULL);
    bool                 is_ready = has_text(answer, "status", "ready");
    const char          *why =
        is_ready || body.size == 0
            ? "does not respond"
            : describe_not_ready(json_string_value(json_object_get(answer, "reason")));
    json_decref(answer);
    if (is_ready && rf_relay_get(call->host, node, rf_slice_str("/admin/v1/health"),
                                 rf_buf_slice(&call->credentials),
                                 (struct rf_relay_caller){on_verdict, call})) {
        return;
    }
    note(&call->entries[rf_ring_by_node(call->ring, node)], RF_ABLE, why, NULL);
    call->n_open--;
    go_on(call);
}

static void ask_self(struct rf_roll_call *call, uint16_t m)
{
    struct rf_buf body = {0};
    const char   *reason = rf_api_not_ready(call->host).word;
    if (reason != NULL) {
        note(&call->entries[m], RF_ABLE, describe_not_ready(reason), NULL);
    }
    rf_verdict_put_json(&body, NULL, call->host);
    take_verdict(call, m, rf_buf_slice(&body));
    rf_buf_fini(&body);
}

static void ask(struct rf_roll_call *call, uint16_t m)
{
    struct rf_shard *shard = call->host->shard;
    uint64_t         node = call->ring->members[m].node;
    uint16_t         now = rf_ring_by_node(rf_shard_view(shard)->ring, node);
    /* A node that has lost its disk serves no data: its former id has none any more, and its new id has none yet. */
    if (rf_ring_has_namesake(call->ring, m)) {
        note(&call->entries[m], RF_ABLE, "is rebuilding the data of its lost disk", NULL);
    } else if (node == rf_db_node(call->host->base.server->db)) {
        ask_self(call, m);
    } else if (now == RF_NO_MEMBER || !rf_shard_alive(shard, now)) {
        note(&call->entries[m], RF_ABLE, "is down", NULL);
    } else if (rf_relay_get(call->host, node, rf_slice_str("/health/ready"), rf_slice(NULL, 0),
                            (struct rf_relay_caller){on_readiness, call})) {
        call->n_open++;
    } else {
        note(&call->entries[m], RF_ABLE, "could not be asked", NULL);
    }
}

static void go_on(struct rf_roll_call *call)
{
    while (call->next < call->ring->n_members && call->n_open < OPEN_MAX) {
        uint16_t m = (uint16_t)call->next++;
        if (rf_member_has_tokens(&call->ring->members[m])) {
            ask(call, m);
        }
    }
    if (call->n_open == 0) {
        call->on_end(call);
    }
}

void rf_roll_call_begin(struct rf_roll_call *call)
{
    /* Close each connection after its response, because idle connections to all nodes would exhaust this thread's limit of peer connections. */
    rf_buf_append_str(&call->credentials, "Connection: close\r\n");
    go_on(call);
}
