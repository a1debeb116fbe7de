/* Configuration files of nodes and tables: all problems in one run, units, ranges and defaults. */
#define _GNU_SOURCE /* mkstemp */
#include "test_util.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/mem.h"
#include "config/node_config.h"
#include "config/table_config.h"
#include "config/tokens.h"

static const char good[] = "version: 1\n"
                           "node: {name: n1, data_dir: /d}\n"
                           "cluster: {name: c, seeds: [\"127.0.0.1:1\"]}\n"
                           "listen: {peer: \"127.0.0.1:1\"}\n"
                           "tls: {ca: ca.crt, cert: a.crt, key: a.key}\n"
                           "auth: none\n";

static struct rf_problems     problems;
static struct rf_node_config *node;
static char                   path[64];

/* Loads the text as a node's file. */
static enum rf_rc load(const char *text)
{
    int fd = -1;
    snprintf(path, sizeof(path), "/tmp/rf-config-XXXXXX");
    fd = mkstemp(path);
    assert_true(fd >= 0);
    assert_int_equal((ssize_t)strlen(text), write(fd, text, strlen(text)));
    close(fd);
    enum rf_rc rc = rf_node_config_load(path, node, &problems).rc;
    unlink(path);
    return rc;
}

static enum rf_rc load_with(const char *more)
{
    char text[2048];
    snprintf(text, sizeof(text), "%s%s", good, more);
    return load(text);
}

static int fresh(void **state)
{
    (void)state;
    problems = (struct rf_problems){0};
    node = RF_NEW(struct rf_node_config);
    return 0;
}

static int clean(void **state)
{
    (void)state;
    rf_mem_free(node);
    rf_problems_fini(&problems);
    return 0;
}

/* Resets the state within a test. */
static void again(void)
{
    clean(NULL);
    fresh(NULL);
}

static void assert_problem(const char *expected)
{
    rf_buf_append(&problems.text, "", 1);
    problems.text.size--;
    if (strstr((const char *)problems.text.data, expected) == NULL) {
        fail_msg("expected \"%s\" in:\n%s", expected, (const char *)problems.text.data);
    }
}

/* The documented defaults, written out beside the required keys. */
static const char full_node[] =
    "version: 1\n"
    "node: {name: n1, data_dir: /d, region: main, rack: r1, threads: 0}\n"
    "cluster: {name: c, seeds: [\"127.0.0.1:1\"], vnodes: 256, gossip_interval: 1s, dead_after: 10s, test_cut_off: false}\n"
    "listen: {peer: \"127.0.0.1:1\", client: \"0.0.0.0:7443\"}\n"
    "tls: {ca: ca.crt, cert: a.crt, key: a.key}\n"
    "auth: none\n"
    "http: {http2: true, max_streams: 4096}\n"
    "limits: {max_value: 8MiB, request_timeout: 2s, requests_per_second: 0, max_connections: 10000, client_memory: 256MiB,\n"
    "         max_requests: 4096, header_timeout: 10s, body_timeout: 60s, idle_timeout: 75s,\n"
    "         max_connections_per_address: 0, drain_delay: 0, idempotency_window: 15m}\n"
    "storage: {memtable: 64MiB, memtable_total: 256MiB, block_cache: 64MiB, wal_max: 1GiB, change_log: 0,\n"
    "  open_files: 4096, file_max: 1GiB,\n"
    "          partitions: 16, durability: group, disk_reserve: 5%, compaction: on, scrub_interval: 30d,\n"
    "          compaction_bandwidth: none}\n"
    "repair: {hint_window: 3h, interval: 5s, bandwidth: 50MiB/s, yield: on}\n"
    "clock: {max_ahead: 500ms, test_offset: 0}\n"
    "log: {level: info, format: logfmt, slow_request: 500ms}\n"
    "audit: {file_mode: 0640, rotate_size: 0, keep_files: 0}\n"
    "plugins: {dir: /usr/lib/ringfort/plugins, allow_io: false, save_failed_calls: false}\n"
    "tables_dir: tables.d\n";
static const char full_table[] =
    "version: 1\n"
    "table: t\n"
    "replication: {n: 3, write_quorum: 2, read_quorum: 2, weak: false}\n"
    "read_repair: confirm\n"
    "placement: {plugin: placement-rack}\n"
    "conflict: {plugin: conflict-lww}\n"
    "compaction: {plugin: compaction-stl}\n"
    "durability: node\n"
    "storage: {plugin: storage-lsm}\n"
    "key_groups: {parts: 1}\n"
    "compression: lz4\n"
    "ttl: none\n"
    "max_ttl: none\n"
    "tombstone_grace: 10d\n"
    "row_cache: off\n"
    "requests_per_second: 0\n"
    "bloom_bits_per_key: 10\n"
    "default_consistency: eventual\n";

