#define _GNU_SOURCE /* memmem */
/* The command bench: sends requests to a cluster over HTTPS and prints rates, latencies and CPU time. */
#include <getopt.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/mem.h"
#include "cli/bench/bench_report.h"
#include "cli/command/cli.h"
#include "cli/command/options.h"
#include "cli/setup/profile.h"
#include "cli/term/output.h"
#include "http/base64.h"
#include "http/chunked.h"
#include "http/json.h"

#define POOL_SIZE 65536u /* base64 digits that values are cut from */

/* The parts of which requests are composed. Read-only while the load runs. */
struct items {
    struct rf_buf get_head;  /* "GET /api/v1/item?key=" */
    struct rf_buf get_tail;  /* " HTTP/1.1 …" to the end of the head */
    struct rf_buf put_head;  /* the whole head, and the body up to the key's digits */
    struct rf_buf value_end; /* the last base64 group if it is padded, and the end of the body */
    size_t        digits;    /* base64 digits of a value before value_end */
    uint64_t      batch;     /* operations in one request; 0: each is a request of its own */
    uint64_t      n_keys;
    struct rf_buf put_batch, get_batch; /* the whole head, and the body up to the first operation */
    bool          keyed;                /* each request with writes has an idempotency key … */
    uint64_t      run; /* … that begins with this: a second run must not repeat the first */
    char          pool[POOL_SIZE];
};

struct bench {
    struct rf_cli        *cli;
    struct rf_load_config load;
    struct rf_bench_row   row;
    struct rf_bench_pids  pids;
    const char           *json, *path;
    char                  addresses[RF_LOAD_ADDRESSES_MAX][272];
    bool                  strong, fill;
    struct items          items;
};

/* ---- The protocol ------------------------------------------------------------------------- */

/* Keys are "bench" and 11 digits: 16 bytes. */
static void put_key(struct rf_buf *out, uint64_t key)
{
    char text[] = "bench00000000000";
    for (int i = 15; i >= 5; i--, key /= 10) {
        text[i] = (char)('0' + key % 10);
    }
    rf_buf_append(out, text, sizeof(text) - 1);
}

static void add_value(const struct items *items, uint64_t random, struct rf_buf *out)
{
    size_t left = items->digits;
    size_t at = random % POOL_SIZE / 2;
    while (left != 0) {
        size_t n = left < POOL_SIZE - at ? left : POOL_SIZE - at;
        rf_buf_append(out, items->pool + at, n);
        left -= n;
        at = 0;
    }
    rf_buf_append_slice(out, rf_buf_slice(&items->value_end));
}

/* The idempotency key goes behind the request line. */
static void add_head(const struct items *items, const struct rf_load_request *request,
                     const struct rf_buf *head, struct rf_buf *out)
{
    const uint8_t *end = items->keyed && request->put ? memchr(head->data, '\n', head->size) : NULL;
    size_t         line = end == NULL ? 0 : (size_t)(end - head->data) + 1;
    if (line != 0) {
        char field[64];
        snprintf(field, sizeof(field), "Idempotency-Key: %016llx%016llx\r\n",
                 (unsigned long long)items->run, (unsigned long long)request->random);
        rf_buf_append(out, head->data, line);
        rf_buf_append_str(out, field);
    }
    rf_buf_append(out, head->data + line, head->size - line);
}

static void add_operation(const struct items *items, const struct rf_load_request *request,
                          uint64_t key, struct rf_buf *out)
{
    rf_buf_append_str(out,
                      request->put ? "{\"op\":\"put\",\"key\":\"" : "{\"op\":\"get\",\"key\":\"");
    put_key(out, key);
    if (request->put) {
        rf_buf_append_str(out, "\",\"value\":\"");
        add_value(items, request->random, out);
    } else {
        rf_buf_append_str(out, "\"}");
    }
}

