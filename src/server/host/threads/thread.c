/* What shard threads and the control thread have in common: loop, timer, mail, event queue. */
#include "base/assert.h"
#include "base/mem.h"
#include "io/clock.h"
#include "server/host/control_host.h"
#include "server/host/shard_host.h"

struct rf_thread *rf_server_thread(struct rf_server *server, uint32_t number)
{
    rf_assert(number <= server->n_shards);
    return number < server->n_shards ? &server->shard_hosts[number].base : &server->control->base;
}

/* ---- Tasks -------------------------------------------------------------------------------- */

void rf_task_free(struct rf_task *task)
{
    if (task->release != NULL) {
        task->release(task);
    }
    rf_mem_free(task);
}

/* The list has many writers and one reader, which takes all of it at once. */
static void push_task(struct rf_thread *from, uint32_t to, struct rf_task *task)
{
    if (from->server->ended) { /* the receiver may be freed already */
        rf_task_free(task);
        return;
    }
    struct rf_thread *target = rf_server_thread(from->server, to);
    task->next = atomic_load_explicit(&target->tasks, memory_order_relaxed);
    while (!atomic_compare_exchange_weak_explicit(&target->tasks, &task->next, task,
                                                  memory_order_release, memory_order_relaxed)) {
    }
    rf_bell_ring(&target->wake);
}

/* The tasks that have come in, oldest first. */
static struct rf_task *take_tasks(struct rf_thread *thread)
{
    struct rf_task *newest = atomic_exchange_explicit(&thread->tasks, NULL, memory_order_acquire);
    struct rf_task *oldest = NULL;
    while (newest != NULL) {
        struct rf_task *next = newest->next;
        newest->next = oldest;
        oldest = newest;
        newest = next;
    }
    return oldest;
}

void rf_task_send(struct rf_thread *from, uint32_t to, struct rf_task *task)
{
    rf_assert(task->run != NULL && !task->over);
    rf_assert(to <= from->server->n_shards);
    task->from = from->number;
    push_task(from, to, task);
}

void rf_task_end(struct rf_thread *thread, struct rf_task *task)
{
    rf_assert(!task->over);
    task->over = true;
    if (task->done == NULL) {
        rf_task_free(task);
    } else {
        push_task(thread, task->from, task);
    }
}

static void run_tasks(struct rf_thread *thread, struct rf_task *task)
{
    while (task != NULL) {
        struct rf_task *next = task->next;
        rf_assert(!task->over || task->from == thread->number);
        if (task->over) {
            task->done(task, thread);
            rf_task_free(task);
        } else if (task->run(task, thread)) {
            rf_task_end(thread, task);
        }
        task = next;
    }
}

/* ---- Life --------------------------------------------------------------------------------- */

/* Tasks are taken first and run last: mail that their senders sent before them is read before. */
static void on_wake(void *user)
{
    struct rf_thread *thread = user;
    struct rf_task   *tasks = take_tasks(thread);
    struct rf_mail    mail;
    for (uint32_t from = 0; from <= thread->server->n_shards; from++) {
        while (rf_mailbox_pop(thread->inbox[from].box, &mail)) {
            thread->on_mail(thread, &mail);
        }
    }
    run_tasks(thread, tasks);
}

static void on_timer(uv_timer_t *handle)
{
    struct rf_thread *thread = handle->data;
    thread->timer_at_us = UINT64_MAX;
    thread->on_timer(thread);
}

static void end_turn(void *user)
{
    rf_thread_wake_others(user);
}

/* A thread's mail is spread over all others, so more threads need smaller boxes. */
static uint32_t box_capacity(const struct rf_server *server)
{
    uint32_t capacity = RF_MAILBOX_SIZE;
    while (capacity * server->n_shards > RF_MAILBOX_SIZE) {
        capacity /= 2;
    }
    return capacity;
}

struct rf_result rf_thread_init(struct rf_thread *thread, struct rf_server *server, uint32_t number)
{
    rf_assert(number <= server->n_shards);
    thread->server = server;
    thread->number = number;
    thread->timer_at_us = UINT64_MAX;
    RF_TRY(rf_loop_init(&thread->loop));
    thread->loop.on_turn = end_turn;
    thread->loop.turn_user = thread;
    RF_TRY(rf_bell_init(&thread->wake, &thread->loop.uv, on_wake, thread));
    uv_timer_init(&thread->loop.uv, &thread->timer);
    thread->timer.data = thread;
    thread->inbox = RF_NEW_ARRAY(struct rf_inbox, server->n_shards + 1);
    thread->to_wake = RF_NEW_ARRAY(bool, server->n_shards + 1);
    for (uint32_t i = 0; thread->inbox != NULL && i <= server->n_shards; i++) {
        thread->inbox[i].box = rf_mailbox_new(box_capacity(server), sizeof(struct rf_mail));
        if (thread->inbox[i].box == NULL) {
            return rf_result(RF_NO_MEMORY);
        }
    }
    return rf_result(thread->inbox == NULL || thread->to_wake == NULL ? RF_NO_MEMORY : RF_OK);
}