static bool is_written(const struct rf_tree *map, const char *setting)
{
    char   key[64];
    size_t n = strcspn(setting, ".");
    snprintf(key, sizeof(key), "%.*s", (int)n, setting);
    const struct rf_tree *entry = rf_tree_get(map, key);
    return entry != NULL && (setting[n] == 0 || is_written(entry, setting + n + 1));
}

static void fail_on_difference(const struct rf_setting *row, void *user)
{
    (void)user;
    fail_msg("%s: the default is %s, which is not the documented one", row->path, row->def);
}

/* The smallest file and the full one must give the same values. This also fails when the full one lacks a
 * default, so a new setting needs a line there. */
static void assert_defaults(const struct rf_setting *rows, uint32_t n_rows, const char *smallest,
                            const char *full, size_t size)
{
    const char        *texts[] = {smallest, full};
    struct rf_document documents[2];
    uint8_t           *configs[2];
    for (int i = 0; i < 2; i++) {
        configs[i] = rf_mem_alloc(size);
        assert_rc_ok(rf_tree_parse("/tmp/x", rf_slice_str(texts[i]), &documents[i], &problems));
        assert_rc_ok(rf_schema_apply(rows, n_rows, &documents[i], &documents[i].root, configs[i],
                                     &problems));
    }
    for (uint32_t i = 0; i < n_rows; i++) {
        const char *def = rows[i].def;
        if (def != NULL && def[0] != 0 && !is_written(&documents[1].root, rows[i].path)) {
            fail_msg("%s: the default %s is not documented", rows[i].path, def);
        }
    }
    rf_schema_diff(rows, n_rows, configs[0], configs[1], fail_on_difference, NULL);
    for (int i = 0; i < 2; i++) {
        rf_document_free(&documents[i]);
        rf_mem_free(configs[i]);
    }
}

/* Every default has its documented value (S21, S22, S44, S51, S57, S112, D5, D9, D22). */
static void defaults(void **state)
{
    (void)state;
    assert_defaults(rf_node_settings, rf_n_node_settings, good, full_node,
                    sizeof(struct rf_node_config));
    assert_defaults(rf_table_settings, rf_n_table_settings, "version: 1\ntable: t\n", full_table,
                    sizeof(struct rf_table_config));
}

/* Missing settings derive from others: paths from the file's folder, and advertised addresses from the
 * listening ones. */
static void derived_values(void **state)
{
    (void)state;
    assert_int_equal(RF_OK, load(good));
    assert_string_equal("/tmp/ca.crt", node->tls.ca);
    assert_string_equal("/tmp/tables.d", node->tables_dir);
    assert_string_equal("127.0.0.1:1", node->advertise.peer);
    assert_string_equal("127.0.0.1:7443", node->advertise.client);
    assert_true(node->auth.none);
}

/* The default of every setting passes its own check, and every setting has a description. */
static void rows_are_sound(void **state)
{
    (void)state;
    const struct rf_setting *tables[] = {rf_node_settings, rf_table_settings};
    const uint32_t           counts[] = {rf_n_node_settings, rf_n_table_settings};
    uint8_t                 *space = rf_mem_alloc(sizeof(struct rf_node_config) + 4096);
    for (int t = 0; t < 2; t++) {
        for (uint32_t i = 0; i < counts[t]; i++) {
            const struct rf_setting *row = &tables[t][i];
            char                     why[160] = "";
            assert_true(strlen(row->doc) > 5);
            if (row->def != NULL && row->def[0] != 0 &&
                !rf_ok(rf_setting_parse(row, row->def, "/x", space, why))) {
                fail_msg("%s: default %s: %s", row->path, row->def, why);
            }
            /* Tests need not wait: times go down to 100 ms. Those of items count in seconds. */
            bool of_items = strstr(row->path, "ttl") != NULL || strstr(row->path, "grace") != NULL;
            assert_true(row->type != RF_SET_TIME || row->min <= (of_items ? 1000 : 100));
            for (uint32_t j = 0; j < i; j++) {
                assert_string_not_equal(row->path, tables[t][j].path);
            }
        }
    }
    rf_mem_free(space);
}

/* One run reports every mistake. */
static void all_problems_at_once(void **state)
{
    (void)state;
    assert_int_equal(RF_CONFIG_INVALID, load("version: 2\n"
                                             "node: {name: \"-x\", rak: r1}\n"
                                             "cluster: {name: c, seeds: [no/sense], vnodes: many}\n"
                                             "listen: {peer: \"127.0.0.1:99999\"}\n"
                                             "limits: {max_value: 8}\n"
                                             "storage: 7\n"
                                             "log: {level: loud}\n"));
    assert_problem(":1:10: error: version: 2 is above the allowed 1");
    assert_problem(":2:14: error: node.name: expected a name");
    assert_problem("unknown key 'node.rak'; did you mean 'rack'?");
    assert_problem("cluster.seeds: expected at most 32 addresses host:port");
    assert_problem("cluster.vnodes: expected a whole number");
    assert_problem("listen.peer: expected an address host:port");
    assert_problem("limits.max_value: the unit is missing; write for example 64MiB");
    assert_problem("storage: expected a map of keys and values");
    assert_problem("log.level: expected one of debug|info|warn|error");
    assert_problem("the key 'node.data_dir' is missing");
    assert_problem("the key 'tls.ca' is missing");
    assert_true(problems.count >= 13);
}