static void add_batch(const struct items *items, const struct rf_load_request *request,
                      struct rf_buf *out)
{
    const struct rf_buf *head = request->put ? &items->put_batch : &items->get_batch;
    add_head(items, request, head, out);
    for (uint64_t i = 0; i < items->batch; i++) {
        rf_buf_append_str(out, i == 0 ? "" : ",");
        add_operation(items, request, (request->key * items->batch + i) % items->n_keys, out);
    }
    rf_buf_append_str(out, "]}");
}

static void add_request(const void *context, const struct rf_load_request *request,
                        struct rf_buf *out)
{
    const struct items *items = context;
    if (items->batch != 0) {
        add_batch(items, request, out);
        return;
    }
    if (!request->put) {
        rf_buf_append_slice(out, rf_buf_slice(&items->get_head));
        if (items->put_head.size != 0) { /* without --path */
            put_key(out, request->key);
        }
        rf_buf_append_slice(out, rf_buf_slice(&items->get_tail));
        return;
    }
    add_head(items, request, &items->put_head, out);
    put_key(out, request->key);
    rf_buf_append_str(out, "\",\"value\":\"");
    add_value(items, request->random, out);
}

/* Returns the first result of a batch whose status is not 2xx; NULL: there is none. */
static const char *failed_result(const char *at, const char *end)
{
    static const char start[] = "{\"status\":";
    while ((at = memmem(at, (size_t)(end - at), start, sizeof(start) - 1)) != NULL) {
        at += sizeof(start) - 1;
        if (end - at >= 3 && *at != '2') {
            return at;
        }
    }
    return NULL;
}

/* A batch fails as a whole when one of its operations fails. @param status three digits */
static enum rf_load_answer judge(const struct items *items, const char *status,
                                 struct rf_slice body, char ret_why[256])
{
    const char *text = body.size == 0 ? "" : (const char *)body.data;
    const char *end = text + body.size;
    const char *failed = items->batch != 0 && status[0] == '2' ? failed_result(text, end) : NULL;
    if (failed != NULL) {
        status = failed;
        text = failed + 3;
    }
    if (status[0] == '2') {
        return RF_LOAD_DONE;
    }
    snprintf(ret_why, 256, "HTTP %.3s: %.*s", status, end - text < 200 ? (int)(end - text) : 200,
             text);
    return memcmp(status, "503", 3) == 0 || memcmp(status, "429", 3) == 0 ? RF_LOAD_REFUSED
                                                                          : RF_LOAD_FAILED;
}

static size_t take_answer(const void *context, struct rf_slice bytes, enum rf_load_answer *ret_kind,
                          char ret_why[256])
{
    struct rf_http_head head;
    enum rf_rc          rc = rf_http_parse_head(bytes, &head).rc;
    if (rc == RF_MORE) {
        return 0;
    }
    if (rc != RF_OK || head.framing == RF_HTTP_UNTIL_CLOSE) {
        snprintf(ret_why, 256, "the answer is not HTTP/1.1 with a length or in chunks");
        return SIZE_MAX;
    }
    const char       *status = (const char *)bytes.data + head.status_at;
    struct rf_slice   rest = rf_slice(bytes.data + head.size, bytes.size - head.size);
    struct rf_chunked chunked = {0};
    struct rf_buf     content = {0};
    size_t            used = (size_t)head.length;
    if (head.framing == RF_HTTP_CHUNKED) {
        rc = rf_chunked_take(&chunked, rest, UINT32_MAX, &content, &used).rc;
    } else if (rest.size < used) {
        rc = RF_MORE;
    }
    if (rc == RF_OK) {
        *ret_kind = judge(context, status,
                          head.framing == RF_HTTP_CHUNKED ? rf_buf_slice(&content)
                                                          : rf_slice(rest.data, used),
                          ret_why);
    } else if (rc != RF_MORE) {
        snprintf(ret_why, 256, "the chunks of the answer are malformed");
    }
    rf_buf_fini(&content);
    return rc == RF_OK ? head.size + used : rc == RF_MORE ? 0 : SIZE_MAX;
}

/* ---- Making requests ---------------------------------------------------------------------- */

