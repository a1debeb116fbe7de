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
    {"key_b64", TEXT, "In place of `key`: the key as base64, for keys that are not text."},
    {"table", TABLE, "Name of the table. Default: `default`."},
    {"value", "{\"type\":\"string\",\"contentEncoding\":\"base64\"}",
     "The value, as base64; `\"\"` for an empty one. Line breaks, missing padding and the alphabet for URLs are accepted."},
    {"ttl", SECONDS,
     "Seconds until the item expires; a text such as `1h30m` is accepted, too. Default: the table's `ttl`."},
    {"new_ttl", SECONDS,
     "As `ttl`, but only for an item that the update makes. Default: the table's `ttl`."},
    {"return", "{\"type\":\"string\",\"enum\":[\"new\",\"old\",\"none\",\"number\"]}",
     "The value in the response. `number` is only the result of the patch's `incr`, which must be its only `incr` and its last operation. "
     "Default: `new`; without a body, `none`."},
    {"consistency", "{\"type\":\"string\",\"enum\":[\"eventual\",\"strong\"]}",
     "`strong` sees every write that was acknowledged before; `eventual` asks one replica. Default: "
     "the table's `default_consistency`."},
    {"r", QUORUM, "Replicas that must answer, in place of the table's `read_quorum`."},
    {"w", QUORUM,
     "Replicas that must acknowledge, in place of the table's `write_quorum`. With `1`, one live replica is enough."},
    {"timestamp", "{\"type\":\"integer\"}",
     "Version of the write in milliseconds since the epoch, from the client's clock. A retry with it "
     "is the same write."},
    {"context", TEXT,
     "For tables with siblings: the context of an earlier answer. The write replaces what that "
     "answer contained."},
    {"after", SOME_TEXT,
     "With `wait`: the version of the item or listing that the client knows, or `none` when it has found no item. Without it, the "
     "answer comes at once."},
    {"explain", YES_NO, "`true` adds an object that explains the answer."},
    {"Idempotency-Key", "{\"type\":\"string\",\"minLength\":1,\"maxLength\":255}",
     "All writes of an item with the same key are one write, through whichever nodes they come."},
    {"Ringfort-Stamp", "{\"type\":\"string\",\"pattern\":\"^[1-9][0-9]{0,16}$\"}",
     "With `Idempotency-Key`: the time of the write's version in microseconds, counted on from `Ringfort-Time`, and the same in all tries."},
    {"Ringfort-Context", TEXT, "As `context`."},
    {"If-None-Match", SOME_TEXT,
     "On a read: versions that the client has; with one of them the answer is 304 without the item. A write succeeds "
     "only if the item has none of them; with `*`, only if there is no item."},
    {"If-Match", SOME_TEXT,
     "The `ETag` of an earlier answer: the request succeeds only while the item has this version. `*`: while there is one."},
    {"Ringfort-TTL", SECONDS, "Seconds until the item expires. Reads return what is left."},
    {"limit", "{\"type\":\"integer\",\"minimum\":1,\"maximum\":1000}",
     "Items on a page, at most 1000. Default: 100."},
    {"cursor", TEXT,
     "From the page before, with the same `prefix`, `start`, `end` and `reverse`. Without it, the listing begins."},
    {"prefix", TEXT,
     "Only keys that begin with this. The nodes read all keys to find them, unless the prefix has a whole key group and its delimiter, or is being watched."},
    {"member", TEXT, "Name of the member whose log is read. Default: this node."},
    {"position", TEXT,
     "From that member's answer before. `end` passes all that it has written, and gives no key until `at_end`. Default: its oldest record."},
    {"newer_than", "{\"type\":\"integer\",\"minimum\":0}",
     "Only writes with a `timestamp` above this. With the lowest `horizon` of all members, it leaves out the copies that repairs and joins make."},
    {"start", TEXT,
     "Only this key and those above it, also with `reverse`. `prefix`, or both `start` and `end`, must begin with one key group and its delimiter."},
    {"end", TEXT, "Only keys below this one. Within a key group, as `start`."},
    {"reverse", YES_NO, "`true`: from the last key to the first. Within a key group, as `start`."},
    {"values", YES_NO, "`true`: with the values."},
    {"operations",
     "{\"type\":\"array\",\"minItems\":1,\"maxItems\":1000,\"items\":{\"anyOf\":[{\"$ref\":\"#/components/schemas/Operation\"},{\"type\":\"object\"}]}}",
     "The operations. `table` and `consistency` beside them are for those that have none. One that is not valid fails alone."},
    /* Administration */
    {"for", "{\"type\":\"string\",\"enum\":[\"read\",\"strong\",\"write\"]}",
     "The kind of request."},
    {"wait", YES_NO, "`true`: the answer comes when the work is done."},
    {"level", "{\"type\":\"string\",\"enum\":[\"debug\",\"info\",\"warn\",\"error\"]}",
     "Lowest level of the events that are logged."},
    {"Last-Event-ID", "{\"type\":\"string\",\"pattern\":\"^[0-9]{1,18}$\"}",
     "Begin behind the event with this id; `0`: with the oldest one that is kept. Default: with the next new one."},
    {"plugin", SOME_TEXT, "Name of the plugin."},
    {"commit", "{\"type\":\"string\",\"pattern\":\"^[0-9a-f]{16}$\"}",
     "Carry out the plan for the file with this `content_hash`."},
    {"this_node", YES_NO, "`true`: only the node that is asked."},
    {"full", YES_NO, "Compare all items, also those that were equal before."},
    {"accept_loss", YES_NO,
     "Go on without items that all replicas have lost, or that only missing nodes have."},
    {"discard_engine", YES_NO,
     "Give up the table's closed storage engine on this node, and copy its items from the other replicas."},
    {"name", TEXT, "Name of the snapshot. Default: table and time."},
    {"tables", NAMES, "Names of tables. `user_*` stands for all that begin with `user_`."},
    {"prefixes", NAMES,
     "The role may use only keys that begin with one of them. Default: all keys."},
    {"allow",
     "{\"type\":\"array\",\"items\":{\"type\":\"string\",\"enum\":[\"read\",\"write\",\"delete\",\"backup\"]}}",
     "What the role may do with items. `backup` lets it back up the whole cluster, and needs the tables `*`."},
    {"requests_per_second", "{\"type\":\"integer\",\"minimum\":0,\"maximum\":10000000}",
     "Requests for items that the whole cluster takes from the role. 0: `limits.requests_per_second`."},
    {"id", "{\"type\":\"string\",\"minLength\":1,\"maxLength\":63}",
     "Name of the token, for the log and to revoke it."},
    {"role", "{\"type\":\"string\",\"minLength\":1,\"maxLength\":63}",
     "`admin`, `monitor` or a role of the cluster."},
    {"expires", "{\"type\":\"string\",\"format\":\"date-time\"}",
     "When the token ends, as in RFC 3339: `2040-01-01T00:00:00Z`. Default: never."},
    {"sha256", "{\"type\":\"string\",\"pattern\":\"^[0-9a-f]{64}$\"}", "SHA-256 of the token."},
    {"partition", "{\"type\":\"integer\",\"minimum\":0,\"maximum\":255}",
     "Number of the partition, below `partitions` of the inventory. Default: 0."},
    {"first_token", HEX64, "The position on the ring where the page begins. Default: the lowest."},
    {"last_token", HEX64, "The position where the items end. Default: the highest."},
    {"behind_key", "{\"type\":\"string\",\"pattern\":\"^([0-9a-f]{2})*$\",\"maxLength\":4096}",
     "At the first position, only keys behind this one. In hex, from the page before."},
    {"known_ms", "{\"type\":\"integer\",\"minimum\":0}",
     "Items with a timestamp before this one come as hashes. Default: none does."},
    {"degraded", YES_NO,
     "Where too few replicas are left, read those that are. The page says if that has happened."},
    {"table_id", HEX64, "From the inventory. 404 if the table was dropped and made again."},
    {"cluster_id", HEX64, "From the inventory. 409 if this node is of another cluster."},
    {"partitions", "{\"type\":\"integer\",\"minimum\":1,\"maximum\":256}",
     "From the inventory. 409 if this node has another number."},
    {"restore", SOME_TEXT, "`restoring.id` of the table's definition."},
    {"nodes", TEXT, "Names of nodes, separated by commas."},
    {"racks", TEXT, "All nodes of these racks, each as `RACK` or `REGION/RACK`."},
    {"regions", TEXT, "All nodes of these regions."},
    {"ignore_tables", TEXT, "Tables whose requests may fail."},
    {"join", NAMES, "Nodes that get a share of the data."},
    {"survivors", NAMES, "Nodes that are left. All others leave the cluster."},
    {"leave", NAMES, "Nodes that give up their data and leave."},
    {"replace", "{\"type\":\"array\",\"items\":{\"$ref\":\"#/components/schemas/Replacement\"}}",
     "Pairs of a node that leaves and one that takes its place."},
};