static uint32_t occurrences(const char *text)
{
    uint32_t n = 0;
    rf_buf_append(&problems.text, "", 1);
    problems.text.size--;
    for (const char *at = (const char *)problems.text.data; (at = strstr(at, text)) != NULL; at++) {
        n++;
    }
    return n;
}

/* A syntax error (duplicate key, tag) is reported once, and does not hide wrong values before and
 * after it. */
static void forms_hide_no_values(void **state)
{
    (void)state;
    assert_int_equal(RF_CONFIG_INVALID, load("version: 2\n"
                                             "node: !a {name: n1, data_dir: /d}\n"
                                             "cluster: !a x\n"
                                             "listen: {peer: nonsense}\n"
                                             "listen: {client: nonsense}\n"
                                             "tls: {ca: !a x, cert: !!str x}\n"
                                             "storage: {partitions: 12}\n"
                                             "auth: none\n"));
    assert_problem(":1:10: error: version: 2 is above");
    assert_problem(":2:7: error: tags are not allowed");
    assert_problem(":3:10: error: tags are not allowed");
    assert_problem(":4:16: error: listen.peer: expected an address");
    assert_problem(":5:1: error: duplicate key 'listen'");
    assert_problem(":5:18: error: listen.client: expected an address");
    assert_problem(":6:11: error: tags are not allowed");
    assert_problem(":6:23: error: tags are not allowed");
    assert_problem(":6:1: error: the key 'tls.key' is missing");
    assert_problem(":7:23: error: storage.partitions: must be a power of two");
    assert_int_equal(10, problems.count);
    assert_int_equal(10, occurrences(": error: "));
    again();
    /* Invalid YAML from some line on: the earlier settings are checked, and later ones are not reported as
     * missing. */
    assert_int_equal(RF_CONFIG_INVALID,
                     load("version: 2\nnode: {name: \"-x\"}\nlog: {level: [}\n"));
    assert_problem(":1:10: error: version: 2 is above");
    assert_problem(":2:14: error: node.name: expected a name");
    assert_int_equal(0, occurrences("is missing"));
}

/* A missing key is reported at its parent. */
static void missing_keys_have_a_place(void **state)
{
    (void)state;
    assert_int_equal(RF_CONFIG_INVALID, load("version: 1\n"
                                             "node: {name: n1}\n"
                                             "listen: {}\n"
                                             "auth:\n"
                                             "  {}\n"
                                             "cluster: {name: c, seeds: []}\n"));
    assert_problem(":2:1: error: the key 'node.data_dir' is missing (data directory of this node)\n"
                   "    node: {name: n1}\n    ^\n");
    assert_problem(":3:1: error: the key 'listen.peer' is missing");
    assert_problem(":1:1: error: the key 'tls.ca' is missing");
    assert_problem(":4:1: error: the key 'auth.tokens_file' is missing");
    assert_problem(":6:27: error: cluster.seeds: at least one seed");
    assert_int_equal(problems.count, occurrences(": error: "));
}

static void refused(const char *more, const char *expected)
{
    again();
    assert_int_equal(RF_CONFIG_INVALID, load_with(more));
    assert_problem(expected);
}

static void accepted(const char *more)
{
    again();
    if (load_with(more) != RF_OK) {
        rf_buf_append(&problems.text, "", 1);
        fail_msg("%s\n%s", more, (const char *)problems.text.data);
    }
}

