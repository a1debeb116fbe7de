/* The writes of `./dev bench large`. One definition of each workload serves a Ringfort cluster and RocksDB, so both get the
 * same keys and values. `ringfort bench` cannot do this: it sends neither deletes nor TTLs, and it repeats its values.
 *
 * Usage: bench_large ringfort|rocksdb WORKLOAD ITEMS WRITES SEED TTL PLACE...
 * PLACE is the address of each node (with $RINGFORT_CA and $RINGFORT_TOKEN), or RocksDB's directory.
 * It prints one JSON object. Writes that the cluster rejects are counted, and not repeated. */
#define _GNU_SOURCE /* memmem */
#include <rocksdb/c.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "cli/bench/load.h"
#include "http/base64.h"
#include "http/chunked.h"
#include "http/client.h"
#include "http/json.h"

/* phases.py calculates the live data from these three sizes. */
#define KEY_BYTES 16u
#define VALUE_BYTES 1000u
#define SMALL_BYTES 100u

#define BATCH 100u
#define CONNECTIONS 6u
#define TRICKLE_RATE 200u /* writes per second */
#define TRICKLE_CONNECTIONS 32u
#define BACKOFF_US 100000u
#define YEAR_S (365u * 86400)

enum workload {
    FILL,      /* each item once */
    OVERWRITE, /* uniformly random items */
    DELETE,    /* nine of each ten items */
    EXPIRE,    /* like FILL; one item in a hundred lives for a year, the others for TTL seconds */
    TRICKLE,   /* new small items after the first ITEMS, one per request, until SIGINT */
    N_WORKLOADS
};

struct plan {
    enum workload workload;
    uint64_t      items, writes, seed, ttl_s, batch;
    const char   *token;
};

struct write {
    char     key[KEY_BYTES + 1];
    uint64_t value[VALUE_BYTES / sizeof(uint64_t)];
    size_t   value_bytes; /* 0: a delete */
    uint64_t ttl_s;       /* 0: none */
};

/* Keys are a bijective hash of the item's number, because RocksDB would otherwise get them sorted and hardly compact. */
static void make_write(const struct plan *plan, uint64_t number, struct write *ret_write)
{
    struct rf_rng rng = {.state = (plan->seed << 40) + number};
    rng.state = rf_rng_next(&rng);
    struct rf_rng item = {.state = number};
    ret_write->value_bytes = VALUE_BYTES;
    ret_write->ttl_s = 0;
    if (plan->workload == OVERWRITE) {
        item.state = rf_rng_below(&rng, plan->items);
    } else if (plan->workload == DELETE) {
        item.state = number / 9 * 10 + number % 9;
        ret_write->value_bytes = 0;
    } else if (plan->workload == EXPIRE) {
        ret_write->ttl_s = number % 100 == 0 ? YEAR_S : plan->ttl_s;
    } else if (plan->workload == TRICKLE) {
        item.state = plan->items + number;
        ret_write->value_bytes = SMALL_BYTES;
    }
    snprintf(ret_write->key, sizeof(ret_write->key), "%016llx",
             (unsigned long long)rf_rng_next(&item));
    for (size_t i = 0; i * sizeof(uint64_t) < ret_write->value_bytes; i++) {
        ret_write->value[i] = rf_rng_next(&rng);
    }
}

/* ---- Ringfort ----------------------------------------------------------------------------- */

static void add_fields(const struct plan *plan, uint64_t number, struct rf_buf *body)
{
    struct write write;
    make_write(plan, number, &write);
    rf_buf_append_str(body, "\"key\":\"");
    rf_buf_append_str(body, write.key);
    if (write.value_bytes != 0) {
        rf_buf_append_str(body, "\",\"value\":\"");
        rf_base64_encode(body, rf_slice(write.value, write.value_bytes));
    }
    rf_buf_append_str(body, "\"");
    if (write.ttl_s != 0) {
        rf_buf_append_str(body, ",\"ttl\":");
        rf_buf_append_u64(body, write.ttl_s);
    }
}