static void add_head_end(struct bench *bench, struct rf_buf *head, const char *type)
{
    rf_buf_append_str(head, " HTTP/1.1\r\nHost: ");
    rf_buf_append_str(head, bench->load.addresses[0]);
    if (bench->cli->token != NULL) {
        rf_buf_append_str(head, "\r\nAuthorization: Bearer ");
        rf_buf_append_str(head, bench->cli->token);
    }
    rf_buf_append_str(head, type);
}

static void add_table(struct bench *bench, struct rf_buf *to, const char *before)
{
    rf_buf_append_str(to, before);
    rf_http_encode(to, rf_slice_str(bench->cli->table));
}

static void make_put(struct bench *bench)
{
    static const uint8_t zeros[3];
    struct items        *items = &bench->items;
    size_t               bytes = bench->row.value_bytes;
    const char          *table = bench->cli->table;
    struct rf_buf        body = {0};
    rf_buf_append_str(&body, "{");
    if (table != NULL) {
        rf_buf_append_str(&body, "\"table\":");
        rf_json_string(&body, rf_slice_str(table));
        rf_buf_append_str(&body, ",");
    }
    rf_buf_append_str(&body, "\"key\":\"");
    items->digits = bytes / 3 * 4;
    rf_base64_encode(&items->value_end, rf_slice(zeros, bytes % 3));
    rf_buf_append_str(&items->value_end, "\"}");
    rf_buf_append_str(&items->put_head, "POST /api/v1/item");
    add_head_end(bench, &items->put_head, "\r\nContent-Type: application/json\r\nContent-Length: ");
    rf_buf_append_u64(&items->put_head,
                      body.size + 16 + 11 + items->digits + items->value_end.size);
    rf_buf_append_str(&items->put_head, "\r\n\r\n");
    rf_buf_append_slice(&items->put_head, rf_buf_slice(&body));
    rf_buf_fini(&body);
}

/* All operations of a batch are of one kind, and so all batches of a kind have one size. */
static void make_batch(struct bench *bench, bool put, struct rf_buf *head)
{
    const struct rf_load_request request = {.put = put};
    struct rf_buf                body = {0};
    struct rf_buf                one = {0};
    rf_json_open(&body, NULL, "{");
    if (bench->cli->table != NULL) {
        rf_json_text(&body, "table", bench->cli->table);
    }
    if (bench->strong) {
        rf_json_text(&body, "consistency", "strong");
    }
    rf_json_open(&body, "operations", "[");
    add_operation(&bench->items, &request, 0, &one);
    rf_buf_append_str(head, "POST /api/v1/batch");
    add_head_end(bench, head, "\r\nContent-Type: application/json\r\nContent-Length: ");
    rf_buf_append_u64(head, body.size + bench->items.batch * (one.size + 1) + 1);
    rf_buf_append_str(head, "\r\n\r\n");
    rf_buf_append_slice(head, rf_buf_slice(&body));
    rf_buf_fini(&body);
    rf_buf_fini(&one);
}

static void make_requests(struct bench *bench)
{
    static const char digits[] = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/";
    struct items     *items = &bench->items;
    struct rf_rng     rng = {.state = 7};
    for (size_t i = 0; i < POOL_SIZE; i++) {
        items->pool[i] = digits[rf_rng_below(&rng, 64)];
    }
    rf_buf_append_str(&items->get_head, "GET ");
    if (bench->path != NULL) {
        rf_buf_append_str(&items->get_head, bench->path);
    } else {
        rf_buf_append_str(&items->get_head, "/api/v1/item?key=");
        if (bench->strong) {
            rf_buf_append_str(&items->get_tail, "&consistency=strong");
        }
        if (bench->cli->table != NULL) {
            add_table(bench, &items->get_tail, "&table=");
        }
        make_put(bench);
    }
    add_head_end(bench, &items->get_tail, "\r\n\r\n");
    if (items->batch != 0) {
        items->n_keys = bench->load.n_keys;
        make_batch(bench, true, &items->put_batch);
        make_batch(bench, false, &items->get_batch);
    }
}

