/* Tasks between threads of the server (server/host/threads/thread.h), with real threads. */
#include "test_util.h"

#include "base/mem.h"
#include "server/host/shard_host.h"

#define SENDERS 2u
#define TASKS 20000u

struct counting {
    struct rf_task task;
    uint32_t       number;
    bool           later; /* ends in a later turn of the loop */
};

static struct rf_server *server;
static uint32_t          next_run[SENDERS + 1];  /* by sender; written by the receiver */
static uint32_t          next_done[SENDERS + 1]; /* by sender; written by each sender */
static struct rf_task   *held;
static _Atomic uint32_t  released;

static void release(struct rf_task *task)
{
    (void)task;
    atomic_fetch_add(&released, 1);
}

static bool run(struct rf_task *task, struct rf_thread *thread)
{
    struct counting *mine = (struct counting *)task;
    assert_int_equal(0, thread->number);
    assert_int_equal(next_run[task->from]++, mine->number);
    if (held != NULL) {
        rf_task_end(thread, held);
        held = NULL;
    }
    if (mine->later) {
        held = task;
    }
    return !mine->later;
}

static void done(struct rf_task *task, struct rf_thread *thread)
{
    assert_int_equal(task->from, thread->number);
    if (++next_done[thread->number] == TASKS) {
        uv_stop(&thread->loop.uv);
    }
}

static void on_timer(struct rf_thread *thread)
{
    (void)thread;
}

static bool stop_loop(struct rf_task *task, struct rf_thread *thread)
{
    (void)task;
    uv_stop(&thread->loop.uv);
    return true;
}

static void send_all(void *argument)
{
    struct rf_thread *thread = argument;
    for (uint32_t i = 0; i < TASKS; i++) {
        struct counting *task = RF_NEW(struct counting);
        task->task = (struct rf_task){.run = run, .done = done, .release = release};
        task->number = i;
        task->later = i % 7 == 3;
        rf_task_send(thread, 0, &task->task);
    }
    uv_run(&thread->loop.uv, UV_RUN_DEFAULT);
}

static void receive(void *argument)
{
    struct rf_thread *thread = argument;
    uv_run(&thread->loop.uv, UV_RUN_DEFAULT);
}

/* Every task runs once on the thread that it was sent to, in the order of its sender. Then `done` runs on the
 * sender's thread. Tasks that are never run are freed. Method: two threads send to a third one at the same
 * time. Some tasks end when the next one arrives. The last task is never run. */
static void there_and_back(void **state)
{
    uv_thread_t threads[SENDERS + 1];
    (void)state;
    server = RF_NEW(struct rf_server);
    server->n_shards = SENDERS + 1;
    server->shard_hosts = RF_NEW_ARRAY(struct rf_shard_host, SENDERS + 1);
    for (uint32_t s = 0; s <= SENDERS; s++) {
        assert_rc(RF_OK, rf_thread_init(&server->shard_hosts[s].base, server, s));
        server->shard_hosts[s].base.on_timer = on_timer;
    }
    for (uint32_t s = 0; s <= SENDERS; s++) {
        assert_int_equal(0, uv_thread_create(&threads[s], s == 0 ? receive : send_all,
                                             &server->shard_hosts[s].base));
    }
    uv_thread_join(&threads[1]);
    uv_thread_join(&threads[2]);
    for (uint32_t s = 1; s <= SENDERS; s++) {
        assert_int_equal(TASKS, next_run[s]);
        assert_int_equal(TASKS, next_done[s]);
    }
    struct rf_task *stop = RF_NEW(struct rf_task);
    stop->run = stop_loop;
    rf_task_send(&server->shard_hosts[1].base, 0, stop);
    uv_thread_join(&threads[0]);
    struct counting *late = RF_NEW(struct counting);
    late->task = (struct rf_task){.run = run, .done = done, .release = release};
    rf_task_send(&server->shard_hosts[1].base, 0, &late->task);
    for (uint32_t s = 0; s <= SENDERS; s++) {
        rf_thread_fini(&server->shard_hosts[s].base);
    }
    assert_int_equal(SENDERS * TASKS + 1, atomic_load(&released));
    rf_mem_free(server->shard_hosts);
    rf_mem_free(server);
}

