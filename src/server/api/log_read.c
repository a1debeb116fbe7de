#include "server/api/log_read.h"

#include <stdio.h>

#include "base/assert.h"
#include "http/base64.h"
#include "server/http/audit_lines.h"
#include "server/http/relay.h"

#define LOG_BYTES (16u * 1024 * 1024) /* bytes of the log that one request reads at most */
/* Concurrent log reads per node, because item reads share the thread pool. */
#define READS_MAX 8u
/* Queued log reads per thread; one write wakes all consumers of its table. */
#define WAITING_MAX 128u

/* ---- In libuv's thread pool ----------------------------------------------------------------- */

bool rf_log_read_records(struct rf_log_read *self)
{
    struct rf_result read = rf_change_log_read(self->thread->server->change_log, &self->read);
    if (!rf_ok(read)) {
        rf_buf_clear(&self->ask.body);
        self->ask.wait.rc = RF_OVERLOADED;
        self->ask.detail =
            read.rc == RF_IO_ERROR
                ? "the change log cannot be read from the disk"
                : "the change log cannot be read now: out of memory or file descriptors";
    }
    return rf_ok(read);
}

void rf_log_read_put_position(const struct rf_log_read *self, struct rf_buf *text)
{
    struct rf_buf bytes = {0};
    rf_change_position_encode(&self->read.position, &bytes);
    rf_base64_encode_url(text, rf_buf_slice(&bytes));
    text->failed = text->failed || bytes.failed;
    rf_buf_fini(&bytes);
}

static void read_log(uv_work_t *work)
{
    struct rf_log_read *self = work->data;
    self->write_page(self);
}

/* ---- The queue ------------------------------------------------------------------------------ */

static void end_read(uv_work_t *work, int status);

/* Starts queued reads, up to READS_MAX per node. A thread with no running read may always start one, because only the end of its own
 * read starts its next one. */
static void begin_reads(struct rf_thread *thread)
{
    struct rf_log_reads *reads = &rf_shard_host_of(thread)->clients->log_reads;
    while (reads->first != NULL &&
           (reads->n_running == 0 || atomic_load(&thread->server->n_log_reads) < READS_MAX)) {
        struct rf_log_read *self = reads->first;
        reads->first = self->next;
        reads->n_waiting--;
        reads->n_running++;
        atomic_fetch_add(&thread->server->n_log_reads, 1);
        int queued = uv_queue_work(&thread->loop.uv, &self->work, read_log, end_read);
        rf_assert(queued == 0);
    }
}

static void end_read(uv_work_t *work, int status)
{
    struct rf_log_read *self = work->data;
    (void)status;
    atomic_fetch_sub(&self->thread->server->n_log_reads, 1);
    rf_shard_host_of(self->thread)->clients->log_reads.n_running--;
    begin_reads(self->thread);
    self->then(self);
}

bool rf_log_read_queue(struct rf_log_read *self, struct rf_thread *thread,
                       void (*then)(struct rf_log_read *self))
{
    struct rf_log_reads *reads = &rf_shard_host_of(thread)->clients->log_reads;
    if (reads->n_waiting == WAITING_MAX) {
        return false;
    }
    self->thread = thread;
    self->then = then;
    self->work.data = self;
    self->read.max_bytes = LOG_BYTES;
    self->read.argument = self;
    *(reads->first == NULL ? &reads->first : &reads->last->next) = self;
    reads->last = self;
    reads->n_waiting++;
    begin_reads(thread);
    return true;
}

static void on_read(struct rf_log_read *self)
{
    rf_audit_set_count(self->ask.exchange, self->n_records);
    rf_task_end(self->thread, &self->ask.wait.task);
}

static bool begin_read(struct rf_task *task, struct rf_thread *thread)
{
    struct rf_log_read *self = (struct rf_log_read *)task;
    if (rf_log_read_queue(self, thread, on_read)) {
        return false;
    }
    self->ask.wait.rc = RF_OVERLOADED;
    self->ask.detail = "the node is busy reading its change log for other clients";
    return true;
}

void rf_log_read_answer(struct rf_log_read *self)
{
    rf_api_ask_send(&self->ask, self->ask.exchange->host->base.number, begin_read);
}

/* ---- Requests ------------------------------------------------------------------------------- */

static bool take_position(struct rf_slice text, struct rf_change_position *position)
{
    uint8_t bytes[RF_HTTP_TARGET_MAX];
    size_t  size = 0;
    position->seeks_end = rf_slice_is(text, "end");
    return text.size == 0 || position->seeks_end ||
           (rf_ok(rf_base64_read(text, bytes, &size)) &&
            rf_change_position_decode(rf_slice(bytes, size), position));
}

const char *rf_log_read_parse(struct rf_log_read *self, const struct rf_query *query,
                              const char *usage, char ret_member[RF_NAME_MAX + 1])
{
    struct rf_slice member = rf_query_text(query, "member");
    if (member.size > RF_NAME_MAX || !rf_query_number(query, "newer_than", &self->newer_than_ms)) {
        return usage;
    }
    bool is_own = member.size == 0 ||
                  rf_slice_is(member, self->ask.exchange->host->base.server->config.node.name);
    snprintf(ret_member, RF_NAME_MAX + 1, "%.*s", (int)member.size,
             is_own ? "" : (const char *)member.data);
    return take_position(rf_query_text(query, "position"), &self->read.position)
               ? NULL
               : "position was not issued by a node";
}

enum rf_rc rf_log_read_relay(struct rf_exchange *exchange, const char *member, char ret_detail[256])
{
    const struct rf_view *view = rf_shard_view(exchange->host->shard);
    if (view == NULL) {
        return RF_STARTING;
    }
    for (uint32_t m = 0; m < view->ring->n_members; m++) {
        const struct rf_member *one = &view->ring->members[m];
        if (strcmp(one->name, member) == 0 && one->state != RF_MEMBER_LEFT) {
            snprintf(ret_detail, 256, "%s does not respond", member);
            return rf_relay_to(exchange, one->node, ret_detail) ? RF_OK : RF_QUORUM_UNAVAILABLE;
        }
    }
    snprintf(ret_detail, 256, "the cluster has no such member");
    return RF_NODE_NOT_FOUND;
}

enum rf_rc rf_log_read_check(const struct rf_server *server, char ret_detail[256])
{
    if (server->change_log == NULL) {
        snprintf(ret_detail, 256, "%s " RF_KEEPS_NO_LOG, server->config.node.name);
        return RF_CHANGE_LOG_OFF;
    }
    return RF_OK;
}
