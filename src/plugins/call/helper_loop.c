#define _GNU_SOURCE /* memfd_create, mremap */
#include "plugins/call/helper_loop.h"

#include <stdio.h>
#include <sys/mman.h>
#include <unistd.h>

#include "plugins/call/helper_wire.h"
#include "plugins/call/messages.h"
#include "plugins/call/variables.h"

/* The normal size of the buffer for incoming requests; a larger one shrinks again after its call. */
#define INBOX_MIN (1u << 20)
/* The offset of the plugin's output. The reply header directly precedes it, so that one system call sends both. */
#define ANSWER_AT ((sizeof(struct rf_helper_reply) + 15) / 16 * 16)

/* Everything that the plugin may read during a call. */
struct input {
    struct rf_plugin_use use;
    _Alignas(16) struct rf_helper_request request;
};

/* The buffer for incoming requests. It is mapped twice: writable, and read-only for the plugin. Changing the protection of one mapping for each call would
 * take longer than everything else. */
struct inbox {
    int           fd;
    size_t        size;
    struct input *writable;
    struct input *read_only; /* the plugin's view */
};

/* The debug messages of the running call, each with a NUL. */
static struct {
    char   text[RF_MESSAGES_SIZE];
    size_t size;
} messages;

static void keep_message(const struct rf_plugin_use *use, enum rf_operation operation,
                         const char *text)
{
    size_t size = strlen(text) + 1;
    (void)use;
    (void)operation;
    if (messages.size <= sizeof(messages.text) - size) {
        memcpy(messages.text + messages.size, text, size);
        messages.size += size;
    }
}

static void *map(const struct inbox *inbox, void *before, size_t size, int rights)
{
    void *memory = before == NULL ? mmap(NULL, size, rights, MAP_SHARED, inbox->fd, 0)
                                  : mremap(before, inbox->size, size, MREMAP_MAYMOVE);
    return memory == MAP_FAILED ? NULL : memory;
}

/* Returns false if out of memory. */
static bool resize(struct inbox *inbox, size_t size)
{
    size = size < INBOX_MIN ? INBOX_MIN : size;
    if (size == inbox->size) {
        return true;
    }
    inbox->writable = map(inbox, inbox->writable, size, PROT_READ | PROT_WRITE);
    inbox->read_only = map(inbox, inbox->read_only, size, PROT_READ);
    inbox->size = size;
    return inbox->writable != NULL && inbox->read_only != NULL &&
           ftruncate(inbox->fd, (off_t)size) == 0;
}

/* Reads the next request into the inbox. Returns false if the node has closed the pipe, or if out of memory. */
static bool receive(struct inbox *inbox)
{
    size_t head = sizeof(struct rf_helper_request);
    if (!rf_helper_receive(STDIN_FILENO, &inbox->writable->request, head, NULL, NULL)) {
        return false;
    }
    size_t size = inbox->writable->request.size;
    return resize(inbox, offsetof(struct input, request) + size) &&
           rf_helper_receive(STDIN_FILENO, (uint8_t *)&inbox->writable->request + head, size - head,
                             NULL, NULL);
}

/* Calls the plugin, and sends the reply. Returns false if the node has closed the pipe, or if out of memory. */
static bool answer(const struct inbox *inbox)
{
    const struct rf_helper_request *request = &inbox->read_only->request;
    const struct rf_plugin_use     *use = &inbox->read_only->use;
    const uint8_t                  *bytes = (const uint8_t *)request;
    enum rf_operation               operation = (enum rf_operation)request->operation;
    uint8_t                        *memory = rf_guard_memory(ANSWER_AT + request->answer_size);
    if (memory == NULL) {
        return false;
    }
    uint8_t *out = memory + ANSWER_AT;
    rf_helper_request_unpack(&inbox->writable->request, request, use->options, out);
    memset(inbox->writable->use.options, 0, sizeof(use->options));
    memcpy(inbox->writable->use.options, bytes + request->options_at, request->options_size);
    memcpy(out, bytes + request->out_at, request->out_size);
    const void *in = request->in_at == 0 ? (const void *)use->options : bytes + request->in_at;
    messages.size = 0;
    rf_messages_listen(request->wants_messages != 0 ? keep_message : NULL);

    struct rf_helper_reply reply = {
        .end = rf_guard_run(use, operation, rf_guard_function(use->ops, operation), in, out)};
    if (reply.end.how == RF_CALL_OK) {
        reply.size = rf_helper_trim(rf_slice(out, request->answer_size));
    } else {
        snprintf(reply.reason, sizeof(reply.reason), "%s", rf_guard_reason());
    }
    reply.messages_size = messages.size;
    memcpy(out - sizeof(reply), &reply, sizeof(reply));
    return rf_helper_send(STDOUT_FILENO, out - sizeof(reply), sizeof(reply) + reply.size, NULL,
                          NULL) &&
           rf_helper_send(STDOUT_FILENO, messages.text, messages.size, NULL, NULL);
}

int rf_helper_refuse(const char *why)
{
    struct rf_helper_reply reply = {.end.how = RF_CALL_OFF};
    snprintf(reply.reason, sizeof(reply.reason), "its helper process cannot serve: %s", why);
    return rf_helper_send(STDOUT_FILENO, &reply, sizeof(reply), NULL, NULL) ? 1 : 2;
}

int rf_helper_serve(const void *ops, const void *address)
{
    struct rf_helper_reply ready = {.end.how = RF_CALL_OK};
    struct inbox           inbox = {.fd = memfd_create("ringfort-input", MFD_CLOEXEC)};
    if (inbox.fd < 0 || !resize(&inbox, INBOX_MIN) || rf_guard_memory(1) == NULL) {
        return rf_helper_refuse("it has no memory, or no timer");
    }
    inbox.writable->use.ops = ops;
    rf_guard_expect_faults(); /* the node terminates this process after a fault */
    rf_variables_close(address);
    bool is_open = rf_helper_send(STDOUT_FILENO, &ready, sizeof(ready), NULL, NULL);
    while (is_open) {
        is_open = receive(&inbox) && answer(&inbox) && resize(&inbox, INBOX_MIN);
    }
    return 0;
}