/* A thread whose loop was stopped in the turn in which it sent mail does not wake its receiver, which is freed. */
static void mail_of_the_last_turn(void **state)
{
    (void)state;
    server = RF_NEW(struct rf_server);
    server->n_shards = 2;
    server->shard_hosts = RF_NEW_ARRAY(struct rf_shard_host, 2);
    for (uint32_t s = 0; s < 2; s++) {
        assert_rc(RF_OK, rf_thread_init(&server->shard_hosts[s].base, server, s));
    }
    assert_true(
        rf_thread_mail(&server->shard_hosts[1].base, 0, &(struct rf_mail){.kind = RF_MAIL_SEND}));
    server->ended = true;
    for (uint32_t s = 0; s < 2; s++) {
        rf_thread_fini(&server->shard_hosts[s].base);
    }
    rf_mem_free(server->shard_hosts);
    rf_mem_free(server);
}

static uint64_t n_read; /* also the number that the next mail must have */

static void read_mail(struct rf_thread *thread, struct rf_mail *mail)
{
    (void)thread;
    if (mail->kind == RF_MAIL_STORED) {
        assert_int_equal(n_read++, mail->as.stored.tag);
    } else {
        assert_int_equal(n_read++, mail->as.frame.node);
        rf_blob_drop(mail->as.frame.blob);
    }
}

static bool mail_frame(struct rf_thread *from, uint64_t number, struct rf_blob *frame)
{
    struct rf_mail mail = {.kind = RF_MAIL_SEND, .as.frame = {.node = number, .blob = frame}};
    bool           sent = rf_thread_mail(from, 0, &mail);
    if (sent) {
        rf_blob_take(frame);
    }
    return sent;
}

/* A burst that a thread's box cannot hold arrives whole and in order: each lost frame would let requests time out. Only a thread that
 * reads nothing for long loses frames, and never a completion. */
static void more_mail_than_the_box_holds(void **state)
{
    struct rf_buf bytes = {0};
    (void)state;
    rf_blob_begin(&bytes);
    rf_buf_append_slice(&bytes, rf_slice((uint8_t[100]){0}, 100));
    struct rf_blob *frame = rf_blob_end(&bytes);
    server = RF_NEW(struct rf_server);
    server->n_shards = 2;
    server->shard_hosts = RF_NEW_ARRAY(struct rf_shard_host, 2);
    struct rf_thread *to = &server->shard_hosts[0].base, *from = &server->shard_hosts[1].base;
    assert_rc(RF_OK, rf_thread_init(to, server, 0));
    assert_rc(RF_OK, rf_thread_init(from, server, 1));
    to->on_mail = read_mail;
    uint64_t n = 0;
    for (int round = 0; round < 2; round++) {
        while (mail_frame(from, n, frame)) {
            assert_true(++n - n_read < 1000000);
        }
        assert_true(n - n_read > UINT64_C(8) * RF_MAILBOX_SIZE);
        assert_true(rf_thread_mail(
            from, 0, &(struct rf_mail){.kind = RF_MAIL_STORED, .as.stored = {.tag = n++}}));
        rf_thread_wake_others(from);
        uv_run(&to->loop.uv, UV_RUN_NOWAIT);
        assert_int_equal(n, n_read);
    }
    while (mail_frame(from, n++, frame)) { /* what nobody reads is freed with the thread */
    }
    server->ended = true;
    rf_thread_fini(to);
    rf_thread_fini(from);
    rf_blob_drop(frame);
    rf_mem_free(server->shard_hosts);
    rf_mem_free(server);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(there_and_back),
                                       cmocka_unit_test(more_mail_than_the_box_holds),
                                       cmocka_unit_test(mail_of_the_last_turn)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