/* Wrong units, ranges and types each get a message with a valid form. */
static void values(void **state)
{
    (void)state;
    refused("limits: {request_timeout: 2}\n", "the unit is missing; write for example 10s");
    refused("limits: {request_timeout: 2y}\n", "unknown unit; write for example 10s");
    refused("limits: {request_timeout: fast}\n", "expected a number with a unit, such as 10s");
    refused("limits: {request_timeout: 99ms}\n", "99ms is below the allowed 100 ms");
    refused("limits: {request_timeout: 99999999999999999999s}\n", "expected a number");
    refused("limits: {request_timeout: 9223372036854775807h}\n", "the number is too large");
    refused("limits: {max_value: 65MiB}\n", "65MiB is above the allowed 67108864 bytes");
    refused("limits: {max_connections: 1.5}\n", "expected a whole number");
    refused("limits: {max_connections: [1]}\n", "limits.max_connections: expected one value");
    refused("repair: {bandwidth: 50MiB}\n", "unknown unit; write for example 50MiB/s");
    refused("storage: {disk_reserve: 5}\n", "the unit is missing; write for example 5%");
    refused("storage: {disk_reserve: 5.123%}\n", "at most two decimals");
    refused("storage: {disk_reserve: 60%}\n", "60% is above the allowed 50%");
    refused("storage: {partitions: 12}\n", "storage.partitions: must be a power of two");
    refused("tls: {client_cert: x}\n", "duplicate key 'tls'");
    refused("zebra: 1\n", "unknown key 'zebra'");
    refused("limits: {max_value: 17MiB}\n",
            "replicas need up to 3s for such a value; allow it with limits.request_timeout");
    accepted("limits: {max_value: 16MiB}\n");
    refused("limits: {client_memory: 10MiB}\n", "must have room for a value of limits.max_value");
    accepted("limits: {client_memory: 11MiB}\n");
    accepted("limits: {client_memory: 1MiB, max_value: 100KiB}\n");
    accepted("limits: {max_value: 64MiB, request_timeout: 8s}\n");
    accepted("limits: {request_timeout: 100ms}\n");
    accepted("limits: {request_timeout: 2s, max_value: 0, max_connections: 5}\n"
             "storage: {disk_reserve: 2.5%}\nrepair: {bandwidth: 1GiB/s}\n");
    accepted("advertise: {client: \"[::1]:7443\", peer: \"host.example:1\"}\n");
    refused("advertise: {peer: \"::1:7443\"}\n", "expected an address host:port");
    refused("advertise: {peer: \"host:0\"}\n", "expected an address host:port");
    refused("advertise: {peer: \"host\"}\n", "expected an address host:port");
}

/* Access without authentication must be configured explicitly. */
static void open_access_is_explicit(void **state)
{
    (void)state;
    char text[1024];
    snprintf(text, sizeof(text), "%.*s", (int)(strlen(good) - strlen("auth: none\n")), good);
    assert_int_equal(RF_CONFIG_INVALID, load(text));
    assert_problem(
        "the key 'auth.tokens_file' is missing; to run without authentication, write `auth: none`");
    strcat(text, "auth: open\n");
    assert_int_equal(RF_CONFIG_INVALID, load(text));
    assert_problem("auth: expected the word none, or a map");
}

static enum rf_rc listen_on(const char *client, const char *peer)
{
    char text[1024];
    again();
    snprintf(text, sizeof(text),
             "version: 1\nnode: {name: n1, data_dir: /d}\n"
             "cluster: {name: c, seeds: [\"127.0.0.1:9\"]}\n"
             "listen: {client: \"%s\", peer: \"%s\"}\n"
             "tls: {ca: ca.crt, cert: a.crt, key: a.key}\nauth: none\n",
             client, peer);
    return load(text);
}

/* Clients and peers cannot use the same address. Nothing else would detect this, because threads share
 * ports. */
static void ports_are_apart(void **state)
{
    (void)state;
    assert_int_equal(RF_CONFIG_INVALID, listen_on("127.0.0.1:1", "127.0.0.1:1"));
    assert_problem(":4:39: error: listen.peer: clients and peers need ports of their own");
    assert_int_equal(RF_CONFIG_INVALID, listen_on("0.0.0.0:1", "127.0.0.1:1"));
    assert_int_equal(RF_CONFIG_INVALID, listen_on("127.0.0.1:1", "[::]:1"));
    assert_int_equal(RF_CONFIG_INVALID, listen_on("*:1", "[::1]:1"));
    assert_int_equal(RF_OK, listen_on("127.0.0.1:1", "127.0.0.2:1"));
    assert_int_equal(RF_OK, listen_on("127.0.0.1:1", "127.0.0.1:11"));
}

/* The addresses that other nodes and clients get must belong to this machine (D21). */
static void told_addresses(void **state)
{
    (void)state;
    assert_int_equal(RF_OK, listen_on("0.0.0.0:7443", "[::1]:1"));
    assert_string_equal("[::1]:7443", node->advertise.client);
    assert_int_equal(RF_OK, listen_on("127.0.0.2:7443", "127.0.0.1:1"));
    assert_string_equal("127.0.0.2:7443", node->advertise.client);
    assert_int_equal(RF_CONFIG_INVALID, listen_on("127.0.0.1:2", "0.0.0.0:1"));
    assert_problem(":4:39: error: listen.peer: the other nodes cannot dial that");
    assert_int_equal(RF_CONFIG_INVALID, listen_on("127.0.0.1:2", "*:1"));
    assert_problem("listen.peer: the other nodes cannot dial that");
    assert_int_equal(RF_CONFIG_INVALID, listen_on("127.0.0.1:2", "fd00::1:7444"));
    assert_problem("IPv6 needs brackets");
    assert_int_equal(RF_CONFIG_INVALID, listen_on("127.0.0.1:9", "127.0.0.1:1"));
    assert_problem("cluster.seeds: 127.0.0.1:9 is this node's address for clients");
}

/* ---- Tokens ------------------------------------------------------------------------------- */

#define HASH "0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef"

