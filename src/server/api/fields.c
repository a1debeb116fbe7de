#include "server/api/fields.h"

#include "base/assert.h"
#include "base/slice.h"

#define TEXT "{\"type\":\"string\"}"
#define SOME_TEXT "{\"type\":\"string\",\"minLength\":1}"
#define NAMES "{\"type\":\"array\",\"items\":{\"type\":\"string\"}}"
#define QUORUM "{\"type\":\"integer\",\"minimum\":1,\"maximum\":8}"
#define HEX64 "{\"type\":\"string\",\"pattern\":\"^[0-9a-f]{16}$\"}"
#define TABLE "{\"type\":\"string\",\"minLength\":1,\"maxLength\":63}"
#define SECONDS "{\"type\":\"integer\",\"minimum\":1,\"maximum\":315360000}"
#define YES_NO "{\"type\":\"boolean\"}"

static const struct rf_field fields[] = {
    /* Items */
    {"key", "{\"type\":\"string\",\"minLength\":1,\"maxLength\":2048}",
     "Key of the item: 1 to 2048 bytes of UTF-8."},
    {"key_b64", TEXT, "Alternative to `key`: the key in base64, for binary keys."},
    {"table", TABLE, "Name of the table. Default: `default`."},
    {"value", "{\"type\":\"string\",\"contentEncoding\":\"base64\"}",
     "The value in base64; `\"\"` is the empty value. Line breaks, missing padding and the URL-safe alphabet are accepted."},
    {"ttl", SECONDS,
     "Time to live (TTL): seconds until the item expires, or a duration such as `1h30m`. Default: the table's `ttl`."},
    {"new_ttl", SECONDS,
     "Like `ttl`, but applies only if the update creates the item. Default: the table's `ttl`."},
    {"return", "{\"type\":\"string\",\"enum\":[\"new\",\"old\",\"none\",\"number\"]}",
     "Which value the response contains, like DynamoDB's `ReturnValues`. `number` returns only the result of the "
     "patch's `incr`, which must be its only `incr` and its last operation. Default: `new`, or `none` without a body."},
    {"consistency", "{\"type\":\"string\",\"enum\":[\"eventual\",\"strong\"]}",
     "Consistency level. A `strong` (strongly consistent) read sees every write that was acknowledged before it. "
     "An `eventual` (eventually consistent) read asks one replica. Default: the table's `default_consistency`."},
    {"r", QUORUM,
     "Read quorum: the number of replicas that must respond. Overrides the table's `read_quorum`."},
    {"w", QUORUM,
     "Write consistency level: the number of replicas that must acknowledge. "
     "Overrides the table's `write_quorum`. With `1`, one live replica is enough."},
    {"timestamp", "{\"type\":\"integer\",\"format\":\"int64\"}",
     "Client timestamp of the write in milliseconds since the epoch, like Cassandra's "
     "`USING TIMESTAMP`. A retry with the same timestamp is the same write."},
    {"context", TEXT,
     "For tables with siblings: the causal context from an earlier "
     "response. The write replaces the values that this response contained."},
    {"after", SOME_TEXT,
     "With `wait`: the version of the item or listing that the client already has, "
     "or `none` if it found no item. Without `after`, the response is immediate."},
    {"explain", YES_NO, "`true` adds a trace that explains how the request was served."},
    {"Idempotency-Key", "{\"type\":\"string\",\"minLength\":1,\"maxLength\":255}",
     "Makes retries idempotent: all writes to an item with the same "
     "idempotency key count as one write, whichever nodes receive them."},
    {"Ringfort-Stamp", "{\"type\":\"string\",\"pattern\":\"^[1-9][0-9]{0,16}$\"}",
     "With `Idempotency-Key`: the client timestamp of the write in microseconds. The client derives "
     "it from `Ringfort-Time` plus the time elapsed since, and sends the same value in every attempt."},
    {"Ringfort-Context", TEXT, "The same as `context`."},
    {"If-None-Match", SOME_TEXT,
     "On a read: the versions that the client has. If the item has one of them, the response is 304 without the item. A "
     "conditional write succeeds only if the item has none of these versions, or with `*`, only if the item does not exist."},
    {"If-Match", SOME_TEXT,
     "Compare-and-set (optimistic locking): the request succeeds only if the item still has this "
     "version, the `ETag` of an earlier response. With `*`, it succeeds only if the item exists."},
    {"Ringfort-TTL", SECONDS,
     "Time to live (TTL): seconds until the item expires. Reads return the remaining time."},
    {"limit", "{\"type\":\"integer\",\"minimum\":1,\"maximum\":1000}",
     "Page size: the maximum number of items, at most 1000. Default: 100."},
    {"cursor", TEXT,
     "Pagination cursor from the previous page, like DynamoDB's `LastEvaluatedKey` or Cassandra's paging "
     "state. Send it with the same `prefix`, `start`, `end` and `reverse`. Omit it for the first page."},
    {"prefix", TEXT,
     "Only keys that begin with this prefix. The nodes scan all keys to find them, unless "
     "the prefix contains a whole key group and its delimiter, or is being watched."},
    {"member", TEXT, "Name of the node whose change log is read. Default: this node."},
    {"position", TEXT,
     "The `position` from that node's previous response. `end` skips everything that the "
     "node has written, and returns no keys until `at_end`. Default: its oldest record."},
    {"newer_than", "{\"type\":\"integer\",\"format\":\"int64\",\"minimum\":0}",
     "Only writes with a `timestamp` above this value. Pass the lowest `horizon` "
     "of all nodes to skip old rows that repair and streaming have copied."},
    {"start", TEXT,
     "Inclusive lower bound of a range query, also with `reverse`. Either `prefix`, "
     "or both `start` and `end`, must begin with one key group and its delimiter."},
    {"end", TEXT,
     "Exclusive upper bound of a range query. Like `start`, it works only within one key group."},
    {"reverse", YES_NO,
     "`true` returns the keys in descending order. Like `start`, it works only within one key group."},
    {"values", YES_NO, "`true` includes the values."},
    {"where", "{\"type\":\"object\",\"additionalProperties\":true}",
     "The conditions, which the index's plugin interprets. For `index-json`: a value for each of the first fields, and for the "
     "next one optionally `gt`, `gte`, `lt`, `lte` or `prefix`, as in `{\"/status\":\"open\",\"/total\":{\"gte\":100}}`. "
     "Default: all items in the index."},
    {"group", SOME_TEXT,
     "For an index with `scope: group`, which requires it: the key group (partition key), such as `ann/`."},
    {"group_b64", TEXT, "Alternative to `group`: the key group in base64."},
    {"operations",
     "{\"type\":\"array\",\"minItems\":1,\"maxItems\":1000,\"items\":{\"anyOf\":[{\"$ref\":\"#/components/schemas/Operation\"},{\"type\":\"object\"}]}}",
     "The operations. The batch's `table` and `consistency` are the defaults for "
     "operations that have none. An invalid operation fails without affecting the others."},
    /* Administration */
    {"for", "{\"type\":\"string\",\"enum\":[\"read\",\"strong\",\"write\"]}",
     "The kind of request to check."},
    {"wait", YES_NO, "`true` delays the response until the work is done."},
    {"level", "{\"type\":\"string\",\"enum\":[\"debug\",\"info\",\"warn\",\"error\"]}",
     "Lowest level of the events that are logged."},
    {"Last-Event-ID", "{\"type\":\"string\",\"pattern\":\"^[0-9]{1,18}$\"}",
     "Resume after the event with this id. `0` starts with the oldest event that is kept. Default: start with the next new event."},
    {"plugin", SOME_TEXT, "Name of the plugin."},
    {"commit", "{\"type\":\"string\",\"pattern\":\"^[0-9a-f]{16}$\"}",
     "Commit the plan for the plugin file with this `content_hash`."},
    {"this_node", YES_NO, "`true` limits the call to the node that receives the request."},
    {"full", YES_NO,
     "Full repair: compare all items, including those that an earlier repair found in sync."},
    {"accept_loss", YES_NO,
     "Accept the loss of items that all replicas have lost, or that only missing nodes have, and continue without them."},
    {"discard_engine", YES_NO,
     "Discard the table's closed storage engine on this node, and stream its items from the other replicas."},
    {"name", TEXT, "Name of the snapshot. Default: the table's name and the time."},
    {"tables", NAMES, "Table names. `user_*` matches all tables whose names begin with `user_`."},
    {"prefixes", NAMES,
     "The role may use only keys that begin with one of these prefixes. Default: all keys."},
    {"allow",
     "{\"type\":\"array\",\"items\":{\"type\":\"string\",\"enum\":[\"read\",\"write\",\"delete\",\"backup\"]}}",
     "The role's permissions on items. `backup` permits a backup of the whole cluster, and requires `*` in `tables`."},
    {"requests_per_second", "{\"type\":\"integer\",\"minimum\":0,\"maximum\":10000000}",
     "Rate limit for the role's item requests across the whole cluster. 0 means that `limits.requests_per_second` applies."},
    {"id", "{\"type\":\"string\",\"minLength\":1,\"maxLength\":63}",
     "Name of the access token, used in the log and to revoke it."},
    {"role", "{\"type\":\"string\",\"minLength\":1,\"maxLength\":63}",
     "`admin`, `monitor` or a role of the cluster."},
    {"expires", "{\"type\":\"string\",\"format\":\"date-time\"}",
     "When the token expires, in RFC 3339 format: `2040-01-01T00:00:00Z`. Default: never."},
    {"grace_seconds", "{\"type\":\"integer\",\"minimum\":0,\"maximum\":7776000}",
     "How long the previous secret keeps working. 0 retires all earlier secrets immediately. Default: 86400."},
    {"redo", YES_NO,
     "Replace the secret from the last rotation, for example because it was lost. The secret before it keeps its grace period."},
    {"sha256", "{\"type\":\"string\",\"pattern\":\"^[0-9a-f]{64}$\"}", "SHA-256 of the token."},
    {"partition", "{\"type\":\"integer\",\"minimum\":0,\"maximum\":255}",
     "Number of the storage partition, below the inventory's `partitions`. Default: 0."},
    {"first_token", HEX64, "The ring token at which the page begins. Default: the lowest."},
    {"last_token", HEX64, "The ring token at which the items end. Default: the highest."},
    {"behind_key", "{\"type\":\"string\",\"pattern\":\"^([0-9a-f]{2})*$\",\"maxLength\":4096}",
     "At `first_token`, return only keys after this key. In hex, from the previous page."},
    {"known_ms", "{\"type\":\"integer\",\"format\":\"int64\",\"minimum\":0}",
     "Items with an earlier timestamp are returned as hashes, for an incremental backup. Default: no item is."},
    {"degraded", YES_NO,
     "Where too few replicas are left, read from the remaining ones. The page reports whether that happened."},
    {"table_id", HEX64,
     "From the inventory. The response is 404 if the table was dropped and created again."},
    {"cluster_id", HEX64,
     "From the inventory. The response is 409 if this node belongs to another cluster."},
    {"partitions", "{\"type\":\"integer\",\"minimum\":1,\"maximum\":256}",
     "From the inventory. The response is 409 if this node has a different number of storage partitions."},
    {"restore", SOME_TEXT, "`restoring.id` from the table definition."},
    {"nodes", TEXT, "Names of nodes, separated by commas."},
    {"racks", TEXT, "All nodes of these racks, each as `RACK` or `REGION/RACK`."},
    {"regions", TEXT, "All nodes of these regions."},
    {"ignore_tables", TEXT, "Tables whose requests are allowed to fail."},
    {"join", NAMES, "Nodes to bootstrap: they receive a share of the data."},
    {"survivors", NAMES, "The surviving nodes. All other nodes are removed from the cluster."},
    {"leave", NAMES, "Nodes to decommission: they hand over their data and leave."},
    {"replace", "{\"type\":\"array\",\"items\":{\"$ref\":\"#/components/schemas/Replacement\"}}",
     "Pairs of a node that leaves and the node that replaces it."},
};

