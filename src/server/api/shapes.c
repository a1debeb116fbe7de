#include "server/api/shapes.h"

#include <stdio.h>

#include "base/assert.h"
#include "http/json.h"

#define KEY "key key_b64 "
#define STAMP "timestamp:int version expires_at:int "
#define OF_REPLY "context guarantee explain:object "
#define JOB "progress:Progress rate:number eta_seconds:int|null errors:[text] "
#define RIGHTS "tables!:[text] prefixes!:[text] allow!:[text] requests_per_second!:int "
#define OF_PLUGINS                                                                                 \
    "plugins_fenced!:bool plugins!:[Plugin] plugin_versions:[PluginVersion] plugin_versions_unknown:[text] "
#define OF_PROBLEM                                                                                 \
    "detail write_outcome required:int alive:int answering:int with_space:int acknowledged:int errors:[FieldError] reloaded:[text] restart_needed:[text] problems warnings "

/* The fields of a shape are written NAME:TYPE, with ! after the name of a required field. The default type is text. The types are text, base64, int,
 * number, bool, object (any), null, any, the name of a shape, [TYPE] for a list, and TYPE|TYPE for either. Values such as states are text and not
 * enumerations, because a generated client would fail on a value that a later release adds. */
static const struct shape {
    const char *name;
    const char *members;
    const char *text;
} shapes[] =
    {
        /* Items */
        {"Item", KEY "value:base64 " STAMP "siblings:[Sibling] " OF_REPLY,
         "An item. A key that is not UTF-8 is in `key_b64`. With several values it has `siblings` instead of `value` and its times."},
        {"Sibling", "value!:base64 " STAMP, "One of several concurrent values."},
        {"Written", KEY "deleted:bool " STAMP "superseded:bool merged:bool siblings:int " OF_REPLY,
         "The outcome of a write or delete. `siblings` is the number of values, if the writer has not "
         "seen all of them. With `merged`, a plugin has applied the write to the value as a change."},
        {"ListedItem", KEY "value:base64 " STAMP "siblings:[Sibling]|int",
         "An item in a listing. If values were not requested, `siblings` is the number of values."},
        {"ItemPage", "items!:[ListedItem] ordered:bool cursor version warning",
         "A page of a listing. The last one has no `cursor`."},
        {"QueryPage", "items!:[ListedItem] cursor",
         "A page of an index query. The last one has no `cursor`."},
        {"ChangePage",
         "changes!:[FeedLine] cursor! time!:int in_listing!:bool caught_up!:bool stalled:bool source! warning",
         "A page of a change feed. All changes before `time` have been delivered; with `caught_up`, "
         "`time` is close to the present. `source` identifies this table in this cluster."},
        {"FeedLine", KEY "value:base64 " STAMP "siblings:[Sibling] deleted:bool listing",
         "An item, a deleted key, or the `begin` or `end` of a full listing."},
        {"LogPage",
         "changes!:[LoggedKey] position! at_end!:bool gap!:bool time!:int horizon!:int lost_at:int member_id! table_id!",
         "A page of a node's change log. `time` is the node's clock, and every write that it "
         "stores from then on has a `timestamp` above `horizon`. `lost_at` is when rows were "
         "last permanently lost: through an accepted loss, or by this node in a volatile table."},
        {"LoggedKey", KEY "version",
         "A key that has changed. A read that has returned `version` or a higher one includes the change. Without it, the key must be read."},
        {"Operation",
         "op! " KEY "value:base64 table ttl:int consistency r:int w:int timestamp:int context",
         "An operation of a batch: `op` is `put`, `get` or `delete`, and the other members are those of that request."},
        {"PatchOperation", "op! path! from value:any min:int max:int",
         "An operation of a JSON Patch: `op` is `add`, `remove`, `replace`, `move`, `copy`, `test`, `incr`, `init` or `absent`."},
        {"BatchAnswer", "results!:[BatchResult] siblings!:bool",
         "The results of a batch, in the order of its operations."},
        {"BatchResult", "status!:int body!:Outcome", "Status and body of one operation."},
        {"Outcome",
         KEY "value:base64 deleted:bool " STAMP
             "superseded:bool merged:bool siblings:[Sibling]|int " OF_REPLY OF_PROBLEM
             "type title status:int code request_id retryable:bool",
         "An item, the outcome of a write, or an error if the status is 400 or above."},
        {"Problem",
         "type title! status!:int code! request_id! retryable!:bool stall:Stall " OF_PROBLEM
         "version reason explain:object",
         "An error (RFC 9457). `write_outcome` is `not_applied` or `unknown`, and `applied` for "
         "`RF-ANSWER-FORGOTTEN`. The `reason` of a rejected update is `bound`, `test`, `missing` or `data`."},
        {"FieldError", "pointer! detail!", "Why one field or parameter is not valid."},
        {"Ring",
         "digest! hash_seed! hash! region nodes!:[Node] tokens!:[[text|int]] conflict_plugin has_counters:bool table n:int write_quorum:int source local_to replicas:[[int]] key_groups:KeyGroups",
         "Each entry of `tokens` has a ring token and the index of its node. `replicas` has, for each token, the indexes "
         "of its replicas. If the table has replicas in `region`, the region of the responding node, only those are "
         "listed. `local_to` is the region whose replicas serve this node's requests to a table with `quorum: local`."},
        {"KeyGroups", "delimiter! parts!:int",
         "A key's ring token is the hash of the bytes before its delimiter "
         "number `parts`, or of the whole key if it has fewer delimiters."},
        {"Location", "table! token! replicas!:[Replica]", "The token and the replicas of a key."},
        {"Replica", "node! region rack! client! alive!:bool", "A replica of a key."},

        /* Health and status */
        {"QuorumProbe", "node! region!", "The node that has reached a quorum."},
        {"Probe", "status! reason detail degraded_tables:int certificate_days_left:int",
         "The response to a health check."},
        {"Health",
         "verdict! cluster! seen_by! nodes_up!:int nodes_total!:int serves!:Serves problems!:[HealthProblem] affected_tables!:[AffectedTable]",
         "The health of the whole cluster: `healthy`, `degraded` or `unavailable`."},
        {"Serves", "read!:bool strong!:bool write!:bool",
         "Whether each kind of request succeeds for all keys."},
        {"HealthProblem", "code! severity! text! advice! nodes!:[text] tables!:[text]",
         "Something that is wrong, and what to do."},
        {"AffectedTable", "name! verdict! missing_a_replica!:number failing!:Failing",
         "The effect of an outage on a table, as fractions of its keys."},
        {"Failing", "read!:number strong!:number write!:number",
         "The fraction of keys for which each kind of request fails."},
        {"StopCheck",
         "can_stop!:bool nodes!:[text] affected_tables!:[StopCost] obstacles!:[Obstacle] warnings!:[text]",
         "Whether `nodes` can stop now."},
        {"StopCost", "name! strong!:number write!:number",
         "The fraction of a table's keys for which each kind of request would fail."},
        {"Obstacle", "node! text! seen_by",
         "A node whose state prevents the stop. With `seen_by`, the state is as that node sees it."},
        {"SlowRequestList", "requests!:[SlowRequest] unreachable!:[text]",
         "Slow requests, the newest first."},
        {"SlowRequest",
         "at_ms!:int node! operation! table!:text|null status!:int|null duration_us!:int queue_us!:int disk_us!:int replica_us!:int "
         "replica!:text|null request!:text|null left_out!:int",
         "A slow request, and where its time went. `left_out` counts the node's earlier slow requests that the rate limit has dropped."},
        {"History",
         "step_ms!:int at_ms!:[int] reads_per_second!:[number|null] writes_per_second!:[number|null] failures_per_second!:[number|null] "
         "p50_us!:[number|null] p99_us!:[number|null] cpu!:[number|null] disk_used!:[number|null]",
         "The load over time."},
        {"Status",
         "node! release! upgrade_waits_for cluster! cluster_id! ring_digest! state! generation!:int uptime_ms!:int compaction! health:Health "
         "disk:Disk scrub:Scrub clock:Clock certificate:Certificate nodes:[Node] tables:[TableStatus] repair:RepairStatus rebuild:Rebuild "
         "topology:TopologyStatus " OF_PLUGINS,
         "The status of a node and its view of the cluster."},
        {"Disk", "storage! free_bytes!:int total_bytes!:int needed_bytes!:int low!:bool full!:bool",
         "The disk of a node."},
        {"Scrub", "ended_ms!:int", "When the last scrub of all SSTables ended; 0 means never."},
        {"Clock", "state! ahead_ms!:int|null versions_ahead!:int",
         "The clock of a node, compared with the others."},
        {"ClockAnswer", "clock!:Clock", "The clock after it was accepted."},
        {"Certificate", "ends_first! seconds_left!:int renew!:bool",
         "The file under `tls` that expires first."},
        {"TableStatus",
         "name! n!:int write_quorum!:int read_quorum!:int regions:object quorum conflict! concurrent_writes placement! compaction! storage engine:Engine durability sync_interval_ms:int file_ignored:bool problem",
         "A table as one node serves it."},
        {"Engine",
         "state! why leaving rows!:int tombstones!:int bytes!:int memory_bytes!:int waiting_bytes!:int partitions!:int partitions_closed!:int partitions_full!:int partitions_converting!:int",
         "A table's storage engine on one node. `state` is that of its worst partition: `open`, `converting`, `opening`, `full`, `damaged`, `closed` or `hanging`. `leaving` names a former engine that still has rows."},
        {"RepairStatus", "state! ranges_behind!:int tombstones_blocked_by!:[BlockingNode]",
         "The state of anti-entropy repair between a node and the other replicas."},
        {"BlockingNode", "node! tables!:int",
         "An absent node that prevents the purging of tombstones, and the number of affected tables."},
        {"TopologyStatus",
         "epoch!:int state! changes!:[Change] regions:[Region] warnings:[text] missing!:[text]",
         "Whether a topology change is in progress, and which nodes are missing."},
        {"Node",
         "name! id! state! tokens_of alive!:bool unreachable:bool circuit_open!:bool storage! region rack! client! peer! release audits:bool figures:Figures",
         "A node of the cluster. `audits` is true if it has an audit log."},
        {"Figures",
         "reads_per_second!:number writes_per_second!:number failures_per_second!:number p50_us:int|null p99_us:int|null cpu!:number memory_bytes!:int "
         "data_bytes!:int disk_free_bytes!:int disk_total_bytes!:int uptime_seconds!:int",
         "The load and disk metrics of a node."},
        {"NodeList", "nodes!:[Node]", "The nodes of the cluster."},
        {"Plugin", "name! version! content_hash containment shipped:bool tables!:[PluginUse]",
         "A plugin that a node has loaded. `containment` is what keeps its faults from crashing the node: `keys`, `process` or `none`."},
        {"PluginUse",
         "table! failures!:int off_since_ms:int operation why lag_seconds:int file_differs:bool",
         "A plugin in one table. `file_differs`: the placement in `plugins.dir` is not the one in use."},
        {"PluginList", OF_PLUGINS,
         "The plugins of a node. `plugins_fenced`: the node has memory protection keys, so its policy plugins need no helper processes."},
        {"PluginVersion", "name! version! content_hash nodes!:[text] differs!:bool",
         "A version of a plugin, and the live nodes whose tables use it. `differs` is true if another version is also in use."},
        {"PluginReload",
         "plugin! version! content_hash! state! nodes!:[ReloadedNode] table tables:[TablePlan] seconds:int",
         "`state` is `done`, `planned` with the `tables` that would move, or `moving` with the `table` that does."},
        {"ReloadedNode", "node! result!", "`result` is `reloaded`, `unchanged` or `down`."},
        {"PluginsEnabled", "enabled!:int", "The number of tables in which the plugin was enabled."},
        {"Hints",
         "window_ms!:int bytes!:int sent!:int stored!:int dropped!:int replayed!:int expired!:int failed!:int damaged!:int",
         "Hinted handoff on a node."},

        /* Administration */
        {"State", "state!", "The outcome of a request."},
        {"LogLevel", "level! before!", "The level of a node's log."},
        {"Configuration", "file! settings!:object",
         "The effective settings, by their dotted names."},
        {"Reload", "reloaded!:[text] restart_needed!:[text] problems warnings",
         "The settings that have changed."},
        {"Progress", "done!:int total!:int unit!", "The progress of a job."},
        {"Compaction", "id! state! began_at_ms!:int " JOB,
         "A compaction that an operator has started."},
        {"CompactionList", "compactions!:[Compaction]", "Compactions, the newest first."},
        {"Repair", "id! state! table full!:bool began_at_ms!:int ended_at_ms:int " JOB,
         "A repair that an operator has started."},
        {"RepairList",
         "state! bandwidth!:Bandwidth comparisons!:[Comparison] questions:object rebuild:Rebuild repairs!:[Repair] " JOB,
         "Anti-entropy on a node."},
        {"Bandwidth", "configured!:int allowed!:int", "Bytes per second; 0: no limit."},
        {"Comparison",
         "table! node! ranges!:int ranges_behind!:int equal_until_ms!:int comparisons!:int differences!:int rows_sent!:int rows_received!:int "
         "bytes_sent!:int bytes_received!:int error",
         "The repair state of a table between this node and another replica."},
        {"Rebuild", "losses!:int rebuilt!:int copying:Copying why advice waits_for",
         "Token ranges whose data a node has lost, and their rebuild."},
        {"Copying", "percent!:int bytes!:int eta_seconds:int", "The progress of a rebuild."},
        {"Plan",
         "epoch!:int state! left:bool problem no_majority stall:Stall nodes!:[PlanNode] regions:[Region] warnings:[text] changes!:[Change] moves!:[Move] former_bytes!:int tables:[TablePlan] seconds:int",
         "Topology changes: `state` is `idle`, `planned` or `moving`."},
        {"Stall", "text! down!:[text] commands!:[text]",
         "Why a topology change cannot finish while the nodes in `down` are down, and the commands to run if they are permanently lost."},
        {"PlanNode", "name! state! alive!:bool region rack! votes:bool",
         "A node in the cluster map."},
        {"Region", "name! nodes!:int alive!:int voters!:int lags!:[Lag]",
         "One of several regions, with the numbers of its nodes that own data."},
        {"Lag", "behind! node! seconds!:int|null",
         "Replication lag: the live nodes of a region have every item that the region `behind` last wrote longer ago "
         "than this. `node` has the highest lag. Null means that it is new or has lost data, and has no measurement yet."},
        {"Change", "change! node table replaces",
         "A node that joins, leaves or replaces another, or a table that gets a new definition."},
        {"Replacement", "node! by!", "A node that leaves, and the one that takes its place."},
        {"Move", "node! state! " JOB, "A node that receives data in a topology change."},
        {"TablePlan", "table! sizes_known!:bool racks_now!:int racks_then!:int nodes!:[Share]",
         "What a plan means for a table."},
        {"Share",
         "node! permille_now!:int permille_then!:int gets_bytes!:int gives_bytes!:int sources!:int from!:[Source]",
         "A node's share of a table, before and after."},
        {"Source", "node! bytes!:int", "A node from which another node streams data."},
        {"Table",
         "name! source! own_file!:bool incarnation!:int definition key_groups:KeyGroups indexes:[text] file_ignored!:bool restoring problem",
         "A table, with its definition as YAML. `restoring` names the backup from which it is being filled."},
        {"TableList", "tables!:[Table]", "All tables."},
        {"TableStats",
         "name! files!:int file_bytes!:int file_rows!:int file_tombstones!:int memtable_bytes!:int memtable_rows!:int storage engine:Engine "
         "largest_groups:[LargeGroup] hottest_groups:[HotKey] hottest_keys:[HotKey]",
         "The statistics of a table on one node."},
        {"IndexStateList", "indexes!:[IndexState] unreachable!:[text]",
         "The secondary indexes of a table, sorted by name and then by node."},
        {"IndexState",
         "name! node! state! plugin! scope! signature! rows!:int unindexed_rows!:int entries!:int file_bytes!:int skipped_items!:int "
         "corrupt_files!:int changed_files!:int",
         "A secondary index on one node. `state` is `ready`, `building`, `stalled`, `too_many_skipped`, `plugin_disabled` or `plugin_missing`. "
         "Only nodes with the same `signature` can answer a query together. `changed_files` counts index files to which a new build of the plugin gave other entries."},
        {"LargeGroup", "token! " KEY "cut:bool rows!:int bytes!:int too_large!:bool",
         "A key group and its estimated size. Only a role that may read it gets its name; with `cut`, that is only the beginning."},
        {"HotKey", "token! " KEY "cut:bool requests!:int",
         "A key or key group, named as a LargeGroup is, and its estimated requests in the last minute."},
        {"Changed", "name id state! notice definition",
         "A change of a table, role or token: `done`, `spreading` while some nodes have not received it, or `moving` "
         "while items are streamed. A table with too few nodes for its replicas, or that some nodes cannot serve, "
         "gets a `notice`. `definition` is present if the applied definition differs from the one that was sent."},
        {"Role", "name! " RIGHTS "source state", "A role. `source` is `cluster` or `file`."},
        {"RoleList", "roles!:[Role] inactive:[Role]",
         "All roles but the built-in ones. Those in `inactive` were restored, and give no access until they are activated."},
        {"Token", "id! role! expires source! expiry created previous_expires",
         "An access token, without its secret. `expiry` is `soon` when it is time to rotate it, and `expired` afterwards. `created` is when its "
         "expiry was set. `previous_expires` is the end of a rotation's grace period."},
        {"NewToken", "id! role! token! expires previous_expires state!",
         "An access token with its new secret. After a rotation, the previous secret works until `previous_expires`."},
        {"Certificates", "authorities!:[Authority]",
         "The certificate authorities in a node's `tls.ca`."},
        {"Authority",
         "name! key_id! signs_node!:bool accepts!:bool node_connections!:int client_connections!:int clients!:[text]",
         "A certificate authority. `signs_node` is true if the node's own certificate depends on it. `accepts` is false if `tls.crl` is set and has no CRL "
         "from it. The open connections are counted by the other side's certificate, and `clients` names up to ten of those certificates."},
        {"TokenList", "tokens!:[Token] inactive:[Token]",
         "All tokens. Those in `inactive` were restored, and give no access until they are activated."},
        {"Inventory", "cluster! cluster_id! time_ms!:int partitions!:int checks_restores:bool takes_restored_from:bool takes_until:bool margin_ms:int max_ahead_ms:int n_departed:int owners!:[Owner] tables!:[InventoryTable] roles!:[Role] tokens!:[HashedToken]",
         "The cluster metadata that a backup stores in addition to the items. With `checks_restores`, "
         "the node rejects a restore's table definition if too many nodes are down. With `takes_until`, all nodes support point-in-time recovery. "
         "`margin_ms` is the longest time between a write's timestamp and its acknowledgement, and `n_departed` counts the nodes that have ever left."},
        {"RowsStored", "stored!:int",
         "The number of items stored. Expired items are stored only in a point-in-time recovery."},
        {"Owner", "name! id region rack in_first_region:bool alive!:bool",
         "A node that owns data. Tables that name no regions are stored in the first region."},
        {"InventoryTable",
         "name! id! copies!:int serving:int write_quorum:int local:bool created_ms:int restoring!:bool unfilled:[text] unreadable definition!",
         "A table, for a backup. `copies` is its number of replicas, of which `serving` "
         "serve this node's reads. `local` stands for `quorum: local`. `created_ms` is absent for tables from definition files and from releases before 0.5.0. The `unfilled` nodes have missed its restore. If missing or disabled plugins leave "
         "some keys without a read quorum, `unreadable` is `quorum`, and if they leave some without any replica, it is `any`."},
        {"HashedToken", "id! role! expires sha256! source!",
         "An access token, with the hash of its secret."},
        {"Snapshot",
         "id! state! table " JOB
         "taken_at_ms:int files:int bytes:int rows:int complete:bool directory",
         "A snapshot of one table on one node."},
        {"SnapshotList", "snapshots!:[Snapshot]", "The snapshots of a node."},
};

