/* GET /admin/v1/tables/{name}/rows: a listing (core/listing.h) of a token interval in one partition, which answers with encoded rows. */
#include <stdio.h>

#include "base/hex.h"
#include "base/mem.h"
#include "core/listing.h"
#include "format/row_page.h"
#include "server/api/admin/admin.h"
#include "server/api/admin/rows.h"
#include "server/http/admit.h"
#include "server/http/connection.h"

#define PAGE_BYTES                                                                                 \
    (192u *                                                                                        \
     1024) /* a page ends with the step that reaches this size: clients wait behind larger ones */
#define PAGE_US 500000u /* or this time */
#define WANTED 1000u    /* rows for which each step is sized */
#define NO_ROOM "limits.client_memory is reached"

struct reading {
    struct rf_listing    at;
    struct rf_key_groups groups;
    uint64_t             last;                         /* token */
    uint64_t             table, cluster, n_partitions; /* as the client expects them */
    size_t               n_key;
    uint8_t              key[RF_KEY_MAX]; /* the next step begins behind it */
};

_Static_assert(sizeof(struct reading) <= RF_LIST_BYTES, "all of it counts in the budget");

/* ---- The request ---------------------------------------------------------------------------- */

static bool take_hex64(struct rf_slice text, uint64_t *ret_number)
{
    uint8_t bytes[8];
    if (text.size != 16 || !rf_hex_read((const char *)text.data, 8, bytes)) {
        return false;
    }
    *ret_number = __builtin_bswap64(rf_load_le(bytes, 8));
    return true;
}

static bool take_parameter(struct reading *reading, struct rf_slice name, struct rf_slice value)
{
    struct rf_page *step = &reading->at.step;
    uint64_t        number = 0;
    if (rf_slice_is(name, "partition") && rf_slice_number(value, &number)) {
        step->partition = (uint32_t)number;
        return number < step->n_partitions;
    }
    if (rf_slice_is(name, "partitions")) {
        return rf_slice_number(value, &reading->n_partitions);
    }
    if (rf_slice_is(name, "behind_key") && value.size % 2 == 0 && value.size / 2 <= RF_KEY_MAX) {
        reading->n_key = value.size / 2;
        return rf_hex_read((const char *)value.data, reading->n_key, reading->key);
    }
    uint64_t *to = rf_slice_is(name, "first_token")  ? &step->token
                   : rf_slice_is(name, "last_token") ? &reading->last
                   : rf_slice_is(name, "table_id")   ? &reading->table
                   : rf_slice_is(name, "cluster_id") ? &reading->cluster
                                                     : NULL;
    return to != NULL && take_hex64(value, to);
}

static bool take_query(struct reading *reading, struct rf_slice query)
{
    struct rf_buf name = {0};
    struct rf_buf value = {0};
    enum rf_rc    rc = RF_OK;
    bool          good = true;
    while (good && (rc = rf_http_query_next(&query, &name, &value).rc) == RF_OK) {
        good = take_parameter(reading, rf_buf_slice(&name), rf_buf_slice(&value));
    }
    rf_buf_fini(&name);
    rf_buf_fini(&value);
    return good && rc == RF_NOT_FOUND && reading->at.step.token <= reading->last;
}

/* The question for the next rows; the caller drops its blob. False: no memory. */
static bool next_question(const struct reading *reading, struct rf_client_op *ret_op)
{
    struct rf_blob *blob = rf_blob_new(reading->n_key + 1);
    if (blob == NULL) {
        return false;
    }
    memcpy(blob->data, reading->key, reading->n_key);
    *ret_op = (struct rf_client_op){
        .kind = RF_CLIENT_GET,
        .strong = true,
        .backup = true,
        .table = reading->table,
        .page = reading->at.step,
        .row = {.key = rf_slice(blob->data, reading->n_key), .blob = blob},
        .context = rf_slice(blob->data, 0),
    };
    return true;
}

/* ---- The page ------------------------------------------------------------------------------- */

