#define _GNU_SOURCE /* mremap */
#include "plugins/call/helper_loop.h"

#include <stdio.h>
#include <sys/mman.h>
#include <unistd.h>

#include "base/assert.h"
#include "plugins/call/helper_wire.h"
#include "plugins/call/variables.h"

#define INBOX_MIN (64u << 10) /* bytes; a larger one is given back after its call */
/* The reply lies before the answer, so that one system call sends both. */
#define ANSWER_AT ((sizeof(struct rf_helper_reply) + 15) / 16 * 16)

/* All that the plugin gets to read. It has pages of its own, which are read-only during a call. */
struct inbox {
    size_t               size;
    struct rf_plugin_use use; /* the adapter of ABI 1.0 finds its plugin from the options in here */
    _Alignas(16) struct rf_helper_request request;
};

/* Without memory the process ends, and the node tries a new one. */
static struct inbox *resize(struct inbox *inbox, size_t size)
{
    size = size < INBOX_MIN ? INBOX_MIN : size;
    if (size != inbox->size) {
        inbox = mremap(inbox, inbox->size, size, MREMAP_MAYMOVE);
        rf_assert(inbox != MAP_FAILED);
        inbox->size = size;
    }
    return inbox;
}

/* False: the node has closed the socket. */
static bool receive(struct inbox **inbox)
{
    size_t head = sizeof(struct rf_helper_request);
    if (!rf_helper_receive(STDIN_FILENO, &(*inbox)->request, head, NULL, NULL)) {
        return false;
    }
    size_t size = (*inbox)->request.size;
    *inbox = resize(*inbox, offsetof(struct inbox, request) + size);
    return rf_helper_receive(STDIN_FILENO, &(*inbox)->request + 1, size - head, NULL, NULL);
}

/* Calls the plugin, and sends the reply. False: the node has closed the socket. */
static bool answer(struct inbox *inbox)
{
    struct rf_helper_request *request = &inbox->request;
    struct rf_plugin_use     *use = &inbox->use;
    const uint8_t            *bytes = (const uint8_t *)request;
    enum rf_operation         operation = (enum rf_operation)request->operation;
    uint8_t                  *memory = rf_guard_memory(ANSWER_AT + request->answer_size);
    rf_assert(memory != NULL);
    uint8_t *out = memory + ANSWER_AT;
    rf_helper_request_unpack(request, use->options, out);
    memset(use->options, 0, sizeof(use->options));
    memcpy(use->options, bytes + request->options_at, request->options_size);
    memcpy(out, bytes + request->out_at, request->out_size);
    const void *in = request->in_at == 0 ? (const void *)use->options : bytes + request->in_at;

    rf_assert(mprotect(inbox, inbox->size, PROT_READ) == 0);
    struct rf_helper_reply reply = {
        .end = rf_guard_run(use, operation, rf_guard_function(use->ops, operation), in, out)};
    rf_assert(mprotect(inbox, inbox->size, PROT_READ | PROT_WRITE) == 0);

    if (reply.end.how == RF_CALL_OK) {
        reply.size = rf_helper_trim(rf_slice(out, request->answer_size));
    } else {
        snprintf(reply.reason, sizeof(reply.reason), "%s", rf_guard_reason());
    }
    memcpy(out - sizeof(reply), &reply, sizeof(reply));
    return rf_helper_send(STDIN_FILENO, out - sizeof(reply), sizeof(reply) + reply.size, NULL,
                          NULL);
}

int rf_helper_refuse(const char *why)
{
    struct rf_helper_reply reply = {.end.how = RF_CALL_OFF};
    snprintf(reply.reason, sizeof(reply.reason), "its helper process cannot serve: %s", why);
    return rf_helper_send(STDIN_FILENO, &reply, sizeof(reply), NULL, NULL) ? 1 : 2;
}

int rf_helper_serve(const void *ops, bool unfenced, const void *address)
{
    struct rf_helper_reply ready = {.end.how = RF_CALL_OK};
    struct inbox          *inbox =
        mmap(NULL, INBOX_MIN, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
    if (inbox == MAP_FAILED || rf_guard_memory(1) == NULL) {
        return rf_helper_refuse("it has no memory, or no timer");
    }
    inbox->size = INBOX_MIN;
    inbox->use.ops = ops;
    inbox->use.unfenced = unfenced;
    rf_guard_expect_faults(); /* the node ends this process after one */
    if (!unfenced) {
        rf_variables_close(address);
    }
    bool is_open = rf_helper_send(STDIN_FILENO, &ready, sizeof(ready), NULL, NULL);
    while (is_open) {
        is_open = receive(&inbox) && answer(inbox);
        inbox = resize(inbox, INBOX_MIN);
    }
    return 0;
}