static void add_request(const void *context, const struct rf_load_request *request,
                        struct rf_buf *out)
{
    const struct plan *plan = context;
    struct rf_buf      body = {0};
    rf_buf_append_str(&body, "{");
    if (plan->batch == 1) {
        add_fields(plan, request->key, &body);
    } else {
        uint64_t first = request->key * plan->batch;
        rf_buf_append_str(&body, "\"operations\":[");
        for (uint64_t i = first; i < first + plan->batch && i < plan->writes; i++) {
            rf_buf_append_str(&body, i == first ? "{\"op\":" : ",{\"op\":");
            rf_buf_append_str(&body, plan->workload == DELETE ? "\"delete\"," : "\"put\",");
            add_fields(plan, i, &body);
            rf_buf_append_str(&body, "}");
        }
        rf_buf_append_str(&body, "]");
    }
    rf_buf_append_str(&body, "}");
    rf_buf_append_str(out, plan->batch == 1 ? "POST /api/v1/item" : "POST /api/v1/batch");
    rf_buf_append_str(out, " HTTP/1.1\r\nHost: localhost\r\nAuthorization: Bearer ");
    rf_buf_append_str(out, plan->token);
    rf_buf_append_str(out, "\r\nContent-Type: application/json\r\nContent-Length: ");
    rf_buf_append_u64(out, body.size);
    rf_buf_append_str(out, "\r\n\r\n");
    rf_buf_append_slice(out, rf_buf_slice(&body));
    rf_buf_fini(&body);
}

/* Returns the first result in a batch response whose status is not 2xx, or NULL. */
static const char *find_failure(const char *at, const char *end)
{
    static const char start[] = "{\"status\":";
    while ((at = memmem(at, (size_t)(end - at), start, sizeof(start) - 1)) != NULL) {
        at += sizeof(start) - 1;
        if (at < end && *at != '2') {
            return at;
        }
    }
    return NULL;
}

static enum rf_load_answer judge_response(const struct plan *plan, unsigned status,
                                          struct rf_slice body, char ret_why[256])
{
    const char *text = body.size == 0 ? "" : (const char *)body.data;
    const char *end = text + body.size;
    const char *failure = status / 100 == 2 ? find_failure(text, end) : text;
    if (failure == NULL) {
        return RF_LOAD_DONE;
    }
    snprintf(ret_why, 256, "%.*s", end - failure < 255 ? (int)(end - failure) : 255, failure);
    /* Rejections are fast. Without a pause, a short stall of the cluster would use up the workload. */
    if (plan->batch != 1) {
        usleep(BACKOFF_US);
    }
    return RF_LOAD_FAILED;
}

static size_t take_response(const void *context, struct rf_slice bytes,
                            enum rf_load_answer *ret_kind, char ret_why[256])
{
    struct rf_http_head head;
    struct rf_chunked   chunked = {0};
    struct rf_buf       content = {0};
    size_t              used = 0;
    enum rf_rc          rc = rf_http_parse_head(bytes, &head).rc;
    if (rc == RF_OK) {
        struct rf_slice body = rf_slice(bytes.data + head.size, bytes.size - head.size);
        if (head.framing == RF_HTTP_CHUNKED) {
            rc = rf_chunked_take(&chunked, body, UINT32_MAX, &content, &used).rc;
            body = rf_buf_slice(&content);
        } else {
            rc = body.size < head.length ? RF_MORE : RF_OK;
            body.size = used = (size_t)head.length;
        }
        if (rc == RF_OK) {
            *ret_kind = judge_response(context, head.status, body, ret_why);
        }
    }
    rf_buf_fini(&content);
    if (rc != RF_OK && rc != RF_MORE) {
        snprintf(ret_why, 256, "the response is not valid HTTP/1.1");
        return SIZE_MAX;
    }
    return rc == RF_OK ? head.size + used : 0;
}

static atomic_bool interrupted;

static void on_interrupt(int number)
{
    (void)number;
    interrupted = true;
}