/* ---- Options ------------------------------------------------------------------------------ */

static void print_help(FILE *to)
{
    fputs(
        "usage: ringfort bench [OPTIONS]\n\n"
        "Puts and gets items over HTTPS as fast as answers come (or at --rate), and prints\n"
        "operations per second and latencies. It writes into the table that --table names.\n"
        "Ctrl-C ends the run early and prints the results so far.\n\n"
        "  --url URL            a node; more than once: connections are spread over all\n"
        "  --ca, --token-file, --token, --table as for every command\n"
        "  --connections N      keep-alive connections, default 64\n"
        "  --threads N          threads of this client, default 1\n"
        "  --seconds N          how long, such as 0.5; default 10\n"
        "  --requests N         how many, instead of how long\n"
        "  --mix GET:PUT        percent of each, default 50:50\n"
        "  --fill               put every key once, in order (with --keys)\n"
        "  --value-bytes N      default 100\n"
        "  --keys N             default 100000\n"
        "  --seed N             of the random keys, default 0; give each of several clients its own\n"
        "  --zipf               keys by a Zipf distribution (0.99) instead of uniform\n"
        "  --strong             read with a quorum\n"
        "  --idempotency-keys   give each write or batch a key of its own, as the shipped clients do\n"
        "  --batch N            N operations in each request; rates count operations, latencies requests\n"
        "  --pipeline N         requests under way per connection, default 1, at most 64\n"
        "  --rate N             open loop: N requests per second, latency from when each was due\n"
        "  --burst N            with --rate: N requests fall due together, default 1, at most 64\n"
        "  --path PATH          get this path instead of items\n"
        "  --pids PID,PID       also print the CPU time of these processes per operation\n"
        "  -o, --output json    print the row as JSON\n"
        "  --json FILE          append the row as a line of JSON\n"
        "  --bench, --workload, --system NAME   what the row is called\n",
        to);
}

enum {
    OPT_CONNECTIONS = 1000,
    OPT_THREADS,
    OPT_SECONDS,
    OPT_REQUESTS,
    OPT_MIX,
    OPT_FILL,
    OPT_BYTES,
    OPT_KEYS,
    OPT_SEED,
    OPT_ZIPF,
    OPT_STRONG,
    OPT_KEYED,
    OPT_PIPELINE,
    OPT_BATCH,
    OPT_BURST,
    OPT_RATE,
    OPT_PATH,
    OPT_PIDS,
    OPT_JSON,
    OPT_BENCH,
    OPT_WORKLOAD,
    OPT_SYSTEM,
    OPT_URL,
    OPT_CA,
    OPT_TOKEN,
    OPT_TOKEN_FILE,
    OPT_TABLE,
};

static const struct option options[] = {
    {"connections", required_argument, NULL, OPT_CONNECTIONS},
    {"threads", required_argument, NULL, OPT_THREADS},
    {"seconds", required_argument, NULL, OPT_SECONDS},
    {"requests", required_argument, NULL, OPT_REQUESTS},
    {"mix", required_argument, NULL, OPT_MIX},
    {"fill", no_argument, NULL, OPT_FILL},
    {"value-bytes", required_argument, NULL, OPT_BYTES},
    {"keys", required_argument, NULL, OPT_KEYS},
    {"seed", required_argument, NULL, OPT_SEED},
    {"zipf", no_argument, NULL, OPT_ZIPF},
    {"strong", no_argument, NULL, OPT_STRONG},
    {"idempotency-keys", no_argument, NULL, OPT_KEYED},
    {"pipeline", required_argument, NULL, OPT_PIPELINE},
    {"batch", required_argument, NULL, OPT_BATCH},
    {"burst", required_argument, NULL, OPT_BURST},
    {"rate", required_argument, NULL, OPT_RATE},
    {"path", required_argument, NULL, OPT_PATH},
    {"pids", required_argument, NULL, OPT_PIDS},
    {"json", required_argument, NULL, OPT_JSON},
    {"output", required_argument, NULL, 'o'},
    {"bench", required_argument, NULL, OPT_BENCH},
    {"workload", required_argument, NULL, OPT_WORKLOAD},
    {"system", required_argument, NULL, OPT_SYSTEM},
    {"url", required_argument, NULL, OPT_URL},
    {"ca", required_argument, NULL, OPT_CA},
    {"token", required_argument, NULL, OPT_TOKEN},
    {"token-file", required_argument, NULL, OPT_TOKEN_FILE},
    {"table", required_argument, NULL, OPT_TABLE},
    {"help", no_argument, NULL, 'h'},
    {NULL, 0, NULL, 0},
};

