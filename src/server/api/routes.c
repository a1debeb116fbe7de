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
static const uint8_t query_errors[] = {OF_ITEMS,
                                       RF_BAD_JSON,
                                       RF_UNSUPPORTED_MEDIA,
                                       RF_DATA_CORRUPT,
                                       RF_BAD_INDEX_QUERY,
                                       RF_INDEX_NOT_FOUND,
                                       RF_INDEX_BUILDING,
                                       RF_INDEX_PLUGIN_FAILED,
                                       0};
static const uint8_t feed_errors[] = {
    OF_ITEMS,        RF_BAD_JSON,       RF_NOT_ACCEPTABLE, RF_UNSUPPORTED_MEDIA,
    RF_DATA_CORRUPT, RF_CHANGE_LOG_OFF, RF_LOG_TOO_SHORT,  0};
static const uint8_t log_errors[] = {RF_BAD_QUERY,          RF_TABLE_NOT_FOUND, RF_NODE_NOT_FOUND,
                                     RF_CHANGE_LOG_OFF,     RF_STARTING,        RF_NODE_LEFT,
                                     RF_QUORUM_UNAVAILABLE, RF_PLUGIN_OFF,      0};
static const uint8_t probe_errors[] = {OF_ITEMS, RF_DATA_CORRUPT, 0};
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
static const uint8_t of_indexes[] = {RF_BAD_QUERY, RF_TABLE_NOT_FOUND, 0};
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
static const uint8_t of_log_rows[] = {RF_BAD_QUERY,
                                      RF_STARTING,
                                      RF_NODE_NOT_FOUND,
                                      RF_QUORUM_UNAVAILABLE,
                                      RF_CHANGE_LOG_OFF,
                                      RF_OVERLOADED,
                                      0};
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
#define REPAIR(state, ended, rate_and_eta)                                                         \
    "{\"id\":\"1\",\"state\":\"" state                                                             \
    "\",\"table\":\"carts\",\"full\":false,\"began_at_ms\":1713400000000," ended                   \
    "\"progress\":{\"done\":12,\"total\":256,\"unit\":\"ranges\"}," rate_and_eta ",\"errors\":[]}"
#define JOB REPAIR("running", "", "\"rate\":61,\"eta_seconds\":4")
#define CANCELLED_JOB                                                                              \
    REPAIR("cancelled", "\"ended_at_ms\":1713400002000,", "\"rate\":0,\"eta_seconds\":null")
#define SNAPSHOT_IN(state, done, eta, sizes)                                                       \
    "{\"id\":\"carts-20260131T235959Z\",\"state\":\"" state "\",\"table\":\"carts\","              \
    "\"progress\":{\"done\":" done ",\"total\":16,\"unit\":\"partitions\"},\"rate\":0.0,"          \
    "\"eta_seconds\":" eta ",\"taken_at_ms\":1769903999000," sizes ",\"complete\":true,"           \
    "\"directory\":\"/var/lib/ringfort/snapshots/carts-20260131T235959Z\",\"errors\":[]}"
#define SNAPSHOT SNAPSHOT_IN("done", "16", "0", "\"files\":4,\"bytes\":1048576,\"rows\":9000")
#define NEW_SNAPSHOT SNAPSHOT_IN("running", "0", "null", "\"files\":0,\"bytes\":0,\"rows\":0")
#define REMOVED_SNAPSHOT "{\"id\":\"carts-20260131T235959Z\",\"state\":\"removed\"}"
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
#define COMPACTION_IN(state, rate, eta)                                                            \
    "{\"id\":\"1\",\"state\":\"" state "\",\"began_at_ms\":1713400000000,"                         \
    "\"progress\":{\"done\":4,\"total\":16,\"unit\":\"partitions\"},\"rate\":" rate                \
    ",\"eta_seconds\":" eta ",\"errors\":[]}"