static enum rf_rc load_tokens(const char *text, struct rf_tokens *ret_tokens)
{
    again();
    *ret_tokens = (struct rf_tokens){0};
    snprintf(path, sizeof(path), "/tmp/rf-tokens-XXXXXX");
    int fd = mkstemp(path);
    assert_true(fd >= 0);
    assert_int_equal((ssize_t)strlen(text), write(fd, text, strlen(text)));
    close(fd);
    static struct rf_node_config names;
    snprintf(names.auth.tokens_file, sizeof(names.auth.tokens_file), "%s", path);
    enum rf_rc rc = rf_tokens_load(&names, ret_tokens, &problems).rc;
    unlink(path);
    return rc;
}

/* A time is accepted exactly as written or refused. A time in the past does not become "never". */
static void times_of_tokens(void **state)
{
    static struct rf_tokens list;
    static const char      *refused[] = {"27-01-01T00:00:00Z",    "2027-02-30T00:00:00Z",
                                         "2027-1-1T00:00:00Z",    "2027-01-01T00:00:00",
                                         "2027-01-01T00:00:00Z0", "0027-1-01T00:00:00Z",
                                         "2027-01-01T00:00:00+1"};
    static const char      *past[] = {"1970-01-01T00:00:00Z", "1969-12-31T23:59:59Z",
                                      "1901-01-01T00:00:00Z"};
    char                    text[300];
    (void)state;
    for (size_t i = 0; i < sizeof(refused) / sizeof(refused[0]); i++) {
        snprintf(text, sizeof(text),
                 "version: 1\ntokens:\n  - {id: a, role: admin, sha256: " HASH
                 ", expires: \"%s\"}\n",
                 refused[i]);
        assert_int_equal(RF_CONFIG_INVALID, load_tokens(text, &list));
        assert_problem("error: expires: must look like 2027-01-01T00:00:00Z");
    }
    for (size_t i = 0; i < sizeof(past) / sizeof(past[0]); i++) {
        snprintf(text, sizeof(text),
                 "version: 1\ntokens:\n  - {id: a, role: admin, sha256: " HASH
                 ", expires: \"%s\"}\n",
                 past[i]);
        assert_int_equal(RF_OK, load_tokens(text, &list));
        assert_int_equal(0, list.list[0].expires_ms);
    }
}

/* The tokens file has a schema, so that a mistyped `expires` is an error and not a token without an end. */
static void tokens(void **state)
{
    (void)state;
    static struct rf_tokens list;
    assert_int_equal(RF_OK,
                     load_tokens("version: 1\ntokens:\n  - {id: a, role: admin, sha256: " HASH "}\n"
                                 "  - {id: b, role: admin, sha256: " HASH
                                 ", expires: 2001-01-01T00:00:00Z}\n",
                                 &list));
    assert_int_equal(2, list.n);
    assert_string_equal("a", list.list[0].id);
    assert_int_equal(0x01, list.list[0].sha256[0]);
    assert_true(list.list[0].expires_ms == RF_TOKEN_LASTS);
    assert_int_equal(UINT64_C(978307200000), list.list[1].expires_ms);
    assert_int_equal(RF_CONFIG_INVALID,
                     load_tokens("tokns: []\n"
                                 "tokens:\n"
                                 "  - {id: a, role: admin, sha256: " HASH
                                 ", expire: 2001-01-01T00:00:00Z}\n"
                                 "  - {id: b, rolle: admin, sha256: 12}\n"
                                 "  - {id: c, role: king, sha256: " HASH ", expires: tomorrow}\n"
                                 "  - text\n"
                                 "  - {id: d, id: e, role: admin}\n",
                                 &list));
    assert_problem(":1:1: error: unknown key 'tokns'; did you mean 'tokens'?");
    assert_problem(":3:100: error: unknown key 'expire'; did you mean 'expires'?");
    assert_problem(":4:13: error: unknown key 'rolle'; did you mean 'role'?");
    assert_problem(":4:5: error: the key 'role' is missing");
    assert_problem(":4:35: error: sha256: must be the SHA-256 of the whole token");
    assert_problem(":5:19: error: role: unknown role; known are 'admin', 'monitor' and those in "
                   "`roles`");
    assert_problem("error: expires: must look like 2027-01-01T00:00:00Z");
    assert_problem(":6:5: error: expected a token: {id, sha256, role}");
    assert_problem(":7:13: error: duplicate key 'id'");
    assert_problem(":7:5: error: the key 'sha256' is missing");
    assert_int_equal(10, problems.count);
    assert_int_equal(RF_CONFIG_INVALID, load_tokens("version: 2\ntokens: []\n", &list));
    assert_problem(":1:10: error: version: 2 is above the allowed 1");
    assert_int_equal(RF_CONFIG_INVALID, load_tokens("{}\n", &list));
    assert_problem(":1:1: error: the key 'tokens' is missing");
    assert_int_equal(RF_CONFIG_INVALID, load_tokens("tokens: {id: a}\n", &list));
    assert_problem(":1:9: error: tokens: expected a list");
}