/* Fields that mean something else on some routes. The lists of these routes have the `id`: the name, a colon and a word. */
static const struct {
    const char     *id;
    struct rf_field field;
} variants[] = {
    {"position:rows",
     {"position", TEXT,
      "The position from that node's previous page. Default: its oldest record."}},
    {"newer_than:rows",
     {"newer_than", "{\"type\":\"integer\",\"format\":\"int64\",\"minimum\":0}",
      "Only rows with a later timestamp, and all rows whose `timestamp` a client has set. This skips old rows that repair and streaming have copied."}},
    {"consistency:listing",
     {"consistency", "{\"type\":\"string\",\"enum\":[\"eventual\",\"strong\"]}",
      "Consistency level. `eventual` needs only one replica of each key, and may miss "
      "writes and deletes. `strong` is the default, and is always used with `wait`."}},
    {"wait:change",
     {"wait", "{\"type\":\"string\",\"pattern\":\"^[0-9.]+ *[A-Za-z]\"}",
      "Long polling: how long to wait, from `1ms` to `999s`, for the item or listing to differ from the "
      "version in `after`. The response is 304 if it has not changed. Such a read is always `strong`."}},
    {"ttl:update",
     {"ttl", SECONDS,
      "Time to live (TTL): seconds until the item expires, or a duration such as `1h30m`. Default: the item keeps its expiry."}},
    {"cursor:query",
     {"cursor", TEXT,
      "Pagination cursor from the previous page. Send it with the same `where`, `group` and `reverse`."}},
    {"reverse:query", {"reverse", YES_NO, "`true` returns the items in descending order."}},
    {"consistency:query",
     {"consistency", "{\"type\":\"string\",\"enum\":[\"eventual\",\"strong\"]}",
      "Consistency level. `eventual` needs only one replica of each key, and may miss recent writes. Default: `strong`."}},
    {"cursor:feed",
     {"cursor", TEXT,
      "The `cursor` from the previous response. Without it, the feed starts with a full listing of the table."}},
    {"wait:feed",
     {"wait", "{\"type\":\"string\",\"pattern\":\"^[0-9.]+ *[A-Za-z]\"}",
      "Long polling: how long to wait for a change before returning an empty response, from `1ms` to `999s`."}},
    {"prefix:log", {"prefix", TEXT, "Only keys that begin with this prefix."}},
    {"table:one", {"table", TABLE, "Name of the table."}},
    {"table:all", {"table", TABLE, "Only this table. Default: all tables."}},
    {"expires:rotated",
     {"expires", TEXT,
      "When the token expires from now on, in RFC 3339 format, or `never`. Default: its expiry stays the same."}},
};

static const struct rf_field *find_field(struct rf_slice id)
{
    for (size_t i = 0; i < sizeof(variants) / sizeof(variants[0]); i++) {
        if (rf_slice_is(id, variants[i].id)) {
            return &variants[i].field;
        }
    }
    for (size_t i = 0; i < sizeof(fields) / sizeof(fields[0]); i++) {
        if (rf_slice_is(id, fields[i].name)) {
            return &fields[i];
        }
    }
    rf_unreachable();
}

bool rf_field_next(const char **list, const struct rf_field **ret_field, bool *ret_needed)
{
    if (*list == NULL || **list == 0) {
        return false;
    }
    size_t n = strcspn(*list, " !");
    *ret_field = find_field(rf_slice(*list, n));
    *list += n;
    *ret_needed = **list == '!';
    *list += strspn(*list, " !");
    return true;
}