/* What the mail holds a reference to, or NULL. */
static struct rf_blob *blob_of(const struct rf_mail *mail)
{
    return mail->kind == RF_MAIL_STORE    ? rf_store_op_blob(&mail->as.store)
           : mail->kind == RF_MAIL_STORED ? rf_store_done_blob(&mail->as.stored)
                                          : mail->as.frame.blob;
}

void rf_thread_fini(struct rf_thread *thread)
{
    struct rf_mail mail;
    rf_bell_close(&thread->wake);
    uv_close((uv_handle_t *)&thread->timer, NULL);
    uv_run(&thread->loop.uv, UV_RUN_DEFAULT);
    rf_loop_fini(&thread->loop);
    for (uint32_t i = 0; i <= thread->server->n_shards; i++) {
        while (rf_mailbox_pop(thread->inbox[i].box, &mail)) {
            rf_blob_drop(blob_of(&mail));
        }
        rf_mailbox_free(thread->inbox[i].box);
    }
    struct rf_task *next = NULL;
    for (struct rf_task *task = take_tasks(thread); task != NULL; task = next) {
        next = task->next;
        rf_task_free(task);
    }
    rf_mem_free(thread->inbox);
    rf_mem_free(thread->to_wake);
}

/* ---- Mail --------------------------------------------------------------------------------- */

/* Mail that found its box full, and travels as a task. */
struct letter {
    struct rf_task task;
    struct rf_mail mail;
    uint64_t       bytes; /* with its payload; 0 once the receiver has the mail */
};

static bool deliver_letter(struct rf_task *task, struct rf_thread *thread)
{
    struct letter *letter = (struct letter *)task;
    thread->on_mail(thread, &letter->mail);
    atomic_fetch_sub(&thread->overflow_bytes, letter->bytes);
    atomic_fetch_sub(&thread->inbox[task->from].n_letters, 1);
    letter->bytes = 0;
    return true;
}

static void release_letter(struct rf_task *task)
{
    struct letter *letter = (struct letter *)task;
    if (letter->bytes != 0) {
        rf_blob_drop(blob_of(&letter->mail));
    }
}

/* An operation counts with its value alone: its blob is shared by all that came in the same read. */
static uint64_t payload_size(const struct rf_mail *mail)
{
    if (mail->kind == RF_MAIL_STORE) {
        return rf_store_op_value_size(&mail->as.store);
    }
    return mail->kind == RF_MAIL_STORED ? 0 : mail->as.frame.blob->size;
}

static bool overflow(struct rf_thread *from, struct rf_thread *target, const struct rf_mail *mail)
{
    bool is_kept =
        mail->kind == RF_MAIL_STORED || atomic_load(&target->overflow_bytes) < RF_OVERFLOW_MAX;
    struct letter *letter = is_kept ? RF_NEW(struct letter) : NULL;
    if (letter == NULL) {
        return false;
    }
    *letter = (struct letter){.task = {.run = deliver_letter, .release = release_letter},
                              .mail = *mail,
                              .bytes = sizeof(*letter) + payload_size(mail)};
    atomic_fetch_add(&target->overflow_bytes, letter->bytes);
    atomic_fetch_add(&target->inbox[from->number].n_letters, 1);
    rf_task_send(from, target->number, &letter->task);
    return true;
}

bool rf_thread_mail(struct rf_thread *from, uint32_t to, const struct rf_mail *mail)
{
    if (from->server->ended) { /* the target may be freed; connections still end on our loop */
        return false;
    }
    rf_assert(to != from->number);
    struct rf_thread *target = rf_server_thread(from->server, to);
    struct rf_inbox  *inbox = &target->inbox[from->number];
    /* Mail in the box would overtake letters. */
    if (atomic_load(&inbox->n_letters) != 0 || !rf_mailbox_push(inbox->box, mail)) {
        return overflow(from, target, mail);
    }
    from->to_wake[to] = true;
    return true;
}

void rf_thread_wake_others(struct rf_thread *thread)
{
    if (thread->server
            ->ended) { /* mail of the last turn: nobody reads it, and the bells may be closed */
        return;
    }
    for (uint32_t to = 0; to <= thread->server->n_shards; to++) {
        if (thread->to_wake[to]) {
            thread->to_wake[to] = false;
            rf_bell_ring(&rf_server_thread(thread->server, to)->wake);
        }
    }
}

void rf_thread_wake_at(struct rf_thread *thread, uint64_t at_us)
{
    if (at_us >= thread->timer_at_us) {
        return;
    }
    uint64_t now_us = rf_loop_now(&thread->loop).mono_us;
    uint64_t wait_ms = at_us <= now_us ? 0 : (at_us - now_us + 999) / 1000;
    thread->timer_at_us = at_us;
    uv_update_time(&thread->loop.uv);
    uv_timer_start(&thread->timer, on_timer, wait_ms, 0);
}