/* ---- Tables ------------------------------------------------------------------------------- */

static enum rf_rc load_table(const char *text, struct rf_table_config *ret_config)
{
    struct rf_document document;
    enum rf_rc         rc =
        rf_table_config_parse("t.yaml", rf_slice_str(text), ret_config, &document, &problems).rc;
    rf_document_free(&document);
    return rc;
}

static void table_refused(const char *text, const char *expected)
{
    struct rf_table_config config;
    again();
    assert_int_equal(RF_CONFIG_INVALID, load_table(text, &config));
    assert_problem(expected);
}

/* Defaults of a table, the rules for quorums (S161, S164), and the modes of durability (D5). */
static void tables(void **state)
{
    (void)state;
    struct rf_table_config config;
    assert_int_equal(RF_OK, load_table("version: 1\ntable: t\n", &config));
    assert_int_equal(3, config.n);
    assert_int_equal(2, config.write_quorum);
    assert_int_equal(2, config.read_quorum);
    assert_string_equal("conflict-lww", config.conflict.plugin);
    assert_true(config.durability == 0 && config.interval_ms == 0);
    assert_int_equal(INT64_C(864000000), config.tombstone_grace_ms);
    assert_int_equal(0, config.row_cache_bytes);
    assert_int_equal(0, config.ttl_ms);
    assert_int_equal(RF_OK,
                     load_table("version: 1\ntable: t\nrow_cache: off\nttl: none\n"
                                "replication: {write_quorum: 1, read_quorum: 1, weak: true}\n",
                                &config));
    assert_true(config.weak);
    table_refused("version: 1\ntable: t\nreplication: {write_quorum: 1, read_quorum: 2}\n",
                  "write `weak: true`");
    table_refused("version: 1\ntable: t\nreplication: {n: 2, write_quorum: 3}\n",
                  "a quorum above n = 2 can never be met");
    table_refused("version: 1\ntable: t\nttl: 10d\nmax_ttl: 1d\n",
                  ":3:6: error: ttl: above max_ttl");
    assert_int_equal(RF_OK,
                     load_table("version: 1\ntable: t\ndurability: {interval: 25ms}\n", &config));
    assert_int_equal(25, config.interval_ms);
    assert_int_equal(RF_OK, load_table("version: 1\ntable: t\ndurability: group\n", &config));
    assert_true(config.durability == 1 && config.interval_ms == 0);
    assert_int_equal(RF_OK, load_table("version: 1\ntable: t\ndurability: none\n", &config));
    assert_true(config.durability == 3 && config.interval_ms == 0);
    table_refused("version: 1\ntable: t\ndurability: sometimes\n",
                  "expected one of node|group|interval|none");
    table_refused("version: 1\ntable: t\ndurability: {interval: 10}\n", "the unit is missing");
    table_refused("version: 1\ntable: t\ndurability: {interval: 0}\n", "below the allowed 1 ms");
    table_refused("version: 1\ntable: t\ndurability: {intervall: 10ms}\n", "did you mean");
    table_refused("version: 1\ntable: ../t\n", "table: expected a name");
    table_refused("version: 1\ntable: t\nreplication: {weak: perhaps}\n", "expected true or false");
    table_refused("version: 1\n", "the key 'table' is missing");
    table_refused("version: 1\ntable: t\ntombstone_grace: 10\n", "the unit is missing");
    table_refused("version: 1\ntable: t\ntombstone_grace: 10ms\n", "below the allowed 1000 ms");
}

/* The warning for a valid file; NULL: none. */
static void warned(const char *expected)
{
    rf_buf_append(&problems.warnings, "", 1);
    const char *text = (const char *)problems.warnings.data;
    assert_int_equal(0, problems.count);
    assert_int_equal(expected != NULL, problems.n_warnings);
    if (expected != NULL && strstr(text, expected) == NULL) {
        fail_msg("expected \"%s\" in:\n%s", expected, text);
    }
}

/* A definition with replication.sloppy is read, with a warning that names its place. */
static void a_removed_setting(void **state)
{
    (void)state;
    again();
    struct rf_table_config config;
    assert_int_equal(
        RF_OK, load_table("version: 1\ntable: t\nreplication: {n: 3, sloppy: true}\n", &config));
    warned(":3:21: warning: " RF_SLOPPY_IS_GONE "\n"
           "    replication: {n: 3, sloppy: true}\n                        ^\n");
    again();
    assert_int_equal(RF_OK,
                     load_table("version: 1\ntable: t\nreplication: {sloppy: false}\n", &config));
    assert_true(config.names_sloppy && config.n == 3);
}