static int load_ringfort(struct plan *plan, char **addresses, uint32_t n_addresses)
{
    static struct rf_load_result result;
    bool                         trickles = plan->workload == TRICKLE;
    plan->batch = trickles ? 1 : BATCH;
    plan->token = getenv("RINGFORT_TOKEN");
    uint64_t              requests = (plan->writes + plan->batch - 1) / plan->batch;
    struct rf_load_config config = {
        .n_addresses = n_addresses,
        .ca = getenv("RINGFORT_CA"),
        .threads = 1,
        .connections = trickles ? TRICKLE_CONNECTIONS : CONNECTIONS,
        .pipeline = 1,
        .rate = trickles ? TRICKLE_RATE : 0,
        .requests = requests,
        .n_keys = requests,
        .keys = RF_LOAD_SEQUENTIAL,
        .protocol = {plan, add_request, take_response},
        .interrupted = &interrupted,
    };
    if (plan->token == NULL || n_addresses > RF_LOAD_ADDRESSES_MAX) {
        fputs("bench_large: RINGFORT_TOKEN is not set, or there are too many addresses\n", stderr);
        return 64;
    }
    for (uint32_t i = 0; i < n_addresses; i++) {
        config.addresses[i] = addresses[i];
    }
    (void)sigaction(SIGINT, &(struct sigaction){.sa_handler = on_interrupt}, NULL);
    if (!rf_ok(rf_load_run(&config, &result))) {
        fprintf(stderr, "bench_large: %s\n", result.why);
        return 1;
    }
    /* A bulk load ends early if the cluster stops responding, and its unsent requests count as failed. */
    uint64_t      failed = trickles ? result.errors : requests - result.ops;
    struct rf_buf why = {0};
    rf_json_string(&why, rf_slice_str(result.why));
    printf("{\"requests\":%llu,\"failed\":%llu,\"p99_ms\":%.3f,\"why\":%.*s}\n",
           (unsigned long long)result.ops, (unsigned long long)failed,
           (double)rf_histogram_value_at(&result.latency_ns, 99000) / 1e6, (int)why.size,
           (const char *)why.data);
    rf_buf_fini(&why);
    return 0;
}

/* ---- RocksDB ------------------------------------------------------------------------------ */

static void must(char *error)
{
    if (error != NULL) {
        fprintf(stderr, "bench_large: RocksDB: %s\n", error);
        exit(1);
    }
}

/* RocksDB's own TTL is one per database. So an item's TTL replaces the first bytes of its value, and a compaction filter
 * drops the items whose TTL is at most this virtual time. */
static _Atomic uint64_t elapsed_s;

static unsigned char drop_expired(void *state, int level, const char *key, size_t key_size,
                                  const char *value, size_t value_size, char **new_value,
                                  size_t *new_size, unsigned char *changed)
{
    uint64_t ttl_s = 0;
    (void)state, (void)level, (void)key, (void)key_size, (void)value_size;
    (void)new_value, (void)new_size, (void)changed;
    memcpy(&ttl_s, value, sizeof(ttl_s));
    return ttl_s <= elapsed_s;
}

static const char *name_filter(void *state)
{
    (void)state;
    return "bench.ttl";
}

static void free_filter(void *state)
{
    (void)state;
}

/* The defaults, which include leveled compaction, with Ringfort's compression and Bloom filters. */
static rocksdb_t *open_rocksdb(const struct plan *plan, const char *dir)
{
    char                                *error = NULL;
    rocksdb_options_t                   *options = rocksdb_options_create();
    rocksdb_block_based_table_options_t *table = rocksdb_block_based_options_create();
    rocksdb_options_set_create_if_missing(options, 1);
    rocksdb_options_set_compression(options, rocksdb_lz4_compression);
    rocksdb_block_based_options_set_filter_policy(table,
                                                  rocksdb_filterpolicy_create_bloom_full(10));
    rocksdb_options_set_block_based_table_factory(options, table);
    if (plan->workload == EXPIRE) {
        rocksdb_options_set_compaction_filter(
            options, rocksdb_compactionfilter_create(NULL, free_filter, drop_expired, name_filter));
    }
    rocksdb_t *db = rocksdb_open(options, dir, &error);
    must(error);
    return db;
}