static bool take_count(const char *text, uint64_t min, uint64_t max, uint64_t *ret_value)
{
    char              *end = NULL;
    unsigned long long value = strtoull(text, &end, 10);
    if (text[0] < '0' || text[0] > '9' || *end != 0 || value < min || value > max) {
        return false;
    }
    *ret_value = value;
    return true;
}

static bool take_mix(struct bench *bench, const char *text)
{
    unsigned get = 0;
    unsigned put = 0;
    char     rest = 0;
    if (sscanf(text, "%3u:%3u%c", &get, &put, &rest) != 2 || get + put != 100) {
        return false;
    }
    bench->load.put_percent = put;
    return true;
}

/* Accepts https:// and http:// (for another server or a proxy), but not both in one run. */
static bool take_url(struct bench *bench, const char *url)
{
    bool     plain = strncmp(url, "http://", 7) == 0;
    uint32_t n = bench->load.n_addresses;
    if (n == RF_LOAD_ADDRESSES_MAX || (n != 0 && plain != bench->load.plain) ||
        !rf_http_url_address(url, plain ? "http://" : "https://", bench->addresses[n])) {
        return false;
    }
    bench->load.plain = plain;
    bench->load.addresses[n] = bench->addresses[n];
    bench->load.n_addresses++;
    return true;
}

/* Takes an option with a number. False: the number is not valid. */
static bool take_number(struct bench *bench, int option)
{
    struct rf_load_config *load = &bench->load;
    uint64_t               value = 0;
    bool                   ok = false;
    switch (option) {
    case OPT_CONNECTIONS:
        ok = take_count(optarg, 1, RF_LOAD_CONNECTIONS_MAX, &value);
        load->connections = (uint32_t)value;
        return ok;
    case OPT_THREADS:
        ok = take_count(optarg, 1, RF_LOAD_THREADS_MAX, &value);
        load->threads = (uint32_t)value;
        return ok;
    case OPT_SECONDS:
        return rf_bench_seconds_parse(optarg, &load->run_us);
    case OPT_REQUESTS:
        load->run_us = 0;
        return take_count(optarg, 1, UINT64_C(1) << 40, &load->requests);
    case OPT_BYTES:
        return take_count(optarg, 0, 1u << 20, &bench->row.value_bytes);
    case OPT_KEYS:
        return take_count(optarg, 1, UINT64_C(1) << 36, &load->n_keys);
    case OPT_SEED:
        return take_count(optarg, 0, UINT32_MAX, &load->seed);
    case OPT_BURST:
        ok = take_count(optarg, 1, RF_LOAD_PIPELINE_MAX, &value);
        load->burst = (uint32_t)value;
        return ok;
    case OPT_PIPELINE:
        ok = take_count(optarg, 1, RF_LOAD_PIPELINE_MAX, &value);
        load->pipeline = (uint32_t)value;
        return ok;
    case OPT_BATCH:
        return take_count(optarg, 1, 1000, &bench->items.batch);
    default: /* OPT_RATE */
        return take_count(optarg, 1, 100000000, &load->rate);
    }
}