static const char with_variables[] =
    "version: 1\n"
    "node:\n"
    "  name: ${RF_T_NAME}\n"
    "  data_dir: /d/${RF_T_NAME}/$${x}\n"
    "  rack: ${RF_T_EMPTY:-}\n"
    "  threads: ${RF_T_NONE:-${RF_T_NUMBER}}\n"
    "cluster: {name: \"${RF_T_NONE:-c}\", seeds: \"${RF_T_SEEDS}\"}\n"
    "listen: {peer: \"127.0.0.1:${RF_T_NUMBER:-${RF_T_NONE}}\"}\n"
    "tls: {ca: ~/ca.crt, cert: \"${RF_T_YAML}\", key: a.key, client_key: \"${RF_T_NONE:-}\"}\n"
    "http: {http2: \"${RF_T_NONE:-false}\"}\n"
    "auth: none\n";

/* Settings of each type can come from the environment, and a value is never read as YAML or expanded again. */
static void variables(void **state)
{
    (void)state;
    setenv("RF_T_NAME", "n7", 1);
    setenv("RF_T_EMPTY", "", 1);
    setenv("RF_T_NUMBER", "3", 1);
    setenv("RF_T_SEEDS", "a:1, b,[::1]", 1);
    setenv("RF_T_YAML", "/x\", key: ${RF_T_NAME}", 1);
    setenv("HOME", "/home/rf", 1);
    assert_int_equal(RF_OK, load(with_variables));
    assert_string_equal("/d/n7/${x}", node->node.data_dir);
    assert_string_equal("r1", node->node.rack);
    assert_int_equal(3, node->node.threads);
    assert_string_equal("c", node->cluster.name);
    assert_int_equal(3, node->cluster.seeds.n);
    assert_string_equal("b:7444", node->cluster.seeds.list[1]);
    assert_string_equal("[::1]:7444", node->cluster.seeds.list[2]);
    assert_string_equal("127.0.0.1:3", node->listen.peer);
    assert_string_equal("/home/rf/ca.crt", node->tls.ca);
    assert_string_equal("/x\", key: ${RF_T_NAME}", node->tls.cert);
    assert_false(node->http.http2);
    refused("tables_dir: ${RF_T_NONE}\n",
            ":7:13: error: the environment variable RF_T_NONE is not set");
    assert_int_equal(1, problems.count);
    refused("tables_dir: ${RF_T_EMPTY}\n", "tables_dir: must not be empty");
    refused("tables_dir: ${RF_T_NAME:?x}\n", "expected ${NAME} or ${NAME:-default}");
    refused("tables_dir: ${RF_T_NAME:-x\n", "expected ${NAME} or ${NAME:-default}");
    refused("tables_dir: ${RF_T_NAME\n", "expected ${NAME} or ${NAME:-default}");
    refused("tables_dir: ~anna/x\n", "only ~/ stands for a home directory");
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, fresh, clean)

/* A start never waits for a FIFO or a device, whichever setting names it. An alarm ends a test that would
 * wait for ever. */
static void only_regular_files_are_opened(void **state)
{
    struct rf_tokens *tokens = RF_NEW(struct rf_tokens);
    char              fifo[] = "/tmp/rf-fifo-XXXXXX";
    (void)state;
    alarm(20);
    assert_non_null(mkdtemp(fifo));
    assert_int_equal(0, rmdir(fifo));
    assert_int_equal(0, mkfifo(fifo, 0600));
    assert_rc(RF_CONFIG_INVALID, rf_node_config_load(fifo, node, &problems));
    assert_problem("cannot open the file: it is not a regular file");
    assert_rc(RF_CONFIG_INVALID, rf_node_config_load("/dev/zero", node, &problems));
    assert_rc(RF_CONFIG_INVALID, rf_node_config_load("/tmp", node, &problems));
    assert_int_equal(3, problems.count);
    snprintf(node->auth.tokens_file, sizeof(node->auth.tokens_file), "%s", fifo);
    snprintf(node->cluster.hash_secret_file, sizeof(node->cluster.hash_secret_file), "%s", fifo);
    assert_rc(RF_CONFIG_INVALID, rf_tokens_load(node, tokens, &problems));
    assert_int_equal(0, rf_hash_secret_load(node, &problems));
    assert_int_equal(5, problems.count);
    assert_int_equal(0, unlink(fifo));
    rf_mem_free(tokens);
    alarm(0);
}

/* A file that every user may write is refused, and so is a secret that every user may read. */
static void files_are_guarded(void **state)
{
    struct rf_tokens *tokens = RF_NEW(struct rf_tokens);
    char              file[] = "/tmp/rf-open-XXXXXX";
    int               fd = mkstemp(file);
    (void)state;
    assert_true(fd >= 0);
    assert_int_equal(30, write(fd, "tokens: [] # and more to read\n", 30));
    close(fd);
    snprintf(node->auth.tokens_file, sizeof(node->auth.tokens_file), "%s", file);
    snprintf(node->cluster.hash_secret_file, sizeof(node->cluster.hash_secret_file), "%s", file);
    assert_int_equal(0, chmod(file, 0640));
    assert_rc_ok(rf_tokens_load(node, tokens, &problems));
    assert_int_not_equal(0, rf_hash_secret_load(node, &problems));
    assert_int_equal(0, chmod(file, 0644));
    assert_rc_ok(rf_tokens_load(node, tokens, &problems));
    assert_int_equal(0, rf_hash_secret_load(node, &problems));
    assert_problem("every user may read it");
    assert_int_equal(0, chmod(file, 0642));
    assert_rc(RF_CONFIG_INVALID, rf_tokens_load(node, tokens, &problems));
    assert_problem("every user may write it");
    assert_int_equal(0, unlink(file));
    rf_mem_free(tokens);
}

