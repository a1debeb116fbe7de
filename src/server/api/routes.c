/* Every route of a node. A new one is a row here and a handler in api.h. `tools/make_rest_reference.py` makes
 * docs/rest.md of this table. */
#include "server/api/admin/admin.h"
#include "server/api/api.h"
#include "server/api/feed/feed.h"
#include "server/api/items/items.h"
#include "server/http/events.h"

#define JSON "application/json"
#define ITEM_PATH "/api/v1/item"

/* ---- Errors --------------------------------------------------------------------------------- */

#define OF_ITEMS                                                                                   \
    RF_BAD_QUERY, RF_TABLE_NOT_FOUND, RF_INVALID_VALUE, RF_QUORUM_UNAVAILABLE, RF_CIRCUIT_OPEN,    \
        RF_STARTING, RF_NODE_LEFT, RF_REPLICAS_REBUILDING, RF_REPLICA_TIMEOUT, RF_PLUGIN_FAILED,   \
        RF_PLUGIN_OFF, RF_TABLE_RESTORING
#define OF_WRITES                                                                                  \
    RF_BAD_JSON, RF_UNSUPPORTED_MEDIA, RF_TIMESTAMP_TOO_OLD, RF_PRECONDITION_FAILED,               \
        RF_IDEMPOTENCY_CONFLICT, RF_CONTEXT_INVALID, RF_VALUE_REFUSED, RF_TOO_MANY_SIBLINGS,       \
        RF_CLOCK_OFFSET, RF_DISK_RESERVE, RF_STAMP_PASSED, RF_STAMP_AHEAD, RF_STAMP_TOO_OLD,       \
        RF_STAMP_UNSUPPORTED, RF_STAMP_IN_DOUBT, RF_QUORUM_IS_LOCAL

static const uint8_t read_errors[] = {OF_ITEMS, RF_ITEM_NOT_FOUND, RF_PRECONDITION_FAILED,
                                      RF_DATA_CORRUPT, 0};
static const uint8_t write_errors[] = {OF_ITEMS, OF_WRITES, 0};
static const uint8_t update_errors[] = {OF_ITEMS,
                                        RF_ITEM_NOT_FOUND,
                                        RF_PRECONDITION_FAILED,
                                        RF_UPDATE_REFUSED,
                                        RF_IDEMPOTENCY_CONFLICT,
                                        RF_ANSWER_FORGOTTEN,
                                        RF_QUORUM_IS_LOCAL,
                                        RF_VALUE_REFUSED,
                                        RF_UNSUPPORTED_MEDIA,
                                        RF_CLOCK_OFFSET,
                                        RF_DISK_RESERVE,
                                        RF_DATA_CORRUPT,
                                        0};
static const uint8_t list_errors[] = {OF_ITEMS, RF_NOT_ACCEPTABLE, RF_DATA_CORRUPT, 0};
static const uint8_t feed_errors[] = {
    OF_ITEMS,        RF_BAD_JSON,       RF_NOT_ACCEPTABLE, RF_UNSUPPORTED_MEDIA,
    RF_DATA_CORRUPT, RF_CHANGE_LOG_OFF, RF_LOG_TOO_SHORT,  0};
static const uint8_t log_errors[] = {RF_BAD_QUERY,          RF_TABLE_NOT_FOUND, RF_NODE_NOT_FOUND,
                                     RF_CHANGE_LOG_OFF,     RF_STARTING,        RF_NODE_LEFT,
                                     RF_QUORUM_UNAVAILABLE, RF_PLUGIN_OFF,      0};
static const uint8_t batch_errors[] = {RF_BAD_QUERY, RF_BAD_JSON, RF_INVALID_VALUE,
                                       RF_UNSUPPORTED_MEDIA, 0};
static const uint8_t of_table[] = {RF_BAD_QUERY, RF_STARTING, RF_TABLE_NOT_FOUND,
                                   RF_QUORUM_UNAVAILABLE, 0};
static const uint8_t of_plugin[] = {RF_BAD_QUERY, RF_NOT_FOUND, 0};
static const uint8_t of_version[] = {RF_BAD_QUERY,
                                     RF_NOT_FOUND,
                                     RF_INVALID_VALUE,
                                     RF_CONFLICT,
                                     RF_STARTING,
                                     RF_QUORUM_UNAVAILABLE,
                                     0};
static const uint8_t of_file[] = {RF_NOT_FOUND, 0};
static const uint8_t of_work[] = {RF_BAD_QUERY, RF_INTERNAL, 0};
static const uint8_t of_query[] = {RF_BAD_QUERY, 0};
static const uint8_t of_node[] = {RF_NODE_NOT_FOUND, RF_STARTING, 0};
static const uint8_t of_stop[] = {RF_BAD_QUERY, RF_NODE_NOT_FOUND,     RF_TABLE_NOT_FOUND,
                                  RF_STARTING,  RF_QUORUM_UNAVAILABLE, 0};
static const uint8_t of_stats[] = {RF_TABLE_NOT_FOUND, 0};
static const uint8_t of_reload[] = {RF_BAD_QUERY, RF_INVALID_VALUE, 0};
static const uint8_t of_level[] = {RF_BAD_QUERY, RF_BAD_JSON, RF_INVALID_VALUE, 0};
static const uint8_t of_compaction[] = {RF_BAD_QUERY, RF_COMPACTION_NOT_FOUND, 0};
static const uint8_t of_compactions[] = {RF_BAD_QUERY, RF_CONFLICT, RF_INTERNAL, 0};
static const uint8_t of_repair[] = {RF_BAD_QUERY, RF_REPAIR_NOT_FOUND, 0};
static const uint8_t of_repairs[] = {RF_BAD_QUERY,       RF_BAD_JSON, RF_INVALID_VALUE,
                                     RF_TABLE_NOT_FOUND, RF_CONFLICT, 0};
static const uint8_t of_plan[] = {RF_BAD_QUERY,      RF_BAD_JSON, RF_INVALID_VALUE,
                                  RF_NODE_NOT_FOUND, RF_CONFLICT, 0};
static const uint8_t of_definition[] = {RF_INVALID_VALUE, RF_TABLE_NOT_FOUND,    RF_CONFLICT,
                                        RF_STARTING,      RF_QUORUM_UNAVAILABLE, 0};
static const uint8_t of_right[] = {RF_BAD_JSON,
                                   RF_INVALID_VALUE,
                                   RF_NOT_FOUND,
                                   RF_CONFLICT,
                                   RF_STARTING,
                                   RF_QUORUM_UNAVAILABLE,
                                   0};