/* Takes an option without a number. False: its value is not valid. */
static bool take_word(struct bench *bench, int option)
{
    switch (option) {
    case OPT_MIX:
        return take_mix(bench, optarg);
    case OPT_FILL:
        bench->fill = true;
        return true;
    case OPT_ZIPF:
        bench->load.keys = RF_LOAD_ZIPF;
        return true;
    case OPT_STRONG:
        bench->strong = true;
        return true;
    case OPT_KEYED:
        bench->items.keyed = true;
        return true;
    case OPT_PATH:
        bench->path = optarg;
        return optarg[0] == '/';
    case OPT_PIDS:
        bench->row.has_cpu = true;
        return rf_ok(rf_bench_pids_parse(optarg, &bench->pids));
    case 'o':
        bench->cli->json = true;
        return strcmp(optarg, "json") == 0;
    case OPT_JSON:
        bench->json = optarg;
        return true;
    case OPT_BENCH:
        bench->row.bench = optarg;
        return true;
    case OPT_WORKLOAD:
        bench->row.workload = optarg;
        return true;
    case OPT_SYSTEM:
        bench->row.system = optarg;
        return true;
    case OPT_URL:
        return rf_options_add_urls(bench->cli, optarg);
    case OPT_CA:
        bench->cli->ca = optarg;
        return true;
    case OPT_TOKEN:
        rf_cli_take_token(bench->cli, optarg);
        return true;
    case OPT_TOKEN_FILE:
        return rf_cli_take_token_file(bench->cli, optarg);
    default: /* OPT_TABLE */
        bench->cli->table = optarg;
        return true;
    }
}

static bool is_number(int option)
{
    return option == OPT_CONNECTIONS || option == OPT_THREADS || option == OPT_SECONDS ||
           option == OPT_REQUESTS || option == OPT_BYTES || option == OPT_KEYS ||
           option == OPT_SEED || option == OPT_PIPELINE || option == OPT_BATCH ||
           option == OPT_BURST || option == OPT_RATE;
}

/* Returns -1 to go on, else the exit code. */
static int take_options(struct bench *bench)
{
    int option = 0;
    optind = 1;
    while ((option = getopt_long(bench->cli->n_words, bench->cli->words, "ho:", options, NULL)) !=
           -1) {
        if (option == 'h') {
            print_help(stdout);
            return RF_EXIT_OK;
        }
        if (option == '?') {
            return RF_EXIT_USAGE;
        }
        if (!(is_number(option) ? take_number(bench, option) : take_word(bench, option))) {
            rf_notice("'%s' is not a value for this option; see ringfort bench "
                      "--help",
                      optarg);
            return RF_EXIT_USAGE;
        }
    }
    if (optind != bench->cli->n_words) {
        rf_notice("bench takes only options, not '%s'", bench->cli->words[optind]);
        return RF_EXIT_USAGE;
    }
    return -1;
}

static int finish_options(struct bench *bench)
{
    struct rf_load_config *load = &bench->load;
    /* A URL of the command line may be any server, also one without TLS, which must not get a profile's token. */
    if (!(bench->cli->n_urls == 0 ? rf_profile_apply : rf_profile_apply_environment)(bench->cli)) {
        return RF_EXIT_USAGE;
    }
    if (bench->cli->token_fault != NULL) {
        rf_notice("%s", bench->cli->token_fault);
        return RF_EXIT_USAGE;
    }
    for (uint32_t i = 0; i < bench->cli->n_urls; i++) {
        if (!take_url(bench, bench->cli->urls[i])) {
            rf_notice("'%s' is not an address like https://host:7443", bench->cli->urls[i]);
            return RF_EXIT_USAGE;
        }
    }
    if (bench->items.keyed && !rf_cli_random(&bench->items.run)) {
        return RF_EXIT_FAILED;
    }
    if (bench->fill) { /* the last batch goes on with the first keys */
        uint64_t batch = bench->items.batch == 0 ? 1 : bench->items.batch;
        load->keys = RF_LOAD_SEQUENTIAL;
        load->requests = load->n_keys / batch + (load->n_keys % batch != 0);
        load->run_us = 0;
        load->put_percent = 100;
    }
    if (bench->path != NULL) {
        load->put_percent = 0;
    }
    load->threads = load->threads > load->connections ? load->connections : load->threads;
    if (bench->row.workload == NULL) {
        bench->row.workload = bench->path != NULL        ? bench->path
                              : bench->fill              ? "fill"
                              : load->put_percent == 100 ? "put"
                              : load->put_percent != 0   ? "mixed"
                              : bench->strong            ? "get-strong"
                                                         : "get";
    }
    load->ca = bench->cli->ca;
    bench->row.threads = load->threads;
    return -1;
}