static bool is_zero(rocksdb_t *db, const char *property)
{
    uint64_t value = 0;
    return rocksdb_property_int(db, property, &value) == 0 && value == 0;
}

/* RocksDB starts compactions only after a flush or a compaction, or by timers of 30 days. So one idle second is final. */
static void settle_rocksdb(rocksdb_t *db)
{
    for (uint32_t idle = 0; idle < 100;) {
        bool is_idle = is_zero(db, "rocksdb.compaction-pending") &&
                       is_zero(db, "rocksdb.num-running-compactions") &&
                       is_zero(db, "rocksdb.num-running-flushes");
        idle = is_idle ? idle + 1 : 0;
        usleep(10000);
    }
}

/* What the process has passed to write(2) and similar calls: log, flushes and compactions. */
static uint64_t read_written_bytes(void)
{
    FILE    *file = fopen("/proc/self/io", "re");
    char     line[128];
    uint64_t bytes = 0;
    while (file != NULL && fgets(line, sizeof(line), file) != NULL) {
        bytes = strncmp(line, "wchar:", 6) == 0 ? strtoull(line + 6, NULL, 10) : bytes;
    }
    if (file != NULL) {
        fclose(file);
    }
    return bytes;
}

static int load_rocksdb(const struct plan *plan, const char *dir)
{
    char                   *error = NULL;
    rocksdb_t              *db = open_rocksdb(plan, dir);
    rocksdb_writeoptions_t *unsynced = rocksdb_writeoptions_create();
    rocksdb_writebatch_t   *batch = rocksdb_writebatch_create();
    for (uint64_t i = 0; i < plan->writes; i++) {
        struct write write;
        make_write(plan, i, &write);
        if (write.ttl_s != 0) {
            write.value[0] = write.ttl_s;
        }
        if (write.value_bytes == 0) {
            rocksdb_writebatch_delete(batch, write.key, KEY_BYTES);
        } else {
            rocksdb_writebatch_put(batch, write.key, KEY_BYTES, (const char *)write.value,
                                   write.value_bytes);
        }
        if ((i + 1) % BATCH == 0 || i + 1 == plan->writes) {
            rocksdb_write(db, unsynced, batch, &error);
            must(error);
            rocksdb_writebatch_clear(batch);
        }
    }
    /* The items expire before the last flush, so that the compactions that are still due can drop them. */
    elapsed_s = plan->ttl_s;
    rocksdb_flush(db, rocksdb_flushoptions_create(), &error);
    must(error);
    settle_rocksdb(db);
    rocksdb_close(db);
    printf("{\"written_bytes\":%llu}\n", (unsigned long long)read_written_bytes());
    return 0;
}

int main(int argc, char **argv)
{
    static const char *const names[N_WORKLOADS] = {"fill", "overwrite", "delete", "expire",
                                                   "trickle"};
    struct plan              plan = {0};
    while (argc >= 8 && plan.workload < N_WORKLOADS && strcmp(names[plan.workload], argv[2]) != 0) {
        plan.workload++;
    }
    if (argc < 8 || plan.workload == N_WORKLOADS ||
        !rf_slice_number(rf_slice_str(argv[3]), &plan.items) ||
        !rf_slice_number(rf_slice_str(argv[4]), &plan.writes) ||
        !rf_slice_number(rf_slice_str(argv[5]), &plan.seed) ||
        !rf_slice_number(rf_slice_str(argv[6]), &plan.ttl_s) || plan.writes == 0) {
        fputs("usage: bench_large ringfort|rocksdb fill|overwrite|delete|expire|trickle\n"
              "       ITEMS WRITES SEED TTL ADDRESS...|DIR\n",
              stderr);
        return 64;
    }
    return strcmp(argv[1], "rocksdb") == 0 ? load_rocksdb(&plan, argv[7])
                                           : load_ringfort(&plan, argv + 7, (uint32_t)argc - 7);
}