static const uint8_t of_inventory[] = {RF_STARTING, RF_NODE_LEFT, RF_CLOCK_OFFSET, 0};
static const uint8_t of_rows[] = {OF_ITEMS, RF_CONFLICT, RF_CLOCK_OFFSET, RF_DATA_CORRUPT, 0};
static const uint8_t of_restore[] = {OF_ITEMS, RF_CLOCK_OFFSET, RF_CONFLICT, RF_DISK_RESERVE, 0};
static const uint8_t of_snapshot[] = {RF_BAD_QUERY, RF_SNAPSHOT_NOT_FOUND, 0};
static const uint8_t of_snapshots[] = {
    RF_BAD_QUERY, RF_BAD_JSON, RF_INVALID_VALUE, RF_TABLE_NOT_FOUND, RF_STARTING, RF_CONFLICT, 0};

/* ---- Examples ------------------------------------------------------------------------------- */

#define SOME_HASH "2c26b46b68ffc68ff99b453c1d30413413422d706483bfa0f98a5e886266e7ae"
#define VERSION "\"version\":\"018ef0e6b5000000-b7e11d5c83aa0000\""
#define WRITTEN "{\"key\":\"user:123\",\"timestamp\":1713400000000," VERSION "}"
#define PLAN(epoch, state, changes)                                                                \
    "{\"epoch\":" epoch ",\"state\":\"" state "\",\"nodes\":[],\"changes\":[" changes              \
    "],\"moves\":[],\"former_bytes\":0}"
#define JOINS "{\"node\":\"n4\",\"change\":\"join\"}"
#define PLANNED PLAN("3", "planned", JOINS)
#define JOB                                                                                        \
    "{\"id\":\"1\",\"state\":\"running\",\"full\":true,\"began_at_ms\":1713400000000,"             \
    "\"progress\":{\"done\":12,\"total\":256,\"unit\":\"ranges\"},\"eta_seconds\":4,\"errors\":[]}"
#define SNAPSHOT                                                                                   \
    "{\"id\":\"carts-20260131T235959Z\",\"state\":\"done\",\"table\":\"carts\","                   \
    "\"progress\":{\"done\":16,\"total\":16,\"unit\":\"partitions\"},\"rate\":0.0,"                \
    "\"eta_seconds\":0,\"taken_at_ms\":1769903999000,\"files\":4,\"bytes\":1048576,\"rows\":9000," \
    "\"complete\":true,"                                                                           \
    "\"directory\":\"/var/lib/ringfort/snapshots/carts-20260131T235959Z\",\"errors\":[]}"
#define NODE                                                                                                                                \
    "{\"name\":\"n2\",\"id\":\"5c83aa0000b7e11d\",\"state\":\"normal\",\"alive\":true,\"circuit_open\":false,"                              \
    "\"storage\":\"ok\",\"region\":\"main\",\"rack\":\"r1\",\"client\":\"10.0.0.2:7443\",\"peer\":\"10.0.0.2:7444\",\"release\":\"0.2.0\"," \
    "\"figures\":{\"reads_per_second\":812.4,\"writes_per_second\":95.2,\"failures_per_second\":0.2,\"p50_us\":410,"                        \
    "\"p99_us\":2300,\"cpu\":0.31,\"memory_bytes\":412000000,\"data_bytes\":39000000000,"                                                   \
    "\"disk_free_bytes\":58000000000,\"disk_total_bytes\":100000000000,\"uptime_seconds\":86400}}"
#define HEALTH                                                                                            \
    "{\"verdict\":\"degraded\",\"cluster\":\"prod\",\"seen_by\":\"n1\",\"nodes_up\":3,\"nodes_total\":4," \
    "\"serves\":{\"read\":true,\"strong\":true,\"write\":true},"                                          \
    "\"problems\":[{\"code\":\"node_down\",\"severity\":\"warning\",\"text\":\"n3 is down\","             \
    "\"advice\":\"Start n3 again.\",\"nodes\":[\"n3\"],\"tables\":[]}],"                                  \
    "\"affected_tables\":[{\"name\":\"carts\",\"verdict\":\"degraded\",\"missing_a_replica\":0.7512,"     \
    "\"failing\":{\"read\":0,\"strong\":0,\"write\":0}}]}"
#define HISTORY                                                                                                \
    "{\"step_ms\":5000,\"at_ms\":[1713400000000,1713400005000],\"reads_per_second\":[812,0],"                  \
    "\"writes_per_second\":[95,0],\"failures_per_second\":[1,0],\"p50_us\":[410,null],\"p99_us\":[2300,null]," \
    "\"cpu\":[1,0.002],\"disk_used\":[0.42,0.42]}"
#define COMPACTION(state)                                                                          \
    "{\"id\":\"1\",\"state\":\"" state "\",\"began_at_ms\":1713400000000,"                         \
    "\"progress\":{\"done\":4,\"total\":16,\"unit\":\"partitions\"},\"rate\":0.5,\"eta_seconds\":24,\"errors\":[]}"
#define ROLE                                                                                       \
    "\"tables\":[\"carts\",\"user_*\"],\"prefixes\":[],\"allow\":[\"read\",\"write\"],\"requests_per_second\":0"
/* Generated clients may take headers by position, so a new one comes last. */
#define FIRST_HEADERS "Idempotency-Key If-Match If-None-Match Ringfort-Context"
#define WRITE_HEADERS FIRST_HEADERS " Ringfort-Stamp"
#define RAW_PATH "/api/v1/tables/{table}/items/{key}"
#define RAW "application/octet-stream"
#define JSON_PATCH "application/json-patch+json"
#define SALE "[{\"op\":\"incr\",\"path\":\"/stock\",\"value\":-1,\"min\":0}]"

/* ---- The table ------------------------------------------------------------------------------ */