/* Fields that mean something else on some routes. The lists of these routes have the `id`: the name, a colon and a word. */
static const struct {
    const char     *id;
    struct rf_field field;
} variants[] = {
    {"consistency:listing",
     {"consistency", "{\"type\":\"string\",\"enum\":[\"eventual\",\"strong\"]}",
      "`eventual` needs only one replica of each key, and may miss writes and deletes. Default, and with `wait`: `strong`."}},
    {"wait:change",
     {"wait", "{\"type\":\"string\",\"pattern\":\"^[0-9.]+ *[A-Za-z]\"}",
      "A time from `1ms` to `999s`: while the item or listing is as `after` says, the answer waits for a change. 304: "
      "it has not changed. Such a read is always `strong`."}},
    {"ttl:update",
     {"ttl", SECONDS,
      "Seconds until the item expires; a text such as `1h30m` is accepted, too. Default: it keeps its expiry."}},
    {"cursor:feed", {"cursor", TEXT, "From the answer before. Without it, the table is listed."}},
    {"wait:feed",
     {"wait", "{\"type\":\"string\",\"pattern\":\"^[0-9.]+ *[A-Za-z]\"}",
      "How long an empty answer waits for a change, from `1ms` to `999s`."}},
    {"prefix:log", {"prefix", TEXT, "Only keys that begin with this."}},
    {"table:one", {"table", TABLE, "Name of the table."}},
    {"table:all", {"table", TABLE, "Only this table. Default: all tables."}},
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