static const struct {
    const char *name;
    const char *schema;
} plain_types[] = {
    {"text", "\"type\":\"string\""},
    {"base64", "\"type\":\"string\",\"contentEncoding\":\"base64\""},
    {"int", "\"type\":\"integer\",\"format\":\"int64\""},
    {"number", "\"type\":\"number\""},
    {"bool", "\"type\":\"boolean\""},
    {"object", "\"type\":\"object\",\"additionalProperties\":true"},
    {"null", "\"type\":\"null\""},
    {"any", "\"description\":\"Any JSON value.\""},
};

static void put_named_type(struct rf_buf *body, struct rf_slice name)
{
    for (size_t i = 0; i < sizeof(plain_types) / sizeof(plain_types[0]); i++) {
        if (rf_slice_is(name, plain_types[i].name)) {
            rf_json_item(body, plain_types[i].schema);
            return;
        }
    }
    for (size_t i = 0; i < sizeof(shapes) / sizeof(shapes[0]); i++) {
        if (rf_slice_is(name, shapes[i].name)) {
            char reference[64];
            snprintf(reference, sizeof(reference), "#/components/schemas/%s", shapes[i].name);
            rf_json_text(body, "$ref", reference);
            return;
        }
    }
    rf_unreachable();
}

/* Returns the offset of the first '|' outside brackets, or the length of the type if there is none. */
static size_t find_bar(struct rf_slice type)
{
    int    depth = 0;
    size_t at = 0;
    for (; at < type.size && (depth != 0 || type.data[at] != '|'); at++) {
        depth += (type.data[at] == '[') - (type.data[at] == ']');
    }
    return at;
}