static const struct rf_route list[] = {
    {RF_HTTP_GET, ITEM_PATH, RF_RIGHT_ITEMS, RF_CLASS_ITEM, JSON, rf_api_item_get, .id = "getItem",
     .shape = "Item", .summary = "Read an item",
     .text = "A table with siblings answers 300 when several values live at the same time.",
     .query = "key! key_b64 table consistency r wait:change after explain",
     .headers = "If-None-Match If-Match",
     .answer = "{\"key\":\"user:123\",\"value\":\"SGVsbG8=\",\"timestamp\":1713400000000," VERSION
               ",\"expires_at\":1713486400000}",
     .errors = read_errors},
    {RF_HTTP_POST, ITEM_PATH, RF_RIGHT_ITEMS, RF_CLASS_ITEM, JSON, rf_api_item_put,
     .id = "postItem", .shape = "Written", .summary = "Write an item", .query = "table w explain",
     .headers = WRITE_HEADERS, .body = "key! key_b64 value! table ttl w timestamp context",
     .example = "{\"key\":\"user:123\",\"value\":\"SGVsbG8=\",\"ttl\":86400}",
     .answer = "{\"key\":\"user:123\",\"timestamp\":1713400000000," VERSION
               ",\"expires_at\":1713486400000}",
     .status = 201, .errors = write_errors},
    {RF_HTTP_PUT, ITEM_PATH, RF_RIGHT_ITEMS, RF_CLASS_ITEM, JSON, rf_api_item_put, .id = "putItem",
     .shape = "Written", .summary = "Write an item, as with POST", .query = "table w explain",
     .headers = WRITE_HEADERS, .body = "key! key_b64 value! table ttl w timestamp context",
     .example = "{\"key\":\"user:123\",\"value\":\"SGVsbG8=\"}", .answer = WRITTEN, .status = 201,
     .errors = write_errors},
    {RF_HTTP_DELETE, ITEM_PATH, RF_RIGHT_ITEMS, RF_CLASS_ITEM, JSON, rf_api_item_delete,
     .id = "deleteItem", .shape = "Written", .summary = "Delete an item",
     .text = "The answer is the same for a key that never existed.",
     .query = "key! key_b64 table w timestamp context explain", .headers = WRITE_HEADERS,
     .answer = "{\"deleted\":true,\"timestamp\":1713400000000," VERSION "}",
     .errors = write_errors},
    {RF_HTTP_PATCH, ITEM_PATH, RF_RIGHT_ITEMS, RF_CLASS_ITEM, NULL, rf_api_item_put,
     .id = "patchItem", .summary = "Update an item atomically",
     .text =
         "The body is a JSON Patch (RFC 6902), which may also have `incr`, `init` and `absent`; a merge patch (RFC 7396) with `application/merge-patch+json`; or what the `update` of the table's "
         "own plugin takes. Without a body, only the expiry changes. The response has the bytes of the new value, or with `return=number` only the result of the `incr`, and no version. "
         "It is 204 when there is no value to return.",
     .query = "key! key_b64 table ttl:update new_ttl return",
     .headers = "If-Match If-None-Match Idempotency-Key", .body = JSON_PATCH, .example = SALE,
     .answer = "{\"stock\":9}", .errors = update_errors},
    {RF_HTTP_GET, RAW_PATH, RF_RIGHT_ITEMS, RF_CLASS_ITEM, RAW, rf_api_raw_get, .id = "getRawItem",
     .summary = "Read the bytes of an item",
     .text =
         "304 without a body when the client has this version already. Several values at the same time (a table with "
         "siblings) come as JSON, with 300.",
     .query = "consistency r wait:change after", .headers = "If-None-Match If-Match",
     .answer = "Hello", .errors = read_errors},
    {RF_HTTP_PUT, RAW_PATH, RF_RIGHT_ITEMS, RF_CLASS_ITEM, JSON, rf_api_raw_put, .id = "putRawItem",
     .shape = "Written", .summary = "Write an item: the body is the value",
     .query = "w ttl explain", .headers = FIRST_HEADERS " Ringfort-TTL Ringfort-Stamp", .body = RAW,
     .example = "Hello", .answer = WRITTEN, .status = 201, .errors = write_errors},
    {RF_HTTP_DELETE, RAW_PATH, RF_RIGHT_ITEMS, RF_CLASS_ITEM, JSON, rf_api_raw_delete,
     .id = "deleteRawItem", .shape = "Written", .summary = "Delete an item",
     .query = "w timestamp explain", .headers = WRITE_HEADERS,
     .answer = "{\"deleted\":true,\"timestamp\":1713400000000," VERSION "}",
     .errors = write_errors},
    {RF_HTTP_PATCH, RAW_PATH, RF_RIGHT_ITEMS, RF_CLASS_ITEM, NULL, rf_api_raw_put,
     .id = "patchRawItem", .summary = "Update an item atomically, as with `PATCH /api/v1/item`",
     .query = "ttl:update new_ttl return", .headers = "If-Match If-None-Match Idempotency-Key",
     .body = JSON_PATCH, .example = SALE, .answer = "{\"stock\":9}", .errors = update_errors},
    {RF_HTTP_GET, "/api/v1/tables/{table}/items", RF_RIGHT_ITEMS, RF_CLASS_ITEM, NULL, rf_api_list,
     .id = "listItems", .shape = "ItemPage", .summary = "List the items of a table",
     .text =
         "A page of items. In a table with `key_groups`, a listing within one group is in the order of the keys' bytes, reads only "
         "what it returns, and has `ordered`. Any other is in no order that means anything, and refuses `start`, `end` and `reverse`. "
         "While there are more, it has a `cursor` for the next page: valid for "
         "ever, on all nodes. An item that is there all the time is listed once; one that is new meanwhile may be missing. A page "
         "may have fewer items than `limit`, also none. With `Accept: application/x-ndjson` each line is an item, and the "
         "last one has the cursor. With `wait`, all items must fit on the page, which then has a `version`. "
         "An ordered listing with a `limit` waits for a change of its first page instead.",
     .query = "limit cursor prefix start end reverse values consistency:listing wait:change after",
     .answer = "{\"items\":[{\"key\":\"user:123\",\"timestamp\":1713400000000," VERSION
               "}],\"cursor\":\"0403a1b2c3d4e5f60718\"}",
     .errors = list_errors},
    {RF_HTTP_POST, "/api/v1/tables/{table}/changes", RF_RIGHT_ITEMS, RF_CLASS_ROWS, NULL,
     rf_api_changes, .id = "readChanges", .shape = "ChangePage",
     .summary = "The next lines of a table's change feed",
     .text =
         "Repeat it with each answer's `cursor`, at any node. With `Accept: application/x-ndjson` each line is a change, and the last one "
         "can be the next body.",
     .query = "prefix:log wait:feed", .body = "cursor:feed prefix:log wait:feed",
     .example = "{\"prefix\":\"user:\"}",
     .answer =
         "{\"changes\":[{\"listing\":\"begin\"}],\"cursor\":\"1eyJ0YWJsZSI6IiJ9\",\"time\":0,\"in_listing\":true,\"caught_up\":false,"
         "\"source\":\"5c83aa0000b7e11d6ce5b2d6b0a0f1c3\"}",
     .errors = feed_errors, .only_reads = true},
    {RF_HTTP_GET, "/api/v1/tables/{table}/log", RF_RIGHT_ITEMS, RF_CLASS_ITEM, JSON, rf_api_log,
     .id = "readLog", .shape = "LogPage",
     .summary = "The keys that one member has written since a position",
     .text =
         "The nodes make the feed of this. A key may come several times and from several members, and only a read "
         "says what it holds. A page may be empty before `at_end`. With `gap`, some keys are lost, and the table must be listed.",
     .query = "member position newer_than prefix:log",
     .answer =
         "{\"changes\":[{\"key\":\"user:123\"," VERSION
         "}],\"position\":\"AQCNxJ1eT2a0OwCBgICAEJAgA_Ke7Wo\",\"at_end\":true,"
         "\"gap\":false,\"time\":1713400000000,\"horizon\":1712535999500,\"member_id\":\"5c83aa0000b7e11d\","
         "\"table_id\":\"6ce5b2d6b0a0f1c3\"}",
     .errors = log_errors},
    {RF_HTTP_POST, "/api/v1/batch", RF_RIGHT_ITEMS, RF_CLASS_ITEM, JSON, rf_api_batch,
     .id = "batch", .shape = "BatchAnswer", .summary = "Up to 1,000 operations in one request",
     .text =
         "Each has the fields of a single request and `op`: `put`, `get` or `delete`. Each has a result with the status and body of "
         "that request, in the same order. One that fails does not stop the others. Operations on one item run one after "
         "another, all others side by side. `siblings` is true when an operation was performed in a table that keeps "
         "siblings or merges values; there a batch that may be repeated needs an idempotency key.",
     .headers = "Idempotency-Key Ringfort-Stamp", .body = "operations! table consistency",
     .example =
         "{\"operations\":[{\"op\":\"put\",\"key\":\"a\",\"value\":\"SGVsbG8=\"},{\"op\":\"get\",\"key\":"
         "\"b\"}]}",
     .answer =
         "{\"results\":[{\"status\":201,\"body\":{\"key\":\"a\",\"timestamp\":1713400000000," VERSION
         "}},{\"status\":404,\"body\":{\"title\":\"Not Found\",\"status\":404,\"code\":"
         "\"RF-ITEM-NOT-FOUND\"}}],\"siblings\":false}",
     .errors = batch_errors},
    {RF_HTTP_GET, "/api/v1/ring", RF_RIGHT_ITEMS, RF_CLASS_SMALL, JSON, rf_api_ring,
     .id = "getRing", .shape = "Ring",
     .summary = "Nodes, their positions on the ring, and replicas",
     .text =
         "With it a client can send a request to a node that has the key. With `table` the answer has its `replicas` and `conflict_plugin`, and its `key_groups` if it has any: then only a key's group is hashed.",
     .query = "table:one",
     .answer = "{\"digest\":\"6ce5b2d6b0a0f1c3\",\"hash_seed\":\"0000000000000000\",\"hash\":"
               "\"xxh3-64\",\"nodes\":[],\"tokens\":[]}",
     .errors = of_table},

    /* Load balancers look at the status only, and accept what they like (S15). */
    {RF_HTTP_GET, "/health/live", RF_RIGHT_NONE, RF_CLASS_SMALL, NULL, rf_api_health_live,
     .id = "checkLive", .shape = "Probe", .summary = "Does the process run?",
     .answer = "{\"status\":\"live\"}"},
    {RF_HTTP_GET, "/health/ready", RF_RIGHT_NONE, RF_CLASS_SMALL, NULL, rf_api_health_ready,
     .id = "checkReady", .shape = "Probe", .summary = "Shall this node get requests?",
     .text =
         "503 with the reason when not. A node that lacks its data is not ready (`rebuilding`) until it has streamed it from the other replicas. That may take hours, so do not restart a node because it is not ready.",
     .answer = "{\"status\":\"ready\"}"},
    {RF_HTTP_GET, "/health/cluster", RF_RIGHT_NONE, RF_CLASS_SMALL, NULL, rf_api_health_cluster,
     .id = "checkCluster", .shape = "Probe", .summary = "Would such requests succeed for all keys?",
     .text = "503 with the reason when not.", .query = "for!", .answer = "{\"status\":\"ok\"}",
     .errors = of_query},
    {RF_HTTP_GET, "/metrics", RF_RIGHT_MONITOR, RF_CLASS_SMALL, "text/plain", rf_api_metrics,
     .id = "getMetrics", .summary = "Metrics for Prometheus",
     .answer = "ringfort_uptime_seconds 86400\n"},
    {RF_HTTP_GET, "/openapi.json", RF_RIGHT_NONE, RF_CLASS_SMALL, JSON, rf_api_openapi,
     .id = "getOpenapi", .shape = "object", .summary = "This reference, for programs",
     .answer = "{\"openapi\":\"3.1.0\"}"},

    {RF_HTTP_GET, "/admin/v1/status", RF_RIGHT_MONITOR, RF_CLASS_SMALL, JSON, rf_api_status,
     .id = "getStatus", .shape = "Status",
     .summary = "What this node knows of itself and the cluster",
     .answer = "{\"node\":\"n1\",\"release\":\"0.2.0\",\"state\":\"ready\",\"health\":" HEALTH
               ",\"scrub\":{\"ended_ms\":1713400000000}}"},
    {RF_HTTP_GET, "/admin/v1/health", RF_RIGHT_MONITOR, RF_CLASS_SMALL, JSON, rf_api_health_verdict,
     .id = "getHealth", .shape = "Health", .summary = "The verdict about the whole cluster",
     .text =
         "The status is 200 whatever the `verdict` is: `healthy`, `degraded` or `unavailable`. The numbers of "
         "`affected_tables` are shares of the table's keys, from 0 to 1.",
     .answer = HEALTH},
    {RF_HTTP_GET, "/admin/v1/can-stop", RF_RIGHT_MONITOR, RF_CLASS_SMALL, JSON, rf_api_can_stop,
     .id = "checkStop", .shape = "StopCheck",
     .summary = "Would all keys keep their quorums without these nodes?",
     .text =
         "Name nodes, racks or regions. The status is 200 whatever `can_stop` is. The node asks all others how they are, so do not use this for monitoring.",
     .query = "nodes racks regions ignore_tables",
     .answer =
         "{\"nodes\":[\"n2\"],\"affected_tables\":[{\"name\":\"default\",\"strong\":1,\"write\":1}],"
         "\"obstacles\":[{\"node\":\"n3\",\"text\":\"is down\"}],\"warnings\":[],\"can_stop\":false}",
     .errors = of_stop},
    {RF_HTTP_GET, "/admin/v1/history", RF_RIGHT_MONITOR, RF_CLASS_SMALL, JSON, rf_api_history,
     .id = "getHistory", .shape = "History", .summary = "The load of the cluster in the last hour",
     .text =
         "Each list has a value for each time of `at_ms`, or null where it is not known. Rates are sums over the nodes; "
         "the other values are those of the node with the highest one. The history begins with the start of this node.",
     .answer = HISTORY},
    {RF_HTTP_GET, "/admin/v1/nodes", RF_RIGHT_MONITOR, RF_CLASS_SMALL, JSON, rf_api_node_list,
     .id = "listNodes", .shape = "NodeList",
     .summary = "The members of the cluster, as this node sees them",
     .text =
         "A member that is down has no `figures`. Rates and latencies are those of five seconds, "
         "and the latencies are null when there was no request. `cpu` counts processors.",
     .answer = "{\"nodes\":[" NODE "]}"},
    {RF_HTTP_GET, "/admin/v1/nodes/{name}", RF_RIGHT_MONITOR, RF_CLASS_SMALL, JSON, rf_api_node_get,
     .id = "getNode", .shape = "Node", .summary = "One member, as this node sees it",
     .answer = NODE, .errors = of_node},
    {RF_HTTP_GET, "/admin/v1/nodes/{name}/history", RF_RIGHT_MONITOR, RF_CLASS_SMALL, JSON,
     rf_api_node_history, .id = "getNodeHistory", .shape = "History",
     .summary = "The load of one member in the last hour", .answer = HISTORY, .errors = of_node},
    {RF_HTTP_GET, "/admin/v1/plugins", RF_RIGHT_MONITOR, RF_CLASS_SMALL, JSON, rf_api_plugin_list,
     .id = "listPlugins", .shape = "PluginList",
     .summary = "The plugins of this node with their failures, and the versions on all nodes",
     .answer =
         "{\"plugins_fenced\":true,\"plugins\":[{\"name\":\"conflict-lww\",\"version\":\"1.0.0\",\"tables\":[{\"table\":\"default\",\"failures\":0}]}]}"},
    {RF_HTTP_GET, "/admin/v1/hints", RF_RIGHT_MONITOR, RF_CLASS_SMALL, JSON, rf_api_hints,
     .id = "getHints", .shape = "Hints",
     .summary = "Writes that this node keeps for replicas that it cannot reach",
     .text =
         "`bytes` is the space of hints in memory and files; delivered ones keep theirs until a merge. The other numbers "
         "count since the start of the node, as the metrics `ringfort_hints_…_total` do.",
     .answer =
         "{\"window_ms\":10800000,\"bytes\":4096,\"sent\":12,\"stored\":12,\"dropped\":0,\"replayed\":10,\"expired\":0,\"failed\":0,\"damaged\":0}"},
    {RF_HTTP_GET, "/admin/v1/ring", RF_RIGHT_MONITOR, RF_CLASS_SMALL, JSON, rf_api_ring,
     .id = "getAdminRing", .shape = "Ring", .summary = "As /api/v1/ring", .query = "table:one",
     .answer = "{\"digest\":\"6ce5b2d6b0a0f1c3\",\"nodes\":[],\"tokens\":[]}", .errors = of_table},
    {RF_HTTP_GET, "/admin/v1/ring/locate", RF_RIGHT_ADMIN, RF_CLASS_SMALL, JSON, rf_api_locate,
     .id = "locateKey", .shape = "Location", .summary = "The replicas of a key",
     .query = "key! key_b64 table",
     .answer =
         "{\"table\":\"default\",\"token\":\"8a1f0c55d2e97b64\",\"replicas\":[{\"node\":"
         "\"n2\",\"region\":\"main\",\"rack\":\"r1\",\"client\":\"10.0.0.2:7443\",\"alive\":true}]}",
     .errors = of_table},
    {RF_HTTP_GET, "/admin/v1/events", RF_RIGHT_ADMIN, RF_CLASS_SMALL, RF_EVENTS_MEDIA,
     rf_events_begin, .id = "followEvents",
     .summary = "Follow what happens on this node, as server-sent events",
     .text =
         "Each event is a line of the log, of level info or above, whatever `log.level` is. The node keeps the last 256. "
         "Of a run of `request_failed` with one code, only the 1st, 2nd, 4th, 8th and so on are events. A "
         "client that is further behind gets an event of the type `missed`. The answer ends when the node stops, or when a "
         "right is taken from any client: then ask again with `Last-Event-ID`.",
     .headers = "Last-Event-ID",
     .answer =
         "id: 1713400000000007\ndata: time=2024-04-18T00:26:40.000Z level=info node=n1 event=compaction_ended id=1 state=done\n",
     .audited = true},
    {RF_HTTP_POST, "/admin/v1/log-level", RF_RIGHT_ADMIN, RF_CLASS_SMALL, JSON, rf_api_log_level,
     .id = "setLogLevel", .shape = "LogLevel", .summary = "Set what this node logs",
     .text = "The level holds until the next reload or start.", .body = "level!",
     .example = "{\"level\":\"debug\"}", .answer = "{\"level\":\"debug\",\"before\":\"info\"}",
     .errors = of_level},
    {RF_HTTP_POST, "/admin/v1/drain", RF_RIGHT_ADMIN, RF_CLASS_SMALL, JSON, rf_api_drain,
     .id = "drain", .shape = "State",
     .summary = "Stop this node without a failed request, as on SIGTERM",
     .text =
         "The node is not ready for `limits.drain_delay`. Then it finishes its requests, writes its memory to disk and ends. "
         "It stays a member, and keeps its data.",
     .answer = "{\"state\":\"draining\"}", .status = 202, .errors = of_query},
    {RF_HTTP_GET, "/admin/v1/config", RF_RIGHT_ADMIN, RF_CLASS_SMALL, JSON, rf_api_config,
     .id = "getConfig", .shape = "Configuration",
     .summary = "The settings that are in force on this node",
     .text =
         "Defaults are included, and settings that are unset are left out. Of keys and tokens it has only the paths of the files.",
     .answer =
         "{\"file\":\"/etc/ringfort/ringfort.yaml\",\"settings\":{\"node.name\":\"n1\",\"limits.max_value\":\"8MiB\",\"limits.max_connections\":10000}}",
     .errors = of_query},
    {RF_HTTP_POST, "/admin/v1/config/reload", RF_RIGHT_ADMIN, RF_CLASS_SMALL, JSON, rf_api_reload,
     .id = "reloadConfig", .shape = "Reload",
     .summary = "Read the configuration again, as on SIGHUP",
     .text =
         "422 when a file is not valid: the member `problems` has every mistake, and the old settings of that file stay.",
     .query = "wait", .answer = "{\"reloaded\":[\"log.level\"],\"restart_needed\":[]}",
     .errors = of_reload},
    {RF_HTTP_POST, "/admin/v1/clock/accept", RF_RIGHT_ADMIN, RF_CLASS_SMALL, JSON,
     rf_api_clock_accept, .id = "acceptClock", .shape = "ClockAnswer",
     .summary = "Let this node stamp writes although its clock seems wrong", .query = "wait",
     .answer = "{\"clock\":{\"state\":\"accepted\"}}", .errors = of_query},
    {RF_HTTP_POST, "/admin/v1/plugins/enable", RF_RIGHT_ADMIN, RF_CLASS_SMALL, JSON,
     rf_api_plugin_enable, .id = "enablePlugin", .shape = "PluginsEnabled",
     .summary = "Ask a plugin again that was switched off after failures",
     .query = "plugin! table:all", .answer = "{\"enabled\":1}", .errors = of_plugin},
    {RF_HTTP_POST, "/admin/v1/plugins/reload", RF_RIGHT_ADMIN, RF_CLASS_SMALL, JSON,
     rf_api_plugin_reload, .id = "reloadPlugin", .shape = "PluginReload",
     .summary = "Use a new version of a conflict, compaction or placement plugin on all nodes",
     .text =
         "Every live member checks the file in its `plugins.dir`, and none takes it unless all have the same one and accept it. "
         "If a placement chooses other nodes, nothing changes, and the answer is a plan. With `commit`, the first table of the plan "
         "begins to move. When `GET /admin/v1/plan` shows the end of that, send the request again, until `state` is `done`.",
     .query = "plugin! commit this_node",
     .answer =
         "{\"plugin\":\"largest\",\"version\":\"1.1.0\",\"content_hash\":\"5c1d0e7a9b3f2a41\",\"state\":\"done\",\"nodes\":[{\"node\":\"n1\",\"result\":\"reloaded\"}]}",
     .errors = of_version},
    {RF_HTTP_POST, "/admin/v1/flush", RF_RIGHT_ADMIN, RF_CLASS_SMALL, JSON, rf_api_flush,
     .id = "flush", .shape = "State",
     .summary = "Write the memtables of this node to data files or storage engines",
     .text = "The answer always comes when that is done.", .query = "wait",
     .answer = "{\"state\":\"done\"}", .errors = of_work},
    {RF_HTTP_GET, "/admin/v1/compactions", RF_RIGHT_ADMIN, RF_CLASS_SMALL, JSON,
     rf_api_compaction_list, .id = "listCompactions", .shape = "CompactionList",
     .summary = "The last 16 compactions that were started on this node, the newest first",
     .answer = "{\"compactions\":[" COMPACTION("running") "]}", .errors = of_query},
    {RF_HTTP_POST, "/admin/v1/compactions", RF_RIGHT_ADMIN, RF_CLASS_SMALL, JSON,
     rf_api_compaction_start, .id = "startCompaction", .shape = "Compaction",
     .summary = "Merge all data files of this node",
     .text = "One compaction runs at a time. `Location` has the path of the job.", .query = "wait",
     .answer = COMPACTION("running"), .status = 202, .errors = of_compactions},
    {RF_HTTP_GET, "/admin/v1/compactions/{id}", RF_RIGHT_ADMIN, RF_CLASS_SMALL, JSON,
     rf_api_compaction_get, .id = "getCompaction", .shape = "Compaction",
     .summary = "A compaction and its progress", .query = "wait", .answer = COMPACTION("running"),
     .errors = of_compaction},
    {RF_HTTP_DELETE, "/admin/v1/compactions/{id}", RF_RIGHT_ADMIN, RF_CLASS_SMALL, JSON,
     rf_api_compaction_cancel, .id = "cancelCompaction", .shape = "Compaction",
     .summary = "Cancel a compaction", .text = "Merges that have begun go on to their end.",
     .query = "wait", .answer = COMPACTION("cancelled"), .errors = of_compaction},
    {RF_HTTP_GET, "/admin/v1/repairs", RF_RIGHT_ADMIN, RF_CLASS_SMALL, JSON, rf_api_repair_list,
     .id = "listRepairs", .shape = "RepairList",
     .summary = "Repairs of this node, and how equal its replicas are",
     .answer = "{\"state\":\"on\",\"comparisons\":[],\"repairs\":[]}", .errors = of_query},
    {RF_HTTP_POST, "/admin/v1/repairs", RF_RIGHT_ADMIN, RF_CLASS_SMALL, JSON, rf_api_repair_start,
     .id = "startRepair", .shape = "Repair",
     .summary = "Compare this node's replicas with the others now", .query = "wait",
     .body = "table:all full accept_loss discard_engine", .example = "{\"table\":\"carts\"}",
     .answer = JOB, .status = 202, .errors = of_repairs},
    {RF_HTTP_POST, "/admin/v1/repairs/pause", RF_RIGHT_ADMIN, RF_CLASS_SMALL, JSON,
     rf_api_repair_pause, .id = "pauseRepairs", .shape = "RepairList",
     .summary = "Stop comparing until a resume",
     .answer = "{\"state\":\"paused\",\"comparisons\":[],\"repairs\":[]}", .errors = of_query},
    {RF_HTTP_POST, "/admin/v1/repairs/resume", RF_RIGHT_ADMIN, RF_CLASS_SMALL, JSON,
     rf_api_repair_resume, .id = "resumeRepairs", .shape = "RepairList", .summary = "End a pause",
     .answer = "{\"state\":\"on\",\"comparisons\":[],\"repairs\":[]}", .errors = of_query},
    {RF_HTTP_GET, "/admin/v1/repairs/{id}", RF_RIGHT_ADMIN, RF_CLASS_SMALL, JSON, rf_api_repair_get,
     .id = "getRepair", .shape = "Repair", .summary = "A repair and its progress", .query = "wait",
     .answer = JOB, .errors = of_repair},
    {RF_HTTP_DELETE, "/admin/v1/repairs/{id}", RF_RIGHT_ADMIN, RF_CLASS_SMALL, JSON,
     rf_api_repair_cancel, .id = "cancelRepair", .shape = "Repair", .summary = "Cancel a repair",
     .text = "What it has found equal stays so.", .query = "wait", .answer = JOB,
     .errors = of_repair},
    {RF_HTTP_GET, "/admin/v1/plan", RF_RIGHT_ADMIN, RF_CLASS_SMALL, JSON, rf_api_plan_get,
     .id = "getPlan", .shape = "Plan",
     .summary = "Planned changes of the members, what they would move, and the progress of a step",
     .answer = PLANNED, .errors = of_plan},
    {RF_HTTP_POST, "/admin/v1/plan", RF_RIGHT_ADMIN, RF_CLASS_SMALL, JSON, rf_api_plan_add,
     .id = "addToPlan", .shape = "Plan", .summary = "Add changes to the plan",
     .text = "Nothing moves before the plan is committed.", .body = "join leave replace",
     .example = "{\"join\":[\"n4\"],\"replace\":[{\"node\":\"n3\",\"by\":\"n5\"}]}",
     .answer = PLANNED, .errors = of_plan},
    {RF_HTTP_DELETE, "/admin/v1/plan", RF_RIGHT_ADMIN, RF_CLASS_SMALL, JSON, rf_api_plan_cancel,
     .id = "cancelPlan", .shape = "Plan",
     .summary = "Drop the changes under way, or else the planned ones",
     .answer = PLAN("3", "idle", ""), .errors = of_plan},
    {RF_HTTP_POST, "/admin/v1/plan/commit", RF_RIGHT_ADMIN, RF_CLASS_SMALL, JSON,
     rf_api_plan_commit, .id = "commitPlan", .shape = "Plan",
     .summary = "Begin with the planned changes", .query = "wait",
     .answer = PLAN("4", "moving", JOINS), .status = 202, .errors = of_plan},
    {RF_HTTP_POST, "/admin/v1/plan/recover", RF_RIGHT_ADMIN, RF_CLASS_SMALL, JSON,
     rf_api_plan_recover, .id = "recoverCluster", .shape = "Plan",
     .summary = "Go on without a majority of the members",
     .text = "For when they are lost for ever. The body names the nodes that are left.",
     .body = "survivors!", .example = "{\"survivors\":[\"n1\",\"n2\"]}",
     .answer = PLAN("5", "idle", ""), .errors = of_plan},
    {RF_HTTP_DELETE, "/admin/v1/regions/{name}", RF_RIGHT_ADMIN, RF_CLASS_SMALL, JSON,
     rf_api_region_give_up, .id = "giveUpRegion", .shape = "Plan",
     .summary = "Give up a region that is lost for ever",
     .text =
         "All its nodes leave at once, and the writes that only they have are lost. They must be switched off.",
     .answer = PLAN("6", "idle", ""), .errors = of_plan},
    {RF_HTTP_POST, "/admin/v1/decommission", RF_RIGHT_ADMIN, RF_CLASS_SMALL, JSON,
     rf_api_decommission, .id = "decommission", .shape = "Plan",
     .summary = "Let this node give up its data and leave the cluster", .query = "wait",
     .answer = PLAN("4", "moving", "{\"node\":\"n2\",\"change\":\"leave\"}"), .status = 202,
     .errors = of_plan},
    {RF_HTTP_GET, "/admin/v1/tables", RF_RIGHT_ADMIN, RF_CLASS_SMALL, JSON, rf_api_table_list,
     .id = "listTables", .shape = "TableList", .summary = "All tables",
     .answer = "{\"tables\":[{\"name\":\"default\"}]}"},
    {RF_HTTP_GET, "/admin/v1/tables/{name}", RF_RIGHT_ADMIN, RF_CLASS_SMALL, JSON, rf_api_table_get,
     .id = "getTable", .shape = "Table", .summary = "A table and its definition",
     .answer = "{\"name\":\"carts\"}", .errors = of_definition},
    {RF_HTTP_GET, "/admin/v1/tables/{name}/stats", RF_RIGHT_MONITOR, RF_CLASS_SMALL, JSON,
     rf_api_table_stats, .id = "getTableStats", .shape = "TableStats",
     .summary = "What a table has on this node",
     .text = "An item counts once in each file and memtable that has it.",
     .answer =
         "{\"name\":\"carts\",\"files\":16,\"file_bytes\":1048576,\"file_rows\":9000,\"file_tombstones\":40,\"memtable_bytes\":65536,\"memtable_rows\":120}",
     .errors = of_stats},
    {RF_HTTP_PUT, "/admin/v1/tables/{name}", RF_RIGHT_ADMIN, RF_CLASS_SMALL, JSON, rf_api_table_put,
     .exists = rf_api_table_exists, .id = "applyTable", .shape = "Changed", .spreads = true,
     .summary = "Make or change a table",
     .text = "The body is the text of a table file. 202 when some members do not know it yet.",
     .body = "application/yaml", .example = "version: 1\ntable: carts\n",
     .answer = "{\"name\":\"carts\",\"state\":\"done\"}", .errors = of_definition},
    {RF_HTTP_POST, "/admin/v1/tables/{name}/check", RF_RIGHT_ADMIN, RF_CLASS_SMALL, JSON,
     rf_api_table_check, .id = "checkTable", .shape = "Changed",
     .summary = "Check a definition without applying it",
     .text = "Fails as the PUT of this body would.", .body = "application/yaml",
     .example = "version: 1\ntable: carts\n",
     .answer = "{\"name\":\"carts\",\"state\":\"checked\"}", .errors = of_definition},
    {RF_HTTP_DELETE, "/admin/v1/tables/{name}", RF_RIGHT_ADMIN, RF_CLASS_SMALL, JSON,
     rf_api_table_drop, .id = "dropTable", .shape = "Changed", .spreads = true,
     .summary = "Drop a table with all its items",
     .answer = "{\"name\":\"carts\",\"state\":\"done\"}", .errors = of_definition},
    {RF_HTTP_GET, "/admin/v1/roles", RF_RIGHT_ADMIN, RF_CLASS_SMALL, JSON, rf_api_role_list,
     .id = "listRoles", .shape = "RoleList", .summary = "Roles, and what they may do",
     .text = "The roles `admin` and `monitor` are built in, and not in the list.",
     .answer = "{\"roles\":[{\"name\":\"app\"," ROLE ",\"source\":\"cluster\"}]}", .audited = true},
    {RF_HTTP_PUT, "/admin/v1/roles/{name}", RF_RIGHT_ADMIN, RF_CLASS_SMALL, JSON, rf_api_role_set,
     .exists = rf_api_role_exists, .id = "setRole", .shape = "Role", .spreads = true,
     .summary = "Make or change a role", .body = "tables! prefixes allow! requests_per_second",
     .example = "{" ROLE "}", .answer = "{\"name\":\"app\"," ROLE ",\"state\":\"done\"}",
     .errors = of_right},
    {RF_HTTP_PUT, "/admin/v1/roles/{name}/inactive", RF_RIGHT_ADMIN, RF_CLASS_SMALL, JSON,
     rf_api_role_set_inactive, .id = "setInactiveRole", .shape = "Role", .spreads = true,
     .summary = "Add a role that gives no access until it is activated",
     .text = "For `ringfort backup restore`. It replaces an inactive role of this name.",
     .body = "tables! prefixes allow! requests_per_second", .example = "{" ROLE "}",
     .answer = "{\"name\":\"app\"," ROLE ",\"state\":\"done\"}", .errors = of_right},
    {RF_HTTP_POST, "/admin/v1/roles/{name}/activate", RF_RIGHT_ADMIN, RF_CLASS_SMALL, JSON,
     rf_api_role_activate, .id = "activateRole", .shape = "Changed", .spreads = true,
     .summary = "Activate a restored role", .answer = "{\"name\":\"app\",\"state\":\"done\"}",
     .errors = of_right},
    {RF_HTTP_DELETE, "/admin/v1/roles/{name}", RF_RIGHT_ADMIN, RF_CLASS_SMALL, JSON,
     rf_api_role_remove, .id = "removeRole", .shape = "Changed", .spreads = true,
     .summary = "Remove a role that no token has",
     .answer = "{\"name\":\"app\",\"state\":\"done\"}", .errors = of_right},
    {RF_HTTP_GET, "/admin/v1/tokens", RF_RIGHT_ADMIN, RF_CLASS_SMALL, JSON, rf_api_token_list,
     .id = "listTokens", .shape = "TokenList", .summary = "Tokens, without their texts",
     .answer = "{\"tokens\":[{\"id\":\"ci\",\"role\":\"app\",\"source\":\"cluster\"}]}",
     .audited = true},
    {RF_HTTP_POST, "/admin/v1/tokens", RF_RIGHT_ADMIN, RF_CLASS_SMALL, JSON, rf_api_token_create,
     .id = "createToken", .shape = "NewToken", .spreads = true,
     .summary = "Make a token for a role",
     .text = "The answer has the token. No later one has: the cluster keeps only its hash.",
     .body = "id! role! expires",
     .example = "{\"id\":\"ci\",\"role\":\"app\",\"expires\":\"2040-01-01T00:00:00Z\"}",
     .answer =
         "{\"id\":\"ci\",\"role\":\"app\",\"token\":\"rft_2c26b46b68ffc68ff99b453c1d30413413422d70\","
         "\"expires\":\"2040-01-01T00:00:00Z\",\"state\":\"done\"}",
     .status = 201, .errors = of_right},
    {RF_HTTP_PUT, "/admin/v1/tokens/{id}", RF_RIGHT_ADMIN, RF_CLASS_SMALL, JSON,
     rf_api_token_import, .exists = rf_api_token_exists, .id = "importToken", .shape = "Changed",
     .spreads = true, .summary = "Add a token of which only the hash is known",
     .text = "It replaces no active token.", .body = "role! sha256! expires",
     .example = "{\"role\":\"monitor\",\"sha256\":\"" SOME_HASH "\"}",
     .answer = "{\"id\":\"ci\",\"state\":\"done\"}", .status = 201, .errors = of_right},
    {RF_HTTP_PUT, "/admin/v1/tokens/{id}/inactive", RF_RIGHT_ADMIN, RF_CLASS_SMALL, JSON,
     rf_api_token_import_inactive, .id = "importInactiveToken", .shape = "Changed", .spreads = true,
     .summary = "Add a token that gives no access until it is activated",
     .text =
         "For `ringfort backup restore`. It replaces an inactive token of this name, and adds none if an active token has this hash. A token that was sent before, and revoked since, is refused.",
     .body = "role! sha256! expires",
     .example = "{\"role\":\"monitor\",\"sha256\":\"" SOME_HASH "\"}",
     .answer = "{\"id\":\"ci\",\"state\":\"done\"}", .status = 201, .errors = of_right},
    {RF_HTTP_POST, "/admin/v1/tokens/{id}/activate", RF_RIGHT_ADMIN, RF_CLASS_SMALL, JSON,
     rf_api_token_activate, .id = "activateToken", .shape = "Changed", .spreads = true,
     .summary = "Activate a restored token", .text = "Its role must be active.",
     .answer = "{\"id\":\"ci\",\"state\":\"done\"}", .errors = of_right},
    {RF_HTTP_DELETE, "/admin/v1/tokens/{id}", RF_RIGHT_ADMIN, RF_CLASS_SMALL, JSON,
     rf_api_token_revoke, .id = "revokeToken", .shape = "Changed", .spreads = true,
     .summary = "Revoke a token, on all nodes", .answer = "{\"id\":\"ci\",\"state\":\"done\"}",
     .errors = of_right},
    {RF_HTTP_GET, "/admin/v1/inventory", RF_RIGHT_BACKUP, RF_CLASS_SMALL, JSON, rf_api_inventory,
     .id = "getInventory", .shape = "Inventory", .summary = "What a backup has beside the items",
     .text =
         "For `ringfort backup`: the definitions of all tables, the roles, and the hashes of the tokens.",
     .answer =
         "{\"cluster\":\"prod\",\"cluster_id\":\"5f0c2d7e91b3a468\",\"time_ms\":1798761600000,"
         "\"partitions\":16,\"owners\":[{\"name\":\"n1\",\"alive\":true}],\"tables\":[],\"roles\":[],\"tokens\":[]}",
     .errors = of_inventory, .audited = true},
    {RF_HTTP_GET, "/admin/v1/tables/{name}/rows", RF_RIGHT_BACKUP, RF_CLASS_SMALL, RAW,
     rf_api_rows_read, .id = "readRows", .summary = "A page of a table's items, as they are stored",
     .text = "For `ringfort backup create`. The pages of a partition have every write that a write "
             "quorum acknowledged before they were read. The format of backups describes them.",
     .query =
         "partition first_token last_token behind_key table_id cluster_id partitions known_ms degraded",
     .errors = of_rows},
    {RF_HTTP_POST, "/admin/v1/tables/{name}/rows", RF_RIGHT_ADMIN, RF_CLASS_ROWS, JSON,
     rf_api_rows_write, .id = "restoreRows", .shape = "RowsStored",
     .summary = "Store items in a table that is being restored",
     .text =
         "For `ringfort backup restore`. The body has up to 2000 encoded items, which keep their "
         "versions. The answer comes when all live replicas have them, and at least a majority.",
     .query = "restore!", .body = RAW, .example = "ROWS", .answer = "{\"stored\":1000}",
     .errors = of_restore},
    {RF_HTTP_GET, "/admin/v1/snapshots", RF_RIGHT_ADMIN, RF_CLASS_SMALL, JSON, rf_api_snapshot_list,
     .id = "listSnapshots", .shape = "SnapshotList", .summary = "Snapshots on this node",
     .answer = "{\"snapshots\":[" SNAPSHOT "]}", .errors = of_query},
    {RF_HTTP_POST, "/admin/v1/snapshots", RF_RIGHT_ADMIN, RF_CLASS_SMALL, JSON,
     rf_api_snapshot_create, .id = "createSnapshot", .shape = "Snapshot",
     .summary = "Make a snapshot of a table on this node", .query = "wait",
     .body = "table:one! name", .example = "{\"table\":\"carts\"}", .answer = SNAPSHOT,
     .status = 202, .errors = of_snapshots},
    {RF_HTTP_GET, "/admin/v1/snapshots/{name}", RF_RIGHT_ADMIN, RF_CLASS_SMALL, JSON,
     rf_api_snapshot_get, .id = "getSnapshot", .shape = "Snapshot",
     .summary = "A snapshot and its progress", .query = "wait", .answer = SNAPSHOT,
     .errors = of_snapshot},
    {RF_HTTP_DELETE, "/admin/v1/snapshots/{name}", RF_RIGHT_ADMIN, RF_CLASS_SMALL, JSON,
     rf_api_snapshot_remove, .id = "removeSnapshot", .shape = "Snapshot",
     .summary = "Remove a snapshot", .query = "wait", .answer = SNAPSHOT, .errors = of_snapshot},

    {RF_HTTP_GET, "/console", RF_RIGHT_NONE, RF_CLASS_SMALL, NULL, rf_api_console,
     .id = "getConsole", .summary = "The web console",
     .text =
         "A page for browsers. It contains no data: it asks the routes above, with the credential of its user."},
    {RF_HTTP_GET, "/console/{file}", RF_RIGHT_NONE, RF_CLASS_SMALL, NULL, rf_api_console,
     .id = "getConsoleFile", .summary = "A script, style sheet or image of the console",
     .errors = of_file},
};
const struct rf_routes rf_routes = {list, sizeof(list) / sizeof(list[0])};