/* YAML's forms of "nothing" are not text, unless they are quoted. Null is an absent key; a key without anything may be a forgotten value. */
static void null_is_no_value(void **state)
{
    static const char *const words[] = {"null", "Null", "NULL", "~"};
    static struct rf_tokens  list;
    (void)state;
    for (size_t i = 0; i < sizeof(words) / sizeof(words[0]); i++) {
        char more[100];
        snprintf(more, sizeof(more), "tables_dir: %s\n", words[i]);
        accepted(more);
        assert_string_equal("/tmp/tables.d", node->tables_dir);
    }
    refused("tables_dir:\n", "no value is given");
    assert_int_equal(1, problems.count);
    assert_int_equal(
        RF_CONFIG_INVALID,
        load_tokens("tokens:\nroles: {a: {tables: [t], allow: [read], prefixes: }}\n", &list));
    assert_int_equal(1, problems.count);
    assert_problem("expected a list of texts");
    static const char *const all_keys[] = {"null", "~", "\"${RF_NEVER_SET:-}\""};
    for (size_t i = 0; i < sizeof(all_keys) / sizeof(all_keys[0]); i++) {
        char text[128];
        snprintf(text, sizeof(text),
                 "tokens:\nroles: {a: {tables: [t], allow: [read], prefixes: %s}}\n", all_keys[i]);
        again();
        assert_int_equal(RF_CONFIG_INVALID, load_tokens(text, &list));
        assert_problem("expected a list of texts");
    }
    again();
    assert_int_equal(RF_OK, load_with("tables_dir: \"null\"\n"));
    assert_string_equal("/tmp/null", node->tables_dir);
    accepted("limits:\n  # max_value: 1MiB\n");
    assert_int_equal(8 << 20, node->limits.max_value_bytes);
}

/* A program that loads and saves YAML turns off into false. */
static void switches(void **state)
{
    (void)state;
    accepted(
        "storage: {compaction: false, scrub_interval: false}\nrepair: {yield: true, interval: Off}\nhttp: {http2: NO}\n");
    assert_true(node->storage.compaction == 1 && node->repair.yield == 0 && !node->http.http2);
    assert_true(node->storage.scrub_interval_ms == 0 && node->repair.interval_ms == 0);
    refused("repair: {interval: 0}\n", "below the allowed");
}

/* All these forms are accepted. A quorum that is not named is 2 wherever that is valid, and else a majority. */
static void forms_and_quorums(void **state)
{
    static const struct {
        const char *text;
        int64_t     write_quorum;
    } samples[] = {
        {"ttl: 90 m\nrow_cache: off\nmax_ttl: none\nreplication: {n: 2, weak: false}", 2},
        {"replication: {n: 5, weak: true}", 2},
        {"replication: {n: 4, read_quorum: 3}", 2},
        {"replication: {n: 5}", 3},
        {"replication: {n: 1, weak: true}", 1},
        {"ttl: 1h30m", 2},
        {"row_cache: 0.0", 2},
        {"row_cache: none", 2},
        {"compression: LZ4", 2},
        {"replication: {weak: no}", 2},
        {"ttl: &a 1h", 2},
        {"ttl: null", 2},
        {"hooks:", 2},
        {"<<: {ttl: 1h}", 2}};
    (void)state;
    for (size_t i = 0; i < sizeof(samples) / sizeof(samples[0]); i++) {
        struct rf_table_config config = {0};
        char                   text[200];
        snprintf(text, sizeof(text), "version: 1\ntable: t\n%s\n", samples[i].text);
        again();
        if (load_table(text, &config) != RF_OK || config.write_quorum != samples[i].write_quorum) {
            fail_msg("%s", samples[i].text);
        }
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(only_regular_files_are_opened),
        TEST(files_are_guarded),
        TEST(null_is_no_value),
        TEST(defaults),
        TEST(variables),
        TEST(switches),
        TEST(forms_and_quorums),
        TEST(derived_values),
        TEST(rows_are_sound),
        TEST(all_problems_at_once),
        TEST(values),
        TEST(open_access_is_explicit),
        TEST(tables),
        TEST(a_removed_setting),
        TEST(forms_hide_no_values),
        TEST(missing_keys_have_a_place),
        TEST(ports_are_apart),
        TEST(told_addresses),
        TEST(tokens),
        TEST(times_of_tokens),
    };
    return cmocka_run_group_tests_name("config", tests, NULL, NULL);
}