/* NOLINTBEGIN(misc-no-recursion): types nest only as deep as the table above writes them. */
static void put_schema(struct rf_buf *body, const char *name, struct rf_slice type)
{
    rf_json_open(body, name, "{");
    rf_shape_type_json(body, type);
    rf_json_close(body, "}");
}

void rf_shape_type_json(struct rf_buf *body, struct rf_slice type)
{
    size_t bar = find_bar(type);
    if (bar != type.size) {
        rf_json_open(body, "anyOf", "[");
        put_schema(body, NULL, rf_slice(type.data, bar));
        put_schema(body, NULL, rf_slice(type.data + bar + 1, type.size - bar - 1));
        rf_json_close(body, "]");
    } else if (type.data[0] == '[') {
        rf_json_text(body, "type", "array");
        put_schema(body, "items", rf_slice(type.data + 1, type.size - 2));
    } else {
        put_named_type(body, type);
    }
}
/* NOLINTEND(misc-no-recursion) */

struct member {
    char            name[32];
    bool            required;
    struct rf_slice type;
};

static bool next_member(const char **list, struct member *ret_member)
{
    const char *at = *list + strspn(*list, " ");
    size_t      name_size = strcspn(at, " !:");
    size_t      size = strcspn(at, " ");
    size_t      colon = strcspn(at, " :");
    snprintf(ret_member->name, sizeof(ret_member->name), "%.*s", (int)name_size, at);
    ret_member->required = at[name_size] == '!';
    ret_member->type =
        colon == size ? rf_slice_str("text") : rf_slice(at + colon + 1, size - colon - 1);
    *list = at + size;
    return size != 0;
}

static void put_shape(struct rf_buf *body, const struct shape *shape)
{
    struct member member;
    rf_json_open(body, shape->name, "{");
    rf_json_text(body, "type", "object");
    rf_json_text(body, "description", shape->text);
    rf_json_open(body, "properties", "{");
    for (const char *list = shape->members; next_member(&list, &member);) {
        put_schema(body, member.name, member.type);
    }
    rf_json_close(body, "}");
    rf_json_open(body, "required", "[");
    for (const char *list = shape->members; next_member(&list, &member);) {
        if (member.required) {
            rf_json_item(body, "");
            rf_json_string(body, rf_slice_str(member.name));
        }
    }
    rf_json_close(body, "]");
    rf_json_close(body, "}");
}

void rf_shapes_json(struct rf_buf *body)
{
    for (size_t i = 0; i < sizeof(shapes) / sizeof(shapes[0]); i++) {
        put_shape(body, &shapes[i]);
    }
}