/* ---- The command -------------------------------------------------------------------------- */

static void note_cpu(void *user)
{
    struct bench *bench = user;
    bench->row.cpu_us = rf_bench_cpu_us(&bench->pids);
}

static atomic_bool interrupted;

static void on_interrupt(int number)
{
    (void)number;
    atomic_store(&interrupted, true);
}

static int run(struct bench *bench, struct rf_load_result *result)
{
    /* A second Ctrl-C ends the program at once. */
    struct sigaction action = {.sa_handler = on_interrupt, .sa_flags = (int)SA_RESETHAND};
    (void)sigaction(SIGINT, &action, NULL);
    bench->load.interrupted = &interrupted;
    struct rf_result ran = rf_load_run(&bench->load, result);
    if (!rf_ok(ran)) {
        rf_notice("%s", result->why[0] != 0 ? result->why : rf_rc_text(ran.rc));
        return RF_EXIT_UNAVAILABLE;
    }
    bench->row.cpu_us = rf_bench_cpu_us(&bench->pids) - bench->row.cpu_us;
    result->ops *= bench->items.batch == 0 ? 1 : bench->items.batch;
    if (bench->cli->json) {
        rf_bench_print_json(stdout, &bench->row, result);
    } else {
        rf_bench_print(&bench->row, result, true);
    }
    if (result->errors != 0) {
        bool missing = strstr(result->why, "RF-ITEM-NOT-FOUND") != NULL;
        rf_notice("%llu requests failed; the first one: %s%s", (unsigned long long)result->errors,
                  result->why,
                  missing ? "\n  `ringfort bench --fill` puts the keys that reads ask for" : "");
    }
    if (bench->json != NULL && !rf_ok(rf_bench_json(bench->json, &bench->row, result))) {
        rf_notice("cannot write %s: %m", bench->json);
        return RF_EXIT_FAILED;
    }
    return result->errors != 0 ? RF_EXIT_FAILED : RF_EXIT_OK;
}

int rf_cmd_bench(struct rf_cli *cli)
{
    struct bench          *bench = RF_NEW(struct bench);
    struct rf_load_result *result = RF_NEW(struct rf_load_result);
    int                    code = RF_EXIT_FAILED;
    if (bench != NULL && result != NULL) {
        bench->cli = cli;
        bench->row =
            (struct rf_bench_row){.bench = "cluster", .system = "ringfort", .value_bytes = 100};
        bench->load = (struct rf_load_config){
            .threads = 1,
            .connections = 64,
            .pipeline = 1,
            .run_us = 10000000,
            .n_keys = 100000,
            .put_percent = 50,
            .progress = isatty(2) == 1,
            .on_start = note_cpu,
            .user = bench,
            .protocol = {&bench->items, add_request, take_answer},
        };
        code = take_options(bench);
        code = code >= 0 ? code : finish_options(bench);
        if (code < 0) {
            make_requests(bench);
            code = run(bench, result);
        }
        rf_buf_fini(&bench->items.get_head);
        rf_buf_fini(&bench->items.get_tail);
        rf_buf_fini(&bench->items.put_head);
        rf_buf_fini(&bench->items.value_end);
        rf_buf_fini(&bench->items.put_batch);
        rf_buf_fini(&bench->items.get_batch);
    }
    rf_mem_free(bench);
    rf_mem_free(result);
    return code;
}