#define COMPACTION COMPACTION_IN("running", "0.5", "24")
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
     .text =
         "In a table with siblings, the response is 300 if the item has several concurrent values.",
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
     .shape = "Written", .summary = "Write an item (the same as POST)", .query = "table w explain",
     .headers = WRITE_HEADERS, .body = "key! key_b64 value! table ttl w timestamp context",
     .example = "{\"key\":\"user:123\",\"value\":\"SGVsbG8=\"}", .answer = WRITTEN, .status = 201,
     .errors = write_errors},
    {RF_HTTP_DELETE, ITEM_PATH, RF_RIGHT_ITEMS, RF_CLASS_ITEM, JSON, rf_api_item_delete,
     .id = "deleteItem", .shape = "Written", .summary = "Delete an item",
     .text = "The response is the same if the key never existed.",
     .query = "key! key_b64 table w timestamp context explain", .headers = WRITE_HEADERS,
     .answer = "{\"deleted\":true,\"timestamp\":1713400000000," VERSION "}",
     .errors = write_errors},
    {RF_HTTP_PATCH, ITEM_PATH, RF_RIGHT_ITEMS, RF_CLASS_ITEM, NULL, rf_api_item_put,
     .id = "patchItem", .summary = "Update an item atomically",
     .text =
         "An atomic read-modify-write, like DynamoDB's `UpdateItem`. The body is a JSON Patch (RFC 6902), which may also use `incr` "
         "(atomic counter), `init` and `absent`; a merge patch (RFC 7396) with `application/merge-patch+json`; or the input of the "
         "`update` function of the table's own plugin. Without a body, only the expiry changes. The response contains the bytes of the "
         "new value, or with `return=number` only the result of the `incr`, and no version. It is 204 when there is no value to return.",
     .query = "key! key_b64 table ttl:update new_ttl return",
     .headers = "If-Match If-None-Match Idempotency-Key", .body = JSON_PATCH, .example = SALE,
     .answer = "{\"stock\":9}", .errors = update_errors},
    {RF_HTTP_GET, RAW_PATH, RF_RIGHT_ITEMS, RF_CLASS_ITEM, RAW, rf_api_raw_get, .id = "getRawItem",
     .summary = "Read an item's value as raw bytes",
     .text = "The response is 304 without a body if the client already has this version. In a "
             "table with siblings, several concurrent values are returned as JSON with status 300.",
     .query = "consistency r wait:change after", .headers = "If-None-Match If-Match",
     .answer = "Hello", .errors = read_errors},
    {RF_HTTP_PUT, RAW_PATH, RF_RIGHT_ITEMS, RF_CLASS_ITEM, JSON, rf_api_raw_put, .id = "putRawItem",
     .shape = "Written", .summary = "Write an item, with the raw value as the body",
     .query = "w ttl explain", .headers = FIRST_HEADERS " Ringfort-TTL Ringfort-Stamp", .body = RAW,
     .example = "Hello", .answer = WRITTEN, .status = 201, .errors = write_errors},
    {RF_HTTP_DELETE, RAW_PATH, RF_RIGHT_ITEMS, RF_CLASS_ITEM, JSON, rf_api_raw_delete,
     .id = "deleteRawItem", .shape = "Written", .summary = "Delete an item",
     .query = "w timestamp explain", .headers = WRITE_HEADERS,
     .answer = "{\"deleted\":true,\"timestamp\":1713400000000," VERSION "}",
     .errors = write_errors},
    {RF_HTTP_PATCH, RAW_PATH, RF_RIGHT_ITEMS, RF_CLASS_ITEM, NULL, rf_api_raw_put,
     .id = "patchRawItem",
     .summary = "Update an item atomically (the same as `PATCH /api/v1/item`)",
     .query = "ttl:update new_ttl return", .headers = "If-Match If-None-Match Idempotency-Key",
     .body = JSON_PATCH, .example = SALE, .answer = "{\"stock\":9}", .errors = update_errors},
    {RF_HTTP_GET, "/api/v1/tables/{table}/items", RF_RIGHT_ITEMS, RF_CLASS_ITEM, NULL, rf_api_list,
     .id = "listItems", .shape = "ItemPage",
     .summary = "List the items of a table: a scan or range query, with pagination",
     .text =
         "In a table with `key_groups`, a listing within one group is a range query, like DynamoDB's `Query`: it is sorted by "
         "the keys' bytes, reads only what it returns, and has `ordered`. Any other listing is a table scan in no meaningful "
         "order, and rejects `start`, `end` and `reverse`. While more items remain, the response has a `cursor` for the next page, "
         "which never expires and is valid on all nodes. An item that exists throughout the listing is returned once; an item "
         "that is created meanwhile may be missing. A page may have fewer items than `limit`, or none. With `Accept: "
         "application/x-ndjson`, each line is an item, and the last line has the cursor. With `wait` (long polling), all items must "
         "fit on one page, which then has a `version`. An ordered listing with a `limit` instead waits for a change of its first page.",
     .query = "limit cursor prefix start end reverse values consistency:listing wait:change after",
     .answer = "{\"items\":[{\"key\":\"user:123\",\"timestamp\":1713400000000," VERSION
               "}],\"cursor\":\"0403a1b2c3d4e5f60718\"}",
     .errors = list_errors},
    {RF_HTTP_POST, "/api/v1/tables/{table}/indexes/{index}/query", RF_RIGHT_ITEMS, RF_CLASS_ITEM,
     JSON, rf_api_index_query, .id = "queryIndex", .shape = "QueryPage",
     .summary = "Query a secondary index, with pagination",
     .text =
         "Like DynamoDB's `Query` on a secondary index, but strongly consistent by default. Items are sorted by the indexed "
         "fields, and then by key. While more items may remain, the response has a `cursor`: send it with the same query to get "
         "the next page. A page may have fewer items than `limit`, or none, and pages are not a snapshot.",
     .body = "where limit cursor:query reverse:query values group group_b64 consistency:query",
     .example = "{\"where\":{\"/status\":\"open\"},\"limit\":20}",
     .answer = "{\"items\":[{\"key\":\"order:123\",\"timestamp\":1713400000000," VERSION
               "}],\"cursor\":\"AZ8qT3wBb3BlbgAB\"}",
     .errors = query_errors, .only_reads = true},
    {RF_HTTP_POST, "/api/v1/tables/{table}/changes", RF_RIGHT_ITEMS, RF_CLASS_ROWS, NULL,
     rf_api_changes, .id = "readChanges", .shape = "ChangePage",
     .summary = "Read a table's change feed (change data capture, CDC)",
     .text =
         "The counterpart of DynamoDB Streams. Repeat the request with the `cursor` of each response, on any node. With "
         "`Accept: application/x-ndjson`, each line is a change, and the last line can be sent as the next request body.",
     .query = "prefix:log wait:feed", .body = "cursor:feed prefix:log wait:feed",
     .example = "{\"prefix\":\"user:\"}",
     .answer =
         "{\"changes\":[{\"listing\":\"begin\"}],\"cursor\":\"1eyJ0YWJsZSI6IiJ9\",\"time\":0,\"in_listing\":true,\"caught_up\":false,"
         "\"source\":\"5c83aa0000b7e11d6ce5b2d6b0a0f1c3\"}",
     .errors = feed_errors, .only_reads = true},
    {RF_HTTP_GET, "/api/v1/tables/{table}/log", RF_RIGHT_ITEMS, RF_CLASS_ITEM, JSON, rf_api_log,
     .id = "readLog", .shape = "LogPage",
     .summary = "Read one node's change log: the keys that it has written since a position",
     .text =
         "The nodes build the change feed from these logs. A key may appear several times and in the "
         "logs of several nodes; read the key to get its value. A page may be empty before `at_end`. If "
         "`gap` is true, some keys are lost from the log, and a full listing of the table is needed.",
     .query = "member position newer_than prefix:log",
     .answer =
         "{\"changes\":[{\"key\":\"user:123\"," VERSION
         "}],\"position\":\"AQCNxJ1eT2a0OwCBgICAEJAgA_Ke7Wo\",\"at_end\":true,"
         "\"gap\":false,\"time\":1713400000000,\"horizon\":1712535999500,\"member_id\":\"5c83aa0000b7e11d\","
         "\"table_id\":\"6ce5b2d6b0a0f1c3\"}",
     .errors = log_errors},
    {RF_HTTP_POST, "/api/v1/batch", RF_RIGHT_ITEMS, RF_CLASS_ITEM, JSON, rf_api_batch,
     .id = "batch", .shape = "BatchAnswer",
     .summary = "Batch: up to 1,000 reads, writes and deletes in one request",
     .text =
         "Like DynamoDB's `BatchGetItem` and `BatchWriteItem`, a batch is not a transaction: an operation that fails "
         "does not stop the others. Each operation has the fields of a single request, and `op`: `put`, `get` or `delete`. "
         "The results are in the same order, each with the status and body of that single request. Operations on the "
         "same item run in order, and all others run concurrently. `siblings` is true if an operation ran in a table "
         "that keeps siblings or merges values; in such a table, a batch that may be retried needs an idempotency key. "
         "A rate limit admits or throttles the batch as a whole. Retry it only unchanged, because an operation's position is part of its idempotency key.",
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
     .summary = "Get the token ring: the nodes, their tokens, and the replicas",
     .text =
         "For token-aware routing: a client can send each request to a replica of the key. With `table`, the response has the "
         "table's `replicas` and `conflict_plugin`, and its `key_groups` if it has any. In that case only a key's group is hashed.",
     .query = "table:one",
     .answer = "{\"digest\":\"6ce5b2d6b0a0f1c3\",\"hash_seed\":\"0000000000000000\",\"hash\":"
               "\"xxh3-64\",\"nodes\":[],\"tokens\":[]}",
     .errors = of_table},
    {RF_HTTP_GET, "/api/v1/probe", RF_RIGHT_ITEMS, RF_CLASS_SMALL, JSON, rf_api_probe,
     .id = "probeQuorum", .shape = "QuorumProbe",
     .summary = "Test whether this node can reach a quorum",
     .text =
         "For a client's circuit breaker. The node performs a strong read of a missing key, which fails as soon as the node is partitioned from its "
         "peers. Any role that may use the table can call it, whatever its key prefixes, and it is not audited.",
     .query = "table", .answer = "{\"node\":\"n1\",\"region\":\"main\"}", .errors = probe_errors},

    /* Load balancers look at the status only, and accept what they like (S15). */
    {RF_HTTP_GET, "/health/live", RF_RIGHT_NONE, RF_CLASS_SMALL, NULL, rf_api_health_live,
     .id = "checkLive", .shape = "Probe", .summary = "Liveness probe: is the process running?",
     .answer = "{\"status\":\"live\"}"},
    {RF_HTTP_GET, "/health/ready", RF_RIGHT_NONE, RF_CLASS_SMALL, NULL, rf_api_health_ready,
     .id = "checkReady", .shape = "Probe",
     .summary = "Readiness probe: should this node receive requests?",
     .text =
         "If not, the response is 503 with the reason. A node that lacks its data is not ready (`rebuilding`) until it has "
         "streamed the data from the other replicas. That may take hours, so do not restart a node because it is not ready.",
     .answer = "{\"status\":\"ready\"}"},
    {RF_HTTP_GET, "/health/cluster", RF_RIGHT_NONE, RF_CLASS_SMALL, NULL, rf_api_health_cluster,
     .id = "checkCluster", .shape = "Probe",
     .summary = "Cluster health check: would requests of this kind succeed for all keys?",
     .text = "If not, the response is 503 with the reason.", .query = "for!",
     .answer = "{\"status\":\"ok\"}", .errors = of_query},
    {RF_HTTP_GET, "/metrics", RF_RIGHT_MONITOR, RF_CLASS_SMALL, "text/plain", rf_api_metrics,
     .id = "getMetrics", .summary = "Metrics for Prometheus",
     .answer = "ringfort_uptime_seconds 86400\n"},
    {RF_HTTP_GET, "/openapi.json", RF_RIGHT_NONE, RF_CLASS_SMALL, JSON, rf_api_openapi,
     .id = "getOpenapi", .shape = "object", .summary = "This reference as an OpenAPI document",
     .answer = "{\"openapi\":\"3.1.0\"}"},

    {RF_HTTP_GET, "/admin/v1/status", RF_RIGHT_MONITOR, RF_CLASS_SMALL, JSON, rf_api_status,
     .id = "getStatus", .shape = "Status",
     .summary = "Get the status of this node and its view of the cluster",
     .answer = "{\"node\":\"n1\",\"release\":\"0.2.0\",\"state\":\"ready\",\"health\":" HEALTH
               ",\"scrub\":{\"ended_ms\":1713400000000}}"},
    {RF_HTTP_GET, "/admin/v1/health", RF_RIGHT_MONITOR, RF_CLASS_SMALL, JSON, rf_api_health_verdict,
     .id = "getHealth", .shape = "Health", .summary = "Get the health of the whole cluster",
     .text = "The status is 200 for every `verdict`: `healthy`, `degraded` or `unavailable`. "
             "The numbers in `affected_tables` are fractions of the table's keys, from 0 to 1.",
     .answer = HEALTH},
    {RF_HTTP_GET, "/admin/v1/can-stop", RF_RIGHT_MONITOR, RF_CLASS_SMALL, JSON, rf_api_can_stop,
     .id = "checkStop", .shape = "StopCheck",
     .summary = "Check whether nodes can be stopped without any key losing its quorum",
     .text = "Name nodes, racks or regions. The status is 200 whether `can_stop` is true or "
             "false. The node queries all other nodes, so do not use this route for monitoring.",
     .query = "nodes racks regions ignore_tables",
     .answer =
         "{\"nodes\":[\"n2\"],\"affected_tables\":[{\"name\":\"default\",\"strong\":1,\"write\":1}],"
         "\"obstacles\":[{\"node\":\"n3\",\"text\":\"is down\"}],\"warnings\":[],\"can_stop\":false}",
     .errors = of_stop},
    {RF_HTTP_GET, "/admin/v1/history", RF_RIGHT_MONITOR, RF_CLASS_SMALL, JSON, rf_api_history,
     .id = "getHistory", .shape = "History",
     .summary = "Get the load of the cluster over the last hour",
     .text =
         "Each list has one value for each time in `at_ms`, or null where the value is unknown. Rates are summed "
         "over the nodes; the other values are the maximum over the nodes. The history begins when this node starts.",
     .answer = HISTORY},
    {RF_HTTP_GET, "/admin/v1/slow-requests", RF_RIGHT_MONITOR, RF_CLASS_SMALL, JSON,
     rf_api_slow_requests, .id = "listSlowRequests", .shape = "SlowRequestList",
     .summary = "List the latest slow requests of all nodes",
     .text =
         "The slow query log: the newest 100 requests for items, syncs of the write-ahead log and stalls of a node that took at least "
         "`log.slow_request`. The node queries all other nodes, and lists those that did not respond in `unreachable`.",
     .query = "this_node",
     .answer =
         "{\"requests\":[{\"at_ms\":1769903999000,\"node\":\"n1\",\"operation\":\"putRawItem\",\"table\":\"carts\",\"status\":201,"
         "\"duration_us\":1402100,\"queue_us\":80,\"disk_us\":1900,\"replica_us\":1400100,\"replica\":\"n3\","
         "\"request\":\"4bf92f3577b34da6a3ce929d0e0e4736\",\"left_out\":0}],\"unreachable\":[]}"},
    {RF_HTTP_GET, "/admin/v1/nodes", RF_RIGHT_MONITOR, RF_CLASS_SMALL, JSON, rf_api_node_list,
     .id = "listNodes", .shape = "NodeList",
     .summary = "List the nodes of the cluster, as this node sees them",
     .text =
         "A node that is down has no `figures` (its load metrics). Rates and latencies are measured over five "
         "seconds, and the latencies are null if there was no request. `cpu` is the number of CPUs in use.",
     .answer = "{\"nodes\":[" NODE "]}"},
    {RF_HTTP_GET, "/admin/v1/nodes/{name}", RF_RIGHT_MONITOR, RF_CLASS_SMALL, JSON, rf_api_node_get,
     .id = "getNode", .shape = "Node", .summary = "Get one node, as this node sees it",
     .answer = NODE, .errors = of_node},
    {RF_HTTP_GET, "/admin/v1/nodes/{name}/history", RF_RIGHT_MONITOR, RF_CLASS_SMALL, JSON,
     rf_api_node_history, .id = "getNodeHistory", .shape = "History",
     .summary = "Get the load of one node over the last hour", .answer = HISTORY,
     .errors = of_node},
    {RF_HTTP_GET, "/admin/v1/plugins", RF_RIGHT_MONITOR, RF_CLASS_SMALL, JSON, rf_api_plugin_list,
     .id = "listPlugins", .shape = "PluginList",
     .summary =
         "List this node's plugins with their failures, and the plugin versions on all nodes",
     .answer =
         "{\"plugins_fenced\":true,\"plugins\":[{\"name\":\"conflict-lww\",\"version\":\"1.0.0\",\"tables\":[{\"table\":\"default\",\"failures\":0}]}]}"},
    {RF_HTTP_GET, "/admin/v1/hints", RF_RIGHT_MONITOR, RF_CLASS_SMALL, JSON, rf_api_hints,
     .id = "getHints", .shape = "Hints",
     .summary = "Get the hinted handoff statistics of this node",
     .text =
         "Hints are writes that this node stores for unreachable replicas. `bytes` is their size "
         "in memory and on disk; delivered hints take space until the next compaction. The other "
         "numbers count from the start of the node, like the metrics `ringfort_hints_…_total`.",
     .answer =
         "{\"window_ms\":10800000,\"bytes\":4096,\"sent\":12,\"stored\":12,\"dropped\":0,\"replayed\":10,\"expired\":0,\"failed\":0,\"damaged\":0}"},
    {RF_HTTP_GET, "/admin/v1/ring", RF_RIGHT_MONITOR, RF_CLASS_SMALL, JSON, rf_api_ring,
     .id = "getAdminRing", .shape = "Ring",
     .summary = "Get the token ring (the same as `/api/v1/ring`)", .query = "table:one",
     .answer = "{\"digest\":\"6ce5b2d6b0a0f1c3\",\"nodes\":[],\"tokens\":[]}", .errors = of_table},
    {RF_HTTP_GET, "/admin/v1/ring/locate", RF_RIGHT_ADMIN, RF_CLASS_SMALL, JSON, rf_api_locate,
     .id = "locateKey", .shape = "Location",
     .summary = "Find the replicas of a key, like `nodetool getendpoints`",
     .query = "key! key_b64 table",
     .answer =
         "{\"table\":\"default\",\"token\":\"8a1f0c55d2e97b64\",\"replicas\":[{\"node\":"
         "\"n2\",\"region\":\"main\",\"rack\":\"r1\",\"client\":\"10.0.0.2:7443\",\"alive\":true}]}",
     .errors = of_table},
    {RF_HTTP_GET, "/admin/v1/events", RF_RIGHT_ADMIN, RF_CLASS_SMALL, RF_EVENTS_MEDIA,
     rf_events_begin, .id = "followEvents",
     .summary = "Stream this node's log as server-sent events",
     .text =
         "Each event is a log line of level info or above, regardless of `log.level`. The node keeps the last 256 "
         "events, and a client that falls further behind gets an event of the type `missed`. Of consecutive "
         "`request_failed` lines with the same code, only the 1st, 2nd, 4th, 8th and so on become events. The stream "
         "ends when the node stops, or when any client loses a permission. Reconnect with `Last-Event-ID` to resume.",
     .headers = "Last-Event-ID",
     .answer =
         "id: 1713400000000007\ndata: time=2024-04-18T00:26:40.000Z level=info node=n1 event=compaction_ended id=1 state=done\n",
     .audited = true},
    {RF_HTTP_POST, "/admin/v1/log-level", RF_RIGHT_ADMIN, RF_CLASS_SMALL, JSON, rf_api_log_level,
     .id = "setLogLevel", .shape = "LogLevel", .summary = "Set the log level of this node",
     .text = "The level applies until the next reload or restart.", .body = "level!",
     .example = "{\"level\":\"debug\"}", .answer = "{\"level\":\"debug\",\"before\":\"info\"}",
     .errors = of_level},
    {RF_HTTP_POST, "/admin/v1/drain", RF_RIGHT_ADMIN, RF_CLASS_SMALL, JSON, rf_api_drain,
     .id = "drain", .shape = "State",
     .summary = "Drain this node: a graceful shutdown without failed requests, as on SIGTERM",
     .text =
         "The node reports that it is not ready for `limits.drain_delay`. Then it finishes its requests, "
         "flushes its memtables to disk and exits. It remains a member of the cluster, and keeps its data.",
     .answer = "{\"state\":\"draining\"}", .status = 202, .errors = of_query},
    {RF_HTTP_GET, "/admin/v1/config", RF_RIGHT_ADMIN, RF_CLASS_SMALL, JSON, rf_api_config,
     .id = "getConfig", .shape = "Configuration",
     .summary = "Get the effective configuration of this node",
     .text =
         "Defaults are included, and unset settings are omitted. For keys and access tokens, only the paths of the files are returned.",
     .answer =
         "{\"file\":\"/etc/ringfort/ringfort.yaml\",\"settings\":{\"node.name\":\"n1\",\"limits.max_value\":\"8MiB\",\"limits.max_connections\":10000}}",
     .errors = of_query},
    {RF_HTTP_POST, "/admin/v1/config/reload", RF_RIGHT_ADMIN, RF_CLASS_SMALL, JSON, rf_api_reload,
     .id = "reloadConfig", .shape = "Reload", .summary = "Reload the configuration, as on SIGHUP",
     .text = "The response is 422 if a file is not valid. The field `problems` then "
             "lists every error, and the previous settings from that file stay in effect.",
     .query = "wait", .answer = "{\"reloaded\":[\"log.level\"],\"restart_needed\":[]}",
     .errors = of_reload},
    {RF_HTTP_POST, "/admin/v1/clock/accept", RF_RIGHT_ADMIN, RF_CLASS_SMALL, JSON,
     rf_api_clock_accept, .id = "acceptClock", .shape = "ClockAnswer",
     .summary = "Let this node timestamp writes although its clock appears skewed", .query = "wait",
     .answer = "{\"clock\":{\"state\":\"right\",\"ahead_ms\":0,\"versions_ahead\":0}}",
     .errors = of_query},
    {RF_HTTP_POST, "/admin/v1/plugins/enable", RF_RIGHT_ADMIN, RF_CLASS_SMALL, JSON,
     rf_api_plugin_enable, .id = "enablePlugin", .shape = "PluginsEnabled",
     .summary = "Enable a plugin that was disabled after failures", .query = "plugin! table:all",
     .answer = "{\"enabled\":1}", .errors = of_plugin},
    {RF_HTTP_POST, "/admin/v1/plugins/reload", RF_RIGHT_ADMIN, RF_CLASS_SMALL, JSON,
     rf_api_plugin_reload, .id = "reloadPlugin", .shape = "PluginReload",
     .summary = "Reload a conflict, compaction or placement plugin on all nodes",
     .text =
         "Every live node checks the file in its `plugins.dir`. The new version is loaded only if all of them "
         "have the same file and accept it. If a placement plugin chooses different replicas, nothing changes, "
         "and the response is a rebalancing plan. With `commit`, the first table of the plan begins to move. "
         "When `GET /admin/v1/plan` shows that it has finished, send the request again, until `state` is `done`.",
     .query = "plugin! commit this_node",
     .answer =
         "{\"plugin\":\"largest\",\"version\":\"1.1.0\",\"content_hash\":\"5c1d0e7a9b3f2a41\",\"state\":\"done\",\"nodes\":[{\"node\":\"n1\",\"result\":\"reloaded\"}]}",
     .errors = of_version},
    {RF_HTTP_POST, "/admin/v1/flush", RF_RIGHT_ADMIN, RF_CLASS_SMALL, JSON, rf_api_flush,
     .id = "flush", .shape = "State",
     .summary = "Flush this node's memtables to SSTables or storage engines, like `nodetool flush`",
     .text = "The response is always sent after the flush has finished.", .query = "wait",
     .answer = "{\"state\":\"done\"}", .errors = of_work},
    {RF_HTTP_GET, "/admin/v1/compactions", RF_RIGHT_ADMIN, RF_CLASS_SMALL, JSON,
     rf_api_compaction_list, .id = "listCompactions", .shape = "CompactionList",
     .summary = "List the last 16 manual compactions of this node, newest first",
     .answer = "{\"compactions\":[" COMPACTION "]}", .errors = of_query},
    {RF_HTTP_POST, "/admin/v1/compactions", RF_RIGHT_ADMIN, RF_CLASS_SMALL, JSON,
     rf_api_compaction_start, .id = "startCompaction", .shape = "Compaction",
     .summary = "Start a major compaction of all SSTables on this node, like `nodetool compact`",
     .text = "Only one such job runs at a time. The `Location` header has the path of the job.",
     .query = "wait", .answer = COMPACTION, .status = 202, .errors = of_compactions},
    {RF_HTTP_GET, "/admin/v1/compactions/{id}", RF_RIGHT_ADMIN, RF_CLASS_SMALL, JSON,
     rf_api_compaction_get, .id = "getCompaction", .shape = "Compaction",
     .summary = "Get a compaction and its progress", .query = "wait", .answer = COMPACTION,
     .errors = of_compaction},
    {RF_HTTP_DELETE, "/admin/v1/compactions/{id}", RF_RIGHT_ADMIN, RF_CLASS_SMALL, JSON,
     rf_api_compaction_cancel, .id = "cancelCompaction", .shape = "Compaction",
     .summary = "Cancel a compaction",
     .text = "SSTable merges that have already started run to completion.", .query = "wait",
     .answer = COMPACTION_IN("cancelled", "0.0", "0"), .errors = of_compaction},
    {RF_HTTP_GET, "/admin/v1/repairs", RF_RIGHT_ADMIN, RF_CLASS_SMALL, JSON, rf_api_repair_list,
     .id = "listRepairs", .shape = "RepairList",
     .summary = "List this node's repairs and the state of anti-entropy with each other replica",
     .answer = "{\"state\":\"on\",\"comparisons\":[],\"repairs\":[]}", .errors = of_query},
    {RF_HTTP_POST, "/admin/v1/repairs", RF_RIGHT_ADMIN, RF_CLASS_SMALL, JSON, rf_api_repair_start,
     .id = "startRepair", .shape = "Repair",
     .summary = "Start an anti-entropy repair of this node's data now, like `nodetool repair`",
     .query = "wait", .body = "table:all full accept_loss discard_engine",
     .example = "{\"table\":\"carts\"}", .answer = JOB, .status = 202, .errors = of_repairs},
    {RF_HTTP_POST, "/admin/v1/repairs/pause", RF_RIGHT_ADMIN, RF_CLASS_SMALL, JSON,
     rf_api_repair_pause, .id = "pauseRepairs", .shape = "RepairList",
     .summary = "Pause anti-entropy repair until it is resumed",
     .answer = "{\"state\":\"paused\",\"comparisons\":[],\"repairs\":[]}", .errors = of_query},
    {RF_HTTP_POST, "/admin/v1/repairs/resume", RF_RIGHT_ADMIN, RF_CLASS_SMALL, JSON,
     rf_api_repair_resume, .id = "resumeRepairs", .shape = "RepairList",
     .summary = "Resume anti-entropy repair",
     .answer = "{\"state\":\"on\",\"comparisons\":[],\"repairs\":[]}", .errors = of_query},
    {RF_HTTP_GET, "/admin/v1/repairs/{id}", RF_RIGHT_ADMIN, RF_CLASS_SMALL, JSON, rf_api_repair_get,
     .id = "getRepair", .shape = "Repair", .summary = "Get a repair and its progress",
     .query = "wait", .answer = JOB, .errors = of_repair},
    {RF_HTTP_DELETE, "/admin/v1/repairs/{id}", RF_RIGHT_ADMIN, RF_CLASS_SMALL, JSON,
     rf_api_repair_cancel, .id = "cancelRepair", .shape = "Repair", .summary = "Cancel a repair",
     .text = "Token ranges that it has already repaired stay repaired.", .query = "wait",
     .answer = CANCELLED_JOB, .errors = of_repair},
    {RF_HTTP_GET, "/admin/v1/plan", RF_RIGHT_ADMIN, RF_CLASS_SMALL, JSON, rf_api_plan_get,
     .id = "getPlan", .shape = "Plan",
     .summary =
         "Get the planned topology changes, the data that they would move, and the progress of rebalancing",
     .answer = PLANNED, .errors = of_plan},
    {RF_HTTP_POST, "/admin/v1/plan", RF_RIGHT_ADMIN, RF_CLASS_SMALL, JSON, rf_api_plan_add,
     .id = "addToPlan", .shape = "Plan",
     .summary = "Plan topology changes: add, remove or replace nodes",
     .text = "No data moves until the plan is committed.", .body = "join leave replace",
     .example = "{\"join\":[\"n4\"],\"replace\":[{\"node\":\"n3\",\"by\":\"n5\"}]}",
     .answer = PLANNED, .errors = of_plan},
    {RF_HTTP_DELETE, "/admin/v1/plan", RF_RIGHT_ADMIN, RF_CLASS_SMALL, JSON, rf_api_plan_cancel,
     .id = "cancelPlan", .shape = "Plan",
     .summary = "Cancel the topology changes in progress, or if there are none, the planned ones",
     .answer = PLAN("3", "idle", ""), .errors = of_plan},
    {RF_HTTP_POST, "/admin/v1/plan/commit", RF_RIGHT_ADMIN, RF_CLASS_SMALL, JSON,
     rf_api_plan_commit, .id = "commitPlan", .shape = "Plan",
     .summary = "Commit the plan and start rebalancing", .query = "wait",
     .answer = PLAN("4", "moving", JOINS), .status = 202, .errors = of_plan},
    {RF_HTTP_POST, "/admin/v1/plan/recover", RF_RIGHT_ADMIN, RF_CLASS_SMALL, JSON,
     rf_api_plan_recover, .id = "recoverCluster", .shape = "Plan",
     .summary = "Recover a cluster that has lost the majority of its nodes",
     .text =
         "Use this only if those nodes are permanently lost. The body names the surviving nodes.",
     .body = "survivors!", .example = "{\"survivors\":[\"n1\",\"n2\"]}",
     .answer = PLAN("5", "idle", ""), .errors = of_plan},
    {RF_HTTP_DELETE, "/admin/v1/regions/{name}", RF_RIGHT_ADMIN, RF_CLASS_SMALL, JSON,
     rf_api_region_give_up, .id = "giveUpRegion", .shape = "Plan",
     .summary = "Remove a region that is permanently lost",
     .text =
         "All its nodes are removed immediately, and the writes that only they have are lost. The nodes must be shut down.",
     .answer = PLAN("6", "idle", ""), .errors = of_plan},
    {RF_HTTP_POST, "/admin/v1/decommission", RF_RIGHT_ADMIN, RF_CLASS_SMALL, JSON,
     rf_api_decommission, .id = "decommission", .shape = "Plan",
     .summary = "Decommission this node: it hands over its data and leaves the cluster",
     .query = "wait", .answer = PLAN("4", "moving", "{\"node\":\"n2\",\"change\":\"leave\"}"),
     .status = 202, .errors = of_plan},
    {RF_HTTP_GET, "/admin/v1/tables", RF_RIGHT_ADMIN, RF_CLASS_SMALL, JSON, rf_api_table_list,
     .id = "listTables", .shape = "TableList", .summary = "List all tables",
     .answer = "{\"tables\":[{\"name\":\"default\"}]}"},
    {RF_HTTP_GET, "/admin/v1/tables/{name}", RF_RIGHT_ADMIN, RF_CLASS_SMALL, JSON, rf_api_table_get,
     .id = "getTable", .shape = "Table", .summary = "Get a table and its definition",
     .answer = "{\"name\":\"carts\"}", .errors = of_definition},
    {RF_HTTP_GET, "/admin/v1/tables/{name}/stats", RF_RIGHT_MONITOR, RF_CLASS_SMALL, JSON,
     rf_api_table_stats, .id = "getTableStats", .shape = "TableStats",
     .summary = "Get a table's statistics on this node, like `nodetool tablestats`",
     .text = "An item is counted once for each SSTable and memtable that contains it.",
     .answer =
         "{\"name\":\"carts\",\"files\":16,\"file_bytes\":1048576,\"file_rows\":9000,\"file_tombstones\":40,\"memtable_bytes\":65536,\"memtable_rows\":120}",
     .errors = of_stats},
    {RF_HTTP_GET, "/admin/v1/tables/{name}/indexes", RF_RIGHT_MONITOR, RF_CLASS_SMALL, JSON,
     rf_api_table_indexes, .id = "listIndexStates", .shape = "IndexStateList",
     .summary = "Get the state of a table's secondary indexes on all nodes",
     .text =
         "The node queries all other nodes, and lists those that did not respond in `unreachable`.",
     .query = "this_node",
     .answer =
         "{\"indexes\":[{\"name\":\"by_total\",\"node\":\"n1\",\"state\":\"building\",\"rows\":9000,\"unindexed_rows\":1200}],\"unreachable\":[]}",
     .errors = of_indexes},
    {RF_HTTP_PUT, "/admin/v1/tables/{name}", RF_RIGHT_ADMIN, RF_CLASS_SMALL, JSON, rf_api_table_put,
     .exists = rf_api_table_exists, .id = "applyTable", .shape = "Changed", .spreads = true,
     .summary = "Create or alter a table",
     .text = "The body is a table definition, as in a table definition file. The "
             "response is 202 if some nodes have not received the change yet.",
     .body = "application/yaml", .example = "version: 1\ntable: carts\n",
     .answer = "{\"name\":\"carts\",\"state\":\"done\"}", .errors = of_definition},
    {RF_HTTP_POST, "/admin/v1/tables/{name}/check", RF_RIGHT_ADMIN, RF_CLASS_SMALL, JSON,
     rf_api_table_check, .id = "checkTable", .shape = "Changed",
     .summary = "Validate a table definition without applying it",
     .text = "The request fails in the same way as a PUT of this body would.",
     .body = "application/yaml", .example = "version: 1\ntable: carts\n",
     .answer = "{\"name\":\"carts\",\"state\":\"checked\"}", .errors = of_definition},
    {RF_HTTP_DELETE, "/admin/v1/tables/{name}", RF_RIGHT_ADMIN, RF_CLASS_SMALL, JSON,
     rf_api_table_drop, .id = "dropTable", .shape = "Changed", .spreads = true,
     .summary = "Drop a table with all its items",
     .answer = "{\"name\":\"carts\",\"state\":\"done\"}", .errors = of_definition},
    {RF_HTTP_GET, "/admin/v1/roles", RF_RIGHT_ADMIN, RF_CLASS_SMALL, JSON, rf_api_role_list,
     .id = "listRoles", .shape = "RoleList",
     .summary = "List the roles and their permissions (role-based access control)",
     .text = "The roles `admin` and `monitor` are built in, and are not listed.",
     .answer = "{\"roles\":[{\"name\":\"app\"," ROLE ",\"source\":\"cluster\"}]}", .audited = true},
    {RF_HTTP_PUT, "/admin/v1/roles/{name}", RF_RIGHT_ADMIN, RF_CLASS_SMALL, JSON, rf_api_role_set,
     .exists = rf_api_role_exists, .id = "setRole", .shape = "Role", .spreads = true,
     .summary = "Create or change a role", .body = "tables! prefixes allow! requests_per_second",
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
     .summary = "Remove a role that no access token uses",
     .answer = "{\"name\":\"app\",\"state\":\"done\"}", .errors = of_right},
    {RF_HTTP_GET, "/admin/v1/tokens", RF_RIGHT_ADMIN, RF_CLASS_SMALL, JSON, rf_api_token_list,
     .id = "listTokens", .shape = "TokenList",
     .summary = "List the access tokens, without their secrets",
     .answer = "{\"tokens\":[{\"id\":\"ci\",\"role\":\"app\",\"source\":\"cluster\"}]}",
     .audited = true},
    {RF_HTTP_POST, "/admin/v1/tokens", RF_RIGHT_ADMIN, RF_CLASS_SMALL, JSON, rf_api_token_create,
     .id = "createToken", .shape = "NewToken", .spreads = true,
     .summary = "Create an access token for a role",
     .text = "Only this response contains the token, because the cluster stores only its hash.",
     .body = "id! role! expires",
     .example = "{\"id\":\"ci\",\"role\":\"app\",\"expires\":\"2040-01-01T00:00:00Z\"}",
     .answer =
         "{\"id\":\"ci\",\"role\":\"app\",\"token\":\"rft_2c26b46b68ffc68ff99b453c1d30413413422d70\","
         "\"expires\":\"2040-01-01T00:00:00Z\",\"state\":\"done\"}",
     .status = 201, .errors = of_right},
    {RF_HTTP_PUT, "/admin/v1/tokens/{id}", RF_RIGHT_ADMIN, RF_CLASS_SMALL, JSON,
     rf_api_token_import, .exists = rf_api_token_exists, .id = "importToken", .shape = "Changed",
     .spreads = true, .summary = "Import an access token by its hash",
     .text = "The request never replaces an active token.", .body = "role! sha256! expires",
     .example = "{\"role\":\"monitor\",\"sha256\":\"" SOME_HASH "\"}",
     .answer = "{\"id\":\"ci\",\"state\":\"done\"}", .status = 201, .errors = of_right},
    {RF_HTTP_PUT, "/admin/v1/tokens/{id}/inactive", RF_RIGHT_ADMIN, RF_CLASS_SMALL, JSON,
     rf_api_token_import_inactive, .id = "importInactiveToken", .shape = "Changed", .spreads = true,
     .summary = "Add a token that gives no access until it is activated",
     .text =
         "For `ringfort backup restore`. It replaces an inactive token of this name, and adds none if an "
         "active token has this hash. A token that was imported before and has since been revoked is rejected.",
     .body = "role! sha256! expires",
     .example = "{\"role\":\"monitor\",\"sha256\":\"" SOME_HASH "\"}",
     .answer = "{\"id\":\"ci\",\"state\":\"done\"}", .status = 201, .errors = of_right},
    {RF_HTTP_POST, "/admin/v1/tokens/{id}/activate", RF_RIGHT_ADMIN, RF_CLASS_SMALL, JSON,
     rf_api_token_activate, .id = "activateToken", .shape = "Changed", .spreads = true,
     .summary = "Activate a restored token", .text = "Its role must be active.",
     .answer = "{\"id\":\"ci\",\"state\":\"done\"}", .errors = of_right},
    {RF_HTTP_POST, "/admin/v1/tokens/{id}/rotate", RF_RIGHT_ADMIN, RF_CLASS_SMALL, JSON,
     rf_api_token_rotate, .id = "rotateToken", .shape = "NewToken", .spreads = true,
     .summary = "Give an access token a new secret",
     .text =
         "The token keeps its id, its role and its idempotency keys. The previous secret works until the grace period ends. "
         "The response is 409 while a node runs release 0.4.0, and during a grace period unless the request has `redo` or a `grace_seconds` of 0.",
     .body = "grace_seconds expires:rotated redo", .example = "{\"grace_seconds\":3600}",
     .answer =
         "{\"id\":\"ci\",\"role\":\"app\",\"token\":\"rft_2c26b46b68ffc68ff99b453c1d30413413422d70\","
         "\"previous_expires\":\"2027-01-01T01:00:00Z\",\"state\":\"done\"}",
     .errors = of_right},
    {RF_HTTP_DELETE, "/admin/v1/tokens/{id}", RF_RIGHT_ADMIN, RF_CLASS_SMALL, JSON,
     rf_api_token_revoke, .id = "revokeToken", .shape = "Changed", .spreads = true,
     .summary = "Revoke an access token on all nodes",
     .answer = "{\"id\":\"ci\",\"state\":\"done\"}", .errors = of_right},
    {RF_HTTP_GET, "/admin/v1/certificates", RF_RIGHT_ADMIN, RF_CLASS_SMALL, JSON,
     rf_api_certificates, .id = "getCertificates", .shape = "Certificates",
     .summary = "List the certificate authorities that this node trusts, and what depends on each",
     .text = "For `ringfort cert status`, which shows when the next step of a CA rotation is safe.",
     .answer =
         "{\"authorities\":[{\"name\":\"Ringfort CA (prod)\",\"key_id\":\"5f0c2d7e91b3a468\",\"signs_node\":true,"
         "\"accepts\":true,\"node_connections\":4,\"client_connections\":1,\"clients\":[\"shop-1\"]}]}",
     .errors = of_query},
    {RF_HTTP_GET, "/admin/v1/inventory", RF_RIGHT_BACKUP, RF_CLASS_SMALL, JSON, rf_api_inventory,
     .id = "getInventory", .shape = "Inventory",
     .summary = "Get the cluster metadata that a backup stores in addition to the items",
     .text =
         "For `ringfort backup`: the definitions of all tables, the roles, and the hashes of the tokens.",
     .answer =
         "{\"cluster\":\"prod\",\"cluster_id\":\"5f0c2d7e91b3a468\",\"time_ms\":1798761600000,"
         "\"partitions\":16,\"owners\":[{\"name\":\"n1\",\"alive\":true}],\"tables\":[],\"roles\":[],\"tokens\":[]}",
     .errors = of_inventory, .audited = true},
    {RF_HTTP_GET, "/admin/v1/tables/{name}/rows", RF_RIGHT_BACKUP, RF_CLASS_SMALL, RAW,
     rf_api_rows_read, .id = "readRows",
     .summary = "Read a page of a table's items in their stored encoding",
     .text =
         "For `ringfort backup create`. The pages of a storage partition contain every write that a write quorum "
         "acknowledged before they were read. The specification of the backup format describes the pages.",
     .query =
         "partition first_token last_token behind_key table_id cluster_id partitions known_ms degraded",
     .errors = of_rows},
    {RF_HTTP_POST, "/admin/v1/tables/{name}/rows", RF_RIGHT_ADMIN, RF_CLASS_ROWS, JSON,
     rf_api_rows_write, .id = "restoreRows", .shape = "RowsStored",
     .summary = "Store items in a table that is being restored",
     .text =
         "For `ringfort backup restore`. The body has up to 2000 encoded items, which keep their versions. The "
         "response is sent when all live replicas, and at least a majority of the replicas, have stored them.",
     .query = "restore!", .body = RAW, .example = "ROWS", .answer = "{\"stored\":1000}",
     .errors = of_restore},
    {RF_HTTP_GET, "/admin/v1/log", RF_RIGHT_BACKUP, RF_CLASS_SMALL, RAW, rf_api_log_rows,
     .id = "readLogRows",
     .summary = "Read a page of one node's change log, with the encoded rows of all tables",
     .text =
         "For `ringfort backup log`. The rows include deletes, and values that were overwritten or deleted since. "
         "The specification of the backup format describes the pages.",
     .query = "member position:rows newer_than:rows", .errors = of_log_rows},
    {RF_HTTP_GET, "/admin/v1/snapshots", RF_RIGHT_ADMIN, RF_CLASS_SMALL, JSON, rf_api_snapshot_list,
     .id = "listSnapshots", .shape = "SnapshotList", .summary = "List the snapshots on this node",
     .answer = "{\"snapshots\":[" SNAPSHOT "]}", .errors = of_query},
    {RF_HTTP_POST, "/admin/v1/snapshots", RF_RIGHT_ADMIN, RF_CLASS_SMALL, JSON,
     rf_api_snapshot_create, .id = "createSnapshot", .shape = "Snapshot",
     .summary = "Take a snapshot of a table on this node, like `nodetool snapshot`",
     .query = "wait", .body = "table:one! name", .example = "{\"table\":\"carts\"}",
     .answer = NEW_SNAPSHOT, .status = 202, .errors = of_snapshots},
    {RF_HTTP_GET, "/admin/v1/snapshots/{name}", RF_RIGHT_ADMIN, RF_CLASS_SMALL, JSON,
     rf_api_snapshot_get, .id = "getSnapshot", .shape = "Snapshot",
     .summary = "Get a snapshot and its progress", .query = "wait", .answer = SNAPSHOT,
     .errors = of_snapshot},
    {RF_HTTP_DELETE, "/admin/v1/snapshots/{name}", RF_RIGHT_ADMIN, RF_CLASS_SMALL, JSON,
     rf_api_snapshot_remove, .id = "removeSnapshot", .shape = "Snapshot",
     .summary = "Delete a snapshot",
     .text =
         "The response is 200 once the snapshot is gone. Without `wait`, it is 202 and shows the snapshot in the state `removing` "
         "if files remain to be deleted.",
     .query = "wait", .answer = REMOVED_SNAPSHOT, .errors = of_snapshot},

    {RF_HTTP_GET, "/console", RF_RIGHT_NONE, RF_CLASS_SMALL, NULL, rf_api_console,
     .id = "getConsole", .summary = "The web console",
     .text =
         "A page for browsers. The page itself contains no data: it calls the routes above with the user's credential."},
    {RF_HTTP_GET, "/console/{file}", RF_RIGHT_NONE, RF_CLASS_SMALL, NULL, rf_api_console,
     .id = "getConsoleFile", .summary = "A script, style sheet or image of the console",
     .errors = of_file},
};
static_assert(sizeof(list) / sizeof(list[0]) <= RF_USAGE_ROUTES);
const struct rf_routes rf_routes = {list, sizeof(list) / sizeof(list[0])};