/* Appends the rows of a step that lie in the interval, and goes on behind the step. Returns whether the interval has more. */
static bool add_rows(struct rf_item_op *op, const struct rf_reply *reply)
{
    struct reading *reading = op->list;
    uint64_t        seed = rf_shard_view(op->exchange->host->shard)->ring->seed;
    bool            more = reply->end != RF_PAGE_PARTITION && reply->next <= reading->last;
    struct rf_slice rest = reply->row.value;
    struct rf_row   row;
    size_t          size = 0;
    uint32_t        found = 0;
    while (rest.size != 0 && rf_ok(rf_row_decode(&rest, &row)) &&
           (more || rf_key_token(&reading->groups, seed, row.key) <= reading->last)) {
        size = reply->row.value.size - rest.size;
        found++;
    }
    rf_buf_append(&op->result, reply->row.value.data, size);
    rf_listing_advance(&reading->at, reply, found, WANTED);
    reading->n_key = reply->row.key.size;
    if (reading->n_key != 0) {
        memcpy(reading->key, reply->row.key.data, reading->n_key);
    }
    return more;
}

static void answer(struct rf_item_op *op, bool more)
{
    const struct reading *reading = op->list;
    struct rf_row_page    page = {.more = more};
    if (more) {
        page.token = reading->at.step.token;
        page.key = rf_slice(reading->key, reading->n_key);
    }
    rf_row_page_end(&op->result, &page);
    if (op->result.failed) {
        rf_exchange_problem(op->exchange, RF_NO_MEMORY, NULL, NULL);
    } else {
        rf_exchange_answer(op->exchange, 200, "application/octet-stream", rf_buf_slice(&op->result),
                           NULL);
    }
}

static void on_rows(struct rf_item_op *op, const struct rf_reply *reply)
{
    struct rf_exchange *exchange = op->exchange;
    struct rf_client_op next;
    char                detail[400];
    if (reply->rc != RF_OK) {
        enum rf_rc rc = rf_api_rows_failure(exchange, reply, detail);
        rf_exchange_problem(exchange, rc, detail, NULL);
        return;
    }
    if (!rf_admit_has_room(exchange->host, reply->row.value.size)) {
        rf_exchange_problem(exchange, RF_OVERLOADED, NO_ROOM, NULL);
        return;
    }
    bool more = add_rows(op, reply);
    if (!more || op->result.size >= PAGE_BYTES || rf_admit_is_tight(exchange->host) ||
        rf_loop_now(&exchange->host->base.loop).mono_us - op->started_us > PAGE_US ||
        !next_question(op->list, &next)) {
        answer(op, more);
        return;
    }
    rf_exchange_hold(exchange, RF_LIST_BYTES + op->result.size);
    rf_exchange_count(exchange->conn);
    rf_exchange_replace(op, &next);
    rf_blob_drop(next.row.blob);
    rf_exchange_repeat(op);
}

/* RF_OK, or a problem. */
static enum rf_rc prepare(struct rf_exchange *exchange, const struct rf_table *table,
                          struct reading *reading, const char **ret_why)
{
    reading->at.step.n_partitions = rf_db_n_partitions(exchange->host->base.server->db);
    reading->last = UINT64_MAX;
    reading->table = table->id;
    reading->groups = table->groups;
    uint64_t cluster = reading->cluster = atomic_load(&exchange->host->base.server->cluster);
    reading->n_partitions = reading->at.step.n_partitions;
    if (!take_query(reading, exchange->request->query)) {
        *ret_why =
            "the parameters are partition, partitions, behind_key in hex, and cluster_id, table_id, first_token and "
            "last_token with 16 hex digits";
        return RF_BAD_QUERY;
    }
    if (reading->cluster != cluster || reading->n_partitions != reading->at.step.n_partitions) {
        *ret_why = reading->cluster != cluster ? "the URLs lead to nodes of different clusters"
                                               : "the nodes differ in storage.partitions";
        return RF_CONFLICT;
    }
    if (reading->table != table->id) {
        *ret_why = "the table with this id was dropped";
        return RF_TABLE_NOT_FOUND;
    }
    rf_listing_begin(&reading->at, reading->at.step, true, WANTED);
    exchange->one = (struct rf_item_op){.on_reply = on_rows};
    return next_question(reading, &exchange->one.client) ? RF_OK : RF_NO_MEMORY;
}

void rf_api_rows_read(struct rf_exchange *exchange)
{
    const struct rf_table *table = rf_api_rows_table(exchange);
    if (table == NULL) {
        return;
    }
    const char     *why = NULL;
    struct reading *reading = RF_NEW(struct reading);
    enum rf_rc      rc = reading == NULL ? RF_NO_MEMORY : prepare(exchange, table, reading, &why);
    if (rc != RF_OK) {
        rf_mem_free(reading);
        rf_exchange_problem(exchange, rc, why, NULL);
        return;
    }
    exchange->one.list = reading;
    exchange->ops = &exchange->one;
    exchange->n_ops = 1;
    rf_exchange_run(exchange);
}
