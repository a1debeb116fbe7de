/* The protocol between a node and the helper process of a policy plugin, over two pipes. The helper sends one reply when it has loaded the
 * plugin, and then one for each request.
 * Thread: any. */
#ifndef RF_PLUGINS_CALL_HELPER_WIRE_H
#define RF_PLUGINS_CALL_HELPER_WIRE_H

#include "base/buf.h"
#include "plugins/call/guard.h"

/* The protocol version, passed as the first argument of ringfort-plugin-host. An upgrade may replace that program while a node runs, so
 * change the number whenever the structs below change, or the ABI structs that a request contains. */
#define RF_HELPER_PROTOCOL "policy-2"

/* Pointers in a request are sent as offsets from one of these bases, because only the helper knows their addresses. */
enum rf_helper_base { RF_BASE_REQUEST, RF_BASE_ANSWER, RF_BASE_OPTIONS, RF_BASE_ARENA, RF_BASES };

struct rf_helper_pointer {
    uint64_t at;   /* the offset of the pointer within the request */
    uint64_t base; /* enum rf_helper_base */
};

/* The header of a request. Each `_at` field is a byte offset from the start of this header. */
struct rf_helper_request {
    uint64_t size; /* the size of the whole request */
    uint64_t operation;
    uint64_t options_at, options_size; /* the options, without trailing zero bytes */
    /* The offset of the operation's input struct. If it is 0, the plugin gets its options as the input, as in the operation `check`. */
    uint64_t in_at;
    /* The offset and size of the bytes with which the result memory starts. The rest of that memory, up to `answer_size`, is zeroed. */
    uint64_t out_at, out_size;
    uint64_t answer_size;
    uint64_t pointers_at, n_pointers;
    uint64_t wants_messages; /* 1: the reply is to contain the plugin's debug messages */
};

/* The header of a reply. */
struct rf_helper_reply {
    struct rf_call_end end;
    uint64_t size; /* the size of the result memory that follows, without trailing zero bytes */
    uint64_t messages_size; /* the size of the debug messages after that, each with a NUL */
    char     reason[RF_REASON_SIZE];
};

/* Serialises a call into `request`, with a deep copy of `in`. Returns false if out of memory.
 * @param answer the result memory: the block of rf_guard_memory that starts with `out` */
RF_CHECKED bool rf_helper_request_pack(struct rf_buf *request, const struct rf_plugin_use *use,
                                       enum rf_operation operation, const void *in,
                                       struct rf_slice answer);
/* For a request from a file: returns whether its parts and its pointers lie within its `size` bytes. The sizes inside the input struct are not
 * checked. */
RF_CHECKED bool rf_helper_request_is_valid(const struct rf_helper_request *request, size_t size);
/* Converts the offsets in a request's pointers into addresses.
 * @param view the address at which the plugin sees the request */
void rf_helper_request_unpack(struct rf_helper_request *request, const void *view,
                              const void *options, const void *answer);

/* Returns the size of `bytes` without its trailing zero bytes. */
size_t rf_helper_trim(struct rf_slice bytes);

/* A callback that waits until a pipe is ready for these poll events. It returns false to abort the transfer. */
typedef bool rf_helper_wait(void *user, int pipe, short events);
/* Send or receive exactly `size` bytes. They return false if the other process has exited, or `wait` aborted. Blocks.
 * @param wait may be NULL for a blocking pipe */
RF_CHECKED bool rf_helper_send(int pipe, const void *data, size_t size, rf_helper_wait *wait,
                               void *user);
RF_CHECKED bool rf_helper_receive(int pipe, void *data, size_t size, rf_helper_wait *wait,
                                  void *user);

#endif
